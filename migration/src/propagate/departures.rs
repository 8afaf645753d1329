//! Replicas that have left brokers, according to the log's own records.
//!
//! A broker without migration settings keeps replicas that a full request does not list. If it was unreachable when a
//! topic was deleted, it must be sent the deletion afterwards, by name. An image alone can't tell which topics those
//! are: a topic that it lacks was either deleted or never in this log, and in the latter case a broker may hold the
//! only copy of its messages. Therefore the steps from image to image are followed, and only what a step has removed
//! counts.
//!
//! | the broker has a replica, and | it is told to delete it |
//! | --- | --- |
//! | the log has it too | no |
//! | the log removed that topic, by id, or moved the partition away, and this controller has seen the step, or read it in the log | yes |
//! | the same, but too long ago, or the broker has accepted that deletion before | no |
//! | the log never had that topic, or has another one of the name | no |
//!
//! Only the broker can tell whether the replica belongs to that very topic, so the channel checks with it before
//! deleting anything. Replicas that stay take up disk space until the broker starts in KRaft mode, which sets them
//! aside.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use imbl::ordmap::DiffItem;
use metadata_core::id::{BrokerEpoch, NodeId, Offset, TimestampMs};
use metadata_core::image::{MetadataImage, PartitionRegistration, TopicPartition};
use metadata_core::record::ZkMigrationState;

use super::channel::RequestReceiver;
use super::plan::{IncrementalUpdate, push_partition, started_or_stopped};
use super::request::{LeaderAndIsrPartition, StopReplicaPartition, UpdateMetadataPartition};

/// How many partitions are remembered. Beyond that the oldest is forgotten, and its replicas stay where they are.
const PARTITIONS_MAX: usize = 20_000;

/// For this long, by the log's timestamps, no partition is forgotten, because a broker that lags may still lead it.
const KEPT_AT_LEAST_MS: i64 = 3_600_000;

/// The replicas that were removed from brokers since this controller began to follow the log.
#[derive(Debug, Default)]
pub(crate) struct ReplicaDepartures {
    last_image: MetadataImage,
    /// See [`Self::was_served_by_predecessor`].
    served_by_predecessor: BTreeMap<NodeId, BrokerEpoch>,
    partitions: VecDeque<(TopicPartition, ReplicaDeparture)>,
    /// The newest [`ReplicaDeparture::removed_at_offset`] that was forgotten.
    forgotten_until: Option<Offset>,
    /// Brokers that were registered or unregistered.
    pub(super) came_or_went: BTreeSet<NodeId>,
}

#[derive(Debug)]
struct ReplicaDeparture {
    /// The topic's name at that time.
    name: Arc<str>,
    /// The brokers that had a replica until then, and have none since.
    brokers: Vec<NodeId>,
    /// Those of them that are not known to have deleted it.
    unconfirmed: Vec<NodeId>,
    /// The log no longer has the partition from here on (exclusive end).
    removed_at_offset: Offset,
    time: TimestampMs,
}

impl ReplicaDepartures {
    /// Starts empty. Everything that leaves brokers after this image is recorded.
    pub(super) fn since(image: &MetadataImage) -> Self {
        Self { last_image: image.clone(), ..Self::default() }
    }

    /// Merges the departures in `others`, and takes over its record of brokers that registered or unregistered.
    pub(super) fn extend(&mut self, others: Self) {
        if others.last_image.position().end_offset > self.last_image.position().end_offset {
            self.follow(&others.last_image);
        }
        self.partitions.extend(others.partitions);
        self.came_or_went = others.came_or_went;
        self.forget_the_oldest();
    }

    /// The last image that was followed.
    pub(crate) fn last_image(&self) -> &MetadataImage {
        &self.last_image
    }

    /// Replicas that have left brokers up to here (exclusive) may be forgotten.
    pub(super) fn forgotten_until(&self) -> Option<Offset> {
        self.forgotten_until
    }

    /// `taken` returns the offset (exclusive) up to which a broker has accepted everything.
    pub(super) fn confirm(&mut self, taken: impl Fn(NodeId) -> Option<Offset>) {
        for (_, ReplicaDeparture { unconfirmed, removed_at_offset: by, .. }) in &mut self.partitions {
            unconfirmed.retain(|id| taken(*id) < Some(*by));
        }
    }

    fn forget_the_oldest(&mut self) {
        let too_many = self.partitions.len().saturating_sub(PARTITIONS_MAX);
        let is_old = |(_, it): &&(_, ReplicaDeparture)| {
            self.last_image.timestamp().0.saturating_sub(it.time.0) > KEPT_AT_LEAST_MS
        };
        let forgotten = self.partitions.iter().take(too_many).take_while(is_old).count();
        self.forgotten_until =
            self.partitions.drain(..forgotten).map(|(_, it)| it.removed_at_offset).max().max(self.forgotten_until);
    }

    /// Whether this run of a broker was already served by another controller, possibly one in ZooKeeper mode, and
    /// therefore knows topics.
    pub(crate) fn was_served_by_predecessor(&self, broker: &RequestReceiver) -> bool {
        broker.epoch.is_some_and(|epoch| self.served_by_predecessor.get(&broker.id) == Some(&epoch))
    }

    /// Takes the next image of the log. The cost is that of the differences.
    pub(crate) fn follow(&mut self, image: &MetadataImage) {
        let before = std::mem::replace(&mut self.last_image, image.clone());
        self.came_or_went.extend(started_or_stopped(&before, image));
        let is_copied = |image: &MetadataImage| image.zk_migration_state() == ZkMigrationState::Migration;
        if before.position().epoch < image.position().epoch || is_copied(image) && !is_copied(&before) {
            self.served_by_predecessor = before.cluster().brokers().map(|(id, broker)| (id, broker.epoch)).collect();
        }
        if image.position().end_offset < before.position().end_offset {
            // Such a step never occurs in one log. Whatever this image is, it is no evidence of deletions.
            self.partitions.clear();
            return;
        }
        for item in before.topics().partition_map().diff(image.topics().partition_map()) {
            let (key, was, is) = match item {
                DiffItem::Add(..) => continue,
                DiffItem::Update { old: (key, was), new: (_, is) } => (key, was, Some(is)),
                DiffItem::Remove(key, was) => (key, was, None),
            };
            let stays = |id: &NodeId| is.is_some_and(|is| is.replicas.contains(id));
            let brokers: Vec<NodeId> = was.replicas.iter().copied().filter(|id| !stays(id)).collect();
            if let Some(name) = before.topics().name(key.topic_id).filter(|_| !brokers.is_empty()) {
                let name = Arc::clone(name);
                let by = image.position().end_offset;
                let time = image.timestamp();
                self.partitions.push_back((
                    *key,
                    ReplicaDeparture { name, unconfirmed: brokers.clone(), brokers, removed_at_offset: by, time },
                ));
            }
        }
        self.forget_the_oldest();
    }

    /// What these receivers may have missed and still applies. It must be sent after everything else in the last image,
    /// because a broker that has just started writes its high watermarks from the first LeaderAndIsr on, and must know
    /// all of its replicas by then (`ReplicaManager.startHighWatermarkCheckPointThread`). This includes the replicas of
    /// a topic that was recreated under its old name, which can't be created before the old ones are gone.
    ///
    /// Covers only what has left brokers since the image `baseline`, and was not in it: the difference from that image
    /// covers the rest.
    pub(super) fn missed_by(
        &self,
        receivers: &BTreeMap<NodeId, &RequestReceiver>,
        baseline: Option<&MetadataImage>,
    ) -> IncrementalUpdate {
        let mut deleted = BTreeMap::new();
        let mut stopped = BTreeMap::new();
        let mut recreated = BTreeMap::new();
        let topics = self.last_image.topics();
        let since = baseline.map(|it| it.position().end_offset);
        for (key, ReplicaDeparture { name, brokers, unconfirmed, .. }) in
            self.partitions.iter().filter(|(_, it)| Some(it.removed_at_offset) > since)
        {
            let there = topics.partition(key.topic_id, key.partition);
            let namesake = topics.id(name).map(|topic_id| TopicPartition { topic_id, ..*key });
            let namesake = namesake.and_then(|key| Some((key, topics.partition(key.topic_id, key.partition)?)));
            let was = baseline.and_then(|but| but.topics().partition(key.topic_id, key.partition));
            if namesake.is_none() && was.is_none() {
                deleted.insert(*key, (name, brokers));
            }
            let has = |registration: Option<&Arc<PartitionRegistration>>, id| {
                registration.is_some_and(|registration| registration.replicas.contains(id))
            };
            let left = unconfirmed.iter().filter(|id| !has(there, id) && !has(was, id));
            for id in left.filter(|id| receivers.contains_key(id)) {
                stopped.insert((*id, *key), (name, there.map(|there| there.leader_epoch)));
                if let Some((key, is)) = namesake.filter(|(_, is)| is.replicas.contains(id)) {
                    recreated.insert((*id, key), (name, is));
                }
            }
        }
        let mut changes = IncrementalUpdate::default();
        for (key, (name, replicas)) in deleted {
            let partition = key.partition;
            let replicas = replicas.clone();
            let partition = UpdateMetadataPartition::Deleted { partition, replicas, offline_replicas: Vec::new() };
            // A broker takes the id that comes with a name for the id of the topic, but another topic may have that
            // name by now.
            push_partition(&mut changes.deleted, name, topics.id(name).unwrap_or(key.topic_id), partition);
        }
        for ((id, key), (name, leader_epoch)) in stopped {
            let partition = StopReplicaPartition { partition: key.partition, leader_epoch };
            push_partition(changes.stopped.entry(id).or_default(), name, key.topic_id, partition);
        }
        for ((id, key), (name, is)) in recreated {
            let partition = key.partition;
            let registration = Arc::clone(is);
            let partition = LeaderAndIsrPartition { partition, registration, is_new: false };
            push_partition(changes.replicas.entry(id).or_default(), name, key.topic_id, partition);
        }
        changes
    }
}

#[cfg(test)]
mod tests {
    use metadata_core::id::{PartitionId, Position};
    use metadata_core::image::MetadataDelta;
    use metadata_core::record::{MetadataRecord, PartitionRecord, RemoveTopicRecord, TopicRecord};

    use super::*;

    #[test]
    fn a_large_deletion_is_remembered_in_full_while_a_broker_may_lag_behind_it() {
        let mut departures = ReplicaDepartures::default();
        let mut follow = |records: Vec<MetadataRecord>, time| {
            let mut delta = MetadataDelta::new(&departures.last_image);
            records.iter().for_each(|record| delta.replay(record).unwrap());
            departures.follow(&delta.apply(Position::START, TimestampMs(time)));
            (departures.partitions.len(), departures.forgotten_until().is_some())
        };
        let partition = |number| {
            PartitionRecord { partition_id: PartitionId(number), replicas: vec![NodeId(1)], ..Default::default() }
                .into()
        };
        let topic = TopicRecord { name: "t".into(), ..Default::default() }.into();
        follow([topic].into_iter().chain((0..).map(partition).take(PARTITIONS_MAX + 1)).collect(), 0);
        assert_eq!(follow(vec![RemoveTopicRecord::default().into()], 0), (PARTITIONS_MAX + 1, false));
        assert_eq!(follow(Vec::new(), KEPT_AT_LEAST_MS + 1), (PARTITIONS_MAX, true));
    }
}
