//! What the log takes over of a topic that another controller has changed in ZooKeeper. Brokers have followed that
//! controller, so only its leaders and ISRs are certain to have the messages that were acknowledged since.
//!
//! | in ZooKeeper | any full sync | after overruling that controller |
//! | --- | --- | --- |
//! | a higher leader epoch | taken over | taken over |
//! | the same leader epoch, with another leader, or with another ISR in a later version | overwritten | taken over |
//! | a lower leader epoch | overwritten | overwritten |
//! | a topic or partition that the log lacks | deleted | taken over, unless it is marked for deletion |
//! | a topic with another id | replaced | taken over, unless ZooKeeper went back in time |
//!
//! If our controllers were cut off from ZooKeeper, brokers in KRaft mode may have gone on with a partition among
//! themselves, while the other controller gave it to a replica that had dropped out. Each side may then have acknowledged
//! messages that the other lacks, and nothing in the metadata says which. Such a partition is *disputed*, and a sync
//! stops at it unless the operator accepts the loss. Then the log goes on only if its ISR is the larger one.
//!
//! A partition that both have gets epochs above those of both, because some brokers know the one side, some the other,
//! and each ignores what is not newer than its own.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use metadata_core::id::{DirectoryId, LeaderEpoch, NodeId, PartitionEpoch, TopicId};
use metadata_core::image::{MetadataImage, PartitionRegistration};
use metadata_core::record::{MetadataRecord, PartitionRecord, RemoveTopicRecord, VersionedRecord};

use super::held_back::Znodes;
use crate::import::{ImportContext, ImportError, Importer, TopicZnodes};
use crate::znode::path::{self, Place};

/// How much of ZooKeeper's content counts: the columns of the table above.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Scope {
    HigherLeaderEpochs,
    Overruling { is_restored: bool },
}

/// The records that a log at `image` lacks of the topic with these znodes. A topic without an id that the log lacks gets
/// `spare_id`.
///
/// # Errors
/// The topic can't be imported.
pub(super) fn records_to_take_over(
    name: &str,
    znodes: &Znodes,
    image: &MetadataImage,
    context: &ImportContext,
    scope: Scope,
    spare_id: TopicId,
) -> Result<Vec<VersionedRecord>, ImportError> {
    let own_id = image.topics().id(name);
    let mut records = import(name, znodes, context, own_id.unwrap_or(spare_id))?;
    let Some(MetadataRecord::Topic(topic)) = records.first().map(|first| &first.record) else { return Ok(Vec::new()) };
    let (topic_id, overrules) = (topic.topic_id, scope != Scope::HigherLeaderEpochs);
    if own_id != Some(topic_id) {
        let is_taken = own_id.map_or(overrules, |_| scope == Scope::Overruling { is_restored: false });
        if !is_taken || znodes.contains_key(&path::pending_deletion(name)) {
            return Ok(Vec::new());
        }
        let removal = own_id.map(|topic_id| RemoveTopicRecord { topic_id, ..Default::default() });
        records.splice(..0, removal.map(|removal| VersionedRecord::new(removal, 0)));
        return Ok(records);
    }
    let version = context.metadata_version.partition_record_version();
    let newer = records.into_iter().filter_map(|record| {
        let MetadataRecord::Partition(found) = record.record else { return None };
        match image.topics().partition(topic_id, found.partition_id) {
            None => overrules.then(|| VersionedRecord::new(found, record.version)),
            Some(own) if overrules && is_split(&found, own, image) => {
                let winner = winner_of_split(found, own, version)?;
                Some(VersionedRecord::new(above_both(winner, own, version), version))
            }
            Some(own) => {
                is_newer(&found, own, overrules).then(|| VersionedRecord::new(above_both(found, own, version), version))
            }
        }
    });
    Ok(newer.collect())
}

/// Describes each disputed partition of the topic with these znodes: ZooKeeper's leader is not in the log's ISR, and a
/// broker in KRaft mode is, which has not followed the other controller and so still has its messages. For a side that
/// has no leader now, the broker that is left in its ISR stands in.
///
/// # Errors
/// The topic can't be imported.
pub(super) fn disputed_partitions(
    name: &str,
    znodes: &Znodes,
    image: &MetadataImage,
    context: &ImportContext,
    scope: Scope,
) -> Result<Vec<String>, ImportError> {
    let Some(topic_id) = image.topics().id(name) else { return Ok(Vec::new()) };
    let disputed = import(name, znodes, context, topic_id)?.into_iter().filter_map(|record| {
        let MetadataRecord::Partition(found) = record.record else { return None };
        let own = image.topics().partition(found.topic_id, found.partition_id)?;
        let theirs = found.leader.known().or(found.isr.first().copied())?;
        let mut candidates = own.leader.iter().chain(own.isr.iter());
        let ours = candidates.find(|id| is_in_kraft_mode(**id, image))?;
        let counts = scope != Scope::HigherLeaderEpochs || found.leader_epoch > own.leader_epoch;
        (counts && !own.isr.contains(&theirs))
            .then(|| format!("{name}-{} (broker {ours} in the log, broker {theirs} in ZooKeeper)", found.partition_id))
    });
    Ok(disputed.collect())
}

fn is_in_kraft_mode(broker: NodeId, image: &MetadataImage) -> bool {
    image.cluster().broker(broker).is_some_and(|it| !it.is_migrating_zk_broker)
}

fn import(
    name: &str,
    znodes: &Znodes,
    context: &ImportContext,
    id: TopicId,
) -> Result<Vec<VersionedRecord>, ImportError> {
    let states = znodes.iter().filter_map(|(path, znode)| match Place::of(path) {
        Place::PartitionState(_, partition) => Some((partition, znode.clone())),
        _ => None,
    });
    let mut importer = Importer::new(context.clone())
        .with_known_topic_ids(Arc::new([(name.to_owned(), id)].into()))
        .with_topic_configs_spared();
    let records = importer.topic(&TopicZnodes {
        name,
        topic: znodes.get(&path::topic(name)),
        config: znodes.get(&path::topic_config(name)),
        states: &states.collect::<BTreeMap<_, _>>(),
        stateless: &BTreeSet::new(),
    });
    importer.finish().map(|_| records)
}

/// Whether the log's ISR has only brokers in KRaft mode, which the other controller took for dead, and ZooKeeper has no
/// leader among them.
fn is_split(found: &PartitionRecord, own: &PartitionRegistration, image: &MetadataImage) -> bool {
    let is_apart = found.leader.known().is_none() || !found.isr.iter().any(|id| own.isr.contains(id));
    own.leader.is_some() && own.isr.iter().all(|id| is_in_kraft_mode(*id, image)) && is_apart
}

/// The side that goes on, with ZooKeeper's epochs; `None` if that is the log, and its leader epoch is the higher one.
fn winner_of_split(found: PartitionRecord, own: &PartitionRegistration, version: i16) -> Option<PartitionRecord> {
    if found.leader.known().is_some() && found.isr.len() >= own.isr.len() {
        return Some(found);
    }
    (found.leader_epoch >= own.leader_epoch).then(|| PartitionRecord {
        leader_epoch: found.leader_epoch,
        partition_epoch: found.partition_epoch,
        ..own.to_record(found.topic_id, found.partition_id, version)
    })
}

fn is_newer(found: &PartitionRecord, own: &PartitionRegistration, overrules: bool) -> bool {
    // A leader changes its ISR without a new leader epoch.
    let has_moved_on =
        found.leader.known() != own.leader || found.partition_epoch >= own.partition_epoch && found.isr != *own.isr;
    found.leader_epoch > own.leader_epoch || overrules && found.leader_epoch == own.leader_epoch && has_moved_on
}

/// ZooKeeper's partition with epochs above both sides', and with the directories that only the log knows.
fn above_both(found: PartitionRecord, own: &PartitionRegistration, version: i16) -> PartitionRecord {
    let known: BTreeMap<NodeId, DirectoryId> =
        own.replicas.iter().copied().zip(own.directories_per_replica()).collect();
    let directory = |replica| known.get(replica).copied().unwrap_or(DirectoryId::MIGRATING);
    PartitionRecord {
        leader_epoch: LeaderEpoch(found.leader_epoch.max(own.leader_epoch).0.saturating_add(1)),
        partition_epoch: PartitionEpoch(found.partition_epoch.max(own.partition_epoch).0.saturating_add(1)),
        directories: if version >= 1 { found.replicas.iter().map(directory).collect() } else { Vec::new() },
        ..found
    }
}
