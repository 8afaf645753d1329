//! Chooses the next step of a roll after which the brokers run in ZooKeeper mode: a rollback, or the restarts before
//! the takeover. It does no IO.

use std::collections::{BTreeMap, BTreeSet};

use control_protocol::roll::{ReplicaSync, RollPlace, RollReport};
use diagnostics::{AcceptedFindings, Code, Failure};
use metadata_core::id::NodeId;

use super::{RollGoal, RollStep, WaitReason};
use crate::broker_file::derive_returned_file;
use crate::port::{BrokerHealth, BrokerState, ZooKeeperHealth};
use crate::survey::BrokerStates;
use crate::wording::{advise_on_absent_broker, advise_on_leaving_behind};

/// In which mode a broker is a part of the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum MemberMode {
    /// It is not a part of the cluster.
    Absent,
    OnZooKeeper,
    InKraftMode,
    /// It has last registered in KRaft mode, and is fenced.
    FencedInKraftMode,
}

#[derive(Debug, Clone, Copy)]
struct ClusterMember {
    mode: MemberMode,
    sync: ReplicaSync,
    /// It has not registered since a permit was granted for it, so it may have been stopped although it still seems to
    /// serve.
    has_open_permit: bool,
}

impl ClusterMember {
    fn new(mode: MemberMode, sync: ReplicaSync) -> Self {
        Self { mode, sync, has_open_permit: false }
    }
}

/// Which brokers serve clients in which mode, according to whichever controller is in charge. The brokers' files can't
/// show that, because they may have been replaced since the start.
#[derive(Debug, Default)]
pub(crate) struct ClusterMembers {
    brokers: BTreeMap<NodeId, ClusterMember>,
    /// Why none of them may be stopped now.
    pub(crate) obstacles: Vec<WaitReason>,
}

impl ClusterMembers {
    /// From the report of our active controller.
    pub(crate) fn of_report(report: &RollReport, accepted: &AcceptedFindings) -> Self {
        let mut brokers = BTreeMap::new();
        for (id, broker) in &report.brokers {
            let mode = match broker.place {
                RollPlace::OnZooKeeper | RollPlace::FencedOnZooKeeper => MemberMode::OnZooKeeper,
                RollPlace::InKraftMode => MemberMode::InKraftMode,
                RollPlace::FencedInKraftMode => MemberMode::FencedInKraftMode,
                RollPlace::Unknown | RollPlace::NotRegistered | RollPlace::Away | RollPlace::Down => MemberMode::Absent,
            };
            let has_open_permit = broker.permit_holder.is_some();
            brokers.insert(*id, ClusterMember { mode, sync: broker.sync, has_open_permit });
        }
        let obstacles = report.list_obstacles_to_return(accepted).into_iter().map(WaitReason::Cluster).collect();
        Self { brokers, obstacles }
    }

    /// From what ZooKeeper and the brokers say, while one of the brokers is the controller.
    pub(crate) fn of_health(health: &ZooKeeperHealth, accepted: &AcceptedFindings) -> Self {
        let mut members = Self::default();
        for (id, broker) in &health.brokers {
            let member = match broker {
                BrokerHealth::Absent => ClusterMember::new(MemberMode::Absent, ReplicaSync::OutOfSync),
                BrokerHealth::Silent => {
                    members.obstacles.push(WaitReason::Silent(*id));
                    ClusterMember::new(MemberMode::OnZooKeeper, ReplicaSync::OutOfSync)
                }
                BrokerHealth::Answering(sync) => ClusterMember::new(MemberMode::OnZooKeeper, *sync),
            };
            members.brokers.insert(*id, member);
        }
        members.obstacles.extend(health.obstacles.iter().cloned().map(WaitReason::Health));
        if accepted.covers_each(Code::ReplicaOutOfSync, members.list_out_of_sync()) {
            members.obstacles.clear();
        }
        members
    }

    /// For when nothing is known but the ids in `/brokers/ids`.
    pub(crate) fn of_registered(ids: impl IntoIterator<Item = NodeId>) -> Self {
        let member = ClusterMember::new(MemberMode::OnZooKeeper, ReplicaSync::InSync);
        Self { brokers: ids.into_iter().map(|id| (id, member)).collect(), obstacles: Vec::new() }
    }

    pub(crate) fn mode_of(&self, id: NodeId) -> MemberMode {
        match self.brokers.get(&id) {
            Some(member) => member.mode,
            None => MemberMode::Absent,
        }
    }

    pub(crate) fn list(&self, mode: MemberMode) -> Vec<NodeId> {
        self.brokers.iter().filter(|(_, member)| member.mode == mode).map(|(id, _)| *id).collect()
    }

    /// The brokers that don't serve, or have a replica that is out of sync.
    pub(super) fn list_out_of_sync(&self) -> Vec<NodeId> {
        self.brokers.iter().filter(|(_, member)| member.sync == ReplicaSync::OutOfSync).map(|(id, _)| *id).collect()
    }

    pub(super) fn is_serving(&self, id: NodeId) -> bool {
        matches!(self.mode_of(id), MemberMode::OnZooKeeper | MemberMode::InKraftMode)
    }

    pub(super) fn has_open_permit(&self, id: NodeId) -> bool {
        self.brokers.get(&id).is_some_and(|member| member.has_open_permit)
    }

    /// Whether a restarted broker has registered in ZooKeeper mode since its restart.
    pub(super) fn has_arrived(&self, id: NodeId) -> bool {
        self.mode_of(id) == MemberMode::OnZooKeeper && !self.has_open_permit(id)
    }
}

/// What a broker needs from a roll.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum BrokerNeed {
    /// No roll with this goal has touched it, and none has to.
    Nothing,
    /// It is back from its restart.
    Done,
    /// Waiting is enough: its process should register by itself, or it has exited and its session is about to end.
    Wait,
    /// It is down, and others can't get in sync without it.
    Start,
    /// Its process is not in the cluster, and will not join it without a restart.
    Replacement,
    /// It serves clients, so it must wait for its turn to be restarted.
    Restart,
}

impl BrokerNeed {
    pub(crate) fn of(goal: RollGoal, id: NodeId, state: &BrokerState, members: &ClusterMembers) -> Self {
        // `is_due`: the broker still has to be switched. `is_begun`: a roll has left traces that concern this goal.
        let (is_due, is_begun) = match goal {
            // Another operator has taken it to KRaft mode since this roll was planned.
            RollGoal::Migration if state.file.is_for_kraft_mode() => (false, false),
            RollGoal::Migration => (!state.file.has_migration_settings(), state.file.has_migration_block()),
            RollGoal::Plain => (state.file.has_migration_block(), state.has_original_file),
            RollGoal::ZooKeeper => (
                state.is_switched() || members.mode_of(id) == MemberMode::InKraftMode,
                state.zookeeper_file.is_some() || members.mode_of(id) == MemberMode::FencedInKraftMode,
            ),
            RollGoal::Kraft => (false, false),
        };
        let is_serving = members.is_serving(id);
        if !is_due && !is_begun {
            return Self::Nothing;
        }

        // This applies even if no process was found. The process may have been overlooked, and a broker that serves
        // must not be stopped out of turn.
        if is_due && is_serving {
            return Self::Restart;
        }
        if is_serving {
            let is_back = state.is_running && !members.has_open_permit(id);
            return if is_back { Self::Done } else { Self::Wait };
        }
        if !state.is_running {
            return Self::Start;
        }
        if is_due && goal.is_backwards() { Self::Replacement } else { Self::Wait }
    }

    pub(crate) fn requires_switch(self) -> bool {
        matches!(self, Self::Start | Self::Replacement | Self::Restart)
    }
}

/// Whether a broker is out of the cluster, and no switch could bring it back: either it already has its old file again,
/// or that file can't be derived.
fn is_beyond_help(goal: RollGoal, id: NodeId, state: &BrokerState, members: &ClusterMembers) -> bool {
    let can_be_switched = if goal == RollGoal::Plain {
        state.file.has_migration_block()
    } else {
        state.is_switched() && derive_returned_file(state).is_ok()
    };
    !members.is_serving(id) && !can_be_switched
}

/// Lists what each broker needs. A broker whose machine can't be read is left out if it already serves in ZooKeeper
/// mode and that is the whole goal, or if it `may_be_left` behind in a rollback.
///
/// # Errors
/// The machine of any other broker can't be read.
pub(crate) fn list_needs(
    goal: RollGoal,
    machines: &BrokerStates,
    members: &ClusterMembers,
    may_be_left: impl Fn(NodeId) -> bool,
) -> Result<Vec<(NodeId, BrokerNeed)>, Failure> {
    let mut needs = Vec::new();
    for (id, state) in machines {
        let is_in_place = goal == RollGoal::ZooKeeper && members.mode_of(*id) == MemberMode::OnZooKeeper;
        let can_be_left = goal.is_backwards() && may_be_left(*id);
        match state {
            Ok(state) if can_be_left && is_beyond_help(goal, *id, state, members) => {}
            Ok(state) => needs.push((*id, BrokerNeed::of(goal, *id, state, members))),
            Err(_) if is_in_place || can_be_left => {}
            Err(failure) => {
                let failure = failure
                    .clone()
                    .while_doing(format!("broker {id} can't be inspected"))
                    .next(advise_on_absent_broker(*id));
                if goal.is_backwards() {
                    return Err(failure.next(advise_on_leaving_behind(&[*id].into())));
                }
                return Err(failure);
            }
        }
    }
    Ok(needs)
}

/// The next step. `restarted` are the brokers that this roll has restarted, and that are not back yet.
pub(crate) fn decide_next_step(
    goal: RollGoal,
    needs: &[(NodeId, BrokerNeed)],
    members: &ClusterMembers,
    restarted: &BTreeSet<NodeId>,
    is_interrupted: bool,
) -> RollStep {
    let select =
        |need| needs.iter().filter(move |(id, other)| *other == need && !restarted.contains(id)).map(|(id, _)| *id);
    let not_back: Vec<_> = restarted.iter().copied().filter(|id| !members.has_arrived(*id)).collect();

    let mut out_of_turn = select(BrokerNeed::Start).next();
    // Clients may still be using a broker that only the controllers can't reach, so such brokers are also restarted one
    // at a time.
    if out_of_turn.is_none() && not_back.is_empty() {
        out_of_turn = select(BrokerNeed::Replacement).next();
    }
    if is_interrupted && (restarted.is_empty() || out_of_turn.is_some()) {
        return RollStep::Stop;
    }
    if let Some(id) = out_of_turn {
        return RollStep::Restart([id].into());
    }

    let mut reasons: Vec<_> =
        not_back.into_iter().chain(select(BrokerNeed::Wait)).map(WaitReason::NotBackOnZooKeeper).collect();
    // A rollback that has nothing to do can ignore the obstacles. On the way forward they always count, because a broker
    // that does not answer may still need its restart.
    let has_work = !restarted.is_empty() || needs.iter().any(|(_, need)| *need != BrokerNeed::Nothing);
    if !goal.is_backwards() || has_work {
        reasons.extend(members.obstacles.iter().cloned());
    }
    if !reasons.is_empty() {
        return RollStep::Wait(reasons);
    }

    match select(BrokerNeed::Restart).next() {
        Some(id) => RollStep::Restart([id].into()),
        None => RollStep::Done,
    }
}

#[cfg(test)]
mod tests {

    use control_protocol::roll::{DualWriteState, FindingSummary, RollObstacle};

    use super::BrokerNeed::{Done, Nothing, Replacement, Restart, Start, Wait};
    use super::*;
    use crate::broker_file::ConfigFile;
    use crate::port::HealthObstacle;

    const ONE: NodeId = NodeId(1);

    #[test]
    fn what_runs_decides_and_only_a_broker_that_serves_waits_for_its_turn() {
        // The copies beside its file, whether that is for KRaft mode, whether it has a process, and where it serves.
        for (copies, is_for_kraft, is_running, serves, expected) in [
            (0, false, true, "zookeeper", Nothing),
            (0, false, false, "", Nothing),
            (0, false, true, "kraft", Restart),
            (2, true, true, "kraft", Restart),
            (2, false, true, "kraft", Restart),
            (2, true, false, "kraft", Restart),
            (2, true, true, "", Replacement),
            (2, false, true, "", Replacement),
            (2, true, false, "", Start),
            (1, false, false, "", Start),
            (1, false, true, "", Wait),
            (1, false, false, "zookeeper", Wait),
            (1, false, true, "zookeeper", Done),
        ] {
            let state = BrokerState {
                file: ConfigFile::new(if is_for_kraft { "process.roles=broker" } else { "" }),
                zookeeper_file: (copies > 0).then(ConfigFile::default),
                kraft_file: (copies > 1).then(ConfigFile::default),
                is_running,
                ..BrokerState::default()
            };
            let mode = match serves {
                "zookeeper" => MemberMode::OnZooKeeper,
                "kraft" => MemberMode::InKraftMode,
                _ => MemberMode::Absent,
            };
            let brokers = [(ONE, ClusterMember::new(mode, ReplicaSync::InSync))].into();
            let members = ClusterMembers { brokers, ..ClusterMembers::default() };
            assert_eq!(BrokerNeed::of(RollGoal::ZooKeeper, ONE, &state, &members), expected, "{state:?}, {serves}");
        }
    }

    #[test]
    fn a_broker_in_kraft_mode_gets_no_migration_settings_even_if_it_is_down() {
        let state = BrokerState { file: ConfigFile::new("process.roles=broker"), ..BrokerState::default() };
        assert_eq!(BrokerNeed::of(RollGoal::Migration, ONE, &state, &ClusterMembers::default()), Nothing);
    }

    fn list_reasons(goal: RollGoal, members: &ClusterMembers) -> Vec<WaitReason> {
        match decide_next_step(goal, &[(NodeId(2), Restart)], members, &[ONE].into(), false) {
            RollStep::Wait(reasons) => reasons,
            _ => Vec::new(),
        }
    }

    #[test]
    fn a_returned_broker_is_waited_for_even_while_it_seems_to_be_in_sync() {
        let at = |place| {
            let mut report = RollReport::default();
            report.broker_mut(ONE).place = place;
            report
        };
        let back = at(RollPlace::OnZooKeeper);
        let mut lagging = RollReport { cluster_obstacles: vec![RollObstacle::BrokerFenced(NodeId(3))], ..back.clone() };
        lagging.broker_mut(NodeId(3)).sync = ReplicaSync::OutOfSync;
        let mut both_lag = lagging.clone();
        both_lag.broker_mut(ONE).sync = ReplicaSync::OutOfSync;
        let blocker = RollObstacle::StartBlocked(FindingSummary {
            code: Code::TooFewReplicas,
            subjects: "topic t".to_owned(),
            cause: "a cause".to_owned(),
            remedy: "a remedy".to_owned(),
        });
        for (report, accepted, count) in [
            (at(RollPlace::InKraftMode), "REPLICA_OUT_OF_SYNC:*", 1),
            (at(RollPlace::Away), "REPLICA_OUT_OF_SYNC:*", 1),
            (
                RollReport { dual_write: DualWriteState::Stopped { reasons: Vec::new() }, ..back },
                "REPLICA_OUT_OF_SYNC:*",
                1,
            ),
            (lagging.clone(), "", 1),
            (lagging.clone(), "REPLICA_OUT_OF_SYNC:3", 0),
            (both_lag, "REPLICA_OUT_OF_SYNC:3", 1),
            (RollReport { cluster_obstacles: vec![blocker], ..lagging }, "", 0),
        ] {
            assert_eq!(
                list_reasons(RollGoal::ZooKeeper, &ClusterMembers::of_report(&report, &accepted.parse().unwrap()))
                    .len(),
                count,
                "{report:?}"
            );
        }
    }

    #[test]
    fn a_restart_before_the_takeover_waits_for_whatever_is_unknown() {
        let with = |broker| ZooKeeperHealth { brokers: [(ONE, broker)].into(), ..ZooKeeperHealth::default() };
        let back = with(BrokerHealth::Answering(ReplicaSync::InSync));
        let unreadable = HealthObstacle::MetadataUnreadable;
        for (health, expected) in [
            (back.clone(), None),
            (with(BrokerHealth::Silent), Some(WaitReason::Silent(ONE))),
            (with(BrokerHealth::Absent), Some(WaitReason::NotBackOnZooKeeper(ONE))),
            (ZooKeeperHealth::default(), Some(WaitReason::NotBackOnZooKeeper(ONE))),
            (ZooKeeperHealth { obstacles: vec![unreadable.clone()], ..back }, Some(WaitReason::Health(unreadable))),
        ] {
            let members = ClusterMembers::of_health(&health, &Default::default());
            assert_eq!(list_reasons(RollGoal::Migration, &members), Vec::from_iter(expected));
        }
    }
}
