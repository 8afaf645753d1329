//! The map on disk: `raft/map-GENERATION`, a sequence of `length | CRC-32C | part`, numbers big-endian.
//!
//! What has changed is appended and synced before each sidecar, and the sidecar says how far the file counts. So a torn
//! end is never read, and anything wrong before it is damage. Once most of the file is outdated, the map is written to
//! the next generation, and the old one is removed after the sidecar has named the new one.

use std::fs::File;
use std::io::{self, BufReader, Read};
use std::path::{Path, PathBuf};

use kafka_log::FileDamage;
use kafka_log::damage::LogError;
use kafka_log::disk::{DiskContext as _, DiskFile, DiskResult, FileSystem};
use serde::{Deserialize, Serialize};

use super::{MapPart, QuorumMap};
use crate::codec::{self, ValueKind};
use crate::sealed_file::{self, ChecksummedFileError};

const PREFIX: &str = "map-";
/// The bytes of a part's length.
const LENGTH_BYTES: u64 = 4;
/// How much more than twice the map's size a file may have before it is replaced.
const SLACK_BYTES: u64 = 4 << 20;

/// Which file has the map, and how many of its bytes count.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MapFileEnd {
    pub(crate) generation: u64,
    pub(crate) length: u64,
}

impl MapFileEnd {
    fn path(self, raft_dir: &Path) -> PathBuf {
        raft_dir.join(format!("{PREFIX}{}", self.generation))
    }
}

/// The map, and how much of it is on disk.
#[derive(Debug, Default)]
pub(crate) struct PersistentMap {
    pub(crate) current: QuorumMap,
    /// `None` until the map is in use.
    end: Option<MapFileEnd>,
    /// What the file has; `None` if `current` does not continue it.
    saved: Option<QuorumMap>,
}

impl PersistentMap {
    /// Reads the map up to the end that the sidecar names.
    pub(crate) fn read(raft_dir: &Path, end: Option<MapFileEnd>) -> Result<Self, LogError> {
        let Some(end) = end else { return Ok(Self::default()) };
        let path = end.path(raft_dir);
        let damage = |position: u64, reason: &str| {
            LogError::from(FileDamage { file: path.clone(), position, offset: None, reason: reason.to_owned() })
        };
        let file = match File::open(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Err(damage(0, "it is missing")),
            other => other.context("open", &path)?,
        };

        let mut reader = BufReader::new(file.take(end.length));
        let mut current = QuorumMap::default();
        let mut position = 0;
        while position < end.length {
            let frame = match read_frame(&mut reader) {
                Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {
                    return Err(damage(position, "it is cut off"));
                }
                other => other.context("read", &path)?,
            };
            let value = sealed_file::verify(&frame).map_err(|reason| damage(position, &reason))?;
            let part: MapPart =
                codec::decode(ValueKind::MapPart, value).map_err(|error| error.at(&path, position, "a part"))?;
            current.add_part(part).map_err(|flaw| damage(position, &flaw.to_string()))?;
            position += LENGTH_BYTES + frame.len() as u64;
        }
        Ok(Self { saved: Some(current.clone()), current, end: Some(end) })
    }

    /// What the sidecar must name after [`Self::save`].
    pub(crate) fn end(&self) -> Option<MapFileEnd> {
        self.end
    }

    /// Replaces the map by that of a received snapshot.
    pub(crate) fn replace(&mut self, received: QuorumMap) {
        self.current = received;
        self.saved = None;
    }

    /// Durably writes what has changed. Returns whether an earlier file is obsolete once the sidecar is written.
    pub(crate) fn save(&mut self, disk: &FileSystem, raft_dir: &Path) -> Result<bool, ChecksummedFileError> {
        if !self.current.is_in_use() {
            return Ok(self.end.take().is_some());
        }
        let length_max = 2 * self.current.stored_bytes() as u64 + SLACK_BYTES;
        let before = self.end;
        let end = match (&self.saved, before) {
            (Some(saved), _) if saved.changed_at == self.current.changed_at => return Ok(false),
            (Some(saved), Some(end)) if end.length <= length_max => {
                self.append(&disk.open(&end.path(raft_dir))?, end, saved.revision)?
            }
            _ => {
                let empty = MapFileEnd { generation: before.map_or(1, |end| end.generation + 1), length: 0 };
                let end = self.append(&disk.create(&empty.path(raft_dir))?, empty, 0)?;
                disk.sync_dir(raft_dir)?;
                end
            }
        };
        self.end = Some(end);
        self.saved = Some(self.current.clone());
        Ok(before.is_some_and(|before| before.generation != end.generation))
    }

    /// Writes what is newer than the revision `after` at `end`, over anything that a crash has left there.
    fn append(&self, file: &DiskFile, mut end: MapFileEnd, after: u64) -> Result<MapFileEnd, ChecksummedFileError> {
        for part in self.current.list_parts(after) {
            let sealed = sealed_file::seal(ValueKind::MapPart, &part)?;
            // The codec refuses values of more than 16 MiB.
            let mut frame = u32::try_from(sealed.len()).unwrap_or(u32::MAX).to_be_bytes().to_vec();
            frame.extend(sealed);
            file.write_at(&frame, end.length)?;
            end.length += frame.len() as u64;
        }
        file.sync()?;
        Ok(end)
    }

    /// Removes the files of all other generations. The sidecar on disk must name [`Self::end`].
    pub(crate) fn remove_obsolete_files(&self, disk: &FileSystem, raft_dir: &Path) -> DiskResult<()> {
        let kept = self.end.map(|end| end.path(raft_dir));
        for entry in std::fs::read_dir(raft_dir).context("list", raft_dir)? {
            let entry = entry.context("list", raft_dir)?;
            let is_map = entry.file_name().to_string_lossy().starts_with(PREFIX);
            if is_map && Some(entry.path()) != kept {
                disk.remove(&entry.path())?;
            }
        }
        Ok(())
    }
}

/// The next checksum and part. Memory grows with the bytes that are there, not with the stored length.
fn read_frame(reader: &mut impl Read) -> io::Result<Vec<u8>> {
    let mut length = [0; 4];
    reader.read_exact(&mut length)?;
    let length = u64::from(u32::from_be_bytes(length));
    let mut frame = Vec::new();
    reader.by_ref().take(length).read_to_end(&mut frame)?;
    if frame.len() as u64 != length {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Ok(frame)
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use kafka_log::disk::DiskJournal;

    use super::*;
    use crate::map::{MapChange, MapEntry, MapLimits, MapProposal};

    fn set(map: &mut PersistentMap, index: u64, value: Vec<u8>) {
        let changes = vec![MapChange::new("a", map.current.get("a").map(MapEntry::revision), value)];
        let limits = MapLimits { entries_max: 1, bytes_max: usize::MAX };
        map.current.apply(index, &MapProposal::Entries { changes, limits });
    }

    #[test]
    fn an_unused_or_unchanged_map_touches_no_file() {
        let dir = tempfile::tempdir().unwrap();
        let journal = DiskJournal::default();
        let disk = FileSystem::noted_in(journal.clone());
        let mut map = PersistentMap::default();
        map.save(&disk, dir.path()).unwrap();
        assert_eq!((journal.count(), map.end()), (0, None));

        set(&mut map, 1, vec![7]);
        map.save(&disk, dir.path()).unwrap();
        let operations = journal.count();
        map.save(&disk, dir.path()).unwrap();
        PersistentMap::read(dir.path(), map.end()).unwrap().save(&disk, dir.path()).unwrap();
        assert_eq!(journal.count(), operations);
    }

    #[test]
    fn the_bytes_stay_what_they_are_and_only_those_before_the_end_count() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("map-1");
        let mut map = PersistentMap::default();
        set(&mut map, 9, vec![7]);
        map.save(&FileSystem::default(), dir.path()).unwrap();
        let sound = std::fs::read(&path).unwrap();
        assert_eq!(sound[..4], [0, 0, 0, 15]);
        assert_eq!(sound[8..], [1, 12, 1, 9, 0, 1, 1, b'a', 1, 1, 7]);

        let read = || PersistentMap::read(dir.path(), map.end());
        std::fs::write(&path, [&sound[..], &b"torn"[..]].concat()).unwrap();
        assert_eq!(read().unwrap().current, map.current);
        for at in 0..sound.len() {
            let mut flipped = sound.clone();
            flipped[at] ^= 1;
            std::fs::write(&path, flipped).unwrap();
            assert_matches!(read(), Err(LogError::Damage(_)), "byte {at}");
            std::fs::write(&path, &sound[..at]).unwrap();
            assert_matches!(read(), Err(LogError::Damage(_)), "cut at {at}");
        }
        std::fs::remove_file(&path).unwrap();
        assert_matches!(read(), Err(LogError::Damage(_)));
    }

    #[test]
    fn an_outdated_file_is_replaced_and_stays_valid_until_it_is_removed() {
        let dir = tempfile::tempdir().unwrap();
        let disk = FileSystem::default();
        let mut map = PersistentMap::default();
        for index in 0..20 {
            let end_before = map.end();
            let map_before = map.current.clone();
            set(&mut map, index, vec![7; 500_000]);
            let has_obsolete_file = map.save(&disk, dir.path()).unwrap();
            assert_eq!(PersistentMap::read(dir.path(), end_before).unwrap().current, map_before);
            if has_obsolete_file {
                map.remove_obsolete_files(&disk, dir.path()).unwrap();
            }
            assert_eq!(PersistentMap::read(dir.path(), map.end()).unwrap().current, map.current);
        }
        assert_eq!(map.end().unwrap().generation, 2);
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 1);
    }
}
