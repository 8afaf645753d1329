//! Builds batches.

use metadata_core::codec::{EncodeError, put_varint};
use metadata_core::id::{KRaftLeaderEpoch, Offset, TimestampMs};
use metadata_core::record::ControlRecord;

use super::{BATCH_BYTES_MAX, BATCH_RECORDS_MAX, CONTROL_BIT, CRC_START, HEADER_LEN, LENGTH_END, MAGIC, position};

/// The record does not fit into the batch, which is unchanged.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum BatchFull {
    /// The batch would have more than [`BATCH_RECORDS_MAX`] records.
    #[error("a batch has at most {BATCH_RECORDS_MAX} records")]
    Records,
    /// The batch would have more than [`BATCH_BYTES_MAX`] bytes.
    #[error("a batch has at most {BATCH_BYTES_MAX} bytes, with this record it would have {0}")]
    Bytes(usize),
}

/// Why a record can't be put into a batch.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum BuildError {
    /// The batch has no room for the record.
    #[error(transparent)]
    Full(#[from] BatchFull),
    /// The record can't be encoded.
    #[error(transparent)]
    Encode(#[from] EncodeError),
}

/// Collects records of one kind, data or control, into a batch.
///
/// As in Kafka, all records share one timestamp: the time when the batch was opened. The base offset and epoch are set
/// last, because they are only known when the batch is written to the log ([`set_offset_and_epoch`]).
#[derive(Debug)]
pub struct BatchBuilder {
    bytes: Vec<u8>,
    records: i32,
    attributes: i16,
    timestamp: TimestampMs,
}

impl BatchBuilder {
    /// An empty batch of metadata records, opened at `timestamp`.
    pub fn data(timestamp: TimestampMs) -> Self {
        Self::new(0, timestamp)
    }

    /// An empty batch of control records, opened at `timestamp`.
    pub fn control(timestamp: TimestampMs) -> Self {
        Self::new(CONTROL_BIT, timestamp)
    }

    fn new(attributes: i16, timestamp: TimestampMs) -> Self {
        Self { bytes: vec![0; HEADER_LEN], records: 0, attributes, timestamp }
    }

    /// Adds an encoded metadata record. The builder must be one for data.
    ///
    /// # Errors
    /// The batch is full.
    pub fn push(&mut self, frame: &[u8]) -> Result<(), BatchFull> {
        debug_assert!(self.attributes & CONTROL_BIT == 0, "a data record in a control batch");
        debug_assert!(!frame.is_empty(), "Kafka refuses empty values");
        self.push_record(None, frame)
    }

    /// Adds a control record. The builder must be one for control records.
    ///
    /// # Errors
    /// The batch is full, or the record can't be encoded.
    pub fn push_control(&mut self, record: &ControlRecord) -> Result<(), BuildError> {
        debug_assert!(self.attributes & CONTROL_BIT != 0, "a control record in a data batch");
        let mut key = Vec::new();
        let mut message = Vec::new();
        record.encode(&mut key, &mut message)?;
        Ok(self.push_record(Some(&key), &message)?)
    }

    fn push_record(&mut self, key: Option<&[u8]>, value: &[u8]) -> Result<(), BatchFull> {
        if self.records as usize >= BATCH_RECORDS_MAX {
            return Err(BatchFull::Records);
        }

        let value_len = i32::try_from(value.len()).map_err(|_| BatchFull::Bytes(value.len()))?;
        let key_bytes = match key {
            Some(key) => varint_len(key.len() as i32) + key.len(),
            // A missing key is the length -1, which takes one byte.
            None => 1,
        };
        // Attributes and timestamp delta take a byte each, and so does the number of headers.
        let body_len = 2 + varint_len(self.records) + key_bytes + varint_len(value_len) + value.len() + 1;
        let total_len = self.bytes.len() + varint_len(body_len as i32) + body_len;
        if total_len > BATCH_BYTES_MAX {
            return Err(BatchFull::Bytes(total_len));
        }

        put_varint(&mut self.bytes, body_len as i32);
        // The record's attributes and timestamp delta, followed by its offset delta.
        self.bytes.extend([0, 0]);
        put_varint(&mut self.bytes, self.records);
        match key {
            None => put_varint(&mut self.bytes, -1),
            Some(key) => {
                put_varint(&mut self.bytes, key.len() as i32);
                self.bytes.extend(key);
            }
        }
        put_varint(&mut self.bytes, value_len);
        self.bytes.extend_from_slice(value);
        // No headers.
        self.bytes.push(0);
        self.records += 1;
        Ok(())
    }

    /// The number of records.
    pub fn records(&self) -> usize {
        self.records as usize
    }

    /// Whether it has no records yet. An empty batch must not be written, because Kafka never writes one.
    pub fn is_empty(&self) -> bool {
        self.records == 0
    }

    /// The batch's current size in bytes, including the header.
    pub fn len(&self) -> usize {
        self.bytes.len()
    }

    /// Finishes the batch with this `base_offset` (inclusive) and `epoch`.
    pub fn finish(mut self, base_offset: Offset, epoch: KRaftLeaderEpoch) -> Vec<u8> {
        let length = (self.bytes.len() - LENGTH_END) as i32;
        let mut put = |at: usize, field: &[u8]| {
            if let Some(target) = self.bytes.get_mut(at..at + field.len()) {
                target.copy_from_slice(field);
            }
        };
        put(position::LENGTH, &length.to_be_bytes());
        put(position::MAGIC, &[MAGIC]);
        put(position::ATTRIBUTES, &self.attributes.to_be_bytes());
        put(position::LAST_OFFSET_DELTA, &(self.records - 1).to_be_bytes());
        put(position::BASE_TIMESTAMP, &self.timestamp.0.to_be_bytes());
        put(position::MAX_TIMESTAMP, &self.timestamp.0.to_be_bytes());
        // The batch has no producer, so the producer's id and epoch and the sequence are -1.
        put(position::PRODUCER_ID, &[0xff; 14]);
        put(position::RECORD_COUNT, &self.records.to_be_bytes());

        let crc = crc32c::crc32c(self.bytes.get(CRC_START..).unwrap_or_default());
        if let Some(target) = self.bytes.get_mut(position::CRC..CRC_START) {
            target.copy_from_slice(&crc.to_be_bytes());
        }
        set_offset_and_epoch(&mut self.bytes, base_offset, epoch);
        self.bytes
    }
}

/// Moves a finished batch to another place in the log. Its base offset and epoch are the only fields that the checksum
/// does not cover, so everything else stays as it is.
pub fn set_offset_and_epoch(batch: &mut [u8], base_offset: Offset, epoch: KRaftLeaderEpoch) {
    if let Some(field) = batch.get_mut(position::BASE_OFFSET..position::LENGTH) {
        field.copy_from_slice(&base_offset.0.to_be_bytes());
    }
    if let Some(field) = batch.get_mut(position::EPOCH..position::MAGIC) {
        field.copy_from_slice(&epoch.0.to_be_bytes());
    }
}

/// The number of bytes that [`put_varint`] appends.
fn varint_len(value: i32) -> usize {
    let zigzag = ((value << 1) ^ (value >> 31)) as u32;
    (u32::BITS - zigzag.leading_zeros()).max(1).div_ceil(7) as usize
}
