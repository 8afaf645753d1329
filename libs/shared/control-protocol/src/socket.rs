//! Where the socket is.
//!
//! It is `control.sock` in the data directory. The path of a Unix socket has at most about 100 bytes, so if it would be
//! longer, the socket is in a private folder below the system's temporary one, and `control.path` in the data directory
//! contains its path.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use diagnostics::{Failure, FailureCode};
use kafka_config::private_file::write_private;
use tempfile::TempDir;
use tokio::net::UnixListener;

/// The name of the socket's file.
pub const SOCKET_FILE: &str = "control.sock";
/// The name of the file that contains the socket's path, if the socket can't be in the data directory.
const POINTER_FILE: &str = "control.path";

/// A length of a socket's path that is safe on every Unix. The lowest limit is 104 bytes, including the closing zero.
const PATH_BYTES_MAX: usize = 100;
/// The prefix of the folder in which a socket is created. The folder is private, so that no other user can open the
/// socket before its mode is set.
const FOLDER_PREFIX: &str = ".control-";
/// The socket's name in that folder. It is short, so that the path stays within the limit.
const STAGING_FILE: &str = "s";
/// The prefix of the folder below the temporary one.
const TEMP_FOLDER_PREFIX: &str = "zk2kraft-control-";
/// A longer pointer file is ignored.
const POINTER_BYTES_MAX: u64 = 4096;

/// A bound socket. Dropping it removes its files.
#[derive(Debug)]
pub struct BoundSocket {
    socket: PathBuf,
    pointer: Option<PathBuf>,
    _folder: Option<TempDir>,
}

impl Drop for BoundSocket {
    fn drop(&mut self) {
        for file in [Some(&self.socket), self.pointer.as_ref()].into_iter().flatten() {
            // The file can't belong to a later process, because we still hold the directory's lock.
            if let Err(error) = fs::remove_file(file) {
                tracing::debug!("{} was not removed: {error}", file.display());
            }
        }
    }
}

fn is_short_enough(path: &Path) -> bool {
    path.as_os_str().as_bytes().len() <= PATH_BYTES_MAX
}

/// Binds the socket of a data directory whose lock we hold, so any socket that is there belongs to a dead process.
///
/// # Errors
/// The socket or its folder can't be created.
pub fn bind_socket(data_dir: &Path) -> Result<(UnixListener, BoundSocket), Failure> {
    bind_in(data_dir, &std::env::temp_dir()).map_err(|error| {
        Failure::failed(format!("can't create the control socket of {}", data_dir.display()))
            .classify(FailureCode::DirectoryUnusable)
            .because_of(error)
            .next("check the permissions and the free space of the data directory and of the temporary folder")
    })
}

fn bind_in(data_dir: &Path, temporary: &Path) -> io::Result<(UnixListener, BoundSocket)> {
    remove_left_overs(data_dir);
    let staging_folder = create_private_folder(FOLDER_PREFIX, data_dir)?;
    let staging_socket = staging_folder.path().join(STAGING_FILE);
    if is_short_enough(&staging_socket) {
        let listener = bind_at(&staging_socket)?;
        let socket = data_dir.join(SOCKET_FILE);
        // The rename moves the socket, and replaces that of a dead process atomically.
        fs::rename(&staging_socket, &socket)?;
        return Ok((listener, BoundSocket { socket, pointer: None, _folder: None }));
    }

    let temp_folder = create_private_folder(TEMP_FOLDER_PREFIX, temporary)?;
    let socket = temp_folder.path().join(SOCKET_FILE);
    let listener = bind_at(&socket)?;
    let pointer = data_dir.join(POINTER_FILE);
    write_private(&pointer, socket.as_os_str().as_bytes())?;
    Ok((listener, BoundSocket { socket, pointer: Some(pointer), _folder: Some(temp_folder) }))
}

fn create_private_folder(prefix: &str, parent: &Path) -> io::Result<TempDir> {
    tempfile::Builder::new().prefix(prefix).permissions(Permissions::from_mode(0o700)).tempdir_in(parent)
}

fn bind_at(path: &Path) -> io::Result<UnixListener> {
    let listener = UnixListener::bind(path)?;
    fs::set_permissions(path, Permissions::from_mode(0o600))?;
    Ok(listener)
}

/// Removes what a killed process left: its socket, its pointer and the folders that the socket was in.
fn remove_left_overs(data_dir: &Path) {
    if let Some(socket) = read_pointer(data_dir) {
        let temp_folder = socket.parent().filter(|folder| {
            folder.file_name().is_some_and(|name| name.as_bytes().starts_with(TEMP_FOLDER_PREFIX.as_bytes()))
        });
        if let Some(folder) = temp_folder {
            log_if_not_removed(fs::remove_file(&socket));
            log_if_not_removed(fs::remove_dir(folder));
        }
        log_if_not_removed(fs::remove_file(data_dir.join(POINTER_FILE)));
    }
    log_if_not_removed(fs::remove_file(data_dir.join(SOCKET_FILE)));

    for entry in fs::read_dir(data_dir).into_iter().flatten().flatten() {
        if entry.file_name().as_bytes().starts_with(FOLDER_PREFIX.as_bytes()) {
            log_if_not_removed(fs::remove_file(entry.path().join(STAGING_FILE)));
            log_if_not_removed(fs::remove_dir(entry.path()));
        }
    }
}

fn log_if_not_removed(result: io::Result<()>) {
    if let Err(error) = result
        && error.kind() != io::ErrorKind::NotFound
    {
        tracing::debug!("a left-over of an earlier process was not removed: {error}");
    }
}

/// Where the socket of a data directory would be.
pub(crate) fn find(data_dir: &Path) -> PathBuf {
    read_pointer(data_dir).unwrap_or_else(|| data_dir.join(SOCKET_FILE))
}

fn read_pointer(data_dir: &Path) -> Option<PathBuf> {
    let path = data_dir.join(POINTER_FILE);
    if fs::metadata(&path).ok()?.len() > POINTER_BYTES_MAX {
        return None;
    }
    let bytes = fs::read(path).ok()?;
    let socket = PathBuf::from(std::ffi::OsStr::from_bytes(&bytes));
    if socket.is_absolute() && is_short_enough(&socket) { Some(socket) } else { None }
}

#[cfg(test)]
mod tests {
    use tokio::net::UnixStream;

    use super::*;

    #[tokio::test]
    async fn the_socket_is_private_and_goes_with_its_owner() {
        let dir = tempfile::tempdir().unwrap();
        let (listener, place) = bind_socket(dir.path()).unwrap();
        let socket = find(dir.path());
        assert_eq!(socket, dir.path().join(SOCKET_FILE));
        assert_eq!(fs::metadata(&socket).unwrap().permissions().mode() & 0o777, 0o600);
        let (connected, accepted) = tokio::join!(UnixStream::connect(&socket), listener.accept());
        assert!(connected.is_ok() && accepted.is_ok());
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1, "nothing but the socket is left");
        drop((listener, place));
        assert!(!socket.exists());
    }

    #[tokio::test]
    async fn the_socket_of_a_dead_process_is_replaced() {
        let dir = tempfile::tempdir().unwrap();
        let (listener, place) = bind_socket(dir.path()).unwrap();
        // Killed: the files are left.
        std::mem::forget(place);
        drop(listener);
        assert!(UnixStream::connect(find(dir.path())).await.is_err(), "no process listens");
        let (_listener, _place) = bind_socket(dir.path()).unwrap();
        assert!(UnixStream::connect(find(dir.path())).await.is_ok());
    }

    #[tokio::test]
    async fn a_long_path_has_its_socket_elsewhere_and_a_file_says_where() {
        let outer = tempfile::tempdir().unwrap();
        let temporary = tempfile::tempdir().unwrap();
        let dir = outer.path().join("d".repeat(120));
        fs::create_dir(&dir).unwrap();
        let (listener, place) = bind_in(&dir, temporary.path()).unwrap();
        let socket = find(&dir);
        assert!(socket.starts_with(temporary.path()));
        assert!(UnixStream::connect(&socket).await.is_ok());
        let folder = fs::metadata(socket.parent().unwrap()).unwrap();
        assert_eq!(folder.permissions().mode() & 0o777, 0o700);
        // Killed, and started again: the old folder is removed.
        std::mem::forget(place);
        drop(listener);
        let (_listener, place) = bind_in(&dir, temporary.path()).unwrap();
        assert!(!socket.exists());
        assert_eq!(fs::read_dir(temporary.path()).unwrap().count(), 1);
        drop(place);
        assert_eq!(fs::read_dir(temporary.path()).unwrap().count(), 0);
        assert_eq!(fs::read_dir(&dir).unwrap().count(), 0);
    }

    #[test]
    fn a_pointer_that_makes_no_sense_is_no_pointer() {
        let dir = tempfile::tempdir().unwrap();
        for content in ["", "relative", &format!("/{}", "x".repeat(200)), &"/x".repeat(4096)] {
            fs::write(dir.path().join(POINTER_FILE), content).unwrap();
            assert_eq!(find(dir.path()), dir.path().join(SOCKET_FILE), "{content:.20}");
        }
    }
}
