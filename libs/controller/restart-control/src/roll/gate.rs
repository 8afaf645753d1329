//! Whether brokers may be restarted now: the rules that the active controller applies to every permit, whichever command
//! asks for it.
//!
//! | the brokers | permitted if |
//! | --- | --- |
//! | any | there are no more of them than `at_once`, no restart has lost messages or may have, and not several brokers have vanished |
//! | run | every other broker is back, every partition can do without them, and no transaction or coordinator holds clients up |
//! | have left `/brokers/ids` | they are down, and their topic ids were compared. Those that the same operator has stopped count towards `at_once` |
//!
//! On the way back a broker that serves no clients may always be restarted. Any other waits until every replica is in sync.

use std::collections::BTreeSet;

use control_protocol::roll::{RETENTION_UNKNOWN, RollDirection, RollQuestion, RollReport, never_compared};
use diagnostics::{Code, Failure, OperatorAction};
use metadata_core::id::NodeId;
use metadata_core::image::MetadataImage;
use metadata_core::message_code::MessageCode;

use super::PermitRequest;
use super::restarts::MessageRetention;

fn refuse_for_now(reasons: Vec<String>) -> Failure {
    Failure::blocked("these brokers can't be restarted now")
        .whys(reasons)
        .with_code(MessageCode::RestartMustWait)
        .next("ask again in a moment")
}

/// Checks that the cluster may forget a broker.
///
/// # Errors
/// Blocked: it runs, or has replicas.
pub fn check_retirement(image: &MetadataImage, id: NodeId, is_in_zookeeper: bool) -> Result<(), Failure> {
    let refusal = Failure::blocked(format!("broker {id} can't be retired"));
    if is_in_zookeeper || image.cluster().broker(id).is_some_and(|it| !it.fenced) {
        return Err(refusal
            .why("it is running, or its session has not ended yet")
            .next("check the id; if it is right, stop the broker, then run the same command again"));
    }
    if image.topics().tally().brokers().any(|it| it == id) {
        return Err(refusal
            .why("it still has replicas")
            .with_code(MessageCode::BrokerHasReplicas.about(id))
            .next("move them to other brokers with kafka-reassign-partitions.sh, then run the same command again")
            .next("or start a broker with its id on a new machine, which copies them from the other replicas"));
    }
    Ok(())
}

impl MessageRetention {
    /// Checks that the migration may end. A broker that `is_skipped` need not answer now.
    ///
    /// # Errors
    /// Blocked: a restart has lost messages, or may have.
    pub fn check(self, is_skipped: impl Fn(NodeId) -> bool) -> Result<(), Failure> {
        let awaited = self.compared.iter().filter(|(id, _)| !is_skipped(*id));
        let (brokers, pending): (Vec<_>, Vec<_>) =
            awaited.filter_map(|(id, it)| Some((*id, it.pending.clone()?))).unzip();
        self.add_to(RollReport::default()).check_nothing_lost()?;
        if pending.is_empty() {
            return Ok(());
        }
        Err(Failure::blocked(RETENTION_UNKNOWN)
            .whys(pending)
            .next_by(OperatorAction::AwaitBroker, "wait until it has")
            .next_by(OperatorAction::accept_for(Code::BrokerNotAsked, brokers), "or go on without knowing"))
    }
}

/// Adds the brokers whose topic ids were never compared. That only matters while they have replicas.
pub fn add_uncompared(report: RollReport, image: &MetadataImage, brokers: &BTreeSet<i32>) -> RollReport {
    let with_replicas = image.topics().tally().brokers().map(|id| id.0);
    let uncompared: Vec<_> =
        with_replicas.filter(|id| brokers.contains(id) && !report.in_kraft_mode.contains(id)).collect();
    let reasons = uncompared.iter().copied().map(never_compared).collect();
    RollReport { uncompared, ..report.with_wait_reasons(reasons) }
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
        return Ok(brokers.iter().all(|id| report.down.contains(id)));
    }
    if !brokers.iter().any(|id| report.serving.contains(id)) {
        return Ok(true);
    }
    report.check_nothing_lost()?;
    let mut reasons = report.list_obstacles_to_return(&question.accepted);
    reasons.extend((brokers.len() > 1).then(|| "brokers go back one at a time".to_owned()));
    if reasons.is_empty() {
        return Ok(false);
    }
    Err(refuse_for_now(reasons))
}

/// Applies this module's table to a report about `brokers`, which `by` wants to restart.
fn check_permit(report: &RollReport, brokers: &[i32], at_once: usize, by: &str) -> Result<(), Failure> {
    report.check_nothing_lost()?;
    report.check_none_vanished(&BTreeSet::new(), at_once)?;

    let is_own = |id: &&i32| report.permitted.get(id).is_some_and(|holder| holder == by) && !brokers.contains(id);
    let (count, limit) = (brokers.len() + report.away.iter().filter(is_own).count(), at_once.max(1));
    if brokers.is_empty() || count > limit {
        return Err(refuse_for_now(vec![format!(
            "{by} would be restarting {count} brokers, and may restart 1 to {limit} at once"
        )]));
    }
    if brokers.iter().all(|id| report.away.contains(id)) {
        return brokers.iter().try_for_each(|id| report.check_start(*id));
    }
    report.clients.check()?;
    if report.together == brokers {
        return if report.clients.awaited.is_empty() {
            Ok(())
        } else {
            Err(refuse_for_now(report.clients.awaited.clone()))
        };
    }
    let unavailable = report.unavailable.iter().filter(|it| brokers.contains(&it.broker)).map(|it| it.reason());
    let reasons = report.waiting_for.iter().cloned().chain(unavailable).collect();
    Err(refuse_for_now(reasons).with_codes(&report.waiting_codes))
}

#[cfg(test)]
mod tests {
    use metadata_core::id::NodeId;

    use super::*;
    use crate::roll::end_offsets::EndOffsetComparison;
    use crate::roll::testkit::{broker, image, partition};
    use crate::roll::{report_roll, report_roll_leaving_out};

    const BY: &str = "one@ops";

    /// Brokers 1 to 3 in ZooKeeper mode share a partition; those in `away` have left, and are fenced.
    fn report(away: &[i32], down: &[i32], uncompared: &[i32], brokers: &[i32]) -> RollReport {
        let alive: Vec<i32> = (1..=3).filter(|id| !away.contains(id)).collect();
        let records = (1..=3).map(|id| broker(id, true, away.contains(&id)));
        let image = image(records.chain([partition(0, &[1, 2, 3], &alive)]));
        let question = RollQuestion {
            among: brokers.iter().copied().collect(),
            at_once: brokers.len(),
            ..RollQuestion::default()
        };
        let report = report_roll(&image, alive.into_iter().map(NodeId), &question);
        RollReport { down: down.to_vec(), ..add_uncompared(report, &image, &uncompared.iter().copied().collect()) }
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
            let refusal = check_permit(&report(away, down, uncompared, brokers), brokers, at_once, BY).err();
            let refusal = refusal.map(|it| format!("{}: {:?}", it.what(), it.reasons()));
            assert_eq!(refusal.is_some(), expected.is_some(), "{what}: {refusal:?}");
            assert!(
                refusal.as_ref().zip(expected).is_none_or(|(text, part)| text.contains(part)),
                "{what}: {refusal:?}"
            );
        }
    }

    #[test]
    fn only_a_broker_that_is_down_gets_a_permit_before_clients_are_known_to_be_served() {
        let fault = control_protocol::verdict::ClientFault {
            accept: "TRANSACTION_HANGS:t".parse().unwrap(),
            cause: "t hangs".to_owned(),
        };
        let awaited = control_protocol::verdict::ClientVerdict { awaited: vec!["t".to_owned()], ..Default::default() };
        for clients in [awaited, control_protocol::verdict::ClientVerdict { faults: vec![fault], ..Default::default() }]
        {
            let permits = |down: &[i32]| {
                check_permit(&RollReport { clients: clients.clone(), ..report(down, down, &[], &[1]) }, &[1], 1, BY)
                    .is_ok()
            };
            assert_eq!([permits(&[]), permits(&[1])], [false, true], "{clients:?}");
        }
    }

    #[test]
    fn no_permit_while_it_is_unknown_whether_a_restarted_broker_has_its_messages() {
        let roll = RollReport { unmeasured: vec![3], ..report(&[], &[], &[], &[1]) };
        let refusal = check_permit(&roll, &[1], 1, BY).unwrap_err();
        assert!(refusal.reasons()[0].starts_with("broker 3 has partitions"), "{refusal}");
        assert_eq!(refusal.list_codes(), ["MESSAGES_LOST:3"]);
    }

    #[test]
    fn no_finalization_with_messages_missing_a_broker_that_was_never_measured_or_one_that_has_not_answered() {
        let text = |is_so: bool, text: &str| is_so.then(|| text.to_owned());
        // Lost, not answered, and never measured; the objection if the broker must answer, and if it need not.
        for (found, expected) in [
            ([false, false, false], [None, None]),
            ([true, false, false], [Some("has lost t-0"); 2]),
            ([false, true, false], [Some("has not shown t-1"), None]),
            ([false, false, true], [Some("broker 3 has partitions"); 2]),
        ] {
            for (is_skipped, expected) in [false, true].into_iter().zip(expected) {
                let comparison = EndOffsetComparison {
                    loss: text(found[0], "has lost t-0"),
                    pending: text(found[1], "has not shown t-1"),
                };
                let retention = MessageRetention {
                    compared: vec![(NodeId(1), comparison)],
                    unmeasured: found[2].then_some(3).into_iter().collect(),
                };
                let objection = retention.check(|_| is_skipped).err().map(|it| it.to_string());
                assert_eq!(objection.is_some(), expected.is_some(), "{found:?}: {objection:?}");
                assert!(objection.zip(expected).is_none_or(|(text, part)| text.contains(part)), "{found:?}");
            }
        }
    }

    #[test]
    fn brokers_that_an_operator_has_stopped_count_towards_the_limit() {
        let roll = RollReport { permitted: [(1, BY.to_owned())].into(), ..report(&[1, 2], &[1, 2], &[], &[2]) };
        let permitted = |at_once, by| check_permit(&roll, &[2], at_once, by).is_ok();
        assert_eq!([permitted(1, BY), permitted(2, BY), permitted(1, "two@ops")], [false, true, true]);
    }

    #[test]
    fn a_broker_that_was_left_out_and_is_gone_is_waited_for_until_its_replicas_are_moved() {
        for (replicas, left_out, ready) in
            [(&[1, 2, 3][..], [3], &[][..]), (&[1, 2], [3], &[1, 2]), (&[1, 2], [7], &[])]
        {
            let brokers = (1..=3).map(|id| broker(id, true, id == 3));
            let (image, left_out) = (image(brokers.chain([partition(0, replicas, &[1, 2])])), left_out.into());
            let roll = report_roll_leaving_out(&image, [1, 2].map(NodeId), &RollQuestion::default(), &left_out);
            assert_eq!(add_uncompared(roll, &image, &left_out).ready, ready, "{replicas:?} {left_out:?}");
        }
    }

    #[test]
    fn a_cluster_without_brokers_is_not_done_and_a_broker_that_is_not_fenced_yet_is_missed() {
        let waits_for = |records: Vec<_>| report_roll(&image(records), [], &RollQuestion::default()).waiting_for;
        assert_eq!(waits_for(vec![]), ["no broker is registered"]);
        assert_eq!(waits_for(vec![broker(1, true, false)]), ["broker 1 has left /brokers/ids"]);
        assert_eq!(waits_for(vec![partition(0, &[5], &[5])]), ["broker 5 has replicas, and is not running"]);
    }
}
