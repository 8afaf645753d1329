//! `cargo xtask prove`: the long runs, started by hand before a large piece of work is finished.

use crate::outcome::TaskOutcome;
use crate::suite::{SuiteOptions, TestSuite};

#[derive(clap::Args)]
pub(crate) struct ProveArgs {
    /// Run only the scenarios with this text in their name, for example sim::, faults or unmended
    filter: Option<String>,

    /// Leave out those with this text in their name; may be repeated
    #[arg(long, value_name = "TEXT")]
    skip: Vec<String>,

    /// Print their names, and run nothing
    #[arg(long)]
    list: bool,

    /// Use the build of `cargo xtask test`. It is too slow for the large fleet and for measurements
    #[arg(long)]
    unoptimized: bool,
}

pub(crate) async fn run(args: ProveArgs) -> anyhow::Result<TaskOutcome> {
    let cargo_arguments: &[&str] = match args.list || args.unoptimized {
        true => &["--test", "scenarios"],
        false => &["--test", "scenarios", "--profile", "optimized"],
    };
    let suite = TestSuite::build(SuiteOptions { filter: None, frozen_tree: true, cargo_arguments }).await?;
    let skipped = args.skip.iter().map(String::as_str).chain(["quick::"]);
    let choice: Vec<_> = skipped.flat_map(|text| ["--skip", text]).chain(args.filter.as_deref()).collect();
    if args.list {
        let names = suite.list_scenarios(&choice).await?;
        return Ok(names.iter().fold(TaskOutcome::default(), TaskOutcome::add_line).field("scenarios", &names));
    }
    Ok(suite.run_scenarios("prove", &choice).await?.to_outcome())
}
