//! Reads both sides of a migration by Kafka's own controllers.

use std::sync::Arc;

use controller::zk_store;
use diagnostics::Failure;
use metadata_core::brokers::AssignedReplicas as _;
use metadata_core::error::Error;
use metadata_core::image::MetadataImage;
use metadata_core::rollback::ControllerRole as _;
use metadata_core::store::MetadataStore as _;
use store_zk::ZkStore;

use super::directory::KafkaDir;
use super::status::ZooKeeperSide;
use crate::cli::ZooKeeperTarget;

/// ZooKeeper, as a store of Kafka's controllers.
pub(super) fn store(dir: &KafkaDir, image: &MetadataImage, zookeeper: &ZooKeeperTarget) -> ZkStore {
    let version = image.metadata_version_or_lowest();
    zk_store(Arc::clone(&zookeeper.connector), &zookeeper.settings, dir.identity(image), version, None)
}

/// Reads the state of the migration in ZooKeeper.
///
/// # Errors
/// It can't be reached, refuses a read, or does not belong to a Kafka cluster.
pub async fn inspect_zookeeper(
    dir: &KafkaDir,
    image: &MetadataImage,
    zookeeper: &ZooKeeperTarget,
) -> Result<ZooKeeperSide, Failure> {
    let store = store(dir, image, zookeeper);
    let read = async {
        let governance = store.read_active_controller().await?;
        Ok::<_, Error>(ZooKeeperSide {
            connect_string: zookeeper.connector.describe(),
            controller: governance.controller,
            marker: governance.marker,
            position: store.read_position().await?,
            brokers: governance.brokers.into_iter().collect(),
            assigned: store.count_assigned_replicas().await?,
        })
    };
    read.await.map_err(|error| Failure::from(error).while_doing("can't read ZooKeeper's side of the migration"))
}
