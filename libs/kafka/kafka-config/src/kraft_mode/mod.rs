//! How a broker's configuration, and the configs in the metadata, change when the cluster leaves ZooKeeper.
//!
//! - [`removed`]: settings that are no longer accepted, and their replacements;
//! - [`changed_defaults`]: settings whose default has changed, and the lines that keep the old one;
//! - [`BrokerConfig::as_broker`] and [`BrokerConfig::as_controller`]: whole configurations, for a cluster that is
//!   stopped while it is converted to KRaft; the next two build on them;
//! - [`BrokerConfig::as_combined_node`]: the configuration of a broker that becomes a controller too;
//! - [`VoterListener`]: the addresses in the file of any controller of Kafka's;
//! - [`in_kraft_mode`]: a broker's configuration for controllers that are already running, derived from their file;
//! - [`BrokerConfig::keep_behaviour_of`]: the lines that preserve the implicit behaviour of old releases;
//! - [`needed_at_start`]: dynamic configs that a broker must also have in its file;
//! - [`find_refusals`]: why a broker would not start with the result;
//! - [`list_plugins`]: the Java classes that a broker must be able to load;
//! - [`in_metadata`]: the configs of topics and brokers in the metadata.

mod at_start;
pub mod changed_defaults;
mod combined;
pub mod in_metadata;
mod oauth;
mod old_releases;
mod plugins;
mod release;
pub mod removed;
mod startable;
mod voter;
mod with_controllers;

use std::path::PathBuf;

use metadata_core::id::NodeId;

pub use self::at_start::needed_at_start;
pub use self::combined::propose_voters;
pub use self::oauth::{adds_unverified_audience, allowed_urls_option};
pub use self::plugins::{PluginClass, list_appenders, list_login_modules, list_plugins};
pub use self::release::{KafkaRelease, TargetRelease};
use self::removed::advice;
pub use self::startable::find_refusals;
pub use self::voter::VoterListener;
pub use self::with_controllers::in_kraft_mode;
use crate::controller_config::keys::BROKER_SESSION;
use crate::definitions::{ConfigDefs, ConfigType};
use crate::setting_names::SUPER_USERS;
use crate::setting_role::{SettingOwner, role_of};
use crate::{BrokerConfig, Properties, QuorumVoters, SecurityProtocol, is_secret};

/// The minimum of `log.segment.bytes` in Kafka 4.x (KIP-1030).
const SEGMENT_BYTES_MIN: i64 = 1 << 20;

/// Kafka's authorizer in KRaft mode.
pub const STANDARD_AUTHORIZER: &str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";

/// Kafka's default listeners and their protocols, without the controllers' listener.
const PROTOCOLS: &str = "PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL";

/// The name of the controllers' listener in proposed configurations, and an alternative for a broker that already has a
/// listener with the first name. Kafka refuses to use one name for both a broker's and a controller's listener.
const CONTROLLER_LISTENERS: [&str; 2] = ["CONTROLLER", "KRAFT_CONTROLLER"];

/// The user name with which brokers and controllers authenticate at the controllers' listener, if it needs a login.
const CONTROLLER_USER: &str = "controller";

/// The placeholder for a password in proposed configurations, which the operator replaces.
pub const PASSWORD_PLACEHOLDER: &str = "CHANGE-THIS-PASSWORD";

/// Kafka's setting that maps listener names to security protocols.
pub const PROTOCOL_MAP: &str = "listener.security.protocol.map";

/// Kafka's setting for whether clients need a certificate.
pub const CLIENT_AUTH: &str = "ssl.client.auth";

/// Where the controllers are, for the configurations that are proposed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QuorumAddresses {
    /// The id of the controller that owns the exported directory.
    pub node_id: NodeId,
    /// Host and port of each controller.
    pub voters: QuorumVoters,
    /// The controller's data directory.
    pub data_dir: PathBuf,
}

impl BrokerConfig {
    /// The broker's configuration in KRaft mode.
    pub fn as_broker(&self, id: NodeId, quorum: &QuorumAddresses) -> Properties {
        let mut broker = Properties::new().with("process.roles", "broker").with("node.id", id);
        self.copy_accepted_settings(&mut broker);
        self.keep_defaults(&mut broker);
        self.add_shared_settings(&mut broker, quorum);
        broker
    }

    /// The controller's configuration: the broker's settings that controllers now need, and its own.
    pub fn as_controller(&self, quorum: &QuorumAddresses) -> Properties {
        let host_and_port = quorum.voters.0.get(&quorum.node_id).and_then(|address| address.rsplit_once(':'));
        let port = host_and_port.map_or("9093", |(_, port)| port);
        let listener = self.controllers_listener();
        let mut controller = Properties::new()
            .with("process.roles", "controller")
            .with("node.id", quorum.node_id)
            .with("listeners", format!("{listener}://:{port}"))
            .with("log.dirs", quorum.data_dir.display());
        for (key, value) in self.select_controller_settings(listener).iter() {
            controller.set(key, value);
        }
        self.add_shared_settings(&mut controller, quorum);
        controller.set(BROKER_SESSION, self.kraft_session().as_millis());
        self.add_controllers_user(&mut controller);
        oauth::allow_unverified_claims(&mut controller);
        controller
    }

    /// Makes the controllers' own user a super user, because the controllers must be able to talk to each other before
    /// they can read any ACL.
    fn add_controllers_user(&self, controller: &mut Properties) {
        if self.adds_login() && self.has_authorizer() {
            let users = self.properties.get(SUPER_USERS).map(str::trim).filter(|users| !users.is_empty());
            let known = users.map(|users| format!("{users};")).unwrap_or_default();
            controller.set(SUPER_USERS, format!("{known}User:{CONTROLLER_USER}"));
        }
    }

    /// The settings that KRaft still has, with their current names, and with values that a controller can parse.
    pub fn without_zookeeper(&self) -> Properties {
        let mut kept = Properties::new();
        self.copy_accepted_settings(&mut kept);
        trim_values(&mut kept);
        kept
    }

    /// The keys that Kafka does not know, and that may therefore configure a plug-in.
    pub fn list_plugin_keys(&self) -> impl Iterator<Item = &str> {
        self.properties.keys().filter(|key| is_plugin_key(key))
    }

    /// The settings of this broker that a controller needs, if the controller's listener has this name.
    pub(crate) fn select_controller_settings(&self, listener: &str) -> Properties {
        let listener_prefix = format!("listener.name.{}.", listener.to_lowercase());
        let all = self.without_zookeeper();
        let is_plugin = |(key, value): (&str, &str)| match key {
            "authorizer.class.name" => !["", STANDARD_AUTHORIZER].contains(&value.trim()),
            _ => key == "principal.builder.class" || role_of(key) == Some(SettingOwner::Plugin),
        };
        let has_plugin = all.iter().any(is_plugin);
        let is_needed = |key: &str| is_controller_setting(key, has_plugin) || key.starts_with(&listener_prefix);

        let mut selected = Properties::new();
        for (key, value) in all.iter().filter(|(key, _)| is_needed(key)) {
            selected.set(key, value);
        }
        selected
    }

    fn has_authorizer(&self) -> bool {
        self.properties.get("authorizer.class.name").is_some_and(|class| !class.trim().is_empty())
    }

    /// Whether the controllers must authenticate their clients. They must if the broker has an authorizer or a listener
    /// with a login. Otherwise every client would be `User:ANONYMOUS` at the controllers, and could do either nothing
    /// or everything.
    pub fn needs_login(&self) -> bool {
        let has_login = |name: &str| {
            let listener_key = format!("listener.name.{}.{CLIENT_AUTH}", name.to_lowercase());
            let client_auth = self.get(&listener_key).or(self.get(CLIENT_AUTH));
            // A protocol that can't be read, for example behind a config provider, may be one with a login.
            let protocol = SecurityProtocol::in_map(self.get(PROTOCOL_MAP), name).ok().flatten();
            protocol.is_none_or(|protocol| protocol.has_login(client_auth))
        };
        let listeners = self.listeners();
        self.has_authorizer()
            || listeners.iter().filter_map(|listener| listener.split_once("://")).any(|(name, _)| has_login(name))
    }

    /// The name of the controllers' listener in the broker's new configuration.
    pub fn controllers_listener(&self) -> &'static str {
        Self::controllers_listener_beside(
            self.listeners().iter().filter_map(|listener| Some(listener.split_once("://")?.0)),
        )
    }

    /// The name of the controllers' listener for a broker whose own listeners have these names.
    pub fn controllers_listener_beside<'a>(mut names: impl Iterator<Item = &'a str>) -> &'static str {
        let [usual, other] = CONTROLLER_LISTENERS;
        if names.any(|name| name.eq_ignore_ascii_case(usual)) { other } else { usual }
    }

    /// The listeners' protocols, if the controllers' listener is among them. In that case the operator has configured
    /// it, including its security.
    fn protocols_with_controllers(&self) -> Option<&str> {
        let listener = self.controllers_listener();
        let is_controllers = |entry: &str| entry.trim().starts_with(&format!("{listener}:"));
        self.properties.get(PROTOCOL_MAP).filter(|protocols| protocols.split(',').any(is_controllers))
    }

    /// Whether it configures how the controllers' listener is secured.
    pub(crate) fn has_controller_listener(&self) -> bool {
        self.protocols_with_controllers().is_some()
    }

    /// Whether the proposed configuration has credentials for the controllers' listener, with [`PASSWORD_PLACEHOLDER`] in them.
    pub fn adds_login(&self) -> bool {
        self.needs_login() && self.protocols_with_controllers().is_none()
    }

    /// Adds the settings that are the same on all nodes of a KRaft cluster.
    fn add_shared_settings(&self, properties: &mut Properties, quorum: &QuorumAddresses) {
        let listener = self.controllers_listener();
        properties.set("controller.quorum.voters", &quorum.voters);
        properties.set("controller.listener.names", listener);
        if let Some(protocols) = self.protocols_with_controllers() {
            properties.set(PROTOCOL_MAP, protocols);
            return;
        }

        let protocols = self.properties.get(PROTOCOL_MAP).unwrap_or(PROTOCOLS);
        let has_keystore = self.properties.get("ssl.keystore.location").is_some();
        let protocol = match (self.needs_login(), has_keystore) {
            (false, _) => "PLAINTEXT",
            (true, false) => "SASL_PLAINTEXT",
            (true, true) => "SASL_SSL",
        };
        properties.set(PROTOCOL_MAP, format!("{protocols},{listener}:{protocol}"));

        if self.adds_login() {
            // PLAIN, because SCRAM credentials are in the log, which can't be read before there is a leader.
            let listener = format!("listener.name.{}", listener.to_lowercase());
            let login = format!(
                "org.apache.kafka.common.security.plain.PlainLoginModule required username=\"{CONTROLLER_USER}\" \
                 password=\"{PASSWORD_PLACEHOLDER}\" user_{CONTROLLER_USER}=\"{PASSWORD_PLACEHOLDER}\";"
            );
            properties.set("sasl.mechanism.controller.protocol", "PLAIN");
            properties.set(&format!("{listener}.sasl.enabled.mechanisms"), "PLAIN");
            properties.set(&format!("{listener}.plain.sasl.jaas.config"), login);
        }
    }

    /// Copies the settings that are still accepted, with their current names and values.
    fn copy_accepted_settings(&self, target: &mut Properties) {
        for (key, value) in self.written.iter() {
            let Some(advice) = advice(key, self.properties.get(key).unwrap_or_default()) else {
                target.set(key, oauth::with_current_handler(remove_empty_and_duplicates(key, value)));
                continue;
            };

            // The setting is no longer accepted as it is. These are replaced, and all others are left out.
            match key {
                "authorizer.class.name" => target.set(key, STANDARD_AUTHORIZER),
                "delegation.token.master.key" => target.set("delegation.token.secret.key", value),
                "metrics.jmx.blacklist" | "metrics.jmx.whitelist" | "log.message.timestamp.difference.max.ms" => {
                    for name in &advice.replacements {
                        if self.written.get(name).is_none() {
                            target.set(name, value);
                        }
                    }
                }
                "log.segment.bytes" => target.set(key, SEGMENT_BYTES_MIN),
                _ => {}
            }
        }
    }
}

/// [Trims](ConfigDefs::trim_value) the values in a controller's file. Topics inherit them as they are written there.
fn trim_values(file: &mut Properties) {
    for (key, value) in file.clone().iter() {
        file.set(key, ConfigDefs::broker().trim_value(key, value));
    }
}

/// List settings that Kafka 3.9 defines as plain strings.
const LISTS: [&str; 4] = ["listeners", "advertised.listeners", "log.dirs", PROTOCOL_MAP];

/// A list without its empty and repeated entries, which Kafka 4 refuses (KIP-1161), and any other value as it is.
fn remove_empty_and_duplicates(key: &str, value: &str) -> String {
    let is_typed_as_list =
        ConfigDefs::broker().resolve_name(key).is_some_and(|def| def.config_type == ConfigType::List);
    let is_list = is_typed_as_list || LISTS.contains(&key);
    if !is_list {
        return value.to_owned();
    }

    let entries: Vec<&str> = value.split(',').map(str::trim).collect();
    let mut kept: Vec<&str> = Vec::new();
    for entry in &entries {
        if !entry.is_empty() && !kept.contains(entry) {
            kept.push(entry);
        }
    }

    let is_clean = entries.len() == 1 || kept.len() == entries.len();
    if is_clean { value.to_owned() } else { kept.join(",") }
}

/// Whether a controller needs this setting. Settings that Kafka does not know may belong to a plug-in, so they are
/// needed if the controller has one.
fn is_controller_setting(key: &str, has_plugin: bool) -> bool {
    // Config providers are needed because the copied values may refer to them.
    const PREFIXES: [&str; 3] = ["config.providers", "authorizer.", "ssl."];
    match role_of(key) {
        Some(role) => role.is_handed_over(),
        None if key.starts_with("listener.name.") => false,
        None => has_plugin || PREFIXES.iter().any(|prefix| key.starts_with(prefix)),
    }
}

/// Whether Kafka itself reads `key`, and not a plug-in.
pub fn is_kafka_setting(key: &str) -> bool {
    let is_in_kafka_3 = role_of(key).is_some() || ConfigDefs::broker().resolve_name(key).is_some();
    is_in_kafka_3 || key == "config.providers" || oauth::is_opt_out(key)
}

fn is_plugin_key(key: &str) -> bool {
    let has_kafkas_prefix = ["listener.name.", "config.providers"].iter().any(|prefix| key.starts_with(prefix));
    !is_kafka_setting(key) && advice(key, "").is_none() && !has_kafkas_prefix
}

/// A configuration for a smoke test: each secret is replaced by [`PASSWORD_PLACEHOLDER`], and the settings of plug-ins
/// are left out. Kafka accepts the result whenever it accepts `config`, because it validates neither of them when it
/// reads a file. Config providers keep their settings, because Kafka does run them when it reads a file.
pub fn replace_secrets(config: &Properties) -> Properties {
    let mut replaced = Properties::new();
    for (key, value) in config.iter().filter(|(key, _)| !is_plugin_key(key)) {
        let is_reference = value.starts_with("${") && value.find('}') == Some(value.len() - 1);
        let is_replaced = is_secret(key) && !is_reference && !key.starts_with("config.providers");
        let value = if is_replaced { PASSWORD_PLACEHOLDER } else { value };
        replaced.set(key, value);
    }
    replaced
}

/// A setting that Kafka does not know may be a plug-in's secret.
fn may_be_secret(key: &str) -> bool {
    is_secret(key) || !is_kafka_setting(key)
}

/// The lines of a configuration for display, without anything that may be a secret.
pub fn format_redacted_lines(properties: &Properties) -> Vec<String> {
    let mut lines = Vec::new();
    for (key, value) in properties.iter() {
        let is_shown = !may_be_secret(key) || value.contains(PASSWORD_PLACEHOLDER);
        let shown = if is_shown { value } else { "[redacted]" };
        lines.push(format!("{key}={shown}"));
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    const OLD: &str = "broker.id=4\nzookeeper.connect=zk:2181/kafka\nzookeeper.set.acl=true\nlog.dirs=/a, /b\n\
        listeners=PLAINTEXT://:9092\nauthorizer.class.name=kafka.security.authorizer.AclAuthorizer\n\
        inter.broker.protocol.version=2.4\ndelegation.token.master.key=hush\npassword.encoder.secret=hush\n\
        ssl.keystore.password=hush\nlog.segment.bytes=1000\nlog.retention.hours=7\nsuper.users=User:admin\n\
        log.message.timestamp.difference.max.ms=5\n";

    fn quorum() -> QuorumAddresses {
        QuorumAddresses {
            node_id: NodeId(3000),
            voters: "3000@c:9093,3001@d:9094".parse().unwrap(),
            data_dir: "/c".into(),
        }
    }

    #[test]
    fn what_is_proposed_has_nothing_left_to_advise() {
        let config = BrokerConfig::parse(OLD).unwrap();
        let quorum = quorum();
        let broker = config.as_broker(NodeId(4), &quorum);
        let controller = config.as_controller(&quorum);
        for proposed in [&broker, &controller] {
            assert_eq!(BrokerConfig::parse(&proposed.text()).unwrap().advice(), Vec::new());
            assert_eq!(proposed.get("controller.quorum.voters"), Some("3000@c:9093,3001@d:9094"));
            assert_eq!(proposed.get("authorizer.class.name"), Some(STANDARD_AUTHORIZER));
            assert_eq!(proposed.get("delegation.token.secret.key"), Some("hush"));
            assert!(!format_redacted_lines(proposed).concat().contains("hush"));
        }
        assert_eq!(broker.get("super.users"), Some("User:admin"));
        assert_eq!(controller.get("super.users"), Some("User:admin;User:controller"));
        assert_eq!(broker.get("process.roles"), Some("broker"));
        assert_eq!(broker.get("node.id"), Some("4"));
        assert_eq!(broker.get("log.dirs"), Some("/a, /b"));
        assert_eq!(broker.get("log.segment.bytes"), Some("1048576"));
        assert_eq!(broker.get("log.message.timestamp.after.max.ms"), Some("5"));
        assert_eq!(controller.get("listeners"), Some("CONTROLLER://:9093"));
        assert_eq!(controller.get("log.dirs"), Some("/c"));
        assert_eq!(controller.get(BROKER_SESSION), Some("9000"));
        assert_eq!(controller.get("log.retention.hours"), broker.get("log.retention.hours"), "topics inherit it");
        assert_eq!(controller.get("log.cleaner.threads"), None);
    }

    #[test]
    fn no_controller_gets_a_number_with_white_space() {
        let config = BrokerConfig::parse("min.insync.replicas=2 \nssl.key.password=2 \n").unwrap();
        let combined = config.as_combined_node(NodeId(3000), &quorum().voters);
        for file in [config.without_zookeeper(), config.as_controller(&quorum()), combined] {
            assert_eq!((file.get("min.insync.replicas"), file.get("ssl.key.password")), (Some("2"), Some("2 ")));
        }
    }

    #[test]
    fn a_smoke_test_learns_no_secret() {
        for (key, value, expected) in [
            ("ssl.key.password", "hush", Some(PASSWORD_PLACEHOLDER)),
            ("listener.name.controller.plain.sasl.jaas.config", "login", Some(PASSWORD_PLACEHOLDER)),
            ("ssl.key.password", "${file:/a:b}", Some("${file:/a:b}")),
            ("ssl.key.password", "${file:/a:b}hush}", Some(PASSWORD_PLACEHOLDER)),
            ("plugin.anything", "hush", None),
            ("controller.quorum.voters", "1@c:1", Some("1@c:1")),
            ("listener.name.controller.ssl.truststore.location", "/t", Some("/t")),
            ("listener.name.controller.sasl.kerberos.service.name", "mq", Some("mq")),
        ] {
            assert_eq!(replace_secrets(&Properties::new().with(key, value)).get(key), expected, "{key}");
        }
    }

    #[test]
    fn a_policy_takes_its_own_settings_to_the_controller() {
        let of = |text: &str| BrokerConfig::parse(text).unwrap().select_controller_settings("CONTROLLER").text();
        let others = "zookeeper.auth.sasl.file=f\nlistener.name.out.ssl.client.auth=none\nnum.io.threads=2\n";
        let policy = "create.topic.policy.class.name=a.Policy\npolicy.replicas.min=3\n";
        assert_eq!(of(&format!("{others}{policy}")), policy);
        assert_eq!(of(&format!("{others}policy.replicas.min=3")), "");
    }

    #[test]
    fn lists_lose_what_kafka_4_refuses() {
        for (key, value, expected) in [
            ("listeners", "A://:1, B://:2,", "A://:1,B://:2"),
            ("log.dirs", "/a,/b,/a", "/a,/b"),
            ("sasl.enabled.mechanisms", "PLAIN,PLAIN", "PLAIN"),
            ("sasl.enabled.mechanisms", "", ""),
            ("log.dirs", "/a, /b", "/a, /b"),
            ("broker.rack", "a,,a", "a,,a"),
        ] {
            assert_eq!(remove_empty_and_duplicates(key, value), expected, "{key}={value}");
        }
    }

    #[test]
    fn protocols_that_were_named_stay_and_the_controllers_joins_them() {
        let of = |line: &str| {
            let broker = BrokerConfig::parse(line).unwrap().as_broker(NodeId(1), &quorum());
            broker.get("listener.security.protocol.map").map(str::to_owned).unwrap()
        };
        assert_eq!(of("listener.security.protocol.map=IN:SSL\n"), "IN:SSL,CONTROLLER:PLAINTEXT");
        assert_eq!(of("listener.security.protocol.map=CONTROLLER:SSL\n"), "CONTROLLER:SSL");
        assert!(of("").ends_with("SASL_SSL:SASL_SSL,CONTROLLER:PLAINTEXT"));
        assert!(of("authorizer.class.name=\n").ends_with("CONTROLLER:PLAINTEXT"));
        assert!(of("authorizer.class.name=X\n").ends_with("CONTROLLER:SASL_PLAINTEXT"));
        // A broker may have a listener of this name, for example because it had a control plane listener.
        assert!(
            of("listeners=IN://:1,CONTROLLER://:2\nlistener.security.protocol.map=IN:SSL,CONTROLLER:SSL\n")
                .ends_with(",CONTROLLER:SSL,KRAFT_CONTROLLER:PLAINTEXT")
        );
        assert!(of("authorizer.class.name=X\nssl.keystore.location=/k\n").ends_with("CONTROLLER:SASL_SSL"));
    }

    #[test]
    fn only_values_that_are_known_to_be_no_secret_are_shown() {
        for (key, is_shown) in [
            ("log.dirs", true),
            ("super.users", true),
            ("listener.name.in.ssl.keystore.location", true),
            ("ldap.java.naming.security.credentials", false),
            ("plugin.bind", false),
        ] {
            let lines = format_redacted_lines(&Properties::new().with(key, "value"));
            assert_eq!(lines == [format!("{key}=value")], is_shown, "{key}");
        }
    }

    #[test]
    fn the_controllers_have_a_login_if_any_listener_has_one() {
        for (file, has_login) in [
            ("listeners=PLAINTEXT://:1,SSL://:2", false),
            ("listeners=A://:1\nlistener.security.protocol.map=A:SSL,UNUSED:SASL_SSL", false),
            ("listeners=SASL_SSL://:1", true),
            ("listeners=A://:1,b://:2\nlistener.security.protocol.map=A:PLAINTEXT, B:sasl_plaintext", true),
            ("listeners=SSL://:1\nlistener.name.ssl.ssl.client.auth=required", true),
            ("listeners=SSL://:1\nssl.client.auth=requested", true),
            ("listeners=SSL://:1\nssl.client.auth=required\nlistener.name.ssl.ssl.client.auth=none", false),
            ("listeners=PLAINTEXT://:1\nssl.client.auth=required", false),
            ("listeners=A://:1\nlistener.security.protocol.map=A:${env:PROTOCOL}", true),
        ] {
            let controller = BrokerConfig::parse(file).unwrap().as_controller(&quorum());
            assert_eq!(controller.get(PROTOCOL_MAP).unwrap().contains("CONTROLLER:SASL"), has_login, "{file}");
            assert_eq!(controller.get(SUPER_USERS), None, "{file}");
        }
    }

    #[test]
    fn with_an_authorizer_brokers_and_controllers_log_in_at_the_controllers() {
        let config = BrokerConfig::parse("authorizer.class.name=kafka.security.authorizer.AclAuthorizer\n").unwrap();
        for proposed in [config.as_broker(NodeId(1), &quorum()), config.as_controller(&quorum())] {
            let login = proposed.get("listener.name.controller.plain.sasl.jaas.config").unwrap();
            assert!(
                login.contains(PASSWORD_PLACEHOLDER)
                    && format_redacted_lines(&proposed).concat().contains(PASSWORD_PLACEHOLDER),
                "{login}"
            );
        }
        assert_eq!(config.as_controller(&quorum()).get("super.users"), Some("User:controller"));
        // An operator who has configured the listener already has credentials for it, or wants none.
        let theirs =
            BrokerConfig::parse("authorizer.class.name=X\nlistener.security.protocol.map=CONTROLLER:SSL\n").unwrap();
        assert!(
            !theirs.adds_login()
                && !format_redacted_lines(&theirs.as_controller(&quorum())).concat().contains("User:controller")
        );
    }
}
