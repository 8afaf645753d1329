//! Interprets failures and recovers from them: `docs/design/write-chain.md`, rule 7.
//!
//! | answer | meaning | action |
//! | --- | --- | --- |
//! | `/controller_epoch` has another version | deposed | stop |
//! | `/migration` is gone | an operator deleted it | stop; the claim's table decides |
//! | `/migration` has another version | a late multi of ours, or a foreign write | claim again |
//! | an op is refused | another client wrote there | neither the multi nor anything behind it is applied: read, and plan that op again |
//! | connection lost | unknown | resume the session, barrier, read the marker: its version shows how much was applied, its content that it is ours |
//! | connection lost repeatedly at the same multi | unknown | stop: it is larger than the server accepts |
//! | session expired | unknown | new session, claim again |

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use metadata_core::error::{Error, ErrorKind, Result, WriteOutcome};
use metadata_core::id::Position;
use metadata_core::image::MetadataImage;
use metadata_core::leadership::ClaimFollowUp;
use zk_session::{NodeData, SessionState, UnknownCause, ZkCode, ZkError, ZkSession};
use znodes::project::{OpReplacement, PathState, ZnodeOp};
use znodes::znode::access::access_for;
use znodes::znode::path;
use znodes::znode::path::ZnodeKind;
use znodes::znode::topic::TopicZnode;

use super::actor::{ChainActor, MultiContent};
use super::claim::{HeldClaim, claim};
use super::window::{
    ConfirmedState, DrainedWindow, MultiFailure, UnsettledMulti, VERSIONS_PER_MULTI, classify_failure,
};
use crate::error::{connect_error, zk_error};

/// The pause between attempts to reach a server for the same session.
const RESUME_PAUSE: Duration = Duration::from_millis(100);

/// How many connections may be lost in a row without a multi being applied. More than that is not a network problem:
/// the server closes them because our request is larger than it accepts.
const LOSSES_MAX: u32 = 5;

impl ChainActor {
    /// Handles the first failure of the window. Afterwards the window is empty and the cursor is just past what is
    /// certainly applied, or the chain has stopped.
    pub(super) async fn settle(&mut self, failure: MultiFailure) {
        let DrainedWindow { multis: unsettled, hole } = self.window.drain().await;
        if hole {
            tracing::warn!("another client wrote /migration in such a way that a multi in the middle is missing");
            return self.repair_by_sync(true).await;
        }
        if matches!(failure, MultiFailure::Unknown(_) | MultiFailure::MarkerMoved) {
            self.mark_in_doubt();
        }

        match failure {
            MultiFailure::Deposed => {
                let error = Error::not_applied(
                    ErrorKind::ControllerFenced,
                    format!(
                        "/controller_epoch is no longer at version {}: a newer controller claimed ZooKeeper",
                        self.zk.epoch_zk_version
                    ),
                );
                self.stop(&error);
            }
            MultiFailure::MarkerGone => {
                let error = Error::not_applied(ErrorKind::Conflict, "/migration was deleted; claim ZooKeeper again");
                self.stop(&error);
            }
            MultiFailure::Refused(error) => self.stop(&zk_error("dual write", error)),
            MultiFailure::MarkerMoved => {
                tracing::warn!("/migration was written by another client, or by a late multi of ours; claiming again");
                self.reclaim().await;
            }
            MultiFailure::ForeignWrite { op, code } => self.handle_foreign_write(&unsettled, op, code).await,
            MultiFailure::Unknown(error) => match error.cause() {
                Some(UnknownCause::ConnectionLost) => self.resume(unsettled).await,
                Some(UnknownCause::SessionExpired) => self.reclaim().await,
                _ => self.stop(&zk_error("dual write", error)),
            },
        }
    }

    /// Handles an op that was refused because another client had written its znode. Neither the op's multi nor any
    /// later one is applied.
    async fn handle_foreign_write(
        &mut self,
        unsettled: &VecDeque<UnsettledMulti<MultiContent>>,
        op: usize,
        code: ZkCode,
    ) {
        self.rewind();
        // Find the refused op in the plan. `twice` is true if it had already been planned again once.
        let planned = unsettled.front().and_then(|multi| {
            let index = *multi.tag.indices.get(op)?;
            let plan = self.queue.front()?.plan.as_ref()?;
            Some((index, plan.ops.get(usize::try_from(index).ok()?)?.clone(), plan.replanned.contains_key(&index)))
        });
        let Some((index, planned, twice)) = planned else {
            self.note_foreign_write();
            return self.repair_by_sync(false).await;
        };

        let op = &planned.op;
        if self.shared_settings.is_some()
            && matches!(ZnodeKind::of(op.path()), ZnodeKind::Topic(_) | ZnodeKind::TopicConfig(_))
        {
            // Where brokers create topics this is expected, and not worth an operator's attention.
            tracing::debug!(znode = %op.path(), %code, twice, "a broker wrote the znode first");
        } else {
            self.note_foreign_write();
            tracing::warn!(znode = %op.path(), %code, twice, "a foreign write conflicts with the chain");
        }

        if **op.path() == *path::PRODUCER_IDS && code == ZkCode::BadVersion {
            return self.stop_for_foreign_producer_ids().await;
        }
        if self.shared_settings.is_some() && self.is_part_of_brokers_topic(op).await {
            if let Some(plan) = self.queue.front_mut().and_then(|queued| queued.plan.as_mut()) {
                plan.replanned.insert(index, OpReplacement::Nothing);
            }
            return;
        }
        // A partition's epoch is the version of its state, so the foreign write has also changed the epoch.
        if twice || matches!(ZnodeKind::of(op.path()), ZnodeKind::PartitionState(..)) {
            return self.repair_by_sync(false).await;
        }
        self.replan_op(index, op).await;
    }

    /// Whether `op`, which was refused, creates the configs of a topic that already exists in ZooKeeper. In that case a
    /// broker has created the topic, the log has taken it over, and ZooKeeper's configs must stay. Configs without a
    /// topic are only left over from a broker's failed attempt to create one.
    async fn is_part_of_brokers_topic(&mut self, op: &ZnodeOp) -> bool {
        let ZnodeOp::Create { path, .. } = op else { return false };
        let Some(queued) = self.queue.front() else { return false };
        let ZnodeKind::TopicConfig(name) = ZnodeKind::of(path) else { return false };
        let id = queued.batch.after.topics().id(name);
        // An error here can be ignored, because the next request will run into it too.
        let existing = self.window.session().get_data(&path::topic(name)).await;
        let existing = existing.ok().and_then(|node| TopicZnode::decode(&node.data).ok());
        existing.is_some_and(|existing| existing.topic_id.is_none() || existing.topic_id == id)
    }

    /// Replans an op that was refused, based on the present state.
    pub(super) async fn replan_op(&mut self, index: u32, op: &ZnodeOp) {
        match self.read_path_state(op).await {
            Ok(found) => match op.replan(found, access_for(op.path(), self.options.secure)) {
                OpReplacement::FullSync => self.repair_by_sync(false).await,
                replanned => {
                    if let Some(plan) = self.queue.front_mut().and_then(|queued| queued.plan.as_mut()) {
                        plan.replanned.insert(index, replanned);
                    }
                }
            },
            // The window is empty, so a failure of the session is handled by the same rules.
            Err(failure) => Box::pin(self.settle(failure)).await,
        }
    }

    /// Reads the present state at the op's path, behind a barrier.
    async fn read_path_state(&mut self, op: &ZnodeOp) -> std::result::Result<PathState, MultiFailure> {
        self.window.barrier().await?;
        let session = Arc::clone(self.window.session());
        let parent = match op.path().rsplit_once('/') {
            Some(("", _)) | None => "/",
            Some((parent, _)) => parent,
        };
        let node = session.exists(op.path());
        let parent = session.exists(parent);
        let node = node.await.map_err(classify_failure)?;
        let parent = parent.await.map_err(classify_failure)?;
        Ok(PathState {
            exists: node.is_some(),
            has_children: node.is_some_and(|stat| stat.num_children > 0),
            parent_exists: parent.is_some(),
        })
    }

    /// Recovers when ZooKeeper is not in the state that the plan was made for. A full sync makes all of ZooKeeper equal
    /// to the newest image submitted, which is the state that the queued batches would have produced.
    ///
    /// If `must_reclaim` is set, ZooKeeper is claimed again first. That is needed when the marker's version is unknown.
    async fn repair_by_sync(&mut self, must_reclaim: bool) {
        let Some(image) = self.queue.back().map(|queued| queued.batch.after.clone()) else {
            if must_reclaim {
                self.reclaim().await;
            }
            return;
        };

        tracing::warn!("running a full sync to repair it");
        let mut queue = std::mem::take(&mut self.queue);
        let claimed = if must_reclaim { self.try_reclaim().await } else { Ok(()) };
        let result = match claimed {
            Ok(()) => Box::pin(self.full_sync(&image, &MetadataImage::empty())).await,
            Err(error) => Err(Error::unknown(error.kind(), error.to_string())),
        };
        let result = result.and_then(|report| {
            if report.ahead.is_empty() {
                Ok(())
            } else {
                // The chain can't append the missing records to the log, so it fails. The marker's position has not moved.
                Err(Error::unknown(ErrorKind::Conflict, "ZooKeeper has changes that the log lacks; claim it again"))
            }
        });

        match result {
            Ok(()) => {
                for queued in &mut queue {
                    let end = queued.batch.end();
                    queued.answer(Ok(end));
                }
                self.rewind();
            }
            Err(error) => {
                // The sync wrote the state at the end of the queue, so any of the batches may be partly applied.
                for queued in &mut queue {
                    queued.in_doubt |= error.outcome() == WriteOutcome::Unknown;
                }
                self.queue = queue;
                self.stop(&error);
            }
        }
    }

    /// Handles a lost connection, whose session may still exist: reconnects, and continues after the last multi that
    /// was applied.
    async fn resume(&mut self, unsettled: VecDeque<UnsettledMulti<MultiContent>>) {
        loop {
            self.connection_losses += 1;
            self.pause_after_losses().await;
            match self.reconnect_and_count_applied(&unsettled).await {
                Ok(applied) => {
                    let bytes = unsettled.get(applied).map(|multi| multi.bytes);
                    self.continue_after_applied(unsettled, applied);
                    if self.connection_losses >= LOSSES_MAX {
                        self.stop(&self.too_many_losses(bytes));
                    }
                    return;
                }
                Err(MultiFailure::Unknown(error)) if error.cause() == Some(UnknownCause::ConnectionLost) => {
                    if self.connection_losses >= LOSSES_MAX {
                        return self.stop(&self.too_many_losses(unsettled.front().map(|multi| multi.bytes)));
                    }
                }
                // The outcome of the multis is still unknown, and their batches are already marked as in doubt.
                Err(failure) => return Box::pin(self.settle(failure)).await,
            }
        }
    }

    /// Pauses from the second loss in a row on, longer each time, because reconnecting puts load on the server too.
    pub(super) async fn pause_after_losses(&mut self) {
        if let Some(doublings) = self.connection_losses.checked_sub(2) {
            tokio::time::sleep(RESUME_PAUSE * 2u32.pow(doublings.min(LOSSES_MAX))).await;
        }
    }

    pub(super) fn too_many_losses(&self, bytes: Option<usize>) -> Error {
        let losses = self.connection_losses;
        let limit = self.options.request_size_max;
        let multi = match bytes {
            Some(bytes) => format!(" during a request of {bytes} bytes"),
            None => String::new(),
        };
        Error::unknown(
            ErrorKind::Unavailable,
            format!(
                "ZooKeeper's connection was lost {losses} times in a row{multi}, and nothing was applied in between. Requests \
                 can be up to {limit} bytes: if jute.maxbuffer is set below that on the servers, raise it"
            ),
        )
    }

    /// Opens another connection for the session, and returns how many of the unsettled multis are in ZooKeeper.
    async fn reconnect_and_count_applied(
        &mut self,
        unsettled: &VecDeque<UnsettledMulti<MultiContent>>,
    ) -> std::result::Result<usize, MultiFailure> {
        let session = self.reconnect_session().await.map_err(MultiFailure::Unknown)?;
        let confirmed = self.window.confirmed().clone();
        self.window.restart(Arc::clone(&session), self.zk.epoch_zk_version, confirmed);
        self.watch(&session);
        // After the barrier, the server has processed everything that it received from us, so the read sees all of it.
        self.window.barrier().await?;
        match session.get_data(path::MIGRATION).await {
            Ok(node) => self.applied_of(unsettled, &node).ok_or(MultiFailure::MarkerMoved),
            Err(ZkError::Definite { code: ZkCode::NoNode, .. }) => Err(MultiFailure::MarkerGone),
            Err(error) => Err(classify_failure(error)),
        }
    }

    /// How many of the multis are in ZooKeeper, according to the marker. `None` if the marker isn't one of ours: the
    /// version alone would count a foreign write as a multi.
    fn applied_of(&self, unsettled: &VecDeque<UnsettledMulti<MultiContent>>, node: &NodeData) -> Option<usize> {
        let confirmed = self.window.confirmed();
        let versions = u32::try_from(node.stat.version.0.wrapping_sub(confirmed.version.0)).ok()?;
        if !versions.is_multiple_of(VERSIONS_PER_MULTI) {
            return None;
        }

        let applied = usize::try_from(versions / VERSIONS_PER_MULTI).ok()?;
        let expected_marker = match applied.checked_sub(1) {
            None => &confirmed.marker,
            Some(last) => &unsettled.get(last)?.marker,
        };
        if node.data == expected_marker.encode() { Some(applied) } else { None }
    }

    /// Continues after the first `applied` unsettled multis, which are in ZooKeeper. The rest will never be applied.
    fn continue_after_applied(&mut self, unsettled: VecDeque<UnsettledMulti<MultiContent>>, applied: usize) {
        for UnsettledMulti { marker, tag, .. } in unsettled.into_iter().take(applied) {
            let version = self.confirmed_version().plus(VERSIONS_PER_MULTI);
            let session = Arc::clone(self.window.session());
            self.window.restart(session, self.zk.epoch_zk_version, ConfirmedState { marker, version });
            self.connection_losses = 0;
            self.note_applied(&tag);
        }
        self.clear_doubts();
    }

    /// Opens another connection for the session. Keeps trying for one session timeout, after which the session counts
    /// as expired.
    async fn reconnect_session(&mut self) -> std::result::Result<Arc<dyn ZkSession>, ZkError> {
        let lost_session = Arc::clone(self.window.session());
        let deadline = tokio::time::Instant::now() + lost_session.session_timeout();
        loop {
            match lost_session.resume().await {
                Ok(session) => return Ok(session),
                Err(error) if error.cause() == Some(UnknownCause::ConnectionLost) => {
                    if tokio::time::Instant::now() >= deadline {
                        return Err(ZkError::unknown(UnknownCause::SessionExpired, error.to_string()));
                    }
                    tokio::time::sleep(RESUME_PAUSE).await;
                }
                Err(error) => return Err(ZkError::unknown(UnknownCause::SessionExpired, error.to_string())),
            }
        }
    }

    /// Turns a failed read into a failure for [`Self::settle`] if the session is no longer connected. Returns `None` if
    /// it is, so that the read failed for another reason.
    pub(super) fn classify_read_failure(&self, error: &Error) -> Option<MultiFailure> {
        let state = self.window.session().state();
        let cause = match *state.borrow() {
            SessionState::Connected => return None,
            SessionState::Lost => UnknownCause::ConnectionLost,
            SessionState::Expired => UnknownCause::SessionExpired,
            SessionState::AuthFailed => UnknownCause::AuthFailed,
            SessionState::Closed => UnknownCause::Closed,
        };
        Some(MultiFailure::Unknown(ZkError::unknown(cause, error.to_string())))
    }

    /// Opens a new session and claims again as the same leader, so that late multis of the old session are refused. The
    /// marker shows what the old session had applied.
    pub(super) async fn reclaim(&mut self) {
        match self.try_reclaim().await {
            Ok(()) => self.clear_doubts(),
            Err(error) => self.stop(&error),
        }
    }

    async fn try_reclaim(&mut self) -> Result<()> {
        let session = self.connector.connect().await.map_err(connect_error)?;
        let held = claim(&session, &self.claimant, &self.expected, (self.options.now)()).await?;
        if self.follow_up == ClaimFollowUp::Copy && !self.is_consecutive_claim(&held) {
            // The claim table can't detect this, because it allows any claim while our log has copied nothing.
            return Err(Error::not_applied(
                ErrorKind::Conflict,
                "another controller was active while ZooKeeper was copied; claim it again and repeat the copy",
            ));
        }

        let next = held.next;
        let position = held.marker.position;
        self.adopt(session, held);
        if next != ClaimFollowUp::Resume && self.follow_up == ClaimFollowUp::Resume {
            let reason = if self.oversized_entities.is_empty() {
                "/migration was replaced by another client"
            } else {
                "something too large for a request was left out, so a new session must compare everything"
            };
            return Err(Error::not_applied(ErrorKind::Conflict, format!("{reason}; claim ZooKeeper again")));
        }

        self.mark_applied_up_to(position)?;
        if !self.can_continue_at(position) {
            return Err(Error::unknown(
                ErrorKind::Conflict,
                format!("ZooKeeper is at {position}, which is not where this chain left it; claim it again"),
            ));
        }
        Ok(())
    }

    /// Whether the first queued batch, if there is one, continues what ZooKeeper holds at `position`.
    fn can_continue_at(&self, position: Position) -> bool {
        let Some(queued) = self.queue.front() else { return true };
        if queued.batch.expected() != position {
            return false;
        }
        let Some(partial_batch) = self.partial_batch_state() else { return true };
        let has_same_end = partial_batch.batch_end == Some(queued.batch.end().end_offset);
        // A plan that was made with another setting for notifications has other ops.
        let has_same_ops = queued.plan.as_ref().is_none_or(|plan| plan.notify == partial_batch.notify);
        has_same_end && has_same_ops
    }

    /// Whether our new claim directly follows our last one, so that no other controller was active in between.
    fn is_consecutive_claim(&self, held: &HeldClaim) -> bool {
        held.controller_kept && held.zk.epoch_zk_version == self.zk.epoch_zk_version.next()
    }

    /// Marks the batches up to the marker's position as applied. Only batches that were sent can be.
    fn mark_applied_up_to(&mut self, position: Position) -> Result<()> {
        while self.queue.front().is_some_and(|queued| queued.batch.end() <= position) {
            if self.cursor.batch == 0 {
                return Err(Error::not_applied(
                    ErrorKind::Conflict,
                    format!("/migration is at {position}, which this chain never wrote; claim ZooKeeper again"),
                ));
            }
            self.note_applied(&MultiContent { indices: Vec::new(), last: true });
        }
        Ok(())
    }
}
