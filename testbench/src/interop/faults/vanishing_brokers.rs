//! While `migrate` waits for one broker, the others lose their sessions with ZooKeeper, and keep running.
//!
//! `migrate` starts a broker that is down at once, because that takes no replica offline. If it takes these for down, a
//! short network fault becomes a restart of the whole cluster.

use std::time::Duration;

use cluster::{
    ClusterFixture as _, ClusterSetup, FIRST_CONTROLLER, SHORT_SESSION_MS, ScenarioRun, TestCluster, holds_within,
    wait_until,
};
use diagnostics::Failure;

const MIGRATE: &str = "migrate --yes --until brokers";
/// How long the brokers stay away: longer than `migrate` needs to take a broker for down.
const AWAY_FOR: Duration = Duration::from_secs(15);

/// By then a broker has a process, and is still seconds away from its registration.
const JAVA_RUNS_AFTER: Duration = Duration::from_millis(200);

pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    let setup = ClusterSetup::brokers(3).broker_setting("zookeeper.session.timeout.ms", SHORT_SESSION_MS);
    let mut cluster = TestCluster::start(run, setup.setting("min.insync.replicas", "2")).await?;
    cluster.fill_topic("orders", &[&[0, 1, 2], &[1, 2, 0], &[2, 0, 1]], 100).await?;
    cluster.take_over().await?;

    let (migrate, id) = cluster.hold_at(MIGRATE, "start_broker").await?;
    let first = id.unsigned_abs() as usize;
    run.step(format_args!("`migrate` restarts broker {first}, which is slow to come back"));
    cluster.serve_waiting_commands().await?;
    tokio::time::sleep(JAVA_RUNS_AFTER).await;
    cluster.brokers[first].signal("STOP")?;

    run.step("the other brokers lose their sessions with ZooKeeper");
    let others = || cluster.brokers.iter().filter(|broker| broker.id != id);
    for broker in others() {
        broker.link.cut();
    }
    // Beside Kafka 2.8 the controller has an entry there too.
    let count_brokers = |ids: Vec<String>| ids.iter().filter(|id| **id != FIRST_CONTROLLER.to_string()).count();
    let registered = async || cluster.zookeeper.list_children("/brokers/ids").await.ok().map(count_brokers);
    wait_until("the sessions end", async || registered().await == Some(0)).await?;
    holds_within(AWAY_FOR, async || cluster.list_requested().len() > 1).await;
    let requested = cluster.list_requested();
    let seen = format_args!("restart commands for {requested:?}");
    let is_careful =
        run.check("`migrate` restarts no broker that has only lost its session", requested.is_empty(), seen);
    for broker in others() {
        broker.link.heal();
    }
    wait_until("they are back in ZooKeeper", async || registered().await == Some(2)).await?;

    cluster.brokers[first].signal("CONT")?;
    cluster.brokers[first].wait_until_started().await?;
    if is_careful {
        let stopped = cluster.finish(migrate).await?;
        run.check("`migrate` stops, because several brokers have vanished", stopped.was_refused(), &stopped);
        cluster.wait_until_in_sync().await?;
        let again = cluster.attempt(MIGRATE).await?;
        run.check("the same command finishes the roll", again.succeeded(), &again);
    }
    cluster.check_works().await
}
