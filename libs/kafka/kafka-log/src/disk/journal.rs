//! Records what a disk does, so that a test can work out what a power failure would leave.

use std::path::PathBuf;
use std::sync::Arc;

use parking_lot::Mutex;

/// A successful disk operation.
#[derive(Debug, Clone)]
pub enum DiskOperation {
    /// The file was created or truncated.
    Create(PathBuf),
    /// These bytes were written at this position.
    Write(PathBuf, u64, Vec<u8>),
    /// The file was cut to this many bytes.
    SetLen(PathBuf, u64),
    /// The file's content became durable.
    Sync(PathBuf),
    /// The first name was replaced by the second.
    Rename(PathBuf, PathBuf),
    /// The file was removed.
    Remove(PathBuf),
    /// The names in this directory became durable.
    SyncDir(PathBuf),
}

/// The operations of a disk, in order.
#[derive(Debug, Clone, Default)]
pub struct DiskJournal(Arc<Mutex<Vec<DiskOperation>>>);

impl DiskJournal {
    pub(crate) fn note(&self, operation: DiskOperation) {
        self.0.lock().push(operation);
    }

    /// The number of operations so far.
    pub fn count(&self) -> usize {
        self.0.lock().len()
    }

    /// The operations so far, oldest first.
    pub fn operations(&self) -> Vec<DiskOperation> {
        self.0.lock().clone()
    }
}
