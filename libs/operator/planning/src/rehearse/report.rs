//! The report of a rehearsal.

use control_protocol::{CopyReport, DifferenceReport};
use diagnostics::Failure;
use serde::Serialize;

use crate::digest::FamilyDigest;

pub(super) const REPORT_BUG: &str =
    "this is a bug: report it, with a file written by `zk2kraft tool backup --without-secrets`";

/// The result of one act, that is, one step of the rehearsal.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct ActReport {
    /// The act's name, such as `copy` or `rollback`.
    pub act: &'static str,
    /// A description of what happened, such as "120 records in one transaction".
    pub description: String,
    /// How long it took, including the comparison after it.
    pub seconds: f64,
    /// How many znodes were compared after it.
    pub compared: u64,
    /// How many of those differed.
    pub divergent: u64,
}

impl ActReport {
    /// Formats the act as a line for the terminal.
    pub fn line(&self) -> String {
        let Self { act, description, seconds, compared, divergent } = self;
        let comparison = match (compared, divergent) {
            (0, _) => String::new(),
            (_, 0) => format!("; {compared} znodes compared, none differs"),
            _ => format!("; {divergent} OF {compared} ZNODES DIFFER"),
        };
        format!("  {act:<16} {seconds:>5.1} s  {description}{comparison}")
    }
}

/// The result of a rehearsal.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct RehearsalReport {
    /// The cluster's id.
    pub cluster_id: String,
    /// How many brokers are registered.
    pub brokers: usize,
    /// How many topics ZooKeeper has.
    pub topics: u64,
    /// How many partitions were copied.
    pub partitions: u64,
    /// How many znodes are under Kafka's roots.
    pub znodes: u64,
    /// The metadata version of the log.
    pub metadata_version: String,
    /// The acts, in order.
    pub acts: Vec<ActReport>,
    /// The first copy: records by kind, warnings, what was left out.
    pub copy: CopyReport,
    /// A count and a digest for each family of metadata (topics, configs, quotas and so on). They compare the first
    /// copy with that of the second migration, and so show whether the rollback has lost anything.
    pub families: Vec<FamilyDigest>,
    /// The changes made during dual-write, a sentence each.
    pub changes: Vec<String>,
    /// How many znodes differed, in all acts.
    pub divergent: u64,
    /// The first hundred differences.
    pub differences: Vec<DifferenceReport>,
    /// The peak resident memory of this process, in bytes; null if the operating system does not report it.
    pub peak_resident_bytes: Option<u64>,
}

impl RehearsalReport {
    /// Fails unless ZooKeeper and the log were equal after every act.
    ///
    /// # Errors
    /// Divergent, with the differences.
    pub fn refuse_differences(&self) -> Result<(), Failure> {
        if self.divergent == 0 {
            return Ok(());
        }

        let mut failure =
            Failure::divergent(format!("{} znodes differ from what they should be in the rehearsal", self.divergent));
        for DifferenceReport { path, expected, found } in &self.differences {
            let expected = expected.as_deref().unwrap_or("(absent)");
            let found = found.as_deref().unwrap_or("(absent)");
            failure = failure.why(format!("{path}: {expected} expected, {found} found"));
        }
        Err(failure.next(REPORT_BUG))
    }
}
