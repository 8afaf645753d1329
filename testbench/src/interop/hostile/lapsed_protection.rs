//! The brokers forbid the deletion of topics, and the controllers' file does not.

use cluster::{ClusterFixture as _, ClusterSetup, ScenarioRun, TestCluster};
use diagnostics::Failure;
use kafka_protocol::ResponseError::TopicDeletionDisabled;
use kafka_protocol::messages::DeleteTopicsRequest;
use testbed::kafka::{KafkaConnection, topic_name};

const SETTING: &str = "delete.topic.enable";

pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    let mut cluster =
        TestCluster::start(run, ClusterSetup::brokers(2).relaying_clients().broker_setting(SETTING, "false")).await?;
    cluster.fill_topic("orders", &[&[0, 1]], 10).await?;
    cluster.migrate("--until controllers").await?;
    cluster.controllers.unset(SETTING)?;
    cluster.start_controllers().await?;
    let go = cluster.order_takeover().await;
    if run.check("the takeover is refused, with the name of the setting", go.was_refused() && go.mentions(SETTING), &go)
    {
        cluster.take_over().await?;
    }
    let deletion = DeleteTopicsRequest::default().with_topic_names(vec![topic_name("orders")]).with_timeout_ms(10_000);
    let address = cluster.controllers.relay_address("PLAINTEXT")?;
    let mut connection = KafkaConnection::open(&address).await?;
    let code = connection.ask(&deletion, 3).await.map(|answer| answer.responses[0].error_code);
    run.check("a deletion is still refused", code == Ok(TopicDeletionDisabled.code()), format_args!("{code:?}"));
    cluster.check_works().await
}
