//! When brokers were being restarted.

use std::time::Duration;

use tokio::time::Instant;

use super::cadence::PAUSE_MAX;

/// Clients go on for a while with their old metadata, which they renew after five minutes by default.
const BLAMED_FOR: Duration = Duration::from_secs(600);

/// Each period begins with a permit, and ends when the broker leads its partitions again.
#[derive(Debug, Clone, Default)]
pub(crate) struct RestartPeriods(Vec<(Instant, Option<Instant>)>);

impl RestartPeriods {
    pub(crate) fn note(&mut self, is_under_way: bool, now: Instant) {
        match self.0.last_mut() {
            Some((_, end @ None)) => *end = (!is_under_way).then_some(now),
            _ => self.0.extend(is_under_way.then_some((now, None))),
        }
    }

    pub(crate) fn is_under_way(&self) -> bool {
        self.0.last().is_some_and(|(_, end)| end.is_none())
    }

    /// The end of the last one, unless that is under way.
    pub(super) fn last_end(&self) -> Option<Instant> {
        self.0.last()?.1
    }

    pub(super) fn is_any_between(&self, from: Instant, to: Instant) -> bool {
        self.0.iter().rev().any(|(begin, end)| *begin <= to && end.is_none_or(|end| from <= end))
    }

    /// Whether something that has stood still since this moment was still in order when the first restart began.
    pub(super) fn has_any_preceded(&self, stop: Instant) -> bool {
        self.0.first().is_some_and(|(begin, _)| *begin <= stop + PAUSE_MAX)
    }

    /// Whether a restart may be the reason why something has stood still since this moment.
    pub(super) fn may_have_caused(&self, stop: Instant) -> bool {
        self.0
            .iter()
            .rev()
            .any(|(begin, end)| *begin <= stop + PAUSE_MAX && end.is_none_or(|end| stop <= end + BLAMED_FOR))
    }
}
