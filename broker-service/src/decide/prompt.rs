//! How to make a broker in ZooKeeper mode send its controller a request to change an ISR.
//!
//! A broker remembers the address of the controller that it last asked, and looks for another one only if that address
//! does not respond, or responds that it is not the controller. A broker that used to be the controller, but now runs
//! in KRaft mode, does neither: the leader would keep asking it, and its ISRs would never grow again
//! (`NodeToControllerRequestThread.handleResponse`).

use std::collections::{BTreeMap, BTreeSet};

use metadata_core::id::NodeId;
use metadata_core::image::{ConfigResource, MetadataImage, PartitionRegistration, TopicPartition};
use metadata_core::record::MetadataRecord;

use super::elections::ClusterFitness;
use super::partition::PartitionChange;

const MIN_ISR: &str = "min.insync.replicas";

/// The changes that make brokers ask for an ISR.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Prompts {
    /// One change for each broker: it removes replicas from an ISR that the broker leads, and the broker at once asks
    /// to have them back. A broker that leads no shared partition first becomes the leader of one.
    pub records: BTreeMap<NodeId, MetadataRecord>,
    /// Brokers without an ISR to ask for: no live broker has another replica of any of their partitions.
    pub share_nothing: BTreeSet<NodeId>,
}

/// Decides how to make each of these brokers ask. A broker in neither part of the result has to wait: its partitions
/// are being reassigned, are used for another broker now, or have no other in-sync replica at the moment.
pub fn prompts(fitness: &ClusterFitness<'_>, brokers: &BTreeSet<NodeId>) -> Prompts {
    let image = fitness.image;
    let mut best: BTreeMap<NodeId, Prompt<'_>> = BTreeMap::new();
    let mut share_nothing = brokers.clone();
    let is_alive = |id: &NodeId| image.cluster().broker(*id).is_some_and(|broker| !broker.fenced);
    // The search ends for a broker as soon as a partition is found that does no harm as far as the log shows. It begins
    // where most replicas are, because the brokers' files may ask for more in-sync replicas than the log does.
    let mut searching = brokers.clone();
    let topics = image.topics();
    let partitions = topics.tally().topics_most_replicated_first().flat_map(|topic_id| {
        topics.partitions(topic_id).map(move |(partition, now)| (TopicPartition { topic_id, partition }, now))
    });
    for (place, now) in partitions {
        if searching.is_empty() && share_nothing.is_empty() {
            break;
        }
        if !share_nothing.is_empty() && now.replicas.iter().filter(|id| is_alive(id)).count() > 1 {
            share_nothing.retain(|id| !now.replicas.contains(id));
        }
        if now.leader.is_none() || now.isr.len() < 2 {
            continue;
        }
        let in_sync: Vec<NodeId> = now.isr.iter().copied().filter(|id| searching.contains(id)).collect();
        if now.is_being_reassigned() || in_sync.is_empty() {
            continue;
        }
        let needed = needed(image, place);
        for id in in_sync {
            let Some(prompt) = Prompt::of(id, place, now, needed) else { continue };
            if prompt.is_harmless() {
                searching.remove(&id);
            }
            if best.get(&id).is_none_or(|best| best.hurts_more_than(&prompt)) {
                best.insert(id, prompt);
            }
        }
    }
    let mut taken = BTreeSet::new();
    let free = best.into_iter().filter(|(_, prompt)| taken.insert(prompt.place));
    let records = free.filter_map(|(id, prompt)| Some((id, prompt.record(fitness)?))).collect();
    Prompts { records, share_nothing }
}

struct Prompt<'a> {
    place: TopicPartition,
    now: &'a PartitionRegistration,
    /// The ISR for the moment.
    isr: Vec<NodeId>,
    leads: bool,
    /// How many of them writers don't need, as far as the log shows.
    spare: i64,
}

impl<'a> Prompt<'a> {
    fn of(id: NodeId, place: TopicPartition, now: &'a PartitionRegistration, needed: i64) -> Option<Self> {
        let leads = now.leader == Some(id);
        let isr: Vec<NodeId> = if leads {
            let out = now.isr.iter().rev().copied().find(|other| *other != id)?;
            now.isr.iter().copied().filter(|other| *other != out).collect()
        } else {
            // The first in-sync replica becomes leader, which must be this broker.
            let behind = now.replicas.iter().skip_while(|replica| **replica != id);
            behind.copied().filter(|other| now.isr.contains(other) && now.leader != Some(*other)).collect()
        };
        let spare = i64::try_from(isr.len()).unwrap_or(i64::MAX) - needed;
        Some(Self { place, now, isr, leads, spare })
    }

    /// Whether it moves no leader, and leaves writers a replica to spare. That one is needed if the brokers' files, which
    /// the log does not have, ask for two in-sync replicas.
    fn is_harmless(&self) -> bool {
        self.leads && self.spare > 0
    }

    /// Whether it would block writers, or move a leader, where the other would not.
    fn hurts_more_than(&self, other: &Self) -> bool {
        (self.leads, self.spare) < (other.leads, other.spare)
    }

    fn record(self, fitness: &ClusterFitness<'_>) -> Option<MetadataRecord> {
        let may = fitness.of_partition(self.now);
        let mut change = PartitionChange::of(self.place, self.now, &may);
        change.isr = self.isr;
        change.raise_epoch_for_old_brokers = true;
        change.build().map(MetadataRecord::from)
    }
}

/// How many in-sync replicas writers need, as far as the log shows.
fn needed(image: &MetadataImage, place: TopicPartition) -> i64 {
    let topic = image.topics().name(place.topic_id).map(|name| ConfigResource::topic(name.as_ref()));
    let said = |resource: ConfigResource| image.config(&resource)?.get(MIN_ISR)?.parse::<i64>().ok();
    topic.and_then(said).or_else(|| said(ConfigResource::broker(None))).unwrap_or(1)
}

#[cfg(test)]
mod tests {
    use metadata_core::id::TopicId;
    use metadata_core::record::{PartitionRecord, TopicRecord, ZkMigrationState};
    use metadata_core::uuid::Uuid;

    use super::*;
    use crate::decide::testkit::{broker, found, ids, image, partition};

    #[test]
    fn each_broker_that_shares_a_partition_is_prompted_where_it_hurts_least() {
        let brokers = (1..=8).map(|id| broker(id).into());
        let partitions = [
            partition(0, &[1, 2], &[1, 2], 1),
            partition(1, &[1, 2, 3], &[3, 2, 1], 1),
            partition(2, &[2, 3], &[2], 2),
            partition(3, &[3, 1, 2], &[3, 1, 2], 3),
            partition(4, &[4], &[4], 4),
            partition(5, &[1, 5, 6], &[1, 5, 6], 1),
            partition(6, &[7, 8], &[7], 7),
        ];
        let image = image(ZkMigrationState::Migration, brokers.chain(partitions.map(Into::into)));
        let fitness = ClusterFitness { image: &image, in_zookeeper: None };
        /// The broker, its partition, the new leader, and the new ISR.
        type Prompted = (i32, i32, i32, Vec<NodeId>);
        let prompted = |wanted: &[i32]| -> Vec<Prompted> {
            let wanted = ids(wanted).into_iter().collect();
            let told = prompts(&fitness, &wanted).records.into_iter().map(|(id, record)| {
                let MetadataRecord::PartitionChange(change) = record else { panic!("{record:?}") };
                let now = found(&image, change.partition_id.0);
                let then = now.merge(&change).unwrap();
                assert_eq!(then.leader_epoch.0, now.leader_epoch.0 + 1, "it reacts to nothing else");
                assert!(then.isr.len() < now.isr.len() && then.isr.contains(&id));
                (id.0, change.partition_id.0, then.leader.unwrap().0, then.isr.to_vec())
            });
            told.collect()
        };
        let rows: [(&str, &[i32], Vec<Prompted>); 5] = [
            ("where most are in sync", &[1], vec![(1, 1, 1, ids(&[3, 1]))]),
            ("one that leads alone leads another for a while", &[2], vec![(2, 1, 2, ids(&[2, 3]))]),
            ("one that shares nothing has nothing to ask for", &[4], vec![]),
            ("one that leads nothing comes to lead", &[6], vec![(6, 5, 6, ids(&[6]))]),
            ("one change for a partition at a time", &[5, 6], vec![(5, 5, 5, ids(&[5, 6]))]),
        ];
        for (what, wanted, expected) in rows {
            assert_eq!(prompted(wanted), expected, "{what}");
        }
        assert_eq!(prompted(&[1, 3, 4]).len(), 2, "both of those that lead something shared, at once");
        let alone_for_now = prompts(&fitness, &ids(&[7]).into_iter().collect());
        assert_eq!(alone_for_now, Prompts::default(), "it will have an ISR to ask for");
        assert_eq!(
            prompts(&fitness, &ids(&[1, 4]).into_iter().collect()).share_nothing,
            ids(&[4]).into_iter().collect()
        );
    }

    /// With `min.insync.replicas=3` in the brokers' files, writers to the partition with three replicas would pause.
    #[test]
    fn a_topic_with_five_replicas_is_taken_before_one_with_three_whichever_has_the_lower_id() {
        for topic_id in [6, 8].map(|most| TopicId(Uuid::from_u64_pair(most, 1))) {
            let five = [1, 2, 3, 4, 5];
            let topics: [MetadataRecord; 3] = [
                partition(0, &[1, 2, 3], &[1, 2, 3], 1).into(),
                TopicRecord { name: "wide".into(), topic_id, ..TopicRecord::default() }.into(),
                PartitionRecord { topic_id, ..partition(0, &five, &five, 1) }.into(),
            ];
            let image = image(ZkMigrationState::Migration, five.map(|id| broker(id).into()).into_iter().chain(topics));
            let found = prompts(&ClusterFitness { image: &image, in_zookeeper: None }, &[NodeId(1)].into());
            let MetadataRecord::PartitionChange(change) = &found.records[&NodeId(1)] else { panic!("{found:?}") };
            assert_eq!(change.topic_id, topic_id);
        }
    }
}
