//! Registration, heartbeats and shutdown of brokers.

use broker_service::serve::AdminOptions;
use kafka_log::batch::RecordBatch;
use kafka_protocol::messages::alter_partition_request::{BrokerState, PartitionData, TopicData};
use kafka_protocol::messages::broker_registration_request::{Feature, Listener};
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic, ReplicaState};
use kafka_protocol::messages::{
    AllocateProducerIdsRequest, AlterPartitionRequest, ApiVersionsRequest, BrokerHeartbeatRequest,
    BrokerHeartbeatResponse, BrokerId, BrokerRegistrationRequest, DescribeQuorumRequest, FetchRequest,
    FetchSnapshotRequest, UnregisterBrokerRequest, describe_quorum_request, fetch_snapshot_request,
};
use kafka_protocol::protocol::StrBytes;
use metadata_core::id::{LeaderEpoch, NodeId, PartitionEpoch, PartitionId, TopicId};
use metadata_core::image::{ConfigResourceType, MetadataImage};
use metadata_core::log::MetadataLog as _;
use metadata_core::record::{ConfigRecord, PartitionRecord, TopicRecord, VersionedRecord};
use metadata_core::uuid::Uuid;
use uuid::Uuid as KafkaUuid;

use super::client::Client;
use super::test_controller::{CLUSTER, TestController};

const TOPIC: TopicId = TopicId(Uuid::from_u64_pair(7, 1));
const METADATA_TOPIC: KafkaUuid = KafkaUuid::from_u64_pair(0, 1);

fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

pub(crate) fn registration(id: i32, run: u64) -> BrokerRegistrationRequest {
    BrokerRegistrationRequest::default()
        .with_broker_id(BrokerId(id))
        .with_cluster_id(text(CLUSTER))
        .with_incarnation_id(KafkaUuid::from_u64_pair(8, u64::from(id.unsigned_abs()) << 32 | run))
        .with_listeners(vec![
            Listener::default().with_name(text("PLAINTEXT")).with_host(text("localhost")).with_port(9092),
        ])
        .with_features(vec![
            Feature::default()
                .with_name(text("metadata.version"))
                .with_min_supported_version(1)
                .with_max_supported_version(21),
        ])
        .with_log_dirs(vec![KafkaUuid::from_u64_pair(9, id.unsigned_abs().into())])
}

fn heartbeat(id: i32, epoch: i64, offset: i64) -> BrokerHeartbeatRequest {
    BrokerHeartbeatRequest::default()
        .with_broker_id(BrokerId(id))
        .with_broker_epoch(epoch)
        .with_current_metadata_offset(offset)
}

/// A Fetch like those of Kafka's observers: without a limit for the partition, which is decoded as 0.
pub(crate) fn fetch(replica: i32, leader_epoch: i32, offset: i64, last_epoch: i32) -> FetchRequest {
    let partition = FetchPartition::default()
        .with_current_leader_epoch(leader_epoch)
        .with_fetch_offset(offset)
        .with_last_fetched_epoch(last_epoch);
    FetchRequest::default()
        .with_cluster_id(Some(text(CLUSTER)))
        .with_replica_state(ReplicaState::default().with_replica_id(BrokerId(replica)))
        .with_max_wait_ms(0)
        .with_max_bytes(8 << 20)
        .with_topics(vec![FetchTopic::default().with_topic_id(METADATA_TOPIC).with_partitions(vec![partition])])
}

/// Registers a broker, and has it unfenced. Returns its epoch.
pub(crate) async fn joined(served: &TestController, client: &mut Client, id: i32) -> i64 {
    let registered = client.ask(&registration(id, 1), 4).await;
    assert_eq!(registered.error_code, 0);
    let end = served.log.image().position().end_offset.0;
    let heard = client.ask(&heartbeat(id, registered.broker_epoch, end - 1), 1).await;
    assert_eq!((heard.error_code, heard.is_caught_up, heard.is_fenced), (0, true, false), "{heard:?}");
    registered.broker_epoch
}

#[tokio::test(flavor = "multi_thread")]
async fn a_broker_registers_reads_the_log_and_is_let_in() {
    let served = TestController::start().await;
    let mut client = served.client().await;
    let versions = client.ask(&ApiVersionsRequest::default(), 4).await;
    assert!(versions.api_keys.iter().any(|api| api.api_key == 62 && api.max_version == 4));
    assert_eq!(versions.finalized_features[0].max_version_level, 21);

    let registered = client.ask(&registration(1, 1), 4).await;
    assert_eq!(registered.error_code, 0);
    let epoch = registered.broker_epoch;
    // S9: it stays fenced until it has read the log up to its registration.
    let behind = client.ask(&heartbeat(1, epoch, epoch - 1), 1).await;
    assert_eq!((behind.is_caught_up, behind.is_fenced), (false, true));
    assert_eq!(client.ask(&heartbeat(1, epoch + 1, epoch), 1).await.error_code, 77);

    // It reads from start to end, as an observer does.
    let leader_epoch = served.log.wait_for_leadership(None).await.unwrap().epoch.0;
    let mut offset = 0;
    let mut last_epoch = 0;
    let mut answers = 0;
    while offset <= epoch {
        answers += 1;
        let answer = client.ask(&fetch(1, leader_epoch, offset, last_epoch), 17).await;
        let data = &answer.responses[0].partitions[0];
        assert_eq!((data.error_code, data.current_leader.leader_id.0), (0, 3000));
        let mut bytes = &data.records.as_ref().unwrap()[..];
        assert!(!bytes.is_empty());
        while !bytes.is_empty() {
            let batch = RecordBatch::parse(bytes).unwrap();
            assert_eq!(batch.header().base_offset.0, offset);
            offset = batch.header().end_offset().0;
            last_epoch = batch.header().epoch.0;
            bytes = &bytes[batch.bytes().len()..];
        }
    }
    assert_eq!(answers, 1, "it would mistake this part for the whole log, and set aside replicas of later topics");
    let inside: BrokerHeartbeatResponse = client.ask(&heartbeat(1, epoch, offset - 1), 1).await;
    assert_eq!((inside.is_caught_up, inside.is_fenced), (true, false));
    assert!(!served.log.image().cluster().broker(NodeId(1)).unwrap().fenced);

    let asked = describe_quorum_request::TopicData::default()
        .with_topic_name(kafka_protocol::messages::TopicName(text("__cluster_metadata")))
        .with_partitions(vec![Default::default()]);
    let quorum = client.ask(&DescribeQuorumRequest::default().with_topics(vec![asked]), 2).await;
    let data = &quorum.topics[0].partitions[0];
    assert_eq!(
        (data.leader_id.0, data.current_voters[0].replica_id.0, data.observers[0].replica_id.0),
        (3000, 3000, 1)
    );
    assert_eq!(quorum.nodes[0].listeners[0].port, 9093);
}

/// Makes the log longer than one response can hold.
async fn grown(served: &TestController) {
    let config = |number: i32| {
        let resource_type = ConfigResourceType::Broker.code();
        let name = format!("a.{number}");
        VersionedRecord::new(
            ConfigRecord { resource_type, name, value: Some("x".repeat(32_000)), ..Default::default() },
            0,
        )
    };
    for first in [0, 100, 200] {
        served.append((first..first + 100).map(config).collect()).await;
    }
}

/// Follows the log as `KafkaRaftClient` does: it never assumes a high watermark above its own end, and publishes its
/// metadata once it has read up to the high watermark that it knows.
struct Follower {
    id: i32,
    leader_epoch: i32,
    offset: i64,
    last_epoch: i32,
    high_watermark: Option<i64>,
}

impl Follower {
    async fn of(served: &TestController, id: i32) -> Self {
        let leader_epoch = served.log.wait_for_leadership(None).await.unwrap().epoch.0;
        Self { id, leader_epoch, offset: 0, last_epoch: 0, high_watermark: None }
    }

    /// Sends one Fetch. Returns the snapshot that it should begin with, if there is one.
    async fn asks(&mut self, client: &mut Client) -> Option<(i64, i32)> {
        let ask = fetch(self.id, self.leader_epoch, self.offset, self.last_epoch).with_max_wait_ms(500);
        let answer = client.ask(&ask, 17).await;
        let data = &answer.responses[0].partitions[0];
        assert_eq!((data.error_code, data.current_leader.leader_id.0), (0, 3000));
        if data.snapshot_id.end_offset >= 0 {
            return Some((data.snapshot_id.end_offset, data.snapshot_id.epoch));
        }
        let mut bytes = &data.records.as_ref().unwrap()[..];
        while !bytes.is_empty() {
            let batch = RecordBatch::parse(bytes).unwrap();
            self.offset = batch.header().end_offset().0;
            self.last_epoch = batch.header().epoch.0;
            bytes = &bytes[batch.bytes().len()..];
        }
        if data.high_watermark >= 0 {
            self.high_watermark = Some(data.high_watermark.min(self.offset));
        }
        None
    }

    /// Reads the whole snapshot, whose end then counts as the high watermark.
    async fn begins_with(&mut self, (end_offset, epoch): (i64, i32), client: &mut Client) {
        let id = fetch_snapshot_request::SnapshotId::default().with_end_offset(end_offset).with_epoch(epoch);
        let mut read = 0;
        loop {
            let partition = fetch_snapshot_request::PartitionSnapshot::default()
                .with_current_leader_epoch(self.leader_epoch)
                .with_snapshot_id(id.clone())
                .with_position(read);
            let topic = fetch_snapshot_request::TopicSnapshot::default()
                .with_name(kafka_protocol::messages::TopicName(text("__cluster_metadata")))
                .with_partitions(vec![partition]);
            let ask = FetchSnapshotRequest::default()
                .with_cluster_id(Some(text(CLUSTER)))
                .with_replica_id(BrokerId(self.id))
                .with_max_bytes(i32::MAX)
                .with_topics(vec![topic]);
            let answer = client.ask(&ask, 0).await;
            let piece = &answer.topics[0].partitions[0];
            assert_eq!((piece.error_code, piece.position), (0, read));
            read += i64::try_from(piece.unaligned_records.len()).unwrap();
            if read == piece.size {
                break;
            }
        }
        self.offset = end_offset;
        self.last_epoch = epoch;
        self.high_watermark = Some(end_offset);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_broker_that_starts_takes_no_part_of_the_log_for_all_of_it() {
    let served = TestController::start().await;
    let mut client = served.client().await;
    grown(&served).await;
    topic(&served).await;
    let end = served.log.image().position().end_offset.0;
    // A new broker, and one that was down for a long time.
    for offset in [0, 1] {
        let mut broker = Follower { offset, last_epoch: offset as i32, ..Follower::of(&served, 1).await };
        let mut answers = 0;
        while broker.offset < end {
            assert_eq!(broker.high_watermark, None, "whenever the controller dies, it waits for more");
            assert_eq!(broker.asks(&mut client).await, None);
            answers += 1;
        }
        assert!(answers > 1, "the log fits into one answer");
        assert!(broker.high_watermark >= Some(end), "{:?} of {end}", broker.high_watermark);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_broker_that_begins_with_a_snapshot_knows_all_that_was_there_when_it_began() {
    let served = TestController::start().await;
    let mut clients = [served.client().await, served.client().await];
    let old = served.log.take_snapshot().await.unwrap().end_offset.0;
    topic(&served).await;
    let began = served.log.image().position().end_offset.0;
    let snapshot_for = async |broker: &mut Follower, client: &mut Client| loop {
        if let Some(snapshot) = broker.asks(client).await {
            return snapshot;
        }
        assert_eq!((broker.offset, broker.high_watermark), (0, None), "it waits");
    };
    let mut broker = Follower::of(&served, 1).await;
    let snapshot = snapshot_for(&mut broker, &mut clients[0]).await;
    assert!(old < began && snapshot.0 >= began, "{old} {began} {snapshot:?}");

    // It may ask again after a timeout, and gets the same one, however much the log has grown.
    grown(&served).await;
    assert_eq!(snapshot_for(&mut broker, &mut clients[0]).await, snapshot);
    let mut other = Follower::of(&served, 2).await;
    assert!(snapshot_for(&mut other, &mut clients[1]).await.0 > snapshot.0, "another one begins now");

    broker.begins_with(snapshot, &mut clients[0]).await;
    let end = served.log.image().position().end_offset.0;
    while broker.offset < end {
        assert_eq!(broker.asks(&mut clients[0]).await, None);
    }
    assert!(broker.high_watermark >= Some(end), "{:?} of {end}", broker.high_watermark);
}

#[tokio::test(flavor = "multi_thread")]
async fn blocks_of_producer_ids_do_not_meet() {
    let served = TestController::start().await;
    let mut client = served.client().await;
    let epoch = joined(&served, &mut client, 1).await;
    let ask = AllocateProducerIdsRequest::default().with_broker_id(BrokerId(1)).with_broker_epoch(epoch);
    let first = client.ask(&ask, 0).await;
    let second = client.ask(&ask, 0).await;
    assert_eq!((first.error_code, first.producer_id_len), (0, 1000));
    assert!(second.producer_id_start.0 >= first.producer_id_start.0 + 1000, "{first:?} {second:?}");
    let stale = client.ask(&ask.with_broker_epoch(epoch + 1), 0).await;
    assert_eq!(stale.error_code, 77);
}

/// A topic whose only partition is on 1 and 2, led by 1.
async fn topic(served: &TestController) {
    topic_led_by(served, NodeId(1)).await;
}

async fn topic_led_by(served: &TestController, leader: NodeId) {
    let topic = TopicRecord { name: "orders".into(), topic_id: TOPIC, ..Default::default() };
    let partition = PartitionRecord {
        topic_id: TOPIC,
        partition_id: PartitionId(0),
        replicas: vec![NodeId(1), NodeId(2)],
        isr: vec![NodeId(1), NodeId(2)],
        leader,
        leader_epoch: LeaderEpoch(0),
        partition_epoch: PartitionEpoch(0),
        ..Default::default()
    };
    served.append(vec![VersionedRecord::new(topic, 0), VersionedRecord::new(partition, 0)]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_broker_that_falls_silent_leads_no_more_and_comes_back() {
    let served = TestController::start_with_session(std::time::Duration::from_secs(2)).await;
    let mut clients = [served.client().await, served.client().await];
    let first = joined(&served, &mut clients[0], 1).await;
    let second = joined(&served, &mut clients[1], 2).await;
    topic(&served).await;
    let leads = |image: &metadata_core::image::MetadataImage| {
        image.topics().partition(TOPIC, PartitionId(0)).map(|partition| (partition.leader, partition.isr.to_vec()))
    };
    let [_, other] = &mut clients;
    // 2 continues, and 1 is silent.
    let moved = Some((Some(NodeId(2)), vec![NodeId(2)]));
    let waiting = async {
        while leads(&served.log.image()) != moved {
            let heard = other.ask(&heartbeat(2, second, i64::MAX), 1).await;
            assert_eq!((heard.error_code, heard.is_fenced), (0, false));
            tokio::time::sleep(std::time::Duration::from_millis(100)).await;
        }
    };
    tokio::time::timeout(super::client::PATIENCE, waiting).await.unwrap();
    assert!(served.log.image().cluster().broker(NodeId(1)).unwrap().fenced);

    // It is heard again under its old registration, and its leader lets it into the ISR again.
    let back = clients[0].ask(&heartbeat(1, first, i64::MAX), 1).await;
    assert_eq!((back.error_code, back.is_fenced), (0, false));
    let now = served.log.image().topics().partition(TOPIC, PartitionId(0)).unwrap().as_ref().clone();
    let isr = [(2, second), (1, first)]
        .map(|(id, epoch)| BrokerState::default().with_broker_id(BrokerId(id)).with_broker_epoch(epoch));
    let wanted = PartitionData::default()
        .with_leader_epoch(now.leader_epoch.0)
        .with_partition_epoch(now.partition_epoch.0)
        .with_new_isr_with_epochs(isr.into());
    let topic_id = KafkaUuid::from_bytes(*TOPIC.0.as_bytes());
    let alter = AlterPartitionRequest::default()
        .with_broker_id(BrokerId(2))
        .with_broker_epoch(second)
        .with_topics(vec![TopicData::default().with_topic_id(topic_id).with_partitions(vec![wanted])]);
    let altered = clients[1].ask(&alter, 3).await;
    let data = &altered.topics[0].partitions[0];
    assert_eq!((altered.error_code, data.error_code, data.isr.len()), (0, 0, 2), "{altered:?}");
    // The same request again has an outdated epoch.
    let again = clients[1].ask(&alter, 3).await;
    assert_eq!(again.topics[0].partitions[0].error_code, 95);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_broker_that_shuts_down_hands_over_first_and_one_that_is_unregistered_is_gone() {
    let served = TestController::start().await;
    let mut client = served.client().await;
    let epoch = joined(&served, &mut client, 1).await;
    let other = joined(&served, &mut client, 2).await;
    topic(&served).await;
    let mut goes = heartbeat(1, epoch, i64::MAX).with_want_shut_down(true);
    assert!(!client.ask(&goes, 1).await.should_shut_down);
    let handed_over = |image: &MetadataImage| {
        let partition = image.topics().partition(TOPIC, PartitionId(0));
        partition.is_some_and(|partition| (partition.leader, &partition.isr[..]) == (Some(NodeId(2)), &[NodeId(2)][..]))
    };
    served.until("broker 2 leads", handed_over).await;
    assert!(!client.ask(&goes, 1).await.should_shut_down, "broker 2 does not know yet that it leads");
    let going = async {
        loop {
            client.ask(&heartbeat(2, other, i64::MAX), 1).await;
            let told = client.ask(&goes, 1).await;
            if told.should_shut_down {
                return told.is_fenced;
            }
        }
    };
    assert!(tokio::time::timeout(super::client::PATIENCE, going).await.unwrap(), "clients are no longer sent there");

    // The next process with its id is accepted at once.
    let next = client.ask(&registration(1, 2), 4).await;
    assert_eq!(next.error_code, 0);
    goes.broker_epoch = next.broker_epoch;

    let gone = UnregisterBrokerRequest::default().with_broker_id(BrokerId(1));
    assert_eq!(client.ask(&gone, 0).await.error_code, 0);
    assert_eq!(client.ask(&gone, 0).await.error_code, 102);
    goes.want_shut_down = false;
    assert_eq!(client.ask(&goes, 1).await.error_code, 77);
}

#[tokio::test(flavor = "multi_thread")]
async fn preferred_leaders_lead_again_by_themselves() {
    let balance = Some(std::time::Duration::from_millis(100));
    let served =
        TestController::start_with(AdminOptions { leader_balance_every: balance, ..AdminOptions::default() }).await;
    let mut client = served.client().await;
    joined(&served, &mut client, 1).await;
    joined(&served, &mut client, 2).await;
    topic_led_by(&served, NodeId(2)).await;
    let led_by_the_first = |image: &MetadataImage| {
        image.topics().partition(TOPIC, PartitionId(0)).is_some_and(|partition| partition.leader == Some(NodeId(1)))
    };
    served.until("broker 1 leads", led_by_the_first).await;
}

/// Brokers no longer come and go, but a config now allows what was not allowed when the last one stopped.
#[tokio::test(flavor = "multi_thread")]
async fn a_partition_without_a_leader_is_looked_at_again_when_its_config_allows_more() {
    let served = TestController::start().await;
    let mut client = served.client().await;
    joined(&served, &mut client, 1).await;
    let topic = TopicRecord { name: "orders".into(), topic_id: TOPIC, ..Default::default() };
    let partition = PartitionRecord {
        partition_id: PartitionId(0),
        topic_id: TOPIC,
        replicas: vec![NodeId(1), NodeId(2)],
        isr: vec![NodeId(2)],
        leader: NodeId::NONE,
        ..Default::default()
    };
    served.append(vec![VersionedRecord::new(topic, 0), VersionedRecord::new(partition, 0)]).await;
    let allowed = ConfigRecord {
        resource_type: ConfigResourceType::Topic.code(),
        resource_name: "orders".into(),
        name: "unclean.leader.election.enable".into(),
        value: Some("true".into()),
        ..Default::default()
    };
    served.append(vec![VersionedRecord::new(allowed, 0)]).await;
    let led = |image: &MetadataImage| {
        image.topics().partition(TOPIC, PartitionId(0)).is_some_and(|partition| partition.leader == Some(NodeId(1)))
    };
    served.until("broker 1 leads", led).await;
}
