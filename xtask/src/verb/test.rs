//! `cargo xtask test`: runs every test of the workspace, and reports the result of each.

use serde_json::json;

use crate::outcome::TaskOutcome;
use crate::suite::{SuiteOptions, SuiteReport, TestSuite};

#[derive(clap::Args)]
pub(crate) struct TestArgs {
    /// Run only tests with this text in their path within the test program
    filter: Option<String>,
}

pub(crate) async fn run(args: TestArgs) -> anyhow::Result<TaskOutcome> {
    let report = TestSuite::build(SuiteOptions { filter: args.filter, frozen_tree: false }).await?.run().await?;
    let outcome = report.lines().into_iter().fold(TaskOutcome::default(), TaskOutcome::add_line);
    let outcome = fields(&report).into_iter().fold(outcome, |outcome, (key, value)| outcome.field(key, value));
    Ok(match report.failed() {
        0 => outcome,
        failed => outcome.failed(format!("{failed} tests failed")),
    })
}

fn fields(report: &SuiteReport) -> [(&'static str, serde_json::Value); 6] {
    [
        ("passed", report.passed().into()),
        ("failed", report.failed().into()),
        ("skipped", report.skipped().into()),
        ("tests", json!(report.rows)),
        ("failures", json!(report.failures)),
        ("not_run", json!(report.not_run)),
    ]
}
