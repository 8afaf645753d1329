//! What the controllers' machines show, and the stage that follows from it.

use clap::ValueEnum;
use controller::StatusReport;
use controller::failure::Failure;
use futures::future::join_all;
use metadata_core::id::NodeId;
use metadata_core::record::ZkMigrationState;
use serde::Serialize;

use crate::hosts::{ControllerHost, ControllerState, DataDirState};
use crate::wording::FailureText as _;

/// A stage of a migration, in their order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum MigrationStage {
    /// Our controllers are installed and started. They only read
    Controllers,
    /// They copy the metadata, and take the brokers over
    Takeover,
    /// Each broker is restarted into KRaft mode, with the new release
    Brokers,
    /// ZooKeeper is no longer written to. This can't be undone
    Finalize,
    /// Kafka's own controllers take the place of ours
    HandOver,
    /// metadata.version is raised, and zk2kraft is removed
    Finish,
}

impl MigrationStage {
    pub(crate) const ALL: [Self; 6] =
        [Self::Controllers, Self::Takeover, Self::Brokers, Self::Finalize, Self::HandOver, Self::Finish];

    /// As on the command line.
    pub(crate) fn name(self) -> String {
        self.to_possible_value().map(|it| it.get_name().to_owned()).unwrap_or_default()
    }
}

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

    /// Whether its controller believes that it is the leader.
    pub(crate) fn leads(&self) -> bool {
        self.status().and_then(|it| it.quorum.as_ref()).is_some_and(|quorum| quorum.leader == Some(self.id.0))
    }
}

/// All controllers' machines, in the order of `zk2kraft.toml`.
pub(crate) struct MachineSurvey {
    pub(crate) machines: Vec<SurveyedMachine>,
}

fn is_copied(status: &StatusReport) -> bool {
    status.zookeeper_may_go || status.migration_state == ZkMigrationState::Migration
}

impl MachineSurvey {
    pub(crate) async fn take(hosts: &[ControllerHost<'_>]) -> Self {
        let look = async |it: &ControllerHost<'_>| SurveyedMachine {
            id: it.id,
            host: it.host().to_owned(),
            state: it.read_state().await,
        };
        Self { machines: join_all(hosts.iter().map(look)).await }
    }

    fn statuses(&self) -> impl Iterator<Item = &StatusReport> {
        self.machines.iter().filter_map(SurveyedMachine::status)
    }

    /// The status of the leader with the newest epoch.
    pub(crate) fn leader(&self) -> Option<&StatusReport> {
        self.machines
            .iter()
            .filter(|it| it.leads())
            .filter_map(SurveyedMachine::status)
            .max_by_key(|it| it.quorum.as_ref().map(|it| it.epoch))
    }

    /// The leader's status, or else that with the longest log.
    pub(crate) fn newest_status(&self) -> Option<&StatusReport> {
        self.leader().or_else(|| self.statuses().max_by_key(|it| it.log_end_offset))
    }

    pub(crate) fn count_data_dirs(&self, is_meant: impl Fn(DataDirState) -> bool) -> usize {
        self.machines.iter().filter_map(SurveyedMachine::data_dir).filter(|it| is_meant(*it)).count()
    }

    pub(crate) fn is_any_handed_over(&self) -> bool {
        self.count_data_dirs(DataDirState::is_handed_over) > 0
    }

    pub(crate) fn has_log_of_ours(&self) -> bool {
        self.count_data_dirs(|it| it == DataDirState::Ours) > 0
    }

    /// Whether a controller that answers shows that brokers depend on ours.
    pub(crate) fn is_in_charge(&self) -> bool {
        self.statuses().any(|it| is_copied(it) || it.taking_over)
    }

    /// Whether every controller runs, and follows one leader.
    pub(crate) fn is_quorum_complete(&self) -> bool {
        let is_in_step = self
            .leader()
            .and_then(|it| it.quorum.as_ref())
            .is_some_and(|quorum| quorum.describe_silent_members().is_empty());
        is_in_step
            && self.machines.iter().all(|it| it.status().is_some() && it.data_dir() != Some(DataDirState::RolledBack))
    }

    /// Whether there is still a way back; `None` if that is not known, because no controller leads that may have a log.
    pub(crate) fn can_be_undone(&self) -> Option<bool> {
        if self.is_any_handed_over() || self.statuses().any(|it| it.zookeeper_may_go) {
            return Some(false);
        }
        let is_untouched = self.count_data_dirs(|it| it != DataDirState::Ours) == self.machines.len();
        (is_untouched || self.leader().is_some()).then_some(true)
    }

    /// The first stage that is not known to be done; `None` if all are.
    pub(crate) fn stage(&self) -> Option<MigrationStage> {
        use DataDirState::{KafkaInCharge, KafkaStarted};
        if self.is_any_handed_over() {
            let is_clean = |it: &SurveyedMachine| {
                it.state
                    .as_ref()
                    .is_ok_and(|it| it.data_dir == KafkaInCharge && !it.has_program && !it.has_files_set_aside)
            };
            let are_all_started =
                self.count_data_dirs(|it| matches!(it, KafkaStarted | KafkaInCharge)) == self.machines.len();
            return match are_all_started && self.count_data_dirs(|it| it == KafkaInCharge) > 0 {
                true if self.machines.iter().all(is_clean) => None,
                true => Some(MigrationStage::Finish),
                false => Some(MigrationStage::HandOver),
            };
        }
        Some(match self.newest_status() {
            Some(status) if status.zookeeper_may_go => MigrationStage::HandOver,
            Some(status) if status.taking_over => MigrationStage::Takeover,
            Some(status) if is_copied(status) && status.modes.are_all_back() => MigrationStage::Finalize,
            Some(status) if is_copied(status) => MigrationStage::Brokers,
            _ if self.is_quorum_complete() => MigrationStage::Takeover,
            _ => MigrationStage::Controllers,
        })
    }

    /// # Errors
    /// A machine can't be reached or used.
    pub(crate) fn require_all_machines(&self) -> Result<(), Failure> {
        let failures: Vec<_> = self.machines.iter().filter_map(|it| it.state.as_ref().err()).collect();
        if failures.is_empty() {
            return Ok(());
        }
        let failure = Failure::failed("not every controller's machine can be used")
            .whys(failures.iter().map(ToString::to_string));
        Err(failures.iter().flat_map(|it| it.steps()).fold(failure, Failure::next))
    }
}

#[cfg(test)]
pub(super) mod tests {
    use controller::BrokerModes;

    use super::*;

    /// A machine for each letter. In upper case its controller runs, and `L` leads; with it `change` is applied to their status.
    pub(in crate::migrate) fn survey(letters: &str, change: impl Fn(&mut StatusReport)) -> MachineSurvey {
        use DataDirState::{Absent, HandedOver, KafkaInCharge, KafkaStarted, KafkaStopped, Ours, RolledBack};
        let leader = letters.find('L').map(|at| 3000 + i32::try_from(at).unwrap());
        let machine = |(id, letter): (i32, char)| {
            let data_dir = match letter {
                '-' | '?' => Absent,
                'r' => RolledBack,
                'h' => HandedOver,
                'd' => KafkaStopped,
                's' => KafkaStarted,
                'k' | '.' => KafkaInCharge,
                _ => Ours,
            };
            let quorum =
                serde_json::json!({ "leader": leader, "epoch": 1, "voter": true, "majority": true, "members": [] });
            let mut status =
                StatusReport { quorum: serde_json::from_value(quorum).unwrap(), ..StatusReport::default() };
            change(&mut status);
            let status = letter.is_ascii_uppercase().then(|| Box::new(status));
            let state = ControllerState {
                data_dir,
                has_program: letter != '.',
                has_files_set_aside: false,
                has_failed: false,
                status,
            };
            let state = if letter == '?' { Err(Failure::failed("no route")) } else { Ok(state) };
            SurveyedMachine { id: NodeId(id), host: format!("c{}", id - 2999), state }
        };
        MachineSurvey { machines: (3000..).zip(letters.chars()).map(machine).collect() }
    }

    pub(in crate::migrate) fn copy(status: &mut StatusReport, in_kraft_mode: &[i32], remaining: &[i32]) {
        status.migration_state = ZkMigrationState::Migration;
        status.modes =
            BrokerModes { in_kraft_mode: in_kraft_mode.to_vec(), remaining: remaining.to_vec(), fenced: Vec::new() };
    }

    #[test]
    fn a_stage_is_done_only_if_the_machines_show_it() {
        use MigrationStage::{Brokers, Controllers, Finalize, Finish, HandOver, Takeover};
        type Change = fn(&mut StatusReport);
        let (waiting, half_way, rolled): (Change, Change, Change) =
            (|_| {}, |it| copy(it, &[1], &[2]), |it| copy(it, &[1, 2], &[]));
        let on_trial: Change = |it| {
            copy(it, &[], &[1]);
            it.taking_over = true;
        };
        let finalized: Change = |it| it.zookeeper_may_go = true;
        for (letters, change, stage, can_be_undone) in [
            ("---", waiting, Some(Controllers), Some(true)),
            ("--?", waiting, Some(Controllers), None),
            ("rrr", waiting, Some(Controllers), Some(true)),
            ("ooo", waiting, Some(Controllers), None),
            ("LFo", waiting, Some(Controllers), Some(true)),
            ("LFF", waiting, Some(Takeover), Some(true)),
            ("LFF", on_trial, Some(Takeover), Some(true)),
            ("L?F", half_way, Some(Brokers), Some(true)),
            ("Foo", half_way, Some(Brokers), None),
            ("LFF", rolled, Some(Finalize), Some(true)),
            ("Foo", finalized, Some(HandOver), Some(false)),
            ("hoo", waiting, Some(HandOver), Some(false)),
            ("sss", waiting, Some(HandOver), Some(false)),
            ("kkh", waiting, Some(HandOver), Some(false)),
            ("ddd", waiting, Some(HandOver), Some(false)),
            ("kk-", waiting, Some(HandOver), Some(false)),
            ("..?", waiting, Some(HandOver), Some(false)),
            ("kks", waiting, Some(Finish), Some(false)),
            ("..k", waiting, Some(Finish), Some(false)),
            ("...", waiting, None, Some(false)),
        ] {
            let survey = survey(letters, change);
            assert_eq!((survey.stage(), survey.can_be_undone()), (stage, can_be_undone), "{letters}");
        }
    }
}
