//! The state machine as openraft sees it. A Raft snapshot is one of Kafka's `.checkpoint` files; what Raft needs beyond
//! that is in the snapshot's id and the sidecar.

use std::fs::File;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::PathBuf;
use std::sync::Arc;

use metadata_core::id::Offset;
use metadata_core::image::MetadataImage;
use openraft::storage::RaftStateMachine;
use openraft::{AnyError, OptionalSend, RaftSnapshotBuilder, Snapshot, StorageIOError};

use super::apply::SnapshotBase;
use super::machine::MachineHandle;
use super::proposal::{ApplyOutcome, StoredPosition};
use super::types::{LogId, RaftEntry, RaftTypes, SnapshotMeta, StorageError, StoredMembership};
use crate::disk::PRIVATE_FILE;
use crate::log::SnapshotId;
use crate::log::snapshot::{SnapshotReader, write_snapshot};
use crate::sidecar::{SnapshotSource, StoredSnapshot};
use crate::watermark::StoredWatermark;

/// Wraps any error of a snapshot for openraft, which then stops.
fn snapshot_error(error: impl std::fmt::Display) -> StorageError {
    StorageIOError::write_snapshot(None, AnyError::error(error.to_string())).into()
}

/// Runs blocking disk work outside the runtime's workers.
async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, String> + Send + 'static,
) -> Result<T, String> {
    tokio::task::spawn_blocking(work).await.map_err(text).flatten()
}

fn text(error: impl std::fmt::Display) -> String {
    error.to_string()
}

/// Raft's id of a snapshot: Kafka's id and the last entry that it covers, because different entries may result in the
/// same Kafka log. The watermark follows, because Kafka's file has no place for it.
fn raft_snapshot_id(snapshot: &StoredSnapshot) -> String {
    let index = snapshot.base.applied.map_or(0, |applied| applied.index);
    let watermark = snapshot.base.watermark.map(|it| format!(" {} {}", it.epoch, it.end_offset));
    format!("{}-{index}{}", snapshot.id(), watermark.unwrap_or_default())
}

/// Kafka's id and the watermark; `None` if the text is not from [`raft_snapshot_id`].
fn parse_snapshot_id(raft: &str) -> Option<(SnapshotId, Option<StoredWatermark>)> {
    let (ids, watermark) = match raft.split(' ').collect::<Vec<_>>()[..] {
        [ids] => (ids, None),
        [ids, epoch, end] => (ids, Some(StoredWatermark { epoch: epoch.parse().ok()?, end_offset: end.parse().ok()? })),
        _ => return None,
    };
    let (kafka, _index) = ids.rsplit_once('-')?;
    Some((SnapshotId::from_file_name(&format!("{kafka}.checkpoint"))?, watermark))
}

fn meta(snapshot: &StoredSnapshot) -> SnapshotMeta {
    SnapshotMeta {
        last_log_id: snapshot.base.applied.map(Into::into),
        last_membership: snapshot.base.membership.clone().into(),
        snapshot_id: raft_snapshot_id(snapshot),
    }
}

impl MachineHandle {
    /// The file of a snapshot. While the Kafka log is empty, there can't be a `.checkpoint`, because Kafka would
    /// misinterpret one at offset 0. The state is then that of a new log, and the file is empty.
    fn snapshot_path(&self, id: SnapshotId) -> PathBuf {
        match id.end_offset {
            Offset(0) => self.layout.empty_snapshot(),
            _ => self.layout.partition().join(id.file_name()),
        }
    }

    fn incoming_path(&self) -> PathBuf {
        self.layout.raft().join("incoming-snapshot.part")
    }

    async fn open_snapshot(&self, snapshot: &StoredSnapshot) -> Result<Snapshot<RaftTypes>, StorageError> {
        let path = self.snapshot_path(snapshot.id());
        let file = tokio::fs::File::open(&path).await;
        let file = file.map_err(|error| snapshot_error(format!("can't open {}: {error}", path.display())))?;
        Ok(Snapshot { meta: meta(snapshot), snapshot: Box::new(file) })
    }
}

impl RaftSnapshotBuilder<RaftTypes> for MachineHandle {
    /// If a snapshot can't be written, for example on a full disk, the error is logged and the previous snapshot is
    /// returned to openraft, which then purges nothing.
    async fn build_snapshot(&mut self) -> Result<Snapshot<RaftTypes>, StorageError> {
        let building = Arc::clone(&self.building);
        let _building = building.lock().await;
        let SnapshotBase { base, image } = self.read_snapshot_source().await?;
        let snapshot = StoredSnapshot { base };
        let (machine, id) = (self.clone(), snapshot.id());
        match run_blocking(move || write(&machine, id, &image)).await {
            Ok(()) => {
                self.note_snapshot_written(snapshot.clone()).await?;
                self.open_snapshot(&snapshot).await
            }
            Err(reason) => {
                self.note_snapshot_failed(reason).await?;
                // If there is no previous snapshot, use that of an empty log.
                let before = self.read_current_snapshot().await?.unwrap_or_default();
                self.open_snapshot(&before).await
            }
        }
    }
}

/// Writes the file of a snapshot, unless it already exists.
fn write(machine: &MachineHandle, id: SnapshotId, image: &MetadataImage) -> Result<(), String> {
    let path = machine.snapshot_path(id);
    if id.end_offset == Offset(0) {
        return machine.disk.create(&path).map(drop).map_err(text);
    }
    if path.is_file() {
        return Ok(());
    }
    write_snapshot(&machine.disk, &machine.layout.partition(), image).map(drop).map_err(text)
}

impl RaftStateMachine<RaftTypes> for MachineHandle {
    type SnapshotBuilder = Self;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), StorageError> {
        Ok(self.read_state().await?)
    }

    async fn apply<I>(&mut self, entries: I) -> Result<Vec<ApplyOutcome>, StorageError>
    where
        I: IntoIterator<Item = RaftEntry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries = entries.into_iter().collect();
        Ok(MachineHandle::apply(self, entries).await?)
    }

    async fn get_snapshot_builder(&mut self) -> Self {
        self.clone()
    }

    async fn begin_receiving_snapshot(&mut self) -> Result<Box<tokio::fs::File>, StorageError> {
        let (disk, path) = (self.disk.clone(), self.incoming_path());
        let file = run_blocking(move || {
            disk.create(&path).map_err(text)?;
            File::options().read(true).write(true).open(&path).map_err(text)
        });
        Ok(Box::new(tokio::fs::File::from_std(file.await.map_err(snapshot_error)?)))
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        snapshot: Box<tokio::fs::File>,
    ) -> Result<(), StorageError> {
        let (id, watermark) = parse_snapshot_id(&meta.snapshot_id)
            .ok_or_else(|| snapshot_error(format!("{} is not an id of a snapshot", meta.snapshot_id)))?;
        let position = StoredPosition { epoch: id.epoch.0, end_offset: id.end_offset.0 };
        let base = SnapshotSource {
            applied: meta.last_log_id.map(Into::into),
            membership: (&meta.last_membership).into(),
            position,
            watermark,
        };
        let received = snapshot.into_std().await;
        let machine = self.clone();
        let image = run_blocking(move || adopt(&machine, received, id)).await.map_err(snapshot_error)?;
        Ok(self.install(StoredSnapshot { base }, image).await?)
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot<RaftTypes>>, StorageError> {
        match self.read_current_snapshot().await? {
            Some(snapshot) => self.open_snapshot(&snapshot).await.map(Some),
            None => Ok(None),
        }
    }
}

/// Verifies a received snapshot completely and gives it its final name.
fn adopt(machine: &MachineHandle, mut received: File, id: SnapshotId) -> Result<MetadataImage, String> {
    use std::io::{Seek, SeekFrom};
    let target = machine.snapshot_path(id);
    if id.end_offset == Offset(0) {
        machine.disk.create(&target).map_err(text)?;
        return Ok(MetadataImage::empty());
    }
    received.seek(SeekFrom::Start(0)).map_err(text)?;
    let part = machine.layout.partition().join(format!("{}.part", id.file_name()));
    let mut copied = || {
        let mut file =
            File::options().write(true).create(true).truncate(true).mode(PRIVATE_FILE).open(&part).map_err(text)?;
        std::io::copy(&mut received, &mut file).and_then(|_| file.sync_all()).map_err(text)?;
        let image = SnapshotReader::open(&part).and_then(|reader| reader.load(id.position())).map_err(text)?;
        machine.disk.rename(&part, &target).map_err(text)?;
        Ok(image)
    };
    let image = copied().inspect_err(|_: &String| {
        let _ = machine.disk.remove(&part);
    })?;
    machine.disk.remove(&machine.incoming_path()).map_err(text)?;
    Ok(image)
}

#[cfg(test)]
mod tests {
    use metadata_core::id::KRaftLeaderEpoch;

    use super::*;
    use crate::raftlog::StoredLogId;

    #[test]
    fn raft_and_kafka_ids_of_a_snapshot_belong_together() {
        let watermark = StoredWatermark { epoch: 5, end_offset: 39 };
        for (watermark, text) in [(None, ""), (Some(watermark), " 5 39")] {
            let base = SnapshotSource {
                applied: Some(StoredLogId { term: 4, index: 77 }),
                membership: Default::default(),
                position: StoredPosition { epoch: 3, end_offset: 42 },
                watermark,
            };
            let raft = raft_snapshot_id(&StoredSnapshot { base });
            assert_eq!(raft, format!("00000000000000000042-0000000003-77{text}"));
            let expected = SnapshotId { end_offset: Offset(42), epoch: KRaftLeaderEpoch(3) };
            assert_eq!(parse_snapshot_id(&raft), Some((expected, watermark)));
        }
        assert_eq!(parse_snapshot_id("42-3-1"), None);
    }
}
