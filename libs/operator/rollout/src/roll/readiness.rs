//! Whether a restarted broker is back.

use control_protocol::roll::{RollPlace, RollReport};
use diagnostics::Failure;
use metadata_core::id::NodeId;

use super::WaitReason;

/// The failure for an id that no broker has.
pub(super) fn no_such_broker(id: NodeId, roll: &RollReport) -> Failure {
    let known: Vec<_> = roll.list(RollPlace::is_known).iter().map(ToString::to_string).collect();
    Failure::failed(format!("there is no broker {id}"))
        .why(format!("the brokers are {}", known.join(", ")))
        .next("check the id; a new broker is listed once it has registered, which its log reports")
}

/// Lists what the roll still has to wait for; empty once `broker` is back in KRaft mode and everything is in sync.
///
/// # Errors
/// There is no such broker, or a restarted one has lost messages, or may have.
pub(super) fn list_unmet_conditions(roll: &RollReport, broker: NodeId) -> Result<Vec<WaitReason>, Failure> {
    roll.check_nothing_lost()?;
    let own_reason = match roll.place_of(broker) {
        RollPlace::Unknown => return Err(no_such_broker(broker, roll)),
        RollPlace::InKraftMode | RollPlace::FencedInKraftMode => None,
        RollPlace::Away | RollPlace::Down => Some(WaitReason::NotInKraftMode(broker)),
        RollPlace::OnZooKeeper | RollPlace::FencedOnZooKeeper => Some(WaitReason::StillOnZooKeeper(broker)),
        RollPlace::NotRegistered => Some(WaitReason::NotRegistered(broker)),
    };
    let mut reasons = Vec::from_iter(own_reason);
    reasons.extend(roll.list_obstacles().into_iter().map(WaitReason::Cluster));
    Ok(reasons)
}

#[cfg(test)]
mod tests {
    use control_protocol::roll::{MessageState, PartitionSample, RollObstacle};
    use diagnostics::ExitStatus;

    use super::*;

    #[test]
    fn a_broker_is_back_if_it_was_there_and_is_in_kraft_mode() {
        use RollPlace::{Away, InKraftMode, NotRegistered, OnZooKeeper};
        let mut roll = RollReport::default();
        for (id, place) in [(0, InKraftMode), (1, OnZooKeeper), (2, Away), (3, InKraftMode), (5, NotRegistered)] {
            roll.broker_mut(NodeId(id)).place = place;
        }
        for (broker, expected) in [
            (0, Ok(vec![])),
            (1, Ok(vec![WaitReason::StillOnZooKeeper(NodeId(1))])),
            (2, Ok(vec![WaitReason::NotInKraftMode(NodeId(2))])),
            (5, Ok(vec![WaitReason::NotRegistered(NodeId(5))])),
            (77, Err(ExitStatus::Failed)),
        ] {
            assert_eq!(
                list_unmet_conditions(&roll, NodeId(broker)).map_err(|failure| failure.exit()),
                expected,
                "{broker}"
            );
        }
        let mut emptied = roll.clone();
        emptied.broker_mut(NodeId(0)).messages =
            MessageState::Lost { offsets: PartitionSample::default(), unconfirmed: None };
        assert_eq!(list_unmet_conditions(&emptied, NodeId(0)).unwrap_err().exit(), ExitStatus::Blocked);
        let lag = RollObstacle::UnderReplicated(["t-0".to_owned()].into_iter().collect());
        roll.cluster_obstacles.push(lag.clone());
        assert_eq!(list_unmet_conditions(&roll, NodeId(0)).unwrap(), [WaitReason::Cluster(lag)]);
    }
}
