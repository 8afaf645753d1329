//! Reads committed batches while the log is being written.

use std::path::Path;
use std::sync::Arc;

use metadata_core::error::{Error, ErrorKind, Result};
use metadata_core::id::{Offset, Position, TimestampMs};
use metadata_core::image::{ImageLoader, MetadataImage};
use metadata_core::log::LogBatch;

use super::damage::{FileDamage, FormatError, LogError};
use super::segment::{BatchReader, BatchSequence};
use super::snapshot::{check_control, decode_records};
use super::writer::LogSegments;
use crate::batch::RecordBatch;
use crate::disk::DiskError;

/// Reads the batches of a log from one offset (inclusive) to another (exclusive), across its segments. It keeps one
/// batch in memory at a time.
pub(crate) struct LogReader {
    segments: Arc<LogSegments>,
    end: Offset,
    sequence: BatchSequence,
    current: Option<BatchReader>,
}

impl LogReader {
    /// `from` must be the start of a batch, and `end` the end of one.
    pub(crate) fn new(segments: Arc<LogSegments>, from: Offset, end: Offset) -> Self {
        Self { segments, end, sequence: BatchSequence::starting_at(from), current: None }
    }

    /// The next batch, or `None` at the end.
    pub(crate) fn read_batch(&mut self) -> Result<Option<LogBatch>, LogError> {
        self.map_next_batch(|batch| {
            let header = *batch.header();
            let records = if header.control {
                check_control(batch)?;
                Vec::new()
            } else {
                decode_records(batch)?
            };
            Ok(LogBatch {
                base_offset: header.base_offset,
                end_offset: header.end_offset(),
                epoch: header.epoch,
                timestamp: header.timestamp,
                records: records.into(),
            })
        })
    }

    /// Applies `convert` to the next batch; `None` at the end. An error from `convert` is reported as damage.
    fn map_next_batch<T>(
        &mut self,
        convert: impl Fn(&RecordBatch<'_>) -> Result<T, FormatError>,
    ) -> Result<Option<T>, LogError> {
        loop {
            let expected = self.sequence.next;
            if expected >= self.end {
                return Ok(None);
            }

            let reader = match &mut self.current {
                Some(reader) => reader,
                None => self.current.insert(open_at(&self.segments, expected)?),
            };
            let file = reader.path().to_owned();
            let position = reader.position();
            let damage = |reason| FileDamage { file, position, offset: Some(expected), reason };
            let Some(batch) = reader.read_batch(Some(expected))? else {
                // Either a new segment has begun, or the reader opened this one before it had grown. Looking the offset
                // up again handles both.
                self.current = None;
                if !self.segments.reaches(expected) {
                    return Err(damage("the log ends here".to_owned()).into());
                }
                continue;
            };

            let header = *batch.header();
            // The index is sparse, so the reader may have been opened before the batch that is wanted.
            if header.end_offset() <= expected {
                continue;
            }
            if header.base_offset < expected {
                return Err(LogError::InsideBatch { from: expected, base: header.base_offset });
            }
            return match self.sequence.check_and_advance(&header).and_then(|()| convert(&batch)) {
                Ok(converted) => Ok(Some(converted)),
                Err(reason) => Err(damage(reason.to_string()).into()),
            };
        }
    }
}

fn open_at(segments: &LogSegments, offset: Offset) -> Result<BatchReader, LogError> {
    match segments.locate(offset) {
        Some((path, position)) => BatchReader::open(&path, position),
        None => {
            let source = std::io::Error::new(std::io::ErrorKind::NotFound, format!("no segment has offset {offset}"));
            Err(DiskError { operation: "read", path: "__cluster_metadata-0".into(), source }.into())
        }
    }
}

/// Batches from `from` (inclusive) on, until they have `records_max` records; at least one if there is one before
/// `end`.
pub fn read_batches(
    segments: Arc<LogSegments>,
    from: Offset,
    end: Offset,
    records_max: usize,
) -> Result<Vec<LogBatch>, LogError> {
    let mut reader = LogReader::new(segments, from, end);
    let mut batches = Vec::new();
    let mut records = 0;
    while records < records_max.max(1) {
        let Some(batch) = reader.read_batch()? else { break };
        records += usize::try_from(batch.end_offset.0 - batch.base_offset.0).unwrap_or(usize::MAX);
        batches.push(batch);
    }
    Ok(batches)
}

/// The bytes of whole batches, starting with the one that contains `from` (inclusive), up to `end` (exclusive): at
/// least one if there is one, and as many as fit into `bytes_max`. Also returns where the last of them ends
/// (exclusive).
pub fn read_bytes(
    segments: Arc<LogSegments>,
    from: Offset,
    end: Offset,
    bytes_max: usize,
) -> Result<(Vec<u8>, Offset), LogError> {
    let mut bytes = Vec::new();
    let mut read_end = from;
    let mut reader = LogReader::new(Arc::clone(&segments), from, end);
    loop {
        let room = bytes_max.saturating_sub(bytes.len());
        let is_first = bytes.is_empty();
        let next = reader.map_next_batch(|batch| {
            let fits = is_first || batch.bytes().len() <= room;
            if !fits {
                return Ok(None);
            }
            Ok(Some((batch.bytes().to_vec(), batch.header().end_offset())))
        });
        match next {
            Ok(Some(Some((batch, end_offset)))) => {
                bytes.extend(batch);
                read_end = end_offset;
            }
            // The next batch does not fit, or there is none.
            Ok(Some(None) | None) => return Ok((bytes, read_end)),
            // `from` is inside a batch, so begin again at the start of that batch.
            Err(LogError::InsideBatch { base, .. }) => reader = LogReader::new(Arc::clone(&segments), base, end),
            Err(error) => return Err(error),
        }
    }
}

/// Replays the log from `image` up to `end` (exclusive; the end of a batch). It calls `on_image` with the initial
/// image, and with the image after each batch.
pub fn replay(
    segments: Arc<LogSegments>,
    dir: &Path,
    image: MetadataImage,
    end: Offset,
    mut on_image: impl FnMut(&MetadataImage),
) -> Result<MetadataImage, LogError> {
    on_image(&image);
    let mut reader = LogReader::new(segments, image.position().end_offset, end);
    let mut loader = ImageLoader::new(image);
    while let Some(batch) = reader.read_batch()? {
        let replayed =
            loader.replay_batch(batch.base_offset, batch.end_offset, batch.epoch, batch.timestamp, &batch.records);
        replayed.map_err(|error| FileDamage {
            file: dir.to_owned(),
            position: 0,
            offset: Some(batch.base_offset),
            reason: format!("the log contradicts itself: {error}"),
        })?;
        on_image(loader.image());
    }
    Ok(loader.image().clone())
}

/// The timestamp and checksum of the batch that ends exactly at `end` (exclusive) and has the epoch of `end`. `None` if
/// the log, which begins at `start`, has no such batch, or can't be read.
pub fn batch_ending_at(segments: &LogSegments, start: Offset, end: Position) -> Option<(TimestampMs, u32)> {
    let last = end.last().filter(|last| *last >= start)?;
    let (path, position) = segments.locate(last)?;
    let mut reader = BatchReader::open(&path, position).ok()?;
    loop {
        let header = *reader.read_batch(None).ok()??.header();
        if header.end_offset() == end.end_offset && header.epoch == end.epoch {
            return Some((header.timestamp, header.crc));
        }
        if header.end_offset() >= end.end_offset {
            return None;
        }
    }
}

/// The error for a read before the log's start.
pub fn below_start(from: Offset, start: Offset) -> Error {
    let message = format!("the log starts at offset {start}, {from} is below it; begin with the image of a snapshot");
    Error::not_applied(ErrorKind::Conflict, message)
}
