//! The log of stopped controllers, for code that expects the `MetadataLog` of a running one.

use async_trait::async_trait;
use metadata_core::error::{Error, ErrorKind, Result};
use metadata_core::id::{NodeId, Offset, Position};
use metadata_core::image::MetadataImage;
use metadata_core::leadership::LogExtent;
use metadata_core::log::{AppendRequest, LeaderAndEpoch, LogBatch, MetadataLog};
use metadata_core::store::WriteReceipt;

use crate::directory::on_disk::LogOnDisk;

/// The log of controllers that have stopped.
pub struct LogAtRest(pub LogOnDisk);

fn at_rest() -> Error {
    Error::not_applied(ErrorKind::Unavailable, "this log belongs to controllers that have stopped")
}

#[async_trait]
impl MetadataLog for LogAtRest {
    async fn wait_for_leadership(&self, _known: Option<LeaderAndEpoch>) -> Result<LeaderAndEpoch> {
        Ok(LeaderAndEpoch { leader: None::<NodeId>, epoch: self.0.end.epoch, active: false })
    }

    fn append(&self, _append: AppendRequest) -> WriteReceipt {
        WriteReceipt::refused(at_rest())
    }

    async fn end(&self) -> Result<Position> {
        Ok(self.0.end)
    }

    fn extent(&self) -> LogExtent {
        self.0.extent()
    }

    async fn wait_for_commit(&self, _end_offset: Offset) -> Result<Offset> {
        Err(at_rest())
    }

    async fn read(&self, _from: Offset, _records_max: usize) -> Result<Vec<LogBatch>> {
        Err(at_rest())
    }

    async fn read_image_at_most(&self, _end_offset: Offset) -> Result<Option<MetadataImage>> {
        Ok(None)
    }

    fn image(&self) -> MetadataImage {
        self.0.image.clone()
    }

    fn hold(&self, _end_offset: Offset) {}
}
