//! Lists every batch and record of a log, a segment or a snapshot, for inspection.

use std::collections::VecDeque;
use std::fmt;
use std::path::{Path, PathBuf};

use metadata_core::codec::DecodeReason;
use metadata_core::error::{Error, ErrorKind, Result};
use metadata_core::id::Offset;
use metadata_core::record::{ControlRecord, DecodeError, RecordKind, VersionedRecord};

use super::damage::{FileDamage, LogError};
use super::layout::{PARTITION_DIR, parse_segment_name, segment_name};
use super::segment::{BatchReader, BatchSequence};
use super::snapshot::list_snapshots;
use super::writer::list_segments;
use crate::batch::{BatchHeader, BatchRecord, RecordBatch};

/// Reads files of batches and returns their content, one batch at a time. It changes nothing and takes no lock.
///
/// Damage is returned as an item. The boundaries of what follows it in the same file are unknown, so the dump continues
/// with the next file.
#[derive(Debug)]
pub struct LogDump {
    files: VecDeque<PathBuf>,
    current: Option<(BatchReader, BatchSequence)>,
    /// The offset at which the next file must start, for the segments of a log. Other files are independent.
    next: Option<Offset>,
}

/// An item of a dump.
#[derive(Debug)]
pub enum DumpItem {
    /// A valid batch.
    Batch(DumpedBatch),
    /// Bytes that are not a valid batch, or a batch in the wrong place.
    Damage(FileDamage),
}

/// A batch with its records.
#[derive(Debug)]
pub struct DumpedBatch {
    /// The file that contains it.
    pub file: PathBuf,
    /// The position in the file, in bytes, at which it begins.
    pub position: u64,
    /// The batch's header.
    pub header: BatchHeader,
    /// Its records, in order.
    pub records: Vec<DumpedRecord>,
}

/// A record of a batch.
#[derive(Debug)]
pub struct DumpedRecord {
    /// The record's offset, or its number in the file in the case of a snapshot.
    pub offset: Offset,
    /// The size of its value, in bytes.
    pub value_len: usize,
    /// Its decoded value, or why it can't be read.
    pub content: Result<RecordContent, UnreadableRecord>,
}

/// Why a record can't be read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum UnreadableRecord {
    /// Its type or version is unknown, because a newer Kafka wrote it.
    #[error("unknown {0}: a newer Kafka may have written it")]
    Unknown(UnknownRecord),
    /// Its type is known, but the bytes are malformed.
    #[error(transparent)]
    Damaged(DecodeError),
}

/// A record from a newer Kafka, identified by Kafka's numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum UnknownRecord {
    /// A metadata record.
    Metadata(RecordKind),
    /// A control record, by its type.
    Control(i16),
}

impl fmt::Display for UnknownRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Metadata(kind) => write!(f, "record {kind}"),
            Self::Control(kind) => write!(f, "control record type {kind}"),
        }
    }
}

/// The content of a record's value.
#[derive(Debug)]
pub enum RecordContent {
    /// Raft's own record.
    Control(ControlRecord),
    /// A metadata record.
    Metadata(VersionedRecord),
}

impl LogDump {
    /// Opens the log of a data directory or of its `__cluster_metadata-0`, or a single `.log` or `.checkpoint` file.
    ///
    /// For a directory, its segments are dumped in the order of their offsets. Snapshots must be dumped individually,
    /// except in a directory that begins with a snapshot and has no segments yet: there, the snapshot is dumped.
    ///
    /// # Errors
    /// `Unavailable`: the path can't be read. `Invalid`: the directory contains no log.
    pub fn open(path: &Path) -> Result<Self> {
        if !path.is_dir() {
            return Ok(Self { files: [path.to_owned()].into(), current: None, next: None });
        }

        let partition_dir = path.join(PARTITION_DIR);
        let dir = if partition_dir.is_dir() { partition_dir } else { path.to_owned() };
        let bases = list_segments(&dir)?;
        if bases.is_empty() {
            if let Some(newest) = list_snapshots(&dir)?.last() {
                return Ok(Self { files: [dir.join(newest.file_name())].into(), current: None, next: None });
            }
            let message = format!(
                "there is no metadata log in {}: no file is named like {}",
                dir.display(),
                segment_name(Offset(0))
            );
            return Err(Error::not_applied(ErrorKind::Invalid, message));
        }

        let next = bases.first().copied();
        Ok(Self { files: bases.into_iter().map(|base| dir.join(segment_name(base))).collect(), current: None, next })
    }

    fn read_item(&mut self) -> Result<Option<DumpItem>, LogError> {
        loop {
            let Some((reader, sequence)) = &mut self.current else {
                let Some(path) = self.files.pop_front() else { return Ok(None) };
                if let Some(damage) = self.open_file(&path)? {
                    return Ok(Some(DumpItem::Damage(damage)));
                }
                continue;
            };

            let file = reader.path().to_owned();
            let position = reader.position();
            let expected = sequence.next;
            let Some(batch) = reader.read_batch(Some(expected))? else {
                // The file has ended. In a log, the next segment must start at the offset after this one's last batch.
                self.next = self.next.map(|_| expected);
                self.current = None;
                continue;
            };

            let item = match sequence.check_and_advance(batch.header()) {
                Ok(()) => DumpItem::Batch(dump_batch(file, position, &batch)),
                Err(reason) => {
                    // The batch itself is valid, so continue after it, with the offset and epoch in its header.
                    *sequence = BatchSequence { next: batch.header().end_offset(), epoch: batch.header().epoch };
                    DumpItem::Damage(FileDamage { file, position, offset: Some(expected), reason: reason.to_string() })
                }
            };
            return Ok(Some(item));
        }
    }

    /// Opens the next file. Returns damage if it is a segment that doesn't start where the previous one ended.
    fn open_file(&mut self, path: &Path) -> Result<Option<FileDamage>, LogError> {
        let base = path.file_name().and_then(|name| name.to_str()).and_then(parse_segment_name);
        let start = base.unwrap_or(Offset(0));
        self.current = Some((BatchReader::open(path, 0)?, BatchSequence::starting_at(start)));
        Ok(self.next.filter(|expected| *expected != start).map(|expected| FileDamage {
            file: path.to_owned(),
            position: 0,
            offset: Some(expected),
            reason: format!("the segment starts at offset {start}, the one before ends at {expected}"),
        }))
    }
}

impl Iterator for LogDump {
    type Item = Result<DumpItem>;

    fn next(&mut self) -> Option<Self::Item> {
        match self.read_item() {
            Ok(item) => item.map(Ok),
            Err(LogError::Damage(damage)) => {
                self.current = None;
                // It is no longer known where the next segment must start, so the offset in its name is used.
                self.next = None;
                Some(Ok(DumpItem::Damage(damage)))
            }
            Err(error) => {
                self.current = None;
                self.files.clear();
                Some(Err(error.into()))
            }
        }
    }
}

fn dump_batch(file: PathBuf, position: u64, batch: &RecordBatch<'_>) -> DumpedBatch {
    let records = batch.records().flatten().map(|record| DumpedRecord {
        offset: record.offset,
        value_len: record.value.len(),
        content: decode_content(&record),
    });
    DumpedBatch { file, position, header: *batch.header(), records: records.collect() }
}

fn decode_content(record: &BatchRecord<'_>) -> Result<RecordContent, UnreadableRecord> {
    match record.control() {
        Some(control) => control.map(RecordContent::Control).map_err(|error| match error.reason() {
            DecodeReason::UnknownControlType { found } => UnreadableRecord::Unknown(UnknownRecord::Control(found)),
            _ => UnreadableRecord::Damaged(error),
        }),
        None => match VersionedRecord::decode(record.value) {
            Ok(decoded) => Ok(RecordContent::Metadata(decoded)),
            Err(error) => match RecordKind::of(record.value) {
                Ok(kind) if !kind.is_known() => Err(UnreadableRecord::Unknown(UnknownRecord::Metadata(kind))),
                _ => Err(UnreadableRecord::Damaged(error)),
            },
        },
    }
}
