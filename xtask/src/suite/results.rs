//! The results of all test programs in one report.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::outcome::TaskOutcome;

/// The final result of a test.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum TestResult {
    /// The test ran and passed.
    Passed,
    /// The test failed, or did not run although it should have; with the reason or its output.
    Failed(String),
    /// The test could not run here, with the reason that it printed.
    Skipped(String),
}

impl TestResult {
    /// The result of a test that `cargo xtask ci --essential` leaves out.
    pub(super) fn left_to_whole_ci() -> Self {
        Self::Skipped("CI has no time for them, but `cargo xtask ci tests` has".to_owned())
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TestEntry {
    /// The crate that it belongs to.
    pub(crate) package: String,
    /// The test program: `lib`, `doc`, or the name of its file in `tests`.
    pub(crate) binary: String,
    /// Its path within the program.
    pub(crate) name: String,
    /// The test's result.
    pub(crate) result: TestResult,
}

impl TestEntry {
    /// The test's full path. The program `integration` is left out of it, because the names of its modules say more.
    pub(crate) fn path(&self) -> String {
        if self.binary == "integration" {
            return format!("{}::{}", self.package, self.name);
        }
        format!("{}::{}::{}", self.package, self.binary, self.name)
    }
}

/// The tests of one program.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub(crate) struct ProgramRow {
    #[serde(rename = "crate")]
    pub(crate) package: String,
    /// The test program.
    pub(crate) binary: String,
    /// The number of tests that passed.
    pub(crate) passed: u64,
    /// The number of tests that failed, or did not run although they should have.
    pub(crate) failed: u64,
    pub(crate) skipped: u64,
}

/// A test's path with a remark.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct TestRemark {
    /// Crate, program and name of the test.
    pub(crate) test: String,
    /// The remark.
    pub(crate) reason: String,
}

/// The report about a whole run.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct SuiteReport {
    /// By crate and program.
    pub(crate) rows: Vec<ProgramRow>,
    /// Every test that failed.
    pub(crate) failures: Vec<TestRemark>,
    /// Every test that could not run here.
    pub(crate) not_run: Vec<TestRemark>,
}

impl SuiteReport {
    pub(crate) fn of(tests: &[TestEntry]) -> Self {
        let mut rows: BTreeMap<(&str, &str), ProgramRow> = BTreeMap::new();
        let mut report = Self::default();
        for test in tests {
            let path = test.path();
            let row = rows.entry((&test.package, &test.binary)).or_insert_with(|| ProgramRow {
                package: test.package.clone(),
                binary: test.binary.clone(),
                ..ProgramRow::default()
            });
            match &test.result {
                TestResult::Passed => row.passed += 1,
                TestResult::Failed(reason) => {
                    row.failed += 1;
                    report.failures.push(TestRemark { test: path, reason: reason.clone() });
                }
                TestResult::Skipped(reason) => {
                    row.skipped += 1;
                    report.not_run.push(TestRemark { test: path, reason: reason.clone() });
                }
            }
        }
        report.rows = rows.into_values().collect();
        report
    }

    /// How many passed.
    pub(crate) fn passed(&self) -> u64 {
        self.rows.iter().map(|row| row.passed).sum()
    }

    /// How many failed.
    pub(crate) fn failed(&self) -> u64 {
        self.rows.iter().map(|row| row.failed).sum()
    }

    /// How many could not run here.
    pub(crate) fn skipped(&self) -> u64 {
        self.rows.iter().map(|row| row.skipped).sum()
    }

    /// The failures with their output, the tests that did not run with the reasons, and the totals.
    pub(crate) fn lines(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for failure in &self.failures {
            lines.push(format!("FAILED {}", failure.test));
            lines.extend(excerpt(&failure.reason).into_iter().map(|line| format!("    {line}")));
        }

        let mut by_reason: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for remark in &self.not_run {
            // What follows a colon is a detail, which the JSON object has.
            let reason = remark.reason.split_once(": ").map_or(remark.reason.as_str(), |(reason, _)| reason);
            by_reason.entry(reason).or_default().push(&remark.test);
        }
        for (reason, tests) in by_reason {
            let more = if tests.len() > 1 { format!(" and {} more", tests.len() - 1) } else { String::new() };
            lines.push(format!("not run, {reason}: {}{more}", tests[0]));
        }

        lines.push(self.format_totals());
        lines
    }

    /// The report as the result of a verb.
    pub(crate) fn to_outcome(&self) -> TaskOutcome {
        let outcome = TaskOutcome::from_lines(self.lines())
            .field("passed", self.passed())
            .field("failed", self.failed())
            .field("skipped", self.skipped())
            .field("tests", &self.rows)
            .field("failures", &self.failures)
            .field("not_run", &self.not_run);
        if self.failed() == 0 { outcome } else { outcome.failed(format!("{} tests failed", self.failed())) }
    }

    /// `N passed, N failed`, and `, N skipped` if there are any.
    pub(crate) fn format_totals(&self) -> String {
        let sum = format!("{} passed, {} failed", self.passed(), self.failed());
        if self.skipped() == 0 { sum } else { format!("{sum}, {} skipped", self.skipped()) }
    }
}

/// How many lines of a failed test's output are shown.
const EXCERPT_LINES: usize = 160;

/// The end of a long output, because the failure is printed last. Backtraces are left out, because they would displace its message.
fn excerpt(output: &str) -> Vec<String> {
    let mut is_in_backtrace = false;
    let mut lines = Vec::new();
    for line in output.trim().lines() {
        is_in_backtrace = line == "stack backtrace:" || (is_in_backtrace && line.starts_with("  "));
        if !is_in_backtrace {
            lines.push(line);
        }
    }

    let left_out = lines.len().saturating_sub(EXCERPT_LINES);
    let mut shown = Vec::new();
    if left_out > 0 {
        shown.push(format!("({left_out} lines left out)"));
    }
    shown.extend(lines.into_iter().skip(left_out).map(str::to_owned));
    shown
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_failures_the_reasons_and_the_sum() {
        let test = |name: &str, result| TestEntry {
            package: "store-zk".to_owned(),
            binary: "contract".to_owned(),
            name: name.to_owned(),
            result,
        };
        let report = SuiteReport::of(&[
            test("real::a", TestResult::Passed),
            test("fake::a", TestResult::Passed),
            test("fake::b", TestResult::Failed("first\nsecond".to_owned())),
            test("real::b", TestResult::Skipped("it has one node: a detail".to_owned())),
        ]);
        assert_eq!(
            report.lines(),
            [
                "FAILED store-zk::contract::fake::b",
                "    first",
                "    second",
                "not run, it has one node: store-zk::contract::real::b",
                "2 passed, 1 failed, 1 skipped",
            ]
        );
        assert_eq!(SuiteReport::default().format_totals(), "0 passed, 0 failed");
    }

    #[test]
    fn of_a_long_output_the_end_is_shown() {
        let long: Vec<String> = (0..200).map(|i| i.to_string()).collect();
        let shown = excerpt(&long.join("\n"));
        assert_eq!((shown[0].as_str(), shown[1].as_str(), shown.len()), ("(40 lines left out)", "40", 161));
    }

    #[test]
    fn a_backtrace_does_not_displace_the_message() {
        let frames = "   0: poll\n             at a.rs:1\n".repeat(EXCERPT_LINES);
        assert_eq!(excerpt(&format!("why\nstack backtrace:\n{frames}then\n  this")), ["why", "then", "  this"]);
    }
}
