//! Tracks how long a stage has waited, and decides when to tell the operator what it is waiting for.

use std::time::Duration;

use diagnostics::{Failure, format_duration};
use tokio::time::Instant;

/// The pause between two polls of the machines.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How long a wait lasts before it is first reported. A shorter one is not worth a line.
pub(crate) const FIRST_REPORT_DELAY: Duration = Duration::from_secs(15);
pub(crate) const REPORT_INTERVAL: Duration = Duration::from_secs(60);
const ADVICE_DELAY: Duration = Duration::from_secs(120);

/// One wait.
#[derive(Debug)]
pub(crate) struct WaitTracker {
    since: Instant,
    next_report: Instant,
}

impl WaitTracker {
    pub(crate) fn begin(now: Instant) -> Self {
        Self { since: now, next_report: now + FIRST_REPORT_DELAY }
    }

    /// The pause before the next poll. It starts short, because most of these waits end within a second, and then
    /// grows.
    pub(crate) fn choose_pause(&self, now: Instant) -> Duration {
        ((now - self.since) / 4).clamp(POLL_INTERVAL / 4, 2 * POLL_INTERVAL)
    }

    /// Notes that `obstacle` is still there. Returns a report if one should be printed now.
    ///
    /// # Errors
    /// The obstacle, once the wait has lasted for `within`.
    pub(crate) fn report_or_time_out(
        &mut self,
        obstacle: Failure,
        within: Duration,
        now: Instant,
    ) -> Result<Option<String>, Failure> {
        let waited = now - self.since;
        if waited >= within {
            let what = format!("gave up waiting after {}", format_duration(waited));
            return Err(obstacle.while_doing(what).temporary());
        }
        if now < self.next_report {
            return Ok(None);
        }
        self.next_report = now + REPORT_INTERVAL;

        let mut report = format!("waiting: {obstacle}");
        // A wait may last half an hour, so the next steps are named once it is clearly longer than usual.
        if (ADVICE_DELAY..ADVICE_DELAY + REPORT_INTERVAL).contains(&waited) {
            for step in obstacle.remedies().iter().filter(|step| step.action.is_none()) {
                report += &format!("\n  if this lasts: {}", step.text);
            }
        }
        Ok(Some(report))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wait_is_reported_each_minute_and_ends() {
        let began = Instant::now();
        let mut waits = WaitTracker::begin(began);
        for (seconds, expected) in [
            (1, ""),
            (15, "waiting: a"),
            (74, ""),
            (75, "waiting: a"),
            (135, "waiting: a\n  if this lasts: b"),
            (195, "waiting: a"),
            (600, "gave up waiting after 10 min: a"),
        ] {
            let now = began + Duration::from_secs(seconds);
            let line = waits.report_or_time_out(Failure::blocked("a").next("b"), Duration::from_secs(600), now);
            assert_eq!(line.is_err(), seconds == 600);
            let text = match line {
                Ok(report) => report.unwrap_or_default(),
                Err(failure) => failure.to_string(),
            };
            assert_eq!(text, expected);
        }
    }
}
