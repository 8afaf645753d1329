//! The report of a rollback in words.

use diagnostics::ids;
use metadata_core::rollback::RollbackStartState;
use metadata_core::shell_command;

use crate::{RollbackReport, describe_kept_topics};

/// What a rollback will do or has done, and what is left to the operator.
pub fn describe_rollback(report: &RollbackReport) -> Vec<String> {
    let mut lines = vec![format!(
        "{} (log: {}): {}",
        report.start_state.name(),
        report.migration_state,
        explain_start_state(report)
    )];
    for (number, step) in report.steps.iter().enumerate() {
        lines.push(format!("{}. {}", number + 1, step.step));
        lines.push(format!("     before: {}", step.before));
        lines.push(format!("     after:  {}", step.after));
    }

    lines.extend(describe_version_mismatches(report));
    lines.extend(describe_kept_topics(report.marked_for_deletion.iter()));
    lines.extend(describe_brokers(report));
    lines.extend(describe_aftermath(report));
    lines
}

/// The partitions whose znode version is not their partition epoch.
fn describe_version_mismatches(report: &RollbackReport) -> Vec<String> {
    let count = report.versions_above + report.versions_below;
    if count == 0 {
        return Vec::new();
    }

    let caveat = if report.start_state == RollbackStartState::RolledBack {
        "; ignore those that have had an election since the rollback"
    } else {
        ""
    };
    let mut lines = vec![format!(
        "{} of {} partitions have a znode version above their partition epoch, {} below it{caveat}:",
        report.versions_above, report.partition_states, report.versions_below
    )];

    lines.extend(report.restart.iter().map(|partition| format!("  {partition}")));
    let named = report.restart.len() as u64;
    if count > named {
        lines.push(format!("  and {} more", count - named));
    }
    lines
}

/// The brokers that block the rollback, or need attention after it.
fn describe_brokers(report: &RollbackReport) -> Vec<String> {
    let mut lines = Vec::new();
    if !report.in_kraft_mode.is_empty() {
        lines.push(format!(
                "refused for now: brokers {} run in KRaft mode; restart them in ZooKeeper mode first, with the release and the file that they had before",
                ids(report.in_kraft_mode.iter().copied())
            ));
    }
    if !report.unseen_restarts.is_empty() {
        lines.push(format!(
                "refused for now: no controller is known to have seen the restart of brokers {}; kill each one whose machine was down, and start it only after the rollback",
                ids(report.unseen_restarts.iter().copied())
            ));
    }

    if !report.dry_run {
        lines.extend(report.describe_leftovers());
    } else if !report.leftover_replicas.is_empty() {
        lines.push(format!(
            "refused for now: brokers {} may still have replicas of deleted topics; start the controllers and brokers that are down",
            ids(report.leftover_replicas.keys().copied())
        ));
    }

    let absent: Vec<i32> = report.absent.iter().copied().filter(|id| !report.in_kraft_mode.contains(id)).collect();
    if !absent.is_empty() {
        lines.push(format!(
            "brokers {} have replicas but are not running; start them only in ZooKeeper mode",
            ids(absent.iter().copied())
        ));
    }
    lines
}

/// The new controller, and what was repaired or is left to repair.
fn describe_aftermath(report: &RollbackReport) -> Vec<String> {
    let mut lines = Vec::new();
    if let Some(id) = report.elected
        && let Some(seconds) = report.election_seconds
    {
        lines.push(format!("broker {id} is the controller, seen after {seconds:.3} s"));
    }
    if let Some(id) = report.migrating_anew {
        lines.push(format!("KRaft controller {id} of another log is active now"));
    }

    if !report.repaired_topics.is_empty() {
        lines.push(format!(
            "brokers created {} topics meanwhile with replicas on a controller; those replicas are on brokers now",
            report.repaired_topics.len()
        ));
    }
    for topic in &report.leftover_topics {
        let command = shell_command!("kafka-topics.sh --bootstrap-server BROKER --delete --topic {}", topic);
        lines.push(format!(
            "if the empty topic {topic}, which the controllers created to test a broker, is still there, delete it: \
             {command}"
        ));
    }
    lines.extend(report.troubles.iter().map(|trouble| format!("  {trouble}")));
    lines
}

fn explain_start_state(report: &RollbackReport) -> &'static str {
    match report.start_state {
        RollbackStartState::NothingTaken => "this log never took over anything",
        RollbackStartState::RoleHeld => "the controller role is taken, but nothing is copied",
        RollbackStartState::Migrating => "the metadata is copied, and dual-write keeps ZooKeeper up to date",
        RollbackStartState::ControllerLeft => "/migration is gone, but /controller still names one of our controllers",
        RollbackStartState::MarkerLeft => "/controller is no longer ours, but our /migration is still there",
        RollbackStartState::EpochTooLow => {
            "nothing of ours is left, but /controller_epoch is too low for the next controller to change every partition"
        }
        _ => "ZooKeeper no longer holds anything of this log",
    }
}
