//! The controller's file has other settings than the brokers, which have Kafka's defaults.

use std::fs;

use control_protocol::{ControlRequest, FinalizeReport, HandOverReport, TakeoverRequest};

use super::old_cluster::{OldCluster, until};
use crate::harness::assert_blocked;

const OTHER: &str = "num.partitions=6\n";

/// The line that the refusals must show.
const CURE: &str = "num.partitions=1";

fn append(old: &OldCluster, lines: &str) {
    let file = old.cluster.file("kafka.properties");
    fs::write(&file, fs::read_to_string(&file).unwrap() + lines).unwrap();
}

#[tokio::test]
async fn other_settings_keep_the_takeover_from_beginning_and_the_migration_from_ending() {
    let old = OldCluster::start(11, 0).await;
    append(&old, OTHER);
    let controller = old.controller().await;
    assert_blocked(&old.cluster.check_takeover().await, CURE);
    assert_blocked(&old.cluster.take_over(TakeoverRequest::default()).await, CURE);
    old.govern_themselves().await;
    controller.stop().await;

    append(&old, &format!("{CURE}\n"));
    let controller = old.controller().await;
    old.cluster.take_over(TakeoverRequest::default()).await.unwrap();
    controller.stop().await;

    append(&old, OTHER);
    let _controller = old.controller_that(|status| status["driver_state"] == "DUAL_WRITE").await;
    until("`status` names the setting", async || {
        old.cluster.get("status", &[]).await["warnings"].to_string().contains(CURE)
    })
    .await;
    let finalize = ControlRequest::CheckFinalize { accepted: Default::default() };
    assert_blocked(&old.cluster.request::<FinalizeReport>(finalize).await, CURE);
    let release = "4.4".parse().unwrap();
    let hand_over = ControlRequest::HandOver { release, dry_run: true, accepted: Default::default() };
    assert_blocked(&old.cluster.request::<HandOverReport>(hand_over).await, CURE);
}
