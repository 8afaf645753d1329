//! The requests and responses of a client's Kerberos login.

use std::time::SystemTime;

use bytes::Bytes;
use kafka_common::KafkaPrincipal;
use kafka_protocol::messages::{SaslAuthenticateResponse, SaslHandshakeResponse};
use tokio::io::{AsyncRead, AsyncWrite};

use super::api::{Request, Response, ResponseContext};
use super::connection::RequestExchange;
use super::login::{FAILED_LOGIN_DELAY, LOGIN_WITHIN, authenticate_response, record_failed_login};
use crate::convert::text;
use crate::error::ConnectionError;
use crate::kerberos::{GSSAPI, TicketAcceptor};

/// Answers a `handshake` that asks for GSSAPI, and authenticates the client.
///
/// # Errors
/// The ticket is refused, another request came first, or it took too long.
pub(super) async fn log_in<S: AsyncRead + AsyncWrite + Unpin>(
    exchange: &mut RequestExchange<'_, S>,
    handshake: &ResponseContext,
    acceptor: &TicketAcceptor,
) -> Result<KafkaPrincipal, ConnectionError> {
    let handshake_response = SaslHandshakeResponse::default().with_mechanisms(vec![text(GSSAPI)]);
    exchange.answer(handshake, &Response::SaslHandshake(handshake_response)).await?;

    let (mut response_context, mut message) = read_message(exchange).await?;
    let user = match acceptor.accept(&message, SystemTime::now()) {
        Ok((answers, accepted)) => {
            for answer in answers {
                let answer =
                    SaslAuthenticateResponse::default().with_error_message(None).with_auth_bytes(answer.into());
                exchange.answer(&response_context, &Response::SaslAuthenticate(answer)).await?;
                (response_context, message) = read_message(exchange).await?;
            }
            exchange.ticket_end = accepted.ticket_end();
            accepted.finish(&message)
        }
        Err(why) => Err(why),
    };

    if let Err(reason) = &user {
        record_failed_login(exchange.service, exchange.address, GSSAPI, None, &reason.to_string());
        tokio::time::sleep(FAILED_LOGIN_DELAY).await;
    }
    // The reason may name files and keys, which an unauthenticated client must not learn.
    let outcome_for_client =
        user.as_ref().map(drop).map_err(|_| "the Kerberos login is refused, and the controller's log says why");
    exchange.answer(&response_context, &Response::SaslAuthenticate(authenticate_response(outcome_for_client))).await?;
    user.map_err(|why| ConnectionError::new(format!("authentication with Kerberos failed: {why}")))
}

async fn read_message<S: AsyncRead + AsyncWrite + Unpin>(
    exchange: &mut RequestExchange<'_, S>,
) -> Result<(ResponseContext, Bytes), ConnectionError> {
    let late = |_| ConnectionError::new(format!("it did not authenticate within {} s", LOGIN_WITHIN.as_secs()));
    let pending = tokio::time::timeout(LOGIN_WITHIN, exchange.read_request(None)).await.map_err(late)??;
    let pending = pending.ok_or_else(|| {
        exchange.note_failed_login();
        ConnectionError::new("it abandoned its Kerberos login, probably because it got no ticket for this host")
    })?;
    match pending.request {
        Request::SaslAuthenticate(request) => Ok((pending.response_context, request.auth_bytes)),
        other => Err(ConnectionError::new(format!("it sent {} before it authenticated", other.name()))),
    }
}
