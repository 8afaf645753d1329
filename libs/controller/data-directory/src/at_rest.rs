//! The log of stopped controllers, for code that expects the `MetadataLog` of a running one.

use async_trait::async_trait;
use diagnostics::{Failure, run_blocking};
use metadata_core::error::{Error, ErrorKind, Result};
use metadata_core::id::{NodeId, Offset, Position};
use metadata_core::image::MetadataImage;
use metadata_core::leadership::LogExtent;
use metadata_core::log::{AppendRequest, LeaderAndEpoch, LogBatch, MetadataLog};
use metadata_core::store::WriteReceipt;
use parking_lot::Mutex;

use crate::on_disk::{BatchCursor, LogOnDisk};

/// The log of controllers that have stopped.
pub struct LogAtRest {
    log: LogOnDisk,
    /// Where the last read has ended, which is usually where the next one begins.
    cursor: Mutex<Option<BatchCursor>>,
}

impl From<LogOnDisk> for LogAtRest {
    fn from(log: LogOnDisk) -> Self {
        Self { log, cursor: Mutex::default() }
    }
}

impl LogAtRest {
    async fn read_batches(&self, from: Offset, records_max: usize) -> Result<Vec<LogBatch>, Failure> {
        let last = self.cursor.lock().take().filter(|cursor| cursor.next <= from);
        let mut cursor = match last {
            Some(cursor) => cursor,
            None => self.log.open_cursor()?,
        };
        let reading = move || Ok((cursor.read_batches(from, records_max)?, cursor));
        let (batches, cursor) = run_blocking("the log was not read", reading).await?;
        *self.cursor.lock() = Some(cursor);
        Ok(batches)
    }
}

fn stopped_log_error() -> Error {
    Error::not_applied(ErrorKind::Unavailable, "this log belongs to controllers that have stopped")
}

#[async_trait]
impl MetadataLog for LogAtRest {
    async fn wait_for_leadership(&self, _known: Option<LeaderAndEpoch>) -> Result<LeaderAndEpoch> {
        Ok(LeaderAndEpoch { leader: None::<NodeId>, epoch: self.log.end.epoch, active: false })
    }

    fn append(&self, _append: AppendRequest) -> WriteReceipt {
        WriteReceipt::refused(stopped_log_error())
    }

    async fn end(&self) -> Result<Position> {
        Ok(self.log.end)
    }

    fn extent(&self) -> LogExtent {
        self.log.extent()
    }

    async fn wait_for_commit(&self, _end_offset: Offset) -> Result<Offset> {
        Err(stopped_log_error())
    }

    async fn read(&self, from: Offset, records_max: usize) -> Result<Vec<LogBatch>> {
        let batches = self.read_batches(from, records_max).await;
        let batches = batches.map_err(|failure| Error::not_applied(ErrorKind::Corrupt, failure.to_string()))?;
        if from < self.log.end.end_offset && batches.first().is_none_or(|batch| batch.base_offset != from) {
            return Err(Error::not_applied(ErrorKind::Conflict, format!("the log has no batch at offset {from}")));
        }
        Ok(batches)
    }

    async fn read_image_at_most(&self, _end_offset: Offset) -> Result<Option<MetadataImage>> {
        Ok(self.log.begins_at_zero().then(MetadataImage::empty))
    }

    fn image(&self) -> MetadataImage {
        self.log.image.clone()
    }

    fn hold(&self, _end_offset: Offset) {}
}
