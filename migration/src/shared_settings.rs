//! Settings and topics that brokers have written into ZooKeeper, on their way into the log.
//!
//! | the state of the log | what happens to the change in ZooKeeper |
//! | --- | --- |
//! | no other change of the same setting: only the dual writer writes settings | it is appended |
//! | there is a topic of that name | a new topic is left out: no broker has its replicas yet, and the log's topic replaces it |
//! | the topic was deleted | its configs are left out |
//! | a broker may still serve a deleted topic of that name | a new topic waits: see [`DeletedTopics`](crate::propagate::DeletedTopics) |

use std::collections::BTreeSet;

use metadata_core::id::{NodeId, TopicId};
use metadata_core::image::{ConfigResourceType, MetadataDelta, MetadataImage};
use metadata_core::log::{AppendChunker, isolate_credentials};
use metadata_core::placement::{ReplicaPlacer, start_index};
use metadata_core::record::{ConfigRecord, MetadataRecord, PartitionRecord, TopicRecord, VersionedRecord};

use crate::copy::is_transaction_record;

/// Divides the records that others have written into ZooKeeper, however many, into appends that a log accepts.
pub(crate) fn split_into_appends(written: Vec<VersionedRecord>) -> Vec<Vec<VersionedRecord>> {
    let mut chunker = AppendChunker::default();
    let mut appends = Vec::new();
    for record in written {
        let name = record.record.name();
        match chunker.add(record) {
            Ok(full) => appends.extend(full),
            // The reader of ZooKeeper does not return such records, and `status` names them, so this is not expected.
            Err(error) => tracing::error!(%error, record = name, "a record from ZooKeeper does not fit into a log"),
        }
    }
    let rest = chunker.take();
    if !rest.is_empty() {
        appends.push(rest);
    }
    appends.into_iter().map(isolate_credentials).collect()
}

/// The topics that these records create.
pub(crate) fn topic_ids(records: &[VersionedRecord]) -> BTreeSet<TopicId> {
    let ids = records.iter().filter_map(|record| match &record.record {
        MetadataRecord::Topic(topic) => Some(topic.topic_id),
        _ => None,
    });
    ids.collect()
}

/// The names of the topics that these records create.
pub(crate) fn topic_names(records: &[VersionedRecord]) -> Vec<&str> {
    let names = records.iter().filter_map(|record| match &record.record {
        MetadataRecord::Topic(topic) => Some(topic.name.as_str()),
        _ => None,
    });
    names.collect()
}

/// Whether a record only concerns the registered brokers, or the leader and ISR of a partition. Others never write such
/// records into ZooKeeper.
pub(crate) fn is_of_brokers_or_leaders(record: &VersionedRecord) -> bool {
    matches!(
        record.record,
        MetadataRecord::PartitionChange(_)
            | MetadataRecord::RegisterBroker(_)
            | MetadataRecord::UnregisterBroker(_)
            | MetadataRecord::BrokerRegistrationChange(_)
            | MetadataRecord::NoOp(_)
    )
}

/// Whether any of `records` deletes a topic that one of the `earlier` records created.
pub(crate) fn deletes_topic_created_in(records: &[VersionedRecord], earlier: &[VersionedRecord]) -> bool {
    let removed = records.iter().filter_map(|record| match &record.record {
        MetadataRecord::RemoveTopic(removed) => Some(removed.topic_id),
        _ => None,
    });
    let removed: BTreeSet<TopicId> = removed.collect();
    if removed.is_empty() {
        return false;
    }
    earlier
        .iter()
        .any(|record| matches!(&record.record, MetadataRecord::Topic(created) if removed.contains(&created.topic_id)))
}

/// The part of `written` that can be appended to a log that is at `image`, without the `postponed` topics.
pub(crate) fn select_appendable(
    written: &[VersionedRecord],
    image: &MetadataImage,
    postponed: &BTreeSet<String>,
) -> Vec<VersionedRecord> {
    let is_name_taken =
        |topic: &TopicRecord| image.topics().id(&topic.name).is_some() || postponed.contains(&topic.name);
    let mut new_topics = Vec::new();
    let mut refused_topics = Vec::new();
    for versioned in written {
        match &versioned.record {
            MetadataRecord::Topic(topic) if is_name_taken(topic) => refused_topics.push(topic),
            MetadataRecord::Topic(topic) => new_topics.push(topic),
            _ => {}
        }
    }
    let placer = ReplicaPlacer::from_image(image);
    let misplaced = misplaced_topics(written, image);

    let mut delta = MetadataDelta::new(image);
    let mut fitting = Vec::new();
    for versioned in written {
        if is_transaction_record(&versioned.record) {
            fitting.push(versioned.clone());
            continue;
        }
        let record = match &versioned.record {
            MetadataRecord::Topic(topic) if is_name_taken(topic) => continue,
            MetadataRecord::Partition(partition) if !is_new_partition(partition, image, &new_topics) => continue,
            MetadataRecord::Partition(partition) => {
                let placer = misplaced.contains(&partition.topic_id).then_some(&placer);
                place_partition(partition, image, placer).into()
            }
            MetadataRecord::Config(config) if is_orphaned_config(config, &delta, &refused_topics) => continue,
            record => record.clone(),
        };
        match delta.replay(&record) {
            Ok(()) => fitting.push(VersionedRecord { record, version: versioned.version }),
            Err(error) => tracing::info!(%error, "a setting in ZooKeeper is out of date"),
        }
    }
    fitting
}

/// Whether the partition belongs to one of the `new_topics`, or to a topic of `image` that lacks it.
fn is_new_partition(partition: &PartitionRecord, image: &MetadataImage, new_topics: &[&TopicRecord]) -> bool {
    // If a topic has more partitions than fit into one append, the log already has the first of them.
    let continues_topic = image.topics().name(partition.topic_id).is_some()
        && image.topics().partition(partition.topic_id, partition.partition_id).is_none();
    continues_topic || new_topics.iter().any(|topic| topic.topic_id == partition.topic_id)
}

/// Whether this is the config of a topic that does not exist after `delta`, or that was refused.
fn is_orphaned_config(config: &ConfigRecord, delta: &MetadataDelta, refused_topics: &[&TopicRecord]) -> bool {
    if ConfigResourceType::from_code(config.resource_type) != ConfigResourceType::Topic {
        return false;
    }
    let name = &config.resource_name;
    delta.image().topics().id(name).is_none() || refused_topics.iter().any(|topic| topic.name == *name)
}

/// The topics with a replica on a node that is not a broker. A broker that creates a topic counts the controller as
/// one of the brokers, and assigns replicas to it too.
fn misplaced_topics(written: &[VersionedRecord], image: &MetadataImage) -> BTreeSet<TopicId> {
    let is_not_a_broker = |id: &NodeId| image.cluster().broker(*id).is_none();
    let topics = written.iter().filter_map(|record| match &record.record {
        MetadataRecord::Partition(partition) if partition.replicas.iter().any(is_not_a_broker) => {
            Some(partition.topic_id)
        }
        _ => None,
    });
    topics.collect()
}

/// Chooses the leader and the ISR of a partition that a broker created. No broker has a replica yet, so all live
/// replicas are in sync.
///
/// With a `placer`, the partition also gets new replicas. That is done for all partitions of a misplaced topic, because
/// replacing single replicas would spread the leaders unevenly, and put replicas into the same rack.
fn place_partition(
    created: &PartitionRecord,
    image: &MetadataImage,
    placer: Option<&ReplicaPlacer>,
) -> PartitionRecord {
    let is_live = |id: &NodeId| {
        image.cluster().broker(*id).is_some_and(|broker| !broker.fenced && !broker.in_controlled_shutdown)
    };
    let replicas = match placer {
        Some(placer) => {
            placer.place_best_effort(created.partition_id, start_index(created.topic_id), created.replicas.len())
        }
        None => created.replicas.clone(),
    };
    let in_sync: Vec<NodeId> = replicas.iter().copied().filter(is_live).collect();
    PartitionRecord {
        leader: in_sync.first().copied().unwrap_or(NodeId::NONE),
        // If none is alive, the first that comes back leads.
        isr: if in_sync.is_empty() { replicas.clone() } else { in_sync },
        replicas,
        ..created.clone()
    }
}

#[cfg(test)]
mod tests {
    use metadata_core::id::{KRaftLeaderEpoch, Offset, PartitionId, Position, TimestampMs};
    use metadata_core::record::{
        ConfigRecord, RegisterBrokerRecord, RemoveAccessControlEntryRecord, RemoveTopicRecord,
    };
    use metadata_core::uuid::Uuid;

    use super::*;

    fn topic(id: u64, name: &str) -> VersionedRecord {
        let topic_id = TopicId(Uuid::from_u64_pair(1, id));
        VersionedRecord::new(TopicRecord { name: name.to_owned(), topic_id, ..Default::default() }, 0)
    }

    fn partition(id: u64, partition: i32, replicas: &[i32], leader: i32, isr: &[i32]) -> VersionedRecord {
        let ids = |ids: &[i32]| ids.iter().copied().map(NodeId).collect();
        let record = PartitionRecord {
            partition_id: PartitionId(partition),
            topic_id: TopicId(Uuid::from_u64_pair(1, id)),
            replicas: ids(replicas),
            isr: ids(isr),
            leader: NodeId(leader),
            ..Default::default()
        };
        VersionedRecord::new(record, 0)
    }

    fn config(topic: &str, value: &str) -> VersionedRecord {
        let resource_name = topic.to_owned();
        let name = "retention.ms".to_owned();
        let value = Some(value.to_owned());
        VersionedRecord::new(ConfigRecord { resource_type: 2, resource_name, name, value, ..Default::default() }, 0)
    }

    /// Brokers 0, 1 and 2, of which 2 is fenced, and a topic `old`.
    fn image() -> MetadataImage {
        let mut delta = MetadataDelta::new(&MetadataImage::empty());
        for id in 0..3 {
            let broker = RegisterBrokerRecord { broker_id: NodeId(id), fenced: id == 2, ..Default::default() };
            delta.replay(&broker.into()).expect("a broker");
        }
        delta.replay(&topic(1, "old").record).expect("a topic");
        delta.apply(Position { epoch: KRaftLeaderEpoch(1), end_offset: Offset(9) }, TimestampMs(0))
    }

    #[test]
    fn a_postponed_topic_is_left_out_with_all_that_is_its_own() {
        let made = |id, name| [topic(id, name), config(name, "7"), partition(id, 0, &[0], 0, &[0])];
        let records = [made(2, "a"), made(3, "b")].concat();
        assert_eq!(topic_names(&records), ["a", "b"]);
        assert_eq!(select_appendable(&records, &image(), &["a".to_owned()].into()), made(3, "b"));
    }

    #[test]
    fn what_does_not_fit_the_topics_that_there_are_is_left_out() {
        let removal = VersionedRecord::new(RemoveAccessControlEntryRecord::default(), 0);
        let made = [topic(2, "new"), config("new", "7"), partition(2, 0, &[0, 1], 0, &[0, 1])];
        let twin = [topic(2, "old"), config("old", "7"), partition(2, 0, &[0, 1], 0, &[0, 1])];
        type Records<'a> = &'a [VersionedRecord];
        let none: Records<'_> = &[];
        let more = [partition(1, 7, &[0, 1], 0, &[0, 1])];
        let cases: [(&str, Records<'_>, Records<'_>); 6] = [
            ("more partitions of a topic that was too large for one append", &more, &more),
            ("a config", &[config("old", "7")], &[config("old", "7")]),
            ("of a topic that is gone", &[config("gone", "7")], none),
            ("a new topic", &made, &made),
            ("a topic whose name the log gave to another", &twin, none),
            ("the removal of what is gone", &[removal], none),
        ];
        for (what, written, expected) in cases {
            assert_eq!(select_appendable(written, &image(), &BTreeSet::new()), expected, "{what}");
        }
    }

    #[test]
    fn a_topic_that_goes_is_told_from_one_that_was_made_just_before() {
        let removed = |id| {
            let topic_id = TopicId(Uuid::from_u64_pair(1, id));
            VersionedRecord::new(RemoveTopicRecord { topic_id, ..Default::default() }, 0)
        };
        let before = [config("a", "1"), topic(2, "a")];
        for (records, expected) in [(vec![], false), (vec![removed(1)], false), (vec![removed(1), removed(2)], true)] {
            assert_eq!(deletes_topic_created_in(&records, &before), expected, "{records:?}");
        }
    }

    #[test]
    fn many_changes_are_several_appends_and_a_new_topic_is_whole_in_one() {
        let configs = |count: usize| (0..count).map(|number| config(&format!("old-{number}"), "1"));
        let made = |partitions: i32| {
            let partitions = (0..partitions).map(|number| partition(2, number, &[0, 1], 0, &[0, 1]));
            [topic(2, "new"), config("new", "7")].into_iter().chain(partitions)
        };
        let too_long = config("old", &"x".repeat(33_000));
        let removal = VersionedRecord::new(metadata_core::record::RemoveTopicRecord::default(), 0);
        let deleted = [removal, config("gone", "1"), config("gone", "2")];
        let cases: [(&str, Vec<VersionedRecord>, &[usize]); 6] = [
            ("none", vec![], &[]),
            ("more than one append holds", configs(10_050).collect(), &[2_000, 2_000, 2_000, 2_000, 2_000, 50]),
            ("a topic behind others", configs(1_990).chain(made(20)).chain(configs(5)).collect(), &[1_990, 27]),
            ("a large topic", made(3_000).chain(made(3)).collect(), &[3_002, 5]),
            ("a deletion behind others", configs(1_999).chain(deleted).collect(), &[1_999, 3]),
            ("what fits into no log", configs(1).chain([too_long]).chain(configs(1)).collect(), &[2]),
        ];
        for (what, written, expected) in cases {
            let sizes: Vec<usize> = split_into_appends(written).iter().map(Vec::len).collect();
            assert_eq!(sizes, expected, "{what}");
        }
    }

    #[test]
    fn a_topic_that_was_spread_over_the_controller_has_even_leaders_and_no_two_replicas_in_a_rack() {
        let mut delta = MetadataDelta::new(&MetadataImage::empty());
        for id in 0..4 {
            let rack = Some((id / 2).to_string());
            let broker = RegisterBrokerRecord { broker_id: NodeId(id), fenced: false, rack, ..Default::default() };
            delta.replay(&broker.into()).expect("a broker");
        }
        let image = delta.apply(Position { epoch: KRaftLeaderEpoch(1), end_offset: Offset(9) }, TimestampMs(0));
        let assigned = [[0, 3000], [3000, 2], [2, 1], [1, 3], [3, 0], [0, 2], [3000, 1], [2, 3000]];
        let partitions =
            (0..).zip(assigned).map(|(number, replicas)| partition(2, number, &replicas, replicas[0], &replicas));
        let written: Vec<_> = [topic(2, "new")].into_iter().chain(partitions).collect();
        let mut leaders = Vec::new();
        for record in select_appendable(&written, &image, &BTreeSet::new()) {
            let MetadataRecord::Partition(partition) = record.record else { continue };
            assert_ne!(partition.replicas[0].0 / 2, partition.replicas[1].0 / 2, "{partition:?}");
            leaders.push(partition.leader.0);
        }
        leaders.sort_unstable();
        assert_eq!(leaders, [0, 0, 1, 1, 2, 2, 3, 3]);
    }

    #[test]
    fn a_topic_that_needs_a_broker_which_shuts_down_is_led_by_the_others_in_turn() {
        let mut delta = MetadataDelta::new(&MetadataImage::empty());
        for id in 0..3 {
            let broker_id = NodeId(id);
            let in_controlled_shutdown = id == 0;
            let broker =
                RegisterBrokerRecord { broker_id, fenced: false, in_controlled_shutdown, ..Default::default() };
            delta.replay(&broker.into()).expect("a broker");
        }
        let image = delta.apply(Position { epoch: KRaftLeaderEpoch(1), end_offset: Offset(9) }, TimestampMs(0));
        let made = |number| partition(2, number, &[0, 1, 3000], 0, &[0, 1, 3000]);
        let expected = [
            topic(2, "new"),
            partition(2, 0, &[2, 0, 1], 2, &[2, 1]),
            partition(2, 1, &[0, 1, 2], 1, &[1, 2]),
            partition(2, 2, &[1, 2, 0], 1, &[1, 2]),
        ];
        assert_eq!(
            select_appendable(&[topic(2, "new"), made(0), made(1), made(2)], &image, &BTreeSet::new()),
            expected
        );
    }

    #[test]
    fn a_new_partition_is_where_brokers_are_and_led_by_one_that_lives() {
        let cases = [
            (partition(2, 0, &[1, 0], 1, &[1, 0]), partition(2, 0, &[1, 0], 1, &[1, 0])),
            (partition(2, 0, &[2, 0], 2, &[2, 0]), partition(2, 0, &[2, 0], 0, &[0])),
            (partition(2, 0, &[2], 2, &[2]), partition(2, 0, &[2], -1, &[2])),
            // The controller, 3000, was taken for a broker.
            (partition(2, 0, &[3000, 2], 3000, &[3000, 2]), partition(2, 0, &[0, 1], 0, &[0, 1])),
            (partition(2, 1, &[3000, 2], 3000, &[3000, 2]), partition(2, 1, &[1, 0], 1, &[1, 0])),
            (partition(2, 0, &[0, 1, 2, 3000], 0, &[0, 1, 2, 3000]), partition(2, 0, &[2, 0, 1], 0, &[0, 1])),
            // 2 is being restarted.
            (partition(2, 0, &[1, 3000, 0], 1, &[1, 3000, 0]), partition(2, 0, &[0, 1, 2], 0, &[0, 1])),
        ];
        for (made, expected) in cases {
            let fitting = select_appendable(&[topic(2, "new"), made.clone()], &image(), &BTreeSet::new());
            assert_eq!(fitting, [topic(2, "new"), expected], "{made:?}");
        }
    }

    #[test]
    fn a_password_that_a_broker_has_removed_reaches_the_log_in_a_transaction() {
        let removal = metadata_core::record::RemoveUserScramCredentialRecord::default();
        let appends = split_into_appends(vec![VersionedRecord::new(removal, 0)]);
        let names: Vec<_> = select_appendable(&appends[0], &MetadataImage::empty(), &BTreeSet::new())
            .iter()
            .map(|versioned| versioned.record.name())
            .collect();
        assert_eq!(
            names,
            ["BEGIN_TRANSACTION_RECORD", "REMOVE_USER_SCRAM_CREDENTIAL_RECORD", "END_TRANSACTION_RECORD"]
        );
    }
}
