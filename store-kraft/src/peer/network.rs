//! How openraft reaches other members.

use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use openraft::error::{
    InstallSnapshotError, NetworkError, RPCError, RaftError, RemoteError, SnapshotMismatch, Unreachable,
};
use openraft::network::{Backoff, RPCOption, RaftNetwork, RaftNetworkFactory};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, InstallSnapshotRequest, InstallSnapshotResponse, VoteRequest,
    VoteResponse,
};
use tokio::time::Instant;

use super::dialer::Dialer;
use super::link::PeerError;
use super::message::{Answer, Request};
use crate::codec::CodecError;
use crate::quorum::types::{LogId, MemberAddress, RaftNodeId, RaftTypes, Vote, node_id};

/// How long an exchange may take. openraft itself only waits for one heartbeat, while large entries are still being
/// sent.
const EXCHANGE_MAX: Duration = Duration::from_secs(3);

/// How long to wait before trying an unreachable member again.
const UNREACHABLE_PAUSE: Duration = Duration::from_millis(200);

/// Creates the connections for openraft. A quorum of one without peers has none.
#[derive(Clone)]
pub(crate) struct Network(pub(crate) Option<Arc<Dialer>>);

impl RaftNetworkFactory<RaftTypes> for Network {
    type Network = Member;

    async fn new_client(&mut self, target: RaftNodeId, member: &MemberAddress) -> Member {
        Member { dialer: self.0.clone(), target, address: member.clone(), pending: None }
    }
}

/// One member, as seen by one of openraft's tasks.
pub(crate) struct Member {
    dialer: Option<Arc<Dialer>>,
    target: RaftNodeId,
    address: MemberAddress,
    pending: Option<Pending>,
}

/// The mutex is never locked. openraft requires `Sync`, which a future on a connection does not implement.
type Exchange = Mutex<Pin<Box<dyn Future<Output = Result<Answer, PeerError>> + Send>>>;

/// An append in progress.
///
/// openraft drops each append after the time of a heartbeat. If the exchange were dropped too, an entry that takes
/// longer to be sent or synced would never arrive. So the exchange is kept here, and the next append that begins at the
/// same place gets its answer.
struct Pending {
    since: Instant,
    vote: Vote,
    prev: Option<LogId>,
    /// The last entry that was sent, or `prev`.
    last: Option<LogId>,
    exchange: Exchange,
}

impl Pending {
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

type Failure<E> = RPCError<RaftNodeId, MemberAddress, RaftError<RaftNodeId, E>>;

fn failure<E: std::error::Error>(error: &PeerError) -> Failure<E> {
    if error.is_unreachable() { Unreachable::new(error).into() } else { NetworkError::new(error).into() }
}

/// The error for an answer that does not match the request.
fn mismatch<E: std::error::Error>(answer: Answer, address: &MemberAddress) -> Failure<E> {
    let address = address.to_string();
    failure(&match answer {
        Answer::Failed(reason) => PeerError::Failed { address, reason },
        _ => PeerError::Nonsense { address, reason: "an answer of another kind".to_owned() },
    })
}

impl Member {
    fn exchange(&self, request: Result<Request, CodecError>) -> Exchange {
        let (dialer, target, address) = (self.dialer.clone(), node_id(self.target), self.address.clone());
        Mutex::new(Box::pin(async move {
            let dialer = dialer.ok_or(PeerError::NoAddress(target))?;
            Ok(dialer.call(target, &address, &request?).await?.0)
        }))
    }

    async fn call<E: std::error::Error>(&self, request: Request) -> Result<Answer, Failure<E>> {
        let dialer = self.dialer.as_ref().ok_or_else(|| failure(&PeerError::NoAddress(node_id(self.target))))?;
        let called = dialer.call(node_id(self.target), &self.address, &request).await;
        called.map(|(answer, _)| answer).map_err(|error| failure(&error))
    }
}

impl RaftNetwork<RaftTypes> for Member {
    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<RaftTypes>,
        _option: RPCOption,
    ) -> Result<AppendEntriesResponse<RaftNodeId>, RPCError<RaftNodeId, MemberAddress, RaftError<RaftNodeId>>> {
        let begun = self.pending.take().filter(|pending| pending.serves(&request));
        let begun = begun.unwrap_or_else(|| Pending {
            since: Instant::now(),
            vote: request.vote,
            prev: request.prev_log_id,
            last: last_of(&request),
            exchange: self.exchange(Request::append(&request)),
        });
        // If this future is dropped while it waits, the exchange stays here for the next call.
        let pending = self.pending.insert(begun);
        let exchange = pending.exchange.get_mut().unwrap_or_else(PoisonError::into_inner);
        let answer = exchange.as_mut().await;
        let answer = answer.map(|answer| match answer {
            Answer::Append(answer) => Ok(pending.answer(answer.into(), &request)),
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
    ) -> Result<InstallSnapshotResponse<RaftNodeId>, Failure<InstallSnapshotError>> {
        match self.call(Request::snapshot(request)).await? {
            Answer::Snapshot { vote } => Ok(InstallSnapshotResponse { vote: vote.into() }),
            Answer::SnapshotMismatch { expected, got } => {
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
        match self.call(Request::vote(&request)).await? {
            Answer::Vote { vote, granted, last } => {
                Ok(VoteResponse { vote: vote.into(), vote_granted: granted, last_log_id: last.map(Into::into) })
            }
            other => Err(mismatch(other, &self.address)),
        }
    }

    fn backoff(&self) -> Backoff {
        Backoff::new(std::iter::repeat(UNREACHABLE_PAUSE))
    }
}
