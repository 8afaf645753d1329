//! What was seen of one topic: whether it is written, and whether its transactions end.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use metadata_core::id::PartitionId;
use tokio::time::Instant;

use super::RestartPeriods;
use super::cadence::{Cadence, OffsetState, PATIENCE, PAUSE_MAX};

/// Brokers allow a transaction 15 minutes by default (`transaction.max.timeout.ms`).
const TRANSACTION_MAX: Duration = Duration::from_secs(16 * 60);

/// How long producers may take after a restart to find the coordinator that has come back. Until then, their transactions
/// may still be ended by another broker, and show nothing about the new one.
const COORDINATOR_FOUND_WITHIN: Duration = Duration::from_secs(5);

/// How often the coordinators are asked about a transaction that stays open.
const EXAMINED_EVERY: Duration = Duration::from_secs(60);

/// What a leader says of a partition. Both offsets are exclusive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct PartitionOffsets {
    pub(super) high_watermark: i64,
    /// It is read after the other, so it is lower only if a transaction is open.
    pub(super) last_stable: i64,
}

/// What the coordinators say of a transaction that has been open for long.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum TransactionStatus {
    /// Its producer has not ended it yet.
    Ongoing,
    /// None of them has it as ongoing, so only a marker is missing.
    Abandoned,
    /// Not all could be asked. Kafka 2.8 lacks the request.
    Unknown,
}

/// A transaction that keeps the last stable offset of a partition where it is.
#[derive(Debug, Clone, Copy)]
struct OpenTransaction {
    /// The look that first saw it.
    since: Instant,
    /// The look before that one. On a large cluster they are half a minute apart.
    begun_after: Instant,
    /// When the coordinators were last asked about it, and their answer.
    examined: Option<(Instant, TransactionStatus)>,
}

#[derive(Debug)]
struct PartitionWatch {
    offsets: PartitionOffsets,
    writes: Cadence,
    /// The moves of the last stable offset.
    releases: Cadence,
    held: Option<OpenTransaction>,
    /// Whether a transaction has ended by itself after a long time, as those of Flink do at each checkpoint.
    has_long_transactions: bool,
}

impl PartitionWatch {
    /// Returns whether it was written.
    fn note(&mut self, offsets: PartitionOffsets, now: Instant, restarts: &RestartPeriods) -> bool {
        let before = std::mem::replace(&mut self.offsets, offsets);
        let is_released = offsets.last_stable != before.last_stable;
        if let Some(OpenTransaction { since, .. }) = self.held.take_if(|_| is_released) {
            // A restart explains a long one only if it has begun before that was long.
            self.has_long_transactions |=
                self.writes.seen_at - since > PAUSE_MAX && !restarts.is_any_between(since, since + PAUSE_MAX);
        }
        let new = OpenTransaction { since: now, begun_after: self.writes.seen_at, examined: None };
        self.held = (offsets.last_stable < offsets.high_watermark).then(|| self.held.unwrap_or(new));
        self.releases.note(is_released, now, restarts);
        self.writes.note(offsets.high_watermark != before.high_watermark, now, restarts);
        self.writes.moved_at == now && self.writes.moves > 0
    }

    fn held_for(&self) -> Option<Duration> {
        self.held.map(|it| self.writes.seen_at - it.since)
    }

    fn judge_transaction(&self, restarts: &RestartPeriods, now: Instant) -> OffsetState {
        let (Some(end), Some(OpenTransaction { since, begun_after, examined })) = (restarts.last_end(), self.held)
        else {
            return OffsetState::AsBefore;
        };
        let (state, age) =
            (OffsetState::of_standstill(since.max(end), self.writes.seen_at, now), self.writes.seen_at - since);
        // A single move may be the one up to a transaction that hangs.
        let follows_ended_ones = self.releases.has_moved_twice_since(end + COORDINATOR_FOUND_WITHIN);
        // A busy partition always has a transaction open, so those that begin later don't hold the verdict up.
        let is_ordinary = age <= PAUSE_MAX && (follows_ended_ones || begun_after > end + 2 * PAUSE_MAX);
        let is_expected_to_end = self.writes.is_steady() && !self.has_long_transactions || age >= TRANSACTION_MAX;
        match (state, examined.map(|(_, status)| status)) {
            _ if !restarts.has_any_preceded(since) => OffsetState::AsBefore,
            (_, Some(TransactionStatus::Ongoing)) => OffsetState::AsBefore,
            (OffsetState::Stopped(_), Some(TransactionStatus::Abandoned)) => state,
            (OffsetState::Stopped(_), Some(TransactionStatus::Unknown)) if is_expected_to_end => state,
            (OffsetState::Stopped(_), Some(TransactionStatus::Unknown)) => OffsetState::Unseen,
            _ if is_ordinary || self.has_long_transactions => OffsetState::AsBefore,
            _ => state.min(OffsetState::Awaited),
        }
    }
}

/// One topic.
#[derive(Debug)]
pub(super) struct TopicWatch {
    partitions: BTreeMap<PartitionId, PartitionWatch>,
    /// The writes to any of them.
    total: Cadence,
    /// When its earlier pauses were last looked for.
    examined_at: Option<Instant>,
}

/// The worst state among some partitions, and those that are in such a state.
pub(super) type JudgedPartitions = (OffsetState, Vec<PartitionId>);

fn find_worst(states: impl Iterator<Item = (PartitionId, OffsetState)>) -> JudgedPartitions {
    let states = Vec::from_iter(states.filter(|(_, state)| *state != OffsetState::AsBefore));
    let worst = states.iter().map(|(_, state)| *state).max().unwrap_or(OffsetState::AsBefore);
    let is_alike = |state: &OffsetState| std::mem::discriminant(state) == std::mem::discriminant(&worst);
    (worst, states.iter().filter(|(_, state)| is_alike(state)).map(|(number, _)| *number).collect())
}

impl TopicWatch {
    pub(super) fn new(now: Instant, steady_from: Instant) -> Self {
        Self { partitions: BTreeMap::new(), total: Cadence::new(now, steady_from), examined_at: None }
    }

    /// Takes the partitions that one look has seen.
    pub(super) fn note(
        &mut self,
        seen: &[(PartitionId, PartitionOffsets)],
        (now, steady_from): (Instant, Instant),
        restarts: &RestartPeriods,
    ) {
        let mut is_written = false;
        for (number, offsets) in seen {
            let first = || PartitionWatch {
                offsets: *offsets,
                writes: Cadence::new(now, steady_from),
                releases: Cadence::new(now, steady_from),
                held: None,
                has_long_transactions: false,
            };
            is_written |= self.partitions.entry(*number).or_insert_with(first).note(*offsets, now, restarts);
        }
        if is_written || seen.len() == self.partitions.len() {
            self.total.note(is_written, now, restarts);
        }
    }

    pub(super) fn find_high_watermark(&self, number: PartitionId) -> Option<i64> {
        self.partitions.get(&number).map(|it| it.offsets.high_watermark)
    }

    pub(super) fn is_active(&self) -> bool {
        self.total.is_active()
    }

    /// Whether a few more looks would teach something. A transaction that was open at the first look may have hung for weeks.
    pub(super) fn is_undecided(&self) -> bool {
        let is_unproved =
            |it: &PartitionWatch| it.releases.moves < 2 && it.held_for().is_some_and(|age| age <= PAUSE_MAX);
        self.total.is_undecided() || self.partitions.values().any(is_unproved)
    }

    fn list_written(&self) -> impl Iterator<Item = (PartitionId, &Cadence)> {
        self.partitions.iter().map(|(number, it)| (*number, &it.writes)).filter(|(_, writes)| writes.moves > 0)
    }

    /// Single partitions count only if all are written steadily, because a producer without keys may stay with one for minutes.
    pub(super) fn judge_writes(&self, restarts: &RestartPeriods, now: Instant) -> JudgedPartitions {
        let is_even = self.list_written().all(|(_, writes)| writes.is_steady());
        let judge = |writes: &Cadence| if is_even { writes } else { &self.total }.judge(restarts, now);
        find_worst(self.list_written().map(|(number, writes)| (number, judge(writes))))
    }

    pub(super) fn judge_transactions(&self, restarts: &RestartPeriods, now: Instant) -> JudgedPartitions {
        find_worst(self.partitions.iter().map(|(number, it)| (*number, it.judge_transaction(restarts, now))))
    }

    /// The partitions whose transaction has hung since before the first restart, as far as that is known.
    pub(super) fn list_hanging_before(&self, restarts: &RestartPeriods) -> impl Iterator<Item = PartitionId> {
        let is_hanging = |it: &PartitionWatch| {
            let earlier = it.held.filter(|held| !restarts.has_any_preceded(held.since));
            match earlier.and_then(|held| held.examined) {
                Some((_, TransactionStatus::Abandoned)) => true,
                Some((_, TransactionStatus::Unknown)) => it.held_for() >= Some(TRANSACTION_MAX),
                _ => false,
            }
        };
        self.partitions.iter().filter(move |(_, it)| is_hanging(it)).map(|(number, _)| *number)
    }

    /// The partitions whose writes are overdue, unless earlier pauses of theirs were looked for already.
    pub(super) fn find_unexamined_silence(&self, restarts: &RestartPeriods, now: Instant) -> Option<Vec<PartitionId>> {
        let (_, mut silent) = self.judge_writes(restarts, now);
        silent.retain(|number| self.partitions[number].writes.pause() > PAUSE_MAX);
        let since = silent.iter().map(|number| self.partitions[number].writes.moved_at).max()?;
        let is_even = self.list_written().all(|(_, writes)| writes.is_steady());
        let is_due = (is_even || self.total.pause() > PAUSE_MAX) && self.examined_at.is_none_or(|at| at < since);
        is_due.then_some(silent)
    }

    /// Partitions that `have_paused` within the last day belong to a job, which has ended for today.
    pub(super) fn note_history(&mut self, silent: &[PartitionId], have_paused: bool, now: Instant) {
        self.examined_at = Some(now);
        if have_paused {
            let watched = self.partitions.iter_mut().filter(|(number, _)| silent.contains(number));
            watched.for_each(|(_, it)| it.writes.mark_irregular(now));
            if self.total.pause() > PAUSE_MAX {
                self.total.mark_irregular(now);
            }
        }
    }

    /// Whether the coordinators should be asked about a transaction.
    pub(super) fn has_unexamined_transaction(&self, now: Instant) -> bool {
        self.partitions.values().any(|it| {
            let examined_at = it.held.and_then(|held| held.examined).map(|(at, _)| at);
            it.held_for() >= Some(PATIENCE) && examined_at.is_none_or(|at| now - at >= EXAMINED_EVERY)
        })
    }

    /// Takes the partitions that are in a long transaction according to its coordinator, and the status of all `others`.
    pub(super) fn note_transactions(
        &mut self,
        ongoing: Option<&BTreeSet<PartitionId>>,
        others: TransactionStatus,
        now: Instant,
    ) {
        for (number, partition) in self.partitions.iter_mut().filter(|(_, it)| it.held_for() >= Some(PATIENCE)) {
            let is_ongoing = ongoing.is_some_and(|it| it.contains(number));
            partition.has_long_transactions |= is_ongoing;
            let status = if is_ongoing { TransactionStatus::Ongoing } else { others };
            partition.held = partition.held.map(|held| OpenTransaction { examined: Some((now, status)), ..held });
        }
    }
}
