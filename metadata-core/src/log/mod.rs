//! The port to a metadata log: [`MetadataLog`]. `store-kraft` implements it over openraft; a controller with its own
//! consensus can implement it over that.

use std::sync::Arc;

use async_trait::async_trait;

use crate::error::Result;
use crate::id::{KRaftLeaderEpoch, NodeId, Offset, Position, TimestampMs};
use crate::image::MetadataImage;
use crate::leadership::LogExtent;
use crate::record::VersionedRecord;
use crate::store::{TransactionPart, WriteReceipt};

mod chunker;
mod credentials;
mod observed;
mod rules;

pub use chunker::AppendChunker;
pub use credentials::{in_transaction, isolate_credentials};
pub use observed::{FetchOutcome, FollowerEnd, ObservedLog, SnapshotId, SnapshotPiece, VoterState};

/// The leader, as far as this member knows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct LeaderAndEpoch {
    /// The leader, if one is known.
    pub leader: Option<NodeId>,
    /// The epoch, which never decreases.
    pub epoch: KRaftLeaderEpoch,
    /// This member leads and has applied the first entry of the epoch: it may act.
    pub active: bool,
}

/// Records to append as one batch. [`AppendRequest::check`] checks the rules for it.
#[derive(Debug, Clone)]
pub struct AppendRequest {
    /// The epoch that the records were decided under. In any other the append is refused.
    pub epoch: KRaftLeaderEpoch,
    /// The offset that the first record must get. It is required outside a transaction. The records of a transaction
    /// get their offsets at its End, so it is optional with the End, and must be `None` with the Begin and the batches
    /// in between.
    pub expected: Option<Offset>,
    /// The position within a transaction.
    pub txn: TransactionPart,
    /// At least one and at most [`RECORDS_PER_BATCH_MAX`] records.
    pub records: Vec<VersionedRecord>,
}

/// The name of the log's topic in Kafka; its only partition is 0.
#[doc(hidden)]
pub const METADATA_TOPIC: &str = "__cluster_metadata";

/// Kafka's limit for one append (`QuorumController.MAX_RECORDS_PER_BATCH`), inclusive.
pub const RECORDS_PER_BATCH_MAX: usize = 10_000;

/// A committed batch, as read.
#[derive(Debug, Clone)]
pub struct LogBatch {
    /// Offset of the first record (inclusive).
    pub base_offset: Offset,
    /// Offset after the last record (exclusive). Control records count.
    pub end_offset: Offset,
    /// The epoch it was written in.
    pub epoch: KRaftLeaderEpoch,
    /// When the leader opened it.
    pub timestamp: TimestampMs,
    /// The metadata records; empty for a batch of control records.
    pub records: Arc<[VersionedRecord]>,
}

impl LogBatch {
    /// The log's position after this batch.
    pub fn end(&self) -> Position {
        Position { epoch: self.epoch, end_offset: self.end_offset }
    }
}

/// A metadata log, replicated or not: it orders records and elects a leader.
///
/// Only committed records are ever visible: a transaction as a whole once it has ended, an aborted one never.
#[async_trait]
pub trait MetadataLog: Send + Sync {
    /// Waits until the leader or epoch differs from `known`, and returns it; `None` returns at once. Intermediate
    /// leaders may be skipped, the newest never.
    ///
    /// # Errors
    /// `Unavailable` or `Corrupt`: the log was stopped.
    async fn wait_for_leadership(&self, known: Option<LeaderAndEpoch>) -> Result<LeaderAndEpoch>;

    /// Appends one batch, atomically. Deliberately not async: the order in the log is the order of the calls.
    ///
    /// The receipt resolves when the batch is durable on a majority and applied here; its position is the end of the
    /// batch. For `Begin` and `In` the position is the log's end, which they do not move.
    ///
    /// At most one transaction is open. A `Begin` discards one that is still open, and so does the next leader, so a
    /// transaction whose appends failed can simply be begun again. An `End` closes it in any case: all of it is
    /// written, or it is discarded.
    ///
    /// # Errors
    /// Returned by the receipt. Not applied: `ControllerFenced` (another epoch), `Conflict` (another end offset, no
    /// open transaction, or a transaction that was discarded because it was miscounted or contradicts the log),
    /// `Invalid` (refused by [`AppendRequest::check`], or a record that can't be encoded or contradicts the log). Unknown:
    /// `Unavailable` (leadership lost or log stopped before the answer).
    fn append(&self, append: AppendRequest) -> WriteReceipt;

    /// The end of the committed log, linearizable when this member leads. It waits until the outcome of every earlier
    /// append is decided, so it serves as a barrier.
    ///
    /// # Errors
    /// `Unavailable`, if the leader can't confirm that it still leads.
    async fn end(&self) -> Result<Position>;

    /// The epochs and the end, as of now on this member.
    fn extent(&self) -> LogExtent;

    /// Waits until the committed end is past `end_offset` (exclusive end that the caller has seen), and returns it.
    ///
    /// # Errors
    /// `Unavailable` or `Corrupt`: the log was stopped.
    async fn wait_for_commit(&self, end_offset: Offset) -> Result<Offset>;

    /// Reads committed batches starting at `from` (inclusive; must be a batch boundary): at least one if there is one,
    /// and no more once `records_max` records are reached. Empty at the end of the log.
    ///
    /// # Errors
    /// `Conflict`: `from` is below the log's start; begin at [`Self::read_image_at_most`]. `Corrupt`: damage, with the place.
    async fn read(&self, from: Offset, records_max: usize) -> Result<Vec<LogBatch>>;

    /// The newest available image whose position is at most `end_offset` (exclusive end), to replay from: a snapshot, a
    /// cached image, or the empty image. `None` if the log starts later and no snapshot is old enough.
    ///
    /// # Errors
    /// `Corrupt`: a snapshot is damaged, with the place.
    async fn read_image_at_most(&self, end_offset: Offset) -> Result<Option<MetadataImage>>;

    /// The image at the committed end, as applied by this member.
    fn image(&self) -> MetadataImage;

    /// Prevents records from `end_offset` on, and an image at or below it, from being purged; a later call replaces it.
    /// A persistent log keeps the hold across restarts, because the holder may come back later than the log.
    fn hold(&self, end_offset: Offset);

    /// Gives up the leadership of `epoch`, so that another member takes over: for a leader that can't do its work.
    /// Returns at once; the loss of the leadership is reported like any other. Does nothing if this member does not
    /// lead in that epoch, or if there is no other member. Kafka: `RaftClient.resign`.
    fn resign(&self, epoch: KRaftLeaderEpoch) {
        let _ = epoch;
    }
}
