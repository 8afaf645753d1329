//! Inspects the machines of `zk2kraft.toml`. The only change is a temporary copy of this program on each controller's
//! machine. It listens on the controller's ports so that they can be tested, and is deleted as soon as it runs.

use checks::{BrokerFile, ClusterFacts, MachineFacts, MachineFault};
use deployment::hosts::{BrokerHost, ControllerHost, OwnProgram, describe_failure, describe_first_restart};
use deployment::restart::broker_facts::{
    InspectedBroker, convert_settings, find_changed_settings, ignore_partial_zk_outage,
};
use deployment::restart::disks::BrokerLogs;
use deployment::setup::{FILE_NAME, MigrationSetup, QUORUM};
use diagnostics::Failure;
use futures::future::join_all;
use futures::stream::{self, StreamExt as _};
use kafka_config::Properties;
use kafka_config::kraft_mode::needed_at_start;
use kafka_wire::client::ChannelSecurity;
use metadata_core::id::NodeId;
use rollout::PARALLEL_MACHINES_MAX;
use rollout::broker_file::select_migration_settings;

/// Returns the facts about the controllers' machines, and those about the brokers'.
pub(crate) async fn inspect_machines(
    setup: &MigrationSetup,
    security: &ChannelSecurity,
    facts: &ClusterFacts,
) -> Result<(Vec<MachineFacts>, Vec<InspectedBroker>), Failure> {
    let hosts = ControllerHost::list_all(&setup.file)?;
    let program = OwnProgram::read()?;
    // A controller that is running already listens on its ports.
    let listen = async |host: &ControllerHost<'_>| match host.read_state().await?.status {
        Some(_) => Ok(()),
        None => host.listen(&program).await,
    };
    let listeners: Vec<Result<_, Failure>> = join_all(hosts.iter().map(listen)).await;
    let listening = || hosts.iter().zip(&listeners).filter(|(_, listener)| listener.is_ok()).map(|(host, _)| host);
    let addresses = |names: &[&str]| -> Vec<_> {
        listening().flat_map(|host| names.iter().map(|name| setup.file.advertised_address(name, host.id))).collect()
    };

    // The addresses that each broker must be able to reach.
    let controller_listener = setup.file.controllers.listener.as_str();
    let is_for_brokers = |name: &&str| {
        let mut for_controller =
            facts.brokers.settings.values().flat_map(|settings| settings.listeners_for_controller());
        *name == setup.file.brokers.inter_broker_listener || for_controller.any(|listener| listener == *name)
    };
    let relays = setup.file.relays().map(|(name, _)| name.as_str()).filter(is_for_brokers);
    let mut names_for_brokers = vec![controller_listener];
    names_for_brokers.extend(relays);
    let for_brokers = addresses(&names_for_brokers);

    // The addresses that each controller must be able to reach.
    let relayed = facts
        .zookeeper
        .registrations
        .values()
        .flat_map(|broker| &broker.endpoints)
        .filter(|(name, _)| setup.file.brokers.listeners.contains_key(*name));
    let mut for_controllers = addresses(&[QUORUM, controller_listener]);
    for_controllers.extend(relayed.map(|(_, listener)| listener.to_string()));
    let servers = setup.file.zookeeper_servers();
    for_controllers.extend(servers.iter().cloned());

    // The file for Kafka's controller can't be derived while a certificate is missing, which has a finding of its own.
    let derive_kafka_file = |id| setup.derive_kafka_file(id).ok();
    let inspect = async |(host, listener): (&ControllerHost<'_>, &Result<_, Failure>)| match listener {
        Ok(_) => {
            // No controller connects to its own port of the quorum, whose name its machine may resolve otherwise.
            let own = setup.file.advertised_address(QUORUM, host.id);
            let others = Vec::from_iter(for_controllers.iter().filter(|address| **address != own).cloned());
            ignore_partial_zk_outage(host.inspect(derive_kafka_file(host.id).as_ref(), &others).await, &servers)
        }
        Err(failure) => MachineFacts::new(host.host(), None).with(describe_failure(failure)),
    };
    let controller = hosts.first().and_then(|host| setup.derive_file_for_brokers(host.id).ok());
    let context = BrokerInspection { setup, facts, security, controller: controller.as_ref(), addresses: &for_brokers };
    let brokers = stream::iter(facts.zookeeper.registrations.keys().map(|id| context.inspect(*id)))
        .buffered(PARALLEL_MACHINES_MAX);
    let (machines, brokers) =
        tokio::join!(join_all(hosts.iter().zip(&listeners).map(inspect)), brokers.collect::<Vec<_>>());

    join_all(listening().map(ControllerHost::stop_listening)).await.into_iter().collect::<Result<(), _>>()?;
    Ok((machines, brokers))
}

/// What the inspection of each broker's machine needs.
struct BrokerInspection<'a> {
    setup: &'a MigrationSetup,
    facts: &'a ClusterFacts,
    security: &'a ChannelSecurity,
    /// The file of Kafka's controller, which shows how brokers reach the controllers.
    controller: Option<&'a Properties>,
    /// The controllers' addresses.
    addresses: &'a [String],
}

impl BrokerInspection<'_> {
    async fn inspect(&self, id: NodeId) -> InspectedBroker {
        let host = match BrokerHost::read(&self.setup.file, id).await {
            Ok(host) => host,
            Err(failure) => {
                let host = self.setup.file.brokers.host_of(id).unwrap_or("unknown");
                return (MachineFacts::new(host, Some(id)).with(describe_failure(&failure)), None);
            }
        };

        let old_release = self.facts.brokers.old_release().filter(|release| release.is_migratable_with_agent());
        let host = host.with_agent(old_release.is_some());
        let dynamic = self.facts.image.as_ref().map(|image| needed_at_start(image, id)).unwrap_or_default();
        let conversion =
            self.controller.map(|controller| convert_settings(id, host.config(), &dynamic, controller, old_release));
        let kraft_settings = conversion.as_ref().and_then(|result| result.as_ref().ok());

        let ((mut machine, mut dirs), agent_trial) =
            tokio::join!(host.inspect(kraft_settings, self.addresses), host.run_agent_trial());
        machine.agent_trial = agent_trial;
        machine.agent_service = host.judge_watcher();
        if self.setup.file.brokers.migration_mode
            && let Some(kraft_settings) = kraft_settings
        {
            let added = select_migration_settings(id, host.config().written(), kraft_settings);
            machine.changes.splice(..0, describe_first_restart(&host, &added));
        }

        if let Some(Err(error)) = conversion {
            machine.faults.push(MachineFault::ConfigRefused(error.to_string()));
        }
        if self.setup.file.brokers.migration_mode {
            machine.faults.push(host.inspect_configuration_management().await);
        }
        if !host.is_running() {
            let cause = format!("no broker of its user was started with {}", host.config_location());
            machine.faults.push(MachineFault::Unusable {
                cause,
                remedy: format!("write brokers.config and brokers.user in {FILE_NAME} as `ps` shows them there"),
            });
        }
        let listener = &self.setup.file.brokers.inter_broker_listener;
        machine.faults.extend(find_changed_settings(id, host.config(), listener, self.facts, self.security).await);

        // A leftover metadata log is already among the machine's own findings, with its remedy, so don't report it
        // twice.
        for dir in &mut dirs {
            dir.has_metadata_log = false;
        }
        // The file may lack `broker.id`, if the broker has generated its id through ZooKeeper.
        let config = host.config().clone().with_settings(&[("broker.id".to_owned(), id.to_string())].into());
        (machine, Some((BrokerFile { name: host.config_location(), config }, BrokerLogs { id, dirs })))
    }
}
