//! Topics are created with a config while a client asks a broker in ZooKeeper mode for them.
//!
//! The broker has not heard of the topic yet, writes an empty config, and only then fails to create the topic
//! (`AdminZkClient.createTopicWithAssignment`). So a topic that was to keep its messages for ever keeps them for a
//! week. Kafka's controller does not notice that. Ours puts the config back.

use std::collections::BTreeSet;
use std::time::Duration;

use cluster::{
    ClusterFixture as _, ClusterSetup, MessageCode, REACTION_MAX, ScenarioRun, TestCluster, failed, holds_within,
};
use diagnostics::Failure;
use kafka_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::{CreateTopicsRequest, DescribeConfigsRequest};
use kafka_protocol::protocol::StrBytes;
use testbed::kafka::acl::TOPIC;
use testbed::kafka::topic_name;
use tokio::time::sleep;

const TOPICS: u64 = 200;

/// The client's request follows the creation by up to this many milliseconds, which covers the time that it takes.
const DELAY_MAX_MS: u64 = 20;

pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    let cluster = TestCluster::start(run, ClusterSetup::brokers(2)).await?;
    let before = race(&cluster, "before").await?;
    let emptied_before = count_emptied(&cluster, &before).await?;
    cluster.take_over().await?;
    let created = race(&cluster, "after").await?;
    let mut emptied = Ok(0);
    holds_within(REACTION_MAX, async || {
        emptied = count_emptied(&cluster, &created).await;
        matches!(emptied, Ok(0))
    })
    .await;
    let emptied = emptied?;
    let is_met = cluster.controllers.has_logged_code(MessageCode::ConfigsRestored);
    run.check(
        "no topic loses its config",
        !created.is_empty() && emptied == 0,
        format_args!(
            "{emptied} of {} have, and {} put back; with Kafka's controller {emptied_before} of {}",
            created.len(),
            if is_met { "some were" } else { "none was" },
            before.len()
        ),
    );
    let verify = cluster.attempt("tool verify").await?;
    run.check("ZooKeeper and the log agree", verify.succeeded(), &verify);
    cluster.check_health().await;
    Ok(())
}

/// Returns the topics whose creation was acknowledged.
async fn race(cluster: &TestCluster<'_>, prefix: &str) -> Result<Vec<String>, Failure> {
    let asked = i32::from(cluster.zookeeper.read_controller().await == Some(0));
    let mut created = Vec::new();
    for number in 0..TOPICS {
        let name = format!("{prefix}-{number}");
        let ask = async {
            sleep(Duration::from_millis(number % DELAY_MAX_MS)).await;
            cluster.client.ask_for_topic(asked, &name).await
        };
        let request = creation(&name);
        let (response, _) = tokio::join!(cluster.client.ask_controller(asked, &request, 5), ask);
        if response.is_ok_and(|response| response.topics.iter().all(|topic| topic.error_code == 0)) {
            created.push(name);
        }
    }
    cluster.wait_until_in_sync().await?;
    Ok(created)
}

/// How many of these topics lack their config in ZooKeeper, or on a broker.
async fn count_emptied(cluster: &TestCluster<'_>, topics: &[String]) -> Result<usize, Failure> {
    let mut emptied = BTreeSet::new();
    for name in topics {
        let znode = cluster.zookeeper.get(&format!("/config/topics/{name}")).await?.unwrap_or_default();
        emptied.extend((znode["config"]["retention.ms"] != "-1").then(|| name.clone()));
    }
    let resource = |name: &String| {
        DescribeConfigsResource::default()
            .with_resource_type(TOPIC)
            .with_resource_name(StrBytes::from_string(name.clone()))
            .with_configuration_keys(Some(vec![StrBytes::from_static_str("retention.ms")]))
    };
    let request = DescribeConfigsRequest::default().with_resources(topics.iter().map(resource).collect());
    let response = cluster.client.ask(0, &request, 2).await.map_err(failed("the configs are not described"))?;
    let lacking = response
        .results
        .iter()
        .filter(|result| !result.configs.iter().any(|config| config.value.as_deref() == Some("-1")));
    emptied.extend(lacking.map(|result| result.resource_name.to_string()));
    Ok(emptied.len())
}

fn creation(name: &str) -> CreateTopicsRequest {
    let config = CreatableTopicConfig::default()
        .with_name(StrBytes::from_static_str("retention.ms"))
        .with_value(Some(StrBytes::from_static_str("-1")));
    let topic = CreatableTopic::default().with_name(topic_name(name)).with_configs(vec![config]);
    let topic = topic.with_num_partitions(1).with_replication_factor(1);
    CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(10_000)
}
