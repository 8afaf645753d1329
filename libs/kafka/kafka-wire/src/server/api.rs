//! The requests that are served, with their versions, as one table.

use bytes::Bytes;
use kafka_protocol::messages::api_versions_response::ApiVersion;
use kafka_protocol::messages::*;
use kafka_protocol::protocol::{Decodable as _, Encodable as _, HeaderVersion as _, Request as _};

use crate::error::ConnectionError;
use crate::frame::encode_frame;
use crate::guard::{CheckedBytes, decode_request, decode_response};

/// Kafka's `ConfigResource.Type.BROKER_LOGGER`. Config requests can name it, but it never appears in the metadata.
pub const BROKER_LOGGER_RESOURCE: i8 = 8;

/// A request that is served.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ServedApi {
    /// Kafka's API key.
    pub key: i16,
    /// Kafka's name.
    pub name: &'static str,
    /// Lowest version, inclusive.
    pub min: i16,
    /// Highest version, inclusive.
    pub max: i16,
}

/// The parts of a request's header that its response needs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ResponseContext {
    pub(super) version: i16,
    pub(super) correlation_id: i32,
    pub(super) client_id: String,
}

/// Why a frame can't be answered.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum RequestDecodeError {
    /// Kafka answers this one in version 0, so that the client learns the supported versions (KIP-35).
    #[error("ApiVersions is not supported in version {version}")]
    ApiVersions { version: i16, correlation_id: i32 },
    /// Only a client that ignores our ApiVersions response sends this.
    #[error("request {key} is not served")]
    Unknown { key: i16 },
    #[error("{name} is not served in version {version}, but from {min} to {max}")]
    Version { name: &'static str, version: i16, min: i16, max: i16 },
    #[error("the header can't be read: {0}")]
    Header(String),
    #[error("{name} in version {version} can't be read: {reason}")]
    Body { name: &'static str, version: i16, reason: String },
}

/// Generates [`Request`], [`Response`] and every function that depends on the type of request, from the table below.
macro_rules! apis {
    ($($name:ident($request:ident, $response:ident) $min:literal..=$max:literal, $who:ident;)+) => {
        /// All requests that are served, in the order of their API keys.
        pub const APIS: &[ServedApi] = &[$(ServedApi {
            key: $request::KEY,
            name: stringify!($name),
            min: $min,
            max: $max,
        }),+];

        /// A decoded request.
        #[derive(Debug, Clone, PartialEq)]
        #[expect(missing_docs, reason = "the names are Kafka's")]
        pub enum Request {
            $($name($request)),+
        }

        /// The answer to a request.
        #[derive(Debug, Clone, PartialEq)]
        #[expect(missing_docs, reason = "the names are Kafka's")]
        pub enum Response {
            $($name($response)),+
        }

        impl Request {
            /// Whether brokers forward this request for their clients, in an Envelope (`ApiKeys.forwardable`).
            pub(crate) fn is_forwarded(&self) -> bool {
                match self {
                    $(Self::$name(_) => matches!(RequestAudience::$who, RequestAudience::Clients)),+
                }
            }

            /// Whether clients or tools send this request, once they have logged in.
            pub fn is_sent_by_clients(&self) -> bool {
                match self {
                    $(Self::$name(_) => matches!(RequestAudience::$who, RequestAudience::Clients | RequestAudience::Tools)),+
                }
            }

            /// Kafka's number of the request.
            pub(super) fn key(&self) -> i16 {
                match self {
                    $(Self::$name(_) => $request::KEY),+
                }
            }

            /// Kafka's name of the request.
            pub fn name(&self) -> &'static str {
                match self {
                    $(Self::$name(_) => stringify!($name)),+
                }
            }

            fn decode_body(api: &ServedApi, version: i16, bytes: Bytes) -> Result<Self, ConnectionError> {
                match api.key {
                    $($request::KEY => decode_request::<$request>(bytes, version).map(Self::$name),)+
                    _ => Err(ConnectionError::new("it is not served")),
                }
            }
        }

        /// Which kind of client sends the request in this frame; `None` if it is not served.
        pub(super) fn audience_of(frame: &[u8]) -> Option<RequestAudience> {
            match i16::from_be_bytes(*frame.first_chunk()?) {
                $($request::KEY => Some(RequestAudience::$who),)+
                _ => None,
            }
        }

        impl Response {
            /// The frame with the response to the request that has this context.
            pub(super) fn frame(&self, response_context: &ResponseContext) -> Result<Bytes, ConnectionError> {
                let ResponseContext { version, correlation_id, .. } = *response_context;
                let header = ResponseHeader::default().with_correlation_id(correlation_id);
                encode_frame(|frame| {
                    let encoded = match self {
                        $(Self::$name(response) => header
                            .encode(frame, $response::header_version(version))
                            .and_then(|()| response.encode(frame, version)),)+
                    };
                    encoded.map_err(|error| ConnectionError::new(format!("{error:#}")))
                })
            }
        }

        /// A response's body, and the version of the header before it.
        #[cfg(test)]
        fn read_answer(name: &str, version: i16, mut bytes: Bytes) -> (Response, i16) {
            $(if name == stringify!($name) {
                let response = $response::decode(&mut bytes, version).unwrap();
                return (Response::$name(response), $response::header_version(version));
            })+
            panic!("no answer {name}");
        }

        fn header_version(api: &ServedApi, version: i16) -> i16 {
            match api.key {
                $($request::KEY => $request::header_version(version),)+
                _ => 2,
            }
        }
    };
}

/// Which clients send a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RequestAudience {
    /// Brokers, on their own behalf.
    Brokers,
    /// Brokers, on behalf of their clients.
    BrokersForClients,
    /// Clients, whose requests brokers forward.
    Clients,
    /// Admin tools, which send these requests directly to the node that they are about. They are not forwarded.
    Tools,
    /// Every client, to find out the supported versions and to authenticate.
    Anybody,
}

apis! {
    Fetch(FetchRequest, FetchResponse) 12..=17, Brokers;
    ControlledShutdown(ControlledShutdownRequest, ControlledShutdownResponse) 3..=3, Brokers;
    SaslHandshake(SaslHandshakeRequest, SaslHandshakeResponse) 1..=1, Anybody;
    ApiVersions(ApiVersionsRequest, ApiVersionsResponse) 0..=4, Anybody;
    CreateTopics(CreateTopicsRequest, CreateTopicsResponse) 0..=7, Clients;
    DeleteTopics(DeleteTopicsRequest, DeleteTopicsResponse) 0..=6, Clients;
    DescribeAcls(DescribeAclsRequest, DescribeAclsResponse) 0..=3, Tools;
    CreateAcls(CreateAclsRequest, CreateAclsResponse) 0..=3, Clients;
    DeleteAcls(DeleteAclsRequest, DeleteAclsResponse) 0..=3, Clients;
    DescribeConfigs(DescribeConfigsRequest, DescribeConfigsResponse) 0..=4, Tools;
    AlterConfigs(AlterConfigsRequest, AlterConfigsResponse) 0..=2, Clients;
    SaslAuthenticate(SaslAuthenticateRequest, SaslAuthenticateResponse) 0..=2, Anybody;
    CreatePartitions(CreatePartitionsRequest, CreatePartitionsResponse) 0..=3, Clients;
    CreateDelegationToken(CreateDelegationTokenRequest, CreateDelegationTokenResponse) 0..=3, Clients;
    RenewDelegationToken(RenewDelegationTokenRequest, RenewDelegationTokenResponse) 0..=2, Clients;
    ExpireDelegationToken(ExpireDelegationTokenRequest, ExpireDelegationTokenResponse) 0..=2, Clients;
    ElectLeaders(ElectLeadersRequest, ElectLeadersResponse) 0..=2, Clients;
    IncrementalAlterConfigs(IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse) 0..=1, Clients;
    AlterPartitionReassignments(AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse) 0..=0, Clients;
    ListPartitionReassignments(ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse) 0..=0, Clients;
    AlterClientQuotas(AlterClientQuotasRequest, AlterClientQuotasResponse) 0..=1, Clients;
    AlterUserScramCredentials(AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse) 0..=0, Clients;
    DescribeQuorum(DescribeQuorumRequest, DescribeQuorumResponse) 0..=2, Clients;
    AlterPartition(AlterPartitionRequest, AlterPartitionResponse) 0..=3, Brokers;
    UpdateFeatures(UpdateFeaturesRequest, UpdateFeaturesResponse) 0..=1, Clients;
    Envelope(EnvelopeRequest, EnvelopeResponse) 0..=0, BrokersForClients;
    FetchSnapshot(FetchSnapshotRequest, FetchSnapshotResponse) 0..=1, Brokers;
    DescribeCluster(DescribeClusterRequest, DescribeClusterResponse) 0..=1, Tools;
    BrokerRegistration(BrokerRegistrationRequest, BrokerRegistrationResponse) 0..=4, Brokers;
    BrokerHeartbeat(BrokerHeartbeatRequest, BrokerHeartbeatResponse) 0..=1, Brokers;
    UnregisterBroker(UnregisterBrokerRequest, UnregisterBrokerResponse) 0..=0, Clients;
    AllocateProducerIds(AllocateProducerIdsRequest, AllocateProducerIdsResponse) 0..=0, Brokers;
    AssignReplicasToDirs(AssignReplicasToDirsRequest, AssignReplicasToDirsResponse) 0..=0, Brokers;
}

/// The entries of the ApiVersions response.
pub fn advertised_api_versions() -> impl Iterator<Item = ApiVersion> {
    let to_entry = |api: &ServedApi| {
        ApiVersion::default().with_api_key(api.key).with_min_version(api.min).with_max_version(api.max)
    };
    APIS.iter().map(to_entry)
}

/// Reads an ApiVersions response of this version, without its length; `None` if it is an error, or can't be read.
pub(super) fn read_api_versions(answer: &Bytes, version: i16) -> Option<ApiVersionsResponse> {
    // The header always has version 0, with only a correlation id (KIP-511).
    let body = answer.slice(answer.len().min(size_of::<i32>())..);
    decode_response::<ApiVersionsRequest>(body, version).ok().filter(|answer| answer.error_code == 0)
}

impl Request {
    /// Decodes a frame, without its length.
    pub(super) fn read(frame: Bytes) -> Result<(ResponseContext, Self), RequestDecodeError> {
        // Every version of the header begins with these fields.
        let Some(start) = frame.first_chunk::<8>() else {
            return Err(RequestDecodeError::Header(format!("it has {} bytes", frame.len())));
        };
        let [key_high, key_low, version_high, version_low, correlation_id @ ..] = *start;
        let key = i16::from_be_bytes([key_high, key_low]);
        let version = i16::from_be_bytes([version_high, version_low]);
        let correlation_id = i32::from_be_bytes(correlation_id);

        let api = APIS.iter().find(|api| api.key == key).ok_or(RequestDecodeError::Unknown { key })?;
        if !(api.min..=api.max).contains(&version) {
            if key == ApiVersionsRequest::KEY {
                return Err(RequestDecodeError::ApiVersions { version, correlation_id });
            }
            return Err(RequestDecodeError::Version { name: api.name, version, min: api.min, max: api.max });
        }

        let mut bytes = CheckedBytes::new(frame);
        let header = RequestHeader::decode(&mut bytes, header_version(api, version))
            .map_err(|error| RequestDecodeError::Header(format!("{error:#}").trim().to_owned()))?;
        let request = Self::decode_body(api, version, bytes.into_rest());
        let request = request.map_err(|reason| RequestDecodeError::Body {
            name: api.name,
            version,
            reason: reason.to_string(),
        })?;
        let client_id = header.client_id.map(|id| id.to_string()).unwrap_or_default();
        Ok((ResponseContext { version, correlation_id, client_id }, request))
    }
}

#[cfg(test)]
mod tests;
