//! One connection of one session, on its own thread and small runtime.
//!
//! The client of the crate `zookeeper-client` reconnects by itself, and then sends the requests that were issued while
//! it was disconnected, although earlier ones were lost. To keep the order, a lost connection must end permanently,
//! together with everything that is queued on it. The crate offers no way to stop its task, but the task lives on the
//! runtime on which it was started. So each connection gets its own runtime, which is dropped at the first sign of a
//! loss.
//!
//! That sign is always seen before anything can be sent on a new connection. The runtime has one thread and polls
//! [`serve`] after every poll of a task (`event_interval(1)`). The crate's task announces the loss and then has to wait
//! for a new socket at least once; before it runs again, [`serve`] has returned and the runtime is gone.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tokio::runtime::{self, Handle, Runtime};
use tokio::sync::{oneshot, watch};
use tokio::time::{Instant, sleep_until, timeout, timeout_at};
use zookeeper_client as zk;

use super::generation::{OldestGeneration, ServerGeneration};
use super::{diagnose, translator};
#[cfg(not(feature = "tls"))]
use crate::config::TLS_MISSING;
use crate::config::ZkClientConfig;
use crate::{ConnectError, SessionState, UnknownCause, ZkError};

/// The pause after an unsuccessful round through all servers. It doubles up to the larger value, which is well below
/// any session timeout, because a client that reconnects too late finds its session expired. (The crate's own pause
/// doubles without a limit.)
const RETRY_PAUSE: Duration = Duration::from_millis(100);
const RETRY_PAUSE_MAX: Duration = Duration::from_millis(800);

/// How long closing a session that is not needed may take.
const UNUSED_SESSION_CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// What the owner requests from the connection's thread.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum LinkCommand {
    Serve,
    /// Let the crate end the session after everything that is queued.
    Close,
    /// Stop immediately and send nothing more.
    Abandon,
}

/// A connection, as seen by its owner and by the futures of its requests.
pub(super) struct ServerLink {
    client: Mutex<ClientSlot>,
    state: watch::Sender<SessionState>,
    control: watch::Sender<LinkCommand>,
    /// How the connection's thread ended; `None` while it runs. Once this is set, nothing more is sent.
    finished: watch::Sender<Option<SessionState>>,
    servers: String,
}

/// The link's own reference to the client. When the last reference is dropped, the crate ends the session in ZooKeeper.
/// So it is dropped to close the session, and kept if the session is to be resumed.
enum ClientSlot {
    /// Requests can be issued.
    Open(Arc<zk::Client>),
    /// No more requests can be issued, but the session continues.
    Kept {
        _client: Arc<zk::Client>,
    },
    Gone,
}

/// A link that was just opened.
pub(super) struct OpenedLink {
    pub(super) link: Arc<ServerLink>,
    /// The connection's own runtime, for tasks that must not outlive it.
    pub(super) runtime: Handle,
    pub(super) session: zk::SessionInfo,
    pub(super) session_timeout: Duration,
    pub(super) generation: ServerGeneration,
}

/// Why no link could be opened.
#[derive(Debug)]
pub(super) enum OpenError {
    /// The session that was to be resumed has expired.
    Expired,
    Connect(ConnectError),
}

impl ServerLink {
    fn new(client: Arc<zk::Client>, servers: String) -> Self {
        Self {
            client: Mutex::new(ClientSlot::Open(client)),
            state: watch::Sender::new(SessionState::Connected),
            control: watch::Sender::new(LinkCommand::Serve),
            finished: watch::Sender::new(None),
            servers,
        }
    }

    fn slot(&self) -> MutexGuard<'_, ClientSlot> {
        self.client.lock()
    }

    /// The client, while the link is connected.
    pub(super) fn client(&self) -> Option<Arc<zk::Client>> {
        match &*self.slot() {
            ClientSlot::Open(client) => Some(Arc::clone(client)),
            ClientSlot::Kept { .. } | ClientSlot::Gone => None,
        }
    }

    pub(super) fn state(&self) -> SessionState {
        *self.state.borrow()
    }

    pub(super) fn states(&self) -> watch::Receiver<SessionState> {
        self.state.subscribe()
    }

    /// Changes the state to `end` if it is still `Connected`, and returns whether it was.
    fn end(&self, end: SessionState) -> bool {
        self.state.send_if_modified(|state| {
            let is_connected = *state == SessionState::Connected;
            if is_connected {
                *state = end;
            }
            is_connected
        })
    }

    /// Ends without sending anything more, so that the session can be resumed.
    fn abandon(&self, end: SessionState) {
        let mut slot = self.slot();
        if let ClientSlot::Open(client) = &*slot {
            *slot = ClientSlot::Kept { _client: Arc::clone(client) };
        }
        drop(slot);
        self.end(end);
        self.control.send_replace(LinkCommand::Abandon);
    }

    /// Ends the session in ZooKeeper too, if connected.
    pub(super) fn close(&self) {
        if self.end(SessionState::Closed) {
            self.control.send_if_modified(|control| {
                let serving = *control == LinkCommand::Serve;
                if serving {
                    *control = LinkCommand::Close;
                }
                serving
            });
            let client = std::mem::replace(&mut *self.slot(), ClientSlot::Gone);
            drop(client);
        }
    }

    /// Waits until the thread has ended, so that nothing more is sent. Returns how it ended; `Closed` only if the
    /// server confirmed the end of the session.
    pub(super) async fn wait_until_finished(&self) -> SessionState {
        let mut finished = self.finished.subscribe();
        match finished.wait_for(Option::is_some).await.map(|end| *end) {
            Ok(Some(end)) => end,
            // The sender is our own field, so it can't be gone.
            Ok(None) | Err(_) => SessionState::Lost,
        }
    }

    /// The error for requests that are not answered, or not even issued, because the link has ended.
    pub(super) fn refusal(&self) -> ZkError {
        let cause = match self.state() {
            SessionState::Connected | SessionState::Lost => UnknownCause::ConnectionLost,
            SessionState::Expired => UnknownCause::SessionExpired,
            SessionState::AuthFailed => UnknownCause::AuthFailed,
            SessionState::Closed => UnknownCause::Closed,
        };
        ZkError::unknown(cause, format!("no answer from {} before the connection ended", self.servers))
    }

    /// Returns `answer` to the caller. If its outcome is unknown, the link is ended first, so that no later request can
    /// be issued.
    pub(super) fn settle<T>(&self, answer: Result<T, ZkError>) -> Result<T, ZkError> {
        match answer {
            Err(ZkError::Unknown { cause, detail }) => {
                let ended_before = self.state() != SessionState::Connected;
                let end = match cause {
                    UnknownCause::ConnectionLost => SessionState::Lost,
                    UnknownCause::SessionExpired => SessionState::Expired,
                    UnknownCause::AuthFailed => SessionState::AuthFailed,
                    UnknownCause::Closed => SessionState::Closed,
                };
                self.abandon_unless_closing(end);
                // If the link has ended, its reason is more helpful than the crate's error for a dropped request.
                if ended_before {
                    return Err(self.refusal());
                }
                Err(ZkError::Unknown { cause, detail })
            }
            known => known,
        }
    }

    fn abandon_unless_closing(&self, end: SessionState) {
        if self.state() != SessionState::Closed {
            self.abandon(end);
        }
    }
}

/// Opens a link for a new session, or resumes `session`. It uses only requests that the server knows.
pub(super) async fn open(
    config: Arc<ZkClientConfig>,
    oldest: Arc<OldestGeneration>,
    session: Option<zk::SessionInfo>,
) -> Result<OpenedLink, OpenError> {
    let (opened, answer) = oneshot::channel();
    let failed = |reason: String| OpenError::Connect(ConnectError::Config(reason));
    std::thread::Builder::new()
        .name("zookeeper-session".to_owned())
        .spawn(move || run(&config, &oldest, session, opened))
        .map_err(|error| failed(format!("can't start a thread for the ZooKeeper session: {error}")))?;
    answer.await.unwrap_or_else(|_| Err(failed("the thread of the ZooKeeper session ended early".to_owned())))
}

/// Connects on a new runtime, and probes the server's generation. If the server is older than assumed, it has closed
/// the connection, so this starts over on another runtime with the older generation. A new session that was opened on
/// the closed connection is left to expire.
fn connect_and_probe_generation(
    config: &ZkClientConfig,
    oldest: &OldestGeneration,
    session: Option<&zk::SessionInfo>,
) -> Result<(Runtime, zk::Client, ServerGeneration), EstablishError> {
    loop {
        let runtime = runtime::Builder::new_current_thread().enable_all().event_interval(1).build();
        let runtime = runtime
            .map_err(|error| EstablishError::Config(format!("can't start a runtime for the session: {error}")))?;
        let generation = oldest.get();
        let client = runtime.block_on(establish(config, generation, session.cloned()))?;
        match runtime.block_on(async { timeout(config.connection_timeout, generation.find_older(&client)).await }) {
            Ok(None) => return Ok((runtime, client, generation)),
            Ok(Some(older)) => oldest.lower_to(older),
            Err(_) => {
                drop(runtime);
                return Err(EstablishError::Timeout);
            }
        }
        // The runtime is dropped before the client, so that no task is left that would end the session.
        drop(runtime);
    }
}

/// The main function of the connection's thread.
fn run(
    config: &ZkClientConfig,
    oldest: &OldestGeneration,
    session: Option<zk::SessionInfo>,
    opened: oneshot::Sender<Result<OpenedLink, OpenError>>,
) {
    let (runtime, client, generation) = match connect_and_probe_generation(config, oldest, session.as_ref()) {
        Ok((runtime, client, generation)) => (runtime, Arc::new(client), generation),
        Err(error) => {
            // The caller may be gone.
            _ = opened.send(Err(to_open_error(error, config)));
            return;
        }
    };

    let link = Arc::new(ServerLink::new(Arc::clone(&client), config.connect.to_string()));
    let states = client.state_watcher();
    let answer = OpenedLink {
        link: Arc::clone(&link),
        runtime: runtime.handle().clone(),
        session: client.session().clone(),
        session_timeout: client.session_timeout(),
        generation,
    };
    // From here on only the link and the requests hold the client: the crate ends the session when they drop it.
    drop(client);
    if opened.send(Ok(answer)).is_err() {
        link.close();
    }

    let end = runtime.block_on(serve(&link, states, config.request_timeout));

    // The order matters. Requests that are dropped with the runtime must find the reason, and the client may only be
    // dropped when no task is left that would end the session.
    link.end(end);
    drop(runtime);
    let client = std::mem::replace(&mut *link.slot(), ClientSlot::Gone);
    drop(client);
    link.finished.send_replace(Some(end));
    tracing::debug!(servers = %config.connect, ?end, "ZooKeeper connection ended");
}

/// Waits for the end of the connection and returns its reason. The crate's tasks run meanwhile.
async fn serve(link: &ServerLink, mut states: zk::StateWatcher, close_timeout: Duration) -> SessionState {
    if states.peek_state() != zk::SessionState::SyncConnected {
        return SessionState::Lost;
    }
    let mut control = link.control.subscribe();
    control.mark_changed();
    let mut close_deadline = None;
    loop {
        tokio::select! {
            biased;
            state = states.changed() => return match state {
                zk::SessionState::Closed => SessionState::Closed,
                zk::SessionState::Expired => SessionState::Expired,
                zk::SessionState::AuthFailed => SessionState::AuthFailed,
                // Even "connected" means a loss, because it would be another connection.
                _ => SessionState::Lost,
            },
            changed = control.changed() => match (changed.is_ok(), *control.borrow()) {
                (true, LinkCommand::Serve) => {}
                (true, LinkCommand::Close) => close_deadline = Some(Instant::now() + close_timeout),
                (true, LinkCommand::Abandon) | (false, _) => return SessionState::Lost,
            },
            () = sleep_until(close_deadline.unwrap_or_else(Instant::now)), if close_deadline.is_some() => {
                return SessionState::Lost;
            }
        }
    }
}

/// An error while connecting, before it is turned into a message.
enum EstablishError {
    Expired,
    Timeout,
    AuthFailed(String),
    NoChroot,
    Config(String),
}

/// Opens a session, or resumes `session`, and retries until the connection timeout. For a new session it also checks
/// that the chroot exists.
async fn establish(
    config: &ZkClientConfig,
    generation: ServerGeneration,
    session: Option<zk::SessionInfo>,
) -> Result<zk::Client, EstablishError> {
    let servers = match generation {
        ServerGeneration::Current | ServerGeneration::V3_5 => {
            Vec::from_iter(config.connect.servers().iter().map(ToString::to_string)).join(",")
        }
        ServerGeneration::V3_4 => translator::listen(&config.connect).await.map_err(|error| {
            EstablishError::Config(format!("ZooKeeper 3.4 needs a port of the loopback interface: {error}"))
        })?,
    };
    let deadline = Instant::now() + config.connection_timeout;
    let resumed = session.is_some();
    let attempt = async || match connect_once(config, &servers, session.clone()).await {
        Ok(client) => Ok(Some(client)),
        Err(AttemptError::Config(reason)) => Err(EstablishError::Config(reason)),
        Err(AttemptError::Zk(error)) => match error {
            zk::Error::SessionExpired if resumed => Err(EstablishError::Expired),
            zk::Error::AuthFailed => Err(EstablishError::AuthFailed(error.to_string())),
            zk::Error::BadArguments(reason) => Err(EstablishError::Config((*reason).to_owned())),
            other => {
                tracing::debug!(servers = %config.connect, %other, "no ZooKeeper session yet");
                Ok(None)
            }
        },
    };
    let client = retry_until(deadline, attempt).await?;

    // The crate gets the chroot separately, because it would split a connect string at the commas in a chroot too.
    let chroot = config.connect.chroot();
    if chroot.is_empty() {
        return Ok(client);
    }
    let client = client.chroot(chroot).map_err(|_| EstablishError::Config("the chroot is not a valid path".into()))?;

    // If the chroot is missing, every path fails with "no such node", so check it now.
    if resumed {
        return Ok(client);
    }
    match timeout_at(deadline, client.check_stat("/")).await {
        Err(_) => Err(EstablishError::Timeout),
        Ok(Ok(None)) => {
            let mut states = client.state_watcher();
            drop(client);
            // This only ends the session sooner: otherwise it expires by itself.
            _ = timeout(UNUSED_SESSION_CLOSE_TIMEOUT, states.changed()).await;
            Err(EstablishError::NoChroot)
        }
        // We may not read it, or the connection is lost again: later requests will report that.
        Ok(Ok(Some(_)) | Err(_)) => Ok(client),
    }
}

/// Repeats `attempt`, with a growing pause, until it returns a value or an error, or the deadline has passed.
async fn retry_until<T>(
    deadline: Instant,
    mut attempt: impl AsyncFnMut() -> Result<Option<T>, EstablishError>,
) -> Result<T, EstablishError> {
    let mut pause = RETRY_PAUSE;
    loop {
        if let Some(value) = timeout_at(deadline, attempt()).await.map_err(|_| EstablishError::Timeout)?? {
            return Ok(value);
        }
        sleep_until(deadline.min(Instant::now() + pause)).await;
        // A timeout only ends an attempt that waits, and without a route each attempt fails at once.
        if Instant::now() >= deadline {
            return Err(EstablishError::Timeout);
        }
        pause = RETRY_PAUSE_MAX.min(pause * 2);
    }
}

enum AttemptError {
    Config(String),
    Zk(zk::Error),
}

async fn connect_once(
    config: &ZkClientConfig,
    servers: &str,
    session: Option<zk::SessionInfo>,
) -> Result<zk::Client, AttemptError> {
    let mut connector = zk::Client::connector().with_session_timeout(config.session_timeout).with_fail_eagerly();
    if let Some(session) = session {
        connector = connector.with_session(session);
    }
    if let Some(digest) = &config.digest {
        let identity = format!("{}:{}", digest.user, digest.password.expose());
        connector = connector.with_auth("digest", identity.as_bytes());
    }
    if let Some(sasl) = &config.sasl {
        let options = zk::SaslOptions::digest_md5(sasl.user.clone(), sasl.password.expose().to_owned());
        connector = connector.with_sasl(options);
    }
    let connected = match &config.tls {
        None => connector.connect(servers).await,
        #[cfg(feature = "tls")]
        Some(files) => {
            let options = super::tls::options(files).map_err(|error| AttemptError::Config(error.to_string()))?;
            connector.with_tls(options).secure_connect(servers).await
        }
        #[cfg(not(feature = "tls"))]
        Some(_) => {
            return Err(AttemptError::Config(TLS_MISSING.to_owned()));
        }
    };
    connected.map_err(AttemptError::Zk)
}

fn to_open_error(error: EstablishError, config: &ZkClientConfig) -> OpenError {
    let servers = config.connect.to_string();
    let error = match error {
        EstablishError::Expired => return OpenError::Expired,
        EstablishError::Timeout => ConnectError::Unreachable {
            servers,
            tried: config.connection_timeout,
            reason: diagnose::probe_servers(config),
        },
        EstablishError::AuthFailed(reason) => ConnectError::AuthFailed { servers, reason },
        EstablishError::NoChroot => ConnectError::NoChroot { servers, chroot: config.connect.chroot().to_owned() },
        EstablishError::Config(reason) => ConnectError::Config(format!("ZooKeeper at {servers}: {reason}")),
    };
    OpenError::Connect(error)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn attempts_that_fail_without_waiting_end_at_the_deadline() {
        let mut attempts = 0;
        let fail_at_once = async || {
            attempts += 1;
            Ok(if attempts < 1000 { None } else { Some(()) })
        };
        let outcome = retry_until(Instant::now() + Duration::from_secs(2), fail_at_once).await;
        assert_eq!((matches!(outcome, Err(EstablishError::Timeout)), attempts), (true, 5));
    }
}
