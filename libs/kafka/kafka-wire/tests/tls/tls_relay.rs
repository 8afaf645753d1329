//! A controller that acts as one of several brokers with TLS: it relays requests that are not for a controller.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use kafka_protocol::messages::ApiVersionsResponse;
use kafka_protocol::messages::api_versions_response::ApiVersion;
use kafka_wire::client::{BrokerFiles, ChannelSecurity, IdentityFiles};
use kafka_wire::error::ConnectionError;
use kafka_wire::network::TcpTransport;
use kafka_wire::server::{
    ClientCertificates, ClientLogin, ListenerFiles, ListenerLimits, ListenerSecurity, RelayTargets, Request,
    RequestCaller, RequestHandler, Response, UpstreamConnection, listen_as_relay,
};
use metadata_core::id::NodeId;
use metadata_core::image::ListenerEndpoint;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;
use tokio_rustls::rustls::pki_types::ServerName;

use crate::certificates::{acceptor, connector, file};

/// The limit for every wait.
const PATIENCE: Duration = Duration::from_secs(30);

/// Metadata, in version 0.
const METADATA: [u8; 14] = [0, 0, 0, 10, 0, 3, 0, 0, 0, 0, 0, 7, 0xff, 0xff];

struct NoHandler;

#[async_trait]
impl RequestHandler for NoHandler {
    async fn answer(&self, _: &RequestCaller, request: Request, _: i16) -> Response {
        panic!("{} is not for brokers", request.name())
    }

    fn has_cluster_action(&self, _: &RequestCaller) -> bool {
        false
    }
}

struct OneBroker {
    security: ChannelSecurity,
    at: ListenerEndpoint,
}

#[async_trait]
impl RelayTargets for OneBroker {
    fn own_id(&self) -> NodeId {
        NodeId(3000)
    }

    async fn connect(&self) -> Result<UpstreamConnection, ConnectionError> {
        Ok(UpstreamConnection {
            id: NodeId(1),
            stream: self.security.connect_for_others(&self.at).await.map_err(ConnectionError::new)?,
        })
    }

    /// As if it supported Metadata alone.
    async fn fetch_api_versions(&self) -> Result<ApiVersionsResponse, ConnectionError> {
        let metadata = ApiVersion::default().with_api_key(3).with_max_version(12);
        Ok(ApiVersionsResponse::default().with_api_keys(vec![metadata]))
    }

    fn has_better_broker(&self, _: NodeId) -> bool {
        false
    }

    fn may_authorize_by_host(&self, _: Option<&kafka_common::KafkaPrincipal>) -> bool {
        false
    }

    fn needs_broker_plugin(&self, _: &kafka_wire::server::Request, _: &kafka_common::KafkaPrincipal) -> bool {
        false
    }

    async fn list_brokers(&self) -> Option<kafka_protocol::messages::MetadataResponse> {
        Some(kafka_protocol::messages::MetadataResponse::default().with_controller_id(3000.into()))
    }

    async fn describe_self(&self) -> Option<kafka_protocol::messages::metadata_response::MetadataResponseBroker> {
        None
    }

    fn delegation_token_owner(&self, _: &str) -> Option<kafka_common::KafkaPrincipal> {
        None
    }
}

async fn frame(stream: &mut (impl AsyncRead + Unpin)) -> std::io::Result<Vec<u8>> {
    let length = stream.read_u32().await?;
    let mut frame = vec![0; usize::try_from(length).unwrap()];
    stream.read_exact(&mut frame).await.map(|_| frame)
}

async fn send(stream: &mut (impl AsyncWrite + Unpin), bytes: &[u8]) {
    stream.write_all(bytes).await.unwrap();
    stream.flush().await.unwrap();
}

/// A broker that sends the first request back. With `demanding`, clients must show a certificate.
async fn echo(demanding: bool) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(async move {
        let (tcp, _) = listener.accept().await.unwrap();
        let Ok(mut stream) = acceptor("ours-here", demanding).accept(tcp).await else { return };
        let Ok(request) = frame(&mut stream).await else { return };
        send(&mut stream, &[&u32::try_from(request.len()).unwrap().to_be_bytes(), &request[..]].concat()).await;
    });
    port
}

#[tokio::test(flavor = "multi_thread")]
async fn what_others_ask_is_passed_on_over_tls_and_never_in_our_name() {
    let ssl = 1;
    let sasl_ssl = 3;
    for (security_protocol, demanding, answered) in [
        (ssl, false, true),
        // The broker would mistake the client for this controller.
        (ssl, true, false),
        // It uses the client's SASL user.
        (sasl_ssl, true, true),
    ] {
        let identity = IdentityFiles { certificate: file("ours-here"), key: file("ours-here") };
        let files = BrokerFiles { authorities: file("ours-ca"), identity: Some(identity), verify_host: true };
        let at = ListenerEndpoint { host: "localhost".into(), port: echo(demanding).await, security_protocol };
        let neighbours = OneBroker { security: ChannelSecurity::default().with_tls(&files).unwrap(), at };
        let certificate = file("ours-here");
        let key = file("ours-here");
        let files = ListenerFiles {
            certificate,
            key,
            clients: ClientCertificates::NotAsked,
            principal_rules: None,
            policy: Default::default(),
        };
        let port = listen_as_relay(
            &TcpTransport,
            "127.0.0.1:0",
            Arc::new(NoHandler),
            ListenerLimits::default(),
            ListenerSecurity::default().with_tls(&files).unwrap(),
            if security_protocol == sasl_ssl { ClientLogin::Sasl } else { ClientLogin::None },
            Arc::new(neighbours),
        )
        .await
        .unwrap();
        let tcp = TcpStream::connect(port.address).await.unwrap();
        let mut client = connector(None).connect(ServerName::try_from("localhost").unwrap(), tcp).await.unwrap();
        send(&mut client, &METADATA).await;
        let answer = timeout(PATIENCE, frame(&mut client)).await.unwrap().ok();
        assert_eq!(answer.as_deref(), answered.then_some(&METADATA[4..]), "{security_protocol}, {demanding}");
    }
}

/// Where clients authenticate with certificates, nothing is relayed, and the metadata log, which has credentials, can't
/// be read.
#[tokio::test(flavor = "multi_thread")]
async fn where_certificates_count_only_a_controllers_business_is_answered() {
    const API_VERSIONS: [u8; 14] = [0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 7, 0xff, 0xff];
    const TOO_NEW: [u8; 14] = [0, 0, 0, 10, 0, 18, 0, 99, 0, 0, 0, 7, 0xff, 0xff];
    const FETCH_SNAPSHOT: [u8; 14] = [0, 0, 0, 10, 0, 59, 0, 0, 0, 0, 0, 7, 0xff, 0xff];
    let clients = ClientCertificates::Required(file("ours-ca"));
    let files = ListenerFiles {
        certificate: file("ours-here"),
        key: file("ours-here"),
        clients,
        principal_rules: None,
        policy: Default::default(),
    };
    let security = ListenerSecurity::default().with_tls(&files).unwrap();
    let nowhere = ListenerEndpoint { host: "localhost".into(), port: 1, security_protocol: 1 };
    let port = listen_as_relay(
        &TcpTransport,
        "127.0.0.1:0",
        Arc::new(NoHandler),
        ListenerLimits::default(),
        security,
        ClientLogin::Certificate,
        Arc::new(OneBroker { security: ChannelSecurity::default(), at: nowhere }),
    );
    let port = port.await.unwrap();
    for (request, identity, answered) in [
        (API_VERSIONS, Some("ours-here"), true),
        (TOO_NEW, Some("ours-here"), true),
        (API_VERSIONS, None, false),
        (METADATA, Some("ours-here"), false),
        (FETCH_SNAPSHOT, Some("ours-here"), false),
    ] {
        let tcp = TcpStream::connect(port.address).await.unwrap();
        let client = connector(identity).connect(ServerName::try_from("localhost").unwrap(), tcp).await;
        let Ok(mut client) = client else { panic!("the listener's own certificate is good") };
        // Without a certificate the connection may be closed before the request is written.
        let _ = client.write_all(&request).await;
        let _ = client.flush().await;
        let answer = timeout(PATIENCE, frame(&mut client)).await.unwrap();
        assert_eq!(answer.is_ok(), answered, "{request:?}, {identity:?}");
        // Correlation id, error, number of requests, and the first: clients need Metadata, though it is not answered.
        if request == API_VERSIONS
            && let Ok(answer) = answer
        {
            let keys: Vec<_> = answer[10..].chunks(6).map(|entry| i16::from_be_bytes([entry[0], entry[1]])).collect();
            assert!(keys.contains(&3) && keys.contains(&67), "{keys:?}");
        }
    }
}
