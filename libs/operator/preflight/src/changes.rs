//! What will change on each kind of machine. Pure.

use std::collections::BTreeSet;

use checks::{FindingSubject, MachineFacts, summarize_subjects};
use deployment::setup::MigrationFile;
use metadata_core::id::NodeId;

/// Merges the machines' diffs: each distinct line, with the brokers that have it. A line that only some brokers have is
/// placed after the line that precedes it in their diff.
fn merge_changes(machines: &[&MachineFacts]) -> Vec<(String, BTreeSet<NodeId>)> {
    let mut merged = Vec::<(String, BTreeSet<NodeId>)>::new();
    for machine in machines {
        let mut position = 0;
        for line in &machine.changes {
            match merged[position..].iter().position(|(known, _)| known == line) {
                Some(offset) => position += offset,
                None => merged.insert(position, (line.clone(), BTreeSet::new())),
            }
            merged[position].1.extend(machine.broker);
            position += 1;
        }
    }
    merged
}

/// Whether the two machines' diffs share at least half of the lines of each.
fn are_alike(one: &MachineFacts, other: &MachineFacts) -> bool {
    let shared = one.changes.iter().filter(|line| other.changes.contains(line)).count();
    2 * shared >= one.changes.len().max(other.changes.len())
}

fn name_brokers(ids: &BTreeSet<NodeId>) -> String {
    let subjects = Vec::from_iter(ids.iter().copied().map(FindingSubject::from));
    summarize_subjects(&subjects.iter().collect())
}

/// Describes the changes as the lines of a diff. Brokers with similar changes share one diff, in which a line that
/// applies to only some of them names those.
pub(crate) fn describe_changes(file: &MigrationFile, machines: &[MachineFacts]) -> Vec<String> {
    let mut lines = describe_broker_changes(machines);
    lines.extend(describe_controller_changes(file, machines));
    if file.controllers.hosts.len() == 1 {
        lines.push(
            "  with one controller, the cluster's metadata is lost if its disk is: use three in production".to_owned(),
        );
    }
    lines.push(String::new());
    lines
}

fn describe_broker_changes(machines: &[MachineFacts]) -> Vec<String> {
    let mut groups = Vec::<Vec<&MachineFacts>>::new();
    for machine in machines.iter().filter(|machine| machine.broker.is_some() && !machine.changes.is_empty()) {
        match groups.iter_mut().find(|group| are_alike(group[0], machine)) {
            Some(group) => group.push(machine),
            None => groups.push(vec![machine]),
        }
    }

    let mut lines = Vec::new();
    for group in groups {
        let all = BTreeSet::from_iter(group.iter().filter_map(|machine| machine.broker));
        lines.push(format!("what will change for {}:", name_brokers(&all)));
        for (line, ids) in merge_changes(&group) {
            if ids == all {
                lines.push(format!("  {line}"));
            } else {
                lines.push(format!("  {line}   (only {})", name_brokers(&ids)));
            }
        }
        lines.push(String::new());
    }
    lines
}

fn describe_controller_changes(file: &MigrationFile, machines: &[MachineFacts]) -> Vec<String> {
    let mut lines = Vec::new();
    let controllers = &file.controllers;
    if let Some(section) = &file.statefulset {
        let name = section.name_controllers();
        let count = controllers.hosts.len();
        lines.push("what will change for the controllers:".to_owned());
        lines.push(format!("  new StatefulSet, Service, PodDisruptionBudget and Secret {name}"));
        lines.push(format!(
            "  {count} pods of {}, as in controller-pod.yaml, each with a volume of {}",
            section.image, section.storage
        ));
        return lines;
    }

    lines.push(format!("what will change for the controllers on {}:", controllers.hosts.join(", ")));
    lines.push(format!(
        "  new {} and {}/ID, for the user {}",
        controllers.directory, controllers.data_directory, controllers.user
    ));
    if file.commands.start_controller.is_none() {
        lines.push("  new service kafka-controller-ID, which logs into /var/log/kafka-controller-ID; until the hand-over zk2kraft-ID".to_owned());
    }
    if !controllers.add_options.is_empty() {
        lines.push(format!("  Kafka's controllers get the options {}", controllers.add_options.join(" ")));
    }
    for machine in machines.iter().filter(|machine| machine.broker.is_none()) {
        lines.extend(machine.changes.iter().map(|change| format!("  on {}: {change}", machine.host)));
    }
    lines.push(format!("  new {}, until the end", controllers.program));
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_only_one_controller_gets_is_shown_with_its_machine() {
        let machine = MachineFacts { changes: vec!["a jar".to_owned()], ..MachineFacts::new("c1", None) };
        let lines = describe_changes(&deployment::setup::example_file(), &[machine]);
        assert_eq!(Vec::from_iter(lines.iter().filter(|line| line.contains("a jar"))), ["  on c1: a jar"]);
    }

    #[test]
    fn brokers_that_differ_in_one_line_share_a_diff() {
        let machines = [(1, "a b c"), (2, "a x c"), (3, "a b c")].map(|(id, lines)| MachineFacts {
            changes: lines.split(' ').map(str::to_owned).collect(),
            ..MachineFacts::new("host", Some(NodeId(id)))
        });
        assert_eq!(
            describe_changes(&deployment::setup::example_file(), &machines)[1..6],
            ["  a", "  x   (only broker 2)", "  b   (only broker 1, broker 3)", "  c", ""]
        );
    }

    #[test]
    fn brokers_that_are_alike_are_shown_once() {
        let machines = [(1, "a"), (2, "b"), (3, "a")].map(|(id, line)| MachineFacts {
            changes: vec![line.to_owned()],
            ..MachineFacts::new("host", Some(NodeId(id)))
        });
        assert_eq!(
            describe_changes(&deployment::setup::example_file(), &machines)[..5],
            ["what will change for broker 1, broker 3:", "  a", "", "what will change for broker 2:", "  b"]
        );
    }
}
