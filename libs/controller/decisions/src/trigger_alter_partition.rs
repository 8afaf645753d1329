//! How to make a broker in ZooKeeper mode send its controller a request to change an ISR, without harm to clients.
//!
//! A broker remembers the address of the controller that it last asked, and looks for another one only if that address
//! does not respond, or responds that it is not the controller (`NodeToControllerRequestThread.handleResponse`). A
//! former controller that was restarted into KRaft mode does neither. A partition leader would keep asking it, and that
//! leader's ISRs would never grow again. So no broker may be restarted before all others have asked the new controller.
//!
//! A leader asks only if a follower that keeps up is missing from an ISR, or one in an ISR lags
//! (`Partition.maybeExpandIsr`, `maybeShrinkIsr`).
//!
//! A *prompt* is a change of metadata that gives the leader such a reason to ask:
//!
//! | the broker | its prompt |
//! | --- | --- |
//! | leads a partition that is fully in sync, and has more replicas than its `min.insync.replicas`, and more than two | one follower leaves that ISR |
//! | leads no such partition, or its `min.insync.replicas` is unknown | it gets a partition of a new, empty topic, whose follower is not in the ISR yet |
//!
//! No leader moves. The topic is only the second choice, because clients and monitoring can see it.

use std::collections::{BTreeMap, BTreeSet};

use metadata_core::id::{LeaderEpoch, NodeId, PartitionEpoch, PartitionId, TopicId};
use metadata_core::image::{ConfigResource, MetadataImage, PartitionRegistration, TopicPartition};
use metadata_core::proof_topics::{PROOF_TOPIC_PREFIX, proof_topics};
use metadata_core::record::{MetadataRecord, PartitionRecord, RemoveTopicRecord, TopicRecord};

use super::ControllerResult;
use super::elections::ClusterFitness;
use super::partition::{PartitionChangeBuilder, new_directories};

/// How many replicas must be in sync for a write with `acks=all`: a config of topics and of brokers.
pub const MIN_INSYNC_REPLICAS: &str = "min.insync.replicas";

/// The fewest replicas that a prompt leaves in an ISR, whatever `min.insync.replicas` allows. With one, a failure of the
/// leader at that moment would take the partition offline, and its newest messages would have no second copy.
const IN_SYNC_MIN: usize = 2;

/// Decides how to prompt `brokers`, by the table above. The answer has the brokers that are prompted; the others have
/// to wait until another broker can be their follower.
///
/// `brokers` maps each broker to the `min.insync.replicas` that it reports for itself, if any. Only `followers` are
/// left out of an ISR, so they must be brokers that fetch as soon as they are told to. `topic_id` must be unused.
pub fn plan_isr_prompts(
    fitness: &ClusterFitness<'_>,
    brokers: &BTreeMap<NodeId, Option<usize>>,
    followers: &BTreeSet<NodeId>,
    topic_id: TopicId,
) -> ControllerResult<BTreeSet<NodeId>> {
    let topics = fitness.image.topics();
    let mut decided = ControllerResult::answer(BTreeSet::new());

    // The brokers for which no suitable partition has been found yet, each with its own `min.insync.replicas`.
    let mut searching: BTreeMap<NodeId, usize> = brokers.iter().filter_map(|(id, min)| Some((*id, (*min)?))).collect();
    // Partitions with many replicas are the most likely to keep one to spare.
    let partitions = topics.tally().topics_most_replicated_first().flat_map(|topic_id| {
        topics.partitions(topic_id).map(move |(partition, now)| (TopicPartition { topic_id, partition }, now))
    });

    for (place, now) in partitions {
        if searching.is_empty() {
            break;
        }
        let Some((&leader, &of_broker)) = now.leader.and_then(|leader| searching.get_key_value(&leader)) else {
            continue;
        };
        let has_spare = min_in_sync(fitness.image, place.topic_id, of_broker)
            .is_some_and(|min| now.isr.len() > min.max(IN_SYNC_MIN));
        if has_spare && let Some(record) = shrink_isr(fitness, place, now, followers) {
            searching.remove(&leader);
            decided.answer.insert(leader);
            decided.records.push(record);
        }
    }

    let unprompted = brokers.keys().filter(|id| !decided.answer.contains(id));
    // Each leader is followed by the broker with the next id, so that the replicas are spread over all brokers.
    let follower_of = |id: NodeId| followers.range(id..).chain(followers).copied().find(|other| *other != id);
    let pairs: Vec<_> = unprompted.filter_map(|id| Some((*id, follower_of(*id)?))).collect();
    decided.answer.extend(pairs.iter().map(|(leader, _)| *leader));
    decided.records.extend(create_proof_topic(fitness.image, topic_id, &pairs));
    decided
}

/// The `min.insync.replicas` of a topic, if its leader reports `of_broker` as its own setting; `None` if a config can't
/// be parsed. The default for all brokers counts too, because the leader may not have applied it yet.
fn min_in_sync(image: &MetadataImage, topic_id: TopicId, of_broker: usize) -> Option<usize> {
    let configured =
        |resource| image.config(&resource)?.get(MIN_INSYNC_REPLICAS).map(|value| value.trim().parse().ok());
    if let Some(of_topic) = configured(ConfigResource::topic(image.topics().name(topic_id)?.as_ref())) {
        return of_topic;
    }
    let cluster_default: usize = configured(ConfigResource::broker(None)).unwrap_or(Some(1))?;
    Some(of_broker.max(cluster_default))
}

/// Takes one follower out of an ISR. An ISR that already lacks a replica is left alone, so that it does not shrink
/// further if the next active controller prompts the broker again.
fn shrink_isr(
    fitness: &ClusterFitness<'_>,
    place: TopicPartition,
    current: &PartitionRegistration,
    followers: &BTreeSet<NodeId>,
) -> Option<MetadataRecord> {
    if current.is_being_reassigned() || current.isr.len() < current.replicas.len() {
        return None;
    }
    let removed = current.isr.iter().rev().find(|id| current.leader != Some(**id) && followers.contains(id))?;
    let fitness = fitness.of_partition(current);
    let mut change = PartitionChangeBuilder::of(place, current, &fitness);
    change.isr.retain(|id| id != removed);
    change.raise_epoch_for_old_brokers = true;
    change.build().filter(|change| current.leader == Some(change.leader)).map(MetadataRecord::from)
}

/// A topic with one partition for each pair of leader and follower; nothing without a pair.
fn create_proof_topic(image: &MetadataImage, topic_id: TopicId, pairs: &[(NodeId, NodeId)]) -> Vec<MetadataRecord> {
    if pairs.is_empty() {
        return Vec::new();
    }
    let name = format!("{PROOF_TOPIC_PREFIX}{:016x}", topic_id.0.as_u64_pair().1);
    let mut records: Vec<MetadataRecord> = vec![TopicRecord { name, topic_id, ..TopicRecord::default() }.into()];
    let partitions = (0..).zip(pairs).map(|(number, &(leader, follower))| {
        let replicas = vec![leader, follower];
        MetadataRecord::from(PartitionRecord {
            partition_id: PartitionId(number),
            topic_id,
            isr: vec![leader],
            leader,
            leader_epoch: LeaderEpoch(0),
            partition_epoch: PartitionEpoch(0),
            directories: new_directories(image, &replicas),
            replicas,
            ..PartitionRecord::default()
        })
    });
    records.extend(partitions);
    records
}

/// Deletes the topics that were created for prompts, except those in which one of the `awaited` brokers has not yet
/// asked to add its follower to the ISR.
pub fn delete_proof_topics(image: &MetadataImage, awaited: &BTreeSet<NodeId>) -> ControllerResult<()> {
    let is_awaited = |current: &PartitionRegistration| {
        current.isr.len() < current.replicas.len() && current.leader.is_some_and(|leader| awaited.contains(&leader))
    };
    let done = proof_topics(image).filter(|id| !image.topics().partitions(*id).any(|(_, current)| is_awaited(current)));
    let records = done.map(|topic_id| RemoveTopicRecord { topic_id, ..RemoveTopicRecord::default() }.into());
    ControllerResult { records: records.collect(), answer: () }
}

/// The topics that the proof has created.
pub fn proof_topic_names(image: &MetadataImage) -> impl Iterator<Item = &str> {
    proof_topics(image).filter_map(|id| Some(&**image.topics().name(id)?))
}

#[cfg(test)]
mod tests {
    use metadata_core::image::ConfigResourceType;
    use metadata_core::record::{ConfigRecord, ZkMigrationState};
    use metadata_core::uuid::Uuid;

    use super::*;
    use crate::testkit::{broker, found, ids, image, partition, then};

    const PROOF: TopicId = TopicId(Uuid::from_u64_pair(3, 4));

    fn min_isr(kind: ConfigResourceType, name: &str, value: &str) -> MetadataRecord {
        let resource_name = name.to_owned();
        let value = Some(value.to_owned());
        let name = MIN_INSYNC_REPLICAS.to_owned();
        ConfigRecord { resource_type: kind.code(), resource_name, name, value, ..Default::default() }.into()
    }

    fn cluster(records: impl IntoIterator<Item = MetadataRecord>) -> MetadataImage {
        image(ZkMigrationState::Migration, (1..=3).map(|id| broker(id).into()).chain(records))
    }

    /// The image after a prompt of broker 1.
    fn prompted(before: &MetadataImage, of_broker: Option<usize>, followers: &[i32]) -> MetadataImage {
        let fitness = ClusterFitness { image: before, in_zookeeper: None };
        let decided =
            plan_isr_prompts(&fitness, &[(NodeId(1), of_broker)].into(), &ids(followers).into_iter().collect(), PROOF);
        assert_eq!(decided.answer.is_empty(), decided.records.is_empty());
        then(before, &decided.records)
    }

    #[test]
    fn a_prompt_moves_no_leader_and_takes_no_isr_below_its_minimum() {
        let of_topic = |value| Some(min_isr(ConfigResourceType::Topic, "orders", value));
        let of_all = |value| Some(min_isr(ConfigResourceType::Broker, "", value));
        let full = || partition(0, &[1, 2, 3], &[1, 2, 3], 1);
        let all = &[1, 2, 3][..];
        // The partition, a config, the broker's own minimum, the followers, the ISR afterwards, and whether a topic is
        // made.
        type Row<'a> = (&'a str, PartitionRecord, Option<MetadataRecord>, Option<usize>, &'a [i32], &'a [i32], bool);
        let rows: [Row<'_>; 13] = [
            ("one to spare", full(), None, Some(2), all, &[1, 2], false),
            ("the broker needs all", full(), None, Some(3), all, all, true),
            ("the topic needs all", full(), of_topic("3"), Some(1), all, all, true),
            ("the topic needs fewer than the broker", full(), of_topic("2"), Some(3), all, &[1, 2], false),
            ("all brokers need all", full(), of_all("3"), Some(1), all, all, true),
            ("a config can't be read", full(), of_topic("many"), Some(1), all, all, true),
            ("the broker's minimum is unknown", full(), None, None, all, all, true),
            ("two replicas, and two are needed", partition(0, &[1, 2], &[1, 2], 1), None, Some(2), all, &[1, 2], true),
            ("two replicas, and one is needed", partition(0, &[1, 2], &[1, 2], 1), None, Some(1), all, &[1, 2], true),
            ("an earlier prompt was not undone", partition(0, all, &[1, 2], 1), None, Some(1), all, &[1, 2], true),
            ("it leads nothing", partition(0, all, all, 2), None, Some(1), all, all, true),
            ("broker 3 might not come back", full(), None, Some(2), &[1, 2], &[1, 3], false),
            ("no follower yet", full(), None, Some(2), &[1], all, false),
        ];
        for (what, partition, config, of_broker, followers, isr, has_topic) in rows {
            let before = cluster(config.into_iter().chain([partition.into()]));
            let after = prompted(&before, of_broker, followers);
            let was = found(&before, 0);
            let is = found(&after, 0);
            assert_eq!((is.leader, is.isr.to_vec()), (was.leader, ids(isr)), "{what}");
            assert_eq!(is.leader_epoch > was.leader_epoch, is.isr != was.isr, "{what}: it reacts to nothing else");
            assert_eq!(proof_topics(&after).next(), has_topic.then_some(PROOF), "{what}");
        }
    }

    #[test]
    fn the_topic_of_a_prompt_stays_only_while_its_leader_is_awaited() {
        let after = prompted(&cluster([]), Some(1), &[1, 2, 3]);
        let made = after.topics().partition(PROOF, PartitionId(0)).unwrap();
        assert_eq!(
            (made.leader, made.isr.to_vec(), made.replicas.to_vec()),
            (Some(NodeId(1)), ids(&[1]), ids(&[1, 2]))
        );
        let left = |awaited: &[i32]| {
            let deleted = delete_proof_topics(&after, &ids(awaited).into_iter().collect());
            then(&after, &deleted.records).topics().len()
        };
        assert_eq!([left(&[1]), left(&[2]), left(&[])], [2, 1, 1], "and `orders` stays in any case");
    }
}
