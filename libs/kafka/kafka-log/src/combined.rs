//! Puts a metadata log into a broker's own log directory, for a node with both roles, and undoes that conversion.
//!
//! A broker in ZooKeeper mode can start with such a log in its directory, but not with a `meta.properties` of version
//! 1. Each function that writes takes the directory's lock, and fails with `Unavailable` while a server holds it.

use std::fs;
use std::io::ErrorKind::NotFound;
use std::path::Path;

use metadata_core::error::{Error, ErrorKind, Result};
use metadata_core::image::MetadataImage;

use super::broker_dir::{BACKUP, PARTITION_METADATA};
use super::full_directory::{check_image, remove_log, write_log};
use super::layout::DirectoryLayout;
use super::lock::DirectoryLock;
use crate::disk::{DiskContext, FileSystem};

/// Whether `__cluster_metadata-0` in a log directory has more than [`write_metadata_log`] puts there. If so, a
/// server has run on it in KRaft mode, or it holds the messages of a topic with that name.
///
/// # Errors
/// `Unavailable`: it can't be read.
pub fn is_metadata_log_used(dir: &Path) -> Result<bool> {
    let layout = DirectoryLayout::new(dir);
    let files = match fs::read_dir(layout.partition()) {
        Err(error) if error.kind() == NotFound => return Ok(false),
        other => other.context("list", &layout.partition())?,
    };
    for file in files {
        let path = file.context("list", &layout.partition())?.path();
        // A broker in ZooKeeper mode may have added an empty segment.
        let has_records = path.extension().is_some_and(|extension| extension == "log")
            && path.metadata().context("read", &path)?.len() > 0;
        if has_records || path == layout.quorum_state() {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Removes a metadata log that was never used, if there is one.
///
/// # Errors
/// `Invalid`: it was used. `Unavailable`: it can't be removed.
pub fn remove_metadata_log(dir: &Path) -> Result<()> {
    remove_unused_log(dir, &DirectoryLock::take(dir)?)
}

/// The caller must hold the directory's lock, and passes it as proof.
fn remove_unused_log(dir: &Path, _: &DirectoryLock) -> Result<()> {
    if is_metadata_log_used(dir)? {
        return Err(Error::not_applied(
            ErrorKind::Invalid,
            format!("the metadata log in {} has been used", dir.display()),
        ));
    }
    remove_log(&FileSystem::default(), &DirectoryLayout::new(dir))
}

/// Writes a metadata log that begins with `image` as its snapshot, in place of one that was never used.
///
/// # Errors
/// As [`remove_metadata_log`] and [`write_full_directory`](super::write_full_directory).
pub fn write_metadata_log(dir: &Path, image: &MetadataImage) -> Result<()> {
    let version = check_image(image)?;
    let lock = DirectoryLock::take(dir)?;
    remove_unused_log(dir, &lock)?;
    write_log(&FileSystem::default(), &DirectoryLayout::new(dir), image, version)
}

/// Restores the backup of `meta.properties` that [`convert`](super::convert) made, if there is one.
///
/// # Errors
/// `Unavailable`: it can't be renamed.
pub fn restore_meta_properties(dir: &Path) -> Result<()> {
    let backup = dir.join(BACKUP);
    let _lock = DirectoryLock::take(dir)?;
    if backup.try_exists().context("look for", &backup)? {
        FileSystem::default().rename(&backup, &DirectoryLayout::new(dir).meta_properties())?;
    }
    Ok(())
}

/// Undoes [`write_topic_id`](super::write_topic_id).
///
/// # Errors
/// `Unavailable`: the file can't be removed.
pub fn remove_topic_id(dir: &Path, replica: &str) -> Result<()> {
    let _lock = DirectoryLock::take(dir)?;
    let disk = FileSystem::default();
    let replica = dir.join(replica);
    disk.remove(&replica.join(PARTITION_METADATA))?;
    Ok(disk.sync_dir(&replica)?)
}
