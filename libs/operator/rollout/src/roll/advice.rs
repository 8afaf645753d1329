//! The failures of a roll, with their next steps. It does no IO.

use std::collections::BTreeSet;

use control_protocol::roll::{RollBroker, RollPlace, RollReport};
use diagnostics::{AdvisedAct, Code, Failure, NextStep};
use metadata_core::id::NodeId;

use super::phase::{BrokerPhase, OwnTurn};
use super::situation::RollSituation;
use super::{RollGoal, WaitReason};
use crate::pending::awaits_operator;
use crate::wording::{
    advise_on_absent_broker, advise_on_leaving_behind, advise_on_replaced_file, advise_on_retirement,
    advise_on_reverted_broker, describe_unreadable_broker, format_accept_flag, name_brokers_with_verb,
};

/// The failure for an id that no broker has.
pub(super) fn no_such_broker(id: NodeId, roll: &RollReport) -> Failure {
    let known: Vec<_> = roll.list(RollPlace::is_known).iter().map(ToString::to_string).collect();
    Failure::failed(format!("there is no broker {id}"))
        .why(format!("the brokers are {}", known.join(", ")))
        .next("check the id; a new broker is listed once it has registered, which its log reports")
}

/// The failure for [`BrokerPhase::InOldMode`].
pub(super) fn describe_old_mode(id: NodeId) -> Failure {
    Failure::failed(format!("broker {id} runs in ZooKeeper mode after its restart"))
        .why("it was not stopped, or was started with its old file")
        .next("correct its service, or the commands in zk2kraft.toml; then run the same command again")
}

impl RollSituation {
    /// Checks that the machine of every broker was read, unless the roll can do without it.
    ///
    /// # Errors
    /// Why the first such machine can't be read.
    pub(crate) fn require_machines(&self) -> Result<(), Failure> {
        for (id, broker) in &self.brokers {
            let Some(failure) = broker.machine.failure() else { continue };
            if BrokerPhase::at_rest(self.goal, self.report_on(*id), &broker.machine) != BrokerPhase::Unreadable {
                continue;
            }
            let failure = describe_unreadable_broker(*id, failure, self.place_of(*id).is_alive());
            if self.goal.is_backwards() {
                return Err(failure.next(advise_on_leaving_behind(&[*id].into())));
            }
            return Err(failure);
        }
        Ok(())
    }

    /// The failure for [`BrokerPhase::Exited`].
    pub(super) fn describe_exit(&self, id: NodeId) -> Failure {
        let mut failure = Failure::failed(format!("broker {id} exited after its restart"));
        if let Some(state) = self.state_of(id) {
            let location = &state.location;
            failure = failure
                .why(state.journal.as_deref().unwrap_or("it has no process; its own log has the reason"))
                .next(format!("fix that, in {location} if it is about a setting, then run the same command again"));
        }
        failure = failure.next(advise_on_retirement(id));
        if self.goal.is_backwards() { failure } else { failure.next("or go back with `zk2kraft rollback`") }
    }

    /// Returns `Ok(failure)` if the roll may go on without brokers whose turn has failed, so that one broken machine
    /// can't keep all others from going back.
    ///
    /// # Errors
    /// `failure`, unless this is a rollback, these brokers serve no clients, and the operator has allowed leaving them
    /// behind.
    pub(super) fn allow_leaving_behind(&self, ids: &BTreeSet<NodeId>, failure: Failure) -> Result<Failure, Failure> {
        if awaits_operator(&failure) || !self.goal.is_backwards() || self.would_stop_any(ids) {
            return Err(failure);
        }
        if !ids.iter().all(|id| self.report_on(*id).may_be_left) {
            return Err(failure.next(advise_on_leaving_behind(ids)));
        }
        Ok(failure)
    }

    pub(super) fn advise_on_absent(&self, id: NodeId) -> NextStep {
        let is_running = self.state_of(id).is_some_and(|state| state.is_running && !state.has_failed);
        advise_on_absent_broker(id, is_running || self.place_of(id).is_alive())
    }

    fn list_absent(&self) -> Vec<NodeId> {
        let mut ids = self.list_turns(|turn| turn != OwnTurn::Abandoned);
        ids.retain(|id| !self.place_of(*id).may_have_clients());
        ids.into_iter().collect()
    }

    /// The reasons of a wait, with the next steps if it does not end.
    pub(super) fn explain_wait(&self, reasons: &[WaitReason]) -> Failure {
        let mut sentences: Vec<_> = reasons.iter().map(ToString::to_string).collect();
        if self.goal == RollGoal::Kraft {
            // This puts the sentences about one broker side by side.
            sentences.sort();
        }

        let mut failure = Failure::blocked(sentences.join("; "));
        for step in self.list_repairs(reasons) {
            if !failure.remedies().contains(&step) {
                failure = failure.next(step);
            }
        }
        let report = &self.cluster.report;
        failure = failure.with_codes(report.list_obstacle_codes()).next("run the same command again to go on");

        if !self.goal.is_backwards() {
            for id in report.select(RollBroker::has_worse_listener) {
                let flag = format_accept_flag(Code::ListenerChanged, [id]);
                failure = failure.next(format!("if its listeners are meant to be like that, go on with {flag}"));
            }
            return failure;
        }

        let flag = match self.cluster.list_out_of_sync() {
            ids if ids.is_empty() => format_accept_flag(Code::ReplicaOutOfSync, ['*']),
            ids => format_accept_flag(Code::ReplicaOutOfSync, ids),
        };
        failure = failure.next(format!("or go on without all replicas in sync, with {flag}"));
        for id in self.list_absent() {
            let flag = format_accept_flag(Code::BrokerLeftBehind, [id]);
            failure = failure.next_asking_for(
                AdvisedAct::LeaveBrokerBehind(id.0),
                format!("if broker {id} can't be returned, leave it behind, with {flag}"),
            );
        }
        failure
    }

    /// What the operator can do on the brokers' machines to end a wait.
    fn list_repairs(&self, reasons: &[WaitReason]) -> Vec<NextStep> {
        let awaits_machine = reasons.iter().any(|reason| matches!(reason, WaitReason::Unseen(_)));
        let mut steps = Vec::new();
        for (id, broker) in &self.brokers {
            if awaits_machine && let Some(failure) = broker.machine.failure() {
                steps.extend(failure.remedies().iter().cloned());
            }
            if !self.goal.is_backwards()
                && let Some(state) = broker.machine.state()
            {
                let advice = advise_on_replaced_file(state).or_else(|| advise_on_reverted_broker(*id, state));
                steps.extend(advice.map(NextStep::from));
            }
        }
        for id in self.list_absent() {
            if !self.goal.is_backwards()
                && let Some(state) = self.state_of(id)
                && let Some(fault) = &state.service_fault
            {
                steps.push(NextStep::from(format!("{fault:#}")));
            }
            steps.push(self.advise_on_absent(id));
        }
        steps
    }

    pub(super) fn describe_interruption(&self) -> Failure {
        match self.list_absent().as_slice() {
            [] => Failure::failed("interrupted")
                .next("run the same command again to go on; the cluster can stay like this for days"),
            absent => Failure::failed("interrupted")
                .why(format!("{} missing", name_brokers_with_verb(absent)))
                .next("run the same command again: it first starts the brokers that are down"),
        }
    }
}
