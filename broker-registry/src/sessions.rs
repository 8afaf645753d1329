//! The sessions of brokers with the active controller, driven by events from the embedding controller.

use std::collections::{BTreeMap, BTreeSet};

use metadata_core::brokers::BrokerIncarnation;
use metadata_core::id::{BrokerEpoch, DirectoryId, NodeId, Offset};
use metadata_core::image::BrokerRegistration;

use crate::registration::{RegistrationRefusal, RegistrationRequest, ResponseError, check_registration};
use crate::shutdown::ShutdownProgress;
use crate::view::ClusterContext;

/// A heartbeat (Kafka: `BrokerHeartbeatRequest`, API key 63).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BrokerHeartbeat {
    /// The epoch of the registration that the broker knows.
    pub epoch: BrokerEpoch,
    /// The offset of the last record that the broker has read (inclusive).
    pub metadata_offset: Offset,
    /// Whether it asks to be fenced because it is not ready yet.
    pub want_fence: bool,
    /// Whether it asks for a controlled shutdown.
    pub want_shutdown: bool,
}

impl BrokerHeartbeat {
    /// Whether the broker has read the log up to its own registration. A broker in ZooKeeper mode always counts as
    /// caught up, because it does not need the log and is not given it.
    pub fn has_caught_up(&self, registered: &BrokerRegistration) -> bool {
        registered.is_migrating_zk_broker || self.metadata_offset >= Offset(registered.epoch.0)
    }
}

/// A session: the broker's request, and its last heartbeat.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BrokerSession {
    /// The registration request.
    pub request: RegistrationRequest,
    /// Its last heartbeat in this session.
    pub heartbeat: Option<BrokerHeartbeat>,
    /// The znode that the broker had in `/brokers/ids` at that heartbeat, which therefore belongs to this run. `None`
    /// if no znode was known.
    pub znode: Option<BrokerIncarnation>,
    /// The progress of its shutdown, if it is shutting down.
    pub shutdown_progress: Option<ShutdownProgress>,
}

/// A refused request that no accepted request has superseded yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RefusedRequest {
    /// The request.
    pub request: RegistrationRequest,
    /// Why it was refused.
    pub refusal: RegistrationRefusal,
}

/// The sessions of all brokers that sent a registration request, and the last refusals. Pure state: the embedding
/// controller reports requests and expired sessions, because nothing here reads a clock.
///
/// A new active controller starts without sessions. As in Kafka, a broker that is unfenced in the log counts as alive
/// until its session is reported as expired. A broker in KRaft mode can go back to ZooKeeper mode only after that
/// report, even if it is already fenced.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct BrokerSessions {
    /// `None` for a session that has ended.
    sessions: BTreeMap<NodeId, Option<BrokerSession>>,
    refused: BTreeMap<NodeId, RefusedRequest>,
    /// For each broker, the last unauthorized principal that has used its id. This is only reported, and never affects
    /// a decision, because any client can use any id.
    unauthorized: BTreeMap<NodeId, String>,
    /// Brokers for which another process has asked to be registered since their last heartbeat.
    challenged: BTreeSet<NodeId>,
}

impl BrokerSessions {
    /// Starts without any sessions.
    pub fn new() -> Self {
        Self::default()
    }

    /// Handles a broker's registration request. The broker is registered once an image has its incarnation id; the
    /// response then carries the epoch of that registration.
    ///
    /// # Errors
    /// The rule that the request breaks, see `check_registration`. The refusal is kept for the report if the broker
    /// is known; an existing session stays.
    #[doc(hidden)]
    pub fn register(
        &mut self,
        request: RegistrationRequest,
        context: ClusterContext<'_>,
    ) -> Result<(), RegistrationRefusal> {
        let id = request.id;
        if let Err(refusal) = check_registration(&request, &context.with_sessions(self)) {
            if self.live(id).is_some_and(|session| session.request.incarnation_id != request.incarnation_id) {
                self.challenged.insert(id);
            }
            self.record_refusal(request, refusal.clone(), context);
            return Err(refusal);
        }
        self.challenged.remove(&id);
        self.refused.remove(&id);
        self.unauthorized.remove(&id);

        // A heartbeat of a registration that has been removed says nothing about the new one.
        let is_registered = context.image.cluster().broker(id).is_some();
        let heartbeat = match self.live(id) {
            Some(session) if is_registered && session.request.incarnation_id == request.incarnation_id => {
                session.heartbeat
            }
            _ => None,
        };
        self.sessions.insert(id, Some(BrokerSession { request, heartbeat, znode: None, shutdown_progress: None }));
        Ok(())
    }

    /// Whether a broker is in the log or in `/brokers/ids`. Any client can send requests under any number of other ids,
    /// which don't belong in the report.
    fn is_known(&self, id: NodeId, context: ClusterContext<'_>) -> bool {
        let view = context.with_sessions(self);
        view.registered(id).is_some() || view.present(id).is_some()
    }

    /// Keeps a refusal for the report, if the broker is known.
    fn record_refusal(
        &mut self,
        request: RegistrationRequest,
        refusal: RegistrationRefusal,
        context: ClusterContext<'_>,
    ) {
        if self.is_known(request.id, context) {
            self.refused.insert(request.id, RefusedRequest { request, refusal });
        }
    }

    /// Notes that `principal` has asked for the log or for a registration as broker `id`, and is not authorized. If the
    /// broker is known, this is shown with its other problems, which it may explain. It changes nothing else.
    #[doc(hidden)]
    pub fn note_unauthorized(&mut self, id: NodeId, principal: String, context: ClusterContext<'_>) {
        if self.is_known(id, context) {
            self.unauthorized.insert(id, principal);
        }
    }

    /// The last unauthorized principal that has used the broker's id, unless the broker has a session.
    pub(crate) fn unauthorized(&self, id: NodeId) -> Option<&str> {
        if self.live(id).is_some() {
            return None;
        }
        self.unauthorized.get(&id).map(String::as_str)
    }

    /// Handles a heartbeat. A broker that has no session with this controller yet gets one if the log has its
    /// registration. Returns the progress of its shutdown, if it is shutting down.
    ///
    /// # Errors
    /// `STALE_BROKER_EPOCH`: the broker has no registration of its own with this epoch. It must register again.
    #[doc(hidden)]
    pub fn handle_heartbeat(
        &mut self,
        id: NodeId,
        heartbeat: BrokerHeartbeat,
        context: ClusterContext<'_>,
    ) -> Result<Option<ShutdownProgress>, ResponseError> {
        let registered = context.with_sessions(self).registered_by_itself(id).cloned();
        let registered = registered
            .filter(|registration| registration.epoch == heartbeat.epoch)
            .ok_or(ResponseError::StaleBrokerEpoch)?;
        let (request, previous_progress) = match self.live(id) {
            Some(session) if session.request.incarnation_id == registered.incarnation_id => {
                (session.request.clone(), session.shutdown_progress)
            }
            // Another process has sent a request meanwhile, so this one's registration is about to be replaced.
            Some(_) => return Err(ResponseError::StaleBrokerEpoch),
            // As in Kafka, a heartbeat revives an expired session while the registration still exists.
            None => (RegistrationRequest::from_registration(id, &registered, &context.settings.cluster_id), None),
        };

        let progress = if heartbeat.want_shutdown {
            Some(ShutdownProgress::next(id, &registered, previous_progress, &context.with_sessions(self)))
        } else {
            None
        };
        let znode = context.with_sessions(self).present(id).map(|presence| presence.incarnation);
        self.sessions.insert(
            id,
            Some(BrokerSession { request, heartbeat: Some(heartbeat), znode, shutdown_progress: progress }),
        );
        self.challenged.remove(&id);
        Ok(progress)
    }

    /// Handles a broker's report that these log directories have failed (KIP-858). Its session covers only the others
    /// from now on, and so will its registration.
    #[doc(hidden)]
    pub fn handle_failed_directories(&mut self, id: NodeId, failed: &[DirectoryId]) {
        if let Some(Some(session)) = self.sessions.get_mut(&id) {
            session.request.log_dirs.retain(|directory| !failed.contains(directory));
        }
    }

    /// Whether another process has asked to be registered since the broker's last heartbeat. If so, the process that
    /// owns the session may be dead.
    pub(crate) fn is_challenged(&self, id: NodeId) -> bool {
        self.challenged.contains(&id)
    }

    /// Reports that a broker's session has timed out (Kafka: `broker.session.timeout.ms`).
    #[doc(hidden)]
    pub fn expire(&mut self, id: NodeId) {
        self.sessions.insert(id, None);
    }

    /// The broker's session, if it has one.
    #[doc(hidden)]
    pub fn live(&self, id: NodeId) -> Option<&BrokerSession> {
        self.sessions.get(&id)?.as_ref()
    }

    /// Forgets a broker that is about to be unregistered, because it has been silent since its session expired. If it
    /// sends a heartbeat while its registration still exists, it gets a session again.
    #[doc(hidden)]
    pub fn forget(&mut self, id: NodeId) {
        self.sessions.remove(&id);
    }

    /// Whether the broker's session was reported as expired.
    pub(crate) fn has_expired(&self, id: NodeId) -> bool {
        matches!(self.sessions.get(&id), Some(None))
    }

    /// The broker's last request, if it was refused.
    #[doc(hidden)]
    pub fn refused(&self, id: NodeId) -> Option<&RefusedRequest> {
        self.refused.get(&id)
    }

    /// The ids of all brokers with a live or expired session, or with a refused request. An id may appear twice.
    pub(crate) fn ids(&self) -> impl Iterator<Item = NodeId> {
        self.sessions.keys().chain(self.refused.keys()).copied()
    }
}
