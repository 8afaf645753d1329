//! Finds brokers that may be restarted at the same time.

use std::collections::{BTreeMap, BTreeSet};

use checks::{MinInSync, without_spare_replica};
use control_protocol::roll::RollQuestion;
use diagnostics::Code;
use metadata_core::id::NodeId;
use metadata_core::image::MetadataImage;
use serde::Serialize;

/// Chooses up to `at_most` brokers of one rack that may all be down at the same time, so that every partition can still
/// be written. The rack is that of the first broker in `ready`. Brokers without a rack count as one rack.
///
/// The caller has checked that each broker in `ready` may be down alone, and that every replica is in sync.
pub(super) fn choose_restart_group<'a>(
    image: &MetadataImage,
    rack: impl Fn(NodeId) -> Option<&'a str>,
    min_in_sync: &MinInSync<'_>,
    ready: &[NodeId],
    at_most: usize,
) -> Vec<NodeId> {
    let Some(first) = ready.first() else { return Vec::new() };
    if at_most <= 1 {
        return vec![*first];
    }

    let mut chosen: BTreeSet<NodeId> = ready.iter().copied().filter(|id| rack(*id) == rack(*first)).collect();
    // One pass over the partitions is enough, because `chosen` only shrinks: a partition that could do without the
    // brokers that were chosen at its turn can also do without a subset of them.
    for (topic, name) in image.topics().iter() {
        let min_in_sync = min_in_sync.of_topic(name);
        for (_, partition) in image.topics().partitions(topic) {
            let may_be_down = partition.replicas.len().saturating_sub(min_in_sync).max(1);
            let mut down: Vec<NodeId> = partition.replicas.iter().copied().filter(|id| chosen.contains(id)).collect();
            if down.len() > may_be_down {
                // Keep `first`, and then the lowest ids.
                down.sort_unstable_by_key(|id| (id != first, *id));
                for id in down.iter().skip(may_be_down) {
                    chosen.remove(id);
                }
            }
        }
    }
    chosen.into_iter().take(at_most).collect()
}

/// The order in which brokers will be restarted, if nothing fails.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct RestartSchedule {
    /// Brokers that are restarted at the same time, one group after the other.
    pub groups: Vec<Vec<i32>>,
    /// Brokers that can't be restarted safely, because some of their partitions have too few replicas.
    pub held_back: Vec<i32>,
}

/// Plans the restarts of all brokers in `racks`, which has the rack of each.
pub fn schedule(
    image: &MetadataImage,
    racks: &BTreeMap<i32, Option<String>>,
    question: &RollQuestion,
) -> RestartSchedule {
    let needed: BTreeSet<NodeId> = without_spare_replica(image, question.min_in_sync)
        .filter(|(topic, ..)| !question.accepted.covers(Code::TooFewReplicas, topic))
        .flat_map(|(_, _, partition)| partition.replicas.iter().copied())
        .collect();
    let (held_back, mut ready): (Vec<NodeId>, Vec<NodeId>) =
        racks.keys().copied().map(NodeId).filter(|id| question.is_about(*id)).partition(|id| needed.contains(id));

    let min_in_sync = MinInSync::of(image, question.min_in_sync);
    let rack = |id: NodeId| racks.get(&id.0)?.as_deref();
    let mut groups = Vec::new();
    while !ready.is_empty() {
        let group = choose_restart_group(image, rack, &min_in_sync, &ready, question.at_once);
        ready.retain(|id| !group.contains(id));
        groups.push(group.iter().map(|id| id.0).collect());
    }
    RestartSchedule { groups, held_back: held_back.iter().map(|id| id.0).collect() }
}

#[cfg(test)]
mod tests {
    use metadata_core::id::{KRaftLeaderEpoch, Offset, PartitionId, Position, TimestampMs, TopicId};
    use metadata_core::image::MetadataDelta;
    use metadata_core::record::{MetadataRecord, PartitionRecord, TopicRecord};
    use metadata_core::uuid::Uuid;

    use super::*;

    const TOPIC: TopicId = TopicId(Uuid::from_u64_pair(1, 1));

    fn image(partitions: &[&[i32]]) -> MetadataImage {
        let partition = |(number, replicas): (usize, &&[i32])| -> MetadataRecord {
            let replicas: Vec<_> = replicas.iter().copied().map(NodeId).collect();
            let partition_id = PartitionId(i32::try_from(number).unwrap());
            PartitionRecord {
                topic_id: TOPIC,
                partition_id,
                leader: replicas[0],
                isr: replicas.clone(),
                replicas,
                ..Default::default()
            }
            .into()
        };
        let topic = TopicRecord { name: "t".to_owned(), topic_id: TOPIC, ..Default::default() };
        let mut delta = MetadataDelta::new(&MetadataImage::empty());
        let records = std::iter::once(topic.into()).chain(partitions.iter().enumerate().map(partition));
        for record in records {
            delta.replay(&record).unwrap();
        }
        delta.apply(Position { epoch: KRaftLeaderEpoch(1), end_offset: Offset(9) }, TimestampMs(0))
    }

    #[test]
    fn brokers_go_together_if_every_partition_can_do_without_them() {
        type Row<'a> = (&'a str, bool, &'a [&'a [i32]], &'a [i32], usize, usize, &'a [i32]);
        let rows: [Row<'_>; 11] = [
            ("one by one", true, &[], &[0, 1, 2], 1, 1, &[0]),
            ("none is ready", true, &[], &[], 9, 1, &[]),
            ("a whole rack", true, &[&[0, 1, 3]], &[0, 1, 2, 3, 4], 9, 2, &[0, 2, 4]),
            ("as many as are asked for", true, &[], &[0, 1, 2, 3, 4], 2, 1, &[0, 2]),
            ("the rest of a rack", true, &[], &[3, 4, 5], 9, 1, &[3, 5]),
            ("no racks", false, &[&[0, 1], &[2, 3]], &[0, 1, 2, 3, 4], 9, 1, &[0, 2, 4]),
            ("one of them is needed", true, &[&[0, 1, 2]], &[0, 2, 4], 9, 2, &[0, 4]),
            ("both may go, because one is enough", true, &[&[0, 1, 2]], &[0, 2, 4], 9, 1, &[0, 2, 4]),
            ("the first stays, wherever it stands", true, &[&[4, 2, 1]], &[4, 2], 9, 2, &[4]),
            ("five replicas", true, &[&[0, 2, 4, 1, 3]], &[0, 2, 4], 9, 3, &[0, 2]),
            ("too few in any case", true, &[&[2, 4]], &[0, 2, 4], 9, 2, &[0, 2]),
        ];
        for (what, racks, partitions, ready, at_most, min_in_sync, expected) in rows {
            let image = image(partitions);
            // Brokers 0, 2 and 4 are in rack `a`, the others in `b`.
            let rack = |id: NodeId| racks.then_some(if id.0 % 2 == 0 { "a" } else { "b" });
            let ready = &Vec::from_iter(ready.iter().copied().map(NodeId));
            let chosen = choose_restart_group(&image, rack, &MinInSync::of(&image, Some(min_in_sync)), ready, at_most);
            assert_eq!(Vec::from_iter(chosen.iter().map(|id| id.0)), expected, "{what}");
        }
    }
}
