//! Compares what a release has printed with `--json`, or answered on its socket, with what this build would.
//!
//! Every field is compared, so that removing one from the code and from the reference together does not pass. A field
//! that was never documented may go: take it out of the frozen answer in that release's test.

use std::fs;
use std::mem::discriminant;
use std::path::Path;
use std::process::Command;

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// The fields that the program adds to every answer.
const COMMON_FIELDS: [&str; 3] = ["ok", "seconds", "verb"];

/// The places at which `current` lacks a field of `frozen`, or has another type. Null may stand for any type.
fn list_losses(place: &str, frozen: &Value, current: &Value) -> Vec<String> {
    match (frozen, current) {
        (Value::Null, _) | (_, Value::Null) => Vec::new(),
        (Value::Object(frozen), Value::Object(current)) => {
            let compare = |(key, value): (&String, &Value)| match current.get(key) {
                Some(other) => list_losses(&format!("{place}/{key}"), value, other),
                None => vec![format!("{place}/{key} is gone")],
            };
            frozen.iter().flat_map(compare).collect()
        }
        (Value::Array(frozen), Value::Array(current)) => match (frozen.first(), current.first()) {
            (Some(frozen), Some(current)) => list_losses(&format!("{place}/0"), frozen, current),
            _ => Vec::new(),
        },
        (Value::Number(frozen), Value::Number(current)) if !frozen.is_f64() && current.is_f64() => {
            vec![format!("{place} is no longer a whole number")]
        }
        _ if discriminant(frozen) == discriminant(current) => Vec::new(),
        _ => vec![format!("{place} has another type")],
    }
}

#[track_caller]
pub(super) fn assert_fields_are_kept(frozen: &Value, current: &Value) {
    assert_eq!(list_losses("", frozen, current), [""; 0]);
}

/// Reads `frozen` as a `T`, and writes it again.
pub(super) fn rewrite_as_is<T: Serialize + DeserializeOwned>(frozen: Value) -> Value {
    serde_json::to_value(serde_json::from_value::<T>(frozen).unwrap()).unwrap()
}

/// As [`rewrite_as_is`], but fields that were added since get their defaults.
pub(super) fn rewrite<T: Default + Serialize + DeserializeOwned>(frozen: &Value) -> Value {
    let mut completed = serde_json::to_value(T::default()).unwrap();
    completed.as_object_mut().unwrap().extend(frozen.as_object().unwrap().clone());
    rewrite_as_is::<T>(completed)
}

/// Removes these fields from an answer, and the common ones.
pub(super) fn remove_fields(mut answer: Value, fields: &[&str]) -> Value {
    for field in COMMON_FIELDS.iter().chain(fields) {
        answer.as_object_mut().unwrap().remove(*field).unwrap();
    }
    answer
}

/// Runs the program in `folder`, and returns its answer.
pub(super) fn run_with_json(folder: &Path, arguments: &[&str]) -> Value {
    let mut program = Command::new(env!("CARGO_BIN_EXE_zk2kraft"));
    let output = program.current_dir(folder).arg("--json").args(arguments).output().unwrap();
    serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{}", String::from_utf8_lossy(&output.stderr)))
}

/// For a verb that can't run without machines: checks that its source still prints these fields. That does not show
/// their types, which the scenarios rely on.
#[track_caller]
pub(super) fn assert_verb_prints<'a>(verb: &str, fields: impl IntoIterator<Item = &'a str>) {
    let source = fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("src/verb/{verb}.rs"))).unwrap();
    for field in fields.into_iter().filter(|field| !COMMON_FIELDS.contains(field)) {
        assert!(source.contains(&format!(".field(\"{field}\",")), "`{verb}` no longer prints `{field}`");
    }
}

#[test]
fn a_field_may_be_added_and_neither_removed_nor_changed() {
    let frozen = serde_json::json!({"a": 1, "b": [{"c": "x"}], "d": null, "e": 1, "f": true});
    let current = serde_json::json!({"a": 1.5, "b": [{"c": 7}], "d": "x", "e": 2, "added": 0});
    assert_eq!(
        list_losses("", &frozen, &current),
        ["/a is no longer a whole number", "/b/0/c has another type", "/f is gone"]
    );
}
