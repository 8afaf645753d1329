//! The reports of a controller, as they go over the control socket and into `--json`.

pub(crate) mod chronicle;
pub(crate) mod health;
pub(crate) mod measured;
pub(crate) mod modes;
pub(crate) mod reading;
pub(crate) mod refusal;
pub(crate) mod served;
pub(crate) mod tool_requests;

use std::collections::{BTreeMap, BTreeSet};

use metadata_core::image::MetadataImage;
use metadata_core::projection::{Comparison, FamilyCounts};
use metadata_core::store::{SyncReport, Unrepresentable};
use migration::Status;
use serde::{Deserialize, Serialize};
use store_zk::import::{Imported, Problem};
use store_zk::znode::path::Place;

use crate::quorum::QuorumReport;
use crate::report::measured::CopyTimes;
use crate::report::modes::BrokerModes;
use crate::report::served::ServedReport;
use crate::report::tool_requests::IgnoredRequestReport;
use crate::words::counted;

/// How many warnings of a copy or a sync a report lists; all are counted.
const WARNINGS_MAX: usize = 100;

/// The state of a controller, as `status` shows it.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct StatusReport {
    /// The driver's state, as Kafka spells it; `NOT_RUNNING` when no process holds the data directory.
    pub driver_state: String,
    /// The migration state in the log, as Kafka spells it.
    pub migration_state: String,
    /// Why the migration does not go on, if it does not.
    pub reason: Option<String>,
    /// The latest decision of the decision table; `None` unless this controller leads.
    pub decision: Option<String>,
    /// What an operator should repair although the migration goes on.
    pub warnings: Vec<String>,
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
    /// How each live broker in ZooKeeper mode is served, as measured; `None` unless this controller leads and
    /// everything is copied.
    pub served: Option<Vec<ServedReport>>,
    /// Brokers that are not ready for the migration, or that have warnings.
    pub unready: Vec<UnreadyReport>,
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
    pub out_of_step: Vec<String>,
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
    pub(crate) fn of(status: &Status, times: CopyTimes, imported: Option<Imported>, seconds: f64) -> Option<Self> {
        let copy = &status.copy;
        if copy.batches == 0 {
            return None;
        }
        let Imported { manifest, warnings, warning_count, .. } = imported.unwrap_or_default();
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

    /// The report as lines for a terminal.
    pub fn lines(&self) -> Vec<String> {
        let rate = if self.seconds > 0.0 { self.records as f64 / self.seconds } else { 0.0 };
        let mut lines = vec![
            format!(
                "copied {} records in {} batches, {:.1} s ({rate:.0} records/s)",
                self.records, self.batches, self.seconds
            ),
            format!(
                "  {:.1} s reading, {:.1} s transforming, {:.1} s appending; {} round trips for {} znodes",
                self.read_seconds,
                self.transform_seconds,
                self.append_seconds,
                self.zookeeper_requests,
                self.znodes_read
            ),
        ];
        lines.extend(self.by_type.iter().map(|(name, count)| format!("  {count:>9}  {name}")));
        if self.pending_deletions > 0 {
            lines.push(format!(
                "  left out because they are being deleted: {}",
                counted(self.pending_deletions, "topic")
            ));
        }
        if self.warning_count > 0 {
            lines.push(format!("  {}:", counted(self.warning_count, "warning")));
            lines.extend(self.warnings.iter().take(10).map(|warning| format!("    {warning}")));
            if self.warning_count > 10 {
                lines.push("    ... (`status --json` lists more)".to_owned());
            }
        }
        lines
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
    /// How complete ZooKeeper is once no change is in flight, in words.
    pub fn zookeeper_has(&self) -> String {
        match self.unrepresentable_count {
            0 => "ZooKeeper has everything".to_owned(),
            1 => "ZooKeeper has everything but 1 thing that it can't hold".to_owned(),
            count => format!("ZooKeeper has everything but {count} things that it can't hold"),
        }
    }

    /// The state to print: the driver's, or FINALIZED if nothing is left to do after the finalization.
    pub fn state(&self) -> &str {
        let is_over = self.zookeeper_may_go && self.process.is_some();
        if is_over { "FINALIZED" } else { &self.driver_state }
    }

    /// Adds what ZooKeeper can't hold.
    #[must_use]
    pub(crate) fn lacking(mut self, lost: &[Unrepresentable]) -> Self {
        self.unrepresentable_count = lost.len() as u64;
        self.unrepresentable =
            lost.iter().take(WARNINGS_MAX).map(|it| format!("{}: {}", it.entity, it.reason)).collect();
        self
    }

    /// Adds what brokers have written to ZooKeeper and no log can hold.
    #[must_use]
    pub(crate) fn holding_back(mut self, problems: &[Problem]) -> Self {
        self.held_back_count = problems.len() as u64;
        let told = problems.iter().take(WARNINGS_MAX).map(|Problem { path, reason, remedy }| HeldBackReport {
            path: path.clone(),
            reason: reason.clone(),
            next: remedy.to_string(),
        });
        self.held_back = told.collect();
        self
    }

    /// Whether every part of the reason is also listed with its broker.
    fn is_told_of_brokers(&self, reason: &str) -> bool {
        let of_brokers = self
            .unready
            .iter()
            .flat_map(|broker| broker.reasons.iter().map(|reason| format!("broker {} {reason}", broker.id)));
        let rest = of_brokers.fold(reason.to_owned(), |rest, told| rest.replace(&told, ""));
        rest.chars().all(|character| matches!(character, ';' | ' '))
    }

    /// The report as lines for a terminal.
    pub fn lines(&self, now_ms: i64) -> Vec<String> {
        let mut lines = vec![format!("{} (log: {})", self.state(), self.migration_state)];
        if let Some(since) = self.since_ms {
            lines.push(format!("  for {}", duration_text(now_ms - since)));
        }
        if let Some(reason) = &self.reason {
            let reason = if self.is_told_of_brokers(reason) { "the brokers, see below" } else { reason };
            lines.extend(crate::failure::labelled_lines("  why: ", reason));
        }
        if self.attempt > 1 {
            lines.push(format!("  {} attempts so far", self.attempt));
        }
        if let (Some(waiting), true) = (self.waiting_ms, self.reason.is_some()) {
            let next = match self.next_attempt_ms {
                Some(ms) => format!("next attempt in {}", duration_text(ms)),
                None => "no retry is planned".to_owned(),
            };
            lines.push(format!("  has been waiting for {}; {next}", duration_text(waiting)));
        }
        lines.extend(self.warnings.iter().flat_map(|warning| crate::failure::labelled_lines("  WARNING: ", warning)));
        if let Some(ms) = self.finalized_in_ms {
            lines.push(format!("  the migration will be finalized in {}, which can't be undone", duration_text(ms)));
        }
        if self.zookeeper_may_go {
            lines.push("the migration is finalized: ZooKeeper is no longer written to and can be shut down".to_owned());
        }
        lines.extend(self.modes.line());
        lines.push(format!("cluster {}, node {}, {}", self.cluster_id, self.node_id, self.data_dir));
        if let Some(zookeeper) = &self.zookeeper {
            lines.push(format!("ZooKeeper {zookeeper}"));
        }
        lines.push(format!(
            "log ends at offset {}, epoch {}; {}, {}",
            self.log_end_offset,
            self.log_epoch,
            counted(self.topics, "topic"),
            counted(self.partitions, "partition")
        ));
        lines.extend(self.quorum.iter().flat_map(QuorumReport::lines));
        if let Some(claim) = &self.claim {
            lines.push(format!("holds ZooKeeper's controller role, with epoch {}", claim.zk_epoch));
        }
        if let Some(lag) = self.lag_records {
            lines.push(match lag {
                0 => self.zookeeper_has(),
                lag => match self.lag_ms {
                    Some(ms @ ..1000) => format!("ZooKeeper is {lag} records behind, the first of them {ms} ms old"),
                    Some(ms) => {
                        format!("ZooKeeper is {lag} records behind, the first of them {} old", duration_text(ms))
                    }
                    None => format!("ZooKeeper is {lag} records behind"),
                },
            });
        }
        if let Some(closed) = self.gate.as_ref().and_then(|gate| gate.closed_ms) {
            let closed = duration_text(i64::try_from(closed).unwrap_or(i64::MAX));
            lines.push(format!("ZooKeeper is too far behind: administrative changes have had to wait for {closed}"));
        }
        lines.extend(self.unrepresentable.iter().take(10).map(|what| format!("  ZooKeeper can't hold {what}")));
        if self.unrepresentable_count > 10 {
            lines.push("  ... (`status --json` lists more)".to_owned());
        }
        for HeldBackReport { path, reason, next } in self.held_back.iter().take(10) {
            lines.push(format!("HELD BACK in ZooKeeper, where brokers in KRaft mode don't see it: {path}: {reason}"));
            lines.push(format!("  next: {next}"));
        }
        if !self.held_back.is_empty() {
            lines.push(
                "  if a config is still listed afterwards, set it to a short value with `kafka-configs`, then delete it"
                    .to_owned(),
            );
        }
        if self.held_back_count > 10 {
            lines.push(format!("  ... and {} more (`status --json` lists them)", self.held_back_count - 10));
        }
        for IgnoredRequestReport { path, reason, next } in self.ignored_requests.iter().take(10) {
            lines.push(format!("IGNORED: {path}: {reason}"));
            lines.push(format!("  next: {next}"));
        }
        if self.ignored_requests.len() > 10 {
            lines.push(format!("  ... and {} more (`status --json` lists them)", self.ignored_requests.len() - 10));
        }
        if self.hold_given_up {
            lines.push("the log no longer reaches back to ZooKeeper's position: a full sync will follow".to_owned());
        }
        if self.foreign_writes > 0 {
            lines.push(format!("ANOTHER CLIENT WRITES TO ZOOKEEPER: noticed {} times", self.foreign_writes));
        }
        // Without a process `/brokers/ids` was not read.
        if self.process.is_some() {
            lines.push(format!("brokers in /brokers/ids: {}", ids(self.brokers.iter().map(|broker| broker.id))));
        }
        lines.extend(self.brokers.iter().filter_map(|broker| {
            broker
                .malformed
                .as_ref()
                .map(|reason| format!("  broker {} has a malformed registration: {reason}", broker.id))
        }));
        lines.extend(self.served.iter().flatten().flat_map(ServedReport::sentences).map(|lack| format!("  {lack}")));
        for broker in &self.unready {
            lines.extend(broker.reasons.iter().map(|reason| format!("  broker {} {reason}", broker.id)));
            lines.extend(broker.warnings.iter().map(|warning| format!("  WARNING: broker {} {warning}", broker.id)));
        }
        if !self.unserved_brokers.is_empty() {
            lines.push(format!(
                "NO CONTROLLER SERVES BROKERS {}: no leaders are elected for their partitions, and they see changes \
                 only in ZooKeeper",
                ids(self.unserved_brokers.iter().copied())
            ));
        }
        lines
    }
}

pub(crate) fn ids(ids: impl Iterator<Item = i32>) -> String {
    let ids: Vec<_> = ids.map(|id| id.to_string()).collect();
    if ids.is_empty() { "none".to_owned() } else { ids.join(", ") }
}

fn duration_text(ms: i64) -> String {
    let seconds = ms.max(0) / 1000;
    match (seconds / 3600, seconds / 60 % 60, seconds % 60) {
        (0, 0, seconds) => format!("{seconds} s"),
        (0, minutes, seconds) => format!("{minutes} min {seconds} s"),
        (hours, minutes, _) => format!("{hours} h {minutes} min"),
    }
}

/// What a driver state means, in words.
pub fn sentence(state: migration::State, decision: Option<migration::Decision>) -> &'static str {
    use migration::State as S;
    match state {
        S::Inactive if decision == Some(migration::Decision::Finalized) => {
            "the migration is finalized; ZooKeeper is no longer written to and can be shut down"
        }
        S::Inactive if decision == Some(migration::Decision::PlainKRaft) => {
            "a KRaft cluster that has nothing to migrate"
        }
        S::Inactive => "this controller does not lead",
        S::WaitForControllerQuorum => "reading the log",
        S::WaitForBrokers => "checking the brokers, and whether everything can be copied",
        S::BecomeController => "taking the controller role in ZooKeeper",
        S::ZkMigration => "copying ZooKeeper into the log",
        S::SyncKRaftToZk => "bringing ZooKeeper in line with the log",
        S::KRaftControllerToBrokerComm => "sending all metadata to the brokers in ZooKeeper mode",
        S::DualWrite => "every change goes to the log and to ZooKeeper",
        S::Blocked => "blocked",
        S::ZkGoverned => "another controller was active in ZooKeeper",
        _ => "",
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
    pub fn of(comparison: Comparison, image: &MetadataImage, log_end_offset: i64) -> Self {
        let offset = image.position().end_offset.0;
        Self {
            offset,
            behind_records: (log_end_offset - offset).max(0),
            total: comparison.total().into(),
            families: comparison.families.into_iter().map(|(name, counts)| (name, counts.into())).collect(),
            differences: comparison
                .differences
                .into_iter()
                .map(|it| DifferenceReport { path: it.entity, expected: it.oracle, found: it.candidate })
                .collect(),
            unknown: comparison.unknown,
            ignored_requests: comparison.ignored_requests,
            unrepresentable: Vec::new(),
        }
    }

    /// The listed znodes that hold settings, which brokers in ZooKeeper mode may be changing.
    pub(crate) fn settings_that_differ(&self) -> BTreeSet<String> {
        let paths = self.differences.iter().map(|difference| &difference.path);
        paths.filter(|path| Place::of(path).is_setting()).cloned().collect()
    }

    /// Removes listed znodes that turned out not to differ.
    pub(crate) fn leave_out(&mut self, paths: &BTreeSet<String>) {
        self.differences.retain(|difference| !paths.contains(&difference.path));
        for path in paths {
            let family = self.families.get_mut(&Place::of(path).family().to_string());
            for counts in family.into_iter().chain([&mut self.total]) {
                counts.divergent = counts.divergent.saturating_sub(1);
            }
        }
    }

    /// The report as lines for a terminal.
    pub fn lines(&self) -> Vec<String> {
        let mut lines =
            vec![format!("{:<20} {:>9} {:>9} {:>9} {:>9}", "", "compared", "masked", "ignored", "divergent")];
        let row = |name: &str, counts: &FamilyReport| {
            let FamilyReport { compared, masked, ignored, divergent } = counts;
            format!("{name:<20} {compared:>9} {masked:>9} {ignored:>9} {divergent:>9}")
        };
        lines.extend(self.families.iter().map(|(name, counts)| row(name, counts)));
        lines.push(row("all", &self.total));
        for difference in &self.differences {
            lines.push(difference.path.clone());
            let side = |text: &Option<String>| text.clone().unwrap_or_else(|| "(absent)".to_owned());
            lines.push(format!("  expected: {}", side(&difference.expected)));
            lines.push(format!("  found:    {}", side(&difference.found)));
        }
        let listed = self.differences.len() as u64;
        if self.total.divergent > listed && listed > 0 {
            lines.push(format!("and {} more", self.total.divergent - listed));
        }
        lines.extend(self.unknown.iter().map(|path| format!("not recognized, so not compared: {path}")));
        lines.extend(self.ignored_requests.iter().map(|path| format!("a tool's request that is ignored: {path}")));
        lines.extend(self.unrepresentable.iter().map(|what| format!("ZooKeeper can't hold {what}")));
        lines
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
    use metadata_core::projection::Difference;
    use store_zk::import::Remedy;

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
        let comparison = Comparison {
            families: [("topics".to_owned(), counts(10, 1)), ("acls".to_owned(), counts(5, 2))].into(),
            differences: vec![Difference { entity: "/a".into(), oracle: Some("x".into()), candidate: None }],
            ignored_requests: Vec::new(),
            unknown: vec!["/brokers/odd".into()],
        };
        let image = MetadataImage::empty().at(Position::after(Offset(9), KRaftLeaderEpoch(1)), TimestampMs(0));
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
            "unknown": ["/brokers/odd"], "ignored_requests": [], "unrepresentable": [],
        });
        assert_eq!(json, expected);
        assert_eq!(serde_json::from_value::<VerifyReport>(json).unwrap(), verified());
    }

    #[test]
    fn a_comparison_is_told_with_its_counts() {
        let lines = verified().lines();
        assert!(
            lines.iter().any(|line| line.starts_with("all") && line.contains("15") && line.ends_with('3')),
            "{lines:?}"
        );
        assert!(lines.contains(&"  found:    (absent)".to_owned()));
        assert!(lines.contains(&"and 2 more".to_owned()));
        assert!(lines.last().unwrap().ends_with("/brokers/odd"));
    }

    #[test]
    fn a_status_names_what_nobody_serves() {
        let status = StatusReport {
            modes: BrokerModes::default(),
            taking_over: false,
            driver_state: "DUAL_WRITE".into(),
            migration_state: "MIGRATION".into(),
            reason: Some("one\ntwo".into()),
            decision: Some("DUAL_WRITE".into()),
            warnings: vec!["controller 7 lacks it".into()],
            waiting_ms: Some(61_000),
            next_attempt_ms: Some(2_000),
            finalized_in_ms: Some(59_000),
            zookeeper_may_go: false,
            since_ms: Some(0),
            attempt: 3,
            cluster_id: "c".into(),
            node_id: 3000,
            data_dir: "/d".into(),
            process: Some(1),
            zookeeper: Some("zk:1".into()),
            metadata_version: Some("3.9-IV0".into()),
            log_end_offset: 10,
            log_epoch: 1,
            lag_records: Some(2),
            lag_ms: Some(5),
            claim: Some(ClaimReport { zk_epoch: 7, zk_version: 7, kraft_epoch: 1 }),
            dual_write_records: 0,
            gate: Some(GateReport {
                lag_records_max: 1,
                lag_ms_max: 1,
                closed_ms: Some(65_000),
                waiting: 0,
                waited: 0,
                timed_out: 0,
                zookeeper_blocking_kraft_ms: 0,
            }),
            unrepresentable: Vec::new(),
            unrepresentable_count: 0,
            held_back: Vec::new(),
            held_back_count: 0,
            ignored_requests: vec![(&store_zk::ToolRequest::DeleteTopic("orders".into())).into()],
            foreign_writes: 0,
            hold_given_up: false,
            copy: None,
            sync: None,
            topics: 1,
            partitions: 2,
            brokers: vec![BrokerReport {
                id: 1,
                endpoints: BTreeMap::new(),
                rack: None,
                malformed: Some("no port".into()),
            }],
            served: Some(vec![
                ServedReport { id: 1, ..ServedReport::default() },
                ServedReport { id: 3, lacks: vec!["has not asked".into()], ..ServedReport::default() },
            ]),
            unready: vec![UnreadyReport {
                id: 2,
                registered: Some(7),
                fenced: Some(true),
                replicas: 3,
                reasons: vec!["is not registered".into()],
                warnings: vec!["has an odd id".into()],
            }],
            unserved_brokers: vec![1, 2],
            controllers: vec![ControllerReport {
                id: 3000,
                migration_enabled: Some(true),
                metadata_versions: None,
                zookeeper_fingerprint: None,
            }],
            quorum: None,
        };
        let lines = status.lines(3_725_000);
        for expected in [
            "DUAL_WRITE (log: MIGRATION)",
            "  for 1 h 2 min",
            "  why: one",
            "       two",
            "  has been waiting for 1 min 1 s; next attempt in 2 s",
            "  WARNING: controller 7 lacks it",
            "ZooKeeper is too far behind: administrative changes have had to wait for 1 min 5 s",
            "ZooKeeper is 2 records behind, the first of them 5 ms old",
            "  broker 1 has a malformed registration: no port",
            "  broker 3 has not asked",
            "IGNORED: /admin/delete_topics/orders: a tool that writes to ZooKeeper has asked to delete topic orders",
            "  broker 2 is not registered",
            "  WARNING: broker 2 has an odd id",
        ] {
            assert!(lines.iter().any(|line| line == expected), "{expected}: {lines:#?}");
        }
        for (process, state) in [(Some(1), "FINALIZED (log: POST_MIGRATION)"), (None, "INACTIVE (log: POST_MIGRATION)")]
        {
            let (driver_state, migration_state) = ("INACTIVE".to_owned(), "POST_MIGRATION".to_owned());
            let over =
                StatusReport { driver_state, migration_state, zookeeper_may_go: true, process, ..status.clone() };
            assert_eq!(over.lines(0)[0], state);
        }
        let waits = StatusReport { reason: Some("broker 2 is not registered".to_owned()), ..status.clone() };
        assert!(waits.lines(3_725_000).iter().any(|line| line == "  why: the brokers, see below"));
        assert!(lines.last().unwrap().starts_with("NO CONTROLLER SERVES BROKERS 1, 2:"));
        let status = StatusReport { lag_records: Some(0), ..status };
        assert!(status.lines(0).contains(&"ZooKeeper has everything".to_owned()));
        let lost = |n: i32| Unrepresentable { entity: format!("topic {n}"), reason: "too large".to_owned() };
        let status = status.lacking(&(0..120).map(lost).collect::<Vec<_>>());
        let lines = status.lines(0);
        for expected in [
            "ZooKeeper has everything but 120 things that it can't hold",
            "  ZooKeeper can't hold topic 9: too large",
            "  ... (`status --json` lists more)",
        ] {
            assert!(lines.iter().any(|line| line == expected), "{expected}: {lines:#?}");
        }
        assert!(!lines.iter().any(|line| line.contains("topic 10")));
        assert_eq!((status.unrepresentable.len(), status.unrepresentable_count), (100, 120));
        let held_back = |number: i32| Problem {
            path: format!("/config/topics/t{number}"),
            reason: "`plugin`: too long".to_owned(),
            remedy: Remedy::Delete,
        };
        let status = status.holding_back(&(0..12).map(held_back).collect::<Vec<_>>());
        let lines = status.lines(0);
        for expected in [
            "HELD BACK in ZooKeeper, where brokers in KRaft mode don't see it: /config/topics/t9: `plugin`: too long",
            "  next: delete it",
            "  ... and 2 more (`status --json` lists them)",
        ] {
            assert!(lines.iter().any(|line| line == expected), "{expected}: {lines:#?}");
        }
        let json = serde_json::to_string(&status).unwrap();
        assert_eq!(serde_json::from_str::<StatusReport>(&json).unwrap(), status);
    }
}
