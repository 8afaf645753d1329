//! Kafka's metadata log as files: the content of a real KRaft controller's `metadata.log.dir`.
//!
//! | path | content | module |
//! | --- | --- | --- |
//! | `.lock` | locked while a process uses the directory | `lock` |
//! | `meta.properties` | the directory's owner | `properties` |
//! | `bootstrap.checkpoint` | the first records of an empty log | `snapshot` |
//! | `__cluster_metadata-0/%020d.log` | committed batches, one after the other | `segment`, `writer` |
//! | `…/%020d-%010d.checkpoint` | snapshots | `snapshot` |
//! | `…/leader-epoch-checkpoint` | where each epoch starts | `epochs` |
//! | `…/quorum-state` | the last known leader | `quorum_state` |
//! | `…/partition.metadata` | the topic's id | `layout` |
//!
//! Index files (`.index`, `.timeindex`, `.snapshot`) are deliberately not written. Kafka rebuilds all of them from the
//! batches at each start (`LogLoader`, `LogSegment.recover`; the metadata log is always opened as after a crash), and a
//! file that doesn't exist can't contradict the log.

pub mod batch;
mod broker_dir;
mod combined;
pub mod damage;
pub mod disk;
mod dump;
pub mod epochs;
mod full_directory;
pub mod layout;
pub mod lock;
pub mod properties;
pub mod quorum_state;
pub mod read;
pub(crate) mod segment;
pub mod snapshot;
pub mod writer;

pub use broker_dir::{
    BACKUP, BrokerDir, PARTITION_METADATA, ReplicaDir, convert, is_metadata_log, parse_topic_id, write_topic_id,
};
pub use combined::{
    is_metadata_log_used, remove_metadata_log, remove_topic_id, restore_meta_properties, write_metadata_log,
};
pub use damage::{FileDamage, FormatError};
pub use dump::{DumpItem, DumpedBatch, DumpedRecord, LogDump, RecordContent, UnknownRecord, UnreadableRecord};
pub use full_directory::{DirectoryOccupancy, list_full_directory_files, occupancy, write_full_directory};
pub use lock::DirectoryLock;
pub use metadata_core::log::SnapshotId;
pub use properties::{MetaProperties, MetaPropertiesVersion};
pub use quorum_state::FoundQuorumState;

#[cfg(test)]
mod tests;
