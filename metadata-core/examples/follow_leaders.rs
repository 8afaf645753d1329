//! Follows a metadata log, and reports each partition whose leader changes: `follow_leaders`.
//!
//! The batches are made up here. A real program gets the same bytes from a KRaft controller, or from the files of its log.

use std::error::Error;
use std::io::Write;

use metadata_core::id::{KRaftLeaderEpoch, NodeId, PartitionId, Position, TimestampMs, TopicId};
use metadata_core::image::{MetadataDelta, MetadataImage};
use metadata_core::record::{PartitionChangeRecord, PartitionRecord, TopicRecord, VersionedRecord};
use metadata_core::uuid::Uuid;

/// The image after a batch of records in Kafka's encoding. `before` stays as it is, and shares all that has not changed.
fn replay(before: &MetadataImage, batch: &[Vec<u8>]) -> Result<MetadataImage, Box<dyn Error>> {
    let mut delta = MetadataDelta::new(before);
    for bytes in batch {
        delta.replay(&VersionedRecord::decode(bytes)?.record)?;
    }
    let end_offset = before.position().end_offset.plus(batch.len().try_into()?);
    Ok(delta.apply(Position { epoch: KRaftLeaderEpoch(1), end_offset }, TimestampMs(0)))
}

pub(crate) fn run(out: &mut dyn Write) -> Result<(), Box<dyn Error>> {
    let mut before = MetadataImage::empty();
    for batch in make_up_batches()? {
        let after = replay(&before, &batch)?;
        // This looks only at what has changed, however many partitions there are.
        for key in after.topics().partitions_changed_since(before.topics()) {
            let find_leader = |image: &MetadataImage| image.topics().partition(key.topic_id, key.partition)?.leader;
            if let Some(leader) = find_leader(&after)
                && let Some(topic) = after.topics().name(key.topic_id)
                && find_leader(&before) != Some(leader)
            {
                writeln!(out, "broker {leader} leads {topic}-{}", key.partition.0)?;
            }
        }
        before = after;
    }
    Ok(())
}

/// A topic is created. Then broker 1 fails, and broker 2 takes over its partition.
fn make_up_batches() -> Result<Vec<Vec<Vec<u8>>>, Box<dyn Error>> {
    let topic_id = TopicId(Uuid::from_u64_pair(7, 7));
    let mut creation =
        vec![encode(VersionedRecord::new(TopicRecord { name: "orders".into(), topic_id, ..Default::default() }, 0))?];
    let mut failure = Vec::new();
    for (partition_id, leader) in [(PartitionId(0), NodeId(1)), (PartitionId(1), NodeId(2))] {
        let replicas = vec![NodeId(1), NodeId(2)];
        let partition =
            PartitionRecord { topic_id, partition_id, leader, isr: replicas.clone(), replicas, ..Default::default() };
        creation.push(encode(VersionedRecord::new(partition, 0))?);
        let isr = Some(vec![NodeId(2)]);
        let change = PartitionChangeRecord { topic_id, partition_id, leader: NodeId(2), isr, ..Default::default() };
        failure.push(encode(VersionedRecord::new(change, 0))?);
    }
    Ok(vec![creation, failure])
}

fn encode(record: VersionedRecord) -> Result<Vec<u8>, Box<dyn Error>> {
    let mut bytes = Vec::new();
    record.encode(&mut bytes)?;
    Ok(bytes)
}

fn main() -> Result<(), Box<dyn Error>> {
    run(&mut std::io::stdout())
}
