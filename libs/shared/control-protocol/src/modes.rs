//! How many brokers were restarted into KRaft mode, at a cost that does not grow with the number of partitions.

use diagnostics::ids;
use metadata_core::image::MetadataImage;
use serde::{Deserialize, Serialize};

/// The brokers, by the mode in which they were last started. One that is known only by its replicas is down, and still
/// to be restarted.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BrokerModes {
    /// Brokers that were started in KRaft mode.
    pub in_kraft_mode: Vec<i32>,
    /// Brokers that are still to be restarted.
    pub remaining: Vec<i32>,
    /// Brokers of both kinds that are down, or still starting.
    pub fenced: Vec<i32>,
}

impl BrokerModes {
    /// The brokers of an image.
    pub fn of(image: &MetadataImage) -> Self {
        let mut modes = Self::default();
        for (id, broker) in image.cluster().brokers() {
            let alike = if broker.is_migrating_zk_broker { &mut modes.remaining } else { &mut modes.in_kraft_mode };
            alike.push(id.0);
            modes.fenced.extend(broker.fenced.then_some(id.0));
        }
        for id in image.topics().tally().brokers().filter(|id| image.cluster().broker(*id).is_none()) {
            modes.remaining.push(id.0);
            modes.fenced.push(id.0);
        }
        modes.remaining.sort_unstable();
        modes.fenced.sort_unstable();
        modes
    }

    /// Whether every broker runs in KRaft mode. One that was stopped for its restart does not, and there must be one.
    pub fn are_all_back(&self) -> bool {
        !self.in_kraft_mode.is_empty() && self.remaining.is_empty() && self.fenced.is_empty()
    }
}

/// For example "1 of 3 brokers in KRaft mode; still to be restarted: 1, 2"; `None` if no broker is registered.
pub fn describe_modes(modes: &BrokerModes) -> Option<String> {
    let (done, all) = (modes.in_kraft_mode.len(), modes.in_kraft_mode.len() + modes.remaining.len());
    let lists = [("still to be restarted", &modes.remaining), ("down or starting", &modes.fenced)];
    let lists = lists.into_iter().filter(|(_, brokers)| !brokers.is_empty());
    let lists: String = lists.map(|(what, brokers)| format!("; {what}: {}", ids(brokers.iter().copied()))).collect();
    (all > 0).then(|| format!("{done} of {all} brokers in KRaft mode{lists}"))
}

#[cfg(test)]
mod tests {
    use metadata_core::id::{NodeId, Position, TimestampMs, TopicId};
    use metadata_core::image::MetadataDelta;
    use metadata_core::record::{MetadataRecord, PartitionRecord, RegisterBrokerRecord, TopicRecord};

    use super::*;

    fn broker(id: i32, is_migrating_zk_broker: bool, fenced: bool) -> MetadataRecord {
        RegisterBrokerRecord { broker_id: NodeId(id), is_migrating_zk_broker, fenced, ..Default::default() }.into()
    }

    /// The modes of these brokers, beside a partition with these replicas.
    fn modes_of(brokers: Vec<MetadataRecord>, replicas: &[i32]) -> BrokerModes {
        let mut records = brokers;
        if !replicas.is_empty() {
            let topic_id = TopicId(metadata_core::uuid::Uuid::from_u64_pair(1, 1));
            let replicas: Vec<_> = replicas.iter().copied().map(NodeId).collect();
            records.push(TopicRecord { name: "orders".to_owned(), topic_id, ..Default::default() }.into());
            records.push(PartitionRecord { topic_id, isr: replicas.clone(), replicas, ..Default::default() }.into());
        }
        let mut delta = MetadataDelta::new(&MetadataImage::empty());
        for record in &records {
            delta.replay(record).unwrap();
        }
        BrokerModes::of(&delta.apply(Position::START, TimestampMs(0)))
    }

    #[test]
    fn brokers_are_not_all_back_with_none_there_one_missing_or_one_never_registered() {
        let up = |id| broker(id, false, false);
        for (what, brokers, replicas, expected) in [
            ("both are back", vec![up(1), up(2)], &[1, 2][..], true),
            ("no broker is there", vec![], &[][..], false),
            ("one is missing", vec![up(1), broker(2, false, true)], &[1, 2][..], false),
            ("one has never registered", vec![up(1)], &[1, 2][..], false),
        ] {
            assert_eq!(modes_of(brokers, replicas).are_all_back(), expected, "{what}");
        }
    }

    #[test]
    fn a_broker_that_died_after_its_restart_is_not_hidden_among_those_that_are_done() {
        let modes = modes_of(vec![broker(10, true, false), broker(2, true, false), broker(1, false, true)], &[]);
        assert_eq!(modes, BrokerModes { in_kraft_mode: vec![1], remaining: vec![2, 10], fenced: vec![1] });
        let all_back = |remaining: &[i32], fenced: &[i32]| {
            BrokerModes { in_kraft_mode: vec![1], remaining: remaining.into(), fenced: fenced.into() }.are_all_back()
        };
        assert_eq!([all_back(&[], &[]), all_back(&[2], &[2]), all_back(&[], &[1])], [true, false, false]);
    }
}
