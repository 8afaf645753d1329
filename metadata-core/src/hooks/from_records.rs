//! Derives [`Change`]s from records, so that a policy and the feed see what is written, whichever request it came from.

use std::collections::{BTreeMap, BTreeSet};

use super::{Change, ConfigUpdate, ConfigValues, ReplicaMove, TopicCreation, TopicGrowth, TopicRemoval};
use crate::id::{AclId, NodeId, PartitionId, TopicId};
use crate::image::{
    AccessControlEntry, ConfigResource, ConfigResourceType, DelegationToken, MetadataImage, QuotaEntity, QuotaValue,
    ScramKey, TopicPartition,
};
use crate::record::{
    ClientQuotaRecord, ConfigRecord, DelegationTokenRecord, MetadataRecord, PartitionRecord, TopicRecord,
};

/// The changes that `records` make to `image`, in the order of their first records. The value of a config is left out
/// if `is_secret` says so.
pub fn list_changes(
    records: &[MetadataRecord],
    image: &MetadataImage,
    is_secret: fn(ConfigResourceType, &str) -> bool,
) -> Vec<Change> {
    let mut list = ChangeList { image, is_secret, changes: Vec::new(), earlier: EarlierRecords::default() };
    for record in records {
        list.add(record);
    }
    list.changes
}

struct ChangeList<'a> {
    image: &'a MetadataImage,
    is_secret: fn(ConfigResourceType, &str) -> bool,
    changes: Vec<Change>,
    earlier: EarlierRecords<'a>,
}

/// What the records so far have done. Replaying them would tell as much, but costs as much as the write itself.
#[derive(Default)]
struct EarlierRecords<'a> {
    /// For each topic, the index of the change that takes its new partitions.
    new_partitions: BTreeMap<TopicId, usize>,
    /// For each resource, the index of the change that takes its configs.
    configs: BTreeMap<ConfigResource, usize>,
    /// For each entity, the index of the change that takes its quotas.
    quotas: BTreeMap<QuotaEntity, usize>,
    new_topics: BTreeMap<TopicId, &'a str>,
    deleted_topics: BTreeSet<&'a str>,
    assignments: BTreeMap<TopicPartition, ReplicaLists<'a>>,
    acls: BTreeMap<AclId, AccessControlEntry>,
    tokens: BTreeMap<&'a str, DelegationToken>,
}

#[derive(Clone, Copy)]
struct ReplicaLists<'a> {
    replicas: &'a [NodeId],
    removing: &'a [NodeId],
}

impl ReplicaLists<'_> {
    /// The replicas once a reassignment is complete. Its completion therefore does not change them.
    fn target(self) -> Vec<NodeId> {
        self.replicas.iter().copied().filter(|id| !self.removing.contains(id)).collect()
    }
}

impl<'a> ChangeList<'a> {
    fn add(&mut self, record: &'a MetadataRecord) {
        // No wildcard: a new kind of record must not get past the policies unnoticed.
        match record {
            MetadataRecord::Topic(topic) => self.create_topic(topic),
            MetadataRecord::RemoveTopic(topic) => self.delete_topic(topic.topic_id),
            MetadataRecord::Partition(partition) => self.set_partition(partition),
            MetadataRecord::PartitionChange(change) => {
                let place = TopicPartition { topic_id: change.topic_id, partition: change.partition_id };
                self.reassign(place, change.replicas.as_deref(), change.removing_replicas.as_deref());
            }
            MetadataRecord::Config(config) => self.alter_config(config),
            MetadataRecord::ClientQuota(quota) => self.alter_quota(quota),
            MetadataRecord::AccessControlEntry(acl) => {
                self.earlier.acls.insert(acl.id, acl.into());
                self.changes.push(Change::CreateAcl(acl.into()));
            }
            MetadataRecord::RemoveAccessControlEntry(acl) => {
                let in_image = || self.image.acls().get(acl.id).map(|entry| AccessControlEntry::clone(entry));
                let entry = self.earlier.acls.remove(&acl.id).or_else(in_image);
                self.changes.extend(entry.map(Change::DeleteAcl));
            }
            MetadataRecord::UserScramCredential(credential) => {
                let key = ScramKey { user: credential.name.as_str().into(), mechanism: credential.mechanism };
                self.changes.push(Change::SetCredential { key, iterations: credential.iterations });
            }
            MetadataRecord::RemoveUserScramCredential(credential) => {
                let key = ScramKey { user: credential.name.as_str().into(), mechanism: credential.mechanism };
                self.changes.push(Change::DeleteCredential { key });
            }
            MetadataRecord::DelegationToken(token) => self.set_token(token),
            MetadataRecord::RemoveDelegationToken(removal) => {
                let token = self.find_token(&removal.token_id).cloned();
                self.changes.extend(token.map(|token| Change::DeleteToken { id: removal.token_id.clone(), token }));
            }
            MetadataRecord::FeatureLevel(feature) => {
                self.changes.push(Change::UpdateFeature { name: feature.name.clone(), level: feature.feature_level });
            }
            MetadataRecord::UnregisterBroker(removal) => {
                // The same record removes a controller that was listed as a broker, for the sake of clients.
                if self.image.cluster().broker(removal.broker_id).is_some() {
                    self.changes.push(Change::UnregisterBroker { id: removal.broker_id });
                }
            }
            MetadataRecord::RegisterBroker(_)
            | MetadataRecord::FenceBroker(_)
            | MetadataRecord::UnfenceBroker(_)
            | MetadataRecord::BrokerRegistrationChange(_)
            | MetadataRecord::RegisterController(_)
            | MetadataRecord::UnregisterController(_)
            | MetadataRecord::ProducerIds(_)
            | MetadataRecord::ClearElr(_)
            | MetadataRecord::ZkMigrationState(_)
            | MetadataRecord::NoOp(_)
            | MetadataRecord::BeginTransaction(_)
            | MetadataRecord::EndTransaction(_)
            | MetadataRecord::AbortTransaction(_) => {}
        }
    }

    /// Adds a change that later records may extend, and returns its index.
    fn begin(&mut self, change: Change) -> usize {
        self.changes.push(change);
        self.changes.len() - 1
    }

    fn topic_name(&self, id: TopicId) -> Option<&'a str> {
        self.earlier.new_topics.get(&id).copied().or_else(|| self.image.topics().name(id).map(|name| &**name))
    }

    fn create_topic(&mut self, topic: &'a TopicRecord) {
        let resource = ConfigResource::topic(topic.name.as_str());
        let configs = self.configs_before(&resource);
        let creation = TopicCreation { name: topic.name.clone(), id: topic.topic_id, assignment: Vec::new(), configs };
        let index = self.begin(Change::CreateTopic(creation));
        self.earlier.new_topics.insert(topic.topic_id, &topic.name);
        self.earlier.new_partitions.insert(topic.topic_id, index);
        self.earlier.configs.insert(resource, index);
    }

    fn delete_topic(&mut self, id: TopicId) {
        let Some(name) = self.topic_name(id) else { return };
        self.earlier.deleted_topics.insert(name);
        self.earlier.configs.remove(&ConfigResource::topic(name));
        self.changes.push(Change::DeleteTopic(TopicRemoval { name: name.to_owned(), id }));
    }

    fn set_partition(&mut self, record: &'a PartitionRecord) {
        let place = TopicPartition { topic_id: record.topic_id, partition: record.partition_id };
        if self.find_replicas(place).is_some() {
            return self.reassign(place, Some(&record.replicas), Some(&record.removing_replicas));
        }

        let index = match self.earlier.new_partitions.get(&record.topic_id) {
            Some(index) => *index,
            None => {
                let Some(name) = self.topic_name(record.topic_id) else { return };
                let first_partition = partition_number(record.partition_id);
                let growth = TopicGrowth { name: name.to_owned(), first_partition, assignment: Vec::new() };
                let index = self.begin(Change::CreatePartitions(growth));
                self.earlier.new_partitions.insert(record.topic_id, index);
                index
            }
        };
        let lists = ReplicaLists { replicas: &record.replicas, removing: &record.removing_replicas };
        self.earlier.assignments.insert(place, lists);
        if let Some(
            Change::CreateTopic(TopicCreation { assignment, .. })
            | Change::CreatePartitions(TopicGrowth { assignment, .. }),
        ) = self.changes.get_mut(index)
        {
            assignment.push(lists.target());
        }
    }

    fn find_replicas(&self, place: TopicPartition) -> Option<ReplicaLists<'a>> {
        if let Some(lists) = self.earlier.assignments.get(&place) {
            return Some(*lists);
        }
        let partition = self.image.topics().partition(place.topic_id, place.partition)?;
        Some(ReplicaLists { replicas: &partition.replicas, removing: &partition.removing_replicas })
    }

    /// `None` stands for a list that stays as it is.
    fn reassign(&mut self, place: TopicPartition, replicas: Option<&'a [NodeId]>, removing: Option<&'a [NodeId]>) {
        if replicas.is_none() && removing.is_none() {
            return;
        }
        let Some(before) = self.find_replicas(place) else { return };
        let after = ReplicaLists {
            replicas: replicas.unwrap_or(before.replicas),
            removing: removing.unwrap_or(before.removing),
        };
        self.earlier.assignments.insert(place, after);

        let previous = before.target();
        let target = after.target();
        if previous != target
            && let Some(name) = self.topic_name(place.topic_id)
        {
            let partition = partition_number(place.partition);
            let moved = ReplicaMove { name: name.to_owned(), partition, previous, target };
            self.changes.push(Change::ReassignPartition(moved));
        }
    }

    fn is_deleted(&self, resource: &ConfigResource) -> bool {
        resource.resource_type == ConfigResourceType::Topic && self.earlier.deleted_topics.contains(&*resource.name)
    }

    fn show(&self, resource_type: ConfigResourceType, name: &str, value: &str) -> Option<String> {
        if (self.is_secret)(resource_type, name) { None } else { Some(value.to_owned()) }
    }

    fn configs_before(&self, resource: &ConfigResource) -> ConfigValues {
        if self.is_deleted(resource) {
            return ConfigValues::default();
        }
        let configs = self.image.config(resource).into_iter().flatten();
        let shown = configs.map(|(name, value)| (name.clone(), self.show(resource.resource_type, name, value)));
        ConfigValues(shown.collect())
    }

    fn alter_config(&mut self, record: &ConfigRecord) {
        let resource_type = ConfigResourceType::from_code(record.resource_type);
        let resource = ConfigResource { resource_type, name: record.resource_name.as_str().into() };
        let index = match self.earlier.configs.get(&resource) {
            Some(index) => *index,
            None => {
                let configs = self.configs_before(&resource);
                // Such records follow the removal of a topic: see `MetadataImage::topic_removal`.
                let removes_nothing = record.value.is_none() && !configs.contains(&record.name);
                if removes_nothing && resource_type == ConfigResourceType::Topic {
                    return;
                }
                let update = ConfigUpdate { resource: resource.clone(), altered: BTreeSet::new(), configs };
                let index = self.begin(Change::AlterConfigs(update));
                self.earlier.configs.insert(resource, index);
                index
            }
        };

        let shown = record.value.as_ref().map(|value| self.show(resource_type, &record.name, value));
        let configs = match self.changes.get_mut(index) {
            Some(Change::CreateTopic(creation)) => &mut creation.configs,
            Some(Change::AlterConfigs(update)) => {
                update.altered.insert(record.name.clone());
                &mut update.configs
            }
            _ => return,
        };
        match shown {
            Some(shown) => configs.0.insert(record.name.clone(), shown),
            None => configs.0.remove(&record.name),
        };
    }

    fn alter_quota(&mut self, record: &ClientQuotaRecord) {
        let entity = QuotaEntity::from(record);
        let index = match self.earlier.quotas.get(&entity) {
            Some(index) => *index,
            None => {
                let quotas = self.image.quotas().get(&entity).map(|quotas| BTreeMap::clone(quotas)).unwrap_or_default();
                let index = self.begin(Change::AlterQuotas { entity: entity.clone(), quotas });
                self.earlier.quotas.insert(entity, index);
                index
            }
        };

        let Some(Change::AlterQuotas { quotas, .. }) = self.changes.get_mut(index) else { return };
        if record.remove {
            quotas.remove(record.key.as_str());
        } else {
            quotas.insert(record.key.as_str().into(), QuotaValue(record.value));
        }
    }

    fn find_token(&self, id: &str) -> Option<&DelegationToken> {
        self.earlier.tokens.get(id).or_else(|| self.image.tokens().get(id).map(|token| &**token))
    }

    fn set_token(&mut self, record: &'a DelegationTokenRecord) {
        let id = record.token_id.clone();
        let token = DelegationToken::from_record(record);
        let exists = self.find_token(&id).is_some();
        self.earlier.tokens.insert(&record.token_id, token.clone());
        self.changes.push(if exists {
            Change::SetTokenExpiry { id, token }
        } else {
            Change::CreateToken { id, token }
        });
    }
}

fn partition_number(partition: PartitionId) -> usize {
    usize::try_from(partition.0).unwrap_or_default()
}

#[cfg(test)]
mod tests;
