use std::collections::BTreeSet;

use metadata_core::image::MetadataImage;

use super::value::has_variable;
use super::*;

/// Which values Kafka's own classes accept: see `data/README.md`.
const VERDICTS: &str = include_str!("../../data/config-verdicts.tsv");

/// The controllers' addresses: only brokers check them, so any value is accepted here.
const LEFT_TO_BROKERS: &str = "controller.quorum.bootstrap.servers";

const TOPIC: ConfigResourceType = ConfigResourceType::Topic;
const BROKER: ConfigResourceType = ConfigResourceType::Broker;

fn configs(pairs: &str) -> BTreeMap<String, String> {
    let pairs = pairs.split(';').filter_map(|pair| pair.split_once('='));
    pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

/// Removes the quotation marks of the table and resolves its escapes.
fn unquoted(text: &str) -> String {
    let inside = text.strip_circumfix('"', '"').expect(text);
    inside.replace("\\t", "\t").replace("\\n", "\n")
}

#[test]
fn every_line_of_the_table_is_understood_and_no_name_is_there_twice() {
    let rows: Vec<_> = table::rows().collect::<Result<_, _>>().unwrap();
    let names: BTreeSet<_> = rows.iter().map(|row| (row.resource_type.code(), row.def.name)).collect();
    assert_eq!(names.len(), rows.len());
    assert_eq!(ConfigDefs::topic().iter().count(), 36);
    assert_eq!(ConfigDefs::broker().iter().count(), 332);
    assert_eq!(rows.len(), 36 + 332);
    assert_eq!(rows.iter().filter(|row| row.def.is_internal).count(), 14);
}

#[test]
fn every_default_but_null_is_a_value_that_may_be_set() {
    for defs in [ConfigDefs::topic(), ConfigDefs::broker()] {
        for def in defs.iter() {
            assert_eq!(def.default.map(|default| defs.check(def.name, default)).unwrap_or(Ok(())), Ok(()), "{def:?}");
        }
    }
    // Null and an empty text are not the same.
    assert_eq!(ConfigDefs::broker().get("log.dirs").unwrap().default, None);
    assert_eq!(ConfigDefs::broker().get("metric.reporters").unwrap().default, Some(""));
    assert_eq!(ConfigDefs::topic().get("retention.ms").unwrap().default, Some("604800000"));
}

#[test]
fn brokers_have_every_config_that_topics_take_their_default_from() {
    let topic = ConfigDefs::topic();
    let broker = ConfigDefs::broker();
    let mut without = Vec::new();
    for def in topic.iter() {
        assert!(def.synonyms.iter().all(|synonym| broker.get(synonym).is_some()), "{def:?}");
        if def.synonyms.is_empty() {
            without.push(def.name);
        }
    }
    // `LogConfig.CONFIGS_WITH_NO_SERVER_DEFAULTS`
    let expected = [
        "follower.replication.throttled.replicas",
        "leader.replication.throttled.replicas",
        "remote.log.copy.disable",
        "remote.log.delete.on.disable",
        "remote.storage.enable",
    ];
    assert_eq!(without, expected);
    assert_eq!(topic.get("segment.ms").unwrap().synonyms, ["log.roll.ms", "log.roll.hours"]);
}

/// The topic inherits nothing but Kafka's defaults.
fn check_whole(
    before: &BTreeMap<String, String>,
    after: &BTreeMap<String, String>,
    remote_storage: RemoteStorage,
) -> Result<(), ConfigRefusal> {
    let image = MetadataImage::default();
    let file = BTreeMap::new();
    check_topic_configs(before, after, &InheritedConfigs::of(&image, None, &file), remote_storage)
}

#[test]
fn each_value_is_accepted_or_refused_as_kafkas_classes_do() {
    let mut seen = [0_u32; 2];
    let mut differ = Vec::new();
    for line in VERDICTS.lines().skip(1) {
        let columns: Vec<&str> = line.split('\t').collect();
        let &[resource, name, value, verdict] = columns.as_slice() else { panic!("{line}") };
        let is_accepted = match resource {
            "topic" => ConfigDefs::topic().check(name, &unquoted(value)).is_ok(),
            "broker" if name == LEFT_TO_BROKERS => {
                assert_eq!(ConfigDefs::broker().check(name, &unquoted(value)), Ok(()));
                continue;
            }
            "broker" => ConfigDefs::broker().check(name, &unquoted(value)).is_ok(),
            "whole" | "whole-tiered" => {
                let is_tiered = resource == "whole-tiered";
                let remote_storage = if is_tiered { RemoteStorage::Enabled } else { RemoteStorage::Disabled };
                let [before, after] = [name, value].map(|pairs| configs(&unquoted(pairs)));
                check_whole(&before, &after, remote_storage).is_ok()
            }
            _ => panic!("{line}"),
        };
        if is_accepted != (verdict == "accepted") {
            differ.push(line);
        }
        seen[usize::from(verdict == "accepted")] += 1;
    }
    assert_eq!(differ, Vec::<&str>::new());
    assert!(seen.iter().all(|count| *count > 1000), "{seen:?}");
}

#[test]
fn what_is_refused_is_named_with_the_reason_and_what_to_do_instead() {
    let topic = ConfigDefs::topic();
    let table = [
        ("", "x", "the config has no name: name the config to change"),
        (
            "retention.msec",
            "5",
            "topics have no config retention.msec: kafka-configs --describe --all lists the valid ones",
        ),
        (
            "Retention.ms",
            "5",
            "topics have no config Retention.ms: kafka-configs --describe --all lists the valid ones",
        ),
        ("a\nb", "5", "topics have no config a\\nb: kafka-configs --describe --all lists the valid ones"),
        ("preallocate", "yes", "preallocate can't be \"yes\": set it to true or false"),
        ("retention.ms", "soon", "retention.ms can't be \"soon\": set it to a 64-bit integer"),
        ("retention.ms", "-2", "retention.ms can't be \"-2\": set it to a number that is at least -1"),
        ("min.cleanable.dirty.ratio", "2", "min.cleanable.dirty.ratio can't be \"2\": set it to a number from 0 to 1"),
        ("compression.gzip.level", "0", "compression.gzip.level can't be \"0\": set it to a number from 1 to 9, or -1"),
        ("cleanup.policy", "keep", "cleanup.policy can't be \"keep\": set it to one of compact, delete"),
        (
            "message.format.version",
            "7",
            "message.format.version can't be \"7\": set it to a version of Kafka such as 3.9-IV0",
        ),
        (
            "leader.replication.throttled.replicas",
            "0",
            "leader.replication.throttled.replicas can't be \"0\": set it to *, or to comma-separated \
             partition:broker pairs such as 0:1,0:2",
        ),
    ];
    for (name, value, told) in table {
        assert_eq!(topic.check(name, value).unwrap_err().to_string(), told);
    }
}

#[test]
fn brokers_take_unknown_configs_and_values_that_only_they_can_look_up() {
    let table = [
        ("my.plugin.setting", "anything", true),
        ("log.retention.ms", "soon", false),
        ("log.retention.ms", "${file:/etc/kafka:retention}", true),
        ("log.retention.ms", "${retention}", false),
        ("leader.replication.throttled.rate", "1000", true),
        ("leader.replication.throttled.rate", "-1", false),
        ("controller.quorum.voters", "what is not a voter", true),
        ("listener.name.internal.ssl.client.auth", "required", true),
        ("listener.name.internal.ssl.client.auth", "maybe", false),
        ("listener.name.internal.plain.connections.max.reauth.ms", "never", false),
        ("listener.name.internal.plain.connections.max.reauth.ms", "5", true),
        ("listener.name.internal", "x", true),
        ("", "x", false),
    ];
    for (name, value, is_accepted) in table {
        assert_eq!(ConfigDefs::broker().check(name, value).is_ok(), is_accepted, "{name}={value}");
    }
    // Topics support neither variables nor overrides for a listener.
    assert!(ConfigDefs::topic().check("retention.ms", "${file:/etc/kafka:retention}").is_err());
    assert!(ConfigDefs::topic().check("listener.name.internal.retention.ms", "5").is_err());
}

#[test]
fn a_variable_has_a_provider_and_an_end() {
    let table = [
        ("${env:X}", true),
        ("a ${file:/p:k} b", true),
        ("${x}${env:Y}", true),
        ("${env:X", false),
        ("${}", false),
        ("$", false),
    ];
    for (value, has) in table {
        assert_eq!(has_variable(value), has, "{value}");
    }
}

#[test]
fn what_may_be_a_secret_is_sensitive() {
    let table = [
        (TOPIC, "retention.ms", false),
        (TOPIC, "unknown", true),
        (TOPIC, "ssl.keystore.password", true),
        (BROKER, "log.retention.ms", false),
        (BROKER, "ssl.keystore.password", true),
        (BROKER, "ssl.keystore.location", false),
        (BROKER, "sasl.jaas.config", true),
        (BROKER, "my.plugin.setting", true),
        (BROKER, "listener.name.internal.ssl.keystore.location", false),
        (BROKER, "listener.name.internal.ssl.keystore.password", true),
        (BROKER, "listener.name.internal.plain.sasl.jaas.config", true),
        (BROKER, "listener.name.internal", true),
        (BROKER, "follower.replication.throttled.rate", false),
        (ConfigResourceType::ClientMetrics, "metrics", true),
        (ConfigResourceType::Unknown(99), "x", true),
    ];
    for (resource_type, name, sensitive) in table {
        assert_eq!(is_sensitive(resource_type, name), sensitive, "{resource_type:?} {name}");
    }
}

#[test]
fn no_reason_shows_a_password_or_all_of_a_long_value() {
    let password = ConfigDefs::broker().get("ssl.key.password").unwrap();
    let reason = ConfigRefusal::value(password, password.name, "hunter2", "another");
    assert_eq!(reason.to_string(), "ssl.key.password can't be [hidden]: set it to another");
    assert!(!format!("{reason:?}").contains("hunter2"));

    let reason = ConfigDefs::topic().check("preallocate", &"y".repeat(5000)).unwrap_err().to_string();
    assert!(reason.contains("yyy...") && reason.len() < 200, "{reason}");
    let too_long = "s".repeat(VALUE_BYTES_MAX + 1);
    let reason = ConfigDefs::broker().check("ssl.keystore.key", &too_long).unwrap_err();
    assert_eq!(
        reason.to_string(),
        "the value of ssl.keystore.key has 32768 bytes, but at most 32767 are allowed: set a shorter one"
    );
}

#[test]
fn names_and_values_have_a_length_that_is_the_most() {
    let broker = ConfigDefs::broker();
    assert_eq!(broker.check(&"n".repeat(NAME_BYTES_MAX), "x"), Ok(()));
    let reason = broker.check(&"n".repeat(NAME_BYTES_MAX + 1), "x").unwrap_err();
    assert_eq!(
        reason.to_string(),
        "the name of a config has 1001 bytes, but at most 1000 are allowed: use a shorter one"
    );
    assert_eq!(broker.check("x", &"v".repeat(VALUE_BYTES_MAX)), Ok(()));
    assert!(broker.check("x", &"v".repeat(VALUE_BYTES_MAX + 1)).is_err());

    let whole = |name_bytes: usize| {
        let halves = [("a".to_owned(), "v".repeat(500_000)), ("b".repeat(name_bytes), "v".repeat(400_000))];
        check_total_size(&BTreeMap::from(halves))
    };
    let room = WHOLE_BYTES_MAX - 900_000 - 1 - 12;
    assert_eq!(whole(room), Ok(()));
    assert_eq!(whole(room + 1), Err(ConfigRefusal::TotalTooLarge { bytes: WHOLE_BYTES_MAX + 1 }));
    // Characters that are longer in JSON count with their length there.
    assert!(check_total_size(&BTreeMap::from([("x".to_owned(), "\u{1}".repeat(200_000))])).is_err());
    let replicas = vec!["1:1"; 10_000].join(",");
    let wanted = BTreeMap::from([("leader.replication.throttled.replicas".to_owned(), replicas)]);
    let reason = check_whole(&BTreeMap::new(), &wanted, RemoteStorage::Disabled).unwrap_err().to_string();
    assert!(reason.ends_with("has 39999 bytes, but at most 32767 are allowed: set a shorter one"), "{reason}");
}

#[test]
fn configs_of_a_topic_that_can_not_be_together_are_told_with_what_to_do() {
    let table = [
        (
            "",
            "min.compaction.lag.ms=6;max.compaction.lag.ms=5",
            "min.compaction.lag.ms is 6, which is more than max.compaction.lag.ms, which is 5: lower the first or raise the \
             second",
        ),
        (
            "remote.storage.enable=true",
            "",
            "remote.storage.enable changes from true to false, which would leave data behind in remote storage: set \
             remote.log.delete.on.disable=true to delete it, or keep remote.storage.enable=true and set \
             remote.log.copy.disable=true to keep it",
        ),
        (
            "",
            "remote.storage.enable=true;cleanup.policy=compact",
            "remote.storage.enable is true and cleanup.policy contains compact, but compacted logs can't be in remote storage: set \
             cleanup.policy=delete, or leave remote storage off",
        ),
        (
            "",
            "remote.storage.enable=true;local.retention.ms=-1",
            "local.retention.ms is -1, which is more than retention.ms, which is 604800000: lower the first or raise the \
             second; a local retention of -2 follows the other, and -1 has no bound",
        ),
        (
            "",
            "remote.storage.enable=true;remote.log.copy.disable=true;retention.bytes=9;local.retention.bytes=8",
            "remote.log.copy.disable is true, local.retention.bytes is 8, and retention.bytes is 9: set both retentions to the \
             same, because nothing is copied to remote storage any longer",
        ),
    ];
    for (before, after, told) in table {
        let reason = check_whole(&configs(before), &configs(after), RemoteStorage::Enabled).unwrap_err();
        assert_eq!(reason.to_string(), told);
    }
    let remote = configs("remote.storage.enable=true");
    assert_eq!(
        check_whole(&remote, &remote, RemoteStorage::Disabled).unwrap_err().to_string(),
        "remote.storage.enable is true, but this cluster has no remote storage: leave it false, or set \
         remote.log.storage.system.enable=true for the cluster"
    );
}

#[test]
fn lists_are_appended_to_and_subtracted_from_as_kafka_does() {
    // The list, the current value, the change, and the results of appending and subtracting it.
    let table = [
        ("cleanup.policy", None, "compact", "delete,compact", "delete"),
        ("cleanup.policy", None, "delete", "delete", ""),
        ("cleanup.policy", Some(""), "compact", "compact", ""),
        ("cleanup.policy", Some("compact"), "delete,compact", "compact,delete", ""),
        ("cleanup.policy", Some("a,b,a"), "a", "a,b,a", "b,a"),
        ("cleanup.policy", Some("a,,b,"), "c", "a,b,c", "a,b"),
        ("cleanup.policy", Some("a, b"), "b", "a, b,b", "a, b"),
        ("cleanup.policy", Some("a"), "b,b", "a,b", "a"),
        ("cleanup.policy", Some("a"), "b,,c,,", "a,b,,c", "a"),
        ("cleanup.policy", Some("a"), "", "a,", "a"),
        ("cleanup.policy", Some("a"), ",", "a", "a"),
        ("leader.replication.throttled.replicas", None, "0:1,0:2", "0:1,0:2", ""),
        ("leader.replication.throttled.replicas", Some("0:1,0:2"), "0:1", "0:1,0:2", "0:2"),
    ];
    for (name, current, change, appended, subtracted) in table {
        let topic = ConfigDefs::topic();
        assert_eq!(topic.append(name, current, change).as_deref(), Ok(appended), "{current:?} + {change}");
        assert_eq!(topic.subtract(name, current, change).as_deref(), Ok(subtracted), "{current:?} - {change}");
    }
    // Null counts as an empty list.
    let broker = ConfigDefs::broker();
    assert_eq!(broker.append("zookeeper.ssl.cipher.suites", None, "A").as_deref(), Ok("A"));
    assert_eq!(broker.append("ssl.enabled.protocols", None, "TLSv1.1").as_deref(), Ok("TLSv1.2,TLSv1.3,TLSv1.1"));
}

#[test]
fn what_is_no_list_is_neither_appended_to_nor_subtracted_from() {
    let table = [
        (ConfigDefs::topic(), "retention.ms"),
        (ConfigDefs::topic(), "unknown"),
        (ConfigDefs::broker(), "my.plugin.list"),
        (ConfigDefs::broker(), "listener.name.internal.ssl.enabled.protocols"),
    ];
    for (defs, name) in table {
        let refused = Err(ConfigRefusal::NotAList { name: ShownValue::name(name) });
        assert_eq!(defs.append(name, Some("1"), "2"), refused, "{name}");
        assert_eq!(defs.subtract(name, Some("1"), "2"), refused, "{name}");
    }
    assert_eq!(
        ConfigDefs::topic().append("retention.ms", None, "5").unwrap_err().to_string(),
        "retention.ms is not a list, so nothing can be appended to it or subtracted from it: set it instead"
    );
}

#[test]
fn kinds_of_resources_without_definitions_have_none() {
    assert!(ConfigDefs::of(TOPIC).is_some_and(|defs| defs.get("retention.ms").is_some()));
    assert!(ConfigDefs::of(BROKER).is_some_and(|defs| defs.get("log.retention.ms").is_some()));
    for other in [ConfigResourceType::ClientMetrics, ConfigResourceType::Group, ConfigResourceType::Unknown(7)] {
        assert!(ConfigDefs::of(other).is_none());
    }
}

/// `RemoteTopicCrudTest.testCreateRemoteTopicWithInvalidRetentionTime`.
#[test]
fn what_a_topic_inherits_must_fit_to_what_it_has() {
    let table = [
        ("", "", true),
        ("log.local.retention.ms=1000", "retention.ms=500", false),
        ("log.local.retention.ms=1000", "retention.ms=1000", true),
        ("log.local.retention.ms=1000", "retention.ms=500;local.retention.ms=400", true),
        ("log.retention.hours=1", "local.retention.ms=3600001", false),
        ("log.retention.ms=-7", "local.retention.ms=3600001", true),
        ("log.cleanup.policy=compact", "", false),
    ];
    for (file, own, fits) in table {
        let image = MetadataImage::default();
        let file = configs(file);
        let mut own = configs(own);
        own.insert("remote.storage.enable".into(), "true".into());
        let inherited = InheritedConfigs::of(&image, None, &file);
        let checked = check_topic_configs(&BTreeMap::new(), &own, &inherited, RemoteStorage::Enabled);
        assert_eq!(checked.is_ok(), fits, "{file:?} {own:?}: {checked:?}");
    }
}
