//! A controller's part in a rolling restart. The restarts themselves are done by `rollout`.
//!
//! - [`roll`] decides which broker may be restarted, and checks what it has kept afterwards.
//! - [`verdict`] watches whether clients are served as they were before the restart.

mod periods;
pub mod roll;
pub mod verdict;
