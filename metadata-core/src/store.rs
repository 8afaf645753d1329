//! The port through which metadata is stored: [`MetadataStore`], and [`StoreWriter`] for the holder of a claim on it.
//!
//! A store holds the metadata as of a [`Position`] of the log. It is a projection of the log, like
//! ZooKeeper during a migration. The suite in `metadata_core::contract` (feature `contract`) checks the promises of
//! each method, and any backend can run it.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use async_trait::async_trait;

use crate::error::{Error, Result};
use crate::id::{Offset, Position, ProducerId};
use crate::image::MetadataImage;
use crate::leadership::{ClaimFollowUp, ExpectedContent, KraftLeadership, StoreFence, StoreLeadership};
use crate::producer_ids::ReservedRange;
use crate::record::VersionedRecord;

/// What a backend supports, as data. The contract suite checks this before it uses a feature, and the migration refuses
/// a store without [`Self::full_sync`] before it claims it.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct StoreCapability {
    /// Name for reports, for example `zookeeper`.
    pub name: &'static str,
    /// Whether [`StoreWriter::full_sync`] is supported.
    pub full_sync: bool,
    /// Whether batches may be parts of a metadata transaction (KIP-868). A migration does not need that.
    pub transactions: bool,
    /// Whether the backend keeps everything that an image can hold. Otherwise see [`SyncReport::unrepresentable`].
    pub lossless: bool,
    /// How many batches may be in flight before [`StoreWriter::wait_until_ready`] waits.
    pub batches_in_flight_max: usize,
    /// Whether brokers register in this store, and lose their controller when it is claimed. Then a migration must watch them.
    pub has_brokers: bool,
    /// Whether a [`MetadataStore::load`] that succeeds is certain to be complete, because the store lists its entities and fails
    /// unless it gets an answer for each. This matters only for ZooKeeper, whose brokers have no controller during the copy: a
    /// migration then counts its replicas, and does not read everything again. Any other store is compared with its copy, whatever this says.
    pub checks_loads: bool,
}

impl StoreCapability {
    /// A lossless backend that supports everything, with one batch in flight.
    pub fn new(name: &'static str) -> Self {
        Self {
            name,
            full_sync: true,
            transactions: true,
            lossless: true,
            batches_in_flight_max: 1,
            has_brokers: false,
            checks_loads: false,
        }
    }

    /// Sets [`Self::full_sync`].
    #[must_use]
    pub fn with_full_sync(mut self, full_sync: bool) -> Self {
        self.full_sync = full_sync;
        self
    }

    /// Sets [`Self::transactions`].
    #[must_use]
    pub fn with_transactions(mut self, transactions: bool) -> Self {
        self.transactions = transactions;
        self
    }

    /// Sets [`Self::lossless`].
    #[must_use]
    pub fn with_lossless(mut self, lossless: bool) -> Self {
        self.lossless = lossless;
        self
    }

    /// Sets [`Self::has_brokers`].
    #[must_use]
    pub fn with_brokers(mut self, has_brokers: bool) -> Self {
        self.has_brokers = has_brokers;
        self
    }

    /// Sets [`Self::checks_loads`].
    #[must_use]
    pub fn with_checked_loads(mut self, checks_loads: bool) -> Self {
        self.checks_loads = checks_loads;
        self
    }

    /// Whether the copy that follows this claim needs no comparison: see [`Self::checks_loads`].
    #[doc(hidden)]
    pub fn trusts_load(&self, claimed: &ClaimGrant) -> bool {
        self.checks_loads && matches!(claimed.leadership.fence, StoreFence::ZooKeeper(_))
    }

    /// Sets [`Self::batches_in_flight_max`].
    #[must_use]
    pub fn with_batches_in_flight_max(mut self, batches: usize) -> Self {
        self.batches_in_flight_max = batches;
        self
    }
}

/// Takes records as a store is loaded. The store waits for each call, so memory stays bounded by one batch.
#[async_trait]
pub trait RecordSink: Send {
    /// Takes the next records, in an order in which they can be replayed. An error ends the load, which returns it.
    async fn accept(&mut self, records: Vec<VersionedRecord>) -> Result<()>;
}

#[async_trait]
impl RecordSink for Vec<VersionedRecord> {
    async fn accept(&mut self, records: Vec<VersionedRecord>) -> Result<()> {
        self.extend(records);
        Ok(())
    }
}

/// The position of a batch within a metadata transaction (KIP-868). The Begin and End records themselves are among the
/// batch's records.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub enum TransactionPart {
    /// Outside any transaction: the batch is visible once it is written, whole.
    #[default]
    None,
    /// Opens a transaction. Starts with a `BeginTransactionRecord`.
    Begin,
    /// Within the open transaction: not visible yet.
    In,
    /// Ends with an `EndTransactionRecord`: all batches since [`TransactionPart::Begin`] become visible at once, or none ever.
    End {
        /// How many batches the transaction has, counting those of Begin and End. A mismatch aborts it.
        batches: u32,
    },
}

/// One change: the image before, the records, the image after.
///
/// The positions of the images define where the batch applies: it starts at `before.position()` and ends at
/// `after.position()`, both exclusive ends. Within a transaction each batch is based on the image after the previous
/// one, while the store's position stays unchanged until the End.
///
/// A store may need several writes for a batch, each of them checked. Readers can then see
/// part of it for a while, and the store's position moves with the last write. If a writer stops in the middle of a
/// batch, [`ClaimGrant::batch_end`] reports it and the next writer finishes it. A batch never stays incomplete for good,
/// nor is it overtaken by a later one.
#[derive(Debug, Clone)]
pub struct MetadataBatch {
    /// The position within a transaction.
    pub txn: TransactionPart,
    /// The records, in order. A projection may look at the images alone.
    pub records: Arc<[VersionedRecord]>,
    /// The image that the change is based on. The store must be exactly there.
    pub before: MetadataImage,
    /// The image after the change.
    pub after: MetadataImage,
}

impl MetadataBatch {
    /// The position that the store must have for the batch to apply.
    pub fn expected(&self) -> Position {
        self.before.position()
    }

    /// The store's position after the batch.
    pub fn end(&self) -> Position {
        self.after.position()
    }
}

/// The pending answer to a submitted write: the store's new position, or the error and whether the write happened.
///
/// Dropping it cancels nothing: the write continues. Receipts of one writer resolve in the order of the calls.
#[must_use = "the write goes on without it, but its outcome is lost"]
pub struct WriteReceipt(Pin<Box<dyn Future<Output = Result<Position>> + Send>>);

impl WriteReceipt {
    /// A receipt that resolves like `answer`.
    pub fn new(answer: impl Future<Output = Result<Position>> + Send + 'static) -> Self {
        Self(Box::pin(answer))
    }

    /// A receipt whose answer is known.
    pub fn ready(answer: Result<Position>) -> Self {
        Self::new(std::future::ready(answer))
    }

    /// The receipt of a write that was refused before anything was sent.
    pub fn refused(error: Error) -> Self {
        Self::ready(Err(error))
    }
}

impl Future for WriteReceipt {
    type Output = Result<Position>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        self.0.as_mut().poll(cx)
    }
}

/// The result of a claim.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct ClaimGrant {
    /// The proof that [`MetadataStore::open_writer`] requires.
    pub leadership: StoreLeadership,
    /// The store's position: the end of the last complete batch in it (exclusive).
    pub position: Position,
    /// End of a batch that a predecessor had begun and not finished (exclusive). The first batch submitted must end
    /// there; the writer continues in the middle of it.
    pub batch_end: Option<Offset>,
    /// What must follow the claim.
    pub next: ClaimFollowUp,
}

impl ClaimGrant {
    /// A claim of a store in which no batch is half written.
    pub fn new(leadership: StoreLeadership, position: Position, next: ClaimFollowUp) -> Self {
        Self { leadership, position, batch_end: None, next }
    }
}

/// The expected result of a claim, found by reading the store without writing anything.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct ClaimSurvey {
    /// Whether our quorum has the controller role: one of its controllers has claimed the store, and no other
    /// controller has been active since.
    pub holds_role: bool,
    /// The store's position: the end of the last complete batch in it (exclusive).
    pub position: Position,
    /// What would follow the claim.
    pub next: ClaimFollowUp,
}

impl ClaimSurvey {
    /// A survey with these findings.
    pub fn new(holds_role: bool, position: Position, next: ClaimFollowUp) -> Self {
        Self { holds_role, position, next }
    }
}

/// Metadata in an image that the store can't hold.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct UnrepresentableEntity {
    /// Its kind and name, never a secret.
    pub entity: String,
    /// Why the store can't hold it.
    pub reason: String,
}

/// The result of a full sync. Begin with the default, and set what applies.
#[derive(Debug, Clone, Default, PartialEq)]
#[non_exhaustive]
pub struct SyncReport {
    /// Entities (for example, znodes) that were read and compared.
    pub compared: u64,
    /// Entities created or changed. Right after a sync, a second one has 0 here and in `deleted`.
    pub written: u64,
    /// Entities deleted.
    pub deleted: u64,
    /// Records for what the store has and the log lacks. The sync has left these parts of the store alone, and the log
    /// must import them:
    ///
    /// - producer ids that were handed out, because an id that is handed out twice makes brokers confuse the messages
    ///   of two producers;
    /// - changes that others made after the store was loaded under this claim;
    /// - partitions that another controller has changed, because a leader epoch must never go back.
    ///
    /// The store is in sync only once the log has these records and another sync finds none.
    pub ahead: Vec<VersionedRecord>,
    /// Metadata that the store can't hold. It never blocks the sync.
    pub unrepresentable: Vec<UnrepresentableEntity>,
    /// What an operator must know before a rollback to this store, a sentence each.
    pub warnings: Vec<String>,
}

/// A place where the cluster's metadata is stored.
///
/// Implementations: `store_zk::ZkStore`, `store_kraft::KraftStore` and `migration::rows::RowStore`.
#[async_trait]
pub trait MetadataStore: Send + Sync {
    /// Limits and supported features. Constant.
    fn capability(&self) -> StoreCapability;

    /// Streams the whole content as records that can be replayed on an empty image, and returns their position. An
    /// empty store gives no records, and one that was never written from a log is at [`Position::START`].
    /// Kafka: `ZkMigrationClient.readAllMetadata`.
    ///
    /// The content is consistent only if there are no writes meanwhile, so claim first. Memory is bounded by the sink's
    /// batches. Nothing is written. After an error the records in the sink are incomplete and must be discarded.
    ///
    /// # Errors
    /// `Invalid` names the first entity that can't be parsed or written as a record (and the number of such entities,
    /// if known); `Corrupt`: stored data is damaged; `Unavailable` and `Unauthorized` as usual; any error of the sink,
    /// unchanged.
    async fn load(&self, sink: &mut (dyn RecordSink + Send)) -> Result<Position>;

    /// The store's position: the end of the last complete batch in it, [`Position::START`] if there never was one.
    /// Linearizable: it sees every write that was acknowledged before the call. Kafka:
    /// `getOrCreateMigrationRecoveryState`, which reads `/migration`.
    ///
    /// # Errors
    /// `Unavailable`, `Unauthorized`; `Invalid` or `Corrupt` if the recorded position can't be read.
    async fn read_position(&self) -> Result<Position>;

    /// What [`Self::claim`] with the same arguments would find. Nothing is written, and no writer is fenced.
    /// Linearizable, like [`Self::read_position`]. The result may be outdated a moment later, so the claim decides again.
    ///
    /// # Errors
    /// Those of [`Self::claim`], for the same reasons; the outcome is always `NotApplied`.
    async fn survey(&self, leadership: &KraftLeadership, expected: &ExpectedContent) -> Result<ClaimSurvey>;

    /// Takes over the right to write, for a leader of the quorum, and fences every earlier holder: once this returns,
    /// none of their writes can take effect any more, not even those under way.
    ///
    /// Claiming again with the same leadership succeeds (for example, after a lost answer or in a new session) and
    /// fences our own late writes.
    ///
    /// [`ClaimGrant::next`] is [`ClaimFollowUp::Copy`] exactly if `expected` is [`ExpectedContent::Nothing`]; the migration refuses
    /// any other answer.
    ///
    /// The claim is a single durable write: a claimant that dies right after it remains the holder until a newer leader
    /// claims. From then on only the writer of this claim moves [`ClaimGrant::position`]. A store that was never claimed
    /// can be claimed too. Kafka:
    /// `KafkaZkClient.tryRegisterKRaftControllerAsActiveController`.
    ///
    /// # Errors
    /// `ControllerFenced`: there is a claim of a newer epoch, or of the same epoch under another id. `Corrupt`: the
    /// store is ahead of the log in `expected`, on another branch, or written by another copy of it (by
    /// [`LogExtent::epoch_start_times`](crate::leadership::LogExtent::epoch_start_times)). `Invalid`: it was written from another cluster's
    /// log, or its content can't be parsed. `GovernedElsewhere`: a controller that is not a leader of our quorum was
    /// active in it since. `Unauthorized` as usual. Nothing is written in these cases. `Unavailable` with
    /// `WriteOutcome::Unknown`: the claim may hold; claim again.
    async fn claim(&self, leadership: &KraftLeadership, expected: &ExpectedContent) -> Result<ClaimGrant>;

    /// The writer for a claim. It claims again automatically, as the same leader, if its session is lost. Nothing is
    /// written yet. Dropping the writer gives up nothing: the claim and everything submitted remain.
    ///
    /// # Errors
    /// `Invalid`: the claim does not belong to this store, or is not the last one made on it. A store need not check that
    /// here, because each write with such a claim must fail with `ControllerFenced`.
    async fn open_writer(&self, claimed: ClaimGrant) -> Result<Box<dyn StoreWriter>>;

    /// Records durably that this store is a mirror of the log with this name, unless it is one already. A mirror calls it before each
    /// claim. Returns `false` if the store keeps no such record, which is the default. A mirror then judges by the store's position and
    /// content, and refuses the store if in doubt. A store that wraps another must forward this call.
    ///
    /// # Errors
    /// `Invalid`, not applied: the store is a mirror of another log, or is none and is not empty. Otherwise as for [`Self::claim`].
    async fn dedicate(&self, _log: &str) -> Result<bool> {
        Ok(false)
    }
}

/// Writes batches, in order, many in flight.
///
/// The store always contains a prefix of what was submitted, at whatever moment the process, the connection or the
/// server dies. If a batch fails, all later ones fail too, until [`StoreWriter::barrier`] has determined the store's
/// state.
#[async_trait]
pub trait StoreWriter: Send {
    /// Waits until there is room for another batch.
    ///
    /// # Errors
    /// The error that stopped the writer, if it stopped. A store may leave that to the receipt of the next batch.
    async fn wait_until_ready(&mut self) -> Result<()>;

    /// Submits one batch. Deliberately not async: the order of writes is the order of the calls, no matter in which
    /// order the receipts are awaited. Call [`Self::wait_until_ready`] first; without it the queue may grow.
    ///
    /// On return nothing is durable. Once the receipt has resolved with the batch's end, the whole batch is durable, on
    /// a majority if there are several servers, and visible to [`MetadataStore::read_position`] and [`MetadataStore::load`].
    /// For a batch of an open transaction, the receipt resolves with the position before it, and nothing is visible.
    /// Writes are checked against the claim when they are made, not here. Kafka:
    /// `KafkaZkClient.retryMigrationRequestsUntilConnected`; KIP-868 for the transactions.
    ///
    /// # Errors
    /// Returned by the receipt. `Conflict`, not applied: the store is not at `batch.expected()`, an earlier batch
    /// failed, or the transaction lacks batches or was discarded. `ControllerFenced`, not applied: there is a newer
    /// claim. `Invalid`, not applied: the batch breaks a rule. `Unavailable` with `WriteOutcome::Unknown`: call
    /// [`Self::barrier`].
    fn submit(&mut self, batch: MetadataBatch) -> WriteReceipt;

    /// Waits for everything submitted, makes sure that the claim still holds, and returns the position. After that, no
    /// outcome is unknown: everything up to the position happened and is durable, and nothing else that this writer
    /// submitted will ever happen. A writer that stopped because of a failed batch can continue from there.
    ///
    /// # Errors
    /// An earlier failed batch causes no error here: the failure is cleared. `ControllerFenced` if there is a newer
    /// claim, or this member no longer leads. `Unavailable`: the outcome is still unknown; call this again, or claim
    /// again.
    async fn barrier(&mut self) -> Result<Position>;

    /// Makes the store equal to `image`, at `image.position()`: compares, writes only differences, and deletes before
    /// it creates. Right after a finished sync, another one writes nothing. Kafka:
    /// `KRaftMigrationZkWriter.handleSnapshot`. One exception: what [`SyncReport::ahead`] lists is left as it is. Such a
    /// sync is not finished: the store must durably keep its position, and answer the next claim with [`ClaimFollowUp::FullSync`].
    ///
    /// Everything is durable on return. The sync is not atomic: if it is interrupted, part of it is in the store, whose
    /// position then indicates that it can't be resumed batch by batch ([`ClaimFollowUp::FullSync`]); run the sync again
    /// to finish it. Into an empty store it writes everything.
    ///
    /// # Errors
    /// `Unsupported` without the capability; `Invalid` if it would delete more than the store's safety limit; otherwise
    /// as for [`Self::submit`].
    async fn full_sync(&mut self, image: &MetadataImage) -> Result<SyncReport>;

    /// The full sync after a claim with [`ExpectedContent::LogOverruling`]. `base` is the log's image at the claimed position,
    /// the last state that both sides had; `None` if the log no longer has it. With it a store can tell which partitions
    /// both sides have changed since. By default it is ignored.
    ///
    /// # Errors
    /// As for [`Self::full_sync`]; `Invalid` also if going on may truncate acknowledged messages.
    async fn overrule(&mut self, image: &MetadataImage, _base: Option<&MetadataImage>) -> Result<SyncReport> {
        self.full_sync(image).await
    }

    /// Reserves producer ids for the log, if brokers may take ids from this store themselves. The log must then move to the
    /// returned range, which is above every id that was handed out. `None` if the log can go on as it is, which is the default.
    ///
    /// `next` is the log's next producer id. If that is in a reserved range, the log keeps the range unless the store went back
    /// in time, for example with a restore. If `next` is `None`, a new range is reserved.
    ///
    /// # Errors
    /// As for [`Self::barrier`]. A range may have been reserved all the same, and then stays unused.
    async fn reserve_producer_ids(&mut self, _next: Option<ProducerId>) -> Result<Option<ReservedRange>> {
        Ok(None)
    }

    /// Removes whatever protects the claim from accidental deletion by an operator, because the migration is about to
    /// be finalized. The claim still holds, and the next claim adds the protection again. By default there is nothing
    /// to remove.
    ///
    /// # Errors
    /// As for [`Self::barrier`].
    async fn prepare_finalization(&mut self) -> Result<()> {
        Ok(())
    }

    /// Access to the settings that others write into the store as well. `None` if only this writer writes them, which
    /// is the default. A writer that wraps another must forward this call.
    fn shared_settings(&mut self) -> Option<&mut dyn SharedSettings> {
        None
    }
}

/// Settings that others write into a store without a claim on it: configs, quotas, credentials, access control entries
/// and delegation tokens. Brokers without migration settings do this, and also create topics.
///
/// With two writers, one place must define which change came last. Here it is the store: a change is made there first,
/// on top of its present content, and the log follows ([`Self::change`], [`Self::read_missing_records`]). [`StoreWriter::submit`]
/// and [`StoreWriter::full_sync`] don't touch these settings, except for the configs of a topic that is created or
/// deleted.
#[async_trait]
pub trait SharedSettings: Send {
    /// Resolves once others may have written something since the last call, and at once after the claim. Dropping the
    /// future loses nothing.
    async fn wait_for_foreign_write(&mut self);

    /// The records that the log needs in order to match the store: for changed settings, and for topics that others
    /// have created. The store must be at the position of `image`. Nothing is written.
    ///
    /// Only entities with a notification since the last call are checked, unless `everything` is set or this is the
    /// writer's first call. If more settings are gone than the store's safety limit allows, no records remove them from
    /// the log, because it is more likely that the store was emptied than that they were all deleted.
    ///
    /// # Errors
    /// `Conflict`: the store is at another position, or a predecessor's batch is half written. Otherwise as for
    /// [`StoreWriter::barrier`].
    async fn read_missing_records(&mut self, image: &MetadataImage, everything: bool) -> Result<Vec<VersionedRecord>>;

    /// Changes the settings from `before` to `after`. The store must be at the position of `before`.
    ///
    /// Returns no records once the store is confirmed to hold the change; the caller then writes it to the log, too. If
    /// the store differs from `before` in the settings to be changed, this writes nothing, and returns the records that
    /// the log lacks. The caller then appends those to the log, and decides on the change again.
    ///
    /// # Errors
    /// `Invalid`, not applied: the store can't hold the change. `Conflict` as for [`Self::read_missing_records`]. If the outcome is
    /// unknown, the store may have the change, which the log then gets through [`Self::read_missing_records`].
    async fn change(&mut self, before: &MetadataImage, after: &MetadataImage) -> Result<Vec<VersionedRecord>>;

    /// Those of `topics` whose configs are empty in the store, which must be at `image`. A broker empties them without
    /// a notification if it tries to create a topic that has just been created.
    ///
    /// # Errors
    /// As for [`Self::read_missing_records`].
    async fn find_empty_configs(&mut self, image: &MetadataImage, topics: Vec<Arc<str>>) -> Result<Vec<EmptyConfigs>>;

    /// Tries once to write the configs that `image` has for these topics, each only if nothing was written there since
    /// it was found. Call [`Self::find_empty_configs`] again to see the result.
    ///
    /// # Errors
    /// As for [`Self::read_missing_records`].
    async fn restore_configs(&mut self, image: &MetadataImage, empty: Vec<EmptyConfigs>) -> Result<()>;
}

/// A topic without configs in the store: see [`SharedSettings::find_empty_configs`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EmptyConfigs {
    /// The topic's name.
    pub topic: Arc<str>,
    /// A number of the store's choice that changes with each write of the topic's configs, even of the same ones.
    pub version: i64,
}
