//! Rules for an authorizer or a principal builder that is not Kafka's own (`docs/guides/plug-ins.md`).

use diagnostics::Code;
use kafka_config::controller_config::keys;
use kafka_wire::client::BrokerSettings;

use crate::{ClusterFacts, Finding, FindingSubject, MigrationProcedure};

/// The settings of each known broker, followed by the controllers' own. Until a broker has been asked, only the
/// controllers' are known.
fn list_settings(ClusterFacts { brokers, controllers, .. }: &ClusterFacts) -> impl Iterator<Item = BrokerSettings> {
    brokers.known_settings().map(|(_, _, settings)| settings).chain([controllers.file.clone()])
}

fn class_subject(class: &str) -> FindingSubject {
    FindingSubject::Other(format!("class {class}"))
}

pub(super) fn unaccepted_classes(facts: &ClusterFacts) -> Vec<Finding> {
    let controllers = &facts.controllers;
    // The controllers' setting accepts all classes at once, and is written as soon as the operator accepts one. So it
    // ends the check only if no class was accepted by name; otherwise each class needs its own acceptance.
    if controllers.accepts_named_users && !facts.accepted.mentions(Code::NamedUsersOnly) {
        return Vec::new();
    }
    let remedy = format!(
        "list the users who need such changes, and to whom the class allows everything, in {}; then accept this finding, or write {}=true into a controller's own file",
        keys::ADMIN_USERS,
        keys::NAMED_USERS_ONLY
    );
    let authorizer_cause = "the controllers can't run this authorizer, so until the hand-over they create and delete topics, and change \
                         other metadata, only for named users; brokers in KRaft mode create no topic automatically for others, and change no ACL";
    let builder_cause = "the controllers can't run this principal builder, so until the last broker is restarted a client that asks them \
                      directly, as for a new topic, is refused unless its login is named, as Login:NAME";

    let mut found = Vec::new();
    for settings in list_settings(facts) {
        let mut report = |class: &str, cause: &str| {
            found.push(Finding::new(Code::NamedUsersOnly, class_subject(class), cause, &remedy).accepted_for([class]));
        };
        if let Some(class) = settings.custom_authorizer() {
            report(class, authorizer_cause);
        }
        if controllers.procedure == MigrationProcedure::OneRestart {
            let relays = settings.listeners_for_controller().chain(controllers.relays.keys().cloned());
            for class in relays.filter_map(|name| settings.custom_builder_at(&name)) {
                report(class, builder_cause);
            }
        }
    }
    found
}

/// With a custom authorizer or principal builder, the controllers' file must name the brokers' users. Without them the
/// test at the end of the takeover would fail, but only after the controller role was claimed.
pub(super) fn missing_broker_users(facts: &ClusterFacts) -> Vec<Finding> {
    if facts.controllers.names_broker_users || facts.controllers.procedure != MigrationProcedure::OneRestart {
        return Vec::new();
    }
    let finding = |settings: BrokerSettings| {
        let builder = settings.listeners_for_controller().find_map(|name| settings.custom_builder_at(&name));
        let kind = if builder.is_some() { "Login" } else { "User" };
        let remedy = format!(
            "list the principals that the brokers use with each other in {}, as {kind}:NAME;{kind}:OTHER. If they don't log in, that is \
             {kind}:ANONYMOUS, and every client that reaches the controllers' relays without a login can then act as a broker",
            keys::BROKER_USERS
        );
        let cause = "the controllers can't run this class to find out which users are brokers, so they would refuse the brokers' requests";
        Some(Finding::new(
            Code::BrokerUsersMissing,
            class_subject(settings.custom_authorizer().or(builder)?),
            cause,
            remedy,
        ))
    };
    list_settings(facts).filter_map(finding).collect()
}

#[cfg(test)]
mod tests {
    use kafka_config::SecurityProtocol;
    use kafka_config::kraft_mode::STANDARD_AUTHORIZER;
    use kafka_wire::client::keys::{AUTHORIZER, PRINCIPAL_BUILDER};
    use metadata_core::id::NodeId;

    use super::*;
    use crate::{CheckOccasion, check};

    #[test]
    fn a_custom_class_needs_the_operators_word_and_the_brokers_users() {
        use MigrationProcedure::{MigrationMode, OneRestart};
        let kafkas = (AUTHORIZER, STANDARD_AUTHORIZER);
        let for_clients = ("listener.name.out.principal.builder.class", "a.B");
        for (settings, procedure, expected) in [
            (&[kafkas][..], OneRestart, [false, false]),
            (&[(AUTHORIZER, "a.B")], OneRestart, [true, true]),
            (&[(AUTHORIZER, "a.B")], MigrationMode, [true, false]),
            (&[(PRINCIPAL_BUILDER, "a.B")], OneRestart, [false, false]),
            (&[kafkas, (PRINCIPAL_BUILDER, "a.B")], OneRestart, [true, true]),
            (&[kafkas, (PRINCIPAL_BUILDER, "a.B")], MigrationMode, [false, false]),
            (&[kafkas, for_clients], OneRestart, [true, false]),
        ] {
            let mut of_broker = ClusterFacts::default();
            let mut of_file = ClusterFacts::default();
            of_broker.brokers.settings.insert(NodeId(1), BrokerSettings::of(settings.iter().copied()));
            of_file.controllers.file = BrokerSettings::of(settings.iter().copied());
            for mut facts in [of_broker, of_file] {
                facts.controllers.procedure = procedure;
                facts.controllers.relays.insert("OUT".into(), SecurityProtocol::PLAINTEXT);
                let find = |facts: &ClusterFacts| {
                    let found = check(CheckOccasion::Takeover, facts);
                    [Code::NamedUsersOnly, Code::BrokerUsersMissing]
                        .map(|code| found.iter().any(|finding| finding.code == code))
                };
                assert_eq!(find(&facts), expected, "{settings:?}, {procedure:?}");
                facts.controllers.accepts_named_users = true;
                facts.controllers.names_broker_users = true;
                assert_eq!(find(&facts), [false, false]);
            }
        }
    }
}
