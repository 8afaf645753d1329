use metadata_core::record::ZkMigrationState;

use super::*;
use crate::mutation_quota::charge_nothing;
use crate::review::NoReview;
use crate::testkit::{TOPIC, broker, ids, image, partition, then};

fn grow(total: i32, assignments: Option<&[&[i32]]>) -> NewPartitions {
    let assignments = assignments.map(|all| all.iter().map(|one| ids(one)).collect());
    NewPartitions { name: "orders".into(), total, assignments }
}

#[test]
fn a_topic_grows_or_stays_as_it_is() {
    let partitions = [partition(0, &[1, 2], &[1, 2], 1).into(), partition(1, &[2, 1], &[2], 2).into()];
    let before = image(
        ZkMigrationState::Migration,
        [1, 2, 3].map(|id| MetadataRecord::from(broker(id))).into_iter().chain(partitions),
    );
    let fitness = ClusterFitness { image: &before, in_zookeeper: None };
    use KafkaError::*;
    let table: Vec<(NewPartitions, Result<usize, KafkaError>)> = vec![
        (grow(3, None), Ok(1)),
        (grow(7, None), Ok(5)),
        (grow(4, Some(&[&[3, 1], &[1, 2]])), Ok(2)),
        (grow(2, None), Err(InvalidPartitions)),
        (grow(1, None), Err(InvalidPartitions)),
        (grow(-1, None), Err(InvalidPartitions)),
        (grow(i32::MAX, None), Err(PolicyViolation)),
        (grow(4, Some(&[&[3, 1]])), Err(InvalidReplicaAssignment)),
        (grow(3, Some(&[&[3]])), Err(InvalidReplicaAssignment)),
        (grow(3, Some(&[&[3, 9]])), Err(InvalidReplicaAssignment)),
        (NewPartitions { name: "nobody".into(), ..grow(3, None) }, Err(UnknownTopicOrPartition)),
    ];
    for (at, (growth, expected)) in table.into_iter().enumerate() {
        let decided = create_partitions(&fitness, std::slice::from_ref(&growth), &charge_nothing, &NoReview);
        let outcome = decided.answer[0].as_ref().map(|()| decided.records.len()).map_err(|refused| refused.error);
        assert_eq!(outcome, expected, "row {at}");
        let after = then(&before, &decided.records);
        let total = if outcome.is_ok() { growth.total } else { 2 };
        assert_eq!(after.topics().partitions(TOPIC).count(), usize::try_from(total).unwrap());
        assert!(
            after.topics().partitions(TOPIC).all(|(_, partition)| partition.replicas.len() == 2),
            "as many replicas as before"
        );
    }
    let twice = create_partitions(&fitness, &[grow(3, None), grow(4, None)], &charge_nothing, &NoReview);
    assert!(twice.records.is_empty() && twice.answer.iter().all(Result::is_err));
}
