//! Checks whether brokers have the state of the metadata log.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use imbl::ordmap::DiffItem;
use kafka_protocol::messages::{BrokerId, TopicName};
use kafka_protocol::protocol::StrBytes;
use metadata_core::id::NodeId;
use metadata_core::image::{MetadataImage, PartitionRegistration, TopicPartition};

use super::metadata::{CachedPartition, CachedTopics};
use super::{StandInBroker, StandIns};

/// How the running brokers differ from the log. Everything is in order if all counts are 0.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct MetadataLag {
    /// Partitions without a leader although one of their in-sync replicas is running.
    pub leaderless: usize,
    /// Partitions whose leader in the log is a broker that is down.
    pub led_by_dead: usize,
    /// Replicas on brokers that don't know the partition's leader or its epoch.
    pub replicas: usize,
    /// Partitions for which the first ZooKeeper-mode broker reports something else to its clients than the log has.
    pub told_wrong: usize,
    /// ZooKeeper-mode brokers that report something else to their clients than the first one does.
    pub told_otherwise: usize,
    /// ZooKeeper-mode brokers whose list of live brokers lacks a running one.
    pub listed_wrong: usize,
    /// KRaft-mode brokers that have not read the whole log.
    pub behind: usize,
}

impl MetadataLag {
    /// Whether every broker has everything that concerns it.
    pub fn is_none(&self) -> bool {
        *self == Self::default()
    }

    fn and(self, more: Self) -> Self {
        Self {
            leaderless: self.leaderless + more.leaderless,
            led_by_dead: self.led_by_dead + more.led_by_dead,
            replicas: self.replicas + more.replicas,
            told_wrong: self.told_wrong + more.told_wrong,
            told_otherwise: self.told_otherwise + more.told_otherwise,
            listed_wrong: self.listed_wrong + more.listed_wrong,
            behind: self.behind + more.behind,
        }
    }
}

impl fmt::Display for MetadataLag {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { leaderless, led_by_dead, replicas, told_wrong, told_otherwise, listed_wrong, behind } = self;
        write!(
            f,
            "{leaderless} partitions have no leader although a replica in sync runs, {led_by_dead} are led by a broker that is gone, \
             {replicas} replicas are on brokers that don't know their leader, clients are told something else than the log has of \
             {told_wrong} partitions, {told_otherwise} brokers tell them something else than another one does, {listed_wrong} don't know every other one, and {behind} have not read all of the log"
        )
    }
}

/// Whether a broker's metadata of a partition equals that in the log.
fn is_as_told(told: &CachedPartition, now: &PartitionRegistration) -> bool {
    let same = |told: &[BrokerId], now: &[NodeId]| told.iter().map(|id| id.0).eq(now.iter().map(|id| id.0));
    (told.leader.0, told.leader_epoch) == (now.leader.unwrap_or(NodeId::NONE).0, now.leader_epoch.0)
        && told.partition_epoch == now.partition_epoch.0
        && same(&told.isr, &now.isr)
        && same(&told.replicas, &now.replicas)
}

/// Whether the metadata of two brokers differs. The cost is proportional to what they don't share, up to the first
/// difference.
fn know_otherwise(one: &CachedTopics, other: &CachedTopics) -> bool {
    one.diff(other).any(|item| match item {
        DiffItem::Update { old: (_, old), new: (_, new) } => old != new,
        DiffItem::Add(..) | DiffItem::Remove(..) => true,
    })
}

/// The last comparison. [`StandIns::unaware`] only checks what has changed since then, and what was wrong, because a
/// million partitions take seconds, and callers that wait for brokers check repeatedly.
#[derive(Default)]
pub(super) struct LastComparison {
    image: Option<MetadataImage>,
    alive: Vec<i32>,
    /// The topics of the first ZooKeeper-mode broker.
    told: CachedTopics,
    /// Partitions for which something was wrong.
    wrong: BTreeSet<TopicPartition>,
}

impl LastComparison {
    /// Checks the partitions, and counts the differences.
    fn check_partitions(
        &mut self,
        brokers: &StandIns,
        image: &MetadataImage,
        alive: &[i32],
        told: Option<&CachedTopics>,
    ) -> MetadataLag {
        let mut unaware = MetadataLag::default();
        for place in self.list_due(image, alive, told.unwrap_or(&CachedTopics::new())) {
            let found = brokers.unaware_of(place, image, alive, told);
            if !found.is_none() {
                self.wrong.insert(place);
                unaware = unaware.and(found);
            }
        }
        unaware
    }

    /// The partitions that must be checked now.
    fn list_due(&mut self, image: &MetadataImage, alive: &[i32], told: &CachedTopics) -> BTreeSet<TopicPartition> {
        let before = self.image.replace(image.clone());
        let before_told = std::mem::replace(&mut self.told, told.clone());
        let before_alive: BTreeSet<i32> = std::mem::replace(&mut self.alive, alive.to_owned()).into_iter().collect();
        let Some(before) = before else { return image.topics().all_partitions().map(|(place, _)| place).collect() };
        let mut due = std::mem::take(&mut self.wrong);
        let came_or_went: BTreeSet<i32> =
            before_alive.symmetric_difference(&alive.iter().copied().collect()).copied().collect();
        if !came_or_went.is_empty() {
            let concerns = |now: &PartitionRegistration| now.replicas.iter().any(|id| came_or_went.contains(&id.0));
            let partitions = image.topics().all_partitions().filter(|(_, now)| concerns(now));
            due.extend(partitions.map(|(place, _)| place));
        }
        due.extend(image.topics().partitions_changed_since(before.topics()));
        for item in before_told.diff(told) {
            let name = match item {
                // It was sent what it already had.
                DiffItem::Update { old: (_, old), new: (_, new) } if old == new => continue,
                DiffItem::Add(name, _) | DiffItem::Remove(name, _) | DiffItem::Update { new: (name, _), .. } => name,
            };
            let Some(topic_id) = image.topics().id(name) else { continue };
            due.extend(
                image.topics().partitions(topic_id).map(|(partition, _)| TopicPartition { topic_id, partition }),
            );
        }
        due
    }
}

impl StandIns {
    /// Compares the brokers' metadata with the controllers' log, as far as the log has been read. This takes seconds
    /// for a million partitions.
    pub fn unaware_of_any(&self) -> MetadataLag {
        *self.compared.lock() = LastComparison::default();
        self.unaware()
    }

    /// The same, but skips partitions that were right in the last comparison, if neither the log nor the brokers'
    /// metadata has changed them since. Only [`Self::unaware_of_any`] notices a broker that has forgotten one of them.
    pub fn unaware(&self) -> MetadataLag {
        let image = self.image();
        let alive = self.alive();
        let mut unaware = MetadataLag::default();
        let mut told: Option<CachedTopics> = None;
        for broker in alive.iter().filter_map(|id| self.of(*id)) {
            let memory = broker.memory();
            if memory.in_kraft_mode {
                let has_all = broker.read.load(Ordering::Relaxed) + 1 >= image.position().end_offset.0;
                unaware.behind += usize::from(!has_all);
                continue;
            }
            let lists_all = alive.iter().all(|id| memory.metadata.lists(BrokerId(*id)));
            unaware.listed_wrong += usize::from(!lists_all);
            let topics = memory.metadata.topics.clone();
            drop(memory);
            match &told {
                Some(told) => unaware.told_otherwise += usize::from(know_otherwise(told, &topics)),
                None => told = Some(topics),
            }
        }
        let mut compared = self.compared.lock();
        unaware.and(compared.check_partitions(self, &image, &alive, told.as_ref()))
    }

    /// The same, but only for leaders and for brokers with a replica: what other brokers report to their clients is not
    /// checked.
    pub fn unled(&self) -> MetadataLag {
        let image = self.image();
        let alive = self.alive();
        let mut compared = self.leaders_compared.lock();
        compared.check_partitions(self, &image, &alive, None)
    }

    /// What is wrong with one partition. `told` is what a ZooKeeper-mode broker reports to its clients.
    fn unaware_of(
        &self,
        at: TopicPartition,
        image: &MetadataImage,
        alive: &[i32],
        told: Option<&CachedTopics>,
    ) -> MetadataLag {
        let name = image.topics().name(at.topic_id);
        let now = image.topics().partition(at.topic_id, at.partition);
        let Some((name, now)) = name.zip(now) else { return MetadataLag::default() };
        let place = (TopicName(StrBytes::from_string(name.to_string())), at.partition.0);
        let runs = |id: &NodeId| alive.binary_search(&id.0).is_ok();
        let leader = BrokerId(now.leader.unwrap_or(NodeId::NONE).0);
        let knows = |broker: &Arc<StandInBroker>| broker.knows_leader(&place, leader, now.leader_epoch.0);
        let replicas = now.replicas.iter().filter(|id| runs(id)).filter_map(|id| self.of(id.0));
        let is_told = |told: &CachedTopics| {
            let partition = told.get(&place.0).and_then(|topic| topic.partitions.get(&place.1));
            partition.is_some_and(|told| is_as_told(told, now))
        };
        MetadataLag {
            leaderless: usize::from(now.leader.is_none() && now.isr.iter().any(runs)),
            led_by_dead: usize::from(now.leader.as_ref().is_some_and(|leader| !runs(leader))),
            replicas: replicas.filter(|broker| !knows(broker)).count(),
            told_wrong: usize::from(told.is_some_and(|told| !is_told(told))),
            ..MetadataLag::default()
        }
    }
}

impl StandInBroker {
    /// A KRaft-mode broker reads the log itself.
    fn knows_leader(&self, place: &(TopicName, i32), leader: BrokerId, epoch: i32) -> bool {
        let memory = self.memory();
        memory.in_kraft_mode || memory.replicas.leader(place) == Some((leader, epoch))
    }
}
