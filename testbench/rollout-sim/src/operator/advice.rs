//! How the operator reads a failure. Nothing is repaired that it does not name, and no command is typed that it does
//! not advise.

use diagnostics::{AdvisedAct, Failure, OperatorAction};
use rollout::broker_file::ConfigFile;

use super::TypedCommand;
use crate::mishaps::KRAFT_ONLY_LINE;
use crate::world::{BROKER_IDS, CONTROLLER_IDS, MachineFault, SimController, SimWorld};

/// A next step that takes another command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FollowedAdvice {
    Retirement,
    LeavingBehind,
    LostLog,
    CancelledRollback,
    RollbackFirst,
    ControllersFirst,
    NoWayBack,
}

impl FollowedAdvice {
    pub(crate) const ALL: [Self; 7] = [
        Self::LeavingBehind,
        Self::Retirement,
        Self::LostLog,
        Self::CancelledRollback,
        Self::RollbackFirst,
        Self::ControllersFirst,
        Self::NoWayBack,
    ];
}

/// All that the operator takes from a failure. None of it depends on the wording of zk2kraft's messages.
pub(super) struct ReadAdvice {
    acts: Vec<AdvisedAct>,
    actions: Vec<OperatorAction>,
    faults: Vec<MachineFault>,
}

impl ReadAdvice {
    pub(super) fn of(failure: &Failure) -> Self {
        let steps = failure.remedies();
        Self {
            acts: steps.iter().flat_map(|step| step.acts()).cloned().collect(),
            actions: steps.iter().filter_map(|step| step.action.clone()).collect(),
            faults: MachineFault::list_quoted_in(failure),
        }
    }

    fn asks_for(&self, act: &AdvisedAct) -> bool {
        self.acts.contains(act)
    }

    /// Whether the next attempt only makes sense after a broker's restart, or after the end of its permit.
    pub(super) fn asks_for_patience(&self) -> bool {
        self.actions.contains(&OperatorAction::AwaitBroker)
    }

    /// Does what the failure asks for on the machines.
    pub(super) fn repair(&self, world: &mut SimWorld) {
        self.repair_controllers(world);
        for id in BROKER_IDS {
            self.repair_broker(id, world);
        }
    }

    fn repair_controllers(&self, world: &mut SimWorld) {
        for id in CONTROLLER_IDS {
            let is_unreachable = self.faults.contains(&MachineFault::Unreachable(id));
            if is_unreachable && world.quorum.machines[&id].is_dead {
                world.quorum.machines.insert(id, SimController::EMPTY);
            }
            if is_unreachable || self.asks_for(&AdvisedAct::StartMachines) {
                world.boot(id);
            }
        }
        let logs = CONTROLLER_IDS.iter().filter(|id| world.quorum.has_log(**id)).count();
        let has_majority = 2 * logs > CONTROLLER_IDS.len();
        if self.asks_for(&AdvisedAct::SetLogsAside) && !has_majority {
            for machine in world.quorum.machines.values_mut().filter(|machine| !machine.is_off) {
                machine.set_log_aside();
            }
        }
    }

    fn repair_broker(&self, id: i32, world: &mut SimWorld) {
        let is_to_be_brought_back = self.asks_for(&AdvisedAct::BringBrokerBack(id));
        let is_to_be_started = is_to_be_brought_back || self.asks_for(&AdvisedAct::StartBrokers);
        if is_to_be_started || self.faults.contains(&MachineFault::Unreachable(id)) {
            world.boot(id);
        }
        let Some(broker) = world.brokers.get_mut(&id) else { return };
        broker.is_disk_full &= !self.faults.contains(&MachineFault::DiskFull(id));
        broker.has_replicas &= !(broker.is_dead && self.asks_for(&AdvisedAct::MoveReplicas(id)));
        broker.registration.take_if(|_| self.asks_for(&AdvisedAct::UnregisterBroker(id)));
        if broker.is_switching() {
            return;
        }

        broker.has_new_release |=
            self.faults.contains(&MachineFault::DropInLost(id)) && broker.state.unused_file.is_some();
        for act in &self.acts {
            match act {
                AdvisedAct::RepeatEdits { location, keys } if *location == broker.state.location => {
                    for key in keys {
                        broker.append_line(&format!("{key}=1"));
                    }
                }
                AdvisedAct::UndoEdits { location } if *location == broker.state.location => {
                    let text = String::from_utf8_lossy(&broker.state.file.to_bytes()).replace(KRAFT_ONLY_LINE, "");
                    broker.state.file = ConfigFile::new(text);
                }
                _ => {}
            }
        }
        broker.is_shut_out &= !is_to_be_brought_back;
        if is_to_be_started {
            broker.start();
        }
    }

    /// The other command that the failure advises, if there is one for the operator's situation. Of two, one who
    /// `is_bold` takes the second.
    pub(super) fn find_command(&self, world: &SimWorld, is_bold: bool) -> Option<(FollowedAdvice, TypedCommand)> {
        let dead = BROKER_IDS.into_iter().find(|id| world.brokers[id].is_dead);
        let to_retire = dead.filter(|id| self.asks_for(&AdvisedAct::RetireBroker(*id)));
        let has_stranded_brokers = self.asks_for(&AdvisedAct::ReturnStrandedBrokers) && world.accepts_pauses;
        let is_stuck = has_stranded_brokers || dead.is_some_and(|id| self.asks_for(&AdvisedAct::LeaveBrokerBehind(id)));
        let log_replacement = self.acts.iter().find_map(|act| match *act {
            AdvisedAct::ReplaceLog { controller, cancels_rollback } => {
                Some(TypedCommand::ReplaceLog { id: controller, cancels_rollback })
            }
            _ => None,
        });
        Some(match (to_retire, log_replacement) {
            _ if self.actions.contains(&OperatorAction::Migrate) => {
                (FollowedAdvice::NoWayBack, TypedCommand::TO_THE_END)
            }
            _ if self.actions.contains(&OperatorAction::CancelRollback) && is_bold => {
                (FollowedAdvice::CancelledRollback, TypedCommand::CancelRollback)
            }
            _ if is_bold && is_stuck => (FollowedAdvice::LeavingBehind, TypedCommand::RollbackDespiteBrokers),
            (Some(id), _) => (FollowedAdvice::Retirement, TypedCommand::Retire(id)),
            (_, Some(command)) => (FollowedAdvice::LostLog, command),
            _ if self.actions.contains(&OperatorAction::RollBack) || self.asks_for(&AdvisedAct::BeginAnew) => {
                (FollowedAdvice::RollbackFirst, TypedCommand::Rollback)
            }
            _ if self.asks_for(&AdvisedAct::StartControllers) => {
                (FollowedAdvice::ControllersFirst, TypedCommand::StartControllers)
            }
            _ => return None,
        })
    }
}
