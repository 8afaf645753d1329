//! Authentication at the controllers' own listener: SASL with the mechanism PLAIN or GSSAPI.
//!
//! SCRAM does not work for controllers: its credentials are in the metadata log, which can't be read before there is a
//! leader, but brokers and controllers must authenticate to each other to elect one.

use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use kafka_common::{KafkaError, KafkaPrincipal, ScramHash};
use kafka_protocol::messages::{SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeResponse};
use metadata_core::foreign_text::{SECURITY_LOG, excerpt};
use metadata_core::message_code::MessageCode;
use metadata_core::secret::Secret;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::timeout;

use super::api::{Request, Response, ResponseContext};
use super::connection::{PendingRequest, RequestCaller, RequestExchange, RequestHandler};
use super::refusal::ListenerRefusal;
use crate::convert::text;
use crate::error::ConnectionError;
use crate::kerberos::{GSSAPI, TicketAcceptor};

/// Kafka's name of the mechanism.
pub const PLAIN: &str = "PLAIN";

/// A client must authenticate within this time.
pub(super) const LOGIN_WITHIN: Duration = Duration::from_secs(10);

/// The pause before a refusal is sent, which slows down guessing (`connection.failed.authentication.delay.ms`).
pub(super) const FAILED_LOGIN_DELAY: Duration = Duration::from_millis(100);

/// The logins that a listener checks itself.
#[derive(Debug, Clone)]
pub(super) enum OwnLogin {
    Plain(PlainUsers),
    Kerberos(Arc<TicketAcceptor>),
}

/// The users of a listener with their passwords: the options `user_NAME` of Kafka's `PlainLoginModule`.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct PlainUsers(Arc<BTreeMap<String, Secret>>);

/// Shows only the names.
impl fmt::Debug for PlainUsers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}

impl FromIterator<(String, Secret)> for PlainUsers {
    fn from_iter<T: IntoIterator<Item = (String, Secret)>>(users: T) -> Self {
        Self(Arc::new(users.into_iter().collect()))
    }
}

impl PlainUsers {
    /// The users' names.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.0.keys().map(String::as_str)
    }

    /// The user that this message names, if there is such a user.
    fn known_name(&self, message: &[u8]) -> Option<&str> {
        let name = message.split(|byte| *byte == 0).nth(1)?;
        self.names().find(|known| known.as_bytes() == name)
    }

    /// The user who sent this message (RFC 4616), or why it is refused.
    fn authenticate(&self, message: &[u8]) -> Result<&str, &'static str> {
        let message = str::from_utf8(message).map_err(|_| "the message is not text")?;
        // A valid message has three parts. Splitting stops at a fourth, which is enough to refuse the message.
        let parts: Vec<&str> = message.splitn(4, '\0').collect();
        let [acts_for, name, password] = parts[..] else {
            return Err("the message is not valid for PLAIN");
        };
        if !acts_for.is_empty() && acts_for != name {
            return Err("a user can't act for another one");
        }
        let known = self.0.get_key_value(name).filter(|(_, known)| is_same_password(known.expose(), password));
        known.map(|(name, _)| name.as_str()).ok_or("Invalid username or password")
    }
}

/// Logs a failed login, and reports it to the service. Pass `user` only if it is a known user's name, because what a
/// client has typed there may be its password.
pub(super) fn record_failed_login(
    service: &dyn RequestHandler,
    address: SocketAddr,
    mechanism: &str,
    user: Option<&str>,
    reason: &str,
) {
    let mechanism = excerpt(mechanism);
    let reason = excerpt(reason);
    let code = MessageCode::LoginFailed;
    tracing::warn!(target: SECURITY_LOG, %code, %address, mechanism, user, reason, "authentication failed");
    service.note_refusal(ListenerRefusal::of_login(address.ip()));
}

/// Compares two passwords in constant time, by comparing HMACs that use them as keys. An empty one never matches.
fn is_same_password(known: &str, given: &str) -> bool {
    const LABEL: &[u8] = b"password";
    !given.is_empty()
        && ScramHash::Sha256.is_signed(given.as_bytes(), LABEL, &ScramHash::Sha256.sign(known.as_bytes(), LABEL))
}

/// Authenticates the client. Returns its principal, or `None` if the connection ended first.
///
/// # Errors
/// The credentials are wrong, another request came first, or it took too long.
pub(super) async fn log_in<S: AsyncRead + AsyncWrite + Unpin>(
    exchange: &mut RequestExchange<'_, S>,
    login: &OwnLogin,
    caller: &RequestCaller,
) -> Result<Option<KafkaPrincipal>, ConnectionError> {
    let late = |_| Err(ConnectionError::new(format!("it did not authenticate within {} s", LOGIN_WITHIN.as_secs())));
    timeout(LOGIN_WITHIN, answer_until_logged_in(exchange, login, caller)).await.unwrap_or_else(late)
}

/// As [`log_in`], without a time limit.
async fn answer_until_logged_in<S: AsyncRead + AsyncWrite + Unpin>(
    exchange: &mut RequestExchange<'_, S>,
    login: &OwnLogin,
    caller: &RequestCaller,
) -> Result<Option<KafkaPrincipal>, ConnectionError> {
    let mut is_mechanism_agreed = false;
    while let Some(PendingRequest { response_context, request, permit }) = exchange.read_request(None).await? {
        let answer = match &request {
            Request::ApiVersions(_) => exchange.service.answer(caller, request, response_context.version).await,
            Request::SaslHandshake(wanted) if !is_mechanism_agreed => {
                let mechanism = if matches!(login, OwnLogin::Plain(_)) { PLAIN } else { GSSAPI };
                is_mechanism_agreed = *wanted.mechanism == *mechanism;
                if is_mechanism_agreed && let OwnLogin::Kerberos(acceptor) = login {
                    // Release this permit, because an unauthenticated client must not hold one while the login's next
                    // request waits for a second one.
                    drop(permit);
                    return super::gssapi::log_in(exchange, &response_context, acceptor).await.map(Some);
                }
                if !is_mechanism_agreed {
                    exchange.note_failed_login();
                }
                let code = if is_mechanism_agreed { 0 } else { KafkaError::UnsupportedSaslMechanism.code() };
                Response::SaslHandshake(
                    SaslHandshakeResponse::default().with_error_code(code).with_mechanisms(vec![text(mechanism)]),
                )
            }
            Request::SaslAuthenticate(SaslAuthenticateRequest { auth_bytes, .. })
                if is_mechanism_agreed && let OwnLogin::Plain(users) = login =>
            {
                return check_password(exchange, &response_context, users, auth_bytes).await.map(Some);
            }
            other => {
                if other.is_sent_by_clients() {
                    exchange.note_failed_login();
                }
                return Err(ConnectionError::new(format!("it sent {} before it authenticated", other.name())));
            }
        };
        exchange.answer(&response_context, &answer).await?;
    }
    Ok(None)
}

/// Checks the `message` of a login with PLAIN, and sends the response.
async fn check_password<S: AsyncRead + AsyncWrite + Unpin>(
    exchange: &mut RequestExchange<'_, S>,
    response_context: &ResponseContext,
    users: &PlainUsers,
    message: &[u8],
) -> Result<KafkaPrincipal, ConnectionError> {
    let outcome = users.authenticate(message);
    if let Err(reason) = outcome {
        record_failed_login(exchange.service, exchange.address, PLAIN, users.known_name(message), reason);
        tokio::time::sleep(FAILED_LOGIN_DELAY).await;
    }
    exchange.answer(response_context, &Response::SaslAuthenticate(authenticate_response(outcome))).await?;
    match outcome {
        Ok(name) => Ok(KafkaPrincipal::user(name)),
        Err(why) => Err(ConnectionError::new(format!("authentication failed: {why}"))),
    }
}

pub(super) fn authenticate_response<T>(outcome: Result<T, &str>) -> SaslAuthenticateResponse {
    match outcome {
        Ok(_) => SaslAuthenticateResponse::default().with_error_message(None),
        Err(why) => SaslAuthenticateResponse::default()
            .with_error_code(KafkaError::SaslAuthenticationFailed.code())
            .with_error_message(Some(text(&format!("Authentication failed: {why}")))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_user_is_known_by_name_and_password_and_nothing_is_shown() {
        let users: PlainUsers = [("broker", "hunter2"), ("é", "ü=;\"")]
            .map(|(name, password)| (name.into(), Secret::new(password)))
            .into_iter()
            .collect();
        for (message, expected) in [
            (&b"\0broker\0hunter2"[..], Ok("broker")),
            (b"broker\0broker\0hunter2", Ok("broker")),
            ("\0é\0ü=;\"".as_bytes(), Ok("é")),
            (b"admin\0broker\0hunter2", Err("act for another")),
            (b"\0broker\0hunter", Err("Invalid username or password")),
            (b"\0broker\0hunter22", Err("Invalid username or password")),
            (b"\0broker\0", Err("Invalid username or password")),
            (b"\0\0", Err("Invalid username or password")),
            (b"\0nobody\0hunter2", Err("Invalid username or password")),
            (b"broker\0hunter2", Err("not valid for PLAIN")),
            (b"\0broker\0hunter2\0", Err("not valid for PLAIN")),
            (b"", Err("not valid for PLAIN")),
            (b"\0broker\0\xff", Err("not text")),
        ] {
            match (users.authenticate(message), expected) {
                (Ok(who), Ok(expected)) => assert_eq!(who, expected),
                (Err(why), Err(part)) => assert!(why.contains(part), "{message:?}: {why}"),
                (got, _) => panic!("{message:?}: {got:?}"),
            }
        }
        assert!(!format!("{users:?}").contains("hunter2"));
        assert_eq!(users.names().collect::<Vec<_>>(), ["broker", "é"]);
    }
}
