//! A ZooKeeper in memory, for tests and rehearsals.
//!
//! It has versions, atomic multis, ephemeral and sequential nodes, ACLs, one-shot watches and the FIFO order of each
//! session, and its sessions have the same life cycle as real ones. Nothing depends on time or chance: a request is
//! processed when it is issued, unless a fault or a hold was requested.
//!
//! ```
//! use zk_session::{ZkAcl, ZkConnector, ZkOp, ZkSession};
//! use zk_session::fake::{FakeZooKeeper, InjectedFault};
//!
//! # tokio::runtime::Builder::new_current_thread().build()?.block_on(async {
//! let zookeeper = FakeZooKeeper::new();
//! let session = zookeeper.connector().connect().await?;
//! zookeeper.fail_multi(1, InjectedFault::LoseReply);
//!
//! let first = session.multi(vec![ZkOp::create("/a", "1", ZkAcl::world_all())]);
//! let second = session.multi(vec![ZkOp::create("/b", "2", ZkAcl::world_all())]);
//! assert!(first.await.is_ok());
//! assert!(!second.await.unwrap_err().is_definite());
//!
//! // It happened all the same.
//! let session = session.resume().await?;
//! assert_eq!(session.get_data("/b").await?.data, "2");
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! # })?;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod server;
mod session;
mod tree;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use async_trait::async_trait;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use sha1::{Digest as _, Sha1};
use znodes::backup::ZkBackup;

use self::server::FakeServer;
use self::session::FakeSession;
use crate::{ConnectError, OpResult, SessionId, Stat, ZkAcl, ZkConnector, ZkError, ZkOp, ZkSession, check};

/// The request size limit of a real server: `jute.maxbuffer` by default.
pub const REQUEST_SIZE_LIMIT: usize = 0xf_ffff;

/// A fault that can be injected into a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum InjectedFault {
    /// The connection is lost before the server gets the request: it is not applied.
    DropRequest,
    /// The server applies the request, then the connection is lost: it is applied, but not answered.
    LoseReply,
}

/// A node as [`FakeZooKeeper::dump`] shows it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FakeNode {
    /// Its data.
    pub data: Bytes,
    /// Its stat.
    pub stat: Stat,
    /// Its access list as stored, with identities instead of `auth`.
    pub acl: ZkAcl,
}

/// A multi that reached the server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AppliedMulti {
    /// The sender's session; `None` for [`FakeZooKeeper::foreign`].
    pub session: Option<SessionId>,
    /// Its ops, with absolute paths.
    pub ops: Vec<ZkOp>,
    /// The server's decision, with absolute paths.
    pub outcome: Result<Vec<OpResult>, ZkError>,
}

/// The nodes of a [`FakeZooKeeper`] at one moment, with their versions.
#[derive(Clone)]
pub struct FakeSnapshot(tree::NodeTree);

/// One in-memory ZooKeeper. Clones are the same server.
#[derive(Clone)]
pub struct FakeZooKeeper {
    server: Arc<Mutex<FakeServer>>,
}

impl Default for FakeZooKeeper {
    fn default() -> Self {
        Self::new()
    }
}

impl FakeZooKeeper {
    /// Creates a server with an empty tree (except for `/zookeeper`).
    pub fn new() -> Self {
        Self { server: Arc::new(Mutex::new(FakeServer::new())) }
    }

    /// Creates a server with these znodes, including versions and access lists. Ephemeral ones belong to a session that
    /// never ends.
    pub fn holding(backup: &ZkBackup) -> Self {
        let zookeeper = Self::new();
        zookeeper.lock().tree.load_backup(&backup.znodes);
        zookeeper
    }

    fn lock(&self) -> MutexGuard<'_, FakeServer> {
        lock(&self.server)
    }

    /// Copies all nodes, as a backup of a server's files does.
    pub fn snapshot(&self) -> FakeSnapshot {
        FakeSnapshot(self.lock().tree.clone())
    }

    /// Goes back to a snapshot. Every session ends.
    pub fn restore(&self, snapshot: &FakeSnapshot) {
        let mut server = self.lock();
        for session in server.sessions() {
            server.expire(session);
        }
        server.tree.restore(&snapshot.0);
    }

    /// Opens sessions without identities and without a chroot.
    pub fn connector(&self) -> FakeConnector {
        let name = "fake".to_owned();
        FakeConnector { zookeeper: self.clone(), name, chroot: String::new(), identities: Vec::new(), superuser: false }
    }

    /// Lets `skip` more requests pass, of any session and kind, and applies `fault` to the next one.
    pub fn fail_request(&self, skip: u64, fault: InjectedFault) {
        self.lock().faults.fail_request(skip, fault);
    }

    /// Lets `skip` more multis pass, of any session, and applies `fault` to the next one.
    pub fn fail_multi(&self, skip: u64, fault: InjectedFault) {
        self.lock().faults.fail_multi(skip, fault);
    }

    /// [`InjectedFault::LoseReply`] for the next request.
    pub fn lose_next_reply(&self) {
        self.fail_request(0, InjectedFault::LoseReply);
    }

    /// [`InjectedFault::DropRequest`] for the next request.
    pub fn drop_next_request(&self) {
        self.fail_request(0, InjectedFault::DropRequest);
    }

    /// Holds the session's requests in the server's queue from now on: received, but neither processed nor answered.
    pub fn hold(&self, session: SessionId) {
        self.lock().hold(session);
    }

    /// Processes the held requests in order and stops holding. This also works for a session whose client is gone.
    pub fn release(&self, session: SessionId) {
        self.lock().release(session, usize::MAX);
    }

    /// Processes the first `count` of the held requests and keeps holding.
    pub fn release_some(&self, session: SessionId, count: usize) {
        self.lock().release_some(session, count);
    }

    /// How many requests of the session are held.
    pub fn held(&self, session: SessionId) -> usize {
        self.lock().held(session)
    }

    /// Cuts the session's connection. Its held requests stay in the server's queue; the session can be resumed.
    pub fn disconnect(&self, session: SessionId) {
        self.lock().disconnect(session);
    }

    /// Cuts the session's connection when the server has received only the first `received` of the held requests; the
    /// others are never processed.
    pub fn disconnect_after(&self, session: SessionId, received: usize) {
        let mut server = self.lock();
        server.forget_held(session, received);
        server.disconnect(session);
    }

    /// Cuts the session's connection and makes its client see the session as expired while the server still has it: its
    /// ephemeral nodes and held requests remain until [`FakeZooKeeper::release`] and [`FakeZooKeeper::expire`].
    pub fn linger(&self, session: SessionId) {
        self.lock().linger(session);
    }

    /// Ends the session in the server immediately: held requests are lost, and its ephemeral nodes are removed. The
    /// client finds out when it resumes.
    pub fn expire(&self, session: SessionId) {
        self.lock().expire(session);
    }

    /// Cuts the session's connection like a server that no longer accepts its credentials.
    pub fn refuse_credentials(&self, session: SessionId) {
        self.lock().refuse_credentials(session);
    }

    /// Sets whether new connections succeed. To cut existing ones, use [`FakeZooKeeper::disconnect`].
    pub fn set_reachable(&self, reachable: bool) {
        self.lock().reachable = reachable;
    }

    /// Sets the largest request frame in bytes; a larger one closes the connection. The default is
    /// [`REQUEST_SIZE_LIMIT`].
    pub fn set_request_size_limit(&self, limit: usize) {
        self.lock().request_size_limit = limit;
    }

    /// Sets the server's clock, which is used for the times in stats. It starts at 0 and only changes here.
    pub fn set_time_ms(&self, now_ms: i64) {
        self.lock().tree.now_ms = now_ms;
    }

    /// The sessions that exist in the server, oldest first.
    pub fn sessions(&self) -> Vec<SessionId> {
        self.lock().sessions()
    }

    /// Writes as another client without a session, to which no ACL applies.
    ///
    /// # Errors
    /// The first op that fails, as for any multi.
    pub fn foreign(&self, ops: Vec<ZkOp>) -> Result<Vec<OpResult>, ZkError> {
        self.lock().apply_foreign(ops)
    }

    /// All nodes by path, except the root and ZooKeeper's own.
    pub fn dump(&self) -> BTreeMap<String, FakeNode> {
        self.lock().dump()
    }

    /// The nodes that have a watch of any session.
    pub fn watched(&self) -> BTreeSet<String> {
        self.lock().watched()
    }

    /// Every multi that was processed, in order, including failed ones.
    pub fn history(&self) -> Vec<AppliedMulti> {
        self.lock().history.clone()
    }

    /// Like [`Self::history`], but starting at the multi with this index (counted from 0).
    pub fn history_from(&self, number: usize) -> Vec<AppliedMulti> {
        self.lock().history.get(number..).unwrap_or_default().to_vec()
    }

    /// One node, as [`Self::dump`] shows it.
    pub fn node(&self, path: &str) -> Option<FakeNode> {
        self.lock().tree.get(path).map(to_fake_node)
    }

    /// How many multis were processed so far, including failed ones.
    pub fn multi_count(&self) -> usize {
        self.lock().history.len()
    }

    /// How many requests of any kind were issued so far.
    pub fn request_count(&self) -> u64 {
        self.lock().faults.requests()
    }
}

fn to_fake_node(node: &tree::TreeNode) -> FakeNode {
    FakeNode { data: node.data.clone(), stat: node.stat(), acl: node.acl.clone() }
}

fn lock(server: &Mutex<FakeServer>) -> MutexGuard<'_, FakeServer> {
    // If a test's thread panicked, the tree is still consistent, because each change is made in one step.
    server.lock()
}

/// Opens sessions with a [`FakeZooKeeper`].
#[derive(Clone)]
pub struct FakeConnector {
    zookeeper: FakeZooKeeper,
    name: String,
    chroot: String,
    identities: Vec<(String, String)>,
    superuser: bool,
}

impl FakeConnector {
    /// Sets a chroot, which is an absolute path that must exist when a session is opened.
    #[must_use]
    pub fn with_chroot(mut self, chroot: &str) -> Self {
        self.chroot = chroot.trim_end_matches('/').to_owned();
        self
    }

    /// Sets the connector's name in messages.
    #[must_use]
    pub fn called(self, name: impl Into<String>) -> Self {
        Self { name: name.into(), ..self }
    }

    /// Makes the sessions those of the server's superuser, to which no access list applies.
    #[must_use]
    pub fn as_superuser(self) -> Self {
        Self { superuser: true, ..self.with_digest("super", "") }
    }

    /// Adds the identity that ZooKeeper's digest scheme derives from this user and password.
    #[must_use]
    pub fn with_digest(mut self, user: &str, password: &str) -> Self {
        let hash = STANDARD.encode(Sha1::digest(format!("{user}:{password}").as_bytes()));
        self.identities.push(("digest".to_owned(), format!("{user}:{hash}")));
        self
    }
}

#[async_trait]
impl ZkConnector for FakeConnector {
    async fn connect(&self) -> Result<Arc<dyn ZkSession>, ConnectError> {
        let mut server = self.zookeeper.lock();
        if !self.chroot.is_empty() && !check::is_path(&self.chroot) {
            return Err(ConnectError::Config(format!("chroot \"{}\" is not a path", self.chroot)));
        }
        if !server.reachable {
            return Err(ConnectError::Unreachable {
                servers: self.describe(),
                tried: std::time::Duration::ZERO,
                reason: "the fake is set to be unreachable".to_owned(),
            });
        }
        if !self.chroot.is_empty() && server.tree.get(&self.chroot).is_none() {
            return Err(ConnectError::NoChroot { servers: self.describe(), chroot: self.chroot.clone() });
        }
        let id = server.open(&self.identities, self.superuser);
        drop(server);
        Ok(FakeSession::first(&self.zookeeper.server, id, self.chroot.clone()))
    }

    fn describe(&self) -> String {
        format!("{}{}", self.name, self.chroot)
    }
}
