//! Groups findings that say the same thing about several brokers, topics and the like, so that it is reported once.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use diagnostics::{Acceptance, Code};
use metadata_core::foreign_text::PrintableText;

use super::Finding;
use super::subject::{FindingSubject, summarize_subjects};
use crate::format_acceptances;

/// Findings with the same code, cause and remedy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FindingGroup<'a> {
    /// The kind of the findings, which also has their severity.
    pub code: Code,
    /// The subjects of the findings, sorted. There is at least one, and all are of the same kind.
    pub subjects: BTreeSet<&'a FindingSubject>,
    /// What is wrong with each of them.
    pub cause: &'a str,
    /// What to do; empty if nothing must be done.
    pub remedy: &'a str,
    /// The acceptances that together cover all of the findings; empty if they can't be accepted.
    pub accept: BTreeSet<&'a Acceptance>,
    /// The full list of the things of which the cause only gives a count, such as partitions.
    pub affected: Vec<&'a str>,
}

impl FindingGroup<'_> {
    /// Names the subjects in a few words.
    pub fn describe_subjects(&self) -> String {
        PrintableText(summarize_subjects(&self.subjects)).to_string()
    }

    /// How to accept these findings instead of fixing them, if that is possible.
    pub fn describe_acceptance(&self) -> Option<String> {
        if self.accept.is_empty() {
            return None;
        }
        Some(format!("or accept it, with {}", format_acceptances(self.accept.iter().copied())))
    }

    /// The group for a terminal: what it concerns, the cause, and the remedy, each on a line.
    pub fn text(&self) -> String {
        let Self { code, cause, remedy, .. } = self;
        let cause = cause.replace('\n', "\n    ");
        let mut options = String::new();
        if !remedy.is_empty() {
            options += &format!("\n    -> {}", remedy.replace('\n', "\n       "));
        }
        if let Some(acceptance) = self.describe_acceptance() {
            options += &format!("\n    -> {acceptance}");
        }
        format!("{:<7}  {}  {}\n    {cause}{options}", code.severity().name(), code.name(), self.describe_subjects())
    }
}

/// Groups findings. The groups are sorted by code, with the most serious first. Within one code, the group with the
/// most subjects comes first.
pub fn group_findings(findings: &[Finding]) -> Vec<FindingGroup<'_>> {
    let mut groups = BTreeMap::new();
    for Finding { code, subject, cause, remedy, accept, affected, .. } in findings {
        let group = groups.entry((*code, subject.plural(), cause, remedy)).or_insert_with(|| FindingGroup {
            code: *code,
            subjects: BTreeSet::new(),
            cause,
            remedy,
            accept: BTreeSet::new(),
            affected: Vec::new(),
        });
        group.subjects.insert(subject);
        group.accept.extend(accept);
        group.affected.extend(affected.iter().map(String::as_str));
    }
    let mut groups: Vec<_> = groups.into_values().collect();
    groups.sort_by_key(|group| (group.code, Reverse(group.subjects.len())));
    groups
}

#[cfg(test)]
mod tests {
    use metadata_core::id::NodeId;

    use super::*;

    fn brokers(code: Code, ids: impl IntoIterator<Item = i32>, cause: &str) -> Vec<Finding> {
        ids.into_iter().map(|id| Finding::new(code, NodeId(id), cause, "")).collect()
    }

    fn topics(count: usize) -> Vec<Finding> {
        let topic = |at| FindingSubject::Topic(format!("t{at}"));
        (0..count).map(|at| Finding::new(Code::ConfigGone, topic(at), "old", "delete it")).collect()
    }

    #[test]
    fn what_is_the_same_is_told_once_and_the_worst_first() {
        let gone = Code::SettingGone;
        let absent = Code::BrokerAbsent;
        let file = |id, name: &str| Finding::new(gone, FindingSubject::of_broker(NodeId(id), name), "old", "");
        let rows: [(&str, Vec<Finding>, &[&str]); 11] = [
            ("nothing", vec![], &[]),
            ("one", brokers(gone, [7], "old"), &["note     SETTING_GONE  broker 7\n    old"]),
            (
                "a few, 2 before 10",
                brokers(gone, [10, 2], "old"),
                &["note     SETTING_GONE  broker 2, broker 10\n    old"],
            ),
            ("many", brokers(gone, 1..41, "old"), &["note     SETTING_GONE  40 brokers (1-40)\n    old"]),
            (
                "all but one",
                brokers(gone, (1..41).filter(|id| *id != 17 && *id != 3), "old"),
                &["note     SETTING_GONE  38 brokers (1, 2, 4-16, 18-40)\n    old"],
            ),
            ("files", vec![file(10, "b.conf"), file(9, "c.conf")], &["note     SETTING_GONE  c.conf, b.conf\n    old"]),
            (
                "of one broker",
                ["a", "b", "c", "d"].map(|name| file(1, name)).into(),
                &["note     SETTING_GONE  broker 1\n    old"],
            ),
            (
                "topics",
                topics(1200),
                &["note     CONFIG_GONE  1200 topics (t0, t1, t10, ..)\n    old\n    -> delete it"],
            ),
            (
                "brokers and topics",
                [topics(1), brokers(Code::ConfigGone, [1], "old")].concat(),
                &[
                    "note     CONFIG_GONE  broker 1\n    old",
                    "note     CONFIG_GONE  topic t0\n    old\n    -> delete it",
                ],
            ),
            (
                "another cause, the most frequent first",
                [brokers(gone, [1], "a"), brokers(gone, [2, 3], "b")].concat(),
                &["note     SETTING_GONE  broker 2, broker 3\n    b", "note     SETTING_GONE  broker 1\n    a"],
            ),
            (
                "blockers, warnings, notes; by weight, not by the alphabet",
                [
                    brokers(gone, [1], "old"),
                    brokers(Code::ListenerUnreachable, [1], "silent"),
                    brokers(Code::PartitionOffline, [1], "no leader"),
                    brokers(absent, [1], "down"),
                ]
                .concat(),
                &[
                    "blocker  BROKER_ABSENT  broker 1\n    down",
                    "warning  PARTITION_OFFLINE  broker 1\n    no leader",
                    "warning  LISTENER_UNREACHABLE  broker 1\n    silent",
                    "note     SETTING_GONE  broker 1\n    old",
                ],
            ),
        ];
        for (case, findings, expected) in rows {
            let lines: Vec<_> = group_findings(&findings).iter().map(FindingGroup::text).collect();
            assert_eq!(lines, expected, "{case}");
        }
    }
}
