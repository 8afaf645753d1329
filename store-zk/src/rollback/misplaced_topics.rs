//! Repairs topics whose replicas brokers have assigned to one of our controllers after it gave the role back.
//!
//! Brokers without migration settings create topics by themselves, and they take our controller for another broker
//! until their own controller sends them metadata. So they may assign replicas to it. Dual-write would reassign such a
//! topic, but it has ended by then.

use std::collections::{BTreeMap, BTreeSet};

use metadata_core::error::{ErrorKind, Result};
use metadata_core::id::{NodeId, PartitionId, ZkVersion};
use metadata_core::image::MetadataImage;
use metadata_core::placement::{ReplicaPlacer, start_index};
use serde_json::json;
use zk_session::{ZkCode, ZkOp};
use znodes::znode::partition::PartitionState;
use znodes::znode::path;
use znodes::znode::topic::TopicZnode;

use super::restarts::read_registrations;
use crate::chain::acl_of;
use crate::chain::claim::observe;
use crate::error::{malformed, zk_error};
use crate::read::{BulkReader, READS_PER_REQUEST};
use crate::store::ZkStore;

/// The most partitions that one step moves, so that its multi stays far below ZooKeeper's limit.
const MOVES_MAX: usize = 2_000;

/// A topic with replicas on a controller.
struct MisplacedTopic {
    name: String,
    znode: TopicZnode,
    zk_version: ZkVersion,
    /// The ISR of each partition that has a state. Kafka's controller writes a partition's first state once one of its
    /// replicas is live.
    isrs: BTreeMap<PartitionId, Vec<NodeId>>,
}

impl ZkStore {
    /// Waits, without a time limit, until Kafka's controller has started and has sent the brokers their metadata.
    ///
    /// It asks for a preferred election of no partition, because a controller deletes that request as the last step of its
    /// start (`KafkaController.onControllerFailover`). If this call is cancelled, the next controller that starts deletes it.
    ///
    /// # Errors
    /// `Unavailable`, `Unauthorized`. The call can be repeated.
    #[doc(hidden)]
    pub async fn wait_for_controller_start(&self) -> Result<()> {
        let session = self.ensure_session().await?;
        let path = path::PREFERRED_ELECTION;
        let failed = |error| zk_error("the request that shows when the brokers' controller has started", error);
        let request = ZkOp::create(path, r#"{"version":1,"partitions":[]}"#, acl_of(path, self.options().secure));
        if let Err(error) = session.multi(vec![request]).await
            && error.code() != Some(ZkCode::NodeExists)
        {
            return Err(failed(error));
        }

        // Wait until the request is gone.
        while let (Some(_), change) = session.watch_exists(path).await.map_err(failed)? {
            change.await;
        }
        Ok(())
    }

    /// Takes the next step to move replicas from this quorum's voters to live brokers, in topics that `image` does not
    /// have. Returns the topics that had such replicas before the step; call it until there are none. Nothing is written
    /// unless a broker is the controller.
    ///
    /// # Errors
    /// `Unavailable`, `Unauthorized`; `Invalid` if a znode can't be parsed. If the write may have happened, the next call
    /// finds out.
    #[doc(hidden)]
    pub async fn repair_misplaced_topics(&self, image: &MetadataImage) -> Result<Vec<String>> {
        let session = self.ensure_session().await?;
        let reader = self.open_reader().await?;
        session.sync(path::TOPICS).await.map_err(|error| zk_error("sync before reading new topics", error))?;

        // Read the epoch first, so that the multi fails if another controller is elected during the other reads.
        let observed = observe(&session).await?;
        let brokers = Vec::from_iter(read_registrations(&reader).await?.into_keys());

        // The voters' ids, except for those that a real broker has too.
        let mut controllers = self.options().quorum.voters();
        controllers.retain(|id| !brokers.contains(id));
        let mut topics = read_new_topics(&reader, image, &controllers).await?;
        let real_brokers = find_serving_replicas(&topics, &controllers);
        controllers.retain(|id| !real_brokers.contains(id));
        topics.retain(|topic| has_replica_on(&topic.znode, &controllers));

        let controller_is_broker = observed
            .controller
            .is_some_and(|controller| controller.kraft_epoch.is_none() && brokers.contains(&controller.id));
        let repair = plan_repair(
            &topics,
            &controllers,
            &ReplicaPlacer::from_live_brokers(image, &brokers),
            self.options().secure,
        );
        if let Some(epoch) = observed.controller_epoch
            && controller_is_broker
            && !repair.is_empty()
        {
            let mut ops = vec![ZkOp::check(path::CONTROLLER_EPOCH, epoch.zk_version)];
            ops.extend(require_unregistered(&controllers, self.options().secure));
            ops.extend(repair);
            let result = session.multi(ops).await.map_err(|error| zk_error("the multi that repairs new topics", error));
            // A conflict is left to the next call: a znode has changed, or the controller has not finished an earlier
            // reassignment.
            if let Err(error) = result
                && error.kind() != ErrorKind::Conflict
            {
                return Err(error);
            }
        }
        Ok(topics.into_iter().map(|topic| topic.name).collect())
    }
}

/// Operations that fail if a broker has registered with one of these ids, because its partitions may have messages by then.
/// ZooKeeper has no check for absence, so each znode is created and deleted at once.
fn require_unregistered(ids: &BTreeSet<NodeId>, secure: bool) -> Vec<ZkOp> {
    let probe = |path: String| [ZkOp::create(&path, "", acl_of(&path, secure)), ZkOp::delete(&path, None)];
    ids.iter().copied().map(path::broker).flat_map(probe).collect()
}

fn has_replica_on(topic: &TopicZnode, ids: &BTreeSet<NodeId>) -> bool {
    topic.partitions.values().flat_map(|assignment| &assignment.replicas).any(|id| ids.contains(id))
}

/// The topics that `image` does not have, and that have a replica on one of `ids`.
async fn read_new_topics(
    reader: &BulkReader,
    image: &MetadataImage,
    ids: &BTreeSet<NodeId>,
) -> Result<Vec<MisplacedTopic>> {
    let mut names = reader.children(path::TOPICS).await?;
    names.retain(|name| image.topics().id(name).is_none());
    let mut topics = Vec::new();
    for names in names.chunks(READS_PER_REQUEST) {
        let nodes = reader.nodes_with_stats(names.iter().map(|name| path::topic(name)).collect()).await?;
        for (name, node) in names.iter().zip(nodes) {
            let Some(node) = node else { continue };
            let znode = TopicZnode::decode(&node.data).map_err(|error| malformed(error.at(path::topic(name))))?;
            if has_replica_on(&znode, ids) {
                let isrs = read_isrs(reader, name, &znode).await?;
                topics.push(MisplacedTopic { name: name.clone(), znode, zk_version: node.stat.version, isrs });
            }
        }
    }
    Ok(topics)
}

async fn read_isrs(reader: &BulkReader, name: &str, topic: &TopicZnode) -> Result<BTreeMap<PartitionId, Vec<NodeId>>> {
    let path_of = |partition: &PartitionId| path::partition_state(name, *partition);
    let nodes = reader.nodes_with_stats(topic.partitions.keys().map(path_of).collect()).await?;
    let mut isrs = BTreeMap::new();
    for (partition, node) in topic.partitions.keys().zip(nodes) {
        let Some(node) = node else { continue };
        let state = PartitionState::decode(&node.data).map_err(|error| malformed(error.at(path_of(partition))))?;
        isrs.insert(*partition, state.isr);
    }
    Ok(isrs)
}

/// The ids that the partition states show to be real brokers: members of an ISR, and the replicas of a partition that
/// has a state although all of them have controllers' ids. This is needed because a broker that is down may have been
/// given the id of a former controller.
fn find_serving_replicas(topics: &[MisplacedTopic], controllers: &BTreeSet<NodeId>) -> BTreeSet<NodeId> {
    let mut serving = BTreeSet::new();
    for MisplacedTopic { znode, isrs, .. } in topics {
        serving.extend(isrs.values().flatten());
        let with_state = znode.partitions.iter().filter(|(partition, _)| isrs.contains_key(partition));
        let replicas = with_state.map(|(_, assignment)| &assignment.replicas);
        serving.extend(replicas.filter(|ids| ids.iter().all(|id| controllers.contains(id))).flatten());
    }
    serving
}

/// The operations for the next step of the repair. Kafka's controller can only reassign a partition that has a state;
/// any other would stay half reassigned. So there are three cases:
///
/// - A partition with no replica on a broker has never had a leader or a message. Its assignment is overwritten, and
///   `/controller` is deleted, because a controller only reads assignments after an election.
/// - A partition that has a state is reassigned, in a step that overwrites nothing.
/// - A partition without a state whose broker is down has to wait, because it may get a leader at any moment.
fn plan_repair(
    topics: &[MisplacedTopic],
    controllers: &BTreeSet<NodeId>,
    placer: &ReplicaPlacer,
    secure: bool,
) -> Vec<ZkOp> {
    let mut overwritten = Vec::new();
    let mut moves = Vec::new();
    let mut overwritten_partitions = 0;

    for (number, MisplacedTopic { name, znode, zk_version, isrs }) in topics.iter().enumerate() {
        let start = match znode.topic_id {
            Some(topic_id) => start_index(topic_id),
            None => number,
        };
        let mut repaired = znode.clone();
        for (partition, assignment) in &mut repaired.partitions {
            let misplaced = assignment.replicas.iter().filter(|id| controllers.contains(id)).count();
            if misplaced == 0 || !assignment.removing.is_empty() {
                continue;
            }
            let target = placer.place_best_effort(*partition, start, assignment.replicas.len());
            if target.is_empty() {
                continue;
            }
            if misplaced == assignment.replicas.len() {
                assignment.replicas = target;
            } else if isrs.contains_key(partition) {
                let replicas: Vec<i32> = target.iter().map(|id| id.0).collect();
                moves.push(json!({ "topic": name, "partition": partition.0, "replicas": replicas }));
            }
        }

        if repaired != *znode && overwritten_partitions < MOVES_MAX {
            overwritten_partitions += znode.partitions.len();
            overwritten.push(ZkOp::set_data(path::topic(name), repaired.encode(), *zk_version));
        }
    }

    if !overwritten.is_empty() {
        let mut ops = vec![ZkOp::delete(path::CONTROLLER, None)];
        ops.extend(overwritten);
        return ops;
    }
    if moves.is_empty() {
        return Vec::new();
    }
    moves.truncate(MOVES_MAX);
    let request = json!({ "version": 1, "partitions": moves }).to_string();
    vec![ZkOp::create(path::REASSIGNMENTS, request, acl_of(path::REASSIGNMENTS, secure))]
}
