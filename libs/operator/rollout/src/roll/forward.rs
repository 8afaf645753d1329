//! The next step of a roll into KRaft mode, from what the active controller reports. Pure.

use std::collections::BTreeSet;

use control_protocol::roll::{RollQuestion, RollReport};
use diagnostics::Failure;

use super::RollStep;
use super::readiness::{NOT_REGISTERED, list_unmet_conditions};

/// The next step. `restarted` are the brokers that this roll has restarted, and that are not back yet. After an
/// interrupt it waits for them, unless another broker is down, without which they can't get in sync.
///
/// # Errors
/// One of them is unknown, a restart has lost messages, several brokers have vanished, or clients are held up.
pub(crate) fn decide_next_step(
    roll: &RollReport,
    question: &RollQuestion,
    restarted: &BTreeSet<i32>,
    is_interrupted: bool,
) -> Result<RollStep, Failure> {
    let among = |ids: &[i32]| -> BTreeSet<i32> { ids.iter().copied().filter(|id| question.is_about(*id)).collect() };
    let away = &among(&roll.away) - restarted;
    if is_interrupted && (restarted.is_empty() || !away.is_empty()) {
        return Ok(RollStep::Stop);
    }
    roll.check_nothing_lost()?;
    roll.check_none_vanished(restarted, question.at_once)?;
    // A broker that is down can be started while partitions lack replicas, because that takes none offline. One may be
    // down because an earlier roll was interrupted.
    let room =
        question.at_once.max(1).saturating_sub(restarted.iter().filter(|id| !roll.in_kraft_mode.contains(id)).count());
    let down: BTreeSet<i32> = away.iter().copied().filter(|id| roll.check_start(*id).is_ok()).take(room).collect();
    if !down.is_empty() {
        return Ok(RollStep::Restart(down));
    }
    let mut reasons = BTreeSet::new();
    for id in restarted {
        reasons.extend(list_unmet_conditions(roll, *id)?);
    }
    reasons.extend(roll.waiting_for.iter().cloned());
    reasons.extend(away.iter().filter_map(|id| Some(roll.check_start(*id).err()?.what().to_owned())));
    let remaining = among(&roll.remaining);
    if remaining.is_empty() {
        reasons.extend(among(&roll.not_registered).iter().map(|id| format!("broker {id} {NOT_REGISTERED}")));
    }
    roll.clients.check()?;
    if reasons.is_empty() {
        reasons.extend(roll.clients.awaited.iter().cloned());
    }
    if !reasons.is_empty() {
        return Ok(RollStep::Wait(reasons.into_iter().collect()));
    }
    if remaining.is_empty() {
        return Ok(RollStep::Done);
    }
    let together = among(&roll.together);
    if !together.is_empty() {
        return Ok(RollStep::Restart(together));
    }
    let unavailable = roll.unavailable.iter().filter(|it| remaining.contains(&it.broker));
    Ok(RollStep::Stuck(unavailable.map(|it| it.reason()).collect()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ids(ids: &[i32]) -> BTreeSet<i32> {
        ids.iter().copied().collect()
    }

    #[test]
    fn a_roll_takes_one_step_after_the_other() {
        use RollStep::{Done, Restart, Stuck, Wait};
        let calm = RollReport {
            in_kraft_mode: vec![0],
            remaining: vec![1, 2, 3, 4],
            together: vec![1, 3],
            ..RollReport::default()
        };
        let lags = |away: &[i32]| RollReport {
            away: away.to_vec(),
            down: away.to_vec(),
            together: vec![],
            waiting_for: vec!["t-0 lags".to_owned()],
            ..calm.clone()
        };
        let only = |remaining: &[i32]| RollReport { remaining: remaining.to_vec(), together: vec![], ..calm.clone() };
        let odd = RollReport { not_registered: vec![5], ..only(&[]) };
        let wait = |reasons: &[&str]| Wait(reasons.iter().map(|&it| it.to_owned()).collect());
        let old_file = "broker 1 runs in ZooKeeper mode: was it started with its old file?";
        let cut_off = RollReport { down: vec![], ..lags(&[2]) };
        let left_out = RollReport { uncompared: vec![2], ..lags(&[2]) };
        type Row<'a> = (&'a str, &'a RollReport, &'a [i32], &'a [i32], RollStep);
        let rows: [Row<'_>; 16] = [
            ("those that may go together", &calm, &[], &[], Restart(ids(&[1, 3]))),
            ("only those that are meant", &calm, &[3, 4], &[], Restart(ids(&[3]))),
            ("one that is done", &calm, &[0], &[], Done),
            ("one that can't be spared", &calm, &[4], &[], Stuck(vec![])),
            ("one was started as it was", &calm, &[], &[1], wait(&[old_file])),
            ("something lags", &lags(&[]), &[], &[], wait(&["t-0 lags"])),
            ("one is down after an interrupted restart", &lags(&[2]), &[], &[], Restart(ids(&[2]))),
            (
                "one crashes while another restarts",
                &lags(&[1, 2]),
                &[],
                &[1],
                wait(&["broker 1 has not registered in KRaft mode", "t-0 lags"]),
            ),
            ("and that one has registered", &lags(&[2]), &[], &[0], Restart(ids(&[2]))),
            (
                "one has only lost its znode",
                &cut_off,
                &[],
                &[],
                wait(&["broker 2 has left /brokers/ids, but may still be running", "t-0 lags"]),
            ),
            (
                "one was never asked",
                &left_out,
                &[],
                &[],
                wait(&["a broker can't be started in KRaft mode yet", "t-0 lags"]),
            ),
            (
                "the restarted one is not back",
                &lags(&[2]),
                &[],
                &[2],
                wait(&["broker 2 has not registered in KRaft mode", "t-0 lags"]),
            ),
            ("one that is not meant is down", &lags(&[2]), &[1], &[], wait(&["t-0 lags"])),
            ("none remains", &only(&[]), &[], &[0], Done),
            (
                "the last one is not registered",
                &odd,
                &[],
                &[],
                wait(&["broker 5 is alive in /brokers/ids, but not registered in the metadata log"]),
            ),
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
        let (one_is_away, two_are_away) = (lags(&[1]), lags(&[1, 2]));
        assert_eq!(interrupted(&calm, &[]), RollStep::Stop);
        assert!(matches!(interrupted(&one_is_away, &[1]), Wait(_)));
        assert_eq!(interrupted(&two_are_away, &[1]), RollStep::Stop, "it neither starts broker 2 nor waits for it");
        assert!(decide_next_step(&calm, &RollQuestion::default(), &ids(&[77]), false).is_err());
    }
}
