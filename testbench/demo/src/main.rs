//! `cargo xtask demo`: a whole migration of a generated cluster, checked znode by znode.

mod dispatch;
mod quorum;
mod story;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use controller_engine::{Controller, ControllerOptions, inspect_cluster};
use data_directory::data_dir::DataDir;
use diagnostics::Failure;
use kafka_config::Properties;
use metadata_core::id::NodeId;
use metadata_core::metadata_version::MetadataVersion;
use preflight::ZooKeeperTarget;
use stand_ins::seed::{ClusterBlueprint, HeldBrokers, PASSWORD_ENCODER_SECRET, SeedManifest, SeedOptions, write_seed};
use terminal::wording::describe_comparison;
use terminal::{InterruptSignal, Shell, VerbOutcome, VerbResult};
use testbed::zookeeper::{for_large_work, open_or_start};
use zk_session::config::{PasswordEncoderSettings, ZkSettings};
use zk2kraft::cli::ZooKeeperArgs;

use self::story::{StoryReport, run_story};
use zk2kraft::follow::{FollowEnd, FollowGoal, follow, manifest};

/// The controller's id, well above those of the brokers.
const NODE_ID: NodeId = NodeId(3000);

#[derive(clap::Args)]
pub(crate) struct DemoArgs {
    #[command(flatten)]
    zookeeper: ZooKeeperArgs,

    /// Number of ordinary topics
    #[arg(long, default_value_t = 1000, value_name = "N")]
    topics: u32,

    /// Partitions of each topic
    #[arg(long, default_value_t = 10, value_name = "N")]
    partitions_per_topic: u32,

    /// Random changes to make in dual-write
    #[arg(long, default_value_t = 200, value_name = "N")]
    changes: u64,

    /// Keep the controller's data directory
    #[arg(long)]
    keep: bool,

    /// Run N controllers instead of one, as separate processes that form a metadata quorum
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(3..=5))]
    controllers: Option<u8>,

    /// Kill the leader during the copy, and the next one during dual-write
    #[arg(long, requires = "controllers")]
    kill_leader: bool,

    /// Run the demo N times, each time with another cluster
    #[arg(long, default_value_t = 1, value_name = "N", requires = "controllers",
          value_parser = clap::value_parser!(u32).range(1..))]
    repeat: u32,
}

fn main() -> std::process::ExitCode {
    zk2kraft::program::run::<dispatch::DemoVerb>(testbed::PROGRAM_NAME)
}

pub(crate) async fn run(args: DemoArgs, shell: &Shell) -> VerbResult {
    if let Some(count) = args.controllers {
        return quorum::run(&args, count, shell).await;
    }
    let options =
        SeedOptions { topics: args.topics, partitions_per_topic: args.partitions_per_topic, ..SeedOptions::default() };
    let blueprint = ClusterBlueprint::new(options).map_err(|error| Failure::usage(error.to_string()))?;
    let interrupt = InterruptSignal::listen()?;
    let opening = open_or_start(&args.zookeeper, shell);
    let (zookeeper, _server) = interrupt.run_unless_requested(opening).await?;
    let mut zookeeper = for_large_work(zookeeper)?;
    // The seed's passwords are encrypted with the seed's own secret.
    zookeeper.settings.password_encoder = Some(password_encoder()?);

    let manifest = seed(&blueprint, &zookeeper, &interrupt, shell).await?;
    let brokers = blueprint.brokers().collect();
    let holding = HeldBrokers::register(zookeeper.connector.as_ref(), brokers, zookeeper.settings.secure_acls);
    let mut held = interrupt.run_unless_requested(holding).await?;
    shell.print_line(format_args!(
        "brokers 1 to {} are registered, 1 as controller: the demo holds their znodes itself, without broker processes",
        manifest.brokers.len()
    ));

    let result = tokio::select! {
        result = migrate_and_check(&args, &zookeeper, &manifest, &interrupt, shell) => result,
        failure = held.keep(zookeeper.connector.as_ref()) => {
            Err(if interrupt.is_requested() { interrupted() } else { failure })
        }
    };
    held.release().await;
    result
}

/// The settings that the seed's passwords are encrypted with.
fn password_encoder() -> Result<PasswordEncoderSettings, Failure> {
    let text = format!("zookeeper.connect=localhost:1\npassword.encoder.secret={PASSWORD_ENCODER_SECRET}\n");
    let settings = Properties::parse(&text)
        .and_then(|properties| ZkSettings::from_properties(&properties, &|_| Ok(String::new())))?;
    settings.password_encoder.ok_or_else(|| Failure::failed("the seed's secret can't be parsed"))
}

async fn seed(
    blueprint: &ClusterBlueprint,
    zookeeper: &ZooKeeperTarget,
    interrupt: &InterruptSignal,
    shell: &Shell,
) -> Result<SeedManifest, Failure> {
    let manifest = write_seed(blueprint, zookeeper, interrupt, shell).await?;
    shell.print_line(format_args!(
        "seeded {}: {} topics with {} partitions, {} znodes, as a Kafka 3.9 cluster in ZooKeeper mode has them",
        zookeeper.connector.describe(),
        manifest.topics,
        manifest.partitions,
        manifest.znodes
    ));
    Ok(manifest)
}

/// The controller's directory, which is removed at the end unless --keep is given.
enum DemoFolder {
    Temporary(tempfile::TempDir),
    Kept(PathBuf),
}

impl DemoFolder {
    fn new(keep: bool) -> Result<Self, Failure> {
        let made = tempfile::Builder::new().prefix("xtask-demo-").tempdir().map_err(|error| {
            Failure::failed("can't create a temporary folder").because(&error).next("check the space and TMPDIR")
        })?;
        Ok(if keep { Self::Kept(made.keep()) } else { Self::Temporary(made) })
    }

    fn path(&self) -> &Path {
        match self {
            Self::Temporary(folder) => folder.path(),
            Self::Kept(path) => path,
        }
    }

    fn data_dir(&self) -> PathBuf {
        self.path().join("controller")
    }
}

async fn migrate_and_check(
    args: &DemoArgs,
    zookeeper: &ZooKeeperTarget,
    seeded: &SeedManifest,
    interrupt: &InterruptSignal,
    shell: &Shell,
) -> VerbResult {
    let folder = DemoFolder::new(args.keep)?;
    let seen = interrupt.run_unless_requested(inspect_cluster(zookeeper.connector.as_ref())).await?;
    let version = MetadataVersion::LATEST_PRODUCTION;
    let data_dir = DataDir::prepare_async(folder.data_dir(), NODE_ID, seen.cluster_id, version).await?;
    shell.print_line(
        "migrating with --unserved-brokers: correct here, because these brokers have no processes; on a real cluster they \
         would be left without a controller",
    );
    let mut options = ControllerOptions::new(Arc::clone(&zookeeper.connector), zookeeper.settings.clone());
    options.metadata_version = version;
    options.unserved_brokers = true;
    let controller = Controller::start(options, data_dir).await?;
    let told = run_demo(args, &controller, zookeeper, seeded, seen.topics, interrupt, shell).await;
    let stopped = controller.stop().await;
    let outcome = conclude(told?, seeded, args.keep.then(|| folder.data_dir()), shell)?;
    stopped?;
    Ok(outcome)
}

async fn run_demo(
    args: &DemoArgs,
    controller: &Controller,
    zookeeper: &ZooKeeperTarget,
    seeded: &SeedManifest,
    topics: u64,
    interrupt: &InterruptSignal,
    shell: &Shell,
) -> Result<StoryReport, Failure> {
    if follow(controller, FollowGoal::DualWrite, topics, interrupt, shell).await? == FollowEnd::Interrupted {
        return Err(interrupted());
    }
    for line in manifest(&controller.read_status().await) {
        shell.print_line(line);
    }
    tokio::select! {
        told = run_story(controller, zookeeper.connector.as_ref(), seeded, args.changes, shell) => told,
        () = interrupt.wait_until_requested() => Err(interrupted()),
    }
}

fn interrupted() -> Failure {
    Failure::failed("the demo was interrupted").next("run it again: it starts from the beginning")
}

/// The summary, for people and for programs.
fn conclude(told: StoryReport, seeded: &SeedManifest, kept: Option<PathBuf>, shell: &Shell) -> VerbResult {
    let copy = told.status.copy.clone().unwrap_or_default();
    let records = seeded.expected_records.total();
    let fields = [
        ("topics", seeded.topics.into()),
        ("partitions", seeded.partitions.into()),
        ("records", told.copied.into()),
        ("expected_records", records.into()),
        ("copy_seconds", copy.seconds.into()),
        ("dual_write_changes", told.changes.into()),
        ("changes_per_second", told.changes_per_second.into()),
        ("compared_znodes", told.verified.total.compared.into()),
        ("masked_znodes", told.verified.total.masked.into()),
        ("ignored_znodes", told.verified.total.ignored.into()),
        ("divergent_znodes", told.verified.total.divergent.into()),
        ("families", serde_json::to_value(&told.verified.families).unwrap_or_default()),
        ("migration_state", told.status.migration_state.to_string().into()),
        (
            "driver_state",
            told.status.driver_state.map_or(control_protocol::NOT_RUNNING, migration::DriverState::name).into(),
        ),
        ("peak_resident_bytes", controller_engine::peak_resident_bytes().into()),
        ("data_dir", kept.as_ref().map(|dir| dir.display().to_string()).into()),
        ("differences", serde_json::to_value(&told.verified.differences).unwrap_or_default()),
    ];
    let divergent = told.verified.total.divergent;
    if divergent > 0 || !told.miscounted.is_empty() {
        for line in describe_comparison(&told.verified) {
            shell.print_line(line);
        }
        let mut failure = Failure::divergent("the two sides differ").whys(told.miscounted.clone());
        if divergent > 0 {
            let compared = told.verified.total.compared;
            failure = failure.why(format!("{divergent} of {compared} compared znodes differ from the log"));
        }
        let failure = failure.next("this is a bug: run again with --keep, and report it with both outputs");
        return Err(fields
            .into_iter()
            .fold(failure, |failure, (key, value): (_, serde_json::Value)| failure.field(key, value)));
    }
    let total = told.verified.total;
    let mut outcome = VerbOutcome::done()
        .add_line("")
        .add_line(format!("  {} topics, {} partitions moved from ZooKeeper to KRaft", seeded.topics, seeded.partitions))
        .add_line(format!(
            "  {records} records and the migration state in one transaction, {:.1} s; every count matches the seed",
            copy.seconds
        ))
        .add_line(format!(
            "  {} changes after that, each in both places, {:.0} per second",
            told.changes, told.changes_per_second
        ))
        .add_line(format!(
            "  {} znodes compared: divergent 0 ({} masked, {} ignored)",
            total.compared, total.masked, total.ignored
        ))
        .add_line(format!(
            "  log state {}, driver state {}: nothing was lost",
            told.status.migration_state,
            told.status.driver_state.map_or(control_protocol::NOT_RUNNING, migration::DriverState::name)
        ));
    if let Some(dir) = &kept {
        outcome = outcome.add_line(format!("  the log is in {0}: try `cargo xtask tool dump-log {0}`", dir.display()));
    }
    Ok(fields.into_iter().fold(outcome, |outcome, (key, value): (_, serde_json::Value)| outcome.field(key, value)))
}
