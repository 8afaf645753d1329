//! A simulated broker in ZooKeeper mode, which may require TLS and SASL.

use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use broker_service::channel::TcpBrokerChannel;
use bytes::{Buf as _, Bytes, BytesMut};
use hmac::{Hmac, KeyInit, Mac};
use kafka_protocol::messages::api_versions_response::ApiVersion;
use kafka_protocol::messages::{
    ApiVersionsResponse, RequestHeader, ResponseHeader, SaslAuthenticateRequest, SaslAuthenticateResponse,
    SaslHandshakeRequest, SaslHandshakeResponse, UpdateMetadataRequest, UpdateMetadataResponse,
};
use kafka_protocol::protocol::{Decodable as _, Encodable, HeaderVersion, StrBytes};
use kafka_wire::client::{ChannelSecurity, SaslCredentials, SaslMechanism};
use metadata_core::id::{BrokerEpoch, IncarnationId, KRaftLeaderEpoch, NodeId, Offset, TopicId, ZkControllerEpoch};
use metadata_core::image::ListenerEndpoint;
use metadata_core::secret::Secret;
use metadata_core::uuid::Uuid;
use migration::propagate::{
    ActingController, BrokerChannel as _, BrokerRequest, ControllerMode, RequestReceiver, RequestStamp, RequestType,
    TopicStates, UpdateMetadataRequest as Planned,
};
use parking_lot::Mutex;
use sha2::{Digest as _, Sha256, Sha512};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::timeout;

/// The limit for every wait.
const PATIENCE: Duration = Duration::from_secs(30);

const NONCE: &str = "rest-of-the-nonce";
const SALT: &[u8] = b"salt";

/// What a broker requires for authentication.
#[derive(Debug, Clone)]
pub(crate) struct Login {
    pub(crate) mechanism: SaslMechanism,
    pub(crate) password: String,
    /// For SCRAM.
    pub(crate) iterations: u32,
    /// Whether it proves that it knows the password.
    pub(crate) honest: bool,
    /// The lifetime of the session, 0 for unlimited.
    pub(crate) lifetime_ms: i64,
}

pub(crate) const USER: &str = "con,tro=ller";
pub(crate) const PASSWORD: &str = "hunter2";

impl Login {
    pub(crate) fn by(mechanism: SaslMechanism) -> Self {
        Self { mechanism, password: PASSWORD.into(), iterations: 4_096, honest: true, lifetime_ms: 0 }
    }
}

/// An event at a broker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum BrokerEvent {
    Connected,
    #[cfg(feature = "tls")]
    NotSecured,
    LoggedIn,
    Refused,
    /// A request, identified by its epoch.
    Told(i64),
    Ended,
}

/// The protocol of a broker's listener.
#[derive(Clone)]
pub(crate) enum Speaks {
    Plaintext,
    #[cfg(feature = "tls")]
    Tls(tokio_rustls::TlsAcceptor),
}

pub(crate) struct Broker {
    port: u16,
    pub(crate) login: Arc<Mutex<Option<Login>>>,
    seen: mpsc::UnboundedReceiver<BrokerEvent>,
    _serving: JoinSet<()>,
}

impl Broker {
    pub(crate) async fn start(speaks: Speaks, login: Option<Login>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let (told, seen) = mpsc::unbounded_channel();
        let login = Arc::new(Mutex::new(login));
        let mut serving = JoinSet::new();
        let logins = Arc::clone(&login);
        serving.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((tcp, _)) = listener.accept().await {
                let login = logins.lock().clone();
                connections.spawn(serve(tcp, speaks.clone(), login, told.clone()));
            }
        });
        Self { port, login, seen, _serving: serving }
    }

    pub(crate) fn receiver(&self, security_protocol: i16) -> RequestReceiver {
        RequestReceiver {
            id: NodeId(1),
            epoch: Some(BrokerEpoch(1)),
            mode: ControllerMode::ZooKeeper,
            incarnation_id: IncarnationId(Uuid::from_u64_pair(1, 1)),
            endpoint: Some(ListenerEndpoint { host: "127.0.0.1".into(), port: self.port, security_protocol }),
        }
    }

    /// The next event.
    pub(crate) async fn next(&mut self) -> BrokerEvent {
        timeout(PATIENCE, self.seen.recv()).await.expect("no event in time").unwrap()
    }

    pub(crate) async fn sees<const N: usize>(&mut self, expected: [BrokerEvent; N]) {
        for (at, expected) in expected.into_iter().enumerate() {
            assert_eq!(self.next().await, expected, "{at}");
        }
    }

    /// Waits for a while without any event: there is no immediate retry.
    pub(crate) async fn is_left_alone(&mut self) {
        let early = timeout(Duration::from_millis(500), self.seen.recv()).await;
        assert!(early.is_err(), "{early:?}");
    }
}

/// A channel with one request for the broker.
pub(crate) async fn channel(broker: &Broker, security_protocol: i16, security: ChannelSecurity) -> TcpBrokerChannel {
    channel_with(broker, security_protocol, security, 0).await
}

/// The same, with a request that contains this many topics.
pub(crate) async fn channel_with(
    broker: &Broker,
    security_protocol: i16,
    security: ChannelSecurity,
    topics: u64,
) -> TcpBrokerChannel {
    let channel = TcpBrokerChannel::new(security);
    channel.open(&broker.receiver(security_protocol), None).await.unwrap();
    channel.send(NodeId(1), vec![request(1, topics)], Offset(0)).await.unwrap();
    channel
}

pub(crate) async fn tell(channel: &TcpBrokerChannel, epoch: i64) {
    channel.send(NodeId(1), vec![request(epoch, 0)], Offset(0)).await.unwrap();
}

pub(crate) fn credentials(mechanism: SaslMechanism, password: &str) -> SaslCredentials {
    SaslCredentials { mechanism, user: USER.into(), password: Secret::new(password) }
}

fn request(epoch: i64, topics: u64) -> BrokerRequest {
    let controller =
        ActingController { id: NodeId(3000), zk_epoch: ZkControllerEpoch(5), kraft_epoch: KRaftLeaderEpoch(7) };
    let topic = |number| TopicStates {
        name: format!("{number:0>249}").into(),
        id: TopicId(Uuid::from_u64_pair(1, number)),
        partitions: Vec::new(),
    };
    BrokerRequest::UpdateMetadata(Planned {
        stamp: RequestStamp { controller, mode: ControllerMode::KRaft, broker_epoch: Some(BrokerEpoch(epoch)) },
        request_type: RequestType::Incremental,
        topics: (0..topics).map(topic).collect(),
        live_brokers: Vec::new().into(),
    })
}

async fn serve(tcp: TcpStream, speaks: Speaks, login: Option<Login>, told: mpsc::UnboundedSender<BrokerEvent>) {
    told.send(BrokerEvent::Connected).unwrap();
    match speaks {
        Speaks::Plaintext => converse(tcp, login, &told).await,
        #[cfg(feature = "tls")]
        Speaks::Tls(acceptor) => match acceptor.accept(tcp).await {
            Ok(stream) => converse(stream, login, &told).await,
            Err(_) => told.send(BrokerEvent::NotSecured).unwrap(),
        },
    }
    told.send(BrokerEvent::Ended).unwrap();
}

async fn converse(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    login: Option<Login>,
    told: &mpsc::UnboundedSender<BrokerEvent>,
) {
    let mut known = login.is_none();
    let mut scram = None;
    while let Some((header, mut body)) = asked(&mut stream).await {
        let id = header.correlation_id;
        let version = header.request_api_version;
        match (header.request_api_key, &login) {
            (17, Some(login)) => {
                let wanted = SaslHandshakeRequest::decode(&mut body, version).unwrap().mechanism;
                let code = if *wanted == *login.mechanism.name() { 0 } else { 33 };
                let mechanisms = vec![StrBytes::from_static_str(login.mechanism.name())];
                let answer = SaslHandshakeResponse::default().with_error_code(code).with_mechanisms(mechanisms);
                send(&mut stream, &answer, id, version).await;
                if code != 0 {
                    told.send(BrokerEvent::Refused).unwrap();
                    return;
                }
            }
            (36, Some(login)) => {
                let message = SaslAuthenticateRequest::decode(&mut body, version).unwrap().auth_bytes;
                let answer = match login.answer(&mut scram, &message) {
                    Step::GoOn(bytes) => SaslAuthenticateResponse::default().with_auth_bytes(bytes.into()),
                    Step::Known(bytes) => {
                        known = true;
                        told.send(BrokerEvent::LoggedIn).unwrap();
                        SaslAuthenticateResponse::default()
                            .with_auth_bytes(bytes.into())
                            .with_session_lifetime_ms(login.lifetime_ms)
                    }
                    Step::Unknown => {
                        told.send(BrokerEvent::Refused).unwrap();
                        SaslAuthenticateResponse::default()
                            .with_error_code(58)
                            .with_error_message(Some(StrBytes::from_static_str("no\nsuch user")))
                    }
                };
                send(&mut stream, &answer, id, version).await;
                if answer.error_code != 0 {
                    return;
                }
            }
            (18, _) if known => {
                // The newest Fetch of Kafka 3.9.
                let fetch = ApiVersion::default().with_api_key(1).with_max_version(17);
                send(&mut stream, &ApiVersionsResponse::default().with_api_keys(vec![fetch]), id, version).await;
            }
            (6, _) if known => {
                let request = UpdateMetadataRequest::decode(&mut body, version).unwrap();
                told.send(BrokerEvent::Told(request.broker_epoch)).unwrap();
                send(&mut stream, &UpdateMetadataResponse::default(), id, version).await;
            }
            (key, _) => panic!("request {key} comes too early, or not at all"),
        }
        assert_eq!(body.remaining(), 0);
    }
}

async fn asked(stream: &mut (impl AsyncRead + Unpin)) -> Option<(RequestHeader, Bytes)> {
    let length = stream.read_u32().await.ok()?;
    assert!(length < 1 << 20, "this is not a request");
    let mut bytes = vec![0; usize::try_from(length).unwrap()];
    stream.read_exact(&mut bytes).await.ok()?;
    let mut bytes = Bytes::from(bytes);
    let key = i16::from_be_bytes([bytes[0], bytes[1]]);
    let header = RequestHeader::decode(&mut bytes, if key == 17 || key == 18 { 1 } else { 2 }).unwrap();
    assert_eq!(header.client_id.as_deref(), Some("3000"));
    let version = match key {
        17 => 1,
        18 => 0,
        36 => 2,
        _ => 8,
    };
    assert_eq!(header.request_api_version, version);
    Some((header, bytes))
}

async fn send<R: Encodable + HeaderVersion>(stream: &mut (impl AsyncWrite + Unpin), answer: &R, id: i32, version: i16) {
    let mut frame = BytesMut::from(&[0; 4][..]);
    ResponseHeader::default().with_correlation_id(id).encode(&mut frame, R::header_version(version)).unwrap();
    answer.encode(&mut frame, version).unwrap();
    let length = u32::try_from(frame.len() - 4).unwrap();
    frame[..4].copy_from_slice(&length.to_be_bytes());
    // The client may have closed the connection.
    if stream.write_all(&frame).await.is_ok() {
        drop(stream.flush().await);
    }
}

enum Step {
    GoOn(Vec<u8>),
    Known(Vec<u8>),
    Unknown,
}

impl Login {
    /// The server's side. `scram` has the previous messages.
    fn answer(&self, scram: &mut Option<String>, message: &[u8]) -> Step {
        let message = str::from_utf8(message).unwrap();
        if self.mechanism == SaslMechanism::Plain {
            let known = message == format!("\0{USER}\0{}", self.password);
            return if known { Step::Known(Vec::new()) } else { Step::Unknown };
        }
        let Some(said) = scram.take() else {
            let bare = message.strip_prefix("n,,").unwrap();
            let nonce = bare.strip_prefix("n=con=2Ctro=3Dller,r=").unwrap();
            assert!(nonce.len() >= 20 && !nonce.contains(','));
            let challenge = format!("r={nonce}{NONCE},s={},i={}", STANDARD.encode(SALT), self.iterations);
            *scram = Some(format!("{bare},{challenge}"));
            return Step::GoOn(challenge.into_bytes());
        };
        let (last, proof) = message.split_once(",p=").unwrap();
        let nonce = said.split(",r=").nth(1).unwrap().split(',').next().unwrap();
        assert_eq!(last, format!("c=biws,r={nonce}{NONCE}"));
        let exchanged = format!("{said},{last}");
        let (server_key, stored_key) = match self.mechanism {
            SaslMechanism::ScramSha512 => keys::<Hmac<Sha512>>(&self.salted(), |key| Sha512::digest(key).to_vec()),
            _ => keys::<Hmac<Sha256>>(&self.salted(), |key| Sha256::digest(key).to_vec()),
        };
        let mask = self.sign(&stored_key, &exchanged);
        let signature = self.sign(&server_key, &exchanged);
        let client_key: Vec<u8> =
            STANDARD.decode(proof).unwrap().iter().zip(&mask).map(|(proof, mask)| proof ^ mask).collect();
        let known = match self.mechanism {
            SaslMechanism::ScramSha512 => Sha512::digest(client_key).to_vec(),
            _ => Sha256::digest(client_key).to_vec(),
        };
        if known != stored_key && self.honest {
            return Step::Unknown;
        }
        let signature = if self.honest { signature } else { vec![7; signature.len()] };
        Step::Known(format!("v={}", STANDARD.encode(signature)).into_bytes())
    }

    fn salted(&self) -> Vec<u8> {
        let mut salted = vec![0; if self.mechanism == SaslMechanism::ScramSha512 { 64 } else { 32 }];
        let password = self.password.as_bytes();
        match self.mechanism {
            SaslMechanism::ScramSha512 => {
                pbkdf2::pbkdf2_hmac::<Sha512>(password, SALT, self.iterations, &mut salted);
            }
            _ => pbkdf2::pbkdf2_hmac::<Sha256>(password, SALT, self.iterations, &mut salted),
        }
        salted
    }

    fn sign(&self, key: &[u8], message: &str) -> Vec<u8> {
        match self.mechanism {
            SaslMechanism::ScramSha512 => mac::<Hmac<Sha512>>(key, message.as_bytes()),
            _ => mac::<Hmac<Sha256>>(key, message.as_bytes()),
        }
    }
}

fn mac<M: Mac + KeyInit>(key: &[u8], message: &[u8]) -> Vec<u8> {
    <M as KeyInit>::new_from_slice(key).unwrap().chain_update(message).finalize().into_bytes().to_vec()
}

/// The server's key, and the stored form of the client's.
fn keys<M: Mac + KeyInit>(salted: &[u8], hash: impl Fn(Vec<u8>) -> Vec<u8>) -> (Vec<u8>, Vec<u8>) {
    (mac::<M>(salted, b"Server Key"), hash(mac::<M>(salted, b"Client Key")))
}
