//! Errors that distinguish whether a request was applied. Only the server's own codes prove that it was not.

use std::fmt;
use std::time::Duration;

use diagnostics::{CHECK_CREDENTIALS, Failure, FailureCode};
use thiserror::Error;

/// A code by which the server itself refused a request: nothing of it was applied, nor will be.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum ZkCode {
    /// The node doesn't exist, or the parent of a node to be created.
    NoNode,
    /// The node already exists.
    NodeExists,
    /// The node has another data version.
    BadVersion,
    /// The node has children.
    NotEmpty,
    /// The node's access control list doesn't allow it.
    NoAuth,
    /// The parent is ephemeral.
    NoChildrenForEphemerals,
    /// The access control list is empty or malformed, or refers to the creator's identities although there are none.
    InvalidAcl,
    /// The request is malformed, for example its path. The client also returns this before anything is sent.
    BadArguments,
    /// The server doesn't know the request.
    Unimplemented,
    /// The server could not read the request.
    MarshallingError,
    /// The server serves reads only.
    NotReadOnly,
    /// A quota on the subtree is used up.
    QuotaExceeded,
    /// The server shed the request under load.
    Throttled,
    /// Another of the server's codes about the request (below -100 in ZooKeeper's numbering).
    Other(i32),
}

impl fmt::Display for ZkCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoNode => f.write_str("no such node"),
            Self::NodeExists => f.write_str("the node exists already"),
            Self::BadVersion => f.write_str("the node has another version"),
            Self::NotEmpty => f.write_str("the node has children"),
            Self::NoAuth => f.write_str("not allowed by the node's ACL"),
            Self::NoChildrenForEphemerals => f.write_str("the parent is ephemeral"),
            Self::InvalidAcl => f.write_str("invalid ACL"),
            Self::BadArguments => f.write_str("malformed request"),
            Self::Unimplemented => f.write_str("the server doesn't know this request"),
            Self::MarshallingError => f.write_str("the server couldn't read the request"),
            Self::NotReadOnly => f.write_str("the server is read-only"),
            Self::QuotaExceeded => f.write_str("a quota is used up"),
            Self::Throttled => f.write_str("the server is overloaded"),
            Self::Other(code) => write!(f, "ZooKeeper error {code}"),
        }
    }
}

/// Why the outcome of a request is unknown, which determines what can be done next.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum UnknownCause {
    /// The connection was lost or a request timed out. The session may still exist: resume it.
    ConnectionLost,
    /// The session is over: connect a new one.
    SessionExpired,
    /// Our credentials were refused. This is final until an operator acts.
    AuthFailed,
    /// We closed the session.
    Closed,
}

impl fmt::Display for UnknownCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = match self {
            Self::ConnectionLost => "connection lost",
            Self::SessionExpired => "session expired",
            Self::AuthFailed => "authentication failed",
            Self::Closed => "session closed",
        };
        f.write_str(text)
    }
}

/// Why a request failed, and whether it may have been applied anyway.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum ZkError {
    /// Refused by the server, or by the client before it sent anything: certainly not applied.
    #[error("{code}{}", format_location(*op_index, path))]
    Definite {
        /// The reason.
        code: ZkCode,
        /// The first op of the multi that failed; `None` for other requests, or if the request as a whole was refused.
        op_index: Option<usize>,
        /// The node of the failed op or request; empty if the request as a whole was refused.
        path: String,
    },
    /// Everything else: the request may be applied, or may still be in transit.
    #[error("{cause}: {detail}")]
    Unknown {
        /// The kind of failure, which determines what can be done next.
        cause: UnknownCause,
        /// A description for people.
        detail: String,
    },
}

fn format_location(op_index: Option<usize>, path: &str) -> String {
    match (op_index, path) {
        (None, "") => String::new(),
        (None, path) => format!(" ({path})"),
        (Some(index), path) => format!(" (op {index}, {path})"),
    }
}

impl ZkError {
    /// A definite refusal of a request other than a multi.
    pub fn definite(code: ZkCode, path: impl Into<String>) -> Self {
        Self::Definite { code, op_index: None, path: path.into() }
    }

    /// A definite refusal of a multi by its op `op_index`.
    pub fn definite_op(code: ZkCode, op_index: usize, path: impl Into<String>) -> Self {
        Self::Definite { code, op_index: Some(op_index), path: path.into() }
    }

    /// An error with an unknown outcome.
    pub fn unknown(cause: UnknownCause, detail: impl Into<String>) -> Self {
        Self::Unknown { cause, detail: detail.into() }
    }

    /// Whether the request was certainly not applied.
    pub fn is_definite(&self) -> bool {
        matches!(self, Self::Definite { .. })
    }

    /// The server's code, if the failure is definite.
    pub fn code(&self) -> Option<ZkCode> {
        match self {
            Self::Definite { code, .. } => Some(*code),
            Self::Unknown { .. } => None,
        }
    }

    /// The cause, if the outcome is unknown.
    pub fn cause(&self) -> Option<UnknownCause> {
        match self {
            Self::Definite { .. } => None,
            Self::Unknown { cause, .. } => Some(*cause),
        }
    }
}

/// Why no session could be opened. Nothing was written.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ConnectError {
    /// No server granted a session in time.
    #[error("no ZooKeeper session with {servers} within {} ms: {reason}", tried.as_millis())]
    Unreachable {
        /// The connect string.
        servers: String,
        /// How long the attempts lasted.
        tried: Duration,
        /// What each server did.
        reason: String,
    },
    /// The servers refused our credentials.
    #[error("ZooKeeper at {servers} refused the credentials: {reason}; check user and password, and the server's log")]
    AuthFailed {
        /// The connect string.
        servers: String,
        /// What was observed.
        reason: String,
    },
    /// The chroot of the connect string doesn't exist.
    #[error("ZooKeeper at {servers} has no node {chroot}: check the chroot in the connect string")]
    NoChroot {
        /// The connect string.
        servers: String,
        /// The missing chroot.
        chroot: String,
    },
    /// The configuration can't be used.
    #[error("{0}")]
    Config(String),
}

impl From<ConnectError> for Failure {
    fn from(error: ConnectError) -> Self {
        let check_file = "check the credentials, the TLS settings and the servers in the configuration file";
        let (code, step) = match error {
            ConnectError::Unreachable { .. } => {
                (FailureCode::ZookeeperUnreachable, "check that the servers run and that their address is right")
            }
            ConnectError::NoChroot { .. } => (
                FailureCode::ConfigInvalid,
                "take the chroot from the brokers' zookeeper.connect, after the last server",
            ),
            ConnectError::AuthFailed { .. } => (FailureCode::CredentialsRefused, check_file),
            ConnectError::Config(_) => (FailureCode::ConfigInvalid, check_file),
        };
        Self::failed("can't open a ZooKeeper session").classify(code).because_of(error).next(step)
    }
}

impl From<ZkError> for Failure {
    fn from(error: ZkError) -> Self {
        let check_log = "check the log of the ZooKeeper server, then try again";
        let (code, step) = match error {
            ZkError::Definite { code: ZkCode::NoAuth | ZkCode::InvalidAcl, .. } => {
                (FailureCode::CredentialsRefused, CHECK_CREDENTIALS)
            }
            ZkError::Definite { .. } => (FailureCode::Failed, check_log),
            ZkError::Unknown { cause: UnknownCause::AuthFailed, .. } => (FailureCode::CredentialsRefused, check_log),
            ZkError::Unknown { .. } => (FailureCode::ZookeeperUnreachable, check_log),
        };
        Self::failed("a ZooKeeper request failed").classify(code).because_of(error).next(step)
    }
}
