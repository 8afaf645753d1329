//! Makes a [`MetadataStore`] of any log.

mod in_flight;
#[cfg(test)]
#[cfg(feature = "contract")]
mod tests;

use std::sync::Arc;

use async_trait::async_trait;

use self::in_flight::InFlightAppends;
use super::{AppendRequest, LeaderAndEpoch, MetadataLog};
use crate::error::{Error, ErrorKind, Result};
use crate::id::Position;
use crate::image::MetadataImage;
use crate::leadership::{ClaimFollowUp, ExpectedContent, KraftLeadership, StoreFence, StoreLeadership};
use crate::store::{
    ClaimGrant, ClaimSurvey, MetadataBatch, MetadataStore, RecordSink, SharedSettings, StoreCapability, StoreWriter,
    SyncReport, TransactionPart, WriteReceipt,
};

/// Records handed to the sink at a time.
const LOAD_RECORDS_MAX: usize = 1024;
/// Appends that may be unresolved before [`StoreWriter::wait_until_ready`] waits.
const BATCHES_IN_FLIGHT_MAX: usize = 64;

/// Checks that `leadership` is the log's current one, and that this member is the active leader. The claim and the
/// barrier use the same check.
fn check_leads(leadership: &KraftLeadership, current: &LeaderAndEpoch) -> Result<()> {
    if current.epoch == leadership.epoch && current.leader == Some(leadership.id) && current.active {
        return Ok(());
    }
    let leader = match current.leader {
        Some(id) => format!("node {id}"),
        None => "no node".to_owned(),
    };
    let inactive = if current.active { "" } else { ", and may not act here" };
    Err(Error::not_applied(
        ErrorKind::ControllerFenced,
        format!(
            "node {} claims the log for epoch {}, but the log is in epoch {} led by {}{}; observe the leadership again",
            leadership.id, leadership.epoch, current.epoch, leader, inactive,
        ),
    ))
}

/// A metadata log seen as a store. Its fence is the log's own epoch: an append decided under an older one is refused.
pub struct LogStore<L: ?Sized> {
    log: Arc<L>,
}

impl<L: MetadataLog + ?Sized> LogStore<L> {
    /// The store for this log.
    pub fn new(log: Arc<L>) -> Self {
        Self { log }
    }
}

#[async_trait]
impl<L: MetadataLog + ?Sized + 'static> MetadataStore for LogStore<L> {
    fn capability(&self) -> StoreCapability {
        // The log is the truth, so it is never made equal to something else.
        StoreCapability::new("log").with_full_sync(false).with_batches_in_flight_max(BATCHES_IN_FLIGHT_MAX)
    }

    async fn load(&self, sink: &mut (dyn RecordSink + Send)) -> Result<Position> {
        self.log.end().await?;
        let image = self.log.image();
        let mut batch = Vec::new();
        let records = image.to_records().map_err(|error| {
            Error::not_applied(ErrorKind::Invalid, format!("the log's metadata can't be loaded: {error}"))
        })?;
        for record in records {
            batch.push(record);
            if batch.len() == LOAD_RECORDS_MAX {
                sink.accept(std::mem::take(&mut batch)).await?;
            }
        }
        if !batch.is_empty() {
            sink.accept(batch).await?;
        }
        Ok(image.position())
    }

    async fn read_position(&self) -> Result<Position> {
        self.log.end().await
    }

    async fn survey(&self, leadership: &KraftLeadership, _expected: &ExpectedContent) -> Result<ClaimSurvey> {
        check_leads(leadership, &self.log.wait_for_leadership(None).await?)?;
        Ok(ClaimSurvey { holds_role: true, position: self.log.end().await?, next: ClaimFollowUp::Resume })
    }

    async fn claim(&self, leadership: &KraftLeadership, _expected: &ExpectedContent) -> Result<ClaimGrant> {
        check_leads(leadership, &self.log.wait_for_leadership(None).await?)?;
        Ok(ClaimGrant {
            leadership: StoreLeadership { kraft: *leadership, fence: StoreFence::KraftEpoch },
            position: self.log.end().await?,
            batch_end: None,
            next: ClaimFollowUp::Resume,
        })
    }

    async fn open_writer(&self, claimed: ClaimGrant) -> Result<Box<dyn StoreWriter>> {
        match claimed.leadership.fence {
            StoreFence::KraftEpoch => Ok(Box::new(LogStoreWriter {
                log: Arc::clone(&self.log),
                leadership: claimed.leadership.kraft,
                in_flight: InFlightAppends::default(),
            })),
            StoreFence::ZooKeeper(_) | StoreFence::Token(_) => {
                Err(Error::not_applied(ErrorKind::Invalid, "this claim was made on another store, not on a log"))
            }
        }
    }
}

struct LogStoreWriter<L: ?Sized> {
    log: Arc<L>,
    leadership: KraftLeadership,
    in_flight: InFlightAppends,
}

#[async_trait]
impl<L: MetadataLog + ?Sized> StoreWriter for LogStoreWriter<L> {
    async fn wait_until_ready(&mut self) -> Result<()> {
        self.in_flight.wait_for_fewer_than(BATCHES_IN_FLIGHT_MAX).await;
        Ok(())
    }

    fn submit(&mut self, batch: MetadataBatch) -> WriteReceipt {
        let expected = match batch.txn {
            TransactionPart::None => Some(batch.expected().end_offset),
            // Records of a transaction get their offsets when it ends.
            TransactionPart::Begin | TransactionPart::In | TransactionPart::End { .. } => None,
        };
        self.in_flight.add(self.log.append(AppendRequest {
            epoch: self.leadership.epoch,
            expected,
            txn: batch.txn,
            records: batch.records.to_vec(),
        }))
    }

    async fn barrier(&mut self) -> Result<Position> {
        let end = self.log.end().await?;
        // Checked after the end was read: a leader that still leads now was also leading then.
        check_leads(&self.leadership, &self.log.wait_for_leadership(None).await?)?;
        Ok(end)
    }

    async fn full_sync(&mut self, _image: &MetadataImage) -> Result<SyncReport> {
        Err(Error::not_applied(
            ErrorKind::Unsupported,
            "a metadata log is the source of truth, so a full sync can't overwrite it; sync the projection instead",
        ))
    }

    fn shared_settings(&mut self) -> Option<&mut dyn SharedSettings> {
        None
    }
}
