//! Finds the leader of a metadata quorum with Kafka's protocol (KIP-595, `DescribeQuorum`).

use std::time::Duration;

use diagnostics::Failure;
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use kafka_protocol::messages::describe_quorum_request::{PartitionData, TopicData};
use kafka_protocol::messages::{DescribeQuorumRequest, TopicName};
use kafka_protocol::protocol::{Decodable, HeaderVersion, Request, StrBytes};
use kafka_wire::client::{ChannelSecurity, ask_broker};
use metadata_core::id::NodeId;
use metadata_core::image::ListenerEndpoint;
use tokio::time::timeout;

/// The version of our requests. Kafka 3.9 supports 0 to 2.
const VERSION: i16 = 1;

const METADATA_TOPIC: &str = "__cluster_metadata";

/// A controller that is suspended is not the leader.
const ANSWER_WITHIN: Duration = Duration::from_secs(2);

/// The security settings of the controllers' listeners.
#[derive(Debug, Clone)]
pub struct ControllersSecurity {
    /// The credentials and certificates for a connection.
    pub channel: ChannelSecurity,
    /// Kafka's number for the security protocol.
    pub protocol: i16,
}

impl ControllersSecurity {
    /// Sends a request to the controller at a host and a port.
    ///
    /// # Errors
    /// As [`ask_broker`].
    pub async fn ask<R>(&self, (host, port): (&str, u16), request: &R, version: i16) -> Result<R::Response, Failure>
    where
        R: Request,
        R::Response: Decodable + HeaderVersion,
    {
        let endpoint = ListenerEndpoint { host: host.into(), port, security_protocol: self.protocol };
        ask_broker(&endpoint, &self.channel, NodeId::NONE, request, version).await.map_err(Failure::from_error)
    }
}

/// The leader, as reported by the controller that leads; `None` if no controller at these hosts and ports does.
pub async fn find_quorum_leader(addresses: &[(&str, u16)], security: &ControllersSecurity) -> Option<i32> {
    let mut asked: FuturesUnordered<_> =
        addresses.iter().map(|address| timeout(ANSWER_WITHIN, ask(*address, security))).collect();
    while let Some(answer) = asked.next().await {
        if let Ok(Ok(Some(leader))) = answer {
            return Some(leader);
        }
    }
    None
}

/// The id of this controller if it is the leader: other controllers answer with an error.
async fn ask(address: (&str, u16), security: &ControllersSecurity) -> Result<Option<i32>, Failure> {
    let topic = TopicData::default()
        .with_topic_name(TopicName(StrBytes::from_static_str(METADATA_TOPIC)))
        .with_partitions(vec![PartitionData::default()]);
    let request = DescribeQuorumRequest::default().with_topics(vec![topic]);
    let answer = security.ask(address, &request, VERSION).await?;
    let partition = answer.topics.first().and_then(|topic| topic.partitions.first());
    Ok(partition
        .filter(|partition| partition.error_code == 0 && answer.error_code == 0)
        .map(|partition| partition.leader_id.0))
}
