//! An image in a sled database.

use std::path::Path;

use metadata_core::id::{KRaftLeaderEpoch, Offset, Position, TimestampMs};
use metadata_core::image::{MetadataDelta, MetadataImage};
use metadata_core::metadata_version::MetadataVersion;
use metadata_core::record::VersionedRecord;
use serde::{Deserialize, Serialize};

use super::error::CacheError;
use super::{BatchMark, CachedImage};
use crate::codec::{self, ByteBlob, ValueKind};

/// The key that describes the values. It is written last: without it there is no image.
const HEADER_KEY: &[u8] = b"present";
/// The maximum size of the records in a value, unless a single record is larger. It is well below 128 KiB, from which
/// sled stores a value separately.
const VALUE_BYTES: usize = 64 * 1024;
/// The memory that sled uses for caching pages.
const SLED_CACHE_BYTES: u64 = 32 << 20;

/// Describes the stored values.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct CacheHeader {
    /// The number of values. Their keys count from 0.
    values: u32,
    end_offset: i64,
    epoch: i32,
    /// The time of the image, which is also that of the batch that ends there.
    time_ms: i64,
    /// The checksum of that batch.
    batch_crc: u32,
}

/// Records that are stored in one value.
#[derive(Debug, Serialize, Deserialize)]
struct CacheValue {
    frames: Vec<ByteBlob>,
}

pub(super) struct CacheDatabase {
    database: sled::Db,
}

impl CacheDatabase {
    pub(super) fn open(dir: &Path) -> Result<Self, CacheError> {
        // sled would create it with the umask, and its files can't be given a mode.
        kafka_log::disk::create_private_dir(dir).map_err(CacheError::new)?;
        // Without its timer, sled writes only when it is told to.
        let config = sled::Config::new().path(dir).cache_capacity(SLED_CACHE_BYTES).flush_every_ms(None);
        Ok(Self { database: config.open().map_err(CacheError::new)? })
    }

    fn read_header(&self) -> Result<Option<CacheHeader>, CacheError> {
        let Some(bytes) = self.database.get(HEADER_KEY).map_err(CacheError::new)? else { return Ok(None) };
        decode_with_checksum(ValueKind::CachePosition, &bytes).map(Some)
    }

    /// The stored image, unless there is none or it ends after `latest` (exclusive end).
    pub(super) fn load(&self, latest: Offset) -> Result<Option<CachedImage>, CacheError> {
        let Some(header) = self.read_header()?.filter(|header| header.end_offset <= latest.0) else {
            return Ok(None);
        };
        let mut delta = MetadataDelta::new(&MetadataImage::empty());
        for number in 0..header.values {
            let bytes = self.database.get(number.to_be_bytes()).map_err(CacheError::new)?;
            let bytes =
                bytes.ok_or_else(|| CacheError::new(format!("value {number} of {} is missing", header.values)))?;
            let value: CacheValue = decode_with_checksum(ValueKind::CacheValue, &bytes)?;
            for frame in value.frames {
                let record = VersionedRecord::decode(&frame.0).map_err(CacheError::new)?;
                delta.replay(&record.record).map_err(CacheError::new)?;
            }
        }
        let position = Position { epoch: KRaftLeaderEpoch(header.epoch), end_offset: Offset(header.end_offset) };
        let time = TimestampMs(header.time_ms);
        Ok(Some(CachedImage { image: delta.apply(position, time), mark: (time, header.batch_crc) }))
    }

    /// Stores an image in an empty database.
    pub(super) fn store(&self, image: &MetadataImage, mark: BatchMark) -> Result<(), CacheError> {
        let mut value_count = 0u32;
        let mut value = CacheValue { frames: Vec::new() };
        let mut bytes = 0;
        let mut write_value = |value: &mut CacheValue| {
            if value.frames.is_empty() {
                return Ok(());
            }
            self.database
                .insert(value_count.to_be_bytes(), encode_with_checksum(ValueKind::CacheValue, value)?)
                .map_err(CacheError::new)?;
            value_count += 1;
            value.frames.clear();
            Ok::<_, CacheError>(())
        };

        // Only this version of the program reads the cache, so records are stored in their newest form, which loses
        // nothing of an image.
        for record in image.to_records_at(MetadataVersion::HIGHEST).map_err(CacheError::new)? {
            let mut frame = Vec::new();
            record.encode(&mut frame).map_err(CacheError::new)?;
            if bytes + frame.len() > VALUE_BYTES {
                write_value(&mut value)?;
                bytes = 0;
            }
            bytes += frame.len();
            value.frames.push(ByteBlob(frame.into()));
        }
        write_value(&mut value)?;

        let position = image.position();
        let (time, batch_crc) = mark;
        let header = CacheHeader {
            values: value_count,
            end_offset: position.end_offset.0,
            epoch: position.epoch.0,
            time_ms: time.0,
            batch_crc,
        };
        self.database.flush().map_err(CacheError::new)?;
        self.database
            .insert(HEADER_KEY, encode_with_checksum(ValueKind::CachePosition, &header)?)
            .map_err(CacheError::new)?;
        self.database.flush().map_err(CacheError::new)?;
        Ok(())
    }
}

/// Encodes a value with its checksum in front, because sled checks its own only when it reads a page from disk.
fn encode_with_checksum<T: Serialize>(kind: ValueKind, value: &T) -> Result<Vec<u8>, CacheError> {
    let encoded = codec::encode(kind, value).map_err(CacheError::new)?;
    let mut bytes = crc32c::crc32c(&encoded).to_be_bytes().to_vec();
    bytes.extend(encoded);
    Ok(bytes)
}

fn decode_with_checksum<T: serde::de::DeserializeOwned>(kind: ValueKind, bytes: &[u8]) -> Result<T, CacheError> {
    let (stored, encoded) = bytes.split_first_chunk::<4>().ok_or_else(|| CacheError::new("a value is cut off"))?;
    if *stored != crc32c::crc32c(encoded).to_be_bytes() {
        return Err(CacheError::new("a value's checksum is wrong"));
    }
    codec::decode(kind, encoded).map_err(CacheError::new)
}
