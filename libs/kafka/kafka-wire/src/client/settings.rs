//! The settings of a broker that decide whether it can be taken over. They come from the broker itself
//! ([`describe_broker`](super::describe_broker)), or from its file.

use std::collections::BTreeMap;

use kafka_config::address_limits::{AddressLimits, BROKERS_PREFIX, PER_IP, PER_IP_OVERRIDES};
use kafka_config::cluster_settings::ClusterSettings;
use kafka_config::{BrokerRelease, ProtocolVersion, SecurityProtocol};

use self::keys::{
    ADVERTISED_LISTENERS, AUTHORIZER, AUTO_CREATE_TOPICS, CLIENT_AUTH, CONSUMER_QUOTA, CONTROL_PLANE,
    ENABLED_MECHANISMS, INTER_BROKER_LISTENER, INTER_BROKER_MECHANISM, INTER_BROKER_SECURITY_PROTOCOL, KERBEROS_RULES,
    KERBEROS_SERVICE, LISTENERS, MESSAGE_FORMAT, MIN_IN_SYNC, PRINCIPAL_BUILDER, PRINCIPAL_RULES, PRODUCER_QUOTA,
    PROTOCOL_MAP, PROTOCOL_VERSION, SET_ACL, TIERED,
};

/// The keys that [`BrokerSettings`] keeps.
pub mod keys {
    pub use kafka_config::kraft_mode::{CLIENT_AUTH, PROTOCOL_MAP};

    /// The protocol between brokers.
    pub const PROTOCOL_VERSION: &str = "inter.broker.protocol.version";
    /// The default for the format of topics' messages.
    pub const MESSAGE_FORMAT: &str = "log.message.format.version";
    /// A listener only for the controller's requests.
    pub const CONTROL_PLANE: &str = "control.plane.listener.name";
    /// The listener between brokers.
    pub const INTER_BROKER_LISTENER: &str = "inter.broker.listener.name";
    /// Determines the listener between brokers if [`INTER_BROKER_LISTENER`] is not set.
    pub(crate) const INTER_BROKER_SECURITY_PROTOCOL: &str = "security.inter.broker.protocol";
    /// The addresses that it binds.
    pub const LISTENERS: &str = "listeners";
    /// The addresses that it gives to clients, if they differ from those it binds.
    pub const ADVERTISED_LISTENERS: &str = "advertised.listeners";
    /// If empty, a certificate need not name its host.
    pub const VERIFY_HOST: &str = "ssl.endpoint.identification.algorithm";
    /// How brokers log in at each other.
    pub const INTER_BROKER_MECHANISM: &str = "sasl.mechanism.inter.broker.protocol";
    /// How clients may log in.
    pub const ENABLED_MECHANISMS: &str = "sasl.enabled.mechanisms";
    /// How Kerberos principals become users.
    pub const KERBEROS_RULES: &str = "sasl.kerberos.principal.to.local.rules";
    /// The first part of the brokers' Kerberos principals.
    pub const KERBEROS_SERVICE: &str = "sasl.kerberos.service.name";
    /// How certificates become users.
    pub const PRINCIPAL_RULES: &str = "ssl.principal.mapping.rules";
    /// The class that names users.
    pub const PRINCIPAL_BUILDER: &str = "principal.builder.class";
    /// The class that enforces rights.
    pub const AUTHORIZER: &str = "authorizer.class.name";
    /// Whether a request for an unknown topic creates it.
    pub const AUTO_CREATE_TOPICS: &str = "auto.create.topics.enable";
    /// Whether znodes are protected.
    pub const SET_ACL: &str = "zookeeper.set.acl";
    /// Confluent Server's default for new topics.
    pub const TIERED: &str = "confluent.tier.enable";
    /// Kafka 2's quota for producers that have no dynamic one.
    pub const PRODUCER_QUOTA: &str = "quota.producer.default";
    /// Kafka 2's quota for consumers that have no dynamic one.
    pub const CONSUMER_QUOTA: &str = "quota.consumer.default";
    /// The default for topics.
    pub(crate) const MIN_IN_SYNC: &str = "min.insync.replicas";
}

/// The settings that decide whether a broker can be taken over, and later restarted.
const RELEVANT_KEYS: [&str; 24] = [
    PRODUCER_QUOTA,
    CONSUMER_QUOTA,
    AUTO_CREATE_TOPICS,
    MESSAGE_FORMAT,
    ADVERTISED_LISTENERS,
    LISTENERS,
    PROTOCOL_VERSION,
    CONTROL_PLANE,
    INTER_BROKER_LISTENER,
    INTER_BROKER_SECURITY_PROTOCOL,
    PROTOCOL_MAP,
    INTER_BROKER_MECHANISM,
    ENABLED_MECHANISMS,
    KERBEROS_RULES,
    KERBEROS_SERVICE,
    CLIENT_AUTH,
    PRINCIPAL_RULES,
    PRINCIPAL_BUILDER,
    AUTHORIZER,
    SET_ACL,
    TIERED,
    MIN_IN_SYNC,
    PER_IP,
    PER_IP_OVERRIDES,
];

/// The authorizers whose entries a controller can apply: Kafka's own.
pub const KNOWN_AUTHORIZERS: [&str; 3] = [
    "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "kafka.security.authorizer.AclAuthorizer",
    "kafka.security.auth.SimpleAclAuthorizer",
];

const DEFAULT_BUILDER: &str = "org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder";

/// The relevant part of a broker's configuration. Missing settings have Kafka's defaults.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct BrokerSettings {
    effective: BTreeMap<String, String>,
    /// The settings that controllers must share with the brokers.
    pub cluster: ClusterSettings,
    /// The limits for single addresses in the broker's file. Dynamic ones reach the controllers through the log.
    pub static_address_limits: AddressLimits,
    /// The broker's release; `None` if the settings are from a file.
    pub release: Option<BrokerRelease>,
}

impl BrokerSettings {
    /// Picks the relevant ones from all settings of a broker. The others, passwords among them, are not kept.
    pub fn of<'a>(all: impl IntoIterator<Item = (&'a str, &'a str)>) -> Self {
        let of_listener =
            [CLIENT_AUTH, PRINCIPAL_RULES, PRINCIPAL_BUILDER, ENABLED_MECHANISMS, KERBEROS_RULES, KERBEROS_SERVICE]
                .map(|setting| format!(".{setting}"));
        let is_listener_setting =
            |key: &str| key.starts_with("listener.name.") && of_listener.iter().any(|setting| key.ends_with(setting));
        let matters =
            |key: &str| RELEVANT_KEYS.contains(&key) || key.starts_with(BROKERS_PREFIX) || is_listener_setting(key);

        let trimmed: Vec<_> = all.into_iter().map(|(key, value)| (key, value.trim())).collect();
        let kept = trimmed.iter().copied().filter(|(key, value)| matters(key) && !value.is_empty());
        let mut effective: BTreeMap<_, _> = kept.map(|(key, value)| (key.to_owned(), value.to_owned())).collect();

        // Kafka 2 falls back to `host.name` and `port` if `listeners` is not set.
        let value_of =
            |name: &str| trimmed.iter().find(|(key, value)| *key == name && !value.is_empty()).map(|(_, value)| *value);
        if let Some(host) = value_of("host.name") {
            let port = value_of("port").unwrap_or("9092");
            effective.entry(LISTENERS.to_owned()).or_insert_with(|| format!("PLAINTEXT://{host}:{port}"));
        }

        let static_address_limits = AddressLimits::read("", |key| effective.get(key).map(String::as_str));
        Self { effective, cluster: ClusterSettings::of_file(trimmed), static_address_limits, release: None }
    }

    /// The value of one of the `keys`; `None` if it is absent or empty.
    pub fn get(&self, key: &str) -> Option<&str> {
        self.effective.get(key).map(String::as_str)
    }

    /// `inter.broker.protocol.version`; `None` if a file lacks it, or the broker runs Kafka 4.
    pub fn protocol(&self) -> Option<ProtocolVersion> {
        ProtocolVersion::parse(self.get(PROTOCOL_VERSION)?)
    }

    /// Whether it takes producer ids from ZooKeeper, and never asks a controller for them.
    pub fn takes_producer_ids_itself(&self) -> bool {
        self.protocol().is_some_and(ProtocolVersion::is_before_3_0)
    }

    /// The listener that brokers use among themselves, in upper case.
    pub fn inter_broker_listener(&self) -> String {
        let name = self.get(INTER_BROKER_LISTENER).or_else(|| self.get(INTER_BROKER_SECURITY_PROTOCOL));
        name.unwrap_or(SecurityProtocol::PLAINTEXT.name()).to_uppercase()
    }

    /// The listeners on which the broker contacts its controller in ZooKeeper mode, in upper case. It uses the
    /// inter-broker listener for controlled shutdown. For everything else it uses the control plane listener, if it has
    /// one (`MetadataCacheControllerNodeProvider`).
    pub fn listeners_for_controller(&self) -> impl Iterator<Item = String> {
        [self.inter_broker_listener()].into_iter().chain(self.get(CONTROL_PLANE).map(str::to_uppercase))
    }

    /// The class of its authorizer, if that is not one of Kafka's.
    pub fn custom_authorizer(&self) -> Option<&str> {
        self.get(AUTHORIZER).filter(|class| !KNOWN_AUTHORIZERS.contains(class))
    }

    /// The custom principal builder of this listener, if it has one and principals matter there. With an authorizer
    /// they matter even without a login, because a builder can derive a principal from something else, such as the
    /// address.
    pub fn custom_builder_at(&self, listener: &str) -> Option<&str> {
        let principals_matter = self.get(AUTHORIZER).is_some() || self.has_login_at(listener);
        if !principals_matter {
            return None;
        }
        self.get_for_listener(listener, PRINCIPAL_BUILDER).filter(|class| *class != DEFAULT_BUILDER)
    }

    /// The advertised address of this listener, if its clients may come through a load balancer or from another
    /// network. That is assumed if the advertised port differs from the bound one, or if the advertised host differs
    /// from that of the inter-broker listener.
    pub fn translated_address(&self, listener: &str) -> Option<&str> {
        let find = |key: &str, name: &str| {
            let mut entries = self.get(key)?.split(',').filter_map(|entry| entry.trim().split_once("://"));
            entries.find(|(entry_name, _)| entry_name.eq_ignore_ascii_case(name)).map(|(_, address)| address)
        };
        let address = find(ADVERTISED_LISTENERS, listener)?;
        let inter_broker = self.inter_broker_listener();
        let (host, port) = address.rsplit_once(':')?;
        if inter_broker.eq_ignore_ascii_case(listener) {
            return None;
        }

        let (_, bound_port) = find(LISTENERS, listener)?.rsplit_once(':')?;
        if port != bound_port {
            return Some(address);
        }

        let (inter_broker_host, _) = find(ADVERTISED_LISTENERS, &inter_broker)?.rsplit_once(':')?;
        if host == inter_broker_host { None } else { Some(address) }
    }

    /// `zookeeper.set.acl`: whether the broker protects the znodes that it creates against other clients of ZooKeeper.
    pub fn secures_znodes(&self) -> bool {
        self.get(SET_ACL).is_some_and(|value| value.eq_ignore_ascii_case("true"))
    }

    /// Whether clients authenticate with mTLS alone at the listener with this name.
    pub fn has_mtls_at(&self, listener: &str) -> bool {
        self.mtls_settings(listener).is_some()
    }

    /// Whether the listener with this name asks clients who they are, with SASL or mTLS.
    pub fn has_login_at(&self, listener: &str) -> bool {
        self.protocol_of(listener)
            .is_some_and(|protocol| protocol.has_login(self.get_for_listener(listener, CLIENT_AUTH)))
    }

    /// The SASL mechanisms of the listener with this name, if it has SASL.
    pub fn list_mechanisms_at(&self, listener: &str) -> Vec<&str> {
        let enabled = self.get_for_listener(listener, ENABLED_MECHANISMS).unwrap_or("GSSAPI");
        enabled.split(',').map(str::trim).collect()
    }

    /// Whether a client can be `User:ANONYMOUS` at this listener: it has no login, or a certificate is only
    /// `requested`.
    pub fn admits_anonymous_at(&self, listener: &str) -> bool {
        !self.has_login_at(listener) || self.mtls_settings(listener).is_some_and(|(auth, _)| auth != "required")
    }

    /// The host that the listener with this name binds; `None` if it binds all interfaces.
    pub fn bound_host(&self, listener: &str) -> Option<&str> {
        let (_, address) = self.listeners().find(|(name, _)| name.eq_ignore_ascii_case(listener))?;
        let (host, _) = address.rsplit_once(':')?;
        match host {
            "" | "0.0.0.0" | "[::]" => None,
            _ => Some(host),
        }
    }

    /// The name of each listener, as it is written, and the address that it binds.
    pub fn listeners(&self) -> impl Iterator<Item = (&str, &str)> {
        self.get(LISTENERS).unwrap_or_default().split(',').filter_map(|entry| entry.trim().split_once("://"))
    }

    /// Whether the listener with this name can only be reached from the broker's own machine.
    pub fn is_on_loopback(&self, listener: &str) -> bool {
        self.listeners().any(|(name, address)| name.eq_ignore_ascii_case(listener) && is_loopback(address))
    }

    /// `min.insync.replicas`, which applies to topics without a value of their own.
    pub fn min_in_sync(&self) -> Option<usize> {
        self.get(MIN_IN_SYNC)?.parse().ok()
    }

    /// The limits for single addresses that are in effect, dynamic ones too.
    pub fn address_limits(&self) -> AddressLimits {
        AddressLimits::read("", |key| self.get(key))
    }

    /// Whether a client needs to authenticate, and needs an ACL, to send inter-broker requests.
    pub fn protects_requests_of_brokers(&self) -> bool {
        self.get(AUTHORIZER).is_some() && self.has_login_at(&self.inter_broker_listener())
    }

    /// The security protocol of the listener with this name; `None` if it is not configured.
    pub fn protocol_of(&self, listener: &str) -> Option<SecurityProtocol> {
        SecurityProtocol::in_map(self.get(PROTOCOL_MAP), listener).ok().flatten()
    }

    /// The listener's own value of a setting, or else the broker-wide value.
    pub fn get_for_listener(&self, listener: &str, setting: &str) -> Option<&str> {
        self.get(&key_at(listener, setting)).or_else(|| self.get(setting))
    }

    /// `ssl.client.auth` at a listener with SASL, in lower case. Only the listener's own key counts there (KIP-684).
    pub fn client_auth_with_sasl(&self, listener: &str) -> String {
        self.get(&key_at(listener, CLIENT_AUTH)).unwrap_or("none").to_lowercase()
    }

    /// How clients authenticate with mTLS at the listener with this name: `ssl.client.auth`, and the rules for the names
    /// in their certificates. `None` if they don't.
    pub fn mtls_settings(&self, listener: &str) -> Option<(String, &str)> {
        let by_tls_alone = self.protocol_of(listener) == Some(SecurityProtocol { tls: true, sasl: false });
        let auth = self.get_for_listener(listener, CLIENT_AUTH).unwrap_or("none").to_lowercase();
        let rules = self.get_for_listener(listener, PRINCIPAL_RULES).unwrap_or("DEFAULT");
        if !by_tls_alone || auth == "none" {
            return None;
        }
        Some((auth, rules))
    }
}

/// Whether `HOST:PORT` is an address of the loopback interface.
pub fn is_loopback(address: &str) -> bool {
    address.starts_with("localhost:")
        || address.parse().is_ok_and(|socket: std::net::SocketAddr| socket.ip().is_loopback())
}

/// The key of a setting for the listener with this name alone.
pub fn key_at(listener: &str, setting: &str) -> String {
    format!("listener.name.{}.{setting}", listener.to_lowercase())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_a_brokers_settings_no_password_is_kept() {
        let all =
            [("ssl.keystore.password", "hunter2"), ("listener.name.in.ssl.client.auth", "none"), (SET_ACL, " true ")];
        let kept = format!("{:?}", BrokerSettings::of(all));
        assert!(!kept.contains("hunter2") && kept.contains("listener.name.in.ssl.client.auth"), "{kept}");
    }
}
