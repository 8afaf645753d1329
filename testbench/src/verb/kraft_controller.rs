//! `cargo xtask kraft-controller`: a controller for a cluster that was created in KRaft mode, to try and to test it
//! without any ZooKeeper. Several of them form a quorum.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use controller_engine::control::ControlServer;
use controller_engine::{Controller, ControllerOptions};
use data_directory::data_dir::DataDir;
use data_directory::random_ids::generate_uuid;
use diagnostics::Failure;
use kafka_config::controller_config::{ControllerConfig, keys};
use kafka_config::{Properties, SecurityProtocol};
use metadata_core::metadata_version::MetadataVersion;
use preflight::unusable_file;
use terminal::{InterruptSignal, Shell, VerbOutcome, VerbResult};

/// The settings that the file need not have. Its ZooKeeper is never connected to: a log that begins with the migration flag off
/// was created in KRaft mode.
const DEFAULTS: &str =
    "process.roles=controller\nnode.id=3000\nlisteners=CONTROLLER://127.0.0.1:9093\nzookeeper.connect=localhost:1";

/// Pause between two polls of a log that has no records yet.
const POLL: Duration = Duration::from_millis(10);

#[derive(clap::Args)]
pub(crate) struct KraftControllerArgs {
    /// The controller's file, as for `zk2kraft controller run`, but without ZooKeeper [default: node 3000 at 127.0.0.1:9093, in a
    /// temporary folder]
    #[arg(value_name = "FILE")]
    file: Option<PathBuf>,

    /// The cluster's id, the same for all controllers [default: that of the data directory, or a new one]
    #[arg(long, value_name = "ID")]
    cluster_id: Option<String>,

    /// The metadata.version of a new log
    #[arg(long, value_name = "VERSION", default_value_t = MetadataVersion::LATEST_PRODUCTION)]
    metadata_version: MetadataVersion,
}

pub(crate) async fn run(args: KraftControllerArgs, shell: &Shell) -> VerbResult {
    let interrupt = InterruptSignal::listen()?;
    let temporary =
        tempfile::tempdir().map_err(|error| Failure::failed("can't create a temporary folder").because(&error))?;
    let defaults = Properties::parse(DEFAULTS)?.with(keys::LOG_DIRS, temporary.path().join("controller").display());
    let given = args.file.as_deref().map(Properties::read).transpose()?.unwrap_or_default();
    let settings = given.iter().fold(defaults, |all, (key, value)| all.with(key, value));
    let unusable = |error| unusable_file(args.file.as_deref().unwrap_or(Path::new("the defaults")), &error);
    let config = ControllerConfig::of(settings.with("zookeeper.metadata.migration.enable", false)).map_err(unusable)?;
    let own = config.node_id;
    let path = &config.data_dir;
    let cluster_id = match (&args.cluster_id, DataDir::read(path)?) {
        (Some(named), _) => named.clone(),
        (None, Some(found)) => found.cluster_id,
        (None, None) => generate_uuid()?.to_string(),
    };
    let mut options = ControllerOptions::from_config(&config).map_err(unusable)?;
    options.metadata_version = args.metadata_version;
    options.successor = None;
    // There are no access control entries from elsewhere that would need an authorizer.
    if let Some(brokers) = &mut options.brokers {
        brokers.facts.names_authorizer = true;
    }
    for note in &options.serving.notes {
        shell.note(format_args!("note: {note}"));
    }
    let protocol =
        options.brokers.as_ref().and_then(|brokers| brokers.facts.file.protocol_of(&config.quorum.listener_name));
    let data_dir = DataDir::prepare_async(path.clone(), own, cluster_id, args.metadata_version).await?;
    let controller = Arc::new(Controller::start(options, data_dir.clone()).await?);
    let reached = ControllerEndpoints {
        voters: config.quorum.voters.unwrap_or_default().to_string(),
        protocol: protocol.unwrap_or(SecurityProtocol::PLAINTEXT).name(),
        is_temporary: path.starts_with(temporary.path()),
    };
    let result = tokio::select! {
        result = serve(&controller, &data_dir, &reached, shell) => result,
        () = interrupt.wait_until_requested() => Ok(VerbOutcome::printed()),
    };
    let stopped = controller.stop().await;
    let outcome = result?;
    stopped?;
    Ok(outcome)
}

/// How brokers reach the controllers.
struct ControllerEndpoints {
    voters: String,
    /// Kafka's name of the security protocol.
    protocol: &'static str,
    /// Whether the log is deleted at the end.
    is_temporary: bool,
}

/// Serves until the controller ends by itself.
async fn serve(
    controller: &Arc<Controller>,
    data_dir: &DataDir,
    reached: &ControllerEndpoints,
    shell: &Shell,
) -> VerbResult {
    while controller.read_status().await.metadata_version.is_none() {
        tokio::time::sleep(POLL).await;
    }
    let _server = ControlServer::start(&data_dir.path, Arc::<Controller>::clone(controller))?;
    announce(data_dir, reached, shell);
    Err(controller.wait_until_ended().await)
}

fn announce(
    data_dir: &DataDir,
    ControllerEndpoints { voters, protocol, is_temporary }: &ControllerEndpoints,
    shell: &Shell,
) {
    let DataDir { path, cluster_id, .. } = data_dir;
    shell
        .print_line(format_args!("the controller is ready; Ctrl-C stops it. A broker needs this in its configuration"));
    shell.print_line("");
    shell.print_line("  process.roles=broker");
    shell.print_line("  controller.listener.names=CONTROLLER");
    shell.print_line(format_args!("  controller.quorum.voters={voters}"));
    if *protocol != "PLAINTEXT" {
        shell.print_line(format_args!("  listener.security.protocol.map=..., CONTROLLER:{protocol}"));
    }
    shell.print_line("");
    shell.print_line(format_args!(
        "and a directory formatted for cluster {cluster_id}: kafka-storage.sh format -t {cluster_id} -c FILE"
    ));
    if *is_temporary {
        shell.note("its log is deleted when it stops; set log.dirs in its file to keep it");
    }
    let ready = VerbOutcome::done()
        .field("cluster_id", cluster_id)
        .field("controller_quorum_voters", voters)
        .field("data_dir", Path::display(path).to_string());
    if let Some(fields) = ready.into_fields() {
        shell.print_object(true, fields);
    }
}
