//! Turns what `inspect_machine`, `run_kafka_tool` and `try_ports` report into facts.

use std::time::SystemTime;

use checks::{MachineFacts, MachineFault};
use controller::failure::Failure;
use kafka_config::Properties;
use metadata_core::foreign_text::ShellCommand;
use metadata_core::shell_command;

use crate::machine::{ScriptOutput, encode};
use crate::restart::judge_storage_tool;
use crate::wording::FailureText as _;

/// Has the release read a configuration, as this user.
pub(super) fn ask_kafka(user: &ShellCommand, config: &Properties) -> ShellCommand {
    shell_command!("run_kafka_tool {} kafka-storage.sh {} 'info --config'", user, encode(config.text()))
}

pub(super) fn try_ports(addresses: &[String]) -> ShellCommand {
    let arguments = addresses.iter().map(|address| shell_command!(" {}", address.replace(['[', ']'], "")));
    shell_command!("try_ports{}", arguments.collect::<ShellCommand>())
}

/// The version in a name such as `kafka-clients-4.4.0.jar`.
pub(super) fn read_release(output: &ScriptOutput) -> Option<String> {
    let version =
        |name: &str| Some(name.strip_prefix("kafka-clients-")?.strip_suffix(".jar")?.split('-').next()?.to_owned());
    output.text("clients-jar").lines().find_map(version)
}

/// How many seconds a clock is off at least, if it was read between these two moments.
fn find_skew(clock: u64, began: SystemTime, ended: SystemTime) -> u64 {
    let [began, ended] =
        [began, ended].map(|it| it.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_secs());
    began.saturating_sub(clock).max(clock.saturating_sub(ended))
}

/// Adds what a script that began at this time has reported.
pub(super) fn add_report(facts: &mut MachineFacts, output: &ScriptOutput, began: SystemTime) {
    facts.clock_skew_seconds = output.text("clock").parse().ok().map(|it| find_skew(it, began, SystemTime::now()));
    facts.free_mib =
        output.text("free-space").split_whitespace().nth(3).and_then(|kib| kib.parse::<u64>().ok()).map(|it| it / 1024);
    facts.release = read_release(output);
    match output.has("closed-ports") {
        true => {
            facts.faults.extend(output.text("closed-ports").lines().map(|it| MachineFault::ClosedPort(it.to_owned())))
        }
        false => {
            facts.faults.push(MachineFault::NotChecked("its connections, because it lacks bash or timeout".to_owned()))
        }
    }
    if facts.release.is_none() {
        return facts.faults.push(MachineFault::NoRelease);
    }
    if output.has("kafka") {
        facts.faults.extend(match judge_storage_tool(&output.text("kafka")) {
            Ok(refusal) => refusal.map(MachineFault::ConfigRefused),
            Err(why) => Some(MachineFault::ReleaseDoesNotRun(why)),
        });
    }
}

/// The fault of a machine that could not be looked at.
pub(crate) fn describe_failure(failure: &Failure) -> MachineFault {
    MachineFault::Unusable { cause: failure.to_string(), remedy: failure.steps().join("; ") }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_slow_login_is_not_taken_for_a_wrong_clock() {
        let at = |seconds| SystemTime::UNIX_EPOCH + Duration::from_secs(seconds);
        assert_eq!([100, 150, 40, 200].map(|clock| find_skew(clock, at(100), at(160))), [0, 0, 60, 40]);
    }
}
