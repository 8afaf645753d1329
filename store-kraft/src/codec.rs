//! The only place where bincode is used, for values that only this crate reads.
//!
//! The format of a value is `format byte | kind | version | bincode`. The format byte stands for bincode 2 with its
//! standard configuration; another codec would get another byte. The version counts the layouts of a kind, because
//! bincode has no schema evolution: a changed struct gets a new version, and the old struct is kept for as long as its
//! bytes may be on a disk. Sizes are checked before memory is allocated, and no bytes may be left over.

use std::fmt;
use std::path::Path;

use bincode::error::DecodeError;
use bytes::Bytes;
use kafka_log::FileDamage;
use kafka_log::damage::LogError;
use metadata_core::stored_format::{FormatVersion, UnreadableData};
use serde::de::{DeserializeOwned, Error as _, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// bincode 2, `config::standard()`.
const FORMAT: u8 = 1;

/// The largest value, inclusive: an entry with [`GROUP_BYTES_MAX`](crate::quorum::GROUP_BYTES_MAX) and its overhead.
pub(crate) const BYTES_MAX: usize = 16 * 1024 * 1024;

/// The kind of a value. The numbers are on disk, so they are never reused for another kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum ValueKind {
    /// An entry of Raft's log.
    Entry = 1,
    /// Raft's vote.
    Vote = 2,
    /// The last purged entry of Raft's log.
    Purged = 3,
    /// What ties Raft's log to the Kafka log.
    Sidecar = 4,
    /// The position of the cached image.
    CachePosition = 5,
    /// Records of the cached image.
    CacheValue = 6,
    /// The directories of the other controllers.
    Directories = 7,
    /// The first message on a connection between controllers.
    Hello = 8,
    /// The answer to [`Self::Hello`].
    Welcome = 9,
    /// A request to another controller.
    PeerRequest = 10,
    /// The answer to a request.
    PeerAnswer = 11,
    /// A piece of the map.
    MapPart = 12,
    /// Version 2 of [`Self::Sidecar`], which is stored under that kind's number: version 1, and then the end of the map's file.
    SidecarWithMap = 255,
}

impl ValueKind {
    /// The format, the kind and the version of the layout. For messages between controllers the version never changes,
    /// because both sides have already agreed on one.
    pub(crate) const fn header(self) -> [u8; 3] {
        match self {
            Self::SidecarWithMap => [FORMAT, Self::Sidecar as u8, 2],
            _ => [FORMAT, self as u8, 1],
        }
    }
}

/// Why bytes can't be decoded.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CodecError {
    #[error("it is not of format {FORMAT} and kind {expected:?} in a known version, but starts with {found:02x?}")]
    Header { expected: ValueKind, found: Vec<u8> },
    #[error(transparent)]
    Newer(UnreadableData),
    /// The layout is right, but it has a word or a variant that this build does not know.
    #[error("written by a newer zk2kraft: {0}")]
    Unknown(String),
    #[error("it has {0} bytes too many")]
    Trailing(usize),
    #[error("it has {0} bytes, at most {BYTES_MAX} are allowed")]
    TooLarge(usize),
    #[error(transparent)]
    Decode(DecodeError),
    #[error(transparent)]
    Encode(#[from] bincode::error::EncodeError),
}

impl From<DecodeError> for CodecError {
    fn from(error: DecodeError) -> Self {
        match error {
            // This is how bincode passes on the objection of a type's own `Deserialize`.
            DecodeError::OtherString(objection) => Self::Unknown(objection),
            other => Self::Decode(other),
        }
    }
}

impl CodecError {
    /// The error for the value `what` at `position` in `file`. Its checksum must have been right, because only then do unknown
    /// bytes show a newer writer.
    pub(crate) fn at(self, file: &Path, position: u64, what: &str) -> LogError {
        let file = file.to_owned();
        match self {
            Self::Newer(_) | Self::Unknown(_) => LogError::Newer { file, reason: self.to_string() },
            _ => FileDamage { file, position, offset: None, reason: format!("{what} can't be read: {self}") }.into(),
        }
    }
}

fn config<const LIMIT: usize>() -> impl bincode::config::Config {
    bincode::config::standard().with_limit::<LIMIT>()
}

/// Encodes a value.
pub(crate) fn encode<T: Serialize>(kind: ValueKind, value: &T) -> Result<Vec<u8>, CodecError> {
    let mut bytes = kind.header().to_vec();
    let mut writer = VecWriter(&mut bytes);
    bincode::serde::encode_into_writer(value, &mut writer, config::<BYTES_MAX>())?;
    match bytes.len() {
        length if length > BYTES_MAX => Err(CodecError::TooLarge(length)),
        _ => Ok(bytes),
    }
}

struct VecWriter<'a>(&'a mut Vec<u8>);

impl bincode::enc::write::Writer for VecWriter<'_> {
    fn write(&mut self, bytes: &[u8]) -> Result<(), bincode::error::EncodeError> {
        self.0.extend_from_slice(bytes);
        Ok(())
    }
}

/// Decodes a value.
pub(crate) fn decode<T: DeserializeOwned>(kind: ValueKind, bytes: &[u8]) -> Result<T, CodecError> {
    if bytes.len() > BYTES_MAX {
        return Err(CodecError::TooLarge(bytes.len()));
    }
    let Some(body) = bytes.strip_prefix(&kind.header()) else {
        return Err(explain_header(kind, bytes));
    };
    // bincode allocates the announced length of a string, up to its limit, before it finds that the bytes are missing.
    // So a small body is decoded with a small limit. The limit can't be the body's own length, because it must be a
    // constant, and because bincode counts a number that is encoded in one byte as eight.
    let (value, read) = match body.len() {
        ..=0x1000 => bincode::serde::decode_from_slice(body, config::<{ 0x1000 * 16 }>())?,
        0x1001..=0x1_0000 => bincode::serde::decode_from_slice(body, config::<{ 0x1_0000 * 16 }>())?,
        _ => bincode::serde::decode_from_slice(body, config::<BYTES_MAX>())?,
    };
    match body.len() - read {
        0 => Ok(value),
        rest => Err(CodecError::Trailing(rest)),
    }
}

fn explain_header(kind: ValueKind, bytes: &[u8]) -> CodecError {
    let [_, known_kind, known_version] = kind.header();
    if let [format, found_kind, version, ..] = *bytes
        && found_kind == known_kind
    {
        for (known, found) in [(FORMAT, format), (known_version, version)] {
            if let Err(newer @ UnreadableData::Newer { .. }) = FormatVersion(known.into()).check(found.into()) {
                return CodecError::Newer(newer);
            }
        }
    }
    CodecError::Header { expected: kind, found: bytes.iter().take(3).copied().collect() }
}

/// Bytes that are encoded as a whole, not one by one. `Debug` shows only their number, because they may contain
/// secrets.
#[derive(Clone, PartialEq, Eq, Default)]
pub(crate) struct ByteBlob(pub(crate) Bytes);

impl fmt::Debug for ByteBlob {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.0.len())
    }
}

impl Serialize for ByteBlob {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(&self.0)
    }
}

impl<'de> Deserialize<'de> for ByteBlob {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct BlobVisitor;
        impl Visitor<'_> for BlobVisitor {
            type Value = ByteBlob;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("bytes")
            }

            fn visit_bytes<E: serde::de::Error>(self, bytes: &[u8]) -> Result<ByteBlob, E> {
                Ok(ByteBlob(Bytes::copy_from_slice(bytes)))
            }

            fn visit_byte_buf<E: serde::de::Error>(self, bytes: Vec<u8>) -> Result<ByteBlob, E> {
                Ok(ByteBlob(bytes.into()))
            }
        }
        deserializer.deserialize_byte_buf(BlobVisitor).map_err(D::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use proptest::prelude::*;

    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    struct Sample {
        number: u64,
        text: String,
        maybe: Option<i32>,
        blob: ByteBlob,
    }

    fn sample() -> Sample {
        Sample { number: 300, text: "kraft".into(), maybe: Some(-2), blob: ByteBlob(Bytes::from_static(&[7, 8])) }
    }

    #[test]
    fn the_bytes_stay_what_they_are() {
        let bytes = encode(ValueKind::Vote, &sample()).unwrap();
        let golden = [1, 2, 1, 0xfb, 0x2c, 0x01, 5, b'k', b'r', b'a', b'f', b't', 1, 3, 2, 7, 8];
        assert_eq!(bytes, golden);
        assert_eq!(decode::<Sample>(ValueKind::Vote, &golden).unwrap(), sample());
    }

    #[test]
    fn another_kind_format_version_or_length_is_refused() {
        let bytes = encode(ValueKind::Vote, &sample()).unwrap();
        assert_matches!(decode::<Sample>(ValueKind::Entry, &bytes), Err(CodecError::Header { .. }));
        for at in 0..3 {
            let mut other = bytes.clone();
            other[at] -= 1;
            assert_matches!(decode::<Sample>(ValueKind::Vote, &other), Err(CodecError::Header { .. }));
        }
        for at in [0, 2] {
            let mut newer = bytes.clone();
            newer[at] += 1;
            assert_matches!(decode::<Sample>(ValueKind::Vote, &newer), Err(CodecError::Newer(_)));
        }
        let mut longer = bytes.clone();
        longer.push(0);
        assert_matches!(decode::<Sample>(ValueKind::Vote, &longer), Err(CodecError::Trailing(1)));
        for cut in 0..bytes.len() {
            assert!(decode::<Sample>(ValueKind::Vote, &bytes[..cut]).is_err(), "cut at {cut}");
        }
    }

    #[test]
    fn a_hostile_length_is_an_error_and_no_allocation() {
        // A blob that claims to have 2^60 bytes.
        let mut bytes = vec![1, 2, 1, 0, 0, 0, 0xfd];
        bytes.extend((1u64 << 60).to_le_bytes());
        assert!(decode::<Sample>(ValueKind::Vote, &bytes).is_err());
    }

    #[test]
    fn debug_output_hides_the_bytes() {
        assert_eq!(format!("{:?}", ByteBlob(Bytes::from_static(b"secret"))), "6 bytes");
    }

    proptest! {
        #[test]
        fn garbage_never_panics(bytes in proptest::collection::vec(any::<u8>(), 0..80)) {
            let mut headed = vec![1, 2, 1];
            headed.extend(bytes);
            let _ = decode::<Sample>(ValueKind::Vote, &headed);
        }
    }
}
