//! Finds which brokers may be restarted now, from the metadata alone.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};

use checks::{MinInSync, list_throttled_topics, without_spare_replica};
use control_protocol::roll::{
    PartitionSample, ReplicaSync, RollBroker, RollObstacle, RollPlace, RollQuestion, RollReport,
};
use decisions::trigger_alter_partition::proof_topic_names;
use diagnostics::Code;
use metadata_core::id::NodeId;
use metadata_core::image::{BrokerRegistration, MetadataImage, TopicPartition};

use super::schedule::choose_restart_group;

/// Judges the present metadata. `alive` are the brokers in `/brokers/ids`.
pub fn report_roll(
    image: &MetadataImage,
    alive: impl IntoIterator<Item = NodeId>,
    question: &RollQuestion,
) -> RollReport {
    report_roll_leaving_out(image, alive, question, &BTreeSet::new())
}

/// Like [`report_roll`], after a `takeover` that has left out the brokers in `left_out`. The roll no longer waits for
/// one of them if it is gone and its replicas were moved away. Such a broker can't be unregistered yet, because only a
/// broker in KRaft mode forwards that request.
pub fn report_roll_leaving_out(
    image: &MetadataImage,
    alive: impl IntoIterator<Item = NodeId>,
    question: &RollQuestion,
    left_out: &BTreeSet<NodeId>,
) -> RollReport {
    let alive: BTreeSet<NodeId> = alive.into_iter().collect();
    let mut report = locate_brokers(image, &alive, left_out);
    for id in list_lagging_brokers(image) {
        report.broker_mut(id).sync = ReplicaSync::OutOfSync;
    }

    let mut partitions = BlockingPartitions::of(image, question);
    for (id, broker) in &mut report.brokers {
        if broker.place.is_remaining() {
            broker.unavailable = partitions.by_broker.remove(id);
        }
    }
    report.cluster_obstacles.extend(partitions.into_obstacles());
    let proof_topics = proof_topic_names(image).map(|name| RollObstacle::ProofTopicUndeleted(name.to_owned()));
    report.cluster_obstacles.extend(proof_topics);

    let candidates: Vec<NodeId> = report.list_ready().into_iter().filter(|id| question.is_about(*id)).collect();
    let rack = |id| image.cluster().broker(id).and_then(|broker| broker.rack.as_deref());
    let min_in_sync = MinInSync::of(image, question.min_in_sync);
    report.next_group.extend(choose_restart_group(image, rack, &min_in_sync, &candidates, question.at_once));
    report
}

/// A report with the place of each broker, and an obstacle for each that is missing.
fn locate_brokers(image: &MetadataImage, alive: &BTreeSet<NodeId>, left_out: &BTreeSet<NodeId>) -> RollReport {
    let with_replicas: BTreeSet<NodeId> = image.topics().tally().brokers().collect();
    let mut report = RollReport::default();

    // A broker that was down from the beginning was never registered.
    for &id in with_replicas.difference(alive) {
        if image.cluster().broker(id).is_none() {
            report.brokers.insert(id, RollBroker { sync: ReplicaSync::OutOfSync, ..RollBroker::at(RollPlace::Away) });
            report.cluster_obstacles.push(RollObstacle::BrokerNotRunning(id));
        }
    }

    for (id, registration) in image.cluster().brokers() {
        let is_alive = alive.contains(&id);
        let is_retired = left_out.contains(&id) && !is_alive && !with_replicas.contains(&id);
        if registration.is_migrating_zk_broker && is_retired {
            continue;
        }
        let mut broker = RollBroker::at(find_place(registration, is_alive));
        if registration.fenced {
            broker.sync = ReplicaSync::OutOfSync;
            report.cluster_obstacles.push(RollObstacle::BrokerFenced(id));
        } else if registration.in_controlled_shutdown {
            broker.sync = ReplicaSync::OutOfSync;
            report.cluster_obstacles.push(RollObstacle::BrokerShuttingDown(id));
        } else if registration.is_migrating_zk_broker && !is_alive {
            report.cluster_obstacles.push(RollObstacle::BrokerLeftZooKeeper(id));
        }
        report.brokers.insert(id, broker);
    }

    if report.brokers.is_empty() {
        report.cluster_obstacles.push(RollObstacle::NoBrokerRegistered);
    }
    for id in alive {
        report.brokers.entry(*id).or_insert_with(|| RollBroker::at(RollPlace::NotRegistered));
    }
    report
}

fn find_place(registration: &BrokerRegistration, is_alive: bool) -> RollPlace {
    match (registration.is_migrating_zk_broker, registration.fenced) {
        (false, false) => RollPlace::InKraftMode,
        (false, true) => RollPlace::FencedInKraftMode,
        (true, false) => RollPlace::OnZooKeeper,
        (true, true) if is_alive => RollPlace::FencedOnZooKeeper,
        (true, true) => RollPlace::Away,
    }
}

/// The brokers with a replica that is out of sync, although its partition has a leader.
pub fn list_lagging_brokers(image: &MetadataImage) -> BTreeSet<NodeId> {
    let unsettled = image
        .topics()
        .tally()
        .unsettled()
        .filter_map(|place| image.topics().partition(place.topic_id, place.partition));

    let mut lagging = BTreeSet::new();
    for partition in unsettled.filter(|partition| partition.leader.is_some()) {
        lagging.extend(partition.replicas.iter().copied().filter(|id| !partition.isr.contains(id)));
    }
    lagging
}

/// The partitions that keep brokers from being restarted.
#[derive(Debug, Default)]
struct BlockingPartitions {
    leaderless: PartitionSample,
    moving: PartitionSample,
    behind: PartitionSample,
    throttled: PartitionSample,
    /// The partitions that can't be written, or perhaps not even read, while a broker is down.
    by_broker: BTreeMap<NodeId, PartitionSample>,
}

impl BlockingPartitions {
    fn of(image: &MetadataImage, question: &RollQuestion) -> Self {
        let topics = image.topics();
        let throttled = LazyCell::new(|| list_throttled_topics(image));
        let mut blocking = Self::default();
        for TopicPartition { topic_id, partition: number } in topics.tally().unsettled() {
            let Some(name) = topics.name(topic_id) else { continue };
            let Some(partition) = topics.partition(topic_id, number) else { continue };
            let sample = match partition.leader {
                None => &mut blocking.leaderless,
                Some(_) if partition.is_being_reassigned() => &mut blocking.moving,
                Some(_) if throttled.contains_key(&**name) => &mut blocking.throttled,
                Some(_) => &mut blocking.behind,
            };
            sample.add(|| format!("{name}-{number}"));
        }

        let without_spare = without_spare_replica(image, question.min_in_sync);
        let unaccepted = without_spare.filter(|(name, ..)| !question.accepted.covers(Code::TooFewReplicas, name));
        for (name, number, partition) in unaccepted {
            for id in &partition.replicas {
                blocking.by_broker.entry(*id).or_default().add(|| format!("{name}-{number}"));
            }
        }
        blocking
    }

    /// What a restart must wait for.
    fn into_obstacles(self) -> impl Iterator<Item = RollObstacle> {
        let obstacles = [
            self.leaderless.unless_empty().map(RollObstacle::Leaderless),
            self.moving.unless_empty().map(RollObstacle::Reassigning),
            self.behind.unless_empty().map(RollObstacle::UnderReplicated),
            self.throttled.unless_empty().map(RollObstacle::Throttled),
        ];
        obstacles.into_iter().flatten()
    }
}

#[cfg(test)]
mod tests {

    use metadata_core::id::{KRaftLeaderEpoch, Offset, PartitionId, Position, TimestampMs, TopicId};
    use metadata_core::image::MetadataDelta;
    use metadata_core::record::{
        ConfigRecord, MetadataRecord, PartitionRecord, RegisterBrokerRecord, TopicRecord, UnregisterBrokerRecord,
    };
    use metadata_core::uuid::Uuid;

    use super::*;
    use crate::roll::testkit::{describe, numbers};

    const TOPIC: TopicId = TopicId(Uuid::from_u64_pair(1, 1));

    fn broker(id: i32, migrating: bool, fenced: bool) -> MetadataRecord {
        let broker = RegisterBrokerRecord {
            broker_id: NodeId(id),
            is_migrating_zk_broker: migrating,
            fenced,
            ..Default::default()
        };
        broker.into()
    }

    fn partition(number: i32, replicas: &[i32], isr: &[i32], adding: &[i32]) -> MetadataRecord {
        let ids = |ids: &[i32]| ids.iter().copied().map(NodeId).collect::<Vec<_>>();
        let partition = PartitionRecord {
            topic_id: TOPIC,
            partition_id: PartitionId(number),
            replicas: ids(replicas),
            isr: ids(isr),
            leader: isr.first().copied().map_or(NodeId::NONE, NodeId),
            adding_replicas: ids(adding),
            ..Default::default()
        };
        partition.into()
    }

    fn at_least_in_sync(count: i32) -> MetadataRecord {
        let resource_name = "t".to_owned();
        let name = "min.insync.replicas".to_owned();
        let value = Some(count.to_string());
        ConfigRecord { resource_type: 2, resource_name, name, value, ..Default::default() }.into()
    }

    /// Broker 0 is in KRaft mode, 1 and 2 are still to be restarted.
    fn roll(changes: &[MetadataRecord]) -> RollReport {
        roll_with(changes, None)
    }

    fn roll_with(changes: &[MetadataRecord], in_files: Option<usize>) -> RollReport {
        roll_beside(&[1, 2], changes, in_files)
    }

    fn roll_beside(alive: &[i32], changes: &[MetadataRecord], in_files: Option<usize>) -> RollReport {
        roll_asked(alive, changes, &RollQuestion { min_in_sync: in_files, at_once: 9, ..RollQuestion::default() })
    }

    fn roll_asked(alive: &[i32], changes: &[MetadataRecord], question: &RollQuestion) -> RollReport {
        let mut delta = MetadataDelta::new(&MetadataImage::empty());
        let topic = TopicRecord { name: "t".to_owned(), topic_id: TOPIC, ..Default::default() };
        let all = [broker(0, false, false), broker(1, true, false), broker(2, true, false), topic.into()];
        for record in all.iter().chain([&partition(0, &[0, 1, 2], &[0, 1, 2], &[])]).chain(changes) {
            delta.replay(record).expect("a record that fits");
        }
        let image = delta.apply(Position { epoch: KRaftLeaderEpoch(1), end_offset: Offset(9) }, TimestampMs(0));
        report_roll(&image, alive.iter().copied().map(NodeId), question)
    }

    #[test]
    fn a_topic_of_the_proof_is_waited_for_and_needs_no_spare_replica() {
        let name = "__zk2kraft_proof_1".to_owned();
        let topic_id = TopicId(Uuid::from_u64_pair(1, 2));
        let replicas = vec![NodeId(1), NodeId(2)];
        let leader = NodeId(1);
        let partition = PartitionRecord { topic_id, isr: replicas.clone(), replicas, leader, ..Default::default() };
        let roll = roll_with(&[TopicRecord { name, topic_id, ..Default::default() }.into(), partition.into()], Some(2));
        assert_eq!(roll.list_unavailable(|_| true), []);
        assert_eq!(
            describe(&roll.list_obstacles()),
            ["topic __zk2kraft_proof_1, which the controllers created to test a broker, is not deleted yet"]
        );
    }

    #[test]
    fn a_broker_may_go_while_everybody_is_back_and_everything_in_sync() {
        type Row<'a> = (&'a str, Vec<MetadataRecord>, &'a [i32], &'a [&'a str]);
        let rows: Vec<Row<'_>> = vec![
            ("all is well", vec![], &[1, 2], &[]),
            ("the last one is not back", vec![broker(0, false, true)], &[], &["broker 0 is not back yet"]),
            ("it lags", vec![partition(0, &[0, 1, 2], &[1, 2], &[])], &[], &["under-replicated partitions: t-0"]),
            ("no leader", vec![partition(0, &[0, 1], &[], &[])], &[], &["partitions without a leader: t-0"]),
            ("a move", vec![partition(0, &[0, 1, 2], &[0, 1, 2], &[2])], &[], &["partitions being reassigned: t-0"]),
            (
                "many lag",
                (0..7).map(|at| partition(at, &[0, 1, 2], &[1], &[])).collect(),
                &[],
                &["under-replicated partitions: t-0, t-1, t-2, t-3, t-4 and 2 more"],
            ),
        ];
        for (what, changes, ready, reasons) in rows {
            let roll = roll(&changes);
            assert_eq!(numbers(roll.list(RollPlace::is_remaining)), [1, 2], "{what}");
            assert_eq!(numbers(roll.list_ready()), ready, "{what}");
            assert_eq!(describe(&roll.list_obstacles()), reasons, "{what}");
        }
        let done = roll(&[broker(1, false, false), broker(2, false, false)]);
        let brokers = [0, 1, 2].map(|id| (NodeId(id), RollBroker::at(RollPlace::InKraftMode))).into();
        assert_eq!(done, RollReport { brokers, ..RollReport::default() });
    }

    #[test]
    fn a_broker_is_known_by_the_log_by_brokers_ids_or_by_its_replicas() {
        use RollPlace::{Away, FencedInKraftMode, FencedOnZooKeeper, InKraftMode, NotRegistered, OnZooKeeper, Unknown};
        let unregistered: MetadataRecord = UnregisterBrokerRecord { broker_id: NodeId(2), ..Default::default() }.into();
        let alone = partition(0, &[0, 1], &[0, 1], &[]);
        type Row<'a> = (&'a str, &'a [i32], Vec<MetadataRecord>, i32, RollPlace);
        let rows: Vec<Row<'_>> = vec![
            ("restarted", &[1, 2], vec![], 0, InKraftMode),
            ("restarted, and away", &[1, 2], vec![broker(0, false, true)], 0, FencedInKraftMode),
            ("still to be restarted", &[1, 2], vec![], 1, OnZooKeeper),
            ("stopped", &[2], vec![broker(1, true, true)], 1, Away),
            ("fenced in the log, and alive", &[1, 2], vec![broker(1, true, true)], 1, FencedOnZooKeeper),
            ("only in /brokers/ids", &[1, 2, 5], vec![], 5, NotRegistered),
            ("only in /brokers/ids, with replicas", &[1, 5], vec![partition(1, &[5], &[5], &[])], 5, NotRegistered),
            ("away from the beginning", &[1, 2], vec![partition(1, &[5], &[], &[])], 5, Away),
            ("unregistered, with replicas", &[1], vec![unregistered.clone()], 2, Away),
            ("unregistered", &[1], vec![alone, unregistered], 2, Unknown),
            ("never there", &[1, 2], vec![], 77, Unknown),
        ];
        for (what, alive, changes, id, expected) in rows {
            let roll = roll_beside(alive, &changes, None);
            assert_eq!(roll.place_of(NodeId(id)), expected, "{what}");
            assert_eq!(roll.brokers.contains_key(&NodeId(id)), expected != Unknown, "{what}");
        }
    }

    #[test]
    fn what_could_not_be_written_is_told_by_the_broker() {
        let alone = roll(&[partition(1, &[1], &[1], &[])]);
        assert_eq!((numbers(alone.list_ready()), alone.list_obstacles()), (vec![2], vec![]));
        assert_eq!(
            alone.list_unavailable(|_| true)[0].to_string(),
            "while broker 1 is down, clients can't write to t-1, because there are too few replicas"
        );
        assert_eq!(numbers(roll(&[at_least_in_sync(2)]).list_ready()), [1, 2]);
        let accepted = RollQuestion { accepted: "TOO_FEW_REPLICAS:t".parse().unwrap(), ..RollQuestion::default() };
        assert_eq!(numbers(roll_asked(&[1, 2], &[partition(1, &[1], &[1], &[])], &accepted).list_ready()), [1, 2]);
        let strict = roll(&[at_least_in_sync(3)]);
        assert_eq!((strict.list_ready().len(), strict.list_unavailable(|_| true).len()), (0, 2));
        assert_eq!(roll_with(&[], Some(3)), strict, "the brokers' files count too");
        assert_eq!(
            numbers(roll_with(&[at_least_in_sync(2)], Some(3)).list_ready()),
            [1, 2],
            "but less than the topic's own config"
        );
    }
}
