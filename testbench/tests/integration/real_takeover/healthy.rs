//! Brokers that behave correctly.

use super::old_cluster::OldCluster;
use crate::harness::xtask;

#[tokio::test]
async fn brokers_that_know_of_no_migration_work_with_the_new_controller_and_govern_themselves_after_a_rollback() {
    let old = OldCluster::start(1, 0).await;
    let controller = old.controller().await;
    old.cluster.get("takeover", &[]).await;
    old.are_governed().await;

    let config = old.cluster.path("kafka.properties");
    old.cluster.get("rollback", &["--zookeeper-config", &config]).await;
    assert_eq!(controller.ends().await.code, Some(0));
    old.govern_themselves().await;
}

/// The other machine is a shell function that runs this program.
#[tokio::test]
async fn from_another_machine_a_dry_run_takes_nothing_over_and_the_report_shows_what_was_done() {
    let old = OldCluster::start(3, 0).await;
    let _controller = old.controller().await;
    let data_dir = format!("far:{}", old.cluster.data_dir());
    let reach = format!("zk2kraft() {{ '{}' \"$@\"; }};", env!("CARGO_BIN_EXE_testbench"));
    let from_afar = async |words: &[&str]| {
        let ended = xtask(&[words, &["--json", "--data-dir", &data_dir, "--reach", &reach]].concat()).await;
        assert_eq!(ended.code, Some(0), "{ended:#?}");
        ended.object
    };

    let ready = from_afar(&["takeover", "--dry-run"]).await;
    assert!(from_afar(&["status"]).await["claim"].is_null());

    from_afar(&["takeover"]).await;
    assert_eq!(from_afar(&["status"]).await["modes"]["remaining"], ready["brokers"]);
    assert_eq!(old.cluster.ask("takeover", &["--dry-run"]).await.code, Some(3));
    let report = old.cluster.get("report", &["--to", &old.cluster.path("report.html")]).await;
    let commands: Vec<_> = report["audit"].as_array().unwrap().iter().map(|entry| &entry["command"]).collect();
    assert_eq!(commands, ["take over"]);
}

/// Brokers are asked for their state before they get a full update, and each answers with all of it.
#[tokio::test]
async fn brokers_that_know_seventy_thousand_partitions_are_governed() {
    let old = OldCluster::start(2, 70_000).await;
    let _controller = old.controller().await;
    old.cluster.get("takeover", &[]).await;
    old.are_governed().await;
}
