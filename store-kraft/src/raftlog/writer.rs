//! The files of Raft's log, owned by one thread.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use kafka_log::damage::LogError;
use kafka_log::disk::{DiskFile, DiskResult, FileSystem};
use metadata_core::error::ErrorKind;
use openraft::vote::leader_id_std::LeaderId;
use serde::{Deserialize, Serialize};

use super::entry::{self, StoredLogId};
use super::frame;
use super::open::SEGMENT_MAGIC;
use super::synced::{SyncedFile, SyncedPosition};
use super::table::{FrameLocation, RaftLogTable, RaftSegment, TableState};
use crate::codec::ValueKind;
use crate::health::LogHealth;
use crate::quorum::types::{LogId, RaftEntry, RaftVote};
use crate::sealed_file::{self, ChecksummedFileError};

/// How much of the write buffer's memory is kept between flushes.
const BUFFER_BYTES_KEPT: usize = 1 << 20;

/// Why Raft's log could not be written. Nothing may be written after such an error: see [`DiskFile::sync`].
#[derive(Debug, thiserror::Error)]
pub(crate) enum RaftLogWriteError {
    #[error(transparent)]
    Disk(#[from] kafka_log::disk::DiskError),
    #[error(transparent)]
    Sealed(#[from] ChecksummedFileError),
    #[error("entry {index} of Raft's log can't be encoded: {source}")]
    Encode { index: u64, source: crate::codec::CodecError },
    #[error("entry {found} of Raft's log was to be written, but entry {expected} was expected")]
    Gap { found: u64, expected: u64 },
}

/// The vote as it is stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoredVote {
    term: u64,
    voted_for: u64,
    committed: bool,
}

impl From<&RaftVote> for StoredVote {
    fn from(vote: &RaftVote) -> Self {
        Self { term: vote.leader_id.term, voted_for: vote.leader_id.voted_for, committed: vote.committed }
    }
}

impl From<StoredVote> for RaftVote {
    fn from(stored: StoredVote) -> Self {
        let leader_id = LeaderId { term: stored.term, voted_for: stored.voted_for };
        Self { leader_id, committed: stored.committed }
    }
}

pub(super) fn segment_name(first: u64) -> String {
    format!("{first:020}.entries")
}

pub(super) fn parse_segment_name(name: &str) -> Option<u64> {
    let digits = name.strip_suffix(".entries")?;
    if digits.len() != 20 || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    digits.parse().ok()
}

pub(super) fn synced_path(dir: &Path) -> PathBuf {
    dir.join("synced")
}

pub(super) fn purged_path(dir: &Path) -> PathBuf {
    dir.join("purged")
}

pub(crate) fn vote_path(dir: &Path) -> PathBuf {
    dir.join("vote")
}

/// The last saved vote.
pub(super) fn read_vote(dir: &Path) -> Result<Option<RaftVote>, LogError> {
    let stored: Option<StoredVote> = sealed_file::read(&vote_path(dir), ValueKind::Vote)?;
    Ok(stored.map(Into::into))
}

/// The files. They are not shared: others see their content through the table.
#[derive(Debug)]
pub(super) struct RaftLogFiles {
    disk: FileSystem,
    dir: PathBuf,
    segment_bytes: u64,
    synced: SyncedFile,
    last: Option<LastSegment>,
    buffer: Vec<u8>,
}

/// The segment that entries are appended to.
#[derive(Debug)]
struct LastSegment {
    /// The index of its first entry.
    first: u64,
    file: DiskFile,
    /// Its length in bytes.
    length: u64,
}

impl RaftLogFiles {
    pub(super) fn new(disk: FileSystem, dir: PathBuf, segment_bytes: u64, synced: SyncedFile) -> Self {
        Self { disk, dir, segment_bytes, synced, last: None, buffer: Vec::new() }
    }

    /// Prepares to append to the last segment of an opened log. The segment is synced first, because the previous
    /// process may have ended before it synced its last writes.
    pub(super) fn resume_last_segment(&mut self, state: &TableState) -> DiskResult<()> {
        let Some(segment) = state.segments.back() else { return Ok(()) };
        let mut length = segment.file.len()?;
        if length < SEGMENT_MAGIC.len() as u64 {
            segment.file.write_at(&SEGMENT_MAGIC, 0)?;
            length = SEGMENT_MAGIC.len() as u64;
        }
        segment.file.sync()?;
        self.disk.sync_dir(&self.dir)?;
        self.last = Some(LastSegment { first: segment.first, file: segment.file.clone(), length });
        self.synced.raise(SyncedPosition { segment: segment.first, position: length })
    }

    /// Writes entries as one flush and syncs them. Once this returns, they are durable and can be read.
    pub(super) fn append(&mut self, table: &RaftLogTable, entries: &[RaftEntry]) -> Result<(), RaftLogWriteError> {
        let Some(first) = entries.first().map(|entry| entry.log_id.index) else { return Ok(()) };
        // A gap is only allowed right after everything was purged: the log then restarts there.
        let (expected, is_empty) = table.with(|state| (state.end(), state.last() == state.purged));
        if first != expected && !is_empty {
            return Err(RaftLogWriteError::Gap { found: first, expected });
        }
        let follows = table.with(|state| state.segments.back().is_some_and(|last| last.end() == first));
        let full = self.last.as_ref().is_none_or(|last| last.length >= self.segment_bytes);
        if full || !follows {
            self.roll(table, first)?;
        }

        let Some(LastSegment { first: segment, file, length }) = &mut self.last else { return Ok(()) };
        let flush_start = *length;
        self.buffer.clear();
        let mut locations = Vec::with_capacity(entries.len());
        let mut sizes = Vec::with_capacity(entries.len());
        for (expected, entry) in (first..).zip(entries) {
            let index = entry.log_id.index;
            if index != expected {
                return Err(RaftLogWriteError::Gap { found: index, expected });
            }
            let bytes = entry::encode(entry).map_err(|source| RaftLogWriteError::Encode { index, source })?;
            let position = flush_start + self.buffer.len() as u64;
            locations.push(FrameLocation { term: entry.log_id.leader_id.term, position, size: bytes.len() as u32 });
            sizes.push(bytes.len());
            frame::put(&mut self.buffer, flush_start, &bytes);
        }

        file.write_at(&self.buffer, flush_start)?;
        file.sync()?;
        *length += self.buffer.len() as u64;
        self.synced.raise(SyncedPosition { segment: *segment, position: *length })?;
        // After a large flush, don't keep its buffer for many small ones.
        self.buffer.shrink_to(BUFFER_BYTES_KEPT);

        table.change(|state| {
            if let Some(last) = state.segments.back_mut() {
                last.frame_locations.extend(locations);
            }
            for (entry, size) in entries.iter().zip(sizes) {
                state.remember(entry.clone(), size);
            }
        });
        Ok(())
    }

    /// Begins a segment. The previous one is already synced, because every flush is.
    fn roll(&mut self, table: &RaftLogTable, first: u64) -> DiskResult<()> {
        let file = self.disk.create(&self.dir.join(segment_name(first)))?;
        file.write_at(&SEGMENT_MAGIC, 0)?;
        file.sync()?;
        self.disk.sync_dir(&self.dir)?;
        table.change(|state| {
            state.segments.push_back(RaftSegment { first, file: file.clone(), frame_locations: Vec::new() });
            state.forget_from(first);
        });
        self.last = Some(LastSegment { first, file, length: SEGMENT_MAGIC.len() as u64 });
        Ok(())
    }

    /// Removes the entries from `index` on (inclusive), durably.
    pub(super) fn truncate(&mut self, table: &RaftLogTable, index: u64) -> Result<(), RaftLogWriteError> {
        let cut = table.with(|state| state.locate(index).map(|(segment, place)| (segment.first, place.position)));
        let Some((segment, position)) = cut else { return Ok(()) };
        self.synced.lower(SyncedPosition { segment, position })?;

        // Remove later segments first, from the last one backwards, so that a crash in between leaves no gap in the
        // log.
        while let Some(last) = table.change(|state| match state.segments.back() {
            Some(last) if last.first > segment => state.segments.pop_back(),
            _ => None,
        }) {
            self.disk.remove(last.file.path())?;
            self.disk.sync_dir(&self.dir)?;
        }

        let file = table.change(|state| {
            state.forget_from(index);
            let last = state.segments.back_mut()?;
            last.frame_locations.truncate(usize::try_from(index - last.first).unwrap_or(0));
            Some(last.file.clone())
        });
        if let Some(file) = file {
            file.set_len(position)?;
            file.sync()?;
            self.last = Some(LastSegment { first: segment, file, length: position });
        }
        Ok(())
    }

    /// Removes the entries up to `upto` (inclusive). Only whole segments are deleted from the disk.
    pub(super) fn purge(&mut self, table: &RaftLogTable, upto: LogId) -> Result<(), RaftLogWriteError> {
        if table.with(|state| state.purged.is_some_and(|purged| purged.index >= upto.index)) {
            return Ok(());
        }
        sealed_file::write(&self.disk, &purged_path(&self.dir), ValueKind::Purged, &StoredLogId::from(upto))?;
        table.change(|state| state.purge(upto));
        loop {
            // Keep the last segment, because the mark refers to it.
            let removed = table.change(|state| {
                let start_of_second = state.segments.get(1)?.first;
                if start_of_second <= upto.index + 1 { state.segments.pop_front() } else { None }
            });
            let Some(segment) = removed else { break };
            self.disk.remove(segment.file.path())?;
        }
        self.disk.sync_dir(&self.dir)?;
        Ok(())
    }

    /// Saves the vote, durably.
    pub(super) fn save_vote(&self, vote: &RaftVote) -> Result<(), RaftLogWriteError> {
        Ok(sealed_file::write(&self.disk, &vote_path(&self.dir), ValueKind::Vote, &StoredVote::from(vote))?)
    }
}

/// A request to the thread, with the channel for its answer.
pub(super) enum WriterCommand {
    Append(Vec<RaftEntry>, WriterReply),
    Truncate(u64, WriterReply),
    Purge(LogId, WriterReply),
    SaveVote(RaftVote, WriterReply),
}

pub(super) type WriterReply = tokio::sync::oneshot::Sender<Result<(), Arc<RaftLogWriteError>>>;

/// Processes requests one after the other until the channel is closed. After the first failure, every request fails
/// with the same error.
pub(super) fn run(
    mut files: RaftLogFiles,
    table: &RaftLogTable,
    commands: std::sync::mpsc::Receiver<WriterCommand>,
    health: &LogHealth,
) {
    let mut failed: Option<Arc<RaftLogWriteError>> = None;
    for command in commands {
        let mut carry_out = |work: &dyn Fn(&mut RaftLogFiles) -> Result<(), RaftLogWriteError>| match &failed {
            Some(error) => Err(Arc::clone(error)),
            None => work(&mut files).map_err(Arc::new),
        };
        let (answer, result) = match command {
            WriterCommand::Append(entries, answer) => (answer, carry_out(&|files| files.append(table, &entries))),
            WriterCommand::Truncate(index, answer) => (answer, carry_out(&|files| files.truncate(table, index))),
            WriterCommand::Purge(upto, answer) => (answer, carry_out(&|files| files.purge(table, upto))),
            WriterCommand::SaveVote(vote, answer) => (answer, carry_out(&|files| files.save_vote(&vote))),
        };
        if let Err(error) = &result {
            failed.get_or_insert_with(|| {
                tracing::error!(%error, "Raft's log stops");
                health.stop(ErrorKind::Unavailable, error.to_string());
                Arc::clone(error)
            });
        }
        // The caller may have been cancelled in the meantime, but the request was completed.
        let _ = answer.send(result);
    }
}
