//! A handle to a running migration: its status, and requests to it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use broker_registry::{
    BrokerHeartbeat, BrokerSessions, ClusterContext, RegistrationRefusal, RegistrationRequest, ResponseError,
    ShutdownProgress,
};
use metadata_core::brokers::BrokerPresence;
use metadata_core::error::{Error, ErrorKind, Result, WriteOutcome};
use metadata_core::id::{DirectoryId, KRaftLeaderEpoch, NodeId};
use metadata_core::image::MetadataImage;
use metadata_core::log::MetadataLog;
use metadata_core::record::ZkMigrationState;
use tokio::sync::{mpsc, oneshot, watch};

use super::registry::BrokerRegistry;
use crate::driver::DriverState;
use crate::dual_write::{HoldRequest, SettingsTurn, TurnRequest, take_turn};
use crate::finalization::{
    FinalizationCheck, FinalizationOutcome, FinalizeOptions, not_dual_writing, run_finalization_check,
};
use crate::propagate::{BrokerChannel, DeletedTopics};
use crate::status::MigrationStatus;

/// The arguments of [`MigrationHandle::take_over`].
#[derive(Debug, Clone)]
pub(super) struct TakeoverOrder {
    pub(super) epoch: KRaftLeaderEpoch,
    pub(super) excluded_brokers: BTreeSet<NodeId>,
}

/// A request to the runner.
pub(super) enum RunnerRequest {
    /// Pause dual-write.
    Hold(HoldRequest),
    /// Take the brokers over.
    TakeOver(TakeoverOrder),
    /// Withdraw `TakeOver` if it is not too late; the answer is the driver's state.
    CancelTakeover(oneshot::Sender<DriverState>),
    /// Probe the brokers again; the answer comes once the status no longer has the old results.
    ProbeAgain(oneshot::Sender<()>),
    /// Claim again, and make ZooKeeper equal to the log.
    FullSync,
    /// Finalize.
    Finalize(FinalizeOptions, oneshot::Sender<Result<FinalizationOutcome>>),
}

/// A handle to a running migration: its status, and requests to it. Clones belong to the same migration.
#[derive(Clone)]
pub struct MigrationHandle {
    pub(super) status: watch::Receiver<MigrationStatus>,
    pub(super) requests: mpsc::Sender<RunnerRequest>,
    /// Requests for the turn to change settings. The channel holds one, so that clients that went away leave no queue.
    pub(super) settings_turn_requests: mpsc::Sender<TurnRequest>,
    pub(super) stop: Arc<watch::Sender<bool>>,
    pub(super) registry: BrokerRegistry,
    pub(super) log: Arc<dyn MetadataLog>,
    pub(super) finalization_check: Option<Arc<dyn FinalizationCheck>>,
    pub(super) deleted_topics: DeletedTopics,
    /// The channel to brokers in ZooKeeper mode and the name of their listener, if they are served.
    pub(crate) channel: Option<(Arc<dyn BrokerChannel>, String)>,
    /// Whether a full sync was requested.
    pub(super) full_sync_requested: Arc<watch::Sender<bool>>,
    /// See [`Self::note_leaders_elected`].
    pub(super) elected: Arc<watch::Sender<Option<KRaftLeaderEpoch>>>,
}

/// A paused dual-write: ZooKeeper holds exactly [`DualWritePause::image`] until this is dropped.
#[doc(hidden)]
pub struct DualWritePause {
    /// What ZooKeeper holds.
    pub image: MetadataImage,
    _release: oneshot::Sender<()>,
}

fn not_writing_error(state: DriverState) -> Error {
    let message = format!("the migration is in state {state} and does not write to ZooKeeper; wait for DUAL_WRITE");
    Error::not_applied(ErrorKind::Unavailable, message)
}

fn stopped_error() -> Error {
    Error::not_applied(ErrorKind::Unavailable, "the migration has been stopped")
}

impl std::fmt::Debug for MigrationHandle {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let status = self.status.borrow();
        f.debug_struct("MigrationHandle")
            .field("state", &status.state)
            .field("log_end", &status.log_end)
            .finish_non_exhaustive()
    }
}

impl MigrationHandle {
    /// The newest status, to read or to wait on.
    pub fn watch(&self) -> watch::Receiver<MigrationStatus> {
        self.status.clone()
    }

    /// The topics that brokers may still have after their deletion. A controller that creates topics or partitions must consult it.
    #[doc(hidden)]
    pub fn deleted_topics(&self) -> &DeletedTopics {
        &self.deleted_topics
    }

    /// Writes what the log has now, waits until ZooKeeper has acknowledged it, and pauses dual-write until the returned
    /// guard is dropped. The log keeps accepting changes.
    ///
    /// # Errors
    /// `Unavailable`: there is no dual-write now, or it stopped meanwhile.
    #[doc(hidden)]
    pub async fn hold(&self) -> Result<DualWritePause> {
        let not_writing = || match self.status.borrow().state {
            DriverState::DualWrite => {
                let message = "dual-write can't be paused now: ZooKeeper does not answer";
                Error::not_applied(ErrorKind::Unavailable, message)
            }
            state => not_writing_error(state),
        };
        let (answer, image) = oneshot::channel();
        let (release, released) = oneshot::channel();
        self.requests.send(RunnerRequest::Hold(HoldRequest { answer, released })).await.map_err(|_| not_writing())?;
        let image = image.await.map_err(|_| not_writing())??;
        Ok(DualWritePause { image, _release: release })
    }

    /// Waits for the turn to change settings. During dual-write, while brokers in ZooKeeper mode may change settings as
    /// well, this is the only way to change them (`docs/design/two-writers.md`).
    ///
    /// It waits until dual-write runs, which may be forever, so the caller should set a timeout.
    ///
    /// # Errors
    /// `Unavailable`: the migration has been stopped, or dual-write has just ended.
    pub async fn wait_for_settings_turn(&self) -> Result<SettingsTurn> {
        let mut status = self.watch();
        status.wait_for(|status| status.state == DriverState::DualWrite).await.map_err(|_| stopped_error())?;
        let ended = Error::not_applied(ErrorKind::Unavailable, "dual-write has just ended");
        tokio::select! {
            biased;
            turn = take_turn(&self.settings_turn_requests) => turn.ok_or(ended),
            _ = status.wait_for(|status| status.state != DriverState::DualWrite) => Err(ended),
        }
    }

    /// Waits until the settings and topics that brokers have written to the store are imported into the log, as far as
    /// the log can hold them. A check that judges settings calls this first, because a new leader is in DUAL_WRITE
    /// before its first import. Once the migration is finalized it returns at once.
    ///
    /// # Errors
    /// `Unavailable`: dual-write does not run, or has just ended.
    #[doc(hidden)]
    pub async fn catch_up_with_brokers(&self) -> Result<()> {
        if self.log.image().zk_migration_state() == ZkMigrationState::PostMigration {
            return Ok(());
        }
        let state = self.status.borrow().state;
        if state != DriverState::DualWrite {
            return Err(not_dual_writing(state));
        }
        self.wait_for_settings_turn().await.map(drop)
    }

    /// Withdraws [`Self::take_over`]. Returns the driver's state at that point. In WAIT_FOR_BROKERS, nothing is claimed
    /// until `take_over` is called again. Once ZooKeeper is being claimed it is too late.
    ///
    /// # Errors
    /// `Unavailable`: the migration has been stopped.
    #[doc(hidden)]
    pub async fn cancel_takeover(&self) -> Result<DriverState> {
        let (answer, state) = oneshot::channel();
        self.requests.send(RunnerRequest::CancelTakeover(answer)).await.map_err(|_| stopped_error())?;
        state.await.map_err(|_| stopped_error())
    }

    /// Allows brokers without migration settings to be taken over, as soon as nothing else prevents it, while this
    /// controller leads in `epoch`. Every later leadership needs the call again, also one of this controller. The claim
    /// does not wait for the brokers in `left_out` if they are missing or can't be reached. Without
    /// [`relay_endpoints`](super::MigrationOptions::relay_endpoints) the call changes nothing.
    ///
    /// # Errors
    /// `Unavailable`: the migration has been stopped.
    #[doc(hidden)]
    pub async fn take_over(&self, epoch: KRaftLeaderEpoch, left_out: BTreeSet<NodeId>) -> Result<()> {
        let order = TakeoverOrder { epoch, excluded_brokers: left_out };
        self.requests.send(RunnerRequest::TakeOver(order)).await.map_err(|_| stopped_error())
    }

    /// Requests a new probe of the brokers before the claim, as [`Self::take_over`] does. When this returns, the status counts them
    /// as not probed, until there are new results.
    ///
    /// # Errors
    /// `Unavailable`: the migration has been stopped.
    #[doc(hidden)]
    pub async fn probe_again(&self) -> Result<()> {
        let (answer, done) = oneshot::channel();
        self.requests.send(RunnerRequest::ProbeAgain(answer)).await.map_err(|_| stopped_error())?;
        done.await.map_err(|_| stopped_error())
    }

    /// Makes ZooKeeper equal to the log, whatever others have written there: ZooKeeper is claimed again, and every
    /// znode is compared. Returns when dual-write resumes.
    ///
    /// # Errors
    /// `Unavailable`: there is no dual-write now, or it stopped meanwhile; in the latter case the next claim of this
    /// controller does the work.
    #[doc(hidden)]
    pub async fn repair(&self) -> Result<()> {
        let mut status = self.watch();
        let mut repairs = self.full_sync_requested.subscribe();
        let state = status.borrow().state;
        if state != DriverState::DualWrite {
            return Err(not_writing_error(state));
        }

        self.full_sync_requested.send_replace(true);
        self.requests.send(RunnerRequest::FullSync).await.map_err(|_| stopped_error())?;
        loop {
            let state = status.borrow_and_update().state;
            let is_sync_pending = *repairs.borrow_and_update();
            match state {
                DriverState::DualWrite if !is_sync_pending => return Ok(()),
                DriverState::Inactive | DriverState::Blocked | DriverState::ZkGoverned => {
                    return Err(not_writing_error(state));
                }
                _ => {}
            }
            tokio::select! {
                changed = status.changed() => changed.map_err(|_| stopped_error())?,
                Ok(()) = repairs.changed() => {}
            }
        }
    }

    /// Finalizes the migration at the operator's request, which counts as if this controller's flag were gone. The
    /// guards of [`crate::finalization`] are checked first; ZooKeeper is compared as a whole, and dual-write pauses
    /// meanwhile. Once the answer is [`FinalizationOutcome::Done`], nothing more is written to ZooKeeper, and there is no way
    /// back.
    ///
    /// # Errors
    /// Not applied, `Unavailable`: there is no dual-write now, or ZooKeeper could not be compared. Unknown: dual-write
    /// stopped before the answer; the migration state in the status shows the outcome.
    pub async fn finalize(&self, options: FinalizeOptions) -> Result<FinalizationOutcome> {
        // Once the migration is finalized it stays so, whichever controller did it.
        let outcome_if_finalized = || {
            let image = self.log.image();
            if image.zk_migration_state() != ZkMigrationState::PostMigration {
                return None;
            }
            Some(FinalizationOutcome::Done(image.position()))
        };

        let caught_up = self.catch_up_with_brokers().await;
        if let Some(outcome) = outcome_if_finalized() {
            return Ok(outcome);
        }
        caught_up?;
        if let Some(refusal) = run_finalization_check(self.finalization_check.as_deref(), options).await {
            return Ok(refusal);
        }

        let (answer, answered) = oneshot::channel();
        self.requests.send(RunnerRequest::Finalize(options, answer)).await.map_err(|_| stopped_error())?;
        match answered.await {
            Ok(Err(error)) if error.outcome() == WriteOutcome::NotApplied => outcome_if_finalized().ok_or(error),
            Ok(answer) => answer,
            Err(_) => outcome_if_finalized().ok_or_else(|| {
                Error::unknown(
                    ErrorKind::Unavailable,
                    "dual-write stopped while the migration was being finalized; the status shows whether it succeeded",
                )
            }),
        }
    }

    /// Handles a broker's request to be registered, for a controller that serves brokers. The broker is registered once
    /// an image contains its incarnation id; then answer it with the epoch of that registration.
    ///
    /// # Errors
    /// The rule that the request breaks; the refusal has Kafka's error code. The refusal is kept for the report.
    #[doc(hidden)]
    pub fn register_broker(&self, request: RegistrationRequest) -> Result<(), RegistrationRefusal> {
        self.update_sessions(|sessions, context| sessions.register(request, context))
            .unwrap_or(Err(RegistrationRefusal::NotTheController))
    }

    /// Records that the embedding controller has refused `principal` (`User:name`) to fetch the log or to register as
    /// broker `id`. This only appears in the report, and affects no decision.
    #[doc(hidden)]
    pub fn note_unauthorized(&self, id: NodeId, principal: String) {
        self.update_sessions(|sessions, context| sessions.note_unauthorized(id, principal, context));
    }

    /// Handles a broker's heartbeat. Returns the progress of its shutdown, if it wants to shut down.
    ///
    /// # Errors
    /// `STALE_BROKER_EPOCH`: the log has no registration with this epoch by the broker itself; it must register again.
    /// `NOT_CONTROLLER`: this controller does not lead, or has not noticed yet that it does; the broker retries.
    #[doc(hidden)]
    pub fn handle_broker_heartbeat(
        &self,
        id: NodeId,
        heartbeat: BrokerHeartbeat,
    ) -> Result<Option<ShutdownProgress>, ResponseError> {
        self.update_sessions(|sessions, context| sessions.handle_heartbeat(id, heartbeat, context))
            .unwrap_or(Err(ResponseError::NotController))
    }

    /// Records that a broker has sent nothing for the length of a session, so that it gets fenced.
    #[doc(hidden)]
    pub fn note_session_ended(&self, id: NodeId) {
        self.update_sessions(|sessions, _| sessions.expire(id));
    }

    /// Records that these log directories of a broker have failed, so that they are removed from its registration.
    #[doc(hidden)]
    pub fn note_directories_failed(&self, id: NodeId, failed: &[DirectoryId]) {
        self.update_sessions(|sessions, _| sessions.handle_failed_directories(id, failed));
    }

    /// Forgets the session of a broker that is about to be unregistered, so that the session does not get it registered
    /// again.
    #[doc(hidden)]
    pub fn note_broker_unregistered(&self, id: NodeId) {
        self.update_sessions(|sessions, _| sessions.forget(id));
    }

    /// Reports that the first elections of this epoch are done: a broker that is gone no longer leads any partition
    /// that another replica could lead. For a controller that elects leaders.
    ///
    /// A new active controller waits up to a second for this call before it sends brokers the full metadata. Otherwise
    /// brokers would learn of the new leaders only after that large update.
    #[doc(hidden)]
    pub fn note_leaders_elected(&self, epoch: KRaftLeaderEpoch) {
        self.elected.send_if_modified(|elected| elected.replace(epoch) != Some(epoch));
    }

    /// The brokers in `/brokers/ids`, to read or to wait on; `None` while they are unknown.
    #[doc(hidden)]
    pub fn watch_live_brokers(&self) -> watch::Receiver<Option<BTreeMap<NodeId, BrokerPresence>>> {
        self.registry.present()
    }

    /// The brokers whose registration in `image` belongs to a process that is known to have ended
    /// (`broker_registry::has_run_ended`). A controller that serves brokers must take them out of every leadership and
    /// ISR once they are fenced, because their next process is not registered until then.
    pub fn ended_broker_runs(&self, image: &MetadataImage) -> BTreeSet<NodeId> {
        self.registry.brokers_where(image, None, broker_registry::has_run_ended)
    }

    /// The brokers that are unfenced in `image`, but may have been restarted since they were registered
    /// (`broker_registry::is_unheard`).
    ///
    /// `present` has the brokers in `/brokers/ids` if they were just read. Otherwise the watch there is believed, which may be behind.
    #[doc(hidden)]
    pub fn unheard_brokers(
        &self,
        image: &MetadataImage,
        present: Option<&BTreeMap<NodeId, BrokerPresence>>,
    ) -> BTreeSet<NodeId> {
        self.registry.brokers_where(image, present, broker_registry::is_unheard)
    }

    /// The registration requests and heartbeats that this leader has received from the brokers.
    pub(crate) fn broker_sessions(&self) -> broker_registry::BrokerSessions {
        self.registry.sessions().borrow().clone()
    }

    /// Applies `change` to the brokers' sessions, and returns its result; `None` if this controller does not lead.
    fn update_sessions<T>(&self, change: impl FnOnce(&mut BrokerSessions, ClusterContext<'_>) -> T) -> Option<T> {
        let image = self.log.image();
        let settings = self.registry.settings();
        let brokers = self.registry.brokers.borrow();
        let context = ClusterContext { image: &image, watched: brokers.known(), settings: &settings };
        self.registry.change_sessions(|sessions| change(sessions, context))
    }

    /// Ends [`Migration::run`](super::Migration::run) after the present event. Whatever is in flight may or may not
    /// happen; the next run finds out.
    pub fn stop(&self) {
        self.stop.send_replace(true);
    }
}
