//! Answers other controllers.
//!
//! Invalid data, or a message from a controller that is refused, ends that connection and nothing else. Until a
//! connection has identified itself, its memory, its time and the number of such connections are tightly limited.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use connection_slots::ConnectionSlots;
use metadata_core::foreign_text::SECURITY_LOG;
use metadata_core::id::NodeId;
use metadata_core::message_code::MessageCode;
use openraft::async_runtime::WatchReceiver as _;
use openraft::raft::TransferLeaderRequest;
use tokio::io::BufStream;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::announcer::AnnouncementSource;
use super::dialer::PeerDialer;
use super::frame::{self, HELLO_BYTES_MAX, MESSAGE_BYTES_MAX};
use super::incoming_snapshot::{ChunkContent, IncomingSnapshot};
use super::link::BoxedStream;
use super::message::{
    HandshakeRequest, HandshakeResponse, PeerIntroduction, PeerRequest, PeerResponse, SnapshotChunk, append_request,
};
use super::refusal::PeerRefusal;
use super::roster::PeerRoster;
use super::security::TransportSecurity;
use super::validation::{ImplausibleMessage, RequestCheck};
use crate::codec::{self, CodecError, ValueKind};
use crate::quorum::types::{Raft, RaftVote};

/// The maximum number of connections that have not identified themselves yet.
const PENDING_HANDSHAKES_MAX: usize = 32;
/// How long a connection may take to identify itself.
const HELLO_WITHIN: Duration = Duration::from_secs(5);
/// The maximum number of connections from one controller.
const CONNECTIONS_MAX: usize = 16;
/// How long a connection may be idle before it is closed.
const IDLE_FOR: Duration = Duration::from_secs(60);
/// How long sending an answer may take before the connection is closed.
const ANSWER_WITHIN: Duration = Duration::from_secs(10);
/// How long to wait after the operating system failed to accept a connection.
const ACCEPT_AGAIN: Duration = Duration::from_millis(200);

/// What is needed to answer requests.
pub(crate) struct PeerServer {
    pub(crate) raft: Raft,
    pub(crate) roster: Arc<PeerRoster>,
    pub(crate) dialer: Arc<PeerDialer>,
    pub(crate) announcing: Arc<AnnouncementSource>,
    pub(crate) security: TransportSecurity,
    pub(crate) snapshot: IncomingSnapshot,
}

/// Accepts connections until it is dropped, which ends all of them.
pub(crate) async fn serve(listener: TcpListener, server: Arc<PeerServer>) {
    let handshake_slots = ConnectionSlots::new(PENDING_HANDSHAKES_MAX, PENDING_HANDSHAKES_MAX);
    let mut connections = JoinSet::new();
    loop {
        let accepted = tokio::select! {
            accepted = listener.accept() => accepted,
            Some(_) = connections.join_next() => continue,
        };
        let (tcp, from) = match accepted {
            Ok(accepted) => accepted,
            Err(error) => {
                tracing::warn!(%error, "can't accept a connection from another controller");
                tokio::time::sleep(ACCEPT_AGAIN).await;
                continue;
            }
        };

        // This never fails, because no slot is protected: if all are taken, another connection is displaced.
        let Ok((slot, displaced)) = handshake_slots.take(from.ip()) else { continue };
        let server = Arc::clone(&server);
        connections.spawn(async move {
            let greeted = tokio::select! {
                greeted = timeout(HELLO_WITHIN, greet(tcp, &server)) => greeted.unwrap_or(Err(DisconnectReason::Silent)),
                () = displaced => Err(DisconnectReason::Displaced),
            };
            drop(slot);
            let (stream, peer) = match greeted {
                Ok(greeted) => greeted,
                Err(DisconnectReason::Refused(refusal)) => {
                    let code = MessageCode::PeerRefused;
                    return tracing::warn!(target: SECURITY_LOG, %code, %from, %refusal, "another controller was refused");
                }
                Err(ended) => {
                    return tracing::warn!(target: SECURITY_LOG, %from, %ended, "a connection to the quorum's port ended");
                }
            };
            match server.answer_all(stream, &peer).await {
                Ok(()) => tracing::debug!(%from, "a controller closed its connection"),
                Err(ended) => {
                    tracing::warn!(target: SECURITY_LOG, %from, %ended, "a connection from another controller ended");
                }
            }
        });
    }
}

/// Why a connection ended.
#[derive(Debug, thiserror::Error)]
enum DisconnectReason {
    #[error("it did not identify itself within {} s", HELLO_WITHIN.as_secs())]
    Silent,
    #[error("too many connections have not identified themselves")]
    Displaced,
    #[error("a message was refused: {0}")]
    Implausible(#[from] ImplausibleMessage),
    #[error("it was refused: {0}")]
    Refused(#[from] PeerRefusal),
    #[error("what it sent is not a message: {0}")]
    Undecodable(#[from] CodecError),
    #[error("{0}")]
    Broken(#[from] io::Error),
    #[error("it did not accept an answer within {} s", ANSWER_WITHIN.as_secs())]
    Stuck,
}

/// Identifies the client of a new connection.
async fn greet(tcp: TcpStream, server: &PeerServer) -> Result<(BoxedStream, PeerIntroduction), DisconnectReason> {
    tcp.set_nodelay(true)?;
    let (stream, credential) = server.security.accept(tcp).await?;
    let mut stream = BufStream::new(stream);
    let hello = frame::read(&mut stream, HELLO_BYTES_MAX).await?;
    let hello = hello.ok_or_else(|| io::Error::from(io::ErrorKind::UnexpectedEof))?;
    let hello: HandshakeRequest = codec::decode(ValueKind::Hello, &hello)?;

    let id = NodeId(hello.from.node_id);
    // The certificate is checked first, because the other refusals reveal the cluster's id, and because the roster
    // stores the caller's directory id on disk.
    let mut admission = match credential.check_holder(id, server.dialer.address_of(id).as_deref()) {
        Ok(()) => server.roster.check_caller(&hello).await,
        refused => refused,
    };
    if admission.is_ok() && server.roster.count_connections(id) >= CONNECTIONS_MAX {
        admission = Err(PeerRefusal::TooMany(id));
    }

    let welcome = match &admission {
        Ok(()) => HandshakeResponse::Accepted(server.roster.introduction()),
        Err(refusal) => HandshakeResponse::Refused(refusal.to_string()),
    };
    frame::write(&mut stream, &codec::encode(ValueKind::Welcome, &welcome)?).await?;
    admission?;
    Ok((stream, hello.from))
}

impl PeerServer {
    /// Answers requests until the other side closes the connection.
    async fn answer_all(&self, mut stream: BoxedStream, peer: &PeerIntroduction) -> Result<(), DisconnectReason> {
        let id = NodeId(peer.node_id);
        let _connected = self.roster.track_connection(id, peer.incarnation);
        loop {
            let request = match timeout(IDLE_FOR, frame::read(&mut stream, MESSAGE_BYTES_MAX)).await {
                Ok(Ok(Some(request))) => request,
                Ok(Ok(None)) | Err(_) => return Ok(()),
                Ok(Err(error)) => return Err(error.into()),
            };
            let request: PeerRequest = codec::decode(ValueKind::PeerRequest, &request)?;
            if !self.roster.note_contact(id, peer.incarnation) {
                return Err(PeerRefusal::DuplicateId(id).into());
            }
            if !self.roster.is_peer(id) {
                return Err(PeerRefusal::NoMember(id).into());
            }

            let answer = self.answer(id, peer.incarnation, request).await?;
            let answer = codec::encode(ValueKind::PeerAnswer, &answer)?;
            match timeout(ANSWER_WITHIN, frame::write(&mut stream, &answer)).await {
                Ok(written) => written?,
                Err(_) => return Err(DisconnectReason::Stuck),
            }
        }
    }

    async fn answer(
        &self,
        id: NodeId,
        incarnation: u64,
        request: PeerRequest,
    ) -> Result<PeerResponse, DisconnectReason> {
        let check = RequestCheck { sender: id, own_term: self.raft.metrics().borrow_watched().current_term };
        let response = match request {
            PeerRequest::Append { vote, prev, committed, entries } => {
                let request = append_request(vote, prev, committed, &entries)?;
                drop(entries);
                check.check_append_request(&request)?;
                respond(self.raft.append_entries(request).await)
            }
            PeerRequest::Vote(request) => {
                check.check_vote_request(&request.into())?;
                respond(self.raft.vote(request.into()).await)
            }
            PeerRequest::PreVote(request) => {
                check.check_vote_request(&request.into())?;
                respond(self.raft.pre_vote(request.into()).await)
            }
            PeerRequest::Transfer { vote, to, last } => {
                check.check_leader(vote, last)?;
                let request = TransferLeaderRequest::new(vote.into(), to, last.map(Into::into));
                // The outer error is from a Raft that has stopped, the inner one from a transfer that it refuses.
                let accepted = self.raft.handle_transfer_leader(request).await;
                respond(accepted.map(|accepted| respond(accepted.map(|()| PeerResponse::Done))))
            }
            PeerRequest::Snapshot(chunk) => {
                check.check_leader(chunk.vote, chunk.meta.last)?;
                respond(self.receive_chunk(chunk, ChunkContent::File, check.own_term).await)
            }
            PeerRequest::MapChunk(chunk) => {
                check.check_leader(chunk.vote, chunk.meta.last)?;
                let chunk = SnapshotChunk { is_last: false, ..chunk };
                respond(self.receive_chunk(chunk, ChunkContent::Map, check.own_term).await)
            }
            PeerRequest::Announce(announced) => {
                self.announcing.adopt_from_leader(id, &announced);
                self.roster.note_announcement(id, incarnation, announced);
                PeerResponse::Announce(self.announcing.now())
            }
        };
        Ok(response)
    }

    async fn receive_chunk(
        &self,
        chunk: SnapshotChunk,
        content: ChunkContent,
        own_term: u64,
    ) -> io::Result<PeerResponse> {
        let vote = RaftVote::from(chunk.vote);
        // Otherwise a deposed leader could keep replacing the transfer of its successor.
        if vote.leader_id.term < own_term {
            return Err(io::Error::other(format!("this controller is in the later epoch {own_term}")));
        }
        let Some(snapshot) = self.snapshot.add(chunk, content, &self.announcing.machine).await? else {
            return Ok(PeerResponse::Done);
        };
        let installed = self.raft.install_full_snapshot(vote, snapshot).await.map_err(io::Error::other)?;
        Ok(PeerResponse::Snapshot { vote: (&installed.vote).into() })
    }
}

fn respond(result: Result<impl Into<PeerResponse>, impl std::error::Error>) -> PeerResponse {
    match result {
        Ok(response) => response.into(),
        Err(error) => PeerResponse::Failed(error.to_string()),
    }
}
