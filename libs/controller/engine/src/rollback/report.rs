//! What a rollback will do or has done.

use std::collections::{BTreeMap, BTreeSet};

use control_protocol::{RollbackReport, RollbackStep};
use data_directory::rollback_seal::ROLLBACK_FILE;
use metadata_core::id::NodeId;
use metadata_core::record::ZkMigrationState;
use metadata_core::rollback::{ActiveZkController, RollbackPlan, RollbackStartState};
use migration::rollback::{LeftoverReplicas, RollbackObjections, RollbackOutcome};

/// The cluster that is rolled back, and where its metadata is.
#[derive(Debug, Clone)]
pub(crate) struct RollbackTarget {
    pub(crate) cluster_id: String,
    pub(crate) data_dir: Option<String>,
    pub(crate) zookeeper: String,
}

fn report_plan(target: RollbackTarget, state: ZkMigrationState, plan: &RollbackPlan) -> RollbackReport {
    let partitions = &plan.partitions;
    let kept_in = match &target.data_dir {
        Some(dir) if plan.has_writes() => Some(format!("{dir}/{ROLLBACK_FILE}")),
        _ => None,
    };
    RollbackReport {
        start_state: plan.start_state,
        migration_state: state,
        cluster_id: target.cluster_id,
        data_dir: target.data_dir,
        zookeeper: target.zookeeper,
        epoch_before: plan.raise.map(|raise| raise.present.0),
        epoch_raised: plan.raise.map(|raise| raise.raised.0),
        partition_epoch_max: partitions.epoch_max.map(|epoch| epoch.0),
        removed: plan.deleted.iter().map(|entry| entry.path.clone()).collect(),
        kept_in,
        partition_states: partitions.states,
        versions_above: partitions.version_above,
        versions_below: partitions.version_below,
        restart: partitions.mismatch_examples.clone(),
        marked_for_deletion: plan.marked_for_deletion.clone(),
        ..RollbackReport::default()
    }
}

fn with_brokers(mut report: RollbackReport, alive: &[NodeId], assigned: &BTreeMap<NodeId, u64>) -> RollbackReport {
    report.alive = alive.iter().map(|id| id.0).collect();
    report.absent = assigned.keys().filter(|id| !alive.contains(id)).map(|id| id.0).collect();
    report
}

pub(crate) fn with_objections(report: RollbackReport, objections: RollbackObjections) -> RollbackReport {
    RollbackReport {
        in_kraft_mode: objections.in_kraft_mode.iter().map(|id| id.0).collect(),
        unseen_restarts: objections.unseen_restarts.iter().map(|id| id.0).collect(),
        leftover_replicas: by_broker_number(objections.leftover_replicas),
        ..report
    }
}

pub(crate) fn report_dry_run(
    target: RollbackTarget,
    state: ZkMigrationState,
    plan: &RollbackPlan,
    active_controller: &ActiveZkController,
    assigned: &BTreeMap<NodeId, u64>,
) -> RollbackReport {
    let report = RollbackReport {
        dry_run: true,
        rolled_back: matches!(plan.start_state, RollbackStartState::RolledBack),
        epoch: active_controller.epoch.map(|epoch| epoch.0),
        elected: active_controller.elected_broker().map(|id| id.0),
        ..report_plan(target, state, plan)
    };
    let report = with_brokers(report, &active_controller.brokers, assigned);
    RollbackReport { steps: describe_steps(plan, state, &report), ..report }
}

pub(crate) fn report_outcome(
    target: RollbackTarget,
    state: ZkMigrationState,
    done: &RollbackOutcome,
    assigned: &BTreeMap<NodeId, u64>,
) -> RollbackReport {
    let report = RollbackReport {
        rolled_back: true,
        wrote: done.wrote,
        epoch: done.epoch.map(|epoch| epoch.0),
        partition_epoch_max: done.partition_epoch_max.map(|epoch| epoch.0),
        elected: done.elected.map(|id| id.0),
        migrating_anew: done.other_kraft_controller.map(|id| id.0),
        election_seconds: done.elected.map(|_| done.waited.as_secs_f64()),
        troubles: done.describe_problems(),
        was_begun_before: done.was_begun_before,
        leftover_replicas: by_broker_number(done.leftover_replicas.clone()),
        ..report_plan(target, state, &done.plan)
    };
    let report = with_brokers(report, &done.brokers, assigned);
    RollbackReport { steps: describe_steps(&done.plan, state, &report), ..report }
}

pub(crate) fn report_nothing_taken(target: RollbackTarget, active_controller: &ActiveZkController) -> RollbackReport {
    let report = RollbackReport {
        start_state: RollbackStartState::NothingTaken,
        migration_state: ZkMigrationState::None,
        cluster_id: target.cluster_id,
        zookeeper: target.zookeeper,
        epoch: active_controller.epoch.map(|epoch| epoch.0),
        elected: active_controller.elected_broker().map(|id| id.0),
        ..RollbackReport::default()
    };
    with_brokers(report, &active_controller.brokers, &BTreeMap::new())
}

fn by_broker_number(leftovers: LeftoverReplicas) -> BTreeMap<i32, BTreeSet<String>> {
    leftovers.into_iter().map(|(id, topics)| (id.0, topics)).collect()
}

fn join_ids(ids: &[i32]) -> String {
    ids.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}

/// The steps of the rollback for the operator, each with what is true before and after it.
fn describe_steps(plan: &RollbackPlan, state: ZkMigrationState, report: &RollbackReport) -> Vec<RollbackStep> {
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
        if let Some(kept) = &report.kept_in {
            steps.push(step(
                format!("save a copy of what changes in {kept}"),
                versions.join(", "),
                "the copy is on disk, and no controller starts in the data directory any more".to_owned(),
            ));
        }

        let mut operations = Vec::new();
        if let Some(raise) = &plan.raise {
            operations.push(format!("set /controller_epoch from {} to {}", raise.present, raise.raised));
        }
        operations.extend(plan.deleted.iter().map(|entry| format!("delete {}", entry.path)));
        steps.push(step(
            format!("in one multi: {}", operations.join(", ")),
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
        alive => format!("brokers {} are in /brokers/ids", join_ids(alive)),
    };
    steps.push(step(
        "wait until a broker is the controller".to_owned(),
        before,
        "a broker in ZooKeeper mode holds /controller".to_owned(),
    ));
    steps
}
