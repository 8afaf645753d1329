//! Reads batches from untrusted bytes.

use metadata_core::codec::SliceReader;
use metadata_core::id::{KRaftLeaderEpoch, Offset, TimestampMs};
use metadata_core::record::{ControlRecord, DecodeError};

use super::flaw::{BatchFlaw, FlawReason};
use super::{BATCH_BYTES_MAX, CONTROL_BIT, CRC_START, HEADER_LEN, LENGTH_END, MAGIC, position};

/// The size of the smallest record: one byte each for length, attributes, both deltas, key length, value length, value
/// and headers.
const RECORD_BYTES_MIN: usize = 8;

/// The first 61 bytes of a batch, without the fields that are not needed here.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BatchHeader {
    /// Offset of the first record (inclusive).
    pub base_offset: Offset,
    /// The size of the batch in bytes, including this header.
    pub size: usize,
    /// Epoch of the leader that wrote it.
    pub epoch: KRaftLeaderEpoch,
    /// The checksum of everything from the attributes on.
    pub crc: u32,
    /// When the batch was opened, which is the timestamp of all its records.
    pub timestamp: TimestampMs,
    /// Whether its records are control records.
    pub control: bool,
    /// The number of records, at least one.
    pub records: u32,
}

impl BatchHeader {
    /// Offset after the last record (exclusive).
    pub fn end_offset(&self) -> Offset {
        self.base_offset.plus(i64::from(self.records))
    }

    /// Parses the header at the start of `bytes`. It does not verify the checksum; [`RecordBatch::parse`] does.
    ///
    /// # Errors
    /// `Truncated` if there are fewer than 61 bytes, otherwise the first field with an impossible value.
    pub fn parse(bytes: &[u8]) -> Result<Self, BatchFlaw> {
        let header = bytes.first_chunk::<HEADER_LEN>().ok_or(BatchFlaw {
            at: bytes.len() as u64,
            reason: FlawReason::Truncated { needed: HEADER_LEN as u64, have: bytes.len() as u64 },
        })?;
        let size = batch_size(header)?;
        let flaw = |at: usize, reason| Err(BatchFlaw { at: at as u64, reason });
        let magic = u8::from_be_bytes(field(header, position::MAGIC));
        if magic != MAGIC {
            return flaw(position::MAGIC, FlawReason::Magic(magic));
        }

        let field_flaw = |at, name, value, rule| flaw(at, FlawReason::Field { field: name, value, rule });
        let base_offset = i64::from_be_bytes(field(header, position::BASE_OFFSET));
        let epoch = i32::from_be_bytes(field(header, position::EPOCH));
        let attributes = i16::from_be_bytes(field(header, position::ATTRIBUTES));
        let last_offset_delta = i32::from_be_bytes(field(header, position::LAST_OFFSET_DELTA));
        let count = i32::from_be_bytes(field(header, position::RECORD_COUNT));

        if base_offset < 0 {
            return field_flaw(position::BASE_OFFSET, "baseOffset", base_offset, "offsets start at 0");
        }
        if epoch < 0 {
            return field_flaw(position::EPOCH, "partitionLeaderEpoch", i64::from(epoch), "epochs start at 0");
        }
        if attributes & !CONTROL_BIT != 0 {
            return field_flaw(
                position::ATTRIBUTES,
                "attributes",
                i64::from(attributes),
                "only the control bit may be set",
            );
        }
        // The maximum number of records is a rule for writers only: another writer may combine several appends into one
        // batch.
        if count < 1 || count as usize > (size - HEADER_LEN) / RECORD_BYTES_MIN {
            let rule = "a batch has at least one record, and at least 8 bytes for each";
            return field_flaw(position::RECORD_COUNT, "record count", i64::from(count), rule);
        }
        if last_offset_delta != count - 1 {
            let rule = "it must be one less than the record count";
            return field_flaw(position::LAST_OFFSET_DELTA, "lastOffsetDelta", i64::from(last_offset_delta), rule);
        }
        if base_offset.checked_add(i64::from(count)).is_none() {
            let rule = "the batch would end past the largest offset";
            return field_flaw(position::BASE_OFFSET, "baseOffset", base_offset, rule);
        }

        Ok(Self {
            base_offset: Offset(base_offset),
            size,
            epoch: KRaftLeaderEpoch(epoch),
            crc: u32::from_be_bytes(field(header, position::CRC)),
            timestamp: TimestampMs(i64::from_be_bytes(field(header, position::BASE_TIMESTAMP))),
            control: attributes & CONTROL_BIT != 0,
            records: count as u32,
        })
    }
}

/// The size in bytes of the batch that starts with `header`, including the header.
fn batch_size(header: &[u8; HEADER_LEN]) -> Result<usize, BatchFlaw> {
    let length = i32::from_be_bytes(field(header, position::LENGTH));
    let min = HEADER_LEN - LENGTH_END;
    let max = BATCH_BYTES_MAX - LENGTH_END;
    match usize::try_from(length) {
        Ok(bytes) if (min..=max).contains(&bytes) => Ok(bytes + LENGTH_END),
        _ => Err(BatchFlaw { at: position::LENGTH as u64, reason: FlawReason::Length { length, min, max } }),
    }
}

/// The field at `at`. Callers only pass constants that lie within the header.
fn field<const N: usize>(header: &[u8; HEADER_LEN], at: usize) -> [u8; N] {
    let mut out = [0; N];
    for (target, byte) in out.iter_mut().zip(header.iter().skip(at)) {
        *target = *byte;
    }
    out
}

/// A batch with a verified checksum and verified records.
#[derive(Debug, Clone, Copy)]
pub struct RecordBatch<'a> {
    header: BatchHeader,
    bytes: &'a [u8],
}

impl<'a> RecordBatch<'a> {
    /// Parses the batch at the start of `bytes`, and verifies its checksum and each record's envelope. The values of
    /// the records are not checked.
    ///
    /// # Errors
    /// The first flaw. `Truncated` means that `bytes` ends within the batch.
    pub fn parse(bytes: &'a [u8]) -> Result<Self, BatchFlaw> {
        let header = BatchHeader::parse(bytes)?;
        let truncated = FlawReason::Truncated { needed: header.size as u64, have: bytes.len() as u64 };
        let bytes = bytes.get(..header.size).ok_or(BatchFlaw { at: bytes.len() as u64, reason: truncated })?;
        let computed = crc32c::crc32c(bytes.get(CRC_START..).unwrap_or_default());
        if computed != header.crc {
            return Err(BatchFlaw {
                at: position::CRC as u64,
                reason: FlawReason::Crc { stored: header.crc, computed },
            });
        }

        let batch = Self { header, bytes };
        let mut records = batch.records();
        for record in &mut records {
            record?;
        }
        match records.rest.len() as u64 {
            0 => Ok(batch),
            count => Err(BatchFlaw { at: header.size as u64 - count, reason: FlawReason::Trailing { count } }),
        }
    }

    /// The batch's header.
    pub fn header(&self) -> &BatchHeader {
        &self.header
    }

    /// All bytes of the batch, header included.
    pub fn bytes(&self) -> &'a [u8] {
        self.bytes
    }

    /// The records, in order. None of them is an error, because the batch has been verified.
    pub fn records(&self) -> BatchRecords<'a> {
        let rest = self.bytes.get(HEADER_LEN..).unwrap_or_default();
        BatchRecords { header: self.header, total: self.bytes.len(), rest, index: 0 }
    }
}

/// A record of a batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BatchRecord<'a> {
    /// The record's offset.
    pub offset: Offset,
    /// The key of a control record, or `None` for a metadata record.
    pub key: Option<&'a [u8]>,
    /// The metadata record's frame, or the control record's message. Never empty.
    pub value: &'a [u8],
}

impl BatchRecord<'_> {
    /// The control record, or `None` for a metadata record.
    ///
    /// # Errors
    /// The message or its key is malformed, or the type is unknown.
    pub fn control(&self) -> Option<Result<ControlRecord, DecodeError>> {
        self.key.map(|key| ControlRecord::decode(key, self.value))
    }
}

/// The records of a batch, in order. It ends after the first error.
#[derive(Debug, Clone)]
pub struct BatchRecords<'a> {
    header: BatchHeader,
    total: usize,
    rest: &'a [u8],
    index: u32,
}

impl<'a> BatchRecords<'a> {
    fn read_record(&mut self) -> Result<BatchRecord<'a>, &'static str> {
        let mut input = SliceReader::new(self.rest);
        let length = input.varint().map_err(|_| "its length is cut off or too large")?;
        let length = usize::try_from(length).map_err(|_| "its length is negative")?;
        let mut body = input.split_off(length).map_err(|_| "it is longer than the batch")?;
        let record = self.read_body(&mut body)?;
        self.rest = self.rest.get(input.offset()..).unwrap_or_default();
        Ok(record)
    }

    fn read_body(&self, body: &mut SliceReader<'a>) -> Result<BatchRecord<'a>, &'static str> {
        // Kafka ignores the record's own attributes too.
        body.i8().map_err(|_| "it is empty")?;
        if body.varlong().map_err(|_| "its timestamp delta is cut off")? != 0 {
            return Err("its timestamp differs from the batch's");
        }
        // Offsets are counted from the base without gaps, whatever the delta contains; Kafka ignores it too.
        body.varint().map_err(|_| "its offset delta is cut off")?;

        let key = take_bytes(body).ok_or("its key is cut off")?;
        let value = take_bytes(body).ok_or("its value is cut off")?;
        // All that may follow is the number of headers, which must be 0.
        if body.remaining() != 1 || body.i8() != Ok(0) {
            return Err("it has headers, or bytes follow its value");
        }

        match (self.header.control, key) {
            (true, Some(key)) => check_control_key(key)?,
            (true, None) => return Err("a control record has no key"),
            (false, None) => {}
            (false, Some(_)) => return Err("a metadata record has a key"),
        }
        let value = value.filter(|value| !value.is_empty()).ok_or("its value is missing or empty")?;
        Ok(BatchRecord { offset: self.header.base_offset.plus(i64::from(self.index)), key, value })
    }
}

/// A control record's key consists of its version and type. Types 0 and 1 end producers' transactions and can't occur
/// in a metadata log (`ControlRecordType.java`, `RecordsIterator.java`). Unknown higher types are left to the reader of
/// the record: [`BatchRecord::control`] refuses them by number.
fn check_control_key(key: &[u8]) -> Result<(), &'static str> {
    let [version_high, version_low, type_high, type_low] =
        *key.first_chunk::<4>().ok_or("the control record's key is shorter than 4 bytes")?;
    if i16::from_be_bytes([version_high, version_low]) < 0 {
        return Err("the control record's key has a negative version");
    }
    match i16::from_be_bytes([type_high, type_low]) {
        2.. => Ok(()),
        _ => Err("the control record's type is not allowed in a metadata log"),
    }
}

/// Reads a varint length and that many bytes. Returns `Some(None)` for a negative length, which stands for null, and
/// `None` if the bytes are cut off.
fn take_bytes<'a>(input: &mut SliceReader<'a>) -> Option<Option<&'a [u8]>> {
    match usize::try_from(input.varint().ok()?) {
        Ok(length) => Some(Some(input.take(length).ok()?)),
        Err(_) => Some(None),
    }
}

impl<'a> Iterator for BatchRecords<'a> {
    type Item = Result<BatchRecord<'a>, BatchFlaw>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.index >= self.header.records {
            return None;
        }
        let at = (self.total - self.rest.len()) as u64;
        let index = self.index;
        match self.read_record() {
            Ok(record) => {
                self.index += 1;
                Some(Ok(record))
            }
            Err(rule) => {
                self.index = self.header.records;
                Some(Err(BatchFlaw { at, reason: FlawReason::Record { index, rule } }))
            }
        }
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (0, Some((self.header.records - self.index) as usize))
    }
}
