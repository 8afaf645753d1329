//! `cargo xtask test`: runs the tests of the product.

use crate::outcome::TaskOutcome;
use crate::suite::{SuiteOptions, SuiteScope, TestSuite};

#[derive(clap::Args)]
pub(crate) struct TestArgs {
    /// Run only tests with this text in their path within the test program
    filter: Option<String>,
}

const LEFT_OUT: &str =
    "left out: the test bench (`cargo xtask ci tests`), and the scenarios with real brokers (`cargo xtask prove`)";

pub(crate) async fn run(args: TestArgs) -> anyhow::Result<TaskOutcome> {
    let options = SuiteOptions { scope: SuiteScope::Product, filter: args.filter, frozen_tree: false };
    let suite = TestSuite::build(options).await?;
    Ok(suite.run().await?.to_outcome().add_line(LEFT_OUT))
}
