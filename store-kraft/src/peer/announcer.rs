//! What controllers announce about themselves, and how all voters learn it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use metadata_core::controllers::{ControllerAnnouncement, ControllerWatch, PeerAnnouncer, PropagationProgress};
use metadata_core::error::{Result, WriteOutcome};
use metadata_core::id::{NodeId, Offset};
use metadata_core::log::LeaderAndEpoch;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::dialer::PeerDialer;
use super::message::{PeerAnnouncement, PeerRequest, PeerResponse};
use super::roster::PeerRoster;
use crate::health::LogHealth;
use crate::quorum::machine::MachineHandle;
use crate::quorum::members::QuorumMembers;
use crate::quorum::types::MemberAddress;
use crate::quorum::view::AppliedView;

/// How often each controller sends its announcement to all others.
const ANNOUNCE_INTERVAL: Duration = Duration::from_secs(1);

/// This controller's own announcement, parts of which change at run time. Clones belong to the same controller.
#[derive(Clone)]
pub(crate) struct OwnAnnouncement {
    fixed: ControllerAnnouncement,
    /// Whether this controller reaches ZooKeeper; `None` until that is known.
    reachable: Arc<watch::Sender<Option<bool>>>,
    /// How far each broker has accepted the requests of the active controller. This controller sets it while it is
    /// active, and otherwise copies it from the leader's announcements.
    progress: Arc<Mutex<Option<PropagationProgress>>>,
}

impl OwnAnnouncement {
    pub(crate) fn new(fixed: ControllerAnnouncement) -> Self {
        let reachable = Arc::new(watch::Sender::new(fixed.zookeeper_reachable));
        Self { fixed, reachable, progress: Arc::default() }
    }

    fn lock_progress(&self) -> MutexGuard<'_, Option<PropagationProgress>> {
        self.progress.lock()
    }

    pub(crate) fn now(&self) -> ControllerAnnouncement {
        ControllerAnnouncement { zookeeper_reachable: *self.reachable.borrow(), ..self.fixed.clone() }
    }
}

impl PeerAnnouncer for OwnAnnouncement {
    fn announce_zookeeper_reachable(&self, reachable: bool) {
        self.reachable.send_if_modified(|known| known.replace(reachable) != Some(reachable));
    }

    fn announce_progress(&self, progress: PropagationProgress) {
        let mut last = self.lock_progress();
        // A deposed controller may still send announcements.
        if last.as_ref().is_none_or(|last| last.zk_epoch <= progress.zk_epoch) {
            *last = Some(progress);
        }
    }

    fn previous_leader_progress(&self) -> Option<PropagationProgress> {
        self.lock_progress().clone()
    }
}

/// What this controller announces at the moment.
pub(crate) struct AnnouncementSource {
    pub(crate) announcement: OwnAnnouncement,
    pub(crate) view: watch::Receiver<AppliedView>,
    pub(crate) leadership: watch::Receiver<LeaderAndEpoch>,
    /// The offset from which this member keeps the log.
    pub(crate) held: watch::Sender<Option<Offset>>,
    pub(crate) machine: MachineHandle,
}

impl AnnouncementSource {
    pub(crate) fn now(&self) -> PeerAnnouncement {
        let position = self.view.borrow().image.position();
        let active = self.leadership.borrow().active;
        let hold = if active { *self.held.borrow() } else { None };
        let progress = if active { self.announcement.previous_leader_progress() } else { None };
        PeerAnnouncement::new(&self.announcement.now(), position, hold, progress)
    }

    /// If `from` is the leader, adopts its hold on the log and its brokers' progress. If this member becomes the
    /// leader, it can then continue where ZooKeeper and the brokers are.
    pub(crate) fn adopt_from_leader(&self, from: NodeId, announced: &PeerAnnouncement) {
        let is_from_leader = self.leadership.borrow().leader == Some(from);
        if !is_from_leader {
            return;
        }
        if let Some(hold) = announced.hold.filter(|hold| *hold >= 0).map(Offset) {
            self.held.send_replace(Some(hold));
            self.machine.hold(hold);
        }
        if let Some(progress) = announced.taken() {
            self.announcement.announce_progress(progress);
        }
    }
}

/// Sends this controller's announcement to all members, again and again. Never returns.
pub(crate) async fn announce(dialer: Arc<PeerDialer>, announcing: Arc<AnnouncementSource>) {
    let mut interval = tokio::time::interval(ANNOUNCE_INTERVAL);
    interval.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    let mut calls = JoinSet::new();
    loop {
        interval.tick().await;
        calls.abort_all();
        while calls.join_next().await.is_some() {}
        for (id, member) in dialer.roster().members() {
            calls.spawn(exchange_announcements(Arc::clone(&dialer), Arc::clone(&announcing), id, member));
        }
    }
}

async fn exchange_announcements(
    dialer: Arc<PeerDialer>,
    announcing: Arc<AnnouncementSource>,
    id: NodeId,
    member: MemberAddress,
) {
    let request = PeerRequest::Announce(announcing.now());
    match timeout(ANNOUNCE_INTERVAL, dialer.call(id, &member, &request)).await {
        Ok(Ok((PeerResponse::Announce(announced), incarnation))) => {
            announcing.adopt_from_leader(id, &announced);
            dialer.roster().note_announcement(id, incarnation, announced);
        }
        Ok(Ok(_)) => tracing::debug!(%id, "a controller sent no announcement"),
        Ok(Err(error)) => tracing::debug!(%id, %error, "a controller was not reached"),
        Err(_) => tracing::debug!(%id, "a controller does not answer"),
    }
}

/// The [`ControllerWatch`] of a quorum: reports the announcements of all voters in Raft's membership.
pub(crate) struct QuorumControllers {
    pub(crate) own: NodeId,
    pub(crate) announcement: OwnAnnouncement,
    pub(crate) members: watch::Receiver<QuorumMembers>,
    /// `None` in a quorum of one without peers.
    pub(crate) roster: Option<Arc<PeerRoster>>,
    pub(crate) health: LogHealth,
    pub(crate) last_reported: Option<BTreeMap<NodeId, Option<ControllerAnnouncement>>>,
}

impl QuorumControllers {
    fn now(&self) -> BTreeMap<NodeId, Option<ControllerAnnouncement>> {
        let mut peer_statuses = self.roster.as_ref().map(|roster| roster.describe_members()).unwrap_or_default();
        let voters = self.members.borrow().voters.clone();
        let mut announced = |id| {
            if id == self.own {
                return Some(self.announcement.now());
            }
            peer_statuses.remove(&id).flatten()?.announced?.announcement()
        };
        voters.into_iter().map(|id| (id, announced(id))).collect()
    }
}

#[async_trait]
impl ControllerWatch for QuorumControllers {
    async fn next_announcements(&mut self) -> Result<BTreeMap<NodeId, Option<ControllerAnnouncement>>> {
        let mut roster_changes = self.roster.as_ref().map(|roster| roster.subscribe());
        let mut reachable = self.announcement.reachable.subscribe();
        loop {
            if let Some(stopped) = self.health.stopped() {
                return Err(stopped.error(WriteOutcome::NotApplied));
            }
            self.members.mark_unchanged();
            reachable.mark_unchanged();
            if let Some(roster_changes) = &mut roster_changes {
                roster_changes.mark_unchanged();
            }

            let announcements = self.now();
            if !announcements.is_empty() && self.last_reported.as_ref() != Some(&announcements) {
                self.last_reported = Some(announcements.clone());
                return Ok(announcements);
            }

            let roster_changed = async {
                match &mut roster_changes {
                    Some(roster_changes) => roster_changes.changed().await.is_ok(),
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                _ = self.members.changed() => {}
                _ = reachable.changed() => {}
                _ = roster_changed => {}
                _ = self.health.wait() => {}
                // Announcements expire after some time.
                () = tokio::time::sleep(ANNOUNCE_INTERVAL) => {}
            }
        }
    }

    fn announcer(&self) -> Option<Arc<dyn PeerAnnouncer>> {
        Some(Arc::new(self.announcement.clone()))
    }
}
