//! The quorum: openraft between the incoming appends and the two logs.
//!
//! ```text
//!   MetadataLog::append ──> propose (group commit) ──> Raft ──> storage ──> machine (a thread) ──> apply ──> view
//!                                                       │                                                     │
//!                                                       └────────────── lead (leadership, LeaderStart) <──────┘
//! ```
//!
//! - [`types`]: openraft's type parameters. [`proposal`]: the content of entries, and the answers of `apply`.
//! - [`propose`]: groups appends into entries.
//! - [`apply`]: the state machine itself. [`machine`]: the thread that owns it. [`storage`]: openraft's interface to it.
//! - [`lead`]: follows elections and starts each epoch. [`lease`]: whether the leader may propose.
//! - [`view`]: the state that readers see. [`recent`]: slightly older images.
//! - [`members`]: the quorum's members; [`change`]: adds and removes voters; [`status`]: the state of the quorum.
//!   Communication with other members is in [`crate::peer`].

pub(crate) mod apply;
pub(crate) mod back_off;
pub(crate) mod change;
pub(crate) mod config;
pub(crate) mod lead;
pub(crate) mod lease;
pub(crate) mod machine;
pub(crate) mod members;
pub(crate) mod proposal;
pub(crate) mod propose;
pub(crate) mod recent;
pub(crate) mod status;
pub(crate) mod storage;
pub(crate) mod types;
pub(crate) mod view;

pub(crate) use proposal::GROUP_BYTES_MAX;

#[cfg(test)]
mod tests;
