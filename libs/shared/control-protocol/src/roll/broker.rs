//! The state of one broker during a roll.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{LostOffsets, PartitionSample};

/// All that the active controller knows of one broker.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RollBroker {
    /// Where it is on its way into KRaft mode.
    pub place: RollPlace,
    /// The operator who was allowed to restart it, until it is back.
    pub permit_holder: Option<String>,
    /// Whether it is in sync.
    pub sync: ReplicaSync,
    /// How each listener answers after its restart; `None` unless this controller has also tried them before.
    pub listeners: Option<BTreeMap<String, ListenerOutcome>>,
    /// Whether its restart has kept the messages that only it had.
    pub messages: MessageState,
    /// Whether it can be started in KRaft mode without setting replicas aside.
    pub topic_ids: TopicIdState,
    /// The partitions that could not be written, or perhaps not even read, while this broker is down for its coming
    /// restart. They have too few replicas, so waiting does not help.
    pub unavailable: Option<PartitionSample>,
}

impl RollBroker {
    /// A broker in this place, with no other problem.
    pub fn at(place: RollPlace) -> Self {
        Self { place, ..Self::default() }
    }

    /// Whether one of its listeners serves clients worse than before its restart.
    pub fn has_worse_listener(&self) -> bool {
        let is_worse = |outcome: &ListenerOutcome| matches!(outcome, ListenerOutcome::Worse(_));
        self.listeners.as_ref().is_some_and(|listeners| listeners.values().any(is_worse))
    }
}

/// Where a broker is on its way into KRaft mode.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RollPlace {
    /// Neither the log nor `/brokers/ids` has it, and it has no replicas. An operator may have a permit for it all the same.
    #[default]
    Unknown,
    /// It is alive in `/brokers/ids`, but not in the log.
    NotRegistered,
    /// It serves in ZooKeeper mode.
    OnZooKeeper,
    /// It is alive in `/brokers/ids`, but fenced in the log.
    FencedOnZooKeeper,
    /// It has left `/brokers/ids`, and was not started in KRaft mode yet. It may still run, and it may be known only by
    /// its replicas.
    Away,
    /// Like [`Self::Away`], and its listener has refused connections for ten seconds or more.
    Down,
    /// It serves in KRaft mode.
    InKraftMode,
    /// It was started in KRaft mode, and is down or still starting.
    FencedInKraftMode,
}

impl RollPlace {
    /// Whether the cluster has such a broker.
    pub fn is_known(self) -> bool {
        self != Self::Unknown
    }

    /// Whether it is registered in either mode, and not fenced.
    pub fn is_serving(self) -> bool {
        matches!(self, Self::OnZooKeeper | Self::InKraftMode)
    }

    /// Whether it is in `/brokers/ids`, and the log has it in ZooKeeper mode.
    pub fn is_on_zookeeper(self) -> bool {
        matches!(self, Self::OnZooKeeper | Self::FencedOnZooKeeper)
    }

    /// Whether stopping it could affect clients. A broker in ZooKeeper mode goes on answering them while it is fenced.
    pub fn may_have_clients(self) -> bool {
        self.is_serving() || self.is_on_zookeeper()
    }

    /// Whether it has a session, with ZooKeeper or with the controllers.
    pub fn is_alive(self) -> bool {
        self.may_have_clients() || self == Self::NotRegistered
    }

    /// Whether it is still to be restarted.
    pub fn is_remaining(self) -> bool {
        matches!(self, Self::OnZooKeeper | Self::FencedOnZooKeeper | Self::Away | Self::Down)
    }

    /// Whether it is still to be restarted, and has left `/brokers/ids`.
    pub fn is_away(self) -> bool {
        matches!(self, Self::Away | Self::Down)
    }

    /// Whether it was started in KRaft mode. It may be down now.
    pub fn is_migrated(self) -> bool {
        matches!(self, Self::InKraftMode | Self::FencedInKraftMode)
    }
}

/// Whether a broker is in sync.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ReplicaSync {
    /// It is in the ISR of each of its partitions that has a leader.
    #[default]
    InSync,
    /// It does not serve, or has a replica that is out of sync.
    OutOfSync,
}

/// How a listener answers, compared with before its broker's restart.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ListenerOutcome {
    /// It answers as before.
    AsBefore,
    /// It answers as before, but with another certificate.
    NewCertificate,
    /// Clients can't do there what they could before.
    Worse(ListenerChange),
}

/// In what way a listener is worse than before.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ListenerChange {
    /// The broker no longer has it.
    Gone,
    /// It answers differently. The text says how, and may quote the network's or the broker's error.
    OtherAnswer(String),
}

/// Whether a broker still has the messages of the partitions whose only in-sync replica it was.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MessageState {
    /// It has them all, had no such partition, or was not restarted yet.
    #[default]
    Kept,
    /// It runs in KRaft mode with such partitions, and this controller does not know their end offsets from before.
    Unmeasured,
    /// The leaders of these partitions have not answered yet. The others are complete.
    Unconfirmed(PartitionSample),
    /// Messages are missing.
    Lost {
        /// Which ones.
        offsets: PartitionSample<LostOffsets>,
        /// Other partitions, whose leaders have not answered yet.
        unconfirmed: Option<PartitionSample>,
    },
}

impl MessageState {
    /// The partitions whose leaders have not answered yet.
    pub fn unconfirmed(&self) -> Option<&PartitionSample> {
        match self {
            Self::Kept | Self::Unmeasured => None,
            Self::Unconfirmed(partitions) => Some(partitions),
            Self::Lost { unconfirmed, .. } => unconfirmed.as_ref(),
        }
    }
}

/// Whether the topic ids of a broker's replicas are known to be those of the log.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TopicIdState {
    /// They were compared, or it does not matter, because the broker has no replicas or was started in KRaft mode.
    #[default]
    Safe,
    /// They were never compared, because the takeover left the broker out, or they differ.
    Uncompared,
}
