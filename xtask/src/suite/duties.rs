//! Checks docs/evidence/duties.md: each duty of ZooKeeper's controller names the code that does it, and the tests that prove it.
//!
//! A row is `| name | what Kafka does | what we do | paths | proof |`, with a proof as in [`promises`](super::promises).
//! Each row counts as one test in the report of a whole run.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use anyhow::anyhow;

use super::promises::{check_proof, read_proof, table_rows};
use super::results::{TestEntry, TestResult};

const DOCUMENT: &str = "docs/evidence/duties.md";

/// The tables from this heading on have no proofs.
const END: &str = "\n## Settings";

/// Checks the document in `root`, and returns a test entry for each of its rows. `ran` has all tests that ran.
pub(crate) fn check_document(root: &Path, ran: &[TestEntry]) -> Vec<TestEntry> {
    match fs::read_to_string(root.join(DOCUMENT)) {
        Ok(text) => check_duties(&text, ran, |path| root.join(path).exists()),
        Err(error) => vec![row("(the document)", TestResult::Failed(format!("{DOCUMENT} can't be read: {error}")))],
    }
}

fn row(name: &str, result: TestResult) -> TestEntry {
    TestEntry { package: "docs".to_owned(), binary: "duties".to_owned(), name: name.replace('`', ""), result }
}

fn check_duties(text: &str, ran: &[TestEntry], exists: impl Fn(&str) -> bool) -> Vec<TestEntry> {
    let results: BTreeMap<String, &TestResult> = ran.iter().map(|test| (test.path(), &test.result)).collect();
    let judge_row = |cells: &[&str]| {
        let [name, _, _, paths, proof] = cells else { return Err(anyhow!("a row must have five cells: {cells:?}")) };
        match paths.split('`').skip(1).step_by(2).find(|path| !exists(path)) {
            Some(path) => Err(anyhow!("{name} names {path}, which does not exist")),
            None => Ok(check_proof(name, &read_proof(name, proof)?, &results)),
        }
    };

    let with_proofs = text.split_once(END).map_or(text, |(before_end, _)| before_end);
    let mut entries = Vec::new();
    for cells in table_rows(with_proofs) {
        let result = judge_row(&cells).unwrap_or_else(|error| TestResult::Failed(error.to_string()));
        entries.push(row(cells[0], result));
    }
    entries
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duty_holds_if_its_code_exists_and_its_tests_have_passed() {
        let ran =
            [TestEntry { package: "a".into(), binary: "lib".into(), name: "works".into(), result: TestResult::Passed }];
        for (row, holds) in [
            ("| `Reelect` | it | we | `here.rs` | `a::lib::works` |", true),
            ("| `Reelect` | it | we | `here.rs`, `gone.rs` | `a::lib::works` |", false),
            ("| `Reelect` | it | we | `here.rs` | `a::lib::renamed` |", false),
            ("| `Reelect` | it | we | `here.rs` | |", false),
            ("| `Reelect` | it | we | `a::lib::works` |", false),
        ] {
            let text = format!("| event | Kafka | we | where | proof |\n| --- | --- |\n{row}{END}\n| a | b |");
            let [judged] = &check_duties(&text, &ran, |path| path == "here.rs")[..] else { panic!("one row: {row}") };
            assert_eq!((judged.name.as_str(), judged.result == TestResult::Passed), ("Reelect", holds), "{row}");
        }
    }
}
