//! Replicas are deleted only if the broker confirms that they belong to the intended topic.
//!
//! StopReplica contains only names, which are not enough. For example, an old tool may have rewritten a topic's znode
//! without its id, so that ZooKeeper's controller gave it a new one (KAFKA-14190); the replicas under that name then
//! hold messages that were never deleted. LeaderAndIsr contains ids. A broker compares them with those on its disks
//! first, and ignores the rest if the leader epoch is outdated (`ReplicaManager.becomeLeaderOrFollower` of Kafka 2.8 to
//! 3.9). So a LeaderAndIsr with an outdated leader epoch is sent first, as a probe.
//!
//! | the broker's response for a partition | its replica |
//! | --- | --- |
//! | INCONSISTENT_TOPIC_ID | belongs to another topic, and stays |
//! | STALE_CONTROLLER_EPOCH: the leader epoch is outdated | belongs to this topic, or does not exist: it is deleted |
//! | anything else, for example because its disk is offline | unknown, and stays |

use std::collections::BTreeSet;

use kafka_common::KafkaError;
use kafka_protocol::messages::leader_and_isr_request::{LeaderAndIsrPartitionState, LeaderAndIsrTopicState};
use kafka_protocol::messages::{LeaderAndIsrRequest, LeaderAndIsrResponse};
use kafka_wire::client::BrokerLink;
use kafka_wire::convert::{broker, from_kafka, to_kafka, topic_name};
use kafka_wire::error::ChannelError;
use metadata_core::id::{NodeId, TopicId};
use migration::propagate::{self, RequestType, StopReplicaPartition, StopReplicaRequest, TopicStates};

use super::open_logs::{OpenedLogs, send_leader_and_isr};
use super::release::ControlVersions;
use super::requests::{leader_and_isr, stop_replica};
use super::topic_ids::format_topic_list;

type StoppedTopic = TopicStates<StopReplicaPartition>;

/// Deletes the replicas that belong to the topics in the request. Returns the error codes of the responses.
pub(super) async fn delete(
    broker_id: NodeId,
    link: &mut BrokerLink,
    opened_logs: &mut OpenedLogs,
    request: &StopReplicaRequest,
) -> Result<Vec<i16>, ChannelError> {
    let controller_id = request.stamp.controller.id;
    let mut confirmed = Vec::new();
    let mut kept_topics = Vec::new();
    let mut storage_errors = Vec::new();
    let mut remaining: Vec<&StoppedTopic> = request.topics.iter().collect();
    while !remaining.is_empty() {
        let (probed, later) = split_off_duplicate_names(remaining);
        let mut probe = build_id_probe(request, &probed);
        // An earlier deletion under the same name may have closed a log.
        opened_logs.forget(&probe);
        let answer = send_leader_and_isr(link, opened_logs, broker_id, &mut probe).await?;
        opened_logs.forget(&probe);
        if answer.error_code != 0 {
            // The error concerns the whole request, and StopReplica would get the same one.
            return fail_on_stale_epoch(answer.error_code).map(|()| vec![answer.error_code]);
        }

        let codes =
            answer.topics.iter().flat_map(|topic| &topic.partition_errors).map(|partition| partition.error_code);
        storage_errors.extend(codes.filter(|code| *code == KafkaError::KafkaStorageError.code()));
        for topic in probed {
            let confirmed_part = keep_confirmed(&answer, topic);
            if confirmed_part.partitions.len() < topic.partitions.len() {
                kept_topics.push((&*topic.name, topic.id));
            }
            if !confirmed_part.partitions.is_empty() {
                confirmed.push(confirmed_part);
            }
        }
        remaining = later;
    }

    if !kept_topics.is_empty() {
        // Most often because the topics were created again since.
        let topics = format_topic_list(kept_topics.into_iter());
        tracing::info!(broker = %broker_id, topics, "topics were removed from a broker that has replicas of other topics under the same names; these are kept");
    }
    if confirmed.is_empty() {
        return Ok(storage_errors);
    }

    let request = StopReplicaRequest { stamp: request.stamp, topics: confirmed };
    let version = ControlVersions::read(link, controller_id).await?.stop_replica;
    let answer = link.ask(&stop_replica(&request), version, controller_id).await?;
    fail_on_stale_epoch(answer.error_code)?;
    let mut codes = vec![answer.error_code];
    codes.extend(answer.partition_errors.iter().map(|partition| partition.error_code));
    codes.extend(storage_errors);
    Ok(codes)
}

/// Fails if the broker has refused a deletion because of an outdated epoch, for example after it renewed its session.
/// Such a broker may still lead the topic, so its response must not count as an answer, which would free the topic's
/// name. The deletion stays in the queue until a new one replaces it.
fn fail_on_stale_epoch(code: i16) -> Result<(), ChannelError> {
    match KafkaError::of_code(code) {
        Some(error @ (KafkaError::StaleBrokerEpoch | KafkaError::StaleControllerEpoch)) => {
            Err(ChannelError::Transient(format!("it refuses to delete replicas, with {error}")))
        }
        _ => Ok(()),
    }
}

/// The first topic of each name, and the rest: a request can contain a name only once, but a topic may have been
/// created and deleted again.
fn split_off_duplicate_names(topics: Vec<&StoppedTopic>) -> (Vec<&StoppedTopic>, Vec<&StoppedTopic>) {
    let mut names = BTreeSet::new();
    topics.into_iter().partition(|topic| names.insert(&*topic.name))
}

/// A LeaderAndIsr request with an outdated leader epoch, so that the broker compares the topic ids and changes nothing.
fn build_id_probe(request: &StopReplicaRequest, topics: &[&StoppedTopic]) -> LeaderAndIsrRequest {
    let empty = propagate::LeaderAndIsrRequest {
        stamp: request.stamp,
        request_type: RequestType::Incremental,
        topics: Vec::new(),
        live_leaders: Vec::new(),
    };
    let partition = |partition: &StopReplicaPartition| {
        LeaderAndIsrPartitionState::default()
            .with_partition_index(partition.partition.0)
            .with_leader(broker(NodeId::NONE))
            .with_leader_epoch(StopReplicaPartition::EPOCH_DURING_DELETE)
    };
    let topics = topics.iter().map(|topic| {
        LeaderAndIsrTopicState::default()
            .with_topic_name(topic_name(&topic.name))
            .with_topic_id(to_kafka(topic.id.0))
            .with_partition_states(topic.partitions.iter().map(partition).collect())
    });
    leader_and_isr(&empty).with_topic_states(topics.collect())
}

/// The topic, reduced to the partitions for which the broker's answer confirms that the replica may be deleted.
fn keep_confirmed(answer: &LeaderAndIsrResponse, topic: &StoppedTopic) -> StoppedTopic {
    let answers = answer.topics.iter().find(|answered| TopicId(from_kafka(answered.topic_id)) == topic.id);
    let is_of_topic = |partition: &&StopReplicaPartition| {
        let mut errors = answers.iter().flat_map(|answered| &answered.partition_errors);
        let answered = errors.find(|answered| answered.partition_index == partition.partition.0);
        answered.is_some_and(|answered| answered.error_code == KafkaError::StaleControllerEpoch.code())
    };
    let partitions = topic.partitions.iter().filter(is_of_topic).copied().collect();
    TopicStates { name: topic.name.clone(), id: topic.id, partitions }
}
