//! Whether the log's registration of a broker belongs to the process that runs now.
//!
//! A *run* is one process of a broker, from its start to its end. A restart does not show in the log at once, and a
//! session can outlast its process. So code that relies on a registration, to keep the broker in an ISR or to count it
//! as a good replica, must check the run here first.

use metadata_core::brokers::BrokerIncarnation;
use metadata_core::id::NodeId;
use metadata_core::image::BrokerRegistration;

use crate::incarnation::watched_czxid;
use crate::sessions::BrokerSessions;
use crate::view::ClusterView;

/// What is known of the run of a broker that the log has registered.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[doc(hidden)]
pub enum RunState {
    /// Nothing suggests that the broker has been restarted since.
    Current,
    /// It may have died, although its session has not expired. Its next heartbeat would show that it is alive.
    Unheard,
    /// The registered run has ended.
    Ended,
}

impl RunState {
    /// Judges the registration of broker `id`. `znode` is the run that is in `/brokers/ids`, if one is known to be.
    ///
    /// | registered | and, whichever applies first | state |
    /// | --- | --- | --- |
    /// | either way | another process has a session | ended |
    /// | from a znode | that znode is there | current |
    /// | from a znode | another one is there | ended |
    /// | either way | its session has expired | ended |
    /// | by itself | this controller has no session with it yet | unheard |
    /// | by itself | since its last heartbeat another process has asked to be registered, or a new znode has appeared | unheard |
    /// | either way | otherwise | current |
    ///
    /// A new znode does not end a run that has registered by itself, because a broker also creates one after it has lost its
    /// ZooKeeper session.
    pub fn of(
        id: NodeId,
        registered: &BrokerRegistration,
        znode: Option<BrokerIncarnation>,
        sessions: &BrokerSessions,
    ) -> Self {
        let session = sessions.live(id);
        if session.is_some_and(|session| session.request.incarnation_id != registered.incarnation_id) {
            return Self::Ended;
        }

        let znode_czxid = watched_czxid(registered.incarnation_id);
        if let Some(czxid) = znode_czxid
            && let Some(znode) = znode
        {
            let is_same_znode = znode == BrokerIncarnation::Znode { czxid };
            return if is_same_znode { Self::Current } else { Self::Ended };
        }
        if sessions.has_expired(id) {
            return Self::Ended;
        }

        let is_self_registered = znode_czxid.is_none();
        let is_heartbeat_current =
            session.is_some_and(|session| znode.is_none() || znode == session.znode) && !sessions.is_challenged(id);
        if is_self_registered && !is_heartbeat_current { Self::Unheard } else { Self::Current }
    }

    fn in_view(id: NodeId, view: &ClusterView<'_>) -> Option<Self> {
        let znode = view.present(id).filter(|presence| presence.malformed.is_none());
        Some(Self::of(id, view.registered(id)?, znode.map(|presence| presence.incarnation), view.sessions))
    }
}

/// Whether the registered run of a broker is [`RunState::Ended`]. Such a broker must not stay a leader or in sync, even if its
/// id is in `/brokers/ids`.
#[doc(hidden)]
pub fn has_run_ended(id: NodeId, view: &ClusterView<'_>) -> bool {
    RunState::in_view(id, view) == Some(RunState::Ended)
}

/// Whether a broker is unfenced, although its registered run is not [`RunState::Current`]. It must not count as a good replica.
#[doc(hidden)]
pub fn is_unheard(id: NodeId, view: &ClusterView<'_>) -> bool {
    view.registered(id).is_some_and(|broker| !broker.fenced) && RunState::in_view(id, view) != Some(RunState::Current)
}
