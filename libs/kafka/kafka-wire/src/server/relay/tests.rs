use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use kafka_common::KafkaPrincipal;
use kafka_protocol::messages::api_versions_response::ApiVersion;
use kafka_protocol::messages::{
    AlterPartitionRequest, AlterPartitionResponse, ApiVersionsRequest, CreateTopicsRequest, CreateTopicsResponse,
    FindCoordinatorRequest, ProduceRequest, RequestHeader, SaslAuthenticateRequest, SaslAuthenticateResponse,
    SaslHandshakeRequest, SaslHandshakeResponse,
};
use kafka_protocol::protocol::{Decodable as _, Encodable, HeaderVersion};
use parking_lot::Mutex;
use tokio::io::DuplexStream;
use tokio::net::{TcpListener, TcpStream};

use super::*;
use crate::convert::text;
use crate::server::RequestHandler;
use crate::server::lanes::RequestLanes;

/// Records which client sent which request, and answers. The second list has the kinds of refusals.
#[derive(Default)]
struct Controller(Mutex<Vec<String>>, Mutex<Vec<String>>);

#[async_trait]
impl RequestHandler for Controller {
    async fn answer(&self, caller: &RequestCaller, request: Request, _: i16) -> Response {
        let how = if caller.token_authenticated { " with a token" } else { "" };
        self.0.lock().push(format!("{} by {}{how}", request.name(), caller.principal));
        match request {
            Request::AlterPartition(_) => Response::AlterPartition(AlterPartitionResponse::default()),
            Request::CreateTopics(_) => Response::CreateTopics(CreateTopicsResponse::default()),
            Request::IncrementalAlterConfigs(_) => Response::IncrementalAlterConfigs(Default::default()),
            Request::Envelope(_) => Response::Envelope(Default::default()),
            other => panic!("{}", other.name()),
        }
    }

    fn has_cluster_action(&self, _: &RequestCaller) -> bool {
        false
    }

    fn note_refusal(&self, refusal: crate::server::ListenerRefusal) {
        self.1.lock().push(refusal.kind);
    }
}

/// The only broker.
struct One {
    port: u16,
    authorizes_by_host: bool,
    has_custom_class: bool,
    is_between_brokers: bool,
}

impl One {
    fn at(port: u16) -> Self {
        Self { port, authorizes_by_host: false, has_custom_class: false, is_between_brokers: false }
    }
}

#[async_trait]
impl RelayTargets for One {
    fn own_id(&self) -> NodeId {
        NodeId(3000)
    }

    fn is_between_brokers(&self) -> bool {
        self.is_between_brokers
    }

    async fn connect(&self) -> Result<UpstreamConnection, ConnectionError> {
        let stream = TcpStream::connect(("127.0.0.1", self.port))
            .await
            .map_err(|_| ConnectionError::new("there is no broker"))?;
        Ok(UpstreamConnection { id: NodeId(1), stream: Box::new(stream) })
    }

    async fn fetch_api_versions(&self) -> Result<ApiVersionsResponse, ConnectionError> {
        Err(ConnectionError::new("it is only asked where certificates count"))
    }

    fn has_better_broker(&self, _: NodeId) -> bool {
        false
    }

    fn may_authorize_by_host(&self, _: Option<&KafkaPrincipal>) -> bool {
        self.authorizes_by_host
    }

    fn needs_broker_plugin(&self, request: &Request, _: &KafkaPrincipal) -> bool {
        self.has_custom_class && matches!(request, Request::IncrementalAlterConfigs(_))
    }

    async fn list_brokers(&self) -> Option<kafka_protocol::messages::MetadataResponse> {
        Some(kafka_protocol::messages::MetadataResponse::default().with_controller_id(3000.into()))
    }

    async fn describe_self(&self) -> Option<MetadataResponseBroker> {
        Some(MetadataResponseBroker::default().with_node_id(3000.into()))
    }

    fn delegation_token_owner(&self, token_id: &str) -> Option<KafkaPrincipal> {
        (token_id == "id").then(|| KafkaPrincipal::user("owner"))
    }
}

/// A broker that answers each request with its API key, or with what `special` returns. If that is empty, it closes the
/// connection.
async fn broker(special: impl Fn(i16) -> Option<Vec<u8>> + Clone + Send + 'static) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let special = special.clone();
            tokio::spawn(async move {
                while let Ok(length) = stream.read_u32().await {
                    let mut frame = vec![0; length as usize];
                    stream.read_exact(&mut frame).await.unwrap();
                    let key = i16::from_be_bytes([frame[0], frame[1]]);
                    let body = special(key).unwrap_or_else(|| key.to_be_bytes().to_vec());
                    if body.is_empty() {
                        break;
                    }
                    let answer = [&(body.len() as u32 + 4).to_be_bytes()[..], &frame[4..8], &body].concat();
                    stream.write_all(&answer).await.unwrap();
                }
            });
        }
    });
    port
}

/// A client of the relay.
struct Client(DuplexStream);

impl Client {
    /// Connects; the task returns why the connection ended.
    fn of(
        neighbours: One,
        sasl: bool,
    ) -> (Self, Arc<Controller>, tokio::task::JoinHandle<Result<(), ConnectionError>>) {
        let (here, there) = tokio::io::duplex(1 << 16);
        let controller = Arc::<Controller>::default();
        let service = Arc::clone(&controller);
        let relaying = tokio::spawn(async move {
            let address = "127.0.0.1:9".parse().unwrap();
            let (slot, _) = connection_slots::ConnectionSlots::new(1, 1).take([127, 0, 0, 1].into()).unwrap();
            let idle_max = Duration::from_secs(600);
            let lanes = &RequestLanes::default();
            let exchange = RequestExchange {
                stream: there,
                address,
                idle_max,
                slot: &slot,
                lanes,
                service: &*service,
                ticket_end: None,
                ban: None,
            };
            let caller = RequestCaller {
                address,
                principal: KafkaPrincipal::anonymous(),
                token_authenticated: false,
                client_id: String::new(),
            };
            relay(exchange, caller, sasl, None, &neighbours).await
        });
        (Self(here), controller, relaying)
    }

    /// The body of the response, if there is one, including the header's tags.
    async fn ask<R: kafka_protocol::protocol::Request + Encodable + HeaderVersion>(
        &mut self,
        request: &R,
        version: i16,
    ) -> Option<Vec<u8>> {
        let header = RequestHeader::default()
            .with_request_api_key(R::KEY)
            .with_request_api_version(version)
            .with_correlation_id(77);
        let mut frame = BytesMut::new();
        header.encode(&mut frame, R::header_version(version)).unwrap();
        request.encode(&mut frame, version).unwrap();
        self.0.write_all(&(frame.len() as u32).to_be_bytes()).await.ok()?;
        self.0.write_all(&frame).await.ok()?;
        let length = self.0.read_u32().await.ok()?;
        let mut answer = vec![0; length as usize];
        self.0.read_exact(&mut answer).await.unwrap();
        assert_eq!(answer[..4], 77_i32.to_be_bytes());
        Some(answer.split_off(4))
    }
}

#[tokio::test]
async fn a_client_is_not_told_that_the_controller_which_it_has_asked_does_not_exist() {
    use kafka_protocol::messages::MetadataResponse;
    use kafka_protocol::messages::metadata_response::MetadataResponseTopic;

    // More than the relay looks at.
    let topic = MetadataResponseTopic::default().with_name(Some(text(&"t".repeat(200)).into()));
    let theirs =
        MetadataResponse::default().with_controller_id(1.into()).with_topics(vec![topic; INSPECTED_BYTES_MAX / 100]);
    let mut bytes = BytesMut::new();
    theirs.encode(&mut bytes, 4).unwrap();
    let neighbours = One::at(broker(move |_| Some(bytes.to_vec())).await);
    let expected =
        theirs.with_controller_id(3000.into()).with_brokers(neighbours.describe_self().await.into_iter().collect());
    let (mut client, _, _relaying) = Client::of(neighbours, false);
    let answer = client.ask(&MetadataRequest::default(), 4).await.unwrap();
    assert!(MetadataResponse::decode(&mut Bytes::from(answer), 4).unwrap() == expected);
}

#[tokio::test]
async fn a_controllers_business_is_answered_and_all_else_is_passed_on() {
    let (mut client, controller, _relaying) = Client::of(One::at(broker(|_| None).await), false);
    for version in [2, 3] {
        let answer = client.ask(&AlterPartitionRequest::default(), version).await.unwrap();
        assert!(answer.len() > 2, "ours: {answer:?}");
    }
    client.ask(&CreateTopicsRequest::default(), 5).await.unwrap();
    let passed_on = client.ask(&FindCoordinatorRequest::default(), 3).await.unwrap();
    assert_eq!(passed_on, FindCoordinatorRequest::KEY.to_be_bytes());
    let asked = controller.0.lock().clone();
    assert_eq!(
        asked,
        ["AlterPartition", "AlterPartition", "CreateTopics"].map(|api| format!("{api} by User:ANONYMOUS"))
    );
}

#[tokio::test]
async fn what_there_is_to_ask_is_what_both_can_do() {
    let api = |api_key: i16, max| ApiVersion::default().with_api_key(api_key).with_max_version(max);
    let theirs = move |key: i16| {
        let all = [api(3, 12), api(19, 99), api(18, 5)].to_vec();
        let mut body = BytesMut::new();
        ApiVersionsResponse::default().with_api_keys(all).encode(&mut body, 3).unwrap();
        (key == ApiVersionsRequest::KEY).then(|| body.to_vec())
    };
    let (mut client, _, _relaying) = Client::of(One::at(broker(theirs).await), false);
    let answer = client.ask(&ApiVersionsRequest::default(), 3).await.unwrap();
    let answer = ApiVersionsResponse::decode(&mut Bytes::from(answer), 3).unwrap();
    let max = |key: i16| answer.api_keys.iter().find(|api| api.api_key == key).map(|api| api.max_version);
    assert_eq!([3, 18, 19, 56, 7].map(max), [12, 4, 7, 3, 3].map(Some));
    assert_eq!(max(62), None, "registrations go to another listener");
}

#[tokio::test]
async fn no_broker_is_asked_whether_it_is_the_controllers_node() {
    let (mut client, _, _relaying) = Client::of(One::at(broker(|_| Some(Vec::new())).await), false);
    // Version 5, with the correlation id 77, and no client id.
    client.0.write_all(&[0, 0, 0, 11, 0, 18, 0, 5, 0, 0, 0, 77, 255, 255, 0]).await.unwrap();
    let mut answer = vec![0; client.0.read_u32().await.unwrap() as usize];
    client.0.read_exact(&mut answer).await.unwrap();
    let answer = ApiVersionsResponse::decode(&mut Bytes::from(answer).slice(4..), 0).unwrap();
    assert_eq!((answer.error_code, answer.api_keys[0].max_version), (35, 4));
}

#[tokio::test]
async fn while_no_broker_runs_a_client_is_disconnected_and_never_told_that_its_request_is_not_supported() {
    let (mut client, _, relaying) = Client::of(One::at(0), false);
    let answer = client.ask(&ApiVersionsRequest::default(), 3).await.unwrap();
    let answer = ApiVersionsResponse::decode(&mut Bytes::from(answer), 3).unwrap();
    let max = |key: i16| answer.api_keys.iter().find(|api| api.api_key == key).map(|api| api.max_version);
    assert_eq!([max(19), max(56), max(7)], [Some(7), Some(3), Some(3)]);
    for key in [ApiKey::Metadata, ApiKey::FindCoordinator, ApiKey::InitProducerId] {
        assert!(max(key as i16) >= Some(4), "{key:?}");
    }
    assert!(client.ask(&AlterPartitionRequest::default(), 3).await.is_some());
    assert_eq!(client.ask(&FindCoordinatorRequest::default(), 3).await, None);
    assert_eq!(relaying.await.unwrap(), Ok(()), "no broker is tried with versions that it has not named");
}

#[tokio::test]
async fn a_broker_judges_the_login_and_the_relay_learns_the_user() {
    let judge = |code: i16| {
        move |key: i16| {
            let mut body = BytesMut::new();
            match key {
                SaslHandshakeRequest::KEY => SaslHandshakeResponse::default().encode(&mut body, 1).unwrap(),
                SaslAuthenticateRequest::KEY => {
                    SaslAuthenticateResponse::default().with_error_code(code).encode(&mut body, 1).unwrap();
                }
                _ => return None,
            }
            Some(body.to_vec())
        }
    };
    for (mechanism, messages, code, known) in [
        ("PLAIN", &["\0broker\0secret"][..], 0, Some("User:broker")),
        ("PLAIN", &["\0broker\0wrong"], 58, None),
        ("SCRAM-SHA-256", &["n,,n=a=2Cb,r=x", "c=biws"], 0, Some("User:a,b")),
        ("SCRAM-SHA-256", &["n,,n=a,r=x"], 0, None),
        ("SCRAM-SHA-256", &["n,,n=id,r=x,tokenauth=true", "c=biws"], 0, Some("User:owner with a token")),
        ("SCRAM-SHA-256", &["n,,n=id,r=x,tokenauth=true", "c=biws"], 58, None),
        ("SCRAM-SHA-256", &["n,,n=id,r=x,tokenauth=true"], 0, None),
        ("SCRAM-SHA-256", &["n,,n=not-in-the-log,r=x,tokenauth=true", "c=biws"], 0, None),
        ("SCRAM-SHA-256", &["n,,n=id,r=x,tokenauth=false", "c=biws"], 0, Some("User:id")),
        ("SCRAM-SHA-256", &["n,,n=id,r=x,TOKENAUTH=true", "c=biws"], 0, None),
        ("SCRAM-SHA-256", &["n,,n=id,r=x,tokenauth=TRUE", "c=biws"], 0, None),
        ("SCRAM-SHA-256", &["n,,n=id,r=x,tokenauth=true,tokenauth=false", "c=biws"], 0, None),
        ("OAUTHBEARER", &["n,,auth=Bearer x"], 0, None),
    ] {
        let (mut client, controller, relaying) = Client::of(One::at(broker(judge(code)).await), true);
        client.ask(&SaslHandshakeRequest::default().with_mechanism(text(mechanism)), 1).await.unwrap();
        for message in messages {
            let message = Bytes::copy_from_slice(message.as_bytes());
            client.ask(&SaslAuthenticateRequest::default().with_auth_bytes(message), 1).await.unwrap();
        }
        // A client's request for a controller may be answered by a broker that knows the client.
        let created = client.ask(&CreateTopicsRequest::default(), 5).await.unwrap();
        assert_eq!(created == CreateTopicsRequest::KEY.to_be_bytes(), known.is_none(), "{mechanism} {messages:?}");
        let altered = client.ask(&AlterPartitionRequest::default(), 3).await;
        assert_eq!(altered.is_some(), known.is_some(), "{mechanism} {messages:?}");
        match known {
            Some(user) => assert!(controller.0.lock().iter().all(|asked| asked.ends_with(user))),
            None => assert!(relaying.await.unwrap().unwrap_err().to_string().contains("must authenticate")),
        }
    }
}

#[tokio::test]
async fn who_sends_messages_or_finds_no_broker_is_told_by_the_end_of_the_connection() {
    let (mut client, _, relaying) = Client::of(One::at(0), false);
    assert_eq!(client.ask(&FindCoordinatorRequest::default(), 3).await, None);
    assert!(relaying.await.unwrap().unwrap_err().to_string().contains("no broker"));
    let (mut client, _, relaying) = Client::of(One::at(broker(|_| None).await), false);
    assert_eq!(client.ask(&ProduceRequest::default(), 9).await, None);
    assert!(relaying.await.unwrap().unwrap_err().to_string().contains("messages"));
}

/// A broker that answers each handshake with `code`, and each message of a login with `answer`.
async fn judging(code: i16, answer: SaslAuthenticateResponse) -> One {
    let judge = move |key| {
        let mut body = BytesMut::new();
        if key == SaslHandshakeRequest::KEY {
            SaslHandshakeResponse::default().with_error_code(code).encode(&mut body, 1).unwrap();
        } else {
            // The header of version 2 ends with its tags.
            body.extend([0]);
            answer.encode(&mut body, 2).unwrap();
        }
        Some(body.to_vec())
    };
    One::at(broker(judge).await)
}

#[tokio::test]
async fn a_response_without_an_error_is_not_always_consent() {
    // The token is not signed, and claims {"sub":"admin"}.
    const TOKEN: &str = "n,,\x01auth=Bearer eyJhbGciOiJub25lIn0.eyJzdWIiOiJhZG1pbiJ9.\x01\x01";
    const PASSWORD: &str = "\0admin\0guessed";
    let fine = SaslAuthenticateResponse::default;
    for (handshakes, code, message, answer, is_known) in [
        (&[("OAUTHBEARER", 1)][..], 0, TOKEN, fine(), true),
        (&[("OAUTHBEARER", 1)], 0, TOKEN, fine().with_session_lifetime_ms(i64::MAX), true),
        (&[("OAUTHBEARER", 1)], 0, TOKEN, fine().with_session_lifetime_ms(1), false),
        (&[("OAUTHBEARER", 1)], 0, TOKEN, fine().with_auth_bytes(r#"{"status":"invalid_token"}"#.into()), false),
        (&[("PLAIN", 1)], 0, PASSWORD, fine(), true),
        (&[("PLAIN", 1)], 34, PASSWORD, fine(), false),
        (&[("OAUTHBEARER", 1), ("PLAIN", 1)], 0, PASSWORD, fine(), false),
        (&[("PLAIN", 1), ("OAUTHBEARER", 0)], 0, PASSWORD, fine(), false),
        (&[("OAUTHBEARER", 0), ("PLAIN", 1)], 0, PASSWORD, fine(), false),
    ] {
        let case = format!("{handshakes:?}, {code}, {answer:?}");
        let (mut client, controller, _relaying) = Client::of(judging(code, answer).await, true);
        for (mechanism, version) in handshakes {
            client.ask(&SaslHandshakeRequest::default().with_mechanism(text(mechanism)), *version).await.unwrap();
        }
        client.ask(&SaslAuthenticateRequest::default().with_auth_bytes(message.into()), 2).await.unwrap();
        // The shortest session is over after this.
        tokio::time::sleep(Duration::from_millis(2)).await;
        client.ask(&AlterPartitionRequest::default(), 3).await;
        let expected = Vec::from_iter(is_known.then_some("AlterPartition by User:admin"));
        assert_eq!(*controller.0.lock(), expected, "{case}");
    }
}

#[tokio::test]
async fn a_broker_checks_a_change_of_the_brokers_configs_unless_it_would_need_the_clients_address() {
    use kafka_protocol::messages::IncrementalAlterConfigsRequest;
    use kafka_protocol::messages::incremental_alter_configs_request::AlterConfigsResource;
    const TOPIC: i8 = 2;
    const BROKER: i8 = 4;
    for (resources, authorizes_by_host, is_relayed) in [
        (&[(BROKER, "")][..], false, true),
        (&[(TOPIC, "orders"), (BROKER, "1")], false, true),
        (&[(TOPIC, "orders")], false, false),
        (&[(BROKER, "")], true, false),
        // A broker would refuse another node's id. `kafka-reassign-partitions.sh --verify` sends this to every node.
        (&[(BROKER, "3000")], false, false),
    ] {
        let resource = |&(code, name): &(i8, &str)| {
            AlterConfigsResource::default().with_resource_type(code).with_resource_name(text(name))
        };
        let request =
            IncrementalAlterConfigsRequest::default().with_resources(resources.iter().map(resource).collect());
        let (mut client, controller, _relaying) =
            Client::of(One { authorizes_by_host, ..One::at(broker(|_| None).await) }, false);
        client.ask(&request, 1).await.unwrap();
        assert_eq!(controller.0.lock().is_empty(), is_relayed, "{resources:?}");
    }
}

#[tokio::test]
async fn an_envelope_is_opened_only_between_brokers_and_after_a_login() {
    let port = broker(|_| None).await;
    for (is_between_brokers, needs_login, is_opened) in
        [(true, false, true), (false, false, false), (true, true, false)]
    {
        let (mut client, controller, _relaying) = Client::of(One { is_between_brokers, ..One::at(port) }, needs_login);
        client.ask(&kafka_protocol::messages::EnvelopeRequest::default(), 0).await;
        assert_eq!(controller.0.lock().len(), usize::from(is_opened), "{is_between_brokers} {needs_login}");
    }
}

#[tokio::test]
async fn a_request_that_needs_the_brokers_classes_ends_the_connection() {
    let one = One { authorizes_by_host: true, has_custom_class: true, ..One::at(broker(|_| None).await) };
    let (mut client, controller, relaying) = Client::of(one, false);
    client.ask(&CreateTopicsRequest::default(), 5).await.expect("only a controller can answer that");
    assert_eq!(client.ask(&kafka_protocol::messages::IncrementalAlterConfigsRequest::default(), 1).await, None);
    assert!(relaying.await.unwrap().is_err_and(|why| why.to_string().contains("left to the brokers")));
    assert_eq!(*controller.0.lock(), ["CreateTopics by User:ANONYMOUS"]);
}

#[tokio::test]
async fn a_closed_connection_is_reported_as_a_version_that_is_not_served_or_as_a_retriable_error() {
    let port = broker(|_| None).await;
    for (key, version, kind) in
        [(ApiKey::CreateTopics, 9, "CreateTopics.v9"), (ApiKey::DescribeAcls, 1, "DescribeAcls.NETWORK_EXCEPTION")]
    {
        let (mut client, controller, relaying) = Client::of(One { authorizes_by_host: true, ..One::at(port) }, false);
        client.0.write_all(&[0, 0, 0, 10, 0, key as u8, 0, version, 0, 0, 0, 0, 0, 0]).await.unwrap();
        relaying.await.unwrap().unwrap_err();
        assert_eq!(*controller.1.lock(), [kind]);
    }
}

#[tokio::test]
async fn a_login_without_a_header_that_is_not_relayed_is_reported_with_its_user() {
    let port = broker(|_| None).await;
    for (token, user) in [
        (&b"n,,n=fluentd,r=x"[..], Some("User:fluentd")),
        (b"\0fluentd\0secret", Some("User:fluentd")),
        (b"n,,\x01auth=Bearer secret\x01\x01", None),
    ] {
        let (mut client, controller, relaying) = Client::of(One { authorizes_by_host: true, ..One::at(port) }, true);
        client.ask(&SaslHandshakeRequest::default(), 0).await.unwrap();
        client.0.write_all(&[&(token.len() as u32).to_be_bytes()[..], token].concat()).await.unwrap();
        relaying.await.unwrap().unwrap_err();
        assert_eq!(*controller.1.lock(), ["SaslHandshake.NETWORK_EXCEPTION"]);

        let refusal = LoginProgress::Unknown.describe_unrelayed_login(token, [10, 0, 0, 7].into()).unwrap();
        assert_eq!(refusal.principal.map(|principal| principal.to_string()).as_deref(), user);
    }
}

#[tokio::test]
async fn only_a_login_reaches_a_broker_that_may_authorize_by_host() {
    let relayed = Arc::new(Mutex::new(Vec::new()));
    let seen = Arc::clone(&relayed);
    let port = broker(move |key| {
        seen.lock().push(key);
        None
    })
    .await;
    for (sasl, lists) in
        [(true, &[][..]), (false, &[ApiKey::ListGroups, ApiKey::DescribeLogDirs, ApiKey::ListTransactions])]
    {
        let mut answered = Vec::new();
        // Without a body, so those for a controller are invalid. More keys than Kafka has assigned.
        for key in 0..128 {
            let (mut client, _, _relaying) = Client::of(One { authorizes_by_host: true, ..One::at(port) }, sasl);
            let frame = [&10_i32.to_be_bytes()[..], &i16::to_be_bytes(key), &[0; 8]].concat();
            client.0.write_all(&frame).await.unwrap();
            answered.extend(client.0.read_u32().await.ok().map(|_| key));
        }
        let login = [ApiKey::SaslHandshake, ApiKey::ApiVersions, ApiKey::SaslAuthenticate].map(|key| key as i16);
        assert_eq!(std::mem::take(&mut *relayed.lock()), login);
        answered.retain(|key| !login.contains(key));
        assert_eq!(answered, lists.iter().map(|key| *key as i16).collect::<Vec<_>>());
    }
}

#[tokio::test(start_paused = true)]
async fn a_paused_broker_does_not_confirm_a_session() {
    let (here, _paused) = tokio::io::duplex(1 << 16);
    let mut broker = UpstreamConnection { id: NodeId(1), stream: Box::new(here) };
    assert_eq!(timeout(Duration::from_secs(3_600), broker.is_still_answering()).await, Ok(false));
}

#[tokio::test]
async fn a_session_whose_end_the_broker_has_not_named_lasts_as_long_as_the_broker_answers() {
    const PASSWORD: (&str, &[&str]) = ("PLAIN", &["\0admin\0secret"]);
    const TOKEN: (&str, &[&str]) = ("SCRAM-SHA-256", &["n,,n=id,r=x,tokenauth=true", "c=biws"]);
    const BEARER: (&str, &[&str]) =
        ("OAUTHBEARER", &["n,,\x01auth=Bearer eyJhbGciOiJub25lIn0.eyJzdWIiOiJhZG1pbiJ9.\x01\x01"]);
    // The login, its version, the lifetime in the response, and whether the client is served after the broker has stopped answering.
    for ((mechanism, messages), version, lifetime, outlasts_broker) in [
        (PASSWORD, 0, 0, false),
        (PASSWORD, 2, 0, true),
        (TOKEN, 0, 0, false),
        (TOKEN, 2, 0, false),
        (TOKEN, 2, 3_600_000, true),
        (BEARER, 2, 0, false),
        (BEARER, 2, 3_600_000, true),
    ] {
        let has_ended = Arc::new(Mutex::new(false));
        let refuses = Arc::clone(&has_ended);
        let judge = move |key| {
            let mut body = BytesMut::new();
            match key {
                SaslHandshakeRequest::KEY => SaslHandshakeResponse::default().encode(&mut body, 1).unwrap(),
                SaslAuthenticateRequest::KEY => {
                    let answer = SaslAuthenticateResponse::default().with_session_lifetime_ms(lifetime);
                    // The header of version 2 ends with its tags.
                    body.extend((version == 2).then_some(0));
                    answer.encode(&mut body, version).unwrap();
                }
                _ if *refuses.lock() => {}
                _ => return None,
            }
            Some(body.to_vec())
        };
        let case = format!("{mechanism}, version {version}, {lifetime} ms");
        let (mut client, controller, _relaying) = Client::of(One::at(broker(judge).await), true);
        client.ask(&SaslHandshakeRequest::default().with_mechanism(text(mechanism)), 1).await.unwrap();
        for message in messages {
            client.ask(&SaslAuthenticateRequest::default().with_auth_bytes((*message).into()), version).await.unwrap();
        }
        client.ask(&CreateTopicsRequest::default(), 5).await.unwrap();
        assert_eq!(controller.0.lock().len(), 1, "{case}");
        *has_ended.lock() = true;
        assert_eq!(client.ask(&CreateTopicsRequest::default(), 5).await.is_some(), outlasts_broker, "{case}");
    }
}

#[tokio::test]
async fn no_request_about_this_node_reaches_a_broker() {
    use kafka_protocol::messages::{
        AlterReplicaLogDirsRequest, DescribeLogDirsRequest, ListGroupsRequest, ListGroupsResponse,
        ListTransactionsRequest,
    };
    let (mut client, _, relaying) = Client::of(One::at(broker(|_| Some(Vec::new())).await), false);
    let groups = client.ask(&ListGroupsRequest::default(), 2).await.unwrap();
    assert_eq!(ListGroupsResponse::decode(&mut Bytes::from(groups), 2).unwrap(), ListGroupsResponse::default());
    assert!(client.ask(&ListTransactionsRequest::default(), 0).await.is_some());
    assert!(client.ask(&DescribeLogDirsRequest::default(), 2).await.is_some());
    assert_eq!(client.ask(&AlterReplicaLogDirsRequest::default(), 1).await, None);
    assert!(relaying.await.unwrap().unwrap_err().to_string().contains("has no replicas"));
}

#[test]
fn a_login_without_a_header_is_not_taken_for_a_request() {
    assert_eq!(RequestScope::of_frame(b"\0B\0\0"), RequestScope::NodeInventory);
    assert_eq!(RequestScope::of_frame(b"\0Bob\0password"), RequestScope::Cluster);
}

#[tokio::test]
async fn the_controllers_settings_are_a_brokers_under_the_id_that_was_asked_for() {
    use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
    use kafka_protocol::messages::describe_configs_response::{DescribeConfigsResourceResult, DescribeConfigsResult};
    use kafka_protocol::messages::{DescribeConfigsRequest, DescribeConfigsResponse};
    let response = |id: &str| {
        let config =
            |name, value| DescribeConfigsResourceResult::default().with_name(text(name)).with_value(Some(text(value)));
        let result = DescribeConfigsResult::default().with_resource_type(4).with_resource_name(text(id));
        let configs = vec![config("broker.id", id), config("num.partitions", "1")];
        DescribeConfigsResponse::default().with_results(vec![result.with_configs(configs)])
    };
    let mut body = BytesMut::new();
    response("1").encode(&mut body, 1).unwrap();
    let (mut client, _, _relaying) = Client::of(One::at(broker(move |_| Some(body.to_vec())).await), false);
    for id in ["3000", "1"] {
        let resource = DescribeConfigsResource::default().with_resource_type(4).with_resource_name(text(id));
        let answer = client.ask(&DescribeConfigsRequest::default().with_resources(vec![resource]), 1).await.unwrap();
        assert_eq!(DescribeConfigsResponse::decode(&mut Bytes::from(answer), 1).unwrap(), response(id));
    }
}

#[test]
fn a_broker_is_asked_for_its_own_loggers_and_the_controller_shows_none() {
    use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
    use kafka_protocol::messages::describe_configs_response::{DescribeConfigsResourceResult, DescribeConfigsResult};
    use kafka_protocol::messages::{DescribeConfigsRequest, DescribeConfigsResponse, RequestHeader, ResponseHeader};
    let request = |id: &str| {
        let mut bytes = BytesMut::new();
        let header = RequestHeader::default().with_request_api_key(32).with_request_api_version(1);
        header.encode(&mut bytes, 1).unwrap();
        let resource = DescribeConfigsResource::default().with_resource_type(8).with_resource_name(text(id));
        DescribeConfigsRequest::default().with_resources(vec![resource]).encode(&mut bytes, 1).unwrap();
        bytes.freeze()
    };
    let response = |id: &str, loggers: usize| {
        let mut bytes = BytesMut::new();
        ResponseHeader::default().encode(&mut bytes, 0).unwrap();
        let result = DescribeConfigsResult::default().with_resource_type(8).with_resource_name(text(id));
        let configs = vec![DescribeConfigsResourceResult::default().with_name(text("kafka")); loggers];
        let body = DescribeConfigsResponse::default().with_results(vec![result.with_configs(configs)]);
        body.encode(&mut bytes, 1).unwrap();
        bytes.freeze()
    };
    let redirected = RedirectedRequest::of(&request("3000"), NodeId(3000), NodeId(1)).unwrap();
    assert_eq!(redirected.frame, request("1"));
    assert_eq!(redirected.rename_response(&response("1", 1)), Some(response("3000", 0)));
}
