//! The new launch of a broker.

use metadata_core::shell_command;

use crate::drop_in::{derive_drop_in, derive_privileges};
use crate::environment::{render_environment, render_variables};
use crate::java_options::is_removed;
use crate::script_variables::{derive_variables, find_own_logging_file, is_for_script, list_overruled};
use crate::unit::name_program;
use crate::{BrokerService, LaunchConcern, LaunchFinding, LaunchTarget, render_lines};
use crate::{JavaProcess, ProcessContext, UnitLine, redact_option, render_unit};

/// The files with which a broker starts another release, and runs as before.
#[derive(Clone)]
pub struct LaunchPlan {
    /// The text of its file of variables, which only its user may read.
    pub environment: String,
    /// The names of the variables that this file sets.
    pub variable_names: Vec<String>,
    /// The class path entries that the broker needs in addition to the new release, separated by colons.
    pub class_path: String,
    /// The file for Log4j 1 that it keeps, if any.
    pub logging_file: Option<String>,
    /// The text of the drop-in for the broker's service, or of a start script if it has no service.
    pub starter: String,
    /// The lines of a service with the same user, variables, limits and sandbox; empty without a service.
    pub sandbox: Vec<UnitLine>,
    /// What the operator has to know or do.
    pub findings: Vec<LaunchFinding>,
}

impl LaunchPlan {
    /// Derives how `target` is started in place of `process`. Where the process and its `service` disagree, the process
    /// wins.
    pub fn derive(process: &JavaProcess, service: Option<&BrokerService>, target: &LaunchTarget<'_>) -> Self {
        let supplied = service.map(|service| &service.supplied);
        let mut variables = derive_variables(process, supplied.unwrap_or(&ProcessContext::default()), target);
        let mut overruled = supplied.map(|supplied| list_overruled(process, supplied)).unwrap_or_default();
        // If the service calls Kafka's script directly, no wrapper can have changed these variables. So the service was
        // edited and is waiting for a restart, for example with a new password, and its value must win.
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

    /// The lines of [`Self::starter`] for display: without comments, and without the arguments of repeated commands.
    pub fn describe_starter(&self) -> Vec<String> {
        let redact = |line: &str| match split_repeated_command(line) {
            Some((key, command)) => format!("{key}={} ...", name_program(command)),
            None => line.to_owned(),
        };
        self.starter.lines().filter(|line| !line.starts_with('#') && *line != "[Service]").map(redact).collect()
    }
}

/// If this line of a drop-in repeats one of the service's hooks, returns its key and its command.
fn split_repeated_command(line: &str) -> Option<(&str, &str)> {
    line.split_once('=').filter(|(key, value)| key.starts_with("Exec") && *key != "ExecStart" && !value.is_empty())
}

/// The start script for a broker without a service. It switches to the broker's user first, because the file of
/// variables belongs to that user, and so root must not source it.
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
    let name_options = |is_selected: &dyn Fn(&str) -> bool| {
        let selected = process.options().into_iter().filter(|option| is_selected(option) && !target.drops(option));
        Vec::from_iter(selected.map(redact_option)).join(", ")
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
