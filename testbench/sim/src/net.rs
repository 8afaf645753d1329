//! The network and the ZooKeeper server: which node is connected, which requests are delayed, and how stale the answers
//! of a lagging follower may be.

use std::collections::BTreeMap;
use std::time::Duration;

use metadata_core::id::{NodeId, Position};
use metadata_core::log::MetadataLog;
use parking_lot::{Mutex, MutexGuard};
use stand_ins::seed::SeededRandom;
use tokio::time::Instant;
use zk_session::fake::FakeZooKeeper;
use zk_session::{NodeData, SessionId};
use znodes::znode::path;

use super::mutant::SimMutant;
use super::trace::HistoryTrace;

/// How long a session survives without a connection.
pub(super) const SESSION_TIMEOUT: Duration = Duration::from_millis(1_500);

/// The znodes that decide a claim, in the order in which the claim reads them.
pub(super) const CLAIMED_NODES: [&str; 3] = [path::CONTROLLER_EPOCH, path::CONTROLLER, path::MIGRATION];

/// The state of these three znodes at one moment.
pub(super) type ClaimSnapshot = [Option<NodeData>; 3];

/// A node's connection to ZooKeeper.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum NodeLink {
    #[default]
    Up,
    /// ZooKeeper does not answer.
    Down,
    /// The servers no longer accept the node's credentials.
    Refused,
}

/// A session, as the server sees it.
#[derive(Debug, Clone)]
pub(super) struct SessionOwner {
    pub(super) node: NodeId,
    /// When the session lost its connection, if it has none.
    pub(super) lost_at: Option<Instant>,
    /// The client believes that it has expired, or is dead; the server still has the session and its requests.
    pub(super) lingers: bool,
}

/// The state that all nodes share.
pub(super) struct SimNetwork {
    pub(super) zookeeper: FakeZooKeeper,
    pub(super) mutant: Option<SimMutant>,
    state: Mutex<NetworkState>,
}

pub(super) struct NetworkState {
    pub(super) random: SeededRandom,
    pub(super) trace: HistoryTrace,
    pub(super) sessions: BTreeMap<i64, SessionOwner>,
    pub(super) links: BTreeMap<NodeId, NodeLink>,
    /// Followers lag, and connecting takes long.
    pub(super) slow: bool,
    /// All past states of the three znodes.
    pub(super) past: Vec<ClaimSnapshot>,
    /// Violations that a decorator detected: the invariant's id and a description.
    pub(super) broken: Vec<(&'static str, String)>,
    /// Positions in the log, for mutants that use more than they should know.
    pub(super) positions: Vec<Position>,
}

impl SimNetwork {
    pub(super) fn new(zookeeper: FakeZooKeeper, mutant: Option<SimMutant>, random: SeededRandom) -> Self {
        let state = NetworkState {
            random,
            trace: HistoryTrace::new(),
            sessions: BTreeMap::new(),
            links: BTreeMap::new(),
            slow: false,
            past: Vec::new(),
            broken: Vec::new(),
            positions: Vec::new(),
        };
        Self { zookeeper, mutant, state: Mutex::new(state) }
    }

    pub(super) fn state(&self) -> MutexGuard<'_, NetworkState> {
        self.state.lock()
    }

    pub(super) fn is(&self, mutant: SimMutant) -> bool {
        self.mutant == Some(mutant)
    }

    /// Registers a new session of a node. Its requests are carried out when the simulation decides.
    pub(super) fn note_opened(&self, session: SessionId, node: NodeId) {
        self.zookeeper.hold(session);
        let mut state = self.state();
        state.sessions.insert(session.0, SessionOwner { node, lost_at: None, lingers: false });
        state.trace.add_event(format_args!("node {node}: session {session}"));
    }

    pub(super) fn note_resumed(&self, session: SessionId) {
        let mut state = self.state();
        if let Some(owner) = state.sessions.get_mut(&session.0) {
            owner.lost_at = None;
        }
        state.trace.add_event(format_args!("session {session} has another connection"));
    }

    pub(super) fn link(&self, node: NodeId) -> NodeLink {
        self.state().links.get(&node).copied().unwrap_or_default()
    }

    /// How long connecting takes.
    pub(super) fn connecting(&self) -> Duration {
        let mut state = self.state();
        let longest = if state.slow { 40 } else { 3 };
        Duration::from_millis(u64::from(1 + state.random.draw_below(longest)))
    }

    /// The current state of the three znodes.
    pub(super) fn now(&self) -> ClaimSnapshot {
        CLAIMED_NODES.map(|path| self.zookeeper.node(path).map(|node| NodeData { data: node.data, stat: node.stat }))
    }

    /// Records the state of the three znodes if it has changed.
    pub(super) fn remember(&self) {
        let now = self.now();
        let mut state = self.state();
        if state.past.last() != Some(&now) {
            state.past.push(now);
        }
    }

    /// The past state that a follower shows if it has seen at least number `seen`; `None` for the current state.
    pub(super) fn stale(&self, seen: usize) -> Option<ClaimSnapshot> {
        let mut state = self.state();
        let newest = state.past.len().checked_sub(1)?;
        if !state.slow || seen >= newest || !state.random.draw_chance(50) {
            return None;
        }
        let span = u32::try_from(newest - seen).unwrap_or(u32::MAX);
        let at = seen + usize::try_from(state.random.draw_below(span)).unwrap_or_default();
        let moment = state.past.get(at).cloned();
        state.trace.count("stale read", format_args!("moment {at} of {newest}"));
        moment
    }

    pub(super) fn seen(&self) -> usize {
        self.state().past.len().saturating_sub(1)
    }

    /// Reports a violation that only a decorator can detect.
    pub(super) fn report(&self, id: &'static str, how: String) {
        self.state().broken.push((id, how));
    }
}

/// The image of a log at exactly this position, if it exists.
pub(super) fn image_at(
    log: &metadata_core::contract::MemLog,
    position: Position,
) -> Option<metadata_core::image::MetadataImage> {
    use futures::FutureExt as _;
    let image = log.read_image_at_most(position.end_offset).now_or_never()?.ok()??;
    (image.position() == position).then_some(image)
}
