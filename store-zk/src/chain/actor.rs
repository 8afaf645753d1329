//! The task that runs the write chain. It alone sends the chain's requests, on one session and in the order of
//! submission, because ZooKeeper keeps the order only within a session.

use std::collections::{HashSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use fencing::SyncState;
use metadata_core::error::{Error, ErrorKind, Result, WriteOutcome};
use metadata_core::id::{Position, TimestampMs, ZkVersion};
use metadata_core::image::MetadataImage;
use metadata_core::leadership::{ClaimFollowUp, ExpectedContent, LogExtent, ZkClaim, ZkWatermark};
use metadata_core::store::{MetadataBatch, UnrepresentableEntity};
use parking_lot::Mutex;
use tokio::sync::{Notify, OwnedSemaphorePermit, mpsc, oneshot};
use zk_session::{ZkConnector, ZkOp, ZkSession};
use znodes::import::{ImportContext, ImportProblem};
use znodes::project::{ProjectedEntity, ProjectionContext, project};
use znodes::znode::marker::{ChainState, MigrationMarker};
use znodes::znode::password::PasswordSecret;

use super::batch::{BatchPlan, MULTI_SIZE_MAX, MultiSlice, QueuedBatch};
use super::brokers_present::BrokerPresenceWatch;
use super::claim::{HeldClaim, RoleClaimant};
use super::deletion_marks::DeletionMarkWatch;
use super::left_out::RepairOutcome;
use super::newer_states::SettledPartitions;
use super::notifications::SWEEP_EVERY;
use super::shared_settings::SharedSettingsState;
use super::window::{ConfirmedState, MultiFailure, MultiWindow};
use super::writer::ChainCommand;
use crate::open_rechecks::OpenRechecks;
use crate::read::{BulkReader, ReadCounters};
use crate::restore_detection::RestoreFlags;

/// The chain's settings, and the state that it shares with the store.
#[derive(Clone)]
pub(crate) struct ActorOptions {
    pub(crate) secret: Option<PasswordSecret>,
    /// `zookeeper.set.acl`: whether new znodes get access lists.
    pub(crate) secure: bool,
    pub(crate) request_size_max: usize,
    pub(crate) deletions_share_max: f64,
    pub(crate) counters: Arc<ReadCounters>,
    /// Counts writes by other clients that conflicted with ours.
    pub(crate) foreign_writes: Arc<AtomicU64>,
    /// Where the chain publishes the entities that are too large for a ZooKeeper request.
    pub(crate) oversized_entities: Arc<Mutex<Vec<UnrepresentableEntity>>>,
    /// Where the chain publishes the settings that brokers have written and the log can't hold.
    pub(crate) held_back: Arc<Mutex<Vec<ImportProblem>>>,
    /// The rechecks under way. Each gets a copy of the settings that the chain reads for the log.
    pub(crate) rechecks: Arc<OpenRechecks>,
    /// Whether the store has loaded ZooKeeper's content since the last claim.
    pub(crate) loaded: Arc<AtomicBool>,
    /// Whether the claim overruled another controller, whose partitions the log has to take over.
    pub(crate) overrules: bool,
    /// Whether a full sync may go on at a disputed partition: see `ZkStoreOptions::accepts_loss`.
    pub(crate) accepts_loss: bool,
    pub(crate) restore: Arc<RestoreFlags>,
    /// Signals that brokers may have written settings. `None` unless ZooKeeper has the authority over the settings.
    pub(crate) settings_changed: Option<Arc<Notify>>,
    /// Returns the current time.
    pub(crate) now: fn() -> TimestampMs,
}

/// What a multi in flight contains.
#[derive(Debug)]
pub(super) struct MultiContent {
    /// For each planned op in the multi, its index in the batch's plan.
    pub(super) indices: Vec<u32>,
    /// Whether this is the last multi of its batch.
    pub(super) last: bool,
}

/// The next op to issue: the queued batch, and the op within it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct OpCursor {
    pub(super) batch: usize,
    pub(super) op: u32,
}

/// The state of the write chain, for one leader of the quorum.
pub(super) struct ChainActor {
    pub(super) connector: Arc<dyn ZkConnector>,
    pub(super) claimant: RoleClaimant,
    pub(super) options: ActorOptions,
    pub(super) zk: ZkClaim,
    /// What has to happen before batches can be written; `Resume` once ZooKeeper is in sync.
    pub(super) follow_up: ClaimFollowUp,
    /// Whether the claim was made in order to copy ZooKeeper.
    pub(super) is_to_be_copied: bool,
    /// What our log is known to contain, for the next claim.
    pub(super) expected: ExpectedContent,
    pub(super) window: MultiWindow<MultiContent>,
    pub(super) queue: VecDeque<QueuedBatch>,
    pub(super) cursor: OpCursor,
    pub(super) brokers: BrokerPresenceWatch,
    /// Renames the marks in `/admin/delete_topics`. It runs only while ZooKeeper is in sync, because the copy skips
    /// marked topics, and the full sync after it still needs their marks.
    pub(super) deletion_marks: Option<DeletionMarkWatch>,
    /// The entities that have a znode too large to be sent, so that they are outdated or missing in ZooKeeper. While
    /// there are any, the marker says that a sync is running, because the next leader doesn't know which ones they are.
    pub(super) oversized_entities: HashSet<ProjectedEntity>,
    pub(super) settled_partitions: SettledPartitions,
    /// The version of the producer id block that our next one replaces, if it is known.
    pub(super) producer_ids_version: Option<ZkVersion>,
    /// What is known about the settings that brokers write too; `None` if brokers don't write settings.
    pub(super) shared_settings: Option<SharedSettingsState>,
    /// How many connections were lost since a multi was last known to be applied.
    pub(super) connection_losses: u32,
    /// Set when a batch is refused because of its position; cleared by the next barrier.
    pub(super) refusing: bool,
    /// Why the chain has stopped, if it has. A chain that has stopped never starts again.
    pub(super) stopped: Option<ChainStop>,
}

/// Why the chain stopped. It is copied into every answer from then on.
#[derive(Debug, Clone)]
pub(super) struct ChainStop {
    pub(super) kind: ErrorKind,
    pub(super) message: String,
}

impl ChainStop {
    pub(super) fn of(error: &Error) -> Self {
        Self { kind: error.kind(), message: error.to_string() }
    }

    fn error(&self, outcome: WriteOutcome) -> Error {
        match outcome {
            WriteOutcome::NotApplied => Error::not_applied(self.kind, self.message.clone()),
            WriteOutcome::Unknown => Error::unknown(self.kind, self.message.clone()),
        }
    }
}

/// Starts the chain under a claim.
pub(crate) fn start(
    connector: Arc<dyn ZkConnector>,
    session: Arc<dyn ZkSession>,
    claimant: RoleClaimant,
    expected: ExpectedContent,
    held: HeldClaim,
    options: ActorOptions,
) -> mpsc::UnboundedSender<ChainCommand> {
    let (commands, received) = mpsc::unbounded_channel();
    let confirmed = ConfirmedState { marker: held.marker, version: held.marker_version };
    let shared = options.settings_changed.clone().map(|noticed| SharedSettingsState::watch(&session, noticed));
    let actor = ChainActor {
        connector,
        claimant,
        options,
        zk: held.zk,
        follow_up: held.next,
        is_to_be_copied: held.next == ClaimFollowUp::Copy,
        expected,
        brokers: BrokerPresenceWatch::watch(Arc::clone(&session)),
        deletion_marks: None,
        window: MultiWindow::new(session, held.zk.epoch_zk_version, confirmed),
        queue: VecDeque::new(),
        cursor: OpCursor { batch: 0, op: 0 },
        oversized_entities: HashSet::new(),
        settled_partitions: SettledPartitions::default(),
        producer_ids_version: None,
        shared_settings: shared,
        connection_losses: 0,
        refusing: false,
        stopped: None,
    };
    tokio::spawn(actor.run(received));
    commands
}

impl ChainActor {
    async fn run(mut self, mut commands: mpsc::UnboundedReceiver<ChainCommand>) {
        self.rewind();
        let mut sweep = tokio::time::interval_at(tokio::time::Instant::now() + SWEEP_EVERY, SWEEP_EVERY);
        sweep.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            self.publish();
            self.issue().await;
            self.watch_deletion_marks();
            tokio::select! {
                biased;
                answer = self.window.wait_for_answer() => self.handle_answer(answer).await,
                _ = sweep.tick() => self.sweep_notifications().await,
                command = commands.recv() => match command {
                    Some(command) => self.handle_command(command).await,
                    None => break,
                },
            }
        }
        // The handle is gone, so no commands can follow, but what was submitted must still be written.
        self.settle_all().await;
    }

    /// Raises the watermark to what ZooKeeper has confirmed, and tells the store whether ZooKeeper was restored from a
    /// backup.
    fn publish(&self) {
        let end_offset = self.window.confirmed().marker.position.end_offset;
        self.claimant.watermark.send_if_modified(|known| ZkWatermark { epoch: self.zk.epoch, end_offset }.raise(known));
        if self.stopped.is_none() {
            self.options.restore.publish(self.is_restored());
        }
    }

    /// Keeps the watch on deletion marks running while ZooKeeper is in sync, and drops it otherwise.
    fn watch_deletion_marks(&mut self) {
        let running = self.deletion_marks.take();
        let start_watch = || {
            DeletionMarkWatch::start(Arc::clone(self.window.session()), self.zk.epoch_zk_version, self.options.secure)
        };
        if self.is_in_sync() {
            self.deletion_marks = Some(running.unwrap_or_else(start_watch));
        }
    }

    /// Whether the chain is running and needs no full sync.
    pub(super) fn is_in_sync(&self) -> bool {
        self.stopped.is_none() && self.follow_up == ClaimFollowUp::Resume
    }

    /// Whether ZooKeeper went back in time, so that its settings must not be taken over.
    pub(super) fn is_restored(&self) -> bool {
        self.chain().is_some_and(|chain| chain.restored)
    }

    async fn handle_command(&mut self, command: ChainCommand) {
        match command {
            ChainCommand::Submit { batch, permit, answer } => self.submit(*batch, permit, answer),
            ChainCommand::Barrier { answer } => {
                let result = self.barrier().await;
                let _ = answer.send(result);
            }
            ChainCommand::FullSync { image, base, answer } => {
                self.settle_all().await;
                let result = self.full_sync(&image, &base).await;
                self.publish();
                let _ = answer.send(result);
            }
            ChainCommand::ReserveProducerIds { next, answer } => {
                let result = self.reserve_producer_ids(next).await;
                let _ = answer.send(result);
            }
            ChainCommand::RemoveGuard { answer } => {
                let result = self.remove_guard().await;
                let _ = answer.send(result);
            }
            ChainCommand::ReadMissingRecords { image, everything, answer } => {
                let result = self.read_missing_records(&image, everything).await;
                let _ = answer.send(result);
            }
            ChainCommand::FindEmptyConfigs { image, topics, answer } => {
                let result = self.find_empty_configs(&image, topics).await;
                let _ = answer.send(result);
            }
            ChainCommand::RestoreConfigs { image, empty, answer } => {
                let result = self.restore_configs(&image, empty).await;
                let _ = answer.send(result);
            }
            ChainCommand::Change { before, after, answer } => {
                let result = self.change(&before, &after).await;
                let _ = answer.send(result);
            }
        }
    }

    async fn handle_answer(
        &mut self,
        answer: std::result::Result<(MultiContent, Vec<zk_session::OpResult>), MultiFailure>,
    ) {
        match answer {
            Ok((content, _)) => {
                self.connection_losses = 0;
                self.note_applied(&content);
            }
            Err(failure) => self.settle(failure).await,
        }
    }

    /// Records that the oldest multi is in ZooKeeper. If it was the last multi of its batch, the batch is answered.
    pub(super) fn note_applied(&mut self, content: &MultiContent) {
        if !content.last {
            if let Some(oldest) = self.queue.front_mut() {
                oldest.partial = true;
            }
            return;
        }
        if let Some(mut done) = self.queue.pop_front() {
            done.answer(Ok(done.batch.end()));
            self.cursor.batch = self.cursor.batch.saturating_sub(1);
        }
    }

    /// Queues a batch, or refuses it if it can't follow what is already queued or in ZooKeeper.
    fn submit(
        &mut self,
        batch: MetadataBatch,
        permit: Option<OwnedSemaphorePermit>,
        answer: oneshot::Sender<Result<Position>>,
    ) {
        // The position that ZooKeeper will be at once everything in the queue is written.
        let at = match self.queue.back() {
            Some(last) => last.batch.end(),
            None => self.window.confirmed().marker.position,
        };

        let mut queued = QueuedBatch::new(batch, answer, permit);
        if let Some(stop) = &self.stopped {
            queued.fail(stop.error(WriteOutcome::NotApplied));
        } else if self.follow_up != ClaimFollowUp::Resume {
            queued.fail(Error::not_applied(
                ErrorKind::Conflict,
                "ZooKeeper is not in sync yet; run a full sync before the first batch",
            ));
        } else if self.refusing {
            queued.fail(Error::not_applied(
                ErrorKind::Conflict,
                "an earlier batch was refused, so this one is refused too",
            ));
        } else if queued.batch.expected() != at || !self.matches_partial_batch(&queued.batch) {
            self.refusing = true;
            queued.fail(Error::not_applied(
                ErrorKind::Conflict,
                format!(
                    "ZooKeeper is at {at}, but the batch goes from {} to {}",
                    queued.batch.expected(),
                    queued.batch.end()
                ),
            ));
        } else {
            self.note_log_reaches(&queued.batch.after, queued.batch.expected());
            queued.partial = self.queue.is_empty() && self.partial_batch_state().is_some();
            self.queue.push_back(queued);
        }
    }

    /// If an earlier leader left a batch half written, checks that `batch` has the same end. True if there is nothing
    /// to continue.
    fn matches_partial_batch(&self, batch: &MetadataBatch) -> bool {
        if !self.queue.is_empty() {
            return true;
        }
        let partial_batch_end = self.partial_batch_state().and_then(|chain| chain.batch_end);
        partial_batch_end.is_none_or(|end| end == batch.end().end_offset)
    }

    /// The chain's state if a batch is half written.
    pub(super) fn partial_batch_state(&self) -> Option<&ChainState> {
        self.chain().filter(|chain| chain.batch_end.is_some())
    }

    /// The chain's state in the last marker that ZooKeeper has confirmed.
    pub(super) fn chain(&self) -> Option<&ChainState> {
        self.window.confirmed().marker.chain.as_ref()
    }

    /// Records that our log reaches `after`, so that the chain recognises what it wrote when it claims again.
    pub(super) fn note_log_reaches(&mut self, after: &MetadataImage, from: Position) {
        let end = after.position();
        let mut extent = match &self.expected {
            ExpectedContent::Log(extent) | ExpectedContent::LogOverruling(extent) => extent.clone(),
            ExpectedContent::Nothing => LogExtent::default(),
        };
        if extent.epochs.last().is_none_or(|(epoch, _)| *epoch < end.epoch) {
            extent.epochs.push((end.epoch, from.end_offset));
        }
        extent.end_offset = extent.end_offset.max(end.end_offset);
        self.expected = ExpectedContent::Log(extent);
    }

    /// Issues as many multis as the window has room for.
    pub(super) async fn issue(&mut self) {
        while self.stopped.is_none() && self.window.has_room() && self.cursor.batch < self.queue.len() {
            self.plan_at_cursor();
            let readiness = match self.repair_at_cursor().await {
                RepairOutcome::Ready => self.ensure_producer_ids_version().await,
                not_yet => not_yet,
            };
            match readiness {
                RepairOutcome::Ready => {}
                RepairOutcome::WaitForInFlight => return,
                RepairOutcome::Failed => continue,
            }

            let Some(queued) = self.queue.get(self.cursor.batch) else { return };
            let Some(plan) = &queued.plan else { return };
            let expected = queued.batch.expected();
            let end = queued.batch.end();
            let room = self.op_bytes_per_multi();
            let chroot_length = self.window.session().chroot().len();
            let MultiSlice { mut ops, indices, next_op, last } =
                plan.next_slice(self.cursor.op, room, chroot_length, &self.oversized_entities);

            let marker = if last {
                self.marker(self.sync_state(), end, None, 0, false)
            } else {
                let sync = if plan.repaired { SyncState::Running } else { self.sync_state() };
                self.marker(sync, expected, Some(end), next_op, plan.notify)
            };
            self.expect_producer_ids(&mut ops);
            self.window.issue(marker, ops, MultiContent { indices, last });

            self.cursor = if last {
                OpCursor { batch: self.cursor.batch + 1, op: 0 }
            } else {
                OpCursor { op: next_op, ..self.cursor }
            };
        }
    }

    /// Plans the batch at the cursor, unless it already has a plan. The plan includes change notifications if a broker
    /// is in `/brokers/ids`. A half-written batch keeps the choice that the marker records, so that its ops keep their
    /// indices.
    fn plan_at_cursor(&mut self) {
        let notify = match self.partial_batch_state() {
            Some(partial_batch) if self.cursor.batch == 0 => partial_batch.notify,
            _ => self.brokers.get(),
        };
        let context = self.context(notify);
        let Some(queued) = self.queue.get_mut(self.cursor.batch).filter(|queued| queued.plan.is_none()) else { return };

        let plan = project(&queued.batch.before, &queued.batch.after, &context);
        for warning in &plan.warnings {
            tracing::warn!(warning, "dual write");
        }
        warn_unrepresentable(&plan.unrepresentable);

        let withheld = plan.withheld_ops();
        queued.plan = Some(BatchPlan::new(plan.ops, notify, withheld));
        self.note_what_fits_again();
        self.leave_out_oversize();
    }

    /// The size of one of our multis without its ops, in bytes.
    pub(super) fn multi_overhead_bytes(&self) -> usize {
        let marker = self.marker(SyncState::Running, Position::START, Some(Position::START), u32::MAX, true);
        // Numbers in the marker may later be some digits longer than these.
        self.window.frame_size(&marker) + 64
    }

    /// How many bytes of ops fit into one multi.
    pub(super) fn op_bytes_per_multi(&self) -> usize {
        MULTI_SIZE_MAX.min(self.options.request_size_max).saturating_sub(self.multi_overhead_bytes())
    }

    /// The context for projecting an image under our claim. `notify` says whether plans include change notifications.
    pub(super) fn context(&self, notify: bool) -> ProjectionContext {
        ProjectionContext {
            zk_epoch: self.zk.epoch,
            secret: self.options.secret.clone(),
            secure: self.options.secure,
            notify,
            settings: self.claimant.settings,
        }
    }

    /// The marker's sync state outside of a sync.
    pub(super) fn sync_state(&self) -> SyncState {
        if self.oversized_entities.is_empty() { SyncState::Done } else { SyncState::Running }
    }

    /// The marker's sync state while a full sync is still needed. It tells the next leader whether that sync overrules
    /// another controller.
    pub(super) fn owed_sync_state(&self) -> SyncState {
        if self.options.overrules { SyncState::Overruling } else { SyncState::Running }
    }

    /// Builds a marker for this controller, with ZooKeeper at `position`. The last three arguments describe a batch
    /// that is half written: where it ends, how many of its ops are applied, and whether its plan has notifications.
    pub(super) fn marker(
        &self,
        sync: SyncState,
        position: Position,
        batch_end: Option<Position>,
        next_op: u32,
        notify: bool,
    ) -> MigrationMarker {
        MigrationMarker {
            controller: Some(self.claimant.leadership.id),
            controller_epoch: Some(self.claimant.leadership.epoch),
            position,
            chain: Some(ChainState {
                quorum: self.claimant.quorum.clone(),
                epoch_zk_version: self.zk.epoch_zk_version,
                epoch_began: self.chain().and_then(|chain| chain.epoch_began),
                sync,
                batch_end: batch_end.map(|end| end.end_offset),
                next_op,
                notify,
                projection: self.claimant.settings.projection_version(),
                restored: self.is_restored(),
                recreated: self.chain().is_some_and(|chain| chain.recreated),
            }),
        }
    }

    /// Moves the cursor to the first op that is not yet confirmed.
    pub(super) fn rewind(&mut self) {
        let next_op = self.partial_batch_state().map_or(0, |chain| chain.next_op);
        self.cursor = OpCursor { batch: 0, op: next_op };
        // Some of what was in flight may not have been applied.
        self.producer_ids_version = None;
    }

    /// Waits until everything submitted is in ZooKeeper or the chain has stopped.
    pub(super) async fn settle_all(&mut self) {
        while self.stopped.is_none() && !(self.queue.is_empty() && self.window.is_empty()) {
            self.issue().await;
            if self.window.is_empty() {
                // Issuing ran into a failure, which is already handled.
                continue;
            }
            let answer = self.window.wait_for_answer().await;
            self.handle_answer(answer).await;
        }
    }

    /// Sends a multi that leaves the marker's position as it is. Nothing may be in flight. Returns whether it is
    /// known to be applied.
    ///
    /// # Errors
    /// The chain has stopped.
    pub(super) async fn write_alone(&mut self, ops: Vec<ZkOp>) -> Result<bool> {
        let marker = self.window.confirmed().marker.clone();
        self.window.issue(marker, ops, MultiContent { indices: Vec::new(), last: false });
        match self.window.wait_for_answer().await {
            Ok(_) => {
                self.connection_losses = 0;
                return Ok(true);
            }
            Err(MultiFailure::ForeignWrite { .. }) => drop(self.window.drain().await),
            Err(failure) => self.settle(failure).await,
        }
        if self.stopped.is_some() {
            return Err(self.stop_error());
        }
        Ok(false)
    }

    /// Waits until every batch is settled, checks that the claim still holds, and returns ZooKeeper's position.
    pub(super) async fn barrier(&mut self) -> Result<Position> {
        loop {
            self.settle_all().await;
            if let Some(stop) = &self.stopped {
                return Err(stop.error(WriteOutcome::Unknown));
            }
            match self.window.confirm().await {
                Ok(()) => {
                    self.refusing = false;
                    self.connection_losses = 0;
                    return Ok(self.window.confirmed().marker.position);
                }
                Err(failure) => self.settle(failure).await,
            }
        }
    }

    /// Stops the chain permanently and tells every waiting caller what is known about its batch.
    pub(super) fn stop(&mut self, error: &Error) {
        let stop = ChainStop::of(error);
        tracing::warn!(reason = stop.message, "the write chain stops");
        for mut queued in self.queue.drain(..) {
            let outcome = queued.outcome();
            queued.fail(stop.error(outcome));
        }
        self.stopped = Some(stop);
    }

    /// Marks the batches whose multis were sent: whether those were applied is unknown until ZooKeeper is read.
    pub(super) fn mark_in_doubt(&mut self) {
        let issued = self.cursor.batch + usize::from(self.cursor.op > 0);
        for queued in self.queue.iter_mut().take(issued) {
            queued.in_doubt = true;
        }
    }

    /// Undoes [`Self::mark_in_doubt`] once the confirmed marker shows what was applied, and moves the cursor there.
    pub(super) fn clear_doubts(&mut self) {
        for queued in &mut self.queue {
            queued.in_doubt = false;
        }
        let is_half_written = self.partial_batch_state().is_some();
        if is_half_written && let Some(front) = self.queue.front_mut() {
            front.partial = true;
        }
        self.rewind();
    }

    pub(super) fn note_foreign_write(&self) {
        self.options.foreign_writes.fetch_add(1, Ordering::Relaxed);
    }

    /// A reader on this session, which counts its reads.
    pub(super) fn reader(&self) -> BulkReader {
        BulkReader::new(Arc::clone(self.window.session()), Arc::clone(&self.options.counters))
    }

    /// The context for importing znodes that are compared with `image`.
    pub(super) fn import_context(&self, image: &MetadataImage) -> ImportContext {
        ImportContext { secret: self.options.secret.clone(), metadata_version: image.metadata_version_or_lowest() }
    }

    /// The error for a request that fails because the chain has stopped.
    pub(super) fn stop_error(&self) -> Error {
        let gone = ChainStop { kind: ErrorKind::Unavailable, message: "the write chain has stopped".to_owned() };
        self.stopped.as_ref().unwrap_or(&gone).error(WriteOutcome::Unknown)
    }

    /// Continues under a new claim by this controller.
    pub(super) fn adopt(&mut self, session: Arc<dyn ZkSession>, held: HeldClaim) {
        self.zk = held.zk;
        self.watch(&session);
        let confirmed = ConfirmedState { marker: held.marker, version: held.marker_version };
        self.window.restart(session, held.zk.epoch_zk_version, confirmed);
    }

    /// Watches for writes by other clients, over a new connection.
    pub(super) fn watch(&mut self, session: &Arc<dyn ZkSession>) {
        self.brokers = BrokerPresenceWatch::watch(Arc::clone(session));
        self.deletion_marks = None;
        if let Some(shared) = &mut self.shared_settings {
            shared.restart_watches(session);
        }
    }

    pub(super) fn confirmed_version(&self) -> ZkVersion {
        self.window.confirmed().version
    }

    /// Records that ZooKeeper is in sync.
    pub(super) fn note_synced(&mut self) {
        self.follow_up = ClaimFollowUp::Resume;
        self.refusing = false;
        self.options.overrules = false;
        self.settled_partitions = SettledPartitions::default();
        // A batch that a predecessor had begun no longer counts: the next batch starts at its first op.
        let producer_ids_version = self.producer_ids_version;
        self.rewind();
        // Every block that the sync wrote is applied, so its version is still known.
        self.producer_ids_version = producer_ids_version;
    }
}

pub(super) fn warn_unrepresentable(unrepresentable: &[UnrepresentableEntity]) {
    for lost in unrepresentable {
        tracing::warn!(entity = lost.entity, reason = lost.reason, "some metadata can't be written to ZooKeeper");
    }
}
