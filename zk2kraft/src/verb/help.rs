//! The verbs in the order of a migration, each with an example, for `--help` and the manual page.

use clap::Command;

/// Headings, and below each the example of each verb, which begins with the verb's name.
const CHAPTERS: [(&str, &[&str]); 5] = [
    (
        "Before the migration; nothing is written to the cluster",
        &[
            "preflight --zookeeper zk1:2181/kafka",
            "init --broker b1 --controllers one,two,three --kafka /opt/kafka_2.13-4.4.0",
            "rehearse",
            "plan",
            "report --name payments --to report.html",
            "backup --to zookeeper.backup",
        ],
    ),
    (
        "The migration",
        &[
            "controller /etc/zk2kraft/3000.properties",
            "go --dry-run",
            "roll --config 'ssh {host} cat server.properties' --restart './restart.sh {broker}'",
            "next --broker-config server.properties --write kraft.properties",
            "wait --broker 1",
            "status",
            "watch --until brokers-in-kraft-mode",
        ],
    ),
    ("Its end", &["verify", "finalize --dry-run", "hand-over --to 4.4"]),
    (
        "If something goes wrong",
        &[
            "rollback --dry-run",
            "restore --zookeeper zk1:2181/kafka --from zookeeper.backup /config/users --dry-run",
            "voter --data-dir DIR remove 3002",
            "dump-log DIR",
        ],
    ),
    (
        "Other ways to migrate, and helpers",
        &[
            "export --zookeeper zk1:2181/kafka --data-dir DIR --controller one:9093",
            "connect --data-dir DIR",
            "completions bash",
            "manual",
        ],
    ),
];

/// Where to read on.
pub(super) const DOCUMENTS: &str = "Pages such as docs/crossing.md are in /usr/share/doc/zk2kraft, in share/doc of the archive, and in the repository.";

fn verb_of(example: &str) -> &str {
    example.split_once(' ').map_or(example, |(verb, _)| verb)
}

/// Each verb's name and example, in order.
pub(super) fn examples() -> impl Iterator<Item = (&'static str, String)> {
    let all = CHAPTERS.iter().flat_map(|(_, examples)| *examples);
    all.map(|example| (verb_of(example), format!("zk2kraft {example}")))
}

/// Adds the examples, and replaces clap's list of verbs, which can't have headings.
pub(super) fn with_examples(command: Command) -> Command {
    let mut list = String::new();
    for (heading, examples) in CHAPTERS {
        list += &format!("\n{heading}:\n");
        for example in examples {
            let verb = verb_of(example);
            let about = command.find_subcommand(verb).and_then(Command::get_about).cloned().unwrap_or_default();
            list += &format!("  {verb:<12} {about}\n{:17}zk2kraft {example}\n", "");
        }
    }
    let template = format!(
        "{{about}}\n\n{{usage-heading}} {{usage}}\n{{before-help}}Options:\n{{options}}{{after-help}}\n{DOCUMENTS}"
    );
    let command = command.before_help(list.trim_end().to_owned()).help_template(template);
    examples().fold(command, |command, (verb, example)| {
        command.mut_subcommand(verb, |verb| verb.after_help(format!("Example:\n  {example}")))
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::Verb;
    use crate::documents::assert_can_be_typed;
    use crate::program::command_line;

    #[test]
    fn every_verb_is_listed_with_an_example_that_can_be_typed() {
        let command = command_line::<Verb>("zk2kraft");
        let verbs: BTreeSet<_> = command.get_subcommands().map(Command::get_name).collect();
        assert_eq!(examples().map(|(verb, _)| verb).collect::<BTreeSet<_>>(), verbs);
        let help = command.clone().render_help().to_string();
        for (_, example) in examples() {
            assert_can_be_typed(&example);
            assert!(help.contains(&example), "{help}");
        }
    }
}
