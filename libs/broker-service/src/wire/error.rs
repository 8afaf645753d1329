//! Why a connection is ended.

use crate::channel::ChannelError;
use crate::kerberos::KerberosError;

/// Why a connection can't go on: a message is malformed, a login has failed, or the other side is gone. It is written to the log,
/// and never sent.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct ConnectionError(String);

impl ConnectionError {
    /// An error with this reason.
    pub fn new(reason: impl std::fmt::Display) -> Self {
        Self(reason.to_string())
    }
}

impl From<ChannelError> for ConnectionError {
    fn from(error: ChannelError) -> Self {
        Self::new(error)
    }
}

impl From<KerberosError> for ConnectionError {
    fn from(error: KerberosError) -> Self {
        Self::new(error)
    }
}
