//! Gathers everything that can be known before a migration, and applies the rules of [`checks`]. It changes nothing in
//! the cluster. What needs no machine is in `controller_engine::cluster_check`, which controllers use too.
//!
//! - [`check_cluster`] is the whole check, and [`CheckSummary`] its result in words.
//! - [`format_client_list`] and [`format_client_csv`] show who runs the clients. On request an agent in each broker finds that out.
//! - [`write_setup`] writes `zk2kraft.toml` from what the cluster says of itself.
//! - [`SetupInspector`] checks the cluster for the stages of [`rollout`], and [`FileInspector`] does so without machines.
//! - [`ZooKeeperSource`] finds a ZooKeeper, and [`backup`] reads one into a file, or from one.
//! - [`check_remaining_steps`] is for a migration that has begun, and [`find_remains`] for one that is over.
//! - [`check_stopped`] and [`check_brokers`] also serve the conversion of a stopped cluster.

mod activity;
pub mod backup;
mod changes;
mod check;
mod client_list;
mod clients;
mod discovery;
mod dynamic_configs;
mod ensemble;
mod inspector;
mod log_directories;
mod machines;
mod platform;
mod remaining_steps;
mod remains;
mod replicas;
mod second_reading;
mod shown_warnings;
mod summary;
#[cfg(test)]
mod tests;
mod zookeeper;
mod zookeeper_clients;

pub use controller_engine::cluster_check::{ZooKeeperCluster, ZooKeeperTarget};

pub use self::activity::{StoppedCluster, check_stopped};
pub use self::check::{CheckRequest, CheckResults, check_cluster, gather};
pub use self::client_list::{format_client_csv, format_client_list};
pub use self::clients::format_inventory;
pub use self::discovery::{SetupOrigin, SetupRequest, WrittenSetup, write_setup};
pub use self::inspector::{FileInspector, SetupInspector};
pub use self::platform::MigrationRemains;
pub use self::remaining_steps::{RemainingSteps, check_remaining_steps};
pub use self::remains::find_remains;
pub use self::replicas::{
    CheckedBrokers, DirectoryConversion, TopicIdToWrite, check_brokers, derive_directory_id, known_topic_ids,
};
pub use self::summary::{CheckSummary, mention_accepted_risks, save_remedies, summarize_by_severity};
pub use self::zookeeper::{ZooKeeperSource, read_channel_security, unusable_file};
