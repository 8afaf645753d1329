//! Gathers everything that can be known before a migration, for the rules in [`checks`]. It writes nothing.
//!
//! [`gather`] reads a live ZooKeeper and asks the brokers, and `machines` looks at those of `zk2kraft.toml`;
//! [`check_remaining_steps`] is for a migration that has begun.

mod args;
mod broker_query;
mod changes;
mod clients;
mod gather;
mod log_directories;
mod machines;
mod remaining_steps;
mod second_reading;
#[cfg(test)]
mod tests;
mod transactions;
mod verdict;

pub(crate) use self::args::{CheckArgs, CheckResults, WayArgs};
pub(crate) use self::clients::format_inventory;
pub(crate) use self::gather::list_znodes_outside_chroot;
pub use self::gather::{ZooKeeperCluster, gather, gather_from_brokers, gather_without_metadata, read_dynamic_configs};
pub use self::remaining_steps::check_remaining_steps;
pub(crate) use self::verdict::{CheckSummary, mention_unasked_brokers, save_remedies, summarize_by_severity};
