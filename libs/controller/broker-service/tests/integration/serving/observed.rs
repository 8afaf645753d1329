//! What the program around a controller learns about its clients.

use broker_service::serve::AnswerObserver;
use kafka_protocol::messages::{
    ApiVersionsRequest, MetadataRequest, SaslAuthenticateRequest, SaslHandshakeRequest, UpdateRaftVoterRequest,
};
use kafka_wire::convert::text;
use kafka_wire::server::{ListenerRefusal, Request, RequestCaller, Response};
use parking_lot::Mutex;

use super::brokers::{joined, registration};
use super::forwarded::{forward, topic, with_an_authorizer};
use super::logins::{guarded, logged_in};
use super::test_controller::TestController;

/// Has a line for everything that it has learned.
#[derive(Default)]
pub(crate) struct RecordingObserver(Mutex<Vec<String>>);

impl RecordingObserver {
    fn take(&self) -> Vec<String> {
        std::mem::take(&mut self.0.lock())
    }
}

impl AnswerObserver for RecordingObserver {
    fn note_answer(&self, client: &RequestCaller, request: &Request, _: i16, response: &Response) {
        let codes = response.client_error_codes();
        self.0.lock().push(format!("{} {codes:?} {} {}", request.name(), client.principal, client.address.ip()));
    }

    fn note_refusal(&self, refusal: ListenerRefusal) {
        self.0.lock().push(format!("{} {}", refusal.kind, refusal.address));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_forwarded_request_is_observed_as_its_clients_and_a_brokers_own_is_not() {
    let served = with_an_authorizer().await;
    let mut broker = served.client().await;
    joined(&served, &mut broker, 1).await;
    broker.ask(&ApiVersionsRequest::default(), 3).await;
    // This is how a broker creates `__consumer_offsets`, often at the same time as another one.
    broker.client_id = "1";
    for code in [0, 36] {
        assert_eq!(broker.ask(&topic("internal", 1), 7).await.topics[0].error_code, code);
    }
    assert_eq!(served.observer.take(), [""; 0]);

    forward(&mut broker, "alice", &topic("orders", 1), 7).await.unwrap();
    forward(&mut broker, "admin", &topic("orders", 1), 7).await.unwrap();
    forward(&mut broker, "alice", &MetadataRequest::default(), 9).await.unwrap_err();
    assert_eq!(
        served.observer.take(),
        ["CreateTopics {29} User:alice 10.0.0.7", "CreateTopics {} User:admin 10.0.0.7", "Metadata.v9 10.0.0.7"]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_that_the_broker_takes_to_another_controller_is_not_observed() {
    let served = TestController::start_before_the_copy().await;
    forward(&mut served.client().await, "alice", &topic("orders", 1), 7).await.unwrap_err();
    assert_eq!(served.observer.take(), [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn failed_logins_and_unserved_requests_are_observed() {
    let served = guarded().await;
    let mut guessing = served.client().await;
    for mechanism in ["SCRAM-SHA-512", "PLAIN"] {
        guessing.ask(&SaslHandshakeRequest::default().with_mechanism(text(mechanism)), 1).await;
    }
    guessing.ask(&SaslAuthenticateRequest::default().with_auth_bytes("\0broker\0guess".into()), 2).await;
    let mut hasty = served.client().await;
    hasty.send(&topic("orders", 1), 7).await;
    assert!(hasty.is_closed().await);
    assert_eq!(served.observer.take(), ["login 127.0.0.1"; 3]);

    let mut mallory = logged_in(&served, "mallory").await;
    assert_eq!(mallory.ask(&registration(2, 1), 4).await.error_code, 31);
    mallory.ask(&topic("orders", 1), 7).await;
    forward(&mut mallory, "admin", &topic("orders", 1), 7).await.unwrap_err();
    mallory.send(&MetadataRequest::default(), 9).await;
    assert!(mallory.is_closed().await);
    let mut voter = logged_in(&served, "broker").await;
    voter.send(&UpdateRaftVoterRequest::default(), 0).await;
    assert!(voter.is_closed().await);
    assert_eq!(
        served.observer.take(),
        [
            "CreateTopics {29} User:mallory 127.0.0.1",
            "Envelope.CLUSTER_AUTHORIZATION_FAILED 127.0.0.1",
            "Metadata.v9 127.0.0.1"
        ]
    );
}
