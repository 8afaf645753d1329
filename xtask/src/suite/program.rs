//! Runs one test program, with its output in a file that is kept for later inspection.

use std::fs::{self, File};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::Context as _;

use super::libtest::parse;
use super::results::{TestEntry, TestResult};

/// The name of the test programs that run scenarios with `testbench/trials`. Only they may have ignored tests.
pub(super) const SCENARIOS: &str = "scenarios";

/// Any other test program that runs longer than this is assumed to hang. The slowest takes about ten minutes on two
/// busy cores.
const PROGRAM_LIMIT: Duration = Duration::from_mins(40);

/// Runs the program `binary` of `package`. If it fails although no test did, or a test does not end, the program as a
/// whole counts as a failed test.
pub(super) async fn run_program(
    mut program: Command,
    package: &str,
    binary: &str,
    output: &Path,
) -> anyhow::Result<Vec<TestEntry>> {
    let stdout_file = output.with_added_extension("stdout.txt");
    let stderr_file = output.with_added_extension("stderr.txt");
    let create = |file: &Path| File::create(file).with_context(|| format!("{} can't be written", file.display()));
    program.arg("--show-output").stdin(Stdio::null()).stdout(create(&stdout_file)?).stderr(create(&stderr_file)?);

    let (limit, if_ignored) = if binary == SCENARIOS {
        // Scenarios print each result on standard error as soon as they have it, and have their own time limits.
        program.stderr(Stdio::inherit());
        (Duration::MAX, TestResult::Skipped("they are for `cargo xtask ci`, `prove` and `explore`".to_owned()))
    } else {
        (PROGRAM_LIMIT, TestResult::Failed("it is marked to be ignored: every test runs".to_owned()))
    };
    let status = tokio::time::timeout(limit, tokio::process::Command::from(program).kill_on_drop(true).status()).await;
    let status = status.ok().transpose().with_context(|| format!("{package} {binary} can't be run"))?;

    let read = |file| fs::read(file).map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
    let stdout = read(&stdout_file)?;
    let stderr = read(&stderr_file)?;
    let mut printed = parse(&stdout, &if_ignored);

    let has_failed_test = printed.ended.values().any(|result| matches!(result, TestResult::Failed(_)));
    let unfinished = printed.announced.saturating_sub(printed.ended.len());
    let has_succeeded = status.is_some_and(|status| status.success());
    let is_unexplained_failure = !has_succeeded && !has_failed_test;
    if unfinished > 0 || is_unexplained_failure {
        let how = match status {
            Some(status) => format!("ended with {status}"),
            None => format!("was stopped after {limit:?}"),
        };
        let reason = format!("{stdout}\n{stderr}\nthe program {how}, and {unfinished} tests did not end");
        printed.ended.insert("(the program as a whole)".to_owned(), TestResult::Failed(reason));
    }

    let entry = |(name, result)| TestEntry { package: package.to_owned(), binary: binary.to_owned(), name, result };
    Ok(printed.ended.into_iter().map(entry).collect())
}

#[cfg(test)]
mod on_files {
    use super::*;
    use crate::suite::SuiteReport;

    #[tokio::test]
    async fn every_bad_end_of_a_program_counts_once() {
        let folder = tempfile::tempdir().unwrap();
        for (binary, script, sum) in [
            ("lib", "echo test a ... ok", "1 passed, 0 failed"),
            ("lib", "echo test a ... ok; kill -KILL $$", "1 passed, 1 failed"),
            ("lib", "echo test a ... FAILED; exit 101", "0 passed, 1 failed"),
            ("lib", "exit 0", "0 passed, 1 failed"),
            ("lib", "echo test a ... ignored", "0 passed, 1 failed"),
            (SCENARIOS, "echo test a ... ignored", "0 passed, 0 failed, 1 skipped"),
        ] {
            let mut shell = Command::new("sh");
            shell.args(["-c", &format!("echo running 1 test; {script}")]);
            let tests = run_program(shell, "it", binary, &folder.path().join("it")).await.unwrap();
            assert_eq!(SuiteReport::of(&tests).format_totals(), sum, "{script}");
        }
    }
}
