//! The place of each entry, shared by the writing thread and all readers.

use std::collections::{BTreeMap, VecDeque};

use kafka_log::FileDamage;
use kafka_log::disk::{DiskError, DiskFile};
use parking_lot::RwLock;

use super::entry;
use super::frame::{self, FRAME_HEADER_LEN};
use crate::quorum::types::{LogId, RaftEntry, log_id};

/// How many bytes of the newest entries are kept in memory, because entries are nearly always applied right after they
/// were written.
const RECENT_BYTES_MAX: usize = 16 * 1024 * 1024;

/// The place of an entry's frame in its segment.
#[derive(Debug, Clone, Copy)]
pub(super) struct FrameLocation {
    pub(super) term: u64,
    pub(super) position: u64,
    pub(super) size: u32,
}

/// A segment of consecutive entries.
#[derive(Debug)]
pub(super) struct RaftSegment {
    /// The index of the first entry, even if the segment is still empty.
    pub(super) first: u64,
    pub(super) file: DiskFile,
    pub(super) frame_locations: Vec<FrameLocation>,
}

impl RaftSegment {
    /// The index after the last entry (exclusive).
    pub(super) fn end(&self) -> u64 {
        self.first + self.frame_locations.len() as u64
    }
}

/// Why an entry can't be read.
#[derive(Debug, thiserror::Error)]
pub(crate) enum EntryError {
    #[error(transparent)]
    Disk(#[from] DiskError),
    #[error(transparent)]
    Damage(#[from] FileDamage),
    #[error("entry {0} of Raft's log was purged or never written")]
    Missing(u64),
}

#[derive(Debug, Default)]
pub(super) struct TableState {
    pub(super) segments: VecDeque<RaftSegment>,
    /// The last entry that was removed because a snapshot covers it.
    pub(super) purged: Option<LogId>,
    /// The newest entries with their sizes, by index. There is a gap where a snapshot replaced entries.
    recent: BTreeMap<u64, (RaftEntry, usize)>,
    recent_bytes: usize,
}

impl TableState {
    pub(super) fn new(segments: VecDeque<RaftSegment>, purged: Option<LogId>) -> Self {
        Self { segments, purged, ..Self::default() }
    }

    fn segment_of(&self, index: u64) -> Option<&RaftSegment> {
        let after = self.segments.partition_point(|segment| segment.first <= index);
        self.segments.get(after.checked_sub(1)?).filter(|segment| index < segment.end())
    }

    pub(super) fn locate(&self, index: u64) -> Option<(&RaftSegment, FrameLocation)> {
        let segment = self.segment_of(index)?;
        let place = segment.frame_locations.get(usize::try_from(index - segment.first).ok()?)?;
        Some((segment, *place))
    }

    /// The size of an entry in bytes; 0 if it does not exist.
    fn size_of(&self, index: u64) -> u64 {
        self.locate(index).map_or(0, |(_, place)| u64::from(place.size))
    }

    /// The last entry, or the last purged one if there is none.
    pub(super) fn last(&self) -> Option<LogId> {
        let last = self.segments.iter().rev().find(|segment| !segment.frame_locations.is_empty()).and_then(|segment| {
            let place = segment.frame_locations.last()?;
            Some(log_id(place.term, segment.end() - 1))
        });
        last.filter(|last| self.purged.is_none_or(|purged| purged.index < last.index)).or(self.purged)
    }

    /// The first index in the log (inclusive), or the next one if it is empty.
    fn first(&self) -> u64 {
        let written = self.segments.front().map_or(0, |segment| segment.first);
        written.max(self.purged.map_or(0, |purged| purged.index + 1))
    }

    /// The index after the last entry (exclusive).
    pub(super) fn end(&self) -> u64 {
        self.last().map_or(0, |last| last.index + 1)
    }

    /// Keeps a new entry in memory, and drops the oldest ones beyond [`RECENT_BYTES_MAX`].
    pub(super) fn remember(&mut self, entry: RaftEntry, size: usize) {
        self.recent_bytes += size;
        self.recent.insert(entry.log_id.index, (entry, size));
        while self.recent_bytes > RECENT_BYTES_MAX {
            let Some((_, (_, size))) = self.recent.pop_first() else { break };
            self.recent_bytes -= size;
        }
    }

    /// Drops the entries from `index` on (inclusive) from memory.
    pub(super) fn forget_from(&mut self, index: u64) {
        let forgotten = self.recent.split_off(&index);
        self.recent_bytes -= forgotten.values().map(|(_, size)| size).sum::<usize>();
    }

    /// Removes entries up to this one (inclusive), because a snapshot covers them.
    pub(super) fn purge(&mut self, upto: LogId) {
        self.purged = Some(upto);
        self.recent = self.recent.split_off(&(upto.index + 1));
        self.recent_bytes = self.recent.values().map(|(_, size)| size).sum();
    }

    fn recent(&self, index: u64) -> Option<&RaftEntry> {
        self.recent.get(&index).map(|(entry, _)| entry)
    }
}

/// Reads entries. Every entry that was acknowledged and not purged can be read, but none that is still being written.
#[derive(Debug, Default)]
pub(crate) struct RaftLogTable(RwLock<TableState>);

impl RaftLogTable {
    pub(super) fn new(state: TableState) -> Self {
        Self(RwLock::new(state))
    }

    pub(super) fn with<T>(&self, read: impl FnOnce(&TableState) -> T) -> T {
        read(&self.0.read())
    }

    pub(super) fn change<T>(&self, change: impl FnOnce(&mut TableState) -> T) -> T {
        change(&mut self.0.write())
    }

    /// The last purged entry, and the last entry or the last purged one.
    pub(super) fn ends(&self) -> (Option<LogId>, Option<LogId>) {
        self.with(|state| (state.purged, state.last()))
    }

    /// The part of the range from `start` (inclusive) to `end` (exclusive) that exists.
    pub(super) fn existing_range(&self, start: u64, end: u64) -> std::ops::Range<u64> {
        self.with(|state| start.max(state.first())..end.min(state.end()))
    }

    /// The size in bytes of the existing entries from `start` (inclusive) to `end` (exclusive).
    pub(crate) fn bytes(&self, start: u64, end: u64) -> u64 {
        self.existing_range(start, end).map(|index| self.with(|state| state.size_of(index))).sum()
    }

    /// The end (exclusive) of the entries from `start` (inclusive) on that together have at most `bytes` and are before
    /// `end` (exclusive). At least one entry is included, however large it is.
    pub(super) fn end_within(&self, start: u64, end: u64, bytes: u64) -> u64 {
        self.with(|state| {
            let mut total = 0;
            let fits = |index: &u64| {
                total += state.size_of(*index);
                *index == start || total <= bytes
            };
            start + (start..end).take_while(fits).count() as u64
        })
    }

    /// The entry, if it is still in memory.
    pub(super) fn recent(&self, index: u64) -> Option<RaftEntry> {
        self.with(|state| state.recent(index).cloned())
    }

    /// Reads an entry. This may block on the disk.
    ///
    /// # Errors
    /// The entry does not exist, can't be read, or is damaged.
    pub(crate) fn read(&self, index: u64) -> Result<RaftEntry, EntryError> {
        enum EntryPlace {
            Recent(RaftEntry),
            OnDisk(DiskFile, FrameLocation),
        }
        let found = self.with(|state| match state.recent(index) {
            Some(entry) => Some(EntryPlace::Recent(entry.clone())),
            None => state.locate(index).map(|(segment, place)| EntryPlace::OnDisk(segment.file.clone(), place)),
        });
        let (file, place) = match found.ok_or(EntryError::Missing(index))? {
            EntryPlace::Recent(entry) => return Ok(entry),
            EntryPlace::OnDisk(file, place) => (file, place),
        };

        let mut bytes = vec![0; place.size as usize + FRAME_HEADER_LEN];
        file.read_at(&mut bytes, place.position)?;
        let damage = |reason: String| FileDamage {
            file: file.path().to_owned(),
            position: place.position,
            offset: None,
            reason: format!("entry {index} of Raft's log: {reason}"),
        };
        let frame = frame::parse(&bytes).map_err(|error| damage(error.to_string()))?;
        let entry = entry::decode(frame.entry).map_err(|error| damage(error.to_string()))?;
        if entry.log_id != log_id(place.term, index) {
            return Err(damage(format!("it says that it is {}", entry.log_id)).into());
        }
        Ok(entry)
    }
}
