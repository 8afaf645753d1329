//! Work that blocks on disks and processes.

use super::Failure;

/// Runs blocking work on a thread of its own, so that it does not stall the async threads.
///
/// # Errors
/// The error of the work. If it panicked, a failure with the message `unfinished`.
pub async fn run_blocking<T: Send + 'static>(
    unfinished: &str,
    work: impl FnOnce() -> Result<T, Failure> + Send + 'static,
) -> Result<T, Failure> {
    let working = tokio::task::spawn_blocking(work);
    working.await.map_err(|error| Failure::failed(unfinished).because_of(error))?
}
