//! Security of connections to brokers. Each broker's listener determines the protocol, and this module holds the
//! credentials for it. Any client that can write to ZooKeeper can register a listener, so a registration must never
//! make us send credentials with less protection than was configured.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use kafka_config::{ConfigError, SecurityProtocol};
use metadata_core::error::Result;
use metadata_core::id::NodeId;
use metadata_core::image::ListenerEndpoint;
use tokio::time::timeout;

use super::link::BrokerLink;
use super::sasl::{OAuthLogin, SaslCredentials, SaslLogin, TokenSupplier, authenticate};
#[cfg(feature = "tls")]
use super::tls::BrokerTls;
use crate::error::ChannelError;
use crate::kerberos::{KeytabLogin, LoginInitiator};
use crate::network::{ConnectionStream, NetworkTransport, TcpTransport};

/// A connection to a broker is established within this time.
const CONNECTED_WITHIN: Duration = Duration::from_secs(10);

/// TLS and SASL finish within this time.
const SECURED_WITHIN: Duration = Duration::from_secs(20);

/// The files for TLS connections to brokers, all in PEM format. They are read again when they change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BrokerFiles {
    /// The certificates of the authorities that signed the brokers' certificates.
    pub authorities: PathBuf,
    /// This controller's certificate, for brokers that ask for one.
    pub identity: Option<IdentityFiles>,
    /// Whether a broker's certificate must name the host that the controller connects to: Kafka's
    /// `ssl.endpoint.identification.algorithm`, `https` or empty.
    pub verify_host: bool,
}

/// A certificate with its key. Both may be in one file, as in Kafka.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IdentityFiles {
    /// The certificate, followed by its chain.
    pub certificate: PathBuf,
    /// The private key, not encrypted.
    pub key: PathBuf,
}

/// Our credentials for brokers, and the authorities against which brokers' certificates are checked. The default has
/// neither, so it can only connect to PLAINTEXT listeners.
#[derive(Debug, Clone, Default)]
pub struct ChannelSecurity {
    #[cfg(feature = "tls")]
    tls: Option<BrokerTls>,
    /// Like `tls`, but without a client certificate.
    #[cfg(feature = "tls")]
    anonymous_tls: Option<BrokerTls>,
    sasl: Option<SaslLogin>,
    /// Whether `sasl` may only be used over TLS.
    logs_in_only_over_tls: bool,
    /// `None` for TCP.
    network: Option<Arc<dyn NetworkTransport>>,
}

impl ChannelSecurity {
    /// Connects through `network` instead of TCP.
    #[must_use]
    pub fn over(self, network: Arc<dyn NetworkTransport>) -> Self {
        Self { network: Some(network), ..self }
    }

    /// The network in which brokers are reached.
    pub fn network(&self) -> Arc<dyn NetworkTransport> {
        self.network.clone().unwrap_or_else(|| Arc::new(TcpTransport))
    }

    /// With TLS, for listeners of the security protocols SSL and SASL_SSL.
    ///
    /// # Errors
    /// `Invalid`: a file can't be used, with the reason. `Unsupported`: TLS is not compiled in (feature `tls`).
    #[cfg_attr(not(feature = "tls"), expect(unused_variables, reason = "they are read with the feature alone"))]
    pub fn with_tls(self, files: &BrokerFiles) -> Result<Self> {
        #[cfg(feature = "tls")]
        return Ok(Self {
            tls: Some(BrokerTls::read(files)?),
            anonymous_tls: Some(BrokerTls::read(&BrokerFiles { identity: None, ..files.clone() })?),
            ..self
        });
        #[cfg(not(feature = "tls"))]
        Err(crate::not_compiled_in("TLS towards brokers"))
    }

    /// Refuses to log in at a listener without TLS, whatever a broker's registration says.
    #[must_use]
    pub(crate) fn logging_in_only_over_tls(self) -> Self {
        Self { logs_in_only_over_tls: true, ..self }
    }

    /// With a user, for listeners of the security protocols SASL_PLAINTEXT and SASL_SSL.
    #[must_use]
    pub fn with_sasl(mut self, credentials: SaslCredentials) -> Self {
        self.sasl = Some(SaslLogin::Password(credentials));
        self
    }

    /// As [`Self::with_sasl`], with Kerberos. `service` is the first part of the brokers' principals.
    ///
    /// # Errors
    /// The keytab or `krb5.conf` can't be used, or Kerberos is not compiled in (feature `kerberos`).
    pub fn with_kerberos(mut self, login: &KeytabLogin, service: &str) -> std::result::Result<Self, ConfigError> {
        self.sasl = Some(SaslLogin::Kerberos(LoginInitiator::new(login, service).map(Arc::new)?));
        Ok(self)
    }

    /// As [`Self::with_sasl`], with OAuth tokens.
    ///
    /// # Errors
    /// The provider's address or its authorities can't be used.
    pub(crate) fn with_oauth(mut self, login: OAuthLogin) -> std::result::Result<Self, ConfigError> {
        self.sasl = Some(SaslLogin::OAuth(Arc::new(TokenSupplier::new(login)?)));
        Ok(self)
    }

    /// The credentials that `endpoint` requires.
    ///
    /// # Errors
    /// The credential that is missing, or that may not be sent there.
    pub fn for_endpoint<'a>(
        &'a self,
        endpoint: &'a ListenerEndpoint,
    ) -> std::result::Result<ConnectionSecurity<'a>, ChannelError> {
        let (encrypted, protocol) = self.choose_encryption(endpoint, true)?;
        if !protocol.sasl {
            return Ok(encrypted);
        }

        let Some(login) = &self.sasl else {
            return Err(ChannelError::transient(describe_mismatch(protocol, "no user is configured")));
        };
        if self.logs_in_only_over_tls && !protocol.tls {
            return Err(ChannelError::transient(describe_mismatch(
                protocol,
                "credentials are only sent over TLS. Find out who has registered that listener; if it is meant to be \
                 unencrypted, set security.protocol=SASL_PLAINTEXT among the client's settings",
            )));
        }
        Ok(ConnectionSecurity { sasl: Some(login), ..encrypted })
    }

    /// Connects to `endpoint` on behalf of another client, which then authenticates itself or stays anonymous. The
    /// client must not inherit our identity, so our certificate is presented only at SASL listeners, where the SASL
    /// user takes precedence over it.
    ///
    /// # Errors
    /// The connection failed: the reason.
    pub async fn connect_for_others(
        &self,
        endpoint: &ListenerEndpoint,
    ) -> std::result::Result<Box<dyn ConnectionStream>, ChannelError> {
        let (security, _) = self.choose_encryption(endpoint, false)?;
        let connecting = timeout(SECURED_WITHIN, security.open_encrypted());
        let limit = SECURED_WITHIN.as_secs();
        let connected = connecting
            .await
            .map_err(|_| ChannelError::transient(format!("the TLS handshake did not finish within {limit} s")))?;
        connected.map_err(ChannelError::transient)
    }

    /// Chooses the TLS settings for a connection to `endpoint`; the result has no SASL login. Our certificate is
    /// presented if `as_ourselves` is set, or if the listener has SASL, whose user takes precedence over the
    /// certificate.
    fn choose_encryption<'a>(
        &'a self,
        endpoint: &'a ListenerEndpoint,
        #[cfg_attr(not(feature = "tls"), expect(unused_variables, reason = "there is no certificate to show"))]
        as_ourselves: bool,
    ) -> std::result::Result<(ConnectionSecurity<'a>, SecurityProtocol), ChannelError> {
        let number = endpoint.security_protocol;
        let protocol = SecurityProtocol::of_number(number).ok_or_else(|| {
            ChannelError::transient(format!("its listener has the unknown security protocol {number}"))
        })?;

        #[cfg(feature = "tls")]
        let configured = if protocol.sasl || as_ourselves { &self.tls } else { &self.anonymous_tls };
        #[cfg(feature = "tls")]
        let tls = match (protocol.tls, configured) {
            (true, None) => {
                return Err(ChannelError::transient(describe_mismatch(
                    protocol,
                    "no authorities for the brokers' certificates are configured",
                )));
            }
            (true, Some(tls)) => Some(tls),
            (false, _) => None,
        };
        #[cfg(not(feature = "tls"))]
        if protocol.tls {
            return Err(ChannelError::transient(describe_mismatch(
                protocol,
                &crate::not_compiled_in("TLS towards brokers").to_string(),
            )));
        }

        let security = ConnectionSecurity {
            network: self.network(),
            endpoint,
            #[cfg(feature = "tls")]
            tls,
            sasl: None,
        };
        Ok((security, protocol))
    }
}

/// The credentials for one broker.
pub struct ConnectionSecurity<'a> {
    network: Arc<dyn NetworkTransport>,
    endpoint: &'a ListenerEndpoint,
    #[cfg(feature = "tls")]
    tls: Option<&'a BrokerTls>,
    sasl: Option<&'a SaslLogin>,
}

impl ConnectionSecurity<'_> {
    /// Opens a connection that is ready for requests of controller `own_id`.
    pub async fn connect(&self, own_id: NodeId) -> std::result::Result<BrokerLink, ChannelError> {
        let tcp = self.open_stream().await?;
        let securing = async {
            let mut link = BrokerLink::new(self.encrypt_stream(tcp).await?);
            if let Some(credentials) = self.sasl {
                authenticate(&mut link, credentials, &self.endpoint.host, own_id).await?;
            }
            Ok(link)
        };
        let secured = timeout(SECURED_WITHIN, securing).await.unwrap_or_else(|_| {
            let limit = SECURED_WITHIN.as_secs();
            Err(ChannelError::Transient(format!("TLS and SASL did not finish within {limit} s")))
        });
        secured.map_err(|error| error.with_context(&self.describe_connect_failure()))
    }

    fn describe_connect_failure(&self) -> String {
        format!("no connection to {}:{}", self.endpoint.host, self.endpoint.port)
    }

    async fn open_stream(&self) -> std::result::Result<Box<dyn ConnectionStream>, ChannelError> {
        let connecting = self.network.connect(&self.endpoint.host, self.endpoint.port);
        match timeout(CONNECTED_WITHIN, connecting).await {
            Ok(connected) => Ok(connected.map_err(|error| format!("{}: {error}", self.describe_connect_failure()))?),
            Err(_) => Err(ChannelError::Transient(format!(
                "{} within {} s",
                self.describe_connect_failure(),
                CONNECTED_WITHIN.as_secs()
            ))),
        }
    }

    async fn open_encrypted(&self) -> std::result::Result<Box<dyn ConnectionStream>, ChannelError> {
        let tcp = self.open_stream().await?;
        self.encrypt_stream(tcp).await.map_err(|error| error.with_context(&self.describe_connect_failure()))
    }

    async fn encrypt_stream(
        &self,
        tcp: Box<dyn ConnectionStream>,
    ) -> std::result::Result<Box<dyn ConnectionStream>, ChannelError> {
        #[cfg(feature = "tls")]
        if let Some(tls) = self.tls {
            return tls.connect(tcp, &self.endpoint.host).await;
        }
        Ok(tcp)
    }
}

fn describe_mismatch(protocol: SecurityProtocol, what: &str) -> String {
    format!("its listener is {protocol}, but {what}")
}

#[cfg(test)]
mod tests {
    use metadata_core::secret::Secret;

    use super::super::sasl::SaslMechanism;
    use super::*;

    #[test]
    fn missing_credentials_for_a_listener_are_named() {
        let security = ChannelSecurity::default();
        for (security_protocol, part) in [
            (0, None),
            (1, Some("SSL")),
            (2, Some("SASL_PLAINTEXT, but no user")),
            (3, Some("SASL_SSL")),
            (4, Some("security protocol 4")),
            (-1, Some("security protocol -1")),
        ] {
            let endpoint = ListenerEndpoint { host: "b".into(), port: 1, security_protocol };
            let refused = security.for_endpoint(&endpoint).map(|_| ()).err();
            match (&refused, part) {
                (None, None) => {}
                (Some(reason), Some(part)) => assert!(reason.to_string().contains(part), "{reason}"),
                _ => panic!("{security_protocol}: {refused:?}"),
            }
        }
        let credentials = SaslCredentials {
            mechanism: SaslMechanism::Plain,
            user: "controller".into(),
            password: Secret::new("hunter2"),
        };
        let security = security.with_sasl(credentials);
        assert!(security.for_endpoint(&ListenerEndpoint { host: "b".into(), port: 1, security_protocol: 2 }).is_ok());
        assert!(!format!("{security:?}").contains("hunter2"));
    }

    #[cfg(not(feature = "tls"))]
    #[test]
    fn without_the_feature_tls_is_refused() {
        let files = BrokerFiles { authorities: "a.pem".into(), identity: None, verify_host: true };
        let error = ChannelSecurity::default().with_tls(&files).unwrap_err();
        assert!(error.to_string().contains("feature \"tls\""), "{error}");
    }
}
