//! A broker's work in ZooKeeper: it registers, and takes part in an election whenever there is no controller
//! (`KafkaController.elect`).

use std::collections::BTreeMap;
use std::sync::Arc;

use diagnostics::Failure;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use kafka_protocol::messages::{BrokerId, TopicName};
use kafka_protocol::protocol::StrBytes;
use metadata_core::uuid::Uuid;
use serde_json::Value;
use zk_session::{CreateMode, NodeData, ReadOutcome, ZkAcl, ZkCode, ZkConnector, ZkError, ZkOp, ZkRead, ZkSession};
use znodes::znode::path::PREFERRED_ELECTION;

use super::StandInBroker;
use super::metadata::{CachedPartition, CachedTopic, CachedTopics};
use crate::seed::{SeedBroker, controller, register, renew_session};

const CONTROLLER: &str = "/controller";
const CONTROLLER_EPOCH: &str = "/controller_epoch";

/// Number of znodes to read with one request, and of requests in flight.
const READS_AT_ONCE: usize = 500;
const REQUESTS_AT_ONCE: usize = 8;

/// A broker's membership of the cluster in ZooKeeper.
pub(super) struct ZkMembership {
    pub(super) broker: Arc<StandInBroker>,
    /// All brokers, including this one: the elected one informs the others.
    pub(super) all: Arc<[Arc<StandInBroker>]>,
    pub(super) registration: SeedBroker,
    pub(super) connector: Arc<dyn ZkConnector>,
    pub(super) session: Arc<dyn ZkSession>,
}

impl ZkMembership {
    /// Creates the broker's znode, and stores its epoch.
    pub(super) async fn register(&self) -> Result<(), ZkError> {
        // The ephemeral znodes of an expired session may exist a moment longer.
        let patience = self.session.session_timeout() * 2;
        register(self.session.as_ref(), &self.registration, false, patience).await?;
        let stat = self.session.exists(&self.registration.path).await?;
        let mut memory = self.broker.memory();
        // With migration settings, the broker's epoch is that of its registration with the controllers.
        if let Some(stat) = stat
            && memory.controllers.is_none()
        {
            memory.epoch = stat.czxid;
        }
        Ok(())
    }

    /// Stays registered and electable despite lost connections. Returns only if ZooKeeper refuses permanently. Dropping
    /// it closes the session.
    pub(super) async fn keep(mut self) -> Failure {
        loop {
            let Err(lost) = self.take_part().await;
            tracing::debug!(broker = self.broker.id.0, %lost, "a stand-in has lost its session");
            self.session = match renew_session(self.session.as_ref(), self.connector.as_ref()).await {
                Ok(session) => session,
                Err(failure) => return failure,
            };
            match self.register().await {
                Ok(()) | Err(ZkError::Unknown { .. }) => {}
                Err(error) => return error.into(),
            }
        }
    }

    /// Watches `/controller`, and tries to become the controller if there is none.
    async fn take_part(&self) -> Result<std::convert::Infallible, ZkError> {
        loop {
            let (there, changed) = self.session.watch_exists(CONTROLLER).await?;
            if there.is_none() {
                self.stand_for_election().await?;
                continue;
            }
            let named = match self.session.get_data(CONTROLLER).await {
                Err(error) if error.code() == Some(ZkCode::NoNode) => continue,
                read => json(&read?)["brokerid"].as_i64(),
            };
            let is_controller = named == Some(i64::from(self.broker.id.0));
            self.broker.memory().is_controller = is_controller;
            tokio::select! {
                _ = changed => {}
                Err(error) = self.delete_election_requests(), if is_controller => return Err(error),
            }
        }
    }

    /// Kafka's controller deletes them once it has started, which a rollback waits for.
    async fn delete_election_requests(&self) -> Result<std::convert::Infallible, ZkError> {
        loop {
            match self.session.watch_exists(PREFERRED_ELECTION).await? {
                (Some(_), _) => drop(self.session.multi(vec![ZkOp::delete(PREFERRED_ELECTION, None)]).await?),
                (None, requested) => drop(requested.await),
            }
        }
    }

    /// Creates `/controller` and increases the epoch, both or neither
    /// (`KafkaZkClient.registerControllerAndIncrementControllerEpoch`).
    async fn stand_for_election(&self) -> Result<(), ZkError> {
        let before = self.session.get_data(CONTROLLER_EPOCH).await?;
        let epoch = json(&before).as_i64().and_then(|epoch| i32::try_from(epoch).ok()).unwrap_or_default() + 1;
        let create = ZkOp::Create {
            path: CONTROLLER.to_owned(),
            data: controller(&self.registration).into(),
            acl: ZkAcl::world_all(),
            mode: CreateMode::Ephemeral,
        };
        let raise = ZkOp::set_data(CONTROLLER_EPOCH, epoch.to_string(), before.stat.version);
        match self.session.multi(vec![create, raise]).await {
            Ok(_) => {
                let live: BTreeMap<_, _> = self.all.iter().map(|broker| (broker.id, broker.address.clone())).collect();
                for broker in self.all.iter() {
                    broker.memory().govern(self.broker.id, epoch, live.clone());
                }
                Ok(())
            }
            // Another broker was quicker.
            Err(error) if matches!(error.code(), Some(ZkCode::NodeExists | ZkCode::BadVersion)) => Ok(()),
            Err(error) => Err(error),
        }
    }
}

/// The JSON data of a znode; `null` if it is invalid.
fn json(node: &NodeData) -> Value {
    serde_json::from_slice(&node.data).unwrap_or_default()
}

pub(super) async fn read_cluster_id(session: &dyn ZkSession) -> Result<String, Failure> {
    let id = json(&session.get_data("/cluster/id").await?)["id"].as_str().map(str::to_owned);
    id.ok_or_else(|| Failure::blocked("/cluster/id has no id").next("seed a cluster first"))
}

/// All topics, as brokers that have run for long know them. Partitions without a state are left out.
pub(super) async fn read_topics(session: &dyn ZkSession) -> Result<CachedTopics, Failure> {
    let names = session.get_children("/brokers/topics").await?.names;
    let nodes = read(session, names.iter().map(|name| format!("/brokers/topics/{name}"))).await?;
    let topics = names.into_iter().zip(nodes).filter_map(|(name, node)| Some((name, json(&node?))));
    let topics: Vec<(String, Value)> = topics.collect();
    let replicas = topics.iter().flat_map(|(name, node)| {
        let partitions = node["partitions"].as_object().into_iter().flatten();
        partitions.filter_map(move |(number, replicas)| Some((name, number.parse::<i32>().ok()?, replicas)))
    });
    let replicas: Vec<(&String, i32, &Value)> = replicas.collect();
    let states = replicas.iter().map(|(name, number, _)| format!("/brokers/topics/{name}/partitions/{number}/state"));
    let states = read(session, states).await?;
    let mut partitions: BTreeMap<&str, BTreeMap<i32, CachedPartition>> = BTreeMap::new();
    for ((name, number, replicas), state) in replicas.iter().zip(states) {
        if let Some(partition) = state.and_then(|state| partition(&state, replicas)) {
            partitions.entry(name.as_str()).or_default().insert(*number, partition);
        }
    }
    let topic = |(name, node): &(String, Value)| {
        let id: Option<Uuid> = node["topic_id"].as_str().and_then(|id| id.parse().ok());
        let id = uuid::Uuid::from_bytes(*id.unwrap_or(Uuid::ZERO).as_bytes());
        let partitions = partitions.remove(name.as_str()).unwrap_or_default();
        (TopicName(StrBytes::from_string(name.clone())), Arc::new(CachedTopic { id, partitions }))
    };
    Ok(topics.iter().map(topic).collect())
}

/// Reads the data of many znodes at a time; `None` for one that can't be read.
async fn read(session: &dyn ZkSession, paths: impl Iterator<Item = String>) -> Result<Vec<Option<NodeData>>, ZkError> {
    let paths: Vec<String> = paths.collect();
    let reads = paths
        .chunks(READS_AT_ONCE)
        .map(|some| session.multi_read(some.iter().map(|path| ZkRead::Data(path.clone())).collect()));
    let read: Vec<Vec<ReadOutcome>> = stream::iter(reads).buffered(REQUESTS_AT_ONCE).try_collect().await?;
    let data = |outcome| match outcome {
        ReadOutcome::Data(data) => Some(data),
        _ => None,
    };
    Ok(read.into_iter().flatten().map(data).collect())
}

fn partition(node: &NodeData, replicas: &Value) -> Option<CachedPartition> {
    let number = |value: &Value| value.as_i64().and_then(|number| i32::try_from(number).ok());
    let ids = |value: &Value| value.as_array()?.iter().map(|id| number(id).map(BrokerId)).collect::<Option<Vec<_>>>();
    let state = json(node);
    Some(CachedPartition {
        leader: BrokerId(number(&state["leader"])?),
        leader_epoch: number(&state["leader_epoch"])?,
        partition_epoch: node.stat.version.0,
        isr: ids(&state["isr"])?,
        replicas: ids(replicas)?,
    })
}
