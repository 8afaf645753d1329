//! Conversions between the types of Kafka's messages and ours.

use kafka_protocol::messages::{BrokerId, TopicName};
use kafka_protocol::protocol::StrBytes;
use metadata_core::id::NodeId;
use metadata_core::uuid::Uuid;

/// A message's broker id as ours.
pub fn node(id: BrokerId) -> NodeId {
    NodeId(id.0)
}

/// Our node id for a message.
pub fn broker(id: NodeId) -> BrokerId {
    BrokerId(id.0)
}

/// Our node ids for a message, in the same order.
pub fn brokers(ids: &[NodeId]) -> Vec<BrokerId> {
    ids.iter().copied().map(broker).collect()
}

/// A copy of `text` for a message.
pub fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

/// A topic's name for a message.
pub fn topic_name(name: &str) -> TopicName {
    TopicName(text(name))
}

/// A message's UUID as ours.
pub fn from_kafka(id: uuid::Uuid) -> Uuid {
    Uuid::from_bytes(id.into_bytes())
}

/// Our UUID for a message.
pub fn to_kafka(id: Uuid) -> uuid::Uuid {
    uuid::Uuid::from_bytes(*id.as_bytes())
}
