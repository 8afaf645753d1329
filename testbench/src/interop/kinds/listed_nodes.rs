//! The nodes that a broker shows to its clients.

use cluster::{ClusterFixture as _, REACTION_MAX, TestCluster, holds_within};
use diagnostics::Failure;
use kafka_protocol::messages::{DescribeClusterRequest, MetadataRequest};
use kafka_wire::client::{BrokerConnection, ChannelSecurity};
use metadata_core::id::NodeId;
use metadata_core::image::ListenerEndpoint;
use testbed::kafka::{check_code, loopback_endpoint};

/// One answer of a broker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ListedNodes {
    /// In ascending order.
    pub(super) ids: Vec<i32>,
    pub(super) controller: i32,
}

impl ListedNodes {
    fn new(ids: impl Iterator<Item = i32>, controller: i32) -> Self {
        let mut ids = Vec::from_iter(ids);
        ids.sort_unstable();
        Self { ids, controller }
    }
}

/// The answers to Metadata and to DescribeCluster.
pub(super) async fn ask_for_nodes(
    broker: &ListenerEndpoint,
    security: &ChannelSecurity,
) -> Result<[ListedNodes; 2], Failure> {
    let mut connection = BrokerConnection::open(broker, security, NodeId::NONE).await.map_err(Failure::from_error)?;
    let no_topics = MetadataRequest::default().with_topics(Some(Vec::new()));
    let metadata = connection.ask(&no_topics, 9).await.map_err(Failure::from_error)?;
    let described = connection.ask(&DescribeClusterRequest::default(), 0).await.map_err(Failure::from_error)?;
    check_code(described.error_code)?;
    Ok([
        ListedNodes::new(metadata.brokers.iter().map(|node| node.node_id.0), metadata.controller_id.0),
        ListedNodes::new(described.brokers.iter().map(|node| node.broker_id.0), described.controller_id.0),
    ])
}

/// Checks that both answers of each broker become what `expect` returns for its id.
pub(super) async fn check_nodes(
    cluster: &TestCluster<'_>,
    promise: &str,
    expect: impl AsyncFn(i32) -> Option<ListedNodes>,
) {
    let mut wrong = Vec::new();
    let holds = holds_within(REACTION_MAX, async || {
        wrong.clear();
        for broker in &cluster.brokers {
            let expected = expect(broker.id).await;
            let answers = ask_without_login(&broker.address).await;
            if !answers.as_ref().is_ok_and(|answers| answers.iter().all(|answer| Some(answer) == expected.as_ref())) {
                wrong.push(format!("broker {}: {answers:?}", broker.id));
            }
        }
        wrong.is_empty()
    })
    .await;
    cluster.run.check(promise, holds, format_args!("exceptions: {wrong:?}"));
}

async fn ask_without_login(address: &str) -> Result<[ListedNodes; 2], Failure> {
    ask_for_nodes(&loopback_endpoint(address)?, &ChannelSecurity::default()).await
}

/// Checks that every broker names the one that has the role in ZooKeeper.
pub(super) async fn check_real_controller_is_named(cluster: &TestCluster<'_>, stage: &str) {
    let expect = async |_: i32| {
        let controller = cluster.zookeeper.read_controller().await?;
        Some(ListedNodes { ids: cluster.broker_ids(), controller })
    };
    check_nodes(cluster, &format!("{stage}: every broker names the real controller"), expect).await;
}
