//! The reports of a controller, as they go over the control socket and into `--json`.

pub(crate) mod chronicle;
pub(crate) mod client_requests;
pub(crate) mod health;
pub(crate) mod measured_store;
pub(crate) mod modes;
pub(crate) mod refusal;
pub(crate) mod served_brokers;
pub(crate) mod state_names;
pub(crate) mod tool_requests;

use std::collections::BTreeMap;

use diagnostics::NextStep;
use metadata_core::image::MetadataImage;
use metadata_core::projection::{FamilyCounts, StoreComparison};
use metadata_core::record::ZkMigrationState;
use metadata_core::store::{SyncReport, UnrepresentableEntity};
use migration::{DriverState, MigrationStatus};
use serde::{Deserialize, Serialize};
use znodes::import::{ImportProblem, ImportResult};
use znodes::znode::path::ZnodeKind;

use crate::quorum::QuorumReport;
use crate::report::client_requests::ClientRequestCounts;
use crate::report::measured_store::CopyTimes;
use crate::report::modes::BrokerModes;
use crate::report::served_brokers::ServedReport;
use crate::report::tool_requests::IgnoredRequestReport;

/// How many warnings of a copy or a sync a report lists; all are counted.
const WARNINGS_MAX: usize = 100;

/// The state of a controller, as `status` shows it.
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
    #[serde(default)]
    pub remedies: Vec<NextStep>,
    /// The latest decision of the decision table; `None` unless this controller leads.
    pub decision: Option<String>,
    /// What an operator should repair although the migration goes on.
    pub warnings: Vec<String>,
    /// The codes of those warnings that have one.
    #[serde(default)]
    pub warning_codes: Vec<String>,
    /// When this state, or the reason for staying in it, began, in milliseconds since 1970.
    pub since_ms: Option<i64>,
    /// How long something has kept the migration waiting, in milliseconds.
    pub waiting_ms: Option<i64>,
    /// How long until the next automatic retry, in milliseconds.
    pub next_attempt_ms: Option<i64>,
    /// How long until the migration is finalized automatically because no controller has the flag any more, in
    /// milliseconds.
    pub finalized_in_ms: Option<i64>,
    /// Whether ZooKeeper is no longer needed and can be shut down: the migration is finalized.
    pub zookeeper_may_go: bool,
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
    /// The gate before the log; `None` unless this controller leads.
    pub gate: Option<GateReport>,
    /// What ZooKeeper can't hold of the log, or what is too large for it: the first hundred; empty without a process.
    pub unrepresentable: Vec<String>,
    /// How many such things there are, listed or not.
    pub unrepresentable_count: u64,
    /// What brokers have written to ZooKeeper and no log can hold: the first hundred; empty without a process.
    pub held_back: Vec<HeldBackReport>,
    /// How many such things there are, listed or not.
    pub held_back_count: u64,
    /// What old tools have requested in ZooKeeper and is not carried out; empty unless this controller dual-writes.
    #[serde(default)]
    pub ignored_requests: Vec<IgnoredRequestReport>,
    /// What this controller has refused its clients, and what Kafka 4 will refuse them. Each controller has its own totals.
    #[serde(default)]
    pub client_requests: ClientRequestCounts,
    /// How often this process found that another client had written where it was about to write.
    pub foreign_writes: u64,
    /// Whether the log is no longer kept back to ZooKeeper's position, so that the next resumption is a full sync.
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
    #[serde(default)]
    pub modes: BrokerModes,
    /// Whether a takeover is on trial, or not proved yet, so that the brokers may still get their own controller back.
    #[serde(default)]
    pub taking_over: bool,
    /// Whether that takeover is a trial.
    #[serde(default)]
    pub on_trial: bool,
    /// Where operators are taking the cluster.
    #[serde(default)]
    pub direction: control_protocol::roll::RollDirection,
    /// Whether a rollback or a hand-over has closed the log, so that no broker is served.
    #[serde(default)]
    pub sealed: bool,
    /// How each live broker in ZooKeeper mode is served, as measured; `None` unless this controller leads and
    /// everything is copied.
    pub served: Option<Vec<ServedReport>>,
    /// Brokers that are not ready for the migration, or that have warnings.
    pub unready: Vec<UnreadyReport>,
    /// Whether `reason` says no more than `unready` does.
    #[serde(default)]
    pub waits_for_brokers: bool,
    /// Brokers that no controller serves.
    pub unserved_brokers: Vec<i32>,
    /// The voters of the metadata quorum.
    pub controllers: Vec<ControllerReport>,
    /// The metadata quorum; `None` without a process.
    pub quorum: Option<QuorumReport>,
}

/// Something that brokers have written to ZooKeeper and no log can hold. It stays there unchanged.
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

/// The result of a finalization.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FinalizeReport {
    /// End of the log at the finalization (exclusive), or now if the migration had been finalized before.
    pub end_offset: i64,
    /// Whether the migration had been finalized before.
    pub already: bool,
    /// What a dry run found; `None` if the migration is finalized.
    pub checked: Option<FinalizeChecks>,
}

/// What an operator should see before a finalization that nothing blocks.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FinalizeChecks {
    /// The cluster's id.
    pub cluster_id: String,
    /// ZooKeeper's connect string.
    pub zookeeper: String,
    /// How many znodes were compared with the log; none differs.
    pub compared: u64,
    /// The brokers.
    pub modes: BrokerModes,
    /// Controllers that don't respond, a sentence for each.
    pub silent_controllers: Vec<String>,
}

/// The gate before the log: how far ZooKeeper may be behind, and which changes wait for it.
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

impl CopyReport {
    /// The report of a copy; `None` when this process made none.
    pub(crate) fn of(
        status: &MigrationStatus,
        times: CopyTimes,
        imported: Option<ImportResult>,
        seconds: f64,
    ) -> Option<Self> {
        let copy = &status.copy;
        if copy.batches == 0 {
            return None;
        }
        let ImportResult { manifest, warnings, warning_count, .. } = imported.unwrap_or_default();
        let (read, transform) = (times.read().as_secs_f64(), times.transform.as_secs_f64());
        Some(Self {
            records: copy.records,
            by_type: copy.by_type.iter().map(|(name, count)| ((*name).to_owned(), *count)).collect(),
            batches: copy.batches,
            seconds,
            read_seconds: read,
            transform_seconds: transform,
            // The time after the load is the log's as well: it takes the last batches and the end of the transaction.
            append_seconds: (seconds - read - transform).max(times.append.as_secs_f64()),
            zookeeper_requests: times.requests,
            znodes_read: times.znodes,
            bytes_read: times.bytes,
            pending_deletions: manifest.pending_deletions,
            warnings: warnings.iter().take(WARNINGS_MAX).map(ToString::to_string).collect(),
            warning_count,
        })
    }
}

impl SyncedReport {
    pub(crate) fn of(sync: &SyncReport, seconds: f64) -> Self {
        Self {
            seconds,
            compared: sync.compared,
            written: sync.written,
            deleted: sync.deleted,
            unrepresentable: sync.unrepresentable.iter().map(|it| format!("{}: {}", it.entity, it.reason)).collect(),
            warnings: sync.warnings.iter().take(WARNINGS_MAX).cloned().collect(),
        }
    }
}

impl StatusReport {
    /// Adds what ZooKeeper can't hold.
    #[must_use]
    pub(crate) fn with_unrepresentable(mut self, lost: &[UnrepresentableEntity]) -> Self {
        self.unrepresentable_count = lost.len() as u64;
        self.unrepresentable =
            lost.iter().take(WARNINGS_MAX).map(|it| format!("{}: {}", it.entity, it.reason)).collect();
        self
    }

    /// Adds what brokers have written to ZooKeeper and no log can hold.
    #[must_use]
    pub(crate) fn with_held_back(mut self, problems: &[ImportProblem]) -> Self {
        self.held_back_count = problems.len() as u64;
        let told = problems.iter().take(WARNINGS_MAX).map(|ImportProblem { path, reason, remedy }| HeldBackReport {
            path: path.clone(),
            reason: reason.clone(),
            next: remedy.to_string(),
        });
        self.held_back = told.collect();
        self
    }
}

/// The counts of one family of znodes, for example of topics.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FamilyReport {
    /// Znodes whose content was compared.
    pub compared: u64,
    /// Compared znodes of which a part may differ.
    pub masked: u64,
    /// Znodes that are not a part of the projection.
    pub ignored: u64,
    /// Znodes that differ, are missing, or should not be there.
    pub divergent: u64,
}

impl From<FamilyCounts> for FamilyReport {
    fn from(counts: FamilyCounts) -> Self {
        let FamilyCounts { compared, masked, ignored, divergent } = counts;
        Self { compared, masked, ignored, divergent }
    }
}

/// A znode that differs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DifferenceReport {
    /// The znode's path.
    pub path: String,
    /// What the znode should contain by the image; `None` if it should not exist.
    pub expected: Option<String>,
    /// What the znode contains; `None` if it is missing.
    pub found: Option<String>,
}

/// A comparison of ZooKeeper with an image.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct VerifyReport {
    /// End of the log as of the image (exclusive).
    pub offset: i64,
    /// Records that the log has after this offset.
    pub behind_records: i64,
    /// The counts of all families together.
    #[serde(flatten)]
    pub total: FamilyReport,
    /// The counts by family.
    pub families: BTreeMap<String, FamilyReport>,
    /// The first znodes that differ, by path.
    pub differences: Vec<DifferenceReport>,
    /// Paths of znodes that could not be compared, because brokers kept changing them. They are in none of the counts.
    #[serde(default)]
    pub changing: Vec<String>,
    /// Paths under Kafka's roots that are not recognized.
    pub unknown: Vec<String>,
    /// Paths of requests that old tools have left, and that are not carried out.
    #[serde(default)]
    pub ignored_requests: Vec<String>,
    /// What the image holds and ZooKeeper can't.
    #[serde(default)]
    pub unrepresentable: Vec<String>,
}

impl VerifyReport {
    /// The report of a comparison with `image`, in a log that ends at `log_end_offset`.
    pub fn of(comparison: StoreComparison, image: &MetadataImage, log_end_offset: i64) -> Self {
        let offset = image.position().end_offset.0;
        Self {
            offset,
            behind_records: (log_end_offset - offset).max(0),
            total: comparison.total().into(),
            families: comparison.families.into_iter().map(|(name, counts)| (name, counts.into())).collect(),
            differences: comparison
                .differences
                .into_iter()
                .map(|it| DifferenceReport { path: it.entity, expected: it.expected, found: it.actual })
                .collect(),
            changing: Vec::new(),
            unknown: comparison.unknown,
            ignored_requests: comparison.ignored_requests,
            unrepresentable: Vec::new(),
        }
    }

    /// Takes back a listed difference, because the znode turned out to be equal.
    pub(crate) fn count_as_equal(&mut self, path: &str) {
        self.differences.retain(|difference| difference.path != path);
        for counts in self.counts_of(path) {
            counts.divergent = counts.divergent.saturating_sub(1);
        }
    }

    /// Takes back a listed difference, because the znode could not be compared.
    pub(crate) fn count_as_changing(&mut self, path: String) {
        self.differences.retain(|difference| difference.path != path);
        for counts in self.counts_of(&path) {
            counts.divergent = counts.divergent.saturating_sub(1);
            counts.compared = counts.compared.saturating_sub(1);
        }
        self.changing.push(path);
    }

    /// The counts of a znode's family, and the total.
    fn counts_of(&mut self, path: &str) -> impl Iterator<Item = &mut FamilyReport> {
        let family = self.families.get_mut(&ZnodeKind::of(path).family().to_string());
        family.into_iter().chain([&mut self.total])
    }
}

/// The peak resident memory of this process, in bytes; `None` where the system doesn't report it.
pub fn peak_resident_bytes() -> Option<u64> {
    peak_resident_bytes_of(std::process::id())
}

/// The peak resident memory of another process, by its process id.
pub fn peak_resident_bytes_of(pid: u32) -> Option<u64> {
    peak_of(&std::fs::read_to_string(format!("/proc/{pid}/status")).ok()?)
}

fn peak_of(status: &str) -> Option<u64> {
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"))?;
    let kib: u64 = line.trim().strip_suffix("kB")?.trim().parse().ok()?;
    kib.checked_mul(1024)
}

#[cfg(test)]
mod tests {
    use metadata_core::id::{KRaftLeaderEpoch, Offset, Position, TimestampMs};
    use metadata_core::projection::EntityDifference;

    use super::*;

    #[test]
    fn the_peak_is_read_where_linux_writes_it() {
        assert_eq!(peak_of("Name:\tx\nVmHWM:\t  12345 kB\nVmRSS:\t 1 kB\n"), Some(12_345 * 1024));
        for odd in ["", "VmHWM: x kB", "VmHWM: 12", "VmHWM: 99999999999999999999 kB"] {
            assert_eq!(peak_of(odd), None, "{odd}");
        }
    }

    fn verified() -> VerifyReport {
        let counts = |compared, divergent| FamilyCounts { compared, masked: 1, ignored: 2, divergent };
        let comparison = StoreComparison {
            families: [("topics".to_owned(), counts(10, 1)), ("acls".to_owned(), counts(5, 2))].into(),
            differences: vec![EntityDifference { entity: "/a".into(), expected: Some("x".into()), actual: None }],
            ignored_requests: Vec::new(),
            unknown: vec!["/brokers/odd".into()],
        };
        let image =
            MetadataImage::empty().with_position(Position::after(Offset(9), KRaftLeaderEpoch(1)), TimestampMs(0));
        VerifyReport::of(comparison, &image, 12)
    }

    #[test]
    fn a_comparison_has_totals_and_families_side_by_side() {
        let json = serde_json::to_value(verified()).unwrap();
        let expected = serde_json::json!({
            "offset": 10, "behind_records": 2,
            "compared": 15, "masked": 2, "ignored": 4, "divergent": 3,
            "families": {
                "topics": {"compared": 10, "masked": 1, "ignored": 2, "divergent": 1},
                "acls": {"compared": 5, "masked": 1, "ignored": 2, "divergent": 2},
            },
            "differences": [{"path": "/a", "expected": "x", "found": null}],
            "changing": [], "unknown": ["/brokers/odd"], "ignored_requests": [], "unrepresentable": [],
        });
        assert_eq!(json, expected);
        assert_eq!(serde_json::from_value::<VerifyReport>(json).unwrap(), verified());
    }

    #[test]
    fn a_status_lists_the_first_hundred_and_counts_all() {
        let lost = |n: i32| UnrepresentableEntity { entity: format!("topic {n}"), reason: "too large".to_owned() };
        let status = StatusReport::default().with_unrepresentable(&(0..120).map(lost).collect::<Vec<_>>());
        assert_eq!((status.unrepresentable.len(), status.unrepresentable_count), (100, 120));
    }
}
