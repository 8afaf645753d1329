//! Makes changes with our own shell on the machine.

use async_trait::async_trait;
use diagnostics::Failure;
use metadata_core::foreign_text::ShellCommand;
use metadata_core::shell_command;
use rollout::port::SwitchOutcome;
use tokio::time::Instant;

use super::{
    BrokerRestart, FileContent, FileRights, MachineChange, MachineChanger, MachineStep, StepAction, locate_parent,
};
use crate::machine::{ScriptOutput, ShellScript, encode, encode_command};

/// Changes machines over `reach`. A change goes on to its end even if this process does not.
pub struct RootShell;

fn name_owner(rights: &FileRights) -> ShellCommand {
    match (&rights.owner, &rights.group) {
        (Some(owner), Some(group)) => shell_command!("{}:{}", owner, group),
        (Some(owner), None) => shell_command!("{}", owner),
        (None, _) => shell_command!("\"$own_id\""),
    }
}

/// When a written file gets its final name.
#[derive(Clone, Copy)]
enum WriteMode {
    /// At once.
    Direct,
    /// When its step commits it. Until then it has a temporary name.
    Staged,
}

/// The command that writes a file.
fn render_write(path: &str, rights: &FileRights, content: &FileContent, mode: WriteMode) -> ShellCommand {
    let (reading, encoded) = match content {
        FileContent::Bytes(bytes) => (ShellCommand::default(), shell_command!("{}", encode(bytes))),
        FileContent::CopyOf(other) => (
            shell_command!("copied=$(encode_file {0}) || fail \"$(describe_unreadable {0})\"; ", other),
            shell_command!("\"$copied\""),
        ),
        FileContent::Program { checksum, temporary_path, .. } => {
            return shell_command!("check_program {0} {1}; sync {0}; mv {0} {2}", temporary_path, checksum, path);
        }
    };

    // The model is used only within its own folder, because in another folder a different user may do the writing.
    let model = rights.model.as_ref().filter(|model| locate_parent(model) == locate_parent(path));
    let writing = match (model, mode) {
        (Some(model), WriteMode::Staged) => shell_command!("stage_like {} {} {}", path, model, encoded),
        (Some(model), WriteMode::Direct) => shell_command!("put_like {} {} {}", path, model, encoded),
        (None, WriteMode::Staged) => {
            shell_command!("stage {} {} {} {}", path, name_owner(rights), rights.mode, encoded)
        }
        (None, WriteMode::Direct) => shell_command!("put {} {} {} {}", path, name_owner(rights), rights.mode, encoded),
    };
    shell_command!("{}{}", reading, writing)
}

/// The command that carries out an action. If the action writes a file, that must have been staged already.
fn render_action(action: &StepAction) -> ShellCommand {
    match action {
        StepAction::CreateUser(name) => {
            shell_command!(
                "is_user {0} || useradd --system --no-create-home --shell /usr/sbin/nologin {0}; set_user {0}",
                name
            )
        }
        StepAction::CreateFolder { path, rights } => {
            shell_command!("create_folder {} {} {}", path, name_owner(rights), rights.mode)
        }
        StepAction::WriteFile { path, .. } => shell_command!("commit {}", path),
        StepAction::Remove(path) => shell_command!("remove {}", path),
        StepAction::Run { command, .. } | StepAction::FollowUp(command) => {
            shell_command!("run_command \"$(decode {})\"", encode_command(command))
        }
    }
}

fn add_step(script: ShellScript, step: &MachineStep, command: ShellCommand) -> ShellScript {
    match &step.condition {
        Some(condition) => script.then(shell_command!("if {}; then {}; fi", condition, command)),
        None => script.then(command),
    }
}

fn begin_script(change: &MachineChange) -> ShellScript {
    let commands = change.lock.iter().chain(&change.checks);
    commands.cloned().fold(change.script.clone(), ShellScript::then)
}

impl MachineChange {
    /// The script that makes the change, one step after the other.
    pub(crate) fn render(&self) -> ShellScript {
        let mut script = begin_script(self);
        for step in &self.steps {
            let command = match &step.action {
                StepAction::WriteFile { path, rights, content } => {
                    render_write(path, rights, content, WriteMode::Direct)
                }
                other => render_action(other),
            };
            script = add_step(script, step, command);
        }
        script
    }
}

/// The script for a restart. Every file is staged before the first step, so that a full disk is noticed while the
/// broker still runs, and a power cut leaves no half-written file.
fn render_restart(restart: &BrokerRestart, last_second: u64) -> ShellScript {
    let steps_before_stop = &restart.preparation.steps;
    let mut script =
        begin_script(&restart.preparation).then(shell_command!("require_turn {}", last_second.to_string()));
    for step in steps_before_stop.iter().chain(&restart.steps_after_stop) {
        if let StepAction::WriteFile { path, rights, content } = &step.action {
            script = add_step(script, step, render_write(path, rights, content, WriteMode::Staged));
        }
    }

    for step in steps_before_stop {
        script = add_step(script, step, render_action(&step.action));
    }

    script = script.with_command("stop", &restart.stop).then(shell_command!("stop_broker"));
    if let Some(check) = &restart.check_after_stop {
        script = script.then(check.clone());
    }

    for step in &restart.steps_after_stop {
        script = add_step(script, step, render_action(&step.action));
    }
    script.with_command("start", &restart.start).then(shell_command!("run_command \"$start\""))
}

#[async_trait(?Send)]
impl MachineChanger for RootShell {
    async fn apply(&self, change: MachineChange) -> Result<ScriptOutput, Failure> {
        for step in &change.steps {
            if let StepAction::WriteFile { content: FileContent::Program { local_path, temporary_path, .. }, .. } =
                &step.action
            {
                let script = change.script.clone().then(shell_command!("prepare_upload"));
                change.machine.run("make a folder for this program", &script).await?;
                change.machine.upload(local_path, temporary_path).await?;
            }
        }
        change.machine.run_to_end(&change.purpose, &change.render()).await
    }

    async fn restart(&self, restart: &BrokerRestart, stop_by: Instant) -> Result<SwitchOutcome, Failure> {
        // The deadline is in the machine's own time, so its clock need not agree with ours.
        let last_second = match stop_by.checked_duration_since(restart.clock.received_at) {
            Some(time_left) => restart.clock.unix_seconds + time_left.as_secs(),
            None => 0,
        };

        let script = render_restart(restart, last_second);
        let advise =
            |failure: Failure| failure.next("fix that, then run the same command again: it goes on with this broker");
        match restart.preparation.machine.deliver(&restart.preparation.purpose, &script).await.map_err(advise)? {
            Ok(_) => Ok(SwitchOutcome::Launched),
            Err(failure) => Ok(SwitchOutcome::Failed(advise(failure))),
        }
    }
}
