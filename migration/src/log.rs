//! What it takes to put a metadata log on top of your own consensus: `use migration::log::*`.
//!
//! Implement [`MetadataLog`]; and [`ObservedLog`] too if brokers in KRaft mode are to read it.

pub use async_trait::async_trait;
pub use metadata_core::controllers::{ControllerAnnouncement, ControllerWatch};
pub use metadata_core::error::{Error, ErrorKind, Result, WriteOutcome};
pub use metadata_core::id::{KRaftLeaderEpoch, NodeId, Offset, Position, TimestampMs};
pub use metadata_core::image::{ImageLoader, MetadataImage};
pub use metadata_core::leadership::LogExtent;
pub use metadata_core::log::{
    AppendRequest, FetchOutcome, FollowerEnd, LeaderAndEpoch, LogBatch, MetadataLog, ObservedLog, SnapshotId,
    SnapshotPiece, VoterState,
};
pub use metadata_core::record::VersionedRecord;
pub use metadata_core::store::{TransactionPart, WriteReceipt};
