//! The brokers that the request names: their settings and their log directories.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;

use control_protocol::explain_store_error;
use deployment::restart::disks::BrokerLogs;
use diagnostics::Failure;
use kafka_config::{BrokerConfig, ConfigError};
use kafka_log::BrokerDir;
use metadata_core::id::NodeId;
use nix::unistd::geteuid;

use super::ExportRequest;

/// The brokers that an export was given.
pub struct NamedBrokers {
    /// Each broker's directories, in the order in which they were named.
    pub logs: Vec<BrokerLogs>,
    /// The settings of those whose file was named.
    pub configs: Vec<(NodeId, BrokerConfig)>,
}

impl NamedBrokers {
    pub(super) fn read(request: &ExportRequest) -> Result<Self, Failure> {
        let mut configs = Vec::new();
        for file in &request.broker_configs {
            let unusable = |error| Failure::failed("a broker's configuration can't be used").because(&error);
            let config = BrokerConfig::read(file).map_err(unusable)?;
            let id = config.id().ok_or_else(|| {
                unusable(ConfigError::new(format!("{} has no broker.id", file.display())))
                    .next("add broker.id: it is in meta.properties of the broker's log directories")
            })?;
            configs.push((id, config));
        }

        // With `--combined`, `--broker-dir` replaces the broker's `log.dirs`, because a volume may be mounted at
        // another path here than in the broker's container.
        let is_elsewhere = |id: &NodeId| request.combined && request.broker_dirs.iter().any(|(named, _)| named == id);
        let configured = configs.iter().filter(|(id, _)| !is_elsewhere(id));
        let configured = configured.flat_map(|(id, config)| config.log_dirs().into_iter().map(|dir| (*id, dir)));
        let logs = inspect_log_dirs(request.broker_dirs.iter().cloned().chain(configured))?;
        if request.combined {
            require_all_log_dirs(&logs, &configs)?;
        }
        Ok(Self { logs, configs })
    }

    /// A reason against the export for each log directory that belongs to another user, because Kafka might be unable
    /// to read the files that we write there.
    pub(super) fn find_foreign_owners(&self) -> impl Iterator<Item = String> {
        self.logs.iter().flat_map(|broker| &broker.dirs).filter_map(|dir| {
            let metadata = dir.path.join("meta.properties").metadata().or_else(|_| dir.path.metadata()).ok()?;
            let user = metadata.uid();
            let group = metadata.gid();
            if user == geteuid().as_raw() {
                return None;
            }
            Some(format!(
                "{} belongs to user {user}: run this as that user, in a container with --user {user}:{group}",
                dir.path.display()
            ))
        })
    }
}

/// Checks that all log directories of each broker are named. That requires the broker's settings, because only they
/// show whether one was left out.
fn require_all_log_dirs(logs: &[BrokerLogs], configs: &[(NodeId, BrokerConfig)]) -> Result<(), Failure> {
    for BrokerLogs { id, .. } in logs {
        if !configs.iter().any(|(configured, _)| configured == id) {
            return Err(Failure::usage(format!("the settings of broker {id} are not known"))
                .next("name them with --broker-config"));
        }
    }
    for (id, config) in configs {
        let named = logs.iter().find(|broker| broker.id == *id).map_or(0, |broker| broker.dirs.len());
        if named != config.log_dirs().len().max(1) {
            return Err(Failure::usage(format!(
                "{named} log directories of broker {id} are named, but its settings have {}",
                config.log_dirs().len()
            ))
            .next("give --broker-dir once for each, in the order of log.dirs"));
        }
    }
    Ok(())
}

fn inspect_log_dirs(named: impl Iterator<Item = (NodeId, PathBuf)>) -> Result<Vec<BrokerLogs>, Failure> {
    let mut brokers: BTreeMap<NodeId, Vec<BrokerDir>> = BTreeMap::new();
    for (id, path) in named {
        // Two paths may lead to the same directory.
        let path = path.canonicalize().map_err(|error| {
            Failure::failed(format!("{} of broker {id} can't be used", path.display()))
                .because(&error)
                .next(format!("mount its log directory there, or name that with --broker-dir {id}=DIR; this user must be able to read and write it"))
        })?;
        let dirs = brokers.entry(id).or_default();
        if !dirs.iter().any(|dir| dir.path == path) {
            dirs.push(BrokerDir::inspect(&path).map_err(explain_store_error)?);
        }
    }
    Ok(brokers.into_iter().map(|(id, dirs)| BrokerLogs { id, dirs }).collect())
}
