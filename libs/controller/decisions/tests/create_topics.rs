//! Which topics are created, and where their replicas go.

#![cfg(test)]

use decisions::ControllerResult;
use decisions::assignment::ManualAssignment;
use decisions::create_topics::*;
use decisions::elections::ClusterFitness;
use decisions::mutation_quota::{MutationCharge, charge_nothing};
use decisions::review::NoReview;
use decisions::testkit::{broker, ids, image, then};
use kafka_common::KafkaError;
use metadata_core::id::{NodeId, PartitionId, TopicId};
use metadata_core::image::{ConfigResource, MetadataImage};
use metadata_core::metadata_version::MetadataVersion;
use metadata_core::record::{FeatureLevelRecord, MetadataRecord, RegisterBrokerRecord, ZkMigrationState};
use metadata_core::uuid::Uuid;

fn cluster() -> MetadataImage {
    let fenced = RegisterBrokerRecord { fenced: true, ..broker(4) };
    image(ZkMigrationState::Migration, [broker(1), broker(2), broker(3), fenced].map(MetadataRecord::from))
}

fn id(number: u64) -> TopicId {
    TopicId(Uuid::from_u64_pair(5, number))
}

fn topic(name: &str) -> NewTopic {
    NewTopic {
        name: name.to_owned(),
        id: id(name.len() as u64),
        partitions: 2,
        replication_factor: 3,
        assignments: Vec::new(),
        configs: Vec::new(),
    }
}

fn assigned(assignments: &[(i32, &[i32])]) -> NewTopic {
    let assignment = |(partition, replicas): &(i32, &[i32])| ManualAssignment {
        partition: PartitionId(*partition),
        replicas: ids(replicas),
    };
    let assignments = assignments.iter().map(assignment).collect();
    NewTopic { partitions: -1, replication_factor: -1, assignments, ..topic("assigned") }
}

fn create(image: &MetadataImage, wanted: &[NewTopic]) -> ControllerResult<TopicCreationResults> {
    charged(image, wanted, &charge_nothing)
}

fn charged(
    image: &MetadataImage,
    wanted: &[NewTopic],
    charge: MutationCharge<'_>,
) -> ControllerResult<TopicCreationResults> {
    let fitness = ClusterFitness { image, in_zookeeper: None };
    let defaults = TopicDefaults { partitions: 3, replication_factor: 2, ..TopicDefaults::default() };
    create_topics(&fitness, &defaults, wanted, charge, &NoReview)
}

#[test]
fn each_topic_that_could_be_made_is_charged_and_one_beyond_the_quota_is_not_made() {
    let paid = parking_lot::Mutex::new(Vec::new());
    let charge = |partitions| {
        let mut paid = paid.lock();
        paid.push(partitions);
        if paid.len() < 2 { Ok(()) } else { Err(KafkaError::ThrottlingQuotaExceeded.into()) }
    };
    let unplaced = NewTopic { replication_factor: 9, ..topic("unplaced") };
    let decided = charged(&cluster(), &[unplaced, topic("first"), topic("second")], &charge);
    let errors: Vec<_> =
        decided.answer.iter().map(|result| result.as_ref().err().map(|refused| refused.error)).collect();
    use KafkaError::*;
    assert_eq!(errors, [Some(InvalidReplicationFactor), None, Some(ThrottlingQuotaExceeded)]);
    assert_eq!((decided.records.len(), paid.into_inner()), (3, vec![2, 2]));
}

#[test]
fn a_topic_comes_with_its_configs_and_partitions_in_one_append() {
    let before = cluster();
    let with_config = NewTopic { configs: vec![("retention.ms".into(), Some("5".into()))], ..topic("payments") };
    let decided = create(&before, &[with_config]);
    let created = decided.answer[0].as_ref().unwrap();
    assert_eq!((created.partitions, created.replication_factor), (2, 3));
    let after = then(&before, &decided.records);
    assert_eq!(after.topics().id("payments"), Some(id(8)));
    assert_eq!(after.config(&ConfigResource::topic("payments")).unwrap()["retention.ms"], "5");
    for (_, partition) in after.topics().partitions(id(8)) {
        assert_eq!(partition.isr.len(), 3);
        assert_eq!(partition.leader, partition.replicas.first().copied());
        assert_eq!(partition.directories.len(), 3, "brokers have reported their directories");
    }
}

#[test]
fn who_does_not_say_gets_the_defaults() {
    let decided = create(&cluster(), &[NewTopic { partitions: -1, replication_factor: -1, ..topic("a") }]);
    let created = decided.answer[0].as_ref().unwrap();
    assert_eq!((created.partitions, created.replication_factor), (3, 2));
}

#[test]
fn each_topic_is_judged_by_itself() {
    let image = cluster();
    let fails = |topic: NewTopic| create(&image, &[topic]).answer.remove(0).unwrap_err().error;
    let numbers = |partitions, replication_factor| NewTopic { partitions, replication_factor, ..topic("numbers") };
    let config = |name: &str, value: Option<&str>| NewTopic {
        configs: vec![(name.into(), value.map(str::to_owned))],
        ..topic("configured")
    };
    use KafkaError::*;
    let table: Vec<(NewTopic, KafkaError)> = vec![
        (topic("orders"), TopicAlreadyExists),
        (topic("a b"), InvalidTopicException),
        (numbers(0, 1), InvalidPartitions),
        (numbers(-2, 1), InvalidPartitions),
        (numbers(1, 0), InvalidReplicationFactor),
        (numbers(1, 5), InvalidReplicationFactor),
        (numbers(10_000, 1), PolicyViolation),
        (numbers(i32::MAX, 1), PolicyViolation),
        (config("retention.ms", None), InvalidConfig),
        (config("retention.ms", Some("soon")), InvalidConfig),
        (config("no.such.config", Some("1")), InvalidConfig),
        (NewTopic { partitions: 1, ..assigned(&[(0, &[1])]) }, InvalidRequest),
        (NewTopic { replication_factor: 1, ..assigned(&[(0, &[1])]) }, InvalidRequest),
        (assigned(&[(0, &[])]), InvalidReplicaAssignment),
        (assigned(&[(0, &[1, 1])]), InvalidReplicaAssignment),
        (assigned(&[(0, &[9])]), InvalidReplicaAssignment),
        (assigned(&[(0, &[1]), (0, &[2])]), InvalidReplicaAssignment),
        (assigned(&[(0, &[1]), (2, &[2])]), InvalidReplicaAssignment),
        (assigned(&[(1, &[1])]), InvalidReplicaAssignment),
        (assigned(&[(0, &[1]), (1, &[2, 3])]), InvalidReplicaAssignment),
        (assigned(&[(0, &[4])]), InvalidReplicaAssignment),
    ];
    for (at, (topic, error)) in table.into_iter().enumerate() {
        assert_eq!(fails(topic), error, "row {at}");
    }
}

#[test]
fn one_that_is_refused_keeps_no_other_from_being_made_and_a_name_that_stands_twice_is_made_by_none() {
    let before = cluster();
    let decided = create(&before, &[topic("twice"), topic("orders"), topic("good"), topic("twice")]);
    let errors: Vec<_> =
        decided.answer.iter().map(|result| result.as_ref().err().map(|refused| refused.error)).collect();
    use KafkaError::*;
    assert_eq!(errors, [Some(InvalidRequest), Some(TopicAlreadyExists), None, Some(InvalidRequest)]);
    let after = then(&before, &decided.records);
    assert!(after.topics().id("good").is_some() && after.topics().id("twice").is_none());
}

#[test]
fn who_is_fenced_is_not_in_sync() {
    let before = cluster();
    let decided = create(&before, &[assigned(&[(0, &[4, 2, 1]), (1, &[1, 4, 2])])]);
    assert!(decided.answer[0].is_ok(), "{:?}", decided.answer);
    let after = then(&before, &decided.records);
    let first = after.topics().partition(id(8), PartitionId(0)).unwrap();
    assert_eq!((first.leader, &first.isr[..]), (Some(NodeId(2)), &ids(&[2, 1])[..]));
}

#[test]
fn below_the_metadata_version_that_has_them_no_directories_are_named() {
    let old = FeatureLevelRecord {
        name: MetadataVersion::FEATURE_NAME.to_owned(),
        feature_level: MetadataVersion::V3_6_IV1.level(),
        ..FeatureLevelRecord::default()
    };
    let before = then(&cluster(), &[old.into()]);
    let decided = create(&before, &[topic("old")]);
    for record in &decided.records {
        if let MetadataRecord::Partition(partition) = record {
            assert!(partition.directories.is_empty());
        }
    }
    assert!(decided.answer[0].is_ok());
}
