//! Which partitions each restarted broker led, until it has them back. Pure.
//!
//! A broker that leads nothing serves no producer, so it shows nothing about the new release. Kafka's own rebalancing may be switched
//! off, takes up to five minutes, and knows only preferred leaders.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use metadata_core::id::NodeId;
use metadata_core::image::{MetadataImage, PartitionRegistration, TopicPartition};
use tokio::time::Instant;

use super::broker_run::BrokerRun;
use super::report::list_lagging_brokers;
use crate::periods::RestartPeriods;

/// For how long after a broker is back its partitions may still be returned to it. The limit is needed because a
/// follower in the quorum may not notice that they were returned, if their leaders change again at once. That
/// controller must not return them a second time when it becomes active days later.
const RETURNED_WITHIN: Duration = Duration::from_secs(120);

/// The partitions that one broker is to lead again after its restart.
struct OwedPartitions {
    partitions: Vec<TopicPartition>,
    /// The broker's run when the permit was granted, if it was serving.
    run: Option<BrokerRun>,
    /// Since when the broker has been back and in sync.
    due_since: Option<Instant>,
}

/// The restarts that are under way, from the permit until the broker leads again.
#[derive(Default)]
pub(super) struct FormerLeaders {
    owed: BTreeMap<NodeId, OwedPartitions>,
    /// The image at the last update. The former leaders are taken from it, because a broker may have begun to stop by
    /// the time its permit is seen.
    previous: Option<MetadataImage>,
    pub(super) periods: RestartPeriods,
}

fn find_serving_run(image: &MetadataImage, id: NodeId) -> Option<BrokerRun> {
    image
        .cluster()
        .broker(id)
        .filter(|broker| !broker.fenced && !broker.in_controlled_shutdown)
        .map(|broker| BrokerRun::of(broker))
}

impl OwedPartitions {
    /// The partitions that the broker leads. If it is down and so leads none, those whose preferred leader it is.
    fn of(image: &MetadataImage, id: NodeId) -> Self {
        let run = find_serving_run(image, id);
        let leader = |partition: &PartitionRegistration| {
            if run.is_some() { partition.leader } else { partition.replicas.first().copied() }
        };
        let led = image.topics().all_partitions().filter(|(_, partition)| leader(partition) == Some(id));
        Self { partitions: led.map(|(key, _)| key).collect(), run, due_since: None }
    }

    /// Whether broker `id` has a replica of one of these partitions, but does not lead it.
    fn is_any_missing(&self, image: &MetadataImage, id: NodeId) -> bool {
        let mut present =
            self.partitions.iter().filter_map(|key| image.topics().partition(key.topic_id, key.partition));
        present.any(|partition| partition.replicas.contains(&id) && partition.leader != Some(id))
    }
}

impl FormerLeaders {
    /// Starts to track the brokers with an open permit, and forgets those whose restart is over. `image` must not be
    /// older than the permits.
    pub(super) fn update(&mut self, permitted: &BTreeSet<NodeId>, image: &MetadataImage, now: Instant) {
        let previous = self.previous.replace(image.clone());
        for id in permitted {
            let before_permit = previous.as_ref().unwrap_or(image);
            let owed = self.owed.entry(*id).or_insert_with(|| OwedPartitions::of(before_permit, *id));
            owed.due_since = None;
        }

        // The lagging brokers matter only for an entry whose permit has ended.
        let lagging = if self.owed.len() > permitted.len() { list_lagging_brokers(image) } else { BTreeSet::new() };
        self.owed.retain(|id, owed| {
            if permitted.contains(id) {
                return true;
            }

            let run = find_serving_run(image, *id);
            if run.is_some() && run == owed.run {
                // The permit has ended without a restart.
                return false;
            }
            if run.is_none() || lagging.contains(id) {
                // The broker is still down or catching up. Keep the entry unless it was unregistered.
                owed.due_since = None;
                return image.cluster().broker(*id).is_some();
            }

            // The broker is back and in sync. Keep the entry until it leads its partitions again, or the time is up.
            let due_since = *owed.due_since.get_or_insert(now);
            now - due_since < RETURNED_WITHIN && owed.is_any_missing(image, *id)
        });

        self.periods.note(!self.owed.is_empty(), now);
    }

    /// The brokers that can lead their partitions again.
    pub(super) fn list_due(&self) -> impl Iterator<Item = (NodeId, &[TopicPartition])> {
        self.owed
            .iter()
            .filter(|(_, owed)| owed.due_since.is_some())
            .map(|(id, owed)| (*id, owed.partitions.as_slice()))
    }

    /// Restarts the time within which a broker's partitions are to be returned, so that its entry does not expire.
    pub(super) fn postpone(&mut self, id: NodeId) {
        self.owed.entry(id).and_modify(|owed| owed.due_since = None);
    }
}

#[cfg(test)]
mod tests {
    use metadata_core::id::BrokerEpoch;
    use metadata_core::record::{MetadataRecord, RegisterBrokerRecord};

    use super::super::testkit::{image, partition};
    use super::*;

    /// Broker 1 in this epoch, and the ISRs of two partitions, of which it is preferred for the first.
    fn cluster(epoch: i64, fenced: bool, isrs: [&[i32]; 2]) -> MetadataImage {
        let broker = |id, epoch, fenced| -> MetadataRecord {
            RegisterBrokerRecord {
                broker_id: NodeId(id),
                broker_epoch: BrokerEpoch(epoch),
                fenced,
                ..Default::default()
            }
            .into()
        };
        image([
            broker(1, epoch, fenced),
            broker(2, 1, false),
            partition(0, &[1, 2], isrs[0]),
            partition(1, &[2, 1], isrs[1]),
        ])
    }

    /// The numbers of the partitions that are due after these updates, each with or without a permit for broker 1.
    fn list_due_after(updates: &[(bool, MetadataImage)]) -> (Vec<i32>, bool) {
        let mut former = FormerLeaders::default();
        for (is_permitted, image) in updates {
            former.update(&is_permitted.then_some(NodeId(1)).into_iter().collect(), image, Instant::now());
        }
        (former.list_due().flat_map(|(_, all)| all).map(|key| key.partition.0).collect(), former.periods.is_under_way())
    }

    #[test]
    fn a_broker_gets_back_what_it_led_once_it_is_in_sync() {
        let before = cluster(1, false, [&[2, 1], &[1, 2]]);
        let down = cluster(1, true, [&[2], &[2]]);
        let steps = [
            ((false, before.clone()), (vec![], false)),
            ((true, down.clone()), (vec![], true)),
            ((false, cluster(2, false, [&[2], &[2, 1]])), (vec![], true)),
            ((false, cluster(2, false, [&[2, 1], &[2, 1]])), (vec![1], true)),
            ((false, cluster(2, false, [&[2, 1], &[1, 2]])), (vec![], false)),
        ];
        let (updates, expected): (Vec<_>, Vec<_>) = steps.into_iter().unzip();
        for (at, expected) in expected.into_iter().enumerate() {
            assert_eq!(list_due_after(&updates[..=at]), expected, "step {at}");
        }
        assert_eq!(list_due_after(&[(true, down), updates[3].clone()]), (vec![0], true), "it was down before");
        let unused = [(true, before), (false, cluster(1, false, [&[2, 1], &[2, 1]]))];
        assert_eq!(list_due_after(&unused), (vec![], false), "it was not restarted");
    }
}
