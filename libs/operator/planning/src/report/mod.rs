//! A report on a migration for a change board, and later for auditors, in one file: the findings, the result of the
//! rehearsal, and what was done.
//!
//! [`MigrationReport`] is the content, also as JSON within the page; [`page`] renders it.

mod accepted;
mod account;
mod approval;
mod attempts;
mod clients;
mod contents;
mod operators;
mod page;
mod record;
mod runbook;
mod timeline;

use checks::{AcceptedRisk, ClientInventory, Finding};
use control_protocol::AuditEntry;
use diagnostics::Severity;
use serde::Serialize;

use crate::plan::Runbook;
use crate::rehearse::RehearsalReport;

pub use self::account::{MigrationAccount, MigrationProgress};
pub use self::contents::PlanOptions;
pub use self::page::page;
pub use self::record::{NeverServedSoftware, RecordSummary, RecordedRefusal};
pub use self::timeline::{TimelineEvent, TimelineEventKind};

/// The content of the report.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct MigrationReport {
    /// When the report was made, as text for people.
    pub made: String,
    /// The version of this program.
    pub version: &'static str,
    /// What people call the cluster.
    pub name: Option<String>,
    /// The cluster's id.
    pub cluster_id: String,
    /// The connect string of its ZooKeeper; `None` if it was not named.
    pub zookeeper: Option<String>,
    /// What blocks the migration, or may surprise the operator. Once the migration has begun, only what concerns its
    /// remaining steps.
    pub findings: Vec<Finding>,
    /// What the operator has accepted. Those blockers are not among the findings.
    pub accepted: Vec<AcceptedRisk>,
    /// The clients that the brokers have seen; `None` once the migration has begun.
    pub clients: Option<ClientInventory>,
    /// What will change on the machines, as the lines of a diff.
    pub changes: Vec<String>,
    /// The codes that can't be judged until there is a controllers' file.
    pub deferred: Vec<&'static str>,
    /// Whether each broker is first restarted with migration settings.
    pub migration_mode: bool,
    /// What will be done; `None` once the migration has begun.
    pub plan: Option<Runbook>,
    /// What the record of the migration says; `None` if it was not read.
    pub record: Option<RecordSummary>,
    /// What operators have asked for, in order.
    pub audit: Vec<AuditEntry>,
    /// The files from which `audit` was read.
    pub audit_logs: Vec<String>,
    /// The result of the rehearsal; `None` if there was none.
    pub rehearsal: Option<RehearsalReport>,
    /// What was done so far; `None` before the migration.
    pub migration: Option<MigrationAccount>,
}

impl MigrationReport {
    /// How many findings must be fixed before the migration can start, or go on.
    pub fn blockers(&self) -> usize {
        self.findings.iter().filter(|finding| finding.severity == Severity::Blocker).count()
    }
}
