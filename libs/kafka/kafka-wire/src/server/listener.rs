//! Accepts a limited number of connections.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use connection_slots::ConnectionSlots;
use kafka_common::KafkaPrincipal;
use metadata_core::foreign_text::SECURITY_LOG;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::task::JoinSet;

use super::connection::{HostBan, RequestCaller, RequestExchange, RequestHandler, authenticate_and_serve};
use super::lanes::RequestLanes;
use super::login::OwnLogin;
use super::relay::{RelayTargets, relay, serve_without_relaying};
use super::security::ListenerSecurity;
use crate::error::ConnectionError;
use crate::network::{ConnectionStream, NetworkListener, NetworkTransport};

/// The limits for connections, named after Kafka's settings. Kafka's defaults are unlimited, because its brokers serve
/// clients.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ListenerLimits {
    /// The most connections (inclusive): `max.connections`. A broker in KRaft mode opens about five. At the limit, a
    /// new connection replaces the longest idle connection of the address that has the most. Brokers' connections are
    /// never replaced. A connection counts as a broker's once a principal with `ClusterAction` has sent a request on it
    /// that only brokers send.
    pub connections_max: usize,
    /// The most connections from one address (inclusive): `max.connections.per.ip`. A new one replaces another in the
    /// same way.
    pub connections_per_ip_max: usize,
    /// A connection without a request for this long is closed: `connections.max.idle.ms`.
    pub idle_max: Duration,
}

impl Default for ListenerLimits {
    /// 1,000 connections, 200 from one address, 10 minutes.
    fn default() -> Self {
        Self { connections_max: 1_000, connections_per_ip_max: 200, idle_max: Duration::from_secs(600) }
    }
}

/// The pause after a failure to accept, for example because the process has too many open files.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// An open listener. Dropping it closes it and all of its connections.
#[derive(Debug)]
pub struct ListenerPort {
    /// The address at which it listens.
    pub address: SocketAddr,
    _accepting: JoinSet<()>,
}

/// Listens at `address` (`host:port`; port 0 for any free port), and passes requests to `service`. Must be called
/// within a tokio runtime. A connection counts towards the limits as soon as it is accepted, and is closed if the TLS
/// handshake or authentication fails.
///
/// # Errors
/// The address can't be resolved, or is in use.
pub async fn listen(
    network: &dyn NetworkTransport,
    address: &str,
    service: Arc<dyn RequestHandler>,
    limits: ListenerLimits,
    security: ListenerSecurity,
) -> io::Result<ListenerPort> {
    open(network, address, service, limits, ConnectionMode { security, relay_options: None }).await
}

/// Like [`listen`], but stands in for a broker: requests that are not meant for a controller are relayed to one of the
/// `relay_targets`. With [`ClientLogin::Sasl`], that broker checks the client's credentials.
///
/// A certificate ([`ClientLogin::Certificate`]) or a Kerberos ticket can't be passed on to a broker. For such clients
/// nothing is relayed, and a request that needs a broker ends the connection.
///
/// Only the TLS and Kerberos settings of `security` are used.
///
/// # Errors
/// As [`listen`].
pub async fn listen_as_relay(
    network: &dyn NetworkTransport,
    address: &str,
    service: Arc<dyn RequestHandler>,
    limits: ListenerLimits,
    security: ListenerSecurity,
    login: ClientLogin,
    relay_targets: Arc<dyn RelayTargets>,
) -> io::Result<ListenerPort> {
    let relay_options = Some(RelayOptions { login, relay_targets });
    open(network, address, service, limits, ConnectionMode { security, relay_options }).await
}

/// How connections are handled.
#[derive(Clone)]
struct ConnectionMode {
    security: ListenerSecurity,
    relay_options: Option<RelayOptions>,
}

/// How clients log in at a relay, and the brokers that their requests are relayed to.
#[derive(Clone)]
struct RelayOptions {
    login: ClientLogin,
    relay_targets: Arc<dyn RelayTargets>,
}

/// How clients authenticate at a listener that acts as one of the brokers'.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClientLogin {
    /// They don't authenticate.
    None,
    /// With SASL, which a broker checks, unless it is Kerberos.
    Sasl,
    /// With certificates, which this controller checks.
    Certificate,
}

impl ConnectionMode {
    /// Answers until the connection ends. Returns the reason, if it did not end normally.
    async fn serve_requests<S: AsyncRead + AsyncWrite + Unpin>(
        &self,
        exchange: RequestExchange<'_, S>,
        caller: RequestCaller,
    ) -> Result<(), ConnectionError> {
        match &self.relay_options {
            Some(RelayOptions { login: ClientLogin::Certificate, relay_targets }) => {
                serve_without_relaying(exchange, caller, None, &**relay_targets).await
            }
            Some(RelayOptions { login, relay_targets }) => {
                let kerberos = match &self.security.login {
                    Some(OwnLogin::Kerberos(acceptor)) => Some(&**acceptor),
                    _ => None,
                };
                relay(exchange, caller, *login == ClientLogin::Sasl, kerberos, &**relay_targets).await
            }
            None => authenticate_and_serve(exchange, caller, self.security.login.as_ref()).await,
        }
    }
}

async fn open(
    network: &dyn NetworkTransport,
    address: &str,
    service: Arc<dyn RequestHandler>,
    limits: ListenerLimits,
    mode: ConnectionMode,
) -> io::Result<ListenerPort> {
    let listener = network.listen(address).await?;
    let address = listener.address()?;
    let mut accepting = JoinSet::new();
    accepting.spawn(accept(listener, service, limits, mode));
    Ok(ListenerPort { address, _accepting: accepting })
}

async fn accept(
    mut listener: Box<dyn NetworkListener>,
    service: Arc<dyn RequestHandler>,
    limits: ListenerLimits,
    mode: ConnectionMode,
) {
    let slots = ConnectionSlots::new(limits.connections_max, limits.connections_per_ip_max);
    let lanes = Arc::<RequestLanes>::default();
    let mut connections = JoinSet::new();
    loop {
        let accepted = tokio::select! {
            accepted = listener.accept() => accepted,
            Some(_) = connections.join_next() => continue,
        };
        let (stream, address) = match accepted {
            Ok(accepted) => accepted,
            Err(error) => {
                tracing::warn!(%error, "can't accept a connection");
                tokio::time::sleep(ACCEPT_PAUSE).await;
                continue;
            }
        };

        match slots.take(address.ip()) {
            Ok((slot, displaced)) => {
                let service = Arc::clone(&service);
                let mode = mode.clone();
                let lanes = Arc::clone(&lanes);
                connections.spawn(async move {
                    let idle_max = limits.idle_max;
                    let service = &*service;
                    let exchange = RequestExchange {
                        stream,
                        address,
                        idle_max,
                        slot: &slot,
                        lanes: &lanes,
                        service,
                        ticket_end: None,
                        ban: None,
                    };
                    tokio::select! {
                        ended = serve(exchange, &mode) => if let Err(reason) = ended {
                            tracing::info!(%address, %reason, "closed a connection");
                        },
                        () = displaced => {
                            tracing::warn!(target: SECURITY_LOG, %address, "closed a connection, because the listener is full");
                        }
                    }
                });
            }
            Err(full) => tracing::warn!(
                target: SECURITY_LOG,
                %address,
                "refused a connection: {full}, because they are brokers'. Raise max.connections or max.connections.per.ip"
            ),
        }

        // Yield, or a flood of connections would displace new ones before their tasks have run for the first time.
        tokio::task::yield_now().await;
    }
}

/// Checks for a ban, completes the TLS handshake if the listener has TLS, and serves the connection. Returns why the
/// connection ended, if it did not end normally.
async fn serve(
    mut exchange: RequestExchange<'_, Box<dyn ConnectionStream>>,
    mode: &ConnectionMode,
) -> Result<(), ConnectionError> {
    let address = exchange.address;
    exchange.ban = exchange.service.find_ban(address.ip(), mode.relay_options.is_some()).await;
    if exchange.ban == Some(HostBan::Total) {
        return exchange.refuse_if_banned();
    }

    let caller = |principal| RequestCaller { address, principal, token_authenticated: false, client_id: String::new() };
    #[cfg(feature = "tls")]
    if let Some(tls) = &mode.security.tls {
        let (stream, principal) = tls.accept(exchange.stream, address, exchange.service).await?;
        let exchange = RequestExchange { stream: Box::new(stream) as Box<dyn ConnectionStream>, ..exchange };
        return mode.serve_requests(exchange, caller(principal)).await;
    }
    mode.serve_requests(exchange, caller(KafkaPrincipal::anonymous())).await
}
