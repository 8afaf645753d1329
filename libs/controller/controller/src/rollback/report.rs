//! What a rollback will do or has done.

use std::collections::{BTreeMap, BTreeSet};

use data_directory::rollback_seal::ROLLBACK_FILE;
use metadata_core::foreign_text::abbreviate_list;
use metadata_core::id::NodeId;
use metadata_core::record::ZkMigrationState;
use metadata_core::rollback::{ActiveZkController, RollbackPlan, RollbackStage};
use migration::rollback::{LeftoverReplicas, RollbackObjections, RollbackOutcome};
use serde::{Deserialize, Serialize};

use crate::report::state_names;

/// How many deleted topics a sentence names.
const TOPICS_NAMED_MAX: usize = 20;

/// The cluster that is rolled back, and where its metadata is.
#[derive(Debug, Clone)]
pub(crate) struct RollbackTarget {
    pub(crate) cluster_id: String,
    pub(crate) data_dir: Option<String>,
    pub(crate) zookeeper: String,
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

/// A rollback, planned or done.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct RollbackReport {
    /// The stage in which the rollback found the migration.
    #[serde(with = "state_names")]
    pub stage: RollbackStage,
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
    /// What it was, or is to be, raised to; `None` if it stays.
    pub epoch_raised: Option<i32>,
    /// What `/controller_epoch` holds now.
    pub epoch: Option<i32>,
    /// The highest controller epoch in a partition's state.
    pub partition_epoch_max: Option<i32>,
    /// Znodes that were, or are to be, deleted.
    pub removed: Vec<String>,
    /// The file with the copy of them.
    pub kept_in: Option<String>,
    /// Partition states that were looked at.
    pub partition_states: u64,
    /// Partitions whose znode has a version above their partition epoch.
    pub versions_above: u64,
    /// Partitions whose znode has a version below their partition epoch.
    pub versions_below: u64,
    /// The first of these partitions, a sentence for each.
    pub restart: Vec<String>,
    /// Topics that were marked for deletion and stay, because their marks were, or are to be, removed.
    #[serde(default)]
    pub marked_for_deletion: Vec<String>,
    /// Brokers in `/brokers/ids`.
    pub alive: Vec<i32>,
    /// Brokers that have replicas but are not running.
    pub absent: Vec<i32>,
    /// Brokers that run in KRaft mode: as long as there are any, a rollback is refused.
    pub in_kraft_mode: Vec<i32>,
    /// Brokers whose restart no controller has seen: as long as they run, a rollback is refused.
    #[serde(default)]
    pub unseen_restarts: Vec<i32>,
    /// Brokers that may still have replicas of deleted topics, with their names if those are known.
    #[serde(default)]
    pub leftover_replicas: BTreeMap<i32, BTreeSet<String>>,
    /// Whether an earlier run had begun or finished the rollback. Replicas are then only left if that run overrode the objections.
    #[serde(default)]
    pub was_begun_before: bool,
    /// Empty topics that were created to prove a broker, and that the rollback has left in ZooKeeper.
    #[serde(default)]
    pub leftover_topics: Vec<String>,
    /// Topics that brokers created meanwhile with replicas on a controller, and that the rollback has moved to brokers.
    #[serde(default)]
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
        let brokers: Vec<_> = self.leftover_replicas.keys().copied().collect();
        let topics: BTreeSet<_> = self.leftover_replicas.values().flatten().collect();
        let such_as =
            topics.first().map(|_| format!(" ({})", abbreviate_list(&topics, TOPICS_NAMED_MAX, topics.len())));
        let condition = if self.was_begun_before { "if this rollback was begun despite the brokers, " } else { "" };
        (!brokers.is_empty()).then(|| {
            format!(
                "{condition}brokers {} may still have replicas of deleted topics{}. Before such a name is used again, look in the log.dirs of \
                 each for partitions that ZooKeeper does not assign to it, and move their directories away while it is stopped",
                list(&brokers),
                such_as.unwrap_or_default()
            )
        })
    }

    fn of(place: RollbackTarget, state: ZkMigrationState, plan: &RollbackPlan) -> Self {
        let partitions = &plan.partitions;
        let kept_in = place.data_dir.as_ref().map(|dir| format!("{dir}/{ROLLBACK_FILE}"));
        Self {
            stage: plan.stage,
            migration_state: state,
            cluster_id: place.cluster_id,
            data_dir: place.data_dir,
            zookeeper: place.zookeeper,
            epoch_before: plan.raise.map(|raise| raise.present.0),
            epoch_raised: plan.raise.map(|raise| raise.raised.0),
            partition_epoch_max: partitions.epoch_max.map(|epoch| epoch.0),
            removed: plan.deleted.iter().map(|entry| entry.path.clone()).collect(),
            kept_in: kept_in.filter(|_| plan.has_writes()),
            partition_states: partitions.states,
            versions_above: partitions.version_above,
            versions_below: partitions.version_below,
            restart: partitions.mismatch_examples.clone(),
            marked_for_deletion: plan.marked_for_deletion.clone(),
            ..Self::default()
        }
    }

    fn with_brokers(mut self, alive: &[NodeId], assigned: &BTreeMap<NodeId, u64>) -> Self {
        self.alive = alive.iter().map(|id| id.0).collect();
        self.absent = assigned.keys().filter(|id| !alive.contains(id)).map(|id| id.0).collect();
        self
    }

    pub(crate) fn with_objections(self, objections: RollbackObjections) -> Self {
        Self {
            in_kraft_mode: objections.in_kraft_mode.iter().map(|id| id.0).collect(),
            unseen_restarts: objections.unseen_restarts.iter().map(|id| id.0).collect(),
            leftover_replicas: by_number(objections.leftover_replicas),
            ..self
        }
    }

    pub(crate) fn planned(
        place: RollbackTarget,
        state: ZkMigrationState,
        plan: &RollbackPlan,
        now: &ActiveZkController,
        assigned: &BTreeMap<NodeId, u64>,
    ) -> Self {
        let report = Self {
            dry_run: true,
            rolled_back: matches!(plan.stage, RollbackStage::RolledBack),
            epoch: now.epoch.map(|epoch| epoch.0),
            elected: now.elected_broker().map(|id| id.0),
            ..Self::of(place, state, plan)
        };
        let report = report.with_brokers(&now.brokers, assigned);
        Self { steps: steps(plan, state, &report), ..report }
    }

    pub(crate) fn done(
        place: RollbackTarget,
        state: ZkMigrationState,
        done: &RollbackOutcome,
        assigned: &BTreeMap<NodeId, u64>,
    ) -> Self {
        let report = Self {
            rolled_back: true,
            wrote: done.wrote,
            epoch: done.epoch.map(|epoch| epoch.0),
            partition_epoch_max: done.partition_epoch_max.map(|epoch| epoch.0),
            elected: done.elected.map(|id| id.0),
            migrating_anew: done.other_kraft_controller.map(|id| id.0),
            election_seconds: done.elected.map(|_| done.waited.as_secs_f64()),
            troubles: done.describe_problems(),
            was_begun_before: done.was_begun_before,
            leftover_replicas: by_number(done.leftover_replicas.clone()),
            ..Self::of(place, state, &done.plan)
        };
        let report = report.with_brokers(&done.brokers, assigned);
        Self { steps: steps(&done.plan, state, &report), ..report }
    }

    pub(crate) fn nothing(place: RollbackTarget, now: &ActiveZkController) -> Self {
        let report = Self {
            stage: RollbackStage::NothingTaken,
            migration_state: ZkMigrationState::None,
            cluster_id: place.cluster_id,
            zookeeper: place.zookeeper,
            epoch: now.epoch.map(|epoch| epoch.0),
            elected: now.elected_broker().map(|id| id.0),
            ..Self::default()
        };
        report.with_brokers(&now.brokers, &BTreeMap::new())
    }
}

fn by_number(leftovers: LeftoverReplicas) -> BTreeMap<i32, BTreeSet<String>> {
    leftovers.into_iter().map(|(id, topics)| (id.0, topics)).collect()
}

fn list(ids: &[i32]) -> String {
    ids.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}

fn steps(plan: &RollbackPlan, state: ZkMigrationState, report: &RollbackReport) -> Vec<RollbackStep> {
    let step = |step: String, before: String, after: String| RollbackStep { step, before, after };
    let mut steps = Vec::new();
    if plan.must_drain(state) {
        steps.push(step(
            "pause dual-write between two batches".to_owned(),
            plan.unfinished.clone().unwrap_or_else(|| "DUAL_WRITE, or on the way there".to_owned()),
            "ZooKeeper has every change of the log, and no batch is half written".to_owned(),
        ));
    }
    let versions: Vec<String> = plan
        .epoch_znode
        .iter()
        .chain(&plan.deleted)
        .map(|entry| format!("{} has version {}", entry.path, entry.zk_version))
        .collect();
    if plan.has_writes() {
        steps.extend(report.kept_in.as_ref().map(|kept| {
            step(
                format!("save a copy of what changes in {kept}"),
                versions.join(", "),
                "the copy is on disk, and no controller starts in the data directory any more".to_owned(),
            )
        }));
        let mut done: Vec<String> = plan
            .raise
            .iter()
            .map(|raise| format!("set /controller_epoch from {} to {}", raise.present, raise.raised))
            .collect();
        done.extend(plan.deleted.iter().map(|entry| format!("delete {}", entry.path)));
        steps.push(step(
            format!("in one multi: {}", done.join(", ")),
            "only if all of them still have these versions".to_owned(),
            "there is no marker and no KRaft controller, late writes of this log are rejected, and no partition state \
             is above /controller_epoch"
                .to_owned(),
        ));
    }
    if report.data_dir.is_some() {
        steps.push(step(
            "seal the data directory".to_owned(),
            "nothing of this log is in ZooKeeper".to_owned(),
            "no controller can claim ZooKeeper with it again; a new migration needs new data directories if the brokers have migration settings".to_owned(),
        ));
    }
    let before = match report.alive.as_slice() {
        [] => "no broker is in /brokers/ids: the first one that starts is elected".to_owned(),
        alive => format!("brokers {} are in /brokers/ids", list(alive)),
    };
    steps.push(step(
        "wait until a broker is the controller".to_owned(),
        before,
        "a broker in ZooKeeper mode holds /controller".to_owned(),
    ));
    steps
}
