//! Where our own files are once a directory has been handed over to Apache Kafka.

use std::path::{Path, PathBuf};

use kafka_log::layout::RAFT_DIR;

/// The folder for our own files after a hand-over.
pub const SET_ASIDE_DIR: &str = "before-hand-over";

pub(crate) fn set_aside_dir(data_dir: &Path) -> PathBuf {
    data_dir.join(SET_ASIDE_DIR)
}

/// Whether the Raft log has been set aside, which makes the directory Kafka's.
pub fn is_handed_over(data_dir: &Path) -> bool {
    set_aside_dir(data_dir).join(RAFT_DIR).exists()
}
