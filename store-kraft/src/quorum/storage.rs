//! The state machine as openraft sees it. A Raft snapshot is one of Kafka's `.checkpoint` files; what Raft needs beyond
//! that is in the sidecar.

use std::fs::File;
use std::io;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::PathBuf;
use std::sync::Arc;

use futures::{Stream, TryStreamExt as _};
use kafka_log::SnapshotId;
use kafka_log::disk::PRIVATE_FILE;
use kafka_log::snapshot::{SnapshotReader, write_snapshot};
use metadata_core::id::Offset;
use metadata_core::image::MetadataImage;
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::type_config::alias::SnapshotOf;
use openraft::{OptionalSend, RaftSnapshotBuilder};

use super::apply::SnapshotBase;
use super::machine::MachineHandle;
use super::proposal::StoredPosition;
use super::types::{LogId, RaftTypes, SnapshotMeta, StoredMembership};
use crate::map::QuorumMap;
use crate::sidecar::{SnapshotSource, StoredSnapshot};
use crate::watermark::StoredWatermark;

/// One of Kafka's `.checkpoint` files, plus the data that its format can't store.
#[derive(Debug)]
pub(crate) struct SnapshotFile {
    /// Where the Kafka log ends.
    pub(crate) position: StoredPosition,
    pub(crate) watermark: Option<StoredWatermark>,
    /// The map as of the snapshot's last entry or any later one, so that no older map has to be kept for a snapshot.
    pub(crate) map: QuorumMap,
    pub(crate) file: tokio::fs::File,
}

pub(crate) type RaftSnapshot = SnapshotOf<RaftTypes, SnapshotFile>;

/// Runs blocking disk work outside the runtime's workers.
async fn run_blocking<T: Send + 'static>(work: impl FnOnce() -> io::Result<T> + Send + 'static) -> io::Result<T> {
    tokio::task::spawn_blocking(work).await?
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

    /// An empty file for a snapshot that is being received. It has no name, so nothing remains of a transfer that is given up.
    pub(crate) async fn create_incoming_file(&self) -> io::Result<tokio::fs::File> {
        let disk = self.disk.clone();
        let path = self.layout.raft().join("incoming-snapshot.part");
        let file = run_blocking(move || {
            disk.create(&path).map_err(io::Error::other)?;
            let file = File::options().read(true).write(true).open(&path)?;
            disk.remove(&path).map_err(io::Error::other).map(|()| file)
        });
        file.await.map(tokio::fs::File::from_std)
    }

    async fn open_snapshot(&self, snapshot: &StoredSnapshot) -> io::Result<RaftSnapshot> {
        let path = self.snapshot_path(snapshot.id());
        let file = tokio::fs::File::open(&path).await;
        let file = file.map_err(|error| io::Error::other(format!("can't open {}: {error}", path.display())))?;
        let SnapshotSource { applied, membership, position, watermark } = snapshot.base.clone();
        let meta = SnapshotMeta { last_log_id: applied.map(Into::into), last_membership: membership.into() };
        let map = self.read_map().await?;
        Ok(RaftSnapshot { meta, snapshot: SnapshotFile { position, watermark, map, file } })
    }
}

impl RaftSnapshotBuilder<RaftTypes> for MachineHandle {
    type SnapshotData = SnapshotFile;

    /// If a snapshot can't be written, for example on a full disk, the error is logged and the previous snapshot is
    /// returned to openraft, which then purges nothing.
    async fn build_snapshot(&mut self) -> io::Result<RaftSnapshot> {
        let building = Arc::clone(&self.building);
        let _building = building.lock().await;
        let SnapshotBase { base, image } = self.read_snapshot_source().await?;
        let snapshot = StoredSnapshot { base };
        let machine = self.clone();
        let id = snapshot.id();
        match run_blocking(move || write(&machine, id, &image)).await {
            Ok(()) => {
                self.note_snapshot_written(snapshot.clone()).await?;
                self.open_snapshot(&snapshot).await
            }
            Err(error) => {
                self.note_snapshot_failed(error.to_string()).await?;
                // If there is no previous snapshot, use that of an empty log.
                let before = self.read_current_snapshot().await?.unwrap_or_default();
                self.open_snapshot(&before).await
            }
        }
    }
}

/// Writes the file of a snapshot, unless it already exists.
fn write(machine: &MachineHandle, id: SnapshotId, image: &MetadataImage) -> io::Result<()> {
    let path = machine.snapshot_path(id);
    if id.end_offset == Offset(0) {
        return machine.disk.create(&path).map(drop).map_err(io::Error::other);
    }
    if path.is_file() {
        return Ok(());
    }
    write_snapshot(&machine.disk, &machine.layout.partition(), image).map(drop).map_err(io::Error::other)
}

impl RaftStateMachine<RaftTypes> for MachineHandle {
    type SnapshotData = SnapshotFile;
    type SnapshotBuilder = Self;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        Ok(self.read_state().await?)
    }

    async fn apply<S>(&mut self, entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<RaftTypes>>> + Unpin + OptionalSend,
    {
        let (entries, responders): (Vec<_>, Vec<_>) = entries.try_collect().await?;
        for (outcome, responder) in MachineHandle::apply(self, entries).await?.into_iter().zip(responders) {
            if let Some(responder) = responder {
                responder.send(outcome);
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Self {
        self.clone()
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, snapshot: SnapshotFile) -> io::Result<()> {
        let SnapshotFile { position, watermark, map, file } = snapshot;
        let applied = meta.last_log_id.map(Into::into);
        let membership = (&meta.last_membership).into();
        let snapshot = StoredSnapshot { base: SnapshotSource { applied, membership, position, watermark } };
        let machine = self.clone();
        let received = file.into_std().await;
        let id = snapshot.id();
        let image = run_blocking(move || verify_and_store_snapshot(&machine, received, id)).await?;
        Ok(self.install(snapshot, image, map).await?)
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<RaftSnapshot>> {
        match self.read_current_snapshot().await? {
            Some(snapshot) => self.open_snapshot(&snapshot).await.map(Some),
            None => Ok(None),
        }
    }
}

/// Verifies a received snapshot completely and gives it its final name.
fn verify_and_store_snapshot(machine: &MachineHandle, mut received: File, id: SnapshotId) -> io::Result<MetadataImage> {
    use std::io::{Seek, SeekFrom};
    let target = machine.snapshot_path(id);
    if id.end_offset == Offset(0) {
        machine.disk.create(&target).map_err(io::Error::other)?;
        return Ok(MetadataImage::empty());
    }

    received.seek(SeekFrom::Start(0))?;
    let part = machine.layout.partition().join(format!("{}.part", id.file_name()));
    let mut copy_and_verify = || {
        let mut file = File::options().write(true).create(true).truncate(true).mode(PRIVATE_FILE).open(&part)?;
        std::io::copy(&mut received, &mut file).and_then(|_| file.sync_all())?;
        let image =
            SnapshotReader::open(&part).and_then(|reader| reader.load(id.position())).map_err(io::Error::other)?;
        machine.disk.rename(&part, &target).map_err(io::Error::other)?;
        Ok(image)
    };
    copy_and_verify().inspect_err(|_: &io::Error| drop(machine.disk.remove(&part)))
}
