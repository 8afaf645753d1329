//! What will change on a broker's machine, as a diff without secrets. The broker's id and host are left out, so that
//! machines which are alike have the same text.

use kafka_config::Properties;
use kafka_config::definitions::is_sensitive;
use launch::{JavaProcess, redact_option};
use metadata_core::image::ConfigResourceType;

use super::BrokerLaunch;
use crate::hosts::BrokerHost;

/// The differences between a broker's old and new settings, as lines for the operator.
pub fn describe_settings_changes(old: &Properties, new: &Properties) -> Vec<String> {
    let mut lines = list_differing_settings('-', old, new);
    lines.extend(list_differing_settings('+', new, old));
    // Sort by key. The first four characters are the indentation and the sign.
    lines.sort_by_cached_key(|line| line[4..].split('=').next().map(str::to_owned));
    lines
}

/// A line that begins with `sign` for each of `settings` that is missing from `others`, or has a different value there.
fn list_differing_settings(sign: char, settings: &Properties, others: &Properties) -> Vec<String> {
    let mut lines = Vec::new();
    for (key, value) in settings.iter() {
        if others.get(key) == Some(value) {
            continue;
        }
        let shown = if key == "broker.id" || key == "node.id" {
            "ID"
        } else if is_sensitive(ConfigResourceType::Broker, key) {
            "..."
        } else {
            value
        };
        lines.push(format!("  {sign} {key}={shown}"));
    }
    lines
}

fn compare_command_lines(launch: &BrokerLaunch, tried: &JavaProcess) -> Vec<String> {
    let list = |process: &JavaProcess, release: &str| -> Vec<_> {
        let words = process.words.first().map(String::as_str).into_iter().chain(process.options());
        words.map(|word| launch.process.pin_to_release(word)).chain([format!("the jars of {release}")]).collect()
    };
    let old = list(&launch.process, launch.process.release_folder().unwrap_or("its release"));
    let new = list(tried, &launch.release);

    let mut lines = Vec::new();
    for removed in old.iter().filter(|word| !new.contains(word)) {
        lines.push(format!("  - {}", redact_option(removed)));
    }
    for added in new.iter().filter(|word| !old.contains(word)) {
        lines.push(format!("  + {}", redact_option(added)));
    }
    for kept in old.iter().filter(|word| new.contains(word)) {
        if kept.starts_with("-Xmx") || kept.starts_with("-javaagent") {
            lines.push(format!("    {}", redact_option(kept)));
        }
    }
    for jars in launch.plan.class_path.split_terminator(':') {
        lines.push(format!("    the jars {jars}"));
    }
    lines.push("    and the others as before".to_owned());
    lines
}

/// Describes the first restart, in ZooKeeper mode, for which the operator's file gets the `added` settings.
pub fn describe_first_restart(host: &BrokerHost<'_>, added: &Properties) -> Vec<String> {
    let path = host.file.brokers.config.replace("{id}", "ID");
    let mut lines = vec![format!("first a restart with migration settings, for which {path} gets")];
    lines.extend(describe_settings_changes(&Properties::new(), added));
    lines
}

/// Describes the switch to KRaft mode: the new files, and the new command line. `tried` is the command line of the
/// smoke test.
pub(crate) fn describe_changes(
    host: &BrokerHost<'_>,
    new: &Properties,
    launch: Option<&BrokerLaunch>,
    tried: Option<&JavaProcess>,
) -> Vec<String> {
    let brokers = &host.file.brokers;
    let id = host.id;
    let rest = if brokers.migration_mode { "" } else { ", which stays as it is" };
    let mut lines = vec![format!("new {}, from {}{rest}", brokers.kraft_config_of(id), brokers.config_of(id))];
    lines.extend(describe_settings_changes(host.config().written(), new));
    let overrides =
        Vec::from_iter(host.found.process.iter().flat_map(|process| &process.overrides).map(|(key, _)| key.as_str()));
    if !overrides.is_empty() {
        lines.push(format!("    and what --override has set: {}", overrides.join(", ")));
    }

    if let Some(launch) = launch {
        let names = launch.plan.variable_names.join(", ");
        let names = if names.is_empty() { "no variable" } else { &names };
        lines.push(format!("new {}, which sets {names}", launch.environment_file));
        lines.push(format!("new {}", host.locate_starter()));
        lines.extend(launch.plan.describe_starter().iter().map(|line| format!("  + {line}")));
        if let Some(tried) = tried {
            lines.push("its command line".to_owned());
            lines.extend(compare_command_lines(launch, tried));
        }
    }

    // Replace this broker's host and id with `HOST` and `ID`.
    let generalize = |line: &String| {
        let paths = [&brokers.directory, &brokers.config].into_iter().chain(&brokers.service);
        let line = line.replace(&format!("://{}:", host.host()), "://HOST:");
        paths.fold(line, |line, path| line.replace(&path.replace("{id}", &id.to_string()), &path.replace("{id}", "ID")))
    };
    lines.iter().map(generalize).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_changed_setting_is_shown_in_one_place_and_no_password_at_all() {
        let old = Properties::parse("broker.id=1\nnum.io.threads=1\nlog.dirs=/a\nplugin.token=a").unwrap();
        let new = Properties::parse("num.io.threads=2\nlog.dirs=/a\nlistener.name.c.plain.sasl.jaas.config=b").unwrap();
        assert_eq!(
            describe_settings_changes(&old, &new).concat(),
            "  - broker.id=ID  + listener.name.c.plain.sasl.jaas.config=...  - num.io.threads=1  + num.io.threads=2  - plugin.token=..."
        );
    }
}
