//! Rules for controllers that more clients could use than can use the brokers.
//!
//! No controller applies them itself, because it must keep serving a migration that began with such settings. A
//! firewall can't be seen from here, so the operator's word for it ends each finding.

use std::net::IpAddr;

use diagnostics::Code;
use kafka_config::address_limits::parse_address;
use kafka_config::controller_config::keys;
use kafka_wire::client::BrokerSettings;

use super::controllers::{has_login, is_reachable, listener_subject};
use crate::{BrokerProtection, ClusterFacts, ControllerFacts, Finding};

/// Finds relays without a login in a protected cluster. A firewall may protect that listener at the brokers, but it
/// would not cover the relay. A relay applies bans, but it takes the requests of brokers from hosts that a list of
/// allowed hosts lacks.
pub(super) fn open_relays(facts: &ClusterFacts) -> Vec<Finding> {
    let controllers = &facts.controllers;
    let mut found = Vec::new();
    for (_, _, broker) in facts.brokers.known_settings() {
        let Some(protection @ (BrokerProtection::Login | BrokerProtection::AllowedHosts)) =
            BrokerProtection::of(&broker)
        else {
            continue;
        };
        for name in controllers.relays.keys() {
            if broker.has_login_at(name) || !is_reachable(controllers, name) || controllers.firewalled.contains(name) {
                continue;
            }
            let cause = format!(
                "{}, but this listener has no login, so any host that reaches its relay at the controllers could act as a broker",
                protection.describe()
            );
            let remedy = format!(
                "{}. Migration mode needs no relays: see docs/guides/migration-mode.md",
                advise_firewall(name, name)
            );
            found.push(Finding::new(Code::RelayOpen, listener_subject(name), cause, remedy));
        }
    }
    found
}

/// Finds a controllers' listener without a login in a protected cluster. It stays after the migration, and Kafka's
/// controllers apply none of the brokers' limits.
pub(super) fn open_own_listener(facts: &ClusterFacts) -> Vec<Finding> {
    let controllers = &facts.controllers;
    let own = &controllers.own_listener;
    if has_login(controllers, own) || !is_own_listener_reachable(controllers) {
        return Vec::new();
    }

    let mut found = Vec::new();
    for (_, _, broker) in facts.brokers.known_settings() {
        let inter_broker = broker.inter_broker_listener();
        if let Some(protection) = BrokerProtection::of(&broker)
            && !is_own_listener_firewalled(controllers, &inter_broker)
        {
            let cause = format!(
                "{}, but any host that reaches this listener could administer the cluster, also after the migration",
                protection.describe()
            );
            let cure = "give it a login: delete zk2kraft.toml, keep the folder secrets, and run `zk2kraft init` again";
            found.push(report_own_listener(facts, Code::ControllerListenerOpen, cause, cure, &inter_broker));
        }
    }
    found
}

/// Finds listeners that the controllers would bind more widely than the brokers bind theirs. The controllers' own
/// listener is compared with the one between brokers.
pub(super) fn wider_addresses(facts: &ClusterFacts) -> Vec<Finding> {
    const CURE: &str = "have each controller listen at one address in the brokers' network, without listen_host = \"0.0.0.0\": \
                        see docs/reference/cli/init.md#addresses";
    if facts.is_in_pods {
        return Vec::new();
    }
    let controllers = &facts.controllers;
    let own = &controllers.own_listener;
    let describe = |model: &str, place: &str| {
        format!("brokers bind {model} to a single address, but the controllers would listen at {place}")
    };

    let mut found = Vec::new();
    for (_, _, broker) in facts.brokers.known_settings() {
        // There is another rule for the relays of listeners on the loopback interface.
        for name in controllers.relays.keys().filter(|name| !broker.is_on_loopback(name)) {
            if let Some(place) = find_wider_place(controllers, name, &broker, name)
                && !controllers.firewalled.contains(name)
            {
                let remedy = format!("{CURE}. Or, {}", advise_firewall(name, name));
                found.push(Finding::new(Code::RelayExposed, listener_subject(name), describe(name, place), remedy));
            }
        }

        let model = broker.inter_broker_listener();
        let place = if broker.is_on_loopback(&model) && is_own_listener_reachable(controllers) {
            Some("an address that other machines reach")
        } else {
            find_wider_place(controllers, own, &broker, &model)
        };
        if let Some(place) = place
            && !is_own_listener_firewalled(controllers, &model)
        {
            found.push(report_own_listener(facts, Code::RelayExposed, describe(&model, place), CURE, &model));
        }
    }
    found
}

/// Where the controllers bind their listener `name`, if that is wider than where the broker binds `model`.
fn find_wider_place(
    controllers: &ControllerFacts,
    name: &str,
    broker: &BrokerSettings,
    model: &str,
) -> Option<&'static str> {
    let brokers_host = broker.bound_host(model)?;
    let addresses = list_bound_addresses(controllers, name);
    if addresses.iter().any(IpAddr::is_unspecified) {
        return Some("all addresses of their machines");
    }
    if parse_address(brokers_host).is_some_and(|address| !is_public(&address)) && addresses.iter().any(is_public) {
        return Some("a public one");
    }
    None
}

fn is_public(address: &IpAddr) -> bool {
    match address {
        IpAddr::V4(address) => {
            // 100.64.0.0/10, which clouds and VPNs use like a private range (RFC 6598).
            let is_shared = matches!(address.octets(), [100, 64..=127, ..]);
            !(address.is_private() || address.is_loopback() || address.is_link_local() || is_shared)
        }
        IpAddr::V6(address) => !(address.is_loopback() || address.is_unique_local() || address.is_unicast_link_local()),
    }
}

/// The addresses that the controllers bind for this listener, as far as their names could be resolved. A relay that is
/// not in their `listeners` binds what it advertises.
fn list_bound_addresses(controllers: &ControllerFacts, name: &str) -> Vec<IpAddr> {
    if !is_in_listeners(controllers, name) {
        return controllers
            .relay_hosts
            .get(name)
            .into_iter()
            .flat_map(|hosts| hosts.values().flatten())
            .copied()
            .collect();
    }
    let host = controllers.file.bound_host(name).unwrap_or("0.0.0.0");
    match parse_address(host) {
        Some(address) => vec![address],
        None => controllers.relay_hosts.values().find_map(|hosts| hosts.get(host)).cloned().unwrap_or_default(),
    }
}

fn is_in_listeners(controllers: &ControllerFacts, name: &str) -> bool {
    controllers.file.listeners().any(|(listener, _)| listener.eq_ignore_ascii_case(name))
}

/// A host that can't be resolved here counts as reachable.
fn is_own_listener_reachable(controllers: &ControllerFacts) -> bool {
    let own = &controllers.own_listener;
    is_in_listeners(controllers, own) && !controllers.file.is_on_loopback(own)
}

/// The operator's word for the listener between brokers covers the controllers' own listener too.
fn is_own_listener_firewalled(controllers: &ControllerFacts, inter_broker: &str) -> bool {
    controllers.firewalled.contains(inter_broker) || controllers.firewalled.contains(&controllers.own_listener)
}

fn advise_firewall(listener: &str, model: &str) -> String {
    format!(
        "with a firewall or a NetworkPolicy, let only those hosts reach that port of the controllers that can reach {model} at the \
         brokers. Then add {listener} to \"{}\" under [settings] in zk2kraft.toml",
        keys::FIREWALLED_LISTENERS
    )
}

/// A blocker with this code; or only a warning once a broker has the controllers in its file, because a change of the
/// listener would then lock that broker out, and a refusal would close no port.
fn report_own_listener(facts: &ClusterFacts, code: Code, cause: String, cure: &str, model: &str) -> Finding {
    let own = &facts.controllers.own_listener;
    let firewall = advise_firewall(own, model);
    if facts.brokers.files.iter().any(|file| file.config.get(keys::VOTERS).is_some_and(|voters| !voters.is_empty())) {
        return Finding::new(Code::ControllersExposed, listener_subject(own), cause, firewall);
    }
    Finding::new(code, listener_subject(own), cause, format!("{cure}. Or, {firewall}"))
}

#[cfg(test)]
mod tests {
    use kafka_config::BrokerConfig;

    use super::*;
    use crate::BrokerFile;

    const LOGIN: &str = "listeners=PLAINTEXT://:1,SASL_SSL://:2";
    const PRIVATE: &str = "listeners=PLAINTEXT://10.0.0.5:1";

    /// Controllers with a relay for `PLAINTEXT`, which bind `host`, and have `protocol` at their own listener.
    fn facts_with(broker: &str, host: &str, protocol: &str) -> ClusterFacts {
        let mut facts = ClusterFacts::default();
        let config = BrokerConfig::parse(broker).unwrap();
        facts.brokers.files.push(BrokerFile { name: "file".into(), config });
        facts.controllers.file = BrokerSettings::of([
            ("listeners", format!("CONTROLLER://{host}:3,PLAINTEXT://{host}:4").as_str()),
            ("listener.security.protocol.map", &format!("CONTROLLER:{protocol},PLAINTEXT:PLAINTEXT")),
        ]);
        facts.controllers.relays.insert("PLAINTEXT".into(), "PLAINTEXT".parse().unwrap());
        let addresses = if host == "public.example" { "192.0.2.1".parse() } else { host.parse() };
        facts.controllers.relay_hosts.insert("PLAINTEXT".into(), [(host.into(), Vec::from_iter(addresses))].into());
        facts
    }

    fn judge(facts: &ClusterFacts) -> String {
        let found = [open_relays(facts), open_own_listener(facts), wider_addresses(facts)].concat();
        let describe =
            |finding: &Finding| format!("{} {}", finding.code.name(), finding.subject).replace(" listener ", ":");
        Vec::from_iter(found.iter().map(describe)).join(" ")
    }

    #[test]
    fn controllers_are_no_more_open_than_the_brokers_unless_a_firewall_is_promised() {
        const BOTH_OPEN: &str = "RELAY_OPEN:PLAINTEXT CONTROLLER_LISTENER_OPEN:CONTROLLER";
        const BOTH_WIDER: &str = "RELAY_EXPOSED:PLAINTEXT RELAY_EXPOSED:CONTROLLER";
        const ALLOWED: &str = "max.connections.per.ip=0\nmax.connections.per.ip.overrides=a:9";
        for (broker, host, protocol, expected) in [
            ("listeners=PLAINTEXT://:1", "0.0.0.0", "PLAINTEXT", ""),
            ("listeners=PLAINTEXT://:1,SSL://:2", "0.0.0.0", "PLAINTEXT", ""),
            (LOGIN, "unknown.example", "PLAINTEXT", BOTH_OPEN),
            (LOGIN, "10.0.0.6", "SSL", BOTH_OPEN),
            (LOGIN, "10.0.0.6", "SASL_SSL", "RELAY_OPEN:PLAINTEXT"),
            (LOGIN, "127.0.0.1", "PLAINTEXT", ""),
            (ALLOWED, "10.0.0.6", "PLAINTEXT", BOTH_OPEN),
            ("max.connections.per.ip.overrides=a:0", "10.0.0.6", "PLAINTEXT", "CONTROLLER_LISTENER_OPEN:CONTROLLER"),
            ("max.connections.per.ip.overrides=a:9", "10.0.0.6", "PLAINTEXT", ""),
            (PRIVATE, "10.0.0.6", "PLAINTEXT", ""),
            (PRIVATE, "0.0.0.0", "PLAINTEXT", BOTH_WIDER),
            (PRIVATE, "0.0.0.0", "SASL_SSL", BOTH_WIDER),
            (PRIVATE, "public.example", "PLAINTEXT", BOTH_WIDER),
            ("listeners=PLAINTEXT://b1:1", "0.0.0.0", "PLAINTEXT", BOTH_WIDER),
            ("listeners=PLAINTEXT://192.0.2.5:1", "public.example", "PLAINTEXT", ""),
            ("listeners=PLAINTEXT://localhost:1", "10.0.0.6", "PLAINTEXT", "RELAY_EXPOSED:CONTROLLER"),
            ("listeners=PLAINTEXT://localhost:1", "127.0.0.1", "PLAINTEXT", ""),
        ] {
            let mut facts = facts_with(broker, host, protocol);
            assert_eq!(judge(&facts), expected, "{broker}, {host}, {protocol}");
            facts.controllers.firewalled.insert("PLAINTEXT".into());
            assert_eq!(judge(&facts), "", "{broker}, {host}, {protocol}");
        }
    }

    #[test]
    fn a_pod_may_bind_all_its_addresses() {
        assert_eq!(judge(&ClusterFacts { is_in_pods: true, ..facts_with(PRIVATE, "0.0.0.0", "PLAINTEXT") }), "");
    }

    #[test]
    fn a_migration_goes_on_once_a_broker_depends_on_the_controllers() {
        let broker = "listeners=PLAINTEXT://10.0.0.5:1,SASL_SSL://:2\ncontroller.quorum.voters=3000@c:3";
        let mut facts = facts_with(broker, "0.0.0.0", "PLAINTEXT");
        // Only migration mode runs the whole check after a broker's restart, and it has no relays.
        facts.controllers.relays.clear();
        assert_eq!(judge(&facts), "CONTROLLERS_EXPOSED:CONTROLLER CONTROLLERS_EXPOSED:CONTROLLER");
    }
}
