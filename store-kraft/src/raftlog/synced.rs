//! The file `synced`: how far the last segment is known to be on disk.
//!
//! It is overwritten in place after each sync of the segment, without a sync of its own. So it only costs a write to
//! the page cache, survives a killed process, and after a power failure may at worst show too little. Before a segment
//! is cut to a size below the mark, the mark is durably lowered.

use std::path::Path;

use kafka_log::disk::{DiskContext, DiskFile, DiskResult, FileSystem};

/// Everything before byte `position` of the segment that starts with entry `segment` is synced, and so are all earlier
/// segments.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct SyncedPosition {
    pub(super) segment: u64,
    pub(super) position: u64,
}

/// The size of the file: the segment and the position, with eight bytes each, and their CRC-32C.
const FILE_LEN: usize = 20;

#[derive(Debug)]
pub(super) struct SyncedFile {
    file: DiskFile,
}

impl SyncedFile {
    /// Opens or creates the file and reads the mark. A torn or empty file has none.
    pub(super) fn open(disk: &FileSystem, path: &Path) -> DiskResult<(Self, Option<SyncedPosition>)> {
        let mark = match std::fs::read(path) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
                disk.create(path)?;
                None
            }
            other => parse(&other.context("read", path)?),
        };
        Ok((Self { file: disk.open(path)? }, mark))
    }

    /// Raises the mark after a sync.
    pub(super) fn raise(&self, mark: SyncedPosition) -> DiskResult<()> {
        self.file.write_at(&encode(mark), 0)
    }

    /// Lowers the mark durably, before the data after it is removed.
    pub(super) fn lower(&self, mark: SyncedPosition) -> DiskResult<()> {
        self.file.write_at(&encode(mark), 0)?;
        self.file.sync()
    }
}

fn encode(mark: SyncedPosition) -> [u8; FILE_LEN] {
    let mut bytes = [0; FILE_LEN];
    let (numbers, crc) = bytes.split_at_mut(16);
    let (segment, position) = numbers.split_at_mut(8);
    segment.copy_from_slice(&mark.segment.to_be_bytes());
    position.copy_from_slice(&mark.position.to_be_bytes());
    crc.copy_from_slice(&crc32c::crc32c(numbers).to_be_bytes());
    bytes
}

fn parse(bytes: &[u8]) -> Option<SyncedPosition> {
    let (segment, rest) = bytes.split_first_chunk::<8>()?;
    let (position, crc) = rest.split_first_chunk::<8>()?;
    let numbers = bytes.get(..16)?;
    if crc != crc32c::crc32c(numbers).to_be_bytes() {
        return None;
    }
    Some(SyncedPosition { segment: u64::from_be_bytes(*segment), position: u64::from_be_bytes(*position) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mark_comes_back_and_a_torn_one_is_none() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("synced");
        let (file, mark) = SyncedFile::open(&FileSystem::default(), &path).unwrap();
        assert_eq!(mark, None);
        let written = SyncedPosition { segment: 7, position: 99 };
        file.raise(written).unwrap();
        assert_eq!(SyncedFile::open(&FileSystem::default(), &path).unwrap().1, Some(written));
        let sound = std::fs::read(&path).unwrap();
        for at in 0..sound.len() {
            let mut flipped = sound.clone();
            flipped[at] ^= 1;
            assert_eq!(parse(&flipped), None, "byte {at}");
            assert_eq!(parse(&sound[..at]), None, "cut at {at}");
        }
    }
}
