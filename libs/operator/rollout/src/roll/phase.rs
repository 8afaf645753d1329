//! The one state of a broker during a roll. It does no IO. `docs/design/rollout.md` has the phases as a table.

use std::time::Duration;

use control_protocol::roll::RollPlace;
use diagnostics::Failure;
use tokio::time::Instant;

use super::RollGoal;
use crate::broker_file::derive_returned_file;
use crate::port::BrokerState;

/// A start command may return before there is a process.
const LAUNCH_TIMEOUT: Duration = Duration::from_secs(60);
/// If a broker is in `/brokers/ids` this long after its launch, the znode belongs to its new process. By default
/// ZooKeeper ends the old process's session after at most 40 s.
pub(crate) const SESSION_ENDS_WITHIN: Duration = Duration::from_secs(90);
/// Another run's process that has not registered after this time counts as stuck. It may be restarted, because the
/// operator may have repaired its file.
const REGISTERS_WITHIN: Duration = Duration::from_secs(90);

/// Who has a permit for a broker. A permit is open until the broker has registered again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum OpenPermit {
    Own,
    Foreign,
}

/// What the controller in charge says of one broker, and what the operator has accepted about it.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct BrokerReport {
    pub(super) place: RollPlace,
    pub(super) permit: Option<OpenPermit>,
    /// Whether it is out of sync, and that is not accepted.
    pub(super) is_lagging: bool,
    /// Whether this is a rollback that may go on without it.
    pub(super) may_be_left: bool,
}

/// What a roll knows of a broker's machine.
#[derive(Debug, Clone, Default)]
pub(super) struct WatchedMachine {
    /// `None` before the first reading, and after a launch.
    pub(super) reading: Option<Result<BrokerState, Failure>>,
    pub(super) age: ReadingAge,
    /// When [`has_unregistered_process`] was first seen to be true.
    pub(super) starting_since: Option<Instant>,
}

/// How a machine's reading relates to the latest poll of the cluster.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum ReadingAge {
    #[default]
    AfterPoll,
    BeforePoll,
    /// At the poll before, another run had a permit for this broker, so anything may have changed.
    BeforeForeignTurn,
}

impl WatchedMachine {
    pub(super) fn state(&self) -> Option<&BrokerState> {
        self.reading.as_ref()?.as_ref().ok()
    }

    pub(super) fn failure(&self) -> Option<&Failure> {
        self.reading.as_ref()?.as_ref().err()
    }
}

/// What this run has done with a broker.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum OwnTurn {
    #[default]
    NotTaken,
    /// Its switch was ordered, and has not answered.
    Ordered,
    Launched(Instant),
    /// It is back, and its machine has not been read since.
    Back,
    /// It is back, and its machine was read while it served in KRaft mode.
    Inspected,
    /// Its turn has failed, and the rollback goes on without it.
    Abandoned,
}

impl OwnTurn {
    pub(super) fn is_open(self) -> bool {
        matches!(self, Self::Ordered | Self::Launched(_))
    }

    pub(super) fn is_completed(self) -> bool {
        matches!(self, Self::Back | Self::Inspected)
    }
}

/// Where a broker is on its way to the goal of a roll.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum BrokerPhase {
    /// It runs as the goal asks.
    Done,
    /// No roll with this goal has touched it, and none has to.
    Untouched,
    /// Another run has a permit for it, or a switch is running on its machine.
    Switching,
    /// It was launched, and the cluster does not know the new process yet. If the old one was killed, the broker even
    /// seems to be in sync until that session ends.
    Starting,
    /// Waiting is enough: its process should register by itself, or it has exited and its session is about to end.
    Rejoining,
    /// It has registered in its new mode, and is not known to be in sync.
    CatchingUp,
    /// It may have clients, so it must wait for its turn.
    Due,
    /// It is down, and the roll can start it.
    Down,
    /// Its process is not in the cluster, and will not join it without a restart.
    Stranded,
    /// It is not in the cluster, and the roll can't change that.
    Absent,
    /// This run has launched it, and it has no process.
    Exited,
    /// This run has launched it for KRaft mode, and it has come back in ZooKeeper mode.
    InOldMode,
    /// The roll needs its machine, and can't read it.
    Unreadable,
    /// A rollback goes on without it.
    LeftBehind,
}

impl BrokerPhase {
    pub(super) fn of(
        goal: RollGoal,
        report: BrokerReport,
        machine: &WatchedMachine,
        turn: OwnTurn,
        now: Instant,
    ) -> Self {
        let is_launch_older_than = |time: Duration| matches!(turn, OwnTurn::Launched(at) if now > at + time);
        // An unreadable machine does not show an exit, because the broker may be running.
        if turn.is_open()
            && let Some(state) = machine.state()
        {
            let is_missing = !state.is_running && !report.place.may_have_clients();
            if state.has_failed || is_missing && is_launch_older_than(LAUNCH_TIMEOUT) {
                return Self::Exited;
            }
        }
        if is_being_switched(report, machine) {
            return Self::Switching;
        }
        if turn == OwnTurn::Abandoned {
            return Self::LeftBehind;
        }

        if turn.is_open() {
            let is_in_old_mode = goal == RollGoal::Kraft && report.place.is_on_zookeeper();
            if is_in_old_mode && is_launch_older_than(SESSION_ENDS_WITHIN) {
                return Self::InOldMode;
            }
            let has_registered = if goal == RollGoal::Kraft {
                report.place.is_migrated()
            } else {
                report.place.is_on_zookeeper() && report.permit.is_none()
            };
            return if has_registered { Self::CatchingUp } else { Self::Starting };
        }

        let may_still_register = machine.starting_since.is_none_or(|since| now < since + REGISTERS_WITHIN);
        if may_still_register && has_unregistered_process(goal, report, machine) {
            return Self::Starting;
        }
        Self::at_rest(goal, report, machine)
    }

    /// The phase if no restart were under way, which shows what a roll still has to do with the broker.
    pub(super) fn at_rest(goal: RollGoal, report: BrokerReport, machine: &WatchedMachine) -> Self {
        let phase = match goal {
            RollGoal::Kraft => Self::towards_kraft(report, machine),
            RollGoal::Migration | RollGoal::ZooKeeper | RollGoal::Plain => {
                Self::towards_zookeeper(goal, report, machine)
            }
        };
        if phase == Self::Done && report.is_lagging { Self::CatchingUp } else { phase }
    }

    fn towards_kraft(report: BrokerReport, machine: &WatchedMachine) -> Self {
        let is_running = machine.state().is_some_and(|state| state.is_running && !state.has_failed);
        match report.place {
            RollPlace::OnZooKeeper | RollPlace::FencedOnZooKeeper => Self::Due,
            RollPlace::Down => Self::Down,
            RollPlace::InKraftMode if machine.state().is_none() => Self::Unreadable,
            RollPlace::InKraftMode => Self::Done,
            RollPlace::FencedInKraftMode if is_running => Self::Rejoining,
            RollPlace::FencedInKraftMode | RollPlace::Away | RollPlace::NotRegistered | RollPlace::Unknown => {
                Self::Absent
            }
        }
    }

    /// For the three goals after which the brokers run in ZooKeeper mode.
    fn towards_zookeeper(goal: RollGoal, report: BrokerReport, machine: &WatchedMachine) -> Self {
        let Some(state) = machine.state() else {
            if goal == RollGoal::ZooKeeper && report.place.is_on_zookeeper() {
                return Self::Untouched;
            }
            return if report.may_be_left { Self::LeftBehind } else { Self::Unreadable };
        };
        let may_have_clients = report.place.may_have_clients();
        if report.may_be_left && !may_have_clients && !can_be_switched_back(goal, state) {
            return Self::LeftBehind;
        }

        // `is_due`: the broker still has to be switched. `is_begun`: a roll has left traces that concern this goal.
        let (is_due, is_begun) = match goal {
            // Another operator has taken it to KRaft mode since this roll was planned.
            RollGoal::Migration if state.file.is_for_kraft_mode() => (false, false),
            RollGoal::Migration => (!state.file.has_migration_settings(), state.file.has_migration_block()),
            RollGoal::Plain => (state.file.has_migration_block(), state.has_original_file),
            RollGoal::ZooKeeper | RollGoal::Kraft => (
                state.is_switched() || report.place == RollPlace::InKraftMode,
                state.zookeeper_file.is_some() || report.place == RollPlace::FencedInKraftMode,
            ),
        };
        if !is_due && !is_begun {
            return Self::Untouched;
        }

        // This applies even if no process was found. The process may have been overlooked, and a broker that serves
        // must not be stopped out of turn.
        if is_due && may_have_clients {
            return Self::Due;
        }
        if may_have_clients {
            let is_back = state.is_running && report.permit.is_none();
            return if is_back { Self::Done } else { Self::Rejoining };
        }
        if !state.is_running {
            return Self::Down;
        }
        if is_due && goal.is_backwards() { Self::Stranded } else { Self::Rejoining }
    }

    /// Whether the broker is between a stop and being in sync again. No broker that has clients is stopped meanwhile.
    pub(crate) fn is_on_its_way_back(self) -> bool {
        matches!(self, Self::Switching | Self::Starting | Self::Rejoining | Self::CatchingUp)
    }

    /// Whether a roll will start or restart the broker.
    pub(crate) fn requires_switch(self) -> bool {
        matches!(self, Self::Due | Self::Down | Self::Stranded)
    }

    /// As `status` shows it.
    pub(crate) fn describe(self) -> &'static str {
        match self {
            Self::Done => "done",
            Self::Untouched => "nothing to do",
            Self::Switching => "being restarted",
            Self::Starting => "starting",
            Self::Rejoining => "not back yet",
            Self::CatchingUp => "catching up",
            Self::Due => "to be restarted",
            Self::Down => "down",
            Self::Stranded => "running outside the cluster",
            Self::Absent => "not in the cluster",
            Self::Exited => "exited",
            Self::InOldMode => "back in ZooKeeper mode",
            Self::Unreadable => "machine not seen",
            Self::LeftBehind => "left behind",
        }
    }
}

fn is_being_switched(report: BrokerReport, machine: &WatchedMachine) -> bool {
    report.permit == Some(OpenPermit::Foreign) || machine.state().is_some_and(|state| state.is_switching)
}

/// Whether a switch has ended, and has left a new process that the cluster does not know yet. A switch continues even if
/// its run is killed, so the next run would otherwise restart that broker again, or stop a second one.
pub(super) fn has_unregistered_process(goal: RollGoal, report: BrokerReport, machine: &WatchedMachine) -> bool {
    let Some(state) = machine.state() else { return false };
    if is_being_switched(report, machine) {
        return false;
    }
    let runs_with_kraft_file = state.is_running && !state.has_failed && state.file.is_for_kraft_mode();
    match report.place {
        // A rollback does not wait for such a broker, because it may be the very reason for the rollback.
        RollPlace::Unknown | RollPlace::NotRegistered | RollPlace::Away | RollPlace::Down => {
            runs_with_kraft_file && goal == RollGoal::Kraft
        }
        // In the next two cases the registration is that of a killed process. Our copies, or a permit, show that the
        // broker was stopped, and that its file was not merely replaced.
        RollPlace::OnZooKeeper | RollPlace::FencedOnZooKeeper => runs_with_kraft_file && state.kraft_file.is_some(),
        RollPlace::InKraftMode => {
            let was_stopped = state.zookeeper_file.is_some() || report.permit.is_some();
            was_stopped && state.runs_with_old_file()
        }
        RollPlace::FencedInKraftMode => false,
    }
}

/// A switch can't help a broker that has its old file again, or whose old file can't be derived.
fn can_be_switched_back(goal: RollGoal, state: &BrokerState) -> bool {
    if goal == RollGoal::Plain {
        return state.file.has_migration_block();
    }
    state.is_switched() && derive_returned_file(state).is_ok()
}
