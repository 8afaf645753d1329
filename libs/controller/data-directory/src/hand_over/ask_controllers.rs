//! Finds out, over Kafka's protocol, what runs at the addresses of the other controllers.

use std::time::Duration;

use kafka_common::KafkaError;
use kafka_config::{Properties, SecurityProtocol};
use kafka_protocol::messages::describe_quorum_request::{PartitionData, TopicData};
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::{
    ApiKey, ApiVersionsRequest, BrokerId, DescribeQuorumRequest, FetchRequest, FetchResponse, TopicName, fetch_response,
};
use kafka_protocol::protocol::StrBytes;
use kafka_wire::client::{BrokerConnection, ChannelSecurity};
use kafka_wire::error::ChannelError;
use kafka_wire::settings::inter_controller_security;
use metadata_core::id::{KRaftLeaderEpoch, NodeId};
use metadata_core::image::ListenerEndpoint;
use metadata_core::log::METADATA_TOPIC;
use tokio::time::timeout;
use uuid::Uuid;

use super::left_behind::{ControllerProbe, LeftBehindDirectory, LogComparison};

/// A running controller answers all requests within this time.
const ANSWERED_WITHIN: Duration = Duration::from_secs(10);

/// Versions that Kafka 3.9 and every 4.x support. Our own controllers support them too, for the requests sent to them.
const API_VERSIONS: i16 = 0;
const DESCRIBE_QUORUM: i16 = 1;
const FETCH: i16 = 13;

/// Kafka's id of the metadata log (`Uuid.METADATA_TOPIC_ID`).
const METADATA_TOPIC_ID: Uuid = Uuid::from_u64_pair(0, 1);

/// How to connect to the other controllers, and the local log with which theirs are compared.
pub(super) struct ControllerQuery<'a> {
    protocol: SecurityProtocol,
    security: ChannelSecurity,
    local_directory: &'a LeftBehindDirectory,
}

impl<'a> ControllerQuery<'a> {
    /// Prepares to connect in the same way as Kafka's controllers connect to each other. `file` is the configuration
    /// with which Kafka's controller would start in the local directory.
    ///
    /// # Errors
    /// A key of that file can't be used: which one, and why.
    pub(super) fn of(file: &Properties, local_directory: &'a LeftBehindDirectory) -> Result<Self, ChannelError> {
        let (protocol, security) = inter_controller_security(file)?;
        Ok(Self { protocol, security, local_directory })
    }

    /// Finds out what answers at this address.
    pub(super) async fn ask(&self, address: &str) -> ControllerProbe {
        let asked = timeout(ANSWERED_WITHIN, self.probe(address)).await;
        let answer = asked.unwrap_or_else(|_| {
            Err(ChannelError::transient(format!("no answer within {} s", ANSWERED_WITHIN.as_secs())))
        });
        answer.unwrap_or_else(|reason| ControllerProbe::NoAnswer(format!("{address}: {reason}")))
    }

    async fn probe(&self, address: &str) -> Result<ControllerProbe, ChannelError> {
        let (host, port) = address.rsplit_once(':').ok_or_else(|| ChannelError::transient("it is not HOST:PORT"))?;
        let endpoint = ListenerEndpoint {
            host: host.trim_start_matches('[').trim_end_matches(']').to_owned(),
            port: port.parse().map_err(|_| ChannelError::transient("it is not HOST:PORT"))?,
            security_protocol: self.protocol.number(),
        };
        let mut connection = BrokerConnection::open(&endpoint, &self.security, self.local_directory.node_id).await?;

        let versions = connection.ask(&ApiVersionsRequest::default(), API_VERSIONS).await?;
        // Only Kafka's controllers support `Vote` (KIP-595), because ours have their own protocol for elections.
        if !versions.api_keys.iter().any(|api| api.api_key == ApiKey::Vote as i16) {
            return Ok(ControllerProbe::Ours);
        }

        let topic = TopicData::default()
            .with_topic_name(TopicName(StrBytes::from_static_str(METADATA_TOPIC)))
            .with_partitions(vec![PartitionData::default()]);
        let request = DescribeQuorumRequest::default().with_topics(vec![topic]);
        let quorum = connection.ask(&request, DESCRIBE_QUORUM).await?;
        check_error_code("DescribeQuorum", quorum.error_code)?;
        let partition = quorum.topics.first().and_then(|topic| topic.partitions.first());
        // A controller that does not lead answers with an error. A leader has no high watermark until a majority
        // follows it.
        let Some(led) = partition.filter(|partition| partition.error_code == 0 && partition.high_watermark >= 0) else {
            return Ok(ControllerProbe::KafkaNonLeader);
        };

        let voters = led.current_voters.iter().map(|voter| NodeId(voter.replica_id.0)).collect();
        match self.compare_logs(&mut connection, KRaftLeaderEpoch(led.leader_epoch)).await? {
            Some(log) => Ok(ControllerProbe::KafkaLeader(voters, log)),
            None => Ok(ControllerProbe::KafkaNonLeader),
        }
    }

    /// Compares the leader's log with the one here, by the request with which a follower fetches what comes next
    /// (KIP-595). `None` if it no longer leads.
    async fn compare_logs(
        &self,
        connection: &mut BrokerConnection,
        leader_epoch: KRaftLeaderEpoch,
    ) -> Result<Option<LogComparison>, ChannelError> {
        let end = self.local_directory.end;
        if end.epoch > leader_epoch {
            return Ok(Some(LogComparison::LacksOurEnd));
        }
        let next = FetchPartition::default()
            .with_current_leader_epoch(leader_epoch.0)
            .with_fetch_offset(end.end_offset.0)
            .with_last_fetched_epoch(end.epoch.0)
            .with_partition_max_bytes(1);
        let topic = FetchTopic::default().with_topic_id(METADATA_TOPIC_ID).with_partitions(vec![next]);
        // No replica id is sent, because a follower's fetch would count for the high watermark.
        let request = FetchRequest::default()
            .with_cluster_id(Some(StrBytes::from_string(self.local_directory.cluster_id.clone())))
            .with_replica_id(BrokerId(NodeId::NONE.0))
            .with_max_wait_ms(0)
            .with_topics(vec![topic]);
        interpret_fetch_response(&connection.ask(&request, FETCH).await?)
    }
}

fn interpret_fetch_response(answer: &FetchResponse) -> Result<Option<LogComparison>, ChannelError> {
    if answer.error_code == KafkaError::InconsistentClusterId.code() {
        return Ok(Some(LogComparison::OfAnotherCluster));
    }
    check_error_code("Fetch", answer.error_code)?;

    let partition = answer.responses.first().and_then(|topic| topic.partitions.first());
    let partition = partition.ok_or_else(|| ChannelError::transient("it answers Fetch without the metadata log"))?;
    let no_longer_leads =
        [KafkaError::NotLeaderOrFollower, KafkaError::FencedLeaderEpoch, KafkaError::UnknownLeaderEpoch];
    if no_longer_leads.iter().any(|error| error.code() == partition.error_code) {
        return Ok(None);
    }
    check_error_code("Fetch", partition.error_code)?;

    // If the leader answers with a snapshot, the local log is so old that Kafka's no longer reaches back to its end.
    // That does not count as a difference.
    let differs = partition.diverging_epoch != fetch_response::EpochEndOffset::default();
    let log = if differs { LogComparison::LacksOurEnd } else { LogComparison::ExtendsOurs };
    Ok(Some(log))
}

fn check_error_code(request: &str, code: i16) -> Result<(), ChannelError> {
    if code == 0 {
        return Ok(());
    }
    let name = match KafkaError::of_code(code) {
        Some(error) => error.name().to_owned(),
        None => format!("error {code}"),
    };
    Err(ChannelError::transient(format!("it answers {request} with {name}")))
}
