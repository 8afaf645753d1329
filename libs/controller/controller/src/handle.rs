//! The handle of a controller that runs.

use std::fmt;
use std::sync::Arc;

use controller_engine::{ComparisonDetail, ProgressReporter, RunningController};
use metadata_core::image::MetadataImage;
use metadata_core::projection::StoreProjection;
use metadata_core::store::MetadataStore;
use migration::MigrationStatus;
use migration::mirror::MirrorStatus;
use tokio::sync::watch;

use crate::{
    AcceptedFindings, ChangeFeed, ControllerConfig, Failure, FinalizeReport, HandOverOptions, HandOverReport,
    HealthReport, KafkaRelease, NodeId, RollbackOrder, RollbackReport, RunOptions, StatusReport, TakeoverReport,
    TakeoverRequest, VerifyReport,
};

/// How many differences a comparison names.
const DIFFERENCES_MAX: usize = 100;

/// A controller that runs. Clones share it. When the last one is dropped, it stops as with [`Self::stop`], and frees its directory
/// and its ports. The brokers then depend on the other controllers, until this one is started again.
///
/// Each call says what cancelling it does, that is, dropping its future. After a stop the calls fail with `CONTROLLER_STOPPED`.
#[derive(Clone)]
#[must_use = "the controller stops when its last handle is dropped"]
pub struct Controller(pub(crate) Arc<SharedController>);

pub(crate) struct SharedController {
    pub(crate) running: RunningController,
    pub(crate) config: ControllerConfig,
    #[cfg(feature = "operator")]
    pub(crate) driver: crate::steps::StepDriver,
}

/// Why a controller has nothing left to do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum ControllerEnd {
    /// The migration was rolled back: on request, or because the brokers did not work with the controllers after the takeover.
    RolledBack,
    /// A trial is over. Stop the controller and start it again, and it waits for the next takeover.
    TrialOver,
    /// Apache Kafka's controllers take over. Stop this one, and start Kafka's with `kafka.properties` in its data directory.
    HandedOver,
    /// It was stopped.
    Stopped,
}

impl Controller {
    /// Begins to build a controller.
    pub fn builder(config: ControllerConfig) -> RunOptions {
        config.into()
    }

    /// Starts a controller from a [`ControllerConfig`] or from [`RunOptions`].
    ///
    /// # Errors
    /// As [`RunOptions::start`].
    pub fn run(options: impl Into<RunOptions>) -> impl Future<Output = Result<Self, Failure>> + Send {
        options.into().start()
    }

    pub(crate) fn engine(&self) -> &controller_engine::Controller {
        self.0.running.controller()
    }

    /// Runs `work` to its end, even if the caller is cancelled.
    pub(crate) async fn complete<T, F>(
        &self,
        work: impl FnOnce(Arc<controller_engine::Controller>) -> F,
    ) -> Result<T, Failure>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, diagnostics::Failure>> + Send + 'static,
    {
        self.0.running.run_to_completion(work).await.map_err(Failure::of)
    }

    /// The cluster's metadata as it is now. It costs nothing to take, and it contains secrets.
    pub fn image(&self) -> MetadataImage {
        self.engine().image()
    }

    /// The committed changes from this offset on: 0, or the `next_offset` of the last one that you have processed. It works on every
    /// controller of the quorum, and does not keep this one running.
    pub fn changes_from(&self, offset: i64) -> ChangeFeed {
        self.engine().changes_from(offset)
    }

    /// The migration's status, to look at or to wait on.
    pub fn watch(&self) -> watch::Receiver<MigrationStatus> {
        self.engine().watch()
    }

    /// What a probe needs to know. It sends no request.
    pub fn health(&self) -> HealthReport {
        let health = HealthReport::of(self.engine().health());
        match self.engine().check_running() {
            Ok(()) => health,
            Err(stopped) => HealthReport { unfit: Some(stopped.to_string()), leader: None, ..health },
        }
    }

    /// All that `zk2kraft status` shows of this controller. Cancelling it changes nothing.
    pub async fn read_status(&self) -> StatusReport {
        StatusReport::of(self.engine().read_status().await)
    }

    /// Adds a store that gets every change through the dual-writer, from the end of the copy on. Only the leader writes to it. However
    /// slow or broken it is, it holds nothing back, and it catches up by itself. If you cancel the call, the store may have been added.
    ///
    /// # Errors
    /// There is a mirror with this name already.
    pub async fn add_mirror<S>(&self, name: &str, store: Arc<S>) -> Result<(), Failure>
    where
        S: MetadataStore + StoreProjection + 'static,
    {
        let name = name.to_owned();
        self.complete(|engine| async move { engine.add_mirror(&name, store) }).await
    }

    /// The state of each mirror, and how far it is behind.
    pub fn mirrors(&self) -> Vec<MirrorStatus> {
        self.engine().list_mirrors()
    }

    /// Waits until a mirror has caught up, and compares it with the log. Cancelling it changes nothing.
    ///
    /// # Errors
    /// This controller does not lead, there is no such mirror, or it does not catch up. A difference is not an error.
    pub async fn verify_mirror(&self, name: &str) -> Result<VerifyReport, Failure> {
        let comparison = self.engine().verify_mirror(name).await.map_err(Failure::of)?;
        Ok(VerifyReport {
            divergent: comparison.total().divergent,
            differences: comparison.differences.into_iter().map(|difference| difference.entity).collect(),
            changing: Vec::new(),
        })
    }

    /// Pauses the writes to ZooKeeper, and compares every znode with the log. If you cancel it, the writes go on.
    ///
    /// # Errors
    /// This controller does not write to ZooKeeper, or can't reach it. A difference is not an error.
    pub async fn verify(&self) -> Result<VerifyReport, Failure> {
        let detail = ComparisonDetail { differences_max: DIFFERENCES_MAX, secrets: false };
        // Without a receiver the comparison would count as cancelled.
        let (reporter, _reports) = ProgressReporter::new();
        let report = self.engine().verify(detail, &reporter).await.map_err(Failure::of)?;
        Ok(VerifyReport {
            divergent: report.total.divergent,
            differences: report.differences.into_iter().map(|difference| difference.path).collect(),
            changing: report.changing,
        })
    }

    /// Applies the rules of [`check`](crate::check), saves a backup of ZooKeeper, takes the controller role, and copies the metadata.
    /// It returns once every broker has shown that it works with this controller; in a trial, once the role has been given back.
    ///
    /// If you cancel it, the takeover goes on. Call it again to learn the result.
    ///
    /// # Errors
    /// This controller does not lead, there is a blocker, or a gate is closed; then nothing has changed. Or a broker has not shown in
    /// time that it works with this controller; then the brokers have the role back.
    pub async fn take_over(&self, request: TakeoverRequest) -> Result<TakeoverReport, Failure> {
        let TakeoverRequest { within_seconds, trial_seconds, without } = request;
        let order = control_protocol::TakeoverRequest { within_seconds, trial_seconds, without };
        self.complete(|engine| async move { engine.take_over(order).await }).await.map(TakeoverReport::of)
    }

    /// Gives the controller role back to the brokers, after which all controllers end. If you cancel it, the rollback goes on.
    ///
    /// # Errors
    /// This controller does not lead, the migration is finalized, or going back would do harm, for example to a broker in KRaft mode.
    /// The controller is then still in charge, so keep it running.
    pub async fn roll_back(&self, order: RollbackOrder) -> Result<RollbackReport, Failure> {
        let RollbackOrder { dry_run, election_max, despite_brokers } = order;
        let order = control_protocol::RollbackOrder { dry_run, election_max, despite_brokers };
        self.complete(|engine| async move { engine.roll_back(order).await }).await.map(RollbackReport::of)
    }

    /// Ends the migration, which can't be undone. This is for brokers that you have restarted without `next_step`. Their log
    /// directories must be marked, so that an old file can't start them, and the failure says how.
    ///
    /// If you cancel it, the finalization goes on. Call it again to learn the result.
    ///
    /// # Errors
    /// It is refused, with every reason, and ZooKeeper is still written to. Or it is not known whether it has happened.
    pub async fn finalize(&self, accepted: &AcceptedFindings) -> Result<FinalizeReport, Failure> {
        let accepted = accepted.0.clone();
        let report = self.complete(|engine| async move { engine.finalize(&accepted).await }).await?;
        Ok(FinalizeReport { end_offset: report.end_offset, already: report.already })
    }

    /// Hands the log over to Kafka's controllers, after which all of ours end. If you cancel it, the hand-over goes on.
    ///
    /// # Errors
    /// It is refused, and nothing has changed. Or it has begun and failed, and the cluster has no controller until you call it again.
    pub async fn hand_over(&self, release: KafkaRelease, options: HandOverOptions) -> Result<HandOverReport, Failure> {
        let options = control_protocol::HandOverOptions { dry_run: options.dry_run, accepted: options.accepted.0 };
        let report = self.complete(|engine| async move { engine.hand_over(release.0, options).await }).await?;
        Ok(HandOverReport { complete: report.complete, left_behind: report.left_behind, notes: report.notes })
    }

    /// Sends the log to a controller that waits at this `host:port`, and lets it vote. That replaces a controller whose directory is
    /// lost, after [`Self::remove_voter`]. If you cancel it, the change goes on.
    ///
    /// # Errors
    /// This controller does not lead, the other can't be reached or refuses, or it is not known whether it was added.
    pub async fn add_voter(&self, id: NodeId, address: &str) -> Result<(), Failure> {
        let address = address.to_owned();
        self.complete(|engine| async move { engine.add_voter(id, &address).await.map(drop) }).await
    }

    /// Takes a controller out of the quorum. If you cancel it, the change goes on.
    ///
    /// # Errors
    /// This controller does not lead, `id` is not a member or is the only voter, or it is not known whether it was removed.
    pub async fn remove_voter(&self, id: NodeId) -> Result<(), Failure> {
        self.complete(|engine| async move { engine.remove_voter(id).await.map(drop) }).await
    }

    /// Unregisters a broker that is gone for good, so that no stage waits for it. If you cancel it, the change goes on.
    ///
    /// # Errors
    /// This controller does not lead, or the broker runs or has replicas.
    pub async fn retire_broker(&self, id: NodeId) -> Result<(), Failure> {
        self.complete(|engine| async move { engine.retire_broker(id).await }).await
    }

    /// Returns once there is nothing left to control. Temporary problems, such as an unreachable ZooKeeper, are waited out. Cancelling
    /// it changes nothing.
    ///
    /// # Errors
    /// The controller can't go on without an operator: for example its disk is full, or another controller has been active in ZooKeeper.
    pub async fn wait_for_end(&self) -> Result<ControllerEnd, Failure> {
        Ok(match self.engine().wait_for_end().await.map_err(Failure::of)? {
            controller_engine::ControllerEnd::RolledBack => ControllerEnd::RolledBack,
            controller_engine::ControllerEnd::TrialOver => ControllerEnd::TrialOver,
            controller_engine::ControllerEnd::HandedOver => ControllerEnd::HandedOver,
            controller_engine::ControllerEnd::Stopped => ControllerEnd::Stopped,
        })
    }

    /// Lets another controller lead, ends every task, frees the directory and the ports, and returns the last status. It does not give
    /// the controller role back: the next start goes on where this one was. It can be called several times. If you cancel it, the stop
    /// goes on.
    ///
    /// # Errors
    /// The log had failed before, or the directory can't be left to Kafka after a hand-over. Nothing that was acknowledged is lost.
    pub async fn stop(&self) -> Result<StatusReport, Failure> {
        self.0.running.stop().await.map(StatusReport::of).map_err(Failure::of)
    }
}

impl fmt::Debug for Controller {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Controller").field("config", &self.0.config).finish_non_exhaustive()
    }
}
