//! Replays the batches of the log, for dual-write and for the requests to brokers.

use metadata_core::error::{Error, ErrorKind, Result};
use metadata_core::image::ImageLoader;
use metadata_core::log::LogBatch;

/// Records that are merged into one batch for ZooKeeper when the log is ahead. Larger batches fill the multi requests
/// better, and ZooKeeper catches up with this many records in a moment.
pub(crate) const RECORDS_PER_BATCH: usize = 500;

pub(crate) fn replay(loader: &mut ImageLoader, batch: &LogBatch) -> Result<()> {
    loader.replay_batch(batch.base_offset, batch.end_offset, batch.epoch, batch.timestamp, &batch.records).map_err(
        |error| {
            Error::not_applied(
                ErrorKind::Corrupt,
                format!("the batch at offset {} of the metadata log contradicts what is before it", batch.base_offset),
            )
            .with_source(error)
        },
    )
}
