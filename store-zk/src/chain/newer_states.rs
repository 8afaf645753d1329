//! Decides what the log takes over when another controller has changed a topic in ZooKeeper. Brokers have followed that
//! controller, so only its leaders and ISRs are certain to have the messages that were acknowledged since.
//!
//! | in ZooKeeper | any full sync | after overruling that controller |
//! | --- | --- | --- |
//! | a higher leader epoch | taken over | taken over |
//! | the same leader epoch, with another leader, or with another ISR in a later version | overwritten | taken over |
//! | a lower leader epoch | overwritten | overwritten |
//! | a topic or partition that the log lacks | deleted | taken over, unless it is marked for deletion |
//! | a topic with another id | replaced | taken over, unless it is the older one; disputed if the log's is a new one |
//! | a topic with another id, after a restore from a backup | replaced | replaced, and disputed |
//!
//! While our controllers were cut off from ZooKeeper, they may have kept changing a partition. The other controller did
//! not know that, and may have elected a replica that had dropped out of the log's ISR. Each side may then have
//! acknowledged messages that the other lacks, and nothing in the metadata says which. Such a partition is *disputed*
//! ([`is_disputed`]), and a sync stops at it unless the operator accepts the loss.
//!
//! If the loss is accepted and the two ISRs are disjoint ([`is_split`]), the log's state wins only if its ISR is the
//! larger one. Both sides may have written in the same leader epoch, in which case no follower notices that its log
//! differs. So the operator must have the replicas copied again.
//!
//! A partition that exists on both sides gets epochs above those of both. That is because some brokers have the log's
//! state and others ZooKeeper's, and each ignores a state that is not newer than its own.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::Arc;

use metadata_core::id::{DirectoryId, LeaderEpoch, NodeId, PartitionEpoch, PartitionId, TopicId, ZkControllerEpoch};
use metadata_core::image::{MetadataImage, PartitionRegistration};
use metadata_core::message_code::MessageCode;
use metadata_core::record::{MetadataRecord, PartitionRecord, VersionedRecord};
use znodes::import::{ImportContext, ImportError, TopicZnodes, ZnodeImporter};
use znodes::znode::partition::PartitionState;
use znodes::znode::path::ZnodeKind;
use znodes::znode::{Znode, path};

use super::held_back::ZnodesByPath;

/// How much of ZooKeeper's content counts: the columns of the table above.
#[derive(Clone, Copy)]
pub(super) enum ImportScope<'a> {
    HigherLeaderEpochs,
    Overruling {
        is_restored: bool,
        /// The last image that both sides had; empty if it is not known.
        base: &'a MetadataImage,
        settled: &'a SettledPartitions,
    },
}

/// The partitions that earlier passes of a full sync have decided on. Without this record the next pass would take them
/// for disputed, because they have changed on both sides, and the metadata doesn't show that the sync itself changed
/// them.
#[derive(Default)]
pub(super) struct SettledPartitions {
    /// The partitions that were imported into the log, each with the leader epoch that it got there.
    imported: HashSet<(TopicId, PartitionId, LeaderEpoch)>,
    /// The controller epochs of our claims, one for each session. A partition state with one of them was written by
    /// this sync.
    claim_epochs: HashSet<ZkControllerEpoch>,
}

impl SettledPartitions {
    pub(super) fn note_claim(&mut self, epoch: ZkControllerEpoch) {
        self.claim_epochs.insert(epoch);
    }

    pub(super) fn note_imported(&mut self, records: &[VersionedRecord]) {
        self.imported.extend(records.iter().filter_map(|record| match &record.record {
            MetadataRecord::Partition(partition) => {
                Some((partition.topic_id, partition.partition_id, partition.leader_epoch))
            }
            _ => None,
        }));
    }
}

/// Whether a partition of this topic has got a new leader epoch since `base`. It can then be disputed although ZooKeeper equals the log.
pub(super) fn has_new_leader_epochs(name: &str, image: &MetadataImage, base: &MetadataImage) -> bool {
    let Some(topic_id) = image.topics().id(name) else { return false };
    image.topics().partitions(topic_id).any(|(partition, own)| {
        let base_epoch = match base.topics().partition(topic_id, partition) {
            Some(base) => base.leader_epoch,
            None => LeaderEpoch(0),
        };
        own.leader_epoch != base_epoch
    })
}

/// Another controller's changes to a topic.
#[derive(Default)]
pub(super) struct NewerPartitions {
    /// What the log lacks.
    pub(super) records: Vec<VersionedRecord>,
    /// A description of each disputed partition.
    pub(super) disputed: Vec<String>,
}

/// Compares a topic's `znodes` with the log's `image`. `spare_id` becomes the topic's id if neither side has one for
/// it.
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
    let mut records = import(name, znodes, context, own_id.unwrap_or(spare_id))?;
    let mut newer = NewerPartitions::default();
    let Some(MetadataRecord::Topic(topic)) = records.first().map(|first| &first.record) else { return Ok(newer) };
    let topic_id = topic.topic_id;
    let overrules = matches!(scope, ImportScope::Overruling { .. });

    if own_id != Some(topic_id) {
        let base_id = match scope {
            ImportScope::Overruling { base, .. } => base.topics().id(name),
            ImportScope::HigherLeaderEpochs => None,
        };
        // Unless ZooKeeper's topic is marked for deletion, the other controller has had brokers serve it, even if the
        // log had replaced it with a new topic before.
        let was_served = overrules && !znodes.contains_key(&path::pending_deletion(name));
        let is_new = was_served && (own_id.is_none() || base_id != Some(topic_id));
        // After a restore the log's topic stays, because ZooKeeper's may be an older one from the backup.
        let is_restored = matches!(scope, ImportScope::Overruling { is_restored: true, .. });
        let log_has_rival_topic = own_id.is_some() && (own_id != base_id || is_restored);
        if was_served && log_has_rival_topic {
            tracing::debug!(code = %MessageCode::TopicDisputed.about(name), "a topic is disputed");
            newer
                .disputed
                .push(format!("every partition of {name} (the two sides have different topics of that name)"));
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
            if overrules {
                newer.records.push(VersionedRecord::new(found, record.version));
            }
            continue;
        };
        if is_disputed(&found, own, image, scope)
            && !is_settled(&found, own, znodes.get(&path::partition_state(name, found.partition_id)), scope)
            && let Some((ours, theirs)) = leaders(&found, own)
        {
            let partition = found.partition_id;
            let code = MessageCode::PartitionDisputed.about(format_args!("{name}-{partition}"));
            tracing::debug!(%code, %ours, %theirs, "a partition is disputed");
            newer.disputed.push(format!("{name}-{partition} (broker {ours} in the log, broker {theirs} in ZooKeeper)"));
        }

        let winner = if overrules && is_split(&found, own, image) {
            winner_of_split(found, own, version)
        } else if is_newer(&found, own, overrules) {
            Some(found)
        } else {
            None
        };
        if let Some(winner) = winner {
            newer.records.push(VersionedRecord::new(with_epochs_above_both(winner, own, version), version));
        }
    }
    Ok(newer)
}

/// The leaders in the log and in ZooKeeper. For a side that has none now, the broker that is left in its ISR stands in.
fn leaders(found: &PartitionRecord, own: &PartitionRegistration) -> Option<(NodeId, NodeId)> {
    let ours = own.leader.or(own.isr.first().copied())?;
    let theirs = found.leader.known().or(found.isr.first().copied())?;
    Some((ours, theirs))
}

/// Whether this sync has already decided on the partition: either the log has taken over ZooKeeper's state, or the sync
/// has overwritten the `state` znode.
fn is_settled(
    found: &PartitionRecord,
    own: &PartitionRegistration,
    state: Option<&Znode>,
    scope: ImportScope<'_>,
) -> bool {
    let ImportScope::Overruling { settled, .. } = scope else { return false };
    let state = state.and_then(|znode| PartitionState::decode(znode.content()?).ok());
    let was_imported = settled.imported.contains(&(found.topic_id, found.partition_id, own.leader_epoch))
        && has_same_leader_and_isr(found, own);
    let was_overwritten = state.is_some_and(|state| settled.claim_epochs.contains(&state.controller_epoch));
    was_imported || was_overwritten
}

/// Whether either side may have acknowledged messages that the other lacks. Here and below, `found` is the partition in
/// ZooKeeper, and `own` is the partition in the log.
///
/// That is the case if ZooKeeper's leader is not in the log's ISR, and that ISR has a broker in KRaft mode, because
/// such a broker has not followed the other controller. Without overruling, this only matters if ZooKeeper has the
/// higher leader epoch.
///
/// After overruling, every partition is disputed unless [`has_one_history`] proves otherwise. These are not proof:
/// - An unchanged znode, because a new controller puts the old state into force without writing it.
/// - A leader from the log's ISR, because ZooKeeper shows only the last leader, which may have truncated its messages
///   as the follower of an earlier one.
/// - A broker's present mode, because the rolling restart may have continued.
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
    has_dropped_out || !has_one_history(found, own, base)
}

/// Whether the log has not touched the partition since `base`, or one broker has led it throughout.
fn has_one_history(found: &PartitionRecord, own: &PartitionRegistration, base: &MetadataImage) -> bool {
    let Some(base) = base.topics().partition(found.topic_id, found.partition_id) else {
        return has_same_leader_and_isr(found, own) && found.leader_epoch.max(own.leader_epoch) == LeaderEpoch(0);
    };
    // Moving to another leader and back takes two epochs. So the same leader, at most one epoch later, has led
    // throughout.
    let has_one_leader = [(own.leader, own.leader_epoch), (found.leader.known(), found.leader_epoch)]
        .iter()
        .all(|(leader, epoch)| *leader == base.leader && epoch.0 <= base.leader_epoch.0.saturating_add(1));
    // That leader may have acknowledged messages by either side's ISR. So the ISR that wins must be a subset of the
    // other.
    if is_newer(found, own, true) {
        own.partition_epoch == base.partition_epoch || has_one_leader && is_within(&found.isr, &own.isr)
    } else {
        has_one_leader && is_within(&own.isr, &found.isr)
    }
}

fn has_same_leader_and_isr(found: &PartitionRecord, own: &PartitionRegistration) -> bool {
    found.leader.known() == own.leader && is_within(&found.isr, &own.isr) && is_within(&own.isr, &found.isr)
}

fn is_within(some: &[NodeId], all: &[NodeId]) -> bool {
    some.iter().all(|id| all.contains(id))
}

fn is_in_kraft_mode(broker: NodeId, image: &MetadataImage) -> bool {
    image.cluster().broker(broker).is_some_and(|registration| !registration.is_migrating_zk_broker)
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

/// Resolves a split: ZooKeeper's state wins if it has a leader and an ISR that is at least as large, and otherwise the
/// log's does. Returns the winner with ZooKeeper's epochs, or `None` if the log wins and already has the higher leader
/// epoch.
fn winner_of_split(found: PartitionRecord, own: &PartitionRegistration, version: i16) -> Option<PartitionRecord> {
    if found.leader.known().is_some() && found.isr.len() >= own.isr.len() {
        return Some(found);
    }
    if found.leader_epoch < own.leader_epoch {
        return None;
    }
    Some(PartitionRecord {
        leader_epoch: found.leader_epoch,
        partition_epoch: found.partition_epoch,
        ..own.to_record(found.topic_id, found.partition_id, version)
    })
}

/// Whether ZooKeeper's state is newer than the log's. Within the same leader epoch that is only possible when
/// overruling.
fn is_newer(found: &PartitionRecord, own: &PartitionRegistration, overrules: bool) -> bool {
    // A leader changes its ISR without a new leader epoch.
    let has_moved_on =
        found.leader.known() != own.leader || found.partition_epoch >= own.partition_epoch && found.isr != *own.isr;
    if found.leader_epoch == own.leader_epoch {
        return overrules && has_moved_on;
    }
    found.leader_epoch > own.leader_epoch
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
