//! The chain's handle, which implements [`StoreWriter`] by sending commands to the actor.

use std::sync::Arc;

use async_trait::async_trait;
use metadata_core::error::{Error, ErrorKind, Result};
use metadata_core::id::{Position, ProducerId};
use metadata_core::image::MetadataImage;
use metadata_core::producer_ids::ReservedRange;
use metadata_core::record::VersionedRecord;
use metadata_core::store::{EmptyConfigs, MetadataBatch, SharedSettings, StoreWriter, SyncReport, WriteReceipt};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, mpsc, oneshot};

/// The requests to the actor.
pub(crate) enum ChainCommand {
    Submit {
        batch: Box<MetadataBatch>,
        permit: Option<OwnedSemaphorePermit>,
        answer: oneshot::Sender<Result<Position>>,
    },
    Barrier {
        answer: oneshot::Sender<Result<Position>>,
    },
    FullSync {
        image: Box<MetadataImage>,
        base: Box<MetadataImage>,
        answer: oneshot::Sender<Result<SyncReport>>,
    },
    ReserveProducerIds {
        next: Option<ProducerId>,
        answer: oneshot::Sender<Result<Option<ReservedRange>>>,
    },
    RemoveGuard {
        answer: oneshot::Sender<Result<()>>,
    },
    ReadMissingRecords {
        image: Box<MetadataImage>,
        everything: bool,
        answer: oneshot::Sender<Result<Vec<VersionedRecord>>>,
    },
    FindEmptyConfigs {
        image: Box<MetadataImage>,
        topics: Vec<Arc<str>>,
        answer: oneshot::Sender<Result<Vec<EmptyConfigs>>>,
    },
    RestoreConfigs {
        image: Box<MetadataImage>,
        empty: Vec<EmptyConfigs>,
        answer: oneshot::Sender<Result<()>>,
    },
    Change {
        before: Box<MetadataImage>,
        after: Box<MetadataImage>,
        answer: oneshot::Sender<Result<Vec<VersionedRecord>>>,
    },
}

/// Passes batches to the task that issues them. Commands are processed in the order of the calls.
pub(crate) struct ChainWriter {
    commands: mpsc::UnboundedSender<ChainCommand>,
    /// One permit for each batch that may wait for its answer.
    room: Arc<Semaphore>,
    /// The permit that `wait_until_ready` has taken for the next batch.
    reserved: Option<OwnedSemaphorePermit>,
    shared: Option<SharedSettingsHandle>,
}

/// The handle through which the settings that brokers write too are read and changed.
struct SharedSettingsHandle {
    commands: mpsc::UnboundedSender<ChainCommand>,
    noticed: Arc<Notify>,
}

impl ChainWriter {
    /// `noticed` signals that brokers may have written settings. It is `None` if brokers don't write settings.
    pub(crate) fn new(
        commands: mpsc::UnboundedSender<ChainCommand>,
        batches_max: usize,
        noticed: Option<Arc<Notify>>,
    ) -> Self {
        let shared = noticed.map(|noticed| SharedSettingsHandle { commands: commands.clone(), noticed });
        Self { commands, room: Arc::new(Semaphore::new(batches_max)), reserved: None, shared }
    }
}

/// The error if the actor's task is gone. That only happens when its handle is dropped, or after a panic.
fn ended() -> Error {
    Error::unknown(ErrorKind::Unavailable, "the write chain has ended; claim ZooKeeper again")
}

#[async_trait]
impl StoreWriter for ChainWriter {
    async fn wait_until_ready(&mut self) -> Result<()> {
        if self.reserved.is_none() {
            let room = Arc::clone(&self.room);
            self.reserved = Some(room.acquire_owned().await.map_err(|_| ended())?);
        }
        Ok(())
    }

    fn submit(&mut self, batch: MetadataBatch) -> WriteReceipt {
        let (answer, answered) = oneshot::channel();
        let command = ChainCommand::Submit { batch: Box::new(batch), permit: self.reserved.take(), answer };
        if self.commands.send(command).is_err() {
            return WriteReceipt::refused(ended());
        }
        WriteReceipt::new(async move { answered.await.unwrap_or_else(|_| Err(ended())) })
    }

    async fn barrier(&mut self) -> Result<Position> {
        ask(&self.commands, |answer| ChainCommand::Barrier { answer }).await
    }

    async fn full_sync(&mut self, image: &MetadataImage) -> Result<SyncReport> {
        // The claim has decided whether a sync overrules.
        self.overrule(image, None).await
    }

    async fn overrule(&mut self, image: &MetadataImage, base: Option<&MetadataImage>) -> Result<SyncReport> {
        let image = Box::new(image.clone());
        let base = Box::new(base.cloned().unwrap_or_else(MetadataImage::empty));
        ask(&self.commands, |answer| ChainCommand::FullSync { image, base, answer }).await
    }

    async fn reserve_producer_ids(&mut self, next: Option<ProducerId>) -> Result<Option<ReservedRange>> {
        ask(&self.commands, |answer| ChainCommand::ReserveProducerIds { next, answer }).await
    }

    async fn prepare_finalization(&mut self) -> Result<()> {
        ask(&self.commands, |answer| ChainCommand::RemoveGuard { answer }).await
    }

    fn shared_settings(&mut self) -> Option<&mut dyn SharedSettings> {
        self.shared.as_mut().map(|shared| shared as _)
    }
}

#[async_trait]
impl SharedSettings for SharedSettingsHandle {
    async fn wait_for_foreign_write(&mut self) {
        self.noticed.notified().await;
    }

    async fn read_missing_records(&mut self, image: &MetadataImage, everything: bool) -> Result<Vec<VersionedRecord>> {
        ask(&self.commands, |answer| ChainCommand::ReadMissingRecords {
            image: Box::new(image.clone()),
            everything,
            answer,
        })
        .await
    }

    async fn change(&mut self, before: &MetadataImage, after: &MetadataImage) -> Result<Vec<VersionedRecord>> {
        let before = Box::new(before.clone());
        let after = Box::new(after.clone());
        ask(&self.commands, |answer| ChainCommand::Change { before, after, answer }).await
    }

    async fn find_empty_configs(&mut self, image: &MetadataImage, topics: Vec<Arc<str>>) -> Result<Vec<EmptyConfigs>> {
        ask(&self.commands, |answer| ChainCommand::FindEmptyConfigs { image: Box::new(image.clone()), topics, answer })
            .await
    }

    async fn restore_configs(&mut self, image: &MetadataImage, empty: Vec<EmptyConfigs>) -> Result<()> {
        ask(&self.commands, |answer| ChainCommand::RestoreConfigs { image: Box::new(image.clone()), empty, answer })
            .await
    }
}

/// Sends the actor a command, and waits for its answer.
async fn ask<T>(
    commands: &mpsc::UnboundedSender<ChainCommand>,
    command: impl FnOnce(oneshot::Sender<Result<T>>) -> ChainCommand,
) -> Result<T> {
    let (answer, answered) = oneshot::channel();
    commands.send(command(answer)).map_err(|_| ended())?;
    answered.await.unwrap_or_else(|_| Err(ended()))
}
