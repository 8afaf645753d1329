//! Whether a topic that has fallen silent had such pauses before the watch began, as a nightly job has. Its leaders are asked for the first
//! offset after several earlier moments, and answer with that message's timestamp.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use kafka_wire::client::PartitionName;
use metadata_core::id::{NodeId, PartitionId};
use metadata_core::image::MetadataImage;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::{BrokerLines, read_clock};
use crate::verdict::RestartPeriods;
use crate::verdict::cadence::PATIENCE;
use crate::verdict::requests::{OffsetKind, PartitionsByTopic};
use crate::verdict::watch::ClientWatch;

/// The moments, in minutes before now.
const MINUTES_AGO: [i64; 10] = [3, 6, 12, 25, 50, 100, 200, 400, 800, 1200];

/// How many topics one look examines, because a leader reads its disk for each partition and moment.
const EXAMINED_MAX: usize = 20;

/// Offsets, each with its message's timestamp.
type FoundOffsets = BTreeMap<PartitionName, (i64, i64)>;

/// Whether none of these partitions got a message for a long time after `moment`, although one had messages before it.
fn is_pause(partitions: &[PartitionName], starts: &FoundOffsets, moment: i64, first: &FoundOffsets) -> bool {
    let is_late =
        |timestamp: i64| Duration::from_millis(timestamp.saturating_sub(moment).max(0).cast_unsigned()) >= PATIENCE;
    let has_earlier =
        |name| first.get(name).zip(starts.get(name)).is_some_and(|((offset, _), (start, _))| offset > start);
    partitions.iter().all(|name| first.get(name).is_some_and(|(_, timestamp)| is_late(*timestamp)))
        && partitions.iter().any(has_earlier)
}

async fn find_offsets(
    lines: &mut BrokerLines,
    by_leader: &BTreeMap<NodeId, PartitionsByTopic>,
    kind: OffsetKind,
) -> FoundOffsets {
    let asked = lines.iter_mut().filter_map(|(id, line)| Some(line.list_offsets(by_leader.get(id)?, kind)));
    join_all(Vec::from_iter(asked)).await.into_iter().flat_map(|it| it.offsets).collect()
}

pub(super) async fn examine_silences(
    watch: &Mutex<ClientWatch>,
    lines: &mut BrokerLines,
    image: &MetadataImage,
    restarts: &RestartPeriods,
) {
    let now = Instant::now();
    let silent: Vec<(Arc<str>, Vec<PartitionId>)> = {
        let watch = watch.lock();
        let silent = watch
            .topics
            .iter()
            .filter_map(|(name, it)| Some((Arc::clone(name), it.find_unexamined_silence(restarts, now)?)));
        silent.take(EXAMINED_MAX).collect()
    };
    if silent.is_empty() {
        return;
    }
    let mut by_leader = BTreeMap::<_, PartitionsByTopic>::new();
    for (name, numbers) in &silent {
        let partitions = image.topics().id(name).into_iter().flat_map(|id| image.topics().partitions(id));
        for (number, leader) in partitions
            .filter(|(number, _)| numbers.contains(number))
            .filter_map(|(number, it)| Some((number, it.leader?)))
        {
            by_leader.entry(leader).or_default().entry(Arc::clone(name)).or_default().push(number);
        }
    }
    let (starts, mut probes) = (find_offsets(lines, &by_leader, OffsetKind::LogStart).await, Vec::new());
    for minutes in MINUTES_AGO {
        let moment = read_clock() - minutes * 60_000;
        probes.push((moment, find_offsets(lines, &by_leader, OffsetKind::FirstSince(moment)).await));
    }
    let mut watch = watch.lock();
    for (name, numbers) in silent {
        let partitions = Vec::from_iter(numbers.iter().map(|number| (Arc::clone(&name), *number)));
        let have_paused = probes.iter().any(|(moment, first)| is_pause(&partitions, &starts, *moment, first));
        watch.topics.entry(name).and_modify(|it| it.note_history(&numbers, have_paused, now));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pause_needs_a_message_before_it_and_none_in_any_partition_during_it() {
        let names = [0, 1].map(|number| (Arc::from("t"), PartitionId(number)));
        let found = |rows: &[(i64, i64)]| names.iter().cloned().zip(rows.iter().copied()).collect::<FoundOffsets>();
        let rows = [
            ("a job", &[(7, 90_000), (0, 95_000)][..], true),
            ("one partition was written", &[(7, 90_000), (7, 1000)], false),
            ("the topic is younger", &[(0, 90_000), (0, 95_000)], false),
            ("a leader has not answered", &[(7, 90_000)], false),
        ];
        for (what, first, expected) in rows {
            assert_eq!(is_pause(&names, &found(&[(0, -1), (0, -1)]), 0, &found(first)), expected, "{what}");
        }
    }
}
