//! The same contract with restarts by the operator.

use std::assert_matches;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::time::Duration;

use async_trait::async_trait;
use diagnostics::ExitStatus;
use rollout::contract::{BROKER, CONTROLLER};
use rollout::port::{SwitchOrder, SwitchOutcome, SwitchTarget};
use tokio::time::Instant;

use super::*;
use crate::change::{BrokerRestart, MachineChange, OperatorStep};
use crate::machine::ScriptOutput;

/// An operator who takes the steps at once, and then runs the command again.
pub(super) struct PromptOperator {
    root: PathBuf,
    tasks: OperatorTasks,
}

impl PromptOperator {
    pub(super) fn at(root: &Path) -> Self {
        Self { root: root.to_owned(), tasks: OperatorTasks::default() }
    }

    /// Returns whether a task has started a server. It creates no folder that the steps don't name.
    fn take_steps(&self) -> bool {
        let mut is_complete = false;
        for task in self.tasks.hand_out(&MigrationFolder::at(&self.root)).unwrap() {
            is_complete = matches!(task.steps.last(), Some(OperatorStep::Run { command }) if command.contains("start"));
            for step in task.steps {
                self.take_step(step);
            }
        }
        is_complete
    }

    fn take_step(&self, step: OperatorStep) {
        match step {
            OperatorStep::CreateUser { name } => panic!("the user {name} exists"),
            OperatorStep::CreateFolder { path, .. } => fs::create_dir_all(path).unwrap(),
            OperatorStep::Copy { source, path, mode, .. } => {
                fs::copy(self.root.join(source), &path).unwrap();
                fs::set_permissions(path, fs::Permissions::from_mode(u32::from_str_radix(&mode, 8).unwrap())).unwrap();
            }
            OperatorStep::Remove { path } => fs::remove_file(&path).or_else(|_| fs::remove_dir_all(&path)).unwrap(),
            OperatorStep::Run { command } => run_shell(Path::new("/"), &command),
        }
    }
}

#[async_trait(?Send)]
impl MachineChanger for PromptOperator {
    async fn apply(&self, change: MachineChange) -> Result<ScriptOutput, Failure> {
        match self.tasks.apply(change.clone()).await {
            Err(failure) if failure.exit() == ExitStatus::AwaitsOperator => {
                self.take_steps();
                self.tasks.apply(change).await
            }
            result => result,
        }
    }

    async fn restart(&self, restart: &BrokerRestart, stop_by: Instant) -> Result<SwitchOutcome, Failure> {
        for _ in ["the stop, if that is a task of its own", "the rest"] {
            match self.tasks.restart(restart, stop_by).await? {
                SwitchOutcome::LeftToOperator if self.take_steps() => return Ok(SwitchOutcome::Launched),
                SwitchOutcome::LeftToOperator => {}
                outcome => return Ok(outcome),
            }
        }
        panic!("no task has started the broker");
    }
}

fn run(case: impl AsyncFn(&dyn MachineProbe) -> Result<(), Failure>) -> Result<(), Failure> {
    run_with(ChangerChoice::Operator, async |machine| case(machine).await)
}

rollout::contract_tests!(by_operator: run);

fn list_files(root: &Path) -> Vec<u8> {
    Command::new("find").arg(root).args(["-printf", "%p %s %m %T@\n"]).output().unwrap().stdout
}

async fn try_kraft_mode(brokers: &dyn BrokerServers) -> Result<SwitchOutcome, Failure> {
    let target = SwitchTarget::KraftMode { with_agent: false, replicas_to_check: [].into() };
    let state = brokers.read_state(BROKER).await?;
    let new_file = if state.is_switched() { state.file.clone() } else { switches::convert(&state.file) };
    let switch = brokers.prepare_switch(BROKER, SwitchOrder::new(target, &state, new_file)).await?;
    switch.run(Instant::now() + Duration::from_secs(600)).await
}

fn leave_to_operator(setup: &MigrationSetup) -> MigrationSetup {
    let mut setup = setup.clone();
    setup.file.restarts_by_operator = true;
    setup
}

#[test]
fn nothing_on_a_machine_changes_until_the_operator_acts() {
    let case = async |machine: &LocalMachine<'_>| {
        let setup = leave_to_operator(machine.setup);
        let ports = ServerPorts::of(&setup);
        let before = list_files(machine.root);
        assert_eq!(try_kraft_mode(&*ports.brokers).await?, SwitchOutcome::LeftToOperator);
        for result in [ports.controllers.start(CONTROLLER).await, ports.controllers.remove_everything(CONTROLLER).await]
        {
            assert_eq!(result.unwrap_err().exit(), ExitStatus::AwaitsOperator);
        }
        ports.controllers.stop(CONTROLLER).await?;
        assert_eq!(list_files(machine.root), before);

        let purposes = Vec::from_iter(ports.tasks.hand_out(&setup.folder)?.into_iter().map(|task| task.purpose));
        assert_eq!(purposes, ["restart broker 1 in KRaft mode", "start controller 3000", "remove controller 3000"]);
        let file = format!("to-do/b1{}/own-1/server.properties", machine.root.display());
        assert_eq!(fs::metadata(machine.root.join(file)).unwrap().permissions().mode() & 0o077, 0);
        OperatorTasks::remove_files(&setup.folder)?;
        assert!(!machine.root.join("to-do").exists());
        Ok(())
    };
    run_with(ChangerChoice::Operator, case).unwrap();
}

#[test]
fn a_broker_that_has_ended_after_the_steps_is_a_failure_and_not_the_same_task_again() {
    let case = async |machine: &LocalMachine<'_>| {
        assert_eq!(try_kraft_mode(&machine.brokers).await?, SwitchOutcome::Launched);
        run_shell(machine.root, "sh server stop broker");
        let setup = leave_to_operator(machine.setup);
        let outcome = try_kraft_mode(&*ServerPorts::of(&setup).brokers).await?;
        assert_matches!(&outcome, SwitchOutcome::Failed(failure) if failure.what().contains("does not run"));
        Ok(())
    };
    run_with(ChangerChoice::Operator, case).unwrap();
}

/// Kafka's own `kafka-server-stop.sh` is such a command.
#[test]
fn a_stop_that_only_sends_the_signal_is_waited_for() {
    for choice in [ChangerChoice::RootShell, ChangerChoice::Operator] {
        let case = async |machine: &LocalMachine<'_>| {
            run_shell(machine.root, "touch slow");
            assert_eq!(try_kraft_mode(&machine.brokers).await?, SwitchOutcome::Launched);
            assert!(machine.runs_new_release(), "{choice:?}");
            Ok(())
        };
        run_with(choice, case).unwrap();
    }
}
