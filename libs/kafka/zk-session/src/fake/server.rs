//! The server's side: sessions, their queues, watches and faults.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Weak;

use tokio::sync::{oneshot, watch};

use super::session::FakeSession;
use super::tree::{NodeTree, RequestSender, TreeChange, split};
use super::{AppliedMulti, FakeNode, InjectedFault, REQUEST_SIZE_LIMIT, to_fake_node};
use crate::{OpResult, SessionId, SessionState, WatchEvent, ZkError, ZkOp};

/// Processes a request and sends its answer. It is called when the request reaches the front of the queue.
pub(super) type RequestJob = Box<dyn FnOnce(&mut FakeServer, &RequestSender) + Send>;

/// A request in the server's queue.
pub(super) struct PendingJob {
    pub(super) job: RequestJob,
    /// Drops the channel for the answer, because the connection is lost.
    pub(super) drop_answer: Box<dyn FnOnce() + Send>,
}

struct QueuedJob {
    job: RequestJob,
    /// See [`PendingJob::drop_answer`]. It is `None` once it has been called.
    drop_answer: Option<Box<dyn FnOnce() + Send>>,
}

struct ServerSession {
    sender: RequestSender,
    /// `Some` while requests are held.
    held: Option<VecDeque<QueuedJob>>,
    connection: Option<SessionConnection>,
    /// The client was told that the session has expired, but it still exists.
    lingers: bool,
    /// The session was closed by its client and can't be resumed.
    closing: bool,
    /// The client's object for the session's latest connection.
    newest: Weak<FakeSession>,
}

struct SessionConnection {
    generation: u64,
    state: watch::Sender<SessionState>,
}

/// Which changes fire a watch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum WatchKind {
    /// Changes of the node itself, for [`watch_data`](crate::ZkSession::watch_data) and
    /// [`watch_exists`](crate::ZkSession::watch_exists).
    Node,
    Children,
}

struct RegisteredWatch {
    session: i64,
    generation: u64,
    path: String,
    kind: WatchKind,
    fire: oneshot::Sender<WatchEvent>,
}

/// Faults by the number of the request that they apply to.
#[derive(Default)]
pub(super) struct FaultSchedule {
    requests: u64,
    multis: u64,
    by_request: BTreeMap<u64, InjectedFault>,
    by_multi: BTreeMap<u64, InjectedFault>,
}

impl FaultSchedule {
    pub(super) fn fail_request(&mut self, skip: u64, fault: InjectedFault) {
        self.by_request.insert(self.requests + skip, fault);
    }

    pub(super) fn fail_multi(&mut self, skip: u64, fault: InjectedFault) {
        self.by_multi.insert(self.multis + skip, fault);
    }

    pub(super) fn requests(&self) -> u64 {
        self.requests
    }

    /// Counts a request and returns the fault for it, if any.
    fn count_request(&mut self, is_multi: bool) -> Option<InjectedFault> {
        let by_request = self.by_request.remove(&self.requests);
        self.requests += 1;
        if !is_multi {
            return by_request;
        }
        let by_multi = self.by_multi.remove(&self.multis);
        self.multis += 1;
        by_request.or(by_multi)
    }
}

pub(super) struct FakeServer {
    pub(super) tree: NodeTree,
    pub(super) faults: FaultSchedule,
    pub(super) reachable: bool,
    pub(super) request_size_limit: usize,
    pub(super) history: Vec<AppliedMulti>,
    sessions: BTreeMap<i64, ServerSession>,
    watchers: Vec<RegisteredWatch>,
    last_session: i64,
}

impl FakeServer {
    pub(super) fn new() -> Self {
        Self {
            tree: NodeTree::new(),
            faults: FaultSchedule::default(),
            reachable: true,
            request_size_limit: REQUEST_SIZE_LIMIT,
            history: Vec::new(),
            sessions: BTreeMap::new(),
            watchers: Vec::new(),
            last_session: 0x1_0000_0000,
        }
    }

    pub(super) fn open(&mut self, identities: &[(String, String)], superuser: bool) -> i64 {
        self.last_session += 1;
        self.tree.allocate_zxid();
        let id = self.last_session;
        let session = ServerSession {
            sender: RequestSender { session: id, identities: identities.to_vec(), superuser },
            held: None,
            connection: None,
            lingers: false,
            closing: false,
            newest: Weak::new(),
        };
        self.sessions.insert(id, session);
        id
    }

    /// Makes `state` the session's connection; the previous one is lost.
    pub(super) fn attach(
        &mut self,
        id: i64,
        generation: u64,
        state: watch::Sender<SessionState>,
        newest: Weak<FakeSession>,
    ) {
        self.cut(id, SessionState::Lost);
        if let Some(session) = self.sessions.get_mut(&id) {
            session.connection = Some(SessionConnection { generation, state });
            session.newest = newest;
        }
    }

    pub(super) fn newest(&self, id: i64) -> Weak<FakeSession> {
        self.sessions.get(&id).map(|session| session.newest.clone()).unwrap_or_default()
    }

    /// Whether a lost session can be resumed.
    pub(super) fn is_resumable(&self, id: i64) -> bool {
        self.sessions.get(&id).is_some_and(|session| !session.lingers && !session.closing)
    }

    fn is_connected(&self, id: i64, generation: u64) -> bool {
        let connection = self.sessions.get(&id).and_then(|session| session.connection.as_ref());
        connection.is_some_and(|connection| connection.generation == generation)
    }

    /// Accepts a request from a connection. Its future resolves to the answer, or to a lost connection.
    pub(super) fn submit(&mut self, id: i64, generation: u64, size: usize, is_multi: bool, request: PendingJob) {
        if !self.is_connected(id, generation) {
            (request.drop_answer)();
            return;
        }
        let fault = self.faults.count_request(is_multi);
        if size > self.request_size_limit || fault == Some(InjectedFault::DropRequest) {
            self.cut(id, SessionState::Lost);
            (request.drop_answer)();
            return;
        }
        let PendingJob { job, drop_answer } = request;
        if fault == Some(InjectedFault::LoseReply) {
            self.cut(id, SessionState::Lost);
            drop_answer();
            self.enqueue(id, QueuedJob { job, drop_answer: None });
        } else {
            self.enqueue(id, QueuedJob { job, drop_answer: Some(drop_answer) });
        }
    }

    fn enqueue(&mut self, id: i64, request: QueuedJob) {
        let Some(session) = self.sessions.get_mut(&id) else { return };
        match &mut session.held {
            Some(held) => held.push_back(request),
            None => self.carry_out(id, request),
        }
    }

    fn carry_out(&mut self, id: i64, request: QueuedJob) {
        let Some(sender) = self.sessions.get(&id).map(|session| session.sender.clone()) else { return };
        (request.job)(self, &sender);
    }

    pub(super) fn multi(&mut self, sender: &RequestSender, ops: Vec<ZkOp>) -> Result<Vec<OpResult>, ZkError> {
        let outcome = match self.tree.multi(sender, &ops) {
            Ok((results, changes)) => {
                self.fire(&changes);
                Ok(results)
            }
            Err((index, code)) => {
                let path = ops.get(index).map(ZkOp::path).unwrap_or_default();
                Err(ZkError::definite_op(code, index, path))
            }
        };
        let session = (sender.session != 0).then_some(SessionId(sender.session));
        self.history.push(AppliedMulti { session, ops, outcome: outcome.clone() });
        outcome
    }

    pub(super) fn apply_foreign(&mut self, ops: Vec<ZkOp>) -> Result<Vec<OpResult>, ZkError> {
        self.multi(&RequestSender { superuser: true, ..RequestSender::default() }, ops)
    }

    /// Sets a watch for a session that is still connected.
    pub(super) fn watch(
        &mut self,
        id: i64,
        generation: u64,
        path: &str,
        kind: WatchKind,
    ) -> oneshot::Receiver<WatchEvent> {
        let (fire, fired) = oneshot::channel();
        if self.is_connected(id, generation) {
            self.watchers.push(RegisteredWatch { session: id, generation, path: path.to_owned(), kind, fire });
        }
        fired
    }

    pub(super) fn watched(&self) -> BTreeSet<String> {
        self.watchers.iter().map(|watcher| watcher.path.clone()).collect()
    }

    fn fire(&mut self, changes: &[TreeChange]) {
        for change in changes {
            match change {
                TreeChange::Created(path) => {
                    self.fire_one(path, WatchKind::Node, WatchEvent::Created);
                    self.fire_parent(path);
                }
                TreeChange::Deleted(path) => {
                    self.fire_one(path, WatchKind::Node, WatchEvent::Deleted);
                    self.fire_one(path, WatchKind::Children, WatchEvent::Deleted);
                    self.fire_parent(path);
                }
                TreeChange::DataChanged(path) => self.fire_one(path, WatchKind::Node, WatchEvent::DataChanged),
            }
        }
    }

    fn fire_parent(&mut self, path: &str) {
        if let Some((parent, _)) = split(path) {
            self.fire_one(parent, WatchKind::Children, WatchEvent::ChildrenChanged);
        }
    }

    fn fire_one(&mut self, path: &str, kind: WatchKind, event: WatchEvent) {
        for watcher in self.watchers.extract_if(.., |watcher| watcher.kind == kind && watcher.path == path) {
            // The receiver may be gone.
            _ = watcher.fire.send(event);
        }
    }

    /// Ends the session's connection, if there is one: first its state changes, then all unanswered requests are
    /// dropped.
    pub(super) fn cut(&mut self, id: i64, end: SessionState) {
        let Some(session) = self.sessions.get_mut(&id) else { return };
        let Some(connection) = session.connection.take() else { return };
        connection.state.send_if_modified(|state| {
            let is_connected = *state == SessionState::Connected;
            if is_connected {
                *state = end;
            }
            is_connected
        });
        for request in session.held.iter_mut().flatten() {
            if let Some(drop_answer) = request.drop_answer.take() {
                drop_answer();
            }
        }
        self.watchers.retain(|watcher| (watcher.session, watcher.generation) != (id, connection.generation));
    }

    /// Closes the session at the client's request, after its earlier requests.
    pub(super) fn close(&mut self, id: i64, generation: u64, close_request: PendingJob) {
        if !self.is_connected(id, generation) {
            (close_request.drop_answer)();
            return;
        }
        if let Some(session) = self.sessions.get_mut(&id) {
            session.closing = true;
        }
        self.enqueue(id, QueuedJob { job: close_request.job, drop_answer: Some(close_request.drop_answer) });
    }

    /// Removes the session and its ephemeral nodes; requests that are still held are lost.
    pub(super) fn end(&mut self, id: i64) {
        if self.sessions.remove(&id).is_some() {
            let changes = self.tree.end_session(id);
            self.fire(&changes);
        }
    }

    pub(super) fn hold(&mut self, id: SessionId) {
        if let Some(session) = self.sessions.get_mut(&id.0) {
            session.held.get_or_insert_default();
        }
    }

    pub(super) fn release_some(&mut self, id: SessionId, count: usize) {
        for _ in 0..count {
            let held = self.sessions.get_mut(&id.0).and_then(|session| session.held.as_mut());
            let Some(request) = held.and_then(VecDeque::pop_front) else { return };
            self.carry_out(id.0, request);
        }
    }

    pub(super) fn release(&mut self, id: SessionId, count: usize) {
        self.release_some(id, count);
        if let Some(session) = self.sessions.get_mut(&id.0) {
            session.held = None;
        }
    }

    pub(super) fn held(&self, id: SessionId) -> usize {
        self.sessions.get(&id.0).and_then(|session| session.held.as_ref()).map_or(0, VecDeque::len)
    }

    pub(super) fn forget_held(&mut self, id: SessionId, received: usize) {
        let held = self.sessions.get_mut(&id.0).and_then(|session| session.held.as_mut());
        let Some(held) = held else { return };
        for request in held.split_off(received.min(held.len())) {
            if let Some(drop_answer) = request.drop_answer {
                drop_answer();
            }
        }
    }

    pub(super) fn disconnect(&mut self, id: SessionId) {
        self.cut(id.0, SessionState::Lost);
    }

    pub(super) fn refuse_credentials(&mut self, id: SessionId) {
        self.cut(id.0, SessionState::AuthFailed);
    }

    pub(super) fn linger(&mut self, id: SessionId) {
        self.cut(id.0, SessionState::Lost);
        if let Some(session) = self.sessions.get_mut(&id.0) {
            session.lingers = true;
        }
    }

    pub(super) fn expire(&mut self, id: SessionId) {
        self.cut(id.0, SessionState::Lost);
        self.end(id.0);
    }

    pub(super) fn sessions(&self) -> Vec<SessionId> {
        self.sessions.keys().map(|&id| SessionId(id)).collect()
    }

    pub(super) fn dump(&self) -> BTreeMap<String, FakeNode> {
        let is_internal = |path: &str| path == "/zookeeper" || path.starts_with("/zookeeper/");
        self.tree
            .iter()
            .filter(|(path, _)| *path != "/" && !is_internal(path))
            .map(|(path, node)| (path.clone(), to_fake_node(node)))
            .collect()
    }
}
