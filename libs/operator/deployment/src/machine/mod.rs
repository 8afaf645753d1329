//! Runs scripts on another machine, with the operator's own command such as `ssh {host} sudo`.
//!
//! A script arrives as the standard input of `sh`. So nothing is quoted for a second shell, and no password is on a
//! command line.
//!
//! - `script` is such a script, and `rights.sh` the rule by which it chooses between root and the server's user;
//! - `answer` limits the size of a script's output, and `record` logs each command for an auditor;
//! - `installed` chooses the Java for the new release.

mod answer;
mod installed;
mod login;
mod record;
#[cfg(test)]
mod rights_tests;
mod script;
mod tunnel;

use std::io;
use std::path::Path;
use std::process::Output;
use std::time::Duration;

use diagnostics::Failure;
use tokio::process::Command;
use tokio::time::timeout;

pub use self::answer::collect_answer;
use self::answer::collect_answer_from;
pub(crate) use self::installed::InstalledRelease;
pub(crate) use self::login::LOGINS;
pub use self::record::{RecordedCommand, begin_record, leave_out_repetitions};
pub(crate) use self::script::{ScriptOutput, checksum, encode_command};
pub use self::script::{ShellScript, encode};
pub use self::tunnel::ContainerTunnel;

/// A login with ssh can be slow, and so can the start of Java.
const SCRIPT_TIMEOUT: Duration = Duration::from_secs(120);

const UPLOAD_TIMEOUT: Duration = Duration::from_secs(480);

/// How much of a failed command's errors is shown.
const ERROR_LINES_MAX: usize = 40;

/// Whether `text` has only letters, digits and the `allowed` characters, and can't be mistaken for an option. Such a
/// word passes unchanged through `ssh`, although a second shell splits the command again.
pub fn is_shell_safe(text: &str, allowed: &str) -> bool {
    !text.is_empty()
        && !text.starts_with('-')
        && text.chars().all(|character| character.is_ascii_alphanumeric() || allowed.contains(character))
}

/// A shell in a session of its own. Ctrl-C does not reach it, and because it has no terminal, a password prompt fails
/// instead of waiting for ever.
pub(crate) fn detached_shell(command: &str) -> Command {
    let mut shell = Command::new("setsid");
    shell.args(["sh", "-c", command]);
    shell
}

/// Whether a host name or address refers to the local machine, as `localhost` and `127.0.1.1` do.
pub fn is_loopback_address(host: &str) -> bool {
    let address = host.trim_matches(['[', ']']).parse::<std::net::IpAddr>();
    address.is_ok_and(|address| address.is_loopback()) || host.split('.').next() == Some("localhost")
}

/// The pod that has this name in DNS.
pub fn name_pod(host: &str) -> &str {
    host.split('.').next().unwrap_or(host)
}

/// The command `reach` for one machine.
pub(crate) fn expand_reach(reach: &str, host: &str) -> String {
    reach.replace("{host}", host).replace("{pod}", name_pod(host))
}

/// What happens to a script if we stop waiting for it.
#[derive(Clone, Copy, PartialEq, Eq)]
enum OnCancel {
    /// The local command that runs it is killed.
    Kill,
    /// It runs to its end.
    KeepRunning,
}

/// A machine on which we are root, or a container.
#[derive(Debug, Clone)]
pub struct RemoteMachine {
    pub(crate) host: String,
    /// The command prefix that runs a command there, such as `ssh HOST sudo`.
    reach: String,
}

impl RemoteMachine {
    /// # Errors
    /// A shell would not take `host` as one word.
    pub fn new(reach: &str, host: &str) -> Result<Self, Failure> {
        if !is_shell_safe(host, "._-@:") {
            return Err(Failure::usage(format!("{host:?} is not the name of a machine")).next("correct it"));
        }
        Ok(Self { host: host.to_owned(), reach: expand_reach(reach, host) })
    }

    fn is_container(&self) -> bool {
        ["kubectl ", "docker "].iter().any(|program| self.reach.starts_with(program))
    }

    /// Runs a script that may be stopped at any point. `purpose` completes "to ...", for the record of scripts.
    ///
    /// # Errors
    /// The machine can't be reached, or the script fails or takes longer than two minutes.
    pub async fn run(&self, purpose: &str, script: &ShellScript) -> Result<ScriptOutput, Failure> {
        let timed_out = |_| {
            Failure::failed(format!("a command on {} did not finish within {} s", self.host, SCRIPT_TIMEOUT.as_secs()))
                .next("see whether that machine is overloaded, or the connection to it hangs; then run the same command again")
        };
        timeout(SCRIPT_TIMEOUT, self.pipe_to_shell(purpose, script, OnCancel::Kill)).await.map_err(timed_out)??
    }

    /// Runs a script that goes on even if this process ends, because half of it would leave a server down.
    ///
    /// # Errors
    /// The machine can't be reached, or the script fails.
    pub(crate) async fn run_to_end(&self, purpose: &str, script: &ShellScript) -> Result<ScriptOutput, Failure> {
        self.deliver(purpose, script).await?
    }

    /// Like [`Self::run_to_end`], for a caller that must know whether the script has begun. If it has, the inner result
    /// is the script's own.
    ///
    /// # Errors
    /// The machine has not answered, so the script may still begin.
    pub(crate) async fn deliver(
        &self,
        purpose: &str,
        script: &ShellScript,
    ) -> Result<Result<ScriptOutput, Failure>, Failure> {
        self.pipe_to_shell(purpose, script, OnCancel::KeepRunning).await
    }

    async fn pipe_to_shell(
        &self,
        purpose: &str,
        script: &ShellScript,
        on_cancel: OnCancel,
    ) -> Result<Result<ScriptOutput, Failure>, Failure> {
        let command = format!("{} sh", self.reach);
        let record = RecordedCommand::begin_script(&self.host, purpose, &command, script);
        let text = script.text();
        let output = log_in(|| async {
            collect_answer(detached_shell(&command).kill_on_drop(on_cancel == OnCancel::Kill), text.as_bytes()).await
        })
        .await;
        record.end(&output);

        let output = output.map_err(|error| self.describe_unreachable(error.to_string()))?;
        match ScriptOutput::parse(&output.stdout) {
            Some(parsed) if output.status.success() => Ok(Ok(parsed)),
            Some(parsed) => {
                let failure =
                    Failure::failed(format!("a command on {} has failed", self.host)).whys(error_lines(&output));
                let user = parsed.text("user");
                // In a container root is not needed, and may not be available.
                if self.is_container() || user == "root" {
                    return Ok(Err(failure));
                }
                let advice =
                    format!("it ran as the user {user}: have `reach` run commands as root, for example with sudo");
                Ok(Err(failure.next(advice)))
            }
            None => Err(self.describe_unreachable(error_lines(&output).join(" "))),
        }
    }

    /// Copies a file of this machine to the plain path `to`, whose folder must exist. The caller checks that all of it
    /// has arrived.
    ///
    /// # Errors
    /// The machine can't be reached, or the file can't be read or written.
    pub(crate) async fn upload(&self, from: &Path, to: &str) -> Result<(), Failure> {
        let failed = || Failure::failed(format!("{} was not copied to {}:{to}", from.display(), self.host));
        // Over ssh we use dd, because ssh would split a quoted command again. In a container we use cat, because
        // containerd ends the input of a command that closes its output, as dd does.
        let copy =
            if self.is_container() { format!("sh -c 'cat >{to} && true'") } else { format!("dd of={to} bs=1048576") };
        let command = format!("{} {copy}", self.reach);

        let record = RecordedCommand::begin(&self.host, "copy this program there", &command);
        let copying = log_in(|| async {
            let mut shell = detached_shell(&command);
            collect_answer_from(shell.stdin(std::fs::File::open(from)?).kill_on_drop(true), &[]).await
        });
        let timed_out = |_| {
            failed().why(format!("that took more than {} s", UPLOAD_TIMEOUT.as_secs())).next("check the connection")
        };
        let output = timeout(UPLOAD_TIMEOUT, copying).await.map_err(timed_out)?;
        record.end(&output);

        let output = output.map_err(|error| failed().because(&error))?;
        if output.status.success() {
            Ok(())
        } else {
            Err(failed()
                .whys(error_lines(&output))
                .next("check the free space there, and that `reach` runs commands as root"))
        }
    }

    fn describe_unreachable(&self, why: String) -> Failure {
        let failure = Failure::failed(format!("{} can't be reached", self.host));
        if why.contains("must have a tty") {
            let advice = "sudo has `requiretty` there: add `Defaults:USER !requiretty` for your user to its sudoers";
            return failure.why(why).next(advice);
        }
        failure.why(why).next(format!(
            "check that name; then make this work without a password, or change `reach`: {} id",
            self.reach
        ))
    }
}

/// Runs a command that logs in to a machine, and repeats it if sshd has turned it away.
async fn log_in<F: Future<Output = io::Result<Output>>>(run: impl Fn() -> F) -> io::Result<Output> {
    let mut failures = 0;
    loop {
        LOGINS.wait_for_turn().await;
        let output = run().await?;
        let has_begun = output.status.success() || !output.stdout.is_empty();
        if has_begun || !LOGINS.wait_for_retry(&String::from_utf8_lossy(&output.stderr), &mut failures).await {
            return Ok(output);
        }
    }
}

/// What a command has written to stderr, or else how it has ended.
fn error_lines(output: &Output) -> Vec<String> {
    let stderr = String::from_utf8_lossy(&output.stderr);
    match stderr.trim() {
        "" => vec![format!("it ended with {}", output.status)],
        stderr => stderr.lines().take(ERROR_LINES_MAX).map(|line| format!("{line:.2000}")).collect(),
    }
}

#[cfg(test)]
mod on_files {
    use metadata_core::shell_command;

    use super::*;

    #[tokio::test]
    async fn nothing_of_a_script_runs_unless_all_of_it_has_arrived() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("touched");
        let script = ShellScript::new("").then(shell_command!("touch {}", file)).then(shell_command!("true"));
        for (missing, has_run) in [(13, false), (20, false), (0, true)] {
            let machine = RemoteMachine::new(&format!("head -c {} |", script.text().len() - missing), "b1").unwrap();
            assert_eq!((machine.run("test", &script).await.is_ok(), file.exists()), (has_run, has_run), "{missing}");
        }
    }
}
