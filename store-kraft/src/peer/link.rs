//! A connection to another controller, and the calls on it.

use std::io;

use metadata_core::id::NodeId;
use tokio::io::{AsyncRead, AsyncWrite, BufStream};

use super::frame::{self, HELLO_BYTES_MAX, MESSAGE_BYTES_MAX};
use super::message::{HandshakeRequest, HandshakeResponse, PeerIntroduction, PeerRequest, PeerResponse};
use super::refusal::PeerRefusal;
use super::roster::PeerRoster;
use crate::codec::{self, CodecError, ValueKind};

/// The transport of a connection, secured or not.
pub(super) trait PeerStream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> PeerStream for T {}

pub(super) type BoxedStream = BufStream<Box<dyn PeerStream>>;

/// Why a request to another controller failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PeerError {
    #[error("can't connect to {address}: {source}")]
    Connect { address: String, source: io::Error },
    #[error("{address} refuses: {reason}")]
    Refused { address: String, reason: String },
    #[error("this controller refuses {address}: {refusal}")]
    RefusedLocally { address: String, refusal: PeerRefusal },
    #[error("the connection to {address} broke: {source}")]
    Broken { address: String, source: io::Error },
    #[error("{address} sent something that is not an answer: {reason}")]
    InvalidResponse { address: String, reason: String },
    #[error("{address} could not process the request: {reason}")]
    Failed { address: String, reason: String },
    #[error("{address} did not answer within {} s", patience.as_secs())]
    TimedOut { address: String, patience: std::time::Duration },
    #[error("the snapshot can't be read: {0}")]
    Snapshot(io::Error),
    #[error("this controller's log has stopped")]
    Stopped,
    #[error("the request can't be encoded: {0}")]
    Encode(#[from] CodecError),
    #[error("controller {0} has no address, or this controller has no peers")]
    NoAddress(NodeId),
}

impl PeerError {
    /// Whether nothing reached the other side, so that a retry should wait a while.
    pub(crate) fn is_unreachable(&self) -> bool {
        matches!(
            self,
            Self::Connect { .. }
                | Self::Refused { .. }
                | Self::RefusedLocally { .. }
                | Self::NoAddress(_)
                | Self::Stopped
        )
    }
}

/// A connection on which both sides have identified each other. A call that is cancelled leaves it in an unknown state,
/// so it is then dropped.
pub(super) struct PeerLink {
    stream: BoxedStream,
    address: String,
    pub(super) introduction: PeerIntroduction,
}

impl PeerLink {
    /// Introduces this controller on a new connection.
    pub(super) async fn greet(
        mut stream: BoxedStream,
        address: &str,
        target: NodeId,
        roster: &PeerRoster,
    ) -> Result<Self, PeerError> {
        let address = address.to_owned();
        let broken = |source| PeerError::Broken { address: address.clone(), source };
        let hello = codec::encode(ValueKind::Hello, &HandshakeRequest { from: roster.introduction(), to: target.0 })?;
        frame::write(&mut stream, &hello).await.map_err(broken)?;
        let welcome = frame::read(&mut stream, HELLO_BYTES_MAX).await.map_err(broken)?;
        let welcome = welcome.ok_or_else(|| broken(io::ErrorKind::UnexpectedEof.into()))?;
        let invalid_response =
            |error: CodecError| PeerError::InvalidResponse { address: address.clone(), reason: error.to_string() };
        let responder = match codec::decode(ValueKind::Welcome, &welcome).map_err(invalid_response)? {
            HandshakeResponse::Accepted(responder) => responder,
            HandshakeResponse::Refused(reason) => return Err(PeerError::Refused { address, reason }),
        };
        match roster.check_responder(target, &responder).await {
            Ok(()) => Ok(Self { stream, address, introduction: responder }),
            Err(refusal) => Err(PeerError::RefusedLocally { address, refusal }),
        }
    }

    /// Sends a request and waits for the answer.
    pub(super) async fn call(&mut self, request: &[u8]) -> Result<PeerResponse, PeerError> {
        let address = &self.address;
        let broken = |source| PeerError::Broken { address: address.clone(), source };
        frame::write(&mut self.stream, request).await.map_err(broken)?;
        let answer = frame::read(&mut self.stream, MESSAGE_BYTES_MAX).await.map_err(broken)?;
        let answer = answer.ok_or_else(|| broken(io::ErrorKind::UnexpectedEof.into()))?;
        let answer = codec::decode(ValueKind::PeerAnswer, &answer);
        answer.map_err(|error| PeerError::InvalidResponse { address: address.clone(), reason: error.to_string() })
    }
}

/// Encodes a request.
pub(super) fn encode(request: &PeerRequest) -> Result<Vec<u8>, CodecError> {
    codec::encode(ValueKind::PeerRequest, request)
}
