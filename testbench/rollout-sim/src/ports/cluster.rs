//! ZooKeeper.

use async_trait::async_trait;
use control_protocol::roll::{FindingSummary, ReplicaSync};
use diagnostics::{AdvisedAct, Code, Failure, NextStep};
use metadata_core::id::NodeId;
use rollout::port::{BrokerHealth, CheckOutcome, ClusterInspector, HealthObstacle, ZooKeeperHealth, ZooKeeperState};

use super::SimPorts;
use crate::world::{LogPhase, SimWorld};

/// The one rule of `check` and of the takeover that this world can break.
pub(super) fn require_all_brokers(world: &SimWorld) -> Result<(), Failure> {
    let absent = world.list_absent();
    if absent.is_empty() {
        return Ok(());
    }
    let acts = absent.iter().copied().map(AdvisedAct::MoveReplicas).chain([AdvisedAct::StartBrokers]);
    let text = "start each broker that is down, or move its replicas; then run the same command again";
    Err(Failure::blocked("not ready")
        .whys(absent.iter().map(|id| format!("broker {id} is absent")))
        .next(NextStep::asking_for(acts, text)))
}

#[async_trait(?Send)]
impl ClusterInspector for SimPorts<'_> {
    async fn read_zookeeper(&self) -> Result<ZooKeeperState, Failure> {
        self.call("read_zookeeper", |world| {
            let has_migration = world.quorum.phase != LogPhase::Waiting;
            let registered = world.list_in_zookeeper();
            Ok(ZooKeeperState {
                has_migration,
                controller: if has_migration { None } else { registered.first().copied().map(NodeId) },
                registered: registered.into_iter().map(NodeId).collect(),
            })
        })
        .await
    }

    async fn read_health(&self) -> Result<ZooKeeperHealth, Failure> {
        self.call("read_health", |world| {
            let registered = world.list_in_zookeeper();
            let mut health = ZooKeeperHealth::default();
            for (id, broker) in &world.brokers {
                let is_down = broker.has_replicas && broker.process.is_none();
                if registered.contains(id) {
                    let state = if broker.is_serving() {
                        BrokerHealth::Answering(ReplicaSync::InSync)
                    } else {
                        BrokerHealth::Silent
                    };
                    health.brokers.insert(NodeId(*id), state);
                } else if is_down {
                    health.brokers.insert(NodeId(*id), BrokerHealth::Absent);
                }
                if broker.has_replicas && !broker.is_in_sync() {
                    health.obstacles.push(HealthObstacle::Finding(FindingSummary {
                        code: Code::BrokerAbsent,
                        subjects: format!("broker {id}"),
                        cause: "it is absent".to_owned(),
                        remedy: "start it".to_owned(),
                    }));
                }
            }
            Ok(health)
        })
        .await
    }

    async fn check(&self) -> Result<CheckOutcome, Failure> {
        self.call("check", |world| {
            world.checks += 1;
            Ok(CheckOutcome {
                lines: Vec::new(),
                summary: require_all_brokers(world).map(|()| "0 blockers".to_owned()),
                is_large: false,
                has_relayed_brokers: world.route.forbids_agent,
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
