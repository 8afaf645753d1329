use kafka_wire::client::KNOWN_AUTHORIZERS;
use kafka_wire::client::keys::{ENABLED_MECHANISMS, INTER_BROKER_LISTENER};
use metadata_core::id::NodeId;

use super::*;

type Settings<'a> = &'a [(&'a str, &'a str)];
type Expected = &'static [(Code, &'static str)];

const SASL: SecurityProtocol = SecurityProtocol { tls: false, sasl: true };

fn controllers(listeners: &[(&str, SecurityProtocol)]) -> ControllerFacts {
    ControllerFacts {
        inter_broker_listener: Some("IN".to_owned()),
        relays: listeners.iter().map(|(name, protocol)| ((*name).to_owned(), *protocol)).collect(),
        ..ControllerFacts::default()
    }
}

/// In the order of the table.
fn objections(broker: &BrokerSettings, controllers: &ControllerFacts) -> Vec<Finding> {
    let mut facts = ClusterFacts { controllers: controllers.clone(), ..ClusterFacts::default() };
    facts.brokers.settings.insert(NodeId(1), broker.clone());
    unfit_settings(&facts)
}

#[test]
fn a_fault_is_shown_for_as_long_as_it_matters_in_the_brokers_mode() {
    use BrokerMode::{KRaft, Migration, ZooKeeper};
    use Code::{BrokerProtocol, ConnectionLimits, ZnodesOpen};
    let mut facts = ClusterFacts::default();
    facts
        .brokers
        .settings
        .insert(NodeId(1), BrokerSettings::of([(PROTOCOL_VERSION, "2.7"), (SET_ACL, "true"), (PER_IP, "10")]));
    for (own, other, expected) in [
        (ZooKeeper, KRaft, &[BrokerProtocol, ZnodesOpen, ConnectionLimits][..]),
        (Migration, KRaft, &[ZnodesOpen]),
        (KRaft, ZooKeeper, &[ConnectionLimits]),
        (KRaft, KRaft, &[]),
    ] {
        facts.brokers.modes = [(NodeId(1), own), (NodeId(2), other)].into();
        assert_eq!(
            unfit_settings(&facts).iter().map(|finding| finding.code).collect::<Vec<_>>(),
            expected,
            "{own:?}, {other:?}"
        );
    }
}

/// A broker with these settings, whose listener IN uses `protocol`.
fn broker(protocol: &str, settings: &[(&str, &str)]) -> BrokerSettings {
    let map = format!("in:{protocol},OUT:SSL");
    let all = [(INTER_BROKER_LISTENER, "in"), (PROTOCOL_MAP, map.as_str())];
    BrokerSettings::of(all.into_iter().chain(settings.iter().copied()))
}

#[test]
fn each_setting_that_stands_in_the_way_is_named_and_no_other() {
    let plain = controllers(&[("IN", SecurityProtocol::PLAINTEXT)]);
    let sasl = controllers(&[("IN", SASL)]);
    let clients_too =
        controllers(&[("IN", SecurityProtocol::PLAINTEXT), ("OUT", SecurityProtocol { tls: true, sasl: false })]);
    let tls = controllers(&[("IN", SecurityProtocol { tls: true, sasl: false })]);
    let file = BrokerSettings::of([(PROTOCOL_MAP, "IN:SSL"), (CLIENT_AUTH, "Required")]);
    let mutual = ControllerFacts { file, ..tls.clone() };
    let file = BrokerSettings::of([(SET_ACL, "true")]);
    let guarded = ControllerFacts { file, ..plain.clone() };
    let sasl_ssl = controllers(&[("IN", SecurityProtocol { tls: true, sasl: true })]);
    let file = BrokerSettings::of([("listener.name.in.ssl.client.auth", "REQUIRED")]);
    let both = ControllerFacts { file, ..sasl_ssl.clone() };
    let file = BrokerSettings::of([("zk2kraft.brokers.max.connections.per.ip.overrides", "a:0")]);
    let banning = ControllerFacts { file, ..plain.clone() };
    let file = BrokerSettings::of([(AUTHORIZER, "a.Rules"), (PRINCIPAL_BUILDER, "a.Own")]);
    let with_classes = ControllerFacts { file, ..plain.clone() };
    let [own, acl, _] = KNOWN_AUTHORIZERS;
    let rows: &[(&str, Settings<'_>, &ControllerFacts, Expected)] = &[
        ("PLAINTEXT", &[], &plain, &[]),
        ("PLAINTEXT", &[(PROTOCOL_VERSION, "3.9-IV0")], &plain, &[]),
        ("PLAINTEXT", &[(PROTOCOL_VERSION, "3.0-IV0")], &plain, &[]),
        ("PLAINTEXT", &[(PROTOCOL_VERSION, "2.8-IV1")], &plain, &[]),
        ("PLAINTEXT", &[(PROTOCOL_VERSION, "2.7-IV2")], &plain, &[(Code::BrokerProtocol, "is 2.7")]),
        (
            "PLAINTEXT",
            &[(PROTOCOL_VERSION, "2.8"), (MESSAGE_FORMAT, "0.10.2")],
            &plain,
            &[(Code::MessageFormat, "0.10.2")],
        ),
        ("PLAINTEXT", &[(PROTOCOL_VERSION, "2.8"), (MESSAGE_FORMAT, "0.11.0")], &plain, &[]),
        ("PLAINTEXT", &[(PROTOCOL_VERSION, "3.0"), (MESSAGE_FORMAT, "0.10.2")], &plain, &[]),
        ("PLAINTEXT", &[(PROTOCOL_VERSION, "0.10.2")], &plain, &[(Code::BrokerProtocol, "0.10")]),
        ("PLAINTEXT", &[(CONTROL_PLANE, "CTL")], &plain, &[(Code::ControlPlaneListener, "CTL")]),
        ("PLAINTEXT", &[(CONTROL_PLANE, "out")], &clients_too, &[]),
        (
            "PLAINTEXT",
            &[(CONTROL_PLANE, "out"), (CLIENT_AUTH, "required")],
            &clients_too,
            &[(Code::BrokerLogin, "out.ssl.client.auth=required")],
        ),
        ("PLAINTEXT", &[(AUTHORIZER, "a.Rules"), (PRINCIPAL_BUILDER, "a.Own")], &with_classes, &[]),
        ("PLAINTEXT", &[(AUTHORIZER, "a.Other")], &with_classes, &[(Code::AuthorizerUnknown, "a.Other")]),
        (
            "PLAINTEXT",
            &[(INTER_BROKER_LISTENER, "out")],
            &plain,
            &[(Code::ListenerMismatch, "inter.broker.listener.name=OUT")],
        ),
        (
            "SASL_PLAINTEXT",
            &[(INTER_BROKER_MECHANISM, "PLAIN")],
            &plain,
            &[(Code::ListenerMismatch, "IN:SASL_PLAINTEXT")],
        ),
        ("PLAINTEXT", &[], &sasl, &[(Code::ListenerMismatch, "IN:PLAINTEXT")]),
        ("SASL_PLAINTEXT", &[(INTER_BROKER_MECHANISM, "PLAIN")], &sasl, &[]),
        ("SASL_PLAINTEXT", &[(INTER_BROKER_MECHANISM, "SCRAM-SHA-512")], &sasl, &[]),
        ("SASL_PLAINTEXT", &[(INTER_BROKER_MECHANISM, "OAUTHBEARER")], &sasl, &[]),
        (
            "SASL_PLAINTEXT",
            &[(INTER_BROKER_MECHANISM, "OAUTHBEARER"), (PRINCIPAL_BUILDER, "a.Own")],
            &sasl,
            &[(Code::BrokerLogin, "a.Own")],
        ),
        ("SASL_PLAINTEXT", &[(INTER_BROKER_MECHANISM, "OWN")], &sasl, &[(Code::BrokerLogin, "OWN")]),
        ("SASL_PLAINTEXT", &[], &sasl, &[(Code::BrokerLogin, "keytab")]),
        ("PLAINTEXT", &[(INTER_BROKER_MECHANISM, "GSSAPI")], &plain, &[]),
        ("SSL", &[], &tls, &[]),
        ("SSL", &[(CLIENT_AUTH, "required")], &tls, &[(Code::BrokerLogin, "ssl.truststore.location")]),
        ("SSL", &[(CLIENT_AUTH, "required")], &mutual, &[]),
        ("SSL", &[(CLIENT_AUTH, "required"), (PRINCIPAL_RULES, "DEFAULT")], &mutual, &[]),
        ("SSL", &[(CLIENT_AUTH, "requested")], &mutual, &[(Code::BrokerLogin, "ssl.client.auth=requested")]),
        ("SSL", &[], &mutual, &[(Code::BrokerLogin, "listener.name.in.ssl.client.auth=none")]),
        (
            "SSL",
            &[(CLIENT_AUTH, "required"), (PRINCIPAL_RULES, "RULE:CN=(.*)/$1/")],
            &mutual,
            &[(Code::BrokerLogin, "RULE:CN=(.*)/$1/")],
        ),
        (
            "SSL",
            &[(CLIENT_AUTH, "required"), (PRINCIPAL_BUILDER, "a.Own")],
            &mutual,
            &[(Code::BrokerLogin, "write principal.builder.class=a.Own")],
        ),
        (
            "SASL_PLAINTEXT",
            &[(INTER_BROKER_MECHANISM, "PLAIN"), ("listener.name.in.principal.builder.class", "a.Own")],
            &sasl,
            &[(Code::BrokerLogin, "a.Own")],
        ),
        (
            "SASL_PLAINTEXT",
            &[
                (INTER_BROKER_MECHANISM, "PLAIN"),
                (PRINCIPAL_BUILDER, "org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder"),
            ],
            &sasl,
            &[],
        ),
        (
            "SASL_PLAINTEXT",
            &[(INTER_BROKER_MECHANISM, "PLAIN"), ("listener.name.out.principal.builder.class", "a.Own")],
            &sasl,
            &[],
        ),
        ("PLAINTEXT", &[(PRINCIPAL_BUILDER, "a.Own")], &plain, &[]),
        (
            "PLAINTEXT",
            &[(PRINCIPAL_BUILDER, "a.Own"), (AUTHORIZER, KNOWN_AUTHORIZERS[1])],
            &plain,
            &[(Code::BrokerLogin, "a.Own")],
        ),
        ("SASL_SSL", &[(INTER_BROKER_MECHANISM, "PLAIN"), (CLIENT_AUTH, "required")], &sasl_ssl, &[]),
        (
            "SASL_SSL",
            &[(INTER_BROKER_MECHANISM, "PLAIN"), ("listener.name.in.ssl.client.auth", "required")],
            &sasl_ssl,
            &[(Code::BrokerLogin, "write listener.name.in.ssl.client.auth=required")],
        ),
        (
            "SASL_SSL",
            &[(INTER_BROKER_MECHANISM, "PLAIN"), ("listener.name.in.ssl.client.auth", "required")],
            &both,
            &[],
        ),
        (
            "SASL_SSL",
            &[(INTER_BROKER_MECHANISM, "PLAIN")],
            &both,
            &[(Code::BrokerLogin, "write listener.name.in.ssl.client.auth=none")],
        ),
        ("SSL", &[(CLIENT_AUTH, "required"), ("listener.name.in.ssl.client.auth", "none")], &tls, &[]),
        ("SSL", &[("listener.name.in.ssl.client.auth", "REQUESTED")], &tls, &[(Code::BrokerLogin, "requested")]),
        ("PLAINTEXT", &[(CLIENT_AUTH, "required")], &plain, &[]),
        ("PLAINTEXT", &[(CLIENT_AUTH, "required")], &clients_too, &[(Code::BrokerLogin, "zk2kraft.relay.out")]),
        ("PLAINTEXT", &[(AUTHORIZER, "org.apache.ranger.Own")], &guarded, &[(Code::AuthorizerUnknown, "ranger")]),
        ("PLAINTEXT", &[(AUTHORIZER, own)], &guarded, &[]),
        ("PLAINTEXT", &[(AUTHORIZER, acl)], &plain, &[]),
        ("PLAINTEXT", &[(SET_ACL, "TRUE")], &plain, &[(Code::ZnodesOpen, "set zookeeper.set.acl=true")]),
        ("PLAINTEXT", &[(SET_ACL, "true")], &guarded, &[]),
        ("PLAINTEXT", &[(SET_ACL, "false")], &plain, &[]),
        (
            "PLAINTEXT",
            &[(PER_IP, "50"), (PER_IP_OVERRIDES, "a:9")],
            &plain,
            &[(Code::ConnectionLimits, "limited to 50")],
        ),
        ("PLAINTEXT", &[(PER_IP, "50"), (PER_IP_OVERRIDES, "a:4000")], &plain, &[]),
        ("PLAINTEXT", &[(PER_IP_OVERRIDES, "a:0")], &plain, &[(Code::ConnectionLimits, "ip.overrides=a:0")]),
        ("PLAINTEXT", &[(PER_IP_OVERRIDES, "a:0")], &banning, &[]),
        ("PLAINTEXT", &[(TIERED, "True")], &plain, &[(Code::VendorFeature, "object store")]),
        ("PLAINTEXT", &[(TIERED, "false")], &plain, &[]),
    ];
    for (protocol, settings, controllers, expected) in rows {
        let found = objections(&broker(protocol, settings), controllers);
        let told: Vec<_> = found.iter().map(|finding| finding.code).collect();
        assert_eq!(told, expected.iter().map(|(code, _)| *code).collect::<Vec<_>>(), "{protocol} {settings:?}");
        for (objection, (_, part)) in found.iter().zip(*expected) {
            let line = objection.sentence();
            // Reasons are joined with "; ", and split there again.
            assert!(line.contains(part) && !line.contains("; "), "{line}");
        }
    }
}

#[test]
fn the_limit_counts_that_applies_to_a_controllers_own_address() {
    let hosts =
        [("c1", "10.0.0.1"), ("c2", "10.0.0.2")].map(|(name, address)| (name.into(), vec![address.parse().unwrap()]));
    let controllers = ControllerFacts { hosts: hosts.into(), ..ControllerFacts::default() };
    let advice = |per_ip, overrides: &str| {
        let broker = BrokerSettings::of([(PER_IP, per_ip), (PER_IP_OVERRIDES, overrides)]);
        let (_, remedy) = connection_limit_too_low(&broker, &controllers)?;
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
        let found = bans_not_shared(&broker, &ControllerFacts::default());
        assert_eq!(found.is_some(), is_needed, "{protocol}, {authorizer}");
    }
}

#[test]
fn every_row_of_the_table_can_be_found() {
    let everything = [
        (PROTOCOL_VERSION, "2.7"),
        (MESSAGE_FORMAT, "0.10.0"),
        (CONTROL_PLANE, "CTL"),
        (INTER_BROKER_LISTENER, "other"),
        (PROTOCOL_MAP, "OTHER:SASL_SSL,IN:SASL_SSL,OUT:SSL"),
        (CLIENT_AUTH, "required"),
        ("listener.name.in.ssl.client.auth", "required"),
        (INTER_BROKER_MECHANISM, "OWN"),
        (ENABLED_MECHANISMS, "OWN,GSSAPI"),
        (AUTHORIZER, "a.Own"),
        (SET_ACL, "true"),
        (PER_IP, "0"),
        (TIERED, "true"),
    ];
    let ours =
        controllers(&[("IN", SecurityProtocol::PLAINTEXT), ("OUT", SecurityProtocol { tls: true, sasl: false })]);
    let found = objections(&BrokerSettings::of(everything), &ours);
    assert!(found.iter().map(|finding| finding.code).eq(SETTING_RULES.iter().map(|(code, ..)| *code)), "{found:?}");
}
