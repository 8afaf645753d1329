//! The library's migration for the cluster of `zk2kraft.toml`, with an operator at a terminal.

mod console;

use controller::command_line::FolderMigration;
use deployment::change::OperatorTasks;
use deployment::setup::MigrationSetup;
use diagnostics::{ExitStatus, Failure};
use metadata_core::foreign_text::PrintableText;
use metadata_core::message_code::MessageCode;
use rollout::{Rollout, RolloutOptions};
use terminal::{InterruptSignal, Shell};

/// Servers on machines that a command such as `ssh` reaches, or in pods, and an operator at a terminal.
pub(crate) struct MachinePorts<'a> {
    setup: &'a MigrationSetup,
    migration: FolderMigration<'a>,
    interrupt: InterruptSignal,
    shell: &'a Shell,
}

impl<'a> MachinePorts<'a> {
    pub(crate) fn new(setup: &'a MigrationSetup, interrupt: InterruptSignal, shell: &'a Shell) -> Self {
        Self { migration: FolderMigration::new(setup), setup, interrupt, shell }
    }

    /// Awaits a run that may change machines. If it ends because the operator has steps to do, prints those steps, and
    /// writes the files that they need.
    pub(crate) async fn attend<T>(&self, run: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
        // The operator who answers this run's questions may not be the one who has edited the file.
        let accepted = Vec::from_iter(self.setup.file.accept.iter().map(ToString::to_string));
        if !accepted.is_empty() {
            self.shell.print_line(format_args!("accepted risks: {}", PrintableText(accepted.join(", "))));
        }

        if self.setup.file.restarts_by_operator {
            OperatorTasks::remove_files(&self.setup.folder)?;
        }

        let failure = match run.await {
            Err(failure) if failure.exit() == ExitStatus::AwaitsOperator => failure,
            // The steps that undo a failed update come with its failure, so that no playbook tries the update again and again.
            Err(failure) if self.setup.file.restarts_by_operator && failure.has_code(MessageCode::UpdateFailed) => {
                failure
            }
            result => return result,
        };

        let tasks = self.migration.tasks().hand_out(&self.setup.folder)?;
        for task in &tasks {
            self.shell.print_line("");
            self.shell.print_line(format_args!("On {}, to {}:", task.host, task.purpose));
            for (number, step) in (1..).zip(&task.steps) {
                self.shell.print_line(format_args!("{number:>4}. {step}"));
            }
        }
        self.shell.print_line("");
        Err(failure.field("tasks", tasks))
    }

    /// Begins a rollout, which accepts the findings that the setup accepts.
    pub(crate) fn begin(&self, options: RolloutOptions) -> Rollout<'_> {
        self.migration.begin(options, self)
    }
}
