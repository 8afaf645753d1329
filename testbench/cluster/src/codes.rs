//! Reads the codes of `docs/reference/codes.md`.

use std::fmt::Display;

use serde_json::Value;

/// The strings in a list of JSON.
pub fn list_texts(list: &Value) -> Vec<String> {
    list.as_array().into_iter().flatten().filter_map(|it| it.as_str().map(str::to_owned)).collect()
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

/// Whether one word of the text contains the name. So a phrase is never found.
pub fn has_name(text: &str, name: &str) -> bool {
    text.split_whitespace().any(|word| word.contains(name))
}

/// The commands that a text suggests, which are in backticks.
pub fn list_commands(text: &str) -> Vec<&str> {
    text.lines().flat_map(|line| line.split('`').skip(1).step_by(2)).collect()
}
