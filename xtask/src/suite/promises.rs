//! Checks testbench/PROMISES.md: each promise there names the tests that prove it.
//!
//! A row is `| id | promise | proof |`. The proof is one of:
//!
//! - tests as named in the report, and runs of other verbs (`interop PART`, `chaos`, `sim`, `demo`, `twin`), each in
//!   backticks;
//! - `pending, PART: REASON`, for what is still being built; it fails a whole run;
//! - `no content: REASON`, if the source has no content.
//!
//! Each row counts as one test in the report of a whole run.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use anyhow::anyhow;

use super::results::{TestEntry, TestResult};

/// The path of the document, relative to the root of the repository.
pub(crate) const DOCUMENT: &str = "testbench/PROMISES.md";

/// The lists of questions and gaps that must each have a row: the prefix of their ids, and the last number. The
/// first number is 1.
const LISTS: [(&str, u32); 3] = [("S", 82), ("G", 27), ("L", 20)];

/// The rows without any content in the source.
const WITHOUT_CONTENT: [&str; 1] = ["S69"];

/// Runs of other verbs that can be a proof, besides the parts of interop.
const RUNS: [&str; 4] = ["chaos", "sim", "demo", "twin"];

/// How a promise is proved.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum PromiseProof {
    /// Tests, and runs of other verbs; at least one in total.
    Shown { tests: Vec<String>, runs: Vec<String> },
    /// It is still being built.
    Pending(String),
    /// There is nothing to prove.
    NoContent(String),
}

/// The rows of the document. An invalid row has an error instead.
type PromiseRows = Vec<(String, anyhow::Result<PromiseProof>)>;

/// Checks the document in `root`, and returns a test entry for each of its rows. `ran` has all tests that ran.
pub(crate) fn check_document(root: &Path, ran: &[TestEntry]) -> Vec<TestEntry> {
    match fs::read_to_string(root.join(DOCUMENT)) {
        Ok(text) => check_promises(&text, ran),
        Err(error) => vec![row("(the document)", TestResult::Failed(format!("{DOCUMENT} can't be read: {error}")))],
    }
}

fn row(id: &str, result: TestResult) -> TestEntry {
    TestEntry { package: "docs".to_owned(), binary: "promises".to_owned(), name: id.to_owned(), result }
}

/// All ids, in the order of the lists.
fn ids() -> impl Iterator<Item = String> {
    LISTS.iter().flat_map(|(list, last)| (1..=*last).map(move |number| format!("{list}{number}")))
}

fn check_promises(text: &str, ran: &[TestEntry]) -> Vec<TestEntry> {
    let results: BTreeMap<String, &TestResult> = ran.iter().map(|test| (test.path(), &test.result)).collect();
    let mut rows: BTreeMap<String, Vec<anyhow::Result<PromiseProof>>> = BTreeMap::new();
    for (id, proof) in read_rows(text) {
        rows.entry(id).or_default().push(proof);
    }

    let mut tests = Vec::new();
    for id in ids() {
        let result = match rows.remove(&id).as_deref() {
            Some([Ok(proof)]) => check_proof(&id, proof, &results),
            Some([Err(wrong)]) => TestResult::Failed(wrong.to_string()),
            Some(several) if several.len() > 1 => TestResult::Failed(format!("{id} has {} rows", several.len())),
            _ => TestResult::Failed(format!("{id} has no row in {DOCUMENT}")),
        };
        tests.push(row(&id, result));
    }

    // The rows that are left have unknown ids.
    let known = "S1 to S82, G1 to G27 and L1 to L20";
    tests.extend(rows.keys().map(|id| row(id, TestResult::Failed(format!("{id:?} is not one of {known}")))));
    tests
}

pub(super) fn check_proof(id: &str, proof: &PromiseProof, results: &BTreeMap<String, &TestResult>) -> TestResult {
    match proof {
        PromiseProof::Shown { tests, runs } => {
            let is_left_out = |test: &&String| results.get(*test) == Some(&&TestResult::left_to_whole_ci());
            let (left_out, others): (Vec<_>, Vec<_>) = tests.iter().partition(is_left_out);
            let wrong: Vec<String> = others.iter().filter_map(|test| find_test_fault(id, test, results)).collect();
            if !wrong.is_empty() {
                TestResult::Failed(wrong.join("\n"))
            } else if !left_out.is_empty() {
                TestResult::left_to_whole_ci()
            } else if tests.is_empty() {
                TestResult::Skipped(format!("shown by `cargo xtask prove`: {}", runs.join(", ")))
            } else {
                TestResult::Passed
            }
        }
        PromiseProof::Pending(part) => {
            TestResult::Failed(format!("{id} is still pending, {part}: name the tests that prove it"))
        }
        PromiseProof::NoContent(_) if !WITHOUT_CONTENT.contains(&id) => {
            TestResult::Failed(format!("{id} has content: only {} has none", WITHOUT_CONTENT.join(", ")))
        }
        PromiseProof::NoContent(reason) => TestResult::Skipped(format!("no content, {reason}")),
    }
}

/// Why a test does not prove a row, if it does not.
fn find_test_fault(id: &str, test: &str, results: &BTreeMap<String, &TestResult>) -> Option<String> {
    match results.get(test) {
        Some(TestResult::Passed) => None,
        Some(TestResult::Failed(_)) => Some(format!("{id} names {test}, which failed")),
        Some(TestResult::Skipped(reason)) => Some(format!("{id} names {test}, which did not run: {reason}")),
        None => Some(match find_nearest_name(test, results.keys()) {
            Some(nearest) => format!("{id} names {test}, which does not exist; the nearest name is {nearest}"),
            None => format!("{id} names {test}, which does not exist, as no test does"),
        }),
    }
}

/// The cells of each row of the tables in a document, without the heads of tables whose last column is `proof`.
pub(super) fn table_rows(text: &str) -> impl Iterator<Item = Vec<&str>> {
    let rows = text.lines().filter(|line| line.starts_with('|')).map(|line| {
        let inner = line.trim().trim_start_matches('|');
        inner.strip_suffix('|').unwrap_or(inner).split('|').map(str::trim).collect::<Vec<_>>()
    });
    rows.filter(|cells| cells.last() != Some(&"proof") && !cells.iter().all(|cell| *cell == "---"))
}

fn read_rows(text: &str) -> PromiseRows {
    table_rows(text).map(|cells| (cells[0].to_owned(), read_row(&cells))).collect()
}

fn read_row(cells: &[&str]) -> anyhow::Result<PromiseProof> {
    let [id, promise, proof] = cells else {
        return Err(anyhow!("a row has id, promise and proof, and this has {} cells: {cells:?}", cells.len()));
    };
    if promise.is_empty() {
        return Err(anyhow!("{id} promises nothing"));
    }
    read_proof(id, proof)
}

pub(super) fn read_proof(id: &str, text: &str) -> anyhow::Result<PromiseProof> {
    let with_reason = |rest: &str| match rest.split_once(':') {
        Some((what, reason)) if !reason.trim().is_empty() => Ok((what.trim().to_owned(), reason.trim().to_owned())),
        _ => Err(anyhow!("{id} does not say why: {text:?}")),
    };
    if let Some(rest) = text.strip_prefix("pending") {
        let (part, reason) = with_reason(rest.trim_start_matches(','))?;
        return Ok(PromiseProof::Pending(format!("{part}: {reason}")));
    }
    if let Some(rest) = text.strip_prefix("no content") {
        return Ok(PromiseProof::NoContent(with_reason(rest)?.1));
    }

    let quoted: Vec<&str> = text.split('`').skip(1).step_by(2).collect();
    let between: String = text.split('`').step_by(2).collect();
    if quoted.is_empty() || between.chars().any(|c| c != ',' && c != ' ') {
        return Err(anyhow!("{id} has a proof that is not a list of names in backticks: {text:?}"));
    }

    let (tests, runs): (Vec<&str>, Vec<&str>) = quoted.into_iter().partition(|name| name.contains("::"));
    if let Some(unknown) = runs.iter().find(|run| !is_run(run)) {
        return Err(anyhow!("{id} names {unknown:?}, which is neither a test nor a run of a verb"));
    }
    let owned = |names: Vec<&str>| names.into_iter().map(str::to_owned).collect();
    Ok(PromiseProof::Shown { tests: owned(tests), runs: owned(runs) })
}

fn is_run(name: &str) -> bool {
    // Whether the part exists is checked by a test of the test bench.
    RUNS.contains(&name) || name.strip_prefix("interop ").is_some_and(|part| !part.is_empty())
}

/// The most similar name. Names with the same last part come first, because a test that was moved keeps that part.
/// Then the edit distance decides.
fn find_nearest_name<'a>(wanted: &str, names: impl Iterator<Item = &'a String>) -> Option<&'a str> {
    let last_part = |name: &str| name.rsplit("::").next().unwrap_or_default().to_owned();
    let wanted_last_part = last_part(wanted);
    names
        .map(String::as_str)
        .min_by_key(|name| (last_part(name) != wanted_last_part, strsim::levenshtein(wanted, name)))
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use crate::repository_root;

    const PROOF: &str = "fencing::lib::claim::tests::a_test";

    /// A document with only valid rows, after `change` was applied to the line of each row.
    fn document(change: impl Fn(&str, String) -> Option<String>) -> String {
        let rows = ids().filter_map(|id| {
            let proof = match id.as_str() {
                "S69" => "no content: nothing was said".to_owned(),
                "S2" => format!("`{PROOF}`, `interop faults`"),
                "S3" => "`interop faults`".to_owned(),
                _ => format!("`{PROOF}`"),
            };
            change(&id, format!("| {id} | It holds. | {proof} |"))
        });
        let head = ["# Promises", "", "| id | promise | proof |", "| --- | --- | --- |"].map(str::to_owned);
        head.into_iter().chain(rows).collect::<Vec<_>>().join("\n")
    }

    fn ran(result: TestResult) -> Vec<TestEntry> {
        let package = "fencing".to_owned();
        let binary = "lib".to_owned();
        vec![TestEntry { package, binary, name: "claim::tests::a_test".to_owned(), result }]
    }

    /// The rows that fail, with the reasons.
    fn failed(text: &str, ran: &[TestEntry]) -> Vec<(String, String)> {
        let failed = check_promises(text, ran).into_iter().filter_map(|test| match test.result {
            TestResult::Failed(reason) => Some((test.name, reason)),
            TestResult::Passed | TestResult::Skipped(_) => None,
        });
        failed.collect()
    }

    #[test]
    fn a_document_with_every_row_right_passes_and_says_what_is_not_shown() {
        let tests = check_promises(&document(|_, line| Some(line)), &ran(TestResult::Passed));
        let skipped = tests.iter().filter_map(|test| match &test.result {
            TestResult::Skipped(reason) => Some((test.name.as_str(), reason.as_str())),
            TestResult::Passed | TestResult::Failed(_) => None,
        });
        assert_eq!(
            skipped.collect::<Vec<_>>(),
            [("S3", "shown by `cargo xtask prove`: interop faults"), ("S69", "no content, nothing was said")]
        );
        let passed = tests.iter().filter(|test| test.result == TestResult::Passed).count();
        assert_eq!((tests.len(), passed), (129, 127));
    }

    #[test]
    fn each_way_to_spoil_a_row_fails_with_its_id() {
        let table: [(&str, Option<&str>, &str); 13] = [
            ("G7", None, "G7 has no row"),
            ("G7", Some("| G7 | It holds. | `a::b::c` |\n| G7 | It holds. | `a::b::c` |"), "G7 has 2 rows"),
            (
                "L20",
                Some("| L20 | It holds. | `fencing::lib::claim::tests::a_tset` |"),
                "L20 names fencing::lib::claim::tests::a_tset, which does not exist; the nearest name is fencing::lib::claim::tests::a_test",
            ),
            ("S4", Some("| S4 | It holds. | pending, registry |"), "S4 does not say why"),
            ("S4", Some("| S4 | It holds. | not yet, it is late |"), "not a list of names"),
            ("S4", Some("| S4 | It holds. | pending, registry: being built |"), "S4 is still pending, registry"),
            ("S4", Some("| S4 | It holds. | no content: nothing |"), "S4 has content"),
            ("S4", Some("| S4 | It holds. | |"), "not a list of names"),
            ("S4", Some("| S4 | It holds. | surely `fencing::lib::claim::tests::a_test` |"), "not a list of names"),
            ("S4", Some("| S4 | It holds. | `everything` |"), "neither a test nor a run"),
            ("S4", Some("| S4 | | `fencing::lib::claim::tests::a_test` |"), "S4 promises nothing"),
            ("S4", Some("| S4 | It holds. |"), "this has 2 cells"),
            ("S4", Some("| S4 | One | or two. | `fencing::lib::claim::tests::a_test` |"), "this has 4 cells"),
        ];
        for (changed, line, reason) in table {
            let text = document(|id, right| if id == changed { line.map(str::to_owned) } else { Some(right) });
            let failed = failed(&text, &ran(TestResult::Passed));
            assert_matches!(failed.as_slice(), [(id, why)] if id == changed && why.contains(reason),
                "{line:?}: {failed:?}");
        }
    }

    #[test]
    fn what_is_in_no_list_fails() {
        let text = format!("{}\n| S83 | It holds. | `{PROOF}` |", document(|_, line| Some(line)));
        let failed = failed(&text, &ran(TestResult::Passed));
        assert_matches!(failed.as_slice(), [(id, why)] if id == "S83" && why.contains("not one of"));
    }

    #[test]
    fn a_test_that_failed_or_did_not_run_proves_nothing() {
        let text = document(|_, line| Some(line));
        for (result, reason) in [
            (TestResult::Failed("no".to_owned()), "which failed"),
            (TestResult::Skipped("no root".to_owned()), "which did not run: no root"),
        ] {
            let failed = failed(&text, &ran(result));
            assert_eq!(failed.len(), 127, "all but what names no test");
            assert!(failed.iter().all(|(id, why)| why == &format!("{id} names {PROOF}, {reason}")), "{failed:?}");
        }
        assert!(failed(&text, &[]).iter().all(|(_, why)| why.contains("as no test does")));
    }

    #[test]
    fn a_row_whose_test_is_left_to_the_whole_ci_neither_passes_nor_hides_a_missing_test() {
        let ran = ran(TestResult::left_to_whole_ci());
        let with_missing = format!("| G7 | It holds. | `{PROOF}`, `a::b::gone` |");
        let text = document(|id, line| Some(if id == "G7" { with_missing.clone() } else { line }));
        assert!(check_promises(&text, &ran).iter().all(|row| row.result != TestResult::Passed));
        assert_matches!(failed(&text, &ran).as_slice(), [(id, why)] if id == "G7" && why.contains("a::b::gone"));
    }

    #[test]
    fn a_test_that_moved_is_found_by_its_own_name() {
        let names = ["a::b::c::kept".to_owned(), "fencing::lib::x::other".to_owned()];
        assert_eq!(find_nearest_name("fencing::lib::x::kept", names.iter()), Some("a::b::c::kept"));
        assert_eq!(find_nearest_name("fencing::lib::x::otter", names.iter()), Some("fencing::lib::x::other"));
    }

    #[test]
    fn the_document_has_each_id_once_and_each_row_can_be_read() {
        let text = fs::read_to_string(repository_root().join(DOCUMENT)).unwrap();
        let rows = read_rows(&text);
        let wrong: Vec<_> = rows.iter().filter_map(|(_, proof)| proof.as_ref().err()).collect();
        assert!(wrong.is_empty(), "{wrong:#?}");
        assert_eq!(rows.into_iter().map(|(id, _)| id).collect::<Vec<_>>(), ids().collect::<Vec<_>>());
    }
}
