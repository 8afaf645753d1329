//! The content of proposals to Raft, and the answers of `apply`.

use std::fmt;

use kafka_log::batch::BATCH_BYTES_MAX;
use metadata_core::id::{KRaftLeaderEpoch, Position};
use metadata_core::store::TransactionPart;
use serde::{Deserialize, Serialize};

use crate::codec::ByteBlob;
use crate::map::{MapProposal, MapWriteOutcome};
use crate::watermark::StoredWatermark;

/// The maximum size of the batches that share an entry, in bytes (inclusive).
pub(crate) const GROUP_BYTES_MAX: usize = BATCH_BYTES_MAX;

/// The content of a normal entry of Raft's log. It is stored on disk and sent to other members: see [`crate::codec`]
/// before changing it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum RaftProposal {
    /// The first normal entry of each term, which becomes Kafka's LeaderChange batch. openraft's own blank entry
    /// contains only the term.
    LeaderStart {
        /// The new leader's node id.
        leader: i32,
        /// When it became the leader, according to its own clock.
        time_ms: i64,
        /// Node ids of the voters.
        voters: Vec<i32>,
    },
    /// Batches, each of which is accepted or refused individually.
    Append {
        /// The epoch under which they were decided.
        epoch: i32,
        /// The batches in the order of the calls.
        batches: Vec<ProposedBatch>,
    },
    /// What ZooKeeper has confirmed to the leader.
    Watermark(StoredWatermark),
    /// A write of the map. Release 0.1.0 can't read it.
    Map(MapProposal),
}

/// A summary for openraft's log lines. It shows no records.
impl fmt::Display for RaftProposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::LeaderStart { leader, .. } => write!(f, "the start of leader {leader}"),
            Self::Append { epoch, batches } => write!(f, "{} batches of epoch {epoch}", batches.len()),
            Self::Watermark(watermark) => write!(f, "ZooKeeper's position {}", watermark.end_offset),
            Self::Map(_) => f.write_str("a write of the map"),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ProposedBatch {
    /// The offset at which it must be written (inclusive), if the writer requires one.
    pub(crate) expected: Option<i64>,
    /// The batch's place in a transaction.
    pub(crate) txn: ProposedTxn,
    /// The complete Kafka batch except for its place: `apply` fills in base offset and epoch, which the checksum does
    /// not cover.
    pub(crate) batch: ByteBlob,
}

/// [`TransactionPart`] as it is stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum ProposedTxn {
    None,
    Begin,
    In,
    End { batches: u32 },
}

impl From<TransactionPart> for ProposedTxn {
    fn from(txn: TransactionPart) -> Self {
        match txn {
            TransactionPart::None => Self::None,
            TransactionPart::Begin => Self::Begin,
            TransactionPart::In => Self::In,
            TransactionPart::End { batches } => Self::End { batches },
        }
    }
}

impl From<ProposedTxn> for TransactionPart {
    fn from(txn: ProposedTxn) -> Self {
        match txn {
            ProposedTxn::None => Self::None,
            ProposedTxn::Begin => Self::Begin,
            ProposedTxn::In => Self::In,
            ProposedTxn::End { batches } => Self::End { batches },
        }
    }
}

/// What `apply` did with an entry.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(crate) enum ApplyOutcome {
    /// A blank entry, a membership or a watermark, which adds nothing to the Kafka log.
    #[default]
    Nothing,
    /// The leader's first entry: the log now ends here, and the leader may act.
    Started(StoredPosition),
    /// One answer for each batch of the entry.
    Batches(Vec<Result<StoredPosition, BatchRefusal>>),
    /// The answer to a write of the map.
    Map(MapWriteOutcome),
    /// A write of the map came after the log's final seal, and was refused.
    Ended,
}

/// [`Position`] as it is stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(crate) struct StoredPosition {
    pub(crate) epoch: i32,
    pub(crate) end_offset: i64,
}

impl From<Position> for StoredPosition {
    fn from(position: Position) -> Self {
        Self { epoch: position.epoch.0, end_offset: position.end_offset.0 }
    }
}

impl From<StoredPosition> for Position {
    fn from(stored: StoredPosition) -> Self {
        Self { epoch: KRaftLeaderEpoch(stored.epoch), end_offset: stored.end_offset.into() }
    }
}

/// Why a batch was not written to the log. Every member gets the same answer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub(crate) enum BatchRefusal {
    #[error("the records were created in epoch {decided}, but the log is in epoch {present}")]
    Epoch { decided: i32, present: i32 },
    #[error("the records were expected to start at offset {expected}, but the log ends at {end}")]
    Offset { expected: i64, end: i64 },
    #[error("no transaction is open in this epoch: it was never begun, or was discarded")]
    NoTransaction,
    #[error("the transaction has {received} batches, but its end record says {declared}; all of it was discarded")]
    TransactionIncomplete { received: u32, declared: u32 },
    #[error("the transaction was discarded: {0}")]
    TransactionDiscarded(String),
    #[error("the batch can't be written: {0}")]
    Invalid(String),
}
