//! Gathers everything that can be known before a migration, for the rules in [`checks`]. It writes nothing.
//!
//! [`gather`] reads a live ZooKeeper and asks the brokers; [`rest`] is for a migration that has begun.

mod gather;
mod log_directories;
mod rest;
#[cfg(test)]
mod tests;

pub use self::gather::{Cluster, gather, gather_from_brokers, gather_without_metadata, read_dynamic_configs};
pub use self::rest::rest;
