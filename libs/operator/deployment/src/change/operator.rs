//! Leaves changes to the operator. It only reads the machines, to find the steps that are still due.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt;

use async_trait::async_trait;
use diagnostics::Failure;
use launch::redact_output;
use metadata_core::foreign_text::ShellCommand;
use metadata_core::shell_command;
use rollout::port::SwitchOutcome;
use serde::Serialize;
use tokio::time::Instant;

use super::{
    BrokerRestart, FileContent, FileRights, MachineChange, MachineChanger, MachineStep, StepAction, locate_parent,
};
use crate::machine::{ScriptOutput, ShellScript, checksum};
use crate::process_report::parse_process;
use crate::setup::MigrationFolder;

/// The folder with the files that the steps name, beside `zk2kraft.toml`.
const FOLDER: &str = "to-do";

/// One thing to do on a machine, as root. `docs/guides/ansible.md` describes the fields.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(tag = "action", rename_all = "kebab-case")]
#[expect(missing_docs, reason = "each variant describes its fields")]
pub enum OperatorStep {
    /// Create the system user `name`, without a home or a login.
    CreateUser { name: String },
    /// Create the folder `path`.
    CreateFolder { path: String, owner: String, mode: String },
    /// Copy `source`, which is relative to the operator's folder, to `path` on the machine.
    Copy { source: String, path: String, owner: String, group: Option<String>, mode: String },
    /// Delete `path`, which may be a folder with files in it.
    Remove { path: String },
    /// Run `command` with `sh`.
    Run { command: String },
}

impl fmt::Display for OperatorStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::CreateUser { name } => write!(f, "create the system user {name}"),
            Self::CreateFolder { path, owner, mode } => write!(f, "create the folder {path} ({owner}, {mode})"),
            Self::Copy { source, path, owner, group, mode } => {
                let group = group.as_ref().map(|group| format!(":{group}")).unwrap_or_default();
                write!(f, "copy {source} to {path} ({owner}{group}, {mode})")
            }
            Self::Remove { path } => write!(f, "delete {path}"),
            Self::Run { command } => write!(f, "run: {command}"),
        }
    }
}

/// Steps that belong together, in their order.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct OperatorTask {
    /// The machine, by its name in `zk2kraft.toml`.
    pub host: String,
    /// Completes "to ...", as in "start controller 3000".
    pub purpose: String,
    /// What to do there.
    pub steps: Vec<OperatorStep>,
}

/// A task, and the content of each file that it names.
struct PendingTask {
    task: OperatorTask,
    files: BTreeMap<String, Vec<u8>>,
}

/// Collects what one run leaves to the operator.
#[derive(Default)]
pub struct OperatorTasks {
    pending: RefCell<Vec<PendingTask>>,
}

/// A test that succeeds if the action has nothing left to do.
fn render_is_done_test(action: &StepAction) -> ShellCommand {
    match action {
        StepAction::CreateUser(name) => shell_command!("is_user {}", name),
        StepAction::CreateFolder { path, .. } => shell_command!("[ -d {} ]", path),
        StepAction::WriteFile { path, content, .. } => match content {
            FileContent::Bytes(bytes) => shell_command!("has_checksum {} {}", path, checksum(bytes)),
            FileContent::Program { checksum, .. } => shell_command!("has_checksum {} {}", path, checksum),
            FileContent::CopyOf(other) => shell_command!("has_same_content {} {}", path, other),
        },
        StepAction::Remove(path) => shell_command!("[ ! -e {} ]", path),
        StepAction::Run { is_done, .. } => is_done.clone(),
        StepAction::FollowUp(_) => shell_command!("false"),
    }
}

/// The checks of a change, and then a report of each step that is due, by its number in `steps`.
fn render_inspection(change: &MachineChange, steps: &[&MachineStep]) -> ShellScript {
    let mut script = change.render_checks();
    for (number, step) in steps.iter().enumerate() {
        let mut report = shell_command!("emit due-{} </dev/null", number);
        if let StepAction::WriteFile { path, content, .. } = &step.action {
            report += shell_command!("; emit_presence folder-{} {}", number, locate_parent(path));
            if let FileContent::CopyOf(other) = content {
                report += shell_command!("; emit_file content-{} {}", number, other);
            }
        }
        let condition = step.condition.clone().unwrap_or_else(|| shell_command!("true"));
        script = script.then(shell_command!(
            "if {{ {}; }} && ! {{ {}; }}; then {}; fi",
            condition,
            render_is_done_test(&step.action),
            report
        ));
    }
    script
}

fn is_due(number: usize, output: &ScriptOutput) -> bool {
    output.has(&format!("due-{number}"))
}

fn explain_missing_original(host: &str, original: &str, copy: &str) -> Failure {
    Failure::failed(format!("{original} is missing on {host}, and {copy} must be a copy of it"))
        .next("run `zk2kraft status` to see what has become of that controller")
}

impl PendingTask {
    fn begin(change: &MachineChange) -> Self {
        let task =
            OperatorTask { host: change.machine.host.clone(), purpose: change.purpose.clone(), steps: Vec::new() };
        Self { task, files: BTreeMap::new() }
    }

    fn add_command(&mut self, command: &str) {
        self.task.steps.push(OperatorStep::Run { command: command.to_owned() });
    }

    fn add_folder(&mut self, path: &str, rights: &FileRights, output: &ScriptOutput) {
        let is_listed =
            |step: &OperatorStep| matches!(step, OperatorStep::CreateFolder { path: other, .. } if other == path);
        if !self.task.steps.iter().any(is_listed) {
            let owner = rights.owner.clone().unwrap_or_else(|| output.text("user"));
            self.task.steps.push(OperatorStep::CreateFolder {
                path: path.to_owned(),
                owner,
                mode: rights.mode.clone(),
            });
        }
    }

    /// Adds `step` if the inspection's `output` reports it as due. `number` is its position in that inspection.
    fn add_step(&mut self, number: usize, step: &MachineStep, output: &ScriptOutput) -> Result<(), Failure> {
        if !is_due(number, output) {
            return Ok(());
        }
        match &step.action {
            StepAction::CreateUser(name) => self.task.steps.push(OperatorStep::CreateUser { name: name.clone() }),
            StepAction::CreateFolder { path, rights } => self.add_folder(path, rights, output),
            StepAction::WriteFile { path, rights, content } => {
                if !output.has(&format!("folder-{number}")) {
                    self.add_folder(locate_parent(path), &FileRights::of_root("755"), output);
                }

                let bytes = match content {
                    FileContent::Bytes(bytes) => bytes.clone(),
                    FileContent::CopyOf(original) => match output.bytes(&format!("content-{number}")) {
                        Some(bytes) => bytes.to_vec(),
                        None => return Err(explain_missing_original(&self.task.host, original, path)),
                    },
                    FileContent::Program { local_path, .. } => std::fs::read(local_path)
                        .map_err(|error| Failure::failed("this program's file can't be read").because(&error))?,
                };

                let source = self.name_source(path)?;
                self.files.insert(source.clone(), bytes);
                self.task.steps.push(OperatorStep::Copy {
                    source,
                    path: path.clone(),
                    owner: rights.owner.clone().unwrap_or_else(|| output.text("user")),
                    group: rights.group.clone(),
                    mode: rights.mode.clone(),
                });
            }
            StepAction::Remove(path) => self.task.steps.push(OperatorStep::Remove { path: path.clone() }),
            StepAction::Run { command, .. } | StepAction::FollowUp(command) => self.add_command(command),
        }
        Ok(())
    }

    /// Where a file is kept in the operator's folder. The path is checked, because it may come from the machine, which
    /// must not choose where we write.
    fn name_source(&self, path: &str) -> Result<String, Failure> {
        let host = &self.task.host;
        if !path.starts_with('/') || path.split('/').any(|part| part == "..") {
            return Err(Failure::failed(format!("{path} on {host} is not a plain absolute path"))
                .next("write it without .. in the broker's file"));
        }
        Ok(format!("{FOLDER}/{host}{path}"))
    }
}

impl OperatorTasks {
    /// Deletes the files of earlier tasks, because they may be outdated, and contain passwords.
    ///
    /// # Errors
    /// They can't be deleted.
    pub fn remove_files(folder: &MigrationFolder) -> Result<(), Failure> {
        folder.remove_tree(FOLDER)
    }

    /// Writes the files of the tasks that were collected, and returns those tasks in their order.
    ///
    /// # Errors
    /// A file can't be written.
    pub fn hand_out(&self, folder: &MigrationFolder) -> Result<Vec<OperatorTask>, Failure> {
        let mut tasks = Vec::new();
        for PendingTask { task, files } in self.pending.take() {
            for (name, bytes) in files {
                folder.write_nested(&name, &bytes)?;
            }
            tasks.push(task);
        }
        Ok(tasks)
    }

    /// Removes an earlier task for the same change. A stage may ask for it twice, and only the latest inspection of the
    /// machine counts.
    fn withdraw(&self, change: &MachineChange) {
        let is_same = |task: &OperatorTask| task.host == change.machine.host && task.purpose == change.purpose;
        self.pending.borrow_mut().retain(|pending| !is_same(&pending.task));
    }
}

#[async_trait(?Send)]
impl MachineChanger for OperatorTasks {
    async fn apply(&self, change: MachineChange) -> Result<ScriptOutput, Failure> {
        let steps = Vec::from_iter(&change.steps);
        let purpose = format!("see what is left to do to {}", change.purpose);
        let output = change.machine.run_to_end(&purpose, &render_inspection(&change, &steps)).await?;
        self.withdraw(&change);

        let mut pending = PendingTask::begin(&change);
        let mut is_needed = false;
        for (number, step) in steps.into_iter().enumerate() {
            let is_follow_up = matches!(step.action, StepAction::FollowUp(_));
            if is_due(number, &output) && !is_follow_up {
                is_needed = true;
            }
            pending.add_step(number, step, &output)?;
        }

        if !is_needed {
            return Ok(output);
        }
        self.pending.borrow_mut().push(pending);
        Err(Failure::awaiting_operator("take the steps above, in their order").next("then run the same command again"))
    }

    async fn restart(&self, restart: &BrokerRestart, stop_by: Instant) -> Result<SwitchOutcome, Failure> {
        let change = &restart.preparation;
        let steps = Vec::from_iter(change.steps.iter().chain(&restart.steps_after_stop));
        let script = render_inspection(change, &steps).then(shell_command!("require_unchanged; report_process"));
        let script = restart.check_after_stop.iter().cloned().fold(script, ShellScript::then);
        let output = match change.machine.run(&format!("see what is left to do to {}", change.purpose), &script).await {
            Ok(output) => output,
            Err(failure) => {
                return Ok(SwitchOutcome::Failed(failure.next("fix that, then run the same command again")));
            }
        };
        if Instant::now() > stop_by {
            let failure = Failure::failed(format!(
                "{} answered only after the permit for the restart had expired",
                change.machine.host
            ));
            return Ok(SwitchOutcome::Failed(failure.next("run the same command again")));
        }

        let is_running = output.has("running");
        let lacks_files = steps.iter().enumerate().any(|(number, step)| {
            is_due(number, &output) && step.condition.is_none() && !matches!(step.action, StepAction::FollowUp(_))
        });
        if !is_running && !lacks_files {
            return Ok(SwitchOutcome::Failed(explain_failed_start(restart, &output)));
        }

        let mut pending = PendingTask::begin(change);
        let mut numbered = steps.into_iter().enumerate();
        for (number, step) in numbered.by_ref().take(change.steps.len()) {
            pending.add_step(number, step, &output)?;
        }

        pending.add_command(&restart.stop);
        if is_running {
            pending.add_command(&render_wait_for_end(&output.text("running"), &change.machine.host)?);
        }

        // If a check must follow the stop, the task ends here. The next run makes that check, and hands out the rest.
        if is_running && restart.check_after_stop.is_some() {
            pending.task.purpose =
                format!("{}: stop it first, so that its log directories can be checked", change.purpose);
        } else {
            for (number, step) in numbered {
                pending.add_step(number, step, &output)?;
            }
            pending.add_command(&restart.start);
        }
        self.pending.borrow_mut().push(pending);
        Ok(SwitchOutcome::LeftToOperator)
    }
}

/// A command that waits until the broker's process has ended. Many stop commands only send the signal, and Java
/// releases its files and ports only when its last thread has ended.
fn render_wait_for_end(process_id: &str, host: &str) -> Result<String, Failure> {
    let Ok(process_id) = process_id.parse::<u32>() else {
        return Err(Failure::failed(format!("{host} has not reported the id of the broker's process"))
            .next("run the same command again"));
    };
    Ok(format!(
        "timeout 900 sh -c 'while grep -qs \"^State:.[^Z]\" /proc/{process_id}/task/*/status; do sleep 1; done'"
    ))
}

/// The failure for a broker that has all its new files but does not run. Handing out the same steps again would not
/// help.
fn explain_failed_start(restart: &BrokerRestart, output: &ScriptOutput) -> Failure {
    let host = &restart.preparation.machine.host;
    let old_process = parse_process(&output.nested("old-process").unwrap_or_default());
    let journal = redact_output(&output.text("journal"), &old_process);

    // The advice repeats systemd's reload, because the operator may have skipped it, and the old release would then
    // start again.
    let mut commands = Vec::new();
    for step in &restart.steps_after_stop {
        if let StepAction::FollowUp(command) = &step.action {
            commands.push(command.as_str());
        }
    }
    commands.push(&restart.start);

    let mut failure = Failure::failed(format!("the broker on {host} has its new files, but does not run"));
    if !journal.is_empty() {
        failure = failure.why(journal);
    }
    failure
        .next("if it was started, fix what its log shows")
        .next(format!("start it with `{}`, then run the same command again", commands.join("; ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_copy_of_a_missing_file_is_not_handed_out_as_an_empty_one() {
        let task = OperatorTask { host: "c1".to_owned(), purpose: String::new(), steps: Vec::new() };
        let mut pending = PendingTask { task, files: BTreeMap::new() };
        let content = FileContent::CopyOf("/data/kafka.properties".to_owned());
        let path = "/etc/server.properties".to_owned();
        let step = MachineStep::from(StepAction::WriteFile { path, rights: FileRights::of_root("600"), content });
        let output = ScriptOutput::of_lines(["due-0 "].into_iter());
        assert!(pending.add_step(0, &step, &output).is_err());
        assert!(pending.files.is_empty());
    }
}
