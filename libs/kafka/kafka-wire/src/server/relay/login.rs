//! Follows a login that a broker checks, to learn who the client is.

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
use crate::server::{PLAIN, Request, RequestCaller};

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
        match u64::try_from(answer.session_lifetime_ms) {
            // Version 0 has no field for it.
            _ if version == 0 => Self::Undisclosed,
            Ok(millis @ 1..) => Instant::now().checked_add(Duration::from_millis(millis)).map_or(Self::Never, Self::At),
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
    /// At most the broker knows the user. This is final: after a step that failed or could not be followed, the broker
    /// may be at another step than it seems here, and its next response could be mistaken for its consent.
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
        neighbours: &dyn RelayTargets,
    ) -> Result<Self, ConnectionError> {
        let (message, answer) = match request {
            // The error code follows the correlation id.
            Request::SaslHandshake(it)
                if matches!(self, Self::NotYet | Self::Authenticated(..)) && answer.get(4..6) == Some(&[0, 0]) =>
            {
                return Ok(Self::MechanismAgreed(it.mechanism.to_string()));
            }
            Request::SaslAuthenticate(it) if let Some(answer) = decode_successful_response(answer, version) => {
                (&it.auth_bytes, answer)
            }
            _ => return Ok(Self::Unknown),
        };
        let is_bearer = matches!(&self, Self::MechanismAgreed(mechanism) if mechanism == OAUTHBEARER);
        let trying = match self {
            // A broker refuses a token with a response that has no error code, but is not empty (RFC 7628, 3.2.2).
            Self::MechanismAgreed(_) if is_bearer && answer.auth_bytes.is_empty() => {
                let owner = ask_token_owner(neighbours.connect().await?.stream, message).await;
                owner
                    .map_err(|why| ConnectionError::new(format!("no broker says whose token it has: {why}")))?
                    .map(|user| (ClientIdentity::User(user), 1))
            }
            Self::MechanismAgreed(mechanism) => claimed_identity(&mechanism, message),
            Self::Authenticating(identity, answers) => Some((identity, answers)),
            _ => None,
        };
        Ok(match trying {
            Some((identity, 0 | 1)) => {
                let has_expiry = is_bearer || matches!(identity, ClientIdentity::Token(..));
                Self::Authenticated(identity, SessionEnd::of(&answer, version, has_expiry))
            }
            Some((identity, answers)) => Self::Authenticating(identity, answers - 1),
            None => Self::Unknown,
        })
    }

    /// The mechanism, if `answer` refuses the client's credentials. The broker logs that too, but with this controller's address.
    pub(super) fn refused_mechanism(&self, request: &Request, version: i16, answer: &Bytes) -> Option<&str> {
        let is_refusal =
            matches!(request, Request::SaslAuthenticate(_)) && decode_successful_response(answer, version).is_none();
        is_refusal.then_some(match self {
            Self::MechanismAgreed(mechanism) => mechanism,
            Self::Authenticating(..) => "SCRAM",
            _ => "SASL",
        })
    }

    /// Puts the client's identity into `caller`, and returns whether it is known.
    ///
    /// A token that a broker has just created may not be in the log yet, so its owner is looked up again with each request.
    /// Once found, the owner stays, because a broker too keeps a session to its end when the token is removed.
    pub(super) fn identify(&mut self, caller: &mut RequestCaller, neighbours: &dyn RelayTargets) -> bool {
        (caller.principal, caller.token_authenticated) = match self {
            Self::Authenticated(ClientIdentity::User(name), _) => (KafkaPrincipal::user(&*name), false),
            Self::Authenticated(ClientIdentity::Token(id, owner), _) => {
                *owner = owner.take().or_else(|| neighbours.delegation_token_owner(id));
                let Some(owner) = owner else { return false };
                (owner.clone(), true)
            }
            _ => return false,
        };
        true
    }

    /// Notes a frame that goes to the broker although it can't be read here.
    pub(super) fn note_unread_frame(&mut self, frame: &[u8]) {
        let is_sasl = [SaslHandshakeRequest::KEY, SaslAuthenticateRequest::KEY]
            .iter()
            .any(|key| frame.starts_with(&key.to_be_bytes()));
        if is_sasl || matches!(self, Self::MechanismAgreed(_) | Self::Authenticating(..)) {
            *self = Self::Unknown;
        }
    }

    /// When the client's session ends. A client that has not logged in has none that could end.
    pub(super) fn session_end(&self) -> SessionEnd {
        if let Self::Authenticated(_, end) = self { *end } else { SessionEnd::Never }
    }
}

fn decode_successful_response(answer: &Bytes, version: i16) -> Option<SaslAuthenticateResponse> {
    // It begins with a correlation id, followed by tags if the version is flexible.
    let body = answer.slice(answer.len().min(if version >= 2 { 5 } else { 4 })..);
    decode_response::<SaslAuthenticateRequest>(body, version).ok().filter(|answer| answer.error_code == 0)
}

/// The identity in the first message of an authentication, and the number of responses until it is complete.
fn claimed_identity(mechanism: &str, message: &[u8]) -> Option<(ClientIdentity, u8)> {
    let message = str::from_utf8(message).ok()?;
    if mechanism == PLAIN {
        return message.split('\0').nth(1).map(|user| (ClientIdentity::User(user.to_owned()), 1));
    }
    // RFC 5802: n,,n=user,r=nonce, and extensions. Kafka's extension marks the name as the id of a delegation token.
    let mut fields = mechanism.starts_with("SCRAM-").then(|| message.split(',').skip(2))?;
    let name = fields.next()?.strip_prefix("n=")?.replace("=2C", ",").replace("=3D", "=");
    let marks: Vec<_> = fields.filter(|field| field.to_ascii_lowercase().contains("tokenauth=")).collect();
    match marks[..] {
        [] | ["tokenauth=false"] => Some((ClientIdentity::User(name), 2)),
        ["tokenauth=true"] => Some((ClientIdentity::Token(name, None), 2)),
        // If the broker read it differently, a user would be taken for a token's owner, or the reverse.
        _ => None,
    }
}
