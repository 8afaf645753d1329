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

use checks::{Acceptance, AcceptedFindings, Code};
use diagnostics::{Failure, OperatorAction};
use metadata_core::id::NodeId;
use metadata_core::image::MetadataImage;
use metadata_core::message_code::MessageCode;

use super::downtime::DOWN_AFTER;
use super::restarts::MessageRetention;
use super::{PermitRequest, RollDirection, RollQuestion, RollReport};

const RETENTION_UNKNOWN: &str = "it is not known whether a restarted broker still has its messages";

fn never_compared(id: i32) -> String {
    format!(
        "the takeover left broker {id} out, and its topic ids were never compared with the log's, or differ; in KRaft mode \
         it would set aside every replica with another id"
    )
}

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
        RollReport::default().with_message_retention(self).check_nothing_lost()?;
        if pending.is_empty() {
            return Ok(());
        }
        Err(Failure::blocked(RETENTION_UNKNOWN)
            .whys(pending)
            .next_by(OperatorAction::AwaitBroker, "wait until it has")
            .next_by(OperatorAction::accept_for(Code::BrokerNotAsked, brokers), "or go on without knowing"))
    }
}

impl RollReport {
    /// Adds the brokers whose topic ids were never compared. That only matters while they have replicas.
    pub fn with_uncompared(self, image: &MetadataImage, brokers: &BTreeSet<i32>) -> Self {
        let with_replicas = image.topics().tally().brokers().map(|id| id.0);
        let uncompared: Vec<_> =
            with_replicas.filter(|id| brokers.contains(id) && !self.in_kraft_mode.contains(id)).collect();
        let reasons = uncompared.iter().copied().map(never_compared).collect();
        Self { uncompared, ..self.with_wait_reasons(reasons) }
    }

    /// Checks that no restart has lost messages.
    ///
    /// # Errors
    /// Blocked, with the partitions; or with the brokers of which that is not known.
    pub fn check_nothing_lost(&self) -> Result<(), Failure> {
        if self.lost.is_empty() && self.unmeasured.is_empty() {
            return Ok(());
        }
        if self.lost.is_empty() {
            return Err(Failure::blocked(RETENTION_UNKNOWN)
                .whys(self.unmeasured.iter().map(|id| {
                    format!(
                        "broker {id} has partitions without another in-sync replica, and the active controller has \
                         no end offsets of them from before the restart"
                    )
                }))
                .with_codes(self.unmeasured.iter().map(|id| Acceptance::new(Code::MessagesLost, id)))
                .next("check with kafka-get-offsets that these partitions are not empty, or shorter than before")
                .next_by(OperatorAction::accept_for(Code::MessagesLost, &self.unmeasured), "then go on"));
        }
        Err(Failure::blocked("a restarted broker has lost messages")
            .whys(self.lost.iter().cloned())
            .with_codes(self.lost_at.iter().map(|id| Acceptance::new(Code::MessagesLost, id)))
            .next("restart no other broker before you know why: check its log.dirs, and that its disks are mounted")
            .next("if the old directories still exist, stop the broker, put them back, and start it")
            .next_by(OperatorAction::accept_for(Code::MessagesLost, &self.lost_at), "or accept the loss"))
    }

    /// Checks that the topic ids of these brokers were compared.
    ///
    /// # Errors
    /// Blocked, with the ways out.
    pub fn check_compared(&self, is_meant: impl Fn(i32) -> bool) -> Result<(), Failure> {
        let reasons: Vec<_> = self.uncompared.iter().copied().filter(|id| is_meant(*id)).map(never_compared).collect();
        if reasons.is_empty() {
            return Ok(());
        }
        Err(Failure::blocked("a broker can't be started in KRaft mode yet")
            .whys(reasons)
            .next_by(
                OperatorAction::ShowStatus,
                "let it run with its old file where the controllers reach it, then see which ids differ",
            )
            .next("if it is gone for good, reassign its replicas, and delete the topics that only it had"))
    }

    /// Checks that brokers have not vanished together, which points to a fault of the network or of ZooKeeper. Brokers
    /// with a permit, those in `restarted` and those that were away at the takeover don't count. Up to `at_once` brokers may be
    /// down, as after an interrupted roll.
    ///
    /// # Errors
    /// Blocked, with the brokers.
    pub fn check_none_vanished(&self, restarted: &BTreeSet<i32>, at_once: usize) -> Result<(), Failure> {
        let is_explained =
            |id: &i32| self.permitted.contains_key(id) || restarted.contains(id) || self.uncompared.contains(id);
        let vanished: Vec<i32> = self.away.iter().copied().filter(|id| !is_explained(id)).collect();
        if vanished.len() < 2 || vanished.len() <= at_once && vanished.iter().all(|id| self.down.contains(id)) {
            return Ok(());
        }
        Err(Failure::blocked("several brokers have left /brokers/ids, so none is restarted")
            .why(format!("brokers {} are missing", vanished.iter().map(i32::to_string).collect::<Vec<_>>().join(", ")))
            .next("find out why; start those that are down with their old files")
            .next("run the same command again once they are back"))
    }

    /// Checks that a broker that has left `/brokers/ids` may be started in KRaft mode.
    ///
    /// # Errors
    /// Blocked: its topic ids were never compared, or it may still be running.
    pub fn check_start(&self, id: i32) -> Result<(), Failure> {
        self.check_compared(|other| other == id)?;
        if self.down.contains(&id) {
            return Ok(());
        }
        Err(Failure::blocked(format!("broker {id} has left /brokers/ids, but may still be running"))
            .why(format!("it counts as down once its listener has refused connections for {} s", DOWN_AFTER.as_secs()))
            .next("ask again in a moment; if its machine does not answer at all, start it with its old file"))
    }

    /// Why no broker that serves clients can be restarted into ZooKeeper mode now.
    pub fn list_obstacles_to_return(&self, accepted: &AcceptedFindings) -> Vec<String> {
        let is_accepted = accepted.covers_each(Code::ReplicaOutOfSync, &self.out_of_sync);
        // Whatever goes wrong only in KRaft mode or with the new release may be the very reason for going back.
        let counts = |it: &&String| !is_accepted && !self.start_blockers.contains(it) && !self.worse.contains(it);
        self.controller_obstacles.iter().chain(self.waiting_for.iter().filter(counts)).cloned().collect()
    }

    /// Checks that the cluster can spare the brokers of a request. Returns whether they are down already.
    ///
    /// # Errors
    /// Blocked, by this module's rules.
    pub fn check_request(&self, request: &PermitRequest<'_>, question: &RollQuestion) -> Result<bool, Failure> {
        let PermitRequest { brokers, holder, .. } = *request;
        if request.direction == RollDirection::Forward {
            self.check_permit(brokers, question.at_once, holder)?;
            return Ok(brokers.iter().all(|id| self.down.contains(id)));
        }
        if !brokers.iter().any(|id| self.serving.contains(id)) {
            return Ok(true);
        }
        self.check_nothing_lost()?;
        let mut reasons = self.list_obstacles_to_return(&question.accepted);
        reasons.extend((brokers.len() > 1).then(|| "brokers go back one at a time".to_owned()));
        if reasons.is_empty() {
            return Ok(false);
        }
        Err(refuse_for_now(reasons))
    }

    /// Applies this module's table to a report about `brokers`, which `by` wants to restart.
    pub(crate) fn check_permit(&self, brokers: &[i32], at_once: usize, by: &str) -> Result<(), Failure> {
        self.check_nothing_lost()?;
        self.check_none_vanished(&BTreeSet::new(), at_once)?;

        let is_own = |id: &&i32| self.permitted.get(id).is_some_and(|holder| holder == by) && !brokers.contains(id);
        let (count, limit) = (brokers.len() + self.away.iter().filter(is_own).count(), at_once.max(1));
        if brokers.is_empty() || count > limit {
            return Err(refuse_for_now(vec![format!(
                "{by} would be restarting {count} brokers, and may restart 1 to {limit} at once"
            )]));
        }
        if brokers.iter().all(|id| self.away.contains(id)) {
            return brokers.iter().try_for_each(|id| self.check_start(*id));
        }
        self.clients.check()?;
        if self.together == brokers {
            return if self.clients.awaited.is_empty() {
                Ok(())
            } else {
                Err(refuse_for_now(self.clients.awaited.clone()))
            };
        }
        let unavailable = self.unavailable.iter().filter(|it| brokers.contains(&it.broker)).map(|it| it.reason());
        let reasons = self.waiting_for.iter().cloned().chain(unavailable).collect();
        Err(refuse_for_now(reasons).with_codes(&self.waiting_codes))
    }
}

#[cfg(test)]
mod tests {
    use metadata_core::id::NodeId;

    use super::*;
    use crate::roll::RollQuestion;
    use crate::roll::end_offsets::EndOffsetComparison;
    use crate::roll::testkit::{broker, image, partition};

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
        let report = RollReport::of(&image, alive.into_iter().map(NodeId), &question);
        RollReport { down: down.to_vec(), ..report.with_uncompared(&image, &uncompared.iter().copied().collect()) }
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
            let refusal = report(away, down, uncompared, brokers).check_permit(brokers, at_once, BY).err();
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
        let fault =
            crate::verdict::ClientFault { accept: "TRANSACTION_HANGS:t".parse().unwrap(), cause: "t hangs".to_owned() };
        let awaited = crate::verdict::ClientVerdict { awaited: vec!["t".to_owned()], ..Default::default() };
        for clients in [awaited, crate::verdict::ClientVerdict { faults: vec![fault], ..Default::default() }] {
            let permits = |down: &[i32]| {
                RollReport { clients: clients.clone(), ..report(down, down, &[], &[1]) }
                    .check_permit(&[1], 1, BY)
                    .is_ok()
            };
            assert_eq!([permits(&[]), permits(&[1])], [false, true], "{clients:?}");
        }
    }

    #[test]
    fn no_permit_while_it_is_unknown_whether_a_restarted_broker_has_its_messages() {
        let roll = RollReport { unmeasured: vec![3], ..report(&[], &[], &[], &[1]) };
        let refusal = roll.check_permit(&[1], 1, BY).unwrap_err();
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
        let permitted = |at_once, by| roll.check_permit(&[2], at_once, by).is_ok();
        assert_eq!([permitted(1, BY), permitted(2, BY), permitted(1, "two@ops")], [false, true, true]);
    }

    #[test]
    fn a_broker_that_was_left_out_and_is_gone_is_waited_for_until_its_replicas_are_moved() {
        for (replicas, left_out, ready) in
            [(&[1, 2, 3][..], [3], &[][..]), (&[1, 2], [3], &[1, 2]), (&[1, 2], [7], &[])]
        {
            let brokers = (1..=3).map(|id| broker(id, true, id == 3));
            let (image, left_out) = (image(brokers.chain([partition(0, replicas, &[1, 2])])), left_out.into());
            let roll = RollReport::leaving_out(&image, [1, 2].map(NodeId), &RollQuestion::default(), &left_out);
            assert_eq!(roll.with_uncompared(&image, &left_out).ready, ready, "{replicas:?} {left_out:?}");
        }
    }

    #[test]
    fn a_cluster_without_brokers_is_not_done_and_a_broker_that_is_not_fenced_yet_is_missed() {
        let waits_for = |records: Vec<_>| RollReport::of(&image(records), [], &RollQuestion::default()).waiting_for;
        assert_eq!(waits_for(vec![]), ["no broker is registered"]);
        assert_eq!(waits_for(vec![broker(1, true, false)]), ["broker 1 has left /brokers/ids"]);
        assert_eq!(waits_for(vec![partition(0, &[5], &[5])]), ["broker 5 has replicas, and is not running"]);
    }
}
