//! The order to take the brokers over, and its result.

use std::collections::BTreeSet;
use std::time::Duration;

use kafka_config::BrokerRelease;
use metadata_core::id::NodeId;
use serde::{Deserialize, Serialize};

/// How brokers that run without migration settings are to be taken over.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct TakeoverRequest {
    /// How many seconds live brokers have after the takeover to show that they work with the new controller. If one
    /// doesn't, the controller role goes back.
    pub within_seconds: u64,
    /// For a trial: how many seconds after every broker has passed that test the controller role is given back.
    pub trial_seconds: Option<u64>,
    /// Brokers that need not show anything, and may be down or unreachable.
    pub without: BTreeSet<NodeId>,
}

impl Default for TakeoverRequest {
    /// A minute, no trial, and every broker.
    fn default() -> Self {
        Self { within_seconds: 60, trial_seconds: None, without: BTreeSet::new() }
    }
}

impl TakeoverRequest {
    /// [`Self::within_seconds`] as a duration.
    pub fn within(&self) -> Duration {
        Duration::from_secs(self.within_seconds)
    }

    /// [`Self::trial_seconds`] as a duration.
    pub fn trial(&self) -> Option<Duration> {
        self.trial_seconds.map(Duration::from_secs)
    }
}

/// The result of a takeover.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TakeoverReport {
    /// The live brokers in ZooKeeper mode. Each has shown that it works with this controller; in a dry run,
    /// each has passed the checks.
    pub brokers: Vec<i32>,
    /// The brokers that the order leaves out. They are not among `brokers`.
    pub left_out: Vec<i32>,
    /// The brokers' listeners at which clients find no controller until a broker runs in KRaft mode: clients there
    /// can't create, grow or delete topics.
    pub without_controller: BTreeSet<String>,
    /// Controllers that don't respond, a sentence for each.
    pub silent_controllers: Vec<String>,
    /// Topics that were copied although they are marked for deletion in ZooKeeper. Some of their replicas may be empty. After a
    /// trial they have lost their marks.
    pub marked_for_deletion: BTreeSet<String>,
    /// After a trial, the broker that is the controller in ZooKeeper again.
    pub rolled_back_to: Option<i32>,
    /// The oldest release among the brokers, if brokers in KRaft mode need the Java agent because of it.
    pub old_release: Option<BrokerRelease>,
}
