//! Turns successive states of `/brokers/ids` into named changes.

use std::collections::BTreeMap;

use metadata_core::brokers::BrokerPresence;
use metadata_core::id::NodeId;

/// What happened to one broker between two states.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PresenceChange {
    /// It has appeared.
    Appeared(NodeId),
    /// It has disappeared.
    Vanished(NodeId),
    /// It is still there, but its entry was created again: it restarted, perhaps between two reads.
    Restarted(NodeId),
    /// The content of the same entry has changed (endpoints, rack).
    Changed(NodeId),
}

/// The brokers that are present, as last reported.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PresenceTracker {
    brokers: BTreeMap<NodeId, BrokerPresence>,
}

impl PresenceTracker {
    /// No broker is known yet.
    pub fn new() -> Self {
        Self::default()
    }

    /// The brokers that are present.
    pub fn brokers(&self) -> &BTreeMap<NodeId, BrokerPresence> {
        &self.brokers
    }

    /// Takes the current state and returns what changed, in the order of the brokers' ids.
    pub fn update(&mut self, current: BTreeMap<NodeId, BrokerPresence>) -> Vec<PresenceChange> {
        let mut changes = BTreeMap::new();
        for (id, broker) in &current {
            let change = match self.brokers.get(id) {
                None => PresenceChange::Appeared(*id),
                Some(before) if before.incarnation != broker.incarnation => PresenceChange::Restarted(*id),
                Some(before) if before != broker => PresenceChange::Changed(*id),
                Some(_) => continue,
            };
            changes.insert(*id, change);
        }
        for id in self.brokers.keys() {
            if !current.contains_key(id) {
                changes.insert(*id, PresenceChange::Vanished(*id));
            }
        }

        self.brokers = current;
        changes.into_values().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn broker(czxid: i64, rack: Option<&str>) -> BrokerPresence {
        let mut presence = BrokerPresence::in_zookeeper(czxid);
        presence.rack = rack.map(str::to_owned);
        presence
    }

    #[test]
    fn each_kind_of_change_has_its_name() {
        let mut presence = PresenceTracker::new();
        let first = [(NodeId(1), broker(10, None)), (NodeId(2), broker(11, None)), (NodeId(3), broker(12, None))];
        assert_eq!(presence.update(first.into()), [1, 2, 3].map(|id| PresenceChange::Appeared(NodeId(id))).to_vec());
        let second = [(NodeId(1), broker(10, None)), (NodeId(2), broker(20, None)), (NodeId(4), broker(21, None))];
        assert_eq!(
            presence.update(second.into()),
            vec![
                PresenceChange::Restarted(NodeId(2)),
                PresenceChange::Vanished(NodeId(3)),
                PresenceChange::Appeared(NodeId(4)),
            ]
        );
        let third = [(NodeId(1), broker(10, Some("a"))), (NodeId(2), broker(20, None)), (NodeId(4), broker(21, None))];
        assert_eq!(presence.update(third.into()), vec![PresenceChange::Changed(NodeId(1))]);
    }

    #[test]
    fn the_same_state_again_is_no_change() {
        let mut presence = PresenceTracker::new();
        let state = BTreeMap::from([(NodeId(1), broker(10, None))]);
        presence.update(state.clone());
        assert!(presence.update(state).is_empty());
    }
}
