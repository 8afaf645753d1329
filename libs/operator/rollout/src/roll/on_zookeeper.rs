//! The next step of a roll after which the brokers run on ZooKeeper: the way back, and the restarts before the
//! takeover. Pure.

use std::collections::BTreeSet;

use control_protocol::roll::RollReport;
use diagnostics::{AcceptedFindings, Code, Failure};

use super::{RollGoal, RollStep};
use crate::broker_file::derive_returned_file;
use crate::port::{BrokerState, ZooKeeperHealth};
use crate::survey::BrokerStates;
use crate::wording::{advise_on_absent_broker, advise_on_leaving_behind};

/// Who serves clients in which mode, according to whichever controller is in charge. No file is evidence of that.
#[derive(Debug, Default)]
pub(crate) struct ClusterMembers {
    pub(crate) on_zookeeper: BTreeSet<i32>,
    pub(crate) in_kraft_mode: BTreeSet<i32>,
    /// Those that have last registered in KRaft mode, and are fenced.
    pub(crate) fenced_in_kraft_mode: BTreeSet<i32>,
    /// Those that have not registered since their permit, so that they may only seem to serve.
    pub(crate) with_open_permit: BTreeSet<i32>,
    /// Why none of them may be stopped now.
    pub(crate) obstacles: Vec<String>,
    /// The brokers that don't serve, or have a replica that is out of sync.
    pub(crate) out_of_sync: BTreeSet<i32>,
}

impl ClusterMembers {
    pub(crate) fn of_report(report: &RollReport, accepted: &AcceptedFindings) -> Self {
        let (in_kraft_mode, fenced_in_kraft_mode) =
            report.in_kraft_mode.iter().partition(|id| report.serving.contains(id));
        Self {
            on_zookeeper: report.remaining.iter().copied().filter(|id| !report.away.contains(id)).collect(),
            with_open_permit: report.permitted.keys().copied().collect(),
            in_kraft_mode,
            fenced_in_kraft_mode,
            obstacles: report.list_obstacles_to_return(accepted),
            out_of_sync: report.out_of_sync.iter().copied().collect(),
        }
    }

    pub(crate) fn of_health(health: &ZooKeeperHealth, accepted: &AcceptedFindings) -> Self {
        let silent = health.registered.difference(&health.answering).map(|id| format!("broker {id} does not answer"));
        let out_of_sync = &health.out_of_sync | &(&health.registered - &health.answering);
        let is_accepted = accepted.covers_each(Code::ReplicaOutOfSync, &out_of_sync);
        Self {
            on_zookeeper: health.registered.clone(),
            obstacles: silent.chain(health.obstacles.iter().cloned()).filter(|_| !is_accepted).collect(),
            out_of_sync,
            ..Self::default()
        }
    }

    pub(super) fn is_serving(&self, id: i32) -> bool {
        self.on_zookeeper.contains(&id) || self.in_kraft_mode.contains(&id)
    }

    /// Whether a broker that was restarted has registered as it should.
    pub(super) fn has_arrived(&self, id: i32) -> bool {
        self.on_zookeeper.contains(&id) && !self.with_open_permit.contains(&id)
    }
}

/// What a broker needs from a roll.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum BrokerNeed {
    /// No such roll has touched it, and none has to.
    Nothing,
    /// It is back from its restart.
    Done,
    /// It has a process that should register by itself.
    Time,
    /// It is down, and others can't get in sync without it.
    Start,
    /// Its process is out of the cluster, and will stay so.
    Replacement,
    /// It serves clients, so it waits for its turn.
    Restart,
}

impl BrokerNeed {
    pub(crate) fn of(goal: RollGoal, id: i32, state: &BrokerState, members: &ClusterMembers) -> Self {
        let (is_due, is_begun) = match goal {
            RollGoal::MigrationMode => (!state.file.has_migration_settings(), state.file.has_migration_block()),
            RollGoal::PlainMode => (state.file.has_migration_block(), state.has_original_file),
            RollGoal::ZooKeeperMode => (
                state.is_switched() || members.in_kraft_mode.contains(&id),
                state.zookeeper_file.is_some() || members.fenced_in_kraft_mode.contains(&id),
            ),
            RollGoal::KraftMode => (false, false),
        };
        match (is_due, members.is_serving(id), state.is_running) {
            (false, ..) if !is_begun => Self::Nothing,
            // A process may be overlooked, and a broker that serves must not be stopped out of turn.
            (true, true, _) => Self::Restart,
            (false, true, true) => Self::Done,
            (_, false, false) => Self::Start,
            (true, false, true) if goal.is_backwards() => Self::Replacement,
            (_, false, true) | (false, true, false) => Self::Time,
        }
    }

    pub(crate) fn takes_a_switch(self) -> bool {
        matches!(self, Self::Start | Self::Replacement | Self::Restart)
    }
}

/// Whether a broker is out of the cluster although it has its old file again, or has no such file.
fn is_beyond_help(goal: RollGoal, id: i32, state: &BrokerState, members: &ClusterMembers) -> bool {
    let can_be_switched = if goal == RollGoal::PlainMode {
        state.file.has_migration_block()
    } else {
        state.is_switched() && derive_returned_file(state).is_ok()
    };
    !members.is_serving(id) && !can_be_switched
}

/// What each broker needs. One whose machine can't be seen is left out if it serves on ZooKeeper and is only meant to,
/// or if it `may_be_left` behind.
///
/// # Errors
/// Any other machine can't be seen.
pub(crate) fn list_needs(
    goal: RollGoal,
    machines: &BrokerStates,
    members: &ClusterMembers,
    may_be_left: impl Fn(i32) -> bool,
) -> Result<Vec<(i32, BrokerNeed)>, Failure> {
    let mut needs = Vec::new();
    for (id, state) in machines {
        match state {
            Ok(state) if may_be_left(*id) && goal.is_backwards() && is_beyond_help(goal, *id, state, members) => {}
            Ok(state) => needs.push((*id, BrokerNeed::of(goal, *id, state, members))),
            Err(_)
                if goal == RollGoal::ZooKeeperMode && members.on_zookeeper.contains(id)
                    || goal.is_backwards() && may_be_left(*id) => {}
            Err(failure) => {
                let failure = failure
                    .clone()
                    .while_doing(format!("broker {id} can't be seen"))
                    .next(advise_on_absent_broker(*id));
                return Err(if goal.is_backwards() { failure.next(advise_on_leaving_behind([id])) } else { failure });
            }
        }
    }
    Ok(needs)
}

/// The next step. `restarted` are the brokers that this roll has restarted, and that are not back yet.
pub(crate) fn decide_next_step(
    goal: RollGoal,
    needs: &[(i32, BrokerNeed)],
    members: &ClusterMembers,
    restarted: &BTreeSet<i32>,
    is_interrupted: bool,
) -> RollStep {
    let select = |need| needs.iter().filter(move |(id, it)| *it == need && !restarted.contains(id)).map(|(id, _)| *id);
    let late: Vec<_> = restarted.iter().copied().filter(|id| !members.has_arrived(*id)).collect();
    // Clients may still use a broker that only the controllers can't reach, so those go one at a time too.
    let out_of_turn =
        select(BrokerNeed::Start).chain(select(BrokerNeed::Replacement).filter(|_| late.is_empty())).next();
    if is_interrupted && (restarted.is_empty() || out_of_turn.is_some()) {
        return RollStep::Stop;
    }
    if let Some(id) = out_of_turn {
        return RollStep::Restart([id].into());
    }
    let describe = |id| format!("broker {id} is not back in ZooKeeper mode yet");
    let mut reasons: Vec<_> = late.into_iter().chain(select(BrokerNeed::Time)).map(describe).collect();
    // Forwards, a broker that does not answer may be one that is due.
    if !goal.is_backwards() || !restarted.is_empty() || needs.iter().any(|(_, need)| *need != BrokerNeed::Nothing) {
        reasons.extend(members.obstacles.iter().cloned());
    }
    match select(BrokerNeed::Restart).next() {
        _ if !reasons.is_empty() => RollStep::Wait(reasons),
        Some(id) => RollStep::Restart([id].into()),
        None => RollStep::Done,
    }
}

#[cfg(test)]
mod tests {

    use super::BrokerNeed::{Done, Nothing, Replacement, Restart, Start, Time};
    use super::*;
    use crate::broker_file::ConfigFile;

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
            (1, false, true, "", Time),
            (1, false, false, "zookeeper", Time),
            (1, false, true, "zookeeper", Done),
        ] {
            let state = BrokerState {
                file: ConfigFile::new(if is_for_kraft { "process.roles=broker" } else { "" }),
                zookeeper_file: (copies > 0).then(ConfigFile::default),
                kraft_file: (copies > 1).then(ConfigFile::default),
                is_running,
                ..BrokerState::default()
            };
            let [on_zookeeper, in_kraft_mode] =
                ["zookeeper", "kraft"].map(|it| BTreeSet::from_iter((it == serves).then_some(1)));
            let members = ClusterMembers { on_zookeeper, in_kraft_mode, ..ClusterMembers::default() };
            assert_eq!(BrokerNeed::of(RollGoal::ZooKeeperMode, 1, &state, &members), expected, "{state:?}, {serves}");
        }
    }

    fn list_reasons(goal: RollGoal, members: &ClusterMembers) -> Vec<String> {
        match decide_next_step(goal, &[(2, Restart)], members, &[1].into(), false) {
            RollStep::Wait(reasons) => reasons,
            _ => Vec::new(),
        }
    }

    #[test]
    fn a_returned_broker_is_waited_for_even_while_it_seems_to_be_in_sync() {
        let (back, reasons) = (RollReport { remaining: vec![1], ..RollReport::default() }, vec!["a reason".to_owned()]);
        let lagging = RollReport { waiting_for: reasons.clone(), out_of_sync: vec![3], ..back.clone() };
        for (report, accepted, count) in [
            (
                RollReport { in_kraft_mode: vec![1], serving: vec![1], ..RollReport::default() },
                "REPLICA_OUT_OF_SYNC:*",
                1,
            ),
            (RollReport { away: vec![1], ..back.clone() }, "REPLICA_OUT_OF_SYNC:*", 1),
            (RollReport { controller_obstacles: reasons.clone(), ..back }, "REPLICA_OUT_OF_SYNC:*", 1),
            (lagging.clone(), "", 1),
            (lagging.clone(), "REPLICA_OUT_OF_SYNC:3", 0),
            (RollReport { out_of_sync: vec![1, 3], ..lagging.clone() }, "REPLICA_OUT_OF_SYNC:3", 1),
            (RollReport { start_blockers: reasons, ..lagging }, "", 0),
        ] {
            assert_eq!(
                list_reasons(RollGoal::ZooKeeperMode, &ClusterMembers::of_report(&report, &accepted.parse().unwrap()))
                    .len(),
                count,
                "{report:?}"
            );
        }
    }

    #[test]
    fn a_restart_before_the_takeover_waits_for_whatever_is_unknown() {
        let back = ZooKeeperHealth { registered: [1].into(), answering: [1].into(), ..ZooKeeperHealth::default() };
        for (health, expected) in [
            (back.clone(), ""),
            (ZooKeeperHealth { answering: [].into(), ..back.clone() }, "broker 1 does not answer"),
            (ZooKeeperHealth::default(), "broker 1 is not back in ZooKeeper mode yet"),
            (ZooKeeperHealth { obstacles: vec!["unreadable".to_owned()], ..back }, "unreadable"),
        ] {
            assert_eq!(
                list_reasons(RollGoal::MigrationMode, &ClusterMembers::of_health(&health, &Default::default()))
                    .join("; "),
                expected
            );
        }
    }
}
