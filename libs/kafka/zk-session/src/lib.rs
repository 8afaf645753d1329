//! The interface to ZooKeeper: one small trait, its types, and the real client behind it.
//!
//! Two rules make it safe to pipeline writes through this interface.
//!
//! **A request is issued when its method is called**, not when its future is first polled. The order of calls on one
//! [`ZkSession`] is the order on the wire, and ZooKeeper applies one session's requests in that order.
//!
//! **A [`ZkSession`] is one session over one connection.** When the connection is lost, the object is finished:
//! requests in flight are answered with [`ZkError::Unknown`] and never sent again, and new requests are refused. The
//! session itself may still exist in ZooKeeper, and [`ZkSession::resume`] returns a *new* object for it. So a writer
//! that holds the object can't accidentally send a write after an earlier one was lost: it must notice the loss, find
//! out what was applied, and continue explicitly. (The underlying crate keeps requests that are issued while it is
//! disconnected, and sends them after it has reconnected, although earlier requests were lost. [`real`] never lets it
//! reconnect.)
//!
//! There is one thing that is **not** guaranteed. A request that was answered with `Unknown` may still be applied,
//! once, at any time until a barrier of the same session (a committed multi, or a `sync`) is answered; and after the
//! session has ended, at any time until something that the request checks has changed. That is why the write chain
//! checks versions.

pub(crate) mod check;
pub mod config;
mod error;
pub mod fake;
mod node;
mod op;
pub mod real;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures::future::BoxFuture;
use tokio::sync::watch;
pub use znodes::znode::access_list::{ZkAcl, ZkAclEntry, ZkPermissions};

pub use self::error::{ConnectError, UnknownCause, ZkCode, ZkError};
pub use self::node::{ChildList, NodeData, Stat};
pub use self::op::{CreateMode, MULTI_FRAME_OVERHEAD, OpResult, REQUEST_SIZE_MAX_DEFAULT, ReadOutcome, ZkOp, ZkRead};

/// The answer to a request that was already issued. Dropping the future cancels nothing: the request is still sent.
pub type ZkFuture<T> = BoxFuture<'static, Result<T, ZkError>>;

/// Resolves when a one-shot watch fires, or with [`WatchEvent::Ended`] when its connection is lost. Dropping it removes
/// the watch.
pub type WatchFuture = BoxFuture<'static, WatchEvent>;

/// ZooKeeper's id of a session.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct SessionId(pub i64);

impl fmt::Display for SessionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:#x}", self.0)
    }
}

/// The state of a [`ZkSession`]. It starts as `Connected` and changes once; every other state is final.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum SessionState {
    /// Requests are sent.
    Connected,
    /// The connection is lost, or a request timed out. The session may still exist: [`ZkSession::resume`].
    Lost,
    /// ZooKeeper reported that the session has expired. Its ephemeral nodes and late requests may still be there for a
    /// moment.
    Expired,
    /// ZooKeeper refused our credentials.
    AuthFailed,
    /// We closed it.
    Closed,
}

/// What a one-shot watch saw. It reports that something changed, not the new state: read again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum WatchEvent {
    /// The node was created (exists watches).
    Created,
    /// The node was deleted.
    Deleted,
    /// The node's data was set.
    DataChanged,
    /// A child was created or deleted.
    ChildrenChanged,
    /// The [`ZkSession`] ended, and later changes were not seen. Resume or connect, then read and watch again.
    Ended,
}

/// One ZooKeeper session over one connection.
///
/// Every request method issues its request before it returns (see the module's documentation), so none of them is
/// `async`. Paths are absolute within the session's chroot. Requests are answered in the order of their calls. **After
/// an answer of [`ZkError::Unknown`] the object is finished**: its state is final, and requests are refused. If a
/// request times out while its future is awaited, the object ends as [`SessionState::Lost`].
///
/// Dropping the last reference closes the session in the background, as [`ZkSession::close`] does.
pub trait ZkSession: Send + Sync {
    /// ZooKeeper's id of the session; the same after [`ZkSession::resume`].
    fn session_id(&self) -> SessionId;

    /// The session timeout that ZooKeeper granted.
    fn session_timeout(&self) -> Duration;

    /// The chroot that precedes every path, without a trailing slash; empty if there is none. Its length counts in
    /// [`ZkOp::wire_size`].
    fn chroot(&self) -> &str;

    /// The state, to read or to wait for.
    fn state(&self) -> watch::Receiver<SessionState>;

    /// Applies all of `ops` or none, in order; each op sees the effects of those before it. The results are in the
    /// order of the ops.
    ///
    /// # Errors
    /// [`ZkError::Definite`] with the index of the first op that failed: nothing is applied. An empty list, a malformed
    /// path, an empty ACL and the version -1 (which would mean "any" to the server) are definite errors too,
    /// [`ZkCode::BadArguments`] or [`ZkCode::InvalidAcl`], and nothing is sent. If a frame is larger than the server's
    /// `jute.maxbuffer`, the server closes the connection, hence `Unknown`: check the size with [`ZkOp::wire_size`].
    fn multi(&self, ops: Vec<ZkOp>) -> ZkFuture<Vec<OpResult>>;

    /// Reads all of `reads`, in their order. A node that is missing or may not be read only fails its own outcome. An empty
    /// list is answered without a request. Servers before ZooKeeper 3.6 get a request for each read, so another client's
    /// write may come between two of them.
    fn multi_read(&self, reads: Vec<ZkRead>) -> ZkFuture<Vec<ReadOutcome>>;

    /// Reads a node's data and stat. [`ZkCode::NoNode`] if it is absent.
    fn get_data(&self, path: &str) -> ZkFuture<NodeData>;

    /// Reads the names of a node's children, sorted, and the node's stat. [`ZkCode::NoNode`] if it is absent.
    fn get_children(&self, path: &str) -> ZkFuture<ChildList>;

    /// A node's stat, `None` if it is absent.
    fn exists(&self, path: &str) -> ZkFuture<Option<Stat>>;

    /// A node's ACL and stat. [`ZkCode::NoNode`] if it is absent.
    fn get_acl(&self, path: &str) -> ZkFuture<(ZkAcl, Stat)>;

    /// Makes the server that we are connected to catch up with the leader; later reads of this session see at least
    /// that state. It is not a quorum operation (ZOOKEEPER-1675): a committed multi is the stronger barrier.
    fn sync(&self, path: &str) -> ZkFuture<()>;

    /// Like [`ZkSession::get_data`], and watches for set-data and deletion. No watch is set if the node is absent.
    fn watch_data(&self, path: &str) -> ZkFuture<(NodeData, WatchFuture)>;

    /// Like [`ZkSession::get_children`], and watches for children created or deleted, and for the node's own deletion.
    /// No watch is set if the node is absent.
    fn watch_children(&self, path: &str) -> ZkFuture<(ChildList, WatchFuture)>;

    /// Like [`ZkSession::exists`], and watches for creation, set-data and deletion.
    fn watch_exists(&self, path: &str) -> ZkFuture<(Option<Stat>, WatchFuture)>;

    /// Continues the session over a new connection, once this one is [`SessionState::Lost`]. On success every request
    /// of the old object has its answer, and none of them will be sent any more; a barrier on the new object settles
    /// those that the server received. If this object is still connected, or was already resumed and its successor is
    /// connected, that one is returned: two owners who both resume get the same successor.
    ///
    /// # Errors
    /// All are [`ZkError::Unknown`]. `SessionExpired`: the session no longer exists in ZooKeeper, so connect and claim
    /// again; its ephemeral nodes may still be there. `ConnectionLost`: no server was reached within the connection
    /// timeout; try again. `AuthFailed` and `Closed` are final.
    fn resume(&self) -> ZkFuture<Arc<dyn ZkSession>>;

    /// Ends the session in ZooKeeper after everything that was issued before, so that its ephemeral nodes disappear
    /// immediately. Later requests are refused. Await or drop the futures of earlier requests first, because they keep
    /// the connection open.
    ///
    /// # Errors
    /// [`ZkError::Unknown`] if the server did not confirm within the request timeout, or if the object was already
    /// finished: the session is left to expire.
    fn close(&self) -> ZkFuture<()>;
}

/// The names of a znode's children, and a watch on them. A znode that does not exist yet has none, and the watch reports
/// its creation.
pub async fn watch_children(session: &Arc<dyn ZkSession>, parent: &str) -> Result<(Vec<String>, WatchFuture), ZkError> {
    loop {
        match session.watch_children(parent).await {
            Ok((children, watch)) => return Ok((children.names, watch)),
            Err(ZkError::Definite { code: ZkCode::NoNode, .. }) => {
                // If the znode exists by now, it was created between the two requests, so the loop lists it again.
                if let (None, watch) = session.watch_exists(parent).await? {
                    return Ok((Vec::new(), watch));
                }
            }
            Err(error) => return Err(error),
        }
    }
}

/// Opens sessions with one ensemble.
#[async_trait]
pub trait ZkConnector: Send + Sync {
    /// Opens a **new** session, within the configured connection timeout.
    ///
    /// # Errors
    /// The message contains the servers and the reason: see [`ConnectError`].
    async fn connect(&self) -> Result<Arc<dyn ZkSession>, ConnectError>;

    /// The connect string, for messages: servers and chroot, no secrets.
    fn describe(&self) -> String;
}
