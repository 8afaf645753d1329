//! The names of files and directories.

use std::path::{Path, PathBuf};
use std::{fs, io};

use metadata_core::id::Offset;
use metadata_core::uuid::Uuid;

use crate::disk::{DiskContext as _, DiskResult};

/// Kafka's directory for the only partition of the metadata topic.
pub const PARTITION_DIR: &str = "__cluster_metadata-0";
/// The directory of Raft's private log.
pub const RAFT_DIR: &str = "raft";
/// The directory for everything that can be rebuilt.
pub const CACHE_DIR: &str = "cache";
/// Logs of earlier migrations that were rolled back. They are never read.
pub const ROLLED_BACK_DIR: &str = "rolled-back";
/// Backups of ZooKeeper from before a takeover. A controller never reads them.
pub const BACKUPS_DIR: &str = "backups";
/// Kafka's name for the file that identifies the directory's owner.
pub const META_PROPERTIES: &str = "meta.properties";
/// Kafka's name for the file with the first records of an empty log.
pub const BOOTSTRAP_CHECKPOINT: &str = "bootstrap.checkpoint";
/// Kafka's name for the lock file.
pub(crate) const LOCK: &str = ".lock";
/// The folder that a file system creates at the root of a disk.
pub(crate) const LOST_AND_FOUND: &str = "lost+found";
/// The suffixes of files that are being written. A file gets its final name once it is complete.
pub(crate) const UNFINISHED: [&str; 2] = [".part", ".tmp"];
/// Kafka's id of the metadata topic (`Uuid.METADATA_TOPIC_ID`).
pub(super) const METADATA_TOPIC_ID: Uuid = Uuid::from_u64_pair(0, 1);

/// The paths inside one data directory.
#[derive(Debug, Clone)]
pub struct DirectoryLayout {
    root: PathBuf,
}

impl DirectoryLayout {
    /// The paths below `data_dir`, which need not exist.
    pub fn new(data_dir: &Path) -> Self {
        Self { root: data_dir.to_owned() }
    }

    /// The data directory itself.
    pub fn root(&self) -> &Path {
        &self.root
    }

    /// The file that is locked while a process uses the directory.
    pub fn lock(&self) -> PathBuf {
        self.root.join(LOCK)
    }

    /// The file that names the directory's cluster and node.
    pub fn meta_properties(&self) -> PathBuf {
        self.root.join(META_PROPERTIES)
    }

    /// The snapshot with the first records of an empty log.
    pub fn bootstrap_checkpoint(&self) -> PathBuf {
        self.root.join(BOOTSTRAP_CHECKPOINT)
    }

    /// Kafka's own directory.
    pub fn partition(&self) -> PathBuf {
        self.root.join(PARTITION_DIR)
    }

    /// The directory of Raft's private log, the vote and the sidecar.
    pub fn raft(&self) -> PathBuf {
        self.root.join(RAFT_DIR)
    }

    /// The empty file that represents the snapshot of an empty log, for Raft.
    pub fn empty_snapshot(&self) -> PathBuf {
        self.raft().join("empty-snapshot")
    }

    /// The directory of the cache.
    pub fn cache(&self) -> PathBuf {
        self.root.join(CACHE_DIR)
    }

    /// The file with the id of the metadata topic.
    pub fn partition_metadata(&self) -> PathBuf {
        self.partition().join("partition.metadata")
    }

    /// The file that says where each epoch starts.
    pub fn leader_epoch_checkpoint(&self) -> PathBuf {
        self.partition().join("leader-epoch-checkpoint")
    }

    /// The file with the last known leader.
    pub fn quorum_state(&self) -> PathBuf {
        self.partition().join("quorum-state")
    }
}

/// The names in a directory, sorted, except for the lock file and `lost+found`; empty if the directory does not exist.
pub fn list_names(dir: &Path) -> DiskResult<Vec<String>> {
    let entries = match fs::read_dir(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries.context("list", dir)?,
    };
    let mut names = Vec::new();
    for entry in entries {
        names.push(entry.context("list", dir)?.file_name().to_string_lossy().into_owned());
    }
    names.retain(|name| name != LOCK && name != LOST_AND_FOUND);
    names.sort();
    Ok(names)
}

/// The final name of a file that may still be being written.
pub fn finished_name(name: &str) -> &str {
    UNFINISHED.iter().find_map(|ending| name.strip_suffix(ending)).unwrap_or(name)
}

/// The content of `partition.metadata`: 43 bytes, without a newline at the end (`PartitionMetadataFile.java`).
pub fn partition_metadata() -> String {
    format!("version: 0\ntopic_id: {METADATA_TOPIC_ID}")
}

/// The first offset (inclusive) of a segment with this name, or `None` if it is not a segment.
pub(crate) fn parse_segment_name(name: &str) -> Option<Offset> {
    parse_number(name.strip_suffix(".log")?, 20).map(Offset)
}

/// The name of the segment that starts at `base` (inclusive).
pub(crate) fn segment_name(base: Offset) -> String {
    format!("{:020}.log", base.0)
}

fn parse_number(digits: &str, length: usize) -> Option<i64> {
    if digits.len() != length || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    digits.parse().ok()
}

#[cfg(test)]
mod tests {
    use metadata_core::id::KRaftLeaderEpoch;
    use metadata_core::log::SnapshotId;

    use super::*;

    #[test]
    fn names_are_kafkas() {
        assert_eq!(segment_name(Offset(42)), "00000000000000000042.log");
        let id = SnapshotId { end_offset: Offset(42), epoch: KRaftLeaderEpoch(3) };
        assert_eq!(id.file_name(), "00000000000000000042-0000000003.checkpoint");
        assert_eq!(SnapshotId::from_file_name(&id.file_name()), Some(id));
        assert_eq!(parse_segment_name("00000000000000000042.log"), Some(Offset(42)));
        assert_eq!(partition_metadata().len(), 43);
    }

    #[test]
    fn other_names_are_no_segments_and_no_snapshots() {
        for name in ["42.log", "00000000000000000042.log.deleted", "-0000000000000000042.log", "00000000000000000042"] {
            assert_eq!(parse_segment_name(name), None, "{name}");
        }
        for name in [
            "bootstrap.checkpoint",
            "00000000000000000042-0000000003.checkpoint.part",
            "00000000000000000042-9999999999.checkpoint",
            "00000000000000000042.checkpoint",
            "99999999999999999999-0000000003.checkpoint",
        ] {
            assert_eq!(SnapshotId::from_file_name(name), None, "{name}");
        }
    }
}
