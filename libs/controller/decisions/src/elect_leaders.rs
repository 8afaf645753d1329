//! Elections on request (KIP-460, `ReplicationControlManager.electLeaders`).

use std::collections::{BTreeMap, BTreeSet};

use kafka_common::{ApiError, KafkaError};
use metadata_core::id::{NodeId, PartitionId};
use metadata_core::image::{PartitionRegistration, TopicPartition};
use metadata_core::log::RECORDS_PER_BATCH_MAX;
use metadata_core::record::{MetadataRecord, PartitionChangeRecord, ZkMigrationState};

use super::ControllerResult;
use super::elections::{ClusterFitness, raises_epoch_for_old_brokers};
use super::partition::{BrokerFitness as _, ElectionScope, PartitionChangeBuilder};
use super::reassign::find_partition;

/// The kind of election.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ElectionType {
    /// Elects the first replica.
    Preferred,
    /// Elects any live replica if the partition has no leader.
    Unclean,
}

/// The result for a partition.
pub type ElectionResult = (String, PartitionId, Result<(), ApiError>);

/// Elects leaders for these partitions. If `partitions` is `None`, it elects leaders for all partitions that need an
/// election, and reports only those.
pub fn elect_leaders(
    fitness: &ClusterFitness<'_>,
    wanted: ElectionType,
    partitions: Option<&[(String, PartitionId)]>,
) -> ControllerResult<Vec<ElectionResult>> {
    let mut decided = ControllerResult::answer(Vec::new());
    let mut elect = |topic: &str, partition: PartitionId, is_scanning_all: bool| {
        let change = find_partition(fitness, topic, partition)
            .and_then(|(place, current)| elect_partition_leader(fitness, wanted, place, current));
        let change = change.and_then(|record| super::check_record_count(decided.records.len() + 1).map(|()| record));
        let outcome = match change {
            Ok(record) => {
                decided.records.push(record.into());
                Ok(())
            }
            Err(refused) if is_scanning_all && refused.error == KafkaError::ElectionNotNeeded => return,
            Err(refused) => Err(refused),
        };
        decided.answer.push((topic.to_owned(), partition, outcome));
    };

    match partitions {
        Some(partitions) => {
            for (topic, partition) in partitions {
                elect(topic, *partition, false);
            }
        }
        None => {
            let topics = fitness.image.topics();
            for (name, topic_id) in topics.iter_by_name() {
                for (partition, _) in topics.partitions(topic_id) {
                    elect(name, partition, true);
                }
            }
        }
    }
    decided
}

/// Restores preferred leaders without a request. During the migration a broker gets its partitions back only if others
/// lead more than `imbalance_percent` of them, as under ZooKeeper's controller
/// (`KafkaController.checkAndTriggerAutoLeaderRebalance`). KRaft has no such threshold. The `unreachable` brokers get
/// no partitions back.
pub fn rebalance_leaders(
    fitness: &ClusterFitness<'_>,
    imbalance_percent: i32,
    unreachable: &BTreeSet<NodeId>,
) -> Vec<MetadataRecord> {
    let has_threshold = fitness.image.zk_migration_state() == ZkMigrationState::Migration;
    let mut by_preferred: BTreeMap<NodeId, (i64, Vec<_>)> = BTreeMap::new();
    for (place, current) in fitness.image.topics().all_partitions() {
        let Some(preferred) = current.replicas.first().copied().filter(|id| !unreachable.contains(id)) else {
            continue;
        };
        let (count, led_by_others) = by_preferred.entry(preferred).or_default();
        *count += 1;
        if current.leader != Some(preferred) {
            led_by_others.push((place, current));
        }
    }

    let imbalanced = by_preferred.into_values().filter(|(count, led_by_others)| {
        let lost = i64::try_from(led_by_others.len()).unwrap_or(i64::MAX);
        !has_threshold || lost.saturating_mul(100) > count * i64::from(imbalance_percent)
    });
    let partitions = imbalanced.flat_map(|(_, led_by_others)| led_by_others);
    let changes = partitions
        .filter_map(|(place, current)| elect_partition_leader(fitness, ElectionType::Preferred, place, current).ok());
    changes.map(MetadataRecord::from).take(RECORDS_PER_BATCH_MAX).collect()
}

/// Makes `broker` the leader of those of these partitions for which it is in sync and may lead. Returns at most as many
/// records as fit into one batch.
pub fn return_partitions(
    fitness: &ClusterFitness<'_>,
    broker: NodeId,
    partitions: &[TopicPartition],
) -> Vec<MetadataRecord> {
    let change = |place: &TopicPartition| {
        let current = fitness.image.topics().partition(place.topic_id, place.partition)?;
        let may_lead = current.isr.contains(&broker) && fitness.of_partition(current).may_lead(broker);
        if !may_lead || current.leader == Some(broker) {
            return None;
        }
        let record = PartitionChangeRecord {
            partition_id: place.partition,
            topic_id: place.topic_id,
            leader: broker,
            ..Default::default()
        };
        Some(record.into())
    };
    partitions.iter().filter_map(change).take(RECORDS_PER_BATCH_MAX).collect()
}

fn elect_partition_leader(
    fitness: &ClusterFitness<'_>,
    wanted: ElectionType,
    place: TopicPartition,
    current: &PartitionRegistration,
) -> Result<PartitionChangeRecord, ApiError> {
    let preferred = current.replicas.first().copied();
    let has_such_a_leader = match wanted {
        ElectionType::Preferred => current.leader.is_some() && current.leader == preferred,
        ElectionType::Unclean => current.leader.is_some(),
    };
    if has_such_a_leader {
        return Err(ApiError::new(KafkaError::ElectionNotNeeded, "this partition already has such a leader"));
    }

    let image = fitness.image;
    let fitness = fitness.of_partition(current);
    let mut change = PartitionChangeBuilder::of(place, current, &fitness);
    change.raise_epoch_for_old_brokers = raises_epoch_for_old_brokers(image);
    match wanted {
        ElectionType::Preferred => {
            let is_available = preferred.is_some_and(|id| current.isr.contains(&id) && fitness.may_lead(id));
            if !is_available {
                let why = "the preferred leader is not in sync, or its broker is down";
                return Err(ApiError::new(KafkaError::PreferredLeaderNotAvailable, why));
            }
            change.election = ElectionScope::Preferred;
        }
        ElectionType::Unclean => change.election = ElectionScope::Unclean,
    }
    change
        .build()
        .ok_or_else(|| ApiError::new(KafkaError::EligibleLeadersNotAvailable, "all brokers of the replicas are down"))
}

#[cfg(test)]
mod tests;
