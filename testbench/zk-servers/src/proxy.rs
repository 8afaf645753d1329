//! A TCP proxy in front of one real server that injects faults on demand.
//!
//! It parses ZooKeeper's frames (a 32-bit length, then for a request: xid and type; for a reply: xid, zxid, error
//! code), so that a fault can hit exactly one request. Faults are controlled by switches and counters; nothing is
//! random.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep_until};

/// If the first "length" is above this, it is not a frame but a four-letter command, which is passed through unparsed.
const FRAME_SIZE_MAX: u32 = 64 << 20;

/// How many frames of one connection and direction may wait to be passed on.
const WAITING_MAX: usize = 100_000;

/// ZooKeeper's request types that matter here (`ZooDefs.OpCode`).
const DELETE: i32 = 2;
const PING: i32 = 11;
const MULTI: i32 = 14;

/// The xid of a message about a watch that has fired.
const NOTIFICATION_XID: i32 = -1;

/// Which requests count for a fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RequestFilter {
    /// All except heartbeats and those for connecting (authentication, closing).
    Any,
    /// Multis.
    Multi,
}

/// The fault that is applied to a request. In both cases the client's earlier requests are answered, its later ones
/// don't reach the server, and the connection is cut.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProxyFault {
    /// The server never gets the request.
    DropRequest,
    /// The server processes the request, but its reply is lost.
    LoseReply,
}

/// The state that all connections share.
struct ProxySwitches {
    delay: Duration,
    refusing: bool,
    drops_notifications: bool,
    any_seen: u64,
    multis_seen: u64,
    multis_arrived: u64,
    by_any: BTreeMap<u64, ProxyFault>,
    by_multi: BTreeMap<u64, ProxyFault>,
    /// The bytes of an operation. After the multi that contains it the proxy lets nothing through.
    last_operation: Option<Vec<u8>>,
}

impl ProxySwitches {
    /// Counts a request of this type and returns the fault for it, if any.
    fn count_request(&mut self, kind: i32) -> Option<ProxyFault> {
        if !is_counted(kind) {
            return None;
        }
        let by_any = self.by_any.remove(&self.any_seen);
        self.any_seen += 1;
        let by_multi = (kind == MULTI).then(|| self.by_multi.remove(&self.multis_seen)).flatten();
        self.multis_seen += u64::from(kind == MULTI);
        by_any.or(by_multi)
    }
}

/// Ping, auth, sasl, and negative types (creating and closing sessions) are not the user's requests.
fn is_counted(kind: i32) -> bool {
    kind > 0 && !matches!(kind, PING | 100 | 102)
}

struct ProxyState {
    upstream: SocketAddr,
    switches: Mutex<ProxySwitches>,
    /// Incremented to cut all connections.
    cuts: watch::Sender<u64>,
    frozen: watch::Sender<bool>,
    holds_requests: watch::Sender<bool>,
}

impl ProxyState {
    fn switches(&self) -> MutexGuard<'_, ProxySwitches> {
        self.switches.lock()
    }

    /// Counts a request and returns the fault for it, if any.
    fn fault_for(&self, frame: &[u8]) -> Option<ProxyFault> {
        let mut switches = self.switches();
        let fault = switches.count_request(number_at(frame, 4)?);
        if switches.last_operation.take_if(|bytes| frame.windows(bytes.len()).any(|window| window == *bytes)).is_none()
        {
            return fault;
        }
        switches.refusing = true;
        self.frozen.send_replace(true);
        Some(ProxyFault::LoseReply)
    }
}

/// The proxy. Dropping it cuts all connections.
pub struct FaultProxy {
    address: SocketAddr,
    shared: Arc<ProxyState>,
    accepting: JoinHandle<()>,
}

impl FaultProxy {
    /// Listens on a free loopback port in front of the server at `upstream`.
    ///
    /// # Errors
    /// No port is available.
    pub async fn start(upstream: SocketAddr) -> io::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let address = listener.local_addr()?;
        let switches = ProxySwitches {
            delay: Duration::ZERO,
            refusing: false,
            drops_notifications: false,
            any_seen: 0,
            multis_seen: 0,
            multis_arrived: 0,
            by_any: BTreeMap::new(),
            by_multi: BTreeMap::new(),
            last_operation: None,
        };
        let shared = Arc::new(ProxyState {
            upstream,
            switches: Mutex::new(switches),
            cuts: watch::Sender::new(0),
            frozen: watch::Sender::new(false),
            holds_requests: watch::Sender::new(false),
        });
        let accepting = tokio::spawn(accept(listener, Arc::clone(&shared)));
        Ok(Self { address, shared, accepting })
    }

    /// `127.0.0.1:PORT`, which is a valid connect string.
    pub fn address(&self) -> String {
        self.address.to_string()
    }

    /// Delays each reply by this time; their order stays the same.
    pub fn set_delay(&self, delay: Duration) {
        self.shared.switches().delay = delay;
    }

    /// Sets whether new connections are closed immediately. Existing ones stay open.
    pub fn set_refusing(&self, refusing: bool) {
        self.shared.switches().refusing = refusing;
    }

    /// Sets whether nothing is passed on in either direction while connections stay open.
    pub fn set_frozen(&self, frozen: bool) {
        self.shared.frozen.send_replace(frozen);
    }

    /// Sets whether requests are held back, while replies are still passed on.
    pub fn set_holding_requests(&self, holds: bool) {
        self.shared.holds_requests.send_replace(holds);
    }

    /// Sets whether clients get no word of watches that fire, as if the session with the watches had hung while others work.
    pub fn set_dropping_notifications(&self, drops: bool) {
        self.shared.switches().drops_notifications = drops;
    }

    /// Cuts all existing connections.
    pub fn cut_all(&self) {
        self.shared.cuts.send_modify(|cuts| *cuts += 1);
    }

    /// Lets `skip` more of `requests` pass, over all connections, and applies `fault` to the next one.
    pub fn fail(&self, requests: RequestFilter, skip: u64, fault: ProxyFault) {
        let mut switches = self.shared.switches();
        match requests {
            RequestFilter::Any => {
                let number = switches.any_seen + skip;
                switches.by_any.insert(number, fault);
            }
            RequestFilter::Multi => {
                let number = switches.multis_seen + skip;
                switches.by_multi.insert(number, fault);
            }
        }
    }

    /// Lets the server process the next multi that deletes `path` (with the chroot), and loses the reply. From then on
    /// the proxy is frozen and refuses connections, so that the client can't find out what happened.
    pub fn isolate_after_deletion(&self, path: &str) {
        // An operation's header is its type, a flag for the end of the multi, and an error code (`MultiHeader`).
        let header = [&DELETE.to_be_bytes()[..], &[0], &(-1_i32).to_be_bytes()].concat();
        let length = u32::try_from(path.len()).unwrap_or(u32::MAX).to_be_bytes();
        self.shared.switches().last_operation = Some([&header, &length[..], path.as_bytes()].concat());
    }

    /// How many multis clients have sent that were not passed on.
    pub fn multis_held(&self) -> u64 {
        let switches = self.shared.switches();
        switches.multis_arrived.saturating_sub(switches.multis_seen)
    }

    /// How many requests were seen so far, including those hit by a fault.
    pub fn seen(&self, requests: RequestFilter) -> u64 {
        let switches = self.shared.switches();
        match requests {
            RequestFilter::Any => switches.any_seen,
            RequestFilter::Multi => switches.multis_seen,
        }
    }
}

impl Drop for FaultProxy {
    fn drop(&mut self) {
        self.accepting.abort();
        self.cut_all();
    }
}

async fn accept(listener: TcpListener, shared: Arc<ProxyState>) {
    while let Ok((client, _)) = listener.accept().await {
        if shared.switches().refusing {
            continue;
        }
        let shared = Arc::clone(&shared);
        // Subscribe before anything is awaited, so that a cut after the accept reaches this connection.
        let mut cuts = shared.cuts.subscribe();
        tokio::spawn(async move {
            tokio::select! {
                // However the connection ends, there is nothing to report.
                _ = serve(client, &shared) => {}
                _ = cuts.changed() => {}
            }
        });
    }
}

/// The state of one connection, and where a fault ends it.
#[derive(Default)]
struct ConnectionProgress(Mutex<ProgressState>);

#[derive(Default)]
struct ProgressState {
    /// The xids of requests that the server has not answered yet, in order.
    open: VecDeque<i32>,
    /// The reply with this xid is lost, and the connection is cut.
    lost: Option<i32>,
    /// The connection ends once no request is open.
    draining: bool,
}

impl ConnectionProgress {
    fn state(&self) -> MutexGuard<'_, ProgressState> {
        self.0.lock()
    }

    fn note_sent(&self, xid: Option<i32>) {
        self.state().open.extend(xid);
    }

    fn end_before(&self, xid: Option<i32>) {
        self.state().lost = xid;
    }

    /// Ends the connection once everything is answered. Returns whether it is already.
    fn end_when_answered(&self) -> bool {
        let mut state = self.state();
        state.draining = true;
        state.open.is_empty()
    }

    fn is_lost(&self, xid: Option<i32>) -> bool {
        xid.is_some() && self.state().lost == xid
    }

    /// Records a reply. Returns whether the connection ends here.
    fn answered(&self, xid: Option<i32>) -> bool {
        let mut state = self.state();
        if let Some(position) = xid.and_then(|xid| state.open.iter().position(|open| *open == xid)) {
            state.open.remove(position);
        }
        state.draining && state.open.is_empty()
    }
}

async fn serve(client: TcpStream, shared: &ProxyState) -> io::Result<()> {
    let server = TcpStream::connect(shared.upstream).await?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    let (mut from_client, mut to_client) = client.into_split();
    let (mut from_server, mut to_server) = server.into_split();
    let progress = ConnectionProgress::default();
    let Some(first) = read_frame(&mut from_client).await? else {
        // A four-letter command, or a client that disconnected.
        return Ok(());
    };
    let connect = match first {
        ProxyFrame::Whole(connect) => connect,
        ProxyFrame::Raw(start) => {
            to_server.write_all(&start).await?;
            return tokio::select! {
                copied = tokio::io::copy(&mut from_server, &mut to_client) => copied.map(drop),
                copied = tokio::io::copy(&mut from_client, &mut to_server) => copied.map(drop),
            };
        }
    };
    to_server.write_all(&connect).await?;
    let (requests, requested) = mpsc::channel(WAITING_MAX);
    let (queue, queued) = mpsc::channel(WAITING_MAX);
    tokio::select! {
        end = take_requests(&mut from_client, requests, shared) => end,
        end = give_requests(requested, &mut to_server, shared, &progress) => end,
        end = take_replies(&mut from_server, queue, shared, &progress) => end,
        end = give_replies(&mut to_client, queued, shared) => end,
    }
}

enum ProxyFrame {
    /// A whole frame, including its length.
    Whole(Vec<u8>),
    /// Four bytes that are not a length.
    Raw([u8; 4]),
}

/// Reads the next frame; `None` at the end of the stream.
async fn read_frame(stream: &mut OwnedReadHalf) -> io::Result<Option<ProxyFrame>> {
    let mut length = [0; 4];
    if let Err(error) = stream.read_exact(&mut length).await {
        return if error.kind() == io::ErrorKind::UnexpectedEof { Ok(None) } else { Err(error) };
    }
    let size = u32::from_be_bytes(length);
    if size > FRAME_SIZE_MAX {
        return Ok(Some(ProxyFrame::Raw(length)));
    }
    let mut frame = length.to_vec();
    // The buffer grows with the received data, not with the announced length.
    let got = stream.take(u64::from(size)).read_to_end(&mut frame).await?;
    Ok((got == size as usize).then_some(ProxyFrame::Whole(frame)))
}

/// The big-endian number at `offset` after the frame's length.
fn number_at(frame: &[u8], offset: usize) -> Option<i32> {
    let bytes = frame.get(4 + offset..8 + offset)?;
    Some(i32::from_be_bytes(bytes.try_into().ok()?))
}

async fn wait_until_thawed(shared: &ProxyState) {
    // The sender is in `shared`, so it can't be gone.
    _ = shared.frozen.subscribe().wait_for(|frozen| !frozen).await;
}

/// Reads requests as they arrive, so that they are passed on even if their sender is paused or dies.
async fn take_requests(
    from_client: &mut OwnedReadHalf,
    queue: mpsc::Sender<Vec<u8>>,
    shared: &ProxyState,
) -> io::Result<()> {
    while let Ok(Some(ProxyFrame::Whole(frame))) = read_frame(from_client).await {
        let is_multi = number_at(&frame, 4) == Some(MULTI);
        if queue.send(frame).await.is_err() {
            break;
        }
        shared.switches().multis_arrived += u64::from(is_multi);
    }
    // Queued requests still go to the server; then the other side of the queue ends the connection.
    drop(queue);
    std::future::pending().await
}

/// Passes requests on, or applies a fault to them.
async fn give_requests(
    mut queued: mpsc::Receiver<Vec<u8>>,
    to_server: &mut OwnedWriteHalf,
    shared: &ProxyState,
    progress: &ConnectionProgress,
) -> io::Result<()> {
    while let Some(frame) = queued.recv().await {
        _ = shared.holds_requests.subscribe().wait_for(|holds| !holds).await;
        wait_until_thawed(shared).await;
        match shared.fault_for(&frame) {
            None => {
                progress.note_sent(number_at(&frame, 0));
                to_server.write_all(&frame).await?;
            }
            Some(fault) => {
                if fault == ProxyFault::LoseReply {
                    progress.end_before(number_at(&frame, 0));
                    to_server.write_all(&frame).await?;
                } else if progress.end_when_answered() {
                    // Some replies may still be queued. They are passed on when the server has closed its side too.
                    to_server.shutdown().await?;
                }
                // The direction of the replies ends the connection; nothing more is sent to the server.
                std::future::pending::<()>().await;
            }
        }
    }
    Ok(())
}

/// Reads replies as fast as the server sends them. A fault may end the queue.
async fn take_replies(
    from_server: &mut OwnedReadHalf,
    queue: mpsc::Sender<(Instant, Vec<u8>)>,
    shared: &ProxyState,
    progress: &ConnectionProgress,
) -> io::Result<()> {
    let mut is_first = true;
    while let Some(ProxyFrame::Whole(frame)) = read_frame(from_server).await? {
        // The first frame answers the connect request and has no xid.
        let xid = if std::mem::take(&mut is_first) { None } else { number_at(&frame, 0) };
        if progress.is_lost(xid) {
            break;
        }
        if xid == Some(NOTIFICATION_XID) && shared.switches().drops_notifications {
            continue;
        }
        let due = Instant::now() + shared.switches().delay;
        if queue.send((due, frame)).await.is_err() || progress.answered(xid) {
            break;
        }
    }
    // Queued replies are still passed on; then the other side of the queue ends the connection.
    drop(queue);
    std::future::pending().await
}

/// Passes replies on after their delay.
async fn give_replies(
    to_client: &mut OwnedWriteHalf,
    mut queued: mpsc::Receiver<(Instant, Vec<u8>)>,
    shared: &ProxyState,
) -> io::Result<()> {
    while let Some((due, frame)) = queued.recv().await {
        sleep_until(due).await;
        wait_until_thawed(shared).await;
        to_client.write_all(&frame).await?;
    }
    to_client.shutdown().await
}
