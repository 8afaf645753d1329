//! One connection, from its first request to its end.

use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, SystemTime};

use async_trait::async_trait;
use bytes::Bytes;
use connection_slots::ConnectionSlot;
use kafka_common::{KafkaError, KafkaPrincipal};
use kafka_protocol::messages::{ApiVersionsRequest, ApiVersionsResponse};
use kafka_protocol::protocol::Request as _;
use metadata_core::foreign_text::SECURITY_LOG;
use metadata_core::message_code::MessageCode;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _};
use tokio::sync::SemaphorePermit;
use tokio::time::timeout;

use super::api::{
    Request, RequestAudience, RequestDecodeError, Response, ResponseContext, advertised_api_versions, audience_of,
};
use super::lanes::{CallerKind, RequestLanes};
use super::login::{OwnLogin, log_in};
use super::refusal::ListenerRefusal;
use crate::error::ConnectionError;
use crate::frame::{FrameStart, encode_frame};

/// A client must read a response within this time, or its connection is closed.
const RESPONSE_READ_WITHIN: Duration = Duration::from_secs(30);

/// The client that sends a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RequestCaller {
    /// The client's address. If a broker forwarded the request, it is the original client's, with port 0.
    pub address: SocketAddr,
    /// The authenticated principal.
    pub principal: KafkaPrincipal,
    /// Whether it authenticated with a delegation token (KIP-48).
    pub token_authenticated: bool,
    /// The client id in the current request; may be empty.
    pub client_id: String,
}

impl RequestCaller {
    /// Whether a broker has forwarded its request.
    pub fn is_forwarded(&self) -> bool {
        self.address.port() == 0
    }
}

/// Answers requests. It is called from many connections at once.
#[async_trait]
pub trait RequestHandler: Send + Sync + 'static {
    /// Returns the response to a request of this `version`. It must have the same type as the request; otherwise the
    /// connection is closed.
    async fn answer(&self, caller: &RequestCaller, request: Request, version: i16) -> Response;

    /// Whether the caller may act for the cluster, as brokers do. Such clients keep their connections when the listener is
    /// full, and their requests don't wait for those of others. It is asked before each request, so it must be cheap.
    fn has_cluster_action(&self, caller: &RequestCaller) -> bool;

    /// The ban that applies to this address because the brokers refuse connections from it, if any. `is_relay` is true
    /// at a listener that stands in for a broker's. By default no address is banned.
    async fn find_ban(&self, _address: IpAddr, _is_relay: bool) -> Option<HostBan> {
        None
    }

    /// Notes that the listener has refused a client without calling [`Self::answer`]. It must be cheap. By default it
    /// does nothing.
    fn note_refusal(&self, _refusal: ListenerRefusal) {}
}

/// How far a controller restricts an address from which the brokers refuse connections.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HostBan {
    /// It may only log in and send inter-broker requests. Those are allowed because it may be a broker's second
    /// address.
    AsClient,
    /// It may not connect at all.
    Total,
}

/// The requests and responses of a connection, one at a time.
pub(super) struct RequestExchange<'a, S> {
    pub(super) stream: S,
    pub(super) address: SocketAddr,
    pub(super) idle_max: Duration,
    pub(super) slot: &'a ConnectionSlot,
    pub(super) lanes: &'a RequestLanes,
    pub(super) service: &'a dyn RequestHandler,
    /// When the Kerberos ticket that the client has logged in with is no longer accepted.
    pub(super) ticket_end: Option<SystemTime>,
    pub(super) ban: Option<HostBan>,
}

/// A frame that has arrived, without its length.
pub(super) struct ReceivedFrame<'a> {
    pub(super) bytes: Bytes,
    pub(super) audience: Option<RequestAudience>,
    pub(super) permit: LanePermit<'a>,
}

/// The lane of a request, and the permit that it holds there if it is large.
pub(super) struct LanePermit<'a> {
    kind: CallerKind,
    _held: Option<SemaphorePermit<'a>>,
}

/// A request that waits for its response.
pub(super) struct PendingRequest<'a> {
    pub(super) response_context: ResponseContext,
    pub(super) request: Request,
    pub(super) permit: LanePermit<'a>,
}

impl<'a, S: AsyncRead + AsyncWrite + Unpin> RequestExchange<'a, S> {
    /// The next frame; `None` at the end of the connection. `caller` is `None` before the login.
    ///
    /// # Errors
    /// It is too large or did not arrive in time, or the client may not send it.
    pub(super) async fn read_frame(
        &mut self,
        caller: Option<&RequestCaller>,
    ) -> Result<Option<ReceivedFrame<'a>>, ConnectionError> {
        let start = FrameStart::read(&mut self.stream, self.idle_max).await.map_err(ConnectionError::new)?;
        let Some(start) = start else { return Ok(None) };
        let length = start.length;
        let audience = audience_of(&start.key);
        if matches!(audience, None | Some(RequestAudience::Clients | RequestAudience::Tools)) {
            self.refuse_if_banned()?;
        }

        let kind = match caller {
            Some(caller) => CallerKind::of_user(self.service.has_cluster_action(caller), audience),
            None => CallerKind::Unauthenticated,
        };
        self.slot.note_request();
        let is_brokers_request =
            matches!(audience, Some(RequestAudience::Brokers | RequestAudience::BrokersForClients));
        if kind.has_cluster_action() && is_brokers_request {
            self.slot.protect();
        }

        // End the session when its ticket expires, as a broker with `connections.max.reauth.ms` would. Brokers' own
        // requests are exempt, because they must keep working while the KDC is down.
        if kind != CallerKind::Broker && self.ticket_end.is_some_and(|end| end <= SystemTime::now()) {
            let reason = "its Kerberos ticket has expired";
            let code = MessageCode::TicketExpired;
            tracing::warn!(target: SECURITY_LOG, %code, address = %self.address, reason, "closed a connection");
            return Err(ConnectionError::new(reason));
        }

        // Most callers need a permit before the body is read. A broker takes its permit afterwards, because if its
        // connection is cut in the middle of a request, it must not hold a permit that other brokers are waiting for.
        let is_broker = kind == CallerKind::Broker;
        let early_permit = if is_broker { None } else { self.lanes.permit(kind, length).await };
        let bytes = start.finish(&mut self.stream).await.map_err(ConnectionError::new)?;
        let held = if is_broker { self.lanes.permit(kind, length).await } else { early_permit };
        self.lanes.wait_for_turn(kind).await;
        Ok(Some(ReceivedFrame { bytes, audience, permit: LanePermit { kind, _held: held } }))
    }

    /// Fails, with a line in the security log, if the client's address has any ban.
    pub(super) fn refuse_if_banned(&self) -> Result<(), ConnectionError> {
        if self.ban.is_none() {
            return Ok(());
        }
        let reason = "the brokers allow no connections from its address (max.connections.per.ip and its overrides)";
        tracing::warn!(target: SECURITY_LOG, address = %self.address, "refused a client: {reason}");
        Err(ConnectionError::new(reason))
    }

    /// The next request; `None` at the end of the connection.
    ///
    /// # Errors
    /// The request can't be answered, or none arrived in time.
    pub(super) async fn read_request(
        &mut self,
        caller: Option<&RequestCaller>,
    ) -> Result<Option<PendingRequest<'a>>, ConnectionError> {
        while let Some(frame) = self.read_frame(caller).await? {
            let bytes = frame.bytes.clone();
            let decoded = self.decode(frame).await.inspect_err(|_| self.note_unserved(&bytes, caller))?;
            if let Some(pending) = decoded {
                return Ok(Some(pending));
            }
        }
        Ok(None)
    }

    /// Notifies the service of a frame that can't be decoded. `caller` is `None` before the login.
    pub(super) fn note_unserved(&self, frame: &[u8], caller: Option<&RequestCaller>) {
        let principal = caller.map(|caller| &caller.principal);
        if let Some(refusal) = ListenerRefusal::of_unserved(frame, self.address.ip(), principal) {
            self.service.note_refusal(refusal);
        }
    }

    /// Notifies the service of a request that only a broker could answer, but that is not relayed.
    pub(super) fn note_not_relayed(&self, frame: &[u8], caller: &RequestCaller) {
        if let Some(refusal) = ListenerRefusal::of_request_for_broker(frame, caller) {
            self.service.note_refusal(refusal);
        }
    }

    /// Notifies the service of a login that ended before any credentials were checked.
    pub(super) fn note_failed_login(&self) {
        self.service.note_refusal(ListenerRefusal::of_login(self.address.ip()));
    }

    /// Decodes a frame; `None` if it was an unknown version of ApiVersions, which is answered here.
    ///
    /// # Errors
    /// The request can't be answered.
    pub(super) async fn decode(
        &mut self,
        frame: ReceivedFrame<'a>,
    ) -> Result<Option<PendingRequest<'a>>, ConnectionError> {
        match Request::read(frame.bytes) {
            Ok((response_context, request)) => {
                Ok(Some(PendingRequest { response_context, request, permit: frame.permit }))
            }
            Err(RequestDecodeError::ApiVersions { correlation_id, .. }) => {
                let response_context = ResponseContext { version: 0, correlation_id, client_id: String::new() };
                self.answer(&response_context, &Response::ApiVersions(unsupported_version_response())).await?;
                Ok(None)
            }
            Err(error) => Err(ConnectionError::new(error)),
        }
    }

    /// Has the service answer a request, and sends the response.
    ///
    /// # Errors
    /// As [`Self::answer`].
    pub(super) async fn serve(
        &mut self,
        caller: &mut RequestCaller,
        pending: PendingRequest<'a>,
    ) -> Result<(), ConnectionError> {
        let PendingRequest { response_context, request, permit } = pending;
        caller.client_id.clone_from(&response_context.client_id);
        let frame = encode(&response_context, &self.service.answer(caller, request, response_context.version).await)?;

        // The permit is normally held while sending, because responses that the client does not read take memory too.
        // Callers with `ClusterAction` release it first, because a broker whose connection was cut must not hold up
        // other brokers.
        if permit.kind.has_cluster_action() {
            drop(permit);
        }
        self.send(&frame).await
    }

    /// Sends a response.
    ///
    /// # Errors
    /// It can't be encoded, or the client does not accept it.
    pub(super) async fn answer(
        &mut self,
        response_context: &ResponseContext,
        answer: &Response,
    ) -> Result<(), ConnectionError> {
        self.send(&encode(response_context, answer)?).await
    }

    /// Sends a broker's response, header and body.
    ///
    /// # Errors
    /// The client does not accept it.
    pub(super) async fn send_raw_response(&mut self, answer: &[u8]) -> Result<(), ConnectionError> {
        let frame = encode_frame(|frame| {
            frame.extend_from_slice(answer);
            Ok(())
        });
        self.send(&frame?).await
    }

    async fn send(&mut self, frame: &[u8]) -> Result<(), ConnectionError> {
        let answering = async {
            self.stream.write_all(frame).await?;
            // TLS may buffer what was written.
            self.stream.flush().await
        };
        match timeout(RESPONSE_READ_WITHIN, answering).await {
            Ok(answered) => answered.map_err(ConnectionError::new),
            Err(_) => Err(ConnectionError::new(format!(
                "the client did not accept a response within {} s",
                RESPONSE_READ_WITHIN.as_secs()
            ))),
        }
    }
}

/// Authenticates the client if there is a `login`, and answers requests until the connection ends or breaks a rule.
/// Returns the reason, if it did not end normally.
pub(super) async fn authenticate_and_serve<S: AsyncRead + AsyncWrite + Unpin>(
    mut exchange: RequestExchange<'_, S>,
    mut caller: RequestCaller,
    login: Option<&OwnLogin>,
) -> Result<(), ConnectionError> {
    if let Some(login) = login {
        match log_in(&mut exchange, login, &caller).await? {
            Some(principal) => caller.principal = principal,
            None => return Ok(()),
        }
    }

    loop {
        // A broker's session never expires here. It also carries the requests that the broker forwards for clients, and
        // Kafka's own controllers would not end it either.
        if exchange.ticket_end.is_some() && exchange.service.has_cluster_action(&caller) {
            exchange.ticket_end = None;
        }
        let Some(pending) = exchange.read_request(Some(&caller)).await? else { return Ok(()) };
        exchange.serve(&mut caller, pending).await?;
    }
}

fn encode(response_context: &ResponseContext, answer: &Response) -> Result<Bytes, ConnectionError> {
    answer
        .frame(response_context)
        .map_err(|reason| ConnectionError::new(format!("a response can't be encoded: {reason}")))
}

/// Kafka's response to an unknown version of ApiVersions: only the versions of that request, in version 0.
fn unsupported_version_response() -> ApiVersionsResponse {
    ApiVersionsResponse::default()
        .with_error_code(KafkaError::UnsupportedVersion.code())
        .with_api_keys(advertised_api_versions().filter(|api| api.api_key == ApiVersionsRequest::KEY).collect())
}
