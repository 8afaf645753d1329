//! How openraft reaches other members.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use openraft::error::{
    InstallSnapshotError, NetworkError, RPCError, RaftError, RemoteError, SnapshotMismatch, Unreachable,
};
use openraft::network::{Backoff, RPCOption, RaftNetwork, RaftNetworkFactory};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, InstallSnapshotRequest, InstallSnapshotResponse, VoteRequest,
    VoteResponse,
};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::dialer::PeerDialer;
use super::link::PeerError;
use super::message::{PeerRequest, PeerResponse};
use crate::codec::CodecError;
use crate::quorum::types::{LogId, MemberAddress, RaftNodeId, RaftTypes, RaftVote, node_id};

/// How long an exchange may take. openraft itself only waits for one heartbeat, while large entries are still being
/// sent.
const EXCHANGE_MAX: Duration = Duration::from_secs(3);

/// How long to wait before trying an unreachable member again.
const UNREACHABLE_PAUSE: Duration = Duration::from_millis(200);

/// Creates the connections for openraft. A quorum of one without peers has none.
#[derive(Clone)]
pub(crate) struct PeerNetwork(pub(crate) Option<Arc<PeerDialer>>);

impl RaftNetworkFactory<RaftTypes> for PeerNetwork {
    type Network = PeerClient;

    async fn new_client(&mut self, target: RaftNodeId, member: &MemberAddress) -> PeerClient {
        PeerClient { dialer: self.0.clone(), target, address: member.clone(), pending: None }
    }
}

/// One member, as seen by one of openraft's tasks.
pub(crate) struct PeerClient {
    dialer: Option<Arc<PeerDialer>>,
    target: RaftNodeId,
    address: MemberAddress,
    pending: Option<PendingAppend>,
}

/// The mutex is never locked. openraft requires `Sync`, which a future on a connection does not implement.
type PeerExchange = Mutex<Pin<Box<dyn Future<Output = Result<PeerResponse, PeerError>> + Send>>>;

/// An append in progress.
///
/// openraft drops each append after the time of a heartbeat. If the exchange were dropped too, an entry that takes
/// longer to be sent or synced would never arrive. So the exchange is kept here, and the next append that begins at the
/// same place gets its answer.
struct PendingAppend {
    since: Instant,
    vote: RaftVote,
    prev: Option<LogId>,
    /// The last entry that was sent, or `prev`.
    last: Option<LogId>,
    exchange: PeerExchange,
}

impl PendingAppend {
    /// Whether the answer is valid for `request`.
    fn serves(&self, request: &AppendEntriesRequest<RaftTypes>) -> bool {
        self.vote == request.vote && self.prev == request.prev_log_id && self.since.elapsed() < EXCHANGE_MAX
    }

    /// The answer to `request`, of which this exchange may have sent only a part.
    fn answer(
        &self,
        answer: AppendEntriesResponse<RaftNodeId>,
        request: &AppendEntriesRequest<RaftTypes>,
    ) -> AppendEntriesResponse<RaftNodeId> {
        let wanted = last_of(request);
        match answer {
            AppendEntriesResponse::Success if self.last < wanted => AppendEntriesResponse::PartialSuccess(self.last),
            AppendEntriesResponse::PartialSuccess(matching) if matching >= wanted => AppendEntriesResponse::Success,
            other => other,
        }
    }
}

fn last_of(request: &AppendEntriesRequest<RaftTypes>) -> Option<LogId> {
    request.entries.last().map(|entry| entry.log_id).or(request.prev_log_id)
}

type RpcFailure<E> = RPCError<RaftNodeId, MemberAddress, RaftError<RaftNodeId, E>>;

fn failure<E: std::error::Error>(error: &PeerError) -> RpcFailure<E> {
    if error.is_unreachable() { Unreachable::new(error).into() } else { NetworkError::new(error).into() }
}

/// The error for an answer that does not match the request.
fn mismatch<E: std::error::Error>(answer: PeerResponse, address: &MemberAddress) -> RpcFailure<E> {
    let address = address.to_string();
    failure(&match answer {
        PeerResponse::Failed(reason) => PeerError::Failed { address, reason },
        _ => PeerError::Nonsense { address, reason: "an answer of another kind".to_owned() },
    })
}

impl PeerClient {
    fn exchange(&self, request: Result<PeerRequest, CodecError>) -> PeerExchange {
        let (dialer, target, address) = (self.dialer.clone(), node_id(self.target), self.address.clone());
        Mutex::new(Box::pin(async move {
            let dialer = dialer.ok_or(PeerError::NoAddress(target))?;
            Ok(dialer.call(target, &address, &request?).await?.0)
        }))
    }

    async fn call<E: std::error::Error>(&self, request: PeerRequest) -> Result<PeerResponse, RpcFailure<E>> {
        let dialer = self.dialer.as_ref().ok_or_else(|| failure(&PeerError::NoAddress(node_id(self.target))))?;
        let called = dialer.call(node_id(self.target), &self.address, &request).await;
        called.map(|(answer, _)| answer).map_err(|error| failure(&error))
    }
}

impl RaftNetwork<RaftTypes> for PeerClient {
    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<RaftTypes>,
        _option: RPCOption,
    ) -> Result<AppendEntriesResponse<RaftNodeId>, RPCError<RaftNodeId, MemberAddress, RaftError<RaftNodeId>>> {
        let begun = self.pending.take().filter(|pending| pending.serves(&request));
        let begun = begun.unwrap_or_else(|| PendingAppend {
            since: Instant::now(),
            vote: request.vote,
            prev: request.prev_log_id,
            last: last_of(&request),
            exchange: self.exchange(PeerRequest::append(&request)),
        });
        // If this future is dropped while it waits, the exchange stays here for the next call.
        let pending = self.pending.insert(begun);
        let exchange = pending.exchange.get_mut();
        let answer = exchange.as_mut().await;
        let answer = answer.map(|answer| match answer {
            PeerResponse::Append(answer) => Ok(pending.answer(answer.into(), &request)),
            other => Err(Box::new(other)),
        });
        self.pending = None;
        match answer.map_err(|error| failure(&error))? {
            Ok(answer) => Ok(answer),
            Err(other) => Err(mismatch(*other, &self.address)),
        }
    }

    async fn install_snapshot(
        &mut self,
        request: InstallSnapshotRequest<RaftTypes>,
        _option: RPCOption,
    ) -> Result<InstallSnapshotResponse<RaftNodeId>, RpcFailure<InstallSnapshotError>> {
        match self.call(PeerRequest::snapshot(request)).await? {
            PeerResponse::Snapshot { vote } => Ok(InstallSnapshotResponse { vote: vote.into() }),
            PeerResponse::SnapshotMismatch { expected, got } => {
                let mismatch = SnapshotMismatch { expect: expected.into(), got: got.into() };
                let refused = RaftError::APIError(InstallSnapshotError::SnapshotMismatch(mismatch));
                Err(RemoteError::new(self.target, refused).into())
            }
            other => Err(mismatch(other, &self.address)),
        }
    }

    async fn vote(
        &mut self,
        request: VoteRequest<RaftNodeId>,
        _option: RPCOption,
    ) -> Result<VoteResponse<RaftNodeId>, RPCError<RaftNodeId, MemberAddress, RaftError<RaftNodeId>>> {
        match self.call(PeerRequest::vote(&request)).await? {
            PeerResponse::Vote { vote, granted, last } => {
                Ok(VoteResponse { vote: vote.into(), vote_granted: granted, last_log_id: last.map(Into::into) })
            }
            other => Err(mismatch(other, &self.address)),
        }
    }

    fn backoff(&self) -> Backoff {
        Backoff::new(std::iter::repeat(UNREACHABLE_PAUSE))
    }
}
