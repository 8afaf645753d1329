//! The report of a rollback in words.

use diagnostics::ids;
use metadata_core::rollback::RollbackStartState;
use metadata_core::shell_command;

use crate::{RollbackReport, describe_kept_topics};

/// What a rollback will do or has done, and what is left to the operator.
pub fn describe_rollback(report: &RollbackReport) -> Vec<String> {
    let mut lines =
        vec![format!("{} (log: {}): {}", report.stage.name(), report.migration_state, explain_stage(report))];
    for (number, step) in report.steps.iter().enumerate() {
        lines.push(format!("{}. {}", number + 1, step.step));
        lines.push(format!("     before: {}", step.before));
        lines.push(format!("     after:  {}", step.after));
    }
    if report.versions_above + report.versions_below > 0 {
        lines.push(format!(
            "{} of {} partitions have a znode version above their partition epoch, {} below it{}:",
            report.versions_above,
            report.partition_states,
            report.versions_below,
            if report.stage == RollbackStartState::RolledBack {
                "; ignore those that have had an election since the rollback"
            } else {
                ""
            }
        ));
        lines.extend(report.restart.iter().map(|partition| format!("  {partition}")));
        let named = report.restart.len() as u64;
        let all = report.versions_above + report.versions_below;
        if all > named {
            lines.push(format!("  and {} more", all - named));
        }
    }
    lines.extend(describe_kept_topics(report.marked_for_deletion.iter()));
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
    if let (Some(id), Some(seconds)) = (report.elected, report.election_seconds) {
        lines.push(format!("broker {id} is the controller, seen after {seconds:.3} s"));
    }
    lines.extend(report.migrating_anew.map(|id| format!("KRaft controller {id} of another log is active now")));
    if !report.repaired_topics.is_empty() {
        lines.push(format!(
            "brokers created {} topics meanwhile with replicas on a controller; those replicas are on brokers now",
            report.repaired_topics.len()
        ));
    }
    lines.extend(report.leftover_topics.iter().map(|topic| {
        let command = shell_command!("kafka-topics.sh --bootstrap-server BROKER --delete --topic {}", topic);
        format!(
            "if the empty topic {topic}, which the controllers created to test a broker, is still there, delete it: \
                 {command}"
        )
    }));
    lines.extend(report.troubles.iter().map(|trouble| format!("  {trouble}")));
    lines
}

fn explain_stage(report: &RollbackReport) -> &'static str {
    match report.stage {
        RollbackStartState::NothingTaken => "this log never took over anything",
        RollbackStartState::RoleHeld => "the controller role is taken, but nothing is copied",
        RollbackStartState::Migrating => "the metadata is copied, and dual-write keeps ZooKeeper up to date",
        RollbackStartState::ControllerLeft => "the marker is gone, but our registration is still there",
        RollbackStartState::MarkerLeft => "the role is no longer ours, but our marker is still there",
        RollbackStartState::EpochTooLow => {
            "nothing of ours is there, but the next controller could not change every partition"
        }
        _ => "ZooKeeper no longer holds anything of this log",
    }
}
