//! Moves partitions to other brokers (KIP-455, `ReplicationControlManager.alterPartitionReassignments`).
//!
//! A partition has its old and its new replicas until all target replicas are in sync; the change of the ISR that
//! completes this also removes the others (`PartitionChangeBuilder`). If all are in sync already, there is nothing to wait
//! for.

use std::collections::BTreeMap;

use kafka_common::{ApiError, KafkaError};
use metadata_core::id::NodeId;
use metadata_core::image::{PartitionRegistration, TopicPartition};
use metadata_core::record::{MetadataRecord, PartitionChangeRecord};

use super::ControllerResult;
use super::assignment::check;
use super::elections::{ClusterFitness, allows_unclean, raises_epoch_for_old_brokers};
use super::partition::{ElectionScope, PartitionChangeBuilder};
use super::review::DecisionReview;

/// The requested reassignment of a partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartitionReassignment {
    /// The topic's name.
    pub topic: String,
    /// The partition's number.
    pub partition: metadata_core::id::PartitionId,
    /// The target replicas, the preferred leader first; `None` to cancel the reassignment in progress.
    pub target: Option<Vec<NodeId>>,
}

/// The result for each partition, in the order of the request.
pub type ReassignmentResults = Vec<Result<(), ApiError>>;

/// Decides about all partitions of a request. A refused one does not affect the others. `unclean` is the controller's
/// own setting for leaders that are not in sync.
pub fn reassign(
    fitness: &ClusterFitness<'_>,
    wanted: &[PartitionReassignment],
    unclean: bool,
    review: &dyn DecisionReview,
) -> ControllerResult<ReassignmentResults> {
    // If a partition is listed twice, the second change applies to the result of the first.
    let mut changed: BTreeMap<TopicPartition, PartitionRegistration> = BTreeMap::new();
    let mut decided = ControllerResult::answer(Vec::with_capacity(wanted.len()));
    for reassignment in wanted {
        let outcome = reassign_partition(fitness, reassignment, unclean, review, &mut changed, &mut decided.records);
        decided.answer.push(outcome);
    }
    decided
}

/// Begins or cancels one reassignment. If the partition changes, its new state is added to `changed`, and its record to
/// `records`.
fn reassign_partition(
    fitness: &ClusterFitness<'_>,
    wanted: &PartitionReassignment,
    unclean: bool,
    review: &dyn DecisionReview,
    changed: &mut BTreeMap<TopicPartition, PartitionRegistration>,
    records: &mut Vec<MetadataRecord>,
) -> Result<(), ApiError> {
    let (place, in_image) = find_partition(fitness, &wanted.topic, wanted.partition)?;
    let current = changed.get(&place).unwrap_or(in_image);
    let record = match &wanted.target {
        Some(target) => begin_reassignment(fitness, place, current, target)?,
        None => cancel_reassignment(fitness, place, current, unclean)?,
    };
    super::check_record_count(records.len() + 1)?;
    let Some(record) = record else { return Ok(()) };

    let updated = current
        .merge(&record)
        .map_err(|conflict| ApiError::new(KafkaError::UnknownServerError, conflict.to_string()))?;
    let record = record.into();
    review.admit(std::slice::from_ref(&record))?;
    changed.insert(place, updated);
    records.push(record);
    Ok(())
}

/// Finds a partition by the name of its topic.
///
/// # Errors
/// UNKNOWN_TOPIC_OR_PARTITION.
pub(super) fn find_partition<'a>(
    fitness: &ClusterFitness<'a>,
    topic: &str,
    partition: metadata_core::id::PartitionId,
) -> Result<(TopicPartition, &'a PartitionRegistration), ApiError> {
    let topics = fitness.image.topics();
    let unknown = |why: String| ApiError::new(KafkaError::UnknownTopicOrPartition, why);
    let topic_id = topics.id(topic).ok_or_else(|| unknown(format!("there is no topic {topic:?}")))?;
    let known = topics.partition(topic_id, partition);
    let known = known.ok_or_else(|| unknown(format!("topic {topic} has no partition {partition}")))?;
    Ok((TopicPartition { topic_id, partition }, known.as_ref()))
}

fn begin_reassignment(
    fitness: &ClusterFitness<'_>,
    place: TopicPartition,
    current: &PartitionRegistration,
    target: &[NodeId],
) -> Result<Option<PartitionChangeRecord>, ApiError> {
    check(fitness.image, target, None)?;
    let partition_fitness = fitness.of_partition(current);
    let mut change = PartitionChangeBuilder::of(place, current, &partition_fitness);
    change.raise_epoch_for_old_brokers = raises_epoch_for_old_brokers(fitness.image);
    change.removing = current.replicas.iter().copied().filter(|id| !target.contains(id)).collect();
    change.replicas = target.iter().chain(&change.removing).copied().collect();
    // A replica that was being added still counts as new, even if it is no longer wanted: cancelling restores the
    // original replicas.
    let is_added = |id: &NodeId| !current.replicas.contains(id) || current.adding_replicas.contains(id);
    change.adding = change.replicas.iter().copied().filter(is_added).collect();
    Ok(change.build())
}

fn cancel_reassignment(
    fitness: &ClusterFitness<'_>,
    place: TopicPartition,
    current: &PartitionRegistration,
    unclean: bool,
) -> Result<Option<PartitionChangeRecord>, ApiError> {
    if !current.is_being_reassigned() {
        return Err(ApiError::new(KafkaError::NoReassignmentInProgress, "this partition is not being reassigned"));
    }

    let stays = |id: &NodeId| !current.adding_replicas.contains(id);
    let unclean = allows_unclean(fitness.image, place, unclean);
    let partition_fitness = fitness.of_partition(current);
    let mut change = PartitionChangeBuilder::of(place, current, &partition_fitness);
    change.raise_epoch_for_old_brokers = raises_epoch_for_old_brokers(fitness.image);
    change.adding = Vec::new();
    change.removing = Vec::new();
    change.replicas = current.replicas.iter().copied().filter(stays).collect();
    change.isr = current.isr.iter().copied().filter(stays).collect();
    if unclean {
        change.election = ElectionScope::Unclean;
    }

    if change.isr.is_empty() && !unclean {
        let why =
            "none of the original replicas is in sync: cancelling would need an unclean election, which is not allowed";
        return Err(ApiError::new(KafkaError::InvalidReplicaAssignment, why));
    }
    if change.isr.is_empty() {
        // No in-sync replica is left: the first remaining one leads once it is back (`PartitionReassignmentRevert`).
        change.isr = change.replicas.iter().copied().take(1).collect();
    }
    Ok(change.build())
}

#[cfg(test)]
mod tests;
