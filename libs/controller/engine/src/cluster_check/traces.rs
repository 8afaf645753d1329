//! Reads who has the controller role in ZooKeeper, and whether a migration has left traces there.

use checks::{ControllerRoleHolder, MarkerState, MigrationTraces};
use diagnostics::Failure;
use metadata_core::id::{NodeId, Offset};
use zk_session::{NodeData, ReadOutcome, ZkCode, ZkConnector, ZkError, ZkRead, ZkSession};
use znodes::znode::controller::ControllerZnode;
use znodes::znode::marker::MigrationMarker;
use znodes::znode::path;

/// What these znodes say about a migration.
pub fn decode_traces(nodes: &ActivityZnodes) -> MigrationTraces {
    let role = nodes.controller.as_ref().map(|node| {
        let controller = ControllerZnode::decode(&node.data);
        let id = match &controller {
            Ok(controller) => controller.id,
            Err(_) => NodeId::NONE,
        };
        match controller {
            Ok(controller) if controller.is_kraft() => ControllerRoleHolder::KRaft(id),
            _ if node.stat.ephemeral_owner == 0 => ControllerRoleHolder::Orphaned(id),
            _ => ControllerRoleHolder::Broker(id),
        }
    });

    let marker = nodes.marker.as_ref().filter(|node| !node.data.is_empty());
    let marker = match marker.map(|node| MigrationMarker::decode(Some(&node.data))) {
        None => MarkerState::None,
        Some(Err(reason)) => MarkerState::Unreadable(reason.to_string()),
        Some(Ok(marker)) if marker.copy_is_complete() => {
            MarkerState::Copied(marker.position.last().unwrap_or(Offset(-1)))
        }
        Some(Ok(_)) => MarkerState::Begun,
    };
    MigrationTraces { role, marker }
}

/// Reads the znodes that show whether a migration is under way. Writes nothing.
///
/// # Errors
/// ZooKeeper is out of reach, or refuses a read.
pub async fn read_migration_traces(connector: &dyn ZkConnector) -> Result<MigrationTraces, Failure> {
    read_activity_znodes(connector).await.map(|nodes| decode_traces(&nodes))
}

/// Reads the znodes that show whether a cluster or a migration is active, all at the same moment.
///
/// # Errors
/// As [`read_migration_traces`].
pub async fn read_activity_znodes(connector: &dyn ZkConnector) -> Result<ActivityZnodes, Failure> {
    let session = connector.connect().await?;
    let result = read_in_one_request(session.as_ref()).await;
    if let Err(error) = session.close().await {
        tracing::debug!("can't close the ZooKeeper session: {error}");
    }
    result.map_err(|error: ZkError| Failure::from(error).while_doing("can't read ZooKeeper"))
}

/// The znodes that show whether a cluster or a migration is active.
#[derive(Debug, Default)]
pub struct ActivityZnodes {
    /// `/controller`, if it exists.
    pub controller: Option<NodeData>,
    /// `/migration`, if it exists.
    pub marker: Option<NodeData>,
    /// `/controller_epoch`, if it exists.
    pub epoch: Option<NodeData>,
}

async fn read_in_one_request(session: &dyn ZkSession) -> Result<ActivityZnodes, ZkError> {
    let paths = [path::CONTROLLER, path::MIGRATION, path::CONTROLLER_EPOCH];
    let outcomes = session.multi_read(paths.iter().map(|path| ZkRead::Data((*path).to_owned())).collect()).await?;
    let mut found = Vec::new();
    for (path, outcome) in paths.iter().zip(outcomes) {
        match outcome {
            ReadOutcome::Data(node) => found.push(Some(node)),
            ReadOutcome::Failed(code) if code != ZkCode::NoNode => return Err(ZkError::definite(code, *path)),
            ReadOutcome::Failed(_) | ReadOutcome::Children(_) => found.push(None),
        }
    }

    let mut found = found.into_iter();
    let mut next = || found.next().flatten();
    Ok(ActivityZnodes { controller: next(), marker: next(), epoch: next() })
}
