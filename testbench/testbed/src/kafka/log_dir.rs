//! What an operator looks for, and deletes, in a broker's log directory.

use std::path::Path;

use controller::PARTITION_DIR;
use controller::failure::Failure;

/// Deletes the metadata that a KRaft-mode broker has stored, as an operator does for a rollback.
pub fn forget_metadata(log_dir: &Path) -> Result<(), Failure> {
    let folder = log_dir.join(PARTITION_DIR);
    match std::fs::remove_dir_all(&folder) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            Err(Failure::failed(format!("can't remove {}", folder.display())).because(&error))
        }
        _ => Ok(()),
    }
}

/// Replicas that a broker has set aside because it found no such topic in the metadata.
///
/// # Errors
/// The log directory can't be read.
pub fn set_aside(log_dir: &Path) -> Result<Vec<String>, Failure> {
    let unread = |error| Failure::failed(format!("can't read {}", log_dir.display())).because(&error);
    let entries = std::fs::read_dir(log_dir).and_then(Iterator::collect::<std::io::Result<Vec<_>>>).map_err(unread)?;
    Ok(entries.iter().map(|it| it.path().display().to_string()).filter(|path| path.ends_with("-stray")).collect())
}
