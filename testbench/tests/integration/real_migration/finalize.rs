//! The finalization on a real ZooKeeper: it has preconditions, is final, and nothing is written to ZooKeeper after it.

use std::collections::BTreeMap;
use std::process::Stdio;

use serde_json::Value;
use stand_ins::change::topic_creation;
use tokio::io::AsyncWriteExt as _;
use tokio::process::Command;
use zk_servers::server::ZkServer;
use zk_session::{ZkAcl, ZkOp, ZkSession};

use crate::harness::{Cluster, RunningController, xtask};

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
    let refused = cluster.ask("finalize", &["--yes"]).await;
    assert_eq!(refused.code, Some(3), "{refused:#?}");
    for id in &cluster.manifest.brokers {
        assert!(reasons(&refused.object).contains(&format!("broker {id} has ")), "{refused:#?}");
    }
    let status = cluster.get("status", &[]).await;
    assert_eq!((&status["driver_state"], &status["migration_state"]), (&"DUAL_WRITE".into(), &"MIGRATION".into()));
    assert_eq!(status["zookeeper_may_go"], false);

    // A znode that differs can't be overridden.
    let session = cluster.session().await;
    let stray = "/config/topics/nobody-knows-it";
    session
        .multi(vec![ZkOp::create(stray, r#"{"version":1,"config":{"retention.ms":"7"}}"#, ZkAcl::world_all())])
        .await
        .unwrap();
    let refused = cluster.ask("finalize", &["--yes", "--accept=BROKER_LEFT_BEHIND:*"]).await;
    assert_eq!(refused.code, Some(3), "{refused:#?}");
    assert!(reasons(&refused.object).contains(stray), "{refused:#?}");
    session.multi(vec![ZkOp::delete(stray, None)]).await.unwrap();

    // Neither a dry run nor a command that can't ask for confirmation ends the migration.
    let checked = cluster.get("finalize", &["--dry-run", "--accept=BROKER_LEFT_BEHIND:*"]).await;
    assert!(checked["checked"]["compared"].as_u64() > Some(50), "{checked:#?}");
    let unasked = cluster.ask("finalize", &["--accept=BROKER_LEFT_BEHIND:*"]).await;
    assert_eq!((unasked.code, &unasked.object["next"][0]), (Some(2), &"add --yes".into()), "{unasked:#?}");

    let done = cluster.get("finalize", &["--yes", "--accept=BROKER_LEFT_BEHIND:*"]).await;
    assert_eq!(done["already"], false);
    let before = written_by(session.as_ref()).await;
    assert!(before.len() > 50, "{} znodes", before.len());
    cluster.change_at_random(50, 4).await.unwrap();
    let status = cluster.get("status", &[]).await;
    assert_eq!((&status["driver_state"], &status["migration_state"]), (&"INACTIVE".into(), &"POST_MIGRATION".into()));
    assert_eq!((&status["zookeeper_may_go"], &status["decision"]), (&true.into(), &"FINALIZED".into()));
    assert_eq!(cluster.get("finalize", &[]).await["already"], true);
    let stopped = running.stop().await;
    assert_eq!(stopped.code, Some(0), "{stopped:#?}");

    // The same after a restart, and dual-write is never reached again.
    let again = cluster.migrate(&["--unserved-brokers", "--until", "dual-write"]).await;
    assert_eq!(again.code, Some(3), "{again:#?}");
    assert!(reasons(&again.object).contains("finalized"), "{again:#?}");
    assert_eq!(written_by(session.as_ref()).await, before, "something was written to ZooKeeper");
}

/// `script`, of util-linux, gives the program a terminal.
#[tokio::test]
async fn at_a_terminal_only_a_typed_yes_finalizes() {
    if !Command::new("script").arg("--version").output().await.is_ok_and(|it| it.status.success()) {
        return println!("case terminal: not run, it needs `script` of util-linux");
    }
    let cluster = Cluster::seeded(33).await;
    let _running = RunningController::start(&cluster).await;
    let finalize = format!(
        "'{}' step finalize '--accept=BROKER_LEFT_BEHIND:*' --data-dir '{}'",
        env!("CARGO_BIN_EXE_testbench"),
        cluster.data_dir()
    );
    for (typed, state) in [("\n", "MIGRATION"), ("y\n", "MIGRATION"), ("yes\n", "POST_MIGRATION")] {
        let mut script = Command::new("script");
        script.args(["--quiet", "--return", "--command", &finalize, "/dev/null"]);
        let mut script = script.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let mut keyboard = script.stdin.take().unwrap();
        keyboard.write_all(typed.as_bytes()).await.unwrap();
        let ended = script.wait_with_output().await.unwrap();
        let screen = String::from_utf8_lossy(&ended.stdout);
        assert!(screen.contains("you can't roll back") && screen.contains("Type yes"), "{screen}");
        assert_eq!(ended.status.success(), state == "POST_MIGRATION", "{screen}");
        assert_eq!(cluster.get("status", &[]).await["migration_state"], state, "{typed:?}");
    }
}

#[tokio::test]
async fn without_a_process_it_catches_up_first_and_then_zookeeper_may_be_switched_off() {
    let (cluster, server): (Cluster, ZkServer) = Cluster::seeded_on_its_own(32).await;
    let running = RunningController::start(&cluster).await;
    cluster.change_at_random(20, 3).await.unwrap();
    running.kill().await;
    let config = cluster.path("kafka.properties");
    let done =
        cluster.get("finalize", &["--yes", "--accept=BROKER_LEFT_BEHIND:*", "--zookeeper-config", &config]).await;
    assert_eq!(done["already"], false);
    let status = cluster.get("status", &[]).await;
    assert_eq!((&status["migration_state"], &status["zookeeper_may_go"]), (&"POST_MIGRATION".into(), &true.into()));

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
    let unreachable = xtask(&["status", "--json", "--data-dir", &cluster.data_dir()]).await;
    assert_eq!(unreachable.object["migration_state"], "POST_MIGRATION");
}
