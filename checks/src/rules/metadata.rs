//! Rules for topics, partitions and dynamic configs.

use std::collections::{BTreeMap, BTreeSet};

use kafka_config::is_password_key;
use kafka_config::kraft_mode::in_metadata::{Translated, all_translated, resource as resource_text};
use metadata_core::id::NodeId;
use metadata_core::image::{ConfigResourceType, PartitionRegistration};

use crate::{BrokerMode, Code, Facts, Finding, Subject, without_spare_replica};

/// Partitions with the same problem share a finding.
pub(super) fn unhealthy_partitions(facts: &Facts) -> Vec<Finding> {
    let Some(image) = &facts.image else { return Vec::new() };
    let mut absent: BTreeMap<NodeId, PartitionCount> = BTreeMap::new();
    let (mut offline, mut behind, mut moving) =
        (PartitionCount::default(), PartitionCount::default(), PartitionCount::default());
    for (key, partition) in image.topics().all_partitions() {
        let name = || {
            let topic = image.topics().name(key.topic_id).map_or("", |name| name);
            format!("{topic}-{}", key.partition)
        };
        for id in partition.replicas.iter().filter(|id| !facts.brokers.running.contains(id)) {
            absent.entry(*id).or_default().add(name);
        }
        let PartitionRegistration { replicas, isr, leader, .. } = partition.as_ref();
        if leader.is_none() {
            offline.add(name);
        } else if !replicas.iter().all(|id| isr.contains(id)) {
            behind.add(name);
        }
        if partition.is_being_reassigned() {
            moving.add(name);
        }
    }
    let absent = absent.into_iter().map(|(id, partitions)| {
        Finding::new(
            Code::BrokerAbsent,
            Subject::of_broker(id, format!("broker {id} ({partitions})")),
            "not running, but partitions have replicas there",
            "start the broker, or move its replicas to others with kafka-reassign-partitions.sh",
        )
    });
    let rest = [
        (Code::PartitionOffline, offline, "no leader", "start the brokers that were in sync last"),
        (
            Code::PartitionUnderReplicated,
            behind,
            "under-replicated",
            "wait until all replicas are in sync, because brokers can't be restarted before",
        ),
        (
            Code::ReassignmentUnderWay,
            moving,
            "being moved to other brokers",
            "wait until that is done, because brokers can't be restarted before",
        ),
    ];
    let rest = rest.into_iter().filter_map(|(code, partitions, cause, remedy)| {
        (partitions.count > 0).then(|| Finding::new(code, Subject::Other(partitions.to_string()), cause, remedy))
    });
    absent.chain(rest).collect()
}

/// Topics that would keep `next` from restarting one of the brokers that are to be restarted, found by the same rule.
pub(super) fn too_few_replicas(facts: &Facts) -> Vec<Finding> {
    let Some(image) = &facts.image else { return Vec::new() };
    let is_to_restart = |id| facts.brokers.modes.get(id) != Some(&BrokerMode::KRaft);
    let (mut single, mut strict) = <(TopicsOnBrokers<'_>, TopicsOnBrokers<'_>)>::default();
    for (topic, _, partition) in without_spare_replica(image, facts.brokers.min_in_sync()) {
        let of = if partition.replicas.len() == 1 { &mut single } else { &mut strict };
        let brokers: Vec<_> = partition.replicas.iter().filter(|id| is_to_restart(*id)).collect();
        if !brokers.is_empty() {
            of.names.insert(topic);
            of.brokers.extend(brokers);
        }
    }
    let rows = [
        (single, "a single replica", "add a replica with kafka-reassign-partitions.sh"),
        (
            strict,
            "min.insync.replicas is not below the number of replicas",
            "lower min.insync.replicas, or add a replica with kafka-reassign-partitions.sh",
        ),
    ];
    let found = rows.into_iter().flat_map(|(TopicsOnBrokers { names, brokers }, what, remedy)| {
        let cause = format!(
            "{what}, so clients can't write while its broker restarts; `migrate` will hold back {} of the brokers",
            brokers.len()
        );
        let remedy = format!("{remedy}; or accept the pause, with `--despite-partitions`");
        let topics = names.into_iter().map(|name| Subject::Topic(name.to_owned()));
        topics.map(move |topic| Finding::new(Code::TooFewReplicas, topic, &cause, &remedy))
    });
    found.collect()
}

/// Topics, and the brokers that have them.
#[derive(Debug, Default)]
struct TopicsOnBrokers<'a> {
    names: BTreeSet<&'a str>,
    brokers: BTreeSet<NodeId>,
}

/// A number of partitions, with the name of the first.
#[derive(Debug, Default)]
struct PartitionCount {
    first: String,
    count: usize,
}

impl PartitionCount {
    fn add(&mut self, name: impl Fn() -> String) {
        if self.count == 0 {
            self.first = name();
        }
        self.count += 1;
    }
}

impl std::fmt::Display for PartitionCount {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.count {
            0 | 1 => f.write_str(&self.first),
            count => write!(f, "{} and {} more partitions", self.first, count - 1),
        }
    }
}

pub(super) fn dynamic_configs(facts: &Facts) -> Vec<Finding> {
    let Some(image) = &facts.image else { return Vec::new() };
    let mut found = Vec::new();
    for (resource, entries) in image.configs().iter().filter(|(it, _)| it.resource_type == ConfigResourceType::Broker) {
        for name in entries.0.keys().filter(|name| is_password_key(name)) {
            let cause = format!("{name} is encrypted in ZooKeeper, but not in KRaft's log");
            let remedy = "protect the controllers' directories, or move it into the brokers' files";
            found.push(Finding::new(
                Code::SecretReadable,
                with_configs(resource.resource_type, &resource.name),
                cause,
                remedy,
            ));
        }
    }
    found
}

/// Kafka 4 ignores some configs, and refuses to start with others.
pub(super) fn configs_for_kafka_4(facts: &Facts) -> Vec<Finding> {
    let mut found = Vec::new();
    for Translated { was, becomes, change } in facts.image.iter().flat_map(all_translated) {
        let name = &was.name;
        let (code, cause, remedy) = match becomes.as_slice() {
            // Only the value changes, because Kafka 4 refuses the present one.
            [least] if least.name == *name => {
                let least = least.value.as_deref().unwrap_or_default();
                let cause = format!("{name} is below {least}, with which Kafka 4 brokers refuse to start");
                (Code::TopicConfigRefused, cause, format!("set it to {least} or more with kafka-configs.sh"))
            }
            [] => (Code::ConfigGone, format!("Kafka 4 ignores {name}: {}", change.what), String::new()),
            renamed => {
                let names: Vec<_> = renamed.iter().map(|it| it.name.as_str()).collect();
                let cause = format!("Kafka 4 ignores {name}, and has several configs in its place");
                let remedy = format!("set {} to the same value with kafka-configs.sh", names.join(" and "));
                (Code::ConfigGone, cause, remedy)
            }
        };
        found.push(Finding::new(
            code,
            with_configs(ConfigResourceType::from_code(was.resource_type), &was.resource_name),
            cause,
            remedy,
        ));
    }
    found
}

/// What has these configs.
fn with_configs(kind: ConfigResourceType, name: &str) -> Subject {
    match (kind, name.parse()) {
        (ConfigResourceType::Topic, _) => Subject::Topic(name.to_owned()),
        (ConfigResourceType::Broker, Ok(id)) => NodeId(id).into(),
        (kind, _) => Subject::Other(resource_text(kind, name)),
    }
}

#[cfg(test)]
mod tests {
    use broker_service::channel::BrokerSettings;
    use metadata_core::id::{Position, TimestampMs, TopicId};
    use metadata_core::image::{MetadataDelta, MetadataImage};
    use metadata_core::record::{PartitionRecord, TopicRecord};
    use metadata_core::uuid::Uuid;

    use super::*;
    use crate::grouped;

    #[test]
    fn topics_without_a_replica_to_spare_are_told_with_their_number_and_that_of_their_brokers() {
        let image = |topics: &[&[i32]]| {
            let mut delta = MetadataDelta::new(&MetadataImage::empty());
            for (at, replicas) in (1..).zip(topics) {
                let topic_id = TopicId(Uuid::from_u64_pair(1, at));
                let replicas = replicas.iter().copied().map(NodeId).collect();
                delta
                    .replay(&TopicRecord { name: format!("t{at}"), topic_id, ..TopicRecord::default() }.into())
                    .unwrap();
                delta.replay(&PartitionRecord { topic_id, replicas, ..PartitionRecord::default() }.into()).unwrap();
            }
            delta.apply(Position::START, TimestampMs(0))
        };
        type Row<'a> = (&'a [&'a [i32]], Option<usize>, &'a [(&'a str, &'a str, &'a str)]);
        let rows: [Row<'_>; 4] = [
            (&[&[1, 2], &[1, 2, 3]], Some(1), &[]),
            (&[&[1], &[1, 2], &[1]], None, &[("topic t1, topic t3", "a single replica", "hold back 1 of the brokers")]),
            (
                &[&[1, 2], &[2, 3], &[1, 2, 3]],
                Some(2),
                &[("topic t1, topic t2", "min.insync.replicas", "hold back 3 of the brokers")],
            ),
            (
                &[&[1], &[2], &[3], &[4], &[5, 6]],
                Some(2),
                &[
                    ("4 topics (t1, t2, t3, ..)", "a single replica", "hold back 4 of the brokers"),
                    ("topic t5", "min.insync.replicas", "hold back 2 of the brokers"),
                ],
            ),
        ];
        for (topics, min_in_sync, expected) in rows {
            let found = {
                let mut facts = Facts { image: Some(image(topics)), ..Facts::default() };
                let in_file = min_in_sync.map(|it| it.to_string()).unwrap_or_default();
                facts
                    .brokers
                    .settings
                    .insert(NodeId(1), BrokerSettings::of([("min.insync.replicas", in_file.as_str())]));
                too_few_replicas(&facts)
            };
            let groups = grouped(&found);
            assert_eq!(groups.len(), expected.len(), "{topics:?}: {groups:?}");
            for (group, (whom, why, brokers)) in groups.iter().zip(expected) {
                assert_eq!(group.whom(), *whom);
                assert!(group.cause.starts_with(why) && group.cause.ends_with(brokers), "{}", group.cause);
            }
        }
    }
}
