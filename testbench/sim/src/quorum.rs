//! The metadata quorum: one committed log, and what each member knows of it and of the leader.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use async_trait::async_trait;
use futures::FutureExt as _;
use metadata_core::contract::MemLog;
use metadata_core::error::{Error, ErrorKind, Result};
use metadata_core::id::{KRaftLeaderEpoch, NodeId, Offset, Position, TimestampMs};
use metadata_core::image::MetadataImage;
use metadata_core::leadership::LogExtent;
use metadata_core::log::{AppendRequest, LeaderAndEpoch, LogBatch, MetadataLog};
use metadata_core::store::WriteReceipt;
use parking_lot::{Mutex, MutexGuard};
use stand_ins::seed::SeededRandom;
use store_kraft::{QuorumMap, QuorumSeal, StandingOrder};
use tokio::sync::{Notify, oneshot};

use super::mutant::SimMutant;
use super::process::SimProcess;

/// The fate of a call on the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum CallFate {
    /// It is carried out and answered.
    Answered,
    /// It is carried out, but the answer is lost.
    AnswerLost,
    /// It never reaches the quorum.
    Dropped,
}

/// What the quorum agrees on beside the records.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct QuorumAgreement {
    pub(super) seal: Option<QuorumSeal>,
    pub(super) order: Option<StandingOrder>,
    pub(super) ledger: Option<Vec<u8>>,
    pub(super) map: QuorumMap,
}

enum LogRequest {
    Agree(Box<dyn FnOnce(&mut QuorumAgreement) + Send>, oneshot::Sender<Result<()>>),
    Append(Box<AppendRequest>, oneshot::Sender<Result<Position>>),
    End(oneshot::Sender<Result<Position>>),
}

struct MemberKnowledge {
    /// The leader, as far as the member knows.
    view: LeaderAndEpoch,
    /// The metadata that it has applied.
    image: MetadataImage,
    /// The start of its log: older records came in a snapshot.
    start: Offset,
    agreed: QuorumAgreement,
    asked: VecDeque<LogRequest>,
    news: Arc<Notify>,
}

struct SimQuorumState {
    log: MemLog,
    leader: LeaderAndEpoch,
    agreed: QuorumAgreement,
    members: BTreeMap<NodeId, MemberKnowledge>,
    random: SeededRandom,
    /// The probability that an older image is gone, in percent.
    images_gone: u32,
}

/// The quorum. Clones share the same state.
#[derive(Clone)]
pub(super) struct SimQuorum(Arc<Mutex<SimQuorumState>>);

fn without_leader(epoch: KRaftLeaderEpoch) -> LeaderAndEpoch {
    LeaderAndEpoch { leader: None, epoch, active: false }
}

fn unavailable(what: &str) -> Error {
    Error::not_applied(ErrorKind::Unavailable, what)
}

/// The image of the newest batch that ends at or before `end`.
fn image_at_most(log: &MemLog, end: Offset) -> MetadataImage {
    log.read_image_at_most(end).now_or_never().and_then(Result::ok).flatten().unwrap_or_default()
}

impl SimQuorumState {
    fn publish(&mut self, id: NodeId) {
        let leader = self.leader;
        let end = self.log.image();
        let Some(member) = self.members.get_mut(&id) else { return };
        let leads = leader.leader == Some(id);
        if leads {
            member.image = end;
        }
        member.agreed = self.agreed.clone();
        // No leader begins to act on a sealed log.
        let may_act = member.view == leader || !self.agreed.seal.is_some_and(QuorumSeal::is_closing);
        member.view = LeaderAndEpoch { active: leads && may_act, ..leader };
        member.news.notify_waiters();
    }
}

impl SimQuorum {
    pub(super) fn new(voters: &[NodeId], log: MemLog, random: SeededRandom) -> Self {
        let member = || MemberKnowledge {
            view: without_leader(KRaftLeaderEpoch(0)),
            image: MetadataImage::empty(),
            start: Offset(0),
            agreed: QuorumAgreement::default(),
            asked: VecDeque::new(),
            news: Arc::new(Notify::new()),
        };
        let members = voters.iter().map(|id| (*id, member())).collect();
        let leader = without_leader(KRaftLeaderEpoch(0));
        let agreed = QuorumAgreement::default();
        Self(Arc::new(Mutex::new(SimQuorumState { log, leader, agreed, members, random, images_gone: 0 })))
    }

    fn state(&self) -> MutexGuard<'_, SimQuorumState> {
        self.0.lock()
    }

    pub(super) fn log(&self) -> MemLog {
        self.state().log.clone()
    }

    pub(super) fn leader(&self) -> LeaderAndEpoch {
        self.state().leader
    }

    pub(super) fn agreed(&self) -> QuorumAgreement {
        self.state().agreed.clone()
    }

    pub(super) fn set_images_gone(&self, percent: u32) {
        self.state().images_gone = percent;
    }

    /// Starts a new epoch. No member knows of it yet.
    pub(super) fn elect(&self, id: NodeId) -> LeaderAndEpoch {
        let mut state = self.state();
        state.leader = state.log.elect(id);
        state.leader
    }

    /// The leader is gone, and no member has taken over yet.
    pub(super) fn vacate(&self) {
        let mut state = self.state();
        state.log.resign();
        state.leader = without_leader(state.leader.epoch);
    }

    /// Restarts every member from an old copy of the log.
    pub(super) fn restore(&self, end: Offset) {
        let mut state = self.state();
        state.log = state.log.old_copy(end);
        let epoch = state.log.extent().epochs.last().map_or(KRaftLeaderEpoch(0), |(epoch, _)| *epoch);
        state.leader = without_leader(epoch);
        for member in state.members.values_mut() {
            member.view = without_leader(epoch);
            member.image = MetadataImage::empty();
            member.start = Offset(0);
        }
    }

    /// A member that lags behind gets a snapshot of everything committed, and loses the older log. Returns whether it
    /// lagged behind.
    pub(super) fn receives_snapshot(&self, id: NodeId) -> bool {
        let mut state = self.state();
        let image = state.log.image();
        let leads = state.leader.leader == Some(id);
        let Some(member) = state.members.get_mut(&id) else { return false };
        let end = image.position().end_offset;
        if leads || member.view.active || member.image.position().end_offset >= end {
            return false;
        }
        member.start = end;
        member.image = image;
        member.news.notify_waiters();
        true
    }

    /// A member learns of the current leader. If it is the leader itself, it has applied the start of its epoch.
    pub(super) fn inform_member(&self, id: NodeId) {
        self.state().publish(id);
    }

    /// Whether a member knows the current leader.
    pub(super) fn knows(&self, id: NodeId) -> bool {
        let state = self.state();
        state
            .members
            .get(&id)
            .is_some_and(|member| (member.view.leader, member.view.epoch) == (state.leader.leader, state.leader.epoch))
    }

    /// Whether a member believes that it is the leader.
    pub(super) fn believes(&self, id: NodeId) -> bool {
        self.state().members.get(&id).is_some_and(|member| member.view.active)
    }

    /// A member applies all or some of the committed records.
    pub(super) fn apply(&self, id: NodeId, all: bool) {
        let mut state = self.state();
        if state.members.get(&id).is_some_and(|member| member.agreed != state.agreed) {
            state.publish(id);
        }
        let end = state.log.image().position().end_offset;
        let Some(from) = state.members.get(&id).map(|member| member.image.position().end_offset) else { return };
        if from >= end {
            return;
        }
        let ahead = u32::try_from(end.0 - from.0).unwrap_or(u32::MAX);
        let to = if all { end } else { from.plus(i64::from(1 + state.random.draw_below(ahead))) };
        let image = image_at_most(&state.log, to);
        if let Some(member) = state.members.get_mut(&id) {
            if image.position().end_offset > member.image.position().end_offset {
                member.image = image;
            }
            member.news.notify_waiters();
            // Records of a newer leader also reveal that leader.
            if member.image.position().epoch > member.view.epoch {
                state.publish(id);
            }
        }
    }

    /// A member's process dies. It may have to apply the same records again.
    pub(super) fn crash(&self, id: NodeId) {
        let mut state = self.state();
        let epoch = state.leader.epoch;
        let back = i64::from(state.random.draw_below(30));
        let log = state.log.clone();
        let Some(member) = state.members.get_mut(&id) else { return };
        member.asked.clear();
        member.view = without_leader(epoch);
        member.image = image_at_most(&log, member.image.position().end_offset.plus(-back).max(member.start));
    }

    /// The number of a member's calls that wait for the quorum.
    pub(super) fn asked(&self, id: NodeId) -> usize {
        self.state().members.get(&id).map_or(0, |member| member.asked.len())
    }

    /// Whether the oldest of these calls is an append.
    pub(super) fn appends_next(&self, id: NodeId) -> bool {
        let state = self.state();
        state
            .members
            .get(&id)
            .and_then(|member| member.asked.front())
            .is_some_and(|request| matches!(request, LogRequest::Append(..)))
    }

    /// Carries out a member's oldest call.
    pub(super) fn serve(&self, id: NodeId, fate: CallFate) {
        let mut state = self.state();
        let leads = state.leader.leader == Some(id);
        let log = state.log.clone();
        let Some(member) = state.members.get_mut(&id) else { return };
        match member.asked.pop_front() {
            Some(LogRequest::Agree(change, answer)) if leads => {
                change(&mut state.agreed);
                state.publish(id);
                _ = answer.send(Ok(()));
            }
            Some(LogRequest::Agree(_, answer)) => {
                _ = answer.send(Err(Error::not_applied(ErrorKind::ControllerFenced, "this member does not lead")));
            }
            Some(LogRequest::Append(append, answer)) => {
                let lost = || Err(Error::unknown(ErrorKind::Unavailable, "the quorum did not answer"));
                if fate == CallFate::Dropped {
                    _ = answer.send(lost());
                    return;
                }
                let result = log.append(*append).now_or_never().unwrap_or_else(lost);
                if leads {
                    member.image = log.image();
                    member.news.notify_waiters();
                }
                // The caller may be gone.
                _ = answer.send(if fate == CallFate::Answered { result } else { lost() });
            }
            Some(LogRequest::End(answer)) => {
                let confirmed = leads && member.view.active && fate == CallFate::Answered;
                if confirmed {
                    member.image = log.image();
                    member.news.notify_waiters();
                }
                let position = member.image.position();
                _ = answer.send(if confirmed {
                    Ok(position)
                } else {
                    Err(unavailable("no majority confirms that this member still leads"))
                });
            }
            None => {}
        }
    }
}

/// One run of one member, as its controller sees it.
pub(super) struct SimLog {
    pub(super) quorum: SimQuorum,
    pub(super) id: NodeId,
    pub(super) process: Arc<SimProcess>,
    pub(super) mutant: Option<SimMutant>,
}

impl SimLog {
    fn with_member<T>(&self, look: impl FnOnce(&mut MemberKnowledge) -> T) -> Option<T> {
        self.quorum.state().members.get_mut(&self.id).map(look)
    }

    /// Waits for changes until `look` returns something.
    async fn wait_until<T>(&self, mut look: impl FnMut(&MemberKnowledge) -> Option<T>) -> T {
        loop {
            let Some(news) = self.with_member(|member| Arc::clone(&member.news)) else {
                return std::future::pending().await;
            };
            let changed = news.notified();
            self.process.turn().await;
            if let Some(found) = self.with_member(|member| look(member)).flatten() {
                return found;
            }
            changed.await;
        }
    }

    /// The leader, as far as this member knows.
    pub(super) fn view(&self) -> LeaderAndEpoch {
        self.with_member(|member| member.view).unwrap_or(without_leader(KRaftLeaderEpoch(0)))
    }

    pub(super) fn agreed(&self) -> QuorumAgreement {
        self.with_member(|member| member.agreed.clone()).unwrap_or_default()
    }

    /// Waits until this member knows of an agreement that `is_wanted`.
    pub(super) async fn wait_until_agreed(&self, is_wanted: impl Fn(&QuorumAgreement) -> bool) -> QuorumAgreement {
        self.wait_until(|member| is_wanted(&member.agreed).then(|| member.agreed.clone())).await
    }

    /// Changes the agreement, which only the leader can.
    pub(super) async fn change_agreement(
        &self,
        change: impl FnOnce(&mut QuorumAgreement) + Send + 'static,
    ) -> Result<()> {
        self.process.turn().await;
        let (answer, answered) = oneshot::channel();
        self.with_member(|member| member.asked.push_back(LogRequest::Agree(Box::new(change), answer)));
        let answer = answered.await;
        self.process.turn().await;
        answer.unwrap_or_else(|_| Err(Error::unknown(ErrorKind::Unavailable, "the quorum did not answer")))
    }
}

/// Merges batches of the same epoch.
fn glued(batches: Vec<LogBatch>) -> Vec<LogBatch> {
    let mut glued: Vec<LogBatch> = Vec::new();
    for batch in batches {
        match glued.last_mut().filter(|last| last.epoch == batch.epoch) {
            Some(last) => {
                last.records = last.records.iter().chain(batch.records.iter()).cloned().collect();
                last.end_offset = batch.end_offset;
            }
            None => glued.push(batch),
        }
    }
    glued
}

#[async_trait]
impl MetadataLog for SimLog {
    async fn wait_for_leadership(&self, known: Option<LeaderAndEpoch>) -> Result<LeaderAndEpoch> {
        let find_change = |member: &MemberKnowledge| if Some(member.view) == known { None } else { Some(member.view) };
        Ok(self.wait_until(find_change).await)
    }

    fn append(&self, append: AppendRequest) -> WriteReceipt {
        if self.process.is_dead() {
            return WriteReceipt::new(std::future::pending());
        }
        let (answer, answered) = oneshot::channel();
        self.with_member(|member| member.asked.push_back(LogRequest::Append(Box::new(append), answer)));
        let process = Arc::clone(&self.process);
        WriteReceipt::new(async move {
            let answer = answered.await;
            process.turn().await;
            answer.unwrap_or_else(|_| Err(Error::unknown(ErrorKind::Unavailable, "the quorum did not answer")))
        })
    }

    async fn end(&self) -> Result<Position> {
        self.process.turn().await;
        let (answer, answered) = oneshot::channel();
        self.with_member(|member| member.asked.push_back(LogRequest::End(answer)));
        let answer = answered.await;
        self.process.turn().await;
        answer.unwrap_or_else(|_| Err(unavailable("the quorum did not answer")))
    }

    fn extent(&self) -> LogExtent {
        let state = self.quorum.state();
        let mut extent = state.log.extent();
        if let Some(member) = state.members.get(&self.id) {
            extent.end_offset = extent.end_offset.min(member.image.position().end_offset);
            extent.epochs.retain(|(_, start)| *start < extent.end_offset);
        }
        extent
    }

    async fn wait_for_commit(&self, end_offset: Offset) -> Result<Offset> {
        let find_commit = |member: &MemberKnowledge| {
            let applied = member.image.position().end_offset;
            if applied > end_offset { Some(applied) } else { None }
        };
        Ok(self.wait_until(find_commit).await)
    }

    async fn read(&self, from: Offset, records_max: usize) -> Result<Vec<LogBatch>> {
        self.process.turn().await;
        let log = self.quorum.log();
        let applied = self.image().position().end_offset;
        let start = self.with_member(|member| member.start).unwrap_or_default();
        if from < start {
            let message = format!("offset {from} came in a snapshot, and the log begins at {start}");
            return Err(Error::not_applied(ErrorKind::Conflict, message));
        }
        let mut batches = log.read(from, records_max).await?;
        if self.mutant == Some(SimMutant::EntriesOfAnotherPlace) && start > Offset(0) && batches.len() > 1 {
            // Its offsets are relative to the old start of the log.
            batches.remove(0);
        }
        let batches = batches.into_iter().take_while(|batch| batch.end_offset <= applied).collect();
        Ok(if self.mutant == Some(SimMutant::TopicsComeAndGoAtOnce) { glued(batches) } else { batches })
    }

    async fn read_image_at_most(&self, end_offset: Offset) -> Result<Option<MetadataImage>> {
        self.process.turn().await;
        let mut state = self.quorum.state();
        if self.mutant == Some(SimMutant::ImageAheadOfMarker) {
            // Current content with an old position.
            let position = image_at_most(&state.log, end_offset).position();
            let now = state.members.get(&self.id).map(|member| member.image.clone()).unwrap_or_default();
            return Ok(Some(now.with_position(position, TimestampMs(0))));
        }
        let gone = state.images_gone;
        let start = state.members.get(&self.id).map(|member| member.start).unwrap_or_default();
        if state.random.draw_chance(gone) || end_offset < start {
            return Ok(None);
        }
        let back = if state.random.draw_chance(50) { i64::from(state.random.draw_below(60)) } else { 0 };
        Ok(Some(image_at_most(&state.log, Offset(end_offset.0.saturating_sub(back)).max(start))))
    }

    fn image(&self) -> MetadataImage {
        self.with_member(|member| member.image.clone()).unwrap_or_default()
    }

    /// Nothing is purged. That an image is missing anyway is what the simulator tests here.
    fn hold(&self, _end_offset: Offset) {}
}
