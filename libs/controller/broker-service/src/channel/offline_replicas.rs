//! The replicas that a broker in ZooKeeper mode can't use because their log directory has failed. It reports them only as
//! KAFKA_STORAGE_ERROR in its answers to LeaderAndIsr (`KafkaController.processLeaderAndIsrResponseReceived`).

use decisions::failed_directories::OfflineReplicas;
use kafka_common::KafkaError;
use kafka_protocol::messages::LeaderAndIsrResponse;
use kafka_wire::convert::from_kafka;
use metadata_core::id::{PartitionId, TopicId};
use metadata_core::image::TopicPartition;
use migration::propagate::{LeaderAndIsrRequest, RequestType};

/// Updates `offline` from the broker's answer to `request`. If the whole request was refused, the answer says nothing
/// about disks.
pub(super) fn update_offline_replicas(
    offline: &mut OfflineReplicas,
    request: &LeaderAndIsrRequest,
    answer: &LeaderAndIsrResponse,
) {
    if answer.error_code != 0 {
        return;
    }
    offline.broker_epoch = request.stamp.broker_epoch;
    if request.request_type == RequestType::Full {
        offline.is_complete = true;
    }
    for topic in &answer.topics {
        let topic_id = TopicId(from_kafka(topic.topic_id));
        for answered in &topic.partition_errors {
            let place = TopicPartition { topic_id, partition: PartitionId(answered.partition_index) };
            if answered.error_code == KafkaError::KafkaStorageError.code() {
                offline.partitions.insert(place);
            } else {
                offline.partitions.remove(&place);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use decisions::testkit::{TOPIC, place};
    use kafka_protocol::messages::leader_and_isr_response::{LeaderAndIsrPartitionError, LeaderAndIsrTopicError};
    use kafka_wire::convert::to_kafka;
    use metadata_core::id::{BrokerEpoch, KRaftLeaderEpoch, NodeId, ZkControllerEpoch};
    use migration::propagate::{ActingController, ControllerMode, RequestStamp};

    use super::*;

    #[test]
    fn a_replica_is_offline_while_the_last_answer_about_it_is_a_storage_error() {
        let controller =
            ActingController { id: NodeId(3000), zk_epoch: ZkControllerEpoch(1), kraft_epoch: KRaftLeaderEpoch(1) };
        let stamp = RequestStamp { controller, mode: ControllerMode::ZooKeeper, broker_epoch: Some(BrokerEpoch(7)) };
        let [storage, known_epoch, stale_broker] =
            [KafkaError::KafkaStorageError, KafkaError::StaleControllerEpoch, KafkaError::StaleBrokerEpoch]
                .map(KafkaError::code);
        let mut offline = OfflineReplicas::default();
        for (what, request_type, whole, codes, partitions, is_complete) in [
            ("one change", RequestType::Incremental, 0, vec![(1, storage)], vec![1], false),
            ("a refused request", RequestType::Full, stale_broker, vec![(1, stale_broker)], vec![1], false),
            ("everything", RequestType::Full, 0, vec![(0, known_epoch), (1, storage), (2, storage)], vec![1, 2], true),
            ("a replica on another disk", RequestType::Incremental, 0, vec![(2, 0)], vec![1], true),
        ] {
            let errors = codes.into_iter().map(|(number, code)| {
                LeaderAndIsrPartitionError::default().with_partition_index(number).with_error_code(code)
            });
            let topic = LeaderAndIsrTopicError::default().with_topic_id(to_kafka(TOPIC.0));
            let topics = vec![topic.with_partition_errors(errors.collect())];
            let request = LeaderAndIsrRequest { stamp, request_type, topics: Vec::new(), live_leaders: Vec::new() };
            update_offline_replicas(
                &mut offline,
                &request,
                &LeaderAndIsrResponse::default().with_error_code(whole).with_topics(topics),
            );
            let partitions = partitions.into_iter().map(place).collect();
            assert_eq!(
                offline,
                OfflineReplicas { broker_epoch: stamp.broker_epoch, partitions, is_complete },
                "{what}"
            );
        }
    }
}
