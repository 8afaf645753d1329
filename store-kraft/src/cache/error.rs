//! Why the cache could not be used.

/// A failure of the cache. It is only reported, because the image can always be replayed from the log.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub(crate) struct CacheError(String);

impl CacheError {
    /// An error with this reason.
    pub(crate) fn new(reason: impl std::fmt::Display) -> Self {
        Self(reason.to_string())
    }
}
