//! The state machine: it turns entries of Raft's log into the Kafka log and the image. Every member gets the same
//! result.
//!
//! It refuses the following deterministically, without writing anything to the Kafka log:
//!
//! - a batch that was decided under another epoch than its entry's term, or before the term's LeaderStart;
//! - a batch with an expected offset that is not the log's end;
//! - a batch that [`AppendRequest::check`] refuses, or with records that the image can't accept;
//! - a batch of a transaction that is not open, or an End with the wrong number of batches.
//!
//! The batches of a transaction stay in Raft's log until its End. Then either all of them are streamed from Raft's log
//! into the Kafka log and become visible at once, or none ever does. The next Begin, or the first entry of a new term,
//! discards a transaction that is still open.

use std::sync::Arc;

use bytes::BytesMut;
use kafka_log::batch::{BatchBuilder, BatchHeader, RecordBatch, set_offset_and_epoch};
use kafka_log::damage::LogError;
use kafka_log::disk::DiskError;
use kafka_log::snapshot::decode_records;
use kafka_log::writer::SegmentWriter;
use metadata_core::id::{KRaftLeaderEpoch, NodeId, Offset, Position, TimestampMs};
use metadata_core::image::{ImageLoader, MetadataImage};
use metadata_core::leadership::ZkWatermark;
use metadata_core::log::AppendRequest;
use metadata_core::record::{LeaderChangeMessage, LeaderChangeVoter, VersionedRecord};

use super::members::QuorumMembers;
use super::proposal::{ApplyOutcome, BatchRefusal, ProposedBatch, ProposedTxn, RaftProposal};
use super::types::{LogId, QuorumSeal, RaftEntry, RaftPayload, StoredMembership};
use crate::map::file::PersistentMap;
use crate::map::{MapProposal, QuorumMap};
use crate::raftlog::{EntryError, RaftLogTable, StoredLogId};
use crate::sidecar::{PendingTransaction, Sidecar, SnapshotSource, StoredSnapshot};

/// Why an entry could not be applied. This member stops. The entry is committed and will be applied after a restart.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ApplyError {
    #[error(transparent)]
    Disk(#[from] DiskError),
    #[error(transparent)]
    Log(#[from] LogError),
    #[error(transparent)]
    Entry(#[from] EntryError),
    #[error(transparent)]
    Sealed(#[from] crate::sealed_file::ChecksummedFileError),
    #[error("the leader's first entry can't become a batch: {0}")]
    LeaderChange(#[from] kafka_log::batch::BuildError),
    #[error("the leader's first entry is refused: {0}")]
    LeaderStart(BatchRefusal),
}

/// The last leader that had its first entry applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct StartedLeader {
    pub(crate) leader: NodeId,
    pub(crate) epoch: KRaftLeaderEpoch,
}

/// An open transaction, and the image before it.
#[derive(Debug)]
struct OpenTransaction {
    pending: PendingTransaction,
    image: MetadataImage,
}

/// The state as of the last applied entry.
#[derive(Debug)]
pub(crate) struct StateMachine {
    pub(crate) log: SegmentWriter,
    loader: ImageLoader,
    raft_log: Arc<RaftLogTable>,
    applied: Option<LogId>,
    membership: StoredMembership,
    transaction: Option<OpenTransaction>,
    started: Option<StartedLeader>,
    restarted_at: Offset,
    pub(crate) snapshot: Option<StoredSnapshot>,
    /// The offset (inclusive) from which the log is kept for a store that lags behind.
    pub(crate) hold: Option<Offset>,
    pub(crate) watermark: Option<ZkWatermark>,
    pub(crate) map: PersistentMap,
}

/// The state that a snapshot is taken of.
#[derive(Debug)]
pub(crate) struct SnapshotBase {
    pub(crate) base: SnapshotSource,
    pub(crate) image: MetadataImage,
}

/// The images that belong to a sidecar.
#[derive(Debug)]
pub(crate) struct SidecarImages {
    /// The image at the end of the Kafka log.
    pub(crate) end: MetadataImage,
    /// The image before the open transaction; unused if none is open.
    pub(crate) before: MetadataImage,
}

impl StateMachine {
    /// The state that `sidecar` describes, with its log, images and map.
    pub(crate) fn new(
        sidecar: Sidecar,
        log: SegmentWriter,
        images: SidecarImages,
        map: PersistentMap,
        raft_log: Arc<RaftLogTable>,
    ) -> Self {
        Self {
            log,
            loader: ImageLoader::new(images.end),
            raft_log,
            applied: sidecar.applied.map(Into::into),
            membership: sidecar.membership.into(),
            transaction: sidecar.transaction.map(|pending| OpenTransaction { pending, image: images.before }),
            started: None,
            restarted_at: Offset(sidecar.restarted_at),
            snapshot: sidecar.snapshot,
            hold: sidecar.hold.map(Offset),
            watermark: sidecar.watermark.map(Into::into),
            map,
        }
    }

    pub(crate) fn image(&self) -> &MetadataImage {
        self.loader.image()
    }

    pub(crate) fn applied(&self) -> Option<LogId> {
        self.applied
    }

    pub(crate) fn membership(&self) -> &StoredMembership {
        &self.membership
    }

    pub(crate) fn started(&self) -> Option<StartedLeader> {
        self.started
    }

    /// Describes the current content of the Kafka log's files. The log must be synced and the map saved first.
    pub(crate) fn sidecar(&self) -> Sidecar {
        Sidecar {
            applied: self.applied.map(Into::into),
            membership: (&self.membership).into(),
            end_offset: self.log.end().0,
            epochs: self.log.epochs().as_slice().iter().map(|(epoch, start)| (epoch.0, start.0)).collect(),
            restarted_at: self.restarted_at.0,
            transaction: self.transaction.as_ref().map(|transaction| transaction.pending.clone()),
            snapshot: self.snapshot.clone(),
            hold: self.hold.map(|hold| hold.0),
            watermark: self.watermark.map(Into::into),
            map: self.map.end(),
        }
    }

    /// How many bytes of Raft's log were applied since the newest snapshot.
    pub(crate) fn bytes_since_snapshot(&self) -> u64 {
        let covered = self.snapshot.as_ref().and_then(|snapshot| snapshot.base.applied);
        let start = covered.map_or(0, |covered| covered.index + 1);
        self.raft_log.bytes(start, self.applied.map_or(0, |applied| applied.index + 1))
    }

    /// The state for a snapshot taken now: the current one, or the one before an open transaction.
    pub(crate) fn snapshot_base(&self) -> SnapshotBase {
        match &self.transaction {
            Some(open) => SnapshotBase { base: open.pending.before.clone(), image: open.image.clone() },
            None => SnapshotBase { base: self.base(), image: self.image().clone() },
        }
    }

    fn base(&self) -> SnapshotSource {
        SnapshotSource {
            applied: self.applied.map(Into::into),
            membership: (&self.membership).into(),
            position: self.image().position().into(),
            watermark: self.watermark.map(Into::into),
        }
    }

    /// Replaces everything by the state of a received snapshot. The log still has its old files: write the sidecar,
    /// then call [`SegmentWriter::remove_replaced`].
    pub(crate) fn install(&mut self, snapshot: StoredSnapshot, image: MetadataImage, map: QuorumMap) {
        self.map.replace(map);
        self.log.restart_at(image.position());
        self.restarted_at = image.position().end_offset;
        self.applied = snapshot.base.applied.map(Into::into);
        self.membership = snapshot.base.membership.clone().into();
        self.watermark = snapshot.base.watermark.map(Into::into);
        self.loader = ImageLoader::new(image);
        self.transaction = None;
        self.snapshot = Some(snapshot);
    }

    /// Applies the next entry.
    ///
    /// # Errors
    /// The Kafka log can't be written, or Raft's log can't be read. The part of the entry that was written is not
    /// announced, and is cut at the next open.
    pub(crate) fn apply(&mut self, entry: RaftEntry) -> Result<ApplyOutcome, ApplyError> {
        let term = entry.log_id.leader_id.term;
        if self.transaction.as_ref().is_some_and(|open| open.pending.begin.term != term) {
            tracing::info!(term, "the open transaction is discarded: a new term begins");
            self.transaction = None;
        }

        let answer = match &entry.payload {
            RaftPayload::Blank => ApplyOutcome::Nothing,
            RaftPayload::Membership(membership) => {
                self.membership = StoredMembership::new(Some(entry.log_id), membership.clone());
                ApplyOutcome::Nothing
            }
            RaftPayload::Normal(RaftProposal::LeaderStart { leader, time_ms, voters }) => {
                self.start_epoch(epoch_of(term), NodeId(*leader), TimestampMs(*time_ms), voters)?
            }
            RaftPayload::Normal(RaftProposal::Append { epoch, batches }) => {
                let mut answers = Vec::with_capacity(batches.len());
                for (number, batch) in batches.iter().enumerate() {
                    let answer = self.apply_batch(entry.log_id, *epoch, number, batch)?;
                    answers.push(answer.map(Into::into));
                }
                ApplyOutcome::Batches(answers)
            }
            RaftPayload::Normal(RaftProposal::Watermark(watermark)) => {
                ZkWatermark::from(*watermark).raise(&mut self.watermark);
                ApplyOutcome::Nothing
            }
            RaftPayload::Normal(RaftProposal::Map(proposal)) => self.write_map(entry.log_id.index, proposal),
        };
        self.applied = Some(entry.log_id);
        Ok(answer)
    }

    /// The leader checks the seal too, but a write may be on its way while the log is sealed.
    fn write_map(&mut self, index: u64, proposal: &MapProposal) -> ApplyOutcome {
        if QuorumMembers::from(self.membership.membership()).seal().is_some_and(QuorumSeal::is_final) {
            return ApplyOutcome::Ended;
        }
        match self.map.current.apply(index, proposal) {
            Some(outcome) => ApplyOutcome::Map(outcome),
            None => ApplyOutcome::Nothing,
        }
    }

    /// Writes Kafka's LeaderChange batch, the first one of the epoch.
    fn start_epoch(
        &mut self,
        epoch: KRaftLeaderEpoch,
        leader: NodeId,
        time: TimestampMs,
        voters: &[i32],
    ) -> Result<ApplyOutcome, ApplyError> {
        let voter = |id: &i32| LeaderChangeVoter { voter_id: NodeId(*id), ..Default::default() };
        let message = LeaderChangeMessage {
            leader_id: leader,
            voters: voters.iter().map(voter).collect(),
            // openraft does not reveal the other votes, and the field is never read.
            granting_voters: vec![voter(&leader.0)],
            ..Default::default()
        };
        let mut builder = BatchBuilder::control(time);
        builder.push_control(&message.into())?;
        let bytes = builder.finish(self.log.end(), epoch);
        // A batch without records can't be refused.
        let header = self.write(&bytes, &[])?.map_err(ApplyError::LeaderStart)?;
        self.started = Some(StartedLeader { leader, epoch });
        Ok(ApplyOutcome::Started(end_of(&header).into()))
    }

    /// Whether the leader of `term` has started: the last batch has its epoch, and an epoch's first batch is its
    /// LeaderChange. After a snapshot was received that batch is not in the log, so the image is checked.
    fn has_started(&self, term: u64) -> bool {
        self.image().position().epoch == epoch_of(term)
    }

    /// Applies the batch at index `number` of the entry `log_id`. The inner error is a refusal, which every member
    /// arrives at alike. The outer error stops this member.
    fn apply_batch(
        &mut self,
        log_id: LogId,
        proposed_epoch: i32,
        number: usize,
        proposed: &ProposedBatch,
    ) -> Result<Result<Position, BatchRefusal>, ApplyError> {
        let term = log_id.leader_id.term;
        if i64::from(proposed_epoch) != i64::try_from(term).unwrap_or(i64::MAX) || !self.has_started(term) {
            let present = self.image().position().epoch.0;
            return Ok(Err(BatchRefusal::Epoch { decided: proposed_epoch, present }));
        }

        let records = match decode_and_validate(epoch_of(term), proposed) {
            Ok(records) => records,
            Err(refusal) => return Ok(Err(refusal)),
        };
        let end = self.log.end().0;
        if let Some(expected) = proposed.expected.filter(|expected| *expected != end) {
            return Ok(Err(BatchRefusal::Offset { expected, end }));
        }

        match proposed.txn {
            ProposedTxn::None => {
                let bytes = self.with_offset_and_epoch(proposed, epoch_of(term));
                Ok(self.write(&bytes, &records)?.map(|header| end_of(&header)))
            }
            ProposedTxn::Begin => Ok(self.begin_transaction(log_id, number)),
            ProposedTxn::In => {
                let Some(open) = &mut self.transaction else { return Ok(Err(BatchRefusal::NoTransaction)) };
                open.pending.batches = open.pending.batches.saturating_add(1);
                Ok(Ok(self.image().position()))
            }
            ProposedTxn::End { batches } => self.end_transaction(log_id, number, batches),
        }
    }

    fn begin_transaction(&mut self, log_id: LogId, number: usize) -> Result<Position, BatchRefusal> {
        if number != 0 {
            return Err(BatchRefusal::Invalid("a Begin must be the first batch of its entry".to_owned()));
        }
        if self.transaction.is_some() {
            tracing::info!("the open transaction is discarded: another begins");
        }
        let before = self.base();
        let image = self.image().clone();
        let position = image.position();
        let pending = PendingTransaction { begin: log_id.into(), batches: 1, before };
        self.transaction = Some(OpenTransaction { pending, image });
        Ok(position)
    }

    /// Writes the open transaction to the Kafka log, or discards all of it. `declared` is the number of batches that
    /// its End states.
    fn end_transaction(
        &mut self,
        log_id: LogId,
        number: usize,
        declared: u32,
    ) -> Result<Result<Position, BatchRefusal>, ApplyError> {
        let Some(open) = self.transaction.take() else { return Ok(Err(BatchRefusal::NoTransaction)) };
        let received = open.pending.batches.saturating_add(1);
        if received != declared {
            return Ok(Err(BatchRefusal::TransactionIncomplete { received, declared }));
        }

        let mark = self.log.mark();
        let before = self.loader.clone();
        let written = self.write_transaction(open.pending.begin, log_id.index, number, declared)?;
        if let Err(refusal) = &written {
            tracing::warn!(%refusal, "the transaction is discarded");
            self.log.cut_back(mark)?;
            self.loader = before;
        }
        Ok(written)
    }

    /// Streams a transaction from Raft's log into the Kafka log. It keeps one entry in memory at a time.
    fn write_transaction(
        &mut self,
        begin: StoredLogId,
        end_index: u64,
        end_number: usize,
        expected_batches: u32,
    ) -> Result<Result<Position, BatchRefusal>, ApplyError> {
        let discarded = |reason: String| Ok(Err(BatchRefusal::TransactionDiscarded(reason)));
        let mut written = 0u32;
        for index in begin.index..=end_index {
            let entry = self.raft_log.read(index)?;
            let RaftPayload::Normal(RaftProposal::Append { epoch, batches }) = &entry.payload else { continue };
            if i64::from(*epoch) != i64::try_from(begin.term).unwrap_or(i64::MAX) {
                continue;
            }
            for (number, proposed) in batches.iter().enumerate() {
                // These are the same batches that were counted when they arrived: all valid batches of the transaction,
                // with the Begin that opened it and the End that is being applied.
                let belongs = match proposed.txn {
                    ProposedTxn::None => false,
                    ProposedTxn::Begin => index == begin.index && number == 0,
                    ProposedTxn::In => index < end_index || number < end_number,
                    ProposedTxn::End { .. } => index == end_index && number == end_number,
                };
                if !belongs {
                    continue;
                }
                let Ok(records) = decode_and_validate(epoch_of(begin.term), proposed) else { continue };
                let bytes = self.with_offset_and_epoch(proposed, epoch_of(begin.term));
                if let Err(refusal) = self.write(&bytes, &records)? {
                    return discarded(refusal.to_string());
                }
                written += 1;
            }
        }
        if written != expected_batches {
            return discarded(format!("{written} batches were found of the {expected_batches} that were counted"));
        }
        Ok(Ok(self.image().position()))
    }

    /// The batch's bytes, with base offset and epoch for the log's end.
    fn with_offset_and_epoch(&self, proposed: &ProposedBatch, epoch: KRaftLeaderEpoch) -> BytesMut {
        let mut bytes = BytesMut::from(&proposed.batch.0[..]);
        set_offset_and_epoch(&mut bytes, self.log.end(), epoch);
        bytes
    }

    /// Appends a batch that has its offset and epoch to the log, if the image accepts its records.
    fn write(
        &mut self,
        bytes: &[u8],
        records: &[VersionedRecord],
    ) -> Result<Result<BatchHeader, BatchRefusal>, ApplyError> {
        let header = match BatchHeader::parse(bytes) {
            Ok(header) => header,
            Err(flaw) => return Ok(Err(BatchRefusal::Invalid(flaw.to_string()))),
        };
        let before = self.loader.clone();
        let base = header.base_offset;
        let end = header.end_offset();
        if let Err(error) = self.loader.replay_batch(base, end, header.epoch, header.timestamp, records) {
            self.loader = before;
            return Ok(Err(BatchRefusal::Invalid(error.to_string())));
        }
        self.log.append(&header, bytes)?;
        Ok(Ok(header))
    }
}

/// The records of a batch if it is allowed in the log: it must be valid, contain readable metadata records, and be an
/// allowed append.
fn decode_and_validate(
    epoch: KRaftLeaderEpoch,
    proposed: &ProposedBatch,
) -> Result<Vec<VersionedRecord>, BatchRefusal> {
    let batch = RecordBatch::parse(&proposed.batch.0).map_err(|flaw| BatchRefusal::Invalid(flaw.to_string()))?;
    if batch.header().control {
        return Err(BatchRefusal::Invalid("control records are Raft's own".to_owned()));
    }
    if batch.header().size != proposed.batch.0.len() {
        return Err(BatchRefusal::Invalid("bytes follow the batch".to_owned()));
    }
    let records = decode_records(&batch).map_err(|error| BatchRefusal::Invalid(error.to_string()))?;
    let append = AppendRequest { epoch, expected: proposed.expected.map(Offset), txn: proposed.txn.into(), records };
    append.check().map_err(|error| BatchRefusal::Invalid(error.to_string()))?;
    Ok(append.records)
}

fn end_of(header: &BatchHeader) -> Position {
    Position { epoch: header.epoch, end_offset: header.end_offset() }
}

/// Kafka's epoch for a term. Kafka uses 31 bits, so it would take two billion elections to exhaust them.
pub(crate) fn epoch_of(term: u64) -> KRaftLeaderEpoch {
    KRaftLeaderEpoch(i32::try_from(term).unwrap_or(i32::MAX))
}
