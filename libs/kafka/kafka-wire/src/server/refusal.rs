//! Refusals that happen in the listener, and so never appear in a response of a
//! [`RequestHandler`](super::RequestHandler).

use std::net::IpAddr;

use kafka_common::{KafkaError, KafkaPrincipal};
use kafka_protocol::messages::ApiKey;

use super::api::{RequestAudience, audience_of};
use super::connection::RequestCaller;

/// No request has a key or a version this high, so such bytes are not from a client of Kafka.
const KEY_EXCLUSIVE: i16 = 256;
const VERSION_EXCLUSIVE: i16 = 32;

/// A client that was turned away.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListenerRefusal {
    /// What was refused: `login`, a request and its version (`Produce.v2`), or a request and an error.
    pub kind: String,
    /// The client's address.
    pub address: IpAddr,
    /// The client's principal, if it is known.
    pub principal: Option<KafkaPrincipal>,
}

impl ListenerRefusal {
    /// A login or a TLS handshake that has failed.
    pub(super) fn of_login(address: IpAddr) -> Self {
        Self { kind: "login".to_owned(), address, principal: None }
    }

    /// A request of a kind or in a version that is not served, or that can't be read; `None` if it is not a client's.
    pub(super) fn of_unserved(frame: &[u8], address: IpAddr, principal: Option<&KafkaPrincipal>) -> Option<Self> {
        let (name, version) = identify_client_request(frame)?;
        Some(Self { kind: format!("{name}.v{version}"), address, principal: principal.cloned() })
    }

    /// A request that is refused by closing the connection, so that the client retries at a broker; `None` if it is not
    /// a client's request. It is reported as Kafka's retriable NETWORK_EXCEPTION, because most clients recover from it.
    pub(super) fn of_request_for_broker(frame: &[u8], caller: &RequestCaller) -> Option<Self> {
        let (name, _) = identify_client_request(frame)?;
        Some(Self::of_caller(format!("{name}.NETWORK_EXCEPTION"), caller))
    }

    /// A login after SaslHandshake 0 that is not relayed, and is reported as [`Self::of_request_for_broker`] is. `None` if
    /// the frame is a request, and not the bare token of such a login. No broker has confirmed the `claimed` user.
    pub(super) fn of_bare_login(frame: &[u8], address: IpAddr, claimed: Option<KafkaPrincipal>) -> Option<Self> {
        if read_key_and_version(frame).is_some() {
            return None;
        }
        Some(Self { kind: "SaslHandshake.NETWORK_EXCEPTION".to_owned(), address, principal: claimed })
    }

    /// An Envelope that is refused as a whole. The client inside is unknown, so the forwarding broker is recorded
    /// instead.
    pub fn of_envelope(error: KafkaError, broker: &RequestCaller) -> Self {
        Self::of_caller(format!("Envelope.{error}"), broker)
    }

    fn of_caller(kind: String, caller: &RequestCaller) -> Self {
        Self { kind, address: caller.address.ip(), principal: Some(caller.principal.clone()) }
    }
}

/// The key and the version in this frame; `None` if it can't be a request.
fn read_key_and_version(frame: &[u8]) -> Option<(i16, i16)> {
    let [key_high, key_low, version_high, version_low] = *frame.first_chunk()?;
    let key = i16::from_be_bytes([key_high, key_low]);
    let version = i16::from_be_bytes([version_high, version_low]);
    if !(0..KEY_EXCLUSIVE).contains(&key) || !(0..VERSION_EXCLUSIVE).contains(&version) {
        return None;
    }
    Some((key, version))
}

/// The name and the version of the request in this frame, unless only brokers and controllers send it.
fn identify_client_request(frame: &[u8]) -> Option<(String, i16)> {
    let (key, version) = read_key_and_version(frame)?;
    if audience_of(frame) == Some(RequestAudience::Brokers) {
        return None;
    }
    match ApiKey::try_from(key) {
        Ok(
            ApiKey::ApiVersions
            | ApiKey::BeginQuorumEpoch
            | ApiKey::ControllerRegistration
            | ApiKey::EndQuorumEpoch
            | ApiKey::LeaderAndIsr
            | ApiKey::StopReplica
            | ApiKey::UpdateMetadata
            | ApiKey::UpdateRaftVoter
            | ApiKey::Vote
            | ApiKey::WriteTxnMarkers,
        ) => None,
        Ok(known) => Some((format!("{known:?}"), version)),
        Err(()) => Some((format!("Request{key}"), version)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_requests_of_clients_are_named() {
        let rows: [(&[u8], Option<&str>); 9] = [
            (&[0, 0, 0, 2], Some("Produce.v2")),
            (&[0, 45, 0, 1], Some("AlterPartitionReassignments.v1")),
            (&[0, 17, 0, 0], Some("SaslHandshake.v0")),
            (&[0, 94, 0, 0], Some("Request94.v0")),
            // ApiVersions, BrokerHeartbeat and Vote.
            (&[0, 18, 0, 9], None),
            (&[0, 63, 0, 9], None),
            (&[0, 52, 0, 0], None),
            (b"GET /", None),
            (&[0, 0, 0], None),
        ];
        for (frame, kind) in rows {
            let refusal = ListenerRefusal::of_unserved(frame, [10, 0, 0, 7].into(), None);
            assert_eq!(refusal.map(|refusal| refusal.kind).as_deref(), kind, "{frame:?}");
        }
    }
}
