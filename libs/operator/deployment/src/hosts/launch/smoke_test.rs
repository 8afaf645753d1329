//! The smoke test of a launch. Kafka's start script, Java, every option and every agent run as in a real start, but
//! Kafka only prints its version.

use launch::{JavaProcess, redact_output};
use metadata_core::foreign_text::ShellCommand;
use metadata_core::shell_command;

use crate::machine::{ScriptOutput, encode};

/// How many lines of a failure are shown. The first few are enough, because Java names the cause first.
const SHOWN_LINES_MAX: usize = 6;

/// The result of a smoke test.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum SmokeTestOutcome {
    /// Kafka has printed this version.
    Launched(String),
    /// An agent has tried to bind a port of the running server. The test can only replace ports on the command line.
    PortInUse,
    /// The output, without secrets.
    Failed(String),
}

/// The command that runs the script `variables` and then `start`, beside the `running` server. `start` must give
/// Kafka a file and `--version`, and the script must have called `begin_trial` before.
pub(super) fn try_launch(running: &JavaProcess, variables: &str, start: &ShellCommand) -> ShellCommand {
    let ports = Vec::from_iter(running.ports.iter().map(u16::to_string)).join(" ");
    let java = encode(include_str!("smoke_test_java.sh"));
    let variables = encode(variables);
    let start = encode(start.to_string());
    shell_command!("try_launch {} {} \"$(decode {})\" \"$(decode {})\"", java, ports, variables, start)
}

impl SmokeTestOutcome {
    pub(super) fn of(report: &ScriptOutput, running: &JavaProcess) -> Self {
        Self::parse(&report.text("output"), running)
    }

    fn parse(output: &str, running: &JavaProcess) -> Self {
        let is_version = |word: &&str| word.split('.').take(2).filter(|part| part.parse::<u8>().is_ok()).count() == 2;
        let version = output.lines().filter_map(|line| line.split(' ').next()).rfind(is_version);

        if let Some(version) = version
            && output.ends_with("launched")
        {
            Self::Launched(version.to_owned())
        } else if output.contains("already in use") {
            Self::PortInUse
        } else if output.is_empty() {
            Self::Failed("it printed nothing within 100 s".to_owned())
        } else {
            Self::Failed(Vec::from_iter(redact_output(output, running).lines().take(SHOWN_LINES_MAX)).join(" | "))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::SmokeTestOutcome::{Failed, Launched, PortInUse};
    use super::*;

    #[test]
    fn only_a_launch_that_has_reached_kafka_counts() {
        for (output, expected) in [
            ("I> agent\n2.8.2 (Commit:1)\nlaunched", Launched("2.8.2".to_owned())),
            ("launched", Failed("launched".to_owned())),
            ("Unrecognized VM option 'A'\n\tat b\nError", Failed("Unrecognized VM option 'A' | Error".to_owned())),
            ("java.net.BindException: Address already in use", PortInUse),
        ] {
            assert_eq!(SmokeTestOutcome::parse(output, &JavaProcess::default()), expected);
        }
    }
}
