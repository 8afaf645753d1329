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
//! | the log removed it, but too long ago, or the broker has accepted that deletion before | no |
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
    /// Brokers that have started or stopped running in any of the steps that were followed.
    pub(super) came_or_went: BTreeSet<NodeId>,
}

/// The removal of one partition's replicas from some brokers, by a deletion or a reassignment.
#[derive(Debug)]
struct ReplicaDeparture {
    /// The topic's name at that time.
    name: Arc<str>,
    /// The brokers that had a replica until then, and have none since.
    brokers: Vec<NodeId>,
    /// Those of them that are not known to have deleted it.
    unconfirmed: Vec<NodeId>,
    /// The log no longer has these replicas from here on (exclusive end).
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

    /// Records which brokers have deleted their replicas. `taken` returns the offset (exclusive) up to which a broker
    /// has accepted all requests.
    pub(super) fn confirm(&mut self, taken: impl Fn(NodeId) -> Option<Offset>) {
        for (_, ReplicaDeparture { unconfirmed, removed_at_offset, .. }) in &mut self.partitions {
            unconfirmed.retain(|id| taken(*id) < Some(*removed_at_offset));
        }
    }

    fn forget_the_oldest(&mut self) {
        let too_many = self.partitions.len().saturating_sub(PARTITIONS_MAX);
        let is_old = |(_, departure): &&(_, ReplicaDeparture)| {
            self.last_image.timestamp().0.saturating_sub(departure.time.0) > KEPT_AT_LEAST_MS
        };
        let forgotten = self.partitions.iter().take(too_many).take_while(is_old).count();
        let newest_forgotten =
            self.partitions.drain(..forgotten).map(|(_, departure)| departure.removed_at_offset).max();
        self.forgotten_until = newest_forgotten.max(self.forgotten_until);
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

        let is_in_dual_write = |image: &MetadataImage| image.zk_migration_state() == ZkMigrationState::Migration;
        let has_new_leader = before.position().epoch < image.position().epoch;
        let has_finished_copy = is_in_dual_write(image) && !is_in_dual_write(&before);
        if has_new_leader || has_finished_copy {
            self.served_by_predecessor = before.cluster().brokers().map(|(id, broker)| (id, broker.epoch)).collect();
        }

        if image.position().end_offset < before.position().end_offset {
            // Such a step never occurs in one log. Whatever this image is, it is no evidence of deletions.
            self.partitions.clear();
            return;
        }

        for item in before.topics().partition_map().diff(image.topics().partition_map()) {
            let (key, old, new) = match item {
                DiffItem::Add(..) => continue,
                DiffItem::Update { old: (key, old), new: (_, new) } => (key, old, Some(new)),
                DiffItem::Remove(key, old) => (key, old, None),
            };
            let brokers: Vec<NodeId> = old.replicas.iter().copied().filter(|id| !has_replica_on(new, id)).collect();
            if !brokers.is_empty()
                && let Some(name) = before.topics().name(key.topic_id)
            {
                let departure = ReplicaDeparture {
                    name: Arc::clone(name),
                    unconfirmed: brokers.clone(),
                    brokers,
                    removed_at_offset: image.position().end_offset,
                    time: image.timestamp(),
                };
                self.partitions.push_back((*key, departure));
            }
        }
        self.forget_the_oldest();
    }

    /// The removals that these receivers may have missed, and that still apply. They must be sent after everything else
    /// in the last image, because a broker that has just started writes its high watermarks from the first LeaderAndIsr
    /// on, and must know all of its replicas by then (`ReplicaManager.startHighWatermarkCheckPointThread`). The result
    /// also has the replicas of a topic that was recreated under its old name, because they can't be created before the
    /// old ones are gone.
    ///
    /// With a `baseline`, the result covers only replicas that were both created and removed after that image. The
    /// difference between `baseline` and the last image covers the rest.
    pub(super) fn missed_by(
        &self,
        receivers: &BTreeMap<NodeId, &RequestReceiver>,
        baseline: Option<&MetadataImage>,
    ) -> IncrementalUpdate {
        let mut deleted = BTreeMap::new();
        let mut stopped = BTreeMap::new();
        let mut recreated = BTreeMap::new();
        let topics = self.last_image.topics();
        let since = baseline.map(|image| image.position().end_offset);
        for (key, ReplicaDeparture { name, brokers, unconfirmed, removed_at_offset, .. }) in &self.partitions {
            if Some(*removed_at_offset) <= since {
                continue;
            }
            let current = topics.partition(key.topic_id, key.partition);
            let in_baseline = baseline.and_then(|image| image.topics().partition(key.topic_id, key.partition));
            // The partition that has this topic name and number now, which may belong to a new topic.
            let namesake = topics.id(name).map(|topic_id| TopicPartition { topic_id, ..*key });
            let namesake = namesake.and_then(|key| Some((key, topics.partition(key.topic_id, key.partition)?)));
            if namesake.is_none() && in_baseline.is_none() {
                deleted.insert(*key, (name, brokers));
            }

            for id in unconfirmed {
                if has_replica_on(current, id) || has_replica_on(in_baseline, id) || !receivers.contains_key(id) {
                    continue;
                }
                stopped.insert((*id, *key), (name, current.map(|registration| registration.leader_epoch)));
                if let Some((new_key, registration)) = namesake
                    && registration.replicas.contains(id)
                {
                    recreated.insert((*id, new_key), (name, registration));
                }
            }
        }

        let mut changes = IncrementalUpdate::default();
        for (key, (name, replicas)) in deleted {
            let partition = key.partition;
            let replicas = replicas.clone();
            let partition = UpdateMetadataPartition::Deleted { partition, replicas, offline_replicas: Vec::new() };
            // A broker stores the id in this request as the current id of the name. So if a new topic has that name by
            // now, the request must carry the new topic's id.
            push_partition(&mut changes.deleted, name, topics.id(name).unwrap_or(key.topic_id), partition);
        }
        for ((id, key), (name, leader_epoch)) in stopped {
            let partition = StopReplicaPartition { partition: key.partition, leader_epoch };
            push_partition(changes.stopped.entry(id).or_default(), name, key.topic_id, partition);
        }
        for ((id, key), (name, registration)) in recreated {
            let registration = Arc::clone(registration);
            let partition = LeaderAndIsrPartition { partition: key.partition, registration, is_new: false };
            push_partition(changes.replicas.entry(id).or_default(), name, key.topic_id, partition);
        }
        changes
    }
}

fn has_replica_on(partition: Option<&Arc<PartitionRegistration>>, broker: &NodeId) -> bool {
    partition.is_some_and(|registration| registration.replicas.contains(broker))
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
            for record in records.iter() {
                delta.replay(record).unwrap();
            }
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
