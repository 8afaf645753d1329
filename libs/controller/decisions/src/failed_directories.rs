//! Replicas of a broker in ZooKeeper mode whose log directory has failed.
//!
//! Kafka's controller in ZooKeeper mode keeps them in memory (`ControllerContext.replicasOnOfflineDirs`). Here the log has
//! them as [`DirectoryId::LOST`], as for a broker in KRaft mode (KIP-858), so that elections and every later leader know.
//!
//! | the broker's answer for the replica | in the log | result |
//! | --- | --- | --- |
//! | KAFKA_STORAGE_ERROR | not lost | lost: it leaves the ISR unless it is the last member, and is not elected |
//! | no such error, in an answer for all its replicas | lost | it works again, as after a restart with a new disk |
//! | none yet | any | nothing |
//! | KAFKA_STORAGE_ERROR | the metadata version has no directories | the broker hands over all its partitions |

use std::collections::BTreeSet;

use imbl::OrdSet;
use metadata_core::id::{BrokerEpoch, DirectoryId, NodeId};
use metadata_core::image::{MetadataImage, TopicPartition};
use metadata_core::record::MetadataRecord;

use super::assign_directories::assign_directories;
use super::elections::ClusterFitness;
use super::partition::BrokerFitness as _;
use super::shut_down::shut_down;

/// What one run of a broker has answered about its replicas.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct OfflineReplicas {
    /// The run that has answered; `None` before its first answer.
    pub broker_epoch: Option<BrokerEpoch>,
    /// The partitions for which its last answer was KAFKA_STORAGE_ERROR.
    pub partitions: OrdSet<TopicPartition>,
    /// Whether it has answered for all of its replicas, so that the others are known to work.
    pub is_complete: bool,
}

/// The records after which the log agrees with what `broker` has answered; none if the answers are of another run.
/// `unclean` is as in [`allows_unclean`](super::elections::allows_unclean).
pub fn follow_offline_replicas(
    fitness: &ClusterFitness<'_>,
    unclean: bool,
    broker: NodeId,
    offline: &OfflineReplicas,
) -> Vec<MetadataRecord> {
    let Some(epoch) = offline.broker_epoch else { return Vec::new() };
    let image = fitness.image;
    let lost: BTreeSet<_> = image.topics().tally().lost_replicas(broker).collect();
    let failed = still_assigned(image, broker, offline).filter(|place| !lost.contains(place));
    let recovered = lost.iter().filter(|place| offline.is_complete && !offline.partitions.contains(*place));
    let changes: Vec<_> = failed
        .map(|place| (DirectoryId::LOST, place))
        .chain(recovered.map(|place| (DirectoryId::MIGRATING, *place)))
        .collect();
    if changes.is_empty() {
        return Vec::new();
    }

    let records = if fitness.has_directories() {
        assign_directories(fitness, unclean, broker, epoch, &changes).map(|decided| decided.records)
    } else {
        shut_down(image, broker, epoch).map(|decided| decided.records)
    };
    // Both only fail if the broker has been restarted or removed since it answered.
    records.unwrap_or_default()
}

/// The partitions whose replica on `broker` is offline, according to the log or to its answers.
pub fn offline_partitions(
    image: &MetadataImage,
    broker: NodeId,
    offline: &OfflineReplicas,
) -> BTreeSet<TopicPartition> {
    image.topics().tally().lost_replicas(broker).chain(still_assigned(image, broker, offline)).collect()
}

/// The offline replicas that have not been deleted or moved away since the broker answered.
fn still_assigned(
    image: &MetadataImage,
    broker: NodeId,
    offline: &OfflineReplicas,
) -> impl Iterator<Item = TopicPartition> {
    offline.partitions.iter().copied().filter(move |place| {
        image
            .topics()
            .partition(place.topic_id, place.partition)
            .is_some_and(|current| current.replicas.contains(&broker))
    })
}

#[cfg(test)]
mod tests {
    use broker_registry::watched_incarnation;
    use metadata_core::id::BrokerEpoch;
    use metadata_core::metadata_version::MetadataVersion;
    use metadata_core::record::{FeatureLevelRecord, RegisterBrokerRecord, ZkMigrationState};

    use super::*;
    use crate::elections::elections;
    use crate::testkit::{broker, found, image, partition, place, then};

    const FAILED: NodeId = NodeId(1);

    /// Broker 1 leads partition 0, follows in 1, is the last in sync in 2, and leads 3.
    fn cluster() -> MetadataImage {
        let brokers = [1, 2].map(|id| {
            let incarnation_id = watched_incarnation(id.into());
            RegisterBrokerRecord { incarnation_id, is_migrating_zk_broker: true, log_dirs: Vec::new(), ..broker(id) }
        });
        let partitions = [(0, &[1, 2][..], 1), (1, &[2, 1], 2), (2, &[1], 1), (3, &[1, 2], 1)]
            .map(|(number, isr, leader)| partition(number, &[1, 2], isr, leader).into());
        image(ZkMigrationState::Migration, brokers.map(MetadataRecord::from).into_iter().chain(partitions))
    }

    fn answered(epoch: i64, partitions: &[i32], is_complete: bool) -> OfflineReplicas {
        let partitions = partitions.iter().copied().map(place).collect();
        OfflineReplicas { broker_epoch: Some(BrokerEpoch(epoch)), partitions, is_complete }
    }

    /// The image after the broker's answers, and after the elections that follow.
    fn after(image: &MetadataImage, offline: &OfflineReplicas) -> MetadataImage {
        let due =
            |image| follow_offline_replicas(&ClusterFitness { image, in_zookeeper: None }, false, FAILED, offline);
        let followed = then(image, &due(image));
        assert_eq!(due(&followed), [], "once is enough");
        then(&followed, &elections(&ClusterFitness { image: &followed, in_zookeeper: None }, false, usize::MAX))
    }

    /// The leader and the ISR of each partition.
    fn states(image: &MetadataImage) -> [(Option<i32>, Vec<i32>); 4] {
        [0, 1, 2, 3]
            .map(|number| found(image, number))
            .map(|now| (now.leader.map(|id| id.0), now.isr.iter().map(|id| id.0).collect()))
    }

    #[test]
    fn a_replica_on_a_failed_disk_leads_nothing_until_the_broker_says_that_it_works() {
        let failed = after(&cluster(), &answered(1, &[0, 1, 2, 9], false));
        let without_them = [(Some(2), vec![2]), (Some(2), vec![2]), (None, vec![1]), (Some(1), vec![1, 2])];
        assert_eq!(states(&failed), without_them);
        assert!(found(&failed, 1).leader_epoch > found(&cluster(), 1).leader_epoch, "or its leader would ignore it");
        let named = offline_partitions(&failed, FAILED, &OfflineReplicas::default());
        assert_eq!(named, [0, 1, 2].map(place).into());

        for (what, offline) in [
            ("not asked yet", OfflineReplicas::default()),
            ("not asked about all", answered(1, &[], false)),
            ("another run", answered(7, &[], true)),
            ("the disk is still broken", answered(1, &[0, 1, 2], true)),
        ] {
            assert!(after(&failed, &offline).same_metadata(&failed), "{what}");
        }
        let repaired = after(&failed, &answered(1, &[], true));
        assert_eq!(offline_partitions(&repaired, FAILED, &OfflineReplicas::default()), BTreeSet::new());
        assert_eq!(states(&repaired)[..3], [(Some(2), vec![2]), (Some(2), vec![2]), (Some(1), vec![1])]);
    }

    #[test]
    fn where_the_log_has_no_directories_the_whole_broker_hands_over() {
        let old = FeatureLevelRecord {
            name: MetadataVersion::FEATURE_NAME.to_owned(),
            feature_level: MetadataVersion::V3_6_IV1.level(),
            ..FeatureLevelRecord::default()
        };
        let failed = after(&then(&cluster(), &[old.into()]), &answered(1, &[0], true));
        assert_eq!(states(&failed), [(Some(2), vec![2]), (Some(2), vec![2]), (None, vec![1]), (Some(2), vec![2])]);
    }
}
