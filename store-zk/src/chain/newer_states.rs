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

/// Whether a partition of this topic has got a new leader epoch since `base`. Such a partition can be disputed
/// even if ZooKeeper equals the log.
pub(super) fn has_new_leader_epochs(name: &str, image: &MetadataImage, base: &MetadataImage) -> bool {
    let Some(topic_id) = image.topics().id(name) else { return false };
    image.topics().partitions(topic_id).any(|(partition, in_log)| {
        let base_epoch = match base.topics().partition(topic_id, partition) {
            Some(base) => base.leader_epoch,
            None => LeaderEpoch(0),
        };
        in_log.leader_epoch != base_epoch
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
        let MetadataRecord::Partition(in_zk) = record.record else { continue };
        let Some(in_log) = image.topics().partition(topic_id, in_zk.partition_id) else {
            if overrules {
                newer.records.push(VersionedRecord::new(in_zk, record.version));
            }
            continue;
        };
        if is_disputed(&in_zk, in_log, image, scope)
            && !is_settled(&in_zk, in_log, znodes.get(&path::partition_state(name, in_zk.partition_id)), scope)
            && let Some((ours, theirs)) = leaders(&in_zk, in_log)
        {
            let partition = in_zk.partition_id;
            let code = MessageCode::PartitionDisputed.about(format_args!("{name}-{partition}"));
            tracing::debug!(%code, %ours, %theirs, "a partition is disputed");
            newer.disputed.push(format!("{name}-{partition} (broker {ours} in the log, broker {theirs} in ZooKeeper)"));
        }

        let winner = if overrules && is_split(&in_zk, in_log, image) {
            winner_of_split(in_zk, in_log, version)
        } else if is_newer(&in_zk, in_log, overrules) {
            Some(in_zk)
        } else {
            None
        };
        if let Some(winner) = winner {
            newer.records.push(VersionedRecord::new(with_epochs_above_both(winner, in_log, version), version));
        }
    }
    Ok(newer)
}

/// The leaders in the log and in ZooKeeper. If a side has no leader, the first broker of its ISR is used instead.
fn leaders(in_zk: &PartitionRecord, in_log: &PartitionRegistration) -> Option<(NodeId, NodeId)> {
    let log_leader = in_log.leader.or(in_log.isr.first().copied())?;
    let zk_leader = in_zk.leader.known().or(in_zk.isr.first().copied())?;
    Some((log_leader, zk_leader))
}

/// Whether this sync has already decided on the partition: either the log has taken over ZooKeeper's state, or the sync
/// has overwritten the `state` znode.
fn is_settled(
    in_zk: &PartitionRecord,
    in_log: &PartitionRegistration,
    state: Option<&Znode>,
    scope: ImportScope<'_>,
) -> bool {
    let ImportScope::Overruling { settled, .. } = scope else { return false };
    let state = state.and_then(|znode| PartitionState::decode(znode.content()?).ok());
    let was_imported = settled.imported.contains(&(in_zk.topic_id, in_zk.partition_id, in_log.leader_epoch))
        && has_same_leader_and_isr(in_zk, in_log);
    let was_overwritten = state.is_some_and(|state| settled.claim_epochs.contains(&state.controller_epoch));
    was_imported || was_overwritten
}

/// Whether either side may have acknowledged messages that the other lacks. `in_zk` is the partition in
/// ZooKeeper, and `in_log` is the partition in the log.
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
    in_zk: &PartitionRecord,
    in_log: &PartitionRegistration,
    image: &MetadataImage,
    scope: ImportScope<'_>,
) -> bool {
    let Some((_, zk_leader)) = leaders(in_zk, in_log) else { return false };
    let zk_leader_dropped_out =
        !in_log.isr.contains(&zk_leader) && in_log.isr.iter().any(|id| is_in_kraft_mode(*id, image));
    let ImportScope::Overruling { base, .. } = scope else {
        return zk_leader_dropped_out && in_zk.leader_epoch > in_log.leader_epoch;
    };
    zk_leader_dropped_out || !has_one_history(in_zk, in_log, base)
}

/// Whether the log has not touched the partition since `base`, or one broker has led it throughout.
fn has_one_history(in_zk: &PartitionRecord, in_log: &PartitionRegistration, base: &MetadataImage) -> bool {
    let Some(base) = base.topics().partition(in_zk.topic_id, in_zk.partition_id) else {
        return has_same_leader_and_isr(in_zk, in_log) && in_zk.leader_epoch.max(in_log.leader_epoch) == LeaderEpoch(0);
    };
    // Moving to another leader and back takes two epochs. So the same leader, at most one epoch later, has led
    // throughout.
    let has_one_leader = [(in_log.leader, in_log.leader_epoch), (in_zk.leader.known(), in_zk.leader_epoch)]
        .iter()
        .all(|(leader, epoch)| *leader == base.leader && epoch.0 <= base.leader_epoch.0.saturating_add(1));
    // That leader may have acknowledged messages by either side's ISR. So the ISR that wins must be a subset of the
    // other.
    if is_newer(in_zk, in_log, true) {
        in_log.partition_epoch == base.partition_epoch || has_one_leader && is_within(&in_zk.isr, &in_log.isr)
    } else {
        has_one_leader && is_within(&in_log.isr, &in_zk.isr)
    }
}

fn has_same_leader_and_isr(in_zk: &PartitionRecord, in_log: &PartitionRegistration) -> bool {
    in_zk.leader.known() == in_log.leader && is_within(&in_zk.isr, &in_log.isr) && is_within(&in_log.isr, &in_zk.isr)
}

fn is_within(subset: &[NodeId], superset: &[NodeId]) -> bool {
    subset.iter().all(|id| superset.contains(id))
}

fn is_in_kraft_mode(broker: NodeId, image: &MetadataImage) -> bool {
    image.cluster().broker(broker).is_some_and(|registration| !registration.is_migrating_zk_broker)
}

/// Imports the topic's znodes as records. The topic gets `id` if its znode has none.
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
fn is_split(in_zk: &PartitionRecord, in_log: &PartitionRegistration, image: &MetadataImage) -> bool {
    let is_disjoint = in_zk.leader.known().is_none() || !in_zk.isr.iter().any(|id| in_log.isr.contains(id));
    in_log.leader.is_some() && in_log.isr.iter().all(|id| is_in_kraft_mode(*id, image)) && is_disjoint
}

/// Resolves a split: ZooKeeper's state wins if it has a leader and an ISR that is at least as large, and otherwise the
/// log's does. Returns the winner with ZooKeeper's epochs, or `None` if the log wins and already has the higher leader
/// epoch.
fn winner_of_split(in_zk: PartitionRecord, in_log: &PartitionRegistration, version: i16) -> Option<PartitionRecord> {
    if in_zk.leader.known().is_some() && in_zk.isr.len() >= in_log.isr.len() {
        return Some(in_zk);
    }
    if in_zk.leader_epoch < in_log.leader_epoch {
        return None;
    }
    Some(PartitionRecord {
        leader_epoch: in_zk.leader_epoch,
        partition_epoch: in_zk.partition_epoch,
        ..in_log.to_record(in_zk.topic_id, in_zk.partition_id, version)
    })
}

/// Whether ZooKeeper's state is newer than the log's. Within the same leader epoch that is only possible when
/// overruling.
fn is_newer(in_zk: &PartitionRecord, in_log: &PartitionRegistration, overrules: bool) -> bool {
    // A leader changes its ISR without a new leader epoch.
    let has_later_change = in_zk.leader.known() != in_log.leader
        || in_zk.partition_epoch >= in_log.partition_epoch && in_zk.isr != *in_log.isr;
    if in_zk.leader_epoch == in_log.leader_epoch {
        return overrules && has_later_change;
    }
    in_zk.leader_epoch > in_log.leader_epoch
}

/// ZooKeeper's partition with epochs above both sides', and with the directories that only the log knows.
fn with_epochs_above_both(in_zk: PartitionRecord, in_log: &PartitionRegistration, version: i16) -> PartitionRecord {
    let known: BTreeMap<NodeId, DirectoryId> =
        in_log.replicas.iter().copied().zip(in_log.directories_per_replica()).collect();
    let directory = |replica| known.get(replica).copied().unwrap_or(DirectoryId::MIGRATING);
    PartitionRecord {
        leader_epoch: LeaderEpoch(in_zk.leader_epoch.max(in_log.leader_epoch).0.saturating_add(1)),
        partition_epoch: PartitionEpoch(in_zk.partition_epoch.max(in_log.partition_epoch).0.saturating_add(1)),
        directories: if version >= 1 { in_zk.replicas.iter().map(directory).collect() } else { Vec::new() },
        ..in_zk
    }
}
