//! Which release a broker runs, and the request versions that a controller sends it.

use std::time::Duration;

use kafka_config::{BrokerRelease, OldestRelease};
use kafka_protocol::messages::{ApiKey, ApiVersionsRequest, ApiVersionsResponse};
use metadata_core::brokers::BrokerListener;
use metadata_core::id::NodeId;
use metadata_core::image::ListenerEndpoint;
use migration::propagate::{LeaderAndIsrRequest, StopReplicaRequest, UpdateMetadataRequest};
use tokio::time::timeout;

use super::client_requests::ask_broker;
use super::error::ChannelError;
use super::link::BrokerLink;
use super::security::ChannelSecurity;

/// For each release, newest first, a request and the version that it was the first to support (the `*Request.json` of each branch).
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

/// The versions of a controller's three requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ControlVersions {
    pub(super) leader_and_isr: i16,
    pub(super) update_metadata: i16,
    pub(super) stop_replica: i16,
}

impl ControlVersions {
    /// The newest that this release supports, from Kafka 2.8 on.
    pub(super) fn of(release: BrokerRelease) -> Self {
        match release {
            _ if release >= BrokerRelease::V3_4 => Self {
                leader_and_isr: LeaderAndIsrRequest::VERSION,
                update_metadata: UpdateMetadataRequest::VERSION,
                stop_replica: StopReplicaRequest::VERSION,
            },
            _ if release >= BrokerRelease::V3_2 => Self { leader_and_isr: 6, update_metadata: 7, stop_replica: 3 },
            _ => Self { leader_and_isr: 5, update_metadata: 7, stop_replica: 3 },
        }
    }
}

fn conclude_release(answer: &ApiVersionsResponse) -> Result<BrokerRelease, ChannelError> {
    if answer.error_code != 0 {
        return Err(ChannelError::transient(format!("it responds to ApiVersions with error {}", answer.error_code)));
    }
    let supports =
        |key, version| answer.api_keys.iter().any(|it| it.api_key == key as i16 && it.max_version >= version);
    let newest = FIRST_SUPPORTED.into_iter().find(|(_, key, version)| supports(*key, *version));
    Ok(newest.map_or(BrokerRelease::Before2_1, |(release, ..)| release))
}

impl BrokerLink {
    /// The release of the broker at the other end, which is asked once.
    pub(super) async fn read_release(&mut self, own: NodeId) -> Result<BrokerRelease, ChannelError> {
        if let Some(release) = self.release {
            return Ok(release);
        }
        let answer = self.ask(&ApiVersionsRequest::default(), API_VERSIONS_VERSION, own).await?;
        Ok(*self.release.insert(conclude_release(&answer)?))
    }

    /// The versions in which that broker gets a controller's requests.
    pub(super) async fn read_control_versions(&mut self, own: NodeId) -> Result<ControlVersions, ChannelError> {
        self.read_release(own).await.map(ControlVersions::of)
    }
}

/// Refuses a broker for which the migration is not prepared. Without requests it never leads or coordinates: brokers without the agent
/// could not replicate from it, and it would lose the offsets that they have written.
pub(super) fn check_release(release: BrokerRelease, oldest: &OldestRelease) -> Result<(), ChannelError> {
    let oldest = oldest.get().min(BrokerRelease::OLDEST_WITHOUT_AGENT);
    let reason = match release {
        _ if release < BrokerRelease::OLDEST_SUPPORTED => "which is too old to be taken over: upgrade it first",
        _ if release < oldest => {
            "and no broker that old answered when the takeover was ordered: order that anew, or after it start this broker with the others' release"
        }
        _ => return Ok(()),
    };
    Err(ChannelError::Transient(format!("it runs {release}, {reason}")))
}

/// Asks a broker at this address which requests it supports, which needs no authentication. `None` if it does not
/// answer, for example because the listener uses TLS. No other request is sent.
#[doc(hidden)]
pub async fn ask_for_release(address: &BrokerListener) -> Option<BrokerRelease> {
    let port = u16::try_from(address.port).ok()?;
    let endpoint = ListenerEndpoint { host: address.host.clone()?, port, security_protocol: 0 };
    let (security, request) = (ChannelSecurity::default(), ApiVersionsRequest::default());
    let asked = ask_broker(&endpoint, &security, NodeId::NONE, &request, API_VERSIONS_VERSION);
    conclude_release(&timeout(ASKED_WITHIN, asked).await.ok()?.ok()?).ok()
}

#[cfg(test)]
pub(super) mod tests {
    use BrokerRelease::*;
    use kafka_protocol::messages::api_versions_response::ApiVersion;

    use super::*;

    /// The newest versions of Fetch, ListOffsets, LeaderAndIsr and AlterPartition in each release; -1 if it lacks the request.
    const SUPPORTED: [(&str, [i16; 4], BrokerRelease); 12] = [
        ("2.0", [8, 3, 1, -1], Before2_1),
        ("2.4", [11, 5, 4, -1], V2_1),
        ("2.7", [12, 5, 4, 0], V2_1),
        ("2.8", [12, 6, 5, 0], V2_8),
        ("3.0", [12, 7, 5, 0], V3_0),
        ("3.1", [13, 7, 5, 0], V3_1),
        ("3.2", [13, 7, 6, 1], V3_2),
        ("3.3", [13, 7, 6, 2], V3_3),
        ("3.4", [13, 7, 7, 2], V3_4),
        ("3.6", [15, 8, 7, 3], V3_5),
        ("3.8", [16, 8, 7, 3], V3_7),
        ("3.9", [17, 9, 7, 3], V3_9),
    ];

    fn response(versions: [i16; 4]) -> ApiVersionsResponse {
        let keys = [ApiKey::Fetch, ApiKey::ListOffsets, ApiKey::LeaderAndIsr, ApiKey::AlterPartition];
        let supported = keys.into_iter().zip(versions).filter(|(_, max)| *max >= 0);
        let entries = supported.map(|(key, max)| ApiVersion::default().with_api_key(key as i16).with_max_version(max));
        ApiVersionsResponse::default().with_api_keys(entries.collect())
    }

    /// What a broker of this release answers.
    pub(in crate::channel) fn api_versions_of(release: BrokerRelease) -> ApiVersionsResponse {
        response(SUPPORTED.iter().find(|row| row.2 == release).unwrap().1)
    }

    #[test]
    fn a_release_is_recognized_and_gets_its_newest_leader_and_isr() {
        for (name, versions, release) in SUPPORTED {
            assert_eq!(conclude_release(&response(versions)), Ok(release), "{name}");
            assert!(release < V2_8 || ControlVersions::of(release).leader_and_isr == versions[2], "{name}");
        }
        conclude_release(&api_versions_of(V3_9).with_error_code(35)).unwrap_err();
    }

    #[test]
    fn a_broker_gets_requests_only_if_the_takeover_was_ordered_for_its_release() {
        for (release, oldest, is_served) in
            [(V2_1, V2_1, false), (V2_8, V2_8, true), (V2_8, V3_3, false), (V3_4, V3_9, false), (V3_5, V3_9, true)]
        {
            assert_eq!(check_release(release, &oldest.into()).is_ok(), is_served, "{release} beside {oldest}");
        }
    }
}
