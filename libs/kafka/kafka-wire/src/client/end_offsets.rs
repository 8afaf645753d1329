//! Asks a leader where an epoch of a partition ends (OffsetsForLeaderEpoch, KIP-101).
//!
//! For its current epoch a leader answers with its log end offset. For an earlier epoch it answers with the offset at
//! which the next epoch began (`LeaderEpochFileCache.endOffsetFor`). So the answer for an epoch never decreases, and
//! does not depend on what was written in later epochs. The request needs no permission except ClusterAction.

use std::collections::BTreeMap;
use std::sync::Arc;

use kafka_protocol::messages::OffsetForLeaderEpochRequest;
use kafka_protocol::messages::offset_for_leader_epoch_request::{OffsetForLeaderPartition, OffsetForLeaderTopic};
use metadata_core::id::{LeaderEpoch, NodeId, PartitionId};
use metadata_core::image::ListenerEndpoint;

use super::client_requests::ask_broker;
use super::security::ChannelSecurity;
use crate::convert::{broker, topic_name};
use crate::error::ChannelError;

/// Every broker from 2.8 to 4.x supports it.
const VERSION: i16 = 4;

/// A topic's name, and the number of a partition.
pub type PartitionName = (Arc<str>, PartitionId);

/// The end offsets (exclusive) of these epochs at the broker at `endpoint`. A partition is missing from the result if
/// the broker does not lead it, or has no answer for that epoch.
///
/// # Errors
/// As [`ask_broker`].
pub async fn read_end_offsets(
    endpoint: &ListenerEndpoint,
    security: &ChannelSecurity,
    epochs: &BTreeMap<PartitionName, LeaderEpoch>,
) -> Result<BTreeMap<PartitionName, i64>, ChannelError> {
    let mut topics: BTreeMap<&str, Vec<OffsetForLeaderPartition>> = BTreeMap::new();
    for ((topic, partition), epoch) in epochs {
        let asked = OffsetForLeaderPartition::default().with_partition(partition.0).with_leader_epoch(epoch.0);
        topics.entry(topic).or_default().push(asked);
    }
    let topics = topics.into_iter().map(|(name, partitions)| {
        OffsetForLeaderTopic::default().with_topic(topic_name(name)).with_partitions(partitions)
    });
    let request =
        OffsetForLeaderEpochRequest::default().with_replica_id(broker(NodeId::NONE)).with_topics(topics.collect());
    let answer = ask_broker(endpoint, security, NodeId::NONE, &request, VERSION).await?;

    let mut ends = BTreeMap::new();
    for topic in &answer.topics {
        let name: Arc<str> = topic.topic.as_str().into();
        for result in &topic.partitions {
            if result.error_code == 0 && result.end_offset >= 0 {
                ends.insert((Arc::clone(&name), PartitionId(result.partition)), result.end_offset);
            }
        }
    }
    Ok(ends)
}
