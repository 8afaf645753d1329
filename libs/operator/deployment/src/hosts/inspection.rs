//! Turns what `inspect_machine`, `run_kafka_tool` and `try_ports` report into facts.

use std::collections::BTreeSet;
use std::time::SystemTime;

use checks::{MachineFacts, MachineFault};
use diagnostics::Failure;
use kafka_config::Properties;
use kafka_config::kraft_mode::{PluginClass, replace_secrets};
use metadata_core::foreign_text::ShellCommand;
use metadata_core::shell_command;

use crate::machine::{InstalledRelease, ScriptOutput, encode};
use crate::restart::parse_storage_tool_output;

/// The command that makes the Kafka release validate a configuration, as `$user`. The smoke test gets none of its secrets.
pub(crate) fn validate_config_command(config: &Properties) -> ShellCommand {
    shell_command!("run_kafka_tool kafka-storage.sh {} 'info --config'", encode(replace_secrets(config).text()))
}

/// The command that makes Java load each of these classes, as `$user`.
pub(crate) fn load_classes(classes: &BTreeSet<PluginClass>) -> ShellCommand {
    let load = |(number, class): (usize, &PluginClass)| {
        shell_command!("; load_class class-{} {} {}", number, class.class_path, class.name)
    };
    shell_command!(":{}", classes.iter().enumerate().map(load).collect::<ShellCommand>())
}

/// Why Java could not load a class, judging by its output; `None` if it could. A complaint about the `main` method
/// means success, because Java looks for that only once it has loaded the class.
fn find_load_error(java_output: &str) -> Option<String> {
    let last_line = java_output
        .lines()
        .rfind(|line| !line.starts_with("Picked up"))
        .unwrap_or("Java did not answer within a minute");
    if last_line == "loaded" || java_output.contains("Main method") {
        return None;
    }
    Some(last_line.trim().trim_start_matches("Caused by: ").to_owned())
}

pub(crate) fn try_ports(addresses: &[String]) -> ShellCommand {
    let arguments = addresses.iter().map(|address| shell_command!(" {}", address.replace(['[', ']'], "")));
    shell_command!("try_ports{}", arguments.collect::<ShellCommand>())
}

/// The least number of seconds by which a machine's clock is off, given that it was read between `began` and `ended`.
fn find_skew(clock: u64, began: SystemTime, ended: SystemTime) -> u64 {
    let began = began.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_secs();
    let ended = ended.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_secs();
    began.saturating_sub(clock).max(clock.saturating_sub(ended))
}

/// Adds the clock skew, the free disk space and memory, and the closed ports from the output of a script that started
/// at `began`.
pub(crate) fn add_conditions(facts: &mut MachineFacts, output: &ScriptOutput, began: SystemTime) {
    facts.clock_skew_seconds =
        output.text("clock").parse().ok().map(|clock| find_skew(clock, began, SystemTime::now()));
    // The fourth column of `df` is the available space.
    facts.free_mib = output
        .text("free-space")
        .split_whitespace()
        .nth(3)
        .and_then(|kib| kib.parse::<u64>().ok())
        .map(|kib| kib / 1024);
    facts.available_mib = output.text("available-mib").parse().ok();

    if output.has("closed-ports") {
        for address in output.text("closed-ports").lines() {
            facts.faults.push(MachineFault::ClosedPort(address.to_owned()));
        }
    } else {
        facts.faults.push(MachineFault::NotChecked("its connections, because it lacks bash or timeout".to_owned()));
    }
}

/// Adds the release, and what a script has reported of its tools and of these `classes`.
pub(crate) fn add_release(
    facts: &mut MachineFacts,
    release: &InstalledRelease,
    output: &ScriptOutput,
    classes: BTreeSet<PluginClass>,
) {
    facts.release.clone_from(&release.version);
    if release.version.is_none() {
        facts.faults.push(MachineFault::NoRelease);
        return;
    }
    if let Err(failure) = &release.java {
        facts.faults.push(describe_failure(failure));
        return;
    }
    if !output.has("kafka") {
        return;
    }

    match parse_storage_tool_output(&output.text("kafka")) {
        Ok(refusal) => facts.faults.extend(refusal.map(MachineFault::ConfigRefused)),
        Err(why) => {
            facts.faults.push(MachineFault::ReleaseDoesNotRun(why.to_string()));
            return;
        }
    }
    add_unloaded_classes(&mut facts.faults, output, classes);
}

/// Adds a fault for each of the classes in [`load_classes`] that Java has not loaded.
pub(crate) fn add_unloaded_classes(
    faults: &mut Vec<MachineFault>,
    output: &ScriptOutput,
    classes: BTreeSet<PluginClass>,
) {
    for (number, class) in classes.into_iter().enumerate() {
        let error = find_load_error(&output.text(&format!("class-{number}")));
        faults.extend(error.map(|why| MachineFault::MissingClass(class, why)));
    }
}

/// The fault of a machine that could not be inspected.
pub fn describe_failure(failure: &Failure) -> MachineFault {
    let steps: Vec<_> = failure.remedies().iter().map(|step| step.text.as_str()).collect();
    MachineFault::Unusable { cause: failure.to_string(), remedy: steps.join("; ") }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn only_a_class_that_java_has_loaded_counts_as_present() {
        let missing =
            "Error: Could not find or load main class a.B\nCaused by: java.lang.NoClassDefFoundError: kafka/Gone";
        for (said, expected) in [
            ("Picked up JAVA_TOOL_OPTIONS: -Da=b\nloaded", None),
            ("Picked up JAVA_TOOL_OPTIONS: -Da=b", Some("Java did not answer within a minute")),
            ("", Some("Java did not answer within a minute")),
            ("Error: Main method not found in class a.B, please define the main method as:\n   public static", None),
            (missing, Some("java.lang.NoClassDefFoundError: kafka/Gone")),
            ("timeout: failed to run command 'java'", Some("timeout: failed to run command 'java'")),
        ] {
            assert_eq!(find_load_error(said).as_deref(), expected, "{said}");
        }
    }

    #[test]
    fn a_slow_login_is_not_taken_for_a_wrong_clock() {
        let at = |seconds| SystemTime::UNIX_EPOCH + Duration::from_secs(seconds);
        assert_eq!([100, 150, 40, 200].map(|clock| find_skew(clock, at(100), at(160))), [0, 0, 60, 40]);
    }
}
