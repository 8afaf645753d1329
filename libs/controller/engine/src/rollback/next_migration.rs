//! A new migration in a data directory whose last one was rolled back.
//!
//! The old log is sealed for good, because a forgotten controller must not claim ZooKeeper again. But in the procedure
//! with one restart, no controller claims anything until the operator orders the takeover. So a new migration may
//! safely begin in the same directory, once the old log has been moved into a subfolder.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{fs, io};

use data_directory::data_dir::{BACKUPS_DIR, DirectoryHold};
use data_directory::rollback_seal::{ROLLBACK_FILE, RollbackSeal};
use diagnostics::Failure;
use metadata_core::id::DirectoryId;
use store_kraft::KraftLog;

/// The folder for the logs of rolled-back migrations. `store_kraft` does not treat it as foreign content.
const FOLDER: &str = "rolled-back";

/// The lock file stays, because the lock is held while the rest is moved.
const LOCK: &str = ".lock";

/// Moves the log of a rolled-back migration into its own folder, named after the time of the rollback. Returns that
/// folder; `None` if the directory has no such log. The next call finishes what a crash interrupted. Blocks on the
/// disk.
///
/// # Errors
/// A process holds the directory, or something in it can't be moved.
pub(crate) fn set_aside(data_dir: &Path) -> Result<Option<PathBuf>, Failure> {
    let Some(done_ms) = RollbackSeal::read(data_dir)?.and_then(|seal| seal.done_ms) else { return Ok(None) };
    let _hold = DirectoryHold::take(data_dir)?;
    let destination = data_dir.join(FOLDER).join(done_ms.to_string());

    let failed = |error: io::Error| {
        Failure::failed(format!("the log of the last migration can't be moved to {}", destination.display()))
            .because(&error)
            .next("check the permissions of the data directory, or use a new one")
    };
    fs::create_dir_all(&destination).map_err(failed)?;

    let names = fs::read_dir(data_dir).map_err(failed)?.map(|entry| Ok(entry?.file_name()));
    let names = names.collect::<io::Result<Vec<_>>>().map_err(failed)?;
    let skipped_names = [FOLDER, BACKUPS_DIR, LOCK, ROLLBACK_FILE];
    let moved = names.iter().filter(|name| !skipped_names.iter().any(|skipped| *name == skipped));
    // The seal goes last, because no controller starts here while it exists.
    for name in moved.map(AsRef::as_ref).chain([Path::new(ROLLBACK_FILE)]) {
        fs::rename(data_dir.join(name), destination.join(name)).map_err(failed)?;
    }
    Ok(Some(destination))
}

/// The ids of the logs that were set aside in this directory. One that can't be read is left out. Blocks on the disk.
pub(crate) fn find_ended_logs(data_dir: &Path) -> BTreeSet<DirectoryId> {
    let logs = fs::read_dir(data_dir.join(FOLDER)).into_iter().flatten().flatten();
    logs.filter_map(|log| KraftLog::log_id_in(log.path()).ok()?).collect()
}

#[cfg(test)]
mod on_files {
    use data_directory::data_dir::DataDir;
    use data_directory::rollback_seal::SealKeeper;
    use metadata_core::id::NodeId;
    use metadata_core::metadata_version::MetadataVersion;

    use super::*;

    #[test]
    fn a_directory_is_ready_for_another_try_once_its_log_is_set_aside() {
        let outer = tempfile::tempdir().unwrap();
        let path = outer.path().join("dir");
        let prepare = || DataDir::prepare(&path, NodeId(3000), "c", MetadataVersion::V3_9_IV0).unwrap();
        let first = prepare();
        assert_eq!(set_aside(&path).unwrap(), None, "it is in use");
        SealKeeper::new(&path, [NodeId(3000)].into()).seal_after_another().unwrap();
        RollbackSeal::check(&path, false).unwrap_err();
        // Killed in the middle: the seal is still there.
        let done = RollbackSeal::read(&path).unwrap().unwrap().done_ms.unwrap();
        let apart = path.join(FOLDER).join(done.to_string());
        fs::create_dir_all(&apart).unwrap();
        fs::rename(path.join("meta.properties"), apart.join("meta.properties")).unwrap();
        assert_eq!(set_aside(&path).unwrap(), Some(apart.clone()));
        RollbackSeal::check(&path, false).unwrap();
        let next = prepare();
        assert!(next.is_new && next.log_id != first.log_id);
        assert_eq!(DataDir::read(&apart).unwrap().unwrap().log_id, first.log_id, "the old log is kept whole");
        assert_eq!(set_aside(&path).unwrap(), None);
    }
}
