//! What keeps brokers from being restarted. `wording` has the sentences and the codes.

use diagnostics::Code;
use metadata_core::id::NodeId;
use metadata_core::message_code::MessageCode;
use serde::{Deserialize, Serialize};

use super::ListenerChange;

/// How many partitions are named for one obstacle; all are counted.
const NAMED_MAX: usize = 5;

/// A reason not to restart a broker now. Each either goes away by itself, or can be fixed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RollObstacle {
    /// The log has no broker at all.
    NoBrokerRegistered,
    /// This broker has replicas, but is neither in the log nor in `/brokers/ids`.
    BrokerNotRunning(NodeId),
    /// This broker is fenced.
    BrokerFenced(NodeId),
    /// This broker is in its controlled shutdown.
    BrokerShuttingDown(NodeId),
    /// This broker has left `/brokers/ids`, and is about to be fenced.
    BrokerLeftZooKeeper(NodeId),
    /// This broker is away, but is not known to be down, so it must not be started.
    BrokerMayStillRun(NodeId),
    /// These partitions have no leader.
    Leaderless(PartitionSample),
    /// These partitions are being reassigned.
    Reassigning(PartitionSample),
    /// These partitions are under-replicated.
    UnderReplicated(PartitionSample),
    /// These partitions are under-replicated, and their topics have a replication throttle.
    Throttled(PartitionSample),
    /// These partitions can't be written while this broker is down.
    TooFewReplicas(NodeId, PartitionSample),
    /// The takeover's proof has created this topic. A broker that is down when it is deleted would keep its directory.
    ProofTopicUndeleted(String),
    /// The topic ids of this broker were never compared with the log's, or differ.
    TopicIdsUncompared(NodeId),
    /// `/brokers/ids` can't be read.
    BrokersUnknown,
    /// A broker in ZooKeeper mode has not shown that it works with this controller.
    BrokerUnserved {
        /// The broker's id.
        broker: NodeId,
        /// What it has not shown, as in the `lacks` of the controller's status.
        lack: String,
    },
    /// This broker may have been restarted, and has sent no heartbeat to this controller since.
    RestartUnseen(NodeId),
    /// The controller does not let a broker register.
    RegistrationRefused {
        /// The broker's id.
        broker: NodeId,
        /// The kind of the refusal.
        code: MessageCode,
        /// The refusal, as the controller has logged it.
        reason: String,
    },
    /// The metadata has something that keeps a broker from starting in KRaft mode.
    StartBlocked(FindingSummary),
    /// A listener of a restarted broker serves clients worse than before.
    ListenerWorse {
        /// The broker's id.
        broker: NodeId,
        /// The listener's name.
        listener: String,
        /// What has changed.
        change: ListenerChange,
    },
    /// This restarted broker has lost these messages.
    MessagesLost(NodeId, PartitionSample<LostOffsets>),
    /// This restarted broker has not shown yet that it still has the messages of these partitions.
    MessagesUnconfirmed(NodeId, PartitionSample),
    /// This restarted broker does not lead its partitions again yet.
    LeadershipReturning(NodeId),
    /// The controllers can't serve a broker that returns to ZooKeeper mode, because dual-write is not running.
    DualWriteStopped,
    /// What the migration waits for meanwhile, as in the `reason` of the controller's status.
    MigrationHeldUp(String),
}

impl RollObstacle {
    /// Whether the obstacle arises only in KRaft mode or with the new release. It may then be the very reason for a
    /// rollback, and must not block one.
    pub(super) fn is_reason_to_return(&self) -> bool {
        matches!(self, Self::StartBlocked(_) | Self::ListenerWorse { .. })
    }

    /// Obstacles are listed in this order: first those that the metadata shows, and last those that follow a restart.
    pub(super) fn rank(&self) -> u8 {
        match self {
            Self::DualWriteStopped
            | Self::MigrationHeldUp(_)
            | Self::NoBrokerRegistered
            | Self::BrokerNotRunning(_)
            | Self::BrokerFenced(_)
            | Self::BrokerShuttingDown(_)
            | Self::BrokerLeftZooKeeper(_)
            | Self::BrokerMayStillRun(_)
            | Self::Leaderless(_)
            | Self::Reassigning(_)
            | Self::UnderReplicated(_)
            | Self::Throttled(_)
            | Self::TooFewReplicas(..)
            | Self::ProofTopicUndeleted(_) => 0,
            Self::TopicIdsUncompared(_) => 1,
            Self::BrokersUnknown
            | Self::BrokerUnserved { .. }
            | Self::RestartUnseen(_)
            | Self::RegistrationRefused { .. }
            | Self::StartBlocked(_) => 2,
            Self::ListenerWorse { .. } => 3,
            Self::MessagesLost(..) | Self::MessagesUnconfirmed(..) => 4,
            Self::LeadershipReturning(_) => 5,
        }
    }
}

/// Findings of `checks` that have the same cause.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FindingSummary {
    /// Their kind.
    pub code: Code,
    /// What they concern, in a few words.
    pub subjects: String,
    /// What is wrong with each of them.
    pub cause: String,
    /// What to do.
    pub remedy: String,
}

/// Partitions that have something in common: all are counted, and the first few are named, as in `orders-2`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionSample<T = String> {
    /// How many there are, named or not.
    pub count: usize,
    /// The first of them.
    pub named: Vec<T>,
}

impl<T> Default for PartitionSample<T> {
    fn default() -> Self {
        Self { count: 0, named: Vec::new() }
    }
}

impl<T> PartitionSample<T> {
    /// Counts a partition. `name` is called only if there is room for it.
    pub fn add(&mut self, name: impl FnOnce() -> T) {
        self.count += 1;
        if self.named.len() < NAMED_MAX {
            self.named.push(name());
        }
    }

    /// The sample, or `None` if it has no partition.
    pub fn unless_empty(self) -> Option<Self> {
        if self.count == 0 { None } else { Some(self) }
    }
}

impl<T> FromIterator<T> for PartitionSample<T> {
    fn from_iter<I: IntoIterator<Item = T>>(partitions: I) -> Self {
        let mut sample = Self::default();
        for partition in partitions {
            sample.add(|| partition);
        }
        sample
    }
}

/// The messages that one partition has lost.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LostOffsets {
    /// The partition, as in `orders-2`.
    pub partition: String,
    /// The offset of the first one.
    pub first_inclusive: i64,
    /// The offset of the last one.
    pub last_inclusive: i64,
}
