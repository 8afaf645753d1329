//! Compares the brokers' log directories on this machine with the metadata.

use checks::{BrokerFile, LogDirectoryFacts};
use deployment::restart::disks::{BrokerDisks, BrokerLogs};
use kafka_log::BrokerDir;
use metadata_core::image::MetadataImage;

use crate::check_brokers;

pub(crate) fn compare_log_directories(
    image: &MetadataImage,
    cluster_id: &str,
    files: &[BrokerFile],
) -> LogDirectoryFacts {
    let (logs, unreadable) = read_log_directories(files);
    let disks = files.iter().filter_map(|file| BrokerDisks::inspect(&file.config.log_dirs()).ok());
    LogDirectoryFacts {
        unreadable,
        unprepared: disks.flat_map(|disks| disks.list_unformatted_dirs()).collect(),
        ..check_log_directories(&logs, image, cluster_id)
    }
}

pub(crate) fn check_log_directories(logs: &[BrokerLogs], image: &MetadataImage, cluster_id: &str) -> LogDirectoryFacts {
    let checked = check_brokers(logs, image, cluster_id);
    LogDirectoryFacts {
        problems: checked.problems,
        without_topic_id: checked
            .without_topic_id
            .iter()
            .map(|missing| missing.dir.join(&missing.replica).display().to_string())
            .collect(),
        strays: checked.stray_brokers.into_iter().zip(checked.strays).collect(),
        lost_topics: checked.lost_topics,
        ..LogDirectoryFacts::default()
    }
}

/// Reads the log directories that the brokers' files name, if they are on this machine. Also returns those that can't
/// be read, each as the file's name and the reason.
fn read_log_directories(files: &[BrokerFile]) -> (Vec<BrokerLogs>, Vec<(String, String)>) {
    let mut all = Vec::new();
    let mut unreadable = Vec::new();
    for BrokerFile { name: file, config } in files {
        let Some(id) = config.id() else { continue };
        let mut dirs = Vec::new();
        for path in config.log_dirs().into_iter().filter(|path| path.exists()) {
            match BrokerDir::inspect(&path) {
                // Skip another broker's directory: the file is for a broker on another machine, which uses the same
                // paths.
                Ok(dir) if dir.properties.as_ref().is_some_and(|(_, properties)| properties.node_id != id) => {}
                // Ignore the lock on the directory, because a running broker is not a problem before a migration.
                Ok(dir) => dirs.push(BrokerDir { held_by: None, ..dir }),
                Err(error) => unreadable.push((file.clone(), format!("{}: {error}", path.display()))),
            }
        }
        if !dirs.is_empty() {
            all.push(BrokerLogs { id, dirs });
        }
    }
    (all, unreadable)
}
