//! `zk2kraft controller run`: runs a controller in the foreground.

use std::path::{Path, PathBuf};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use checks::{CheckStage, ClusterFacts, FactSource, MigrationProcedure, check, check_part};
use clap::ValueEnum;
use control_protocol::{ControlRequest, StatusReport, ask};
use controller::control::ControlServer;
use controller::{
    Controller, ControllerOptions, MonitoringServer, PortInterceptor, describe_controller,
    inspect_cluster_if_reachable, peak_resident_bytes, set_aside,
};
use data_directory::data_dir::DataDir;
use data_directory::hand_over::{HandOverRecord, KAFKA_PROPERTIES};
use data_directory::on_disk::LogOnDisk;
use data_directory::rollback_seal::RollbackSeal;
use diagnostics::{Failure, refuse, run_blocking};
use kafka_config::controller_config::{ControllerConfig, keys};
use metadata_core::metadata_version::MetadataVersion;
use metadata_core::record::ZkMigrationState;
use serde_json::Value;
use terminal::wording::{counted, describe_completeness, name_state};
use terminal::{InterruptSignal, Shell, VerbOutcome, VerbResult};
use tokio::time::timeout;

use crate::cli::{raise_open_files_limit, unusable_file};
use crate::follow::{FollowEnd, FollowGoal, follow, manifest};

/// How long a controller that can run without ZooKeeper waits for it at startup. Kept short, because the other
/// controllers may need this one.
const ZOOKEEPER_STARTUP_TIMEOUT: Duration = Duration::from_secs(5);

/// The states of a log in which a controller starts without ZooKeeper.
const WITHOUT_ZOOKEEPER: [ZkMigrationState; 2] = [ZkMigrationState::Migration, ZkMigrationState::PostMigration];

/// The field in a controller's last object that shows that it has handed over.
const HANDED_OVER: &str = "handed_over";

/// The field in a controller's last object that shows that the migration was rolled back.
const ROLLED_BACK: &str = "rolled_back";

const ASKED_FOR_ROLLBACK: &str =
    "`rollback` was requested, or the brokers did not work with the controllers after the takeover";

/// How an interrupted migration continues.
const GO_ON: &str = "to continue, run the same command again";

/// What to do after a rollback.
fn after_rollback(config: &ControllerConfig) -> String {
    let next = match config.quorum.relays.is_empty() {
        false => "run the same command again",
        true => "set log.dirs to a new directory",
    };
    format!("the brokers have their own controller again; to try again, {next}")
}

#[derive(clap::Args)]
pub struct ControllerArgs {
    /// The controller's file, with Kafka's keys such as node.id and log.dirs, and ours: see docs/reference/cli/controller.md
    #[arg(value_name = "FILE")]
    file: PathBuf,

    /// Take over even if no controller will serve the brokers that are alive or have replicas
    ///
    /// Their partitions get no new leaders then. Meant for rehearsals on a copy of the ZooKeeper, never for a cluster
    /// in use.
    #[arg(long)]
    unserved_brokers: bool,

    /// Take over ZooKeeper even if it had another controller since this log was last written to it (state ZK_GOVERNED)
    ///
    /// The log first takes over the leaders, ISRs and new topics of that controller, and no broker is served until
    /// then. Topics that it deleted come back; if the brokers have migration settings, its changes of settings are lost. Give it to all
    /// controllers, and remove it afterwards: each process uses it once, if it leads within an hour of its start.
    #[arg(long)]
    overrule_zk_governed: bool,

    /// With --overrule-zk-governed: go on even if a partition may have had two leaders, of which one then loses messages
    #[arg(long, requires = "overrule_zk_governed")]
    despite_loss: bool,

    /// Exit with code 0 once this state is reached: dual-write, when ZooKeeper has everything
    #[arg(long, value_name = "STATE")]
    until: Option<UntilState>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum UntilState {
    /// State DUAL_WRITE, and ZooKeeper lacks nothing
    DualWrite,
}

/// A note for an operator who named another metadata version than the log has.
fn version_note(given: Option<MetadataVersion>, in_log: Option<&str>) -> Option<String> {
    let (given, in_log) = (given?.to_string(), in_log?);
    let differs = given != in_log;
    differs.then(|| {
        format!(
            "note: the log keeps its metadata version {in_log}; {}={given} applies only to new logs",
            keys::METADATA_VERSION
        )
    })
}

pub(crate) async fn run(
    args: ControllerArgs,
    interceptor: Option<Arc<dyn PortInterceptor>>,
    shell: &Shell,
) -> VerbResult {
    let interrupt = InterruptSignal::listen()?;
    loop {
        let (config, followed, last) = run_one_attempt(&args, interceptor.clone(), &interrupt, shell).await?;
        if followed != FollowEnd::RolledBack || !last.on_trial || args.until.is_some() {
            return build_final_outcome(&args, &config, followed, &last);
        }
        shell.print_line("the trial is over, and the brokers have their own controller again; waiting with a new log");
    }
}

/// Runs a controller until its log has ended, or it is stopped. Returns its file as it was read, why it has ended, and its last status.
async fn run_one_attempt(
    args: &ControllerArgs,
    interceptor: Option<Arc<dyn PortInterceptor>>,
    interrupt: &InterruptSignal,
    shell: &Shell,
) -> Result<(ControllerConfig, FollowEnd, StatusReport), Failure> {
    let unusable = |error| unusable_file(&args.file, &error);
    let read = ControllerConfig::read(&args.file).map_err(unusable)?;
    let config = &read;
    let mut options = ControllerOptions::from_config(config).map_err(unusable)?;
    options.unserved_brokers = args.unserved_brokers;
    options.overrule_zk_governed = args.overrule_zk_governed;
    options.accepts_loss = args.despite_loss;
    options.interceptor = interceptor;
    if args.unserved_brokers && config.listener.is_some() {
        return Err(Failure::usage("--unserved-brokers is for a controller that serves no brokers")
            .next(format!("leave it out, or remove {} from the file", keys::LISTENERS)));
    }
    let serving_notes = options.serving.notes.iter().filter(|_| config.listener.is_some());
    options.settings.notes.iter().chain(serving_notes).for_each(|note| shell.note(format_args!("note: {note}")));
    if options.settings.migration_enable == Some(false) && !has_migrated(&config.data_dir).await {
        return Err(Failure::blocked("the configuration forbids the migration")
            .why("zookeeper.metadata.migration.enable is false, and nothing was copied into this directory's log")
            .next("set it to true on every controller and broker, or leave it out of this file"));
    }
    let mut facts =
        ClusterFacts { controllers: describe_controller(config).map_err(unusable)?, ..ClusterFacts::default() };
    if args.unserved_brokers {
        facts.controllers.procedure = MigrationProcedure::Unserved { is_accepted: true };
    }
    // The file alone is judged before ZooKeeper is waited for.
    refuse(&check_part(CheckStage::Launch, &[FactSource::ControllerFile], &facts), "the controller was not started")?;
    let looked = interrupt.run_unless_requested(inspect_zookeeper(config, &options, facts, shell)).await;
    let ClusterIdentity { cluster_id, place, topics } = match looked {
        Ok(identity) => identity,
        // A finalized migration needs no ZooKeeper.
        Err(failure) => {
            start_without_zookeeper(&config.data_dir, &[ZkMigrationState::PostMigration], failure, shell).await?
        }
    };
    // The lock prevents this, too, unless its file was taken for a stale one and removed.
    if let Ok(Some(running)) = ask::<StatusReport>(&config.data_dir, &ControlRequest::Status, |_| {}).await {
        let holder = running.process.map_or_else(|| "another process".to_owned(), |id| format!("process {id}"));
        return Err(Failure::blocked(format!(
            "the data directory {} is in use by {holder}",
            config.data_dir.display()
        ))
        .why("a controller answers at its control socket")
        .next("use that one, or stop it first"));
    }
    if !config.quorum.relays.is_empty() {
        let path = config.data_dir.clone();
        if let Some(apart) = run_blocking("the data directory was not looked at", move || set_aside(&path)).await? {
            shell.note(format_args!("starting again; the log of the last try is in {}", apart.display()));
        }
    }
    RollbackSeal::check(&config.data_dir, options.peers.is_some())?;
    HandOverRecord::check(&config.data_dir)?;
    let data_dir =
        DataDir::prepare_async(config.data_dir.clone(), config.node_id, cluster_id.clone(), options.metadata_version)
            .await?;
    shell.note(format_args!(
        "cluster {cluster_id} at {place}, {}; {} {}",
        counted(topics, "topic"),
        if data_dir.is_new { "formatted" } else { "continuing in" },
        data_dir.path.display()
    ));
    raise_open_files_limit();
    let controller = Arc::new(Controller::start(options, data_dir).await?);
    if let Some(note) =
        version_note(config.quorum.metadata_version, controller.read_status().await.metadata_version.as_deref())
    {
        shell.note(note);
    }
    let started = async {
        let server = ControlServer::start(&config.data_dir, Arc::<Controller>::clone(&controller))?;
        Ok::<_, Failure>((server, start_monitoring_server(config, &controller, shell).await?))
    };
    let result = match started.await {
        Ok((server, _monitoring)) => {
            let result = run_until_stopped(args, config, &controller, topics, interrupt, shell).await;
            // A client that requested a rollback still waits for the answer.
            server.finish().await;
            result
        }
        Err(failure) => Err(failure),
    };
    let last = controller.read_status().await;
    let stopped = controller.stop().await;
    let followed = result.map_err(|failure| with_status(failure, &last))?;
    stopped?;
    Ok((read, followed, last))
}

/// The cluster as found at startup, in ZooKeeper or in the log.
struct ClusterIdentity {
    cluster_id: String,
    place: String,
    topics: u64,
}

/// Looks at ZooKeeper before anything is written anywhere.
async fn inspect_zookeeper(
    config: &ControllerConfig,
    options: &ControllerOptions,
    mut facts: ClusterFacts,
    shell: &Shell,
) -> Result<ClusterIdentity, Failure> {
    let data_dir = &config.data_dir;
    let mut look = pin!(inspect_cluster_if_reachable(options.connector.as_ref()));
    let looked = match timeout(ZOOKEEPER_STARTUP_TIMEOUT, &mut look).await {
        Ok(looked) => looked?,
        Err(_) => {
            let (place, seconds) = (options.connector.describe(), ZOOKEEPER_STARTUP_TIMEOUT.as_secs());
            let late = Failure::failed(format!("no ZooKeeper session with {place} within {seconds} s"));
            match start_without_zookeeper(data_dir, &WITHOUT_ZOOKEEPER, late, shell).await {
                Ok(identity) => return Ok(identity),
                Err(_) => look.await?,
            }
        }
    };
    let seen = match looked {
        Ok(seen) => seen,
        // Even without ZooKeeper, the quorum may need this controller for a majority, and brokers in KRaft mode need
        // the quorum.
        Err(error) => return start_without_zookeeper(data_dir, &WITHOUT_ZOOKEEPER, error.into(), shell).await,
    };
    (facts.zookeeper.alive, facts.zookeeper.ownerless) = (seen.alive, seen.ownerless);
    facts.gathered.extend([FactSource::ControllerFile, FactSource::Registrations]);
    refuse(&check(CheckStage::Launch, &facts), &format!("the migration of cluster {} can't start", seen.cluster_id))
        .map_err(|failure| failure.field("cluster_id", &seen.cluster_id))?;
    Ok(ClusterIdentity { cluster_id: seen.cluster_id, place: seen.connect_string, topics: seen.topics })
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
    shell: &Shell,
) -> Result<ClusterIdentity, Failure> {
    let path = data_dir.to_owned();
    let read = tokio::task::spawn_blocking(move || {
        let found = DataDir::read(&path).ok()??;
        let log = LogOnDisk::read(&path, None).ok()?;
        Some((log.image.zk_migration_state(), found.cluster_id, log.image.topics().len() as u64))
    });
    let (state, cluster_id, topics) = match read.await {
        Ok(Some(found)) if states.contains(&found.0) => found,
        _ => return Err(failure),
    };
    let (why, place) = match state {
        ZkMigrationState::PostMigration => {
            ("the migration is finalized, so ZooKeeper is no longer needed", "no ZooKeeper")
        }
        _ => ("everything is copied, so this controller starts, and waits for ZooKeeper", "an unreachable ZooKeeper"),
    };
    shell.note(format_args!("{why}; the error was: {failure}"));
    Ok(ClusterIdentity { cluster_id, place: place.to_owned(), topics })
}

async fn start_monitoring_server(
    config: &ControllerConfig,
    controller: &Arc<Controller>,
    shell: &Shell,
) -> Result<Option<MonitoringServer>, Failure> {
    let Some(address) = &config.metrics_listener else { return Ok(None) };
    let server = MonitoringServer::start(address, Arc::clone(controller)).await.map_err(|error| {
        Failure::failed(format!("can't listen for monitoring at {address}"))
            .because(&error)
            .next(format!("choose another address in {}", keys::METRICS_LISTENER))
    })?;
    shell.note(format_args!("metrics at http://{}/metrics", server.address));
    Ok(Some(server))
}

/// Follows the migration to the requested state, or until it is interrupted.
async fn run_until_stopped(
    args: &ControllerArgs,
    config: &ControllerConfig,
    controller: &Controller,
    topics: u64,
    interrupt: &InterruptSignal,
    shell: &Shell,
) -> Result<FollowEnd, Failure> {
    let first = follow(controller, FollowGoal::DualWrite, topics, interrupt, shell).await?;
    if first == FollowEnd::Reached {
        for line in manifest(&controller.read_status().await) {
            shell.print_line(line);
        }
    }
    let over = matches!(first, FollowEnd::Interrupted | FollowEnd::RolledBack | FollowEnd::HandedOver);
    if over || args.until.is_some() {
        return Ok(first);
    }
    if first == FollowEnd::Finalized {
        shell.print_line("finalized: this is an ordinary KRaft controller now; Ctrl-C stops it");
        return follow(controller, FollowGoal::Stopped, topics, interrupt, shell).await;
    }
    shell.print_line(format_args!(
        "dual-writing; `zk2kraft controller status --data-dir {}` shows the state, Ctrl-C stops it",
        config.data_dir.display()
    ));
    follow(controller, FollowGoal::Stopped, topics, interrupt, shell).await
}

fn build_final_outcome(
    args: &ControllerArgs,
    config: &ControllerConfig,
    followed: FollowEnd,
    last: &StatusReport,
) -> VerbResult {
    if followed == FollowEnd::RolledBack {
        return rolled_back(args, config, last);
    }
    if followed == FollowEnd::HandedOver {
        return handed_over(config, last);
    }
    if followed == FollowEnd::Interrupted && args.until.is_some() {
        let failure = Failure::failed("stopped before DUAL_WRITE was reached").why("it was interrupted");
        return Err(with_status(failure.next(GO_ON), last));
    }
    if followed == FollowEnd::Finalized {
        let failure = Failure::blocked("DUAL_WRITE can no longer be reached")
            .why("the migration is finalized: ZooKeeper is no longer written to, whatever the configuration says")
            .next("leave out --until to run it as an ordinary KRaft controller");
        return Err(with_status(failure, last));
    }
    let outcome = VerbOutcome::done()
        .add_line(match followed {
            FollowEnd::Reached => format!("{}, and {}", name_state(last), describe_completeness(last)),
            FollowEnd::Interrupted | FollowEnd::Finalized | FollowEnd::RolledBack | FollowEnd::HandedOver => {
                format!("stopped in {}", name_state(last))
            }
        })
        .add_line(GO_ON);
    let outcome = if last.taking_over { outcome.add_line(TAKEOVER_UNFINISHED) } else { outcome };
    Ok(outcome.fields(fields(last)))
}

/// A trial gives the role back only while controllers run.
const TAKEOVER_UNFINISHED: &str = "warning: a takeover or a trial is under way, and stopping does not give the controller \
    role back. Without a majority of these controllers the brokers may have no controller: start them again, and they \
    finish it; then `zk2kraft rollback` gives the role back at once";

/// The end after a rollback, which is a failure with --until, because dual-write can no longer be reached.
fn rolled_back(args: &ControllerArgs, config: &ControllerConfig, last: &StatusReport) -> VerbResult {
    if args.until.is_some() {
        let failure = Failure::blocked("the migration was rolled back").why(ASKED_FOR_ROLLBACK);
        return Err(with_status(failure.next(after_rollback(config)), last));
    }
    let outcome =
        VerbOutcome::done().add_line(format!("rolled back, in {}", name_state(last))).add_line(after_rollback(config));
    let outcome = outcome.field(ROLLED_BACK, true);
    Ok(outcome.fields(fields(last)))
}

/// Leaves the directory to Apache Kafka's controller.
fn handed_over(config: &ControllerConfig, last: &StatusReport) -> VerbResult {
    HandOverRecord::hand_over(&config.data_dir)?;
    let outcome = VerbOutcome::done()
        .add_line("handed over: this controller is done")
        .add_line(format!(
            "start Kafka's controller in its place: kafka-server-start.sh {}",
            config.data_dir.join(KAFKA_PROPERTIES).display()
        ))
        .field(HANDED_OVER, true);
    Ok(outcome.fields(fields(last)))
}

fn with_status(failure: Failure, last: &StatusReport) -> Failure {
    failure.fields(fields(last))
}

/// The fields of the verb's object: those of `status`, and the memory that this process used.
fn fields(last: &StatusReport) -> Vec<(String, Value)> {
    let mut fields = terminal::fields_of(last);
    fields.push(("peak_resident_bytes".to_owned(), peak_resident_bytes().into()));
    fields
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
