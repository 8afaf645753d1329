//! Tracks each broker's last heartbeat, to find the sessions that have expired.

use std::collections::BTreeMap;
use std::time::Duration;

use metadata_core::id::{KRaftLeaderEpoch, NodeId};
use tokio::time::Instant;

/// Each broker's last heartbeat with its epoch, because a new leader may hear one before it first checks the sessions.
#[derive(Debug, Default)]
pub(super) struct HeartbeatTracker(BTreeMap<NodeId, (KRaftLeaderEpoch, Instant)>);

impl HeartbeatTracker {
    pub(super) fn record(&mut self, id: NodeId, epoch: KRaftLeaderEpoch, now: Instant) {
        self.0.insert(id, (epoch, now));
    }

    /// Removes and returns the brokers that the leader of `epoch` has not heard for `session`. For those of the `expected`
    /// that it has never heard, the session begins now.
    pub(super) fn take_expired(
        &mut self,
        epoch: KRaftLeaderEpoch,
        expected: impl IntoIterator<Item = NodeId>,
        session: Duration,
        now: Instant,
    ) -> Vec<NodeId> {
        self.0.retain(|_, (of, _)| *of >= epoch);
        for id in expected {
            self.0.entry(id).or_insert((epoch, now));
        }
        self.0.extract_if(.., |_, (_, at)| now.duration_since(*at) >= session).map(|(id, _)| id).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_session_runs_from_the_last_heartbeat_to_this_leader_or_from_its_first_check() {
        let id = NodeId(1);
        let epoch = KRaftLeaderEpoch(5);
        let session = Duration::from_secs(9);
        let start = Instant::now();
        // The heartbeat comes at second 0, and the checks from second 1 on.
        let cases = [
            ("heard before the first check, and not expected any more", Some(5), false, Some(9)),
            ("heard before the first check", Some(5), true, Some(9)),
            ("heard only in an earlier leadership", Some(4), true, Some(10)),
            ("never heard", None, true, Some(10)),
            ("not expected, and heard only in an earlier leadership", Some(4), false, None),
        ];
        for (what, heard_in, is_expected, expires_at) in cases {
            let mut heartbeats = HeartbeatTracker::default();
            if let Some(of) = heard_in {
                heartbeats.record(id, KRaftLeaderEpoch(of), start);
            }
            let expired = (1..20).find(|second| {
                let now = start + Duration::from_secs(*second);
                heartbeats.take_expired(epoch, is_expected.then_some(id), session, now) == [id]
            });
            assert_eq!(expired, expires_at, "{what}");
        }
    }
}
