//! Serves the metadata log to brokers, which read it as observers: Fetch, FetchSnapshot, DescribeQuorum (KIP-595,
//! KIP-630).
//!
//! Every response contains the leader and its epoch, and none has the error INVALID_REQUEST, which would end the
//! process of a Kafka broker (`KafkaRaftClient`).
//!
//! A starting broker publishes its first metadata once it has read up to the high watermark, and then sets aside every
//! replica whose topic is missing there (`MetadataLoader`, `LogManager`). But a broker never assumes a high watermark
//! above the end of its own log (`KafkaRaftClient.updateFollowerHighWatermark`). So if the next response is late, for
//! example because the active controller dies, it mistakes a part of the log for all of it. Hence two rules:
//!
//! - A response that does not reach the end of the log reports an unknown high watermark. The broker then waits.
//! - A broker's first snapshot reaches at least to where the log ended when the broker began to fetch. This is needed
//!   because the broker treats a snapshot's end as the high watermark, whatever any response says. It is enough because
//!   by that offset the log had the topic of every replica on the broker's disks.
//!
//! For the same reason a broker gets nothing during a migration until it is registered in KRaft mode:
//! [`super::admission`].

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use kafka_common::KafkaError;
use kafka_protocol::messages::describe_cluster_response::DescribeClusterBroker;
use kafka_protocol::messages::fetch_request::FetchPartition;
use kafka_protocol::messages::{
    DescribeClusterRequest, DescribeClusterResponse, DescribeQuorumRequest, DescribeQuorumResponse, FetchRequest,
    FetchResponse, FetchSnapshotRequest, FetchSnapshotResponse, describe_quorum_response, fetch_response,
    fetch_snapshot_response,
};
use kafka_wire::convert::{broker, node, text, to_kafka, topic_name};
use metadata_core::error::ErrorKind;
use metadata_core::id::{KRaftLeaderEpoch, NodeId, Offset, TimestampMs};
use metadata_core::log::{
    FetchOutcome, FollowerEnd, LeaderAndEpoch, METADATA_TOPIC, ObservedLog, SnapshotId, SnapshotPiece,
};
use metadata_core::uuid::Uuid;
use parking_lot::Mutex;
use tokio::time::{Instant, timeout_at};

use super::admission::BrokerAdmission;
use super::{AdvertisedVoters, ServeOptions, now};

/// The codes for brokers and for controllers in DescribeCluster (`EndpointType`).
const ENDPOINT_TYPE_BROKERS: i8 = 1;
const ENDPOINT_TYPE_CONTROLLERS: i8 = 2;

/// From this version on, a Fetch names topics by their ids instead of their names.
const FIRST_FETCH_VERSION_WITH_TOPIC_IDS: i16 = 13;

/// Kafka's fixed id of the metadata topic.
const TOPIC_ID: Uuid = Uuid::from_u64_pair(0, 1);

/// The most bytes of batches in a response, unless a single batch is larger. As with Kafka's controllers, the
/// observer's own limit is ignored, because it does not set one for the partition
/// (`KafkaRaftClient.buildFetchRequest`).
const BYTES_MAX: usize = 8 << 20;

/// The longest wait for new records. Kafka's observers ask for 500 ms.
const WAIT_MAX: Duration = Duration::from_secs(10);

/// An observer that was silent for this long is removed (`LeaderState.OBSERVER_SESSION_TIMEOUT_MS`).
const OBSERVER_SESSION_TIMEOUT: Duration = Duration::from_secs(300);

/// A broker that reads the log.
#[derive(Debug, Clone, Copy)]
struct ObserverState {
    end_offset: Offset,
    /// The time of the last fetch by the monotonic clock, to expire the observer.
    fetched: Instant,
    /// The time of the last fetch by the wall clock, for DescribeQuorum.
    fetched_at: TimestampMs,
    caught_up_at: Option<TimestampMs>,
}

/// Where the log ended when a broker first needed a snapshot, and the epoch in which this controller was leading.
#[derive(Debug, Clone, Copy)]
struct CatchUpStart {
    epoch: KRaftLeaderEpoch,
    end_offset: Offset,
}

pub(super) struct ObserverService {
    log: Arc<dyn ObservedLog>,
    admission: Arc<BrokerAdmission>,
    controller_id: NodeId,
    cluster_id: String,
    advertised: AdvertisedVoters,
    observers: Mutex<BTreeMap<NodeId, ObserverState>>,
    /// For brokers that have not read past their snapshot yet.
    catch_up_starts: Mutex<BTreeMap<NodeId, CatchUpStart>>,
}

/// The error for an observer, with the current leader.
type FetchRefusal = (KafkaError, LeaderAndEpoch);

impl ObserverService {
    pub(super) fn new(log: Arc<dyn ObservedLog>, admission: Arc<BrokerAdmission>, options: &ServeOptions) -> Self {
        let ServeOptions { node_id, cluster_id, advertised, .. } = options.clone();
        Self {
            log,
            admission,
            controller_id: node_id,
            cluster_id,
            advertised,
            observers: Mutex::default(),
            catch_up_starts: Mutex::default(),
        }
    }

    /// Checks that this controller leads.
    async fn check_leads(&self) -> Result<LeaderAndEpoch, FetchRefusal> {
        let stopped = LeaderAndEpoch { leader: None, epoch: KRaftLeaderEpoch(0), active: false };
        let leadership = self.log.wait_for_leadership(None).await.unwrap_or(stopped);
        if !leadership.active || leadership.leader != Some(self.controller_id) {
            // A controller that was elected but is not active yet is not reported as leader.
            let leader = leadership.leader.filter(|leader| *leader != self.controller_id);
            return Err((KafkaError::NotLeaderOrFollower, LeaderAndEpoch { leader, ..leadership }));
        }
        Ok(leadership)
    }

    /// Checks that this controller leads in the epoch that the observer knows.
    async fn check_leader_epoch(&self, observer_epoch: i32) -> Result<LeaderAndEpoch, FetchRefusal> {
        let leadership = self.check_leads().await?;
        match observer_epoch.cmp(&leadership.epoch.0) {
            std::cmp::Ordering::Less => Err((KafkaError::FencedLeaderEpoch, leadership)),
            std::cmp::Ordering::Greater => Err((KafkaError::UnknownLeaderEpoch, leadership)),
            std::cmp::Ordering::Equal => Ok(leadership),
        }
    }

    fn is_other_cluster(&self, claimed: Option<&kafka_protocol::protocol::StrBytes>) -> bool {
        claimed.is_some_and(|claimed| claimed.as_str() != self.cluster_id)
    }

    pub(super) async fn fetch(&self, request: &FetchRequest, version: i16) -> FetchResponse {
        let response = FetchResponse::default();
        if self.is_other_cluster(request.cluster_id.as_ref()) {
            return response.with_error_code(KafkaError::InconsistentClusterId.code());
        }
        let replica = replica_of(request, version);
        let wait = Duration::from_millis(u64::try_from(request.max_wait_ms).unwrap_or(0)).min(WAIT_MAX);
        let Some(requested) = only_partition(request, version) else {
            return response.with_error_code(KafkaError::UnknownTopicOrPartition.code());
        };

        let (data, leader) = self.fetch_partition(requested, replica, Instant::now() + wait).await;
        let topic = fetch_response::FetchableTopicResponse::default().with_partitions(vec![data]);
        let topic = if version >= FIRST_FETCH_VERSION_WITH_TOPIC_IDS {
            topic.with_topic_id(to_kafka(TOPIC_ID))
        } else {
            topic.with_topic(topic_name(METADATA_TOPIC))
        };
        let endpoints = if version >= 16 { self.endpoint_of(leader) } else { Vec::new() };
        response.with_responses(vec![topic]).with_node_endpoints(endpoints)
    }

    fn endpoint_of(&self, leader: Option<NodeId>) -> Vec<fetch_response::NodeEndpoint> {
        let Some(leader) = leader else { return Vec::new() };
        let Some(address) = self.advertised.get(&leader) else { return Vec::new() };
        let endpoint = fetch_response::NodeEndpoint::default()
            .with_node_id(broker(leader))
            .with_host(text(&address.host))
            .with_port(address.port.into());
        vec![endpoint]
    }

    /// The partition's part of the response, and the leader.
    async fn fetch_partition(
        &self,
        requested: &FetchPartition,
        replica: NodeId,
        deadline: Instant,
    ) -> (fetch_response::PartitionData, Option<NodeId>) {
        let follower = FollowerEnd {
            offset: Offset(requested.fetch_offset),
            epoch: KRaftLeaderEpoch(requested.last_fetched_epoch),
        };
        let data =
            fetch_response::PartitionData::default().with_high_watermark(-1).with_records(Some(Default::default()));
        let with_leader_info = |data: fetch_response::PartitionData, leadership: LeaderAndEpoch| {
            let leader = fetch_response::LeaderIdAndEpoch::default()
                .with_leader_id(broker(leadership.leader.unwrap_or(NodeId::NONE)))
                .with_leader_epoch(leadership.epoch.0);
            (data.with_current_leader(leader), leadership.leader)
        };
        let refused = |(error, leadership): FetchRefusal| {
            with_leader_info(data.clone().with_error_code(error.code()), leadership)
        };

        let checked = self.check_leader_epoch(requested.current_leader_epoch).await;
        if !matches!(checked, Err((KafkaError::NotLeaderOrFollower, _))) {
            let has_a_log =
                follower.offset > Offset::ZERO || matches!(checked, Err((KafkaError::UnknownLeaderEpoch, _)));
            self.admission.note_fetch(&self.log.image(), replica, has_a_log);
        }
        let leadership = match checked {
            Ok(leadership) => leadership,
            Err(refusal) => return refused(refusal),
        };

        // A broker that may not read the log yet gets an empty response, unless it is admitted during this fetch.
        let mut seen = Offset::ZERO;
        while !self.admission.may_fetch(&self.log.image(), replica) {
            match timeout_at(deadline, self.log.wait_for_commit(seen)).await {
                Ok(Ok(end_offset)) if Instant::now() < deadline => seen = end_offset,
                _ => return with_leader_info(data, leadership),
            }
        }

        let fetched = loop {
            match self.log.fetch(follower, BYTES_MAX).await {
                Ok(FetchOutcome::Batches { bytes, high_watermark, .. })
                    if bytes.is_empty() && Instant::now() < deadline =>
                {
                    self.note_fetch(replica, follower.offset, high_watermark);
                    let next_change = async {
                        tokio::select! {
                            end = self.log.wait_for_commit(high_watermark) => drop(end),
                            leader = self.log.wait_for_leadership(Some(leadership)) => drop(leader),
                        }
                    };
                    // Whether or not the wait timed out, the next iteration fetches again.
                    let _ = timeout_at(deadline, next_change).await;
                    if let Err(refusal) = self.check_leader_epoch(requested.current_leader_epoch).await {
                        return refused(refusal);
                    }
                }
                Ok(FetchOutcome::Snapshot(id))
                    if id.end_offset < self.catch_up_start_offset(replica, leadership.epoch) =>
                {
                    match timeout_at(deadline, self.log.renew_snapshot()).await {
                        Ok(Ok(())) => {}
                        Ok(Err(error)) => {
                            tracing::error!(%error, observer = %replica, "an observer needs a newer snapshot, but there is none yet");
                            return refused((KafkaError::KafkaStorageError, leadership));
                        }
                        // Nothing yet: the observer asks again.
                        Err(_) => return with_leader_info(data, leadership),
                    }
                }
                Ok(fetched) => break fetched,
                Err(error) => {
                    tracing::error!(%error, observer = %replica, "the log can't be read for an observer");
                    let code = match error.kind() {
                        ErrorKind::Corrupt => KafkaError::KafkaStorageError,
                        _ => KafkaError::UnknownServerError,
                    };
                    return refused((code, leadership));
                }
            }
        };

        let start = self.log.extent().epochs.first().map_or(0, |(_, start)| start.0);
        let data = data.clone().with_log_start_offset(start);
        let data = match fetched {
            FetchOutcome::Batches { bytes, end_offset, high_watermark } => {
                self.note_fetch(replica, follower.offset, high_watermark);
                // Report an unknown high watermark until the response reaches the end of the log; see the module's
                // docs.
                let reported = if end_offset >= high_watermark { high_watermark.0 } else { -1 };
                data.with_high_watermark(reported).with_records(Some(bytes))
            }
            FetchOutcome::Diverging { epoch, end_offset } => data.with_diverging_epoch(
                fetch_response::EpochEndOffset::default().with_epoch(epoch.0).with_end_offset(end_offset.0),
            ),
            FetchOutcome::Snapshot(id) => data.with_snapshot_id(
                fetch_response::SnapshotId::default().with_end_offset(id.end_offset.0).with_epoch(id.epoch.0),
            ),
        };
        with_leader_info(data, leadership)
    }

    /// Where the log ended when this broker first needed a snapshot. The offset stays fixed while the log grows, and
    /// the broker keeps fetching until a snapshot reaches it.
    fn catch_up_start_offset(&self, replica: NodeId, epoch: KRaftLeaderEpoch) -> Offset {
        let fresh_start = CatchUpStart { epoch, end_offset: self.log.extent().end_offset };
        let mut starts = self.catch_up_starts.lock();
        let start = starts.entry(replica).or_insert(fresh_start);
        if start.epoch != epoch {
            // Another controller has led since, and the broker may have got further.
            *start = fresh_start;
        }
        start.end_offset
    }

    /// Records that a broker has fetched from `end_offset`, which is within the log, so it needs no snapshot.
    fn note_fetch(&self, replica: NodeId, end_offset: Offset, high_watermark: Offset) {
        if replica.0 < 0 {
            return;
        }
        self.catch_up_starts.lock().remove(&replica);

        let now = Instant::now();
        let timestamp = super::now();
        let mut observers = self.observers.lock();
        observers.retain(|_, observer| now.duration_since(observer.fetched) < OBSERVER_SESSION_TIMEOUT);
        let before = observers.get(&replica).and_then(|observer| observer.caught_up_at);
        let caught_up_at = if end_offset >= high_watermark { Some(timestamp) } else { before };
        observers.insert(replica, ObserverState { end_offset, fetched: now, fetched_at: timestamp, caught_up_at });
    }

    pub(super) async fn fetch_snapshot(&self, request: &FetchSnapshotRequest) -> FetchSnapshotResponse {
        let response = FetchSnapshotResponse::default();
        if self.is_other_cluster(request.cluster_id.as_ref()) {
            return response.with_error_code(KafkaError::InconsistentClusterId.code());
        }
        let [topic] = &request.topics[..] else {
            return response.with_error_code(KafkaError::UnknownTopicOrPartition.code());
        };
        let requested = match &topic.partitions[..] {
            [requested] if requested.partition == 0 && topic.name.as_str() == METADATA_TOPIC => requested,
            _ => return response.with_error_code(KafkaError::UnknownTopicOrPartition.code()),
        };

        let id = SnapshotId {
            end_offset: Offset(requested.snapshot_id.end_offset),
            epoch: KRaftLeaderEpoch(requested.snapshot_id.epoch),
        };
        let data = fetch_snapshot_response::PartitionSnapshot::default()
            .with_snapshot_id(
                fetch_snapshot_response::SnapshotId::default().with_end_offset(id.end_offset.0).with_epoch(id.epoch.0),
            )
            .with_position(requested.position);
        let bytes_max = usize::try_from(request.max_bytes).unwrap_or(0).clamp(1, BYTES_MAX);
        let (data, leadership) = match self.check_leader_epoch(requested.current_leader_epoch).await {
            Err((error, leadership)) => (data.with_error_code(error.code()), leadership),
            Ok(leadership) => match self.read_snapshot_piece(id, requested.position, bytes_max).await {
                Ok(SnapshotPiece { size, bytes }) => {
                    (data.with_size(i64::try_from(size).unwrap_or(i64::MAX)).with_unaligned_records(bytes), leadership)
                }
                Err(error) => (data.with_error_code(error.code()), leadership),
            },
        };

        let leader = fetch_snapshot_response::LeaderIdAndEpoch::default()
            .with_leader_id(broker(leadership.leader.unwrap_or(NodeId::NONE)))
            .with_leader_epoch(leadership.epoch.0);
        let topic = fetch_snapshot_response::TopicSnapshot::default()
            .with_name(topic_name(METADATA_TOPIC))
            .with_partitions(vec![data.with_current_leader(leader)]);
        response.with_topics(vec![topic])
    }

    async fn read_snapshot_piece(
        &self,
        id: SnapshotId,
        position: i64,
        bytes_max: usize,
    ) -> Result<SnapshotPiece, KafkaError> {
        let position = u64::try_from(position).map_err(|_| KafkaError::PositionOutOfRange)?;
        match self.log.fetch_snapshot(id, position, bytes_max).await {
            Ok(Some(piece)) if position < piece.size => Ok(piece),
            Ok(Some(_)) => Err(KafkaError::PositionOutOfRange),
            Ok(None) => Err(KafkaError::SnapshotNotFound),
            Err(error) => {
                tracing::error!(%error, snapshot = %id, "a snapshot can't be read for an observer");
                Err(KafkaError::UnknownServerError)
            }
        }
    }

    pub(super) async fn describe_quorum(
        &self,
        request: &DescribeQuorumRequest,
        version: i16,
    ) -> DescribeQuorumResponse {
        let response = DescribeQuorumResponse::default();
        let asks_for_metadata_log = request.topics.first().is_some_and(|topic| {
            let is_partition_zero = topic.partitions.first().is_some_and(|partition| partition.partition_index == 0);
            topic.topic_name.as_str() == METADATA_TOPIC && is_partition_zero
        });
        if !asks_for_metadata_log {
            return response.with_error_code(KafkaError::UnknownTopicOrPartition.code());
        }

        let data = describe_quorum_response::PartitionData::default();
        let data = match self.check_leads().await {
            Err((_, leadership)) => data
                .with_error_code(KafkaError::NotLeaderOrFollower.code())
                .with_leader_id(broker(leadership.leader.unwrap_or(NodeId::NONE)))
                .with_leader_epoch(leadership.epoch.0)
                .with_high_watermark(-1),
            Ok(leadership) => {
                let high_watermark = self.log.extent().end_offset;
                data.with_leader_id(broker(self.controller_id))
                    .with_leader_epoch(leadership.epoch.0)
                    .with_high_watermark(high_watermark.0)
                    .with_current_voters(self.voters(high_watermark, version))
                    .with_observers(self.described_observers())
            }
        };

        let nodes = self.advertised.iter().map(|(id, address)| {
            let listener = describe_quorum_response::Listener::default()
                .with_name(text(&address.listener))
                .with_host(text(&address.host))
                .with_port(address.port);
            describe_quorum_response::Node::default().with_node_id(broker(*id)).with_listeners(vec![listener])
        });
        let nodes = if version >= 2 { nodes.collect() } else { Vec::new() };
        let topic = describe_quorum_response::TopicData::default()
            .with_topic_name(topic_name(METADATA_TOPIC))
            .with_partitions(vec![data]);
        response.with_topics(vec![topic]).with_nodes(nodes)
    }

    /// Lists the controllers, for a tool that connects directly to one of them.
    pub(super) async fn describe_cluster(
        &self,
        request: &DescribeClusterRequest,
        version: i16,
    ) -> DescribeClusterResponse {
        let response = DescribeClusterResponse::default();
        let refused = match request.endpoint_type {
            ENDPOINT_TYPE_CONTROLLERS => None,
            _ if version == 0 => Some(KafkaError::InvalidRequest),
            ENDPOINT_TYPE_BROKERS => Some(KafkaError::MismatchedEndpointType),
            _ => Some(KafkaError::UnsupportedEndpointType),
        };
        if let Some(error) = refused {
            let why = "this is a controller: ask a broker about brokers";
            return response.with_error_code(error.code()).with_error_message(Some(text(why)));
        }

        let leader = match self.check_leads().await {
            Ok(_) => Some(self.controller_id),
            Err((_, leadership)) => leadership.leader,
        };
        let controllers = self.advertised.iter().map(|(id, address)| {
            DescribeClusterBroker::default()
                .with_broker_id(broker(*id))
                .with_host(text(&address.host))
                .with_port(i32::from(address.port))
                .with_rack(None)
        });
        response
            .with_error_message(None)
            .with_endpoint_type(ENDPOINT_TYPE_CONTROLLERS)
            .with_cluster_id(text(&self.cluster_id))
            .with_controller_id(broker(leader.unwrap_or(NodeId::NONE)))
            .with_brokers(controllers.collect())
    }

    fn voters(&self, high_watermark: Offset, version: i16) -> Vec<describe_quorum_response::ReplicaState> {
        let timestamp = now();
        let voters = self.log.voters();
        voters
            .iter()
            .map(|member| {
                let end = if member.id == self.controller_id { Some(high_watermark) } else { member.end_offset };
                let last_fetch_at = member
                    .since_last_message
                    .map(|silent| timestamp.0 - i64::try_from(silent.as_millis()).unwrap_or(i64::MAX));
                let is_caught_up = end.is_some_and(|end| end >= high_watermark);
                let caught_up = if is_caught_up { last_fetch_at } else { None };
                let directory = match member.directory_id {
                    Some(id) if version >= 2 => to_kafka(id.0),
                    _ => uuid::Uuid::nil(),
                };
                describe_quorum_response::ReplicaState::default()
                    .with_replica_id(broker(member.id))
                    .with_replica_directory_id(directory)
                    .with_log_end_offset(end.map_or(-1, |end| end.0))
                    .with_last_fetch_timestamp(last_fetch_at.unwrap_or(-1))
                    .with_last_caught_up_timestamp(caught_up.unwrap_or(-1))
            })
            .collect()
    }

    fn described_observers(&self) -> Vec<describe_quorum_response::ReplicaState> {
        let observers = self.observers.lock();
        observers
            .iter()
            .map(|(id, observer)| {
                describe_quorum_response::ReplicaState::default()
                    .with_replica_id(broker(*id))
                    .with_log_end_offset(observer.end_offset.0)
                    .with_last_fetch_timestamp(observer.fetched_at.0)
                    .with_last_caught_up_timestamp(observer.caught_up_at.map_or(-1, |timestamp| timestamp.0))
            })
            .collect()
    }
}

/// The only partition in a Fetch; `None` if the request contains anything else.
fn only_partition(request: &FetchRequest, version: i16) -> Option<&FetchPartition> {
    let [topic] = &request.topics[..] else { return None };
    let is_metadata_topic = if version >= FIRST_FETCH_VERSION_WITH_TOPIC_IDS {
        topic.topic_id == to_kafka(TOPIC_ID)
    } else {
        topic.topic.as_str() == METADATA_TOPIC
    };
    match &topic.partitions[..] {
        [requested] if is_metadata_topic && requested.partition == 0 => Some(requested),
        _ => None,
    }
}

/// The id of the observer.
pub(super) fn replica_of(request: &FetchRequest, version: i16) -> NodeId {
    let id = if version >= 15 { request.replica_state.replica_id } else { request.replica_id };
    node(id)
}
