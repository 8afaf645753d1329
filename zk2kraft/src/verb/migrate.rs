//! `zk2kraft migrate`: goes on from wherever the cluster is; and the steps that do one of its stages.

use controller::failure::Failure;
use metadata_core::id::NodeId;

use super::roll::RestartArgs;
use crate::cli::{InterruptSignal, Shell, VerbOutcome, VerbResult};
use crate::migrate::{ClusterMigration, MachineSurvey, MigrateOrder, MigrationStage};
use crate::setup::MigrationSetup;

#[derive(clap::Args)]
pub struct MigrateArgs {
    /// Stop once this stage is done
    #[arg(long, value_name = "STAGE", default_value = "finish")]
    until: MigrationStage,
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
    /// Finalize and hand over even if the controllers can't ask a running broker for its settings and end offsets. One that is down is still waited for
    #[arg(long)]
    despite_brokers: bool,
    /// After the hand-over, let this controller begin with an empty log, because its disk is lost for good
    #[arg(long, value_name = "ID")]
    lost_log: Vec<i32>,
}

pub(crate) async fn run(args: MigrateArgs, shell: &Shell) -> VerbResult {
    let (setup, interrupt) = (MigrationSetup::require()?, InterruptSignal::listen()?);
    let migration = ClusterMigration::new(&setup, args.yes, &interrupt, shell)?
        .despite_brokers(args.despite_brokers)
        .with_lost_logs(args.lost_log.into_iter().map(NodeId).collect());
    let dry_run = args.dry_run;
    migration
        .run(MigrateOrder { until: args.until, trial_seconds: args.trial, roll: args.restarts.order(), dry_run })
        .await?;
    if dry_run {
        return Ok(VerbOutcome::done().add_line("this was a dry run: nothing was changed").field("dry_run", true));
    }
    let survey = migration.show().await;
    migration.describe_canary(&survey).await.iter().for_each(|line| shell.print_line(line));
    Ok(conclude(&survey))
}

fn conclude(survey: &MachineSurvey) -> VerbOutcome {
    let outcome = VerbOutcome::done().field("stage", survey.stage()).field("can_be_undone", survey.can_be_undone());
    outcome.add_line(match (survey.stage(), survey.can_be_undone()) {
        (None, _) => "the cluster runs nothing but Apache Kafka. Shut ZooKeeper down, unless other programs use it. \
            Each broker's old file is kept as FILE.zookeeper",
        (_, Some(false)) => "`zk2kraft migrate` goes on from here",
        _ => "the cluster can stay like this for days; `zk2kraft migrate` goes on from here, and `zk2kraft rollback` goes back",
    })
}

/// The stages that have no verb of their own.
#[derive(Debug, Clone, Copy)]
pub(super) enum SingleStage {
    Controllers,
    HandOver,
    Finish,
}

/// Does one stage without a question. The controllers refuse what is not due.
pub(super) async fn run_stage(stage: SingleStage, shell: &Shell) -> VerbResult {
    let (setup, interrupt) = (MigrationSetup::require()?, InterruptSignal::never());
    let migration = ClusterMigration::new(&setup, true, &interrupt, shell)?;
    match stage {
        SingleStage::Controllers => match migration.survey().await {
            survey if survey.is_any_handed_over() => {
                return Err(
                    Failure::blocked("the log was handed over to Kafka's controllers").next("run `zk2kraft migrate`")
                );
            }
            survey => migration.deploy_controllers(&survey).await?,
        },
        SingleStage::HandOver => migration.hand_over().await?,
        SingleStage::Finish => migration.finish().await?,
    }
    Ok(conclude(&migration.show().await))
}
