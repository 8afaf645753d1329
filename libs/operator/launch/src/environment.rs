//! `kafka-env.sh`, the variables that a shell reads just before Kafka's start script.
//!
//! They can't go into a drop-in, for three reasons: every user can read its values, they would override whatever is
//! later set in the unit, and an `EnvironmentFile` would override them.

use std::collections::BTreeMap;

use metadata_core::foreign_text::ShellCommand;
use metadata_core::shell_command;

use crate::java_options::translate_option;
use crate::script_variables::{OPTION_VARIABLES, OTHER};
use crate::shell_word::{ExactText, VariableName};
use crate::{JavaProcess, LaunchTarget, ProcessContext, file_name, render_lines};

const OLD_RELEASE: &str = "# The old release was in ";

/// The lines for one variable.
pub(crate) struct VariableLines<'a> {
    pub(crate) name: &'a str,
    lines: Vec<ShellCommand>,
}

/// Defines the shell function `without`. It leaves a space for each option that it removes, because Kafka's script
/// would replace an empty variable with its default.
fn define_without() -> [ShellCommand; 2] {
    [
        shell_command!("# Prints the options in $1 that are not in $2."),
        shell_command!(
            r#"without() (set -f; for option in $1; do case " $2 " in *" $option "*) option= ;; esac; printf '%s ' "$option"; done)"#
        ),
    ]
}

fn render_removal<'a>(name: VariableName<'_>, options: impl Iterator<Item = &'a str>) -> Option<ShellCommand> {
    let options = Vec::from_iter(options).join(" ");
    if options.is_empty() {
        return None;
    }
    Some(shell_command!("export {0}=\"$(without \"${0}\" {1})\"", name, ExactText(&options)))
}

fn prepend_options(options: &str) -> ShellCommand {
    shell_command!("export KAFKA_OPTS={}\" $KAFKA_OPTS\"", ExactText(options))
}

/// A line for a file of variables, with its line break, that gives Java one more option.
pub fn render_added_option(option: &str) -> String {
    format!("{}\n", prepend_options(option))
}

/// The lines for `KAFKA_OPTS`. They change it option by option, so that the broker keeps its JAAS file and its exporter
/// if the operator later sets the variable in the service.
fn render_other_options(name: VariableName<'_>, given: &str, wanted: &str) -> Vec<ShellCommand> {
    let wanted: Vec<_> = wanted.split_whitespace().collect();
    let is_kept = |option: &&str| {
        let beginning = option.split_inclusive('=').next().unwrap_or_default();
        let is_property = beginning.starts_with("-D") && beginning.ends_with('=');
        if is_property {
            wanted.iter().rfind(|other| other.starts_with(beginning)) == Some(option)
        } else {
            wanted.contains(option)
        }
    };

    // The wanted options that the service does not supply.
    let mut added = wanted.clone();
    for option in given.split_whitespace() {
        if let Some(at) = added.iter().position(|candidate| *candidate == option) {
            added.remove(at);
        }
    }
    let (agents, others): (Vec<_>, Vec<_>) = added.into_iter().partition(|option| option.starts_with("-javaagent:"));

    let mut lines = Vec::from_iter(render_removal(name, given.split_whitespace().filter(|option| !is_kept(option))));
    // Java exits if an agent is loaded twice. So each is added only if absent, in case the operator moves it into the
    // service.
    for agent in agents.into_iter().rev() {
        let jar = ExactText(file_name(agent.split('=').next().unwrap_or(agent)));
        lines.push(shell_command!("case $KAFKA_OPTS in */{}*) ;; *) {} ;; esac", jar, prepend_options(agent)));
    }
    if !others.is_empty() {
        lines.push(prepend_options(&others.join(" ")));
    }
    lines
}

/// The lines that set a variable to `wanted` as long as the service still supplies the value `given`. If the operator
/// changes the service later, that value wins, except for what the new release is known not to start with.
fn render_default(name: VariableName<'_>, given: &str, wanted: &str, target: &LaunchTarget<'_>) -> Vec<ShellCommand> {
    if name.as_str() == OTHER {
        return render_other_options(name, given, wanted);
    }

    let export = shell_command!("export {}={}", name, ExactText(wanted));
    let mut lines = match given {
        "" => vec![shell_command!("[ -n \"${}\" ] || {}", name, export)],
        _ => vec![shell_command!("[ \"${}\" != {} ] || {}", name, ExactText(given), export)],
    };

    if name.as_str() == "JAVA_HOME" && target.java.version >= 17 && !given.is_empty() {
        lines.push(shell_command!("# A Java before 17 is too old for the new release."));
        lines.push(shell_command!(
            "case $(\"$JAVA_HOME/bin/java\" -fullversion 2>&1) in *'version \"'1[.0-6]*) {} ;; esac",
            export
        ));
    } else if OPTION_VARIABLES.contains(&name.as_str()) {
        let is_gone =
            |option: &&str| target.drops(option) || translate_option(option, target.java.version, false).is_none();
        lines.extend(render_removal(name, given.split_whitespace().filter(is_gone)));
    }
    lines
}

/// The lines for each variable that must be set or changed. `supplied` is `None` if the broker has no service.
pub(crate) fn render_variables<'a>(
    variables: &'a BTreeMap<String, String>,
    process: &JavaProcess,
    supplied: Option<&ProcessContext>,
    target: &LaunchTarget<'_>,
) -> Vec<VariableLines<'a>> {
    let mut rendered = Vec::new();
    for (name, wanted) in variables {
        let Some(variable) = VariableName::parse(name) else { continue };
        let lines = match supplied.map(|supplied| supplied.variable(name)) {
            Some(given) if given == wanted => continue,
            Some(given) => render_default(variable, given, wanted, target),
            None if !wanted.is_empty() => vec![shell_command!("export {}={}", variable, ExactText(wanted))],
            None if process.context.environment.contains_key(name) => vec![shell_command!("unset {}", variable)],
            None => continue,
        };
        rendered.push(VariableLines { name, lines });
    }
    rendered
}

/// The whole file.
pub(crate) fn render_environment(
    variables: &[VariableLines<'_>],
    process: &JavaProcess,
    supplied: Option<&ProcessContext>,
) -> String {
    let mut lines = vec![shell_command!(
        "# Variables for Kafka's start script, as the broker had them before its migration to KRaft."
    )];
    if supplied.is_some() {
        lines.push(shell_command!("# A variable that you set or change in its service takes precedence."));
    }
    for folder in process.release_folder().into_iter().chain(process.release_link()) {
        lines.push(shell_command!("# The old release was in {}", folder));
    }

    let settings = Vec::from_iter(variables.iter().flat_map(|variable| variable.lines.clone()));
    if settings.iter().any(|line| line.contains("$(without ")) {
        lines.extend(define_without());
    }
    lines.extend(settings);

    let ProcessContext { directory, umask, .. } = &process.context;
    if supplied.is_none_or(|supplied| supplied.directory != *directory) {
        lines.push(shell_command!("cd {} 2>/dev/null || cd /", ExactText(directory)));
    }
    if let Some(mask) = umask
        && supplied.is_none_or(|supplied| supplied.umask != *umask)
    {
        lines.push(shell_command!("umask {}", mask));
    }
    render_lines(&lines)
}

/// The folder of the old release, and the link to it if there was one, from the text of a file of variables.
pub fn find_old_release(environment: &str) -> Vec<&str> {
    environment.lines().filter_map(|line| line.strip_prefix(OLD_RELEASE)).collect()
}

/// The absolute paths that a text names outside its comments.
pub fn list_paths(text: &str) -> Vec<&str> {
    let mut paths = Vec::new();
    for line in text.lines().filter(|line| !line.trim_start().starts_with('#')) {
        for word in line.split(|character: char| character.is_whitespace() || "=:,;'\"\\<>".contains(character)) {
            let word = word.trim_start_matches(['-', '+']);
            if word.starts_with('/') {
                paths.push(word);
            }
        }
    }
    paths
}
