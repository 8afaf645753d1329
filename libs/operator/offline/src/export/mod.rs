//! Turns a stopped cluster in ZooKeeper mode into directories that KRaft starts from.
//!
//! All of ZooKeeper's metadata becomes one snapshot in a controller's directory, and the brokers' log directories get
//! what KRaft requires. [`plan_export`] reads and decides everything, [`write_export`] writes it, and [`undo_export`]
//! reverts that for brokers that have become controllers too.

mod combined;
mod named_brokers;
mod plan;
mod prepare;
mod proposals;
#[cfg(test)]
mod tests;
mod volumes;
mod write;

use std::collections::BTreeSet;
use std::path::PathBuf;

use kafka_config::QuorumVoters;
use metadata_core::id::NodeId;
use metadata_core::metadata_version::MetadataVersion;

pub use self::combined::{CombinedQuorum, undo_export};
pub use self::named_brokers::NamedBrokers;
pub use self::plan::{ExportPlan, plan_export};
pub use self::prepare::{ExportMetadata, supported_version};
pub use self::proposals::{count_records_by_type, list_cautions, list_files, list_metadata_dirs, propose_configs};
pub use self::write::write_export;

/// What to export, and where to.
#[derive(Debug, Clone)]
pub struct ExportRequest {
    /// The directory to create for a separate controller; `None` on a machine that has only brokers.
    pub data_dir: Option<PathBuf>,
    /// Whether the brokers become controllers too, on their own log directories.
    pub combined: bool,
    /// The metadata version to start with; see [`supported_version`].
    pub metadata_version: MetadataVersion,
    /// The id of the separate controller.
    pub node_id: NodeId,
    /// The brokers' log directories on this machine.
    pub broker_dirs: Vec<(NodeId, PathBuf)>,
    /// The brokers' `server.properties`.
    pub broker_configs: Vec<PathBuf>,
    /// Brokers that will not come back soon, so that partitions don't wait for them.
    pub absent_brokers: BTreeSet<NodeId>,
    /// Whether the log directories are converted for a separate controller.
    pub convert_brokers: bool,
    /// Whether topics without an id get one; otherwise they are refused.
    pub make_topic_ids: bool,
    /// Where the separate controller will listen, as `HOST:PORT`.
    pub controller: String,
    /// All controllers, if there are several.
    pub quorum_voters: Option<QuorumVoters>,
    /// Whether the plan will only be shown, and not written.
    pub dry_run: bool,
}

impl Default for ExportRequest {
    fn default() -> Self {
        Self {
            data_dir: None,
            combined: false,
            metadata_version: MetadataVersion::LATEST_PRODUCTION,
            node_id: NodeId(3000),
            broker_dirs: Vec::new(),
            broker_configs: Vec::new(),
            absent_brokers: BTreeSet::new(),
            convert_brokers: false,
            make_topic_ids: false,
            controller: "localhost:9093".to_owned(),
            quorum_voters: None,
            dry_run: false,
        }
    }
}

impl ExportRequest {
    /// Whether the brokers' log directories are changed.
    pub fn converts(&self) -> bool {
        self.convert_brokers || self.combined
    }
}
