//! TLS connections to brokers.

use std::fmt;
use std::net::Ipv4Addr;
use std::sync::Arc;

use metadata_core::error::Result;
use pem_files::{ReloadingValue, unusable};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use tokio_rustls::rustls::client::{WebPkiServerVerifier, verify_server_cert_signed_by_trust_anchor};
use tokio_rustls::rustls::crypto::{CryptoProvider, verify_tls12_signature, verify_tls13_signature};
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::ParsedCertificate;
use tokio_rustls::rustls::{
    ClientConfig, ClientConnection, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
};

use super::security::{BrokerFiles, IdentityFiles};
use crate::error::ChannelError;
use crate::network::ConnectionStream;

/// The authorities that sign the brokers' certificates, and this controller's own certificate.
#[derive(Clone)]
pub(super) struct BrokerTls {
    connector: Arc<ReloadingValue<TlsConnector>>,
    verify_host: bool,
}

impl fmt::Debug for BrokerTls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BrokerTls").field("verify_host", &self.verify_host).finish_non_exhaustive()
    }
}

impl BrokerTls {
    pub(super) fn read(files: &BrokerFiles) -> Result<Self> {
        let identity = files.identity.iter().flat_map(|identity| [&identity.certificate, &identity.key]);
        let watched = identity.chain([&files.authorities]).cloned().collect();
        let verify_host = files.verify_host;
        let files = files.clone();
        Ok(Self {
            connector: Arc::new(ReloadingValue::new(watched, move || Self::build_connector(&files))?),
            verify_host,
        })
    }

    fn build_connector(files: &BrokerFiles) -> Result<TlsConnector> {
        let BrokerFiles { authorities, identity, verify_host } = files;
        let provider = pem_files::provider();
        let roots = pem_files::read_authorities(authorities)?;
        let verifier: Arc<dyn ServerCertVerifier> = if *verify_host {
            let verifier = WebPkiServerVerifier::builder_with_provider(roots, Arc::clone(&provider)).build();
            verifier.map_err(|error| unusable(authorities, error))?
        } else {
            Arc::new(AnyHostVerifier { roots: Some(roots), provider: Arc::clone(&provider) })
        };

        let config = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .map_err(|error| unusable(authorities, error))?
            .dangerous()
            .with_custom_certificate_verifier(verifier);
        let config = match identity {
            None => config.with_no_client_auth(),
            Some(IdentityFiles { certificate, key }) => config
                .with_client_auth_cert(pem_files::read_certificates(certificate)?, pem_files::read_private_key(key)?)
                .map_err(|error| unusable(certificate, error))?,
        };
        Ok(TlsConnector::from(Arc::new(config)))
    }

    pub(super) async fn connect(
        &self,
        tcp: Box<dyn ConnectionStream>,
        host: &str,
    ) -> std::result::Result<Box<dyn ConnectionStream>, ChannelError> {
        Ok(Box::new(complete_handshake(&self.connector.current(), tcp, host, self.verify_host).await?))
    }
}

/// Performs the TLS handshake on `tcp`.
async fn complete_handshake(
    connector: &TlsConnector,
    tcp: Box<dyn ConnectionStream>,
    host: &str,
    verify_host: bool,
) -> std::result::Result<TlsStream<Box<dyn ConnectionStream>>, ChannelError> {
    let handshake = connector.connect(name_server(host, verify_host)?, tcp).await;
    handshake.map_err(|error| ChannelError::from(error).with_context("its TLS handshake failed"))
}

fn name_server(host: &str, verify_host: bool) -> std::result::Result<ServerName<'static>, ChannelError> {
    let bare = host.trim_start_matches('[').trim_end_matches(']').to_owned();
    match ServerName::try_from(bare) {
        Ok(name) => Ok(name),
        // The host is not a valid server name, but it is not verified either. With a dummy IP address, no SNI is sent.
        Err(_) if !verify_host => Ok(ServerName::from(std::net::IpAddr::V4(Ipv4Addr::UNSPECIFIED))),
        Err(error) => Err(ChannelError::Refused(format!("no certificate can name the host {host:?}: {error}"))),
    }
}

/// The settings of a client that has no certificate, and accepts any.
fn configure_inspection() -> std::result::Result<Arc<ClientConfig>, ChannelError> {
    let provider = pem_files::provider();
    let config = ClientConfig::builder_with_provider(Arc::clone(&provider))
        .with_safe_default_protocol_versions()
        .map_err(|error| ChannelError::Transient(error.to_string()))?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(AnyHostVerifier { roots: None, provider }))
        .with_no_client_auth();
    Ok(Arc::new(config))
}

/// Begins a handshake, and closes the connection as soon as the server has shown its certificate. A broker counts a
/// missing certificate or an alert as a failed login, but not a connection that just ends (`SslTransportLayer`).
pub(super) async fn read_server_certificate(
    mut tcp: Box<dyn ConnectionStream>,
    host: &str,
) -> std::result::Result<Vec<u8>, ChannelError> {
    let failed = |error: Error| ChannelError::Refused(format!("its TLS handshake failed: {error}"));
    let mut connection = ClientConnection::new(configure_inspection()?, name_server(host, false)?).map_err(failed)?;
    let mut incoming = vec![0; 4096];
    loop {
        if let Some(certificate) = connection.peer_certificates().and_then(<[_]>::first) {
            return Ok(certificate.to_vec());
        }
        let mut outgoing = Vec::new();
        while connection.wants_write() {
            connection.write_tls(&mut outgoing)?;
        }
        tcp.write_all(&outgoing).await?;

        let length = tcp.read(&mut incoming).await?;
        let mut unread = &incoming[..length];
        loop {
            if connection.read_tls(&mut unread)? == 0 {
                return Err(ChannelError::Transient("it closed the connection in the TLS handshake".to_owned()));
            }
            connection.process_new_packets().map_err(failed)?;
            if unread.is_empty() {
                break;
            }
        }
    }
}

/// Completes a handshake with a server to see how it answers, whatever its certificate is. Returns the stream, and the
/// certificate. No secret may be sent over such a stream.
pub(super) async fn inspect_server(
    tcp: Box<dyn ConnectionStream>,
    host: &str,
) -> std::result::Result<(Box<dyn ConnectionStream>, Option<Vec<u8>>), ChannelError> {
    let stream = complete_handshake(&TlsConnector::from(configure_inspection()?), tcp, host, false).await?;
    let certificates = stream.get_ref().1.peer_certificates().unwrap_or_default();
    let certificate = certificates.first().map(|certificate| certificate.to_vec());
    Ok((Box::new(stream), certificate))
}

/// Accepts certificates whatever host they name.
#[derive(Debug)]
struct AnyHostVerifier {
    /// The authorities of which one must have signed the certificate; `None` accepts any certificate.
    roots: Option<Arc<RootCertStore>>,
    provider: Arc<CryptoProvider>,
}

impl ServerCertVerifier for AnyHostVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        now: UnixTime,
    ) -> std::result::Result<ServerCertVerified, Error> {
        if let Some(roots) = &self.roots {
            let algorithms = self.provider.signature_verification_algorithms.all;
            let certificate = ParsedCertificate::try_from(certificate)?;
            verify_server_cert_signed_by_trust_anchor(&certificate, roots, chain, now, algorithms)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> std::result::Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signed, &self.provider.signature_verification_algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> std::result::Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signed, &self.provider.signature_verification_algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}
