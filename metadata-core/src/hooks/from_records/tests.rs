use super::*;
use crate::image::MetadataDelta;
use crate::record::{
    PartitionChangeRecord, QuotaEntityData, RegisterBrokerRecord, RemoveAccessControlEntryRecord,
    RemoveDelegationTokenRecord, RemoveTopicRecord, UnregisterBrokerRecord, UserScramCredentialRecord,
};
use crate::uuid::Uuid;

const OLD: TopicId = TopicId(Uuid::from_u64_pair(7, 1));
const NEW: TopicId = TopicId(Uuid::from_u64_pair(7, 2));

fn ids(ids: &[i32]) -> Vec<NodeId> {
    ids.iter().copied().map(NodeId).collect()
}

fn topic(topic_id: TopicId, name: &str) -> MetadataRecord {
    TopicRecord { name: name.into(), topic_id, ..Default::default() }.into()
}

fn partition(topic_id: TopicId, number: i32, replicas: &[i32]) -> MetadataRecord {
    let partition_id = PartitionId(number);
    PartitionRecord { topic_id, partition_id, replicas: ids(replicas), isr: ids(replicas), ..Default::default() }.into()
}

fn moved(replicas: &[i32], removing: &[i32]) -> MetadataRecord {
    PartitionChangeRecord {
        topic_id: OLD,
        partition_id: PartitionId(0),
        replicas: Some(ids(replicas)),
        removing_replicas: Some(ids(removing)),
        ..Default::default()
    }
    .into()
}

fn config(topic: &str, name: &str, value: Option<&str>) -> MetadataRecord {
    let value = value.map(str::to_owned);
    ConfigRecord { resource_type: 2, resource_name: topic.into(), name: name.into(), value, ..Default::default() }
        .into()
}

fn values(values: &[(&str, Option<&str>)]) -> ConfigValues {
    ConfigValues(values.iter().map(|(name, value)| ((*name).to_owned(), value.map(str::to_owned))).collect())
}

fn quota(key: &str, value: Option<f64>) -> MetadataRecord {
    let user = QuotaEntityData { entity_type: "user".into(), entity_name: Some("ann".into()), ..Default::default() };
    let remove = value.is_none();
    let value = value.unwrap_or_default();
    ClientQuotaRecord { entity: vec![user], key: key.into(), value, remove, ..Default::default() }.into()
}

/// Broker 1, and the topic `old` with one partition and two configs, and then `more`.
fn image(more: &[MetadataRecord]) -> MetadataImage {
    let first = [
        RegisterBrokerRecord { broker_id: NodeId(1), ..Default::default() }.into(),
        topic(OLD, "old"),
        partition(OLD, 0, &[1, 2]),
        config("old", "retention.ms", Some("5")),
        config("old", "a.password", Some("hunter2")),
    ];
    let mut delta = MetadataDelta::new(&MetadataImage::empty());
    for record in first.iter().chain(more) {
        delta.replay(record).unwrap();
    }
    delta.image().clone()
}

fn list(records: &[MetadataRecord], image: &MetadataImage) -> Vec<Change> {
    list_changes(records, image, |_, name| name.ends_with("password"))
}

#[test]
fn the_records_of_one_topic_are_one_change() {
    let created = |name: &str, assignment: &[&[i32]], configs| {
        let assignment = assignment.iter().map(|replicas| ids(replicas)).collect();
        Change::CreateTopic(TopicCreation { name: name.into(), id: NEW, assignment, configs: values(configs) })
    };
    let deleted = |name: &str, id| Change::DeleteTopic(TopicRemoval { name: name.into(), id });
    let grown = TopicGrowth { name: "old".into(), first_partition: 1, assignment: vec![ids(&[2]), ids(&[3])] };
    let altered = ConfigUpdate {
        resource: ConfigResource::topic("old"),
        altered: ["retention.ms".to_owned(), "segment.ms".to_owned()].into(),
        configs: values(&[("a.password", None), ("segment.ms", Some("9"))]),
    };
    let image = image(&[]);
    let table = [
        (
            "a new topic",
            vec![topic(NEW, "new"), config("new", "segment.ms", Some("9")), partition(NEW, 0, &[2, 1])],
            vec![created("new", &[&[2, 1]], &[("segment.ms", Some("9"))])],
        ),
        ("a deletion takes the configs with it", image.topic_removal(OLD), vec![deleted("old", OLD)]),
        (
            "a topic that is created again has none of the old configs",
            [image.topic_removal(OLD), vec![topic(NEW, "old")]].concat(),
            vec![deleted("old", OLD), created("old", &[], &[])],
        ),
        (
            "a topic that is deleted at once",
            vec![topic(NEW, "new"), RemoveTopicRecord { topic_id: NEW, ..Default::default() }.into()],
            vec![created("new", &[], &[]), deleted("new", NEW)],
        ),
        (
            "more partitions",
            vec![partition(OLD, 1, &[2]), partition(OLD, 2, &[3])],
            vec![Change::CreatePartitions(grown)],
        ),
        (
            "configs, with those that stay",
            vec![config("old", "retention.ms", None), config("old", "segment.ms", Some("9"))],
            vec![Change::AlterConfigs(altered)],
        ),
    ];
    for (what, records, expected) in table {
        assert_eq!(list(&records, &image), expected, "{what}");
    }
}

#[test]
fn a_reassignment_is_a_change_when_it_is_ordered_and_not_when_it_ends() {
    let begun = || moved(&[1, 3, 2], &[2]);
    let election = PartitionChangeRecord {
        topic_id: OLD,
        partition_id: PartitionId(0),
        leader: NodeId(2),
        isr: Some(ids(&[2])),
        ..Default::default()
    };
    let table = [
        ("begun", vec![], vec![begun()], vec![([1, 2], [1, 3])]),
        ("another order", vec![], vec![moved(&[2, 1], &[])], vec![([1, 2], [2, 1])]),
        ("by a whole partition", vec![], vec![partition(OLD, 0, &[3, 4])], vec![([1, 2], [3, 4])]),
        ("complete", vec![begun()], vec![moved(&[1, 3], &[])], vec![]),
        ("cancelled", vec![begun()], vec![moved(&[1, 2], &[])], vec![([1, 3], [1, 2])]),
        ("begun and cancelled", vec![], vec![begun(), moved(&[1, 2], &[])], vec![([1, 2], [1, 3]), ([1, 3], [1, 2])]),
        ("an election", vec![], vec![election.into()], vec![]),
    ];
    for (what, before, records, expected) in table {
        let change = |(previous, target): &([i32; 2], [i32; 2])| {
            let moved = ReplicaMove { name: "old".into(), partition: 0, previous: ids(previous), target: ids(target) };
            Change::ReassignPartition(moved)
        };
        assert_eq!(list(&records, &image(&before)), expected.iter().map(change).collect::<Vec<_>>(), "{what}");
    }
}

#[test]
fn a_removal_shows_what_is_removed() {
    let acl = crate::record::AccessControlEntryRecord { principal: "User:ann".into(), ..Default::default() };
    let token = DelegationTokenRecord { token_id: "t".into(), owner: "User:ann".into(), ..Default::default() };
    let unregistered = |id| UnregisterBrokerRecord { broker_id: NodeId(id), ..Default::default() }.into();
    let image = image(&[acl.clone().into(), token.clone().into(), quota("a", Some(1.0)), quota("b", Some(2.0))]);
    let records = [
        RemoveAccessControlEntryRecord { id: acl.id, ..Default::default() }.into(),
        token.clone().into(),
        RemoveDelegationTokenRecord { token_id: "t".into(), ..Default::default() }.into(),
        quota("a", None),
        quota("c", Some(3.0)),
        unregistered(1),
        unregistered(3000),
    ];
    let token = DelegationToken::from_record(&token);
    let quotas = [("b".into(), QuotaValue(2.0)), ("c".into(), QuotaValue(3.0))].into();
    let expected = [
        Change::DeleteAcl((&acl).into()),
        Change::SetTokenExpiry { id: "t".into(), token: token.clone() },
        Change::DeleteToken { id: "t".into(), token },
        Change::AlterQuotas { entity: QuotaEntity::of([("user", Some("ann"))]), quotas },
        Change::UnregisterBroker { id: NodeId(1) },
    ];
    assert_eq!(list(&records, &image), expected);
}

#[test]
fn no_change_contains_a_secret() {
    let credential = UserScramCredentialRecord { name: "ann".into(), stored_key: vec![231; 4], ..Default::default() };
    let records = [config("old", "b.password", Some("swordfish")), credential.into()];
    let shown = format!("{:?}", list(&records, &image(&[])));
    assert!(shown.contains("a.password") && shown.contains("b.password") && shown.contains("ann"), "{shown}");
    assert!(!shown.contains("hunter2") && !shown.contains("swordfish") && !shown.contains("231"), "{shown}");
}
