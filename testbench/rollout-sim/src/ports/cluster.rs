//! ZooKeeper.

use async_trait::async_trait;
use diagnostics::Failure;
use rollout::port::{CheckVerdict, ClusterInspector, ZooKeeperHealth, ZooKeeperState};

use super::SimPorts;
use crate::world::{LogPhase, SimWorld};

/// The one rule of `check` and of the takeover that this world can break.
pub(super) fn require_all_brokers(world: &SimWorld) -> Result<(), Failure> {
    let absent = world.describe_absent();
    if absent.is_empty() {
        Ok(())
    } else {
        Err(Failure::blocked("not ready")
            .whys(absent)
            .next("start each broker that is down, or move its replicas; then run the same command again"))
    }
}

#[async_trait(?Send)]
impl ClusterInspector for SimPorts<'_> {
    async fn read_zookeeper(&self) -> Result<ZooKeeperState, Failure> {
        self.call("read_zookeeper", |world| {
            let (has_migration, registered) = (world.quorum.phase != LogPhase::Waiting, world.list_in_zookeeper());
            Ok(ZooKeeperState {
                has_migration,
                controller: registered.first().copied().filter(|_| !has_migration),
                registered,
            })
        })
        .await
    }

    async fn read_health(&self) -> Result<ZooKeeperHealth, Failure> {
        self.call("read_health", |world| {
            let serving = world.brokers.iter().filter(|(_, it)| it.is_serving());
            Ok(ZooKeeperHealth {
                registered: world.list_in_zookeeper(),
                answering: serving.map(|(id, _)| *id).collect(),
                obstacles: world.describe_absent(),
                out_of_sync: world
                    .brokers
                    .iter()
                    .filter(|(_, it)| it.has_replicas && it.process.is_none())
                    .map(|(id, _)| *id)
                    .collect(),
                too_few_replicas: Vec::new(),
            })
        })
        .await
    }

    async fn check(&self) -> Result<CheckVerdict, Failure> {
        self.call("check", |world| {
            Ok(CheckVerdict {
                lines: Vec::new(),
                summary: require_all_brokers(world).map(|()| "0 blockers".to_owned()),
                is_large: false,
            })
        })
        .await
    }

    async fn save_installation(&self) -> Result<String, Failure> {
        self.call("save_installation", |_| Ok("a page".to_owned())).await
    }

    async fn save_backup(&self) -> Result<String, Failure> {
        self.call("save_backup", |_| Ok("a backup".to_owned())).await
    }
}
