//! Which releases get a controller's requests, and in which versions.

use kafka_config::{BrokerRelease, OldestRelease};
use kafka_wire::client::BrokerLink;
use kafka_wire::error::ChannelError;
use metadata_core::id::NodeId;
use migration::propagate::{LeaderAndIsrRequest, StopReplicaRequest, UpdateMetadataRequest};

/// The versions of a controller's three requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ControlVersions {
    pub(super) leader_and_isr: i16,
    pub(super) update_metadata: i16,
    pub(super) stop_replica: i16,
}

impl ControlVersions {
    /// The versions for the broker at the other end of `link`.
    pub(super) async fn read(link: &mut BrokerLink, controller_id: NodeId) -> Result<Self, ChannelError> {
        link.read_release(controller_id).await.map(Self::of)
    }

    /// The newest versions that this release supports. It must be Kafka 2.8 or newer.
    pub(super) fn of(release: BrokerRelease) -> Self {
        if release >= BrokerRelease::V3_4 {
            Self {
                leader_and_isr: LeaderAndIsrRequest::VERSION,
                update_metadata: UpdateMetadataRequest::VERSION,
                stop_replica: StopReplicaRequest::VERSION,
            }
        } else if release >= BrokerRelease::V3_2 {
            Self { leader_and_isr: 6, update_metadata: 7, stop_replica: 3 }
        } else {
            Self { leader_and_isr: 5, update_metadata: 7, stop_replica: 3 }
        }
    }
}

/// Refuses a broker whose release is older than the migration is prepared for. Such a broker gets no requests, so it
/// never becomes a leader or a coordinator. As a leader, it could not be followed by brokers that lack the Java agent.
/// As a coordinator, it would lose the offsets that those brokers have written.
pub(super) fn check_release(release: BrokerRelease, oldest: &OldestRelease) -> Result<(), ChannelError> {
    let oldest = oldest.get().min(BrokerRelease::OLDEST_WITHOUT_AGENT);
    let reason = if release < BrokerRelease::OLDEST_SUPPORTED {
        "which is too old to be taken over: upgrade it first"
    } else if release < oldest {
        "which is older than any broker that answered when the takeover was ordered: order the takeover again, or, if it has already happened, start this broker with the same release as the others"
    } else {
        return Ok(());
    };
    Err(ChannelError::Transient(format!("it runs {release}, {reason}")))
}

#[cfg(test)]
pub(super) mod tests {
    use BrokerRelease::*;
    use kafka_protocol::messages::api_versions_response::ApiVersion;
    use kafka_protocol::messages::{ApiKey, ApiVersionsResponse};
    use kafka_wire::client::conclude_release;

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
