//! Serves followers that are not members: see [`ObservedLog`].

use std::io::{Read, Seek, SeekFrom};
use std::path::Path;
use std::sync::Arc;

use async_trait::async_trait;
use kafka_log::SnapshotId;
use kafka_log::read::read_bytes;
use kafka_log::snapshot::list_snapshots;
use metadata_core::error::{Error, ErrorKind, Result, WriteOutcome};
use metadata_core::id::Offset;
use metadata_core::log::{FetchOutcome, FollowerEnd, ObservedLog, SnapshotPiece, VoterState};

use super::KraftLog;
use crate::fetch::{FollowerPosition, is_prefix_by_epochs, locate_follower};

#[async_trait]
impl ObservedLog for KraftLog {
    async fn fetch(&self, follower: FollowerEnd, bytes_max: usize) -> Result<FetchOutcome> {
        if let Some(stopped) = self.health.stopped() {
            return Err(stopped.error(WriteOutcome::NotApplied));
        }
        let segments = Arc::clone(&self.segments);
        let dir = self.layout.partition();
        let view = self.view.clone();
        let fetching = tokio::task::spawn_blocking(move || {
            loop {
                let (extent, start) = {
                    let view = view.borrow();
                    (view.extent.clone(), view.start)
                };
                let within = is_prefix_by_epochs(&extent, start, follower);
                let snapshots = if within { Vec::new() } else { list_snapshots(&dir)? };
                match locate_follower(&extent, start, &snapshots, follower) {
                    FollowerPosition::Diverging { epoch, end_offset } => {
                        return Ok(FetchOutcome::Diverging { epoch, end_offset });
                    }
                    FollowerPosition::Behind(id) => return Ok(FetchOutcome::Snapshot(id)),
                    FollowerPosition::Within => {}
                }
                let high_watermark = extent.end_offset;
                let from = follower.offset.max(Offset::ZERO);
                match read_bytes(Arc::clone(&segments), from, high_watermark, bytes_max) {
                    Ok((bytes, end_offset)) => {
                        return Ok(FetchOutcome::Batches { bytes: bytes.into(), end_offset, high_watermark });
                    }
                    // The segment was removed while it was being read, so there is a snapshot instead.
                    Err(_) if view.borrow().start > from => {}
                    Err(error) => return Err(Error::from(error)),
                }
            }
        });
        fetching.await.map_err(|error| Error::not_applied(ErrorKind::Unavailable, error.to_string()))?
    }

    async fn fetch_snapshot(&self, id: SnapshotId, position: u64, bytes_max: usize) -> Result<Option<SnapshotPiece>> {
        let path = self.layout.partition().join(id.file_name());
        let reading = tokio::task::spawn_blocking(move || read_piece(&path, position, bytes_max));
        let piece = reading.await.map_err(|error| Error::not_applied(ErrorKind::Unavailable, error.to_string()))?;
        piece.map_err(|error| {
            Error::not_applied(ErrorKind::Unavailable, format!("the snapshot {id} can't be read: {error}"))
        })
    }

    async fn renew_snapshot(&self) -> Result<()> {
        self.take_snapshot().await.map(drop)
    }

    fn voters(&self) -> Vec<VoterState> {
        let members = self.quorum().members.into_iter().filter(|member| member.voter);
        members
            .map(|member| VoterState {
                id: member.id,
                directory_id: member.directory_id,
                end_offset: member.end_offset,
                since_last_message: member.silent,
            })
            .collect()
    }
}

fn read_piece(path: &Path, position: u64, bytes_max: usize) -> std::io::Result<Option<SnapshotPiece>> {
    let mut file = match std::fs::File::open(path) {
        Ok(file) => file,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error),
    };
    let size = file.metadata()?.len();
    file.seek(SeekFrom::Start(position.min(size)))?;
    let mut bytes = Vec::new();
    file.take(bytes_max as u64).read_to_end(&mut bytes)?;
    Ok(Some(SnapshotPiece { size, bytes: bytes.into() }))
}
