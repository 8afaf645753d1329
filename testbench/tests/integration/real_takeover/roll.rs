//! What `step brokers` leaves behind when it restarts no broker.

use serde_json::json;

use super::machines::ClusterMachines;
use super::old_cluster::OldCluster;

#[tokio::test]
async fn a_dry_run_restarts_no_broker_and_a_failed_restart_does_not_hold_up_the_next_operator() {
    let old = OldCluster::start(4, 0).await;
    let _controller = old.controller().await;
    old.cluster.get("takeover", &[]).await;
    old.brokers.keep_up();
    let machines = ClusterMachines::lay_out(&old.cluster).await;
    let roll = "step brokers --accept=TOO_FEW_REPLICAS:* --accept=FILE_CHANGED:* --within 60";

    let dry = machines.run_verb(&format!("{roll} --dry-run")).await;
    assert_eq!((dry.code, &dry.object["ready"]), (Some(0), &json!(3)), "{dry:#?}");

    let failed = machines.run_verb(roll).await;
    assert!(failed.code == Some(1) && failed.object["reasons"].to_string().contains("has ended with 7"), "{failed:#?}");
    assert_eq!(machines.read_stopped(), "1\n");
    let next = old.cluster.get("next", &["--accept=TOO_FEW_REPLICAS:*", "--accept=CLIENTS_UNKNOWN:*"]).await;
    assert_eq!(next["permitted"], json!({}));
}
