//! The file from which a controller is started (`docs/reference/cli/controller.md`).
//!
//! [`QuorumConfig`] is the part that is the same for all controllers, and can be checked before any of them exists.
//! [`ControllerConfig`] adds what belongs to one of them. Neither reads the certificates and other files that it names.

mod ignored;
pub mod keys;
mod quorum;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::fmt;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

use metadata_core::id::NodeId;

pub use self::ignored::find_ignored_settings;
pub use self::quorum::{PeerProtocol, QuorumConfig};
pub use crate::broker_config::BROKER_SESSION_DEFAULT;
use crate::{ConfigError, Properties, QuorumVoters, parse_host_port};

/// The lower and upper bound for a controller's heap size, in MiB. Each partition adds 12 KiB: with 200,000 partitions
/// a controller has used 3.1 GiB in total (`docs/evidence/proof.md`).
pub fn size_controller_heap(partitions: u64) -> RangeInclusive<u64> {
    let metadata = partitions * 12 / 1024;
    256 + metadata..=1024 + metadata
}

/// The configuration of one controller.
#[derive(Debug, Clone)]
pub struct ControllerConfig {
    /// Its id.
    pub node_id: NodeId,
    /// Its data directory. A relative path begins at the working directory, as in Kafka.
    pub data_dir: PathBuf,
    /// Where it listens for brokers, as `host:port`; `None` if it serves none.
    pub listener: Option<String>,
    /// Where it listens for the other controllers; `None` in a quorum of one.
    pub peer_listener: Option<String>,
    /// Where it serves its metrics, if it does.
    pub metrics_listener: Option<String>,
    /// What it shares with the other controllers. If it has a `listener`, the `voters` there include it.
    pub quorum: QuorumConfig,
}

impl ControllerConfig {
    /// Reads a file.
    ///
    /// # Errors
    /// As [`Properties::read`] and [`Self::of`].
    pub fn read(file: &Path) -> Result<Self, ConfigError> {
        Self::of(Properties::read(file)?)
    }

    /// Interprets the settings of a file.
    ///
    /// # Errors
    /// As [`QuorumConfig::of`]; or it is not a controller's file, lacks the id or the directory, or its lists of addresses don't all
    /// name the same controllers.
    pub fn of(written: Properties) -> Result<Self, ConfigError> {
        let mut quorum = QuorumConfig::of(written)?;
        let properties = &quorum.properties;
        // Refuse a broker's file, because the controller would write into the broker's log directory.
        if properties.get("broker.id").is_some() {
            return Err(invalid("broker.id", "this is a broker's file; a controller needs one of its own"));
        }
        if properties.get_resolved(keys::PROCESS_ROLES)? != Some("controller") {
            return Err(invalid(keys::PROCESS_ROLES, "set it to controller"));
        }

        let node_id = parse(properties, keys::NODE_ID, parse_node_id)?
            .ok_or_else(|| invalid(keys::NODE_ID, "set it to an id that no broker has, for example 3000"))?;
        let data_dir = read_data_dir(properties)?;

        let listener = quorum.bound_addresses.get(&quorum.listener_name).cloned();
        let peer_listener = parse(properties, keys::PEER_LISTENER, parse_host_port)?;
        let peer_listener = peer_listener.or_else(|| quorum.peers.as_ref()?.0.get(&node_id).cloned());
        if peer_listener.is_none() && quorum.peers.is_some() {
            let why = format!(
                "it does not name controller {node_id}: correct it or {}; or, to add this controller to a running quorum, set {}",
                keys::NODE_ID,
                keys::PEER_LISTENER
            );
            return Err(invalid(keys::PEER_VOTERS, why));
        }
        let metrics_listener = parse(properties, keys::METRICS_LISTENER, parse_host_port)?;

        let first_list = quorum.advertised_voter_lists().next().map(|(key, _)| key);
        match (&listener, first_list) {
            (None, Some(key)) => {
                let why = format!("{key} sends brokers here: set it to {}://HOST:PORT", quorum.listener_name);
                return Err(invalid(keys::LISTENERS, why));
            }
            (None, None) => {}
            (Some(address), _) => {
                quorum.voters.get_or_insert_with(|| QuorumVoters([(node_id, address.clone())].into()));
            }
        }

        quorum.check_addresses()?;
        let config = Self { node_id, data_dir, listener, peer_listener, metrics_listener, quorum };
        config.check_members()?;
        Ok(config)
    }

    /// Checks that each list of advertised addresses names exactly the quorum's members, because any may become the
    /// leader.
    fn check_members(&self) -> Result<(), ConfigError> {
        let known = match (&self.quorum.peers, &self.peer_listener) {
            // This controller is waiting to be added to a quorum, so its file lists the others only in
            // `controller.quorum.voters`.
            (None, Some(_)) => self.quorum.voters.as_ref(),
            (peers, _) => peers.as_ref(),
        };

        let members: BTreeSet<_> =
            known.iter().flat_map(|voters| voters.0.keys().copied()).chain([self.node_id]).collect();
        let Some((key, voters)) =
            self.quorum.advertised_voter_lists().find(|(_, voters)| !voters.0.keys().eq(&members))
        else {
            return Ok(());
        };

        let named = join_ids(voters.0.keys());
        let members = join_ids(&members);
        let why = format!(
            "it names {named}, but the quorum has {members}: name each controller, here and in {}",
            keys::PEER_VOTERS
        );
        Err(invalid(&key, why))
    }
}

fn invalid(key: &str, why: impl fmt::Display) -> ConfigError {
    ConfigError::new(format!("{key}: {why}"))
}

/// Parses the value of a key; `None` if it is absent or empty.
fn parse<T, E: fmt::Display>(
    properties: &Properties,
    key: &str,
    parser: impl FnOnce(&str) -> Result<T, E>,
) -> Result<Option<T>, ConfigError> {
    properties.get_resolved(key)?.map(parser).transpose().map_err(|why| invalid(key, why))
}

fn join_ids<'a>(ids: impl IntoIterator<Item = &'a NodeId>) -> String {
    ids.into_iter().map(NodeId::to_string).collect::<Vec<_>>().join(", ")
}

fn parse_node_id(text: &str) -> Result<NodeId, &'static str> {
    text.parse().ok().filter(|id| *id >= 0).map(NodeId).ok_or("an id is a number of at least 0")
}

fn read_data_dir(properties: &Properties) -> Result<PathBuf, ConfigError> {
    match (properties.get_resolved(keys::METADATA_LOG_DIR)?, properties.get_resolved(keys::LOG_DIRS)?) {
        (Some(dir), _) => Ok(dir.into()),
        (None, Some(dir)) if !dir.contains(',') => Ok(dir.into()),
        _ => Err(invalid(keys::LOG_DIRS, "set it to one directory, which only this controller uses")),
    }
}
