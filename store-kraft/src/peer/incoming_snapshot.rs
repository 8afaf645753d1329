//! Puts the chunks of a snapshot together.

use std::io;

use tokio::io::AsyncWriteExt as _;

use super::message::{SnapshotChunk, StoredSnapshotMeta};
use crate::codec::{self, ByteBlob, ValueKind};
use crate::map::QuorumMap;
use crate::quorum::machine::MachineHandle;
use crate::quorum::storage::RaftSnapshot;
use crate::raftlog::StoredVote;

/// The snapshot that is being received, if any. Its chunks may arrive over different connections.
#[derive(Default)]
pub(crate) struct IncomingSnapshot(tokio::sync::Mutex<Option<PartialSnapshot>>);

/// What a chunk is a piece of.
#[derive(Debug, Clone, Copy)]
pub(super) enum ChunkContent {
    Map,
    File,
}

struct PartialSnapshot {
    vote: StoredVote,
    meta: StoredSnapshotMeta,
    map: QuorumMap,
    file: tokio::fs::File,
    length: u64,
}

impl IncomingSnapshot {
    /// Stores a chunk. Returns the complete snapshot if this was its last chunk. A first chunk replaces any previous
    /// transfer.
    ///
    /// # Errors
    /// The chunk does not continue the transfer, or can't be written. The leader then begins again.
    pub(super) async fn add(
        &self,
        chunk: SnapshotChunk,
        content: ChunkContent,
        machine: &MachineHandle,
    ) -> io::Result<Option<RaftSnapshot>> {
        let SnapshotChunk { vote, meta, offset, data, is_last } = chunk;
        let mut incoming = self.0.lock().await;
        let is_continued =
            |partial: &mut PartialSnapshot| partial.vote == vote && partial.meta == meta && partial.length == offset;
        let mut partial = match incoming.take_if(is_continued) {
            Some(partial) => partial,
            None if offset == 0 => {
                let file = machine.create_incoming_file().await?;
                PartialSnapshot { vote, meta, map: QuorumMap::default(), file, length: 0 }
            }
            None => {
                return Err(io::Error::other(format!(
                    "the chunk at byte {offset} does not continue the snapshot that is being received"
                )));
            }
        };
        partial.length += data.0.len() as u64;
        match content {
            ChunkContent::Map => {
                let map = std::mem::take(&mut partial.map);
                partial.map = tokio::task::spawn_blocking(move || add_map_part(map, &data)).await??;
            }
            ChunkContent::File => {
                partial.file.write_all(&data.0).await?;
                partial.file.flush().await?;
            }
        }

        if is_last {
            *incoming = None;
            return Ok(Some(partial.meta.with_content(partial.map, partial.file)));
        }
        *incoming = Some(partial);
        Ok(None)
    }
}

/// The map with the part that is encoded in `data`.
pub(super) fn add_map_part(mut map: QuorumMap, data: &ByteBlob) -> io::Result<QuorumMap> {
    let part = codec::decode(ValueKind::MapPart, &data.0).map_err(io::Error::other)?;
    map.add_part(part).map_err(io::Error::other)?;
    Ok(map)
}
