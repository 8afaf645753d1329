//! mTLS between controllers.

use std::io;
use std::sync::Arc;

use metadata_core::error::Result;
use pem_files::{ReloadingValue, unusable};
use tokio::net::TcpStream;
use tokio_rustls::rustls::client::verify_server_name;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::danger::ClientCertVerifier;
use tokio_rustls::rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use tokio_rustls::rustls::{ClientConfig, ServerConfig};
use tokio_rustls::{TlsAcceptor, TlsConnector};

use super::link::PeerStream;
use crate::options::PeerTls;

/// This controller's certificate and the authorities that it trusts.
#[derive(Clone)]
pub(crate) struct PeerIdentity(Arc<ReloadingValue<TlsConfigs>>);

/// The configurations for outgoing and incoming connections.
#[derive(Clone)]
struct TlsConfigs {
    connector: TlsConnector,
    acceptor: TlsAcceptor,
    verifier: Arc<dyn ClientCertVerifier>,
    chain: Vec<CertificateDer<'static>>,
}

impl PeerIdentity {
    /// Reads the files.
    ///
    /// # Errors
    /// `Invalid`, with the file and the reason.
    pub(crate) fn read(files: &PeerTls) -> Result<Self> {
        let PeerTls { authorities, certificate, key } = files.clone();
        let watched = vec![authorities, certificate, key];
        let files = files.clone();
        Ok(Self(Arc::new(ReloadingValue::new(watched, move || TlsConfigs::read(&files))?)))
    }

    /// The server's certificate must contain the host in `address`.
    pub(super) async fn connect(&self, tcp: TcpStream, address: &str) -> io::Result<Box<dyn PeerStream>> {
        Ok(Box::new(self.0.current().connector.connect(parse_host(address)?, tcp).await?))
    }

    /// Returns the stream, and the client's certificate, which one of the authorities has signed.
    pub(super) async fn accept(&self, tcp: TcpStream) -> io::Result<(Box<dyn PeerStream>, CertificateDer<'static>)> {
        let stream = self.0.current().acceptor.accept(tcp).await?;
        let certificate = stream.get_ref().1.peer_certificates().and_then(<[_]>::first).cloned();
        Ok((Box::new(stream), certificate.ok_or(io::ErrorKind::PermissionDenied)?))
    }
}

/// Whether a server with this certificate would be accepted at `address`, `host:port`.
pub(super) fn is_valid_for_address(certificate: &CertificateDer<'_>, address: &str) -> bool {
    let parsed = ParsedCertificate::try_from(certificate);
    parsed.is_ok_and(|parsed| parse_host(address).is_ok_and(|host| verify_server_name(&parsed, &host).is_ok()))
}

fn parse_host(address: &str) -> io::Result<ServerName<'static>> {
    let host = match address.rsplit_once(':') {
        Some((host, _port)) => host,
        None => address,
    };
    let host = host.trim_start_matches('[').trim_end_matches(']').to_owned();
    ServerName::try_from(host).map_err(|error| io::Error::new(io::ErrorKind::InvalidInput, error))
}

impl PeerTls {
    /// Checks that the other controllers would accept the one with these files at `host`, now. Blocks on the disk.
    ///
    /// # Errors
    /// `Invalid`, with the file and the reason.
    #[doc(hidden)]
    pub fn check(&self, host: &str) -> Result<()> {
        let TlsConfigs { verifier, chain, .. } = TlsConfigs::read(self)?;
        let Some((own, signers)) =
            chain.split_first().filter(|(own, _)| is_valid_for_address(own, &format!("{host}:0")))
        else {
            return Err(unusable(&self.certificate, format!("its certificate does not name {host}")));
        };
        let verified = verifier.verify_client_cert(own, signers, UnixTime::now());
        verified.map(drop).map_err(|error| unusable(&self.certificate, error))
    }
}

impl TlsConfigs {
    fn read(files: &PeerTls) -> Result<Self> {
        let PeerTls { authorities, certificate, key } = files;
        let roots = pem_files::read_authorities(authorities)?;
        let chain = pem_files::read_certificates(certificate)?;
        let private = pem_files::read_private_key(key)?;
        let provider = pem_files::provider();

        let verifier = WebPkiClientVerifier::builder_with_provider(Arc::clone(&roots), Arc::clone(&provider)).build();
        let verifier = verifier.map_err(|error| unusable(authorities, error))?;
        let server = ServerConfig::builder_with_provider(Arc::clone(&provider))
            .with_safe_default_protocol_versions()
            .map_err(|error| unusable(certificate, error))?
            .with_client_cert_verifier(Arc::clone(&verifier))
            .with_single_cert(chain.clone(), private.clone_key())
            .map_err(|error| unusable(certificate, error))?;
        let client = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .map_err(|error| unusable(certificate, error))?
            .with_root_certificates(roots)
            .with_client_auth_cert(chain.clone(), private)
            .map_err(|error| unusable(certificate, error))?;
        let connector = TlsConnector::from(Arc::new(client));
        let acceptor = TlsAcceptor::from(Arc::new(server));
        Ok(Self { connector, acceptor, verifier, chain })
    }
}
