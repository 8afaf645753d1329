//! Reads the metadata and the brokers' disks a second time, if they differ. The metadata is read before the disks, so a
//! topic that is created in between looks like one that ZooKeeper has lost. A difference only counts if the second
//! reading shows it again.

use checks::ClusterFacts;
use controller_engine::cluster_check::read_image;
use deployment::restart::disks::BrokerLogs;
use deployment::setup::MigrationSetup;
use diagnostics::Failure;
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use kafka_log::BrokerDir;
use rollout::PARALLEL_MACHINES_MAX;

use crate::ZooKeeperCluster;
use crate::ZooKeeperTarget;
use crate::log_directories::{check_log_directories, compare_log_directories};
use crate::platform::choose_platform;

/// Keeps only the differences that a second reading confirms. Without a `setup` the log directories are on this
/// machine.
///
/// # Errors
/// ZooKeeper or a broker's machine can't be read this time.
pub(crate) async fn confirm_differences(
    zookeeper: &ZooKeeperTarget,
    setup: Option<&MigrationSetup>,
    ZooKeeperCluster { summary, facts }: &mut ZooKeeperCluster,
) -> Result<(), Failure> {
    if !facts.log_directories.has_differences() {
        return Ok(());
    }
    let (image, problems) = read_image(zookeeper, &summary.cluster_id, facts).await?;
    let Some(image) = image else {
        // The differences stay unconfirmed, and the operator learns why.
        facts.zookeeper.problems = problems;
        return Ok(());
    };
    let second = match setup {
        Some(setup) => check_log_directories(&list_on_machines(setup, facts).await?, &image, &summary.cluster_id),
        None => compare_log_directories(&image, &summary.cluster_id, &facts.brokers.files),
    };
    facts.log_directories.keep_confirmed(&second);
    Ok(())
}

async fn list_on_machines(setup: &MigrationSetup, facts: &ClusterFacts) -> Result<Vec<BrokerLogs>, Failure> {
    let platform = choose_platform(setup);
    let list = async |id| -> Result<_, Failure> {
        let dirs = platform.list_log_directories(id).await?;
        // A leftover metadata log is already among the machine's own findings.
        Ok(BrokerLogs { id, dirs: dirs.into_iter().map(|dir| BrokerDir { has_metadata_log: false, ..dir }).collect() })
    };
    let inspected = facts
        .machines
        .iter()
        .filter_map(|machine| machine.broker)
        .filter(|id| facts.brokers.files.iter().any(|file| file.config.id() == Some(*id)));
    let mut logs: Vec<BrokerLogs> =
        stream::iter(inspected.map(list)).buffered(PARALLEL_MACHINES_MAX).try_collect().await?;
    logs.retain(|broker| !broker.dirs.is_empty());
    Ok(logs)
}
