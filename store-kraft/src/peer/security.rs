//! How connections between controllers are secured.

use std::io;

use metadata_core::id::NodeId;
use tokio::net::TcpStream;

use super::link::PeerStream;
use super::refusal::PeerRefusal;

/// Plain TCP or mTLS.
#[derive(Clone)]
pub(crate) enum TransportSecurity {
    Plaintext,
    #[cfg(feature = "tls")]
    Tls(super::tls::PeerIdentity),
}

impl TransportSecurity {
    /// Secures an outgoing connection to `address`, `host:port`.
    ///
    /// # Errors
    /// The other side has the wrong certificate, or the connection broke.
    #[cfg_attr(not(feature = "tls"), expect(unused_variables, reason = "only TLS checks the address"))]
    pub(super) async fn connect(&self, tcp: TcpStream, address: &str) -> io::Result<Box<dyn PeerStream>> {
        match self {
            Self::Plaintext => Ok(Box::new(tcp)),
            #[cfg(feature = "tls")]
            Self::Tls(identity) => identity.connect(tcp, address).await,
        }
    }

    /// Secures an incoming connection.
    ///
    /// # Errors
    /// As [`Self::connect`].
    pub(super) async fn accept(&self, tcp: TcpStream) -> io::Result<(Box<dyn PeerStream>, PeerCredential)> {
        match self {
            Self::Plaintext => Ok((Box::new(tcp), PeerCredential::NotRequired)),
            #[cfg(feature = "tls")]
            Self::Tls(identity) => {
                let (stream, certificate) = identity.accept(tcp).await?;
                Ok((stream, PeerCredential::Certificate(certificate)))
            }
        }
    }
}

/// The credential that the client of an incoming connection presented.
pub(super) enum PeerCredential {
    NotRequired,
    #[cfg(feature = "tls")]
    Certificate(tokio_rustls::rustls::pki_types::CertificateDer<'static>),
}

impl PeerCredential {
    /// Checks that this credential belongs to controller `id`, which is at `address`.
    ///
    /// # Errors
    /// The certificate names other hosts, or the address is unknown.
    #[cfg_attr(not(feature = "tls"), expect(unused_variables, reason = "only TLS checks the id and the address"))]
    pub(super) fn check_holder(&self, id: NodeId, address: Option<&str>) -> Result<(), PeerRefusal> {
        match self {
            Self::NotRequired => Ok(()),
            #[cfg(feature = "tls")]
            Self::Certificate(certificate) => {
                let address = address.ok_or(PeerRefusal::NoAddress(id))?;
                if !super::tls::is_valid_for_address(certificate, address) {
                    return Err(PeerRefusal::Certificate(id));
                }
                Ok(())
            }
        }
    }
}
