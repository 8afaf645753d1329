//! A program of verbs: reads the command line, runs the verb, reports how it ended.

use std::pin::Pin;
use std::process::ExitCode;
use std::time::Duration;

use clap::error::ErrorKind;
use clap::{ArgMatches, Args, Command, FromArgMatches, Subcommand};
use control_protocol::ProgramBuild;
use diagnostics::{ExitStatus, Failure};
use terminal::wording::FailureText as _;
use terminal::{LogFormat, Shell, VerbResult, start_logging};

const VERSION: &str = env!("ZK2KRAFT_VERSION");

/// The verbs of a program.
pub trait VerbSet: Subcommand {
    /// The program's description in `--help`, in a sentence.
    const ABOUT: &str;

    /// Adds to the help that is derived from the verbs.
    fn with_help(command: Command) -> Command {
        command
    }

    /// Runs the verb.
    fn run(self, shell: &Shell) -> VerbResult;
}

/// The verbs that only hold other verbs.
pub(crate) const VERB_GROUPS: [&str; 2] = ["tool", "controller"];

/// Every verb that does something, with the words that name it, for example `tool backup`.
pub fn all_verbs(program: &Command) -> impl Iterator<Item = (Vec<&str>, &Command)> {
    let mut verbs = Vec::new();
    for verb in program.get_subcommands() {
        if VERB_GROUPS.contains(&verb.get_name()) {
            verbs.extend(verb.get_subcommands().map(|inner| (vec![verb.get_name(), inner.get_name()], inner)));
        } else {
            verbs.push((vec![verb.get_name()], verb));
        }
    }
    verbs.into_iter()
}

/// The flags that every verb has.
#[derive(Args)]
#[command(next_display_order = 100)]
struct GlobalFlags {
    /// Print one JSON object on stdout, and the rest on stderr
    #[arg(long, global = true)]
    json: bool,

    /// Log more; RUST_LOG selects exactly what
    #[arg(long, short, global = true)]
    verbose: bool,

    /// The format of stderr: text or json
    #[arg(long, global = true, value_name = "FORMAT", default_value = "text", hide_possible_values = true)]
    log_format: LogFormat,
}

/// The whole command line of the program `name`.
pub fn command_line<V: VerbSet>(name: &'static str) -> Command {
    // The description is set after the flags are added, because their doc comment would otherwise replace it.
    GlobalFlags::augment_args(V::with_help(V::augment_subcommands(Command::new(name))))
        .bin_name(name)
        .about(V::ABOUT)
        .version(VERSION)
        .after_help(
            "Exit codes: 0 done, 1 failed, 2 wrong usage, 3 blocked, 4 divergence found, 5 damaged data or a broken invariant, 6 the operator has steps to do.",
        )
        .subcommand_required(true)
        .arg_required_else_help(true)
}

/// The main function of the program `name`: runs the verb on the command line.
pub fn run<V: VerbSet>(name: &'static str) -> ExitCode {
    if let Ok(build) = VERSION.parse::<ProgramBuild>() {
        build.declare_own();
    }
    let command = command_line::<V>(name);
    let parsed = command.clone().try_get_matches().and_then(|matches| read_matches::<V>(&matches));
    let (verb, verb_name, flags) = match parsed {
        Ok(parsed) => parsed,
        Err(error) => return report_parse_error(&error, &command).into(),
    };

    start_logging(flags.verbose, flags.log_format);
    let shell = Shell::new(&verb_name, flags.json);
    let result = verb.run(&shell);
    shell.finish(result).into()
}

/// Returns the verb, its name without its group, and the global flags.
fn read_matches<V: VerbSet>(matches: &ArgMatches) -> Result<(V, String, GlobalFlags), clap::Error> {
    let parent = match matches.subcommand() {
        Some((name, group)) if VERB_GROUPS.contains(&name) => group,
        _ => matches,
    };
    let verb_name = parent.subcommand_name().unwrap_or_default().to_owned();
    Ok((V::from_arg_matches(matches)?, verb_name, GlobalFlags::from_arg_matches(matches)?))
}

/// Prints clap's message. Everything except help and version is wrong usage, for which `--json` prints its object, too.
fn report_parse_error(error: &clap::Error, command: &Command) -> ExitStatus {
    // A failure to print is ignored, because the pipe may be closed.
    drop(error.print());
    if matches!(error.kind(), ErrorKind::DisplayHelp | ErrorKind::DisplayVersion) {
        return ExitStatus::Done;
    }
    if std::env::args_os().any(|argument| argument == "--json") {
        let message = error.to_string();
        let first_line = message.lines().next().unwrap_or_default();
        let what = first_line.strip_prefix("error: ").unwrap_or(first_line);
        let failure = Failure::usage(what).next("run the verb with --help");

        // Only a known verb is repeated, because any other word may be a misplaced secret.
        let typed = std::env::args_os().filter_map(|argument| argument.into_string().ok());
        Shell::new(find_verb_in_arguments(command, typed), true).print_object(false, failure.to_object());
    }
    ExitStatus::Usage
}

/// The first argument that is a verb, or an empty string.
fn find_verb_in_arguments(command: &Command, arguments: impl Iterator<Item = String>) -> String {
    let is_verb = |argument: &String| all_verbs(command).any(|(_, verb)| verb.get_name() == argument);
    arguments.skip(1).find(is_verb).unwrap_or_default()
}

/// Runs an async verb.
///
/// # Errors
/// The verb's own, or there is no thread to run it on.
pub fn on_tokio(verb: impl Future<Output = VerbResult>) -> VerbResult {
    run_on_tokio(Box::pin(verb))
}

/// Not generic, so that the runtime's code is compiled once and not for each verb.
fn run_on_tokio(verb: Pin<Box<dyn Future<Output = VerbResult> + '_>>) -> VerbResult {
    let runtime = tokio::runtime::Runtime::new()
        .map_err(|error| Failure::failed("can't start the async runtime").because(&error))?;
    let result = runtime.block_on(verb);
    // This drops the tasks, with the servers that they may hold. One that blocks must not keep the process alive.
    runtime.shutdown_timeout(Duration::from_secs(1));
    result
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ProgramVerb;

    #[test]
    fn the_command_line_is_consistent_and_says_what_the_program_does() {
        let command = command_line::<ProgramVerb>("zk2kraft");
        assert_eq!(command.get_about().map(ToString::to_string).as_deref(), Some(ProgramVerb::ABOUT));
        command.debug_assert();
    }

    #[test]
    fn the_verb_of_a_wrong_line_is_told_if_there_is_one() {
        let command = command_line::<ProgramVerb>("zk2kraft");
        for (line, verb) in
            [("zk2kraft --json status --no 7", "status"), ("status --json statos", ""), ("zk2kraft", "")]
        {
            assert_eq!(find_verb_in_arguments(&command, line.split(' ').map(str::to_owned)), verb, "{line}");
        }
    }
}
