//! How long a roll has waited, and which reasons it has reported.

use std::time::Duration;

use controller::failure::Failure;
use tokio::time::Instant;

use crate::wording::format_duration;

/// A short wait is not worth a line.
const FIRST_REPORT_DELAY: Duration = Duration::from_secs(15);
/// The minimum time between two reports of changed reasons.
const MIN_REPORT_INTERVAL: Duration = Duration::from_secs(60);

/// A wait that began with the first reason.
#[derive(Debug)]
pub(crate) struct WaitTracker {
    since: Instant,
    last_report: Option<(Instant, Vec<String>)>,
}

impl WaitTracker {
    pub(crate) fn begin(now: Instant) -> Self {
        Self { since: now, last_report: None }
    }

    /// Goes on waiting. Returns the reasons if they should be printed now.
    ///
    /// # Errors
    /// It has waited for longer than `within`.
    pub(crate) fn report_or_time_out(
        &mut self,
        reasons: &[String],
        within: Duration,
        now: Instant,
    ) -> Result<Option<String>, Failure> {
        let waited = now - self.since;
        if waited >= within {
            return Err(Failure::blocked(format!("no further broker was restarted after {}", format_duration(waited)))
                .whys(reasons.iter().cloned())
                .next(
                    "fix that, for example by what the broker's log says, then run the same command again to go on",
                ));
        }
        let is_due = match &self.last_report {
            None => waited >= FIRST_REPORT_DELAY,
            Some((at, told)) => now - *at >= MIN_REPORT_INTERVAL && told != reasons,
        };
        Ok(is_due.then(|| {
            self.last_report = Some((now, reasons.to_vec()));
            reasons.join("; ")
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wait_is_told_now_and_then_and_ends() {
        let began = Instant::now();
        let mut waits = WaitTracker::begin(began);
        let mut told = |seconds, reason: &str| {
            let now = began + Duration::from_secs(seconds);
            waits
                .report_or_time_out(&[reason.to_owned()], Duration::from_secs(600), now)
                .map_err(|failure| failure.what().to_owned())
        };
        for (seconds, reason, expected) in [
            (1, "a", Ok(None)),
            (15, "a", Ok(Some("a"))),
            (80, "a", Ok(None)),
            (81, "b", Ok(Some("b"))),
            (90, "c", Ok(None)),
            (600, "c", Err("no further broker was restarted after 10 min")),
        ] {
            let expected = expected.map(|told| told.map(str::to_owned)).map_err(str::to_owned);
            assert_eq!(told(seconds, reason), expected, "{seconds}");
        }
    }
}
