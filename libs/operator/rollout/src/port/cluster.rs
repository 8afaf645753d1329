//! The port that reads ZooKeeper and the brokers directly, without our controllers.

use std::collections::{BTreeMap, BTreeSet};

use async_trait::async_trait;
use control_protocol::roll::{FindingSummary, ReplicaSync};
use diagnostics::Failure;
use metadata_core::id::NodeId;

/// Who is in charge according to ZooKeeper.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ZooKeeperState {
    /// Whether it shows a migration, under way or finished.
    pub has_migration: bool,
    /// The broker that is the controller, if one is.
    pub controller: Option<NodeId>,
    /// The ids in `/brokers/ids`.
    pub registered: BTreeSet<NodeId>,
}

/// Whether it is safe to restart a broker while one of the brokers is the controller.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ZooKeeperHealth {
    /// The brokers that are in `/brokers/ids`, or have replicas.
    pub brokers: BTreeMap<NodeId, BrokerHealth>,
    /// Why a restart could take a partition offline now.
    pub obstacles: Vec<HealthObstacle>,
    /// The topics that would refuse writes during a restart, however long we wait, unless the operator has accepted
    /// that.
    pub too_few_replicas: Vec<FindingSummary>,
}

/// The state of one broker while one of the brokers is the controller.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BrokerHealth {
    /// It has replicas, and is not in `/brokers/ids`.
    Absent,
    /// It is in `/brokers/ids`, but does not answer.
    Silent,
    /// It is in `/brokers/ids`, and answers.
    Answering(ReplicaSync),
}

/// Why a restart could take a partition offline.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum HealthObstacle {
    /// The metadata in ZooKeeper can't be read.
    MetadataUnreadable,
    /// A rule has found a broker absent, or partitions offline, under-replicated or being reassigned.
    Finding(FindingSummary),
}

/// The result of all rules for the cluster and its machines.
#[derive(Debug, Clone)]
pub struct CheckOutcome {
    /// The blockers and the warnings.
    pub lines: Vec<String>,
    /// The last line, or the refusal if there is a blocker.
    pub summary: Result<String, Failure>,
    /// Whether a backup would take minutes.
    pub is_large: bool,
    /// Whether some broker can't or may not have the forwarding agent.
    pub has_relayed_brokers: bool,
}

/// Reads the cluster. Each method fails if ZooKeeper can't be reached, or has another cluster.
#[async_trait(?Send)]
pub trait ClusterInspector {
    /// Reads who is the controller, and which brokers are registered. The cost does not grow with the number of
    /// partitions.
    async fn read_zookeeper(&self) -> Result<ZooKeeperState, Failure>;

    /// Reads all metadata, and asks each broker.
    async fn read_health(&self) -> Result<ZooKeeperHealth, Failure>;

    /// Applies every rule.
    async fn check(&self) -> Result<CheckOutcome, Failure>;

    /// Saves ZooKeeper's metadata in the operator's folder, and returns its path relative to that folder.
    async fn save_backup(&self) -> Result<String, Failure>;

    /// Saves copies of the files that stay on the machines, and a page about them, in the operator's folder. Returns
    /// the path relative to that folder. This does not need ZooKeeper.
    async fn save_installation(&self) -> Result<String, Failure>;
}
