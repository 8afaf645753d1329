//! The rollback on the in-memory ZooKeeper: one multi, whatever is lost, and never half written.

use std::sync::Arc;

use metadata_core::error::{ErrorKind, WriteOutcome};
use metadata_core::id::{KRaftLeaderEpoch, NodeId, Position, ZkControllerEpoch};
use metadata_core::leadership::ExpectedContent;
use metadata_core::record::ZkMigrationState;
use metadata_core::rollback::{ControllerRole, OwnLogState, RollbackPlan, RollbackStartState};
use metadata_core::store::MetadataStore;
use store_zk::ZkStore;
use zk_session::fake::{FakeZooKeeper, InjectedFault};
use zk_session::{CreateMode, ZkAcl, ZkConnector, ZkOp, ZkSession};
use znodes::znode::partition::PartitionState;
use znodes::znode::path;

use crate::fake_ahead::create;
use crate::fake_faults::{cluster, kill_after};
use crate::records::{batch, topic};
use crate::story::{Story, leader, store};

const MARKER: &str = "/migration";
const CONTROLLER: &str = "/controller";
const EPOCH: &str = "/controller_epoch";

/// The log of a story, with a controller of this epoch.
fn log(story: &Story, epoch: i32, drained: Option<Position>) -> OwnLogState {
    let ExpectedContent::Log(extent) = story.log() else { panic!("a story is a log") };
    OwnLogState {
        state: ZkMigrationState::Migration,
        empty: false,
        epoch: KRaftLeaderEpoch(epoch),
        extent,
        drained,
        sealed: false,
    }
}

pub(crate) async fn plan(store: &ZkStore, story: &Story, epoch: i32, drained: bool) -> RollbackPlan {
    let at = drained.then(|| story.last().position());
    store.plan_rollback(&log(story, epoch, at), story.last()).await.expect("a plan")
}

/// Checks that there is no marker and no controller, and that the epoch is this one.
fn assert_rolled_back(zookeeper: &FakeZooKeeper, epoch: &str) {
    let tree = zookeeper.dump();
    assert!(!tree.contains_key(MARKER) && !tree.contains_key(CONTROLLER), "something of ours is left");
    assert_eq!(tree[EPOCH].data, epoch);
}

/// Writes what an election writes (Kafka: `KafkaZkClient.registerControllerAndIncrementControllerEpoch`).
async fn elect(zookeeper: &FakeZooKeeper, epoch: &str) -> Arc<dyn ZkSession> {
    let session = zookeeper.connector().connect().await.expect("a broker's session");
    let present = session.get_data(EPOCH).await.expect("an epoch").stat.version;
    let registration = ZkOp::Create {
        path: CONTROLLER.to_owned(),
        data: r#"{"version":2,"brokerid":1,"timestamp":"5","kraftControllerEpoch":-1}"#.into(),
        acl: ZkAcl::world_all(),
        mode: CreateMode::Ephemeral,
    };
    let ops = vec![registration, ZkOp::set_data(EPOCH, epoch.to_owned(), present)];
    session.multi(ops).await.expect("an election");
    session
}

#[tokio::test]
async fn dual_writing_is_given_back_in_one_multi_and_late_writes_bounce() {
    let (zookeeper, store) = cluster().await;
    let story = Story::new(31, 60);
    let mut writer = story.begin(&store, 7).await;
    story.tell(&mut *writer).await.expect("the story");
    let before = zookeeper.dump();
    let planned = plan(&store, &story, 7, true).await;
    assert_eq!((planned.start_state, planned.unfinished.as_deref()), (RollbackStartState::Migrating, None));
    let raise = planned.raise.expect("the epoch is raised");
    // The claim set it to 2, and the log is in epoch 7.
    assert_eq!((raise.present, raise.raised), (ZkControllerEpoch(2), ZkControllerEpoch(8)));
    assert_eq!(planned.partitions.epoch_max, Some(ZkControllerEpoch(2)), "states carry the claimed epoch");
    assert_eq!((planned.partitions.version_above, planned.partitions.version_below), (0, 0));
    assert!(planned.partitions.states > 10);
    for entry in &planned.deleted {
        assert_eq!(entry.data, before[&entry.path].data, "{}", entry.path);
        assert_eq!((entry.zk_version, entry.mzxid), (before[&entry.path].stat.version, before[&entry.path].stat.mzxid));
    }
    let multis = zookeeper.multi_count();
    store.roll_back(&planned).await.expect("given back");
    assert_eq!(zookeeper.multi_count() - multis, 1, "one multi");
    assert_rolled_back(&zookeeper, "8");
    // Everything else is unchanged.
    let mut after = zookeeper.dump();
    for path in [MARKER, CONTROLLER, "/controller/zk2kraft", EPOCH] {
        after.insert(path.to_owned(), before[path].clone());
    }
    assert_eq!(after.keys().collect::<Vec<_>>(), before.keys().collect::<Vec<_>>());
    assert!(after.iter().all(|(path, node)| path == "/" || node.data == before[path].data));

    let error = writer.barrier().await.expect_err("the writer is deposed");
    assert_ne!(error.kind(), ErrorKind::Unavailable, "{error}");
    let late = store.claim(&leader(8), &story.log()).await.expect_err("no claim follows");
    assert_eq!(late.kind(), ErrorKind::GovernedElsewhere, "{late}");
    let again = plan(&store, &story, 8, false).await;
    assert_eq!((again.start_state, again.has_writes()), (RollbackStartState::RolledBack, false));
    store.roll_back(&again).await.expect("nothing to do");
}

#[tokio::test]
async fn a_lost_request_or_answer_leaves_all_of_it_or_nothing_and_the_next_plan_tells() {
    for (fault, happened) in [(InjectedFault::DropRequest, false), (InjectedFault::LoseReply, true)] {
        let (zookeeper, store) = cluster().await;
        let story = Story::new(32, 20);
        let mut writer = story.begin(&store, 1).await;
        story.tell(&mut *writer).await.expect("the story");
        let planned = plan(&store, &story, 1, true).await;
        zookeeper.fail_multi(0, fault);
        let error = store.roll_back(&planned).await.expect_err("no server answers");
        assert_eq!(
            (error.kind(), error.outcome()),
            (ErrorKind::Unavailable, WriteOutcome::Unknown),
            "{fault:?}: {error}"
        );
        assert_eq!(!zookeeper.dump().contains_key(MARKER), happened, "{fault:?}");
        let next = plan(&store, &story, 1, true).await;
        let expected = if happened { RollbackStartState::RolledBack } else { RollbackStartState::Migrating };
        assert_eq!(next.start_state, expected, "{fault:?}");
        store.roll_back(&next).await.expect("the rest");
        assert_rolled_back(&zookeeper, "3");
    }
}

#[tokio::test(start_paused = true)]
async fn a_batch_that_is_half_written_holds_it_back_until_a_successor_has_finished_it() {
    // A batch that takes several multis.
    let base = Story::new(33, 0).base;
    let wide = batch(&base, topic(900, "wide", 300));
    let story = Story { base, batches: vec![wide] };
    let mut half = 0;
    for applied in 0..12 {
        let (zookeeper, store) = cluster().await;
        let mut writer = story.begin(&store, 1).await;
        if kill_after(&zookeeper, &mut *writer, &story, applied).await {
            break;
        }
        let planned = plan(&store, &story, 2, false).await;
        if planned.unfinished.is_some() {
            half += 1;
            let before = zookeeper.dump();
            let error = store.roll_back(&planned).await.expect_err("half a batch");
            assert_eq!((error.kind(), error.outcome()), (ErrorKind::Conflict, WriteOutcome::NotApplied), "{error}");
            assert_eq!(zookeeper.dump(), before, "nothing is given back half way");
        }
        story.succeed(&store, 2).await;
        let planned = plan(&store, &story, 2, true).await;
        store.roll_back(&planned).await.expect("given back at a whole batch");
        story.is_told(&store).await;
    }
    assert!(half > 1, "no kill fell into the batch, so nothing was shown");
}

#[tokio::test(start_paused = true)]
async fn a_sync_that_never_ended_holds_it_back() {
    let (zookeeper, store) = cluster().await;
    let story = Story::new(34, 10);
    let claimed = store.claim(&leader(1), &ExpectedContent::Nothing).await.expect("a claim");
    let mut writer = store.open_writer(claimed).await.expect("a writer");
    // It can't be ruled out yet that something was written.
    assert!(plan(&store, &story, 1, false).await.unfinished.is_some());
    writer.full_sync(&story.base).await.expect("a first sync");
    // The first multi of the second sync arrives, then the controller crashes.
    zookeeper.fail_multi(1, InjectedFault::DropRequest);
    zookeeper.set_reachable(false);
    writer.full_sync(story.last()).await.expect_err("nothing is reachable");
    zookeeper.set_reachable(true);
    let planned = plan(&store, &story, 1, false).await;
    assert!(planned.unfinished.is_some_and(|reason| reason.contains("full sync")), "{:?}", planned.position);
}

#[tokio::test]
async fn an_election_between_the_plan_and_the_multi_fails_it_whole() {
    let (zookeeper, store) = cluster().await;
    let story = Story::new(35, 20);
    let mut writer = story.begin(&store, 1).await;
    story.tell(&mut *writer).await.expect("the story");
    let planned = plan(&store, &story, 1, true).await;
    // An operator deletes /controller, as Kafka's documentation says, and a broker is elected at once.
    zookeeper
        .foreign(vec![ZkOp::delete("/controller/zk2kraft", None), ZkOp::delete(CONTROLLER, None)])
        .expect("deleted by hand");
    let _broker = elect(&zookeeper, "3").await;
    let before = zookeeper.dump();
    let error = store.roll_back(&planned).await.expect_err("the epoch moved");
    assert_eq!((error.kind(), error.outcome()), (ErrorKind::Conflict, WriteOutcome::NotApplied), "{error}");
    assert_eq!(zookeeper.dump(), before);
    // Only the marker is left then, and the broker that is the active controller is not disturbed.
    let next = plan(&store, &story, 1, false).await;
    assert_eq!((next.start_state, next.raise), (RollbackStartState::MarkerLeft, None));
    store.roll_back(&next).await.expect("the marker goes");
    let tree = zookeeper.dump();
    assert!(!tree.contains_key(MARKER));
    assert_eq!((tree[EPOCH].data.as_ref(), tree[EPOCH].stat.version), (&b"3"[..], before[EPOCH].stat.version));
    let now = store.read_active_controller().await.expect("a controller is active");
    assert_eq!((now.elected_broker().map(|id| id.0), now.marker), (Some(1), false));
}

#[tokio::test]
async fn partitions_whose_znode_version_is_not_their_epoch_are_counted_and_named() {
    let (zookeeper, store) = cluster().await;
    let story = Story::new(36, 20);
    let mut writer = story.begin(&store, 1).await;
    story.tell(&mut *writer).await.expect("the story");
    let tree = zookeeper.dump();
    let (path, node) = tree.iter().find(|(path, _)| path.ends_with("/state")).expect("a partition");
    let epoch = r#"{"version":1,"leader":1,"leader_epoch":0,"controller_epoch":40,"isr":[1]}"#;
    zookeeper.foreign(vec![ZkOp::set_data(path.as_str(), epoch, node.stat.version)]).expect("a foreign write");
    let planned = plan(&store, &story, 1, true).await;
    assert_eq!((planned.partitions.version_above, planned.partitions.version_below), (1, 0));
    let topic = path.split('/').nth(3).expect("a topic");
    assert!(planned.partitions.mismatch_examples[0].contains(topic), "{:?}", planned.partitions.mismatch_examples);
    // An epoch written by another client doesn't lock out the next controller.
    assert_eq!(planned.raise.expect("raised").raised, ZkControllerEpoch(41));
    store.roll_back(&planned).await.expect("given back");
    assert_eq!(store.read_partition_epoch_max().await.expect("an epoch"), Some(ZkControllerEpoch(40)));
    assert_rolled_back(&zookeeper, "41");
}

/// The claim table lets a log that has copied nothing claim again even then, but the brokers must be checked first.
#[tokio::test]
async fn the_role_is_not_held_once_a_broker_was_elected_in_between() {
    let (zookeeper, store) = cluster().await;
    let holds_role = async || store.survey(&leader(2), &ExpectedContent::Nothing).await.expect("a survey").holds_role;
    assert!(!holds_role().await, "before the claim");
    store.claim(&leader(1), &ExpectedContent::Nothing).await.expect("a claim");
    assert!(holds_role().await);
    let deletions = ["/controller/zk2kraft", CONTROLLER].map(|path| ZkOp::delete(path, None));
    zookeeper.foreign(deletions.into()).expect("deleteall");
    assert!(!holds_role().await, "a broker may be elected at any moment");
    let _broker = elect(&zookeeper, "9").await;
    assert!(!holds_role().await);
}

#[tokio::test]
async fn after_a_rollback_another_log_begins_anew() {
    let (zookeeper, first) = cluster().await;
    let story = Story::new(37, 40);
    let mut writer = story.begin(&first, 9).await;
    story.tell(&mut *writer).await.expect("the story");
    let planned = plan(&first, &story, 9, true).await;
    first.roll_back(&planned).await.expect("given back");
    drop(writer);
    let _broker = elect(&zookeeper, "11").await;
    // Another log, whose epochs begin at 1 again and which has no producer ids, because it would get them from its copy.
    let story = Story::new(38, 40);
    zookeeper.foreign(vec![ZkOp::set_data("/latest_producer_id_block", "", None)]).expect("no ids were handed out");
    let second = store(zookeeper.connector());
    let mut writer = story.begin(&second, 1).await;
    story.tell(&mut *writer).await.expect("another story");
    story.is_told(&second).await;
}

/// A `/migration` without data counts as missing here too (KAFKA-19480): the role is given back, and the empty node
/// stays.
#[tokio::test]
async fn an_empty_marker_does_not_block_a_rollback() {
    let (zookeeper, zk_store) = cluster().await;
    let story = Story::new(131, 12);
    let mut writer = story.begin(&zk_store, 1).await;
    story.tell(&mut *writer).await.expect("the story");
    drop(writer);
    zookeeper.foreign(vec![ZkOp::set_data(MARKER, "", None)]).expect("the node is emptied");
    let plan = plan(&zk_store, &story, 1, true).await;
    assert_eq!(plan.start_state, RollbackStartState::ControllerLeft);
    zk_store.roll_back(&plan).await.expect("it is given back");
    assert!(!zookeeper.dump().contains_key(CONTROLLER), "our registration is left");
}

/// A history whose log and ZooKeeper agree, with a broker that shares an ISR.
async fn told_story() -> (FakeZooKeeper, ZkStore, Story, NodeId) {
    let (zookeeper, zk_store) = cluster().await;
    let story = Story::new(36, 20);
    let mut writer = story.begin(&zk_store, 1).await;
    story.tell(&mut *writer).await.expect("the story");
    let states = zookeeper.dump().into_iter().filter(|(path, _)| path.ends_with("/state"));
    let mut isrs = states.map(|(_, node)| PartitionState::decode(&node.data).expect("a state").isr);
    let broker = isrs.find(|isr| isr.len() > 1).expect("a shared ISR")[0];
    (zookeeper, zk_store, story, broker)
}

fn named(plan: &RollbackPlan) -> Vec<NodeId> {
    plan.restarts.iter().filter(|restart| restart.shares_older_isr).map(|restart| restart.id).collect()
}

#[tokio::test]
async fn a_restart_is_named_whatever_becomes_of_the_marker() {
    let (zookeeper, zk_store, story, broker) = told_story().await;
    let named = async |epoch| named(&plan(&zk_store, &story, epoch, true).await);
    assert_eq!(named(1).await, [], "the broker is down");
    zookeeper.foreign(vec![create(&path::broker(broker), "{}")]).expect("it registers");
    assert_eq!(named(1).await, [broker]);
    zookeeper.foreign(vec![ZkOp::delete(MARKER, None)]).expect("the marker is deleted");
    assert_eq!(named(1).await, [broker], "without a marker");
    zookeeper.foreign(vec![create(MARKER, "")]).expect("a tool creates an empty one");
    assert_eq!(named(1).await, [broker], "with an empty marker");
    for epoch in [2, 3] {
        let claimed = zk_store.claim(&leader(epoch), &story.log()).await.expect("a claim");
        let mut writer = zk_store.open_writer(claimed).await.expect("a writer");
        writer.full_sync(story.last()).await.expect("a full sync");
        assert_eq!(named(epoch).await, [broker], "after the claim in epoch {epoch}");
    }
    let deletions = ["/controller/zk2kraft", CONTROLLER].map(|path| ZkOp::delete(path, None));
    zookeeper.foreign(deletions.into()).expect("deleteall");
    let _controller = elect(&zookeeper, "9").await;
    assert_eq!(named(3).await, [], "the brokers have their own controller");
}

#[tokio::test]
async fn a_broker_that_returns_while_the_states_are_read_is_named() {
    let (zookeeper, zk_store, story, broker) = told_story().await;
    // This opens the session that is then held.
    assert_eq!(plan(&zk_store, &story, 1, true).await.restarts, []);
    let barriers = zookeeper.multi_count();
    let sessions = zookeeper.sessions();
    for session in &sessions {
        zookeeper.hold(*session);
    }
    let returns_at_the_barrier = async {
        while zookeeper.multi_count() == barriers {
            tokio::task::yield_now().await;
            for session in &sessions {
                zookeeper.release_some(*session, 1);
            }
        }
        zookeeper.foreign(vec![create(&path::broker(broker), "{}")]).expect("it registers");
        for session in &sessions {
            zookeeper.release(*session);
        }
    };
    let (planned, ()) = tokio::join!(plan(&zk_store, &story, 1, true), returns_at_the_barrier);
    assert_eq!(named(&planned), [broker]);
}

/// No controller runs that would rename the marks.
#[tokio::test]
async fn topics_that_were_served_lose_their_marks_for_deletion() {
    let (zookeeper, zk_store) = cluster().await;
    let story = Story::new(132, 12);
    let mut writer = story.begin(&zk_store, 1).await;
    story.tell(&mut *writer).await.expect("the story");
    assert_eq!(plan(&zk_store, &story, 1, true).await.marked_for_deletion, [] as [String; 0]);
    drop(writer);
    let tree = zookeeper.dump();
    let served = tree.keys().find_map(|path| path.strip_prefix("/brokers/topics/")).expect("a topic");
    let marks = [path::pending_deletion(served), path::ignored_deletion(served), path::pending_deletion("unknown")];
    zookeeper.foreign(marks.iter().map(|mark| create(mark, "")).collect()).expect("a tool's marks");
    let planned = plan(&zk_store, &story, 1, true).await;
    assert_eq!(planned.marked_for_deletion, [served]);
    let below = format!("{}/below", marks[0]);
    zookeeper.foreign(vec![create(&below, "")]).expect("a znode below a mark");
    let error = zk_store.roll_back(&planned).await.unwrap_err();
    assert!(error.kind() == ErrorKind::Invalid && error.to_string().contains(&marks[0]), "{error}");
    zookeeper.foreign(vec![ZkOp::delete(below, None)]).expect("the advice");
    zk_store.roll_back(&planned).await.expect("given back");
    assert_eq!(marks.each_ref().map(|mark| zookeeper.dump().contains_key(mark)), [false, false, true]);

    zookeeper.foreign(vec![create(&marks[0], "")]).expect("a request to the brokers' controller");
    assert!(!plan(&zk_store, &story, 1, true).await.has_writes());
}

#[tokio::test(start_paused = true)]
async fn a_tool_that_keeps_marking_topics_does_not_prevent_a_rollback() {
    let (zookeeper, zk_store) = cluster().await;
    let story = Story::new(132, 12);
    let mut writer = story.begin(&zk_store, 1).await;
    story.tell(&mut *writer).await.expect("the story");
    let planned = plan(&zk_store, &story, 1, true).await;
    zookeeper.foreign(vec![create(&path::pending_deletion("late"), "")]).expect("a tool's mark");
    tokio::time::sleep(std::time::Duration::from_secs(1)).await;
    assert!(zookeeper.node(&path::ignored_deletion("late")).is_some());
    zk_store.roll_back(&planned).await.expect("given back");
}
