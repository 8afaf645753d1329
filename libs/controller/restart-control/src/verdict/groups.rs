//! Watches one consumer group: whether it commits, and whether it does so for all of its partitions.

use std::collections::BTreeMap;
use std::time::Duration;

use kafka_wire::client::PartitionName;
use tokio::time::Instant;

use super::moves::OffsetMoves;

/// A partition counts as stuck if its new messages stay uncommitted for this long, while the group commits for others.
const STUCK_AFTER: Duration = Duration::from_secs(60);

/// A group's committed offsets.
pub(super) type CommittedOffsets = BTreeMap<PartitionName, i64>;

/// What a coordinator says of a group.
#[derive(Debug, Default)]
pub(super) struct GroupActivity {
    /// The committed offsets; `None` if they were not read.
    pub(super) committed: Option<CommittedOffsets>,
    pub(super) has_members: bool,
    /// Whether that coordinator runs in KRaft mode.
    pub(super) is_in_kraft_mode: bool,
}

/// One partition of a group.
#[derive(Debug)]
struct CommitWatch {
    offset: i64,
    /// Whether the offset was seen to move. A group keeps the offsets of topics that it no longer reads.
    has_moved: bool,
    /// The first poll that saw messages after this offset.
    behind_since: Option<Instant>,
}

/// What the polls so far have shown about one consumer group.
#[derive(Debug)]
pub(super) struct GroupWatch {
    pub(super) commits: OffsetMoves,
    pub(super) has_members: bool,
    /// Whether the coordinator that reported the group's last commit ran in KRaft mode.
    pub(super) is_in_kraft_mode: bool,
    /// Whether, at the group's last commit, a partition had been behind for [`STUCK_AFTER`] or longer.
    pub(super) is_partly_stuck: bool,
    /// `None` until the committed offsets have been read once.
    partitions: Option<BTreeMap<PartitionName, CommitWatch>>,
}

impl GroupWatch {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            commits: OffsetMoves::new(now),
            has_members: false,
            is_in_kraft_mode: false,
            is_partly_stuck: false,
            partitions: None,
        }
    }

    /// Records the result of one poll. `find_end` gives the last stable offset of a partition, if that is watched.
    pub(super) fn note(&mut self, seen: GroupActivity, find_end: impl Fn(&PartitionName) -> Option<i64>, now: Instant) {
        self.has_members = seen.has_members;
        let Some(committed) = seen.committed else { return };

        let is_first_poll = self.partitions.is_none();
        let mut earlier = self.partitions.take().unwrap_or_default();
        let mut partitions = BTreeMap::new();
        let mut has_committed = false;
        // Only new and changed offsets count as commits. One that has expired is missing from `committed`, and is dropped.
        for (name, offset) in committed {
            let mut partition = match earlier.remove(&name) {
                Some(unchanged) if unchanged.offset == offset => unchanged,
                _ => {
                    // The first poll has nothing to compare with.
                    let has_moved = !is_first_poll;
                    if has_moved {
                        has_committed = true;
                    }
                    CommitWatch { offset, has_moved, behind_since: None }
                }
            };
            // A lag of one is allowed, because a consumer never commits past the marker that ends a transaction.
            if partition.has_moved && find_end(&name).is_some_and(|end| end > offset.saturating_add(1)) {
                partition.behind_since.get_or_insert(now);
            }
            partitions.insert(name, partition);
        }

        if has_committed {
            self.is_in_kraft_mode = seen.is_in_kraft_mode;
            self.is_partly_stuck = partitions
                .values()
                .filter_map(|partition| partition.behind_since)
                .any(|since| now - since >= STUCK_AFTER);
        }
        self.commits.note(has_committed, now);
        self.partitions = Some(partitions);
    }
}
