//! The records of each change. The rules themselves are tested where they are: in `decisions`.

use decisions::authorize::AclAuthorizer;
use decisions::review::NoReview;
use metadata_core::id::{BrokerEpoch, KRaftLeaderEpoch, LeaderEpoch, Offset, PartitionEpoch, Position, TimestampMs};
use metadata_core::image::MetadataDelta;
use metadata_core::metadata_version::MetadataVersion;
use metadata_core::record::{FeatureLevelRecord, MetadataRecord, PartitionRecord, RegisterBrokerRecord, TopicRecord};

use super::*;

const T: TopicId = TopicId(Uuid::from_u64_pair(7, 10));
const FRESH: Uuid = Uuid::from_u64_pair(9, 20);

fn nodes(ids: &[i32]) -> Vec<NodeId> {
    ids.iter().copied().map(NodeId).collect()
}

/// An image at 3.9-IV0 with topic `t`, its only partition on brokers 2 and 1, led by 1; brokers 1, 2 and 3 are registered.
fn image_with(records: impl IntoIterator<Item = MetadataRecord>) -> MetadataImage {
    let empty = MetadataImage::empty();
    let mut delta = MetadataDelta::new(&empty);
    let level = FeatureLevelRecord {
        name: MetadataVersion::FEATURE_NAME.to_owned(),
        feature_level: MetadataVersion::V3_9_IV0.level(),
        ..Default::default()
    };
    let partition = PartitionRecord {
        partition_id: PartitionId(0),
        topic_id: T,
        replicas: nodes(&[2, 1]),
        isr: nodes(&[1, 2]),
        leader: NodeId(1),
        leader_epoch: LeaderEpoch(4),
        partition_epoch: PartitionEpoch(5),
        ..Default::default()
    };
    let register = |id| RegisterBrokerRecord {
        broker_id: NodeId(id),
        broker_epoch: BrokerEpoch(1),
        fenced: false,
        ..Default::default()
    };
    let first = [level.into(), TopicRecord { name: "t".into(), topic_id: T, ..Default::default() }.into()];
    let brokers = (1..=3).map(|id| register(id).into());
    for record in first.into_iter().chain([partition.into()]).chain(brokers).chain(records) {
        delta.replay(&record).unwrap();
    }
    delta.apply(Position::after(Offset(9), KRaftLeaderEpoch(1)), TimestampMs(0))
}

fn on(
    image: &MetadataImage,
    change: &MetadataChange,
    rules: &AdminOptions,
) -> ControllerResult<Result<String, ApiError>> {
    let fitness = ClusterFitness { image, in_zookeeper: None };
    decide(change, &ChangeContext { fitness, rules, serves: true, fresh_id: FRESH }, &NoReview)
}

fn with_authorizer() -> AdminOptions {
    let authorizer = AclAuthorizer { super_users: Default::default(), allow_everyone_if_no_acl_found: false };
    AdminOptions { authorizer: Some(authorizer), ..AdminOptions::default() }
}

/// The image after a change, which must have written something.
fn made(image: &MetadataImage, change: &MetadataChange) -> MetadataImage {
    let ControllerResult { records, answer } = on(image, change, &with_authorizer());
    assert!(answer.is_ok() && !records.is_empty(), "{change:?}: {answer:?} {records:?}");
    let mut delta = MetadataDelta::new(image);
    for record in &records {
        delta.replay(record).unwrap();
    }
    delta.image().clone()
}

fn one<V>(key: &str, value: V) -> BTreeMap<String, V> {
    BTreeMap::from([(key.to_owned(), value)])
}

fn create(name: &str) -> MetadataChange {
    let configs = one("retention.ms", Secret::new("60000"));
    MetadataChange::CreateTopic { name: name.into(), partitions: 4, replication_factor: 2, configs }
}

fn scram(mechanism: CredentialMechanism) -> MetadataChange {
    let password = SaltedPassword::derive(mechanism, "hunter2", b"salt".to_vec(), 4096);
    MetadataChange::SetScram { user: "alice".into(), mechanism, password }
}

fn acl() -> AclBinding {
    AclBinding {
        resource_type: AclResourceType::Topic,
        resource_name: "t".into(),
        pattern_type: AclPatternType::Literal,
        principal: "User:alice".into(),
        host: "*".into(),
        operation: AclOperation::Read,
        permission: AclPermission::Allow,
    }
}

fn alice() -> QuotaOwner {
    QuotaOwner { user: Some(Some("alice".into())), ..Default::default() }
}

/// Each change, with the one that takes it back, where there is one.
fn every_change() -> Vec<(MetadataChange, Option<MetadataChange>)> {
    let keys = |name: &str| BTreeSet::from([name.to_owned()]);
    let set = |resource, key, value| MetadataChange::SetConfigs { resource, values: one(key, Secret::new(value)) };
    let delete = |resource, key| Some(MetadataChange::DeleteConfigs { resource, keys: keys(key) });
    let topic = || ConfigTarget::Topic("t".into());
    let quotas = MetadataChange::SetQuotas { owner: alice(), values: one("request_percentage", 12.5) };
    let no_quotas = MetadataChange::DeleteQuotas { owner: alice(), keys: keys("request_percentage") };
    let no_scram = |mechanism| Some(MetadataChange::DeleteScram { user: "alice".into(), mechanism });
    vec![
        (create("orders"), Some(MetadataChange::DeleteTopic { name: "orders".into() })),
        (MetadataChange::AddPartitions { name: "t".into(), total: 3 }, None),
        (MetadataChange::Reassign { name: "t".into(), partition: 0, replicas: vec![3, 1] }, None),
        (MetadataChange::ElectPreferredLeader { name: "t".into(), partition: 0 }, None),
        (set(topic(), "cleanup.policy", "compact"), delete(topic(), "cleanup.policy")),
        (
            set(ConfigTarget::Broker(3), "log.cleaner.threads", "2"),
            delete(ConfigTarget::Broker(3), "log.cleaner.threads"),
        ),
        (
            set(ConfigTarget::AllBrokers, "log.cleaner.threads", "2"),
            delete(ConfigTarget::AllBrokers, "log.cleaner.threads"),
        ),
        (quotas, Some(no_quotas)),
        (MetadataChange::AddAcl(acl()), Some(MetadataChange::RemoveAcl(acl()))),
        (scram(CredentialMechanism::Sha256), no_scram(CredentialMechanism::Sha256)),
        (scram(CredentialMechanism::Sha512), no_scram(CredentialMechanism::Sha512)),
    ]
}

#[test]
fn every_change_is_made_and_can_be_taken_back() {
    let image = image_with([]);
    for (change, back) in every_change() {
        let changed = made(&image, &change);
        assert!(!changed.same_metadata(&image), "{change:?}");
        if let Some(back) = back {
            assert!(made(&changed, &back).same_metadata(&image), "{back:?}");
        }
    }
}

#[test]
fn what_is_so_already_is_not_written_again() {
    let image = image_with([]);
    let quotas = MetadataChange::SetQuotas { owner: alice(), values: one("request_percentage", 12.5) };
    let values = one("cleanup.policy", Secret::new("compact"));
    let configs = MetadataChange::SetConfigs { resource: ConfigTarget::Topic("t".into()), values };
    for change in [MetadataChange::AddAcl(acl()), quotas, configs] {
        let ControllerResult { records, answer } = on(&made(&image, &change), &change, &with_authorizer());
        assert!(records.is_empty() && answer.as_ref().unwrap().contains("nothing to change"), "{change:?}: {answer:?}");
    }
    let ControllerResult { records, answer } = on(&image, &MetadataChange::RemoveAcl(acl()), &with_authorizer());
    assert!(records.is_empty() && answer.is_ok());
}

#[test]
fn the_rules_are_those_for_kafkas_own_tools() {
    let image = image_with([]);
    let config = |resource, key, value| MetadataChange::SetConfigs { resource, values: one(key, Secret::new(value)) };
    let topic = || ConfigTarget::Topic("t".into());
    for (change, error) in [
        (create("t"), KafkaError::TopicAlreadyExists),
        (create("a/b"), KafkaError::InvalidTopicException),
        (MetadataChange::DeleteTopic { name: "u".into() }, KafkaError::UnknownTopicOrPartition),
        (MetadataChange::AddPartitions { name: "t".into(), total: 1 }, KafkaError::InvalidPartitions),
        (
            MetadataChange::Reassign { name: "t".into(), partition: 0, replicas: vec![9] },
            KafkaError::InvalidReplicaAssignment,
        ),
        (MetadataChange::ElectPreferredLeader { name: "t".into(), partition: 7 }, KafkaError::UnknownTopicOrPartition),
        (config(topic(), "retention.ms", "soon"), KafkaError::InvalidConfig),
        (config(topic(), "no.such.config", "1"), KafkaError::InvalidConfig),
        (config(ConfigTarget::Broker(9), "log.cleaner.threads", "2"), KafkaError::BrokerIdNotRegistered),
        (MetadataChange::SetQuotas { owner: alice(), values: one("no_quota", 1.0) }, KafkaError::InvalidRequest),
        (MetadataChange::AddAcl(AclBinding { principal: "alice".into(), ..acl() }), KafkaError::InvalidRequest),
        (
            MetadataChange::DeleteScram { user: "bob".into(), mechanism: CredentialMechanism::Sha256 },
            KafkaError::ResourceNotFound,
        ),
    ] {
        let ControllerResult { records, answer } = on(&image, &change, &with_authorizer());
        assert_eq!((answer.map_err(|refused| refused.error), records), (Err(error), vec![]), "{change:?}");
    }
}

#[test]
fn a_controllers_settings_hold_here_too() {
    let image = image_with([]);
    let rules = AdminOptions { delete_topics: false, ..AdminOptions::default() };
    let error = |change| on(&image, &change, &rules).answer.unwrap_err().error;
    assert_eq!(error(MetadataChange::DeleteTopic { name: "t".into() }), KafkaError::TopicDeletionDisabled);
    assert_eq!(error(MetadataChange::AddAcl(acl())), KafkaError::SecurityDisabled);
    let fitness = ClusterFitness { image: &image, in_zookeeper: None };
    let rehearsed = decide(
        &MetadataChange::AddAcl(acl()),
        &ChangeContext { fitness, rules: &rules, serves: false, fresh_id: FRESH },
        &NoReview,
    );
    assert!(rehearsed.answer.is_ok(), "no authorizer is needed in a rehearsal");
}

#[test]
fn in_a_rehearsal_every_broker_that_is_known_counts() {
    let fenced = RegisterBrokerRecord { broker_id: NodeId(3), broker_epoch: BrokerEpoch(2), ..Default::default() };
    let fenced = RegisterBrokerRecord { fenced: true, ..fenced };
    let moved =
        PartitionRecord { partition_id: PartitionId(1), topic_id: T, replicas: nodes(&[8]), ..Default::default() };
    let image = image_with([fenced.into(), moved.into()]);
    let all = with_all_brokers(&image, &BTreeSet::from([NodeId(7)]));
    let fit: Vec<i32> = all.cluster().brokers().filter(|(_, broker)| !broker.fenced).map(|(id, _)| id.0).collect();
    assert_eq!(fit, [1, 2, 7, 8], "by registration, by being alive, by an assignment; the fenced one stays so");
}

#[test]
fn no_secret_is_shown() {
    let configs = MetadataChange::SetConfigs {
        resource: ConfigTarget::AllBrokers,
        values: one("listener.name.x.ssl.key.password", Secret::new("hunter2")),
    };
    let scram = scram(CredentialMechanism::Sha256);
    let json = serde_json::to_string(&scram).unwrap();
    let salted = json.split("\"salted-password\":\"").nth(1).unwrap().split('"').next().unwrap();
    let image = image_with([]);
    let said = on(&image, &configs, &with_authorizer()).answer.unwrap();
    assert!(said.contains("ssl.key.password"), "{said}");
    let shown = format!("{configs:?} {scram:?} {said}");
    assert!(!shown.contains(salted) && !shown.contains("hunter2") && !json.contains("hunter2"), "{shown}");
}

#[test]
fn every_change_survives_the_way_to_the_controller() {
    let owner = QuotaOwner { user: Some(None), client_id: Some(Some("c".into())), ip: None };
    let default = MetadataChange::SetQuotas { owner, values: one("request_percentage", 0.5) };
    let all = every_change().into_iter().flat_map(|(change, back)| [Some(change), back]).flatten();
    for change in all.chain([default]) {
        let json = serde_json::to_string(&change).unwrap();
        assert_eq!(serde_json::from_str::<MetadataChange>(&json).unwrap(), change, "{json}");
    }
}
