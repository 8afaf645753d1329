//! The hand-over to Apache Kafka's controllers.

use diagnostics::AcceptedFindings;
use kafka_config::kraft_mode::KafkaRelease;
use serde::{Deserialize, Serialize};

/// How to hand over.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct HandOverOptions {
    /// Check every condition, but change nothing.
    pub dry_run: bool,
    /// `BROKER_NOT_ASKED` accepts a broker that can't be asked for its settings.
    pub accepted: AcceptedFindings,
}

/// The result of a hand-over, or what it would be.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HandOverReport {
    /// The release that takes over.
    pub release: KafkaRelease,
    /// Whether nothing was changed.
    pub dry_run: bool,
    /// End of the log (exclusive).
    pub end_offset: i64,
    /// Controllers that have the whole log.
    pub complete: Vec<i32>,
    /// Controllers that were unreachable.
    pub left_behind: Vec<i32>,
    /// What an operator should know.
    pub notes: Vec<String>,
}

/// The cluster after a hand-over.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct HandOverOutcome {
    /// The id of Kafka's controller that leads.
    pub leader: i32,
    /// The epoch in which it leads.
    pub epoch: i32,
    /// Seconds from the stop of our controllers until one of Kafka's controllers led.
    pub led_after_seconds: f64,
    /// How many partitions the brokers report to clients.
    pub partitions: usize,
    /// How many of them have a leader.
    pub partitions_online: usize,
}
