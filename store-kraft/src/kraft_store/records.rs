//! The records that a [`KraftStore`](super::KraftStore) appends: its state, and those that lead from one image to another.

use metadata_core::error::{Error, ErrorKind, Result};
use metadata_core::image::{ConfigResource, ConfigResourceType, MetadataDelta, MetadataImage, ReplayError};
use metadata_core::log::{AppendChunker, RECORDS_PER_BATCH_MAX};
use metadata_core::metadata_version::MetadataVersion;
use metadata_core::record::{
    ClientQuotaRecord, ConfigRecord, FeatureLevelRecord, MetadataRecord, RemoveAccessControlEntryRecord,
    RemoveDelegationTokenRecord, RemoveTopicRecord, RemoveUserScramCredentialRecord, UnregisterBrokerRecord,
    UnregisterControllerRecord, VersionedRecord, ZkMigrationState,
};
use migration::conditional::{EntityChange, PlannedSync, visit_changes};

/// The state is a config, because that is the only free text that a snapshot keeps. Its resource has the type `UNKNOWN`
/// (`ConfigResource.Type`), which no client can change.
const STATE_RESOURCE_TYPE: i8 = 0;
const STATE_RESOURCE: &str = "zk2kraft.store";
const STATE_CONFIG: &str = "state";

/// Leaves room in an append for the state, and for the records that begin and end a transaction.
const RECORDS_PER_PART_MAX: usize = RECORDS_PER_BATCH_MAX - 3;

pub(super) fn find_state(image: &MetadataImage) -> Option<&[u8]> {
    let resource_type = ConfigResourceType::from_code(STATE_RESOURCE_TYPE);
    let configs = image.config(&ConfigResource { resource_type, name: STATE_RESOURCE.into() })?;
    configs.get(STATE_CONFIG).map(String::as_bytes)
}

pub(super) fn build_state_record(state: Option<&str>) -> VersionedRecord {
    let record = ConfigRecord {
        resource_type: STATE_RESOURCE_TYPE,
        resource_name: STATE_RESOURCE.to_owned(),
        name: STATE_CONFIG.to_owned(),
        value: state.map(str::to_owned),
        ..Default::default()
    };
    VersionedRecord::new(record, 0)
}

pub(super) fn without_state(image: &MetadataImage) -> Result<MetadataImage> {
    let mut delta = MetadataDelta::new(image);
    delta.replay(&build_state_record(None).record).map_err(explain_replay_error)?;
    Ok(delta.apply(image.position(), image.timestamp()))
}

/// Divides records into appends.
pub(super) fn split(records: impl IntoIterator<Item = VersionedRecord>) -> Result<Vec<Vec<VersionedRecord>>> {
    let mut chunker = AppendChunker::default();
    let mut chunks = Vec::new();
    for record in records {
        let name = record.record.name();
        let full = chunker.add(record).map_err(|error| {
            Error::not_applied(ErrorKind::Invalid, format!("a {name} can't be encoded")).with_source(error)
        })?;
        chunks.extend(full);
    }
    chunks.push(chunker.take());
    Ok(chunks.iter().flat_map(|chunk| chunk.chunks(RECORDS_PER_PART_MAX)).map(<[_]>::to_vec).collect())
}

/// The appends that turn `stored` into `image`.
pub(super) fn plan_sync(stored: &MetadataImage, image: &MetadataImage) -> Result<PlannedSync<Vec<VersionedRecord>>> {
    let mut compared = 0;
    visit_changes(&MetadataImage::empty(), stored, &mut |_, _| compared += 1);

    let mut gone = Vec::new();
    visit_changes(stored, image, &mut |_, change| {
        if let EntityChange::Removed(versioned) = change {
            gone.push(versioned.record);
        }
    });
    let deleted = gone.len() as u64;

    let mut records = Vec::new();
    let mut remainder = MetadataDelta::new(stored);
    for entity in gone {
        let Some(removal) = build_removal(entity, remainder.image()) else { continue };
        remainder.replay(&removal).map_err(explain_replay_error)?;
        records.push(VersionedRecord::new(removal, 0));
    }

    // Compare again, because the removal of a topic takes its configs and its other partitions with it.
    let mut written = 0;
    visit_changes(remainder.image(), image, &mut |_, change| {
        if let EntityChange::Set(record) = change {
            written += 1;
            records.push(record);
        }
    });
    Ok(PlannedSync { parts: split(records)?, compared, written, deleted, next_producer_id: stored.producer_id() })
}

/// The record that removes from `image` what `entity` has created. `None` if it is gone already, or if no record can remove it.
fn build_removal(entity: MetadataRecord, image: &MetadataImage) -> Option<MetadataRecord> {
    let remove_topic = |topic_id| {
        image.topics().name(topic_id)?;
        Some(RemoveTopicRecord { topic_id, ..Default::default() }.into())
    };
    let removal = match entity {
        MetadataRecord::Topic(topic) => return remove_topic(topic.topic_id),
        // No record removes one partition, so its topic is created again.
        MetadataRecord::Partition(partition) => return remove_topic(partition.topic_id),
        MetadataRecord::FeatureLevel(feature) if feature.name != MetadataVersion::FEATURE_NAME => {
            FeatureLevelRecord { feature_level: 0, ..feature }.into()
        }
        MetadataRecord::ZkMigrationState(_) => ZkMigrationState::None.to_record().into(),
        MetadataRecord::RegisterBroker(broker) => UnregisterBrokerRecord {
            broker_id: broker.broker_id,
            broker_epoch: broker.broker_epoch,
            ..Default::default()
        }
        .into(),
        MetadataRecord::RegisterController(controller) => {
            UnregisterControllerRecord { controller_id: controller.controller_id, ..Default::default() }.into()
        }
        MetadataRecord::Config(config) => ConfigRecord { value: None, ..config }.into(),
        MetadataRecord::ClientQuota(quota) => ClientQuotaRecord { remove: true, ..quota }.into(),
        MetadataRecord::UserScramCredential(credential) => RemoveUserScramCredentialRecord {
            name: credential.name,
            mechanism: credential.mechanism,
            ..Default::default()
        }
        .into(),
        MetadataRecord::AccessControlEntry(entry) => {
            RemoveAccessControlEntryRecord { id: entry.id, ..Default::default() }.into()
        }
        MetadataRecord::DelegationToken(token) => {
            RemoveDelegationTokenRecord { token_id: token.token_id, ..Default::default() }.into()
        }
        // The metadata version and the next producer id.
        _ => return None,
    };
    Some(removal)
}

fn explain_replay_error(error: ReplayError) -> Error {
    Error::not_applied(ErrorKind::Corrupt, "a record does not fit the store's log").with_source(error)
}
