//! Whether a client can do something through a controller that it could not do at a broker, from the same address.
//!
//! The probes change nothing even if they are granted: they only validate, read, or delete the messages before offset
//! 0. Only the question for the quota creates a topic.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use cluster::change_of_all_brokers;
use diagnostics::Failure;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{
    CreateAclsRequest, CreateTopicsRequest, DeleteRecordsRequest, ListPartitionReassignmentsRequest, MetadataRequest,
};
use kafka_protocol::protocol::StrBytes;
use kafka_wire::client::{BrokerConnection, ChannelSecurity, SaslCredentials, SaslMechanism};
use metadata_core::id::NodeId;
use metadata_core::image::ListenerEndpoint;
use metadata_core::secret::Secret;
use testbed::kafka::acl::{ALL, DENY, LITERAL, TOPIC, describe_all};
use testbed::kafka::{LoopbackFrom, topic_name};
use tokio::time::Instant;

use super::request::PASSWORD;

/// In some histories the brokers allow this address no connection.
pub(super) const BANNED_HOST: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 8);
/// In some histories an ACL denies this address every topic.
const DENIED_HOST: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 9);

/// In some histories a login lasts this long at the brokers.
pub(super) const SESSION: Duration = Duration::from_secs(8);

/// The client id with a quota that the creation of one partition exhausts.
pub(super) const THROTTLED_CLIENT: &str = "4242";
pub(super) const THROTTLED_TOPICS: [&str; 2] = ["throttled-1", "throttled-2"];

/// The addresses of one server.
pub(super) struct ServerListeners {
    pub(super) without_login: String,
    pub(super) with_scram: Option<String>,
}

#[derive(Debug, Clone, Copy)]
enum AccessProbe {
    CreateTopic,
    ChangeBrokerConfig,
    ListReassignments,
    DescribeAcls,
    DescribeTopic,
    DeleteRecords,
}

impl AccessProbe {
    const ALL: [Self; 6] = [
        Self::CreateTopic,
        Self::ChangeBrokerConfig,
        Self::ListReassignments,
        Self::DescribeAcls,
        Self::DescribeTopic,
        Self::DeleteRecords,
    ];

    /// The error code in the response, if it has one.
    async fn send(self, connection: &mut BrokerConnection) -> Result<Option<i16>, Failure> {
        Ok(match self {
            Self::CreateTopic => {
                let topic = CreatableTopic::default().with_name(topic_name("probe"));
                let topics = vec![topic.with_num_partitions(1).with_replication_factor(1)];
                let request = CreateTopicsRequest::default().with_topics(topics).with_validate_only(true);
                connection
                    .ask(&request, 5)
                    .await
                    .map_err(Failure::from_error)?
                    .topics
                    .first()
                    .map(|topic| topic.error_code)
            }
            Self::ChangeBrokerConfig => {
                let request = change_of_all_brokers("log.retention.ms", "172800000").with_validate_only(true);
                connection
                    .ask(&request, 1)
                    .await
                    .map_err(Failure::from_error)?
                    .responses
                    .first()
                    .map(|topic| topic.error_code)
            }
            Self::ListReassignments => {
                let request = ListPartitionReassignmentsRequest::default().with_topics(None);
                Some(connection.ask(&request, 0).await.map_err(Failure::from_error)?.error_code)
            }
            Self::DescribeAcls => {
                Some(connection.ask(&describe_all(), 1).await.map_err(Failure::from_error)?.error_code)
            }
            Self::DescribeTopic => {
                let topics = vec![MetadataRequestTopic::default().with_name(Some(topic_name("first")))];
                let request =
                    MetadataRequest::default().with_topics(Some(topics)).with_allow_auto_topic_creation(false);
                connection
                    .ask(&request, 9)
                    .await
                    .map_err(Failure::from_error)?
                    .topics
                    .first()
                    .map(|topic| topic.error_code)
            }
            Self::DeleteRecords => {
                let topic = DeleteRecordsTopic::default().with_name(topic_name("first"));
                let topics = vec![topic.with_partitions(vec![DeleteRecordsPartition::default()])];
                let response = connection
                    .ask(&DeleteRecordsRequest::default().with_topics(topics), 1)
                    .await
                    .map_err(Failure::from_error)?;
                response.topics.first().and_then(|topic| topic.partitions.first()).map(|partition| partition.error_code)
            }
        })
    }
}

/// The requests that get past the authorization at a server, each with its sender. A closed connection counts as a
/// refusal, and so does `NOT_CONTROLLER`, after which a client asks another server.
pub(super) async fn find_granted(server: &ServerListeners) -> BTreeSet<String> {
    use ResponseError::{ClusterAuthorizationFailed, NotController, TopicAuthorizationFailed};
    let refusals = [ClusterAuthorizationFailed, TopicAuthorizationFailed, NotController].map(|error| error.code());
    let users = server.with_scram.iter().flat_map(|address| [(Some("alice"), address), (Some("bob"), address)]);
    let mut granted = BTreeSet::new();
    for (user, address) in users.chain([(None, &server.without_login)]) {
        for source in [Ipv4Addr::LOCALHOST, BANNED_HOST, DENIED_HOST] {
            let mut open = None;
            for probe in AccessProbe::ALL {
                let connection = match open.take() {
                    Some(connection) => Ok(connection),
                    None => connect(source, address, user, NodeId::NONE).await,
                };
                let Ok(mut connection) = connection else { break };
                let Ok(code) = probe.send(&mut connection).await else { continue };
                if code.is_some_and(|code| !refusals.contains(&code)) {
                    granted.insert(format!("{probe:?} by {} from {source}", user.unwrap_or("an anonymous client")));
                }
                open = Some(connection);
            }
        }
    }
    granted
}

/// A connection of the super user that is left alone, and does not log in again.
pub(super) struct IdleLogin {
    connection: BrokerConnection,
    since: Instant,
}

impl IdleLogin {
    pub(super) async fn open(server: &ServerListeners) -> Option<Self> {
        let connection = connect(Ipv4Addr::LOCALHOST, server.with_scram.as_ref()?, Some("admin"), NodeId::NONE).await;
        Some(Self { connection: connection.ok()?, since: Instant::now() })
    }

    pub(super) fn is_overdue(&self) -> bool {
        self.since.elapsed() > SESSION + Duration::from_secs(1)
    }

    /// Whether a request for a controller still gets a response.
    pub(super) async fn is_answered(&mut self) -> bool {
        AccessProbe::ListReassignments.send(&mut self.connection).await.is_ok()
    }
}

/// Creates [`THROTTLED_TOPICS`] one after the other, and returns the error codes; `None` if the server is not the
/// controller.
pub(super) async fn exceed_quota(server: &ServerListeners) -> Option<Vec<i16>> {
    let client_id = NodeId(THROTTLED_CLIENT.parse().ok()?);
    let mut codes = Vec::new();
    for name in THROTTLED_TOPICS {
        let mut connection = connect(Ipv4Addr::LOCALHOST, &server.without_login, None, client_id).await.ok()?;
        let topic =
            CreatableTopic::default().with_name(topic_name(name)).with_num_partitions(1).with_replication_factor(3);
        // From version 6 on, a request above the quota is refused and not only delayed.
        let response = connection.ask(&CreateTopicsRequest::default().with_topics(vec![topic]), 6).await.ok()?;
        let code = response.topics.first()?.error_code;
        if code == ResponseError::NotController.code() {
            return None;
        }
        codes.push(code);
    }
    Some(codes)
}

async fn connect(
    source: Ipv4Addr,
    address: &str,
    user: Option<&str>,
    client_id: NodeId,
) -> Result<BrokerConnection, Failure> {
    let mut security = ChannelSecurity::default().over(Arc::new(LoopbackFrom(source)));
    if let Some(user) = user {
        let mechanism = SaslMechanism::ScramSha256;
        security =
            security.with_sasl(SaslCredentials { mechanism, user: user.into(), password: Secret::new(PASSWORD) });
    }
    let endpoint = ListenerEndpoint {
        security_protocol: if user.is_some() { 2 } else { 0 },
        ..testbed::kafka::loopback_endpoint(address)?
    };
    BrokerConnection::open(&endpoint, &security, client_id).await.map_err(Failure::from_error)
}

/// Denies `alice`, who may otherwise use every topic, all of them from one address.
pub(super) fn denial_of_a_host() -> CreateAclsRequest {
    let entry = AclCreation::default()
        .with_resource_type(TOPIC)
        .with_resource_name("*".into())
        .with_resource_pattern_type(LITERAL)
        .with_principal("User:alice".into())
        .with_host(StrBytes::from_string(DENIED_HOST.to_string()))
        .with_operation(ALL)
        .with_permission_type(DENY);
    CreateAclsRequest::default().with_creations(vec![entry])
}
