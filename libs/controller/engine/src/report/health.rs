//! The few figures that monitoring polls again and again.

use migration::DriverState;

pub(crate) const IN_DOUBT: &str =
    "another controller may be active in ZooKeeper, so no broker is served until that is settled";

const UNCOPIED: &str = "the copy is not finished, and until then the brokers may have no controller";

/// The facts that show whether the brokers in ZooKeeper mode have a working controller.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ServiceFacts {
    pub(crate) state: DriverState,
    pub(crate) is_copied: bool,
    /// Whether the migration has a reason for not going on.
    pub(crate) is_held_up: bool,
    /// Whether this controller leads, and can't read `/brokers/ids`.
    pub(crate) cannot_read_broker_ids: bool,
    pub(crate) holds_role: bool,
    pub(crate) has_order: bool,
}

impl ServiceFacts {
    /// Why the brokers are not served; `None` if they are. `lacks` is the evidence that brokers have not given yet. It
    /// is normal for some to be missing while the migration sends its first requests, so that counts only during
    /// dual-write, or if the leader is stalled: then it elects no partition leaders for those brokers.
    pub(crate) fn why_unserved(self, lacks: Vec<String>) -> Option<String> {
        let may_hold_role = self.holds_role || (self.cannot_read_broker_ids && self.has_order);
        if !self.is_copied && may_hold_role {
            return Some(UNCOPIED.to_owned());
        }
        let is_stalled = self.cannot_read_broker_ids || self.is_held_up;
        if self.state == DriverState::DualWrite || is_stalled { lacks.into_iter().next() } else { None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_controller_is_unfit_while_the_brokers_depend_on_it_and_it_does_not_serve_them() {
        const LACK: &str = "broker 1 has not accepted its partitions";
        let syncing = ServiceFacts {
            state: DriverState::SyncKRaftToZk,
            is_copied: true,
            is_held_up: false,
            cannot_read_broker_ids: false,
            holds_role: true,
            has_order: true,
        };
        let waiting =
            ServiceFacts { state: DriverState::WaitForBrokers, is_copied: false, holds_role: false, ..syncing };
        for (what, facts, expected) in [
            ("it has taken nothing", waiting, None),
            (
                "it copies",
                ServiceFacts { state: DriverState::ZkMigration, holds_role: true, ..waiting },
                Some(UNCOPIED),
            ),
            (
                "an earlier leader may have claimed",
                ServiceFacts { cannot_read_broker_ids: true, ..waiting },
                Some(UNCOPIED),
            ),
            ("it sends the first requests", syncing, None),
            ("it can't go on", ServiceFacts { is_held_up: true, ..syncing }, Some(LACK)),
            ("it can't see the brokers", ServiceFacts { cannot_read_broker_ids: true, ..syncing }, Some(LACK)),
            ("it dual-writes", ServiceFacts { state: DriverState::DualWrite, ..syncing }, Some(LACK)),
        ] {
            assert_eq!(facts.why_unserved(vec![LACK.to_owned()]).as_deref(), expected, "{what}");
        }
    }
}
