//! ZooKeeper as a [`MetadataStore`].

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use async_trait::async_trait;
use metadata_core::brokers::{AssignedReplicas, AssignedTopic, AssignedTopics};
use metadata_core::error::{Error, ErrorKind, Result};
use metadata_core::id::{NodeId, Position};
use metadata_core::image::MetadataImage;
use metadata_core::leadership::{ClaimFollowUp, ExpectedContent, KraftLeadership, StoreFence, StoreLeadership};
use metadata_core::projection::{StoreComparison, StoreProjection};
use metadata_core::store::{
    ClaimGrant, ClaimSurvey, MetadataStore, RecordSink, StoreCapability, StoreWriter, UnrepresentableEntity,
};
use tokio::sync::{Mutex, Notify};
use zk_session::{SessionState, ZkConnector, ZkSession};
use znodes::import::{ImportContext, ImportProblem, ImportResult, ZnodeImporter};
use znodes::project::SettingsAuthority;

use crate::broker_ids::ZkBrokerIds;
use crate::chain::claim::{HeldClaim, RoleClaimant, claim, read_position, survey};
use crate::chain::{ActorOptions, ChainWriter, start};
use crate::error::connect_error;
use crate::open_rechecks::OpenRechecks;
use crate::options::ZkStoreOptions;
use crate::read::{BulkReader, ReadCounters, ReadTotals, count_assigned_replicas, list_assigned_topics, load};
use crate::recheck::{RecheckOutcome, ZnodeRecheck};
use crate::restore_detection::RestoreFlags;
use crate::tool_requests::{ToolRequest, added_partitions, read_admin_requests, read_deletions};
use crate::verify;

/// How many batches may wait for their answer.
const BATCHES_IN_FLIGHT_MAX: usize = 64;

/// The most recent claim, until a writer takes it over.
struct PendingClaim {
    session: Arc<dyn ZkSession>,
    claimant: RoleClaimant,
    expected: ExpectedContent,
    held: HeldClaim,
}

/// The metadata of a Kafka cluster in ZooKeeper.
pub struct ZkStore {
    connector: Arc<dyn ZkConnector>,
    options: ZkStoreOptions,
    counters: Arc<ReadCounters>,
    foreign_writes: Arc<AtomicU64>,
    oversized_entities: Arc<parking_lot::Mutex<Vec<UnrepresentableEntity>>>,
    held_back: Arc<parking_lot::Mutex<Vec<ImportProblem>>>,
    rechecks: Arc<OpenRechecks>,
    /// A session for reading and claiming. A writer takes over the session of its claim, and a new one is opened here.
    session: Mutex<Option<Arc<dyn ZkSession>>>,
    pending_claim: Mutex<Option<PendingClaim>>,
    /// The findings of the last completed load.
    imported: parking_lot::Mutex<Option<ImportResult>>,
    /// Whether the store was loaded since the last claim.
    loaded: Arc<AtomicBool>,
    restore: Arc<RestoreFlags>,
}

impl std::fmt::Debug for ZkStore {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ZkStore").field("zookeeper", &self.connector.describe()).finish_non_exhaustive()
    }
}

impl ZkStore {
    /// Creates a store for the connector's ZooKeeper, and doesn't connect yet.
    #[doc(hidden)]
    pub fn new(connector: Arc<dyn ZkConnector>, options: ZkStoreOptions) -> Self {
        Self {
            connector,
            options,
            counters: Arc::default(),
            foreign_writes: Arc::default(),
            oversized_entities: Arc::default(),
            held_back: Arc::default(),
            rechecks: Arc::default(),
            session: Mutex::new(None),
            pending_claim: Mutex::new(None),
            imported: parking_lot::Mutex::new(None),
            loaded: Arc::default(),
            restore: Arc::default(),
        }
    }

    /// Creates a watch on `/brokers/ids`, over a session of its own.
    pub fn broker_ids(&self) -> ZkBrokerIds {
        ZkBrokerIds::new(Arc::clone(&self.connector))
    }

    /// The cost of reading so far.
    #[doc(hidden)]
    pub fn read_totals(&self) -> ReadTotals {
        self.counters.totals()
    }

    /// How often a writer of this store found that another client had written where it was about to write.
    #[doc(hidden)]
    pub fn foreign_writes(&self) -> u64 {
        self.foreign_writes.load(Ordering::Relaxed)
    }

    /// The entities that the last writer of this store did not update in ZooKeeper, because they are too large for a
    /// request. Each is written once it fits.
    #[doc(hidden)]
    pub fn oversized_entities(&self) -> Vec<UnrepresentableEntity> {
        self.oversized_entities.lock().clone()
    }

    /// The settings that brokers have written to ZooKeeper and that the log can't hold, as found by the last writer of
    /// this store. Each comes with the reason and the remedy. They stay as they are in ZooKeeper, and are listed for as
    /// long as they exist.
    #[doc(hidden)]
    pub fn held_back(&self) -> Vec<ImportProblem> {
        self.held_back.lock().clone()
    }

    /// Whether the last writer of this store knows that ZooKeeper went back in time ([`RestoredZooKeeper`](crate::RestoredZooKeeper)).
    #[doc(hidden)]
    pub fn is_restored(&self) -> bool {
        self.restore.is_restored.load(Ordering::Relaxed)
    }

    /// If ZooKeeper went back in time, lets the next full sync replace all settings there with those of its image. What
    /// brokers have changed since the restore is lost then.
    #[doc(hidden)]
    pub fn request_repair_after_restore(&self) {
        self.restore.is_repair_requested.store(self.is_restored(), Ordering::Relaxed);
    }

    /// Begins a second comparison of these znodes, because brokers may have written them during the first. The caller
    /// must then let this store's writer import everything that brokers have written, pause the writer, and call
    /// [`Self::finish_recheck`].
    ///
    /// # Errors
    /// `Unavailable`, `Unauthorized`.
    #[doc(hidden)]
    pub async fn begin_recheck(&self, paths: Vec<String>) -> Result<ZnodeRecheck> {
        ZnodeRecheck::begin(&self.open_reader().await?, &self.rechecks, paths).await
    }

    /// Compares the znodes of a recheck with the `image` of the paused writer. Returns the outcome for each path.
    ///
    /// # Errors
    /// `Unavailable`, `Unauthorized`.
    #[doc(hidden)]
    pub async fn finish_recheck(
        &self,
        recheck: ZnodeRecheck,
        image: &MetadataImage,
    ) -> Result<BTreeMap<String, RecheckOutcome>> {
        let session = self.ensure_session().await?;
        let reader = BulkReader::new(Arc::clone(&session), Arc::clone(&self.counters));
        recheck.finish(&session, &reader, &self.options, image).await
    }

    /// The findings of the last completed load: counts and warnings.
    #[doc(hidden)]
    pub fn last_import(&self) -> Option<ImportResult> {
        self.imported.lock().clone()
    }

    /// The options that the store was created with.
    #[doc(hidden)]
    pub fn options(&self) -> &ZkStoreOptions {
        &self.options
    }

    /// The requests below `/admin`. This costs two round trips.
    ///
    /// # Errors
    /// `Unavailable`, `Unauthorized`.
    #[doc(hidden)]
    pub async fn read_admin_requests(&self) -> Result<Vec<ToolRequest>> {
        read_admin_requests(&self.open_reader().await?).await
    }

    /// The topics that `image` has although their deletion was requested in ZooKeeper.
    ///
    /// # Errors
    /// `Unavailable`, `Unauthorized`.
    #[doc(hidden)]
    pub async fn list_undeleted_topics(&self, image: &MetadataImage) -> Result<BTreeSet<String>> {
        let requests = read_deletions(&self.open_reader().await?).await?;
        let topics = requests.into_iter().filter_map(|request| match request {
            ToolRequest::DeleteTopic(topic) | ToolRequest::IgnoredDeletion(topic) => Some(topic),
            _ => None,
        });
        Ok(topics.filter(|topic| image.topics().id(topic).is_some()).collect())
    }

    /// The topics whose znodes list more partitions than the log has. This reads the znode of every topic.
    /// `newest_image` is called afterwards, so that partitions that the log has added in the meantime don't count.
    ///
    /// # Errors
    /// `Invalid` names a topic that can't be parsed; `Unavailable`, `Unauthorized`.
    #[doc(hidden)]
    pub async fn find_added_partitions(
        &self,
        newest_image: impl FnOnce() -> MetadataImage,
    ) -> Result<Vec<ToolRequest>> {
        let topics = self.list_assigned_topics().await?;
        Ok(added_partitions(topics, &newest_image()))
    }

    pub(crate) async fn ensure_session(&self) -> Result<Arc<dyn ZkSession>> {
        let mut session = self.session.lock().await;
        if let Some(open) = session.as_ref().filter(|open| *open.state().borrow() == SessionState::Connected) {
            return Ok(Arc::clone(open));
        }
        let new = self.connector.connect().await.map_err(connect_error)?;
        *session = Some(Arc::clone(&new));
        Ok(new)
    }

    fn claimant(&self, leadership: &KraftLeadership) -> RoleClaimant {
        RoleClaimant {
            leadership: *leadership,
            quorum: self.options.quorum.identity(),
            voters: self.options.quorum.voters(),
            secure: self.options.secure,
            settings: self.options.settings(),
            registration: self.options.registration.clone(),
            watermark: self.options.watermark.clone(),
        }
    }

    pub(crate) async fn open_reader(&self) -> Result<BulkReader> {
        Ok(BulkReader::new(self.ensure_session().await?, Arc::clone(&self.counters)))
    }
}

#[async_trait]
impl MetadataStore for ZkStore {
    fn capability(&self) -> StoreCapability {
        StoreCapability::new("zookeeper")
            .with_transactions(false)
            .with_brokers(true)
            .with_lossless(false)
            // A list of children arrives whole or not at all, and the load fails unless the read of each child is answered.
            .with_checked_loads(true)
            .with_batches_in_flight_max(BATCHES_IN_FLIGHT_MAX)
    }

    async fn load(&self, sink: &mut (dyn RecordSink + Send)) -> Result<Position> {
        let session = self.ensure_session().await?;
        // `read_position` syncs first, so that a lagging ZooKeeper server can't hide earlier writes from the load.
        let position = read_position(&session).await?;
        let reader = BulkReader::new(session, Arc::clone(&self.counters));

        let context =
            ImportContext { secret: self.options.secret.clone(), metadata_version: self.options.metadata_version };
        let mut importer = ZnodeImporter::new(context)
            .with_known_topic_ids(Arc::clone(&self.options.known_topic_ids))
            .with_topic_configs_checked_by(self.options.check_topic_config)
            .with_topics_deleted(self.options.delete_topics)
            .with_vendor_features_found();
        if self.options.derives_topic_ids {
            importer = importer.with_topic_ids_of(&self.options.quorum.identity().cluster_id);
        }

        let imported = load(&reader, importer, sink).await?;
        self.loaded.store(true, Ordering::Relaxed);
        *self.imported.lock() = Some(imported);
        Ok(position)
    }

    async fn read_position(&self) -> Result<Position> {
        read_position(&self.ensure_session().await?).await
    }

    async fn survey(&self, leadership: &KraftLeadership, expected: &ExpectedContent) -> Result<ClaimSurvey> {
        survey(&self.ensure_session().await?, &self.claimant(leadership), expected).await
    }

    async fn claim(&self, leadership: &KraftLeadership, expected: &ExpectedContent) -> Result<ClaimGrant> {
        let session = self.ensure_session().await?;
        let mut claimant = self.claimant(leadership);
        let held = claim(&session, &claimant, expected, (self.options.now)()).await?;
        claimant.settings = held.settings;
        self.loaded.store(false, Ordering::Relaxed);

        let leadership = StoreLeadership { kraft: *leadership, fence: StoreFence::ZooKeeper(held.zk) };
        let mut claimed = ClaimGrant::new(leadership, held.marker.position, held.next);
        claimed.batch_end = held.chain().and_then(|chain| chain.batch_end);
        self.restore.publish(held.chain().is_some_and(|chain| chain.restored));
        *self.pending_claim.lock().await = Some(PendingClaim { session, claimant, expected: expected.clone(), held });
        Ok(claimed)
    }

    async fn open_writer(&self, claimed: ClaimGrant) -> Result<Box<dyn StoreWriter>> {
        let stale_claim = || {
            Error::not_applied(
                ErrorKind::Invalid,
                "this claim is not the last one made on this store; claim again, then ask for the writer",
            )
        };
        let pending = {
            let mut slot = self.pending_claim.lock().await;
            let matching = slot.take_if(|pending| claimed.leadership.fence == StoreFence::ZooKeeper(pending.held.zk));
            matching.ok_or_else(stale_claim)?
        };
        // Give up the claim's session, because the chain's requests must be the only ones on its connection.
        self.session.lock().await.take_if(|session| Arc::ptr_eq(session, &pending.session));

        let mut held = pending.held;
        if claimed.next == ClaimFollowUp::FullSync {
            // The caller knows what changed since the marker was written, which the marker itself can't show.
            held.next = ClaimFollowUp::FullSync;
        }
        let settings_changed = (held.settings == SettingsAuthority::InZooKeeper).then(Arc::<Notify>::default);
        // The new writer compares everything again.
        self.held_back.lock().clear();

        let options = ActorOptions {
            secret: self.options.secret.clone(),
            secure: self.options.secure,
            request_size_max: self.options.request_size_max,
            deletions_share_max: self.options.deletions_share_max,
            counters: Arc::clone(&self.counters),
            foreign_writes: Arc::clone(&self.foreign_writes),
            oversized_entities: Arc::clone(&self.oversized_entities),
            held_back: Arc::clone(&self.held_back),
            rechecks: Arc::clone(&self.rechecks),
            loaded: Arc::clone(&self.loaded),
            overrules: held.chain().is_some_and(|chain| chain.sync == fencing::SyncState::Overruling),
            accepts_loss: self.options.accepts_loss,
            restore: Arc::clone(&self.restore),
            settings_changed: settings_changed.clone(),
            now: self.options.now,
        };
        let expected = pending.expected.without_overruling();
        let commands = start(Arc::clone(&self.connector), pending.session, pending.claimant, expected, held, options);
        Ok(Box::new(ChainWriter::new(commands, BATCHES_IN_FLIGHT_MAX, settings_changed)))
    }
}

#[async_trait]
impl AssignedReplicas for ZkStore {
    async fn count_assigned_replicas(&self) -> Result<BTreeMap<NodeId, u64>> {
        count_assigned_replicas(&self.open_reader().await?, self.options.delete_topics).await
    }
}

#[async_trait]
impl AssignedTopics for ZkStore {
    async fn list_assigned_topics(&self) -> Result<Vec<AssignedTopic>> {
        list_assigned_topics(&self.open_reader().await?, self.options.delete_topics).await
    }
}

#[async_trait]
impl StoreProjection for ZkStore {
    async fn compare(&self, image: &MetadataImage, differences_max: usize) -> Result<StoreComparison> {
        let session = self.ensure_session().await?;
        verify::compare(&session, &self.counters, &self.options, image, differences_max).await
    }
}
