//! The client's side of the socket.

use std::io;
use std::path::Path;
use std::time::Duration;

use diagnostics::{Failure, FailureCode, NextStep, OperatorAction};
use serde::de::DeserializeOwned;
use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, BufReader};
use tokio::net::UnixStream;
use tokio::time::timeout;

use crate::audit::operator;
use crate::message::{
    ANSWER_BYTES_MAX, ControlRequest, ControlResponse, RequestProgress, SignedRequest, describe_unreadable, from_line,
    to_line,
};
use crate::socket;

/// A controller that sends nothing for this long is hung or dead, because it reports every second while it works.
const SILENCE_MAX: Duration = Duration::from_secs(30);
/// Every message begins with its version.
const MESSAGE_START: &[u8] = b"{\"v\":";
/// How many lines that are not messages are skipped, such as the greeting of a login shell.
const GREETING_LINES_MAX: usize = 1000;

/// Sends a request to the controller that holds a data directory. `None` when no process listens there.
///
/// # Errors
/// The controller's own failure; or it stopped answering, and then it is unknown whether it did what was asked.
pub async fn ask<T: DeserializeOwned>(
    data_dir: &Path,
    request: &ControlRequest,
    progress: impl FnMut(RequestProgress),
) -> Result<Option<T>, Failure> {
    let Some(stream) = connect(data_dir).await? else { return Ok(None) };
    let answer = ask_over(stream, request, progress).await;
    let status = NextStep::by(OperatorAction::ShowStatusOf(data_dir.to_owned()), "check whether it still runs");
    answer.map(Some).map_err(|no_answer| no_answer.into_failure(status))
}

/// Connects to the socket of a data directory. `None` when no process listens there.
///
/// # Errors
/// The socket can't be opened.
pub async fn connect(data_dir: &Path) -> Result<Option<UnixStream>, Failure> {
    let socket = socket::find(data_dir);
    match UnixStream::connect(&socket).await {
        Ok(stream) => Ok(Some(stream)),
        Err(error) if means_no_listener(&error) => Ok(None),
        Err(error) => Err(Failure::failed(format!("can't open the control socket {}", socket.display()))
            .because_of(error)
            .next("run this as the user who runs the controller")),
    }
}

/// Why there is no answer.
#[derive(Debug)]
pub enum NoAnswer {
    /// The connection ended before the answer came, with the reason. Whether the request was carried out is unknown.
    Lost(String),
    /// The controller's own failure.
    Failed(Failure),
}

impl From<Failure> for NoAnswer {
    fn from(failure: Failure) -> Self {
        Self::Failed(failure)
    }
}

impl NoAnswer {
    /// The failure for an operator. `next` is what to do if the connection was lost.
    fn into_failure(self, next: NextStep) -> Failure {
        match self {
            Self::Failed(failure) => failure,
            Self::Lost(reason) => Failure::failed("the connection to the controller was lost before it answered")
                .classify(FailureCode::OutcomeUnknown)
                .why(reason)
                .next(next),
        }
    }
}

/// Sends a request over a stream that ends at a controller's socket.
///
/// # Errors
/// There is no answer.
pub async fn ask_over<T: DeserializeOwned>(
    stream: impl AsyncRead + AsyncWrite,
    request: &ControlRequest,
    mut progress: impl FnMut(RequestProgress),
) -> Result<T, NoAnswer> {
    let lost = |error: io::Error| NoAnswer::Lost(error.to_string());
    // Keep the writing half open until the answer has come, because the controller treats EOF as a disconnect.
    let (reader, mut writer) = tokio::io::split(Box::pin(stream));
    let line = to_line(&SignedRequest { operator: Some(operator()), request })?;
    match async { writer.write_all(&line).await.and(writer.flush().await) }.await {
        // The other end may have answered and closed without reading the request.
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => {}
        written => written.map_err(lost)?,
    }

    let mut reader = BufReader::new(reader);
    let mut greeting_lines = 0;
    let limit = u64::try_from(ANSWER_BYTES_MAX).unwrap_or(u64::MAX);
    loop {
        let mut line = Vec::new();
        let read = timeout(SILENCE_MAX, (&mut reader).take(limit).read_until(b'\n', &mut line)).await;
        let silent = |_| NoAnswer::Lost(format!("it sent nothing for {} s", SILENCE_MAX.as_secs()));
        read.map_err(silent)?.map_err(lost)?;
        if line.last() != Some(&b'\n') {
            return Err(NoAnswer::Lost("the connection ended".to_owned()));
        }

        // A login shell on the way may print a greeting first, with or without a line break.
        let Some(start) = line.windows(MESSAGE_START.len()).position(|window| window == MESSAGE_START) else {
            greeting_lines += 1;
            if greeting_lines > GREETING_LINES_MAX {
                return Err(NoAnswer::Lost("it does not speak the control protocol".to_owned()));
            }
            continue;
        };

        let answer: ControlResponse = from_line(&line[start..])?;
        if let ControlResponse::Working { progress: Some(report) } = &answer {
            progress(report.clone());
        }
        if let Some(result) = answer.into_result() {
            return serde_json::from_value(result?).map_err(|error| {
                // Other errors quote a value, which may be a secret.
                let error = error.to_string();
                let reason =
                    if error.starts_with("missing field") { error } else { "a field has another type".to_owned() };
                describe_unreadable("the controller's answer can't be read", reason).into()
            });
        }
    }
}

/// Whether a controller listens on the socket of `path`, or of one of the two directories above it.
pub async fn is_held(path: &Path) -> bool {
    for dir in path.ancestors().take(3) {
        if UnixStream::connect(socket::find(dir)).await.is_ok() {
            return true;
        }
    }
    false
}

/// Whether no process listens, because there is no socket or its process is dead.
fn means_no_listener(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::ConnectionRefused | io::ErrorKind::NotADirectory)
}
