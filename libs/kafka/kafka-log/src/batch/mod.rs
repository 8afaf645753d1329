//! Kafka's record batches (magic 2), as used in the metadata log and its snapshots.
//!
//! A batch is a header of 61 bytes followed by records. This module accepts two kinds of batches and refuses all
//! others: data batches, which contain [metadata record frames](metadata_core::record), and control batches, which Raft
//! itself writes. It builds them ([`BatchBuilder`]), reads them one by one ([`RecordBatch`]), and reports the place and
//! reason of every flaw ([`BatchFlaw`]).
//!
//! Kafka: `DefaultRecordBatch.java`, `DefaultRecord.java`, and `RecordsIterator.java`, which is stricter than a
//! consumer: one timestamp for all records of a batch, no keys, no headers, no compression.

mod build;
mod flaw;
mod read;

pub use build::{BatchBuilder, BatchFull, BuildError, set_offset_and_epoch};
pub use flaw::{BatchFlaw, FlawReason};
pub use read::{BatchHeader, BatchRecord, BatchRecords, RecordBatch};

/// The positions of the fields in a batch's header, in bytes (`DefaultRecordBatch.java`).
mod position {
    pub(super) const BASE_OFFSET: usize = 0;
    pub(super) const LENGTH: usize = 8;
    pub(super) const EPOCH: usize = 12;
    pub(super) const MAGIC: usize = 16;
    pub(super) const CRC: usize = 17;
    pub(super) const ATTRIBUTES: usize = 21;
    pub(super) const LAST_OFFSET_DELTA: usize = 23;
    pub(super) const BASE_TIMESTAMP: usize = 27;
    pub(super) const MAX_TIMESTAMP: usize = 35;
    pub(super) const PRODUCER_ID: usize = 43;
    pub(super) const RECORD_COUNT: usize = 57;
}

/// The size of a batch's header, in bytes.
pub const HEADER_LEN: usize = 61;

/// Kafka's limit for the size of a batch including its header (`KafkaRaftClient.MAX_BATCH_SIZE_BYTES`, 8 MiB).
pub const BATCH_BYTES_MAX: usize = 8 * 1024 * 1024;

/// Kafka's limit for the number of records in one append (`QuorumController.MAX_RECORDS_PER_BATCH`).
pub const BATCH_RECORDS_MAX: usize = metadata_core::log::RECORDS_PER_BATCH_MAX;

/// The number of bytes before the `partitionLeaderEpoch` field: base offset and length.
const LENGTH_END: usize = 12;
/// The position of the attributes, where the bytes that the checksum covers begin.
const CRC_START: usize = 21;
/// The only format that the metadata log uses.
const MAGIC: u8 = 2;
/// The attribute bit that marks control batches.
const CONTROL_BIT: i16 = 0x20;

#[cfg(test)]
mod tests;
