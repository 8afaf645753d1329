//! The content of the metadata log, read once for all brokers in this process.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use diagnostics::Failure;
use imbl::ordmap::DiffItem;
use kafka_protocol::messages::BrokerId;
use metadata_core::id::NodeId;
use metadata_core::image::{ImageLoader, MetadataImage, PartitionRegistration, TopicPartition};
use metadata_core::record::VersionedRecord;
use parking_lot::{Mutex, MutexGuard};
use tokio::time::{Instant, sleep, timeout};

use super::controllers::ControllerAddresses;
use super::observer::{FetchedData, LogObserver, batches};

/// Pause after a controller did not answer.
const AGAIN: Duration = Duration::from_millis(100);

/// The image, and an index of what would take long to search for repeatedly.
#[derive(Debug)]
pub(super) struct IndexedImage {
    loader: ImageLoader,
    pub(super) image: MetadataImage,
    /// Everything that was committed at this time has been read.
    pub(super) complete_at: Option<Instant>,
    /// Under-replicated partitions, by leader.
    short: BTreeMap<NodeId, BTreeSet<TopicPartition>>,
}

impl Default for IndexedImage {
    fn default() -> Self {
        let image = MetadataImage::empty();
        Self { loader: ImageLoader::new(image.clone()), image, complete_at: None, short: BTreeMap::new() }
    }
}

/// The leader of a partition, if it is under-replicated.
fn leader_of_short(now: &PartitionRegistration) -> Option<NodeId> {
    if now.isr.len() < now.replicas.len() { now.leader } else { None }
}

impl IndexedImage {
    fn replay(&mut self, bytes: &[u8]) -> Result<(), Failure> {
        for batch in batches(bytes) {
            let header = batch.header();
            let mut records = Vec::new();
            if !header.control {
                for record in batch.records().flatten() {
                    records.push(VersionedRecord::decode(record.value).map_err(Failure::from_error)?);
                }
            }
            let base = header.base_offset;
            let end = header.end_offset();
            let replayed = self.loader.replay_batch(base, end, header.epoch, header.timestamp, &records);
            replayed.map_err(Failure::from_error)?;
        }
        let before = std::mem::replace(&mut self.image, self.loader.image().clone());
        for item in before.topics().partition_map().diff(self.image.topics().partition_map()) {
            let (was, is) = match item {
                DiffItem::Add(place, is) => (None, Some((place, is))),
                DiffItem::Remove(place, was) => (Some((place, was)), None),
                DiffItem::Update { old, new } => (Some(old), Some(new)),
            };
            if let Some((place, leader)) = was.and_then(|(place, was)| Some((place, leader_of_short(was)?))) {
                self.short.entry(leader).or_default().remove(place);
            }
            if let Some((place, leader)) = is.and_then(|(place, is)| Some((place, leader_of_short(is)?))) {
                self.short.entry(leader).or_default().insert(*place);
            }
        }
        Ok(())
    }

    /// The number of under-replicated partitions.
    pub(super) fn short_count(&self) -> usize {
        self.short.values().map(BTreeSet::len).sum()
    }

    /// The under-replicated partitions that a broker leads.
    pub(super) fn short_of(&self, leader: NodeId) -> impl Iterator<Item = (TopicPartition, &PartitionRegistration)> {
        let places = self.short.get(&leader).into_iter().flatten();
        places.filter_map(|place| {
            Some((*place, self.image.topics().partition(place.topic_id, place.partition)?.as_ref()))
        })
    }
}

/// The controllers' log, as far as it has been read.
#[derive(Debug, Default)]
pub struct LogView(Mutex<IndexedImage>);

impl LogView {
    pub(super) fn now(&self) -> MutexGuard<'_, IndexedImage> {
        self.0.lock()
    }

    /// The image, once the end of the log was reached.
    pub fn caught_up(&self) -> Option<MetadataImage> {
        let now = self.now();
        now.complete_at.map(|_| now.image.clone())
    }

    /// Reads the log forever, as broker `id`. It gives a controller up that does not answer `within` this time.
    pub async fn follow(&self, id: BrokerId, controllers: Arc<ControllerAddresses>, within: Duration) {
        let mut observer = LogObserver::new(id, controllers);
        loop {
            let asked = Instant::now();
            let read =
                timeout(within, observer.fetch()).await.unwrap_or_else(|late| Err(Failure::failed(late.to_string())));
            let replayed = match read {
                Ok(FetchedData::Batches(read)) => self.now().replay(&read),
                Ok(FetchedData::Snapshot(read)) => {
                    let mut anew = IndexedImage::default();
                    let replayed = anew.replay(&read);
                    *self.now() = anew;
                    replayed
                }
                Ok(FetchedData::Anew) => {
                    *self.now() = IndexedImage::default();
                    Ok(())
                }
                Err(reason) => {
                    tracing::debug!(%reason, "the metadata log was not read on");
                    sleep(AGAIN).await;
                    continue;
                }
            };
            if let Err(reason) = replayed {
                tracing::error!(%reason, "the metadata log can't be read");
                return;
            }
            if observer.is_caught_up() {
                self.now().complete_at = Some(asked);
            }
        }
    }
}
