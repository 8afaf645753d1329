//! The traits that report which brokers are alive, and which have replicas.

use std::collections::BTreeMap;
use std::fmt;

use async_trait::async_trait;

use crate::error::Result;
use crate::id::{IncarnationId, NodeId, PartitionId, TopicId};
use crate::metadata_version::MetadataVersionRange;

/// Where a fact about a broker comes from. Reports always show it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
#[non_exhaustive]
pub enum BrokerSource {
    /// `/brokers/ids`, watched.
    ZooKeeper,
    /// A registration request or a heartbeat.
    Registration,
    /// The operator's settings, which apply to all brokers. Used for a fact that the broker itself does not provide.
    OperatorsSettings,
}

impl fmt::Display for BrokerSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = match self {
            Self::ZooKeeper => "/brokers/ids",
            Self::Registration => "its registration",
            Self::OperatorsSettings => "the operator's settings",
        };
        f.write_str(text)
    }
}

/// Identifies one run of a broker. Two different values mean two runs, or two sessions of one run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum BrokerIncarnation {
    /// The znode in `/brokers/ids`, by the transaction that created it. In ZooKeeper mode this is the broker epoch.
    Znode {
        /// Its `czxid`; 0 when the znode can't be read.
        czxid: i64,
    },
    /// The process, by the id that it gave itself when it started.
    Process(IncarnationId),
}

/// The address of a broker's listener, as advertised by the broker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BrokerListener {
    /// Host name or address without brackets; `None` when the broker advertises none.
    pub host: Option<String>,
    /// TCP port; −1 when there is none.
    pub port: i32,
    /// Name of the security protocol, for example `SASL_SSL`.
    pub security_protocol: String,
}

impl fmt::Display for BrokerListener {
    /// `host:port`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.host.as_deref().unwrap_or_default(), self.port)
    }
}

/// A broker that is alive.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct BrokerPresence {
    /// Where the facts in the other fields come from.
    pub source: BrokerSource,
    /// By listener name, in upper case.
    pub endpoints: BTreeMap<String, BrokerListener>,
    /// The rack, if known.
    pub rack: Option<String>,
    /// Distinguishes a restarted broker from one that kept running.
    pub incarnation: BrokerIncarnation,
    /// The id of its cluster, if known. The brokers of Kafka 3.9 don't publish it in `/brokers/ids`.
    pub cluster_id: Option<String>,
    /// The levels of `metadata.version` that it supports, if known. For a broker in ZooKeeper mode that is exactly its
    /// `inter.broker.protocol.version`. The brokers of Kafka 3.9 don't publish it in `/brokers/ids`, but a protocol
    /// version below 2.7-IV0 can be recognized there, because it uses an older format of the znode.
    pub metadata_versions: Option<MetadataVersionRange>,
    /// Why the entry can't be parsed, if so. The broker is alive all the same.
    pub malformed: Option<String>,
    /// How many failures of a log directory this run of the broker has reported in `/log_dir_event_notification`. A
    /// report does not say which replicas are affected, so the controller has to ask the broker.
    pub log_dir_failures: u32,
}

impl BrokerPresence {
    /// A broker in `/brokers/ids` of which only `czxid` is known: the transaction that created its znode.
    pub fn in_zookeeper(czxid: i64) -> Self {
        Self {
            source: BrokerSource::ZooKeeper,
            endpoints: BTreeMap::new(),
            rack: None,
            incarnation: BrokerIncarnation::Znode { czxid },
            cluster_id: None,
            metadata_versions: None,
            malformed: None,
            log_dir_failures: 0,
        }
    }
}

/// A stream of the brokers that are alive.
#[async_trait]
pub trait BrokerIds: Send {
    /// The brokers that are alive: at once on the first call, then after each change. States in between may be skipped;
    /// the last one never is, whatever happens to connections and sessions. Dropping the future before it resolves
    /// loses nothing.
    ///
    /// # Errors
    /// `Unavailable` or `Unauthorized`; calling again continues, starting with the present state.
    async fn next_brokers(&mut self) -> Result<BTreeMap<NodeId, BrokerPresence>>;
}

/// The brokers that have replicas, whether or not they are alive.
#[async_trait]
pub trait AssignedReplicas: Send + Sync {
    /// How many replicas each broker id has in the assignments of all topics that are not being deleted.
    ///
    /// # Errors
    /// `Invalid` names a topic that can't be parsed; `Unavailable`, `Unauthorized`.
    async fn count_assigned_replicas(&self) -> Result<BTreeMap<NodeId, u64>>;
}

/// A topic, and which brokers have its replicas.
#[derive(Debug, Clone, PartialEq, Eq)]
#[doc(hidden)]
pub struct AssignedTopic {
    /// The topic's name.
    pub name: String,
    /// The topic's id, if the assignment has one.
    pub id: Option<TopicId>,
    /// The brokers of each partition.
    pub replicas: BTreeMap<PartitionId, Vec<NodeId>>,
}

/// The replicas that brokers should have on their disks, whether or not they are alive.
#[async_trait]
#[doc(hidden)]
pub trait AssignedTopics: Send + Sync {
    /// All topics that are not being deleted, by name.
    ///
    /// # Errors
    /// `Invalid` names a topic that can't be parsed; `Unavailable`, `Unauthorized`.
    async fn list_assigned_topics(&self) -> Result<Vec<AssignedTopic>>;
}
