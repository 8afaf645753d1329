//! Reads Kafka's part of a ZooKeeper for a backup, and saves one in a controller's data directory.

use std::path::{Path, PathBuf};
use std::time::SystemTime;
use std::{fs, io};

use control_protocol::zookeeper_read_failure;
use data_directory::data_dir::{BACKUPS_DIR, create_private_dir};
use diagnostics::{Failure, run_blocking};
use kafka_config::private_file::write_private;
use metadata_core::id::TimestampMs;
use znodes::backup::{BackupOrigin, ZkBackup};

use super::ZooKeeperTarget;

/// How many backups a data directory keeps. Each attempt to take over saves one, and a program may try again for days,
/// on the disk that the log needs.
const KEPT_MAX: usize = 3;

const NAME_PREFIX: &str = "zookeeper-";
const NAME_SUFFIX: &str = ".backup";

/// Reads a ZooKeeper once.
///
/// # Errors
/// It can't be reached, or refuses a read.
pub async fn read(zookeeper: &ZooKeeperTarget) -> Result<ZkBackup, Failure> {
    store_zk::backup::read_backup(zookeeper.connector.as_ref(), describe_origin(zookeeper))
        .await
        .map_err(zookeeper_read_failure)
}

/// Like [`read`], but without the znodes' access lists. That is faster, and enough if the backup is never restored.
///
/// # Errors
/// As [`read`].
pub async fn read_without_access_lists(zookeeper: &ZooKeeperTarget) -> Result<ZkBackup, Failure> {
    store_zk::backup::read_backup_without_lists(zookeeper.connector.as_ref(), describe_origin(zookeeper))
        .await
        .map_err(zookeeper_read_failure)
}

/// Reads repeatedly until the znodes stop changing. Also returns the paths of any that kept changing.
///
/// # Errors
/// As [`read`].
pub async fn read_until_stable(zookeeper: &ZooKeeperTarget) -> Result<(ZkBackup, Vec<String>), Failure> {
    store_zk::backup::read_backup_at_rest(zookeeper.connector.as_ref(), describe_origin(zookeeper))
        .await
        .map_err(zookeeper_read_failure)
}

fn describe_origin(zookeeper: &ZooKeeperTarget) -> BackupOrigin {
    BackupOrigin::live(format!("read from {}", zookeeper.connector.describe()))
}

/// Saves a backup in the folder `backups` of a controller's data directory, which need not exist yet, and returns its
/// path. The oldest ones there are deleted afterwards, so that three remain.
///
/// # Errors
/// As [`read`]; or the file can't be written.
pub async fn save(zookeeper: &ZooKeeperTarget, data_dir: &Path) -> Result<PathBuf, Failure> {
    let (backup, changing) = read_until_stable(zookeeper).await?;
    if !changing.is_empty() {
        tracing::warn!("{} znodes kept changing while the backup was read", changing.len());
    }
    let folder = data_dir.join(BACKUPS_DIR);
    let now = TimestampMs::from(SystemTime::now());
    run_blocking("the backup was not saved", move || write_and_prune(&folder, now, &backup.to_text())).await
}

fn write_and_prune(folder: &Path, time: TimestampMs, text: &str) -> Result<PathBuf, Failure> {
    create_private_dir(folder)?;
    let path = folder.join(format!("{NAME_PREFIX}{}{NAME_SUFFIX}", time.0));
    write_private(&path, text).map_err(|error| {
        Failure::failed(format!("can't write {}", path.display()))
            .because(&error)
            .next("check the permissions and the free space of the data directory")
    })?;
    if let Err(error) = prune(folder, &path) {
        tracing::warn!("the old backups in {} are not deleted: {error}", folder.display());
    }
    Ok(path)
}

/// `newest` is kept whatever its name, because the clock may have been set back.
fn prune(folder: &Path, newest: &Path) -> io::Result<()> {
    let mut earlier = Vec::new();
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        if let Some(time) = parse_time(&path)
            && path != newest
        {
            earlier.push((time, path));
        }
    }
    earlier.sort_unstable();
    for (_, path) in earlier.iter().rev().skip(KEPT_MAX - 1) {
        fs::remove_file(path)?;
    }
    Ok(())
}

/// The time in a backup's name; `None` for any other file.
fn parse_time(path: &Path) -> Option<i64> {
    path.file_name()?.to_str()?.strip_prefix(NAME_PREFIX)?.strip_suffix(NAME_SUFFIX)?.parse().ok()
}

#[cfg(test)]
mod on_files {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn the_last_backup_and_the_two_newest_before_it_are_kept_and_so_are_other_files() {
        for (saved, kept) in [
            (&[1, 2][..], &[1, 2][..]),
            (&[8, 9, 10, 11], &[9, 10, 11]),
            (&[20, 21, 22, 5], &[21, 22, 5]),
            (&[7, 7], &[7]),
        ] {
            let folder = tempfile::tempdir().unwrap();
            let foreign = "zookeeper-before-the-upgrade.backup";
            fs::write(folder.path().join(foreign), "").unwrap();
            for time in saved {
                write_and_prune(folder.path(), TimestampMs(*time), "text").unwrap();
            }
            let names = fs::read_dir(folder.path()).unwrap().map(|entry| entry.unwrap().file_name().into_string());
            let expected = kept.iter().map(|time| format!("zookeeper-{time}.backup")).chain([foreign.to_owned()]);
            assert_eq!(BTreeSet::from_iter(names.flatten()), expected.collect(), "{saved:?}");
        }
    }
}
