//! Log directories with which a broker starts in ZooKeeper mode, but not in KRaft mode.
//!
//! In ZooKeeper mode a broker creates `meta.properties` in a new directory itself. In KRaft mode it exits if a directory
//! of `log.dirs` lacks that file, even if the broker has used its other directories for years.

use std::path::{Path, PathBuf};

use kafka_config::BrokerConfig;
use kafka_log::{BrokerDir, MetaProperties};
use metadata_core::error::Error;
use metadata_core::foreign_text::ShellArgument as _;
use metadata_core::id::NodeId;

const META_PROPERTIES: &str = "meta.properties";

/// The log directories of one broker, as far as this machine shows.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct BrokerDisks {
    /// A directory that the broker has used.
    pub used: Option<PathBuf>,
    /// The broker's id, from that directory.
    pub broker: Option<NodeId>,
    /// Directories without `meta.properties`.
    pub unused: Vec<PathBuf>,
}

impl BrokerDisks {
    /// Looks at the directories.
    ///
    /// # Errors
    /// A `meta.properties` can't be read.
    pub fn inspect(dirs: &[PathBuf]) -> Result<Self, Error> {
        let read_dir = |dir: &PathBuf| {
            Ok(BrokerDir::of_listing(dir, MetaProperties::read_versioned(&dir.join(META_PROPERTIES))?, [].into_iter()))
        };
        Ok(Self::of(&dirs.iter().map(read_dir).collect::<Result<Vec<_>, Error>>()?))
    }

    /// Summarizes directories that were already read.
    pub fn of(dirs: &[BrokerDir]) -> Self {
        let used = dirs.iter().find(|dir| dir.properties.is_some());
        Self {
            used: used.map(|dir| dir.path.clone()),
            broker: used.and_then(|dir| dir.properties.as_ref()).map(|(_, meta)| meta.node_id),
            unused: dirs.iter().filter(|dir| dir.properties.is_none()).map(|dir| dir.path.clone()).collect(),
        }
    }

    /// Directories that would keep the broker from starting: a reason and a command for each. Empty if the directories
    /// are on another machine, because then this machine has none of them.
    pub fn list_unformatted_dirs(&self) -> Vec<(String, String)> {
        let Some(used) = &self.used else { return Vec::new() };
        let explain = |dir: &PathBuf| {
            let reason = format!(
                "{} has no {META_PROPERTIES}, and a broker in KRaft mode does not start without it",
                dir.display()
            );
            (reason, build_format_dir_command(used, dir))
        };
        self.unused.iter().map(explain).collect()
    }
}

pub(crate) fn has_migration_settings(broker: &BrokerConfig) -> bool {
    broker.get("zookeeper.metadata.migration.enable").is_some_and(|value| value.eq_ignore_ascii_case("true"))
}

/// The reason and the remedy for a metadata log that was left in a log directory by a migration that was rolled back.
pub(crate) fn describe_leftover_log(log: &Path, has_migration_settings: bool) -> (String, String) {
    // A broker with migration settings has the directory open, and shuts down at the next election if it is gone.
    let when = if has_migration_settings { "is stopped" } else { "does not run in KRaft mode" };
    let reason =
        format!("{} is left from an earlier attempt, so the controllers would reject the broker", log.display());
    (reason, format!("as the broker's user, while it {when}: rm -r {}", log.quoted()))
}

/// The command that formats a new log directory, by copying `meta.properties` from one in use. `directory.id` is left
/// out, because the broker creates a new one for each directory.
fn build_format_dir_command(used: &Path, new: &Path) -> String {
    let used = used.join(META_PROPERTIES).quoted();
    format!(
        "as the broker's user: mkdir -p {} && grep -v directory.id {used} > {}",
        new.quoted(),
        new.join(META_PROPERTIES).quoted()
    )
}

/// The log directories of one broker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BrokerLogs {
    /// The broker's id.
    pub id: NodeId,
    /// The directories in its `log.dirs`, as far as they were named.
    pub dirs: Vec<BrokerDir>,
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::process::Command;

    use super::*;

    /// Follows the command that is shown, and looks again.
    #[test]
    fn a_new_disk_is_named_with_a_command_that_prepares_it() {
        let root = tempfile::tempdir().unwrap();
        let [old, new] = ["old", "new disk's"].map(|name| root.path().join(name));
        fs::create_dir(&old).unwrap();
        let written =
            "version=0\nbroker.id=7\ncluster.id=p-qf8ihWRSyLB4e9oPMLgA\ndirectory.id=q-qf8ihWRSyLB4e9oPMLgA\n";
        fs::write(old.join(META_PROPERTIES), written).unwrap();
        let dirs = [old, new.clone()];
        let disks = BrokerDisks::inspect(&dirs).unwrap();
        assert_eq!((disks.broker, disks.unused.as_slice()), (Some(NodeId(7)), &[new.clone()][..]));
        let (reason, step) = disks.list_unformatted_dirs().remove(0);
        assert!(reason.contains("new disk's"), "{reason}");
        let line = step.split_once(": ").unwrap().1;
        assert!(Command::new("sh").args(["-c", line]).status().unwrap().success(), "{line}");
        assert_eq!(BrokerDisks::inspect(&dirs).unwrap().list_unformatted_dirs(), []);
        assert!(!fs::read_to_string(new.join(META_PROPERTIES)).unwrap().contains("directory.id"));
    }

    #[test]
    fn the_command_for_a_leftover_log_removes_it() {
        let root = tempfile::tempdir().unwrap();
        let log = root.path().join("an old log");
        fs::create_dir(&log).unwrap();
        assert!(describe_leftover_log(&log, true).1.contains("while it is stopped"));
        let (_, step) = describe_leftover_log(&log, false);
        assert!(Command::new("sh").args(["-c", step.split_once(": ").unwrap().1]).status().unwrap().success());
        assert!(!log.exists());
    }

    #[test]
    fn directories_of_another_machine_say_nothing() {
        let disks = BrokerDisks::inspect(&["/nowhere/at/all".into()]).unwrap();
        assert_eq!((disks.broker, disks.list_unformatted_dirs()), (None, Vec::new()));
    }
}
