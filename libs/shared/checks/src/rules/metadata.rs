//! Rules for the names of topics, and for dynamic configs.

use diagnostics::Code;
use kafka_config::definitions::ConfigRefusal;
use kafka_config::is_password_key;
use kafka_config::kraft_mode::TargetRelease;
use kafka_config::kraft_mode::changed_defaults::{JMX_REPORTER, METRIC_REPORTERS};
use kafka_config::kraft_mode::in_metadata::{check_for_kafka_4, describe_resource, translate_all_configs};
use metadata_core::id::NodeId;
use metadata_core::image::{ConfigResourceType, MetadataImage};
use metadata_core::log::METADATA_TOPIC;

use super::lapsing_limits::is_lapsing_limit;
use crate::{ClusterFacts, Finding, FindingSubject};

pub(super) fn dynamic_configs(facts: &ClusterFacts) -> Vec<Finding> {
    let Some(image) = &facts.image else { return Vec::new() };
    let mut found = Vec::new();
    for (resource, entries) in
        image.configs().iter().filter(|(resource, _)| resource.resource_type == ConfigResourceType::Broker)
    {
        for name in entries.0.keys().filter(|name| is_password_key(name)) {
            let cause = format!("{name} is encrypted in ZooKeeper, but not in KRaft's log");
            let remedy = "protect the controllers' directories, or move it into the brokers' files";
            found.push(Finding::new(
                Code::SecretReadable,
                config_resource_subject(resource.resource_type, &resource.name),
                cause,
                remedy,
            ));
        }
    }
    found
}

/// The metadata, if its configs have to suit Kafka 4.
pub(super) fn image_for_kafka_4(facts: &ClusterFacts) -> Option<&MetadataImage> {
    if facts.controllers.target == TargetRelease::Kafka4 { facts.image.as_ref() } else { None }
}

/// Reports dynamic configs that Kafka 4 ignores, unless a limit lapses with them.
pub(super) fn ignored_configs(facts: &ClusterFacts) -> Vec<Finding> {
    let Some(image) = image_for_kafka_4(facts) else { return Vec::new() };
    let mut found = Vec::new();
    for config in translate_all_configs(image) {
        // A config that keeps its name and only gets another value is reported by `refused_configs`.
        let keeps_its_name = !config.is_renamed() && !config.replacements.is_empty();
        if keeps_its_name || is_lapsing_limit(image, &config) {
            continue;
        }

        let name = &config.original.name;
        let kind = ConfigResourceType::from_code(config.original.resource_type);
        let cause = if config.is_renamed() {
            format!(
                "Kafka 4 ignores {name}, which restricts nothing here. Until the hand-over restarted brokers apply their \
                 own limits for timestamps, if they have any"
            )
        } else {
            format!("Kafka 4 ignores {name}: {}", config.change.what)
        };
        // It must be deleted before the first restart. Afterwards kafka-configs.sh refuses to delete it, because
        // brokers of Kafka 4 don't show the config.
        let remedy = format!(
            "{}for a Kafka before 4.2.1, which refuses to change other configs beside it, delete it before the first restart",
            advise_on_tools(kind)
        );
        let subject = config_resource_subject(kind, &config.original.resource_name);
        found.push(Finding::new(Code::ConfigGone, subject, cause, remedy));
    }
    found
}

/// The beginning of the remedy for a config that Kafka 4 has dropped. Only topics need it, because Kafka 4 accepts any
/// name among the configs of brokers.
pub(super) fn advise_on_tools(kind: ConfigResourceType) -> &'static str {
    match kind {
        ConfigResourceType::Topic => {
            "take it out of tools that create or configure topics, because Kafka 4 refuses requests that set it; "
        }
        _ => "",
    }
}

/// Reports values of dynamic configs that Kafka 4 refuses. Brokers in ZooKeeper mode accept them, so new ones can
/// appear until the last broker is restarted.
pub(super) fn refused_configs(facts: &ClusterFacts) -> Vec<Finding> {
    let mut found = Vec::new();
    for (resource, entries) in image_for_kafka_4(facts).into_iter().flat_map(MetadataImage::configs) {
        let kind = resource.resource_type;
        for (name, value) in &entries.0 {
            if let Err(ConfigRefusal::Conflict { conflict, remedy }) = check_for_kafka_4(kind, name, value) {
                let remedy = format!("{remedy}, with kafka-configs.sh");
                found.push(Finding::new(
                    Code::TopicConfigRefused,
                    config_resource_subject(kind, &resource.name),
                    conflict,
                    remedy,
                ));
            }
        }
    }
    found
}

pub(super) fn reserved_topic(facts: &ClusterFacts) -> Vec<Finding> {
    let topic = facts.image.as_ref().and_then(|image| image.topics().id(METADATA_TOPIC));
    if topic.is_none() {
        return Vec::new();
    }
    let cause =
        "brokers in KRaft mode keep their metadata under that name, and don't start beside a replica of this topic";
    let remedy = "copy its messages to a topic of another name, move its clients there, and only then delete it with kafka-topics.sh";
    vec![Finding::new(Code::TopicNameReserved, FindingSubject::Topic(METADATA_TOPIC.to_owned()), cause, remedy)]
}

/// Finds a dynamic `metric.reporters` without JmxReporter. We add that reporter to the list in the broker's file, but a
/// dynamic list replaces that one.
pub(super) fn dynamic_reporters(facts: &ClusterFacts) -> Vec<Finding> {
    let configs = image_for_kafka_4(facts).into_iter().flat_map(MetadataImage::configs);
    let lacking = configs.filter(|(resource, entries)| {
        resource.resource_type == ConfigResourceType::Broker
            && entries.0.get(METRIC_REPORTERS).is_some_and(|list| !list.contains(JMX_REPORTER))
    });
    let cause =
        format!("the dynamic {METRIC_REPORTERS} lacks JmxReporter, so Kafka 4 would not publish many metrics over JMX");
    let remedy =
        format!("add {JMX_REPORTER} with kafka-configs.sh, and put the jars of the others into the new release");
    lacking
        .map(|(resource, _)| {
            let subject = config_resource_subject(resource.resource_type, &resource.name);
            Finding::new(Code::ReporterMissing, subject, &cause, &remedy)
        })
        .collect()
}

/// The subject of a finding about the configs of this topic, broker or other resource.
pub(super) fn config_resource_subject(kind: ConfigResourceType, name: &str) -> FindingSubject {
    match (kind, name.parse()) {
        (ConfigResourceType::Topic, _) => FindingSubject::Topic(name.to_owned()),
        (ConfigResourceType::Broker, Ok(id)) => NodeId(id).into(),
        (kind, _) => FindingSubject::Other(describe_resource(kind, name)),
    }
}

#[cfg(test)]
mod tests {
    use metadata_core::id::{Position, TimestampMs, TopicId};
    use metadata_core::image::MetadataDelta;
    use metadata_core::record::{ConfigRecord, TopicRecord};
    use metadata_core::uuid::Uuid;

    use super::*;

    #[test]
    fn what_would_keep_the_target_release_from_starting_stops_a_restart() {
        use ConfigResourceType::{Broker, Topic};
        let config = |kind: ConfigResourceType, name: &str, value: &str| ConfigRecord {
            resource_type: kind.code(),
            resource_name: "1".to_owned(),
            name: name.to_owned(),
            value: Some(value.to_owned()),
            ..ConfigRecord::default()
        };
        let topic_id = TopicId(Uuid::from_u64_pair(1, 1));
        let reserved = TopicRecord { name: "__cluster_metadata".into(), topic_id, ..TopicRecord::default() };
        let refused = Some(Code::TopicConfigRefused);
        let named = Some(Code::TopicNameReserved);
        for (record, with_4, with_3_9) in [
            (config(Topic, "segment.bytes", "1048575").into(), refused, None),
            (config(Topic, "segment.bytes", "1048576").into(), None, None),
            (config(Broker, "log.segment.bytes", "14").into(), refused, None),
            (reserved.into(), named, named),
        ] {
            let mut delta = MetadataDelta::new(&MetadataImage::empty());
            delta.replay(&record).unwrap();
            let mut facts =
                ClusterFacts { image: Some(delta.apply(Position::START, TimestampMs(0))), ..ClusterFacts::default() };
            for (target, expected) in [(TargetRelease::Kafka4, with_4), (TargetRelease::Kafka3_9, with_3_9)] {
                facts.controllers.target = target;
                assert_eq!(
                    crate::check_part(crate::CheckOccasion::Permit, &[crate::FactSource::Metadata], &facts)
                        .first()
                        .map(|finding| finding.code),
                    expected,
                    "{record:?}"
                );
            }
        }
    }
}
