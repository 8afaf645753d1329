//! Whether brokers may be restarted now: the rules that the active controller applies to every permit, whichever command
//! asks for it.
//!
//! | the brokers | permitted if |
//! | --- | --- |
//! | any | there are no more of them than `at_once`, no restart has lost messages or may have, and not too many brokers have vanished (`RollReport::check_none_vanished`) |
//! | run | every other broker is back, every partition can do without them, and no transaction or coordinator holds clients up |
//! | have left `/brokers/ids` | they are down, and their topic ids were compared. Those that the same operator has stopped count towards `at_once` |
//!
//! On the way back a broker that serves no clients may always be restarted. Any other waits until every replica is in sync.

use std::collections::BTreeSet;

use control_protocol::roll::{RollDirection, RollObstacle, RollPlace, RollQuestion, RollReport, TopicIdState};
use diagnostics::Failure;
use metadata_core::id::NodeId;
use metadata_core::image::MetadataImage;
use metadata_core::message_code::MessageCode;

use super::PermitRequest;
use super::downtime::DOWN_AFTER;

fn refuse_for_now(reasons: impl IntoIterator<Item: ToString>) -> Failure {
    Failure::blocked("these brokers can't be restarted now")
        .whys(reasons.into_iter().map(|reason| reason.to_string()))
        .with_code(MessageCode::RestartMustWait)
        .with_main_code(MessageCode::RestartMustWait)
        .temporary()
        .next("ask again in a moment")
}

/// Checks that the cluster may forget a broker.
///
/// # Errors
/// Blocked: it runs, or has replicas.
pub fn check_retirement(image: &MetadataImage, id: NodeId, is_in_zookeeper: bool) -> Result<(), Failure> {
    let refusal = Failure::blocked(format!("broker {id} can't be retired"));
    if is_in_zookeeper || image.cluster().broker(id).is_some_and(|broker| !broker.fenced) {
        return Err(refusal
            .why("it is running, or its session has not ended yet")
            .next("check the id; if it is right, stop the broker, then run the same command again"));
    }
    if image.topics().tally().brokers().any(|with_replicas| with_replicas == id) {
        return Err(refusal
            .why("it still has replicas")
            .with_code(MessageCode::BrokerHasReplicas.about(id))
            .next("move them to other brokers with kafka-reassign-partitions.sh, then run the same command again")
            .next("or start a broker with its id on a new machine, which copies them from the other replicas"));
    }
    Ok(())
}

/// Adds the brokers whose topic ids were never compared. That only matters while they have replicas.
pub fn add_uncompared(report: &mut RollReport, image: &MetadataImage, brokers: &BTreeSet<NodeId>) {
    for id in image.topics().tally().brokers() {
        if brokers.contains(&id) && !report.place_of(id).is_migrated() {
            report.broker_mut(id).topic_ids = TopicIdState::Uncompared;
        }
    }
}

/// Checks that a broker that has left `/brokers/ids` may be started in KRaft mode.
fn check_start(report: &RollReport, id: NodeId) -> Result<(), Failure> {
    report.check_topic_ids_compared(|other| other == id)?;
    if report.place_of(id) == RollPlace::Down {
        return Ok(());
    }
    Err(Failure::blocked(RollObstacle::BrokerMayStillRun(id).to_string())
        .why(format!("it counts as down once its listener has refused connections for {} s", DOWN_AFTER.as_secs()))
        .next("ask again in a moment; if its machine does not answer at all, start it with its old file"))
}

/// Checks that the cluster can spare the brokers of a request. Returns whether they are down already.
///
/// # Errors
/// Blocked, by this module's rules.
pub fn check_request(
    report: &RollReport,
    request: &PermitRequest<'_>,
    question: &RollQuestion,
) -> Result<bool, Failure> {
    let PermitRequest { brokers, holder, .. } = *request;
    if request.direction == RollDirection::Forward {
        check_permit(report, brokers, question.at_once, holder)?;
        return Ok(brokers.iter().all(|id| report.place_of(*id) == RollPlace::Down));
    }

    // The brokers are going back to ZooKeeper.
    let are_down = !brokers.iter().any(|id| report.place_of(*id).is_serving());
    if are_down {
        return Ok(are_down);
    }

    report.check_nothing_lost()?;
    let obstacles = report.list_obstacles_to_return(&question.accepted);
    let mut reasons: Vec<_> = obstacles.iter().map(ToString::to_string).collect();
    if brokers.len() > 1 {
        reasons.push("brokers go back one at a time".to_owned());
    }
    if reasons.is_empty() {
        return Ok(are_down);
    }
    Err(refuse_for_now(reasons))
}

/// Applies this module's table to a report about `brokers`, which `by` wants to restart.
fn check_permit(report: &RollReport, brokers: &[NodeId], at_once: usize, by: &str) -> Result<(), Failure> {
    report.check_nothing_lost()?;
    report.check_none_vanished(&BTreeSet::new(), at_once)?;

    let away = report.list(RollPlace::is_away);
    let stopped_earlier = away.iter().filter(|id| report.permit_holder(**id) == Some(by) && !brokers.contains(id));
    let count = brokers.len() + stopped_earlier.count();
    let limit = at_once.max(1);
    if brokers.is_empty() || count > limit {
        return Err(refuse_for_now([format!(
            "{by} would be restarting {count} brokers, and may restart 1 to {limit} at once"
        )]));
    }

    if brokers.iter().all(|id| away.contains(id)) {
        for id in brokers {
            check_start(report, *id)?;
        }
        return Ok(());
    }

    report.clients.check()?;
    let mut obstacles = report.list_obstacles();
    let is_next = obstacles.is_empty() && report.next_group.iter().eq(brokers);
    if !is_next {
        obstacles.extend(report.list_unavailable(|id| brokers.contains(&id)));
        return Err(refuse_for_now(obstacles).with_codes(report.list_obstacle_codes()));
    }
    if !report.clients.awaited.is_empty() {
        return Err(refuse_for_now(&report.clients.awaited));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use control_protocol::roll::{LostOffsets, MessageState};
    use control_protocol::verdict::{AwaitedEvidence, ClientFault, ClientVerdict};

    use super::*;
    use crate::roll::testkit::{broker, describe, image, numbers, partition};
    use crate::roll::{report_roll, report_roll_leaving_out};

    fn ids<T: FromIterator<NodeId>>(numbers: &[i32]) -> T {
        numbers.iter().copied().map(NodeId).collect()
    }

    const BY: &str = "one@ops";

    /// Brokers 1 to 3 in ZooKeeper mode share a partition; those in `away` have left, and are fenced.
    fn report(away: &[i32], down: &[i32], uncompared: &[i32], brokers: &[i32]) -> RollReport {
        let alive: Vec<i32> = (1..=3).filter(|id| !away.contains(id)).collect();
        let records = (1..=3).map(|id| broker(id, true, away.contains(&id)));
        let image = image(records.chain([partition(0, &[1, 2, 3], &alive)]));
        let question = RollQuestion { among: ids(brokers), at_once: brokers.len(), ..RollQuestion::default() };
        let mut report = report_roll(&image, alive.into_iter().map(NodeId), &question);
        for id in down {
            report.broker_mut(NodeId(*id)).place = RollPlace::Down;
        }
        add_uncompared(&mut report, &image, &ids(uncompared));
        report
    }

    #[test]
    fn no_permit_with_no_broker_there_one_missing_or_one_not_yet_asked() {
        // Brokers that are away, down, and never compared; the brokers to restart, the limit, and a part of the
        // refusal.
        type Row<'a> = (&'a str, [&'a [i32]; 3], &'a [i32], usize, Option<&'a str>);
        let rows: [Row<'_>; 14] = [
            ("all is well", [&[], &[], &[]], &[1], 1, None),
            ("two within the limit", [&[], &[], &[]], &[1, 2], 2, None),
            ("two above it", [&[], &[], &[]], &[1, 2], 1, Some("1 to 1 at once")),
            ("none is named", [&[], &[], &[]], &[], 1, Some("0 brokers")),
            ("no broker is there", [&[1, 2, 3], &[], &[]], &[1], 1, Some("several brokers")),
            ("another one is missing", [&[2], &[2], &[]], &[1], 1, Some("broker 2 is not back")),
            ("it has only lost its znode", [&[2], &[], &[]], &[2], 1, Some("may still be running")),
            ("it is down", [&[2], &[2], &[]], &[2], 1, None),
            ("two have lost their znodes", [&[1, 2], &[], &[]], &[1, 2], 2, Some("several brokers")),
            ("two are down", [&[1, 2], &[1, 2], &[]], &[1], 1, Some("several brokers")),
            ("as after a roll of two at once", [&[1, 2], &[1, 2], &[]], &[1, 2], 2, None),
            ("it is down, and was never asked", [&[2], &[2], &[2]], &[2], 1, Some("never compared")),
            ("it runs, and was never asked", [&[], &[], &[2]], &[2], 1, Some("never compared")),
            ("another one was never asked", [&[], &[], &[2]], &[1], 1, Some("never compared")),
        ];
        for (what, [away, down, uncompared], brokers, at_once, expected) in rows {
            let refusal =
                check_permit(&report(away, down, uncompared, brokers), &ids::<Vec<_>>(brokers), at_once, BY).err();
            let refusal = refusal.map(|failure| format!("{}: {:?}", failure.what(), failure.reasons()));
            assert_eq!(refusal.is_some(), expected.is_some(), "{what}: {refusal:?}");
            assert!(
                refusal.as_ref().zip(expected).is_none_or(|(text, part)| text.contains(part)),
                "{what}: {refusal:?}"
            );
        }
    }

    #[test]
    fn only_a_broker_that_is_down_gets_a_permit_before_clients_are_known_to_be_served() {
        let fault = ClientFault { accept: "TRANSACTION_HANGS:t".parse().unwrap(), cause: "t hangs".to_owned() };
        let awaited = ClientVerdict { awaited: vec![AwaitedEvidence::Baseline], ..Default::default() };
        for clients in [awaited, ClientVerdict { faults: vec![fault], ..Default::default() }] {
            let permits = |down: &[i32]| {
                check_permit(
                    &RollReport { clients: clients.clone(), ..report(down, down, &[], &[1]) },
                    &[NodeId(1)],
                    1,
                    BY,
                )
                .is_ok()
            };
            assert_eq!([permits(&[]), permits(&[1])], [false, true], "{clients:?}");
        }
    }

    #[test]
    fn no_permit_while_it_is_unknown_whether_a_restarted_broker_has_its_messages() {
        let mut roll = report(&[], &[], &[], &[1]);
        roll.broker_mut(NodeId(3)).messages = MessageState::Unmeasured;
        let refusal = check_permit(&roll, &[NodeId(1)], 1, BY).unwrap_err();
        assert!(refusal.reasons()[0].starts_with("broker 3 has partitions"), "{refusal}");
        assert_eq!(refusal.list_codes(), ["MESSAGES_LOST:3"]);
    }

    #[test]
    fn no_finalization_with_messages_missing_a_broker_that_was_never_measured_or_one_that_has_not_answered() {
        let offsets = LostOffsets { partition: "t-0".to_owned(), first_inclusive: 0, last_inclusive: 9 };
        let lost = MessageState::Lost { offsets: [offsets].into_iter().collect(), unconfirmed: None };
        let unconfirmed = MessageState::Unconfirmed(["t-1".to_owned()].into_iter().collect());
        // The objection if the broker must answer, and if it need not.
        for (found, expected) in [
            (MessageState::Kept, [None, None]),
            (lost, [Some("only in-sync replica: t-0"); 2]),
            (unconfirmed, [Some("still has the messages of t-1"), None]),
            (MessageState::Unmeasured, [Some("broker 3 has partitions"); 2]),
        ] {
            let mut roll = RollReport::default();
            roll.broker_mut(NodeId(3)).messages = found.clone();
            for (is_skipped, expected) in [false, true].into_iter().zip(expected) {
                let objection = roll.check_messages_confirmed(|_| is_skipped).err().map(|failure| failure.to_string());
                assert_eq!(objection.is_some(), expected.is_some(), "{found:?}: {objection:?}");
                assert!(objection.zip(expected).is_none_or(|(text, part)| text.contains(part)), "{found:?}");
            }
        }
    }

    #[test]
    fn brokers_that_an_operator_has_stopped_count_towards_the_limit() {
        let mut roll = report(&[1, 2], &[1, 2], &[], &[2]);
        roll.broker_mut(NodeId(1)).permit_holder = Some(BY.to_owned());
        let permitted = |at_once, by| check_permit(&roll, &[NodeId(2)], at_once, by).is_ok();
        assert_eq!([permitted(1, BY), permitted(2, BY), permitted(1, "two@ops")], [false, true, true]);
    }

    #[test]
    fn a_broker_that_was_left_out_and_is_gone_is_waited_for_until_its_replicas_are_moved() {
        for (replicas, left_out, ready) in
            [(&[1, 2, 3][..], [3], &[][..]), (&[1, 2], [3], &[1, 2]), (&[1, 2], [7], &[])]
        {
            let brokers = (1..=3).map(|id| broker(id, true, id == 3));
            let image = image(brokers.chain([partition(0, replicas, &[1, 2])]));
            let left_out = ids(&left_out);
            let mut roll = report_roll_leaving_out(&image, [1, 2].map(NodeId), &RollQuestion::default(), &left_out);
            add_uncompared(&mut roll, &image, &left_out);
            assert_eq!(numbers(roll.list_ready()), ready, "{replicas:?} {left_out:?}");
        }
    }

    #[test]
    fn a_cluster_without_brokers_is_not_done_and_a_broker_that_is_not_fenced_yet_is_missed() {
        let waits_for =
            |records: Vec<_>| describe(&report_roll(&image(records), [], &RollQuestion::default()).list_obstacles());
        assert_eq!(waits_for(vec![]), ["no broker is registered"]);
        assert_eq!(waits_for(vec![broker(1, true, false)]), ["broker 1 has left /brokers/ids"]);
        assert_eq!(waits_for(vec![partition(0, &[5], &[5])]), ["broker 5 has replicas, and is not running"]);
    }
}
