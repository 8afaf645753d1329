//! `zk2kraft step roll`: restarts all brokers into KRaft mode.

use std::time::Duration;

use controller::roll::RollQuestion;
use rollout::{RolloutOptions, StageName};

use super::migrate::conclude;
use crate::cli::{InterruptSignal, Shell, VerbOutcome, VerbResult};
use crate::ports::MachinePorts;
use crate::setup::MigrationSetup;

#[derive(clap::Args)]
pub struct RollArgs {
    /// Read and check all configurations, and restart no broker
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    restarts: RestartArgs,
}

/// Which brokers are restarted, and what is accepted.
#[derive(clap::Args)]
pub(super) struct RestartArgs {
    /// Restart only these brokers
    #[arg(long, value_name = "ID,..", value_delimiter = ',')]
    brokers: Vec<i32>,
    /// Restart up to this many brokers of one rack at the same time, if every partition can be written meanwhile
    #[arg(long, value_name = "COUNT", default_value_t = 1)]
    at_once: usize,
    /// How long a broker may take, in seconds, until it is back and everything is in sync
    #[arg(long, value_name = "SECONDS", default_value_t = 1800)]
    within: u64,
    /// Go on even if clients can't write to some partitions while a broker is down
    #[arg(long)]
    despite_partitions: bool,
    /// Go on even if brokers were started with other settings than their files have, or than the controllers have
    #[arg(long)]
    despite_differences: bool,
    /// Go on even if the listeners of restarted brokers no longer answer as before
    #[arg(long)]
    despite_listeners: bool,
    /// Go on even if a broker that was restarted earlier has lost messages of which it had the only in-sync replica,
    /// or may have
    #[arg(long)]
    despite_loss: bool,
}

impl RestartArgs {
    pub(super) fn into_options(self) -> RolloutOptions {
        let Self { brokers, at_once, within, despite_partitions, despite_differences, despite_listeners, despite_loss } =
            self;
        let restarts = RollQuestion {
            among: brokers.into_iter().collect(),
            at_once,
            despite_partitions,
            despite_listeners,
            despite_loss,
            ..RollQuestion::default()
        };
        RolloutOptions {
            restarts,
            within: Duration::from_secs(within),
            despite_differences,
            ..RolloutOptions::default()
        }
    }
}

pub(crate) async fn run(args: RollArgs, shell: &Shell) -> VerbResult {
    let setup = MigrationSetup::require()?;
    let ports = MachinePorts::new(&setup, InterruptSignal::listen()?, shell);
    let options = RolloutOptions { is_confirmed: true, ..args.restarts.into_options() };
    let rollout = ports.begin(options.clone());
    if args.dry_run {
        let survey = rollout.check_stage(Some(StageName::Brokers)).await?;
        let ready =
            survey.roll().iter().flat_map(|it| &it.remaining).filter(|id| options.restarts.is_about(**id)).count();
        return Ok(VerbOutcome::done().field("ready", ready).add_line("this was a dry run: no broker was restarted"));
    }
    let survey = rollout.take_step(StageName::Brokers).await?;
    Ok(conclude(&survey)
        .field("restarted", rollout.list_restarted())
        .field("in_kraft_mode", survey.roll().map(|it| &it.in_kraft_mode))
        .field("remaining", survey.roll().map(|it| &it.remaining)))
}
