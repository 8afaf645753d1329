//! A controller whose file has no `zookeeper.connect`: that of a new cluster, or one that stays after the finalization.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use async_trait::async_trait;
use diagnostics::{Failure, FailureCode};
use metadata_core::brokers::{BrokerIds, BrokerPresence};
use metadata_core::id::NodeId;
use metadata_core::record::ZkMigrationState;
use metadata_core::uuid::Uuid;
use zk_session::{ConnectError, ZkConnector, ZkSession};

/// Stands where the parts for a migration expect a ZooKeeper. It has no address, so it can't open a connection.
pub(crate) struct NoZooKeeper;

#[async_trait]
impl ZkConnector for NoZooKeeper {
    async fn connect(&self) -> Result<Arc<dyn ZkSession>, ConnectError> {
        Err(ConnectError::Config("the controller's file has no zookeeper.connect".to_owned()))
    }

    fn describe(&self) -> String {
        "none".to_owned()
    }
}

#[async_trait]
impl BrokerIds for NoZooKeeper {
    /// Never answers. An empty list would claim that no broker runs in ZooKeeper mode, which this controller can't know.
    async fn next_brokers(&mut self) -> metadata_core::error::Result<BTreeMap<NodeId, BrokerPresence>> {
        std::future::pending().await
    }
}

/// Checks that a log in this state can go on without ZooKeeper.
///
/// # Errors
/// It is in the middle of a migration.
pub(crate) fn check_not_migrating(state: ZkMigrationState) -> Result<(), Failure> {
    if matches!(state, ZkMigrationState::None | ZkMigrationState::PostMigration) {
        return Ok(());
    }
    Err(Failure::blocked("this controller can't run without ZooKeeper")
        .classify(FailureCode::ZookeeperNeeded)
        .why(format!("its log is in state {state}, and its file has no zookeeper.connect"))
        .next("put the ZooKeeper settings back, and remove them only once this controller's status says that the migration is finalized"))
}

/// Checks the id with which an empty directory is to be formatted. `wants_migration` is whether the file has
/// `zookeeper.metadata.migration.enable=true`.
///
/// # Errors
/// There is none, it is not one that Kafka would generate, or the file is that of a migration.
pub(crate) fn check_new_cluster_id(
    id: Option<&str>,
    wants_migration: bool,
    data_dir: &Path,
) -> Result<String, Failure> {
    let to_migrate = "to migrate a cluster, set zookeeper.connect as its brokers have it";
    let Some(id) = id else {
        return Err(Failure::usage(format!("it is not known which cluster {} is for", data_dir.display()))
            .classify(FailureCode::ClusterIdMissing)
            .why("the directory is not formatted, the controller's file has no zookeeper.connect, and no cluster id is given")
            .next(to_migrate)
            .next("for a cluster without ZooKeeper, give every controller the same id; `kafka-storage.sh random-uuid` makes a new one"));
    };
    // A log that begins without ZooKeeper can never take a copy.
    if wants_migration {
        return Err(Failure::usage("the controller's file enables a migration, but has no zookeeper.connect")
            .classify(FailureCode::ConfigInvalid)
            .next(to_migrate)
            .next("for a cluster without ZooKeeper, remove zookeeper.metadata.migration.enable"));
    }
    // Brokers compare the text, so another spelling of the same id would not do.
    if !id.parse::<Uuid>().is_ok_and(|uuid| !uuid.is_zero() && uuid.to_string() == id) {
        return Err(Failure::usage(format!("{id:?} is not a cluster id"))
            .classify(FailureCode::ConfigInvalid)
            .why("an id has 22 characters of URL-safe Base64, and is not zero")
            .next("make one with `kafka-storage.sh random-uuid`"));
    }
    Ok(id.to_owned())
}
