//! The phases and the plan, from the same readings that a roll has.

use std::assert_matches;

use control_protocol::roll::{
    MessageState, PartitionSample, ReplicaSync, RollBroker, RollObstacle, RollPlace, RollReport, TopicIdState,
};
use diagnostics::{AcceptedFindings, AdvisedAct};

use super::cluster_view::ClusterView;
use super::phase::{BrokerReport, OpenPermit, ReadingAge, WatchedMachine};
use super::situation::{RestartOrder, WatchedBroker};
use super::*;
use crate::broker_file::ConfigFile;
use crate::port::{BrokerHealth, BrokerState, HealthObstacle, ZooKeeperHealth};

const GOALS: [RollGoal; 4] = [RollGoal::Migration, RollGoal::Kraft, RollGoal::ZooKeeper, RollGoal::Plain];
const PLACES: [RollPlace; 8] = [
    RollPlace::Unknown,
    RollPlace::NotRegistered,
    RollPlace::OnZooKeeper,
    RollPlace::FencedOnZooKeeper,
    RollPlace::Away,
    RollPlace::Down,
    RollPlace::InKraftMode,
    RollPlace::FencedInKraftMode,
];
const ONE: NodeId = NodeId(1);
const TWO: NodeId = NodeId(2);
const THREE: NodeId = NodeId(3);
const OWN_NAME: &str = "this run";

fn ids(ids: &[i32]) -> BTreeSet<NodeId> {
    ids.iter().copied().map(NodeId).collect()
}

/// A machine in words. Without any, its broker runs with the operator's file.
fn machine(words: &str) -> WatchedMachine {
    let has = |word: &str| words.split(' ').any(|other| other == word);
    let mut file = ConfigFile::new(if has("kraft") { "process.roles=broker\n" } else { "zookeeper.connect=zk\n" });
    if has("block") {
        let settings = kafka_config::Properties::new().with("zookeeper.metadata.migration.enable", true);
        file = file.with_migration_block(&settings);
    }
    let state = BrokerState {
        file,
        zookeeper_file: (has("kraft") || has("copy")).then(ConfigFile::default),
        kraft_file: has("kraft").then(ConfigFile::default),
        has_original_file: has("original"),
        is_running: !has("stopped") && !has("failed"),
        has_failed: has("failed"),
        is_switching: has("switching"),
        losses: if has("lacking") { vec!["the port 7071".to_owned()] } else { Vec::new() },
        ..BrokerState::default()
    };
    let unlisted = Failure::failed("zk2kraft.toml names no machine for it").next("add it under [brokers.hosts]");
    WatchedMachine { reading: Some(if has("unlisted") { Err(unlisted) } else { Ok(state) }), ..Default::default() }
}

/// Brokers from id 1 on. The controller sees no obstacle, and suggests the first broker that remains.
fn situation(goal: RollGoal, brokers: &[(RollPlace, &str)]) -> RollSituation {
    let mut situation = RollSituation::new(goal, RollQuestion::default(), ClusterView::default());
    situation.holder = Some(OWN_NAME.to_owned());
    for (id, (place, words)) in (1..).map(NodeId).zip(brokers) {
        situation.cluster.report.brokers.insert(id, RollBroker::at(*place));
        situation.brokers.insert(id, WatchedBroker { machine: machine(words), turn: OwnTurn::NotTaken });
    }
    let report = &mut situation.cluster.report;
    report.next_group = report.list(RollPlace::is_remaining).into_iter().take(1).collect();
    situation
}

fn broker(situation: &mut RollSituation, id: NodeId) -> &mut WatchedBroker {
    situation.brokers.get_mut(&id).unwrap()
}

fn lag() -> WaitReason {
    WaitReason::Cluster(RollObstacle::UnderReplicated(PartitionSample::from_iter(["t-0".to_owned()])))
}

fn lagging(mut situation: RollSituation) -> RollSituation {
    situation.cluster.obstacles.push(lag());
    situation
}

fn launched(mut situation: RollSituation, id: NodeId) -> RollSituation {
    broker(&mut situation, id).turn = OwnTurn::Launched(Instant::now());
    situation
}

fn plan(situation: &RollSituation) -> Result<RollStep, Failure> {
    plan_next_step(situation, &situation.list_phases(Instant::now()))
}

fn advises_retirement(failure: &Failure) -> bool {
    failure.remedies().iter().flat_map(|step| step.acts()).any(|act| matches!(act, AdvisedAct::RetireBroker(_)))
}

#[test]
fn a_phase_follows_from_the_report_and_the_machine() {
    use BrokerPhase::{Absent, Done, Down, Due, Rejoining, Starting, Stranded, Switching, Unreadable, Untouched};
    use RollGoal::{Kraft, Migration, Plain, ZooKeeper};
    use RollPlace::{Away, FencedInKraftMode, FencedOnZooKeeper, InKraftMode, NotRegistered, OnZooKeeper};
    for (goal, place, words, expected) in [
        (Kraft, OnZooKeeper, "", Due),
        (Kraft, OnZooKeeper, "copy", Due),
        (Kraft, FencedOnZooKeeper, "unlisted", Due),
        (Kraft, OnZooKeeper, "switching", Switching),
        (Kraft, OnZooKeeper, "kraft", Starting),
        (Kraft, RollPlace::Down, "kraft", Starting),
        (Kraft, RollPlace::Down, "kraft failed", Down),
        (Kraft, Away, "", Absent),
        (Kraft, NotRegistered, "", Absent),
        (Kraft, FencedInKraftMode, "kraft", Rejoining),
        (Kraft, FencedInKraftMode, "kraft stopped", Absent),
        (Kraft, InKraftMode, "kraft", Done),
        (Kraft, InKraftMode, "copy", Starting),
        (Kraft, InKraftMode, "unlisted", Unreadable),
        (ZooKeeper, OnZooKeeper, "", Untouched),
        (ZooKeeper, OnZooKeeper, "unlisted", Untouched),
        (ZooKeeper, Away, "stopped", Untouched),
        (ZooKeeper, InKraftMode, "", Due),
        (ZooKeeper, InKraftMode, "kraft", Due),
        (ZooKeeper, InKraftMode, "kraft stopped", Due),
        (ZooKeeper, InKraftMode, "unlisted", Unreadable),
        (ZooKeeper, InKraftMode, "copy", Starting),
        (ZooKeeper, OnZooKeeper, "kraft", Starting),
        (ZooKeeper, Away, "kraft", Stranded),
        (ZooKeeper, Away, "kraft stopped", Down),
        (ZooKeeper, Away, "copy stopped", Down),
        (ZooKeeper, Away, "copy", Rejoining),
        (ZooKeeper, OnZooKeeper, "copy stopped", Rejoining),
        (ZooKeeper, OnZooKeeper, "copy", Done),
        (Migration, OnZooKeeper, "", Due),
        (Migration, OnZooKeeper, "block", Done),
        (Migration, Away, "", Rejoining),
        (Migration, Away, "kraft stopped", Untouched),
        (Plain, OnZooKeeper, "block", Due),
        (Plain, Away, "block", Stranded),
        (Plain, OnZooKeeper, "original", Done),
    ] {
        let report = BrokerReport { place, ..BrokerReport::default() };
        let phase = BrokerPhase::of(goal, report, &machine(words), OwnTurn::NotTaken, Instant::now());
        assert_eq!(phase, expected, "{goal:?}, {place:?}, {words}");
    }
}

#[test]
fn a_phase_changes_with_the_turn_and_the_time() {
    use BrokerPhase::{CatchingUp, Down, Exited, InOldMode, Rejoining, Starting};
    use RollGoal::{Kraft, ZooKeeper};
    use RollPlace::{Away, InKraftMode, OnZooKeeper};
    let began = Instant::now();
    let own = OwnTurn::Launched(began);
    let permit = Some(OpenPermit::Own);
    for (goal, place, permit, words, turn, seconds, expected) in [
        (Kraft, Away, None, "kraft stopped", own, 60, Starting),
        (Kraft, Away, None, "kraft stopped", own, 61, Exited),
        (Kraft, Away, None, "kraft failed", own, 1, Exited),
        (Kraft, Away, None, "unlisted", own, 500, Starting),
        (Kraft, OnZooKeeper, None, "kraft", own, 90, Starting),
        (Kraft, OnZooKeeper, None, "kraft", own, 91, InOldMode),
        (Kraft, InKraftMode, None, "kraft", own, 91, CatchingUp),
        (Kraft, RollPlace::Down, None, "kraft", OwnTurn::NotTaken, 89, Starting),
        (Kraft, RollPlace::Down, None, "kraft", OwnTurn::NotTaken, 90, Down),
        (ZooKeeper, InKraftMode, None, "copy", own, 500, Starting),
        (ZooKeeper, OnZooKeeper, permit, "copy", own, 1, Starting),
        (ZooKeeper, OnZooKeeper, None, "copy", own, 1, CatchingUp),
        (ZooKeeper, OnZooKeeper, permit, "copy", OwnTurn::NotTaken, 1, Rejoining),
        (ZooKeeper, InKraftMode, permit, "", OwnTurn::NotTaken, 1, Starting),
    ] {
        let report = BrokerReport { place, permit, ..BrokerReport::default() };
        let machine = WatchedMachine { starting_since: Some(began), ..machine(words) };
        let phase = BrokerPhase::of(goal, report, &machine, turn, began + Duration::from_secs(seconds));
        assert_eq!(phase, expected, "{goal:?}, {place:?}, {words}, {turn:?}, {seconds} s");
    }
}

/// One broker, as the controller and its machine show it.
#[derive(Debug, Clone)]
struct SampleBroker {
    reported: RollBroker,
    watched: WatchedBroker,
}

impl SampleBroker {
    fn put(&self, id: NodeId, situation: &mut RollSituation) {
        situation.cluster.report.brokers.insert(id, self.reported.clone());
        situation.brokers.insert(id, self.watched.clone());
    }
}

/// A broker for each pair of a phase and a place that this goal can have, with and without an open turn.
fn list_samples(goal: RollGoal, began: Instant, now: Instant) -> Vec<SampleBroker> {
    let machines =
        ["", "stopped", "switching", "unlisted", "copy", "copy stopped", "kraft", "kraft failed", "block", "original"];
    let turns = [OwnTurn::NotTaken, OwnTurn::Launched(now), OwnTurn::Launched(began), OwnTurn::Abandoned];
    let mut samples = std::collections::BTreeMap::new();
    for (index, place) in PLACES.into_iter().enumerate() {
        for words in machines {
            for (turn, holder) in turns.into_iter().flat_map(|turn| [(turn, None), (turn, Some(OWN_NAME))]) {
                let reported = RollBroker { permit_holder: holder.map(str::to_owned), ..RollBroker::at(place) };
                let sample = SampleBroker { reported, watched: WatchedBroker { machine: machine(words), turn } };
                let mut alone = situation(goal, &[]);
                sample.put(ONE, &mut alone);
                samples.entry((alone.list_phases(now)[&ONE], index, turn.is_open())).or_insert(sample);
            }
        }
    }
    samples.into_values().collect()
}

/// The situations with these two brokers and a third that is due, for every order. The controller reports no obstacle,
/// as while the session of a killed broker lasts.
fn list_situations(goal: RollGoal, first: &SampleBroker, second: &SampleBroker) -> Vec<RollSituation> {
    let due = match goal {
        RollGoal::Migration | RollGoal::Kraft => (RollPlace::OnZooKeeper, ""),
        RollGoal::ZooKeeper => (RollPlace::InKraftMode, "kraft"),
        RollGoal::Plain => (RollPlace::OnZooKeeper, "block"),
    };
    let mut base = situation(goal, &[due, due, due]);
    first.put(ONE, &mut base);
    second.put(TWO, &mut base);
    let report = &mut base.cluster.report;
    report.next_group = report.list(RollPlace::is_remaining).into_iter().take(1).collect();
    let orders = [RestartOrder::Free, RestartOrder::Next(ONE), RestartOrder::Next(TWO), RestartOrder::Next(THREE)];
    orders.into_iter().map(|order| RollSituation { order, ..base.clone() }).collect()
}

#[test]
fn no_broker_with_clients_is_stopped_beside_one_on_its_way_back() {
    use BrokerPhase::{CatchingUp, Exited, InOldMode, Rejoining, Starting, Switching};
    let began = Instant::now();
    let now = began + Duration::from_secs(100);
    let mut seen = BTreeSet::new();
    for goal in GOALS {
        let samples = list_samples(goal, began, now);
        let pairs = samples.iter().flat_map(|first| samples.iter().map(move |second| (first, second)));
        let mut stops = 0;
        for situation in pairs.flat_map(|(first, second)| list_situations(goal, first, second)) {
            let phases = situation.list_phases(now);
            seen.extend(phases.values().copied());
            let Ok(RollStep::Restart(ids)) = plan_next_step(&situation, &phases) else { continue };
            let stops_a_broker = ids.iter().any(|id| situation.place_of(*id).may_have_clients());
            stops += usize::from(stops_a_broker);
            for (id, phase) in &phases {
                let is_in_flight = matches!(phase, Switching | Starting | Rejoining | CatchingUp | Exited | InOldMode);
                let is_unsafe = is_in_flight && (stops_a_broker || ids.contains(id));
                assert!(!is_unsafe, "{ids:?} of {phases:?}: {situation:?}");
            }
        }
        assert!(stops > 0, "{goal:?} has never stopped a broker");
    }
    assert_eq!(seen.len(), 14, "not every phase was tried: {seen:?}");
}

#[test]
fn a_roll_into_kraft_mode_takes_one_step_after_the_other() {
    use RollPlace::{Away, Down, InKraftMode, NotRegistered, OnZooKeeper};
    use RollStep::{Done, EndTurn, Restart, Stop, Wait};
    use WaitReason::{Cluster, NotInKraftMode, StartUnsafe, Starting, StillOnZooKeeper};
    let roll = |brokers: &[(RollPlace, &str)]| situation(RollGoal::Kraft, brokers);
    let among = |selected: &[i32], mut situation: RollSituation| {
        situation.question.among = ids(selected);
        situation
    };
    let interrupted = |situation: RollSituation| RollSituation { is_interrupted: true, ..situation };
    let due = (OnZooKeeper, "");
    let done = (InKraftMode, "kraft");
    let down = (Down, "stopped");
    let mut group = roll(&[due, due, due]);
    group.cluster.report.next_group = ids(&[1, 3]);
    let mut left_out = lagging(roll(&[down, due]));
    left_out.cluster.report.broker_mut(ONE).topic_ids = TopicIdState::Uncompared;
    let mut canary = RollSituation { stops_after_first_broker: true, ..roll(&[done, due]) };
    broker(&mut canary, ONE).turn = OwnTurn::Inspected;
    assert!(canary.list_remaining().is_empty());

    for (what, situation, expected) in [
        ("those that may go together", group.clone(), Restart(ids(&[1, 3]))),
        ("only those that are meant", among(&[2, 3], group), Restart(ids(&[3]))),
        ("one that is done", among(&[1], roll(&[done, due])), Done),
        ("the first broker is back", canary, Done),
        ("one was started as it was", launched(roll(&[due, due]), ONE), Wait(vec![StillOnZooKeeper(ONE)])),
        ("something lags", lagging(roll(&[due])), Wait(vec![lag()])),
        ("one is down", lagging(roll(&[due, down])), Restart(ids(&[2]))),
        ("another run has launched it", lagging(roll(&[due, (Down, "kraft")])), Wait(vec![Starting(TWO)])),
        ("its killed process seems to serve", roll(&[due, (OnZooKeeper, "kraft")]), Wait(vec![Starting(TWO)])),
        ("a second one crashes", launched(lagging(roll(&[down, down])), ONE), Wait(vec![NotInKraftMode(ONE), lag()])),
        ("and the first has registered", launched(lagging(roll(&[done, down])), ONE), Restart(ids(&[2]))),
        ("it is in sync", launched(roll(&[done, due]), ONE), EndTurn(ids(&[1]))),
        (
            "one has only lost its znode",
            lagging(roll(&[due, (Away, "")])),
            Wait(vec![lag(), Cluster(RollObstacle::BrokerMayStillRun(TWO))]),
        ),
        ("one was never asked", left_out, Wait(vec![lag(), StartUnsafe])),
        ("one that is not meant is down", among(&[1], lagging(roll(&[due, down]))), Wait(vec![lag()])),
        ("the last is not in the log", roll(&[done, (NotRegistered, "")]), Wait(vec![WaitReason::NotRegistered(TWO)])),
        ("and it is not meant", among(&[1], roll(&[done, (NotRegistered, "")])), Done),
        ("Ctrl-C", interrupted(roll(&[due])), Stop),
        ("Ctrl-C during a turn", interrupted(launched(roll(&[down]), ONE)), Wait(vec![NotInKraftMode(ONE)])),
        ("and a second one is down", interrupted(launched(roll(&[down, down]), ONE)), Stop),
    ] {
        assert_eq!(plan(&situation).unwrap(), expected, "{what}");
    }

    let mut needed = roll(&[due]);
    needed.cluster.report.next_group.clear();
    for (situation, expected) in [
        (roll(&[down, down]), "several brokers have left"),
        (needed, "would make partitions unavailable"),
        (launched(roll(&[(RollPlace::Unknown, "")]), ONE), "there is no broker 1"),
        (launched(roll(&[(Down, "kraft failed")]), ONE), "broker 1 exited"),
        (roll(&[(InKraftMode, "kraft lacking"), due]), "needs your attention"),
    ] {
        let failure = plan(&situation).unwrap_err();
        assert!(failure.what().contains(expected), "{failure}");
    }
}

#[test]
fn all_is_read_before_the_next_broker_is_stopped() {
    let mut roll = situation(RollGoal::Kraft, &[(RollPlace::InKraftMode, "kraft"), (RollPlace::OnZooKeeper, "")]);
    roll.order = RestartOrder::Unread;
    roll.are_clients_judged = false;
    broker(&mut roll, ONE).turn = OwnTurn::Back;
    broker(&mut roll, TWO).machine.age = ReadingAge::BeforeForeignTurn;

    assert_eq!(plan(&roll), Ok(RollStep::ReadMachines(ids(&[2]))));
    broker(&mut roll, TWO).machine.age = ReadingAge::AfterPoll;
    assert_eq!(plan(&roll), Ok(RollStep::ReadOrder));
    roll.order = RestartOrder::Free;
    assert_eq!(plan(&roll), Ok(RollStep::ReadMachines(ids(&[1]))));
    broker(&mut roll, ONE).turn = OwnTurn::Inspected;
    assert_eq!(plan(&roll), Ok(RollStep::JudgeClients));
    roll.are_clients_judged = true;
    assert_eq!(plan(&roll), Ok(RollStep::Restart(ids(&[2]))));

    roll.cluster.report.broker_mut(NodeId(9)).permit_holder = Some("zoe".to_owned());
    let held = WaitReason::PermitHeld { broker: NodeId(9), holder: "zoe".to_owned() };
    assert_eq!(plan(&roll), Ok(RollStep::Wait(vec![held])));
}

#[test]
fn the_order_of_the_servers_is_kept() {
    let due = (RollPlace::OnZooKeeper, "");
    let mut roll = RollSituation { order: RestartOrder::Next(TWO), ..situation(RollGoal::Kraft, &[due, due]) };
    assert_eq!(plan(&roll), Ok(RollStep::Restart(ids(&[2]))));
    roll.cluster.report.broker_mut(TWO).unavailable = Some(PartitionSample::default());
    assert_eq!(plan(&roll), Ok(RollStep::Wait(vec![WaitReason::NextInLineNeeded(TWO)])));
    roll.question.among = ids(&[1]);
    assert!(plan(&roll).unwrap_err().what().contains("broker 2 is next"));
}

#[test]
fn a_rollback_first_starts_the_brokers_that_are_down() {
    use RollPlace::{Away, InKraftMode, OnZooKeeper};
    use RollStep::{Done, EndTurn, Restart, Wait};
    use WaitReason::{NotBackOnZooKeeper, Starting};
    let roll = |brokers: &[(RollPlace, &str)]| situation(RollGoal::ZooKeeper, brokers);
    let due = (InKraftMode, "kraft");
    let down = (Away, "kraft stopped");
    let stranded = (Away, "kraft");
    let killed = (InKraftMode, "copy");
    for (what, situation, expected) in [
        ("nothing to do", lagging(roll(&[(OnZooKeeper, "")])), Done),
        ("one at a time", roll(&[due, due]), Restart(ids(&[1]))),
        ("something lags", lagging(roll(&[due])), Wait(vec![lag()])),
        ("one is down", lagging(roll(&[due, stranded, down])), Restart(ids(&[3]))),
        ("one is stranded", lagging(roll(&[due, stranded])), Restart(ids(&[2]))),
        ("beside our turn", launched(roll(&[killed, stranded]), ONE), Wait(vec![NotBackOnZooKeeper(ONE)])),
        ("another run has killed one", roll(&[due, killed]), Wait(vec![Starting(TWO)])),
        ("it was the last one", roll(&[killed]), Wait(vec![Starting(ONE)])),
        ("one is back", launched(roll(&[(OnZooKeeper, "copy"), due]), ONE), EndTurn(ids(&[1]))),
    ] {
        assert_eq!(plan(&situation).unwrap(), expected, "{what}");
    }

    for (brokers, is_refused) in [([due, due], true), ([due, down], false), ([(OnZooKeeper, ""); 2], false)] {
        let mut emptied = roll(&brokers);
        emptied.cluster.report.broker_mut(ONE).messages = MessageState::Unmeasured;
        assert_eq!(plan(&emptied).is_err(), is_refused, "{brokers:?}");
    }

    let mut exited = launched(roll(&[(Away, "copy failed"), due]), ONE);
    assert!(format!("{:#}", plan(&exited).unwrap_err()).contains("BROKER_LEFT_BEHIND:1"));
    exited.question.accepted = "BROKER_LEFT_BEHIND:1".parse().unwrap();
    assert_matches!(plan(&exited), Ok(RollStep::LeaveBehind(ONE, _)));
}

#[test]
fn only_a_rollback_can_accept_replicas_that_are_out_of_sync() {
    let mut report = RollReport { cluster_obstacles: vec![RollObstacle::BrokerFenced(ONE)], ..RollReport::default() };
    report.broker_mut(ONE).sync = ReplicaSync::OutOfSync;
    let health = ZooKeeperHealth { brokers: [(ONE, BrokerHealth::Silent)].into(), ..ZooKeeperHealth::default() };
    for goal in GOALS {
        for (accepted, is_covered) in [("REPLICA_OUT_OF_SYNC:1", true), ("REPLICA_OUT_OF_SYNC:2", false)] {
            let accepted: AcceptedFindings = accepted.parse().unwrap();
            let is_calm = is_covered && goal.is_backwards();
            assert_eq!(ClusterView::of_report(goal, report.clone(), &accepted).obstacles.is_empty(), is_calm);
            assert_eq!(ClusterView::of_health(goal, &health, &accepted).obstacles.is_empty(), is_calm);
        }
    }
}

#[test]
fn a_restart_before_the_takeover_waits_for_whatever_is_unknown() {
    let with = |broker| ZooKeeperHealth { brokers: [(ONE, broker)].into(), ..ZooKeeperHealth::default() };
    let back = with(BrokerHealth::Answering(ReplicaSync::InSync));
    let unreadable = HealthObstacle::MetadataUnreadable;
    let wait = |reason| RollStep::Wait(vec![reason]);
    for (health, expected) in [
        (back.clone(), RollStep::EndTurn(ids(&[1]))),
        (with(BrokerHealth::Silent), wait(WaitReason::Silent(ONE))),
        (with(BrokerHealth::Absent), wait(WaitReason::NotBackOnZooKeeper(ONE))),
        (ZooKeeperHealth::default(), wait(WaitReason::NotBackOnZooKeeper(ONE))),
        (ZooKeeperHealth { obstacles: vec![unreadable.clone()], ..back }, wait(WaitReason::Health(unreadable))),
    ] {
        let mut roll = launched(situation(RollGoal::Migration, &[(RollPlace::OnZooKeeper, "block")]), ONE);
        roll.cluster = ClusterView::of_health(RollGoal::Migration, &health, &AcceptedFindings::default());
        assert_eq!(plan(&roll), Ok(expected));
    }
}

#[test]
fn a_wait_advises_retirement_only_for_a_broker_without_a_sign_of_life() {
    use RollPlace::{Away, FencedInKraftMode, InKraftMode, NotRegistered, OnZooKeeper};
    for (goal, place, words, advice, may_be_gone) in [
        (RollGoal::Kraft, InKraftMode, "unlisted", "[brokers.hosts]", false),
        (RollGoal::ZooKeeper, InKraftMode, "unlisted", "[brokers.hosts]", false),
        (RollGoal::Kraft, NotRegistered, "unlisted", "why it stays out", false),
        (RollGoal::Kraft, FencedInKraftMode, "copy", "Argo CD", false),
        (RollGoal::Kraft, OnZooKeeper, "copy", "Argo CD", false),
        (RollGoal::Kraft, Away, "unlisted", "start broker 1", true),
        (RollGoal::ZooKeeper, FencedInKraftMode, "unlisted", "[brokers.hosts]", true),
    ] {
        let mut roll = situation(goal, &[(place, words)]);
        if place != InKraftMode {
            roll = lagging(roll);
        }
        let Ok(RollStep::Wait(reasons)) = plan(&roll) else { panic!("{roll:?}") };
        let failure = roll.explain_wait(&reasons);
        assert!(format!("{failure:#}").contains(advice), "{failure:#}");
        assert_eq!(advises_retirement(&failure), may_be_gone, "{failure:#}");
        if goal.is_backwards() {
            assert_eq!(advises_retirement(&roll.require_machines().unwrap_err()), may_be_gone);
        }
    }
}

#[test]
fn only_the_selected_brokers_are_still_to_go() {
    let due = (RollPlace::OnZooKeeper, "");
    let mut roll = situation(RollGoal::Kraft, &[due, (RollPlace::InKraftMode, "kraft"), due]);
    for (among, expected) in [(ids(&[]), 2), (ids(&[2, 3]), 1), (ids(&[2]), 0)] {
        roll.question.among = among;
        assert_eq!(roll.list_remaining().len(), expected);
    }
}
