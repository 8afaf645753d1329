use std::time::Duration;

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use kafka_config::BrokerRelease;
use kafka_protocol::messages::describe_configs_response::{DescribeConfigsResourceResult, DescribeConfigsResult};
use kafka_protocol::messages::fetch_response::{FetchableTopicResponse, PartitionData};
use kafka_protocol::messages::leader_and_isr_response::{LeaderAndIsrPartitionError, LeaderAndIsrTopicError};
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use kafka_protocol::messages::{
    ApiKey, DescribeConfigsResponse, FetchRequest, FetchResponse, LeaderAndIsrRequest, LeaderAndIsrResponse,
    MetadataResponse, RequestHeader, ResponseHeader, StopReplicaRequest, StopReplicaResponse, UpdateMetadataRequest,
    UpdateMetadataResponse,
};
use kafka_protocol::protocol::{Decodable as _, Encodable};
use kafka_wire::client::{BrokerLink, BrokerSettings, SettingsDenied};
use kafka_wire::convert::{from_kafka, text, to_kafka, topic_name};
use metadata_core::brokers::AssignedTopic;
use metadata_core::id::{
    BrokerEpoch, IncarnationId, KRaftLeaderEpoch, LeaderEpoch, Offset, PartitionId, Position, TimestampMs, TopicId,
    ZkControllerEpoch,
};
use metadata_core::image::{ListenerEndpoint, MetadataDelta, MetadataImage};
use metadata_core::record::{BrokerEndpoint, MetadataRecord, PartitionRecord, RegisterBrokerRecord, TopicRecord};
use metadata_core::uuid::Uuid;
use migration::propagate::{
    self, ActingController, ChannelOrder, ControllerMode, MetadataPropagator, RequestStamp, RequestType,
    StopReplicaPartition, TopicStates, UpdateMetadataRequest as Planned,
};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

use super::*;

/// A request that is identified by its epoch.
fn request(epoch: i64) -> BrokerRequest {
    let controller =
        ActingController { id: NodeId(3000), zk_epoch: ZkControllerEpoch(5), kraft_epoch: KRaftLeaderEpoch(7) };
    let stamp = RequestStamp { controller, mode: ControllerMode::KRaft, broker_epoch: Some(BrokerEpoch(epoch)) };
    BrokerRequest::UpdateMetadata(Planned {
        stamp,
        request_type: RequestType::Incremental,
        topics: Vec::new().into(),
        live_brokers: Vec::new().into(),
    })
}

fn receiver(port: u16) -> RequestReceiver {
    RequestReceiver {
        id: NodeId(1),
        epoch: Some(BrokerEpoch(1)),
        mode: ControllerMode::ZooKeeper,
        incarnation_id: IncarnationId(Uuid::from_u64_pair(1, 1)),
        endpoint: Some(ListenerEndpoint { host: "127.0.0.1".into(), port, security_protocol: 0 }),
    }
}

fn with_migration_settings(port: u16) -> RequestReceiver {
    RequestReceiver { mode: ControllerMode::KRaft, ..receiver(port) }
}

/// Reads the header of a request, and its body, as Kafka 3.9. `None` at the end of the connection.
async fn read_request(stream: &mut TcpStream) -> Option<(RequestHeader, Bytes)> {
    read_request_as(BrokerRelease::V3_9, stream).await
}

/// ApiVersions is answered on the way.
async fn read_request_as(release: BrokerRelease, stream: &mut TcpStream) -> Option<(RequestHeader, Bytes)> {
    loop {
        let length = stream.read_i32().await.ok()?;
        let mut bytes = vec![0; usize::try_from(length).unwrap()];
        stream.read_exact(&mut bytes).await.ok()?;
        if !answer_if_for_versions(release, stream, &bytes).await {
            let mut bytes = Bytes::from(bytes);
            return Some((RequestHeader::decode(&mut bytes, 2).unwrap(), bytes));
        }
    }
}

/// Returns whether the request is ApiVersions.
async fn answer_if_for_versions(release: BrokerRelease, stream: &mut TcpStream, mut request: &[u8]) -> bool {
    let is_meant = request.starts_with(&(ApiKey::ApiVersions as i16).to_be_bytes());
    if is_meant {
        let mut frame = BytesMut::new();
        frame.put_i32(RequestHeader::decode(&mut request, 1).unwrap().correlation_id);
        super::release::tests::api_versions_of(release).encode(&mut frame, 0).unwrap();
        stream.write_i32(frame.len().try_into().unwrap()).await.unwrap();
        stream.write_all(&frame).await.unwrap();
    }
    is_meant
}

/// Reads a request: its correlation id, and the epoch that identifies it. `None` at the end of the connection.
async fn asked(stream: &mut TcpStream) -> Option<(i32, i64)> {
    let (header, mut bytes) = read_request(stream).await?;
    assert_eq!((header.request_api_key, header.request_api_version), (6, 8));
    assert_eq!(header.client_id.as_deref(), Some("3000"));
    let request = UpdateMetadataRequest::decode(&mut bytes, 8).unwrap();
    assert_eq!(bytes.remaining(), 0);
    Some((header.correlation_id, request.broker_epoch))
}

async fn answer(stream: &mut TcpStream, correlation_id: i32, error_code: i16) {
    respond(stream, correlation_id, &UpdateMetadataResponse::default().with_error_code(error_code), 8).await;
}

async fn respond(stream: &mut TcpStream, correlation_id: i32, response: &impl Encodable, version: i16) {
    let mut frame = BytesMut::new();
    frame.put_i32(0);
    ResponseHeader::default().with_correlation_id(correlation_id).encode(&mut frame, 1).unwrap();
    response.encode(&mut frame, version).unwrap();
    let length = u32::try_from(frame.len() - 4).unwrap();
    frame[..4].copy_from_slice(&length.to_be_bytes());
    stream.write_all(&frame).await.unwrap();
}

async fn broker() -> (TcpListener, TcpBrokerChannel) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let channel = TcpBrokerChannel::new(ChannelSecurity::default());
    channel.open(&receiver(listener.local_addr().unwrap().port()), None).await.unwrap();
    (listener, channel)
}

#[tokio::test]
async fn requests_come_in_order_one_at_a_time_and_errors_stop_nothing() {
    let (listener, channel) = broker().await;
    channel.send(NodeId(1), vec![request(1), request(2)], Offset(0)).await.unwrap();
    channel.send(NodeId(1), vec![request(3)], Offset(0)).await.unwrap();
    let (mut stream, _) = listener.accept().await.unwrap();
    for epoch in 1..=3 {
        let (id, found) = asked(&mut stream).await.unwrap();
        assert_eq!(found, epoch);
        let early = tokio::time::timeout(Duration::from_millis(50), stream.read_u8()).await;
        assert!(early.is_err(), "the next one comes once this one is answered");
        answer(&mut stream, id, if epoch == 2 { 77 } else { 0 }).await;
    }
}

#[tokio::test]
async fn an_old_broker_gets_its_own_version_and_opens_each_log_once_before_it() {
    use kafka_protocol::messages::leader_and_isr_request::{LeaderAndIsrPartitionState, LeaderAndIsrTopicState};
    for (release, version, leaders) in [
        (BrokerRelease::V2_8, 5, &[-1, 1, 1][..]),
        (BrokerRelease::V3_1, 5, &[1, 1]),
        (BrokerRelease::V3_3, 6, &[1, 1]),
    ] {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let sending = async {
            let mut link = BrokerLink::new(Box::new(TcpStream::connect(listener.local_addr().unwrap()).await.unwrap()));
            let partition = LeaderAndIsrPartitionState::default().with_leader(1.into()).with_leader_recovery_state(1);
            let topic = LeaderAndIsrTopicState::default()
                .with_topic_id(uuid::Uuid::max())
                .with_partition_states(vec![partition]);
            let mut opened_logs = open_logs::OpenedLogs::default();
            for _ in 0..2 {
                let mut request = LeaderAndIsrRequest::default().with_topic_states(vec![topic.clone()]);
                open_logs::send_leader_and_isr(&mut link, &mut opened_logs, NodeId(1), &mut request).await.unwrap();
            }
        };
        let answering = async {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut seen = Vec::new();
            while let Some((header, mut bytes)) = read_request_as(release, &mut stream).await {
                assert_eq!(header.request_api_version, version, "{release}");
                let topic = LeaderAndIsrRequest::decode(&mut bytes, version).unwrap().topic_states.remove(0);
                assert_eq!(topic.topic_id.is_nil(), topic.partition_states[0].leader.0 < 0, "{release}");
                seen.push(topic.partition_states[0].leader.0);
                respond(&mut stream, header.correlation_id, &LeaderAndIsrResponse::default(), version).await;
            }
            seen
        };
        assert_eq!(tokio::join!(sending, answering).1, leaders, "{release}");
    }
}

#[tokio::test]
async fn a_change_is_told_once_all_its_requests_are_answered_and_a_silent_broker_is_given_up() {
    let (listener, channel) = broker().await;
    channel.open(&receiver(listener.local_addr().unwrap().port()), Some(Offset(3))).await.unwrap();
    let deliveries = channel.deliveries();
    channel.send(NodeId(1), vec![request(1), request(2)], Offset(5)).await.unwrap();
    let (mut stream, _) = listener.accept().await.unwrap();
    let mut told = std::pin::pin!(deliveries.wait_until_delivered(Offset(5), Duration::from_secs(3_600)));
    for _ in 0..2 {
        let (id, _) = asked(&mut stream).await.unwrap();
        assert!(tokio::time::timeout(Duration::ZERO, &mut told).await.is_err());
        answer(&mut stream, id, 0).await;
    }
    tokio::time::timeout(Duration::from_secs(60), told).await.unwrap();
    deliveries.wait_until_delivered(Offset(6), Duration::from_millis(1)).await;
}

#[tokio::test]
async fn what_was_not_answered_comes_again_on_a_new_connection() {
    let (listener, channel) = broker().await;
    channel.send(NodeId(1), vec![request(1), request(2)], Offset(0)).await.unwrap();
    let (mut first, _) = listener.accept().await.unwrap();
    assert_eq!(asked(&mut first).await.unwrap().1, 1);
    drop(first);
    let (mut second, _) = listener.accept().await.unwrap();
    let (id, epoch) = asked(&mut second).await.unwrap();
    assert_eq!(epoch, 1);
    // An answer with another correlation id does not count.
    answer(&mut second, id + 1, 0).await;
    let (mut third, _) = listener.accept().await.unwrap();
    for epoch in 1..=2 {
        let (id, found) = asked(&mut third).await.unwrap();
        assert_eq!(found, epoch);
        answer(&mut third, id, 0).await;
    }
}

/// Accepts a connection, and responds to its first request as a run with migration settings and this epoch does.
async fn accept_as_run(listener: &TcpListener, epoch: i64) -> TcpStream {
    let (mut stream, _) = listener.accept().await.unwrap();
    let (header, mut body) = read_request(&mut stream).await.unwrap();
    assert_eq!(header.request_api_key, ApiKey::StopReplica as i16);
    let request = StopReplicaRequest::decode(&mut body, 4).unwrap();
    assert!(request.is_k_raft_controller && request.topic_states.is_empty(), "{request:?}");
    let is_stale = request.broker_epoch != -1 && request.broker_epoch < epoch;
    let code = if is_stale { kafka_common::KafkaError::StaleBrokerEpoch.code() } else { 0 };
    respond(&mut stream, header.correlation_id, &StopReplicaResponse::default().with_error_code(code), 4).await;
    stream
}

#[tokio::test]
async fn requests_never_reach_a_restarted_broker_that_is_not_registered_yet() {
    const UNREGISTERED: i64 = -1;
    let (listener, channel) = broker().await;
    channel.open(&with_migration_settings(listener.local_addr().unwrap().port()), None).await.unwrap();
    channel.send(NodeId(1), vec![request(1), request(2)], Offset(0)).await.unwrap();
    let mut registered = accept_as_run(&listener, 1).await;
    let (id, _) = asked(&mut registered).await.unwrap();
    answer(&mut registered, id, 0).await;
    assert_eq!(asked(&mut registered).await.unwrap().1, 2, "one check serves the whole connection");
    drop(registered);

    for _ in 0..2 {
        assert_eq!(asked(&mut accept_as_run(&listener, UNREGISTERED).await).await, None);
    }
    assert!(channel.watch_broker_errors().borrow()[&NodeId(1)].contains("has been restarted"));
    assert_eq!(asked(&mut accept_as_run(&listener, 1).await).await.unwrap().1, 2, "nothing was dropped");
}

#[tokio::test]
async fn a_full_queue_takes_no_more_and_an_empty_one_any_number() {
    let (listener, channel) = broker().await;
    let send = async |count: i64| channel.send(NodeId(1), (0..count).map(request).collect(), Offset(0)).await.unwrap();
    let more_than_full = QUEUE_MAX as i64 + 1;
    assert_eq!(send(more_than_full).await, EnqueueOutcome::Queued);
    assert_eq!(send(1).await, EnqueueOutcome::Full);
    let port = listener.local_addr().unwrap().port();
    channel.open(&receiver(port), None).await.unwrap();
    for _ in 0..QUEUE_MAX {
        assert_eq!(send(1).await, EnqueueOutcome::Queued);
    }
    assert_eq!(send(1).await, EnqueueOutcome::Full);
}

#[tokio::test]
async fn a_queue_that_is_opened_anew_holds_nothing_of_before() {
    let (listener, channel) = broker().await;
    let port = listener.local_addr().unwrap().port();
    channel.send(NodeId(1), vec![request(1), request(2)], Offset(0)).await.unwrap();
    let (mut old, _) = listener.accept().await.unwrap();
    assert_eq!(asked(&mut old).await.unwrap().1, 1);
    channel.open(&receiver(port), None).await.unwrap();
    assert_eq!(asked(&mut old).await, None, "its connection is closed");
    channel.send(NodeId(1), vec![request(9)], Offset(0)).await.unwrap();
    let (mut new, _) = listener.accept().await.unwrap();
    assert_eq!(asked(&mut new).await.unwrap().1, 9);
    channel.close(NodeId(1)).await.unwrap();
    channel.close(NodeId(1)).await.unwrap();
    let refused = channel.send(NodeId(1), vec![request(1)], Offset(0)).await.unwrap_err();
    assert_eq!(refused.kind(), ErrorKind::Conflict);
}

/// S32: a broker that does not answer delays no other.
#[tokio::test]
async fn a_dead_broker_does_not_hold_up_the_others() {
    let (listener, channel) = broker().await;
    let mut dead = receiver(listener.local_addr().unwrap().port());
    dead.id = NodeId(2);
    dead.endpoint = None;
    channel.open(&dead, None).await.unwrap();
    channel.send(NodeId(2), vec![request(1)], Offset(0)).await.unwrap();
    channel.send(NodeId(1), vec![request(1)], Offset(0)).await.unwrap();
    let (mut stream, _) = listener.accept().await.unwrap();
    assert_eq!(asked(&mut stream).await.unwrap().1, 1);
}

/// Answers a request for a broker's settings with Kafka's defaults. Returns whether `frame` was such a request.
async fn answer_if_for_settings(stream: &mut TcpStream, frame: &[u8]) -> bool {
    let header = RequestHeader::decode(&mut Bytes::copy_from_slice(frame), 1).unwrap();
    if header.request_api_key != ApiKey::DescribeConfigs as i16 {
        return false;
    }
    let setting = DescribeConfigsResourceResult::default().with_name(text("min.insync.replicas"));
    let result = DescribeConfigsResult::default().with_configs(vec![setting.with_value(Some(text("1")))]);
    let mut body = BytesMut::new();
    ResponseHeader::default().with_correlation_id(header.correlation_id).encode(&mut body, 0).unwrap();
    DescribeConfigsResponse::default().with_results(vec![result]).encode(&mut body, 1).unwrap();
    stream.write_i32(i32::try_from(body.len()).unwrap()).await.unwrap();
    stream.write_all(&body).await.unwrap();
    true
}

/// Answers every other request with this code, as a StopReplica or UpdateMetadata response. Returns its port, and counts the
/// requests.
async fn answers(code: i16) -> (u16, Arc<std::sync::atomic::AtomicUsize>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    let asked = Arc::<std::sync::atomic::AtomicUsize>::default();
    let count = Arc::clone(&asked);
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            while let Ok(length) = stream.read_i32().await {
                let mut bytes = vec![0; usize::try_from(length).unwrap()];
                stream.read_exact(&mut bytes).await.unwrap();
                if answer_if_for_versions(BrokerRelease::V3_9, &mut stream, &bytes).await
                    || answer_if_for_settings(&mut stream, &bytes).await
                {
                    continue;
                }
                let header = RequestHeader::decode(&mut Bytes::from(bytes), 2).unwrap();
                count.fetch_add(1, std::sync::atomic::Ordering::SeqCst);
                // Error code, no partitions, no tagged fields: an UpdateMetadata response, plus its length.
                let mut body = BytesMut::new();
                ResponseHeader::default().with_correlation_id(header.correlation_id).encode(&mut body, 1).unwrap();
                body.put_i16(code);
                body.put_slice(if header.request_api_key == 5 { &[1, 0] } else { &[0] });
                stream.write_i32(i32::try_from(body.len()).unwrap()).await.unwrap();
                stream.write_all(&body).await.unwrap();
            }
        }
    });
    (port, asked)
}

#[tokio::test]
async fn a_probe_finds_brokers_that_would_refuse_our_requests_and_is_not_repeated_too_often() {
    const STALE_BROKER_EPOCH: i16 = 77;
    const NOT_ALLOWED: i16 = 31;
    for (code, trouble) in [(STALE_BROKER_EPOCH, None), (NOT_ALLOWED, Some("ClusterAction"))] {
        let (port, asked) = answers(code).await;
        let channel = TcpBrokerChannel::new(ChannelSecurity::default()).with_settings_rules(Arc::new(NoObjections));
        for _ in 0..3 {
            channel.probe(&[with_migration_settings(port)], NodeId(3000)).await;
            let broker_errors = channel.watch_broker_errors().borrow().clone();
            assert_eq!(broker_errors.len(), usize::from(trouble.is_some()), "{broker_errors:?}");
            assert!(trouble.is_none_or(|part| broker_errors[&NodeId(1)].contains(part)), "{broker_errors:?}");
        }
        assert_eq!(asked.load(std::sync::atomic::Ordering::SeqCst), 1);
        channel.expire_probes();
        channel.probe(&[with_migration_settings(port)], NodeId(3000)).await;
        let expected = if trouble.is_none() { 2 } else { 1 };
        assert_eq!(asked.load(std::sync::atomic::Ordering::SeqCst), expected, "only a pass expires");
    }
    let channel = TcpBrokerChannel::new(ChannelSecurity::default());
    let mut secured = receiver(1);
    secured.endpoint.as_mut().unwrap().security_protocol = 2;
    channel.probe(&[secured], NodeId(3000)).await;
    assert!(channel.watch_broker_errors().borrow()[&NodeId(1)].contains("no user is configured"));
}

/// A request that was refused because the controller was not authorized is accepted once it is; nothing may be lost.
#[tokio::test]
async fn who_refuses_the_controller_is_known_and_keeps_what_it_is_owed() {
    let (port, _) = answers(31).await;
    let channel = TcpBrokerChannel::new(ChannelSecurity::default());
    let mut broker_errors = channel.watch_broker_errors();
    channel.open(&receiver(port), None).await.unwrap();
    channel.send(NodeId(1), vec![request(1)], Offset(0)).await.unwrap();
    let told = broker_errors.wait_for(|all| all.contains_key(&NodeId(1)));
    tokio::time::timeout(Duration::from_secs(30), told).await.unwrap().unwrap();
    channel.close(NodeId(1)).await.unwrap();
    assert!(channel.watch_broker_errors().borrow().is_empty());
}

/// Partitions by topic name and number.
type Replicas<T> = BTreeMap<(String, i32), T>;

/// A broker in ZooKeeper mode with these replicas, by the ids in their `partition.metadata`. It behaves as Kafka 3.9
/// does.
struct Disks {
    replicas: Mutex<Replicas<TopicId>>,
    /// Topics by the ids that its controller has sent it.
    known: BTreeMap<TopicId, &'static str>,
    /// The number of requests that it has answered.
    answered: watch::Sender<usize>,
}

const NOT_LEADER_OR_FOLLOWER: i16 = 6;
const UNKNOWN_TOPIC_ID: i16 = 100;
const INCONSISTENT_TOPIC_ID: i16 = 103;
const STALE_CONTROLLER_EPOCH: i16 = 11;

impl Disks {
    async fn with(replicas: &[(&str, i32, TopicId)]) -> (Arc<Self>, TcpBrokerChannel) {
        let (disks, _, channel) = Self::knowing(replicas, BTreeMap::new()).await;
        (disks, channel)
    }

    async fn knowing(
        replicas: &[(&str, i32, TopicId)],
        known: BTreeMap<TopicId, &'static str>,
    ) -> (Arc<Self>, u16, TcpBrokerChannel) {
        let replicas = replicas.iter().map(|(name, number, id)| (((*name).to_owned(), *number), *id)).collect();
        let disks = Arc::new(Self { replicas: Mutex::new(replicas), known, answered: watch::Sender::new(0) });
        let (listener, channel) = broker().await;
        let port = listener.local_addr().unwrap().port();
        let served = Arc::clone(&disks);
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                served.serve(stream).await;
            }
        });
        (disks, port, channel)
    }

    fn names(&self) -> Vec<String> {
        self.replicas.lock().keys().map(|(name, partition)| format!("{name}-{partition}")).collect()
    }

    async fn serve(&self, mut stream: TcpStream) {
        while let Ok(length) = stream.read_i32().await {
            let mut bytes = vec![0; usize::try_from(length).unwrap()];
            stream.read_exact(&mut bytes).await.unwrap();
            if answer_if_for_versions(BrokerRelease::V3_9, &mut stream, &bytes).await
                || answer_if_for_settings(&mut stream, &bytes).await
            {
                continue;
            }
            let mut bytes = Bytes::from(bytes);
            let header = RequestHeader::decode(&mut bytes, 2).unwrap();
            let mut body = BytesMut::new();
            ResponseHeader::default().with_correlation_id(header.correlation_id).encode(&mut body, 1).unwrap();
            match header.request_api_key {
                1 => self.fetch(&FetchRequest::decode(&mut bytes, 13).unwrap()).encode(&mut body, 13).unwrap(),
                3 => self.metadata().encode(&mut body, METADATA_VERSION).unwrap(),
                4 => self.lead(&LeaderAndIsrRequest::decode(&mut bytes, 7).unwrap()).encode(&mut body, 7).unwrap(),
                5 => self.stop(&StopReplicaRequest::decode(&mut bytes, 4).unwrap()).encode(&mut body, 4).unwrap(),
                6 => UpdateMetadataResponse::default().encode(&mut body, 8).unwrap(),
                other => panic!("unexpected request {other}"),
            }
            stream.write_i32(i32::try_from(body.len()).unwrap()).await.unwrap();
            stream.write_all(&body).await.unwrap();
            self.answered.send_modify(|count| *count += 1);
        }
    }

    fn metadata(&self) -> MetadataResponse {
        let topics = self.known.iter().map(|(id, name)| {
            MetadataResponseTopic::default().with_name(Some(topic_name(name))).with_topic_id(to_kafka(id.0))
        });
        MetadataResponse::default().with_topics(topics.collect())
    }

    /// The ids are checked before the leader.
    fn fetch(&self, request: &FetchRequest) -> FetchResponse {
        let replicas = self.replicas.lock();
        let topics = request.topics.iter().map(|topic| {
            let id = TopicId(from_kafka(topic.topic_id));
            let partitions = topic.partitions.iter().map(|partition| {
                let there = self.known.get(&id).map(|name| replicas.get(&((*name).to_owned(), partition.partition)));
                let code = match there {
                    None => UNKNOWN_TOPIC_ID,
                    Some(Some(there)) if *there != id => INCONSISTENT_TOPIC_ID,
                    Some(_) => NOT_LEADER_OR_FOLLOWER,
                };
                PartitionData::default().with_partition_index(partition.partition).with_error_code(code)
            });
            FetchableTopicResponse::default().with_topic_id(topic.topic_id).with_partitions(partitions.collect())
        });
        FetchResponse::default().with_responses(topics.collect())
    }

    /// Ids are checked first, then epochs: an existing replica has epoch 5.
    fn lead(&self, request: &LeaderAndIsrRequest) -> LeaderAndIsrResponse {
        let mut replicas = self.replicas.lock();
        let topics = request.topic_states.iter().map(|topic| {
            let id = TopicId(from_kafka(topic.topic_id));
            let errors = topic.partition_states.iter().map(|partition| {
                let key = (topic.topic_name.0.to_string(), partition.partition_index);
                let code = match replicas.get(&key) {
                    Some(there) if *there != id => INCONSISTENT_TOPIC_ID,
                    Some(_) if partition.leader_epoch <= 5 => STALE_CONTROLLER_EPOCH,
                    None if partition.leader_epoch < -1 => STALE_CONTROLLER_EPOCH,
                    _ => {
                        replicas.insert(key, id);
                        0
                    }
                };
                LeaderAndIsrPartitionError::default()
                    .with_partition_index(partition.partition_index)
                    .with_error_code(code)
            });
            LeaderAndIsrTopicError::default().with_topic_id(topic.topic_id).with_partition_errors(errors.collect())
        });
        LeaderAndIsrResponse::default().with_topics(topics.collect())
    }

    /// By name: deletes whatever is there.
    fn stop(&self, request: &StopReplicaRequest) -> StopReplicaResponse {
        let mut replicas = self.replicas.lock();
        for topic in &request.topic_states {
            for partition in topic.partition_states.iter().filter(|partition| partition.delete_partition) {
                replicas.remove(&(topic.topic_name.0.to_string(), partition.partition_index));
            }
        }
        StopReplicaResponse::default()
    }
}

fn id(of: u64) -> TopicId {
    TopicId(Uuid::from_u64_pair(9, of))
}

/// ZooKeeper has the topic `orders` under another id than the disks. It is taken over nevertheless, and then deleted:
/// its messages stay.
#[tokio::test]
async fn a_replica_is_deleted_only_if_the_broker_says_that_it_is_of_the_very_topic() {
    let there =
        [("orders", 0, id(1)), ("anew", 0, id(3)), ("anew", 1, id(3)), ("moved", 0, id(5)), ("stays", 0, id(6))];
    let (disks, channel) = Disks::with(&there).await;
    let BrokerRequest::UpdateMetadata(Planned { stamp, .. }) = request(1) else { panic!("it is one") };
    let partition = |partition, leader_epoch| StopReplicaPartition { partition: PartitionId(partition), leader_epoch };
    let topic = |name: &str, id, partitions| TopicStates { name: name.into(), id, partitions };
    let topics = vec![
        topic("orders", id(2), vec![partition(0, None)]),
        // Created again and deleted twice: its replicas belong to the second one.
        topic("anew", id(7), vec![partition(0, None)]),
        topic("anew", id(3), vec![partition(0, None), partition(1, None)]),
        topic("moved", id(5), vec![partition(0, Some(LeaderEpoch(6)))]),
        topic("never-there", id(8), vec![partition(0, None)]),
    ];
    let stop = BrokerRequest::StopReplica(propagate::StopReplicaRequest { stamp, topics });
    channel.send(NodeId(1), vec![stop, request(1)], Offset(0)).await.unwrap();
    // Two LeaderAndIsr requests, because each can contain a name only once; the deletion; and what follows it.
    disks.answered.subscribe().wait_for(|count| *count == 4).await.unwrap();
    assert_eq!(disks.names(), ["orders-0", "stays-0"]);
}

#[tokio::test]
async fn a_deletion_that_is_refused_for_an_outdated_epoch_is_not_answered() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let channel = TcpBrokerChannel::new(ChannelSecurity::default());
    channel.open(&receiver(listener.local_addr().unwrap().port()), Some(Offset(1))).await.unwrap();
    let BrokerRequest::UpdateMetadata(Planned { stamp, .. }) = request(1) else { panic!("it is one") };
    let partitions = vec![StopReplicaPartition { partition: PartitionId(0), leader_epoch: None }];
    let topics = vec![TopicStates { name: "orders".into(), id: id(1), partitions }];
    let stop = BrokerRequest::StopReplica(propagate::StopReplicaRequest { stamp, topics });
    channel.send(NodeId(1), vec![stop], Offset(2)).await.unwrap();
    let (mut stream, _) = listener.accept().await.unwrap();
    let (header, _) = read_request(&mut stream).await.unwrap();
    let refusal = LeaderAndIsrResponse::default().with_error_code(kafka_common::KafkaError::StaleBrokerEpoch.code());
    respond(&mut stream, header.correlation_id, &refusal, 7).await;
    let mut broker_errors = channel.watch_broker_errors();
    tokio::select! {
        broker_errors = broker_errors.wait_for(|errors| !errors.is_empty()) => assert!(broker_errors.unwrap()[&NodeId(1)].contains("refuses to delete")),
        () = async { while channel.taken()[&NodeId(1)].end == Offset(1) { tokio::task::yield_now().await } } => {}
    }
    assert_eq!(channel.taken()[&NodeId(1)].end, Offset(1));
}

/// After a takeover that the check did not prevent, the broker refuses to serve the topic under that id, and does
/// nothing else.
#[tokio::test]
async fn nothing_is_deleted_on_a_broker_that_has_other_ids_than_the_log() {
    let (disks, channel) = Disks::with(&[("orders", 0, id(1)), ("unknown", 0, id(3))]).await;
    let record = |of: u64, name: &str| TopicRecord { topic_id: id(of), name: name.into(), ..Default::default() };
    let end_point = BrokerEndpoint { name: "PLAINTEXT".into(), host: "h".into(), port: 1, ..Default::default() };
    let broker = RegisterBrokerRecord {
        broker_id: NodeId(1),
        is_migrating_zk_broker: true,
        incarnation_id: broker_registry::watched_incarnation(1),
        end_points: vec![end_point],
        fenced: false,
        ..Default::default()
    };
    let partition = PartitionRecord {
        topic_id: id(2),
        partition_id: PartitionId(0),
        replicas: vec![NodeId(1)],
        isr: vec![NodeId(1)],
        ..Default::default()
    };
    let mut delta = MetadataDelta::new(&MetadataImage::empty());
    let records: [MetadataRecord; 3] = [broker.into(), record(2, "orders").into(), partition.into()];
    for record in &records {
        delta.replay(record).unwrap();
    }
    let image = delta.apply(Position::START, TimestampMs(0));
    let BrokerRequest::UpdateMetadata(Planned { stamp, .. }) = request(1) else { panic!("it is one") };
    for order in MetadataPropagator::new(stamp.controller, "PLAINTEXT").plan(&image) {
        if let ChannelOrder::Send(id, requests) = order {
            channel.send(id, requests, Offset(0)).await.unwrap();
        }
    }
    channel.send(NodeId(1), vec![request(1)], Offset(0)).await.unwrap();
    disks.answered.subscribe().wait_for(|count| *count == 3).await.unwrap();
    assert_eq!(disks.names(), ["orders-0", "unknown-0"]);
}

/// The topics in ZooKeeper at each reading.
struct TopicReadings(Mutex<Vec<Vec<AssignedTopic>>>);

#[async_trait]
impl AssignedTopics for TopicReadings {
    async fn list_assigned_topics(&self) -> Result<Vec<AssignedTopic>> {
        Ok(self.0.lock().remove(0))
    }
}

#[tokio::test]
async fn a_probe_finds_topics_that_a_broker_keeps_under_other_ids() {
    let topic = |name: &str, of| AssignedTopic {
        name: name.to_owned(),
        id: Some(id(of)),
        replicas: [(PartitionId(0), vec![NodeId(1)])].into(),
    };
    let same = topic("same", 1);
    let other = topic("other", 2);
    let short_lived = topic("short", 3);
    let unknown = topic("new", 4);
    let cases = [
        (vec![vec![same.clone()]], None),
        (vec![vec![same.clone(), other]], Some("other-0 (")),
        (vec![vec![topic("other", 1)]], Some("than the brokers use for them: other (")),
        (vec![vec![same.clone(), short_lived], vec![same.clone()]], None),
        (vec![vec![same, unknown.clone()], vec![unknown]], Some("new (")),
    ];
    for (readings, found) in cases {
        let there = [("same", 0, id(1)), ("other", 0, id(9))];
        let known = [(id(1), "same"), (id(2), "other")].into();
        let (disks, port, channel) = Disks::knowing(&there, known).await;
        let channel = channel
            .with_topics_of(Arc::new(TopicReadings(Mutex::new(readings))))
            .with_settings_rules(Arc::new(NoObjections));
        channel.probe(&[with_migration_settings(port)], NodeId(3000)).await;
        let broker_errors = channel.watch_broker_errors().borrow().clone();
        assert_eq!(broker_errors.len(), usize::from(found.is_some()), "{broker_errors:?}");
        assert!(found.is_none_or(|part| broker_errors[&NodeId(1)].contains(part)), "{broker_errors:?}");
        assert_eq!(disks.names(), ["other-0", "same-0"]);
    }
}

#[derive(Debug)]
struct NoObjections;

impl SettingsRules for NoObjections {
    fn find_objections(&self, _: &RequestReceiver, _: Result<BrokerSettings, SettingsDenied>) -> Vec<String> {
        Vec::new()
    }
}
