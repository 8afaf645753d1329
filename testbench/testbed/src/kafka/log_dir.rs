//! What an operator looks for in a broker's log directory.

use std::path::Path;

use diagnostics::Failure;

/// Replicas that a broker has set aside because it found no such topic in the metadata.
///
/// # Errors
/// The log directory can't be read.
pub fn set_aside(log_dir: &Path) -> Result<Vec<String>, Failure> {
    let unread = |error| Failure::failed(format!("can't read {}", log_dir.display())).because(&error);
    let entries = std::fs::read_dir(log_dir).and_then(Iterator::collect::<std::io::Result<Vec<_>>>).map_err(unread)?;
    Ok(entries.iter().map(|entry| entry.path().display().to_string()).filter(|path| path.ends_with("-stray")).collect())
}
