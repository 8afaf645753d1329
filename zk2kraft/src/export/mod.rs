//! Turns a stopped cluster in ZooKeeper mode into directories that KRaft starts from.
//!
//! All of ZooKeeper's metadata becomes one snapshot in a controller's directory; the brokers' log directories get what
//! KRaft requires. [`check_stopped`] checks that the cluster is stopped, [`prepare`] builds the metadata from the records that
//! `store-zk` reads, [`check_brokers`] finds what the log directories lack, and `kafka_config::kraft_mode` which of a
//! broker's settings Kafka 4 no longer accepts. This module only decides; `zk2kraft export` writes, in the formats of
//! `store-kraft`.

mod brokers;
mod guard;
mod prepare;
mod volumes;

pub(crate) use self::brokers::derive_directory_id;
pub use self::brokers::{CheckedBrokers, DirectoryConversion, TopicIdToWrite, check_brokers, known_topic_ids};
pub use self::guard::{StoppedCluster, check_no_migration, check_stopped};
pub use self::prepare::{
    EPOCH, ExportMetadata, LOWEST_METADATA_VERSION, assign_directories, prepare, supported_version,
};
pub(crate) use self::volumes::{VolumeStep, find_metadata_dirs, list_conversion_steps, list_undo_steps};
