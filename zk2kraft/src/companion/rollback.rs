//! Rolls back a migration by Kafka's own controllers, in one transaction instead of manual steps.

use std::sync::Arc;

use async_trait::async_trait;
use controller::control::Reporter;
use controller::failure::Failure;
use controller::{
    Compared, LogAtRest, LogOnDisk, RollbackOrder, RollbackReport, Showing, compare, rollback_for_others,
};
use metadata_core::error::Result;
use metadata_core::give_back::{GiveBackPlan, RollbackKeeper, RollbackProgress};
use metadata_core::record::ZkMigrationState;
use migration::rollback::RollbackPorts;

use super::directory::KafkaDir;
use super::look::store;
use crate::cli::ZooKeeper;

/// Gives ZooKeeper's controller role back to the brokers, for controllers that have stopped. Nothing is written into
/// their directories.
///
/// # Errors
/// Blocked: one of them runs, brokers are in KRaft mode, ZooKeeper lacks something that the log has, or there is no
/// longer a way back.
pub async fn rollback(
    dir: &KafkaDir,
    zookeeper: &ZooKeeper,
    order: RollbackOrder,
    reporter: &Reporter,
) -> std::result::Result<RollbackReport, Failure> {
    let log = dir.read(None).await?;
    if !order.dry_run {
        let running = dir.running(&log.image).await;
        if !running.is_empty() {
            return Err(Failure::blocked("nothing was rolled back")
                .whys(running)
                .why("as long as one of Kafka's controllers runs, it takes the role again")
                .next("stop all of them, then run the same command again at once, because no leaders are elected meanwhile"));
        }
        nothing_is_lacking(dir, &log, zookeeper, reporter).await?;
    }
    let store = Arc::new(store(dir, &log.image, zookeeper));
    let ports =
        RollbackPorts { log: Arc::new(LogAtRest(log)), role: Arc::clone(&store) as _, keeper: Arc::new(NothingKept) };
    rollback_for_others(ports, store, &dir.cluster_id, zookeeper.connector.describe(), order).await
}

/// Refuses if ZooKeeper lacks changes that Kafka's controllers have acknowledged, because these would be lost.
async fn nothing_is_lacking(
    dir: &KafkaDir,
    log: &LogOnDisk,
    zookeeper: &ZooKeeper,
    reporter: &Reporter,
) -> std::result::Result<(), Failure> {
    if log.image.zk_migration_state() != ZkMigrationState::Migration {
        return Ok(());
    }
    let store = store(dir, &log.image, zookeeper);
    let governance = metadata_core::give_back::ControllerRole::governance(&store).await.map_err(Failure::from)?;
    // Once a broker is the controller, the two sides are expected to differ.
    if governance.controller.is_none_or(|(_, epoch)| epoch.is_none()) || !governance.marker {
        return Ok(());
    }
    let showing = Showing { differences_max: 20, secrets: false };
    let compared = Compared { store: &store, connector: zookeeper.connector.as_ref(), settings: &zookeeper.settings };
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
struct NothingKept;

#[async_trait]
impl RollbackKeeper for NothingKept {
    async fn progress(&self) -> Result<RollbackProgress> {
        Ok(RollbackProgress::NotBegun)
    }

    async fn begin(&self, _plan: &GiveBackPlan) -> Result<()> {
        Ok(())
    }

    async fn abandon(&self) -> Result<()> {
        Ok(())
    }

    async fn seal(&self, _plan: &GiveBackPlan) -> Result<()> {
        Ok(())
    }
}
