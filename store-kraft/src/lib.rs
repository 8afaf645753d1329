//! Kafka's metadata log: files that `kafka-dump-log` can read and a KRaft controller can start from, replicated by
//! openraft, with a rebuildable sled cache.
//!
//! [`KraftLog`] implements the port [`metadata_core::log::MetadataLog`] for a quorum of one voter, which is the
//! default, or of several: see [`PeerOptions`]. [`KraftStore`] makes a [`metadata_core::store::MetadataStore`] of such a log.
//!
//! ```no_run
//! use metadata_core::id::NodeId;
//! use metadata_core::log::{AppendRequest, MetadataLog};
//! use metadata_core::metadata_version::MetadataVersion;
//! use metadata_core::record::{NoOpRecord, VersionedRecord, ZkMigrationState};
//! use metadata_core::store::TransactionPart;
//! use store_kraft::{KraftLog, KraftLogOptions};
//!
//! # async fn example() -> metadata_core::error::Result<()> {
//! let node = NodeId(3000);
//! KraftLog::format("/var/lib/kraft", node, "ZcQrXrnVQj-xXqg6iQ0pGg", MetadataVersion::V3_9_IV0)?;
//! let log = KraftLog::open(KraftLogOptions::new("/var/lib/kraft", node, "ZcQrXrnVQj-xXqg6iQ0pGg")).await?;
//!
//! let position = log.bootstrap(MetadataVersion::V3_9_IV0, ZkMigrationState::PreMigration).await?;
//! let records = vec![VersionedRecord::new(NoOpRecord::default(), 0)];
//! let expected = Some(position.end_offset);
//! log.append(AppendRequest { epoch: position.epoch, expected, txn: TransactionPart::None, records }).await?;
//! log.shutdown().await
//! # }
//! ```
//!
//! # Two logs
//!
//! ```text
//!   append ──> Raft's log (private, synced, then acknowledged) ──apply──> the Kafka log (committed batches only)
//!                    │                                                         │
//!                    └── purged up to the newest snapshot <── sidecar: which entries the Kafka log contains
//! ```
//!
//! Acknowledgements depend only on Raft's log. The Kafka log is derived from it and synced from time to time: first the
//! Kafka log is synced, then the sidecar is written, then Raft's log is purged. After a crash, the next open cuts
//! everything after the sidecar's position and applies it again.
//!
//! `examples/topic_log.rs` keeps topics in a log on disk.

// Kafka's own formats are in `kafka_log`.
//
// - `raftlog`: Raft's own log. `sidecar`: connects the two logs.
// - `fetch`: what brokers get from the log.
// - `peer`: communication between controllers.
// - `quorum`: openraft's types, group commit, and the state machine that derives the Kafka log from Raft's.
// - `watermark`: what ZooKeeper has confirmed, as entries of Raft's log.
// - `map`: entries and the ledger, which are replicated beside the Kafka log.
// - `cache`: the image in sled, never the only copy.
// - `supervision`: tasks that must not fail unnoticed. `own_threads`: the threads that only Raft uses.
// - `codec`: the only module that uses bincode.

mod cache;
mod clock;
mod codec;
mod error;
mod fetch;
mod format;
#[cfg(feature = "fuzzing")]
#[doc(hidden)]
pub mod fuzzing;
mod health;
mod kraft_log;
mod kraft_store;
mod map;
mod open;
mod options;
mod own_threads;
mod peer;
mod quorum;
mod quorum_log;
mod raftlog;
mod sealed_file;
mod sidecar;
mod supervision;
#[cfg(feature = "testkit")]
#[doc(hidden)]
pub mod testkit;
mod watermark;

pub use format::DirectoryIdentity;
pub use kraft_log::{KraftLog, RecoveryReport};
pub use kraft_store::KraftStore;
pub use map::{MapChange, MapEntry, MapLimits, MapWriteOutcome, QuorumMap};
#[cfg(feature = "tls")]
pub use options::PeerTls;
pub use options::{
    KraftLogOptions, PeerOptions, PeerSecurity, QuorumTimeouts, SEGMENT_BYTES_DEFAULT, SEGMENT_BYTES_MAX,
    SEGMENT_BYTES_MIN,
};
pub use quorum::propose::CommitCounter;
pub use quorum::status::{QuorumMember, QuorumStatus};
pub use quorum::types::{QuorumSeal, StandingOrder};
pub use quorum_log::{BoxedTask, QuorumLog};
pub use supervision::SupervisedTask;

#[cfg(test)]
mod full_disk;
#[cfg(test)]
mod longest_log;
#[cfg(test)]
mod power_failure;
#[cfg(test)]
mod slow_disk;
