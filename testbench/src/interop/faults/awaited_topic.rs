//! Topics are created with a config while a client asks a broker in ZooKeeper mode for them.
//!
//! The broker has not heard of the topic yet, writes an empty config, and only then fails to create the topic
//! (`AdminZkClient.createTopicWithAssignment`). So a topic that was to keep its messages for ever keeps them for a week.
//! That is a fault of the brokers, with any controller; ours must not make it more likely.

use std::time::Duration;

use controller::failure::Failure;
use kafka_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{CreateTopicsRequest, MetadataRequest};
use kafka_protocol::protocol::StrBytes;
use tokio::time::sleep;

use super::harness::{Cluster, Run, Setup, topic_name};

const TOPICS: u64 = 200;

/// The client's request follows the creation by up to this many milliseconds, which covers the time that it takes.
const DELAY_MAX_MS: u64 = 20;

pub(super) async fn run(run: &Run) -> Result<(), Failure> {
    let mut cluster = Cluster::start(run, Setup::brokers(2)).await?;
    let (created_before, emptied_before) = race(&cluster, "before").await?;
    cluster.take_over().await?;
    let (created, emptied) = race(&cluster, "after").await?;
    run.check(
        "topics lose their config no more often than with Kafka's own controller",
        created > 0 && emptied * created_before <= emptied_before * created,
        format_args!("{emptied} of {created}; with Kafka's {emptied_before} of {created_before}"),
    );
    let verify = cluster.operator.run(&["verify"]).await?;
    run.check("ZooKeeper and the log agree", verify.succeeded(), &verify);
    cluster.check_health().await;
    Ok(())
}

/// Returns how many creations were acknowledged, and how many of these topics lack their config in ZooKeeper.
async fn race(cluster: &Cluster<'_>, prefix: &str) -> Result<(usize, usize), Failure> {
    let asked = i32::from(cluster.zookeeper.controller().await == Some(0));
    let mut created = Vec::new();
    for number in 0..TOPICS {
        let name = format!("{prefix}-{number}");
        let ask = async {
            sleep(Duration::from_millis(number % DELAY_MAX_MS)).await;
            let topic = MetadataRequestTopic::default().with_name(Some(topic_name(&name)));
            let request = MetadataRequest::default().with_topics(Some(vec![topic]));
            cluster.client.ask(asked, &request.with_allow_auto_topic_creation(true), 9).await
        };
        let request = creation(&name);
        let (response, _) = tokio::join!(cluster.client.ask_controller(asked, &request, 5), ask);
        if response.is_ok_and(|response| response.topics.iter().all(|topic| topic.error_code == 0)) {
            created.push(name);
        }
    }
    cluster.wait_until_in_sync().await?;
    let mut emptied = 0;
    for name in &created {
        let znode = cluster.zookeeper.get(&format!("/config/topics/{name}")).await?.unwrap_or_default();
        emptied += usize::from(znode["config"]["retention.ms"] != "-1");
    }
    Ok((created.len(), emptied))
}

fn creation(name: &str) -> CreateTopicsRequest {
    let config = CreatableTopicConfig::default()
        .with_name(StrBytes::from_static_str("retention.ms"))
        .with_value(Some(StrBytes::from_static_str("-1")));
    let topic = CreatableTopic::default().with_name(topic_name(name)).with_configs(vec![config]);
    let topic = topic.with_num_partitions(1).with_replication_factor(1);
    CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(10_000)
}
