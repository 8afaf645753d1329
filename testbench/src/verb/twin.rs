//! `cargo xtask twin`: compares a cluster that is migrated with one that stays on ZooKeeper.

use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::time::Duration;

use diagnostics::Failure;
use terminal::{InterruptSignal, Shell, VerbOutcome, VerbResult, fields_of};
use testbed::kafka::TestedRelease;

use crate::twin::{self, TwinOptions};

#[derive(clap::Args)]
pub(crate) struct TwinArgs {
    /// The seed of the first history; by default a random one
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
    /// How many histories to run, with consecutive seeds
    #[arg(long, value_name = "N", default_value = "1")]
    histories: NonZeroUsize,
    /// Instead, start new histories for N seconds
    #[arg(long, value_name = "N", conflicts_with_all = ["histories", "steps", "list"])]
    seconds: Option<u64>,
    /// How many histories run at the same time
    #[arg(long, value_name = "N", default_value = "2")]
    jobs: NonZeroUsize,
    /// Run only these steps of the history, as a failure prints them
    #[arg(long, value_name = "N,..", value_delimiter = ',', requires = "seed", conflicts_with = "histories")]
    steps: Vec<usize>,
    /// How often the first history with a difference is replayed with fewer steps, to find those that matter
    #[arg(long, value_name = "N", default_value = "8")]
    shrink: usize,
    /// Short histories, which end with the finalization
    #[arg(long)]
    quick: bool,
    /// The release of the brokers on ZooKeeper: 2.8 to 3.4, or 3.9
    #[arg(long, value_name = "RELEASE", default_value = "3.9", value_parser = TestedRelease::parse_origin)]
    from: TestedRelease,
    /// Print the brokers' settings and the numbered steps of the history, and run nothing
    #[arg(long, requires = "seed", conflicts_with_all = ["histories", "steps"])]
    list: bool,
    /// The build of zk2kraft to test; by default the one in this program
    #[arg(long, value_name = "PATH")]
    program: Option<PathBuf>,
}

pub(crate) async fn run(args: TwinArgs, shell: &Shell) -> VerbResult {
    let TwinArgs { seed, histories, seconds, jobs, steps, shrink, quick, from, list, program } = args;
    if list && let Some(seed) = seed {
        let lines = twin::describe_history(seed, quick, from)?;
        return Ok(lines.iter().fold(VerbOutcome::done(), VerbOutcome::add_line).field("lines", lines));
    }
    let first_seed = match seed {
        Some(seed) => seed,
        None => {
            getrandom::u32().map_err(|error| Failure::failed("there is no random seed").why(error.to_string()))?.into()
        }
    };
    let options = TwinOptions {
        first_seed,
        histories: if seconds.is_some() { usize::MAX } else { histories.get() },
        time_limit: seconds.map_or(Duration::MAX, Duration::from_secs),
        jobs: jobs.get(),
        steps: if steps.is_empty() { None } else { Some(steps) },
        replays_max: shrink,
        quick,
        from,
        program,
    };
    let report = InterruptSignal::listen()?.run_unless_requested(twin::run(&options, shell)).await?;
    if report.failures.is_empty() {
        return Ok(report
            .summary()
            .into_iter()
            .fold(VerbOutcome::done(), VerbOutcome::add_line)
            .fields(fields_of(&report)));
    }
    let failure = Failure::failed(format!("{} of {} histories have failed", report.failures.len(), report.histories));
    Err(failure.whys(report.summary()).fields(fields_of(&report)))
}
