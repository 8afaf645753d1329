//! The znodes as Kafka's controller reads and writes them. None of `store-zk`'s codecs is used, so that the same bug
//! can't hide on both sides.

use std::collections::BTreeMap;

use metadata_core::id::{NodeId, ZkVersion};
use serde_json::{Value, json};
use uuid::Uuid;
use zk_session::fake::{FakeNode, FakeZooKeeper};
use zk_session::{ZkAcl, ZkOp};

use super::cluster::min_in_sync;
use super::replica::{PartitionDecision, PartitionDecisions, PartitionKey};
use crate::content::CLUSTER_ID;
use crate::world::VOTERS;

pub(super) const CONTROLLER: &str = "/controller";
pub(super) const CONTROLLER_EPOCH: &str = "/controller_epoch";
pub(super) const PRODUCER_IDS: &str = "/latest_producer_id_block";
pub(super) const DISK_FAILURES: &str = "/log_dir_event_notification";

/// The holder of `/controller`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum RoleHolder {
    #[default]
    Vacant,
    Broker(i32),
    Quorum,
}

/// ZooKeeper's content at one moment.
#[derive(Debug, Default)]
pub(super) struct ZnodeSnapshot {
    pub(super) partitions: PartitionDecisions,
    /// The epoch of each broker in `/brokers/ids`.
    pub(super) brokers: BTreeMap<i32, i64>,
    pub(super) holder: RoleHolder,
    /// The value of `/controller_epoch`, and its version.
    pub(super) epoch: (i32, i32),
    /// The first producer id that was not given out.
    pub(super) next_producer_id: i64,
    /// The paths of the notifications about disks.
    pub(super) disk_failures: Vec<String>,
}

fn parse(node: Option<&FakeNode>) -> Value {
    node.and_then(|node| serde_json::from_slice(&node.data).ok()).unwrap_or_default()
}

fn number(value: &Value) -> Option<i32> {
    value.as_i64().and_then(|number| i32::try_from(number).ok())
}

fn numbers(value: &Value) -> Option<Vec<i32>> {
    value.as_array()?.iter().map(number).collect()
}

fn state_path((topic, number): &PartitionKey) -> String {
    format!("/brokers/topics/{topic}/partitions/{number}/state")
}

impl ZnodeSnapshot {
    pub(super) fn read(zookeeper: &FakeZooKeeper) -> Self {
        let nodes = zookeeper.dump();
        let children = |parent: &'static str| {
            let below = nodes.iter().filter_map(move |(path, node)| Some((path.strip_prefix(parent)?, node)));
            below.filter_map(|(path, node)| Some((path.strip_prefix('/').filter(|name| !name.contains('/'))?, node)))
        };
        let mut partitions = PartitionDecisions::new();
        for (name, node) in children("/brokers/topics") {
            let topic = parse(Some(node));
            let read = |(index, replicas): (&String, &Value)| {
                let id: metadata_core::uuid::Uuid = topic["topic_id"].as_str()?.parse().ok()?;
                let place = (name.into(), index.parse().ok()?);
                let node = nodes.get(&state_path(&place))?;
                let state = parse(Some(node));
                let state = PartitionDecision {
                    topic_id: Uuid::from_bytes(*id.as_bytes()),
                    leader: number(&state["leader"])?,
                    leader_epoch: number(&state["leader_epoch"])?,
                    partition_epoch: node.stat.version.0,
                    isr: numbers(&state["isr"])?,
                    replicas: numbers(replicas)?,
                };
                Some((place, state))
            };
            partitions.extend(topic["partitions"].as_object().into_iter().flatten().filter_map(read));
        }
        let controller = parse(nodes.get(CONTROLLER));
        let epoch = nodes.get(CONTROLLER_EPOCH);
        let block_end = parse(nodes.get(PRODUCER_IDS))["block_end"].as_str().and_then(|end| end.parse::<i64>().ok());
        Self {
            partitions,
            brokers: children("/brokers/ids")
                .filter_map(|(id, node)| Some((id.parse().ok()?, node.stat.czxid)))
                .collect(),
            holder: match number(&controller["brokerid"]) {
                None => RoleHolder::Vacant,
                Some(id) if VOTERS.contains(&NodeId(id)) => RoleHolder::Quorum,
                Some(id) => RoleHolder::Broker(id),
            },
            epoch: (number(&parse(epoch)).unwrap_or(0), epoch.map_or(0, |node| node.stat.version.0)),
            next_producer_id: block_end.map_or(0, |end| end + 1),
            disk_failures: children(DISK_FAILURES).map(|(name, _)| format!("{DISK_FAILURES}/{name}")).collect(),
        }
    }
}

fn state_json(state: &PartitionDecision, controller_epoch: i32) -> String {
    let PartitionDecision { leader, leader_epoch, isr, .. } = state;
    let state = json!({
        "version": 1, "controller_epoch": controller_epoch, "leader": leader, "leader_epoch": leader_epoch, "isr": isr,
    });
    state.to_string()
}

/// Writes a partition's leader and ISR, if its znode is still at the state's partition epoch.
pub(super) fn set_state(place: &PartitionKey, state: &PartitionDecision, controller_epoch: i32) -> ZkOp {
    ZkOp::set_data(state_path(place), state_json(state, controller_epoch), ZkVersion(state.partition_epoch))
}

/// The content of [`PRODUCER_IDS`].
pub(super) fn block_json(broker: i32, ids: &std::ops::Range<i64>) -> String {
    let start = ids.start.to_string();
    let end = (ids.end - 1).to_string();
    json!({ "version": 1, "broker": broker, "block_start": start, "block_end": end }).to_string()
}

/// The configs of a topic whose `retention.ms` is `hours` more than a week.
pub(super) fn config_json(topic: &str, hours: u64) -> String {
    let least = min_in_sync(topic).to_string();
    let retention = ((168 + hours) * 3_600_000).to_string();
    json!({ "version": 1, "config": { "min.insync.replicas": least, "retention.ms": retention } }).to_string()
}

/// Creates a cluster with these partitions.
pub(super) fn create_cluster(partitions: &PartitionDecisions) -> Vec<ZkOp> {
    let parents = "/admin /admin/delete_topics /brokers /brokers/ids /brokers/topics /cluster /config /config/brokers \
                   /config/changes /config/clients /config/ips /config/topics /config/users /isr_change_notification";
    let parents = parents.split(' ').chain([DISK_FAILURES, PRODUCER_IDS]);
    let mut nodes: BTreeMap<String, String> = parents.map(|path| (path.to_owned(), String::new())).collect();
    nodes.insert(CONTROLLER_EPOCH.to_owned(), "1".to_owned());
    nodes.insert("/cluster/id".to_owned(), json!({ "version": "1", "id": CLUSTER_ID }).to_string());
    for (place @ (topic, number), state) in partitions {
        let of_topic = partitions.iter().filter(|((name, _), _)| name == topic);
        let replicas: BTreeMap<_, _> =
            of_topic.map(|((_, number), state)| (number.to_string(), &state.replicas)).collect();
        let id = metadata_core::uuid::Uuid::from_bytes(*state.topic_id.as_bytes()).to_string();
        let path = format!("/brokers/topics/{topic}");
        nodes.extend([
            (format!("/config/topics/{topic}"), config_json(topic, 0)),
            (format!("{path}/partitions"), String::new()),
            (format!("{path}/partitions/{number}"), String::new()),
            (state_path(place), state_json(state, 1)),
            (path, json!({ "version": 3, "topic_id": id, "partitions": replicas }).to_string()),
        ]);
    }
    nodes.into_iter().map(|(path, data)| ZkOp::create(path, data, ZkAcl::world_all())).collect()
}
