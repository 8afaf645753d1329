//! Adds and removes voters while the quorum runs (Kafka: KIP-853, `kafka-metadata-quorum.sh add-controller`).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use metadata_core::error::{Error, ErrorKind, Result, WriteOutcome};
use metadata_core::id::{DirectoryId, NodeId};
use openraft::ChangeMembers;
use openraft::async_runtime::WatchReceiver as _;
use openraft::errors::{ChangeMembershipError, ClientWriteError, RaftError};
use tokio::sync::{Mutex, watch};
use tokio::task::JoinHandle;
use tokio::time::timeout;

use super::lease::wait_for_lease;
use super::members::QuorumMembers;
use super::types::{
    MemberAddress, QuorumSeal, Raft, RaftMembership, RaftNodeId, RaftTypes, StandingOrder, node_id, raft_id,
};
use crate::health::LogHealth;
use crate::peer::dialer::PeerDialer;
use crate::peer::message::PeerRequest;

/// How long connecting to a controller that is added may take.
const REACH_WITHIN: Duration = Duration::from_secs(5);
/// How long a new voter may take to catch up. After this time it continues to catch up, but does not become a voter.
const CATCH_UP_WITHIN: Duration = Duration::from_secs(600);
/// How long a change of the members or of the map may take to be committed. After this time its outcome is unknown.
pub(crate) const DECIDED_WITHIN: Duration = Duration::from_secs(30);
/// How long to wait for the reason after Raft has stopped.
const STOPPED_WITHIN: Duration = Duration::from_secs(1);

/// A change of the members.
pub(crate) type MembershipChange = ChangeMembers<RaftNodeId, MemberAddress>;

/// Changes the members one change at a time, each based on the result of the previous one. A change based on older
/// members would undo what happened in between: for example, it could restore a removed member, or drop the seal of a
/// rollback. Clones share the same queue.
#[derive(Clone)]
pub(crate) struct MemberChanges {
    raft: Raft,
    change_lock: Arc<Mutex<()>>,
}

impl MemberChanges {
    pub(crate) fn new(raft: Raft) -> Self {
        Self { raft, change_lock: Arc::default() }
    }

    /// Whether a change is in progress.
    pub(crate) fn under_way(&self) -> bool {
        self.change_lock.try_lock().is_err()
    }

    /// Waits for earlier changes, then makes the change that `plan` returns, if any. It runs in a task of its own,
    /// because a change of the voters has two steps (joint consensus), and the second must follow the first even if the
    /// caller stops waiting.
    pub(crate) fn spawn_change(
        &self,
        plan: impl FnOnce(&RaftMembership) -> Option<MembershipChange> + Send + 'static,
    ) -> JoinHandle<Result<(), RaftWriteError>> {
        let Self { raft, change_lock: turn } = self.clone();
        tokio::spawn(async move {
            let _turn = turn.lock().await;
            wait_for_lease(&raft).await;
            // Use the members that Raft itself uses at this moment, because its metrics may lag behind.
            let planned = raft.with_raft_state(|state| plan(state.membership_state.effective().membership())).await?;
            match planned {
                Some(change) => raft.change_membership(change, false).await.map(drop),
                None => Ok(()),
            }
        })
    }
}

/// Changes the quorum's members. Only the leader can do it.
pub(crate) struct MembershipChanger<'a> {
    pub(crate) raft: &'a Raft,
    pub(crate) own: NodeId,
    /// The address by which others reach this controller.
    pub(crate) own_address: String,
    pub(crate) dialer: Option<&'a Arc<PeerDialer>>,
    pub(crate) members: watch::Receiver<QuorumMembers>,
    pub(crate) changes: &'a MemberChanges,
    pub(crate) health: &'a LogHealth,
}

pub(crate) type RaftWriteError = RaftError<RaftTypes, ClientWriteError<RaftTypes>>;

fn invalid(message: String) -> Error {
    Error::not_applied(ErrorKind::Invalid, message)
}

impl MembershipChanger<'_> {
    /// Adds `id`, which listens at `address`, as a voter: first it only follows, and it can vote once it has the log.
    pub(crate) async fn add(&self, id: NodeId, address: &str, probe: PeerRequest) -> Result<()> {
        let dialer = self.dialer.ok_or_else(|| {
            invalid("this controller has no address: configure it to listen for others first".to_owned())
        })?;
        if id == self.own {
            return Err(invalid(format!("{id} is this controller itself")));
        }
        if self.members.borrow().voters.contains(&id) {
            return Err(Error::not_applied(ErrorKind::Conflict, format!("controller {id} is a voter already")));
        }

        let directory_id = self.probe_new_member(dialer, id, address, &probe).await?;
        let own = self.own;
        let own_address = self.own_address.clone();
        let address = address.to_owned();
        self.change(move |members| {
            // A quorum of one may have been formed without an address. Record this controller's now, so that the new
            // member can reach it.
            let own_member = members.all.get(&own).filter(|own_member| own_member.address.is_empty())?;
            let own_member = MemberAddress { address: own_address, ..own_member.clone() };
            Some(ChangeMembers::SetNodes(BTreeMap::from([(raft_id(own), own_member)])))
        })
        .await?;
        self.change(move |members| {
            let log_id = members.log_id();
            let seal = members.seal();
            let order = members.order().cloned();
            let added = MemberAddress { address, directory_id, log_id, seal, order, ledger: members.ledger().cloned() };
            Some(ChangeMembers::SetNodes(BTreeMap::from([(raft_id(id), added)])))
        })
        .await?;

        self.wait_until_caught_up(id).await?;
        self.change(move |_| Some(ChangeMembers::AddVoterIds([raft_id(id)].into()))).await
    }

    /// Checks that the new controller can be reached, and returns the id of its data directory, before the quorum
    /// depends on it.
    async fn probe_new_member(
        &self,
        dialer: &PeerDialer,
        id: NodeId,
        address: &str,
        probe: &PeerRequest,
    ) -> Result<Option<DirectoryId>> {
        dialer.roster().invite(id);
        dialer.forget(id);
        let probed = timeout(REACH_WITHIN, dialer.probe_directory_id(id, address, probe)).await;
        dialer.roster().uninvite(id);
        let unreachable = |reason: String| {
            let message = format!(
                "controller {id} was not added: {reason}; start it at that address, so that it waits to be added"
            );
            Error::not_applied(ErrorKind::Unavailable, message)
        };
        match probed {
            Ok(Ok(directory_id)) => Ok(directory_id),
            Ok(Err(error)) => Err(unreachable(error.to_string())),
            Err(_) => Err(unreachable(format!("{address} did not answer within {} s", REACH_WITHIN.as_secs()))),
        }
    }

    /// Waits until member `id` has all entries that the log had when this was called.
    async fn wait_until_caught_up(&self, id: NodeId) -> Result<()> {
        let raft_node_id = raft_id(id);
        let mut metrics = self.raft.metrics();
        let target_index = metrics.borrow_watched().last_log_index.unwrap_or(0);
        let caught_up = metrics.wait_until(|now| {
            let matched = now.replication.as_ref().map(|all| all.get(&raft_node_id).copied().flatten());
            // Either this controller is no longer the leader, or the member has reached the end that the log had when
            // it was added.
            matched.is_none_or(|matched| matched.is_some_and(|matched| matched.index >= target_index))
        });
        let waited = timeout(CATCH_UP_WITHIN, caught_up).await;
        if waited.is_ok_and(|metrics| metrics.is_ok_and(|metrics| metrics.replication.is_some())) {
            return Ok(());
        }
        let message = format!(
            "controller {id} is an observer, but is not a voter yet: it has not caught up, or this controller is no longer the leader; try again"
        );
        Err(Error::not_applied(ErrorKind::Unavailable, message))
    }

    /// Removes the member `id`, whether it is a voter or not.
    pub(crate) async fn remove(&self, id: NodeId) -> Result<()> {
        let (is_voter, is_member, voter_count) = {
            let members = self.members.borrow();
            (members.voters.contains(&id), members.all.contains_key(&id), members.voters.len())
        };
        if !is_member {
            return Err(Error::not_applied(
                ErrorKind::Conflict,
                format!("controller {id} is not a member of this quorum"),
            ));
        }
        if is_voter && voter_count == 1 {
            return Err(invalid(format!("controller {id} is the only voter, and a quorum needs at least one")));
        }
        if is_voter {
            return self.change(move |_| Some(ChangeMembers::RemoveVoters([raft_id(id)].into()))).await;
        }
        self.change(move |_| Some(ChangeMembers::RemoveNodes([raft_id(id)].into()))).await
    }

    /// Seals the log for every member, or unseals it.
    pub(crate) async fn seal(&self, seal: Option<QuorumSeal>) -> Result<()> {
        self.change_all_members(move |member| member.seal = seal).await
    }

    /// Sets an order for every leader, or withdraws it.
    pub(crate) async fn order(&self, order: Option<StandingOrder>) -> Result<()> {
        self.change_all_members(move |member| member.order.clone_from(&order)).await
    }

    /// Changes a value that is the same for every member.
    async fn change_all_members(&self, change: impl Fn(&mut MemberAddress) + Send + 'static) -> Result<()> {
        self.change(move |members| {
            let mut changed = members.all.clone();
            for member in changed.values_mut() {
                change(member);
            }
            if changed == members.all {
                return None;
            }
            let nodes = changed.into_iter().map(|(id, member)| (raft_id(id), member)).collect();
            Some(ChangeMembers::SetNodes(nodes))
        })
        .await
    }

    async fn change(
        &self,
        plan: impl FnOnce(&QuorumMembers) -> Option<MembershipChange> + Send + 'static,
    ) -> Result<()> {
        match timeout(DECIDED_WITHIN, self.changes.spawn_change(|membership| plan(&membership.into()))).await {
            Ok(Ok(Ok(()))) => Ok(()),
            // Raft has stopped. The task that failed records a more precise reason, so wait a moment for that.
            Ok(Ok(Err(RaftError::Fatal(fatal)))) => match timeout(STOPPED_WITHIN, self.health.wait()).await {
                Ok(stopped) => Err(stopped.error(WriteOutcome::Unknown)),
                Err(_) => Err(Error::unknown(ErrorKind::Unavailable, fatal.to_string())),
            },
            Ok(Ok(Err(RaftError::APIError(error)))) => Err(not_changed(error)),
            Ok(Err(stopped)) => Err(Error::unknown(ErrorKind::Unavailable, stopped.to_string())),
            Err(_) => {
                let message = format!(
                    "the membership change was not committed within {} s: is a majority of the voters running? Check the \
                     members before you try again",
                    DECIDED_WITHIN.as_secs()
                );
                Err(Error::unknown(ErrorKind::Unavailable, message))
            }
        }
    }
}

fn not_changed(error: ClientWriteError<RaftTypes>) -> Error {
    match error {
        ClientWriteError::ForwardToLeader(forward) => not_leader(forward.leader_id.map(node_id)),
        ClientWriteError::ChangeMembershipError(
            error @ (ChangeMembershipError::InProgress(_) | ChangeMembershipError::UncommittedLeaderLog(_)),
        ) => {
            let message = format!("another membership change is in progress: {error}; try again");
            Error::not_applied(ErrorKind::Conflict, message)
        }
        ClientWriteError::LogEntryDiscarded(_) => {
            let message = "the leadership was lost before the membership change was committed; check the members";
            Error::unknown(ErrorKind::Unavailable, message)
        }
        ClientWriteError::ChangeMembershipError(_) | ClientWriteError::PreconditionFailed(_) => {
            invalid(error.to_string())
        }
    }
}

/// The error for a change on a controller that is not the leader.
pub(crate) fn not_leader(leader: Option<NodeId>) -> Error {
    let message = match leader {
        Some(leader) => format!("this controller is not the leader: ask controller {leader}"),
        None => "this controller is not the leader, and the leader is unknown: try again".to_owned(),
    };
    Error::not_applied(ErrorKind::ControllerFenced, message)
}
