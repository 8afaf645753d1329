//! Keeps the [`ZkWatermark`] across restarts. The leader's store raises it, and the other members learn it from the
//! leader's announcements, so that any later leader can tell that ZooKeeper was restored from a backup.

use std::path::{Path, PathBuf};
use std::time::Duration;

use metadata_core::id::{Offset, ZkControllerEpoch};
use metadata_core::leadership::ZkWatermark;
use tokio::sync::watch;

use crate::codec::Kind;
use crate::disk::Disk;
use crate::log::damage::LogError;
use crate::sealed;

/// The least time between two writes of the file, because under load the watermark rises with every batch.
const WRITE_PAUSE: Duration = Duration::from_secs(1);

/// A watermark on the disk and between controllers: the epoch, and the offset.
pub(crate) type StoredWatermark = (i32, i64);

pub(crate) fn to_stored(watermark: ZkWatermark) -> StoredWatermark {
    (watermark.epoch.0, watermark.end_offset.0)
}

pub(crate) fn from_stored((epoch, end_offset): StoredWatermark) -> ZkWatermark {
    ZkWatermark { epoch: ZkControllerEpoch(epoch), end_offset: Offset(end_offset) }
}

fn path(raft_dir: &Path) -> PathBuf {
    raft_dir.join("zookeeper-watermark")
}

/// The watermark in the folder of Raft's log; `None` if there is no file. Blocks on the disk.
pub(crate) fn read(raft_dir: &Path) -> Result<Option<ZkWatermark>, LogError> {
    Ok(sealed::read(&path(raft_dir), Kind::Watermark)?.map(from_stored))
}

/// Writes the watermark whenever it has risen, while the log is open. A failure only makes the file older.
pub(crate) async fn persist(disk: Disk, raft_dir: PathBuf, mut watermark: watch::Receiver<Option<ZkWatermark>>) {
    while watermark.changed().await.is_ok() {
        let Some(stored) = watermark.borrow_and_update().map(to_stored) else { continue };
        let (disk, path) = (disk.clone(), path(&raft_dir));
        let written = tokio::task::spawn_blocking(move || sealed::write(&disk, &path, Kind::Watermark, &stored));
        if let Ok(Err(error)) = written.await {
            tracing::warn!(%error, "ZooKeeper's position was not saved");
        }
        tokio::time::sleep(WRITE_PAUSE).await;
    }
}
