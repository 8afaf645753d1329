//! A command that the operator has typed, and how it ends.

use std::fmt;
use std::fs::File;
use std::path::PathBuf;
use std::time::Duration;

use diagnostics::{ExitStatus, Failure};
use serde_json::Value;
use tokio::io::AsyncWriteExt as _;
use tokio::process::{Child, Command};
use tokio::time::timeout;

use crate::ScenarioRun;

/// A command that takes longer hangs. One `migrate` restarts up to five brokers, which has taken over ten minutes on a
/// busy machine.
pub(crate) const COMMAND_MAX: Duration = Duration::from_secs(30 * 60);

/// The most characters of a command's output that a check shows. The transcript has all of it.
const SHOWN_MAX: usize = 300;

/// A command that has not been waited for. Dropping it kills it.
pub struct RunningCommand<'a> {
    run: &'a ScenarioRun,
    typed: String,
    child: Child,
    output: PathBuf,
    lines_taken: usize,
}

/// How a command ended.
#[derive(Debug, Clone)]
pub struct CommandOutput {
    /// The exit code; `None` if a signal ended it.
    code: Option<i32>,
    /// Its stdout and stderr.
    pub text: String,
}

impl<'a> RunningCommand<'a> {
    /// Starts a command, which the transcript shows as `typed`.
    pub fn start(run: &'a ScenarioRun, typed: String, mut command: Command) -> Result<Self, Failure> {
        run.transcribe(format_args!("$ {typed}"));
        let output = run.folder.join(format!("command-{}.log", run.commands.replace(run.commands.get() + 1)));
        let child = File::create(&output)
            .and_then(|file| command.stdout(file.try_clone()?).stderr(file).spawn())
            .map_err(|error| Failure::failed(format!("can't run `{typed}`")).because(&error))?;
        Ok(Self { run, typed, child, output, lines_taken: 0 })
    }

    /// Answers its question with yes. Its standard input must be a pipe.
    pub async fn confirm(&mut self) -> Result<(), Failure> {
        self.run.transcribe(format_args!("`{}` gets the answer yes", self.typed));
        let failed = || Failure::failed(format!("`{}` takes no answer", self.typed));
        let input = self.child.stdin.as_mut().ok_or_else(failed)?;
        input.write_all(b"yes\n").await.map_err(|error| failed().because(&error))
    }

    /// Whether it has ended.
    pub fn has_ended(&mut self) -> bool {
        !matches!(self.child.try_wait(), Ok(None))
    }

    /// Whether it has printed this text so far.
    pub fn has_printed(&self, text: &str) -> bool {
        std::fs::read_to_string(&self.output).is_ok_and(|printed| printed.contains(text))
    }

    /// The whole lines that it has printed since the last call.
    pub fn take_new_lines(&mut self) -> Vec<String> {
        let printed = std::fs::read_to_string(&self.output).unwrap_or_default();
        let lines = printed.split_inclusive('\n').skip(self.lines_taken).filter_map(|line| line.strip_suffix('\n'));
        let lines: Vec<_> = lines.map(str::to_owned).collect();
        self.lines_taken += lines.len();
        lines
    }

    /// Waits for its end.
    ///
    /// # Errors
    /// It hangs, or it does not understand its command line, which must not pass for a refusal.
    pub async fn finish(mut self) -> Result<CommandOutput, Failure> {
        let Self { run, typed, child, output, .. } = &mut self;
        let Ok(Ok(status)) = timeout(COMMAND_MAX, child.wait()).await else {
            return Err(Failure::failed(format!("`{typed}` did not end within {} s", COMMAND_MAX.as_secs())));
        };
        let text = std::fs::read_to_string(&*output).map_err(|error| Failure::failed("no output").because(&error))?;
        run.transcribe(format_args!("`{typed}` ended, {status}\n{text}"));
        let output = CommandOutput { code: status.code(), text };
        match output.ended_with(ExitStatus::Usage) {
            true => Err(Failure::failed(format!("`{typed}` was not understood")).why(output.to_string())),
            false => Ok(output),
        }
    }
}

fn list_texts(list: &Value) -> Vec<String> {
    list.as_array().into_iter().flatten().filter_map(|it| it.as_str().map(str::to_owned)).collect()
}

impl CommandOutput {
    /// The object of `--json`, or null.
    pub fn object(&self) -> Value {
        self.text.lines().rev().find_map(|line| serde_json::from_str(line).ok()).unwrap_or_default()
    }

    fn list_roll_call_rows(&self) -> Vec<Value> {
        self.object()["roll_call"]["rows"].as_array().cloned().unwrap_or_default()
    }

    /// What must be accepted because of the roll call in that object.
    pub fn list_roll_call_blockers(&self) -> Vec<String> {
        let rows = self.list_roll_call_rows();
        rows.iter().filter(|row| row["is_accepted"] == false).flat_map(|row| list_texts(&row["accept"])).collect()
    }

    /// The names in its rows with this answer and this subject, such as `served` and `topic`.
    pub fn list_roll_call_names(&self, answer: &str, subject: &str) -> Vec<String> {
        let rows = self.list_roll_call_rows();
        let meant = rows.iter().filter(|row| row["answer"] == answer && row["subject"] == subject);
        meant.flat_map(|row| list_texts(&row["names"])).collect()
    }

    fn ended_with(&self, exit: ExitStatus) -> bool {
        self.code == Some(exit.code().into())
    }

    /// Whether the exit code is 0.
    pub fn succeeded(&self) -> bool {
        self.code == Some(0)
    }

    /// Turns any other exit code into a failure of the command with these `words`.
    pub fn require_success(self, words: &str) -> Result<Self, Failure> {
        if self.succeeded() {
            Ok(self)
        } else {
            Err(Failure::failed(format!("`{words}` has failed")).why(self.to_string()))
        }
    }

    /// Whether the exit code is 3: the program has understood the command, and refuses it.
    pub fn was_refused(&self) -> bool {
        self.ended_with(ExitStatus::Blocked)
    }
}

impl fmt::Display for CommandOutput {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The progress before an error would leave no room for it.
        let start = self.text.find("\nerror: ").or_else(|| self.text.find("\nblocked: ")).unwrap_or(0);
        let words = self.text[start..].split_whitespace().collect::<Vec<_>>().join(" ");
        match self.code {
            Some(code) => write!(f, "exit code {code}: {words:.SHOWN_MAX$}"),
            None => write!(f, "killed: {words:.SHOWN_MAX$}"),
        }
    }
}
