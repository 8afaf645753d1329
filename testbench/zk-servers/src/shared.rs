//! One real server for all tests of a process, with a separate path for each test.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering};

use tokio::sync::OnceCell;

use super::install::ZooKeeperRelease;
use super::maven::find_target_folder;
use super::server::{ServerError, ServerOptions, ZkServer};

/// The prefix of the folders in which shared servers keep their data.
const FOLDER_PREFIX: &str = "shared-zookeeper-";

/// A server that every test of this process may use, but none may stop or disturb. The first call starts it; it ends
/// with the process, and a later process deletes its data.
///
/// # Errors
/// The same as for [`ZkServer::start`]. A test that needs a real ZooKeeper must fail then, not skip.
pub async fn start_shared_server() -> Result<&'static ZkServer, ServerError> {
    start_shared_server_of(ZooKeeperRelease::default()).await
}

/// As [`start_shared_server`], of this release.
///
/// # Errors
/// The same.
pub async fn start_shared_server_of(release: ZooKeeperRelease) -> Result<&'static ZkServer, ServerError> {
    static SERVERS: [OnceCell<ZkServer>; ZooKeeperRelease::ALL.len()] = [const { OnceCell::const_new() }; _];
    let start = || async {
        let folder = Some(own_folder(&find_target_folder()).join(release.version()));
        ZkServer::start(ServerOptions { release, folder, ..ServerOptions::default() }).await
    };
    SERVERS[release as usize].get_or_try_init(start).await
}

/// A folder named after our process id. A value in a static is never dropped, so the folders of processes that have
/// ended are removed here.
fn own_folder(all: &Path) -> PathBuf {
    for entry in fs::read_dir(all).into_iter().flatten().flatten() {
        let name = entry.file_name();
        let owner = name.to_str().and_then(|name| name.strip_prefix(FOLDER_PREFIX));
        if owner.is_some_and(|pid| Path::new("/proc/self").exists() && !Path::new("/proc").join(pid).exists()) {
            // Another process may be cleaning up too.
            _ = fs::remove_dir_all(entry.path());
        }
    }
    all.join(format!("{FOLDER_PREFIX}{}", std::process::id()))
}

/// A unique absolute path with a single name, which no other caller in this process gets.
pub fn unique_path() -> String {
    static COUNT: AtomicU32 = AtomicU32::new(0);
    format!("/test-{}", COUNT.fetch_add(1, Ordering::Relaxed))
}
