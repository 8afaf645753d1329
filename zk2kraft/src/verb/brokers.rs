//! `zk2kraft step brokers`: restarts all brokers into KRaft mode.

use std::time::Duration;

use control_protocol::roll::RollQuestion;
use deployment::setup::MigrationSetup;
use rollout::{RolloutOptions, StageName};
use terminal::{InterruptSignal, Shell, VerbOutcome, VerbResult};

use super::migrate::conclude;
use crate::cli::AcceptArgs;
use crate::ports::MachinePorts;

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
    #[command(flatten)]
    pub(super) accept: AcceptArgs,
}

impl RestartArgs {
    pub(super) fn into_options(self) -> RolloutOptions {
        let restarts = RollQuestion {
            among: self.brokers.into_iter().collect(),
            at_once: self.at_once,
            ..RollQuestion::default()
        };
        RolloutOptions { restarts, within: Duration::from_secs(self.within), ..RolloutOptions::default() }
    }
}

pub(crate) async fn run(args: RollArgs, shell: &Shell) -> VerbResult {
    let setup = args.restarts.accept.add_to(MigrationSetup::require()?);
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
