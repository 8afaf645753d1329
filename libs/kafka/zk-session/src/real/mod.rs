//! The real client: the crate `zookeeper-client`, restricted to one connection per [`ZkSession`].

mod convert;
mod diagnose;
mod generation;
mod link;
#[cfg(feature = "tls")]
mod tls;
mod translator;

use std::future::{Future, ready};
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use async_trait::async_trait;
use futures::future::{Either, TryFutureExt as _};
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::{Mutex as AsyncMutex, oneshot, watch};
use tokio::time::{Instant, sleep_until};
use zookeeper_client as zk;

use self::generation::{OldestGeneration, ServerGeneration};
use self::link::{OpenError, OpenedLink, ServerLink};
use super::config::ZkClientConfig;
use super::{
    ChildList, ConnectError, NodeData, OpResult, ReadOutcome, SessionId, SessionState, Stat, UnknownCause, WatchEvent,
    WatchFuture, ZkAcl, ZkCode, ZkConnector, ZkError, ZkFuture, ZkOp, ZkRead, ZkSession, check,
};

/// Opens sessions with real servers, from ZooKeeper 3.4 on.
///
/// The futures of its sessions must be awaited on a tokio runtime with a timer. Each connection has its own thread, so
/// that a busy runtime can't delay ZooKeeper's heartbeats.
#[derive(Debug, Clone)]
pub struct ZooKeeperConnector {
    config: Arc<ZkClientConfig>,
    oldest: Arc<OldestGeneration>,
}

impl ZooKeeperConnector {
    /// Returns a connector for one configuration, and doesn't connect yet.
    pub fn new(config: ZkClientConfig) -> Self {
        Self { config: Arc::new(config), oldest: Arc::default() }
    }
}

#[async_trait]
impl ZkConnector for ZooKeeperConnector {
    async fn connect(&self) -> Result<Arc<dyn ZkSession>, ConnectError> {
        match link::open(Arc::clone(&self.config), Arc::clone(&self.oldest), None).await {
            Ok(opened) => Ok(RealSession::open_first(self, opened).await),
            Err(OpenError::Connect(error)) => Err(error),
            // Only a session that is resumed can be expired; the server never answers this to a new one.
            Err(OpenError::Expired) => Err(ConnectError::Unreachable {
                servers: self.describe(),
                tried: self.config.connection_timeout,
                reason: "the server expired a new session at once".to_owned(),
            }),
        }
    }

    fn describe(&self) -> String {
        self.config.connect.to_string()
    }
}

/// What all connections of one session share.
struct SessionCore {
    config: Arc<ZkClientConfig>,
    oldest: Arc<OldestGeneration>,
    /// The id and password that are needed to resume the session.
    session: zk::SessionInfo,
    /// Set once the session can't be resumed any more.
    end_cause: Mutex<Option<UnknownCause>>,
    /// The newest connection; locked while a newer one is opened.
    newest: AsyncMutex<NewestConnection>,
}

struct NewestConnection {
    session: Weak<RealSession>,
    link: Arc<ServerLink>,
}

impl SessionCore {
    fn end_cause(&self) -> Option<UnknownCause> {
        *self.end_cause.lock()
    }

    /// Records why the session is over. The first reason is kept.
    fn set_end_cause(&self, cause: UnknownCause) {
        self.end_cause.lock().get_or_insert(cause);
    }
}

struct RealSession {
    core: Arc<SessionCore>,
    link: Arc<ServerLink>,
    runtime: Handle,
    session_timeout: Duration,
    generation: ServerGeneration,
}

impl RealSession {
    async fn open_first(connector: &ZooKeeperConnector, opened: OpenedLink) -> Arc<dyn ZkSession> {
        let core = Arc::new(SessionCore {
            config: Arc::clone(&connector.config),
            oldest: Arc::clone(&connector.oldest),
            session: opened.session.clone(),
            end_cause: Mutex::new(None),
            newest: AsyncMutex::new(NewestConnection { session: Weak::new(), link: Arc::clone(&opened.link) }),
        });
        let session = Self::new(Arc::clone(&core), opened);
        core.newest.lock().await.session = Arc::downgrade(&session);
        session
    }

    fn new(core: Arc<SessionCore>, opened: OpenedLink) -> Arc<Self> {
        let OpenedLink { link, runtime, session: _, session_timeout, generation } = opened;
        Arc::new(Self { core, link, runtime, session_timeout, generation })
    }

    /// Issues a request: `start_request` gets the client, and the first poll of the future that it returns must
    /// queue the request.
    ///
    /// The crate queues requests when its methods are called, but some of its futures borrow the client. So both live
    /// in one future, which is polled once here and later by the caller that awaits the answer.
    fn request<T, F>(&self, start_request: impl FnOnce(Arc<zk::Client>) -> F) -> ZkFuture<T>
    where
        F: Future<Output = Result<T, ZkError>> + Send + 'static,
        T: Send + 'static,
    {
        let Some(client) = self.link.client() else { return Box::pin(ready(Err(self.link.refusal()))) };
        let mut request = Box::pin(start_request(client));
        let limit = self.core.config.request_timeout;
        let deadline = Instant::now() + limit;
        let link = Arc::clone(&self.link);
        match request.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(answer) => Box::pin(ready(link.settle(answer))),
            Poll::Pending => Box::pin(async move {
                let answer = tokio::select! {
                    biased;
                    answer = request => answer,
                    () = sleep_until(deadline) => Err(ZkError::unknown(
                        UnknownCause::ConnectionLost,
                        format!("no answer within {} ms", limit.as_millis()),
                    )),
                };
                link.settle(answer)
            }),
        }
    }

    /// A request about one node.
    fn node_request<T, F>(&self, path: &str, start_request: impl FnOnce(Arc<zk::Client>, String) -> F) -> ZkFuture<T>
    where
        F: Future<Output = Result<T, zk::Error>> + Send + 'static,
        T: Send + 'static,
    {
        if !check::is_path(path) {
            return Box::pin(ready(Err(ZkError::definite(ZkCode::BadArguments, path))));
        }
        let path = path.to_owned();
        self.request(move |client| {
            let request = start_request(client, path.clone());
            async move { request.await.map_err(|error| convert::request_error(&error, &path)) }
        })
    }
}

/// Waits for a one-shot watch on the connection's own runtime, because the crate's watcher panics if it outlives its
/// session.
fn watch_future(runtime: &Handle, watcher: zk::OneshotWatcher) -> WatchFuture {
    let (mut fire, fired) = oneshot::channel();
    runtime.spawn(async move {
        tokio::select! {
            event = watcher.changed() => {
                // The receiver may be gone.
                _ = fire.send(convert::watch_event(&event));
            }
            () = fire.closed() => {}
        }
    });
    Box::pin(async move { fired.await.unwrap_or(WatchEvent::Ended) })
}

/// Adds `op` to the multi. Returns the op's path, for error messages, and whether the crate has accepted the op.
fn add_op(writer: &mut zk::MultiWriter<'_>, op: ZkOp) -> (String, Result<(), zk::Error>) {
    match op {
        ZkOp::Check { path, version } => {
            let added = writer.add_check_version(&path, version.0);
            (path, added)
        }
        ZkOp::Create { path, data, acl, mode } => {
            let acls = convert::acls(&acl);
            let options = convert::create_mode(mode).with_acls(zk::Acls::new(&acls));
            let added = writer.add_create(&path, &data, &options);
            (path, added)
        }
        ZkOp::SetData { path, data, version } => {
            let added = writer.add_set_data(&path, &data, version.map(|version| version.0));
            (path, added)
        }
        ZkOp::Delete { path, version } => {
            let added = writer.add_delete(&path, version.map(|version| version.0));
            (path, added)
        }
    }
}

async fn multi(client: Arc<zk::Client>, ops: Vec<ZkOp>) -> Result<Vec<OpResult>, ZkError> {
    if ops.is_empty() {
        return Err(ZkError::definite(ZkCode::BadArguments, ""));
    }

    let mut writer = client.new_multi_writer();
    let mut paths = Vec::with_capacity(ops.len());
    for (index, op) in ops.into_iter().enumerate() {
        if let Some(code) = check::refusal(&op) {
            return Err(ZkError::definite_op(code, index, op.path()));
        }
        let (path, added) = add_op(&mut writer, op);
        added.map_err(|error| convert::op_error(&error, index, &path))?;
        paths.push(path);
    }

    let results = writer.commit().await.map_err(|error| match error {
        zk::MultiWriteError::RequestFailed { source } => convert::request_error(&source, ""),
        zk::MultiWriteError::OperationFailed { index, source } => {
            convert::op_error(&source, index, paths.get(index).map(String::as_str).unwrap_or_default())
        }
    })?;
    let count = results.len();
    let results: Vec<_> = results.into_iter().filter_map(convert::op_result).collect();
    if results.len() != paths.len() {
        return Err(ZkError::unknown(
            UnknownCause::ConnectionLost,
            format!("the answer to a multi of {} ops has {count} results", paths.len()),
        ));
    }
    Ok(results)
}

async fn multi_read(client: Arc<zk::Client>, reads: Vec<ZkRead>) -> Result<Vec<ReadOutcome>, ZkError> {
    let mut reader = client.new_multi_reader();
    for read in &reads {
        let added = match read {
            ZkRead::Data(path) => reader.add_get_data(path),
            ZkRead::Children(path) => reader.add_get_children(path),
        };
        added.map_err(|error| convert::request_error(&error, read.path()))?;
    }

    let results = reader.commit().await.map_err(|error| convert::request_error(&error, ""))?;
    let count = results.len();
    let outcomes: Vec<_> = results.into_iter().map_while(convert::read_outcome).collect();
    if outcomes.len() != reads.len() {
        return Err(ZkError::unknown(
            UnknownCause::ConnectionLost,
            format!("the answer to {} reads has {count} results, of which {} are usable", reads.len(), outcomes.len()),
        ));
    }
    Ok(outcomes)
}

/// Replaces a multi-read for servers before ZooKeeper 3.6, with one request for each read. All requests are issued
/// before the first answer is awaited.
async fn read_singly(client: Arc<zk::Client>, reads: Vec<ZkRead>) -> Result<Vec<ReadOutcome>, ZkError> {
    let answers = reads.iter().map(|read| match read {
        ZkRead::Data(path) => Either::Left(
            client.get_data(path).map_ok(|(data, stat)| ReadOutcome::Data(convert::node_data(data, &stat))),
        ),
        ZkRead::Children(path) => {
            Either::Right(client.list_children(path).map_ok(|names| ReadOutcome::Children(convert::sorted(names))))
        }
    });
    let answers: Vec<_> = answers.collect();

    let mut outcomes = Vec::with_capacity(reads.len());
    for (read, answer) in reads.iter().zip(answers) {
        let outcome = match answer.await.map_err(|error| convert::request_error(&error, read.path())) {
            Ok(outcome) => outcome,
            Err(error) => ReadOutcome::Failed(error.code().ok_or(error)?),
        };
        outcomes.push(outcome);
    }
    Ok(outcomes)
}

impl ZkSession for RealSession {
    fn session_id(&self) -> SessionId {
        SessionId(self.core.session.id().0)
    }

    fn session_timeout(&self) -> Duration {
        self.session_timeout
    }

    fn chroot(&self) -> &str {
        self.core.config.connect.chroot()
    }

    fn state(&self) -> watch::Receiver<SessionState> {
        self.link.states()
    }

    fn multi(&self, ops: Vec<ZkOp>) -> ZkFuture<Vec<OpResult>> {
        self.request(|client| multi(client, ops))
    }

    fn multi_read(&self, reads: Vec<ZkRead>) -> ZkFuture<Vec<ReadOutcome>> {
        if let Some(read) = reads.iter().find(|read| !check::is_path(read.path())) {
            return Box::pin(ready(Err(ZkError::definite(ZkCode::BadArguments, read.path()))));
        }
        match self.generation {
            ServerGeneration::Current => self.request(|client| multi_read(client, reads)),
            ServerGeneration::V3_5 | ServerGeneration::V3_4 => self.request(|client| read_singly(client, reads)),
        }
    }

    fn get_data(&self, path: &str) -> ZkFuture<NodeData> {
        self.node_request(path, |client, path| async move {
            let (data, stat) = client.get_data(&path).await?;
            Ok(convert::node_data(data, &stat))
        })
    }

    fn get_children(&self, path: &str) -> ZkFuture<ChildList> {
        self.node_request(path, |client, path| async move {
            let (names, stat) = client.get_children(&path).await?;
            Ok(ChildList { names: convert::sorted(names), stat: convert::stat(&stat) })
        })
    }

    fn exists(&self, path: &str) -> ZkFuture<Option<Stat>> {
        self.node_request(path, |client, path| async move {
            let stat = client.check_stat(&path).await?;
            Ok(stat.as_ref().map(convert::stat))
        })
    }

    fn get_acl(&self, path: &str) -> ZkFuture<(ZkAcl, Stat)> {
        self.node_request(path, |client, path| async move {
            let (acls, stat) = client.get_acl(&path).await?;
            Ok((convert::acl(&acls), convert::stat(&stat)))
        })
    }

    fn sync(&self, path: &str) -> ZkFuture<()> {
        self.node_request(path, |client, path| async move { client.sync(&path).await })
    }

    fn watch_data(&self, path: &str) -> ZkFuture<(NodeData, WatchFuture)> {
        let runtime = self.runtime.clone();
        self.node_request(path, |client, path| async move {
            let (data, stat, watcher) = client.get_and_watch_data(&path).await?;
            Ok((convert::node_data(data, &stat), watch_future(&runtime, watcher)))
        })
    }

    fn watch_children(&self, path: &str) -> ZkFuture<(ChildList, WatchFuture)> {
        let runtime = self.runtime.clone();
        self.node_request(path, |client, path| async move {
            let (names, stat, watcher) = client.get_and_watch_children(&path).await?;
            let children = ChildList { names: convert::sorted(names), stat: convert::stat(&stat) };
            Ok((children, watch_future(&runtime, watcher)))
        })
    }

    fn watch_exists(&self, path: &str) -> ZkFuture<(Option<Stat>, WatchFuture)> {
        let runtime = self.runtime.clone();
        self.node_request(path, |client, path| async move {
            let (stat, watcher) = client.check_and_watch_stat(&path).await?;
            Ok((stat.as_ref().map(convert::stat), watch_future(&runtime, watcher)))
        })
    }

    fn resume(&self) -> ZkFuture<Arc<dyn ZkSession>> {
        let core = Arc::clone(&self.core);
        Box::pin(async move {
            let mut newest = core.newest.lock().await;
            let connected = newest.session.upgrade().filter(|newest| newest.link.state() == SessionState::Connected);
            if let Some(connected) = connected {
                return Ok(connected as Arc<dyn ZkSession>);
            }
            if core.end_cause().is_some() || newest.link.state() != SessionState::Lost {
                return match core.end_cause() {
                    Some(cause) => Err(ZkError::unknown(cause, "this session can't be resumed")),
                    None => Err(newest.link.refusal()),
                };
            }

            newest.link.wait_until_finished().await;
            let result =
                link::open(Arc::clone(&core.config), Arc::clone(&core.oldest), Some(core.session.clone())).await;
            let opened = match result {
                Ok(opened) => opened,
                Err(OpenError::Expired) => {
                    core.set_end_cause(UnknownCause::SessionExpired);
                    let detail = format!("{} no longer knows session {}", core.config.connect, core.session.id());
                    return Err(ZkError::unknown(UnknownCause::SessionExpired, detail));
                }
                Err(OpenError::Connect(error)) => {
                    let cause = match error {
                        ConnectError::AuthFailed { .. } => UnknownCause::AuthFailed,
                        _ => UnknownCause::ConnectionLost,
                    };
                    if cause == UnknownCause::AuthFailed {
                        core.set_end_cause(cause);
                    }
                    return Err(ZkError::unknown(cause, error.to_string()));
                }
            };

            newest.link = Arc::clone(&opened.link);
            let session = Self::new(Arc::clone(&core), opened);
            newest.session = Arc::downgrade(&session);
            tracing::info!(session = %core.session.id(), servers = %core.config.connect, "ZooKeeper session resumed");
            Ok(session as Arc<dyn ZkSession>)
        })
    }

    fn close(&self) -> ZkFuture<()> {
        let link = Arc::clone(&self.link);
        link.close();
        self.core.set_end_cause(UnknownCause::Closed);
        Box::pin(async move {
            match link.wait_until_finished().await {
                SessionState::Closed => Ok(()),
                _ => Err(ZkError::unknown(
                    UnknownCause::ConnectionLost,
                    "the end of the session was not confirmed: it is left to expire",
                )),
            }
        })
    }
}

impl Drop for RealSession {
    fn drop(&mut self) {
        if self.link.state() == SessionState::Connected {
            self.core.set_end_cause(UnknownCause::Closed);
            self.link.close();
        }
    }
}
