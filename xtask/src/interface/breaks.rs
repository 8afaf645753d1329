//! The breaks that cargo-semver-checks finds, one on each line, and the list of those that are announced.

use std::collections::BTreeSet;

use anyhow::{Context as _, ensure};

use super::rustdoc::{CrateDescription, NO_FILE};
use crate::cargo::command;
use crate::ci::command_output::{capture_output, describe_failure};
use crate::repository_root;

/// The exit code with which cargo-semver-checks reports breaks. It has another for its own errors.
const BREAKS_FOUND: i32 = 100;

const LIST_HEADER: &str = "\
# What has changed incompatibly in the stable crates since the last release, as cargo-semver-checks reports it. CHANGELOG.md
# has the upgrade steps. `cargo xtask interface --announce` writes this file.
";

/// Compares a crate with its last release.
pub(super) async fn find(released: &CrateDescription, current: &CrateDescription) -> anyhow::Result<BTreeSet<String>> {
    ensure!(
        released.json["format_version"] == current.json["format_version"],
        "this compiler writes rustdoc's JSON in another format: \
         run `cargo xtask interface --release $(cat xtask/interface/release/commit)`"
    );
    let mut check = command(repository_root().join(".ci/semver-checks.sh"));
    // By its version, the step from 0.1 to 0.2 would allow every break.
    check.args(["semver-checks", "--release-type", "minor", "--color", "never"]);
    check.arg("--baseline-rustdoc").arg(&released.file).arg("--current-rustdoc").arg(&current.file);
    let output = capture_output(check).await.context("cargo-semver-checks can't be run")?;

    let breaks = parse(current.name, &output.stdout);
    let expected_code = if breaks.is_empty() { 0 } else { BREAKS_FOUND };
    ensure!(output.code == Some(expected_code), "{}", describe_failure("cargo-semver-checks", &output).join("\n"));
    Ok(breaks)
}

fn parse(crate_name: &str, report: &str) -> BTreeSet<String> {
    let mut breaks = BTreeSet::new();
    for section in report.split("\n--- ").filter_map(|section| section.strip_prefix("failure ")) {
        let (lint, description) = section.split_once(':').unwrap_or((section, ""));
        let places = description.lines().skip_while(|line| *line != "Failed in:");
        for place in places.filter_map(|line| line.strip_prefix("  ")) {
            breaks.insert(format!("{crate_name}: {lint}: {}", remove_locations(place)));
        }
    }
    breaks
}

fn remove_locations(place: &str) -> String {
    let mut text = place.to_owned();
    for words in [", previously in file", ", previously at", ", in file", " in file", ", in", " in", " at"] {
        text = text.replace(&format!("{words} {NO_FILE}:0"), "");
    }
    text
}

pub(super) fn format_list(breaks: &BTreeSet<String>) -> String {
    let mut list = LIST_HEADER.to_owned();
    for line in breaks {
        list.push_str(line);
        list.push('\n');
    }
    list
}

/// A line for each break that is not announced, and for each announced one that is gone, because that line would let
/// the same break pass later.
pub(super) fn compare_with_list(found: &BTreeSet<String>, list: &str) -> Vec<String> {
    let announced: BTreeSet<String> = list.lines().filter(|line| !line.starts_with('#')).map(str::to_owned).collect();
    let new = found.difference(&announced).map(|line| format!("not announced: {line}"));
    new.chain(announced.difference(found).map(|line| format!("announced, but not found: {line}"))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const REPORT: &str = "
--- failure function_missing: pub fn removed or renamed ---

Description:
A publicly-visible function cannot be imported by its prior path.
        ref: https://doc.rust-lang.org/cargo/reference/semver.html#item-remove

Failed in:
  function fencing::decide, previously in file FILE:0
  function fencing::choose, previously in file FILE:0

--- failure struct_marked_non_exhaustive: struct marked #[non_exhaustive] ---

Failed in:
  struct StoreState in FILE:0

--- warning partial_ord_struct_fields_reordered: struct fields reordered ---

Failed in:
  StoreState.claim moved from position 1 to 2, in FILE:0
";

    #[test]
    fn each_failure_is_a_line_without_its_location_and_a_warning_is_none() {
        let expected = [
            "fencing: function_missing: function fencing::choose",
            "fencing: function_missing: function fencing::decide",
            "fencing: struct_marked_non_exhaustive: struct StoreState",
        ];
        assert_eq!(Vec::from_iter(parse("fencing", REPORT)), expected);
    }

    #[test]
    fn the_list_must_have_exactly_the_breaks_that_are_found() {
        let set = |lines: &[&str]| lines.iter().map(ToString::to_string).collect();
        for (found, announced, expected) in [
            (&[][..], &[][..], &[][..]),
            (&["a", "b"], &["a", "b"], &[]),
            (&["a", "b"], &["a"], &["not announced: b"]),
            (&["a"], &["a", "b"], &["announced, but not found: b"]),
        ] {
            assert_eq!(compare_with_list(&set(found), &format_list(&set(announced))), expected);
        }
    }
}
