//! A small run of the demo.
#![expect(clippy::unwrap_used, reason = "helpers of tests fail the test, as the tests do")]

use std::path::Path;

use serde_json::Value;
use tokio::process::Command;
use zk_servers::{start_shared_server, unique_path};

#[derive(Debug)]
struct FinishedRun {
    code: Option<i32>,
    /// Null unless stdout has nothing but one JSON object.
    object: Value,
    stderr: String,
}

async fn run(line: &str) -> FinishedRun {
    let output = Command::new(env!("CARGO_BIN_EXE_demo")).args(line.split(' ')).output().await.unwrap();
    FinishedRun {
        code: output.status.code(),
        object: serde_json::from_slice(&output.stdout).unwrap_or_default(),
        stderr: String::from_utf8_lossy(&output.stderr).into_owned(),
    }
}

async fn place() -> String {
    format!("{}{}", start_shared_server().await.unwrap().address(), unique_path())
}

#[tokio::test]
async fn the_demo_moves_a_cluster_and_accounts_for_every_znode() {
    let place = place().await;
    let line = format!("demo --json --topics 20 --partitions-per-topic 3 --zookeeper {place}");
    let ended = run(&line).await;
    assert_eq!(ended.code, Some(0), "{ended:#?}");
    let object = &ended.object;
    assert_eq!((&object["ok"], &object["verb"]), (&true.into(), &"demo".into()));
    assert_eq!((&object["divergent_znodes"], &object["migration_state"]), (&0.into(), &"MIGRATION".into()));
    assert!(object["topics"].as_u64().unwrap() >= 20);
    assert!(object["partitions"].as_u64().unwrap() >= 60);
    assert_eq!(object["records"], object["expected_records"]);
    assert_eq!(object["dual_write_changes"], 207);
    assert!(object["compared_znodes"].as_u64().unwrap() > 200);
    assert!(object["copy_seconds"].is_number());
    assert!(ended.stderr.contains("--unserved-brokers"), "it reports why: {}", ended.stderr);

    let again = run(&line).await;
    assert_eq!(again.code, Some(3), "{again:#?}");
    assert!(again.stderr.contains("is not empty"), "{}", again.stderr);
}

#[tokio::test]
async fn a_kept_log_can_be_dumped() {
    let place = place().await;
    let line = format!("demo --json --topics 2 --partitions-per-topic 1 --changes 5 --keep --zookeeper {place}");
    let ended = run(&line).await;
    assert_eq!(ended.code, Some(0), "{ended:#?}");
    let kept = ended.object["data_dir"].as_str().unwrap();
    assert_eq!(run(&format!("tool dump-log {kept}")).await.code, Some(0));
    std::fs::remove_dir_all(Path::new(kept).parent().unwrap()).unwrap();
}

#[tokio::test]
async fn ctrl_c_ends_what_waits_for_a_zookeeper_that_says_nothing() {
    testbed::ctrl_c::assert_interruptible(env!("CARGO_BIN_EXE_demo"), "demo").await;
}
