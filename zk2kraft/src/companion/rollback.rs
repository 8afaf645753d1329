//! Rolls back a migration by Kafka's own controllers, in one transaction instead of manual steps.

use std::sync::Arc;

use async_trait::async_trait;
use control_protocol::{RollbackOrder, RollbackReport};
use controller::control::ProgressReporter;
use controller::{ComparisonDetail, ComparisonTarget, compare, roll_back_for_others};
use data_directory::at_rest::LogAtRest;
use data_directory::on_disk::LogOnDisk;
use diagnostics::Failure;
use metadata_core::error::Result;
use metadata_core::record::ZkMigrationState;
use metadata_core::rollback::{RollbackKeeper, RollbackPlan, RollbackProgress};
use migration::rollback::RollbackPorts;

use super::directory::KafkaDir;
use super::inspection::store;
use crate::cli::ZooKeeperTarget;

/// Gives ZooKeeper's controller role back to the brokers, for controllers that have stopped. Nothing is written into
/// their directories.
///
/// # Errors
/// Blocked: one of them runs, brokers are in KRaft mode, ZooKeeper lacks something that the log has, or there is no
/// longer a way back.
pub async fn roll_back(
    dir: &KafkaDir,
    zookeeper: &ZooKeeperTarget,
    order: RollbackOrder,
    reporter: &ProgressReporter,
) -> std::result::Result<RollbackReport, Failure> {
    let log = dir.read(None).await?;
    if !order.dry_run {
        let running = dir.find_running(&log.image).await;
        if !running.is_empty() {
            return Err(Failure::blocked("nothing was rolled back")
                .whys(running)
                .why("as long as one of Kafka's controllers runs, it takes the role again")
                .next("stop all of them, then run the same command again at once, because no leaders are elected meanwhile"));
        }
        check_zookeeper_caught_up(dir, &log, zookeeper, reporter).await?;
    }
    let store = Arc::new(store(dir, &log.image, zookeeper));
    let ports = RollbackPorts {
        log: Arc::new(LogAtRest::from(log)),
        role: Arc::clone(&store) as _,
        keeper: Arc::new(DiscardingKeeper),
    };
    roll_back_for_others(ports, store, &dir.cluster_id, zookeeper.connector.describe(), order).await
}

/// Refuses if ZooKeeper lacks changes that Kafka's controllers have acknowledged, because these would be lost.
async fn check_zookeeper_caught_up(
    dir: &KafkaDir,
    log: &LogOnDisk,
    zookeeper: &ZooKeeperTarget,
    reporter: &ProgressReporter,
) -> std::result::Result<(), Failure> {
    if log.image.zk_migration_state() != ZkMigrationState::Migration {
        return Ok(());
    }
    let store = store(dir, &log.image, zookeeper);
    let governance =
        metadata_core::rollback::ControllerRole::read_active_controller(&store).await.map_err(Failure::from)?;
    // Once a broker is the controller, the two sides are expected to differ.
    if governance.controller.is_none_or(|(_, epoch)| epoch.is_none()) || !governance.marker {
        return Ok(());
    }
    let showing = ComparisonDetail { differences_max: 20, secrets: false };
    let compared =
        ComparisonTarget { store: &store, connector: zookeeper.connector.as_ref(), settings: &zookeeper.settings };
    let at_end = compare(compared, &log.image, log.end.end_offset.0, showing, reporter).await?;
    if at_end.total.divergent == 0 {
        return Ok(());
    }
    Err(Failure::blocked("nothing was rolled back")
        .why(format!("{} znodes differ from the log of Kafka's controllers, and would stay like that", at_end.total.divergent))
        .whys(at_end.differences.iter().map(|difference| difference.path.clone()))
        .next(
            "start Kafka's controllers again: the active one brings ZooKeeper up to date. Once `zk2kraft step verify` finds no differences, stop \
             them, and run this again",
        ))
}

/// Writes nothing, because the directories belong to Kafka's controllers. If these are started again, they migrate
/// again.
#[derive(Debug)]
struct DiscardingKeeper;

#[async_trait]
impl RollbackKeeper for DiscardingKeeper {
    async fn read_progress(&self) -> Result<RollbackProgress> {
        Ok(RollbackProgress::NotBegun)
    }

    async fn begin(&self, _plan: &RollbackPlan) -> Result<()> {
        Ok(())
    }

    async fn abandon(&self) -> Result<()> {
        Ok(())
    }

    async fn seal(&self, _plan: &RollbackPlan) -> Result<()> {
        Ok(())
    }
}
