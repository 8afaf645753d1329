//! Derives the settings of a combined node (broker and controller), beyond what `export` proposes. Nothing here does
//! IO.

use std::collections::BTreeSet;

use kafka_config::cluster_settings::SUPER_USERS;
use kafka_config::controller_config::keys::LISTENER_NAMES;
use kafka_config::jaas::{self, LoginModule};
use kafka_config::kraft_mode::{CLIENT_AUTH, PROTOCOL_MAP};
use kafka_config::{BrokerConfig, ConfigError, Properties, QuorumVoters, SecurityProtocol};
use kafka_wire::client::{BrokerSettings, key_at};
use kafka_wire::settings::client_settings_among_controllers;
use metadata_core::id::NodeId;

/// The user and the password with which the nodes log in to each other's controllers.
pub(super) struct QuorumLogin {
    pub(super) user: String,
    pub(super) password: String,
}

/// Derives a combined node's settings from its broker's. The controller listener gets TLS if the inter-broker listener
/// has TLS. It gets SASL if any listener has a login, or if there is an authorizer.
pub(super) fn derive_node(id: NodeId, broker: &BrokerConfig, voters: &QuorumVoters, login: &QuorumLogin) -> Properties {
    let settings = BrokerSettings::of(broker.all());
    let controller_listener = broker.controllers_listener();
    let inter_broker_listener = settings.inter_broker_listener();
    let protocol = SecurityProtocol {
        tls: settings.protocol_of(&inter_broker_listener).is_some_and(|protocol| protocol.tls),
        sasl: broker.needs_login(),
    };

    // If the broker has no protocol map, Kafka's default is needed. Converting an empty configuration gives that
    // default, followed by an entry for the controllers, which is cut off below.
    let unsecured = BrokerConfig::from(Properties::new()).as_combined_node(id, voters);
    let broker_map = broker
        .get(PROTOCOL_MAP)
        .or(unsecured.get(PROTOCOL_MAP).and_then(|map| Some(map.rsplit_once(',')?.0)))
        .unwrap_or_default();
    let other_entries =
        broker_map.split(',').filter(|entry| !entry.trim().starts_with(&format!("{controller_listener}:")));
    let map = format!("{},{controller_listener}:{protocol}", Vec::from_iter(other_entries).join(","));
    let mut node = broker.clone().with_settings(&[(PROTOCOL_MAP.to_owned(), map)].into()).as_combined_node(id, voters);

    if protocol.tls {
        let prefix = key_at(&inter_broker_listener, "ssl.");
        for (key, value) in broker.written().iter() {
            if let Some(rest) = key.strip_prefix(&prefix) {
                node.set(&key_at(controller_listener, &format!("ssl.{rest}")), value);
            }
        }
    }
    // With SASL, only the listener's own `ssl.client.auth` makes it ask for certificates, not the general one
    // (KIP-684).
    if let Some((auth, _)) = settings.mtls_settings(&inter_broker_listener) {
        node.set(&key_at(controller_listener, CLIENT_AUTH), auth);
    }

    if protocol.sasl {
        let QuorumLogin { user, password } = login;
        let options =
            [("username", user), ("password", password), (&format!("{}{user}", jaas::USER_OPTION_PREFIX), password)];
        node.set("sasl.mechanism.controller.protocol", "PLAIN");
        node.set(&key_at(controller_listener, "sasl.enabled.mechanisms"), "PLAIN");
        node.set(
            &key_at(controller_listener, "plain.sasl.jaas.config"),
            LoginModule::new(jaas::PLAIN_MODULE, options.map(|(key, value)| (key, value.as_str()))).text(),
        );
        if broker.get("authorizer.class.name").is_some() {
            let super_users = match node.get(SUPER_USERS) {
                Some(others) => format!("{others};User:{user}"),
                None => format!("User:{user}"),
            };
            node.set(SUPER_USERS, super_users);
        }
    }
    node
}

/// The keys that a node does not have as its broker did. Those that name a passing host count too, because the node's script fills
/// in that of its next container.
pub(super) fn list_changed_settings(
    old: &Properties,
    new: &Properties,
    is_passing: impl Fn(&str) -> bool,
) -> BTreeSet<String> {
    let names_passing_host = |value: &str| value.split([':', '/', ',', ' ']).any(&is_passing);
    let all = old.iter().chain(new.iter());
    let changed = all.filter(|(key, value)| old.get(key) != new.get(key) || names_passing_host(value));
    changed.map(|(key, _)| key.to_owned()).collect()
}

/// The settings with which Kafka's tools reach a node's controller.
///
/// # Errors
/// The node has no protocol for that listener.
pub(super) fn derive_admin_settings(node: &Properties) -> Result<Properties, ConfigError> {
    let (protocol, mut client) = client_settings_among_controllers(node)?;
    if protocol.tls {
        // So far `client` has only the settings that our own client knows. Kafka's also needs the passwords of the key
        // stores, which may be references to config providers.
        let listener_prefix = key_at(node.get(LISTENER_NAMES).unwrap_or_default(), "");
        let general = node.iter().filter(|(key, _)| key.starts_with("ssl.") || key.starts_with("config.providers"));
        let of_listener = node.iter().filter_map(|(key, value)| Some((key.strip_prefix(&listener_prefix)?, value)));
        for (key, value) in general.chain(of_listener.filter(|(key, _)| key.starts_with("ssl."))) {
            client.set(key, value);
        }
    }
    Ok(client.with("security.protocol", protocol))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_the_conversion_changes_counts_as_changed() {
        let old = "broker.id=-1\ncontroller.quorum.voters=1@left-over:1\nssl.keystore.location=/mounted\nlisteners=A://172.18.0.3:9092";
        let new = "node.id=7\ncontroller.quorum.voters=7@kafka:9093\nssl.keystore.location=/mounted\nlisteners=A://172.18.0.3:9092";
        let [old, new] = [old, new].map(|text| Properties::parse(text).unwrap());
        let changed = list_changed_settings(&old, &new, |host| host == "172.18.0.3");
        assert_eq!(Vec::from_iter(changed), ["broker.id", "controller.quorum.voters", "listeners", "node.id"]);
    }

    #[test]
    fn kafkas_tools_can_open_the_stores_of_the_controllers_listener() {
        let node = "controller.listener.names=C\nlistener.security.protocol.map=C:SSL\nssl.truststore.password=t\n\
            ssl.keystore.password=general\nlistener.name.c.ssl.keystore.password=own\nlistener.name.b.ssl.key.password=other";
        let admin = derive_admin_settings(&Properties::parse(node).unwrap()).unwrap();
        let passwords = ["truststore", "keystore", "key"].map(|kind| admin.get(&format!("ssl.{kind}.password")));
        assert_eq!(passwords, [Some("t"), Some("own"), None]);
    }

    #[test]
    fn the_controllers_listener_is_no_weaker_than_the_brokers() {
        let login = QuorumLogin { user: "n".into(), password: "p".into() };
        for (settings, protocol, line) in [
            ("listeners=PLAINTEXT://:1", "PLAINTEXT", "CONTROLLER://k\\:9093"),
            ("listeners=PLAINTEXT://:1,SASL_PLAINTEXT://:2", "SASL_PLAINTEXT", "user_n"),
            (
                "listeners=PLAINTEXT://:1\nauthorizer.class.name=a.B\nsuper.users=User:a",
                "SASL_PLAINTEXT",
                "User\\:a;User\\:n",
            ),
            (
                "listeners=IN://:1\ninter.broker.listener.name=IN\nlistener.security.protocol.map=IN:SSL\nlistener.name.in.ssl.keystore.location=/k",
                "SSL",
                "listener.name.controller.ssl.keystore.location=/k",
            ),
            (
                "listeners=SSL://:1\nsecurity.inter.broker.protocol=SSL\nssl.client.auth=required",
                "SASL_SSL",
                "listener.name.controller.ssl.client.auth=required",
            ),
        ] {
            let node = derive_node(
                NodeId(1),
                &Properties::parse(settings).unwrap().into(),
                &"1@k:9093".parse().unwrap(),
                &login,
            );
            let text = node.text().replace("\\:", ":");
            assert!(node.get(PROTOCOL_MAP).unwrap().ends_with(&format!(",CONTROLLER:{protocol}")), "{text}");
            assert!(text.contains(&line.replace("\\:", ":")) && !text.contains("CHANGE-THIS"), "{text}");
        }
    }
}
