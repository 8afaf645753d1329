//! Turns a controller's file into its options, and reads the certificates and keytabs that the file names.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::net::{IpAddr, ToSocketAddrs as _};
use std::path::Path;
use std::sync::Arc;

use broker_service::serve::{AdvertisedListener, RelayEndpoints, RelayListener};
use broker_service::settings::ServingSettings;
use checks::{ControllerFacts, MigrationProcedure};
use data_directory::hand_over::{OwnPrincipal, SuccessorConfig, find_own_principal, find_uncertified_host};
use diagnostics::{Failure, FailureCode};
use kafka_common::KafkaPrincipal;
use kafka_config::cluster_settings::ClusterSettings;
use kafka_config::controller_config::{ControllerConfig, PeerProtocol, QuorumConfig, keys};
use kafka_config::{BrokerConfig, ConfigError, QuorumVoters, SecurityProtocol, split_address};
use kafka_wire::client::{BrokerSettings, ChannelSecurity};
use kafka_wire::kerberos::KerberosService;
use kafka_wire::server::ListenerSecurity;
use kafka_wire::settings::{BrokersListener, ListenerSettings, client_security, kerberos_listeners, listener_files};
use metadata_core::image::ListenerEndpoint;
use metadata_core::metadata_version::MetadataVersion;
use store_kraft::{PeerOptions, PeerSecurity};
use zk_session::config::ZkSettings;

use crate::options::{BrokerServiceOptions, ControllerOptions};
use crate::without_zookeeper::NoZooKeeper;

/// The share of ZooKeeper's topics that a full sync may delete by default.
const DELETED_TOPICS_SHARE: f64 = 0.2;

impl ControllerOptions {
    /// The options of the controller with this file. Reads the files that it names, but opens no connection or port.
    ///
    /// # Errors
    /// The key, and why its value, or the file that it names, can't be used.
    pub fn from_config(config: &ControllerConfig) -> Result<Self, ConfigError> {
        let quorum = &config.quorum;
        let mut settings = read_zookeeper_settings(quorum)?;
        let mut brokers = config.listener.as_ref().map(|address| configure_serving(config, address)).transpose()?;
        let connector = if settings.names_zookeeper() { settings.client.connector()? } else { Arc::new(NoZooKeeper) };
        // Relays are for brokers in ZooKeeper mode.
        if !settings.names_zookeeper()
            && let Some(brokers) = &mut brokers
            && brokers.relay_endpoints.take().is_some()
        {
            settings.notes.push("the keys zk2kraft.relay.* have no effect: zookeeper.connect is not set".to_owned());
        }
        Ok(Self {
            metadata_version: quorum.metadata_version.unwrap_or(MetadataVersion::LATEST_PRODUCTION),
            inter_broker_protocol: quorum.broker_protocol_version,
            deletions_share_max: Some(quorum.deleted_topics_share.unwrap_or(DELETED_TOPICS_SHARE)),
            peers: config.peer_listener.as_ref().map(|address| configure_peers(quorum, address)).transpose()?,
            successor: brokers.as_ref().map(|_| SuccessorConfig::of(config)).transpose()?,
            brokers,
            serving: ServingSettings::of(&quorum.properties)?,
            accepted: quorum.accepted.clone(),
            ..Self::new(connector, settings)
        })
    }
}

/// The settings for ZooKeeper, with the credentials in the files that they name.
pub(crate) fn read_zookeeper_settings(quorum: &QuorumConfig) -> Result<ZkSettings, ConfigError> {
    let read = |file: &Path| {
        std::fs::read_to_string(file)
            .map_err(|error| ConfigError::new(format!("{} can't be read: {error}", file.display())))
    };
    ZkSettings::of_controller(&quorum.properties, &read)
}

/// The failure for a controller's file that can't be used.
pub fn explain_unusable_file(file: Option<&Path>, error: ConfigError) -> Failure {
    let name = match file {
        Some(file) => file.display().to_string(),
        None => "the controller's file".to_owned(),
    };
    Failure::usage(format!("{name} can't be used"))
        .classify(FailureCode::ConfigInvalid)
        .because_of(error)
        .next("correct the file; docs/reference/cli/controller.md describes its keys")
}

fn unusable(reason: impl Display) -> ConfigError {
    ConfigError::new(reason.to_string())
}

/// Gathers the facts about all controllers that the rules in `checks` need from their file. The procedure is always
/// [`MigrationProcedure::OneRestart`], because a file without relays is assumed to be unfinished.
///
/// # Errors
/// As [`ControllerOptions::from_config`].
pub fn describe_controllers(quorum: &QuorumConfig) -> Result<ControllerFacts, ConfigError> {
    let protocol_at = |name: &String| {
        let listener = BrokersListener::read(&quorum.properties, name).map_err(unusable)?;
        Ok((name.clone(), listener.protocol.unwrap_or(SecurityProtocol::PLAINTEXT)))
    };
    let serving = ServingSettings::of(&quorum.properties)?;

    let peers = || quorum.peers.iter().flat_map(|peers| &peers.0);
    let unprotected_peer_addresses = if quorum.peer_protocol == PeerProtocol::Unset {
        peers().map(|(_, address)| address.clone()).collect()
    } else {
        Default::default()
    };

    let is_listener_chosen = quorum.named_inter_broker_listener.is_some() || !quorum.relays.is_empty();
    let inter_broker_listener = is_listener_chosen.then(|| quorum.inter_broker_listener().to_owned());

    let (principal, unchecked) = match find_own_principal(quorum)? {
        OwnPrincipal::Known(principal) => (Some(Ok(principal)), None),
        OwnPrincipal::Missing(why) => (Some(Err(why)), None),
        OwnPrincipal::Unreadable(why) => {
            (None, Some((format!("the controllers' user at listener {}", quorum.listener_name), why)))
        }
    };

    let file = BrokerSettings::of(quorum.properties.iter());
    let broker_file = quorum.broker_file.as_deref().map(read_broker_file).transpose()?.unwrap_or_default();
    let firewalled = quorum.properties.get(keys::FIREWALLED_LISTENERS).unwrap_or_default();
    let with_bound_host = |(name, voters): (&String, &QuorumVoters)| {
        (name.clone(), resolve_hosts(voters.0.values().chain(quorum.bound_addresses.get(name))))
    };

    Ok(ControllerFacts {
        ids: peers().chain(quorum.voters.iter().flat_map(|voters| &voters.0)).map(|(id, _)| *id).collect(),
        procedure: MigrationProcedure::OneRestart,
        metadata_version: quorum.metadata_version.unwrap_or(MetadataVersion::LATEST_PRODUCTION),
        target: serving.admin.topics.target,
        broker_session: serving.broker_session,
        inter_broker_listener,
        relays: quorum.relays.keys().map(protocol_at).collect::<Result<_, ConfigError>>()?,
        own_listener: quorum.listener_name.clone(),
        kerberos: kerberos_listeners(&quorum.properties),
        refused_keytabs: BTreeMap::new(),
        hosts: quorum
            .relays
            .get(quorum.inter_broker_listener())
            .map(|voters| resolve_hosts(voters.0.values()))
            .unwrap_or_default(),
        relay_hosts: quorum.relays.iter().map(with_bound_host).collect(),
        translated_relays: quorum.relays.keys().filter(|name| is_translated(quorum, name)).cloned().collect(),
        accepts_named_users: quorum.properties.get(keys::NAMED_USERS_ONLY).is_some_and(|value| value.trim() == "true"),
        names_broker_users: quorum.properties.get_resolved(keys::BROKER_USERS)?.is_some(),
        firewalled: firewalled.split(',').map(|name| name.trim().to_uppercase()).collect(),
        unprotected_peer_addresses,
        is_anonymous_super_user_at_brokers: file.cluster.accepts_super_users()
            || broker_file.has_super_user(&KafkaPrincipal::anonymous().to_string()),
        file,
        broker_file,
        super_users: serving.admin.authorizer.map(|authorizer| authorizer.super_users),
        names_authorizer: serving.names_authorizer,
        principal: principal.map(|found| found.map_err(diagnostics::MissingFact::new)),
        uncertified_host: find_uncertified_host(quorum, None),
        missing_files: BTreeMap::new(),
        unchecked: unchecked.into_iter().collect(),
    })
}

/// Like [`describe_controllers`], but for the complete file of one controller, which also determines the procedure.
///
/// # Errors
/// As [`ControllerOptions::from_config`].
pub fn describe_controller(config: &ControllerConfig) -> Result<ControllerFacts, ConfigError> {
    let mut facts = describe_controllers(&config.quorum)?;
    facts.ids.insert(config.node_id);
    facts.uncertified_host = find_uncertified_host(&config.quorum, Some(config.node_id));
    if config.quorum.peer_protocol == PeerProtocol::Unset {
        facts.unprotected_peer_addresses.extend(config.peer_listener.clone());
    }
    facts.procedure = match (&config.listener, facts.relays.is_empty()) {
        (None, _) => MigrationProcedure::Unserved { is_accepted: false },
        (Some(_), true) => MigrationProcedure::MigrationMode,
        (Some(_), false) => MigrationProcedure::OneRestart,
    };
    Ok(facts)
}

/// How controllers with this file connect to brokers.
///
/// # Errors
/// As [`ControllerOptions::from_config`].
pub fn read_client_security(quorum: &QuorumConfig) -> Result<ChannelSecurity, ConfigError> {
    client_security(&quorum.client()).map_err(|why| unusable(format!("among the keys {}*: {why}", keys::CLIENT_PREFIX)))
}

/// Whether a relay is behind address translation: it is advertised with other hosts than the relay of the inter-broker
/// listener, or with a port that it does not bind.
fn is_translated(quorum: &QuorumConfig, relay: &str) -> bool {
    let hosts_and_ports = |name: &str| -> (Vec<_>, Vec<_>) {
        quorum
            .relays
            .get(name)
            .iter()
            .flat_map(|voters| voters.0.values())
            .filter_map(|address| split_address(address))
            .unzip()
    };
    let (hosts, ports) = hosts_and_ports(relay);
    let bound = quorum.bound_addresses.get(relay).and_then(|address| split_address(address));
    let (inter_broker_hosts, _) = hosts_and_ports(quorum.inter_broker_listener());

    let has_other_hosts = hosts != inter_broker_hosts;
    let binds_another_port = bound.is_some_and(|(_, port)| !ports.contains(&port));
    has_other_hosts || binds_another_port
}

/// Resolves the host of each address. A host that can't be resolved gets no IP addresses, and is then compared only by
/// its name.
fn resolve_hosts<'a>(addresses: impl Iterator<Item = &'a String>) -> BTreeMap<String, Vec<IpAddr>> {
    let resolve = |address: (&str, u16)| {
        let found = address.to_socket_addrs().into_iter().flatten();
        (address.0.to_owned(), found.map(|resolved| resolved.ip().to_canonical()).collect())
    };
    addresses.filter_map(|address| split_address(address)).map(resolve).collect()
}

fn read_broker_file(path: &Path) -> Result<ClusterSettings, ConfigError> {
    let key = keys::BROKER_FILE;
    let file = BrokerConfig::read(path)
        .map_err(|error| unusable(format!("{key}: {error}; after the takeover you can leave it out")))?;
    // Refuse a controller's file, because comparing the controllers' settings with it would prove nothing.
    let has_broker_keys = ["broker.id", "log.dirs", "log.dir"].iter().any(|key| file.get(key).is_some());
    if !has_broker_keys || file.get(keys::PROCESS_ROLES) == Some("controller") {
        return Err(unusable(format!(
            "{key}: {} is not a broker's file: name a copy of any broker's server.properties",
            path.display()
        )));
    }
    Ok(ClusterSettings::of_file(file.all()))
}

fn configure_peers(quorum: &QuorumConfig, address: &str) -> Result<PeerOptions, ConfigError> {
    let security = match quorum.peer_protocol.clone() {
        PeerProtocol::Unset | PeerProtocol::Plaintext => Ok(PeerSecurity::Plaintext),
        #[cfg(feature = "tls")]
        PeerProtocol::Tls { keystore, truststore } => {
            Ok(PeerSecurity::Tls(store_kraft::PeerTls::new(truststore, &keystore, &keystore)))
        }
        #[cfg(not(feature = "tls"))]
        PeerProtocol::Tls { .. } => Err("this program was built without the feature \"tls\""),
    };
    let mut peers = PeerOptions::new(address.to_owned(), quorum.peers.clone().unwrap_or_default().0);
    peers.security = security.map_err(|why: &str| unusable(format!("{}: {why}", keys::PEER_KEYSTORE)))?;
    Ok(peers)
}

fn configure_serving(config: &ControllerConfig, address: &str) -> Result<BrokerServiceOptions, ConfigError> {
    let quorum = &config.quorum;
    let name = &config.quorum.listener_name;
    let voters = quorum.voters.iter().flat_map(|voters| &voters.0);
    let advertised: BTreeMap<_, _> = voters
        .filter_map(|(id, address)| {
            let (host, port) = split_address(address)?;
            Some((*id, AdvertisedListener { listener: name.clone(), host: host.to_owned(), port }))
        })
        .collect();
    let host = match advertised.get(&config.node_id) {
        Some(own) => own.host.as_str(),
        None => "",
    };

    let ListenerSettings { users, kerberos, .. } =
        ListenerSettings::read(&quorum.properties, name).map_err(unusable)?;
    let security = secure_listener(quorum, name, host, kerberos.as_ref())?;
    let channel = read_client_security(quorum)?;

    let relays = quorum.relays.iter().map(|(name, voters)| Ok((name.clone(), configure_relay(config, name, voters)?)));
    let listeners: BTreeMap<_, _> = relays.collect::<Result<_, ConfigError>>()?;
    let inter_broker_listener = quorum.inter_broker_listener().to_owned();
    let relay_endpoints = if listeners.is_empty() {
        None
    } else {
        Some(RelayEndpoints {
            inter_broker_listener: inter_broker_listener.clone(),
            listeners,
            channel: channel.clone(),
        })
    };

    Ok(BrokerServiceOptions {
        listen: address.to_owned(),
        security: users.into_iter().fold(security, ListenerSecurity::with_users),
        advertised,
        inter_broker_listener,
        relay_endpoints,
        facts: describe_controller(config)?,
        channel,
    })
}

/// The listener at which this controller stands in for the brokers' listener `name`.
fn configure_relay(config: &ControllerConfig, name: &str, voters: &QuorumVoters) -> Result<RelayListener, ConfigError> {
    let quorum = &config.quorum;
    let key = keys::relay(name);
    let BrokersListener { protocol, uses_mtls, kerberos, .. } =
        BrokersListener::read(&quorum.properties, name).map_err(unusable)?;
    let own_address = voters.0.get(&config.node_id).and_then(|address| split_address(address));
    let (host, port) =
        own_address.ok_or_else(|| unusable(format!("{key}: it does not name controller {}", config.node_id)))?;
    let security_protocol = protocol.unwrap_or(SecurityProtocol::PLAINTEXT).number();
    Ok(RelayListener {
        endpoint: ListenerEndpoint { host: host.to_owned(), port, security_protocol },
        bound_address: quorum.bound_addresses.get(name).cloned(),
        has_custom_principal_builder: BrokerSettings::of(quorum.properties.iter()).custom_builder_at(name).is_some(),
        security: secure_listener(quorum, name, host, kerberos.as_ref())?,
        uses_mtls,
    })
}

/// TLS and Kerberos for the listener `name`, which its clients reach at `host`.
fn secure_listener(
    quorum: &QuorumConfig,
    name: &str,
    host: &str,
    kerberos: Option<&KerberosService>,
) -> Result<ListenerSecurity, ConfigError> {
    let mut security = ListenerSecurity::default();
    if let Some(service) = kerberos {
        let key = format!("listener.name.{}.gssapi.sasl.jaas.config", name.to_lowercase());
        if !service.is_at(host) {
            return Err(unusable(format!(
                "{key}: clients would present a ticket for {}/{host}, but its principal is {}: name this host's principal and keytab",
                service.name(),
                service.login.principal
            )));
        }
        security = security
            .with_kerberos(service)
            .map_err(|why| unusable(format!("{key}: {why}: see docs/guides/kerberos.md")))?;
    }

    match listener_files(&quorum.properties, name).map_err(unusable)? {
        Some(files) => {
            security.with_tls(&files).map_err(|error| unusable(format!("the certificates of listener {name}: {error}")))
        }
        None => Ok(security),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_controllers_file_does_not_pass_for_a_brokers() {
        for (text, is_taken) in [
            ("", false),
            ("log.dirs=/d", true),
            ("process.roles=controller\nnode.id=1\nlog.dirs=/d\nzookeeper.connect=z:1", false),
        ] {
            let file = tempfile::NamedTempFile::new().unwrap();
            std::fs::write(&file, format!("super.users=User:admin\n{text}")).unwrap();
            assert_eq!(read_broker_file(file.path()).is_ok_and(|config| config.has_hidden()), is_taken, "{text}");
        }
    }
}
