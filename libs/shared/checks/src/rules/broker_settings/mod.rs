//! Rules for whether a broker can be taken over as it is configured.
//!
//! | the broker has | what would happen |
//! | --- | --- |
//! | `inter.broker.protocol.version` below 2.8 | its replicas have no topic ids, and are set aside in KRaft mode |
//! | a message format below 0.11 | a new broker can't find out where its replica diverges from the leader's |
//! | `control.plane.listener.name`, without a relay | it finds no controller: no ISR grows, and no producer gets an id |
//! | another `inter.broker.listener.name` than the controllers | it finds no controller either |
//! | another security protocol than the relay | with TLS it finds no controller; with SASL, clients need no login there |
//! | mTLS without SASL, unlike the relay | a client certificate can't be passed on, so the broker is refused |
//! | mTLS in addition to SASL, unlike the relay | a password alone would be enough at a controller |
//! | a custom SASL mechanism between brokers | a controller can't determine the authenticated user |
//! | a `principal.builder.class` that the controllers' file lacks | clients are taken for other users |
//! | Kerberos, but the relay has no keytab, or other name rules | logins are refused, or mapped to other users |
//! | a custom authorizer that the controllers' file lacks | a controller lets clients do what a broker would deny |
//! | `zookeeper.set.acl`, unlike the controllers | any client of ZooKeeper can change the znodes that they create |
//! | a limit of 0 connections for some hosts, unlike the controllers | such a host gets in through a controller |
//! | a low `max.connections.per.ip` | clients of a controller use up the connections that it needs itself |
//! | `confluent.tier.enable` | messages of its topics are in an object store, where Apache Kafka can't read them |

mod kerberos;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use diagnostics::Code;
use kafka_config::address_limits::{AddressLimits, BROKERS_PREFIX, PER_IP, PER_IP_OVERRIDES, parse_address};
use kafka_config::controller_config::keys::relay;
use kafka_config::{BrokerRelease, ProtocolVersion, SecurityProtocol};
use kafka_wire::client::keys::{
    AUTHORIZER, CLIENT_AUTH, CONTROL_PLANE, INTER_BROKER_MECHANISM, MESSAGE_FORMAT, PRINCIPAL_BUILDER, PRINCIPAL_RULES,
    PROTOCOL_MAP, PROTOCOL_VERSION, SET_ACL, TIERED,
};
use kafka_wire::client::{BrokerSettings, OAUTHBEARER, SaslMechanism, key_at};
use kafka_wire::kerberos::GSSAPI;
use metadata_core::shell_command;

use super::old_releases::check_message_format;
use crate::{BrokerMode, ClusterFacts, ControllerFacts, Finding, MigrationProcedure};

/// The connection limit that a broker must grant to a controller's address. It is enough for three relays with their
/// default of 1,000 connections each, and for the controller's own connections.
const RELAYED_CONNECTIONS_MAX: u32 = 4_000;

/// A cause, in words that fit one broker as well as many with the same settings, and its remedy.
type SettingFault = (String, String);

type SettingRule = fn(&BrokerSettings, &ControllerFacts) -> Option<SettingFault>;

/// The brokers for which a rule matters.
#[derive(Clone, Copy)]
enum RuleScope {
    /// Brokers in ZooKeeper mode without migration settings, which take the active controller for another broker.
    WithoutMigrationSettings,
    /// All brokers that are not in KRaft mode.
    OnZooKeeper,
    /// All brokers, for as long as the controllers relay requests to them.
    WhileRelaying,
}

const SETTING_RULES: [(Code, RuleScope, SettingRule); 14] = {
    use RuleScope::{OnZooKeeper, WhileRelaying, WithoutMigrationSettings};
    [
        (Code::BrokerProtocol, WithoutMigrationSettings, protocol_too_old),
        (Code::MessageFormat, WithoutMigrationSettings, message_format_too_old),
        (Code::ControlPlaneListener, WithoutMigrationSettings, control_plane_listener),
        (Code::ListenerMismatch, WithoutMigrationSettings, inter_broker_listener_differs),
        (Code::ListenerMismatch, WithoutMigrationSettings, relay_protocol_differs),
        (Code::BrokerLogin, WithoutMigrationSettings, mtls_only_mismatch),
        (Code::BrokerLogin, WithoutMigrationSettings, certificates_beside_sasl),
        (Code::BrokerLogin, WithoutMigrationSettings, |broker, ours| {
            mechanism_unknown(broker).or_else(|| builder_unknown(broker, ours))
        }),
        (Code::BrokerLogin, WithoutMigrationSettings, kerberos::find_mismatch),
        (Code::AuthorizerUnknown, OnZooKeeper, authorizer_unknown),
        (Code::ZnodesOpen, OnZooKeeper, znodes_open),
        (Code::ConnectionLimits, WhileRelaying, bans_not_shared),
        (Code::ConnectionLimits, WhileRelaying, connection_limit_too_low),
        (Code::VendorFeature, OnZooKeeper, tiered_storage),
    ]
};

pub(super) fn unfit_settings(ClusterFacts { controllers, brokers, .. }: &ClusterFacts) -> Vec<Finding> {
    let is_one_restart = controllers.procedure == MigrationProcedure::OneRestart;
    let first_mode = if is_one_restart { BrokerMode::ZooKeeper } else { BrokerMode::Migration };
    let is_relaying = brokers.modes.values().any(|mode| *mode == BrokerMode::ZooKeeper);

    let mut found = Vec::new();
    for (subject, id, settings) in brokers.known_settings() {
        let mode = id.and_then(|id| brokers.modes.get(&id).copied()).unwrap_or(first_mode);
        let matters = |scope: RuleScope| match scope {
            RuleScope::WithoutMigrationSettings => mode == BrokerMode::ZooKeeper,
            RuleScope::OnZooKeeper => mode != BrokerMode::KRaft,
            RuleScope::WhileRelaying => mode == BrokerMode::ZooKeeper || is_relaying,
        };
        let controllers = with_expected_relays(&settings, controllers);
        for (code, scope, rule) in SETTING_RULES {
            if matters(scope)
                && let Some((cause, remedy)) = rule(&settings, &controllers)
            {
                found.push(Finding::new(code, subject.clone(), cause, remedy));
            }
        }
    }
    found
}

/// The controllers' facts, with the relays that they are expected to get if none are configured yet: one for the
/// inter-broker listener, and one for the broker's control plane listener, if it has one.
fn with_expected_relays(broker: &BrokerSettings, controllers: &ControllerFacts) -> ControllerFacts {
    let mut assumed = controllers.clone();
    if assumed.relays.is_empty() && assumed.procedure == MigrationProcedure::OneRestart {
        let inter_broker = controllers.inter_broker_listener.clone().unwrap_or_else(|| broker.inter_broker_listener());
        let mut listeners = vec![inter_broker];
        listeners.extend(broker.get(CONTROL_PLANE).map(str::to_uppercase));
        for name in listeners {
            let protocol = controllers.protocol_at(&name);
            assumed.relays.insert(name, protocol);
        }
    }
    assumed
}

/// Finds an `inter.broker.protocol.version` below 2.8. A broker whose release itself is that old is skipped, because it
/// has its own finding.
fn protocol_too_old(broker: &BrokerSettings, _: &ControllerFacts) -> Option<SettingFault> {
    let is_supported = broker.release.is_none_or(|release| release >= BrokerRelease::OLDEST_SUPPORTED);
    let version = broker.protocol()?;
    if !is_supported || version >= ProtocolVersion::OLDEST_SUPPORTED {
        return None;
    }
    let cause = format!(
        "{PROTOCOL_VERSION} is {version}, and below 2.8 replicas have no topic ids, so a broker in KRaft mode would set them aside"
    );
    let remedy = format!(
        "it takes two restarts of each broker: first set {PROTOCOL_VERSION} to 2.8 or later, with one rolling restart. That can't be undone"
    );
    Some((cause, remedy))
}

fn message_format_too_old(broker: &BrokerSettings, _: &ControllerFacts) -> Option<SettingFault> {
    if !broker.protocol()?.is_before_3_0() {
        return None;
    }
    check_message_format(MESSAGE_FORMAT, broker.get(MESSAGE_FORMAT)?)
}

fn control_plane_listener(broker: &BrokerSettings, controllers: &ControllerFacts) -> Option<SettingFault> {
    let listener = broker.get(CONTROL_PLANE)?.to_uppercase();
    if controllers.relays.contains_key(&listener) {
        return None;
    }
    let cause = format!("{CONTROL_PLANE} is {listener}, and there is no controller at that listener");
    let remedy = format!(
        "add {listener} to brokers.listeners in zk2kraft.toml, or {} to the controllers' configuration file",
        relay(&listener)
    );
    Some((cause, remedy))
}

fn inter_broker_listener_differs(broker: &BrokerSettings, controllers: &ControllerFacts) -> Option<SettingFault> {
    let theirs = broker.inter_broker_listener();
    let ours = controllers.inter_broker_listener.as_ref()?;
    if theirs == *ours {
        return None;
    }
    let cause = format!("the listener between brokers is {theirs}, but the controllers are at {ours}");
    let remedy =
        format!("set the controllers' inter.broker.listener.name={theirs}, which must be the same on all brokers");
    Some((cause, remedy))
}

fn relay_protocol_differs(broker: &BrokerSettings, controllers: &ControllerFacts) -> Option<SettingFault> {
    controllers
        .relays
        .iter()
        .find_map(|(listener, ours)| other_protocol_at(listener, *ours, broker.protocol_of(listener)?))
}

/// Cause and remedy if a controller's listener uses `ours`, but the broker's listener that it stands in for uses
/// `theirs`.
pub(super) fn other_protocol_at(
    listener: &str,
    ours: SecurityProtocol,
    theirs: SecurityProtocol,
) -> Option<SettingFault> {
    if ours == theirs {
        return None;
    }
    let cause = format!("listener {listener} uses {theirs}, but the controllers would use {ours} there");
    let remedy = format!("write {listener}:{theirs} into {PROTOCOL_MAP} in the controllers' configuration file");
    Some((cause, remedy))
}

/// Finds listeners that authenticate with mTLS only, and that a relay can't serve. At a listener where brokers look for
/// their controller, the relay can check certificates itself, if it is configured like the broker. A relay for any
/// other such listener is refused.
fn mtls_only_mismatch(broker: &BrokerSettings, controllers: &ControllerFacts) -> Option<SettingFault> {
    let controller_listeners: Vec<_> = broker.listeners_for_controller().collect();
    let find_client_listener_fault = || {
        let listener =
            controllers.relays.keys().find(|name| !controller_listeners.contains(name) && broker.has_mtls_at(name))?;
        let cause = format!(
            "listener {listener} authenticates clients with mTLS only ({CLIENT_AUTH}), and a controller can't pass certificates on"
        );
        Some((cause, format!("remove {}, and restart the first broker right after the takeover", relay(listener))))
    };
    controller_listeners
        .iter()
        .find_map(|listener| find_certificate_mismatch_at(listener, broker, controllers))
        .or_else(find_client_listener_fault)
}

fn find_certificate_mismatch_at(
    listener: &str,
    broker: &BrokerSettings,
    controllers: &ControllerFacts,
) -> Option<SettingFault> {
    let auth_key = key_at(listener, CLIENT_AUTH);
    let rules_key = key_at(listener, PRINCIPAL_RULES);
    match (broker.mtls_settings(listener), controllers.file.mtls_settings(listener)) {
        (Some((auth, rules)), ours) if ours != Some((auth.clone(), rules)) => Some((
            format!(
                "listener {listener} authenticates brokers with mTLS only, but the controllers would not do so in the same way"
            ),
            format!(
                "write {auth_key}={auth} and {rules_key}={rules} into the controllers' configuration file, and name the brokers' \
                 authorities in ssl.truststore.location"
            ),
        )),
        (None, Some((auth, _)))
            if broker.protocol_of(listener).is_some_and(|protocol| protocol.tls && !protocol.sasl) =>
        {
            Some((
                format!("listener {listener} asks for no certificates, but the controllers have {CLIENT_AUTH}={auth}"),
                format!("write {auth_key}=none into the controllers' configuration file"),
            ))
        }
        _ => None,
    }
}

/// Finds SASL_SSL listeners whose `ssl.client.auth` differs between the broker and the relay. A relay has a broker
/// check each client's SASL login, but presents its own certificate to that broker. So the relay must check the
/// client's certificate itself.
fn certificates_beside_sasl(broker: &BrokerSettings, controllers: &ControllerFacts) -> Option<SettingFault> {
    let is_sasl_ssl =
        |listener: &&String| broker.protocol_of(listener) == Some(SecurityProtocol { tls: true, sasl: true });
    controllers.relays.keys().filter(is_sasl_ssl).find_map(|listener| {
        let theirs = broker.client_auth_with_sasl(listener);
        let ours = controllers.file.client_auth_with_sasl(listener);
        if theirs == ours {
            return None;
        }
        let cause =
            format!("listener {listener} has {CLIENT_AUTH}={theirs} beside SASL, but the controllers have {ours}");
        let authorities =
            if theirs == "none" { "" } else { ", and name its clients' authorities in ssl.truststore.location" };
        let key = key_at(listener, CLIENT_AUTH);
        Some((cause, format!("write {key}={theirs} into the controllers' configuration file{authorities}")))
    })
}

fn mechanism_unknown(broker: &BrokerSettings) -> Option<SettingFault> {
    if !broker.protocol_of(&broker.inter_broker_listener())?.sasl {
        return None;
    }
    let is_known = |name: &str| [GSSAPI, OAUTHBEARER].contains(&name) || name.parse::<SaslMechanism>().is_ok();
    let other = broker.get(INTER_BROKER_MECHANISM).filter(|name| !is_known(name))?;
    let cause = format!(
        "brokers authenticate to each other with {other} ({INTER_BROKER_MECHANISM}), which zk2kraft's controllers don't support"
    );
    Some((cause, "switch them to PLAIN, SCRAM, Kerberos, OAUTHBEARER or mTLS first".to_owned()))
}

/// Finds a custom principal builder that the controllers' file lacks. A controller would then take a client's login
/// name as its principal, which may be a different user with different rights.
fn builder_unknown(broker: &BrokerSettings, controllers: &ControllerFacts) -> Option<SettingFault> {
    controllers.relays.keys().find_map(|listener| {
        let class = broker.custom_builder_at(listener)?;
        if controllers.file.get_for_listener(listener, PRINCIPAL_BUILDER) == Some(class) {
            return None;
        }
        let cause = format!("{PRINCIPAL_BUILDER} is {class} at listener {listener}, but not at the controllers");
        let remedy = format!(
            "write {PRINCIPAL_BUILDER}={class} into the controllers' configuration file, with the listener's prefix if \
             the brokers have one"
        );
        Some((cause, remedy))
    })
}

fn authorizer_unknown(broker: &BrokerSettings, controllers: &ControllerFacts) -> Option<SettingFault> {
    let class = broker.custom_authorizer()?;
    if controllers.file.custom_authorizer() == Some(class) {
        return None;
    }
    let cause = format!("{AUTHORIZER} is {class}, and the controllers would let clients do what it may refuse");
    Some((
        cause,
        format!("write {AUTHORIZER}={class} into the controllers' configuration file, as `zk2kraft init` does"),
    ))
}

fn znodes_open(broker: &BrokerSettings, controllers: &ControllerFacts) -> Option<SettingFault> {
    if !broker.secures_znodes() || controllers.file.secures_znodes() {
        return None;
    }
    let cause =
        format!("{SET_ACL} is true, but every client of ZooKeeper could change what the controllers create there");
    Some((cause, format!("set {SET_ACL}=true in the controllers' configuration file")))
}

/// Finds hosts that a broker bans with a connection limit of 0, but that the controllers would admit.
///
/// A static ban must always be in the controllers' file. The controllers follow a dynamic ban by themselves, except for
/// inter-broker requests, because they must not lock a broker out. So unless ACLs protect those requests, their file
/// needs the dynamic ban too.
fn bans_not_shared(broker: &BrokerSettings, controllers: &ControllerFacts) -> Option<SettingFault> {
    let ours = AddressLimits::read(BROKERS_PREFIX, |key| controllers.file.get(key));
    let is_protected = broker.protects_requests_of_brokers();
    let limits_in_effect = if is_protected { None } else { Some(broker.address_limits()) };
    let mut limits_to_match = vec![&broker.static_address_limits];
    limits_to_match.extend(&limits_in_effect);
    let theirs = limits_to_match.into_iter().find(|theirs| !ours.lines_to_match_broker(theirs).is_empty())?;

    let lines = ours.lines_to_match_broker(theirs);
    let cause =
        format!("a limit of 0 in {PER_IP} or its overrides keeps hosts out, but the controllers would serve them");
    let mut remedy = format!("set {} in the controllers' configuration file", lines.join(" and "));
    if !is_protected && !theirs.admits_others() {
        remedy.push_str(
            ", and keep the other hosts from their ports with a firewall, because any host may send what brokers send",
        );
    }
    Some((cause, remedy))
}

/// Finds a connection limit per address that is too low for a controller with relays. While the controllers' hosts are
/// not known, the broker's highest limit is assumed to apply to them.
fn connection_limit_too_low(broker: &BrokerSettings, controllers: &ControllerFacts) -> Option<SettingFault> {
    let limits = broker.address_limits();
    let mut hosts: BTreeMap<_, _> =
        controllers.hosts.iter().map(|(name, addresses)| (name.as_str(), limits.limit_of(name, addresses))).collect();
    if hosts.is_empty() {
        hosts.insert("ADDRESS", limits.highest());
    }
    hosts.retain(|_, limit| *limit < RELAYED_CONNECTIONS_MAX);

    let lowest = hosts.values().min()?;
    let cause = format!(
        "a controller's address is limited to {lowest} connections ({PER_IP}), but the clients that it relays count \
         for its address, and could use up the connections that it needs itself. Even with the forwarding agent, a broker that \
         has just restarted may send it clients"
    );

    // The command keeps this broker's other overrides. It is per broker, because brokers may have different overrides,
    // which one list for the whole cluster would replace.
    let is_replaced = |host: &str| hosts.keys().any(|name| *name == host || is_address_of(host, name, controllers));
    let kept = limits.hosts().into_iter().filter(|(host, _)| !is_replaced(host));
    let raised = hosts.keys().map(|host| (*host, RELAYED_CONNECTIONS_MAX));
    let entries: Vec<_> = kept.chain(raised).map(|(host, limit)| format!("{host}:{limit}")).collect();
    let setting = format!("{PER_IP_OVERRIDES}=[{}]", entries.join(","));
    let command = shell_command!(
        "kafka-configs.sh --bootstrap-server BROKER --alter --entity-type brokers --entity-name ID --add-config {}",
        setting
    );
    let remedy = format!(
        "for each such broker run `{command}`, with an entry for each address from which a controller connects. It \
         needs no restart, and can be undone once the last broker runs in KRaft mode"
    );
    Some((cause, remedy))
}

/// Whether `text` is one of the IP addresses of the controllers' host `name`.
fn is_address_of(text: &str, name: &str, controllers: &ControllerFacts) -> bool {
    let Some(address) = parse_address(text) else { return false };
    controllers.hosts.get(name).is_some_and(|addresses| addresses.contains(&address))
}

fn tiered_storage(broker: &BrokerSettings, _: &ControllerFacts) -> Option<SettingFault> {
    if !broker.get(TIERED)?.eq_ignore_ascii_case("true") {
        return None;
    }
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
