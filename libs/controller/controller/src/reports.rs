//! What the calls return. Each report is a selection from an answer of the controller, which may change in any release.

use std::collections::BTreeSet;

use migration::DriverState;

/// The state of a controller and its migration.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct StatusReport {
    /// The cluster's id.
    pub cluster_id: String,
    /// The controller's id.
    pub node_id: i32,
    /// The controller that leads, if one is known.
    pub leader: Option<i32>,
    /// What the migration is doing.
    pub driver_state: Option<DriverState>,
    /// Why it does not go on, if it does not.
    pub reason: Option<String>,
    /// What an operator should repair although it goes on.
    pub warnings: Vec<String>,
    /// Whether ZooKeeper is no longer needed.
    pub finalized: bool,
    /// The end of the log (exclusive).
    pub log_end_offset: i64,
    /// How many records ZooKeeper is behind, while that is known.
    pub lag_records: Option<i64>,
    /// The number of topics.
    pub topics: u64,
    /// The number of partitions.
    pub partitions: u64,
    /// The whole status, with the fields of `zk2kraft status --details --json`.
    pub json: serde_json::Value,
}

impl StatusReport {
    pub(crate) fn of(status: control_protocol::StatusReport) -> Self {
        Self {
            json: serde_json::to_value(&status).unwrap_or_default(),
            cluster_id: status.cluster_id,
            node_id: status.node_id,
            leader: status.quorum.and_then(|quorum| quorum.leader),
            driver_state: status.driver_state,
            reason: status.reason,
            warnings: status.warnings,
            finalized: status.finalized,
            log_end_offset: status.log_end_offset,
            lag_records: status.lag_records,
            topics: status.topics,
            partitions: status.partitions,
        }
    }
}

/// What a probe needs to know.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct HealthReport {
    /// Why this controller is unhealthy; `None` while all is well.
    pub unfit: Option<String>,
    /// What the migration is doing.
    pub driver_state: DriverState,
    /// The controller that leads, if one is known.
    pub leader: Option<i32>,
    /// The end of the log (exclusive).
    pub log_end_offset: i64,
    /// How many records ZooKeeper is behind, while that is known.
    pub lag_records: Option<i64>,
}

impl HealthReport {
    pub(crate) fn of(health: control_protocol::HealthReport) -> Self {
        let control_protocol::HealthReport { unfit, driver_state, leader, log_end_offset, lag_records, .. } = health;
        Self { unfit, driver_state, leader, log_end_offset, lag_records }
    }
}

/// The result of a takeover.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct TakeoverReport {
    /// The brokers that have shown that they work with this controller.
    pub brokers: Vec<i32>,
    /// The brokers that the request has left out.
    pub left_out: Vec<i32>,
    /// The brokers' listeners without a relay. Clients there can't create, grow or delete topics until a broker runs in KRaft mode.
    pub without_controller: BTreeSet<String>,
    /// After a trial, the broker that is the controller again.
    pub rolled_back_to: Option<i32>,
}

impl TakeoverReport {
    pub(crate) fn of(report: control_protocol::TakeoverReport) -> Self {
        let control_protocol::TakeoverReport { brokers, left_out, without_controller, rolled_back_to, .. } = report;
        Self { brokers, left_out, without_controller, rolled_back_to }
    }
}

/// The result of a rollback.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct RollbackReport {
    /// Whether the role was given back. It is false after a dry run.
    pub rolled_back: bool,
    /// The broker that is the controller now, if one was elected in time.
    pub elected: Option<i32>,
    /// What needs attention.
    pub troubles: Vec<String>,
}

impl RollbackReport {
    pub(crate) fn of(report: control_protocol::RollbackReport) -> Self {
        let control_protocol::RollbackReport { rolled_back, elected, troubles, .. } = report;
        Self { rolled_back, elected, troubles }
    }
}

/// The result of a finalization.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct FinalizeReport {
    /// The end of the log (exclusive).
    pub end_offset: i64,
    /// Whether the migration had been finalized before.
    pub already: bool,
}

/// The result of a hand-over.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct HandOverReport {
    /// The controllers that have the whole log.
    pub complete: Vec<i32>,
    /// The controllers that could not be reached.
    pub left_behind: Vec<i32>,
    /// What an operator should know.
    pub notes: Vec<String>,
}

/// The result of comparing ZooKeeper or a mirror with the log.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct VerifyReport {
    /// How many entries differ, are missing, or should not be there.
    pub divergent: u64,
    /// The paths or keys of the first of them.
    pub differences: Vec<String>,
    /// The paths of those that could not be compared, because brokers kept changing them.
    pub changing: Vec<String>,
}
