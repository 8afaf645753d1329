//! A metadata log in memory, for tests of code that uses the port.

use std::sync::Arc;

use async_trait::async_trait;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::watch;

use crate::error::{Error, ErrorKind, Result};
use crate::id::{KRaftLeaderEpoch, NodeId, Offset, Position, TimestampMs};
use crate::image::{ImageLoader, MetadataImage};
use crate::leadership::LogExtent;
use crate::log::{AppendRequest, LeaderAndEpoch, LogBatch, MetadataLog};
use crate::record::{MetadataRecord, VersionedRecord};
use crate::store::{TransactionPart, WriteReceipt};

/// One bug, built into [`MemLog`] on purpose.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
#[doc(hidden)]
pub enum LogMutant {
    /// An append of another epoch is accepted.
    StaleEpochAccepted,
    /// An append lands wherever the log ends.
    ExpectedOffsetIgnored,
    /// Records that no log may contain are accepted.
    RulesForgotten,
    /// Batches of a transaction are shown before its end.
    TransactionShownEarly,
    /// The batches of a transaction are not counted.
    MiscountAccepted,
    /// A transaction that contradicts the log is written as far as it can be replayed.
    HalfATransactionWritten,
    /// A Begin continues the transaction that is open.
    BeginGoesOn,
    /// An open transaction outlives its leader.
    TransactionOutlivesItsLeader,
    /// An epoch is reported to start after its first batch.
    EpochStartsLate,
    /// A read returns everything.
    ReadUnbounded,
    /// A caller that waits for more gets the present end at once.
    CommittedDoesNotWait,
    /// The image is always the newest.
    ImageTooNew,
    /// Held records are removed.
    HeldIsRemoved,
}

impl LogMutant {
    /// All bugs.
    pub const ALL: [Self; 13] = [
        Self::StaleEpochAccepted,
        Self::ExpectedOffsetIgnored,
        Self::RulesForgotten,
        Self::TransactionShownEarly,
        Self::MiscountAccepted,
        Self::HalfATransactionWritten,
        Self::BeginGoesOn,
        Self::TransactionOutlivesItsLeader,
        Self::EpochStartsLate,
        Self::ReadUnbounded,
        Self::CommittedDoesNotWait,
        Self::ImageTooNew,
        Self::HeldIsRemoved,
    ];
}

#[derive(Debug)]
struct MemLogState {
    batches: Vec<LogBatch>,
    /// The image at the end of each batch. This is cheap because images share their content.
    images: Vec<MetadataImage>,
    epochs: Vec<(KRaftLeaderEpoch, Offset)>,
    /// The batches of the open transaction, if there is one.
    open_transaction: Option<Vec<Vec<VersionedRecord>>>,
    /// How many of the next appends lose their answer.
    replies_to_lose: usize,
    /// Nothing before this offset can be read.
    start: Offset,
    fails_reads: bool,
    fails_confirmations: bool,
}

/// A log of one member that elects the given node. Clones are the same log.
#[derive(Debug, Clone)]
pub struct MemLog {
    state: Arc<Mutex<MemLogState>>,
    leader: Arc<watch::Sender<LeaderAndEpoch>>,
    end: Arc<watch::Sender<Offset>>,
    mutant: Option<LogMutant>,
}

impl Default for MemLog {
    fn default() -> Self {
        Self::new()
    }
}

impl MemLog {
    /// An empty log without a leader.
    pub fn new() -> Self {
        let leaderless = LeaderAndEpoch { leader: None, epoch: KRaftLeaderEpoch(0), active: false };
        Self {
            state: Arc::new(Mutex::new(MemLogState {
                batches: Vec::new(),
                images: Vec::new(),
                epochs: Vec::new(),
                open_transaction: None,
                replies_to_lose: 0,
                start: Offset::ZERO,
                fails_reads: false,
                fails_confirmations: false,
            })),
            leader: Arc::new(watch::Sender::new(leaderless)),
            end: Arc::new(watch::Sender::new(Offset::ZERO)),
            mutant: None,
        }
    }

    /// An empty log that has this bug.
    #[doc(hidden)]
    pub fn broken(mutant: LogMutant) -> Self {
        Self { mutant: Some(mutant), ..Self::new() }
    }

    fn has_bug(&self, mutant: LogMutant) -> bool {
        self.mutant == Some(mutant)
    }

    fn state(&self) -> MutexGuard<'_, MemLogState> {
        self.state.lock()
    }

    /// Makes `id` the leader of a new epoch, whose first batch is a control record. An open transaction is discarded.
    pub fn elect(&self, id: NodeId) -> LeaderAndEpoch {
        let epoch = KRaftLeaderEpoch(self.leader.borrow().epoch.0 + 1);
        {
            let mut state = self.state();
            if !self.has_bug(LogMutant::TransactionOutlivesItsLeader) {
                state.open_transaction = None;
            }
            let base = state.end();
            state.epochs.push((epoch, base));
            let image = state.image().with_position(Position { epoch, end_offset: base.plus(1) }, TimestampMs(0));
            state.push(base, base.plus(1), epoch, Arc::new([]), image);
        }
        let leader = LeaderAndEpoch { leader: Some(id), epoch, active: true };
        self.leader.send_replace(leader);
        self.publish();
        leader
    }

    /// A separate log with only the batches up to `end_offset` (exclusive), like an old copy of the data directory. It
    /// has no leader.
    #[doc(hidden)]
    pub fn old_copy(&self, end_offset: Offset) -> Self {
        let copy = Self { mutant: self.mutant, ..Self::new() };
        {
            let original = self.state();
            let mut state = copy.state();
            let kept = original.batches.iter().take_while(|batch| batch.end_offset <= end_offset).count();
            state.batches = original.batches.iter().take(kept).cloned().collect();
            state.images = original.images.iter().take(kept).cloned().collect();
            let end = state.end();
            state.epochs = original.epochs.iter().filter(|(_, start)| *start < end).copied().collect();
            let epoch = match state.epochs.last() {
                Some((epoch, _)) => *epoch,
                None => KRaftLeaderEpoch(0),
            };
            copy.leader.send_replace(LeaderAndEpoch { leader: None, epoch, active: false });
        }
        copy.publish();
        copy
    }

    /// Leaves the log without a leader.
    #[doc(hidden)]
    pub fn resign(&self) {
        self.leader.send_modify(|leader| {
            leader.leader = None;
            leader.active = false;
        });
    }

    /// Loses the answers of the next `count` appends: the append happens, but its receipt reports an unknown outcome.
    #[doc(hidden)]
    pub fn lose_replies(&self, count: usize) {
        self.state().replies_to_lose = count;
    }

    /// Keeps only the present image, as after a snapshot. It ignores any hold on older records.
    #[doc(hidden)]
    pub fn purge(&self) {
        let mut state = self.state();
        state.start = state.end();
    }

    /// Fails every read of batches from now on, as a damaged segment does.
    #[doc(hidden)]
    pub fn fail_reads(&self) {
        self.state().fails_reads = true;
    }

    /// Fails every [`MetadataLog::end`] from now on, as a leader does that has been replaced and does not know it yet.
    #[doc(hidden)]
    pub fn fail_confirmations(&self) {
        self.state().fails_confirmations = true;
    }

    fn publish(&self) {
        let end = self.state().end();
        self.end.send_replace(end);
    }

    fn try_append(&self, append: AppendRequest) -> Result<Position> {
        let leader = *self.leader.borrow();
        let refused = |kind, reason: String| Err(Error::not_applied(kind, reason));
        let is_other_epoch = append.epoch != leader.epoch && !self.has_bug(LogMutant::StaleEpochAccepted);
        if is_other_epoch || !leader.active {
            return refused(
                ErrorKind::ControllerFenced,
                format!("decided under epoch {}, the log is in epoch {}", append.epoch, leader.epoch),
            );
        }

        if !self.has_bug(LogMutant::RulesForgotten) {
            append.check()?;
        }
        for record in &append.records {
            record.encode(&mut Vec::new()).map_err(|error| {
                let message = format!("{} can't be encoded", record.record.name());
                Error::not_applied(ErrorKind::Invalid, message).with_source(error)
            })?;
        }

        let mut state = self.state();
        let end = state.end();
        let misplaced = append.expected.is_some_and(|expected| expected != end);
        if misplaced && !self.has_bug(LogMutant::ExpectedOffsetIgnored) {
            return refused(
                ErrorKind::Conflict,
                format!("the log ends at {end}, expected {}", append.expected.unwrap_or(end)),
            );
        }

        let discarded = || Error::not_applied(ErrorKind::Conflict, "no such transaction is open; begin again");
        let is_outside_transaction = append.txn == TransactionPart::None;
        let batches = match append.txn {
            TransactionPart::None => vec![append.records],
            TransactionPart::Begin | TransactionPart::In if self.has_bug(LogMutant::TransactionShownEarly) => {
                vec![append.records]
            }
            TransactionPart::Begin if self.has_bug(LogMutant::BeginGoesOn) => {
                state.open_transaction.get_or_insert_default().push(append.records);
                return Ok(state.image().position());
            }
            TransactionPart::Begin => {
                state.open_transaction = Some(vec![append.records]);
                return Ok(state.image().position());
            }
            TransactionPart::In => {
                state.open_transaction.as_mut().ok_or_else(discarded)?.push(append.records);
                return Ok(state.image().position());
            }
            TransactionPart::End { batches } => {
                let mut transaction = state.open_transaction.take().ok_or_else(discarded)?;
                transaction.push(append.records);
                if u32::try_from(transaction.len()) != Ok(batches) && !self.has_bug(LogMutant::MiscountAccepted) {
                    return Err(discarded());
                }
                transaction
            }
        };

        let mut loader = ImageLoader::new(state.image());
        let mut written = Vec::new();
        let mut base = end;
        for records in batches {
            let count = i64::try_from(records.len()).unwrap_or(i64::MAX);
            let next = base.plus(count);
            if self.has_bug(LogMutant::HalfATransactionWritten) {
                for (base, next, records, image) in written.drain(..) {
                    state.push(base, next, leader.epoch, Vec::into(records), image);
                }
            }
            loader.replay_batch(base, next, leader.epoch, TimestampMs(next.0), &records).map_err(|error| {
                // A transaction is only replayed at its End, when it is too late to tell which append was wrong.
                let kind = if is_outside_transaction { ErrorKind::Invalid } else { ErrorKind::Conflict };
                Error::not_applied(kind, "a record contradicts the log").with_source(error)
            })?;
            written.push((base, next, records, loader.image().clone()));
            base = next;
        }

        for (base, next, records, image) in written {
            state.push(base, next, leader.epoch, records.into(), image);
        }
        let position = state.image().position();
        drop(state);
        self.publish();
        Ok(position)
    }
}

impl MemLogState {
    fn end(&self) -> Offset {
        match self.batches.last() {
            Some(batch) => batch.end_offset,
            None => Offset::ZERO,
        }
    }

    fn image(&self) -> MetadataImage {
        self.images.last().cloned().unwrap_or_default()
    }

    fn push(
        &mut self,
        base_offset: Offset,
        end_offset: Offset,
        epoch: KRaftLeaderEpoch,
        records: Arc<[VersionedRecord]>,
        image: MetadataImage,
    ) {
        debug_assert!(!records.iter().any(|r| matches!(r.record, MetadataRecord::AbortTransaction(_))));
        self.batches.push(LogBatch { base_offset, end_offset, epoch, timestamp: TimestampMs(end_offset.0), records });
        self.images.push(image);
    }
}

fn dropped_error() -> Error {
    Error::not_applied(ErrorKind::Unavailable, "the log was dropped")
}

#[async_trait]
impl MetadataLog for MemLog {
    async fn wait_for_leadership(&self, known: Option<LeaderAndEpoch>) -> Result<LeaderAndEpoch> {
        let mut watch = self.leader.subscribe();
        let leader = watch.wait_for(|leader| Some(*leader) != known).await.map_err(|_| dropped_error())?;
        Ok(*leader)
    }

    fn append(&self, append: AppendRequest) -> WriteReceipt {
        let result = self.try_append(append);
        let lost = {
            let mut state = self.state();
            let lost = state.replies_to_lose > 0;
            state.replies_to_lose = state.replies_to_lose.saturating_sub(1);
            lost
        };
        if lost {
            return WriteReceipt::ready(Err(Error::unknown(
                ErrorKind::Unavailable,
                "the answer to the append was lost",
            )));
        }
        WriteReceipt::ready(result)
    }

    async fn end(&self) -> Result<Position> {
        let state = self.state();
        if state.fails_confirmations {
            return Err(Error::not_applied(ErrorKind::Unavailable, "the quorum does not confirm this leader"));
        }
        Ok(state.image().position())
    }

    fn extent(&self) -> LogExtent {
        let state = self.state();
        let late = i64::from(self.has_bug(LogMutant::EpochStartsLate));
        let epochs = state.epochs.iter().map(|(epoch, start)| (*epoch, start.plus(late))).collect();
        LogExtent { epochs, end_offset: state.end(), ..LogExtent::default() }
    }

    async fn wait_for_commit(&self, end_offset: Offset) -> Result<Offset> {
        let mut watch = self.end.subscribe();
        if self.has_bug(LogMutant::CommittedDoesNotWait) {
            return Ok(*watch.borrow());
        }
        let end = watch.wait_for(|end| *end > end_offset).await.map_err(|_| dropped_error())?;
        Ok(*end)
    }

    async fn read(&self, from: Offset, records_max: usize) -> Result<Vec<LogBatch>> {
        let state = self.state();
        if state.fails_reads {
            return Err(Error::not_applied(ErrorKind::Corrupt, format!("the batch at offset {from} is damaged")));
        }
        if from < state.start {
            return Err(Error::not_applied(ErrorKind::Conflict, format!("the log starts at offset {}", state.start)));
        }
        let mut records = 0;
        let wanted = state.batches.iter().filter(|batch| batch.base_offset >= from).take_while(|batch| {
            let first = records == 0;
            records += batch.records.len().max(1);
            first || records <= records_max || self.has_bug(LogMutant::ReadUnbounded)
        });
        Ok(wanted.cloned().collect())
    }

    async fn read_image_at_most(&self, end_offset: Offset) -> Result<Option<MetadataImage>> {
        if self.has_bug(LogMutant::ImageTooNew) {
            return Ok(Some(self.image()));
        }
        let state = self.state();
        let image = state.images.iter().rev().find(|image| image.position().end_offset <= end_offset);
        let image = image.cloned().unwrap_or_default();
        if image.position().end_offset < state.start {
            return Ok(None);
        }
        Ok(Some(image))
    }

    fn image(&self) -> MetadataImage {
        self.state().image()
    }

    /// Has nothing to do, because this log never purges records by itself. Only the mutant removes some here.
    fn hold(&self, _end_offset: Offset) {
        if self.has_bug(LogMutant::HeldIsRemoved) {
            let mut state = self.state();
            let last = state.batches.pop();
            let images = state.images.split_off(0);
            state.batches = last.into_iter().collect();
            state.images = images.into_iter().next_back().into_iter().collect();
        }
    }
}
