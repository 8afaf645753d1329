//! What it takes to write a store: `use migration::store::*`.
//!
//! Implement [`MetadataStore`] and [`StoreWriter`] to hold the metadata, and [`StoreProjection`] to compare it with the log.
//! [`StoreState`] has the rules for claims. Implement [`BrokerIds`] and [`AssignedReplicas`] only if running brokers depend on the store.

pub use async_trait::async_trait;
pub use fencing::{StoreState, StoredClaim};
pub use metadata_core::brokers::{AssignedReplicas, BrokerIds, BrokerPresence};
pub use metadata_core::error::{Error, ErrorKind, Result, WriteOutcome};
pub use metadata_core::id::{KRaftLeaderEpoch, NodeId, Offset, Position, ProducerId, TimestampMs};
pub use metadata_core::image::{MetadataDelta, MetadataImage};
pub use metadata_core::leadership::{ClaimFollowUp, ExpectedContent, KraftLeadership, StoreFence, StoreLeadership};
pub use metadata_core::metadata_version::MetadataVersion;
pub use metadata_core::projection::{EntityDifference, FamilyCounts, StoreComparison, StoreProjection};
pub use metadata_core::record::{MetadataRecord, ProducerIdsRecord, VersionedRecord};
pub use metadata_core::store::{
    ClaimGrant, ClaimSurvey, MetadataBatch, MetadataStore, RecordSink, SharedSettings, StoreCapability, StoreWriter,
    SyncReport, TransactionPart, UnrepresentableEntity, WriteReceipt,
};
