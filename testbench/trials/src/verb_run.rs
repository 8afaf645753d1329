//! One run of a verb, whose output is kept in `target/test-output`.

use std::fs::{self, File};
use std::path::Path;
use std::process::{Command, ExitStatus, Stdio};

use nix::sys::signal::{SigSet, Signal};
use serde_json::Value;

use crate::judges::OutputJudge;
use crate::{Failed, find_target_folder, repository_root};

/// How many lines from the end of the log a failure shows.
const LINES_SHOWN: usize = 150;

/// Runs the program with these words, and returns what `judge` has seen in its JSON object. Its files are named after the test.
pub(crate) fn run_verb(
    mut program: Command,
    words: &[String],
    test: &str,
    exit_code: i32,
    judge: OutputJudge,
) -> Result<String, Failed> {
    let folder = find_target_folder(Path::new(program.get_program()))?.join("test-output");
    fs::create_dir_all(&folder)?;
    let [json, log] = ["json", "log"].map(|kind| folder.join(format!("{}.{kind}", test.replace("::", "."))));
    program.args(words).arg("--json").current_dir(repository_root());
    program.stdin(Stdio::null()).stdout(File::create(&json)?).stderr(File::create(&log)?);
    let status = run_to_its_end(program)?;

    let stdout = fs::read_to_string(json)?;
    let object: Value = serde_json::from_str(stdout.lines().last().unwrap_or_default()).unwrap_or_default();
    let complaint = match judge(&object) {
        _ if status.code() != Some(exit_code) => format!("ended with {status}, and {exit_code} was expected"),
        Some(shown) => return Ok(shown),
        None => "did not show what this test expects".to_owned(),
    };
    let text = String::from_utf8_lossy(&fs::read(&log)?).into_owned();
    let end: Vec<_> = text.lines().skip(text.lines().count().saturating_sub(LINES_SHOWN)).collect();
    Err(format!("{}\n`cargo xtask {}` {complaint}: see {}", end.join("\n"), words.join(" "), log.display()).into())
}

/// At a time limit both processes get SIGTERM. This one ends last, or the next test would find the machines still running.
fn run_to_its_end(mut program: Command) -> Result<ExitStatus, Failed> {
    let mut child = program.spawn()?;
    let signals = SigSet::from(Signal::SIGTERM);
    signals.thread_block()?;
    let status = child.wait();
    signals.thread_unblock()?;
    Ok(status?)
}
