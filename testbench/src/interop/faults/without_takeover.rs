//! The controllers wait for the takeover, which is never ordered, and every broker leaves ZooKeeper for a moment.
//!
//! With no broker there, no broker is a reason to wait. That must not count as an order to take over, least of all for
//! a cluster that the controllers have refused.

use std::time::Duration;

use cluster::{
    ClusterFixture as _, ClusterSetup, FIRST_CONTROLLER, SHORT_SESSION_MS, ScenarioRun, TestCluster, holds_within,
    wait_until,
};
use diagnostics::Failure;

const PROTOCOL: &str = "inter.broker.protocol.version";

/// How long the controllers are left alone with an empty `/brokers/ids`. A takeover begins within a second.
const LEFT_ALONE: Duration = Duration::from_secs(8);

pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    let setup = ClusterSetup::brokers(1).broker_setting(PROTOCOL, "2.7");
    let mut cluster =
        TestCluster::start(run, setup.broker_setting("zookeeper.session.timeout.ms", SHORT_SESSION_MS)).await?;
    cluster.fill_topic("orders", &[&[0]], 100).await?;
    cluster.start_controllers().await?;
    let names_the_protocol = async || cluster.read_status().await.to_string().contains(PROTOCOL);
    wait_until("the controllers refuse the broker's protocol", names_the_protocol).await?;

    run.step("the broker loses its session with ZooKeeper");
    let znode = cluster.brokers[0].znode();
    cluster.brokers[0].link.cut();
    wait_until("the session ends", async || cluster.zookeeper.lacks(&znode).await).await?;
    let is_untouched =
        check_untouched(run, &cluster, "a refused cluster is not taken over when its brokers vanish").await;
    cluster.brokers[0].link.heal();
    wait_until("the broker is back in ZooKeeper", async || cluster.zookeeper.has(&znode).await).await?;
    if !is_untouched {
        return cluster.check_works().await;
    }

    run.step("the protocol is raised, as the refusal advises");
    cluster.brokers[0].stop().await?;
    cluster.brokers[0].settings.remove(PROTOCOL);
    cluster.brokers[0].start().await?;
    let is_ready = async || cluster.ask_about_takeover().await.succeeded();
    wait_until("a dry run of the takeover finds nothing", is_ready).await?;
    run.step("the whole cluster is stopped for maintenance");
    cluster.brokers[0].stop().await?;
    check_untouched(run, &cluster, "a cluster that is ready is not taken over when it is stopped").await;
    cluster.brokers[0].start().await?;

    let go = cluster.order_takeover().await;
    run.check("the cluster is taken over when that is ordered", go.succeeded() && cluster.is_dual_writing().await, &go);
    cluster.check_works().await?;
    cluster.check_health().await;
    Ok(())
}

async fn check_untouched(run: &ScenarioRun, cluster: &TestCluster<'_>, promise: &str) -> bool {
    let is_ours = async || cluster.zookeeper.read_controller().await.is_some_and(|id| id >= FIRST_CONTROLLER);
    let is_untouched = !holds_within(LEFT_ALONE, is_ours).await && cluster.zookeeper.lacks("/migration").await;
    let controller = match cluster.zookeeper.read_controller().await {
        Some(id) => id.to_string(),
        None => "no node".to_owned(),
    };
    run.check(promise, is_untouched, format_args!("/controller names {controller}"))
}
