//! The error type of all ports. It tells the caller what to do ([`ErrorKind`]) and, for a write, whether it happened
//! ([`WriteOutcome`]).

use std::error::Error as StdError;
use std::fmt;

/// What the caller should do about an error.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum ErrorKind {
    /// A newer claim exists. Stop writing, and decide again from what is stored.
    ControllerFenced,
    /// Another controller was active in ZooKeeper since our last write, so ZooKeeper may hold changes that our log
    /// lacks. Only an operator can resolve this.
    GovernedElsewhere,
    /// The expected position or version was not there. Read again, then decide.
    Conflict,
    /// The other side can't be reached now. Try again later.
    Unavailable,
    /// The other side refuses us (authentication or authorization). Retrying won't help until an operator acts.
    Unauthorized,
    /// The input breaks a rule, for example a malformed znode, a wrong argument, or another cluster's data. Retrying
    /// won't help.
    Invalid,
    /// This backend does not support it, see its [`StoreCapability`](crate::store::StoreCapability).
    Unsupported,
    /// Stored data is damaged or breaks an invariant. Stop; an operator must investigate.
    Corrupt,
}

/// Whether a failed write happened.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum WriteOutcome {
    /// Certainly not: nothing of it is stored, nor ever will be.
    NotApplied,
    /// It may be stored, or still be on its way. Never retry blindly: read after a barrier, compare, decide.
    Unknown,
}

/// An error of a store, a log or a registry: kind, outcome, a message that names the object and the reason, and the
/// source.
#[derive(Debug)]
pub struct Error {
    kind: ErrorKind,
    outcome: WriteOutcome,
    message: String,
    source: Option<Box<dyn StdError + Send + Sync>>,
}

/// The result of every port.
pub type Result<T, E = Error> = std::result::Result<T, E>;

impl Error {
    /// An error for a write that certainly did not happen.
    pub fn not_applied(kind: ErrorKind, message: impl Into<String>) -> Self {
        Self { kind, outcome: WriteOutcome::NotApplied, message: message.into(), source: None }
    }

    /// An error for a write that may have happened.
    pub fn unknown(kind: ErrorKind, message: impl Into<String>) -> Self {
        Self { kind, outcome: WriteOutcome::Unknown, message: message.into(), source: None }
    }

    /// The same error with its cause.
    #[must_use]
    pub fn with_source(mut self, source: impl Into<Box<dyn StdError + Send + Sync>>) -> Self {
        self.source = Some(source.into());
        self
    }

    /// What the caller should do.
    pub fn kind(&self) -> ErrorKind {
        self.kind
    }

    /// Whether the failed write happened. For a read it is [`WriteOutcome::NotApplied`].
    pub fn outcome(&self) -> WriteOutcome {
        self.outcome
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl StdError for Error {
    fn source(&self) -> Option<&(dyn StdError + 'static)> {
        self.source.as_deref().map(|source| source as _)
    }
}
