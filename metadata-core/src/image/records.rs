//! An image as records: the content of a snapshot.

use std::sync::Arc;

use super::{BrokerRegistration, ConfigResource, MetadataImage, PartitionRegistration};
use crate::id::{BrokerEpoch, NodeId, TopicId};
use crate::metadata_version::MetadataVersion;
use crate::record::{
    ClientQuotaRecord, ConfigRecord, FeatureLevelRecord, MetadataRecord, ProducerIdsRecord, QuotaEntityData,
    RemoveTopicRecord, TopicRecord, VersionedRecord, ZkMigrationState, record_version,
};

/// Metadata in an image that can't be written at a metadata version.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{what} can't be written at metadata.version {version}, only from {needed} on: raise it, or remove that first")]
#[non_exhaustive]
pub struct UnwritableMetadata {
    /// Its kind and name, never a secret. There may be more such metadata.
    pub what: String,
    /// The metadata version that can't express it.
    pub version: MetadataVersion,
    /// The lowest metadata version that can express it.
    pub needed: MetadataVersion,
}

impl MetadataImage {
    /// The records that recreate this image, in the order of Kafka's snapshots (`MetadataImage.java`), one at a time.
    ///
    /// The record versions are those of the image's metadata version. Replayed on an empty image, the records give the
    /// same metadata.
    ///
    /// # Errors
    /// The image contains something that its metadata version can't express, which is not checked while records are
    /// replayed. Kafka's `ImageWriterOptions` also refuses to lose it.
    pub fn to_records(&self) -> Result<impl Iterator<Item = VersionedRecord> + Send + '_, UnwritableMetadata> {
        self.to_records_at(self.metadata_version_or_lowest())
    }

    /// Like [`Self::to_records`], but with the record versions of another metadata version. The `metadata.version` in
    /// the records is still the image's own. [`MetadataVersion::HIGHEST`] can express every image.
    ///
    /// # Errors
    /// As [`Self::to_records`].
    pub fn to_records_at(
        &self,
        version: MetadataVersion,
    ) -> Result<impl Iterator<Item = VersionedRecord> + Send + '_, UnwritableMetadata> {
        match self.unwritable_at(version) {
            Some(unwritable) => Err(unwritable),
            None => Ok(self.records_at(version)),
        }
    }

    /// The first thing found that `version` can't express.
    fn unwritable_at(&self, version: MetadataVersion) -> Option<UnwritableMetadata> {
        let unwritable = |what, needed| Some(UnwritableMetadata { what, version, needed });

        let needed = MetadataVersion::V3_3_IV3;
        if version < needed
            && let Some(id) = self.find_broker(|broker| broker.in_controlled_shutdown)
        {
            return unwritable(format!("the controlled shutdown of broker {id}"), needed);
        }

        let needed = MetadataVersion::V3_4_IV0;
        if version < needed {
            let state = self.features.zk_migration_state;
            if state != ZkMigrationState::None {
                return unwritable(format!("the migration state {state}"), needed);
            }
            if let Some(id) = self.find_broker(|broker| broker.is_migrating_zk_broker) {
                return unwritable(format!("the IsMigratingZkBroker flag of broker {id}"), needed);
            }
        }

        let needed = MetadataVersion::V3_5_IV2;
        if version < needed
            && let Some(key) = self.scram.keys().next()
        {
            return unwritable(format!("the SCRAM credential of user {:?}", key.user), needed);
        }

        let needed = MetadataVersion::V3_6_IV2;
        if version < needed
            && let Some(id) = self.tokens.keys().next()
        {
            return unwritable(format!("the delegation token {id:?}"), needed);
        }

        let needed = MetadataVersion::V3_7_IV0;
        if version < needed
            && let Some((id, _)) = self.cluster.controllers().next()
        {
            return unwritable(format!("the registration of controller {id}"), needed);
        }

        let needed = MetadataVersion::V3_7_IV2;
        if version < needed {
            if let Some(id) = self.find_broker(|broker| !broker.directories.is_empty()) {
                return unwritable(format!("the log directories of broker {id}"), needed);
            }
            if let Some(name) = self.find_partition(|partition| !partition.directories.is_empty()) {
                return unwritable(format!("the log directories of partition {name}"), needed);
            }
        }

        let needed = MetadataVersion::V4_0_IV1;
        if version < needed
            && let Some(name) =
                self.find_partition(|partition| !partition.elr.is_empty() || !partition.last_known_elr.is_empty())
        {
            return unwritable(format!("the eligible leader replicas of partition {name}"), needed);
        }

        let needed = MetadataVersion::V4_3_IV0;
        if version < needed
            && let Some(id) = self.find_broker(|broker| broker.cordoned_directories.is_some())
        {
            return unwritable(format!("the cordoned log directories of broker {id}"), needed);
        }
        None
    }

    fn find_broker(&self, is_wanted: fn(&BrokerRegistration) -> bool) -> Option<NodeId> {
        let (id, _) = self.cluster.brokers().find(|(_, broker)| is_wanted(broker))?;
        Some(id)
    }

    /// The name of the first partition that `is_wanted` accepts, for example `orders-0`.
    fn find_partition(&self, is_wanted: fn(&PartitionRegistration) -> bool) -> Option<String> {
        let (key, _) = self.topics.all_partitions().find(|(_, partition)| is_wanted(partition))?;
        let topic = self.topics.name(key.topic_id).map_or("", |name| name);
        Some(format!("{topic}-{}", key.partition))
    }

    fn records_at(&self, version: MetadataVersion) -> impl Iterator<Item = VersionedRecord> + Send + '_ {
        // All fields by name: a new family of metadata that is not written here would be lost with the next snapshot,
        // so it must not compile.
        let Self {
            position: _,
            timestamp: _,
            features: _,
            cluster: _,
            topics: _,
            configs: _,
            quotas: _,
            producer_id: _,
            acls,
            scram,
            tokens,
        } = self;
        self.feature_records(version)
            .chain(self.registration_records(version))
            .chain(self.topic_records(version))
            .chain(self.config_records())
            .chain(self.quota_records())
            .chain(self.producer_id_record())
            .chain(acls.iter().map(|(id, entry)| MetadataRecord::from(entry.to_record(id))))
            .chain(scram.iter().map(|(key, credential)| credential.to_record(key).into()))
            .chain(tokens.iter().map(|(id, token)| token.to_record(id).into()))
            .map(move |record| {
                let record_version = record_version(&record, version);
                VersionedRecord { record, version: record_version }
            })
    }

    fn feature_records(&self, version: MetadataVersion) -> impl Iterator<Item = MetadataRecord> + Send + '_ {
        let level = |name: &str, feature_level: i16| {
            MetadataRecord::from(FeatureLevelRecord {
                unknown_tags: Default::default(),
                name: name.to_owned(),
                feature_level,
            })
        };
        let metadata_version =
            self.features.metadata_version.map(|version| level(MetadataVersion::FEATURE_NAME, version.level()));
        let state = if version.supports_zk_migration_state() {
            Some(MetadataRecord::from(self.features.zk_migration_state.to_record()))
        } else {
            None
        };
        metadata_version
            .into_iter()
            .chain(self.features.finalized.iter().map(move |(name, feature)| level(name, *feature)))
            .chain(state)
    }

    fn registration_records(&self, version: MetadataVersion) -> impl Iterator<Item = MetadataRecord> + Send + '_ {
        let brokers =
            self.cluster.brokers().chain(self.cluster.listed_controllers()).map(move |(id, registration)| {
                registration.to_record(id, version.register_broker_record_version()).into()
            });
        let controllers = self.cluster.controllers().map(|(id, registration)| registration.to_record(id).into());
        brokers.chain(controllers)
    }

    fn topic_records(&self, version: MetadataVersion) -> impl Iterator<Item = MetadataRecord> + Send + '_ {
        self.topics.iter().flat_map(move |(topic_id, name)| {
            let topic = TopicRecord { unknown_tags: Default::default(), name: name.to_string(), topic_id };
            let partitions = self.topics.partitions(topic_id).map(move |(partition, registration)| {
                registration.to_record(topic_id, partition, version.partition_record_version()).into()
            });
            std::iter::once(MetadataRecord::from(topic)).chain(partitions)
        })
    }

    /// The records that delete a topic: its removal, and then one for each of its configs.
    ///
    /// Removing the topic should remove its configs too. But if a broker of Kafka 3.8 or later reads a config and the removal of its topic at
    /// once, as it does when it starts, it keeps the config, and applies it to the next topic of that name
    /// (`ConfigurationsDelta.replay`).
    #[doc(hidden)]
    pub fn topic_removal(&self, topic_id: TopicId) -> Vec<MetadataRecord> {
        let mut records = vec![RemoveTopicRecord { topic_id, ..RemoveTopicRecord::default() }.into()];
        let Some(topic) = self.topics.name(topic_id) else { return records };
        let resource = ConfigResource::topic(Arc::clone(topic));
        let Some(configs) = self.config(&resource) else { return records };

        for name in configs.keys() {
            let removal = ConfigRecord {
                resource_type: resource.resource_type.code(),
                resource_name: topic.to_string(),
                name: name.clone(),
                value: None,
                ..ConfigRecord::default()
            };
            records.push(removal.into());
        }
        records
    }

    fn config_records(&self) -> impl Iterator<Item = MetadataRecord> + Send + '_ {
        self.configs.iter().flat_map(|(resource, entries)| {
            entries.0.iter().map(|(name, value)| {
                ConfigRecord {
                    unknown_tags: Default::default(),
                    resource_type: resource.resource_type.code(),
                    resource_name: resource.name.to_string(),
                    name: name.clone(),
                    value: Some(value.clone()),
                }
                .into()
            })
        })
    }

    fn quota_records(&self) -> impl Iterator<Item = MetadataRecord> + Send + '_ {
        self.quotas.iter().flat_map(|(entity, entries)| {
            entries.iter().map(|(key, value)| {
                let entity = entity.0.iter().map(|(kind, name)| QuotaEntityData {
                    unknown_tags: Default::default(),
                    entity_type: kind.to_string(),
                    entity_name: name.as_deref().map(str::to_owned),
                });
                ClientQuotaRecord {
                    unknown_tags: Default::default(),
                    entity: entity.collect(),
                    key: key.to_string(),
                    value: value.0,
                    remove: false,
                }
                .into()
            })
        })
    }

    fn producer_id_record(&self) -> impl Iterator<Item = MetadataRecord> + Send + '_ {
        self.producer_id.into_iter().map(|next_producer_id| {
            ProducerIdsRecord {
                unknown_tags: Default::default(),
                broker_id: NodeId::NONE,
                broker_epoch: BrokerEpoch(-1),
                next_producer_id,
            }
            .into()
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_error_names_the_thing_the_reason_and_the_way_out() {
        let error = UnwritableMetadata {
            what: "the delegation token \"t1\"".into(),
            version: MetadataVersion::V3_6_IV1,
            needed: MetadataVersion::V3_6_IV2,
        };
        assert_eq!(
            error.to_string(),
            "the delegation token \"t1\" can't be written at metadata.version 3.6-IV1, only from 3.6-IV2 on: raise it, or \
             remove that first"
        );
    }
}
