//! Dual-write: every change in the log is also written to ZooKeeper, in the order of the log, with many batches in
//! flight.
//!
//! The log is the truth and is ahead; ZooKeeper follows. How far it is behind is the position lag. Each
//! [mirror](crate::mirror) has a dual writer too.

#![expect(clippy::disallowed_methods, reason = "an idle claim is confirmed at intervals")]

use std::collections::{BTreeSet, VecDeque};
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use metadata_core::error::{Error, ErrorKind, Result, WriteOutcome};
use metadata_core::id::{KRaftLeaderEpoch, Offset, Position};
use metadata_core::image::{ImageLoader, MetadataDelta, MetadataImage};
use metadata_core::leadership::{ClaimFollowUp, KraftLeadership};
use metadata_core::log::{AppendChunker, AppendRequest, LogBatch, MetadataLog, in_transaction};
use metadata_core::producer_ids::ReservedRange;
use metadata_core::projection::StoreProjection;
use metadata_core::record::{VersionedRecord, ZkMigrationState};
use metadata_core::store::{ClaimGrant, MetadataBatch, StoreWriter, TransactionPart, WriteReceipt};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{mpsc, oneshot, watch};

use crate::copy::is_transaction_record;
use crate::finalization::{DIFFERENCES_NAMED, FinalizationBlocker, FinalizationOutcome, blockers_in_store};
use crate::first_configs::{FirstConfigs, TopicDisclosure};
use crate::propagate::DeletedTopics;
use crate::replay::{RECORDS_PER_BATCH, replay};
use crate::shared_settings;

/// How often the claim is confirmed while there is nothing to write: a deposed controller must not believe that it is
/// the active one until the next change.
const CONFIRM_EVERY: Duration = Duration::from_secs(5);

/// How long dual-write waits for brokers to delete a topic that one of them has created again.
const TOPIC_DELETION_WAIT: Duration = Duration::from_millis(250);

/// The progress of dual-write.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct DualWriteProgress {
    /// The last position that ZooKeeper acknowledged (exclusive end).
    pub acknowledged: Position,
    /// Whether ZooKeeper has confirmed anything since dual-write began: a batch, or that it has everything.
    pub confirmed: bool,
    /// Batches acknowledged since dual-write began.
    pub batches: u64,
    /// Records in them.
    pub records: u64,
    /// Whether brokers write settings as well, so that clients must change them through
    /// [`MigrationHandle::wait_for_settings_turn`](crate::MigrationHandle::wait_for_settings_turn).
    pub shares_settings: bool,
}

/// The newest image that ZooKeeper is known to hold. It outlasts claims, so that resuming after a failure needs no
/// replay.
#[derive(Clone, Default)]
pub(crate) struct AcknowledgedImage(Arc<Mutex<Option<MetadataImage>>>);

impl AcknowledgedImage {
    pub(crate) fn keep(&self, image: MetadataImage) {
        *self.lock() = Some(image);
    }

    /// The position of that image.
    pub(crate) fn position(&self) -> Option<Position> {
        self.lock().as_ref().map(MetadataImage::position)
    }

    /// That image, if it is the one at `position`.
    pub(crate) fn image_at(&self, position: Position) -> Option<MetadataImage> {
        self.lock().as_ref().filter(|image| image.position() == position).cloned()
    }

    fn lock(&self) -> MutexGuard<'_, Option<MetadataImage>> {
        self.0.lock()
    }
}

/// A request to pause. The answer is the image that ZooKeeper then holds exactly. Writing resumes once the sender of
/// `released` is dropped.
pub(crate) struct HoldRequest {
    pub(crate) answer: oneshot::Sender<Result<MetadataImage>>,
    pub(crate) released: oneshot::Receiver<()>,
}

/// A request to the dual writer.
pub(crate) enum DualWriteRequest {
    /// Pause.
    Hold(HoldRequest),
    /// Stop, so that ZooKeeper is claimed again and compared as a whole.
    Resync,
    /// End dual-write for good, if nothing prevents it.
    Finalize(FinalizeRequest),
}

/// A request for the turn to change settings.
pub(crate) struct TurnRequest {
    answer: oneshot::Sender<SettingsTurn>,
}

/// Waits for the dual writer to grant the turn. `None` if dual-write ends first.
pub(crate) async fn take_turn(turns: &mpsc::Sender<TurnRequest>) -> Option<SettingsTurn> {
    let (answer, turn) = oneshot::channel();
    turns.send(TurnRequest { answer }).await.ok()?;
    turn.await.ok()
}

/// The exclusive right to change settings that brokers in ZooKeeper mode may change as well
/// (`docs/design/two-writers.md`). When it is granted, the log has every change of settings that was acknowledged
/// before. No other settings are written into the log until it is dropped, so don't hold it for long.
pub struct SettingsTurn {
    changes: mpsc::Sender<SettingsChange>,
}

/// A change of settings, and the channel for its result.
struct SettingsChange {
    records: Vec<VersionedRecord>,
    answer: oneshot::Sender<Result<Option<Position>>>,
}

impl SettingsTurn {
    /// Makes a change that was decided on the log's newest image, first in ZooKeeper and then in the log. Returns the
    /// end of the log after the change once both have it, or `None` if it must be decided again because a broker has
    /// just changed the same settings. The log then has the broker's change.
    ///
    /// # Errors
    /// `Invalid`, not applied: ZooKeeper can't hold the change. Otherwise the outcome is unknown: ZooKeeper may have
    /// it, in which case the log takes it over later.
    pub async fn change(&mut self, records: Vec<VersionedRecord>) -> Result<Option<Position>> {
        let (answer, answered) = oneshot::channel();
        let ended = || {
            let message = "dual-write ended before the outcome of the change was known; the next leader will find out";
            Error::unknown(ErrorKind::Unavailable, message)
        };
        self.changes.send(SettingsChange { records, answer }).await.map_err(|_| ended())?;
        answered.await.unwrap_or_else(|_| Err(ended()))
    }
}

/// Checks those conditions for the finalization that need no access to the store, and returns what blocks it.
pub(crate) type FinalizationGuard = Box<dyn Fn(&MetadataImage) -> Vec<FinalizationBlocker> + Send + Sync>;

/// A request to end dual-write for good.
pub(crate) struct FinalizeRequest {
    /// The conditions that need no access to the store. They are checked on the image that ZooKeeper holds.
    pub(crate) guard: FinalizationGuard,
    /// Compares ZooKeeper with that image.
    pub(crate) projection: Arc<dyn StoreProjection>,
    /// The epoch under which the POST_MIGRATION record is appended.
    pub(crate) epoch: KRaftLeaderEpoch,
    /// Whether to stop before that record.
    pub(crate) dry_run: bool,
    pub(crate) answer: oneshot::Sender<Result<FinalizationOutcome>>,
}

/// Why dual-write ended.
pub(crate) enum DualWriteEnd {
    /// An error stopped it.
    Failed(Error),
    /// It is no longer needed: the log is in state POST_MIGRATION.
    Finalized,
    /// It was asked to stop, so that ZooKeeper is claimed again and compared as a whole.
    ResyncRequested,
}

/// Which entities in ZooKeeper are read, to find what brokers have written.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ImportScope {
    /// Only those for which there was a notification.
    Notified,
    Everything,
}

/// How many times the append of POST_MIGRATION is tried, if the log keeps growing in between.
const APPEND_ATTEMPTS_MAX: u32 = 50;

/// How many times an append of records that ZooKeeper already has is tried. This limit is higher, because the log must
/// take these records, and brokers may report ISR changes all the time.
const IMPORT_ATTEMPTS_MAX: u32 = 1000;

/// The most batches that a mirror may leave unanswered, whatever its store says, because each of them keeps an image in memory.
const MIRROR_BATCHES_IN_FLIGHT_MAX: usize = 64;

/// Follows the log from the store's position on.
pub(crate) struct DualWriter {
    log: Arc<dyn MetadataLog>,
    /// The epoch of our leadership.
    epoch: KRaftLeaderEpoch,
    writer: Box<dyn StoreWriter>,
    loader: ImageLoader,
    /// The image at the end of the last batch submitted.
    before: MetadataImage,
    /// The records replayed since `before`, which will form the next batch.
    records: Vec<VersionedRecord>,
    /// End (exclusive) of a batch that a previous leader had written only in part. Our first batch must end there too.
    batch_end: Option<Offset>,
    in_flight: VecDeque<InFlightBatch>,
    progress: Arc<watch::Sender<DualWriteProgress>>,
    acknowledged_image: AcknowledgedImage,
    first_configs: Option<FirstConfigs>,
    deleted_topics: DeletedTopics,
    /// Topics that brokers have created, and that stay out of the log while a deleted one of that name may still be served.
    postponed_topics: BTreeSet<String>,
    /// Whether the store is a mirror.
    is_mirror: bool,
}

struct InFlightBatch {
    receipt: WriteReceipt,
    records: u64,
    after: MetadataImage,
}

impl DualWriter {
    /// Starts dual-write from `image`, which is what the store holds, except for the first operations of a batch up to
    /// `batch_end`.
    pub(crate) fn new(
        log: Arc<dyn MetadataLog>,
        epoch: KRaftLeaderEpoch,
        mut writer: Box<dyn StoreWriter>,
        image: MetadataImage,
        batch_end: Option<Offset>,
        progress: Arc<watch::Sender<DualWriteProgress>>,
        acknowledged_image: AcknowledgedImage,
    ) -> Self {
        let acknowledged = image.position();
        let batch_end = batch_end.filter(|end| *end > acknowledged.end_offset);
        let shares_settings = writer.shared_settings().is_some();
        progress.send_replace(DualWriteProgress { acknowledged, shares_settings, ..DualWriteProgress::default() });
        acknowledged_image.keep(image.clone());
        let loader = ImageLoader::new(image.clone());
        Self {
            log,
            epoch,
            writer,
            loader,
            before: image,
            records: Vec::new(),
            batch_end,
            in_flight: VecDeque::new(),
            progress,
            acknowledged_image,
            first_configs: None,
            deleted_topics: DeletedTopics::default(),
            postponed_topics: BTreeSet::new(),
            is_mirror: false,
        }
    }

    /// Writes to a mirror. The log keeps no records for it, because it has only one hold, which is the migration's.
    pub(crate) fn for_mirror(self) -> Self {
        Self { is_mirror: true, ..self }
    }

    /// Sets the deleted topics, which must not be confused with new ones that brokers create.
    pub(crate) fn with_deleted_topics(self, deleted_topics: DeletedTopics) -> Self {
        Self { deleted_topics, ..self }
    }

    /// Protects the configs of new topics, if brokers write settings too.
    pub(crate) fn protecting_first_configs(mut self, disclosure: TopicDisclosure) -> Self {
        if self.writer.shared_settings().is_some() {
            self.first_configs = Some(FirstConfigs::new(disclosure, self.before.clone(), &self.log.image()));
        }
        self
    }

    /// Writes until the migration is finalized, pausing on request. Otherwise it returns only with the error that
    /// stopped it.
    pub(crate) async fn run(
        mut self,
        mut requests: mpsc::Receiver<DualWriteRequest>,
        turns: &mut mpsc::Receiver<TurnRequest>,
    ) -> DualWriteEnd {
        loop {
            match self.run_once(&mut requests, turns).await {
                Ok(ControlFlow::Continue(())) => {}
                Ok(ControlFlow::Break(ended)) => return ended,
                Err(error) => return DualWriteEnd::Failed(error),
            }
        }
    }

    /// Does the first of these that is possible: serves a request, imports what brokers have written, or submits the
    /// next records of the log. If none is, it waits for one of them, or for an answer from the store. Requests come
    /// first, because under steady load both the log and the brokers always have something.
    async fn run_once(
        &mut self,
        requests: &mut mpsc::Receiver<DualWriteRequest>,
        turns: &mut mpsc::Receiver<TurnRequest>,
    ) -> Result<ControlFlow<DualWriteEnd>> {
        if let Ok(request) = requests.try_recv() {
            return self.serve(request).await;
        }
        if let Ok(turn) = turns.try_recv() {
            self.serve_settings_turn(turn).await?;
            return Ok(ControlFlow::Continue(()));
        }

        // A postponed topic is imported once its name is free. Only a read of everything finds it again.
        let is_free = |name: &String| self.deleted_topics.check_name(name, &self.log.image()).is_ok();
        if self.postponed_topics.extract_if(.., is_free).count() > 0 {
            self.import_broker_writes(ImportScope::Everything).await?;
            return Ok(ControlFlow::Continue(()));
        }
        let has_new_topics = self.first_configs.as_ref().is_some_and(FirstConfigs::has_unchecked);
        if wait_for_foreign_write(&mut *self.writer).now_or_never().is_some() || has_new_topics {
            self.import_broker_writes(ImportScope::Notified).await?;
            return Ok(ControlFlow::Continue(()));
        }

        if self.submit_next_records().await? {
            self.acknowledge_ready_answers().await?;
            // The task that polls this future has other inputs too, and must get to them however much the log has.
            tokio::task::yield_now().await;
            return Ok(ControlFlow::Continue(()));
        }

        let replayed_end = self.loader.replayed_end();
        if self.in_flight.is_empty() && !self.progress.borrow().confirmed {
            // With nothing to write there will be no acknowledgement, so check the claim explicitly.
            self.drain_and_confirm().await?;
        }

        // The branches are polled in a fixed order, so that a run can be replayed. Answers come first, because they
        // make room for more batches, and let the log drop the records that ZooKeeper has (`MetadataLog::hold`).
        tokio::select! {
            biased;
            answer = wait_for_answer(&mut self.in_flight) => self.acknowledge(answer)?,
            Some(request) = requests.recv() => return self.serve(request).await,
            Some(turn) = turns.recv() => self.serve_settings_turn(turn).await?,
            () = wait_for_foreign_write(&mut *self.writer) => self.import_broker_writes(ImportScope::Notified).await?,
            grown = self.log.wait_for_commit(replayed_end) => drop(grown?),
            () = tokio::time::sleep(CONFIRM_EVERY), if self.in_flight.is_empty() => self.drain_and_confirm().await?,
        }
        Ok(ControlFlow::Continue(()))
    }

    /// Serves a request. Before a comparison or the finalization, anything that brokers wrote without a notification is
    /// taken over too.
    async fn serve(&mut self, request: DualWriteRequest) -> Result<ControlFlow<DualWriteEnd>> {
        match request {
            DualWriteRequest::Hold(hold) if hold.answer.is_closed() => Ok(ControlFlow::Continue(())),
            DualWriteRequest::Hold(hold) => {
                self.import_broker_writes(ImportScope::Everything).await?;
                self.pause(hold).await.map(ControlFlow::Continue)
            }
            DualWriteRequest::Resync => {
                self.catch_up().await?;
                Ok(ControlFlow::Break(DualWriteEnd::ResyncRequested))
            }
            DualWriteRequest::Finalize(finalize) => {
                self.import_broker_writes(ImportScope::Everything).await?;
                self.finalize(finalize).await
            }
        }
    }

    /// Gives a client the turn to change settings, and makes its changes until it is done.
    async fn serve_settings_turn(&mut self, TurnRequest { answer }: TurnRequest) -> Result<()> {
        if answer.is_closed() {
            return Ok(());
        }
        self.import_broker_writes(ImportScope::Notified).await?;

        let (changes, mut requested_changes) = mpsc::channel(1);
        // If the client is gone, it requests no changes.
        let _ = answer.send(SettingsTurn { changes });
        while let Some(SettingsChange { records, answer }) = requested_changes.recv().await {
            let result = self.change_settings(records).await;
            // `Invalid` concerns only this change. Any other error also ends dual-write.
            let fatal_error = result.as_ref().err().filter(|error| error.kind() != ErrorKind::Invalid);
            let fatal_error = fatal_error.map(|error| Error::unknown(error.kind(), error.to_string()));
            let _ = answer.send(result);
            if let Some(error) = fatal_error {
                return Err(error);
            }
        }
        Ok(())
    }

    /// Writes what the log has now, and waits until ZooKeeper has it.
    async fn catch_up(&mut self) -> Result<()> {
        // The goal is fixed now, so that this ends even if the log grows all the time.
        let goal = self.log.image().position().end_offset;
        while self.before.position().end_offset < goal && self.submit_next_records().await? {}
        self.drain_and_confirm().await
    }

    /// Submits the next records of the log. Returns whether there were any.
    ///
    /// Records of a newer epoch are left to the next leader, even if they arrive before the news of its election. That
    /// leader checks the marker against its own log when it claims, and would take a marker beyond the end that it
    /// knows for the marker of another log.
    async fn submit_next_records(&mut self) -> Result<bool> {
        let mut batches = self.log.read(self.loader.replayed_end(), RECORDS_PER_BATCH).await?;
        let own_batch_count = batches.iter().position(|batch| batch.epoch > self.epoch).unwrap_or(batches.len());
        if own_batch_count == 0
            && let Some(newer) = batches.first()
        {
            return Err(newer_leader_error(newer.epoch, self.epoch));
        }
        batches.truncate(own_batch_count);
        if batches.is_empty() {
            return Ok(false);
        }

        for batch in self.merge(batches)? {
            while self.is_mirror && self.in_flight.len() >= MIRROR_BATCHES_IN_FLIGHT_MAX {
                let answer = wait_for_answer(&mut self.in_flight).await;
                self.acknowledge(answer)?;
            }
            self.writer.wait_until_ready().await?;
            self.submit(batch);
        }
        Ok(true)
    }

    /// Ends dual-write for good if nothing prevents it: checks the guards, compares, and appends POST_MIGRATION at
    /// exactly the offset that ZooKeeper confirmed. Until then it goes on writing.
    async fn finalize(&mut self, request: FinalizeRequest) -> Result<ControlFlow<DualWriteEnd>> {
        let FinalizeRequest { guard, projection, epoch, dry_run, answer } = request;
        self.drain_and_confirm().await?;

        let mut blockers = guard(&self.before);
        if blockers.is_empty() {
            match projection.compare(&self.before, DIFFERENCES_NAMED).await {
                Ok(comparison) => {
                    blockers = blockers_in_store(&comparison, &self.before);
                    if blockers.is_empty() && dry_run {
                        let _ =
                            answer.send(Ok(FinalizationOutcome::Possible { compared: comparison.total().compared }));
                        return Ok(ControlFlow::Continue(()));
                    }
                }
                Err(error) => {
                    let _ = answer.send(Err(error));
                    return Ok(ControlFlow::Continue(()));
                }
            }
        }

        if blockers.is_empty() {
            match self.append_post_migration(&guard, epoch).await {
                Ok(Ok(end)) => {
                    // The caller may be gone; the migration is finalized all the same.
                    let _ = answer.send(Ok(FinalizationOutcome::Done(end)));
                    return Ok(ControlFlow::Break(DualWriteEnd::Finalized));
                }
                Ok(Err(reasons)) => blockers = reasons,
                Err(error) => {
                    // The record may have been appended. The next decision is made on the log, which shows it.
                    let unknown_outcome = Error::unknown(
                        error.kind(),
                        format!("it is not known yet whether the migration is finalized: {error}; the status shows it"),
                    );
                    let _ = answer.send(Err(unknown_outcome));
                    return Err(error);
                }
            }
        }

        let _ = answer.send(Ok(FinalizationOutcome::Refused(blockers)));
        Ok(ControlFlow::Continue(()))
    }

    /// Appends POST_MIGRATION after the last record that ZooKeeper has. The guards are checked again at each attempt,
    /// on exactly the state that it is appended to, because brokers and controllers may have started while ZooKeeper
    /// was compared.
    async fn append_post_migration(
        &mut self,
        guard: &FinalizationGuard,
        epoch: KRaftLeaderEpoch,
    ) -> Result<std::result::Result<Position, Vec<FinalizationBlocker>>> {
        let log_keeps_growing = Err(vec![FinalizationBlocker::LogKeepsGrowing]);
        for _ in 0..APPEND_ATTEMPTS_MAX {
            self.catch_up().await?;
            if self.loader.in_transaction() {
                return Ok(log_keeps_growing);
            }
            let blockers = guard(&self.before);
            if !blockers.is_empty() {
                return Ok(Err(blockers));
            }

            // Reserve before the record is appended, because no controller writes to ZooKeeper after it. Brokers have
            // taken producer ids just above the log's range. That range has no upper limit from now on, so the log must
            // skip those ids.
            let reserved = self.writer.reserve_producer_ids(None).await?.map(ReservedRange::to_record);
            self.writer.prepare_finalization().await?;
            let expected = self.before.position().end_offset;
            // A transaction, so that no broker reads the copy together with what Kafka's controllers remove later:
            // see `isolate_credentials` and `MetadataImage::topic_removal`.
            let record = VersionedRecord::new(ZkMigrationState::PostMigration.to_record(), 0);
            let unlisted =
                self.before.cluster().unlist_controllers().map(|unlisting| VersionedRecord::new(unlisting, 0));
            let records = in_transaction("Finalization", unlisted.chain(reserved).chain([record]).collect());

            let append = AppendRequest { epoch, expected: Some(expected), txn: TransactionPart::None, records };
            match self.log.append(append).await {
                Ok(end) => return Ok(Ok(end)),
                Err(error) if error.kind() == ErrorKind::Conflict && error.outcome() == WriteOutcome::NotApplied => {
                    self.log.wait_for_commit(expected).await?;
                }
                Err(error) => return Err(error),
            }
        }
        Ok(log_keeps_growing)
    }

    /// Copies into the log the settings and topics that brokers have written directly to ZooKeeper.
    async fn import_broker_writes(&mut self, scope: ImportScope) -> Result<()> {
        self.catch_up().await?;
        self.check_first_configs().await?;

        let Some(settings) = self.writer.shared_settings() else { return Ok(()) };
        let lacking = settings.read_missing_records(&self.before, scope == ImportScope::Everything).await?;
        let topics = shared_settings::topic_ids(&lacking);
        if self.append_settings(lacking).await? {
            self.catch_up().await?;
        }
        if let Some(first_configs) = &mut self.first_configs {
            first_configs.leave_out(&topics);
        }
        Ok(())
    }

    /// Restores the configs of new topics that a broker has emptied by accident. Must run before each read of the
    /// settings, which would otherwise import the empty configs.
    async fn check_first_configs(&mut self) -> Result<()> {
        match &mut self.first_configs {
            Some(first_configs) => first_configs.check(&mut *self.writer).await,
            None => Ok(()),
        }
    }

    /// Appends what ZooKeeper has and the log lacks. Returns whether there was anything.
    async fn append_settings(&mut self, missing: Vec<VersionedRecord>) -> Result<bool> {
        self.postpone_reused_topic_names(shared_settings::topic_names(&missing)).await;
        let mut appended = false;
        for records in shared_settings::split_into_appends(missing) {
            let choose_records = |image: &MetadataImage| {
                let mut fitting = shared_settings::select_appendable(&records, image, &self.postponed_topics);
                self.deleted_topics
                    .raise_leader_epochs(fitting.iter_mut().map(|versioned| &mut versioned.record), image);
                fitting
            };
            appended |= append_at_the_end(&*self.log, self.epoch, choose_records).await?.is_some();
        }
        Ok(appended)
    }

    /// Postpones those of these new topics whose names are still taken by deleted ones.
    async fn postpone_reused_topic_names(&mut self, names: Vec<&str>) {
        // All of these names leave the set here. Those that are still taken are put back below.
        let not_yet_postponed: Vec<_> =
            names.iter().copied().filter(|name| !self.postponed_topics.remove(*name)).collect();

        // Wait briefly, because the deletion usually ends within milliseconds, whereas finding a postponed topic again
        // takes a read of everything.
        let image = self.log.image();
        _ = tokio::time::timeout(TOPIC_DELETION_WAIT, self.deleted_topics.wait_until_free(&not_yet_postponed, &image))
            .await;

        let taken = names.into_iter().filter(|name| self.deleted_topics.check_name(name, &image).is_err());
        self.postponed_topics.extend(taken.map(str::to_owned));
    }

    /// Changes settings in ZooKeeper, and then in the log. Returns `None` if the change must be decided again.
    async fn change_settings(&mut self, records: Vec<VersionedRecord>) -> Result<Option<Position>> {
        if self.log.image().position() != self.before.position() {
            self.catch_up().await?;
        }
        self.check_first_configs().await?;

        let mut delta = MetadataDelta::new(&self.before);
        if delta.replay_all(&records).is_err() {
            return Ok(None);
        }
        let after = delta.apply(self.before.position(), self.before.timestamp());

        // Records that don't fit into a log must not be written into ZooKeeper.
        let appends = AppendChunker::split_into_appends(records)?;
        if let Some(settings) = self.writer.shared_settings() {
            let lacking = settings.change(&self.before, &after).await?;
            if !lacking.is_empty() {
                self.append_settings(lacking).await?;
                return Ok(None);
            }
        }
        if appends.is_empty() {
            return Ok(Some(self.before.position()));
        }

        let mut end = None;
        for records in appends {
            // The log may refuse some of them only because their topic was deleted in the meantime.
            let all_or_nothing = |image: &MetadataImage| {
                let fitting = shared_settings::select_appendable(&records, image, &self.postponed_topics);
                if fitting.len() == records.len() { fitting } else { Vec::new() }
            };
            end = append_at_the_end(&*self.log, self.epoch, all_or_nothing).await?;
            if end.is_none() {
                break;
            }
        }
        Ok(end)
    }

    /// Waits for all batches in flight, answers with the image that ZooKeeper then holds, and waits until the pause is
    /// released.
    async fn pause(&mut self, request: HoldRequest) -> Result<()> {
        self.drain_and_confirm().await?;
        if request.answer.send(Ok(self.before.clone())).is_ok() {
            // An error means that the guard was dropped, which releases the pause all the same.
            let _ = request.released.await;
        }
        Ok(())
    }

    /// Waits for all answers, and makes sure that the claim holds and ZooKeeper is at the expected position.
    async fn drain_and_confirm(&mut self) -> Result<()> {
        while !self.in_flight.is_empty() {
            let answer = wait_for_answer(&mut self.in_flight).await;
            self.acknowledge(answer)?;
        }
        let position = self.writer.barrier().await?;
        if position != self.before.position() {
            return Err(Error::not_applied(
                ErrorKind::Conflict,
                format!("the store is at {position}, expected {}", self.before.position()),
            ));
        }
        self.progress.send_if_modified(|progress| !std::mem::replace(&mut progress.confirmed, true));
        Ok(())
    }

    /// Merges log batches into batches for the store. A merged batch never reaches past `batch_end`, and never ends in
    /// the middle of a transaction. Records that can't form a batch yet are kept for the next call.
    fn merge(&mut self, batches: Vec<LogBatch>) -> Result<Vec<MetadataBatch>> {
        let mut merged = Vec::new();
        let count = batches.len();
        for (index, batch) in batches.into_iter().enumerate() {
            // Start a new batch before the deletion of a topic that the pending records create. Otherwise neither image
            // of the batch would have that topic, and if a broker created it, its znodes would stay in ZooKeeper.
            if self.batch_end.is_none() && shared_settings::deletes_topic_created_in(&batch.records, &self.records) {
                merged.extend(self.cut_batch());
            }

            replay(&mut self.loader, &batch)?;
            self.records
                .extend(batch.records.iter().filter(|versioned| !is_transaction_record(&versioned.record)).cloned());

            let cut_here = match self.batch_end {
                Some(end) => batch.end_offset >= end,
                None => index + 1 == count || self.records.len() >= RECORDS_PER_BATCH,
            };
            if cut_here && let Some(batch) = self.cut_batch() {
                self.batch_end = None;
                merged.push(batch);
            }
        }
        Ok(merged)
    }

    /// The records replayed since the last batch, as one batch; `None` within a transaction.
    fn cut_batch(&mut self) -> Option<MetadataBatch> {
        if self.loader.in_transaction() {
            return None;
        }
        let after = self.loader.image().clone();
        let before = std::mem::replace(&mut self.before, after.clone());
        let records = std::mem::take(&mut self.records).into();
        Some(MetadataBatch { txn: TransactionPart::None, records, before, after })
    }

    fn submit(&mut self, batch: MetadataBatch) {
        let records = batch.records.len() as u64;
        let after = batch.after.clone();
        let receipt = self.writer.submit(batch);
        self.in_flight.push_back(InFlightBatch { receipt, records, after });
    }

    async fn acknowledge_ready_answers(&mut self) -> Result<()> {
        loop {
            let ready_answer = tokio::select! {
                biased;
                answer = wait_for_answer(&mut self.in_flight) => Some(answer),
                () = std::future::ready(()) => None,
            };
            match ready_answer {
                Some(answer) => self.acknowledge(answer)?,
                None => return Ok(()),
            }
        }
    }

    fn acknowledge(&mut self, answer: BatchAnswer) -> Result<()> {
        let position = answer.position?;
        self.progress.send_modify(|progress| {
            progress.acknowledged = position;
            progress.confirmed = true;
            progress.batches += 1;
            progress.records += answer.records;
        });
        if let Some(first_configs) = &mut self.first_configs {
            first_configs.note_written(&answer.after);
        }
        if answer.after.position() == position {
            self.acknowledged_image.keep(answer.after);
        }
        if !self.is_mirror {
            self.log.hold(position.end_offset);
        }
        Ok(())
    }
}

/// The error for a log that another leader writes now.
fn newer_leader_error(newer: KRaftLeaderEpoch, ours: KRaftLeaderEpoch) -> Error {
    Error::not_applied(
        ErrorKind::ControllerFenced,
        format!(
            "the metadata log is in epoch {newer}, but this controller led in epoch {ours}: another leader writes \
             now"
        ),
    )
}

/// The store's answer to a batch, with the batch's number of records and the image after it.
struct BatchAnswer {
    position: Result<Position>,
    records: u64,
    after: MetadataImage,
}

/// The answer to the oldest batch in flight. Never resolves while there is none.
async fn wait_for_answer(in_flight: &mut VecDeque<InFlightBatch>) -> BatchAnswer {
    let Some(oldest) = in_flight.front_mut() else { return std::future::pending().await };
    let position = (&mut oldest.receipt).await;
    let after = oldest.after.clone();
    let answer = BatchAnswer { position, records: oldest.records, after };
    in_flight.pop_front();
    answer
}

/// Appends the records that `choose` returns for the newest image, exactly at the end of that image. If other records
/// come first, it chooses again. Returns the new end of the log, or `None` if `choose` returns no records.
///
/// No other task writes settings into the log, but records of other kinds may be appended at any time.
pub(crate) async fn append_at_the_end(
    log: &dyn MetadataLog,
    epoch: KRaftLeaderEpoch,
    choose: impl Fn(&MetadataImage) -> Vec<VersionedRecord> + Send,
) -> Result<Option<Position>> {
    for _ in 0..IMPORT_ATTEMPTS_MAX {
        let image = log.image();
        let records = choose(&image);
        if records.is_empty() {
            return Ok(None);
        }
        let end = image.position().end_offset;
        match log.append(AppendRequest { epoch, expected: Some(end), txn: TransactionPart::None, records }).await {
            Ok(end) => return Ok(Some(end)),
            Err(error) if error.kind() == ErrorKind::Conflict && error.outcome() == WriteOutcome::NotApplied => {
                // Other records came first. Wait until they are in the image, then try again.
                log.wait_for_commit(end).await?;
            }
            Err(error) => return Err(error),
        }
    }
    let message = "could not append to the metadata log: other changes came first each time";
    Err(Error::not_applied(ErrorKind::Unavailable, message))
}

/// Resolves once others may have written settings into the store. Never resolves if only this writer does.
async fn wait_for_foreign_write(writer: &mut dyn StoreWriter) {
    match writer.shared_settings() {
        Some(settings) => settings.wait_for_foreign_write().await,
        None => std::future::pending().await,
    }
}

/// The image at the log's end. Fails if the log has records of a newer epoch, because only the newer leader may
/// claim a store with them, or sync them.
pub(crate) async fn read_image_of(log: &dyn MetadataLog, leadership: KraftLeadership) -> Result<MetadataImage> {
    log.end().await?;
    let image = log.image();
    let newest = image.position().epoch;
    if newest > leadership.epoch { Err(newer_leader_error(newest, leadership.epoch)) } else { Ok(image) }
}

/// The image from which dual-write resumes after this claim; `None` if it does not resume. Without an image at the claimed position
/// the changes since then can't be computed, so `claimed` is then changed to ask for a full sync.
pub(crate) async fn find_resume_image(
    log: &dyn MetadataLog,
    acknowledged: &AcknowledgedImage,
    claimed: &mut ClaimGrant,
) -> Result<Option<MetadataImage>> {
    if claimed.next != ClaimFollowUp::Resume {
        return Ok(None);
    }
    let image = match acknowledged.image_at(claimed.position) {
        Some(image) if has_records_after(log, claimed.position).await? => Some(image),
        _ => rebuild_image_at(log, claimed.position).await?,
    };
    if image.is_none() {
        claimed.next = ClaimFollowUp::FullSync;
        claimed.batch_end = None;
    }
    Ok(image)
}

/// Whether the log still has the records after this position. A controller that was behind and received a snapshot has
/// a log that begins later.
async fn has_records_after(log: &dyn MetadataLog, position: Position) -> Result<bool> {
    match log.read(position.end_offset, 1).await {
        Ok(_) => Ok(true),
        Err(error) if error.kind() == ErrorKind::Conflict => Ok(false),
        Err(error) => Err(error),
    }
}

/// The image at exactly `position`, rebuilt from the nearest older one; `None` if the log no longer has one.
pub(crate) async fn rebuild_image_at(log: &dyn MetadataLog, position: Position) -> Result<Option<MetadataImage>> {
    let Some(older_image) = log.read_image_at_most(position.end_offset).await? else { return Ok(None) };
    let mut loader = ImageLoader::new(older_image);
    while loader.replayed_end() < position.end_offset {
        let batches = log.read(loader.replayed_end(), RECORDS_PER_BATCH).await?;
        // There is no batch, or one that reaches past the position, so the position is not a batch boundary of this
        // log.
        if batches.first().is_none_or(|batch| batch.end_offset > position.end_offset) {
            return Ok(None);
        }
        for batch in batches.iter().take_while(|batch| batch.end_offset <= position.end_offset) {
            replay(&mut loader, batch)?;
        }
    }
    if loader.in_transaction() || loader.image().position() != position {
        return Ok(None);
    }
    Ok(Some(loader.image().clone()))
}
