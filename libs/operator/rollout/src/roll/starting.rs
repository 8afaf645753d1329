//! Keeps a roll from restarting a broker that another run has only just launched. It does no IO.
//!
//! A switch continues even if its run is killed. Until the broker registers, the controllers report it as down, or as
//! still in its old mode, so the next run would otherwise restart it again.

use std::collections::BTreeMap;
use std::time::Duration;

use metadata_core::id::NodeId;
use tokio::time::Instant;

use super::{RollStep, WaitReason};

/// A process that has not registered after this time counts as stuck. It is restarted, because the operator may have
/// repaired its file.
const REGISTERS_WITHIN: Duration = Duration::from_secs(90);

/// Brokers that run with the file that the roll is to give them and have not registered, each with when that was first seen.
#[derive(Default)]
pub(super) struct StartingBrokers(BTreeMap<NodeId, Instant>);

impl StartingBrokers {
    /// Notes which brokers are `starting` now, and turns a step that would restart one of them too soon into a wait.
    pub(super) fn defer_restart(
        &mut self,
        starting: impl IntoIterator<Item = NodeId>,
        step: RollStep,
        now: Instant,
    ) -> RollStep {
        self.0 = starting.into_iter().map(|id| (id, self.0.get(&id).copied().unwrap_or(now))).collect();

        let RollStep::Restart(ids) = &step else { return step };
        let may_still_register = |id: &NodeId| self.0.get(id).is_some_and(|since| now < *since + REGISTERS_WITHIN);
        match ids.iter().find(|id| may_still_register(id)) {
            Some(id) => RollStep::Wait(vec![WaitReason::Starting(*id)]),
            None => step,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_starting_broker_is_only_restarted_once_it_is_stuck() {
        let mut brokers = StartingBrokers::default();
        let began = Instant::now();
        let restart = RollStep::Restart([NodeId(1)].into());
        for (what, second, starting, is_restarted) in [
            ("another one is starting", 0, Some(2), true),
            ("it is first seen", 10, Some(1), false),
            ("it is slow", 99, Some(1), false),
            ("it is stuck", 100, Some(1), true),
            ("it has ended", 101, None, true),
            ("it was launched again", 102, Some(1), false),
        ] {
            let step =
                brokers.defer_restart(starting.map(NodeId), restart.clone(), began + Duration::from_secs(second));
            assert_eq!(step == restart, is_restarted, "{what}");
        }
    }
}
