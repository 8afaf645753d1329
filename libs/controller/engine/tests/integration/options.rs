//! From a controller's file to its options.

#![cfg(test)]

use std::net::IpAddr;

use controller_engine::{BrokerServiceOptions, ControllerOptions};
use kafka_config::controller_config::ControllerConfig;
use kafka_config::{ConfigError, Properties};
use metadata_core::image::ListenerEndpoint;

const FILE: &str = "process.roles=controller\nnode.id=1\nlog.dirs=/d\nzookeeper.connect=z:1\nlisteners=CONTROLLER://:3\n\
        controller.quorum.voters=1@a:3,2@[::1]:3\nzk2kraft.quorum.voters=1@a:9,2@b:9\ninter.broker.listener.name=inside\n\
        zk2kraft.relay.inside=1@localhost:1,2@localhost:2\n";

fn serve(more: &str) -> Result<BrokerServiceOptions, ConfigError> {
    let config = ControllerConfig::of(Properties::parse(&[FILE, more].concat()).unwrap()).unwrap();
    Ok(ControllerOptions::from_config(&config)?.brokers.unwrap())
}

#[test]
fn a_controller_is_found_at_each_listener_that_its_file_names() {
    let brokers =
        serve("zk2kraft.relay.outside=1@a:4,2@b:4\nlistener.security.protocol.map=OUTSIDE:SASL_PLAINTEXT").unwrap();
    let at = |host: &str, port, security_protocol| ListenerEndpoint { host: host.into(), port, security_protocol };
    let expected = [("INSIDE".to_owned(), at("localhost", 1, 0)), ("OUTSIDE".to_owned(), at("a", 4, 2))];
    assert_eq!(brokers.relay_endpoints.unwrap().endpoints(), expected.into());
    assert_eq!(brokers.advertised.values().map(|endpoint| endpoint.host.as_str()).collect::<Vec<_>>(), ["a", "::1"]);
    assert!(brokers.facts.hosts["localhost"].iter().any(IpAddr::is_loopback));
    assert!(serve("zk2kraft.relay.inside=").unwrap().relay_endpoints.is_none());
}

#[test]
fn a_relay_may_listen_at_another_address_than_it_advertises() {
    let brokers = serve("zk2kraft.relay.outside=1@lb:4,2@lb:5\nlisteners=CONTROLLER://:3,outside://:7").unwrap();
    let relays = brokers.relay_endpoints.unwrap().listeners;
    let addresses = relays.values().map(|relay| (relay.endpoint.port, relay.bound_address.as_deref()));
    assert!(addresses.eq([(1, None), (4, Some("0.0.0.0:7"))]));
    assert_eq!(brokers.facts.translated_relays, ["OUTSIDE".to_owned()].into());
    assert!(brokers.facts.relay_hosts["OUTSIDE"].contains_key("0.0.0.0"));
}

#[test]
fn a_listener_that_could_not_serve_its_clients_is_refused() {
    let map = |entry: &str, more: &str| format!("listener.security.protocol.map={entry}\n{more}");
    let keytab = "listener.name.inside.gssapi.sasl.jaas.config=com.sun.security.auth.module.Krb5LoginModule required \
                      useKeyTab=true storeKey=true keyTab=\"/k\" principal=\"kafka/b@A.COM\";";
    let absent = if cfg!(feature = "tls") { "/not/there.pem" } else { "feature \"tls\"" };
    for (lines, expected) in [
        (map("INSIDE:SASL_PLAINTEXT", keytab), "ticket for kafka/localhost"),
        (map("INSIDE:SSL", ""), "listener INSIDE is SSL, but ssl.keystore.location is missing"),
        (map("CONTROLLER:SSL", "ssl.keystore.type=PEM\nssl.keystore.location=/not/there.pem"), absent),
        (map("", "zk2kraft.client.sasl.mechanism=PLAIN"), "zk2kraft.client.*: sasl.jaas.config is missing"),
    ] {
        let error = serve(&lines).unwrap_err().to_string();
        assert!(error.contains(expected), "{lines}: {error}");
    }
}
