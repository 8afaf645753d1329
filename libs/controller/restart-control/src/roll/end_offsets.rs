//! Whether a restarted broker still has the messages of the partitions whose only in-sync replica it was.
//!
//! Nothing else would show their loss: a broker that comes back with an emptied directory leads such a partition again,
//! and every replica is in sync. So the end of the present leader epoch is noted while the broker runs in ZooKeeper
//! mode, and the leader is asked for the end of that same epoch afterwards. New messages can't hide a loss, because
//! they belong to a later epoch.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use control_protocol::roll::{LostOffsets, MessageState, PartitionSample};
use kafka_wire::client::PartitionName;
use metadata_core::id::{LeaderEpoch, NodeId, PartitionId, TopicId};
use metadata_core::image::{MetadataImage, TopicPartition};
use metadata_core::stored_format::UnreadableData;

/// The leader epochs of some partitions, to ask their leader about.
pub(super) type LeaderEpochs = BTreeMap<PartitionName, LeaderEpoch>;

/// A partition as it is stored: the topic's id, the partition's number, an epoch, and that epoch's end offset.
pub type EndOffsetRow = (String, i32, i32, i64);

/// The partitions with a single in-sync replica, by that broker, each with its present epoch.
pub(super) fn sole_replicas(image: &MetadataImage) -> BTreeMap<NodeId, LeaderEpochs> {
    let topics = image.topics();
    let unreplicated: BTreeSet<_> = topics.tally().topics_with_replicas(1).collect();
    let unreplicated = unreplicated.into_iter().flat_map(|topic_id| {
        topics.partitions(topic_id).map(move |(partition, _)| TopicPartition { topic_id, partition })
    });

    let mut by_broker: BTreeMap<NodeId, LeaderEpochs> = BTreeMap::new();
    for TopicPartition { topic_id, partition } in unreplicated.chain(topics.tally().unsettled()) {
        if let Some(name) = topics.name(topic_id)
            && let Some(registration) = topics.partition(topic_id, partition)
            && let [only] = registration.isr[..]
        {
            by_broker.entry(only).or_default().insert((Arc::clone(name), partition), registration.leader_epoch);
        }
    }
    by_broker
}

/// How far the partitions of one broker were written before its restart: an epoch of each, and its end offset. Topics
/// are identified by id, because one may be deleted and created again.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct EndOffsets(BTreeMap<TopicPartition, (LeaderEpoch, i64)>);

impl EndOffsets {
    /// Records the end offsets that the broker has reported for `epochs`. A lower offset does not replace a higher one,
    /// because it may come from a broker that has already lost its messages.
    pub(super) fn record(&mut self, image: &MetadataImage, epochs: &LeaderEpochs, ends: &BTreeMap<PartitionName, i64>) {
        self.0.retain(|key, _| image.topics().name(key.topic_id).is_some());
        for (name @ (topic, partition), end) in ends {
            let Some(topic_id) = image.topics().id(topic) else { continue };
            let Some(epoch) = epochs.get(name) else { continue };
            let known = self.0.entry(TopicPartition { topic_id, partition: *partition }).or_insert((*epoch, *end));
            let (_, known_end) = *known;
            if known_end < *end {
                *known = (*epoch, *end);
            }
        }
    }

    /// Keeps only those partitions in `epochs` that are not known to have messages.
    pub(super) fn still_empty(&self, image: &MetadataImage, mut epochs: LeaderEpochs) -> LeaderEpochs {
        epochs.retain(|(topic, partition), _| {
            let key = image.topics().id(topic).map(|topic_id| TopicPartition { topic_id, partition: *partition });
            key.and_then(|key| self.0.get(&key)).is_none_or(|(_, end)| *end == 0)
        });
        epochs
    }

    /// As it is stored.
    pub(super) fn to_rows(&self) -> Vec<EndOffsetRow> {
        self.0.iter().map(|(key, (epoch, end))| (key.topic_id.to_string(), key.partition.0, epoch.0, *end)).collect()
    }

    /// The reverse of [`Self::to_rows`].
    pub(super) fn from_rows(rows: Vec<EndOffsetRow>) -> Result<Self, UnreadableData> {
        let mut ends = BTreeMap::new();
        for (topic_id, partition, epoch, end) in rows {
            let topic_id = TopicId(topic_id.parse().map_err(UnreadableData::damaged)?);
            ends.insert(TopicPartition { topic_id, partition: PartitionId(partition) }, (LeaderEpoch(epoch), end));
        }
        Ok(Self(ends))
    }

    /// The partitions that still exist and were not empty: name, present leader, epoch and end offset from before.
    fn non_empty_partitions<'a>(
        &'a self,
        image: &'a MetadataImage,
    ) -> impl Iterator<Item = (PartitionName, Option<NodeId>, LeaderEpoch, i64)> {
        self.0.iter().filter(|(_, (_, end))| *end > 0).filter_map(|(key, (epoch, end))| {
            let name = (Arc::clone(image.topics().name(key.topic_id)?), key.partition);
            Some((name, image.topics().partition(key.topic_id, key.partition)?.leader, *epoch, *end))
        })
    }

    /// What to ask each of the present leaders.
    pub(super) fn epochs_by_leader(&self, image: &MetadataImage) -> BTreeMap<NodeId, LeaderEpochs> {
        let mut questions: BTreeMap<NodeId, LeaderEpochs> = BTreeMap::new();
        for (name, leader, epoch, _) in self.non_empty_partitions(image) {
            if let Some(leader) = leader {
                questions.entry(leader).or_default().insert(name, epoch);
            }
        }
        questions
    }

    /// Compares the leaders' answers with what the broker had.
    pub(super) fn compare(&self, image: &MetadataImage, ends: &BTreeMap<PartitionName, i64>) -> MessageState {
        let mut lost = PartitionSample::default();
        let mut unconfirmed = PartitionSample::default();
        for (name, _, _, before) in self.non_empty_partitions(image) {
            let partition = format!("{}-{}", name.0, name.1);
            match ends.get(&name) {
                None => unconfirmed.add(|| partition),
                Some(&now) if now < before => {
                    lost.add(|| LostOffsets { partition, first_inclusive: now, last_inclusive: before - 1 })
                }
                Some(_) => {}
            }
        }

        match (lost.unless_empty(), unconfirmed.unless_empty()) {
            (Some(offsets), unconfirmed) => MessageState::Lost { offsets, unconfirmed },
            (None, Some(partitions)) => MessageState::Unconfirmed(partitions),
            (None, None) => MessageState::Kept,
        }
    }
}

#[cfg(test)]
mod tests {
    use metadata_core::record::RemoveTopicRecord;

    use super::*;
    use crate::roll::testkit::{TOPIC, image, partition};

    const ONE: NodeId = NodeId(1);

    fn ends(ends: &[(i32, i64)]) -> BTreeMap<PartitionName, i64> {
        ends.iter().map(|(number, end)| (("t".into(), PartitionId(*number)), *end)).collect()
    }

    #[test]
    fn a_loss_is_named_and_a_partition_without_an_answer_is_not_taken_for_whole() {
        let partitions = [partition(0, &[1], &[1]), partition(1, &[1, 2], &[1]), partition(2, &[1, 2], &[1, 2])];
        let cluster = image(partitions.clone());
        let epochs = sole_replicas(&cluster).remove(&ONE).unwrap();
        assert!(epochs.keys().map(|(_, number)| number.0).eq([0, 1]));
        let mut before = EndOffsets::default();
        before.record(&cluster, &epochs, &ends(&[(0, 0)]));
        assert_eq!(before.still_empty(&cluster, epochs.clone()), epochs);
        before.record(&cluster, &epochs, &ends(&[(0, 200), (1, 7)]));
        assert_eq!(before.still_empty(&cluster, epochs.clone()), LeaderEpochs::new());
        before.record(&cluster, &epochs, &ends(&[(0, 0)]));
        assert_eq!(EndOffsets::from_rows(before.to_rows()).as_ref(), Ok(&before));
        assert_eq!(before.epochs_by_leader(&cluster), [(ONE, epochs)].into());
        let lost = |partition: &str, first_inclusive, last_inclusive, unconfirmed| {
            let offsets = LostOffsets { partition: partition.to_owned(), first_inclusive, last_inclusive };
            MessageState::Lost { offsets: [offsets].into_iter().collect(), unconfirmed }
        };
        let sample = |names: &[&str]| names.iter().map(ToString::to_string).collect::<PartitionSample>();
        type Row<'a> = (&'a str, &'a [(i32, i64)], MessageState);
        let rows: [Row<'_>; 6] = [
            ("everything is there", &[(0, 200), (1, 9)], MessageState::Kept),
            ("an emptied directory", &[(0, 0), (1, 7)], lost("t-0", 0, 199, None)),
            ("the end is cut off", &[(0, 200), (1, 6)], lost("t-1", 6, 6, None)),
            ("a loss, and one answer is missing", &[(0, 0)], lost("t-0", 0, 199, Some(sample(&["t-1"])))),
            ("one answer is missing", &[(0, 200)], MessageState::Unconfirmed(sample(&["t-1"]))),
            ("no answer", &[], MessageState::Unconfirmed(sample(&["t-0", "t-1"]))),
        ];
        for (what, now, expected) in rows {
            assert_eq!(before.compare(&cluster, &ends(now)), expected, "{what}");
        }
        let deleted = RemoveTopicRecord { topic_id: TOPIC, ..Default::default() };
        let without_topic = image(partitions.into_iter().chain([deleted.into()]));
        assert_eq!(before.compare(&without_topic, &ends(&[])), MessageState::Kept);
    }
}
