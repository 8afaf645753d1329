//! `zk2kraft rollback`: takes the cluster back to ZooKeeper, with its brokers.

use std::time::Duration;

use deployment::setup::MigrationSetup;
use rollout::RolloutOptions;
use terminal::{InterruptSignal, Shell, VerbOutcome, VerbResult};

use crate::cli::RecordedAcceptArgs;
use crate::ports::MachinePorts;

/// The flags that `rollback` and `controller rollback` share.
#[derive(clap::Args)]
pub(super) struct RoleReturnArgs {
    /// Print the plan, with the conditions before and after each step, and change nothing in ZooKeeper
    #[arg(long)]
    pub(super) dry_run: bool,

    /// How long to wait for the live brokers to elect a controller, in seconds (at most an hour)
    #[arg(long, default_value_t = 30, value_name = "SECONDS", value_parser = clap::value_parser!(u64).range(0..=3600))]
    pub(super) election_seconds: u64,
}

#[derive(clap::Args)]
pub struct RollbackArgs {
    #[command(flatten)]
    role_return: RoleReturnArgs,
    #[command(flatten)]
    accept: RecordedAcceptArgs,
    /// How long a broker may take, in seconds, until it is back and everything is in sync
    #[arg(long, value_name = "SECONDS", default_value_t = 1800)]
    within: u64,
    /// Don't ask for confirmation; required if standard input is not a terminal
    #[arg(long)]
    yes: bool,
}

pub(crate) async fn run(args: RollbackArgs, shell: &Shell) -> VerbResult {
    let RoleReturnArgs { dry_run, election_seconds } = args.role_return;
    let setup = args.accept.add_to(MigrationSetup::require()?);
    let ports = MachinePorts::new(&setup, InterruptSignal::listen()?, shell);
    let rollout = ports.begin(RolloutOptions {
        is_confirmed: args.yes,
        within: Duration::from_secs(args.within),
        election_timeout: Duration::from_secs(election_seconds),
        ..RolloutOptions::default()
    });

    let line = if dry_run {
        rollout.check_rollback().await?;
        "this was a dry run: nothing was changed".to_owned()
    } else {
        ports.attend(rollout.roll_back()).await?.to_string()
    };
    Ok(VerbOutcome::done()
        .field("dry_run", dry_run)
        .field("rolled_back", !dry_run)
        .field("returned", rollout.list_restarted())
        .add_line(line))
}
