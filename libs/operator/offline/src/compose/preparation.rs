//! Prepares the conversion while the brokers are still running.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use checks::{
    CheckOccasion, ClusterFacts, FactSource, Finding, MachineFault, check_controller_login, check_part, group_findings,
    refuse,
};
use data_directory::data_dir::create_private_dir;
use deployment::containers::{ContainerBroker, ContainerDefinition, ContainerFiles, TriedImage};
use deployment::hosts::describe_settings_changes;
use deployment::setup::{ControllerDraft, SECRETS, generate_digits};
use diagnostics::{AcceptedFindings, Code, Failure, Severity};
use futures::future::try_join_all;
use kafka_config::controller_config::keys::CLIENT_PREFIX;
use kafka_config::kraft_mode::needed_at_start;
use kafka_config::{Properties, QuorumVoters};
use kafka_wire::client::BrokerSettings;
use launch::CONTAINER_FOLDER;
use metadata_core::id::NodeId;
use metadata_core::message_code::MessageCode;
use preflight::{ZooKeeperSource, gather};
use serde_json::Value;

use super::conversion::{BrokerAddress, SavedConversion, ZOOKEEPER_FILE};
use super::docker::{ServiceContainer, SmokeTestContainer};
use super::file_edit::plan_edits;
use super::node::{QuorumLogin, derive_admin_settings, derive_node, list_changed_settings};
use super::project::StartedProject;
use super::service_change::{KeptVolume, ServiceChange};
use super::{FOLDER, WORK_FOLDER};

/// The first port that a controller may get.
const FIRST_PORT: u16 = 9093;

/// What to convert.
#[derive(Debug, Clone)]
pub struct ConversionRequest {
    /// The services of all brokers.
    pub services: Vec<String>,
    /// The image that they will run.
    pub image: String,
    /// Kafka's client settings for the listener between brokers, if their own login can't be used.
    pub broker_client_config: Option<PathBuf>,
    /// The findings that the operator has accepted.
    pub accepted: AcceptedFindings,
}

struct ComposeBroker {
    container: ServiceContainer,
    broker: ContainerBroker,
}

/// Writes a file that is readable by everyone who can enter its folder, because a container may run as any user. The
/// permissions of [`FOLDER`] keep the host's other users out.
fn write_for_container(folder: &Path, name: &str, bytes: impl AsRef<[u8]>) -> Result<(), Failure> {
    let path = folder.join(name);
    let write = || -> std::io::Result<()> {
        fs::create_dir_all(folder)?;
        fs::set_permissions(folder, Permissions::from_mode(0o755))?;
        fs::write(&path, bytes)?;
        fs::set_permissions(&path, Permissions::from_mode(0o644))
    };
    write().map_err(Failure::unwritten(&path))
}

/// Writes the settings and files with which a broker logs in at ZooKeeper and at the other brokers, so that we can log
/// in the same way. Returns the name of the inter-broker listener.
async fn write_logins(broker: &ContainerBroker, folder: &Path) -> Result<String, Failure> {
    let jaas = broker.found.read_jaas().await?;
    let draft = ControllerDraft::of(&broker.found.config, &jaas);
    let mut file =
        Properties::new().with("zookeeper.connect", broker.found.config.get("zookeeper.connect").unwrap_or_default());
    let is_needed =
        |key: &str| ["zookeeper.", "password.encoder.", CLIENT_PREFIX].iter().any(|prefix| key.starts_with(prefix));
    for (key, value) in draft.settings.public().iter().filter(|(key, _)| is_needed(key)) {
        file.set(key, value.replace(SECRETS, &format!("{}/", folder.display())));
    }
    for (key, value) in draft.settings.secret().iter().filter(|(key, _)| is_needed(key)) {
        file.set(key, value);
    }

    for (name, content) in draft.files.iter() {
        write_for_container(folder, name, content.text())?;
    }
    for (name, stores) in &draft.authorities {
        let is_used = file.iter().any(|(_, value)| value.ends_with(name));
        if is_used {
            let certificates = try_join_all(stores.iter().map(|store| broker.found.read_certificates(store))).await?;
            write_for_container(folder, name, certificates.concat())?;
        }
    }
    write_for_container(folder, ZOOKEEPER_FILE, file.text())?;
    Ok(draft.inter_broker_listener())
}

/// The address of each broker's `listener`, in a form that stays valid for its next container.
fn find_addresses(
    brokers: &[ComposeBroker],
    facts: &ClusterFacts,
    listener: &str,
) -> Result<BTreeMap<i32, BrokerAddress>, Failure> {
    let is_named = |id: &NodeId| brokers.iter().any(|compose_broker| compose_broker.broker.id == *id);
    if let Some(id) = facts.zookeeper.registrations.keys().find(|id| !is_named(id)) {
        return Err(Failure::blocked(format!("broker {id} runs, and its service is not named"))
            .with_code(MessageCode::BrokerUnnamed.about(id))
            .next("name the services of all brokers, because they are converted together"));
    }

    let mut addresses = BTreeMap::new();
    for ComposeBroker { container, broker } in brokers {
        let registered =
            facts.zookeeper.registrations.get(&broker.id).and_then(|registration| registration.endpoints.get(listener));
        let address = registered.and_then(|endpoint| {
            let host = endpoint.host.clone().filter(|host| !broker.is_passing_host(host, &container.definition));
            Some(BrokerAddress {
                host: host.unwrap_or_else(|| broker.name().to_owned()),
                port: endpoint.port.try_into().ok()?,
                protocol: endpoint.security_protocol.clone(),
            })
        });
        let Some(address) = address else {
            return Err(Failure::blocked(format!("the broker of {} is not in ZooKeeper", broker.name()))
                .next("wait until it has started"));
        };
        addresses.insert(broker.id.0, address);
    }
    Ok(addresses)
}

/// Chooses each controller's address: the name of its service, and a free port. The broker's own host is used instead
/// on the host's network, where services have no names, and with TLS, where the name must match the certificate.
fn choose_voters(brokers: &[ComposeBroker], addresses: &BTreeMap<i32, BrokerAddress>) -> QuorumVoters {
    let mut taken =
        BTreeSet::from_iter(brokers.iter().flat_map(|compose_broker| &compose_broker.broker.process.ports).copied());
    let mut voters = QuorumVoters::default();
    for ComposeBroker { container, broker } in brokers {
        let Some(address) = addresses.get(&broker.id.0) else { continue };
        let port = (FIRST_PORT..u16::MAX).find(|port| !taken.contains(port)).unwrap_or(FIRST_PORT);
        if container.uses_host_network {
            taken.insert(port);
        }
        let host = if container.uses_host_network || address.protocol.ends_with("SSL") {
            &address.host
        } else {
            broker.name()
        };
        voters.0.insert(broker.id, format!("{host}:{port}"));
    }
    voters
}

fn list_kept_volumes(ComposeBroker { container, broker }: &ComposeBroker) -> Vec<KeptVolume> {
    let log_dirs = broker.found.list_log_dirs();
    let mut kept = Vec::new();
    for (path, docker_name) in &container.anonymous_volumes {
        if log_dirs.iter().any(|dir| dir.starts_with(path)) {
            let name = format!("{}-data-{}", broker.name(), kept.len() + 1);
            kept.push(KeptVolume { name, path: path.clone(), docker_name: docker_name.clone() });
        }
    }
    kept
}

fn describe_change(compose_broker: &ComposeBroker, image: &str) -> ServiceChange {
    let [user, group] = compose_broker.broker.owner;
    ServiceChange {
        service: compose_broker.broker.name().to_owned(),
        image: image.to_owned(),
        user: format!("{user}:{group}"),
        kept_volumes: list_kept_volumes(compose_broker),
    }
}

fn show_change(change: &ServiceChange, declared: &Value, files: &str, on_progress: &dyn Fn(&str)) {
    on_progress(&format!("the service {} changes, in {files}:", change.service));
    for line in change.describe(declared) {
        on_progress(&line);
    }
    for KeptVolume { name, path, .. } in &change.kept_volumes {
        on_progress(&format!(
            "  {name} is the anonymous volume at {path}; `docker volume prune` still deletes it while no container has it"
        ));
    }
}

/// The definition of the container that will replace the broker's. It lacks the anonymous volumes that are not kept, so
/// files in those must be copied.
fn describe_next_container(broker: &ComposeBroker) -> ContainerDefinition {
    let kept_volumes = list_kept_volumes(broker);
    let is_lost = |path: &String| {
        broker.container.anonymous_volumes.contains_key(path) && kept_volumes.iter().all(|volume| volume.path != *path)
    };
    let mut definition = broker.container.definition.clone();
    definition.mounts.retain(|path| !is_lost(path));
    definition.lasting_mounts.retain(|path| !is_lost(path));
    definition
}

/// Shows all findings except notes, and fails if one of them is a blocker.
fn show_and_refuse(findings: &[Finding], on_progress: &dyn Fn(&str)) -> Result<(), Failure> {
    let shown = Vec::from_iter(findings.iter().filter(|finding| finding.severity != Severity::Note).cloned());
    for group in group_findings(&shown) {
        for line in group.text().trim_end().lines() {
            on_progress(line);
        }
    }
    let blockers = Vec::from_iter(shown.into_iter().filter(|finding| finding.severity == Severity::Blocker));
    refuse(&blockers, "no broker was stopped")
}

/// Refuses log directories that the next container could not use, such as one on a volume that is mounted above the new
/// image's own volume. This is checked before everything else, because most other remedies replace the container, which
/// may lose such a directory.
async fn require_usable_log_directories(
    brokers: &[ComposeBroker],
    accepted: &AcceptedFindings,
    on_progress: &dyn Fn(&str),
) -> Result<(), Failure> {
    let mut facts = ClusterFacts { accepted: accepted.clone(), ..ClusterFacts::default() };
    for compose_broker in brokers {
        let (machine, _) = compose_broker.broker.inspect(&describe_next_container(compose_broker), &[]).await;
        facts.machines.push(machine);
    }

    let mut findings = check_part(CheckOccasion::Restart, &[FactSource::Machines], &facts);
    findings.retain(|finding| finding.code == Code::LogDirectory);
    show_and_refuse(&findings, on_progress)
}

fn write_node_folder(name: &str, files: &ContainerFiles) -> Result<(), Failure> {
    let folder = Path::new(FOLDER).join(name);
    let admin = derive_admin_settings(&files.settings).map_err(Failure::from_error)?;
    write_for_container(&folder, "admin.properties", admin.text())?;
    write_for_container(&folder, &format!("{name}.properties"), files.settings.text())?;
    write_for_container(&folder, &format!("{name}.sh"), files.launch.render())?;
    for (name, bytes) in &files.copies {
        write_for_container(&folder, name, bytes)?;
    }
    Ok(())
}

/// Reads the cluster, smoke-tests the new image, and writes the folder `kraft`. The brokers keep running unchanged.
/// `on_progress` is called with each line for the operator.
///
/// # Errors
/// A broker or ZooKeeper can't be read, or there is a blocker.
pub async fn prepare_conversion(
    request: &ConversionRequest,
    on_progress: &dyn Fn(&str),
) -> Result<SavedConversion, Failure> {
    let started = StartedProject::find(request.services.first().map_or("", String::as_str)).await?;
    let compose_config = started.spell_out(&started.files).read_config().await?;
    let project = started.choose_call(&compose_config, &request.services).await;

    let declared = &compose_config["services"];
    let read = async |service: &String| {
        let container = ServiceContainer::read(&project, service, &declared[service]).await?;
        let broker = ContainerBroker::read(project.reach_service(service)?).await?;
        Ok::<_, Failure>(ComposeBroker { container, broker })
    };
    let brokers = try_join_all(request.services.iter().map(read)).await?;

    let Some(first) = brokers.first() else { return Err(Failure::usage("no service is named")) };
    if let Some(other) =
        brokers.iter().find(|compose_broker| compose_broker.broker.found.config.get("zookeeper.connect").is_none())
    {
        return Err(Failure::blocked(format!("{} does not run on ZooKeeper", other.broker.name()))
            .next("name only brokers that do"));
    }
    if let Some(other) = brokers.iter().find(|compose_broker| compose_broker.broker.cluster != first.broker.cluster) {
        return Err(Failure::blocked(format!(
            "{} and {} belong to different clusters",
            first.broker.name(),
            other.broker.name()
        ))
        .next("convert one cluster at a time"));
    }
    require_usable_log_directories(&brokers, &request.accepted, on_progress).await?;

    create_private_dir(Path::new(FOLDER))?;
    fs::set_permissions(FOLDER, Permissions::from_mode(0o700)).map_err(Failure::unwritten(Path::new(FOLDER)))?;
    let work = std::path::absolute(WORK_FOLDER).map_err(Failure::from_error)?;
    let listener = write_logins(&first.broker, &work).await?;
    let user = format!("{}:{}", first.broker.owner[0], first.broker.owner[1]);
    let mut saved = SavedConversion::begin(request, project.clone(), &user, &work)?;

    let zookeeper =
        ZooKeeperSource { tunnel: Some(saved.open_tunnel()?), ..ZooKeeperSource::in_file(work.join(ZOOKEEPER_FILE)) }
            .open()?;
    let cluster = gather(&zookeeper, &Default::default(), Vec::new(), &saved.read_security()?).await?.facts;
    let metadata = cluster.image.as_ref().ok_or_else(|| {
        Failure::blocked("ZooKeeper's metadata can't be copied").next("`zk2kraft check --zookeeper` says why")
    })?;
    saved.addresses = find_addresses(&brokers, &cluster, &listener)?;
    let changes = Vec::from_iter(brokers.iter().map(|broker| describe_change(broker, &request.image)));
    saved.edits = plan_edits(&started, &compose_config, &changes).await?;
    let voters = choose_voters(&brokers, &saved.addresses);
    let login = QuorumLogin { user: format!("node-{}", generate_digits(8)?), password: generate_digits(48)? };

    on_progress(&format!("trying {}", request.image));
    let smoke_test = SmokeTestContainer::start(&request.image, &first.container.id, &user).await?;
    let image = TriedImage::inspect(smoke_test.reach()?, &request.image).await?;
    let mut facts = ClusterFacts { accepted: request.accepted.clone(), ..ClusterFacts::default() };
    facts.controllers.target = image.version.target();
    for compose_broker @ ComposeBroker { container, broker } in &brokers {
        let definition = describe_next_container(compose_broker);
        let id = broker.id;
        let config = broker.found.config.clone().with_settings(&needed_at_start(metadata, broker.id));
        let mut node = derive_node(id, &config, &voters, &login);
        if let Some(release) = cluster.brokers.old_release() {
            config.keep_behaviour_of(release, &mut node);
        }
        facts.controllers.file = BrokerSettings::of(node.iter());
        config.controllers_listener().clone_into(&mut facts.controllers.own_listener);

        let files = broker.derive_files(&node, &image, &definition, [&[], &[]]).await?;

        let ((mut machine, _), counters) = tokio::join!(broker.inspect(&definition, &[]), broker.read_counters());
        image.try_files(&files, &mut machine).await?;

        let mut advertised = cluster
            .zookeeper
            .registrations
            .get(&id)
            .into_iter()
            .flat_map(|registration| registration.endpoints.values());
        let random_ports = container.list_random_ports().await?;
        if let Some(endpoint) = advertised.find(|endpoint| random_ports.contains(&endpoint.port.to_string())) {
            machine.faults.push(MachineFault::Unusable {
                cause: format!(
                    "it advertises port {}, which Docker has chosen, and which its next container won't have",
                    endpoint.port
                ),
                remedy: "give the service a fixed port on the host, such as \"9092:9092\"".to_owned(),
            });
        }
        machine.requests = Some(counters.map(|counters| counters.requests));
        facts.machines.push(machine);

        on_progress(&format!(
            "broker {id} gets {FOLDER}/{0}/{0}.properties, from the file that it runs with:",
            broker.name()
        ));
        for line in describe_settings_changes(broker.found.config.written(), &files.settings) {
            on_progress(&line);
        }

        write_node_folder(broker.name(), &files)?;
        let is_passing = |host: &str| broker.is_passing_host(host, &definition);
        saved
            .changed_settings
            .insert(id.0, list_changed_settings(broker.found.config.written(), &files.settings, is_passing));
        write_for_container(&work, &format!("{id}.properties"), config.written().clone().with("broker.id", id).text())?;
        saved.export.push(format!("--broker-config={}/{id}.properties", work.display()));
        for dir in broker.found.list_log_dirs() {
            // A directory that is on no volume is skipped here, because it has its own blocker.
            if let Ok((volume, rest)) = container.locate(&dir).await {
                saved.add_log_dir(id, &volume, &rest);
            }
        }
    }

    for change in &changes {
        show_change(change, &declared[&change.service], &saved.name_files(), on_progress);
    }
    saved.export.push(format!("--quorum-voters={voters}"));
    // The broker's variables are cleared, because otherwise the tool would try to bind the broker's ports, such as that
    // for JMX.
    saved.upgrade = format!(
        "{} exec -e JMX_PORT= -e KAFKA_JMX_OPTS= -e KAFKA_OPTS= {} {}/bin/kafka-features.sh --bootstrap-controller {} --command-config {CONTAINER_FOLDER}/admin.properties upgrade {} {}",
        project.render_command(),
        first.broker.name(),
        image.release,
        voters.0.get(&first.broker.id).map_or("", String::as_str),
        if image.version.is_4() { "--release-version" } else { "--metadata" },
        image.version
    );

    let mut findings = check_part(
        CheckOccasion::Restart,
        &[FactSource::Machines, FactSource::NewRelease, FactSource::Requests],
        &facts,
    );
    // A single node logs in only to itself, so no password crosses the network.
    if brokers.len() > 1 {
        facts.brokers.settings.insert(first.broker.id, BrokerSettings::of(first.broker.found.config.all()));
        findings.extend(check_controller_login(&facts));
    }
    show_and_refuse(&findings, on_progress)?;
    saved.try_program().await?;
    saved.take_inventory().await?;
    Ok(saved)
}
