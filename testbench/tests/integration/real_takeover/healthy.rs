//! Brokers that behave correctly.

use control_protocol::TakeoverRequest;
use serde_json::json;

use super::machines::ClusterMachines;
use super::old_cluster::OldCluster;
use crate::harness::assert_blocked;

#[tokio::test]
async fn brokers_that_know_of_no_migration_work_with_the_new_controller_and_govern_themselves_after_a_rollback() {
    let old = OldCluster::start(1, 0).await;
    let controller = old.controller().await;
    old.cluster.take_over(TakeoverRequest::default()).await.unwrap();
    old.are_governed().await;

    let config = old.cluster.path("kafka.properties");
    old.cluster.get("rollback", &["--zookeeper-config", &config]).await;
    assert_eq!(controller.ends().await.code, Some(0));
    old.govern_themselves().await;
}

#[tokio::test]
async fn a_dry_run_takes_nothing_over_and_the_operator_sees_what_was_done() {
    let old = OldCluster::start(3, 0).await;
    let _controller = old.controller().await;
    let machines = ClusterMachines::lay_out(&old.cluster).await;
    let from_afar = async |line: &str| {
        let ended = machines.run_verb(line).await;
        assert_eq!(ended.code, Some(0), "{ended:#?}");
        ended.object
    };

    let ready = old.cluster.check_takeover().await.unwrap();
    assert!(from_afar("status --details").await["claim"].is_null());

    old.cluster.take_over(TakeoverRequest::default()).await.unwrap();
    assert_eq!(from_afar("status --details").await["modes"]["remaining"], json!(ready.brokers));
    assert_eq!(from_afar("tool verify").await["divergent"], 0);
    assert_blocked(&old.cluster.check_takeover().await, "has already been ordered");
    let report = old.cluster.get("report", &["--to", &old.cluster.path("report.html")]).await;
    let commands: Vec<_> = report["audit"].as_array().unwrap().iter().map(|entry| &entry["command"]).collect();
    assert_eq!(commands, ["take over"]);
}

/// Brokers are asked for their state before they get a full update, and each answers with all of it.
#[tokio::test]
async fn brokers_that_know_seventy_thousand_partitions_are_governed() {
    let old = OldCluster::start(2, 70_000).await;
    let _controller = old.controller().await;
    old.cluster.take_over(TakeoverRequest::default()).await.unwrap();
    old.are_governed().await;
}
