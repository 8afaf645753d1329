//! Changes of the ISR that a leader asks for (`ReplicationControlManager.alterPartition`).
//!
//! After some refusals a leader requests no more changes until it gets the partition's state again. A leader without
//! migration settings accepts that state only with a new leader epoch. So for such a leader these refusals also raise
//! the leader epoch (`Partition.handleAlterPartitionError`):
//!
//! | refusal | when it happens | who stops asking |
//! | --- | --- | --- |
//! | INVALID_UPDATE_VERSION | its last change was written, and the answer was lost | every release |
//! | INELIGIBLE_REPLICA | a restarted broker fetches before it is unfenced | 2.8 to 3.1, which send version 0 |
//! | FENCED_LEADER_EPOCH | it got a new epoch while its request was under way, and has queued the same change again | 2.8, which mistakes the answer for the answer to the queued request, and drops that request |

use std::collections::{BTreeMap, BTreeSet};

use kafka_common::KafkaError;
use metadata_core::id::{BrokerEpoch, LeaderEpoch, NodeId, PartitionEpoch};
use metadata_core::image::{LeaderRecoveryState, MetadataImage, PartitionRegistration, TopicPartition};
use metadata_core::record::PartitionChangeRecord;

use super::ControllerResult;
use super::elections::{ClusterFitness, needs_new_epoch, raises_epoch_for_old_brokers};
use super::partition::{BrokerFitness as _, PartitionChangeBuilder};

/// The change that a leader asks for in one of its partitions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IsrChange {
    /// The leader's epoch, as it knows it.
    pub leader_epoch: LeaderEpoch,
    /// The partition epoch that the change is based on.
    pub partition_epoch: PartitionEpoch,
    /// The new ISR, with the broker epochs that the leader knows; `None` if it does not know one.
    pub isr: Vec<(NodeId, Option<BrokerEpoch>)>,
    /// Whether it has recovered from an unclean election.
    pub recovery: LeaderRecoveryState,
}

/// The new state of the partition, or why it was not changed.
pub(crate) type IsrChangeResult = Result<PartitionRegistration, KafkaError>;

/// The result for every partition of a request, in its order.
pub type IsrChangeResults = Vec<(TopicPartition, IsrChangeResult)>;

/// Decides about all partitions in a leader's AlterPartition request. `version` is the request's version.
///
/// # Errors
/// STALE_BROKER_EPOCH: the broker is not registered with this epoch. NOT_CONTROLLER: in version 0, the leader knows a
/// newer state than this controller. The whole request fails, because the leader would not retry after an error for a
/// single partition.
pub fn alter_partitions(
    fitness: &ClusterFitness<'_>,
    broker: NodeId,
    epoch: BrokerEpoch,
    wanted: &[(TopicPartition, IsrChange)],
    version: i16,
) -> Result<ControllerResult<IsrChangeResults>, KafkaError> {
    let image = fitness.image;
    if image.cluster().broker(broker).is_none_or(|registered| registered.epoch != epoch) {
        return Err(KafkaError::StaleBrokerEpoch);
    }

    // If a partition is listed twice, the second change applies to the result of the first.
    let mut changed: BTreeMap<TopicPartition, PartitionRegistration> = BTreeMap::new();
    let mut decided = ControllerResult::answer(Vec::with_capacity(wanted.len()));
    for (place, wanted) in wanted {
        let decision = find_current(image, &changed, *place)
            .and_then(|current| decide_change(fitness, broker, *place, current, wanted, version));
        let outcome = match decision {
            Ok(IsrDecision { record: None, updated, .. }) => Ok(updated),
            Ok(IsrDecision { record: Some(record), updated, error }) => {
                decided.records.push(record.into());
                changed.insert(*place, updated.clone());
                match error {
                    Some(error) => Err(error),
                    None => Ok(updated),
                }
            }
            Err(error) => Err(error),
        };
        if version == 0 && outcome == Err(KafkaError::NotController) {
            return Err(KafkaError::NotController);
        }
        decided.answer.push((*place, outcome.map_err(|error| map_error_for_version(error, version))));
    }
    Ok(decided)
}

/// What follows from a leader's request for one partition.
struct IsrDecision {
    /// `None` if the partition has the requested state already.
    record: Option<PartitionChangeRecord>,
    /// The partition's state afterwards.
    updated: PartitionRegistration,
    /// What the leader gets instead of that state, although the record is written.
    error: Option<KafkaError>,
}

/// The state of a partition after the changes that were decided for earlier items of the same request.
pub(super) fn find_current<'a>(
    image: &'a MetadataImage,
    changed: &'a BTreeMap<TopicPartition, PartitionRegistration>,
    place: TopicPartition,
) -> Result<&'a PartitionRegistration, KafkaError> {
    image.topics().name(place.topic_id).ok_or(KafkaError::UnknownTopicId)?;
    let known = image.topics().partition(place.topic_id, place.partition).map(AsRef::as_ref);
    changed.get(&place).or(known).ok_or(KafkaError::UnknownTopicOrPartition)
}

fn decide_change(
    fitness: &ClusterFitness<'_>,
    broker: NodeId,
    place: TopicPartition,
    current: &PartitionRegistration,
    wanted: &IsrChange,
    version: i16,
) -> Result<IsrDecision, KafkaError> {
    let image = fitness.image;
    if let Err(error) = check_change(fitness, broker, current, wanted) {
        let stops_asking = match error {
            KafkaError::InvalidUpdateVersion => true,
            KafkaError::IneligibleReplica => version == 0,
            KafkaError::FencedLeaderEpoch => {
                version == 0 && current.leader == Some(broker) && !has_requested_isr(current, wanted)
            }
            _ => false,
        };
        let must_raise_leader_epoch = stops_asking && needs_new_epoch(image, current);
        if !must_raise_leader_epoch {
            return Err(error);
        }

        // A record that names the current leader raises the leader epoch. See the table at the top of this file.
        let record = PartitionChangeRecord {
            topic_id: place.topic_id,
            partition_id: place.partition,
            leader: broker,
            ..Default::default()
        };
        let updated = current.merge(&record).map_err(|_| KafkaError::UnknownServerError)?;
        return Ok(IsrDecision { record: Some(record), updated, error: Some(KafkaError::FencedLeaderEpoch) });
    }

    let fitness = fitness.of_partition(current);
    let mut change = PartitionChangeBuilder::of(place, current, &fitness);
    change.isr = wanted.isr.iter().map(|(id, _)| *id).collect();
    change.recovery = wanted.recovery;
    change.raise_epoch_for_old_brokers = raises_epoch_for_old_brokers(image);
    let Some(record) = change.build() else {
        return Ok(IsrDecision { record: None, updated: current.clone(), error: None });
    };

    let updated = current.merge(&record).map_err(|_| KafkaError::UnknownServerError)?;
    // A reassignment has finished and removed the leader.
    let error = (updated.leader != current.leader).then_some(KafkaError::NewLeaderElected);
    Ok(IsrDecision { record: Some(record), updated, error })
}

fn has_requested_isr(current: &PartitionRegistration, wanted: &IsrChange) -> bool {
    wanted.isr.len() == current.isr.len() && wanted.isr.iter().all(|(id, _)| current.isr.contains(id))
}

/// Replaces the three errors that version 2 has added (KIP-841) with errors that an older leader knows.
fn map_error_for_version(error: KafkaError, version: i16) -> KafkaError {
    match error {
        KafkaError::IneligibleReplica if version < 2 => KafkaError::OperationNotAttempted,
        KafkaError::NewLeaderElected if version < 2 => KafkaError::FencedLeaderEpoch,
        KafkaError::UnknownTopicId if version < 2 => KafkaError::UnknownTopicOrPartition,
        error => error,
    }
}

fn check_change(
    fitness: &ClusterFitness<'_>,
    broker: NodeId,
    current: &PartitionRegistration,
    wanted: &IsrChange,
) -> Result<(), KafkaError> {
    // The leader knows a newer epoch than this controller, so another controller is active.
    if wanted.leader_epoch > current.leader_epoch || wanted.partition_epoch > current.partition_epoch {
        return Err(KafkaError::NotController);
    }
    if wanted.leader_epoch < current.leader_epoch {
        return Err(KafkaError::FencedLeaderEpoch);
    }
    if current.leader != Some(broker) {
        return Err(KafkaError::InvalidRequest);
    }
    if wanted.partition_epoch < current.partition_epoch {
        return Err(KafkaError::InvalidUpdateVersion);
    }

    let members: BTreeSet<NodeId> = wanted.isr.iter().map(|(id, _)| *id).collect();
    let has_only_replicas = members.iter().all(|id| current.replicas.contains(id));
    let has_duplicates = members.len() < wanted.isr.len();
    let is_valid_isr = has_only_replicas && !has_duplicates && members.contains(&broker);

    let is_recovering = wanted.recovery == LeaderRecoveryState::Recovering;
    let recovers_again = is_recovering && current.leader_recovery_state == LeaderRecoveryState::Recovered;
    let recovers_with_followers = is_recovering && wanted.isr.len() != 1;
    if !is_valid_isr || recovers_again || recovers_with_followers {
        return Err(KafkaError::InvalidRequest);
    }

    let partition_fitness = fitness.of_partition(current);
    let is_eligible = |(id, epoch): &(NodeId, Option<BrokerEpoch>)| {
        let registered = fitness.image.cluster().broker(*id);
        let is_same_process = registered.is_some_and(|registered| epoch.is_none_or(|epoch| epoch == registered.epoch));
        // A replica that is already in the ISR need only be fit to stay, not fit to lead.
        let may_remain = || current.isr.contains(id) && partition_fitness.may_stay(*id);
        is_same_process && (partition_fitness.may_lead(*id) || may_remain())
    };
    if wanted.isr.iter().all(is_eligible) { Ok(()) } else { Err(KafkaError::IneligibleReplica) }
}

#[cfg(test)]
mod tests;
