//! Whether an error that a single one can't show to be harmful keeps coming, far more often than before the restarts. Pure.

use std::collections::BTreeMap;
use std::time::Duration;

use super::baseline::ClusterBaseline;
use super::error_class::{ErrorClass, classify};
use crate::port::{ClientCounters, ErrorCount};

/// The times from one reading to the next, for as long as an error is frequent. A large group may take this long to rebalance.
pub(super) const READ_AGAIN_AFTER: [Duration; 3] = [Duration::from_secs(4), Duration::from_secs(10), SLOWEST_PERIOD];

/// Kafka Streams commits every 30 s by default, and an error at each commit must show.
const SLOWEST_PERIOD: Duration = Duration::from_secs(40);

/// An error is frequent if it comes this many times as often as before.
pub(super) const TIMES_AS_OFTEN: f64 = 10.0;

/// A routine error must also come this often per second, because clients with old metadata cause some for minutes.
const ROUTINE_RATE_MIN: f64 = 0.5;

/// A broker's own rate means little until it has run this long.
const RATE_KNOWN_AFTER: Duration = Duration::from_secs(120);

/// The errors of a broker that may be frequent, each with its number per second.
pub(super) type SuspectErrors = BTreeMap<String, f64>;

/// Per second.
pub(super) fn compute_mean_rate(count: u64, uptime: Duration) -> f64 {
    count as f64 / uptime.as_secs_f64().max(1.0)
}

/// The highest of the rates that a broker shows, per second.
pub(super) fn estimate_usual_rate(errors: &ErrorCount, uptime: Duration) -> f64 {
    compute_mean_rate(errors.count, uptime).max(errors.minute_rate).max(errors.quarter_hour_rate)
}

/// The rate from which an error is frequent, per second.
fn find_limit(baseline: &ClusterBaseline, kind: &str) -> f64 {
    let rate_min = match classify(kind) {
        ErrorClass::Answer | ErrorClass::ChangedAnswer => f64::INFINITY,
        ErrorClass::Routine => ROUTINE_RATE_MIN,
        ErrorClass::Retriable | ErrorClass::Refusal => 1.0 / SLOWEST_PERIOD.as_secs_f64(),
    };
    rate_min.max(TIMES_AS_OFTEN * baseline.find_rate(kind))
}

/// Those that were frequent lately, by a single reading.
pub(super) fn find_suspects(baseline: &ClusterBaseline, now: &ClientCounters) -> SuspectErrors {
    let mut suspects = SuspectErrors::new();
    for (kind, errors) in &now.errors {
        let mut rate = errors.minute_rate;
        if now.uptime < RATE_KNOWN_AFTER {
            rate = rate.max(compute_mean_rate(errors.count, now.uptime));
        }
        if rate >= find_limit(baseline, kind) {
            suspects.insert(kind.clone(), rate);
        }
    }
    suspects
}

/// Drops those that the restart of another broker explains. They are judged again in the next whole roll call.
pub(super) fn drop_routine(suspects: &mut SuspectErrors) {
    suspects.retain(|kind, _| classify(kind) != ErrorClass::Routine);
}

/// Whether a reading that was taken anyway can clear suspects, which saves a pause. An older one would miss errors that have just begun.
pub(super) fn is_recent(earlier: &ClientCounters, later: &ClientCounters) -> bool {
    let age = later.uptime.saturating_sub(earlier.uptime);
    (READ_AGAIN_AFTER[0]..=Duration::from_secs(60)).contains(&age)
}

/// Keeps those that were frequent between two readings too, or so slow that none was due.
pub(super) fn keep_lasting(
    suspects: &mut SuspectErrors,
    baseline: &ClusterBaseline,
    earlier: &ClientCounters,
    later: &ClientCounters,
) {
    let seconds = later.uptime.saturating_sub(earlier.uptime).as_secs_f64().max(1.0);
    suspects.retain(|kind, rate| {
        let count_in = |counters: &ClientCounters| counters.errors.get(kind).map_or(0, |errors| errors.count);
        let added = count_in(later).saturating_sub(count_in(earlier)) as f64;
        *rate = added / seconds;
        added >= (find_limit(baseline, kind) * seconds).floor()
    });
}
