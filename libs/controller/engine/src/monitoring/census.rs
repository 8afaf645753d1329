//! The metadata of a cluster in numbers.

use metadata_core::image::MetadataImage;

/// Counted as Kafka's controllers count it (`ControllerMetricsChanges`).
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct MetadataCensus {
    pub(crate) topics: usize,
    pub(crate) partitions: usize,
    /// Partitions without a leader.
    pub(crate) offline: usize,
    /// Partitions that are not led by their first replica.
    pub(crate) not_preferred: usize,
    /// Brokers that are registered and not fenced.
    pub(crate) active: usize,
    /// Ids of the brokers that are registered and fenced.
    pub(crate) fenced: Vec<i32>,
    /// Brokers that are registered in ZooKeeper mode.
    pub(crate) migrating: usize,
}

impl MetadataCensus {
    pub(crate) fn of(image: &MetadataImage) -> Self {
        let topics = image.topics();
        let unsettled = topics.tally().unsettled().filter_map(|key| topics.partition(key.topic_id, key.partition));
        let mut census = Self {
            topics: topics.len(),
            partitions: topics.partition_count(),
            offline: unsettled.filter(|partition| partition.leader.is_none()).count(),
            not_preferred: topics.tally().non_preferred_leader_count(),
            ..Self::default()
        };
        for (id, broker) in image.cluster().brokers() {
            if broker.fenced {
                census.fenced.push(id.0);
            } else {
                census.active += 1;
            }
            if broker.is_migrating_zk_broker {
                census.migrating += 1;
            }
        }
        census
    }
}

#[cfg(test)]
mod tests {
    use metadata_core::id::{NodeId, PartitionId, TopicId};
    use metadata_core::image::MetadataDelta;
    use metadata_core::record::{MetadataRecord, PartitionRecord, RegisterBrokerRecord, TopicRecord};
    use metadata_core::uuid::Uuid;

    use super::*;

    #[test]
    fn partitions_and_brokers_are_counted_by_how_they_are() {
        let topic_id = TopicId(Uuid::from_u64_pair(1, 1));
        let partition = |number, leader| PartitionRecord {
            partition_id: PartitionId(number),
            topic_id,
            replicas: vec![NodeId(1), NodeId(2)],
            isr: vec![NodeId(1), NodeId(2)],
            leader: NodeId(leader),
            ..PartitionRecord::default()
        };
        let broker = |id, fenced, is_migrating_zk_broker| RegisterBrokerRecord {
            broker_id: NodeId(id),
            fenced,
            is_migrating_zk_broker,
            ..RegisterBrokerRecord::default()
        };
        let records: Vec<MetadataRecord> = vec![
            TopicRecord { name: "t".into(), topic_id, ..TopicRecord::default() }.into(),
            partition(0, 1).into(),
            partition(1, 2).into(),
            partition(2, -1).into(),
            broker(1, false, false).into(),
            broker(2, false, true).into(),
            broker(3, true, true).into(),
        ];
        let empty = MetadataImage::empty();
        let mut delta = MetadataDelta::new(&empty);
        for record in &records {
            delta.replay(record).unwrap();
        }
        let expected = MetadataCensus {
            topics: 1,
            partitions: 3,
            offline: 1,
            not_preferred: 2,
            active: 2,
            fenced: vec![3],
            migrating: 2,
        };
        assert_eq!(MetadataCensus::of(delta.image()), expected);
    }
}
