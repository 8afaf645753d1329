//! When brokers were being restarted.

use std::ops::Range;
use std::time::Duration;

use tokio::time::Instant;

/// An offset counts as busy if it never stands still for longer than this.
pub(crate) const BUSY_PAUSE_MAX: Duration = Duration::from_secs(15);

/// The start and, once it is over, the end of each restart. A restart begins with a permit, and ends when the broker
/// leads its partitions again.
#[derive(Debug, Clone, Default)]
pub(crate) struct RestartPeriods(Vec<(Instant, Option<Instant>)>);

impl RestartPeriods {
    /// Begins or ends a period if `is_under_way` has changed since the last call.
    pub(crate) fn note(&mut self, is_under_way: bool, now: Instant) {
        if is_under_way == self.is_under_way() {
            return;
        }
        if is_under_way {
            self.0.push((now, None));
        } else if let Some((_, end)) = self.0.last_mut() {
            *end = Some(now);
        }
    }

    pub(crate) fn is_under_way(&self) -> bool {
        self.0.last().is_some_and(|(_, end)| end.is_none())
    }

    /// The last restart that is over.
    pub(crate) fn last(&self) -> Option<Range<Instant>> {
        self.0.iter().rev().find_map(|(begin, end)| Some(*begin..(*end)?))
    }

    /// When the last restart ended; `None` while it is under way, or if there was none.
    pub(crate) fn last_end(&self) -> Option<Instant> {
        self.0.last()?.1
    }

    /// Whether a restart was under way at any time between `from` and `to`, both inclusive.
    pub(crate) fn is_any_between(&self, from: Instant, to: Instant) -> bool {
        self.0.iter().rev().any(|(begin, end)| *begin <= to && end.is_none_or(|end| from <= end))
    }

    /// Whether a restart can explain a standstill that began at `stop`: the first restart began before that, or at most
    /// [`BUSY_PAUSE_MAX`] later.
    pub(crate) fn has_any_preceded(&self, stop: Instant) -> bool {
        self.0.first().is_some_and(|(begin, _)| *begin <= stop + BUSY_PAUSE_MAX)
    }
}
