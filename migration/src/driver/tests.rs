//! Walks the table: which states follow each other, and what is ordered on the way.

use std::assert_matches;
use std::collections::{BTreeSet, VecDeque};

use broker_registry::{ClaimReadiness, UnreadyBroker, UnreadyReason};
use metadata_core::error::{Error, ErrorKind};
use metadata_core::id::{KRaftLeaderEpoch, NodeId, Position, ZkControllerEpoch, ZkVersion};
use metadata_core::leadership::{ClaimFollowUp, KraftLeadership, StoreFence, StoreLeadership, ZkClaim};
use metadata_core::store::{ClaimGrant, SyncReport};

use super::event::EventKind;
use super::table::{TRANSITIONS, transition};
use super::*;

fn gained(epoch: i32) -> DriverEvent {
    DriverEvent::LeadershipGained(KraftLeadership { id: NodeId(3000), epoch: KRaftLeaderEpoch(epoch) })
}

/// Facts of a controller with the flag whose peers agree.
fn facts(log: LogFinding, marker: MarkerFinding) -> DriverEvent {
    DriverEvent::Surveyed(DecisionFacts {
        log,
        has_own_flag: true,
        peers: PeerSummary::none(true),
        marker,
        refusal: None,
    })
}

fn empty_log() -> DriverEvent {
    facts(LogFinding::Empty, MarkerFinding::Absent)
}

fn nothing_copied() -> DriverEvent {
    facts(LogFinding::Pre, MarkerFinding::Absent)
}

fn copied() -> DriverEvent {
    facts(LogFinding::Migration, MarkerFinding::Written)
}

/// Facts of a controller without the flag, whose peers lack it too.
fn flags_gone() -> DriverEvent {
    let peers = PeerSummary::none(false);
    let log = LogFinding::Migration;
    let marker = MarkerFinding::Written;
    DriverEvent::Surveyed(DecisionFacts { log, has_own_flag: false, peers, marker, refusal: None })
}

fn ready() -> DriverEvent {
    DriverEvent::BrokersJudged(ClaimReadiness::Ready { served: 0, unserved: vec![] })
}

fn waiting() -> DriverEvent {
    let reason = UnreadyReason::Missing { replicas: 4 };
    DriverEvent::BrokersJudged(ClaimReadiness::Waiting(vec![UnreadyBroker { id: NodeId(5), reason }]))
}

fn claimed(next: ClaimFollowUp) -> DriverEvent {
    let fence = StoreFence::ZooKeeper(ZkClaim { epoch: ZkControllerEpoch(8), epoch_zk_version: ZkVersion(8) });
    let kraft = KraftLeadership { id: NodeId(3000), epoch: KRaftLeaderEpoch(1) };
    DriverEvent::Claimed(ClaimGrant::new(StoreLeadership { kraft, fence }, Position::START, next))
}

fn failed(kind: ErrorKind) -> DriverEvent {
    DriverEvent::Failed(Error::not_applied(kind, "it failed"))
}

/// Steps with an answer to an order of the present epoch, or with news about the leader. Returns the orders.
fn step(driver: &mut MigrationDriver, event: DriverEvent) -> Vec<DriverEffect> {
    let orders = driver.step(DriverAnswer { epoch: driver.epoch(), event });
    assert!(orders.iter().all(|order| order.epoch == driver.epoch()), "an order of another epoch");
    orders.into_iter().map(|order| order.effect).collect()
}

/// Walks through a story: each event with the expected orders and the expected state.
fn walk(story: impl IntoIterator<Item = (DriverEvent, &'static [DriverEffect], DriverState)>) -> MigrationDriver {
    let mut driver = MigrationDriver::default();
    for (event, effects, state) in story {
        let shown = format!("{event:?}");
        assert_eq!(step(&mut driver, event), effects, "orders on {shown}");
        assert_eq!(driver.state, state, "state after {shown}");
    }
    driver
}

fn until_dual_write() -> Vec<(DriverEvent, &'static [DriverEffect], DriverState)> {
    use DriverEffect::*;
    vec![
        (gained(1), &[Stop, Survey], DriverState::WaitForControllerQuorum),
        (empty_log(), &[BootstrapMigration], DriverState::WaitForControllerQuorum),
        (DriverEvent::Bootstrapped, &[Survey], DriverState::WaitForControllerQuorum),
        (nothing_copied(), &[JudgeBrokers], DriverState::WaitForBrokers),
        (waiting(), &[Report, RetryLater], DriverState::WaitForBrokers),
        (DriverEvent::RetryDue, &[JudgeBrokers], DriverState::WaitForBrokers),
        (ready(), &[Rehearse], DriverState::WaitForBrokers),
        (DriverEvent::Rehearsed, &[Claim], DriverState::BecomeController),
        (claimed(ClaimFollowUp::Copy), &[Copy], DriverState::ZkMigration),
        (DriverEvent::Copied, &[Sync], DriverState::SyncKRaftToZk),
        (DriverEvent::Synced(SyncReport::default()), &[TellBrokers], DriverState::KRaftControllerToBrokerComm),
        (DriverEvent::BrokersTold, &[DualWrite], DriverState::DualWrite),
    ]
}

fn reason_of(driver: &MigrationDriver) -> Option<String> {
    driver.reason.as_ref().map(ToString::to_string)
}

#[test]
fn a_first_migration_goes_from_an_empty_log_to_dual_write() {
    let driver = walk(until_dual_write());
    assert_eq!(driver.attempt, 0);
    assert!(driver.claimed.is_some());
}

/// `ready()` is the readiness of an empty list of brokers.
#[test]
fn the_first_claim_needs_the_operators_go_in_the_present_epoch() {
    use DriverEffect::*;
    let given = |epoch| TakeoverPermit::Given(KRaftLeaderEpoch(epoch));
    let waits = &[Report, RetryLater][..];
    for (what, at_assessment, after_rehearsal, expected) in [
        ("no order", TakeoverPermit::Missing, TakeoverPermit::Missing, [waits, waits]),
        ("an order under an earlier leadership", given(1), given(1), [waits, waits]),
        ("withdrawn during the rehearsal", given(2), TakeoverPermit::Missing, [&[Rehearse], waits]),
        ("an order that stands", given(2), given(2), [&[Rehearse], &[Claim]]),
    ] {
        let mut driver = MigrationDriver { permit: at_assessment, ..MigrationDriver::default() };
        step(&mut driver, gained(2));
        step(&mut driver, nothing_copied());
        let first = step(&mut driver, ready());
        driver.permit = after_rehearsal;
        assert_eq!([first, step(&mut driver, DriverEvent::Rehearsed)], expected, "{what}");
        let says_so = reason_of(&driver).is_some_and(|reason| reason.contains("is ordered"));
        assert_eq!(says_so, expected[1] == waits, "{what}");
    }
    let mut driver = MigrationDriver { permit: TakeoverPermit::Missing, ..MigrationDriver::default() };
    step(&mut driver, gained(2));
    assert_eq!(step(&mut driver, copied()), [Claim], "after the copy the brokers depend on the next leader");
}

#[test]
fn a_restarted_controller_resumes_without_copying() {
    use DriverEffect::*;
    walk([
        (gained(2), &[Stop, Survey] as &[_], DriverState::WaitForControllerQuorum),
        (copied(), &[Claim], DriverState::BecomeController),
        (claimed(ClaimFollowUp::Resume), &[TellBrokers], DriverState::KRaftControllerToBrokerComm),
        (DriverEvent::BrokersTold, &[DualWrite], DriverState::DualWrite),
    ]);
}

#[test]
fn a_crash_between_the_copys_end_and_the_marker_is_healed_by_a_sync() {
    use DriverEffect::*;
    walk([
        (gained(2), &[Stop, Survey] as &[_], DriverState::WaitForControllerQuorum),
        (copied(), &[Claim], DriverState::BecomeController),
        (claimed(ClaimFollowUp::FullSync), &[Sync], DriverState::SyncKRaftToZk),
        (DriverEvent::Synced(SyncReport::default()), &[TellBrokers], DriverState::KRaftControllerToBrokerComm),
    ]);
}

#[test]
fn a_newer_epoch_begins_anew_in_every_state() {
    for state in DriverState::ALL {
        let mut driver = MigrationDriver { state, ..MigrationDriver::default() };
        assert_eq!(step(&mut driver, gained(9)), &[DriverEffect::Stop, DriverEffect::Survey], "{state}");
        assert_eq!(driver.state, DriverState::WaitForControllerQuorum, "{state}");
        assert_eq!(driver.claimed, None, "the claim of an older epoch is forgotten in {state}");
    }
}

#[test]
fn losing_leadership_stops_everything_in_every_state() {
    for state in DriverState::ALL {
        let mut driver = MigrationDriver { state, ..MigrationDriver::default() };
        assert_eq!(step(&mut driver, DriverEvent::LeadershipLost), &[DriverEffect::Stop], "{state}");
        assert_eq!((driver.state, driver.leadership), (DriverState::Inactive, None), "{state}");
    }
}

#[test]
fn news_of_an_older_epoch_changes_nothing() {
    let mut driver = walk(until_dual_write());
    step(&mut driver, gained(5));
    let before = driver.clone();
    assert_eq!(step(&mut driver, gained(4)), &[] as &[DriverEffect]);
    assert_eq!(driver, before);
}

#[test]
fn what_the_decision_refuses_blocks_and_says_why_and_what_would_help() {
    for (log, marker, refusal, texts) in [
        (LogFinding::Born, MarkerFinding::NotAsked, None, ["NONE", "freshly formatted"]),
        (LogFinding::PreFilled, MarkerFinding::NotAsked, None, ["PRE_MIGRATION", "freshly formatted"]),
        (LogFinding::Pre, MarkerFinding::Refused, Some(ErrorKind::Invalid), ["it is foreign", "foreign"]),
        (LogFinding::Pre, MarkerFinding::Written, None, ["old copy", "newest"]),
        (LogFinding::Migration, MarkerFinding::Ahead, Some(ErrorKind::Corrupt), ["it is foreign", "foreign"]),
    ] {
        let mut driver = MigrationDriver::default();
        step(&mut driver, gained(1));
        let refusal = refusal.map(|kind| Error::not_applied(kind, "it is foreign"));
        let kind = refusal.as_ref().map(Error::kind);
        let facts = DecisionFacts { log, has_own_flag: true, peers: PeerSummary::none(true), marker, refusal };
        assert_eq!(step(&mut driver, DriverEvent::Surveyed(facts)), [DriverEffect::Stop, DriverEffect::Report]);
        assert_eq!((driver.state, driver.failure_kind), (DriverState::Blocked, kind));
        let reason = driver.reason.as_ref().map(ToString::to_string).unwrap_or_default();
        assert!(texts.iter().all(|text| reason.contains(text)), "{log:?}: {reason}");
        assert_eq!(step(&mut driver, DriverEvent::RetryDue), &[] as &[DriverEffect]);
    }
}

#[test]
fn a_controller_without_the_flag_leaves_a_frozen_log_alone_and_says_so() {
    let mut driver = MigrationDriver::default();
    step(&mut driver, gained(1));
    let facts = DecisionFacts {
        log: LogFinding::Pre,
        has_own_flag: false,
        peers: PeerSummary { flags: PeerFlags::Everywhere, disagreeing: vec![] },
        marker: MarkerFinding::NotAsked,
        refusal: None,
    };
    assert_eq!(step(&mut driver, DriverEvent::Surveyed(facts)), [DriverEffect::Stop, DriverEffect::Report]);
    assert_eq!((driver.state, driver.decision), (DriverState::Blocked, Some(DriverDecision::RefuseFrozen)));
    assert!(driver.reason.is_some_and(|reason| reason.contains("zookeeper.metadata.migration.enable")));
}

#[test]
fn a_plain_or_finalized_cluster_is_healthy_and_has_nothing_to_do() {
    for (log, own, decision) in [
        (LogFinding::Born, false, DriverDecision::PlainKRaft),
        (LogFinding::Post, false, DriverDecision::Finalized),
        (LogFinding::Post, true, DriverDecision::Finalized),
    ] {
        let mut driver = MigrationDriver::default();
        step(&mut driver, gained(1));
        let facts = DecisionFacts {
            log,
            has_own_flag: own,
            peers: PeerSummary::none(own),
            marker: MarkerFinding::NotAsked,
            refusal: None,
        };
        assert_eq!(step(&mut driver, DriverEvent::Surveyed(facts)), [DriverEffect::Stop]);
        let seen = (driver.state, driver.decision, driver.reason);
        assert_eq!(seen, (DriverState::Inactive, Some(decision), None));
        // A warning about leftover settings is given once.
        let [warning] = driver.warnings.as_slice() else { panic!("{:?}", driver.warnings) };
        assert!(warning.contains("ZooKeeper settings have no effect"), "{warning}");
    }
}

#[test]
fn controllers_that_disagree_are_named_and_asked_again() {
    let disagree = |log| DecisionFacts {
        log,
        has_own_flag: true,
        peers: PeerSummary { flags: PeerFlags::Mixed, disagreeing: vec!["controller 7 lacks it".into()] },
        marker: MarkerFinding::Absent,
        refusal: None,
    };
    let mut driver = MigrationDriver::default();
    step(&mut driver, gained(1));
    let orders = step(&mut driver, DriverEvent::Surveyed(disagree(LogFinding::Pre)));
    assert_eq!(
        (orders, driver.state),
        (vec![DriverEffect::Report, DriverEffect::RetryLater], DriverState::WaitForControllerQuorum)
    );
    assert!(driver.reason.as_ref().is_some_and(|reason| reason.contains("controller 7 lacks it")));
    assert_eq!(step(&mut driver, DriverEvent::RetryDue), [DriverEffect::Survey]);
    assert_eq!(step(&mut driver, nothing_copied()), [DriverEffect::JudgeBrokers]);
    assert_eq!((&driver.reason, driver.attempt), (&None, 0));

    // After the copy, the migration goes on with a warning.
    let mut driver = MigrationDriver::default();
    step(&mut driver, gained(1));
    let orders = step(&mut driver, DriverEvent::Surveyed(disagree(LogFinding::Migration)));
    assert_eq!(
        (orders, driver.state),
        (vec![DriverEffect::Report, DriverEffect::Claim], DriverState::BecomeController)
    );
    assert_eq!((&driver.reason, &*driver.warnings), (&None, &["controller 7 lacks it".to_owned()][..]));
}

#[test]
fn without_any_flag_it_dual_writes_until_it_may_finalize_and_then_never_again() {
    use DriverEffect::*;
    let refused = || DriverEvent::FinalizationRefused(vec!["broker 1 is alive".into()]);
    let mut driver = walk([
        (gained(2), &[Stop, Survey] as &[_], DriverState::WaitForControllerQuorum),
        (flags_gone(), &[Claim], DriverState::BecomeController),
        (claimed(ClaimFollowUp::Resume), &[TellBrokers], DriverState::KRaftControllerToBrokerComm),
        (DriverEvent::BrokersTold, &[DualWrite, AnnounceFinalization, Report], DriverState::DualWrite),
        (DriverEvent::FinalizationDue, &[Finalize], DriverState::DualWrite),
        (refused(), &[Report, RetryLater], DriverState::DualWrite),
        (DriverEvent::RetryDue, &[Finalize], DriverState::DualWrite),
        (refused(), &[Report, RetryLater], DriverState::DualWrite),
    ]);
    assert_eq!((reason_of(&driver), driver.attempt), (Some("broker 1 is alive".to_owned()), 2));
    step(&mut driver, DriverEvent::RetryDue);
    assert_eq!(step(&mut driver, DriverEvent::Finalized), [Stop]);
    assert_eq!(
        (driver.state, driver.decision, &driver.reason),
        (DriverState::Inactive, Some(DriverDecision::Finalized), &None)
    );
    // No late event causes another order.
    for late in
        [DriverEvent::RetryDue, DriverEvent::InStep, DriverEvent::BrokersTold, DriverEvent::FlagsGone, refused()]
    {
        assert_eq!(step(&mut driver, late), &[] as &[DriverEffect]);
    }
}

#[test]
fn flags_that_go_while_it_dual_writes_lead_to_finalization() {
    let mut driver = walk(until_dual_write());
    assert_eq!(step(&mut driver, DriverEvent::FlagsGone), [DriverEffect::AnnounceFinalization, DriverEffect::Report]);
    assert_eq!(driver.decision, Some(DriverDecision::DualWriteToFinalize));
    assert_matches!(&*driver.warnings, [one] if one.contains("can't be undone"));
    // Setting the flag again calls it off.
    let back = DriverEvent::FlagsDiffer(vec!["controller 7 has it".into()]);
    assert_eq!(step(&mut driver, back), [DriverEffect::CallOffFinalization, DriverEffect::Report]);
    assert_eq!((driver.decision, driver.warnings.len()), (Some(DriverDecision::DualWriteDisagreed), 1));
    step(&mut driver, DriverEvent::FlagsGone);
    assert_eq!(step(&mut driver, DriverEvent::FinalizationDue), [DriverEffect::Finalize]);
}

#[test]
fn what_only_an_operator_can_repair_is_never_retried() {
    let states = [
        DriverState::WaitForBrokers,
        DriverState::BecomeController,
        DriverState::ZkMigration,
        DriverState::SyncKRaftToZk,
        DriverState::DualWrite,
    ];
    for state in states {
        for kind in [ErrorKind::Corrupt, ErrorKind::Invalid, ErrorKind::Unsupported] {
            let mut driver = MigrationDriver { state, ..MigrationDriver::default() };
            let effects = step(&mut driver, failed(kind));
            assert_eq!(
                (driver.state, effects),
                (DriverState::Blocked, vec![DriverEffect::Stop, DriverEffect::Report]),
                "{state} {kind:?}"
            );
            assert_eq!(step(&mut driver, DriverEvent::RetryDue), &[] as &[DriverEffect]);
        }
        let mut driver = MigrationDriver { state, ..MigrationDriver::default() };
        step(&mut driver, failed(ErrorKind::GovernedElsewhere));
        assert_eq!(driver.state, DriverState::ZkGoverned, "{state}");
        assert_eq!(
            step(&mut driver, DriverEvent::RetryDue),
            &[] as &[DriverEffect],
            "nothing but the operator's word leaves it"
        );
    }
}

#[test]
fn no_failure_is_dropped_and_none_ends_in_silence() {
    // In each state where an order may be under way, each failure leads to a retry, to a new order, or to a reported
    // stop.
    let failures = [
        EventKind::FailedForNow,
        EventKind::FailedClaim,
        EventKind::Deposed,
        EventKind::FailedForGood,
        EventKind::GovernedElsewhere,
    ];
    let idle = [DriverState::Inactive, DriverState::Blocked, DriverState::ZkGoverned];
    for state in DriverState::ALL.into_iter().filter(|state| !idle.contains(state)) {
        for failure in failures {
            let row = transition(state, failure).unwrap_or_else(|| panic!("{failure:?} in {state} is dropped"));
            let next = row.next.unwrap_or(state);
            let retried = row.effects.contains(&DriverEffect::RetryLater)
                && transition(next, EventKind::RetryDue).is_some_and(|retry| !retry.effects.is_empty());
            let reported = idle.contains(&next) && row.effects.contains(&DriverEffect::Report);
            assert!(retried || reported, "{failure:?} in {state} goes to {next}, where nothing goes on");
        }
    }
}

/// The possible results of a survey. (It looks at ZooKeeper by itself, so that decision is never its answer.)
const SURVEYED: [EventKind; 18] = [
    EventKind::InterruptedWithoutOrder,
    EventKind::Decided(DriverDecision::ResumeCopy),
    EventKind::Decided(DriverDecision::BootstrapKRaft),
    EventKind::Decided(DriverDecision::BootstrapMigration),
    EventKind::Decided(DriverDecision::PlainKRaft),
    EventKind::Decided(DriverDecision::Finalized),
    EventKind::Decided(DriverDecision::WaitForControllers),
    EventKind::Decided(DriverDecision::WaitForBrokers),
    EventKind::Decided(DriverDecision::DualWrite),
    EventKind::Decided(DriverDecision::DualWriteDisagreed),
    EventKind::Decided(DriverDecision::DualWriteToFinalize),
    EventKind::Decided(DriverDecision::Deposed),
    EventKind::Decided(DriverDecision::ZkGoverned),
    EventKind::Decided(DriverDecision::RefuseBornInKRaft),
    EventKind::Decided(DriverDecision::RefuseFilledLog),
    EventKind::Decided(DriverDecision::RefuseFrozen),
    EventKind::Decided(DriverDecision::RefuseMarker),
    EventKind::Decided(DriverDecision::RefuseOldCopy),
];

#[test]
fn orders_that_answer_are_answered_wherever_they_are_given() {
    // In each state that orders something, some answer leads on, and a temporary failure is handled.
    for row in TRANSITIONS {
        let resulting_state = row.next.or(row.state);
        if let Some(state) = resulting_state {
            for effect in row.effects {
                let answers: &[EventKind] = match effect {
                    DriverEffect::Survey => &SURVEYED,
                    DriverEffect::BootstrapKRaft | DriverEffect::BootstrapMigration => &[EventKind::Bootstrapped],
                    DriverEffect::JudgeBrokers => {
                        &[EventKind::BrokersReady, EventKind::BrokersWaiting, EventKind::ReadyWithoutOrder]
                    }
                    DriverEffect::Rehearse => {
                        &[EventKind::Rehearsed, EventKind::BrokersWaiting, EventKind::FailedClaim]
                    }
                    DriverEffect::Claim => &[
                        EventKind::ClaimedToCopy,
                        EventKind::ClaimedToSync,
                        EventKind::ClaimedToResume,
                        EventKind::Deposed,
                        EventKind::FailedClaim,
                    ],
                    DriverEffect::Copy => &[EventKind::Copied, EventKind::Deposed, EventKind::FailedClaim],
                    DriverEffect::Sync => &[EventKind::Synced, EventKind::Deposed, EventKind::FailedClaim],
                    DriverEffect::TellBrokers => &[EventKind::BrokersTold],
                    DriverEffect::DualWrite => &[EventKind::InStep, EventKind::Deposed, EventKind::FailedClaim],
                    DriverEffect::RetryLater => &[EventKind::RetryDue],
                    DriverEffect::Finalize => &[EventKind::FinalizationRefused, EventKind::Finalized],
                    DriverEffect::AnnounceFinalization => &[EventKind::FinalizationDue],
                    DriverEffect::Stop | DriverEffect::Report | DriverEffect::CallOffFinalization => continue,
                };
                for answer in answers.iter().chain([&EventKind::FailedForGood]) {
                    assert!(transition(state, *answer).is_some(), "{effect:?} in {state} may answer {answer:?}");
                }
                if *effect != DriverEffect::RetryLater {
                    assert!(transition(state, EventKind::FailedForNow).is_some(), "{effect:?} in {state} may fail");
                }
            }
        }
    }
}

#[test]
fn every_state_is_reached_and_every_row_is_used() {
    let kinds: BTreeSet<_> = TRANSITIONS.iter().map(|t| t.event).collect();
    let mut reached = BTreeSet::from([DriverState::Inactive]);
    let mut used = BTreeSet::new();
    let mut queue = VecDeque::from([DriverState::Inactive]);
    while let Some(state) = queue.pop_front() {
        for kind in &kinds {
            let Some(row) = transition(state, *kind) else { continue };
            used.insert((row.state, row.event));
            let next = row.next.unwrap_or(state);
            if reached.insert(next) {
                queue.push_back(next);
            }
        }
    }
    assert_eq!(reached, DriverState::ALL.into_iter().collect());
    let rows: BTreeSet<_> = TRANSITIONS.iter().map(|t| (t.state, t.event)).collect();
    assert_eq!(used, rows, "a row that is never used, or hidden behind another");
    assert_eq!(rows.len(), TRANSITIONS.len(), "two rows for the same state and event");
}

#[test]
fn attempts_count_failures_in_a_row_and_only_what_moves_data_clears_them() {
    let mut driver = walk(until_dual_write());
    for attempt in 1..=3 {
        assert_eq!(
            step(&mut driver, failed(ErrorKind::Conflict)),
            [DriverEffect::Stop, DriverEffect::RetryLater],
            "no retry at once"
        );
        assert_eq!((driver.attempt, reason_of(&driver)), (attempt, Some("it failed".to_owned())));
        step(&mut driver, DriverEvent::RetryDue);
        step(&mut driver, copied());
        step(&mut driver, claimed(ClaimFollowUp::Resume));
        step(&mut driver, DriverEvent::BrokersTold);
        assert_eq!(driver.state, DriverState::DualWrite);
    }
    assert_eq!((driver.attempt, reason_of(&driver)), (3, Some("it failed".to_owned())), "a claim moves nothing");
    step(&mut driver, DriverEvent::InStep);
    assert_eq!((driver.attempt, &driver.reason, driver.failure_kind), (0, &None, None));
    step(&mut driver, failed(ErrorKind::Unavailable));
    assert_eq!((driver.attempt, driver.failure_kind), (1, Some(ErrorKind::Unavailable)));
    step(&mut driver, gained(2));
    assert_eq!((driver.attempt, driver.reason), (0, None));
}

#[test]
fn an_answer_of_an_older_epoch_changes_nothing() {
    for stale in [
        DriverEvent::Copied,
        DriverEvent::RetryDue,
        DriverEvent::InStep,
        claimed(ClaimFollowUp::Copy),
        failed(ErrorKind::Invalid),
        DriverEvent::Synced(SyncReport::default()),
    ] {
        let mut driver = walk([
            (gained(2), &[DriverEffect::Stop, DriverEffect::Survey] as &[_], DriverState::WaitForControllerQuorum),
            (nothing_copied(), &[DriverEffect::JudgeBrokers], DriverState::WaitForBrokers),
            (ready(), &[DriverEffect::Rehearse], DriverState::WaitForBrokers),
            (DriverEvent::Rehearsed, &[DriverEffect::Claim], DriverState::BecomeController),
            (claimed(ClaimFollowUp::Copy), &[DriverEffect::Copy], DriverState::ZkMigration),
        ]);
        let before = driver.clone();
        let shown = format!("{stale:?}");
        let orders = driver.step(DriverAnswer { epoch: Some(KRaftLeaderEpoch(1)), event: stale });
        assert_eq!((orders.len(), &driver), (0, &before), "{shown}");
    }
}

#[test]
fn before_the_copy_every_retry_looks_at_the_brokers_again() {
    use DriverEffect::*;
    let to_the_copy = || {
        walk([
            (gained(1), &[Stop, Survey] as &[_], DriverState::WaitForControllerQuorum),
            (nothing_copied(), &[JudgeBrokers], DriverState::WaitForBrokers),
            (ready(), &[Rehearse], DriverState::WaitForBrokers),
            (DriverEvent::Rehearsed, &[Claim], DriverState::BecomeController),
        ])
    };
    let mut failed_claim = to_the_copy();
    step(&mut failed_claim, failed(ErrorKind::Unavailable));
    let mut failed_copy = to_the_copy();
    step(&mut failed_copy, claimed(ClaimFollowUp::Copy));
    step(&mut failed_copy, failed(ErrorKind::Unavailable));
    for mut driver in [failed_claim, failed_copy] {
        assert_eq!(step(&mut driver, DriverEvent::RetryDue), [Survey]);
        assert_eq!(step(&mut driver, nothing_copied()), [JudgeBrokers]);
        assert_eq!(step(&mut driver, waiting()), [Report, RetryLater], "a broker came meanwhile");
        assert_eq!(driver.state, DriverState::WaitForBrokers);
    }
}

#[test]
fn the_role_outlasts_the_claim_until_another_leads_or_governs() {
    let mut driver = walk(until_dual_write());
    step(&mut driver, failed(ErrorKind::Unavailable));
    assert_eq!((driver.claimed, driver.holds_role), (None, true));
    let mut governed = driver.clone();
    step(&mut governed, failed(ErrorKind::GovernedElsewhere));
    assert!(!governed.holds_role);
    step(&mut driver, DriverEvent::LeadershipLost);
    assert!(!driver.holds_role);
}

#[test]
fn an_interrupted_copy_goes_on_without_a_look_at_the_brokers_but_not_without_the_operators_order() {
    use DriverEffect::*;
    use MarkerFinding::{Absent, Unwritten};
    let given = |epoch| TakeoverPermit::Given(KRaftLeaderEpoch(epoch));
    for (what, marker, permit, expected) in [
        ("the role was not taken", Absent, given(2), &[JudgeBrokers][..]),
        ("the order stands", Unwritten, given(2), &[Claim]),
        ("no order is needed", Unwritten, TakeoverPermit::NotNeeded, &[Claim]),
        ("this leader has not read the order", Unwritten, given(1), &[Report, RetryLater]),
    ] {
        let mut driver = MigrationDriver { permit, ..MigrationDriver::default() };
        step(&mut driver, gained(2));
        assert_eq!(step(&mut driver, facts(LogFinding::Pre, marker)), expected, "{what}");
        assert_eq!(driver.holds_role, marker == Unwritten, "{what}");
        assert_eq!(
            reason_of(&driver).is_some_and(|reason| reason.contains("is ordered")),
            expected.len() == 2,
            "{what}"
        );
    }
}

/// Until then a restarted broker must not be registered as if the brokers' own controller had seen the restart.
#[test]
fn the_role_may_be_held_from_the_claim_on_until_zookeeper_shows_that_it_is_not() {
    let mut driver = walk(until_dual_write().into_iter().take(7));
    let events = [DriverEvent::Rehearsed, failed(ErrorKind::Unavailable), DriverEvent::RetryDue, nothing_copied()];
    let after_each = events.map(|event| {
        step(&mut driver, event);
        driver.may_hold_role()
    });
    assert_eq!(after_each, [true, true, true, false]);
}

#[test]
fn a_failure_stays_the_reason_while_the_brokers_are_checked_again_and_a_finding_does_not() {
    let mut driver = MigrationDriver::default();
    step(&mut driver, gained(1));
    step(&mut driver, nothing_copied());
    step(&mut driver, waiting());
    assert_eq!((driver.reason.is_some(), driver.failure_kind), (true, None));
    step(&mut driver, DriverEvent::RetryDue);
    step(&mut driver, ready());
    assert_eq!((&driver.reason, driver.attempt), (&None, 0));
    step(&mut driver, failed(ErrorKind::Unavailable));
    step(&mut driver, DriverEvent::RetryDue);
    step(&mut driver, ready());
    assert_eq!((reason_of(&driver), driver.attempt), (Some("it failed".to_owned()), 1));
}
