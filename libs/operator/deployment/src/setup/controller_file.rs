//! Derives the file of each controller from `zk2kraft.toml`.

use std::collections::BTreeSet;

use diagnostics::Code;
use kafka_config::Properties;
use kafka_config::controller_config::keys;
use kafka_config::kraft_mode::PROTOCOL_MAP;
use metadata_core::id::NodeId;

use super::addresses::{METRICS, QUORUM};
use super::migration_file::{ControllerPort, MigrationFile};

/// In a setting, `{secrets}/NAME` stands for the controller's copy of the file `NAME` in the folder of secrets.
pub const SECRETS: &str = "{secrets}/";

pub(super) const QUORUM_AUTHORITY: &str = "quorum-ca.pem";

/// The suffix after the host in the name of an additional keystore. One is needed for listeners at which the brokers
/// have a different certificate than at the inter-broker listener.
pub(super) const FURTHER_KEYSTORE: &str = "-keystore";

/// A controller's key and certificate for the other controllers.
pub(super) fn quorum_keystore(host: &str) -> String {
    format!("{host}-quorum.pem")
}

/// Each `NAME` that a setting's value refers to as `{secrets}/NAME`.
fn list_secret_files(value: &str) -> impl Iterator<Item = &str> {
    value.split(SECRETS).skip(1).filter_map(|rest| {
        rest.split(|character: char| !character.is_ascii_alphanumeric() && !"._-".contains(character)).next()
    })
}

/// The configuration of one controller.
pub(super) struct ControllerFile {
    pub(super) properties: Properties,
    /// The files in the folder of secrets that it needs.
    pub(super) required_secret_files: BTreeSet<String>,
}

impl MigrationFile {
    /// The configuration of controller `id` on `host`, with the settings in `secrets` added. `directory` is where that
    /// controller finds its files from the folder of secrets.
    pub(super) fn controller_file(
        &self,
        (id, host): (NodeId, &str),
        secrets: &Properties,
        directory: &str,
    ) -> ControllerFile {
        let Self { controllers, brokers, .. } = self;
        let own_listener = &controllers.listener;
        let list_voters = |listener: &str| {
            let voters = controllers.members().map(|(id, _)| format!("{id}@{}", self.advertised_address(listener, id)));
            voters.collect::<Vec<_>>().join(",")
        };
        // Behind NAT, for example, a listener binds a different address than it advertises.
        let is_translated = |listener: &&str| self.bound_address(listener, id) != self.advertised_address(listener, id);
        let bound = [own_listener.as_str()]
            .into_iter()
            .chain(self.relays().map(|(name, _)| name.as_str()).filter(is_translated));
        let bound: Vec<_> = bound.map(|name| format!("{name}://{}", self.bound_address(name, id))).collect();
        let protocols = brokers.listeners.iter().map(|(name, protocol)| format!(",{name}:{protocol}"));

        let mut properties = Properties::new()
            .with(keys::PROCESS_ROLES, "controller")
            .with(keys::NODE_ID, id)
            .with(keys::LOG_DIRS, controllers.data_dir(id))
            .with("zookeeper.connect", &self.zookeeper)
            .with(keys::LISTENER_NAMES, own_listener)
            .with(keys::LISTENERS, bound.join(","))
            .with(keys::VOTERS, list_voters(own_listener))
            .with(keys::INTER_BROKER_LISTENER, &brokers.inter_broker_listener)
            .with(PROTOCOL_MAP, format!("{own_listener}:{}{}", controllers.protocol, protocols.collect::<String>()))
            .with(keys::METRICS_LISTENER, self.bound_address(METRICS, id))
            .with(keys::PEER_VOTERS, list_voters(QUORUM));
        for (listener, _) in self.relays() {
            properties.set(&keys::relay(listener), list_voters(listener));
        }
        if is_translated(&QUORUM) {
            properties.set(keys::PEER_LISTENER, self.bound_address(QUORUM, id));
        }
        if self.accept.mentions(Code::NamedUsersOnly) {
            properties.set(keys::NAMED_USERS_ONLY, true);
        }

        let quorum_stores =
            [(keys::PEER_KEYSTORE, quorum_keystore(host)), (keys::PEER_TRUSTSTORE, QUORUM_AUTHORITY.to_owned())];
        let quorum_settings = quorum_stores.into_iter().map(|(key, name)| (key, format!("{SECRETS}{name}")));
        let mut file = ControllerFile { properties, required_secret_files: BTreeSet::new() };
        for (key, value) in quorum_settings.chain(self.settings()) {
            let value = value.replace("{host}", host);
            file.required_secret_files.extend(list_secret_files(&value).map(str::to_owned));
            file.properties.set(key, value.replace(SECRETS, &format!("{directory}/")));
        }

        // No placeholder is replaced in the secrets, because a password may contain anything.
        for (key, value) in secrets.iter() {
            file.properties.set(key, value);
        }
        file
    }

    /// Whether the controllers' own listener has the certificates that we make for the quorum.
    pub(super) fn serves_brokers_with_quorum_certificates(&self) -> bool {
        self.settings().any(|(_, value)| value == format!("{SECRETS}{}", quorum_keystore("{host}")))
    }

    /// The brokers' listeners that the controllers stand in for, each with its port.
    pub fn relays(&self) -> impl Iterator<Item = (&String, u16)> {
        let mut relays = Vec::new();
        if !self.brokers.migration_mode {
            let inter_broker = &self.brokers.inter_broker_listener;
            relays.push((inter_broker, self.controllers.port(ControllerPort::InterBroker)));
            let for_clients = self.brokers.listeners.keys().filter(|name| *name != inter_broker);
            relays.extend(for_clients.zip(self.controllers.port(ControllerPort::Clients)..));
        }
        relays.into_iter()
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use kafka_config::controller_config::{ControllerConfig, PeerProtocol};

    use super::*;
    use crate::setup::example_file as example;

    #[test]
    fn each_controller_gets_a_file_that_it_can_read_and_only_its_own_keys() {
        let mut file = example();
        file.settings
            .insert("some.jaas.config".into(), "keyTab=\"{secrets}/{host}.keytab\" principal=\"kafka/{host}\";".into());
        let secrets = Properties::new().with("password.encoder.secret", "{host}{secrets}/x");
        let ControllerFile { properties, required_secret_files: needs } =
            file.controller_file((NodeId(3001), "b"), &secrets, "/etc");
        assert_eq!(needs, ["b-quorum.pem", "b.keytab", "quorum-ca.pem"].map(str::to_owned).into());
        assert_eq!(properties.get("some.jaas.config"), Some("keyTab=\"/etc/b.keytab\" principal=\"kafka/b\";"));
        assert_eq!(properties.get("password.encoder.secret"), secrets.get("password.encoder.secret"));
        let ControllerConfig { listener, peer_listener, metrics_listener, data_dir, quorum, .. } =
            ControllerConfig::of(properties).unwrap();
        let relays = ["INTERNAL", "CLIENTS"].map(|name| quorum.relays[name].0.get(&NodeId(3001)).cloned());
        let [between, clients] = relays;
        assert_eq!(
            [peer_listener, metrics_listener, between, listener, clients],
            [0, 1, 2, 3, 4].map(|digit| Some(format!("b:909{digit}")))
        );
        assert_eq!(data_dir.to_str(), Some("/var/lib/kafka-controller/3001"));
        assert_matches!(quorum.peer_protocol, PeerProtocol::Tls { .. });
        file.brokers.migration_mode = true;
        assert_eq!(file.relays().count(), 0);
    }
}
