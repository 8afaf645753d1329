//! kafkajs creates topics half-way. With the relay it may fail only as `migrate` announces, and in migration mode not at all.

use cluster::{ClusterFixture as _, ClusterSetup, MessageCode, ScenarioRun, TestCluster};
use diagnostics::Failure;
use testbed::kafka::packages::KAFKAJS;
use tokio::process::Command;

use super::programs::RunningApplication;

const COUNT: usize = 24;

/// Returns the errors.
async fn create_topics(cluster: &TestCluster<'_>, prefix: &str) -> Result<Vec<String>, Failure> {
    let mut node = Command::new("node");
    node.args([
        "-e",
        include_str!("../../../javascript/create-topics.js"),
        "--",
        "-",
        &cluster.bootstrap(),
        prefix,
        &COUNT.to_string(),
    ]);
    let output = RunningApplication::start(cluster.run, prefix, &mut node)?.finish().await?;
    Ok(output.lines().filter_map(|line| line.strip_prefix("failed ")).map(str::to_owned).collect())
}

pub(super) async fn run(run: &ScenarioRun, uses_migration_mode: bool) -> Result<(), Failure> {
    run.run_shell(&format!("npm install --no-audit --no-fund --prefix . {KAFKAJS}"))?;
    let setup = ClusterSetup::brokers(3);
    let setup = if uses_migration_mode { setup.migration_mode() } else { setup.relaying_clients() };
    let cluster = TestCluster::start(run, setup).await?;
    cluster.fill_topic("orders", &[&[0, 1], &[1, 2]], 10).await?;
    cluster.take_over().await?;
    let errors = create_topics(&cluster, "taken-over").await?;
    run.check("after the takeover nothing fails", errors.is_empty(), format_args!("{errors:?}"));

    let migrate = cluster.require("migrate --yes --brokers 0").await?;
    let is_announced = migrate.has_announced(MessageCode::AdminClientsMayFail);
    run.check("`migrate` warns, unless it is in migration mode", is_announced != uses_migration_mode, &migrate);
    let errors = create_topics(&cluster, "half-way").await?;
    let is_expected = errors.iter().all(|error| is_announced && error.contains("NOT_CONTROLLER"));
    run.check(
        "half-way nothing fails unannounced",
        is_expected,
        format_args!("{} of {COUNT} fail, first with {:?}", errors.len(), errors.first()),
    );
    cluster.check_works().await
}
