//! The order to roll back, and what a rollback will do or has done.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use metadata_core::foreign_text::abbreviate_list;
use metadata_core::id::NodeId;
use metadata_core::record::ZkMigrationState;
use metadata_core::rollback::RollbackStartState;
use serde::{Deserialize, Serialize};

use crate::state_names;

/// How many topics a sentence names.
const TOPICS_NAMED_MAX: usize = 20;

/// The options of a rollback.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RollbackOrder {
    /// Whether to make only the plan.
    pub dry_run: bool,
    /// How long live brokers may take to elect a controller.
    pub election_max: Duration,
    /// See [`migration::rollback::RollbackOptions::despite_brokers`].
    pub despite_brokers: bool,
}

impl Default for RollbackOrder {
    /// A real rollback, with half a minute for the election, and no broker left behind.
    fn default() -> Self {
        Self { dry_run: false, election_max: Duration::from_secs(30), despite_brokers: false }
    }
}

/// A step of the plan, with what must hold before and what holds after it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RollbackStep {
    /// What is done.
    pub step: String,
    /// What must hold before.
    pub before: String,
    /// What holds after.
    pub after: String,
}

/// What would keep the controllers from giving the controller role back, once no broker runs in KRaft mode.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RollbackCheck {
    /// Why ZooKeeper's content rules a rollback out; empty if it does not.
    pub refusal: Vec<String>,
    /// Brokers whose restart no controller has seen.
    pub unseen_restarts: BTreeSet<NodeId>,
    /// Brokers that may still have replicas of deleted topics. One that is down or in KRaft mode can't be asked, so it
    /// is listed whenever a topic was deleted.
    pub leftover_replicas: BTreeSet<NodeId>,
}

/// A rollback, planned or done.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct RollbackReport {
    /// The state in which the rollback found the migration.
    #[serde(with = "state_names")]
    pub start_state: RollbackStartState,
    /// The migration state in the log; `None` without a log.
    #[serde(with = "state_names")]
    pub migration_state: ZkMigrationState,
    /// Whether this is only the plan.
    pub dry_run: bool,
    /// Whether ZooKeeper no longer holds anything of this log.
    pub rolled_back: bool,
    /// Whether this run wrote to ZooKeeper.
    pub wrote: bool,
    /// The cluster's id.
    pub cluster_id: String,
    /// The data directory, if there is one.
    pub data_dir: Option<String>,
    /// The connect string of the ZooKeeper.
    pub zookeeper: String,
    /// The steps of the plan.
    pub steps: Vec<RollbackStep>,
    /// What `/controller_epoch` held before.
    pub epoch_before: Option<i32>,
    /// What the epoch was, or is to be, raised to; `None` if it is not changed.
    pub epoch_raised: Option<i32>,
    /// What `/controller_epoch` holds now.
    pub epoch: Option<i32>,
    /// The highest controller epoch in a partition's state.
    pub partition_epoch_max: Option<i32>,
    /// Znodes that were, or are to be, deleted.
    pub removed: Vec<String>,
    /// The file with a copy of the removed znodes.
    pub kept_in: Option<String>,
    /// How many partition states were read.
    pub partition_states: u64,
    /// Partitions whose znode has a version above their partition epoch.
    pub versions_above: u64,
    /// Partitions whose znode has a version below their partition epoch.
    pub versions_below: u64,
    /// The first few partitions whose znode version differs from their partition epoch, a sentence for each.
    pub restart: Vec<String>,
    /// Topics that were marked for deletion and stay, because their marks were, or are to be, removed.
    pub marked_for_deletion: Vec<String>,
    /// Brokers in `/brokers/ids`.
    pub alive: Vec<i32>,
    /// Brokers that have replicas but are not running.
    pub absent: Vec<i32>,
    /// Brokers that run in KRaft mode: as long as there are any, a rollback is refused.
    pub in_kraft_mode: Vec<i32>,
    /// Brokers whose restart no controller has seen: as long as they run, a rollback is refused.
    pub unseen_restarts: Vec<i32>,
    /// Brokers that may still have replicas of deleted topics, each with the names of those topics, if they are known.
    pub leftover_replicas: BTreeMap<i32, BTreeSet<String>>,
    /// Whether an earlier run had begun or finished the rollback. In that case replicas of deleted topics can be left
    /// only if that run was forced despite the brokers.
    pub was_begun_before: bool,
    /// Empty topics that were created to test a broker, and that the rollback has left in ZooKeeper.
    pub leftover_topics: Vec<String>,
    /// Topics that brokers created meanwhile with replicas on a controller, and that the rollback has moved to brokers.
    pub repaired_topics: BTreeSet<String>,
    /// The broker that is the controller now.
    pub elected: Option<i32>,
    /// The KRaft controller of another log, if that one is active now.
    pub migrating_anew: Option<i32>,
    /// Seconds from the write until the elected broker was seen.
    pub election_seconds: Option<f64>,
    /// What needs attention after a rollback that was done.
    pub troubles: Vec<String>,
}

impl RollbackReport {
    /// What to do about [`Self::leftover_replicas`] after the rollback, if there are any.
    pub fn describe_leftovers(&self) -> Option<String> {
        if self.leftover_replicas.is_empty() {
            return None;
        }

        let brokers: Vec<_> = self.leftover_replicas.keys().map(ToString::to_string).collect();
        let topics: BTreeSet<_> = self.leftover_replicas.values().flatten().collect();
        let such_as = if topics.is_empty() {
            String::new()
        } else {
            format!(" ({})", abbreviate_list(&topics, TOPICS_NAMED_MAX, topics.len()))
        };
        let condition = if self.was_begun_before { "if this rollback was begun despite the brokers, " } else { "" };
        Some(format!(
            "{condition}brokers {} may still have replicas of deleted topics{such_as}. Before such a name is used again, look in the log.dirs of \
             each for partitions that ZooKeeper does not assign to it, and move their directories away while it is stopped",
            brokers.join(", ")
        ))
    }
}

/// What to tell the operator about the topics whose deletion marks a rollback removes, if there are any.
pub fn describe_kept_topics<'a>(topics: impl ExactSizeIterator<Item = &'a String>) -> Option<String> {
    let count = topics.len();
    if count == 0 {
        return None;
    }
    Some(format!(
        "these topics lose their marks for deletion, because clients may have written to them since: {}. They stay unless a tool \
         repeats its request, or you delete them",
        abbreviate_list(topics, TOPICS_NAMED_MAX, count)
    ))
}
