//! The flags that say what to check, and the check itself.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use checks::{BrokerFile, Code, ControllerFacts, Finding, MigrationProcedure, check_all};
use controller::{describe_controllers, read_client_security};
use deployment::setup::MigrationSetup;
use diagnostics::Failure;
use kafka_config::BrokerConfig;
use kafka_wire::client::ChannelSecurity;
use metadata_core::id::NodeId;
use metadata_core::metadata_version::MetadataVersion;
use store_zk::access_lists::PARTITIONS_READ_MAX;
use terminal::Shell;

use super::changes::describe_changes;
use super::clients::read_groups;
use super::gather::list_znodes_outside_chroot;
use super::machines::add_machines;
use super::second_reading::confirm_differences;
use super::transactions::FirstReading;
use super::{ZooKeeperCluster, gather};
use crate::backup;
use crate::cli::{AcceptArgs, ZooKeeperArgs, ZooKeeperTarget, read_channel_security, unusable_file};

/// What to check.
#[derive(clap::Args)]
pub(crate) struct CheckArgs {
    #[command(flatten)]
    pub(crate) zookeeper: ZooKeeperArgs,

    /// Check this file, written by `backup` or `rehearse --dump`, instead of a live ZooKeeper
    #[arg(long, value_name = "FILE")]
    pub(crate) from: Option<PathBuf>,

    /// The brokers' server.properties, to check their settings too, for example brokers/*.properties
    #[arg(long, value_name = "FILE", num_args = 1..)]
    broker_config: Vec<PathBuf>,

    #[command(flatten)]
    way: WayArgs,

    #[command(flatten)]
    pub(crate) accept: AcceptArgs,

    /// The ids that the controllers will have, unless their file has them; no broker may have one of them
    #[arg(long, value_name = "ID,..", value_delimiter = ',', default_values_t = [3000, 3001, 3002])]
    node_ids: Vec<i32>,

    /// The metadata version that the migration will start with, unless the controllers' file has it
    #[arg(long, value_name = "VERSION", default_value_t = MetadataVersion::LATEST_PRODUCTION)]
    metadata_version: MetadataVersion,
}

/// How to ask brokers for their settings, and what to check them for.
#[derive(clap::Args, Default)]
pub(crate) struct WayArgs {
    /// How to connect to brokers whose listener is not PLAINTEXT, to ask for their settings: a file with Kafka's client
    /// settings; by default the keys zk2kraft.client.* in the controllers' file
    #[arg(long, value_name = "FILE")]
    broker_client_config: Option<PathBuf>,

    /// The listener at which brokers will find the controllers, if you have chosen it; by default the brokers'
    /// inter-broker listener
    #[arg(long, value_name = "NAME")]
    inter_broker_listener: Option<String>,

    /// The brokers will get migration settings first, as in docs/guides/migration-mode.md: leave out what matters only
    /// for brokers without them
    #[arg(long)]
    migration_mode: bool,
}

impl WayArgs {
    /// How to connect to brokers.
    ///
    /// # Errors
    /// A file can't be read or used.
    pub(crate) fn read_security(&self, file: &ZooKeeperArgs) -> Result<ChannelSecurity, Failure> {
        match (&self.broker_client_config, &file.zookeeper_config) {
            (None, Some(path)) => {
                read_client_security(&file.read_quorum_config()?).map_err(|error| unusable_file(path, &error))
            }
            (client, _) => read_channel_security(client.as_deref()),
        }
        .map(|it| file.route(it))
    }

    /// What is known of the controllers from their file, which may be unfinished or absent, and from these flags.
    ///
    /// # Errors
    /// The file can't be read, or a value in it can't be used.
    pub(crate) fn read_controller_facts(&self, file: &ZooKeeperArgs) -> Result<ControllerFacts, Failure> {
        let unusable = |error| unusable_file(file.zookeeper_config.as_deref().unwrap_or(Path::new("")), &error);
        let mut facts = describe_controllers(&file.read_quorum_config()?).map_err(unusable)?;
        if let Some(name) = &self.inter_broker_listener {
            facts.inter_broker_listener = Some(name.to_uppercase());
        }
        if self.migration_mode || file.setup.as_ref().is_some_and(|it| it.file.brokers.migration_mode) {
            facts.procedure = MigrationProcedure::MigrationMode;
        }
        let missing = file.setup.iter().flat_map(|it| &it.missing);
        facts.missing_files = missing.map(|(name, how)| (format!("secrets/{name}"), how.clone())).collect();
        Ok(facts)
    }
}

impl CheckArgs {
    /// The cluster and the machines of `zk2kraft.toml`.
    ///
    /// # Errors
    /// Its ZooKeeper can't be reached, or has another cluster.
    pub(crate) async fn from_setup(setup: MigrationSetup) -> Result<Self, Failure> {
        let (zookeeper, metadata_version) =
            (ZooKeeperArgs::of_setup(&setup).await?, MetadataVersion::LATEST_PRODUCTION);
        Ok(Self {
            zookeeper,
            from: None,
            broker_config: Vec::new(),
            way: WayArgs::default(),
            accept: AcceptArgs::default(),
            node_ids: Vec::new(),
            metadata_version,
        })
    }

    pub(crate) fn migration_mode(&self) -> bool {
        self.way.migration_mode || self.zookeeper.setup.as_ref().is_some_and(|it| it.file.brokers.migration_mode)
    }

    /// Gathers the facts, and applies every rule.
    ///
    /// # Errors
    /// ZooKeeper or a file on this machine can't be read.
    pub(crate) async fn examine(&self, shell: &Shell) -> Result<CheckResults, Failure> {
        let (zookeeper, mut cluster) = self.gather(shell).await?;
        let security = self.way.read_security(&self.zookeeper)?;
        let offsets = FirstReading::take(&cluster.facts, &security).await;
        if self.from.is_none() {
            cluster.facts.zookeeper.beside_chroot = list_znodes_outside_chroot(&zookeeper).await?;
            cluster.facts.brokers.groups = read_groups(&cluster.facts, &security).await;
        }
        if let Some(setup) = &self.zookeeper.setup {
            add_machines(setup, &security, &mut cluster.facts).await?;
        }
        if self.from.is_none() {
            confirm_differences(&zookeeper, self.zookeeper.setup.as_deref(), &mut cluster).await?;
        }
        cluster.facts.transactions = offsets.confirm(&security).await;
        let has_file = self.zookeeper.setup.is_some() || self.zookeeper.zookeeper_config.is_some();
        let (findings, deferred) = defer_file_findings(check_all(&cluster.facts), has_file);
        let changes =
            self.zookeeper.setup.iter().flat_map(|it| describe_changes(&it.file, &cluster.facts.machines)).collect();
        Ok(CheckResults { zookeeper, cluster, findings, changes, deferred })
    }

    /// Only what ZooKeeper and the brokers say.
    ///
    /// # Errors
    /// As [`Self::examine`].
    pub(crate) async fn gather(&self, shell: &Shell) -> Result<(ZooKeeperTarget, ZooKeeperCluster), Failure> {
        let zookeeper = backup::open_live_or_backup(&self.zookeeper, self.from.as_deref(), shell)?;
        let mut controllers = self.way.read_controller_facts(&self.zookeeper)?;
        if controllers.ids.is_empty() {
            controllers.ids = self.node_ids.iter().copied().map(NodeId).collect();
        }
        controllers.metadata_version =
            self.zookeeper.read_quorum_config()?.metadata_version.unwrap_or(self.metadata_version);
        let security = self.way.read_security(&self.zookeeper)?;
        let mut cluster = gather(&zookeeper, &controllers, self.read_broker_configs()?, &security).await?;
        cluster.facts.accepted = self.accept.with_file(self.zookeeper.setup.as_ref().map(|it| &it.file));
        Ok((zookeeper, cluster))
    }

    /// The ZooKeeper, if the flags name a live one.
    pub(crate) fn open_zookeeper(&self, shell: &Shell) -> Result<Option<ZooKeeperTarget>, Failure> {
        self.zookeeper.resolve(shell)
    }

    /// The brokers' files, by name.
    ///
    /// # Errors
    /// One can't be read.
    pub(crate) fn read_broker_configs(&self) -> Result<Vec<BrokerFile>, Failure> {
        let unusable = |error| Failure::failed("a broker's configuration can't be used").because(&error);
        let read = |file: &PathBuf| {
            Ok(BrokerFile { name: file.display().to_string(), config: BrokerConfig::read(file).map_err(unusable)? })
        };
        self.broker_config.iter().map(read).collect()
    }
}

/// Findings that only say what the controllers' file lacks, and that `init` writes into it.
const WRITTEN_BY_INIT: [Code; 7] = [
    Code::AuthorizerMissing,
    Code::ControlPlaneListener,
    Code::ControllerListenerOpen,
    Code::ListenerMismatch,
    Code::SettingDiffers,
    Code::SettingUnverified,
    Code::ZnodesOpen,
];

/// Without a controllers' file, nearly every cluster would be blocked by what that file lacks. Returns the other
/// findings, and the codes of those.
fn defer_file_findings(findings: Vec<Finding>, has_file: bool) -> (Vec<Finding>, BTreeSet<&'static str>) {
    let (kept, deferred): (_, Vec<_>) =
        findings.into_iter().partition(|it| has_file || !WRITTEN_BY_INIT.contains(&it.code));
    (kept, deferred.iter().map(|it| it.code.name()).collect())
}

/// What was looked at, and what was found.
pub(crate) struct CheckResults {
    pub(crate) zookeeper: ZooKeeperTarget,
    pub(crate) cluster: ZooKeeperCluster,
    pub(crate) findings: Vec<Finding>,
    /// What will change on the machines, as the lines of a diff.
    pub(crate) changes: Vec<String>,
    /// What can't be judged until there is a controllers' file.
    pub(crate) deferred: BTreeSet<&'static str>,
}

impl CheckResults {
    /// Whether it takes minutes to read every znode with its access list, as a backup and a rehearsal do.
    pub(crate) fn is_large(&self) -> bool {
        self.cluster.facts.image.as_ref().is_some_and(|image| image.topics().partition_count() > PARTITIONS_READ_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_the_controllers_file_lacks_is_a_finding_only_if_there_is_one() {
        let all =
            [Code::SettingDiffers, Code::BrokersDisagree].map(|code| Finding::new(code, NodeId(1), "cause", "remedy"));
        assert_eq!(defer_file_findings(all.to_vec(), true), (all.to_vec(), BTreeSet::new()));
        assert_eq!(defer_file_findings(all.to_vec(), false), (all[1..].to_vec(), ["SETTING_DIFFERS"].into()));
    }
}
