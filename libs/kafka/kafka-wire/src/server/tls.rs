//! TLS at a listener, with or without client certificates.

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use kafka_common::KafkaPrincipal;
use metadata_core::error::{Error, ErrorKind, Result};
use pem_files::{ReloadingValue, unusable};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::client::verify_server_name;
use tokio_rustls::rustls::pki_types::ServerName;
use tokio_rustls::rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use tokio_rustls::rustls::{CertificateError, Error as TlsError, ServerConfig, SupportedCipherSuite};
use tokio_rustls::server::TlsStream;

use super::connection::RequestHandler;
use super::login::record_failed_login;
use super::principal_rules::PrincipalRules;
use super::security::{ClientCertificates, ListenerFiles, TlsPolicy};
use super::subject::subject;
use crate::error::ConnectionError;

/// A handshake must finish within this time.
const HANDSHAKE_WITHIN: Duration = Duration::from_secs(10);

/// The principal that the first certificate in these files gets.
///
/// # Errors
/// `Invalid`: a file or the rules can't be used, with the reason.
pub(super) fn principal_of(files: &ListenerFiles) -> Result<KafkaPrincipal> {
    let certificates = pem_files::read_certificates(&files.certificate)?;
    let rules = rules_of(files)?;
    let principal = certificates
        .first()
        .ok_or_else(|| ConnectionError::new("it has no certificate"))
        .and_then(|certificate| map_to_principal(certificate, &rules));
    principal.map_err(|reason| unusable(&files.certificate, reason))
}

/// Whether Java accepts the first certificate in these files as valid for `host`. Unlike rustls, Java falls back on the
/// subject's CN if there is no DNS name among the subject alternative names (`sun.security.util.HostnameChecker`).
pub(super) fn names_host(files: &ListenerFiles, host: &str) -> Result<bool> {
    let certificates = pem_files::read_certificates(&files.certificate)?;
    let first = certificates.first().ok_or_else(|| unusable(&files.certificate, "it has no certificate".to_owned()))?;
    let parsed = ParsedCertificate::try_from(first).map_err(|error| unusable(&files.certificate, error.to_string()))?;
    let Ok(name) = ServerName::try_from(host) else { return Ok(false) };

    match verify_server_name(&parsed, &name) {
        Err(TlsError::InvalidCertificate(CertificateError::NotValidForNameContext { presented, .. })) => {
            let has_dns_names = presented.iter().any(|alternative| alternative.starts_with("DnsName"));
            let has_host_as_common_name =
                |subject: String| subject.split(',').any(|part| part.eq_ignore_ascii_case(&format!("CN={host}")));
            Ok(matches!(name, ServerName::DnsName(_))
                && !has_dns_names
                && subject(first).is_some_and(has_host_as_common_name))
        }
        verified => Ok(verified.is_ok()),
    }
}

fn rules_of(files: &ListenerFiles) -> Result<PrincipalRules> {
    let rules = PrincipalRules::parse(files.principal_rules.as_deref().unwrap_or_default());
    rules.map_err(|reason| Error::not_applied(ErrorKind::Invalid, format!("ssl.principal.mapping.rules: {reason}")))
}

/// The principal of a certificate, or why it has none.
fn map_to_principal(
    certificate: &[u8],
    rules: &PrincipalRules,
) -> std::result::Result<KafkaPrincipal, ConnectionError> {
    let subject =
        subject(certificate).ok_or_else(|| ConnectionError::new("the subject of its certificate can't be read"))?;
    let name = rules.name_of(&subject);
    name.map(KafkaPrincipal::user)
        .ok_or_else(|| ConnectionError::new(format!("ssl.principal.mapping.rules has no rule for {subject}")))
}

/// Whether `policy` allows this cipher suite and its protocol version.
fn is_allowed(suite: &SupportedCipherSuite, policy: &TlsPolicy) -> bool {
    let protocol = if suite.tls13().is_some() { "TLSv1.3" } else { "TLSv1.2" };
    // rustls writes `TLS13_` where Java and the standard write `TLS_`.
    let name = suite.suite().as_str().unwrap_or_default().replace("TLS13_", "TLS_");
    let allows = |names: &[String], name: &str| names.is_empty() || names.iter().any(|allowed| allowed == name);
    allows(&policy.protocols, protocol) && allows(&policy.cipher_suites, &name)
}

/// A listener's certificate, and whether it asks clients for one.
#[derive(Clone)]
pub struct ListenerTls {
    acceptor: Arc<ReloadingValue<TlsAcceptor>>,
    rules: Arc<PrincipalRules>,
}

impl fmt::Debug for ListenerTls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ListenerTls").finish_non_exhaustive()
    }
}

impl ListenerTls {
    pub(super) fn read(files: &ListenerFiles) -> Result<Self> {
        let rules = Arc::new(rules_of(files)?);
        let ListenerFiles { certificate, key, clients, .. } = files.clone();
        let mut watched = vec![certificate, key];
        match clients {
            ClientCertificates::NotAsked => {}
            ClientCertificates::Requested(authorities) | ClientCertificates::Required(authorities) => {
                watched.push(authorities);
            }
        }
        let files = files.clone();
        Ok(Self { acceptor: Arc::new(ReloadingValue::new(watched, move || Self::build_acceptor(&files))?), rules })
    }

    fn build_acceptor(files: &ListenerFiles) -> Result<TlsAcceptor> {
        let ListenerFiles { certificate, key, clients, policy, .. } = files;
        let mut provider = Arc::unwrap_or_clone(pem_files::provider());
        provider.cipher_suites.retain(|suite| is_allowed(suite, policy));
        if provider.cipher_suites.is_empty() {
            let reason = "ssl.enabled.protocols and ssl.cipher.suites allow no suite that these controllers have: they have \
                          TLSv1.3, and TLSv1.2 with ECDHE and AES-GCM or ChaCha20";
            return Err(Error::not_applied(ErrorKind::Invalid, reason));
        }
        let mut versions = Vec::from_iter(provider.cipher_suites.iter().map(|suite| suite.version()));
        versions.dedup();
        let provider = Arc::new(provider);

        let verifier = match clients {
            ClientCertificates::NotAsked => WebPkiClientVerifier::no_client_auth(),
            ClientCertificates::Requested(authorities) | ClientCertificates::Required(authorities) => {
                let roots = pem_files::read_authorities(authorities)?;
                let verifier = WebPkiClientVerifier::builder_with_provider(roots, Arc::clone(&provider));
                let optional = matches!(clients, ClientCertificates::Requested(_));
                let verifier = if optional { verifier.allow_unauthenticated() } else { verifier };
                verifier.build().map_err(|error| unusable(authorities, error))?
            }
        };

        let config = ServerConfig::builder_with_provider(provider)
            .with_protocol_versions(&versions)
            .map_err(|error| unusable(certificate, error))?
            .with_client_cert_verifier(verifier)
            .with_single_cert(pem_files::read_certificates(certificate)?, pem_files::read_private_key(key)?)
            .map_err(|error| unusable(certificate, error))?;
        Ok(TlsAcceptor::from(Arc::new(config)))
    }

    /// Performs the TLS handshake, and determines the client's principal.
    pub(super) async fn accept<S: AsyncRead + AsyncWrite + Unpin>(
        &self,
        plain: S,
        address: SocketAddr,
        service: &dyn RequestHandler,
    ) -> std::result::Result<(TlsStream<S>, KafkaPrincipal), ConnectionError> {
        let stream = match timeout(HANDSHAKE_WITHIN, self.acceptor.current().accept(plain)).await {
            Ok(Ok(stream)) => stream,
            Ok(Err(error)) => {
                // Any other kind of error means that the client has disconnected, as a load balancer's probe does.
                if error.kind() == std::io::ErrorKind::InvalidData {
                    record_failed_login(service, address, "TLS", None, &error.to_string());
                }
                return Err(ConnectionError::new(format!("its TLS handshake failed: {error}")));
            }
            Err(_) => {
                return Err(ConnectionError::new(format!(
                    "its TLS handshake did not finish within {} s",
                    HANDSHAKE_WITHIN.as_secs()
                )));
            }
        };

        let presented = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
        let principal = presented.map(|certificate| map_to_principal(certificate, &self.rules)).transpose();
        let principal =
            principal.inspect_err(|reason| record_failed_login(service, address, "TLS", None, &reason.to_string()))?;
        let principal = principal.unwrap_or_else(KafkaPrincipal::anonymous);
        Ok((stream, principal))
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use tokio::io::AsyncReadExt as _;

    use super::*;
    use crate::server::{ListenerRefusal, Request, RequestCaller, Response};

    /// Records the kinds of refusals.
    #[derive(Default)]
    struct RefusalLog(parking_lot::Mutex<Vec<String>>);

    #[async_trait::async_trait]
    impl RequestHandler for RefusalLog {
        async fn answer(&self, _: &RequestCaller, request: Request, _: i16) -> Response {
            panic!("{}", request.name())
        }

        fn has_cluster_action(&self, _: &RequestCaller) -> bool {
            false
        }

        fn note_refusal(&self, refusal: ListenerRefusal) {
            self.0.lock().push(refusal.kind);
        }
    }

    fn tls(folder: &std::path::Path) -> ListenerTls {
        tls_with(folder, ClientCertificates::NotAsked, TlsPolicy::default())
    }

    fn tls_with(folder: &std::path::Path, clients: ClientCertificates, policy: TlsPolicy) -> ListenerTls {
        let line = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 -subj /CN=own -keyout key.pem -out own.pem";
        let run = Command::new("openssl").args(line.split(' ')).current_dir(folder).output();
        let output = run.unwrap_or_else(|error| panic!("this test needs the program openssl: {error}"));
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        let certificate = folder.join("own.pem");
        let key = folder.join("key.pem");
        ListenerTls::read(&ListenerFiles { certificate, key, clients, principal_rules: None, policy }).unwrap()
    }

    #[tokio::test]
    async fn our_probe_reads_the_certificate_of_an_mtls_listener_without_a_failed_login() {
        use crate::client::{ListenerProbe, try_listener};
        let folder = tempfile::tempdir().unwrap();
        let socket = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = socket.local_addr().unwrap().port();
        let endpoint = metadata_core::image::ListenerEndpoint { host: "127.0.0.1".into(), port, security_protocol: 1 };
        for (protocol, probe, failed_logins) in [
            ("TLSv1.3", ListenerProbe::UpToCredentials(None), 1),
            ("TLSv1.3", ListenerProbe::UpToCertificate, 0),
            ("TLSv1.2", ListenerProbe::UpToCertificate, 0),
        ] {
            let policy = TlsPolicy { protocols: [protocol.to_owned()].into(), ..TlsPolicy::default() };
            let tls = tls_with(folder.path(), ClientCertificates::Required(folder.path().join("own.pem")), policy);
            let service = RefusalLog::default();
            let serving = async {
                let (plain, address) = socket.accept().await.unwrap();
                tls.accept(plain, address, &service).await.map(|_| ()).unwrap_err();
            };
            let (answer, ()) = tokio::join!(try_listener(&crate::network::TcpTransport, &endpoint, &probe), serving);
            assert_eq!(service.0.lock().len(), failed_logins, "{protocol} {probe:?}");
            assert!(answer.certificate.is_some(), "{protocol} {probe:?}: {answer:?}");
            assert_eq!(ListenerProbe::repeating(&answer), ListenerProbe::UpToCertificate);
        }
    }

    #[test]
    fn only_the_versions_and_suites_of_the_policy_are_offered() {
        let names = |text: &str| text.split_whitespace().map(str::to_owned).collect();
        for (protocols, cipher_suites, expected) in [
            ("", "", 9),
            ("TLSv1.3", "", 3),
            ("TLSv1.3", "TLS_AES_256_GCM_SHA384 TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384", 1),
            ("TLSv1.2 TLSv1.3", "TLS_AES_256_GCM_SHA384 TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384", 2),
            ("TLSv1.1", "", 0),
        ] {
            let policy = TlsPolicy { protocols: names(protocols), cipher_suites: names(cipher_suites) };
            let count = pem_files::provider().cipher_suites.iter().filter(|suite| is_allowed(suite, &policy)).count();
            assert_eq!(count, expected, "{policy:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn who_does_not_go_on_with_a_handshake_is_not_waited_for() {
        let folder = tempfile::tempdir().unwrap();
        let tls = tls(folder.path());
        for begun in [&b""[..], &[0x16, 3, 1, 0x0f, 0xff, 1, 0, 0, 9]] {
            let (ours, mut theirs) = tokio::io::duplex(64);
            tokio::io::AsyncWriteExt::write_all(&mut theirs, begun).await.unwrap();
            let reason =
                tls.accept(ours, ([127, 0, 0, 1], 1).into(), &RefusalLog::default()).await.map(|_| ()).unwrap_err();
            assert!(reason.to_string().contains("did not finish within 10 s"), "{reason}");
            assert_eq!(theirs.read(&mut [0; 8]).await.unwrap(), 0, "it is closed");
        }
    }

    #[tokio::test]
    async fn a_refused_handshake_is_a_failed_login_and_a_probe_of_the_port_is_not() {
        let folder = tempfile::tempdir().unwrap();
        let tls = tls(folder.path());
        for (sent, expected) in [(&b""[..], &[][..]), (b"not TLS at all", &["login"])] {
            let (ours, mut theirs) = tokio::io::duplex(64);
            tokio::io::AsyncWriteExt::write_all(&mut theirs, sent).await.unwrap();
            drop(theirs);
            let service = RefusalLog::default();
            tls.accept(ours, ([127, 0, 0, 1], 1).into(), &service).await.map(|_| ()).unwrap_err();
            assert_eq!(*service.0.lock(), expected);
        }
    }
}
