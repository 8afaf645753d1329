//! Works on a cluster that is stopped, and on its files.
//!
//! - [`export`] turns ZooKeeper's metadata and the brokers' log directories into what KRaft starts from.
//! - [`compose`] does that for the brokers of a compose file, from their stop to their start.
//! - [`restore`] puts parts of a backup back into ZooKeeper.
//! - [`log_dump`] writes a metadata log as JSON.

pub mod compose;
pub mod export;
pub mod log_dump;
pub mod restore;
