//! A command that the operator has typed, and how it ends.

use std::fmt;
use std::fs::File;
use std::path::PathBuf;
use std::time::Duration;

use diagnostics::{CODES_FIELD, ExitStatus, Failure};
use serde_json::Value;
use tokio::io::AsyncWriteExt as _;
use tokio::process::{Child, Command};
use tokio::time::timeout;

use crate::ScenarioRun;
use crate::codes::{find_printed_codes, find_setting, has_name, includes_code, list_commands, list_texts};

/// A command that takes longer hangs. One `migrate` restarts up to five brokers, which has taken over ten minutes on a
/// busy machine.
pub(crate) const COMMAND_MAX: Duration = Duration::from_secs(30 * 60);

/// The most characters of a command's output that a check shows. The transcript has all of it.
pub(crate) const SHOWN_MAX: usize = 300;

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
    /// Its stdout and stderr. Scenarios don't get them, so that no rewording breaks one.
    pub(crate) text: String,
}

/// Adds `--json` to the words of a command.
pub(crate) fn ask_for_json(words: &str) -> String {
    if has_name(words, "--json") { words.to_owned() } else { format!("{words} --json") }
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

    /// Whether it has announced this code so far.
    pub fn has_announced(&self, code: impl fmt::Display) -> bool {
        let printed = std::fs::read_to_string(&self.output).unwrap_or_default();
        includes_code(&find_printed_codes(&printed), code)
    }

    /// The codes that it has announced since the last call.
    pub fn take_new_codes(&mut self) -> Vec<String> {
        find_printed_codes(&self.take_new_lines().join("\n"))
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
    pub async fn finish(mut self) -> Result<CommandOutput, Failure> {
        let Self { run, typed, child, output, .. } = &mut self;
        let Ok(Ok(status)) = timeout(COMMAND_MAX, child.wait()).await else {
            return Err(Failure::failed(format!("`{typed}` did not end within {} s", COMMAND_MAX.as_secs())));
        };
        let text = std::fs::read_to_string(&*output).map_err(|error| Failure::failed("no output").because(&error))?;
        run.transcribe(format_args!("`{typed}` ended, {status}\n{text}"));
        let output = CommandOutput { code: status.code(), text };
        if output.ended_with(ExitStatus::Usage) {
            Err(Failure::failed(format!("`{typed}` was not understood")).why(output.to_string()))
        } else {
            Ok(output)
        }
    }
}

fn parse_object(line: &str) -> Option<Value> {
    serde_json::from_str(line).ok().filter(Value::is_object)
}

impl CommandOutput {
    /// The object of `--json`, or null.
    pub fn object(&self) -> Value {
        self.text.lines().rev().filter_map(parse_object).find(|object| object["verb"].is_string()).unwrap_or_default()
    }

    /// What it has printed for people.
    pub fn read_screen(&self) -> String {
        Vec::from_iter(self.text.lines().filter(|line| parse_object(line).is_none())).join("\n")
    }

    /// Whether it has failed, and one of the reasons has this code.
    pub fn has_failed_with(&self, code: impl fmt::Display) -> bool {
        includes_code(&self.list_failure_codes(), code)
    }

    /// The same, with exit code 3.
    pub fn was_refused_with(&self, code: impl fmt::Display) -> bool {
        self.was_refused() && self.has_failed_with(code)
    }

    /// The codes of the reasons why it has failed.
    pub fn list_failure_codes(&self) -> Vec<String> {
        list_texts(&self.object()[CODES_FIELD])
    }

    /// The codes of the events and warnings on its way, in order.
    pub fn list_announced_codes(&self) -> Vec<String> {
        find_printed_codes(&self.text)
    }

    /// Whether this code is among them.
    pub fn has_announced(&self, code: impl fmt::Display) -> bool {
        includes_code(&self.list_announced_codes(), code)
    }

    /// Whether `status` has a warning with this code.
    pub fn warns_of(&self, code: impl fmt::Display) -> bool {
        includes_code(&list_texts(&self.object()["warning_codes"]), code)
    }

    /// The findings of `check`.
    pub fn list_findings(&self) -> Vec<Value> {
        self.object()["findings"].as_array().cloned().unwrap_or_default()
    }

    /// Those with this code.
    pub fn select_findings(&self, code: &str) -> Vec<Value> {
        self.list_findings().into_iter().filter(|finding| finding["code"] == code).collect()
    }

    /// Whether there is one.
    pub fn has_finding(&self, code: &str) -> bool {
        !self.select_findings(code).is_empty()
    }

    /// Whether its screen has one of the scenario's own names, such as a topic, a path or a setting. A phrase is never found.
    pub fn mentions(&self, name: &str) -> bool {
        has_name(&self.read_screen(), name)
    }

    /// The same for only the reasons why it has failed.
    pub fn blames(&self, name: &str) -> bool {
        has_name(self.object()["error"].as_str().unwrap_or_default(), name)
    }

    /// Whether it suggests a command with these words.
    pub fn suggests(&self, words: &str) -> bool {
        list_commands(&self.read_screen()).iter().any(|command| command.contains(words))
    }

    /// The key and the value of the first line for a properties file that it suggests, among keys with this prefix.
    pub fn find_setting(&self, prefix: &str) -> Option<(String, String)> {
        find_setting(&self.read_screen(), prefix)
    }

    /// Whether foreign text has got a control character through, or a line of its own that begins with `forgery`.
    pub fn is_forged(&self, forgery: &str) -> bool {
        self.text.lines().any(|line| line.contains('\x1b') || line.trim().starts_with(forgery))
    }

    /// What its last roll call says first. Only compare it with that of another command.
    pub fn read_roll_call_headline(&self) -> Option<String> {
        self.text.lines().rev().find_map(|line| line.strip_prefix("roll call of the clients: ")).map(str::to_owned)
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

    /// The topics that its roll call counts as idle.
    pub fn list_idle_topics(&self) -> Vec<String> {
        list_texts(&self.object()["roll_call"]["idle_topics"]["names"])
    }

    /// The exit code; `None` if a signal ended it.
    pub fn exit_code(&self) -> Option<i32> {
        self.code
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
        let text = match self.object()["error"].as_str() {
            Some(error) => error.to_owned(),
            None => self.read_screen(),
        };
        let words = text.split_whitespace().collect::<Vec<_>>().join(" ");
        match self.code {
            Some(code) => write!(f, "exit code {code}: {words:.SHOWN_MAX$}"),
            None => write!(f, "killed: {words:.SHOWN_MAX$}"),
        }
    }
}
