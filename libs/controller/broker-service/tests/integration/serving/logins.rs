//! Brokers that authenticate to the listener with SASL PLAIN, as Kafka's clients do.

use decisions::authorize::AclAuthorizer;
use decisions::named_users::NamedUsers;
use kafka_common::{KafkaError, KafkaPrincipal};
use kafka_protocol::messages::{
    ApiVersionsRequest, SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest,
};
use kafka_protocol::protocol::StrBytes;
use kafka_wire::server::PlainUsers;
use metadata_core::secret::Secret;

use super::brokers::{fetch, registration};
use super::client::Client;
use super::test_controller::TestController;

/// `broker` is a super user, `mallory` has no permissions.
pub(crate) async fn guarded() -> TestController {
    let super_users = [KafkaPrincipal::user("broker")].into();
    TestController::start_guarded(
        list_users(),
        AclAuthorizer { super_users, ..AclAuthorizer::default() },
        NamedUsers::default(),
    )
    .await
}

/// The same with an authorizer of the brokers' own, beside settings with which Kafka's would allow `mallory` everything.
pub(crate) async fn guarded_by_custom_authorizer() -> TestController {
    let [admins, super_users] = ["broker", "mallory"].map(|name| [KafkaPrincipal::user(name)].into());
    let named_users = NamedUsers { has_custom_authorizer: true, admins, ..NamedUsers::default() };
    TestController::start_guarded(
        list_users(),
        AclAuthorizer { super_users, allow_everyone_if_no_acl_found: true },
        named_users,
    )
    .await
}

fn list_users() -> PlainUsers {
    ["broker", "mallory"].map(|name| (name.to_owned(), Secret::new(format!("{name}-secret")))).into_iter().collect()
}

fn handshake(mechanism: &'static str) -> SaslHandshakeRequest {
    SaslHandshakeRequest::default().with_mechanism(StrBytes::from_static_str(mechanism))
}

async fn authenticate(client: &mut Client, message: &str) -> SaslAuthenticateResponse {
    client.ask(&SaslAuthenticateRequest::default().with_auth_bytes(message.to_owned().into()), 2).await
}

pub(crate) async fn logged_in(served: &TestController, user: &str) -> Client {
    let mut client = served.client().await;
    let versions = client.ask(&ApiVersionsRequest::default(), 3).await;
    // Without these, Kafka's clients would use a protocol that is older than both.
    for (key, max) in [(17, 1), (36, 2)] {
        assert!(versions.api_keys.iter().any(|api| api.api_key == key && api.max_version == max), "{key}");
    }
    assert_eq!(client.ask(&handshake("PLAIN"), 1).await.error_code, 0);
    let answer = authenticate(&mut client, &format!("\0{user}\0{user}-secret")).await;
    assert_eq!((answer.error_code, answer.session_lifetime_ms), (0, 0));
    client
}

#[tokio::test(flavor = "multi_thread")]
async fn who_logs_in_is_judged_by_name() {
    let served = guarded().await;
    let mut broker = logged_in(&served, "broker").await;
    assert_eq!(broker.ask(&registration(1, 1), 4).await.error_code, 0);
    let mut mallory = logged_in(&served, "mallory").await;
    let refused = mallory.ask(&registration(2, 1), 4).await.error_code;
    assert_eq!(refused, KafkaError::ClusterAuthorizationFailed.code());
    // A second authentication is not accepted.
    let again = broker.ask(&handshake("PLAIN"), 1).await;
    assert_eq!(again.error_code, KafkaError::IllegalSaslState.code());
    assert_eq!(broker.ask(&registration(1, 1), 4).await.error_code, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn who_does_not_log_in_gets_nothing() {
    let served = guarded().await;
    let mut stranger = served.client().await;
    stranger.send(&fetch(9, 1, 0, 0), 17).await;
    assert!(stranger.is_closed().await, "before authentication");

    let mut hasty = served.client().await;
    hasty.send(&SaslAuthenticateRequest::default().with_auth_bytes("\0broker\0broker-secret".into()), 2).await;
    assert!(hasty.is_closed().await, "before the handshake");

    let mut other = served.client().await;
    let answer = other.ask(&handshake("SCRAM-SHA-512"), 1).await;
    assert_eq!(answer.error_code, KafkaError::UnsupportedSaslMechanism.code());
    assert_eq!(answer.mechanisms, [StrBytes::from_static_str("PLAIN")]);

    for message in ["\0broker\0mallory-secret", "\0nobody\0", "nonsense"] {
        let mut guessing = served.client().await;
        assert_eq!(guessing.ask(&handshake("PLAIN"), 1).await.error_code, 0);
        let answer = authenticate(&mut guessing, message).await;
        assert_eq!(answer.error_code, KafkaError::SaslAuthenticationFailed.code(), "{message:?}");
        assert!(guessing.is_closed().await, "{message:?}");
    }
}
