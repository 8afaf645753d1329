//! The sidecar connects Raft's log to the Kafka log: it records which entries the files in `__cluster_metadata-0`
//! contain.
//!
//! ```text
//! Raft's log:   purged <= snapshot <= applied
//! Kafka's log:  end of the snapshot <= end_offset <= content of the files
//! ```
//!
//! The Kafka log is synced before the sidecar is written, and Raft's log is purged after that. So when the log is
//! opened, everything up to `end_offset` must be in the Kafka log. Anything after it is cut first, and then applied
//! again from Raft's log.

use std::path::{Path, PathBuf};

use kafka_log::SnapshotId;
use kafka_log::damage::LogError;
use kafka_log::disk::FileSystem;
use kafka_log::epochs::EpochCheckpoint;
use metadata_core::id::{KRaftLeaderEpoch, Offset};
use serde::{Deserialize, Serialize};

use crate::codec::{self, ValueKind};
use crate::map::file::MapFileEnd;
use crate::quorum::proposal::StoredPosition;
use crate::raftlog::{StoredLastMembership, StoredLogId};
use crate::sealed_file::{self, ChecksummedFileError};
use crate::watermark::StoredWatermark;

/// The sidecar's content: see the module.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(crate) struct Sidecar {
    /// The last applied entry of Raft's log, if any.
    pub(crate) applied: Option<StoredLogId>,
    /// The membership as of `applied`.
    pub(crate) membership: StoredLastMembership,
    /// The end of the Kafka log as of `applied` (exclusive).
    pub(crate) end_offset: i64,
    /// Where each epoch of the Kafka log starts (inclusive), as far back as the log reaches.
    pub(crate) epochs: Vec<(i32, i64)>,
    /// Where the log restarted when a received snapshot replaced it (inclusive). Segments that start earlier belong to
    /// the old log and are removed.
    pub(crate) restarted_at: i64,
    /// The transaction that was open as of `applied`.
    pub(crate) transaction: Option<PendingTransaction>,
    /// The newest snapshot.
    pub(crate) snapshot: Option<StoredSnapshot>,
    /// The offset (inclusive) from which the log was last kept for a store that lags behind. It is saved because after
    /// a restart it may take a while until that store repeats its hold.
    pub(crate) hold: Option<i64>,
    /// The furthest position that ZooKeeper has confirmed, as of `applied`.
    pub(crate) watermark: Option<StoredWatermark>,
    /// The end of the map's file. A sidecar without one is written in version 1, which release 0.1.0 reads.
    #[serde(skip)]
    pub(crate) map: Option<MapFileEnd>,
}

/// An open transaction. Its records are only in Raft's log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PendingTransaction {
    /// The entry that starts with the transaction's Begin.
    pub(crate) begin: StoredLogId,
    /// The number of its batches so far, including the Begin.
    pub(crate) batches: u32,
    /// The state before the Begin. A snapshot that is taken while the transaction is open has this state. So Raft's log
    /// stays complete from the Begin on, and the snapshot does not have to contain the open transaction.
    pub(crate) before: SnapshotSource,
}

/// A state that can be written as a snapshot.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(crate) struct SnapshotSource {
    /// The last entry that it includes.
    pub(crate) applied: Option<StoredLogId>,
    /// The membership as of `applied`.
    pub(crate) membership: StoredLastMembership,
    /// The end of the Kafka log as of `applied`.
    pub(crate) position: StoredPosition,
    /// The furthest position that ZooKeeper has confirmed, as of `applied`.
    pub(crate) watermark: Option<StoredWatermark>,
}

/// A snapshot as Raft sees it: the `.checkpoint` file of this position.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(crate) struct StoredSnapshot {
    /// The state that it contains.
    pub(crate) base: SnapshotSource,
}

impl StoredSnapshot {
    /// Kafka's id of the snapshot, which determines its file name.
    pub(crate) fn id(&self) -> SnapshotId {
        let StoredPosition { epoch, end_offset } = self.base.position;
        SnapshotId { end_offset: Offset(end_offset), epoch: KRaftLeaderEpoch(epoch) }
    }
}

impl Sidecar {
    pub(crate) fn path(raft_dir: &Path) -> PathBuf {
        raft_dir.join("sidecar")
    }

    /// Reads the sidecar; `None` if none was ever written.
    pub(crate) fn read(raft_dir: &Path) -> Result<Option<Self>, LogError> {
        sealed_file::read_with(&Self::path(raft_dir), |bytes| {
            if bytes.starts_with(&ValueKind::Sidecar.header()) {
                return codec::decode::<Self>(ValueKind::Sidecar, bytes);
            }
            let (sidecar, map) = codec::decode::<(Self, MapFileEnd)>(ValueKind::SidecarWithMap, bytes)?;
            Ok(Self { map: Some(map), ..sidecar })
        })
    }

    /// Writes the sidecar durably. The Kafka log must be synced up to `end_offset`, and the map's file up to `map`.
    pub(crate) fn write(&self, disk: &FileSystem, raft_dir: &Path) -> Result<(), ChecksummedFileError> {
        let path = Self::path(raft_dir);
        match self.map {
            None => sealed_file::write(disk, &path, ValueKind::Sidecar, self),
            Some(map) => sealed_file::write(disk, &path, ValueKind::SidecarWithMap, &(self, map)),
        }
    }

    /// The epochs of the Kafka log.
    pub(crate) fn epochs(&self) -> EpochCheckpoint {
        let mut epochs = EpochCheckpoint::default();
        for (epoch, start) in &self.epochs {
            epochs.observe(KRaftLeaderEpoch(*epoch), Offset(*start));
        }
        epochs
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bytes_stay_what_they_are() {
        let applied = Some(StoredLogId { term: 2, index: 9 });
        let base = SnapshotSource {
            applied,
            membership: StoredLastMembership::default(),
            position: StoredPosition { epoch: 2, end_offset: 40 },
            watermark: None,
        };
        let sidecar = Sidecar {
            applied,
            membership: StoredLastMembership::default(),
            end_offset: 41,
            epochs: vec![(1, 0), (2, 30)],
            restarted_at: 3,
            transaction: Some(PendingTransaction {
                begin: StoredLogId { term: 2, index: 7 },
                batches: 3,
                before: base.clone(),
            }),
            snapshot: Some(StoredSnapshot { base }),
            hold: Some(38),
            watermark: Some(StoredWatermark { epoch: 5, end_offset: 39 }),
            map: None,
        };
        let golden = [
            1, 4, 1, // format, kind, version
            1, 2, 9, // applied
            0, 0, 0, // no membership yet
            82, 2, 2, 0, 4, 60, 6, // end offset, epochs and restart, zig-zag
            1, 2, 7, 3, 1, 2, 9, 0, 0, 0, 4, 80, 0, // transaction
            1, 1, 2, 9, 0, 0, 0, 4, 80, 0, // snapshot
            1, 76, // hold
            1, 10, 78, // watermark
        ];
        assert_eq!(codec::encode(ValueKind::Sidecar, &sidecar).unwrap(), golden);
        assert_eq!(codec::decode::<Sidecar>(ValueKind::Sidecar, &golden).unwrap(), sidecar);

        let dir = tempfile::tempdir().unwrap();
        let with_map = Sidecar { map: Some(MapFileEnd { generation: 2, length: 70 }), ..sidecar.clone() };
        let version_2 = [&[1, 4, 2][..], &golden[3..], &[2, 70][..]].concat();
        for (sidecar, expected) in [(sidecar, golden.to_vec()), (with_map, version_2)] {
            sidecar.write(&FileSystem::default(), dir.path()).unwrap();
            assert_eq!(std::fs::read(Sidecar::path(dir.path())).unwrap()[4..], expected[..]);
            assert_eq!(Sidecar::read(dir.path()).unwrap(), Some(sidecar));
        }
    }
}
