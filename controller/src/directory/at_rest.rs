//! The log of stopped controllers, for code that expects the `MetadataLog` of a running one.

use async_trait::async_trait;
use metadata_core::error::{Error, ErrorKind, Result};
use metadata_core::id::{NodeId, Offset, Position};
use metadata_core::image::MetadataImage;
use metadata_core::leadership::LogExtent;
use metadata_core::log::{AppendRequest, LeaderAndEpoch, LogBatch, MetadataLog};
use metadata_core::store::WriteReceipt;
use tokio::sync::OnceCell;

use crate::directory::on_disk::LogOnDisk;

/// The log of controllers that have stopped.
pub struct LogAtRest {
    log: LogOnDisk,
    /// Only a search for deleted topics needs them.
    batches: OnceCell<Vec<LogBatch>>,
}

impl From<LogOnDisk> for LogAtRest {
    fn from(log: LogOnDisk) -> Self {
        Self { log, batches: OnceCell::new() }
    }
}

fn at_rest() -> Error {
    Error::not_applied(ErrorKind::Unavailable, "this log belongs to controllers that have stopped")
}

#[async_trait]
impl MetadataLog for LogAtRest {
    async fn wait_for_leadership(&self, _known: Option<LeaderAndEpoch>) -> Result<LeaderAndEpoch> {
        Ok(LeaderAndEpoch { leader: None::<NodeId>, epoch: self.log.end.epoch, active: false })
    }

    fn append(&self, _append: AppendRequest) -> WriteReceipt {
        WriteReceipt::refused(at_rest())
    }

    async fn end(&self) -> Result<Position> {
        Ok(self.log.end)
    }

    fn extent(&self) -> LogExtent {
        self.log.extent()
    }

    async fn wait_for_commit(&self, _end_offset: Offset) -> Result<Offset> {
        Err(at_rest())
    }

    async fn read(&self, from: Offset, records_max: usize) -> Result<Vec<LogBatch>> {
        let batches = self.batches.get_or_try_init(|| self.log.read_batches()).await;
        let batches = batches.map_err(|failure| Error::not_applied(ErrorKind::Corrupt, failure.to_string()))?;
        let rest = &batches[batches.partition_point(|it| it.base_offset < from)..];
        if from < self.log.end.end_offset && rest.first().is_none_or(|it| it.base_offset != from) {
            return Err(Error::not_applied(ErrorKind::Conflict, format!("the log has no batch at offset {from}")));
        }
        let until = from.0.saturating_add(records_max.max(1).try_into().unwrap_or(i64::MAX));
        Ok(rest.iter().take_while(|it| it.base_offset.0 < until).cloned().collect())
    }

    async fn read_image_at_most(&self, _end_offset: Offset) -> Result<Option<MetadataImage>> {
        Ok(self.log.begins_at_zero().then(MetadataImage::empty))
    }

    fn image(&self) -> MetadataImage {
        self.log.image.clone()
    }

    fn hold(&self, _end_offset: Offset) {}
}
