//! The operations on znodes in a plan.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;

use super::ProjectedEntity;
use crate::znode::access::ZnodeAccess;

/// How a znode is created.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ZnodeLifetime {
    /// The znode stays until it is deleted.
    Persistent,
    /// Like `Persistent`, but ZooKeeper appends a sequence number to the path.
    PersistentSequential,
}

/// One operation on a znode. It has no expected version, because the write chain fences every multi as a whole. The
/// chain adds an expected version only where brokers write too: for the producer id block, and for settings that both
/// sides change.
#[derive(Clone, PartialEq, Eq)]
pub enum ZnodeOp {
    /// Creates a znode, whose parent must exist.
    Create {
        /// The znode's path.
        path: Arc<str>,
        /// The znode's data; `None` for a container.
        data: Option<Bytes>,
        /// The kind of znode.
        mode: ZnodeLifetime,
        /// Which clients may access the znode.
        access: ZnodeAccess,
    },
    /// Sets a znode's data, which also raises its version.
    Set {
        /// The znode's path.
        path: Arc<str>,
        /// The znode's new data.
        data: Option<Bytes>,
    },
    /// Deletes a znode, which must not have children.
    Delete {
        /// The znode's path.
        path: Arc<str>,
    },
}

impl ZnodeOp {
    /// The znode's path, for a sequential znode without its number.
    pub fn path(&self) -> &Arc<str> {
        match self {
            Self::Create { path, .. } | Self::Set { path, .. } | Self::Delete { path } => path,
        }
    }

    /// The data that the operation writes.
    pub fn data(&self) -> Option<&Bytes> {
        match self {
            Self::Create { data, .. } | Self::Set { data, .. } => data.as_ref(),
            Self::Delete { .. } => None,
        }
    }

    /// Whether it is a notification, which is never compared or repaired.
    pub fn is_notification(&self) -> bool {
        matches!(self, Self::Create { mode: ZnodeLifetime::PersistentSequential, .. })
    }
}

/// Shows only sizes, because the data may contain credentials.
impl fmt::Debug for ZnodeOp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let size = self.data().map_or(0, Bytes::len);
        match self {
            Self::Create { path, mode: ZnodeLifetime::Persistent, .. } => write!(f, "create {path} ({size} bytes)"),
            Self::Create { path, .. } => write!(f, "create sequential {path} ({size} bytes)"),
            Self::Set { path, .. } => write!(f, "set {path} ({size} bytes)"),
            Self::Delete { path } => write!(f, "delete {path}"),
        }
    }
}

/// One step of a plan, with its entity: if the step can't be sent, all steps of that entity are left out.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlannedOp {
    /// The entity that the step belongs to.
    pub entity: ProjectedEntity,
    /// The operation.
    pub op: ZnodeOp,
}

/// The state at an operation's path after the server refused it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PathState {
    /// Whether the znode exists.
    pub exists: bool,
    /// Whether it has children.
    pub has_children: bool,
    /// Whether its parent exists.
    pub parent_exists: bool,
}

/// What to do instead of an operation that was refused because another client had written there.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum OpReplacement {
    /// Send this operation, which has the intended effect.
    Instead(ZnodeOp),
    /// Do nothing, because the effect is already there.
    Nothing,
    /// Run a full sync, because the surrounding znodes are not as expected.
    FullSync,
}

impl ZnodeOp {
    /// Returns how to get this operation's effect, given the state that was `found` at its path. The cases are Kafka's
    /// rules for such errors, in one table: creating an existing znode sets its data, setting a missing znode creates
    /// it, and deleting a missing znode succeeds.
    pub fn replan(&self, found: PathState, access: ZnodeAccess) -> OpReplacement {
        match self {
            Self::Create { .. } | Self::Set { .. } if !found.parent_exists => OpReplacement::FullSync,
            Self::Create { mode: ZnodeLifetime::PersistentSequential, .. } => OpReplacement::Instead(self.clone()),
            Self::Create { path, data, .. } if found.exists => {
                OpReplacement::Instead(Self::Set { path: Arc::clone(path), data: data.clone() })
            }
            Self::Set { path, data } if !found.exists => OpReplacement::Instead(Self::Create {
                path: Arc::clone(path),
                data: data.clone(),
                mode: ZnodeLifetime::Persistent,
                access,
            }),
            Self::Delete { .. } if !found.exists => OpReplacement::Nothing,
            Self::Delete { .. } if found.has_children => OpReplacement::FullSync,
            Self::Create { .. } | Self::Set { .. } | Self::Delete { .. } => OpReplacement::Instead(self.clone()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HERE: PathState = PathState { exists: true, has_children: false, parent_exists: true };
    const GONE: PathState = PathState { exists: false, has_children: false, parent_exists: true };

    fn create() -> ZnodeOp {
        let data = Some(Bytes::from_static(b"{}"));
        ZnodeOp::Create {
            path: "/config/topics/t".into(),
            data,
            mode: ZnodeLifetime::Persistent,
            access: ZnodeAccess::Open,
        }
    }

    fn set() -> ZnodeOp {
        ZnodeOp::Set { path: "/config/topics/t".into(), data: Some(Bytes::from_static(b"{}")) }
    }

    fn delete() -> ZnodeOp {
        ZnodeOp::Delete { path: "/config/topics/t".into() }
    }

    #[test]
    fn refused_operations_keep_their_effect() {
        let orphan = PathState { parent_exists: false, ..GONE };
        let parent = PathState { has_children: true, ..HERE };
        let cases = [
            // L13: a leftover config node doesn't prevent the creation of its topic.
            (create(), HERE, OpReplacement::Instead(set())),
            (create(), GONE, OpReplacement::Instead(create())),
            (create(), orphan, OpReplacement::FullSync),
            // L7: a missing node that should exist is created.
            (set(), GONE, OpReplacement::Instead(create())),
            (set(), HERE, OpReplacement::Instead(set())),
            (set(), orphan, OpReplacement::FullSync),
            // L14: a node that should be deleted and is already gone needs nothing.
            (delete(), GONE, OpReplacement::Nothing),
            (delete(), HERE, OpReplacement::Instead(delete())),
            (delete(), parent, OpReplacement::FullSync),
        ];
        for (op, found, expected) in cases {
            assert_eq!(op.replan(found, ZnodeAccess::Open), expected, "{op:?} {found:?}");
        }
    }

    #[test]
    fn debug_hides_data() {
        let op = ZnodeOp::Set { path: "/config/users/a".into(), data: Some(Bytes::from_static(b"hunter2")) };
        assert_eq!(format!("{op:?}"), "set /config/users/a (7 bytes)");
    }
}
