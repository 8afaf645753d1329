//! How connections between controllers are secured.

use std::io;

use metadata_core::id::NodeId;
use tokio::net::TcpStream;

use super::link::Stream;
use super::refusal::Refusal;

/// Plain TCP or mTLS.
#[derive(Clone)]
pub(crate) enum Security {
    Plaintext,
    #[cfg(feature = "tls")]
    Tls(super::tls::PeerIdentity),
}

impl Security {
    /// Secures an outgoing connection to `address`, `host:port`.
    ///
    /// # Errors
    /// The other side has the wrong certificate, or the connection broke.
    #[cfg_attr(not(feature = "tls"), expect(unused_variables, reason = "only a certificate is held against it"))]
    pub(super) async fn connect(&self, tcp: TcpStream, address: &str) -> io::Result<Box<dyn Stream>> {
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
    pub(super) async fn accept(&self, tcp: TcpStream) -> io::Result<(Box<dyn Stream>, Credential)> {
        match self {
            Self::Plaintext => Ok((Box::new(tcp), Credential::NotRequired)),
            #[cfg(feature = "tls")]
            Self::Tls(identity) => {
                let (stream, certificate) = identity.accept(tcp).await?;
                Ok((stream, Credential::Certificate(certificate)))
            }
        }
    }
}

/// What the client of an incoming connection has shown.
pub(super) enum Credential {
    NotRequired,
    #[cfg(feature = "tls")]
    Certificate(tokio_rustls::rustls::pki_types::CertificateDer<'static>),
}

impl Credential {
    /// Checks that it belongs to controller `id`, which is at `address`.
    ///
    /// # Errors
    /// The certificate names other hosts, or the address is unknown.
    #[cfg_attr(not(feature = "tls"), expect(unused_variables, reason = "only a certificate is held against them"))]
    pub(super) fn check_holder(&self, id: NodeId, address: Option<&str>) -> Result<(), Refusal> {
        match self {
            Self::NotRequired => Ok(()),
            #[cfg(feature = "tls")]
            Self::Certificate(certificate) => {
                let address = address.ok_or(Refusal::NoAddress(id))?;
                super::tls::names_host(certificate, address).then_some(()).ok_or(Refusal::Certificate(id))
            }
        }
    }
}
