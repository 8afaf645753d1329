//! Rates over the last half minute, as Kafka's own metrics have them.

use std::collections::VecDeque;
use std::time::Duration;

use store_kraft::CommitCounter;

/// Kafka's window (`MetricConfig`): a sample of 30 seconds.
const WINDOW: Duration = Duration::from_secs(30);

/// The totals at one moment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct RateSample {
    /// Whether this controller leads. The leader appends, and all others fetch.
    pub(crate) leads: bool,
    /// End of the log (exclusive).
    pub(crate) log_end: i64,
    /// Appends of this controller.
    pub(crate) commits: CommitCounter,
}

/// Rates within the window. Pure: the caller passes the time, measured from any fixed moment.
#[derive(Debug, Clone, Default)]
pub(crate) struct RateWindow {
    /// Ascending; the first may be older than the window, so that there is something to compare with.
    samples: VecDeque<(Duration, RateSample)>,
}

impl RateWindow {
    /// Adds the totals of one moment. Rates need at least one moment within the window.
    pub(crate) fn observe(&mut self, now: Duration, sample: RateSample) {
        // After a change of role the rates begin again.
        if self.samples.back().is_some_and(|(_, last)| last.leads != sample.leads) {
            self.samples.clear();
        }
        while self.samples.get(1).is_some_and(|(at, _)| now.saturating_sub(*at) >= WINDOW) {
            self.samples.pop_front();
        }
        self.samples.push_back((now, sample));
    }

    /// The seconds from the first sample to the last, and those two samples; `None` if no time has passed between them.
    fn span(&self) -> Option<(f64, &RateSample, &RateSample)> {
        let (from, first) = self.samples.front()?;
        let (to, last) = self.samples.back()?;
        let seconds = to.saturating_sub(*from).as_secs_f64();
        if seconds > 0.0 { Some((seconds, first, last)) } else { None }
    }

    /// The records per second that this controller appends; `None` unless it leads.
    pub(crate) fn append_rate(&self) -> Option<f64> {
        self.records_per_second(true)
    }

    /// The records per second that this controller receives from the leader; `None` if it leads itself.
    pub(crate) fn fetch_rate(&self) -> Option<f64> {
        self.records_per_second(false)
    }

    /// Records per second added to the log; `None` unless `leads` matches this controller's current role.
    fn records_per_second(&self, leads: bool) -> Option<f64> {
        let (seconds, first, last) = self.span()?;
        if last.leads != leads {
            return None;
        }
        Some((last.log_end - first.log_end) as f64 / seconds)
    }

    /// The average time from an append to its answer; `None` without appends.
    pub(crate) fn commit_latency(&self) -> Option<Duration> {
        let (_, first, last) = self.span()?;
        let count = u32::try_from(last.commits.count - first.commits.count).ok().filter(|count| *count > 0)?;
        Some((last.commits.time - first.commits.time) / count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rates_are_those_of_the_last_half_minute_in_one_role() {
        let mut rates = RateWindow::default();
        let mut at = |second: u64, leads, log_end, count: u64| {
            let commits = CommitCounter { count, time: Duration::from_millis(10) * u32::try_from(count).unwrap() };
            rates.observe(Duration::from_secs(second), RateSample { leads, log_end, commits });
            (rates.records_per_second(true), rates.records_per_second(false), rates.commit_latency())
        };
        assert_eq!(at(0, true, 0, 0), (None, None, None));
        assert_eq!(at(10, true, 1000, 4), (Some(100.0), None, Some(Duration::from_millis(10))));
        for second in 11..=50 {
            at(second, true, 1000, 4);
        }
        assert_eq!(at(51, true, 1000, 4), (Some(0.0), None, None), "what was before the window is forgotten");
        assert_eq!(at(52, false, 1000, 4), (None, None, None));
        assert_eq!(at(54, false, 1020, 4), (None, Some(10.0), None));
    }
}
