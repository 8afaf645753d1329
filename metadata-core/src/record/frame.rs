//! The frame around a metadata record: the value of a record in the log.

use std::fmt;

use super::{MetadataRecord, NamedFields, record_version};
use crate::codec::{DecodeError, DecodeReason, EncodeError, SliceReader, put_uvarint};
use crate::metadata_version::MetadataVersion;

/// The only frame version there is (`AbstractApiMessageSerde.java`). Kafka 2.8 wrote 0, in a layout of its own.
const FRAME_VERSION: u32 = 1;

/// The header in front of a record's body: enough to identify a record that this code does not know.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[doc(hidden)]
pub struct RecordKind {
    /// Kafka's number of the record's type.
    pub api_key: u32,
    /// The version of its encoding.
    pub version: u32,
}

impl RecordKind {
    /// Reads the header of a record's value, whatever follows it.
    ///
    /// # Errors
    /// The bytes are not a frame of a metadata record.
    pub fn of(bytes: &[u8]) -> Result<Self, DecodeError> {
        read_frame_header(bytes).map(|frame| frame.kind)
    }

    /// Whether [`VersionedRecord::decode`] knows this type in this version.
    pub fn is_known(self) -> bool {
        let known = i16::try_from(self.api_key).ok().and_then(MetadataRecord::known);
        known.is_some_and(|(_, versions)| i16::try_from(self.version).is_ok_and(|version| versions.contains(&version)))
    }
}

impl fmt::Display for RecordKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "type {} version {}", self.api_key, self.version)
    }
}

/// A record's value, read up to its body.
struct RecordFrame<'a> {
    kind: RecordKind,
    key_offset: usize,
    version_offset: usize,
    body: SliceReader<'a>,
}

fn read_frame_header(bytes: &[u8]) -> Result<RecordFrame<'_>, DecodeError> {
    let mut reader = SliceReader::new(bytes);
    let found = reader.uvarint().map_err(|error| error.in_field("frameVersion"))?;
    if found != FRAME_VERSION {
        return Err(DecodeError::new(0, DecodeReason::FrameVersion { found }));
    }
    let key_offset = reader.offset();
    let api_key = reader.uvarint().map_err(|error| error.in_field("apiKey"))?;
    let version_offset = reader.offset();
    let version = reader.uvarint().map_err(|error| {
        let error = error.in_field("version");
        match i16::try_from(api_key).ok().and_then(MetadataRecord::known) {
            Some((name, _)) => error.in_record(name),
            None => error,
        }
    })?;
    Ok(RecordFrame { kind: RecordKind { api_key, version }, key_offset, version_offset, body: reader })
}

/// A record with the version in which it is, or will be, written. Kafka: `ApiMessageAndVersion`.
#[derive(Debug, Clone, PartialEq)]
pub struct VersionedRecord {
    /// The record.
    pub record: MetadataRecord,
    /// The version of its encoding. What a cluster writes follows from its metadata version, see
    /// [`record_version`](super::record_version).
    pub version: i16,
}

impl VersionedRecord {
    /// `record` in `version`. Whether the record has that version is checked when it is encoded.
    pub fn new(record: impl Into<MetadataRecord>, version: i16) -> Self {
        Self { record: record.into(), version }
    }

    /// Appends the whole value: frame version 1, api key and version as unsigned varints, then the body. After an error
    /// nothing is appended.
    ///
    /// # Errors
    /// The version does not exist, or lacks a field that is not at its default; a text is too long.
    pub fn encode(&self, out: &mut Vec<u8>) -> Result<(), EncodeError> {
        let start = out.len();
        put_uvarint(out, FRAME_VERSION);
        put_uvarint(out, u32::from(self.record.api_key().unsigned_abs()));
        // A negative version is already refused when the body is encoded.
        put_uvarint(out, u32::from(self.version.unsigned_abs()));
        self.record.encode_body(self.version, out).inspect_err(|_| out.truncate(start))
    }

    /// Reads a whole value, and requires that no bytes are left.
    ///
    /// This is stricter than Kafka 3.9 where Kafka is lenient by accident. It refuses an unknown record version, tags
    /// out of order, a tagged field that does not fill its size, bad UTF-8, and integers with surplus bits.
    ///
    /// Like Kafka, it accepts integers in more bytes than necessary, booleans other than 0 and 1 (as true), and tagged
    /// fields that are written although they have their default value.
    ///
    /// # Errors
    /// The bytes are not exactly one metadata record. The error tells where and why.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let RecordFrame { kind, key_offset, version_offset, body: mut reader } = read_frame_header(bytes)?;
        let RecordKind { api_key: key, version: found } = kind;
        let unknown_key = || DecodeError::new(key_offset, DecodeReason::UnknownApiKey { found: key, version: found });
        let api_key = i16::try_from(key).map_err(|_| unknown_key())?;
        let (name, versions) = MetadataRecord::known(api_key).ok_or_else(unknown_key)?;
        let version = i16::try_from(found).ok().filter(|version| versions.contains(version)).ok_or_else(|| {
            let (lowest, highest) = versions.into_inner();
            let reason = DecodeReason::UnsupportedVersion { found: i64::from(found), lowest, highest };
            DecodeError::new(version_offset, reason).in_record(name)
        })?;

        let record = MetadataRecord::decode_body(api_key, &mut reader, version).ok_or_else(unknown_key)??;
        reader.finish().map_err(|error| error.in_record(name))?;
        Ok(Self { record, version })
    }

    /// The record's fields, as far as its version has them. See [`MetadataRecord::fields`].
    #[doc(hidden)]
    pub fn fields(&self) -> NamedFields {
        self.record.fields(self.version)
    }
}

/// Uses the version of [`MetadataVersion::LATEST_PRODUCTION`], which Kafka 3.9 writes by default. Code that writes for
/// a cluster uses [`record_version`] with the cluster's own metadata version.
impl<R> From<R> for VersionedRecord
where
    MetadataRecord: From<R>,
{
    fn from(record: R) -> Self {
        let record = MetadataRecord::from(record);
        let version = record_version(&record, MetadataVersion::LATEST_PRODUCTION);
        Self { record, version }
    }
}
