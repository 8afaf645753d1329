//! Protects against requests and responses that claim to contain more than they do.
//!
//! kafka-protocol allocates an array's claimed number of elements before it reads the first one, so a request of a
//! dozen bytes could exhaust all memory. In flexible versions (KIP-482) every length is a varint, and no valid length
//! exceeds the rest of the request, so a larger varint is refused ([`CheckedBytes`]). In older versions a length looks like
//! any other number; these are decoded twice, first with all numbers limited ([`CappedLengths`]).
//!
//! Even valid data can take a lot of memory: a resource of four bytes needs a hundred once it is decoded. So the number
//! of fields is limited too ([`FieldBudget`]).

use std::ops::Range;

use bytes::{Buf, Bytes, TryGetError};
use kafka_protocol::protocol::buf::ByteBuf;
use kafka_protocol::protocol::{Decodable, HeaderVersion, Request};

use crate::error::ConnectionError;

/// From this version of a request's header on, the request and its response are flexible.
const FLEXIBLE_HEADER: i16 = 2;

/// Tags may be numbers larger than the rest of the request. Kafka's tags are small.
const TAG_MAX: u64 = 1024;

/// The most fields that a request may have (inclusive), where lengths and some other numbers count as fields. A request
/// of the maximum size holds ISR changes for 38,000 partitions, which is 200,000 fields.
pub(crate) const FIELDS_MAX: u32 = 1 << 18;

/// Decodes the body of a request, with at most [`FIELDS_MAX`] fields. Trailing bytes are ignored, as in Kafka, because
/// librdkafka sends an extra byte in some requests, such as AlterUserScramCredentials.
pub(crate) fn decode_request<R: Decodable + HeaderVersion>(body: Bytes, version: i16) -> Result<R, ConnectionError> {
    decode(body, version, R::header_version(version) >= FLEXIBLE_HEADER, FIELDS_MAX)
}

/// Decodes the body of the response to `R`. It may have as many fields as fit into its length, which is limited already: a
/// response that describes all partitions of a large cluster has millions.
pub(crate) fn decode_response<R: Request>(body: Bytes, version: i16) -> Result<R::Response, ConnectionError> {
    decode(body, version, R::header_version(version) >= FLEXIBLE_HEADER, u32::MAX)
}

fn decode<M: Decodable>(
    mut bytes: Bytes,
    version: i16,
    is_flexible: bool,
    fields_max: u32,
) -> Result<M, ConnectionError> {
    let decode_error = |error, has_too_many_fields: bool| {
        if has_too_many_fields {
            ConnectionError::new(format!("it has more than {fields_max} fields"))
        } else {
            ConnectionError::new(format!("{error:#}").trim())
        }
    };

    if is_flexible {
        let mut guarded = CheckedBytes { fields: FieldBudget::up_to(fields_max), ..CheckedBytes::new(bytes) };
        return M::decode(&mut guarded, version).map_err(|error| decode_error(error, guarded.fields.are_too_many()));
    }

    // The first pass only proves that the lengths are sound. Its result is dropped, because its numbers are capped.
    let mut capped = CappedLengths::new(bytes.clone(), fields_max);
    M::decode(&mut capped, version).map_err(|error| decode_error(error, capped.fields.are_too_many()))?;
    M::decode(&mut bytes, version).map_err(|error| decode_error(error, false))
}

/// Counts the fields that were read, up to a limit (inclusive).
struct FieldBudget {
    read: u32,
    max: u32,
}

impl FieldBudget {
    fn up_to(max: u32) -> Self {
        Self { read: 0, max }
    }

    fn count(&mut self, available: usize) -> Result<(), TryGetError> {
        self.read = self.read.saturating_add(1);
        // There is no dedicated error for this. Callers check `are_too_many`.
        if self.are_too_many() { Err(TryGetError { requested: usize::MAX, available }) } else { Ok(()) }
    }

    fn are_too_many(&self) -> bool {
        self.read > self.max
    }
}

/// The bytes of a flexible message, with checked lengths.
pub(crate) struct CheckedBytes {
    bytes: Bytes,
    fields: FieldBudget,
    /// The value so far of the varint that is being read, and the bit position of its next seven bits.
    varint: u64,
    shift: u32,
}

impl CheckedBytes {
    /// A request, with at most [`FIELDS_MAX`] fields.
    pub(crate) fn new(bytes: Bytes) -> Self {
        Self { bytes, fields: FieldBudget::up_to(FIELDS_MAX), varint: 0, shift: 0 }
    }

    /// The bytes that were not read yet.
    pub(crate) fn into_rest(self) -> Bytes {
        self.bytes
    }
}

impl Buf for CheckedBytes {
    fn remaining(&self) -> usize {
        self.bytes.remaining()
    }

    fn chunk(&self) -> &[u8] {
        self.bytes.chunk()
    }

    fn advance(&mut self, count: usize) {
        self.bytes.advance(count);
    }

    /// Only varints and booleans are read byte by byte.
    fn try_get_u8(&mut self) -> Result<u8, TryGetError> {
        let byte = self.bytes.try_get_u8()?;
        self.varint |= u64::from(byte & 0x7f) << self.shift;
        self.shift += 7;
        // The fifth byte is always the last one of a varint.
        if byte < 0x80 || self.shift >= 35 {
            let claimed = std::mem::take(&mut self.varint);
            self.shift = 0;
            let available = self.bytes.remaining();
            // The encoded length is one more than the real one.
            if claimed > (available as u64 + 1).max(TAG_MAX) {
                let requested = usize::try_from(claimed).unwrap_or(usize::MAX);
                return Err(TryGetError { requested, available });
            }
            self.fields.count(available)?;
        }
        Ok(byte)
    }
}

impl ByteBuf for CheckedBytes {
    fn peek_bytes(&mut self, range: Range<usize>) -> Bytes {
        self.bytes.slice(range)
    }

    fn get_bytes(&mut self, size: usize) -> Bytes {
        self.bytes.split_to(size)
    }
}

/// The bytes of a message that is not flexible, for a first pass: every number is limited to one more than the remaining
/// bytes. If an array claims more elements than there can be, the limited number is still too high, so decoding fails
/// without allocating much memory. Other numbers do not affect how a request is decoded. A request that passes can then
/// be decoded normally.
struct CappedLengths {
    bytes: Bytes,
    fields: FieldBudget,
}

impl CappedLengths {
    fn new(bytes: Bytes, fields_max: u32) -> Self {
        Self { bytes, fields: FieldBudget::up_to(fields_max) }
    }
}

impl Buf for CappedLengths {
    fn remaining(&self) -> usize {
        self.bytes.remaining()
    }

    fn chunk(&self) -> &[u8] {
        self.bytes.chunk()
    }

    fn advance(&mut self, count: usize) {
        self.bytes.advance(count);
    }

    fn try_get_i16(&mut self) -> Result<i16, TryGetError> {
        self.fields.count(self.bytes.remaining())?;
        self.bytes.try_get_i16()
    }

    fn try_get_i32(&mut self) -> Result<i32, TryGetError> {
        self.fields.count(self.bytes.remaining())?;
        let number = self.bytes.try_get_i32()?;
        Ok(number.min(i32::try_from(self.bytes.remaining() + 1).unwrap_or(i32::MAX)))
    }
}

impl ByteBuf for CappedLengths {
    fn peek_bytes(&mut self, range: Range<usize>) -> Bytes {
        self.bytes.slice(range)
    }

    fn get_bytes(&mut self, size: usize) -> Bytes {
        self.bytes.split_to(size)
    }
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::alter_partition_request::{PartitionData, TopicData};
    use kafka_protocol::messages::{AlterPartitionRequest, BrokerId};
    use kafka_protocol::protocol::{Decodable, Encodable};

    use super::*;

    fn decoded(bytes: &[u8]) -> Result<AlterPartitionRequest, String> {
        let mut guarded = CheckedBytes::new(Bytes::copy_from_slice(bytes));
        AlterPartitionRequest::decode(&mut guarded, 3).map_err(|error| format!("{error:#}"))
    }

    #[test]
    fn an_array_that_claims_more_than_there_is_takes_no_memory() {
        let start = [&[0; 12][..], &[]].concat();
        for claim in [
            &[0xff, 0xff, 0xff, 0xff, 0x0f][..],
            &[0xff, 0xff, 0xff, 0xff, 0xff],
            &[0xff, 0xff, 0xff, 0x7f],
            &[0x81, 0x10],
        ] {
            let error = decoded(&[&start, claim].concat()).unwrap_err();
            assert!(error.contains("bytes"), "{error}");
        }
    }

    #[test]
    fn what_is_there_is_read() {
        let partitions: Vec<_> = (0..3_000)
            .map(|index| PartitionData::default().with_partition_index(index).with_new_isr_with_epochs(Vec::new()))
            .collect();
        let request = AlterPartitionRequest::default()
            .with_broker_id(BrokerId(1))
            .with_topics(vec![TopicData::default().with_partitions(partitions)]);
        let mut bytes = Vec::new();
        request.encode(&mut bytes, 3).unwrap();
        assert_eq!(decoded(&bytes).unwrap(), request);
        for cut in [0, 5, 12, 13, 40, bytes.len() - 1] {
            assert!(decoded(&bytes[..cut]).is_err(), "{cut}");
        }
    }

    #[test]
    fn numbers_that_are_no_lengths_may_be_large_in_a_trial_and_lengths_may_not() {
        use kafka_protocol::messages::CreateTopicsRequest;
        let request = CreateTopicsRequest::default().with_timeout_ms(i32::MAX).with_topics(Vec::new());
        let mut bytes = Vec::new();
        request.encode(&mut bytes, 4).unwrap();
        let bytes = Bytes::from(bytes);
        CreateTopicsRequest::decode(&mut CappedLengths::new(bytes.clone(), FIELDS_MAX), 4).unwrap();
        for claim in [1, 5, 6, 7, 1_000, i32::MAX] {
            // This many topics, but only a timeout and a flag follow.
            let lie = [&i32::to_be_bytes(claim), &bytes[4..]].concat();
            CreateTopicsRequest::decode(&mut CappedLengths::new(lie.into(), FIELDS_MAX), 4).unwrap_err();
        }
        // Nothing follows the length.
        CreateTopicsRequest::decode(
            &mut CappedLengths::new(Bytes::from_static(&[0x7f, 0xff, 0xff, 0xff]), FIELDS_MAX),
            4,
        )
        .unwrap_err();
    }
}
