//! The check after the point of no return: whether ZooKeeper and the old release can go.

use controller_engine::cluster_check::list_znodes_outside_chroot;
use deployment::setup::MigrationSetup;
use diagnostics::Failure;

use crate::CheckRequest;
use crate::platform::{MigrationRemains, choose_platform};
use crate::zookeeper_clients::add_connected_clients;

/// Inspects the brokers' machines or pods, and ZooKeeper if it is still running.
///
/// # Errors
/// A broker's machine can't be read.
pub async fn find_remains(setup: &MigrationSetup) -> Result<MigrationRemains, Failure> {
    let mut remains = choose_platform(setup).find_remains().await?;
    let zookeeper = &mut remains.zookeeper;
    add_connected_clients(&setup.file, zookeeper).await;
    match list_other_znodes(setup).await {
        Ok(paths) => {
            zookeeper.holds.extend(paths.iter().map(|path| format!("the znode {path} is not this cluster's")));
            zookeeper.searched.insert("its znodes, for those of other programs".to_owned());
        }
        Err(failure) => {
            zookeeper.unjudged.insert(format!("its znodes, because they can't be read: {}", failure.what()));
        }
    }
    Ok(remains)
}

async fn list_other_znodes(setup: &MigrationSetup) -> Result<Vec<String>, Failure> {
    let (zookeeper, cluster) = CheckRequest::of_setup(setup).await?.gather().await?;
    Ok([cluster.facts.zookeeper.foreign_znodes, list_znodes_outside_chroot(&zookeeper).await?].concat())
}
