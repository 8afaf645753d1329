//! The few figures that monitoring polls again and again.

use std::collections::BTreeSet;

use metadata_core::record::ZkMigrationState;
use migration::{Authority, State};
use serde::{Deserialize, Serialize};

use crate::process::Controller;
use crate::quorum::why_nobody_leads;

const IN_DOUBT: &str = "another controller may be active in ZooKeeper, so no broker is served until that is settled";

const UNCOPIED: &str = "the copy is not finished, and until then the brokers may have no controller: see `status`";

/// The health of a controller, in figures that cost the same however large the cluster is. A status contains more, but
/// needs a look through the whole image.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct HealthReport {
    /// Why this controller can't do its part now, or, on the leader, which broker does not work with it, or which
    /// settings differ; `None` while all is well. Waiting for a broker or an operator is not such a reason, while the
    /// brokers have a controller.
    pub unfit: Option<String>,
    /// The driver's state, as Kafka spells it.
    pub driver_state: String,
    /// The quorum's leader, as far as this controller knows.
    pub leader: Option<i32>,
    /// The quorum's epoch, also while there is no leader.
    pub epoch: i32,
    /// End of the log (exclusive).
    pub log_end_offset: i64,
    /// Up to which offset ZooKeeper has the log (exclusive), as far as this controller knows.
    pub zookeeper_end_offset: Option<i64>,
    /// How many records ZooKeeper is behind, once everything is copied and while its position is known.
    pub lag_records: Option<i64>,
    /// Seconds that this process has spent in full syncs of ZooKeeper.
    pub sync_seconds: f64,
}

/// The facts that show whether the brokers in ZooKeeper mode have a working controller.
#[derive(Debug, Clone, Copy)]
struct ServiceFacts {
    state: State,
    is_copied: bool,
    /// Whether the migration has a reason for not going on.
    is_held_up: bool,
    /// Whether this controller leads, and can't read `/brokers/ids`.
    is_blind: bool,
    holds_role: bool,
    has_order: bool,
}

impl ServiceFacts {
    /// `lacks` are what brokers have not shown yet. During the first requests to them the migration is still at work, so a
    /// lack is not a fault. But a leader that can't go on, or is blind, elects no leaders for those brokers.
    fn why_unserved(self, lacks: Vec<String>) -> Option<String> {
        if !self.is_copied && (self.holds_role || self.is_blind && self.has_order) {
            return Some(UNCOPIED.to_owned());
        }
        let is_stalled = self.is_blind || self.is_held_up;
        lacks.into_iter().next().filter(|_| self.state == State::DualWrite || is_stalled)
    }
}

impl Controller {
    /// A short health report.
    pub fn health(&self) -> HealthReport {
        let quorum = self.log.quorum();
        let (log_end, sync) = (self.log.image().position(), self.chronicle.spent_in(State::SyncKRaftToZk));
        let lacks = self.lacks(&BTreeSet::new());
        // The values stay in `status`, because any client can read the health.
        let other_settings = (!self.setting_differences().is_empty())
            .then(|| "the brokers and the controllers don't have the same settings: see `status`".to_owned());
        let watch = self.watch();
        let status = watch.borrow();
        let inactive = self.why_sealed().or_else(|| why_nobody_leads(&quorum));
        let in_doubt = || (status.authority == Authority::InDoubt).then(|| IN_DOUBT.to_owned());
        let service = ServiceFacts {
            state: status.state,
            is_copied: status.log_state != ZkMigrationState::PreMigration,
            is_held_up: status.reason.is_some(),
            is_blind: status.leadership.is_some() && self.handle.brokers_in_zookeeper().borrow().is_none(),
            holds_role: status.holds_role,
            has_order: self.log.standing_order().is_some(),
        };
        HealthReport {
            unfit: inactive
                .or_else(in_doubt)
                .or_else(|| self.restore_warning(&status))
                .or_else(|| service.why_unserved(lacks))
                .or(other_settings),
            driver_state: status.state.to_string(),
            leader: quorum.leader.map(|leader| leader.0),
            epoch: quorum.epoch.0,
            log_end_offset: log_end.end_offset.0,
            zookeeper_end_offset: status.zookeeper_at.map(|position| position.end_offset.0),
            lag_records: status.lag_records(),
            sync_seconds: sync.as_secs_f64(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_controller_is_unfit_while_the_brokers_depend_on_it_and_it_does_not_serve_them() {
        const LACK: &str = "broker 1 has not accepted its partitions";
        let syncing = ServiceFacts {
            state: State::SyncKRaftToZk,
            is_copied: true,
            is_held_up: false,
            is_blind: false,
            holds_role: true,
            has_order: true,
        };
        let waiting = ServiceFacts { state: State::WaitForBrokers, is_copied: false, holds_role: false, ..syncing };
        for (what, facts, expected) in [
            ("it has taken nothing", waiting, None),
            ("it copies", ServiceFacts { state: State::ZkMigration, holds_role: true, ..waiting }, Some(UNCOPIED)),
            ("an earlier leader may have claimed", ServiceFacts { is_blind: true, ..waiting }, Some(UNCOPIED)),
            ("it sends the first requests", syncing, None),
            ("it can't go on", ServiceFacts { is_held_up: true, ..syncing }, Some(LACK)),
            ("it can't see the brokers", ServiceFacts { is_blind: true, ..syncing }, Some(LACK)),
            ("it dual-writes", ServiceFacts { state: State::DualWrite, ..syncing }, Some(LACK)),
        ] {
            assert_eq!(facts.why_unserved(vec![LACK.to_owned()]).as_deref(), expected, "{what}");
        }
    }
}
