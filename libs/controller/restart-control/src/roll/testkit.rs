//! Images for tests.
#![expect(clippy::unwrap_used, reason = "only tests call this")]

use metadata_core::id::{NodeId, PartitionId, Position, TimestampMs, TopicId};
use metadata_core::image::{MetadataDelta, MetadataImage};
use metadata_core::record::{MetadataRecord, PartitionRecord, RegisterBrokerRecord, TopicRecord};
use metadata_core::uuid::Uuid;

pub(crate) const TOPIC: TopicId = TopicId(Uuid::from_u64_pair(1, 1));

/// The registration of broker `id`.
pub fn broker(id: i32, is_migrating_zk_broker: bool, fenced: bool) -> MetadataRecord {
    RegisterBrokerRecord { broker_id: NodeId(id), is_migrating_zk_broker, fenced, ..Default::default() }.into()
}

/// A partition of topic `t`, led by the first of `isr`.
pub fn partition(number: i32, replicas: &[i32], isr: &[i32]) -> MetadataRecord {
    let ids = |ids: &[i32]| ids.iter().copied().map(NodeId).collect();
    let partition_id = PartitionId(number);
    let leader = isr.first().copied().map_or(NodeId::NONE, NodeId);
    PartitionRecord {
        topic_id: TOPIC,
        partition_id,
        replicas: ids(replicas),
        isr: ids(isr),
        leader,
        ..Default::default()
    }
    .into()
}

/// A cluster with topic `t`, after these records.
pub fn image(records: impl IntoIterator<Item = MetadataRecord>) -> MetadataImage {
    let topic = TopicRecord { name: "t".to_owned(), topic_id: TOPIC, ..Default::default() };
    let mut delta = MetadataDelta::new(&MetadataImage::empty());
    delta.replay(&topic.into()).unwrap();
    for record in records {
        delta.replay(&record).unwrap();
    }
    delta.apply(Position::START, TimestampMs(0))
}

/// Ids as plain numbers, for short tables.
#[cfg(test)]
pub(crate) fn numbers(ids: impl IntoIterator<Item = NodeId>) -> Vec<i32> {
    ids.into_iter().map(|id| id.0).collect()
}

/// The sentence of each obstacle.
#[cfg(test)]
pub(crate) fn describe(obstacles: &[control_protocol::roll::RollObstacle]) -> Vec<String> {
    obstacles.iter().map(ToString::to_string).collect()
}
