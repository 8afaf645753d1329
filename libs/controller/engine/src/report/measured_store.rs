//! A store that measures where the time goes, for copies and for every write. It also notes what tools write.

use std::collections::VecDeque;
use std::future::{Future, poll_fn};
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use metadata_core::error::Result;
use metadata_core::id::Position;
use metadata_core::id::ProducerId;
use metadata_core::image::MetadataImage;
use metadata_core::leadership::{ExpectedContent, KraftLeadership};
use metadata_core::producer_ids::ReservedRange;
use metadata_core::record::VersionedRecord;
use metadata_core::store::{
    ClaimGrant, ClaimSurvey, EmptyConfigs, MetadataBatch, MetadataStore, RecordSink, SharedSettings, StoreCapability,
    StoreWriter, SyncReport, WriteReceipt,
};
use parking_lot::{Mutex, MutexGuard};
use store_zk::{ReadTotals, ZkStore};

use crate::monitoring::WriteTimes;
use crate::report::client_requests::{ClientRequestCounter, ToolWriteWatch, list_tool_writes};

/// Where the time of the last load went, and what it cost.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct CopyTimes {
    /// The time of the whole load.
    pub(crate) total: Duration,
    /// Time spent turning znodes into records.
    pub(crate) transform: Duration,
    /// Time spent waiting for the log to take records.
    pub(crate) append: Duration,
    /// Requests sent to ZooKeeper.
    pub(crate) requests: u64,
    /// Znodes whose data was read.
    pub(crate) znodes: u64,
    /// Bytes of data in those znodes.
    pub(crate) bytes: u64,
}

impl CopyTimes {
    /// The rest of the time: waiting for ZooKeeper.
    pub(crate) fn read(&self) -> Duration {
        self.total.saturating_sub(self.transform).saturating_sub(self.append)
    }
}

/// How many write times are kept: as many as Kafka's histograms use.
const WRITES_KEPT: usize = 1028;

/// The number of writes of one kind, and how long the latest ones took.
#[derive(Debug, Default)]
struct WriteStopwatch(Mutex<(u64, VecDeque<Duration>)>);

impl WriteStopwatch {
    fn note(&self, time: Duration) {
        let (count, last) = &mut *self.0.lock();
        *count += 1;
        if last.len() >= WRITES_KEPT {
            last.pop_front();
        }
        last.push_back(time);
    }

    fn times(&self) -> WriteTimes {
        let (count, mut last) = {
            let (count, last) = &*self.0.lock();
            (*count, Vec::from_iter(last.iter().copied()))
        };
        last.sort_unstable();
        WriteTimes { count, last }
    }
}

/// Passes everything on to a [`ZkStore`] and measures it.
pub(crate) struct MeasuredStore {
    inner: Arc<ZkStore>,
    counter: Arc<ClientRequestCounter>,
    last: Mutex<CopyTimes>,
    full_syncs: Arc<WriteStopwatch>,
    deltas: Arc<WriteStopwatch>,
}

impl MeasuredStore {
    pub(crate) fn new(inner: Arc<ZkStore>, counter: Arc<ClientRequestCounter>) -> Self {
        Self { inner, counter, last: Mutex::default(), full_syncs: Arc::default(), deltas: Arc::default() }
    }

    /// The times of this process's last load, even if it failed.
    pub(crate) fn times(&self) -> CopyTimes {
        *self.lock_copy_times()
    }

    /// How long full syncs took.
    pub(crate) fn full_syncs(&self) -> WriteTimes {
        self.full_syncs.times()
    }

    /// How long batches took until ZooKeeper had acknowledged them.
    pub(crate) fn deltas(&self) -> WriteTimes {
        self.deltas.times()
    }

    fn lock_copy_times(&self) -> MutexGuard<'_, CopyTimes> {
        self.last.lock()
    }
}

/// Time spent in a sink: `whole` includes waiting, while `polled` is only the time during which it was running.
#[derive(Debug, Default)]
struct SinkTimes {
    whole: Duration,
    polled: Duration,
}

struct TimedSink<'a> {
    inner: &'a mut (dyn RecordSink + Send),
    spent: SinkTimes,
}

#[async_trait]
impl RecordSink for TimedSink<'_> {
    async fn accept(&mut self, records: Vec<VersionedRecord>) -> Result<()> {
        let start = Instant::now();
        let accepted = measure_polling(self.inner.accept(records), &mut self.spent.polled).await;
        self.spent.whole += start.elapsed();
        accepted
    }
}

/// Runs a future, and adds to `spent` the time inside its `poll` calls. Time during which it waits is not counted.
async fn measure_polling<T>(future: impl Future<Output = T>, spent: &mut Duration) -> T {
    let mut future = pin!(future);
    poll_fn(|context| {
        let start = Instant::now();
        let polled = future.as_mut().poll(context);
        *spent += start.elapsed();
        polled
    })
    .await
}

fn subtract_totals(now: ReadTotals, before: ReadTotals) -> ReadTotals {
    ReadTotals {
        requests: now.requests.saturating_sub(before.requests),
        znodes: now.znodes.saturating_sub(before.znodes),
        bytes: now.bytes.saturating_sub(before.bytes),
    }
}

#[async_trait]
impl MetadataStore for MeasuredStore {
    fn capability(&self) -> StoreCapability {
        self.inner.capability()
    }

    async fn load(&self, sink: &mut (dyn RecordSink + Send)) -> Result<Position> {
        *self.lock_copy_times() = CopyTimes::default();
        let before = self.inner.read_totals();
        let start = Instant::now();
        let mut sink = TimedSink { inner: sink, spent: SinkTimes::default() };

        // While the load is polled, it either turns znodes into records or runs the sink. So the time for the former is
        // the polling time of the load minus that of the sink.
        let mut polled = Duration::ZERO;
        let loaded = measure_polling(self.inner.load(&mut sink), &mut polled).await;

        let cost = subtract_totals(self.inner.read_totals(), before);
        *self.lock_copy_times() = CopyTimes {
            total: start.elapsed(),
            transform: polled.saturating_sub(sink.spent.polled),
            append: sink.spent.whole,
            requests: cost.requests,
            znodes: cost.znodes,
            bytes: cost.bytes,
        };
        loaded
    }

    async fn read_position(&self) -> Result<Position> {
        self.inner.read_position().await
    }

    async fn survey(&self, leadership: &KraftLeadership, expected: &ExpectedContent) -> Result<ClaimSurvey> {
        self.inner.survey(leadership, expected).await
    }

    async fn claim(&self, leadership: &KraftLeadership, expected: &ExpectedContent) -> Result<ClaimGrant> {
        self.inner.claim(leadership, expected).await
    }

    async fn open_writer(&self, claimed: ClaimGrant) -> Result<Box<dyn StoreWriter>> {
        let inner = self.inner.open_writer(claimed).await?;
        let full_syncs = Arc::clone(&self.full_syncs);
        let deltas = Arc::clone(&self.deltas);
        let counter = Arc::clone(&self.counter);
        Ok(Box::new(MeasuredWriter { inner, full_syncs, deltas, counter, tool_writes: ToolWriteWatch::default() }))
    }
}

struct MeasuredWriter {
    inner: Box<dyn StoreWriter>,
    full_syncs: Arc<WriteStopwatch>,
    deltas: Arc<WriteStopwatch>,
    counter: Arc<ClientRequestCounter>,
    tool_writes: ToolWriteWatch,
}

#[async_trait]
impl StoreWriter for MeasuredWriter {
    async fn wait_until_ready(&mut self) -> Result<()> {
        self.inner.wait_until_ready().await
    }

    fn submit(&mut self, batch: MetadataBatch) -> WriteReceipt {
        let start = Instant::now();
        let deltas = Arc::clone(&self.deltas);
        self.tool_writes.note_image(&batch.after, tokio::time::Instant::now());
        let receipt = self.inner.submit(batch);
        WriteReceipt::new(async move {
            let written = receipt.await?;
            deltas.note(start.elapsed());
            Ok(written)
        })
    }

    async fn barrier(&mut self) -> Result<Position> {
        self.inner.barrier().await
    }

    async fn full_sync(&mut self, image: &MetadataImage) -> Result<SyncReport> {
        let start = Instant::now();
        let report = self.inner.full_sync(image).await?;
        self.full_syncs.note(start.elapsed());
        Ok(report)
    }

    async fn overrule(&mut self, image: &MetadataImage, base: Option<&MetadataImage>) -> Result<SyncReport> {
        let start = Instant::now();
        let report = self.inner.overrule(image, base).await?;
        self.full_syncs.note(start.elapsed());
        Ok(report)
    }

    async fn reserve_producer_ids(&mut self, next: Option<ProducerId>) -> Result<Option<ReservedRange>> {
        self.inner.reserve_producer_ids(next).await
    }

    async fn prepare_finalization(&mut self) -> Result<()> {
        self.inner.prepare_finalization().await
    }

    fn shared_settings(&mut self) -> Option<&mut dyn SharedSettings> {
        self.inner.shared_settings()?;
        Some(self)
    }
}

/// It is only used while the inner writer shares settings.
#[async_trait]
impl SharedSettings for MeasuredWriter {
    async fn wait_for_foreign_write(&mut self) {
        let Some(settings) = self.inner.shared_settings() else { return std::future::pending().await };
        settings.wait_for_foreign_write().await;
    }

    async fn read_missing_records(&mut self, image: &MetadataImage, everything: bool) -> Result<Vec<VersionedRecord>> {
        let Some(settings) = self.inner.shared_settings() else { return Ok(Vec::new()) };
        let are_from_tools = self.tool_writes.begin_reading(image, everything, tokio::time::Instant::now());
        let records = settings.read_missing_records(image, everything).await?;
        if are_from_tools {
            self.counter.note_tool_writes(list_tool_writes(&records, image));
        }
        Ok(records)
    }

    async fn change(&mut self, before: &MetadataImage, after: &MetadataImage) -> Result<Vec<VersionedRecord>> {
        let Some(settings) = self.inner.shared_settings() else { return Ok(Vec::new()) };
        settings.change(before, after).await
    }

    async fn find_empty_configs(&mut self, image: &MetadataImage, topics: Vec<Arc<str>>) -> Result<Vec<EmptyConfigs>> {
        let Some(settings) = self.inner.shared_settings() else { return Ok(Vec::new()) };
        settings.find_empty_configs(image, topics).await
    }

    async fn restore_configs(&mut self, image: &MetadataImage, empty: Vec<EmptyConfigs>) -> Result<()> {
        let Some(settings) = self.inner.shared_settings() else { return Ok(()) };
        settings.restore_configs(image, empty).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_writes_are_remembered_and_all_are_counted() {
        let stopwatch = WriteStopwatch::default();
        for millis in (0..=WRITES_KEPT as u64).rev() {
            stopwatch.note(Duration::from_millis(millis));
        }
        let WriteTimes { count, last } = stopwatch.times();
        assert_eq!((count, last.len()), (WRITES_KEPT as u64 + 1, WRITES_KEPT));
        assert!(last.is_sorted() && last.last() == Some(&Duration::from_millis(WRITES_KEPT as u64 - 1)));
    }

    #[test]
    fn what_is_neither_work_nor_appending_is_reading() {
        let seconds = Duration::from_secs;
        let times = CopyTimes { total: seconds(10), transform: seconds(3), append: seconds(2), ..CopyTimes::default() };
        assert_eq!(times.read(), seconds(5));
        assert_eq!(CopyTimes { append: seconds(9), ..times }.read(), Duration::ZERO, "clocks may round");
    }
}
