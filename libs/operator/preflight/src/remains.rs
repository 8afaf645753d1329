//! The check after the point of no return: whether ZooKeeper and the old release can go.

use std::collections::BTreeSet;

use deployment::setup::MigrationSetup;
use diagnostics::Failure;

use crate::CheckRequest;
use crate::gather::list_znodes_outside_chroot;
use crate::platform::choose_platform;

/// What still needs ZooKeeper or the old release, in sentences.
#[derive(Debug, Clone)]
pub struct MigrationRemains {
    /// What uses ZooKeeper, or has its data there.
    pub holds_on_zookeeper: BTreeSet<String>,
    /// What uses the old release of Kafka.
    pub holds_on_old_release: BTreeSet<String>,
    /// Whether the other programs beside the brokers were seen. For pods they are not.
    pub were_machines_inspected: bool,
    /// Whether ZooKeeper was searched for the znodes of other programs.
    pub has_zookeeper_answered: bool,
}

/// Inspects the brokers' machines, and ZooKeeper if it still runs.
///
/// # Errors
/// A broker's machine can't be read.
pub async fn find_remains(setup: &MigrationSetup) -> Result<MigrationRemains, Failure> {
    let holds = choose_platform(setup).find_holds().await?;
    let were_machines_inspected = holds.is_some();
    let mut holds = holds.unwrap_or_default();
    let others = list_other_znodes(setup).await;
    for path in others.iter().flatten() {
        holds.on_zookeeper.insert(format!("the znode {path} is not this cluster's"));
    }
    Ok(MigrationRemains {
        holds_on_zookeeper: holds.on_zookeeper,
        holds_on_old_release: holds.on_old_release,
        were_machines_inspected,
        has_zookeeper_answered: others.is_ok(),
    })
}

async fn list_other_znodes(setup: &MigrationSetup) -> Result<Vec<String>, Failure> {
    let (zookeeper, cluster) = CheckRequest::of_setup(setup).await?.gather().await?;
    Ok([cluster.facts.zookeeper.foreign_znodes, list_znodes_outside_chroot(&zookeeper).await?].concat())
}
