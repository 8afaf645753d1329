//! Embeds a whole controller, with all its safeguards, in a program of your own: `embedded kafka.properties DIR`.

use std::path::{Path, PathBuf};

use controller::failure::Failure;
use controller::{Controller, ControllerOptions, DataDir, StatusReport, inspect_cluster};
use metadata_core::id::NodeId;
use metadata_core::metadata_version::MetadataVersion;
use migration::DriverState;
use zk_session::config::ZkSettings;

/// Migrates the cluster that a Kafka configuration names up to dual-write, and stops.
pub(crate) async fn migrate(config: &Path, data_dir: PathBuf) -> Result<StatusReport, Failure> {
    let settings = ZkSettings::load(config)?;
    let connector = settings.client.connector()?;
    let seen = inspect_cluster(connector.as_ref()).await?;
    let data_dir = DataDir::prepare_async(data_dir, NodeId(3000), seen.cluster_id, MetadataVersion::V3_9_IV0).await?;
    // This is a rehearsal. For brokers that are in use, set `brokers` to how they are served.
    let mut options = ControllerOptions::new(connector, settings);
    options.unserved_brokers = true;
    let controller = Controller::start(options, data_dir).await?;
    let mut status = controller.watch();
    if status.wait_for(|status| status.state == DriverState::DualWrite).await.is_err() {
        return Err(controller.wait_until_ended().await);
    }
    let report = controller.read_status().await;
    controller.stop().await?;
    Ok(report)
}

#[tokio::main]
#[cfg_attr(not(test), expect(clippy::print_stdout, reason = "it prints for people"))]
async fn main() -> Result<(), Failure> {
    let [config, data_dir] = [1, 2].map(|at| std::env::args().nth(at).map(PathBuf::from).unwrap_or_default());
    let report = migrate(&config, data_dir).await?;
    println!("{}: {} topics, {} partitions", report.migration_state, report.topics, report.partitions);
    Ok(())
}
