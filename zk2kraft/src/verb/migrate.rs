//! `zk2kraft migrate`: goes on from wherever the cluster is.

use std::time::Duration;

use clap::builder::{PossibleValuesParser, TypedValueParser};
use control_protocol::roll::RollQuestion;
use deployment::setup::MigrationSetup;
use metadata_core::id::NodeId;
use rollout::{RolloutOptions, StageName};
use terminal::{InterruptSignal, Shell, VerbOutcome, VerbResult};

use crate::cli::RecordedAcceptArgs;
use crate::ports::MachinePorts;

#[derive(clap::Args)]
pub struct MigrateArgs {
    /// Stop once this stage is done: controllers, takeover, brokers, finalize, hand-over, clean-up or finish; on some clusters
    /// also migration-mode
    #[arg(long, hide_possible_values = true, value_name = "STAGE", default_value = "finish", value_parser = parse_stage())]
    until: StageName,
    /// Only try the takeover: stay in charge for a minute, or this long, then give the brokers their own controller back
    #[arg(long, value_name = "SECONDS", num_args = 0..=1, default_missing_value = "60", value_parser = clap::value_parser!(u64).range(..=86_400), conflicts_with_all = ["until", "brokers"])]
    trial: Option<u64>,
    /// Check the next stage, and change nothing
    #[arg(long)]
    dry_run: bool,
    /// Don't ask before the takeover, the point of no return or the raising of the features, and don't stop after the first broker; required if standard input is not a terminal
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

/// Which brokers are restarted, and what is accepted.
#[derive(clap::Args)]
struct RestartArgs {
    /// Restart only these brokers
    #[arg(long, value_name = "ID,..", value_delimiter = ',')]
    brokers: Vec<i32>,
    /// Restart up to this many brokers of one rack at the same time, if every partition can be written meanwhile
    #[arg(long, value_name = "COUNT", default_value_t = 1)]
    at_once: usize,
    /// How long a broker may take, in seconds, until it is back and everything is in sync
    #[arg(long, value_name = "SECONDS", default_value_t = 1800)]
    within: u64,
    #[command(flatten)]
    accept: RecordedAcceptArgs,
}

impl RestartArgs {
    fn into_options(self) -> RolloutOptions {
        let restarts = RollQuestion {
            among: self.brokers.into_iter().map(NodeId).collect(),
            at_once: self.at_once,
            ..RollQuestion::default()
        };
        RolloutOptions { restarts, within: Duration::from_secs(self.within), ..RolloutOptions::default() }
    }
}

fn parse_stage() -> impl TypedValueParser<Value = StageName> {
    PossibleValuesParser::new(StageName::list_all().map(StageName::as_str))
        .try_map(|name| StageName::list_all().find(|stage| stage.as_str() == name).ok_or("there is no such stage"))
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
        rollout.check_next_stage().await?;
        return Ok(VerbOutcome::done().add_line("this was a dry run: nothing was changed").field("dry_run", true));
    }

    let survey = ports.attend(rollout.migrate(args.until)).await?;
    Ok(VerbOutcome::done()
        .field("stage", survey.stage())
        .field("can_be_undone", survey.controllers.can_be_undone())
        .field("restarted", rollout.list_restarted())
        .field("roll_call", rollout.read_latest_roll_call())
        .add_line(survey.summarize().to_string()))
}
