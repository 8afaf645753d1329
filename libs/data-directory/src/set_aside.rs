//! Where our own files are once a directory has been handed over to Apache Kafka.

use std::path::{Path, PathBuf};

/// The folder for our own files after a hand-over.
pub const SET_ASIDE_DIR: &str = "before-hand-over";

/// The Raft log, without which none of our controllers starts.
pub(crate) const RAFT: &str = "raft";

pub(crate) fn set_aside_dir(data_dir: &Path) -> PathBuf {
    data_dir.join(SET_ASIDE_DIR)
}

/// Whether the Raft log has been set aside, which makes the directory Kafka's.
pub(crate) fn is_handed_over(data_dir: &Path) -> bool {
    set_aside_dir(data_dir).join(RAFT).exists()
}
