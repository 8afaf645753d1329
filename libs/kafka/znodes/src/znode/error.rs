//! Errors about malformed znodes.

/// Why data is malformed: a sentence without the znode's name. It never contains a value that may be secret.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{reason}")]
pub struct MalformedData {
    reason: String,
}

impl MalformedData {
    /// Creates an error with this reason.
    pub fn new(reason: impl Into<String>) -> Self {
        Self { reason: reason.into() }
    }

    /// Adds the znode's path.
    pub fn at(self, path: impl Into<String>) -> MalformedZnode {
        MalformedZnode { path: path.into(), reason: self }
    }
}

/// A malformed znode, with the reason.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{path}: {reason}")]
pub struct MalformedZnode {
    /// The znode's path.
    pub path: String,
    /// What is wrong with the data.
    pub reason: MalformedData,
}
