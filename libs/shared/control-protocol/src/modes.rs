//! How many brokers were restarted into KRaft mode, at a cost that does not grow with the number of partitions.

use std::collections::BTreeMap;

use diagnostics::ids;
use metadata_core::id::NodeId;
use metadata_core::image::MetadataImage;
use serde::{Deserialize, Serialize};

/// The brokers, by the mode in which they were last started. A broker that is known only from replica assignments
/// counts as down, and as still to be restarted.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "ModeLists", into = "ModeLists")]
pub struct BrokerModes(BTreeMap<NodeId, RegisteredMode>);

/// The mode in which the log shows a broker. A fenced broker is down, or still starting.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RegisteredMode {
    /// It serves in ZooKeeper mode.
    OnZooKeeper,
    /// It is still to be restarted, and fenced.
    FencedOnZooKeeper,
    /// It serves in KRaft mode.
    InKraftMode,
    /// It was started in KRaft mode, and is fenced.
    FencedInKraftMode,
}

impl RegisteredMode {
    fn new(is_migrated: bool, is_fenced: bool) -> Self {
        match (is_migrated, is_fenced) {
            (false, false) => Self::OnZooKeeper,
            (false, true) => Self::FencedOnZooKeeper,
            (true, false) => Self::InKraftMode,
            (true, true) => Self::FencedInKraftMode,
        }
    }

    /// Whether it was started in KRaft mode.
    pub fn is_migrated(self) -> bool {
        matches!(self, Self::InKraftMode | Self::FencedInKraftMode)
    }

    /// Whether it is still to be restarted.
    pub fn is_remaining(self) -> bool {
        !self.is_migrated()
    }

    /// Whether it is down, or still starting.
    pub fn is_fenced(self) -> bool {
        matches!(self, Self::FencedOnZooKeeper | Self::FencedInKraftMode)
    }
}

impl BrokerModes {
    /// The brokers of an image.
    pub fn of(image: &MetadataImage) -> Self {
        let mut modes = BTreeMap::new();
        for id in image.topics().tally().brokers() {
            modes.insert(id, RegisteredMode::FencedOnZooKeeper);
        }
        for (id, broker) in image.cluster().brokers() {
            modes.insert(id, RegisteredMode::new(!broker.is_migrating_zk_broker, broker.fenced));
        }
        Self(modes)
    }

    /// The mode of a broker; `None` if it is neither registered nor has replicas.
    pub fn get(&self, id: NodeId) -> Option<RegisteredMode> {
        self.0.get(&id).copied()
    }

    /// The brokers whose mode matches, in the order of their ids.
    pub fn list(&self, matches_mode: impl Fn(RegisteredMode) -> bool) -> Vec<NodeId> {
        self.0.iter().filter(|(_, mode)| matches_mode(**mode)).map(|(id, _)| *id).collect()
    }

    /// Whether there is at least one broker, and all are unfenced in KRaft mode.
    pub fn are_all_back(&self) -> bool {
        !self.0.is_empty() && self.0.values().all(|mode| *mode == RegisteredMode::InKraftMode)
    }
}

impl FromIterator<(NodeId, RegisteredMode)> for BrokerModes {
    fn from_iter<I: IntoIterator<Item = (NodeId, RegisteredMode)>>(brokers: I) -> Self {
        Self(brokers.into_iter().collect())
    }
}

/// For example "1 of 3 brokers in KRaft mode; still to be restarted: 1, 2"; `None` if no broker is registered.
pub fn describe_modes(modes: &BrokerModes) -> Option<String> {
    if modes.0.is_empty() {
        return None;
    }
    let ModeLists { in_kraft_mode, remaining, fenced } = modes.clone().into();
    let mut line = format!("{} of {} brokers in KRaft mode", in_kraft_mode.len(), modes.0.len());
    for (what, brokers) in [("still to be restarted", remaining), ("down or starting", fenced)] {
        if !brokers.is_empty() {
            line += &format!("; {what}: {}", ids(brokers.iter().map(|id| id.0)));
        }
    }
    Some(line)
}

/// The form that `status --json` documents.
#[derive(Serialize, Deserialize)]
struct ModeLists {
    in_kraft_mode: Vec<NodeId>,
    remaining: Vec<NodeId>,
    fenced: Vec<NodeId>,
}

impl From<BrokerModes> for ModeLists {
    fn from(modes: BrokerModes) -> Self {
        Self {
            in_kraft_mode: modes.list(RegisteredMode::is_migrated),
            remaining: modes.list(RegisteredMode::is_remaining),
            fenced: modes.list(RegisteredMode::is_fenced),
        }
    }
}

impl From<ModeLists> for BrokerModes {
    fn from(lists: ModeLists) -> Self {
        let with_mode =
            |id: &NodeId| (*id, RegisteredMode::new(lists.in_kraft_mode.contains(id), lists.fenced.contains(id)));
        lists.in_kraft_mode.iter().chain(&lists.remaining).map(with_mode).collect()
    }
}

#[cfg(test)]
mod tests {
    use metadata_core::id::{Position, TimestampMs, TopicId};
    use metadata_core::image::MetadataDelta;
    use metadata_core::record::{MetadataRecord, PartitionRecord, RegisterBrokerRecord, TopicRecord};

    use serde_json::json;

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
        let json = json!({"in_kraft_mode": [1], "remaining": [2, 10], "fenced": [1]});
        assert_eq!(serde_json::to_value(&modes).unwrap(), json);
        assert_eq!(serde_json::from_value::<BrokerModes>(json).unwrap(), modes);
        let all_back = |remaining: &[i32], fenced: &[i32]| {
            let json = json!({"in_kraft_mode": [1], "remaining": remaining, "fenced": fenced});
            serde_json::from_value::<BrokerModes>(json).unwrap().are_all_back()
        };
        assert_eq!([all_back(&[], &[]), all_back(&[2], &[2]), all_back(&[], &[1])], [true, false, false]);
    }
}
