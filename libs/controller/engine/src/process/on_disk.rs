//! What can be learned from a data directory in which no controller runs.

use std::path::Path;
use std::sync::Arc;

use data_directory::data_dir::{DataDir, DirectoryHold, describe_holder};
use data_directory::hand_over::is_handed_over;
use data_directory::on_disk::{LogOnDisk, is_torn_end};
use diagnostics::{Failure, OperatorAction};
use metadata_core::id::Position;
use metadata_core::record::ZkMigrationState;
use metadata_core::store::MetadataStore as _;

use crate::compare::{ComparisonDetail, ComparisonTarget, compare};
use crate::control::ProgressReporter;
use crate::inspect_cluster;
use crate::options::ControllerOptions;
use crate::rollback::describe_rollback_seal;
use crate::zookeeper_store::zk_store;
use control_protocol::{BrokerModes, StatusReport, VerifyReport, explain_store_error};

/// The status of a controller that does not answer.
#[derive(Debug)]
pub struct StatusOnDisk {
    /// The status, as far as the directory shows it.
    pub report: StatusReport,
    /// Why the log can't be read to its end. The report then covers what is intact.
    pub damage: Option<Failure>,
    /// Whether the last write was cut off, as by a kill. A controller repairs that when it starts.
    pub has_torn_end: bool,
}

/// Reads the status from a controller's directory, and changes nothing there.
///
/// # Errors
/// The log can't be opened.
pub async fn read_status_on_disk(data_dir: DataDir) -> Result<StatusOnDisk, Failure> {
    let DataDir { node_id, cluster_id, path, .. } = data_dir;
    let log = LogOnDisk::read_async(&path, None).await?;
    let image = &log.image;
    let report = StatusReport {
        driver_state: None,
        migration_state: image.zk_migration_state(),
        reason: Some(explain_silence(&path)),
        finalized: image.zk_migration_state() == ZkMigrationState::PostMigration,
        cluster_id,
        node_id: node_id.0,
        data_dir: path.display().to_string(),
        metadata_version: image.features().metadata_version().map(|version| version.to_string()),
        log_end_offset: log.end.end_offset.0,
        log_epoch: log.end.epoch.0,
        topics: image.topics().len() as u64,
        partitions: image.topics().partition_count() as u64,
        modes: BrokerModes::of(image),
        ..StatusReport::default()
    };
    let damage = find_damage(&log, &path);
    let has_torn_end = log.damage.is_some() && damage.is_none();
    Ok(StatusOnDisk { report, damage, has_torn_end })
}

/// Why no controller answers for this directory.
fn explain_silence(path: &Path) -> String {
    let is_held = describe_holder(path).is_some();
    let rollback = describe_rollback_seal(path);
    if rollback.is_none() && is_handed_over(path) {
        return "handed over: Apache Kafka's controller continues with this log".to_owned();
    }
    if is_held {
        return "a process holds this data directory and does not answer: it is starting or stopping".to_owned();
    }
    rollback.unwrap_or_else(|| "no controller answers for this data directory: start it".to_owned())
}

/// The damage that keeps a log from being read to its end; `None` if only its end is torn, as after a kill.
fn find_damage(log: &LogOnDisk, path: &Path) -> Option<Failure> {
    let damage = log.damage.as_ref().filter(|damage| !is_torn_end(damage))?;
    let failure = Failure::damaged(format!("the log in {} can't be read to its end", path.display()))
        .because(damage)
        .next_by(OperatorAction::DumpLog(path.to_owned()), "see what is intact")
        .next("continue with the newest intact copy of the directory");
    Some(failure)
}

/// Compares ZooKeeper with the log of a stopped controller, up to the position that `/migration` has.
///
/// # Errors
/// The directory is in use, or one side can't be read; the two belong to different clusters; ZooKeeper was never written
/// from this log, is ahead of it, or was written meanwhile.
pub async fn compare_on_disk(
    options: &ControllerOptions,
    data_dir: &DataDir,
    detail: ComparisonDetail,
    reporter: &ProgressReporter,
) -> Result<VerifyReport, Failure> {
    let path = &data_dir.path;
    // Held until the end, because a controller that starts meanwhile would write to both sides.
    let _hold = DirectoryHold::take(path)?;
    check_same_cluster(options, data_dir).await?;

    let full_log = LogOnDisk::read_async(path, None).await?;
    let version = full_log.image.metadata_version_or_lowest();
    let store = zk_store(Arc::clone(&options.connector), &options.settings, data_dir.quorum(), version, None);
    let position = store.read_position().await.map_err(explain_store_error)?;
    if position.last().is_none() {
        return Err(Failure::failed("there is nothing to compare with")
            .why("ZooKeeper was never written from this log, according to /migration")
            .next("start the controller"));
    }

    if position.end_offset > full_log.end.end_offset {
        if let Some(failure) = find_damage(&full_log, path) {
            return Err(failure);
        }
        return Err(Failure::damaged("ZooKeeper is ahead of the log")
            .why(format!("ZooKeeper is at {position}, the log on disk ends at {}", full_log.end))
            .next(
                "if the machine lost power, start the controller once; otherwise find the newest copy of the data directory",
            ));
    }

    let log = LogOnDisk::read_async(path, Some(position.end_offset)).await?;
    if log.image.position().epoch != position.epoch {
        return Err(Failure::damaged("ZooKeeper was written from another branch of the log")
            .why(format!("ZooKeeper is at {position}, the log has {}", log.image.position()))
            .next("find the newest copy of the data directory"));
    }

    let zookeeper =
        ComparisonTarget { store: &store, connector: options.connector.as_ref(), settings: &options.settings };
    let report = compare(zookeeper, &log.image, full_log.end.end_offset.0, detail, reporter).await?;
    check_unchanged(position, store.read_position().await.map_err(explain_store_error)?)?;
    Ok(report)
}

/// Refuses the result if ZooKeeper was written during the comparison.
fn check_unchanged(before: Position, after: Position) -> Result<(), Failure> {
    if before == after {
        return Ok(());
    }
    Err(Failure::blocked("ZooKeeper was written during the comparison, so there is no result")
        .why(format!("/migration was at {before} before and is at {after} now: a controller is running somewhere"))
        .next_by(OperatorAction::Verify, "have the active controller compare"))
}

/// Refuses a directory and a ZooKeeper that belong to different clusters.
pub(super) async fn check_same_cluster(options: &ControllerOptions, data_dir: &DataDir) -> Result<(), Failure> {
    let summary = inspect_cluster(options.connector.as_ref()).await?;
    if summary.cluster_id == data_dir.cluster_id {
        return Ok(());
    }
    Err(Failure::failed("the data directory and ZooKeeper belong to different clusters")
        .why(format!("{} belongs to cluster {}", data_dir.path.display(), data_dir.cluster_id))
        .why(format!("ZooKeeper at {} belongs to cluster {}", summary.connect_string, summary.cluster_id))
        .next("check which directory and which ZooKeeper you have named"))
}

#[cfg(test)]
mod tests {
    use diagnostics::ExitStatus;
    use metadata_core::id::{KRaftLeaderEpoch, Offset};

    use super::*;

    #[test]
    fn a_zookeeper_that_moved_meanwhile_gives_no_result() {
        let at = |offset| Position::after(Offset(offset), KRaftLeaderEpoch(1));
        check_unchanged(at(7), at(7)).unwrap();
        assert_eq!(check_unchanged(at(7), at(8)).unwrap_err().exit(), ExitStatus::Blocked);
    }
}
