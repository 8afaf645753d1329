//! TLS connections to brokers.

use kafka_wire::client::{BrokerFiles, ChannelSecurity, IdentityFiles, SaslMechanism};

use super::broker::{Broker, BrokerEvent, Login, PASSWORD, Speaks, channel, channel_with, credentials};
use super::certificates::{acceptor, file};

const SSL: i16 = 1;
const SASL_SSL: i16 = 3;

fn security(authorities: &str, shown: Option<&str>, verify_host: bool) -> ChannelSecurity {
    let identity = shown.map(|shown| IdentityFiles { certificate: file(shown), key: file(shown) });
    let files = BrokerFiles { authorities: file(authorities), identity, verify_host };
    ChannelSecurity::default().with_tls(&files).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_broker_is_told_over_tls_and_shown_a_certificate_if_it_wants_one() {
    for (demanding, shown) in [(false, None), (false, Some("ours-here")), (true, Some("ours-here"))] {
        let mut broker = Broker::start(Speaks::Tls(acceptor("ours-here", demanding)), None).await;
        let _channel = channel(&broker, SSL, security("ours-ca", shown, true)).await;
        broker.sees([BrokerEvent::Connected, BrokerEvent::Told(1)]).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn tls_and_sasl_go_together() {
    for mechanism in SaslMechanism::ALL {
        let mut broker = Broker::start(Speaks::Tls(acceptor("ours-here", false)), Some(Login::by(mechanism))).await;
        let security = security("ours-ca", None, true).with_sasl(credentials(mechanism, PASSWORD));
        let _channel = channel(&broker, SASL_SSL, security).await;
        broker.sees([BrokerEvent::Connected, BrokerEvent::LoggedIn, BrokerEvent::Told(1)]).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_server_with_the_wrong_certificate_is_sent_nothing() {
    for (shown_by_broker, authorities, verify_host) in [
        // From another authority, also if the host is not verified.
        ("stranger-here", "ours-ca", true),
        ("stranger-here", "ours-ca", false),
        ("ours-here", "stranger-ca", true),
        // For another host.
        ("ours-elsewhere", "ours-ca", true),
    ] {
        let mut broker = Broker::start(Speaks::Tls(acceptor(shown_by_broker, false)), None).await;
        let security = security(authorities, None, verify_host).with_sasl(credentials(SaslMechanism::Plain, PASSWORD));
        let _channel = channel(&broker, SSL, security).await;
        broker.sees([BrokerEvent::Connected, BrokerEvent::NotSecured, BrokerEvent::Ended]).await;
        broker.is_left_alone().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_certificate_for_another_host_will_do_if_the_host_is_not_verified() {
    let mut broker = Broker::start(Speaks::Tls(acceptor("ours-elsewhere", false)), None).await;
    let _channel = channel(&broker, SSL, security("ours-ca", None, false)).await;
    broker.sees([BrokerEvent::Connected, BrokerEvent::Told(1)]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_broker_that_does_not_accept_our_certificate_is_left_alone_for_a_while() {
    // It closes the connection while ten megabytes are still being written.
    for (shown, topics) in [(None, 0), (Some("stranger-here"), 0), (None, 40_000), (Some("stranger-here"), 40_000)] {
        let mut broker = Broker::start(Speaks::Tls(acceptor("ours-here", true)), None).await;
        let _channel = channel_with(&broker, SSL, security("ours-ca", shown, true), topics).await;
        broker.sees([BrokerEvent::Connected, BrokerEvent::NotSecured, BrokerEvent::Ended]).await;
        broker.is_left_alone().await;
    }
}
