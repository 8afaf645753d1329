//! Plurals.

use std::fmt::Display;

/// A number and a noun whose plural ends with s: "1 topic", "2 topics".
pub fn counted(count: impl Display, noun: &str) -> String {
    let count = count.to_string();
    format!("{count} {noun}{}", if count == "1" { "" } else { "s" })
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
