//! The first broker gets its partitions back, and is judged by what its clients get.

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
        .map(|partition| ((partition.topic, partition.partition), partition.leader))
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

/// A consumer dies during the first restart. Without JMX the roll call can only name it.
pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    let cluster =
        TestCluster::start(run, with_coordinators(2).setting("auto.leader.rebalance.enable", "false")).await?;
    for topic in ["orders", "idle"] {
        cluster.client.create_topic(0, topic, &[&[0, 1], &[1, 0]]).await?;
    }
    run.step("broker 0 leads a partition that prefers broker 1");
    cluster.client.reassign(0, "idle", &[1, 0]).await?;
    let orders = RunningApplication::start_python(&cluster, "produce", &["orders"]).await?;
    let billing = RunningApplication::start_python(&cluster, "consume", &["orders", "billing"]).await?;
    billing.wait_for_more("committed", 2).await?;
    let leaders = list_leaders(&cluster).await?;
    cluster.take_over().await?;

    let (migrate, _) = cluster.hold_at("migrate --json", "start_broker").await?;
    run.step("the consumer dies");
    drop(billing);
    let migrate = cluster.finish(migrate).await?;
    let is_named = migrate.succeeded() && migrate.list_roll_call_names("not_seen", "group") == ["billing"];
    run.check("`migrate` names the group as not seen, and does not fail", is_named, &migrate);
    run.check(
        "and the broker whose errors it could not count",
        migrate.list_roll_call_names("not_seen", "broker") == ["0"],
        &migrate,
    );
    let now = list_leaders(&cluster).await?;
    run.check("the first broker leads what it led", now == leaders, format_args!("{now:?}"));

    run.step("the consumer is started again");
    let billing = RunningApplication::start_python(&cluster, "consume", &["orders", "billing"]).await?;
    billing.wait_for_more("committed", 15).await?;
    let migrate = cluster.require("migrate --yes --until brokers --json").await?;
    let is_judged = migrate.list_roll_call_names("served", "group") == ["billing"]
        && migrate.list_roll_call_names("served", "topic") == ["orders"];
    run.check("then the roll goes on, and judges the next broker", is_judged, &migrate);
    let now = list_leaders(&cluster).await?;
    run.check("every broker leads what it led", now == leaders, format_args!("{now:?}"));
    drop((orders, billing));
    Ok(())
}

/// From the first restart on, a producer's messages are too old for their topic.
pub(super) async fn run_with_refused_messages(run: &ScenarioRun) -> Result<(), Failure> {
    const ERROR: &str = "CLIENTS_REFUSED:Produce.INVALID_TIMESTAMP";
    let setup = with_coordinators(2).with_jmx().broker_setting("log.message.timestamp.before.max.ms", "60000");
    let cluster = TestCluster::start(run, setup).await?;
    cluster.fill_topic("orders", &[&[0, 1]], 10).await?;
    cluster.init().await?;
    let story = async {
        let migrate = cluster.attempt("migrate --yes --json").await?;
        run.check(
            "`migrate` stops, and names the request and the error",
            migrate.was_refused() && migrate.list_roll_call_blockers() == [ERROR],
            &migrate,
        );
        cluster.check_refusal("status", ERROR).await?;
        cluster.migrate(&format!("--until brokers --accept {ERROR}")).await
    };
    let is_restarted = || cluster.brokers[0].count_restarts() > 0;
    let steady = write_while(&cluster, "orders", Duration::ZERO, || true);
    let refused = write_while(&cluster, "orders", HOUR, is_restarted);
    tokio::select! {
        ended = story => ended?,
        (never, _) = join(steady, refused) => match never {},
    }
    cluster.check_works().await
}
