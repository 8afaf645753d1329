//! Which release a broker runs.

use std::time::Duration;

use kafka_config::{BrokerRelease, SecurityProtocol};
use kafka_protocol::messages::{ApiKey, ApiVersionsRequest, ApiVersionsResponse};
use metadata_core::brokers::BrokerListener;
use metadata_core::id::NodeId;
use metadata_core::image::ListenerEndpoint;
use tokio::time::timeout;

use super::client_requests::ask_broker;
use super::link::BrokerLink;
use super::security::ChannelSecurity;
use crate::error::ChannelError;

/// For each release, newest first: a request version that this release introduced, according to Kafka's
/// `*Request.json`.
const FIRST_SUPPORTED: [(BrokerRelease, ApiKey, i16); 10] = [
    (BrokerRelease::V3_9, ApiKey::Fetch, 17),
    (BrokerRelease::V3_7, ApiKey::Fetch, 16),
    (BrokerRelease::V3_5, ApiKey::Fetch, 15),
    (BrokerRelease::V3_4, ApiKey::LeaderAndIsr, 7),
    (BrokerRelease::V3_3, ApiKey::AlterPartition, 2),
    (BrokerRelease::V3_2, ApiKey::LeaderAndIsr, 6),
    (BrokerRelease::V3_1, ApiKey::Fetch, 13),
    (BrokerRelease::V3_0, ApiKey::ListOffsets, 7),
    (BrokerRelease::V2_8, ApiKey::LeaderAndIsr, 5),
    (BrokerRelease::V2_1, ApiKey::Fetch, 10),
];

/// How long `ask_for_release` waits for a response.
const ASKED_WITHIN: Duration = Duration::from_secs(3);

/// Every broker supports this version.
const API_VERSIONS_VERSION: i16 = 0;

/// The release of a broker that supports these versions of requests.
///
/// # Errors
/// The response has an error code.
pub fn conclude_release(answer: &ApiVersionsResponse) -> Result<BrokerRelease, ChannelError> {
    if answer.error_code != 0 {
        return Err(ChannelError::transient(format!("it responds to ApiVersions with error {}", answer.error_code)));
    }
    let supports =
        |key, version| answer.api_keys.iter().any(|api| api.api_key == key as i16 && api.max_version >= version);
    for (release, key, version) in FIRST_SUPPORTED {
        if supports(key, version) {
            return Ok(release);
        }
    }
    Ok(BrokerRelease::Before2_1)
}

impl BrokerLink {
    /// The release of the broker at the other end. The broker is asked only once per connection.
    pub async fn read_release(&mut self, own_id: NodeId) -> Result<BrokerRelease, ChannelError> {
        if let Some(release) = self.release {
            return Ok(release);
        }
        let answer = self.ask(&ApiVersionsRequest::default(), API_VERSIONS_VERSION, own_id).await?;
        Ok(*self.release.insert(conclude_release(&answer)?))
    }
}

/// Asks a broker at this address which requests it supports, which needs no authentication. `None` if it does not
/// answer, for example because the listener uses TLS. No other request is sent.
pub async fn ask_for_release(address: &BrokerListener) -> Option<BrokerRelease> {
    let port = u16::try_from(address.port).ok()?;
    let security_protocol = SecurityProtocol::PLAINTEXT.number();
    let endpoint = ListenerEndpoint { host: address.host.clone()?, port, security_protocol };
    let security = ChannelSecurity::default();
    let request = ApiVersionsRequest::default();

    let asking = ask_broker(&endpoint, &security, NodeId::NONE, &request, API_VERSIONS_VERSION);
    let Ok(Ok(answer)) = timeout(ASKED_WITHIN, asking).await else { return None };
    conclude_release(&answer).ok()
}
