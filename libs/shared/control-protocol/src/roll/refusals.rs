//! The checks of a report that both the controllers and the command line make.

use std::collections::BTreeSet;

use diagnostics::{Acceptance, Code, Failure, OperatorAction};
use metadata_core::id::NodeId;

use super::{MessageState, RollObstacle, RollPlace, RollReport};

/// The refusal while a comparison of end offsets is missing.
const MESSAGES_UNCONFIRMED: &str = "it is not known whether a restarted broker still has its messages";

impl RollReport {
    /// Checks that no restart has lost messages.
    ///
    /// # Errors
    /// Blocked: with the partitions that have lost messages, or else with the brokers for which that is not known.
    pub fn check_nothing_lost(&self) -> Result<(), Failure> {
        let lost = self.select(|broker| matches!(broker.messages, MessageState::Lost { .. }));
        let unmeasured = self.select(|broker| broker.messages == MessageState::Unmeasured);
        if lost.is_empty() && unmeasured.is_empty() {
            return Ok(());
        }

        if lost.is_empty() {
            return Err(Failure::blocked(MESSAGES_UNCONFIRMED)
                .whys(unmeasured.iter().map(|id| {
                    format!(
                        "broker {id} has partitions without another in-sync replica, and the active controller has \
                         no end offsets of them from before the restart"
                    )
                }))
                .with_codes(unmeasured.iter().map(|id| Acceptance::new(Code::MessagesLost, id)))
                .next("check with kafka-get-offsets that these partitions are not empty, or shorter than before")
                .next_by(OperatorAction::accept_for(Code::MessagesLost, &unmeasured), "then go on"));
        }

        let losses =
            self.list_obstacles().into_iter().filter(|obstacle| matches!(obstacle, RollObstacle::MessagesLost(..)));
        Err(Failure::blocked("a restarted broker has lost messages")
            .whys(losses.map(|loss| loss.to_string()))
            .with_codes(lost.iter().map(|id| Acceptance::new(Code::MessagesLost, id)))
            .next("restart no other broker before you know why: check its log.dirs, and that its disks are mounted")
            .next("if the old directories still exist, stop the broker, put them back, and start it")
            .next_by(OperatorAction::accept_for(Code::MessagesLost, &lost), "or accept the loss"))
    }

    /// Checks that the migration may end. A broker that `is_skipped` need not answer now.
    ///
    /// # Errors
    /// Blocked: a restart has lost messages, or may have.
    pub fn check_messages_confirmed(&self, is_skipped: impl Fn(NodeId) -> bool) -> Result<(), Failure> {
        self.check_nothing_lost()?;

        let mut awaited = Vec::new();
        let mut reasons = Vec::new();
        for obstacle in self.list_obstacles() {
            if let RollObstacle::MessagesUnconfirmed(id, _) = obstacle
                && !is_skipped(id)
            {
                awaited.push(id);
                reasons.push(obstacle.to_string());
            }
        }

        if awaited.is_empty() {
            return Ok(());
        }
        Err(Failure::blocked(MESSAGES_UNCONFIRMED)
            .whys(reasons)
            .next_by(OperatorAction::AwaitBroker, "wait until the broker has answered")
            .next_by(OperatorAction::accept_for(Code::BrokerNotAsked, awaited), "or go on without knowing"))
    }

    /// Checks that the topic ids were compared for every broker that `is_selected` accepts.
    ///
    /// # Errors
    /// Blocked, with the ways out.
    pub fn check_topic_ids_compared(&self, is_selected: impl Fn(NodeId) -> bool) -> Result<(), Failure> {
        let uncompared = self.brokers.keys().copied().filter(|id| self.is_uncompared(*id) && is_selected(*id));
        let reasons: Vec<_> = uncompared.map(|id| RollObstacle::TopicIdsUncompared(id).to_string()).collect();
        if reasons.is_empty() {
            return Ok(());
        }
        Err(Failure::blocked("a broker can't be started in KRaft mode yet")
            .whys(reasons)
            .next_by(
                OperatorAction::ShowStatus,
                "start it with its old configuration where the controllers can reach it, then see which topic ids differ",
            )
            .next("if it is gone for good, reassign its replicas, and delete the topics that only it had"))
    }

    /// Checks that brokers have not vanished together, which points to a fault of the network or of ZooKeeper. Brokers
    /// with a permit, those in `restarted` and those that were away at the takeover don't count. Up to `at_once` brokers may be
    /// down, as after an interrupted roll.
    ///
    /// # Errors
    /// Blocked, with the brokers.
    pub fn check_none_vanished(&self, restarted: &BTreeSet<NodeId>, at_once: usize) -> Result<(), Failure> {
        // A broker whose topic ids were never compared has been away since the takeover.
        let is_explained =
            |id: NodeId| self.permit_holder(id).is_some() || restarted.contains(&id) || self.is_uncompared(id);
        let mut vanished = self.list(RollPlace::is_away);
        vanished.retain(|id| !is_explained(*id));

        let are_down = vanished.iter().all(|id| self.place_of(*id) == RollPlace::Down);
        let may_be_interrupted_roll = vanished.len() <= at_once && are_down;
        if vanished.len() < 2 || may_be_interrupted_roll {
            return Ok(());
        }
        Err(Failure::blocked("several brokers have left /brokers/ids, so none is restarted")
            .why(format!(
                "brokers {} are missing",
                vanished.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
            ))
            .next("find out why they have left, and run the same command again once they are back"))
    }
}
