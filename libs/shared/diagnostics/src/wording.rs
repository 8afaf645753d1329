//! Numbers, durations and lists in words.

use std::fmt::Display;
use std::time::Duration;

/// A number and a noun whose plural ends with s: "1 topic", "2 topics".
pub fn counted(count: impl Display, noun: &str) -> String {
    let count = count.to_string();
    format!("{count} {noun}{}", if count == "1" { "" } else { "s" })
}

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

/// The lines of a text, for example a server's log: the first one after `label`, and the others indented under it.
pub fn labelled_lines(label: &str, text: &str) -> Vec<String> {
    let starts = std::iter::once(label).chain(std::iter::repeat("       "));
    starts.zip(text.trim_end().split('\n')).map(|(start, line)| format!("{start}{line}")).collect()
}

/// Ids with commas between them, or "none".
pub fn ids(ids: impl Iterator<Item = i32>) -> String {
    let ids: Vec<_> = ids.map(|id| id.to_string()).collect();
    if ids.is_empty() { "none".to_owned() } else { ids.join(", ") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_one_is_singular() {
        assert_eq!(
            [0, 1, 2, 11].map(|count| counted(count, "topic")),
            ["0 topics", "1 topic", "2 topics", "11 topics"]
        );
    }
}
