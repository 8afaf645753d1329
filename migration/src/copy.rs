//! The copy: all of ZooKeeper into the log, in one metadata transaction (KIP-866, KIP-868).
//!
//! The transaction consists of a Begin record, the batches, and an End record that is appended together with the state
//! MIGRATION. Batches are appended while the next ones are read, a few in flight at a time, so that memory stays
//! bounded by `APPENDS_IN_FLIGHT_MAX` batches however large the cluster is. Before End, a barrier confirms that the
//! ZooKeeper claim still holds: if a broker had become controller in the meantime, the records read could mix two
//! states of the metadata.
//!
//! What the store has returned is checked against a second reading before End, because the full sync that follows would delete the rest.

use std::collections::{BTreeMap, VecDeque};

use async_trait::async_trait;
use metadata_core::codec::EncodeError;
use metadata_core::error::{Error, ErrorKind, Result};
use metadata_core::id::{KRaftLeaderEpoch, Position};
use metadata_core::log::{AppendChunker, AppendRequest, MetadataLog};
use metadata_core::producer_ids::ReservedRange;
use metadata_core::record::{
    BeginTransactionRecord, EndTransactionRecord, MetadataRecord, VersionedRecord, ZkMigrationState,
};
use metadata_core::store::{ClaimGrant, MetadataStore, RecordSink, StoreWriter, TransactionPart, WriteReceipt};
use tokio::sync::watch;

use crate::store_answers::{CopyCheck, LoadedContent};

/// The most appends that may be unanswered while the next records are read.
pub(crate) const APPENDS_IN_FLIGHT_MAX: usize = 4;

/// Kafka's name for the transaction; operators look for it in dumps.
const TRANSACTION_NAME: &str = "ZK Migration";

/// How far a copy has got.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct CopyProgress {
    /// Records appended so far, without Begin and End.
    pub records: u64,
    /// The number of those records for each type, by Kafka's record name.
    pub by_type: BTreeMap<&'static str, u64>,
    /// Batches appended so far.
    pub batches: u32,
}

/// Copies everything that `zookeeper` holds into the log, in the epoch of its claim. Returns the log's position afterwards.
///
/// # Errors
/// Returns the error that stopped the copy. The transaction is then not ended, so none of it is or ever will be
/// visible: the next Begin, or the next leader, discards it. The outcome is `Unknown` only if the answer to End never
/// came.
pub(crate) async fn copy(
    log: &dyn MetadataLog,
    zookeeper: &dyn MetadataStore,
    writer: &mut dyn StoreWriter,
    claimed: &ClaimGrant,
    progress: &watch::Sender<CopyProgress>,
    check: &CopyCheck,
) -> Result<Position> {
    progress.send_replace(CopyProgress::default());
    let epoch = claimed.leadership.kraft.epoch;
    let loaded = Some(check.begin(epoch, zookeeper.capability().trusts_load(claimed)).await?);
    let mut sink = LogAppender {
        log,
        epoch,
        chunker: AppendChunker::default(),
        in_flight: VecDeque::new(),
        batches: 0,
        loaded,
        progress,
    };

    let begin = BeginTransactionRecord { name: Some(TRANSACTION_NAME.to_owned()), ..Default::default() };
    sink.append(vec![VersionedRecord::new(begin, 0)], TransactionPart::Begin).await?;
    let position = zookeeper.load(&mut sink).await?;
    if let Some(loaded) = sink.loaded.take() {
        check.confirm(loaded, position).await?;
    }

    // The range of producer ids is part of the same transaction, so that the log never hands out an id before it has a
    // range of its own.
    let reserved = writer.reserve_producer_ids(None).await?;
    sink.accept(reserved.map(ReservedRange::to_record).into_iter().collect()).await?;
    sink.flush().await?;
    sink.wait_for_appends(0).await?;

    writer.barrier().await?;
    let end = vec![
        VersionedRecord::new(ZkMigrationState::Migration.to_record(), 0),
        VersionedRecord::new(EndTransactionRecord::default(), 0),
    ];
    let batches = sink.batches + 1;
    sink.append(end, TransactionPart::End { batches }).await?;
    sink.wait_for_appends(0)
        .await?
        .ok_or_else(|| Error::unknown(ErrorKind::Unavailable, "the log did not answer the append that ends the copy"))
}

/// Reads everything as the copy would, and discards it. If this succeeds, the copy can succeed too, unless ZooKeeper is
/// changed in between. It runs before the claim, because after the claim no broker can be controller any more.
///
/// # Errors
/// What the copy would fail with; `Invalid` lists everything that can't be copied.
#[doc(hidden)]
pub async fn rehearse(store: &dyn MetadataStore) -> Result<()> {
    store.load(&mut DiscardingSink).await.map(drop)
}

/// Accepts what the log would accept, and discards it.
struct DiscardingSink;

#[async_trait]
impl RecordSink for DiscardingSink {
    async fn accept(&mut self, records: Vec<VersionedRecord>) -> Result<()> {
        let mut scratch = Vec::new();
        for record in &records {
            scratch.clear();
            record.encode(&mut scratch).map_err(unwritable_error(record.record.name()))?;
        }
        Ok(())
    }
}

/// Collects the loaded records into batches, and appends each as a part of the copy's transaction.
struct LogAppender<'a> {
    log: &'a dyn MetadataLog,
    epoch: KRaftLeaderEpoch,
    chunker: AppendChunker,
    in_flight: VecDeque<WriteReceipt>,
    batches: u32,
    /// The records loaded so far; `None` once the load has ended.
    loaded: Option<LoadedContent>,
    progress: &'a watch::Sender<CopyProgress>,
}

impl LogAppender<'_> {
    async fn append(&mut self, records: Vec<VersionedRecord>, txn: TransactionPart) -> Result<()> {
        self.wait_for_appends(APPENDS_IN_FLIGHT_MAX - 1).await?;
        self.batches += 1;
        let batches = self.batches;
        self.progress.send_modify(|progress| {
            progress.batches = batches;
            for record in &records {
                if !is_transaction_record(&record.record) {
                    progress.records += 1;
                    *progress.by_type.entry(record.record.name()).or_default() += 1;
                }
            }
        });
        self.in_flight.push_back(self.log.append(AppendRequest { epoch: self.epoch, expected: None, txn, records }));
        Ok(())
    }

    /// Waits until at most `unanswered_max` appends are unanswered. Returns the position of the last answer.
    async fn wait_for_appends(&mut self, unanswered_max: usize) -> Result<Option<Position>> {
        let mut position = None;
        while self.in_flight.len() > unanswered_max {
            if let Some(receipt) = self.in_flight.pop_front() {
                position = Some(receipt.await?);
            }
        }
        Ok(position)
    }

    async fn flush(&mut self) -> Result<()> {
        let records = self.chunker.take();
        if records.is_empty() { Ok(()) } else { self.append(records, TransactionPart::In).await }
    }
}

/// The error for a record that no log can hold.
fn unwritable_error(record: &'static str) -> impl FnOnce(EncodeError) -> Error {
    move |error| {
        Error::not_applied(ErrorKind::Invalid, format!("a {record} can't be written into the log")).with_source(error)
    }
}

pub(crate) fn is_transaction_record(record: &MetadataRecord) -> bool {
    matches!(record, MetadataRecord::BeginTransaction(_) | MetadataRecord::EndTransaction(_))
}

#[async_trait]
impl RecordSink for LogAppender<'_> {
    async fn accept(&mut self, records: Vec<VersionedRecord>) -> Result<()> {
        if let Some(loaded) = &mut self.loaded {
            loaded.add(&records);
        }
        for record in records {
            let name = record.record.name();
            if let Some(full) = self.chunker.add(record).map_err(unwritable_error(name))? {
                self.append(full, TransactionPart::In).await?;
            }
        }
        Ok(())
    }
}
