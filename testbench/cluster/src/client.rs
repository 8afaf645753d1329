//! A client of the brokers that remembers which messages were acknowledged. It speaks Kafka's protocol itself, because
//! a Java tool for each write would take longer than the rest of a scenario.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::{Bytes, BytesMut};
use diagnostics::Failure;
use kafka_protocol::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use kafka_protocol::messages::create_topics_request::{CreatableReplicaAssignment, CreatableTopic};
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{
    AlterPartitionReassignmentsRequest, BrokerId, CreateTopicsRequest, FetchRequest, IncrementalAlterConfigsRequest,
    MetadataRequest, ProduceRequest,
};
use kafka_protocol::protocol::{Request, StrBytes};
use kafka_protocol::records::{
    Compression, NO_PARTITION_LEADER_EPOCH, NO_PRODUCER_EPOCH, NO_PRODUCER_ID, NO_SEQUENCE, Record, RecordBatchDecoder,
    RecordBatchEncoder, RecordEncodeOptions, TimestampType,
};
use kafka_wire::network::{NetworkTransport, TcpTransport};
use metadata_core::image::ConfigResourceType;
use testbed::kafka::{
    ClusterMetadata, KafkaConnection, PartitionMetadata, ask_for_metadata, check_code, check_codes, topic_name,
};

use crate::{REACTION_MAX, holds_within};

/// Versions that Kafka 3.9 and 4 both support, and that have topics by name.
const PRODUCE_VERSION: i16 = 8;
const FETCH_VERSION: i16 = 11;
const CREATE_TOPICS_VERSION: i16 = 5;

/// How long a broker may wait for its followers, or for the controller.
const REQUEST_TIMEOUT_MS: i32 = 10_000;

/// More than a scenario writes to a partition, so that one fetch returns all of it.
const FETCH_BYTES_MAX: i32 = 8 << 20;

const STEADY_BATCH_SIZE: u64 = 10;
const STEADY_BATCH_INTERVAL: Duration = Duration::from_millis(500);

/// A topic's name and a partition's number.
type PartitionName = (String, i32);

/// The client. Each message is a number that no other message has.
pub struct TrackingClient {
    /// The brokers' addresses, by id.
    pub(crate) addresses: BTreeMap<i32, String>,
    network: Box<dyn NetworkTransport>,
    next_message: Cell<u64>,
    acknowledged: RefCell<BTreeMap<PartitionName, BTreeSet<u64>>>,
}

impl TrackingClient {
    /// A client of the brokers at these addresses.
    pub fn new(addresses: BTreeMap<i32, String>) -> Self {
        Self::in_network(Box::new(TcpTransport), addresses)
    }

    /// A client of brokers that this machine can't reach over TCP.
    pub fn in_network(network: Box<dyn NetworkTransport>, addresses: BTreeMap<i32, String>) -> Self {
        Self { addresses, network, next_message: Cell::new(0), acknowledged: RefCell::default() }
    }

    fn address(&self, broker: i32) -> Result<&str, Failure> {
        self.addresses
            .get(&broker)
            .map(String::as_str)
            .ok_or_else(|| Failure::failed(format!("there is no broker {broker}")))
    }

    /// Opens a connection to a broker.
    pub async fn connect(&self, broker: i32) -> Result<KafkaConnection, Failure> {
        KafkaConnection::open_in(&*self.network, self.address(broker)?).await
    }

    /// Sends a request to a broker.
    pub async fn ask<R: Request>(&self, broker: i32, request: &R, version: i16) -> Result<R::Response, Failure> {
        self.connect(broker).await?.ask(request, version).await
    }

    /// Sends a request to the node that broker `via` names as the controller, as Kafka's admin client does.
    pub async fn ask_controller<R: Request>(
        &self,
        via: i32,
        request: &R,
        version: i16,
    ) -> Result<R::Response, Failure> {
        let seen = self.read_metadata(via).await?;
        let address = seen.controller.and_then(|id| seen.brokers.get(&id));
        let address = address.ok_or_else(|| Failure::failed(format!("broker {via} knows no controller")))?;
        KafkaConnection::open_in(&*self.network, address).await?.ask(request, version).await
    }

    /// The cluster as a broker shows it to its clients.
    pub async fn read_metadata(&self, broker: i32) -> Result<ClusterMetadata, Failure> {
        ask_for_metadata(self.connect(broker).await?).await
    }

    /// A partition as a broker shows it.
    pub async fn read_partition(&self, broker: i32, topic: &str, partition: i32) -> Result<PartitionMetadata, Failure> {
        let mut all = self.read_metadata(broker).await?.partitions.into_iter();
        all.find(|described| described.topic == topic && described.partition == partition)
            .ok_or_else(|| Failure::failed(format!("broker {broker} does not know {topic}-{partition}")))
    }

    /// Succeeds if these brokers know each other, and show the same partitions, each with a leader and a complete ISR.
    ///
    /// # Errors
    /// The first thing that is not so.
    pub(crate) async fn check_in_sync(&self, brokers: &[i32]) -> Result<(), Failure> {
        let mut first = None;
        for id in brokers {
            let seen = self.read_metadata(*id).await?;
            if let Some(unknown) = brokers.iter().find(|other| !seen.brokers.contains_key(other)) {
                return Err(Failure::failed(format!("broker {id} does not know broker {unknown}")));
            }
            if let Some(partition) = seen
                .partitions
                .iter()
                .find(|partition| partition.leader.is_none() || partition.isr.len() < partition.replicas.len())
            {
                return Err(Failure::failed(format!("broker {id} shows {partition}")));
            }
            let mut leaders: Vec<_> = seen
                .partitions
                .into_iter()
                .map(|partition| (partition.topic, partition.partition, partition.leader))
                .collect();
            leaders.sort();
            if *first.get_or_insert_with(|| leaders.clone()) != leaders {
                return Err(Failure::failed(format!("broker {id} shows other leaders than the first")));
            }
        }
        Ok(())
    }

    /// Asks a broker for a topic as a producer does, so that the broker creates it if it does not know it.
    pub async fn ask_for_topic(&self, broker: i32, name: &str) -> Result<(), Failure> {
        let topic = MetadataRequestTopic::default().with_name(Some(topic_name(name)));
        let request = MetadataRequest::default().with_topics(Some(vec![topic]));
        self.ask(broker, &request.with_allow_auto_topic_creation(true), 9).await.map(drop)
    }

    /// Creates a topic with these replicas for each partition, with retries, and waits until broker `via` knows it.
    pub async fn create_topic(&self, via: i32, name: &str, replicas: &[&[i32]]) -> Result<(), Failure> {
        let mut answer = Ok(());
        let created = holds_within(REACTION_MAX, async || {
            answer = self.try_create_topic(via, name, replicas).await;
            self.read_partition(via, name, 0).await.is_ok_and(|partition| partition.leader.is_some())
        });
        if created.await {
            Ok(())
        } else {
            Err(Failure::failed(format!("the topic {name} was not created"))
                .whys(answer.err().map(|failure| failure.to_string())))
        }
    }

    /// Asks once for such a topic.
    ///
    /// # Errors
    /// The name of Kafka's error, or another reason.
    pub async fn try_create_topic(&self, via: i32, name: &str, replicas: &[&[i32]]) -> Result<(), Failure> {
        let assignments = (0..).zip(replicas).map(|(partition, brokers)| {
            let brokers = brokers.iter().copied().map(BrokerId).collect();
            CreatableReplicaAssignment::default().with_partition_index(partition).with_broker_ids(brokers)
        });
        let topic = CreatableTopic::default()
            .with_name(topic_name(name))
            .with_num_partitions(-1)
            .with_replication_factor(-1)
            .with_assignments(assignments.collect());
        let request = CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(REQUEST_TIMEOUT_MS);
        let response = self.ask_controller(via, &request, CREATE_TOPICS_VERSION).await?;
        check_codes(response.topics.iter().map(|topic| topic.error_code))
    }

    async fn find_leader(&self, via: i32, topic: &str, partition: i32) -> Result<i32, Failure> {
        self.read_partition(via, topic, partition).await?.leader.ok_or_else(|| Failure::failed("there is no leader"))
    }

    /// Writes one batch of messages with `acks=all` to the leader that broker `via` names. It tries once.
    ///
    /// # Errors
    /// They were not acknowledged: the name of Kafka's error, or another reason.
    pub async fn try_write(&self, via: i32, topic: &str, partition: i32, count: u64) -> Result<(), Failure> {
        self.try_write_aged(via, topic, partition, count, Duration::ZERO).await
    }

    /// As [`Self::try_write`], with timestamps that are this old.
    pub async fn try_write_aged(
        &self,
        via: i32,
        topic: &str,
        partition: i32,
        count: u64,
        age: Duration,
    ) -> Result<(), Failure> {
        let first = self.next_message.replace(self.next_message.get() + count);
        self.produce(via, topic, partition, (first..first + count).collect(), age).await
    }

    async fn produce(
        &self,
        via: i32,
        topic: &str,
        partition: i32,
        messages: BTreeSet<u64>,
        age: Duration,
    ) -> Result<(), Failure> {
        self.send_batch(via, topic, partition, ProduceRequest::default(), batch(&messages, age, None)?).await?;
        self.acknowledged.borrow_mut().entry((topic.to_owned(), partition)).or_default().extend(messages);
        Ok(())
    }

    /// Writes a message of this age in a transaction that no coordinator knows, so that it never ends. Brokers refuse that from
    /// Kafka 3.6 on.
    ///
    /// # Errors
    /// As [`Self::try_write`].
    pub async fn open_transaction(&self, via: i32, topic: &str, partition: i32, age: Duration) -> Result<(), Failure> {
        const PRODUCER_ID: i64 = 1 << 40;
        let message = self.next_message.replace(self.next_message.get() + 1);
        let request =
            ProduceRequest::default().with_transactional_id(Some(StrBytes::from_static_str("unknown").into()));
        self.send_batch(via, topic, partition, request, batch(&[message].into(), age, Some(PRODUCER_ID))?).await
    }

    async fn send_batch(
        &self,
        via: i32,
        topic: &str,
        partition: i32,
        request: ProduceRequest,
        batch: Bytes,
    ) -> Result<(), Failure> {
        let leader = self.find_leader(via, topic, partition).await?;
        let data = PartitionProduceData::default().with_index(partition).with_records(Some(batch));
        let data = TopicProduceData::default().with_name(topic_name(topic)).with_partition_data(vec![data]);
        let request = request.with_acks(-1).with_timeout_ms(REQUEST_TIMEOUT_MS).with_topic_data(vec![data]);
        let response = self.ask(leader, &request, PRODUCE_VERSION).await?;
        let answer = response.responses.first().and_then(|topic| topic.partition_responses.first());
        check_code(answer.ok_or_else(|| Failure::failed("the response has no partition"))?.error_code)
    }

    /// As [`Self::try_write`], with retries as a producer makes them.
    pub async fn write(&self, via: i32, topic: &str, partition: i32, count: u64) -> Result<(), Failure> {
        let mut written = Ok(());
        holds_within(REACTION_MAX, async || {
            written = self.try_write(via, topic, partition, count).await;
            written.is_ok()
        })
        .await;
        written.map_err(|reason| Failure::failed(format!("{topic}-{partition} takes no writes")).because(&reason))
    }

    /// Writes to each of the first `partitions` in turn, until it is dropped.
    pub async fn write_steadily(&self, topic: &str, partitions: usize) -> Infallible {
        loop {
            for partition in (0..).take(partitions) {
                for via in self.addresses.keys() {
                    if self.try_write(*via, topic, partition, STEADY_BATCH_SIZE).await.is_ok() {
                        break;
                    }
                }
                tokio::time::sleep(STEADY_BATCH_INTERVAL).await;
            }
        }
    }

    /// Sets a dynamic config of a topic or a broker.
    pub async fn set_config(
        &self,
        via: i32,
        kind: ConfigResourceType,
        owner: &str,
        name: &str,
        value: &str,
    ) -> Result<(), Failure> {
        let text = |text: &str| StrBytes::from_string(text.to_owned());
        let config = AlterableConfig::default().with_name(text(name)).with_value(Some(text(value)));
        let resource = AlterConfigsResource::default().with_resource_type(kind.code()).with_resource_name(text(owner));
        let request =
            IncrementalAlterConfigsRequest::default().with_resources(vec![resource.with_configs(vec![config])]);
        let response = self.ask(via, &request, 0).await?;
        check_codes(response.responses.iter().map(|result| result.error_code))
    }

    /// Begins to move the first partition of a topic to these replicas.
    pub async fn reassign(&self, via: i32, topic: &str, replicas: &[i32]) -> Result<(), Failure> {
        let partition =
            ReassignablePartition::default().with_replicas(Some(replicas.iter().copied().map(BrokerId).collect()));
        let topic = ReassignableTopic::default().with_name(topic_name(topic)).with_partitions(vec![partition]);
        let request = AlterPartitionReassignmentsRequest::default().with_topics(vec![topic]);
        let answer = self.ask_controller(via, &request, 0).await?;
        let mut partitions = answer.responses.iter().flat_map(|topic| &topic.partitions);
        check_code(partitions.next().map_or(answer.error_code, |partition| partition.error_code))
    }

    /// Produces the messages in these copies of a partition's directory that the partition lacks. Returns how many.
    pub async fn produce_again(
        &self,
        via: i32,
        topic: &str,
        partition: i32,
        copies: &[PathBuf],
    ) -> Result<usize, Failure> {
        let mut lacking = BTreeSet::new();
        for copy in copies {
            lacking.extend(messages_in_directory(copy)?);
        }
        lacking = &lacking - &self.read(via, topic, partition).await?;
        let count = lacking.len();
        if count > 0 {
            self.produce(via, topic, partition, lacking, Duration::ZERO).await?;
        }
        Ok(count)
    }

    async fn read(&self, via: i32, topic: &str, partition: i32) -> Result<BTreeSet<u64>, Failure> {
        Ok(list_messages(self.read_records(via, topic, partition).await?))
    }

    /// The records that a consumer gets from a partition.
    pub async fn read_records(&self, via: i32, topic: &str, partition: i32) -> Result<Vec<Record>, Failure> {
        let wanted = FetchPartition::default().with_partition(partition).with_partition_max_bytes(FETCH_BYTES_MAX);
        let wanted = FetchTopic::default().with_topic(topic_name(topic)).with_partitions(vec![wanted]);
        let request = FetchRequest::default().with_max_bytes(FETCH_BYTES_MAX).with_topics(vec![wanted]);
        let response = self.ask(self.find_leader(via, topic, partition).await?, &request, FETCH_VERSION).await?;
        let answer = response.responses.first().and_then(|topic| topic.partitions.first());
        let answer = answer.ok_or_else(|| Failure::failed("the response has no partition"))?;
        check_code(answer.error_code)?;
        decode_records(answer.records.clone().unwrap_or_default())
    }

    /// The number of acknowledged messages that a partition has lost. Later checks no longer expect them.
    pub async fn write_off_losses(&self, via: i32, topic: &str, partition: i32) -> Result<usize, Failure> {
        // Once this write is acknowledged, consumers get everything before it.
        self.write(via, topic, partition, 1).await?;
        let there = self.read(via, topic, partition).await?;
        let mut acknowledged = self.acknowledged.borrow_mut();
        let wanted = acknowledged.entry((topic.to_owned(), partition)).or_default();
        Ok(wanted.extract_if(.., |message| !there.contains(message)).count())
    }

    /// Later checks no longer expect the messages of this topic, because it was deleted.
    pub fn forget_topic(&self, topic: &str) {
        self.acknowledged.borrow_mut().retain(|(name, _), _| name != topic);
    }

    /// The number of acknowledged messages.
    pub fn acknowledged(&self) -> usize {
        self.acknowledged.borrow().values().map(BTreeSet::len).sum()
    }

    /// Reads every partition that was written to. Returns a sentence for each that lacks acknowledged messages.
    pub async fn find_losses(&self, via: i32) -> Vec<String> {
        let acknowledged = self.acknowledged.borrow().clone();
        let mut losses = Vec::new();
        for ((topic, partition), wanted) in acknowledged {
            let count = wanted.len();
            match self.read(via, &topic, partition).await.map(|there| wanted.difference(&there).count()) {
                Ok(0) => {}
                Ok(lost) => losses.push(format!("{topic}-{partition}: {lost} of {count} lost")),
                Err(reason) => losses.push(format!("{topic}-{partition}: {count} can't be read: {reason}")),
            }
        }
        losses
    }
}

/// A request that sets a dynamic config for all brokers.
pub fn change_of_all_brokers(name: &'static str, value: &'static str) -> IncrementalAlterConfigsRequest {
    let config = AlterableConfig::default()
        .with_name(StrBytes::from_static_str(name))
        .with_value(Some(StrBytes::from_static_str(value)));
    let resource = AlterConfigsResource::default().with_resource_type(ConfigResourceType::Broker.code());
    IncrementalAlterConfigsRequest::default().with_resources(vec![resource.with_configs(vec![config])])
}

/// One record batch with these messages. With a producer's id it is the first of a transaction.
fn batch(messages: &BTreeSet<u64>, age: Duration, producer_id: Option<i64>) -> Result<Bytes, Failure> {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let record = |(index, message): (i32, u64)| Record {
        transactional: producer_id.is_some(),
        control: false,
        partition_leader_epoch: NO_PARTITION_LEADER_EPOCH,
        producer_id: producer_id.unwrap_or(NO_PRODUCER_ID),
        producer_epoch: if producer_id.is_some() { 0 } else { NO_PRODUCER_EPOCH },
        timestamp_type: TimestampType::Creation,
        offset: index.into(),
        // The encoder begins another batch wherever the sequence does not grow with the offset.
        sequence: if producer_id.is_some() { index } else { NO_SEQUENCE + index },
        timestamp: now.saturating_sub(age).as_millis().try_into().unwrap_or_default(),
        key: None,
        value: Some(Bytes::copy_from_slice(&message.to_be_bytes())),
        headers: Default::default(),
    };
    let records: Vec<_> = (0..).zip(messages.iter().copied()).map(record).collect();
    let mut bytes = BytesMut::new();
    let options = RecordEncodeOptions { version: 2, compression: Compression::None };
    RecordBatchEncoder::encode(&mut bytes, &records, &options).map_err(Failure::from_error)?;
    Ok(bytes.freeze())
}

/// A scenario never fills the first segment.
fn messages_in_directory(replica: &Path) -> Result<BTreeSet<u64>, Failure> {
    let segment = replica.join("00000000000000000000.log");
    let batches =
        std::fs::read(&segment).map_err(|error| Failure::failed(format!("{}: {error}", segment.display())))?;
    decode_records(batches.into()).map(list_messages)
}

fn decode_records(mut batches: Bytes) -> Result<Vec<Record>, Failure> {
    let batches = RecordBatchDecoder::decode_all(&mut batches).map_err(Failure::from_error)?;
    Ok(batches.into_iter().flat_map(|batch| batch.records).collect())
}

fn list_messages(records: Vec<Record>) -> BTreeSet<u64> {
    let values = records.into_iter().filter_map(|record| record.value);
    values.filter_map(|value| value.as_ref().try_into().ok()).map(u64::from_be_bytes).collect()
}
