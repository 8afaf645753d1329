//! The reference store: everything in memory, and every promise kept unless it is told to break one.

use std::collections::VecDeque;
use std::sync::Arc;

use async_trait::async_trait;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::oneshot;

use super::mutant::StoreMutant;
use crate::error::{Error, ErrorKind, Result};
use crate::id::{KRaftLeaderEpoch, NodeId, Position, TimestampMs};
use crate::image::{MetadataDelta, MetadataImage};
use crate::leadership::{ClaimFollowUp, ExpectedContent, KraftLeadership, StoreFence, StoreLeadership};
use crate::metadata_version::MetadataVersion;
use crate::projection::{FamilyCounts, StoreComparison, StoreProjection};
use crate::record::{MetadataRecord, ProducerIdsRecord, VersionedRecord};
use crate::store::{
    ClaimGrant, ClaimSurvey, MetadataBatch, MetadataStore, RecordSink, StoreCapability, StoreWriter, SyncReport,
    TransactionPart, WriteReceipt,
};

/// Records handed to the sink at a time.
const LOAD_RECORDS_MAX: usize = 64;

#[derive(Debug, Default)]
struct MemStoreState {
    image: MetadataImage,
    position: Position,
    synced: bool,
    /// The log whose mirror it is.
    mirror_of: Option<String>,
    claim: Option<KraftLeadership>,
    /// When the epoch of the claim began in the claimant's log.
    claim_epoch_start: Option<TimestampMs>,
    /// How many claims were made. The latest count is the fencing token.
    claims: u128,
    /// How many of the next batches fail: see [`MemStore::fail_batches`].
    batches_to_fail: usize,
    answers_to_lose: usize,
    transaction: Option<MemTransaction>,
    delayed: Option<DelayedBatch>,
}

/// For [`StoreMutant::UnknownLandsLater`]: a batch whose answer was lost, and that is applied only after a barrier.
#[derive(Debug)]
struct DelayedBatch {
    after: MetadataImage,
    has_barrier_passed: bool,
}

/// The claim under which a writer writes.
#[derive(Clone, Copy)]
struct WriterClaim {
    leadership: KraftLeadership,
    fencing_token: u128,
}

/// An open transaction. Its content is not needed, because the image of its last batch contains all of it.
#[derive(Debug, Clone, Copy)]
struct MemTransaction {
    batches: u32,
    end: Position,
}

impl MemStoreState {
    /// For [`StoreMutant::UnknownLandsLater`]: applies the delayed batch, once a barrier has passed.
    fn apply_delayed_batch(&mut self) {
        if let Some(batch) = self.delayed.take_if(|batch| batch.has_barrier_passed) {
            self.position = batch.after.position();
            self.image = batch.after;
        }
    }
}

/// A projection kept in memory. Clones are the same store.
#[derive(Debug, Clone, Default)]
pub struct MemStore {
    state: Arc<Mutex<MemStoreState>>,
    mutant: Option<StoreMutant>,
    declared: Option<StoreCapability>,
}

impl MemStore {
    /// An empty store that keeps every promise.
    pub fn new() -> Self {
        Self::default()
    }

    /// An empty store that breaks one promise.
    #[doc(hidden)]
    pub fn broken(mutant: StoreMutant) -> Self {
        Self { mutant: Some(mutant), ..Self::default() }
    }

    /// A store that was never written from a log and holds this image, like ZooKeeper before its migration.
    pub fn holding(image: &MetadataImage) -> Self {
        let store = Self::default();
        store.fill(image);
        store
    }

    /// Makes the store report this capability, without changing how it behaves.
    #[must_use]
    #[doc(hidden)]
    pub fn declaring(self, capability: StoreCapability) -> Self {
        Self { declared: Some(capability), ..self }
    }

    /// Replaces the content without a claim, as a controller in ZooKeeper mode writes it before the migration.
    pub fn fill(&self, image: &MetadataImage) {
        self.state().image = image.with_position(Position::START, image.timestamp());
    }

    /// What the store holds.
    pub fn image(&self) -> MetadataImage {
        self.state().image.clone()
    }

    /// Refuses the next `count` batches as if the server could not be reached. They do not happen, but the writer can't
    /// know that.
    #[doc(hidden)]
    pub fn fail_batches(&self, count: usize) {
        self.state().batches_to_fail = count;
    }

    /// The next `count` batches happen, and the writer gets no answer.
    #[doc(hidden)]
    pub fn lose_answers(&self, count: usize) {
        self.state().answers_to_lose = count;
    }

    fn state(&self) -> MutexGuard<'_, MemStoreState> {
        self.state.lock()
    }

    fn has_bug(&self, mutant: StoreMutant) -> bool {
        self.mutant == Some(mutant)
    }

    fn fenced_error(leadership: &KraftLeadership, holder: &KraftLeadership) -> Error {
        Error::not_applied(
            ErrorKind::ControllerFenced,
            format!(
                "node {} with epoch {} can't write: node {} claimed the store with epoch {}",
                leadership.id, leadership.epoch, holder.id, holder.epoch
            ),
        )
    }

    /// Checks that this leader may claim the store in its present state.
    fn check_may_claim(
        &self,
        state: &MemStoreState,
        leadership: &KraftLeadership,
        expected: &ExpectedContent,
    ) -> Result<()> {
        if let Some(holder) = state.claim {
            let newer = holder.epoch > leadership.epoch;
            let rival = holder.epoch == leadership.epoch && holder.id != leadership.id;
            let yields_to_newer = newer && !self.has_bug(StoreMutant::OldEpochMayClaim);
            let yields_to_rival = rival && !self.has_bug(StoreMutant::RivalMayClaim);
            if yields_to_newer || yields_to_rival {
                return Err(Self::fenced_error(leadership, &holder));
            }
        }

        let is_ahead_of_log = match expected.extent() {
            None => state.position > Position::START,
            Some(extent) => {
                state.position.last().is_some_and(|last| extent.epoch_at(last) != Some(state.position.epoch))
            }
        };
        if is_ahead_of_log && !self.has_bug(StoreMutant::AheadOfLogMayClaim) {
            return Err(Error::not_applied(
                ErrorKind::Corrupt,
                format!("the store is at {}, which is not in the log of node {}", state.position, leadership.id),
            ));
        }

        let epoch_start_in_log =
            state.claim.and_then(|holder| expected.extent()?.epoch_start_times.get(&holder.epoch).copied());
        let is_another_copy = state.claim_epoch_start.is_some()
            && epoch_start_in_log.is_some()
            && state.claim_epoch_start != epoch_start_in_log;
        if is_another_copy && !self.has_bug(StoreMutant::AnotherCopyMayClaim) {
            return Err(Error::not_applied(ErrorKind::Corrupt, "another copy of this log has claimed the store"));
        }
        Ok(())
    }

    /// Writes a batch. `claim_was_valid` is whether the writer's claim held when the batch was submitted; only a
    /// mutant uses it.
    fn apply(&self, claim: WriterClaim, batch: &MetadataBatch, claim_was_valid: bool) -> Result<Position> {
        let mut state = self.state();
        if state.batches_to_fail > 0 {
            state.batches_to_fail -= 1;
            return Err(Error::unknown(ErrorKind::Unavailable, "the server can't be reached"));
        }

        let stale = state.claims != claim.fencing_token;
        let lands_late = claim_was_valid && self.has_bug(StoreMutant::LateWritesLand);
        if stale && !self.has_bug(StoreMutant::FencingForgotten) && !lands_late {
            let holder = state.claim.unwrap_or(claim.leadership);
            return Err(Self::fenced_error(&claim.leadership, &holder));
        }

        let position = match state.transaction {
            Some(transaction) => transaction.end,
            None => state.position,
        };
        if position != batch.expected() && !self.has_bug(StoreMutant::ExpectedPositionIgnored) {
            return Err(Error::not_applied(
                ErrorKind::Conflict,
                format!("the store is at {position}, the batch expects {}", batch.expected()),
            ));
        }

        let is_visible = self.advance_transaction(&mut state, batch)?;
        let loses_answer = is_visible && state.answers_to_lose > 0;
        if loses_answer {
            state.answers_to_lose -= 1;
        }
        if loses_answer && self.has_bug(StoreMutant::UnknownLandsLater) {
            state.delayed = Some(DelayedBatch { after: batch.after.clone(), has_barrier_passed: false });
        } else if is_visible || self.has_bug(StoreMutant::TransactionVisibleEarly) {
            state.image = match self.mutant {
                Some(mutant) => mutant.after_batch(&state.image, &batch.after),
                None => batch.after.clone(),
            };
            state.position = batch.end();
        }
        if loses_answer {
            return Err(Error::unknown(ErrorKind::Unavailable, "the answer was lost"));
        }
        Ok(state.position)
    }

    /// Adds a batch to the open transaction, if it belongs to one. Returns whether everything up to its end is visible
    /// now.
    fn advance_transaction(&self, state: &mut MemStoreState, batch: &MetadataBatch) -> Result<bool> {
        let open = state.transaction.take();
        let batches = match open {
            Some(transaction) => transaction.batches + 1,
            None => 1,
        };
        match (batch.txn, open) {
            (TransactionPart::None, None) => Ok(true),
            (TransactionPart::Begin, None) | (TransactionPart::In, Some(_)) => {
                state.transaction = Some(MemTransaction { batches, end: batch.end() });
                Ok(false)
            }
            (TransactionPart::End { batches: declared_batches }, Some(_))
                if declared_batches == batches || self.has_bug(StoreMutant::IncompleteTransactionLands) =>
            {
                Ok(true)
            }
            (TransactionPart::End { batches: declared_batches }, Some(_)) => Err(Error::not_applied(
                ErrorKind::Conflict,
                format!("the transaction has {batches} batches, not {declared_batches}; it is discarded, begin again"),
            )),
            (txn, _) => Err(Error::not_applied(ErrorKind::Invalid, format!("{txn:?} is out of order"))),
        }
    }

    /// What must follow a claim.
    fn choose_follow_up(&self, state: &MemStoreState, expected: &ExpectedContent) -> ClaimFollowUp {
        match expected {
            ExpectedContent::Nothing if self.has_bug(StoreMutant::FirstClaimSyncs) => ClaimFollowUp::FullSync,
            ExpectedContent::Nothing if self.has_bug(StoreMutant::FirstClaimResumes) => ClaimFollowUp::Resume,
            ExpectedContent::Nothing => ClaimFollowUp::Copy,
            ExpectedContent::Log(_) if self.has_bug(StoreMutant::LaterClaimCopies) => ClaimFollowUp::Copy,
            ExpectedContent::Log(_) if state.synced => ClaimFollowUp::Resume,
            ExpectedContent::Log(_) | ExpectedContent::LogOverruling(_) => ClaimFollowUp::FullSync,
        }
    }
}

#[async_trait]
impl StoreProjection for MemStore {
    /// Compares the whole image as one entity.
    async fn compare(&self, image: &MetadataImage, _differences_max: usize) -> Result<StoreComparison> {
        if self.has_bug(StoreMutant::ComparesNothing) {
            return Ok(StoreComparison::default());
        }
        let equal = self.image().same_metadata(image) || self.has_bug(StoreMutant::ComparisonOverlooksDifferences);
        let counts = FamilyCounts { compared: 1, divergent: u64::from(!equal), ..FamilyCounts::default() };
        Ok(StoreComparison { families: [("all".to_owned(), counts)].into(), ..StoreComparison::default() })
    }
}

#[async_trait]
impl MetadataStore for MemStore {
    fn capability(&self) -> StoreCapability {
        self.declared.clone().unwrap_or_else(|| StoreCapability::new("memory").with_batches_in_flight_max(8))
    }

    async fn load(&self, sink: &mut (dyn RecordSink + Send)) -> Result<Position> {
        let (image, position) = {
            let mut state = self.state();
            state.apply_delayed_batch();
            (state.image.clone(), state.position)
        };

        // Metadata that never came from a log has no feature levels and no migration state either.
        let metadata_version = image.features().metadata_version();
        let mut records: VecDeque<_> = image
            .to_records_at(metadata_version.unwrap_or(MetadataVersion::LATEST_PRODUCTION))
            .map_err(|error| Error::not_applied(ErrorKind::Invalid, error.to_string()))?
            .filter(|record| {
                metadata_version.is_some() || !matches!(record.record, MetadataRecord::ZkMigrationState(_))
            })
            .collect();
        if self.has_bug(StoreMutant::LoadStopsEarly) {
            records.pop_back();
        }

        while !records.is_empty() {
            let batch = records.drain(..records.len().min(LOAD_RECORDS_MAX)).collect();
            let accepted = sink.accept(batch).await;
            if !self.has_bug(StoreMutant::SinkErrorSwallowed) {
                accepted?;
            }
        }
        Ok(position)
    }

    async fn read_position(&self) -> Result<Position> {
        let mut state = self.state();
        state.apply_delayed_batch();
        Ok(state.position)
    }

    async fn survey(&self, leadership: &KraftLeadership, expected: &ExpectedContent) -> Result<ClaimSurvey> {
        let survey = {
            let state = self.state();
            if !self.has_bug(StoreMutant::SurveyOverlooksTheHolder) {
                self.check_may_claim(&state, leadership, expected)?;
            }
            ClaimSurvey {
                holds_role: state.claim.is_some(),
                position: state.position,
                next: self.choose_follow_up(&state, expected),
            }
        };
        if self.has_bug(StoreMutant::SurveyClaims) {
            self.claim(leadership, expected).await?;
        }
        Ok(survey)
    }

    async fn claim(&self, leadership: &KraftLeadership, expected: &ExpectedContent) -> Result<ClaimGrant> {
        let mut state = self.state();
        self.check_may_claim(&state, leadership, expected)?;

        let epoch_start = |epoch| expected.extent().and_then(|extent| extent.epoch_start_times.get(&epoch).copied());
        let is_same_epoch = state.claim.is_some_and(|holder| holder.epoch == leadership.epoch);
        let of_earlier_claim = if is_same_epoch { state.claim_epoch_start } else { None };
        state.claim_epoch_start = epoch_start(leadership.epoch).or(of_earlier_claim);

        if state.claim != Some(*leadership) || !self.has_bug(StoreMutant::ReclaimDoesNotFence) {
            state.claims += 1;
        }
        state.claim = Some(*leadership);
        state.transaction = None;

        let next = self.choose_follow_up(&state, expected);
        Ok(ClaimGrant {
            leadership: StoreLeadership { kraft: *leadership, fence: StoreFence::Token(state.claims) },
            position: state.position,
            batch_end: None,
            next,
        })
    }

    async fn open_writer(&self, claimed: ClaimGrant) -> Result<Box<dyn StoreWriter>> {
        let StoreFence::Token(fencing_token) = claimed.leadership.fence else {
            return Err(Error::not_applied(ErrorKind::Invalid, "this claim is of another store"));
        };
        let queue = BatchQueue {
            store: self.clone(),
            claim: WriterClaim { leadership: claimed.leadership.kraft, fencing_token },
            batches: VecDeque::new(),
            failed: false,
        };
        Ok(Box::new(MemWriter { queue: Arc::new(Mutex::new(queue)) }))
    }

    async fn dedicate(&self, log: &str) -> Result<bool> {
        let mut state = self.state();
        let is_allowed = match &state.mirror_of {
            Some(owner) => owner == log,
            None => state.claim.is_none() && state.image.same_metadata(&MetadataImage::empty()),
        };
        if !is_allowed && !self.has_bug(StoreMutant::DedicatedToAnyLog) {
            return Err(Error::not_applied(ErrorKind::Invalid, "the store is neither empty nor a mirror of this log"));
        }
        state.mirror_of = Some(log.to_owned());
        Ok(true)
    }
}

/// A batch in the queue.
struct SubmittedBatch {
    batch: MetadataBatch,
    /// Whether the writer's claim held when the batch was submitted.
    claim_was_valid: bool,
    answer: oneshot::Sender<Result<Position>>,
}

/// Batches that were submitted and not written yet. They are written only when a caller waits for them, as a slow
/// server would do, so that the suite sees what is visible before an answer, and in which order.
struct BatchQueue {
    store: MemStore,
    claim: WriterClaim,
    batches: VecDeque<SubmittedBatch>,
    failed: bool,
}

impl BatchQueue {
    fn write_next(&mut self) {
        let reversed = self.store.has_bug(StoreMutant::OrderReversed);
        let next = if reversed { self.batches.pop_back() } else { self.batches.pop_front() };
        let Some(SubmittedBatch { batch, claim_was_valid, answer }) = next else { return };
        if answer.is_closed() && self.store.has_bug(StoreMutant::DroppedReceiptCancels) {
            return;
        }
        let result = if self.failed && !self.store.has_bug(StoreMutant::HoleAfterFailure) {
            Err(Error::not_applied(ErrorKind::Conflict, "an earlier batch failed, and this one goes with it"))
        } else {
            self.store.apply(self.claim, &batch, claim_was_valid)
        };
        if result.is_err() {
            self.failed = true;
            self.store.state().transaction = None;
        }
        let result = if self.store.has_bug(StoreMutant::FailureAcknowledged) { Ok(batch.end()) } else { result };
        // The receipt may have been dropped.
        let _ = answer.send(result);
    }

    fn write_all(&mut self) {
        while !self.batches.is_empty() {
            self.write_next();
        }
    }
}

struct MemWriter {
    queue: Arc<Mutex<BatchQueue>>,
}

impl MemWriter {
    fn queue(&self) -> MutexGuard<'_, BatchQueue> {
        self.queue.lock()
    }
}

#[async_trait]
impl StoreWriter for MemWriter {
    async fn wait_until_ready(&mut self) -> Result<()> {
        let mut queue = self.queue();
        while queue.batches.len() >= queue.store.capability().batches_in_flight_max {
            queue.write_next();
        }
        Ok(())
    }

    fn submit(&mut self, batch: MetadataBatch) -> WriteReceipt {
        let (sender, receiver) = oneshot::channel();
        let out_of_order = {
            let mut queue = self.queue();
            let claim_was_valid = queue.store.state().claims == queue.claim.fencing_token;
            queue.batches.push_back(SubmittedBatch { batch, claim_was_valid, answer: sender });
            queue.store.has_bug(StoreMutant::ReceiptsOutOfOrder)
        };
        let queue = Arc::clone(&self.queue);
        WriteReceipt::new(async move {
            queue.lock().write_all();
            let answer = receiver.await.unwrap_or_else(|_| {
                Err(Error::unknown(ErrorKind::Unavailable, "the writer was dropped before the answer came"))
            });
            if out_of_order {
                // The answer exists, but becomes visible only at the second poll.
                tokio::task::yield_now().await;
            }
            answer
        })
    }

    async fn barrier(&mut self) -> Result<Position> {
        let mut queue = self.queue();
        if !queue.store.has_bug(StoreMutant::BarrierDoesNotWait) {
            queue.write_all();
        }
        queue.failed = false;
        let mut state = queue.store.state();
        if let Some(batch) = &mut state.delayed {
            batch.has_barrier_passed = true;
        }
        if state.claims != queue.claim.fencing_token && !queue.store.has_bug(StoreMutant::FencingForgotten) {
            let holder = state.claim.unwrap_or(queue.claim.leadership);
            return Err(MemStore::fenced_error(&queue.claim.leadership, &holder));
        }
        Ok(state.position)
    }

    async fn full_sync(&mut self, image: &MetadataImage) -> Result<SyncReport> {
        let position = self.barrier().await?;
        let queue = self.queue();
        let mut state = queue.store.state();
        let equal = state.image.same_metadata(image) && position == image.position();
        let writes = !equal || queue.store.has_bug(StoreMutant::SyncAlwaysWrites);

        let next_producer_id =
            if queue.store.has_bug(StoreMutant::SyncLowersProducerIds) { None } else { state.image.producer_id() };
        state.image = match queue.store.mutant {
            Some(mutant) => mutant.after_sync(&state.image, image),
            None => image.clone(),
        };

        let next_producer_id = next_producer_id.filter(|next| Some(*next) > image.producer_id());
        let mut ahead = Vec::new();
        if let Some(next_producer_id) = next_producer_id {
            let mut delta = MetadataDelta::new(&state.image);
            let record = ProducerIdsRecord { next_producer_id, ..ProducerIdsRecord::default() };
            let invalid = |error: crate::image::ReplayError| Error::not_applied(ErrorKind::Invalid, error.to_string());
            ahead.push(VersionedRecord::new(record, 0));
            delta.replay_all(&ahead).map_err(invalid)?;
            state.image = delta.apply(image.position(), image.timestamp());
        }

        state.synced = ahead.is_empty() || queue.store.has_bug(StoreMutant::SyncAheadIsFinished);
        if state.synced {
            state.position = image.position();
        }
        Ok(SyncReport { compared: 1, written: u64::from(writes), ahead, ..SyncReport::default() })
    }
}

/// A leadership for tests.
pub fn leadership(id: i32, epoch: i32) -> KraftLeadership {
    KraftLeadership { id: NodeId(id), epoch: KRaftLeaderEpoch(epoch) }
}
