//! Opens Raft's log: reads the existing files, cuts a torn flush, and refuses damage.

use std::collections::VecDeque;
use std::path::Path;

use kafka_log::FileDamage;
use kafka_log::damage::LogError;
use kafka_log::disk::{DiskContext, FileSystem};
use metadata_core::stored_format::{FormatVersion, UnreadableData};

use super::entry::{self, StoredLogId};
use super::frame;
use super::synced::{SyncedFile, SyncedPosition};
use super::table::{FrameLocation, RaftSegment, TableState};
use super::writer::{self, RaftLogFiles};
use crate::codec::{CodecError, ValueKind};
use crate::quorum::types::{LogId, RaftVote};
use crate::sealed_file;

/// The first bytes of a segment: its file type and the version of its frames.
pub(super) const SEGMENT_MAGIC: [u8; 8] = *b"kraft-e\x01";

/// The end of a flush that was in progress when the machine stopped. It was not acknowledged, and has been cut.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct TornFlush {
    /// The place, and what was invalid there.
    pub(crate) place: FileDamage,
    /// The number of bytes that were cut.
    pub(crate) bytes: u64,
}

/// The content of the log.
#[derive(Debug)]
pub(crate) struct OpenedRaftLog {
    pub(super) files: RaftLogFiles,
    pub(super) state: TableState,
    pub(super) vote: Option<RaftVote>,
    /// The torn flush that was cut, if any.
    pub(crate) torn: Option<TornFlush>,
}

impl OpenedRaftLog {
    /// Opens the log in the existing folder `dir`. A segment is closed when it reaches `segment_bytes`.
    ///
    /// # Errors
    /// Damage that is not a torn flush, with the place.
    pub(crate) fn open(disk: &FileSystem, dir: &Path, segment_bytes: u64) -> Result<Self, LogError> {
        let vote = writer::read_vote(dir)?;
        let purged: Option<StoredLogId> = sealed_file::read(&writer::purged_path(dir), ValueKind::Purged)?;
        let purged: Option<LogId> = purged.map(Into::into);
        let (synced_file, synced) = SyncedFile::open(disk, &writer::synced_path(dir))?;
        let first_indexes = list_first_indexes(dir)?;

        let mut segments = VecDeque::new();
        let mut torn = None;
        let mut previous_end = None;
        for (number, first) in first_indexes.iter().enumerate() {
            let is_last = number + 1 == first_indexes.len();
            let path = dir.join(writer::segment_name(*first));
            check_follows(&path, *first, previous_end, purged)?;
            let file = disk.open(&path)?;
            let bytes = std::fs::read(&path).context("read", &path)?;
            let scanned = scan(&bytes, *first).ok_or_else(|| explain_foreign_segment(&path, &bytes))?;

            let segment = RaftSegment { first: *first, file, frame_locations: scanned.frame_locations };
            if let Some(FrameFlaw::Unreadable(error)) = scanned.flaw {
                return Err(error.at(&path, scanned.end, &format!("entry {} of Raft's log", segment.end())));
            } else if let Some(FrameFlaw::Torn(reason)) = scanned.flaw {
                let place = FileDamage { file: path.clone(), position: scanned.end, offset: None, reason };
                check_torn(&bytes, &place, SyncedPart::of_segment(*first, is_last, synced))?;
                segment.file.set_len(scanned.end)?;
                torn = Some(TornFlush { bytes: bytes.len() as u64 - scanned.end, place });
            } else {
                check_reaches_synced_position(&path, *first, scanned.end, is_last, synced)?;
            }
            previous_end = Some(segment.end());
            segments.push_back(segment);
        }

        if segments.is_empty()
            && let Some(synced) = synced
        {
            check_all_purged(dir, synced, purged)?;
        }
        let state = TableState::new(segments, purged);
        let mut files = RaftLogFiles::new(disk.clone(), dir.to_owned(), segment_bytes, synced_file);
        files.resume_last_segment(&state)?;
        Ok(Self { files, state, vote, torn })
    }

    /// The term of the vote, which is the latest that this node knows; 0 before its first vote.
    pub(crate) fn term(&self) -> u64 {
        self.vote.map_or(0, |vote| vote.leader_id.term)
    }

    /// All entries that are not purged.
    #[cfg(feature = "testkit")]
    pub(crate) fn read_entries(self) -> Result<Vec<crate::quorum::types::RaftEntry>, super::EntryError> {
        let table = super::RaftLogTable::new(self.state);
        table.existing_range(0, u64::MAX).map(|index| table.read(index)).collect()
    }

    /// The last entry, or the last purged one.
    pub(crate) fn last(&self) -> Option<LogId> {
        self.state.last()
    }
}

/// How much of a segment is known to be synced.
#[derive(Clone, Copy)]
enum SyncedPart {
    Whole,
    /// The bytes before this position.
    UpTo(u64),
}

impl SyncedPart {
    fn of_segment(first: u64, is_last: bool, synced: Option<SyncedPosition>) -> Self {
        // Every segment is synced before the next is begun.
        if !is_last {
            return Self::Whole;
        }
        match synced {
            Some(synced) if synced.segment == first => Self::UpTo(synced.position),
            Some(synced) if synced.segment > first => Self::Whole,
            _ => Self::UpTo(0),
        }
    }
}

/// Checks that a segment starts where the previous one ended, except for entries that were purged in between.
fn check_follows(path: &Path, first: u64, previous_end: Option<u64>, purged: Option<LogId>) -> Result<(), FileDamage> {
    let purged_end = purged.map_or(0, |purged| purged.index + 1);
    let follows = match previous_end {
        Some(previous_end) => first == previous_end || (first > previous_end && first <= purged_end),
        None => first <= purged_end,
    };
    if follows {
        return Ok(());
    }
    let expected = previous_end.unwrap_or(0).max(purged_end);
    let reason = format!("the segment starts with entry {first} of Raft's log, but entry {expected} was expected");
    Err(FileDamage { file: path.to_owned(), position: 0, offset: None, reason })
}

/// Checks that the last segment is not shorter than what was synced, even if all of its entries are valid.
fn check_reaches_synced_position(
    path: &Path,
    first: u64,
    end: u64,
    is_last: bool,
    synced: Option<SyncedPosition>,
) -> Result<(), FileDamage> {
    let damage = |reason| Err(FileDamage { file: path.to_owned(), position: end, offset: None, reason });
    match synced {
        Some(synced) if is_last && synced.segment == first && synced.position > end => {
            damage(format!("the segment ends here, but was synced up to byte {}", synced.position))
        }
        Some(synced) if is_last && synced.segment > first => {
            damage(format!("the segment that starts with entry {} of Raft's log is missing", synced.segment))
        }
        _ => Ok(()),
    }
}

/// If there are no segments, everything that was ever synced must have been purged.
fn check_all_purged(dir: &Path, synced: SyncedPosition, purged: Option<LogId>) -> Result<(), FileDamage> {
    let had_no_entries = synced.position <= SEGMENT_MAGIC.len() as u64;
    let was_purged = purged.is_some_and(|purged| purged.index >= synced.segment);
    if had_no_entries || was_purged {
        return Ok(());
    }
    let file = dir.join(writer::segment_name(synced.segment));
    Err(FileDamage { file, position: 0, offset: None, reason: "the segment is missing".to_owned() })
}

/// Accepts a torn flush: invalid bytes after the synced position, with no later flush after them.
fn check_torn(bytes: &[u8], place: &FileDamage, synced: SyncedPart) -> Result<(), FileDamage> {
    let damage = |why: String| Err(FileDamage { reason: format!("{}; {why}", place.reason), ..place.clone() });
    match synced {
        SyncedPart::Whole => return damage("a later segment follows, so it was synced".to_owned()),
        SyncedPart::UpTo(end) if place.position < end => {
            return damage(format!("the segment was synced up to byte {end}"));
        }
        SyncedPart::UpTo(_) => {}
    }
    match frame::find_flush_start(bytes, 0, place.position + 1) {
        Some(later) => damage(format!("a later entry is valid, at byte {later}")),
        None => Ok(()),
    }
}

struct SegmentScan {
    frame_locations: Vec<FrameLocation>,
    /// The position after the last valid frame (exclusive).
    end: u64,
    /// Why there is no frame after it, unless the segment ends there.
    flaw: Option<FrameFlaw>,
}

/// Why there is no entry where one is expected.
enum FrameFlaw {
    /// The bytes are not a valid frame for this place, so they may belong to a torn flush.
    Torn(String),
    /// The frame is valid, but its entry is unknown to this version.
    Unreadable(CodecError),
}

/// The error for a file that does not begin with [`SEGMENT_MAGIC`].
fn explain_foreign_segment(path: &Path, bytes: &[u8]) -> LogError {
    let [file_type @ .., known] = SEGMENT_MAGIC;
    let file = path.to_owned();
    // The version has no checksum. But another version has other frames, so before one of ours it must be damaged.
    let version = bytes.strip_prefix(&file_type).and_then(<[u8]>::split_first);
    let version = version.filter(|(_, frames)| frame::parse(frames).is_err());
    match version.map(|(found, _)| FormatVersion(known.into()).check((*found).into())) {
        Some(Err(newer @ UnreadableData::Newer { .. })) => LogError::Newer { file, reason: newer.to_string() },
        _ => FileDamage { file, position: 0, offset: None, reason: "it is not a segment of Raft's log".to_owned() }
            .into(),
    }
}

/// Reads a segment's frames; `None` if the file is not a segment of this version.
fn scan(bytes: &[u8], first: u64) -> Option<SegmentScan> {
    let mut scanned = SegmentScan { frame_locations: Vec::new(), end: 0, flaw: None };
    let Some(mut rest) = bytes.strip_prefix(&SEGMENT_MAGIC) else {
        // The file is created and then its first bytes are written, so either may be all that reached the disk.
        if SEGMENT_MAGIC.starts_with(bytes) || bytes.iter().all(|byte| *byte == 0) {
            scanned.flaw = Some(FrameFlaw::Torn("the segment's header is incomplete".to_owned()));
            return Some(scanned);
        }
        return None;
    };
    scanned.end = SEGMENT_MAGIC.len() as u64;
    while !rest.is_empty() {
        match parse_frame_location(rest, scanned.end, first + scanned.frame_locations.len() as u64) {
            Ok((location, size)) => {
                scanned.frame_locations.push(location);
                scanned.end += size;
                rest = usize::try_from(size).ok().and_then(|size| rest.get(size..)).unwrap_or_default();
            }
            Err(flaw) => {
                scanned.flaw = Some(flaw);
                break;
            }
        }
    }
    Some(scanned)
}

/// The place of the entry at the start of `bytes`, which must have the index `index`, and its frame's size.
fn parse_frame_location(bytes: &[u8], position: u64, index: u64) -> Result<(FrameLocation, u64), FrameFlaw> {
    let frame = frame::parse(bytes).map_err(|error| FrameFlaw::Torn(error.to_string()))?;
    if frame.flush_start > position {
        let reason = format!("the frame says that its flush starts after it, at byte {}", frame.flush_start);
        return Err(FrameFlaw::Torn(reason));
    }
    let entry = entry::decode(frame.entry).map_err(FrameFlaw::Unreadable)?;
    if entry.log_id.index != index {
        let found = entry.log_id.index;
        return Err(FrameFlaw::Torn(format!("found entry {found} of Raft's log where entry {index} is expected")));
    }
    let location = FrameLocation { term: entry.log_id.leader_id.term, position, size: frame.entry.len() as u32 };
    Ok((location, frame.size()))
}

/// The index of the first entry of each segment in `dir`, ascending.
fn list_first_indexes(dir: &Path) -> Result<Vec<u64>, LogError> {
    let mut first_indexes = Vec::new();
    for entry in std::fs::read_dir(dir).context("list", dir)? {
        let name = entry.context("list", dir)?.file_name();
        first_indexes.extend(name.to_str().and_then(writer::parse_segment_name));
    }
    first_indexes.sort_unstable();
    Ok(first_indexes)
}
