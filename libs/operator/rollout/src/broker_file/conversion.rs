//! Writes a broker's file for KRaft mode. The broker reads this new file instead of the operator's own, so this module
//! also detects edits of the old file, which no longer have any effect.

use std::collections::BTreeSet;

use diagnostics::{AdvisedAct, Failure};
use kafka_config::Properties;
use metadata_core::message_code::MessageCode;

use super::edits::split_entries;
use super::migration_block::compute_checksum;
use crate::config_file::ConfigFile;
use crate::port::BrokerState;

/// Precedes the checksum of the old file's settings. After the migration, it is our only record of that file's content.
const CHECKSUM_LINE: &str = "# The settings in that file had the checksum ";

impl ConfigFile {
    /// Builds a file with `settings` that keeps this file's comments and order of lines. `location` is where this file
    /// is.
    pub(crate) fn convert(&self, settings: &Properties, location: &str) -> Self {
        let operators_file = self.without_migration_block(location).unwrap_or_else(|_| self.clone());
        let path = location.rsplit(':').next().unwrap_or(location);
        let header = format!(
            "# For KRaft mode, made from {path}, which the broker no longer reads.\n{CHECKSUM_LINE}{}\n\n",
            self.compute_settings_checksum()
        );

        let mut text = header.clone();
        let mut added = settings.clone();
        for (key, entry) in split_entries(&operators_file) {
            let Some(key) = key.as_deref() else {
                // Comments and empty lines are kept.
                text += &entry;
                continue;
            };
            let new_value = settings.get(key);
            let is_unchanged = Properties::parse(&entry).is_ok_and(|parsed| parsed.get(key) == new_value);
            if is_unchanged {
                added.remove(key);
                text += &entry;
            } else if new_value.is_some() {
                text += &format!("# {key} is set further down.\n");
            } else {
                text += &format!("# {key} is no longer used.\n");
            }
        }

        let converted = Self(text).with_lines(&format!("# Added or changed for KRaft mode:\n{}", added.text()));
        // `split_entries` is simpler than Java's parser, so verify the result. If it is wrong, write the bare settings
        // instead.
        if converted.parse().is_ok_and(|parsed| parsed == *settings) {
            return converted;
        }
        Self(header + &settings.text())
    }

    /// The checksum of the parsed settings, so that comments, formatting and our migration block do not affect it.
    fn compute_settings_checksum(&self) -> String {
        compute_checksum(&self.without_migration_block("").and_then(|file| file.parse()).unwrap_or_default().text())
    }
}

/// Returns a failure if the operator has edited the old file, which the broker no longer reads, without making the same
/// edit in the file for KRaft mode. It names the keys but never their values, which may be passwords.
pub(crate) fn find_ignored_edits(state: &BrokerState) -> Option<Failure> {
    let BrokerState { location, file, zookeeper_file, kraft_file, .. } = state;
    let unused = state.unused_file.as_ref()?;
    if unused.file.0.is_empty() || unused.file.is_for_kraft_mode() {
        return None;
    }

    let (keys, remedy) = match (zookeeper_file, kraft_file) {
        (Some(before), Some(written)) => (
            list_edits_by_copies(before, &unused.file, written, file),
            format!("make the same edit in {location} and restart that broker, or undo the edit"),
        ),
        _ => (
            list_edits_by_checksum(&unused.file, file)?,
            format!(
                "make the same edit in {location}; if the two are meant to differ, delete the comment with the checksum there"
            ),
        ),
    };
    if keys.is_empty() {
        return None;
    }
    let what = format!("{} was edited, but the broker no longer reads it: {}", unused.location, keys.join(", "));
    let act = AdvisedAct::RepeatEdits { location: location.clone(), keys };
    Some(Failure::blocked(what).with_code(MessageCode::EditIgnored).next_asking_for(act, remedy))
}

/// The keys that differ between the two files. Returns `None` unless the checksum in `in_use` shows that
/// `unused` was edited.
fn list_edits_by_checksum(unused: &ConfigFile, in_use: &ConfigFile) -> Option<Vec<String>> {
    let checksum = in_use.0.lines().find_map(|line| line.strip_prefix(CHECKSUM_LINE))?;
    if checksum == unused.compute_settings_checksum() {
        return None;
    }

    let old = unused.parse().unwrap_or_default();
    let current = in_use.parse().unwrap_or_default();
    let is_converted = |key: &str| key.starts_with("zookeeper.") || in_use.0.contains(&format!("\n# {key} is "));
    let keys = old.keys().filter(|key| old.get(key) != current.get(key) && !is_converted(key));
    Some(keys.map(str::to_owned).collect())
}

/// The keys that were edited in the old file but not in the file for KRaft mode.
///
/// `before` and `edited` are the old file before the restart and now. `written` and `current` are the file for KRaft
/// mode as we wrote it and now.
fn list_edits_by_copies(
    before: &ConfigFile,
    edited: &ConfigFile,
    written: &ConfigFile,
    current: &ConfigFile,
) -> Vec<String> {
    let before = parse_operators_settings(before);
    let edited = parse_operators_settings(edited);
    let written = written.parse().unwrap_or_default();
    let current = current.parse().unwrap_or_default();

    let is_ignored = |key: &&str| {
        let is_only_for_zookeeper =
            key.starts_with("zookeeper.") || before.get(key).is_some() && written.get(key).is_none();
        let has_same_value = current.get(key) == edited.get(key);
        // If the conversion has changed a setting, its values in the two files can't be compared. Then any edit of it
        // in the file for KRaft mode counts as the same edit.
        let is_converted_and_edited = before.get(key) != written.get(key) && current.get(key) != written.get(key);
        let is_repeated = has_same_value || is_converted_and_edited;
        edited.get(key) != before.get(key) && !is_only_for_zookeeper && !is_repeated
    };
    let keys = BTreeSet::from_iter(before.keys().chain(edited.keys()).filter(is_ignored));
    keys.into_iter().map(str::to_owned).collect()
}

/// Parses a file without our migration block. If the block was edited, it is kept, as part of the operator's settings.
fn parse_operators_settings(file: &ConfigFile) -> Properties {
    let operators_file = file.without_migration_block("").unwrap_or_else(|_| file.clone());
    operators_file.parse().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::port::UnusedFile;

    const OLD: &str = "# disks\nlog.dirs = /a,\\\n  /b\nbroker.id=1\nauthorizer=Acl\n";

    fn convert(old: &str) -> ConfigFile {
        let settings = Properties::parse("process.roles=broker\nlog.dirs=/a,/b\nauthorizer=Standard").unwrap();
        let new = ConfigFile::new(old).convert(&settings, "b1:/old");
        assert_eq!(new.parse(), Ok(settings), "{old}");
        new
    }

    #[test]
    fn comments_stay_and_the_settings_are_exact_however_odd_the_file_is() {
        assert!(convert(OLD).0.contains("# disks\nlog.dirs = /a,\\\n  /b\n# broker.id is no longer used.\n"));
        for odd in ["log.dirs=/a,/b\rbroker.id=1", "log.dirs=/a,/b\nlog.dirs=/c", "log.dirs=/a,/b\\", "a\\nb=1"] {
            convert(odd);
        }
    }

    #[test]
    fn an_edit_of_the_old_file_is_named_until_the_new_one_has_it() {
        for (old_line, new_line, is_finished, is_named) in [
            ("# a comment", "", false, false),
            ("a=1", "", false, true),
            ("a=1", "a=2", false, true),
            ("a=1", "a=1", false, false),
            ("zookeeper.connect=z\nbroker.id=2", "", false, false),
            ("authorizer=B", "", false, true),
            ("authorizer=B", "authorizer=C", false, false),
            ("# a comment", "a=1", true, false),
            ("a=1", "", true, true),
            ("a=1", "a=1", true, false),
            ("process.roles=broker", "", true, false),
        ] {
            let state = BrokerState {
                file: convert(OLD).with_lines(new_line),
                unused_file: Some(UnusedFile {
                    file: ConfigFile::new(OLD).with_lines(old_line),
                    ..UnusedFile::default()
                }),
                zookeeper_file: (!is_finished).then(|| ConfigFile::new(OLD)),
                kraft_file: (!is_finished).then(|| convert(OLD)),
                ..BrokerState::default()
            };
            assert_eq!(find_ignored_edits(&state).is_some(), is_named, "{old_line}, {new_line}");
        }
    }
}
