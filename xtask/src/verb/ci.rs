//! `cargo xtask ci`: runs every check, without changing any file.

use clap::ValueEnum as _;

use crate::ci::{self, CiStage};
use crate::outcome::TaskOutcome;

#[derive(clap::Args)]
pub(crate) struct CiArgs {
    /// Run only these
    #[arg(value_enum)]
    stages: Vec<CiStage>,

    /// Leave out features, docs, interface, rollout and the slowest tests of the test bench, as `.ci/run` does
    #[arg(long)]
    essential: bool,

    /// Take over the results of `cargo xtask test`, which has just run on the same files, and run only the other tests
    #[arg(long)]
    after_test: bool,
}

pub(crate) async fn run(args: CiArgs) -> anyhow::Result<TaskOutcome> {
    let stages = if args.stages.is_empty() { CiStage::value_variants() } else { &args.stages };
    ci::run(stages, args.essential, args.after_test).await
}
