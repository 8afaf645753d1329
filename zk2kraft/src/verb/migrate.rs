//! `zk2kraft migrate`: runs a controller in the foreground. [`controllers`] runs several of them.

mod controllers;

use std::path::{Path, PathBuf};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use broker_service::Principal;
use broker_service::settings::ServingSettings;
use clap::ValueEnum;
use controller::control::{ControlServer, Request, ask};
use controller::failure::{Failure, blocking};
use controller::hand_over::{HandedOver, KAFKA_PROPERTIES, Successor};
use controller::monitoring::MonitoringServer;
use controller::words::counted;
use controller::{
    Controller, ControllerOptions, DataDir, Interceptor, LogOnDisk, Seal, ServeBrokers, StatusReport, blockers,
    look_if_reachable, peak_resident_bytes, set_aside,
};
use kafka_config::address_of;
use metadata_core::id::NodeId;
use metadata_core::metadata_version::MetadataVersion;
use metadata_core::record::ZkMigrationState;
use serde_json::Value;
use tokio::time::timeout;

use crate::cli::{
    BrokersArgs, Interrupt, Outcome, QuorumArgs, Shell, VerbResult, ZooKeeper, ZooKeeperArgs, raise_open_files_limit,
};
use crate::follow::{Followed, Until, follow, manifest};

/// The share of ZooKeeper's topics that a full sync may delete by default.
const DELETED_TOPICS_SHARE: f64 = 0.2;

/// How long a controller that can run without ZooKeeper waits for it at startup. Kept short, because the other
/// controllers may need this one.
const FIRST_LOOK_MAX: Duration = Duration::from_secs(5);

/// The states of a log in which a controller starts without ZooKeeper.
const WITHOUT_ZOOKEEPER: [ZkMigrationState; 2] = [ZkMigrationState::Migration, ZkMigrationState::PostMigration];

/// The field in a controller's last object that shows that it has handed over.
pub(super) const HANDED_OVER: &str = "handed_over";

/// The field in a controller's last object that shows that the migration was rolled back.
const ROLLED_BACK: &str = "rolled_back";

const ASKED_FOR_ROLLBACK: &str =
    "`rollback` was requested, or the brokers did not work with the controllers after `go`";

/// How an interrupted migration continues.
const GO_ON: &str = "to continue, run the same command again";

/// What to do after a rollback.
fn after_rollback(args: &Args) -> String {
    let next = match args.brokers.one_restart {
        Some(_) => "run the same command again",
        None => "use a new --data-dir",
    };
    format!("the brokers have their own controller again; to try again, {next}")
}

/// The metadata version of a new log by default.
const NEW_LOG_VERSION: MetadataVersion = MetadataVersion::V3_9_IV0;

#[derive(clap::Args)]
pub struct Args {
    #[command(flatten)]
    zookeeper: ZooKeeperArgs,

    #[command(flatten)]
    quorum: QuorumArgs,

    #[command(flatten)]
    brokers: BrokersArgs,

    /// Run this many controllers on this machine, each a process with its own directory below --data-dir
    ///
    /// Their ids count up from --node-id. A controller that is killed is restarted.
    #[arg(long, value_name = "N", conflicts_with_all = ["quorum_voters", "listen", "broker_listener"], help_heading = "Quorum",
          value_parser = clap::value_parser!(u8).range(1..=5))]
    controllers: Option<u8>,

    /// Serve monitoring at this address, over plain HTTP: /metrics for Prometheus, and /health
    #[arg(long, value_name = "HOST:PORT", value_parser = address_of, conflicts_with = "controllers")]
    listen_metrics: Option<String>,

    /// The controller's own directory; created if it does not exist
    #[arg(long, value_name = "DIR")]
    data_dir: PathBuf,

    /// The controller's id, which no broker may have
    #[arg(long, default_value_t = 3000, value_name = "N", value_parser = clap::value_parser!(i32).range(0..))]
    node_id: i32,

    /// The metadata version of a new log, 3.9 by default; an existing log keeps its own
    #[arg(long, value_name = "VERSION", value_parser = metadata_version)]
    metadata_version: Option<MetadataVersion>,

    /// The brokers' inter.broker.protocol.version, which ZooKeeper does not know
    ///
    /// It must equal the metadata version, so that no broker falls back to an older one. Without this flag, `status`
    /// reminds you to check. Not needed with --one-restart, because the brokers are asked which requests they support.
    #[arg(long, value_name = "VERSION")]
    inter_broker_protocol: Option<MetadataVersion>,

    /// Take over even if no controller will serve the brokers that are alive or have replicas
    ///
    /// Their partitions get no new leaders then. Meant for rehearsals on a copy of the ZooKeeper, never for a cluster
    /// in use. See --broker-listener.
    #[arg(long)]
    unserved_brokers: bool,

    /// Refuse a full sync that would delete more than this share of ZooKeeper's topics, from 0 to 1; up to ten topics
    /// may always go
    ///
    /// Deleting more usually means a wrong data directory. With --one-restart it also limits how many topics, users and
    /// others lose their configs, quotas or rights in the log at once because ZooKeeper no longer has them.
    #[arg(long, default_value_t = DELETED_TOPICS_SHARE, value_name = "SHARE", value_parser = share)]
    max_deleted_topics_share: f64,

    /// Take over ZooKeeper even if it had another controller since this log was last written to it (state ZK_GOVERNED)
    ///
    /// The log first takes over the leaders, ISRs and new topics of that controller, and no broker is served until
    /// then. Topics that it deleted come back; without --one-restart its changes of settings are lost. Give it to all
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

fn metadata_version(text: &str) -> Result<MetadataVersion, String> {
    let version: MetadataVersion = text.parse().map_err(|error| format!("{error}"))?;
    if !version.supports_zk_migration_start() {
        return Err(format!("a migration needs metadata transactions: choose {} or newer", MetadataVersion::V3_6_IV1));
    }
    if !version.is_production() {
        let latest = MetadataVersion::LATEST_PRODUCTION;
        return Err(format!(
            "Kafka 4 can't migrate, and its metadata versions are not for 3.9: choose {latest} or older"
        ));
    }
    Ok(version)
}

/// A note for an operator who named another metadata version than the log has.
fn version_note(given: Option<MetadataVersion>, in_log: Option<&str>) -> Option<String> {
    let (given, in_log) = (given?.to_string(), in_log?);
    let differs = given != in_log;
    differs.then(|| {
        format!(
            "note: the log keeps its metadata version {in_log}; --metadata-version {given} applies only to new logs"
        )
    })
}

impl Args {
    pub(super) fn brokers(&self) -> &BrokersArgs {
        &self.brokers
    }

    pub(super) fn node_id(&self) -> NodeId {
        NodeId(self.node_id)
    }

    /// How this controller serves brokers, if it does.
    ///
    /// # Errors
    /// As [`BrokersArgs::serve`] and [`QuorumArgs::check_closed`].
    pub(super) fn serve(&self) -> Result<Option<ServeBrokers>, Failure> {
        if self.brokers.serves() && self.brokers.knows_brokers(&self.zookeeper)? {
            self.quorum.check_closed(self.node_id())?;
        }
        self.brokers.serve(self.node_id(), self.quorum.quorum_voters.as_ref(), &self.zookeeper)
    }

    pub(super) fn zookeeper(&self) -> &ZooKeeperArgs {
        &self.zookeeper
    }

    fn new_log_version(&self) -> MetadataVersion {
        self.metadata_version.unwrap_or(NEW_LOG_VERSION)
    }
}

fn share(text: &str) -> Result<f64, String> {
    match text.parse() {
        Ok(share) if (0.0..=1.0).contains(&share) => Ok(share),
        _ => Err("a share is a number from 0 to 1".to_owned()),
    }
}

pub(crate) async fn run(args: Args, interceptor: Option<Arc<dyn Interceptor>>, shell: &Shell) -> VerbResult {
    if let Some(count) = args.controllers {
        return controllers::run(&args, count, shell).await;
    }
    let interrupt = Interrupt::listen()?;
    let node_id = NodeId(args.node_id);
    // A wrong flag is reported before ZooKeeper is read.
    let brokers = args.serve()?;
    let zookeeper = args.zookeeper.open(shell)?;
    if zookeeper.settings.migration_enable == Some(false) && !has_migrated(&args.data_dir).await {
        return Err(Failure::blocked("the configuration forbids the migration")
            .why("zookeeper.metadata.migration.enable is false, and nothing was copied into this directory's log")
            .next("set it to true on every controller and broker, or leave it out of this file"));
    }
    check_super_users(&args, &args.data_dir).await?;
    let looked = interrupt.unless_requested(ground(&args, &args.data_dir, &zookeeper, node_id, shell)).await;
    let Ground { cluster_id, place, topics } = match looked {
        Ok(ground) => ground,
        // A finalized migration needs no ZooKeeper.
        Err(failure) => going_on(&args.data_dir, &[ZkMigrationState::PostMigration], failure, shell).await?,
    };
    // The lock prevents this, too, unless its file was taken for a stale one and removed.
    if let Ok(Some(running)) = ask::<StatusReport>(&args.data_dir, &Request::Status, |_| {}).await {
        let holder = running.process.map_or_else(|| "another process".to_owned(), |id| format!("process {id}"));
        return Err(Failure::blocked(format!("the data directory {} is in use by {holder}", args.data_dir.display()))
            .why("a controller answers at its control socket")
            .next("use that one, or stop it first"));
    }
    if args.brokers.one_restart.is_some() {
        let path = args.data_dir.clone();
        if let Some(apart) = blocking("the data directory was not looked at", move || set_aside(&path)).await? {
            shell.note(format_args!("starting again; the log of the last try is in {}", apart.display()));
        }
    }
    Seal::check(&args.data_dir, args.quorum.peers(node_id)?.is_some())?;
    HandedOver::check(&args.data_dir)?;
    let data_dir =
        DataDir::prepared(args.data_dir.clone(), node_id, cluster_id.clone(), args.new_log_version()).await?;
    shell.note(format_args!(
        "cluster {cluster_id} at {place}, {}; {} {}",
        counted(topics, "topic"),
        if data_dir.is_new { "formatted" } else { "continuing in" },
        data_dir.path.display()
    ));
    let successor = args.brokers.successor(node_id, &data_dir.path, &args.zookeeper)?;
    if let Some(successor) = &successor {
        successor.write(&data_dir.path)?;
    }
    let serving = args.zookeeper.serving()?;
    for note in serving.notes.iter().filter(|_| brokers.is_some()) {
        shell.note(format_args!("note: {note}"));
    }
    raise_open_files_limit();
    let controller = start(&args, &zookeeper, data_dir, brokers, serving, successor, interceptor).await?;
    if let Some(note) = version_note(args.metadata_version, controller.status().await.metadata_version.as_deref()) {
        shell.note(note);
    }
    let started = async {
        let server = ControlServer::start(&args.data_dir, Arc::<Controller>::clone(&controller))?;
        Ok::<_, Failure>((server, answer_monitoring(&args, &controller, shell).await?))
    };
    let result = match started.await {
        Ok((server, _monitoring)) => {
            let result = stay(&args, &controller, topics, &interrupt, shell).await;
            // A client that requested a rollback still waits for the answer.
            server.finish().await;
            result
        }
        Err(failure) => Err(failure),
    };
    let last = controller.status().await;
    let stopped = controller.stop().await;
    let followed = result.map_err(|failure| with_status(failure, &last))?;
    stopped?;
    end(&args, followed, &last)
}

/// What the first look found.
struct Ground {
    cluster_id: String,
    place: String,
    topics: u64,
}

/// Looks at ZooKeeper before anything is written anywhere.
async fn ground(
    args: &Args,
    data_dir: &Path,
    zookeeper: &ZooKeeper,
    node_id: NodeId,
    shell: &Shell,
) -> Result<Ground, Failure> {
    let mut look = pin!(look_if_reachable(zookeeper.connector.as_ref()));
    let looked = match timeout(FIRST_LOOK_MAX, &mut look).await {
        Ok(looked) => looked?,
        Err(_) => {
            let (place, seconds) = (zookeeper.connector.describe(), FIRST_LOOK_MAX.as_secs());
            let late = Failure::failed(format!("no ZooKeeper session with {place} within {seconds} s"));
            match going_on(data_dir, &WITHOUT_ZOOKEEPER, late, shell).await {
                Ok(ground) => return Ok(ground),
                Err(_) => look.await?,
            }
        }
    };
    let seen = match looked {
        Ok(seen) => seen,
        // Even without ZooKeeper, the quorum may need this controller for a majority, and brokers in KRaft mode need
        // the quorum.
        Err(error) => return going_on(data_dir, &WITHOUT_ZOOKEEPER, error.into(), shell).await,
    };
    let reasons = blockers(&seen, node_id, args.unserved_brokers || args.brokers.serves());
    if reasons.is_empty() {
        return Ok(Ground { cluster_id: seen.cluster_id, place: seen.place, topics: seen.topics });
    }
    let mut failure =
        Failure::blocked(format!("the migration of cluster {} can't start", seen.cluster_id)).whys(reasons);
    if seen.alive_ids().contains(&node_id) {
        failure = failure.next("choose a --node-id that no broker has");
    }
    if !seen.alive.is_empty() && !args.unserved_brokers && !args.brokers.serves() {
        failure = failure.next(
            "serve the brokers with --broker-listener; or, if no client needs them, as in a rehearsal, use --unserved-brokers",
        );
    }
    Err(failure.field("cluster_id", seen.cluster_id))
}

/// Refuses to start if brokers could not register, because a broker in KRaft mode exits when it is refused. Later the
/// copied access control entries decide, and `status` lists the brokers that they refuse.
///
/// # Errors
/// Brokers are anonymous at this listener, and User:ANONYMOUS may not register.
async fn check_super_users(args: &Args, data_dir: &Path) -> Result<(), Failure> {
    let Some(authorizer) = args.zookeeper.serving()?.admin.authorizer else { return Ok(()) };
    let may = authorizer.allow_everyone_if_no_acl_found || authorizer.super_users.contains(&Principal::anonymous());
    let knows_brokers = args.brokers.knows_brokers(&args.zookeeper)?;
    if may || !args.brokers.serves() || knows_brokers || has_migrated(data_dir).await {
        return Ok(());
    }
    let listener = &args.brokers.controller_listener_name;
    Err(Failure::blocked("no broker could register here")
        .why("a broker that doesn't authenticate, with SASL or a certificate, is User:ANONYMOUS, which is not among the super.users")
        .next(format!(
            "have brokers authenticate with SASL: in --zookeeper-config set {listener}:SASL_PLAINTEXT (or SASL_SSL) in listener.security.protocol.map, \
             listener.name.{lower}.sasl.enabled.mechanisms=PLAIN, and the users in listener.name.{lower}.plain.sasl.jaas.config",
            lower = listener.to_lowercase()
        ))
        .next("or have them present certificates, with --broker-listener-ca")
        .next("or, if only brokers and controllers can reach that port, add User:ANONYMOUS to super.users"))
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
async fn going_on(
    data_dir: &Path,
    states: &[ZkMigrationState],
    failure: Failure,
    shell: &Shell,
) -> Result<Ground, Failure> {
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
    Ok(Ground { cluster_id, place: place.to_owned(), topics })
}

async fn start(
    args: &Args,
    zookeeper: &ZooKeeper,
    data_dir: DataDir,
    brokers: Option<ServeBrokers>,
    serving: ServingSettings,
    successor: Option<Successor>,
    interceptor: Option<Arc<dyn Interceptor>>,
) -> Result<Arc<Controller>, Failure> {
    let options = ControllerOptions {
        metadata_version: args.new_log_version(),
        unserved_brokers: args.unserved_brokers,
        overrule_zk_governed: args.overrule_zk_governed,
        accepts_loss: args.despite_loss,
        inter_broker_protocol: args.inter_broker_protocol,
        deletions_share_max: Some(args.max_deleted_topics_share),
        peers: args.quorum.peers(NodeId(args.node_id))?,
        brokers,
        serving,
        successor,
        interceptor,
        ..ControllerOptions::new(Arc::clone(&zookeeper.connector), zookeeper.settings.clone())
    };
    Ok(Arc::new(Controller::start(options, data_dir).await?))
}

async fn answer_monitoring(
    args: &Args,
    controller: &Arc<Controller>,
    shell: &Shell,
) -> Result<Option<MonitoringServer>, Failure> {
    let Some(address) = &args.listen_metrics else { return Ok(None) };
    let server = MonitoringServer::start(address, Arc::clone(controller)).await.map_err(|error| {
        Failure::failed(format!("can't listen for monitoring at {address}"))
            .because(&error)
            .next("choose another --listen-metrics")
    })?;
    shell.note(format_args!("metrics at http://{}/metrics", server.address));
    Ok(Some(server))
}

/// Follows the migration to the requested state, or until it is interrupted.
async fn stay(
    args: &Args,
    controller: &Controller,
    topics: u64,
    interrupt: &Interrupt,
    shell: &Shell,
) -> Result<Followed, Failure> {
    let first = follow(controller, Until::DualWrite, topics, interrupt, shell).await?;
    if first == Followed::Reached {
        for line in manifest(&controller.status().await) {
            shell.say(line);
        }
    }
    let over = matches!(first, Followed::Interrupted | Followed::RolledBack | Followed::HandedOver);
    if over || args.until.is_some() {
        return Ok(first);
    }
    if first == Followed::Finalized {
        shell.say("finalized: this is an ordinary KRaft controller now; Ctrl-C stops it");
        return follow(controller, Until::Stopped, topics, interrupt, shell).await;
    }
    shell.say(format_args!(
        "dual-writing; `zk2kraft status --data-dir {}` shows the state, Ctrl-C stops it",
        args.data_dir.display()
    ));
    follow(controller, Until::Stopped, topics, interrupt, shell).await
}

fn end(args: &Args, followed: Followed, last: &StatusReport) -> VerbResult {
    if followed == Followed::RolledBack {
        return rolled_back(args, last);
    }
    if followed == Followed::HandedOver {
        return handed_over(args, last);
    }
    if followed == Followed::Interrupted && args.until.is_some() {
        let failure = Failure::failed("stopped before DUAL_WRITE was reached").why("it was interrupted");
        return Err(with_status(failure.next(GO_ON), last));
    }
    if followed == Followed::Finalized {
        let failure = Failure::blocked("DUAL_WRITE can no longer be reached")
            .why("the migration is finalized: ZooKeeper is no longer written to, whatever the configuration says")
            .next("leave out --until to run it as an ordinary KRaft controller");
        return Err(with_status(failure, last));
    }
    let outcome = Outcome::done()
        .say(match followed {
            Followed::Reached => format!("{}, and {}", last.driver_state, last.zookeeper_has()),
            Followed::Interrupted | Followed::Finalized | Followed::RolledBack | Followed::HandedOver => {
                format!("stopped in {}", last.driver_state)
            }
        })
        .say(GO_ON);
    let outcome = if last.taking_over { outcome.say(TAKEOVER_UNFINISHED) } else { outcome };
    Ok(outcome.fields(fields(last)))
}

/// A trial gives the role back only while controllers run.
const TAKEOVER_UNFINISHED: &str = "warning: a takeover or a trial is under way, and stopping does not give the controller \
    role back. Without a majority of these controllers the brokers may have no controller: start them again, and they \
    finish it; then `zk2kraft rollback` gives the role back at once";

/// The end after a rollback, which is a failure with --until, because dual-write can no longer be reached.
fn rolled_back(args: &Args, last: &StatusReport) -> VerbResult {
    if args.until.is_some() {
        let failure = Failure::blocked("the migration was rolled back").why(ASKED_FOR_ROLLBACK);
        return Err(with_status(failure.next(after_rollback(args)), last));
    }
    let outcome = Outcome::done().say(format!("rolled back, in {}", last.driver_state)).say(after_rollback(args));
    let outcome = outcome.field(ROLLED_BACK, true);
    Ok(outcome.fields(fields(last)))
}

/// Leaves the directory to Apache Kafka's controller.
fn handed_over(args: &Args, last: &StatusReport) -> VerbResult {
    HandedOver::give(&args.data_dir)?;
    let outcome = Outcome::done()
        .say("handed over: this controller is done")
        .say(format!(
            "start Kafka's controller in its place: kafka-server-start.sh {}",
            args.data_dir.join(KAFKA_PROPERTIES).display()
        ))
        .field(HANDED_OVER, true);
    Ok(outcome.fields(fields(last)))
}

fn with_status(failure: Failure, last: &StatusReport) -> Failure {
    failure.fields(fields(last))
}

/// The fields of the verb's object: those of `status`, and the memory that this process used.
fn fields(last: &StatusReport) -> Vec<(String, Value)> {
    let mut fields = crate::cli::fields_of(last);
    fields.push(("peak_resident_bytes".to_owned(), peak_resident_bytes().into()));
    fields
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;

    #[derive(clap::Parser)]
    struct Command {
        #[command(flatten)]
        args: Args,
    }

    fn parse(line: &[&str]) -> Result<Args, clap::Error> {
        Command::try_parse_from(["migrate"].iter().chain(line)).map(|command| command.args)
    }

    #[test]
    fn flags_that_make_no_sense_are_refused() {
        for line in [
            &["--zookeeper", "zk:1"][..],
            &["--data-dir", "d", "--node-id", "-1"],
            &["--data-dir", "d", "--metadata-version", "3.5"],
            &["--data-dir", "d", "--metadata-version", "x"],
            &["--data-dir", "d", "--until", "tomorrow"],
            &["--data-dir", "d", "--max-deleted-topics-share", "1.1"],
            &["--data-dir", "d", "--max-deleted-topics-share", "NaN"],
        ] {
            assert!(parse(line).is_err(), "{line:?}");
        }
        let defaults = parse(&["--data-dir", "d"]).unwrap();
        assert_eq!((defaults.node_id, defaults.new_log_version()), (3000, MetadataVersion::V3_9_IV0));
    }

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
