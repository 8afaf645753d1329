//! Topics, partitions and their states.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use imbl::ordmap::DiffItem;
use metadata_core::id::{PartitionId, TopicId, ZkControllerEpoch};
use metadata_core::image::{ConfigResource, MetadataImage, PartitionRegistration};
use metadata_core::store::UnrepresentableEntity;

use super::planner::{OpPlanner, unrepresentable_entity};
use super::{ExpectedZnode, ProjectedEntity, ProjectionContext, configs};
use crate::znode::name::path_component_error;
use crate::znode::partition::PartitionState;
use crate::znode::path;
use crate::znode::topic::{self, AssignmentRef};

/// Why a topic can't be stored, if its name can't be part of a path. Kafka doesn't allow such names.
pub(super) fn unrepresentable_topic(name: &str) -> Option<UnrepresentableEntity> {
    path_component_error(name)
        .map(|reason| unrepresentable_entity(format!("topic {name:?}"), format!("its name is not a znode: {reason}")))
}

fn topic_data(image: &MetadataImage, id: TopicId) -> Bytes {
    let partitions = image.topics().partitions(id).map(|(partition, registration)| {
        let assignment = AssignmentRef {
            replicas: &registration.replicas,
            adding: &registration.adding_replicas,
            removing: &registration.removing_replicas,
        };
        (partition, assignment)
    });
    let partitions: Vec<_> = partitions.collect();
    topic::encode(Some(id), partitions.into_iter())
}

fn state_data(registration: &PartitionRegistration, controller_epoch: ZkControllerEpoch) -> Bytes {
    PartitionState {
        leader: registration.leader,
        leader_epoch: registration.leader_epoch,
        controller_epoch,
        isr: registration.isr.to_vec(),
        leader_recovery_state: registration.leader_recovery_state,
    }
    .encode()
}

/// Whether two registrations project to the same partition state.
fn same_state(one: &PartitionRegistration, other: &PartitionRegistration) -> bool {
    let same_leadership = one.leader == other.leader && one.leader_epoch == other.leader_epoch;
    same_leadership && one.isr == other.isr && one.leader_recovery_state == other.leader_recovery_state
}

/// Whether two registrations project to the same assignment in the topic's znode.
fn same_assignment(one: &PartitionRegistration, other: &PartitionRegistration) -> bool {
    one.replicas == other.replicas
        && one.adding_replicas == other.adding_replicas
        && one.removing_replicas == other.removing_replicas
}

/// The znodes of a topic under `/brokers/topics`, in the order of a walk.
pub(super) fn nodes(image: &MetadataImage, name: &str, id: TopicId, context: &ProjectionContext) -> Vec<ExpectedZnode> {
    if unrepresentable_topic(name).is_some() {
        return Vec::new();
    }
    let mut nodes = vec![
        ExpectedZnode::with_data(path::topic(name), topic_data(image, id)),
        ExpectedZnode::container(path::partitions(name)),
    ];

    let mut partitions: Vec<(PartitionId, &Arc<PartitionRegistration>)> = image.topics().partitions(id).collect();
    // A walk sorts the numbers as text.
    partitions.sort_by_cached_key(|(partition, _)| partition.to_string());
    for (partition, registration) in partitions {
        nodes.push(ExpectedZnode::container(path::partition(name, partition)));
        nodes.push(ExpectedZnode {
            path: path::partition_state(name, partition).into(),
            data: Some(state_data(registration, context.zk_epoch)),
            partition_epoch: Some(registration.partition_epoch),
        });
    }
    nodes
}

/// The change of one partition of a topic that exists in both images.
enum PartitionDelta<'a> {
    Added(&'a PartitionRegistration),
    Changed { before: &'a PartitionRegistration, after: &'a PartitionRegistration },
    Removed,
}

type PartitionChanges<'a> = Vec<(PartitionId, PartitionDelta<'a>)>;

/// The change of one topic that exists in the later image.
enum TopicChange<'a> {
    Created(&'a str),
    Changed(PartitionChanges<'a>),
}

/// Deletes topics first, by id, then creates and changes topics, by id. If a topic was deleted and created again under
/// the same name, it has another id, so its old znodes are deleted before the new ones are created.
pub(super) fn project(before: &MetadataImage, after: &MetadataImage, planner: &mut OpPlanner<'_>) {
    let mut changes: BTreeMap<TopicId, TopicChange<'_>> = BTreeMap::new();
    for item in before.topics().names().diff(after.topics().names()) {
        let (deleted, created) = match item {
            DiffItem::Remove(id, name) => (Some((*id, name)), None),
            DiffItem::Add(id, name) => (None, Some((*id, name))),
            DiffItem::Update { old: (id, old), new: (_, new) } => (Some((*id, old)), Some((*id, new))),
        };
        if let Some((id, name)) = deleted {
            delete_topic(before, after, id, name, planner);
        }
        if let Some((id, name)) = created {
            changes.insert(id, TopicChange::Created(name));
        }
    }

    for item in before.topics().partition_map().diff(after.topics().partition_map()) {
        let (key, change) = match item {
            DiffItem::Add(key, registration) => (key, PartitionDelta::Added(registration)),
            DiffItem::Remove(key, _) => (key, PartitionDelta::Removed),
            DiffItem::Update { old: (key, before), new: (_, after) } => {
                (key, PartitionDelta::Changed { before, after })
            }
        };
        if after.topics().name(key.topic_id).is_none() {
            continue;
        }
        let topic = changes.entry(key.topic_id).or_insert_with(|| TopicChange::Changed(Vec::new()));
        if let TopicChange::Changed(partitions) = topic {
            partitions.push((key.partition, change));
        }
    }

    for (id, change) in changes {
        match change {
            TopicChange::Created(name) => create_topic(after, id, name, planner),
            TopicChange::Changed(partitions) => change_topic(after, id, &partitions, planner),
        }
    }
}

/// Deletes children first, and the topic's own znode last.
fn delete_topic(
    before: &MetadataImage,
    after: &MetadataImage,
    id: TopicId,
    name: &Arc<str>,
    planner: &mut OpPlanner<'_>,
) {
    if unrepresentable_topic(name).is_none() {
        let entity = ProjectedEntity::Topic(Arc::clone(name));
        for (partition, _) in before.topics().partitions(id) {
            delete_partition(&entity, name, partition, planner);
        }
        planner.delete(&entity, path::partitions(name));
        planner.delete(&entity, path::topic_config(name));
        planner.delete(&entity, path::topic(name));
    }
    if after.topics().id(name).is_none() && after.config(&ConfigResource::topic(Arc::clone(name))).is_some() {
        planner.note_unrepresentable([configs::orphaned_topic_config(name)]);
    }
}

fn delete_partition(entity: &ProjectedEntity, name: &str, partition: PartitionId, planner: &mut OpPlanner<'_>) {
    planner.delete(entity, path::partition_state(name, partition));
    planner.delete(entity, path::partition(name, partition));
}

/// Creates the config before the topic, as Kafka does. So no log is ever created with the wrong config, and clients
/// can't change the configs of a topic that doesn't exist yet.
fn create_topic(after: &MetadataImage, id: TopicId, name: &str, planner: &mut OpPlanner<'_>) {
    if let Some(lost) = unrepresentable_topic(name) {
        planner.note_unrepresentable([lost]);
        return;
    }
    let entity = ProjectedEntity::Topic(name.into());
    configs::create_topic_config(after, name, &entity, planner);
    planner.create(&entity, path::topic(name), Some(topic_data(after, id)));
    planner.create(&entity, path::partitions(name), None);
    for (partition, registration) in after.topics().partitions(id) {
        create_partition(&entity, name, partition, registration, planner);
    }
}

fn create_partition(
    entity: &ProjectedEntity,
    name: &str,
    partition: PartitionId,
    registration: &PartitionRegistration,
    planner: &mut OpPlanner<'_>,
) {
    planner.create(entity, path::partition(name, partition), None);
    create_state(entity, name, partition, registration, planner);
}

/// Creates a partition's state. A new znode has version 0, but its version must be equal to the partition's epoch.
fn create_state(
    entity: &ProjectedEntity,
    name: &str,
    partition: PartitionId,
    registration: &PartitionRegistration,
    planner: &mut OpPlanner<'_>,
) {
    let state_path: Arc<str> = path::partition_state(name, partition).into();
    let data = state_data(registration, planner.context.zk_epoch);
    planner.create(entity, Arc::clone(&state_path), Some(data.clone()));
    planner.pad_version_to_epoch(entity, &state_path, &data, 0, registration.partition_epoch.0);
}

fn change_topic(after: &MetadataImage, id: TopicId, changes: &PartitionChanges<'_>, planner: &mut OpPlanner<'_>) {
    let Some(name) = after.topics().name(id).filter(|name| unrepresentable_topic(name).is_none()) else { return };
    let entity = ProjectedEntity::Topic(Arc::clone(name));
    let reassigned = changes.iter().any(|(_, change)| match change {
        PartitionDelta::Added(_) | PartitionDelta::Removed => true,
        PartitionDelta::Changed { before, after } => !same_assignment(before, after),
    });
    if reassigned {
        planner.set(&entity, path::topic(name), Some(topic_data(after, id)));
    }

    for (partition, change) in changes {
        match change {
            PartitionDelta::Added(registration) => create_partition(&entity, name, *partition, registration, planner),
            PartitionDelta::Changed { before, after } => {
                change_partition(&entity, name, *partition, before, after, planner);
            }
            PartitionDelta::Removed => delete_partition(&entity, name, *partition, planner),
        }
    }
}

/// Plans one `setData` for each step of the partition's epoch, so that the znode's version stays equal to that epoch.
/// Kafka's migration merges several changes into one write, so after a rollback the brokers that were not restarted
/// ignore the next controller's requests.
fn change_partition(
    entity: &ProjectedEntity,
    name: &str,
    partition: PartitionId,
    before: &PartitionRegistration,
    after: &PartitionRegistration,
    planner: &mut OpPlanner<'_>,
) {
    let state_path: Arc<str> = path::partition_state(name, partition).into();
    let from = before.partition_epoch.0;
    let to = after.partition_epoch.0;
    if to > from {
        let data = state_data(after, planner.context.zk_epoch);
        let reached = planner.pad_version_to_epoch(entity, &state_path, &data, from, to);
        // If the gap was too wide to pad, nothing was written, so the new state is set once.
        if reached != to {
            planner.set(entity, state_path, Some(data));
        }
    } else if to < from || !same_state(before, after) {
        // The epoch went down, or the state changed within one epoch. A change record never causes that, but a
        // partition that was recorded again under the same topic id may.
        planner.delete(entity, state_path);
        create_state(entity, name, partition, after, planner);
    }
}
