//! Brokers that connect over TLS.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::{BufMut as _, BytesMut};
use kafka_protocol::messages::ApiVersionsResponse;
use kafka_wire::network::TcpTransport;
use kafka_wire::server::{
    ClientCertificates, ListenerFiles, ListenerLimits, ListenerPort, ListenerSecurity, Request, RequestCaller,
    RequestHandler, Response, listen,
};
use metadata_core::error::ErrorKind;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::pki_types::ServerName;

use crate::certificates::{connector, file};

/// The limit for every wait.
const PATIENCE: Duration = Duration::from_secs(30);

/// Reports which principal sent a request.
struct Witness(mpsc::UnboundedSender<String>);

#[async_trait]
impl RequestHandler for Witness {
    async fn answer(&self, caller: &RequestCaller, _: Request, _: i16) -> Response {
        self.0.send(caller.principal.to_string()).unwrap();
        Response::ApiVersions(ApiVersionsResponse::default())
    }

    fn has_cluster_action(&self, _: &RequestCaller) -> bool {
        false
    }
}

struct TestListener {
    port: ListenerPort,
    asked: mpsc::UnboundedReceiver<String>,
}

impl TestListener {
    async fn start(clients: ClientCertificates, limits: ListenerLimits) -> Self {
        let (told, asked) = mpsc::unbounded_channel();
        let certificate = file("ours-here");
        let key = file("ours-here");
        let security = ListenerSecurity::default()
            .with_tls(&ListenerFiles { certificate, key, clients, principal_rules: None, policy: Default::default() })
            .unwrap();
        let port = listen(&TcpTransport, "127.0.0.1:0", Arc::new(Witness(told)), limits, security).await.unwrap();
        Self { port, asked }
    }

    fn address(&self) -> SocketAddr {
        self.port.address
    }

    /// A broker with this certificate connects and sends a request. Returns its principal, or `None` if it gets no
    /// response.
    async fn principal_of(&mut self, shown: Option<&str>) -> Option<String> {
        let mut stream = secured(self.address(), shown).await?;
        let answered = timeout(PATIENCE, ask(&mut stream)).await.unwrap();
        let principal = self.asked.try_recv().ok();
        assert_eq!(answered, principal.is_some());
        principal
    }
}

async fn secured(to: SocketAddr, shown: Option<&str>) -> Option<TlsStream<TcpStream>> {
    let tcp = TcpStream::connect(to).await.unwrap();
    let name = ServerName::try_from("localhost").unwrap();
    timeout(PATIENCE, connector(shown).connect(name, tcp)).await.unwrap().ok()
}

/// Sends ApiVersions in version 0. Returns whether it is answered.
async fn ask(stream: &mut (impl AsyncRead + AsyncWrite + Unpin)) -> bool {
    let mut frame = BytesMut::new();
    frame.put_slice(&[0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 7, 0xff, 0xff]);
    let asking = async {
        stream.write_all(&frame).await?;
        stream.flush().await?;
        let length = stream.read_u32().await?;
        stream.read_exact(&mut vec![0; usize::try_from(length).unwrap()]).await
    };
    asking.await.is_ok()
}

async fn is_closed(mut stream: TcpStream) -> bool {
    let mut rest = Vec::new();
    // A reset also counts as the end.
    timeout(PATIENCE, stream.read_to_end(&mut rest)).await.is_ok()
}

const SUBJECT: &str = "User:CN=broker-1,OU=x,O=y";

#[tokio::test(flavor = "multi_thread")]
async fn a_broker_goes_by_the_subject_of_its_certificate() {
    let ours = || file("ours-ca");
    for (clients, without, with) in [
        (ClientCertificates::Required(ours()), None, Some(SUBJECT)),
        (ClientCertificates::Requested(ours()), Some("User:ANONYMOUS"), Some(SUBJECT)),
        (ClientCertificates::NotAsked, Some("User:ANONYMOUS"), Some("User:ANONYMOUS")),
    ] {
        let told = format!("{clients:?}");
        let mut listening = TestListener::start(clients.clone(), ListenerLimits::default()).await;
        assert_eq!(listening.principal_of(None).await.as_deref(), without, "{told}");
        assert_eq!(listening.principal_of(Some("ours-here")).await.as_deref(), with, "{told}");
        // An untrusted certificate is worse than none.
        let stranger = listening.principal_of(Some("stranger-here")).await;
        assert_eq!(stranger.is_some(), clients == ClientCertificates::NotAsked, "{told}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_handshake_closes_only_its_own_connection() {
    let clients = ClientCertificates::Required(file("ours-ca"));
    let mut listening = TestListener::start(clients, ListenerLimits::default()).await;
    let mut bystander = secured(listening.address(), Some("ours-here")).await.unwrap();
    assert!(ask(&mut bystander).await);
    let silent = TcpStream::connect(listening.address()).await.unwrap();
    let plain_request = [0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 7, 0xff, 0xff];
    for garbage in [&plain_request[..], b"GET / HTTP/1.1\r\n\r\n", &[0xff; 1 << 12], &[0x16, 3, 1, 0, 2, 1, 0]] {
        let mut stream = TcpStream::connect(listening.address()).await.unwrap();
        stream.write_all(garbage).await.unwrap();
        stream.shutdown().await.unwrap();
        assert!(is_closed(stream).await, "{garbage:?}");
    }
    while listening.asked.try_recv().is_ok() {}
    assert_eq!(listening.principal_of(None).await, None);
    assert!(ask(&mut bystander).await);
    assert_eq!(listening.asked.recv().await.as_deref(), Some(SUBJECT));
    drop(silent);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_handshake_that_is_under_way_counts_as_a_connection() {
    let limits = ListenerLimits { connections_max: 2, ..ListenerLimits::default() };
    let mut listening = TestListener::start(ClientCertificates::NotAsked, limits).await;
    let silent = TcpStream::connect(listening.address()).await.unwrap();
    let mut open = secured(listening.address(), None).await.unwrap();
    assert!(ask(&mut open).await);
    // Its slot goes to the next connection.
    assert!(listening.principal_of(None).await.is_some());
    assert!(is_closed(silent).await);
    assert!(ask(&mut open).await);
}

#[test]
fn files_that_can_not_be_used_are_named() {
    let folder = tempfile::tempdir().unwrap();
    let garbage = folder.path().join("garbage.pem");
    std::fs::write(&garbage, "no certificate").unwrap();
    let encrypted = folder.path().join("encrypted.pem");
    let from = file("ours-here");
    let to = encrypted.clone();
    let made = std::process::Command::new("openssl")
        .args(["pkcs8", "-topk8", "-passout", "pass:hunter2", "-in"])
        .args([&from.into_os_string(), std::ffi::OsStr::new("-out"), to.as_os_str()])
        .status();
    assert!(made.unwrap().success());
    let files = |certificate: &std::path::Path, key: &std::path::Path, clients| ListenerFiles {
        certificate: certificate.into(),
        key: key.into(),
        clients,
        principal_rules: None,
        policy: Default::default(),
    };
    let own = file("ours-here");
    let none = ClientCertificates::NotAsked;
    for (files, parts) in [
        (files(&garbage, &own, none.clone()), &["garbage.pem", "no certificate"][..]),
        (files(&own, &garbage, none.clone()), &["garbage.pem"]),
        (files(&own, &encrypted, none.clone()), &["encrypted.pem", "is encrypted", "openssl pkey"]),
        (files(&own, &file("stranger-here"), none), &["ours-here.pem"]),
        (files(&own, &own, ClientCertificates::Required(garbage.clone())), &["garbage.pem"]),
        (files(&own, &own, ClientCertificates::Requested(folder.path().join("none.pem"))), &["none.pem"]),
    ] {
        let error = ListenerSecurity::default().with_tls(&files).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Invalid);
        for part in parts {
            assert!(error.to_string().contains(part), "{error}");
        }
    }
}
