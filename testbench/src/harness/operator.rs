//! The verbs of zk2kraft, as an operator types them.

use std::fmt;
use std::fs::File;
use std::path::PathBuf;
use std::process::Stdio;

use controller::failure::{ExitStatus, Failure};
use serde_json::Value;
use tokio::io::AsyncWriteExt as _;
use tokio::process::{Child, Command};
use tokio::time::timeout;

use super::run::ScenarioRun;
use crate::subprocess::{RUN_MAX, run_for_output};

/// The most characters of a command's output that a check shows. The transcript has all of it.
const SHOWN_MAX: usize = 300;

/// Runs verbs with the controllers' `--data-dir`, and writes them and their output into the transcript.
pub(crate) struct ScriptedOperator<'a> {
    run: &'a ScenarioRun,
    /// `None` if the verbs find the controllers in `zk2kraft.toml`.
    data_dir: Option<PathBuf>,
}

/// A command that has not been waited for. Dropping it kills it.
pub(crate) struct RunningCommand<'a> {
    run: &'a ScenarioRun,
    typed: String,
    child: Child,
    output: PathBuf,
    lines_taken: usize,
}

/// How a command ended.
#[derive(Debug, Clone)]
pub(crate) struct CommandOutput {
    /// The exit code; `None` if a signal ended it.
    code: Option<i32>,
    /// Its stdout and stderr.
    pub(crate) text: String,
}

impl<'a> ScriptedOperator<'a> {
    pub(super) fn new(run: &'a ScenarioRun, data_dir: PathBuf) -> Self {
        Self { run, data_dir: Some(data_dir) }
    }

    /// Types the verbs in the run's folder, without `--data-dir`.
    pub(crate) fn with_migration_file(run: &'a ScenarioRun) -> Self {
        Self { run, data_dir: None }
    }

    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(&self.run.program);
        command.args(crate::typed(arguments)).stdin(Stdio::null()).kill_on_drop(true);
        match (&self.data_dir, arguments.first()) {
            (None, _) => command.current_dir(&self.run.folder),
            // These run before there are controllers.
            (_, Some(&("check" | "rehearse"))) => &mut command,
            (Some(data_dir), _) => command.arg("--data-dir").arg(data_dir),
        };
        command
    }

    /// Starts a command, for example `["go", "--trial", "5"]`, and leaves it running.
    pub(crate) fn spawn(&self, arguments: &[&str]) -> Result<RunningCommand<'a>, Failure> {
        let typed = format!("zk2kraft {}", crate::typed(arguments).join(" "));
        RunningCommand::start(self.run, typed, self.command(arguments))
    }

    /// Runs a command to its end, whatever its exit code.
    pub(crate) async fn run(&self, arguments: &[&str]) -> Result<CommandOutput, Failure> {
        self.spawn(arguments)?.finish().await
    }

    /// Runs a command without whose success the scenario can't go on.
    pub(crate) async fn require(&self, arguments: &[&str]) -> Result<CommandOutput, Failure> {
        let output = self.run(arguments).await?;
        match output.succeeded() {
            true => Ok(output),
            false => Err(Failure::failed(format!("`zk2kraft {}` failed", arguments.join(" "))).why(output.to_string())),
        }
    }

    /// The object of `status --json`, or null. It is polled, so it is left out of the transcript.
    pub(crate) async fn read_status(&self) -> Value {
        run_for_output(self.command(&["status", "--json"])).await.map(|(_, object)| object).unwrap_or_default()
    }
}

impl<'a> RunningCommand<'a> {
    /// Starts a command, which the transcript shows as `typed`.
    pub(crate) fn start(run: &'a ScenarioRun, typed: String, mut command: Command) -> Result<Self, Failure> {
        run.transcribe(format_args!("$ {typed}"));
        let output = run.folder.join(format!("command-{}.log", run.commands.replace(run.commands.get() + 1)));
        let child = File::create(&output)
            .and_then(|file| command.stdout(file.try_clone()?).stderr(file).spawn())
            .map_err(|error| Failure::failed(format!("can't run `{typed}`")).because(&error))?;
        Ok(Self { run, typed, child, output, lines_taken: 0 })
    }

    /// Answers its question with yes. Its standard input must be a pipe.
    pub(crate) async fn confirm(&mut self) -> Result<(), Failure> {
        self.run.transcribe(format_args!("`{}` gets the answer yes", self.typed));
        let failed = || Failure::failed(format!("`{}` takes no answer", self.typed));
        let input = self.child.stdin.as_mut().ok_or_else(failed)?;
        input.write_all(b"yes\n").await.map_err(|error| failed().because(&error))
    }

    /// Whether it has ended.
    pub(crate) fn has_ended(&mut self) -> bool {
        !matches!(self.child.try_wait(), Ok(None))
    }

    /// Whether it has printed this text so far.
    pub(crate) fn has_printed(&self, text: &str) -> bool {
        std::fs::read_to_string(&self.output).is_ok_and(|printed| printed.contains(text))
    }

    /// The whole lines that it has printed since the last call.
    pub(crate) fn take_new_lines(&mut self) -> Vec<String> {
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
    pub(crate) async fn finish(mut self) -> Result<CommandOutput, Failure> {
        let Self { run, typed, child, output, .. } = &mut self;
        let Ok(Ok(status)) = timeout(RUN_MAX, child.wait()).await else {
            return Err(Failure::failed(format!("`{typed}` did not end within {} s", RUN_MAX.as_secs())));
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

impl CommandOutput {
    /// The object of `--json`, or null.
    pub(crate) fn object(&self) -> Value {
        self.text.lines().rev().find_map(|line| serde_json::from_str(line).ok()).unwrap_or_default()
    }

    fn ended_with(&self, exit: ExitStatus) -> bool {
        self.code == Some(exit.code().into())
    }

    /// Whether the exit code is 0.
    pub(crate) fn succeeded(&self) -> bool {
        self.code == Some(0)
    }

    /// Whether the exit code is 3: the program has understood the command, and refuses it.
    pub(crate) fn was_refused(&self) -> bool {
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
