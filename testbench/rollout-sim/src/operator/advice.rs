//! How the operator reads a failure. Nothing is repaired that it does not name, and no command is typed that it does
//! not advise.

use diagnostics::{Failure, OperatorAction};
use rollout::broker_file::ConfigFile;

use super::TypedCommand;
use crate::mishaps::KRAFT_ONLY_LINE;
use crate::world::{BROKER_IDS, CONTROLLER_IDS, SimController, SimWorld, name_host};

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

/// Does what the failure asks for on the machines.
pub(super) fn repair(failure: &Failure, world: &mut SimWorld) {
    let text = format!("{failure:#}");
    for id in CONTROLLER_IDS {
        let is_named = text.contains(&name_host(id));
        if is_named && world.quorum.machines[&id].is_dead {
            world.quorum.machines.insert(id, SimController::EMPTY);
        }
        if is_named || text.contains("start the machines that are down") {
            world.boot(id);
        }
    }
    let has_majority = 2 * CONTROLLER_IDS.iter().filter(|id| world.quorum.has_log(**id)).count() > CONTROLLER_IDS.len();
    if text.contains("move their data directories aside") && !has_majority {
        for machine in world.quorum.machines.values_mut().filter(|machine| !machine.is_off) {
            machine.set_log_aside();
        }
    }
    for id in BROKER_IDS {
        let says = |words: &str| text.contains(&words.replace("ID", &id.to_string()));
        let is_to_be_started = ["start broker ID", "start each broker", "start a broker"].into_iter().any(says);
        if is_to_be_started || says("bID can't be reached") {
            world.boot(id);
        }
        let Some(broker) = world.brokers.get_mut(&id) else { continue };
        broker.is_disk_full &= !says("bID:/file: no space left");
        broker.has_replicas &= !(broker.is_dead && says("broker ID") && says("move its replicas"));
        broker.registration.take_if(|_| says("unregister --id ID"));
        if broker.is_switching() {
            continue;
        }
        broker.has_new_release |= says("put back the drop-in for bID:/file") && broker.state.unused_file.is_some();
        if says("make the same edit in bID:/file") {
            for key in broker.edits.clone().iter().filter(|key| says(key)) {
                broker.append_line(&format!("{key}=1"));
            }
        }
        if says("put back the line that bID:/copies/server.properties has") {
            broker.state.file =
                ConfigFile::new(String::from_utf8_lossy(&broker.state.file.to_bytes()).replace(KRAFT_ONLY_LINE, ""));
        }
        broker.is_shut_out &= !says("start broker ID, or read in its log why it stays out");
        if is_to_be_started {
            broker.start();
        }
    }
}

/// The other command that the failure advises, if there is one for the operator's situation. Of two, one who `is_bold`
/// takes the second.
pub(super) fn find_command(
    failure: &Failure,
    world: &SimWorld,
    is_bold: bool,
) -> Option<(FollowedAdvice, TypedCommand)> {
    let text = format!("{failure:#}");
    let advises = |action| failure.remedies().iter().any(|remedy| remedy.action.as_ref() == Some(&action));
    let dead = BROKER_IDS
        .into_iter()
        .find(|id| world.brokers[id].is_dead && text.contains(&format!("`zk2kraft retire --broker {id}`")));
    let names_dead_broker =
        BROKER_IDS.iter().any(|id| world.brokers[id].is_dead && text.contains(&format!("broker {id}")));
    let has_stranded_brokers = text.contains("if you are sure that they have no controllers") && world.accepts_pauses;
    let is_stuck = text.contains("BROKER_LEFT_BEHIND") && (names_dead_broker || has_stranded_brokers);
    let lost = CONTROLLER_IDS.into_iter().find(|id| text.contains(&format!("--lost-log {id}")));
    Some(match (dead, lost) {
        _ if advises(OperatorAction::Migrate) => (FollowedAdvice::NoWayBack, TypedCommand::TO_THE_END),
        _ if advises(OperatorAction::CancelRollback) && is_bold => {
            (FollowedAdvice::CancelledRollback, TypedCommand::CancelRollback)
        }
        _ if is_bold && is_stuck => (FollowedAdvice::LeavingBehind, TypedCommand::RollbackDespiteBrokers),
        (Some(id), _) => (FollowedAdvice::Retirement, TypedCommand::Retire(id)),
        (_, Some(id)) => {
            let cancels_rollback = text.contains("--cancel-rollback --lost-log");
            (FollowedAdvice::LostLog, TypedCommand::ReplaceLog { id, cancels_rollback })
        }
        _ if advises(OperatorAction::RollBack) || text.contains("`zk2kraft rollback` re") => {
            (FollowedAdvice::RollbackFirst, TypedCommand::Rollback)
        }
        _ if text.contains("`zk2kraft migrate --until controllers`") => {
            (FollowedAdvice::ControllersFirst, TypedCommand::StartControllers)
        }
        _ => return None,
    })
}
