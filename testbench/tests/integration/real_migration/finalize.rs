//! The finalization on a real ZooKeeper: it has preconditions, is final, and nothing is written to ZooKeeper after it.

use std::collections::BTreeMap;

use control_protocol::{ControlRequest, FinalizeReport};
use serde_json::Value;
use stand_ins::change::topic_creation;
use zk_servers::server::ZkServer;
use zk_session::{ZkAcl, ZkOp, ZkSession};

use crate::harness::{Cluster, RunningController, assert_blocked, xtask};

/// Every znode of Kafka, with the last transaction that wrote it.
async fn written_by(session: &dyn ZkSession) -> BTreeMap<String, i64> {
    let mut found = BTreeMap::new();
    let mut left: Vec<String> =
        ["/brokers", "/config", "/controller", "/controller_epoch", "/migration", "/admin"].map(str::to_owned).to_vec();
    while let Some(path) = left.pop() {
        let Ok(node) = session.get_data(&path).await else { continue };
        found.insert(path.clone(), node.stat.mzxid);
        let children = session.get_children(&path).await.map(|children| children.names).unwrap_or_default();
        left.extend(children.into_iter().map(|name| format!("{path}/{name}")));
    }
    found
}

fn reasons(object: &Value) -> String {
    object["reasons"].as_array().into_iter().flatten().filter_map(Value::as_str).collect::<Vec<_>>().join("\n")
}

#[tokio::test]
async fn it_is_refused_with_every_reason_then_done_and_zookeeper_is_written_no_more() {
    let cluster = Cluster::seeded(31).await;
    let running = RunningController::start(&cluster).await;
    cluster.change_at_random(50, 3).await.unwrap();

    // Brokers have replicas, but none is registered in KRaft mode.
    let refused = cluster
        .request::<FinalizeReport>(ControlRequest::Finalize { accepted: Default::default(), is_locked_out: false })
        .await;
    for id in &cluster.manifest.brokers {
        assert_blocked(&refused, &format!("broker {id} has "));
    }
    let status = cluster.get("status", &[]).await;
    assert_eq!((&status["driver_state"], &status["migration_state"]), (&"DUAL_WRITE".into(), &"MIGRATION".into()));
    assert_eq!(status["finalized"], false);

    // A znode that differs can't be overridden.
    let session = cluster.session().await;
    let stray = "/config/topics/nobody-knows-it";
    session
        .multi(vec![ZkOp::create(stray, r#"{"version":1,"config":{"retention.ms":"7"}}"#, ZkAcl::world_all())])
        .await
        .unwrap();
    assert_blocked(&cluster.finalize_without_brokers().await, stray);
    session.multi(vec![ZkOp::delete(stray, None)]).await.unwrap();

    // A dry run does not end the migration.
    let dry_run = ControlRequest::CheckFinalize { accepted: "BROKER_LEFT_BEHIND:*".parse().unwrap() };
    let checked: FinalizeReport = cluster.request(dry_run).await.unwrap();
    assert!(checked.checked.as_ref().is_some_and(|comparison| comparison.compared > 50), "{checked:#?}");

    assert!(!cluster.finalize_without_brokers().await.unwrap().already);
    let before = written_by(session.as_ref()).await;
    assert!(before.len() > 50, "{} znodes", before.len());
    cluster.change_at_random(50, 4).await.unwrap();
    let status = cluster.get("status", &[]).await;
    assert_eq!((&status["driver_state"], &status["migration_state"]), (&"INACTIVE".into(), &"POST_MIGRATION".into()));
    assert_eq!((&status["finalized"], &status["decision"]), (&true.into(), &"FINALIZED".into()));
    assert!(cluster.finalize_without_brokers().await.unwrap().already);
    let stopped = running.stop().await;
    assert_eq!(stopped.code, Some(0), "{stopped:#?}");

    // The same after a restart, and dual-write is never reached again.
    let again = cluster.migrate(&["--unserved-brokers", "--until", "dual-write"]).await;
    assert_eq!(again.code, Some(3), "{again:#?}");
    assert!(reasons(&again.object).contains("finalized"), "{again:#?}");
    assert_eq!(written_by(session.as_ref()).await, before, "something was written to ZooKeeper");
}

#[tokio::test]
async fn after_a_kill_it_catches_up_first_and_then_zookeeper_may_be_switched_off() {
    let (cluster, server): (Cluster, ZkServer) = Cluster::seeded_on_its_own(32).await;
    let running = RunningController::start(&cluster).await;
    cluster.change_at_random(20, 3).await.unwrap();
    running.kill().await;
    let running = RunningController::start(&cluster).await;
    assert!(!cluster.finalize_without_brokers().await.unwrap().already);
    assert_eq!(running.stop().await.code, Some(0));
    let status = cluster.get("status", &[]).await;
    assert_eq!((&status["migration_state"], &status["finalized"]), (&"POST_MIGRATION".into(), &true.into()));

    drop(server);
    let running = RunningController::start_finalized(&cluster).await;
    let made = cluster.change(topic_creation("after", 1, -1)).await.unwrap();
    assert_eq!(made.changes, 1);
    let status = cluster.get("status", &[]).await;
    assert_eq!((&status["driver_state"], &status["reason"]), (&"INACTIVE".into(), &Value::Null));
    // The leftover settings cause a warning, and do no harm.
    assert!(status["warnings"][0].as_str().unwrap().contains("ZooKeeper settings have no effect"), "{status}");
    assert_eq!(status["warnings"].as_array().unwrap().len(), 1, "{status}");
    assert_eq!(running.stop().await.code, Some(0));
    let unreachable = xtask(&["controller", "status", "--json", "--data-dir", &cluster.data_dir()]).await;
    assert_eq!(unreachable.object["migration_state"], "POST_MIGRATION");
}
