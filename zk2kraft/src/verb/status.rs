//! `zk2kraft status`: how far the migration is.

use std::time::{Duration, SystemTime};

use control_protocol::{ControlRequest, StatusReport};
use deployment::controller_client::ControllerClient;
use deployment::machine::leave_out_repetitions;
use deployment::setup::MigrationSetup;
use diagnostics::{Failure, format_duration};
use metadata_core::id::TimestampMs;
use rollout::{ClusterSurvey, RollbackOutlook, Rollout, RolloutOptions, WatchFindings};
use terminal::wording::describe_status;
use terminal::{InterruptSignal, Shell, VerbOutcome, VerbResult, fields_of};
use tokio::time::sleep;

use crate::cli::RecordedAcceptArgs;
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
    accept: RecordedAcceptArgs,
}

/// The pause between two updates with `--follow`. Each costs a login or two on every machine.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// When a single `status` gives up, so that a machine that hangs can't stall a timer.
const TIME_MAX: Duration = Duration::from_secs(900);

/// The stages of the migration in `zk2kraft.toml`.
async fn show_stages(follows: bool, accept: &RecordedAcceptArgs, shell: &Shell) -> VerbResult {
    let setup = accept.add_to(MigrationSetup::require()?);
    leave_out_repetitions();
    let interrupt = InterruptSignal::listen()?;
    let ports = MachinePorts::new(&setup, interrupt.clone(), shell);
    let rollout = ports.begin(RolloutOptions::default());
    if follows {
        return tokio::select! {
            shown = follow_stages(&rollout, shell) => shown,
            () = interrupt.wait_until_requested() => Ok(VerbOutcome::printed()),
        };
    }

    let showing = async { report_fully(&rollout, &survey_cluster(&rollout).await?, shell).await };
    tokio::select! {
        shown = showing => shown,
        () = interrupt.wait_until_requested() => Err(Failure::failed("interrupted").next("run the same command again")),
        () = sleep(TIME_MAX) => {
            let timed_out = Failure::failed(format!("timed out after {}", format_duration(TIME_MAX)));
            Err(timed_out.next("check the machines that it was still waiting for"))
        }
    }
}

async fn survey_cluster(rollout: &Rollout<'_>) -> Result<ClusterSurvey, Failure> {
    let survey = rollout.survey().await;
    survey.controllers.refuse_unknown_builds()?;
    Ok(survey)
}

fn describe_survey(survey: &ClusterSurvey) -> VerbOutcome {
    VerbOutcome::done()
        .fields(survey.controllers.newest_status().map(fields_of).unwrap_or_default())
        .field("stage", survey.stage())
        .field("builds", survey.controllers.list_builds())
        .field("warning_codes", survey.list_warning_codes())
        .field("clients", survey.roll().map(|roll| &roll.clients))
        .field("can_be_undone", survey.controllers.can_be_undone())
}

/// Prints the stages, the roll call and the trial of the way back.
async fn report_fully(rollout: &Rollout<'_>, survey: &ClusterSurvey, shell: &Shell) -> VerbResult {
    for line in rollout.describe(survey) {
        shell.print_line(line);
    }
    let WatchFindings { clients_harmed, way_back, result } = rollout.watch(survey).await;
    let outcome = describe_survey(survey)
        .field("roll_call", rollout.read_latest_roll_call())
        .field("clients_harmed", clients_harmed)
        .field("rollback_would_work", way_back.as_ref().and_then(RollbackOutlook::would_work))
        .field("rollback_reasons", way_back.as_ref().map(RollbackOutlook::list_reasons).unwrap_or_default());
    match result {
        Ok(()) => Ok(outcome),
        Err(failure) => Err(failure.fields(outcome.into_fields().unwrap_or_default())),
    }
}

/// Prints the stages whenever they change, until the migration is complete.
async fn follow_stages(rollout: &Rollout<'_>, shell: &Shell) -> VerbResult {
    let mut last_printed = Vec::new();
    loop {
        let survey = survey_cluster(rollout).await?;
        if survey.stage().is_none() {
            return report_fully(rollout, &survey, shell).await;
        }

        let mut lines = rollout.describe(&survey);
        let controller_check = survey.require_controller();
        if let Err(failure) = &controller_check {
            lines.push(format!("WARNING: {failure}"));
        }
        if lines != last_printed {
            shell.print_with_time("");
            for line in &lines {
                shell.print_line(line);
            }
            shell.print_object(controller_check.is_ok(), describe_survey(&survey).into_fields().unwrap_or_default());
            last_printed = lines;
        }
        sleep(POLL_INTERVAL).await;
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
