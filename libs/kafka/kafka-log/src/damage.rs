//! Damaged files.

use std::fmt;
use std::path::PathBuf;

use metadata_core::error::{Error, ErrorKind};
use metadata_core::id::Offset;
use metadata_core::stored_format::USE_NEWER_BUILD;

use crate::disk::DiskError;

/// Where and how a file is damaged. The message has all of it, and what to do.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FileDamage {
    /// The damaged file.
    pub file: PathBuf,
    /// The position in the file, in bytes, at which the damaged batch, entry or field begins.
    pub position: u64,
    /// The log offset that was expected there, if the file has offsets.
    pub offset: Option<Offset>,
    /// What is wrong.
    pub reason: String,
}

impl fmt::Display for FileDamage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} is damaged at byte {}", self.file.display(), self.position)?;
        if let Some(offset) = self.offset {
            write!(f, " (offset {offset})")?;
        }
        write!(f, ": {}", self.reason)
    }
}

impl std::error::Error for FileDamage {}

impl From<FileDamage> for Error {
    fn from(damage: FileDamage) -> Self {
        let message = format!("{damage}; restore the data directory from a backup");
        Self::not_applied(ErrorKind::Corrupt, message).with_source(damage)
    }
}

/// Why a log file can't be read.
#[derive(Debug, thiserror::Error)]
pub enum LogError {
    /// An error of the operating system.
    #[error(transparent)]
    Disk(#[from] DiskError),
    /// The content is damaged.
    #[error(transparent)]
    Damage(#[from] FileDamage),
    /// The file may be intact, but a newer build has written it.
    #[error("{} was {reason}; {USE_NEWER_BUILD}", file.display())]
    Newer {
        /// The file.
        file: PathBuf,
        /// What this build does not know, in words that begin with "written by".
        reason: String,
    },
    /// A read was to start in the middle of a batch.
    #[error("offset {from} is inside the batch that starts at offset {base}: a read must begin where a batch does")]
    InsideBatch {
        /// The offset that was asked for.
        from: Offset,
        /// The first offset of the batch.
        base: Offset,
    },
}

impl From<LogError> for Error {
    fn from(error: LogError) -> Self {
        match error {
            LogError::Disk(error) => error.into(),
            LogError::Damage(damage) => damage.into(),
            newer @ LogError::Newer { .. } => Self::not_applied(ErrorKind::Unsupported, newer.to_string()),
            inside @ LogError::InsideBatch { .. } => Self::not_applied(ErrorKind::Invalid, inside.to_string()),
        }
    }
}

/// Content that breaks the format of its file. The caller adds the name of the file, and the position in it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct FormatError(String);

impl FormatError {
    /// An error with this reason.
    pub fn new(reason: impl std::fmt::Display) -> Self {
        Self(reason.to_string())
    }
}
