//! A monitor asks every node that is listed, and a program asks the controller for a setting of the brokers.

use cluster::{ClusterFixture as _, FIRST_CONTROLLER, ScenarioRun, TestCluster, wait_until};
use diagnostics::Failure;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::{DescribeConfigsRequest, DescribeLogDirsRequest, ListGroupsRequest};
use kafka_protocol::protocol::StrBytes;
use metadata_core::image::ConfigResourceType;
use testbed::kafka::KafkaConnection;

use super::programs::{RunningApplication, with_coordinators};

/// What all nodes have together, with duplicates.
#[derive(Debug, Default, PartialEq, Eq)]
struct NodeAnswers {
    groups: Vec<String>,
    replicas_of_orders: usize,
    /// The distinct values of a setting, or errors.
    retention: Vec<String>,
}

async fn ask_every_node(cluster: &TestCluster<'_>) -> Result<(NodeAnswers, bool), Failure> {
    let mut answers = NodeAnswers::default();
    let nodes = cluster.client.read_metadata(1).await?.brokers;
    for (id, address) in &nodes {
        let mut node = KafkaConnection::open(address).await?;
        let name = StrBytes::from_string(id.to_string());
        answers.groups.extend(
            node.ask(&ListGroupsRequest::default(), 4).await?.groups.iter().map(|group| group.group_id.to_string()),
        );
        let dirs = node.ask(&DescribeLogDirsRequest::default().with_topics(None), 2).await?.results;
        let orders = dirs.iter().flat_map(|dir| &dir.topics).filter(|topic| topic.name.as_str() == "orders");
        answers.replicas_of_orders += orders.map(|topic| topic.partitions.len()).sum::<usize>();
        let resource = DescribeConfigsResource::default().with_resource_type(ConfigResourceType::Broker.code());
        let resource = resource.with_resource_name(name.clone()).with_configuration_keys(None);
        let request = DescribeConfigsRequest::default().with_resources(vec![resource]).with_include_documentation(true);
        for result in node.ask(&request, 4).await?.results {
            let hours = result
                .configs
                .iter()
                .find(|config| config.name.as_str() == "log.retention.hours")
                .and_then(|config| config.value.as_ref());
            answers.retention.push(format!(
                "{hours:?}, error {}, under its own id: {}",
                result.error_code,
                result.resource_name == name
            ));
        }
    }
    answers.groups.sort();
    answers.retention.dedup();
    Ok((answers, nodes.contains_key(&FIRST_CONTROLLER)))
}

pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    let setup = with_coordinators(2).relaying_clients().broker_setting("log.retention.hours", "77");
    let cluster = TestCluster::start(run, setup).await?;
    cluster.fill_topic("orders", &[&[0, 1], &[1, 0]], 10).await?;
    let mut consumers = Vec::new();
    // Each broker coordinates one of them.
    for group in ["a", "b"] {
        consumers.push(RunningApplication::start_python(&cluster, "consume", &["orders", group]).await?);
    }
    wait_until("both groups are listed", async || {
        ask_every_node(&cluster).await.is_ok_and(|(answers, _)| answers.groups.len() == 2)
    })
    .await?;
    let (before, _) = ask_every_node(&cluster).await?;
    for (when, flags) in [("after the takeover", "--until takeover"), ("half-way", "--brokers 0")] {
        cluster.migrate(flags).await?;
        let (now, has_controller) = ask_every_node(&cluster).await?;
        run.check(
            &format!("{when} the nodes, with the controller, answer as before"),
            has_controller && now == before,
            format_args!("{now:?}"),
        );
    }
    cluster.check_works().await
}
