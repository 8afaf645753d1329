//! [`Controller::run`]: a controller from its file, with its control socket and its metrics.

use std::fmt;
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use broker_service::hooks::WriteHooks;
use checks::{CheckOccasion, ClusterFacts, FactSource, MigrationProcedure, check, check_part, refuse};
use control_protocol::{ControlRequest, StatusReport, ask};
use data_directory::data_dir::{DataDir, in_use_failure};
use data_directory::on_disk::LogOnDisk;
use diagnostics::{AcceptedFindings, Failure, FailureCode, counted, run_blocking};
use futures::FutureExt as _;
use futures::future::BoxFuture;
use kafka_config::controller_config::{ControllerConfig, keys};
use metadata_core::metadata_version::MetadataVersion;
use metadata_core::record::ZkMigrationState;
use tokio::time::timeout;
use zk_session::ZkConnector;

use super::host::host;
use super::monitoring_server::MonitoringServer;
use super::{Controller, RunningController, check_not_ended, choose_bind_code};
use crate::configure::{describe_controller, explain_unusable_file};
use crate::control::ControlServer;
use crate::interceptor::PortInterceptor;
use crate::options::ControllerOptions;
use crate::rollback::next_migration::set_aside;
use crate::stage_gates::StageGates;
use crate::startup::inspection::inspect_cluster_if_reachable;
use crate::without_zookeeper::check_new_cluster_id;

/// How long a controller that can run without ZooKeeper waits for it at startup. Kept short, because the other
/// controllers may need this one.
const ZOOKEEPER_STARTUP_TIMEOUT: Duration = Duration::from_secs(5);

/// The states of a log in which a controller starts without ZooKeeper.
const STATES_AFTER_COPY: [ZkMigrationState; 2] = [ZkMigrationState::Migration, ZkMigrationState::PostMigration];

/// A controller's file, and what an operator can allow beyond it. By default nothing is allowed.
#[non_exhaustive]
pub struct RunOptions {
    /// The file's content.
    pub config: ControllerConfig,
    /// The cluster's id. It is needed only to format an empty directory if the file has no `zookeeper.connect`, and must then be one
    /// that `kafka-storage.sh random-uuid` could print. Otherwise it must be the id that ZooKeeper or the directory has.
    pub cluster_id: Option<String>,
    /// Take over although no controller will serve the brokers, so that their partitions get no new leaders. Meant for a copy of
    /// ZooKeeper, never for a cluster in use, and refused if the file has `listeners`.
    pub unserved_brokers: bool,
    /// Go on although ZooKeeper has had another controller since this log was last written to it (state ZK_GOVERNED).
    pub overrule_zk_governed: bool,
    /// When overruling, go on even if a partition may have had two leaders, of which one then loses messages.
    pub accepts_loss: bool,
    /// What stands between the controller and its ports, for tests.
    pub interceptor: Option<Arc<dyn PortInterceptor>>,
    /// Opens the sessions with ZooKeeper in place of the client that the file describes, for tests.
    pub connector: Option<Arc<dyn ZkConnector>>,
    /// The program's placement and policies.
    pub hooks: WriteHooks,
    /// The program's conditions for each stage.
    pub gates: StageGates,
    /// What is accepted in addition to the file's `zk2kraft.accept`: see [`Controller::accepted`].
    pub accepted: AcceptedFindings,
    /// Whether a controller without relays checks the cluster and saves a backup before it takes over by itself. It does
    /// by default. Turn it off only if the stages of the migration do both, with acceptances that the controller lacks.
    pub checks_automatic_takeover: bool,
    /// The name of the file in failures.
    pub file: Option<PathBuf>,
    notes: NoteReceiver,
    shutdown: Option<BoxFuture<'static, ()>>,
}

/// Leaves out the file's settings, because they contain passwords.
impl fmt::Debug for RunOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RunOptions")
            .field("file", &self.file)
            .field("node_id", &self.config.node_id)
            .field("data_dir", &self.config.data_dir)
            .field("cluster_id", &self.cluster_id)
            .field("unserved_brokers", &self.unserved_brokers)
            .field("overrule_zk_governed", &self.overrule_zk_governed)
            .field("accepts_loss", &self.accepts_loss)
            .finish_non_exhaustive()
    }
}

type NoteReceiver = Box<dyn Fn(&str) + Send + Sync>;

impl From<ControllerConfig> for RunOptions {
    fn from(config: ControllerConfig) -> Self {
        Self {
            config,
            cluster_id: None,
            unserved_brokers: false,
            overrule_zk_governed: false,
            accepts_loss: false,
            interceptor: None,
            connector: None,
            hooks: WriteHooks::default(),
            gates: StageGates::default(),
            accepted: AcceptedFindings::default(),
            checks_automatic_takeover: true,
            file: None,
            notes: Box::new(|note| tracing::info!("{note}")),
            shutdown: None,
        }
    }
}

impl RunOptions {
    /// Passes the notes of the start, such as the cluster that was found, to `receiver`. By default they are logged with `tracing`.
    #[must_use]
    pub fn with_notes(self, receiver: impl Fn(&str) + Send + Sync + 'static) -> Self {
        Self { notes: Box::new(receiver), ..self }
    }

    /// Stops the controller when `shutdown` resolves, as [`RunningController::stop`] does. If it is still starting then,
    /// [`Controller::run`] fails with `CONTROLLER_STOPPED`. The future runs on the controller's threads, and replaces an earlier one.
    #[must_use]
    pub fn with_shutdown(self, shutdown: impl Future<Output = ()> + Send + 'static) -> Self {
        Self { shutdown: Some(Box::pin(shutdown)), ..self }
    }
}

impl Controller {
    /// Starts the controller that a [`ControllerConfig`] or [`RunOptions`] describe, on threads of its own. Must be called within a
    /// tokio runtime.
    ///
    /// It checks the file against the cluster before it writes anything, and formats the data directory or goes on with the log in
    /// it. Once everything is copied it also starts while ZooKeeper is down. If the file has relays, the cluster is left alone until
    /// [`Self::take_over`], and the log of a migration that was rolled back is set aside. Without relays it takes over as soon as
    /// all brokers run in migration mode.
    ///
    /// If the file has no `zookeeper.connect`, it goes on with a log that needs no ZooKeeper, or begins the log of the cluster
    /// [`RunOptions::cluster_id`].
    ///
    /// If a controller of this program is still stopping in the same directory, it waits for that. Dropping the future stops what it
    /// has started, and may leave the directory formatted. When it returns an error, the directory and the ports are free.
    ///
    /// # Errors
    /// The file can't be used, or does not fit the cluster: the failure lists every reason. ZooKeeper or a port is not available. The
    /// data directory is in use, damaged, handed over, or belongs to another cluster.
    pub async fn run(config: impl Into<RunOptions>) -> Result<RunningController, Failure> {
        let mut options = config.into();
        let shutdown = options.shutdown.take();
        host(options, shutdown).await
    }
}

/// A controller that has started, and its servers.
pub(super) struct StartedController {
    pub(super) controller: Arc<Controller>,
    pub(super) control: ControlServer,
    pub(super) monitoring: Option<MonitoringServer>,
    pub(super) topics_at_start: u64,
}

/// Starts a controller on the current runtime, unless `stop` resolves first. If it fails, the log is closed.
pub(super) async fn start(run: RunOptions, stop: impl Future<Output = ()>) -> Result<StartedController, Failure> {
    let RunOptions {
        config,
        cluster_id,
        unserved_brokers,
        overrule_zk_governed,
        accepts_loss,
        interceptor,
        connector,
        hooks,
        gates,
        accepted,
        checks_automatic_takeover,
        file,
        notes,
        shutdown: _,
    } = run;
    let unusable = |error| explain_unusable_file(file.as_deref(), error);
    let options = ControllerOptions::from_config(&config).map_err(unusable)?;
    let options = ControllerOptions {
        unserved_brokers,
        overrule_zk_governed,
        accepts_loss,
        interceptor,
        connector: connector.unwrap_or(options.connector),
        hooks,
        gates,
        accepted: options.accepted.iter().chain(accepted.iter()).cloned().collect(),
        checks_automatic_takeover,
        ..options
    };
    let controllers = describe_controller(&config).map_err(unusable)?;
    let facts = check_file(&config, &options, ClusterFacts { controllers, ..ClusterFacts::default() }, &notes).await?;

    let interrupted =
        |()| Failure::failed("interrupted").classify(FailureCode::ControllerStopped).next("start it again");
    let mut interruption = pin!(stop.map(interrupted));
    let cluster = tokio::select! {
        biased;
        failure = &mut interruption => return Err(failure),
        cluster = identify_cluster(&config, &options, cluster_id.as_deref(), facts, &notes) => cluster?,
    };
    let data_dir = prepare_data_dir(&config, &options, &cluster, &notes).await?;

    let controller = Arc::new(Controller::start_unless(interruption, options, data_dir).await?);
    let status = controller.read_status().await;
    if let Some(note) = version_note(config.quorum.metadata_version, status.metadata_version.as_deref()) {
        notes(&note);
    }

    match start_servers(&config, &controller, &notes).await {
        Ok((control, monitoring)) => {
            let topics_at_start = cluster.topics.unwrap_or(status.topics);
            Ok(StartedController { controller, control, monitoring, topics_at_start })
        }
        Err(failure) => {
            if let Err(stop_failure) = controller.stop().await {
                tracing::warn!("{stop_failure}");
            }
            Err(failure)
        }
    }
}

/// Applies the checks that need only the file, before the wait for ZooKeeper. Returns the facts for the other checks.
async fn check_file(
    config: &ControllerConfig,
    options: &ControllerOptions,
    mut facts: ClusterFacts,
    notes: &NoteReceiver,
) -> Result<ClusterFacts, Failure> {
    let serves_brokers = config.listener.is_some();
    if options.unserved_brokers {
        if serves_brokers {
            return Err(Failure::usage("only a controller that serves no brokers can leave them unserved")
                .next(format!("leave that option out, or remove {} from the file", keys::LISTENERS)));
        }
        facts.controllers.procedure = MigrationProcedure::Unserved { is_accepted: true };
    }

    for note in &options.settings.notes {
        notes(&format!("note: {note}"));
    }
    if serves_brokers {
        for note in &options.serving.notes {
            notes(&format!("note: {note}"));
        }
    }

    let forbids_migration = options.settings.names_zookeeper() && options.settings.migration_enable == Some(false);
    if forbids_migration && !has_migrated(&config.data_dir).await {
        return Err(Failure::blocked("the configuration forbids the migration")
            .classify(FailureCode::ConfigInvalid)
            .why("zookeeper.metadata.migration.enable is false, and nothing was copied into this directory's log")
            .next("set it to true on every controller and broker, or leave it out of this file"));
    }
    refuse(
        &check_part(CheckOccasion::Launch, &[FactSource::ControllerFile], &facts),
        "the controller was not started",
    )?;
    Ok(facts)
}

/// Formats the data directory, or makes sure that this controller may go on in it.
async fn prepare_data_dir(
    config: &ControllerConfig,
    options: &ControllerOptions,
    cluster: &ClusterIdentity,
    notes: &NoteReceiver,
) -> Result<DataDir, Failure> {
    let path = &config.data_dir;
    // The directory's lock also keeps a second controller out, but the lock file may have been removed by mistake.
    if let Ok(Some(running)) = ask::<StatusReport>(path, &ControlRequest::Status, |_| {}).await {
        let holder = match running.process {
            Some(id) => format!("process {id}"),
            None => "another process".to_owned(),
        };
        return Err(in_use_failure(path, &holder)
            .why("a controller answers at its control socket")
            .next("use that one, or stop it first"));
    }

    if !config.quorum.relays.is_empty() && options.settings.names_zookeeper() {
        let path = path.clone();
        let old_log = run_blocking("the data directory could not be inspected", move || set_aside(&path)).await?;
        if let Some(old_log) = old_log {
            notes(&format!("starting again; the log of the last try is in {}", old_log.display()));
        }
    }
    check_not_ended(path, options.peers.is_some())?;

    let ClusterIdentity { cluster_id, place, topics } = cluster;
    let data_dir =
        DataDir::prepare_async(path.clone(), config.node_id, cluster_id.clone(), options.metadata_version).await?;
    let found = match topics {
        Some(topics) => format!("at {place}, {}", counted(*topics, "topic")),
        None => format!("with {place}"),
    };
    notes(&format!(
        "cluster {cluster_id} {found}; {} {}",
        if data_dir.is_new { "formatted" } else { "continuing in" },
        data_dir.path.display()
    ));
    Ok(data_dir)
}

async fn start_servers(
    config: &ControllerConfig,
    controller: &Arc<Controller>,
    notes: &NoteReceiver,
) -> Result<(ControlServer, Option<MonitoringServer>), Failure> {
    let control = ControlServer::start(&config.data_dir, Arc::<Controller>::clone(controller))?;
    let Some(address) = &config.metrics_listener else { return Ok((control, None)) };
    let monitoring = MonitoringServer::start(address, Arc::clone(controller)).await.map_err(|error| {
        Failure::failed(format!("can't listen for monitoring at {address}"))
            .classify(choose_bind_code(&error))
            .because_of(error)
            .next(format!("choose another address in {}", keys::METRICS_LISTENER))
    })?;
    notes(&format!("metrics at http://{}/metrics", monitoring.address));
    Ok((control, Some(monitoring)))
}

/// A note for an operator who named another metadata version than the log has.
fn version_note(given: Option<MetadataVersion>, in_log: Option<&str>) -> Option<String> {
    let given = given?.to_string();
    let in_log = in_log?;
    if given == in_log {
        return None;
    }
    Some(format!(
        "note: the log keeps its metadata version {in_log}; {}={given} applies only to new logs",
        keys::METADATA_VERSION
    ))
}

/// The cluster as found at startup, in ZooKeeper or in the log.
struct ClusterIdentity {
    cluster_id: String,
    /// ZooKeeper's address for the operator's note, or a few words that say why ZooKeeper is not used.
    place: String,
    /// `None` if they were not counted.
    topics: Option<u64>,
}

/// Finds out which cluster the controller belongs to, and checks that it is `expected_id`. Nothing is written.
async fn identify_cluster(
    config: &ControllerConfig,
    options: &ControllerOptions,
    expected_id: Option<&str>,
    facts: ClusterFacts,
    notes: &NoteReceiver,
) -> Result<ClusterIdentity, Failure> {
    let cluster = if options.settings.names_zookeeper() {
        match inspect_zookeeper(config, options, facts, notes).await {
            Ok(cluster) => cluster,
            // A finalized migration needs no ZooKeeper.
            Err(failure) => {
                start_without_zookeeper(&config.data_dir, &[ZkMigrationState::PostMigration], failure, notes).await?
            }
        }
    } else {
        let cluster_id = match DataDir::read(&config.data_dir)? {
            Some(found) => found.cluster_id,
            None => {
                let flag = config.quorum.properties.get("zookeeper.metadata.migration.enable");
                let wants_migration = flag.is_some_and(|flag| flag.trim().eq_ignore_ascii_case("true"));
                check_new_cluster_id(expected_id, wants_migration, &config.data_dir)?
            }
        };
        ClusterIdentity { cluster_id, place: "no ZooKeeper".to_owned(), topics: None }
    };

    match expected_id {
        Some(expected) if expected != cluster.cluster_id => {
            Err(Failure::usage(format!("this is not cluster {expected:?}"))
                .classify(FailureCode::ConfigInvalid)
                .why(format!("its ZooKeeper or its data directory belongs to cluster {}", cluster.cluster_id))
                .next("correct the id or the controller's file; a new cluster needs a new data directory"))
        }
        _ => Ok(cluster),
    }
}

/// Inspects ZooKeeper before anything is written anywhere.
async fn inspect_zookeeper(
    config: &ControllerConfig,
    options: &ControllerOptions,
    mut facts: ClusterFacts,
    notes: &NoteReceiver,
) -> Result<ClusterIdentity, Failure> {
    let data_dir = &config.data_dir;
    let mut inspection = pin!(inspect_cluster_if_reachable(options.connector.as_ref()));
    let inspected = match timeout(ZOOKEEPER_STARTUP_TIMEOUT, &mut inspection).await {
        Ok(inspected) => inspected?,
        Err(_) => {
            let place = options.connector.describe();
            let seconds = ZOOKEEPER_STARTUP_TIMEOUT.as_secs();
            let timed_out = Failure::failed(format!("no ZooKeeper session with {place} within {seconds} s"));
            match start_without_zookeeper(data_dir, &STATES_AFTER_COPY, timed_out, notes).await {
                Ok(identity) => return Ok(identity),
                Err(_) => inspection.await?,
            }
        }
    };

    let summary = match inspected {
        Ok(summary) => summary,
        // Even without ZooKeeper, the quorum may need this controller for a majority, and brokers in KRaft mode need
        // the quorum.
        Err(error) => return start_without_zookeeper(data_dir, &STATES_AFTER_COPY, error.into(), notes).await,
    };

    facts.zookeeper.alive = summary.alive;
    facts.zookeeper.ownerless = summary.ownerless;
    facts.gathered.extend([FactSource::ControllerFile, FactSource::Registrations]);
    let findings = check(CheckOccasion::Launch, &facts);
    refuse(&findings, &format!("the migration of cluster {} can't start", summary.cluster_id))
        .map_err(|failure| failure.field("cluster_id", &summary.cluster_id))?;
    Ok(ClusterIdentity { cluster_id: summary.cluster_id, place: summary.connect_string, topics: Some(summary.topics) })
}

/// Whether the log of a directory has reached dual-write. From then on zookeeper.metadata.migration.enable may be
/// false.
async fn has_migrated(data_dir: &Path) -> bool {
    let path = data_dir.to_owned();
    let state = tokio::task::spawn_blocking(move || {
        DataDir::read(&path).ok()??;
        Some(LogOnDisk::read(&path, None).ok()?.image.zk_migration_state())
    });
    matches!(state.await, Ok(Some(ZkMigrationState::Migration | ZkMigrationState::PostMigration)))
}

/// Continues without ZooKeeper if the log is in one of these states; otherwise returns `failure`.
async fn start_without_zookeeper(
    data_dir: &Path,
    states: &[ZkMigrationState],
    failure: Failure,
    notes: &NoteReceiver,
) -> Result<ClusterIdentity, Failure> {
    let path = data_dir.to_owned();
    let read = tokio::task::spawn_blocking(move || {
        let found = DataDir::read(&path).ok()??;
        let log = LogOnDisk::read(&path, None).ok()?;
        Some((log.image.zk_migration_state(), found.cluster_id, log.image.topics().len() as u64))
    });
    let (state, cluster_id, topics) = match read.await {
        Ok(Some(found)) => found,
        Ok(None) | Err(_) => return Err(failure),
    };
    if !states.contains(&state) {
        return Err(failure);
    }

    let (why, place) = match state {
        ZkMigrationState::PostMigration => {
            ("the migration is finalized, so ZooKeeper is no longer needed", "no ZooKeeper")
        }
        _ => ("everything is copied, so this controller starts, and waits for ZooKeeper", "an unreachable ZooKeeper"),
    };
    notes(&format!("{why}; the error was: {failure}"));
    Ok(ClusterIdentity { cluster_id, place: place.to_owned(), topics: Some(topics) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_version_that_is_not_used_is_told() {
        let given = Some(MetadataVersion::V3_6_IV1);
        for (given, in_log, told) in [
            (None, None, false),
            (None, Some("3.9-IV0"), false),
            (given, None, false),
            (given, Some("3.6-IV1"), false),
            (given, Some("3.9-IV0"), true),
        ] {
            let note = version_note(given, in_log);
            assert_eq!(note.is_some(), told, "{given:?} {in_log:?}");
            assert!(note.is_none_or(|note| note.contains("3.9-IV0") && note.contains("3.6-IV1")));
        }
    }
}
