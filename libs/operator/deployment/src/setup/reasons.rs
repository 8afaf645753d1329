//! Finds the reasons for the acceptances in `zk2kraft.toml`, which are the comments beside them. Pure.

use std::ops::Range;

use diagnostics::Acceptance;
use rollout::record::GivenAcceptance;
use serde::Deserialize;
use toml::Spanned;

#[derive(Deserialize)]
struct AcceptList {
    #[serde(default)]
    accept: Vec<Spanned<Acceptance>>,
}

/// The acceptances in the text of a file, each with the comment at the end of its line, or else the one above that line.
pub(super) fn list_given_acceptances(text: &str) -> Result<Vec<GivenAcceptance>, toml::de::Error> {
    let AcceptList { accept } = toml::from_str(text)?;
    let places = Vec::from_iter(accept.iter().map(Spanned::span));
    let mut given = Vec::new();
    for acceptance in accept {
        let reason = find_comment(text, acceptance.span().start, &places);
        given.push(GivenAcceptance { acceptance: acceptance.into_inner(), reason, is_in_file: true });
    }
    Ok(given)
}

/// `places` are those of all acceptances, because a `#` in one of them begins no comment.
fn find_comment(text: &str, at: usize, places: &[Range<usize>]) -> Option<String> {
    let (before, from) = text.split_at_checked(at)?;
    let line_end = at + from.find('\n').unwrap_or(from.len());
    let last_end = places.iter().map(|place| place.end).filter(|end| *end <= line_end).max()?;
    if let Some((_, comment)) = text.get(last_end..line_end)?.split_once('#') {
        return join_lines([comment]);
    }

    let lines = Vec::from_iter(before.rsplit_once('\n')?.0.lines());
    // A comment that begins the file is about all of it.
    let first = lines.iter().rposition(|line| !line.trim_start().starts_with('#'))? + 1;
    join_lines(lines.get(first..)?.iter().copied())
}

fn join_lines<'a>(lines: impl IntoIterator<Item = &'a str>) -> Option<String> {
    let words = lines.into_iter().flat_map(|line| line.trim_start().trim_start_matches('#').split_whitespace());
    let joined = Vec::from_iter(words).join(" ");
    if joined.is_empty() { None } else { Some(joined) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reason_is_the_comment_on_the_line_or_above_it() {
        for (text, expected) in [
            ("accept = ['A']", vec![None]),
            ("accept = ['A', 'A#1'] # scratch data", vec![Some("scratch data"); 2]),
            ("x = 1\n# scratch\n#  data\naccept = ['A']\n", vec![Some("scratch data")]),
            ("# The migration.\naccept = ['A']\n", vec![None]),
            ("x = 1 # not this\naccept = ['A'] #\n", vec![None]),
            (
                "accept = [\r\n  'A', # one\r\n  # two\r\n  'A2',\r\n  'A3',\r\n]\r\n",
                vec![Some("one"), Some("two"), None],
            ),
        ] {
            let given = list_given_acceptances(&text.replace("'A", "'TOO_FEW_REPLICAS:a")).unwrap();
            assert_eq!(Vec::from_iter(given.iter().map(|given| given.reason.as_deref())), expected, "{text}");
        }
    }
}
