//! [`KraftStore`]: a metadata log of its own as a store.

mod records;

use std::fmt;
use std::sync::Arc;

use async_trait::async_trait;
use metadata_core::error::{Error, ErrorKind, Result, WriteOutcome};
use metadata_core::id::KRaftLeaderEpoch;
use metadata_core::image::MetadataImage;
use metadata_core::log::{AppendRequest, MetadataLog, isolate_credentials};
use metadata_core::projection::{StoreComparison, StoreProjection};
use metadata_core::record::VersionedRecord;
use metadata_core::store::{MetadataBatch, RecordSink, TransactionPart};
use migration::conditional::{
    ConditionalBackend, ConditionalStore, EntityChange, PlannedSync, RowComparer, encode_rows, visit_changes,
};

use self::records::{build_state_record, find_state, plan_sync, split, without_state};

/// Records handed to the sink at a time.
const RECORDS_PER_LOAD: usize = 1024;

/// How often an append is tried while the log grows by other records.
const APPEND_ATTEMPTS_MAX: usize = 10;

/// A [`MetadataStore`](metadata_core::store::MetadataStore) and [`StoreProjection`] that keeps the metadata in a log of its own, usually a
/// [`KraftLog`](crate::KraftLog). A migration can copy it into another log, and it can be a controller's mirror. Clones are the same store.
///
/// Each batch is appended with its original records. The offsets are those of this log, so the position in the other log, and the
/// claim, are kept in a config of the resource `zk2kraft.store`, whose type is Kafka's `UNKNOWN`. It is written in the same append.
///
/// The store works only on the member that leads its log, and nothing else may append metadata to that log. It holds everything that an image
/// has, so after the first full sync its migration state is that of the other log.
#[derive(Clone)]
pub struct KraftStore(ConditionalStore<LogBackend>);

impl KraftStore {
    /// The store in `log`. Nothing is read or written yet.
    pub fn new(log: Arc<dyn MetadataLog>) -> Self {
        Self(ConditionalStore::new("kraft", LogBackend { log }))
    }
}

impl fmt::Debug for KraftStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("KraftStore").finish_non_exhaustive()
    }
}

migration::forward_to_conditional_store!(KraftStore);

#[async_trait]
impl StoreProjection for KraftStore {
    async fn compare(&self, image: &MetadataImage, differences_max: usize) -> Result<StoreComparison> {
        let stored = self.0.backend().read_metadata().await?;
        let mut comparer = RowComparer::new(&without_state(image)?, differences_max)?;
        for (key, value) in encode_rows(&stored)? {
            comparer.compare(&key, &value);
        }
        Ok(comparer.finish())
    }
}

struct LogBackend {
    log: Arc<dyn MetadataLog>,
}

impl LogBackend {
    /// The log's epoch, and an image with every append that was made before.
    async fn read_as_leader(&self) -> Result<(KRaftLeaderEpoch, MetadataImage)> {
        let leader = self.log.wait_for_leadership(None).await?;
        self.log.end().await?;
        // Only a member that has led all the while has confirmed the end with a majority.
        if !leader.active || self.log.wait_for_leadership(None).await? != leader {
            return Err(Error::not_applied(ErrorKind::Unavailable, "this member does not lead the store's log"));
        }
        Ok((leader.epoch, self.log.image()))
    }

    async fn read_metadata(&self) -> Result<MetadataImage> {
        let (_, image) = self.read_as_leader().await?;
        without_state(&image)
    }
}

#[async_trait]
impl ConditionalBackend for LogBackend {
    type Part = Vec<VersionedRecord>;

    async fn read_state(&self) -> Result<Option<Vec<u8>>> {
        let (_, image) = self.read_as_leader().await?;
        Ok(find_state(&image).map(<[u8]>::to_vec))
    }

    async fn commit(&self, expected: Option<&[u8]>, state: &str, mut records: Self::Part) -> Result<bool> {
        records.push(build_state_record(Some(state)));
        let records = isolate_credentials(records);
        for _ in 0..APPEND_ATTEMPTS_MAX {
            let (epoch, image) = self.read_as_leader().await?;
            if find_state(&image) != expected {
                return Ok(false);
            }
            // The expected offset makes the append fail if the state has changed since it was read.
            let end = Some(image.position().end_offset);
            let append = AppendRequest { epoch, expected: end, txn: TransactionPart::None, records: records.clone() };
            let Err(error) = self.log.append(append).await else { return Ok(true) };
            // An election in the store's log says nothing about the claim on the store.
            let has_log_moved = matches!(error.kind(), ErrorKind::Conflict | ErrorKind::ControllerFenced);
            if !has_log_moved || error.outcome() == WriteOutcome::Unknown {
                return Err(error);
            }
        }
        Err(Error::not_applied(ErrorKind::Unavailable, "another writer keeps appending to the store's log"))
    }

    async fn load(&self, sink: &mut (dyn RecordSink + Send)) -> Result<()> {
        let mut records = Vec::new();
        visit_changes(&MetadataImage::empty(), &self.read_metadata().await?, &mut |_, change| {
            if let EntityChange::Set(record) = change {
                records.push(record);
            }
        });
        let mut records = records.into_iter().peekable();
        while records.peek().is_some() {
            let chunk = records.by_ref().take(RECORDS_PER_LOAD).collect();
            sink.accept(chunk).await?;
        }
        Ok(())
    }

    fn plan_batch(&self, batch: &MetadataBatch) -> Result<Vec<Self::Part>> {
        split(batch.records.iter().cloned())
    }

    async fn plan_sync(&self, image: &MetadataImage) -> Result<PlannedSync<Self::Part>> {
        plan_sync(&self.read_metadata().await?, &without_state(image)?)
    }
}
