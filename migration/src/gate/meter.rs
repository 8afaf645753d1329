//! Measures ZooKeeper's lag in time, and decides when to raise the alarm. Pure: the caller passes the time, counted
//! from any fixed moment.

use std::collections::VecDeque;
use std::time::Duration;

use metadata_core::id::Offset;

use super::admission::{DivergenceBudget, GateDecision, GateObservation, StoreLag, WaitReason, WriteClass, admission};

/// If the log grows again within this time, the last mark is moved instead of a new one being added.
const MARKS_APART: Duration = Duration::from_millis(100);
/// The most marks that are kept. Beyond that, the last mark is moved each time the log grows.
const MARKS_MAX: usize = 1024;

/// Measures how long ago this process first saw the oldest record that ZooKeeper lacks. It does not use wall clocks,
/// because they can jump.
///
/// The result is never less than the true lag that this process could observe. It is at most 100 ms more, as long as
/// there are fewer than 1024 marks.
#[derive(Debug, Clone, Default)]
#[doc(hidden)]
pub(crate) struct LagMeter {
    /// Each mark is an end offset of the log (exclusive), and the time when the first record after the previous mark
    /// was seen. Both ascend.
    marks: VecDeque<(Offset, Duration)>,
}

impl LagMeter {
    /// The lag at `now`, when the log ends at `log_end` and ZooKeeper is at `store_position` (both exclusive); `None` if
    /// the latter is unknown. `now` must never go back.
    pub(crate) fn observe(
        &mut self,
        log_end: Offset,
        store_position: Option<Offset>,
        now: Duration,
    ) -> Option<StoreLag> {
        self.mark(log_end, now);
        let store_end = store_position?;
        while self.marks.front().is_some_and(|(end, _)| *end <= store_end) {
            self.marks.pop_front();
        }
        let oldest = self.marks.front().map_or(now, |(_, first_seen_at)| *first_seen_at);
        let records = u64::try_from(log_end.0.saturating_sub(store_end.0)).unwrap_or(0);
        Some(StoreLag { records, ms: millis(now.saturating_sub(oldest)) })
    }

    #[cfg(test)]
    pub(super) fn remembered(&self) -> usize {
        self.marks.len()
    }

    fn mark(&mut self, log_end: Offset, now: Duration) {
        let full = self.marks.len() >= MARKS_MAX;
        match self.marks.back_mut() {
            Some((end, _)) if *end >= log_end => {}
            Some((end, first_seen_at)) if full || now.saturating_sub(*first_seen_at) < MARKS_APART => *end = log_end,
            _ => self.marks.push_back((log_end, now)),
        }
    }
}

/// A duration in whole milliseconds.
pub(super) fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// Tracks since when administrative writes wait, and reports each closing and each opening of the gate once.
#[derive(Debug, Clone, Default)]
pub(super) struct LagAlarm {
    closed: Option<ClosedPeriod>,
}

#[derive(Debug, Clone, Copy)]
struct ClosedPeriod {
    since: Duration,
    worst: StoreLag,
    /// Whether this closing has been reported.
    is_reported: bool,
}

/// A change of the alarm, to be logged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum AlarmEvent {
    /// The budget is exceeded.
    Exceeded(StoreLag),
    /// ZooKeeper's position has been unknown for this long.
    LagUnknown(Duration),
    /// The gate is open again: how long it was closed, and the largest lag meanwhile.
    Reopened { after: Duration, worst: StoreLag },
}

impl LagAlarm {
    /// Since when administrative writes wait.
    pub(super) fn closed_since(&self) -> Option<Duration> {
        self.closed.map(|closed| closed.since)
    }

    /// Takes an observation, and returns what must be logged, if anything.
    ///
    /// An unknown lag is normal: a follower never knows ZooKeeper's position, and a new leader does not know it for a
    /// moment either. So it is reported only if a write is waiting, and only after `budget.lag_ms_max`.
    pub(super) fn observe(
        &mut self,
        observation: GateObservation,
        budget: DivergenceBudget,
        has_waiting_writes: bool,
        now: Duration,
    ) -> Option<AlarmEvent> {
        let GateDecision::Wait(reason) = admission(observation, WriteClass::Administrative, budget) else {
            let closed = self.closed.take().filter(|closed| closed.is_reported)?;
            return Some(AlarmEvent::Reopened { after: now.saturating_sub(closed.since), worst: closed.worst });
        };

        let closed =
            self.closed.get_or_insert(ClosedPeriod { since: now, worst: StoreLag::default(), is_reported: false });
        let lag = observation.lag.unwrap_or_default();
        closed.worst = StoreLag { records: closed.worst.records.max(lag.records), ms: closed.worst.ms.max(lag.ms) };

        let lasted = now.saturating_sub(closed.since);
        let event = match reason {
            WaitReason::OverBudget(lag) => AlarmEvent::Exceeded(lag),
            WaitReason::LagUnknown if has_waiting_writes && millis(lasted) > budget.lag_ms_max => {
                AlarmEvent::LagUnknown(lasted)
            }
            WaitReason::LagUnknown => return None,
        };
        if closed.is_reported {
            return None;
        }
        closed.is_reported = true;
        Some(event)
    }
}
