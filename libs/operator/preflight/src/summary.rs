//! The findings in words.

use std::collections::BTreeMap;

use checks::{AcceptedRisk, BrokerFacts, Finding, FindingGroup, group_findings, list_accepted_risks};
use deployment::setup::MigrationFolder;
use diagnostics::{Failure, Severity, counted};

use crate::CheckResults;

/// How many groups are shown for a code; `--json` has all findings.
const SHOWN_MAX: usize = 10;

/// What a check has found.
pub struct CheckSummary {
    /// The findings that need a decision, each cause once, and then the decisions that were made.
    pub lines: Vec<String>,
    /// How many notes are left out of `lines`.
    pub notes: usize,
    /// The cluster, and how many findings there are.
    pub summary: String,
    /// How many findings are blockers.
    pub blockers: usize,
    /// What the operator has accepted.
    pub accepted: Vec<AcceptedRisk>,
    blocker_codes: Vec<String>,
}

impl CheckSummary {
    /// Puts the results of a check into words.
    pub fn of(CheckResults { cluster, findings, deferred, .. }: &CheckResults) -> Self {
        let mut groups = group_findings(findings);
        let facts = &cluster.facts;
        let blocker_codes = Vec::from_iter(
            findings.iter().filter(|finding| finding.severity == Severity::Blocker).map(Finding::format_code),
        );
        let blockers = blocker_codes.len();

        let accepted = list_accepted_risks(facts);
        let partitions =
            facts.image.as_ref().map(|image| format!(", {}", counted(image.topics().partition_count(), "partition")));
        let result = match mention_unasked_brokers(&facts.brokers) {
            Some(unasked) if blockers == 0 => format!("not finished: {unasked}"),
            Some(unasked) => format!("{}; {unasked}", summarize_by_severity(&groups)),
            None => summarize_by_severity(&groups),
        };
        let summary = format!(
            "cluster {} at {}, {}, {}{}; {result}{}",
            cluster.summary.cluster_id,
            cluster.summary.connect_string,
            counted(facts.brokers.running.len(), "broker"),
            counted(cluster.summary.topics, "topic"),
            partitions.unwrap_or_default(),
            mention_accepted_risks(&accepted),
        );

        let notes = groups.extract_if(.., |group| group.code.severity() == Severity::Note).count();
        let mut lines = format_finding_groups(&groups);
        lines.extend(accepted.iter().map(AcceptedRisk::text));
        if !deferred.is_empty() {
            lines.push(format!(
                "not judged yet: {}. That depends on the controllers' file, which `zk2kraft init` writes; run `check` again then",
                deferred.iter().copied().collect::<Vec<_>>().join(", ")
            ));
        }
        Self { lines, notes, summary, blockers, accepted, blocker_codes }
    }

    /// Lets only a cluster without blockers pass.
    ///
    /// # Errors
    /// Blocked, if there is a blocker.
    pub fn refuse_blockers(&self) -> Result<(), Failure> {
        if self.blockers == 0 {
            return Ok(());
        }
        Err(Failure::blocked("this cluster can't be migrated yet")
            .why(&self.summary)
            .with_codes(&self.blocker_codes)
            .next("fix each blocker, then run the same command again; `zk2kraft check --explain CODE` explains a code"))
    }
}

/// Writes the files that the remedies name, and returns a line for each that could not be written.
pub fn save_remedies(findings: &[Finding]) -> Vec<String> {
    let files =
        BTreeMap::from_iter(findings.iter().flat_map(|finding| &finding.files).map(|file| (&file.path, &file.text)));
    let save = |path, text: &str| MigrationFolder::open_current()?.write_nested(path, text.as_bytes());

    let mut warnings = Vec::new();
    for (path, text) in files {
        if let Err(failure) = save(path, text) {
            warnings.push(format!("WARNING: {failure}"));
        }
    }
    warnings
}

/// What the summary must add if some brokers could not be asked for their settings.
fn mention_unasked_brokers(BrokerFacts { query_failures: not_asked, running, .. }: &BrokerFacts) -> Option<String> {
    if not_asked.is_empty() {
        return None;
    }
    let unasked = not_asked.len();
    let all = counted(running.len(), "broker");
    Some(format!("{unasked} of {all} could not be asked for their settings, which may hold blockers"))
}

/// What a count of the findings must add if risks were accepted.
pub fn mention_accepted_risks(accepted: &[AcceptedRisk]) -> String {
    if accepted.is_empty() { String::new() } else { format!("; {}", counted(accepted.len(), "accepted risk")) }
}

/// How many causes there are of each severity, for example "1 blocker, 2 warnings, 0 notes".
pub fn summarize_by_severity(groups: &[FindingGroup<'_>]) -> String {
    let counts = [Severity::Blocker, Severity::Warning, Severity::Note].map(|severity| {
        let count = groups.iter().filter(|group| group.code.severity() == severity).count();
        counted(count, severity.name())
    });
    counts.join(", ")
}

/// The text of the groups, at most [`SHOWN_MAX`] for each code.
fn format_finding_groups(groups: &[FindingGroup<'_>]) -> Vec<String> {
    let mut lines = Vec::new();
    for of_code in groups.chunk_by(|one, next| one.code == next.code) {
        for group in of_code.iter().take(SHOWN_MAX) {
            lines.extend(group.text().lines().map(str::to_owned));
        }
        if let Some(first_left_out) = of_code.get(SHOWN_MAX) {
            let more = of_code.len() - SHOWN_MAX;
            lines.push(format!("and {more} more causes of {}: the plan has all", first_left_out.code.name()));
        }
    }
    lines
}
