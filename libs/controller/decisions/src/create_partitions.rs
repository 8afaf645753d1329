//! Adds partitions to topics (`ReplicationControlManager.createPartitions`).

use kafka_common::{ApiError, KafkaError};
use metadata_core::hooks::{PlacementRequest, UsableBroker};
use metadata_core::id::{NodeId, PartitionId};
use metadata_core::record::MetadataRecord;

use super::ControllerResult;
use super::assignment::{self, ManualAssignment};
use super::create_topics::new_partition;
use super::elections::ClusterFitness;
use super::mutation_quota::MutationCharge;
use super::review::{self, DecisionReview};

/// A request to add partitions to a topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewPartitions {
    /// The topic's name.
    pub name: String,
    /// The new number of partitions.
    pub total: i32,
    /// The replicas of each new partition, in order, if they are assigned by hand.
    pub assignments: Option<Vec<Vec<NodeId>>>,
}

/// The result for each topic, in the order of the request.
pub type NewPartitionsResults = Vec<Result<(), ApiError>>;

/// Decides about all topics of a request. A refused one does not affect the others.
pub fn create_partitions(
    fitness: &ClusterFitness<'_>,
    wanted: &[NewPartitions],
    charge: MutationCharge<'_>,
    review: &dyn DecisionReview,
) -> ControllerResult<NewPartitionsResults> {
    let brokers = UsableBroker::list(fitness.image);
    super::decide_each(
        wanted,
        |request| request.name.clone(),
        |request| Ok((add_partitions(fitness, &brokers, request, charge, review)?, ())),
    )
}

fn add_partitions(
    fitness: &ClusterFitness<'_>,
    brokers: &[UsableBroker],
    request: &NewPartitions,
    charge: MutationCharge<'_>,
    review: &dyn DecisionReview,
) -> Result<Vec<MetadataRecord>, ApiError> {
    let image = fitness.image;
    let name = &request.name;
    let refuse = |error, why: String| Err(ApiError::new(error, why));
    let Some(topic_id) = image.topics().id(name) else {
        return refuse(KafkaError::UnknownTopicOrPartition, format!("there is no topic {name:?}"));
    };

    // Partition numbers should have no gaps. If they do, continue after the highest one.
    let next = image.topics().partitions(topic_id).map(|(id, _)| id.0.saturating_add(1)).max().unwrap_or(0);
    let first = image.topics().partitions(topic_id).next();
    let replication_factor = first.map_or(1, |(_, first)| first.replicas.len());
    if request.total <= next {
        let why = format!(
            "topic {name} has {next} partitions, which can't be changed to {}: the number can only grow",
            request.total
        );
        return refuse(KafkaError::InvalidPartitions, why);
    }

    let added_count = usize::try_from(request.total - next).unwrap_or(usize::MAX);
    super::check_record_count(added_count)?;
    let replicas = match &request.assignments {
        Some(assigned) if assigned.len() != added_count => {
            let why = format!(
                "{added_count} partitions are to be added to topic {name}, but {} are assigned",
                assigned.len()
            );
            return refuse(KafkaError::InvalidReplicaAssignment, why);
        }
        Some(assigned) => {
            let numbered = (next..).map(PartitionId).zip(assigned);
            let assignments: Vec<_> = numbered
                .map(|(partition, replicas)| ManualAssignment { partition, replicas: replicas.clone() })
                .collect();
            assignment::check_consecutive(image, &assignments, next, Some(replication_factor))?
        }
        None => {
            let first = usize::try_from(next).unwrap_or_default();
            let topic = PlacementRequest::new(name, topic_id, first..first + added_count, replication_factor);
            review::place(review, &topic, brokers)?
        }
    };

    let numbered = (next..).map(PartitionId).zip(replicas);
    let records = numbered.map(|(partition, replicas)| new_partition(fitness, topic_id, partition, replicas));
    let records = records.collect::<Result<Vec<_>, _>>()?;
    review.admit(&records)?;
    charge(added_count)?;
    Ok(records)
}

#[cfg(test)]
mod tests;
