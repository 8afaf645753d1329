//! Durations.

use std::time::Duration;

use super::format_duration;

/// Formats a duration in words. It may be the difference between two clocks, so a negative one is shown as zero.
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
