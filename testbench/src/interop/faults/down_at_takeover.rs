//! A topic has another id in ZooKeeper than on its only broker, and that broker is down during the takeover.
//!
//! The ids of a running broker are compared before the takeover. One that escapes this, and is then started in KRaft
//! mode, sets the topic's directory aside as a stray.

use cluster::{
    ClusterFixture as _, ClusterSetup, MessageCode, REACTION_MAX, ScenarioRun, TestCluster, holds_within, wait_until,
};
use diagnostics::Failure;
use serde_json::{Value, json};
use testbed::kafka::TestedRelease;
use zk_session::ZkOp;

const ZNODE: &str = "/brokers/topics/single";

/// Returns a cluster with running controllers, in which broker 1 is down and has the topic with another id than
/// ZooKeeper; and the topic's znode as it was.
async fn prepare(run: &ScenarioRun) -> Result<(TestCluster<'_>, Value), Failure> {
    let cluster = TestCluster::start(run, ClusterSetup::brokers(2)).await?;
    cluster.fill_topic("single", &[&[1]], 100).await?;
    cluster.fill_topic("shared", &[&[0, 1]], 100).await?;
    cluster.migrate("--until controllers").await?;
    run.step("an old tool writes the topic without its id, and the next controller generates another");
    let original = cluster.zookeeper.get(ZNODE).await?.unwrap_or_default();
    write_and_elect(&cluster, &json!({ "version": 1, "partitions": original["partitions"] })).await?;
    cluster.start_controllers().await?;
    let names_the_topic = async || cluster.read_status().await.to_string().contains("single");
    wait_until("the controllers notice the other id", names_the_topic).await?;

    run.step("broker 1 is stopped");
    cluster.brokers[1].stop().await?;
    Ok((cluster, original))
}

/// The operator does without `migrate`, and starts the broker with a file of their own.
pub(super) async fn run_started_by_hand(run: &ScenarioRun) -> Result<(), Failure> {
    let (mut cluster, original) = prepare(run).await?;
    cluster.order_takeover_without(1).await.require_success()?;

    run.step("broker 1 is started in KRaft mode by hand");
    cluster.launch_by_hand(1)?;
    if !cluster.check_turned_away(1, MessageCode::TopicIdsUncompared).await? {
        return cluster.check_works().await;
    }

    run.step("broker 1 starts in ZooKeeper mode, as the refusal advises");
    cluster.brokers[1].start().await?;
    cluster.roll_back().await?;
    cluster.brokers[1].forget_metadata()?;
    repair_and_cross(run, &cluster, &original).await
}

pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    let (mut cluster, original) = prepare(run).await?;
    // An order waits a minute for the broker before it is refused, which is too long for CI.
    let go = if run.quick { cluster.ask_about_takeover().await } else { cluster.order_takeover().await };
    let is_refused = go.was_refused() && cluster.zookeeper.lacks("/migration").await;
    run.check("the takeover is refused while a broker with replicas is down", is_refused, &go);
    if !cluster.is_dual_writing().await {
        run.step("the operator insists on a takeover without broker 1");
        cluster.order_takeover_without(1).await;
    }

    if cluster.is_dual_writing().await {
        let migrate = cluster.attempt("migrate --yes --brokers 1").await?;
        let is_refused = migrate.was_refused() && !cluster.brokers[1].is_started();
        if !run.check("`migrate` does not start a broker whose topic ids were never compared", is_refused, &migrate) {
            return cluster.check_works().await;
        }
        run.step("broker 1 starts in ZooKeeper mode, as the refusal advises");
        cluster.brokers[1].start().await?;
        let names_the_topic = async || cluster.read_status().await.to_string().contains("single");
        wait_until("the controllers notice the other id again", names_the_topic).await?;
        let migrate = cluster.attempt("migrate --yes --brokers 1 --within 10").await?;
        let is_refused = migrate.was_refused() && cluster.broker_starts().is_empty();
        run.check("`migrate` refuses a broker that has a topic with another id", is_refused, &migrate);
        cluster.roll_back().await?;
    } else {
        cluster.brokers[1].start().await?;
    }
    repair_and_cross(run, &cluster, &original).await
}

/// Before Kafka 3.1 only a controller's own requests compare ids, so the proof must find the other one.
pub(super) async fn run_on_old_release(run: &ScenarioRun) -> Result<(), Failure> {
    let cluster = TestCluster::start(run, ClusterSetup::brokers(2).release(TestedRelease::V2_8)).await?;
    cluster.fill_topic("single", &[&[1]], 100).await?;
    cluster.fill_topic("shared", &[&[0, 1]], 100).await?;
    let original = cluster.zookeeper.get(ZNODE).await?.unwrap_or_default();
    // Kafka 2.8 stores an id only at the second request about a replica.
    write_and_elect(&cluster, &original).await?;
    let file = cluster.brokers[1].find_replica_dir("single-0")?.join("partition.metadata");
    wait_until("the replica has its id", async || file.exists()).await?;
    cluster.migrate("--until controllers").await?;
    run.step("an old tool writes the topic without its id, and the next controller generates another");
    write_and_elect(&cluster, &json!({ "version": 1, "partitions": original["partitions"] })).await?;
    cluster.start_controllers().await?;
    let go = cluster.order_takeover().await;
    run.check("the takeover fails, and names the topic", !go.succeeded() && go.mentions("single"), &go);
    let is_back = holds_within(REACTION_MAX, async || cluster.is_governed_by_broker().await).await;
    run.check("a broker is the controller again", is_back, "by /controller");
    repair_and_cross(run, &cluster, &original).await
}

async fn repair_and_cross(run: &ScenarioRun, cluster: &TestCluster<'_>, original: &Value) -> Result<(), Failure> {
    run.step("the id is put back, as docs/guides/troubleshooting.md describes");
    write_and_elect(cluster, original).await?;
    cluster.wait_until_in_sync().await?;
    cluster.migrate_broker(1, "").await?;
    cluster.check_works().await
}

/// Writes the topic's znode, and has the brokers elect another controller, which reads it and adds an id if it has
/// none.
async fn write_and_elect(cluster: &TestCluster<'_>, topic: &Value) -> Result<(), Failure> {
    let zookeeper = &cluster.zookeeper;
    zookeeper.write(vec![ZkOp::set_data(ZNODE, topic.to_string(), None), ZkOp::delete("/controller", None)]).await?;
    wait_until("a broker is the controller, and the topic has an id", async || {
        let has_id = matches!(zookeeper.get(ZNODE).await, Ok(Some(topic)) if topic["topic_id"].is_string());
        has_id && zookeeper.has("/controller").await
    })
    .await
}
