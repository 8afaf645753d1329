//! Seeds that have failed before. Each run begins with them.

use diagnostics::Failure;

use super::HistoryKind;

/// A seed, and what it revealed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RegressionSeed {
    pub(crate) seed: u64,
    pub(crate) play: HistoryKind,
    pub(crate) why: &'static str,
}

/// The kept seeds from `seeds.txt`, which has a seed and the reason on each line, and `--messages` between them
/// for such a history.
///
/// # Errors
/// A line is neither empty, nor a comment, nor a seed with its reason.
pub(crate) fn kept() -> Result<Vec<RegressionSeed>, Failure> {
    parse(include_str!("seeds.txt"))
}

fn parse(text: &'static str) -> Result<Vec<RegressionSeed>, Failure> {
    let lines = text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'));
    lines
        .map(|line| {
            let (seed, why) =
                line.split_once(' ').ok_or_else(|| Failure::failed(format!("seeds.txt: \"{line}\" has no reason")))?;
            let seed = seed.parse().map_err(|error| Failure::failed(format!("seeds.txt: \"{seed}\": {error}")))?;
            let (play, why) = why
                .strip_prefix("--messages")
                .map_or((HistoryKind::OneWriter, why), |why| (HistoryKind::Messages, why));
            Ok(RegressionSeed { seed, play, why: why.trim() })
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_line_has_a_seed_and_a_reason() {
        assert_eq!(
            parse("# a\n\n7 late multis\n"),
            Ok(vec![RegressionSeed { seed: 7, play: HistoryKind::OneWriter, why: "late multis" }])
        );
        assert_eq!(
            parse("8 --messages a"),
            Ok(vec![RegressionSeed { seed: 8, play: HistoryKind::Messages, why: "a" }])
        );
        assert!(parse("7").is_err_and(|error| error.to_string().contains("no reason")));
        assert!(parse("x y").is_err());
        assert!(kept().is_ok());
    }
}
