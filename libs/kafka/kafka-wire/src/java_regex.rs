//! Replacements as Java makes them, for Kafka's rules for the names of users.

use regex_lite::{Captures, Regex};

/// Does what Java's `replaceAll` does, or `replaceFirst` if `all` is false. Unlike the `regex` crate, Java also
/// replaces an empty match that directly follows another match. Returns `None` where Java would throw an exception.
pub(crate) fn replace_matches(text: &str, pattern: &Regex, replacement: &str, all: bool) -> Option<String> {
    let mut name = String::new();
    let mut copied_up_to = 0;
    let mut search_from = 0;
    while search_from <= text.len()
        && let Some(captures) = pattern.captures_at(text, search_from)
    {
        let found = captures.get(0)?;
        name.push_str(&text[copied_up_to..found.start()]);
        expand(&mut name, replacement, &captures)?;
        copied_up_to = found.end();
        if !all {
            break;
        }

        // Step over one character after an empty match, or the same match would be found again.
        let next_char_len = text[found.end()..].chars().next().map_or(1, char::len_utf8);
        search_from = if found.is_empty() { found.end() + next_char_len } else { found.end() };
    }
    name.push_str(&text[copied_up_to..]);
    Some(name)
}

/// Appends `replacement` to `name`. `$1` stands for a group, and a backslash escapes the next character. As in Kafka, a
/// reference to a group that the pattern lacks is literal text, but it is an error if the pattern has no groups at all.
fn expand(name: &mut String, replacement: &str, captures: &Captures<'_>) -> Option<()> {
    let groups = captures.len() - 1;
    let mut rest = replacement.chars().peekable();
    while let Some(char) = rest.next() {
        match char {
            '\\' => name.push(rest.next()?),
            '$' => {
                let digit = |char: &char| char.to_digit(10).and_then(|digit| usize::try_from(digit).ok());
                let mut group = rest.peek().and_then(digit)?;
                if group > groups {
                    if groups == 0 {
                        return None;
                    }
                    name.push('$');
                    continue;
                }
                rest.next();
                // Further digits belong to the number only as long as the pattern has such a group.
                while let Some(longer) = rest.peek().and_then(digit).map(|digit| group * 10 + digit) {
                    if longer > groups {
                        break;
                    }
                    group = longer;
                    _ = rest.next();
                }
                name.push_str(captures.get(group).map_or("", |found| found.as_str()));
            }
            char => name.push(char),
        }
    }
    Some(())
}
