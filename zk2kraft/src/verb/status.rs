//! `zk2kraft status`: how far the migration is.

use std::time::{Duration, SystemTime};

use control_protocol::{ControlRequest, StatusReport};
use deployment::controller_client::ControllerClient;
use deployment::setup::MigrationSetup;
use metadata_core::id::TimestampMs;
use rollout::{Rollout, RolloutOptions};
use terminal::wording::describe_status;
use terminal::{InterruptSignal, Shell, VerbOutcome, VerbResult, fields_of};

use crate::cli::AcceptArgs;
use crate::ports::MachinePorts;

#[derive(clap::Args)]
pub struct StatusArgs {
    /// Show it again whenever it changes, until Ctrl-C
    #[arg(long)]
    follow: bool,
    /// Show all that the active controller reports, in place of the stages
    #[arg(long, conflicts_with = "follow")]
    details: bool,
    #[command(flatten)]
    accept: AcceptArgs,
}

/// The pause between two updates with `--follow`. Each costs a login or two on every machine.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// The stages of the migration in `zk2kraft.toml`.
async fn show_stages(follows: bool, accept: &AcceptArgs, shell: &Shell) -> VerbResult {
    let setup = accept.add_to(MigrationSetup::require()?);
    let interrupt = InterruptSignal::listen()?;
    let ports = MachinePorts::new(&setup, interrupt.clone(), shell);
    let rollout = ports.begin(RolloutOptions::default());
    tokio::select! {
        shown = print_stages(&rollout, follows, shell) => shown,
        () = interrupt.wait_until_requested() => Ok(VerbOutcome::printed()),
    }
}

/// Prints the stages once or, with `follows`, whenever they change until the migration is complete.
async fn print_stages(rollout: &Rollout<'_>, follows: bool, shell: &Shell) -> VerbResult {
    let mut last_printed = Vec::new();
    loop {
        let survey = rollout.survey().await;
        survey.controllers.refuse_unknown_builds()?;
        let mut lines = rollout.describe(&survey);
        let controller_check = survey.require_controller();
        let outcome = VerbOutcome::done()
            .fields(survey.controllers.newest_status().map(fields_of).unwrap_or_default())
            .field("stage", survey.stage())
            .field("builds", survey.controllers.list_builds())
            .field("warning_codes", survey.list_warning_codes())
            .field("clients", survey.roll().map(|roll| &roll.clients))
            .field("can_be_undone", survey.controllers.can_be_undone());

        if !follows || survey.stage().is_none() {
            for line in &lines {
                shell.print_line(line);
            }
            let clients = rollout.inquire_about_clients(&survey).await;
            let outcome = outcome.field("roll_call", rollout.read_latest_roll_call());
            return match controller_check.and(clients) {
                Ok(()) => Ok(outcome),
                Err(failure) => Err(failure.fields(outcome.into_fields().unwrap_or_default())),
            };
        }

        if let Err(failure) = &controller_check {
            lines.push(format!("WARNING: {failure}"));
        }
        if lines != last_printed {
            shell.print_with_time("");
            for line in &lines {
                shell.print_line(line);
            }
            shell.print_object(controller_check.is_ok(), outcome.into_fields().unwrap_or_default());
            last_printed = lines;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// All that the active controller reports.
async fn show_details() -> VerbResult {
    let setup = MigrationSetup::require()?;
    let status = ControllerClient::new(&setup.file).ask(&ControlRequest::Status).await?;
    Ok(describe_report(&status))
}

pub(super) fn describe_report(status: &StatusReport) -> VerbOutcome {
    let lines = describe_status(status, TimestampMs::from(SystemTime::now()).0);
    let mut outcome = VerbOutcome::done();
    for line in lines {
        outcome = outcome.add_line(line);
    }
    outcome.fields(fields_of(status))
}

pub(crate) async fn run(args: StatusArgs, shell: &Shell) -> VerbResult {
    if args.details { show_details().await } else { show_stages(args.follow, &args.accept, shell).await }
}
