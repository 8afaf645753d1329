//! Runs one test program, with its output in a file that is kept for later inspection.

use std::fs::{self, File};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::Context as _;

use super::libtest::parse;
use super::results::{TestEntry, TestResult};

/// The name of the test programs that `testbench/trials` is for. Only they may have ignored tests.
pub(super) const SCENARIOS: &str = "scenarios";

/// Any other test program that runs longer than this hangs. The slowest takes about ten minutes on two busy cores.
const PROGRAM_LIMIT: Duration = Duration::from_mins(40);

/// Runs the program `binary` of `package`. If it fails although no test did, or a test does not end, the program as a
/// whole counts as a failed test.
pub(super) async fn run_program(
    mut program: Command,
    package: &str,
    binary: &str,
    output: &Path,
) -> anyhow::Result<Vec<TestEntry>> {
    let [out, err] = ["stdout.txt", "stderr.txt"].map(|stream| output.with_added_extension(stream));
    let create = |file: &Path| File::create(file).with_context(|| format!("{} can't be written", file.display()));
    program.arg("--show-output").stdin(Stdio::null()).stdout(create(&out)?).stderr(create(&err)?);
    let (limit, if_ignored) = if binary == SCENARIOS {
        // They report each result there as soon as they have it, and have their own time limits.
        program.stderr(Stdio::inherit());
        (Duration::MAX, TestResult::Skipped("they are for `cargo xtask ci`, `prove` and `explore`".to_owned()))
    } else {
        (PROGRAM_LIMIT, TestResult::Failed("it is marked to be ignored: every test runs".to_owned()))
    };
    let status = tokio::time::timeout(limit, tokio::process::Command::from(program).kill_on_drop(true).status()).await;
    let status = status.ok().transpose().with_context(|| format!("{package} {binary} can't be run"))?;
    let read = |file| fs::read(file).map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
    let stdout = read(&out)?;
    let stderr = read(&err)?;
    let mut printed = parse(&stdout, &if_ignored);
    let has_failed_test = printed.ended.values().any(|result| matches!(result, TestResult::Failed(_)));
    let unfinished = printed.announced.saturating_sub(printed.ended.len());
    if unfinished > 0 || !(has_failed_test || status.is_some_and(|it| it.success())) {
        let how = status.map_or_else(|| format!("was stopped after {limit:?}"), |it| format!("ended with {it}"));
        let reason = format!("{stdout}\n{stderr}\nthe program {how}, and {unfinished} tests did not end");
        printed.ended.insert("(the program as a whole)".to_owned(), TestResult::Failed(reason));
    }
    let entry = |(name, account)| TestEntry { package: package.to_owned(), binary: binary.to_owned(), name, account };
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
            assert_eq!(SuiteReport::of(&tests).sum(), sum, "{script}");
        }
    }
}
