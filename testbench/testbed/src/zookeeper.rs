//! The ZooKeeper that a verb works on: the one that its flags name, or a server that is started for it.

use std::time::Duration;

use diagnostics::Failure;
use preflight::ZooKeeperTarget;
use terminal::Shell;
use zk_servers::server::{ServerError, ServerOptions, ZkServer};
use zk_session::config::ConnectString;
use zk2kraft::cli::ZooKeeperArgs;

/// Largest Java heap of a server that we start: a million partitions take half of it. Memory that is not used is not
/// taken from the machine.
pub const HEAP: &str = "4g";
/// ZooKeeper's usual tick. It allows session timeouts from 4 to 40 s, including Kafka's 18 s.
pub const TICK: Duration = Duration::from_secs(2);
/// During large work, garbage collection can pause a small server for longer than Kafka's 18 s.
const LARGE_WORK_SESSION: Duration = Duration::from_secs(60);

/// The ZooKeeper that the flags name; otherwise a new one in a temporary folder, which runs until the returned server
/// is dropped.
///
/// # Errors
/// As [`ZooKeeperArgs::resolve`] and [`start_zookeeper`].
pub async fn open_or_start(
    args: &ZooKeeperArgs,
    shell: &Shell,
) -> Result<(ZooKeeperTarget, Option<ZkServer>), Failure> {
    if let Some(named) = args.resolve(shell)? {
        return Ok((named, None));
    }
    let options = ServerOptions { heap: HEAP.to_owned(), tick: TICK, ..ServerOptions::default() };
    let server = start_zookeeper(options, shell).await?;
    let args = ZooKeeperArgs::from_connect_string(server.address().parse::<ConnectString>()?);
    Ok((args.open(shell)?, Some(server)))
}

/// The same ZooKeeper, with sessions that outlive the longest pause of a busy server.
///
/// # Errors
/// As [`ZooKeeperTarget::new`].
pub fn for_large_work(zookeeper: ZooKeeperTarget) -> Result<ZooKeeperTarget, Failure> {
    let mut settings = zookeeper.settings;
    settings.client.session_timeout = settings.client.session_timeout.max(LARGE_WORK_SESSION);
    ZooKeeperTarget::new(settings)
}

/// A path below this one, on the same servers. Nothing is opened, and the path may not exist yet.
///
/// # Errors
/// The name can't be part of a path.
pub fn within(zookeeper: &ZooKeeperTarget, name: &str) -> Result<ZooKeeperTarget, Failure> {
    let mut settings = zookeeper.settings.clone();
    let chroot = format!("{}/{name}", settings.client.connect.chroot());
    settings.client.connect = settings.client.connect.with_chroot(&chroot)?;
    ZooKeeperTarget::new(settings)
}

/// Starts a real ZooKeeper on a loopback port, and prints its address to stderr. It ends when the value is dropped.
///
/// # Errors
/// No ZooKeeper can be found or installed, or it doesn't start.
pub async fn start_zookeeper(options: ServerOptions, shell: &Shell) -> Result<ZkServer, Failure> {
    let temporary = options.folder.is_none();
    let server = start_in_task(ZkServer::start(options)).await?;
    let folder = server.folder().display();
    if temporary {
        shell.note(format_args!("started a temporary ZooKeeper at {}, in {folder}", server.address()));
    } else {
        shell.note(format_args!("started a ZooKeeper at {}, in {folder}", server.address()));
    }
    Ok(server)
}

/// Starts servers in a task of its own, because it may block for minutes while ZooKeeper is downloaded, and Ctrl-C must
/// work meanwhile.
///
/// # Errors
/// The error of the start, as a failure.
pub async fn start_in_task<T: Send + 'static>(
    start: impl Future<Output = Result<T, ServerError>> + Send + 'static,
) -> Result<T, Failure> {
    let failure = || Failure::failed("can't start a ZooKeeper");
    match tokio::spawn(start).await {
        Ok(started) => started.map_err(|error| failure().because(&error)),
        Err(error) => Err(failure().because(&error)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_work_gets_a_longer_session_and_keeps_a_longer_one() {
        for (configured, expected) in [(18, 60), (90, 90)] {
            let args = ZooKeeperArgs::from_connect_string("a:1".parse().unwrap());
            let mut zookeeper = args.open(&Shell::new("test", false)).unwrap();
            zookeeper.settings.client.session_timeout = Duration::from_secs(configured);
            let zookeeper = for_large_work(zookeeper).unwrap();
            assert_eq!(zookeeper.settings.client.session_timeout.as_secs(), expected);
        }
    }
}
