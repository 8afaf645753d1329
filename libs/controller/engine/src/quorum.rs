//! The quorum, as the ZooKeeper store and the commands see it.

use std::time::Duration;

use control_protocol::{MemberReport, QuorumReport, explain_store_error};
use diagnostics::{Failure, FailureCode, OperatorAction, Recovery};
use metadata_core::error::{Error, ErrorKind, WriteOutcome};
use metadata_core::id::NodeId;
use store_kraft::{QuorumLog, QuorumMember, QuorumSeal, QuorumStatus};
use tokio::time::timeout;

/// How long a command waits for a leader: as long as a change waits at the gate.
const LEADER_WITHIN: Duration = Duration::from_secs(30);

/// The quorum as seen by a controller whose log ends at `own_end` (exclusive).
pub(crate) fn report_quorum(status: &QuorumStatus, own_end: i64) -> QuorumReport {
    let member = |member: &QuorumMember| MemberReport {
        id: member.id.0,
        address: member.address.clone(),
        voter: member.voter,
        end_offset: member.end_offset.map(|end| end.0),
        lag_records: member.end_offset.map(|end| (own_end - end.0).max(0)),
        silent_ms: member.silent.map(|silent| u64::try_from(silent.as_millis()).unwrap_or(u64::MAX)),
    };
    QuorumReport {
        leader: status.leader.map(|leader| leader.0),
        epoch: status.epoch.0,
        voter: status.is_voter(),
        majority: status.has_majority(),
        members: status.members.iter().map(member).collect(),
    }
}

/// What a seal means for the operator. `is_taken_back` says whether this controller's directory was taken back from
/// Kafka after a hand-over.
pub(crate) fn describe_seal(seal: QuorumSeal, is_taken_back: bool) -> Option<String> {
    let why = match seal {
        QuorumSeal::HandOverUndone => return None,
        QuorumSeal::RollbackBegun => {
            "a rollback was begun, and no broker is served any more: the controllers finish it as soon as a majority of \
             them runs and ZooKeeper answers"
        }
        QuorumSeal::HandedOver if is_taken_back => {
            "the hand-over was undone, and no controller is active yet: the log is opened again as soon as a majority of \
             the controllers runs"
        }
        QuorumSeal::RolledBack => "rolled back: the brokers have their own controller again",
        QuorumSeal::HandOverBegun => {
            "a hand-over to Apache Kafka's controllers was begun and is not done, so the cluster has no active \
             controller"
        }
        QuorumSeal::HandedOver => "handed over: Apache Kafka's controllers go on with this log",
    };
    Some(why.to_owned())
}

/// Why there is no leader; `None` if there is one.
pub(crate) fn explain_missing_leader(status: &QuorumStatus) -> Option<String> {
    if status.leader.is_some() {
        return None;
    }
    if status.members.is_empty() {
        return Some(
            "no quorum is formed yet, or this controller waits to be added to one: nothing can be written".to_owned(),
        );
    }
    let silent = status.silent_voters();
    if status.has_majority() || silent.is_empty() {
        return Some("the voters are electing a leader: nothing can be written until there is one".to_owned());
    }
    let ids: Vec<_> = silent.iter().map(ToString::to_string).collect();
    Some(format!(
        "no majority of the voters is running, and nothing is heard from {}: writes wait for a majority",
        ids.join(", ")
    ))
}

/// Waits until the controller of `log` leads. Only the leader changes, compares, finalizes and rolls back.
///
/// # Errors
/// Another controller leads, which is named, or there has been no leader for too long, with the reason.
pub(crate) async fn wait_until_active(log: &dyn QuorumLog) -> Result<(), Failure> {
    let waiting = async {
        let mut leadership = log.wait_for_leadership(None).await.map_err(explain_stopped_log)?;
        loop {
            if leadership.active {
                return Ok(());
            }
            // A controller that was just elected becomes active in a moment.
            if let Some(leader) = leadership.leader.filter(|leader| *leader != log.node_id()) {
                return Err(not_leader_failure(leader, &log.quorum()));
            }
            leadership = log.wait_for_leadership(Some(leadership)).await.map_err(explain_stopped_log)?;
        }
    };
    match timeout(LEADER_WITHIN, waiting).await {
        Ok(result) => result,
        Err(_) => Err(Failure::blocked("no controller leads")
            .classify(FailureCode::NoQuorum)
            .whys(explain_missing_leader(&log.quorum()))
            .why(format!("there was none for {} s", LEADER_WITHIN.as_secs()))
            .next("start the controllers that are missing, or fix the network between them, then try again")),
    }
}

/// Waits until the controller of `log` leads, and returns whether it is active. On a sealed log no leader becomes
/// active, but requests must still go to the leader.
///
/// # Errors
/// As [`wait_until_active`].
pub(crate) async fn wait_until_leading(log: &dyn QuorumLog) -> Result<bool, Failure> {
    let leadership = log.wait_for_leadership(None).await.map_err(explain_stopped_log)?;
    if log.is_sealed() && leadership.leader == Some(log.node_id()) {
        return Ok(leadership.active);
    }
    wait_until_active(log).await.map(|()| true)
}

/// The failure for the error of a log that has stopped, which is the only reason why it can't say who leads.
pub(crate) fn explain_stopped_log(error: Error) -> Failure {
    let is_damaged = error.kind() == ErrorKind::Corrupt;
    let failure = explain_store_error(error);
    if is_damaged { failure } else { failure.classify(FailureCode::ControllerStopped) }
}

fn not_leader_failure(leader: NodeId, quorum: &QuorumStatus) -> Failure {
    let address = quorum.members.iter().find(|member| member.id == leader).map(|member| member.address.clone());
    Failure::failed("this controller does not lead")
        .classify(FailureCode::NotLeader)
        .why(format!("controller {leader} does, at {}", address.unwrap_or_else(|| "an unknown address".to_owned())))
        .next(format!("run this there, with the data directory of controller {leader}"))
        .field("leader", leader.0)
}

/// Explains why a change of the quorum's members has failed, and says so if it may have been applied anyway.
pub(crate) fn explain_membership_failure(error: Error) -> Failure {
    let kind = error.kind();
    let outcome = error.outcome();
    let failure = explain_store_error(error);
    if outcome == WriteOutcome::Unknown {
        return failure.while_doing("it is not known whether the members were changed").next_by(
            OperatorAction::ShowStatus,
            "look at the members, and run the same command again if it did not happen",
        );
    }
    let failure = failure.while_doing("the members of the quorum were not changed");
    match kind {
        ErrorKind::ControllerFenced => failure.next("run this on the controller that leads"),
        // It may be a voter already, or not be a member, and then waiting does not help.
        ErrorKind::Conflict => {
            failure.with_recovery(Recovery::AskOperator).next_by(OperatorAction::ShowStatus, "look at the members")
        }
        ErrorKind::Unavailable => failure.next(
            "start that controller first, with a new directory, its address in zk2kraft.quorum.listener, and \
             the present voters in zk2kraft.quorum.voters; then run this again",
        ),
        _ => failure.next("correct the request"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_undone_hand_over_does_not_claim_that_kafkas_controllers_go_on() {
        let describe = |is_taken_back| describe_seal(QuorumSeal::HandedOver, is_taken_back).unwrap();
        assert!(describe(false).contains("Kafka's controllers go on"));
        assert!(describe(true).contains("no controller is active yet"));
    }
}
