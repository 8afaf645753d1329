//! The in-memory log and store behind ports that can stop at any call, fail, and keep a journal.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicUsize, Ordering};

use async_trait::async_trait;
use metadata_core::contract::{ChangeWorkload, MemLog, MemStore};
use metadata_core::error::{Error, ErrorKind, Result};
use metadata_core::id::{Offset, Position, TimestampMs, ZkControllerEpoch, ZkVersion};
use metadata_core::image::{ConfigResource, ConfigResourceType, MetadataDelta, MetadataImage};
use metadata_core::leadership::{ExpectedContent, KraftLeadership, LogExtent, StoreFence, ZkClaim};
use metadata_core::log::{AppendRequest, LeaderAndEpoch, LogBatch, MetadataLog};
use metadata_core::projection::{StoreComparison, StoreProjection};
use metadata_core::record::{ConfigRecord, VersionedRecord};
use metadata_core::store::{
    ClaimGrant, ClaimSurvey, EmptyConfigs, MetadataBatch, MetadataStore, RecordSink, SharedSettings, StoreCapability,
    StoreWriter, SyncReport, TransactionPart, WriteReceipt,
};
use parking_lot::Mutex;
use tokio::sync::watch;

/// The most encoded bytes that a log accepts in one append.
const BYTES_PER_APPEND_MAX: usize = 8 << 20;

/// The calls to the ports: counted, recorded, and stopped or refused where a test requires it.
pub(crate) struct Calls {
    journal: Mutex<Vec<&'static str>>,
    /// Calls so far that could have been stopped.
    passed: AtomicUsize,
    /// The number of the call that never returns; 0 for none.
    stop_at: AtomicUsize,
    stopped: watch::Sender<Option<&'static str>>,
    /// Whether news of the leadership gets through.
    pub(crate) news: watch::Sender<bool>,
    /// Whether loads go on.
    pub(crate) loading: watch::Sender<bool>,
    /// Whether surveys are answered.
    pub(crate) surveying: watch::Sender<bool>,
    /// Whether claims go on.
    pub(crate) claiming: watch::Sender<bool>,
    /// Whether full syncs go on.
    pub(crate) syncing: watch::Sender<bool>,
    /// Whether comparisons go on.
    pub(crate) comparing: watch::Sender<bool>,
    /// How many looks at the voters' announcements fail.
    pub(crate) voters_failing: AtomicUsize,
    /// How many claims are refused as if ZooKeeper were unavailable.
    pub(crate) claims_failing: AtomicUsize,
    /// How many surveys are refused in the same way.
    pub(crate) surveys_failing: AtomicUsize,
    /// The append of this number (from 1) is refused as if the leader had been busy; 0 for none.
    pub(crate) append_refused: AtomicUsize,
    appends: AtomicUsize,
    /// How many loads find something that can't be copied.
    pub(crate) loads_refused: AtomicUsize,
    /// How many loads succeed without returning any record.
    pub(crate) loads_empty: AtomicUsize,
    /// How many loads succeed without one record, and which of the records that is.
    pub(crate) loads_short: AtomicUsize,
    pub(crate) missed_record: AtomicUsize,
    /// Changes that others made in ZooKeeper after the copy. Full syncs report them until the log has them.
    pub(crate) ahead: Mutex<Vec<VersionedRecord>>,
    /// The config [`SHARED`] of each broker, by its id, as it is in ZooKeeper, where brokers write it as well; `None`
    /// if they don't.
    pub(crate) shared: watch::Sender<Option<BTreeMap<String, String>>>,
    /// The topics whose configs are empty in ZooKeeper, whatever the log says.
    pub(crate) emptied: Mutex<BTreeSet<Arc<str>>>,
    /// Whether searches for them are answered.
    pub(crate) finding: watch::Sender<bool>,
    /// How many attempts to put their configs back are lost.
    pub(crate) restores_lost: AtomicUsize,
    /// The records of topics that a tool has created in ZooKeeper. The next look reports them.
    pub(crate) created_by_tools: Mutex<Vec<VersionedRecord>>,
    /// How many comparisons find a difference.
    pub(crate) differing: AtomicUsize,
    /// How many comparisons are preceded by a write of others: [`SHARED`] of the broker whose id is the comparison's number.
    pub(crate) written_before_comparisons: AtomicUsize,
    /// Where the log begins; earlier records came in a snapshot.
    pub(crate) begins_at: AtomicI64,
    /// How many reads of the log find that it has grown again.
    pub(crate) growing: AtomicUsize,
}

/// Decrements a count. Returns whether it was above 0.
pub(crate) fn take(count: &AtomicUsize) -> bool {
    count.try_update(Ordering::SeqCst, Ordering::SeqCst, |left| left.checked_sub(1)).is_ok()
}

impl Calls {
    pub(crate) fn new() -> Arc<Self> {
        Self::stopping_at(0)
    }

    /// The call of this number (from 1) never returns.
    pub(crate) fn stopping_at(number: usize) -> Arc<Self> {
        Arc::new(Self {
            journal: Mutex::default(),
            passed: AtomicUsize::new(0),
            stop_at: AtomicUsize::new(number),
            stopped: watch::Sender::new(None),
            news: watch::Sender::new(true),
            loading: watch::Sender::new(true),
            surveying: watch::Sender::new(true),
            claiming: watch::Sender::new(true),
            syncing: watch::Sender::new(true),
            comparing: watch::Sender::new(true),
            voters_failing: AtomicUsize::new(0),
            claims_failing: AtomicUsize::new(0),
            surveys_failing: AtomicUsize::new(0),
            append_refused: AtomicUsize::new(0),
            appends: AtomicUsize::new(0),
            loads_refused: AtomicUsize::new(0),
            loads_empty: AtomicUsize::new(0),
            loads_short: AtomicUsize::new(0),
            missed_record: AtomicUsize::new(0),
            ahead: Mutex::default(),
            shared: watch::Sender::new(None),
            emptied: Mutex::default(),
            finding: watch::Sender::new(true),
            restores_lost: AtomicUsize::new(0),
            created_by_tools: Mutex::default(),
            differing: AtomicUsize::new(0),
            written_before_comparisons: AtomicUsize::new(0),
            begins_at: AtomicI64::new(0),
            growing: AtomicUsize::new(0),
        })
    }

    /// Every call so far, in order.
    pub(crate) fn journal(&self) -> Vec<&'static str> {
        self.journal.lock().clone()
    }

    pub(crate) fn count(&self, call: &str) -> usize {
        self.journal().iter().filter(|name| **name == call).count()
    }

    /// Returns once a call has stopped forever, with its name.
    pub(crate) async fn stopped(&self) -> &'static str {
        let mut stopped = self.stopped.subscribe();
        let call = stopped.wait_for(Option::is_some).await.expect("the sender is ours");
        call.expect("it was waited for")
    }

    /// Returns once this call was made.
    pub(crate) async fn called(&self, call: &str) {
        while self.count(call) == 0 {
            tokio::task::yield_now().await;
        }
    }

    /// Returns once this call was made once more than so far.
    pub(crate) async fn called_again(&self, call: &str) {
        let before = self.count(call);
        while self.count(call) == before {
            tokio::task::yield_now().await;
        }
    }

    fn note(&self, call: &'static str) {
        self.journal.lock().push(call);
    }

    async fn pass(&self, call: &'static str) {
        self.note(call);
        if self.passed.fetch_add(1, Ordering::SeqCst) + 1 == self.stop_at.load(Ordering::SeqCst) {
            self.stopped.send_replace(Some(call));
            std::future::pending::<()>().await;
        }
    }
}

/// Records an answer in the journal before it is returned.
fn answered(calls: &Arc<Calls>, call: &'static str, receipt: WriteReceipt) -> WriteReceipt {
    let calls = Arc::clone(calls);
    WriteReceipt::new(async move {
        calls.pass(call).await;
        receipt.await
    })
}

pub(crate) struct Log(pub(crate) MemLog, pub(crate) Arc<Calls>);

impl Log {
    fn begins_at(&self) -> Offset {
        Offset(self.1.begins_at.load(Ordering::SeqCst))
    }
}

#[async_trait]
impl MetadataLog for Log {
    async fn wait_for_leadership(&self, known: Option<LeaderAndEpoch>) -> Result<LeaderAndEpoch> {
        let leader = self.0.wait_for_leadership(known).await;
        self.1.news.subscribe().wait_for(|news| *news || known.is_none()).await.expect("the sender is ours");
        leader
    }

    fn append(&self, append: AppendRequest) -> WriteReceipt {
        let mut bytes = Vec::new();
        for record in &append.records {
            record.encode(&mut bytes).expect("a record that can be written");
        }
        if bytes.len() > BYTES_PER_APPEND_MAX {
            let reason = format!("{} bytes in one append", bytes.len());
            return WriteReceipt::refused(Error::not_applied(ErrorKind::Invalid, reason));
        }
        let number = self.1.appends.fetch_add(1, Ordering::SeqCst) + 1;
        if number == self.1.append_refused.load(Ordering::SeqCst) {
            return WriteReceipt::refused(Error::not_applied(ErrorKind::Unavailable, "the log takes nothing now"));
        }
        answered(&self.1, "append", self.0.append(append))
    }

    async fn end(&self) -> Result<Position> {
        self.1.pass("end").await;
        self.0.end().await
    }

    fn extent(&self) -> LogExtent {
        let mut extent = self.0.extent();
        let first = extent.epochs.iter().rposition(|(_, start)| *start <= self.begins_at()).unwrap_or(0);
        extent.epochs.drain(..first);
        extent
    }

    async fn wait_for_commit(&self, end_offset: Offset) -> Result<Offset> {
        self.0.wait_for_commit(end_offset).await
    }

    async fn read(&self, from: Offset, records_max: usize) -> Result<Vec<LogBatch>> {
        self.1.pass("read").await;
        if take(&self.1.growing) {
            let image = self.0.image();
            let records = ChangeWorkload::new(11).draw_change(&image);
            let epoch = self.0.wait_for_leadership(None).await?.epoch;
            let expected = Some(image.position().end_offset);
            self.0.append(AppendRequest { epoch, expected, txn: TransactionPart::None, records }).await?;
        }
        if from < self.begins_at() {
            return Err(Error::not_applied(ErrorKind::Conflict, "the log begins later"));
        }
        self.0.read(from, records_max).await
    }

    async fn read_image_at_most(&self, end_offset: Offset) -> Result<Option<MetadataImage>> {
        self.1.pass("image_at_most").await;
        if end_offset < self.begins_at() {
            return Ok(None);
        }
        self.0.read_image_at_most(end_offset).await
    }

    fn image(&self) -> MetadataImage {
        self.0.image()
    }

    fn hold(&self, end_offset: Offset) {
        self.1.note("hold");
        self.0.hold(end_offset);
    }
}

pub(crate) struct Store(pub(crate) MemStore, pub(crate) Arc<Calls>);

struct Sink<'a>(&'a mut (dyn RecordSink + Send), Arc<Calls>);

#[async_trait]
impl RecordSink for Sink<'_> {
    async fn accept(&mut self, records: Vec<VersionedRecord>) -> Result<()> {
        self.1.pass("accept").await;
        self.0.accept(records).await
    }
}

#[async_trait]
impl MetadataStore for Store {
    fn capability(&self) -> StoreCapability {
        self.0.capability()
    }

    async fn load(&self, sink: &mut (dyn RecordSink + Send)) -> Result<Position> {
        self.1.pass("load").await;
        self.1.loading.subscribe().wait_for(|loading| *loading).await.expect("the sender is ours");
        if take(&self.1.loads_empty) {
            return self.0.read_position().await;
        }
        if take(&self.1.loads_short) {
            let mut records = Vec::new();
            let position = self.0.load(&mut records).await?;
            records.remove(self.1.missed_record.load(Ordering::SeqCst));
            sink.accept(records).await?;
            return Ok(position);
        }
        let loaded = self.0.load(&mut Sink(sink, Arc::clone(&self.1))).await;
        if take(&self.1.loads_refused) {
            return Err(Error::not_applied(ErrorKind::Invalid, "/brokers/topics/odd can't be copied"));
        }
        loaded
    }

    async fn read_position(&self) -> Result<Position> {
        self.0.read_position().await
    }

    async fn survey(&self, leadership: &KraftLeadership, expected: &ExpectedContent) -> Result<ClaimSurvey> {
        self.1.pass("survey").await;
        self.1.surveying.subscribe().wait_for(|surveying| *surveying).await.expect("the sender is ours");
        if take(&self.1.surveys_failing) {
            return Err(Error::not_applied(ErrorKind::Unavailable, "the server can't be reached"));
        }
        self.0.survey(leadership, expected).await
    }

    async fn claim(&self, leadership: &KraftLeadership, expected: &ExpectedContent) -> Result<ClaimGrant> {
        self.1.pass("claim").await;
        self.1.claiming.subscribe().wait_for(|claiming| *claiming).await.expect("the sender is ours");
        if take(&self.1.claims_failing) {
            return Err(Error::unknown(ErrorKind::Unavailable, "the server can't be reached"));
        }
        let claimed = self.0.claim(leadership, expected).await;
        self.1.pass("claimed").await;
        claimed.map(as_of_zookeeper)
    }

    async fn open_writer(&self, claimed: ClaimGrant) -> Result<Box<dyn StoreWriter>> {
        self.1.pass("writer").await;
        let mut there = self.1.shared.subscribe();
        there.mark_changed();
        let brokers = WritingBrokers { there, calls: Arc::clone(&self.1) };
        Ok(Box::new(Writer(self.0.open_writer(as_of_memory(claimed)).await?, Arc::clone(&self.1), brokers)))
    }
}

/// Brokers are informed only of claims of ZooKeeper, so this makes the claim look like one.
fn as_of_zookeeper(mut claimed: ClaimGrant) -> ClaimGrant {
    if let StoreFence::Token(number) = claimed.leadership.fence {
        let number = i32::try_from(number).unwrap_or(i32::MAX);
        let claim = ZkClaim { epoch: ZkControllerEpoch(number), epoch_zk_version: ZkVersion(number) };
        claimed.leadership.fence = StoreFence::ZooKeeper(claim);
    }
    claimed
}

fn as_of_memory(mut claimed: ClaimGrant) -> ClaimGrant {
    if let StoreFence::ZooKeeper(claim) = claimed.leadership.fence {
        claimed.leadership.fence = StoreFence::Token(claim.epoch.0.try_into().expect("a number of ours"));
    }
    claimed
}

/// Compares the store with an image, as one entity.
pub(crate) struct FakeProjection(pub(crate) MemStore, pub(crate) Arc<Calls>);

#[async_trait]
impl StoreProjection for FakeProjection {
    async fn compare(&self, image: &MetadataImage, differences_max: usize) -> Result<StoreComparison> {
        self.1.pass("compare").await;
        if take(&self.1.written_before_comparisons) {
            let mut delta = MetadataDelta::new(&self.0.image());
            delta.replay(&shared(&self.1.count("compare").to_string(), Some("1")).record).expect("a config");
            self.0.fill(&delta.apply(Position::START, TimestampMs(0)));
        }
        let mut comparison = self.0.compare(image, differences_max).await?;
        if take(&self.1.differing) {
            for counts in comparison.families.values_mut() {
                counts.divergent = 1;
            }
        }
        self.1.comparing.subscribe().wait_for(|comparing| *comparing).await.expect("the sender is ours");
        Ok(comparison)
    }
}

struct Writer(Box<dyn StoreWriter>, Arc<Calls>, WritingBrokers);

/// A config that is used only by tests of shared settings.
pub(crate) const SHARED: &str = "plugin.threads";

/// [`SHARED`] of a broker, as a record.
pub(crate) fn shared(broker: &str, value: Option<&str>) -> VersionedRecord {
    let resource_type = ConfigResourceType::Broker.code();
    let resource_name = broker.to_owned();
    let name = SHARED.to_owned();
    let value = value.map(str::to_owned);
    VersionedRecord::new(ConfigRecord { resource_type, resource_name, name, value, ..Default::default() }, 0)
}

/// [`SHARED`] of each broker, as an image has it.
pub(crate) fn shared_in(image: &MetadataImage) -> BTreeMap<String, String> {
    let configs = image.configs().iter();
    configs
        .filter_map(|(resource, entries)| Some((resource.name.to_string(), entries.0.get(SHARED)?.clone())))
        .collect()
}

/// The records that change one content into the other.
fn leads_to(from: &BTreeMap<String, String>, to: &BTreeMap<String, String>) -> Vec<VersionedRecord> {
    let set = to.iter().filter(|(broker, value)| from.get(*broker) != Some(value));
    let gone = from.keys().filter(|broker| !to.contains_key(*broker));
    set.map(|(broker, value)| shared(broker, Some(value))).chain(gone.map(|broker| shared(broker, None))).collect()
}

struct WritingBrokers {
    there: watch::Receiver<Option<BTreeMap<String, String>>>,
    calls: Arc<Calls>,
}

#[async_trait]
impl SharedSettings for WritingBrokers {
    async fn wait_for_foreign_write(&mut self) {
        self.there.changed().await.expect("the sender is ours");
    }

    async fn read_missing_records(&mut self, image: &MetadataImage, _everything: bool) -> Result<Vec<VersionedRecord>> {
        self.calls.pass("lacking").await;
        let there = self.there.borrow().clone().unwrap_or_default();
        let created = std::mem::take(&mut *self.calls.created_by_tools.lock());
        Ok([leads_to(&shared_in(image), &there), self.removals(image), created].concat())
    }

    async fn change(&mut self, before: &MetadataImage, after: &MetadataImage) -> Result<Vec<VersionedRecord>> {
        self.calls.pass("change").await;
        let there = self.there.borrow().clone().unwrap_or_default();
        let lacking = [leads_to(&shared_in(before), &there), self.removals(before)].concat();
        if lacking.is_empty() {
            self.calls.shared.send_replace(Some(shared_in(after)));
            self.calls.pass("changed").await;
        }
        Ok(lacking)
    }

    async fn find_empty_configs(&mut self, _: &MetadataImage, topics: Vec<Arc<str>>) -> Result<Vec<EmptyConfigs>> {
        self.calls.pass("find_empty_configs").await;
        self.calls.finding.subscribe().wait_for(|finding| *finding).await.expect("the sender is ours");
        let emptied = self.calls.emptied.lock();
        let empty = topics.into_iter().filter(|topic| emptied.contains(topic));
        Ok(empty.map(|topic| EmptyConfigs { topic, version: 1 }).collect())
    }

    async fn restore_configs(&mut self, _: &MetadataImage, empty: Vec<EmptyConfigs>) -> Result<()> {
        self.calls.pass("restore_configs").await;
        if !take(&self.calls.restores_lost) {
            self.calls.emptied.lock().retain(|topic| empty.iter().all(|config| config.topic != *topic));
        }
        Ok(())
    }
}

impl WritingBrokers {
    /// The records that remove the configs of the emptied topics from `image`.
    fn removals(&self, image: &MetadataImage) -> Vec<VersionedRecord> {
        let emptied = self.calls.emptied.lock();
        let configured = emptied.iter().filter(|topic| image.config(&ConfigResource::topic(&***topic)).is_some());
        configured.map(|topic| retention(topic, None)).collect()
    }
}

/// A topic's `retention.ms`, as a record.
pub(crate) fn retention(topic: &str, value: Option<&str>) -> VersionedRecord {
    let resource_type = ConfigResourceType::Topic.code();
    let resource_name = topic.to_owned();
    let name = "retention.ms".to_owned();
    let value = value.map(str::to_owned);
    VersionedRecord::new(ConfigRecord { resource_type, resource_name, name, value, ..Default::default() }, 0)
}

#[async_trait]
impl StoreWriter for Writer {
    async fn wait_until_ready(&mut self) -> Result<()> {
        self.1.pass("ready").await;
        self.0.wait_until_ready().await
    }

    fn submit(&mut self, batch: MetadataBatch) -> WriteReceipt {
        answered(&self.1, "submit", self.0.submit(batch))
    }

    async fn barrier(&mut self) -> Result<Position> {
        self.1.pass("barrier").await;
        self.0.barrier().await
    }

    async fn full_sync(&mut self, image: &MetadataImage) -> Result<SyncReport> {
        self.1.pass("full_sync").await;
        self.1.syncing.subscribe().wait_for(|syncing| *syncing).await.expect("the sender is ours");
        let synced = self.0.full_sync(image).await;
        self.1.pass("synced").await;
        let mut with_it = MetadataDelta::new(image);
        let ahead = self.1.ahead.lock().clone();
        with_it.replay_all(&ahead).expect("a change that fits");
        let known = with_it.image().same_metadata(image);
        let mut report = synced?;
        report.ahead = if known { Vec::new() } else { ahead };
        Ok(report)
    }

    fn shared_settings(&mut self) -> Option<&mut dyn SharedSettings> {
        let write = self.1.shared.borrow().is_some();
        write.then_some(&mut self.2 as _)
    }
}
