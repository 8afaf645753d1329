//! Tracks the leader as this member sees it, and what a new leader does first.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use metadata_core::error::ErrorKind;
use metadata_core::id::{DirectoryId, NodeId};
use metadata_core::log::LeaderAndEpoch;
use openraft::async_runtime::WatchReceiver as _;
use openraft::errors::{ClientWriteError, RaftError};
use openraft::{ChangeMembers, ServerState};
use tokio::sync::watch;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::Instant;

use super::apply::{StartedLeader, epoch_of};
use super::change::{MemberChanges, RaftWriteError};
use super::lease::{confirmation_age, has_lease};
use super::members::QuorumMembers;
use super::proposal::RaftProposal;
use super::types::{LogId, MemberAddress, Raft, RaftMembership, RaftMetrics, RaftNodeId, node_id, raft_id};
use super::view::AppliedView;
use crate::clock::now;
use crate::health::LogHealth;
use crate::peer::roster::PeerRoster;

/// Follows Raft and the applied state, and proposes LeaderStart once in each term in which this member is the leader.
pub(crate) struct LeadershipTracker {
    pub(crate) raft: Raft,
    pub(crate) own: NodeId,
    pub(crate) health: LogHealth,
    pub(crate) view: watch::Receiver<AppliedView>,
    /// The published leader and epoch. The active leader may append.
    pub(crate) leadership: watch::Sender<LeaderAndEpoch>,
    /// The published members of the quorum.
    pub(crate) members: watch::Sender<QuorumMembers>,
    /// The members that this controller communicates with. `None` in a quorum of one without peers.
    pub(crate) roster: Option<Arc<PeerRoster>>,
    /// The members of a new quorum, while there is none.
    pub(crate) configured: BTreeMap<NodeId, MemberAddress>,
    /// A leader that has not been confirmed by a majority for this long steps down, and a follower forgets a leader
    /// that has been silent for this long.
    pub(crate) unconfirmed_max: Duration,
    /// The term in which this member should resign as leader.
    pub(crate) resigning: watch::Receiver<Option<u64>>,
    /// The id that this controller gives to a log without one: that of its data directory.
    pub(crate) directory_id: DirectoryId,
    /// The log's id, once it is committed.
    pub(crate) committed_log_id: Option<DirectoryId>,
    pub(crate) changes: MemberChanges,
}

/// What a leader knows about the members beyond the membership itself.
#[derive(Clone)]
struct MemberKnowledge {
    own: NodeId,
    directory_id: DirectoryId,
    roster: Option<Arc<PeerRoster>>,
}

/// The last observed state of Raft.
struct ObservedRaftState {
    term: u64,
    leads: bool,
    has_lease: bool,
    leader: Option<NodeId>,
    /// How long ago a majority confirmed that this member leads.
    confirmed: Option<Duration>,
    members: QuorumMembers,
    /// Whether the membership comes from applied entries.
    members_applied: bool,
    /// Whether a change of the voters was interrupted in joint consensus, because its leader or its caller is gone.
    half_done: bool,
    snapshot: Option<LogId>,
}

impl LeadershipTracker {
    pub(crate) async fn run(mut self) {
        let mut metrics = self.raft.metrics();
        let mut start_proposed_in_term = None;
        let mut start_proposals = JoinSet::new();
        let mut leads_since: Option<(u64, Instant)> = None;
        let mut snapshot = None;
        let mut member_change: Option<JoinHandle<Result<(), RaftWriteError>>> = None;
        let mut resigned_in_term = None;

        // Wake up regularly even without updates from Raft, for example while its disk hangs, to notice that the last
        // confirmation or message has become too old.
        let mut recheck_timer = tokio::time::interval(self.unconfirmed_max / 8);
        recheck_timer.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            let observed = {
                let now = metrics.borrow_and_update();
                if let Err(fatal) = &now.running_state {
                    self.health.stop(ErrorKind::Unavailable, fatal.to_string());
                    return;
                }
                self.observe(&now)
            };

            if observed.has_lease && start_proposed_in_term != Some(observed.term) {
                start_proposed_in_term = Some(observed.term);
                let raft = self.raft.clone();
                let term = observed.term;
                let start = self.leader_start_proposal(&observed.members);
                start_proposals.spawn(async move { (term, raft.client_write(start).await) });
            }

            let (started, snapshot_due) = {
                let view = self.view.borrow_and_update();
                (view.started, view.snapshot_due)
            };
            // openraft ignores this while a snapshot is in progress.
            if snapshot_due && self.raft.trigger().snapshot().await.is_err() {
                self.health.stop(ErrorKind::Unavailable, "Raft has stopped");
                return;
            }
            if snapshot != observed.snapshot {
                let before = std::mem::replace(&mut snapshot, observed.snapshot);
                self.purge(before, &observed).await;
            }

            leads_since = match leads_since {
                _ if !observed.leads => None,
                Some((term, since)) if term == observed.term => Some((term, since)),
                _ => Some((observed.term, Instant::now())),
            };
            let resigns = observed.leads && *self.resigning.borrow_and_update() == Some(observed.term);
            if resigns
                && resigned_in_term.replace(observed.term) != Some(observed.term)
                && let Some(successor) = self.choose_successor(&observed.members)
            {
                // If that voter does not take over within an election timeout, there is an ordinary election. This fails only if Raft
                // has stopped, which shows in the metrics.
                _ = self.raft.trigger().transfer_leader(successor).await;
            }

            if observed.members_applied {
                self.committed_log_id = observed.members.log_id();
            }
            self.publish_members(&observed.members);
            let has_started = started == Some(StartedLeader { leader: self.own, epoch: epoch_of(observed.term) });
            if observed.leads && has_started && member_change.as_ref().is_none_or(JoinHandle::is_finished) {
                member_change = self.spawn_due_member_change(&observed);
            }
            self.publish(&observed, started, leads_since.map(|(_, since)| since), resigns);

            let goes_on = tokio::select! {
                changed = metrics.changed() => changed.is_ok(),
                changed = self.view.changed() => changed.is_ok(),
                changed = self.resigning.changed() => changed.is_ok(),
                Some(started) = start_proposals.join_next() => {
                    // The lease expired before Raft took the proposal, so the entry was not written.
                    if let Ok((term, Err(RaftError::APIError(ClientWriteError::ForwardToLeader(_))))) = started {
                        start_proposed_in_term = start_proposed_in_term.filter(|proposed| *proposed != term);
                    }
                    true
                }
                _ = recheck_timer.tick(), if observed.leader.is_some() => true,
            };
            if !goes_on {
                return;
            }
        }
    }

    fn observe(&self, now: &RaftMetrics) -> ObservedRaftState {
        let membership = &now.membership_config;
        let is_changing_voters = joint_target_voters(membership.membership()).is_some();
        let is_from_earlier_term = membership.log_id().is_none_or(|id| id.leader_id.term < now.current_term);
        let half_done = is_changing_voters && (is_from_earlier_term || !self.changes.under_way());
        ObservedRaftState {
            term: now.current_term,
            leads: now.state == ServerState::Leader,
            has_lease: has_lease(&self.raft, now),
            leader: now.current_leader.map(node_id),
            confirmed: confirmation_age(now),
            members: membership.membership().into(),
            members_applied: *membership.log_id() <= now.last_applied,
            half_done,
            snapshot: now.snapshot,
        }
    }

    /// The voter that is best suited to lead next: it answers, reaches ZooKeeper, and has most of the log.
    fn choose_successor(&self, members: &QuorumMembers) -> Option<RaftNodeId> {
        let statuses = self.roster.as_ref()?.describe_members();
        let metrics = self.raft.metrics().borrow_watched().clone();
        let patience = Duration::from_millis(self.raft.config().election_timeout_min);
        let rank = |id: &&NodeId| {
            let answered_at = metrics.heartbeat.as_ref().and_then(|all| *all.get(&raft_id(**id))?);
            let announced = statuses.get(*id).and_then(|status| status.as_ref()?.announced.as_ref()?.announcement());
            (
                answered_at.is_some_and(|at| openraft::Instant::elapsed(&at.into_inner()) < patience),
                announced.is_some_and(|announcement| announcement.zookeeper_reachable == Some(true)),
                metrics.replication.as_ref().and_then(|all| *all.get(&raft_id(**id))?),
            )
        };
        members.voters.iter().filter(|id| **id != self.own).max_by_key(rank).copied().map(raft_id)
    }

    /// The leader's first entry.
    fn leader_start_proposal(&self, members: &QuorumMembers) -> RaftProposal {
        let voters = members.voters.iter().map(|id| id.0).collect();
        RaftProposal::LeaderStart { leader: self.own.0, time_ms: now().0, voters }
    }

    /// Purges the entries of Raft's log that a snapshot covers: all of them if no other member needs them, otherwise
    /// only those up to the previous snapshot, so that a member that lags slightly behind does not need a snapshot.
    async fn purge(&self, previous_snapshot: Option<LogId>, observed: &ObservedRaftState) {
        let covered = if observed.members.all.len() > 1 { previous_snapshot } else { observed.snapshot };
        if let Some(covered) = covered {
            // This fails only if Raft has stopped, which shows in the metrics.
            let _ = self.raft.trigger().purge_log(covered.index).await;
        }
    }

    /// Starts the change of the membership that a new leader has to make, if any: a log without an id gets one, and an
    /// interrupted change of the voters is completed. If this fails, the next leader tries again.
    fn spawn_due_member_change(&self, observed: &ObservedRaftState) -> Option<JoinHandle<Result<(), RaftWriteError>>> {
        let knowledge = MemberKnowledge { own: self.own, directory_id: self.directory_id, roster: self.roster.clone() };
        let due = observed.half_done || knowledge.fill_in_missing_ids(&observed.members).is_some();
        if !due {
            return None;
        }
        Some(self.changes.spawn_change(move |membership| match joint_target_voters(membership) {
            Some(voters) => Some(ChangeMembers::ReplaceAllVoters(voters)),
            None => knowledge.fill_in_missing_ids(&membership.into()).map(ChangeMembers::SetNodes),
        }))
    }

    fn publish_members(&self, members: &QuorumMembers) {
        if let Some(roster) = &self.roster {
            let addresses = if members.all.is_empty() { &self.configured } else { &members.all };
            roster.set_members(addresses, self.committed_log_id);
        }
        self.members.send_if_modified(|present| {
            let has_changed = present != members;
            if has_changed {
                *present = members.clone();
            }
            has_changed
        });
    }

    /// Publishes the leader and the epoch, and whether this member is the active leader, which may append.
    fn publish(
        &self,
        observed: &ObservedRaftState,
        started: Option<StartedLeader>,
        leads_since: Option<Instant>,
        resigns: bool,
    ) {
        let epoch = epoch_of(observed.term);
        // openraft's leader continues until it hears of another one, but must not stay active for ever if it is cut off
        // from the others. `confirmed_ago` is how long ago a majority last confirmed it or, if that is more recent,
        // elected it.
        let confirmed_ago = match (observed.members.voters.len(), leads_since) {
            (0 | 1, _) | (_, None) => Duration::ZERO,
            (_, Some(since)) => observed.confirmed.unwrap_or(Duration::MAX).min(since.elapsed()),
        };
        let is_cut_off = confirmed_ago > self.unconfirmed_max;

        let has_started = started == Some(StartedLeader { leader: self.own, epoch });
        // The active leader must know the log's id: the first leader sets it, and acts once that is committed.
        let has_log_id = observed.members.log_id().is_some() && observed.members_applied;
        let present = *self.leadership.borrow();
        let is_already_active = present.active && present.epoch == epoch;
        // No leader becomes active on a sealed log. The leader that seals it is already active, and stays so to
        // complete its work.
        let may_begin = has_log_id && !observed.members.sealed();
        let keeps_leadership = observed.leads && !is_cut_off && !resigns;
        let may_act = has_started && (may_begin || is_already_active);
        let active = keeps_leadership && may_act;

        let leader = observed.leader.filter(|id| !is_cut_off && !resigns && !self.is_silent(*id));
        let latest = LeaderAndEpoch { leader, epoch, active };
        self.leadership.send_if_modified(|present| {
            // Epochs never go back, and metrics may lag behind what was already published.
            if latest == *present || latest.epoch < present.epoch {
                return false;
            }
            if is_cut_off && present.active {
                tracing::warn!(%epoch, "no majority has confirmed this controller as leader for {} ms", confirmed_ago.as_millis());
            }
            *present = latest;
            true
        });
    }

    /// Whether another member that is the leader has sent nothing for `unconfirmed_max`. This must be checked here,
    /// because without a majority every pre-vote is refused, and openraft would name the last leader for ever.
    fn is_silent(&self, leader: NodeId) -> bool {
        if leader == self.own {
            return false;
        }
        let Some(roster) = &self.roster else { return false };
        roster.silence_of(leader).is_none_or(|silence| silence > self.unconfirmed_max)
    }
}

impl MemberKnowledge {
    fn directory_of(&self, id: NodeId) -> Option<DirectoryId> {
        if id == self.own {
            Some(self.directory_id)
        } else {
            self.roster.as_ref().and_then(|roster| roster.directory_of(id))
        }
    }

    /// The members with the log's id and their directory ids filled in, as far as this leader knows them; `None` if
    /// that changes nothing. The ids go into the membership, so that all controllers identify each other by the same
    /// ones.
    fn fill_in_missing_ids(&self, members: &QuorumMembers) -> Option<BTreeMap<RaftNodeId, MemberAddress>> {
        let log_id = Some(members.log_id().unwrap_or(self.directory_id));
        let completed = members.all.iter().map(|(id, member)| {
            let directory_id = member.directory_id.or_else(|| self.directory_of(*id));
            (*id, MemberAddress { directory_id, log_id, ..member.clone() })
        });
        let completed: BTreeMap<NodeId, MemberAddress> = completed.collect();
        if completed == members.all {
            return None;
        }
        Some(completed.into_iter().map(|(id, member)| (raft_id(id), member)).collect())
    }
}

/// The new voters, while the voters are being changed.
fn joint_target_voters(membership: &RaftMembership) -> Option<BTreeSet<RaftNodeId>> {
    match membership.get_joint_config().as_slice() {
        [_, after] => Some(after.clone()),
        _ => None,
    }
}
