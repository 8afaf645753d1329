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
    claim: Option<KraftLeadership>,
    /// When the epoch of the claim began in the claimant's log.
    began: Option<TimestampMs>,
    /// How many claims were made. The latest count is the fencing token.
    claims: u128,
    /// How many of the next batches fail: see [`MemStore::fail_batches`].
    failing: usize,
    answers_lost: usize,
    transaction: Option<MemTransaction>,
    /// For [`StoreMutant::UnknownLandsLater`]: the batch, and whether a barrier was seen since.
    late: Option<(MetadataImage, bool)>,
}

/// An open transaction. Its content is not needed, because the image of its last batch contains all of it.
#[derive(Debug, Clone, Copy)]
struct MemTransaction {
    batches: u32,
    end: Position,
}

impl MemStoreState {
    /// For [`StoreMutant::UnknownLandsLater`]: applies the delayed batch, once a barrier has passed.
    fn land(&mut self) {
        if let Some((image, _)) = self.late.take_if(|(_, behind_barrier)| *behind_barrier) {
            self.position = image.position();
            self.image = image;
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
    pub fn fail_batches(&self, count: usize) {
        self.state().failing = count;
    }

    /// The next `count` batches happen, and the writer gets no answer.
    pub fn lose_answers(&self, count: usize) {
        self.state().answers_lost = count;
    }

    fn state(&self) -> MutexGuard<'_, MemStoreState> {
        self.state.lock()
    }

    fn is(&self, mutant: StoreMutant) -> bool {
        self.mutant == Some(mutant)
    }

    fn fenced(leadership: &KraftLeadership, holder: &KraftLeadership) -> Error {
        Error::not_applied(
            ErrorKind::ControllerFenced,
            format!(
                "node {} with epoch {} can't write: node {} claimed the store with epoch {}",
                leadership.id, leadership.epoch, holder.id, holder.epoch
            ),
        )
    }

    /// Whether this leader may claim the store as it is.
    fn may_claim(&self, state: &MemStoreState, leadership: &KraftLeadership, expected: &ExpectedContent) -> Result<()> {
        if let Some(holder) = state.claim {
            let newer = holder.epoch > leadership.epoch;
            let rival = holder.epoch == leadership.epoch && holder.id != leadership.id;
            let yields_to_newer = newer && !self.is(StoreMutant::OldEpochMayClaim);
            let yields_to_rival = rival && !self.is(StoreMutant::RivalMayClaim);
            if yields_to_newer || yields_to_rival {
                return Err(Self::fenced(leadership, &holder));
            }
        }
        let ahead = match expected.extent() {
            None => state.position > Position::START,
            Some(extent) => {
                state.position.last().is_some_and(|last| extent.epoch_at(last) != Some(state.position.epoch))
            }
        };
        if ahead && !self.is(StoreMutant::AheadOfLogMayClaim) {
            return Err(Error::not_applied(
                ErrorKind::Corrupt,
                format!("the store is at {}, which is not in the log of node {}", state.position, leadership.id),
            ));
        }
        let ours = state.claim.and_then(|holder| expected.extent()?.epoch_start_times.get(&holder.epoch).copied());
        let is_another_copy = state.began.is_some() && ours.is_some() && state.began != ours;
        if is_another_copy && !self.is(StoreMutant::AnotherCopyMayClaim) {
            return Err(Error::not_applied(ErrorKind::Corrupt, "another copy of this log has claimed the store"));
        }
        Ok(())
    }

    /// Writes a batch. `claim` is the writer's leadership and fencing token. `held` tells whether that claim held when
    /// the batch was submitted; only a mutant uses it.
    fn apply(&self, claim: (KraftLeadership, u128), batch: &MetadataBatch, held: bool) -> Result<Position> {
        let mut state = self.state();
        if state.failing > 0 {
            state.failing -= 1;
            return Err(Error::unknown(ErrorKind::Unavailable, "the server can't be reached"));
        }

        let stale = state.claims != claim.1;
        let lands_late = held && self.is(StoreMutant::LateWritesLand);
        if stale && !self.is(StoreMutant::FencingForgotten) && !lands_late {
            let holder = state.claim.unwrap_or(claim.0);
            return Err(Self::fenced(&claim.0, &holder));
        }

        let here = match state.transaction {
            Some(transaction) => transaction.end,
            None => state.position,
        };
        if here != batch.expected() && !self.is(StoreMutant::ExpectedPositionIgnored) {
            return Err(Error::not_applied(
                ErrorKind::Conflict,
                format!("the store is at {here}, the batch expects {}", batch.expected()),
            ));
        }

        let visible = self.advance_transaction(&mut state, batch)?;
        let lost = visible && state.answers_lost > 0;
        if lost {
            state.answers_lost -= 1;
        }
        if lost && self.is(StoreMutant::UnknownLandsLater) {
            state.late = Some((batch.after.clone(), false));
        } else if visible || self.is(StoreMutant::TransactionVisibleEarly) {
            state.image = match self.mutant {
                Some(mutant) => mutant.after_batch(&state.image, &batch.after),
                None => batch.after.clone(),
            };
            state.position = batch.end();
        }
        if lost {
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
            (TransactionPart::End { batches: said }, Some(_))
                if said == batches || self.is(StoreMutant::IncompleteTransactionLands) =>
            {
                Ok(true)
            }
            (TransactionPart::End { batches: said }, Some(_)) => Err(Error::not_applied(
                ErrorKind::Conflict,
                format!("the transaction has {batches} batches, not {said}; it is discarded, begin again"),
            )),
            (txn, _) => Err(Error::not_applied(ErrorKind::Invalid, format!("{txn:?} is out of order"))),
        }
    }

    fn after_claim(&self, state: &MemStoreState, expected: &ExpectedContent) -> ClaimFollowUp {
        match expected {
            ExpectedContent::Nothing if self.is(StoreMutant::FirstClaimSyncs) => ClaimFollowUp::FullSync,
            ExpectedContent::Nothing if self.is(StoreMutant::FirstClaimResumes) => ClaimFollowUp::Resume,
            ExpectedContent::Nothing => ClaimFollowUp::Copy,
            ExpectedContent::Log(_) if self.is(StoreMutant::LaterClaimCopies) => ClaimFollowUp::Copy,
            ExpectedContent::Log(_) if state.synced => ClaimFollowUp::Resume,
            ExpectedContent::Log(_) | ExpectedContent::LogOverruling(_) => ClaimFollowUp::FullSync,
        }
    }
}

#[async_trait]
impl StoreProjection for MemStore {
    /// Compares the whole image as one entity.
    async fn compare(&self, image: &MetadataImage, _differences_max: usize) -> Result<StoreComparison> {
        if self.is(StoreMutant::ComparesNothing) {
            return Ok(StoreComparison::default());
        }
        let equal = self.image().same_metadata(image) || self.is(StoreMutant::ComparisonOverlooksDifferences);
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
            state.land();
            (state.image.clone(), state.position)
        };
        // Metadata that never came from a log has no feature levels and no migration state either.
        let from_log = image.features().metadata_version();
        let mut records: VecDeque<_> = image
            .to_records_at(from_log.unwrap_or(MetadataVersion::LATEST_PRODUCTION))
            .map_err(|error| Error::not_applied(ErrorKind::Invalid, error.to_string()))?
            .filter(|record| from_log.is_some() || !matches!(record.record, MetadataRecord::ZkMigrationState(_)))
            .collect();
        if self.is(StoreMutant::LoadStopsEarly) {
            records.pop_back();
        }
        while !records.is_empty() {
            let batch = records.drain(..records.len().min(LOAD_RECORDS_MAX)).collect();
            let accepted = sink.accept(batch).await;
            if !self.is(StoreMutant::SinkErrorSwallowed) {
                accepted?;
            }
        }
        Ok(position)
    }

    async fn read_position(&self) -> Result<Position> {
        let mut state = self.state();
        state.land();
        Ok(state.position)
    }

    async fn survey(&self, leadership: &KraftLeadership, expected: &ExpectedContent) -> Result<ClaimSurvey> {
        let survey = {
            let state = self.state();
            if !self.is(StoreMutant::SurveyOverlooksTheHolder) {
                self.may_claim(&state, leadership, expected)?;
            }
            ClaimSurvey {
                holds_role: state.claim.is_some(),
                position: state.position,
                next: self.after_claim(&state, expected),
            }
        };
        if self.is(StoreMutant::SurveyClaims) {
            self.claim(leadership, expected).await?;
        }
        Ok(survey)
    }

    async fn claim(&self, leadership: &KraftLeadership, expected: &ExpectedContent) -> Result<ClaimGrant> {
        let mut state = self.state();
        self.may_claim(&state, leadership, expected)?;
        let began = |epoch| expected.extent().and_then(|extent| extent.epoch_start_times.get(&epoch).copied());
        let is_same_epoch = state.claim.is_some_and(|holder| holder.epoch == leadership.epoch);
        let of_earlier_claim = if is_same_epoch { state.began } else { None };
        state.began = began(leadership.epoch).or(of_earlier_claim);
        if state.claim != Some(*leadership) || !self.is(StoreMutant::ReclaimDoesNotFence) {
            state.claims += 1;
        }
        state.claim = Some(*leadership);
        state.transaction = None;
        let next = self.after_claim(&state, expected);
        Ok(ClaimGrant {
            leadership: StoreLeadership { kraft: *leadership, fence: StoreFence::Token(state.claims) },
            position: state.position,
            batch_end: None,
            next,
        })
    }

    async fn open_writer(&self, claimed: ClaimGrant) -> Result<Box<dyn StoreWriter>> {
        let StoreFence::Token(claim) = claimed.leadership.fence else {
            return Err(Error::not_applied(ErrorKind::Invalid, "this claim is of another store"));
        };
        let queue = BatchQueue {
            store: self.clone(),
            claim: (claimed.leadership.kraft, claim),
            batches: VecDeque::new(),
            failed: false,
        };
        Ok(Box::new(MemWriter { queue: Arc::new(Mutex::new(queue)) }))
    }
}

/// A batch in the queue.
struct SubmittedBatch {
    batch: MetadataBatch,
    /// Whether the claim held at the call.
    held: bool,
    answer: oneshot::Sender<Result<Position>>,
}

/// Batches that were submitted and not written yet. They are written only when a caller waits for them, as a slow
/// server would do, so that the suite sees what is visible before an answer, and in which order.
struct BatchQueue {
    store: MemStore,
    claim: (KraftLeadership, u128),
    batches: VecDeque<SubmittedBatch>,
    failed: bool,
}

impl BatchQueue {
    fn write_next(&mut self) {
        let reversed = self.store.is(StoreMutant::OrderReversed);
        let next = if reversed { self.batches.pop_back() } else { self.batches.pop_front() };
        let Some(SubmittedBatch { batch, held, answer }) = next else { return };
        if answer.is_closed() && self.store.is(StoreMutant::DroppedReceiptCancels) {
            return;
        }
        let result = if self.failed && !self.store.is(StoreMutant::HoleAfterFailure) {
            Err(Error::not_applied(ErrorKind::Conflict, "an earlier batch failed, and this one goes with it"))
        } else {
            self.store.apply(self.claim, &batch, held)
        };
        if result.is_err() {
            self.failed = true;
            self.store.state().transaction = None;
        }
        let result = if self.store.is(StoreMutant::FailureAcknowledged) { Ok(batch.end()) } else { result };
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
            let held = queue.store.state().claims == queue.claim.1;
            queue.batches.push_back(SubmittedBatch { batch, held, answer: sender });
            queue.store.is(StoreMutant::ReceiptsOutOfOrder)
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
        if !queue.store.is(StoreMutant::BarrierDoesNotWait) {
            queue.write_all();
        }
        queue.failed = false;
        let mut state = queue.store.state();
        if let Some((_, behind_barrier)) = &mut state.late {
            *behind_barrier = true;
        }
        if state.claims != queue.claim.1 && !queue.store.is(StoreMutant::FencingForgotten) {
            let holder = state.claim.unwrap_or(queue.claim.0);
            return Err(MemStore::fenced(&queue.claim.0, &holder));
        }
        Ok(state.position)
    }

    async fn full_sync(&mut self, image: &MetadataImage) -> Result<SyncReport> {
        let position = self.barrier().await?;
        let queue = self.queue();
        let mut state = queue.store.state();
        let equal = state.image.same_metadata(image) && position == image.position();
        let writes = !equal || queue.store.is(StoreMutant::SyncAlwaysWrites);

        let next_producer_id =
            if queue.store.is(StoreMutant::SyncLowersProducerIds) { None } else { state.image.producer_id() };
        state.image = match queue.store.mutant {
            Some(mutant) => mutant.after_sync(&state.image, image),
            None => image.clone(),
        };

        let next_producer_id = next_producer_id.filter(|next| Some(*next) > image.producer_id());
        let mut ahead = Vec::new();
        if let Some(next_producer_id) = next_producer_id {
            let mut delta = MetadataDelta::new(&state.image);
            let record = ProducerIdsRecord { next_producer_id, ..ProducerIdsRecord::default() };
            let wrong = |error: crate::image::ReplayError| Error::not_applied(ErrorKind::Invalid, error.to_string());
            ahead.push(VersionedRecord::new(record, 0));
            delta.replay_all(&ahead).map_err(wrong)?;
            state.image = delta.apply(image.position(), image.timestamp());
        }

        state.synced = ahead.is_empty() || queue.store.is(StoreMutant::SyncAheadIsFinished);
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
