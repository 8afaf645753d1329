//! The relay: a controller's listener that stands in for a broker's.
//!
//! Brokers without migration settings take the controller for one of the brokers. So do their clients, unless those
//! brokers have the forwarding agent, and they may send it any request. Requests for a controller, and those about this node (`scope.rs`), are answered here. All
//! others are relayed to a broker byte for byte, and so are its responses, except for the list of brokers
//! (`listing.rs`).
//!
//! Authentication is relayed too, so the broker checks the credentials and knows who the client is. Only certificates
//! and Kerberos tickets are checked here (`local_login.rs`), because they can't be passed on to another host.
//!
//! The broker sees this controller's address, not the client's. So if an ACL may name a host for the client's user, only the
//! login is relayed.

mod listing;
mod local_login;
mod login;
mod own_settings;
mod scope;

use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use kafka_common::KafkaPrincipal;
use kafka_protocol::messages::api_versions_response::ApiVersion;
use kafka_protocol::messages::metadata_response::MetadataResponseBroker;
use kafka_protocol::messages::{
    ApiKey, ApiVersionsRequest, ApiVersionsResponse, DescribeLogDirsResponse, MetadataRequest, MetadataResponse,
};
use kafka_protocol::protocol::{Message as _, Request as _};
use metadata_core::id::NodeId;
use metadata_core::image::ConfigResourceType;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::time::{Instant, timeout};

pub(super) use self::local_login::serve_without_relaying;
use self::local_login::{answer_without_broker, asks_for_own_settings, empty_list};
use self::login::{LoginProgress, SessionEnd};
use self::own_settings::RedirectedRequest;
use self::scope::RequestScope;
use super::api::{
    Request, RequestAudience, RequestDecodeError, Response, ResponseContext, advertised_api_versions, audience_of,
    read_api_versions,
};
use super::connection::{PendingRequest, ReceivedFrame, RequestCaller, RequestExchange};
use super::login::record_failed_login;
use crate::error::ConnectionError;
use crate::kerberos::{GSSAPI, TicketAcceptor};
use crate::network::ConnectionStream;

/// The most bytes of a response that are inspected. Responses to SaslAuthenticate and ApiVersions have a few hundred
/// bytes, and the list in a Metadata response has a few dozen per broker.
const INSPECTED_BYTES_MAX: usize = 256 << 10;

/// How long a broker may take to accept a relayed request. The request holds its permit during that time.
const ACCEPTED_WITHIN: Duration = Duration::from_secs(30);

/// How long a broker may take to confirm that a client's session is still valid. If the broker is too slow, the client
/// has to connect and authenticate again.
const SESSION_CHECK_MAX: Duration = Duration::from_secs(10);

/// The brokers to which requests are relayed.
#[async_trait]
pub trait RelayTargets: Send + Sync + 'static {
    /// The id under which clients know this controller.
    fn own_id(&self) -> NodeId;

    /// Whether this is the listener between brokers. As in Kafka, only that one takes envelopes.
    fn is_between_brokers(&self) -> bool {
        false
    }

    /// Connects to an unfenced broker without sending anything, because the client authenticates itself.
    ///
    /// # Errors
    /// There is no broker, or it can't be reached: the reason.
    async fn connect(&self) -> Result<UpstreamConnection, ConnectionError>;

    /// Asks a broker which requests it supports, using this controller's own credentials.
    ///
    /// # Errors
    /// As [`Self::connect`].
    async fn fetch_api_versions(&self) -> Result<ApiVersionsResponse, ConnectionError>;

    /// Whether another broker would be a better choice than this one, so that the client should reconnect.
    fn has_better_broker(&self, than: NodeId) -> bool;

    /// Whether this user's rights at a broker may depend on the client's address. `user` is `None` if only the broker
    /// knows who the client is.
    fn may_authorize_by_host(&self, user: Option<&KafkaPrincipal>) -> bool;

    /// Whether this request needs a custom authorizer or principal builder, so that any broker in ZooKeeper mode can
    /// carry it out, but a controller can't.
    fn needs_broker_plugin(&self, request: &Request, user: &KafkaPrincipal) -> bool;

    /// The response to a request for Metadata without topics, for a client whose requests are not relayed; `None` unless brokers
    /// send their clients to this controller.
    async fn list_brokers(&self) -> Option<MetadataResponse>;

    /// This controller's entry for the list of brokers that clients get; `None` unless brokers send their clients to
    /// it.
    async fn describe_self(&self) -> Option<MetadataResponseBroker>;

    /// The principal that brokers give a client that logs in with this delegation token; `None` if there is no such
    /// token.
    fn delegation_token_owner(&self, token_id: &str) -> Option<KafkaPrincipal>;
}

/// Which server a request is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum RequestTarget {
    Controller,
    Brokers,
}

/// Decides who answers a request. A client's request for a controller is answered here only if we know who the client
/// is. Otherwise it is relayed to a broker, which does know, and forwards the request with the client's identity.
fn route_request(frame: &[u8], is_user_known: bool) -> RequestTarget {
    match audience_of(frame) {
        Some(RequestAudience::Clients) if is_user_known => RequestTarget::Controller,
        Some(RequestAudience::Brokers) if is_zookeeper_mode_controller_request(frame) => RequestTarget::Controller,
        _ => RequestTarget::Brokers,
    }
}

/// Whether it is a request that a broker in ZooKeeper mode sends to its controller. All other requests from brokers to
/// controllers go to the controllers' own listener.
fn is_zookeeper_mode_controller_request(frame: &[u8]) -> bool {
    use kafka_protocol::messages::{AllocateProducerIdsRequest, AlterPartitionRequest, ControlledShutdownRequest};
    const KEYS: [i16; 3] =
        [ControlledShutdownRequest::KEY, AlterPartitionRequest::KEY, AllocateProducerIdsRequest::KEY];
    frame.first_chunk().is_some_and(|key| KEYS.contains(&i16::from_be_bytes(*key)))
}

/// Whether the request changes the config of a broker. Such a request should go through a broker, because only a broker
/// can validate the change (`ConfigAdminManager.preprocess`). Kafka's own controllers rely on that too.
///
/// A change for `own_id` does not count, because a broker refuses every id but its own. Tools send one to each listed
/// node, for example to remove the throttles after a reassignment.
fn changes_brokers_configs(request: &Request, own_id: NodeId) -> bool {
    let own_name = own_id.to_string();
    let is_for_brokers =
        |resource_type: i8, name: &str| resource_type == ConfigResourceType::Broker.code() && name != own_name;
    match request {
        Request::AlterConfigs(request) => {
            request.resources.iter().any(|resource| is_for_brokers(resource.resource_type, &resource.resource_name))
        }
        Request::IncrementalAlterConfigs(request) => {
            request.resources.iter().any(|resource| is_for_brokers(resource.resource_type, &resource.resource_name))
        }
        _ => false,
    }
}

/// Fails, which closes the connection, if the request needs the brokers' Java classes. Kafka's Java client sends such a
/// request to any node. It tries another node if the connection is closed, but not if it gets an error response.
fn refuse_if_brokers_classes_needed(
    request: &Request,
    user: &KafkaPrincipal,
    relay_targets: &dyn RelayTargets,
) -> Result<(), ConnectionError> {
    if relay_targets.needs_broker_plugin(request, user) {
        return Err(ConnectionError::new(format!(
            "{} of {user} is left to the brokers, which have the Java classes for it",
            request.name()
        )));
    }
    Ok(())
}

/// A connection to a broker, opened for a connection from a client.
pub struct UpstreamConnection {
    /// The broker's id.
    pub id: NodeId,
    /// The connection.
    pub stream: Box<dyn ConnectionStream>,
}

impl UpstreamConnection {
    async fn send(&mut self, frame: &Bytes) -> std::io::Result<()> {
        let length = u32::try_from(frame.len()).map_err(std::io::Error::other)?;
        self.stream.write_all(&length.to_be_bytes()).await?;
        self.stream.write_all(frame).await?;
        // TLS may buffer what was written.
        self.stream.flush().await
    }

    /// Sends a client's request, within [`ACCEPTED_WITHIN`].
    async fn relay_request(&mut self, frame: &Bytes) -> Result<(), ConnectionError> {
        let sent = timeout(ACCEPTED_WITHIN, self.send(frame)).await.unwrap_or_else(|late| Err(late.into()));
        sent.map_err(|error| ConnectionError::new(format!("broker {} did not accept a request: {error}", self.id)))
    }

    /// Reads a response that has to be examined.
    async fn read_response(&mut self) -> Result<Bytes, ConnectionError> {
        let lost =
            |error: std::io::Error| ConnectionError::new(format!("broker {} ended the connection: {error}", self.id));
        let length = self.stream.read_u32().await.map_err(lost)? as usize;
        if length > INSPECTED_BYTES_MAX {
            return Err(ConnectionError::new(format!("broker {} sent a response of {length} bytes", self.id)));
        }
        let mut answer = vec![0; length];
        self.stream.read_exact(&mut answer).await.map_err(lost)?;
        Ok(answer.into())
    }

    /// Whether the broker still answers this client. It closes the connection at the first request after the end of a session.
    async fn is_still_answering(&mut self) -> bool {
        // An ApiVersions request in version 0, which has no body, with correlation id 0 and an empty client id.
        let frame = [&ApiVersionsRequest::KEY.to_be_bytes()[..], &[0; 8]].concat();
        let asked = async { self.send(&frame.into()).await.is_ok() && self.read_response().await.is_ok() };
        timeout(SESSION_CHECK_MAX, asked).await.unwrap_or(false)
    }

    /// Relays a response of any length. `edit` sees at most its first `inspected_max` bytes, and may replace them.
    async fn relay_response(
        &mut self,
        to: &mut (impl AsyncWrite + Unpin),
        inspected_max: usize,
        edit: impl FnOnce(&Bytes) -> Option<Bytes>,
    ) -> Result<(), ConnectionError> {
        let ended = |error: std::io::Error| {
            ConnectionError::new(format!("a response of broker {} could not be relayed: {error}", self.id))
        };
        let length = self.stream.read_u32().await.map_err(ended)? as usize;
        let mut start = vec![0; length.min(inspected_max)];
        self.stream.read_exact(&mut start).await.map_err(ended)?;
        let rest = length - start.len();

        let start = Bytes::from(start);
        let start = edit(&start).unwrap_or(start);
        let length = u32::try_from(start.len() + rest).map_err(|error| ended(std::io::Error::other(error)))?;
        to.write_all(&[&length.to_be_bytes(), &start[..]].concat()).await.map_err(ended)?;

        let copied = tokio::io::copy(&mut (&mut self.stream).take(rest as u64), to).await.map_err(ended)?;
        if copied < rest as u64 {
            return Err(ConnectionError::new(format!(
                "broker {} closed the connection in the middle of a response",
                self.id
            )));
        }
        to.flush().await.map_err(ended)
    }
}

/// Answers or relays requests until the connection ends or breaks a rule. Returns the reason, if it did not end
/// normally. With `sasl`, a client is anonymous until a broker, or `kerberos`, has authenticated it.
pub(super) async fn relay<S: AsyncRead + AsyncWrite + Unpin>(
    mut exchange: RequestExchange<'_, S>,
    mut caller: RequestCaller,
    sasl: bool,
    kerberos: Option<&TicketAcceptor>,
    relay_targets: &dyn RelayTargets,
) -> Result<(), ConnectionError> {
    let mut upstream: Option<UpstreamConnection> = None;
    let mut login = LoginProgress::default();
    let mut versions = None;
    let mut has_assumed_versions = false;
    loop {
        let has_logged_in = login.identify(&mut caller, relay_targets) || !sasl;
        let logged_in_caller = has_logged_in.then_some(&caller);
        let frame = exchange.read_frame(logged_in_caller).await?;
        let Some(frame) = frame else { return Ok(()) };
        if is_newer_api_versions(&frame.bytes) {
            // `decode` responds with the versions of ApiVersions that the client can try instead.
            exchange.decode(frame).await?;
            continue;
        }

        let ReceivedFrame { bytes: frame, audience, permit } = frame;
        // Identify again, because a delegation token may have reached the log while we waited for this frame.
        let is_user_known = login.identify(&mut caller, relay_targets) || !sasl;
        let known_user = is_user_known.then_some(&caller.principal);
        let is_for_anybody = audience == Some(RequestAudience::Anybody);
        let may_relay = is_for_anybody || !relay_targets.may_authorize_by_host(known_user);
        let scope = RequestScope::of_frame(&frame);

        // Requests that this controller answers.
        let is_for_own_settings = is_user_known && !may_relay && asks_for_own_settings(&frame, relay_targets);
        let is_forwarded = audience == Some(RequestAudience::BrokersForClients) && relay_targets.is_between_brokers();
        if is_for_own_settings || is_forwarded || route_request(&frame, is_user_known) == RequestTarget::Controller {
            let known_caller = is_user_known.then_some(&caller);
            let (response_context, request) = Request::read(frame.clone())
                .inspect_err(|_| exchange.note_unserved(&frame, known_caller))
                .map_err(ConnectionError::new)?;
            if !is_user_known {
                let why = "a client that sends this to a controller must authenticate as a user that it can identify";
                return Err(ConnectionError::new(format!("{} is not answered: {why}", request.name())));
            }

            let session = check_session(login.session_end(), upstream.as_mut(), relay_targets).await;
            match session {
                SessionState::Valid => {}
                SessionState::Ended => {
                    return Err(ConnectionError::new("its session has ended, and it has not authenticated again"));
                }
                SessionState::Unverifiable => return Ok(()),
            }

            refuse_if_brokers_classes_needed(&request, &caller.principal, relay_targets)
                .inspect_err(|_| exchange.note_not_relayed(&frame, &caller))?;
            let is_validated_by_broker = may_relay && changes_brokers_configs(&request, relay_targets.own_id());
            if !is_validated_by_broker {
                exchange.serve(&mut caller, PendingRequest { response_context, request, permit }).await?;
                continue;
            }
        }

        // From here on the request is for a broker. First come those that must not be relayed, or need not be.
        if !may_relay {
            if is_user_known && let Some(list) = answer_without_broker(&frame, relay_targets).await {
                exchange.send_raw_response(&list).await?;
                continue;
            }
            match login.describe_unrelayed_login(&frame, caller.address.ip()) {
                Some(refusal) => exchange.service.note_refusal(refusal),
                None => exchange.note_not_relayed(&frame, &caller),
            }
            return Err(ConnectionError::new("a request for a broker is not relayed, because an ACL may name a host"));
        }
        if scope == RequestScope::NodeReplicas {
            exchange.note_not_relayed(&frame, &caller);
            // Close the connection instead of responding, because Produce with `acks=0` expects no response. A client
            // that knows the leaders sends none of these requests here.
            return Err(ConnectionError::new("a controller has no replicas, and does not accept messages"));
        }

        // Requests for this node's groups, transactions or log directories get an empty list. That excludes a client
        // that has not finished a login: its request is relayed, and the broker closes the connection.
        if (is_user_known || login == LoginProgress::Unknown)
            && let Some(list) = empty_list(&frame)
        {
            exchange.send_raw_response(&list).await?;
            continue;
        }

        // End the connection, so that the client reconnects and is relayed to the better broker.
        if upstream.as_ref().is_some_and(|broker| relay_targets.has_better_broker(broker.id)) {
            return Ok(());
        }

        // ApiVersions and the SASL requests are decoded, because we follow them. Others are relayed as they are.
        let setup_request = if is_for_anybody { Request::read(frame.clone()).ok() } else { None };
        // A Kerberos ticket is issued for this host, so no broker could check it.
        if let Some(acceptor) = kerberos
            && let Some((response_context, Request::SaslHandshake(wanted))) = &setup_request
            && *wanted.mechanism == *GSSAPI
        {
            drop((upstream, permit, frame));
            caller.principal = super::gssapi::log_in(&mut exchange, response_context, acceptor).await?;
            caller.token_authenticated = false;
            return serve_without_relaying(exchange, caller, versions, relay_targets).await;
        }

        // Everything else goes to a broker.
        if !is_for_anybody {
            // `read_frame` lets Fetch through despite a ban, because brokers send it. But consumers send it too.
            exchange.refuse_if_banned()?;
        }
        if has_assumed_versions {
            // The client chose its versions from a list that we made up while no broker was reachable. A broker that
            // has started since may not support them, so make the client reconnect.
            return Ok(());
        }

        let connected = match upstream.take() {
            Some(connected) => connected,
            None => match (relay_targets.connect().await, &setup_request) {
                (Ok(connected), _) => connected,
                // No broker is reachable. Answer anyway, because the caller may be the last live broker, which is
                // shutting down.
                (Err(_), Some((response_context, Request::ApiVersions(_)))) if !sasl || kerberos.is_some() => {
                    has_assumed_versions = true;
                    let response = Response::ApiVersions(merge_api_versions(assumed_versions()));
                    exchange.answer(response_context, &response).await?;
                    continue;
                }
                (Err(why), _) => return Err(why),
            },
        };
        let connected = upstream.insert(connected);
        let id = connected.id;

        let redirected = match scope {
            RequestScope::Settings => RedirectedRequest::of(&frame, relay_targets.own_id(), id),
            _ => None,
        };
        match &redirected {
            Some(redirected) => connected.relay_request(&redirected.frame).await?,
            None => connected.relay_request(&frame).await?,
        }

        let idle_max = exchange.idle_max;
        let responding = async {
            match setup_request {
                Some((response_context, Request::ApiVersions(_))) => {
                    relay_api_versions(connected, &mut exchange, &response_context, &mut versions).await
                }
                Some((response_context, request)) => {
                    let version = response_context.version;
                    relay_login_response(connected, &mut exchange, &mut login, &request, version, relay_targets).await
                }
                None if let Some(redirected) = &redirected => {
                    login.note_unread_frame(&frame);
                    let rename = |response: &Bytes| redirected.rename_response(response);
                    connected.relay_response(&mut exchange.stream, own_settings::RESPONSE_BYTES_MAX, rename).await
                }
                None => {
                    login.note_unread_frame(&frame);
                    let version = metadata_version(&frame);
                    // Release the permit now. The response is streamed, so it takes little memory however long it
                    // takes.
                    drop((frame, permit));
                    relay_other_response(connected, &mut exchange.stream, version, relay_targets).await
                }
            }
        };
        let late = |_| {
            ConnectionError::new(format!("a response of broker {id} was not relayed within {} s", idle_max.as_secs()))
        };
        timeout(idle_max, responding).await.map_err(late)??;
    }
}

/// Whether a client's session is still valid.
#[derive(Clone, Copy)]
enum SessionState {
    Valid,
    Ended,
    /// Only the broker knows, but that broker can't or shouldn't be asked. The client has to reconnect.
    Unverifiable,
}

/// Checks the client's session, and asks the broker if it has not disclosed when the session ends.
async fn check_session(
    end: SessionEnd,
    upstream: Option<&mut UpstreamConnection>,
    relay_targets: &dyn RelayTargets,
) -> SessionState {
    let is_valid = match end {
        SessionEnd::Never => true,
        SessionEnd::At(end) => Instant::now() < end,
        SessionEnd::Undisclosed => {
            let Some(broker) = upstream else { return SessionState::Unverifiable };
            if relay_targets.has_better_broker(broker.id) {
                return SessionState::Unverifiable;
            }
            broker.is_still_answering().await
        }
    };
    if is_valid { SessionState::Valid } else { SessionState::Ended }
}

/// Relays the response to ApiVersions with this controller's versions merged in, and keeps the broker's in `versions`.
async fn relay_api_versions<S: AsyncRead + AsyncWrite + Unpin>(
    broker: &mut UpstreamConnection,
    exchange: &mut RequestExchange<'_, S>,
    response_context: &ResponseContext,
    versions: &mut Option<ApiVersionsResponse>,
) -> Result<(), ConnectionError> {
    let answer = broker.read_response().await?;
    let Some(of_broker) = read_api_versions(&answer, response_context.version) else {
        return exchange.send_raw_response(&answer).await;
    };
    *versions = Some(of_broker.clone());
    exchange.answer(response_context, &Response::ApiVersions(merge_api_versions(of_broker))).await
}

/// Relays the response to a SASL `request`, and advances `login` by it.
async fn relay_login_response<S: AsyncRead + AsyncWrite + Unpin>(
    broker: &mut UpstreamConnection,
    exchange: &mut RequestExchange<'_, S>,
    login: &mut LoginProgress,
    request: &Request,
    version: i16,
    relay_targets: &dyn RelayTargets,
) -> Result<(), ConnectionError> {
    let answer = broker.read_response().await?;
    if let Some(mechanism) = login.refused_mechanism(request, version, &answer) {
        let reason = format!("broker {} has refused it", broker.id);
        record_failed_login(exchange.service, exchange.address, mechanism, None, &reason);
    }
    *login = std::mem::take(login).advance(request, version, &answer, relay_targets).await?;
    exchange.send_raw_response(&answer).await
}

/// Relays a response as it is, except that this controller is added to the brokers in a response to Metadata.
async fn relay_other_response(
    broker: &mut UpstreamConnection,
    client: &mut (impl AsyncWrite + Unpin),
    metadata_version: Option<i16>,
    relay_targets: &dyn RelayTargets,
) -> Result<(), ConnectionError> {
    if let Some(version) = metadata_version
        && let Some(controller) = relay_targets.describe_self().await
    {
        let add_controller = |start: &Bytes| listing::with_controller(start, version, &controller);
        return broker.relay_response(client, INSPECTED_BYTES_MAX, add_controller).await;
    }
    broker.relay_response(client, 0, |_| None).await
}

/// Whether this is ApiVersions in a version that we don't serve. It must not be relayed, because from version 5 on it
/// names the node that the client expects (KIP-1242). A broker would see an id other than its own, and make the client
/// drop all of its connections.
fn is_newer_api_versions(frame: &Bytes) -> bool {
    frame.starts_with(&(ApiKey::ApiVersions as i16).to_be_bytes())
        && matches!(Request::read(frame.clone()), Err(RequestDecodeError::ApiVersions { .. }))
}

/// The version of a request for Metadata; `None` for any other request.
fn metadata_version(frame: &[u8]) -> Option<i16> {
    frame.strip_prefix(&MetadataRequest::KEY.to_be_bytes())?.first_chunk().copied().map(i16::from_be_bytes)
}

/// Whether a request with this key is for a controller, if the client's identity is known.
fn is_controller_api(key: i16) -> bool {
    route_request(&key.to_be_bytes(), true) == RequestTarget::Controller
}

/// The versions to advertise while no broker can be asked: all versions of all of Kafka's requests. Claiming too much
/// is safer, because a client retries after a closed connection, whereas an unsupported request is fatal for a consumer
/// or a transactional producer.
fn assumed_versions() -> ApiVersionsResponse {
    let any_version =
        |key: ApiKey| ApiVersion::default().with_api_key(key as i16).with_max_version(key.valid_versions().max);
    ApiVersionsResponse::default().with_api_keys(ApiKey::iter().map(any_version).collect())
}

/// The broker's versions, but ours for requests to a controller, and for ApiVersions itself.
fn merge_api_versions(theirs: ApiVersionsResponse) -> ApiVersionsResponse {
    let is_ours = |key| is_controller_api(key) || key == ApiKey::ApiVersions as i16;
    let mut all: Vec<_> = theirs.api_keys.iter().filter(|api| !is_ours(api.api_key)).cloned().collect();
    // Offer only the versions of DescribeLogDirs that we can encode, because `answer_without_broker` may answer it.
    for api in all.iter_mut().filter(|api| api.api_key == ApiKey::DescribeLogDirs as i16) {
        api.max_version = api.max_version.min(DescribeLogDirsResponse::VERSIONS.max);
    }
    all.extend(advertised_api_versions().filter(|api| is_ours(api.api_key)));
    all.sort_by_key(|api| api.api_key);
    theirs.with_api_keys(all)
}

#[cfg(test)]
mod tests;
