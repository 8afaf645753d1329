//! Answers `GET /metrics` and `GET /health`.

use std::convert::Infallible;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use connection_slots::ConnectionSlots;
use diagnostics::Failure;
use http_body_util::Full;
use hyper::body::{Bytes, Incoming};
use hyper::header::CONTENT_TYPE;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::{TokioIo, TokioTimer};
use metadata_core::record::ZkMigrationState;
use prometheus_client::encoding::prometheus_text;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep, timeout};

use super::Controller;
use super::metrics::MetricsReader;
use crate::control::ProgressReporter;
use crate::monitoring::family::encode_metrics;

/// How many connections are served at a time; a further one displaces another.
const CONNECTIONS_MAX: usize = 128;
/// The most bytes of a request's line and headers.
const REQUEST_BYTES_MAX: usize = 16 * 1024;
/// A connection is closed after this time, answered or not.
const ANSWERED_WITHIN: Duration = Duration::from_secs(10);
/// How often the totals are recorded, and the scrapers checked.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How long to pause after a failure to accept, for example because the process has too many open files.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// The server of `/metrics` and `/health`. It runs until it is dropped.
pub(super) struct MonitoringServer {
    /// The address that it listens on.
    pub(super) address: SocketAddr,
    _running: JoinSet<()>,
}

struct MonitoringState {
    controller: Arc<Controller>,
    reader: MetricsReader,
    /// Held while the metrics are read, so that a flood of scrapes keeps only one core busy.
    reading_turn: Arc<tokio::sync::Mutex<()>>,
}

impl MonitoringServer {
    /// Listens on `address` (`host:port`). Must be called within a tokio runtime.
    ///
    /// # Errors
    /// It can't listen on the address.
    pub(super) async fn start(address: &str, controller: Arc<Controller>) -> std::io::Result<Self> {
        let listener = TcpListener::bind(address).await?;
        let address = listener.local_addr()?;
        let state = Arc::new(MonitoringState {
            reader: MetricsReader::new(&controller),
            controller,
            reading_turn: Arc::default(),
        });
        let mut running = JoinSet::new();
        running.spawn(Arc::clone(&state).observe());
        running.spawn(accept(listener, state));
        Ok(Self { address, _running: running })
    }
}

impl Controller {
    /// If the migration is finalized, waits until the clients that scrape the metrics have seen that.
    ///
    /// # Errors
    /// The operator has interrupted the command meanwhile, and does not expect the controllers to stop a minute later.
    pub(super) async fn await_scrapes(&self, reporter: &ProgressReporter) -> Result<(), Failure> {
        let is_finalized = self.log.image().zk_migration_state() == ZkMigrationState::PostMigration;
        if !is_finalized {
            return Ok(());
        }

        loop {
            let behind = self.scrapers.behind(Instant::now());
            if behind == 0 {
                return Ok(());
            }
            reporter.report(0, Some(behind as u64), "scrapes");
            sleep(POLL_INTERVAL).await;
            if reporter.client_has_gone() {
                return Err(Failure::failed("interrupted before the hand-over began"));
            }
        }
    }
}

async fn accept(listener: TcpListener, state: Arc<MonitoringState>) {
    let slots = ConnectionSlots::new(CONNECTIONS_MAX, CONNECTIONS_MAX);
    let mut connections = JoinSet::new();
    loop {
        while connections.try_join_next().is_some() {}
        match listener.accept().await {
            Ok((stream, client)) => {
                // This can't fail: no slot is protected, so a new connection can always displace an old one.
                let Ok((slot, displaced)) = slots.take(client.ip()) else { continue };
                let conversation =
                    timeout(ANSWERED_WITHIN, serve_http_connection(stream, client.ip(), Arc::clone(&state)));
                connections.spawn(async move {
                    tokio::select! {
                        ended = conversation => if ended.is_err() {
                            tracing::debug!("a client that asked for metrics took too long");
                        },
                        () = displaced => tracing::debug!("a client that asked for metrics was displaced"),
                    }
                    drop(slot);
                });
            }
            Err(error) => {
                tracing::warn!(%error, "metrics are unavailable");
                sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}

async fn serve_http_connection(stream: TcpStream, client: IpAddr, state: Arc<MonitoringState>) {
    let service = service_fn(move |request| {
        let state = Arc::clone(&state);
        async move { Ok::<_, Infallible>(state.answer(&request, client).await) }
    });
    let connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .keep_alive(false)
        .max_buf_size(REQUEST_BYTES_MAX)
        .serve_connection(TokioIo::new(stream), service)
        .await;
    if let Err(error) = connection {
        tracing::debug!(%error, "a client that asked for metrics disconnected");
    }
}

impl MonitoringState {
    /// Records the totals from which rates are calculated.
    async fn observe(self: Arc<Self>) {
        let mut ticks = interval(POLL_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            self.reader.sample(&self.controller);
        }
    }

    async fn answer(self: Arc<Self>, request: &Request<Incoming>, client: IpAddr) -> Response<Full<Bytes>> {
        if !matches!(*request.method(), Method::GET | Method::HEAD) {
            return text_response(StatusCode::METHOD_NOT_ALLOWED, "only GET is answered\n");
        }
        match request.uri().path() {
            "/metrics" => {
                // This goes through every partition, which may take a moment.
                let turn = Arc::clone(&self.reading_turn).lock_owned().await;
                let reading = tokio::task::spawn_blocking(move || {
                    let _turn = turn;
                    self.reader.scrape(&self.controller, client)
                });
                match reading.await.ok().and_then(|families| encode_metrics(families).ok()) {
                    Some(metrics) => response(StatusCode::OK, prometheus_text::CONTENT_TYPE, metrics),
                    None => text_response(StatusCode::INTERNAL_SERVER_ERROR, "the metrics can't be written\n"),
                }
            }
            "/health" => {
                let health = self.controller.health();
                let status = if health.unfit.is_none() { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
                match serde_json::to_string(&health) {
                    Ok(health) => response(status, "application/json", health + "\n"),
                    Err(_) => text_response(StatusCode::INTERNAL_SERVER_ERROR, "the health can't be written\n"),
                }
            }
            _ => text_response(StatusCode::NOT_FOUND, "only /metrics and /health are served\n"),
        }
    }
}

fn text_response(status: StatusCode, body: &'static str) -> Response<Full<Bytes>> {
    response(status, "text/plain; charset=utf-8", body)
}

fn response(status: StatusCode, content_type: &'static str, body: impl Into<Bytes>) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::new(body.into()));
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, hyper::header::HeaderValue::from_static(content_type));
    response
}
