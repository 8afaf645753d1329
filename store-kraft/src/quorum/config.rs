//! The configuration of openraft.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use metadata_core::error::Result;
use metadata_core::id::NodeId;
use openraft::{Config, SnapshotPolicy};

use crate::error::unavailable;
use crate::options::{KraftLogOptions, PeerOptions, QuorumTimeouts};

/// With up to this many voters, no two have the same election timeout.
const ELECTION_PARTS: u64 = 5;

/// The configuration of the controller with these `options`; `voters` are those in its log.
pub(crate) fn raft_config(options: &KraftLogOptions, voters: &BTreeSet<NodeId>) -> Result<Config> {
    let timeouts = options.peers.as_ref().map(|peers| peers.timeouts).unwrap_or_default();
    let election_timeouts =
        election_timeout_range(&timeouts, voter_rank(options.node_id, voters, options.peers.as_ref()));
    let config = Config {
        cluster_name: options.cluster_id.clone(),
        election_timeout_min: election_timeouts.start,
        election_timeout_max: election_timeouts.end,
        heartbeat_interval: millis(timeouts.heartbeat),
        // Snapshots depend on the size of the Kafka log, which openraft does not know.
        snapshot_policy: SnapshotPolicy::Never,
        // A voter that was cut off or paused does not depose a leader that the others still follow.
        enable_pre_vote: Some(true),
        // Without a pre-vote, a leader that was restarted would disturb the election of its successor.
        enable_leader_restore: Some(false),
        // Keep the leader running if a follower's log has become shorter, as after a restore from a backup.
        allow_log_reversion: Some(true),
        // Entries that snapshots cover are purged explicitly: see `LeadershipTracker`.
        max_in_snapshot_log_to_keep: u64::MAX,
        ..Config::default()
    };
    config.validate().map_err(unavailable)
}

/// The rank of `own`, from 0, among the voters of the log, or else among the configured ones. A controller that is in
/// neither, because it waits to be added, uses its id as its rank until it is restarted.
fn voter_rank(own: NodeId, voters: &BTreeSet<NodeId>, peers: Option<&PeerOptions>) -> u64 {
    let configured: BTreeSet<NodeId> = peers.into_iter().flat_map(|peers| peers.voters.keys().copied()).collect();
    match [voters, &configured].into_iter().find(|voters| voters.contains(&own)) {
        Some(voters) => voters.range(..own).count() as u64,
        None => u64::from(own.0.unsigned_abs()),
    }
}

/// The milliseconds from which a voter chooses its election timeout. Each voter has its own part of the range,
/// according to its rank among the voters, so that two never split the votes, and the first needs only a short time to
/// notice that the leader is gone.
fn election_timeout_range(timeouts: &QuorumTimeouts, rank: u64) -> Range<u64> {
    let min = millis(timeouts.election_min);
    let max = millis(timeouts.election_max);
    let length = ((max - min) / ELECTION_PARTS).max(1);
    let start = (min + length * (rank % ELECTION_PARTS)).min(max - 1);
    start..(start + length).min(max)
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    fn parts(ids: &[i32], timeouts: QuorumTimeouts) -> Vec<Range<u64>> {
        let voters = ids.iter().map(|id| (NodeId(*id), "localhost:1".to_owned())).collect();
        let mut peers = PeerOptions::new("localhost:1", voters);
        peers.timeouts = timeouts;
        let of = |id: &i32| {
            let mut options = KraftLogOptions::new("unused", NodeId(*id), "cluster");
            options.peers = Some(peers.clone());
            let config = raft_config(&options, &BTreeSet::new()).unwrap();
            config.election_timeout_min..config.election_timeout_max
        };
        ids.iter().map(of).collect()
    }

    #[test]
    fn voters_never_draw_the_same_timeout_of_elections_whatever_their_ids_are() {
        let default = QuorumTimeouts::default();
        for ids in [&[3000, 3001, 3002][..], &[100, 200, 300], &[1, 6, 11, 16, 21], &[1, 2, 3, 4, 5]] {
            let parts = parts(ids, default);
            for part in &parts {
                assert!(part.start >= 1000 && part.start < part.end && part.end <= 2000, "{ids:?} {parts:?}");
            }
            assert!(parts.windows(2).all(|two| two[0].end <= two[1].start), "{ids:?} {parts:?}");
        }
    }

    /// A range that is too short is not divided, and openraft accepts the result.
    #[test]
    fn a_short_range_is_shared() {
        let timeouts = QuorumTimeouts {
            heartbeat: Duration::from_millis(10),
            election_min: Duration::from_millis(20),
            election_max: Duration::from_millis(22),
        };
        assert_eq!(parts(&[1, 2, 3], timeouts), [20..21, 21..22, 21..22]);
    }

    #[test]
    fn the_log_knows_the_voters_better_and_who_is_added_goes_by_its_id() {
        let ids = |ids: &[i32]| ids.iter().copied().map(NodeId).collect::<BTreeSet<_>>();
        let peers =
            PeerOptions::new("localhost:1", ids(&[1, 2, 3]).into_iter().map(|id| (id, String::new())).collect());
        assert_eq!(voter_rank(NodeId(3), &ids(&[]), Some(&peers)), 2);
        assert_eq!(voter_rank(NodeId(3), &ids(&[3, 7, 8]), Some(&peers)), 0);
        let none = PeerOptions::new("localhost:1", BTreeMap::new());
        assert_eq!(voter_rank(NodeId(8), &ids(&[3, 7, 8]), Some(&none)), 2);
        assert_eq!(voter_rank(NodeId(3003), &ids(&[]), Some(&none)), 3003);
    }

    /// A leader that is cleanly cut off from the majority stops before a successor can begin.
    #[test]
    fn who_is_not_confirmed_stops_before_anybody_else_can_be_elected() {
        let timeouts = QuorumTimeouts::default();
        let unconfirmed = millis(timeouts.unconfirmed_max());
        for part in parts(&[1, 2, 3, 4, 5], timeouts) {
            // A voter becomes a candidate after the lease (the end of its part) and then its own timeout have passed.
            assert!(part.end + part.start >= unconfirmed, "{part:?}");
        }
    }
}
