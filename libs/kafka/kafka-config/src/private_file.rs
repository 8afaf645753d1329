//! Files that only their owner can read. All such files, for operators and in data directories, are written here.

use std::fs::{self, File, FileType};
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::FileTypeExt as _;
use std::path::{Path, PathBuf};

use tempfile::NamedTempFile;

/// A file that is being written. It appears under its name only with [`Self::finish`]; without that, nothing of it
/// remains.
#[derive(Debug)]
pub struct PrivateFile {
    file: NamedTempFile,
    folder: PathBuf,
    /// The path with all symbolic links resolved.
    target_path: PathBuf,
    /// Whether there was a file at that path when this one was begun.
    replaces: bool,
}

impl PrivateFile {
    /// Begins a file at `path`. An existing regular file is replaced as a whole, also behind a symbolic link, which
    /// stays. The result is private even if the old file was readable by all users, because it is a new file with the
    /// old one's name.
    ///
    /// # Errors
    /// The folder is not writable, or there is something that is not a regular file ([`ErrorKind::InvalidInput`]).
    pub fn begin(path: &Path) -> io::Result<Self> {
        let (target_path, replaces) = match fs::metadata(path) {
            Ok(found) if found.is_file() => (path.canonicalize()?, true),
            Ok(found) => {
                return Err(unsuitable(format!("it is {}, not a regular file", describe_file_type(found.file_type()))));
            }
            Err(error) if error.kind() == ErrorKind::NotFound => match fs::read_link(path) {
                Ok(target) => {
                    return Err(unsuitable(format!("it is a link to {}, which is not there", target.display())));
                }
                Err(_) => (path.to_owned(), false),
            },
            Err(error) => return Err(error),
        };

        let parent = target_path.parent().filter(|folder| !folder.as_os_str().is_empty());
        let folder = parent.unwrap_or(Path::new(".")).to_owned();
        Ok(Self { file: NamedTempFile::new_in(&folder)?, folder, target_path, replaces })
    }

    /// Like [`Self::begin`], but only if there is no file yet.
    ///
    /// # Errors
    /// As [`Self::begin`], or a file exists ([`ErrorKind::AlreadyExists`]).
    pub fn begin_new(path: &Path) -> io::Result<Self> {
        let begun = Self::begin(path)?;
        if begun.replaces { Err(ErrorKind::AlreadyExists.into()) } else { Ok(begun) }
    }

    /// Writes the content durably: after a crash, or if the disk is full, the path has either the old content or the
    /// new.
    ///
    /// # Errors
    /// It can't be written, or a file was created there in the meantime ([`ErrorKind::AlreadyExists`]).
    pub fn finish(mut self, text: &[u8]) -> io::Result<()> {
        self.file.write_all(text)?;
        self.file.as_file().sync_all()?;
        if self.replaces {
            self.file.persist(&self.target_path)?;
        } else {
            self.file.persist_noclobber(&self.target_path)?;
        }
        File::open(&self.folder)?.sync_all()
    }
}

/// Writes a whole file: [`PrivateFile::begin`] followed by [`PrivateFile::finish`].
///
/// # Errors
/// As for these two.
pub fn write_private(path: &Path, text: impl AsRef<[u8]>) -> io::Result<()> {
    PrivateFile::begin(path)?.finish(text.as_ref())
}

fn unsuitable(reason: String) -> io::Error {
    io::Error::new(ErrorKind::InvalidInput, reason)
}

fn describe_file_type(file_type: FileType) -> &'static str {
    if file_type.is_dir() {
        "a directory"
    } else if file_type.is_block_device() || file_type.is_char_device() {
        "a device"
    } else if file_type.is_fifo() {
        "a pipe"
    } else if file_type.is_socket() {
        "a socket"
    } else {
        "something else"
    }
}

#[cfg(test)]
mod on_files {
    use std::fs::Permissions;
    use std::os::unix::fs::{PermissionsExt as _, symlink};
    use std::os::unix::net::UnixListener;

    use super::*;

    fn mode(path: &Path) -> u32 {
        fs::metadata(path).unwrap().permissions().mode() & 0o777
    }

    #[test]
    fn a_file_is_written_behind_a_link_and_is_its_owners_alone() {
        let outer = tempfile::tempdir().unwrap();
        let at = |name: &str| outer.path().join(name);
        fs::create_dir(at("far")).unwrap();
        fs::write(at("far/file"), "old").unwrap();
        fs::set_permissions(at("far/file"), Permissions::from_mode(0o644)).unwrap();
        symlink("far/file", at("link")).unwrap();
        symlink("link", at("link to link")).unwrap();
        let read_before = File::open(at("far/file")).unwrap();

        for name in ["new", "new", "link to link"] {
            write_private(&at(name), name).unwrap();
            assert_eq!((fs::read_to_string(at(name)).unwrap().as_str(), mode(&at(name))), (name, 0o600), "{name}");
        }
        assert!(at("link").is_symlink() && at("link to link").is_symlink());
        assert_eq!(fs::read_to_string(at("far/file")).unwrap(), "link to link");
        assert_eq!(io::read_to_string(read_before).unwrap(), "old", "who could read the old one reads the new one");
        assert!(write_private(&at("no/folder"), "x").is_err());
    }

    /// As root, `--write /dev/stdout` once replaced the machine's link to a device.
    #[test]
    fn what_is_not_a_regular_file_is_refused_by_name_and_stays() {
        let outer = tempfile::tempdir().unwrap();
        let at = |name: &str| outer.path().join(name);
        fs::create_dir(at("folder")).unwrap();
        let _listener = UnixListener::bind(at("socket")).unwrap();
        symlink("/dev/null", at("device")).unwrap();
        symlink("nowhere", at("dangling")).unwrap();
        let listed = || fs::read_dir(outer.path()).unwrap().count();
        let before = listed();
        for (name, reason) in [
            ("folder", "it is a directory, not a regular file"),
            ("socket", "it is a socket, not a regular file"),
            ("device", "it is a device, not a regular file"),
            ("dangling", "it is a link to nowhere, which is not there"),
        ] {
            let refused = write_private(&at(name), "x").unwrap_err();
            assert_eq!((refused.kind(), refused.to_string().as_str()), (ErrorKind::InvalidInput, reason), "{name}");
        }
        assert!(at("device").is_symlink() && at("dangling").is_symlink());
        assert_eq!(listed(), before);
    }

    #[test]
    fn a_new_file_replaces_nothing_not_even_what_comes_meanwhile() {
        let outer = tempfile::tempdir().unwrap();
        let path = outer.path().join("a");
        let first = PrivateFile::begin_new(&path).unwrap();
        let second = PrivateFile::begin_new(&path).unwrap();
        first.finish(b"first").unwrap();
        assert_eq!(second.finish(b"second").unwrap_err().kind(), ErrorKind::AlreadyExists);
        assert_eq!(PrivateFile::begin_new(&path).unwrap_err().kind(), ErrorKind::AlreadyExists);
        assert_eq!(fs::read_to_string(&path).unwrap(), "first");
        assert_eq!(fs::read_dir(outer.path()).unwrap().count(), 1, "nothing else is left");
    }
}
