//! The work of `init`: writes `zk2kraft.toml` from what the cluster says about itself.

use std::collections::{BTreeMap, BTreeSet};

use checks::ClusterFacts;
use controller_engine::cluster_check::gather_from_brokers;
use controller_engine::{describe_controllers, read_client_security};
use deployment::forwarding::AgentHost;
use deployment::hosts::BrokerHost;
use deployment::kubernetes::FoundStatefulSet;
use deployment::machine::RemoteMachine;
use deployment::setup::{
    BROKER_DIRECTORY, BrokerIdentity, BrokerMachine, BrokersSection, CommandsSection, ControllerDraft,
    ControllersSection, FILE_NAME, FIRST_PORT, MigrationFile, MigrationFolder, SavedSetup, choose_listening,
    generate_digits,
};
use diagnostics::{Failure, counted};
use futures::stream::{self, StreamExt as _};
use kafka_config::controller_config::{QuorumConfig, keys};
use kafka_config::kraft_mode::TargetRelease;
use metadata_core::id::NodeId;
use rollout::PARALLEL_MACHINES_MAX;

use crate::dynamic_configs::read_dynamic_configs;
use crate::ensemble::{list_members, replace_loopback};
use crate::{ZooKeeperCluster, ZooKeeperSource, ZooKeeperTarget, unusable_file};

/// The controllers' first port if a controller shares its machine with a broker, which may be using 9092.
const FIRST_PORT_BESIDE_BROKER: u16 = 19090;

/// The first controller's id, unless a broker has one of the ids that follow from it.
const FIRST_ID: u16 = 3000;

/// If a broker has one of the controllers' ids, those are raised by this much.
const ID_STEP: u16 = 1000;

const AGENT_FOLDER: &str = "/opt/zk2kraft-agent";

/// Where the cluster is, and where its controllers will be.
#[derive(Debug, Clone, Default)]
pub struct SetupRequest {
    /// The machine of any one running broker, whose configuration is read.
    pub broker: String,
    /// The machines of the controllers.
    pub controllers: Vec<String>,
    /// The folder on all machines with the new release of Kafka.
    pub kafka: String,
    /// How to run a command as root on the machine `{host}`.
    pub reach: String,
    /// On Kubernetes, instead of the four fields above: the brokers' StatefulSet as `NAMESPACE/NAME`, and the new
    /// image.
    pub statefulset: Option<(String, String)>,
    /// The folder on all machines with the Java for the new release; by default one is looked for on each.
    pub java: Option<String>,
    /// The path of the broker's file on its machine; by default that of the running broker.
    pub broker_config: Option<String>,
    /// Where the controllers reach ZooKeeper; by default where the brokers do.
    pub zookeeper: Option<String>,
    /// Whether the brokers will get migration settings first.
    pub migration_mode: bool,
    /// Whether only the operator changes the machines.
    pub restarts_by_operator: bool,
}

/// Where the content of `zk2kraft.toml` has come from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SetupOrigin {
    /// From a cluster whose migration has not begun.
    Brokers {
        /// The broker's file that was read, as `HOST:PATH`.
        config_location: String,
        /// How many brokers have answered the request for their settings.
        asked: usize,
        /// How many brokers run.
        running: usize,
    },
    /// From the copy on the controllers' machines, because a migration has begun and its folder was lost.
    Controllers {
        /// The lines of that copy that would run a command, or open a file on this machine. The operator must review
        /// them.
        orders: Vec<String>,
    },
}

/// What [`write_setup`] has written.
#[derive(Debug, Clone)]
pub struct WrittenSetup {
    /// The content of `zk2kraft.toml`.
    pub file: MigrationFile,
    /// Where that has come from.
    pub origin: SetupOrigin,
    /// What the operator should know.
    pub notes: Vec<String>,
    /// The secrets that only the operator can supply, each with what to do.
    pub missing: BTreeMap<String, String>,
}

impl WrittenSetup {
    /// A line for each secret that is missing.
    pub fn describe_missing(&self) -> Vec<String> {
        list_missing(&self.missing).collect()
    }
}

/// Asks the cluster how it is set up, and writes `zk2kraft.toml` and its secrets into `folder`.
///
/// Any client that may write to ZooKeeper can register a broker, and only the operator knows which machines belong to
/// the cluster. So before the brokers' machines are contacted, `confirm_machines` is called with the file that lists
/// them, and with that file's origin.
///
/// # Errors
/// The folder has that file already, the broker or ZooKeeper can't be read, or `confirm_machines` refuses.
pub async fn write_setup(
    mut request: SetupRequest,
    folder: &MigrationFolder,
    confirm_machines: impl AsyncFn(&MigrationFile, &SetupOrigin) -> Result<(), Failure>,
) -> Result<WrittenSetup, Failure> {
    if let Some(file) = folder.read()? {
        return Err(Failure::blocked(format!("this folder has the {FILE_NAME} of cluster {} already", file.cluster))
            .next("use one folder for each cluster")
            .next("to write that file again, delete it, but keep the folder secrets: controllers may run with its keys and passwords"));
    }

    folder.begin_record();
    let pods = match request.statefulset.take() {
        Some((name, image)) => Some(FoundStatefulSet::read(&name, image, folder).await?),
        None => None,
    };
    if let Some(FoundStatefulSet { section, pods, .. }) = &pods {
        request.reach = section.render_reach();
        request.controllers = section.list_controller_hosts();
        request.broker = pods.values().next().cloned().unwrap_or_default();
        // A placeholder, until the release's real folder is read from the image.
        request.kafka = "/".to_owned();
    }

    let host = request.broker;
    let release = request.kafka;
    let identity = if pods.is_some() { BrokerIdentity::OnlyTenant } else { BrokerIdentity::LockHolder };
    let machine =
        BrokerMachine::read(RemoteMachine::new(&request.reach, &host)?, identity, request.broker_config.as_deref())
            .await?;

    // If the controllers' machines have a saved setup, the operator's folder may have been lost, and is rebuilt from
    // that. But if the folder still has the quorum's keys and the broker is on ZooKeeper, the operator just wants a new
    // file.
    if (!folder.has_quorum() || machine.config.get("process.roles").is_some())
        && let Some(cluster) = machine.read_cluster_id().await
        && let Some(saved) = SavedSetup::find(&request.reach, &request.controllers, &cluster).await?
    {
        return rebuild_folder(&saved, folder, confirm_machines).await;
    }

    let zookeeper = machine.config.get("zookeeper.connect").ok_or_else(|| {
        Failure::failed(format!("{} on {host} has no zookeeper.connect", machine.config_path))
            .next("name a broker that runs on ZooKeeper")
    })?;
    let zookeeper_on_broker_host = match (&request.zookeeper, &pods) {
        (None, None) => replace_loopback(zookeeper, host.rsplit('@').next().unwrap_or(&host)),
        _ => None,
    };

    let jaas = machine.read_jaas().await?;
    let mut draft = ControllerDraft::of(&machine.config, &jaas);

    let mut file = MigrationFile {
        name: None,
        build: Some(control_protocol::ProgramBuild::own().clone()),
        cluster: String::new(),
        zookeeper: request.zookeeper.or(zookeeper_on_broker_host.clone()).unwrap_or_else(|| zookeeper.to_owned()),
        reach: request.reach,
        restarts_by_operator: request.restarts_by_operator,
        accept: Default::default(),
        acceptances: Vec::new(),
        controllers: ControllersSection::with_defaults(
            request.controllers,
            FIRST_ID,
            FIRST_PORT,
            machine.config.controllers_listener(),
            draft.own_protocol(),
        ),
        brokers: BrokersSection {
            config: machine.config_path.clone(),
            service: if pods.is_some() { None } else { machine.find_service().await? },
            user: machine.user().map(str::to_owned),
            directory: BROKER_DIRECTORY.to_owned(),
            java: request.java.map(|folder| folder.trim_end_matches('/').to_owned()),
            release: release.trim_end_matches('/').to_owned(),
            migration_mode: request.migration_mode,
            inter_broker_listener: draft.inter_broker_listener(),
            listeners: draft.listeners.iter().map(|(name, protocol)| (name.clone(), protocol.to_string())).collect(),
            ..BrokersSection::default()
        },
        commands: CommandsSection::default(),
        statefulset: None,
        settings: BTreeMap::new(),
    };

    let target = match &pods {
        Some(pods) => Some(pods.complete(&mut file, folder).await?),
        None => {
            let release = machine.find_release(&file.brokers.release).await;
            if !release.allows_separate_user
                && let Some(user) = machine.user()
                && user != "root"
            {
                user.clone_into(&mut file.controllers.user);
                draft.notes.push(format!(
                    "the new release belongs to the brokers' user or its group, so the controllers will run as {user} too. To give them \
                     a user of their own, have root own it on all machines, let every user read it, and change controllers.user"
                ));
            }
            release.target
        }
    };
    file.validate().map_err(|why| {
        Failure::usage(format!("no {FILE_NAME} can be written from these flags")).because(&why).next("correct them")
    })?;

    // This comes before any certificate is made, because those must name the addresses.
    if pods.is_none() {
        let notes = choose_listening(&mut file, &machine, &draft).await;
        draft.notes.extend(notes);
    }

    copy_authorities(&machine, &mut draft, folder, is_for_zookeeper).await?;
    match target {
        None => draft.notes.push(format!("{host} has no release of Kafka 3.9 or 4 in {release} yet")),
        Some(target @ TargetRelease::Kafka3_9) => draft.settings.set(keys::TARGET_RELEASE, target),
        Some(TargetRelease::Kafka4) => {}
    }

    // Save a preliminary draft, so that ZooKeeper and the brokers can be contacted with what is known so far.
    let earlier = folder.read_secret_lines()?;
    let mut preliminary = draft.clone();
    preliminary.add_own_users(&earlier, generate_digits)?;
    let missing = save_draft(&preliminary, &mut file, folder)?;
    let mut zookeeper = open_zookeeper(&file, &missing, folder)?;

    if zookeeper_on_broker_host.is_some() {
        file.zookeeper = list_members(&zookeeper).await.map_err(|failure| {
            failure
                .why(format!("the broker has ZooKeeper on its own machine, so it was looked for at {}", file.zookeeper))
                .next("name it in --zookeeper as this machine and the controllers reach it. If it listens only on the loopback interface, take clientPortAddress out of its file")
        })?;
        draft.notes.push(format!(
            "the broker has ZooKeeper on its own machine, so the controllers will use {}",
            file.zookeeper
        ));
        zookeeper = open_zookeeper(&file, &missing, folder)?;
    }
    draft.notes.extend(zookeeper.settings.notes.iter().map(ToString::to_string));

    let dynamic_configs = read_dynamic_configs(&zookeeper).await?;
    let replaced_truststore = dynamic_configs.iter().find(|(key, value)| draft.is_truststore_replaced_by(key, value));
    match replaced_truststore {
        Some((key, _)) => draft.notes.push(format!(
            "the truststores in the broker's file were not copied, because a broker has the dynamic config {key}"
        )),
        None => copy_authorities(&machine, &mut draft, folder, |name| !is_for_zookeeper(name)).await?,
    }

    let ZooKeeperCluster { summary, facts } = ask_brokers(&zookeeper, &file, folder).await?;
    if draft.match_protection(&facts.brokers) {
        file.controllers.set_protocol(draft.own_protocol());
        if replaced_truststore.is_none() {
            copy_authorities(&machine, &mut draft, folder, |name| name.starts_with("controllers")).await?;
        }
    }
    draft.add_shared_settings(&facts.brokers, request.migration_mode);
    draft.add_own_users(&folder.read_secret_lines()?, generate_digits)?;
    if let Some(release) = facts.brokers.old_release()
        && release.is_migratable_with_agent()
    {
        file.brokers.agent = Some(AGENT_FOLDER.to_owned());
        draft.notes.push(format!(
            "beside {release}, new brokers will run with a small Java agent until the end of the migration. docs/guides/old-releases.md explains what it \
             changes, and how to migrate without it"
        ));
    }

    // This broker stands for all, which `check` tries one by one.
    if !request.migration_mode && !draft.relay_notes.is_empty() {
        let agent = AgentHost { found: &machine, id: NodeId::NONE, is_in_container: pods.is_some(), java_home: "" };
        if let Err(reason) = agent.run_trial().await {
            draft.notes.push(format!("the broker on {host} may have to go without the forwarding agent: {reason}"));
            draft.notes.append(&mut draft.relay_notes);
        }
    }

    file.cluster = summary.cluster_id;
    let asked = facts.brokers.settings.len();
    let running = facts.brokers.running.len();
    let origin = SetupOrigin::Brokers { config_location: format!("{host}:{}", machine.config_path), asked, running };
    if let Some(pods) = &pods {
        draft.notes.push("the controllers' pods will be as in controller-pod.yaml, which you may edit".to_owned());
        draft.notes.extend(leave_out_closed_listeners(pods, &facts, &mut file.brokers).await?);
    } else {
        file.brokers.hosts = find_machines(&facts, &file.brokers.inter_broker_listener);
        confirm_machines(&file, &origin).await?;
        draft.notes.extend(find_installations(&mut file).await);
    }

    avoid_brokers(&mut file.controllers, &facts, &host);
    let missing = save_draft(&draft, &mut file, folder)?;
    folder.create(&file.text())?;

    if asked < running {
        draft.notes.push(
            "not every broker could be asked for its settings: `zk2kraft check` says why, and compares them".to_owned(),
        );
    }
    Ok(WrittenSetup { file, origin, notes: [draft.settings.refusals(), &draft.notes].concat(), missing })
}

/// Removes the listeners that no pod can connect to, and returns a note for each. Some charts advertise a listener for
/// clients outside Kubernetes even if nothing opens its port.
async fn leave_out_closed_listeners(
    pods: &FoundStatefulSet,
    facts: &ClusterFacts,
    brokers: &mut BrokersSection,
) -> Result<Vec<String>, Failure> {
    let mut notes = Vec::new();
    let names =
        Vec::from_iter(brokers.listeners.keys().filter(|name| **name != brokers.inter_broker_listener).cloned());
    for name in names {
        let endpoints = facts.zookeeper.registrations.values().filter_map(|broker| broker.endpoints.get(&name));
        let addresses = Vec::from_iter(endpoints.map(ToString::to_string));
        if !addresses.is_empty() && pods.find_closed_ports(&addresses).await?.len() == addresses.len() {
            brokers.listeners.remove(&name);
            notes.push(format!(
                "no pod can connect to the listener {name}, so the controllers will not relay it. If it has clients \
                 outside, read docs/guides/kubernetes.md#limits"
            ));
        }
    }
    Ok(notes)
}

/// Finds the broker `id` on its machine: the process that uses the same file path as the first broker, or else the only
/// broker there.
async fn find_broker(file: &MigrationFile, id: i32, host: &str) -> Option<BrokerMachine> {
    for config in [Some(file.brokers.config.as_str()), None] {
        let reading =
            BrokerMachine::read(RemoteMachine::new(&file.reach, host).ok()?, BrokerIdentity::LockHolder, config);
        let Ok(machine) = reading.await else { continue };
        let has_file = config.is_none_or(|path| path == machine.config_path);
        let has_id = machine.config.id().is_none_or(|own_id| own_id.0 == id);
        if machine.user().is_none() || !has_file || !has_id {
            continue;
        }
        if machine.read_cluster_id().await.is_some_and(|cluster| cluster == file.cluster) {
            return Some(machine);
        }
    }
    None
}

/// Records in `file` each broker whose file, user or service differs from the first broker's, and returns notes for the
/// operator. A machine that can't be read is skipped, because `check` reports it.
async fn find_installations(file: &mut MigrationFile) -> Vec<String> {
    let read = async |(id, host): (&i32, &String)| {
        let machine = find_broker(file, *id, host).await?;
        Some((*id, machine.find_service().await.ok()?, machine.user()?.to_owned(), machine.config_path))
    };
    let found: Vec<_> = stream::iter(&file.brokers.hosts).map(read).buffered(PARALLEL_MACHINES_MAX).collect().await;

    let brokers = &mut file.brokers;
    for (id, service, user, config) in found.into_iter().flatten() {
        if *brokers.user.get_or_insert_with(|| user.clone()) != user {
            brokers.users.insert(id, user);
        }
        if config != brokers.config {
            brokers.configs.insert(id, config);
        }
        if service != brokers.service {
            brokers.services.insert(id, service.unwrap_or_default());
        }
    }

    let (with_service, without_service): (Vec<_>, Vec<_>) =
        brokers.hosts.keys().copied().partition(|id| brokers.service_of(NodeId(*id)).is_some());
    let mut notes = Vec::new();
    if !without_service.is_empty() {
        notes.push(format!(
            "no systemd service was found for {} ({}): add commands to {FILE_NAME}, as in docs/guides/machines.md",
            counted(without_service.len(), "broker"),
            diagnostics::ids(without_service.iter().copied())
        ));
    }
    if let Some(id) = with_service.first()
        && let Ok(host) = BrokerHost::read(file, NodeId(*id)).await
    {
        notes.push(describe_java(&host));
    }
    notes
}

fn describe_java(host: &BrokerHost<'_>) -> String {
    let name = host.host();
    match host.java() {
        Ok(java) if java.is_the_brokers => {
            format!("on {name} the new release will use the broker's Java {}", java.version)
        }
        Ok(java) => format!(
            "on {name} the new release will use Java {} in {}; the old one keeps its own",
            java.version, java.home
        ),
        Err(failure) => format!("on {name} {failure}"),
    }
}

async fn rebuild_folder(
    saved: &SavedSetup,
    folder: &MigrationFolder,
    confirm: impl AsyncFn(&MigrationFile, &SetupOrigin) -> Result<(), Failure>,
) -> Result<WrittenSetup, Failure> {
    let secrets = saved.fetch_secrets().await?;
    let origin = SetupOrigin::Controllers { orders: saved.list_orders(&secrets) };
    confirm(&saved.file, &origin).await?;
    saved.restore(&secrets, folder)?;
    let mut notes = Vec::from_iter(secrets.failures.iter().map(ToString::to_string));
    if saved.has_lost_source {
        notes.push(
            "statefulset.source would run on this machine, so it is a comment now: restore it if it is yours"
                .to_owned(),
        );
    }
    Ok(WrittenSetup { file: saved.file.clone(), origin, notes, missing: folder.complete_secrets(&saved.file)? })
}

fn is_for_zookeeper(name: &str) -> bool {
    name.starts_with("zookeeper")
}

/// Copies the CA certificates from the broker's truststores into each secret whose name `is_selected` accepts. A secret
/// that the operator has supplied, or that was copied earlier, is kept.
async fn copy_authorities(
    machine: &BrokerMachine,
    draft: &mut ControllerDraft<'_>,
    folder: &MigrationFolder,
    is_selected: fn(&str) -> bool,
) -> Result<(), Failure> {
    for (name, stores) in &draft.authorities {
        if !is_selected(name) || stores.is_empty() || folder.has_secret(name) {
            continue;
        }
        match futures::future::try_join_all(stores.iter().map(|store| machine.read_certificates(store))).await {
            Ok(certificates) => folder.write_secret(name, &certificates.concat())?,
            Err(failure) => draft.notes.push(format!("the certificates for secrets/{name} were not copied: {failure}")),
        }
    }
    Ok(())
}

/// Writes the secrets of a draft, and puts its settings into `file`. Returns the secrets that are still missing.
fn save_draft(
    draft: &ControllerDraft<'_>,
    file: &mut MigrationFile,
    folder: &MigrationFolder,
) -> Result<BTreeMap<String, String>, Failure> {
    file.set_settings(draft.settings.public());
    folder.add_secret_lines(draft.settings.secret())?;
    for (name, content) in &draft.files {
        folder.write_secret(name, &content.text())?;
    }
    folder.complete_secrets(file)
}

fn open_zookeeper(
    file: &MigrationFile,
    missing: &BTreeMap<String, String>,
    folder: &MigrationFolder,
) -> Result<ZooKeeperTarget, Failure> {
    let for_zookeeper: BTreeMap<_, _> =
        missing.clone().into_iter().filter(|(name, _)| is_for_zookeeper(name)).collect();
    if !for_zookeeper.is_empty() {
        return Err(Failure::blocked("ZooKeeper can't be asked yet")
            .whys(list_missing(&for_zookeeper))
            .next("add these files, then run the same command again"));
    }
    ZooKeeperSource { tunnel: file.open_tunnel()?, ..ZooKeeperSource::in_file(folder.write_local_file(file, missing)?) }
        .open()
}

async fn ask_brokers(
    zookeeper: &ZooKeeperTarget,
    file: &MigrationFile,
    folder: &MigrationFolder,
) -> Result<ZooKeeperCluster, Failure> {
    let path = folder.write_local_file(file, &folder.complete_secrets(file)?)?;
    let quorum: QuorumConfig = ZooKeeperSource::in_file(path.clone()).read_quorum_config()?;
    let unusable = |error| unusable_file(&path, &error);
    let controllers = describe_controllers(&quorum).map_err(unusable)?;
    let security = read_client_security(&quorum).map_err(unusable)?;
    let security = ZooKeeperSource { tunnel: file.open_tunnel()?, ..ZooKeeperSource::default() }.route(security);
    gather_from_brokers(zookeeper, &controllers, &security).await
}

/// The host of each broker, from its registration in ZooKeeper. If any broker has accepted the controllers' login, only
/// such brokers are trusted, and the operator must add the others.
fn find_machines(facts: &ClusterFacts, listener: &str) -> BTreeMap<i32, String> {
    let asked = &facts.brokers.settings;
    let trusted = facts.zookeeper.registrations.iter().filter(|(id, _)| asked.is_empty() || asked.contains_key(id));
    trusted.filter_map(|(id, broker)| Some((id.0, broker.endpoints.get(listener)?.host.clone()?))).collect()
}

/// Chooses ids and ports that no broker has. `read_host` is the machine of the broker whose file was read.
fn avoid_brokers(controllers: &mut ControllersSection, facts: &ClusterFacts, read_host: &str) {
    let registrations = &facts.zookeeper.registrations;
    while controllers.members().any(|(id, _)| registrations.contains_key(&id))
        && controllers.first_id < u16::MAX - ID_STEP
    {
        controllers.first_id += ID_STEP;
    }

    let hosts = registrations
        .values()
        .flat_map(|broker| broker.endpoints.values())
        .filter_map(|endpoint| endpoint.host.as_deref());
    let hosts: BTreeSet<_> = hosts.chain([read_host]).collect();
    if controllers.hosts.iter().any(|host| hosts.contains(host.as_str())) {
        controllers.first_port = FIRST_PORT_BESIDE_BROKER;
    }
}

fn list_missing(missing: &BTreeMap<String, String>) -> impl Iterator<Item = String> {
    missing.iter().map(|(name, how)| format!("secrets/{name}: {how}"))
}
