//! Reads the metadata log as KRaft-mode brokers do: with Fetch, and with FetchSnapshot if the start of the log was
//! purged.

use std::sync::Arc;

use bytes::Bytes;
use diagnostics::Failure;
use kafka_log::batch::{BatchHeader, RecordBatch};
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic, ReplicaState};
use kafka_protocol::messages::fetch_response::PartitionData;
use kafka_protocol::messages::fetch_snapshot_request::{PartitionSnapshot, SnapshotId, TopicSnapshot};
use kafka_protocol::messages::{BrokerId, FetchRequest, FetchSnapshotRequest, TopicName};
use kafka_protocol::protocol::StrBytes;
use testbed::kafka::KafkaConnection;
use uuid::Uuid;

use super::controllers::ControllerAddresses;

/// `Topic.CLUSTER_METADATA_TOPIC_NAME`.
const TOPIC: &str = "__cluster_metadata";
const TOPIC_ID: Uuid = Uuid::from_u64_pair(0, 1);

const FETCH_VERSION: i16 = 17;
const FETCH_SNAPSHOT_VERSION: i16 = 0;

/// `KafkaRaftClient.MAX_FETCH_WAIT_MS`, and `MAX_BATCH_SIZE_BYTES`.
const WAIT_MS: i32 = 500;
const BYTES_MAX: i32 = 8 << 20;

pub(super) enum FetchedData {
    /// Batches that follow the previous ones; there may be none yet.
    Batches(Bytes),
    /// A whole snapshot, which replaces everything before it.
    Snapshot(Vec<u8>),
    /// The leader's log diverges from what was read before, so it must be read again from the start.
    Anew,
}

/// A reader's position in the log.
pub(super) struct LogObserver {
    /// The id of the broker that reads.
    id: BrokerId,
    controllers: Arc<ControllerAddresses>,
    connection: Option<(i32, KafkaConnection)>,
    /// The last controller that could not help.
    last: Option<i32>,
    leader_epoch: i32,
    /// The next offset to read.
    pub(super) offset: i64,
    last_epoch: i32,
    pub(super) high_watermark: i64,
}

impl LogObserver {
    /// Reads from the start.
    pub(super) fn new(id: BrokerId, controllers: Arc<ControllerAddresses>) -> Self {
        let connection = None;
        Self { id, controllers, connection, last: None, leader_epoch: 0, offset: 0, last_epoch: 0, high_watermark: -1 }
    }

    /// Whether everything has been read that was committed at the last request.
    pub(super) fn is_caught_up(&self) -> bool {
        (0..=self.offset).contains(&self.high_watermark)
    }

    /// Reads what comes next. The leader waits up to half a second for new records.
    ///
    /// # Errors
    /// There is no answer, or that controller does not lead: the next call tries another one.
    pub(super) async fn fetch(&mut self) -> Result<FetchedData, Failure> {
        let (id, mut connection) = match self.connection.take() {
            Some(open) => open,
            None => {
                let (id, at) = self
                    .controllers
                    .whom_to_ask(self.last)
                    .ok_or_else(|| Failure::failed("there are no controllers"))?;
                self.last = Some(id);
                (id, self.controllers.connect(at).await?)
            }
        };
        let answer = connection.ask(&self.request(), FETCH_VERSION).await?;
        let data = answer.responses.first().and_then(|topic| topic.partitions.first());
        let data = data.ok_or_else(|| Failure::failed(format!("error {} to a Fetch of the log", answer.error_code)))?;
        let leader = data.current_leader.leader_id.0;
        self.leader_epoch = self.leader_epoch.max(data.current_leader.leader_epoch);
        self.controllers.note_leader(leader);
        if data.error_code != 0 {
            self.last = if id == leader { None } else { Some(id) };
            return Err(Failure::failed(format!("error {} to a Fetch of the log", data.error_code)));
        }
        self.controllers.note_leader(id);
        self.last = None;
        let read = self.take(data, &mut connection).await?;
        self.connection = Some((id, connection));
        Ok(read)
    }

    fn request(&self) -> FetchRequest {
        let partition = FetchPartition::default()
            .with_current_leader_epoch(self.leader_epoch)
            .with_fetch_offset(self.offset)
            .with_last_fetched_epoch(self.last_epoch);
        FetchRequest::default()
            .with_cluster_id(Some(self.cluster_id()))
            .with_replica_state(ReplicaState::default().with_replica_id(self.id))
            .with_max_wait_ms(WAIT_MS)
            .with_max_bytes(BYTES_MAX)
            .with_topics(vec![FetchTopic::default().with_topic_id(TOPIC_ID).with_partitions(vec![partition])])
    }

    fn cluster_id(&self) -> StrBytes {
        StrBytes::from_string(self.controllers.cluster_id.clone())
    }

    async fn take(&mut self, data: &PartitionData, connection: &mut KafkaConnection) -> Result<FetchedData, Failure> {
        if data.diverging_epoch.end_offset >= 0 {
            self.offset = 0;
            self.last_epoch = 0;
            return Ok(FetchedData::Anew);
        }
        self.high_watermark = data.high_watermark;
        if data.snapshot_id.end_offset >= 0 {
            let id = (data.snapshot_id.end_offset, data.snapshot_id.epoch);
            let read = self.fetch_snapshot(id, connection).await?;
            (self.offset, self.last_epoch) = id;
            return Ok(FetchedData::Snapshot(read));
        }
        let batches = data.records.clone().unwrap_or_default();
        if let Some(last) = headers(&batches).last() {
            self.offset = last.end_offset().0;
            self.last_epoch = last.epoch.0;
        }
        Ok(FetchedData::Batches(batches))
    }

    async fn fetch_snapshot(&mut self, id: (i64, i32), connection: &mut KafkaConnection) -> Result<Vec<u8>, Failure> {
        let mut read = Vec::new();
        loop {
            let position = i64::try_from(read.len()).map_err(Failure::from_error)?;
            let partition = PartitionSnapshot::default()
                .with_current_leader_epoch(self.leader_epoch)
                .with_snapshot_id(SnapshotId::default().with_end_offset(id.0).with_epoch(id.1))
                .with_position(position);
            let topic = TopicSnapshot::default().with_name(TopicName(StrBytes::from_static_str(TOPIC)));
            let request = FetchSnapshotRequest::default()
                .with_cluster_id(Some(self.cluster_id()))
                .with_replica_id(self.id)
                .with_max_bytes(BYTES_MAX)
                .with_topics(vec![topic.with_partitions(vec![partition])]);
            let answer = connection.ask(&request, FETCH_SNAPSHOT_VERSION).await?;
            let piece = answer.topics.first().and_then(|topic| topic.partitions.first());
            let piece = piece.filter(|piece| piece.error_code == 0);
            let piece =
                piece.ok_or_else(|| Failure::failed(format!("error {} to a FetchSnapshot", answer.error_code)))?;
            read.extend_from_slice(&piece.unaligned_records);
            if i64::try_from(read.len()).is_ok_and(|length| length >= piece.size) {
                return Ok(read);
            }
        }
    }
}

/// The complete batches in these bytes. The last one may be truncated.
pub(super) fn batches(mut bytes: &[u8]) -> impl Iterator<Item = RecordBatch<'_>> {
    std::iter::from_fn(move || {
        let batch = RecordBatch::parse(bytes).ok()?;
        bytes = bytes.get(batch.bytes().len()..)?;
        Some(batch)
    })
}

/// Only their headers, which is all that most brokers here need.
fn headers(mut bytes: &[u8]) -> impl Iterator<Item = BatchHeader> {
    std::iter::from_fn(move || {
        let header = BatchHeader::parse(bytes).ok()?;
        bytes = bytes.get(header.size..)?;
        Some(header)
    })
}
