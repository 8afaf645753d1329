//! The leader and the replicas of each partition, as a broker reports them to its clients (`Metadata`). Kafka's tool
//! for topics can't be used here, because it also requests their configs, which ZooKeeper-mode brokers read from
//! ZooKeeper, even while it is down.

use std::collections::BTreeMap;
use std::fmt;

use diagnostics::Failure;
use kafka_protocol::messages::{BrokerId, MetadataRequest};

use super::wire::KafkaConnection;

/// The version of our requests. Kafka 2.4 supports 0 to 9, and 3.9 supports up to 12.
const VERSION: i16 = 9;

/// The cluster, as a broker knows it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterMetadata {
    /// The live brokers: `HOST:PORT` by id.
    pub brokers: BTreeMap<i32, String>,
    /// The id of the node to which clients send their requests for the controller.
    pub controller: Option<i32>,
    /// All partitions.
    pub partitions: Vec<PartitionMetadata>,
}

/// A partition, as a broker knows it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartitionMetadata {
    /// The topic's name.
    pub topic: String,
    /// The partition's number.
    pub partition: i32,
    /// The leader's id; `None` if there is no leader, or it is down.
    pub leader: Option<i32>,
    /// The brokers that hold a replica, the preferred leader first.
    pub replicas: Vec<i32>,
    /// The in-sync replicas.
    pub isr: Vec<i32>,
}

impl fmt::Display for PartitionMetadata {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { topic, partition, leader, replicas, isr } = self;
        let leader = match leader {
            Some(id) => id.to_string(),
            None => "no broker".to_owned(),
        };
        write!(f, "{topic}-{partition}: led by {leader}, replicas {replicas:?}, in sync {isr:?}")
    }
}

fn ids(ids: &[BrokerId]) -> Vec<i32> {
    ids.iter().map(|id| id.0).collect()
}

/// All partitions, as the broker at this address knows them.
///
/// # Errors
/// The broker does not answer, or its answer can't be read.
pub async fn read_partitions(address: &str) -> Result<Vec<PartitionMetadata>, Failure> {
    Ok(read_metadata(address).await?.partitions)
}

/// The cluster, as the broker at this address knows it.
///
/// # Errors
/// The broker does not answer, or its answer can't be read.
pub async fn read_metadata(address: &str) -> Result<ClusterMetadata, Failure> {
    ask_for_metadata(KafkaConnection::open(address).await?).await
}

/// The cluster, as the broker at the other end knows it.
pub async fn ask_for_metadata(mut connection: KafkaConnection) -> Result<ClusterMetadata, Failure> {
    let request = MetadataRequest::default().with_topics(None).with_allow_auto_topic_creation(false);
    let answer = connection.ask(&request, VERSION).await?;
    let topics = answer.topics.iter().flat_map(|topic| {
        let name = topic.name.as_ref().map(|name| name.0.to_string()).unwrap_or_default();
        topic.partitions.iter().map(move |partition| PartitionMetadata {
            topic: name.clone(),
            partition: partition.partition_index,
            leader: if partition.error_code == 0 { to_broker_id(partition.leader_id.0) } else { None },
            replicas: ids(&partition.replica_nodes),
            isr: ids(&partition.isr_nodes),
        })
    });
    Ok(ClusterMetadata {
        brokers: answer
            .brokers
            .iter()
            .map(|broker| (broker.node_id.0, format!("{}:{}", broker.host, broker.port)))
            .collect(),
        controller: to_broker_id(answer.controller_id.0),
        partitions: topics.collect(),
    })
}

/// Kafka writes -1 for "no broker".
fn to_broker_id(id: i32) -> Option<i32> {
    if id < 0 { None } else { Some(id) }
}
