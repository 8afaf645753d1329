//! Follows a login that a broker checks, to learn who the client is.

use std::time::Duration;

use bytes::Bytes;
use kafka_protocol::messages::{SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest};
use kafka_protocol::protocol::{Decodable as _, Request as _};
use tokio::time::Instant;

use super::Neighbours;
use crate::Principal;
use crate::channel::{OAUTHBEARER, owner_of_token};
use crate::wire::{PLAIN, Request};

/// The progress of a login.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) enum Login {
    #[default]
    NotYet,
    /// The broker has agreed to this mechanism.
    Agreed(String),
    /// This user is authenticated after this many more responses without an error.
    Trying(String, u8),
    /// This user is authenticated, until the end of the session if the broker has set one (KIP-368).
    As(Principal, Option<Instant>),
    /// At most the broker knows the user. This is final: after a step that failed or could not be followed, the broker
    /// may be at another step than it seems here, and its next response could be mistaken for its consent.
    Unknown,
}

impl Login {
    /// The state after the broker has sent `answer` to a SASL `request`.
    ///
    /// # Errors
    /// No broker could be asked whose token it is. The client will connect again.
    pub(super) async fn after(
        self,
        request: &Request,
        version: i16,
        answer: &Bytes,
        neighbours: &dyn Neighbours,
    ) -> Result<Self, String> {
        let (message, answer) = match request {
            // The error code follows the correlation id.
            Request::SaslHandshake(it)
                if matches!(self, Self::NotYet | Self::As(..)) && answer.get(4..6) == Some(&[0, 0]) =>
            {
                return Ok(Self::Agreed(it.mechanism.to_string()));
            }
            Request::SaslAuthenticate(it) if let Some(answer) = without_error(answer, version) => {
                (&it.auth_bytes, answer)
            }
            _ => return Ok(Self::Unknown),
        };
        let lifetime = u64::try_from(answer.session_lifetime_ms).ok().filter(|millis| *millis > 0);
        let until = lifetime.and_then(|millis| Instant::now().checked_add(Duration::from_millis(millis)));
        let trying = match self {
            // A broker refuses a token with a response that has no error code, but is not empty (RFC 7628, 3.2.2).
            Self::Agreed(mechanism) if mechanism == OAUTHBEARER && answer.auth_bytes.is_empty() => {
                let owner = owner_of_token(neighbours.connect().await?.stream, message).await;
                owner.map_err(|why| format!("no broker says whose token it has: {why}"))?.map(|user| (user, 1))
            }
            Self::Agreed(mechanism) => user_of(&mechanism, message),
            Self::Trying(user, answers) => Some((user, answers)),
            _ => None,
        };
        Ok(match trying {
            Some((user, 0 | 1)) => Self::As(Principal::user(user), until),
            Some((user, answers)) => Self::Trying(user, answers - 1),
            None => Self::Unknown,
        })
    }

    /// Notes a frame that goes to the broker although it can't be read here.
    pub(super) fn passed_unread(&mut self, frame: &[u8]) {
        let is_sasl = [SaslHandshakeRequest::KEY, SaslAuthenticateRequest::KEY]
            .iter()
            .any(|key| frame.starts_with(&key.to_be_bytes()));
        if is_sasl || matches!(self, Self::Agreed(_) | Self::Trying(..)) {
            *self = Self::Unknown;
        }
    }

    /// Whether the broker would no longer answer this client.
    pub(super) fn has_expired(&self) -> bool {
        matches!(self, Self::As(_, Some(until)) if *until <= Instant::now())
    }
}

fn without_error(answer: &Bytes, version: i16) -> Option<SaslAuthenticateResponse> {
    // It begins with a correlation id, followed by tags if the version is flexible.
    let mut body = answer.slice(answer.len().min(if version >= 2 { 5 } else { 4 })..);
    SaslAuthenticateResponse::decode(&mut body, version).ok().filter(|answer| answer.error_code == 0)
}

/// The user in the first message of an authentication, and the number of responses until it is complete.
fn user_of(mechanism: &str, message: &[u8]) -> Option<(String, u8)> {
    let message = str::from_utf8(message).ok()?;
    if mechanism == PLAIN {
        return message.split('\0').nth(1).map(|user| (user.to_owned(), 1));
    }
    // RFC 5802: n,,n=user,r=nonce, and extensions. Kafka's extension marks the user as a delegation token.
    let mut fields = mechanism.starts_with("SCRAM-").then(|| message.split(',').skip(2))?;
    let user = fields.next()?.strip_prefix("n=")?.replace("=2C", ",").replace("=3D", "=");
    (!fields.any(|field| field.eq_ignore_ascii_case("tokenauth=true"))).then_some((user, 2))
}
