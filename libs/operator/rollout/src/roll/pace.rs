//! Predicts when a roll will be done.

use std::time::Duration;

/// How fast brokers are restarted, as measured in this run.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct RestartPace {
    restarted: u32,
    took: Duration,
}

impl RestartPace {
    /// Records that `restarted` more brokers are back, and how long that `took`.
    pub(crate) fn add(&mut self, restarted: usize, took: Duration) {
        self.restarted = self.restarted.saturating_add(u32::try_from(restarted).unwrap_or(u32::MAX));
        self.took += took;
    }

    /// How long the `remaining` brokers will take at this pace; `None` if none is left, or none has been restarted yet.
    pub(crate) fn estimate_time_left(&self, remaining: usize) -> Option<Duration> {
        let remaining = u32::try_from(remaining).ok().filter(|remaining| *remaining > 0)?;
        Some(self.took.checked_div(self.restarted)? * remaining)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rest_takes_as_long_as_what_is_done() {
        let mut pace = RestartPace::default();
        assert_eq!(pace.estimate_time_left(40), None);
        pace.add(1, Duration::from_secs(480));
        pace.add(3, Duration::from_secs(480));
        assert_eq!((pace.estimate_time_left(36), pace.estimate_time_left(0)), (Some(Duration::from_secs(8640)), None));
    }
}
