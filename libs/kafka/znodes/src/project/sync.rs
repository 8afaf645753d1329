//! Plans the operations that make existing znodes equal to the projection, one entity at a time.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use metadata_core::id::{PartitionEpoch, ProducerId};
use metadata_core::store::UnrepresentableEntity;

use super::planner::{OpPlanner, unrepresentable_entity};
use super::{ExpectedZnode, ImageProjector, PlannedOp, ProjectedEntity, SettingsAuthority};
use crate::compare::{CompareContext, ZnodeComparison, compare_by_meaning, is_empty_equivalent};
use crate::znode::Znode;
use crate::znode::partition::PartitionState;
use crate::znode::path::{self, ZnodeKind, walk_order};
use crate::znode::topic::TopicZnode;

/// The plan for one entity.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SyncPlan {
    /// The operations, deletions first.
    pub ops: Vec<PlannedOp>,
    /// How many znodes were compared.
    pub compared: u64,
    /// How many znodes are created or set.
    pub written: u64,
    /// How many znodes are deleted.
    pub deleted: u64,
    /// The next producer id according to ZooKeeper, if it is above the image's.
    pub next_producer_id: Option<ProducerId>,
    /// Whether a partition's state has a higher leader epoch than the image. It stays as it is.
    pub has_newer_state: bool,
    /// The entities whose znodes differ from the image, but are left unchanged, each with the reason.
    pub unrepresentable: Vec<UnrepresentableEntity>,
    /// What an operator must know before going back to ZooKeeper, one sentence each.
    pub warnings: Vec<String>,
}

/// Plans the operations that make an entity's znodes equal to the image. `actual` contains every znode at and below the
/// entity's [roots](ProjectedEntity::roots), by path; for [`ProjectedEntity::Containers`] only the roots that exist.
///
/// Only znodes whose meaning differs are written, so a second plan on the result is empty. If a topic has another id, it
/// is deleted completely and created again. A partition's state is written only if its meaning differs, and then as
/// often as it takes to raise its version to the partition's epoch; a version above the epoch can't be repaired and is
/// reported. Znodes that Kafka doesn't know are kept, and their parents are emptied instead of deleted; but a topic is
/// deleted with everything below it, as Kafka does.
///
/// Four things are never overwritten:
///
/// - a partition's state with a higher leader epoch, because brokers follow that leader and ignore lower epochs;
/// - a config with passwords if there is no secret ([`ImageProjector`] reports that), because writing it would destroy
///   values that brokers need at startup;
/// - a config with passwords that the secret doesn't decrypt, for the same reason;
/// - a producer id block above the image's, because with a lower one ids would be handed out twice.
pub fn plan_sync(
    projector: &ImageProjector<'_>,
    entity: &ProjectedEntity,
    actual: &BTreeMap<String, Znode>,
) -> SyncPlan {
    if projector.withholding_reason(entity).is_some() {
        return SyncPlan { compared: actual.len() as u64, ..SyncPlan::default() };
    }

    let mut expected = projector.expected(entity);
    let mut actual = Cow::Borrowed(actual);
    if must_skip_topic_config(projector, entity, &expected, &actual) {
        expected.retain(|node| !is_topic_config(&node.path));
        actual.to_mut().retain(|path, _| !is_topic_config(path));
    }
    if let Some(request) = request_to_delete(entity, &expected, &actual) {
        actual.to_mut().remove(&request);
    }
    let actual = &*actual;

    let mut sync = EntitySync {
        entity,
        context: projector.context().into(),
        planner: OpPlanner::new(projector.context()),
        plan: SyncPlan { compared: actual.len() as u64, ..SyncPlan::default() },
    };
    let surplus = sync.find_surplus(&expected, actual);
    sync.delete(&surplus, &expected, actual);
    for node in &expected {
        match actual.get(&*node.path) {
            Some(found) if !surplus.contains(&*node.path) => sync.repair(node, found),
            _ => sync.create(node),
        }
    }

    let plan = sync.planner.finish();
    SyncPlan { ops: plan.ops, unrepresentable: plan.unrepresentable, warnings: plan.warnings, ..sync.plan }
}

/// The path of an old tool's request to delete this topic, if there is one although the log still has the topic. The
/// sync must not delete that znode, because the write chain renames it afterwards, so that it is reported
/// (`ToolRequest` in `store-zk`).
fn request_to_delete(
    entity: &ProjectedEntity,
    expected: &[ExpectedZnode],
    actual: &BTreeMap<String, Znode>,
) -> Option<String> {
    let ProjectedEntity::Topic(name) = entity else { return None };
    let request = path::pending_deletion(name);
    if !actual.contains_key(&request) || expected.is_empty() || is_another_topic(expected, actual) {
        return None;
    }
    Some(request)
}

/// Whether ZooKeeper has a topic with the expected name, but with another id.
fn is_another_topic(expected: &[ExpectedZnode], actual: &BTreeMap<String, Znode>) -> bool {
    expected.iter().any(|node| has_other_topic_id(node, actual.get(&*node.path)))
}

fn is_topic_config(path: &str) -> bool {
    matches!(ZnodeKind::of(path), ZnodeKind::TopicConfig(_))
}

/// Whether the sync must leave a topic's config znode alone. That applies only while ZooKeeper decides the settings,
/// and only in two cases:
///
/// - The log and ZooKeeper have the same topic, and ZooKeeper has a config for it.
/// - Neither has the topic. A broker may be about to create it, and writes the config first.
fn must_skip_topic_config(
    projector: &ImageProjector<'_>,
    entity: &ProjectedEntity,
    expected: &[ExpectedZnode],
    actual: &BTreeMap<String, Znode>,
) -> bool {
    let ProjectedEntity::Topic(name) = entity else { return false };
    let exists_in_zookeeper = |path: String| actual.contains_key(&path);
    let has_other_id = is_another_topic(expected, actual);
    let is_in_log = !expected.is_empty();
    let config_must_stay = if exists_in_zookeeper(path::topic(name)) {
        is_in_log && exists_in_zookeeper(path::topic_config(name)) && !has_other_id
    } else {
        !is_in_log
    };
    projector.context().settings == SettingsAuthority::InZooKeeper && config_must_stay
}

/// The state of [`plan_sync`] while it plans one entity.
struct EntitySync<'p> {
    entity: &'p ProjectedEntity,
    context: CompareContext,
    planner: OpPlanner<'p>,
    plan: SyncPlan,
}

impl EntitySync<'_> {
    /// The paths that must be deleted: the entity's znodes that are not expected, with everything below them, and all
    /// znodes of a topic that has another id. Except in a topic, unknown znodes and their ancestors are kept, because
    /// the import never read them.
    fn find_surplus<'a>(
        &mut self,
        expected: &[ExpectedZnode],
        actual: &'a BTreeMap<String, Znode>,
    ) -> BTreeSet<&'a str> {
        let expected_paths: BTreeSet<&str> = expected.iter().map(|node| &*node.path).collect();
        let has_other_id = is_another_topic(expected, actual);
        let mut surplus: BTreeSet<&str> = BTreeSet::new();
        let mut sorted: Vec<&str> = actual.keys().map(String::as_str).collect();
        sorted.sort_by(|one, other| walk_order(one, other));
        // Parents come before children, so one pass finds everything that must be deleted with its parent.
        for path in sorted {
            let parent = path.rsplit_once('/').map_or("", |(parent, _)| parent);
            let belongs_to_entity = ProjectedEntity::from_path(path).as_ref() == Some(self.entity);
            let is_unexpected = belongs_to_entity && !expected_paths.contains(path);
            if surplus.contains(parent) || has_other_id || is_unexpected {
                surplus.insert(path);
            }
        }
        if !matches!(self.entity, ProjectedEntity::Topic(_)) {
            self.keep_unknown_znodes(&mut surplus, actual);
        }
        surplus
    }

    /// Keeps znodes that Kafka doesn't know. Their parents are kept too, and emptied.
    fn keep_unknown_znodes(&mut self, surplus: &mut BTreeSet<&str>, actual: &BTreeMap<String, Znode>) {
        let unknown: Vec<&str> =
            surplus.iter().copied().filter(|path| ProjectedEntity::from_path(path).is_none()).collect();
        for path in unknown {
            surplus.remove(path);
            self.planner.warn(format!("{path} is not one of Kafka's znodes, so it is kept"));
            for ancestor in path.match_indices('/').filter_map(|(end, _)| path.get(..end)) {
                let was_surplus = surplus.remove(ancestor);
                let has_content = |znode: &Znode| !is_empty_equivalent(&ZnodeKind::of(ancestor), znode.content());
                if was_surplus && actual.get(ancestor).is_some_and(has_content) {
                    self.plan.written += 1;
                    self.planner.set(self.entity, ancestor, None);
                    self.planner.notify(self.entity, ancestor);
                }
            }
        }
    }

    /// Deletes children before parents.
    fn delete(&mut self, surplus: &BTreeSet<&str>, expected: &[ExpectedZnode], actual: &BTreeMap<String, Znode>) {
        let expected_paths: BTreeSet<&str> = expected.iter().map(|node| &*node.path).collect();
        let mut sorted: Vec<&str> = surplus.iter().copied().collect();
        sorted.sort_by(|one, other| walk_order(other, one));
        for path in sorted {
            self.planner.delete(self.entity, path);
            self.plan.deleted += 1;
            // No notification is needed for a config that is deleted with its topic, nor for a znode that is created
            // again at once.
            let kind = ZnodeKind::of(path);
            let needs_notification = !expected_paths.contains(path) && !matches!(kind, ZnodeKind::TopicConfig(_));
            let was_empty = |znode: &Znode| is_empty_equivalent(&kind, znode.content());
            if needs_notification && !actual.get(path).is_some_and(was_empty) {
                self.planner.notify(self.entity, path);
            }
        }
    }

    fn create(&mut self, node: &ExpectedZnode) {
        self.planner.create(self.entity, Arc::clone(&node.path), node.data.clone());
        self.plan.written += 1;
        if let Some(PartitionEpoch(epoch)) = node.partition_epoch
            && let Some(data) = &node.data
        {
            self.planner.pad_version_to_epoch(self.entity, &node.path, data, 0, epoch);
        }
        if !is_empty_equivalent(&ZnodeKind::of(&node.path), node.data.as_deref()) {
            self.planner.notify(self.entity, &node.path);
        }
    }

    fn repair(&mut self, node: &ExpectedZnode, found: &Znode) {
        match compare_by_meaning(&ZnodeKind::of(&node.path), node, found, &self.context) {
            ZnodeComparison::Same { .. } => {}
            ZnodeComparison::VersionAhead { version, epoch } => self.warn_ahead(node, version, epoch),
            ZnodeComparison::VersionBehind { version, epoch } => {
                if let Some(data) = &node.data {
                    let ops_before = self.planner.len();
                    self.planner.pad_version_to_epoch(self.entity, &node.path, data, version, epoch);
                    // If the gap is too wide, nothing is written.
                    if self.planner.len() > ops_before {
                        self.plan.written += 1;
                    }
                }
            }
            ZnodeComparison::Undecryptable(reason) => {
                let reason = format!("{}: {reason}; it stays as it is in ZooKeeper", node.path);
                self.planner.note_unrepresentable([unrepresentable_entity(self.entity.to_string(), reason)]);
            }
            // The block stays, and the log has to continue from there.
            ZnodeComparison::ProducerIdsAhead { found, .. } => self.plan.next_producer_id = Some(found),
            // There is nothing to write, and the meaning of the present data is unknown.
            ZnodeComparison::Malformed(reason) if node.data.is_none() => {
                self.planner.warn(format!("{}: {reason}; it stays as it is", node.path));
            }
            ZnodeComparison::Different if has_higher_leader_epoch(node, found) => {
                self.plan.has_newer_state = true;
                self.planner.warn(format!("{} has a higher leader epoch than the log; it stays as it is", node.path));
            }
            ZnodeComparison::Different | ZnodeComparison::Malformed(_) => {
                self.plan.written += 1;
                self.planner.set(self.entity, Arc::clone(&node.path), node.data.clone());
                if let Some(PartitionEpoch(epoch)) = node.partition_epoch
                    && let Some(data) = &node.data
                {
                    self.pad_after_set(node, data, found.version.next().0, epoch);
                }
                self.planner.notify(self.entity, &node.path);
            }
        }
    }

    fn pad_after_set(&mut self, node: &ExpectedZnode, data: &Bytes, version: i32, epoch: i32) {
        if version > epoch {
            self.warn_ahead(node, version, epoch);
        } else {
            self.planner.pad_version_to_epoch(self.entity, &node.path, data, version, epoch);
        }
    }

    fn warn_ahead(&mut self, node: &ExpectedZnode, version: i32, epoch: i32) {
        self.planner.warn(format!(
            "{} has version {version}, above its partition epoch {epoch}: restart the brokers of this partition after a \
             rollback",
            node.path
        ));
    }
}

fn has_higher_leader_epoch(node: &ExpectedZnode, found: &Znode) -> bool {
    let leader_epoch = |data: Option<&[u8]>| Some(PartitionState::decode(data?).ok()?.leader_epoch);
    node.partition_epoch.is_some() && leader_epoch(found.content()) > leader_epoch(node.data.as_deref())
}

/// Whether a topic with another id exists where one is expected. A malformed one is repaired in place.
fn has_other_topic_id(node: &ExpectedZnode, found: Option<&Znode>) -> bool {
    let Some(found) = found else { return false };
    if !matches!(ZnodeKind::of(&node.path), ZnodeKind::Topic(_)) {
        return false;
    }
    let id = |data: Option<&[u8]>| TopicZnode::decode(data?).ok()?.topic_id;
    match (id(node.data.as_deref()), id(found.content())) {
        (Some(expected), Some(found)) => expected != found,
        _ => false,
    }
}
