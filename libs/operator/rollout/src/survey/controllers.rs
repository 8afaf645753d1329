//! What the controllers' machines show. Pure.

use std::collections::BTreeMap;

use control_protocol::{MemberReport, ProgramBuild, StatusReport};
use diagnostics::Failure;
use metadata_core::id::NodeId;
use metadata_core::message_code::MessageCode;
use metadata_core::record::ZkMigrationState;

use crate::port::{ControllerState, DataDirState};
use crate::wording::refuse_all;

/// One controller's machine.
pub(crate) struct SurveyedMachine {
    pub(crate) id: NodeId,
    pub(crate) host: String,
    pub(crate) state: Result<ControllerState, Failure>,
}

impl SurveyedMachine {
    pub(crate) fn data_dir(&self) -> Option<DataDirState> {
        self.state.as_ref().ok().map(|state| state.data_dir)
    }

    pub(crate) fn status(&self) -> Option<&StatusReport> {
        self.state.as_ref().ok()?.status.as_deref()
    }

    pub(crate) fn build(&self) -> Option<&ProgramBuild> {
        self.state.as_ref().ok()?.build.as_ref()
    }

    /// Whether its program is older than this one, or its controller was started before that program was replaced.
    pub(crate) fn has_older_build(&self) -> bool {
        let is_older = |build: &ProgramBuild| ProgramBuild::own().is_newer_than(build);
        self.build().is_some_and(is_older)
            || self.status().is_some_and(|status| status.build.as_ref().is_none_or(is_older))
    }

    pub(crate) fn has_kept_files(&self) -> bool {
        self.state.as_ref().is_ok_and(|state| state.has_kept_files)
    }

    pub(crate) fn is_silent(&self) -> bool {
        self.state.as_ref().is_ok_and(|state| state.is_silent)
    }

    /// Whether its controller believes that it is the leader.
    pub(crate) fn leads(&self) -> bool {
        self.status().and_then(|status| status.quorum.as_ref()).is_some_and(|quorum| quorum.leader == Some(self.id.0))
    }
}

/// All controllers' machines, in the order of `zk2kraft.toml`.
pub struct ControllerSurvey {
    pub(crate) machines: Vec<SurveyedMachine>,
}

/// Whether this controller's log has the complete copy of ZooKeeper's metadata.
fn has_complete_copy(status: &StatusReport) -> bool {
    status.finalized || status.migration_state == ZkMigrationState::Migration
}

impl ControllerSurvey {
    /// The machines that have answered.
    pub(crate) fn reachable(&self) -> Vec<&SurveyedMachine> {
        self.select(|_| true)
    }

    /// The machines that have answered, and whose state satisfies `predicate`.
    pub(crate) fn select(&self, predicate: impl Fn(&ControllerState) -> bool) -> Vec<&SurveyedMachine> {
        self.machines.iter().filter(|machine| machine.state.as_ref().is_ok_and(&predicate)).collect()
    }

    /// Whether more than half of all machines have answered with a data directory that satisfies `predicate`.
    pub(crate) fn has_majority(&self, predicate: impl Fn(DataDirState) -> bool) -> bool {
        2 * self.count_data_dirs(predicate) > self.machines.len()
    }

    /// Call this if ZooKeeper shows no migration. If most machines have no log either, a controller that believes in a
    /// migration has missed a rollback, and its log is marked as outdated.
    pub(super) fn mark_outdated_logs(&mut self) {
        let are_most_logs_gone =
            self.has_majority(|dir| matches!(dir, DataDirState::Absent | DataDirState::RolledBack));
        if self.is_finalized() || !are_most_logs_gone {
            return;
        }

        for state in self.machines.iter_mut().filter_map(|machine| machine.state.as_mut().ok()) {
            if state.status.take_if(|status| has_complete_copy(status) || status.taking_over).is_some() {
                state.data_dir = DataDirState::Outdated;
            }
        }
    }

    pub(crate) fn is_finalized(&self) -> bool {
        self.can_be_undone() == Some(false)
    }

    /// Whether the takeover is over, and has succeeded.
    pub(crate) fn has_taken_over(&self) -> bool {
        self.is_finalized()
            || self.newest_status().is_some_and(|status| has_complete_copy(status) && !status.taking_over)
    }

    fn statuses(&self) -> impl Iterator<Item = &StatusReport> {
        self.machines.iter().filter_map(SurveyedMachine::status)
    }

    /// The status of the leader with the newest epoch.
    pub(crate) fn leader(&self) -> Option<&StatusReport> {
        self.machines
            .iter()
            .filter(|machine| machine.leads())
            .filter_map(SurveyedMachine::status)
            .max_by_key(|status| status.quorum.as_ref().map(|quorum| quorum.epoch))
    }

    /// The leader's status, or else the status of the controller with the longest log.
    pub fn newest_status(&self) -> Option<&StatusReport> {
        self.leader().or_else(|| self.statuses().max_by_key(|status| status.log_end_offset))
    }

    pub(crate) fn count_data_dirs(&self, predicate: impl Fn(DataDirState) -> bool) -> usize {
        self.machines.iter().filter_map(SurveyedMachine::data_dir).filter(|dir| predicate(*dir)).count()
    }

    /// Whether any directory was handed over to Kafka's controller.
    pub fn is_any_handed_over(&self) -> bool {
        self.count_data_dirs(DataDirState::is_handed_over) > 0
    }

    pub(crate) fn has_log_of_ours(&self) -> bool {
        self.count_data_dirs(|dir| dir == DataDirState::Ours) > 0
    }

    /// Whether brokers depend on our controllers, according to the newest status.
    pub fn is_in_charge(&self) -> bool {
        self.newest_status().is_some_and(|status| has_complete_copy(status) || status.taking_over)
    }

    /// The build on each machine that has our program, by the machine's name.
    pub fn list_builds(&self) -> BTreeMap<&str, &ProgramBuild> {
        self.machines.iter().filter_map(|machine| Some((machine.host.as_str(), machine.build()?))).collect()
    }

    /// Checks that this program understands the controllers. If it does not, everything that it would say of them could be wrong.
    ///
    /// # Errors
    /// A machine has a newer build, or a controller's answer can't be read.
    pub fn refuse_unknown_builds(&self) -> Result<(), Failure> {
        let failures = self.machines.iter().filter_map(|machine| machine.state.as_ref().err());
        if let Some(too_old) = failures.clone().find(|failure| failure.has_code(MessageCode::ProgramTooOld)) {
            return Err(too_old.clone());
        }
        // One such controller is like a machine that is down, and must not prevent a rollback.
        let unreadable = Vec::from_iter(failures.filter(|failure| failure.has_code(MessageCode::AnswerUnreadable)));
        match unreadable.first() {
            Some(failure) if !self.has_majority(|_| true) => Err((*failure).clone()),
            _ => Ok(()),
        }
    }

    /// Whether the leader counts this controller's vote.
    pub(crate) fn is_voter(&self, id: NodeId) -> bool {
        self.find_member(id).is_some_and(|member| member.voter)
    }

    /// What the leader knows of a controller, if that is in its quorum.
    pub(crate) fn find_member(&self, id: NodeId) -> Option<&MemberReport> {
        self.leader()?.quorum.as_ref()?.members.iter().find(|member| member.id == id.0)
    }

    /// Whether the leader hears from every controller, and counts its vote.
    pub(crate) fn is_in_step(&self) -> bool {
        self.leader().and_then(|status| status.quorum.as_ref()).is_some_and(|quorum| {
            quorum.describe_silent_members().is_empty() && self.machines.iter().all(|machine| self.is_voter(machine.id))
        })
    }

    /// Whether every controller runs, and follows one leader.
    pub(crate) fn is_quorum_complete(&self) -> bool {
        let runs = |machine: &SurveyedMachine| {
            machine.status().is_some() && machine.data_dir() != Some(DataDirState::RolledBack)
        };
        self.is_in_step() && self.machines.iter().all(runs)
    }

    /// Whether a rollback is still possible; `None` if that is unknown, because a log may exist but no controller
    /// leads.
    pub fn can_be_undone(&self) -> Option<bool> {
        if self.is_any_handed_over() || self.statuses().any(|status| status.finalized) {
            return Some(false);
        }
        let is_untouched = self.count_data_dirs(|dir| dir != DataDirState::Ours) == self.machines.len();
        if is_untouched || self.leader().is_some() { Some(true) } else { None }
    }

    /// Each machine with its state, on one line.
    pub(crate) fn describe_machines(&self) -> String {
        let describe = |machine: &SurveyedMachine| {
            let state = match machine.data_dir() {
                None => " (unknown)",
                Some(_) if machine.leads() => " (leads)",
                Some(_) if machine.status().is_some() => "",
                Some(DataDirState::Absent) if self.is_in_charge() || self.is_any_handed_over() => " (NO LOG)",
                Some(DataDirState::Absent) => " (not installed)",
                Some(DataDirState::Ours) if machine.is_silent() => " (DOES NOT ANSWER)",
                Some(DataDirState::Ours) => " (DOWN)",
                Some(DataDirState::RolledBack) => " (rolled back)",
                Some(DataDirState::Outdated) => " (MISSED THE ROLLBACK)",
                Some(DataDirState::HandedOver) => " (Kafka is NOT STARTED)",
                Some(DataDirState::KafkaStopped) => " (Kafka is DOWN)",
                Some(DataDirState::KafkaStarted) => " (Kafka knows no leader)",
                Some(DataDirState::KafkaInCharge) => "",
            };
            format!("{}{state}", machine.host)
        };
        self.machines.iter().map(describe).collect::<Vec<_>>().join(", ")
    }

    /// Checks that every controller's machine has answered.
    ///
    /// # Errors
    /// A machine can't be reached or used.
    pub(crate) fn require_all_machines(&self) -> Result<(), Failure> {
        let failures = self.machines.iter().filter_map(|machine| machine.state.as_ref().err());
        refuse_all(Failure::failed("not every controller's machine can be used"), failures).map_err(|failure| {
            failure.next("if one is gone for good, give its name to a new machine, then run the same command again")
        })
    }
}
