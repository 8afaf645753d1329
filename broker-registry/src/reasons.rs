//! Why the migration waits for a broker, and what its operator should know.

use std::fmt;

use metadata_core::brokers::BrokerSource;
use metadata_core::id::NodeId;
use metadata_core::metadata_version::{MetadataVersion, MetadataVersionRange};

use crate::facts::SourcedFact;
use crate::registration::RegistrationRefusal;
use crate::settings::DEFAULT_RESERVED_BROKER_MAX_ID;

/// Why the migration waits for a broker.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum UnreadyReason {
    /// It is alive in ZooKeeper, and no controller would serve it.
    Unserved,
    /// It has replicas, but is not in `/brokers/ids`.
    Missing {
        /// The number of its replicas.
        replicas: u64,
    },
    /// It has the id of a controller.
    HasTheControllersId {
        /// The number of its replicas; 0 if only its entry in `/brokers/ids` shows it.
        replicas: u64,
    },
    /// It is alive in ZooKeeper, but not registered in the log yet.
    NotRegistered,
    /// It is alive in ZooKeeper, but sends no registration request. Only brokers with
    /// `zookeeper.metadata.migration.enable` send one.
    MigrationFlagMissing,
    /// It is alive in ZooKeeper, and a KRaft broker has its id.
    DuplicateId,
    /// Its entry can't be parsed, or one of its listeners can't be used.
    Malformed(String),
    /// It belongs to another cluster.
    OtherCluster {
        /// The broker's cluster.
        broker: SourcedFact<String>,
        /// The quorum's cluster id.
        expected: String,
    },
    /// It does not support the log's metadata version.
    OtherMetadataVersion {
        /// The versions that it supports: its `inter.broker.protocol.version`.
        supported: SourcedFact<MetadataVersionRange>,
        /// The log's metadata version.
        expected: MetadataVersion,
    },
    /// Its `inter.broker.protocol.version` is 2.6 or older: its entry in `/brokers/ids` has the format from before
    /// 2.7-IV0 (Kafka: `BrokerIdZNode`). Such a broker can't be taken over, because as a leader it writes ISR changes
    /// to ZooKeeper itself instead of asking the controller.
    OldInterBrokerProtocol,
    /// It has no listener at which the controller could reach it.
    NoInterBrokerListener {
        /// The controller's `inter.broker.listener.name`.
        wanted: String,
    },
    /// Its id was generated, which brokers in a migration don't accept.
    GeneratedId {
        /// Ids up to this one (inclusive) are never generated.
        reserved_max: NodeId,
    },
    /// Its registration request was refused.
    Refused(RegistrationRefusal),
    /// An unauthorized principal has used its id. This is only reported with another reason, which it may explain.
    Unauthorized {
        /// The principal, as Kafka writes it: `User:name`.
        principal: String,
    },
    /// It does not accept the controller's requests, for this reason.
    CannotBeServed(String),
    /// This run of it has not been probed yet, so nothing is known about its settings and its topic ids.
    NotProbed,
    /// A probe did not reach it, for this reason, so nothing is known about its settings and its topic ids.
    Unreachable(String),
}

impl fmt::Display for UnreadyReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unserved => f.write_str(
                "is alive in /brokers/ids and would be left without a controller",
            ),
            Self::HasTheControllersId { replicas } => write!(
                f,
                "is a broker with {replicas} replicas, but its id is also a controller's: choose another node id"
            ),
            Self::Missing { replicas } => write!(f, "has {replicas} replicas but is not in /brokers/ids: start it, or move its replicas away"),
            Self::NotRegistered => f.write_str("is alive in /brokers/ids but not registered in the metadata log yet"),
            Self::MigrationFlagMissing => f.write_str(
                "is alive in /brokers/ids but does not ask to be registered: start it with \
                 zookeeper.metadata.migration.enable and the controllers' addresses, and check that it reaches them",
            ),
            Self::DuplicateId => f.write_str(
                "is alive in /brokers/ids, but a KRaft broker has the same id: stop one of the two (the KRaft one is fenced)",
            ),
            Self::Malformed(reason) => write!(f, "has an entry in /brokers/ids that can't be parsed: {reason}"),
            Self::OtherCluster { broker, expected } => {
                write!(f, "belongs to cluster {broker}, but the controllers belong to {expected}: correct one of the two")
            }
            Self::OtherMetadataVersion { supported, expected } => write!(
                f,
                "has inter.broker.protocol.version {supported}, but the controllers have metadata.version {expected}: \
                 make the two equal, or at least 3.0 for one restart"
            ),
            Self::OldInterBrokerProtocol => f.write_str(
                "has inter.broker.protocol.version 2.6 or older, as its entry in /brokers/ids shows: set it to 3.0 or \
                 later, and restart the broker",
            ),
            Self::NoInterBrokerListener { wanted } => write!(
                f,
                "has no listener {wanted}, which the controllers need to reach it: set their inter.broker.listener.name to one that every broker has"
            ),
            Self::GeneratedId { reserved_max } => write!(
                f,
                "has an id above {reserved_max} that was generated: set it as broker.id, with \
                 broker.id.generation.enable=false"
            ),
            Self::Refused(refusal) => write!(f, "was refused registration with {}: it {refusal}", refusal.error()),
            Self::Unauthorized { principal } => describe_unauthorized(f, principal),
            Self::CannotBeServed(why) => write!(f, "can't be served: {why}"),
            Self::NotProbed => f.write_str("has not been asked for its settings and its topic ids yet"),
            Self::Unreachable(why) => write!(f, "can't be reached by the controllers: {why}"),
        }
    }
}

/// What the operator should know about a broker. The migration does not wait for it.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum BrokerWarning {
    /// The migration would wait for it, but the operator has waived this reason.
    Waived(UnreadyReason),
    /// The migration would wait for it, but the operator has left it out of the takeover.
    LeftOut(UnreadyReason),
    /// Its id may have been generated.
    PerhapsGeneratedId {
        /// Ids up to this one (inclusive) are never generated.
        reserved_max: NodeId,
    },
    /// Its `inter.broker.protocol.version` is unknown.
    MetadataVersionUnknown {
        /// The version that it must have.
        expected: MetadataVersion,
    },
    /// The log's metadata version allows one log directory, and it is not known how many the broker has.
    DirectoriesUnknown {
        /// The log's metadata version.
        metadata_version: MetadataVersion,
    },
    /// Another process with its id was refused registration.
    Refused(RegistrationRefusal),
    /// It is not in `/brokers/ids` and has no session, and an unauthorized principal has used its id.
    Unauthorized {
        /// The principal, as Kafka writes it: `User:name`.
        principal: String,
    },
}

fn describe_unauthorized(f: &mut fmt::Formatter<'_>, principal: &str) -> fmt::Result {
    write!(
        f,
        "or another client with its id authenticates as {}, which may not act for the cluster. Only if that is the \
         brokers' own user, add it to the controllers' super.users",
        principal.escape_debug()
    )
}

impl fmt::Display for BrokerWarning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unauthorized { principal } => describe_unauthorized(f, principal),
            Self::Waived(reason) => write!(f, "{reason} (ignored, because this controller serves no brokers)"),
            Self::LeftOut(reason) => write!(f, "{reason} (ignored, because that broker was left out of the takeover)"),
            Self::PerhapsGeneratedId { reserved_max } => {
                let setting = "reserved.broker.max.id";
                let default = if *reserved_max == DEFAULT_RESERVED_BROKER_MAX_ID { ", the default" } else { "" };
                write!(
                    f,
                    "has an id above {reserved_max} ({setting}{default}), so it may have been generated, which \
                     /brokers/ids does not show: check whether broker.id is missing or -1 in the broker's properties, \
                     or /brokers/seqid, whose version counts generated ids. Set a generated id as broker.id, with \
                     broker.id.generation.enable=false"
                )
            }
            Self::MetadataVersionUnknown { expected } => {
                write!(
                    f,
                    "does not show its inter.broker.protocol.version in /brokers/ids: check that it is {expected}"
                )
            }
            Self::DirectoriesUnknown { metadata_version } => write!(
                f,
                "does not show its log directories in /brokers/ids, and metadata.version {metadata_version} allows \
                 one: check that log.dirs lists only one"
            ),
            Self::Refused(refusal) => {
                write!(
                    f,
                    "shares its id with another process, which was refused registration with {}: it {refusal}",
                    refusal.error()
                )
            }
        }
    }
}

/// A broker that the migration waits for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnreadyBroker {
    /// The broker's id.
    pub id: NodeId,
    /// Why the migration waits for it.
    #[doc(hidden)]
    pub reason: UnreadyReason,
}

impl fmt::Display for UnreadyBroker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "broker {} {}", self.id, self.reason)
    }
}

impl UnreadyReason {
    /// Whether the broker can't be asked anything, because it is down or can't be reached.
    pub fn is_absence(&self) -> bool {
        matches!(self, Self::Missing { .. } | Self::Unreachable(_))
    }

    /// Whether this reason is waived if the operator has confirmed that no controller needs to serve the brokers
    /// (`--unserved-brokers`). That covers only reasons about serving them, not a risk of mixing up two clusters or two
    /// brokers with one id.
    pub(crate) fn is_waived_when_unserved(&self) -> bool {
        match self {
            Self::Unserved
            | Self::Missing { .. }
            | Self::NotRegistered
            | Self::MigrationFlagMissing
            | Self::Malformed(_)
            | Self::OldInterBrokerProtocol
            | Self::NoInterBrokerListener { .. }
            | Self::GeneratedId { .. }
            | Self::Unauthorized { .. }
            | Self::CannotBeServed(_)
            | Self::NotProbed
            | Self::Unreachable(_) => true,
            // A znode in an old format shows only that the broker is old. Any other version was set on purpose.
            Self::OtherMetadataVersion { supported, .. } => {
                supported.source == BrokerSource::ZooKeeper && supported.value.max() < MetadataVersion::LOWEST.level()
            }
            Self::HasTheControllersId { .. } | Self::DuplicateId | Self::OtherCluster { .. } => false,
            Self::Refused(refusal) => {
                !matches!(refusal, RegistrationRefusal::OtherCluster { .. } | RegistrationRefusal::HasAControllersId)
            }
        }
    }
}
