//! Tests of the ZooKeeper client with an in-memory ZooKeeper, with real servers, and with injected faults.
//!
//! Tests that need a real ZooKeeper fail when there is none.

#![expect(clippy::unwrap_used, reason = "helpers of tests fail the test, as the tests do")]

mod auth;
mod conformance;
mod connecting;
mod fake;
mod kill;
mod servers;
#[cfg(feature = "tls")]
mod tls;
mod traps;

use std::future::Future;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::time::Duration;

use zk_servers::server::{ServerOptions, ZkServer};
use zk_session::config::ZkClientConfig;
use zk_session::real::ZooKeeperConnector;
use zk_session::{ZkAcl, ZkConnector, ZkOp, ZkSession};

/// Longer than any delay on a busy machine, and within the servers' limits of 2 to 20 ticks.
const SESSION_TIMEOUT: Duration = Duration::from_secs(8);

/// A restarted server counts a session's time from when it has read its files, which on a busy machine is long before it answers.
const SESSION_TIMEOUT_FOR_RESTARTS: Duration = Duration::from_secs(60);

/// Runs a test's body on its own runtime. This function is compiled once for all tests.
fn run<T>(body: impl Future<Output = T>) -> T {
    let body: Pin<&mut dyn Future<Output = T>> = pin!(body);
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(body)
}

/// The shared server, which no test may stop or disturb.
async fn shared_server() -> &'static ZkServer {
    let server = zk_servers::start_shared_server().await;
    server.unwrap_or_else(|error| panic!("this test needs a real ZooKeeper: {error}"))
}

/// A separate server that a test may break.
async fn own_server(mut options: ServerOptions) -> ZkServer {
    options.extra.push(format!("maxSessionTimeout={}", SESSION_TIMEOUT_FOR_RESTARTS.as_millis()));
    ZkServer::start(options).await.unwrap_or_else(|error| panic!("this test needs a real ZooKeeper: {error}"))
}

fn config(address: &str) -> ZkClientConfig {
    ZkClientConfig {
        session_timeout: SESSION_TIMEOUT,
        connection_timeout: Duration::from_secs(20),
        request_timeout: Duration::from_secs(20),
        ..ZkClientConfig::from_connect_string(address).unwrap()
    }
}

/// A connector to a server, or to a path in it.
fn connector(address: &str) -> ZooKeeperConnector {
    ZooKeeperConnector::new(config(address))
}

/// Opens a session or fails the test.
async fn connect(connector: &dyn ZkConnector) -> Arc<dyn ZkSession> {
    connector.connect().await.unwrap_or_else(|error| panic!("{error}"))
}

/// Opens a session with the tests' defaults.
async fn session(address: &str) -> Arc<dyn ZkSession> {
    connect(&connector(address)).await
}

/// Opens a session that can be resumed after a restart of an [`own_server`].
async fn open_long_session(config: ZkClientConfig) -> Arc<dyn ZkSession> {
    let config = ZkClientConfig { session_timeout: SESSION_TIMEOUT_FOR_RESTARTS, ..config };
    connect(&ZooKeeperConnector::new(config)).await
}

/// An op that creates a node without data that any client may access.
fn node(path: &str) -> ZkOp {
    ZkOp::create(path, "", ZkAcl::world_all())
}
