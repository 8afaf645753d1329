//! The controller's side of the socket.

use std::path::Path;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use control_protocol::{
    BoundSocket, ControlRequest, ControlResponse, REQUEST_BYTES_MAX, RequestProgress, SignedRequest, bind_socket,
    from_line, to_line,
};
use diagnostics::{Failure, FailureCode};
use serde_json::Value;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::unix::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::{Semaphore, mpsc, watch};
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::{interval, timeout};

use crate::audit::AuditLog;

/// How long a client may take to send its request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// A client that does not read its answer for this long is considered gone.
const WRITE_TIMEOUT: Duration = Duration::from_secs(30);
/// How often a waiting client gets a `Working` response.
const WORKING_INTERVAL: Duration = Duration::from_secs(1);
/// How long open requests may delay the end of the server.
pub(crate) const FINISH_MAX: Duration = Duration::from_secs(10);
/// How many connections are served at a time; a further client is told to try again later.
const CONNECTIONS_MAX: usize = 32;
/// How long to pause after a connection could not be accepted.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Reports the progress of a request. Cheap to clone, and works without a receiver.
#[derive(Debug, Clone)]
pub struct ProgressReporter(mpsc::Sender<RequestProgress>);

impl ProgressReporter {
    /// A reporter, and the receiver of its reports. New reports are dropped while the channel is full.
    pub fn new() -> (Self, mpsc::Receiver<RequestProgress>) {
        let (sender, receiver) = mpsc::channel(16);
        (Self(sender), receiver)
    }

    /// Reports that `done` of `total` (if known) are done.
    pub fn report(&self, done: u64, total: Option<u64>, unit: &str) {
        // If the channel is full, the client reads slowly, and a later report will do. If it is closed, the client has
        // gone.
        drop(self.0.try_send(RequestProgress { done, total, unit: unit.to_owned() }));
    }

    /// Whether the client has disconnected.
    pub(crate) fn client_has_gone(&self) -> bool {
        self.0.is_closed()
    }
}

/// Answers requests.
#[async_trait]
pub trait ControlHandler: Send + Sync + 'static {
    /// Carries out a request. The future is dropped if the client disconnects, unless [`ControlRequest::survives_disconnect`].
    ///
    /// # Errors
    /// The failure that the client gets instead.
    async fn handle(&self, request: ControlRequest, reporter: &ProgressReporter) -> Result<Value, Failure>;
}

/// Listens on the socket of a data directory. Dropping it ends all conversations and removes the socket.
#[derive(Debug)]
pub struct ControlServer {
    task: JoinHandle<()>,
    finish: watch::Sender<bool>,
    _socket: BoundSocket,
}

impl ControlServer {
    /// Starts to listen. Must be called by the owner of the directory's lock, within a tokio runtime.
    ///
    /// # Errors
    /// The socket can't be created.
    pub fn start(data_dir: &Path, handler: Arc<dyn ControlHandler>) -> Result<Self, Failure> {
        let (listener, socket) = bind_socket(data_dir)?;
        let (finish, finishing) = watch::channel(false);
        Ok(Self {
            task: tokio::spawn(accept(listener, handler, AuditLog::of(data_dir), finishing)),
            finish,
            _socket: socket,
        })
    }

    /// Accepts no more requests, and returns once the open ones are answered, or after ten seconds.
    pub async fn finish(mut self) {
        self.finish.send_replace(true);
        if timeout(FINISH_MAX, &mut self.task).await.is_err() {
            tracing::warn!("the controller stopped before it had answered every request");
        }
    }
}

impl Drop for ControlServer {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn accept(
    listener: UnixListener,
    handler: Arc<dyn ControlHandler>,
    audit: AuditLog,
    mut finishing: watch::Receiver<bool>,
) {
    let connection_permits = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    // The conversations end with this task.
    let mut conversations = JoinSet::new();
    loop {
        let accepted = tokio::select! {
            accepted = listener.accept() => accepted,
            Some(_) = conversations.join_next() => continue,
            _ = finishing.wait_for(|finish| *finish) => break,
        };
        let stream = match accepted {
            Ok((stream, _)) => stream,
            Err(error) => {
                tracing::warn!("the control socket can't accept a connection: {error}");
                tokio::time::sleep(ACCEPT_PAUSE).await;
                continue;
            }
        };
        let Ok(permit) = Arc::clone(&connection_permits).try_acquire_owned() else {
            refuse_as_busy(&stream);
            continue;
        };

        let handler = Arc::clone(&handler);
        let audit = audit.clone();
        conversations.spawn(async move {
            serve_connection(stream, handler.as_ref(), &audit).await;
            drop(permit);
        });
    }

    // Let the open requests finish.
    while conversations.join_next().await.is_some() {}
}

fn refuse_as_busy(stream: &UnixStream) {
    let busy = Failure::failed("the controller is serving too many other clients")
        .classify(FailureCode::ControllerBusy)
        .next("try again later");
    // Written at once or not at all, so that other clients don't have to wait.
    if let Ok(line) = to_line(&ControlResponse::failed(&busy)) {
        drop(stream.try_write(&line));
    }
}

/// Answers one request. A failed connection affects only its own client.
async fn serve_connection(stream: UnixStream, handler: &dyn ControlHandler, audit: &AuditLog) {
    let (reader, mut writer) = stream.into_split();
    let mut reader = BufReader::new(reader);
    let request = match timeout(REQUEST_TIMEOUT, read_request(&mut reader)).await {
        Ok(request) => request,
        Err(_) => Err(Failure::failed(format!("no request came within {} s", REQUEST_TIMEOUT.as_secs()))),
    };

    let answer = match request {
        Ok(Some(request)) => match handle_with_progress(request, handler, audit, &mut reader, &mut writer).await {
            Some(answer) => answer,
            None => return,
        },
        // The client only checked whether the controller is running.
        Ok(None) => return,
        Err(failure) => ControlResponse::failed(&failure),
    };
    send(&mut writer, &answer).await;
}

async fn read_request(reader: &mut BufReader<OwnedReadHalf>) -> Result<Option<SignedRequest<ControlRequest>>, Failure> {
    let mut line = Vec::new();
    let limit = u64::try_from(REQUEST_BYTES_MAX).unwrap_or(u64::MAX);
    let read = reader.take(limit).read_until(b'\n', &mut line).await;
    read.map_err(|error| Failure::failed("the request can't be read").because(&error))?;
    match line.last() {
        None => Ok(None),
        Some(b'\n') => from_line(&line).map(Some),
        Some(_) if line.len() >= REQUEST_BYTES_MAX => {
            Err(Failure::failed(format!("the request is longer than {REQUEST_BYTES_MAX} bytes")).next("split it"))
        }
        Some(_) => Err(Failure::failed("the request ends before its line does")),
    }
}

/// Has `handler` carry out a request, and sends its progress to the client meanwhile. Returns the final response, or
/// `None` if the client has disconnected before it.
async fn handle_with_progress(
    SignedRequest { operator, request }: SignedRequest<ControlRequest>,
    handler: &dyn ControlHandler,
    audit: &AuditLog,
    reader: &mut BufReader<OwnedReadHalf>,
    writer: &mut OwnedWriteHalf,
) -> Option<ControlResponse> {
    let (reporter, mut reports) = ProgressReporter::new();
    let survives_disconnect = request.survives_disconnect();
    let mut handling = pin!(audit.record_around(operator, &request, handler.handle(request.clone(), &reporter)));

    let mut working = interval(WORKING_INTERVAL);
    let mut progress = None;
    loop {
        tokio::select! {
            biased;
            result = &mut handling => {
                let response = match result {
                    Ok(result) => ControlResponse::Done { result },
                    Err(failure) => ControlResponse::failed(&failure),
                };
                return Some(response);
            }
            Some(report) = reports.recv() => progress = Some(report),
            // A client sends nothing after its request, so this is the end of the connection.
            _ = reader.fill_buf() => break,
            _ = working.tick() => {
                if !send(writer, &ControlResponse::Working { progress: progress.take() }).await {
                    break;
                }
            }
        }
    }

    // Closing the channel lets a handler that keeps running see that its client has gone.
    drop(reports);
    if survives_disconnect && let Err(failure) = handling.await {
        tracing::warn!("a request failed after its client had disconnected: {failure}");
    }
    None
}

/// Sends a line. Returns whether it was written.
async fn send(writer: &mut OwnedWriteHalf, answer: &ControlResponse) -> bool {
    let line = match to_line(answer) {
        Ok(line) => line,
        Err(failure) => {
            tracing::warn!("an answer was not sent: {failure}");
            return false;
        }
    };
    matches!(timeout(WRITE_TIMEOUT, writer.write_all(&line)).await, Ok(Ok(())))
}
