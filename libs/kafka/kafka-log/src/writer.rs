//! Writes the log's segments, and finds batches in them.

use std::collections::{BTreeMap, VecDeque};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use metadata_core::id::{KRaftLeaderEpoch, Offset, Position, TimestampMs};
use parking_lot::RwLock;

use super::damage::{FileDamage, LogError};
use super::epochs::EpochCheckpoint;
use super::layout::{parse_segment_name, segment_name};
use super::segment::{BatchReader, BatchSequence};
use crate::batch::BatchHeader;
use crate::disk::{DiskContext, DiskFile, DiskResult, FileSystem};

/// The distance between two entries of a segment's index, in bytes.
const INDEX_INTERVAL: u64 = 16 * 1024;

/// A segment. Its first batch starts at `base` (inclusive).
#[derive(Debug)]
struct LogSegment {
    base: Offset,
    file: DiskFile,
    size: u64,
    /// The offset after its last batch (exclusive).
    end: Offset,
    /// First offsets and byte positions of some batches, ascending. The first batch is always included.
    index: Vec<(Offset, u64)>,
}

impl LogSegment {
    /// Accounts for a batch at the end of the segment, and adds it to the index if an entry is due.
    fn add_batch(&mut self, header: &BatchHeader) {
        if self.index.last().is_none_or(|(_, position)| self.size - position >= INDEX_INTERVAL) {
            self.index.push((header.base_offset, self.size));
        }
        self.size += header.size as u64;
        self.end = header.end_offset();
    }
}

/// The segments of a log, shared by its writer and its readers.
///
/// The segments' base offsets lie between the log's start and its end. Readers only look at batches before the
/// committed end, which the writer announces after writing them. Anything after that may still be truncated.
#[derive(Debug, Default)]
pub struct LogSegments(RwLock<VecDeque<LogSegment>>);

impl LogSegments {
    /// A file and a byte position from which a forward scan finds the batch at `offset`, or `None` if the log has no
    /// such batch.
    pub(crate) fn locate(&self, offset: Offset) -> Option<(PathBuf, u64)> {
        let segments = self.0.read();
        let after = segments.partition_point(|segment| segment.base <= offset);
        let segment = segments.get(after.checked_sub(1)?)?;
        let after = segment.index.partition_point(|(base, _)| *base <= offset);
        let (_, position) = segment.index.get(after.checked_sub(1)?)?;
        Some((segment.file.path().to_owned(), *position))
    }

    fn with_write_lock<T>(&self, change: impl FnOnce(&mut VecDeque<LogSegment>) -> T) -> T {
        change(&mut self.0.write())
    }

    /// Whether the log has a batch at `offset`, committed or not yet.
    pub(crate) fn reaches(&self, offset: Offset) -> bool {
        let segments = self.0.read();
        segments.back().is_some_and(|last| last.end > offset)
    }

    /// The total size of all segments, in bytes.
    pub fn bytes(&self) -> u64 {
        self.0.read().iter().map(|segment| segment.size).sum()
    }
}

/// What was cut from a log when it was opened.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogTruncation {
    /// The number of bytes that were cut.
    pub bytes: u64,
    /// The first invalid batch among them, if there was one.
    pub torn: Option<FileDamage>,
}

/// What is known about a log before it is opened.
#[derive(Debug, Clone, Copy)]
pub struct KnownLogState<'a> {
    /// Everything before this offset (exclusive) was synced and must exist.
    pub end: Offset,
    /// The epochs of the part that must exist.
    pub epochs: &'a EpochCheckpoint,
    /// Segments that start before this offset no longer belong to the log and are removed.
    pub restarted_at: Offset,
}

/// A position at the end of the log to which it can be cut back.
#[derive(Debug, Clone, Copy)]
pub struct TruncationPoint {
    end: Offset,
}

/// The only writer of a log's segments.
///
/// `start <= synced <= end`: batches before `synced` survive a power failure. Appending only moves `end`.
#[derive(Debug)]
pub struct SegmentWriter {
    disk: FileSystem,
    dir: PathBuf,
    segment_bytes: u64,
    segments: Arc<LogSegments>,
    epochs: EpochCheckpoint,
    /// When each epoch began, according to the LeaderChange batches in the log.
    epoch_start_times: BTreeMap<KRaftLeaderEpoch, TimestampMs>,
    start: Offset,
    end: Offset,
    synced: Offset,
    /// Segments that no longer belong to the log.
    replaced: Vec<Offset>,
}

impl SegmentWriter {
    /// Opens the log in `dir`: verifies every batch before `kept.end`, and cuts everything after it. A log without
    /// segments starts at `kept.end`.
    ///
    /// # Errors
    /// Damage before `kept.end`, with the place. A log that ends earlier is damaged too.
    pub fn open(
        disk: &FileSystem,
        dir: &Path,
        segment_bytes: u64,
        kept: KnownLogState<'_>,
    ) -> Result<(Self, Option<LogTruncation>), LogError> {
        let keep_until = kept.end;
        let mut bases = list_segments(dir)?;
        for replaced in bases.extract_if(.., |base| *base < kept.restarted_at) {
            disk.remove(&dir.join(segment_name(replaced)))?;
        }

        // Segments that start after the kept end are cut, so they do not determine where the log starts.
        let start = bases.first().copied().filter(|base| *base <= keep_until).unwrap_or(keep_until);
        let mut writer = Self {
            disk: disk.clone(),
            dir: dir.to_owned(),
            segment_bytes,
            segments: Arc::default(),
            epochs: EpochCheckpoint::default(),
            epoch_start_times: BTreeMap::new(),
            start,
            end: start,
            synced: start,
            replaced: Vec::new(),
        };

        let mut sequence = BatchSequence::starting_at(start);
        let mut cut = LogTruncation { bytes: 0, torn: None };
        for base in bases {
            writer.open_segment(base, kept, &mut sequence, &mut cut)?;
        }
        if writer.end != keep_until {
            let file = writer.last_path().unwrap_or_else(|| dir.join(segment_name(start)));
            let position = file.metadata().map_or(0, |metadata| metadata.len());
            let reason = format!("the log ends here, but it was synced up to offset {keep_until}");
            return Err(FileDamage { file, position, offset: Some(writer.end), reason }.into());
        }
        if cut.bytes > 0 {
            disk.sync_dir(dir)?;
        }

        // If the log restarted from a snapshot, the snapshot's last epoch may have no batch.
        if writer.end == start
            && let Some(epoch) = kept.epochs.last()
        {
            writer.epochs.observe(epoch, start);
        }
        writer.synced = writer.end;
        let truncation = if cut.bytes > 0 { Some(cut) } else { None };
        Ok((writer, truncation))
    }

    /// Verifies one segment and adds it to the log. Whatever lies after `kept.end` is truncated, and recorded in `cut`.
    fn open_segment(
        &mut self,
        base: Offset,
        kept: KnownLogState<'_>,
        sequence: &mut BatchSequence,
        cut: &mut LogTruncation,
    ) -> Result<(), LogError> {
        let keep_until = kept.end;
        let path = self.dir.join(segment_name(base));
        let mut reader = BatchReader::open(&path, 0)?;
        if self.end >= keep_until {
            cut.torn = cut.torn.take().or(find_first_flaw(&mut reader, BatchSequence::starting_at(base))?);
            cut.bytes += reader.file_len();
            return Ok(self.disk.remove(&path)?);
        }
        if base != sequence.next {
            let reason = format!("the segment starts at offset {base}, the one before ends at {}", sequence.next);
            return Err(FileDamage { file: path, position: 0, offset: Some(sequence.next), reason }.into());
        }

        let mut segment = LogSegment { base, file: self.disk.open(&path)?, size: 0, end: base, index: Vec::new() };
        while self.end < keep_until {
            let position = reader.position();
            let Some(batch) = reader.read_batch(Some(sequence.next))? else { break };
            let header = *batch.header();

            let damage = |reason| FileDamage { file: path.clone(), position, offset: Some(sequence.next), reason };
            let mut advanced = *sequence;
            advanced.check_and_advance(&header).map_err(|error| damage(error.to_string()))?;
            // The checksum does not cover the epoch, so compare it with the epoch that is known for this offset.
            let epoch = kept.epochs.epoch_before(header.base_offset.plus(1));
            if epoch != Some(header.epoch) {
                let epoch = match epoch {
                    Some(epoch) => epoch.to_string(),
                    None => "none".to_owned(),
                };
                return Err(damage(format!("the batch has epoch {}, but {epoch} was expected", header.epoch)).into());
            }
            if header.end_offset() > keep_until {
                let reason = format!("the batch reaches past offset {keep_until}, up to which the log was synced");
                return Err(damage(reason).into());
            }

            *sequence = advanced;
            segment.add_batch(&header);
            self.track_epoch(&header);
            self.end = sequence.next;
        }

        let rest = reader.file_len().saturating_sub(segment.size);
        if rest > 0 {
            cut.torn = find_first_flaw(&mut reader, *sequence)?;
            cut.bytes += rest;
            segment.file.set_len(segment.size)?;
            segment.file.sync()?;
        }
        self.segments.with_write_lock(|segments| segments.push_back(segment));
        Ok(())
    }

    /// The table of segments, for readers.
    pub fn segments(&self) -> Arc<LogSegments> {
        Arc::clone(&self.segments)
    }

    /// Where each epoch starts.
    pub fn epochs(&self) -> &EpochCheckpoint {
        &self.epochs
    }

    /// When each epoch began, if the log still contains its first batch.
    pub fn epoch_start_times(&self) -> &BTreeMap<KRaftLeaderEpoch, TimestampMs> {
        &self.epoch_start_times
    }

    /// Records the epoch of a batch. The first batch of an epoch is its LeaderChange, the epoch's only control batch.
    fn track_epoch(&mut self, header: &BatchHeader) {
        let is_new = self.epochs.last().is_none_or(|last| last < header.epoch);
        self.epochs.observe(header.epoch, header.base_offset);
        if is_new {
            self.prune_epoch_start_times();
            if header.control {
                self.epoch_start_times.insert(header.epoch, header.timestamp);
            }
        }
    }

    /// Removes the start times of epochs that are no longer in the log.
    fn prune_epoch_start_times(&mut self) {
        let epochs = self.epochs.as_slice();
        self.epoch_start_times.retain(|known_epoch, _| epochs.iter().any(|(epoch, _)| epoch == known_epoch));
    }

    /// The first offset of the log (inclusive).
    pub fn start(&self) -> Offset {
        self.start
    }

    /// The offset after the last batch (exclusive), committed or not yet.
    pub fn end(&self) -> Offset {
        self.end
    }

    fn last_path(&self) -> Option<PathBuf> {
        self.segments.with_write_lock(|segments| segments.back().map(|segment| segment.file.path().to_owned()))
    }

    /// Appends a batch at the log's end.
    ///
    /// After an error the log may have a torn end and must not be written to again.
    pub fn append(&mut self, header: &BatchHeader, bytes: &[u8]) -> DiskResult<()> {
        debug_assert_eq!(header.base_offset, self.end, "batches are appended without gaps");
        let needs_new_segment = self.segments.with_write_lock(|segments| {
            segments.back().is_none_or(|last| last.size > 0 && last.size + header.size as u64 > self.segment_bytes)
        });
        if needs_new_segment {
            self.roll()?;
        }
        self.segments.with_write_lock(|segments| {
            let Some(last) = segments.back_mut() else { return Ok(()) };
            last.file.write_at(bytes, last.size)?;
            last.add_batch(header);
            Ok(())
        })?;

        self.track_epoch(header);
        self.end = header.end_offset();
        Ok(())
    }

    /// Begins the next segment. The previous one is synced first, so that only the last segment ever needs a sync.
    fn roll(&mut self) -> DiskResult<()> {
        self.sync()?;
        let file = self.disk.create(&self.dir.join(segment_name(self.end)))?;
        self.disk.sync_dir(&self.dir)?;
        let segment = LogSegment { base: self.end, file, size: 0, end: self.end, index: Vec::new() };
        self.segments.with_write_lock(|segments| segments.push_back(segment));
        Ok(())
    }

    /// Makes everything appended so far durable.
    pub fn sync(&mut self) -> DiskResult<()> {
        if self.synced == self.end {
            return Ok(());
        }
        let last = self.segments.with_write_lock(|segments| segments.back().map(|segment| segment.file.clone()));
        if let Some(file) = last {
            file.sync()?;
        }
        self.synced = self.end;
        Ok(())
    }

    /// The current end, to which the log can be cut back later.
    pub fn mark(&self) -> TruncationPoint {
        TruncationPoint { end: self.end }
    }

    /// Truncates everything that was appended since `mark`. None of it may have been announced to readers yet.
    pub fn cut_back(&mut self, mark: TruncationPoint) -> Result<(), LogError> {
        while self.segments.with_write_lock(|segments| segments.back().is_some_and(|last| last.base >= mark.end)) {
            if let Some(segment) = self.segments.with_write_lock(VecDeque::pop_back) {
                self.disk.remove(segment.file.path())?;
            }
        }

        // In the segment that is now the last, find the byte position at which `mark` lies, and truncate the file
        // there.
        let last_kept = mark.end.0.checked_sub(1).map(Offset);
        if let Some((path, position)) = last_kept.and_then(|offset| self.segments.locate(offset)) {
            let mut reader = BatchReader::open(&path, position)?;
            let mut size = position;
            while let Some(batch) = reader.read_batch(None)? {
                if batch.header().base_offset >= mark.end {
                    break;
                }
                size += batch.header().size as u64;
            }
            self.segments.with_write_lock(|segments| match segments.back_mut() {
                Some(last) => {
                    last.size = size;
                    last.end = mark.end;
                    last.index.retain(|(base, _)| *base < mark.end);
                    last.file.set_len(size)
                }
                None => Ok(()),
            })?;
        }

        self.epochs.truncate(mark.end);
        self.prune_epoch_start_times();
        self.end = mark.end;
        self.synced = self.synced.min(mark.end);
        Ok(())
    }

    /// Removes segments that lie entirely before `offset` (exclusive), except the last one. Returns the new start.
    pub fn remove_before(&mut self, offset: Offset) -> DiskResult<Offset> {
        loop {
            let second_base = self.segments.with_write_lock(|segments| segments.get(1).map(|segment| segment.base));
            let Some(start) = second_base.filter(|base| *base <= offset) else { break };
            if let Some(segment) = self.segments.with_write_lock(VecDeque::pop_front) {
                self.disk.remove(segment.file.path())?;
            }
            self.start = start;
        }
        self.epochs.trim(self.start);
        self.prune_epoch_start_times();
        self.disk.sync_dir(&self.dir)?;
        Ok(self.start)
    }

    /// Drops the whole log and continues at `position`, where a received snapshot ends. The files are removed with
    /// [`Self::remove_replaced`].
    pub fn restart_at(&mut self, position: Position) {
        self.replaced =
            self.segments.with_write_lock(|segments| segments.drain(..).map(|segment| segment.base).collect());
        let offset = position.end_offset;
        self.epochs = EpochCheckpoint::default();
        self.epoch_start_times.clear();
        if offset > Offset::ZERO {
            self.epochs.observe(position.epoch, offset);
        }
        self.start = offset;
        self.end = offset;
        self.synced = offset;
    }

    /// Removes the files that [`Self::restart_at`] left behind.
    pub fn remove_replaced(&mut self) -> DiskResult<()> {
        for base in std::mem::take(&mut self.replaced) {
            self.disk.remove(&self.dir.join(segment_name(base)))?;
        }
        self.disk.sync_dir(&self.dir)
    }
}

/// Scans the part that will be cut, only to report whether it contains an interrupted write.
fn find_first_flaw(reader: &mut BatchReader, mut sequence: BatchSequence) -> Result<Option<FileDamage>, LogError> {
    loop {
        let position = reader.position();
        let file = reader.path().to_owned();
        match reader.read_batch(Some(sequence.next)) {
            Ok(None) => return Ok(None),
            Ok(Some(batch)) => {
                if let Err(reason) = sequence.check_and_advance(batch.header()) {
                    return Ok(Some(FileDamage {
                        file,
                        position,
                        offset: Some(sequence.next),
                        reason: reason.to_string(),
                    }));
                }
            }
            Err(LogError::Damage(damage)) => return Ok(Some(damage)),
            Err(error) => return Err(error),
        }
    }
}

/// The base offsets of the segments in a directory, ascending.
pub fn list_segments(dir: &Path) -> DiskResult<Vec<Offset>> {
    let mut bases = Vec::new();
    for entry in fs::read_dir(dir).context("list", dir)? {
        let name = entry.context("list", dir)?.file_name();
        bases.extend(name.to_str().and_then(parse_segment_name));
    }
    bases.sort_unstable();
    Ok(bases)
}
