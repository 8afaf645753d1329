//! Watches one consumer group: whether it commits, and whether it does so for all of its partitions.

use std::collections::BTreeMap;
use std::time::Duration;

use kafka_wire::client::PartitionName;
use tokio::time::Instant;

use super::moves::{OffsetMoves, OffsetUsage};
use super::turns::{MISSES_MAX, Turn};
use crate::periods::RestartPeriods;

/// A partition counts as stuck if its new messages stay uncommitted for this long, while the group commits for others.
const STUCK_AFTER: Duration = Duration::from_secs(60);

/// A group has stalled if it leaves new messages uncommitted for twice as long as it ever has, within these bounds. By
/// default Kafka Connect commits once a minute (`offset.flush.interval.ms`).
const STALLED_AFTER_MIN: Duration = Duration::from_secs(90);
const STALLED_AFTER_MAX: Duration = Duration::from_secs(15 * 60);

/// A group's committed offsets.
pub(super) type CommittedOffsets = BTreeMap<PartitionName, i64>;

/// What a coordinator says of a group.
#[derive(Debug, Default)]
pub(super) struct GroupActivity {
    /// Whether it was the group's turn in this poll.
    pub(super) is_asked: bool,
    /// The committed offsets; `None` if they were not read.
    pub(super) committed: Option<CommittedOffsets>,
    pub(super) has_members: bool,
    /// Whether that coordinator runs in KRaft mode.
    pub(super) is_in_kraft_mode: bool,
}

/// Whether a group keeps up with the new messages of its partitions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum GroupProgress {
    /// It commits, has nothing to commit, or has no members that could.
    Fine,
    /// It has members, and the readings don't show yet whether they commit.
    Undecided,
    /// It commits, but not for every partition that has new messages.
    PartlyStuck,
    /// It has members and new messages, and has stopped committing.
    Stalled,
}

/// One partition of a group.
#[derive(Debug)]
struct CommitWatch {
    offset: i64,
    /// Whether the offset was seen to move. A group keeps the offsets of topics that it no longer reads.
    has_moved: bool,
    /// The end of the partition when it was first compared with this offset.
    first_end: Option<i64>,
    /// The first poll that saw new messages after this offset.
    behind_since: Option<Instant>,
}

impl CommitWatch {
    fn note_end(&mut self, end: i64, now: Instant) {
        let has_grown = end > *self.first_end.get_or_insert(end);
        // A lag of one is allowed, because a consumer never commits past the marker that ends a transaction.
        if end > self.offset.saturating_add(1) && (self.has_moved || has_grown) {
            self.behind_since.get_or_insert(now);
        }
    }
}

/// What the polls so far have shown about one consumer group.
#[derive(Debug)]
pub(super) struct GroupWatch {
    pub(super) commits: OffsetMoves,
    pub(super) turn: Turn,
    /// Whether the coordinator that reported the group's last commit ran in KRaft mode.
    pub(super) is_in_kraft_mode: bool,
    /// Since when it has had members; `None` if it has none.
    members_since: Option<Instant>,
    has_had_members: bool,
    /// How many polls in a row have not listed it, although it may still exist.
    unlisted_polls: u32,
    /// Whether, at the group's last commit, a partition had been behind for [`STUCK_AFTER`] or longer.
    is_partly_stuck: bool,
    /// Since when a partition has had new messages that are not committed.
    behind_since: Option<Instant>,
    /// The longest time that its members have taken to commit new messages.
    longest_delay: Duration,
    /// `None` until the committed offsets have been read once. For most groups a map would take ten times the memory.
    partitions: Option<Vec<(PartitionName, CommitWatch)>>,
}

impl GroupWatch {
    pub(super) fn new(turn: Turn, now: Instant) -> Self {
        Self {
            commits: OffsetMoves::new(now),
            turn,
            is_in_kraft_mode: false,
            members_since: None,
            has_had_members: false,
            unlisted_polls: 0,
            is_partly_stuck: false,
            behind_since: None,
            longest_delay: Duration::ZERO,
            partitions: None,
        }
    }

    /// Records the result of one poll. `find_end` gives the last stable offset of a partition, if that has been read.
    pub(super) fn note(&mut self, seen: GroupActivity, find_end: impl Fn(&PartitionName) -> Option<i64>, now: Instant) {
        self.unlisted_polls = 0;
        if seen.has_members {
            self.members_since.get_or_insert(now);
            self.has_had_members = true;
        } else {
            self.members_since = None;
        }
        if seen.is_asked {
            self.turn.note_question(now);
        }
        let Some(committed) = seen.committed else { return };
        self.turn.note_answer();

        let is_first_poll = self.partitions.is_none();
        let mut earlier = BTreeMap::from_iter(self.partitions.take().unwrap_or_default());
        let mut partitions = Vec::with_capacity(committed.len());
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
                    CommitWatch { offset, has_moved, first_end: None, behind_since: None }
                }
            };
            if let Some(end) = find_end(&name) {
                partition.note_end(end, now);
            }
            partitions.push((name, partition));
        }

        if has_committed {
            self.is_in_kraft_mode = seen.is_in_kraft_mode;
            self.longest_delay = self.longest_delay.max(self.measure_delay().unwrap_or_default());
        }
        self.commits.note(has_committed, now);

        // Until a commit shows which partitions the group reads, it may be any of them.
        let read = partitions.iter().filter(|(_, partition)| partition.has_moved || self.commits.count == 0);
        self.behind_since = read.filter_map(|(_, partition)| partition.behind_since).min();
        if has_committed {
            // What has piled up before a job began is not its fault.
            let stuck_since = self.behind_since.map(|since| since.max(self.members_since.unwrap_or(since)));
            self.is_partly_stuck = stuck_since.is_some_and(|since| now - since >= STUCK_AFTER);
        }
        self.partitions = Some(partitions);
    }

    /// Records a poll that has not listed the group, although it may still exist.
    pub(super) fn note_unlisted(&mut self) {
        self.unlisted_polls = self.unlisted_polls.saturating_add(1);
    }

    /// Records a poll that shows that the group no longer exists. That is a reading too.
    pub(super) fn note_vanished(&mut self, now: Instant) {
        self.members_since = None;
        self.unlisted_polls = 0;
        self.turn.note_answer();
        self.commits.note(false, now);
    }

    pub(super) fn has_members(&self) -> bool {
        self.members_since.is_some()
    }

    /// Whether its members are gone. Consumers that assign partitions themselves commit without ever being members.
    pub(super) fn is_deserted(&self) -> bool {
        self.has_had_members && !self.has_members()
    }

    /// Whether more polls are likely to bring more readings.
    pub(super) fn is_answered(&self) -> bool {
        self.turn.is_answered() && self.unlisted_polls <= MISSES_MAX
    }

    pub(super) fn count_partitions(&self) -> usize {
        self.partitions.as_deref().unwrap_or_default().len()
    }

    /// For how long its members were seen not to commit new messages; `None` without members or new messages.
    fn measure_delay(&self) -> Option<Duration> {
        let since = self.behind_since?.max(self.members_since?).max(self.commits.moved_at);
        Some(self.commits.seen_at.saturating_duration_since(since))
    }

    /// `has_missed_restarts` says that the watch began after the first restart. A group that was never seen to commit
    /// may then have stopped because of one.
    pub(super) fn judge_progress(
        &self,
        restarts: &RestartPeriods,
        has_missed_restarts: bool,
        now: Instant,
    ) -> GroupProgress {
        let usage = self.commits.judge(restarts);
        let is_partly_stuck = self.is_partly_stuck && usage == OffsetUsage::InUse;
        if !self.has_members() {
            let still_commits = !self.is_deserted() && self.commits.seen_at - self.commits.moved_at < STUCK_AFTER;
            return if is_partly_stuck && still_commits { GroupProgress::PartlyStuck } else { GroupProgress::Fine };
        }
        if self.turn.is_new(now) {
            return GroupProgress::Fine;
        }
        if usage == OffsetUsage::NotAsked || !self.is_answered() || self.commits.is_awaited(restarts, now) {
            return GroupProgress::Undecided;
        }
        if usage == OffsetUsage::Idle && !has_missed_restarts {
            return GroupProgress::Fine;
        }

        let stalled_after = (2 * self.longest_delay).clamp(STALLED_AFTER_MIN, STALLED_AFTER_MAX);
        match self.measure_delay() {
            Some(delay) if delay >= stalled_after => GroupProgress::Stalled,
            Some(_) if usage != OffsetUsage::InUse => GroupProgress::Undecided,
            _ if is_partly_stuck => GroupProgress::PartlyStuck,
            _ => GroupProgress::Fine,
        }
    }
}
