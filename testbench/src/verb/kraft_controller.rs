//! `cargo xtask kraft-controller`: a controller for a cluster that was created in KRaft mode, to try and to test it
//! without any ZooKeeper. Several of them form a quorum.

use std::path::{Path, PathBuf};
use std::time::Duration;

use controller_engine::{Controller, RunOptions};
use data_directory::data_dir::DataDir;
use data_directory::random_ids::generate_uuid;
use diagnostics::Failure;
use kafka_config::controller_config::{ControllerConfig, keys};
use kafka_config::{Properties, SecurityProtocol};
use kafka_wire::client::BrokerSettings;
use metadata_core::metadata_version::MetadataVersion;
use preflight::unusable_file;
use terminal::{InterruptSignal, Shell, VerbOutcome, VerbResult};

/// The settings that the file need not have.
const DEFAULTS: &str = "process.roles=controller\nnode.id=3000\nlisteners=CONTROLLER://127.0.0.1:9093";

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
    let mut config = ControllerConfig::of(settings).map_err(unusable)?;
    // Set here and not in the file, whose key accepts only the versions at which a migration can begin.
    config.quorum.metadata_version = Some(args.metadata_version);

    let mut options = RunOptions::from(config.clone());
    options.cluster_id = args.cluster_id;
    if options.cluster_id.is_none() && DataDir::read(&config.data_dir)?.is_none() {
        options.cluster_id = Some(generate_uuid()?.to_string());
    }
    let notes = shell.clone();
    let options = options
        .with_notes(move |note| notes.note(note))
        .with_shutdown(async move { interrupt.wait_until_requested().await });
    let controller = Controller::run(options).await?;

    let announcing = async {
        while controller.image().features().metadata_version().is_none() {
            tokio::time::sleep(POLL).await;
        }
        let is_temporary = config.data_dir.starts_with(temporary.path());
        announce(&config, &controller.read_status().await.cluster_id, is_temporary, shell);
        std::future::pending().await
    };
    let end = tokio::select! {
        end = controller.wait_for_end() => end,
        never = announcing => never,
    };
    let stopped = controller.stop().await;
    end?;
    stopped?;
    Ok(VerbOutcome::printed())
}

/// Prints how brokers reach the controllers. `is_temporary` is whether the log is deleted at the end.
fn announce(config: &ControllerConfig, cluster_id: &str, is_temporary: bool, shell: &Shell) {
    let quorum = &config.quorum;
    let voters = quorum.voters.clone().unwrap_or_default().to_string();
    let protocol = BrokerSettings::of(quorum.properties.iter()).protocol_of(&quorum.listener_name);
    let protocol = protocol.unwrap_or(SecurityProtocol::PLAINTEXT).name();
    shell
        .print_line(format_args!("the controller is ready; Ctrl-C stops it. A broker needs this in its configuration"));
    shell.print_line("");
    shell.print_line("  process.roles=broker");
    shell.print_line("  controller.listener.names=CONTROLLER");
    shell.print_line(format_args!("  controller.quorum.voters={voters}"));
    if protocol != "PLAINTEXT" {
        shell.print_line(format_args!("  listener.security.protocol.map=..., CONTROLLER:{protocol}"));
    }
    shell.print_line("");
    shell.print_line(format_args!(
        "and a directory formatted for cluster {cluster_id}: kafka-storage.sh format -t {cluster_id} -c FILE"
    ));
    if is_temporary {
        shell.note("its log is deleted when it stops; set log.dirs in its file to keep it");
    }
    let ready = VerbOutcome::done()
        .field("cluster_id", cluster_id)
        .field("controller_quorum_voters", voters)
        .field("data_dir", config.data_dir.display().to_string());
    if let Some(fields) = ready.into_fields() {
        shell.print_object(true, fields);
    }
}
