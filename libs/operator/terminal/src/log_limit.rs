//! Limits the rate of log lines that any client can cause, so that a flood can't fill the disk.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use metadata_core::foreign_text::SECURITY_LOG;
use parking_lot::Mutex;
use tracing::callsite::Identifier;
use tracing::{Event, Subscriber};
use tracing_subscriber::Layer;
use tracing_subscriber::layer::Context;

/// How many lines each place in the code may log in a [`PERIOD`]. With a limit for each, a flood of bad connections
/// can't hide a failed login.
const LINES_MAX: u64 = 100;
const PERIOD: Duration = Duration::from_secs(60);

/// Leaves out the events of [`SECURITY_LOG`] that exceed the limit.
#[derive(Clone, Default)]
pub(super) struct SecurityLogLimit {
    counts: Arc<Mutex<HashMap<Identifier, u64>>>,
}

impl SecurityLogLimit {
    /// Returns the limit, and a closure to run on its own thread. That ends each period, and logs how many lines were
    /// left out in it.
    #[expect(clippy::disallowed_methods, reason = "logging starts before the runtime, and has its own thread")]
    pub(super) fn new() -> (Self, impl FnOnce()) {
        let limit = Self::default();
        let report_omitted = {
            let limit = limit.clone();
            move || loop {
                std::thread::sleep(PERIOD);
                if let omitted @ 1.. = limit.end_period() {
                    tracing::warn!(omitted, "refusals and failed logins were left out of the log in the last minute");
                }
            }
        };
        (limit, report_omitted)
    }

    /// Resets the counts, and returns how many events were left out in the period.
    fn end_period(&self) -> u64 {
        let mut counts = self.counts.lock();
        std::mem::take(&mut *counts).into_values().map(|count| count.saturating_sub(LINES_MAX)).sum()
    }
}

impl<S: Subscriber> Layer<S> for SecurityLogLimit {
    fn event_enabled(&self, event: &Event<'_>, _: Context<'_, S>) -> bool {
        if event.metadata().target() != SECURITY_LOG {
            return true;
        }
        let mut counts = self.counts.lock();
        let count = counts.entry(event.metadata().callsite()).or_default();
        *count += 1;
        *count <= LINES_MAX
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering};

    use tracing_subscriber::layer::SubscriberExt as _;

    use super::*;

    struct EventCounter(Arc<AtomicU64>);

    impl<S: Subscriber> Layer<S> for EventCounter {
        fn on_event(&self, _: &Event<'_>, _: Context<'_, S>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    #[test]
    fn a_flood_is_cut_off_and_counted_and_hides_no_other_line() {
        let limit = SecurityLogLimit::default();
        let logged = Arc::<AtomicU64>::default();
        let subscriber = tracing_subscriber::registry().with(EventCounter(Arc::clone(&logged))).with(limit.clone());
        let _guard = tracing::subscriber::set_default(subscriber);
        let flood = || {
            for _ in 0..150 {
                tracing::warn!(target: SECURITY_LOG, "a bad connection");
            }
        };
        flood();
        tracing::warn!(target: SECURITY_LOG, "a wrong password");
        for _ in 0..150 {
            tracing::warn!("not caused by a client");
        }
        assert_eq!((logged.swap(0, Ordering::Relaxed), limit.end_period()), (251, 50));
        flood();
        assert_eq!(logged.load(Ordering::Relaxed), 100);
    }
}
