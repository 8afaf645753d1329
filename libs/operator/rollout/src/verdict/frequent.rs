//! Detects errors that are harmless now and then, but keep coming far more often than before the restarts. It does no
//! IO.

use std::collections::BTreeMap;
use std::time::Duration;

use super::baseline::ClusterBaseline;
use super::error_class::{ErrorClass, classify};
use crate::port::{ClientCounters, ErrorCount};

/// The successive pauses between readings, for as long as an error stays frequent. A large group may need all that time
/// to rebalance.
pub(super) const READ_AGAIN_AFTER: [Duration; 3] = [Duration::from_secs(4), Duration::from_secs(10), SLOWEST_PERIOD];

/// The longest interval at which a recurring error must be noticed. Kafka Streams commits every 30 s by default, and
/// may get an error at each commit.
const SLOWEST_PERIOD: Duration = Duration::from_secs(40);

/// An error is frequent if it comes this many times as often as before.
pub(super) const TIMES_AS_OFTEN: f64 = 10.0;

/// A routine error must also come this often per second, because clients with old metadata cause some for minutes.
const ROUTINE_RATE_MIN: f64 = 0.5;

/// A broker's one-minute rate means little until it has run this long.
const RATE_KNOWN_AFTER: Duration = Duration::from_secs(120);

/// A reading from an earlier roll call is only used if it is at most this old.
const READING_AGE_MAX: Duration = Duration::from_secs(60);

/// The errors of a broker that may be frequent, each with its number per second.
pub(super) type SuspectErrors = BTreeMap<String, f64>;

/// The mean number of errors per second since the broker's start.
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

/// The errors that have been frequent recently, judging by a single reading.
pub(super) fn find_suspects(baseline: &ClusterBaseline, counters: &ClientCounters) -> SuspectErrors {
    let mut suspects = SuspectErrors::new();
    for (kind, errors) in &counters.errors {
        let mut rate = errors.minute_rate;
        if counters.uptime < RATE_KNOWN_AFTER {
            rate = rate.max(compute_mean_rate(errors.count, counters.uptime));
        }
        if rate >= find_limit(baseline, kind) {
            suspects.insert(kind.clone(), rate);
        }
    }
    suspects
}

/// Drops the routine errors, which another broker's restart explains. They are judged again in the next full roll call.
pub(super) fn drop_routine(suspects: &mut SuspectErrors) {
    suspects.retain(|kind, _| classify(kind) != ErrorClass::Routine);
}

/// Whether `earlier`, from the previous roll call, can be compared with `later` to clear suspects without a pause. It
/// must not be too old, because errors that have only just begun would be lost in the average.
pub(super) fn is_recent(earlier: &ClientCounters, later: &ClientCounters) -> bool {
    let age = later.uptime.saturating_sub(earlier.uptime);
    (READ_AGAIN_AFTER[0]..=READING_AGE_MAX).contains(&age)
}

/// Keeps the suspects that were also frequent between the two readings, and those whose limit is so low that no error
/// was due in that time.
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
