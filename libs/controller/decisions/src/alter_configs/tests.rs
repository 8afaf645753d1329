use metadata_core::image::MetadataImage;
use metadata_core::record::ZkMigrationState;

use super::*;
use crate::review::NoReview;
use crate::testkit::{broker, image, then};

fn set(value: &str) -> ConfigOp {
    ConfigOp::Set(value.to_owned())
}

fn alteration(resource: ConfigResource, ops: &[(&str, ConfigOp)]) -> ConfigAlteration {
    let ops = ops.iter().map(|(key, op)| ((*key).to_owned(), op.clone())).collect();
    ConfigAlteration { resource, ops, replaces_all: false }
}

fn topic(ops: &[(&str, ConfigOp)]) -> ConfigAlteration {
    alteration(ConfigResource::topic("orders"), ops)
}

fn cluster() -> MetadataImage {
    let topic = ConfigResource::topic("orders");
    let records = [
        broker(1).into(),
        config_record(&topic, "retention.ms", Some("60000".into())),
        config_record(&topic, "cleanup.policy", Some("compact".into())),
        config_record(&ConfigResource::broker(Some(NodeId(1))), "log.cleaner.threads", Some("2".into())),
    ];
    image(ZkMigrationState::Migration, records)
}

const CONTROLLER: NodeId = NodeId(3000);

fn decided(before: &MetadataImage, wanted: &[ConfigAlteration]) -> ControllerResult<ConfigResults> {
    alter_configs(before, &TopicDefaults::default(), &BTreeSet::from([CONTROLLER]), wanted, &NoReview)
}

fn altered(before: &MetadataImage, wanted: ConfigAlteration) -> Result<(usize, BTreeMap<String, String>), KafkaError> {
    let resource = wanted.resource.clone();
    let decided = decided(before, &[wanted]);
    decided.answer[0].clone().map_err(|refused| refused.error)?;
    let after = then(before, &decided.records);
    Ok((decided.records.len(), after.config(&resource).cloned().unwrap_or_default()))
}

#[test]
fn configs_are_set_deleted_and_lists_grow_and_shrink() {
    let before = cluster();
    type Row<'a> = (&'a [(&'a str, ConfigOp)], usize, &'a [(&'a str, &'a str)]);
    let table: &[Row<'_>] = &[
        (&[("retention.ms", set("1"))], 1, &[("cleanup.policy", "compact"), ("retention.ms", "1")]),
        (&[("retention.ms", set("60000"))], 0, &[("cleanup.policy", "compact"), ("retention.ms", "60000")]),
        (&[("retention.ms", ConfigOp::Delete)], 1, &[("cleanup.policy", "compact")]),
        (&[("segment.ms", ConfigOp::Delete)], 0, &[("cleanup.policy", "compact"), ("retention.ms", "60000")]),
        (
            &[("cleanup.policy", ConfigOp::Append("delete".into()))],
            1,
            &[("cleanup.policy", "compact,delete"), ("retention.ms", "60000")],
        ),
        (
            &[("retention.ms", ConfigOp::Delete), ("cleanup.policy", ConfigOp::Append("compact".into()))],
            1,
            &[("cleanup.policy", "compact")],
        ),
    ];
    for (at, (ops, records, expected)) in table.iter().enumerate() {
        let expected: BTreeMap<_, _> = expected.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect();
        assert_eq!(altered(&before, topic(ops)), Ok((*records, expected)), "row {at}");
    }
}

#[test]
fn what_brokers_in_zookeeper_mode_cannot_start_with_is_refused_until_the_finalization() {
    for key in ["remote.log.copy.disable", "remote.log.delete.on.disable"] {
        for (state, value, is_accepted) in [
            (ZkMigrationState::Migration, "true", false),
            (ZkMigrationState::Migration, " TRUE", false),
            (ZkMigrationState::Migration, "false", true),
            (ZkMigrationState::PostMigration, "true", true),
        ] {
            let before = image(state, []);
            let defaults = TopicDefaults::default();
            let changed = alter_resource(&before, &defaults, &topic(&[(key, set(value))]));
            let created = new_topic_configs(&before, &defaults, &[(key.to_owned(), Some(value.to_owned()))]);
            assert_eq!([changed.is_ok(), created.is_ok()], [is_accepted; 2], "{key}={value} in {state:?}");
        }
    }
}

#[test]
fn what_is_given_as_a_whole_replaces_what_was_there() {
    let whole = ConfigAlteration { replaces_all: true, ..topic(&[("segment.ms", set("9"))]) };
    let expected = BTreeMap::from([("segment.ms".to_owned(), "9".to_owned())]);
    assert_eq!(altered(&cluster(), whole), Ok((3, expected)));
}

#[test]
fn a_brokers_config_is_written_even_if_it_is_unchanged_or_unknown() {
    let one = |ops: &[(&str, ConfigOp)]| alteration(ConfigResource::broker(Some(NodeId(1))), ops);
    assert_eq!(altered(&cluster(), one(&[("log.cleaner.threads", set("2"))])).unwrap().0, 1);
    assert_eq!(altered(&cluster(), one(&[("my.plugin.setting", set("x"))])).unwrap().0, 1);
    let all = alteration(ConfigResource::broker(None), &[("log.cleaner.threads", set("3"))]);
    assert_eq!(altered(&cluster(), all).unwrap().0, 1);
    assert_eq!(altered(&cluster(), one(&[("log.cleaner.threads", set("many"))])), Err(KafkaError::InvalidConfig));
    let controller = alteration(ConfigResource::broker(Some(CONTROLLER)), &[("log.retention.ms", set("9"))]);
    assert_eq!(altered(&cluster(), controller).unwrap().0, 1);
}

#[test]
fn what_can_not_be_changes_nothing() {
    let resource =
        |code, name: &str| ConfigResource { resource_type: ConfigResourceType::from_code(code), name: name.into() };
    use KafkaError::*;
    let table = [
        (topic(&[("retention.ms", set("soon"))]), InvalidConfig),
        (topic(&[("no.such.config", set("1"))]), InvalidConfig),
        (topic(&[("retention.ms", ConfigOp::Append("1".into()))]), InvalidConfig),
        (topic(&[("remote.storage.enable", set("true"))]), InvalidConfig),
        (topic(&[("segment.ms", set("1")), ("segment.ms", ConfigOp::Delete)]), InvalidRequest),
        (alteration(ConfigResource::topic("nobody"), &[]), UnknownTopicOrPartition),
        // In Kafka's order: an invalid name is reported before a missing resource.
        (alteration(ConfigResource::topic("nobody"), &[("retention.ms", set("soon"))]), InvalidConfig),
        (alteration(ConfigResource::topic(""), &[]), InvalidRequest),
        (alteration(ConfigResource::topic("a/b"), &[]), InvalidTopicException),
        (alteration(resource(4, "-1"), &[]), InvalidRequest),
        (alteration(ConfigResource::broker(Some(NodeId(9))), &[]), BrokerIdNotRegistered),
        (alteration(resource(4, "one"), &[]), InvalidRequest),
        (alteration(resource(16, "metrics"), &[]), InvalidRequest),
        (alteration(resource(8, "1"), &[]), InvalidRequest),
    ];
    for (at, (wanted, error)) in table.into_iter().enumerate() {
        assert_eq!(altered(&cluster(), wanted), Err(error), "row {at}");
    }
    let twice = decided(&cluster(), &[topic(&[("segment.ms", set("1"))]), topic(&[("segment.ms", set("2"))])]);
    assert!(twice.records.is_empty() && twice.answer.iter().all(Result::is_err));
}

#[test]
fn a_brokers_list_that_kafka_4_would_ignore_is_refused() {
    for (value, is_refused) in [("compact,compact", true), ("compact, delete", false)] {
        let wanted = [alteration(ConfigResource::broker(None), &[("log.cleanup.policy", set(value))])];
        let decided = alter_configs(&cluster(), &TopicDefaults::default(), &BTreeSet::new(), &wanted, &NoReview);
        assert_eq!(decided.answer[0].is_err(), is_refused, "{value}");
    }
}

#[test]
fn only_a_new_value_that_the_target_release_refuses_is_refused() {
    let tiny = config_record(&ConfigResource::topic("orders"), "segment.bytes", Some("14".into()));
    let before = then(&cluster(), &[tiny]);
    let of_brokers = |value| alteration(ConfigResource::broker(None), &[("log.segment.bytes", set(value))]);
    for (wanted, is_refused_for_4) in [
        (topic(&[("segment.bytes", set("1048575"))]), true),
        (topic(&[("segment.bytes", set("1048576"))]), false),
        (topic(&[("retention.ms", set("1"))]), false),
        (of_brokers("1048575"), true),
        (of_brokers("1048576"), false),
    ] {
        let wanted = [wanted];
        let is_refused = |target| {
            let defaults = TopicDefaults { target, ..TopicDefaults::default() };
            alter_configs(&before, &defaults, &BTreeSet::new(), &wanted, &NoReview).answer[0].is_err()
        };
        assert_eq!([TargetRelease::Kafka4, TargetRelease::Kafka3_9].map(is_refused), [is_refused_for_4, false]);
    }
}

#[test]
fn no_topic_gets_a_message_format_that_an_old_broker_does_not_know() {
    use kafka_config::BrokerRelease::{V2_8, V3_0, V3_3, V3_9};
    for (oldest, format, is_refused) in [
        (V2_8, "2.8-IV1", false),
        (V2_8, "3.0", true),
        (V2_8, "0.10.2", true),
        (V2_8, "0.11.0", false),
        (V3_0, "0.10.2", false),
        (V3_0, "3.0-IV1", false),
        (V3_3, "3.4", true),
        (V3_9, "3.9", false),
    ] {
        let defaults =
            TopicDefaults { newest_message_format: oldest.newest_message_format(), ..TopicDefaults::default() };
        let wanted = [topic(&[("message.format.version", set(format))])];
        let answer = alter_configs(&cluster(), &defaults, &BTreeSet::new(), &wanted, &NoReview).answer;
        assert_eq!(answer[0].is_err(), is_refused, "{format} beside {oldest}");
    }
}
