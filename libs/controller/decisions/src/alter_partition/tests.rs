use metadata_core::image::MetadataImage;
use metadata_core::record::{MetadataRecord, RegisterBrokerRecord, ZkMigrationState};

use super::*;
use crate::testkit::{TOPIC, broker, found, ids, image, partition, place, then};

/// Brokers 1 to 3 are unfenced, 4 is fenced. Partition 0 is on all of them.
fn cluster() -> MetadataImage {
    let fenced = RegisterBrokerRecord { fenced: true, ..broker(4) };
    let brokers = [1, 2, 3].map(|id| MetadataRecord::from(broker(id))).into_iter().chain([fenced.into()]);
    image(ZkMigrationState::Migration, brokers.chain([partition(0, &[1, 2, 3, 4], &[1, 2], 1).into()]))
}

fn wanted(isr: &[(i32, i64)]) -> IsrChange {
    let epoch = |epoch: i64| (epoch >= 0).then_some(BrokerEpoch(epoch));
    IsrChange {
        leader_epoch: LeaderEpoch(5),
        partition_epoch: PartitionEpoch(8),
        isr: isr.iter().map(|(id, known)| (NodeId(*id), epoch(*known))).collect(),
        recovery: LeaderRecoveryState::Recovered,
    }
}

fn decided(
    image: &MetadataImage,
    from: i32,
    wanted: &[(TopicPartition, IsrChange)],
) -> ControllerResult<IsrChangeResults> {
    let fitness = ClusterFitness { image, in_zookeeper: None };
    alter_partitions(&fitness, NodeId(from), BrokerEpoch(from.into()), wanted, 3).unwrap()
}

fn outcome(image: &MetadataImage, from: i32, wanted: IsrChange) -> IsrChangeResult {
    decided(image, from, &[(place(0), wanted)]).answer.remove(0).1
}

#[test]
fn who_caught_up_is_in_sync_and_who_fell_behind_is_not() {
    let image = cluster();
    let grown = outcome(&image, 1, wanted(&[(1, 1), (2, 2), (3, 3)])).unwrap();
    assert_eq!(
        (&grown.isr[..], grown.leader_epoch, grown.partition_epoch.0),
        (&ids(&[1, 2, 3])[..], LeaderEpoch(5), 9)
    );
    let shrunk = outcome(&image, 1, wanted(&[(1, -1)])).unwrap();
    // S31: followers in ZooKeeper mode truncate by the epoch.
    assert_eq!((&shrunk.isr[..], shrunk.leader_epoch), (&ids(&[1])[..], LeaderEpoch(6)));
    let same = decided(&image, 1, &[(place(0), wanted(&[(1, -1), (2, -1)]))]);
    assert_eq!(same.records, []);
    assert_eq!(same.answer[0].1.as_ref().unwrap().partition_epoch.0, 8);
}

#[test]
fn what_is_answered_is_what_is_written() {
    let image = cluster();
    let decided = decided(&image, 1, &[(place(0), wanted(&[(1, 1), (3, 3)]))]);
    assert_eq!(found(&then(&image, &decided.records), 0), *decided.answer[0].1.as_ref().unwrap());
}

#[test]
fn each_rule_has_kafkas_error() {
    let image = cluster();
    let base = || wanted(&[(1, 1), (2, 2)]);
    let table = [
        (1, IsrChange { leader_epoch: LeaderEpoch(6), ..base() }, KafkaError::NotController),
        (1, IsrChange { partition_epoch: PartitionEpoch(9), ..base() }, KafkaError::NotController),
        (1, IsrChange { leader_epoch: LeaderEpoch(4), ..base() }, KafkaError::FencedLeaderEpoch),
        (2, base(), KafkaError::InvalidRequest),
        (1, IsrChange { partition_epoch: PartitionEpoch(7), ..base() }, KafkaError::InvalidUpdateVersion),
        (1, wanted(&[]), KafkaError::InvalidRequest),
        (1, wanted(&[(2, 2)]), KafkaError::InvalidRequest),
        (1, wanted(&[(1, 1), (9, -1)]), KafkaError::InvalidRequest),
        (1, wanted(&[(1, 1), (2, 2), (2, 2)]), KafkaError::InvalidRequest),
        (1, IsrChange { recovery: LeaderRecoveryState::Recovering, ..wanted(&[(1, 1)]) }, KafkaError::InvalidRequest),
        (1, wanted(&[(1, 1), (4, 4)]), KafkaError::IneligibleReplica),
        (1, wanted(&[(1, 1), (3, 2)]), KafkaError::IneligibleReplica),
    ];
    for (from, wanted, error) in table {
        let shown = format!("{wanted:?}");
        assert_eq!(outcome(&image, from, wanted).unwrap_err(), error, "{shown}");
    }
    let unknown = |place| decided(&image, 1, &[(place, base())]).answer.remove(0).1.unwrap_err();
    assert_eq!(unknown(place(7)), KafkaError::UnknownTopicOrPartition);
    let elsewhere = metadata_core::id::TopicId(metadata_core::uuid::Uuid::from_u64_pair(3, 3));
    assert_ne!(elsewhere, TOPIC);
    assert_eq!(unknown(TopicPartition { topic_id: elsewhere, ..place(0) }), KafkaError::UnknownTopicId);
}

#[test]
fn a_leader_that_would_stop_asking_gets_a_new_epoch() {
    use KafkaError::{FencedLeaderEpoch, IneligibleReplica, NotController, OperationNotAttempted};
    let incarnation_id = broker_registry::watched_incarnation(1);
    let old = RegisterBrokerRecord { is_migrating_zk_broker: true, incarnation_id, ..broker(1) };
    let image = then(&cluster(), &[old.into()]);
    let alter = |wanted, version| {
        let fitness = ClusterFitness { image: &image, in_zookeeper: None };
        alter_partitions(&fitness, NodeId(1), BrokerEpoch(1), &[(place(0), wanted)], version)
    };
    let with_fenced = wanted(&[(1, -1), (2, -1), (4, -1)]);
    let repeated = IsrChange { partition_epoch: PartitionEpoch(7), ..wanted(&[(1, -1), (2, -1)]) };
    let overtaken = IsrChange { leader_epoch: LeaderEpoch(4), ..wanted(&[(1, -1), (2, -1), (3, -1)]) };
    for (what, wanted, version, error, leader_epoch) in [
        ("a new epoch has overtaken a request of Kafka 2.8", overtaken.clone(), 0, FencedLeaderEpoch, 6),
        ("the same for Kafka 3.2, which asks again by itself", overtaken, 1, FencedLeaderEpoch, 5),
        ("Kafka 2.8 adds a fenced broker", with_fenced.clone(), 0, FencedLeaderEpoch, 6),
        ("Kafka 3.2 does, and asks again by itself", with_fenced.clone(), 1, OperationNotAttempted, 5),
        ("so does Kafka 3.3", with_fenced.clone(), 2, IneligibleReplica, 5),
        ("Kafka 3.9 repeats a change whose answer was lost", repeated.clone(), 3, FencedLeaderEpoch, 6),
        (
            "the new epoch is on its way",
            IsrChange { leader_epoch: LeaderEpoch(4), ..repeated },
            0,
            FencedLeaderEpoch,
            5,
        ),
    ] {
        let decided = alter(wanted, version).unwrap();
        let after = found(&then(&image, &decided.records), 0);
        assert_eq!((&decided.answer[0].1, after.leader_epoch.0), (&Err(error), leader_epoch), "{what}");
        assert_eq!((after.leader, &after.isr[..]), (Some(NodeId(1)), &ids(&[1, 2])[..]), "{what}");
    }
    let fitness = ClusterFitness { image: &image, in_zookeeper: None };
    let late = [(place(0), IsrChange { leader_epoch: LeaderEpoch(4), ..wanted(&[(2, -1)]) })];
    assert_eq!(alter_partitions(&fitness, NodeId(2), BrokerEpoch(2), &late, 0).unwrap().records, [], "a former leader");
    let ahead = IsrChange { leader_epoch: LeaderEpoch(6), ..with_fenced };
    assert_eq!(alter(ahead, 0).unwrap_err(), NotController, "the whole request is refused, which it repeats");
}

#[test]
fn a_broker_that_was_registered_anew_is_not_heard() {
    let image = cluster();
    let fitness = ClusterFitness { image: &image, in_zookeeper: None };
    for (from, epoch) in [(1, 0), (1, 2), (9, 9)] {
        let refused = alter_partitions(&fitness, NodeId(from), BrokerEpoch(epoch), &[], 3);
        assert_eq!(refused.unwrap_err(), KafkaError::StaleBrokerEpoch);
    }
}

#[test]
fn a_partition_that_is_named_twice_changes_once() {
    let image = cluster();
    let twice = [(place(0), wanted(&[(1, 1)])), (place(0), wanted(&[(1, 1), (3, 3)]))];
    let decided = decided(&image, 1, &twice);
    assert_eq!(decided.records.len(), 1);
    assert!(decided.answer[0].1.is_ok());
    assert_eq!(decided.answer[1].1, Err(KafkaError::FencedLeaderEpoch), "the first one raised the epoch");
}

#[test]
fn a_reassignment_that_takes_the_leader_away_is_written_and_told() {
    let moved = metadata_core::record::PartitionChangeRecord {
        topic_id: TOPIC,
        partition_id: metadata_core::id::PartitionId(0),
        replicas: Some(ids(&[1, 2, 3])),
        adding_replicas: Some(ids(&[3])),
        removing_replicas: Some(ids(&[1])),
        ..Default::default()
    };
    let image = then(&cluster(), &[moved.into()]);
    let base = IsrChange { partition_epoch: PartitionEpoch(9), ..wanted(&[(1, 1), (2, 2), (3, 3)]) };
    let decided = decided(&image, 1, &[(place(0), base)]);
    assert_eq!(decided.answer[0].1, Err(KafkaError::NewLeaderElected));
    let then = found(&then(&image, &decided.records), 0);
    assert_eq!((&then.replicas[..], then.leader), (&ids(&[2, 3])[..], Some(NodeId(2))));
}
