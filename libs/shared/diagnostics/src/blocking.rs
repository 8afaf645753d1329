//! Work that blocks on disks and processes.

use super::Failure;

/// Runs such work off the async threads.
///
/// # Errors
/// The error of the work, or `unfinished` with the reason if it panicked.
pub async fn run_blocking<T: Send + 'static>(
    unfinished: &str,
    work: impl FnOnce() -> Result<T, Failure> + Send + 'static,
) -> Result<T, Failure> {
    let working = tokio::task::spawn_blocking(work);
    working.await.map_err(|error| Failure::failed(unfinished).because(&error))?
}
