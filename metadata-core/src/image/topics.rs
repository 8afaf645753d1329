//! Topics and their partitions.

use std::ops::RangeInclusive;
use std::sync::Arc;

use imbl::OrdMap;
use imbl::ordmap::DiffItem;

use super::RecordConflict;
use super::partition::PartitionRegistration;
use super::tally::PartitionTally;
use crate::id::{PartitionId, TopicId};

/// The key of a partition in the image: by topic id, then by number.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TopicPartition {
    /// The topic.
    pub topic_id: TopicId,
    /// The partition in it.
    pub partition: PartitionId,
}

/// The longest name of a new topic, in characters, inclusive (`Topic.validate`), because a partition's number is appended to it
/// for the name of a directory. An image may have longer names, which old brokers accepted.
#[doc(hidden)]
pub const TOPIC_NAME_LENGTH_MAX: usize = 249;

/// All topics, by id and by name. One flat map holds the partitions, so that changing one costs O(log n), and two
/// images share all the rest.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct TopicsImage {
    names: OrdMap<TopicId, Arc<str>>,
    ids: OrdMap<Arc<str>, TopicId>,
    partitions: OrdMap<TopicPartition, Arc<PartitionRegistration>>,
    tally: PartitionTally,
}

fn partition_key_range(topic_id: TopicId) -> RangeInclusive<TopicPartition> {
    TopicPartition { topic_id, partition: PartitionId(i32::MIN) }..=TopicPartition {
        topic_id,
        partition: PartitionId(i32::MAX),
    }
}

impl TopicsImage {
    /// How many topics there are.
    pub fn len(&self) -> usize {
        self.names.len()
    }

    /// Whether there is no topic.
    pub fn is_empty(&self) -> bool {
        self.names.is_empty()
    }

    /// How many partitions all topics have together.
    pub fn partition_count(&self) -> usize {
        self.partitions.len()
    }

    /// The id of the topic with this name.
    pub fn id(&self, name: &str) -> Option<TopicId> {
        self.ids.get(name).copied()
    }

    /// The name of the topic with this id.
    pub fn name(&self, id: TopicId) -> Option<&Arc<str>> {
        self.names.get(&id)
    }

    /// Id and name of each topic, in the order of the ids.
    pub fn iter(&self) -> impl Iterator<Item = (TopicId, &Arc<str>)> {
        self.names.iter().map(|(id, name)| (*id, name))
    }

    /// Name and id of each topic, in the order of the names (of their UTF-8 bytes).
    pub fn iter_by_name(&self) -> impl Iterator<Item = (&Arc<str>, TopicId)> {
        self.ids.iter().map(|(name, id)| (name, *id))
    }

    /// One partition.
    pub fn partition(&self, topic_id: TopicId, partition: PartitionId) -> Option<&Arc<PartitionRegistration>> {
        self.partitions.get(&TopicPartition { topic_id, partition })
    }

    /// The partitions of a topic, in the order of their numbers.
    pub fn partitions(&self, topic_id: TopicId) -> impl Iterator<Item = (PartitionId, &Arc<PartitionRegistration>)> {
        self.partitions.range(partition_key_range(topic_id)).map(|(key, registration)| (key.partition, registration))
    }

    /// Every partition, by topic id and number.
    pub fn all_partitions(&self) -> impl Iterator<Item = (TopicPartition, &Arc<PartitionRegistration>)> {
        self.partitions.iter().map(|(key, registration)| (*key, registration))
    }

    /// Statistics over all partitions. They are kept up to date, so reading them is cheap.
    #[doc(hidden)]
    pub fn tally(&self) -> &PartitionTally {
        &self.tally
    }

    /// The name map, for a cheap difference between two images, because they share what is equal.
    #[doc(hidden)]
    pub fn names(&self) -> &OrdMap<TopicId, Arc<str>> {
        &self.names
    }

    /// The partition map, for a cheap difference between two images, because they share what is equal.
    #[doc(hidden)]
    pub fn partition_map(&self) -> &OrdMap<TopicPartition, Arc<PartitionRegistration>> {
        &self.partitions
    }

    /// The partitions that were added, changed or removed since `before`. This is cheap, because it skips what the two
    /// images share.
    pub fn partitions_changed_since<'a>(&'a self, before: &'a Self) -> impl Iterator<Item = TopicPartition> {
        before.partitions.diff(&self.partitions).map(|item| match item {
            DiffItem::Add(key, _) | DiffItem::Remove(key, _) | DiffItem::Update { new: (key, _), .. } => *key,
        })
    }

    pub(super) fn insert(&mut self, id: TopicId, name: &str) -> Result<(), RecordConflict> {
        if let Some(other) = self.id(name).filter(|other| *other != id) {
            return Err(RecordConflict::TopicExists(name.to_owned(), other));
        }
        if let Some(previous) = self.name(id).cloned() {
            // The same id again resets the topic, as in Kafka's TopicsDelta.
            self.ids.remove(&previous);
            self.remove_partitions(id);
        }
        let name: Arc<str> = name.into();
        self.names.insert(id, Arc::clone(&name));
        self.ids.insert(name, id);
        Ok(())
    }

    pub(super) fn remove(&mut self, id: TopicId) -> Option<Arc<str>> {
        let name = self.names.remove(&id)?;
        self.ids.remove(&name);
        self.remove_partitions(id);
        Some(name)
    }

    pub(super) fn set_partition(&mut self, key: TopicPartition, registration: PartitionRegistration) {
        let after = Arc::new(registration);
        let before = self.partitions.insert(key, Arc::clone(&after));
        self.tally.apply_change(key, before.as_deref(), Some(&after));
    }

    fn remove_partitions(&mut self, id: TopicId) {
        let keys: Vec<TopicPartition> = self.partitions.range(partition_key_range(id)).map(|(key, _)| *key).collect();
        for key in keys {
            let before = self.partitions.remove(&key);
            self.tally.apply_change(key, before.as_deref(), None);
        }
    }
}
