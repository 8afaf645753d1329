//! A node's ZooKeeper sessions: every request and every answer passes through the process and the active mutant.

use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use metadata_core::id::NodeId;
use tokio::sync::watch;
use zk_session::{
    ChildList, ConnectError, NodeData, OpResult, ReadOutcome, SessionId, SessionState, Stat, UnknownCause, WatchFuture,
    ZkAcl, ZkConnector, ZkError, ZkFuture, ZkOp, ZkRead, ZkSession,
};
use znodes::znode::path;

use super::net::{CLAIMED_NODES, NodeLink, SESSION_TIMEOUT, SimNetwork};
use super::process::SimProcess;
use super::tamper::SessionTamperer;

/// Opens sessions for one run of one node.
pub(super) struct SimConnector {
    pub(super) net: Arc<SimNetwork>,
    pub(super) process: Arc<SimProcess>,
    pub(super) node: NodeId,
}

#[async_trait]
impl ZkConnector for SimConnector {
    async fn connect(&self) -> Result<Arc<dyn ZkSession>, ConnectError> {
        self.process.turn().await;
        tokio::time::sleep(self.net.connecting()).await;
        self.process.turn().await;
        match self.net.link(self.node) {
            NodeLink::Up => {}
            NodeLink::Down => {
                return Err(ConnectError::Unreachable {
                    servers: self.describe(),
                    tried: Duration::ZERO,
                    reason: "the network is down".to_owned(),
                });
            }
            NodeLink::Refused => {
                return Err(ConnectError::AuthFailed {
                    servers: self.describe(),
                    reason: "the credentials are refused".to_owned(),
                });
            }
        }
        let session = self.net.zookeeper.connector().connect().await?;
        self.net.note_opened(session.session_id(), self.node);
        let net = Arc::clone(&self.net);
        let process = Arc::clone(&self.process);
        Ok(SimSession::over(session, net, process, self.node, SessionTamperer::default()))
    }

    fn describe(&self) -> String {
        "the simulated ensemble".to_owned()
    }
}

/// One session over one connection.
pub(super) struct SimSession {
    pub(super) inner: Arc<dyn ZkSession>,
    pub(super) net: Arc<SimNetwork>,
    pub(super) process: Arc<SimProcess>,
    pub(super) node: NodeId,
    /// No request that makes a follower catch up has been sent yet.
    fresh: AtomicBool,
    /// The newest moment that this session may have seen.
    seen: Arc<AtomicUsize>,
    pub(super) tamper: SessionTamperer,
}

impl SimSession {
    fn over(
        inner: Arc<dyn ZkSession>,
        net: Arc<SimNetwork>,
        process: Arc<SimProcess>,
        node: NodeId,
        tamper: SessionTamperer,
    ) -> Arc<dyn ZkSession> {
        let seen = Arc::new(AtomicUsize::new(net.seen()));
        Arc::new(Self { inner, net, process, node, fresh: AtomicBool::new(true), seen, tamper })
    }

    /// Delivers the answer when the process runs. The session has then seen the state behind it.
    fn answer<T: Send + 'static>(&self, answer: ZkFuture<T>) -> ZkFuture<T> {
        let net = Arc::clone(&self.net);
        let process = Arc::clone(&self.process);
        let seen = Arc::clone(&self.seen);
        Box::pin(async move {
            let answer = answer.await;
            process.turn().await;
            if answer.is_ok() {
                seen.fetch_max(net.seen(), Ordering::Relaxed);
            }
            answer
        })
    }

    fn request<T: Send + 'static>(&self, issue: impl FnOnce(&dyn ZkSession) -> ZkFuture<T>) -> ZkFuture<T> {
        if self.process.is_dead() { Box::pin(pending()) } else { self.answer(issue(&*self.inner)) }
    }

    fn watching<T: Send + 'static>(
        &self,
        issue: impl FnOnce(&dyn ZkSession) -> ZkFuture<(T, WatchFuture)>,
    ) -> ZkFuture<(T, WatchFuture)> {
        let answer = self.request(issue);
        let process = Arc::clone(&self.process);
        Box::pin(async move {
            let (found, watch) = answer.await?;
            let watch: WatchFuture = Box::pin(async move {
                let event = watch.await;
                process.turn().await;
                event
            });
            Ok((found, watch))
        })
    }
}

impl ZkSession for SimSession {
    fn session_id(&self) -> SessionId {
        self.inner.session_id()
    }

    fn session_timeout(&self) -> Duration {
        SESSION_TIMEOUT
    }

    fn chroot(&self) -> &str {
        ""
    }

    fn state(&self) -> watch::Receiver<SessionState> {
        self.inner.state()
    }

    fn multi(&self, ops: Vec<ZkOp>) -> ZkFuture<Vec<OpResult>> {
        self.fresh.store(false, Ordering::Relaxed);
        let net = Arc::clone(&self.net);
        self.request(|session| self.tamper.multi(&net, session, ops))
    }

    fn multi_read(&self, reads: Vec<ZkRead>) -> ZkFuture<Vec<ReadOutcome>> {
        // Where each read is among the claimed nodes, if these reads are of all of those and of nothing else.
        let places: Option<Vec<usize>> =
            reads.iter().map(|read| CLAIMED_NODES.iter().position(|node| *node == read.path())).collect();
        let first_reads = places.as_ref().and_then(|places| {
            (0..CLAIMED_NODES.len())
                .map(|node| places.iter().position(|place| *place == node))
                .collect::<Option<Vec<_>>>()
        });
        let answer = self.request(|session| session.multi_read(reads));
        let Some((places, first_reads)) = places.zip(first_reads) else { return answer };
        // Decided before the answer arrives, as the answer itself is.
        let fresh = self.fresh.load(Ordering::Relaxed);
        let seen = self.seen.load(Ordering::Relaxed);
        let net = Arc::clone(&self.net);
        let shift = self.tamper.clone();
        Box::pin(async move {
            let answered = answer.await?;
            let mut outcomes: Vec<_> = first_reads.into_iter().map(|read| answered[read].clone()).collect();
            if fresh && let Some(moment) = net.stale(seen) {
                outcomes = moment
                    .into_iter()
                    .map(|node| node.map_or(ReadOutcome::Failed(zk_session::ZkCode::NoNode), ReadOutcome::Data))
                    .collect();
            }
            shift.tamper_with_claim_reads(&net, &mut outcomes);
            Ok(places.into_iter().map(|node| outcomes[node].clone()).collect())
        })
    }

    fn get_data(&self, node: &str) -> ZkFuture<NodeData> {
        let answer = self.request(|session| session.get_data(node));
        if node != path::MIGRATION {
            return answer;
        }
        let fresh = self.fresh.load(Ordering::Relaxed);
        let seen = self.seen.load(Ordering::Relaxed);
        let net = Arc::clone(&self.net);
        let shift = self.tamper.clone();
        Box::pin(async move {
            let mut found = answer.await?;
            if fresh && let Some([_, _, Some(marker)]) = net.stale(seen) {
                found = marker;
            }
            shift.tamper_with_marker_read(&mut found);
            Ok(found)
        })
    }

    fn get_children(&self, path: &str) -> ZkFuture<ChildList> {
        self.request(|session| session.get_children(path))
    }

    fn exists(&self, path: &str) -> ZkFuture<Option<Stat>> {
        self.request(|session| session.exists(path))
    }

    fn get_acl(&self, path: &str) -> ZkFuture<(ZkAcl, Stat)> {
        self.request(|session| session.get_acl(path))
    }

    fn sync(&self, path: &str) -> ZkFuture<()> {
        if self.tamper.forgets_sync(&self.net) {
            return Box::pin(std::future::ready(Ok(())));
        }
        self.fresh.store(false, Ordering::Relaxed);
        self.request(|session| session.sync(path))
    }

    fn watch_data(&self, path: &str) -> ZkFuture<(NodeData, WatchFuture)> {
        self.watching(|session| session.watch_data(path))
    }

    fn watch_children(&self, path: &str) -> ZkFuture<(ChildList, WatchFuture)> {
        self.watching(|session| session.watch_children(path))
    }

    fn watch_exists(&self, path: &str) -> ZkFuture<(Option<Stat>, WatchFuture)> {
        self.watching(|session| session.watch_exists(path))
    }

    fn resume(&self) -> ZkFuture<Arc<dyn ZkSession>> {
        let inner = Arc::clone(&self.inner);
        let net = Arc::clone(&self.net);
        let process = Arc::clone(&self.process);
        let node = self.node;
        let seen = Arc::clone(&self.seen);
        let tamper = self.tamper.clone();
        Box::pin(async move {
            process.turn().await;
            tokio::time::sleep(net.connecting()).await;
            process.turn().await;
            if net.link(node) != NodeLink::Up {
                return Err(ZkError::unknown(UnknownCause::ConnectionLost, "the network is down"));
            }
            let inner = inner.resume().await?;
            net.note_resumed(inner.session_id());
            let session = Self { inner, net, process, node, fresh: AtomicBool::new(true), seen, tamper };
            Ok(Arc::new(session) as Arc<dyn ZkSession>)
        })
    }

    fn close(&self) -> ZkFuture<()> {
        self.request(|session| session.close())
    }
}
