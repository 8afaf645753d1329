//! Durations.

use std::time::Duration;

/// A duration with its two largest units, rounded down: `45 s`, `2 min 30 s`, `2 h 5 min`.
pub fn format_duration(duration: Duration) -> String {
    let seconds = duration.as_secs();
    match (seconds / 3600, seconds / 60 % 60, seconds % 60) {
        (0, 0, seconds) => format!("{seconds} s"),
        (0, minutes, 0) => format!("{minutes} min"),
        (0, minutes, seconds) => format!("{minutes} min {seconds} s"),
        (hours, minutes, _) => format!("{hours} h {minutes} min"),
    }
}

/// The same for the difference of two clocks, which may be negative.
pub(super) fn format_millis(millis: i64) -> String {
    format_duration(Duration::from_millis(millis.max(0).cast_unsigned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duration_has_at_most_two_units() {
        for (seconds, words) in [(-1, "0 s"), (59, "59 s"), (120, "2 min"), (150, "2 min 30 s"), (7_530, "2 h 5 min")] {
            assert_eq!(format_millis(seconds * 1000), words);
        }
    }
}
