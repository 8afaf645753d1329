//! What an operator asks about the roll, and the answer.

use std::collections::{BTreeMap, BTreeSet};

use diagnostics::{AcceptedFindings, Code};
use metadata_core::id::NodeId;
use serde::{Deserialize, Serialize};

use super::{
    ListenerOutcome, MessageState, ReplicaSync, RollBroker, RollDirection, RollObstacle, RollPlace, TopicIdState,
};
use crate::verdict::ClientVerdict;

/// What an operator asks about the roll.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct RollQuestion {
    /// Whether the brokers are to be restarted into KRaft mode, or back.
    pub direction: RollDirection,
    /// The `min.insync.replicas` that the brokers have in their files. It applies where nothing else is configured.
    pub min_in_sync: Option<usize>,
    /// The brokers that the question is about; all if it is empty.
    pub among: BTreeSet<NodeId>,
    /// How many brokers may be restarted at the same time; 0 means 1.
    pub at_once: usize,
    /// What the operator accepts. `LISTENER_CHANGED` and `MESSAGES_LOST` accept a restarted broker as it is now, and
    /// also apply to later questions.
    pub accepted: AcceptedFindings,
}

impl RollQuestion {
    /// Whether the question includes this broker.
    pub fn is_about(&self, id: NodeId) -> bool {
        self.among.is_empty() || self.among.contains(&id)
    }
}

/// How far the roll of the brokers into KRaft mode is.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RollReport {
    /// Whether the cluster is being migrated or rolled back.
    pub direction: RollDirection,
    /// Whether the controllers could serve a broker that returns to ZooKeeper mode. This matters only for a rollback:
    /// if dual-write has stopped, a question about the way forward fails instead of getting a report.
    pub dual_write: DualWriteState,
    /// The state of each broker.
    pub brokers: BTreeMap<NodeId, RollBroker>,
    /// The obstacles that `brokers` does not show. [`Self::list_obstacles`] has all.
    pub cluster_obstacles: Vec<RollObstacle>,
    /// The brokers to restart next unless there is an obstacle, chosen from those that the question is about: one, or
    /// as many as may be restarted at the same time.
    pub next_group: BTreeSet<NodeId>,
    /// What is known of the clients. No running broker is restarted into KRaft mode while this verdict has a fault, or
    /// still waits for evidence.
    pub clients: ClientVerdict,
}

/// Whether the active controller keeps ZooKeeper up to date.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DualWriteState {
    /// It does, or the migration is finalized.
    #[default]
    Running,
    /// It does not.
    Stopped {
        /// What the migration waits for, as in the `reason` of the controller's status.
        reasons: Vec<String>,
    },
}

impl RollReport {
    /// The state of a broker, for changing it. A broker that the report lacks is added as [`RollPlace::Unknown`].
    pub fn broker_mut(&mut self, id: NodeId) -> &mut RollBroker {
        self.brokers.entry(id).or_default()
    }

    /// Where a broker is.
    pub fn place_of(&self, id: NodeId) -> RollPlace {
        self.brokers.get(&id).map_or(RollPlace::Unknown, |broker| broker.place)
    }

    /// The operator who has a permit for a broker.
    pub fn permit_holder(&self, id: NodeId) -> Option<&str> {
        self.brokers.get(&id)?.permit_holder.as_deref()
    }

    /// Whether a broker must not be started in KRaft mode because of its topic ids.
    pub fn is_uncompared(&self, id: NodeId) -> bool {
        self.brokers.get(&id).is_some_and(|broker| broker.topic_ids == TopicIdState::Uncompared)
    }

    /// The brokers whose state matches.
    pub fn select(&self, is_selected: impl Fn(&RollBroker) -> bool) -> BTreeSet<NodeId> {
        self.brokers.iter().filter(|(_, broker)| is_selected(broker)).map(|(id, _)| *id).collect()
    }

    /// The brokers whose place matches, for example with [`RollPlace::is_remaining`].
    pub fn list(&self, is_selected: impl Fn(RollPlace) -> bool) -> BTreeSet<NodeId> {
        self.select(|broker| is_selected(broker.place))
    }

    /// The brokers that an operator was allowed to restart, and that are not back yet, each with its operator.
    pub fn list_permits(&self) -> BTreeMap<NodeId, &str> {
        self.brokers.iter().filter_map(|(id, broker)| Some((*id, broker.permit_holder.as_deref()?))).collect()
    }

    /// The remaining brokers of which any one may be restarted now, regardless of which brokers the question was about.
    pub fn list_ready(&self) -> BTreeSet<NodeId> {
        if !self.list_obstacles().is_empty() {
            return BTreeSet::new();
        }
        self.select(|broker| broker.place.is_remaining() && broker.unavailable.is_none())
    }

    /// Why no running broker may be restarted into KRaft mode now.
    pub fn list_obstacles(&self) -> Vec<RollObstacle> {
        let mut obstacles = self.cluster_obstacles.clone();
        for (&id, broker) in &self.brokers {
            if broker.topic_ids == TopicIdState::Uncompared {
                obstacles.push(RollObstacle::TopicIdsUncompared(id));
            }
            for (listener, outcome) in broker.listeners.iter().flatten() {
                if let ListenerOutcome::Worse(change) = outcome {
                    obstacles.push(RollObstacle::ListenerWorse {
                        broker: id,
                        listener: listener.clone(),
                        change: change.clone(),
                    });
                }
            }
            if let MessageState::Lost { offsets, .. } = &broker.messages {
                obstacles.push(RollObstacle::MessagesLost(id, offsets.clone()));
            }
            if let Some(partitions) = broker.messages.unconfirmed() {
                obstacles.push(RollObstacle::MessagesUnconfirmed(id, partitions.clone()));
            }
        }
        obstacles.sort_by_key(RollObstacle::rank);
        obstacles
    }

    /// The message codes of [`Self::list_obstacles`].
    pub fn list_obstacle_codes(&self) -> Vec<String> {
        self.list_obstacles().iter().flat_map(RollObstacle::list_codes).collect()
    }

    /// Why no broker that serves clients can be restarted into ZooKeeper mode now.
    pub fn list_obstacles_to_return(&self, accepted: &AcceptedFindings) -> Vec<RollObstacle> {
        let mut obstacles = Vec::new();
        if let DualWriteState::Stopped { reasons } = &self.dual_write {
            obstacles.push(RollObstacle::DualWriteStopped);
            obstacles.extend(reasons.iter().cloned().map(RollObstacle::MigrationHeldUp));
        }
        let out_of_sync = self.select(|broker| broker.sync == ReplicaSync::OutOfSync);
        if !accepted.covers_each(Code::ReplicaOutOfSync, &out_of_sync) {
            obstacles.extend(self.list_obstacles().into_iter().filter(|obstacle| !obstacle.is_reason_to_return()));
        }
        obstacles
    }

    /// Why the cluster can't spare the selected brokers, however long we wait.
    pub fn list_unavailable(&self, is_selected: impl Fn(NodeId) -> bool) -> Vec<RollObstacle> {
        let selected = self.brokers.iter().filter(|(id, _)| is_selected(**id));
        selected
            .filter_map(|(id, broker)| Some(RollObstacle::TooFewReplicas(*id, broker.unavailable.clone()?)))
            .collect()
    }
}
