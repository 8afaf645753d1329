//! What stands in the way of a hand-over.

#![cfg(test)]

use std::assert_matches;

use data_directory::hand_over::*;
use decisions::authorize::AclAuthorizer;
use kafka_config::Properties;
use kafka_config::controller_config::ControllerConfig;
use kafka_config::kraft_mode::KafkaRelease;
use metadata_core::id::{KRaftLeaderEpoch, NodeId, Offset, Position, TimestampMs, TopicId};
use metadata_core::image::{ConfigResourceType, MetadataDelta, MetadataImage};
use metadata_core::metadata_version::MetadataVersion;
use metadata_core::record::{
    ConfigRecord, FeatureLevelRecord, MetadataRecord, PartitionRecord, RegisterBrokerRecord, TopicRecord,
    ZkMigrationState,
};
use metadata_core::uuid::Uuid;

const ORDERS: TopicId = TopicId(Uuid::from_u64_pair(1, 1));

/// A finalized cluster with one broker in KRaft mode and one topic, and with more records.
fn image(more: Vec<MetadataRecord>) -> MetadataImage {
    let version = MetadataVersion::V3_9_IV0;
    let level = FeatureLevelRecord {
        name: MetadataVersion::FEATURE_NAME.to_owned(),
        feature_level: version.level(),
        ..Default::default()
    };
    let broker = RegisterBrokerRecord { broker_id: NodeId(1), fenced: false, ..Default::default() };
    let partition = PartitionRecord {
        topic_id: ORDERS,
        replicas: vec![NodeId(1)],
        isr: vec![NodeId(1)],
        leader: NodeId(1),
        ..Default::default()
    };
    let records: Vec<MetadataRecord> = vec![
        level.into(),
        ZkMigrationState::PostMigration.to_record().into(),
        broker.into(),
        TopicRecord { name: "orders".into(), topic_id: ORDERS, ..Default::default() }.into(),
        partition.into(),
    ];
    let mut delta = MetadataDelta::new(&MetadataImage::empty());
    for record in records.iter().chain(&more) {
        delta.replay(record).unwrap();
    }
    delta.apply(Position { epoch: KRaftLeaderEpoch(1), end_offset: Offset(9) }, TimestampMs(0))
}

fn successor(text: &str) -> SuccessorConfig {
    let file = "process.roles=controller\nnode.id=3000\nlog.dirs=/d\nlisteners=CONTROLLER://c:9093\n";
    SuccessorConfig::of(&ControllerConfig::of(Properties::parse(&[file, text].concat()).unwrap()).unwrap()).unwrap()
}

fn config(kind: ConfigResourceType, name: &str, key: &str, value: &str) -> MetadataRecord {
    ConfigRecord {
        resource_type: kind.code(),
        resource_name: name.into(),
        name: key.into(),
        value: Some(value.into()),
        ..Default::default()
    }
    .into()
}

fn judged(image: &MetadataImage, release: &str) -> HandOverAssessment {
    let successor = successor("");
    let voters = [NodeId(3000)].into();
    let release = release.parse().unwrap();
    assess_hand_over(&HandOverFacts { image, voters: &voters, release, successor: Some(&successor), authorizer: None })
}

#[test]
fn a_finalized_cluster_that_is_well_has_nothing_against_it() {
    for release in ["3.9", "4.0", "4.4"] {
        assert_eq!(judged(&image(Vec::new()), release), HandOverAssessment::default(), "{release}");
    }
}

#[test]
fn what_stands_in_the_way_is_told_with_what_to_do() {
    let in_zookeeper_mode =
        RegisterBrokerRecord { broker_id: NodeId(2), is_migrating_zk_broker: true, fenced: true, ..Default::default() };
    let small = config(ConfigResourceType::Topic, "orders", "segment.bytes", "1024");
    let rows: [(MetadataRecord, &str, &str); 3] = [
        (ZkMigrationState::Migration.to_record().into(), "3.9", "is not finalized"),
        (in_zookeeper_mode.into(), "3.9", "broker 2 is registered in ZooKeeper mode"),
        (small.clone(), "4.0", "orders: segment.bytes is below 1048576, with which Kafka 4 brokers refuse to start"),
    ];
    for (record, release, expected) in rows {
        let HandOverAssessment { blockers, .. } = judged(&image(vec![record]), release);
        assert_matches!(&blockers[..], [one] if one.contains(expected), "{expected}");
    }
    // Kafka 3.9 accepts it.
    assert_eq!(judged(&image(vec![small]), "3.9"), HandOverAssessment::default());
}

#[test]
fn notes_do_not_block_the_hand_over() {
    let fenced = RegisterBrokerRecord { broker_id: NodeId(7), fenced: true, ..Default::default() };
    let old = config(ConfigResourceType::Topic, "orders", "message.format.version", "2.4");
    let leaderless =
        PartitionRecord { partition_id: 1.into(), topic_id: ORDERS, leader: NodeId::NONE, ..Default::default() };
    let HandOverAssessment { blockers, notes } = judged(&image(vec![fenced.into(), old, leaderless.into()]), "4.0");
    assert_eq!(blockers, [""; 0]);
    for (note, part) in
        notes.iter().zip(["broker 7 is fenced", "orders-1 is without a leader", "message.format.version"])
    {
        assert!(note.contains(part), "{notes:?}");
    }
    assert_eq!(notes.len(), 3);
    let away = RegisterBrokerRecord { broker_id: NodeId(1), fenced: true, ..Default::default() };
    assert!(judged(&image(vec![away.into()]), "3.9").notes.iter().any(|note| note.starts_with("no broker is running")));
}

#[test]
fn a_broker_that_has_replicas_and_never_registered_is_named() {
    let replicas = vec![NodeId(1), NodeId(5)];
    let partition =
        PartitionRecord { topic_id: ORDERS, replicas, isr: vec![NodeId(1)], leader: NodeId(1), ..Default::default() };
    assert_eq!(
        judged(&image(vec![partition.into()]), "3.9").notes,
        ["broker 5 is assigned replicas, but not registered"]
    );
}

/// Each would form its own quorum.
#[test]
fn controllers_that_do_not_know_all_others_do_not_take_over() {
    let image = image(Vec::new());
    let successor = successor("");
    let voters = [NodeId(3000), NodeId(3001)].into();
    let standing = HandOverFacts {
        image: &image,
        voters: &voters,
        release: KafkaRelease::V3_9,
        successor: Some(&successor),
        authorizer: None,
    };
    let HandOverAssessment { blockers, .. } = assess_hand_over(&standing);
    assert_matches!(&blockers[..], [one] if one.contains("the voters 3000, but the quorum has 3000, 3001"));
}

/// Kafka's controllers would find no leader, and every broker would wait for one.
#[test]
fn controllers_that_may_not_speak_with_each_other_do_not_take_over() {
    let image = image(Vec::new());
    let release = KafkaRelease::V3_9;
    let voters = [NodeId(3000)].into();
    let nobody = AclAuthorizer::default();
    let blocked = |successor: Option<&SuccessorConfig>, authorizer: Option<&AclAuthorizer>| {
        assess_hand_over(&HandOverFacts { image: &image, voters: &voters, release, successor, authorizer })
            .blockers
            .join("\n")
    };
    assert!(blocked(Some(&successor("")), Some(&nobody)).contains("are User:ANONYMOUS to each other"));
    assert!(blocked(None, None).contains("set listeners"));
    let login = "listener.security.protocol.map=CONTROLLER:SASL_PLAINTEXT\nlistener.name.controller.sasl.enabled.mechanisms=PLAIN\n\
                 listener.name.controller.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \
                 username=\"c\" password=\"x\" user_c=\"x\";\n";
    let known = successor(login);
    assert!(blocked(Some(&known), Some(&nobody)).contains("are User:c to each other"));
    let super_users = [kafka_common::KafkaPrincipal::user("c")].into();
    let lets_in = AclAuthorizer { super_users, ..nobody.clone() };
    assert_eq!(blocked(Some(&known), Some(&lets_in)), "");
    let unnamed = successor(&login.replace("username=\"c\"", ""));
    assert!(blocked(Some(&unnamed), Some(&nobody)).contains("no username and password"));
}

#[test]
fn the_jar_of_a_policy_is_asked_for() {
    let image = image(Vec::new());
    let successor = successor("create.topic.policy.class.name=a.Policy");
    let voters = [NodeId(3000)].into();
    let release = "4.4".parse().unwrap();
    let HandOverAssessment { blockers, notes } = assess_hand_over(&HandOverFacts {
        image: &image,
        voters: &voters,
        release,
        successor: Some(&successor),
        authorizer: None,
    });
    assert!(blockers.is_empty() && notes.concat().contains("the jar with a.Policy"), "{blockers:?} {notes:?}");
}
