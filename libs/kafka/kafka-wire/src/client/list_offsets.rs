//! Asks a leader for offsets of its partitions (ListOffsets). The response contains no message.

use std::collections::BTreeMap;
use std::sync::Arc;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::ListOffsetsRequest;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use metadata_core::id::PartitionId;

use super::client_requests::BrokerConnection;
use super::end_offsets::PartitionName;
use crate::convert::topic_name;
use crate::error::ChannelError;

/// Every broker from 2.8 to 4.x supports it.
const VERSION: i16 = 6;

/// The special timestamps of a ListOffsets request.
const LATEST_TIMESTAMP: i64 = -1;
const EARLIEST_TIMESTAMP: i64 = -2;

/// Kafka's isolation levels.
const READ_UNCOMMITTED: i8 = 0;
const READ_COMMITTED: i8 = 1;

/// The partitions of one leader, by topic.
pub type PartitionsByTopic = BTreeMap<Arc<str>, Vec<PartitionId>>;

/// Which offset of a partition is asked for.
#[derive(Debug, Clone, Copy)]
pub enum OffsetKind {
    /// The end of what is replicated.
    HighWatermark,
    /// The start of the oldest open transaction, or else the high watermark.
    LastStable,
    /// The offset of the oldest message.
    LogStart,
    /// The offset of the first message at or after this timestamp, in milliseconds since 1970.
    FirstSince(i64),
}

/// A leader's answer for some partitions. A partition with an error is left out; a topic that is not authorized is in `denied`.
#[derive(Debug, Default)]
pub struct ListedOffsets {
    /// Each offset, with its message's timestamp if one was asked for.
    pub offsets: BTreeMap<PartitionName, (i64, i64)>,
    /// The topics that the controllers' user may not describe.
    pub denied: Vec<Arc<str>>,
}

/// Asks for one kind of offset of these partitions.
///
/// # Errors
/// As [`BrokerConnection::ask`].
pub async fn list_offsets(
    broker: &mut BrokerConnection,
    partitions: &PartitionsByTopic,
    kind: OffsetKind,
) -> Result<ListedOffsets, ChannelError> {
    let (timestamp, isolation_level) = match kind {
        OffsetKind::HighWatermark => (LATEST_TIMESTAMP, READ_UNCOMMITTED),
        OffsetKind::LastStable => (LATEST_TIMESTAMP, READ_COMMITTED),
        OffsetKind::LogStart => (EARLIEST_TIMESTAMP, READ_UNCOMMITTED),
        OffsetKind::FirstSince(timestamp) => (timestamp, READ_UNCOMMITTED),
    };
    let partition =
        |id: &PartitionId| ListOffsetsPartition::default().with_partition_index(id.0).with_timestamp(timestamp);
    let topics = partitions.iter().map(|(name, numbers)| {
        ListOffsetsTopic::default().with_name(topic_name(name)).with_partitions(numbers.iter().map(partition).collect())
    });
    let request = ListOffsetsRequest::default().with_replica_id((-1).into()).with_isolation_level(isolation_level);

    let mut listed = ListedOffsets::default();
    for topic in broker.ask(&request.with_topics(topics.collect()), VERSION).await?.topics {
        let Some((name, _)) = partitions.get_key_value(topic.name.as_str()) else { continue };
        if topic.partitions.iter().any(|result| result.error_code == ResponseError::TopicAuthorizationFailed.code()) {
            listed.denied.push(Arc::clone(name));
        }
        for result in &topic.partitions {
            if result.error_code == 0 && result.offset >= 0 {
                let partition = (Arc::clone(name), PartitionId(result.partition_index));
                listed.offsets.insert(partition, (result.offset, result.timestamp));
            }
        }
    }
    Ok(listed)
}
