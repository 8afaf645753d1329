//! `cargo xtask test`: runs every test of the workspace, and reports the result of each.

use crate::outcome::TaskOutcome;
use crate::suite::{SuiteOptions, TestSuite};

#[derive(clap::Args)]
pub(crate) struct TestArgs {
    /// Run only tests with this text in their path within the test program
    filter: Option<String>,
}

pub(crate) async fn run(args: TestArgs) -> anyhow::Result<TaskOutcome> {
    let suite = TestSuite::build(SuiteOptions { filter: args.filter, ..SuiteOptions::default() }).await?;
    Ok(suite.run().await?.to_outcome())
}
