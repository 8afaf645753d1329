//! The writer of a [`ConditionalStore`]: a queue, and a task that writes one batch after the other.

#![expect(clippy::disallowed_methods, reason = "a batch is written even if its receipt is dropped")]

use async_trait::async_trait;
use metadata_core::error::{Error, ErrorKind, Result, WriteOutcome};
use metadata_core::id::Position;
use metadata_core::image::MetadataImage;
use metadata_core::record::{ProducerIdsRecord, VersionedRecord};
use metadata_core::store::{ClaimGrant, MetadataBatch, StoreWriter, SyncReport, TransactionPart, WriteReceipt};
use tokio::sync::{mpsc, oneshot, watch};

use super::{ConditionalBackend, ConditionalStore, KnownState, StateRow};

/// One batch is written while the next one waits. A longer queue would only keep the dual writer from merging batches.
pub(super) const BATCHES_IN_FLIGHT_MAX: usize = 2;

enum WriterRequest {
    Submit(Box<MetadataBatch>, oneshot::Sender<Result<Position>>),
    Barrier(oneshot::Sender<Result<Position>>),
    FullSync(Box<MetadataImage>, oneshot::Sender<Result<SyncReport>>),
}

pub(super) struct QueuedWriter {
    requests: mpsc::UnboundedSender<WriterRequest>,
    submitted: usize,
    /// How many of the submitted batches have their answer.
    answered: watch::Receiver<usize>,
}

impl QueuedWriter {
    /// The task ends when this is dropped and the queue is empty.
    pub(super) fn start<B: ConditionalBackend>(store: ConditionalStore<B>, grant: ClaimGrant) -> Self {
        let (requests, queue) = mpsc::unbounded_channel();
        let (answers, answered) = watch::channel(0);
        let writer = FencedWriter { store, grant, known: None, has_failed: false, is_in_doubt: false };
        tokio::spawn(writer.serve(queue, answers));
        Self { requests, submitted: 0, answered }
    }

    fn ask<T, F>(&self, build: F) -> impl Future<Output = Result<T>> + use<T, F>
    where
        F: FnOnce(oneshot::Sender<Result<T>>) -> WriterRequest,
    {
        let (answer, answered) = oneshot::channel();
        // If the task has ended, the request is dropped, and the missing answer reports that.
        let _ = self.requests.send(build(answer));
        async { answered.await.unwrap_or_else(|_| Err(ended_error())) }
    }
}

fn ended_error() -> Error {
    Error::unknown(ErrorKind::Unavailable, "the store has panicked, or its runtime has stopped")
}

#[async_trait]
impl StoreWriter for QueuedWriter {
    async fn wait_until_ready(&mut self) -> Result<()> {
        let has_room = |answered: &usize| self.submitted - answered < BATCHES_IN_FLIGHT_MAX;
        self.answered.wait_for(has_room).await.map(drop).map_err(|_| ended_error())
    }

    fn submit(&mut self, batch: MetadataBatch) -> WriteReceipt {
        self.submitted += 1;
        WriteReceipt::new(self.ask(|answer| WriterRequest::Submit(Box::new(batch), answer)))
    }

    async fn barrier(&mut self) -> Result<Position> {
        self.ask(WriterRequest::Barrier).await
    }

    async fn full_sync(&mut self, image: &MetadataImage) -> Result<SyncReport> {
        let image = Box::new(image.clone());
        self.ask(|answer| WriterRequest::FullSync(image, answer)).await
    }
}

struct FencedWriter<B> {
    store: ConditionalStore<B>,
    grant: ClaimGrant,
    /// The state after our last write, which spares the next one a read.
    known: Option<KnownState>,
    /// After a failed batch all later ones fail too, until a barrier.
    has_failed: bool,
    /// Whether a write without an answer may still take effect.
    is_in_doubt: bool,
}

impl<B: ConditionalBackend> FencedWriter<B> {
    async fn serve(mut self, mut queue: mpsc::UnboundedReceiver<WriterRequest>, answers: watch::Sender<usize>) {
        // A caller may be gone, so an answer that can't be sent is no error.
        while let Some(request) = queue.recv().await {
            match request {
                WriterRequest::Submit(batch, answer) => {
                    let result = self.write_batch(&batch).await;
                    self.has_failed = result.is_err();
                    let _ = answer.send(result);
                    answers.send_modify(|answered| *answered += 1);
                }
                WriterRequest::Barrier(answer) => drop(answer.send(self.barrier().await)),
                WriterRequest::FullSync(image, answer) => drop(answer.send(self.full_sync(&image).await)),
            }
        }
    }

    async fn write_batch(&mut self, batch: &MetadataBatch) -> Result<Position> {
        if self.has_failed {
            return Err(Error::not_applied(ErrorKind::Conflict, "an earlier batch has failed"));
        }
        if batch.txn != TransactionPart::None {
            return Err(Error::not_applied(ErrorKind::Invalid, "this store takes no parts of transactions"));
        }
        let known = match self.known.take() {
            Some(known) => known,
            None => self.read_own_state().await?,
        };
        let state = known.row.state;
        if !state.is_synced {
            return Err(Error::not_applied(ErrorKind::Conflict, "the store needs a full sync before any batch"));
        }
        if state.position != batch.expected() {
            let message = format!("the store is at {}, but the batch follows {}", state.position, batch.expected());
            return Err(Error::not_applied(ErrorKind::Conflict, message));
        }
        let parts = self.store.backend.plan_batch(batch)?;
        self.write_parts(known, parts, batch.end()).await?;
        Ok(batch.end())
    }

    async fn barrier(&mut self) -> Result<Position> {
        let known = self.settle().await?;
        let state = known.row.state;
        if self.has_failed && !state.is_synced {
            let message = "the store needs a full sync, because a change was interrupted; claim it again";
            return Err(Error::unknown(ErrorKind::Unavailable, message));
        }
        self.has_failed = false;
        self.known = Some(known);
        Ok(state.position)
    }

    async fn full_sync(&mut self, image: &MetadataImage) -> Result<SyncReport> {
        let known = self.settle().await?;
        let plan = self.store.backend.plan_sync(image).await?;
        let mut report = SyncReport::default();
        report.compared = plan.compared;

        if let Some(next_producer_id) = plan.next_producer_id
            && Some(next_producer_id) > image.producer_id()
        {
            let mut next = known.row.clone();
            next.state.is_synced = false;
            self.commit(&known, next, B::Part::default()).await?;
            report.ahead.push(VersionedRecord::new(ProducerIdsRecord { next_producer_id, ..Default::default() }, 0));
            return Ok(report);
        }

        self.write_parts(known, plan.parts, image.position()).await?;
        self.has_failed = false;
        report.written = plan.written;
        report.deleted = plan.deleted;
        Ok(report)
    }

    /// Makes sure that the claim holds, and that no write of ours is still on its way. Returns the state.
    async fn settle(&mut self) -> Result<KnownState> {
        self.known = None;
        if !self.is_in_doubt {
            return self.read_own_state().await;
        }
        // Any new revision makes the condition of a delayed write fail.
        let grant = self.grant;
        let (known, ()) = self.store.change_state(|row| row.state.check_fence(&grant)).await?;
        self.is_in_doubt = false;
        Ok(known)
    }

    async fn read_own_state(&mut self) -> Result<KnownState> {
        let known = self.store.read_state().await?;
        known.row.state.check_fence(&self.grant)?;
        Ok(known)
    }

    /// Writes a change, and moves the position with its last part. Until then the state asks the next claimant for a full sync.
    async fn write_parts(&mut self, mut known: KnownState, mut parts: Vec<B::Part>, end: Position) -> Result<()> {
        let last = parts.pop().unwrap_or_default();
        let parts = parts.into_iter().map(|part| (part, false)).chain([(last, true)]);
        for (number, (part, is_last)) in parts.enumerate() {
            let mut next = known.row.clone();
            next.state.is_synced = is_last;
            if is_last {
                next.state.position = end;
            }
            known = match self.commit(&known, next, part).await {
                Ok(written) => written,
                Err(error) if number == 0 => return Err(error),
                Err(error) => {
                    return Err(Error::unknown(error.kind(), "only a part of a change was written").with_source(error));
                }
            };
        }
        self.known = Some(known);
        Ok(())
    }

    async fn commit(&mut self, known: &KnownState, next: StateRow, part: B::Part) -> Result<KnownState> {
        match self.store.commit(known, next, part).await {
            Ok(Some(written)) => Ok(written),
            Ok(None) => {
                self.read_own_state().await?;
                Err(Error::not_applied(ErrorKind::Conflict, "another writer has changed the state of the store"))
            }
            Err(error) => {
                self.is_in_doubt |= error.outcome() == WriteOutcome::Unknown;
                Err(error)
            }
        }
    }
}
