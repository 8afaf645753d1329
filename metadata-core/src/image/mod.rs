//! The image: all metadata at one position of the log, immutable and cheap to clone.
//!
//! Every map is persistent: two images that differ in one partition share all the rest, so keeping an image at two
//! offsets (for example, the log's end and ZooKeeper's position) costs only their difference. [`MetadataDelta`] replays
//! records on an image and gives the next one; [`ImageLoader`] does it for whole batches, including transactions.

mod cluster;
mod configs;
mod conflict;
mod delta;
mod entity;
mod family;
mod loader;
mod partition;
mod records;
mod tally;
mod topics;

use std::collections::BTreeMap;
use std::sync::Arc;

use imbl::OrdMap;

pub use cluster::{
    BrokerRegistration, ClusterImage, ControllerRegistration, FeatureRange, LISTED_CONTROLLER_EPOCH, ListenerEndpoint,
};
pub use configs::{ConfigsImage, ConfigsIter};
pub use conflict::RecordConflict;
pub use delta::{MetadataDelta, ReplayError};
pub use entity::{
    AccessControlEntry, AclsImage, ConfigEntries, ConfigResource, ConfigResourceType, DelegationToken, FeaturesImage,
    QuotaEntity, QuotaEntries, QuotaValue, ResourcePattern, ScramCredential, ScramKey,
};
pub use family::MetadataFamily;
pub use loader::ImageLoader;
pub use partition::{LeaderRecoveryState, PartitionRegistration};
pub use records::UnwritableMetadata;
pub use tally::PartitionTally;
pub use topics::{TOPIC_NAME_LENGTH_MAX, TopicPartition, TopicsImage};

use crate::id::{Position, ProducerId, TimestampMs};
use crate::metadata_version::MetadataVersion;
use crate::record::ZkMigrationState;

/// All metadata at one position. Clones share their content.
#[derive(Debug, Clone, Default)]
pub struct MetadataImage {
    position: Position,
    timestamp: TimestampMs,
    features: FeaturesImage,
    cluster: ClusterImage,
    topics: TopicsImage,
    configs: ConfigsImage,
    quotas: OrdMap<QuotaEntity, Arc<QuotaEntries>>,
    producer_id: Option<ProducerId>,
    acls: AclsImage,
    scram: OrdMap<ScramKey, Arc<ScramCredential>>,
    tokens: OrdMap<Arc<str>, Arc<DelegationToken>>,
}

impl MetadataImage {
    /// An image without metadata, at the start of the log.
    pub fn empty() -> Self {
        Self::default()
    }

    /// The position of the image: it covers every record before `end_offset` (exclusive).
    pub fn position(&self) -> Position {
        self.position
    }

    /// When the last batch that the image covers was written (Kafka: `lastContainedLogTimeMs`).
    pub fn timestamp(&self) -> TimestampMs {
        self.timestamp
    }

    /// The same metadata at another position: for batches that change nothing, and for tests.
    #[must_use]
    #[doc(hidden)]
    pub fn with_position(&self, position: Position, timestamp: TimestampMs) -> Self {
        Self { position, timestamp, ..self.clone() }
    }

    /// Whether both hold the same metadata, regardless of their positions. Cheap when they share most of it.
    pub fn same_metadata(&self, other: &Self) -> bool {
        // All fields by name, so that a new family of metadata can't be forgotten here.
        let Self {
            position: _,
            timestamp: _,
            features,
            cluster,
            topics,
            configs,
            quotas,
            producer_id,
            acls,
            scram,
            tokens,
        } = self;
        *features == other.features
            && *cluster == other.cluster
            && *topics == other.topics
            && *configs == other.configs
            && *quotas == other.quotas
            && *producer_id == other.producer_id
            && *acls == other.acls
            && *scram == other.scram
            && *tokens == other.tokens
    }

    /// Feature levels and migration state.
    pub fn features(&self) -> &FeaturesImage {
        &self.features
    }

    /// The migration state in the log.
    pub fn zk_migration_state(&self) -> ZkMigrationState {
        self.features.zk_migration_state
    }

    /// The metadata version or, if no record has set it, the lowest one, as Kafka reads such a log.
    #[doc(hidden)]
    pub fn metadata_version_or_lowest(&self) -> MetadataVersion {
        self.features.metadata_version.unwrap_or(MetadataVersion::LOWEST)
    }

    /// Registered brokers and controllers.
    pub fn cluster(&self) -> &ClusterImage {
        &self.cluster
    }

    /// Topics and partitions.
    pub fn topics(&self) -> &TopicsImage {
        &self.topics
    }

    /// Configs by resource.
    pub fn configs(&self) -> &ConfigsImage {
        &self.configs
    }

    /// The configs of one resource; `None` if it has none.
    pub fn config(&self, resource: &ConfigResource) -> Option<&BTreeMap<String, String>> {
        self.configs.get(resource).map(|entries| &entries.0)
    }

    /// Quotas by entity.
    #[doc(hidden)]
    pub fn quotas(&self) -> &OrdMap<QuotaEntity, Arc<QuotaEntries>> {
        &self.quotas
    }

    /// The quotas of a user, including those for the user with a client id; `None` is the default user. The cost
    /// depends only on the size of the result.
    #[doc(hidden)]
    pub fn quotas_of_user<'a>(
        &'a self,
        user: Option<&'a str>,
    ) -> impl Iterator<Item = (&'a QuotaEntity, &'a Arc<QuotaEntries>)> {
        // No entity type has an empty name, so this entity sorts before all others of the user.
        let first = QuotaEntity::of([("", None), ("user", user)]);
        self.quotas.range(first..).take_while(move |(entity, _)| entity.user() == Some(user))
    }

    /// The first producer id that was not handed out, if any was ever recorded.
    pub fn producer_id(&self) -> Option<ProducerId> {
        self.producer_id
    }

    /// Access control entries.
    pub fn acls(&self) -> &AclsImage {
        &self.acls
    }

    /// SCRAM credentials.
    #[doc(hidden)]
    pub fn scram(&self) -> &OrdMap<ScramKey, Arc<ScramCredential>> {
        &self.scram
    }

    /// Delegation tokens by id.
    #[doc(hidden)]
    pub fn tokens(&self) -> &OrdMap<Arc<str>, Arc<DelegationToken>> {
        &self.tokens
    }
}
