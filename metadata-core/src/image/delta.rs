//! Replay: applies a record to an image, which gives the next image. The rules are Kafka's (`image/*Delta.java`); where
//! Kafka's loader reports a fault and goes on, this returns an error.

use std::sync::Arc;

use super::{
    AccessControlEntry, ConfigEntries, ConfigResource, ConfigResourceType, ControllerRegistration, DelegationToken,
    MetadataImage, PartitionRegistration, QuotaEntity, QuotaEntries, QuotaValue, RecordConflict, ScramCredential,
    ScramKey, TopicPartition,
};
use crate::id::{Position, TimestampMs, TopicId};
use crate::metadata_version::MetadataVersion;
use crate::record::{
    ClearElrRecord, ClientQuotaRecord, ConfigRecord, FeatureLevelRecord, MetadataRecord, PartitionChangeRecord,
    VersionedRecord, ZkMigrationState,
};

/// A record that can't be applied to the image it was meant for.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{record} can't be replayed: {reason}")]
#[non_exhaustive]
pub struct ReplayError {
    /// Kafka's name of the record.
    pub record: &'static str,
    /// How it contradicts the image.
    #[doc(hidden)]
    pub reason: RecordConflict,
}

/// An image that is being changed. It does not handle transactions: [`super::ImageLoader`] processes Begin, End and
/// Abort, and removes them.
#[derive(Debug, Clone)]
pub struct MetadataDelta {
    image: MetadataImage,
}

impl MetadataDelta {
    /// Changes on top of `image`, which stays as it is.
    pub fn new(image: &MetadataImage) -> Self {
        Self { image: image.clone() }
    }

    /// The metadata as changed so far; its position is still that of the original image.
    pub fn image(&self) -> &MetadataImage {
        &self.image
    }

    /// The image with all changes, at `position`.
    #[must_use]
    pub fn apply(self, position: Position, timestamp: TimestampMs) -> MetadataImage {
        MetadataImage { position, timestamp, ..self.image }
    }

    /// Replays the records in order.
    ///
    /// # Errors
    /// The first record that can't be replayed. Those before it have been applied.
    pub fn replay_all<'a>(
        &mut self,
        records: impl IntoIterator<Item = &'a VersionedRecord>,
    ) -> Result<(), ReplayError> {
        for record in records {
            self.replay(&record.record)?;
        }
        Ok(())
    }

    /// Replays one record.
    ///
    /// # Errors
    /// The record contradicts the image, for example because of an unknown topic, another broker epoch, or an invalid
    /// value; or it belongs to a transaction. The image is then unchanged.
    pub fn replay(&mut self, record: &MetadataRecord) -> Result<(), ReplayError> {
        self.try_replay(record).map_err(|reason| ReplayError { record: record.name(), reason })
    }

    fn try_replay(&mut self, record: &MetadataRecord) -> Result<(), RecordConflict> {
        let image = &mut self.image;
        match record {
            MetadataRecord::RegisterBroker(record) => image.cluster.register_broker(record),
            MetadataRecord::UnregisterBroker(record) => image.cluster.unregister_broker(record.broker_id),
            MetadataRecord::FenceBroker(record) => {
                image.cluster.update_broker(record.id, record.epoch, |broker| broker.fenced = true)?
            }
            MetadataRecord::UnfenceBroker(record) => {
                image.cluster.update_broker(record.id, record.epoch, |broker| broker.fenced = false)?
            }
            MetadataRecord::BrokerRegistrationChange(record) => image.cluster.change_broker(record)?,
            MetadataRecord::RegisterController(record) => {
                image.cluster.controllers.insert(record.controller_id, Arc::new(ControllerRegistration::from(record)));
            }
            MetadataRecord::UnregisterController(record) => {
                // An unknown id is ignored, as in Kafka's loader.
                image.cluster.controllers.remove(&record.controller_id);
            }
            MetadataRecord::FeatureLevel(record) => self.replay_feature_level(record)?,
            MetadataRecord::ZkMigrationState(record) => {
                image.features.zk_migration_state = ZkMigrationState::from_code(record.zk_migration_state)
                    .ok_or(RecordConflict::UnknownCode("migration state", record.zk_migration_state.into()))?;
            }
            MetadataRecord::Topic(record) => image.topics.insert(record.topic_id, &record.name)?,
            MetadataRecord::Partition(record) => {
                check_topic_known(image, record.topic_id)?;
                let key = TopicPartition { topic_id: record.topic_id, partition: record.partition_id };
                image.topics.set_partition(key, PartitionRegistration::from_record(record)?);
            }
            MetadataRecord::PartitionChange(record) => self.replay_partition_change(record)?,
            MetadataRecord::ClearElr(record) => self.clear_elr(record)?,
            MetadataRecord::RemoveTopic(record) => {
                let name =
                    image.topics.remove(record.topic_id).ok_or(RecordConflict::UnknownTopicId(record.topic_id))?;
                image.configs.0.remove(&ConfigResource::topic(name));
            }
            MetadataRecord::Config(record) => self.replay_config(record),
            MetadataRecord::ClientQuota(record) => self.replay_quota(record),
            MetadataRecord::ProducerIds(record) => image.producer_id = Some(record.next_producer_id),
            MetadataRecord::AccessControlEntry(record) => {
                image.acls.insert(record.id, AccessControlEntry::from(record))
            }
            MetadataRecord::RemoveAccessControlEntry(record) => {
                image.acls.remove(record.id).ok_or(RecordConflict::UnknownAcl(record.id))?;
            }
            MetadataRecord::UserScramCredential(record) => {
                let (key, credential) = ScramCredential::from_record(record);
                image.scram.insert(key, Arc::new(credential));
            }
            MetadataRecord::RemoveUserScramCredential(record) => {
                image.scram.remove(&ScramKey { user: record.name.as_str().into(), mechanism: record.mechanism });
            }
            MetadataRecord::DelegationToken(record) => {
                image.tokens.insert(record.token_id.as_str().into(), Arc::new(DelegationToken::from_record(record)));
            }
            MetadataRecord::RemoveDelegationToken(record) => {
                image.tokens.remove(record.token_id.as_str());
            }
            MetadataRecord::NoOp(_) => {}
            MetadataRecord::BeginTransaction(_)
            | MetadataRecord::EndTransaction(_)
            | MetadataRecord::AbortTransaction(_) => {
                return Err(RecordConflict::Transaction);
            }
        }
        Ok(())
    }

    fn replay_feature_level(&mut self, record: &FeatureLevelRecord) -> Result<(), RecordConflict> {
        let features = &mut self.image.features;
        if record.name == MetadataVersion::FEATURE_NAME {
            let version = MetadataVersion::from_level(record.feature_level)
                .ok_or(RecordConflict::UnknownCode("metadata.version level", record.feature_level))?;
            features.metadata_version = Some(version);
        } else if record.feature_level == 0 {
            features.finalized.remove(record.name.as_str());
        } else {
            features.finalized.insert(record.name.as_str().into(), record.feature_level);
        }
        Ok(())
    }

    fn replay_partition_change(&mut self, record: &PartitionChangeRecord) -> Result<(), RecordConflict> {
        let topics = &mut self.image.topics;
        let key = TopicPartition { topic_id: record.topic_id, partition: record.partition_id };
        let present = topics
            .partition(key.topic_id, key.partition)
            .ok_or(RecordConflict::UnknownPartition(key.topic_id, key.partition))?;
        let merged = present.merge(record)?;
        topics.set_partition(key, merged);
        Ok(())
    }

    /// Clears the eligible leader replicas of one topic, or of all topics if the name is empty. Only partitions that
    /// have such replicas change, and their partition epoch increases (`TopicDelta.java`).
    fn clear_elr(&mut self, record: &ClearElrRecord) -> Result<(), RecordConflict> {
        let topics = &mut self.image.topics;
        let has_elr =
            |partition: &PartitionRegistration| !partition.elr.is_empty() || !partition.last_known_elr.is_empty();
        let topic_filter = match record.topic_name.as_str() {
            "" => None,
            name => Some(topics.id(name).ok_or_else(|| RecordConflict::UnknownTopicName(name.to_owned()))?),
        };
        let is_in_scope = |key: &TopicPartition| topic_filter.is_none_or(|id| id == key.topic_id);
        let affected: Vec<_> = topics
            .all_partitions()
            .filter(|(key, partition)| is_in_scope(key) && has_elr(partition))
            .map(|(key, partition)| (key, Arc::clone(partition)))
            .collect();

        let clearing_change = PartitionChangeRecord {
            eligible_leader_replicas: Some(Vec::new()),
            last_known_elr: Some(Vec::new()),
            ..PartitionChangeRecord::default()
        };
        for (key, partition) in affected {
            topics.set_partition(key, partition.merge(&clearing_change)?);
        }
        Ok(())
    }

    fn replay_config(&mut self, record: &ConfigRecord) {
        let configs = &mut self.image.configs.0;
        let resource = ConfigResource {
            resource_type: ConfigResourceType::from_code(record.resource_type),
            name: record.resource_name.as_str().into(),
        };
        let mut entries = configs.get(&resource).map(|entries| ConfigEntries::clone(entries)).unwrap_or_default();
        match &record.value {
            Some(value) => entries.0.insert(record.name.clone(), value.clone()),
            None => entries.0.remove(&record.name),
        };
        if entries.0.is_empty() {
            configs.remove(&resource);
        } else {
            configs.insert(resource, Arc::new(entries));
        }
    }

    fn replay_quota(&mut self, record: &ClientQuotaRecord) {
        let quotas = &mut self.image.quotas;
        let entity = QuotaEntity::from(record);
        let mut entries = quotas.get(&entity).map(|entries| QuotaEntries::clone(entries)).unwrap_or_default();
        if record.remove {
            entries.remove(record.key.as_str());
        } else {
            entries.insert(record.key.as_str().into(), QuotaValue(record.value));
        }
        if entries.is_empty() {
            quotas.remove(&entity);
        } else {
            quotas.insert(entity, Arc::new(entries));
        }
    }
}

fn check_topic_known(image: &MetadataImage, id: TopicId) -> Result<(), RecordConflict> {
    image.topics.name(id).map(drop).ok_or(RecordConflict::UnknownTopicId(id))
}
