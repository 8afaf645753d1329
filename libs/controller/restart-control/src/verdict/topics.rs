//! Watches one topic: whether it is written to, and whether its transactions end.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use metadata_core::id::PartitionId;
use tokio::time::Instant;

use super::moves::{OffsetMoves, OffsetUsage};
use super::turns::Turn;
use crate::periods::{BUSY_PAUSE_MAX, RestartPeriods};

/// How long a transaction may stay open after a restart. By default a coordinator aborts one after 70 s.
pub(super) const OVERDUE_AFTER: Duration = Duration::from_secs(90);

/// How much longer the verdict waits for an offset that no broker reports.
pub(super) const UNSEEN_AFTER: Duration = Duration::from_secs(45);

/// A minute more than the 15 that brokers allow a transaction by default (`transaction.max.timeout.ms`).
const TRANSACTION_MAX: Duration = Duration::from_secs(16 * 60);

/// How long producers may take after a restart to find the coordinator that has come back. Until then, their transactions
/// may still be ended by another broker, and show nothing about the new one.
const COORDINATOR_FOUND_WITHIN: Duration = Duration::from_secs(5);

/// How long the verdict waits for some partitions of a topic that is still written. A producer that is locked out tries again within
/// this time, and one that sticks to a partition (KIP-480) has simply moved on.
const PARTITION_AWAITED_FOR: Duration = Duration::from_secs(10);

/// How often the coordinators are asked about a transaction that stays open.
const EXAMINED_EVERY: Duration = Duration::from_secs(60);

/// Whether a partition holds clients up after the last restart. The states are ordered from the best to the worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum DelayState {
    /// Clients are not held up.
    Harmless,
    /// It is unknown, because the brokers don't report it.
    Unseen,
    /// It is too early to tell.
    Awaited,
    /// Clients have been held up for this long.
    Stopped(Duration),
}

impl DelayState {
    /// The state of an offset that has been expected to move since `since`, and had not moved when it was last polled,
    /// at `seen_at`.
    fn of_standstill(since: Instant, seen_at: Instant, now: Instant) -> Self {
        let standstill = seen_at.saturating_duration_since(since);
        if standstill >= OVERDUE_AFTER {
            Self::Stopped(standstill)
        } else if now.saturating_duration_since(since) < OVERDUE_AFTER + UNSEEN_AFTER {
            Self::Awaited
        } else {
            Self::Unseen
        }
    }
}

/// What a leader says of a partition. Both offsets are exclusive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct PartitionOffsets {
    pub(super) high_watermark: i64,
    /// The last stable offset. It is read after the high watermark, so it is lower only if a transaction is open.
    pub(super) last_stable: i64,
    /// Whether the leader runs in KRaft mode.
    pub(super) is_in_kraft_mode: bool,
}

/// What the coordinators say of a transaction that has been open for long.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum TransactionStatus {
    /// Its producer has not ended it yet.
    Ongoing,
    /// No coordinator has it as ongoing, so the partition only lacks the marker that ends it.
    Abandoned,
    /// Not all coordinators could be asked, for example because Kafka 2.8 lacks the request.
    Unknown,
}

/// A transaction that keeps the last stable offset of a partition where it is.
#[derive(Debug, Clone, Copy)]
struct OpenTransaction {
    /// The poll that first saw it.
    since: Instant,
    /// The poll before that one. On a large cluster they are half a minute apart.
    begun_after: Instant,
    /// When the coordinators were last asked about it, and their answer.
    examined: Option<(Instant, TransactionStatus)>,
}

#[derive(Debug)]
struct PartitionWatch {
    offsets: PartitionOffsets,
    writes: OffsetMoves,
    /// Whether the leader that reported the last write ran in KRaft mode.
    is_written_in_kraft_mode: bool,
    /// The moves of the last stable offset.
    releases: OffsetMoves,
    /// The transaction that holds the last stable offset back, if there is one.
    held: Option<OpenTransaction>,
    /// Whether a transaction has ended by itself after a long time, as those of Flink do at each checkpoint.
    has_long_transactions: bool,
}

impl PartitionWatch {
    fn new(offsets: PartitionOffsets, now: Instant) -> Self {
        Self {
            offsets,
            writes: OffsetMoves::new(now),
            is_written_in_kraft_mode: false,
            releases: OffsetMoves::new(now),
            held: None,
            has_long_transactions: false,
        }
    }

    fn note(&mut self, offsets: PartitionOffsets, now: Instant, restarts: &RestartPeriods) {
        let before = std::mem::replace(&mut self.offsets, offsets);
        let is_released = offsets.last_stable != before.last_stable;
        if let Some(OpenTransaction { since, .. }) = self.held.take_if(|_| is_released) {
            // A long transaction is normal for this partition, unless a restart at its beginning explains the delay.
            let was_long = self.writes.seen_at - since > BUSY_PAUSE_MAX;
            if was_long && !restarts.is_any_between(since, since + BUSY_PAUSE_MAX) {
                self.has_long_transactions = true;
            }
        }

        let new = OpenTransaction { since: now, begun_after: self.writes.seen_at, examined: None };
        let is_held = offsets.last_stable < offsets.high_watermark;
        self.held = if is_held { Some(self.held.unwrap_or(new)) } else { None };
        self.releases.note(is_released, now);

        let is_written = offsets.high_watermark != before.high_watermark;
        self.writes.note(is_written, now);
        if is_written {
            self.is_written_in_kraft_mode = offsets.is_in_kraft_mode;
        }
    }

    /// Whether transactions were seen to end here. One move of the last stable offset is not enough evidence. If no
    /// transaction was seen to end, one that was open at the first poll may have hung for weeks.
    fn has_ended_transactions(&self) -> bool {
        self.releases.count >= 2
    }

    fn held_for(&self) -> Option<Duration> {
        self.held.map(|held| self.writes.seen_at - held.since)
    }

    fn judge_transaction(&self, restarts: &RestartPeriods, now: Instant) -> DelayState {
        let Some(end) = restarts.last_end() else { return DelayState::Harmless };
        let Some(OpenTransaction { since, begun_after, examined }) = self.held else { return DelayState::Harmless };
        if !restarts.has_any_preceded(since) {
            // The transaction was open well before the first restart, so no restart has caused its delay.
            return DelayState::Harmless;
        }

        let state = DelayState::of_standstill(since.max(end), self.writes.seen_at, now);
        let age = self.writes.seen_at - since;
        // Two moves are required, because a single one may only have taken the offset up to a transaction that hangs.
        let follows_ended_ones = self.releases.has_moved_twice_since(end + COORDINATOR_FOUND_WITHIN);
        // A busy partition always has an open transaction. So a young one does not delay the verdict if others have
        // ended since the restart, or if it began long after the restart.
        let is_ordinary = age <= BUSY_PAUSE_MAX && (follows_ended_ones || begun_after > end + 2 * BUSY_PAUSE_MAX);
        let has_only_short_transactions = self.has_ended_transactions() && !self.has_long_transactions;
        let is_expected_to_end = has_only_short_transactions || age >= TRANSACTION_MAX;

        match (state, examined.map(|(_, status)| status)) {
            (_, Some(TransactionStatus::Ongoing)) => DelayState::Harmless,
            (DelayState::Stopped(_), Some(TransactionStatus::Abandoned)) => state,
            (DelayState::Stopped(_), Some(TransactionStatus::Unknown)) if is_expected_to_end => state,
            (DelayState::Stopped(_), Some(TransactionStatus::Unknown)) => DelayState::Unseen,
            _ if is_ordinary || self.has_long_transactions => DelayState::Harmless,
            _ => state.min(DelayState::Awaited),
        }
    }
}

/// One topic.
#[derive(Debug, Default)]
pub(super) struct TopicWatch {
    pub(super) turn: Turn,
    partitions: BTreeMap<PartitionId, PartitionWatch>,
}

/// How the partitions of a topic were written since the last restart.
#[derive(Debug, Default)]
pub(super) struct TopicUsage {
    pub(super) is_written_in_kraft_mode: bool,
    pub(super) is_written_on_zookeeper: bool,
    /// The partitions that were written before the last restart, but not since.
    pub(super) silent: Vec<PartitionId>,
    /// Whether the readings of some partition are too few to tell.
    pub(super) is_unasked: bool,
    /// Whether a partition was busy, and may be written again at any moment.
    pub(super) is_awaited: bool,
    /// Whether the topic was ever written, even before the watch began.
    pub(super) has_offsets: bool,
}

/// The worst state among some partitions, and the partitions that are in that state.
pub(super) type JudgedPartitions = (DelayState, Vec<PartitionId>);

fn find_worst(states: impl Iterator<Item = (PartitionId, DelayState)>) -> JudgedPartitions {
    let states = Vec::from_iter(states.filter(|(_, state)| *state != DelayState::Harmless));
    let worst = states.iter().map(|(_, state)| *state).max().unwrap_or(DelayState::Harmless);
    let is_alike = |state: &DelayState| std::mem::discriminant(state) == std::mem::discriminant(&worst);
    (worst, states.iter().filter(|(_, state)| is_alike(state)).map(|(number, _)| *number).collect())
}

impl TopicWatch {
    pub(super) fn new(turn: Turn) -> Self {
        Self { turn, partitions: BTreeMap::new() }
    }

    /// Records the offsets that one poll has seen.
    pub(super) fn note(&mut self, seen: &[(PartitionId, PartitionOffsets)], now: Instant, restarts: &RestartPeriods) {
        for (number, offsets) in seen {
            let partition = self.partitions.entry(*number).or_insert_with(|| PartitionWatch::new(*offsets, now));
            partition.note(*offsets, now, restarts);
        }
        if seen.len() >= self.partitions.len() {
            self.turn.note_answer();
        }
    }

    pub(super) fn is_busy(&self) -> bool {
        self.partitions.values().any(|partition| partition.writes.has_moved_lately() || partition.held.is_some())
    }

    pub(super) fn find_last_stable_offset(&self, number: PartitionId) -> Option<i64> {
        self.partitions.get(&number).map(|partition| partition.offsets.last_stable)
    }

    /// Whether a few more polls would show that an open transaction is an ordinary one.
    pub(super) fn is_undecided(&self) -> bool {
        let is_young = |partition: &PartitionWatch| partition.held_for().is_some_and(|age| age <= BUSY_PAUSE_MAX);
        self.partitions.values().any(|partition| is_young(partition) && !partition.has_ended_transactions())
    }

    pub(super) fn judge_writes(&self, restarts: &RestartPeriods, now: Instant) -> TopicUsage {
        let mut usage = TopicUsage { is_unasked: self.partitions.is_empty(), ..TopicUsage::default() };
        for (number, partition) in &self.partitions {
            if partition.offsets.high_watermark > 0 {
                usage.has_offsets = true;
            }
            match partition.writes.judge(restarts) {
                OffsetUsage::Idle => {}
                OffsetUsage::InUse if partition.is_written_in_kraft_mode => usage.is_written_in_kraft_mode = true,
                OffsetUsage::InUse => usage.is_written_on_zookeeper = true,
                OffsetUsage::Silent => usage.silent.push(*number),
                OffsetUsage::NotAsked => usage.is_unasked = true,
            }
            if partition.writes.is_awaited(restarts, now) {
                usage.is_awaited = true;
            }
        }

        // If other partitions of the topic are still written, the silent ones are awaited only briefly.
        if usage.is_written_in_kraft_mode || usage.is_written_on_zookeeper {
            let is_recent = restarts.last().is_some_and(|restart| now < restart.end + PARTITION_AWAITED_FOR);
            if !is_recent {
                usage.is_awaited = false;
            }
        }
        usage
    }

    pub(super) fn judge_transactions(&self, restarts: &RestartPeriods, now: Instant) -> JudgedPartitions {
        find_worst(
            self.partitions.iter().map(|(number, partition)| (*number, partition.judge_transaction(restarts, now))),
        )
    }

    /// The partitions whose transaction has hung since before the first restart, as far as that is known.
    pub(super) fn list_hanging_before(&self, restarts: &RestartPeriods) -> impl Iterator<Item = PartitionId> {
        let is_hanging = |partition: &PartitionWatch| {
            let earlier = partition.held.filter(|held| !restarts.has_any_preceded(held.since));
            match earlier.and_then(|held| held.examined) {
                Some((_, TransactionStatus::Abandoned)) => true,
                Some((_, TransactionStatus::Unknown)) => partition.held_for() >= Some(TRANSACTION_MAX),
                _ => false,
            }
        };
        self.partitions.iter().filter(move |(_, partition)| is_hanging(partition)).map(|(number, _)| *number)
    }

    /// Whether the coordinators should be asked about a transaction.
    pub(super) fn has_unexamined_transaction(&self, now: Instant) -> bool {
        self.partitions.values().any(|partition| {
            let examined_at = partition.held.and_then(|held| held.examined).map(|(at, _)| at);
            partition.held_for() >= Some(OVERDUE_AFTER) && examined_at.is_none_or(|at| now - at >= EXAMINED_EVERY)
        })
    }

    /// Records what the coordinators say of this topic's long transactions. Those in the partitions of `ongoing` are
    /// ongoing, and all others get the status `others`.
    pub(super) fn note_transactions(
        &mut self,
        ongoing: Option<&BTreeSet<PartitionId>>,
        others: TransactionStatus,
        now: Instant,
    ) {
        for (number, partition) in &mut self.partitions {
            let is_overdue = partition.held_for().is_some_and(|age| age >= OVERDUE_AFTER);
            if !is_overdue {
                continue;
            }

            let is_ongoing = ongoing.is_some_and(|ongoing| ongoing.contains(number));
            if is_ongoing {
                partition.has_long_transactions = true;
            }
            let status = if is_ongoing { TransactionStatus::Ongoing } else { others };
            partition.held = partition.held.map(|held| OpenTransaction { examined: Some((now, status)), ..held });
        }
    }
}
