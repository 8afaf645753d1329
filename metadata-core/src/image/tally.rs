//! Statistics over all partitions that are needed often, for example before each restart of a broker. A walk over a million
//! partitions takes a second, so the answers are updated with each change instead.

use imbl::{OrdMap, OrdSet};

use super::partition::PartitionRegistration;
use super::topics::TopicPartition;
use crate::id::{NodeId, TopicId};

/// A summary of all partitions of an image. It depends only on what they are, not on how they came to be.
#[derive(Debug, Clone, Default, PartialEq)]
#[doc(hidden)]
pub struct PartitionTally {
    /// How many replicas each broker has.
    replicas: KeyCounts<NodeId>,
    /// How many partitions each broker leads.
    leaders: KeyCounts<NodeId>,
    /// How many ISRs each broker is in, counting only partitions that have a leader.
    in_sync: KeyCounts<NodeId>,
    /// How many partitions there are for each pair of replica count and topic.
    sizes: KeyCounts<(usize, TopicId)>,
    /// The partitions that have no leader, are being reassigned, or are under-replicated.
    unsettled: OrdSet<TopicPartition>,
    /// How many partitions are not led by their first replica.
    not_preferred: usize,
    /// For each broker, the partitions whose replica is in a failed log directory.
    lost: OrdMap<NodeId, OrdSet<TopicPartition>>,
}

impl PartitionTally {
    /// The brokers that have replicas, by id.
    pub fn brokers(&self) -> impl Iterator<Item = NodeId> {
        self.replicas.0.keys().copied()
    }

    /// How many partitions a broker leads.
    pub fn leader_count(&self, broker: NodeId) -> usize {
        self.leaders.0.get(&broker).copied().unwrap_or_default()
    }

    /// How many ISRs a broker is in. Partitions without a leader don't count, because they keep their last ISR even if
    /// its members are down.
    pub fn in_sync_count(&self, broker: NodeId) -> usize {
        self.in_sync.0.get(&broker).copied().unwrap_or_default()
    }

    /// The topics that have a partition with at most this many replicas. A topic may come several times.
    pub fn topics_with_replicas(&self, max_inclusive: usize) -> impl Iterator<Item = TopicId> {
        self.sizes.0.keys().take_while(move |(size, _)| *size <= max_inclusive).map(|(_, topic)| *topic)
    }

    /// All topics, beginning with those whose partitions have the most replicas. A topic may come several times.
    pub fn topics_most_replicated_first(&self) -> impl Iterator<Item = TopicId> {
        self.sizes.0.keys().rev().map(|(_, topic)| *topic)
    }

    /// The partitions that have no leader, are being reassigned, or are under-replicated, by topic id and number.
    pub fn unsettled(&self) -> impl Iterator<Item = TopicPartition> {
        self.unsettled.iter().copied()
    }

    /// How many partitions are not led by their first replica.
    pub fn non_preferred_leader_count(&self) -> usize {
        self.not_preferred
    }

    /// The partitions whose replica on this broker is in a log directory that has failed (`DirectoryId::LOST`).
    pub fn lost_replicas(&self, broker: NodeId) -> impl Iterator<Item = TopicPartition> {
        self.lost.get(&broker).into_iter().flatten().copied()
    }

    /// Updates the statistics for the change of one partition. `None` means that the partition does not exist.
    pub(super) fn apply_change(
        &mut self,
        key: TopicPartition,
        before: Option<&PartitionRegistration>,
        after: Option<&PartitionRegistration>,
    ) {
        self.replicas.replace_all(replicas(before), replicas(after));
        self.in_sync.replace_all(isr_with_leader(before), isr_with_leader(after));
        let leader = |partition: &PartitionRegistration| partition.leader;
        self.leaders.replace(before.and_then(leader), after.and_then(leader));
        let size = |partition: &PartitionRegistration| (partition.replicas.len(), key.topic_id);
        self.sizes.replace(before.map(size), after.map(size));

        let was_unsettled = before.is_some_and(is_unsettled);
        let is_now_unsettled = after.is_some_and(is_unsettled);
        if is_now_unsettled && !was_unsettled {
            self.unsettled.insert(key);
        } else if was_unsettled && !is_now_unsettled {
            self.unsettled.remove(&key);
        }

        for broker in before.into_iter().flat_map(PartitionRegistration::lost_replicas) {
            if let Some(lost) = self.lost.get_mut(&broker) {
                lost.remove(&key);
                if lost.is_empty() {
                    self.lost.remove(&broker);
                }
            }
        }
        for broker in after.into_iter().flat_map(PartitionRegistration::lost_replicas) {
            self.lost.entry(broker).or_default().insert(key);
        }

        let not_preferred = |partition: &PartitionRegistration| partition.leader != partition.replicas.first().copied();
        if after.is_some_and(not_preferred) {
            self.not_preferred += 1;
        }
        if before.is_some_and(not_preferred) {
            self.not_preferred -= 1;
        }
    }
}

fn replicas(partition: Option<&PartitionRegistration>) -> &[NodeId] {
    match partition {
        Some(partition) => &partition.replicas,
        None => &[],
    }
}

/// The ISR; empty unless the partition has a leader.
fn isr_with_leader(partition: Option<&PartitionRegistration>) -> &[NodeId] {
    match partition {
        Some(partition) if partition.leader.is_some() => &partition.isr,
        _ => &[],
    }
}

fn is_unsettled(partition: &PartitionRegistration) -> bool {
    partition.leader.is_none() || partition.is_being_reassigned() || partition.isr.len() < partition.replicas.len()
}

/// How often each key occurs; keys with a count of 0 are removed.
#[derive(Debug, Clone, PartialEq)]
struct KeyCounts<K: Ord>(OrdMap<K, usize>);

impl<K: Ord> Default for KeyCounts<K> {
    fn default() -> Self {
        Self(OrdMap::new())
    }
}

impl<K: Ord + Copy> KeyCounts<K> {
    fn replace_all(&mut self, old: &[K], new: &[K]) {
        if old == new {
            return;
        }
        for key in old {
            self.replace(Some(*key), None);
        }
        for key in new {
            self.replace(None, Some(*key));
        }
    }

    fn replace(&mut self, old: Option<K>, new: Option<K>) {
        if old == new {
            return;
        }
        if let Some(old) = old {
            match self.0.get_mut(&old) {
                Some(count @ 2..) => *count -= 1,
                _ => drop(self.0.remove(&old)),
            }
        }
        if let Some(new) = new {
            match self.0.get_mut(&new) {
                Some(count) => *count += 1,
                None => drop(self.0.insert(new, 1)),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;
    use proptest::sample::subsequence;

    use super::super::TopicsImage;
    use super::*;
    use crate::id::{DirectoryId, PartitionId};
    use crate::record::PartitionRecord;
    use crate::uuid::Uuid;

    /// A topic, and one of its partitions as it is from now on; without one the topic is deleted.
    fn change() -> impl Strategy<Value = (u64, Option<PartitionRecord>)> {
        let ids = |sizes| subsequence((0..4).map(NodeId).collect::<Vec<_>>(), sizes).prop_shuffle();
        let partition = (0..3, ids(1..=3), 0..4_usize, -1..4, ids(0..=1), ids(0..=2)).prop_map(
            |(number, replicas, in_sync, leader, adding_replicas, lost)| PartitionRecord {
                directories: replicas
                    .iter()
                    .map(|id| if lost.contains(id) { DirectoryId::LOST } else { DirectoryId::MIGRATING })
                    .collect(),
                partition_id: PartitionId(number),
                isr: replicas.iter().copied().take(in_sync).collect(),
                replicas,
                leader: NodeId(leader),
                adding_replicas,
                ..PartitionRecord::default()
            },
        );
        (1..4_u64, proptest::option::weighted(0.9, partition))
    }

    proptest! {
        #[test]
        fn after_any_history_the_tally_says_what_a_walk_finds(changes in proptest::collection::vec(change(), 0..40)) {
            let mut topics = TopicsImage::default();
            for (topic, record) in changes {
                let topic_id = TopicId(Uuid::from_u64_pair(1, topic));
                let Some(record) = record else {
                    topics.remove(topic_id);
                    continue;
                };
                if topics.name(topic_id).is_none() {
                    topics.insert(topic_id, &topic.to_string()).unwrap();
                }
                let key = TopicPartition { topic_id, partition: record.partition_id };
                topics.set_partition(key, PartitionRegistration::from_record(&record).unwrap());
            }
            let tally = topics.tally();
            let all = || topics.all_partitions();
            let brokers: BTreeSet<_> = all().flat_map(|(_, partition)| partition.replicas.iter().copied()).collect();
            prop_assert!(tally.brokers().eq(brokers));
            prop_assert!(tally.unsettled().eq(all().filter(|(_, partition)| is_unsettled(partition)).map(|(key, _)| key)));
            let not_preferred = all().filter(|(_, partition)| partition.leader != Some(partition.replicas[0]));
            prop_assert_eq!(tally.non_preferred_leader_count(), not_preferred.count());
            for n in 0..4_u8 {
                let id = NodeId(n.into());
                let size = usize::from(n);
                let led = all().filter(|(_, partition)| partition.leader == Some(id));
                prop_assert_eq!(tally.leader_count(id), led.count());
                let in_sync = all().filter(|(_, partition)| partition.leader.is_some() && partition.isr.contains(&id));
                prop_assert_eq!(tally.in_sync_count(id), in_sync.count());
                let lost = all().filter(|(_, partition)| partition.lost_replicas().any(|lost| lost == id));
                prop_assert!(tally.lost_replicas(id).eq(lost.map(|(key, _)| key)));
                let small = all().filter(|(_, partition)| partition.replicas.len() <= size).map(|(key, _)| key.topic_id);
                prop_assert_eq!(tally.topics_with_replicas(size).collect::<BTreeSet<_>>(), small.collect::<BTreeSet<_>>());
            }
            let sizes: BTreeSet<_> = all().map(|(key, partition)| (partition.replicas.len(), key.topic_id)).collect();
            prop_assert!(tally.topics_most_replicated_first().eq(sizes.into_iter().rev().map(|(_, topic)| topic)));
            let mut anew = PartitionTally::default();
            for (key, partition) in all() {
                anew.apply_change(key, None, Some(partition));
            }
            prop_assert_eq!(tally, &anew);
        }
    }
}
