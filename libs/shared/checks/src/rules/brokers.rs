//! Rules for what brokers have registered, and for whether they answer.

use diagnostics::Code;
use kafka_config::controller_config::keys;
use kafka_config::kraft_mode::PROTOCOL_MAP;
use kafka_config::{BrokerConfig, SecurityProtocol};
use kafka_wire::client::BrokerSettings;
use metadata_core::id::NodeId;
use metadata_core::shell_command;

use super::broker_settings::other_protocol_at;
use crate::{ClusterFacts, Finding, FindingSubject, MigrationProcedure};

/// Finds listeners that a broker has registered with another security protocol than their relay would use.
///
/// If neither the controllers nor any broker's settings say which listener is the inter-broker one, this checks the
/// listeners that the controllers' file names, and a broker's listener if it has only one.
pub(super) fn registered_protocol_mismatches(ClusterFacts { controllers, brokers, .. }: &ClusterFacts) -> Vec<Finding> {
    if controllers.procedure != MigrationProcedure::OneRestart {
        return Vec::new();
    }
    let is_relayed = |name: &String, is_only_listener: bool| {
        if !controllers.relays.is_empty() {
            return controllers.relays.contains_key(name);
        }
        if let Some(inter_broker) = &controllers.inter_broker_listener {
            return inter_broker == name;
        }
        brokers.settings.is_empty() && (is_only_listener || controllers.file.protocol_of(name).is_some())
    };

    let mut found = Vec::new();
    for (id, listeners) in &brokers.listeners {
        for (name, theirs) in listeners {
            if is_relayed(name, listeners.len() == 1)
                && let Some((cause, remedy)) = other_protocol_at(name, controllers.protocol_at(name), *theirs)
            {
                found.push(Finding::new(Code::ListenerMismatch, *id, cause, remedy));
            }
        }
    }
    found
}

pub(super) fn unknown_settings(ClusterFacts { brokers, controllers, machines, .. }: &ClusterFacts) -> Vec<Finding> {
    let remedy =
        "allow their user DescribeConfigs on the cluster with kafka-acls.sh, or name it in the brokers' super.users";
    let mut found = Vec::new();
    for (id, message) in &brokers.denied {
        found.push(Finding::new(Code::DescribeDenied, *id, format!("it refuses DescribeConfigs: {message}"), remedy));
    }

    // If the machines were read, the query used the controllers' real login, so a failure counts even if the broker's
    // file is known. It is less serious if some brokers did answer, because the others may only be slow, or unreachable
    // from the operator's machine.
    let was_login_tried = !machines.is_empty() && controllers.missing_files.is_empty();
    let are_all_silent = brokers.query_failures.len() == brokers.running.len();
    let code_after_login = if are_all_silent { Code::BrokersSilent } else { Code::BrokerNotAsked };
    for (id, why) in &brokers.query_failures {
        if was_login_tried {
            let cause = format!("it can't be queried with the controllers' client settings ({why})");
            let remedy = "check zk2kraft.client.* in secrets/controllers.properties and zk2kraft.toml, and that this machine reaches the brokers";
            found.push(Finding::new(code_after_login, *id, cause, remedy));
        } else if brokers.file_of(*id).is_none() {
            let cause = format!("its settings are unknown, so they can't be compared with the controllers' ({why})");
            let remedy = format!(
                "if it wants a login, run `zk2kraft init` first. Otherwise see whether it hangs, and check the firewalls, and {} and {}* in the controllers' file",
                keys::INTER_BROKER_LISTENER,
                keys::CLIENT_PREFIX
            );
            found.push(Finding::new(Code::BrokerNotAsked, *id, cause, remedy));
        }
    }
    found
}

pub(super) fn unreachable_listeners(facts: &ClusterFacts) -> Vec<Finding> {
    let remedy =
        "the controllers must reach each broker at its inter.broker.listener.name: check host names and firewalls";
    let finding = |(id, address, why): &(NodeId, String, String)| {
        let listener = FindingSubject::of_broker(*id, format!("broker {id} ({address})"));
        Finding::new(Code::ListenerUnreachable, listener, format!("can't be reached from here ({why})"), remedy)
    };
    facts.brokers.unreachable.iter().map(finding).collect()
}

/// Finds brokers that will use another name for the controllers' listener than the controllers do. With `kraft.version`
/// 1 a broker looks up the leader's address by that name, and exits if the leader has no such listener.
pub(super) fn listener_name_mismatches(ClusterFacts { controllers, brokers, .. }: &ClusterFacts) -> Vec<Finding> {
    let finding = |(subject, _, settings): (FindingSubject, _, BrokerSettings)| {
        let theirs = BrokerConfig::controllers_listener_beside(settings.listeners().map(|(name, _)| name));
        let ours = &controllers.own_listener;
        if theirs.eq_ignore_ascii_case(ours) {
            return None;
        }
        let cause = format!(
            "it will call the controllers' listener {theirs}, and they call it {ours}, so it would not start once kraft.version is raised"
        );
        let remedy = format!(
            "rename the listener to {theirs} in the controllers' file, beginning with {}",
            keys::LISTENER_NAMES
        );
        Some(Finding::new(Code::ControllerListenerName, subject, cause, remedy))
    };
    brokers.known_settings().filter_map(finding).collect()
}

/// Finds a dynamic `listener.security.protocol.map` that lacks the controllers' listener. The dynamic map replaces the
/// one in the file, so in KRaft mode Kafka would apply none of the broker's dynamic configs.
pub(super) fn incomplete_dynamic_maps(ClusterFacts { controllers, brokers, .. }: &ClusterFacts) -> Vec<Finding> {
    let finding = |(id, map): (&NodeId, &String)| {
        let listener = match brokers.file_of(*id) {
            Some(file) => file.controllers_listener(),
            None => BrokerConfig::controllers_listener_beside(
                brokers.listeners.get(id).into_iter().flat_map(|listeners| listeners.keys().map(String::as_str)),
            ),
        };
        let is_lacking = matches!(SecurityProtocol::in_map(Some(map), listener), Ok(None));
        if !is_lacking {
            return None;
        }
        let command = shell_command!(
            "kafka-configs.sh --bootstrap-server HOST:PORT --entity-type brokers --entity-name {} --alter --add-config {}",
            id.0,
            format!("{PROTOCOL_MAP}=[{map},{listener}:{}]", controllers.protocol_at(&controllers.own_listener))
        );
        let cause = format!(
            "it would ignore its dynamic configs in KRaft mode, because its dynamic {PROTOCOL_MAP} lacks {listener}"
        );
        Some(Finding::new(Code::DynamicProtocolMap, *id, cause, command.to_string()))
    };
    brokers.dynamic_protocol_maps.iter().filter_map(finding).collect()
}

#[cfg(test)]
mod tests {
    use kafka_wire::client::SettingsDenied;
    use kafka_wire::error::ChannelError;

    use super::*;

    #[test]
    fn a_broker_that_is_silent_or_refuses_is_named_unless_its_file_stands_in() {
        let mut facts = ClusterFacts::default();
        let answers = [
            Ok(Ok(BrokerSettings::default())),
            Ok(Err(SettingsDenied::new("refused"))),
            Err(ChannelError::transient("silent")),
            Err(ChannelError::transient("silent")),
        ];
        for (id, answer) in (1..).zip(answers) {
            facts.brokers.add_answer(NodeId(id), answer);
        }
        facts
            .brokers
            .files
            .push(crate::BrokerFile { name: "file".into(), config: BrokerConfig::parse("broker.id=4").unwrap() });
        let found: Vec<_> =
            unknown_settings(&facts).into_iter().map(|finding| (finding.code, finding.subject)).collect();
        assert_eq!(found, [(Code::DescribeDenied, NodeId(2).into()), (Code::BrokerNotAsked, NodeId(3).into())]);
    }

    #[test]
    fn brokers_and_controllers_must_have_one_name_for_the_controllers_listener() {
        for (listeners, own, is_refused) in [
            ("IN://:1", "CONTROLLER", false),
            ("IN://:1", "CTRL", true),
            ("CONTROLLER://:1", "CONTROLLER", true),
            ("CONTROLLER://:1", "KRAFT_CONTROLLER", false),
        ] {
            let mut facts = ClusterFacts::default();
            facts.controllers.own_listener = own.into();
            facts.brokers.settings.insert(NodeId(1), BrokerSettings::of([("listeners", listeners)]));
            assert_eq!(listener_name_mismatches(&facts).len(), usize::from(is_refused), "{listeners}, {own}");
        }
    }

    #[test]
    fn a_dynamic_map_must_have_the_controllers_listener() {
        for (own, map, expected) in [
            ("IN", "IN:SSL, CONTROLLER:SASL_SSL", None),
            ("IN", "IN:SSL", Some("=[IN:SSL,CONTROLLER:SASL_SSL]'")),
            ("CONTROLLER", "CONTROLLER:SSL", Some("=[CONTROLLER:SSL,KRAFT_CONTROLLER:SASL_SSL]'")),
        ] {
            let mut facts = ClusterFacts::default();
            facts.controllers.file = BrokerSettings::of([(PROTOCOL_MAP, "CONTROLLER:SASL_SSL")]);
            facts.brokers.listeners.insert(NodeId(1), [(own.to_owned(), SecurityProtocol::PLAINTEXT)].into());
            facts.brokers.dynamic_protocol_maps.insert(NodeId(1), map.to_owned());
            let remedy = incomplete_dynamic_maps(&facts).pop().map(|finding| finding.remedy);
            assert_eq!(remedy.is_some(), expected.is_some(), "{map}");
            assert!(remedy.iter().zip(expected).all(|(remedy, end)| remedy.ends_with(end)), "{remedy:?}");
        }
    }

    #[test]
    fn a_login_that_no_broker_accepts_is_a_blocker_whether_or_not_their_files_are_known() {
        for are_files_known in [true, false] {
            let mut facts =
                ClusterFacts { machines: vec![crate::MachineFacts::new("a", None)], ..ClusterFacts::default() };
            facts.brokers.running = [1, 2].map(NodeId).into();
            for (id, expected) in [(1, Code::BrokerNotAsked), (2, Code::BrokersSilent)] {
                let config = kafka_config::BrokerConfig::parse(&format!("broker.id={id}")).unwrap();
                facts.brokers.files.extend(are_files_known.then(|| crate::BrokerFile { name: "file".into(), config }));
                facts.brokers.add_answer(NodeId(id), Err(ChannelError::transient("wrong password")));
                let found = unknown_settings(&facts);
                assert!(
                    found.iter().any(|finding| finding.code == expected && finding.cause.contains("wrong password")),
                    "{found:?}"
                );
            }
        }
    }
}
