//! The cases, each of which checks one promise of every store.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::Pin;
use std::sync::Arc;
use std::task::Poll;

use async_trait::async_trait;

use super::workload::at_latest_version;
use super::{BrokenPromise, ChangeWorkload, DeletableFamily, KraftOnly, StoreHarness, StoreMutant, failed_step};
use crate::error::{Error, ErrorKind, Result, WriteOutcome};
use crate::id::{NodeId, Offset, Position, ProducerId, TimestampMs, TopicId};
use crate::image::{AccessControlEntry, MetadataDelta, MetadataImage, ScramCredential};
use crate::leadership::{ClaimFollowUp, ExpectedContent, KraftLeadership, LogExtent};
use crate::metadata_version::MetadataVersion;
use crate::record::{
    BeginTransactionRecord, DelegationTokenRecord, EndTransactionRecord, FeatureLevelRecord, MetadataRecord,
    ProducerIdsRecord, TopicRecord, UserScramCredentialRecord, VersionedRecord, ZkMigrationState,
    ZkMigrationStateRecord,
};
use crate::store::{ClaimGrant, MetadataBatch, MetadataStore, RecordSink, StoreWriter, TransactionPart, WriteReceipt};
use crate::uuid::Uuid;

/// The result of a case that found nothing wrong.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CaseOutcome {
    /// The promise was kept.
    Passed,
    /// The backend does not make this promise, for this reason.
    Skipped(&'static str),
}

type CaseResult = Result<CaseOutcome, BrokenPromise>;
type CaseFunction = for<'a> fn(&'a mut dyn StoreHarness) -> Pin<Box<dyn Future<Output = CaseResult> + Send + 'a>>;

/// One promise of the trait's docs, as a program that checks it.
#[derive(Clone, Copy)]
#[doc(hidden)]
pub struct StoreCase {
    /// The promise.
    pub name: &'static str,
    /// The bugs that this case must detect.
    pub kills: &'static [StoreMutant],
    /// Checks it on the harness's store.
    pub run: CaseFunction,
}

macro_rules! cases {
    ($($name:ident kills [$($mutant:expr),+ $(,)?]),* $(,)?) => {
        /// Every case of the suite.
        #[doc(hidden)]
        pub const CASES: &[StoreCase] = &[$(StoreCase {
            name: stringify!($name),
            kills: &[$($mutant),+],
            run: |harness| Box::pin($name(harness)),
        }),*];
    };
}

use StoreMutant::*;

cases![
    the_first_claim_asks_for_the_copy kills [FirstClaimSyncs, FirstClaimResumes],
    a_whole_migration_loses_nothing kills [
        FirstClaimSyncs,
        FirstClaimResumes,
        LoadStopsEarly,
        LaterClaimCopies,
        LastRecordLost,
        ComparesNothing,
        ComparisonOverlooksDifferences,
    ],
    an_empty_store_loads_what_was_synced_into_it kills [LoadStopsEarly],
    a_batch_is_visible_once_it_is_acknowledged kills [LastRecordLost],
    receipts_resolve_in_the_order_of_the_calls kills [ReceiptsOutOfOrder, OrderReversed],
    a_batch_for_another_position_is_refused_and_changes_nothing kills [ExpectedPositionIgnored],
    a_failed_batch_takes_all_later_ones_with_it kills [HoleAfterFailure, FailureAcknowledged],
    a_newer_claim_fences_the_earlier_writer kills [FencingForgotten],
    what_is_in_flight_lands_before_a_newer_claim_or_never kills [LateWritesLand],
    claiming_again_fences_our_own_earlier_writer kills [ReclaimDoesNotFence],
    an_older_epoch_cannot_claim kills [OldEpochMayClaim],
    another_node_cannot_claim_with_the_same_epoch kills [RivalMayClaim],
    a_store_ahead_of_the_log_is_not_claimed kills [AheadOfLogMayClaim],
    a_survey_says_what_a_claim_would_find_and_claims_nothing kills [SurveyClaims, SurveyOverlooksTheHolder],
    another_copy_of_the_log_does_not_claim kills [AnotherCopyMayClaim],
    a_mirror_of_one_log_is_not_dedicated_to_another kills [DedicatedToAnyLog],
    a_store_with_metadata_is_not_dedicated kills [DedicatedToAnyLog],
    a_barrier_settles_everything_submitted kills [BarrierDoesNotWait],
    dropping_receipts_cancels_nothing kills [DroppedReceiptCancels],
    after_a_barrier_no_outcome_is_open kills [UnknownLandsLater],
    a_transaction_becomes_visible_as_a_whole kills [TransactionVisibleEarly],
    an_incomplete_transaction_leaves_no_trace kills [IncompleteTransactionLands],
    a_load_ends_with_the_error_of_its_sink kills [SinkErrorSwallowed],
    a_second_sync_writes_nothing kills [SyncAlwaysWrites],
    a_sync_lowers_no_producer_id_and_tells_of_those_it_does_not_know kills [SyncLowersProducerIds, SyncAheadIsFinished],
    a_sync_makes_the_store_equal_to_the_image kills [
        SyncDoesNothing,
        SyncKeepsOldId,
        DeletesForgotten(DeletableFamily::Topics),
        DeletesForgotten(DeletableFamily::Configs),
        DeletesForgotten(DeletableFamily::Quotas),
        DeletesForgotten(DeletableFamily::Scram),
        DeletesForgotten(DeletableFamily::Acls),
        DeletesForgotten(DeletableFamily::Tokens),
    ],
    random_batches_arrive_as_written kills [
        DeletesForgotten(DeletableFamily::Topics),
        DeletesForgotten(DeletableFamily::Configs),
        DeletesForgotten(DeletableFamily::Quotas),
        DeletesForgotten(DeletableFamily::Scram),
        DeletesForgotten(DeletableFamily::Acls),
        DeletesForgotten(DeletableFamily::Tokens),
        Loses(KraftOnly::Registrations),
        Loses(KraftOnly::Features),
        Loses(KraftOnly::Elr),
        Loses(KraftOnly::Directories),
    ],
];

macro_rules! ensure {
    ($condition:expr, $($text:tt)+) => {
        if !$condition {
            return Err(BrokenPromise(format!($($text)+)));
        }
    };
}

/// What most cases begin with: a claimed store, its writer, and the image that the store is expected to hold.
struct StoreFixture {
    store: Arc<dyn MetadataStore>,
    leadership: KraftLeadership,
    claimed: ClaimGrant,
    writer: Box<dyn StoreWriter>,
    /// The image after the last batch that was submitted.
    image: MetadataImage,
}

/// A log that contains the store's position, and a little more.
fn log_containing(position: Position) -> ExpectedContent {
    let epochs = vec![(position.epoch, Offset::ZERO)];
    ExpectedContent::Log(LogExtent { epochs, end_offset: position.end_offset.plus(100), ..LogExtent::default() })
}

/// The changes that a store of this kind can hold; for a lossless one, this includes changes that only KRaft knows.
fn workload(seed: u64, lossless: bool) -> ChangeWorkload {
    if lossless { ChangeWorkload::of_kraft(seed) } else { ChangeWorkload::new(seed) }
}

/// Metadata of every family, at `position`.
fn draw_image(seed: u64, position: Position, lossless: bool) -> Result<MetadataImage, BrokenPromise> {
    let mut delta = MetadataDelta::new(&MetadataImage::empty());
    delta.replay_all(&feature_records(lossless)).map_err(BrokenPromise::from_error)?;
    let changes = workload(seed, lossless).draw_changes(delta.image(), 60);
    for change in &changes {
        delta.replay_all(change).map_err(BrokenPromise::from_error)?;
    }
    Ok(delta.apply(position, TimestampMs(1_700_000_000_000)))
}

/// The records that set the metadata version and the migration state MIGRATION.
fn feature_records(lossless: bool) -> [VersionedRecord; 2] {
    // Eligible leader replicas need a level that is not for production yet.
    let level = if lossless { MetadataVersion::V4_0_IV1 } else { MetadataVersion::LATEST_PRODUCTION };
    let version = FeatureLevelRecord {
        name: MetadataVersion::FEATURE_NAME.to_owned(),
        feature_level: level.level(),
        ..FeatureLevelRecord::default()
    };
    let state = ZkMigrationStateRecord {
        zk_migration_state: ZkMigrationState::Migration.code(),
        ..ZkMigrationStateRecord::default()
    };
    [at_latest_version(version), at_latest_version(state)]
}

impl StoreFixture {
    /// Claims the harness's empty store and fills it a little.
    async fn claim_and_fill(harness: &mut dyn StoreHarness) -> Result<Self, BrokenPromise> {
        let store = harness.store().await;
        let leadership = harness.elect_next_leader().await;
        let claimed = store.claim(&leadership, &ExpectedContent::Nothing).await.map_err(failed_step("first claim"))?;
        let mut writer = store.open_writer(claimed).await.map_err(failed_step("writer"))?;
        let lossless = store.capability().lossless;

        let image = draw_image(1, Position { epoch: leadership.epoch, end_offset: Offset(500) }, lossless)?;
        writer.full_sync(&image).await.map_err(failed_step("first sync"))?;
        Ok(Self { store, leadership, claimed, writer, image })
    }

    fn build_batch(&self, records: Vec<VersionedRecord>) -> Result<MetadataBatch, BrokenPromise> {
        build_batch(&self.image, self.leadership, records)
    }

    /// Submits a batch on the present image, and keeps the result as the new one.
    fn submit(&mut self, records: Vec<VersionedRecord>) -> Result<(WriteReceipt, Position), BrokenPromise> {
        self.submit_in(TransactionPart::None, records)
    }

    /// Like [`Self::submit`], for a batch that is part of a transaction.
    fn submit_in(
        &mut self,
        txn: TransactionPart,
        records: Vec<VersionedRecord>,
    ) -> Result<(WriteReceipt, Position), BrokenPromise> {
        let batch = MetadataBatch { txn, ..self.build_batch(records)? };
        self.image = batch.after.clone();
        let end = batch.end();
        Ok((self.writer.submit(batch), end))
    }

    async fn write(&mut self, records: Vec<VersionedRecord>) -> Result<(), BrokenPromise> {
        self.writer.wait_until_ready().await.map_err(failed_step("ready"))?;
        let (receipt, end) = self.submit(records)?;
        let position = receipt.await.map_err(failed_step("write"))?;
        ensure!(position == end, "a batch that ends at {end} was acknowledged at {position}");
        Ok(())
    }

    fn draw_changes(&self, seed: u64, count: usize) -> Vec<Vec<VersionedRecord>> {
        workload(seed, self.store.capability().lossless).draw_changes(&self.image, count)
    }

    fn draw_change(&self, seed: u64) -> Vec<VersionedRecord> {
        self.draw_changes(seed, 1).pop().unwrap_or_default()
    }

    /// Checks that the store holds exactly `image`, and reports that image's position. The future captures no reference
    /// to `self`, because the writer need not be `Sync`.
    fn check_holds(&self, image: &MetadataImage) -> impl Future<Output = Result<(), BrokenPromise>> + Send + use<> {
        let store = Arc::clone(&self.store);
        let image = image.clone();
        async move {
            let position = store.read_position().await.map_err(failed_step("position"))?;
            ensure!(position == image.position(), "the store is at {position}, expected {}", image.position());
            let stored = load_image(&*store).await?;
            let is_equal = has_same_content(&stored, &image, store.capability().lossless);
            ensure!(is_equal, "the store holds other metadata than expected: {}", describe_difference(&stored, &image));
            Ok(())
        }
    }
}

/// Whether both hold the same metadata, as far as the store can represent it.
fn has_same_content(stored: &MetadataImage, image: &MetadataImage, lossless: bool) -> bool {
    if lossless { stored.same_metadata(image) } else { ProjectedContent::of(stored) == ProjectedContent::of(image) }
}

/// The batch with which this leader applies `records` to the image `before`.
fn build_batch(
    before: &MetadataImage,
    leadership: KraftLeadership,
    records: Vec<VersionedRecord>,
) -> Result<MetadataBatch, BrokenPromise> {
    let mut delta = MetadataDelta::new(before);
    // The records that begin and end a transaction change no metadata.
    let changes = records.iter().filter(|record| {
        !matches!(record.record, MetadataRecord::BeginTransaction(_) | MetadataRecord::EndTransaction(_))
    });
    delta.replay_all(changes).map_err(BrokenPromise::from_error)?;
    let count = i64::try_from(records.len()).map_err(BrokenPromise::from_error)?;
    let end = Position { epoch: leadership.epoch, end_offset: before.position().end_offset.plus(count) };
    let after = delta.apply(end, TimestampMs(before.timestamp().0 + 1));
    Ok(MetadataBatch { txn: TransactionPart::None, records: records.into(), before: before.clone(), after })
}

/// Loads the whole store, and replays its records into an image.
async fn load_image(store: &dyn MetadataStore) -> Result<MetadataImage, BrokenPromise> {
    let mut records: Vec<VersionedRecord> = Vec::new();
    let position = store.load(&mut records).await.map_err(failed_step("load"))?;
    let mut delta = MetadataDelta::new(&MetadataImage::empty());
    delta.replay_all(&records).map_err(|error| BrokenPromise(format!("what was loaded can't be replayed: {error}")))?;
    Ok(delta.apply(position, TimestampMs(0)))
}

/// User, mechanism, salt, stored key, server key, iterations.
type KeptCredential = (String, i8, Vec<u8>, Vec<u8>, Vec<u8>, i32);

/// What every projection keeps of an image: no registrations, feature levels or ids of access control entries, and
/// nothing that only KRaft knows of a partition.
#[derive(Debug, PartialEq)]
struct ProjectedContent {
    topics: BTreeMap<String, String>,
    configs: BTreeMap<String, BTreeMap<String, String>>,
    quotas: BTreeMap<String, String>,
    scram: BTreeSet<KeptCredential>,
    acls: BTreeSet<AccessControlEntry>,
    tokens: BTreeMap<String, String>,
    producer_id: Option<i64>,
}

impl ProjectedContent {
    fn of(image: &MetadataImage) -> Self {
        let topics = image.topics();
        Self {
            topics: topics
                .iter()
                .flat_map(|(id, name)| {
                    let partitions = topics.partitions(id).map(move |(partition, state)| {
                        let kept = format!(
                            "{:?} {:?} {:?} {:?} {:?} {} {} {:?}",
                            state.replicas,
                            state.isr,
                            state.adding_replicas,
                            state.removing_replicas,
                            state.leader,
                            state.leader_epoch,
                            state.partition_epoch,
                            state.leader_recovery_state
                        );
                        (format!("{name} {partition}"), kept)
                    });
                    std::iter::once((name.to_string(), id.to_string())).chain(partitions)
                })
                .collect(),
            configs: image
                .configs()
                .iter()
                .map(|(resource, entries)| (format!("{resource:?}"), entries.0.clone()))
                .collect(),
            quotas: image
                .quotas()
                .iter()
                .map(|(entity, entries)| (format!("{entity:?}"), format!("{entries:?}")))
                .collect(),
            scram: image
                .scram()
                .iter()
                .map(|(key, credential)| {
                    let ScramCredential { salt, stored_key, server_key, iterations } =
                        ScramCredential::clone(credential);
                    (key.user.to_string(), key.mechanism, salt, stored_key, server_key, iterations)
                })
                .collect(),
            acls: image.acls().iter().map(|(_, entry)| AccessControlEntry::clone(entry)).collect(),
            tokens: image.tokens().iter().map(|(id, token)| (id.to_string(), format!("{token:?}"))).collect(),
            producer_id: image.producer_id().map(|id| id.0),
        }
    }
}

/// The first few differences between two images, for the message of a failed case.
fn describe_difference(stored: &MetadataImage, expected: &MetadataImage) -> String {
    let lines = |image: &MetadataImage| -> BTreeSet<String> {
        let kept = ProjectedContent::of(image);
        let topics = kept.topics.into_iter().map(|(name, content)| format!("topic {name}: {content}"));
        let configs = kept.configs.into_iter().map(|(name, content)| format!("configs {name}: {content:?}"));
        let quotas = kept.quotas.into_iter().map(|(name, content)| format!("quota {name}: {content}"));
        let tokens = kept.tokens.into_iter().map(|(name, content)| format!("token {name}: {content}"));
        let acls = kept.acls.into_iter().map(|entry| format!("acl {entry:?}"));
        let scram = kept.scram.into_iter().map(|(user, mechanism, ..)| format!("scram {user} {mechanism}"));
        let producer = kept.producer_id.into_iter().map(|id| format!("producer id {id}"));
        topics.chain(configs).chain(quotas).chain(tokens).chain(acls).chain(scram).chain(producer).collect()
    };
    let stored = lines(stored);
    let expected = lines(expected);
    let missing = expected.difference(&stored).take(3).map(|line| format!("missing {line}"));
    let surplus = stored.difference(&expected).take(3).map(|line| format!("surplus {line}"));
    missing.chain(surplus).collect::<Vec<_>>().join("; ")
}

/// Checks that the operation `what` was refused, and returns its error.
fn expect_refusal(result: Result<Position>, what: &str) -> Result<Error, BrokenPromise> {
    match result {
        Ok(position) => Err(BrokenPromise(format!("{what} was acknowledged at {position}"))),
        Err(error) => Ok(error),
    }
}

async fn the_first_claim_asks_for_the_copy(harness: &mut dyn StoreHarness) -> CaseResult {
    let store = harness.store().await;
    let leadership = harness.elect_next_leader().await;
    let survey = store.survey(&leadership, &ExpectedContent::Nothing).await.map_err(failed_step("first survey"))?;
    let claimed = store.claim(&leadership, &ExpectedContent::Nothing).await.map_err(failed_step("first claim"))?;
    let expected = ClaimFollowUp::Copy;
    ensure!(survey.next == expected, "the first survey announces {:?}, not {expected:?}", survey.next);
    ensure!(claimed.next == expected, "the first claim asks for {:?}, not for {expected:?}", claimed.next);
    ensure!(store.capability().full_sync, "a store that is copied from must support full syncs");
    Ok(CaseOutcome::Passed)
}

/// Takes the steps of the migration's driver: claim, copy, sync, dual-write under two leaders, and the comparison before
/// the finalization.
async fn a_whole_migration_loses_nothing(harness: &mut dyn StoreHarness) -> CaseResult {
    let mut original = MetadataDelta::new(&MetadataImage::empty());
    let changes = ChangeWorkload::new(31).draw_changes(original.image(), 60);
    for change in &changes {
        original.replay_all(change).map_err(BrokenPromise::from_error)?;
    }
    let original = original.apply(Position::START, TimestampMs(0));
    let Some(projection) = harness.fill(&original).await else {
        return Ok(CaseOutcome::Skipped("no migration begins with this store"));
    };
    let store = harness.store().await;
    let leadership = harness.elect_next_leader().await;
    let claimed = store.claim(&leadership, &ExpectedContent::Nothing).await.map_err(failed_step("first claim"))?;
    ensure!(claimed.next == ClaimFollowUp::Copy, "the first claim asks for {:?}, not for the copy", claimed.next);
    let mut writer = store.open_writer(claimed).await.map_err(failed_step("writer"))?;

    let copied = load_image(&*store).await?;
    ensure!(
        has_same_content(&copied, &original, false),
        "the copy is incomplete: {}",
        describe_difference(&copied, &original)
    );
    if !store.capability().trusts_load(&claimed) {
        let counts = projection.compare(&copied, 1).await.map_err(failed_step("the comparison with the copy"))?.total();
        ensure!(counts.compared > 0 && counts.divergent == 0, "the comparison does not confirm the copy: {counts:?}");
    }
    let mut log = MetadataDelta::new(&copied);
    log.replay_all(&feature_records(false)).map_err(BrokenPromise::from_error)?;
    let copied = log.apply(Position { epoch: leadership.epoch, end_offset: Offset(500) }, TimestampMs(0));
    writer.full_sync(&copied).await.map_err(failed_step("the sync after the copy"))?;

    let mut fixture = StoreFixture { store, leadership, claimed, writer, image: copied.clone() };
    for change in ChangeWorkload::new(32).draw_changes(&fixture.image, 10) {
        fixture.write(change).await?;
    }
    fixture.store = harness.store().await;
    fixture.leadership = harness.elect_next_leader().await;
    let expected = log_containing(fixture.image.position());
    fixture.claimed =
        fixture.store.claim(&fixture.leadership, &expected).await.map_err(failed_step("the next leader's claim"))?;
    fixture.writer =
        fixture.store.open_writer(fixture.claimed).await.map_err(failed_step("the next leader's writer"))?;
    match fixture.claimed.next {
        ClaimFollowUp::Copy => {
            return Err(BrokenPromise("the next leader is asked to copy into a log that has everything".to_owned()));
        }
        ClaimFollowUp::FullSync => {
            drop(fixture.writer.full_sync(&fixture.image).await.map_err(failed_step("the next sync"))?)
        }
        ClaimFollowUp::Resume => {}
    }
    for change in ChangeWorkload::new(33).draw_changes(&fixture.image, 10) {
        fixture.write(change).await?;
    }
    fixture.check_holds(&fixture.image).await?;

    let latest = projection.compare(&fixture.image, 1).await.map_err(failed_step("comparison"))?;
    ensure!(latest.total().compared > 0, "the comparison looked at nothing");
    ensure!(latest.total().divergent == 0, "the store differs from what was written: {:?}", latest.differences);
    let earlier = projection.compare(&copied, 1).await.map_err(failed_step("comparison"))?;
    ensure!(earlier.total().divergent > 0, "the comparison overlooks twenty changes");
    Ok(CaseOutcome::Passed)
}

async fn an_empty_store_loads_what_was_synced_into_it(harness: &mut dyn StoreHarness) -> CaseResult {
    let fixture = StoreFixture::claim_and_fill(harness).await?;
    fixture.check_holds(&fixture.image).await?;
    Ok(CaseOutcome::Passed)
}

async fn a_batch_is_visible_once_it_is_acknowledged(harness: &mut dyn StoreHarness) -> CaseResult {
    let mut fixture = StoreFixture::claim_and_fill(harness).await?;
    for change in fixture.draw_changes(2, 5) {
        fixture.write(change).await?;
        fixture.check_holds(&fixture.image).await?;
    }
    Ok(CaseOutcome::Passed)
}

async fn receipts_resolve_in_the_order_of_the_calls(harness: &mut dyn StoreHarness) -> CaseResult {
    let mut fixture = StoreFixture::claim_and_fill(harness).await?;
    let mut receipts = Vec::new();
    for change in fixture.draw_changes(3, 6) {
        receipts.push(fixture.submit(change)?);
    }

    let check_acknowledged = |answer: Result<Position>, end: Position| {
        let position = answer.map_err(failed_step("receipt"))?;
        ensure!(position == end, "a batch that ends at {end} was acknowledged at {position}");
        Ok(())
    };

    // Awaited in reverse: writes and answers must still follow the order of the calls.
    let (last_receipt, last_end) = receipts.pop().ok_or_else(|| BrokenPromise("there is no change".to_owned()))?;
    check_acknowledged(last_receipt.await, last_end)?;
    for (mut receipt, end) in receipts.into_iter().rev() {
        match std::future::poll_fn(|cx| Poll::Ready(Pin::new(&mut receipt).poll(cx))).await {
            Poll::Ready(answer) => check_acknowledged(answer, end)?,
            Poll::Pending => {
                return Err(BrokenPromise(format!("the batch that ends at {end} is open, and a later one is not")));
            }
        }
    }
    fixture.check_holds(&fixture.image).await?;
    Ok(CaseOutcome::Passed)
}

async fn a_batch_for_another_position_is_refused_and_changes_nothing(harness: &mut dyn StoreHarness) -> CaseResult {
    let mut fixture = StoreFixture::claim_and_fill(harness).await?;
    let here = fixture.image.position();
    for shift in [1, 7] {
        let elsewhere = Position { end_offset: here.end_offset.plus(shift), ..here };
        let change = fixture.draw_change(4);
        let wrong = build_batch(&fixture.image.with_position(elsewhere, TimestampMs(0)), fixture.leadership, change)?;
        let error = expect_refusal(fixture.writer.submit(wrong).await, "a batch for another position")?;
        ensure!(error.kind() == ErrorKind::Conflict, "refused as {:?}, not as a conflict", error.kind());
        ensure!(error.outcome() == WriteOutcome::NotApplied, "a refused batch must be known as not applied");
        fixture.writer.barrier().await.map_err(failed_step("barrier"))?;
        fixture.check_holds(&fixture.image).await?;
    }
    Ok(CaseOutcome::Passed)
}

async fn a_failed_batch_takes_all_later_ones_with_it(harness: &mut dyn StoreHarness) -> CaseResult {
    let mut fixture = StoreFixture::claim_and_fill(harness).await?;
    let here = fixture.image.position();
    let elsewhere = Position { end_offset: here.end_offset.plus(5), ..here };
    let change = fixture.draw_change(5);
    let wrong =
        build_batch(&fixture.image.with_position(elsewhere, TimestampMs(0)), fixture.leadership, change.clone())?;
    let right = fixture.build_batch(change.clone())?;

    let first = fixture.writer.submit(wrong);
    let second = fixture.writer.submit(right);
    expect_refusal(first.await, "a batch for another position")?;
    let error = expect_refusal(second.await, "a batch behind a failed one")?;
    ensure!(error.outcome() == WriteOutcome::NotApplied, "a batch behind a failed one is certainly not applied");

    fixture.writer.barrier().await.map_err(failed_step("barrier"))?;
    fixture.check_holds(&fixture.image).await?;
    fixture.write(change).await?;
    fixture.check_holds(&fixture.image).await?;
    Ok(CaseOutcome::Passed)
}

async fn a_newer_claim_fences_the_earlier_writer(harness: &mut dyn StoreHarness) -> CaseResult {
    let mut old = StoreFixture::claim_and_fill(harness).await?;
    let change = old.draw_change(6);
    let leadership = harness.elect_next_leader().await;
    let position = old.store.read_position().await.map_err(failed_step("position"))?;
    let claimed = old.store.claim(&leadership, &log_containing(position)).await.map_err(failed_step("newer claim"))?;
    let mut writer = old.store.open_writer(claimed).await.map_err(failed_step("newer writer"))?;

    // The deposed writer's batch is correct except for the claim.
    let before = load_image(&*old.store).await?.with_position(position, TimestampMs(0));
    let late = build_batch(&old.image.with_position(position, TimestampMs(0)), old.leadership, change.clone())?;
    let error = expect_refusal(old.writer.submit(late).await, "a deposed writer's batch")?;
    ensure!(error.outcome() == WriteOutcome::NotApplied, "a fenced batch must be known as not applied: {error}");
    ensure!(error.kind() == ErrorKind::ControllerFenced, "refused as {:?}, not as fenced: {error}", error.kind());
    ensure!(old.writer.barrier().await.is_err(), "a deposed writer's barrier must fail");
    old.check_holds(&before).await?;

    let next = build_batch(&old.image.with_position(position, TimestampMs(0)), leadership, change)?;
    let after = next.after.clone();
    writer.submit(next).await.map_err(failed_step("the newer writer's batch"))?;
    old.check_holds(&after).await?;
    Ok(CaseOutcome::Passed)
}

async fn what_is_in_flight_lands_before_a_newer_claim_or_never(harness: &mut dyn StoreHarness) -> CaseResult {
    let mut old = StoreFixture::claim_and_fill(harness).await?;
    let mut images = vec![old.image.clone()];
    let mut receipts = Vec::new();
    for change in old.draw_changes(15, 4) {
        receipts.push(old.submit(change)?);
        images.push(old.image.clone());
    }

    // A newer leader claims before these receipts are awaited.
    let leadership = harness.elect_next_leader().await;
    let expected = log_containing(old.image.position());
    let claimed = old.store.claim(&leadership, &expected).await.map_err(failed_step("newer claim"))?;
    let stored = load_image(&*old.store).await?;

    // The lowest and the highest number of batches that may have landed.
    let mut landed_min = 0;
    let mut landed_max = receipts.len();
    for (number, (receipt, end)) in receipts.into_iter().enumerate() {
        match receipt.await {
            Ok(position) => {
                ensure!(position == end, "a batch that ends at {end} was acknowledged at {position}");
                ensure!(
                    end.end_offset <= claimed.position.end_offset,
                    "a batch that ends at {end} landed behind the claim, which was at {}",
                    claimed.position
                );
                landed_min = number + 1;
            }
            Err(error) if error.outcome() == WriteOutcome::NotApplied => landed_max = landed_max.min(number),
            // The batch was in flight when its writer was deposed, so it may or may not have landed before the claim.
            Err(_) => {}
        }
    }

    ensure!(old.writer.barrier().await.is_err(), "a deposed writer's barrier must fail");
    let position = old.store.read_position().await.map_err(failed_step("position"))?;
    ensure!(position == claimed.position, "the claim said {}, and the store is at {position}", claimed.position);
    let lossless = old.store.capability().lossless;
    ensure!(has_same_content(&load_image(&*old.store).await?, &stored, lossless), "the store changed behind the claim");

    // A batch may be half written, in which case only the next writer can finish it.
    if claimed.batch_end.is_none() {
        let landed = images.iter().enumerate().filter(|(_, image)| has_same_content(&stored, image, lossless));
        let landed: Vec<usize> = landed.map(|(number, _)| number).collect();
        ensure!(
            landed.iter().any(|landed| (landed_min..=landed_max).contains(landed)),
            "between {landed_min} and {landed_max} batches landed, and the store holds {landed:?} of them"
        );
    }
    Ok(CaseOutcome::Passed)
}

async fn claiming_again_fences_our_own_earlier_writer(harness: &mut dyn StoreHarness) -> CaseResult {
    let mut old = StoreFixture::claim_and_fill(harness).await?;
    let claimed = old
        .store
        .claim(&old.leadership, &log_containing(old.image.position()))
        .await
        .map_err(failed_step("second claim"))?;
    ensure!(
        claimed.next == ClaimFollowUp::Resume,
        "a synced store claimed again must be resumed, not {:?}",
        claimed.next
    );
    ensure!(claimed.position == old.image.position(), "the claim says {}", claimed.position);
    let mut writer = old.store.open_writer(claimed).await.map_err(failed_step("second writer"))?;

    let change = old.draw_change(7);
    let late = old.build_batch(change.clone())?;
    expect_refusal(old.writer.submit(late.clone()).await, "a batch of the writer before the second claim")?;
    writer.submit(late.clone()).await.map_err(failed_step("the second writer's batch"))?;
    old.check_holds(&late.after).await?;
    Ok(CaseOutcome::Passed)
}

async fn an_older_epoch_cannot_claim(harness: &mut dyn StoreHarness) -> CaseResult {
    let older = harness.elect_next_leader().await;
    let mut fixture = StoreFixture::claim_and_fill(harness).await?;
    let claim = fixture.store.claim(&older, &log_containing(fixture.image.position())).await;
    let error = expect_refusal(claim.map(|claimed| claimed.position), "a claim of an older epoch")?;
    ensure!(error.kind() == ErrorKind::ControllerFenced, "refused as {:?}, not as fenced", error.kind());
    let change = fixture.draw_change(8);
    fixture.write(change).await?;
    fixture.check_holds(&fixture.image).await?;
    Ok(CaseOutcome::Passed)
}

async fn another_node_cannot_claim_with_the_same_epoch(harness: &mut dyn StoreHarness) -> CaseResult {
    let mut fixture = StoreFixture::claim_and_fill(harness).await?;
    let rival = KraftLeadership { id: NodeId(fixture.leadership.id.0 + 1000), ..fixture.leadership };
    let claim = fixture.store.claim(&rival, &log_containing(fixture.image.position())).await;
    let error = expect_refusal(claim.map(|claimed| claimed.position), "a rival's claim")?;
    ensure!(error.kind() == ErrorKind::ControllerFenced, "refused as {:?}, not as fenced", error.kind());
    let change = fixture.draw_change(9);
    fixture.write(change).await?;
    Ok(CaseOutcome::Passed)
}

async fn a_store_ahead_of_the_log_is_not_claimed(harness: &mut dyn StoreHarness) -> CaseResult {
    let mut fixture = StoreFixture::claim_and_fill(harness).await?;
    let position = fixture.image.position();
    let shorter = LogExtent {
        epochs: vec![(position.epoch, Offset::ZERO)],
        end_offset: Offset(position.end_offset.0 - 1),
        ..LogExtent::default()
    };
    let other_branch = LogExtent {
        epochs: vec![(crate::id::KRaftLeaderEpoch(position.epoch.0 + 1), Offset::ZERO)],
        end_offset: position.end_offset.plus(100),
        ..LogExtent::default()
    };

    let leadership = harness.elect_next_leader().await;
    for (expected, what) in [
        (ExpectedContent::Nothing, "by a log that has copied nothing"),
        (ExpectedContent::Log(shorter), "by a log that ends before it"),
        (ExpectedContent::Log(other_branch), "by a log with another epoch at its position"),
    ] {
        let claim = fixture.store.claim(&leadership, &expected).await;
        let error = expect_refusal(claim.map(|claimed| claimed.position), &format!("a claim {what}"))?;
        ensure!(
            matches!(error.kind(), ErrorKind::Corrupt | ErrorKind::Invalid),
            "a claim {what} was refused as {:?}: {error}",
            error.kind()
        );
        ensure!(error.outcome() == WriteOutcome::NotApplied, "a refused claim writes nothing");
    }

    // The attempts must not have fenced the writer.
    let change = fixture.draw_change(10);
    fixture.write(change).await?;
    fixture.check_holds(&fixture.image).await?;
    Ok(CaseOutcome::Passed)
}

async fn a_survey_says_what_a_claim_would_find_and_claims_nothing(harness: &mut dyn StoreHarness) -> CaseResult {
    let older = harness.elect_next_leader().await;
    let mut fixture = StoreFixture::claim_and_fill(harness).await?;
    let newer = harness.elect_next_leader().await;
    let expected = log_containing(fixture.image.position());

    let survey = fixture.store.survey(&older, &expected).await;
    let error = expect_refusal(survey.map(|survey| survey.position), "a survey for an older epoch")?;
    ensure!(error.kind() == ErrorKind::ControllerFenced, "refused as {:?}, not as fenced", error.kind());
    let survey = fixture.store.survey(&newer, &ExpectedContent::Nothing).await;
    expect_refusal(survey.map(|survey| survey.position), "a survey for a log that has copied nothing")?;

    let survey = fixture.store.survey(&newer, &expected).await.map_err(failed_step("survey"))?;
    ensure!(survey.holds_role, "the survey does not report that the store is claimed");
    ensure!(survey.position == fixture.image.position(), "the survey says {}", survey.position);
    // The survey must not have fenced the writer.
    let change = fixture.draw_change(12);
    fixture.write(change).await?;
    fixture.check_holds(&fixture.image).await?;

    let claimed =
        fixture.store.claim(&newer, &log_containing(fixture.image.position())).await.map_err(failed_step("claim"))?;
    ensure!(claimed.next == survey.next, "the survey announced {:?}, the claim gave {:?}", survey.next, claimed.next);
    Ok(CaseOutcome::Passed)
}

async fn another_copy_of_the_log_does_not_claim(harness: &mut dyn StoreHarness) -> CaseResult {
    let fixture = StoreFixture::claim_and_fill(harness).await?;
    let position = fixture.image.position();
    let second = harness.elect_next_leader().await;
    // Two copies of the log continued in an epoch of the same number, at the same offset. They differ only in the time
    // at which that epoch began.
    let log_copy = |epoch_start_ms: i64| {
        ExpectedContent::Log(LogExtent {
            epochs: vec![(position.epoch, Offset::ZERO), (second.epoch, position.end_offset.plus(50))],
            end_offset: position.end_offset.plus(100),
            epoch_start_times: [(second.epoch, TimestampMs(epoch_start_ms))].into(),
        })
    };
    fixture.store.claim(&second, &log_copy(1_000)).await.map_err(failed_step("the claim of one copy"))?;

    let third = harness.elect_next_leader().await;
    for leadership in [second, third] {
        let claim = fixture.store.claim(&leadership, &log_copy(1_001)).await;
        let error = expect_refusal(claim.map(|claimed| claimed.position), "a claim by another copy of the log")?;
        let kind = error.kind();
        let outcome = error.outcome();
        ensure!(kind == ErrorKind::Corrupt, "a claim by another copy was refused as {kind:?}: {error}");
        ensure!(outcome == WriteOutcome::NotApplied, "a refused claim writes nothing");
    }
    fixture.store.claim(&third, &log_copy(1_000)).await.map_err(failed_step("the next claim of the first copy"))?;
    Ok(CaseOutcome::Passed)
}

const NO_DEDICATION: CaseOutcome = CaseOutcome::Skipped("the store does not record whose mirror it is");

fn expect_no_dedication(result: Result<bool>, what: &str) -> CaseResult {
    match result {
        Ok(false) => Ok(NO_DEDICATION),
        Ok(true) => Err(BrokenPromise(format!("{what} was dedicated to a log that would overwrite it"))),
        Err(error) => {
            ensure!(error.kind() == ErrorKind::Invalid, "{what} was refused as {:?}: {error}", error.kind());
            Ok(CaseOutcome::Passed)
        }
    }
}

async fn a_mirror_of_one_log_is_not_dedicated_to_another(harness: &mut dyn StoreHarness) -> CaseResult {
    if !harness.store().await.dedicate("first").await.map_err(failed_step("the dedication of an empty store"))? {
        return Ok(NO_DEDICATION);
    }
    let store = harness.store().await;
    let outcome = expect_no_dedication(store.dedicate("second").await, "the mirror of another log")?;
    let is_dedicated = store.dedicate("first").await.map_err(failed_step("the same dedication again"))?;
    ensure!(is_dedicated && outcome == CaseOutcome::Passed, "the store has forgotten whose mirror it is");
    Ok(CaseOutcome::Passed)
}

async fn a_store_with_metadata_is_not_dedicated(harness: &mut dyn StoreHarness) -> CaseResult {
    let fixture = StoreFixture::claim_and_fill(harness).await?;
    let outcome = expect_no_dedication(fixture.store.dedicate("log").await, "a store with metadata")?;
    fixture.check_holds(&fixture.image).await?;
    Ok(outcome)
}

async fn a_barrier_settles_everything_submitted(harness: &mut dyn StoreHarness) -> CaseResult {
    let mut fixture = StoreFixture::claim_and_fill(harness).await?;
    let mut receipts = Vec::new();
    for change in fixture.draw_changes(11, 5) {
        receipts.push(fixture.submit(change)?);
    }
    let position = fixture.writer.barrier().await.map_err(failed_step("barrier"))?;
    ensure!(position == fixture.image.position(), "the barrier says {position}, expected {}", fixture.image.position());
    fixture.check_holds(&fixture.image).await?;
    for (receipt, end) in receipts {
        ensure!(receipt.await.map_err(failed_step("receipt"))? == end, "a receipt contradicts the barrier");
    }
    Ok(CaseOutcome::Passed)
}

async fn dropping_receipts_cancels_nothing(harness: &mut dyn StoreHarness) -> CaseResult {
    let mut fixture = StoreFixture::claim_and_fill(harness).await?;
    for change in fixture.draw_changes(12, 3) {
        drop(fixture.submit(change)?);
    }
    fixture.writer.barrier().await.map_err(failed_step("barrier"))?;
    fixture.check_holds(&fixture.image).await?;
    Ok(CaseOutcome::Passed)
}

async fn after_a_barrier_no_outcome_is_open(harness: &mut dyn StoreHarness) -> CaseResult {
    let mut fixture = StoreFixture::claim_and_fill(harness).await?;
    if !harness.lose_answers(1).await {
        return Ok(CaseOutcome::Skipped("the harness can't lose answers"));
    }

    let mut images = vec![fixture.image.clone()];
    let mut receipts = Vec::new();
    for change in fixture.draw_changes(16, 3) {
        receipts.push(fixture.submit(change)?);
        images.push(fixture.image.clone());
    }

    let mut unknown = 0;
    let mut acknowledged = Offset::ZERO;
    for (receipt, end) in receipts {
        match receipt.await {
            Ok(_) => acknowledged = end.end_offset,
            Err(error) if error.outcome() == WriteOutcome::Unknown => unknown += 1,
            Err(_) => {}
        }
    }
    ensure!(unknown > 0, "the harness lost no answer");

    let position = fixture.writer.barrier().await.map_err(failed_step("barrier"))?;
    ensure!(position.end_offset >= acknowledged, "the barrier says {position}, and more was acknowledged");
    let settled = images.into_iter().find(|image| image.position() == position);
    fixture.image =
        settled.ok_or_else(|| BrokenPromise(format!("the barrier says {position}, where no batch ends")))?;
    fixture.check_holds(&fixture.image).await?;

    let change = fixture.draw_change(17);
    fixture.write(change).await?;
    fixture.check_holds(&fixture.image).await?;
    Ok(CaseOutcome::Passed)
}

fn begin_record() -> VersionedRecord {
    at_latest_version(BeginTransactionRecord::default())
}

fn end_record() -> VersionedRecord {
    at_latest_version(EndTransactionRecord::default())
}

const NO_TRANSACTIONS: CaseOutcome = CaseOutcome::Skipped("the backend takes no transactions");

async fn a_transaction_becomes_visible_as_a_whole(harness: &mut dyn StoreHarness) -> CaseResult {
    let mut fixture = StoreFixture::claim_and_fill(harness).await?;
    if !fixture.store.capability().transactions {
        return Ok(NO_TRANSACTIONS);
    }

    let before = fixture.image.clone();
    let mut changes = fixture.draw_changes(18, 3).into_iter();
    let mut next = || changes.next().unwrap_or_default();
    let first = next();
    let second = next();
    let third = next();
    let first = [vec![begin_record()], first].concat();
    let third = [third, vec![end_record()]].concat();

    for (txn, records) in [(TransactionPart::Begin, first), (TransactionPart::In, second)] {
        let (receipt, _) = fixture.submit_in(txn, records)?;
        let position = receipt.await.map_err(failed_step("batch of a transaction"))?;
        ensure!(position == before.position(), "an open transaction moved the store to {position}");
        fixture.check_holds(&before).await?;
    }

    let (receipt, transaction_end) = fixture.submit_in(TransactionPart::End { batches: 3 }, third)?;
    let position = receipt.await.map_err(failed_step("end of the transaction"))?;
    ensure!(position == transaction_end, "a transaction that ends at {transaction_end} was acknowledged at {position}");
    fixture.check_holds(&fixture.image).await?;
    Ok(CaseOutcome::Passed)
}

async fn an_incomplete_transaction_leaves_no_trace(harness: &mut dyn StoreHarness) -> CaseResult {
    let mut fixture = StoreFixture::claim_and_fill(harness).await?;
    if !fixture.store.capability().transactions {
        return Ok(NO_TRANSACTIONS);
    }

    let before = fixture.image.clone();
    let mut changes = fixture.draw_changes(19, 2).into_iter();
    let mut next = || changes.next().unwrap_or_default();
    let first = next();
    let last = next();

    let (receipt, _) = fixture.submit_in(TransactionPart::Begin, [vec![begin_record()], first.clone()].concat())?;
    receipt.await.map_err(failed_step("begin of a transaction"))?;
    // The batch in the middle was never sent.
    let (receipt, _) = fixture.submit_in(TransactionPart::End { batches: 3 }, [last, vec![end_record()]].concat())?;
    let error = expect_refusal(receipt.await, "an incomplete transaction")?;
    ensure!(error.outcome() == WriteOutcome::NotApplied, "an incomplete transaction is certainly not applied: {error}");

    fixture.writer.barrier().await.map_err(failed_step("barrier"))?;
    fixture.check_holds(&before).await?;
    fixture.image = before;
    fixture.write(first).await?;
    fixture.check_holds(&fixture.image).await?;
    Ok(CaseOutcome::Passed)
}

struct FailingSink;

#[async_trait]
impl RecordSink for FailingSink {
    async fn accept(&mut self, _records: Vec<VersionedRecord>) -> Result<()> {
        Err(Error::not_applied(ErrorKind::Invalid, "this sink takes nothing"))
    }
}

async fn a_load_ends_with_the_error_of_its_sink(harness: &mut dyn StoreHarness) -> CaseResult {
    let fixture = StoreFixture::claim_and_fill(harness).await?;
    let error = expect_refusal(fixture.store.load(&mut FailingSink).await, "a load into a failing sink")?;
    ensure!(error.to_string().contains("takes nothing"), "the sink's error was replaced by {error}");
    fixture.check_holds(&fixture.image).await?;
    Ok(CaseOutcome::Passed)
}

async fn a_second_sync_writes_nothing(harness: &mut dyn StoreHarness) -> CaseResult {
    let mut fixture = StoreFixture::claim_and_fill(harness).await?;
    let report = fixture.writer.full_sync(&fixture.image).await.map_err(failed_step("second sync"))?;
    ensure!(report.written == 0 && report.deleted == 0, "a sync of what is equal wrote: {report:?}");
    ensure!(report.compared > 0, "a sync that compares nothing proves nothing");
    fixture.check_holds(&fixture.image).await?;
    Ok(CaseOutcome::Passed)
}

async fn a_sync_lowers_no_producer_id_and_tells_of_those_it_does_not_know(
    harness: &mut dyn StoreHarness,
) -> CaseResult {
    let mut fixture = StoreFixture::claim_and_fill(harness).await?;
    let before = fixture.image.clone();
    let next_producer_id = ProducerId(before.producer_id().map_or(0, |next| next.0) + 7_000);
    let handed_out = ProducerIdsRecord { next_producer_id, ..ProducerIdsRecord::default() };
    fixture.write(vec![at_latest_version(handed_out)]).await?;

    // An image without these ids, as after another controller was active in the store.
    let report = fixture.writer.full_sync(&before).await.map_err(failed_step("sync"))?;
    let reported = match report.ahead.as_slice() {
        [VersionedRecord { record: MetadataRecord::ProducerIds(ids), .. }] => Some(ids.next_producer_id),
        _ => None,
    };
    ensure!(reported == Some(next_producer_id), "the sync tells {:?}", report.ahead);
    let stored = load_image(&*fixture.store).await?.producer_id();
    ensure!(stored == Some(next_producer_id), "{next_producer_id} came next, and after the sync {stored:?}");

    let expected = log_containing(fixture.image.position());
    let survey = fixture.store.survey(&fixture.leadership, &expected).await.map_err(failed_step("survey"))?;
    ensure!(survey.next == ClaimFollowUp::FullSync, "the log lacks ids, and {:?} would follow", survey.next);

    let report = fixture.writer.full_sync(&fixture.image).await.map_err(failed_step("second sync"))?;
    ensure!(report.ahead.is_empty(), "the image knows of them, and the sync tells {report:?}");
    Ok(CaseOutcome::Passed)
}

async fn a_sync_makes_the_store_equal_to_the_image(harness: &mut dyn StoreHarness) -> CaseResult {
    let mut fixture = StoreFixture::claim_and_fill(harness).await?;
    // Credentials and tokens are rare, so create one of each that is certain to be deleted.
    let credential = UserScramCredentialRecord {
        name: "leaver".to_owned(),
        mechanism: 1,
        salt: vec![1; 8],
        stored_key: vec![2; 32],
        server_key: vec![3; 32],
        iterations: 4096,
        ..UserScramCredentialRecord::default()
    };
    let token = DelegationTokenRecord {
        owner: "User:leaver".to_owned(),
        requester: "User:leaver".to_owned(),
        issue_timestamp: TimestampMs(1_729_500_000_000),
        max_timestamp: TimestampMs(1_730_104_800_000),
        expiration_timestamp: TimestampMs(1_729_586_400_000),
        token_id: "leaver".to_owned(),
        ..DelegationTokenRecord::default()
    };
    fixture.write(vec![at_latest_version(credential), at_latest_version(token)]).await?;

    // Families that grew or shrank, and topics that were recreated: same name and partitions, another id.
    let position = Position { end_offset: fixture.image.position().end_offset.plus(1000), ..fixture.image.position() };
    let other = draw_image(99, position, fixture.store.capability().lossless)?;
    let other = with_topics_created_anew(&fixture.image, &other)?;
    fixture.writer.full_sync(&other).await.map_err(failed_step("sync"))?;
    fixture.image = other;
    fixture.check_holds(&fixture.image).await?;

    let change = fixture.draw_change(13);
    fixture.write(change).await?;
    fixture.check_holds(&fixture.image).await?;
    Ok(CaseOutcome::Passed)
}

/// Adds three topics of `before` to `image`, with the same names and partitions but new ids.
fn with_topics_created_anew(before: &MetadataImage, image: &MetadataImage) -> Result<MetadataImage, BrokenPromise> {
    let mut delta = MetadataDelta::new(image);
    let version = before.metadata_version_or_lowest().partition_record_version();
    for (number, (name, id)) in (1..=3).zip(before.topics().iter_by_name()) {
        let topic_id = TopicId(Uuid::from_u64_pair(1 << 40, number));
        let topic = TopicRecord { name: name.to_string(), topic_id, ..TopicRecord::default() };
        delta.replay(&topic.into()).map_err(BrokenPromise::from_error)?;
        for (partition, registration) in before.topics().partitions(id) {
            let record = registration.to_record(topic_id, partition, version);
            delta.replay(&record.into()).map_err(BrokenPromise::from_error)?;
        }
    }
    Ok(delta.apply(image.position(), image.timestamp()))
}

async fn random_batches_arrive_as_written(harness: &mut dyn StoreHarness) -> CaseResult {
    let mut fixture = StoreFixture::claim_and_fill(harness).await?;
    for change in fixture.draw_changes(14, 120) {
        fixture.writer.wait_until_ready().await.map_err(failed_step("ready"))?;
        drop(fixture.submit(change)?);
    }
    fixture.writer.barrier().await.map_err(failed_step("barrier"))?;
    fixture.check_holds(&fixture.image).await?;
    Ok(CaseOutcome::Passed)
}
