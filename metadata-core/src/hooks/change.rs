//! The changes that clients can ask for, without their secrets.

use std::collections::{BTreeMap, BTreeSet};

use crate::id::{NodeId, TopicId};
use crate::image::{AccessControlEntry, ConfigResource, DelegationToken, QuotaEntity, QuotaEntries, ScramKey};

/// One change of the metadata, of a kind that clients can ask for. It contains no secret.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Change {
    /// A topic is created, with its partitions and configs.
    CreateTopic(TopicCreation),
    /// A topic is deleted, with its partitions and configs.
    DeleteTopic(TopicRemoval),
    /// Partitions are added to a topic.
    CreatePartitions(TopicGrowth),
    /// The reassignment of a partition is begun or cancelled.
    ReassignPartition(ReplicaMove),
    /// Configs of one topic or broker are set or deleted.
    AlterConfigs(ConfigUpdate),
    /// An access control entry is added.
    CreateAcl(AccessControlEntry),
    /// An access control entry is removed.
    DeleteAcl(AccessControlEntry),
    /// Quotas of one entity are set or removed.
    #[non_exhaustive]
    AlterQuotas {
        /// The user, client id or address.
        entity: QuotaEntity,
        /// All of its quotas afterwards.
        quotas: QuotaEntries,
    },
    /// A SCRAM credential is created or replaced.
    #[non_exhaustive]
    SetCredential {
        /// The user and the mechanism.
        key: ScramKey,
        /// How often the password was hashed.
        iterations: i32,
    },
    /// A SCRAM credential is deleted.
    #[non_exhaustive]
    DeleteCredential {
        /// The user and the mechanism.
        key: ScramKey,
    },
    /// A delegation token is issued.
    #[non_exhaustive]
    CreateToken {
        /// Its id.
        id: String,
        /// Its owner, renewers and times.
        token: DelegationToken,
    },
    /// A delegation token is renewed, or made to expire sooner.
    #[non_exhaustive]
    SetTokenExpiry {
        /// Its id.
        id: String,
        /// Its owner, renewers and times afterwards.
        token: DelegationToken,
    },
    /// A delegation token is removed.
    #[non_exhaustive]
    DeleteToken {
        /// Its id.
        id: String,
        /// Its owner, renewers and times.
        token: DelegationToken,
    },
    /// A feature is finalized at a level.
    #[non_exhaustive]
    UpdateFeature {
        /// The feature, such as `metadata.version`.
        name: String,
        /// Its new level.
        level: i16,
    },
    /// A broker is removed from the cluster.
    #[non_exhaustive]
    UnregisterBroker {
        /// Its id.
        id: NodeId,
    },
}

/// A new topic. The controller's defaults are filled in, and the replicas are placed.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct TopicCreation {
    pub(super) name: String,
    pub(super) id: TopicId,
    pub(super) assignment: Vec<Vec<NodeId>>,
    pub(super) configs: ConfigValues,
}

impl TopicCreation {
    /// Its name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Its id.
    pub fn id(&self) -> TopicId {
        self.id
    }

    /// How many partitions it has.
    pub fn partitions(&self) -> usize {
        self.assignment.len()
    }

    /// Its replication factor.
    pub fn replicas(&self) -> usize {
        fewest_replicas(&self.assignment)
    }

    /// The replicas of each partition, with the preferred leader first.
    pub fn assignment(&self) -> &[Vec<NodeId>] {
        &self.assignment
    }

    /// Its own configs, without those that it inherits from the brokers.
    pub fn configs(&self) -> &ConfigValues {
        &self.configs
    }
}

/// A topic that is deleted.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct TopicRemoval {
    pub(super) name: String,
    pub(super) id: TopicId,
}

impl TopicRemoval {
    /// Its name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Its id.
    pub fn id(&self) -> TopicId {
        self.id
    }
}

/// The partitions that are added to a topic.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct TopicGrowth {
    pub(super) name: String,
    pub(super) first_partition: usize,
    pub(super) assignment: Vec<Vec<NodeId>>,
}

impl TopicGrowth {
    /// The topic's name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The number of the first new partition, which is also how many the topic had before.
    pub fn first_partition(&self) -> usize {
        self.first_partition
    }

    /// How many partitions are added.
    pub fn partitions(&self) -> usize {
        self.assignment.len()
    }

    /// How many replicas each of them has.
    pub fn replicas(&self) -> usize {
        fewest_replicas(&self.assignment)
    }

    /// The replicas of each new partition, with the preferred leader first.
    pub fn assignment(&self) -> &[Vec<NodeId>] {
        &self.assignment
    }
}

/// The partitions of a topic that was copied from ZooKeeper can differ in their number of replicas.
fn fewest_replicas(assignment: &[Vec<NodeId>]) -> usize {
    assignment.iter().map(Vec::len).min().unwrap_or(0)
}

/// A partition that is to have other replicas, or the same in another order.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct ReplicaMove {
    pub(super) name: String,
    pub(super) partition: usize,
    pub(super) previous: Vec<NodeId>,
    pub(super) target: Vec<NodeId>,
}

impl ReplicaMove {
    /// The topic's name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The partition's number.
    pub fn partition(&self) -> usize {
        self.partition
    }

    /// Its replicas so far or, if it is being reassigned, the target of that reassignment.
    pub fn previous(&self) -> &[NodeId] {
        &self.previous
    }

    /// The replicas that it will have, with the preferred leader first.
    pub fn target(&self) -> &[NodeId] {
        &self.target
    }

    /// How many replicas it will have.
    pub fn replicas(&self) -> usize {
        self.target.len()
    }
}

/// New configs of one topic or broker.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct ConfigUpdate {
    pub(super) resource: ConfigResource,
    pub(super) altered: BTreeSet<String>,
    pub(super) configs: ConfigValues,
}

impl ConfigUpdate {
    /// The topic or broker.
    pub fn resource(&self) -> &ConfigResource {
        &self.resource
    }

    /// The names of the configs that are set or deleted.
    pub fn altered(&self) -> impl Iterator<Item = &str> {
        self.altered.iter().map(String::as_str)
    }

    /// All of the resource's own configs afterwards, including those that stay as they are.
    pub fn configs(&self) -> &ConfigValues {
        &self.configs
    }
}

/// Configs by name. The values of passwords are left out, and so are those of configs that Kafka does not define,
/// because they might be secrets too.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct ConfigValues(pub(super) BTreeMap<String, Option<String>>);

impl ConfigValues {
    /// The value of a config; `None` if it is not set, or is secret.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name)?.as_deref()
    }

    /// Whether a config is set.
    pub fn contains(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }

    /// The names in order, each with its value unless that is secret.
    pub fn iter(&self) -> impl Iterator<Item = (&str, Option<&str>)> {
        self.0.iter().map(|(name, value)| (name.as_str(), value.as_deref()))
    }
}
