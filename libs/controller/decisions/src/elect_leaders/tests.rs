use metadata_core::id::NodeId;
use metadata_core::record::{MetadataRecord, RegisterBrokerRecord, ZkMigrationState};

use super::*;
use crate::testkit::{broker, found, image, partition, then};

#[test]
fn leaders_are_elected_where_they_are_needed_and_can_be() {
    let fenced = RegisterBrokerRecord { fenced: true, ..broker(3) };
    let records: Vec<MetadataRecord> = vec![
        broker(1).into(),
        broker(2).into(),
        fenced.into(),
        partition(0, &[1, 2], &[1, 2], 1).into(),
        partition(1, &[1, 2], &[1, 2], 2).into(),
        partition(2, &[1, 2], &[2], 2).into(),
        partition(3, &[3, 2], &[3, 2], 2).into(),
        partition(4, &[3, 2], &[3], -1).into(),
        partition(5, &[3], &[3], -1).into(),
    ];
    let before = image(ZkMigrationState::None, records);
    let fitness = ClusterFitness { image: &before, in_zookeeper: None };
    use KafkaError::*;
    let table = [
        (ElectionType::Preferred, 0, Err(ElectionNotNeeded)),
        (ElectionType::Preferred, 1, Ok(1)),
        (ElectionType::Preferred, 2, Err(PreferredLeaderNotAvailable)),
        (ElectionType::Preferred, 3, Err(PreferredLeaderNotAvailable)),
        (ElectionType::Preferred, 9, Err(UnknownTopicOrPartition)),
        (ElectionType::Unclean, 0, Err(ElectionNotNeeded)),
        (ElectionType::Unclean, 1, Err(ElectionNotNeeded)),
        (ElectionType::Unclean, 4, Ok(2)),
        (ElectionType::Unclean, 5, Err(EligibleLeadersNotAvailable)),
    ];
    for (wanted, number, expected) in table {
        let place = ("orders".to_owned(), PartitionId(number));
        let decided = elect_leaders(&fitness, wanted, Some(&[place]));
        let after = then(&before, &decided.records);
        let leader = || found(&after, number).leader.unwrap();
        let outcome = decided.answer[0].2.as_ref().map(|()| leader()).map_err(|refused| refused.error);
        assert_eq!(outcome, expected.map(NodeId), "{wanted:?} {number}");
    }
    let all = elect_leaders(&fitness, ElectionType::Preferred, None);
    let told: Vec<i32> = all.answer.iter().map(|(_, partition, _)| partition.0).collect();
    assert_eq!(told, [1, 2, 3, 4, 5], "partition 0 needs none, so it is not reported");
    assert_eq!(all.records.len(), 1);
}

#[test]
fn during_the_migration_leaders_are_restored_only_above_the_threshold() {
    // Broker 1 has lost one of its four partitions, and broker 2 its only one.
    let partitions = (0..4).map(|number| partition(number, &[1, 2], &[1, 2], if number == 0 { 2 } else { 1 }));
    let partitions = partitions.chain([partition(4, &[2, 1], &[2, 1], 1)]).map(MetadataRecord::from);
    let records: Vec<_> = [broker(1).into(), broker(2).into()].into_iter().chain(partitions).collect();
    for (state, percent, restored) in [
        (ZkMigrationState::Migration, 24, 2),
        (ZkMigrationState::Migration, 25, 1),
        (ZkMigrationState::Migration, 100, 0),
        (ZkMigrationState::PostMigration, 100, 2),
    ] {
        let image = image(state, records.clone());
        let fitness = ClusterFitness { image: &image, in_zookeeper: None };
        assert_eq!(rebalance_leaders(&fitness, percent, &[].into()).len(), restored, "{state} {percent}");
        let without_2 = rebalance_leaders(&fitness, percent, &[NodeId(2)].into());
        assert_eq!(without_2.len(), restored.saturating_sub(1), "{state} {percent}");
    }
}
