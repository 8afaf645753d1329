//! A change to each kind of metadata, and the changes that undo them.

use std::collections::{BTreeMap, BTreeSet};

use controller_engine::change::{
    AclBinding, AclOperation, AclPatternType, AclPermission, AclResourceType, ConfigTarget, CredentialMechanism,
    MetadataChange, QuotaOwner, SaltedPassword, Secret,
};
use metadata_core::id::{NodeId, PartitionId};
use metadata_core::image::{ConfigResource, MetadataImage};

/// The name of everything that a rehearsal creates.
pub(super) const NAME: &str = "zk2kraft-rehearsal";

/// Broker settings that can change at runtime. The rehearsal sets the first one that the broker does not have.
const BROKER_KEYS: [&str; 3] = ["log.cleaner.threads", "num.io.threads", "num.network.threads"];

/// The replication factor of the new topic, if there are enough brokers.
const REPLICAS_MAX: usize = 3;

/// The fewest iterations that Kafka accepts for a SCRAM credential.
const SCRAM_ITERATIONS: u32 = 4096;

/// The changes of a rehearsal, with names that the cluster does not use.
#[derive(Debug, Clone)]
pub(super) struct RehearsalChanges {
    topic: String,
    /// Brokers that can have replicas.
    alive: BTreeSet<NodeId>,
    /// A broker and a setting that it does not have.
    setting: Option<(i32, &'static str)>,
}

impl RehearsalChanges {
    pub(super) fn new(image: &MetadataImage, alive: &BTreeSet<NodeId>) -> Self {
        let names = std::iter::once(NAME.to_owned()).chain((2..).map(|number| format!("{NAME}-{number}")));
        let unused_name = names.into_iter().find(|name| image.topics().id(name).is_none());
        let setting = alive.first().and_then(|id| {
            let resource = ConfigResource::broker(Some(*id));
            let known = image.configs().get(&resource).map(|entries| &entries.0);
            let key = BROKER_KEYS.into_iter().find(|key| known.is_none_or(|known| !known.contains_key(*key)))?;
            Some((id.0, key))
        });
        Self { topic: unused_name.unwrap_or_default(), alive: alive.clone(), setting }
    }

    fn resource(&self) -> ConfigTarget {
        ConfigTarget::Topic(self.topic.clone())
    }

    fn quota_owner() -> QuotaOwner {
        QuotaOwner { user: Some(Some(NAME.to_owned())), client_id: Some(None), ip: None }
    }

    fn acl(&self) -> AclBinding {
        AclBinding {
            resource_type: AclResourceType::Topic,
            resource_name: self.topic.clone(),
            pattern_type: AclPatternType::Prefixed,
            principal: format!("User:{NAME}"),
            host: "*".to_owned(),
            operation: AclOperation::Read,
            permission: AclPermission::Allow,
        }
    }

    /// The changes that create something. Topics need a broker that is alive.
    pub(super) fn list_creations(&self) -> Vec<MetadataChange> {
        let one_config = |key: &str, value: &str| BTreeMap::from([(key.to_owned(), Secret::new(value))]);
        let name = self.topic.clone();
        let replicas = self.alive.len().min(REPLICAS_MAX);
        let mut changes = vec![
            MetadataChange::SetQuotas {
                owner: Self::quota_owner(),
                values: [("consumer_byte_rate".to_owned(), 1_048_576.0)].into(),
            },
            MetadataChange::AddAcl(self.acl()),
            MetadataChange::SetScram {
                user: NAME.to_owned(),
                mechanism: CredentialMechanism::Sha256,
                // It protects nothing, because the user exists only in the rehearsal.
                password: SaltedPassword::derive(
                    CredentialMechanism::Sha256,
                    NAME,
                    NAME.as_bytes().to_vec(),
                    SCRAM_ITERATIONS,
                ),
            },
        ];
        if let Some((id, key)) = self.setting {
            changes
                .push(MetadataChange::SetConfigs { resource: ConfigTarget::Broker(id), values: one_config(key, "2") });
        }
        if let Ok(replication_factor @ 1..) = i16::try_from(replicas) {
            changes.extend([
                MetadataChange::CreateTopic {
                    name: name.clone(),
                    partitions: 2,
                    replication_factor,
                    configs: one_config("retention.ms", "86400000"),
                },
                MetadataChange::AddPartitions { name, total: 3 },
                MetadataChange::SetConfigs {
                    resource: self.resource(),
                    values: one_config("cleanup.policy", "compact"),
                },
                MetadataChange::DeleteConfigs { resource: self.resource(), keys: ["retention.ms".to_owned()].into() },
            ]);
        }
        changes
    }

    /// Gives a partition of the new topic another leader, if it has another replica.
    pub(super) fn list_leader_moves(&self, image: &MetadataImage) -> Vec<MetadataChange> {
        let id = image.topics().id(&self.topic);
        let partition = id.and_then(|id| image.topics().partition(id, PartitionId(0)));
        let mut replicas: Vec<i32> =
            partition.map(|partition| partition.replicas.iter().map(|id| id.0).collect()).unwrap_or_default();
        if replicas.len() < 2 {
            return Vec::new();
        }
        replicas.reverse();
        let name = self.topic.clone();
        vec![
            MetadataChange::Reassign { name: name.clone(), partition: 0, replicas },
            MetadataChange::ElectPreferredLeader { name, partition: 0 },
        ]
    }

    /// The changes that undo those of [`Self::list_creations`].
    pub(super) fn list_undo_changes(&self) -> Vec<MetadataChange> {
        let mut changes = vec![
            MetadataChange::DeleteQuotas { owner: Self::quota_owner(), keys: ["consumer_byte_rate".to_owned()].into() },
            MetadataChange::RemoveAcl(self.acl()),
            MetadataChange::DeleteScram { user: NAME.to_owned(), mechanism: CredentialMechanism::Sha256 },
        ];
        if let Some((id, key)) = self.setting {
            changes.push(MetadataChange::DeleteConfigs {
                resource: ConfigTarget::Broker(id),
                keys: [key.to_owned()].into(),
            });
        }
        if !self.alive.is_empty() {
            changes.push(MetadataChange::DeleteTopic { name: self.topic.clone() });
        }
        changes
    }
}

#[cfg(test)]
mod tests {
    use metadata_core::id::TopicId;
    use metadata_core::image::MetadataDelta;
    use metadata_core::record::{ConfigRecord, TopicRecord};
    use metadata_core::uuid::Uuid;

    use super::*;

    #[test]
    fn nothing_that_is_there_is_touched() {
        let mut delta = MetadataDelta::new(&MetadataImage::empty());
        let topic = TopicRecord {
            name: NAME.to_owned(),
            topic_id: TopicId(Uuid::from_u64_pair(1, 2)),
            ..TopicRecord::default()
        };
        delta.replay(&topic.into()).unwrap();
        let config = ConfigRecord {
            resource_type: 4,
            resource_name: "1".to_owned(),
            name: BROKER_KEYS[0].to_owned(),
            value: Some("7".to_owned()),
            ..ConfigRecord::default()
        };
        delta.replay(&config.into()).unwrap();
        let plan = RehearsalChanges::new(delta.image(), &[NodeId(1)].into());
        assert_eq!((plan.topic.as_str(), plan.setting), ("zk2kraft-rehearsal-2", Some((1, BROKER_KEYS[1]))));
    }

    #[test]
    fn without_a_broker_there_is_no_topic_to_make() {
        let image = MetadataImage::empty();
        let kinds = |alive: &[i32]| {
            let plan = RehearsalChanges::new(&image, &alive.iter().copied().map(NodeId).collect());
            (plan.list_creations().len(), plan.list_leader_moves(&image).len(), plan.list_undo_changes().len())
        };
        assert_eq!(kinds(&[]), (3, 0, 3));
        assert_eq!(kinds(&[1]), (8, 0, 5));
    }
}
