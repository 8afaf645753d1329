//! Allows only one process per data directory.
//!
//! The lock is an `fcntl` lock on the whole file, as taken by Java's `FileChannel.tryLock`, so that Kafka and this
//! program exclude each other. It belongs to the open file (`F_OFD_SETLK`) and not to the process, so a second open
//! within this process is refused too. Only Linux has both kinds; elsewhere, only this program sees the lock.

use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::path::Path;

use metadata_core::error::{Error, ErrorKind, Result};

use super::layout::DirectoryLayout;
use crate::disk::DiskContext;

/// Held while this process uses the data directory. The operating system releases it when the process ends for any
/// reason.
#[derive(Debug)]
pub struct DirectoryLock {
    file: File,
}

impl DirectoryLock {
    /// Takes the lock of a data directory, which is the file `.lock` in it. The file is created if it does not exist.
    ///
    /// # Errors
    /// `Unavailable`: another process holds the lock, or the file can't be opened.
    pub fn take(data_dir: &Path) -> Result<Self> {
        Self::acquire(&DirectoryLayout::new(data_dir).lock())
    }

    /// The holder of a data directory's lock, for messages: for example, `process 4711`. `None` if the lock is free; it
    /// is not taken.
    ///
    /// # Errors
    /// `Unavailable`: the lock file exists but can't be read.
    pub fn held_by(data_dir: &Path) -> Result<Option<String>> {
        let path = DirectoryLayout::new(data_dir).lock();
        let file = match File::open(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            opened => opened.context("open the lock", &path)?,
        };
        if !system::is_held(&file).context("check the lock", &path)? {
            return Ok(None);
        }
        Ok(Some(describe_holder(&file, &path)))
    }

    /// Takes the lock, or returns an error that names its holder.
    ///
    /// # Errors
    /// `Unavailable`: another process holds the lock, or the file can't be opened.
    pub fn acquire(path: &Path) -> Result<Self> {
        let options = OpenOptions::new().read(true).write(true).create(true).truncate(false).to_owned();
        let file = options.open(path).context("open the lock", path)?;
        if !system::try_lock(&file).context("lock", path)? {
            let holder = describe_holder(&file, path);
            let dir = path.parent().unwrap_or(path).display();
            let message = format!("the data directory {dir} is in use by {holder}; stop that process first");
            return Err(Error::not_applied(ErrorKind::Unavailable, message));
        }
        let mut lock = Self { file };
        lock.write_process_id().context("write to", path)?;
        Ok(lock)
    }

    /// Writes our process id into the file, so that others can name the holder in their errors. The lock itself is the
    /// operating system's, and does not depend on this.
    fn write_process_id(&mut self) -> io::Result<()> {
        self.file.set_len(0)?;
        writeln!(self.file, "{}", std::process::id())
    }
}

impl Drop for DirectoryLock {
    /// Closing the file would not be enough, because a child process that was just forked also has it open until it
    /// runs its own program. If unlocking fails, the operating system does it when the last of them closes the file.
    fn drop(&mut self) {
        let _ = self.file.set_len(0);
        system::unlock(&self.file);
    }
}

fn describe_holder(file: &File, path: &Path) -> String {
    match find_holder_id(file, path) {
        Some(id) => format!("process {id}"),
        None => "another process".to_owned(),
    }
}

/// The id of the process that holds the lock. For Kafka's kind of lock the kernel reports it. For ours it does not, so
/// we read the id that the holder wrote into the file.
fn find_holder_id(file: &File, path: &Path) -> Option<String> {
    if let Some(id) = system::holder(file) {
        return Some(id.to_string());
    }
    let text = std::fs::read_to_string(path).ok()?;
    let text = text.trim();
    let is_id = !text.is_empty() && text.len() <= 10 && text.bytes().all(|byte| byte.is_ascii_digit());
    if is_id { Some(text.to_owned()) } else { None }
}

#[cfg(target_os = "linux")]
mod system {
    use std::fs::File;
    use std::io;

    use nix::errno::Errno;
    use nix::fcntl::{FcntlArg, fcntl};
    use nix::libc;

    /// A lock of this kind on the whole file, whatever its size.
    pub(super) fn whole_file(kind: libc::c_int) -> libc::flock {
        // The kernel's constants fit, but their types differ between platforms.
        let l_type = kind as libc::c_short;
        let l_whence = libc::SEEK_SET as libc::c_short;
        libc::flock { l_type, l_whence, l_start: 0, l_len: 0, l_pid: 0 }
    }

    /// Takes the lock if it is free.
    pub(super) fn try_lock(file: &File) -> io::Result<bool> {
        match fcntl(file, FcntlArg::F_OFD_SETLK(&whole_file(libc::F_WRLCK))) {
            Ok(_) => Ok(true),
            Err(Errno::EAGAIN | Errno::EACCES) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }

    pub(super) fn unlock(file: &File) {
        let _ = fcntl(file, FcntlArg::F_OFD_SETLK(&whole_file(libc::F_UNLCK)));
    }

    /// Whether another open file or process holds it.
    pub(super) fn is_held(file: &File) -> io::Result<bool> {
        Ok(i32::from(find_conflicting_lock(file)?.l_type) != libc::F_UNLCK)
    }

    /// The process that holds it, if the lock belongs to a process and not to an open file.
    pub(super) fn holder(file: &File) -> Option<libc::pid_t> {
        find_conflicting_lock(file).ok().map(|lock| lock.l_pid).filter(|id| *id > 0)
    }

    /// The conflicting lock, or `F_UNLCK` if there is none.
    fn find_conflicting_lock(file: &File) -> io::Result<libc::flock> {
        let mut lock = whole_file(libc::F_WRLCK);
        fcntl(file, FcntlArg::F_OFD_GETLK(&mut lock))?;
        Ok(lock)
    }
}

#[cfg(not(target_os = "linux"))]
mod system {
    use std::fs::{File, TryLockError};
    use std::io;

    pub(super) fn try_lock(file: &File) -> io::Result<bool> {
        match file.try_lock() {
            Ok(()) => Ok(true),
            Err(TryLockError::WouldBlock) => Ok(false),
            Err(TryLockError::Error(error)) => Err(error),
        }
    }

    pub(super) fn unlock(file: &File) {
        let _ = file.unlock();
    }

    pub(super) fn is_held(file: &File) -> io::Result<bool> {
        match file.try_lock_shared() {
            Ok(()) => file.unlock().map(|()| false),
            Err(TryLockError::WouldBlock) => Ok(true),
            Err(TryLockError::Error(error)) => Err(error),
        }
    }

    pub(super) fn holder(_file: &File) -> Option<i32> {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_holder_is_refused_and_told_who_holds() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join(".lock");
        let held = DirectoryLock::acquire(&path).unwrap();
        let error = DirectoryLock::acquire(&path).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Unavailable);
        assert!(error.to_string().contains(&format!("process {}", std::process::id())), "{error}");
        assert!(error.to_string().contains(&dir.path().display().to_string()), "{error}");
        assert_eq!(DirectoryLock::held_by(dir.path()).unwrap(), Some(format!("process {}", std::process::id())));
        drop(held);
        assert_eq!(DirectoryLock::held_by(dir.path()).unwrap(), None);
        DirectoryLock::take(dir.path()).unwrap();
    }

    #[test]
    fn a_directory_without_a_lock_has_no_holder() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(DirectoryLock::held_by(dir.path()).unwrap(), None);
        assert!(std::fs::read_dir(dir.path()).unwrap().next().is_none(), "checking creates no file");
    }

    /// A child process has such a duplicate between fork and exec.
    #[test]
    fn a_duplicate_of_the_file_does_not_keep_the_lock() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join(".lock");
        let held = DirectoryLock::acquire(&path).unwrap();
        let duplicate = held.file.try_clone().unwrap();
        drop(held);
        DirectoryLock::acquire(&path).unwrap();
        drop(duplicate);
    }
}

#[cfg(all(test, target_os = "linux"))]
mod kafka {
    use std::io::{BufRead, BufReader};
    use std::process::{Command, Stdio};

    use nix::fcntl::{FcntlArg, fcntl};
    use nix::libc;

    use super::*;

    /// The environment variable with the path of the lock file, for the child process.
    const PATH: &str = "STORE_KRAFT_LOCK_PATH";

    /// Takes the lock as Java does, reports it, and holds it until standard input ends.
    ///
    /// Without the variable this is not the child process, and the test does nothing.
    #[test]
    fn child_that_locks_as_java_does() {
        let Ok(path) = std::env::var(PATH) else { return };
        let file = OpenOptions::new().write(true).open(path).unwrap();
        fcntl(&file, FcntlArg::F_SETLK(&system::whole_file(libc::F_WRLCK))).unwrap();
        println!("locked");
        let _ = io::stdin().read_line(&mut String::new());
    }

    #[test]
    fn a_kafka_that_runs_on_the_directory_keeps_us_out() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join(".lock");
        // A crashed process left its number in the file.
        std::fs::write(&path, "1").unwrap();
        let mut child = Command::new(std::env::current_exe().unwrap())
            .args(["--exact", "lock::kafka::child_that_locks_as_java_does", "--nocapture"])
            .env(PATH, &path)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut lines = BufReader::new(child.stdout.take().unwrap()).lines().map(Result::unwrap);
        assert!(lines.any(|line| line.ends_with("locked")), "the child ended without a lock");
        let error = DirectoryLock::acquire(&path).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Unavailable);
        assert!(error.to_string().contains(&format!("in use by process {};", child.id())), "{error}");
        assert_eq!(DirectoryLock::held_by(dir.path()).unwrap(), Some(format!("process {}", child.id())));
        drop(child.stdin.take());
        // Ignore any other output.
        for _line in lines {}
        assert!(child.wait().unwrap().success());
        DirectoryLock::acquire(&path).unwrap();
    }
}
