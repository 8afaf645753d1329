//! The connection to one controller: a login on its machine, which runs `zk2kraft controller connect`.

use std::io;
use std::process::Stdio;
use std::time::Duration;

use control_protocol::{ControlRequest, NoAnswer, RequestProgress, ask_over};
use diagnostics::Failure;
use metadata_core::id::NodeId;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, join};
use tokio::process::{Child, Command};
use tokio::time::timeout;

use crate::machine::{LOGINS, RecordedCommand, expand_reach};
use crate::setup::MigrationFile;

/// How long a machine may take to answer: a login with ssh can be slow.
const REMOTE_STATUS_TIMEOUT: Duration = Duration::from_secs(30);

/// How long to read the errors of a command that has failed.
const STDERR_TIMEOUT: Duration = Duration::from_secs(2);

/// How much of those errors is read.
const STDERR_BYTES_MAX: u64 = 4096;

/// One controller of `zk2kraft.toml`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RemoteController {
    host: String,
    command: String,
}

impl RemoteController {
    pub(crate) fn new(file: &MigrationFile, id: NodeId, host: &str) -> Self {
        let login = expand_reach(&file.reach, host);
        let data_dir = file.controllers.data_dir(id);
        let command = format!("{login} {} controller connect --data-dir {data_dir}", file.controllers.program);
        Self { host: host.to_owned(), command }
    }

    pub(super) fn host(&self) -> &str {
        &self.host
    }

    /// # Errors
    /// The controller's own failure; or there is no answer, and then it is unknown whether it did what was asked.
    pub(crate) async fn ask<T: DeserializeOwned>(&self, request: &ControlRequest) -> Result<T, Failure> {
        self.ask_with_progress(request, |_| {}).await
    }

    pub(super) async fn ask_with_progress<T: DeserializeOwned>(
        &self,
        request: &ControlRequest,
        progress: impl FnMut(RequestProgress),
    ) -> Result<T, Failure> {
        let purpose = format!("send the controller the request `{}`", name_request(request));
        let record = RecordedCommand::begin(&self.host, &purpose, &self.command);
        let answer = ask_remote(&self.host, &self.command, request, progress).await;
        let result = if answer.is_ok() { "succeeded" } else { "failed" };
        record.end_with(result);
        answer
    }
}

/// The name of a request without its fields, which may be long.
fn name_request(request: &ControlRequest) -> String {
    format!("{request:?}").chars().take_while(char::is_ascii_alphanumeric).collect()
}

async fn ask_remote<T: DeserializeOwned>(
    host: &str,
    command: &str,
    request: &ControlRequest,
    mut progress: impl FnMut(RequestProgress),
) -> Result<T, Failure> {
    let mut failures = 0;
    loop {
        LOGINS.wait_for_turn().await;
        let (stream, mut child) =
            start(command).map_err(|error| Failure::failed(format!("can't run {command}")).because(&error))?;
        let answer = match request {
            ControlRequest::Status => timeout(REMOTE_STATUS_TIMEOUT, ask_over(stream, request, &mut progress)).await,
            _ => Ok(ask_over(stream, request, &mut progress).await),
        };

        return match answer {
            Ok(Ok(answer)) => Ok(answer),
            Ok(Err(NoAnswer::Failed(failure))) => Err(failure),
            Ok(Err(NoAnswer::Lost(reason))) => {
                let stderr = read_stderr(&mut child).await;
                if LOGINS.wait_for_retry(&stderr, &mut failures).await {
                    continue;
                }

                let failure = describe_no_answer(host, command, &reason, stderr);
                if !request.survives_disconnect() {
                    return Err(failure);
                }
                Err(failure
                    .why("it may still have carried out the request: `zk2kraft status` shows whether it did")
                    .next("if that controller has died, another one will soon be elected: run the same command again"))
            }
            Err(_) => {
                let reason = format!("there was no answer within {} s", REMOTE_STATUS_TIMEOUT.as_secs());
                Err(describe_no_answer(host, command, &reason, String::new()))
            }
        };
    }
}

fn describe_no_answer(host: &str, command: &str, reason: &str, stderr: String) -> Failure {
    let failure = Failure::failed(format!("the controller at {host} did not answer")).why(reason);
    let failure = if stderr.is_empty() { failure } else { failure.whys(stderr.lines().map(str::to_owned)) };
    failure.next(format!(
        "try this command, which should print nothing, and keep running until you press Ctrl-C: {command}"
    ))
}

/// What a command has written to stderr.
async fn read_stderr(child: &mut Child) -> String {
    let mut bytes = Vec::new();
    if let Some(stderr) = child.stderr.take() {
        // The command may keep stderr open after it has failed, hence the timeout.
        _ = timeout(STDERR_TIMEOUT, stderr.take(STDERR_BYTES_MAX).read_to_end(&mut bytes)).await;
    }
    String::from_utf8_lossy(&bytes).trim().to_owned()
}

/// Starts a command, with its standard input and output as one stream. It is killed when the child is dropped.
fn start(command: &str) -> io::Result<(impl AsyncRead + AsyncWrite, Child)> {
    let mut shell = Command::new("sh");
    shell.args(["-c", command]).kill_on_drop(true);
    let mut child = shell.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
    match (child.stdout.take(), child.stdin.take()) {
        (Some(output), Some(input)) => Ok((join(output, input), child)),
        _ => Err(io::Error::other("it has no pipes")),
    }
}
