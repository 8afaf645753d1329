//! Tracks each broker's last heartbeat, to find the sessions that have expired.

use std::collections::BTreeMap;
use std::time::Duration;

use metadata_core::id::{KRaftLeaderEpoch, NodeId};
use tokio::time::Instant;

/// The time of each broker's last heartbeat, with the leader epoch in which it arrived. The epoch is needed to drop
/// only the entries of earlier epochs, because a new leader may get a heartbeat before it first checks the sessions.
#[derive(Debug, Default)]
pub(super) struct HeartbeatTracker(BTreeMap<NodeId, (KRaftLeaderEpoch, Instant)>);

impl HeartbeatTracker {
    pub(super) fn record(&mut self, id: NodeId, epoch: KRaftLeaderEpoch, now: Instant) {
        self.0.insert(id, (epoch, now));
    }

    /// Removes and returns the brokers that have sent no heartbeat to the leader of `epoch` for `session_timeout`. For
    /// an `expected` broker that has not sent any yet, the session begins now.
    pub(super) fn take_expired(
        &mut self,
        epoch: KRaftLeaderEpoch,
        expected: impl IntoIterator<Item = NodeId>,
        session_timeout: Duration,
        now: Instant,
    ) -> Vec<NodeId> {
        self.0.retain(|_, (recorded_epoch, _)| *recorded_epoch >= epoch);
        for id in expected {
            self.0.entry(id).or_insert((epoch, now));
        }
        self.0
            .extract_if(.., |_, (_, last_heartbeat)| now.duration_since(*last_heartbeat) >= session_timeout)
            .map(|(id, _)| id)
            .collect()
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
