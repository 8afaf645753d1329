//! The rollback of a data directory: by the controller that holds it, or by a process that opens it only for that.

mod late_topics;
pub(crate) mod next_migration;
pub(crate) mod report;
pub(crate) mod unfinished;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use broker_service::write::WriteLocks;
use control_protocol::{RollbackCheck, RollbackOrder, RollbackReport, explain_store_error};
use data_directory::data_dir::DataDir;
use data_directory::rollback_seal::{RollbackSeal, SealKeeper};
use decisions::trigger_alter_partition::proof_topic_names;
use diagnostics::{ExitStatus, Failure, NextStep, OperatorAction, list_repair_steps};
use metadata_core::brokers::AssignedReplicas as _;
use metadata_core::error::{Error, ErrorKind, WriteOutcome};
use metadata_core::id::NodeId;
use metadata_core::message_code::MessageCode;
use metadata_core::metadata_version::MetadataVersion;
use metadata_core::record::ZkMigrationState;
use metadata_core::rollback::{
    ControllerRole as _, RollbackKeeper, RollbackPlan, RollbackProgress, RollbackStartState,
};
use migration::MigrationHandle;
use migration::rollback::{
    RollbackObjections, RollbackOptions, RollbackPorts, check_rollback, find_objections, plan_rollback, roll_back,
};
use store_kraft::{QuorumLog, QuorumSeal};
use store_zk::{RestoredZooKeeper, ZkStore};
use tokio::sync::watch;
use zk_session::ZkConnector;

use crate::interceptor::PortInterceptor;
use crate::options::ControllerOptions;
use crate::quorum::wait_until_leading;
use crate::rollback::late_topics::{has_brokers_without_migration_settings, repair_late_topics};
use crate::rollback::report::{RollbackTarget, report_dry_run, report_nothing_taken, report_outcome, with_objections};
use crate::takeover_order::StoredOrder;
use crate::zookeeper_store::zk_store;

const DRY_RUN: RollbackOrder = RollbackOrder { dry_run: true, election_max: Duration::ZERO, despite_brokers: false };

/// Everything that a rollback needs. It goes on even if the client that asked for it disconnects.
pub(crate) struct RollbackJob {
    ports: RollbackPorts,
    store: Arc<ZkStore>,
    handle: Option<MigrationHandle>,
    target: RollbackTarget,
    order: RollbackOrder,
}

impl RollbackJob {
    /// For a log whose migration does not run.
    pub(crate) fn at_rest(
        ports: RollbackPorts,
        store: Arc<ZkStore>,
        target: RollbackTarget,
        order: RollbackOrder,
    ) -> Self {
        Self { ports, store, handle: None, target, order }
    }

    pub(crate) fn new(
        log: Arc<dyn QuorumLog>,
        store: Arc<ZkStore>,
        handle: Option<MigrationHandle>,
        data_dir: &DataDir,
        zookeeper: String,
        order: RollbackOrder,
        interceptor: Option<&Arc<dyn PortInterceptor>>,
    ) -> Self {
        let keeper = Arc::new(QuorumKeeper { directory: seal_keeper(&data_dir.path, &*log), log: Arc::clone(&log) });
        let role = Arc::<ZkStore>::clone(&store);
        let target = RollbackTarget {
            cluster_id: data_dir.cluster_id.clone(),
            data_dir: Some(data_dir.path.display().to_string()),
            zookeeper,
        };
        let ports = RollbackPorts { log, role, keeper };
        let ports = match interceptor {
            Some(interceptor) => interceptor.rollback(ports),
            None => ports,
        };
        Self { ports, store, handle, target, order }
    }

    fn options(&self) -> RollbackOptions {
        let RollbackOrder { election_max, despite_brokers, .. } = self.order;
        RollbackOptions { election_max, despite_brokers, ..RollbackOptions::default() }
    }

    /// Returns the plan of the rollback if it requires dual-write to be drained first, and `None` otherwise. Draining
    /// needs a running controller, because only a controller can finish a batch that is half written.
    pub(crate) async fn plan_that_needs_a_controller(&self) -> Result<Option<RollbackPlan>, Failure> {
        let state = self.ports.log.image().zk_migration_state();
        if state != ZkMigrationState::Migration {
            return Ok(None);
        }
        let plan = plan_rollback(&self.ports).await.map_err(explain_rollback_error)?;
        if plan.must_drain(state) { Ok(Some(plan)) } else { Ok(None) }
    }

    /// Like [`Self::run`], but if the rollback needs a running controller, only checks that it is allowed, and returns
    /// `None`.
    pub(crate) async fn run_without_a_controller(self) -> Result<Option<RollbackReport>, Failure> {
        if !self.order.dry_run
            && let Some(plan) = self.plan_that_needs_a_controller().await?
        {
            // Check for restarted brokers before a controller starts. The partition states that it writes would look
            // newer than their restart, and hide it.
            return check_rollback(&self.ports, None, &plan, self.options())
                .await
                .map(|()| None)
                .map_err(explain_rollback_error);
        }
        self.run().await.map(Some)
    }

    pub(crate) async fn run(self) -> Result<RollbackReport, Failure> {
        let state = self.ports.log.image().zk_migration_state();
        // Only the report needs the counts of replicas, so an unreadable topic must not prevent a rollback.
        let mut brokers = self.store.count_assigned_replicas().await.unwrap_or_default();
        if state == ZkMigrationState::Migration {
            // Replicas on a controller are not those of an absent broker: see `late_topics`.
            let voters = self.store.options().quorum.voters();
            brokers.retain(|id, _| !voters.contains(id));
        }

        if self.order.dry_run {
            let plan = plan_rollback(&self.ports).await.map_err(explain_rollback_error)?;
            let active_controller = self.ports.role.read_active_controller().await.map_err(explain_rollback_error)?;
            let report = report_dry_run(self.target, state, &plan, &active_controller, &brokers);
            let objections =
                find_objections(&self.ports, self.handle.as_ref(), &plan).await.map_err(explain_rollback_error)?;
            return Ok(with_objections(report, objections));
        }

        let done =
            roll_back(&self.ports, self.handle.as_ref(), self.options()).await.map_err(explain_rollback_error)?;
        let image = self.ports.log.image();
        let leftover_topics = proof_topic_names(&image).map(ToString::to_string).collect();
        let mut report = RollbackReport { leftover_topics, ..report_outcome(self.target, state, &done, &brokers) };

        // Topics can be misplaced only after the copy, because no broker knows our controllers before that.
        let was_relay = state == ZkMigrationState::Migration && has_brokers_without_migration_settings(&image);
        if was_relay && done.other_kraft_controller.is_none() {
            match repair_late_topics(&self.store, &image, done.elected, self.order.election_max).await {
                Ok(repair) => {
                    report.repaired_topics = repair.topics;
                    report.elected = repair.elected.map(|id| id.0);
                }
                Err(trouble) => report.troubles.push(trouble.to_string()),
            }
        }
        Ok(report)
    }
}

/// Turns an error of the ports into the failure that the command reports.
fn explain_rollback_error(error: Error) -> Failure {
    let kind = error.kind();
    let outcome = error.outcome();
    let cause = std::error::Error::source(&error);
    let is_restored = cause.is_some_and(<dyn std::error::Error>::is::<RestoredZooKeeper>);
    let objections: Option<&RollbackObjections> = cause.and_then(|cause| cause.downcast_ref());
    let brokers = objections.map(list_affected_brokers).unwrap_or_default();
    let codes = objections.map(list_objection_codes).unwrap_or_default();
    let objections = objections.map(RollbackObjections::list_reasons);

    let failure = explain_store_error(error);
    if outcome == WriteOutcome::Unknown {
        return failure.while_doing("it is not known whether the rollback happened").next(
            "make ZooKeeper reachable: until then no broker is served. Controllers that run finish the rollback by \
             themselves and stop; otherwise run it again",
        );
    }

    match kind {
        ErrorKind::Unsupported | ErrorKind::Invalid | ErrorKind::GovernedElsewhere | ErrorKind::ControllerFenced => {
            let steps = match objections {
                Some(_) => vec![NextStep::by(
                    OperatorAction::accept_for(diagnostics::Code::BrokerLeftBehind, brokers),
                    "only if the exception in that reason applies, go on",
                )],
                None if is_restored => list_repair_steps().into(),
                None => Vec::new(),
            };
            let refusal = Failure::blocked("nothing was rolled back");
            let refusal = match objections {
                Some(reasons) => refusal.whys(reasons),
                None => refusal.why(failure.what()).whys(failure.reasons().to_vec()),
            };
            let refusal = refusal.next("do what the reason says");
            steps
                .into_iter()
                .fold(refusal.with_codes(codes), Failure::next)
                .next_by(OperatorAction::PlanRollback, "see the plan, without any change")
        }
        ErrorKind::Corrupt => failure
            .while_doing("nothing was rolled back")
            .next("find the newest copy of the data directory and roll back with that"),
        _ => failure.while_doing("nothing was rolled back").next("fix the problem, then run it again"),
    }
}

fn list_affected_brokers(objections: &RollbackObjections) -> BTreeSet<NodeId> {
    let mut brokers = BTreeSet::new();
    brokers.extend(objections.in_kraft_mode.iter().copied());
    brokers.extend(objections.unseen_restarts.iter().copied());
    brokers.extend(objections.leftover_replicas.keys().copied());
    brokers
}

fn list_objection_codes(objections: &RollbackObjections) -> Vec<String> {
    let mut codes = Vec::new();
    codes.extend(objections.unseen_restarts.iter().map(|id| MessageCode::RestartUnseen.about(id)));
    codes.extend(objections.in_kraft_mode.iter().map(|id| MessageCode::BrokerInKraftMode.about(id)));
    for (id, topics) in &objections.leftover_replicas {
        let code = MessageCode::DeletedReplicaKept.about(id);
        codes.extend(topics.iter().map(|topic| format!("{code}/{topic}")));
        if topics.is_empty() {
            codes.push(code);
        }
    }
    codes
}

/// Everything that a running controller needs for a rollback. Clones belong to the same controller.
#[derive(Clone)]
pub(crate) struct RollbackContext {
    pub(crate) log: Arc<dyn QuorumLog>,
    pub(crate) store: Arc<ZkStore>,
    pub(crate) handle: MigrationHandle,
    pub(crate) turns: WriteLocks,
    pub(crate) data_dir: DataDir,
    pub(crate) connector: Arc<dyn ZkConnector>,
    pub(crate) interceptor: Option<Arc<dyn PortInterceptor>>,
    /// How the controller's work ended, once it has.
    pub(crate) outcome: watch::Sender<EndingResult>,
}

/// Whether a rollback was started by [`RollbackContext::run`] or by [`RollbackContext::run_automatic`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum RollbackTrigger {
    Requested,
    Automatic,
}

impl RollbackContext {
    /// Whether a rollback has begun and may be unfinished. Until it is done, no leader of this log may claim the role.
    pub(crate) fn has_begun(&self) -> bool {
        if self.log.seal() == Some(QuorumSeal::RollbackBegun) {
            return true;
        }
        // The only member of a quorum records this in its directory instead.
        let is_only_member = self.log.quorum().members.len() == 1;
        is_only_member && matches!(RollbackSeal::read(&self.data_dir.path), Ok(Some(seal)) if !seal.is_done())
    }

    /// Whether the brokers may have the role, because a rollback is done, or was begun and not abandoned.
    pub(crate) fn may_have_rolled_back(&self) -> bool {
        let is_only_member = self.log.quorum().members.len() == 1;
        if matches!(self.log.seal(), Some(QuorumSeal::RollbackBegun | QuorumSeal::RolledBack)) {
            return true;
        }
        // The only member of a quorum has its seal in its directory. A seal that can't be read counts as present.
        is_only_member && matches!(RollbackSeal::read(&self.data_dir.path), Ok(Some(_)) | Err(_))
    }

    /// Whether ZooKeeper holds anything of this log, even if only the controller role.
    pub(crate) async fn has_claimed_zookeeper(&self) -> Result<bool, Failure> {
        Ok(self.run(DRY_RUN, || Ok(())).await?.start_state != RollbackStartState::NothingTaken)
    }

    /// A dry run without the write lock, because no election may wait while a timer has every partition's state read.
    /// Without the lock a busy log can outrun the plan, so only a refusal counts as an answer.
    pub(crate) async fn check(&self) -> Result<RollbackCheck, Failure> {
        let is_active = wait_until_leading(&*self.log).await?;
        match self.prepare_job(DRY_RUN, is_active).run().await {
            Ok(report) => Ok(RollbackCheck {
                refusal: Vec::new(),
                unseen_restarts: report.unseen_restarts.into_iter().map(NodeId).collect(),
                leftover_replicas: report.leftover_replicas.into_keys().map(NodeId).collect(),
            }),
            Err(failure) if failure.exit() == ExitStatus::Blocked => {
                Ok(RollbackCheck { refusal: failure.reasons().to_vec(), ..RollbackCheck::default() })
            }
            Err(failure) => Err(Failure::failed("the rollback could not be planned").whys(failure.reasons().to_vec())),
        }
    }

    fn prepare_job(&self, order: RollbackOrder, is_active: bool) -> RollbackJob {
        let log = Arc::clone(&self.log);
        let store = Arc::clone(&self.store);
        // A leader that was elected in the middle of a rollback runs no migration: it only finishes the rollback.
        let handle = if is_active { Some(self.handle.clone()) } else { None };
        let zookeeper = self.connector.describe();
        RollbackJob::new(log, store, handle, &self.data_dir, zookeeper, order, self.interceptor.as_ref())
    }

    /// See [`crate::Controller::roll_back`].
    pub(crate) async fn run(
        &self,
        order: RollbackOrder,
        check_as_leader: impl FnOnce() -> Result<(), Failure> + Send,
    ) -> Result<RollbackReport, Failure> {
        let is_active = wait_until_leading(&*self.log).await?;
        check_as_leader()?;
        self.carry_out(order, RollbackTrigger::Requested, is_active).await
    }

    /// [`Self::run`] for a rollback that no operator has ordered, and that is tried until it succeeds. A failure does not stop the
    /// controller.
    pub(crate) async fn run_automatic(&self, order: RollbackOrder) -> Result<RollbackReport, Failure> {
        let is_active = wait_until_leading(&*self.log).await?;
        self.carry_out(order, RollbackTrigger::Automatic, is_active).await
    }

    async fn carry_out(
        &self,
        order: RollbackOrder,
        trigger: RollbackTrigger,
        is_active: bool,
    ) -> Result<RollbackReport, Failure> {
        let is_automatic = trigger == RollbackTrigger::Automatic;
        // Hold the write lock, because a change that is made during the rollback would be acknowledged and then lost.
        let write_lock = Arc::clone(&self.turns.turn).lock_owned().await;
        let work = self.prepare_job(order, is_active);

        let over = self.outcome.clone();
        let status = self.handle.watch();
        let log = Arc::clone(&self.log);
        let this = self.clone();
        if !order.dry_run {
            self.turns.closed.store(true, Ordering::SeqCst);
        }

        // The rollback has a task of its own, so that it goes on if this future is dropped. Afterwards writes stay
        // closed if a broker may have become the controller.
        let working = tokio::spawn(async move {
            let result = work.run().await;
            if !order.dry_run {
                // Two controllers would hand out the same producer ids, and each accept its own ISR.
                this.turns.closed.store(result.is_ok() || this.may_have_rolled_back(), Ordering::SeqCst);
            }
            match &result {
                Ok(_) if !order.dry_run => drop(over.send_replace(Some(Ok(ShutdownReason::RolledBack)))),
                // As long as nothing is copied, the role can be given back without a running migration.
                Err(_) if is_automatic && log.image().zk_migration_state() != ZkMigrationState::Migration => {}
                // The migration was stopped for the rollback, and this process does not start it again.
                Err(failure) if status.has_changed().is_err() => {
                    drop(over.send_replace(Some(Err(EndingError::new(failure)))));
                }
                Ok(_) | Err(_) => {}
            }
            drop(write_lock);
            result
        });
        working
            .await
            .map_err(|error| Failure::failed("the rollback was interrupted").because(&error).next("run it again"))?
    }
}

/// Records a rollback in the directory and, for all members of the quorum, in its log, because the next leader must not
/// claim ZooKeeper.
#[derive(Debug)]
struct QuorumKeeper {
    directory: SealKeeper,
    log: Arc<dyn QuorumLog>,
}

impl QuorumKeeper {
    async fn set_quorum_seal(&self, seal: Option<QuorumSeal>) -> metadata_core::error::Result<()> {
        // A quorum of one needs no seal in its log, because the file in its directory is enough.
        if self.log.quorum().members.len() > 1 { self.log.set_seal(seal).await } else { Ok(()) }
    }
}

#[async_trait]
impl RollbackKeeper for QuorumKeeper {
    async fn read_progress(&self) -> metadata_core::error::Result<RollbackProgress> {
        let progress = match (self.directory.read_progress().await?, self.log.seal()) {
            (RollbackProgress::Sealed, _) | (_, Some(QuorumSeal::RolledBack)) => RollbackProgress::Sealed,
            (_, Some(QuorumSeal::RollbackBegun)) => RollbackProgress::Begun,
            (directory, _) if self.log.quorum().members.len() == 1 => directory,
            // Another leader has abandoned what this one began.
            _ => RollbackProgress::NotBegun,
        };
        Ok(progress)
    }

    fn list_absent_brokers(&self) -> Vec<NodeId> {
        StoredOrder::uncompared_brokers(&*self.log).into_iter().collect()
    }

    async fn begin(&self, plan: &RollbackPlan) -> metadata_core::error::Result<()> {
        // The quorum is sealed first. If this directory were sealed first and the quorum then could not be reached, the
        // directory would stay sealed without the other controllers knowing.
        self.set_quorum_seal(Some(QuorumSeal::RollbackBegun)).await?;
        let begun = self.directory.begin(plan).await;
        if begun.is_err()
            && let Err(error) = self.set_quorum_seal(None).await
        {
            tracing::warn!(%error, "the quorum's log still says that a rollback has begun; run the rollback again");
        }
        begun
    }

    async fn abandon(&self) -> metadata_core::error::Result<()> {
        self.set_quorum_seal(None).await?;
        self.directory.abandon().await
    }

    async fn seal(&self, plan: &RollbackPlan) -> metadata_core::error::Result<()> {
        self.set_quorum_seal(Some(QuorumSeal::RolledBack)).await?;
        self.directory.seal(plan).await
    }
}

/// Watches the seal of the log, and ends this controller's work through `outcome`:
/// - when another member has rolled back. This directory is then sealed as well;
/// - when the log is handed over, unless this directory was taken back from Kafka (`is_taken_back`).
pub(crate) async fn follow_seal(
    log: Arc<dyn QuorumLog>,
    data_dir: PathBuf,
    outcome: watch::Sender<EndingResult>,
    writes_closed: Arc<AtomicBool>,
    mut is_taken_back: bool,
) {
    let mut known = log.seal();
    loop {
        // Once the log shows that the last hand-over is undone, a new hand-over must end this controller as usual. The
        // log may show that already when the controller starts.
        if known == Some(QuorumSeal::HandOverUndone) {
            is_taken_back = false;
        }

        let ending = match known {
            Some(QuorumSeal::RolledBack) => Some(ShutdownReason::RolledBack),
            Some(QuorumSeal::HandedOver) if !is_taken_back => Some(ShutdownReason::HandedOver),
            _ => None,
        };
        // If writes are closed, this controller is rolling back or handing over itself, and sets the outcome there.
        if ending.is_some() && writes_closed.load(Ordering::SeqCst) {
            return;
        }
        if ending == Some(ShutdownReason::HandedOver) {
            outcome.send_replace(Some(Ok(ShutdownReason::HandedOver)));
            return;
        }
        if ending == Some(ShutdownReason::RolledBack) {
            return end_after_rollback(seal_keeper(&data_dir, &*log), &outcome).await;
        }

        let Ok(changed) = log.seal_changed(known).await else { return };
        known = changed;
    }
}

fn seal_keeper(data_dir: &Path, log: &dyn QuorumLog) -> SealKeeper {
    SealKeeper::new(data_dir, log.quorum().members.iter().map(|member| member.id).collect())
}

/// Seals the directory of a controller that did not finish the rollback itself, and ends its work.
async fn end_after_rollback(keeper: SealKeeper, outcome: &watch::Sender<EndingResult>) {
    let sealed = tokio::task::spawn_blocking(move || keeper.seal_after_another()).await;
    if let Ok(Err(error)) = sealed {
        tracing::error!(%error, "the data directory could not be sealed: do not start a controller in it again");
    }
    outcome.send_if_modified(|outcome| {
        let is_first = outcome.is_none();
        outcome.get_or_insert(Ok(ShutdownReason::RolledBack));
        is_first
    });
}

/// Why there is nothing left to control.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ShutdownReason {
    /// The brokers have ZooKeeper's controller role again.
    RolledBack,
    /// Apache Kafka's controllers take the log over.
    HandedOver,
}

/// How a rollback or a hand-over ended, once one has.
pub(crate) type EndingResult = Option<Result<ShutdownReason, EndingError>>;

/// Why a rollback or a hand-over has failed after the controller had stopped serving.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub(crate) struct EndingError(String);

impl EndingError {
    /// An error with this reason.
    pub(crate) fn new(reason: impl std::fmt::Display) -> Self {
        Self(reason.to_string())
    }
}

/// Checks ZooKeeper for a data directory that does not exist: there must be no trace of a migration.
///
/// # Errors
/// Blocked: there is a migration marker or a KRaft controller, or the controller's epoch is too low.
pub async fn check_nothing_to_roll_back(
    options: &ControllerOptions,
    cluster_id: &str,
    path: &Path,
) -> Result<RollbackReport, Failure> {
    let absent = DataDir { path: path.to_owned(), ..DataDir::placeholder(cluster_id) };
    let version = MetadataVersion::LATEST_PRODUCTION;
    let store = zk_store(Arc::clone(&options.connector), &options.settings, absent.quorum(), version, None);
    // Read the partitions first. Otherwise a controller election between the two reads could make their epochs look
    // higher than `/controller_epoch`.
    let partition_epoch_max = store.read_partition_epoch_max().await.map_err(explain_rollback_error)?;
    let active_controller = store.read_active_controller().await.map_err(explain_rollback_error)?;

    let mut traces = Vec::new();
    if active_controller.marker {
        traces.push("/migration is there: a migration was begun with another data directory".to_owned());
    }
    if let Some((id, Some(_))) = active_controller.controller {
        traces.push(format!("/controller belongs to KRaft controller {id}"));
    }
    if partition_epoch_max > active_controller.epoch {
        traces.push(
            "/controller_epoch is below the epoch of a partition, so no controller can serve that one".to_owned(),
        );
    }

    if traces.is_empty() {
        let target = RollbackTarget {
            cluster_id: cluster_id.to_owned(),
            data_dir: None,
            zookeeper: options.connector.describe(),
        };
        return Ok(report_nothing_taken(target, &active_controller));
    }

    let kraft_epoch = active_controller.controller.and_then(|(_, epoch)| epoch);
    let raised = fencing::choose_rollback_epoch(active_controller.epoch.max(partition_epoch_max), kraft_epoch);
    let raised = raised.map_err(|refusal| explain_rollback_error(refusal.into()))?.0;
    Err(Failure::blocked(format!("{} is not a data directory, but there is something to roll back", path.display()))
        .whys(traces)
        .next("name the data directory of the controller that took over")
        .next(format!(
            "only if the directories are lost: follow \"Without a data directory\" in docs/guides/going-back.md, with `set /controller_epoch {raised}`"
        ))
        .field("epoch_raised", raised))
}

/// Why no controller may start in this directory, for commands that only read; `None` if one may.
pub(crate) fn describe_rollback_seal(data_dir: &Path) -> Option<String> {
    match RollbackSeal::read(data_dir) {
        Ok(seal) => seal.map(|seal| seal.describe()),
        Err(failure) => Some(failure.to_string()),
    }
}
