//! Why a configuration can't be used.

use diagnostics::{Failure, FailureCode};
use thiserror::Error;

/// A configuration that can't be used: the key or file, the reason, and what to do. It never contains a secret.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("{0}")]
pub struct ConfigError(String);

impl ConfigError {
    /// An error with this text.
    pub fn new(message: impl std::fmt::Display) -> Self {
        Self(message.to_string())
    }
}

impl From<ConfigError> for Failure {
    fn from(error: ConfigError) -> Self {
        Self::failed(error.to_string())
            .classify(FailureCode::ConfigInvalid)
            .with_source(error)
            .next("correct that setting or file, then run the same command again")
    }
}
