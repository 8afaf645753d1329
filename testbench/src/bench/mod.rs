//! What the log and the migration cost, compared with something else in the same run.
//!
//! Absolute figures mean little, because machines differ and may be busy with other work. So each figure is compared
//! with another from the same minutes, and only ratios are guaranteed.
//!
//! - [`append`]: batches for a quorum of one and of three voters, compared with the bare disk.
//! - [`failover`]: from the leader's death to the next dual-write, in a large cluster compared with a small one.
//! - [`reads`]: a whole cluster with single reads, compared with multi-reads.
//! - [`settings`]: a change of settings with many quotas, compared with few.
//! - [`figures`] has the arithmetic, [`machine`] the machine of the run.

pub(crate) mod append;
pub(crate) mod failover;
mod figures;
mod machine;
pub(crate) mod reads;
pub(crate) mod settings;

use std::path::Path;

use controller::failure::Failure;

/// A temporary folder on the disk to measure, removed when the value is dropped.
fn create_folder() -> Result<tempfile::TempDir, Failure> {
    tempfile::Builder::new().prefix("xtask-bench-").tempdir().map_err(|error| {
        Failure::failed("can't create a temporary folder").because(&error).next("check the space and TMPDIR")
    })
}

pub(crate) fn not_written(path: &Path, error: &std::io::Error) -> Failure {
    Failure::failed(format!("{} can't be written", path.display())).because(error).next("check the space and TMPDIR")
}
