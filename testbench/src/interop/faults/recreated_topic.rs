//! A topic with a short retention is deleted after the takeover, and created again without configs.
//!
//! A broker that starts in KRaft mode reads the first topic's config and its removal at once. Unless the config is
//! removed by name, the broker keeps it (`ConfigurationsDelta.replay`), and deletes the messages of the second topic.

use cluster::{ClusterFixture as _, ClusterSetup, ScenarioRun, TestCluster, wait_until};
use diagnostics::Failure;
use kafka_protocol::messages::DeleteTopicsRequest;
use serde_json::json;
use testbed::kafka::topic_name;
use tokio::time::{Duration, sleep};
use zk_session::ZkOp;

const TOPIC: &str = "orders";

/// Long enough for the broker to apply a retention several times.
const DELETED_WITHIN: Duration = Duration::from_secs(5);

pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    let setup = ClusterSetup::brokers(2).broker_setting("log.retention.check.interval.ms", "500");
    let cluster = TestCluster::start(run, setup.broker_setting("log.initial.task.delay.ms", "500")).await?;
    cluster.fill_topic("kept", &[&[0, 1], &[1, 0]], 100).await?;
    cluster.client.create_topic(0, TOPIC, &[&[0, 1]]).await?;
    let config = json!({ "version": 1, "config": { "retention.ms": "1000" } }).to_string();
    cluster.zookeeper.write(vec![ZkOp::set_data(format!("/config/topics/{TOPIC}"), config, None)]).await?;
    cluster.take_over().await?;

    run.step("the topic is deleted, and created again without configs");
    let deletion = DeleteTopicsRequest::default().with_topic_names(vec![topic_name(TOPIC)]).with_timeout_ms(10_000);
    cluster.client.ask_controller(0, &deletion, 5).await?;
    wait_until("the topic is gone", async || cluster.client.read_partition(0, TOPIC, 0).await.is_err()).await?;
    cluster.fill_topic(TOPIC, &[&[0, 1]], 100).await?;
    cluster.migrate("--until brokers").await?;
    sleep(DELETED_WITHIN).await;
    cluster.check_works().await
}
