//! Whether the controllers would check Kerberos tickets as a broker does, at each listener where they pass for one.

use super::{
    BrokerSettings, ControllerSettings, DEFAULT_BUILDER, GSSAPI, KERBEROS_RULES, KERBEROS_SERVICE, MECHANISM,
    MECHANISMS, PRINCIPAL_BUILDER,
};

/// Cause and remedy of the first difference.
pub(super) fn differs(broker: &BrokerSettings, controllers: &ControllerSettings) -> Option<(String, String)> {
    let mut with_sasl = controllers.listeners.keys().filter(|it| broker.protocol_of(it).is_some_and(|it| it.sasl));
    with_sasl.find_map(|listener| differs_at(listener, broker, controllers))
}

fn differs_at(listener: &str, broker: &BrokerSettings, controllers: &ControllerSettings) -> Option<(String, String)> {
    const FILE: &str = "the controllers' configuration file";
    let prefix = format!("listener.name.{}", listener.to_lowercase());
    let module = format!("{prefix}.gssapi.sasl.jaas.config");
    let mechanisms = broker.at(listener, MECHANISMS).or(broker.get(MECHANISM)).unwrap_or(GSSAPI);
    let rules = |settings: &BrokerSettings| {
        settings
            .at(listener, KERBEROS_RULES)
            .unwrap_or("DEFAULT")
            .split(',')
            .map(str::trim)
            .collect::<Vec<_>>()
            .join(",")
    };
    Some(match (mechanisms.split(',').any(|it| it.trim() == GSSAPI), controllers.kerberos.get(listener)) {
        (false, Some(_)) => (
            format!("listener {listener} does not accept Kerberos, but the controllers would"),
            format!("remove {module} from {FILE}"),
        ),
        (true, _) if let Some(class) = broker.get(PRINCIPAL_BUILDER).filter(|class| *class != DEFAULT_BUILDER) => (
            format!("{PRINCIPAL_BUILDER} is {class}, so a controller can't name the users of tickets in the same way"),
            "use migration mode: see docs/migration-mode.md".to_owned(),
        ),
        (true, None) => (
            format!("listener {listener} accepts Kerberos (GSSAPI), but the controllers have no keytab for it"),
            format!("write {module} into {FILE}, as in docs/kerberos.md"),
        ),
        (true, Some(ours)) if let Some(theirs) = broker.at(listener, KERBEROS_SERVICE).filter(|it| it != ours) => (
            format!("{KERBEROS_SERVICE} is {theirs}, but the controllers' principal at {listener} begins with {ours}"),
            format!("give each controller the principal {theirs}/HOST in {module}"),
        ),
        (true, Some(_)) if rules(broker) != rules(&controllers.file) => (
            format!("listener {listener} has other rules for the names of Kerberos users than the controllers"),
            format!("write {prefix}.{KERBEROS_RULES}={} into {FILE}", rules(broker).replace('\\', "\\\\")),
        ),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn controllers_accept_the_same_tickets_as_brokers_under_the_same_names() {
        for (settings, service, expected) in [
            (&[][..], Some("kafka"), None),
            (&[(KERBEROS_SERVICE, "kafka"), (KERBEROS_RULES, "DEFAULT")], Some("kafka"), None),
            (&[(MECHANISMS, "GSSAPI"), ("listener.name.in.sasl.enabled.mechanisms", "PLAIN")], None, None),
            (&[(MECHANISMS, "PLAIN, GSSAPI")], None, Some("write listener.name.in.gssapi.sasl.jaas.config")),
            (&[(MECHANISMS, "PLAIN")], Some("kafka"), Some("remove listener.name.in.gssapi")),
            (&[(KERBEROS_SERVICE, "kafka")], Some("controller"), Some("kafka/HOST")),
            (&[(KERBEROS_RULES, r"RULE:[1:$1](a\.b), DEFAULT")], Some("kafka"), Some(r"=RULE:[1:$1](a\\.b),DEFAULT")),
            (&[(PRINCIPAL_BUILDER, "a.Own")], Some("kafka"), Some("migration mode")),
        ] {
            let kerberos = service.iter().map(|it| ("IN".to_owned(), (*it).to_owned())).collect();
            let controllers = ControllerSettings { kerberos, ..ControllerSettings::default() };
            match (differs_at("IN", &BrokerSettings::of(settings.iter().copied()), &controllers), expected) {
                (None, None) => {}
                (Some((_, remedy)), Some(part)) => assert!(remedy.contains(part), "{remedy}"),
                (found, _) => panic!("{settings:?}: {found:?}"),
            }
        }
    }
}
