//! What a broker answers (`KafkaApis`).

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use kafka_common::KafkaError;
use kafka_protocol::messages::*;
use kafka_protocol::protocol::StrBytes;
use kafka_wire::network::{ConnectionStream, NetworkTransport as _};
use stand_ins::stand_in::{RequestFrame, api_versions, describe};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::SharedState;
use super::broker::{BrokerRun, PORT, SimBroker, SimBrokerMode};
use super::cluster::{ROUND, SimCluster};
use super::network::{HostNetwork, host_of};
use super::replica::{PartitionDecision, PartitionKey};

/// `LeaderAndIsr.LeaderDuringDelete`, and `EpochDuringDelete`.
const DURING_DELETE: i32 = -2;

/// `COORDINATOR_LOAD_IN_PROGRESS`: the client tries again.
const NO_PRODUCER_ID_LEFT: i16 = 14;

fn code<T>(result: &Result<T, KafkaError>) -> i16 {
    result.as_ref().err().map_or(0, |error| error.code())
}

fn ids(brokers: &[BrokerId]) -> Vec<i32> {
    brokers.iter().map(|id| id.0).collect()
}

fn place(topic: &TopicName, number: i32) -> PartitionKey {
    (topic.as_str().into(), number)
}

/// Opens the listener once the broker serves clients, and answers until it is dropped.
pub(super) async fn serve(cluster: SharedState<SimCluster>, id: i32, host: HostNetwork) {
    while !cluster.lock().brokers.get(&id).and_then(SimBroker::awake).is_some_and(|run| run.is_serving) {
        sleep(ROUND / 4).await;
    }
    let Ok(mut listener) = host.listen(&format!("{}:{PORT}", host_of(id))).await else { return };
    let mut connections = JoinSet::new();
    while let Ok((stream, _)) = listener.accept().await {
        while connections.try_join_next().is_some() {}
        connections.spawn(converse(cluster.clone(), id, stream));
    }
}

/// Answers until the connection ends, or a request is not one for this broker.
async fn converse(cluster: SharedState<SimCluster>, id: i32, mut stream: Box<dyn ConnectionStream>) -> Option<()> {
    loop {
        let mut frame = vec![0; usize::try_from(stream.read_i32().await.ok()?).ok()?];
        stream.read_exact(&mut frame).await.ok()?;
        let response = answer(&mut cluster.lock(), id, RequestFrame::read(frame.into()).ok()?)?;
        stream.write_all(&response).await.ok()?;
    }
}

fn answer(cluster: &mut SimCluster, id: i32, request: RequestFrame) -> Option<Bytes> {
    let has_old_protocol = cluster.has_old_protocol;
    let broker = cluster.brokers.get_mut(&id)?;
    let run = broker.run.as_mut()?;
    let response = match (request.api, run.mode) {
        (ApiKey::ApiVersions, _) => request.answer(|_: ApiVersionsRequest| api_versions()),
        (ApiKey::DescribeConfigs, _) => request.answer(|asked: DescribeConfigsRequest| {
            let mut described = describe(BrokerId(id), &asked);
            let configs = described.results.iter_mut().flat_map(|result| &mut result.configs);
            let protocol =
                configs.filter(|config| has_old_protocol && config.name.as_str() == "inter.broker.protocol.version");
            for config in protocol {
                config.value = Some("2.8-IV1".into());
            }
            described
        }),
        (ApiKey::Metadata, _) => request.answer(|asked: MetadataRequest| metadata(run, asked)),
        (ApiKey::OffsetForLeaderEpoch, _) => {
            request.answer(|asked: OffsetForLeaderEpochRequest| end_offsets(broker, asked))
        }
        (ApiKey::InitProducerId, _) => request.answer(|_: InitProducerIdRequest| match run.producer_ids.hand_out() {
            Some(id) => InitProducerIdResponse::default().with_producer_id(ProducerId(id)),
            None => InitProducerIdResponse::default().with_error_code(NO_PRODUCER_ID_LEFT),
        }),
        // It does not redirect a broker that takes it for the controller.
        (ApiKey::AlterPartition, SimBrokerMode::KRaft) => request.answer(|_: AlterPartitionRequest| {
            AlterPartitionResponse::default().with_error_code(KafkaError::UnsupportedVersion.code())
        }),
        (ApiKey::AllocateProducerIds, SimBrokerMode::KRaft) => request.answer(|_: AllocateProducerIdsRequest| {
            AllocateProducerIdsResponse::default().with_error_code(KafkaError::UnsupportedVersion.code())
        }),
        (_, SimBrokerMode::KRaft) => return None,
        (ApiKey::Fetch, _) => request.answer(|asked: FetchRequest| compare_topic_ids(broker, asked)),
        (ApiKey::UpdateMetadata, _) => request.answer(|asked: UpdateMetadataRequest| update_metadata(run, asked)),
        (ApiKey::LeaderAndIsr, _) => request.answer(|asked: LeaderAndIsrRequest| lead_and_follow(broker, asked)),
        (ApiKey::StopReplica, _) => request.answer(|asked: StopReplicaRequest| stop_replicas(broker, asked)),
        (ApiKey::AlterPartition, _) => {
            request.answer(|asked: AlterPartitionRequest| alter_partitions(cluster, id, asked))
        }
        (ApiKey::AllocateProducerIds, _) => request.answer(|asked: AllocateProducerIdsRequest| {
            let block = cluster.allocate_producer_ids(id, (asked.broker_id.0, asked.broker_epoch));
            let response = AllocateProducerIdsResponse::default().with_error_code(code(&block));
            let block = block.unwrap_or_default();
            response.with_producer_id_start(ProducerId(block.start)).with_producer_id_len(block.count() as i32)
        }),
        _ => return None,
    };
    response.ok()
}

/// Only the controller and the topics' ids.
fn metadata(run: &BrokerRun, request: MetadataRequest) -> MetadataResponse {
    let topics = request.topics.into_iter().flatten().filter_map(|topic| {
        let id = *run.metadata.topic_ids.get(topic.name.as_ref()?.as_str())?;
        Some(metadata_response::MetadataResponseTopic::default().with_name(topic.name).with_topic_id(id))
    });
    let controller = run.metadata.controller.as_ref().map_or(-1, |(id, _)| *id);
    MetadataResponse::default().with_controller_id(BrokerId(controller)).with_topics(topics.collect())
}

fn end_offsets(broker: &SimBroker, request: OffsetForLeaderEpochRequest) -> OffsetForLeaderEpochResponse {
    use offset_for_leader_epoch_response::{EpochEndOffset, OffsetForLeaderTopicResult};

    let topics = request.topics.into_iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|asked| {
            let place = place(&topic.topic, asked.partition);
            let replica = broker.run.as_ref().and_then(|run| run.replicas.get(&place));
            let leads = replica.is_some_and(|replica| {
                replica.leadership.is_some() && asked.leader_epoch <= replica.state.leader_epoch
            });
            let result = EpochEndOffset::default().with_partition(asked.partition);
            match broker.logs.get(&place) {
                Some(log) if leads => {
                    let (epoch, end) = log.end_of_epoch(asked.leader_epoch);
                    result.with_leader_epoch(epoch).with_end_offset(end as i64)
                }
                _ => result.with_error_code(KafkaError::NotLeaderOrFollower.code()),
            }
        });
        OffsetForLeaderTopicResult::default().with_partitions(partitions.collect()).with_topic(topic.topic)
    });
    OffsetForLeaderEpochResponse::default().with_topics(topics.collect())
}

/// A Fetch by a controller, which gets no messages.
fn compare_topic_ids(broker: &SimBroker, request: FetchRequest) -> FetchResponse {
    let known = broker.run.iter().flat_map(|run| &run.metadata.topic_ids);
    let names: BTreeMap<_, _> = known.map(|(name, id)| (*id, name)).collect();
    let topics = request.topics.into_iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|asked| {
            let error = match names.get(&topic.topic_id).map(|name| (Arc::clone(name), asked.partition)) {
                None => KafkaError::UnknownTopicId,
                Some(place) if broker.offline_since(&place).is_some() => KafkaError::KafkaStorageError,
                Some(place) if broker.logs.get(&place).is_some_and(|log| log.topic_id != topic.topic_id) => {
                    KafkaError::InconsistentTopicId
                }
                Some(_) => KafkaError::NotLeaderOrFollower,
            };
            fetch_response::PartitionData::default().with_partition_index(asked.partition).with_error_code(error.code())
        });
        let response = fetch_response::FetchableTopicResponse::default();
        response.with_topic_id(topic.topic_id).with_partitions(partitions.collect())
    });
    FetchResponse::default().with_responses(topics.collect())
}

fn update_metadata(run: &mut BrokerRun, request: UpdateMetadataRequest) -> UpdateMetadataResponse {
    let accepted = run.accept(request.controller_epoch, request.broker_epoch);
    if accepted.is_ok() {
        let listed = request.live_brokers.iter().find(|broker| broker.id == request.controller_id);
        let address =
            listed.and_then(|broker| broker.endpoints.first()).map(|at| format!("{}:{}", at.host.as_str(), at.port));
        run.metadata.controller = address.map(|address| (request.controller_id.0, address));
        run.metadata.eligible = request.live_brokers.iter().map(|broker| (broker.id.0, -1)).collect();
        for topic in &request.topic_states {
            let name: &StrBytes = &topic.topic_name;
            if topic.partition_states.iter().all(|partition| partition.leader.0 == DURING_DELETE) {
                run.metadata.topic_ids.remove(name.as_str());
            } else {
                run.metadata.topic_ids.insert(name.as_str().into(), topic.topic_id);
            }
        }
    }
    UpdateMetadataResponse::default().with_error_code(code(&accepted))
}

fn accept(broker: &mut SimBroker, controller_epoch: i32, broker_epoch: i64) -> Result<(), KafkaError> {
    broker.run.as_mut().ok_or(KafkaError::BrokerNotAvailable)?.accept(controller_epoch, broker_epoch)
}

fn lead_and_follow(broker: &mut SimBroker, request: LeaderAndIsrRequest) -> LeaderAndIsrResponse {
    use leader_and_isr_response::{LeaderAndIsrPartitionError, LeaderAndIsrTopicError};

    if let Err(error) = accept(broker, request.controller_epoch, request.broker_epoch) {
        return LeaderAndIsrResponse::default().with_error_code(error.code());
    }
    let topics = request.topic_states.iter().map(|topic| {
        let errors = topic.partition_states.iter().map(|told| {
            let state = PartitionDecision {
                topic_id: topic.topic_id,
                leader: told.leader.0,
                leader_epoch: told.leader_epoch,
                partition_epoch: told.partition_epoch,
                isr: ids(&told.isr),
                replicas: ids(&told.replicas),
            };
            let place = place(&topic.topic_name, told.partition_index);
            let applied = broker.apply(&place, &state, request.is_k_raft_controller);
            LeaderAndIsrPartitionError::default().with_partition_index(place.1).with_error_code(code(&applied))
        });
        LeaderAndIsrTopicError::default().with_topic_id(topic.topic_id).with_partition_errors(errors.collect())
    });
    LeaderAndIsrResponse::default().with_topics(topics.collect())
}

fn stop_replicas(broker: &mut SimBroker, request: StopReplicaRequest) -> StopReplicaResponse {
    let accepted = accept(broker, request.controller_epoch, request.broker_epoch);
    let response = StopReplicaResponse::default().with_error_code(code(&accepted));
    if accepted.is_err() {
        return response;
    }
    for topic in &request.topic_states {
        for told in topic.partition_states.iter().filter(|told| told.delete_partition) {
            let place = place(&topic.topic_name, told.partition_index);
            let known = broker.run.as_ref().and_then(|run| run.replicas.get(&place));
            if told.leader_epoch == DURING_DELETE
                || known.is_none_or(|replica| replica.state.leader_epoch <= told.leader_epoch)
            {
                broker.delete(&place);
            }
        }
    }
    response
}

fn alter_partitions(cluster: &mut SimCluster, at: i32, request: AlterPartitionRequest) -> AlterPartitionResponse {
    use alter_partition_response::{PartitionData, TopicData};

    let from = (request.broker_id.0, request.broker_epoch);
    let topics = request.topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|asked| {
            let isr = asked.new_isr_with_epochs.iter().map(|member| member.broker_id.0).collect();
            let place = (topic.topic_id, asked.partition_index);
            let epochs = (asked.leader_epoch, asked.partition_epoch);
            let result = PartitionData::default().with_partition_index(asked.partition_index);
            Ok(match cluster.alter_partition(at, from, place, epochs, isr)? {
                Ok(state) => result
                    .with_leader_epoch(state.leader_epoch)
                    .with_partition_epoch(state.partition_epoch)
                    .with_isr(state.isr.into_iter().map(BrokerId).collect()),
                Err(error) => result.with_error_code(error.code()),
            })
        });
        Ok(TopicData::default()
            .with_topic_id(topic.topic_id)
            .with_partitions(partitions.collect::<Result<_, KafkaError>>()?))
    });
    let topics = topics.collect::<Result<Vec<_>, KafkaError>>();
    AlterPartitionResponse::default().with_error_code(code(&topics)).with_topics(topics.unwrap_or_default())
}
