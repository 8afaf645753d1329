//! Chooses the next step of a roll into KRaft mode, from what the active controller reports. It does no IO.

use std::collections::BTreeSet;

use control_protocol::roll::{RollObstacle, RollPlace, RollQuestion, RollReport};
use diagnostics::Failure;
use metadata_core::id::NodeId;

use super::readiness::list_unmet_conditions;
use super::{RollStep, WaitReason};
use crate::wording::advise_on_absent_broker;

/// Chooses the next step. `restarted` are the brokers that this roll has restarted, and that are not back yet. After an
/// interrupt the roll still waits for them, unless another broker is down too, because they can't get in sync without
/// it.
///
/// # Errors
/// A restarted broker is unknown, a restart has lost messages, several brokers have vanished, or clients are held up.
pub(crate) fn decide_next_step(
    roll: &RollReport,
    question: &RollQuestion,
    restarted: &BTreeSet<NodeId>,
    is_interrupted: bool,
) -> Result<RollStep, Failure> {
    let keep_selected =
        |ids: BTreeSet<NodeId>| -> BTreeSet<NodeId> { ids.into_iter().filter(|id| question.is_about(*id)).collect() };
    let away = &keep_selected(roll.list(RollPlace::is_away)) - restarted;
    if is_interrupted && (restarted.is_empty() || !away.is_empty()) {
        return Ok(RollStep::Stop);
    }
    roll.check_nothing_lost()?;
    if let Err(mut failure) = roll.check_none_vanished(restarted, question.at_once) {
        // Starting them is not always possible: one may be dead, or already run in KRaft mode without registering.
        for id in roll.list(RollPlace::is_away) {
            failure = failure.next(advise_on_absent_broker(id));
        }
        return Err(failure);
    }

    // A broker that is down, perhaps because an earlier roll was interrupted, can be started even while partitions are
    // under-replicated, because starting it takes no partition offline.
    let unregistered = restarted.iter().filter(|id| !roll.place_of(**id).is_migrated()).count();
    let free_slots = question.at_once.max(1).saturating_sub(unregistered);
    let startable: BTreeSet<NodeId> =
        away.iter().copied().filter(|id| find_start_obstacle(roll, *id).is_none()).take(free_slots).collect();
    if !startable.is_empty() {
        return Ok(RollStep::Restart(startable));
    }

    let mut reasons = Vec::new();
    for id in restarted {
        reasons.extend(list_unmet_conditions(roll, *id)?);
    }
    reasons.extend(roll.list_obstacles().into_iter().map(WaitReason::Cluster));
    reasons.extend(away.iter().filter_map(|id| find_start_obstacle(roll, *id)));

    let remaining = keep_selected(roll.list(RollPlace::is_remaining));
    if remaining.is_empty() {
        let not_registered = keep_selected(roll.list(|place| place == RollPlace::NotRegistered));
        reasons.extend(not_registered.into_iter().map(WaitReason::NotRegistered));
    }
    roll.clients.check()?;
    if reasons.is_empty() {
        reasons.extend(roll.clients.awaited.iter().cloned().map(WaitReason::Clients));
    }
    if !reasons.is_empty() {
        return Ok(RollStep::Wait(remove_repetitions(reasons)));
    }

    if remaining.is_empty() {
        return Ok(RollStep::Done);
    }
    let next_group = keep_selected(roll.next_group.clone());
    if !next_group.is_empty() {
        return Ok(RollStep::Restart(next_group));
    }
    Ok(RollStep::Stuck(roll.list_unavailable(|id| remaining.contains(&id))))
}

/// Why a broker that is away must not be started in KRaft mode.
fn find_start_obstacle(roll: &RollReport, id: NodeId) -> Option<WaitReason> {
    if roll.is_uncompared(id) {
        return Some(WaitReason::StartUnsafe);
    }
    if roll.place_of(id) != RollPlace::Down {
        return Some(WaitReason::Cluster(RollObstacle::BrokerMayStillRun(id)));
    }
    None
}

fn remove_repetitions(reasons: Vec<WaitReason>) -> Vec<WaitReason> {
    let mut distinct = Vec::new();
    for reason in reasons {
        if !distinct.contains(&reason) {
            distinct.push(reason);
        }
    }
    distinct
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use control_protocol::roll::{PartitionSample, TopicIdState};

    use super::*;

    fn ids(ids: &[i32]) -> BTreeSet<NodeId> {
        ids.iter().copied().map(NodeId).collect()
    }

    #[test]
    fn a_roll_takes_one_step_after_the_other() {
        use RollStep::{Done, Restart, Stuck, Wait};
        use WaitReason::{Cluster, NotInKraftMode, NotRegistered, StartUnsafe, StillOnZooKeeper};
        let with = |mut roll: RollReport, brokers: &[i32], place| {
            for id in ids(brokers) {
                roll.broker_mut(id).place = place;
            }
            roll
        };
        let finished = with(RollReport::default(), &[0], RollPlace::InKraftMode);
        let mut calm = with(finished.clone(), &[1, 2, 3, 4], RollPlace::OnZooKeeper);
        calm.next_group = ids(&[1, 3]);
        let partitions = PartitionSample::from_iter(["t-0".to_owned()]);
        calm.broker_mut(NodeId(4)).unavailable = Some(partitions.clone());
        let too_few = RollObstacle::TooFewReplicas(NodeId(4), partitions.clone());
        let lag = RollObstacle::UnderReplicated(partitions);
        let lags = |down: &[i32]| RollReport {
            cluster_obstacles: vec![lag.clone()],
            ..with(calm.clone(), down, RollPlace::Down)
        };
        let odd = with(finished.clone(), &[5], RollPlace::NotRegistered);
        let cut_off = with(lags(&[]), &[2], RollPlace::Away);
        let mut left_out = lags(&[2]);
        left_out.broker_mut(NodeId(2)).topic_ids = TopicIdState::Uncompared;
        let lagging = || Cluster(lag.clone());
        let [one, two, five] = [1, 2, 5].map(NodeId);
        type Row<'a> = (&'a str, &'a RollReport, &'a [i32], &'a [i32], RollStep);
        let rows: [Row<'_>; 16] = [
            ("those that may go together", &calm, &[], &[], Restart(ids(&[1, 3]))),
            ("only those that are meant", &calm, &[3, 4], &[], Restart(ids(&[3]))),
            ("one that is done", &calm, &[0], &[], Done),
            ("one that can't be spared", &calm, &[4], &[], Stuck(vec![too_few])),
            ("one was started as it was", &calm, &[], &[1], Wait(vec![StillOnZooKeeper(one)])),
            ("something lags", &lags(&[]), &[], &[], Wait(vec![lagging()])),
            ("one is down after an interrupted restart", &lags(&[2]), &[], &[], Restart(ids(&[2]))),
            (
                "one crashes while another restarts",
                &lags(&[1, 2]),
                &[],
                &[1],
                Wait(vec![NotInKraftMode(one), lagging()]),
            ),
            ("and that one has registered", &lags(&[2]), &[], &[0], Restart(ids(&[2]))),
            (
                "one has only lost its znode",
                &cut_off,
                &[],
                &[],
                Wait(vec![lagging(), Cluster(RollObstacle::BrokerMayStillRun(two))]),
            ),
            (
                "one was never asked",
                &left_out,
                &[],
                &[],
                Wait(vec![lagging(), Cluster(RollObstacle::TopicIdsUncompared(two)), StartUnsafe]),
            ),
            ("the restarted one is not back", &lags(&[2]), &[], &[2], Wait(vec![NotInKraftMode(two), lagging()])),
            ("one that is not meant is down", &lags(&[2]), &[1], &[], Wait(vec![lagging()])),
            ("none remains", &finished, &[], &[0], Done),
            ("the last one is not registered", &odd, &[], &[], Wait(vec![NotRegistered(five)])),
            ("and it is not meant", &odd, &[1], &[], Done),
        ];
        for (what, roll, among, restarted, expected) in rows {
            let meant = RollQuestion { among: ids(among), ..RollQuestion::default() };
            assert_eq!(decide_next_step(roll, &meant, &ids(restarted), false).unwrap(), expected, "{what}");
        }
        let stopped = decide_next_step(&lags(&[1, 2]), &RollQuestion::default(), &ids(&[]), false).unwrap_err();
        assert_eq!(stopped.reasons(), ["brokers 1, 2 are missing"]);
        let interrupted =
            |roll, restarted| decide_next_step(roll, &RollQuestion::default(), &ids(restarted), true).unwrap();
        let one_is_away = lags(&[1]);
        let two_are_away = lags(&[1, 2]);
        assert_eq!(interrupted(&calm, &[]), RollStep::Stop);
        assert_matches!(interrupted(&one_is_away, &[1]), Wait(_));
        assert_eq!(interrupted(&two_are_away, &[1]), RollStep::Stop, "it neither starts broker 2 nor waits for it");
        assert!(decide_next_step(&calm, &RollQuestion::default(), &ids(&[77]), false).is_err());
    }
}
