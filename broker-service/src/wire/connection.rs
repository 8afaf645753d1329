//! One connection, from its first request to its end.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::BytesMut;
use kafka_protocol::messages::{ApiVersionsRequest, ApiVersionsResponse};
use kafka_protocol::protocol::Request as _;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _};
use tokio::sync::SemaphorePermit;
use tokio::time::timeout;

use super::api::{Heading, NoRequest, Request, Response, advertised, asked_by};
use super::frame::{framed, next_frame};
use super::login::{OwnLogin, log_in};
use super::places::Place;
use crate::error::KafkaError;
use crate::principal::Principal;

/// A client accepts a response within this time.
const ANSWER_TAKEN_WITHIN: Duration = Duration::from_secs(30);

/// The client that sends a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Caller {
    /// The client's address. If a broker forwarded the request, it is the original client's, with port 0.
    pub address: SocketAddr,
    /// The authenticated principal.
    pub principal: Principal,
    /// Whether it authenticated with a delegation token (KIP-48).
    pub token_authenticated: bool,
    /// The client id in the current request; may be empty.
    pub client_id: String,
}

/// Answers requests. It is called from many connections at once.
#[async_trait]
pub trait Service: Send + Sync + 'static {
    /// Returns the response to a request of this `version`. It must have the same type as the request; otherwise the
    /// connection is closed.
    async fn answer(&self, caller: &Caller, request: Request, version: i16) -> Response;
}

/// The transport of a connection.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

/// The requests and responses of a connection, one at a time.
pub(super) struct Exchange<'a, S> {
    pub(super) stream: S,
    pub(super) idle_max: Duration,
    pub(super) place: &'a Place,
}

/// A request that waits for its response.
pub(super) struct PendingRequest<'a> {
    pub(super) heading: Heading,
    pub(super) request: Request,
    /// Held until the response is ready, if the request is large.
    pub(super) room: Option<SemaphorePermit<'a>>,
}

impl<'a, S: AsyncRead + AsyncWrite + Unpin> Exchange<'a, S> {
    /// The next request; `None` at the end of the connection.
    ///
    /// # Errors
    /// The request can't be answered, or none arrived in time.
    pub(super) async fn next(&mut self) -> Result<Option<PendingRequest<'a>>, String> {
        self.next_after(|_| None).await
    }

    /// As [`Self::next`], but frames for which `at_once` has a response are answered with it, and skipped.
    pub(super) async fn next_after(
        &mut self,
        at_once: fn(&[u8]) -> Option<BytesMut>,
    ) -> Result<Option<PendingRequest<'a>>, String> {
        loop {
            let frame = match next_frame(&mut self.stream, self.idle_max).await {
                Ok(Some(frame)) => frame,
                Ok(None) => return Ok(None),
                Err(error) => return Err(error.to_string()),
            };
            let asker = asked_by(&frame);
            self.place.heard(asker);
            if let Some(answer) = at_once(&frame) {
                self.hand(&answer).await?;
                continue;
            }
            let room = self.place.room_for(frame.len(), asker).await;
            match Request::read(frame) {
                Ok((heading, request)) => return Ok(Some(PendingRequest { heading, request, room })),
                Err(NoRequest::ApiVersions { correlation_id, .. }) => {
                    let heading = Heading { version: 0, correlation_id, client_id: String::new() };
                    self.answer(&heading, &Response::ApiVersions(unsupported())).await?;
                }
                Err(error) => return Err(error.to_string()),
            }
        }
    }

    /// Sends a response.
    ///
    /// # Errors
    /// It can't be encoded, or the client does not accept it.
    pub(super) async fn answer(&mut self, heading: &Heading, answer: &Response) -> Result<(), String> {
        let frame = answer.frame(heading).map_err(|reason| format!("a response can't be encoded: {reason}"))?;
        self.send(&frame).await
    }

    /// Sends a broker's response, header and body.
    ///
    /// # Errors
    /// The client does not accept it.
    pub(super) async fn hand(&mut self, answer: &[u8]) -> Result<(), String> {
        let frame = framed(|frame| {
            frame.extend_from_slice(answer);
            Ok(())
        });
        self.send(&frame?).await
    }

    async fn send(&mut self, frame: &[u8]) -> Result<(), String> {
        let answering = async {
            self.stream.write_all(frame).await?;
            // TLS may buffer what was written.
            self.stream.flush().await
        };
        match timeout(ANSWER_TAKEN_WITHIN, answering).await {
            Ok(answered) => answered.map_err(|error| error.to_string()),
            Err(_) => Err(format!("the client did not accept a response within {} s", ANSWER_TAKEN_WITHIN.as_secs())),
        }
    }
}

/// Authenticates the client if there is a `login`, and answers requests until the connection ends or breaks a rule.
/// Returns the reason, if it did not end normally.
pub(super) async fn converse<S: AsyncRead + AsyncWrite + Unpin>(
    mut exchange: Exchange<'_, S>,
    mut caller: Caller,
    login: Option<&OwnLogin>,
    service: &Arc<dyn Service>,
) -> Result<(), String> {
    if let Some(login) = login {
        match log_in(&mut exchange, login, &caller, service).await? {
            Some(principal) => caller.principal = principal,
            None => return Ok(()),
        }
    }
    while let Some(PendingRequest { heading, request, room }) = exchange.next().await? {
        caller.client_id.clone_from(&heading.client_id);
        let answer = service.answer(&caller, request, heading.version).await;
        drop(room);
        exchange.answer(&heading, &answer).await?;
    }
    Ok(())
}

/// Kafka's response to an unknown version of ApiVersions: only the versions of that request, in version 0.
fn unsupported() -> ApiVersionsResponse {
    ApiVersionsResponse::default()
        .with_error_code(KafkaError::UnsupportedVersion.code())
        .with_api_keys(advertised().filter(|api| api.api_key == ApiVersionsRequest::KEY).collect())
}
