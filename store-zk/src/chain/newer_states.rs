//! What the log takes over of a topic that another controller has changed in ZooKeeper. Brokers have followed that
//! controller, so only its leaders and ISRs are certain to have the messages that were acknowledged since.
//!
//! | in ZooKeeper | any full sync | after overruling that controller |
//! | --- | --- | --- |
//! | a higher leader epoch | taken over | taken over |
//! | the same leader epoch, with another leader, or with another ISR in a later version | overwritten | taken over |
//! | a lower leader epoch | overwritten | overwritten |
//! | a topic or partition that the log lacks | deleted | taken over, unless it is marked for deletion |
//! | a topic with another id | replaced | taken over, unless it is the older one; disputed if both sides have created it |
//! | the same after a restore from a backup | replaced | replaced; disputed unless it is known to be the older one |
//!
//! If our controllers were cut off from ZooKeeper, they may have gone on with a partition while the other controller,
//! which did not know that, gave it to a replica that had dropped out. Each side may then have acknowledged messages that
//! the other lacks, and nothing in the metadata says which. Such a partition is *disputed* ([`is_disputed`]), and a sync
//! stops at it unless the operator accepts the loss. Then the log goes on only if its ISR is the larger one. Both sides may
//! have written in the same leader epoch, and then no follower sees that its log differs, so the operator must have the replicas copied again.
//!
//! A partition that both have gets epochs above those of both, because some brokers know the one side, some the other,
//! and each ignores what is not newer than its own.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use metadata_core::id::{DirectoryId, LeaderEpoch, NodeId, PartitionEpoch, TopicId};
use metadata_core::image::{MetadataImage, PartitionRegistration};
use metadata_core::record::{MetadataRecord, PartitionRecord, VersionedRecord};

use super::held_back::ZnodesByPath;
use crate::import::{ImportContext, ImportError, TopicZnodes, ZnodeImporter};
use crate::znode::path::{self, ZnodeKind};

/// How much of ZooKeeper's content counts: the columns of the table above.
#[derive(Clone, Copy)]
pub(super) enum ImportScope<'a> {
    HigherLeaderEpochs,
    Overruling {
        is_restored: bool,
        /// The last image that both sides had, if it is known.
        base: Option<&'a MetadataImage>,
    },
}

/// Another controller's changes to a topic.
#[derive(Default)]
pub(super) struct NewerPartitions {
    /// What the log lacks.
    pub(super) records: Vec<VersionedRecord>,
    /// A description of each disputed partition.
    pub(super) disputed: Vec<String>,
}

/// Compares the topic with these znodes with a log at `image`. A topic without an id that the log lacks gets `spare_id`.
///
/// # Errors
/// The topic can't be imported.
pub(super) fn compare_topic(
    name: &str,
    znodes: &ZnodesByPath,
    image: &MetadataImage,
    context: &ImportContext,
    scope: ImportScope<'_>,
    spare_id: TopicId,
) -> Result<NewerPartitions, ImportError> {
    let own_id = image.topics().id(name);
    let (mut records, mut newer) =
        (import(name, znodes, context, own_id.unwrap_or(spare_id))?, NewerPartitions::default());
    let Some(MetadataRecord::Topic(topic)) = records.first().map(|first| &first.record) else { return Ok(newer) };
    let (topic_id, overrules) = (topic.topic_id, matches!(scope, ImportScope::Overruling { .. }));
    if own_id != Some(topic_id) {
        let base_id = match scope {
            ImportScope::Overruling { base, .. } => base.and_then(|base| base.topics().id(name)),
            ImportScope::HigherLeaderEpochs => None,
        };
        // Unless it is the topic that both sides had, or it is being deleted, brokers may have messages for it.
        let is_new = overrules && !znodes.contains_key(&path::pending_deletion(name));
        let is_new = is_new && (own_id.is_none() || base_id != Some(topic_id));
        // After a restore the log's topic stays, because ZooKeeper's may be an older one from the backup.
        let is_restored = matches!(scope, ImportScope::Overruling { is_restored: true, .. });
        if is_new && own_id.is_some() && (own_id != base_id || is_restored) {
            newer.disputed.push(format!("every partition of {name} (both sides have created a topic of that name)"));
        }
        if is_new && (own_id.is_none() || !is_restored) {
            let removal = own_id.into_iter().flat_map(|topic_id| image.topic_removal(topic_id));
            records.splice(..0, removal.map(|removal| VersionedRecord::new(removal, 0)));
            newer.records = records;
        }
        return Ok(newer);
    }
    let version = context.metadata_version.partition_record_version();
    for record in records {
        let MetadataRecord::Partition(found) = record.record else { continue };
        let Some(own) = image.topics().partition(topic_id, found.partition_id) else {
            newer.records.extend(overrules.then(|| VersionedRecord::new(found, record.version)));
            continue;
        };
        if let Some((ours, theirs)) = leaders(&found, own).filter(|_| is_disputed(&found, own, image, scope)) {
            let partition = found.partition_id;
            newer.disputed.push(format!("{name}-{partition} (broker {ours} in the log, broker {theirs} in ZooKeeper)"));
        }
        let winner = match overrules && is_split(&found, own, image) {
            true => winner_of_split(found, own, version),
            false => is_newer(&found, own, overrules).then_some(found),
        };
        newer
            .records
            .extend(winner.map(|winner| VersionedRecord::new(with_epochs_above_both(winner, own, version), version)));
    }
    Ok(newer)
}

/// The leaders in the log and in ZooKeeper. For a side that has none now, the broker that is left in its ISR stands in.
fn leaders(found: &PartitionRecord, own: &PartitionRegistration) -> Option<(NodeId, NodeId)> {
    own.leader.or(own.isr.first().copied()).zip(found.leader.known().or(found.isr.first().copied()))
}

/// Whether either side may have acknowledged messages that the other lacks. That is so in two cases:
///
/// - ZooKeeper's leader is not in the log's ISR, and a broker in KRaft mode is, which has not followed the other
///   controller and so still has its messages.
/// - Both sides have changed the partition since the base. ZooKeeper shows only the last of its leaders, so it proves
///   nothing that this one is in the log's ISR: it may have truncated its messages as the follower of an earlier one.
fn is_disputed(
    found: &PartitionRecord,
    own: &PartitionRegistration,
    image: &MetadataImage,
    scope: ImportScope<'_>,
) -> bool {
    let Some((_, theirs)) = leaders(found, own) else { return false };
    let has_dropped_out = !own.isr.contains(&theirs) && own.isr.iter().any(|id| is_in_kraft_mode(*id, image));
    let ImportScope::Overruling { base, .. } = scope else {
        return has_dropped_out && found.leader_epoch > own.leader_epoch;
    };
    let is_within = |some: &[NodeId], all: &[NodeId]| some.iter().all(|id| all.contains(id));
    let is_same =
        found.leader.known() == own.leader && is_within(&found.isr, &own.isr) && is_within(&own.isr, &found.isr);
    let base = base.and_then(|base| base.topics().partition(found.topic_id, found.partition_id));
    // The same end proves nothing if ZooKeeper has had time for another leader on the way.
    let direct_epoch = base.map_or(own.leader_epoch.0, |base| base.leader_epoch.0.saturating_add(1));
    // An earlier pass of this sync leaves the log one epoch above what it has taken over.
    let is_taken_over = own.leader_epoch.0 == found.leader_epoch.0.saturating_add(1);
    let is_same = is_same && (found.leader_epoch.0 <= direct_epoch || is_taken_over);
    // The other controller considers brokers in KRaft mode dead, so none of them has led on its orders.
    if has_dropped_out || is_same || is_in_kraft_mode(theirs, image) {
        return has_dropped_out;
    }
    match base {
        Some(base) => {
            // A replica that has joined the ISR changes nothing about who has the messages.
            let has_log_moved = own.leader_epoch != base.leader_epoch || !is_within(&base.isr, &own.isr);
            let has_zookeeper_moved = found.leader_epoch != base.leader_epoch || !is_within(&base.isr, &found.isr);
            has_log_moved && has_zookeeper_moved
        }
        // Without a base, only a complete ISR in an older epoch shows that the log has not moved.
        None => !is_within(&own.replicas, &own.isr) || own.leader_epoch >= found.leader_epoch,
    }
}

fn is_in_kraft_mode(broker: NodeId, image: &MetadataImage) -> bool {
    image.cluster().broker(broker).is_some_and(|it| !it.is_migrating_zk_broker)
}

fn import(
    name: &str,
    znodes: &ZnodesByPath,
    context: &ImportContext,
    id: TopicId,
) -> Result<Vec<VersionedRecord>, ImportError> {
    let states = znodes.iter().filter_map(|(path, znode)| match ZnodeKind::of(path) {
        ZnodeKind::PartitionState(_, partition) => Some((partition, znode.clone())),
        _ => None,
    });
    let mut importer = ZnodeImporter::new(context.clone())
        .with_known_topic_ids(Arc::new([(name.to_owned(), id)].into()))
        .with_bad_topic_configs_skipped();
    let records = importer.import_topic(&TopicZnodes {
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

/// The side that wins, with ZooKeeper's epochs; `None` if that is the log, and its leader epoch is the higher one.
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
fn with_epochs_above_both(found: PartitionRecord, own: &PartitionRegistration, version: i16) -> PartitionRecord {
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
