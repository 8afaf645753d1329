//! An example of each verb, for `--help` and the manual page, and the short help of the five commands.

use clap::{Arg, ArgAction, Command};

use crate::program::VERB_GROUPS;

const EXAMPLES: &[&str] = &[
    "init --broker b1 --controllers c1,c2,c3 --kafka /opt/kafka_2.13-4.4.0",
    "check --zookeeper zk1:2181/kafka",
    "migrate --until brokers",
    "status --follow",
    "rollback --dry-run",
    "retire --broker 4",
    "compose kafka --image apache/kafka:4.4.0",
    "export --zookeeper zk1:2181/kafka --data-dir DIR --controller one:9093",
    "tool verify",
    "tool backup --to zookeeper.backup",
    "tool restore --zookeeper zk1:2181/kafka --from zookeeper.backup /config/users --dry-run",
    "tool dump-log DIR",
    "tool completions bash",
    "tool manual",
    "controller run zk2kraft-3000.properties",
    "controller status --data-dir /var/lib/kafka-controller/3000",
    "controller rollback --data-dir /var/lib/kafka-controller/3000 --dry-run",
    "controller hand-over --data-dir /var/lib/kafka-controller/3000 --wait 300",
    "controller report --data-dir /var/lib/kafka-controller/3000 --to report.html",
    "controller connect --data-dir /var/lib/kafka-controller/3000",
    "controller listen c1:9093",
];

const ACCEPT: (&str, &str) = ("accept", "Go on in spite of a finding, as in TOO_FEW_REPLICAS:orders");

/// The flags that `--help` explains for each of the five commands, in this order and in these words.
const EVERYDAY_FLAGS: [(&str, &[(&str, &str)]); 5] = [
    (
        "init",
        &[
            ("broker", "The machine of any running broker"),
            ("controllers", "The machines for the controllers, usually three"),
            ("kafka", "The folder with the new Kafka release, on all machines"),
            ("statefulset", "On Kubernetes, instead of those three: the brokers"),
            ("image", "On Kubernetes: the image of Kafka 4"),
            ("reach", "How to become root on a machine"),
        ],
    ),
    (
        "check",
        &[
            ("zookeeper", "The cluster to check, if you have not run `init`"),
            ("explain", "Explain a finding, such as BROKER_ABSENT"),
            ("accept", "Don't count this finding as a blocker"),
        ],
    ),
    (
        "migrate",
        &[
            ("trial", "Only take over for a minute, and restart no broker"),
            ("brokers", "Restart only these brokers"),
            ("until", "Stop after this stage, such as takeover or brokers"),
            ("dry-run", "Check the next stage, and change nothing"),
            ("yes", "Don't ask, and don't stop after the first broker"),
            ACCEPT,
        ],
    ),
    (
        "status",
        &[("follow", "Show it again whenever it changes"), ("details", "Show all that the active controller reports")],
    ),
    ("rollback", &[("dry-run", "Print the plan, and change nothing"), ("yes", "Don't ask for confirmation"), ACCEPT]),
];

/// The sentence that says where the documents are.
pub(super) const DOCUMENTS: &str = "Pages such as docs/tutorial.md are in /usr/share/doc/zk2kraft, in share/doc of the archive, and in the repository.";

/// The words that name each verb, and its example, in order.
pub(super) fn examples() -> impl Iterator<Item = (Vec<&'static str>, String)> {
    let with_words = |example: &'static str| {
        let count = if VERB_GROUPS.iter().any(|group| example.starts_with(group)) { 2 } else { 1 };
        (example.split(' ').take(count).collect(), format!("zk2kraft {example}"))
    };
    EXAMPLES.iter().copied().map(with_words)
}

fn with_example(command: Command, words: &[&str], example: &str) -> Command {
    let text = format!("Example:\n  {example}");
    match words {
        [name] => change_verb(command, name, |verb| shorten_help(verb, &text)),
        [group, name] => {
            change_verb(command, group, |group| change_verb(group, name, |verb| verb.after_help(text.clone())))
        }
        _ => command,
    }
}

/// Applies `change` to the verb `name`. Unlike `Command::mut_subcommand`, this keeps the order of the verbs.
fn change_verb(command: Command, name: &str, change: impl Fn(Command) -> Command) -> Command {
    command.mut_subcommands(|verb| if verb.get_name() == name { change(verb) } else { verb })
}

/// Ends the help with `example`. If the verb has everyday flags, the others move to `--help-all`.
fn shorten_help(verb: Command, example: &str) -> Command {
    let Some((_, everyday)) = EVERYDAY_FLAGS.iter().find(|(name, _)| *name == verb.get_name()) else {
        return verb.after_help(example.to_owned());
    };

    let shorten = |flag: Arg| match everyday.iter().enumerate().find(|(_, (name, _))| flag.get_long() == Some(name)) {
        Some((place, (_, brief))) => {
            let whole = flag.get_help().cloned().unwrap_or_default();
            flag.long_help(whole).help(*brief).display_order(place)
        }
        None => flag.hide_short_help(true).display_order(everyday.len()),
    };

    verb.mut_args(shorten)
        .disable_help_flag(true)
        .arg(Arg::new("help").short('h').long("help").action(ArgAction::HelpShort).hide(true))
        .arg(Arg::new("help-all").long("help-all").action(ArgAction::HelpLong).hide(true))
        .after_help(format!("{example}\n\nThese are the everyday flags. --help-all explains every flag."))
        .after_long_help(example.to_owned())
}

/// Adds the examples, and the sentence that says where the documents are.
pub(super) fn with_examples(command: Command) -> Command {
    let template = format!("{{about}}\n\n{{usage-heading}} {{usage}}\n\n{{all-args}}{{after-help}}\n{DOCUMENTS}");
    let mut command = command.help_template(template).disable_help_subcommand(true);
    for (words, example) in examples() {
        command = with_example(command, &words, &example);
    }
    command
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ProgramVerb;
    use crate::documents::assert_command_line_parses;
    use crate::program::{all_verbs, command_line};

    #[test]
    fn the_help_of_the_five_commands_fits_on_a_screen_and_the_whole_help_has_every_flag() {
        let program = command_line::<ProgramVerb>("zk2kraft");
        for (verb, everyday) in EVERYDAY_FLAGS {
            let [short, whole] = ["--help", "--help-all"]
                .map(|flag| program.clone().try_get_matches_from(["zk2kraft", verb, flag]).unwrap_err().to_string());
            assert!(short.lines().map(|line| line.len().div_ceil(100).max(1)).sum::<usize>() <= 24, "{short}");
            assert!(everyday.iter().all(|(_, brief)| short.contains(brief)), "{short}");
            for flag in
                program.find_subcommand(verb).unwrap().get_arguments().filter(|argument| !argument.is_hide_set())
            {
                assert!(whole.contains(&format!("--{}", flag.get_long().unwrap())), "{whole}");
            }
        }
    }

    #[test]
    fn nine_verbs_are_shown_and_every_verb_has_an_example_that_can_be_typed() {
        let command = command_line::<ProgramVerb>("zk2kraft");
        assert_eq!(command.get_subcommands().filter(|verb| !verb.is_hide_set()).count(), 9);
        let verbs: Vec<_> = all_verbs(&command).map(|(words, _)| words).collect();
        assert_eq!(examples().map(|(words, _)| words).collect::<Vec<_>>(), verbs);
        for (_, example) in examples() {
            assert_command_line_parses(&example);
        }
    }
}
