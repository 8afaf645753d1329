//! How to connect to a ZooKeeper, from a connect string or from Kafka's own configuration file.

mod connect_string;
mod fingerprint;
mod settings;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use kafka_config::ConfigError;

use super::ZkConnector;
use super::real::ZooKeeperConnector;

pub use self::connect_string::{ConnectString, ServerAddress};
pub use self::settings::{MAX_IN_FLIGHT_DEFAULT, PasswordEncoderSettings, ZkSettings};
pub use metadata_core::secret::Secret;

/// Kafka's default of `zookeeper.session.timeout.ms` (`ZkConfigs`).
pub(crate) const SESSION_TIMEOUT_DEFAULT: Duration = Duration::from_millis(18_000);

/// How long an answer may take before the connection counts as lost. Kafka has no such limit, but a server that is
/// alive and silent for this long is useless.
pub(crate) const REQUEST_TIMEOUT_DEFAULT: Duration = Duration::from_millis(30_000);

/// The error if TLS is requested but not compiled in.
pub(super) const TLS_MISSING: &str = "TLS to ZooKeeper is not compiled in: build store-zk with its feature \"tls\"";

/// A user and a password.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ZkCredentials {
    /// The user's name.
    pub user: String,
    /// The user's password.
    pub password: Secret,
}

/// TLS for connections to ZooKeeper. Both files are PEM, and are read on every connect, so renewed certificates take
/// effect. Host names are always verified.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TlsFiles {
    /// Certificates of the authorities that sign the servers' certificates. The file may contain revocation lists too.
    pub truststore: PathBuf,
    /// Our unencrypted private key and our certificate chain, if the servers require mTLS.
    pub keystore: Option<PathBuf>,
}

/// Everything that is needed to open a session.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ZkClientConfig {
    /// Servers and chroot.
    pub connect: ConnectString,
    /// The session timeout to request; the server may grant another one.
    pub session_timeout: Duration,
    /// How long [`connect`](super::ZkConnector::connect) and [`resume`](super::ZkSession::resume) keep trying.
    pub connection_timeout: Duration,
    /// How long an answer may take before the connection counts as lost.
    pub request_timeout: Duration,
    /// Digest authentication (ZooKeeper's `addauth digest`).
    pub digest: Option<ZkCredentials>,
    /// SASL authentication, mechanism DIGEST-MD5.
    pub sasl: Option<ZkCredentials>,
    /// TLS, if the servers' client port uses it.
    pub tls: Option<TlsFiles>,
}

impl ZkClientConfig {
    /// Kafka's defaults, no authentication, no TLS.
    pub fn new(connect: ConnectString) -> Self {
        Self {
            connect,
            session_timeout: SESSION_TIMEOUT_DEFAULT,
            connection_timeout: SESSION_TIMEOUT_DEFAULT,
            request_timeout: REQUEST_TIMEOUT_DEFAULT,
            digest: None,
            sasl: None,
            tls: None,
        }
    }

    /// Like [`ZkClientConfig::new`], from the text of a connect string.
    ///
    /// # Errors
    /// The text is not a connect string.
    pub fn from_connect_string(connect: &str) -> Result<Self, ConfigError> {
        Ok(Self::new(connect.parse()?))
    }

    /// Returns a connector with this configuration, and doesn't connect yet.
    ///
    /// # Errors
    /// TLS is requested but not compiled in (feature `tls`).
    pub fn connector(&self) -> Result<Arc<dyn ZkConnector>, ConfigError> {
        if self.tls.is_some() && !cfg!(feature = "tls") {
            return Err(ConfigError::new(TLS_MISSING));
        }
        Ok(Arc::new(ZooKeeperConnector::new(self.clone())))
    }
}
