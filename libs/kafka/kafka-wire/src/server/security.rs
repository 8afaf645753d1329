//! Security settings of a listener.

use std::path::PathBuf;
use std::sync::Arc;

use kafka_common::KafkaPrincipal;
use kafka_config::ConfigError;
use metadata_core::error::Result;

use super::login::{OwnLogin, PlainUsers};
#[cfg(feature = "tls")]
use super::tls::ListenerTls;
use crate::kerberos::{KerberosService, TicketAcceptor};

/// The files of a TLS listener, all in PEM format. They are read again when they change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListenerFiles {
    /// Its certificate, followed by the chain. It must name the host that brokers connect to.
    pub certificate: PathBuf,
    /// Its private key, not encrypted.
    pub key: PathBuf,
    /// Whether brokers have to show certificates.
    pub clients: ClientCertificates,
    /// Kafka's `ssl.principal.mapping.rules`, by which a user's name follows from the subject of its certificate; `None`
    /// for the subject itself.
    pub principal_rules: Option<String>,
    /// What clients may negotiate.
    pub policy: TlsPolicy,
}

/// The versions and the cipher suites that a listener allows, by Java's names. An empty list allows all that we have.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TlsPolicy {
    /// `ssl.enabled.protocols`.
    pub protocols: Vec<String>,
    /// `ssl.cipher.suites`.
    pub cipher_suites: Vec<String>,
}

/// Kafka's `ssl.client.auth`, with the authorities that signed the clients' certificates (PEM).
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ClientCertificates {
    /// `none`: clients are not asked for a certificate.
    NotAsked,
    /// `requested`: a client without a certificate is anonymous.
    Requested(PathBuf),
    /// `required`: a client without a certificate is refused.
    Required(PathBuf),
}

/// The principal that the owner of these files gets at a listener like this one.
///
/// # Errors
/// As [`ListenerSecurity::with_tls`].
#[cfg_attr(not(feature = "tls"), expect(unused_variables, reason = "they are read with the feature alone"))]
pub fn certificate_principal(files: &ListenerFiles) -> Result<KafkaPrincipal> {
    #[cfg(feature = "tls")]
    return super::tls::principal_of(files);
    #[cfg(not(feature = "tls"))]
    Err(crate::not_compiled_in("reading certificates"))
}

/// Whether Kafka's clients would accept the certificate in these files as valid for `host`.
///
/// # Errors
/// As [`ListenerSecurity::with_tls`].
#[cfg_attr(not(feature = "tls"), expect(unused_variables, reason = "they are read with the feature alone"))]
pub fn certificate_names_host(files: &ListenerFiles, host: &str) -> Result<bool> {
    #[cfg(feature = "tls")]
    return super::tls::names_host(files, host);
    #[cfg(not(feature = "tls"))]
    Err(crate::not_compiled_in("reading certificates"))
}

/// The security of a listener. By default it has none: every client that reaches the port can read and change
/// everything. Use that only on loopback, or in an isolated network.
#[derive(Debug, Clone, Default)]
pub struct ListenerSecurity {
    #[cfg(feature = "tls")]
    pub(super) tls: Option<ListenerTls>,
    /// The SASL logins that the controller checks itself, if any.
    pub(super) login: Option<OwnLogin>,
}

impl ListenerSecurity {
    /// Adds TLS.
    ///
    /// # Errors
    /// `Invalid`: a file can't be used, with the reason. `Unsupported`: TLS is not compiled in (feature `tls`).
    #[cfg_attr(not(feature = "tls"), expect(unused_variables, reason = "they are read with the feature alone"))]
    pub fn with_tls(self, files: &ListenerFiles) -> Result<Self> {
        #[cfg(feature = "tls")]
        return Ok(Self { tls: Some(ListenerTls::read(files)?), ..self });
        #[cfg(not(feature = "tls"))]
        Err(crate::not_compiled_in("a listener for brokers with TLS"))
    }

    /// Requires clients to authenticate as one of these users with SASL PLAIN. Client certificates then no longer
    /// determine the principal.
    #[must_use]
    pub fn with_users(mut self, users: PlainUsers) -> Self {
        self.login = Some(OwnLogin::Plain(users));
        self
    }

    /// As [`Self::with_users`], but clients authenticate with Kerberos.
    ///
    /// # Errors
    /// The keytab, `krb5.conf` or a rule can't be used, or Kerberos is not compiled in (feature `kerberos`).
    pub fn with_kerberos(mut self, service: &KerberosService) -> std::result::Result<Self, ConfigError> {
        self.login = Some(OwnLogin::Kerberos(TicketAcceptor::new(service).map(Arc::new)?));
        Ok(self)
    }
}

#[cfg(test)]
#[cfg(not(feature = "tls"))]
mod tests {
    use super::*;

    #[test]
    fn without_the_feature_tls_is_refused() {
        let clients = ClientCertificates::NotAsked;
        let files = ListenerFiles {
            certificate: "c.pem".into(),
            key: "k.pem".into(),
            clients,
            principal_rules: None,
            policy: Default::default(),
        };
        let error = ListenerSecurity::default().with_tls(&files).unwrap_err();
        assert!(error.to_string().contains("feature \"tls\""), "{error}");
    }
}
