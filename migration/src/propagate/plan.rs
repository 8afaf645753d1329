//! Computes from images what must be sent, regardless of which broker was already sent what: pure functions.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use broker_registry::watched_czxid;
use imbl::ordmap::DiffItem;
use metadata_core::id::{LeaderEpoch, NodeId, TopicId};
use metadata_core::image::{
    BrokerRegistration, ListenerEndpoint, MetadataImage, PartitionRegistration, TopicPartition,
};

use super::channel::RequestReceiver;
use super::proxy_brokers::best_suited_brokers;
use super::request::{
    ControllerMode, LeaderAndIsrPartition, LiveBroker, LiveLeader, StopReplicaPartition, TopicStates,
    UpdateMetadataPartition,
};

/// Brokers by id, each with the states that concern it.
pub(super) type StatesByBroker<P> = BTreeMap<NodeId, Vec<TopicStates<P>>>;

/// The brokers that requests are sent to: registered, migrating, not fenced. A KRaft broker reads the log itself.
pub(super) fn receivers(image: &MetadataImage, listener: &str) -> BTreeMap<NodeId, RequestReceiver> {
    in_zookeeper_mode(image, listener)
        .filter(|(_, broker)| !broker.fenced)
        .map(|(receiver, _)| (receiver.id, receiver))
        .collect()
}

/// The brokers in ZooKeeper mode, fenced or not: before the copy all are fenced.
pub(crate) fn in_zookeeper_mode<'a>(
    image: &'a MetadataImage,
    listener: &str,
) -> impl Iterator<Item = (RequestReceiver, &'a BrokerRegistration)> {
    let brokers = image.cluster().brokers().filter(|(_, broker)| broker.is_migrating_zk_broker);
    brokers.map(move |(id, broker)| {
        let epoch = (broker.epoch.0 >= 0).then_some(broker.epoch);
        let receiver = RequestReceiver {
            id,
            epoch,
            mode: match watched_czxid(broker.incarnation_id) {
                Some(_) => ControllerMode::ZooKeeper,
                None => ControllerMode::KRaft,
            },
            incarnation_id: broker.incarnation_id,
            endpoint: broker.endpoints.get(listener).cloned(),
        };
        (receiver, &**broker)
    })
}

/// Whether a controller in ZooKeeper mode would consider this broker alive. Clients must not try a broker that is not,
/// and must see its replicas as offline.
pub(crate) fn is_running(image: &MetadataImage, id: NodeId) -> bool {
    // A broker with migration settings is fenced from the copy until its next heartbeat, and goes on leading.
    image.cluster().broker(id).is_some_and(|broker| !broker.fenced || image.topics().tally().leader_count(id) > 0)
}

/// The running brokers, of either mode.
pub(super) fn live_brokers(image: &MetadataImage) -> impl Iterator<Item = LiveBroker> {
    image.cluster().brokers().filter(|(id, _)| is_running(image, *id)).map(live_broker)
}

fn live_broker((id, broker): (NodeId, &Arc<BrokerRegistration>)) -> LiveBroker {
    LiveBroker { id, endpoints: broker.endpoints.clone(), rack: broker.rack.clone() }
}

/// The broker that stands in for a controller at each listener, by the listener's name.
fn proxy_broker_by_listener(image: &MetadataImage) -> BTreeMap<&str, (NodeId, &ListenerEndpoint)> {
    let listeners = image.cluster().brokers().flat_map(|(_, broker)| broker.endpoints.keys());
    let listeners: BTreeSet<&str> = listeners.map(String::as_str).collect();
    listeners
        .into_iter()
        .filter_map(|listener| Some((listener, *best_suited_brokers(image, listener).first()?)))
        .collect()
}

/// The running brokers, with the controller among them. The controller is listed with its `relay_endpoints`. On every
/// other listener it gets the address of a broker that stands in for it, because clients must find a controller on
/// every listener.
pub(super) fn live_brokers_with_controller(
    controller: NodeId,
    image: &MetadataImage,
    relay_endpoints: &BTreeMap<String, ListenerEndpoint>,
) -> Arc<[LiveBroker]> {
    let proxies = proxy_broker_by_listener(image).into_iter();
    let mut endpoints: BTreeMap<_, _> =
        proxies.map(|(name, (_, endpoint))| (name.to_owned(), endpoint.clone())).collect();
    endpoints.extend(relay_endpoints.iter().map(|(listener, endpoint)| (listener.clone(), endpoint.clone())));

    // A broker that creates a topic counts the controller as one of the brokers, and refuses if only some of them have
    // a rack. So if all brokers have a rack, the controller gets that of the first.
    let racks = image.cluster().brokers().map(|(_, broker)| broker.rack.clone());
    let rack = racks.collect::<Option<Vec<_>>>().and_then(|racks| racks.into_iter().next());
    let controller_as_broker = LiveBroker { id: controller, endpoints, rack };
    live_brokers(image).chain([controller_as_broker]).collect()
}

/// The addresses of the leaders of these partitions.
pub(super) fn live_leaders(
    image: &MetadataImage,
    listener: &str,
    topics: &[TopicStates<LeaderAndIsrPartition>],
) -> Vec<LiveLeader> {
    let partitions = topics.iter().flat_map(|topic| &topic.partitions);
    let leaders: BTreeSet<NodeId> = partitions.filter_map(|partition| partition.registration.leader).collect();
    let live = |id: NodeId| {
        let endpoint = image.cluster().broker(id)?.endpoints.get(listener)?;
        Some(LiveLeader { id, host: endpoint.host.clone(), port: endpoint.port })
    };
    leaders.into_iter().filter_map(live).collect()
}

/// The whole content of an image, as states to send.
pub(super) struct FullUpdate {
    pub(super) topics: Arc<[TopicStates<UpdateMetadataPartition>]>,
    pub(super) replicas: StatesByBroker<LeaderAndIsrPartition>,
}

impl FullUpdate {
    /// Removes the replicas that brokers are sent `later`.
    pub(super) fn without(mut self, later: &StatesByBroker<LeaderAndIsrPartition>) -> Self {
        for (id, later) in later {
            let later = later.iter().flat_map(|topic| topic.partitions.iter().map(|state| (topic.id, state.partition)));
            let later: BTreeSet<_> = later.collect();
            let topics = self.replicas.entry(*id).or_default();
            for topic in topics.iter_mut() {
                topic.partitions.retain(|state| !later.contains(&(topic.id, state.partition)));
            }
            topics.retain(|topic| !topic.partitions.is_empty());
        }
        self
    }
}

/// The whole content, with the replicas of the brokers in `receiver_ids`.
pub(super) fn build_full_update(image: &MetadataImage, receiver_ids: &BTreeSet<NodeId>) -> FullUpdate {
    let mut topics = Vec::new();
    let mut replicas = StatesByBroker::new();
    for (key, registration) in image.topics().all_partitions() {
        let Some(name) = image.topics().name(key.topic_id) else { continue };
        push_partition(&mut topics, name, key.topic_id, to_present_partition(image, key, registration));
        for id in registration.replicas.iter().filter(|id| receiver_ids.contains(id)) {
            let registration = Arc::clone(registration);
            let partition = LeaderAndIsrPartition { partition: key.partition, registration, is_new: false };
            push_partition(replicas.entry(*id).or_default(), name, key.topic_id, partition);
        }
    }
    FullUpdate { topics: topics.into(), replicas }
}

/// Adds the partition to the last of `topics`, or starts a new entry if it belongs to another topic. Callers must add
/// partitions in the order of their keys.
pub(super) fn push_partition<P>(topics: &mut Vec<TopicStates<P>>, name: &Arc<str>, id: TopicId, partition: P) {
    match topics.last_mut() {
        Some(topic) if topic.id == id && topic.name == *name => topic.partitions.push(partition),
        _ => topics.push(TopicStates { name: Arc::clone(name), id, partitions: vec![partition] }),
    }
}

fn to_present_partition(
    image: &MetadataImage,
    key: TopicPartition,
    registration: &Arc<PartitionRegistration>,
) -> UpdateMetadataPartition {
    UpdateMetadataPartition::Present {
        partition: key.partition,
        registration: Arc::clone(registration),
        offline_replicas: list_offline_replicas(image, registration),
    }
}

/// The replicas on brokers that are not running, or in a log directory that has failed.
fn list_offline_replicas(image: &MetadataImage, partition: &PartitionRegistration) -> Vec<NodeId> {
    let is_lost = |id: NodeId| partition.lost_replicas().any(|lost| lost == id);
    partition.replicas.iter().copied().filter(|id| !is_running(image, *id) || is_lost(*id)).collect()
}

/// The differences between two images.
#[derive(Default)]
pub(super) struct IncrementalUpdate {
    /// Whether the list of live brokers has changed.
    pub(super) live_brokers_changed: bool,
    /// Partitions that were removed.
    pub(super) deleted: Vec<TopicStates<UpdateMetadataPartition>>,
    /// Replicas that each broker no longer has.
    pub(super) stopped: StatesByBroker<StopReplicaPartition>,
    /// Partitions that changed, at each of their replicas.
    pub(super) replicas: StatesByBroker<LeaderAndIsrPartition>,
    /// Partitions that changed, or whose replicas went on- or offline.
    pub(super) changed: Vec<TopicStates<UpdateMetadataPartition>>,
}

impl IncrementalUpdate {
    /// Adapts this update to brokers that a previous controller may have sent some of it already. `came_and_went` has
    /// the replicas that were both created and removed in the meantime, which these brokers may know too. All removals
    /// are sent at once, because a broker that has seen only a part of them would keep the rest if there is another
    /// topic of that name.
    pub(super) fn merge_possibly_sent(&mut self, came_and_went: Self) {
        // It is also unknown which list of brokers they have.
        self.live_brokers_changed = true;
        self.deleted.extend(came_and_went.deleted);
        for (id, stopped) in came_and_went.stopped {
            self.stopped.entry(id).or_default().extend(stopped);
        }

        // No replica is marked as new, because the broker may have it already, in a log directory that has failed. It
        // would then create an empty replica in another directory.
        for topic in self.replicas.values_mut().flatten() {
            for partition in &mut topic.partitions {
                partition.is_new = false;
            }
        }

        // Replicas that replace others of the same name are stopped together with them.
        for (id, recreated) in came_and_went.replicas {
            let planned_topics = self.replicas.entry(id).or_default();
            for topic in recreated {
                let Some(planned) = planned_topics.iter_mut().find(|planned| planned.id == topic.id) else {
                    planned_topics.push(topic);
                    continue;
                };
                let known: BTreeSet<_> = planned.partitions.iter().map(|state| state.partition).collect();
                planned
                    .partitions
                    .extend(topic.partitions.into_iter().filter(|state| !known.contains(&state.partition)));
            }
        }
    }
}

/// A partition that exists now: its previous and its present state.
type PartitionTransition<'a> = (Option<&'a PartitionRegistration>, &'a Arc<PartitionRegistration>);

/// Replicas that leave a broker: the topic's name, and the leader epoch if the topic stays.
type StoppedReplicas<'a> = BTreeMap<TopicPartition, (&'a Arc<str>, Option<LeaderEpoch>)>;

/// Partitions that were removed, and existing ones that must be sent.
#[derive(Default)]
struct ImageDifference<'a> {
    removed: BTreeMap<TopicPartition, (&'a Arc<str>, &'a PartitionRegistration)>,
    added_or_changed: BTreeMap<TopicPartition, PartitionTransition<'a>>,
}

impl<'a> ImageDifference<'a> {
    /// The cost is that of the differences, plus a walk over all partitions if the set of running brokers differs or
    /// `came_or_went` is not empty.
    fn between(before: &'a MetadataImage, after: &'a MetadataImage, came_or_went: &BTreeSet<NodeId>) -> Self {
        let mut difference = Self::default();
        let whole_topics = difference.add_whole_topics(before, after);
        for item in before.topics().partition_map().diff(after.topics().partition_map()) {
            match item {
                DiffItem::Add(key, _) | DiffItem::Remove(key, _) | DiffItem::Update { new: (key, _), .. }
                    if whole_topics.contains(&key.topic_id) => {}
                DiffItem::Add(key, registration) => {
                    difference.added_or_changed.insert(*key, (None, registration));
                }
                DiffItem::Update { old: (_, old), new: (key, new) } if old != new => {
                    difference.added_or_changed.insert(*key, (Some(old), new));
                }
                DiffItem::Update { .. } => {}
                DiffItem::Remove(key, registration) => {
                    if let Some(name) = before.topics().name(key.topic_id) {
                        difference.removed.insert(*key, (name, registration));
                    }
                }
            }
        }
        difference.add_partitions_of_brokers(
            after,
            &started_or_stopped(before, after).union(came_or_went).copied().collect(),
        );
        difference
    }

    /// Adds all partitions of topics that were created or deleted, and returns the ids of those topics. If an id has
    /// changed its name, that counts as a deletion and a creation.
    fn add_whole_topics(&mut self, before: &'a MetadataImage, after: &'a MetadataImage) -> BTreeSet<TopicId> {
        let mut whole = BTreeSet::new();
        for item in before.topics().names().diff(after.topics().names()) {
            let (id, deleted_name, is_created) = match item {
                DiffItem::Remove(id, name) => (*id, Some(name), false),
                DiffItem::Add(id, _) => (*id, None, true),
                DiffItem::Update { old: (id, old), new: (_, new) } if old != new => (*id, Some(old), true),
                DiffItem::Update { .. } => continue,
            };
            whole.insert(id);
            let key = |partition| TopicPartition { topic_id: id, partition };
            if let Some(name) = deleted_name {
                let partitions = before.topics().partitions(id);
                self.removed.extend(partitions.map(|(partition, old)| (key(partition), (name, old.as_ref()))));
            }
            if is_created {
                let partitions = after.topics().partitions(id);
                self.added_or_changed.extend(partitions.map(|(partition, new)| (key(partition), (None, new))));
            }
        }
        whole
    }

    /// Adds partitions with a replica on a broker that started or stopped, because their offline replicas
    /// differ.
    fn add_partitions_of_brokers(&mut self, after: &'a MetadataImage, came_or_went: &BTreeSet<NodeId>) {
        if came_or_went.is_empty() {
            return;
        }
        for (key, registration) in after.topics().all_partitions() {
            if registration.replicas.iter().any(|id| came_or_went.contains(id)) {
                self.added_or_changed.entry(key).or_insert((Some(registration), registration));
            }
        }
    }
}

/// The brokers that are running in only one of the images.
pub(super) fn started_or_stopped(before: &MetadataImage, after: &MetadataImage) -> BTreeSet<NodeId> {
    let ids = before.cluster().brokers().chain(after.cluster().brokers()).map(|(id, _)| id);
    ids.filter(|id| is_running(before, *id) != is_running(after, *id)).collect()
}

/// The changes from `before` to `after` that concern these receivers. All partitions with a replica on a broker in
/// `came_or_went` are included too, because the receivers may have been sent another list of offline replicas in
/// between.
pub(super) fn build_incremental_update(
    before: &MetadataImage,
    after: &MetadataImage,
    receivers: &BTreeMap<NodeId, RequestReceiver>,
    came_or_went: &BTreeSet<NodeId>,
) -> IncrementalUpdate {
    let difference = ImageDifference::between(before, after, came_or_went);
    let sees_proxy_brokers = receivers.values().any(|receiver| receiver.mode == ControllerMode::ZooKeeper);
    let live_brokers_changed = !live_brokers(before).eq(live_brokers(after))
        || (sees_proxy_brokers && proxy_broker_by_listener(before) != proxy_broker_by_listener(after));
    let mut changes = IncrementalUpdate { live_brokers_changed, ..IncrementalUpdate::default() };

    let mut stopped: BTreeMap<NodeId, StoppedReplicas<'_>> = BTreeMap::new();
    let mut stop = |id: NodeId, key, name, epoch| {
        if receivers.contains_key(&id) {
            stopped.entry(id).or_default().insert(key, (name, epoch));
        }
    };
    for (key, (name, old)) in difference.removed {
        let partition = UpdateMetadataPartition::Deleted {
            partition: key.partition,
            replicas: old.replicas.to_vec(),
            offline_replicas: list_offline_replicas(after, old),
        };
        push_partition(&mut changes.deleted, name, key.topic_id, partition);
        for id in old.replicas.iter() {
            stop(*id, key, name, None);
        }
    }

    for (key, (old, new)) in difference.added_or_changed {
        let Some(name) = after.topics().name(key.topic_id) else { continue };
        push_partition(&mut changes.changed, name, key.topic_id, to_present_partition(after, key, new));
        if old == Some(new.as_ref()) {
            continue;
        }
        for id in new.replicas.iter().filter(|id| receivers.contains_key(id)) {
            let is_new = old.is_none_or(|old| !old.replicas.contains(id));
            let partition = LeaderAndIsrPartition { partition: key.partition, registration: Arc::clone(new), is_new };
            push_partition(changes.replicas.entry(*id).or_default(), name, key.topic_id, partition);
        }
        let Some(old) = old else { continue };
        for id in old.replicas.iter().filter(|id| !new.replicas.contains(id)) {
            stop(*id, key, name, Some(new.leader_epoch));
        }
    }

    for (id, partitions) in stopped {
        for (key, (name, leader_epoch)) in partitions {
            let partition = StopReplicaPartition { partition: key.partition, leader_epoch };
            push_partition(changes.stopped.entry(id).or_default(), name, key.topic_id, partition);
        }
    }
    changes
}
