//! What the controller in charge says of the brokers, in the same form whether it is one of ours or a broker. It does no IO.

use control_protocol::roll::{ReplicaSync, RollBroker, RollPlace, RollReport};
use diagnostics::{AcceptedFindings, Code};
use metadata_core::id::NodeId;

use super::{RollGoal, WaitReason};
use crate::port::{BrokerHealth, ZooKeeperHealth};

/// Which brokers are in the cluster, and in which mode. Their files can't show that, because they may have been replaced
/// since the start.
#[derive(Debug, Clone, Default)]
pub(crate) struct ClusterView {
    /// While a broker is the controller, this has only each broker's place, and whether it is in sync.
    pub(super) report: RollReport,
    /// Why no broker that has clients may be stopped now.
    pub(super) obstacles: Vec<WaitReason>,
}

impl ClusterView {
    /// From the report of our active controller.
    pub(super) fn of_report(goal: RollGoal, report: RollReport, accepted: &AcceptedFindings) -> Self {
        let obstacles =
            if goal.is_backwards() { report.list_obstacles_to_return(accepted) } else { report.list_obstacles() };
        Self { report, obstacles: obstacles.into_iter().map(WaitReason::Cluster).collect() }
    }

    /// From what ZooKeeper and the brokers say, while one of the brokers is the controller.
    pub(super) fn of_health(goal: RollGoal, health: &ZooKeeperHealth, accepted: &AcceptedFindings) -> Self {
        let mut view = Self::default();
        for (id, broker) in &health.brokers {
            let (place, sync) = match broker {
                BrokerHealth::Absent => (RollPlace::Away, ReplicaSync::OutOfSync),
                BrokerHealth::Silent => {
                    view.obstacles.push(WaitReason::Silent(*id));
                    (RollPlace::OnZooKeeper, ReplicaSync::OutOfSync)
                }
                BrokerHealth::Answering(sync) => (RollPlace::OnZooKeeper, *sync),
            };
            view.report.brokers.insert(*id, RollBroker { sync, ..RollBroker::at(place) });
        }
        view.obstacles.extend(health.obstacles.iter().cloned().map(WaitReason::Health));
        // Only a rollback may accept replicas that are out of sync.
        if goal.is_backwards() && accepted.covers_each(Code::ReplicaOutOfSync, view.list_out_of_sync()) {
            view.obstacles.clear();
        }
        view
    }

    /// For when nothing is known but the ids in `/brokers/ids`.
    pub(super) fn of_registered(ids: impl IntoIterator<Item = NodeId>) -> Self {
        let brokers = ids.into_iter().map(|id| (id, RollBroker::at(RollPlace::OnZooKeeper))).collect();
        Self { report: RollReport { brokers, ..RollReport::default() }, obstacles: Vec::new() }
    }

    /// The brokers that don't serve, or have a replica that is out of sync.
    pub(super) fn list_out_of_sync(&self) -> Vec<NodeId> {
        self.report.select(|broker| broker.sync == ReplicaSync::OutOfSync).into_iter().collect()
    }
}
