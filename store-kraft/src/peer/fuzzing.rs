//! Fuzzer entry points that decode and check the messages of another controller, up to where openraft would get them.

use metadata_core::id::NodeId;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::frame::{self, MESSAGE_BYTES_MAX};
use super::incoming_snapshot::add_map_part;
use super::message::{HandshakeRequest, HandshakeResponse, PeerRequest, PeerResponse, append_request};
use super::validation::RequestCheck;
use crate::codec::{self, ValueKind};
use crate::map::QuorumMap;

/// Reads the frames of a connection until one is refused.
pub async fn read_peer_frames(mut stream: &[u8]) {
    while let Ok(Some(message)) = frame::read(&mut stream, MESSAGE_BYTES_MAX).await {
        read_peer_message(&message);
    }
}

/// Decodes a message of any kind, and checks it.
///
/// # Panics
/// If a decoded message changes when it is encoded and decoded again.
pub fn read_peer_message(message: &[u8]) {
    decode::<HandshakeRequest>(ValueKind::Hello, message);
    decode::<HandshakeResponse>(ValueKind::Welcome, message);
    decode::<PeerResponse>(ValueKind::PeerAnswer, message);
    let check = RequestCheck { sender: NodeId(3000), own_term: 1 };
    match decode(ValueKind::PeerRequest, message) {
        Some(PeerRequest::Append { vote, prev, committed, entries }) => {
            drop(append_request(vote, prev, committed, &entries).map(|request| check.check_append_request(&request)));
        }
        Some(PeerRequest::Vote(request) | PeerRequest::PreVote(request)) => {
            _ = check.check_vote_request(&request.into())
        }
        Some(PeerRequest::Snapshot(chunk)) => _ = check.check_leader(chunk.vote, chunk.meta.last),
        Some(PeerRequest::MapChunk(chunk)) => _ = add_map_part(QuorumMap::default(), &chunk.data),
        Some(PeerRequest::Transfer { vote, last, .. }) => _ = check.check_leader(vote, last),
        Some(PeerRequest::Announce(announced)) => drop((announced.announcement(), announced.taken())),
        None => {}
    }
}

fn decode<T: Serialize + DeserializeOwned + PartialEq>(kind: ValueKind, message: &[u8]) -> Option<T> {
    let value: T = codec::decode(kind, message).ok()?;
    let again = codec::encode(kind, &value).and_then(|bytes| codec::decode::<T>(kind, &bytes));
    assert!(again.is_ok_and(|again| again == value), "a message of kind {kind:?} has changed");
    Some(value)
}
