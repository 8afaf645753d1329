//! During the roll a broker comes back with an empty, formatted log directory, for example because its volume was not
//! mounted. Meanwhile all controllers are restarted, except for the one that has permitted the restart.
//!
//! Replicas that others have too catch up. A partition with a single replica is in sync at once, and empty, so only its
//! end offset from before the restart shows the loss.

use std::fs;
use std::time::Duration;

use cluster::{ClusterFixture as _, ClusterSetup, ScenarioRun, TestCluster};
use diagnostics::Failure;
use testbed::kafka::Properties;
use tokio::time::sleep;

/// Far less than the time between two rounds in which controllers ask for all end offsets.
const NOTED_WITHIN: Duration = Duration::from_secs(5);

pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    let mut cluster = TestCluster::start(run, ClusterSetup::brokers(2).controllers(3)).await?;
    cluster.fill_topic("shared", &[&[0, 1]], 200).await?;
    cluster.take_over().await?;
    cluster.fill_topic("single", &[&[0]], 200).await?;
    sleep(NOTED_WITHIN).await;

    run.step("`migrate` restarts broker 0, which finds an empty directory");
    let (migrate, _) = cluster.hold_at("migrate --yes --brokers 0", "start_broker").await?;
    let leader = cluster.require_leader().await?;
    cluster.controllers.launch(&[])?;
    cluster.controllers.signal(leader, "KILL")?;
    let log_dir = cluster.brokers[0].log_dirs[0].clone();
    let volume = run.folder.join("unmounted-volume");
    let cluster_id = cluster.zookeeper.get("/cluster/id").await?.unwrap_or_default();
    let formatted = Properties::new()
        .with("version", 1)
        .with("node.id", 0)
        .with("cluster.id", cluster_id["id"].as_str().unwrap_or_default());
    fs::rename(&log_dir, &volume)
        .and_then(|()| fs::create_dir(&log_dir))
        .and_then(|()| formatted.write(&log_dir.join("meta.properties")))
        .map_err(Failure::unwritten(&log_dir))?;
    let migrate = cluster.finish(migrate).await?;
    let names_the_loss = migrate.was_refused() && migrate.mentions("single-0");
    if !run.check("`migrate` stops, and names the partition that has lost its messages", names_the_loss, &migrate) {
        return cluster.check_works().await;
    }
    let migrate = cluster.attempt("migrate --yes --brokers 1 --within 10").await?;
    let is_refused = migrate.was_refused_with("MESSAGES_LOST:0") && cluster.brokers[1].count_restarts() == 0;
    run.check("`migrate` restarts no other broker", is_refused, &migrate);

    let finalize = cluster.ask_about_finalization().await;
    run.check(
        "the finalization is refused for that loss too",
        finalize.was_refused() && finalize.mentions("single-0"),
        &finalize,
    );

    run.step("the volume is mounted, and broker 0 is restarted");
    cluster.brokers[0].stop().await?;
    fs::remove_dir_all(&log_dir).and_then(|()| fs::rename(&volume, &log_dir)).map_err(Failure::unwritten(&log_dir))?;
    cluster.brokers[0].start_in_kraft_mode().await?;
    cluster.check_works().await?;
    let migrate = cluster.attempt("migrate --yes --brokers 1").await?;
    run.check("the roll can go on", migrate.succeeded(), &migrate);
    Ok(())
}
