//! An example of each verb, for `--help` and the manual page.

use clap::Command;

use crate::program::VERB_GROUPS;

const EXAMPLES: [&str; 30] = [
    "init --broker b1 --controllers c1,c2,c3 --kafka /opt/kafka_2.13-4.4.0",
    "check --zookeeper zk1:2181/kafka",
    "migrate --until brokers",
    "status --follow",
    "rollback --dry-run",
    "report --name payments --to report.html",
    "compose kafka --image apache/kafka:4.4.0",
    "export --zookeeper zk1:2181/kafka --data-dir DIR --controller one:9093",
    "step start-controllers",
    "step controller zk2kraft-3000.properties",
    "step takeover --dry-run",
    "step brokers --brokers 1,2",
    "step retire --broker 4",
    "step next --broker-config server.properties --write kraft.properties",
    "step wait --broker 1",
    "step verify",
    "step finalize --dry-run",
    "step hand-over --to 4.4",
    "step start-kafka",
    "step finish",
    "tool rehearse --dump metadata.dump",
    "tool backup --to zookeeper.backup",
    "tool restore --zookeeper zk1:2181/kafka --from zookeeper.backup /config/users --dry-run",
    "tool agent --kafka /opt/kafka_2.13-4.4.0 --to /opt/zk2kraft-agent",
    "tool voter --data-dir DIR remove 3002",
    "tool dump-log DIR",
    "tool connect --data-dir DIR",
    "tool listen c1:9093",
    "tool completions bash",
    "tool manual",
];

/// Where to read on.
pub(super) const DOCUMENTS: &str = "Pages such as docs/tutorial.md are in /usr/share/doc/zk2kraft, in share/doc of the archive, and in the repository.";

/// The words that name each verb, and its example, in order.
pub(super) fn examples() -> impl Iterator<Item = (Vec<&'static str>, String)> {
    let with_words = |example: &'static str| {
        let count = if VERB_GROUPS.iter().any(|home| example.starts_with(home)) { 2 } else { 1 };
        (example.split(' ').take(count).collect(), format!("zk2kraft {example}"))
    };
    EXAMPLES.into_iter().map(with_words)
}

fn with_example(command: Command, words: &[&str], example: &str) -> Command {
    match words.split_first() {
        Some((word, rest)) => command
            .mut_subcommands(|verb| if verb.get_name() == *word { with_example(verb, rest, example) } else { verb }),
        None => command.after_help(format!("Example:\n  {example}")),
    }
}

/// Adds the examples, and where to read on.
pub(super) fn with_examples(command: Command) -> Command {
    let template = format!("{{about}}\n\n{{usage-heading}} {{usage}}\n\n{{all-args}}{{after-help}}\n{DOCUMENTS}");
    let command = command.help_template(template).disable_help_subcommand(true);
    examples().fold(command, |command, (words, example)| with_example(command, &words, &example))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ProgramVerb;
    use crate::documents::assert_command_line_parses;
    use crate::program::{all_verbs, command_line};

    #[test]
    fn ten_verbs_are_shown_and_every_verb_has_an_example_that_can_be_typed() {
        let command = command_line::<ProgramVerb>("zk2kraft");
        assert_eq!(command.get_subcommands().count(), 10);
        let verbs: Vec<_> = all_verbs(&command).map(|(words, _)| words).collect();
        assert_eq!(examples().map(|(words, _)| words).collect::<Vec<_>>(), verbs);
        examples().for_each(|(_, example)| assert_command_line_parses(&example));
    }
}
