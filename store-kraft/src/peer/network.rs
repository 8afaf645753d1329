//! How openraft reaches other members.

use std::sync::Arc;
use std::time::Duration;

use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{Backoff, RPCOption, RaftNetworkFactory};
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse,
    VoteRequest, VoteResponse,
};
use openraft::{OptionalSend, RaftNetworkV2};
use tokio::io::AsyncReadExt as _;

use super::dialer::PeerDialer;
use super::link::PeerError;
use super::message::{AppendAnswer, PeerRequest, PeerResponse, SnapshotChunk, StoredSnapshotMeta};
use crate::codec::{self, ByteBlob, ValueKind};
use crate::health::LogHealth;
use crate::quorum::storage::{RaftSnapshot, SnapshotFile};
use crate::quorum::types::{MemberAddress, RaftNodeId, RaftTypes, RaftVote, node_id};

/// How long an exchange may take. openraft waits for each without a limit.
const EXCHANGE_MAX: Duration = Duration::from_secs(3);

/// How long the exchange of a snapshot's chunk may take. It is longer, because the last chunk is only answered once the
/// whole snapshot is verified and loaded.
const CHUNK_EXCHANGE_MAX: Duration = Duration::from_secs(60);

/// The size of the chunks in which snapshots are sent.
const CHUNK_BYTES: u64 = 1 << 20;

/// How long to wait before trying an unreachable member again.
const UNREACHABLE_PAUSE: Duration = Duration::from_millis(200);

/// Creates the connections for openraft.
#[derive(Clone)]
pub(crate) struct PeerNetwork {
    /// `None` in a quorum of one without peers.
    pub(crate) dialer: Option<Arc<PeerDialer>>,
    pub(crate) health: LogHealth,
}

impl RaftNetworkFactory<RaftTypes> for PeerNetwork {
    type Network = PeerClient;

    async fn new_client(&mut self, target: RaftNodeId, member: &MemberAddress) -> PeerClient {
        PeerClient { network: self.clone(), target, member: member.clone() }
    }
}

/// One member, as seen by one of openraft's tasks.
pub(crate) struct PeerClient {
    network: PeerNetwork,
    target: RaftNodeId,
    member: MemberAddress,
}

impl From<PeerError> for RPCError<RaftTypes> {
    fn from(error: PeerError) -> Self {
        if error.is_unreachable() { Unreachable::new(&error).into() } else { NetworkError::new(&error).into() }
    }
}

impl PeerClient {
    async fn call(&self, request: &PeerRequest, patience: Duration) -> Result<PeerResponse, PeerError> {
        let target = node_id(self.target);
        let address = || self.member.address.clone();
        let dialer = self.network.dialer.as_ref().ok_or(PeerError::NoAddress(target))?;
        tokio::select! {
            called = dialer.call(target, &self.member, request) => called.map(|(answer, _)| answer),
            () = tokio::time::sleep(patience) => Err(PeerError::TimedOut { address: address(), patience }),
            // Otherwise openraft's task would keep the directory locked until the other side answers.
            _ = self.network.health.wait() => Err(PeerError::Stopped),
        }
    }

    /// The error for an answer that does not match the request.
    fn describe_mismatch(&self, answer: PeerResponse) -> PeerError {
        let address = self.member.address.clone();
        match answer {
            PeerResponse::Failed(reason) => PeerError::Failed { address, reason },
            _ => PeerError::InvalidResponse { address, reason: "an answer of another kind".to_owned() },
        }
    }

    async fn ask_for_vote(&self, request: PeerRequest) -> Result<VoteResponse<RaftTypes>, RPCError<RaftTypes>> {
        match self.call(&request, EXCHANGE_MAX).await? {
            PeerResponse::Vote { vote, granted, last } => {
                Ok(VoteResponse::new(RaftVote::from(vote), last.map(Into::into), granted))
            }
            other => Err(self.describe_mismatch(other).into()),
        }
    }

    /// Sends the map, and then the file from its start. Returns the vote of the member once it has installed the snapshot.
    async fn send_snapshot(&self, vote: RaftVote, snapshot: RaftSnapshot) -> Result<RaftVote, PeerError> {
        let meta = StoredSnapshotMeta::of(&snapshot);
        let SnapshotFile { map, mut file, .. } = snapshot.snapshot;
        let mut offset = 0;
        for part in map.list_parts(0) {
            let data = ByteBlob(codec::encode(ValueKind::MapPart, &part)?.into());
            let length = data.0.len() as u64;
            let chunk = SnapshotChunk { vote: (&vote).into(), meta: meta.clone(), offset, data, is_last: false };
            match self.call(&PeerRequest::MapChunk(chunk), CHUNK_EXCHANGE_MAX).await? {
                PeerResponse::Done => offset += length,
                other => return Err(self.describe_mismatch(other)),
            }
        }
        loop {
            let mut data = Vec::new();
            let length =
                (&mut file).take(CHUNK_BYTES).read_to_end(&mut data).await.map_err(PeerError::Snapshot)? as u64;
            let data = ByteBlob(data.into());
            let is_last = length < CHUNK_BYTES;
            let chunk = SnapshotChunk { vote: (&vote).into(), meta: meta.clone(), offset, data, is_last };
            match self.call(&PeerRequest::Snapshot(chunk), CHUNK_EXCHANGE_MAX).await? {
                PeerResponse::Done if !is_last => offset += length,
                PeerResponse::Snapshot { vote } if is_last => return Ok(vote.into()),
                other => return Err(self.describe_mismatch(other)),
            }
        }
    }
}

impl RaftNetworkV2<RaftTypes> for PeerClient {
    type SnapshotData = SnapshotFile;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<RaftTypes>,
        _: RPCOption,
    ) -> Result<AppendResult<RaftTypes>, RPCError<RaftTypes>> {
        let message = PeerRequest::append(&request).map_err(PeerError::from)?;
        match (self.call(&message, EXCHANGE_MAX).await?, request.prev_log_id) {
            (PeerResponse::Append(AppendAnswer::Success), prev) => {
                Ok(Ok(request.entries.last().map(|entry| entry.log_id).or(prev)))
            }
            (PeerResponse::Append(AppendAnswer::Conflict), Some(log_id)) => {
                Ok(Err(AppendError::Conflict { log_id, hint: None }))
            }
            (PeerResponse::Append(AppendAnswer::HigherVote(vote)), _) => Ok(Err(AppendError::HigherVote(vote.into()))),
            (other, _) => Err(self.describe_mismatch(other).into()),
        }
    }

    async fn vote(
        &mut self,
        request: VoteRequest<RaftTypes>,
        _: RPCOption,
    ) -> Result<VoteResponse<RaftTypes>, RPCError<RaftTypes>> {
        self.ask_for_vote(PeerRequest::Vote((&request).into())).await
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<RaftTypes>,
        _: RPCOption,
    ) -> Result<VoteResponse<RaftTypes>, RPCError<RaftTypes>> {
        self.ask_for_vote(PeerRequest::PreVote((&request).into())).await
    }

    async fn full_snapshot(
        &mut self,
        vote: RaftVote,
        snapshot: RaftSnapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<RaftTypes>, StreamingError<RaftTypes>> {
        tokio::select! {
            // Every failure is reported as unreachable, so that openraft pauses before it sends the whole snapshot
            // again.
            sent = self.send_snapshot(vote, snapshot) => sent.map(SnapshotResponse::new).map_err(|error| Unreachable::new(&error).into()),
            closed = cancel => Err(closed.into()),
        }
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<RaftTypes>,
        _: RPCOption,
    ) -> Result<TransferLeaderResponse<RaftTypes>, RPCError<RaftTypes>> {
        let vote = request.from_leader().into();
        let last = request.last_log_id().copied().map(Into::into);
        match self.call(&PeerRequest::Transfer { vote, to: *request.to_node_id(), last }, EXCHANGE_MAX).await? {
            PeerResponse::Done => Ok(Ok(())),
            other => Err(self.describe_mismatch(other).into()),
        }
    }

    fn backoff(&self) -> Option<Backoff> {
        Some(Backoff::new(std::iter::repeat(UNREACHABLE_PAUSE)))
    }
}
