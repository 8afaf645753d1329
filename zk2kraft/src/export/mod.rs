//! Turns a stopped cluster in ZooKeeper mode into directories that KRaft starts from.
//!
//! All of ZooKeeper's metadata becomes one snapshot in a controller's directory; the brokers' log directories get what
//! KRaft requires. [`look`] checks that the cluster is stopped, [`prepare`] builds the metadata from the records that
//! `store-zk` reads, [`judge_brokers`] finds what the log directories lack, and `kafka_config::kraft_mode` which of a
//! broker's settings Kafka 4 no longer accepts. This module only decides; `zk2kraft export` writes, in the formats of
//! `store-kraft`.

mod brokers;
mod guard;
mod prepare;
mod volumes;

pub(crate) use self::brokers::derived;
pub use self::brokers::{BrokerLogs, Conversion, JudgedBrokers, TopicIdToWrite, judge_brokers, known_topic_ids};
pub use self::guard::{Stopped, at_work, look};
pub use self::prepare::{EPOCH, LOWEST, Prepared, place, prepare, supported_version};
pub(crate) use self::volumes::{VolumeStep, find_metadata_dirs, list_conversion_steps, list_undo_steps};
