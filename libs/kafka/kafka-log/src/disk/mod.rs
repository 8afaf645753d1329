//! File access. Every write of this crate goes through this module, so that each error names its file, and tests can
//! simulate a full disk.
//!
//! To be durable on a POSIX file system, a file's data needs `fdatasync`, and a created, renamed or removed name needs
//! an `fsync` of its directory. All calls block, so they must not run on a worker of the async runtime.

#[cfg(any(test, feature = "testkit"))]
mod journal;

use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, FileExt, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use metadata_core::error::{Error, ErrorKind};

#[cfg(any(test, feature = "testkit"))]
pub use self::journal::{DiskJournal, DiskOperation};

/// Only the owner has access to what is created, because logs and snapshots hold credentials.
pub const PRIVATE_FILE: u32 = 0o600;
const PRIVATE_DIRECTORY: u32 = 0o700;

/// Creates a directory whose content need not be durable, unless it exists.
pub fn create_private_dir(path: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(PRIVATE_DIRECTORY).create(path)
}

/// A failed operation on a file.
#[derive(Debug, thiserror::Error)]
#[error("can't {operation} {}: {source}{}", path.display(), hint(source))]
pub struct DiskError {
    pub(crate) operation: &'static str,
    pub(crate) path: PathBuf,
    pub(crate) source: io::Error,
}

/// The next step for the operator, if there is an obvious one.
fn hint(error: &io::Error) -> &'static str {
    match error.kind() {
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => {
            "; make room, or move the whole directory to a larger disk, then start again"
        }
        io::ErrorKind::PermissionDenied => "; make it accessible to this user, then start again",
        _ => "",
    }
}

impl From<DiskError> for Error {
    /// For callers that only open or read. A caller that writes records must decide itself whether they were written.
    fn from(error: DiskError) -> Self {
        Self::not_applied(ErrorKind::Unavailable, error.to_string()).with_source(error.source)
    }
}

/// The result of an operation on a file.
pub type DiskResult<T> = Result<T, DiskError>;

/// Adds the operation and the file to an error.
pub trait DiskContext<T> {
    /// `operation` is a verb that fits after "can't", such as `read`.
    fn context(self, operation: &'static str, path: &Path) -> DiskResult<T>;
}

impl<T> DiskContext<T> for io::Result<T> {
    fn context(self, operation: &'static str, path: &Path) -> DiskResult<T> {
        self.map_err(|source| DiskError { operation, path: path.to_owned(), source })
    }
}

/// Access to the file system. Clones refer to the same disk.
#[derive(Debug, Clone, Default)]
pub struct FileSystem {
    #[cfg(any(test, feature = "testkit"))]
    room: Option<Arc<std::sync::atomic::AtomicU64>>,
    #[cfg(any(test, feature = "testkit"))]
    journal: Option<DiskJournal>,
    #[cfg(any(test, feature = "testkit"))]
    sync_takes: std::time::Duration,
}

impl FileSystem {
    /// A disk on which this many more bytes can be written.
    #[cfg(any(test, feature = "testkit"))]
    pub fn with_room(bytes: u64) -> Self {
        Self { room: Some(Arc::new(bytes.into())), ..Self::default() }
    }

    /// A disk that records its operations.
    #[cfg(any(test, feature = "testkit"))]
    pub fn noted_in(journal: DiskJournal) -> Self {
        Self { journal: Some(journal), ..Self::default() }
    }

    /// A disk on which each sync takes this long.
    #[cfg(any(test, feature = "testkit"))]
    pub fn slow(sync_takes: std::time::Duration) -> Self {
        Self { sync_takes, ..Self::default() }
    }

    #[cfg(any(test, feature = "testkit"))]
    #[expect(clippy::disallowed_methods, reason = "a disk blocks the thread that syncs")]
    fn simulate_sync_delay(&self) {
        std::thread::sleep(self.sync_takes);
    }

    /// Records a successful operation.
    #[cfg(any(test, feature = "testkit"))]
    fn note(&self, operation: impl FnOnce() -> DiskOperation) {
        if let Some(journal) = &self.journal {
            journal.note(operation());
        }
    }

    /// Takes room for up to `wanted` bytes, and returns how many there was room for.
    #[cfg(any(test, feature = "testkit"))]
    fn take_room(&self, wanted: usize) -> usize {
        use std::sync::atomic::Ordering::SeqCst;
        let Some(room) = &self.room else { return wanted };
        let had = room.try_update(SeqCst, SeqCst, |room| Some(room.saturating_sub(wanted as u64)));
        wanted.min(usize::try_from(had.unwrap_or(0)).unwrap_or(usize::MAX))
    }

    #[cfg(not(any(test, feature = "testkit")))]
    fn take_room(&self, wanted: usize) -> usize {
        wanted
    }

    /// Creates an empty file, or truncates an existing one. Its name is durable after [`Self::sync_dir`].
    pub fn create(&self, path: &Path) -> DiskResult<DiskFile> {
        let options =
            OpenOptions::new().read(true).write(true).create(true).truncate(true).mode(PRIVATE_FILE).to_owned();
        let file = self.open_with(&options, "create", path)?;
        #[cfg(any(test, feature = "testkit"))]
        self.note(|| DiskOperation::Create(path.to_owned()));
        Ok(file)
    }

    /// Opens an existing file for reading and writing.
    pub fn open(&self, path: &Path) -> DiskResult<DiskFile> {
        self.open_with(&OpenOptions::new().read(true).write(true).to_owned(), "open", path)
    }

    fn open_with(&self, options: &OpenOptions, operation: &'static str, path: &Path) -> DiskResult<DiskFile> {
        let file = options.open(path).context(operation, path)?;
        Ok(DiskFile { file: Arc::new(file), path: path.to_owned(), disk: self.clone() })
    }

    /// Durably replaces the file's content with `bytes`. Even after a power failure, readers see either the old content
    /// or the new.
    pub fn replace(&self, path: &Path, bytes: &[u8]) -> DiskResult<()> {
        let mut name = path.as_os_str().to_owned();
        name.push(".tmp");
        let temporary = PathBuf::from(name);
        let file = self.create(&temporary)?;
        file.write_at(bytes, 0)?;
        file.sync()?;
        drop(file);
        self.rename(&temporary, path)
    }

    /// Renames a file within its directory, durably.
    pub fn rename(&self, source: &Path, target: &Path) -> DiskResult<()> {
        fs::rename(source, target).context("rename", source)?;
        #[cfg(any(test, feature = "testkit"))]
        self.note(|| DiskOperation::Rename(source.to_owned(), target.to_owned()));
        self.sync_parent(target)
    }

    /// Fills the disk.
    #[cfg(any(test, feature = "testkit"))]
    pub fn fill(&self) {
        if let Some(room) = &self.room {
            room.store(0, std::sync::atomic::Ordering::SeqCst);
        }
    }

    /// Releases the room that a file takes.
    #[cfg(any(test, feature = "testkit"))]
    fn release_room(&self, path: &Path) {
        if let Some(room) = &self.room
            && let Ok(metadata) = fs::metadata(path)
        {
            room.fetch_add(metadata.len(), std::sync::atomic::Ordering::SeqCst);
        }
    }

    #[cfg(not(any(test, feature = "testkit")))]
    fn release_room(&self, _path: &Path) {}

    /// Removes a file, if it exists. Durable after [`Self::sync_dir`].
    pub fn remove(&self, path: &Path) -> DiskResult<()> {
        self.release_room(path);
        match fs::remove_file(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            other => other.context("remove", path),
        }?;
        #[cfg(any(test, feature = "testkit"))]
        self.note(|| DiskOperation::Remove(path.to_owned()));
        Ok(())
    }

    /// Durably creates a directory and its parents, if they do not exist.
    pub fn create_dir(&self, path: &Path) -> DiskResult<()> {
        if path.is_dir() {
            return Ok(());
        }
        if let Some(parent) = path.parent().filter(|parent| !parent.as_os_str().is_empty()) {
            self.create_dir(parent)?;
        }
        match DirBuilder::new().mode(PRIVATE_DIRECTORY).create(path) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists && path.is_dir() => Ok(()),
            other => other.context("create the directory", path),
        }?;
        self.sync_parent(path)
    }

    /// Makes changes to a directory's names durable.
    pub fn sync_dir(&self, path: &Path) -> DiskResult<()> {
        File::open(path).and_then(|dir| dir.sync_all()).context("sync the directory", path)?;
        #[cfg(any(test, feature = "testkit"))]
        self.simulate_sync_delay();
        #[cfg(any(test, feature = "testkit"))]
        self.note(|| DiskOperation::SyncDir(path.to_owned()));
        Ok(())
    }

    fn sync_parent(&self, path: &Path) -> DiskResult<()> {
        match path.parent() {
            Some(parent) if !parent.as_os_str().is_empty() => self.sync_dir(parent),
            _ => self.sync_dir(Path::new(".")),
        }
    }
}

/// An open file. Clones share it.
#[derive(Debug, Clone)]
pub struct DiskFile {
    file: Arc<File>,
    path: PathBuf,
    disk: FileSystem,
}

impl DiskFile {
    /// The path under which the file was opened.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The current size in bytes.
    #[expect(clippy::len_without_is_empty, reason = "as in std::fs::Metadata")]
    pub fn len(&self) -> DiskResult<u64> {
        Ok(self.file.metadata().context("read the size of", &self.path)?.len())
    }

    /// Writes all of `bytes` at `position`. After an error, some of them may have been written.
    pub fn write_at(&self, bytes: &[u8], position: u64) -> DiskResult<()> {
        let fitting_len = self.disk.take_room(bytes.len());
        let (fitting, excess) = bytes.split_at_checked(fitting_len).unwrap_or((bytes, &[]));
        let written = self.file.write_all_at(fitting, position);
        let written = if excess.is_empty() { written } else { Err(io::ErrorKind::StorageFull.into()) };
        written.context("write to", &self.path)?;
        #[cfg(any(test, feature = "testkit"))]
        self.disk.note(|| DiskOperation::Write(self.path.clone(), position, bytes.to_vec()));
        Ok(())
    }

    /// Fills `buffer` from `position` on.
    pub fn read_at(&self, buffer: &mut [u8], position: u64) -> DiskResult<()> {
        self.file.read_exact_at(buffer, position).context("read", &self.path)
    }

    /// Makes everything written so far durable. After an error, the content on disk is unknown, and the file must not
    /// be written to again, because a second sync may succeed although pages were lost.
    pub fn sync(&self) -> DiskResult<()> {
        self.file.sync_data().context("sync", &self.path)?;
        #[cfg(any(test, feature = "testkit"))]
        self.disk.simulate_sync_delay();
        #[cfg(any(test, feature = "testkit"))]
        self.disk.note(|| DiskOperation::Sync(self.path.clone()));
        Ok(())
    }

    /// Truncates the file to `length` bytes. Durable after [`Self::sync`].
    pub fn set_len(&self, length: u64) -> DiskResult<()> {
        self.file.set_len(length).context("truncate", &self.path)?;
        #[cfg(any(test, feature = "testkit"))]
        self.disk.note(|| DiskOperation::SetLen(self.path.clone(), length));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replaced_file_has_the_new_content_and_leaves_no_other() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a");
        let disk = FileSystem::default();
        disk.replace(&path, b"one").unwrap();
        disk.replace(&path, b"two").unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"two");
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
    }

    #[test]
    fn a_full_disk_names_the_file_and_keeps_the_old_content() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a");
        let disk = FileSystem::with_room(5);
        disk.replace(&path, b"one").unwrap();
        let error = disk.replace(&path, b"three").unwrap_err();
        assert!(error.to_string().contains("a.tmp"), "{error}");
        assert!(error.to_string().contains("make room"), "{error}");
        assert_eq!(fs::read(&path).unwrap(), b"one");
    }

    #[test]
    fn directories_are_created_with_their_parents() {
        let dir = tempfile::tempdir().unwrap();
        let disk = FileSystem::default();
        let deep = dir.path().join("a/b/c");
        disk.create_dir(&deep).unwrap();
        disk.create_dir(&deep).unwrap();
        assert!(deep.is_dir());
    }
}
