//! Why bytes are not a valid batch.

use std::fmt;

/// What is wrong with a batch, and where.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BatchFlaw {
    /// The position of the flaw, in bytes from the start of the batch.
    pub at: u64,
    /// What is wrong there.
    pub reason: FlawReason,
}

/// What is wrong with a batch.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum FlawReason {
    /// The bytes end before the batch does, as after an interrupted write.
    #[error("the batch ends after {have} of its {needed} bytes")]
    Truncated {
        /// The size of the batch according to its header, or 61 if the header itself is incomplete.
        needed: u64,
        /// The number of bytes available.
        have: u64,
    },
    /// The length field has an impossible value.
    #[error("the length field is {length}, but must be from {min} to {max}")]
    Length {
        /// The value of the field.
        length: i32,
        /// The smallest possible value, inclusive.
        min: usize,
        /// The largest possible value, inclusive.
        max: usize,
    },
    /// The format is not version 2.
    #[error("the magic byte is {0}, but must be 2")]
    Magic(u8),
    /// The checksum of the bytes from the attributes on differs from the stored one.
    #[error("the checksum is {computed:08x}, but {stored:08x} is stored")]
    Crc {
        /// The checksum in the batch.
        stored: u32,
        /// The checksum of the batch's bytes.
        computed: u32,
    },
    /// A header field has a value that never occurs in the metadata log.
    #[error("{field} is {value}, {rule}")]
    Field {
        /// Kafka's name of the field.
        field: &'static str,
        /// The field's value.
        value: i64,
        /// Which values are allowed.
        rule: &'static str,
    },
    /// A record breaks a rule.
    #[error("record {index} of the batch: {rule}")]
    Record {
        /// The record's index in the batch, from 0.
        index: u32,
        /// What is wrong with the record.
        rule: &'static str,
    },
    /// Bytes follow the last record.
    #[error("{count} bytes follow the last record")]
    Trailing {
        /// The number of these bytes.
        count: u64,
    },
}

impl BatchFlaw {
    /// Whether the batch is only incomplete, as after an interrupted write.
    pub fn is_truncation(&self) -> bool {
        matches!(self.reason, FlawReason::Truncated { .. })
    }
}

impl fmt::Display for BatchFlaw {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} (at byte {} of the batch)", self.reason, self.at)
    }
}

impl std::error::Error for BatchFlaw {}
