//! Makes a roll wait for a broker that another run has only just launched. It does no IO.
//!
//! A switch continues even if its run is killed. Until the broker registers, the controllers report it as down. If its
//! old process was killed, they even report it as in sync in its old mode, until that session ends. So the next run
//! would otherwise restart it again, or stop a second broker.

use std::collections::BTreeMap;
use std::time::Duration;

use metadata_core::id::NodeId;
use tokio::time::Instant;

use super::{RollStep, WaitReason};

/// A process that has not registered after this time counts as stuck. It is restarted, because the operator may have
/// repaired its file.
const REGISTERS_WITHIN: Duration = Duration::from_secs(90);

/// Brokers that run with a new file and have not registered since, each with when that was first seen.
#[derive(Default)]
pub(super) struct StartingBrokers(BTreeMap<NodeId, Instant>);

impl StartingBrokers {
    /// Notes which brokers are `starting` now, and turns a step into a wait if it would restart one of them too soon,
    /// or would stop a broker that `is_serving`.
    pub(super) fn defer_restart(
        &mut self,
        starting: impl IntoIterator<Item = NodeId>,
        step: RollStep,
        is_serving: impl Fn(NodeId) -> bool,
        now: Instant,
    ) -> RollStep {
        self.0 = starting.into_iter().map(|id| (id, self.0.get(&id).copied().unwrap_or(now))).collect();

        let RollStep::Restart(ids) = &step else { return step };
        let stops_a_broker = ids.iter().any(|id| is_serving(*id));
        for (id, since) in &self.0 {
            let may_still_register = now < *since + REGISTERS_WITHIN;
            if may_still_register && (stops_a_broker || ids.contains(id)) {
                return RollStep::Wait(vec![WaitReason::Starting(*id)]);
            }
        }
        step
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
            let now = began + Duration::from_secs(second);
            let step = brokers.defer_restart(starting.map(NodeId), restart.clone(), |_| false, now);
            assert_eq!(step == restart, is_restarted, "{what}");
        }
    }

    #[test]
    fn no_broker_that_serves_is_stopped_while_another_is_starting() {
        let restart = RollStep::Restart([NodeId(1)].into());
        let step = StartingBrokers::default().defer_restart([NodeId(2)], restart, |_| true, Instant::now());
        assert_eq!(step, RollStep::Wait(vec![WaitReason::Starting(NodeId(2))]));
    }
}
