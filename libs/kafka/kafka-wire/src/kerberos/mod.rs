//! Both sides of Kerberos as Kafka uses it: SASL GSSAPI (RFC 4752), without a security layer.
//!
//! Messages, ciphers, keytabs and the exchanges with the KDC are those of `rskrb5`. The decision whether a ticket is
//! accepted is ours (`accept.rs`); `docs/design/dependencies.md` explains why.

#[cfg(not(feature = "kerberos"))]
mod absent;
#[cfg(feature = "kerberos")]
mod accept;
#[cfg(feature = "fuzzing")]
pub(crate) mod fuzzing;
#[cfg(feature = "kerberos")]
mod initiate;
#[cfg(feature = "kerberos")]
mod kdc;
#[cfg(feature = "kerberos")]
mod keys;
#[cfg(feature = "kerberos")]
mod names;
#[cfg(feature = "kerberos")]
mod replay;
#[cfg(test)]
#[cfg(feature = "kerberos")]
mod tests;
#[cfg(feature = "kerberos")]
mod wrap;

use std::net::IpAddr;
use std::path::PathBuf;

use kafka_common::KafkaPrincipal;

#[cfg(not(feature = "kerberos"))]
pub(crate) use self::absent::{LoginInitiator, TicketAcceptor};
#[cfg(feature = "kerberos")]
pub(crate) use self::{accept::TicketAcceptor, initiate::LoginInitiator};
use crate::error::{ChannelError, ConnectionError};

/// Kafka's name of the mechanism.
pub const GSSAPI: &str = "GSSAPI";

/// A Kerberos principal, and where its keys are.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeytabLogin {
    /// `NAME@REALM` or `SERVICE/HOST@REALM`. Without a realm it is in the default one.
    pub principal: String,
    /// The keytab. It is read again for each use, so keys can be replaced while a controller runs.
    pub keytab: PathBuf,
    /// The `krb5.conf`; `None` for the one in `KRB5_CONFIG`, or else `/etc/krb5.conf`.
    pub krb5_conf: Option<PathBuf>,
}

/// What a listener needs to accept Kerberos tickets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KerberosService {
    /// The principal for which clients get their tickets: `SERVICE/HOST@REALM`.
    pub login: KeytabLogin,
    /// Kafka's `sasl.kerberos.principal.to.local.rules`.
    pub rules: String,
}

impl KerberosService {
    /// The first part of the principal: its clients' `sasl.kerberos.service.name`.
    pub fn name(&self) -> &str {
        self.login.principal.split(['/', '@']).next().unwrap_or_default()
    }

    /// Whether clients that connect to `host` may ask for a ticket for this principal. Clients expand a short host
    /// name, and do a reverse lookup for an IP address. We can't predict the results, so both are assumed to match.
    pub fn is_at(&self, host: &str) -> bool {
        let name = self.login.principal.split('@').next().unwrap_or_default();
        let Some((_, principal_host)) = name.split_once('/') else { return false };
        let host = host.to_lowercase();
        principal_host == host || principal_host.starts_with(&format!("{host}.")) || host.parse::<IpAddr>().is_ok()
    }

    /// The Kafka user to which this service's rules map its own Kerberos principal.
    ///
    /// # Errors
    /// A file or a rule can't be used, or no rule applies.
    pub fn own_user(&self) -> Result<KafkaPrincipal, KerberosError> {
        TicketAcceptor::new(self)?.own_user()
    }

    /// Whether the tickets that the KDC issues for this service can be opened with its keytab. They can't if the keytab is
    /// out of date, for example, or if Active Directory encrypts them with RC4. This blocks while it asks the KDC.
    ///
    /// # Errors
    /// The outer error means that the KDC could not be asked, so the answer is unknown. The inner error says why the
    /// tickets can't be opened.
    pub fn try_own_ticket(&self) -> Result<Result<(), KerberosError>, KerberosError> {
        match TicketAcceptor::new(self)?.try_own_ticket() {
            Ok(()) => Ok(Ok(())),
            Err(ChannelError::Refused(why)) => Ok(Err(KerberosError::new(why))),
            Err(ChannelError::Transient(why)) => Err(KerberosError::new(why)),
        }
    }
}

/// Why a keytab, a ticket or a message of a Kerberos login can't be used. It never contains a key.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct KerberosError(String);

impl KerberosError {
    /// An error with this reason.
    pub fn new(reason: impl std::fmt::Display) -> Self {
        Self(reason.to_string())
    }
}

impl From<KerberosError> for ChannelError {
    fn from(error: KerberosError) -> Self {
        Self::Transient(error.0)
    }
}

impl From<KerberosError> for kafka_config::ConfigError {
    fn from(error: KerberosError) -> Self {
        Self::new(error)
    }
}

impl From<KerberosError> for ConnectionError {
    fn from(error: KerberosError) -> Self {
        Self::new(error)
    }
}
