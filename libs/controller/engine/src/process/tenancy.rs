//! The directories and addresses that the controllers of this process use.
//!
//! Dropping a controller only begins its stop. The directory's lock can't tell such a controller from one that stays, so a new
//! controller looks here, and waits for one that is leaving.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use data_directory::data_dir::in_use_failure;
use diagnostics::Failure;
use kafka_config::controller_config::ControllerConfig;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::timeout;

/// How long a start waits for the stop of an earlier controller. A stop takes longer only if its disk or a store hangs.
const LEFT_WITHIN: Duration = Duration::from_secs(60);

static TENANTS: Mutex<Vec<Tenant>> = Mutex::new(Vec::new());

/// A controller of this process.
#[derive(Clone)]
struct Tenant {
    data_dir: PathBuf,
    addresses: BTreeSet<String>,
    is_leaving: watch::Receiver<bool>,
    /// Closes when its [`Tenancy`] is dropped.
    presence: watch::Receiver<()>,
}

impl Tenant {
    fn has_left(&self) -> bool {
        self.presence.has_changed().is_err()
    }
}

/// Reserves a directory for one controller of this process, until it is dropped.
pub(super) struct Tenancy {
    _presence: watch::Sender<()>,
}

impl Tenancy {
    /// Waits for the controllers of this process that are stopping, and have the directory or an address of `config`. `is_leaving`
    /// says whether the stop of the new controller has been requested.
    ///
    /// # Errors
    /// Another controller of this process keeps the directory.
    pub(super) async fn begin(config: &ControllerConfig, is_leaving: watch::Receiver<bool>) -> Result<Self, Failure> {
        let path = &config.data_dir;
        let (sender, presence) = watch::channel(());
        let addresses = [&config.listener, &config.peer_listener, &config.metrics_listener];
        let tenant = Tenant {
            data_dir: std::path::absolute(path).unwrap_or_else(|_| path.clone()),
            addresses: addresses.into_iter().flatten().cloned().collect(),
            is_leaving,
            presence,
        };

        while let Some(mut earlier) = enter_or_find_leaving(&tenant)? {
            if timeout(LEFT_WITHIN, earlier.presence.changed()).await.is_err() {
                return Err(in_use_failure(&earlier.data_dir, "an earlier controller of this program")
                    .why(format!("it has not finished its stop within {} s", LEFT_WITHIN.as_secs()))
                    .next("check the disk and the stores that it writes to, then try again"));
            }
        }
        Ok(Self { _presence: sender })
    }
}

/// Adds `new` to the tenants, or returns one that has to leave first.
fn enter_or_find_leaving(new: &Tenant) -> Result<Option<Tenant>, Failure> {
    let mut tenants = TENANTS.lock();
    tenants.retain(|tenant| !tenant.has_left());
    for tenant in tenants.iter() {
        let has_directory = is_same_directory(&tenant.data_dir, &new.data_dir);
        let has_address = !tenant.addresses.is_disjoint(&new.addresses);
        if *tenant.is_leaving.borrow() && (has_directory || has_address) {
            return Ok(Some(tenant.clone()));
        }
        if has_directory {
            return Err(in_use_failure(&new.data_dir, "another controller of this program")
                .next("use that one, or stop it first"));
        }
    }
    tenants.push(new.clone());
    Ok(None)
}

/// Links can only be resolved once the directory exists, so this is not done in advance.
fn is_same_directory(one: &Path, other: &Path) -> bool {
    one == other || matches!((one.canonicalize(), other.canonicalize()), (Ok(one), Ok(other)) if one == other)
}
