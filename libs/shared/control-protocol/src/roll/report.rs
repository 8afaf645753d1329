//! What an operator asks about the roll, and the answer.

use std::collections::{BTreeMap, BTreeSet};

use diagnostics::AcceptedFindings;
use metadata_core::foreign_text::abbreviate_list;
use serde::{Deserialize, Serialize};

use super::RollDirection;
use crate::verdict::ClientVerdict;

/// How many partitions are named for one reason; all are counted.
pub const NAMED_MAX: usize = 5;

/// How far a broker is on its way into KRaft mode.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RollStage {
    /// It was started in KRaft mode. It may be down now.
    InKraftMode,
    /// It runs in ZooKeeper mode.
    InZooKeeperMode,
    /// It has left `/brokers/ids`, and was not started in KRaft mode yet.
    Away,
    /// It is alive in `/brokers/ids`, but not in the log.
    NotRegistered,
    /// Neither the log nor `/brokers/ids` has it, and it has no replicas.
    Unknown,
}

/// What an operator asks about the roll.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct RollQuestion {
    /// Whether the brokers are to be restarted into KRaft mode, or back.
    #[serde(default)]
    pub direction: RollDirection,
    /// The `min.insync.replicas` that the brokers have in their files. It applies where nothing else is configured.
    pub min_in_sync: Option<usize>,
    /// The brokers that the question is about; all if it is empty.
    #[serde(default)]
    pub among: BTreeSet<i32>,
    /// How many brokers may be restarted at the same time; 0 means 1.
    #[serde(default)]
    pub at_once: usize,
    /// What the operator accepts. `LISTENER_CHANGED` and `MESSAGES_LOST` accept a restarted broker as it is now, for later questions too.
    #[serde(default)]
    pub accepted: AcceptedFindings,
}

impl RollQuestion {
    /// Whether the question includes this broker.
    pub fn is_about(&self, id: i32) -> bool {
        self.among.is_empty() || self.among.contains(&id)
    }
}

/// How far the roll of the brokers into KRaft mode is.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RollReport {
    /// Where operators are taking the cluster.
    pub direction: RollDirection,
    /// Brokers in either mode that are registered and not fenced.
    pub serving: Vec<i32>,
    /// Why the controllers can't serve a broker that returns to ZooKeeper mode now. A question about the way forward fails instead.
    pub controller_obstacles: Vec<String>,
    /// Brokers that were started in KRaft mode.
    pub in_kraft_mode: Vec<i32>,
    /// Brokers that are still to be restarted.
    pub remaining: Vec<i32>,
    /// Remaining brokers that are not in `/brokers/ids`. They may still run. Some may be known only by their replicas.
    pub away: Vec<i32>,
    /// Those of `away` whose listener has refused connections for ten seconds or more.
    pub down: Vec<i32>,
    /// Remaining brokers with replicas whose topic ids were never compared with the log's, because `takeover` left them out.
    pub uncompared: Vec<i32>,
    /// Brokers that are alive in `/brokers/ids`, but not in the log.
    pub not_registered: Vec<i32>,
    /// Remaining brokers of which any one may be restarted now, whichever were meant.
    pub ready: Vec<i32>,
    /// Of the brokers that were meant, those to restart next: one, or as many as may be restarted at the same time.
    #[serde(default)]
    pub together: Vec<i32>,
    /// Brokers that an operator was allowed to restart, and that are not back yet, each with its operator.
    #[serde(default)]
    pub permitted: BTreeMap<i32, String>,
    /// Why no broker may be restarted now. Each reason is transient, or can be fixed.
    pub waiting_for: Vec<String>,
    /// The codes of those reasons that have one.
    #[serde(default)]
    pub waiting_codes: Vec<String>,
    /// Partitions that can't be written, or perhaps not even read, while a broker is down, by broker. Waiting does not
    /// help.
    pub unavailable: Vec<UnavailablePartitions>,
    /// Restarted brokers, and their listeners that answer clients as they did before. Missing are brokers whose
    /// listeners this controller has not tried before the restart.
    pub as_before: BTreeMap<i32, Vec<String>>,
    /// What the metadata has that keeps a broker from starting in KRaft mode, a sentence for each cause. They are in `waiting_for`, too.
    pub start_blockers: Vec<String>,
    /// What clients of restarted brokers can't do any more, a sentence for each listener. They are in `waiting_for`, too.
    pub worse: Vec<String>,
    /// Listeners of restarted brokers with another certificate than before, a sentence for each.
    pub renewed: Vec<String>,
    /// Messages that restarted brokers have lost, a sentence for each broker. They are in `waiting_for`, too.
    pub lost: Vec<String>,
    /// Brokers in KRaft mode that have the only in-sync replica of a partition, and whose end offsets from before the
    /// restart this controller does not know.
    pub unmeasured: Vec<i32>,
    /// The brokers that `lost` is about.
    pub lost_at: Vec<i32>,
    /// The brokers that `worse` is about.
    pub worse_at: Vec<i32>,
    /// Brokers that don't serve, or have a replica that is out of sync.
    pub out_of_sync: Vec<i32>,
    /// What is known of the clients. No running broker is restarted into KRaft mode while that has a fault, or awaits anything.
    pub clients: ClientVerdict,
}

/// Partitions that have too few replicas to do without a broker.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnavailablePartitions {
    /// The broker's id.
    pub broker: i32,
    /// How many partitions there are, named or not.
    pub count: usize,
    /// The names of some of them.
    pub partitions: Vec<String>,
}

impl RollReport {
    /// How far broker `id` is.
    pub fn stage_of(&self, id: i32) -> RollStage {
        match id {
            id if self.in_kraft_mode.contains(&id) => RollStage::InKraftMode,
            id if self.away.contains(&id) => RollStage::Away,
            id if self.remaining.contains(&id) => RollStage::InZooKeeperMode,
            id if self.not_registered.contains(&id) => RollStage::NotRegistered,
            _ => RollStage::Unknown,
        }
    }

    /// All known brokers, by id.
    pub fn known(&self) -> BTreeSet<i32> {
        [&self.in_kraft_mode, &self.remaining, &self.not_registered].into_iter().flatten().copied().collect()
    }

    /// Adds reasons that keep every broker from being restarted: while there are any, none is ready.
    #[must_use]
    pub fn with_wait_reasons(mut self, reasons: Vec<String>) -> Self {
        if !reasons.is_empty() {
            self.ready.clear();
            self.together.clear();
            self.waiting_for.extend(reasons);
        }
        self
    }
}

/// Some of the partitions, and how many more there are.
pub fn format_partition_sample(partitions: &[String], count: usize) -> String {
    abbreviate_list(partitions, NAMED_MAX, count)
}

impl UnavailablePartitions {
    /// The reason as a sentence.
    pub fn reason(&self) -> String {
        let some = format_partition_sample(&self.partitions, self.count);
        format!(
            "while broker {} is down, clients can't write to {some}, because there are too few replicas",
            self.broker
        )
    }
}
