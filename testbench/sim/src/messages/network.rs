//! The connections between controllers and brokers.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use kafka_wire::network::{ConnectionStream, NetworkListener, NetworkTransport};
use stand_ins::seed::SeededRandom;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream, ReadHalf, WriteHalf, duplex, split};
use tokio::sync::mpsc;
use tokio::time::sleep;

use super::SharedState;
use crate::process::SimProcess;

/// The most bytes on their way in each direction.
const WINDOW: usize = 64 << 10;

/// The longest delay of a route, in milliseconds.
const DELAY_MAX_MS: u32 = 8;

/// How often a blocked connection checks whether it still is.
const BLOCKED_POLL: Duration = Duration::from_millis(200);

type IncomingConnection = (Box<dyn ConnectionStream>, SocketAddr);

/// The name of the machine of a broker or a controller.
pub(super) fn host_of(id: i32) -> String {
    format!("node-{id}")
}

/// What all machines share.
pub(super) struct SimWires {
    seed: u64,
    /// By `host:port`.
    listeners: SharedState<BTreeMap<String, (HostNetwork, mpsc::UnboundedSender<IncomingConnection>)>>,
    /// Pairs of nodes, of which the first can't reach the listeners of the second.
    blocked: SharedState<BTreeSet<(i32, i32)>>,
}

impl SimWires {
    pub(super) fn new(seed: u64) -> Self {
        Self { seed, listeners: SharedState::new(BTreeMap::new()), blocked: SharedState::new(BTreeSet::new()) }
    }

    pub(super) fn block(&self, from: i32, to: i32) {
        self.blocked.lock().insert((from, to));
    }

    /// Ends every block to and from a node.
    pub(super) fn unblock(&self, id: i32) {
        self.blocked.lock().retain(|(from, to)| *from != id && *to != id);
    }

    pub(super) fn is_blocked(&self, id: i32) -> bool {
        self.blocked.lock().iter().any(|(from, to)| *from == id || *to == id)
    }

    async fn pass(&self, route: (i32, i32)) {
        // It depends on the route alone, so that the order in which tasks run does not change it.
        let index = u64::from(route.0.unsigned_abs()) << 32 | u64::from(route.1.unsigned_abs());
        sleep(Duration::from_millis(u64::from(
            1 + SeededRandom::of(self.seed, "route", index).draw_below(DELAY_MAX_MS),
        )))
        .await;
        while self.blocked.lock().contains(&route) {
            sleep(BLOCKED_POLL).await;
        }
    }
}

/// The network, as one process sees it.
#[derive(Clone)]
pub(super) struct HostNetwork {
    id: i32,
    process: Arc<SimProcess>,
    wires: std::sync::Weak<SimWires>,
}

impl std::fmt::Debug for HostNetwork {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&host_of(self.id))
    }
}

impl HostNetwork {
    pub(super) fn new(id: i32, process: &Arc<SimProcess>, wires: &Arc<SimWires>) -> Self {
        Self { id, process: Arc::clone(process), wires: Arc::downgrade(wires) }
    }

    fn wires(&self) -> io::Result<Arc<SimWires>> {
        self.wires.upgrade().ok_or_else(|| ErrorKind::NetworkDown.into())
    }

    fn address(&self) -> SocketAddr {
        (Ipv4Addr::from_bits(self.id.unsigned_abs()), 0).into()
    }
}

#[async_trait]
impl NetworkTransport for HostNetwork {
    async fn connect(&self, host: &str, port: u16) -> io::Result<Box<dyn ConnectionStream>> {
        let to = host.rsplit('-').next().and_then(|id| id.parse().ok()).ok_or(ErrorKind::HostUnreachable)?;
        let wires = self.wires()?;
        let route = (self.id, to);
        self.process.turn().await;
        wires.pass(route).await;
        self.process.turn().await;
        let listener = wires.listeners.lock().get(&format!("{host}:{port}")).cloned();
        let (server, arriving) =
            listener.filter(|(node, _)| !node.process.is_dead()).ok_or(ErrorKind::ConnectionRefused)?;
        let (own_end, near) = duplex(WINDOW);
        let (far, other_end) = duplex(WINDOW);
        arriving.send((Box::new(other_end), self.address())).map_err(|_| ErrorKind::ConnectionRefused)?;
        let client = Arc::clone(&self.process);
        let server = server.process;
        tokio::spawn(async move {
            let (from_client, to_client) = split(near);
            let (from_server, to_server) = split(far);
            let requests = carry((from_client, &client), (to_server, &server), &wires, route);
            tokio::join!(requests, carry((from_server, &server), (to_client, &client), &wires, route));
        });
        Ok(Box::new(own_end))
    }

    async fn listen(&self, address: &str) -> io::Result<Box<dyn NetworkListener>> {
        let (arriving, connections) = mpsc::unbounded_channel();
        self.wires()?.listeners.lock().insert(address.to_owned(), (self.clone(), arriving));
        Ok(Box::new(ListenerBacklog { address: self.address(), connections }))
    }
}

/// Carries one direction of a connection. What was sent arrives even if its sender dies meanwhile.
async fn carry(
    (mut from, sender): (ReadHalf<DuplexStream>, &SimProcess),
    (mut to, receiver): (WriteHalf<DuplexStream>, &SimProcess),
    wires: &SimWires,
    route: (i32, i32),
) {
    let mut bytes = Vec::with_capacity(1 << 10);
    loop {
        bytes.clear();
        let sent = async {
            let count = from.read_buf(&mut bytes).await.unwrap_or(0);
            sender.turn().await;
            count
        };
        let count = sender.run_unless_killed(sent).await.unwrap_or(0);
        wires.pass(route).await;
        let is_awake = receiver.run_unless_killed(receiver.turn()).await.is_some();
        if count == 0 || !is_awake || to.write_all(&bytes).await.is_err() {
            // This fails only if the receiver has closed the connection too.
            _ = to.shutdown().await;
            return;
        }
    }
}

struct ListenerBacklog {
    address: SocketAddr,
    connections: mpsc::UnboundedReceiver<IncomingConnection>,
}

#[async_trait]
impl NetworkListener for ListenerBacklog {
    fn address(&self) -> io::Result<SocketAddr> {
        Ok(self.address)
    }

    async fn accept(&mut self) -> io::Result<IncomingConnection> {
        match self.connections.recv().await {
            Some(connection) => Ok(connection),
            // The next run of the node listens there.
            None => std::future::pending().await,
        }
    }
}
