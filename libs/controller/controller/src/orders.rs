//! The arguments of the calls that move a migration on. Programs write these structs as literals, so they will get no more fields.

use std::collections::BTreeSet;
use std::str::FromStr;
use std::time::Duration;

use kafka_config::kraft_mode;

use crate::{AcceptedFindings, Failure, NodeId};

/// How the brokers are taken over. The default is a minute, no trial, and every broker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TakeoverRequest {
    /// How many seconds the brokers have to show that they work with the new controller. If one doesn't, the role goes back.
    pub within_seconds: u64,
    /// For a trial: how many seconds after that the role is given back.
    pub trial_seconds: Option<u64>,
    /// Brokers that need not show anything, and may be down.
    pub without: BTreeSet<NodeId>,
}

impl Default for TakeoverRequest {
    fn default() -> Self {
        let control_protocol::TakeoverRequest { within_seconds, trial_seconds, without } = Default::default();
        Self { within_seconds, trial_seconds, without }
    }
}

/// How the controller role is given back. The default is a real rollback, with half a minute for the election.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RollbackOrder {
    /// Whether to check only.
    pub dry_run: bool,
    /// How long the brokers may take to elect a controller.
    pub election_max: Duration,
    /// Whether to go on although brokers are in the way, such as those in KRaft mode, which are left without a controller.
    pub despite_brokers: bool,
}

impl Default for RollbackOrder {
    fn default() -> Self {
        let control_protocol::RollbackOrder { dry_run, election_max, despite_brokers } = Default::default();
        Self { dry_run, election_max, despite_brokers }
    }
}

/// How the log is handed over to Kafka's controllers.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct HandOverOptions {
    /// Whether to check only.
    pub dry_run: bool,
    /// `BROKER_NOT_ASKED` accepts a broker that can't be asked for its settings.
    pub accepted: AcceptedFindings,
}

/// A release of Kafka that can take over, parsed from a text such as `3.9` or `4.1.2`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct KafkaRelease(pub(crate) kraft_mode::KafkaRelease);

impl KafkaRelease {
    /// The last release that supports ZooKeeper.
    pub const V3_9: Self = Self(kraft_mode::KafkaRelease::V3_9);
}

impl FromStr for KafkaRelease {
    type Err = Failure;

    fn from_str(text: &str) -> Result<Self, Failure> {
        text.parse().map(Self).map_err(|error| Failure::of(diagnostics::Failure::usage(format!("{error}"))))
    }
}
