//! Whether the controllers would check Kerberos tickets as a broker does: at each listener where they stand in for
//! a broker, and at their own listener.

use kafka_wire::client::keys::{ENABLED_MECHANISMS, INTER_BROKER_MECHANISM, KERBEROS_RULES, KERBEROS_SERVICE};
use kafka_wire::client::{BrokerSettings, key_at};
use kafka_wire::kerberos::GSSAPI;

use super::SettingFault;
use crate::ControllerFacts;

const CONTROLLERS_FILE: &str = "the controllers' configuration file";

/// The cause and the remedy for the first difference in the Kerberos settings, if there is one.
pub(super) fn find_mismatch(broker: &BrokerSettings, controllers: &ControllerFacts) -> Option<SettingFault> {
    let mut with_sasl = controllers.relays.keys().filter(|listener| has_sasl(broker, listener));
    with_sasl
        .find_map(|listener| find_listener_mismatch(listener, broker, controllers))
        .or_else(|| find_own_listener_mismatch(broker, controllers))
}

fn has_sasl(broker: &BrokerSettings, listener: &str) -> bool {
    broker.protocol_of(listener).is_some_and(|protocol| protocol.sasl)
}

fn has_kerberos(broker: &BrokerSettings, listener: &str) -> bool {
    let mechanisms =
        broker.get_for_listener(listener, ENABLED_MECHANISMS).or(broker.get(INTER_BROKER_MECHANISM)).unwrap_or(GSSAPI);
    mechanisms.split(',').any(|mechanism| mechanism.trim() == GSSAPI)
}

fn find_listener_mismatch(
    listener: &str,
    broker: &BrokerSettings,
    controllers: &ControllerFacts,
) -> Option<SettingFault> {
    let jaas_key = key_at(listener, "gssapi.sasl.jaas.config");
    let our_service = controllers.kerberos.get(listener).map(|service| service.name());
    if !has_kerberos(broker, listener) {
        if our_service.is_some() {
            let cause = format!("listener {listener} does not accept Kerberos, but the controllers would");
            return Some((cause, format!("remove {jaas_key} from {CONTROLLERS_FILE}")));
        }
        return None;
    }

    let Some(our_service) = our_service else {
        let cause = format!("listener {listener} accepts Kerberos (GSSAPI), but the controllers have no keytab for it");
        return Some((cause, format!("write {jaas_key} into {CONTROLLERS_FILE}, as in docs/guides/kerberos.md")));
    };

    if let Some(broker_service) = broker.get_for_listener(listener, KERBEROS_SERVICE)
        && broker_service != our_service
    {
        let cause = format!(
            "{KERBEROS_SERVICE} is {broker_service}, but the controllers' principal at {listener} begins with {our_service}"
        );
        return Some((cause, format!("give each controller the principal {broker_service}/HOST in {jaas_key}")));
    }
    find_rules_mismatch(broker, listener, controllers, listener)
}

/// The controllers' own listener, which Kafka's controllers inherit, must map principals to user names as the
/// inter-broker listener does. With the rule `DEFAULT`, for example, `kafka/HOST` of every host in the realm would be
/// the super user `kafka`.
fn find_own_listener_mismatch(broker: &BrokerSettings, controllers: &ControllerFacts) -> Option<SettingFault> {
    let inter_broker = broker.inter_broker_listener();
    let own_listener = &controllers.own_listener;
    let controllers_use_kerberos = controllers.kerberos.contains_key(own_listener);
    let brokers_use_kerberos = has_sasl(broker, &inter_broker) && has_kerberos(broker, &inter_broker);
    if !controllers_use_kerberos || !brokers_use_kerberos {
        return None;
    }
    find_rules_mismatch(broker, &inter_broker, controllers, own_listener)
}

/// Compares the principal-to-local rules of a listener of the broker with those of a listener of the controllers.
fn find_rules_mismatch(
    broker: &BrokerSettings,
    broker_listener: &str,
    controllers: &ControllerFacts,
    controller_listener: &str,
) -> Option<SettingFault> {
    let rules = |settings: &BrokerSettings, listener| {
        let rules = settings.get_for_listener(listener, KERBEROS_RULES).unwrap_or("DEFAULT");
        rules.split(',').map(str::trim).collect::<Vec<_>>().join(",")
    };
    let wanted = rules(broker, broker_listener);
    if wanted == rules(&controllers.file, controller_listener) {
        return None;
    }
    let cause = format!(
        "listener {broker_listener} has other rules for the names of Kerberos users than the controllers' {controller_listener}"
    );
    let remedy = format!(
        "write {}={} into {CONTROLLERS_FILE}",
        key_at(controller_listener, KERBEROS_RULES),
        wanted.replace('\\', "\\\\")
    );
    Some((cause, remedy))
}

#[cfg(test)]
mod tests {
    use kafka_wire::client::keys::{INTER_BROKER_LISTENER, PROTOCOL_MAP};
    use kafka_wire::kerberos::{KerberosService, KeytabLogin};

    use super::*;

    fn at(listener: &str, name: &str) -> (String, KerberosService) {
        let login = KeytabLogin { principal: format!("{name}/one"), keytab: "keytab".into(), krb5_conf: None };
        (listener.to_owned(), KerberosService { login, rules: String::new() })
    }

    #[test]
    fn controllers_accept_the_same_tickets_as_brokers_under_the_same_names() {
        for (settings, service, expected) in [
            (&[][..], Some("kafka"), None),
            (&[(KERBEROS_SERVICE, "kafka"), (KERBEROS_RULES, "DEFAULT")], Some("kafka"), None),
            (&[(ENABLED_MECHANISMS, "GSSAPI"), ("listener.name.in.sasl.enabled.mechanisms", "PLAIN")], None, None),
            (&[(ENABLED_MECHANISMS, "PLAIN, GSSAPI")], None, Some("write listener.name.in.gssapi.sasl.jaas.config")),
            (&[(ENABLED_MECHANISMS, "PLAIN")], Some("kafka"), Some("remove listener.name.in.gssapi")),
            (&[(KERBEROS_SERVICE, "kafka")], Some("controller"), Some("kafka/HOST")),
            (&[(KERBEROS_RULES, r"RULE:[1:$1](a\.b), DEFAULT")], Some("kafka"), Some(r"=RULE:[1:$1](a\\.b),DEFAULT")),
        ] {
            let kerberos = service.iter().map(|name| at("IN", name)).collect();
            let controllers = ControllerFacts { kerberos, ..ControllerFacts::default() };
            match (find_listener_mismatch("IN", &BrokerSettings::of(settings.iter().copied()), &controllers), expected)
            {
                (None, None) => {}
                (Some((_, remedy)), Some(part)) => assert!(remedy.contains(part), "{remedy}"),
                (found, _) => panic!("{settings:?}: {found:?}"),
            }
        }
    }

    #[test]
    fn the_controllers_own_listener_names_users_as_the_brokers_do() {
        const RULE: &str = "RULE:[2:$1/$2](kafka/prod-.*)s/.*/kafka/";
        let of_in = key_at("IN", KERBEROS_RULES);
        let of_own = key_at("OWN", KERBEROS_RULES);
        for (map, with_keytab, written, is_refused) in [
            ("IN:SASL_SSL", "OWN", &of_in[..], true),
            ("IN:SASL_SSL", "OWN", &of_own, false),
            ("IN:SASL_SSL", "OWN", KERBEROS_RULES, false),
            ("IN:SASL_SSL", "OTHER", &of_in, false),
            ("IN:SSL", "OWN", &of_in, false),
        ] {
            let broker =
                BrokerSettings::of([(INTER_BROKER_LISTENER, "IN"), (PROTOCOL_MAP, map), (KERBEROS_RULES, RULE)]);
            let controllers = ControllerFacts {
                own_listener: "OWN".to_owned(),
                kerberos: [at(with_keytab, "kafka")].into(),
                file: BrokerSettings::of([(written, RULE)]),
                ..ControllerFacts::default()
            };
            let remedy = find_mismatch(&broker, &controllers).map(|(_, remedy)| remedy);
            let expected = is_refused.then(|| format!("write {of_own}={RULE} into {CONTROLLERS_FILE}"));
            assert_eq!(remedy, expected, "{map}, {with_keytab}, {written}");
        }
    }
}
