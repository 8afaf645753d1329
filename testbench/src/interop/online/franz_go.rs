//! Runs the tests of franz-go, an independent Kafka client written in Go, in each phase against the brokers as they are
//! then.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

use cluster::{InteropLab, failed};
use diagnostics::Failure;
use serde::Serialize;
use testbed::kafka::packages::{FRANZ_GO_VERSION, run_go};
use testbed::kafka::tail;
use tokio::process::Command;
use tokio::time::timeout;

const PACKAGE: &str = "github.com/twmb/franz-go/pkg/kgo";

/// The tests that need a cluster; most others don't.
const TESTS: &str = "^(TestAddRemovePartitions|TestConsumeRegex|TestConsumeTopicRetrieval|TestDirectPartitionPurge|TestGroupETL|TestGroupSimple|\
                     TestIssue325|TestIssue337|TestIssue434|TestIssue523|TestIssue648|TestIssue810|TestIssue865|TestPauseIssue489|\
                     TestPauseIssueOct2023|TestTxnEtl)$";

/// Number of records that the largest tests copy, with and without transactions.
const RECORDS: u32 = 10_000;

/// If they take longer, they are considered hung.
const RUN_MAX: Duration = Duration::from_secs(600);

/// Number of lines to show from a run that reports no tests.
const TAIL_LINES: usize = 8;

/// franz-go's tests, compiled to a program.
#[derive(Debug, Clone)]
pub(super) struct FranzGo {
    program: PathBuf,
}

/// The results of the tests.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub(super) struct FranzGoResult {
    pub(super) passed: usize,
    /// Number of tests that need a newer broker.
    pub(super) skipped: usize,
    pub(super) failed: Vec<String>,
    /// Tests that found no controller, because the two kinds of brokers name different ones (docs/reference/limits.md).
    pub(super) misled: Vec<String>,
}

impl FranzGo {
    /// Downloads and compiles the tests. Go caches both.
    ///
    /// # Errors
    /// There is no Go, or it fails.
    pub(super) async fn build(lab: &InteropLab) -> Result<Self, Failure> {
        let folder = lab.create_folder("franz-go")?;
        lab.note("compiling the tests of franz-go");
        let module = format!("{PACKAGE}@{FRANZ_GO_VERSION}");
        let program = folder.join("kgo.test");
        run_go(&folder, &["mod", "init", "tests"]).await?;
        run_go(&folder, &["get", "-t", &module]).await?;
        run_go(&folder, &["test", "-c", "-o", &program.display().to_string(), PACKAGE]).await?;
        Ok(Self { program })
    }

    /// Runs the tests against brokers without authentication.
    ///
    /// # Errors
    /// They can't be run, hang, or report no tests.
    pub(super) async fn run(&self, bootstrap: String) -> Result<FranzGoResult, Failure> {
        let not_run = failed("the tests of franz-go did not run");
        let limit = format!("{}s", RUN_MAX.as_secs());
        let mut command = Command::new(&self.program);
        command
            .args(["-test.v", "-test.run", TESTS, "-test.timeout", &limit])
            .env("KGO_SEEDS", bootstrap)
            .env("KGO_TEST_RF", "3")
            .env("KGO_TEST_RECORDS", RECORDS.to_string())
            .stdin(Stdio::null())
            .kill_on_drop(true);
        let output = timeout(RUN_MAX * 2, command.output()).await.map_err(|_| not_run("they hang".to_owned()))?;
        let output = output.map_err(|error| not_run(error.to_string()))?;
        let text = String::from_utf8_lossy(&output.stdout);
        let result = FranzGoResult::read(&text);
        if result.passed == 0 {
            return Err(not_run(tail(&format!("{text}{}", String::from_utf8_lossy(&output.stderr)), TAIL_LINES)));
        }
        Ok(result)
    }
}

impl FranzGoResult {
    /// Separates the tests that could not create or delete something because they were sent to a broker that is not the
    /// controller.
    pub(super) fn separate_misled(mut self) -> Self {
        const MISLED: [&str; 2] = ["NOT_CONTROLLER", "the broker connection has died"];
        let is_misled = |test: &String| {
            let mut unable = test.split("; ").filter(|line| line.contains("unable to ")).peekable();
            unable.peek().is_some() && unable.all(|line| MISLED.iter().any(|reason| line.contains(reason)))
        };
        (self.misled, self.failed) = self.failed.into_iter().partition(is_misled);
        self
    }

    /// Parses the output of `go test -v`. A test with subtests counts once.
    fn read(text: &str) -> Self {
        let mut result = Self::default();
        let mut speaks = "";
        let mut said = BTreeMap::<&str, Vec<&str>>::new();
        for line in text.lines() {
            let words: Vec<&str> = line.split_whitespace().take(3).collect();
            match *words.as_slice() {
                ["---", "PASS:", _] if line.starts_with('-') => result.passed += 1,
                ["---", "SKIP:", _] if line.starts_with('-') => result.skipped += 1,
                ["---", "FAIL:", name] if line.starts_with('-') => {
                    let reasons = said.get(name).map(|lines| lines.join("; ")).unwrap_or_default();
                    result.failed.push(format!("{name}: {reasons}"));
                }
                ["===", _, name] => speaks = name.split('/').next().unwrap_or_default(),
                ["panic:", ..] => result.failed.push(line.to_owned()),
                [place, ..] if place.contains("_test.go:") => said.entry(speaks).or_default().push(line.trim()),
                _ => {}
            }
        }
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tests_are_counted_as_a_whole_and_those_that_failed_are_named() {
        let text = "=== RUN   TestA\n=== NAME  TestC/part\n    consumer_test.go:1: no leader\n--- PASS: TestA (0.10s)\n\
                    \x20   --- PASS: TestA/part (0.10s)\n--- SKIP: TestB (0.00s)\n--- FAIL: TestC (10.00s)\nFAIL\n";
        let failed = vec!["TestC: consumer_test.go:1: no leader".to_owned()];
        let expected = FranzGoResult { passed: 1, skipped: 1, failed, misled: Vec::new() };
        assert_eq!(FranzGoResult::read(text), expected);
        let two = ["A: x_test.go:1: unable to create topic: NOT_CONTROLLER: no", "B: x_test.go:1: no leader"]
            .map(str::to_owned);
        let result = FranzGoResult { failed: two.to_vec(), ..FranzGoResult::default() }.separate_misled();
        assert_eq!((result.misled, result.failed), (two[..1].to_vec(), two[1..].to_vec()));
        assert_eq!(FranzGoResult::read("panic: test timed out after 10m0s\n").failed.len(), 1);
    }
}
