//! The first broker gets its partitions back, and is judged by what its clients get.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;

use cluster::{ClusterFixture as _, ScenarioRun, TestCluster};
use diagnostics::Failure;
use futures::future::join;
use tokio::time::sleep;

use super::programs::{RunningApplication, with_coordinators};

const WRITE_EVERY: Duration = Duration::from_millis(100);
const HOUR: Duration = Duration::from_secs(3600);

async fn list_leaders(cluster: &TestCluster<'_>) -> Result<BTreeMap<(String, i32), Option<i32>>, Failure> {
    Ok(cluster
        .client
        .read_metadata(1)
        .await?
        .partitions
        .into_iter()
        .map(|it| ((it.topic, it.partition), it.leader))
        .collect())
}

/// Writes to a topic, with timestamps of this age, for as long as a condition holds.
async fn write_while(
    cluster: &TestCluster<'_>,
    topic: &str,
    age: Duration,
    is_running: impl Fn() -> bool,
) -> Infallible {
    loop {
        if is_running() {
            _ = cluster.client.try_write_aged(1, topic, 0, 1, age).await;
        }
        sleep(WRITE_EVERY).await;
    }
}

/// A nightly job and a consumer both end with the first restart. Only the consumer is missed.
pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    let cluster =
        TestCluster::start(run, with_coordinators(2).setting("auto.leader.rebalance.enable", "false")).await?;
    for topic in ["orders", "nightly", "idle"] {
        cluster.client.create_topic(0, topic, &[&[0, 1], &[1, 0]]).await?;
    }
    run.step("broker 0 leads a partition that prefers broker 1");
    cluster.client.reassign(0, "idle", &[1, 0]).await?;
    cluster.client.try_write_aged(0, "nightly", 0, 10, 24 * HOUR).await?;
    let orders = RunningApplication::start_python(&cluster, "produce", &["orders"]).await?;
    let billing = RunningApplication::start_python(&cluster, "consume", &["orders", "billing"]).await?;
    billing.wait_for_more("committed", 2).await?;
    let (leaders, is_tonight) = (list_leaders(&cluster).await?, Cell::new(true));
    cluster.init().await?;

    let migrating = async {
        cluster.take_over().await?;
        let (migrate, _) = cluster.hold_at("migrate --yes", "start_broker").await?;
        run.step("the job ends, and the consumer dies");
        is_tonight.set(false);
        drop(billing);
        cluster.finish(migrate).await
    };
    let migrate = tokio::select! {
        migrate = migrating => migrate?,
        never = write_while(&cluster, "nightly", Duration::ZERO, || is_tonight.get()) => match never {},
    };
    let is_named = migrate.was_refused() && migrate.text.contains("`--accept COMMITS_STOPPED:billing`");
    run.check("`migrate` stops, and names the group and nothing else", is_named, &migrate);
    let now = list_leaders(&cluster).await?;
    run.check("the first broker leads what it led", now == leaders, format_args!("{now:?}"));

    run.step("the consumer is started again");
    let billing = RunningApplication::start_python(&cluster, "consume", &["orders", "billing"]).await?;
    billing.wait_for_more("committed", 15).await?;
    let migrate = cluster.require("migrate --yes --until brokers").await?;
    let is_judged =
        migrate.text.contains("clients after the restart of broker 1: as before (1 topic and 1 group in steady use)");
    run.check("then the roll goes on, and judges the next broker", is_judged, &migrate);
    let now = list_leaders(&cluster).await?;
    run.check("every broker leads what it led", now == leaders, format_args!("{now:?}"));
    drop((orders, billing));
    Ok(())
}

/// From the first restart on, a producer's messages are too old for their topic.
pub(super) async fn run_with_frequent_error(run: &ScenarioRun) -> Result<(), Failure> {
    const ERROR: &str = "ERROR_FREQUENT:Produce.INVALID_TIMESTAMP";
    let setup = with_coordinators(2).with_jmx().broker_setting("log.message.timestamp.before.max.ms", "60000");
    let cluster = TestCluster::start(run, setup).await?;
    cluster.fill_topic("orders", &[&[0, 1]], 10).await?;
    cluster.init().await?;
    let story = async {
        let migrate = cluster.attempt("migrate --yes").await?;
        run.check(
            "`migrate` stops, and names the request and the error",
            migrate.was_refused() && migrate.text.contains(ERROR),
            &migrate,
        );
        cluster.check_refusal("status", ERROR).await?;
        cluster.migrate(&format!("--until brokers --accept {ERROR}")).await
    };
    let is_restarted = || cluster.brokers[0].count_restarts() > 0;
    let (steady, refused) =
        (write_while(&cluster, "orders", Duration::ZERO, || true), write_while(&cluster, "orders", HOUR, is_restarted));
    tokio::select! {
        ended = story => ended?,
        (never, _) = join(steady, refused) => match never {},
    }
    cluster.check_works().await
}
