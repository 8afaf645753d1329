//! Replacements as Java makes them, for Kafka's rules for the names of users.

use regex_lite::{Captures, Regex};

/// Java's `replaceAll`, which also replaces an empty match right after another one, or without `all` its
/// `replaceFirst`. `None` if Java would fail.
pub(crate) fn replaced(text: &str, pattern: &Regex, replacement: &str, all: bool) -> Option<String> {
    let mut name = String::new();
    let mut copied = 0;
    let mut from = 0;
    while from <= text.len()
        && let Some(captures) = pattern.captures_at(text, from)
    {
        let found = captures.get(0)?;
        name.push_str(&text[copied..found.start()]);
        expand(&mut name, replacement, &captures)?;
        copied = found.end();
        if !all {
            break;
        }
        let next = text[found.end()..].chars().next().map_or(1, char::len_utf8);
        from = if found.is_empty() { found.end() + next } else { found.end() };
    }
    name.push_str(&text[copied..]);
    Some(name)
}

/// Adds a replacement: `$1` stands for a group, and a backslash for the character after it. Kafka takes a group that the
/// pattern does not have for text, unless it has none at all.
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
