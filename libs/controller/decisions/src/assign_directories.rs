//! Brokers report the log directory of each of their replicas (KIP-858,
//! `ReplicationControlManager.handleAssignReplicasToDirs`).

use std::collections::BTreeMap;

use kafka_common::KafkaError;
use metadata_core::id::{BrokerEpoch, DirectoryId, NodeId};
use metadata_core::image::{MetadataImage, PartitionRegistration, TopicPartition};
use metadata_core::record::{MetadataRecord, NO_LEADER_CHANGE, PartitionChangeRecord};

use super::ControllerResult;
use super::alter_partition::find_current;
use super::elections::{ClusterFitness, decide_election, needs_new_epoch, revives_uncleanly};
use super::partition::BrokerFitness as _;

/// The result for every replica of a request, in its order.
pub(crate) type DirectoryResults = Vec<Result<(), KafkaError>>;

/// Decides about all replicas of `broker` in the request, and about new leaders: a replica in a failed directory counts
/// like one on a dead broker. `unclean` is as in [`allows_unclean`](super::elections::allows_unclean).
///
/// # Errors
/// UNSUPPORTED_VERSION: the metadata version does not support directories. STALE_BROKER_EPOCH: the broker is not
/// registered with this epoch.
pub fn assign_directories(
    fitness: &ClusterFitness<'_>,
    unclean: bool,
    broker: NodeId,
    epoch: BrokerEpoch,
    places: &[(DirectoryId, TopicPartition)],
) -> Result<ControllerResult<DirectoryResults>, KafkaError> {
    let image = fitness.image;
    if image.metadata_version_or_lowest().partition_change_record_version() < 1 {
        return Err(KafkaError::UnsupportedVersion);
    }
    if image.cluster().broker(broker).is_none_or(|registered| registered.epoch != epoch) {
        return Err(KafkaError::StaleBrokerEpoch);
    }

    // If a partition is listed twice, the last directory counts.
    let mut changed: BTreeMap<TopicPartition, PartitionRegistration> = BTreeMap::new();
    let mut decided = ControllerResult::answer(Vec::with_capacity(places.len()));
    for (directory, place) in places {
        let change = find_current(image, &changed, *place)
            .and_then(|current| move_replica(image, *place, current, broker, *directory));
        let outcome = match change {
            Ok(Some((record, updated))) => {
                decided.records.push(record.into());
                changed.insert(*place, updated);
                Ok(())
            }
            Ok(None) => Ok(()),
            Err(error) => Err(error),
        };
        decided.answer.push(outcome);
    }

    let elected = changed.iter().filter_map(|(place, current)| {
        let before = image.topics().partition(place.topic_id, place.partition)?;
        // A new, empty replica reports its directory too, and that must not win it an unclean election.
        let has_returned = !fitness.of_partition(before).may_lead(broker);
        decide_election(fitness, unclean, *place, current)
            .filter(|change| has_returned || !revives_uncleanly(current, change))
    });
    decided.records.extend(elected.map(MetadataRecord::from));
    Ok(decided)
}

/// The record that puts the replica of `broker` into `directory`, and the state after it; `None` if it is there already.
fn move_replica(
    image: &MetadataImage,
    place: TopicPartition,
    current: &PartitionRegistration,
    broker: NodeId,
    directory: DirectoryId,
) -> Result<Option<(PartitionChangeRecord, PartitionRegistration)>, KafkaError> {
    let replica = current.replicas.iter().position(|id| *id == broker).ok_or(KafkaError::NotLeaderOrFollower)?;
    let mut directories = current.directories_per_replica();
    match directories.get_mut(replica) {
        Some(present) if *present != directory => *present = directory,
        _ => return Ok(None),
    }

    let leader = match current.leader {
        // The partition epoch goes up, and a leader that does not learn of it could no longer change the ISR.
        Some(leader) if needs_new_epoch(image, current) => leader,
        _ => NO_LEADER_CHANGE,
    };
    let record = PartitionChangeRecord {
        topic_id: place.topic_id,
        partition_id: place.partition,
        directories: Some(directories),
        leader,
        ..PartitionChangeRecord::default()
    };
    let updated = current.merge(&record).map_err(|_| KafkaError::UnknownServerError)?;
    Ok(Some((record, updated)))
}

#[cfg(test)]
mod tests {
    use metadata_core::image::MetadataImage;
    use metadata_core::record::{RegisterBrokerRecord, ZkMigrationState};
    use metadata_core::uuid::Uuid;

    use super::*;
    use crate::testkit::{broker, found, ids, image, partition, place, then};

    fn directory(number: u64) -> DirectoryId {
        DirectoryId(Uuid::from_u64_pair(4, number))
    }

    /// Brokers with directories 1 to 7 each, and three partitions.
    fn cluster() -> MetadataImage {
        let log_dirs: Vec<_> = (1..=7).map(directory).collect();
        let brokers =
            [1, 2].map(|id| MetadataRecord::from(RegisterBrokerRecord { log_dirs: log_dirs.clone(), ..broker(id) }));
        let partitions = [(0, [1, 2]), (2, [2, 1])].map(|(number, on)| partition(number, &on, &on, on[0]).into());
        let partitions = partitions.into_iter().chain([partition(1, &[2], &[2], 2).into()]);
        image(ZkMigrationState::Migration, brokers.into_iter().chain(partitions))
    }

    fn assign(
        image: &MetadataImage,
        broker: NodeId,
        epoch: BrokerEpoch,
        places: &[(DirectoryId, TopicPartition)],
    ) -> Result<ControllerResult<DirectoryResults>, KafkaError> {
        assign_directories(&ClusterFitness { image, in_zookeeper: None }, false, broker, epoch, places)
    }

    #[test]
    fn a_replica_is_where_its_broker_says_and_the_others_stay() {
        let before = cluster();
        let places = [(directory(7), place(0))];
        let decided = assign(&before, NodeId(2), BrokerEpoch(2), &places).unwrap();
        assert_eq!(decided.answer, [Ok(())]);
        let after = then(&before, &decided.records);
        let was = found(&before, 0);
        let is = found(&after, 0);
        assert_eq!(*is.directories, [was.directories_per_replica()[0], directory(7)]);
        assert_eq!((is.leader, is.leader_epoch), (was.leader, was.leader_epoch), "nothing else changes");
        let again = assign(&after, NodeId(2), BrokerEpoch(2), &places).unwrap();
        assert_eq!((again.answer, again.records), (vec![Ok(())], Vec::new()), "it is there already");
    }

    /// Otherwise the leader would keep using an outdated partition epoch, and the replica would never get in sync.
    #[test]
    fn a_leader_without_migration_settings_hears_of_it_by_a_new_epoch() {
        let incarnation_id = broker_registry::watched_incarnation(5);
        let old = RegisterBrokerRecord { incarnation_id, log_dirs: Vec::new(), ..broker(1) };
        let before = then(&cluster(), &[old.into()]);
        let places = [(directory(7), place(0)), (directory(7), place(2))];
        let after = then(&before, &assign(&before, NodeId(2), BrokerEpoch(2), &places).unwrap().records);
        let raised = |number| found(&after, number).leader_epoch.0 - found(&before, number).leader_epoch.0;
        assert_eq!((raised(0), raised(2)), (1, 0), "broker 2 leads the other, and reads the log");
        assert_eq!(found(&after, 0).leader, Some(NodeId(1)));
    }

    #[test]
    fn only_a_replica_that_works_again_is_a_reason_for_an_unclean_election() {
        for (before, leader) in [(DirectoryId::UNASSIGNED, None), (DirectoryId::LOST, Some(NodeId(2)))] {
            let mut offline = partition(0, &[9, 2], &[9], -1);
            offline.directories = vec![DirectoryId::UNASSIGNED, before];
            let image = then(&cluster(), &[offline.into()]);
            let fitness = ClusterFitness { image: &image, in_zookeeper: None };
            let decided = assign_directories(&fitness, true, NodeId(2), BrokerEpoch(2), &[(directory(7), place(0))]);
            assert_eq!(found(&then(&image, &decided.unwrap().records), 0).leader, leader, "{before:?}");
        }
    }

    #[test]
    fn each_replica_has_its_own_outcome() {
        let image = cluster();
        let elsewhere = TopicPartition { topic_id: metadata_core::id::TopicId(Uuid::from_u64_pair(3, 3)), ..place(0) };
        let places = [place(1), place(9), elsewhere, place(0), place(0)];
        let places: Vec<_> = (1..).map(directory).zip(places).collect();
        let decided = assign(&image, NodeId(1), BrokerEpoch(1), &places).unwrap();
        let expected = [
            Err(KafkaError::NotLeaderOrFollower),
            Err(KafkaError::UnknownTopicOrPartition),
            Err(KafkaError::UnknownTopicId),
            Ok(()),
            Ok(()),
        ];
        assert_eq!(decided.answer, expected);
        assert_eq!(found(&then(&image, &decided.records), 0).directories[0], directory(5));
        let stale = assign(&image, NodeId(1), BrokerEpoch(2), &places).unwrap_err();
        assert_eq!(stale, KafkaError::StaleBrokerEpoch);
    }

    /// Broker 2 finds a replica in a directory that it has already reported as failed.
    #[test]
    fn a_replica_in_a_directory_that_has_failed_leads_no_more() {
        let before = cluster();
        let led = |directory| {
            let decided = assign(&before, NodeId(2), BrokerEpoch(2), &[(directory, place(2))]).unwrap();
            let after = found(&then(&before, &decided.records), 2);
            (after.leader, after.isr.to_vec())
        };
        assert_eq!(led(directory(8)), (Some(NodeId(1)), ids(&[1])));
        assert_eq!(led(directory(7)), (Some(NodeId(2)), ids(&[2, 1])));
    }
}
