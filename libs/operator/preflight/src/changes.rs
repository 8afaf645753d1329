//! What will change on each kind of machine. Pure.

use checks::{FindingSubject, MachineFacts, summarize_subjects};
use deployment::setup::MigrationFile;

/// The lines of a diff, in which brokers that are alike are shown once.
pub(crate) fn describe_changes(file: &MigrationFile, machines: &[MachineFacts]) -> Vec<String> {
    let mut kinds = Vec::<(&[String], Vec<FindingSubject>)>::new();
    for machine in machines.iter().filter(|it| it.broker.is_some() && !it.changes.is_empty()) {
        let subjects = machine.broker.map(FindingSubject::from);
        match kinds.iter_mut().find(|(changes, _)| *changes == machine.changes) {
            Some((_, alike)) => alike.extend(subjects),
            None => kinds.push((&machine.changes, Vec::from_iter(subjects))),
        }
    }
    let mut lines = Vec::new();
    for (changes, subjects) in kinds {
        lines.push(format!("what will change for {}:", summarize_subjects(&subjects.iter().collect())));
        lines.extend(changes.iter().map(|it| format!("  {it}")).chain([String::new()]));
    }
    let controllers = &file.controllers;
    if let Some(section) = &file.statefulset {
        let (name, count) = (section.name_controllers(), controllers.hosts.len());
        lines.push("what will change for the controllers:".to_owned());
        lines.push(format!("  new StatefulSet, Service, PodDisruptionBudget and Secret {name}"));
        lines.push(format!(
            "  {count} pods of {}, each with {} of memory and a volume of {}",
            section.image, section.memory, section.storage
        ));
        return [lines, vec![String::new()]].concat();
    }
    lines.push(format!("what will change for the controllers on {}:", controllers.hosts.join(", ")));
    lines.push(format!(
        "  new {} and {}/ID, for the user {}",
        controllers.directory, controllers.data_directory, controllers.user
    ));
    if file.commands.start_controller.is_none() {
        lines.push("  new service kafka-controller-ID, which logs into /var/log/kafka-controller-ID; until the hand-over zk2kraft-ID".to_owned());
    }
    for machine in machines.iter().filter(|it| it.broker.is_none()) {
        lines.extend(machine.changes.iter().map(|it| format!("  on {}: {it}", machine.host)));
    }
    lines.extend([format!("  new {}, until the end", controllers.program), String::new()]);
    lines
}

#[cfg(test)]
mod tests {
    use metadata_core::id::NodeId;

    use super::*;

    #[test]
    fn what_only_one_controller_gets_is_shown_with_its_machine() {
        let machine = MachineFacts { changes: vec!["a jar".to_owned()], ..MachineFacts::new("c1", None) };
        let lines = describe_changes(&deployment::setup::example_file(), &[machine]);
        assert_eq!(Vec::from_iter(lines.iter().filter(|it| it.contains("a jar"))), ["  on c1: a jar"]);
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
