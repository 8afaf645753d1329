//! What ZooKeeper and the brokers say without our controllers.

use std::collections::BTreeSet;

use async_trait::async_trait;
use diagnostics::Failure;

/// Who is in charge according to ZooKeeper.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ZooKeeperState {
    /// Whether it shows a migration, under way or finished.
    pub has_migration: bool,
    /// The broker that is the controller, if one is.
    pub controller: Option<i32>,
    /// The ids in `/brokers/ids`.
    pub registered: BTreeSet<i32>,
}

/// Whether a cluster under its own controller can spare a broker.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ZooKeeperHealth {
    /// The ids in `/brokers/ids`.
    pub registered: BTreeSet<i32>,
    /// The brokers that have answered.
    pub answering: BTreeSet<i32>,
    /// Why a restart could take a partition offline now.
    pub obstacles: Vec<String>,
    /// The brokers that have a replica which is out of sync, or that have replicas and don't run.
    pub out_of_sync: BTreeSet<i32>,
    /// The topics that can't be written during a restart however long we wait, unless that is accepted.
    pub too_few_replicas: Vec<String>,
}

/// The result of all rules for the cluster and its machines.
#[derive(Debug, Clone)]
pub struct CheckVerdict {
    /// The blockers and the warnings.
    pub lines: Vec<String>,
    /// The last line, or the refusal if there is a blocker.
    pub summary: Result<String, Failure>,
    /// Whether a backup would take minutes.
    pub is_large: bool,
}

/// Reads the cluster. Each method fails if ZooKeeper can't be reached, or has another cluster.
#[async_trait(?Send)]
pub trait ClusterInspector {
    /// Its cost does not grow with the number of partitions.
    async fn read_zookeeper(&self) -> Result<ZooKeeperState, Failure>;

    /// Reads all metadata, and asks each broker.
    async fn read_health(&self) -> Result<ZooKeeperHealth, Failure>;

    /// Applies every rule.
    async fn check(&self) -> Result<CheckVerdict, Failure>;

    /// Saves ZooKeeper's metadata in the operator's folder, and returns the path within that.
    async fn save_backup(&self) -> Result<String, Failure>;

    /// The same for the files that stay on the machines, and a page about them. This needs no ZooKeeper.
    async fn save_installation(&self) -> Result<String, Failure>;
}
