//! Snapshots and the bootstrap file: a header, batches of records, a footer (`RecordsSnapshotWriter.java`,
//! `BatchFileWriter.java`).

use std::fs;
use std::path::{Path, PathBuf};

use metadata_core::id::{KRaftLeaderEpoch, Offset, Position, TimestampMs};
use metadata_core::image::{MetadataDelta, MetadataImage, UnwritableMetadata};
use metadata_core::log::SnapshotId;
use metadata_core::metadata_version::MetadataVersion;
use metadata_core::record::{
    ControlRecord, FeatureLevelRecord, SnapshotFooterRecord, SnapshotHeaderRecord, VersionedRecord,
};

use super::damage::{FileDamage, LogError};
use super::layout::finished_name;
use super::segment::{BatchReader, BatchSequence};
use crate::batch::{BatchBuilder, BatchFull, BatchRecord, RecordBatch};
use crate::damage::FormatError;
use crate::disk::{DiskContext, DiskFile, DiskResult, FileSystem};

/// The maximum number of records that Kafka puts into one batch of a snapshot.
const RECORDS_PER_BATCH: usize = 1024;

/// Writes a snapshot under a temporary name. It gets its final name once it is complete and synced. If it is dropped
/// before that, the file is removed, which frees its space on a full disk.
pub struct SnapshotWriter {
    disk: FileSystem,
    file: DiskFile,
    target: PathBuf,
    position: u64,
    /// The offset of the first record in `batch`.
    next: Offset,
    epoch: KRaftLeaderEpoch,
    timestamp: TimestampMs,
    batch: BatchBuilder,
    /// A buffer for encoding records, which is reused.
    frame: Vec<u8>,
    finished: bool,
}

/// Why a snapshot can't be written.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotError {
    /// The file can't be written.
    #[error(transparent)]
    Disk(#[from] crate::disk::DiskError),
    /// A record that could not be encoded. This can't happen to records that were read from a log.
    #[error("{record} does not fit into a snapshot: {reason}")]
    Record {
        /// The name of its type.
        record: &'static str,
        /// What is wrong with it.
        reason: String,
    },
    /// The metadata version can't represent everything, so the snapshot would lose metadata.
    #[error(transparent)]
    Unwritable(#[from] UnwritableMetadata),
}

impl SnapshotWriter {
    /// Begins the snapshot `id` in `dir`. `timestamp` is when the last batch that it covers was written. All its
    /// batches have that time, so the same image always produces the same bytes.
    pub(crate) fn create(
        disk: &FileSystem,
        dir: &Path,
        id: SnapshotId,
        timestamp: TimestampMs,
    ) -> Result<Self, SnapshotError> {
        Self::create_at(disk, dir.join(id.file_name()), id.epoch, timestamp, timestamp)
    }

    /// Begins a bootstrap file. As in Kafka's, its epoch and its header's time are 0; `now` is the time of the batches.
    pub fn create_bootstrap(disk: &FileSystem, target: PathBuf, now: TimestampMs) -> Result<Self, SnapshotError> {
        Self::create_at(disk, target, KRaftLeaderEpoch(0), TimestampMs(0), now)
    }

    fn create_at(
        disk: &FileSystem,
        target: PathBuf,
        epoch: KRaftLeaderEpoch,
        last_contained: TimestampMs,
        timestamp: TimestampMs,
    ) -> Result<Self, SnapshotError> {
        let mut part = target.clone().into_os_string();
        part.push(".part");
        let mut writer = Self {
            disk: disk.clone(),
            file: disk.create(Path::new(&part))?,
            target,
            position: 0,
            next: Offset(0),
            epoch,
            timestamp,
            batch: BatchBuilder::data(timestamp),
            frame: Vec::new(),
            finished: false,
        };

        let header = SnapshotHeaderRecord { last_contained_log_timestamp: last_contained, ..Default::default() };
        writer.write_control(&header.into())?;
        Ok(writer)
    }

    /// Adds a record.
    pub fn push(&mut self, record: &VersionedRecord) -> Result<(), SnapshotError> {
        let name = record.record.name();
        self.frame.clear();
        record.encode(&mut self.frame).map_err(|error| record_error(name, error))?;
        if self.batch.records() >= RECORDS_PER_BATCH {
            self.flush()?;
        }
        match self.batch.push(&self.frame) {
            Err(BatchFull::Bytes(_)) if !self.batch.is_empty() => {
                self.flush()?;
                self.batch.push(&self.frame).map_err(|error| record_error(name, error))
            }
            other => other.map_err(|error| record_error(name, error)),
        }
    }

    fn flush(&mut self) -> Result<(), SnapshotError> {
        if self.batch.is_empty() {
            return Ok(());
        }
        let batch = std::mem::replace(&mut self.batch, BatchBuilder::data(self.timestamp));
        self.write(batch)
    }

    fn write_control(&mut self, record: &ControlRecord) -> Result<(), SnapshotError> {
        let mut batch = BatchBuilder::control(self.timestamp);
        batch.push_control(record).map_err(|error| record_error(record.name(), error))?;
        self.write(batch)
    }

    fn write(&mut self, batch: BatchBuilder) -> Result<(), SnapshotError> {
        let records = batch.records() as i64;
        let bytes = batch.finish(self.next, self.epoch);
        self.file.write_at(&bytes, self.position)?;
        self.position += bytes.len() as u64;
        self.next = self.next.plus(records);
        Ok(())
    }

    /// Completes the snapshot and gives it its final name. Once this returns, it is durable.
    pub fn finish(mut self) -> Result<(), SnapshotError> {
        self.flush()?;
        self.write_control(&SnapshotFooterRecord::default().into())?;
        self.file.sync()?;
        self.disk.rename(self.file.path(), &self.target)?;
        self.finished = true;
        Ok(())
    }
}

impl Drop for SnapshotWriter {
    fn drop(&mut self) {
        if !self.finished {
            // If it can't be removed now, the next open removes it.
            let _ = self.disk.remove(self.file.path());
        }
    }
}

fn record_error(record: &'static str, error: impl std::fmt::Display) -> SnapshotError {
    SnapshotError::Record { record, reason: error.to_string() }
}

/// Writes `image` as the snapshot of its position.
pub fn write_snapshot(disk: &FileSystem, dir: &Path, image: &MetadataImage) -> Result<SnapshotId, SnapshotError> {
    let id = SnapshotId::from(image.position());
    let records = image.to_records()?;
    let mut writer = SnapshotWriter::create(disk, dir, id, image.timestamp())?;
    for record in records {
        writer.push(&record)?;
    }
    writer.finish()?;
    Ok(id)
}

/// Reads a snapshot or bootstrap file. It keeps one batch in memory at a time.
pub struct SnapshotReader {
    file: BatchReader,
    sequence: BatchSequence,
    last_contained: TimestampMs,
    has_read_footer: bool,
}

impl SnapshotReader {
    /// Opens the file and reads its header.
    pub fn open(path: &Path) -> Result<Self, LogError> {
        let mut file = BatchReader::open(path, 0)?;
        let mut sequence = BatchSequence::starting_at(Offset(0));
        let damage = |reason: String| FileDamage { file: path.to_owned(), position: 0, offset: None, reason };
        let batch = file.read_batch(None)?.ok_or_else(|| damage("the file is empty".to_owned()))?;
        sequence.check_and_advance(batch.header()).map_err(|error| damage(error.to_string()))?;
        check_control(&batch).map_err(|error| damage(error.to_string()))?;

        let first = batch.records().next().and_then(Result::ok).and_then(|record| record.control());
        let last_contained = match first {
            Some(Ok(ControlRecord::SnapshotHeader(header))) => header.last_contained_log_timestamp,
            _ => return Err(damage("it does not start with a snapshot header".to_owned()).into()),
        };
        Ok(Self { file, sequence, last_contained, has_read_footer: false })
    }

    /// The records of the next batch of metadata, or `None` after the footer.
    pub(crate) fn read_records(&mut self) -> Result<Option<Vec<VersionedRecord>>, LogError> {
        self.read_next(decode_records)
    }

    /// Checks the checksums and the footer, without decoding the metadata.
    pub fn verify(mut self) -> Result<(), LogError> {
        while self.read_next(|_| Ok(()))?.is_some() {}
        Ok(())
    }

    fn read_next<T>(
        &mut self,
        read: impl Fn(&RecordBatch<'_>) -> Result<T, FormatError>,
    ) -> Result<Option<T>, LogError> {
        loop {
            let position = self.file.position();
            let path = self.file.path().to_owned();
            let damage = |reason| FileDamage { file: path.clone(), position, offset: None, reason };
            let Some(batch) = self.file.read_batch(None)? else {
                if self.has_read_footer {
                    return Ok(None);
                }
                return Err(damage("it has no footer: it was not written to its end".to_owned()).into());
            };
            if self.has_read_footer {
                return Err(damage("a batch follows the footer".to_owned()).into());
            }

            self.sequence.check_and_advance(batch.header()).map_err(|error| damage(error.to_string()))?;
            if batch.header().control {
                check_control(&batch).map_err(|error| damage(error.to_string()))?;
                self.has_read_footer = batch.records().flatten().any(|record| is_footer(&record));
                continue;
            }
            return read(&batch).map(Some).map_err(|reason| damage(reason.to_string()).into());
        }
    }

    /// Replays the whole file.
    pub fn load(mut self, position: Position) -> Result<MetadataImage, LogError> {
        let mut delta = MetadataDelta::new(&MetadataImage::empty());
        let path = self.file.path().to_owned();
        loop {
            let at = self.file.position();
            let Some(records) = self.read_records()? else { break };
            delta.replay_all(&records).map_err(|error| FileDamage {
                file: path.clone(),
                position: at,
                offset: None,
                reason: error.to_string(),
            })?;
        }
        Ok(delta.apply(position, self.last_contained))
    }
}

fn is_footer(record: &BatchRecord<'_>) -> bool {
    matches!(record.control(), Some(Ok(ControlRecord::SnapshotFooter(_))))
}

/// Checks that all control records of a batch are known, because an unknown one may change how the following batches
/// must be read.
pub(crate) fn check_control(batch: &RecordBatch<'_>) -> Result<(), FormatError> {
    for record in batch.records() {
        let record = record.map_err(FormatError::new)?;
        if let Some(Err(error)) = record.control() {
            return Err(FormatError::new(format!("the control record at offset {}: {error}", record.offset)));
        }
    }
    Ok(())
}

/// The metadata records of a data batch, or an error that names the first unreadable one.
pub fn decode_records(batch: &RecordBatch<'_>) -> Result<Vec<VersionedRecord>, FormatError> {
    let mut records = Vec::with_capacity(batch.header().records as usize);
    for record in batch.records() {
        let record = record.map_err(FormatError::new)?;
        let decoded = VersionedRecord::decode(record.value);
        records.push(
            decoded.map_err(|error| FormatError::new(format!("the record at offset {}: {error}", record.offset)))?,
        );
    }
    Ok(records)
}

/// The complete snapshots in a directory, oldest first.
pub fn list_snapshots(dir: &Path) -> DiskResult<Vec<SnapshotId>> {
    let mut ids = Vec::new();
    for entry in fs::read_dir(dir).context("list", dir)? {
        let name = entry.context("list", dir)?.file_name();
        ids.extend(name.to_str().and_then(SnapshotId::from_file_name));
    }
    ids.sort_unstable();
    Ok(ids)
}

/// Removes what interrupted writes left behind: snapshots without their final name, and temporary files of
/// replacements.
pub fn remove_unfinished(disk: &FileSystem, dir: &Path) -> DiskResult<()> {
    for entry in fs::read_dir(dir).context("list", dir)? {
        let path = entry.context("list", dir)?.path();
        if path.file_name().and_then(|name| name.to_str()).is_some_and(|name| finished_name(name) != name) {
            disk.remove(&path)?;
        }
    }
    Ok(())
}

/// The records with which Kafka's tool formats a directory: the metadata version (`BootstrapMetadata.java`).
pub fn bootstrap_records(metadata_version: MetadataVersion) -> Vec<VersionedRecord> {
    let feature = FeatureLevelRecord {
        name: MetadataVersion::FEATURE_NAME.to_owned(),
        feature_level: metadata_version.level(),
        ..Default::default()
    };
    vec![VersionedRecord::new(feature, 0)]
}
