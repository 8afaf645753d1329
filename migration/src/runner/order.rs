//! The orders as futures. Each owns what it needs, so dropping the future drops the claim's writer too.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use broker_registry::{ClaimReadiness, ControllerExpectations};
use futures::future::BoxFuture;
use metadata_core::error::{Error, ErrorKind, Result};
use metadata_core::id::{NodeId, Offset, ProducerId};
use metadata_core::image::MetadataImage;
use metadata_core::leadership::{ClaimFollowUp, ExpectedContent, KraftLeadership};
use metadata_core::log::{AppendRequest, MetadataLog, RECORDS_PER_BATCH_MAX};
use metadata_core::producer_ids::{PRODUCER_IDS_LEFT_OUT, ReservedRange};
use metadata_core::projection::StoreProjection;
use metadata_core::record::{MetadataRecord, ProducerIdsRecord, VersionedRecord, ZkMigrationState};
use metadata_core::store::{ClaimGrant, MetadataStore, StoreWriter, SyncReport, TransactionPart};
use tokio::sync::{Mutex, mpsc, watch};
use tokio::time::timeout;

use super::bootstrap::bootstrap;
use super::options::MigrationOptions;
use super::registry::BrokerRegistry;
use super::watches::{VoterAnnouncements, WatchState};
use crate::copy::{CopyProgress, copy, rehearse};
use crate::driver::{DecisionFacts, DriverDecision, DriverEvent, LogFinding, MarkerFinding};
use crate::dual_write::{
    AcknowledgedImage, DualWriteEnd, DualWriteProgress, DualWriteRequest, DualWriter, TurnRequest, append_at_the_end,
    find_resume_image, read_image_of, rebuild_image_at,
};
use crate::first_configs::TopicDisclosure;
use crate::propagate::{BrokerChannel, DeletedTopics, in_zookeeper_mode};
use crate::shared_settings;
use crate::store_answers::{CopyCheck, check_claim_follow_up};

/// How many rounds a sync makes, each importing what others have changed in ZooKeeper, before it fails and is retried
/// later.
const SYNC_ATTEMPTS_MAX: u32 = 10;

/// The timeout of the first survey of ZooKeeper. No broker is registered or fenced before it, and trying to
/// reach an unavailable ZooKeeper takes longer than a broker's session lasts.
const FIRST_SURVEY_MAX: Duration = Duration::from_secs(5);

/// The permission to overrule applies only to a leadership that begins within this time after the controller's start. A
/// follower never uses its permission up, and must not apply it to another incident days later.
const OVERRULING_PERMITTED_FOR: Duration = Duration::from_secs(3600);

/// What each order passes on to the next: the writer of the present claim, and the image that ZooKeeper then holds.
#[derive(Default)]
pub(super) struct ClaimState {
    writer: Option<Box<dyn StoreWriter>>,
    image: Option<MetadataImage>,
    /// While another controller is overruled: the image that ZooKeeper had from this log before that one was active.
    base: Option<MetadataImage>,
}

/// An order under way: its result is the answer, and the claim to go on with.
pub(super) type OrderFuture = BoxFuture<'static, (DriverEvent, ClaimState)>;

/// What all orders share.
#[derive(Clone)]
pub(super) struct OrderContext {
    pub(super) log: Arc<dyn MetadataLog>,
    pub(super) store: Arc<dyn MetadataStore>,
    pub(super) projection: Arc<dyn StoreProjection>,
    pub(super) assigned_replicas: Arc<dyn metadata_core::brokers::AssignedReplicas>,
    pub(super) registry: BrokerRegistry,
    /// The channel to brokers in ZooKeeper mode, and the name of the listener to use.
    pub(super) channel: Option<(Arc<dyn BrokerChannel>, String)>,
    pub(super) voters: Arc<watch::Sender<WatchState<VoterAnnouncements>>>,
    pub(super) copy: Arc<watch::Sender<CopyProgress>>,
    pub(super) copy_check: Arc<CopyCheck>,
    pub(super) dual_write: Arc<watch::Sender<DualWriteProgress>>,
    pub(super) acknowledged: AcknowledgedImage,
    pub(super) disclosure: TopicDisclosure,
    pub(super) deleted_topics: DeletedTopics,
    /// Requests for the turn to change settings. The running dual writer serves them.
    pub(super) turns: Arc<Mutex<mpsc::Receiver<TurnRequest>>>,
    /// The operator's permission to leave ZK_GOVERNED, until the log has what the other controller wrote.
    pub(super) overrule_permitted: Arc<AtomicBool>,
    /// When the migration began to run.
    pub(super) started: tokio::time::Instant,
    /// Whether an operator requested a full sync, until one has been done.
    pub(super) full_sync_requested: Arc<watch::Sender<bool>>,
}

fn event_or_failure(result: Result<DriverEvent>) -> DriverEvent {
    result.unwrap_or_else(DriverEvent::Failed)
}

fn no_claim_error() -> Error {
    Error::not_applied(ErrorKind::Conflict, "ZooKeeper is no longer claimed; claim it again")
}

/// The settings that the other controllers must agree with.
pub(super) fn expected_of_controllers(
    image: &MetadataImage,
    id: NodeId,
    options: &MigrationOptions,
) -> ControllerExpectations {
    ControllerExpectations {
        id,
        metadata_version: image.features().metadata_version().unwrap_or(options.metadata_version),
        zookeeper_fingerprint: options.zookeeper_fingerprint,
    }
}

impl OrderContext {
    /// The order to gather the facts for a decision. Only the first survey of a leadership has a time limit. Later ones
    /// have none, because ZooKeeper may just be slow.
    pub(super) fn survey(
        self,
        claim: ClaimState,
        leadership: KraftLeadership,
        options: &MigrationOptions,
        is_first: bool,
    ) -> OrderFuture {
        if is_first && self.started.elapsed() > OVERRULING_PERMITTED_FOR {
            self.overrule_permitted.store(false, Ordering::Relaxed);
        }
        let options = options.clone();
        let survey_max = if is_first { FIRST_SURVEY_MAX } else { Duration::MAX };
        Box::pin(async move {
            let facts = self.gather_facts(leadership, &options, survey_max).await;
            (event_or_failure(facts.map(DriverEvent::Surveyed)), claim)
        })
    }

    async fn gather_facts(
        &self,
        leadership: KraftLeadership,
        options: &MigrationOptions,
        survey_max: Duration,
    ) -> Result<DecisionFacts> {
        // A linearizable read, so that the image contains everything that an earlier leader committed.
        self.log.end().await?;
        let image = self.log.image();
        let log = LogFinding::of(&image);
        let has_own_flag = options.migration_enable;

        let mut voters = self.voters.subscribe();
        // In states POST_MIGRATION and NONE the other voters' flags don't matter, and those voters may be gone for
        // good.
        if !matches!(log, LogFinding::Post | LogFinding::Born) {
            WatchState::wait_for_first(&mut voters).await;
        }
        let peers = voters.borrow().peers(&expected_of_controllers(&image, leadership.id, options), has_own_flag);

        let mut facts = DecisionFacts { log, has_own_flag, peers, marker: MarkerFinding::NotAsked, refusal: None };
        if facts.decision() == DriverDecision::LookAtZooKeeper {
            let expected = self.expected_store_content();
            let surveying = timeout(survey_max, self.store.survey(&leadership, &expected));
            let survey = surveying.await.unwrap_or_else(|_| {
                let message = format!("ZooKeeper has not answered within {} s", survey_max.as_secs());
                Err(Error::not_applied(ErrorKind::Unavailable, message))
            });
            if let Ok(survey) = &survey {
                check_claim_follow_up(&expected, survey.next)?;
            }
            (facts.marker, facts.refusal) = MarkerFinding::of(survey)?;
        }
        Ok(facts)
    }

    pub(super) fn is_overruling(&self) -> bool {
        self.overrule_permitted.load(Ordering::Relaxed)
    }

    fn expected_store_content(&self) -> ExpectedContent {
        match self.log.image().zk_migration_state() {
            ZkMigrationState::Migration if self.is_overruling() => ExpectedContent::LogOverruling(self.log.extent()),
            ZkMigrationState::Migration => ExpectedContent::Log(self.log.extent()),
            _ => ExpectedContent::Nothing,
        }
    }

    /// The order to write the first records.
    pub(super) fn bootstrap(
        self,
        claim: ClaimState,
        leadership: KraftLeadership,
        options: &MigrationOptions,
        state: ZkMigrationState,
    ) -> OrderFuture {
        let version = options.metadata_version;
        Box::pin(async move {
            let done = bootstrap(&*self.log, leadership, version, state).await;
            (event_or_failure(done.map(|()| DriverEvent::Bootstrapped)), claim)
        })
    }

    /// The order to judge the brokers.
    pub(super) fn check_brokers(self, claim: ClaimState, leadership: KraftLeadership) -> OrderFuture {
        Box::pin(async move { (event_or_failure(self.assess_brokers(leadership).await), claim) })
    }

    /// The order to read everything as the copy would. This may take long, so all the facts that led here are checked
    /// again at the end.
    pub(super) fn rehearse(
        self,
        claim: ClaimState,
        leadership: KraftLeadership,
        options: &MigrationOptions,
    ) -> OrderFuture {
        let options = options.clone();
        let rehearsing = async move {
            rehearse(&*self.store).await?;
            let judged = self.assess_brokers(leadership).await?;
            if !matches!(judged, DriverEvent::BrokersJudged(ClaimReadiness::Ready { .. })) {
                return Ok(judged);
            }
            let facts = self.gather_facts(leadership, &options, Duration::MAX).await?;
            if facts.decision() != DriverDecision::WaitForBrokers {
                return Ok(DriverEvent::Surveyed(facts));
            }
            Ok(DriverEvent::Rehearsed)
        };
        Box::pin(async move { (event_or_failure(rehearsing.await), claim) })
    }

    async fn assess_brokers(&self, leadership: KraftLeadership) -> Result<DriverEvent> {
        let present = WatchState::wait_for_current(self.registry.brokers.subscribe(), "/brokers/ids").await?;
        let assigned = self.assigned_replicas.count_assigned_replicas().await?;
        self.copy_check.keep_count(leadership.epoch, assigned.clone());
        self.registry.update_assigned_replicas(assigned);
        if let Some((channel, listener)) = &self.channel {
            let image = self.log.image();
            let receivers = in_zookeeper_mode(&image, listener).map(|(receiver, _)| receiver);
            let receivers: Vec<_> = receivers.filter(|receiver| present.contains_key(&receiver.id)).collect();
            self.registry.record_probes(&receivers, channel.probe(&receivers, leadership.id).await);
        }
        // Brokers may have come or gone during the probe.
        let present = WatchState::wait_for_current(self.registry.brokers.subscribe(), "/brokers/ids").await?;
        Ok(DriverEvent::BrokersJudged(self.registry.assess(&self.log.image(), Some(&present)).readiness))
    }

    /// The order to claim.
    pub(super) fn claim(self, leadership: KraftLeadership) -> OrderFuture {
        Box::pin(async move {
            match self.claim_zookeeper(leadership).await {
                Ok((claimed, claim)) => (DriverEvent::Claimed(claimed), claim),
                Err(error) => (DriverEvent::Failed(error), ClaimState::default()),
            }
        })
    }

    /// Claims, and finds out whether dual-write can continue from the claimed position.
    async fn claim_zookeeper(&self, leadership: KraftLeadership) -> Result<(ClaimGrant, ClaimState)> {
        read_image_of(&*self.log, leadership).await?;
        let expected = self.expected_store_content();
        let mut claimed = self.store.claim(&leadership, &expected).await?;
        check_claim_follow_up(&expected, claimed.next)?;

        if claimed.next == ClaimFollowUp::Resume && *self.full_sync_requested.borrow() {
            claimed.next = ClaimFollowUp::FullSync;
            claimed.batch_end = None;
        }
        if claimed.next == ClaimFollowUp::Resume {
            // Hold the log's records from now on, not only from the first batch on, because the log may be purged while
            // requests are sent to the brokers.
            self.log.hold(claimed.position.end_offset);
        }
        let image = find_resume_image(&*self.log, &self.acknowledged, &mut claimed).await?;

        let overrules = matches!(expected, ExpectedContent::LogOverruling(_));
        let base = if overrules { rebuild_image_at(&*self.log, claimed.position).await? } else { None };
        let mut writer = self.store.open_writer(claimed).await?;
        if expected != ExpectedContent::Nothing
            && let Some(range) = writer.reserve_producer_ids(self.log.image().producer_id()).await?
        {
            append_at_the_end(&*self.log, leadership.epoch, |_| vec![range.to_record()]).await?;
        }
        Ok((claimed, ClaimState { writer: Some(writer), image, base }))
    }

    /// The order to copy.
    pub(super) fn copy(self, mut claim: ClaimState, claimed: Option<ClaimGrant>) -> OrderFuture {
        Box::pin(async move {
            let copied = match claim.writer.as_deref_mut().zip(claimed) {
                Some((writer, claimed)) => {
                    copy(&*self.log, &*self.store, writer, &claimed, &self.copy, &self.copy_check).await
                }
                None => Err(no_claim_error()),
            };
            (event_or_failure(copied.map(|_| DriverEvent::Copied)), claim)
        })
    }

    /// Skips producer ids that the brokers' former controller may still hand out before it learns that it was replaced:
    /// two producers with the same id can cause lost messages. From here on the log hands out other ids.
    pub(super) async fn leave_out_producer_ids(&self, leadership: KraftLeadership) -> Result<()> {
        let skip_ids = |image: &MetadataImage| {
            if ReservedRange::containing(image.producer_id()).is_some() {
                return Vec::new();
            }
            let next = image.producer_id().map_or(0, |next| next.0).saturating_add(PRODUCER_IDS_LEFT_OUT);
            let record = ProducerIdsRecord { next_producer_id: ProducerId(next), ..Default::default() };
            vec![VersionedRecord::new(record, 0)]
        };
        append_at_the_end(&*self.log, leadership.epoch, skip_ids).await.map(drop)
    }

    /// The order to make ZooKeeper equal to the image.
    pub(super) fn sync(self, mut claim: ClaimState, leadership: KraftLeadership) -> OrderFuture {
        Box::pin(async move {
            let synced = self.sync_zookeeper(&mut claim, leadership).await;
            (event_or_failure(synced.map(DriverEvent::Synced)), claim)
        })
    }

    /// Syncs, and takes over what others have changed in ZooKeeper, until a sync finds no such change.
    async fn sync_zookeeper(&self, claim: &mut ClaimState, leadership: KraftLeadership) -> Result<SyncReport> {
        let writer = claim.writer.as_deref_mut().ok_or_else(no_claim_error)?;
        let mut written = 0;
        let mut deleted = 0;
        for _ in 0..SYNC_ATTEMPTS_MAX {
            let image = read_image_of(&*self.log, leadership).await?;
            // Keep the log from this image on, because dual-write continues there after the sync. While overruling,
            // keep it from the base on, because the next attempt needs the base again if this one is refused.
            self.log.hold(claim.base.as_ref().unwrap_or(&image).position().end_offset);
            let mut report = if self.is_overruling() {
                writer.overrule(&image, claim.base.as_ref()).await?
            } else {
                writer.full_sync(&image).await?
            };
            written += report.written;
            deleted += report.deleted;

            let ahead = std::mem::take(&mut report.ahead);
            if ahead.is_empty() {
                self.full_sync_requested.send_replace(false);
                self.acknowledged.keep(image.clone());
                claim.image = Some(image);
                claim.base = None;
                report.written = written;
                report.deleted = deleted;
                return Ok(report);
            }
            self.append_zookeeper_changes(ahead, &image, leadership).await?;
        }
        let message = "others kept changing ZooKeeper while it was being synced";
        Err(Error::not_applied(ErrorKind::Unavailable, message))
    }

    /// The sync that follows a claim with the operator's permission. Brokers are sent nothing before its end, and the
    /// permission lasts until then, because the log still lacks what the other controller has changed.
    pub(super) fn overrule(self, claim: ClaimState, leadership: KraftLeadership) -> OrderFuture {
        Box::pin(async move {
            let (event, claim) = self.clone().sync(claim, leadership).await;
            if matches!(event, DriverEvent::Synced(_)) {
                if let Err(error) = self.leave_out_producer_ids(leadership).await {
                    return (DriverEvent::Failed(error), claim);
                }
                self.overrule_permitted.store(false, Ordering::Relaxed);
            }
            (event, claim)
        })
    }

    /// Appends the records in `ahead`, which ZooKeeper has and `image` lacks.
    ///
    /// Unrelated records may have been appended since `image`: those about brokers, and those about leaders or producer
    /// ids unless `ahead` has partitions or producer ids too. If any other record came first, this stops early, and the
    /// next sync finds the rest again.
    async fn append_zookeeper_changes(
        &self,
        ahead: Vec<VersionedRecord>,
        image: &MetadataImage,
        leadership: KraftLeadership,
    ) -> Result<()> {
        let mut end = image.position().end_offset;
        let has_producer_ids = ahead.iter().any(|record| matches!(record.record, MetadataRecord::ProducerIds(_)));
        let has_partitions = ahead.iter().any(|record| matches!(record.record, MetadataRecord::Partition(_)));
        let is_unrelated = |record: &VersionedRecord| {
            if matches!(record.record, MetadataRecord::PartitionChange(_)) {
                return !has_partitions;
            }
            shared_settings::is_of_brokers_or_leaders(record)
                || (!has_producer_ids && matches!(record.record, MetadataRecord::ProducerIds(_)))
        };

        for records in shared_settings::split_into_appends(ahead) {
            let Some(new_end) = self.append_past_unrelated(&records, end, leadership, is_unrelated).await? else {
                break;
            };
            end = new_end;
        }
        Ok(())
    }

    /// Appends `records` at `end`, or later if only unrelated records came first. Returns the log's new end (exclusive), or `None`
    /// if it has appended nothing.
    async fn append_past_unrelated(
        &self,
        records: &[VersionedRecord],
        mut end: Offset,
        leadership: KraftLeadership,
        is_unrelated: impl Fn(&VersionedRecord) -> bool,
    ) -> Result<Option<Offset>> {
        loop {
            let append = AppendRequest {
                epoch: leadership.epoch,
                expected: Some(end),
                txn: TransactionPart::None,
                records: records.to_vec(),
            };
            match self.log.append(append).await {
                Ok(appended) => return Ok(Some(appended.end_offset)),
                Err(error) if error.kind() == ErrorKind::Conflict => {}
                Err(error) => return Err(error),
            }

            // The record that came first may not be applied yet.
            self.log.end().await?;
            let newer_batches = self.log.read(end, RECORDS_PER_BATCH_MAX).await?;
            let Some(last) = newer_batches.last() else { return Ok(None) };
            if !newer_batches.iter().flat_map(|batch| batch.records.iter()).all(&is_unrelated) {
                return Ok(None);
            }
            end = last.end_offset;
        }
    }

    /// The order to dual-write from the claim's image on, and to serve `requests`.
    pub(super) fn dual_write(
        self,
        claim: ClaimState,
        leadership: KraftLeadership,
        claimed: Option<ClaimGrant>,
        requests: mpsc::Receiver<DualWriteRequest>,
    ) -> OrderFuture {
        Box::pin(async move {
            let ClaimState { writer: Some(writer), image: Some(image), .. } = claim else {
                return (DriverEvent::Failed(no_claim_error()), ClaimState::default());
            };
            let epoch = leadership.epoch;
            let batch_end = claimed.and_then(|claimed| claimed.batch_end);
            let writer = DualWriter::new(self.log, epoch, writer, image, batch_end, self.dual_write, self.acknowledged)
                .protecting_first_configs(self.disclosure)
                .with_deleted_topics(self.deleted_topics);
            let ended = match writer.run(requests, &mut *self.turns.lock().await).await {
                DualWriteEnd::Failed(error) => DriverEvent::Failed(error),
                DualWriteEnd::Finalized => DriverEvent::Finalized,
                DualWriteEnd::ResyncRequested => DriverEvent::RepairRequested,
            };
            (ended, ClaimState::default())
        })
    }
}
