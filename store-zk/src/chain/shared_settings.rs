//! Imports the settings that brokers in ZooKeeper mode write themselves: `docs/design/two-writers.md`. ZooKeeper
//! decides the order of changes, so this module reads the present settings, and the log follows.
//! [`change`](super::change) handles the other direction.
//!
//! Before a broker acknowledges a change, it announces it to the others with a sequential znode, the change
//! notification. A new topic is announced by its own znode. The stat of a parent shows how many children were ever
//! created, so each pass reads only the new notifications, however many old ones there are. The first pass after a
//! claim compares everything, and so does a pass that can't determine what is new.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use metadata_core::error::{Error, ErrorKind, Result};
use metadata_core::image::MetadataImage;
use metadata_core::leadership::ClaimFollowUp;
use metadata_core::record::VersionedRecord;
use tokio::sync::Notify;
use tokio::task::JoinSet;
use zk_session::{Stat, WatchEvent, ZkSession, watch_children};
use znodes::compare::is_empty_equivalent;
use znodes::import::{ImportProblem, ImportRemedy, ZnodeImporter, derived_topic_id};
use znodes::project::{EntityKind, ImageProjector, ProjectedEntity};
use znodes::znode::acl::PatternType;
use znodes::znode::notification::{decode_acl_change, decode_config_change, decode_extended_acl_change};
use znodes::znode::path::ZnodeKind;
use znodes::znode::{Znode, path};

use super::actor::ChainActor;
use super::difference::is_setting;
use super::held_back::{self, ForeignChange, HeldBackZnode, ZnodesByPath};
use super::sync::{DELETIONS_ALWAYS_ALLOWED, ENTITIES_PER_CHUNK, list_entities, read_entities};
use crate::error::zk_error;
use crate::read::{BulkReader, load_named_topics};

/// Where brokers announce changes, and the prefix of the announcements' names.
const ANNOUNCEMENTS: [(&str, &str); 4] = [
    (path::CONFIG_CHANGES, path::CONFIG_CHANGE_PREFIX),
    (path::ACL_CHANGES, path::ACL_CHANGE_PREFIX),
    (path::EXTENDED_ACL_CHANGES, path::EXTENDED_ACL_CHANGE_PREFIX),
    (path::TOKEN_CHANGES, path::TOKEN_CHANGE_PREFIX),
];

/// What is known about the settings that brokers write too. It only saves work: where something is unknown, everything
/// is compared.
pub(super) struct SharedSettingsState {
    /// Signalled whenever a broker may have written settings.
    noticed: Arc<Notify>,
    /// The tasks that watch for new notifications and topics, and signal `noticed`. They end when this is dropped.
    watching: JoinSet<()>,
    /// How many children were ever created, by parent, as of the last pass; empty while everything must be compared.
    created_child_counts: HashMap<&'static str, i32>,
    /// What brokers have written and the log can't hold, by entity and path.
    held_back: BTreeMap<ProjectedEntity, BTreeMap<String, HeldBackZnode>>,
    /// Entities whose settings the log has kept although ZooKeeper no longer has any.
    missing: BTreeSet<ProjectedEntity>,
}

/// How many children were ever created below a znode, which is the sequence number that ZooKeeper gives to the next
/// one.
///
/// `cversion` is creations plus deletions (`DataNode.copyStat`), and `num_children` is creations minus deletions. So
/// their sum is twice the creations.
fn count_created_children(parent: Option<Stat>) -> i32 {
    let Some(stat) = parent else { return 0 };
    stat.cversion.wrapping_add(stat.num_children) / 2
}

impl SharedSettingsState {
    pub(super) fn watch(session: &Arc<dyn ZkSession>, noticed: Arc<Notify>) -> Self {
        let watching = JoinSet::new();
        let created_child_counts = HashMap::new();
        let mut state =
            Self { noticed, watching, created_child_counts, held_back: BTreeMap::new(), missing: BTreeSet::new() };
        state.restart_watches(session);
        state
    }

    pub(super) fn restart_watches(&mut self, session: &Arc<dyn ZkSession>) {
        self.watching = JoinSet::new();
        for root in ANNOUNCEMENTS.into_iter().map(|(root, _)| root).chain([path::TOPICS]) {
            self.watching.spawn(follow(Arc::clone(session), root, Arc::clone(&self.noticed)));
        }
    }

    pub(super) fn is_missing(&self, entity: &ProjectedEntity) -> bool {
        self.missing.contains(entity)
    }

    /// Replaces the record of what is held back of an entity.
    fn set_held_back(&mut self, entity: &ProjectedEntity, held_back: BTreeMap<String, HeldBackZnode>) {
        if self.held_back.get(entity).unwrap_or(&BTreeMap::new()) != &held_back {
            for problem in held_back.values().flat_map(|held| &held.problems) {
                tracing::warn!(%problem, "the metadata log can't hold a setting that a broker wrote; it stays in ZooKeeper unchanged");
            }
        }
        if held_back.is_empty() {
            self.held_back.remove(entity);
        } else {
            self.held_back.insert(entity.clone(), held_back);
        }
    }

    /// The entities named in the notifications since the last call; `None` if that can't be determined, so that
    /// everything must be compared.
    async fn read_announced(
        &mut self,
        session: &Arc<dyn ZkSession>,
        reader: &BulkReader,
    ) -> Result<Option<BTreeSet<ProjectedEntity>>> {
        let requests = ANNOUNCEMENTS.map(|(root, prefix)| (root, prefix, session.exists(root)));
        let mut unread = Vec::new();
        let mut knows_what_is_new = true;
        for (root, prefix, stat) in requests {
            let created = count_created_children(
                stat.await.map_err(|error| zk_error("read of the change notifications", error))?,
            );
            match self.created_child_counts.insert(root, created).filter(|created_before| *created_before <= created) {
                Some(created_before) => {
                    unread.extend((created_before..created).map(|number| (root, format!("{prefix}{number:010}"))))
                }
                None => knows_what_is_new = false,
            }
        }
        if !knows_what_is_new {
            return Ok(None);
        }

        let found = reader.nodes(unread.iter().map(|(_, path)| path.clone()).collect()).await?;
        let mut announced = BTreeSet::new();
        for ((root, _), znode) in unread.iter().zip(found) {
            // Notifications are deleted after 15 minutes. If one is gone, we can't tell which entity it was about.
            let Some(znode) = znode else { return Ok(None) };
            announced.extend(entity_of(root, &znode));
        }
        Ok(Some(announced))
    }
}

/// The subjects of all notifications that still exist: those of the last quarter of an hour.
async fn read_recently_announced(reader: &BulkReader) -> Result<BTreeSet<ProjectedEntity>> {
    let mut announced = BTreeSet::new();
    for (root, _) in ANNOUNCEMENTS {
        let names = reader.children(root).await?;
        let found = reader.nodes(names.iter().map(|name| format!("{root}/{name}")).collect()).await?;
        announced.extend(found.iter().flatten().filter_map(|znode| entity_of(root, znode)));
    }
    Ok(announced)
}

/// The subject of a notification; `None` if it can't be read.
fn entity_of(root: &str, notification: &Znode) -> Option<ProjectedEntity> {
    let data = notification.content().unwrap_or_default();
    match root {
        path::CONFIG_CHANGES => ProjectedEntity::from_path(&format!("/config/{}", decode_config_change(data).ok()?)),
        path::ACL_CHANGES => {
            let (resource, name) = decode_acl_change(data).ok()?;
            Some(ProjectedEntity::Acl(PatternType::Literal, resource, name.into()))
        }
        path::EXTENDED_ACL_CHANGES => {
            let (pattern, resource, name) = decode_extended_acl_change(data).ok()?;
            Some(ProjectedEntity::Acl(pattern, resource, name.into()))
        }
        _ => Some(ProjectedEntity::Token(std::str::from_utf8(data).ok()?.into())),
    }
}

/// Signals whenever the children of `root` may have changed, for as long as the session lives.
async fn follow(session: Arc<dyn ZkSession>, root: &'static str, noticed: Arc<Notify>) {
    loop {
        // The chain notices by itself that its session is over, and sets new watches.
        let Ok((_, watch)) = watch_children(&session, root).await else { return };
        // Signal only after the new watch is set: otherwise a change between a pass and the next watch would be missed.
        noticed.notify_one();
        if watch.await == WatchEvent::Ended {
            return;
        }
    }
}

/// An entity's settings according to the image.
pub(super) fn expected_settings(projector: &ImageProjector<'_>, entity: &ProjectedEntity) -> ZnodesByPath {
    let znodes = projector.settings(entity).into_iter();
    znodes.map(|znode| (znode.path.to_string(), Znode { data: znode.data, ..Znode::default() })).collect()
}

/// The settings among an entity's znodes.
pub(super) fn only_settings(znodes: &ZnodesByPath) -> ZnodesByPath {
    znodes.iter().filter(|(path, _)| is_setting(path)).map(|(path, znode)| (path.clone(), znode.clone())).collect()
}

/// Whether any of these znodes contains settings.
fn has_any_settings(znodes: &ZnodesByPath) -> bool {
    znodes.iter().any(|(path, znode)| !is_empty_equivalent(&ZnodeKind::of(path), znode.content()))
}

impl ChainActor {
    /// The records that a log at `image` lacks. ZooKeeper must be at that position.
    pub(super) async fn read_missing_records(
        &mut self,
        image: &MetadataImage,
        everything: bool,
    ) -> Result<Vec<VersionedRecord>> {
        loop {
            self.settle_at(image).await?;
            let Some(mut shared) = self.shared_settings.take() else { return Ok(Vec::new()) };
            if everything {
                shared.created_child_counts.clear();
            }
            let result = self.compare_settings(&mut shared, image).await;
            if result.is_err() {
                shared.created_child_counts.clear();
            }
            self.shared_settings = Some(shared);
            self.publish_held_back();
            match result.map_err(|error| (self.classify_read_failure(&error), error)) {
                Ok(records) => return Ok(records),
                Err((Some(failure), _)) => self.settle(failure).await,
                Err((None, error)) => return Err(error),
            }
        }
    }

    /// Waits until everything is settled, and checks that ZooKeeper is at `image`.
    pub(super) async fn settle_at(&mut self, image: &MetadataImage) -> Result<()> {
        self.settle_all().await;
        if self.stopped.is_some() {
            return Err(self.stop_error());
        }
        let at = self.window.confirmed().marker.position;
        if self.follow_up != ClaimFollowUp::Resume || self.partial_batch_state().is_some() || at != image.position() {
            let message = format!("ZooKeeper is at {at}, but its settings were requested at {}", image.position());
            return Err(Error::not_applied(ErrorKind::Conflict, message));
        }
        Ok(())
    }

    /// Compares the announced entities, or all of them, with `image`, and returns the records that the log lacks.
    async fn compare_settings(
        &mut self,
        shared: &mut SharedSettingsState,
        image: &MetadataImage,
    ) -> Result<Vec<VersionedRecord>> {
        let reader = self.reader();
        let context = self.context(true);
        let import = self.import_context(image);
        let session = Arc::clone(self.window.session());
        let projector = ImageProjector::new(image, &context);
        if self.is_restored() {
            // Import no settings after a restore, because even a broker's newest change is based on the outdated
            // content of its znode.
            return self.import_brokers_topics(shared, &session, &reader, image).await;
        }

        let announced = shared.read_announced(&session, &reader).await?;
        let compares_everything = announced.is_none();
        let mut records = self.import_brokers_topics(shared, &session, &reader, image).await?;
        let mut to_compare: Vec<ProjectedEntity> = announced.into_iter().flatten().collect();
        if compares_everything {
            for kind in EntityKind::ALL {
                to_compare.extend(list_entities(&reader, &projector, kind).await?);
            }
        }
        to_compare.retain(|entity| match entity {
            ProjectedEntity::Containers | ProjectedEntity::ProducerIds => false,
            // The configs of a new topic are read together with it.
            ProjectedEntity::Topic(name) => image.topics().id(name).is_some(),
            _ => true,
        });

        // How many entities have settings in the log.
        let mut with_settings = 0;
        // The entities that have lost all of their settings in ZooKeeper.
        let mut gone = Vec::new();
        // Those among them whose settings the log keeps anyway, because ZooKeeper seems to have lost data.
        let mut missing = Vec::new();
        for chunk in to_compare.chunks(ENTITIES_PER_CHUNK) {
            let mut found = read_settings(&reader, chunk).await?;
            for entity in chunk {
                let in_log = expected_settings(&projector, entity);
                let in_zookeeper = found.remove(entity).unwrap_or_default();
                self.options.rechecks.note_read(entity, &in_zookeeper);
                if in_zookeeper.is_empty() && matches!(entity, ProjectedEntity::Topic(_)) {
                    // Brokers never delete this znode while the topic exists, so it was never created, which means that
                    // there are no configs.
                    continue;
                }

                let ForeignChange { records: changes, held_back } =
                    held_back::diff_foreign_change(&in_log, &in_zookeeper, &in_log, image, &import);
                shared.set_held_back(entity, held_back);
                with_settings += usize::from(has_any_settings(&in_log));
                if changes.is_empty() {
                    continue;
                }
                if has_any_settings(&in_log) && !has_any_settings(&in_zookeeper) {
                    // When brokers remove configs, they leave an empty znode.
                    let looks_deliberate = !in_zookeeper.is_empty()
                        || matches!(entity, ProjectedEntity::Acl(..) | ProjectedEntity::Token(_));
                    gone.push((entity.clone(), changes, looks_deliberate));
                    continue;
                }
                tracing::info!(%entity, "a broker changed settings in ZooKeeper; updating the metadata log");
                records.extend(changes);
            }
        }

        if compares_everything {
            if self.hold_back_mass_deletion(with_settings, gone.len()).is_some() {
                // So many are gone that ZooKeeper may have lost data. Trust only the removals that a broker has
                // announced, as it does with every removal that it makes.
                let recently_announced = read_recently_announced(&reader).await?;
                let is_announced = |(entity, _, looks_deliberate): &(ProjectedEntity, _, bool)| {
                    *looks_deliberate && recently_announced.contains(entity)
                };
                (gone, missing) = gone.into_iter().partition(is_announced);
            }
            let mass_deletion = self.hold_back_mass_deletion(with_settings, missing.len());
            shared.set_held_back(
                &ProjectedEntity::Containers,
                mass_deletion.iter().map(|held| ("/".to_owned(), held.clone())).collect(),
            );
            if mass_deletion.is_none() {
                gone.append(&mut missing);
            }
            shared.missing = missing.into_iter().map(|(entity, ..)| entity).collect();
        }

        for (entity, changes, _) in gone {
            tracing::info!(%entity, "a broker removed settings from ZooKeeper; removing them from the metadata log");
            records.extend(changes);
        }
        Ok(records)
    }

    /// Returns a problem to report if too many entities have lost their settings in ZooKeeper, because it is then more
    /// likely that ZooKeeper was emptied, or restored from a backup, than that clients deleted all of them. `settled`
    /// entities have settings in the log, and `gone` of those have none in ZooKeeper.
    fn hold_back_mass_deletion(&self, settled: usize, gone: usize) -> Option<HeldBackZnode> {
        if gone <= DELETIONS_ALWAYS_ALLOWED || gone as f64 <= self.options.deletions_share_max * settled as f64 {
            return None;
        }
        let reason = format!(
            "of {settled} topics, users and others that have configs, quotas or ACLs in the log, {gone} no longer have any here: the log \
             keeps them"
        );
        Some(HeldBackZnode::whole(vec![ImportProblem {
            path: "/".to_owned(),
            reason,
            remedy: ImportRemedy::RestoreSettings,
        }]))
    }

    /// The records of topics that brokers have created. Topics without an id get one, as from a controller in ZooKeeper
    /// mode.
    async fn import_brokers_topics(
        &mut self,
        shared: &mut SharedSettingsState,
        session: &Arc<dyn ZkSession>,
        reader: &BulkReader,
        image: &MetadataImage,
    ) -> Result<Vec<VersionedRecord>> {
        let topics = session.exists(path::TOPICS).await.map_err(|error| zk_error("read of /brokers/topics", error))?;
        let created = count_created_children(topics);

        let is_new = |entity: &ProjectedEntity| matches!(entity, ProjectedEntity::Topic(name) if image.topics().id(name).is_none());
        let mut new_topics: Vec<String> = if shared.created_child_counts.insert(path::TOPICS, created) == Some(created)
        {
            // No topic was created since the last pass. Check only those that were held back, because they may have
            // been repaired.
            let held_back = shared.held_back.keys().filter(|entity| is_new(entity));
            held_back
                .filter_map(
                    |entity| if let ProjectedEntity::Topic(name) = entity { Some(name.to_string()) } else { None },
                )
                .collect()
        } else {
            reader.children(path::TOPICS).await?
        };
        new_topics.retain(|name| image.topics().id(name).is_none());
        if !new_topics.is_empty() {
            let being_deleted = reader.children(path::PENDING_DELETIONS).await?;
            new_topics.retain(|name| !being_deleted.contains(name));
        }
        shared.held_back.retain(|entity, _| !is_new(entity));

        let mut records = Vec::new();
        for name in new_topics {
            // The settings are read before they are imported, so they are no newer than what the log gets.
            let config_path = path::topic_config(&name);
            let config_znode = reader.nodes(vec![config_path.clone()]).await?.pop().flatten();
            let id = derived_topic_id(&format!("{} at {}", self.claimant.quorum.cluster_id, image.position()), &name);
            let import = self.import_context(image);

            // Configs that can't be imported must not hold back the topic, because brokers rename the replicas of a
            // topic that the log lacks to `-stray`.
            let mut importer = ZnodeImporter::new(import.clone())
                .with_known_topic_ids(Arc::new([(name.clone(), id)].into()))
                .with_bad_topic_configs_skipped();
            let mut topic_records = Vec::new();
            load_named_topics(reader, std::slice::from_ref(&name), &mut importer, &mut topic_records).await?;

            let held_back = match importer.finish() {
                Ok(_) => {
                    tracing::info!(
                        topic = name,
                        "a broker created a topic in ZooKeeper; adding it to the metadata log"
                    );
                    records.append(&mut topic_records);
                    config_znode.and_then(|config_znode| {
                        Some((config_path.clone(), HeldBackZnode::of(&config_path, &config_znode, &import)?))
                    })
                }
                Err(error) => Some((path::topic(&name), HeldBackZnode::whole(error.problems))),
            };
            shared.set_held_back(&ProjectedEntity::Topic(name.into()), held_back.into_iter().collect());
        }
        Ok(records)
    }

    /// Publishes in the store what is held back now.
    fn publish_held_back(&self) {
        let Some(shared) = &self.shared_settings else { return };
        let held_back = shared.held_back.values().flat_map(BTreeMap::values);
        *self.options.held_back.lock() = held_back.flat_map(|held| held.problems.iter().cloned()).collect();
    }
}

/// The settings of these entities in ZooKeeper. For topics this excludes the partitions, of which there are many.
pub(super) async fn read_settings(
    reader: &BulkReader,
    entities: &[ProjectedEntity],
) -> Result<BTreeMap<ProjectedEntity, ZnodesByPath>> {
    let (topics, others): (Vec<_>, Vec<_>) =
        entities.iter().cloned().partition(|entity| matches!(entity, ProjectedEntity::Topic(_)));
    let mut found = read_entities(reader, &others).await?;
    for znodes in found.values_mut() {
        znodes.retain(|path, _| is_setting(path));
    }

    let config_paths: Vec<String> = topics
        .iter()
        .filter_map(|entity| match entity {
            ProjectedEntity::Topic(name) => Some(path::topic_config(name)),
            _ => None,
        })
        .collect();
    let configs = reader.nodes(config_paths.clone()).await?;
    for ((entity, path), config) in topics.into_iter().zip(config_paths).zip(configs) {
        found.insert(entity, config.map(|znode| (path, znode)).into_iter().collect());
    }
    Ok(found)
}
