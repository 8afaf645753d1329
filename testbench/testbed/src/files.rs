//! Copies of folders, as an operator makes them for a backup.

use std::path::Path;
use std::{fs, io};

/// Copies the files in and below a folder into another one. Sockets and links are left out.
///
/// # Errors
/// A folder can't be read or created, or a file can't be copied.
pub fn copy_folder(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        match entry.file_type()? {
            kind if kind.is_dir() => copy_folder(&entry.path(), &target)?,
            kind if kind.is_file() => drop(fs::copy(entry.path(), target)?),
            _ => {}
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_is_copied_with_what_is_below_it() {
        let folder = tempfile::tempdir().unwrap();
        let from = folder.path().join("from");
        let to = folder.path().join("to");
        std::fs::create_dir_all(from.join("version-2")).unwrap();
        std::fs::write(from.join("version-2/log.1"), "znodes").unwrap();
        std::fs::write(from.join("myid"), "1").unwrap();
        copy_folder(&from, &to).unwrap();
        assert_eq!(std::fs::read_to_string(to.join("version-2/log.1")).unwrap(), "znodes");
        assert_eq!(std::fs::read_to_string(to.join("myid")).unwrap(), "1");
    }
}
