use metadata_core::id::PartitionId;
use metadata_core::image::MetadataImage;
use metadata_core::record::{ConfigRecord, MetadataRecord, RegisterBrokerRecord, ZkMigrationState};

use super::*;
use crate::alter_partition::{IsrChange, alter_partitions};
use crate::review::NoReview;
use crate::testkit::{broker, found, ids, image, partition, place, then};

fn cluster(replicas: &[i32], isr: &[i32], leader: i32) -> MetadataImage {
    let brokers = (1..=5).map(|id| MetadataRecord::from(broker(id)));
    image(ZkMigrationState::Migration, brokers.chain([partition(0, replicas, isr, leader).into()]))
}

fn moved(image: &MetadataImage, target: Option<&[i32]>) -> (Result<(), KafkaError>, MetadataImage) {
    let fitness = ClusterFitness { image, in_zookeeper: None };
    let wanted = PartitionReassignment { topic: "orders".into(), partition: PartitionId(0), target: target.map(ids) };
    let decided = reassign(&fitness, &[wanted], false, &NoReview);
    let outcome = decided.answer[0].clone().map_err(|refused| refused.error);
    (outcome, then(image, &decided.records))
}

/// Replicas, added ones, removed ones, ISR, leader.
fn state(image: &MetadataImage) -> [Vec<i32>; 5] {
    let now = found(image, 0);
    let plain = |ids: &[NodeId]| ids.iter().map(|id| id.0).collect::<Vec<_>>();
    let leader = now.leader.map(|id| id.0).into_iter().collect();
    [plain(&now.replicas), plain(&now.adding_replicas), plain(&now.removing_replicas), plain(&now.isr), leader]
}

#[test]
fn a_partition_moves_in_steps() {
    let image = cluster(&[1, 2, 3], &[1, 2, 3], 1);
    let (outcome, image) = moved(&image, Some(&[4, 5, 1]));
    assert_eq!(outcome, Ok(()));
    assert_eq!(state(&image), [vec![4, 5, 1, 2, 3], vec![4, 5], vec![2, 3], vec![1, 2, 3], vec![1]]);

    // Its leader reports that the new ones have caught up.
    let fitness = ClusterFitness { image: &image, in_zookeeper: None };
    let now = found(&image, 0);
    let wanted = IsrChange {
        leader_epoch: now.leader_epoch,
        partition_epoch: now.partition_epoch,
        isr: [1, 2, 3, 4, 5].map(|id| (NodeId(id), None)).into(),
        recovery: now.leader_recovery_state,
    };
    let epoch = metadata_core::id::BrokerEpoch(1);
    let decided = alter_partitions(&fitness, NodeId(1), epoch, &[(place(0), wanted)], 3).unwrap();
    let image = then(&image, &decided.records);
    assert_eq!(state(&image), [vec![4, 5, 1], vec![], vec![], vec![1, 4, 5], vec![1]]);
}

#[test]
fn where_all_that_stay_are_in_sync_there_is_nothing_to_wait_for() {
    let image = cluster(&[1, 2, 3], &[1, 2, 3], 1);
    let (_, shuffled) = moved(&image, Some(&[3, 1, 2]));
    assert_eq!(state(&shuffled), [vec![3, 1, 2], vec![], vec![], vec![1, 2, 3], vec![1]]);
    let (_, fewer) = moved(&image, Some(&[2, 3]));
    assert_eq!(state(&fewer), [vec![2, 3], vec![], vec![], vec![2, 3], vec![2]]);
    let (outcome, same) = moved(&image, Some(&[1, 2, 3]));
    assert_eq!((outcome, state(&same)), (Ok(()), state(&image)), "it is there already");
    // One of the remaining replicas is behind, so it waits.
    for isr in [&[1][..], &[1, 2]] {
        let (_, waiting) = moved(&cluster(&[1, 2, 3], isr, 1), Some(&[2, 3]));
        assert_eq!(state(&waiting), [vec![2, 3, 1], vec![], vec![1], isr.to_vec(), vec![1]]);
    }
}

#[test]
fn another_target_counts_from_now_on_and_what_was_coming_is_still_waited_for() {
    let (_, image) = moved(&cluster(&[1, 2], &[1, 2], 1), Some(&[3, 4]));
    let (_, image) = moved(&image, Some(&[3, 5]));
    assert_eq!(state(&image), [vec![3, 5, 4, 1, 2], vec![3, 5, 4], vec![4, 1, 2], vec![1, 2], vec![1]]);
    let (_, back) = moved(&image, None);
    assert_eq!(state(&back), [vec![1, 2], vec![], vec![], vec![1, 2], vec![1]], "4 was never one of them");
}

#[test]
fn a_reassignment_can_be_given_up() {
    let image = cluster(&[1, 2], &[1, 2], 1);
    assert_eq!(moved(&image, None).0, Err(KafkaError::NoReassignmentInProgress));
    let (_, moving) = moved(&image, Some(&[3, 4]));
    let (outcome, back) = moved(&moving, None);
    assert_eq!(outcome, Ok(()));
    let mut original = state(&back);
    original[0].sort_unstable();
    assert_eq!(original, state(&image));

    // Only the new one is in sync, so messages would be lost.
    let mut half = partition(0, &[3, 1, 2], &[3], 3);
    half.adding_replicas = ids(&[3]);
    half.removing_replicas = ids(&[1, 2]);
    let brokers = (1..=3).map(|id| MetadataRecord::from(broker(id)));
    let half = crate::testkit::image(ZkMigrationState::Migration, brokers.chain([half.into()]));
    assert_eq!(moved(&half, None).0, Err(KafkaError::InvalidReplicaAssignment));
    let unclean = ConfigRecord {
        resource_type: 2,
        resource_name: "orders".into(),
        name: "unclean.leader.election.enable".into(),
        value: Some("true".into()),
        ..ConfigRecord::default()
    };
    let half = then(&half, &[unclean.into()]);
    let (outcome, back) = moved(&half, None);
    assert_eq!((outcome, &state(&back)[3..]), (Ok(()), &[vec![1], vec![1]][..]));
    // All of them are down: the first one leads once it is back, and the new one is dropped.
    let fenced = [1, 2].map(|id| MetadataRecord::from(RegisterBrokerRecord { fenced: true, ..broker(id) }));
    let (outcome, back) = moved(&then(&half, &fenced), None);
    assert_eq!((outcome, state(&back)), (Ok(()), [vec![1, 2], vec![], vec![], vec![1], vec![]]));
}

#[test]
fn what_is_no_assignment_changes_nothing() {
    let image = cluster(&[1, 2], &[1, 2], 1);
    for bad in [&[][..], &[1, 1], &[1, 9]] {
        let (outcome, after) = moved(&image, Some(bad));
        assert_eq!((outcome, state(&after)), (Err(KafkaError::InvalidReplicaAssignment), state(&image)), "{bad:?}");
    }
    let fitness = ClusterFitness { image: &image, in_zookeeper: None };
    for (topic, number) in [("nobody", 0), ("orders", 7)] {
        let wanted = PartitionReassignment { topic: topic.into(), partition: PartitionId(number), target: None };
        let decided = reassign(&fitness, &[wanted], false, &NoReview);
        assert_eq!(decided.answer[0].as_ref().unwrap_err().error, KafkaError::UnknownTopicOrPartition);
    }
}
