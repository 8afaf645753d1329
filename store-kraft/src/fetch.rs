//! Decides what a fetch returns to a follower that is not a member of the quorum, such as a broker: batches, a
//! snapshot, or the place where its log diverges.

use metadata_core::id::{KRaftLeaderEpoch, Offset};
use metadata_core::leadership::LogExtent;
use metadata_core::log::{FollowerEnd, SnapshotId};

/// How a follower's log relates to ours.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FollowerPosition {
    /// It is a prefix of ours.
    Within,
    /// See `FetchOutcome::Diverging`.
    Diverging { epoch: KRaftLeaderEpoch, end_offset: Offset },
    /// See `FetchOutcome::Snapshot`.
    Behind(SnapshotId),
}

/// Whether the epochs alone show that a follower's log is a prefix of ours. This is the common case, in which there is
/// no need to look for snapshots. False for an empty follower, because that is better served with a snapshot.
pub(crate) fn is_prefix_by_epochs(
    extent: &LogExtent,
    start: Offset,
    FollowerEnd { offset, epoch }: FollowerEnd,
) -> bool {
    let our_epoch_end = end_of_epoch(extent, epoch);
    let has_same_records = our_epoch_end.is_some_and(|(our_epoch, end)| our_epoch == epoch && end >= offset);
    offset > Offset::ZERO && offset >= start && has_same_records
}

/// Determines how a follower's log relates to ours. `start` is the first offset of our log (inclusive), and `snapshots`
/// are ascending.
///
/// Source: `KafkaRaftClient.validateFetchOffsetAndEpoch`, `ReplicatedLog.validateOffsetAndEpoch`.
pub(crate) fn locate_follower(
    extent: &LogExtent,
    start: Offset,
    snapshots: &[SnapshotId],
    follower: FollowerEnd,
) -> FollowerPosition {
    if is_prefix_by_epochs(extent, start, follower) {
        return FollowerPosition::Within;
    }
    let FollowerEnd { offset, epoch } = follower;
    let newest = snapshots.last().copied();
    match newest {
        Some(newest) if offset <= Offset::ZERO || offset < start => return FollowerPosition::Behind(newest),
        None if offset <= Offset::ZERO => return FollowerPosition::Within,
        _ => {}
    }
    // The follower started from a snapshot of ours, and our log no longer reaches back to that epoch.
    if offset >= start && snapshots.contains(&SnapshotId { end_offset: offset, epoch }) {
        return FollowerPosition::Within;
    }
    if let Some((epoch, end_offset)) = end_of_epoch(extent, epoch) {
        return FollowerPosition::Diverging { epoch, end_offset };
    }
    // All of our epochs are newer than the follower's last one, so none of its records are ours.
    match newest {
        Some(newest) => FollowerPosition::Behind(newest),
        None => FollowerPosition::Diverging { epoch: KRaftLeaderEpoch(0), end_offset: Offset::ZERO },
    }
}

/// The newest epoch of the log that is not newer than `epoch`, and where it ends (exclusive).
fn end_of_epoch(extent: &LogExtent, epoch: KRaftLeaderEpoch) -> Option<(KRaftLeaderEpoch, Offset)> {
    let next_index = extent.epochs.partition_point(|(our_epoch, _)| *our_epoch <= epoch);
    let (our_epoch, _) = extent.epochs.get(next_index.checked_sub(1)?)?;
    let end = match extent.epochs.get(next_index) {
        Some((_, start_of_next)) => *start_of_next,
        None => extent.end_offset,
    };
    Some((*our_epoch, end))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn extent(epochs: &[(i32, i64)], end: i64) -> LogExtent {
        let epochs = epochs.iter().map(|(epoch, start)| (KRaftLeaderEpoch(*epoch), Offset(*start))).collect();
        LogExtent { epochs, end_offset: Offset(end), ..LogExtent::default() }
    }

    fn snapshot(end_offset: i64, epoch: i32) -> SnapshotId {
        SnapshotId { end_offset: Offset(end_offset), epoch: KRaftLeaderEpoch(epoch) }
    }

    fn diverging(epoch: i32, end_offset: i64) -> FollowerPosition {
        FollowerPosition::Diverging { epoch: KRaftLeaderEpoch(epoch), end_offset: Offset(end_offset) }
    }

    fn table(extent: &LogExtent, start: i64, snapshots: &[SnapshotId], cases: &[(i64, i32, FollowerPosition)]) {
        for (offset, epoch, expected) in cases {
            let follower = FollowerEnd { offset: Offset(*offset), epoch: KRaftLeaderEpoch(*epoch) };
            assert_eq!(
                locate_follower(extent, Offset(start), snapshots, follower),
                *expected,
                "offset {offset} epoch {epoch}"
            );
        }
    }

    #[test]
    fn a_follower_of_a_whole_log_gets_what_it_lacks_or_is_told_where_it_parts() {
        let log = extent(&[(2, 0), (5, 10)], 20);
        table(
            &log,
            0,
            &[],
            &[
                (0, 0, FollowerPosition::Within),
                (1, 2, FollowerPosition::Within),
                (10, 2, FollowerPosition::Within),
                (11, 2, diverging(2, 10)),
                (10, 3, diverging(2, 10)),
                (12, 4, diverging(2, 10)),
                (11, 5, FollowerPosition::Within),
                (20, 5, FollowerPosition::Within),
                (21, 5, diverging(5, 20)),
                (5, 9, diverging(5, 20)),
                (5, 1, diverging(0, 0)),
            ],
        );
    }

    #[test]
    fn a_follower_that_is_too_far_behind_begins_with_the_newest_snapshot() {
        let log = extent(&[(5, 10), (7, 30)], 40);
        let old = snapshot(10, 2);
        let new = snapshot(25, 5);
        table(
            &log,
            10,
            &[old, new],
            &[
                (0, 0, FollowerPosition::Behind(new)),
                (9, 2, FollowerPosition::Behind(new)),
                // The log begins right after the old snapshot, and no longer contains its epoch.
                (10, 2, FollowerPosition::Within),
                (10, 3, FollowerPosition::Behind(new)),
                (10, 1, FollowerPosition::Behind(new)),
                (25, 5, FollowerPosition::Within),
                (11, 5, FollowerPosition::Within),
                (31, 5, diverging(5, 30)),
                (31, 6, diverging(5, 30)),
                (40, 7, FollowerPosition::Within),
                (41, 7, diverging(7, 40)),
            ],
        );
    }

    #[test]
    fn with_a_snapshot_there_is_a_better_way_to_begin_than_the_log() {
        table(
            &extent(&[(1, 0)], 20),
            0,
            &[snapshot(15, 1)],
            &[(0, 0, FollowerPosition::Behind(snapshot(15, 1))), (1, 1, FollowerPosition::Within)],
        );
    }

    #[test]
    fn what_makes_no_sense_is_no_panic() {
        table(
            &extent(&[], 0),
            0,
            &[],
            &[(0, 0, FollowerPosition::Within), (-1, -1, FollowerPosition::Within), (5, 3, diverging(0, 0))],
        );
    }
}
