//! Leaders and in-sync replicas that follow from the brokers that are alive.
//!
//! Kafka changes both in the append that fences a broker (`ReplicationControlManager.handleBrokerFenced`). Here they
//! follow from the image alone, whichever controller fenced the broker and whenever it did: if a controller dies
//! halfway, the next one finds the remaining changes.

use std::collections::{BTreeMap, BTreeSet};

use broker_registry::watched_czxid;
use imbl::ordmap::DiffItem;
use kafka_config::definitions::ConfigDefs;
use metadata_core::id::{DirectoryId, NodeId};
use metadata_core::image::{ConfigResource, MetadataImage, PartitionRegistration, TopicPartition};
use metadata_core::record::{MetadataRecord, PartitionChangeRecord, ZkMigrationState};

use super::partition::{BrokerFitness, ElectionScope, PartitionChangeBuilder, new_directory};

/// The config that allows a replica to lead that is not in sync.
const UNCLEAN_ELECTION_ENABLE: &str = "unclean.leader.election.enable";

/// The brokers that are alive in ZooKeeper mode: those in `/brokers/ids`. While that can't be read (`znode_ids` is `None`),
/// they are all that are registered in ZooKeeper mode.
///
/// In both cases a broker counts as dead if `has_ended` says that its registered process has ended, because:
/// - its znode may belong to its next process;
/// - its session with ZooKeeper may last longer than its session with us;
/// - while ZooKeeper can't be read, its last answer proves nothing.
pub fn alive_in_zookeeper(
    image: &MetadataImage,
    znode_ids: Option<impl Iterator<Item = NodeId>>,
    has_ended: impl Fn(NodeId) -> bool,
) -> BTreeSet<NodeId> {
    let mut alive: BTreeSet<NodeId> = match znode_ids {
        Some(ids) => ids.collect(),
        None => {
            image.cluster().brokers().filter(|(_, broker)| broker.is_migrating_zk_broker).map(|(id, _)| id).collect()
        }
    };
    alive.retain(|id| !has_ended(*id));
    alive
}

/// Which brokers may lead, according to the image and to the brokers that are alive in ZooKeeper mode.
#[derive(Debug, Clone, Copy)]
pub struct ClusterFitness<'a> {
    /// The image with the registrations.
    pub image: &'a MetadataImage,
    /// The brokers that are alive in ZooKeeper mode ([`alive_in_zookeeper`]); `None` for all that are registered in
    /// that mode.
    pub in_zookeeper: Option<&'a BTreeSet<NodeId>>,
}

impl BrokerFitness for ClusterFitness<'_> {
    /// Whether the broker is registered, unfenced, and not shutting down.
    fn may_lead(&self, id: NodeId) -> bool {
        let broker = self.image.cluster().broker(id);
        broker.is_some_and(|broker| !broker.fenced && !broker.in_controlled_shutdown)
    }

    /// True for brokers that may lead, and also for live brokers in ZooKeeper mode that are fenced. Right after the
    /// copy all brokers may still be fenced, and they must not lose their partitions because of that.
    fn may_stay(&self, id: NodeId) -> bool {
        if self.may_lead(id) {
            return true;
        }
        let Some(broker) = self.image.cluster().broker(id) else { return false };
        if broker.in_controlled_shutdown {
            return false;
        }
        broker.is_migrating_zk_broker && self.in_zookeeper.is_none_or(|alive| alive.contains(&id))
    }

    fn directory(&self, id: NodeId) -> DirectoryId {
        new_directory(self.image, id)
    }

    fn has_directories(&self) -> bool {
        self.image.metadata_version_or_lowest().partition_change_record_version() >= 1
    }
}

impl<'a> ClusterFitness<'a> {
    /// The fitness for one partition: a replica in a failed log directory counts like one on a dead broker (KIP-858,
    /// `ClusterControlManager.hasOnlineDir`).
    pub(crate) fn of_partition(self, partition: &'a PartitionRegistration) -> PartitionFitness<'a> {
        PartitionFitness { cluster: self, partition }
    }
}

/// Which brokers may lead one partition.
#[derive(Debug, Clone, Copy)]
pub(crate) struct PartitionFitness<'a> {
    cluster: ClusterFitness<'a>,
    partition: &'a PartitionRegistration,
}

impl PartitionFitness<'_> {
    fn is_online(&self, id: NodeId) -> bool {
        let place = self.partition.replicas.iter().position(|replica| *replica == id);
        let Some(directory) = place.and_then(|place| self.partition.directories.get(place)).copied() else {
            return true;
        };
        let broker = self.cluster.image.cluster().broker(id);
        is_online(directory, broker.map_or(&[], |broker| &broker.directories))
    }
}

/// Whether a replica in this directory works, if its broker has reported these directories. The broker may have
/// reported none, and the replica's directory may be unknown.
fn is_online(directory: DirectoryId, reported: &[DirectoryId]) -> bool {
    match directory {
        DirectoryId::MIGRATING | DirectoryId::UNASSIGNED => true,
        DirectoryId::LOST => false,
        directory => reported.is_empty() || reported.contains(&directory),
    }
}

/// The brokers that may stay leaders and in ISRs, with the directories that they have reported.
///
/// Most partitions need no change when a broker comes or goes. With this map, a million of them can be checked while
/// each broker is examined only once.
#[derive(Debug, Default, PartialEq, Eq)]
struct StableBrokers(BTreeMap<NodeId, Vec<DirectoryId>>);

impl StableBrokers {
    fn of(fitness: &ClusterFitness<'_>) -> Self {
        let brokers = fitness.image.cluster().brokers().filter(|(id, _)| fitness.may_stay(*id));
        Self(brokers.map(|(id, broker)| (id, broker.directories.to_vec())).collect())
    }

    /// Whether every broker in `before` is still stable, with the same directories.
    fn includes(&self, before: &Self) -> bool {
        before.0.iter().all(|(id, directories)| self.0.get(id) == Some(directories))
    }

    /// Whether the partition needs no change: its leader and its whole ISR may stay, and it is not being reassigned.
    fn is_settled(&self, current: &PartitionRegistration) -> bool {
        let stays = |id: &NodeId| {
            let Some(reported) = self.0.get(id) else { return false };
            let place = current.replicas.iter().position(|replica| replica == id);
            place
                .and_then(|place| current.directories.get(place))
                .is_none_or(|directory| is_online(*directory, reported))
        };
        current.leader.as_ref().is_some_and(stays) && current.isr.iter().all(stays) && !current.is_being_reassigned()
    }
}

impl BrokerFitness for PartitionFitness<'_> {
    fn may_lead(&self, id: NodeId) -> bool {
        self.cluster.may_lead(id) && self.is_online(id)
    }

    fn may_stay(&self, id: NodeId) -> bool {
        self.cluster.may_stay(id) && self.is_online(id)
    }

    fn directory(&self, id: NodeId) -> DirectoryId {
        self.cluster.directory(id)
    }

    fn has_directories(&self) -> bool {
        self.cluster.has_directories()
    }
}

/// Whether the leader of this partition has no migration settings, so that it only reacts to new leader epochs.
pub(super) fn needs_new_epoch(image: &MetadataImage, current: &PartitionRegistration) -> bool {
    let leader = current.leader.and_then(|id| image.cluster().broker(id));
    leader.is_some_and(|leader| watched_czxid(leader.incarnation_id).is_some())
}

/// Whether leader epochs must be raised when the ISR shrinks or the assignment changes: for brokers in ZooKeeper mode,
/// and for those that would keep waiting for a replica that left the ISR (KAFKA-15021; Kafka:
/// `PartitionChangeBuilder.triggerLeaderEpochBumpForIsrShrinkIfNeeded`).
pub(crate) fn raises_epoch_for_old_brokers(image: &MetadataImage) -> bool {
    matches!(image.zk_migration_state(), ZkMigrationState::PreMigration | ZkMigrationState::Migration)
        || image.metadata_version_or_lowest().requires_leader_epoch_bump_on_isr_shrink()
}

/// Whether elections may be due in `after` that were not in `before`: brokers or the migration's state have changed, or a
/// config that allows an unclean election was set (`KafkaController.processTopicUncleanLeaderElectionEnable`).
pub fn may_need_elections(before: &MetadataImage, after: &MetadataImage) -> bool {
    has_unclean_config_changed(before, after)
        || !before.cluster().brokers().eq(after.cluster().brokers())
        || before.zk_migration_state() != after.zk_migration_state()
}

fn has_unclean_config_changed(before: &MetadataImage, after: &MetadataImage) -> bool {
    before.configs().diff(after.configs()).any(|change| match change {
        DiffItem::Add(_, configs) | DiffItem::Remove(_, configs) => configs.0.contains_key(UNCLEAN_ELECTION_ENABLE),
        DiffItem::Update { old: (_, old), new: (_, new) } => {
            old.0.get(UNCLEAN_ELECTION_ENABLE) != new.0.get(UNCLEAN_ELECTION_ENABLE)
        }
    })
}

/// The changes that are due, in the order of the partitions, at most `max` of them. `unclean` is as in
/// [`allows_unclean`].
pub fn elections(fitness: &ClusterFitness<'_>, unclean: bool, max: usize) -> Vec<MetadataRecord> {
    ElectionScanner::default().find_due(fitness, unclean, max)
}

/// Finds [`elections`] incrementally. It goes through all partitions only when a broker or a directory has gone;
/// otherwise it looks at those that have changed since the last time, and at those that were unsettled then.
#[derive(Debug, Default)]
pub struct ElectionScanner {
    last_image: Option<MetadataImage>,
    staying: StableBrokers,
    /// The partitions of `last_image` that have no leader, have a replica in the ISR that may not stay, or are being reassigned.
    unsettled: BTreeSet<TopicPartition>,
    /// The brokers of `last_image` that may lead.
    electable: BTreeSet<NodeId>,
    /// Whether partitions that already have no leader may get an unclean one. Once set, it stays set until a scan finds
    /// no more changes.
    reconsiders_leaderless: bool,
}

impl ElectionScanner {
    /// Lets the next [`find_due`](Self::find_due) elect unclean leaders for partitions without one, although nothing has changed.
    pub fn reconsider_leaderless(&mut self) {
        self.reconsiders_leaderless = true;
    }

    /// Returns what [`elections`] would, regardless of the images that it has seen before, and of whether the changes that
    /// it returned for them were applied. There is one exception.
    ///
    /// A partition that already has no leader gets an unclean one only when ZooKeeper's controller would elect it: at the
    /// first call, when a broker has come or gone, and when the config has changed
    /// (`PartitionStateMachine.triggerOnlinePartitionStateChange`). Otherwise an empty replica that a reassignment has
    /// added could be elected just as the broker with the messages returns, and that broker would truncate its log.
    pub fn find_due(&mut self, fitness: &ClusterFitness<'_>, unclean: bool, max: usize) -> Vec<MetadataRecord> {
        let topics = fitness.image.topics();
        let staying = StableBrokers::of(fitness);
        let state_of = |place: &TopicPartition| topics.partition(place.topic_id, place.partition);
        let electable = staying.0.keys().copied().filter(|id| fitness.may_lead(*id)).collect();

        let brokers_have_changed = staying != self.staying || electable != self.electable;
        let config_may_have_changed =
            || self.last_image.as_ref().is_none_or(|previous| has_unclean_config_changed(previous, fitness.image));
        if brokers_have_changed || config_may_have_changed() {
            self.reconsiders_leaderless = true;
        }

        match self.last_image.replace(fitness.image.clone()) {
            Some(previous) if !previous.topics().is_empty() && staying.includes(&self.staying) => {
                self.unsettled.extend(topics.partitions_changed_since(previous.topics()));
                self.unsettled.retain(|place| state_of(place).is_some_and(|current| !staying.is_settled(current)));
            }
            _ => {
                let unsettled = topics.all_partitions().filter(|(_, current)| !staying.is_settled(current));
                self.unsettled = unsettled.map(|(place, _)| place).collect();
            }
        }
        self.staying = staying;
        self.electable = electable;

        let due = self.unsettled.iter().filter_map(|place| {
            let current = state_of(place)?;
            let change = decide_election(fitness, unclean, *place, current)?;
            if !self.reconsiders_leaderless && revives_uncleanly(current, &change) {
                return None;
            }
            Some(change)
        });
        let due: Vec<_> = due.map(MetadataRecord::from).take(max).collect();
        if due.is_empty() {
            self.reconsiders_leaderless = false;
        }
        due
    }
}

/// Whether `change` gives a leaderless partition a leader that is not in sync.
pub(super) fn revives_uncleanly(current: &PartitionRegistration, change: &PartitionChangeRecord) -> bool {
    current.leader.is_none() && current.replicas.contains(&change.leader) && !current.isr.contains(&change.leader)
}

/// The change that is due in one partition, whose current state is `current`.
pub(crate) fn decide_election(
    fitness: &ClusterFitness<'_>,
    unclean: bool,
    place: TopicPartition,
    current: &PartitionRegistration,
) -> Option<PartitionChangeRecord> {
    let image = fitness.image;
    let fitness = fitness.of_partition(current);
    let is_settled = current.leader.is_some_and(|leader| fitness.may_stay(leader))
        && current.isr.iter().all(|id| fitness.may_stay(*id));
    if is_settled && !current.is_being_reassigned() {
        return None;
    }

    let mut change = PartitionChangeBuilder::of(place, current, &fitness);
    change.isr.retain(|id| fitness.may_stay(*id));
    change.raise_epoch_for_old_brokers = raises_epoch_for_old_brokers(image);
    if change.isr.is_empty() && allows_unclean(image, place, unclean) {
        change.election = ElectionScope::Unclean;
    }

    // Usually the change of the ISR ends a reassignment. ZooKeeper's controller does that in a second step, and may have
    // been replaced in between (`KafkaController.initializePartitionReassignments`). If ending it now would leave
    // a healthy partition without a leader, it waits.
    let record = change.build()?;
    if is_settled && record.leader == NodeId::NONE {
        return None;
    }
    Some(record)
}

/// Whether a replica that is not in sync may lead this partition (`unclean.leader.election.enable`). The topic's config
/// counts first, then the cluster's default for brokers, and last `unclean`, the setting in the controller's own file.
pub fn allows_unclean(image: &MetadataImage, place: TopicPartition, unclean: bool) -> bool {
    let topic = image.topics().name(place.topic_id).map(|name| ConfigResource::topic(name.as_ref()));
    let read = |resource: ConfigResource| {
        image.config(&resource).and_then(|configs| configs.get(UNCLEAN_ELECTION_ENABLE).cloned())
    };
    let configured = topic.and_then(read).or_else(|| read(ConfigResource::broker(None)));
    match configured {
        // ZooKeeper's controller ignores white space. Kafka's own don't, so the hand-over removes it.
        Some(value) => ConfigDefs::topic().trim_value(UNCLEAN_ELECTION_ENABLE, &value).eq_ignore_ascii_case("true"),
        None => unclean,
    }
}

#[cfg(test)]
mod tests;
