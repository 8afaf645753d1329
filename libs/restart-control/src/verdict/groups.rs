//! What was seen of one group: whether it commits.

use std::collections::BTreeMap;

use kafka_wire::client::PartitionName;
use tokio::time::Instant;

use super::RestartPeriods;
use super::cadence::{Cadence, OffsetState};

/// A group's committed offsets.
pub(super) type CommittedOffsets = BTreeMap<PartitionName, i64>;

/// One group.
#[derive(Debug)]
pub(super) struct GroupWatch {
    pub(super) commits: Cadence,
    committed: CommittedOffsets,
    /// The high watermark, at the group's last commit, of each partition that it was seen to read.
    ends: BTreeMap<PartitionName, i64>,
    /// The commits to each of these, and its high watermark at the last one. A group may lose only the partitions of one broker.
    partitions: BTreeMap<PartitionName, (Cadence, i64)>,
    /// How many offsets it has committed since its last long pause, and how many were written meanwhile.
    consumed: i64,
    produced: i64,
}

impl GroupWatch {
    pub(super) fn new(committed: CommittedOffsets, now: Instant, steady_from: Instant) -> Self {
        let (ends, partitions) = Default::default();
        Self { commits: Cadence::new(now, steady_from), committed, ends, partitions, consumed: 0, produced: 0 }
    }

    /// `committed` is empty if the group has vanished. `find_end` returns a partition's high watermark.
    pub(super) fn note(
        &mut self,
        committed: CommittedOffsets,
        find_end: impl Fn(&PartitionName) -> Option<i64>,
        now: Instant,
        restarts: &RestartPeriods,
    ) {
        let mut moved = committed;
        moved.retain(|name, offset| self.committed.get(name) != Some(offset));
        self.commits.note(!moved.is_empty(), now, restarts);
        for name in moved.keys() {
            self.partitions.entry(name.clone()).or_insert_with(|| (self.commits.start_part(now), 0));
        }
        self.partitions.retain(|name, (commits, end)| {
            commits.note(moved.contains_key(name), now, restarts);
            !moved.contains_key(name) || find_end(name).inspect(|now| *end = *now).is_some()
        });
        if moved.is_empty() {
            return;
        }
        self.produced = self.produced.saturating_add(self.count_unread(&find_end));
        for (name, offset) in moved {
            let before = self.committed.insert(name.clone(), offset);
            if self.ends.insert(name, 0).is_some() {
                self.consumed = self.consumed.saturating_add(offset.saturating_sub(before.unwrap_or(offset)));
            }
        }
        self.ends.retain(|name, end| find_end(name).inspect(|now| *end = *now).is_some());
        if self.commits.moves == 1 {
            (self.consumed, self.produced) = (0, 0);
        }
    }

    /// How many offsets its partitions have grown by since its last commit.
    fn count_unread(&self, find_end: impl Fn(&PartitionName) -> Option<i64>) -> i64 {
        let grown = self.ends.iter().filter_map(|(name, end)| Some(find_end(name)?.saturating_sub(*end).max(0)));
        grown.fold(0, i64::saturating_add)
    }

    /// A group with nothing new to read has no reason to commit. One that has mostly read a backlog is a job, which ends when it is through.
    pub(super) fn judge(
        &self,
        find_end: impl Fn(&PartitionName) -> Option<i64>,
        restarts: &RestartPeriods,
        now: Instant,
    ) -> OffsetState {
        let unread = self.partitions.iter().filter(|(name, (_, end))| find_end(name).is_some_and(|now| now > *end));
        let of_partitions = unread.map(|(_, (commits, _))| commits.judge(restarts, now)).max();
        match self.commits.judge(restarts, now) {
            _ if self.consumed / 2 > self.produced => OffsetState::AsBefore,
            OffsetState::AsBefore => of_partitions.unwrap_or(OffsetState::AsBefore),
            // Right after a commit nothing is unread, and the next one may still fail.
            OffsetState::Awaited if self.commits.is_active() => OffsetState::Awaited,
            _ if self.count_unread(find_end) == 0 => OffsetState::AsBefore,
            state => state,
        }
    }
}
