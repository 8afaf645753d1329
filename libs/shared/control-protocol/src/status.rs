//! The state of a controller, as it goes over the control socket and into `--json`.

use std::collections::{BTreeMap, BTreeSet};

use diagnostics::NextStep;
use metadata_core::id::NodeId;
use metadata_core::record::ZkMigrationState;
use metadata_core::store::{SyncReport, UnrepresentableEntity};
use migration::DriverState;
use migration::mirror::MirrorStatus;
use serde::{Deserialize, Serialize};

use crate::roll::{RollDirection, RollObstacle};
use crate::{BrokerModes, ProgramBuild, QuorumReport, state_names};

/// How many warnings of a copy or a sync a report lists; all are counted.
pub const WARNINGS_MAX: usize = 100;

/// The state of a controller, as `status` shows it.
///
/// An update needs the status of the old controllers, so a field that an earlier release lacks must be optional.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct StatusReport {
    /// The driver's state; `None` when no process holds the data directory.
    #[serde(with = "state_names")]
    pub driver_state: Option<DriverState>,
    /// The migration state in the log.
    #[serde(with = "state_names")]
    pub migration_state: ZkMigrationState,
    /// Why the migration does not go on, if it does not.
    pub reason: Option<String>,
    /// What an operator can do about `reason`, beyond what that says.
    pub remedies: Vec<NextStep>,
    /// The latest decision of the decision table; `None` unless this controller leads.
    pub decision: Option<String>,
    /// What an operator should repair although the migration goes on.
    pub warnings: Vec<String>,
    /// The codes of those warnings that have one.
    pub warning_codes: Vec<String>,
    /// When this state, or the reason for staying in it, began, in milliseconds since 1970.
    pub since_ms: Option<i64>,
    /// How long something has kept the migration waiting, in milliseconds.
    pub waiting_ms: Option<i64>,
    /// How long until the next automatic retry, in milliseconds.
    pub next_attempt_ms: Option<i64>,
    /// How long until the migration is finalized automatically because no controller has
    /// `zookeeper.metadata.migration.enable` any longer, in milliseconds.
    pub finalized_in_ms: Option<i64>,
    /// Whether ZooKeeper is no longer needed and can be shut down: the migration is finalized.
    pub finalized: bool,
    /// How many attempts have failed in a row.
    pub attempt: u32,
    /// The cluster's id.
    pub cluster_id: String,
    /// The controller's node id.
    pub node_id: i32,
    /// The controller's data directory.
    pub data_dir: String,
    /// The id of the process that holds the data directory.
    pub process: Option<u32>,
    /// The build of that process. Release 0.1.0 does not report it.
    pub build: Option<ProgramBuild>,
    /// ZooKeeper's connect string.
    pub zookeeper: Option<String>,
    /// The log's metadata version, once it has one.
    pub metadata_version: Option<String>,
    /// End of the log (exclusive).
    pub log_end_offset: i64,
    /// The epoch of the log's last record.
    pub log_epoch: i32,
    /// How many records ZooKeeper is behind, once everything is copied and while its position is known.
    pub lag_records: Option<i64>,
    /// The age of the first record that ZooKeeper lacks, in milliseconds; 0 if it lacks none.
    pub lag_ms: Option<i64>,
    /// This controller's claim of ZooKeeper's controller role, while there is one.
    pub claim: Option<ClaimReport>,
    /// How many changes ZooKeeper has acknowledged since dual-write began in this process.
    pub dual_write_records: u64,
    /// The backpressure on changes while ZooKeeper lags; `None` unless this controller leads.
    pub gate: Option<GateReport>,
    /// Metadata in the log that ZooKeeper can't represent, or that is too large for it: the first hundred items.
    /// Empty if the controller is not running.
    pub unrepresentable: Vec<String>,
    /// How many such things there are, listed or not.
    pub unrepresentable_count: u64,
    /// What brokers have written to ZooKeeper that the metadata log can't represent: the first hundred items. Empty if
    /// the controller is not running.
    pub held_back: Vec<HeldBackReport>,
    /// How many such things there are, listed or not.
    pub held_back_count: u64,
    /// What old tools have requested in ZooKeeper and is not carried out; empty unless this controller dual-writes.
    pub ignored_requests: Vec<IgnoredRequestReport>,
    /// The client requests that this controller has refused, and those that Kafka 4 will refuse. Each controller has
    /// its own totals.
    pub client_requests: ClientRequestCounts,
    /// How often this process found that another client had written where it was about to write.
    pub foreign_writes: u64,
    /// Whether the log has deleted records that ZooKeeper still lacks, so that dual write can resume only with a full sync.
    pub hold_given_up: bool,
    /// The copy made by this process, or its progress so far.
    pub copy: Option<CopyReport>,
    /// The last full sync of this process.
    pub sync: Option<SyncedReport>,
    /// Topics in the image.
    pub topics: u64,
    /// Partitions in the image.
    pub partitions: u64,
    /// The brokers in `/brokers/ids`.
    pub brokers: Vec<BrokerReport>,
    /// How far the restarts of the brokers are.
    pub modes: BrokerModes,
    /// Whether the takeover of the controller role may still be undone, because it is a trial or has not been shown to
    /// work yet. A broker would then become the controller again.
    pub taking_over: bool,
    /// Whether that takeover is a trial.
    pub on_trial: bool,
    /// Whether the cluster is being migrated or rolled back.
    pub direction: RollDirection,
    /// Whether a rollback or a hand-over has closed the log, so that no broker is served.
    pub sealed: bool,
    /// How each live broker in ZooKeeper mode is served, as measured; `None` unless this controller leads and
    /// everything is copied.
    pub served: Option<Vec<ServedReport>>,
    /// The running brokers in ZooKeeper mode that send their clients to this controller, because they lack the
    /// forwarding agent. Only the leader knows them.
    #[serde(default)]
    pub relayed_brokers: BTreeSet<i32>,
    /// Brokers that are not ready for the migration, or that have warnings.
    pub unready: Vec<UnreadyReport>,
    /// Whether `reason` says no more than `unready` does.
    pub waits_for_brokers: bool,
    /// Brokers that no controller serves.
    pub unserved_brokers: Vec<i32>,
    /// The voters of the metadata quorum.
    pub controllers: Vec<ControllerReport>,
    /// The metadata quorum; `None` if the controller is not running.
    pub quorum: Option<QuorumReport>,
    /// The further stores that a program has added to this controller. Left out if there is none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub mirrors: Vec<MirrorReport>,
}

/// A further store that gets every change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MirrorReport {
    /// The name under which it was added.
    pub name: String,
    /// The name of its state, such as `FOLLOWING`. It is text, so that the states of a later release can be shown.
    pub state: String,
    /// How many records it lacks, if this controller knows.
    pub lag_records: Option<u64>,
    /// Why it does not follow the log.
    pub last_error: Option<String>,
    /// How many entities differed at its last comparison, if there was one.
    pub divergent: Option<u64>,
}

impl From<MirrorStatus> for MirrorReport {
    fn from(status: MirrorStatus) -> Self {
        let MirrorStatus { name, state, lag_records, last_error, divergent, .. } = status;
        Self { name, state: state.to_string(), lag_records, last_error, divergent }
    }
}

/// Something that brokers have written to ZooKeeper that the metadata log can't represent. It stays there unchanged.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeldBackReport {
    /// The znode's path.
    pub path: String,
    /// The config, if it is one, and why the log can't hold it.
    pub reason: String,
    /// What the operator can do about it.
    pub next: String,
}

/// A broker that is not ready for the migration, or that has warnings.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnreadyReport {
    /// The broker's id.
    pub id: i32,
    /// The broker's epoch in the log; `None` if it is not registered.
    pub registered: Option<i64>,
    /// Whether it is fenced in the log.
    pub fenced: Option<bool>,
    /// How many replicas are assigned to the broker.
    pub replicas: u64,
    /// Every reason why the migration waits for the broker.
    pub reasons: Vec<String>,
    /// What the operator should know about the broker.
    pub warnings: Vec<String>,
}

/// A controller of the quorum.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ControllerReport {
    /// The controller's id.
    pub id: i32,
    /// Whether it has `zookeeper.metadata.migration.enable`; `None` until it has announced that.
    pub migration_enabled: Option<bool>,
    /// The metadata versions that it supports.
    pub metadata_versions: Option<String>,
    /// A digest of its ZooKeeper settings, shortened.
    pub zookeeper_fingerprint: Option<String>,
}

/// The backpressure on changes to the log: how far ZooKeeper may be behind, and which changes wait for it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GateReport {
    /// How many records ZooKeeper may be behind (inclusive).
    pub lag_records_max: u64,
    /// How many milliseconds ZooKeeper may be behind (inclusive).
    pub lag_ms_max: u64,
    /// How long administrative changes have had to wait, in milliseconds; `None` while they need not.
    pub closed_ms: Option<u64>,
    /// Changes that wait now.
    pub waiting: u64,
    /// Changes that have had to wait.
    pub waited: u64,
    /// Changes that have given up waiting.
    pub timed_out: u64,
    /// The total time for which any change has been waiting for ZooKeeper, in milliseconds.
    pub zookeeper_blocking_kraft_ms: u64,
}

/// A claim of ZooKeeper's controller role.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClaimReport {
    /// The epoch in `/controller_epoch`.
    pub zk_epoch: i32,
    /// The version of that znode, which every write checks.
    pub zk_version: i32,
    /// The quorum's epoch in which the role was claimed.
    pub kraft_epoch: i32,
}

/// A broker in `/brokers/ids`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BrokerReport {
    /// The broker's id.
    pub id: i32,
    /// The `host:port` of each listener, by the listener's name.
    pub endpoints: BTreeMap<String, String>,
    /// The broker's rack.
    pub rack: Option<String>,
    /// What is wrong with the broker's znode, if anything.
    pub malformed: Option<String>,
}

/// A copy: what was copied, how long it took and what it cost.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct CopyReport {
    /// Records copied, without those that begin and end the transaction.
    pub records: u64,
    /// Records copied, by Kafka's name for the record type.
    pub by_type: BTreeMap<String, u64>,
    /// Batches that they took in the log.
    pub batches: u32,
    /// Seconds in state ZK_MIGRATION.
    pub seconds: f64,
    /// Seconds spent waiting for ZooKeeper.
    pub read_seconds: f64,
    /// Seconds spent turning znodes into records.
    pub transform_seconds: f64,
    /// Seconds spent waiting for the log, the end of the transaction included.
    pub append_seconds: f64,
    /// Requests sent to ZooKeeper.
    pub zookeeper_requests: u64,
    /// Znodes read.
    pub znodes_read: u64,
    /// Bytes of data in the znodes read.
    pub bytes_read: u64,
    /// Topics that were left out because they are being deleted.
    pub pending_deletions: u64,
    /// What an operator should know: the first hundred warnings.
    pub warnings: Vec<String>,
    /// How many warnings there are, listed or not.
    pub warning_count: u64,
}

/// A full sync of ZooKeeper with the image.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct SyncedReport {
    /// Seconds in state SYNC_KRAFT_TO_ZK.
    pub seconds: f64,
    /// Entities compared.
    pub compared: u64,
    /// Entities created or changed.
    pub written: u64,
    /// Entities deleted.
    pub deleted: u64,
    /// What ZooKeeper can't hold.
    pub unrepresentable: Vec<String>,
    /// What an operator should know before a rollback: the first hundred warnings.
    pub warnings: Vec<String>,
}

impl SyncedReport {
    /// The report of a sync that took this long.
    pub fn of(sync: &SyncReport, seconds: f64) -> Self {
        Self {
            seconds,
            compared: sync.compared,
            written: sync.written,
            deleted: sync.deleted,
            unrepresentable: sync
                .unrepresentable
                .iter()
                .map(|lost| format!("{}: {}", lost.entity, lost.reason))
                .collect(),
            warnings: sync.warnings.iter().take(WARNINGS_MAX).cloned().collect(),
        }
    }
}

impl StatusReport {
    /// Adds what ZooKeeper can't hold.
    #[must_use]
    pub fn with_unrepresentable(mut self, lost: &[UnrepresentableEntity]) -> Self {
        self.unrepresentable_count = lost.len() as u64;
        self.unrepresentable =
            lost.iter().take(WARNINGS_MAX).map(|item| format!("{}: {}", item.entity, item.reason)).collect();
        self
    }
}

/// A request of an old tool that was not carried out.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct IgnoredRequestReport {
    /// The znode's path.
    pub path: String,
    /// What the tool has asked for.
    pub reason: String,
    /// What the operator can do about it.
    pub next: NextStep,
}

/// The health of a controller, in figures that cost the same however large the cluster is. A status contains more, but
/// has to scan the whole image.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct HealthReport {
    /// Why this controller is unhealthy; `None` while all is well. The leader also reports here a broker that does not
    /// work with it, and settings that differ. Waiting for a broker or an operator does not count, as long as the
    /// brokers have a controller.
    pub unfit: Option<String>,
    /// The driver's state.
    #[serde(with = "state_names")]
    pub driver_state: DriverState,
    /// The quorum's leader, as far as this controller knows.
    pub leader: Option<i32>,
    /// The quorum's epoch, also while there is no leader.
    pub epoch: i32,
    /// End of the log (exclusive).
    pub log_end_offset: i64,
    /// Up to which offset ZooKeeper has the log (exclusive), as far as this controller knows.
    pub zookeeper_end_offset: Option<i64>,
    /// How many records ZooKeeper is behind, once everything is copied and while its position is known.
    pub lag_records: Option<i64>,
    /// Seconds that this process has spent in full syncs of ZooKeeper.
    pub sync_seconds: f64,
}

/// How the clients of one controller have fared. The totals survive a restart, and are kept as long as its log.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClientRequestCounts {
    /// When counting began, in milliseconds since 1970; 0 if this is not the report of a controller that counts.
    pub since: i64,
    /// What it has refused, by kind:
    ///
    /// - `login`: a failed login or TLS handshake;
    /// - `CreateTopics.TOPIC_AUTHORIZATION_FAILED`: an error in a response, with the names of a broker's metrics;
    /// - `Produce.v2`: a request or a version that it does not serve;
    /// - `DescribeAcls.NETWORK_EXCEPTION`: it could not relay the request, and closed the connection so that the client asks
    ///   a broker;
    /// - `other`: anything new once there are a hundred kinds.
    pub refused: BTreeMap<String, RequestTally>,
    /// What it has allowed and Kafka 4 will refuse, by the request and what is wrong with it, such as
    /// `CreateTopics.message.format.version` or `CreateTopics.v1`. Empty if the target is Kafka 3.9.
    pub refused_by_kafka_4: BTreeMap<String, RequestTally>,
    /// The requests that it has refused because they put a replica on a controller, which brokers had listed as one of
    /// them. These are not in `refused`, and neither are the next two.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub assigned_to_controller: BTreeMap<String, RequestTally>,
    /// The requests that have failed with UNKNOWN_SERVER_ERROR while it had a program's hooks.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub failed_in_hooks: BTreeMap<String, RequestTally>,
    /// The requests that a program's hooks have vetoed.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub vetoed_by_hooks: BTreeMap<String, RequestTally>,
    /// The errors that it has returned through brokers before any of them ran in KRaft mode. Those brokers have counted
    /// them too, so they are counted as there: once for each topic or other item.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub returned_through_old_brokers: BTreeMap<String, u64>,
    /// The changes that tools have written into ZooKeeper since the last broker's restart, by kinds such as `credentials`.
    /// ZooKeeper does not say who wrote, so `clients` has what was changed, such as `user alice`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub written_to_zookeeper: BTreeMap<String, RequestTally>,
}

/// The requests of one kind.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequestTally {
    /// How many there were. A request counts once, however many topics it names.
    pub count: u64,
    /// When the last one came, in milliseconds since 1970.
    pub last_at: i64,
    /// The first few clients: `User:alice at 10.0.0.7`, or only the address.
    pub clients: BTreeSet<String>,
}

/// How the leader serves one broker in ZooKeeper mode.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServedReport {
    /// The broker's id.
    pub id: i32,
    /// Up to which offset the broker has acknowledged the log (exclusive); `None` before its first answer.
    pub accepted_offset: Option<i64>,
    /// How many records the log has after `accepted_offset`, while a request is unanswered; 0 if the broker has answered
    /// everything.
    pub behind_records: i64,
    /// How long the oldest unanswered request has waited, in milliseconds; `None` if there is none.
    pub unanswered_ms: Option<i64>,
    /// What the broker has not yet shown in order to prove that it works with this controller, each as the rest of a
    /// sentence that begins with "broker 1". Empty if it has shown everything.
    pub lacks: Vec<String>,
}

impl ServedReport {
    /// What the broker has not shown yet.
    pub fn list_obstacles(&self) -> impl Iterator<Item = RollObstacle> {
        self.lacks.iter().map(|lack| RollObstacle::BrokerUnserved { broker: NodeId(self.id), lack: lack.clone() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_status_lists_the_first_hundred_and_counts_all() {
        let lost = |n: i32| UnrepresentableEntity { entity: format!("topic {n}"), reason: "too large".to_owned() };
        let status = StatusReport::default().with_unrepresentable(&(0..120).map(lost).collect::<Vec<_>>());
        assert_eq!((status.unrepresentable.len(), status.unrepresentable_count), (100, 120));
    }
}
