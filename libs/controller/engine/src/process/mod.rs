//! The controller itself: what it consists of, its start and its stop. Each module here has the methods for one job, and no module
//! outside knows [`Controller`].

mod audition;
mod check;
mod collector;
mod end;
mod feed;
mod hand_over;
mod host;
mod metrics;
mod mirrors;
mod monitoring_server;
mod on_disk;
mod operations;
mod record;
mod requests;
mod restarts;
mod rollback;
mod run;
mod running;
mod status;
mod takeover;
mod tenancy;
#[cfg(test)]
mod tests;
mod wiring;

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use broker_service::serve::{BrokerServer, BrokerService};
use broker_service::write::{MetadataWriter, WriteLocks};
use control_protocol::explain_store_error;
use data_directory::data_dir::{DataDir, describe_holder};
use data_directory::hand_over::{HandOverRecord, SuccessorConfig};
use data_directory::rollback_seal::RollbackSeal;
use diagnostics::{Failure, FailureCode, OperatorAction, run_blocking};
use metadata_core::error::{Error, ErrorKind};
use metadata_core::image::MetadataImage;
use metadata_core::leadership::ZkWatermark;
use migration::gate::Gate;
use migration::{MigrationHandle, MigrationStatus};
use restart_control::roll::{LeadershipKeeper, LedgerKeeper, RestartTracker};
use restart_control::verdict::ClientObserver;
use store_kraft::{KraftLog, QuorumLog, SupervisedTask};
use store_zk::ZkStore;
use tokio::sync::watch;
use zk_session::ZkConnector;
use zk_session::config::ZkSettings;

pub use self::collector::ControllerCollector;
pub use self::end::ControllerEnd;
use self::end::{LifeStage, MigrationTask};
pub use self::on_disk::{StatusOnDisk, compare_on_disk, read_status_on_disk};
pub use self::rollback::roll_back_on_disk;
pub use self::run::RunOptions;
pub use self::running::RunningController;
use crate::changes::ChangeRules;
use crate::cluster_check::ClusterReader;
use crate::compare::estimate_znode_count;
use crate::end_conditions::EndConditions;
use crate::monitoring::ScraperTracker;
use crate::options::ControllerOptions;
use crate::quorum::explain_stopped_log;
use crate::report::chronicle::StateChronicle;
use crate::report::client_requests::ClientRequestCounter;
use crate::report::measured_store::MeasuredStore;
use crate::report::tool_requests::ToolRequests;
use crate::rollback::RollbackContext;
use crate::rollback::next_migration::find_ended_logs;
use crate::settings::SettingsCheck;
use crate::startup::launch::{check_launch, check_options};
use crate::takeover::TakeoverOutcome;
use crate::without_zookeeper::check_not_migrating;

/// Explains why a data directory could not be opened. `of_several` says whether the quorum has several controllers.
fn explain_open_failure(error: Error, path: &Path, of_several: bool) -> Failure {
    if let Some(holder) = describe_holder(path) {
        return holder;
    }

    if error.kind() == ErrorKind::Unavailable {
        let source = std::error::Error::source(&error).and_then(|source| source.downcast_ref::<std::io::Error>());
        let is_port_in_use = source.is_some_and(|source| source.kind() == std::io::ErrorKind::AddrInUse);
        let failure = explain_store_error(error).while_doing("the controller can't start");
        if is_port_in_use {
            return failure
                .classify(FailureCode::PortInUse)
                .next("free that port, or choose another one in zk2kraft.quorum.listener");
        }
        // It is the disk or the quorum's address, and neither gets better by itself.
        return failure.classify(FailureCode::Failed).next("fix the problem, then start it again");
    }

    let kind = error.kind();
    let failure = explain_store_error(error).while_doing(format!("can't open the data directory {}", path.display()));
    // A newer build has written it, and the error says what to do.
    if kind == ErrorKind::Unsupported {
        return failure;
    }
    if kind != ErrorKind::Corrupt {
        return failure.next("check that this is the right directory, and the right file for it");
    }

    let failure =
        failure.next_by(OperatorAction::DumpLog(path.to_owned()), "see what is intact (for a snapshot, name its file)");
    // For one of several controllers, the error itself says how to rebuild the directory. Don't suggest a copy then,
    // because an outdated copy must not rejoin the quorum.
    if of_several {
        return failure;
    }
    failure.next(
        "continue with the newest intact copy, or without one as docs/guides/going-back.md says for lost directories",
    )
}

/// The code for an address in the controller's file at which it can't listen.
fn choose_bind_code(error: &std::io::Error) -> FailureCode {
    if error.kind() == std::io::ErrorKind::AddrInUse { FailureCode::PortInUse } else { FailureCode::Failed }
}

/// Refuses a data directory that was rolled back or handed over. `of_several` says whether the quorum has several
/// controllers.
fn check_not_ended(path: &Path, of_several: bool) -> Result<(), Failure> {
    RollbackSeal::check(path, of_several)?;
    HandOverRecord::check(path)
}

/// Closes the log if the controller on it has not started.
async fn close_log_on_failure(
    log: &dyn QuorumLog,
    started: Result<Controller, Failure>,
) -> Result<Controller, Failure> {
    if started.is_err()
        && let Err(error) = log.shutdown().await
    {
        tracing::error!(%error, "the log did not close cleanly");
    }
    started
}

/// The components that observe the rolling restart of the brokers.
struct RollObservers {
    /// How each broker was before its restart.
    restarts: Arc<RestartTracker>,
    leadership: Arc<LeadershipKeeper>,
    clients: Arc<ClientObserver>,
}

/// A controller, which [`Self::run`] starts.
pub struct Controller {
    log: Arc<dyn QuorumLog>,
    store: Arc<ZkStore>,
    measured: Arc<MeasuredStore>,
    handle: MigrationHandle,
    chronicle: StateChronicle,
    tool_requests: ToolRequests,
    client_requests: Arc<ClientRequestCounter>,
    migration: MigrationTask,
    stage: watch::Sender<LifeStage>,
    /// Decides what may be written now.
    gate: Gate,
    /// Lets one writer in at a time. Closed while this controller itself rolls back or hands over, and afterwards.
    write_locks: WriteLocks,
    writer: MetadataWriter,
    rules: ChangeRules,
    gates: crate::StageGates,
    reader: ClusterReader,
    mirrors: mirrors::MirrorSet,
    /// The brokers' listeners at which clients find this controller as if it were a broker.
    relay_listeners: BTreeSet<String>,
    data_dir: DataDir,
    connector: Arc<dyn ZkConnector>,
    #[cfg(feature = "test-requests")]
    interceptor: Option<Arc<dyn crate::PortInterceptor>>,
    /// Everything that a rollback needs.
    rollback_context: RollbackContext,
    /// How the takeover of brokers without migration settings ended; `None` if this controller can't take any over.
    takeover: Option<Arc<watch::Sender<Option<TakeoverOutcome>>>>,
    /// `None` if this controller serves no brokers.
    observers: Option<RollObservers>,
    end_conditions: Arc<EndConditions>,
    /// Compares this controller's settings with the brokers'; `None` if it serves none.
    settings_check: Option<Arc<SettingsCheck>>,
    /// The direction of the roll, and the open permits to restart brokers.
    ledger: Arc<LedgerKeeper>,
    has_passed_audition: AtomicBool,
    /// The clients of `/metrics` that a hand-over waits for.
    scrapers: ScraperTracker,
    /// The Apache Kafka controller that would replace this one.
    successor: Option<SuccessorConfig>,
    settings: ZkSettings,
    _supervised_tasks: Vec<SupervisedTask>,
    /// Answers brokers, until the controller stops.
    serving: parking_lot::Mutex<Option<(BrokerServer, SupervisedTask)>>,
}

impl Controller {
    /// The core of [`Self::run`], for rehearsals and tests, which have no file and prepare the directory themselves: opens the log, and
    /// starts the migration. There is no control socket.
    ///
    /// # Errors
    /// - The directory is in use, damaged, unreadable, or sealed by a rollback.
    /// - The log holds passwords that could not be written to ZooKeeper.
    /// - The controller is to serve a cluster with ACLs, and `authorizer.class.name` is not set.
    /// - Only until the claim: there is a blocker that `check` would report, such as a port without a login beside
    ///   protected ones, an id that belongs to a broker, or live brokers that would not be served.
    pub async fn start(options: ControllerOptions, data_dir: DataDir) -> Result<Self, Failure> {
        Self::start_unless(std::future::pending(), options, data_dir).await
    }

    /// [`Self::start`], which fails once `interruption` resolves. The log is always opened to the end, because only an open log can be
    /// closed in a way that frees the directory at a known time.
    async fn start_unless(
        interruption: impl Future<Output = Failure>,
        options: ControllerOptions,
        data_dir: DataDir,
    ) -> Result<Self, Failure> {
        check_not_ended(&data_dir.path, options.peers.is_some())?;
        // Check the options first, because opening the log also opens the port for the other controllers.
        if data_dir.is_new {
            check_options(&options, data_dir.node_id)?;
        }
        let log = Self::open_log(&options, &data_dir).await?;
        let launching = async {
            tokio::select! {
                biased;
                failure = interruption => Err(failure),
                launched = Self::launch(Arc::clone(&log), options, data_dir) => launched,
            }
        };
        close_log_on_failure(log.as_ref(), launching.await).await
    }

    /// [`Self::start`] for the simulator. `log` must be open already, and announce [`ControllerOptions::announcement`]
    /// to the other controllers. Only small files are kept in `data_dir`, and [`ControllerOptions::peers`] is not used.
    ///
    /// # Errors
    /// As [`Self::start`].
    pub async fn start_on(
        log: Arc<dyn QuorumLog>,
        options: ControllerOptions,
        data_dir: DataDir,
    ) -> Result<Self, Failure> {
        check_not_ended(&data_dir.path, log.quorum().members.len() > 1)?;
        close_log_on_failure(log.as_ref(), Self::launch(Arc::clone(&log), options, data_dir).await).await
    }

    async fn launch(log: Arc<dyn QuorumLog>, options: ControllerOptions, data_dir: DataDir) -> Result<Self, Failure> {
        Self::prepare_launch(&options, &data_dir, &log.image()).await?;
        wiring::start_controller(log, options, data_dir).await
    }

    async fn prepare_launch(
        options: &ControllerOptions,
        data_dir: &DataDir,
        image: &MetadataImage,
    ) -> Result<(), Failure> {
        if !options.settings.names_zookeeper() {
            check_not_migrating(image.zk_migration_state())?;
        }
        check_launch(options, data_dir.node_id, image).await?;
        // The brokers' new files are derived from `kafka.properties`, and Kafka's controller will start with it.
        if let Some(successor) = &options.successor {
            successor.write(&data_dir.path)?;
        }
        Ok(())
    }

    /// [`Self::start`] for a rollback. It skips the checks of a launch, and accepts a directory that a rollback has
    /// sealed.
    async fn open(options: ControllerOptions, data_dir: DataDir) -> Result<Self, Failure> {
        let log = Self::open_log(&options, &data_dir).await?;
        close_log_on_failure(log.as_ref(), wiring::start_controller(Arc::clone(&log), options, data_dir).await).await
    }

    async fn open_log(options: &ControllerOptions, data_dir: &DataDir) -> Result<Arc<dyn QuorumLog>, Failure> {
        let mut log_options = options.log_options(data_dir);
        let path = data_dir.path.clone();
        if let Some(peers) = &mut log_options.peers {
            peers.ended_logs =
                run_blocking("the earlier logs could not be listed", move || Ok(find_ended_logs(&path))).await?;
        }

        let opened = KraftLog::open(log_options).await;
        let log = opened.map_err(|error| explain_open_failure(error, &data_dir.path, options.peers.is_some()))?;

        let recovery = log.recovery();
        for damage in [&recovery.torn_raft_log, &recovery.torn_kafka_log].into_iter().flatten() {
            tracing::info!("{damage}: it was cut off, and nothing that was acknowledged is lost");
        }
        if let Some(reason) = &recovery.cache {
            tracing::warn!("the cache in the data directory is rebuilt: {reason}");
        }
        Ok(Arc::new(log))
    }

    /// The cluster's present metadata.
    pub fn image(&self) -> MetadataImage {
        self.log.image()
    }

    /// The migration's status, to look at or to wait on.
    pub fn watch(&self) -> watch::Receiver<MigrationStatus> {
        self.handle.watch()
    }

    /// Stops the controller. It finishes or abandons the work in flight, makes another voter the leader, syncs and
    /// closes the log, and releases the directory.
    ///
    /// # Errors
    /// The log had stopped before, or could not be synced. Nothing that was acknowledged is lost.
    pub async fn stop(&self) -> Result<(), Failure> {
        let closed = self.close().await;
        self.stage.send_replace(LifeStage::Stopped);
        closed
    }

    /// [`Self::stop`] for a caller that has more to release before the controller counts as stopped.
    async fn close(&self) -> Result<(), Failure> {
        self.stage.send_modify(|stage| *stage = LifeStage::Stopping.max(*stage));
        self.suspend().await;
        self.log.transfer_leadership().await;
        self.log
            .shutdown()
            .await
            .map_err(|error| explain_stopped_log(error).while_doing("the log did not close cleanly"))
    }

    /// The service that answers brokers, if there is one.
    fn service(&self) -> Option<Arc<BrokerService>> {
        let serving = self.serving.lock();
        serving.as_ref().map(|(serving, _)| Arc::clone(&serving.service))
    }

    /// Stops serving brokers, and stops writing.
    async fn suspend(&self) {
        self.serving.lock().take();
        self.handle.stop();
        self.mirrors.stop().await;
        self.client_requests.save().await;
        if let Some(failure) = self.migration.wait().await {
            tracing::debug!(%failure, "the migration ended");
        }
    }

    /// The furthest position that ZooKeeper has acknowledged, as far as this controller knows. If ZooKeeper is found
    /// behind it, it counts as restored from a backup.
    pub fn zookeeper_watermark(&self) -> Option<ZkWatermark> {
        *self.log.zookeeper_watermark().borrow()
    }

    /// Znodes read from ZooKeeper so far, for whatever reason.
    pub fn znodes_read(&self) -> u64 {
        self.store.read_totals().znodes
    }

    /// An estimate of how many znodes correspond to the metadata in the log.
    pub fn znodes_expected(&self) -> u64 {
        estimate_znode_count(&self.log.image())
    }
}
