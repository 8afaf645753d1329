//! Follows a login that a broker checks, to learn who the client is.

use std::net::IpAddr;
use std::time::Duration;

use bytes::Bytes;
use kafka_common::KafkaPrincipal;
use kafka_protocol::messages::{SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest};
use kafka_protocol::protocol::Request as _;
use tokio::time::Instant;

use super::RelayTargets;
use crate::client::{OAUTHBEARER, ask_token_owner};
use crate::error::ConnectionError;
use crate::guard::decode_response;
use crate::server::{ListenerRefusal, PLAIN, Request, RequestCaller};

/// What a client authenticates as.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum ClientIdentity {
    User(String),
    /// The delegation token with this id (KIP-48), and its owner once that is known.
    Token(String, Option<KafkaPrincipal>),
}

/// When a broker stops answering a client that does not authenticate again (KIP-368).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SessionEnd {
    Never,
    At(Instant),
    /// The broker's response does not say, so only the broker knows.
    Undisclosed,
}

impl SessionEnd {
    /// `has_expiry` is true for a credential that is valid for a limited time.
    fn of(answer: &SaslAuthenticateResponse, version: i16, has_expiry: bool) -> Self {
        // Version 0 has no field for the session's lifetime.
        if version == 0 {
            return Self::Undisclosed;
        }
        match u64::try_from(answer.session_lifetime_ms) {
            Ok(millis @ 1..) => match Instant::now().checked_add(Duration::from_millis(millis)) {
                Some(end) => Self::At(end),
                None => Self::Never,
            },
            // A broker accepts a token that has just expired, with a session of 0 ms. The same number also means "never".
            _ if has_expiry => Self::Undisclosed,
            _ => Self::Never,
        }
    }
}

/// The progress of a login.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) enum LoginProgress {
    #[default]
    NotYet,
    /// The broker has agreed to this mechanism.
    MechanismAgreed(String),
    /// The client is authenticated after this many more responses without an error.
    Authenticating(ClientIdentity, u8),
    /// It is authenticated.
    Authenticated(ClientIdentity, SessionEnd),
    /// We can't tell who the user is; only the broker may know. This state is final, because after a step that failed
    /// or that we could not follow, the broker may be at a different step than we think. Its next response could then
    /// be mistaken for a successful login.
    Unknown,
}

impl LoginProgress {
    /// The state after the broker has sent `answer` to a SASL `request`.
    ///
    /// # Errors
    /// No broker could be asked whose token it is. The client will connect again.
    pub(super) async fn advance(
        self,
        request: &Request,
        version: i16,
        answer: &Bytes,
        relay_targets: &dyn RelayTargets,
    ) -> Result<Self, ConnectionError> {
        let may_begin_login = matches!(self, Self::NotYet | Self::Authenticated(..));
        let (message, answer) = match request {
            Request::SaslHandshake(handshake) if may_begin_login && is_handshake_accepted(answer) => {
                return Ok(Self::MechanismAgreed(handshake.mechanism.to_string()));
            }
            Request::SaslAuthenticate(step) if let Some(answer) = decode_successful_response(answer, version) => {
                (&step.auth_bytes, answer)
            }
            _ => return Ok(Self::Unknown),
        };

        let is_bearer = matches!(&self, Self::MechanismAgreed(mechanism) if mechanism == OAUTHBEARER);
        // The identity that the client claims, and how many successful responses it needs, including this one.
        let attempt = match self {
            // A broker refuses a token with a response that has no error code, but is not empty (RFC 7628, 3.2.2).
            Self::MechanismAgreed(_) if is_bearer && answer.auth_bytes.is_empty() => {
                let owner = ask_token_owner(relay_targets.connect().await?.stream, message).await;
                let owner = owner.map_err(|why| {
                    ConnectionError::new(format!("no broker could be asked who owns its OAuth token: {why}"))
                })?;
                owner.map(|user| (ClientIdentity::User(user), 1))
            }
            Self::MechanismAgreed(mechanism) => claimed_identity(&mechanism, message),
            Self::Authenticating(identity, responses_left) => Some((identity, responses_left)),
            _ => None,
        };

        match attempt {
            Some((identity, 0 | 1)) => {
                let has_expiry = is_bearer || matches!(identity, ClientIdentity::Token(..));
                Ok(Self::Authenticated(identity, SessionEnd::of(&answer, version, has_expiry)))
            }
            Some((identity, responses_left)) => Ok(Self::Authenticating(identity, responses_left - 1)),
            None => Ok(Self::Unknown),
        }
    }

    /// The mechanism, if `answer` refuses the client's credentials. The broker logs that too, but with this controller's address.
    pub(super) fn refused_mechanism(&self, request: &Request, version: i16, answer: &Bytes) -> Option<&str> {
        let is_refusal =
            matches!(request, Request::SaslAuthenticate(_)) && decode_successful_response(answer, version).is_none();
        if !is_refusal {
            return None;
        }
        match self {
            Self::MechanismAgreed(mechanism) => Some(mechanism),
            Self::Authenticating(..) => Some("SCRAM"),
            _ => Some("SASL"),
        }
    }

    /// Puts the client's identity into `caller`, and returns whether it is known.
    ///
    /// A delegation token that a broker has just created may not be in the log yet, so the lookup of its owner is
    /// repeated with each request. Once found, the owner is kept, because brokers also let a session continue after its
    /// token is removed.
    pub(super) fn identify(&mut self, caller: &mut RequestCaller, relay_targets: &dyn RelayTargets) -> bool {
        match self {
            Self::Authenticated(ClientIdentity::User(name), _) => {
                caller.principal = KafkaPrincipal::user(&*name);
                caller.token_authenticated = false;
                true
            }
            Self::Authenticated(ClientIdentity::Token(id, owner), _) => {
                *owner = owner.take().or_else(|| relay_targets.delegation_token_owner(id));
                let Some(owner) = owner else { return false };
                caller.principal = owner.clone();
                caller.token_authenticated = true;
                true
            }
            _ => false,
        }
    }

    /// Notes a frame that is relayed without being decoded. If it may be part of a login, we lose track of that login.
    pub(super) fn note_unread_frame(&mut self, frame: &[u8]) {
        let is_sasl = [SaslHandshakeRequest::KEY, SaslAuthenticateRequest::KEY]
            .iter()
            .any(|key| frame.starts_with(&key.to_be_bytes()));
        if is_sasl || matches!(self, Self::MechanismAgreed(_) | Self::Authenticating(..)) {
            *self = Self::Unknown;
        }
    }

    /// The refusal to report if `frame` is not relayed, and is a step of a login that we can't follow. After SaslHandshake
    /// 0 such steps have no header, so they are not reported as requests.
    pub(super) fn describe_unrelayed_login(&self, frame: &[u8], address: IpAddr) -> Option<ListenerRefusal> {
        if *self != Self::Unknown {
            return None;
        }
        let mechanism = if frame.starts_with(b"n,") { "SCRAM-" } else { PLAIN };
        let claimed = match claimed_identity(mechanism, frame) {
            Some((ClientIdentity::User(name), _)) => Some(KafkaPrincipal::user(&*name)),
            _ => None,
        };
        ListenerRefusal::of_bare_login(frame, address, claimed)
    }

    /// When the client's session ends. It is `Never` for a client that has not logged in.
    pub(super) fn session_end(&self) -> SessionEnd {
        if let Self::Authenticated(_, end) = self { *end } else { SessionEnd::Never }
    }
}

/// Whether a response to SaslHandshake has the error code 0, which follows the four bytes of the correlation id.
fn is_handshake_accepted(answer: &[u8]) -> bool {
    answer.get(4..6) == Some(&[0, 0])
}

fn decode_successful_response(answer: &Bytes, version: i16) -> Option<SaslAuthenticateResponse> {
    // It begins with a correlation id, followed by tags if the version is flexible.
    let header_bytes = if version >= 2 { 5 } else { 4 };
    let body = answer.slice(answer.len().min(header_bytes)..);
    decode_response::<SaslAuthenticateRequest>(body, version).ok().filter(|answer| answer.error_code == 0)
}

/// The identity in the first message of an authentication, and the number of responses until it is complete.
fn claimed_identity(mechanism: &str, message: &[u8]) -> Option<(ClientIdentity, u8)> {
    let message = str::from_utf8(message).ok()?;
    if mechanism == PLAIN {
        return message.split('\0').nth(1).map(|user| (ClientIdentity::User(user.to_owned()), 1));
    }
    if !mechanism.starts_with("SCRAM-") {
        return None;
    }

    // RFC 5802: n,,n=user,r=nonce, and extensions. Kafka's extension marks the name as the id of a delegation token.
    let mut fields = message.split(',').skip(2);
    let name = fields.next()?.strip_prefix("n=")?.replace("=2C", ",").replace("=3D", "=");
    let token_extensions: Vec<_> = fields.filter(|field| field.to_ascii_lowercase().contains("tokenauth=")).collect();
    match token_extensions[..] {
        [] | ["tokenauth=false"] => Some((ClientIdentity::User(name), 2)),
        ["tokenauth=true"] => Some((ClientIdentity::Token(name, None), 2)),
        // The extension is ambiguous. If the broker read it differently than we do, we would take a user for a token's
        // owner, or the reverse.
        _ => None,
    }
}
