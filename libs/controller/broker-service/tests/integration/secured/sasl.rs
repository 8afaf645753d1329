//! Brokers that require authentication over a connection without TLS.

use std::time::Duration;

use kafka_wire::client::{ChannelSecurity, SaslMechanism};
use migration::propagate::BrokerChannel as _;

use super::broker::{Broker, BrokerEvent, Login, PASSWORD, Speaks, channel, credentials, tell};

const SASL_PLAINTEXT: i16 = 2;

#[tokio::test(flavor = "multi_thread")]
async fn a_broker_is_told_once_it_knows_who_tells() {
    for mechanism in SaslMechanism::ALL {
        let mut broker = Broker::start(Speaks::Plaintext, Some(Login::by(mechanism))).await;
        let security = ChannelSecurity::default().with_sasl(credentials(mechanism, PASSWORD));
        let channel = channel(&broker, SASL_PLAINTEXT, security).await;
        broker.sees([BrokerEvent::Connected, BrokerEvent::LoggedIn, BrokerEvent::Told(1)]).await;
        tell(&channel, 2).await;
        broker.sees([BrokerEvent::Told(2)]).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wrong_password_is_not_shown_again_at_once_and_a_right_one_repairs_it() {
    for mechanism in SaslMechanism::ALL {
        let login = Login { password: "another".into(), ..Login::by(mechanism) };
        let mut broker = Broker::start(Speaks::Plaintext, Some(login)).await;
        let security = ChannelSecurity::default().with_sasl(credentials(mechanism, PASSWORD));
        let channel = channel(&broker, SASL_PLAINTEXT, security).await;
        broker.sees([BrokerEvent::Connected, BrokerEvent::Refused, BrokerEvent::Ended]).await;
        broker.is_left_alone().await;
        *broker.login.lock() = Some(Login::by(mechanism));
        // A broker that is opened again gets the requests again.
        channel.open(&broker.receiver(SASL_PLAINTEXT), None).await.unwrap();
        tell(&channel, 2).await;
        broker.sees([BrokerEvent::Connected, BrokerEvent::LoggedIn, BrokerEvent::Told(2)]).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_broker_that_can_not_be_trusted_is_told_nothing() {
    let [plain, scram, _] = SaslMechanism::ALL;
    for (login, mechanism, first) in [
        // It does not know the password, but reports success.
        (Login { honest: false, ..Login::by(scram) }, scram, Some(BrokerEvent::LoggedIn)),
        // It asks for a hash that is easy to guess, or one that takes for ever.
        (Login { iterations: 1, ..Login::by(scram) }, scram, None),
        (Login { iterations: u32::MAX, ..Login::by(scram) }, scram, None),
        // It would rather have the password itself.
        (Login::by(plain), scram, Some(BrokerEvent::Refused)),
    ] {
        let mut broker = Broker::start(Speaks::Plaintext, Some(login)).await;
        let security = ChannelSecurity::default().with_sasl(credentials(mechanism, PASSWORD));
        let _channel = channel(&broker, SASL_PLAINTEXT, security).await;
        broker.sees([BrokerEvent::Connected]).await;
        if let Some(first) = first {
            broker.sees([first]).await;
        }
        broker.sees([BrokerEvent::Ended]).await;
        broker.is_left_alone().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_session_that_is_over_is_begun_anew() {
    let mechanism = SaslMechanism::ScramSha256;
    let login = Login { lifetime_ms: 1, ..Login::by(mechanism) };
    let mut broker = Broker::start(Speaks::Plaintext, Some(login)).await;
    let security = ChannelSecurity::default().with_sasl(credentials(mechanism, PASSWORD));
    let channel = channel(&broker, SASL_PLAINTEXT, security).await;
    broker.sees([BrokerEvent::Connected, BrokerEvent::LoggedIn, BrokerEvent::Told(1)]).await;
    tokio::time::sleep(Duration::from_millis(5)).await;
    tell(&channel, 2).await;
    // Two connections end and begin independently.
    let both = [broker.next().await, broker.next().await];
    assert!(both.contains(&BrokerEvent::Ended) && both.contains(&BrokerEvent::Connected), "{both:?}");
    broker.sees([BrokerEvent::LoggedIn, BrokerEvent::Told(2)]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn without_what_a_listener_wants_it_is_not_even_connected_to() {
    for security_protocol in [1, SASL_PLAINTEXT, 3, 4] {
        let mut broker = Broker::start(Speaks::Plaintext, None).await;
        let channel = channel(&broker, security_protocol, ChannelSecurity::default()).await;
        broker.is_left_alone().await;
        channel.open(&broker.receiver(0), None).await.unwrap();
        tell(&channel, 2).await;
        broker.sees([BrokerEvent::Connected, BrokerEvent::Told(2)]).await;
    }
}
