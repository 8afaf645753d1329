//! For verbs that do the work themselves because no controller holds the data directory.

use std::path::Path;

use controller::ClusterSummary;
use data_directory::data_dir::DataDir;
use deployment::fleet::ControllersArgs;
use diagnostics::Failure;
use terminal::Shell;

use crate::cli::{ZooKeeperArgs, ZooKeeperTarget};
use crate::companion::KafkaDir;

/// Opens the data directory that a verb was given.
pub(super) fn open(data_dir: &Path) -> Result<DataDir, Failure> {
    DataDir::read(data_dir)?.ok_or_else(|| {
        Failure::failed(format!("{} is not a data directory", data_dir.display()))
            .why("it has no meta.properties")
            .next("check --data-dir; a controller creates the one in its log.dirs")
    })
}

/// The directory, if it is on this machine and belongs to one of Apache Kafka's own controllers.
pub(super) fn open_kafka_directory(controllers: &ControllersArgs) -> Result<Option<KafkaDir>, Failure> {
    controllers.local().map_or(Ok(None), KafkaDir::open)
}

/// The ZooKeeper of such a verb. Flags must name it, because no controller runs that knows it.
pub(super) async fn require_zookeeper(
    args: &ZooKeeperArgs,
    data_dir: &Path,
    shell: &Shell,
) -> Result<ZooKeeperTarget, Failure> {
    args.open(shell).map_err(|failure| {
        failure.while_doing(format!("no controller runs in {}, so the ZooKeeper must be named", data_dir.display()))
    })
}

/// Refuses a directory and a ZooKeeper that belong to different clusters.
pub(super) fn check_same_cluster(data_dir: &DataDir, seen: &ClusterSummary) -> Result<(), Failure> {
    if seen.cluster_id == data_dir.cluster_id {
        return Ok(());
    }
    Err(Failure::failed("the data directory and ZooKeeper belong to different clusters")
        .why(format!("{} belongs to cluster {}", data_dir.path.display(), data_dir.cluster_id))
        .why(format!("ZooKeeper at {} belongs to cluster {}", seen.connect_string, seen.cluster_id))
        .next("check --data-dir and --zookeeper"))
}
