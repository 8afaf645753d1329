//! The whole check: that of a controller, with the brokers' files and the machines added.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use checks::{
    BrokerFile, BrokerMode, ClusterFacts, ControllerFacts, ControllerRoleHolder, FactSource, Finding, ForwardingFacts,
    MigrationProcedure,
};
use control_protocol::{BrokerModes, RegisteredMode};
use controller_engine::cluster_check::{self, CheckedCluster, OpenCheck};
use controller_engine::{describe_controllers, read_client_security};
use deployment::forwarding::take_census;
use deployment::setup::{FILE_NAME, MigrationFile, MigrationSetup};
use diagnostics::{AcceptedFindings, Code, Failure};
use kafka_config::BrokerConfig;
use kafka_wire::client::ChannelSecurity;
use metadata_core::id::NodeId;

use crate::changes::describe_changes;
use crate::log_directories::{check_log_directories, compare_log_directories};
use crate::platform::choose_platform;
use crate::second_reading::confirm_differences;
use crate::{ZooKeeperCluster, ZooKeeperSource, ZooKeeperTarget, backup, read_channel_security, unusable_file};

/// The ids that the controllers are expected to have until a file names them.
const USUAL_CONTROLLER_IDS: [NodeId; 3] = [NodeId(3000), NodeId(3001), NodeId(3002)];

/// Says which cluster to check, and how to reach it.
#[derive(Debug, Clone, Default)]
pub struct CheckRequest {
    /// The cluster's ZooKeeper. Its `config_file`, if there is one, also describes the controllers.
    pub zookeeper: ZooKeeperSource,
    /// A backup to check instead of the live ZooKeeper.
    pub backup_file: Option<PathBuf>,
    /// The setup from `zk2kraft.toml`. If it is given, its machines are inspected too.
    pub setup: Option<MigrationSetup>,
    /// The brokers' `server.properties` on this machine.
    pub broker_configs: Vec<PathBuf>,
    /// Kafka's client settings for the connections to brokers; by default those in the controllers' file.
    pub broker_client_config: Option<PathBuf>,
    /// The findings that the operator has accepted, beside those in `zk2kraft.toml` and in the controllers' file.
    pub accepted: AcceptedFindings,
    /// Whether to attach the forwarding agent to the brokers of `setup`, and ask it for their clients.
    pub lists_clients: bool,
    /// The brokers as the controllers of `setup` report them, if those say that they are in charge.
    pub own_migration: Option<BrokerModes>,
}

/// Gathers the facts, and applies every rule.
///
/// # Errors
/// ZooKeeper or a file on this machine can't be read, or the clients may not be listed. A blocker is a finding, and not
/// an error.
pub async fn check_cluster(request: &CheckRequest) -> Result<CheckResults, Failure> {
    if request.lists_clients {
        require_agent_allowed(request.setup.as_ref().map(|setup| &setup.file))?;
    }
    let (zookeeper, cluster) = request.gather().await?;
    let security = request.read_security()?;
    let is_live = request.backup_file.is_none();

    let mut check = OpenCheck::begin(cluster, &security).await;
    if is_live {
        check.add_live_facts(&zookeeper).await?;
    }

    let mut changes = Vec::new();
    if let Some(setup) = &request.setup {
        add_machines(setup, &security, &mut check.cluster.facts).await?;
        changes = describe_changes(&setup.file, &check.cluster.facts.machines);
    }

    // The second readings come last, so that whatever was only in flux has had time to settle.
    if is_live {
        confirm_differences(&zookeeper, request.setup.as_ref(), &mut check.cluster).await?;
    }
    // Nothing can fail after this, so the operator always learns which brokers have the agent.
    if request.lists_clients
        && let Some(setup) = &request.setup
    {
        check.cluster.facts.brokers.census = take_census(setup, &check.cluster.facts).await;
    }
    request.add_migrated_brokers(&mut check.cluster.facts);
    let CheckedCluster { mut findings, cluster } = check.finish().await;
    request.drop_own_migration(&mut findings, &cluster.facts);

    let has_file = request.zookeeper.config_file.is_some();
    let (findings, deferred) = defer_file_findings(findings, has_file);
    Ok(CheckResults { zookeeper, cluster, findings, changes, deferred })
}

/// Refuses to list the clients unless `zk2kraft.toml` is there, and allows the agent.
fn require_agent_allowed(file: Option<&MigrationFile>) -> Result<(), Failure> {
    let refusal = Failure::usage("the clients can't be listed");
    match file {
        None => Err(refusal
            .why(format!("that takes an agent in each broker, and only {FILE_NAME} says how to reach their machines"))
            .next("run `zk2kraft init`, and then this command in the same folder, without flags for ZooKeeper or a backup")),
        Some(file) if file.brokers.forbid_agent => Err(refusal
            .why(format!("that takes an agent in each broker, which brokers.forbid_agent in {FILE_NAME} forbids"))
            .next("remove that line if docs/guides/forwarding-agent.md is acceptable at your site; or leave out --list-clients, and find the clients as docs/guides/kafka-4.md shows")),
        Some(_) => Ok(()),
    }
}

/// Gathers what ZooKeeper, the brokers and their `files` say, and compares the log directories that are on this machine.
/// `security` is for the connections to brokers.
///
/// # Errors
/// There is no ZooKeeper, no cluster in it, or it refuses a read.
pub async fn gather(
    zookeeper: &ZooKeeperTarget,
    controllers: &ControllerFacts,
    files: Vec<BrokerFile>,
    security: &ChannelSecurity,
) -> Result<ZooKeeperCluster, Failure> {
    let ZooKeeperCluster { summary, mut facts } = cluster_check::gather(zookeeper, controllers, security).await?;
    if let Some(image) = &facts.image {
        facts.log_directories = compare_log_directories(image, &summary.cluster_id, &files);
    }
    facts.brokers.files = files;
    Ok(ZooKeeperCluster { summary, facts })
}

/// Adds the facts of every machine, with the brokers' files and log directories. `security` is for the connections to
/// brokers.
///
/// # Errors
/// This program's own binary, or a secret, can't be read. A fault of a machine is recorded as a fact, and is not an
/// error.
async fn add_machines(
    setup: &MigrationSetup,
    security: &ChannelSecurity,
    facts: &mut ClusterFacts,
) -> Result<(), Failure> {
    let (mut machines, brokers) = choose_platform(setup).inspect_all(security, facts).await?;
    let mut logs = Vec::new();
    for (machine, file_and_logs) in brokers {
        machines.push(machine);
        if let Some((file, dirs)) = file_and_logs {
            facts.brokers.files.push(file);
            if !dirs.dirs.is_empty() {
                logs.push(dirs);
            }
        }
    }

    if let Some(image) = &facts.image {
        facts.log_directories = check_log_directories(&logs, image, &setup.file.cluster);
    }
    facts.gathered.extend([FactSource::Machines, FactSource::NewRelease, FactSource::Requests]);
    facts.machines = machines;
    let is_forbidden = setup.file.brokers.forbid_agent;
    facts.brokers.census.is_forbidden = is_forbidden;
    if !setup.file.brokers.migration_mode {
        let relays = setup.file.relays().map(|(name, _)| (name.clone(), setup.file.advertised_addresses(name)));
        facts.forwarding = Some(ForwardingFacts { is_forbidden, relay_addresses: relays.collect() });
    }
    Ok(())
}

impl CheckRequest {
    /// A request to check the cluster and the machines of `zk2kraft.toml`.
    ///
    /// # Errors
    /// Its ZooKeeper can't be reached, or has another cluster.
    pub async fn of_setup(setup: &MigrationSetup) -> Result<Self, Failure> {
        let zookeeper = ZooKeeperSource::of_setup(setup).await?;
        Ok(Self { zookeeper, setup: Some(setup.clone()), ..Self::default() })
    }

    /// Whether the brokers will get migration settings before the takeover.
    pub fn uses_migration_mode(&self) -> bool {
        self.setup.as_ref().is_some_and(|setup| setup.file.brokers.migration_mode)
    }

    /// Whether the controllers of `setup` are in charge, by their own word and by ZooKeeper's.
    pub fn is_half_way(&self, facts: &ClusterFacts) -> bool {
        let Some(ControllerRoleHolder::KRaft(id)) = &facts.zookeeper.traces.role else { return false };
        self.own_migration.is_some() && facts.controllers.ids.contains(id)
    }

    /// A broker in KRaft mode is not registered in ZooKeeper, so the rules would take it for absent.
    fn add_migrated_brokers(&self, facts: &mut ClusterFacts) {
        if !self.is_half_way(facts) {
            return;
        }
        for id in self.own_migration.iter().flat_map(|modes| modes.list(|mode| mode == RegisteredMode::InKraftMode)) {
            if facts.brokers.running.insert(id) {
                facts.brokers.modes.insert(id, BrokerMode::KRaft);
            }
        }
    }

    /// A migration is not a finding against itself.
    fn drop_own_migration(&self, findings: &mut Vec<Finding>, facts: &ClusterFacts) {
        if self.is_half_way(facts) {
            findings.retain(|finding| finding.code != Code::MigrationUnderWay);
        }
    }

    /// Gathers only what ZooKeeper and the brokers say, without inspecting any machine.
    pub(crate) async fn gather(&self) -> Result<(ZooKeeperTarget, ZooKeeperCluster), Failure> {
        let zookeeper = match &self.backup_file {
            Some(file) => backup::load_in_memory(file, &self.zookeeper)?,
            None => self.zookeeper.open()?,
        };
        let controllers = self.read_controller_facts()?;
        let security = self.read_security()?;
        let mut cluster = gather(&zookeeper, &controllers, self.read_broker_configs()?, &security).await?;
        let accepted_in_file = self.setup.iter().flat_map(|setup| setup.file.accept.iter());
        cluster.facts.accepted = self.zookeeper.read_quorum_config()?.accepted;
        cluster.facts.accepted.extend(accepted_in_file.chain(self.accepted.iter()).cloned());
        cluster.facts.is_in_pods = self.setup.as_ref().is_some_and(|setup| setup.file.statefulset.is_some());
        Ok((zookeeper, cluster))
    }

    fn read_security(&self) -> Result<ChannelSecurity, Failure> {
        let security = match (&self.broker_client_config, &self.zookeeper.config_file) {
            (None, Some(path)) => {
                let quorum = self.zookeeper.read_quorum_config()?;
                read_client_security(&quorum).map_err(|error| unusable_file(path, &error))?
            }
            (client, _) => read_channel_security(client.as_deref())?,
        };
        Ok(self.zookeeper.route(security))
    }

    /// What is known of the controllers from their file, which may be unfinished or absent.
    fn read_controller_facts(&self) -> Result<ControllerFacts, Failure> {
        let quorum = self.zookeeper.read_quorum_config()?;
        let path = self.zookeeper.config_file.as_deref().unwrap_or(Path::new(""));
        let mut facts = describe_controllers(&quorum).map_err(|error| unusable_file(path, &error))?;
        if facts.ids.is_empty() {
            facts.ids = USUAL_CONTROLLER_IDS.into();
        }
        if self.uses_migration_mode() {
            facts.procedure = MigrationProcedure::MigrationMode;
        }
        let missing = self.setup.iter().flat_map(|setup| &setup.missing);
        facts.missing_files = missing.map(|(name, how)| (format!("secrets/{name}"), how.clone())).collect();
        Ok(facts)
    }

    fn read_broker_configs(&self) -> Result<Vec<BrokerFile>, Failure> {
        let mut files = Vec::new();
        for path in &self.broker_configs {
            let config = BrokerConfig::read(path)
                .map_err(|error| Failure::failed("a broker's configuration can't be used").because(&error))?;
            files.push(BrokerFile { name: path.display().to_string(), config });
        }
        Ok(files)
    }
}

/// The findings that only say that the controllers' file lacks something which `init` will write into it.
const WRITTEN_BY_INIT: [Code; 7] = [
    Code::AuthorizerMissing,
    Code::ControlPlaneListener,
    Code::ControllerListenerOpen,
    Code::ListenerMismatch,
    Code::SettingDiffers,
    Code::SettingUnverified,
    Code::ZnodesOpen,
];

/// Defers the findings of [`WRITTEN_BY_INIT`] if there is no controllers' file yet, because they would block nearly
/// every cluster. Returns the remaining findings, and the codes of the deferred ones.
fn defer_file_findings(findings: Vec<Finding>, has_file: bool) -> (Vec<Finding>, BTreeSet<&'static str>) {
    let (kept, deferred): (_, Vec<_>) =
        findings.into_iter().partition(|finding| has_file || !WRITTEN_BY_INIT.contains(&finding.code));
    (kept, deferred.iter().map(|finding| finding.code.name()).collect())
}

/// What was inspected, and what was found.
pub struct CheckResults {
    /// The ZooKeeper that was read, which is in memory for a backup.
    pub zookeeper: ZooKeeperTarget,
    /// The facts.
    pub cluster: ZooKeeperCluster,
    /// What the rules have found.
    pub findings: Vec<Finding>,
    /// What will change on the machines, as the lines of a diff.
    pub changes: Vec<String>,
    /// The codes of the findings that can't be judged until there is a controllers' file.
    pub deferred: BTreeSet<&'static str>,
}

impl CheckResults {
    /// See [`ZooKeeperCluster::is_large`].
    pub fn is_large(&self) -> bool {
        self.cluster.is_large()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_are_listed_only_where_the_file_allows_the_agent() {
        let mut file = deployment::setup::example_file();
        assert!(require_agent_allowed(Some(&file)).is_ok());
        file.brokers.forbid_agent = true;
        assert!(require_agent_allowed(Some(&file)).is_err());
        assert!(require_agent_allowed(None).is_err());
    }

    #[test]
    fn only_the_migration_of_another_quorum_is_a_finding() {
        let modes = [(NodeId(1), RegisteredMode::InKraftMode), (NodeId(2), RegisteredMode::FencedInKraftMode)];
        for (are_ours_in_charge, holder, is_own) in [(true, 3000, true), (true, 9000, false), (false, 3000, false)] {
            let own_migration = if are_ours_in_charge { Some(BrokerModes::from_iter(modes)) } else { None };
            let request = CheckRequest { own_migration, ..CheckRequest::default() };
            let mut facts = ClusterFacts::default();
            facts.controllers.ids = USUAL_CONTROLLER_IDS.into();
            facts.zookeeper.traces.role = Some(ControllerRoleHolder::KRaft(NodeId(holder)));

            request.add_migrated_brokers(&mut facts);
            let mut findings = checks::check_all(&facts);
            request.drop_own_migration(&mut findings, &facts);
            assert_eq!(findings.iter().all(|finding| finding.code != Code::MigrationUnderWay), is_own, "{holder}");
            let running = if is_own { vec![NodeId(1)] } else { Vec::new() };
            assert_eq!(Vec::from_iter(facts.brokers.running), running, "{holder}");
        }
    }

    #[test]
    fn what_the_controllers_file_lacks_is_a_finding_only_if_there_is_one() {
        let all =
            [Code::SettingDiffers, Code::BrokersDisagree].map(|code| Finding::new(code, NodeId(1), "cause", "remedy"));
        assert_eq!(defer_file_findings(all.to_vec(), true), (all.to_vec(), BTreeSet::new()));
        assert_eq!(defer_file_findings(all.to_vec(), false), (all[1..].to_vec(), ["SETTING_DIFFERS"].into()));
    }
}
