//! The client's side of the fake: sessions with the same life cycle as real ones.

use std::future::ready;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{oneshot, watch};

use super::lock;
use super::server::{FakeServer, PendingJob, WatchKind};
use super::tree::RequestSender;
use crate::{
    ChildList, MULTI_FRAME_OVERHEAD, NodeData, OpResult, ReadOutcome, SessionId, SessionState, Stat, UnknownCause,
    WatchEvent, WatchFuture, ZkAcl, ZkCode, ZkError, ZkFuture, ZkOp, ZkRead, ZkSession, check,
};

/// Numbers connections, so that an old object can't use a newer connection.
static GENERATION: AtomicU64 = AtomicU64::new(0);

pub(super) struct FakeSession {
    server: Arc<Mutex<FakeServer>>,
    id: i64,
    generation: u64,
    chroot: String,
    /// The state leaves `Connected` when the server cuts the connection or when we close it, whichever comes first.
    state: watch::Sender<SessionState>,
}

impl FakeSession {
    pub(super) fn first(server: &Arc<Mutex<FakeServer>>, id: i64, chroot: String) -> Arc<dyn ZkSession> {
        Self::connected(server, id, chroot)
    }

    fn connected(server: &Arc<Mutex<FakeServer>>, id: i64, chroot: String) -> Arc<Self> {
        let state = watch::Sender::new(SessionState::Connected);
        let generation = GENERATION.fetch_add(1, Ordering::Relaxed);
        let session = Arc::new(Self { server: Arc::clone(server), id, generation, chroot, state: state.clone() });
        lock(server).attach(id, generation, state, Arc::downgrade(&session));
        session
    }

    fn absolute(&self, path: &str) -> String {
        if self.chroot.is_empty() {
            path.to_owned()
        } else if path == "/" {
            self.chroot.clone()
        } else {
            format!("{}{path}", self.chroot)
        }
    }

    /// Issues a request. It is processed before this returns, unless it is held or fails.
    fn submit<T: Send + 'static>(
        &self,
        size: usize,
        is_multi: bool,
        request: impl FnOnce(&mut FakeServer, &RequestSender) -> Result<T, ZkError> + Send + 'static,
    ) -> ZkFuture<T> {
        if *self.state.borrow() != SessionState::Connected {
            return Box::pin(ready(Err(refusal(&self.state))));
        }
        let (pending, answered) = prepare_request(request);
        lock(&self.server).submit(self.id, self.generation, size, is_multi, pending);
        let state = self.state.clone();
        Box::pin(async move { answered.await.unwrap_or_else(|_| Err(refusal(&state))) })
    }

    /// Refuses new requests, and queues `close_request`, which ends the session after the requests that were
    /// already issued.
    fn close_with(&self, close_request: PendingJob) {
        let was_connected = self.state.send_if_modified(|state| {
            let connected = *state == SessionState::Connected;
            if connected {
                *state = SessionState::Closed;
            }
            connected
        });
        if was_connected {
            lock(&self.server).close(self.id, self.generation, close_request);
        } else {
            (close_request.drop_answer)();
        }
    }

    fn request_node<T: Send + 'static>(
        &self,
        path: &str,
        request: impl FnOnce(&mut FakeServer, &RequestSender, &str) -> Result<T, ZkCode> + Send + 'static,
    ) -> ZkFuture<T> {
        if !check::is_path(path) {
            return Box::pin(ready(Err(ZkError::definite(ZkCode::BadArguments, path))));
        }
        let absolute = self.absolute(path);
        let path = path.to_owned();
        // The request's header, the path's length and the watch flag add roughly 16 bytes.
        let size = absolute.len() + 16;
        self.submit(size, false, move |server, sender| {
            request(server, sender, &absolute).map_err(|code| ZkError::definite(code, path))
        })
    }

    fn read_and_watch<T: Send + 'static>(
        &self,
        path: &str,
        kind: WatchKind,
        read: impl FnOnce(&FakeServer, &RequestSender, &str) -> Result<T, ZkCode> + Send + 'static,
    ) -> ZkFuture<(T, WatchFuture)> {
        let id = self.id;
        let generation = self.generation;
        self.request_node(path, move |server, sender, path| {
            let found = read(server, sender, path)?;
            let fired = server.watch(id, generation, path, kind);
            let watch: WatchFuture = Box::pin(async move { fired.await.unwrap_or(WatchEvent::Ended) });
            Ok((found, watch))
        })
    }
}

/// A request for the server's queue, and the future of its answer. Dropping its channel counts as a lost connection.
fn prepare_request<T: Send + 'static>(
    request: impl FnOnce(&mut FakeServer, &RequestSender) -> T + Send + 'static,
) -> (PendingJob, oneshot::Receiver<T>) {
    let (answer, answered) = oneshot::channel();
    let to_answer = Arc::new(Mutex::new(Some(answer)));
    let to_drop = Arc::clone(&to_answer);
    let take = |slot: &Mutex<Option<oneshot::Sender<T>>>| slot.lock().take();
    let job = move |server: &mut FakeServer, sender: &RequestSender| {
        // Take the channel before the request is processed, because closing a session cuts its own connection.
        let answer = take(&to_answer);
        let outcome = request(server, sender);
        if let Some(answer) = answer {
            // The receiver may be gone.
            _ = answer.send(outcome);
        }
    };
    (PendingJob { job: Box::new(job), drop_answer: Box::new(move || drop(take(&to_drop))) }, answered)
}

/// The request that closes the session, and a receiver for its confirmation.
fn prepare_close() -> (PendingJob, oneshot::Receiver<()>) {
    prepare_request(|server, sender| {
        server.cut(sender.session, SessionState::Closed);
        server.end(sender.session);
    })
}

/// The error for a request that gets no answer, because its connection has ended in this `state`.
fn refusal(state: &watch::Sender<SessionState>) -> ZkError {
    let cause = match *state.borrow() {
        SessionState::Connected | SessionState::Lost => UnknownCause::ConnectionLost,
        SessionState::Expired => UnknownCause::SessionExpired,
        SessionState::AuthFailed => UnknownCause::AuthFailed,
        SessionState::Closed => UnknownCause::Closed,
    };
    ZkError::unknown(cause, "no answer from the fake before the connection ended")
}

fn with_chroot(op: ZkOp, absolute: impl Fn(&str) -> String) -> ZkOp {
    match op {
        ZkOp::Check { path, version } => ZkOp::Check { path: absolute(&path), version },
        ZkOp::Create { path, data, acl, mode } => ZkOp::Create { path: absolute(&path), data, acl, mode },
        ZkOp::SetData { path, data, version } => ZkOp::SetData { path: absolute(&path), data, version },
        ZkOp::Delete { path, version } => ZkOp::Delete { path: absolute(&path), version },
    }
}

fn without_chroot(path: &str, chroot: &str) -> String {
    match path.strip_prefix(chroot) {
        Some("") => "/".to_owned(),
        Some(rest) => rest.to_owned(),
        None => path.to_owned(),
    }
}

impl ZkSession for FakeSession {
    fn session_id(&self) -> SessionId {
        SessionId(self.id)
    }

    fn session_timeout(&self) -> Duration {
        crate::config::SESSION_TIMEOUT_DEFAULT
    }

    fn chroot(&self) -> &str {
        &self.chroot
    }

    fn state(&self) -> watch::Receiver<SessionState> {
        self.state.subscribe()
    }

    fn multi(&self, ops: Vec<ZkOp>) -> ZkFuture<Vec<OpResult>> {
        if ops.is_empty() {
            return Box::pin(ready(Err(ZkError::definite(ZkCode::BadArguments, ""))));
        }
        let refused = ops.iter().enumerate().find_map(|(index, op)| Some((index, check::refusal(op)?, op.path())));
        if let Some((index, code, path)) = refused {
            return Box::pin(ready(Err(ZkError::definite_op(code, index, path))));
        }

        let size = MULTI_FRAME_OVERHEAD + ops.iter().map(|op| op.wire_size(self.chroot.len())).sum::<usize>();
        let ops: Vec<_> = ops.into_iter().map(|op| with_chroot(op, |path| self.absolute(path))).collect();
        let chroot = self.chroot.clone();
        self.submit(size, true, move |server, sender| {
            let mut outcome = server.multi(sender, ops);
            match &mut outcome {
                Ok(results) => {
                    for result in results {
                        if let OpResult::Create { path } = result {
                            *path = without_chroot(path, &chroot);
                        }
                    }
                }
                Err(ZkError::Definite { path, .. }) => *path = without_chroot(path, &chroot),
                Err(ZkError::Unknown { .. }) => {}
            }
            outcome
        })
    }

    fn multi_read(&self, reads: Vec<ZkRead>) -> ZkFuture<Vec<ReadOutcome>> {
        if let Some(read) = reads.iter().find(|read| !check::is_path(read.path())) {
            return Box::pin(ready(Err(ZkError::definite(ZkCode::BadArguments, read.path()))));
        }
        if reads.is_empty() {
            let answer = if *self.state.borrow() == SessionState::Connected {
                Ok(Vec::new())
            } else {
                Err(refusal(&self.state))
            };
            return Box::pin(ready(answer));
        }

        let reads: Vec<_> = reads
            .into_iter()
            .map(|read| match read {
                ZkRead::Data(path) => ZkRead::Data(self.absolute(&path)),
                ZkRead::Children(path) => ZkRead::Children(self.absolute(&path)),
            })
            .collect();
        // Each read has a header (9 bytes), the path's length (4), the path, and the watch flag (1).
        let size = MULTI_FRAME_OVERHEAD + reads.iter().map(|read| 9 + 4 + read.path().len() + 1).sum::<usize>();
        self.submit(size, false, move |server, sender| {
            Ok(reads.iter().map(|read| server.tree.read(sender, read)).collect())
        })
    }

    fn get_data(&self, path: &str) -> ZkFuture<NodeData> {
        self.request_node(path, |server, sender, path| server.tree.read_data(sender, path))
    }

    fn get_children(&self, path: &str) -> ZkFuture<ChildList> {
        self.request_node(path, |server, sender, path| server.tree.read_children(sender, path))
    }

    fn exists(&self, path: &str) -> ZkFuture<Option<Stat>> {
        self.request_node(path, |server, _, path| Ok(server.tree.get(path).map(super::tree::TreeNode::stat)))
    }

    fn get_acl(&self, path: &str) -> ZkFuture<(ZkAcl, Stat)> {
        self.request_node(path, |server, sender, path| server.tree.read_acl(sender, path))
    }

    fn sync(&self, path: &str) -> ZkFuture<()> {
        self.request_node(path, |_, _, _| Ok(()))
    }

    fn watch_data(&self, path: &str) -> ZkFuture<(NodeData, WatchFuture)> {
        self.read_and_watch(path, WatchKind::Node, |server, sender, path| server.tree.read_data(sender, path))
    }

    fn watch_children(&self, path: &str) -> ZkFuture<(ChildList, WatchFuture)> {
        self.read_and_watch(path, WatchKind::Children, |server, sender, path| server.tree.read_children(sender, path))
    }

    fn watch_exists(&self, path: &str) -> ZkFuture<(Option<Stat>, WatchFuture)> {
        self.read_and_watch(path, WatchKind::Node, |server, _, path| {
            Ok(server.tree.get(path).map(super::tree::TreeNode::stat))
        })
    }

    fn resume(&self) -> ZkFuture<Arc<dyn ZkSession>> {
        let server = Arc::clone(&self.server);
        let id = self.id;
        let chroot = self.chroot.clone();
        let state = self.state.clone();
        Box::pin(async move {
            // Upgraded outside of the lock, because dropping the last reference takes the lock.
            let newest = lock(&server).newest(id).upgrade();
            if let Some(newest) = newest
                && *newest.state.borrow() == SessionState::Connected
            {
                return Ok(newest as Arc<dyn ZkSession>);
            }
            if !matches!(*state.borrow(), SessionState::Connected | SessionState::Lost) {
                return Err(refusal(&state));
            }
            {
                let server = lock(&server);
                if !server.reachable {
                    return Err(ZkError::unknown(UnknownCause::ConnectionLost, "the fake is set to be unreachable"));
                }
                if !server.is_resumable(id) {
                    return Err(ZkError::unknown(UnknownCause::SessionExpired, "the fake no longer knows the session"));
                }
            }
            Ok(Self::connected(&server, id, chroot) as Arc<dyn ZkSession>)
        })
    }

    fn close(&self) -> ZkFuture<()> {
        let (close_request, confirmed) = prepare_close();
        self.close_with(close_request);
        Box::pin(async move {
            confirmed
                .await
                .map_err(|_| ZkError::unknown(UnknownCause::ConnectionLost, "the end of the session was not confirmed"))
        })
    }
}

/// A client that is dropped without being closed still ends its session, in the background.
impl Drop for FakeSession {
    fn drop(&mut self) {
        self.close_with(prepare_close().0);
    }
}
