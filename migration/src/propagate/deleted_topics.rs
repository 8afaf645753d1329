//! Keeps a new topic apart from a deleted one of the same name, while some broker still has the old one.
//!
//! A topic leaves the log at once, but a busy broker may learn of that many seconds later. Produce has no topic ids, and neither has
//! Fetch before Kafka 3.1.
//!
//! | without this | so |
//! | --- | --- |
//! | that broker acknowledges the new topic's messages, and deletes them with the old topic | the new topic does not enter the log until every live replica in ZooKeeper mode has deleted it, as under Kafka's controller in ZooKeeper mode |
//! | a follower copies messages from one of the two topics into the other, because both have leader epoch 0 | the new topic begins above the leader epochs of the old one |

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::ordmap::DiffItem;
use metadata_core::id::{LeaderEpoch, NodeId, Offset, TopicId};
use metadata_core::image::MetadataImage;
use metadata_core::record::{MetadataRecord, ZkMigrationState};
use tokio::sync::watch;

/// How many names are remembered. Beyond that the older half is forgotten.
const NAMES_MAX: usize = 100_000;

/// The topics whose deletion this controller has seen during the migration. Clones share their state.
#[derive(Debug, Clone, Default)]
pub struct DeletedTopics(Arc<watch::Sender<Deletions>>);

#[derive(Debug, Default)]
struct Deletions {
    /// The last image that was followed; empty unless the migration is under way.
    seen: MetadataImage,
    by_name: BTreeMap<Arc<str>, Deletion>,
    /// For some of these names, the brokers that may still serve the topic.
    unconfirmed: BTreeMap<Arc<str>, BTreeSet<NodeId>>,
}

#[derive(Debug)]
struct Deletion {
    /// The log no longer has the topic from here on (exclusive end).
    by: Offset,
    last_epoch: LeaderEpoch,
}

fn is_live_on_zookeeper(image: &MetadataImage, id: NodeId) -> bool {
    image.cluster().broker(id).is_some_and(|broker| broker.is_migrating_zk_broker && !broker.fenced)
}

fn find_last_epoch(image: &MetadataImage, topic: TopicId) -> Option<LeaderEpoch> {
    image.topics().partitions(topic).map(|(_, partition)| partition.leader_epoch).max()
}

impl Deletions {
    fn follow(&mut self, image: &MetadataImage) {
        if image.zk_migration_state() != ZkMigrationState::Migration {
            *self = Self::default();
            return;
        }
        let before = std::mem::replace(&mut self.seen, image.clone());
        for item in before.topics().names().diff(image.topics().names()) {
            let DiffItem::Remove(id, name) = item else { continue };
            let last_epoch = find_last_epoch(&before, *id).unwrap_or(LeaderEpoch(0));
            self.by_name.insert(Arc::clone(name), Deletion { by: image.position().end_offset, last_epoch });
            let replicas = before.topics().partitions(*id).flat_map(|(_, it)| it.replicas.iter().copied());
            self.unconfirmed.entry(Arc::clone(name)).or_default().extend(replicas);
        }
        if self.by_name.len() > NAMES_MAX {
            let mut ends: Vec<_> = self.by_name.values().map(|it| it.by).collect();
            let median = *ends.select_nth_unstable(NAMES_MAX / 2).1;
            self.by_name.retain(|_, it| it.by >= median);
            self.unconfirmed.retain(|name, _| self.by_name.contains_key(name));
        }
    }

    /// The topic of that name that `seen` still has, although it has left `image`.
    fn find_just_deleted(&self, name: &str, image: &MetadataImage) -> Option<TopicId> {
        self.seen.topics().id(name).filter(|id| image.topics().name(*id).is_none())
    }

    fn is_being_deleted(&self, name: &str, image: &MetadataImage) -> bool {
        self.unconfirmed.contains_key(name) || self.find_just_deleted(name, image).is_some()
    }
}

impl DeletedTopics {
    /// Takes the next image of the log. It must get every image that brokers are sent, before they are.
    pub(crate) fn follow(&self, image: &MetadataImage) {
        self.0.send_modify(|it| it.follow(image));
    }

    /// Takes the offset (exclusive) up to which each broker has answered. Returns whether any deletion is still waited for.
    ///
    /// A broker that is down is not waited for, because it is sent the deletion before a new topic of that name.
    pub(crate) fn confirm(&self, answered: &BTreeMap<NodeId, Offset>) -> bool {
        self.0.send_if_modified(|Deletions { seen, by_name, unconfirmed }| {
            let before = unconfirmed.len();
            unconfirmed.retain(|name, brokers| {
                let by = by_name.get(name).map(|it| it.by);
                brokers.retain(|id| is_live_on_zookeeper(seen, *id) && answered.get(id).copied() < by);
                !brokers.is_empty()
            });
            unconfirmed.len() < before
        });
        !self.0.borrow().unconfirmed.is_empty()
    }

    /// Whether a broker in ZooKeeper mode may still serve a topic of this name that has left the log, which is at `image`.
    pub fn is_being_deleted(&self, name: &str, image: &MetadataImage) -> bool {
        self.0.borrow().is_being_deleted(name, image)
    }

    /// Returns once [`Self::is_being_deleted`] holds for none of these names. That may be never, so set a timeout.
    pub async fn wait_until_deleted(&self, names: &[&str], image: &MetadataImage) {
        let are_deleted = |it: &Deletions| names.iter().all(|name| !it.is_being_deleted(name, image));
        // This value is the sender, so the channel stays open.
        _ = self.0.subscribe().wait_for(are_deleted).await;
    }

    /// Raises the leader epochs of the new partitions in `records` above those of a deleted topic of the same name. The records are to
    /// follow `image`.
    pub fn raise_leader_epochs<'a>(
        &self,
        records: impl IntoIterator<Item = &'a mut MetadataRecord>,
        image: &MetadataImage,
    ) {
        let (deletions, mut new_names) = (self.0.borrow(), BTreeMap::new());
        for record in records {
            match record {
                MetadataRecord::Topic(topic) => drop(new_names.insert(topic.topic_id, topic.name.as_str())),
                MetadataRecord::Partition(partition) => {
                    let id = partition.topic_id;
                    let Some(name) = new_names.get(&id).copied().or(image.topics().name(id).map(|it| &**it)) else {
                        continue;
                    };
                    let just_deleted = deletions.find_just_deleted(name, image);
                    let last = just_deleted.and_then(|id| find_last_epoch(&deletions.seen, id));
                    if let Some(last) = last.max(deletions.by_name.get(name).map(|it| it.last_epoch)) {
                        partition.leader_epoch = partition.leader_epoch.max(LeaderEpoch(last.0.saturating_add(1)));
                    }
                }
                _ => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use metadata_core::id::{Position, TimestampMs};
    use metadata_core::image::MetadataDelta;
    use metadata_core::record::{PartitionRecord, RegisterBrokerRecord, RemoveTopicRecord, TopicRecord};
    use metadata_core::uuid::Uuid;

    use super::*;

    const OLD: TopicId = TopicId(Uuid::from_u64_pair(1, 1));
    const NEW: TopicId = TopicId(Uuid::from_u64_pair(1, 2));

    fn apply(image: &MetadataImage, records: &[MetadataRecord], end: i64) -> MetadataImage {
        let mut delta = MetadataDelta::new(image);
        records.iter().for_each(|record| delta.replay(record).unwrap());
        delta.apply(Position { end_offset: Offset(end), ..Position::START }, TimestampMs(0))
    }

    fn topic(name: &str, topic_id: TopicId, epoch: i32) -> [MetadataRecord; 2] {
        let (replicas, leader_epoch) = ([1, 2, 3].map(NodeId).into(), LeaderEpoch(epoch));
        [
            TopicRecord { name: name.to_owned(), topic_id, ..TopicRecord::default() }.into(),
            PartitionRecord { topic_id, replicas, leader_epoch, ..PartitionRecord::default() }.into(),
        ]
    }

    /// Broker 1 runs in ZooKeeper mode, 2 in KRaft mode, and 3 is down. The result has followed the log up to the deletion of topic `t`,
    /// and the image is the one after that, which ends at 20.
    fn before_deletion() -> (DeletedTopics, MetadataImage) {
        let brokers =
            [(1, true, false), (2, false, false), (3, true, true)].map(|(id, is_migrating_zk_broker, fenced)| {
                RegisterBrokerRecord { broker_id: NodeId(id), is_migrating_zk_broker, fenced, ..Default::default() }
                    .into()
            });
        let records = [&brokers[..], &topic("t", OLD, 4), &[ZkMigrationState::Migration.to_record().into()]].concat();
        let (deleted, before) = (DeletedTopics::default(), apply(&MetadataImage::empty(), &records, 10));
        deleted.follow(&before);
        assert!(!deleted.is_being_deleted("t", &before));
        (deleted, apply(&before, &[RemoveTopicRecord { topic_id: OLD, ..Default::default() }.into()], 20))
    }

    #[test]
    fn a_name_is_taken_until_each_live_replica_in_zookeeper_mode_has_answered() {
        let (deleted, image) = before_deletion();
        assert!(deleted.is_being_deleted("t", &image), "nobody was told yet");
        deleted.follow(&image);
        for (answered, is_taken) in [(None, true), (Some(19), true), (Some(20), false)] {
            let is_waiting = deleted.confirm(&answered.map(|end| (NodeId(1), Offset(end))).into_iter().collect());
            assert_eq!([is_waiting, deleted.is_being_deleted("t", &image)], [is_taken; 2], "{answered:?}");
            assert!(!deleted.is_being_deleted("u", &image));
        }
    }

    #[test]
    fn until_the_finalization_a_new_topic_begins_above_the_epochs_of_its_namesake() {
        let (deleted, image) = before_deletion();
        let check = |name, epoch| {
            let mut records = topic(name, NEW, 0);
            deleted.raise_leader_epochs(&mut records, &image);
            assert_eq!(records, topic(name, NEW, epoch));
        };
        check("t", 5);
        deleted.follow(&image);
        deleted.confirm(&[(NodeId(1), Offset(20))].into());
        check("t", 5);
        check("u", 0);

        let [created, mut added] = topic("t", NEW, 0);
        deleted.raise_leader_epochs([&mut added], &apply(&image, &[created], 30));
        assert_eq!(added, topic("t", NEW, 5)[1], "a partition that is added later");
        deleted.follow(&apply(&image, &[ZkMigrationState::PostMigration.to_record().into()], 40));
        check("t", 0);
    }
}
