//! Whether a broker without migration settings can be taken over as it is configured. One function judges, by one
//! table; the settings come from the broker itself ([`describe_broker`](super::describe_broker)) or from its file.
//!
//! | the broker has | what would happen |
//! | --- | --- |
//! | `inter.broker.protocol.version` below 3.0 | it takes producer ids from ZooKeeper, and the log assigns the same
//! ones: messages are mistaken for duplicates, and dropped |
//! | `control.plane.listener.name` | it looks for its controller there, and finds none: no ISR grows, and no producer
//! gets an id |
//! | another `inter.broker.listener.name` than the controllers | the same |
//! | a listener with another protocol than the controllers' configuration says | the same with TLS; with SASL, clients
//! need not authenticate to a controller |
//! | `ssl.client.auth` at a listener without SASL, and the controllers ask for no certificates there | a client
//! certificate can't be passed on, so the broker is refused |
//! | `listener.name.NAME.ssl.client.auth` at a listener with SASL, and the controllers ask for no certificates there | a
//! password alone would be enough at a controller |
//! | a SASL mechanism between brokers, or a `principal.builder.class`, that is not Kafka's own | a controller can't
//! determine the authenticated user |
//! | Kerberos at a listener, and the controllers have no keytab there, or other rules for names | brokers and clients
//! are refused, or are taken for other users |
//! | an authorizer with its own rules | a controller lets clients do what a broker would deny |
//! | `zookeeper.set.acl`, but the controllers lack it | every client of ZooKeeper can change what the controllers
//! create there |
//! | a limit of 0 connections for some hosts, and the controllers admit them | such a host reaches the cluster through a
//! controller |
//! | a low `max.connections.per.ip` | clients of a controller use up the connections that it needs itself |
//! | `confluent.tier.enable` | messages of its topics are in an object store, where Apache Kafka can't read them |
//!
//! The settings that the controllers must simply share with the brokers are in [`kafka_config::cluster_settings`].

mod kerberos;

use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;

use kafka_config::SecurityProtocol;
use kafka_config::address_limits::{AddressLimits, BROKERS_PREFIX, PER_IP, PER_IP_OVERRIDES, parse_address};
use kafka_config::cluster_settings::{ClusterSettings, MismatchKind, compare, how_to_verify};
use kafka_config::controller_config::keys;
use metadata_core::shell_command;

use super::sasl::{OAUTHBEARER, SaslMechanism};
use crate::kerberos::{GSSAPI, KerberosService};

const PROTOCOL_VERSION: &str = "inter.broker.protocol.version";
const CONTROL_PLANE: &str = "control.plane.listener.name";
const BETWEEN_BROKERS: &str = "inter.broker.listener.name";
/// Determines the listener between brokers if [`BETWEEN_BROKERS`] is not set.
const PROTOCOL_BETWEEN_BROKERS: &str = "security.inter.broker.protocol";
const PROTOCOL_MAP: &str = "listener.security.protocol.map";
const MECHANISM: &str = "sasl.mechanism.inter.broker.protocol";
const MECHANISMS: &str = "sasl.enabled.mechanisms";
const KERBEROS_RULES: &str = "sasl.kerberos.principal.to.local.rules";
const KERBEROS_SERVICE: &str = "sasl.kerberos.service.name";
const CLIENT_AUTH: &str = "ssl.client.auth";
const PRINCIPAL_RULES: &str = "ssl.principal.mapping.rules";
const PRINCIPAL_BUILDER: &str = "principal.builder.class";
const DEFAULT_BUILDER: &str = "org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder";
const AUTHORIZER: &str = "authorizer.class.name";
const SET_ACL: &str = "zookeeper.set.acl";
/// Confluent Server's default for new topics.
const TIERED: &str = "confluent.tier.enable";
const MIN_IN_SYNC: &str = "min.insync.replicas";

/// Enough for three listeners with 1,000 connections each, which is the default, and for the controller itself.
const RELAYED_CONNECTIONS_MAX: u32 = 4_000;

const MIGRATION_MODE: &str =
    "remove the keys zk2kraft.relay.*, and restart each broker into migration mode first: see docs/migration-mode.md";

/// The settings that decide whether a broker can be taken over, and later restarted.
const LOOKED_AT: [&str; 18] = [
    PROTOCOL_VERSION,
    CONTROL_PLANE,
    BETWEEN_BROKERS,
    PROTOCOL_BETWEEN_BROKERS,
    PROTOCOL_MAP,
    MECHANISM,
    MECHANISMS,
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
pub const KNOWN_AUTHORIZERS: [&str; 2] =
    ["org.apache.kafka.metadata.authorizer.StandardAuthorizer", "kafka.security.authorizer.AclAuthorizer"];

/// The relevant part of a broker's configuration. Missing settings have Kafka's defaults.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct BrokerSettings {
    effective: BTreeMap<String, String>,
    /// The settings that controllers must share with the brokers.
    pub cluster: ClusterSettings,
    /// The limits for single addresses in the broker's file. Dynamic ones reach the controllers through the log.
    pub(super) static_address_limits: AddressLimits,
}

impl BrokerSettings {
    /// Picks the relevant ones from all settings of a broker. The others, passwords among them, are not kept.
    pub fn of<'a>(all: impl IntoIterator<Item = (&'a str, &'a str)>) -> Self {
        let of_listener =
            [CLIENT_AUTH, PRINCIPAL_RULES, PRINCIPAL_BUILDER, MECHANISMS, KERBEROS_RULES, KERBEROS_SERVICE]
                .map(|setting| format!(".{setting}"));
        let matters = |key: &str| {
            LOOKED_AT.contains(&key)
                || key.starts_with(BROKERS_PREFIX)
                || (key.starts_with("listener.name.") && of_listener.iter().any(|setting| key.ends_with(setting)))
        };
        let given: Vec<_> = all.into_iter().map(|(key, value)| (key, value.trim())).collect();
        let kept = given.iter().copied().filter(|(key, value)| matters(key) && !value.is_empty());
        let effective: BTreeMap<_, _> = kept.map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
        let static_address_limits = AddressLimits::read("", |key| effective.get(key).map(String::as_str));
        Self { effective, cluster: ClusterSettings::of_file(given), static_address_limits }
    }

    /// With the values that the broker hides, as far as its file has them.
    #[must_use]
    pub fn revealed_by(self, file: &ClusterSettings) -> Self {
        Self { cluster: self.cluster.revealed_by(file), ..self }
    }

    fn get(&self, key: &str) -> Option<&str> {
        self.effective.get(key).map(String::as_str)
    }

    /// The listener that brokers use among themselves, in upper case.
    pub fn inter_broker_listener(&self) -> String {
        let name = self.get(BETWEEN_BROKERS).or_else(|| self.get(PROTOCOL_BETWEEN_BROKERS));
        name.unwrap_or(SecurityProtocol::PLAINTEXT.name()).to_uppercase()
    }

    /// `zookeeper.set.acl`: whether other clients of ZooKeeper can't change what it creates there.
    pub fn secures_znodes(&self) -> bool {
        self.get(SET_ACL).is_some_and(|value| value.eq_ignore_ascii_case("true"))
    }

    /// Whether clients authenticate with mTLS alone at the listener with this name.
    pub fn has_mtls_at(&self, listener: &str) -> bool {
        self.certificates(listener).is_some()
    }

    /// `min.insync.replicas`, which applies to topics without a value of their own.
    pub fn min_in_sync(&self) -> Option<usize> {
        self.get(MIN_IN_SYNC)?.parse().ok()
    }

    /// The limits for single addresses that are in effect, dynamic ones too.
    fn address_limits(&self) -> AddressLimits {
        AddressLimits::read("", |key| self.get(key))
    }

    /// Whether it takes a login and an ACL to send what brokers send to each other.
    fn protects_requests_of_brokers(&self) -> bool {
        let listener = self.inter_broker_listener();
        self.get(AUTHORIZER).is_some()
            && (self.protocol_of(&listener).is_some_and(|it| it.sasl) || self.has_mtls_at(&listener))
    }

    /// The security protocol of the listener with this name; `None` if it is not configured.
    pub fn protocol_of(&self, listener: &str) -> Option<SecurityProtocol> {
        SecurityProtocol::in_map(self.get(PROTOCOL_MAP), listener).ok().flatten()
    }

    /// A setting for the listener with this name, or for all.
    fn at(&self, listener: &str, setting: &str) -> Option<&str> {
        self.get(&key_at(listener, setting)).or_else(|| self.get(setting))
    }

    /// `ssl.client.auth` at a listener with SASL, in lower case. Only the listener's own key counts there (KIP-684).
    fn certificates_beside_sasl(&self, listener: &str) -> String {
        self.get(&key_at(listener, CLIENT_AUTH)).unwrap_or("none").to_lowercase()
    }

    /// How clients authenticate with mTLS at the listener with this name: `ssl.client.auth`, and the rules for the names
    /// in their certificates. `None` if they don't.
    fn certificates(&self, listener: &str) -> Option<(String, &str)> {
        let by_tls_alone = self.protocol_of(listener) == Some(SecurityProtocol { tls: true, sasl: false });
        let auth = self.at(listener, CLIENT_AUTH).unwrap_or("none").to_lowercase();
        let rules = self.at(listener, PRINCIPAL_RULES).unwrap_or("DEFAULT");
        (by_tls_alone && auth != "none").then_some((auth, rules))
    }
}

/// The key of a setting for the listener with this name alone.
fn key_at(listener: &str, setting: &str) -> String {
    format!("listener.name.{}.{setting}", listener.to_lowercase())
}

/// The controllers' own settings that brokers must agree with.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ControllerSettings {
    /// The listener at which brokers reach them, in upper case.
    pub inter_broker_listener: String,
    /// The protocols of the controllers' listeners that stand in for the brokers', by name in upper case: that one, and
    /// those for clients. Empty if there are none.
    pub listeners: BTreeMap<String, SecurityProtocol>,
    /// The name of their own listener, for brokers in KRaft mode, in upper case.
    pub own_listener: String,
    /// The listeners for which their file has a keytab, by name in upper case.
    pub kerberos: BTreeMap<String, KerberosService>,
    /// The hosts at which brokers find them, each with its addresses. Empty if they are not known yet.
    pub hosts: BTreeMap<String, Vec<IpAddr>>,
    /// Their configuration file.
    pub file: BrokerSettings,
    /// The settings in the file of any one broker, which stand for the values that running brokers hide; empty if no
    /// such file was given.
    pub broker_file: ClusterSettings,
}

/// What keeps a broker from being taken over.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Unfit {
    /// The controllers may not read its settings, so the rest is unknown.
    Undescribed,
    /// It takes producer ids from ZooKeeper.
    ProtocolTooOld,
    /// It looks for its controller at a dedicated listener.
    ControlPlaneListener,
    /// It looks for its controller at another listener than the controllers'.
    OtherListener,
    /// The controllers would use another protocol at a listener than the brokers do.
    OtherProtocol,
    /// Brokers or clients authenticate with mTLS only.
    CertificatesAlone,
    /// Its clients need a certificate in addition to SASL, and those of the controllers would not, or the reverse.
    CertificatesBesideSasl,
    /// Brokers authenticate with a mechanism, or users get their names from a class, that controllers can't follow.
    LoginUnknown,
    /// The controllers would not check Kerberos tickets as it does.
    OtherKerberos,
    /// Its authorizer has its own rules.
    AuthorizerUnknown,
    /// Only brokers can change its znodes, but any client could change those of the controllers.
    ZnodesOpen,
    /// It refuses connections from hosts that the controllers would serve.
    BansNotShared,
    /// It allows a controller's address fewer connections than that may relay.
    FewConnections,
    /// It moves messages to where Apache Kafka can't read them.
    TieredStorage,
}

impl Unfit {
    /// Whether it also matters for brokers with migration settings, which treat controllers as controllers.
    pub fn matters_in_migration_mode(self) -> bool {
        matches!(self, Self::Undescribed | Self::AuthorizerUnknown | Self::ZnodesOpen | Self::TieredStorage)
    }
}

/// Why a broker can't be taken over as it is, and what to do.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Objection {
    /// The row of the table.
    pub unfit: Unfit,
    /// The reason, in words that fit one broker as well as many with the same settings.
    pub cause: String,
    /// What to do, as an instruction.
    pub remedy: String,
}

impl fmt::Display for Objection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.cause, self.remedy)
    }
}

/// Cause and remedy, if this row applies to the broker.
type Rule = fn(&BrokerSettings, &ControllerSettings) -> Option<(String, String)>;

/// A rule for each row.
const TABLE: [(Unfit, Rule); 13] = [
    (Unfit::ProtocolTooOld, protocol_too_old),
    (Unfit::ControlPlaneListener, control_plane_listener),
    (Unfit::OtherListener, other_listener),
    (Unfit::OtherProtocol, other_protocol),
    (Unfit::CertificatesAlone, certificates_alone),
    (Unfit::CertificatesBesideSasl, certificates_beside_sasl),
    (Unfit::LoginUnknown, |broker, ours| mechanism_unknown(broker).or_else(|| builder_unknown(broker, ours))),
    (Unfit::OtherKerberos, kerberos::differs),
    (Unfit::AuthorizerUnknown, authorizer_unknown),
    (Unfit::ZnodesOpen, znodes_open),
    (Unfit::BansNotShared, bans_not_shared),
    (Unfit::FewConnections, few_connections),
    (Unfit::TieredStorage, tiered_storage),
];

/// Everything that keeps this broker from being taken over; empty if it can be.
pub fn objections(broker: &BrokerSettings, controllers: &ControllerSettings) -> Vec<Objection> {
    let judged = TABLE.iter().filter_map(|(unfit, rule)| Some((*unfit, rule(broker, controllers)?)));
    judged.map(|(unfit, (cause, remedy))| Objection { unfit, cause, remedy }).collect()
}

/// Why the controller role must not be claimed from this broker: the [`objections`] that matter in its mode, and the
/// settings that the controllers don't share with it.
pub(super) fn reasons_against(
    broker: &BrokerSettings,
    controllers: &ControllerSettings,
    in_migration_mode: bool,
) -> Vec<String> {
    let objections = objections(broker, controllers).into_iter();
    let objections = objections.filter(|it| !in_migration_mode || it.unfit.matters_in_migration_mode());
    let mut reasons: Vec<String> = objections.map(|it| it.to_string()).collect();
    let theirs = broker.cluster.clone().revealed_by(&controllers.broker_file);
    let mismatches = compare(&[((), &theirs)], &controllers.file.cluster);
    let hidden: Vec<_> =
        mismatches.iter().filter(|it| it.kind == MismatchKind::Unverified).map(|it| it.setting).collect();
    if !hidden.is_empty() {
        reasons.push(format!("it hides its values of {}: {}", hidden.join(", "), how_to_verify(&hidden)));
    }
    let fixes: Vec<String> = mismatches.iter().flat_map(|mismatch| &mismatch.fixes).map(ToString::to_string).collect();
    if !fixes.is_empty() {
        reasons.push(format!(
            "the controllers would not act on its settings (`zk2kraft preflight` explains why): in their configuration \
             file {}",
            fixes.join(", ")
        ));
    }
    reasons
}

/// From 3.0-IV0 on, brokers ask their controller for producer ids (KIP-730,
/// `MetadataVersion.isAllocateProducerIdsSupported`).
fn protocol_too_old(broker: &BrokerSettings, _: &ControllerSettings) -> Option<(String, String)> {
    let version = broker.get(PROTOCOL_VERSION)?;
    let major: u32 = version.split('.').next()?.parse().ok()?;
    (major < 3).then(|| {
        let cause = format!(
            "{PROTOCOL_VERSION} is {version}, and below 3.0 producer ids come from ZooKeeper, so two producers could get the same one"
        );
        let remedy = format!("set {PROTOCOL_VERSION} to 3.0 or later on every broker, with one rolling restart");
        (cause, remedy)
    })
}

fn control_plane_listener(broker: &BrokerSettings, _: &ControllerSettings) -> Option<(String, String)> {
    let listener = broker.get(CONTROL_PLANE)?;
    let cause = format!("{CONTROL_PLANE} is {listener}, and there is no controller at that listener");
    let remedy = format!(
        "remove that line on every broker in one rolling restart, but keep {listener} among the listeners until the last broker is done"
    );
    Some((cause, remedy))
}

fn other_listener(broker: &BrokerSettings, controllers: &ControllerSettings) -> Option<(String, String)> {
    let (theirs, ours) = (broker.inter_broker_listener(), &controllers.inter_broker_listener);
    (!controllers.listeners.is_empty() && theirs != *ours).then(|| {
        let cause = format!("the listener between brokers is {theirs}, but the controllers are at {ours}");
        (
            cause,
            format!("set the controllers' inter.broker.listener.name={theirs}, which must be the same on all brokers"),
        )
    })
}

fn other_protocol(broker: &BrokerSettings, controllers: &ControllerSettings) -> Option<(String, String)> {
    controllers
        .listeners
        .iter()
        .find_map(|(listener, ours)| contradicted(listener, *ours, broker.protocol_of(listener)?))
}

/// Cause and remedy if a controller's listener uses `ours`, but the broker's listener that it stands in for uses
/// `theirs`.
pub fn contradicted(listener: &str, ours: SecurityProtocol, theirs: SecurityProtocol) -> Option<(String, String)> {
    (ours != theirs).then(|| {
        let cause = format!("listener {listener} uses {theirs}, but the controllers would use {ours} there");
        let remedy = format!("write {listener}:{theirs} into {PROTOCOL_MAP} in the controllers' configuration file");
        (cause, remedy)
    })
}

/// At the listener between brokers a controller can check certificates itself, if it does so as the brokers do.
fn certificates_alone(broker: &BrokerSettings, controllers: &ControllerSettings) -> Option<(String, String)> {
    let between = broker.inter_broker_listener();
    match (broker.certificates(&between), controllers.file.certificates(&between)) {
        (Some((auth, rules)), ours) if ours != Some((auth.clone(), rules)) => {
            let settings = format!("{CLIENT_AUTH}={auth} and {PRINCIPAL_RULES}={rules}");
            let cause = format!(
                "listener {between} authenticates brokers with mTLS only, with {settings}, but the controllers would not"
            );
            let remedy = format!(
                "write {settings} into the controllers' configuration file, and name the brokers' authorities in ssl.truststore.location"
            );
            return Some((cause, remedy));
        }
        (None, Some((auth, _))) if broker.protocol_of(&between).is_some_and(|it| it.tls && !it.sasl) => {
            let cause =
                format!("listener {between} asks for no certificates, but the controllers have {CLIENT_AUTH}={auth}");
            let remedy =
                format!("write {}=none into the controllers' configuration file", key_at(&between, CLIENT_AUTH));
            return Some((cause, remedy));
        }
        _ => {}
    }
    let listener = controllers.listeners.keys().find(|it| **it != between && broker.certificates(it).is_some())?;
    let cause = format!(
        "listener {listener} authenticates clients with mTLS only ({CLIENT_AUTH}), and a controller can't pass certificates on"
    );
    Some((cause, without_clients_of(listener)))
}

/// A controller shows its own certificate to the broker that checks a client's SASL login, so it must check the client's.
fn certificates_beside_sasl(broker: &BrokerSettings, controllers: &ControllerSettings) -> Option<(String, String)> {
    let has_both = |it: &&String| broker.protocol_of(it) == Some(SecurityProtocol { tls: true, sasl: true });
    controllers.listeners.keys().filter(has_both).find_map(|listener| {
        let [theirs, ours] = [broker, &controllers.file].map(|it| it.certificates_beside_sasl(listener));
        (theirs != ours).then(|| {
            let cause =
                format!("listener {listener} has {CLIENT_AUTH}={theirs} beside SASL, but the controllers have {ours}");
            let authorities =
                if theirs == "none" { "" } else { ", and name its clients' authorities in ssl.truststore.location" };
            let key = key_at(listener, CLIENT_AUTH);
            (cause, format!("write {key}={theirs} into the controllers' configuration file{authorities}"))
        })
    })
}

fn mechanism_unknown(broker: &BrokerSettings) -> Option<(String, String)> {
    broker.protocol_of(&broker.inter_broker_listener()).filter(|protocol| protocol.sasl)?;
    let is_known = |name: &str| [GSSAPI, OAUTHBEARER].contains(&name) || name.parse::<SaslMechanism>().is_ok();
    let other = broker.get(MECHANISM).filter(|name| !is_known(name))?;
    let cause =
        format!("brokers authenticate to each other with {other} ({MECHANISM}), which a controller can't follow");
    Some((cause, MIGRATION_MODE.to_owned()))
}

/// A controller would give the users other names than the broker does, and with them other rights.
fn builder_unknown(broker: &BrokerSettings, controllers: &ControllerSettings) -> Option<(String, String)> {
    let between = broker.inter_broker_listener();
    // A builder can also name clients that don't log in, for example by their address, and an authorizer goes by that name.
    let names_matter = |it: &&String| {
        broker.get(AUTHORIZER).is_some() || broker.protocol_of(it).is_some_and(|it| it.sasl) || broker.has_mtls_at(it)
    };
    [&between].into_iter().chain(controllers.listeners.keys()).filter(names_matter).find_map(|listener| {
        let class = broker.at(listener, PRINCIPAL_BUILDER).filter(|class| *class != DEFAULT_BUILDER)?;
        let cause = format!(
            "{PRINCIPAL_BUILDER} is {class} at listener {listener}, so a controller can't name its users in the same way"
        );
        Some((cause, if *listener == between { MIGRATION_MODE.to_owned() } else { without_clients_of(listener) }))
    })
}

fn without_clients_of(listener: &str) -> String {
    format!("remove {}, and restart the first broker right after `go`", keys::relay(listener))
}

fn authorizer_unknown(broker: &BrokerSettings, _: &ControllerSettings) -> Option<(String, String)> {
    let class = broker.get(AUTHORIZER).filter(|class| !KNOWN_AUTHORIZERS.contains(class))?;
    let cause = format!("{AUTHORIZER} is {class}, which does not use Kafka's access control entries");
    let remedy = "migrate with Apache Kafka's own controllers, which can load that class: see docs/companion.md";
    Some((cause, remedy.to_owned()))
}

fn znodes_open(broker: &BrokerSettings, controllers: &ControllerSettings) -> Option<(String, String)> {
    (broker.secures_znodes() && !controllers.file.secures_znodes()).then(|| {
        let cause =
            format!("{SET_ACL} is true, but every client of ZooKeeper could change what the controllers create there");
        (cause, format!("set {SET_ACL}=true in the controllers' configuration file"))
    })
}

/// The controllers follow a dynamic ban by themselves, but not for the requests of brokers, because they must not lock a broker
/// out. Where ACLs don't protect those requests, their file needs that ban too.
fn bans_not_shared(broker: &BrokerSettings, controllers: &ControllerSettings) -> Option<(String, String)> {
    let ours = AddressLimits::read(BROKERS_PREFIX, |key| controllers.file.get(key));
    let is_protected = broker.protects_requests_of_brokers();
    let in_effect = (!is_protected).then(|| broker.address_limits());
    let mut lists = [&broker.static_address_limits].into_iter().chain(&in_effect);
    lists.find(|theirs| !ours.lines_to_follow(theirs).is_empty()).map(|theirs| {
        let lines = ours.lines_to_follow(theirs);
        let cause =
            format!("a limit of 0 in {PER_IP} or its overrides keeps hosts out, but the controllers would serve them");
        let mut remedy = format!("set {} in the controllers' configuration file", lines.join(" and "));
        if !is_protected && !theirs.admits_others() {
            remedy.push_str(", and keep the other hosts from their ports with a firewall, because any host may send what brokers send");
        }
        (cause, remedy)
    })
}

/// While the controllers' hosts are not known, any host with a high limit is taken for one of them.
fn few_connections(broker: &BrokerSettings, controllers: &ControllerSettings) -> Option<(String, String)> {
    let limits = broker.address_limits();
    let mut hosts: BTreeMap<_, _> =
        controllers.hosts.iter().map(|(name, addresses)| (name.as_str(), limits.limit_of(name, addresses))).collect();
    if hosts.is_empty() {
        hosts.insert("ADDRESS", limits.highest());
    }
    hosts.retain(|_, limit| *limit < RELAYED_CONNECTIONS_MAX);
    hosts.values().min().map(|lowest| {
        let cause = format!(
            "a controller's address is limited to {lowest} connections ({PER_IP}), but all clients of a controller count for its \
             address, so that they could use up the connections that the controller needs itself"
        );
        // Brokers may have different lists, and a list for all would replace them.
        let is_replaced = |host: &str| {
            let has = |name: &str| parse_address(host).is_some_and(|it| controllers.hosts.get(name).is_some_and(|all| all.contains(&it)));
            hosts.keys().any(|name| *name == host || has(name))
        };
        let kept = limits.hosts().into_iter().filter(|(host, _)| !is_replaced(host));
        let raised = hosts.keys().map(|host| (*host, RELAYED_CONNECTIONS_MAX));
        let entries: Vec<_> = kept.chain(raised).map(|(host, limit)| format!("{host}:{limit}")).collect();
        let setting = format!("{PER_IP_OVERRIDES}=[{}]", entries.join(","));
        let command = shell_command!(
            "kafka-configs.sh --bootstrap-server BROKER --alter --entity-type brokers --entity-name ID --add-config {}",
            setting
        );
        let remedy = format!(
            "for each such broker run `{command}`, with an entry for each address from which a controller connects. It needs no restart, and can \
             be undone once the last broker runs in KRaft mode"
        );
        (cause, remedy)
    })
}

fn tiered_storage(broker: &BrokerSettings, _: &ControllerSettings) -> Option<(String, String)> {
    broker.get(TIERED).filter(|value| value.eq_ignore_ascii_case("true"))?;
    let cause = format!(
        "{TIERED} is true, so older messages may be in an object store, where Apache Kafka's brokers can't read \
         them"
    );
    let remedy = format!(
        "set {TIERED}=false on every broker, and copy the messages of topics that had tiered storage into new ones, or \
         migrate with Confluent's own controllers"
    );
    Some((cause, remedy))
}

#[cfg(test)]
mod tests {
    use super::*;

    type Settings<'a> = &'a [(&'a str, &'a str)];
    type Expected = &'static [(Unfit, &'static str)];

    const SASL: SecurityProtocol = SecurityProtocol { tls: false, sasl: true };

    fn controllers(listeners: &[(&str, SecurityProtocol)]) -> ControllerSettings {
        ControllerSettings {
            inter_broker_listener: "IN".to_owned(),
            listeners: listeners.iter().map(|(name, protocol)| ((*name).to_owned(), *protocol)).collect(),
            ..ControllerSettings::default()
        }
    }

    #[test]
    fn a_hidden_value_holds_the_claim_back_in_both_modes_until_a_file_shows_it_or_it_is_accepted() {
        let with_users = |users| [(AUTHORIZER, "kafka.security.authorizer.AclAuthorizer"), ("super.users", users)];
        let running = broker("PLAINTEXT", &with_users("${hidden:value}"));
        for (in_brokers_file, is_accepted, reason) in [
            (None, "false", Some("zk2kraft.brokers.config")),
            (Some("User:admin"), "false", None),
            (Some("User:other"), "false", Some("super.users=User:admin;User:other")),
            (None, "true", None),
        ] {
            let own = with_users("User:admin").into_iter().chain([("zk2kraft.accept.super.users", is_accepted)]);
            let controllers = ControllerSettings {
                file: BrokerSettings::of(own),
                broker_file: ClusterSettings::of_file(in_brokers_file.into_iter().flat_map(with_users)),
                ..controllers(&[("IN", SecurityProtocol::PLAINTEXT)])
            };
            for in_migration_mode in [false, true] {
                let found = reasons_against(&running, &controllers, in_migration_mode).concat();
                assert!(reason.map_or(found.is_empty(), |part| found.contains(part)), "{in_brokers_file:?}: {found}");
            }
        }
    }

    /// A broker with these settings, whose listener IN uses `protocol`.
    fn broker(protocol: &str, settings: &[(&str, &str)]) -> BrokerSettings {
        let map = format!("in:{protocol},OUT:SSL");
        let all = [(BETWEEN_BROKERS, "in"), (PROTOCOL_MAP, map.as_str())];
        BrokerSettings::of(all.into_iter().chain(settings.iter().copied()))
    }

    #[test]
    fn each_setting_that_stands_in_the_way_is_named_and_no_other() {
        let (plain, sasl) = (controllers(&[("IN", SecurityProtocol::PLAINTEXT)]), controllers(&[("IN", SASL)]));
        let clients_too =
            controllers(&[("IN", SecurityProtocol::PLAINTEXT), ("OUT", SecurityProtocol { tls: true, sasl: false })]);
        let tls = controllers(&[("IN", SecurityProtocol { tls: true, sasl: false })]);
        let file = BrokerSettings::of([(PROTOCOL_MAP, "IN:SSL"), (CLIENT_AUTH, "Required")]);
        let mutual = ControllerSettings { file, ..tls.clone() };
        let file = BrokerSettings::of([(SET_ACL, "true")]);
        let guarded = ControllerSettings { file, ..plain.clone() };
        let sasl_ssl = controllers(&[("IN", SecurityProtocol { tls: true, sasl: true })]);
        let file = BrokerSettings::of([("listener.name.in.ssl.client.auth", "REQUIRED")]);
        let both = ControllerSettings { file, ..sasl_ssl.clone() };
        let file = BrokerSettings::of([("zk2kraft.brokers.max.connections.per.ip.overrides", "a:0")]);
        let banning = ControllerSettings { file, ..plain.clone() };
        let [own, acl] = KNOWN_AUTHORIZERS;
        let rows: &[(&str, Settings<'_>, &ControllerSettings, Expected)] = &[
            ("PLAINTEXT", &[], &plain, &[]),
            ("PLAINTEXT", &[(PROTOCOL_VERSION, "3.9-IV0")], &plain, &[]),
            ("PLAINTEXT", &[(PROTOCOL_VERSION, "3.0-IV0")], &plain, &[]),
            ("PLAINTEXT", &[(PROTOCOL_VERSION, "2.8-IV1")], &plain, &[(Unfit::ProtocolTooOld, "2.8-IV1")]),
            ("PLAINTEXT", &[(PROTOCOL_VERSION, "0.10.2")], &plain, &[(Unfit::ProtocolTooOld, "0.10.2")]),
            ("PLAINTEXT", &[(CONTROL_PLANE, "CTL")], &plain, &[(Unfit::ControlPlaneListener, "CTL")]),
            (
                "PLAINTEXT",
                &[(BETWEEN_BROKERS, "out")],
                &plain,
                &[(Unfit::OtherListener, "inter.broker.listener.name=OUT")],
            ),
            ("SASL_PLAINTEXT", &[(MECHANISM, "PLAIN")], &plain, &[(Unfit::OtherProtocol, "IN:SASL_PLAINTEXT")]),
            ("PLAINTEXT", &[], &sasl, &[(Unfit::OtherProtocol, "IN:PLAINTEXT")]),
            ("SASL_PLAINTEXT", &[(MECHANISM, "PLAIN")], &sasl, &[]),
            ("SASL_PLAINTEXT", &[(MECHANISM, "SCRAM-SHA-512")], &sasl, &[]),
            ("SASL_PLAINTEXT", &[(MECHANISM, "OAUTHBEARER")], &sasl, &[]),
            (
                "SASL_PLAINTEXT",
                &[(MECHANISM, "OAUTHBEARER"), (PRINCIPAL_BUILDER, "a.Own")],
                &sasl,
                &[(Unfit::LoginUnknown, "a.Own")],
            ),
            ("SASL_PLAINTEXT", &[(MECHANISM, "OWN")], &sasl, &[(Unfit::LoginUnknown, "OWN")]),
            ("SASL_PLAINTEXT", &[], &sasl, &[(Unfit::OtherKerberos, "keytab")]),
            ("PLAINTEXT", &[(MECHANISM, "GSSAPI")], &plain, &[]),
            ("SSL", &[], &tls, &[]),
            ("SSL", &[(CLIENT_AUTH, "required")], &tls, &[(Unfit::CertificatesAlone, "ssl.truststore.location")]),
            ("SSL", &[(CLIENT_AUTH, "required")], &mutual, &[]),
            ("SSL", &[(CLIENT_AUTH, "required"), (PRINCIPAL_RULES, "DEFAULT")], &mutual, &[]),
            ("SSL", &[(CLIENT_AUTH, "requested")], &mutual, &[(Unfit::CertificatesAlone, "ssl.client.auth=requested")]),
            ("SSL", &[], &mutual, &[(Unfit::CertificatesAlone, "listener.name.in.ssl.client.auth=none")]),
            (
                "SSL",
                &[(CLIENT_AUTH, "required"), (PRINCIPAL_RULES, "RULE:CN=(.*)/$1/")],
                &mutual,
                &[(Unfit::CertificatesAlone, "RULE:CN=(.*)/$1/")],
            ),
            (
                "SSL",
                &[(CLIENT_AUTH, "required"), (PRINCIPAL_BUILDER, "a.Own")],
                &mutual,
                &[(Unfit::LoginUnknown, "migration-mode.md")],
            ),
            (
                "SASL_PLAINTEXT",
                &[(MECHANISM, "PLAIN"), ("listener.name.in.principal.builder.class", "a.Own")],
                &sasl,
                &[(Unfit::LoginUnknown, "a.Own")],
            ),
            ("SASL_PLAINTEXT", &[(MECHANISM, "PLAIN"), (PRINCIPAL_BUILDER, DEFAULT_BUILDER)], &sasl, &[]),
            (
                "SASL_PLAINTEXT",
                &[(MECHANISM, "PLAIN"), ("listener.name.out.principal.builder.class", "a.Own")],
                &sasl,
                &[],
            ),
            ("PLAINTEXT", &[(PRINCIPAL_BUILDER, "a.Own")], &plain, &[]),
            (
                "PLAINTEXT",
                &[(PRINCIPAL_BUILDER, "a.Own"), (AUTHORIZER, KNOWN_AUTHORIZERS[1])],
                &plain,
                &[(Unfit::LoginUnknown, "a.Own")],
            ),
            ("SASL_SSL", &[(MECHANISM, "PLAIN"), (CLIENT_AUTH, "required")], &sasl_ssl, &[]),
            (
                "SASL_SSL",
                &[(MECHANISM, "PLAIN"), ("listener.name.in.ssl.client.auth", "required")],
                &sasl_ssl,
                &[(Unfit::CertificatesBesideSasl, "write listener.name.in.ssl.client.auth=required")],
            ),
            ("SASL_SSL", &[(MECHANISM, "PLAIN"), ("listener.name.in.ssl.client.auth", "required")], &both, &[]),
            (
                "SASL_SSL",
                &[(MECHANISM, "PLAIN")],
                &both,
                &[(Unfit::CertificatesBesideSasl, "write listener.name.in.ssl.client.auth=none")],
            ),
            ("SSL", &[(CLIENT_AUTH, "required"), ("listener.name.in.ssl.client.auth", "none")], &tls, &[]),
            (
                "SSL",
                &[("listener.name.in.ssl.client.auth", "REQUESTED")],
                &tls,
                &[(Unfit::CertificatesAlone, "requested")],
            ),
            ("PLAINTEXT", &[(CLIENT_AUTH, "required")], &plain, &[]),
            (
                "PLAINTEXT",
                &[(CLIENT_AUTH, "required")],
                &clients_too,
                &[(Unfit::CertificatesAlone, "zk2kraft.relay.out")],
            ),
            ("PLAINTEXT", &[(AUTHORIZER, "org.apache.ranger.Own")], &guarded, &[(Unfit::AuthorizerUnknown, "ranger")]),
            ("PLAINTEXT", &[(AUTHORIZER, own)], &guarded, &[]),
            ("PLAINTEXT", &[(AUTHORIZER, acl)], &plain, &[]),
            ("PLAINTEXT", &[(SET_ACL, "TRUE")], &plain, &[(Unfit::ZnodesOpen, "set zookeeper.set.acl=true")]),
            ("PLAINTEXT", &[(SET_ACL, "true")], &guarded, &[]),
            ("PLAINTEXT", &[(SET_ACL, "false")], &plain, &[]),
            (
                "PLAINTEXT",
                &[(PER_IP, "50"), (PER_IP_OVERRIDES, "a:9")],
                &plain,
                &[(Unfit::FewConnections, "limited to 50")],
            ),
            ("PLAINTEXT", &[(PER_IP, "50"), (PER_IP_OVERRIDES, "a:4000")], &plain, &[]),
            ("PLAINTEXT", &[(PER_IP_OVERRIDES, "a:0")], &plain, &[(Unfit::BansNotShared, "ip.overrides=a:0")]),
            ("PLAINTEXT", &[(PER_IP_OVERRIDES, "a:0")], &banning, &[]),
            ("PLAINTEXT", &[(TIERED, "True")], &plain, &[(Unfit::TieredStorage, "object store")]),
            ("PLAINTEXT", &[(TIERED, "false")], &plain, &[]),
        ];
        for (protocol, settings, controllers, expected) in rows {
            let found = objections(&broker(protocol, settings), controllers);
            let told: Vec<_> = found.iter().map(|it| it.unfit).collect();
            assert_eq!(told, expected.iter().map(|(unfit, _)| *unfit).collect::<Vec<_>>(), "{protocol} {settings:?}");
            for (objection, (_, part)) in found.iter().zip(*expected) {
                let line = objection.to_string();
                // Reasons are joined with "; ", and split there again.
                assert!(line.contains(part) && !line.contains("; "), "{line}");
            }
        }
    }

    #[test]
    fn the_limit_counts_that_applies_to_a_controllers_own_address() {
        let hosts = [("c1", "10.0.0.1"), ("c2", "10.0.0.2")].map(|(name, it)| (name.into(), vec![it.parse().unwrap()]));
        let controllers = ControllerSettings { hosts: hosts.into(), ..ControllerSettings::default() };
        let advice = |per_ip, overrides: &str| {
            let broker = BrokerSettings::of([(PER_IP, per_ip), (PER_IP_OVERRIDES, overrides)]);
            let (_, remedy) = few_connections(&broker, &controllers)?;
            Some(remedy.split(['[', ']']).nth(1).unwrap().to_owned())
        };
        for (per_ip, overrides, expected) in [
            ("", "other:5", None),
            ("50", "c1:4000,10.0.0.2:5000", None),
            ("50", "other:5000", Some("other:5000,c1:4000,c2:4000")),
            ("50", "c1:4000", Some("c1:4000,c2:4000")),
            ("", "10.0.0.002:100,other:0", Some("other:0,c2:4000")),
        ] {
            assert_eq!(advice(per_ip, overrides).as_deref(), expected, "{per_ip}, {overrides}");
            assert_eq!(expected.and_then(|followed| advice(per_ip, followed)), None);
        }
    }

    #[test]
    fn a_dynamic_ban_belongs_in_the_controllers_file_unless_a_login_and_acls_protect_the_requests_of_brokers() {
        for (protocol, authorizer, is_needed) in [
            ("SASL_PLAINTEXT", KNOWN_AUTHORIZERS[1], false),
            ("SASL_PLAINTEXT", "", true),
            ("PLAINTEXT", KNOWN_AUTHORIZERS[1], true),
        ] {
            let mut broker = broker(protocol, &[(AUTHORIZER, authorizer), (PER_IP_OVERRIDES, "a:0")]);
            broker.static_address_limits = AddressLimits::default();
            let found = bans_not_shared(&broker, &ControllerSettings::default());
            assert_eq!(found.is_some(), is_needed, "{protocol}, {authorizer}");
        }
    }

    #[test]
    fn every_row_of_the_table_can_be_found() {
        let everything = [
            (PROTOCOL_VERSION, "2.8"),
            (CONTROL_PLANE, "CTL"),
            (BETWEEN_BROKERS, "other"),
            (PROTOCOL_MAP, "OTHER:SASL_SSL,IN:SASL_SSL,OUT:SSL"),
            (CLIENT_AUTH, "required"),
            ("listener.name.in.ssl.client.auth", "required"),
            (MECHANISM, "OWN"),
            (MECHANISMS, "OWN,GSSAPI"),
            (AUTHORIZER, "a.Own"),
            (SET_ACL, "true"),
            (PER_IP, "0"),
            (TIERED, "true"),
        ];
        let ours =
            controllers(&[("IN", SecurityProtocol::PLAINTEXT), ("OUT", SecurityProtocol { tls: true, sasl: false })]);
        let found = objections(&BrokerSettings::of(everything), &ours);
        assert!(found.iter().map(|it| it.unfit).eq(TABLE.iter().map(|(unfit, _)| *unfit)), "{found:?}");
    }

    #[test]
    fn of_a_brokers_settings_no_password_is_kept() {
        let all =
            [("ssl.keystore.password", "hunter2"), ("listener.name.in.ssl.client.auth", "none"), (SET_ACL, " true ")];
        let kept = format!("{:?}", BrokerSettings::of(all));
        assert!(!kept.contains("hunter2") && kept.contains("listener.name.in.ssl.client.auth"), "{kept}");
    }
}
