//! The process's limit of open files. The usual limit of 1,024 is too low for even one listener's connections.

use nix::sys::resource::{Resource, getrlimit, rlim_t, setrlimit};

/// Enough for a dozen listeners at their connection limit, even if each connection needs a second one to a broker.
const WANTED: rlim_t = 100_000;
/// Below this limit, two full listeners would leave no file descriptors for the log and the control socket.
const WARN_BELOW: rlim_t = 8_192;

/// Raises the soft limit as far as the hard one allows, and warns if that is not enough.
pub fn raise_open_files_limit() {
    match raise() {
        Ok(limit) if limit < WARN_BELOW => tracing::warn!(
            "this process may open only {limit} files, so idle clients can keep brokers out: raise the hard limit to \
             {WANTED} (`ulimit -Hn`, or LimitNOFILE of systemd)"
        ),
        Ok(_) => {}
        Err(error) => tracing::warn!(%error, "the limit of open files could not be raised"),
    }
}

fn raise() -> nix::Result<rlim_t> {
    let (soft, hard) = getrlimit(Resource::RLIMIT_NOFILE)?;
    let raised = soft.max(WANTED.min(hard));
    setrlimit(Resource::RLIMIT_NOFILE, raised, hard)?;
    Ok(raised)
}
