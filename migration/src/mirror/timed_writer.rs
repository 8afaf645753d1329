//! A store's writer as a mirror uses it: with time limits, and without the means to change the log.

use std::time::Duration;

use async_trait::async_trait;
use metadata_core::error::Result;
use metadata_core::id::Position;
use metadata_core::image::MetadataImage;
use metadata_core::store::{MetadataBatch, StoreWriter, SyncReport, WriteReceipt};

use crate::time_limit::write_within;

/// How long a store may take for a claim, a batch or a barrier.
pub(super) const CALL_MAX: Duration = Duration::from_secs(60);

/// How long it may take for a full sync or a comparison.
pub(super) const WHOLE_STORE_MAX: Duration = Duration::from_secs(30 * 60);

/// It does not forward [`StoreWriter::shared_settings`], because the dual writer would import those into the log.
pub(super) struct TimedWriter(Box<dyn StoreWriter>);

impl TimedWriter {
    pub(super) fn new(writer: Box<dyn StoreWriter>) -> Self {
        Self(writer)
    }
}

#[async_trait]
impl StoreWriter for TimedWriter {
    async fn wait_until_ready(&mut self) -> Result<()> {
        write_within(CALL_MAX, self.0.wait_until_ready()).await
    }

    fn submit(&mut self, batch: MetadataBatch) -> WriteReceipt {
        WriteReceipt::new(write_within(CALL_MAX, self.0.submit(batch)))
    }

    async fn barrier(&mut self) -> Result<Position> {
        write_within(CALL_MAX, self.0.barrier()).await
    }

    async fn full_sync(&mut self, image: &MetadataImage) -> Result<SyncReport> {
        write_within(WHOLE_STORE_MAX, self.0.full_sync(image)).await
    }
}
