//! Runs commands, and shows their output only if they fail.

use std::process::Stdio;

use anyhow::{Context as _, ensure};
use tokio::process::Command;

use super::stage::StageResult;
use crate::repository_root;

/// How many lines of a failed command's output are shown, counted from its end.
const LINES_MAX: usize = 400;

/// Runs a command. If it fails, the result contains its output, after a line with its name.
pub(super) async fn run(command: std::process::Command, name: &str) -> StageResult {
    evaluate(command, name, CapturedOutput::succeeded).await
}

/// Runs a compiler. Warnings count as a failure too.
pub(super) async fn run_without_warnings(command: std::process::Command, name: &str) -> StageResult {
    evaluate(command, name, |output| output.succeeded() && !output.stderr.contains("warning")).await
}

async fn evaluate(
    command: std::process::Command,
    name: &str,
    passes: impl FnOnce(&CapturedOutput) -> bool,
) -> StageResult {
    match capture_output(command).await {
        Ok(output) if passes(&output) => StageResult::Passed(String::new()),
        Ok(output) => StageResult::Failed(describe_failure(name, &output)),
        Err(error) => StageResult::Failed(vec![format!("{name} can't be run: {error}")]),
    }
}

/// Runs a command, and returns its standard output.
///
/// # Errors
/// It can't be run, or fails. The error contains its output.
pub(crate) async fn read_output(command: std::process::Command, name: &str) -> anyhow::Result<String> {
    let output = capture_output(command).await.with_context(|| format!("{name} can't be run"))?;
    ensure!(output.succeeded(), "{}", describe_failure(name, &output).join("\n"));
    Ok(output.stdout)
}

/// What a command printed.
pub(crate) struct CapturedOutput {
    /// The exit code, or `None` after a signal.
    pub(crate) code: Option<i32>,
    /// Standard output.
    pub(crate) stdout: String,
    /// Standard error.
    pub(super) stderr: String,
}

impl CapturedOutput {
    pub(super) fn succeeded(&self) -> bool {
        self.code == Some(0)
    }
}

/// Runs a command and captures its output.
pub(crate) async fn capture_output(command: std::process::Command) -> std::io::Result<CapturedOutput> {
    let output = Command::from(command).stdin(Stdio::null()).kill_on_drop(true).output().await?;
    Ok(CapturedOutput {
        code: output.status.code(),
        stdout: String::from_utf8_lossy(&output.stdout).into_owned(),
        stderr: String::from_utf8_lossy(&output.stderr).into_owned(),
    })
}

/// A line that says that the command has failed, and the end of its output.
pub(crate) fn describe_failure(name: &str, output: &CapturedOutput) -> Vec<String> {
    let mut lines = vec![format!("{name} failed")];
    let printed: Vec<&str> = output.stdout.lines().chain(output.stderr.lines()).collect();
    let left_out = printed.len().saturating_sub(LINES_MAX);
    if left_out > 0 {
        lines.push(format!("({left_out} lines left out)"));
    }
    let root = format!("{}/", repository_root().display());
    lines.extend(printed.into_iter().skip(left_out).map(|line| without_hosts(&line.replace(&root, ""))));
    lines
}

/// Replaces the host of every address in the line, because the sources from which a machine gets its crates must not be
/// shown.
pub(super) fn without_hosts(line: &str) -> String {
    let mut shown = String::with_capacity(line.len());
    let mut rest = line;
    while let Some((before, after)) = rest.split_once("://") {
        shown.push_str(before);
        shown.push_str("://[host]");
        let end = after.find(|c: char| c == '/' || c.is_whitespace() || "\"'`)>".contains(c)).unwrap_or(after.len());
        rest = after.get(end..).unwrap_or_default();
    }
    shown.push_str(rest);
    shown
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sh(script: &str) -> std::process::Command {
        let mut command = std::process::Command::new("sh");
        command.args(["-c", script]);
        command
    }

    #[test]
    fn hosts_are_hidden() {
        for (line, shown) in [
            ("no address", "no address"),
            ("get https://user:pw@host.example:8080/a/b now", "get https://[host]/a/b now"),
            ("from `sparse+https://host`, then http://other", "from `sparse+https://[host]`, then http://[host]"),
            ("://", "://[host]"),
        ] {
            assert_eq!(without_hosts(line), shown);
        }
    }

    #[tokio::test]
    async fn a_command_is_quiet_unless_it_fails() {
        assert_eq!(run(sh("echo out"), "it").await, StageResult::Passed(String::new()));
        let expected = ["it failed", "out", "err"].map(str::to_owned).to_vec();
        assert_eq!(run(sh("echo out; echo err >&2; false"), "it").await, StageResult::Failed(expected));
        assert_eq!(run(sh("echo warning >&2"), "it").await, StageResult::Passed(String::new()));
        let warned = ["it failed", "warning"].map(str::to_owned).to_vec();
        assert_eq!(run_without_warnings(sh("echo warning >&2"), "it").await, StageResult::Failed(warned));
        let absent = std::process::Command::new("./no-such-program");
        let StageResult::Failed(lines) = run(absent, "it").await else { panic!("it does not exist") };
        assert!(lines[0].starts_with("it can't be run: "), "{lines:?}");
    }

    #[tokio::test]
    async fn of_a_long_output_the_end_is_shown() {
        let StageResult::Failed(lines) = run(sh("seq 1000; false"), "it").await else { panic!("it fails") };
        assert_eq!((lines.len(), lines[1].as_str(), lines[2].as_str()), (402, "(600 lines left out)", "601"));
    }
}
