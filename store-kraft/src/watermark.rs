//! Keeps the [`ZkWatermark`] in Raft's log, so that any later leader can tell that ZooKeeper was restored from a backup.
//! The leader's store raises it in memory, and it is committed from there. It adds nothing to the Kafka log.

use std::time::Duration;

use metadata_core::error::{Error, ErrorKind, Result};
use metadata_core::id::{Offset, ZkControllerEpoch};
use metadata_core::leadership::ZkWatermark;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use crate::quorum::lease::wait_for_lease;
use crate::quorum::proposal::RaftProposal;
use crate::quorum::types::Raft;
use crate::quorum::view::AppliedView;

/// The pause between two background commits. Without it there would be an entry for every batch under load.
const COMMIT_PAUSE: Duration = Duration::from_millis(250);

/// [`ZkWatermark`] as it is stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoredWatermark {
    pub(crate) epoch: i32,
    pub(crate) end_offset: i64,
}

impl From<ZkWatermark> for StoredWatermark {
    fn from(watermark: ZkWatermark) -> Self {
        Self { epoch: watermark.epoch.0, end_offset: watermark.end_offset.0 }
    }
}

impl From<StoredWatermark> for ZkWatermark {
    fn from(stored: StoredWatermark) -> Self {
        Self { epoch: ZkControllerEpoch(stored.epoch), end_offset: Offset(stored.end_offset) }
    }
}

/// Commits the watermark that this member knows.
#[derive(Clone)]
pub(crate) struct WatermarkCommitter {
    pub(crate) raft: Raft,
    pub(crate) view: watch::Receiver<AppliedView>,
    /// Raised by the store, and by every applied entry.
    pub(crate) known: watch::Sender<Option<ZkWatermark>>,
}

impl WatermarkCommitter {
    /// Commits the watermark whenever it has risen. Never returns.
    pub(crate) async fn run(self) {
        let mut known = self.known.subscribe();
        while known.changed().await.is_ok() {
            if let Err(error) = self.commit().await {
                tracing::debug!(%error, "ZooKeeper's position is left to the next leader");
            }
            tokio::time::sleep(COMMIT_PAUSE).await;
        }
    }

    /// Returns once a watermark of at least `end_offset` is committed.
    pub(crate) async fn commit_up_to(&self, end_offset: Offset) -> Result<()> {
        let reaches =
            |watermark: &Option<ZkWatermark>| watermark.is_some_and(|watermark| watermark.end_offset >= end_offset);
        // This can't fail, because `self` has a sender.
        drop(self.known.subscribe().wait_for(reaches).await);
        if reaches(&self.view.borrow().watermark) {
            return Ok(());
        }
        self.commit().await
    }

    async fn commit(&self) -> Result<()> {
        let committed = self.view.borrow().watermark;
        let Some(known) = (*self.known.borrow()).filter(|known| Some(*known) != committed) else { return Ok(()) };
        wait_for_lease(&self.raft).await;
        let written = self.raft.client_write(RaftProposal::Watermark(known.into())).await;
        written.map(drop).map_err(|error| {
            Error::unknown(ErrorKind::Unavailable, format!("ZooKeeper's position was not committed: {error}"))
        })
    }
}
