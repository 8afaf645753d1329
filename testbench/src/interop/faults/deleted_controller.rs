//! In the middle of the roll an operator deletes `/controller`, the usual cure on ZooKeeper clusters.
//!
//! A broker in ZooKeeper mode becomes the controller, takes the broker in KRaft mode for dead, and moves its
//! leadership. The new leader acknowledges messages. When our controllers come back, their log still has the old
//! leader, with a lower leader epoch; if that one leads again, these messages are truncated.

use cluster::{ClusterFixture as _, ClusterSetup, REACTION_MAX, ScenarioRun, TestCluster, holds_within, wait_until};
use diagnostics::Failure;
use zk_session::ZkOp;

const STATE: &str = "/brokers/topics/orders/partitions/0/state";

pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    let cluster = TestCluster::start(run, ClusterSetup::brokers(2).controllers(3)).await?;
    cluster.fill_topic("orders", &[&[0, 1]], 100).await?;
    // Broker 1 leads this one, so the controllers need not move the other's leader to have it prove itself.
    cluster.fill_topic("events", &[&[1, 0]], 100).await?;
    cluster.migrate_broker(0, "").await?;
    cluster.elect_preferred_leader("orders", 0).await?;

    run.step("delete /controller");
    let deleted = cluster.zookeeper.write(vec![ZkOp::delete("/controller", None)]).await;
    let seen = match &deleted {
        Ok(()) => "it was deleted".to_owned(),
        Err(failure) => failure.to_string(),
    };
    if run.check("a plain `delete /controller` fails", deleted.is_err(), seen) {
        run.step("deleteall /controller");
        cluster.zookeeper.delete_controller().await?;
    }
    wait_until("broker 1 is the controller and the leader", async || {
        cluster.zookeeper.read_controller().await == Some(1) && read_leader(&cluster).await == Some(1)
    })
    .await?;
    cluster.client.write(1, "orders", 0, 500).await?;
    cluster.client.create_topic(1, "meanwhile", &[&[1]]).await?;
    cluster.client.write(1, "meanwhile", 0, 100).await?;
    let have_stopped = holds_within(REACTION_MAX, async || !cluster.controllers.exit_codes().is_empty()).await;
    let codes = cluster.controllers.exit_codes();
    run.check("our controllers stop with 3", have_stopped && codes.contains(&Some(3)), format_args!("{codes:?}"));
    let before = read_leader_epoch(&cluster).await?;

    run.step("the controllers start with --overrule-zk-governed, as their error advises");
    cluster.controllers.launch(&["--overrule-zk-governed"])?;
    cluster.wait_for_dual_write().await?;
    let after = read_leader_epoch(&cluster).await?;
    run.check("the leader epoch does not go backwards", after >= before, format_args!("from {before} to {after}"));
    cluster.check_works().await?;
    cluster.check_health().await;
    let verify = cluster.attempt("tool verify").await?;
    run.check("ZooKeeper and the log agree", verify.succeeded(), &verify);
    Ok(())
}

/// The leader, as the broker in ZooKeeper mode shows it.
async fn read_leader(cluster: &TestCluster<'_>) -> Option<i32> {
    cluster.client.read_partition(1, "orders", 0).await.ok()?.leader
}

async fn read_leader_epoch(cluster: &TestCluster<'_>) -> Result<i64, Failure> {
    let state = cluster.zookeeper.get(STATE).await?.unwrap_or_default();
    state["leader_epoch"].as_i64().ok_or_else(|| Failure::failed(format!("{STATE} has no leader epoch")))
}
