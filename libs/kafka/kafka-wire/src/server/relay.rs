//! A listener that acts as one of the brokers'.
//!
//! Brokers without migration settings, and all of their clients, treat a controller as one of the brokers, and send it
//! any request that brokers get. Requests for a controller, and those about this node (`scope.rs`), are answered here. All others
//! are relayed to a broker, byte for byte, and so are its responses, except for the list of brokers (`listing.rs`). This includes authentication,
//! so a broker checks the credentials, and knows the client. Only certificates and Kerberos tickets, which are issued
//! for this host, are checked here (`local_login.rs`).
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
    Request, RequestAudience, RequestDecodeError, Response, advertised_api_versions, asked_by, read_api_versions,
};
use super::connection::{PendingRequest, ReceivedFrame, RequestCaller, RequestExchange};
use super::login::record_failed_login;
use crate::error::ConnectionError;
use crate::kerberos::{GSSAPI, TicketAcceptor};
use crate::network::ConnectionStream;

/// The maximum number of response bytes that are inspected. Those to SaslAuthenticate and ApiVersions have a few hundred bytes, and a
/// list of brokers some dozens for each.
const INSPECTED_BYTES_MAX: usize = 256 << 10;

/// How long a broker may take to accept a request, which holds its permit until then.
const ACCEPTED_WITHIN: Duration = Duration::from_secs(30);

/// How long a broker may take to show that a session lasts. If it is paused, the client has to connect and authenticate again.
const SESSION_CHECK_MAX: Duration = Duration::from_secs(10);

/// The brokers to which requests are relayed.
#[async_trait]
pub trait RelayTargets: Send + Sync + 'static {
    /// The id under which clients know this controller.
    fn own_id(&self) -> NodeId;

    /// Connects to an unfenced broker without sending anything, because the client authenticates itself.
    ///
    /// # Errors
    /// There is no broker, or it can't be reached: the reason.
    async fn connect(&self) -> Result<UpstreamConnection, ConnectionError>;

    /// The requests that a broker supports, which this controller asks for as itself.
    ///
    /// # Errors
    /// As [`Self::connect`].
    async fn fetch_api_versions(&self) -> Result<ApiVersionsResponse, ConnectionError>;

    /// Whether another broker would be a better choice than this one, so that the client should reconnect.
    fn has_better_broker(&self, than: NodeId) -> bool;

    /// Whether the rights of this user at a broker may depend on the client's address; `None` if only the broker knows the user.
    fn may_authorize_by_host(&self, user: Option<&KafkaPrincipal>) -> bool;

    /// Whether any broker in ZooKeeper mode can carry this request out, but no controller, which lacks its authorizer or principal builder.
    fn needs_brokers_classes(&self, request: &Request, user: &KafkaPrincipal) -> bool;

    /// The response to a request for Metadata without topics, for a client whose requests are not relayed; `None` unless brokers
    /// send their clients to this controller.
    async fn list_brokers(&self) -> Option<MetadataResponse>;

    /// This controller as clients are to see it among the brokers; `None` unless brokers send their clients to it.
    async fn describe_self(&self) -> Option<MetadataResponseBroker>;

    /// The user that brokers take a client for if it logs in with this delegation token; `None` if there is no such token.
    fn delegation_token_owner(&self, token_id: &str) -> Option<KafkaPrincipal>;
}

/// Which server a request is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum RequestTarget {
    Controller,
    Brokers,
}

/// `known` is true if the client's identity is known. Otherwise, clients' requests for a controller are relayed to a
/// broker, which knows the client, and includes its identity when it forwards the request.
fn route_request(frame: &[u8], known: bool) -> RequestTarget {
    match asked_by(frame) {
        Some(RequestAudience::Clients) if known => RequestTarget::Controller,
        Some(RequestAudience::Brokers) if is_asked_of_zookeepers_controller(frame) => RequestTarget::Controller,
        _ => RequestTarget::Brokers,
    }
}

/// Whether it is a request that a broker in ZooKeeper mode sends to its controller. All other requests from brokers to
/// controllers go to the controllers' own listener.
fn is_asked_of_zookeepers_controller(frame: &[u8]) -> bool {
    use kafka_protocol::messages::{AllocateProducerIdsRequest, AlterPartitionRequest, ControlledShutdownRequest};
    const KEYS: [i16; 3] =
        [ControlledShutdownRequest::KEY, AlterPartitionRequest::KEY, AllocateProducerIdsRequest::KEY];
    frame.first_chunk().is_some_and(|key| KEYS.contains(&i16::from_be_bytes(*key)))
}

/// Clients send a change of the brokers' configs to any broker, and only a broker can tell whether it could apply the
/// change (`ConfigAdminManager.preprocess`). Kafka's controllers rely on that, too.
fn changes_brokers_configs(request: &Request) -> bool {
    let broker = ConfigResourceType::Broker.code();
    match request {
        Request::AlterConfigs(it) => it.resources.iter().any(|it| it.resource_type == broker),
        Request::IncrementalAlterConfigs(it) => it.resources.iter().any(|it| it.resource_type == broker),
        _ => false,
    }
}

/// Fails for a request that needs the brokers' Java classes. Kafka's Java client sends it to any node, and asks another one if the
/// connection ends, but not after a refusal.
fn leave_to_brokers(
    request: &Request,
    user: &KafkaPrincipal,
    neighbours: &dyn RelayTargets,
) -> Result<(), ConnectionError> {
    match neighbours.needs_brokers_classes(request, user) {
        true => Err(ConnectionError::new(format!(
            "{} of {user} is left to the brokers, which have the Java classes for it",
            request.name()
        ))),
        false => Ok(()),
    }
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
        // Version 0, which has no body, with the correlation id 0 and an empty client id.
        let frame = [&ApiVersionsRequest::KEY.to_be_bytes()[..], &[0; 8]].concat();
        let asked = async { self.send(&frame.into()).await.is_ok() && self.read_response().await.is_ok() };
        timeout(SESSION_CHECK_MAX, asked).await.unwrap_or(false)
    }

    /// Relays a response of any length. `edit` may replace its beginning, of which it gets `looked_at` bytes at most.
    async fn relay_response(
        &mut self,
        to: &mut (impl AsyncWrite + Unpin),
        looked_at: usize,
        edit: impl FnOnce(&Bytes) -> Option<Bytes>,
    ) -> Result<(), ConnectionError> {
        let ended = |error: std::io::Error| {
            ConnectionError::new(format!("a response of broker {} could not be relayed: {error}", self.id))
        };
        let length = self.stream.read_u32().await.map_err(ended)? as usize;
        let mut start = vec![0; length.min(looked_at)];
        self.stream.read_exact(&mut start).await.map_err(ended)?;
        let rest = length - start.len();
        let start = Bytes::from(start);
        let start = edit(&start).unwrap_or(start);
        let length = u32::try_from(start.len() + rest).map_err(|error| ended(std::io::Error::other(error)))?;
        to.write_all(&[&length.to_be_bytes(), &start[..]].concat()).await.map_err(ended)?;
        let handed = tokio::io::copy(&mut (&mut self.stream).take(rest as u64), to).await.map_err(ended)?;
        if handed < rest as u64 {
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
        let frame = exchange.read_frame(Some(&caller).filter(|_| has_logged_in)).await?;
        let Some(frame) = frame else { return Ok(()) };
        if is_newer_api_versions(&frame.bytes) {
            // This answers with the versions that the client can try instead.
            exchange.decode(frame).await?;
            continue;
        }
        let ReceivedFrame { bytes: frame, audience: asker, permit } = frame;
        // A token's owner may have become known during the wait.
        let known = login.identify(&mut caller, relay_targets) || !sasl;
        let may_relay = asker == Some(RequestAudience::Anybody)
            || !relay_targets.may_authorize_by_host(Some(&caller.principal).filter(|_| known));
        let scope = RequestScope::of_frame(&frame);
        let is_for_own_settings = known && !may_relay && asks_for_own_settings(&frame, relay_targets);
        if is_for_own_settings || route_request(&frame, known) == RequestTarget::Controller {
            let (heading, request) = Request::read(frame.clone())
                .inspect_err(|_| exchange.note_unserved(&frame, known.then_some(&caller)))
                .map_err(ConnectionError::new)?;
            if !known {
                let why = "a client that sends this to a controller must authenticate as a user that it can identify";
                return Err(ConnectionError::new(format!("{} is not answered: {why}", request.name())));
            }
            let has_session = match (login.session_end(), &mut upstream) {
                (SessionEnd::Never, _) => true,
                (SessionEnd::At(end), _) => Instant::now() < end,
                (SessionEnd::Undisclosed, Some(broker)) if !relay_targets.has_better_broker(broker.id) => {
                    broker.is_still_answering().await
                }
                (SessionEnd::Undisclosed, _) => return Ok(()),
            };
            if !has_session {
                return Err(ConnectionError::new("its session has ended, and it has not authenticated again"));
            }
            leave_to_brokers(&request, &caller.principal, relay_targets)
                .inspect_err(|_| exchange.note_not_relayed(&frame, &caller))?;
            if !(may_relay && changes_brokers_configs(&request)) {
                exchange.serve(&mut caller, PendingRequest { response_context: heading, request, permit }).await?;
                continue;
            }
        }
        if !may_relay {
            let list = if known { answer_without_broker(&frame, relay_targets).await } else { None };
            let Some(list) = list else {
                exchange.note_not_relayed(&frame, &caller);
                return Err(ConnectionError::new(
                    "a request for a broker is not relayed, because an ACL may name a host",
                ));
            };
            exchange.send_raw_response(&list).await?;
            continue;
        }
        if scope == RequestScope::NodeReplicas {
            exchange.note_not_relayed(&frame, &caller);
            // Produce may not expect a response, and a client that knows the leaders sends none of these here.
            return Err(ConnectionError::new("a controller has no replicas, and does not accept messages"));
        }
        // A client that has not tried to log in is left to the broker, which ends the connection.
        if (known || login == LoginProgress::Unknown)
            && let Some(list) = empty_list(&frame)
        {
            exchange.send_raw_response(&list).await?;
            continue;
        }
        if upstream.as_ref().is_some_and(|it| relay_targets.has_better_broker(it.id)) {
            return Ok(());
        }
        let asked = (asker == Some(RequestAudience::Anybody)).then(|| Request::read(frame.clone()).ok()).flatten();
        if let (Some(acceptor), Some((heading, Request::SaslHandshake(wanted)))) = (kerberos, &asked)
            && *wanted.mechanism == *GSSAPI
        {
            drop((upstream, permit, frame));
            caller.principal = super::gssapi::log_in(&mut exchange, heading, acceptor).await?;
            caller.token_authenticated = false;
            return serve_without_relaying(exchange, caller, versions, relay_targets).await;
        }
        if asker != Some(RequestAudience::Anybody) {
            // Consumers send Fetch too, which has counted as a request of brokers up to here.
            exchange.refuse_if_banned()?;
        }
        if has_assumed_versions {
            // A broker that has come since may not support the version that the client has chosen.
            return Ok(());
        }
        let connected = match upstream.take() {
            Some(connected) => connected,
            None => match (relay_targets.connect().await, &asked) {
                (Ok(connected), _) => connected,
                // The last live broker may be asking while it shuts down.
                (Err(_), Some((heading, Request::ApiVersions(_)))) if !sasl || kerberos.is_some() => {
                    has_assumed_versions = true;
                    exchange.answer(heading, &Response::ApiVersions(merge_api_versions(assumed_versions()))).await?;
                    continue;
                }
                (Err(why), _) => return Err(why),
            },
        };
        let connected = upstream.insert(connected);
        let id = connected.id;
        let redirected = (scope == RequestScope::Settings)
            .then(|| RedirectedRequest::of(&frame, relay_targets.own_id(), id))
            .flatten();
        let sending = connected.send(redirected.as_ref().map_or(&frame, |it| &it.frame));
        let sent = timeout(ACCEPTED_WITHIN, sending).await.unwrap_or_else(|late| Err(late.into()));
        sent.map_err(|error| ConnectionError::new(format!("broker {id} did not accept a request: {error}")))?;
        let idle_max = exchange.idle_max;
        let responding = async {
            match asked {
                Some((heading, Request::ApiVersions(_))) => {
                    let answer = connected.read_response().await?;
                    let Some(theirs) = read_api_versions(&answer, heading.version) else {
                        return exchange.send_raw_response(&answer).await;
                    };
                    versions = Some(theirs.clone());
                    exchange.answer(&heading, &Response::ApiVersions(merge_api_versions(theirs))).await
                }
                Some((heading, request)) => {
                    let answer = connected.read_response().await?;
                    if let Some(mechanism) = login.refused_mechanism(&request, heading.version, &answer) {
                        record_failed_login(
                            exchange.service,
                            exchange.address,
                            mechanism,
                            None,
                            &format!("broker {id} has refused it"),
                        );
                    }
                    login =
                        std::mem::take(&mut login).advance(&request, heading.version, &answer, relay_targets).await?;
                    exchange.send_raw_response(&answer).await
                }
                None if let Some(redirected) = &redirected => {
                    login.note_unread_frame(&frame);
                    let rename = |response: &Bytes| redirected.rename_response(response);
                    connected.relay_response(&mut exchange.stream, own_settings::RESPONSE_BYTES_MAX, rename).await
                }
                None => {
                    login.note_unread_frame(&frame);
                    let version = metadata_version(&frame);
                    // The response takes little memory, however long the broker or the client take with it.
                    drop((frame, permit));
                    let own = match version {
                        Some(version) => relay_targets.describe_self().await.map(|own| (version, own)),
                        None => None,
                    };
                    let looked_at = if own.is_some() { INSPECTED_BYTES_MAX } else { 0 };
                    let edit =
                        |start: &Bytes| own.and_then(|(version, own)| listing::with_controller(start, version, &own));
                    connected.relay_response(&mut exchange.stream, looked_at, edit).await
                }
            }
        };
        let late = |_| {
            ConnectionError::new(format!("a response of broker {id} was not relayed within {} s", idle_max.as_secs()))
        };
        timeout(idle_max, responding).await.map_err(late)??;
    }
}

/// From version 5 on, ApiVersions names the node that the client means (KIP-1242). A broker would find another id than its own there,
/// and have the client drop all its connections.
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

/// The versions to show while no broker can be asked: every request of Kafka's. A client retries after a closed connection,
/// but a request that is not supported is fatal for a consumer or a transactional producer.
fn assumed_versions() -> ApiVersionsResponse {
    let any_version =
        |key: ApiKey| ApiVersion::default().with_api_key(key as i16).with_max_version(key.valid_versions().max);
    ApiVersionsResponse::default().with_api_keys(ApiKey::iter().map(any_version).collect())
}

/// The broker's versions, but ours for requests to a controller, and for ApiVersions itself.
fn merge_api_versions(theirs: ApiVersionsResponse) -> ApiVersionsResponse {
    let is_ours = |key| is_controller_api(key) || key == ApiKey::ApiVersions as i16;
    let mut all: Vec<_> = theirs.api_keys.iter().filter(|api| !is_ours(api.api_key)).cloned().collect();
    // The response may have to come from `answer_without_broker`.
    for api in all.iter_mut().filter(|api| api.api_key == ApiKey::DescribeLogDirs as i16) {
        api.max_version = api.max_version.min(DescribeLogDirsResponse::VERSIONS.max);
    }
    all.extend(advertised_api_versions().filter(|api| is_ours(api.api_key)));
    all.sort_by_key(|api| api.api_key);
    theirs.with_api_keys(all)
}

#[cfg(test)]
mod tests;
