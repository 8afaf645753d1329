//! Keeps root from working in a controller's data directory, because its owner could replace any file there with a
//! link.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use diagnostics::Failure;
use nix::unistd::{Gid, Uid, User, geteuid, setgid, setgroups, setuid};

/// The ids of the user who controls what this path leads to, and of that user's group; `None` if that is root. Usually
/// it is the owner of the directory. If root owns that and the path contains a link, it is the nearest other owner of a
/// folder above it, who may have made the link.
fn find_owner(data_dir: &Path) -> Option<(Uid, Gid)> {
    let path = std::path::absolute(data_dir).ok()?;
    let mut candidates = Vec::from_iter(fs::metadata(&path).ok());
    let has_link = path.ancestors().any(Path::is_symlink);
    if has_link {
        candidates.extend(path.ancestors().skip(1).filter_map(|folder| fs::metadata(folder).ok()));
    }
    let owned = candidates.into_iter().find(|metadata| metadata.uid() != 0)?;

    let uid = Uid::from_raw(owned.uid());
    let gid = match User::from_uid(uid) {
        Ok(Some(account)) => account.gid,
        Ok(None) | Err(_) => Gid::from_raw(owned.gid()),
    };
    Some((uid, gid))
}

/// If this process is root's, it goes on as the user who owns the directory.
///
/// # Errors
/// The system refuses that.
pub(crate) fn become_directory_owner(data_dir: &Path) -> Result<(), Failure> {
    if !geteuid().is_root() {
        return Ok(());
    }
    let Some((uid, gid)) = find_owner(data_dir) else { return Ok(()) };
    setgroups(&[gid]).and_then(|()| setgid(gid)).and_then(|()| setuid(uid)).map_err(|error| {
        Failure::failed(format!(
            "refusing to work as root in {}, and can't switch to the user who owns it",
            data_dir.display()
        ))
        .because(&error)
        .next(format!("run this as the user with the id {uid}"))
    })
}
