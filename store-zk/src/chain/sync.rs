//! The full sync: makes ZooKeeper equal to an image, entity by entity. It writes only differences, through the same
//! chained multis: `docs/design/write-chain.md`, rule 10.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::atomic::Ordering;

use fencing::SyncState;
use futures::StreamExt as _;
use futures::future::BoxFuture;
use futures::stream::FuturesOrdered;
use metadata_core::error::{Error, ErrorKind, Result};
use metadata_core::id::ZkVersion;
use metadata_core::image::MetadataImage;
use metadata_core::leadership::ClaimFollowUp;
use metadata_core::producer_ids::ReservedRange;
use metadata_core::record::{ProducerIdsRecord, VersionedRecord};
use metadata_core::store::SyncReport;
use zk_session::{UnknownCause, ZkOp};
use znodes::import::{ImportContext, derived_topic_id};
use znodes::project::{EntityKind, ImageProjector, PlannedOp, ProjectedEntity, SettingsAuthority, SyncPlan, plan_sync};
use znodes::znode::marker::MigrationMarker;
use znodes::znode::topic::TopicZnode;
use znodes::znode::{Znode, path};

use super::actor::{ChainActor, MultiContent};
use super::batch::{OPS_PER_MULTI_MAX, zk_op};
use super::held_back::{self, ForeignChange};
use super::newer_states::{ImportScope, NewerPartitions, compare_topic, has_new_leader_epochs};
use super::shared_settings::{expected_settings, only_settings};
use super::window::MultiFailure;
use crate::read::BulkReader;

/// How many entities are read and planned together. A sync holds a few such chunks of the tree at a time.
pub(super) const ENTITIES_PER_CHUNK: usize = 100;

/// How many chunks are read at the same time: the next ones are requested while one is planned and written.
const CHUNKS_AHEAD: usize = 4;

/// How many attempts are made if another client writes meanwhile or the connection is lost. Each one compares again,
/// and has less to write.
const ATTEMPTS_MAX: u32 = 5;

/// This many topics may be deleted whatever share of all topics they are; otherwise small clusters would be refused for
/// a single topic.
pub(super) const DELETIONS_ALWAYS_ALLOWED: usize = 10;

/// Why an attempt failed.
enum SyncFailure {
    /// Compare and write again.
    Retry(MultiFailure),
    /// Another attempt would not help.
    Stop(Error),
}

/// What a sync has done so far, over all attempts.
#[derive(Default)]
struct SyncProgress {
    report: SyncReport,
    /// Whether anything was sent.
    wrote: bool,
}

/// What one attempt compares ZooKeeper with.
struct AttemptInputs<'a> {
    image: &'a MetadataImage,
    base: &'a MetadataImage,
    projector: &'a ImageProjector<'a>,
    import: &'a ImportContext,
    /// Whether settings that differ were changed after the copy, so that the log takes them over.
    imports_settings: bool,
}

/// What one attempt has found so far.
#[derive(Default)]
struct AttemptFindings {
    compared: u64,
    warnings: Vec<String>,
    oversized: HashSet<ProjectedEntity>,
    records_to_import: Vec<VersionedRecord>,
    disputed: Vec<String>,
}

/// Ops that are collected until a multi is full, because entities are small.
#[derive(Default)]
struct PendingOps {
    ops: Vec<ZkOp>,
    bytes: usize,
}

/// The records for settings that were changed in ZooKeeper after they were copied. A change that the log can't
/// hold gets a warning.
fn diff_since_copy(
    projector: &ImageProjector<'_>,
    entity: &ProjectedEntity,
    actual: &BTreeMap<String, Znode>,
    image: &MetadataImage,
    import: &ImportContext,
    warnings: &mut Vec<String>,
) -> Vec<VersionedRecord> {
    let in_log = expected_settings(projector, entity);
    let in_zookeeper = only_settings(actual);
    // A topic that the log lacks is being deleted, or was created by a broker that did not check which controller is
    // active.
    if in_log.is_empty() && matches!(entity, ProjectedEntity::Topic(_)) {
        return Vec::new();
    }
    let ForeignChange { records, held_back } =
        held_back::diff_foreign_change(&in_log, &in_zookeeper, &in_log, image, import);
    let describe =
        |problem| format!("{entity} was changed after it was copied, and is reset to the log's content: {problem}");
    warnings.extend(held_back.values().flat_map(|held| &held.problems).map(describe));
    records
}

fn refuse_disputed(partitions: &[String]) -> Error {
    let some = partitions.iter().take(5).cloned().collect::<Vec<_>>().join(", ");
    let message = format!(
        "partitions may have had two leaders, and each may have acknowledged messages that the other lacks ({} in all, each \
         named in a warning): {some}. Going on can truncate one side. Stop their producers, save the messages of all \
         replicas as \"If /controller was deleted\" in docs/design/claim.md describes, then overrule ZooKeeper, \
         accept the loss, and have the replicas copied again, as it says. That page also shows the way back to ZooKeeper",
        partitions.len()
    );
    Error::not_applied(ErrorKind::Invalid, message)
}

impl ChainActor {
    /// Makes ZooKeeper equal to `image`. The queue must be empty. If another controller has written to ZooKeeper and is
    /// now overruled, `base` is what ZooKeeper held before that, or empty if that is not known.
    pub(super) async fn full_sync(&mut self, image: &MetadataImage, base: &MetadataImage) -> Result<SyncReport> {
        if self.stopped.is_some() {
            return Err(self.stop_error());
        }
        self.note_log_reaches(image, self.window.confirmed().marker.position);
        self.deletion_marks = None;

        let mut progress = SyncProgress::default();
        match self.retry_sync(image, base, &mut progress).await {
            Ok(()) => {
                progress.report.unrepresentable.sort();
                progress.report.unrepresentable.dedup();
                if progress.report.ahead.is_empty() {
                    self.note_synced();
                } else {
                    self.settled_partitions.note_imported(&progress.report.ahead);
                }
                Ok(progress.report)
            }
            // A sync that failed half way may have changed ZooKeeper.
            Err(error) if progress.wrote => Err(Error::unknown(error.kind(), error.to_string())),
            Err(error) => Err(error),
        }
    }

    /// Makes up to [`ATTEMPTS_MAX`] attempts, and stops the chain if none of them is completed.
    async fn retry_sync(
        &mut self,
        image: &MetadataImage,
        base: &MetadataImage,
        progress: &mut SyncProgress,
    ) -> Result<()> {
        // How many attempts have lost their connection.
        let mut lost = 0;
        for _ in 0..ATTEMPTS_MAX {
            self.settled_partitions.note_claim(self.zk.epoch);
            match self.attempt(image, base, progress).await {
                Ok(()) => return Ok(()),
                Err(SyncFailure::Stop(error)) => return Err(error),
                Err(SyncFailure::Retry(failure)) => {
                    tracing::info!(?failure, "the full sync begins again");
                    lost += u32::from(matches!(failure, MultiFailure::Unknown(_)));
                    self.settle_sync(failure).await;
                    if self.stopped.is_some() {
                        return Err(self.stop_error());
                    }
                }
            }
        }

        let error = if lost == 0 {
            Error::not_applied(
                ErrorKind::Unavailable,
                format!(
                    "another client kept writing during {ATTEMPTS_MAX} full syncs; find out which one, then try again"
                ),
            )
        } else {
            Error::not_applied(
                ErrorKind::Unavailable,
                format!(
                    "{lost} of {ATTEMPTS_MAX} full syncs lost the connection to ZooKeeper, and none was completed. \
                     Requests can be up to {} bytes: if jute.maxbuffer is set below that on the servers, raise it",
                    self.options.request_size_max
                ),
            )
        };
        self.stop(&error);
        Err(error)
    }

    /// Compares and writes each entity once. Changes that ZooKeeper has and the log lacks are not overwritten, but
    /// returned in the report's `ahead`: the caller appends them to the log and syncs again. The sync is marked as done
    /// only if there are no such changes.
    async fn attempt(
        &mut self,
        image: &MetadataImage,
        base: &MetadataImage,
        progress: &mut SyncProgress,
    ) -> std::result::Result<(), SyncFailure> {
        let mut context = self.context(self.brokers.get());
        let is_repair = self.is_restored() && self.options.restore.is_repair_requested.load(Ordering::Relaxed);
        if is_repair {
            context.settings = SettingsAuthority::FromTheLog;
        }
        let projector = ImageProjector::new(image, &context);
        let reader = self.reader();
        let import = self.import_context(image);
        progress.report.unrepresentable = projector.unrepresentable();

        // After overruling, topics that the log lacks are taken over instead.
        if !self.options.overrules {
            self.check_deletions(&reader, image).await.map_err(|error| self.retry_or_stop(error))?;
        }
        let (running_marker, is_copy_current) = self.mark_syncing(context.notify, progress).await?;
        let imports_settings = is_copy_current && context.settings == SettingsAuthority::FromTheLog;
        let inputs = AttemptInputs { image, base, projector: &projector, import: &import, imports_settings };

        let mut findings = AttemptFindings::default();
        let mut pending = PendingOps::default();
        for kind in EntityKind::ALL.into_iter().filter(|kind| kind.is_written_under(context.settings)) {
            let entities = list_entities(&reader, &projector, kind).await.map_err(|error| self.retry_or_stop(error))?;
            let mut chunks = ChunkPrefetcher::new(&reader, entities);
            while let Some((chunk, actual)) = chunks.read_chunk().await {
                let mut actual = actual.map_err(|error| self.retry_or_stop(error))?;
                for entity in &chunk {
                    let actual = actual.remove(entity).unwrap_or_default();
                    let planned = self.plan_entity(entity, &actual, &inputs, &mut findings, &mut progress.report);
                    let Some(ops) = planned.map_err(SyncFailure::Stop)? else { continue };
                    self.write(&running_marker, &mut pending, ops, progress).await?;
                }
            }
        }
        self.write_pending(&running_marker, &mut pending, progress).await?;

        let AttemptFindings { compared, warnings, oversized, records_to_import, disputed } = findings;
        self.oversized_entities = oversized;
        self.publish_oversized_entities();
        if !disputed.is_empty() {
            self.flush().await?;
            return Err(SyncFailure::Stop(refuse_disputed(&disputed)));
        }
        if records_to_import.is_empty() {
            self.mark_synced(image, is_repair, progress).await?;
        }
        self.flush().await?;
        progress.report.compared = compared;
        progress.report.warnings = warnings;
        progress.report.ahead = records_to_import;
        Ok(())
    }

    /// The ops that make the `actual` znodes of an entity equal to the image; `None` if they must stay as they are for now.
    fn plan_entity(
        &mut self,
        entity: &ProjectedEntity,
        actual: &BTreeMap<String, Znode>,
        inputs: &AttemptInputs<'_>,
        findings: &mut AttemptFindings,
        report: &mut SyncReport,
    ) -> Result<Option<Vec<PlannedOp>>> {
        let AttemptInputs { image, base, projector, import, imports_settings } = *inputs;
        if imports_settings {
            let records = diff_since_copy(projector, entity, actual, image, import, &mut findings.warnings);
            if !records.is_empty() {
                tracing::warn!(%entity, "settings changed in ZooKeeper after they were copied; adding the change to the metadata log");
                findings.records_to_import.extend(records);
                return Ok(None);
            }
        }

        let plan = plan_sync(projector, entity, actual);
        let newer = self.newer_partitions(entity, &plan, actual, image, base)?;
        for partition in &newer.disputed {
            tracing::warn!(
                "{partition} may have had two leaders: going on can truncate the messages of one, and its replicas may differ \
                 until they are copied again (docs/design/claim.md)"
            );
        }
        if !newer.disputed.is_empty() && !self.options.accepts_loss {
            findings.disputed.extend(newer.disputed);
            return Ok(None);
        }
        if !newer.records.is_empty() {
            tracing::warn!(%entity, "another controller changed a topic in ZooKeeper; adding the change to the metadata log");
            findings.records_to_import.extend(newer.records);
            return Ok(None);
        }

        findings.compared += plan.compared;
        findings.warnings.extend(plan.warnings);
        report.unrepresentable.extend(plan.unrepresentable);
        if plan.ops.iter().any(|planned| self.is_oversize(planned)) {
            report.unrepresentable.push(self.too_large(entity));
            findings.oversized.insert(entity.clone());
            return Ok(None);
        }

        if *entity == ProjectedEntity::ProducerIds {
            self.producer_ids_version = match actual.get(path::PRODUCER_IDS) {
                Some(block) => Some(block.version),
                // A missing block is created, and then has this version.
                None => Some(ZkVersion(0)),
            };
        }
        if let Some(next_producer_id) = plan.next_producer_id {
            tracing::warn!(%next_producer_id, "more producer ids were handed out through ZooKeeper than the log knew of: continuing from there");
            let record = ProducerIdsRecord { next_producer_id, ..Default::default() };
            findings.records_to_import.push(VersionedRecord::new(record, 0));
        }

        report.written += plan.written;
        report.deleted += plan.deleted;
        Ok(Some(plan.ops))
    }

    /// Writes a marker that says that a sync is running, so that the next leader syncs too if this one dies. Returns
    /// that marker, and whether the log is still a fresh copy of ZooKeeper, in which case any difference comes from
    /// other writers.
    async fn mark_syncing(
        &mut self,
        notify: bool,
        progress: &mut SyncProgress,
    ) -> std::result::Result<(MigrationMarker, bool), SyncFailure> {
        self.follow_up = ClaimFollowUp::FullSync;
        let position = self.window.confirmed().marker.position;
        let is_copy_current = self.chain().is_some_and(|chain| chain.sync == SyncState::Copied)
            && (!self.is_to_be_copied || self.options.loaded.load(Ordering::Relaxed));
        let sync_state = if is_copy_current { SyncState::Copied } else { self.owed_sync_state() };
        let running_marker = self.marker(sync_state, position, None, 0, notify);
        self.write_multi(running_marker.clone(), Vec::new(), progress).await?;
        Ok((running_marker, is_copy_current))
    }

    /// Writes the marker of a finished sync. If the sync repaired a restored ZooKeeper, the `restored` flag is cleared.
    async fn mark_synced(
        &mut self,
        image: &MetadataImage,
        is_repair: bool,
        progress: &mut SyncProgress,
    ) -> std::result::Result<(), SyncFailure> {
        let mut done = self.marker(self.sync_state(), image.position(), None, 0, false);
        if let Some(chain) = done.chain.as_mut() {
            chain.restored &= !is_repair;
        }
        // Unless the log has a reserved range, it hands out the producer ids that follow ZooKeeper's block. So the sync
        // must fail if another block was written since it read that one.
        let mut checks = Vec::new();
        if let Some(version) = self.producer_ids_version
            && ReservedRange::containing(image.producer_id()).is_none()
        {
            checks.push(ZkOp::check(path::PRODUCER_IDS, version));
        }
        self.write_multi(done, checks, progress).await
    }

    /// The partitions that the log must take over from ZooKeeper before the entity's `plan` may be carried out, and
    /// those that are disputed.
    fn newer_partitions(
        &self,
        entity: &ProjectedEntity,
        plan: &SyncPlan,
        actual: &BTreeMap<String, Znode>,
        image: &MetadataImage,
        base: &MetadataImage,
    ) -> Result<NewerPartitions> {
        let overrules = self.options.overrules;
        let ProjectedEntity::Topic(name) = entity else { return Ok(NewerPartitions::default()) };
        let is_changed = || !plan.ops.is_empty() || has_new_leader_epochs(name, image, base);
        if !(plan.has_newer_state || overrules && is_changed()) {
            return Ok(NewerPartitions::default());
        }

        let scope = if overrules {
            ImportScope::Overruling { is_restored: self.is_restored(), base, settled: &self.settled_partitions }
        } else {
            ImportScope::HigherLeaderEpochs
        };
        let spare_id = derived_topic_id(&format!("{} at {}", self.claimant.quorum.cluster_id, image.position()), name);
        let context = self.import_context(image);
        match compare_topic(name, actual, image, &context, scope, spare_id) {
            Ok(newer) => Ok(newer),
            // The plan leaves the newer state alone, warns of it, and repairs the rest, so the next sync can import it.
            Err(_) if !overrules => Ok(NewerPartitions::default()),
            Err(error) => Err(Error::not_applied(
                ErrorKind::Invalid,
                format!("the leaders that {entity} has in ZooKeeper can't be taken over: {error}"),
            )),
        }
    }

    /// Retries after a failed read if the connection or the session was lost, and stops otherwise.
    fn retry_or_stop(&self, error: Error) -> SyncFailure {
        match self.classify_read_failure(&error) {
            Some(failure) => SyncFailure::Retry(failure),
            None => SyncFailure::Stop(error),
        }
    }

    /// Refuses a sync that would delete most of ZooKeeper, because that is more often a wrong data directory than
    /// intended.
    async fn check_deletions(&mut self, reader: &BulkReader, image: &MetadataImage) -> Result<()> {
        let being_deleted: BTreeSet<String> = reader.children(path::PENDING_DELETIONS).await?.into_iter().collect();
        let mut names = reader.children(path::TOPICS).await?;
        names.retain(|name| !being_deleted.contains(name));

        let mut deletions = Vec::new();
        for chunk in names.chunks(crate::read::READS_PER_REQUEST) {
            let paths = chunk.iter().map(|name| path::topic(name)).collect();
            for (name, znode) in chunk.iter().zip(reader.nodes(paths).await?) {
                let id =
                    znode.and_then(|znode| TopicZnode::decode(znode.content()?).ok()).and_then(|topic| topic.topic_id);
                let id_in_log = image.topics().id(name);
                if id_in_log.is_none() || id.is_some_and(|id| Some(id) != id_in_log) {
                    deletions.push(name.clone());
                }
            }
        }

        let share = deletions.len() as f64 / names.len().max(1) as f64;
        // Deleting all topics is never intended, however few there are.
        let many = deletions.len() > DELETIONS_ALWAYS_ALLOWED || deletions.len() == names.len();
        if many && share > self.options.deletions_share_max {
            let some = deletions.iter().take(5).cloned().collect::<Vec<_>>().join(", ");
            return Err(Error::not_applied(
                ErrorKind::Invalid,
                format!(
                    "a full sync would delete {} of {} topics in ZooKeeper ({some}, ...), more than the limit of {:.0} %; \
                     nothing was deleted. Check that this is the right data directory, or raise the limit",
                    deletions.len(),
                    names.len(),
                    self.options.deletions_share_max * 100.0
                ),
            ));
        }
        Ok(())
    }

    /// Adds ops to the pending multi, and sends it whenever it is full.
    async fn write(
        &mut self,
        marker: &MigrationMarker,
        pending: &mut PendingOps,
        ops: Vec<PlannedOp>,
        progress: &mut SyncProgress,
    ) -> std::result::Result<(), SyncFailure> {
        let room = self.op_bytes_per_multi();
        let chroot = self.window.session().chroot().len();
        for planned in ops {
            let mut op = zk_op(&planned.op);
            self.expect_producer_ids(std::slice::from_mut(&mut op));
            let size = op.wire_size(chroot);
            if pending.ops.len() >= OPS_PER_MULTI_MAX || pending.bytes + size > room {
                self.write_pending(marker, pending, progress).await?;
            }
            pending.bytes += size;
            pending.ops.push(op);
        }
        Ok(())
    }

    async fn write_pending(
        &mut self,
        marker: &MigrationMarker,
        pending: &mut PendingOps,
        progress: &mut SyncProgress,
    ) -> std::result::Result<(), SyncFailure> {
        let PendingOps { ops, .. } = std::mem::take(pending);
        if ops.is_empty() { Ok(()) } else { self.write_multi(marker.clone(), ops, progress).await }
    }

    async fn write_multi(
        &mut self,
        marker: MigrationMarker,
        ops: Vec<ZkOp>,
        progress: &mut SyncProgress,
    ) -> std::result::Result<(), SyncFailure> {
        while !self.window.has_room() {
            self.wait_for_answer().await?;
        }
        progress.wrote = true;
        self.window.issue(marker, ops, MultiContent { indices: Vec::new(), last: false });
        Ok(())
    }

    async fn wait_for_answer(&mut self) -> std::result::Result<(), SyncFailure> {
        self.window.wait_for_answer().await.map_err(SyncFailure::Retry)?;
        self.connection_losses = 0;
        Ok(())
    }

    /// Waits for the answers to all multis in flight.
    async fn flush(&mut self) -> std::result::Result<(), SyncFailure> {
        while !self.window.is_empty() {
            self.wait_for_answer().await?;
        }
        Ok(())
    }

    /// Recovers from a failure in the middle of a sync. It doesn't matter how much was applied, because the next
    /// attempt compares again. Only the marker's version must be known.
    async fn settle_sync(&mut self, failure: MultiFailure) {
        match failure {
            MultiFailure::ForeignWrite { .. } => {
                self.note_foreign_write();
                drop(self.window.drain().await);
            }
            MultiFailure::Unknown(error) if error.cause() == Some(UnknownCause::ConnectionLost) => {
                drop(self.window.drain().await);
                self.connection_losses += 1;
                self.pause_after_losses().await;
                self.reclaim().await;
            }
            failure => self.settle(failure).await,
        }
    }
}

/// The znodes of each entity in ZooKeeper.
type ZnodesByEntity = BTreeMap<ProjectedEntity, BTreeMap<String, Znode>>;

/// Reads the znodes of entities, a few chunks ahead of the one that is being planned.
struct ChunkPrefetcher {
    reader: BulkReader,
    left: std::vec::IntoIter<ProjectedEntity>,
    reading: FuturesOrdered<BoxFuture<'static, (Vec<ProjectedEntity>, Result<ZnodesByEntity>)>>,
}

impl ChunkPrefetcher {
    fn new(reader: &BulkReader, entities: Vec<ProjectedEntity>) -> Self {
        Self { reader: reader.clone(), left: entities.into_iter(), reading: FuturesOrdered::new() }
    }

    async fn read_chunk(&mut self) -> Option<(Vec<ProjectedEntity>, Result<ZnodesByEntity>)> {
        while self.reading.len() < CHUNKS_AHEAD {
            let chunk: Vec<ProjectedEntity> = self.left.by_ref().take(ENTITIES_PER_CHUNK).collect();
            if chunk.is_empty() {
                break;
            }
            let reader = self.reader.clone();
            self.reading.push_back(Box::pin(async move {
                let actual = read_entities(&reader, &chunk).await;
                (chunk, actual)
            }));
        }
        self.reading.next().await
    }
}

/// The entities of one kind that exist in the image or in ZooKeeper, in order.
pub(crate) async fn list_entities(
    reader: &BulkReader,
    projector: &ImageProjector<'_>,
    kind: EntityKind,
) -> Result<Vec<ProjectedEntity>> {
    let mut all: BTreeSet<ProjectedEntity> = projector.entities(kind).collect();
    let parents = kind.parents();
    for (parent, names) in parents.iter().zip(reader.children_of(parents.clone()).await?) {
        let names = names.unwrap_or_default();
        all.extend(names.iter().filter_map(|name| ProjectedEntity::from_path(&format!("{parent}/{name}"))));
    }
    Ok(all.into_iter().collect())
}

/// The znodes of each of the entities in ZooKeeper.
pub(crate) async fn read_entities(reader: &BulkReader, entities: &[ProjectedEntity]) -> Result<ZnodesByEntity> {
    let roots: Vec<String> = entities.iter().flat_map(ProjectedEntity::roots).collect();
    let reads_containers = entities.contains(&ProjectedEntity::Containers);
    // A container is read without what is below it; everything else is a subtree.
    let found = reader.walk(roots, |_| !reads_containers).await?;

    let mut by_entity = ZnodesByEntity::new();
    let by_root: BTreeMap<String, &ProjectedEntity> =
        entities.iter().flat_map(|entity| entity.roots().into_iter().map(move |root| (root, entity))).collect();
    for (path, znode) in found {
        // Znodes that Kafka doesn't know belong to the entity that they are below.
        let mut root = path.as_str();
        let owner = loop {
            if let Some(entity) = by_root.get(root) {
                break Some(*entity);
            }
            match root.rsplit_once('/') {
                Some((parent, _)) if !parent.is_empty() => root = parent,
                _ => break None,
            }
        };
        if let Some(entity) = owner {
            by_entity.entry(entity.clone()).or_default().insert(path, znode);
        }
    }
    Ok(by_entity)
}
