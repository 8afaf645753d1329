//! Rules for what a restart would do to partitions. Partitions with a replica on a broker that is down are reported by
//! `absent_brokers` instead.

use std::collections::BTreeMap;
use std::sync::Arc;

use diagnostics::Code;
use metadata_core::foreign_text::abbreviate_list;
use metadata_core::id::PartitionId;
use metadata_core::image::{MetadataImage, PartitionRegistration};
use metadata_core::shell_command;

use super::absent_brokers::list_absent;
use crate::remedies::{KafkaTools, ReplicaPlanner, write_partitions, write_script};
use crate::{
    BrokerMode, ClusterFacts, Finding, FindingSubject, MinInSync, list_throttled_topics, without_spare_replica,
};

/// How many partitions the subject of a finding names.
const NAMED_MAX: usize = 3;

/// Every partition, with its topic's name and its number.
pub(super) fn list_named_partitions(
    image: &MetadataImage,
) -> impl Iterator<Item = (&Arc<str>, PartitionId, &PartitionRegistration)> {
    let topics = image.topics();
    topics
        .iter_by_name()
        .flat_map(|(name, id)| topics.partitions(id).map(move |(number, partition)| (name, number, &**partition)))
}

/// Finds partitions that are offline, being reassigned or under-replicated. Those with the same problem share a
/// finding.
pub(super) fn unhealthy_partitions(facts: &ClusterFacts) -> Vec<Finding> {
    const OFFLINE: (Code, &str, &str) = (
        Code::PartitionOffline,
        "no leader, although their brokers run",
        "look for a failed disk in the logs of the brokers that were in sync last",
    );
    const MOVING: (Code, &str, &str) = (
        Code::ReassignmentUnderWay,
        "being moved to other brokers",
        "wait until that is done, because brokers can't be restarted before",
    );
    const BEHIND: (Code, &str, &str) = (
        Code::PartitionUnderReplicated,
        "under-replicated",
        "wait until all replicas are in sync, because brokers can't be restarted before",
    );

    let mut found = BTreeMap::<_, Vec<_>>::new();
    for (topic, number, partition) in facts.image.iter().flat_map(list_named_partitions) {
        if list_absent(facts, partition).next().is_some() {
            continue;
        }
        let problem = match partition.leader {
            None => OFFLINE,
            Some(_) if partition.is_being_reassigned() => MOVING,
            Some(_) if partition.replicas.iter().any(|id| !partition.isr.contains(id)) => BEHIND,
            Some(_) => continue,
        };
        found.entry(problem).or_default().push(format!("{topic}-{number}"));
    }

    let finding = |((code, cause, remedy), affected): ((Code, &str, &str), Vec<String>)| {
        let subject = FindingSubject::Other(abbreviate_list(&affected, NAMED_MAX, affected.len()));
        Finding { affected, ..Finding::new(code, subject, cause, remedy) }
    };
    found.into_iter().map(finding).collect()
}

/// Why a topic has no replica to spare, and whether that can be repaired with the present brokers.
struct ReplicaShortage {
    has_single_replica: bool,
    /// Whether enough brokers run to give the topic a spare replica.
    has_enough_brokers: bool,
}

/// Finds topics that have no replica to spare, and so would keep `migrate` from restarting a broker. It uses the same
/// test as `migrate`.
pub(super) fn too_few_replicas(facts: &ClusterFacts) -> Vec<Finding> {
    let Some(image) = &facts.image else { return Vec::new() };
    let mut planner = ReplicaPlanner::of(facts, image);
    let min_in_sync = MinInSync::of(image, facts.brokers.min_in_sync());
    let is_to_restart = |id| facts.brokers.modes.get(id) != Some(&BrokerMode::KRaft);
    // The files of the remedies must not change a topic that the operator wants to stay as it is.
    let is_accepted = |topic: &str| facts.accepted.covers(Code::TooFewReplicas, topic);

    let mut topics = BTreeMap::new();
    let mut planned = Vec::new();
    for (topic, number, partition) in without_spare_replica(image, facts.brokers.min_in_sync()) {
        if !partition.replicas.iter().any(is_to_restart) || list_absent(facts, partition).next().is_some() {
            continue;
        }
        let wanted = min_in_sync.of_topic(&topic.into()) + 1;
        let has_enough_brokers = wanted <= facts.brokers.running.len();
        if has_enough_brokers && !is_accepted(topic) {
            planned.push((topic, number, planner.plan(partition, wanted)));
        }
        topics.insert(topic, ReplicaShortage { has_single_replica: partition.replicas.len() == 1, has_enough_brokers });
    }

    let tools = KafkaTools::of(facts);
    let file = write_partitions("more-replicas.json", &planned);
    let lowered_min_in_sync = facts.brokers.running.len().saturating_sub(1);
    let lower_min_in_sync = |topic: &str| {
        tools.alter_configs(
            &shell_command!("--entity-type topics --entity-name {}", topic),
            &shell_command!("--add-config {}", format!("min.insync.replicas={lowered_min_in_sync}")),
        )
    };
    let short_of_brokers =
        topics.iter().filter(|(topic, shortage)| !shortage.has_enough_brokers && !is_accepted(topic));
    let script = write_script("lower-min-in-sync.sh", short_of_brokers.map(|(topic, _)| lower_min_in_sync(topic)));

    let finding = |(topic, shortage): (&str, ReplicaShortage)| {
        let ReplicaShortage { has_single_replica, has_enough_brokers } = shortage;
        let reason = if has_single_replica { "a single replica" } else { "min.insync.replicas requires all replicas" };
        let effect = match topic {
            "__consumer_offsets" => "its groups can neither commit nor rebalance",
            "__transaction_state" => "its transactions stop",
            _ if has_single_replica => "clients can neither write nor read",
            // From Kafka 3.7 on the high watermark stands still below min.insync.replicas (KIP-966).
            _ => {
                "writes with acks=all fail, and under the new release consumers get no new messages, even if they were written with acks=1"
            }
        };
        let (remedy, files) = match (has_enough_brokers, lowered_min_in_sync) {
            _ if is_accepted(topic) => (String::new(), Vec::new()),
            (true, _) => (format!("add replicas: `{}`", tools.reassign(&file)), vec![file.clone()]),
            (false, 0) => ("add a broker".to_owned(), Vec::new()),
            (false, _) => (
                format!("add a broker, or set min.insync.replicas={lowered_min_in_sync}: `sh {}`", script.path),
                vec![script.clone()],
            ),
        };
        let cause = format!("{reason}, so while one of its brokers restarts, {effect}");
        Finding { files, ..Finding::new(Code::TooFewReplicas, FindingSubject::Topic(topic.to_owned()), cause, remedy) }
    };
    topics.into_iter().map(finding).collect()
}

/// Finds replication throttles on topics that are not being reassigned. They are easily forgotten, because
/// `kafka-reassign-partitions.sh` removes them only if it is run again with `--verify`.
pub(super) fn forgotten_throttles(facts: &ClusterFacts) -> Vec<Finding> {
    let Some(image) = &facts.image else { return Vec::new() };
    let mut throttled = list_throttled_topics(image);
    let topics = image.topics();
    let tools = KafkaTools::of(facts);
    throttled.retain(|name, _| {
        topics.id(name).is_some_and(|id| topics.partitions(id).all(|(_, partition)| !partition.is_being_reassigned()))
    });

    let remove = |(topic, configs): (&&str, &Vec<&str>)| {
        tools.alter_configs(
            &shell_command!("--entity-type topics --entity-name {}", topic),
            &shell_command!("--delete-config {}", configs.join(",")),
        )
    };
    let script = write_script("remove-throttles.sh", throttled.iter().map(remove));

    let cause = "it has a replication throttle, and no reassignment. A restarted broker catches up no faster than that, so `migrate` may wait for ever";
    let remedy = format!("remove it: `sh {}`", script.path);
    let finding = |topic: &str| Finding {
        files: vec![script.clone()],
        ..Finding::new(Code::ThrottleLeft, FindingSubject::Topic(topic.to_owned()), cause, &remedy)
    };
    throttled.into_keys().map(finding).collect()
}

#[cfg(test)]
pub(super) mod tests {
    use metadata_core::id::{NodeId, Position, TimestampMs, TopicId};
    use metadata_core::image::{ConfigResourceType, MetadataDelta};
    use metadata_core::record::{ConfigRecord, PartitionRecord, TopicRecord};
    use metadata_core::uuid::Uuid;

    use super::*;
    use crate::group_findings;

    /// Brokers 1 to 3 run. The topics t1 and so on have a partition each, with these replicas and this ISR. A config is for the broker
    /// or topic with that name.
    pub(in crate::rules) fn facts_with(topics: &[(&[i32], &[i32])], configs: &[(&str, &str, &str)]) -> ClusterFacts {
        let mut delta = MetadataDelta::new(&MetadataImage::empty());
        let ids = |ids: &[i32]| ids.iter().copied().map(NodeId).collect();
        for (at, (replicas, isr)) in (1..).zip(topics) {
            let topic_id = TopicId(Uuid::from_u64_pair(1, at));
            let leader = isr.first().copied().map_or(NodeId::NONE, NodeId);
            delta.replay(&TopicRecord { name: format!("t{at}"), topic_id, ..TopicRecord::default() }.into()).unwrap();
            let partition = PartitionRecord {
                topic_id,
                partition_id: PartitionId(0),
                replicas: ids(replicas),
                isr: ids(isr),
                leader,
                ..Default::default()
            };
            delta.replay(&partition.into()).unwrap();
        }
        for (resource, name, value) in
            configs.iter().map(|(a, b, c)| ((*a).to_owned(), (*b).to_owned(), Some((*c).to_owned())))
        {
            let kind = if resource.starts_with('t') { ConfigResourceType::Topic } else { ConfigResourceType::Broker };
            let config =
                ConfigRecord { resource_type: kind.code(), resource_name: resource, name, value, ..Default::default() };
            delta.replay(&config.into()).unwrap();
        }
        let mut facts =
            ClusterFacts { image: Some(delta.apply(Position::START, TimestampMs(0))), ..ClusterFacts::default() };
        facts.brokers.running = [1, 2, 3].map(NodeId).into();
        facts
    }

    #[test]
    fn a_topic_without_a_replica_to_spare_gets_another_one_if_there_is_a_broker_for_it() {
        let rows: [(&[i32], &str, &[&str]); 4] = [
            (&[1, 2], "1", &[]),
            (&[1], "1", &["neither write nor read", "more-replicas.json", "--accept TOO_FEW_REPLICAS:t1"]),
            (&[1, 2], "2", &["consumers get no new messages", "more-replicas.json"]),
            (&[1, 2, 3], "3", &["min.insync.replicas=2: `sh remedies/lower-min-in-sync.sh`"]),
        ];
        for (replicas, min_in_sync, words) in rows {
            let mut facts = facts_with(&[(replicas, replicas)], &[("t1", "min.insync.replicas", min_in_sync)]);
            let text: String = group_findings(&too_few_replicas(&facts)).iter().map(|finding| finding.text()).collect();
            assert!(
                text.is_empty() == words.is_empty() && words.iter().all(|word| text.contains(word)),
                "{replicas:?}: {text}"
            );
            facts.accepted = "TOO_FEW_REPLICAS:t1".parse().unwrap();
            let accepted = crate::list_accepted_risks(&facts).remove(0).findings;
            assert_eq!(accepted.len(), usize::from(!words.is_empty()), "{replicas:?}");
            assert!(too_few_replicas(&facts).iter().all(|finding| finding.files.is_empty()), "{replicas:?}");
        }
    }

    #[test]
    fn topics_that_need_all_brokers_share_one_finding_and_one_script() {
        let all: (&[i32], &[i32]) = (&[1, 2, 3], &[1, 2, 3]);
        let found = too_few_replicas(&facts_with(&[all; 2], &[("", "min.insync.replicas", "3")]));
        assert_eq!(group_findings(&found).len(), 1);
        let script = &found[0].files[0].text;
        assert!(
            ["t1", "t2"].iter().all(|topic| script.contains(&format!("{topic} --add-config min.insync.replicas=2\n"))),
            "{script}"
        );
    }

    #[test]
    fn a_throttle_counts_only_with_a_rate_on_the_same_side() {
        let replicas = ("t1", "follower.replication.throttled.replicas", "*");
        for (rate, count) in [("follower.replication.throttled.rate", 1), ("leader.replication.throttled.rate", 0)] {
            let found = forgotten_throttles(&facts_with(&[(&[1, 2], &[1, 2])], &[replicas, ("2", rate, "10")]));
            assert_eq!(found.len(), count, "{rate}");
            assert!(found.iter().all(|finding| {
                finding.files[0].text.ends_with("t1 --delete-config follower.replication.throttled.replicas\n")
            }));
        }
    }
}
