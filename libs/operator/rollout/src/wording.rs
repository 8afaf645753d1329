//! Texts that several stages share. Pure.

use std::collections::BTreeSet;
use std::fmt::Display;

use checks::format_acceptances;
use control_protocol::{FinalizeChecks, TakeoverReport, describe_modes};
use diagnostics::{Acceptance, AdvisedAct, Code, Failure, NextStep};
use metadata_core::id::NodeId;

use crate::broker_file::find_ignored_edits;
use crate::port::{BrokerState, FeatureState};

/// What admin clients may notice while only some brokers are in KRaft mode, and the others lack the forwarding agent.
pub const ADMIN_CLIENTS: &str = "Some brokers lack the forwarding agent. Until the last of them is restarted, an admin client may fail with NOT_CONTROLLER \
                                 to create or delete topics, or to add partitions. Expect this with any library but Kafka's Java client. It is worse at a \
                                 listener for mTLS: see docs/reference/limits.md.";

/// The way back when most of the controllers' logs are lost.
pub(crate) const GO_BACK_BY_HAND: &str = "go back as in docs/guides/going-back.md, \"Without a data directory\"";

/// Adds the way back to Kafka 3.9 to a roll call's refusal, if that way is open.
pub(crate) fn advise_way_back(refusal: Failure, features: Option<FeatureState>) -> Failure {
    if !features.is_some_and(FeatureState::has_way_back) {
        return refusal;
    }
    refusal.next("if Kafka 4 has locked out a client that you can't upgrade yet, follow \"Back to Kafka 3.9\" in the runbook that the stage `clean-up` writes")
}

/// The flag that accepts a finding for each of these things.
pub fn format_accept_flag(code: Code, things: impl IntoIterator<Item: Display>) -> String {
    format_acceptances(&Vec::from_iter(things.into_iter().map(|thing| Acceptance::new(code, thing))))
}

/// The advice for continuing a rollback without brokers that can't be returned to ZooKeeper mode.
pub(crate) fn advise_on_leaving_behind(ids: &BTreeSet<NodeId>) -> NextStep {
    let text = format!("or leave it behind, with {}", format_accept_flag(Code::BrokerLeftBehind, ids));
    NextStep::asking_for(ids.iter().map(|id| AdvisedAct::LeaveBrokerBehind(id.0)), text)
}

/// What an operator should know before a takeover, a line for each.
pub fn describe_warnings(report: &TakeoverReport) -> impl Iterator<Item = String> {
    let left_out = report
        .left_out
        .iter()
        .map(|id| format!("broker {id} is left out: it is not known whether it works with the new controllers"));
    let listeners = report
        .without_controller
        .iter()
        .map(|listener| format!("clients at {listener} won't be able to create or delete topics until the first broker is restarted, and may fail to until the last one is: see zk2kraft.relay.* in docs/reference/cli/controller.md"));
    let agent = report
        .old_release
        .map(|release| format!("beside {release}, brokers in KRaft mode need a Java agent until the migration is finalized: see docs/guides/old-releases.md"));
    report
        .silent_controllers
        .iter()
        .cloned()
        .chain(left_out)
        .chain(listeners)
        .chain(agent)
        .map(|why| format!("WARNING: {why}"))
}

/// What an operator should see before the point of no return.
pub fn describe_finalization(checked: &FinalizeChecks) -> Vec<String> {
    let FinalizeChecks { cluster_id, zookeeper, compared, modes, silent_controllers } = checked;
    let mut lines = vec![format!("The migration of cluster {cluster_id} can be finalized:")];
    lines.extend(describe_modes(modes).map(|brokers| format!("  {brokers}")));
    lines.push(format!("  {compared} znodes were compared with the log, and none differs"));
    lines.extend(silent_controllers.iter().map(|why| format!("  WARNING: {why}")));
    lines.push(format!("Afterwards ZooKeeper at {zookeeper} is no longer written to, and you can't roll back."));
    lines
}

/// The refusal of a restart during which some partitions could not be written.
pub fn too_few_replicas(what: &str, reasons: impl IntoIterator<Item: Display>) -> Failure {
    Failure::blocked(what).whys(reasons.into_iter().map(|reason| reason.to_string())).next(
        "add a replica with kafka-reassign-partitions, lower min.insync.replicas, or accept the pause, with `--accept TOO_FEW_REPLICAS:TOPIC`",
    )
}

/// "broker 1", or "brokers 1, 2".
pub(crate) fn name_brokers<'a>(brokers: impl IntoIterator<Item = &'a NodeId>) -> String {
    let all: Vec<_> = brokers.into_iter().map(ToString::to_string).collect();
    format!("{} {}", if all.len() == 1 { "broker" } else { "brokers" }, all.join(", "))
}

/// The subject of a sentence: "broker 1 is", or "brokers 1, 2 are".
pub(crate) fn name_brokers_with_verb<'a>(brokers: impl IntoIterator<Item = &'a NodeId>) -> String {
    let all: Vec<_> = brokers.into_iter().collect();
    format!("{} {}", name_brokers(all.iter().copied()), if all.len() == 1 { "is" } else { "are" })
}

/// The next steps for a broker that is out of the cluster. One that `is_alive`, with a process or a session, can't be
/// retired.
pub(crate) fn advise_on_absent_broker(id: NodeId, is_alive: bool) -> NextStep {
    let act = [AdvisedAct::BringBrokerBack(id.0)];
    if is_alive {
        return NextStep::asking_for(act, format!("read in the log of broker {id} why it stays out"));
    }
    add_retirement(&NextStep::asking_for(act, format!("start broker {id}, or read in its log why it stays out")), id)
}

/// The failure for a broker whose machine can't be read. If it `has_session`, the broker itself is fine, as when it was
/// added and is not in `zk2kraft.toml` yet, so only the advice of the `cause` applies.
pub(crate) fn describe_unreadable_broker(id: NodeId, cause: &Failure, has_session: bool) -> Failure {
    let failure = cause.clone().while_doing(format!("broker {id} can't be inspected"));
    if has_session { failure } else { failure.next(advise_on_absent_broker(id, false)) }
}

/// The next step on the way forward, if a broker runs with its old file although its restart into KRaft mode has begun.
pub(crate) fn advise_on_reverted_broker(id: NodeId, state: &BrokerState) -> Option<String> {
    if state.zookeeper_file.is_none() || !state.runs_with_old_file() || state.is_switching {
        return None;
    }
    Some(format!(
        "if a tool such as Argo CD has put broker {id} back to ZooKeeper mode, pause that tool, and see \"Your old manifests \
         were applied\" in docs/guides/troubleshooting.md"
    ))
}

pub(crate) fn advise_on_retirement(id: NodeId) -> NextStep {
    NextStep::asking_for(
        [AdvisedAct::MoveReplicas(id.0), AdvisedAct::RetireBroker(id.0)],
        format!("if it is gone for good, move its replicas to other brokers, and run `zk2kraft retire --broker {id}`"),
    )
}

/// Continues `step` with what to do if the broker is gone for good.
pub(crate) fn add_retirement(step: &NextStep, id: NodeId) -> NextStep {
    let retirement = advise_on_retirement(id);
    NextStep::asking_for([step.acts(), retirement.acts()].concat(), format!("{}; {}", step.text, retirement.text))
}

/// The next step for controllers whose logs are lost for good.
pub(crate) fn advise_on_lost_logs(controllers: &[NodeId], cancels_rollback: bool) -> NextStep {
    let mut flags = String::new();
    if cancels_rollback {
        flags += " --cancel-rollback";
    }
    for id in controllers {
        flags += &format!(" --lost-log {id}");
    }
    NextStep::asking_for(
        controllers.iter().map(|id| AdvisedAct::ReplaceLog { controller: id.0, cancels_rollback }),
        format!("if the machine or its disk was replaced, `zk2kraft migrate{flags}` has it fetch the leader's log"),
    )
}

/// The next step, if the file that we wrote for KRaft mode has been replaced by one that is not for KRaft mode.
pub(crate) fn advise_on_replaced_file(
    BrokerState { file, kraft_file, copies, is_switching, .. }: &BrokerState,
) -> Option<String> {
    if kraft_file.is_none() || file.is_for_kraft_mode() || *is_switching {
        return None;
    }
    Some(format!(
        "the file for KRaft mode is gone or damaged: unless you go back, copy {copies}/server.properties into the folder above it, for the broker's user"
    ))
}

/// What is wrong with a broker that serves in KRaft mode, if it is serious enough to stop the migration.
pub(crate) fn find_objection(id: NodeId, state: &BrokerState) -> Option<Failure> {
    if let Some(fault) = &state.service_fault {
        return Some(fault.clone());
    }
    // Without our copies it is not known which of the two files was edited, so the screen only shows a warning then.
    if state.kraft_file.is_some()
        && let Some(ignored_edits) = find_ignored_edits(state)
    {
        return Some(ignored_edits);
    }
    if state.losses.is_empty() {
        return None;
    }
    let failure = Failure::blocked(format!("in KRaft mode broker {id} lacks {}", state.losses.join(", ")))
            .with_code(Acceptance::new(Code::LaunchDiffers, id))
            .next(format!("correct that in its service or its kafka-env.sh, and restart it; or if that is meant, add \"LAUNCH_DIFFERS:{id}\" to `accept` in zk2kraft.toml"));
    Some(failure)
}

/// Fails with `summary` if there are any failures, and lists each of them, and each next step once.
pub(crate) fn refuse_all<'a>(summary: Failure, failures: impl IntoIterator<Item = &'a Failure>) -> Result<(), Failure> {
    let failures: Vec<_> = failures.into_iter().collect();
    if failures.is_empty() {
        return Ok(());
    }
    let summary = summary.whys(failures.iter().map(ToString::to_string));
    let mut summary = summary.with_codes(failures.iter().flat_map(|failure| failure.list_codes()));
    for step in failures.iter().flat_map(|failure| failure.remedies()) {
        if !summary.remedies().contains(step) {
            summary = summary.next(step.clone());
        }
    }
    Err(summary)
}
