//! The new launch of a broker.

use std::collections::BTreeMap;

use metadata_core::shell_command;

use crate::drop_in::{derive_drop_in, derive_privileges};
use crate::environment::{render_environment, render_variables};
use crate::java_options::is_removed;
use crate::render_lines;
use crate::script_variables::{derive_variables, find_own_logging_file, is_for_script, list_overruled};
use crate::unit::name_program;
use crate::{JavaProcess, ProcessContext, ServiceUnit, UnitLine, redact_option, render_unit};

/// What systemd says of a broker's service.
#[derive(Clone, Default)]
pub struct BrokerService {
    /// Its text.
    pub unit: ServiceUnit,
    /// What a process inherits from it.
    pub supplied: ProcessContext,
    /// The texts of those of [`ServiceUnit::list_programs`] that are scripts, by path.
    pub scripts: BTreeMap<String, String>,
    /// How long it lets a stop take, if that is less than a minute.
    pub stop_timeout_seconds: Option<u64>,
    /// Whether another server of Kafka runs on its machine.
    pub has_neighbours: bool,
}

/// An installed Java.
#[derive(Debug, Clone, Default)]
pub struct JavaRuntime {
    /// The folder with `bin/java`.
    pub home: String,
    /// Its major version, such as 8 or 17.
    pub version: u32,
    /// Whether the broker runs with it now.
    pub is_the_brokers: bool,
}

/// What a broker is to run. Every path is absolute, and needs no quoting.
#[derive(Clone, Default)]
pub struct LaunchTarget<'a> {
    /// The folder of the release.
    pub release: &'a str,
    /// The names of its jars.
    pub jars: &'a [String],
    /// Its Java.
    pub java: JavaRuntime,
    /// The broker's file from then on.
    pub config: &'a str,
    /// The one that it has now.
    pub old_config: &'a str,
    /// Where [`LaunchPlan::environment`] will be.
    pub environment_file: &'a str,
    /// Options for Java that it gets beside its own.
    pub added_options: &'a [String],
    /// The beginnings of options that it loses.
    pub dropped_options: &'a [String],
}

impl LaunchTarget<'_> {
    pub(crate) fn start_script(&self) -> String {
        format!("{}/bin/kafka-server-start.sh", self.release)
    }

    pub(crate) fn drops(&self, option: &str) -> bool {
        crate::java_options::is_dropped(option, self.dropped_options)
    }
}

/// How much a [`LaunchFinding`] matters.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LaunchConcern {
    /// The launch would not work.
    Obstacle,
    /// It might fail later, and only the operator can know.
    Doubt,
    /// It works, and the operator should know what differs.
    Change,
}

impl LaunchConcern {
    pub(crate) fn about(self, cause: impl Into<String>, remedy: &str) -> LaunchFinding {
        LaunchFinding { concern: self, cause: cause.into(), remedy: remedy.to_owned() }
    }
}

/// Something about a launch that is not known to be harmless. It contains no secret.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LaunchFinding {
    /// How much it matters.
    pub concern: LaunchConcern,
    /// What was found. "It" is the broker.
    pub cause: String,
    /// What to do.
    pub remedy: String,
}

/// The files with which a broker starts another release, and runs as before.
#[derive(Clone)]
pub struct LaunchPlan {
    /// The text of its file of variables, which only its user may read.
    pub environment: String,
    /// The names of the variables that this sets.
    pub variable_names: Vec<String>,
    /// What it needs on its class path beside the new release, with colons.
    pub class_path: String,
    /// The file for Log4j 1 that it keeps, if any.
    pub logging_file: Option<String>,
    /// The text of the drop-in for its service. Without a service, that of a script which starts it.
    pub starter: String,
    /// The lines of a service with the same user, variables, limits and sandbox; empty without a service.
    pub sandbox: Vec<UnitLine>,
    /// What the operator has to know or do.
    pub findings: Vec<LaunchFinding>,
}

impl LaunchPlan {
    /// Derives the launch of `target` in the place of `process`. Where that and its `service` disagree, the process
    /// counts.
    pub fn derive(process: &JavaProcess, service: Option<&BrokerService>, target: &LaunchTarget<'_>) -> Self {
        let supplied = service.map(|service| &service.supplied);
        let mut variables = derive_variables(process, supplied.unwrap_or(&ProcessContext::default()), target);
        let mut overruled = supplied.map(|supplied| list_overruled(process, supplied)).unwrap_or_default();
        // Without a wrapper, such a variable can only be waiting for a restart, as a new password is.
        if service.is_some_and(|service| service.unit.find_start_script().is_some()) {
            for name in overruled.extract_if(.., |name| !is_for_script(name)) {
                variables.remove(name);
            }
        }

        let lines = render_variables(&variables, process, supplied, target);
        let mut findings = inspect_process(process, &overruled, target);
        let (starter, sandbox) = match service {
            Some(service) => {
                let comment =
                    UnitLine::comment("Starts Kafka from the folder in ExecStart. For an upgrade, change that folder.");
                let drop_in = render_unit(&[("Service", &derive_drop_in(process, service, target, &mut findings))]);
                let mut sandbox = service.unit.list_sandbox_lines();
                sandbox.extend(derive_privileges(&process.context, &service.supplied));
                (format!("{comment}\n{drop_in}"), sandbox)
            }
            None => (render_launcher(&process.context, target), Vec::new()),
        };

        Self {
            environment: render_environment(&lines, process, supplied),
            variable_names: lines.iter().map(|variable| variable.name.to_owned()).collect(),
            class_path: variables.get("CLASSPATH").cloned().unwrap_or_default(),
            logging_file: find_own_logging_file(process),
            starter,
            sandbox,
            findings,
        }
    }

    /// Whether [`Self::starter`] repeats a command of the service, whose arguments may have a password.
    pub fn repeats_command(&self) -> bool {
        self.starter.lines().any(|line| split_repeated_command(line).is_some())
    }

    /// The lines of [`Self::starter`] without comments and without those arguments.
    pub fn describe_starter(&self) -> Vec<String> {
        let redact = |line: &str| match split_repeated_command(line) {
            Some((key, command)) => format!("{key}={} ...", name_program(command)),
            None => line.to_owned(),
        };
        self.starter.lines().filter(|line| !line.starts_with('#') && *line != "[Service]").map(redact).collect()
    }
}

fn split_repeated_command(line: &str) -> Option<(&str, &str)> {
    line.split_once('=').filter(|(key, value)| key.starts_with("Exec") && *key != "ExecStart" && !value.is_empty())
}

/// The file of variables belongs to the broker's user, so root does not read it.
fn render_launcher(ProcessContext { user, limits, .. }: &ProcessContext, target: &LaunchTarget<'_>) -> String {
    let mut lines = vec![
        shell_command!("#!/bin/sh"),
        shell_command!("# Starts Kafka from the folder in the last line. For an upgrade, change that folder."),
    ];
    if let Some(limit) = limits.get("LimitNOFILE") {
        lines.push(shell_command!("ulimit -n {}", limit.to_string()));
    }
    lines.push(shell_command!("[ \"$(id -un)\" = {0} ] || exec /sbin/runuser -u {0} -- \"$0\" \"$@\"", user));
    lines.push(shell_command!(". {}", target.environment_file));
    lines.push(shell_command!("exec {} \"$@\" {}", target.start_script(), target.config));
    render_lines(&lines)
}

fn inspect_process(process: &JavaProcess, overruled: &[&str], target: &LaunchTarget<'_>) -> Vec<LaunchFinding> {
    use LaunchConcern::{Change, Obstacle};
    let version = target.java.version;
    let name_options = |is_meant: &dyn Fn(&str) -> bool| {
        let meant = process.options().into_iter().filter(|option| is_meant(option) && !target.drops(option));
        Vec::from_iter(meant.map(redact_option)).join(", ")
    };
    let mut findings = Vec::new();

    let options = name_options(&|option| option.contains(char::is_whitespace));
    if !options.is_empty() {
        findings.push(Obstacle.about(
            format!("Kafka's start script can't pass an option with a space in it: {options}"),
            "name it in brokers.drop_options of zk2kraft.toml, and a replacement in brokers.add_options",
        ));
    }

    let options = name_options(&|option| is_removed(option, version));
    if !options.is_empty() {
        findings.push(Change.about(
            format!("it loses options that Java {version} does not have: {options}"),
            "if these options select or tune the garbage collector, watch the first broker's GC pauses",
        ));
    }

    let names = overruled.join(", ");
    if !names.is_empty() {
        findings.push(Change.about(
            format!("its service sets {names}, but the running broker has other values, and those are kept"),
            "if an edit of the service is waiting for a restart, restart the broker first, or add those options to \
             brokers.add_options of zk2kraft.toml",
        ));
    }
    findings
}
