//! A broker is started in KRaft mode by hand when the controllers' log is not the one that it needs.
//!
//! It sets aside every replica that its first metadata lacks, before it is even registered.

use std::time::Duration;

use cluster::{ClusterFixture as _, ClusterSetup, MessageCode, ScenarioRun, TestCluster, includes_code, wait_until};
use diagnostics::Failure;

/// The controllers wait for the takeover, so their log has no topics.
pub(super) async fn run_before_takeover(run: &ScenarioRun) -> Result<(), Failure> {
    let mut cluster = TestCluster::start(run, ClusterSetup::brokers(1)).await?;
    cluster.fill_topic("orders", &[&[0]], 100).await?;
    cluster.migrate("--until controllers").await?;

    run.step("broker 0 is restarted in KRaft mode before the takeover");
    cluster.brokers[0].stop().await?;
    cluster.launch_by_hand(0)?;
    check_turned_away_before_copy(run, &mut cluster).await
}

/// The controller has only just started and ZooKeeper is slow, so the log has no records yet when the broker asks for
/// them.
pub(super) async fn run_before_first_records(run: &ScenarioRun) -> Result<(), Failure> {
    let mut cluster = TestCluster::start(run, ClusterSetup::brokers(1)).await?;
    cluster.fill_topic("orders", &[&[0]], 100).await?;
    cluster.brokers[0].stop().await?;

    run.step("ZooKeeper is slow, and the controller will lose it before it has written its first records");
    cluster.controllers.link.proxy.set_delay(Duration::from_secs(1));
    cluster.start_controllers().await?;
    cluster.controllers.link.cut();
    run.step("broker 0 is started in KRaft mode");
    cluster.launch_by_hand(0)?;
    cluster.brokers[0].wait_for_log("Completed transition to FollowerState").await?;
    let is_empty = !cluster.controllers.has_logged("WAIT_FOR_BROKERS");
    run.check("it asks for the log before that has records", is_empty, "see the controller's log");
    cluster.controllers.link.proxy.set_delay(Duration::ZERO);
    cluster.controllers.link.heal();
    check_turned_away_before_copy(run, &mut cluster).await
}

async fn check_turned_away_before_copy(run: &ScenarioRun, cluster: &mut TestCluster<'_>) -> Result<(), Failure> {
    cluster.check_turned_away(0, MessageCode::MetadataNotCopied).await?;
    run.step("broker 0 starts in ZooKeeper mode, as the refusal advises");
    cluster.brokers[0].start().await?;
    wait_until("it knows its topic", async || cluster.client.read_partition(0, "orders", 0).await.is_ok()).await?;
    cluster.check_works().await
}

/// The broker has kept its metadata log from a migration that was rolled back, and a topic was created since.
pub(super) async fn run_second_attempt(run: &ScenarioRun) -> Result<(), Failure> {
    let mut cluster = TestCluster::start(run, ClusterSetup::brokers(2)).await?;
    cluster.fill_topic("old", &[&[0, 1], &[1, 0], &[0, 1], &[1, 0]], 100).await?;
    cluster.take_over().await?;
    // `migrate` would remember this restart, and delete the old log by itself.
    cluster.migrate_broker_by_hand(0).await?;

    run.step("the migration is rolled back, and __cluster_metadata-0 is forgotten");
    cluster.brokers[0].restart().await?;
    cluster.wait_until_in_sync().await?;
    cluster.require_at_leader("controller rollback").await?;
    wait_until("a broker is the controller", async || cluster.is_governed_by_broker().await).await?;
    cluster.fill_topic("new", &[&[0]], 100).await?;
    cluster.take_over_by_hand().await?;
    let migrate = cluster.attempt("migrate --yes --brokers 0 --within 10").await?;
    let is_named = migrate.has_failed_with("LOG_DIRECTORY") && migrate.mentions("__cluster_metadata-0");
    run.check("`migrate` names the old log", is_named && cluster.broker_starts().is_empty(), &migrate);

    run.step("broker 0 is restarted in KRaft mode all the same");
    cluster.brokers[0].stop().await?;
    cluster.launch_by_hand(0)?;
    if !cluster.check_turned_away(0, MessageCode::MetadataLogOutdated).await? {
        return cluster.check_works().await;
    }
    let codes = cluster.plan_restart_by_hand(0)?.list_waiting_codes().await?;
    let is_named = includes_code(&codes, MessageCode::MetadataLogOutdated.about(0));
    run.check("the controller's report says why", is_named, format_args!("{codes:?}"));

    run.step("the old log is deleted, as the refusal advises");
    cluster.brokers[0].forget_metadata()?;
    cluster.brokers[0].start_in_kraft_mode().await?;
    cluster.check_works().await
}
