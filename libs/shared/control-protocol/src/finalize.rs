//! The reports of a finalization, which is the point of no return.

use serde::{Deserialize, Serialize};

use crate::BrokerModes;

/// The result of a finalization.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FinalizeReport {
    /// End of the log at the finalization (exclusive), or now if the migration had been finalized before.
    pub end_offset: i64,
    /// Whether the migration had been finalized before.
    pub already: bool,
    /// What a dry run found; `None` if the migration is finalized.
    pub checked: Option<FinalizeChecks>,
}

/// What an operator should see before a finalization that nothing blocks.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FinalizeChecks {
    /// The cluster's id.
    pub cluster_id: String,
    /// ZooKeeper's connect string.
    pub zookeeper: String,
    /// How many znodes were compared with the log; none differs.
    pub compared: u64,
    /// The brokers.
    pub modes: BrokerModes,
    /// Controllers that don't respond, a sentence for each.
    pub silent_controllers: Vec<String>,
}
