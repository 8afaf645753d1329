//! Reads the codes of `docs/reference/codes.md`.

use std::fmt::Display;

use serde_json::Value;

/// The strings in a list of JSON.
pub fn list_texts(list: &Value) -> Vec<String> {
    list.as_array().into_iter().flatten().filter_map(|value| value.as_str().map(str::to_owned)).collect()
}

/// Whether one of the `codes` is the wanted one. That may leave out the thing, or its part from a `/` or an `@` on.
pub fn includes_code(codes: &[String], wanted: impl Display) -> bool {
    let wanted = wanted.to_string();
    let mut rests = codes.iter().filter_map(|code| code.strip_prefix(&wanted));
    rests.any(|rest| rest.is_empty() || rest.starts_with([':', '/', '@']))
}

/// The codes that a program has announced or logged, in that order.
pub(crate) fn find_printed_codes(printed: &str) -> Vec<String> {
    let mut codes = Vec::new();
    for line in printed.lines() {
        if let Ok(object @ Value::Object(_)) = serde_json::from_str(line) {
            codes.extend(object["code"].as_str().map(str::to_owned));
        } else if let Some(field) = line.split_whitespace().find_map(|word| word.strip_prefix("code=")) {
            codes.extend(field.split(',').map(str::to_owned));
        }
    }
    codes
}

/// Whether one word of the text contains the name. A number, such as a broker's id, must be a word of its own.
///
/// # Panics
/// The name is a phrase. A scenario must not depend on wording, and one that waited for a phrase would wait in vain.
pub fn has_name(text: &str, name: &str) -> bool {
    assert!(!name.contains(char::is_whitespace), "look for a code or a name, and not for the phrase {name:?}");
    let mut words = text.split_whitespace();
    if name.parse::<u32>().is_ok() {
        return words.any(|word| word.trim_end_matches([',', ':', ';', '.']) == name);
    }
    words.any(|word| word.contains(name))
}

/// The commands that a text suggests, which are in backticks.
pub fn list_commands(text: &str) -> Vec<&str> {
    text.lines().flat_map(|line| line.split('`').skip(1).step_by(2)).collect()
}

/// The key and the value of the first word such as `KEY=VALUE`, among keys with this prefix.
pub(crate) fn find_setting(text: &str, prefix: &str) -> Option<(String, String)> {
    let mut settings = text.split_whitespace().filter_map(|word| word.split_once('='));
    settings.find(|(key, _)| key.starts_with(prefix)).map(|(key, value)| (key.to_owned(), value.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_is_not_found_inside_another_word() {
        for (text, is_found) in [("broker 2 is silent", true), ("brokers 2, 3", true), ("3002 at 127.0.0.2", false)] {
            assert_eq!(has_name(text, "2"), is_found, "{text}");
        }
    }

    #[test]
    #[should_panic = "not for the phrase"]
    fn a_phrase_is_refused() {
        has_name("broker 2", "broker 2");
    }
}
