//! Rules for the controllers' own file.

use std::collections::BTreeSet;
use std::net::IpAddr;

use diagnostics::{Code, Severity};
use kafka_common::KafkaPrincipal;
use kafka_config::SecurityProtocol;
use kafka_config::controller_config::keys;
use kafka_wire::client::keys::{INTER_BROKER_MECHANISM, VERIFY_HOST};
use kafka_wire::client::{BrokerSettings, OAUTHBEARER, is_loopback, key_at};
use metadata_core::id::NodeId;

use super::forwarding::do_all_keep_agent;
use crate::{ClusterFacts, ControllerFacts, Finding, FindingSubject, MigrationProcedure};

pub(super) fn taken_ids(facts: &ClusterFacts) -> Vec<Finding> {
    let alive = facts.zookeeper.alive.iter().filter_map(|name| name.parse().ok().map(NodeId));
    let with_replicas = facts.image.iter().flat_map(|image| image.topics().tally().brokers());
    let brokers = alive.chain(facts.zookeeper.registrations.keys().copied()).chain(with_replicas);
    let taken = brokers.filter(|id| facts.controllers.ids.contains(id));
    let cause = "its id is also the node.id of a controller";
    taken.map(|id| Finding::new(Code::NodeIdTaken, id, cause, "choose a node.id that no broker has")).collect()
}

pub(super) fn unserved_brokers(facts: &ClusterFacts) -> Vec<Finding> {
    if facts.controllers.procedure != (MigrationProcedure::Unserved { is_accepted: false }) {
        return Vec::new();
    }
    let cause = "alive, and would be left without a controller, because none serves it";
    let remedy = "set listeners in the controller's file; or, if no client needs the brokers, as in a rehearsal, use --unserved-brokers";
    let subject = |name: &String| match name.parse() {
        Ok(id) => FindingSubject::from(NodeId(id)),
        Err(_) => FindingSubject::Other(format!("broker {name}")),
    };
    facts.zookeeper.alive.iter().map(|name| Finding::new(Code::BrokersUnserved, subject(name), cause, remedy)).collect()
}

/// Finds a controller listener with SASL but without TLS. Its users are super users, and PLAIN sends their passwords in
/// clear text, as OAUTHBEARER does with tokens. SCRAM and Kerberos send nothing that can be replayed. Nothing is
/// reported if the brokers already send such credentials to each other in clear text.
pub(super) fn password_in_clear(facts: &ClusterFacts) -> Vec<Finding> {
    let controllers = &facts.controllers;
    let own_listener = &facts.controllers.own_listener;
    let is_in_clear =
        |protocol: Option<SecurityProtocol>| protocol.is_some_and(|protocol| protocol.sasl && !protocol.tls);
    if !is_in_clear(controllers.file.protocol_of(own_listener)) || controllers.kerberos.contains_key(own_listener) {
        return Vec::new();
    }

    let sends_password = |broker: &BrokerSettings| {
        is_in_clear(broker.protocol_of(&broker.inter_broker_listener()))
            && matches!(broker.get(INTER_BROKER_MECHANISM), Some("PLAIN" | OAUTHBEARER))
    };
    if facts.brokers.known_settings().any(|(_, _, settings)| sends_password(&settings)) {
        return Vec::new();
    }
    let cause =
        "brokers and controllers would send the passwords of super users to it in clear text, also after the migration";
    let remedy = "give it TLS. `zk2kraft init` does so in a new zk2kraft.toml, and `compose` if the brokers have TLS between them";
    vec![
        Finding::new(Code::PasswordInClear, listener_subject(own_listener), cause, remedy).accepted_for([own_listener]),
    ]
}

pub(super) fn has_login(controllers: &ControllerFacts, listener: &str) -> bool {
    controllers.protocol_at(listener).sasl || controllers.file.has_mtls_at(listener)
}

pub(super) fn listener_subject(name: &str) -> FindingSubject {
    FindingSubject::Other(format!("listener {name}"))
}

/// Finds a controller listener that is less secure than the inter-broker listener, unless the controllers' file
/// explicitly asks for that.
pub(super) fn open_listener(facts: &ClusterFacts) -> Vec<Finding> {
    let controllers = &facts.controllers;
    let own_listener = &facts.controllers.own_listener;
    if controllers.procedure != MigrationProcedure::OneRestart {
        return Vec::new();
    }

    let first_broker = facts.brokers.known_settings().next().map(|(_, _, settings)| settings.inter_broker_listener());
    let Some(inter_broker) = controllers.inter_broker_listener.clone().or(first_broker) else {
        return Vec::new();
    };

    let is_open = match controllers.file.protocol_of(own_listener) {
        None => has_login(controllers, &inter_broker) || controllers.protocol_at(&inter_broker).tls,
        Some(chosen) if chosen.tls && !chosen.sasl => {
            has_login(controllers, &inter_broker)
                && controllers.file.get_for_listener(own_listener, "ssl.client.auth").is_none()
        }
        Some(_) => false,
    };
    if !is_open {
        return Vec::new();
    }

    let cause = format!(
        "{inter_broker}, the listener between brokers, is protected, but any client could use this one without a login"
    );
    let remedy = format!(
        "give it SASL in listener.security.protocol.map, as in docs/tutorial.md, or SSL and ssl.client.auth=required; or, if only \
         brokers and controllers can reach that port, write {own_listener}:PLAINTEXT there, and add {own_listener} to {}",
        keys::FIREWALLED_LISTENERS
    );
    vec![Finding::new(Code::ControllerListenerOpen, listener_subject(own_listener), cause, remedy)]
}

/// Finds a Raft port without TLS although the controllers' listener requires a login. That login protects nothing while
/// any client can pose as a controller.
pub(super) fn open_quorum(ClusterFacts { controllers, .. }: &ClusterFacts) -> Vec<Finding> {
    if !has_login(controllers, &controllers.own_listener) {
        return Vec::new();
    }

    let cause = "brokers must log in at the controllers, but any client that reaches this port could read the log, and pose as a controller";
    let remedy = format!(
        "set {} and {}; or, if only the controllers can reach that port, set {}=PLAINTEXT",
        keys::PEER_KEYSTORE,
        keys::PEER_TRUSTSTORE,
        keys::PEER_PROTOCOL
    );
    let open = controllers.unprotected_peer_addresses.iter().filter(|address| !is_loopback(address));
    open.map(|address| Finding::new(Code::QuorumOpen, FindingSubject::Other(address.clone()), cause, &remedy)).collect()
}

/// The names of the relays for which `is_selected` holds with the settings of at least one broker.
fn relays_where(
    facts: &ClusterFacts,
    is_selected: impl Fn(&BrokerSettings, &str) -> bool,
) -> impl Iterator<Item = &String> {
    facts
        .controllers
        .relays
        .keys()
        .filter(move |name| facts.brokers.known_settings().any(|(_, _, broker)| is_selected(&broker, name)))
}

/// Whether other machines may reach a relay, because it is not bound only to loopback addresses. A host that can't be
/// resolved here counts as reachable, because other machines may be able to resolve it.
pub(super) fn is_reachable(controllers: &ControllerFacts, relay: &str) -> bool {
    let is_local = |addresses: &Vec<IpAddr>| !addresses.is_empty() && addresses.iter().all(IpAddr::is_loopback);
    controllers.relay_hosts.get(relay).is_none_or(|hosts| !hosts.values().all(is_local))
}

/// Whether the relay `one` listens at an address of the relay `other`, or at all addresses.
fn share_address(controllers: &ControllerFacts, one: &str, other: &str) -> bool {
    let hosts = |relay| controllers.relay_hosts.get(relay).into_iter().flatten();
    let binds_all = |relay| hosts(relay).flat_map(|(_, addresses)| addresses).any(IpAddr::is_unspecified);
    let is_host_of_other = |host: &String, addresses: &[IpAddr]| {
        hosts(other).any(|(name, theirs)| name == host || theirs.iter().any(|address| addresses.contains(address)))
    };
    binds_all(one) || hosts(one).any(|(host, addresses)| is_host_of_other(host, addresses))
}

/// Finds relays that would expose a listener to the network, although the brokers bind it to the loopback interface. A
/// relay accepts the same logins as the brokers' listener, but has its own address.
pub(super) fn exposed_relays(facts: &ClusterFacts) -> Vec<Finding> {
    let finding = |name: &String| {
        let cause =
            format!("brokers open {name} only to their own machine, but the controllers would open it to the network");
        let remedy = format!(
            "remove {} from the controllers' file, or {name} from brokers.listeners in zk2kraft.toml",
            keys::relay(name)
        );
        Finding::new(Code::RelayExposed, listener_subject(name), cause, remedy)
    };
    let is_exposed =
        |broker: &BrokerSettings, name: &str| broker.is_on_loopback(name) && is_reachable(&facts.controllers, name);
    relays_where(facts, is_exposed).map(finding).collect()
}

/// Finds relays that would undo a separation of networks. If brokers bind a listener without a login to a separate
/// address, they rely on the network to keep the clients of their other listeners away from it. That fails if the
/// controllers serve both at the same address.
pub(super) fn joined_networks(facts: &ClusterFacts) -> Vec<Finding> {
    let controllers = &facts.controllers;
    let is_joined = |broker: &BrokerSettings, name: &str| {
        let Some(host) = broker.bound_host(name) else { return false };
        if broker.has_login_at(name) {
            return false;
        }
        let mut separate_relays = controllers
            .relays
            .keys()
            .filter(|other| broker.has_login_at(other) && broker.bound_host(other) != Some(host));
        is_reachable(controllers, name) && separate_relays.any(|other| share_address(controllers, name, other))
    };
    let finding = |name: &String| {
        let cause = format!(
            "{name} has no login, and brokers bind it to another address than their listeners with one, but the controllers would serve \
             them at the same address"
        );
        let remedy = format!(
            "name the controllers by their addresses in the network of {name}, and give {}NAME of the other listeners their own; or, if \
             a firewall limits the controllers' ports without a login to the hosts that can reach {name} at the brokers, set {}={name}",
            keys::RELAY_PREFIX,
            keys::FIREWALLED_LISTENERS
        );
        Finding::new(Code::RelayExposed, listener_subject(name), cause, remedy)
    };
    relays_where(facts, is_joined).filter(|name| !controllers.firewalled.contains(*name)).map(finding).collect()
}

/// Finds relays that lack the address translation that the brokers have at that listener. A broker without the
/// forwarding agent directs its clients to the active controller's advertised address, which they may be unable to reach.
pub(super) fn untranslated_relays(facts: &ClusterFacts) -> Vec<Finding> {
    let severity = if do_all_keep_agent(facts) { Severity::Note } else { Severity::Warning };
    let finding = |name: &String| {
        let cause = "brokers advertise other addresses there than they use among themselves, but the controllers would not. Clients that \
                     can't reach them could not create or delete topics while a broker in ZooKeeper mode lacks the forwarding agent";
        let remedy = format!(
            "unless they can, give the controllers such addresses too: {name} under [controllers.addresses] in zk2kraft.toml, as in \
             docs/reference/cli/init.md"
        );
        Finding { severity, ..Finding::new(Code::RelayUntranslated, listener_subject(name), cause, remedy) }
    };
    let translated = relays_where(facts, |broker, name| broker.translated_address(name).is_some());
    translated.filter(|name| !facts.controllers.translated_relays.contains(*name)).map(finding).collect()
}

/// Finds a voter's host that is missing from the certificate of the controllers' listener. Our controllers don't
/// connect to each other at that listener, so the fault would only show after the hand-over.
pub(super) fn uncertified_host(ClusterFacts { controllers, .. }: &ClusterFacts) -> Vec<Finding> {
    let own_listener = &controllers.own_listener;
    let finding = |host| {
        let cause = format!(
            "its certificate does not name {host}, so Kafka's controllers would refuse each other, and elect no leader"
        );
        let remedy = format!(
            "use one with that name; or, if your brokers don't verify names either, set {}= in the controllers' file",
            key_at(own_listener, VERIFY_HOST)
        );
        Finding::new(Code::ControllerCertificate, listener_subject(own_listener), cause, remedy)
    };
    controllers.uncertified_host.iter().map(finding).collect()
}

/// Finds controllers without an authorizer in a cluster that has ACLs. They need one, because brokers don't authorize
/// the requests that they forward (KIP-801).
pub(super) fn missing_authorizer(facts: &ClusterFacts) -> Vec<Finding> {
    let Some(resource) = &facts.zookeeper.guarded_resource else { return Vec::new() };
    if facts.controllers.names_authorizer {
        return Vec::new();
    }
    let cause = "it has access control entries, and the controllers would not enforce them, because they lack authorizer.class.name";
    let remedy = "set authorizer.class.name and super.users in the controllers' file as the brokers have them; an empty \
                  authorizer.class.name= lets any client do anything";
    vec![Finding::new(Code::AuthorizerMissing, FindingSubject::Other(resource.clone()), cause, remedy)]
}

/// Checks that the principal with which Kafka's controllers connect to each other is a super user. ACLs can't replace
/// `super.users`, because Kafka's controllers read them only once there is a leader. Restarted brokers get the same
/// principal, unless the listener has another super user.
pub(super) fn missing_super_user(ClusterFacts { controllers, .. }: &ClusterFacts) -> Vec<Finding> {
    let own_listener = &controllers.own_listener;
    let (cause, remedy) = match (&controllers.principal, &controllers.super_users) {
        (Some(Err(reason)), _) => (reason.to_string(), "correct that in the controllers' file".to_owned()),
        (Some(Ok(principal)), Some(super_users)) if !super_users.contains(principal) => (
            format!(
                "Kafka's controllers are {principal} to each other there, and so may brokers be, but that is not among the super.users"
            ),
            advise_on_super_user(controllers, principal),
        ),
        _ => return Vec::new(),
    };
    vec![Finding::new(Code::ControllerNotSuperUser, listener_subject(own_listener), cause, remedy)]
}

/// The remedy if `principal`, which Kafka's controllers have among themselves, is not a super user.
fn advise_on_super_user(controllers: &ControllerFacts, principal: &KafkaPrincipal) -> String {
    if has_login(controllers, &controllers.own_listener) {
        return format!("add {principal} to super.users in the controllers' file");
    }
    // Adding the principal is not offered here, because every client at a relay without a login would become a super
    // user.
    if controllers.procedure == MigrationProcedure::OneRestart {
        return "have brokers and controllers log in there, as `zk2kraft init` arranges it".to_owned();
    }
    format!(
        "have brokers and controllers log in there, as in docs/tutorial.md; or, if no other machine can reach that port, \
         add {principal} to super.users in the controllers' file"
    )
}

/// Finds listeners at which clients without a login would become super users, because only the controllers have
/// `User:ANONYMOUS` in `super.users`. That list applies at their relays, and to the requests that brokers forward.
pub(super) fn anonymous_super_user(ClusterFacts { controllers, brokers, .. }: &ClusterFacts) -> Vec<Finding> {
    let anonymous = KafkaPrincipal::anonymous();
    let is_super_user_at_controllers = controllers.super_users.as_ref().is_some_and(|users| users.contains(&anonymous));
    if !is_super_user_at_controllers || controllers.is_anonymous_super_user_at_brokers {
        return Vec::new();
    }

    let relays = controllers
        .relays
        .iter()
        .filter(|(name, protocol)| !protocol.sasl && controllers.file.admits_anonymous_at(name));
    let mut open: BTreeSet<String> = relays.map(|(name, _)| name.clone()).collect();
    for (_, _, broker) in brokers.known_settings() {
        let names = broker.listeners().map(|(name, _)| name.to_uppercase());
        open.extend(names.filter(|name| broker.admits_anonymous_at(name)));
    }
    let cause = format!(
        "clients without a login would be super users there, because the controllers have {anonymous} among theirs, and nothing shows \
         that the brokers have"
    );
    let remedy = format!(
        "remove it from super.users in the controllers' file, and have brokers log in at the controllers, as `zk2kraft init` arranges it; \
         or, if the brokers have it, name a copy of a broker's file in {}",
        keys::BROKER_FILE
    );
    open.iter().map(|name| Finding::new(Code::AnonymousSuperUser, listener_subject(name), &cause, &remedy)).collect()
}

/// Reports keytabs that can't decrypt a ticket. Without this check a standby controller would see its first ticket at a
/// failover, when it is too late to fix the keytab.
pub(super) fn refused_keytabs(facts: &ClusterFacts) -> Vec<Finding> {
    let remedy = "enable AES for the principal (in Active Directory: msDS-SupportedEncryptionTypes), and export its keytab again";
    let finding = |(name, why): (&String, &String)| {
        Finding::new(
            Code::BrokerLogin,
            listener_subject(name),
            format!("the Kerberos tickets of its clients would be refused: {why}"),
            remedy,
        )
    };
    facts.controllers.refused_keytabs.iter().map(finding).collect()
}

pub(super) fn missing_files(facts: &ClusterFacts) -> Vec<Finding> {
    let finding = |(name, how): (&String, &String)| {
        Finding::new(Code::FileMissing, FindingSubject::File(name.clone()), "the controllers need it", how)
    };
    facts.controllers.missing_files.iter().map(finding).collect()
}

pub(super) fn unchecked_files(facts: &ClusterFacts) -> Vec<Finding> {
    let finding = |(name, why): (&String, &String)| {
        Finding::new(
            Code::NotChecked,
            FindingSubject::Other(name.clone()),
            format!("not tried: {why}"),
            "run this on a controller's machine",
        )
    };
    facts.controllers.unchecked.iter().map(finding).collect()
}

#[cfg(test)]
mod tests {
    use kafka_wire::error::ChannelError;

    use super::*;

    fn with_file(map: &str, more: &[(&str, &str)]) -> ClusterFacts {
        let file =
            BrokerSettings::of([("listener.security.protocol.map", map)].into_iter().chain(more.iter().copied()));
        let controllers =
            ControllerFacts { file, inter_broker_listener: Some("IN".into()), ..ControllerFacts::default() };
        ClusterFacts { controllers, ..ClusterFacts::default() }
    }

    #[test]
    fn beside_protected_brokers_the_controllers_listener_is_open_only_on_purpose() {
        let asking = |auth| [("listener.name.controller.ssl.client.auth", auth)];
        for (map, more, is_refused) in [
            ("IN:PLAINTEXT", &[][..], false),
            ("IN:SASL_PLAINTEXT", &[], true),
            ("IN:SSL", &[], true),
            ("IN:SSL,CONTROLLER:SSL", &[], false),
            ("IN:SASL_SSL,CONTROLLER:SSL", &[], true),
            ("IN:SASL_SSL,CONTROLLER:SSL", &asking("required"), false),
            ("IN:SASL_SSL,CONTROLLER:SSL", &asking("none"), false),
            ("IN:SASL_SSL,CONTROLLER:PLAINTEXT", &[], false),
        ] {
            assert_eq!(open_listener(&with_file(map, more)).len(), usize::from(is_refused), "{map}, {more:?}");
        }
    }

    #[test]
    fn a_password_goes_in_clear_text_only_if_the_brokers_send_theirs_so() {
        for (own_listener, between, mechanism, is_refused) in [
            ("SASL_PLAINTEXT", "SASL_PLAINTEXT", "SCRAM-SHA-512", true),
            ("SASL_PLAINTEXT", "SASL_SSL", "PLAIN", true),
            ("SASL_PLAINTEXT", "PLAINTEXT", "GSSAPI", true),
            ("SASL_PLAINTEXT", "SASL_PLAINTEXT", "PLAIN", false),
            ("SASL_SSL", "SASL_PLAINTEXT", "SCRAM-SHA-512", false),
            ("PLAINTEXT", "PLAINTEXT", "GSSAPI", false),
        ] {
            let mut facts = with_file(&format!("CONTROLLER:{own_listener}"), &[]);
            let settings =
                BrokerSettings::of([("security.inter.broker.protocol", between), (INTER_BROKER_MECHANISM, mechanism)]);
            facts.brokers.settings.insert(NodeId(1), settings);
            assert_eq!(
                password_in_clear(&facts).len(),
                usize::from(is_refused),
                "{own_listener}, {between}, {mechanism}"
            );
        }
    }

    #[test]
    fn a_quorum_without_tls_is_refused_if_brokers_log_in_and_other_machines_can_reach_it() {
        for (protocol, address, is_refused) in [
            ("SASL_PLAINTEXT", "one:1", true),
            ("SASL_SSL", "0.0.0.0:1", true),
            ("SASL_PLAINTEXT", "localhost:1", false),
            ("SASL_PLAINTEXT", "127.0.0.2:1", false),
            ("SASL_PLAINTEXT", "[::1]:1", false),
            ("PLAINTEXT", "one:1", false),
        ] {
            let mut facts = with_file(&format!("CONTROLLER:{protocol}"), &[]);
            facts.controllers.unprotected_peer_addresses.insert(address.to_owned());
            assert_eq!(open_quorum(&facts).len(), usize::from(is_refused), "{protocol}, {address}");
        }
    }

    #[test]
    fn a_relay_opens_no_door_unnoticed_that_the_network_closes_at_the_brokers() {
        use Code::{RelayExposed, RelayOpen};
        const APART: &str = "PLAINTEXT://10.0.0.9:1,SASL_SSL://:2";
        // The addresses of the two relays; an empty one can't be resolved.
        for (listeners, addresses, is_firewalled, expected) in [
            ("PLAINTEXT://:1,SSL://localhost:2", ["10.0.0.1"; 2], false, None),
            ("PLAINTEXT://127.0.0.1:1", ["10.0.0.1"; 2], false, Some(RelayExposed)),
            ("PLAINTEXT://127.0.0.1:1", ["10.0.0.1"; 2], true, Some(RelayExposed)),
            ("PLAINTEXT://127.0.0.1:1", ["10.0.0.1", "127.0.0.1"], false, Some(RelayExposed)),
            ("PLAINTEXT://127.0.0.1:1", [""; 2], false, Some(RelayExposed)),
            ("PLAINTEXT://127.0.0.1:1", ["127.0.0.1", "10.0.0.1"], false, None),
            ("PLAINTEXT://:1,SASL_SSL://:2", ["10.0.0.1"; 2], false, Some(RelayOpen)),
            ("PLAINTEXT://b:1,SASL_SSL://b:2", ["10.0.0.1"; 2], false, Some(RelayOpen)),
            (APART, ["10.0.0.1"; 2], false, Some(RelayExposed)),
            (APART, ["10.0.0.1", "192.0.2.1"], false, Some(RelayOpen)),
            (APART, ["10.0.0.1"; 2], true, None),
        ] {
            let mut facts = ClusterFacts::default();
            for (name, address) in ["PLAINTEXT", "SASL_SSL"].into_iter().zip(addresses) {
                facts.controllers.relays.insert(name.into(), name.parse().unwrap());
                facts
                    .controllers
                    .relay_hosts
                    .insert(name.into(), [(format!("host-of-{name}"), address.parse().into_iter().collect())].into());
            }
            facts.controllers.firewalled.extend(is_firewalled.then(|| "PLAINTEXT".to_owned()));
            facts.brokers.settings.insert(NodeId(1), BrokerSettings::of([("listeners", listeners)]));
            let found =
                [exposed_relays(&facts), joined_networks(&facts), crate::rules::wider_access::open_relays(&facts)]
                    .concat();
            assert_eq!(found.first().map(|finding| finding.code), expected, "{listeners}, {addresses:?}");
        }
    }

    #[test]
    fn relays_are_not_taken_for_safe_while_a_broker_was_not_asked() {
        let mut facts = ClusterFacts::default();
        facts.controllers.relays.insert("PLAINTEXT".into(), kafka_config::SecurityProtocol::PLAINTEXT);
        facts.brokers.add_answer(NodeId(1), Err(ChannelError::transient("no route")));
        for occasion in [crate::CheckOccasion::Takeover, crate::CheckOccasion::InCharge] {
            assert_eq!(
                crate::check_part(occasion, &[crate::FactSource::Settings], &facts)
                    .iter()
                    .map(|finding| finding.code)
                    .collect::<Vec<_>>(),
                [Code::BrokerNotAsked]
            );
        }
    }

    #[test]
    fn the_user_at_the_controllers_listener_must_exist_and_be_a_super_user() {
        let with = |name| Some(BTreeSet::from([KafkaPrincipal::user(name)]));
        for (principal, super_users, is_refused) in [
            (Ok(KafkaPrincipal::user("controller")), None, false),
            (Ok(KafkaPrincipal::user("controller")), with("controller"), false),
            (Ok(KafkaPrincipal::user("controller")), with("admin"), true),
            (Ok(KafkaPrincipal::anonymous()), with("admin"), true),
            (Ok(KafkaPrincipal::anonymous()), Some(BTreeSet::new()), true),
            (Err(diagnostics::MissingFact::new("no username")), None, true),
        ] {
            let controllers = ControllerFacts { principal: Some(principal), super_users, ..ControllerFacts::default() };
            let facts = ClusterFacts { controllers, ..ClusterFacts::default() };
            assert_eq!(missing_super_user(&facts).len(), usize::from(is_refused), "{:?}", facts.controllers);
        }
    }

    #[test]
    fn clients_without_a_login_are_super_users_only_if_they_are_at_the_brokers() {
        for (relay, auth, listeners, is_theirs, is_refused) in [
            ("PLAINTEXT", "none", "", false, true),
            ("PLAINTEXT", "none", "", true, false),
            ("SASL_PLAINTEXT", "none", "SASL_PLAINTEXT://:1", false, false),
            ("SASL_PLAINTEXT", "none", "SASL_PLAINTEXT://:1,PLAINTEXT://:2", false, true),
            ("SSL", "required", "", false, false),
            ("SSL", "requested", "", false, true),
        ] {
            let controllers = ControllerFacts {
                super_users: Some([KafkaPrincipal::anonymous()].into()),
                is_anonymous_super_user_at_brokers: is_theirs,
                relays: [(relay.into(), relay.parse().unwrap())].into(),
                file: BrokerSettings::of([("ssl.client.auth", auth)]),
                ..ControllerFacts::default()
            };
            let mut facts = ClusterFacts { controllers, ..ClusterFacts::default() };
            facts.brokers.settings.insert(NodeId(1), BrokerSettings::of([("listeners", listeners)]));
            for occasion in [
                crate::CheckOccasion::Launch,
                crate::CheckOccasion::Start,
                crate::CheckOccasion::Takeover,
                crate::CheckOccasion::InCharge,
            ] {
                let is_found =
                    crate::check(occasion, &facts).iter().any(|finding| finding.code == Code::AnonymousSuperUser);
                assert_eq!(is_found, is_refused, "{relay}, {auth}, {listeners}, {occasion:?}");
            }
        }
    }

    #[test]
    fn live_brokers_block_a_controller_that_has_their_id_or_would_not_serve_them() {
        for (id, procedure, taken, unserved) in [
            (3000, MigrationProcedure::MigrationMode, 0, 0),
            (3000, MigrationProcedure::Unserved { is_accepted: false }, 0, 3),
            (3000, MigrationProcedure::Unserved { is_accepted: true }, 0, 0),
            (2, MigrationProcedure::Unserved { is_accepted: true }, 1, 0),
        ] {
            let mut facts = ClusterFacts::default();
            facts.controllers.ids = [NodeId(id)].into();
            facts.controllers.procedure = procedure;
            facts.zookeeper.alive = ["1", "2", "odd"].map(str::to_owned).into();
            assert_eq!(
                (taken_ids(&facts).len(), unserved_brokers(&facts).len()),
                (taken, unserved),
                "{id}, {procedure:?}"
            );
        }
    }
}
