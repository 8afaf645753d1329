//! Derives the file with which a broker returns to ZooKeeper mode. That is the operator's old file, plus every edit
//! that the operator has since made in the file for KRaft mode.
//!
//! An edit is a key whose value in the broker's file is no longer the one that we wrote.
//!
//! | the old file has | the edit is |
//! | --- | --- |
//! | the edited value | already in place |
//! | what we wrote, and the key is not only for KRaft mode | carried back |
//! | anything else | refused, because only the operator knows what it means on ZooKeeper |

use std::collections::BTreeSet;

use diagnostics::{AdvisedAct, Failure};
use kafka_config::Properties;

use crate::config_file::ConfigFile;
use crate::port::{BrokerState, UnusedFile};

/// The prefixes of keys that a broker in ZooKeeper mode rejects, or that have another meaning in that mode.
const ONLY_IN_KRAFT_MODE: [&str; 6] = [
    "process.roles",
    "node.id",
    "controller.quorum.",
    "controller.listener.names",
    "metadata.log.",
    "early.start.listeners",
];

/// The file that a broker gets in a rollback.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct ReturnedFile {
    pub(crate) file: ConfigFile,
    /// The keys of the edits that were carried into it. Values are never shown, because they may be passwords.
    pub(crate) carried: Vec<String>,
}

/// Derives a broker's file for a rollback, by the rules at the top of this module.
///
/// # Errors
/// Blocked: an edit can't be carried back, or the old file is not known.
pub(crate) fn derive_returned_file(state: &BrokerState) -> Result<ReturnedFile, Failure> {
    let BrokerState { location, file, unused_file, kraft_file, copies, .. } = state;
    let (old_location, old_file) = match unused_file {
        Some(UnusedFile { location, file }) => (location, file),
        None => (location, file),
    };
    let current = file.parse().map_err(|failure| failure.while_doing(format!("{location} can't be read")))?;

    let names_zookeeper = |file: &ConfigFile| file.has_setting("zookeeper.connect", |_| true);
    // A file that never had `zookeeper.connect` is fine, because the broker's command line may set it instead.
    let must_name_zookeeper = old_file.0.is_empty() || state.zookeeper_file.as_ref().is_some_and(names_zookeeper);
    let lacks_zookeeper = must_name_zookeeper && !names_zookeeper(old_file);
    if old_file.is_for_kraft_mode() || lacks_zookeeper {
        let mut failure = Failure::blocked(format!("{old_location} is missing, or is not for ZooKeeper mode"));
        if state.zookeeper_file.is_some() {
            failure = failure.why(format!("{copies}/old.properties is a copy from before the broker's restart"));
        }
        return Err(failure
            .next("put its old file there, or move the link to its release back; then run the same command again"));
    }
    if file == old_file {
        return Ok(ReturnedFile { file: file.clone(), carried: Vec::new() });
    }

    let written_file = match kraft_file {
        Some(written_file) if file.is_for_kraft_mode() => written_file,
        _ => {
            return Err(Failure::blocked(format!(
                "{location} or our copy of it is damaged, so your edits can't be found"
            ))
            .next(format!(
                "make any such edits in {old_location}, and delete {location}; then run the same command again"
            )));
        }
    };

    let old = old_file.parse()?;
    let written = written_file.parse()?;
    let edited: BTreeSet<_> = written
        .keys()
        .chain(current.keys())
        .filter(|key| current.get(key) != written.get(key) && current.get(key) != old.get(key))
        .collect();
    let is_portable = |key: &&str| {
        old.get(key) == written.get(key) && !ONLY_IN_KRAFT_MODE.iter().any(|prefix| key.starts_with(prefix))
    };
    let (carried, mut refused): (Vec<_>, Vec<_>) = edited.into_iter().partition(is_portable);
    let returned = apply_edits(old_file, written_file, file, &carried);

    // `split_entries` is simpler than Java's parser, so verify that the result has exactly the expected settings.
    let result = returned.parse()?;
    let expected = |key: &str| if carried.contains(&key) { current.get(key) } else { old.get(key) };
    if result.keys().chain(old.keys()).chain(current.keys()).any(|key| result.get(key) != expected(key)) {
        refused.extend(&carried);
    }
    if !refused.is_empty() {
        return Err(Failure::blocked(format!(
            "{location} has edits that can't be carried back: {}",
            refused.join(", ")
        ))
        .why("these settings differ between the two modes, or were edited in both files")
        .next_asking_for(AdvisedAct::UndoEdits { location: location.clone() }, format!("make each edit in {old_location}, as ZooKeeper mode needs it; then put back the line that {copies}/server.properties has, and run the same command again")));
    }
    Ok(ReturnedFile { file: returned, carried: carried.into_iter().map(str::to_owned).collect() })
}

/// Splits a file into its comments, empty lines and settings. A setting comes with its key and its continuation lines.
pub(super) fn split_entries(file: &ConfigFile) -> Vec<(Option<String>, String)> {
    let mut entries = Vec::<String>::new();
    let mut is_continued = false;
    for line in file.0.split_inclusive('\n') {
        match entries.last_mut() {
            Some(entry) if is_continued => entry.push_str(line),
            _ => entries.push(line.to_owned()),
        }
        let is_comment = !is_continued && line.trim_start().starts_with(['#', '!']);
        let backslashes = line.trim_end_matches(['\r', '\n']).chars().rev().take_while(|last| *last == '\\').count();
        is_continued = !is_comment && backslashes % 2 == 1;
    }
    let find_key = |entry: &str| Properties::parse(entry).ok()?.keys().next().map(str::to_owned);
    entries.into_iter().map(|entry| (find_key(&entry), entry)).collect()
}

/// Removes `keys` from `old`, and appends the lines that `current` has for them, together with any new comments.
fn apply_edits(old: &ConfigFile, written: &ConfigFile, current: &ConfigFile, keys: &[&str]) -> ConfigFile {
    let is_edited = |key: &Option<String>| key.as_deref().is_some_and(|key| keys.contains(&key));
    let is_new =
        |text: &str| !text.is_empty() && !written.0.lines().chain(old.0.lines()).any(|line| line.trim() == text);
    let kept =
        ConfigFile(split_entries(old).into_iter().filter(|(key, _)| !is_edited(key)).map(|(_, entry)| entry).collect());

    let mut added = String::new();
    for (key, text) in split_entries(current) {
        let is_new_comment = key.is_none() && is_new(text.trim());
        if is_edited(&key) || is_new_comment {
            added += &text;
        }
    }

    match added.trim_end_matches('\n') {
        "" => kept,
        lines => kept.with_lines(&format!("{lines}\n")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OLD: &str = "# mine\nzookeeper.connect=z\nlog.dirs=/a,\\\n  /b\nauthorizer=Acl\n";
    const WRITTEN: &str = "# ours\nprocess.roles=broker\nlog.dirs=/a,/b\nauthorizer=Standard\n";

    fn go_back(old: Option<&str>, now: &str) -> Result<String, String> {
        let state = BrokerState {
            location: "F".to_owned(),
            file: ConfigFile::new(now),
            zookeeper_file: Some(ConfigFile::new(OLD)),
            unused_file: old.map(|text| UnusedFile { location: "O".to_owned(), file: ConfigFile::new(text) }),
            kraft_file: Some(ConfigFile::new(WRITTEN)),
            ..BrokerState::default()
        };
        derive_returned_file(&state).map(|returned| returned.file.0).map_err(|failure| failure.what().to_owned())
    }

    #[test]
    fn an_edit_is_carried_back_or_refused_and_never_dropped() {
        let refused = |key| Err(format!("F has edits that can't be carried back: {key}"));
        let without_dirs = "# mine\nzookeeper.connect=z\nauthorizer=Acl\n";
        for (now, expected) in [
            (WRITTEN.to_owned(), Ok(OLD.to_owned())),
            (
                format!("{WRITTEN}# audit\nlog.retention.hours = 720"),
                Ok(format!("{OLD}\n\n# audit\nlog.retention.hours = 720\n")),
            ),
            (WRITTEN.replace("/b", "/b,/c"), Ok(format!("{without_dirs}\n\nlog.dirs=/a,/b,/c\n"))),
            (WRITTEN.replace("log.dirs=/a,/b\n", ""), Ok(without_dirs.to_owned())),
            (WRITTEN.replace("Standard", "Acl"), Ok(OLD.to_owned())),
            (WRITTEN.replace("Standard", "Other"), refused("authorizer")),
            (format!("{WRITTEN}metadata.log.dir=/m"), refused("metadata.log.dir")),
            (String::new(), Err("F or our copy of it is damaged, so your edits can't be found".to_owned())),
        ] {
            assert_eq!(go_back(Some(OLD), &now), expected, "{now}");
        }
        assert_eq!(
            go_back(Some("log.dirs=/a,/b\rzookeeper.connect=z\r"), &WRITTEN.replace("/b", "/c")),
            refused("log.dirs")
        );
    }

    #[test]
    fn the_operators_file_counts_as_it_is_now() {
        let newer = format!("{OLD}a=1\n");
        assert_eq!(go_back(Some(&newer), WRITTEN).as_ref(), Ok(&newer));
        assert!(go_back(Some(&newer), &format!("{WRITTEN}a=2")).unwrap_err().ends_with("carried back: a"));
        for old in [None, Some(""), Some(WRITTEN)] {
            assert!(go_back(old, WRITTEN).unwrap_err().contains("is not for ZooKeeper mode"));
        }
    }
}
