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
    let judged = check_brokers(logs, image, cluster_id);
    LogDirectoryFacts {
        problems: judged.problems,
        without_topic_id: judged
            .without_topic_id
            .iter()
            .map(|missing| missing.dir.join(&missing.replica).display().to_string())
            .collect(),
        strays: judged.stray_brokers.into_iter().zip(judged.strays).collect(),
        lost_topics: judged.lost_topics,
        ..LogDirectoryFacts::default()
    }
}

/// The log directories in brokers' files, as far as they are on this machine, with what can't be read.
fn read_log_directories(files: &[BrokerFile]) -> (Vec<BrokerLogs>, Vec<(String, String)>) {
    let mut all = Vec::new();
    let mut unreadable = Vec::new();
    for BrokerFile { name: file, config } in files {
        let Some(id) = config.id() else { continue };
        let mut dirs = Vec::new();
        for path in config.log_dirs().into_iter().filter(|path| path.exists()) {
            match BrokerDir::inspect(&path) {
                // The file belongs to a broker on another machine, with the same paths.
                Ok(dir) if dir.properties.as_ref().is_some_and(|(_, properties)| properties.node_id != id) => {}
                // A running broker is not a problem before a migration.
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
