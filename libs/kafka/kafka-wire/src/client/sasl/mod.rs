//! SASL authentication to a broker: SaslHandshake, then SaslAuthenticate, as in Kafka's clients.

#[cfg(feature = "fuzzing")]
pub(crate) mod fuzzing;
mod oauth;
mod provider;
mod scram;
mod token_owner;

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use kafka_common::ScramHash;
use kafka_config::ConfigError;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::{SaslAuthenticateRequest, SaslHandshakeRequest};
use metadata_core::id::NodeId;
use metadata_core::secret::Secret;
use tokio::time::Instant;

pub(super) use self::oauth::TokenSupplier;
pub use self::oauth::{OAUTHBEARER, OAuthLogin, TokenSource};
pub use self::provider::TokenProvider;
use self::scram::ScramClient;
pub(crate) use self::token_owner::ask_token_owner;
use super::link::BrokerLink;
use crate::convert::text;
use crate::error::ChannelError;
use crate::kerberos::{GSSAPI, LoginInitiator};

/// From this version of SaslHandshake on, SaslAuthenticate carries the messages that follow.
const HANDSHAKE_VERSION: i16 = 1;
const AUTHENTICATE_VERSION: i16 = 2;

/// The number of characters of a broker's error message that are passed on.
const MESSAGE_CHARS_MAX: usize = 200;

/// A mechanism with a password: Kafka's `sasl.mechanism`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SaslMechanism {
    /// `PLAIN`: sends user and password in clear text. Use it only on connections that can't be intercepted.
    Plain,
    /// `SCRAM-SHA-256`.
    ScramSha256,
    /// `SCRAM-SHA-512`.
    ScramSha512,
}

impl SaslMechanism {
    /// All of them.
    pub const ALL: [Self; 3] = [Self::Plain, Self::ScramSha256, Self::ScramSha512];

    /// Kafka's name.
    pub fn name(self) -> &'static str {
        match self {
            Self::Plain => "PLAIN",
            Self::ScramSha256 => "SCRAM-SHA-256",
            Self::ScramSha512 => "SCRAM-SHA-512",
        }
    }
}

impl fmt::Display for SaslMechanism {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for SaslMechanism {
    type Err = ConfigError;

    fn from_str(text: &str) -> Result<Self, ConfigError> {
        Self::ALL.into_iter().find(|mechanism| mechanism.name() == text).ok_or_else(|| {
            let known = Self::ALL.map(Self::name).join(", ");
            ConfigError::new(format!("{text:?} is not a supported mechanism: use one of {known}"))
        })
    }
}

/// The credentials with which the controller authenticates to the brokers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SaslCredentials {
    /// The mechanism.
    pub mechanism: SaslMechanism,
    /// The user's name.
    pub user: String,
    /// The user's password.
    pub password: Secret,
}

/// How the controller authenticates.
#[derive(Debug, Clone)]
pub(super) enum SaslLogin {
    Password(SaslCredentials),
    Kerberos(Arc<LoginInitiator>),
    OAuth(Arc<TokenSupplier>),
}

/// Authenticates this controller to the broker at `host`. The connection may be used for as long as the broker allows.
pub(super) async fn authenticate(
    link: &mut BrokerLink,
    login: &SaslLogin,
    host: &str,
    own_id: NodeId,
) -> Result<(), ChannelError> {
    let mut exchange = SaslExchange { link, own_id };
    let (lifetime, method) = match login {
        SaslLogin::Password(credentials) => {
            let lifetime = exchange.log_in_with_password(credentials).await;
            (lifetime, format!("{} as user {:?}", credentials.mechanism, credentials.user))
        }
        SaslLogin::Kerberos(initiator) => (exchange.log_in_with_kerberos(initiator, host).await, GSSAPI.to_owned()),
        SaslLogin::OAuth(tokens) => (exchange.log_in_with_oauth(tokens).await, OAUTHBEARER.to_owned()),
    };
    let lifetime = lifetime.map_err(|error| error.with_context(&format!("SASL {method}")))?;

    // As in Kafka's clients, the session counts as expired at 85% of its lifetime, so that requests in flight are still
    // answered.
    link.session_expires_at = lifetime.map(|lifetime| Instant::now() + lifetime * 85 / 100);
    Ok(())
}

/// The messages of one authentication.
struct SaslExchange<'a> {
    link: &'a mut BrokerLink,
    own_id: NodeId,
}

impl SaslExchange<'_> {
    async fn negotiate_mechanism(&mut self, mechanism: &str) -> Result<(), ChannelError> {
        let request = SaslHandshakeRequest::default().with_mechanism(text(mechanism));
        let answer = self.link.ask(&request, HANDSHAKE_VERSION, self.own_id).await?;
        match ResponseError::try_from_code(answer.error_code) {
            None => Ok(()),
            Some(ResponseError::UnsupportedSaslMechanism) => {
                let offered: Vec<&str> = answer.mechanisms.iter().map(|mechanism| &mechanism[..]).collect();
                let offered = excerpt(&offered.join(", "));
                Err(ChannelError::Refused(format!(
                    "the broker's listener does not support this mechanism, only {offered}"
                )))
            }
            Some(error) => Err(ChannelError::Refused(format!("the broker refuses the handshake: {error:?}"))),
        }
    }

    /// Sends one message. Returns the response, and how long the broker lets the session last.
    async fn send_message(&mut self, message: Vec<u8>) -> Result<(Bytes, Option<Duration>), ChannelError> {
        let request = SaslAuthenticateRequest::default().with_auth_bytes(message.into());
        let answer = self.link.ask(&request, AUTHENTICATE_VERSION, self.own_id).await?;
        if let Some(error) = ResponseError::try_from_code(answer.error_code) {
            let message =
                answer.error_message.as_deref().map(|message| format!(", {}", excerpt(message))).unwrap_or_default();
            return Err(ChannelError::Refused(format!("the broker refuses the credentials: {error:?}{message}")));
        }
        let lifetime = u64::try_from(answer.session_lifetime_ms).ok().filter(|millis| *millis > 0);
        Ok((answer.auth_bytes, lifetime.map(Duration::from_millis)))
    }

    async fn log_in_with_password(&mut self, credentials: &SaslCredentials) -> Result<Option<Duration>, ChannelError> {
        let SaslCredentials { mechanism, user, password } = credentials;
        self.negotiate_mechanism(mechanism.name()).await?;
        match mechanism {
            SaslMechanism::Plain => self.log_in_with_plain(user, password).await,
            SaslMechanism::ScramSha256 => self.log_in_with_scram(ScramHash::Sha256, user, password).await,
            SaslMechanism::ScramSha512 => self.log_in_with_scram(ScramHash::Sha512, user, password).await,
        }
    }

    /// Logs in as in RFC 4752, with mutual authentication: the broker must prove its identity too.
    async fn log_in_with_kerberos(
        &mut self,
        initiator: &LoginInitiator,
        host: &str,
    ) -> Result<Option<Duration>, ChannelError> {
        self.negotiate_mechanism(GSSAPI).await?;

        let (ticket, pending_login) = initiator.begin(host).await?;
        let (reply, _) = self.send_message(ticket).await.inspect_err(|error| {
            if matches!(error, ChannelError::Refused(_)) {
                initiator.forget(host);
            }
        })?;
        let context = pending_login.check_reply(&reply).map_err(ChannelError::refused)?;

        // Agree with the broker that there is no security layer.
        let (offer, _) = self.send_message(Vec::new()).await?;
        let choice = context.choose(&offer).map_err(ChannelError::refused)?;
        let (_, lifetime) = self.send_message(choice).await?;
        Ok(lifetime)
    }

    /// Logs in as in RFC 7628. A broker refuses a token with a response that has no error code, but is not empty.
    async fn log_in_with_oauth(&mut self, tokens: &TokenSupplier) -> Result<Option<Duration>, ChannelError> {
        self.negotiate_mechanism(OAUTHBEARER).await?;
        let (refusal, lifetime) = self.send_message(tokens.build_message().await?).await?;
        if refusal.is_empty() {
            return Ok(lifetime);
        }
        tokens.forget().await;
        let reason = excerpt(&String::from_utf8_lossy(&refusal));
        Err(ChannelError::Refused(format!("the broker refuses the token with {reason}: its log has the reason")))
    }

    /// Logs in as in RFC 4616, without an authorization identity.
    async fn log_in_with_plain(&mut self, user: &str, password: &Secret) -> Result<Option<Duration>, ChannelError> {
        if user.contains('\0') || password.expose().contains('\0') {
            return Err(ChannelError::Refused("a user or password can't contain a zero byte".to_owned()));
        }
        let message = format!("\0{user}\0{}", password.expose()).into_bytes();
        let (_, lifetime) = self.send_message(message).await?;
        Ok(lifetime)
    }

    async fn log_in_with_scram(
        &mut self,
        hash: ScramHash,
        user: &str,
        password: &Secret,
    ) -> Result<Option<Duration>, ChannelError> {
        let mut nonce = [0; 24];
        getrandom::fill(&mut nonce).map_err(|error| format!("no random number is available: {error}"))?;
        let scram = ScramClient { hash, user: user.to_owned(), nonce: STANDARD.encode(nonce) };
        let (challenge, _) = self.send_message(scram.first_message()).await?;

        // The broker chooses the number of iterations, so the proof can be slow to compute. It must not delay requests
        // to other brokers.
        let password = password.clone();
        let proving = tokio::task::spawn_blocking(move || scram.prove(&challenge, password.expose()));
        let proof = proving.await.map_err(|error| error.to_string())?.map_err(ChannelError::refused)?;

        let (answer, lifetime) = self.send_message(proof.message.clone()).await?;
        proof.check(&answer).map_err(ChannelError::refused)?;
        Ok(lifetime)
    }
}

/// The peer's text, made safe for a log.
fn excerpt(text: &str) -> String {
    format!("{:?}", text.chars().take(MESSAGE_CHARS_MAX).collect::<String>())
}
