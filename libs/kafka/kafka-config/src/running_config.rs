//! Whether a running broker was started with its configuration file, or with something else: for example with
//! `--override` on its command line, or with an older version of the file.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use crate::BrokerConfig;
use crate::definitions::ConfigDefs;
use crate::providers::has_reference;

/// A setting that differs between a running broker and its file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RunningDifference {
    /// The setting's name.
    pub name: String,
    /// The value with which the broker was started; `None` if it was started without the setting.
    pub running: Option<String>,
    /// The value in the file; `None` if the file lacks the setting.
    pub file: Option<String>,
}

impl fmt::Display for RunningDifference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { name, running, file } = self;
        match (running, file) {
            (Some(running), Some(file)) => write!(f, "{name}: the broker runs with {running:?}, the file has {file:?}"),
            (Some(running), None) => write!(f, "{name}: the broker runs with {running:?}, the file does not have it"),
            (None, file) => {
                let file = file.as_deref().unwrap_or_default();
                write!(f, "{name}: the broker runs without it, the file has {file:?}")
            }
        }
    }
}

/// The settings that differ, by name. `running` has those with which the broker was started; `None` stands for a value
/// that the broker keeps secret. Values that can't be compared are left out: secrets, settings that Kafka does not know,
/// and references to the broker's environment.
pub fn differences(file: &BrokerConfig, running: &BTreeMap<String, Option<String>>) -> Vec<RunningDifference> {
    let names: BTreeSet<&str> = file.all().map(|(name, _)| name).chain(running.keys().map(String::as_str)).collect();
    names.into_iter().filter_map(|name| find_difference(name, file, running)).collect()
}

/// The text that is shown in place of a value that the broker does not reveal.
const HIDDEN: &str = "[hidden]";

/// These are not compared: Kafka fills in either one from the other, and the broker was addressed by its id anyway.
const IDS: [&str; 2] = ["broker.id", "node.id"];

fn find_difference(
    name: &str,
    file: &BrokerConfig,
    running: &BTreeMap<String, Option<String>>,
) -> Option<RunningDifference> {
    if IDS.contains(&name) {
        return None;
    }

    let file_value = file.properties.get(name);
    let difference = |running: Option<&str>| {
        Some(RunningDifference {
            name: name.to_owned(),
            running: running.map(str::to_owned),
            file: file_value.map(str::to_owned),
        })
    };

    // The file lacks the setting. An empty value at the broker counts as the same.
    let Some(in_file) = file_value else {
        let in_broker = running.get(name)?.as_deref().unwrap_or(HIDDEN);
        return if in_broker.trim().is_empty() { None } else { difference(Some(in_broker)) };
    };

    // Kafka hides the values of secrets, and of settings that it does not know.
    let defs = ConfigDefs::broker();
    if defs.resolve_name(name).is_none() || crate::is_secret(name) || has_reference(in_file) {
        return None;
    }

    // The broker was started without the setting. An empty value in the file counts as the same.
    let Some(reported) = running.get(name) else {
        return if in_file.trim().is_empty() { None } else { difference(None) };
    };

    // Both have the setting. It can be compared unless the broker hides its value.
    let in_broker = reported.as_deref()?;
    if defs.are_values_equivalent(name, in_file, in_broker) { None } else { difference(Some(in_broker)) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_that_the_broker_was_not_started_with_is_noticed() {
        let running = |list: &[(&str, Option<&str>)]| -> BTreeMap<String, Option<String>> {
            list.iter().map(|(name, value)| ((*name).to_owned(), value.map(str::to_owned))).collect()
        };
        type Row<'a> = (&'a str, &'a str, &'a [(&'a str, Option<&'a str>)], &'a [&'a str]);
        let rows: &[Row<'_>] = &[
            (
                "the same",
                "log.dirs=/a, /b\nnum.io.threads= 8\n",
                &[("log.dirs", Some("/a,/b")), ("num.io.threads", Some("8"))],
                &[],
            ),
            ("--override", "num.io.threads=8\n", &[("num.io.threads", Some("9"))], &["num.io.threads"]),
            ("--override alone", "", &[("listeners", Some("A://:1"))], &["listeners"]),
            ("a new disk", "log.dirs=/a,/b\n", &[("log.dirs", Some("/a"))], &["log.dirs"]),
            ("a line that was added since", "num.io.threads=8\n", &[], &["num.io.threads"]),
            ("the id", "broker.id=3\n", &[("broker.id", Some("3")), ("node.id", Some("3"))], &[]),
            ("booleans", "auto.create.topics.enable=FALSE\n", &[("auto.create.topics.enable", Some("false"))], &[]),
            ("a password", "ssl.key.password=a\n", &[("ssl.key.password", None)], &[]),
            ("a password on the command line alone", "", &[("ssl.key.password", None)], &["ssl.key.password"]),
            ("a plug-in's setting", "my.plugin=a\n", &[("my.plugin", None)], &[]),
            (
                "a reference that only the broker can follow",
                "broker.rack=${env:RACK}\n",
                &[("broker.rack", Some("r"))],
                &[],
            ),
        ];
        for (what, file, started_with, expected) in rows {
            let file = BrokerConfig::parse(file).unwrap();
            let found = differences(&file, &running(started_with));
            assert_eq!(found.iter().map(|setting| setting.name.as_str()).collect::<Vec<_>>(), *expected, "{what}");
        }
    }
}
