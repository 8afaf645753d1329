//! The controller's file has other settings than the brokers, which have Kafka's defaults.

use std::fs;

use super::old_cluster::{OldCluster, until};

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
    let is_refused = async |verb: &str, flags: &[&str]| {
        let ended = old.cluster.ask(verb, flags).await;
        assert!(ended.code == Some(3) && ended.object.to_string().contains(CURE), "{verb}: {ended:#?}");
    };
    append(&old, OTHER);
    let controller = old.controller().await;
    is_refused("takeover", &["--dry-run"]).await;
    is_refused("takeover", &[]).await;
    old.govern_themselves().await;
    controller.stop().await;

    append(&old, &format!("{CURE}\n"));
    let controller = old.controller().await;
    old.cluster.get("takeover", &[]).await;
    controller.stop().await;

    append(&old, OTHER);
    let _controller = old.controller_that(|status| status["driver_state"] == "DUAL_WRITE").await;
    until("`status` names the setting", async || {
        old.cluster.get("status", &[]).await["warnings"].to_string().contains(CURE)
    })
    .await;
    is_refused("finalize", &["--dry-run"]).await;
    is_refused("hand-over", &["--to", "4.4", "--dry-run"]).await;
}
