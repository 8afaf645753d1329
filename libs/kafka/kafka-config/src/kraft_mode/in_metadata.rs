//! Configs in the metadata that Kafka 4.x no longer knows, or for which it has raised the minimum, and values that no
//! controller of Kafka's can parse.
//!
//! Kafka 4.x silently ignores the first kind, so that, for example, a limit disappears. Brokers do not start if a topic
//! has one of the second kind. (Tried with 4.4.0; names and ranges come from comparing the config definitions of 3.9.2
//! and 4.4.0.) All are converted here, so that Kafka behaves as before.

use metadata_core::image::{ConfigResourceType, MetadataImage};
use metadata_core::record::ConfigRecord;

use super::{LISTS, SEGMENT_BYTES_MIN, TargetRelease, remove_empty_and_duplicates};
use crate::definitions::{ConfigDefs, ConfigRefusal};

/// The topic configs of Kafka 3.9 that Kafka 4 no longer knows. It ignores them in the metadata, and refuses a request that sets one.
/// `testbench/conformance/tests/integration/config_defs.rs` checks the list against both releases.
pub const DROPPED_TOPIC_CONFIGS: [&str; 3] =
    ["message.downconversion.enable", "message.format.version", "message.timestamp.difference.max.ms"];

/// Whether this value of a limit is `Long.MAX_VALUE`, which Kafka uses for "no limit".
pub fn is_unlimited(value: &str) -> bool {
    value.trim().parse::<i64>() == Ok(i64::MAX)
}

/// Whether brokers of Kafka 4 start if a topic or a broker has this config, given that Kafka 3.9 accepts it.
///
/// # Errors
/// Why they don't.
pub fn check_for_kafka_4(kind: ConfigResourceType, name: &str, value: &str) -> Result<(), ConfigRefusal> {
    let is_limited = matches!(
        (kind, name),
        (ConfigResourceType::Topic, "segment.bytes") | (ConfigResourceType::Broker, "log.segment.bytes")
    );
    if is_limited && value.trim().parse().is_ok_and(|bytes: i64| bytes < SEGMENT_BYTES_MIN) {
        let conflict = format!("{name} is below {SEGMENT_BYTES_MIN}, with which Kafka 4 brokers refuse to start");
        return Err(ConfigRefusal::Conflict { conflict, remedy: "set it to that, or more" });
    }
    Ok(())
}

/// If a broker's dynamic config is a list with an empty or repeated entry, returns the list without those entries.
///
/// Kafka 4 would ignore such a config, and only log a line (KIP-1161). With `log.cleanup.policy=compact,compact`, for
/// example, it would then delete messages that compaction has kept. Listener settings are left alone, because they are
/// cleaned when they are copied into the broker's file.
pub fn clean_broker_list_value(name: &str, value: &str) -> Option<String> {
    let is_copied = LISTS.contains(&name) || name.starts_with("listener.name.");
    if is_copied {
        return None;
    }
    let repaired = remove_empty_and_duplicates(name, value);
    if repaired == value { None } else { Some(repaired) }
}

/// How a config was changed instead of being copied.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfigChange {
    /// The topic or broker that has the config.
    pub resource: String,
    /// The config's name.
    pub name: String,
    /// Whether nothing takes its place.
    pub is_left_out: bool,
    /// Why it is left out, or else how it was changed.
    pub what: String,
}

impl ConfigChange {
    /// What has become of the config.
    pub fn describe(&self) -> String {
        format!("{}{}", if self.is_left_out { "left out: " } else { "" }, self.what)
    }
}

/// Translates a config for Kafka 4. Returns the configs that replace it (itself, others, or none), and the change, if
/// any.
///
/// `is_set` says whether the same resource also has the config with a given name.
pub fn translate(record: ConfigRecord, is_set: impl Fn(&str) -> bool) -> (Vec<ConfigRecord>, Option<ConfigChange>) {
    let Some(trimmed) = trim_config(&record) else { return translate_for_kafka_4(record, is_set) };
    let trimming = ConfigChange {
        resource: describe_resource(ConfigResourceType::from_code(record.resource_type), &record.resource_name),
        name: record.name,
        is_left_out: false,
        what: "lost the white space around its value".to_owned(),
    };
    let (replacements, change) = translate_for_kafka_4(trimmed, is_set);
    (replacements, change.or(Some(trimming)))
}

/// The config with its value [trimmed](ConfigDefs::trim_value); `None` if that changes nothing.
fn trim_config(record: &ConfigRecord) -> Option<ConfigRecord> {
    let value = record.value.as_deref()?;
    let trimmed = ConfigDefs::of(ConfigResourceType::from_code(record.resource_type))?.trim_value(&record.name, value);
    if trimmed == value { None } else { Some(ConfigRecord { value: Some(trimmed.to_owned()), ..record.clone() }) }
}

fn translate_for_kafka_4(
    record: ConfigRecord,
    is_set: impl Fn(&str) -> bool,
) -> (Vec<ConfigRecord>, Option<ConfigChange>) {
    let kind = ConfigResourceType::from_code(record.resource_type);
    // Dynamic broker configs have the topic configs' names with a prefix.
    let prefix = match kind {
        ConfigResourceType::Topic => "",
        ConfigResourceType::Broker => "log.",
        _ => return (vec![record], None),
    };
    let Some(name) = record.name.strip_prefix(prefix) else { return (vec![record], None) };

    let replaced = |what: String| ConfigChange {
        resource: describe_resource(kind, &record.resource_name),
        name: record.name.clone(),
        is_left_out: false,
        what,
    };
    let left_out = |why: &str| ConfigChange { is_left_out: true, ..replaced(why.to_owned()) };

    match name {
        "message.format.version" => (Vec::new(), Some(left_out("every message is written in the newest format"))),
        "message.downconversion.enable" => {
            (Vec::new(), Some(left_out("messages are no longer converted to older formats")))
        }
        "message.timestamp.difference.max.ms" => {
            // Kafka 3 uses this value for the "before" and the "after" limit, unless that limit is set itself
            // (KIP-937).
            let names = ["before", "after"].map(|side| format!("{prefix}message.timestamp.{side}.max.ms"));
            let names: Vec<String> = names.into_iter().filter(|name| !is_set(name)).collect();
            let change = match names.as_slice() {
                [] => left_out("the limits of both sides are set and take precedence"),
                names => replaced(format!("became {} of the same value", names.join(" and "))),
            };
            (names.into_iter().map(|name| ConfigRecord { name, ..record.clone() }).collect(), Some(change))
        }
        "segment.bytes" => {
            let value = record.value.as_deref().map_or("", str::trim);
            if check_for_kafka_4(kind, &record.name, value).is_ok() {
                return (vec![record], None);
            }
            let change = replaced(format!("raised from {value} to {SEGMENT_BYTES_MIN}, the minimum in Kafka 4.x"));
            (vec![ConfigRecord { value: Some(SEGMENT_BYTES_MIN.to_string()), ..record }], Some(change))
        }
        _ => (vec![record], None),
    }
}

/// A config in the metadata that Kafka 4.x does not accept unchanged.
#[derive(Debug, Clone, PartialEq)]
pub struct TranslatedConfig {
    /// The config as it is in the metadata.
    pub original: ConfigRecord,
    /// The configs with the same effect in Kafka 4.x; empty if it no longer has any effect.
    pub replacements: Vec<ConfigRecord>,
    /// The resource and config, and what was changed.
    pub change: ConfigChange,
}

impl TranslatedConfig {
    /// Whether configs with other names take its place.
    pub fn is_renamed(&self) -> bool {
        self.replacements.iter().any(|replacement| replacement.name != self.original.name)
    }
}

/// All configs in the metadata that must be changed for Kafka 4.x.
pub fn translate_all_configs(image: &MetadataImage) -> Vec<TranslatedConfig> {
    let mut all = Vec::new();
    for (resource, entries) in image.configs() {
        for (name, value) in &entries.0 {
            let original = ConfigRecord {
                resource_type: resource.resource_type.code(),
                resource_name: resource.name.to_string(),
                name: name.clone(),
                value: Some(value.clone()),
                ..ConfigRecord::default()
            };
            // Kafka 3 can't tell "no limit" from "not set", so the old limit applies to such a side too
            // (`LogConfig.getMessageTimestampAfterMaxMs`).
            let is_set =
                |other: &str| entries.0.get(other).is_some_and(|own| !is_unlimited(own) || is_unlimited(value));
            if let (replacements, Some(change)) = translate(original.clone(), is_set) {
                all.push(TranslatedConfig { original, replacements, change });
            }
        }
    }
    all
}

/// The configs to set before the controllers of `target` take over: values that they can parse, and for Kafka 4 the
/// replacements of the configs that it has renamed. The list is empty once they are set.
pub fn list_configs_for_hand_over(image: &MetadataImage, target: TargetRelease) -> Vec<ConfigRecord> {
    let mut records = Vec::new();
    for config in translate_all_configs(image) {
        records.extend(trim_config(&config.original));
        if target == TargetRelease::Kafka4 && config.is_renamed() {
            records.extend(config.replacements);
        }
    }
    records
}

/// Describes a resource that has configs, for messages.
pub fn describe_resource(kind: ConfigResourceType, name: &str) -> String {
    match (kind, name) {
        (ConfigResourceType::Broker, "") => "all brokers".to_owned(),
        (ConfigResourceType::Broker, name) => format!("broker {name}"),
        (_, name) => format!("topic {name}"),
    }
}

#[cfg(test)]
mod tests {
    use metadata_core::image::MetadataDelta;

    use super::*;

    fn config(kind: ConfigResourceType, name: &str, value: &str) -> ConfigRecord {
        ConfigRecord {
            resource_type: kind.code(),
            resource_name: "7".to_owned(),
            name: name.to_owned(),
            value: Some(value.to_owned()),
            ..Default::default()
        }
    }

    #[test]
    fn each_config_becomes_what_both_releases_take() {
        use ConfigResourceType::{Broker, Topic};
        let min = "1048576";
        type Row<'a> = (ConfigResourceType, &'a str, &'a str, &'a [(&'a str, &'a str)], bool);
        let rows: [Row<'_>; 19] = [
            (Topic, "min.insync.replicas", "2 ", &[("min.insync.replicas", "2")], true),
            (Broker, "min.insync.replicas", "\t2\r", &[("min.insync.replicas", "2")], true),
            (Topic, "unclean.leader.election.enable", "TRUE ", &[("unclean.leader.election.enable", "TRUE")], true),
            (Topic, "segment.bytes", " 14", &[("segment.bytes", min)], true),
            (Broker, "ssl.key.password", "2 ", &[("ssl.key.password", "2 ")], false),
            (Broker, "of.a.plugin", "2 ", &[("of.a.plugin", "2 ")], false),
            (Topic, "retention.ms", "5", &[("retention.ms", "5")], false),
            (Topic, "message.format.version", "2.4", &[], true),
            (Topic, "message.downconversion.enable", "false", &[], true),
            (Topic, "segment.bytes", "14", &[("segment.bytes", min)], true),
            (Topic, "segment.bytes", min, &[("segment.bytes", min)], false),
            (Topic, "segment.bytes", "odd", &[("segment.bytes", "odd")], false),
            (Broker, "log.segment.bytes", "1024", &[("log.segment.bytes", min)], true),
            (Broker, "segment.bytes", "1024", &[("segment.bytes", "1024")], false),
            (Broker, "log.message.format.version", "2.4", &[], true),
            (Broker, "log.message.downconversion.enable", "true", &[], true),
            (Broker, "log.cleaner.threads", "2", &[("log.cleaner.threads", "2")], false),
            (
                Topic,
                "message.timestamp.difference.max.ms",
                "9",
                &[("message.timestamp.before.max.ms", "9"), ("message.timestamp.after.max.ms", "9")],
                true,
            ),
            (
                Broker,
                "log.message.timestamp.difference.max.ms",
                "9",
                &[("log.message.timestamp.before.max.ms", "9"), ("log.message.timestamp.after.max.ms", "9")],
                true,
            ),
        ];
        for (kind, name, value, expected, changes) in rows {
            let (made, change) = translate(config(kind, name, value), |_| false);
            let made: Vec<_> =
                made.iter().map(|config| (config.name.as_str(), config.value.as_deref().unwrap())).collect();
            assert_eq!(made, expected, "{name}={value}");
            assert_eq!(change.is_some(), changes, "{name}={value}");
        }
    }

    #[test]
    fn the_hand_over_trims_values_for_either_release_and_renames_only_for_kafka_4() {
        let [limit, before, after] =
            ["difference", "before", "after"].map(|side| format!("log.message.timestamp.{side}.max.ms"));
        let trimmed = [(limit.as_str(), "9"), ("min.insync.replicas", "2")];
        for (target, expected) in [
            (TargetRelease::Kafka3_9, &trimmed[..]),
            (TargetRelease::Kafka4, &[trimmed[0], (&before, "9"), (&after, "9"), trimmed[1]]),
        ] {
            let to_record = |&(name, value): &(&str, &str)| config(ConfigResourceType::Broker, name, value);
            let mut delta = MetadataDelta::new(&MetadataImage::empty());
            for copied in [(limit.as_str(), "9 "), ("log.segment.bytes", "14"), ("min.insync.replicas", "2 ")] {
                delta.replay(&to_record(&copied).into()).unwrap();
            }

            let records = list_configs_for_hand_over(delta.image(), target);
            assert_eq!(records, Vec::from_iter(expected.iter().map(to_record)), "{target}");
            for record in records {
                delta.replay(&record.into()).unwrap();
            }
            assert_eq!(list_configs_for_hand_over(delta.image(), target), [], "{target}");
        }
    }

    #[test]
    fn an_old_limit_stays_for_the_side_that_has_none_of_its_own() {
        let old = config(ConfigResourceType::Topic, "message.timestamp.difference.max.ms", "9");
        let [before, after] = ["message.timestamp.before.max.ms", "message.timestamp.after.max.ms"];
        for (set, expected) in [(&[before][..], &[after][..]), (&[after], &[before]), (&[before, after], &[])] {
            let (made, change) = translate(old.clone(), |name| set.contains(&name));
            assert_eq!(made.iter().map(|config| config.name.as_str()).collect::<Vec<_>>(), expected, "{set:?}");
            assert_eq!(change.unwrap().is_left_out, expected.is_empty());
        }
    }
}
