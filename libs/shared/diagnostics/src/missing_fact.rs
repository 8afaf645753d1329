//! A fact that could not be gathered.

/// Why something about a cluster could not be found out, for example "the broker is not running".
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize, thiserror::Error)]
#[error("{0}")]
pub struct MissingFact(String);

impl MissingFact {
    /// An error with this reason.
    pub fn new(reason: impl std::fmt::Display) -> Self {
        Self(reason.to_string())
    }
}
