//! Describes changes to a machine as data, and has the two ways of making them.
//!
//! `hosts` plans each change once, as a list of `step`s. [`RootShell`] carries the steps out over `reach`, and
//! [`OperatorTasks`] hands them to the operator. So both leave the same files, in the same order.

mod operator;
mod root_shell;
mod step;

use async_trait::async_trait;
use diagnostics::Failure;
use metadata_core::foreign_text::ShellCommand;
use rollout::port::SwitchOutcome;
use tokio::time::Instant;

pub use self::operator::{OperatorStep, OperatorTask, OperatorTasks};
pub use self::root_shell::RootShell;
pub(crate) use self::step::{FileContent, FileRights, MachineStep, StepAction, locate_parent};
use crate::machine::{RemoteMachine, ScriptOutput, ShellScript};

/// What is to be done on one machine. It can be repeated, also after it was interrupted.
#[derive(Clone)]
pub struct MachineChange {
    pub(crate) machine: RemoteMachine,
    /// The functions and the variables that the commands below use.
    pub(crate) script: ShellScript,
    /// Completes "to ...", as in "start controller 3000".
    pub(crate) purpose: String,
    /// Keeps other runs out while our own shell makes the change.
    pub(crate) lock: Option<ShellCommand>,
    /// Commands that change nothing, and fail if the change must not be made.
    pub(crate) checks: Vec<ShellCommand>,
    pub(crate) steps: Vec<MachineStep>,
}

impl MachineChange {
    /// The script that runs only the checks, without the lock.
    fn render_checks(&self) -> ShellScript {
        self.checks.iter().cloned().fold(self.script.clone(), ShellScript::then)
    }

    /// Runs only the checks. The inner failure is that of a check.
    ///
    /// # Errors
    /// The machine can't be reached.
    pub(crate) async fn run_checks(&self) -> Result<Result<(), Failure>, Failure> {
        let purpose = format!("see whether it is possible to {}", self.purpose);
        Ok(self.machine.deliver(&purpose, &self.render_checks()).await?.map(drop))
    }
}

/// A reading of a machine's clock, with which a deadline on our clock can be converted to that machine's time.
#[derive(Clone, Copy)]
pub(crate) struct ClockReading {
    /// What the machine's clock showed, in seconds since 1970.
    pub(crate) unix_seconds: u64,
    /// When we received the reading. The machine's clock had reached `unix_seconds` by then.
    pub(crate) received_at: Instant,
}

/// The restart of a broker with different files.
pub struct BrokerRestart {
    /// The checks and the steps before the broker is stopped. Its script has the variables of `switch.sh`.
    pub(crate) preparation: MachineChange,
    pub(crate) stop: String,
    /// Fails if the stopped broker must not be started with the new files.
    pub(crate) check_after_stop: Option<ShellCommand>,
    pub(crate) steps_after_stop: Vec<MachineStep>,
    pub(crate) start: String,
    pub(crate) clock: ClockReading,
}

/// Changes the machines, or leaves that to the operator.
#[async_trait(?Send)]
pub trait MachineChanger {
    /// Makes a change or hands it to the operator, and returns what its checks have reported.
    ///
    /// # Errors
    /// The machine can't be reached, a check or a step has failed, or the change now waits for the operator.
    async fn apply(&self, change: MachineChange) -> Result<ScriptOutput, Failure>;

    /// Restarts a broker or hands that to the operator, as [`rollout::port::PreparedSwitch::run`] describes it.
    ///
    /// # Errors
    /// The same errors as that method.
    async fn restart(&self, restart: &BrokerRestart, stop_by: Instant) -> Result<SwitchOutcome, Failure>;
}
