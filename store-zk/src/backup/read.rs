//! Reads a live ZooKeeper, and writes nothing to it.

use std::collections::BTreeMap;
use std::sync::Arc;

use metadata_core::error::Result;
use zk_session::{NodeData, ZkAcl, ZkCode, ZkConnector, ZkError, ZkSession};
use znodes::backup::{BackupOrigin, BackupZnode, ZkBackup};
use znodes::znode::path::{ROOTS, ZnodeKind};

use crate::error::{connect_error, zk_error};
use crate::read::{BulkReader, ReadCounters};

/// How many access lists are requested at a time.
const LISTS_IN_FLIGHT_MAX: usize = 500;

/// The maximum number of full reads while waiting for two identical ones in a row.
const READS_MAX: u32 = 3;

/// Reads everything under Kafka's roots once. If the cluster is in use, the znodes may not all be from the same
/// moment.
///
/// # Errors
/// ZooKeeper can't be reached, or refuses a read.
pub async fn read_backup(connector: &dyn ZkConnector, origin: BackupOrigin) -> Result<ZkBackup> {
    let (backup, _) = read_until_stable(connector, origin, 1, AccessListMode::Read).await?;
    Ok(backup)
}

/// Like [`read_backup`], but without access lists. That is faster, because each list takes a request of its own.
///
/// # Errors
/// As [`read_backup`].
pub async fn read_backup_without_lists(connector: &dyn ZkConnector, origin: BackupOrigin) -> Result<ZkBackup> {
    let (backup, _) = read_until_stable(connector, origin, 1, AccessListMode::LeftOut).await?;
    Ok(backup)
}

/// Reads everything repeatedly, at most three times, until two reads in a row are the same, so that all znodes are from
/// one moment. Also returns the sorted paths that still changed between the last two reads.
///
/// # Errors
/// As [`read_backup`].
pub async fn read_backup_at_rest(connector: &dyn ZkConnector, origin: BackupOrigin) -> Result<(ZkBackup, Vec<String>)> {
    read_until_stable(connector, origin, READS_MAX, AccessListMode::Read).await
}

/// Whether access lists are read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum AccessListMode {
    Read,
    LeftOut,
}

/// Reads all znodes until two reads in a row are the same, at most `reads_max` times. Returns the last read, and the
/// paths in which it differs from the read before.
async fn read_until_stable(
    connector: &dyn ZkConnector,
    origin: BackupOrigin,
    reads_max: u32,
    lists: AccessListMode,
) -> Result<(ZkBackup, Vec<String>)> {
    let session = connector.connect().await.map_err(connect_error)?;
    session.sync("/").await.map_err(|error| zk_error("sync before the backup", error))?;
    let reader = BulkReader::new(Arc::clone(&session), Arc::<ReadCounters>::default());

    let roots = || ROOTS.iter().map(|root| (*root).to_owned()).collect();
    let mut nodes = reader.walk_with_stats(roots(), |_| true).await?;
    let mut changed_paths = Vec::new();
    for _ in 1..reads_max {
        let reread = reader.walk_with_stats(roots(), |_| true).await?;
        changed_paths = list_changed_paths(&nodes, &reread);
        nodes = reread;
        if changed_paths.is_empty() {
            break;
        }
    }

    let znodes = match lists {
        AccessListMode::Read => attach_acls(session.as_ref(), nodes).await?,
        AccessListMode::LeftOut => {
            nodes.into_iter().map(|(path, node)| to_backup_znode(path, node, ZkAcl::world_all())).collect()
        }
    };

    drop(reader);
    if let Err(error) = session.close().await {
        tracing::debug!("the session of a backup was not closed: {error}");
    }
    Ok((ZkBackup { origin, znodes }, changed_paths))
}

/// The sorted paths of the znodes that were created, changed or deleted between two reads.
fn list_changed_paths(before: &BTreeMap<String, NodeData>, after: &BTreeMap<String, NodeData>) -> Vec<String> {
    let gone = before.keys().filter(|path| !after.contains_key(*path));
    let changed = after.iter().filter(|(path, node)| before.get(*path).is_none_or(|known| known.stat != node.stat));
    let mut paths: Vec<_> = gone.chain(changed.map(|(path, _)| path)).cloned().collect();
    paths.sort_unstable();
    paths
}

async fn attach_acls(
    session: &dyn ZkSession,
    nodes: BTreeMap<String, NodeData>,
) -> Result<BTreeMap<String, BackupZnode>> {
    let mut znodes = BTreeMap::new();
    for_each_acl(session, nodes, |path, node, acl| znodes.extend([to_backup_znode(path, node, acl)])).await?;
    Ok(znodes)
}

/// Reads the access list of each node, and passes it to `visit`. Nodes that no longer exist are skipped.
pub(crate) async fn for_each_acl<N>(
    session: &dyn ZkSession,
    nodes: BTreeMap<String, N>,
    mut visit: impl FnMut(String, N, ZkAcl),
) -> Result<()> {
    let mut nodes = nodes.into_iter();
    loop {
        let chunk: Vec<_> = nodes.by_ref().take(LISTS_IN_FLIGHT_MAX).collect();
        if chunk.is_empty() {
            return Ok(());
        }
        let lists: Vec<_> = chunk.iter().map(|(path, _)| session.get_acl(path)).collect();
        for ((path, node), list) in chunk.into_iter().zip(lists) {
            match list.await {
                Ok((acl, _)) => visit(path, node, acl),
                Err(ZkError::Definite { code: ZkCode::NoNode, .. }) => {}
                Err(error) => return Err(zk_error(&format!("read of the access list of {path}"), error)),
            }
        }
    }
}

fn to_backup_znode(path: String, NodeData { data, stat }: NodeData, acl: ZkAcl) -> (String, BackupZnode) {
    let is_broker = matches!(ZnodeKind::of(&path), ZnodeKind::BrokerId(_));
    let znode = BackupZnode {
        data,
        version: stat.version.0,
        cversion: stat.cversion,
        czxid: if is_broker { Some(stat.czxid) } else { None },
        ephemeral: stat.ephemeral_owner != 0,
        acl,
    };
    (path, znode)
}
