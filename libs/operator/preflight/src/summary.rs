//! The findings in words.

use std::collections::BTreeMap;

use checks::{AcceptedRisk, BrokerFacts, Finding, FindingGroup, group_findings, list_accepted_risks};
use deployment::setup::MigrationFolder;
use diagnostics::{Failure, Severity, counted};

use crate::CheckResults;
use crate::shown_warnings::ShownWarnings;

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
    /// Puts the results of a check into words, with every warning in full.
    pub fn of(results: &CheckResults) -> Self {
        Self::describe(results, &mut ShownWarnings::default())
    }

    /// Like [`Self::of`], but only names the warnings that were printed in this folder before. The others are noted
    /// there as printed, so the caller must print the lines.
    pub fn for_folder(results: &CheckResults, folder: &MigrationFolder) -> Self {
        let mut summary;
        let remembered = match ShownWarnings::read(folder) {
            Ok(mut shown) => {
                summary = Self::describe(results, &mut shown);
                shown.save(folder)
            }
            Err(failure) => {
                summary = Self::of(results);
                Err(failure)
            }
        };
        if let Err(failure) = remembered {
            summary.lines.push(format!("WARNING: warnings will be shown in full again, because {failure}"));
        }
        summary
    }

    fn describe(CheckResults { cluster, findings, deferred, .. }: &CheckResults, shown: &mut ShownWarnings) -> Self {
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
        let mut lines = format_finding_groups(groups, shown);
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

/// The text of the groups, at most [`SHOWN_MAX`] for each code. The warnings that were `shown` before share one line.
fn format_finding_groups(mut groups: Vec<FindingGroup<'_>>, shown: &mut ShownWarnings) -> Vec<String> {
    let known = Vec::from_iter(groups.extract_if(.., |group| shown.has(group)));
    // A warning that has gone is forgotten, so it is printed in full if it comes back.
    *shown = ShownWarnings::default();
    for group in &known {
        shown.add(group);
    }

    let mut lines = Vec::new();
    for of_code in groups.chunk_by(|one, next| one.code == next.code) {
        for group in of_code.iter().take(SHOWN_MAX) {
            lines.extend(group.text().lines().map(str::to_owned));
            shown.add(group);
        }
        if let Some(first_left_out) = of_code.get(SHOWN_MAX) {
            let more = of_code.len() - SHOWN_MAX;
            lines.push(format!("and {more} more causes of {}: the plan has all", first_left_out.code.name()));
        }
    }

    let mut codes = Vec::from_iter(known.iter().map(|group| group.code.name()));
    codes.dedup();
    if !codes.is_empty() {
        lines.push(format!(
            "warnings as before: {}. The plan and `zk2kraft check --json` have them in full, and `check --explain CODE` explains one",
            codes.join(", ")
        ));
    }
    lines
}

#[cfg(test)]
mod tests {
    use diagnostics::Code;
    use metadata_core::id::NodeId;

    use super::*;

    #[test]
    fn a_warning_is_printed_in_full_only_while_it_is_new_and_a_blocker_always() {
        let warning = |id, cause: &str| Finding::new(Code::SessionChanges, NodeId(id), cause, "");
        let blocker = Finding::new(Code::BrokerAbsent, NodeId(1), "down", "");
        // Each row is the next command in the same folder: its findings, the causes that it prints, and whether it names
        // a known warning.
        let rows = [
            (vec![blocker.clone(), warning(1, "9 s")], vec!["down", "9 s"], false),
            (vec![blocker, warning(1, "9 s")], vec!["down"], true),
            (vec![warning(1, "9 s")], vec![], true),
            (vec![warning(1, "9 s"), warning(2, "6 s")], vec!["6 s"], true),
            (vec![warning(1, "9 s"), warning(2, "9 s")], vec!["9 s"], false),
            (vec![], vec![], false),
            (vec![warning(1, "9 s")], vec!["9 s"], false),
        ];
        let mut shown = ShownWarnings::default();
        for (number, (findings, causes, names_known)) in rows.into_iter().enumerate() {
            let lines = format_finding_groups(group_findings(&findings), &mut shown);
            let printed = Vec::from_iter(lines.iter().filter_map(|line| line.strip_prefix("    ")));
            assert_eq!(printed, causes, "row {number}");
            let is_named = lines.iter().any(|line| line.starts_with("warnings as before: SESSION_CHANGES. "));
            assert_eq!(is_named, names_known, "row {number}");
        }
    }

    #[test]
    fn a_warning_that_was_left_out_does_not_count_as_read() {
        let warn = |id| Finding::new(Code::ClockSkew, NodeId(id), format!("off by {id} min"), "");
        let findings = Vec::from_iter((0..12).map(warn));
        let mut shown = ShownWarnings::default();
        let mut count_printed = || {
            let lines = format_finding_groups(group_findings(&findings), &mut shown);
            lines.iter().filter(|line| line.contains("off by")).count()
        };
        assert_eq!([count_printed(), count_printed(), count_printed()], [SHOWN_MAX, 12 - SHOWN_MAX, 0]);
    }
}
