//! Connections from inside a container, for an operator whose machine can't reach the cluster's own network.
//!
//! Nothing has to be installed for this: bash can open a connection, and every image of Kafka has bash, because Kafka's
//! scripts need it.

use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::process::Stdio;
use std::sync::Arc;

use async_trait::async_trait;
use diagnostics::Failure;
use kafka_wire::network::{ConnectionStream, NetworkListener, NetworkTransport};
use metadata_core::shell_command;
use parking_lot::Mutex;
use tokio::io::{AsyncReadExt as _, copy, copy_bidirectional, duplex, split};
use tokio::net::TcpListener;
use zk_session::config::ZkClientConfig;
use zk_session::{ConnectError, ZkConnector, ZkSession};

use super::{RecordedCommand, RemoteMachine};

/// Prints a line as soon as the connection is open, and ends when either side closes it. It copies with `dd`, because
/// the `cat` of BusyBox locks its output while it waits for more input, so that the last answer can't be read.
const RELAY: &str = r#"exec 3<>"/dev/tcp/$0/$1" || exit; echo; dd bs=65536 <&0 >&3 2>/dev/null & dd bs=65536 <&3 2>/dev/null & wait -n; kill $(jobs -p)"#;

const BUFFER_BYTES: usize = 256 * 1024;

/// How much of a failed relay's errors is read.
const STDERR_BYTES_MAX: u64 = 4096;

/// The address on the loopback interface for each host and port that is forwarded.
static FORWARDED: Mutex<BTreeMap<(String, u16), SocketAddr>> = Mutex::new(BTreeMap::new());

/// Makes connections from inside a container. It uses the first of its containers that runs.
#[derive(Debug, Clone)]
pub struct ContainerTunnel {
    containers: Arc<[RemoteMachine]>,
}

impl ContainerTunnel {
    /// A tunnel that may use any of these containers.
    pub fn through(containers: impl IntoIterator<Item = RemoteMachine>) -> Self {
        Self { containers: containers.into_iter().collect() }
    }

    /// Replaces the servers of `client` with local addresses that are forwarded to them. The connector's messages still
    /// show the servers' real names.
    ///
    /// # Errors
    /// A local port can't be opened, or a thread can't be started.
    pub fn forward_zookeeper(&self, client: &mut ZkClientConfig) -> Result<Arc<dyn ZkConnector>, Failure> {
        let forwarded =
            client.connect.servers().iter().map(|server| Ok(self.forward(&server.host, server.port)?.to_string()));
        let servers: Vec<_> = forwarded.collect::<io::Result<_>>().map_err(Failure::from_error)?;
        let name = client.connect.to_string();
        client.connect = format!("{}{}", servers.join(","), client.connect.chroot()).parse()?;
        Ok(Arc::new(ForwardedConnector { inner: client.connector()?, name }))
    }

    /// A loopback address that is forwarded to `host` and `port`, for a client that opens its own connections. A
    /// separate thread serves it, because it must outlast the caller's runtime.
    ///
    /// # Errors
    /// A local port can't be opened, or a thread can't be started.
    fn forward(&self, host: &str, port: u16) -> io::Result<SocketAddr> {
        let mut forwarded = FORWARDED.lock();
        let tunnel = self.clone();
        let host = host.to_owned();
        if let Some(address) = forwarded.get(&(host.clone(), port)) {
            return Ok(*address);
        }

        let listener = std::net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        let address = listener.local_addr()?;
        let key = (host.clone(), port);
        let serve = move || {
            tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build()?
                .block_on(tunnel.serve(listener, host, port))
        };
        std::thread::Builder::new().spawn(serve)?;
        forwarded.insert(key, address);
        Ok(address)
    }

    async fn serve(self, listener: std::net::TcpListener, host: String, port: u16) -> io::Result<()> {
        listener.set_nonblocking(true)?;
        let listener = TcpListener::from_std(listener)?;
        loop {
            let (mut local, _) = listener.accept().await?;
            let tunnel = self.clone();
            let host = host.clone();
            tokio::spawn(async move {
                local.set_nodelay(true)?;
                let opened = tunnel.connect(&host, port).await;
                let mut remote = opened
                    .inspect_err(|error| tracing::warn!(host, port, %error, "no connection from inside the cluster"))?;
                copy_bidirectional(&mut local, &mut remote).await
            });
        }
    }
}

struct ForwardedConnector {
    inner: Arc<dyn ZkConnector>,
    /// The connect string that the operator knows.
    name: String,
}

#[async_trait]
impl ZkConnector for ForwardedConnector {
    async fn connect(&self) -> Result<Arc<dyn ZkSession>, ConnectError> {
        self.inner.connect().await.map_err(|mut error| {
            match &mut error {
                // The original reason comes from a probe that has only reached the tunnel. The true reason is in the
                // log.
                ConnectError::Unreachable { servers, reason, .. } => {
                    *servers = self.describe();
                    *reason = "no server could be reached from inside a broker's container".to_owned();
                }
                ConnectError::AuthFailed { servers, .. } | ConnectError::NoChroot { servers, .. } => {
                    *servers = self.describe()
                }
                _ => {}
            }
            error
        })
    }

    fn describe(&self) -> String {
        self.name.clone()
    }
}

/// Why there is no connection from a container.
enum TunnelError {
    /// The container runs, and can't reach the host. Another one would fare no better.
    HostUnreachable(io::Error),
    /// The relay did not run in this container.
    ContainerUnusable(io::Error),
}

impl From<io::Error> for TunnelError {
    fn from(error: io::Error) -> Self {
        Self::ContainerUnusable(error)
    }
}

async fn connect_from(
    container: &RemoteMachine,
    host: &str,
    port: u16,
) -> Result<Box<dyn ConnectionStream>, TunnelError> {
    let relay = shell_command!("bash -c {} {} {}", RELAY, host, port.to_string());
    let line = format!("exec {} {relay}", container.reach);
    let record = RecordedCommand::begin(&container.host, &format!("connect to {host}:{port} from there"), &line);
    let mut command = super::detached_shell(&line);
    let mut child =
        command.kill_on_drop(true).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
    let no_pipes = || io::Error::other("the command has no pipes");
    let mut input = child.stdin.take().ok_or_else(no_pipes)?;
    let mut output = child.stdout.take().ok_or_else(no_pipes)?;

    if output.read_u8().await.is_err() {
        record.end_with("failed: no connection");
        let mut message = Vec::new();
        if let Some(stderr) = child.stderr.take() {
            stderr.take(STDERR_BYTES_MAX).read_to_end(&mut message).await?;
        }
        let message = String::from_utf8_lossy(&message).lines().next().unwrap_or_default().to_owned();
        let kind = if message.contains("connect: Connection refused") {
            io::ErrorKind::ConnectionRefused
        } else {
            io::ErrorKind::Other
        };
        let error = io::Error::new(kind, format!("from {}: {message}", container.host));

        // The relay's bash begins its messages with the host, which is its `$0`.
        let is_from_relay = format!(": {message}").contains(&format!(": {host}: "));
        if is_from_relay {
            return Err(TunnelError::HostUnreachable(error));
        }
        return Err(TunnelError::ContainerUnusable(error));
    }

    let (near, far) = duplex(BUFFER_BYTES);
    tokio::spawn(async move {
        let (mut requests, mut answers) = split(far);
        tokio::select! {
            _ = copy(&mut requests, &mut input) => {}
            _ = copy(&mut output, &mut answers) => {}
        }
        // Closing its input ends the relay. Killing kubectl or docker instead could leave it running in the container.
        drop((input, requests, answers));
        _ = tokio::time::timeout(super::SCRIPT_TIMEOUT, child.wait()).await;
        record.end_with("succeeded");
    });
    Ok(Box::new(near))
}

#[async_trait]
impl NetworkTransport for ContainerTunnel {
    async fn connect(&self, host: &str, port: u16) -> io::Result<Box<dyn ConnectionStream>> {
        let mut failure = io::Error::other("there is no container to connect from");
        for container in self.containers.iter() {
            match connect_from(container, host, port).await {
                Ok(stream) => return Ok(stream),
                Err(TunnelError::HostUnreachable(error)) => return Err(error),
                Err(TunnelError::ContainerUnusable(error)) => failure = error,
            }
        }
        Err(failure)
    }

    async fn listen(&self, _: &str) -> io::Result<Box<dyn NetworkListener>> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt as _;
    use tokio::net::TcpStream;

    use super::*;

    #[tokio::test]
    async fn messages_name_zookeeper_and_not_the_tunnel() {
        let mut client = ZkClientConfig::from_connect_string("zookeeper:2181/kafka").unwrap();
        client.connection_timeout = std::time::Duration::from_millis(50);
        let tunnel = ContainerTunnel::through([RemoteMachine::new("false", "k").unwrap()]);
        let error = tunnel.forward_zookeeper(&mut client).unwrap().connect().await.err().unwrap().to_string();
        assert!(error.contains("zookeeper:2181/kafka") && !error.contains("127.0.0.1"), "{error}");
    }

    #[tokio::test]
    async fn bytes_and_the_end_pass_through_the_first_container_that_runs() {
        let tunnel = ContainerTunnel::through(["false", "env"].map(|reach| RemoteMachine::new(reach, "k").unwrap()));
        let server = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = server.local_addr().unwrap().port();
        let mut client = TcpStream::connect(tunnel.forward("127.0.0.1", port).unwrap()).await.unwrap();
        client.write_all(b"\0\xff").await.unwrap();
        let (mut served, _) = server.accept().await.unwrap();
        assert_eq!(served.read_u16().await.unwrap(), 0xff);
        served.write_all(b"\n\0").await.unwrap();
        drop((served, server));
        let mut answer = Vec::new();
        client.read_to_end(&mut answer).await.unwrap();
        assert_eq!(answer, b"\n\0");
        assert_eq!(
            tunnel.connect("127.0.0.1", 1).await.err().map(|error| error.kind()),
            Some(io::ErrorKind::ConnectionRefused)
        );
    }
}
