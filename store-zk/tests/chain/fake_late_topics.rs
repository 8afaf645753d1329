//! The repair of topics that brokers have spread over a controller, on the in-memory ZooKeeper.

use std::time::Duration;

use metadata_core::error::{ErrorKind, WriteOutcome};
use metadata_core::id::{KRaftLeaderEpoch, NodeId, Offset, Position, TimestampMs};
use metadata_core::image::{MetadataDelta, MetadataImage};
use metadata_core::record::RegisterBrokerRecord;
use serde_json::{Value, json};
use store_zk::ZkStore;
use tokio::time::timeout;
use zk_session::fake::{FakeZooKeeper, InjectedFault};
use zk_session::{ZkAcl, ZkConnector, ZkOp};
use znodes::znode::path;

use crate::fake_ahead::create;
use crate::fake_faults::cluster;

const TOPIC: &str = "/brokers/topics/t";

/// A log that has last seen brokers 0, 1 and 2 alive.
fn image() -> MetadataImage {
    let mut delta = MetadataDelta::new(&MetadataImage::empty());
    for id in 0..3 {
        let broker = RegisterBrokerRecord { broker_id: NodeId(id), fenced: false, ..Default::default() };
        delta.replay(&broker.into()).expect("a registration");
    }
    delta.apply(Position { epoch: KRaftLeaderEpoch(1), end_offset: Offset(3) }, TimestampMs(0))
}

/// Broker 0 is down, and broker 1 is the controller. Topic `t` has one partition, which has a state if it has an ISR.
async fn rolled_back(replicas: &[i32], isr: Option<&[i32]>) -> (FakeZooKeeper, ZkStore) {
    let (zookeeper, store) = cluster().await;
    let mut ops = ["/admin", "/brokers/ids/1", "/brokers/ids/2"].map(|path| create(path, "")).to_vec();
    ops.push(create(path::CONTROLLER, r#"{"version":2,"brokerid":1,"timestamp":"5","kraftControllerEpoch":-1}"#));
    ops.push(create(TOPIC, &json!({ "partitions": { "0": replicas } }).to_string()));
    if let Some(isr) = isr {
        let state = json!({ "leader": -1, "leader_epoch": 1, "controller_epoch": 1, "isr": isr }).to_string();
        let znodes = [("partitions", ""), ("partitions/0", ""), ("partitions/0/state", &state)];
        ops.extend(znodes.map(|(path, data)| create(&format!("{TOPIC}/{path}"), data)));
    }
    zookeeper.foreign(ops).expect("the cluster's znodes");
    (zookeeper, store)
}

/// The replicas in the topic's znode, those of the requested reassignment, and whether there will be an election.
fn outcome(zookeeper: &FakeZooKeeper) -> Value {
    let read = |path| zookeeper.node(path).map(|node| serde_json::from_slice::<Value>(&node.data).expect("JSON"));
    let moved_to = read(path::REASSIGNMENTS).unwrap_or_default()["partitions"][0]["replicas"].clone();
    json!([read(TOPIC).expect("the topic")["partitions"]["0"], moved_to, read(path::CONTROLLER).is_none()])
}

#[tokio::test]
async fn replicas_move_to_live_brokers_and_only_a_partition_that_can_have_no_message_is_overwritten() {
    type Row = (&'static str, &'static [i32], Option<&'static [i32]>, bool, Value);
    let rows: [Row; 7] = [
        ("only on the controller", &[3000], None, true, json!([[1], null, true])),
        ("on a broker too", &[3000, 1], Some(&[1]), true, json!([[3000, 1], [1, 2], false])),
        ("on a broker too, which is down", &[3000, 0], None, true, json!([[3000, 0], null, false])),
        ("on brokers", &[0, 1], Some(&[1]), false, json!([[0, 1], null, false])),
        ("on a broker that has the id now and is down", &[3000], Some(&[3000]), false, json!([[3000], null, false])),
        ("and whose state has lost its ISR", &[3000], Some(&[]), false, json!([[3000], null, false])),
        ("and that has a follower", &[3000, 1], Some(&[3000]), false, json!([[3000, 1], null, false])),
    ];
    for (what, replicas, isr, is_misplaced, expected) in rows {
        let (zookeeper, store) = rolled_back(replicas, isr).await;
        let found = store.repair_misplaced_topics(&image()).await.expect("a step");
        assert_eq!((!found.is_empty(), outcome(&zookeeper)), (is_misplaced, expected), "{what}");
    }
}

#[tokio::test]
async fn a_reassignment_that_is_requested_or_under_way_is_not_requested_again() {
    let (zookeeper, store) = rolled_back(&[3000, 1], Some(&[1])).await;
    for _ in 0..2 {
        assert_eq!(store.repair_misplaced_topics(&image()).await.expect("a step"), ["t"]);
    }
    let moving = r#"{"partitions":{"0":[1,2,3000]},"adding_replicas":{"0":[2]},"removing_replicas":{"0":[3000]}}"#;
    let begun = vec![ZkOp::set_data(TOPIC, moving, None), ZkOp::delete(path::REASSIGNMENTS, None)];
    zookeeper.foreign(begun).expect("the controller begins");
    assert_eq!(store.repair_misplaced_topics(&image()).await.expect("a step"), ["t"]);
    assert_eq!(outcome(&zookeeper), json!([[1, 2, 3000], null, false]));
}

#[tokio::test]
async fn nothing_is_written_if_a_broker_registers_with_the_controllers_id_after_the_last_read() {
    let (zookeeper, store) = rolled_back(&[3000], None).await;
    let before = zookeeper.snapshot();
    store.repair_misplaced_topics(&image()).await.expect("a step");
    let repair = zookeeper.history().pop().expect("the repair").ops;
    zookeeper.restore(&before);
    zookeeper.foreign(vec![create("/brokers/ids/3000", "")]).expect("a registration");
    zookeeper.foreign(repair).expect_err("the repair comes too late");
    assert_eq!(outcome(&zookeeper), json!([[3000], null, false]));
}

#[tokio::test]
async fn after_a_lost_request_or_answer_the_next_step_finds_out() {
    for (fault, is_left) in [(InjectedFault::DropRequest, true), (InjectedFault::LoseReply, false)] {
        let (zookeeper, store) = rolled_back(&[3000], None).await;
        zookeeper.fail_multi(0, fault);
        let error = store.repair_misplaced_topics(&image()).await.expect_err("no server answers");
        assert_eq!(error.outcome(), WriteOutcome::Unknown, "{fault:?}");
        assert_eq!(!store.repair_misplaced_topics(&image()).await.expect("a step").is_empty(), is_left, "{fault:?}");
        assert_eq!(outcome(&zookeeper), json!([[1], null, true]), "{fault:?}");
    }
}

#[tokio::test]
async fn a_repair_that_an_acl_forbids_is_reported_as_that() {
    let (zookeeper, store) = rolled_back(&[3000], None).await;
    let broker = zookeeper.connector().with_digest("kafka", "secret").connect().await.expect("a broker's session");
    let topic = ZkOp::create(TOPIC, r#"{"partitions":{"0":[3000]}}"#, ZkAcl::creator_all_world_read());
    broker.multi(vec![ZkOp::delete(TOPIC, None), topic]).await.expect("a protected topic");
    let error = store.repair_misplaced_topics(&image()).await.expect_err("the write is refused");
    assert_eq!(error.kind(), ErrorKind::Unauthorized, "{error}");
}

#[tokio::test(start_paused = true)]
async fn the_controller_has_started_when_it_deletes_the_request() {
    for fault in [None, Some(InjectedFault::DropRequest), Some(InjectedFault::LoseReply)] {
        let (zookeeper, store) = rolled_back(&[1], None).await;
        if let Some(fault) = fault {
            zookeeper.fail_multi(0, fault);
            store.wait_for_controller_start().await.expect_err("no server answers");
        }
        let mut waiting = Box::pin(store.wait_for_controller_start());
        timeout(Duration::from_secs(3_600), &mut waiting).await.expect_err("the controller is still starting");
        zookeeper.foreign(vec![ZkOp::delete(path::PREFERRED_ELECTION, None)]).expect("the request");
        waiting.await.expect("the controller has started");
    }
}
