//! `zk2kraft migrate`: goes on from wherever the cluster is; and the steps that do one of its stages.

use clap::builder::{PossibleValuesParser, TypedValueParser};
use deployment::setup::MigrationSetup;
use metadata_core::id::NodeId;
use rollout::{ClusterSurvey, RolloutOptions, StageName};
use terminal::{InterruptSignal, Shell, VerbOutcome, VerbResult};

use super::brokers::RestartArgs;
use crate::ports::MachinePorts;

#[derive(clap::Args)]
pub struct MigrateArgs {
    /// Stop once this stage is done: controllers, takeover, brokers, finalize, hand-over or finish; on some clusters
    /// also upgrade or migration-mode
    #[arg(long, hide_possible_values = true, value_name = "STAGE", default_value = "finish", value_parser = parse_stage())]
    until: StageName,
    /// Only try the takeover: stay in charge for a minute, or this long, then give the brokers their own controller back
    #[arg(long, value_name = "SECONDS", num_args = 0..=1, default_missing_value = "60", value_parser = clap::value_parser!(u64).range(..=86_400), conflicts_with_all = ["until", "brokers"])]
    trial: Option<u64>,
    /// Check the next stage, and change nothing
    #[arg(long)]
    dry_run: bool,
    /// Don't ask before the takeover or the point of no return, and don't stop after the first broker; required if standard input is not a terminal
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    restarts: RestartArgs,
    /// Let this controller fetch the log from the others, because its machine or its disk was replaced
    #[arg(long, value_name = "ID")]
    lost_log: Vec<i32>,
    /// Go on to KRaft although a rollback has begun
    #[arg(long, conflicts_with = "dry_run")]
    cancel_rollback: bool,
}

fn parse_stage() -> impl TypedValueParser<Value = StageName> {
    PossibleValuesParser::new(StageName::list_all().map(StageName::as_str))
        .try_map(|name| StageName::list_all().find(|it| it.as_str() == name).ok_or("there is no such stage"))
}

pub(crate) async fn run(args: MigrateArgs, shell: &Shell) -> VerbResult {
    let setup = args.restarts.accept.add_to(MigrationSetup::require()?);
    let ports = MachinePorts::new(&setup, InterruptSignal::listen()?, shell);
    let rollout = ports.begin(RolloutOptions {
        is_confirmed: args.yes,
        trial_seconds: args.trial,
        lost_logs: args.lost_log.into_iter().map(NodeId).collect(),
        cancels_rollback: args.cancel_rollback,
        ..args.restarts.into_options()
    });
    if args.dry_run {
        rollout.check_stage(None).await?;
        return Ok(VerbOutcome::done().add_line("this was a dry run: nothing was changed").field("dry_run", true));
    }
    let survey = rollout.migrate(args.until).await?;
    Ok(conclude(&survey).field("roll_call", rollout.read_latest_roll_call()))
}

pub(super) fn conclude(survey: &ClusterSurvey) -> VerbOutcome {
    VerbOutcome::done()
        .field("stage", survey.stage())
        .field("can_be_undone", survey.controllers.can_be_undone())
        .add_line(survey.summarize())
}

/// Does one stage without a question.
pub(super) async fn run_stage(stage: StageName, shell: &Shell) -> VerbResult {
    let setup = MigrationSetup::require()?;
    let ports = MachinePorts::new(&setup, InterruptSignal::listen()?, shell);
    Ok(conclude(
        &ports.begin(RolloutOptions { is_confirmed: true, ..RolloutOptions::default() }).take_step(stage).await?,
    ))
}
