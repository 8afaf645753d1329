//! Turns the metadata of a stopped cluster into the metadata that KRaft starts with.

use std::collections::{BTreeMap, BTreeSet};

use kafka_config::ConfigError;
use kafka_config::kraft_mode::in_metadata::{ConfigChange, translate};
use metadata_core::id::{DirectoryId, KRaftLeaderEpoch, NodeId, Offset, PartitionId, Position, TimestampMs, TopicId};
use metadata_core::image::{MetadataDelta, MetadataImage, ReplayError};
use metadata_core::metadata_version::MetadataVersion;
use metadata_core::record::{FeatureLevelRecord, MetadataRecord, PartitionRecord, VersionedRecord, ZkMigrationState};

/// The leader epoch of the exported records. It is 1, as after a new quorum's first election, so the first election
/// after the export gets a higher one.
const EPOCH: KRaftLeaderEpoch = KRaftLeaderEpoch(1);

/// The lowest metadata version that both Kafka 3.9 and Kafka 4.x start from.
const LOWEST_METADATA_VERSION: MetadataVersion = MetadataVersion::V3_3_IV3;

/// The metadata to export.
#[derive(Debug, Clone)]
pub struct ExportMetadata {
    /// All metadata, at the position after its own records.
    pub image: MetadataImage,
    /// Configs that are not exported as they are.
    pub config_changes: Vec<ConfigChange>,
}

/// Whether metadata can be exported at a version.
///
/// # Errors
/// The reason why it can't.
pub fn supported_version(version: MetadataVersion) -> Result<MetadataVersion, ConfigError> {
    if version < LOWEST_METADATA_VERSION {
        return Err(ConfigError::new(format!("Kafka 4.x needs metadata version {LOWEST_METADATA_VERSION} or newer")));
    }
    if !version.is_production() {
        return Err(ConfigError::new(format!(
            "Kafka 3.9 does not run at {version}: choose {} at most, and raise it with kafka-features once Kafka 4.x runs",
            MetadataVersion::LATEST_PRODUCTION
        )));
    }
    Ok(version)
}

/// Builds the metadata from what was read from ZooKeeper.
///
/// - The migration state is POST_MIGRATION, if the version has one, because Kafka 3.9 and 4.x take that for a finished
///   migration.
/// - No partition has a leader, because a stopped cluster has none. The first in-sync replica that starts becomes the
///   leader, even if the last leader never comes back.
/// - In-sync replicas that are `absent`, or not replicas at all, are left out unless none would remain. When a broker
///   registers again, Kafka 4.x removes it from the in-sync replicas as long as there is another one, so the last of
///   them must come back, or the partition has no leader.
/// - Configs are translated if Kafka 4.x does not accept them, see [`translate`].
///
/// # Errors
/// The records contradict each other. That does not happen with records that `store-zk` has imported.
pub(super) fn prepare(
    records: Vec<VersionedRecord>,
    version: MetadataVersion,
    time: TimestampMs,
    absent: &BTreeSet<NodeId>,
) -> Result<ExportMetadata, ReplayError> {
    let config_names = list_config_names(&records);

    let mut delta = MetadataDelta::new(&MetadataImage::empty());
    let level = FeatureLevelRecord {
        name: MetadataVersion::FEATURE_NAME.to_owned(),
        feature_level: version.level(),
        ..Default::default()
    };
    delta.replay(&level.into())?;
    if version.supports_zk_migration_state() {
        delta.replay(&ZkMigrationState::PostMigration.to_record().into())?;
    }

    let mut config_changes = Vec::new();
    for VersionedRecord { record, .. } in records {
        match record {
            MetadataRecord::Partition(partition) => {
                let isr = choose_exported_isr(&partition, absent);
                delta.replay(&PartitionRecord { leader: NodeId::NONE, isr, ..partition }.into())?;
            }
            MetadataRecord::Config(config) => {
                let names = config_names.get(&(config.resource_type, config.resource_name.clone()));
                let (translated, change) = translate(config, |name| names.is_some_and(|names| names.contains(name)));
                for config in translated {
                    delta.replay(&config.into())?;
                }
                config_changes.extend(change);
            }
            other => delta.replay(&other)?,
        }
    }
    Ok(ExportMetadata { image: apply_at_log_end(delta, time), config_changes })
}

/// The names of the configs that are set, by the type and the name of their resource.
fn list_config_names(records: &[VersionedRecord]) -> BTreeMap<(i8, String), BTreeSet<String>> {
    let mut names = BTreeMap::<_, BTreeSet<_>>::new();
    for record in records {
        if let MetadataRecord::Config(config) = &record.record {
            let resource = (config.resource_type, config.resource_name.clone());
            names.entry(resource).or_default().insert(config.name.clone());
        }
    }
    names
}

/// The in-sync replicas as they are exported.
fn choose_exported_isr(partition: &PartitionRecord, absent: &BTreeSet<NodeId>) -> Vec<NodeId> {
    let replicas: Vec<_> = partition.isr.iter().copied().filter(|id| partition.replicas.contains(id)).collect();
    if replicas.is_empty() {
        return partition.isr.clone();
    }
    let present: Vec<_> = replicas.iter().copied().filter(|id| !absent.contains(id)).collect();
    if present.is_empty() { replicas } else { present }
}

/// Returns the image with a log directory assigned to each replica. Where `directory` returns `None`, the replica is
/// MIGRATING until its broker reports the directory. Nothing changes at a metadata version that has no directories.
///
/// # Errors
/// As [`prepare`].
pub(super) fn assign_directories(
    image: &MetadataImage,
    directory: impl Fn(TopicId, PartitionId, NodeId) -> Option<DirectoryId>,
) -> Result<MetadataImage, ReplayError> {
    let version = image.metadata_version_or_lowest();
    if !version.supports_directories() {
        return Ok(image.clone());
    }
    let mut delta = MetadataDelta::new(image);
    for (key, partition) in image.topics().all_partitions() {
        let directory_of =
            |replica: &NodeId| directory(key.topic_id, key.partition, *replica).unwrap_or(DirectoryId::MIGRATING);
        let directories = partition.replicas.iter().map(directory_of).collect();
        let record = partition.to_record(key.topic_id, key.partition, version.partition_record_version());
        delta.replay(&PartitionRecord { directories, ..record }.into())?;
    }
    Ok(apply_at_log_end(delta, image.timestamp()))
}

/// Applies the delta at the position where a log would end that holds the first leader's LeaderChange record, followed
/// by the image's records. An image that can't be converted to records is not an error here, because that is reported
/// later.
fn apply_at_log_end(delta: MetadataDelta, time: TimestampMs) -> MetadataImage {
    let records = delta.image().to_records().map_or(0, Iterator::count);
    let end_offset = Offset(i64::try_from(records).unwrap_or(i64::MAX - 1) + 1);
    delta.apply(Position { epoch: EPOCH, end_offset }, time)
}

#[cfg(test)]
mod tests {
    use metadata_core::record::{ConfigRecord, TopicRecord};
    use metadata_core::uuid::Uuid;

    use super::*;

    const TOPIC: TopicId = TopicId(Uuid::from_u64_pair(1, 1));
    const TIME: TimestampMs = TimestampMs(1_700_000_000_000);

    fn records() -> Vec<VersionedRecord> {
        let replicas = vec![NodeId(1), NodeId(2)];
        let partition = PartitionRecord {
            topic_id: TOPIC,
            isr: replicas.clone(),
            replicas,
            leader: NodeId(2),
            leader_epoch: metadata_core::id::LeaderEpoch(5),
            ..Default::default()
        };
        let config = |name: &str| ConfigRecord {
            resource_type: 2,
            resource_name: "t".into(),
            name: name.into(),
            value: Some("7".into()),
            ..Default::default()
        };
        vec![
            VersionedRecord::new(TopicRecord { name: "t".into(), topic_id: TOPIC, ..Default::default() }, 0),
            VersionedRecord::new(config("retention.ms"), 0),
            VersionedRecord::new(config("message.format.version"), 0),
            VersionedRecord::new(partition, 0),
        ]
    }

    fn prepared(version: MetadataVersion) -> ExportMetadata {
        prepare(records(), version, TIME, &BTreeSet::new()).unwrap()
    }

    #[test]
    fn partitions_lose_their_leaders_and_everything_else_stays() {
        let ExportMetadata { image, config_changes } = prepared(MetadataVersion::V3_9_IV0);
        let (_, partition) = image.topics().all_partitions().next().unwrap();
        assert_eq!((partition.leader, partition.leader_epoch.0, partition.isr.len()), (None, 5, 2));
        assert_eq!(image.zk_migration_state(), ZkMigrationState::PostMigration);
        assert_eq!(config_changes.len(), 1);
        assert_eq!(image.configs().len(), 1);
        let records = image.to_records().unwrap().count();
        assert_eq!(image.position().end_offset.0 as usize, records + 1);
        assert_eq!((image.position().epoch, image.timestamp()), (EPOCH, TIME));
    }

    #[test]
    fn who_is_in_sync_is_a_replica_that_comes_wherever_there_is_one() {
        let ids = |ids: &[i32]| ids.iter().copied().map(NodeId).collect::<Vec<_>>();
        for (isr, absent, expected) in [
            (&[1, 2][..], &[][..], &[1, 2][..]),
            (&[1, 7, 2], &[], &[1, 2]),
            (&[7], &[], &[7]),
            (&[1, 2], &[2], &[1]),
            (&[2], &[2], &[2]),
            (&[7, 2], &[2], &[2]),
        ] {
            let partition = PartitionRecord { replicas: ids(&[1, 2]), isr: ids(isr), ..Default::default() };
            assert_eq!(
                choose_exported_isr(&partition, &ids(absent).into_iter().collect()),
                ids(expected),
                "{isr:?} {absent:?}"
            );
        }
    }

    #[test]
    fn every_version_that_is_offered_can_be_written() {
        for version in MetadataVersion::all() {
            if let Ok(version) = supported_version(version) {
                let image = prepared(version).image;
                let has_state = image.zk_migration_state() == ZkMigrationState::PostMigration;
                assert_eq!(has_state, version.supports_zk_migration_state(), "{version}");
                assert!(image.to_records().is_ok(), "{version}");
            }
        }
        let offered: Vec<_> = MetadataVersion::all().filter(|version| supported_version(*version).is_ok()).collect();
        assert_eq!(offered.first(), Some(&MetadataVersion::V3_3_IV3));
        assert_eq!(offered.last(), Some(&MetadataVersion::V3_9_IV0));
    }

    #[test]
    fn replicas_are_placed_where_they_are_known_to_lie() {
        let image = prepared(MetadataVersion::V3_9_IV0).image;
        let known = DirectoryId(Uuid::from_u64_pair(1 << 40, 3));
        let placed = assign_directories(&image, |_, _, broker| (broker == NodeId(2)).then_some(known)).unwrap();
        let (_, partition) = placed.topics().all_partitions().next().unwrap();
        assert_eq!(partition.directories_per_replica(), [DirectoryId::MIGRATING, known]);
        assert_eq!(placed.position(), image.position());
        let older = prepared(MetadataVersion::V3_6_IV2).image;
        assert!(assign_directories(&older, |_, _, _| Some(known)).unwrap().same_metadata(&older));
    }
}
