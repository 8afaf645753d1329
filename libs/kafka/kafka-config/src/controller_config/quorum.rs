//! The part of a controller's file that is the same for all controllers.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::PathBuf;

use diagnostics::{AcceptedFindings, InvalidAcceptance};
use metadata_core::metadata_version::MetadataVersion;

use super::{invalid, keys, parse};
use crate::setting_names::ACCEPT_PREFIX;
use crate::{
    BrokerConfig, ConfigError, Properties, QuorumVoters, SecurityProtocol, parse_host_port, resolve, split_address,
};

/// The usual name of the controllers' own listener.
const USUAL_LISTENER_NAME: &str = "CONTROLLER";

/// How the controllers connect to each other.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum PeerProtocol {
    /// Without TLS, because the file says nothing about it.
    #[default]
    Unset,
    /// Without TLS, on purpose.
    Plaintext,
    /// With TLS, and certificates on both sides.
    Tls {
        /// A PEM file with this controller's key and certificate.
        keystore: PathBuf,
        /// A PEM file with the authorities that signed all controllers' certificates.
        truststore: PathBuf,
    },
}

/// The settings that all controllers of a quorum share.
#[derive(Debug, Clone)]
pub struct QuorumConfig {
    /// The whole file as it is written, for Kafka's controller, which follows the references to config providers itself.
    pub written: Properties,
    /// The whole file, with those references followed.
    pub properties: Properties,
    /// The name of the controllers' own listener, in upper case.
    pub listener_name: String,
    /// The controllers' addresses at that listener.
    pub voters: Option<QuorumVoters>,
    /// The listener between brokers, in upper case; `None` if the file does not name it.
    pub named_inter_broker_listener: Option<String>,
    /// The controllers' relay addresses, by the name of the brokers' listener in upper case. Unless it is empty, it
    /// includes the inter-broker listener. If it is empty, the brokers need migration settings.
    pub relays: BTreeMap<String, QuorumVoters>,
    /// The addresses in `listeners`, by name in upper case: those of the controllers' own listener and of the relays.
    /// They belong to the controller of this file, and are taken as representative of the others.
    pub bound_addresses: BTreeMap<String, String>,
    /// The addresses at which the controllers reach each other.
    pub peers: Option<QuorumVoters>,
    /// How those connections are secured.
    pub peer_protocol: PeerProtocol,
    /// The metadata version of a new log; `None` for the newest with which a migration can begin.
    pub metadata_version: Option<MetadataVersion>,
    /// The brokers' `inter.broker.protocol.version`, which ZooKeeper does not know.
    pub broker_protocol_version: Option<MetadataVersion>,
    /// The share of ZooKeeper's topics that a full sync may delete, from 0 to 1; `None` for the default.
    pub deleted_topics_share: Option<f64>,
    /// A copy of any broker's file, for the settings that running brokers hide.
    pub broker_file: Option<PathBuf>,
    /// The findings that the operator has accepted in the file.
    pub accepted: AcceptedFindings,
}

impl Default for QuorumConfig {
    /// The configuration of an empty file.
    fn default() -> Self {
        Self {
            written: Properties::new(),
            properties: Properties::new(),
            listener_name: USUAL_LISTENER_NAME.to_owned(),
            voters: None,
            named_inter_broker_listener: None,
            relays: BTreeMap::new(),
            bound_addresses: BTreeMap::new(),
            peers: None,
            peer_protocol: PeerProtocol::Unset,
            metadata_version: None,
            broker_protocol_version: None,
            deleted_topics_share: None,
            broker_file: None,
            accepted: AcceptedFindings::default(),
        }
    }
}

impl QuorumConfig {
    /// The whole file, to be converted as a broker's is.
    pub fn as_broker_config(&self) -> BrokerConfig {
        BrokerConfig { written: self.written.clone(), properties: self.properties.clone() }
    }

    /// Interprets the settings of a file, which may be one controller's or have only what they share.
    ///
    /// # Errors
    /// A key begins with `zk2kraft.` and does not exist, or has a value that can't be used: the key, and what to write.
    pub fn of(written: Properties) -> Result<Self, ConfigError> {
        let properties = resolve(&written, |name| std::env::var(name).ok()).properties;
        refuse_unknown_keys(&properties)?;
        let upper_case = |key| Ok::<_, ConfigError>(properties.get_resolved(key)?.map(str::to_uppercase));
        let names = upper_case(keys::LISTENER_NAMES)?;
        let first_name = names.as_deref().and_then(|names| names.split(',').next());

        let config = Self {
            listener_name: first_name.unwrap_or(USUAL_LISTENER_NAME).trim().to_owned(),
            voters: parse(&properties, keys::VOTERS, str::parse)?,
            named_inter_broker_listener: upper_case(keys::INTER_BROKER_LISTENER)?
                .or(upper_case(keys::INTER_BROKER_PROTOCOL)?),
            relays: read_relays(&properties)?,
            bound_addresses: parse(&properties, keys::LISTENERS, parse_listeners)?.unwrap_or_default(),
            peers: parse(&properties, keys::PEER_VOTERS, str::parse)?,
            peer_protocol: read_peer_protocol(&properties)?,
            metadata_version: parse(&properties, keys::METADATA_VERSION, parse_first_version)?,
            broker_protocol_version: parse(&properties, keys::BROKER_PROTOCOL_VERSION, str::parse)?,
            deleted_topics_share: parse(&properties, keys::DELETED_TOPICS_SHARE, parse_share)?,
            broker_file: properties.get_resolved(keys::BROKER_FILE)?.map(PathBuf::from),
            accepted: parse(&properties, keys::ACCEPT, parse_acceptances)?.unwrap_or_default(),
            written,
            properties,
        };
        config.check_listeners()?;
        config.check_addresses()?;
        Ok(config)
    }

    /// Refuses relays and listeners that don't fit together.
    fn check_listeners(&self) -> Result<(), ConfigError> {
        let inter_broker = self.inter_broker_listener();
        if let Some(other) = self.relays.keys().next()
            && !self.relays.contains_key(inter_broker)
        {
            let why = format!(
                "brokers look for their controller at {inter_broker}: set {} too, or name their listener in {}",
                keys::relay(inter_broker),
                keys::INTER_BROKER_LISTENER
            );
            return Err(invalid(&keys::relay(other), why));
        }

        if self.relays.contains_key(&self.listener_name) {
            let why = format!(
                "the controllers' own listener is called {} too: call that one {} in {}, and in the settings that name it",
                self.listener_name,
                BrokerConfig::controllers_listener_beside(self.relays.keys().map(String::as_str)),
                keys::LISTENER_NAMES
            );
            return Err(invalid(&keys::relay(&self.listener_name), why));
        }

        let is_used = |name: &&String| **name == self.listener_name || self.relays.contains_key(*name);
        if let Some(name) = self.bound_addresses.keys().find(|name| !is_used(name)) {
            let why = format!(
                "{name} is neither the controllers' listener {} ({}) nor a relay ({})",
                self.listener_name,
                keys::LISTENER_NAMES,
                keys::relay(name)
            );
            return Err(invalid(keys::LISTENERS, why));
        }
        Ok(())
    }

    /// The listener between brokers, in upper case, with Kafka's default.
    pub fn inter_broker_listener(&self) -> &str {
        self.named_inter_broker_listener.as_deref().unwrap_or(SecurityProtocol::PLAINTEXT.name())
    }

    /// The settings of the Kafka client with which controllers connect to brokers, without their prefix.
    pub fn client(&self) -> Properties {
        let settings =
            self.properties.iter().filter_map(|(key, value)| Some((key.strip_prefix(keys::CLIENT_PREFIX)?, value)));
        settings.fold(Properties::new(), |client, (key, value)| client.with(key, value))
    }

    /// The lists of addresses that brokers connect to, each with its key.
    pub(super) fn advertised_voter_lists(&self) -> impl Iterator<Item = (String, &QuorumVoters)> {
        let controller_list = self.voters.iter().map(|voters| (keys::VOTERS.to_owned(), voters));
        let relay_lists = self.relays.iter().map(|(listener, voters)| (keys::relay(listener), voters));
        controller_list.chain(relay_lists)
    }

    /// Refuses wildcard addresses such as 0.0.0.0, which can be bound, but not connected to.
    pub(super) fn check_addresses(&self) -> Result<(), ConfigError> {
        let is_unspecified = |address: &str| {
            split_address(address).is_some_and(|(host, _)| host.parse().is_ok_and(|ip: IpAddr| ip.is_unspecified()))
        };
        for (key, voters) in self.advertised_voter_lists() {
            if let Some((id, address)) = voters.0.iter().find(|(_, address)| is_unspecified(address)) {
                let why = format!(
                    "{address} stands for all interfaces, so brokers can't connect to it: write {id}@HOST:PORT"
                );
                return Err(invalid(&key, why));
            }
        }
        Ok(())
    }
}

/// Refuses unknown keys that begin with `zk2kraft.`. Kafka would ignore them, but a typo could leave a port without
/// TLS.
fn refuse_unknown_keys(properties: &Properties) -> Result<(), ConfigError> {
    let is_known = |key: &str| {
        keys::OURS.contains(&key)
            || [keys::RELAY_PREFIX, keys::CLIENT_PREFIX, ACCEPT_PREFIX].iter().any(|prefix| key.starts_with(prefix))
    };
    match properties.keys().find(|key| key.starts_with(keys::OUR_PREFIX) && !is_known(key)) {
        Some(key) => Err(invalid(key, "there is no such setting: see docs/reference/cli/controller.md")),
        None => Ok(()),
    }
}

fn read_relays(properties: &Properties) -> Result<BTreeMap<String, QuorumVoters>, ConfigError> {
    let mut relays = BTreeMap::new();
    for key in properties.keys() {
        let Some(listener) = key.strip_prefix(keys::RELAY_PREFIX) else { continue };
        let Some(voters) = parse(properties, key, str::parse)? else { continue };
        if relays.insert(listener.to_uppercase(), voters).is_some() {
            return Err(invalid(
                key,
                "another key names the same listener, in upper or lower case: remove one of them",
            ));
        }
    }
    Ok(relays)
}

/// Parses entries of the form `NAME://HOST:PORT`. An empty host means all interfaces, as in Kafka.
fn parse_listeners(text: &str) -> Result<BTreeMap<String, String>, ConfigError> {
    let mut listeners = BTreeMap::new();
    for entry in text.split(',').map(str::trim) {
        let (name, address) =
            entry.split_once("://").ok_or_else(|| ConfigError::new("write each listener as NAME://HOST:PORT"))?;
        let host = if address.starts_with(':') { "0.0.0.0" } else { "" };
        let address = parse_host_port(&format!("{host}{address}"))?;
        if listeners.insert(name.to_uppercase(), address).is_some() {
            return Err(ConfigError::new(format!("it names {name} twice")));
        }
    }
    Ok(listeners)
}

fn read_peer_protocol(properties: &Properties) -> Result<PeerProtocol, ConfigError> {
    let protocol = parse(properties, keys::PEER_PROTOCOL, str::parse::<SecurityProtocol>)?.map(SecurityProtocol::name);
    let keystore = properties.get_resolved(keys::PEER_KEYSTORE)?;
    let truststore = properties.get_resolved(keys::PEER_TRUSTSTORE)?;
    match (protocol, keystore, truststore) {
        (None, None, None) => Ok(PeerProtocol::Unset),
        (Some("PLAINTEXT"), None, None) => Ok(PeerProtocol::Plaintext),
        (None | Some("SSL"), Some(keystore), Some(truststore)) => {
            Ok(PeerProtocol::Tls { keystore: keystore.into(), truststore: truststore.into() })
        }
        _ => Err(invalid(
            keys::PEER_PROTOCOL,
            format!(
                "it is SSL, with both {} and {}, or PLAINTEXT, with neither",
                keys::PEER_KEYSTORE,
                keys::PEER_TRUSTSTORE
            ),
        )),
    }
}

/// Parses the metadata version of a new log, which must be one at which a migration can begin.
fn parse_first_version(text: &str) -> Result<MetadataVersion, ConfigError> {
    let version: MetadataVersion = text.parse().map_err(|error| ConfigError::new(format!("{error}")))?;
    if !version.supports_zk_migration_start() {
        return Err(ConfigError::new(format!(
            "a migration needs metadata transactions: choose {} or newer",
            MetadataVersion::V3_6_IV1
        )));
    }
    if !version.is_production() {
        let latest = MetadataVersion::LATEST_PRODUCTION;
        return Err(ConfigError::new(format!(
            "Kafka 4 can't migrate, and its metadata versions are not for 3.9: choose {latest} or older"
        )));
    }
    Ok(version)
}

/// Blanks may follow the commas, as in Kafka's lists.
fn parse_acceptances(text: &str) -> Result<AcceptedFindings, InvalidAcceptance> {
    text.split_terminator(',').map(|acceptance| acceptance.trim().parse()).collect()
}

fn parse_share(text: &str) -> Result<f64, &'static str> {
    text.parse().ok().filter(|share| (0.0..=1.0).contains(share)).ok_or("a share is a number from 0 to 1")
}
