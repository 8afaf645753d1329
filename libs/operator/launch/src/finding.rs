//! What the operator must know about a launch.

/// How much a [`LaunchFinding`] matters.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LaunchConcern {
    /// The launch would not work.
    Obstacle,
    /// The launch might fail later, and only the operator can tell.
    Doubt,
    /// It works, and the operator should know what differs.
    Change,
}

impl LaunchConcern {
    pub(crate) fn about(self, cause: impl Into<String>, remedy: &str) -> LaunchFinding {
        LaunchFinding { concern: self, cause: cause.into(), remedy: remedy.to_owned() }
    }
}

/// Something about a launch that is not known to be harmless. It contains no secret.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LaunchFinding {
    /// How much it matters.
    pub concern: LaunchConcern,
    /// What was found. "It" is the broker.
    pub cause: String,
    /// What to do.
    pub remedy: String,
}
