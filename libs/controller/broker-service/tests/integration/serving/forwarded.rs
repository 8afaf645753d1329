//! Clients' requests that a broker forwards, over a real socket.

use std::collections::BTreeSet;

use broker_service::serve::AdminOptions;
use bytes::{BufMut as _, Bytes, BytesMut};
use decisions::authorize::AclAuthorizer;
use decisions::tokens::TokenSettings;
use kafka_common::KafkaPrincipal;
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::delete_topics_request::DeleteTopicState;
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::*;
use kafka_protocol::protocol::{Decodable as _, Encodable as _, HeaderVersion as _, Request, StrBytes};
use metadata_core::image::ConfigResource;
use metadata_core::log::MetadataLog as _;

use super::brokers::joined;
use super::client::Client;
use super::test_controller::TestController;

fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

/// Has the broker forward a request of `user`. The error is the envelope's.
pub(crate) async fn forward<R: Request>(
    client: &mut Client,
    user: &str,
    request: &R,
    version: i16,
) -> Result<R::Response, i16> {
    let header = RequestHeader::default()
        .with_request_api_key(R::KEY)
        .with_request_api_version(version)
        .with_correlation_id(7)
        .with_client_id(Some(text("tool")));
    let mut data = BytesMut::new();
    header.encode(&mut data, R::header_version(version)).unwrap();
    request.encode(&mut data, version).unwrap();
    let mut principal = BytesMut::new();
    principal.put_i16(0);
    DefaultPrincipalData::default().with_type(text("User")).with_name(text(user)).encode(&mut principal, 0).unwrap();
    let envelope = EnvelopeRequest::default()
        .with_request_data(data.freeze())
        .with_request_principal(Some(principal.freeze()))
        .with_client_host_address(Bytes::from_static(&[10, 0, 0, 7]));
    let answer = client.ask(&envelope, 0).await;
    if answer.error_code != 0 {
        return Err(answer.error_code);
    }
    let mut data = answer.response_data.unwrap();
    let header = ResponseHeader::decode(&mut data, R::Response::header_version(version)).unwrap();
    assert_eq!(header.correlation_id, 7);
    let response = R::Response::decode(&mut data, version).unwrap();
    assert!(data.is_empty());
    Ok(response)
}

pub(crate) fn topic(name: &str, partitions: i32) -> CreateTopicsRequest {
    let topic = CreatableTopic::default().with_name(TopicName(text(name))).with_num_partitions(partitions);
    CreateTopicsRequest::default().with_topics(vec![topic.with_replication_factor(1)])
}

pub(crate) async fn with_an_authorizer() -> TestController {
    TestController::start_with(authorizing()).await
}

/// Options with tokens, and with an authorizer that allows `admin` and direct clients everything.
pub(crate) fn authorizing() -> AdminOptions {
    let authorizer = AclAuthorizer {
        super_users: [KafkaPrincipal::user("admin"), KafkaPrincipal::anonymous()].into(),
        ..AclAuthorizer::default()
    };
    let tokens = Some(TokenSettings::new(*b"key"));
    AdminOptions { authorizer: Some(authorizer), tokens, ..AdminOptions::default() }
}

#[tokio::test(flavor = "multi_thread")]
async fn topics_come_and_go_in_every_version_that_clients_speak() {
    let served = with_an_authorizer().await;
    let mut client = served.client().await;
    joined(&served, &mut client, 1).await;
    for version in 0..=7 {
        let name = format!("v{version}");
        let made = forward(&mut client, "admin", &topic(&name, 2), version).await.unwrap();
        assert_eq!((made.topics[0].error_code, &made.topics[0].name[..]), (0, &name[..]), "{version}");
        if version >= 5 {
            let configs = made.topics[0].configs.as_ref().unwrap();
            assert!(configs.iter().any(|config| &*config.name == "retention.ms"), "{version}");
            assert_eq!((made.topics[0].num_partitions, made.topics[0].replication_factor), (2, 1));
        }
        let again = forward(&mut client, "admin", &topic(&name, 2), version).await.unwrap();
        assert_eq!(again.topics[0].error_code, 36, "{version}");
    }
    assert_eq!(served.log.image().topics().len(), 8);
    for version in 1..=6 {
        let name = TopicName(text(&format!("v{version}")));
        let request = match version {
            6 => DeleteTopicsRequest::default()
                .with_topics(vec![DeleteTopicState::default().with_name(Some(name)), DeleteTopicState::default()]),
            _ => DeleteTopicsRequest::default().with_topic_names(vec![name]),
        };
        let gone = forward(&mut client, "admin", &request, version).await.unwrap();
        let codes: Vec<_> = gone.responses.iter().map(|result| result.error_code).collect();
        assert_eq!(codes, if version == 6 { vec![42, 0] } else { vec![0] }, "{version}");
    }
    let left: BTreeSet<_> = served.log.image().topics().iter_by_name().map(|(name, _)| name.to_string()).collect();
    assert_eq!(left, ["v0", "v7"].map(str::to_owned).into());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_user_may_do_what_entries_allow_and_nothing_else() {
    let served = with_an_authorizer().await;
    let mut client = served.client().await;
    joined(&served, &mut client, 1).await;
    let denied = forward(&mut client, "alice", &topic("orders", 1), 7).await.unwrap();
    assert_eq!(denied.topics[0].error_code, 29);
    let acl = |operation: i8| {
        AclCreation::default()
            .with_resource_type(2)
            .with_resource_name(text("ord"))
            .with_resource_pattern_type(4)
            .with_principal(text("User:alice"))
            .with_host(text("10.0.0.7"))
            .with_operation(operation)
            .with_permission_type(3)
    };
    let create = CreateAclsRequest::default().with_creations(vec![acl(5)]);
    let by_alice = forward(&mut client, "alice", &create, 3).await.unwrap();
    assert_eq!(by_alice.results[0].error_code, 31, "a user can't grant herself permissions");
    for version in [1, 3] {
        assert_eq!(forward(&mut client, "admin", &create, version).await.unwrap().results[0].error_code, 0);
    }
    assert_eq!(served.log.image().acls().len(), 1);

    let made = forward(&mut client, "alice", &topic("orders", 1), 7).await.unwrap();
    assert_eq!((made.topics[0].error_code, made.topics[0].topic_config_error_code), (0, 29), "she may not see configs");
    assert_eq!(forward(&mut client, "alice", &topic("other", 1), 7).await.unwrap().topics[0].error_code, 29);
    let config = AlterableConfig::default().with_name(text("retention.ms")).with_value(Some(text("5")));
    let alter = |resource_type, name: &str| {
        let resource = AlterConfigsResource::default().with_resource_type(resource_type).with_resource_name(text(name));
        IncrementalAlterConfigsRequest::default().with_resources(vec![resource.with_configs(vec![config.clone()])])
    };
    for (kind, name, code) in [(2, "orders", 29), (2, "nobody", 29), (4, "1", 31), (4, "", 31)] {
        let answer = forward(&mut client, "alice", &alter(kind, name), 1).await.unwrap();
        assert_eq!(answer.responses[0].error_code, code, "{kind} {name}");
    }
    let by_admin = forward(&mut client, "admin", &alter(2, "orders"), 0).await.unwrap();
    assert_eq!(by_admin.responses[0].error_code, 0);
    assert_eq!(served.log.image().config(&ConfigResource::topic("orders")).unwrap()["retention.ms"], "5");
    // She can't discover topics that she may not see.
    let delete = |name| DeleteTopicsRequest::default().with_topic_names(vec![TopicName(text(name))]);
    for name in ["orders", "nobody"] {
        let answer = forward(&mut client, "alice", &delete(name), 5).await.unwrap();
        assert_eq!(answer.responses[0].error_code, 29, "{name}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_token_is_made_for_the_requester_and_not_for_an_anonymous_client() {
    let served = with_an_authorizer().await;
    let mut client = served.client().await;
    joined(&served, &mut client, 1).await;
    let request = CreateDelegationTokenRequest::default().with_max_lifetime_ms(-1);
    for version in 1..3 {
        let made = forward(&mut client, "bob", &request, version).await.unwrap();
        assert_eq!((made.error_code, &made.principal_name[..], made.hmac.len()), (0, "bob", 64), "{version}");
    }
    let made = forward(&mut client, "alice", &request, 3).await.unwrap();
    assert_eq!((made.error_code, &made.principal_name[..], made.hmac.len()), (0, "alice", 64));
    assert_eq!(forward(&mut client, "ANONYMOUS", &request, 3).await.unwrap().error_code, 64);
    let renew = RenewDelegationTokenRequest::default().with_hmac(made.hmac.clone()).with_renew_period_ms(-1);
    assert_eq!(forward(&mut client, "mallory", &renew, 2).await.unwrap().error_code, 63);
    assert_eq!(forward(&mut client, "alice", &renew, 1).await.unwrap().error_code, 0);
    let expire = ExpireDelegationTokenRequest::default().with_hmac(made.hmac).with_expiry_time_period_ms(-1);
    assert_eq!(forward(&mut client, "alice", &expire, 2).await.unwrap().error_code, 0);
    assert_eq!(served.log.image().tokens().len(), 2, "bob's");
}

#[tokio::test(flavor = "multi_thread")]
async fn who_may_not_act_for_the_cluster_forwards_nothing_and_registers_nothing() {
    let authorizer = AclAuthorizer { super_users: [KafkaPrincipal::user("admin")].into(), ..AclAuthorizer::default() };
    let served =
        TestController::start_with(AdminOptions { authorizer: Some(authorizer), ..AdminOptions::default() }).await;
    let mut client = served.client().await;
    // A direct client is anonymous, whatever it claims about its own clients.
    assert_eq!(forward(&mut client, "admin", &topic("orders", 1), 7).await.unwrap_err(), 31);
    assert_eq!(client.ask(&super::brokers::registration(1, 1), 4).await.error_code, 31);
    assert_eq!(client.ask(&topic("orders", 1), 7).await.topics[0].error_code, 29);
    // At error 31 a broker's Raft client would end the whole process; this one makes it wait.
    assert_eq!(client.ask(&FetchRequest::default(), 17).await.error_code, 8);
    assert_eq!(client.ask(&FetchSnapshotRequest::default(), 1).await.error_code, 8);
    assert!(served.log.image().topics().is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn what_can_not_be_read_is_answered_and_the_connection_lives() {
    let served = with_an_authorizer().await;
    let mut client = served.client().await;
    // An array that claims two billion topics, in a version whose lengths look like any other number.
    let mut lie = BytesMut::new();
    lie.put_slice(&[0, 19, 0, 4, 0, 0, 0, 7, 0xff, 0xff]);
    lie.put_i32(i32::MAX);
    let mut principal = BytesMut::new();
    principal.put_i16(0);
    DefaultPrincipalData::default().with_type(text("User")).with_name(text("admin")).encode(&mut principal, 0).unwrap();
    let envelope = EnvelopeRequest::default()
        .with_request_data(lie.freeze())
        .with_request_principal(Some(principal.freeze()))
        .with_client_host_address(Bytes::from_static(&[10, 0, 0, 7]));
    assert_eq!(client.ask(&envelope, 0).await.error_code, 35);
    assert_eq!(client.ask(&envelope.with_request_principal(None), 0).await.error_code, 97);
    assert_eq!(client.ask(&ApiVersionsRequest::default(), 0).await.error_code, 0);
}

/// So the broker keeps the client waiting, and finds the active controller, which is still one in ZooKeeper mode.
#[tokio::test(flavor = "multi_thread")]
async fn before_the_copy_a_forwarded_change_gets_not_controller() {
    const NOT_CONTROLLER: i16 = 41;
    let served = TestController::start_before_the_copy().await;
    let mut client = served.client().await;
    assert_eq!(forward(&mut client, "alice", &topic("orders", 1), 7).await, Err(NOT_CONTROLLER));
    let configs = IncrementalAlterConfigsRequest::default();
    assert_eq!(forward(&mut client, "alice", &configs, 1).await, Err(NOT_CONTROLLER));
    let quotas = AlterClientQuotasRequest::default();
    assert_eq!(forward(&mut client, "alice", &quotas, 1).await, Err(NOT_CONTROLLER));
    // A client that is connected directly gets it in the response itself.
    assert_eq!(client.ask(&topic("orders", 1), 7).await.topics[0].error_code, NOT_CONTROLLER);
    assert!(served.log.image().topics().is_empty());
}
