//! `kafka-env.sh`, the variables that a shell reads just before Kafka's start script.
//!
//! A drop-in can't hold them. Every user can read its values, they would overrule whatever is set in the unit later,
//! and they would lose against an `EnvironmentFile`.

use std::collections::BTreeMap;

use crate::java_options::translate_option;
use crate::script_variables::{OPTION_VARIABLES, OTHER};
use crate::{JavaProcess, LaunchTarget, ProcessContext, file_name, quote};

const OLD_RELEASE: &str = "# The old release was in ";

/// It leaves a space for each option that it takes out, because an empty variable would get the script's default.
const WITHOUT_FUNCTION: &str = r#"# Prints the options in $1 that are not in $2.
without() (set -f; for option in $1; do case " $2 " in *" $option "*) option= ;; esac; printf '%s ' "$option"; done)"#;

fn render_removal<'a>(name: &str, options: impl Iterator<Item = &'a str>) -> Option<String> {
    let options = Some(Vec::from_iter(options).join(" ")).filter(|it| !it.is_empty())?;
    Some(format!("export {name}=\"$(without \"${name}\" {})\"", quote(&options)))
}

/// `KAFKA_OPTS` is changed option by option, so that a later one in the service does not cost the broker its JAAS file
/// or its exporter.
fn render_other_options(given: &str, wanted: &str) -> Vec<String> {
    let wanted: Vec<_> = wanted.split_whitespace().collect();
    let is_kept =
        |option: &&str| match option.split_inclusive('=').next().filter(|it| it.starts_with("-D") && it.ends_with('='))
        {
            Some(property) => wanted.iter().rfind(|it| it.starts_with(property)) == Some(option),
            None => wanted.contains(option),
        };
    let mut added = wanted.clone();
    for option in given.split_whitespace() {
        if let Some(at) = added.iter().position(|it| *it == option) {
            added.remove(at);
        }
    }
    let (agents, others): (Vec<_>, Vec<_>) = added.into_iter().partition(|it| it.starts_with("-javaagent:"));
    let prepend = |options: &str| format!("export {OTHER}={}\" ${OTHER}\"", quote(options));
    let mut lines = Vec::from_iter(render_removal(OTHER, given.split_whitespace().filter(|it| !is_kept(it))));
    // Java ends if an agent is loaded twice, and the operator may move it into the service.
    for agent in agents.into_iter().rev() {
        let jar = quote(file_name(agent.split('=').next().unwrap_or(agent)));
        lines.push(format!("case ${OTHER} in */{jar}*) ;; *) {} ;; esac", prepend(agent)));
    }
    lines.extend((!others.is_empty()).then(|| prepend(&others.join(" "))));
    lines
}

/// The lines that give a variable its `wanted` value for as long as the service supplies the `given` one. A later
/// value counts, except for what the new release is known not to start with.
fn render_default(name: &str, given: &str, wanted: &str, target: &LaunchTarget<'_>) -> Vec<String> {
    let export = format!("export {name}={}", quote(wanted));
    let mut lines = match given {
        _ if name == OTHER => return render_other_options(given, wanted),
        "" => vec![format!("[ -n \"${name}\" ] || {export}")],
        _ => vec![format!("[ \"${name}\" != {} ] || {export}", quote(given))],
    };
    if name == "JAVA_HOME" && target.java.version >= 17 && !given.is_empty() {
        lines.push("# A Java before 17 is too old for the new release.".to_owned());
        lines.push(format!(
            "case $(\"$JAVA_HOME/bin/java\" -fullversion 2>&1) in *'version \"'1[.0-6]*) {export} ;; esac"
        ));
    } else if OPTION_VARIABLES.contains(&name) {
        let is_gone = |it: &&str| target.drops(it) || translate_option(it, target.java.version, false).is_none();
        lines.extend(render_removal(name, given.split_whitespace().filter(is_gone)));
    }
    lines
}

/// The lines for the variables that need one, by name. Without a service it is not known what is `supplied`.
pub(crate) fn render_variables<'a>(
    variables: &'a BTreeMap<String, String>,
    process: &JavaProcess,
    supplied: Option<&ProcessContext>,
    target: &LaunchTarget<'_>,
) -> Vec<(&'a str, String)> {
    let render = |name: &str, wanted: &str| match supplied.map(|it| it.variable(name)) {
        Some(given) => (given != wanted).then(|| render_default(name, given, wanted, target).join("\n")),
        None if wanted.is_empty() => process.context.environment.contains_key(name).then(|| format!("unset {name}")),
        None => Some(format!("export {name}={}", quote(wanted))),
    };
    variables.iter().filter_map(|(name, wanted)| Some((name.as_str(), render(name, wanted)?))).collect()
}

/// The whole file.
pub(crate) fn render_environment(
    variables: &[(&str, String)],
    process: &JavaProcess,
    supplied: Option<&ProcessContext>,
) -> String {
    let mut lines =
        vec!["# Variables for Kafka's start script, as the broker had them before its migration to KRaft.".to_owned()];
    lines.extend(supplied.map(|_| "# A variable that you set or change in its service takes precedence.".to_owned()));
    let releases = process.release_folder().into_iter().chain(process.release_link());
    lines.extend(releases.map(|it| format!("{OLD_RELEASE}{it}")));
    lines.extend(variables.iter().any(|(_, it)| it.contains("$(without ")).then(|| WITHOUT_FUNCTION.to_owned()));
    lines.extend(variables.iter().map(|(_, line)| line.clone()));
    let ProcessContext { directory, umask, .. } = &process.context;
    if supplied.is_none_or(|it| it.directory != *directory) {
        lines.push(format!("cd {} 2>/dev/null || cd /", quote(directory)));
    }
    lines.extend(
        umask.iter().filter(|_| supplied.is_none_or(|it| it.umask != *umask)).map(|it| format!("umask {}", quote(it))),
    );
    lines.join("\n") + "\n"
}

/// The folder of the old release, and the link to it if there was one, from the text of a file of variables.
pub fn find_old_release(environment: &str) -> Vec<&str> {
    environment.lines().filter_map(|it| it.strip_prefix(OLD_RELEASE)).collect()
}

/// The paths within these folders that a text names outside its comments.
pub fn list_mentions(text: &str, folders: &[&str]) -> Vec<String> {
    let lines = text.lines().filter(|it| !it.trim_start().starts_with('#'));
    let words = lines
        .flat_map(|it| it.split(|it: char| it.is_whitespace() || "=:,;'\"\\<>".contains(it)))
        .map(|it| it.trim_start_matches(['-', '+']));
    let is_within = |path: &&str| folders.iter().any(|it| std::path::Path::new(path).starts_with(it));
    words.filter(is_within).map(str::to_owned).collect()
}
