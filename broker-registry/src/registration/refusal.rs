//! Why a broker's registration request is refused.

use std::fmt;

use metadata_core::id::{DirectoryId, NodeId};
use metadata_core::image::FeatureRange;
use metadata_core::message_code::MessageCode;
use metadata_core::metadata_version::{MetadataVersion, MetadataVersionRange};
use metadata_core::record::ZkMigrationState;

/// Kafka's errors in answers to registrations and heartbeats (`Errors.java`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[expect(missing_docs, reason = "the names are Kafka's")]
pub enum ResponseError {
    NotController,
    UnsupportedVersion,
    StaleBrokerEpoch,
    DuplicateBrokerRegistration,
    BrokerIdNotRegistered,
    InconsistentClusterId,
    InvalidRegistration,
}

impl ResponseError {
    /// Kafka's error code.
    pub fn code(self) -> i16 {
        match self {
            Self::NotController => 41,
            Self::UnsupportedVersion => 35,
            Self::StaleBrokerEpoch => 77,
            Self::DuplicateBrokerRegistration => 101,
            Self::BrokerIdNotRegistered => 102,
            Self::InconsistentClusterId => 104,
            Self::InvalidRegistration => 119,
        }
    }
}

impl fmt::Display for ResponseError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = match self {
            Self::NotController => "NOT_CONTROLLER",
            Self::UnsupportedVersion => "UNSUPPORTED_VERSION",
            Self::StaleBrokerEpoch => "STALE_BROKER_EPOCH",
            Self::DuplicateBrokerRegistration => "DUPLICATE_BROKER_REGISTRATION",
            Self::BrokerIdNotRegistered => "BROKER_ID_NOT_REGISTERED",
            Self::InconsistentClusterId => "INCONSISTENT_CLUSTER_ID",
            Self::InvalidRegistration => "INVALID_REGISTRATION",
        };
        f.write_str(name)
    }
}

/// Why a broker's registration request is refused. The text says what to do.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum RegistrationRefusal {
    /// The controller that it asked is not the active one, or does not know yet that it is.
    NotTheController,
    /// It belongs to another cluster.
    OtherCluster {
        /// The broker's cluster id.
        broker: String,
        /// The quorum's cluster id.
        expected: String,
    },
    /// Another process with this id has a session.
    LiveSession,
    /// It is a KRaft broker, and a broker in ZooKeeper mode with the same id is alive.
    ZkBrokerIsAlive,
    /// A controller of the quorum has its id.
    HasAControllersId,
    /// It is in ZooKeeper mode, but this controller does not take part in a migration.
    MigrationDisabled,
    /// It is in ZooKeeper mode, which the log can't record at its metadata version.
    MetadataVersionTooOld(MetadataVersion),
    /// It is in ZooKeeper mode, but no migration is under way.
    NoMigration(ZkMigrationState),
    /// It is a KRaft broker, but the metadata has not been copied yet.
    NotBeforeTheCopy,
    /// It is in ZooKeeper mode and has no listener at which the controller could reach it.
    NoInterBrokerListener {
        /// The controller's `inter.broker.listener.name`.
        wanted: String,
    },
    /// It sent no log directory ids, which the metadata version requires.
    NoLogDirectory,
    /// One of its log directories has an id that Kafka reserves.
    ReservedDirectory(DirectoryId),
    /// Two of its log directories have the same id.
    DuplicateDirectory(DirectoryId),
    /// One of its log directories belongs to another broker.
    DirectoryOfOtherBroker {
        /// The directory's id.
        directory: DirectoryId,
        /// The broker that it belongs to.
        owner: NodeId,
    },
    /// It has several log directories, which the metadata version does not support.
    SeveralDirectories {
        /// The number of its log directories.
        count: usize,
        /// The log's metadata version.
        metadata_version: MetadataVersion,
    },
    /// It does not support the log's metadata version.
    OtherMetadataVersion {
        /// The versions that it supports; `None` if they are not a valid range.
        supported: Option<MetadataVersionRange>,
        /// The log's metadata version.
        expected: MetadataVersion,
        /// Whether it is in ZooKeeper mode: then the range is its `inter.broker.protocol.version`.
        is_migrating_zk_broker: bool,
    },
    /// It does not support a feature at the level that is in use.
    UnsupportedFeature {
        /// The feature's name.
        feature: String,
        /// The level in use.
        level: i16,
        /// The levels that it supports.
        supported: Option<FeatureRange>,
    },
    /// It starts in KRaft mode for the first time, has replicas, and the embedding controller has never compared its topic
    /// ids with the log's.
    TopicIdsNotCompared,
    /// It is new, or switches from ZooKeeper mode to KRaft mode, but already has a metadata log, which may belong to
    /// another quorum.
    LogOfAnotherAttempt,
    /// It is new, or switches from ZooKeeper mode to KRaft mode, and has not fetched the metadata log yet. So it is
    /// not known whether it already has one.
    LogNotRequested,
    /// It registers in KRaft mode without the Java agent, and brokers before Kafka 3.5 take part in the migration.
    AgentMissing,
}

impl RegistrationRefusal {
    /// The stable code by which scripts recognize this refusal.
    #[doc(hidden)]
    pub fn code(&self) -> MessageCode {
        match self {
            Self::NotBeforeTheCopy => MessageCode::MetadataNotCopied,
            Self::TopicIdsNotCompared => MessageCode::TopicIdsUncompared,
            Self::LogOfAnotherAttempt => MessageCode::MetadataLogOutdated,
            Self::AgentMissing => MessageCode::AgentMissing,
            _ => MessageCode::RegistrationRefused,
        }
    }

    /// The error in Kafka's response.
    pub fn error(&self) -> ResponseError {
        match self {
            Self::NotTheController => ResponseError::NotController,
            Self::OtherCluster { .. } => ResponseError::InconsistentClusterId,
            Self::LiveSession | Self::ZkBrokerIsAlive => ResponseError::DuplicateBrokerRegistration,
            Self::MigrationDisabled
            | Self::MetadataVersionTooOld(_)
            | Self::NoMigration(_)
            | Self::NotBeforeTheCopy
            | Self::TopicIdsNotCompared
            | Self::LogOfAnotherAttempt
            | Self::AgentMissing
            | Self::LogNotRequested => ResponseError::BrokerIdNotRegistered,
            Self::HasAControllersId
            | Self::NoInterBrokerListener { .. }
            | Self::NoLogDirectory
            | Self::ReservedDirectory(_)
            | Self::DuplicateDirectory(_)
            | Self::DirectoryOfOtherBroker { .. }
            | Self::SeveralDirectories { .. } => ResponseError::InvalidRegistration,
            Self::OtherMetadataVersion { .. } | Self::UnsupportedFeature { .. } => ResponseError::UnsupportedVersion,
        }
    }
}

impl fmt::Display for RegistrationRefusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotTheController => {
                f.write_str("asked a controller that is not the active one: it will find that one and retry")
            }
            Self::OtherCluster { broker, expected } => {
                write!(
                    f,
                    "belongs to cluster {broker}, but the controllers belong to {expected}: correct one of the two"
                )
            }
            Self::LiveSession => {
                f.write_str("has the same id as another process with a session: wait until that session ends")
            }
            Self::ZkBrokerIsAlive => f.write_str(
                "is a KRaft broker with the same id as a broker that is alive in /brokers/ids: stop one of the two",
            ),
            Self::HasAControllersId => f.write_str("has the id of a controller: choose another node.id"),
            Self::MigrationDisabled => f.write_str(
                "is in ZooKeeper mode, but this controller was started without zookeeper.metadata.migration.enable",
            ),
            Self::MetadataVersionTooOld(version) => {
                write!(f, "is in ZooKeeper mode, which metadata.version {version} can't record")
            }
            Self::NoMigration(state) => {
                write!(f, "is in ZooKeeper mode, but the log is in state {state}: start it in KRaft mode")
            }
            Self::NotBeforeTheCopy => f.write_str(
                "is in KRaft mode, but the metadata has not been copied yet: start it in ZooKeeper mode until then",
            ),
            Self::TopicIdsNotCompared => f.write_str(
                "is in KRaft mode, where it would set aside every replica with another topic id than the log's, and its \
                 ids were never compared, or differ: start it in ZooKeeper mode first",
            ),
            Self::LogOfAnotherAttempt => f.write_str(
                "has a metadata log from an earlier attempt to start it in KRaft mode, and may set aside the replicas that \
                 this log lacks: stop the broker, delete __cluster_metadata-0 in its metadata.log.dir or first log \
                 directory, and start it again",
            ),
            Self::AgentMissing => f.write_str(
                "was started without the Java agent, so it could not replicate from brokers before Kafka 3.5, and they would lose \
                 the offsets that it commits: start it with -javaagent in KAFKA_OPTS, as docs/guides/old-releases.md shows",
            ),
            Self::LogNotRequested => f.write_str("has not asked for the metadata log yet: it will retry"),
            Self::NoInterBrokerListener { wanted } => write!(
                f,
                "has no listener {wanted}, which the controllers need to reach it: set their inter.broker.listener.name to one that every broker has"
            ),
            Self::NoLogDirectory => f.write_str("sent no log directory ids"),
            Self::ReservedDirectory(id) => write!(f, "has a log directory with the reserved id {id}"),
            Self::DuplicateDirectory(id) => write!(f, "has two log directories with the id {id}"),
            Self::DirectoryOfOtherBroker { directory, owner } => {
                write!(
                    f,
                    "has log directory {directory}, which belongs to broker {owner}: check whether a disk was copied"
                )
            }
            Self::SeveralDirectories { count, metadata_version } => write!(
                f,
                "has {count} log directories, but metadata.version {metadata_version} allows one: raise \
                 inter.broker.protocol.version and metadata.version to {} or newer first, or move to one directory",
                MetadataVersion::V3_7_IV2
            ),
            Self::OtherMetadataVersion { supported, expected, is_migrating_zk_broker } => {
                let what = if *is_migrating_zk_broker { "has inter.broker.protocol.version" } else { "supports" };
                match supported {
                    Some(supported) => write!(f, "{what} {supported}")?,
                    None => write!(f, "{what} an unknown range")?,
                }
                write!(f, ", but the controllers have metadata.version {expected}: make the two equal")
            }
            Self::UnsupportedFeature { feature, level, supported } => {
                write!(f, "does not support feature {feature} at level {level}")?;
                match supported {
                    Some(FeatureRange { min, max }) => write!(f, ", only {min} to {max}"),
                    None => Ok(()),
                }
            }
        }
    }
}
