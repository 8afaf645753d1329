//! In the middle of the roll an operator deletes `/controller`, the usual cure on ZooKeeper clusters.
//!
//! A broker in ZooKeeper mode becomes the controller, takes the broker in KRaft mode for dead, and moves its leadership.
//! The new leader acknowledges messages. When our controllers come back, their log still has the old leader, with a lower
//! leader epoch; if that one leads again, these messages are truncated.

use controller::failure::Failure;
use store_zk::client::ZkOp;

use crate::harness::{Cluster, REACTION_MAX, Run, Setup, eventually, until};

const STATE: &str = "/brokers/topics/orders/partitions/0/state";

pub(super) async fn run(run: &Run) -> Result<(), Failure> {
    let mut cluster = Cluster::start(run, Setup::brokers(2).controllers(3)).await?;
    cluster.fill_topic("orders", &[&[0, 1]], 100).await?;
    // Broker 1 leads this one, so the controllers need not move the other's leader to have it prove itself.
    cluster.fill_topic("events", &[&[1, 0]], 100).await?;
    cluster.take_over().await?;
    cluster.move_to_kraft_mode(0, &[]).await?;
    cluster.elect_preferred_leader("orders", 0).await?;

    run.step("delete /controller");
    let deleted = cluster.zookeeper.write(vec![ZkOp::delete("/controller", None)]).await;
    let seen = deleted.as_ref().map_or_else(ToString::to_string, |()| "it was deleted".to_owned());
    if run.check("a plain `delete /controller` fails", deleted.is_err(), seen) {
        run.step("deleteall /controller");
        cluster.zookeeper.delete_controller().await?;
    }
    until("broker 1 is the controller and the leader", async || {
        cluster.zookeeper.controller().await == Some(1) && leader(&cluster).await == Some(1)
    })
    .await?;
    cluster.client.write(1, "orders", 0, 500).await?;
    cluster.client.create_topic(1, "meanwhile", &[&[1]]).await?;
    cluster.client.write(1, "meanwhile", 0, 100).await?;
    let have_stopped = eventually(REACTION_MAX, async || !cluster.controllers.exit_codes().is_empty()).await;
    let codes = cluster.controllers.exit_codes();
    run.check("our controllers stop with 3", have_stopped && codes.contains(&Some(3)), format_args!("{codes:?}"));
    let before = leader_epoch(&cluster).await?;

    run.step("the controllers start with --overrule-zk-governed, as their error advises");
    cluster.controllers.launch(&["--overrule-zk-governed"])?;
    until("the controllers write to ZooKeeper again", async || cluster.dual_writes().await).await?;
    let after = leader_epoch(&cluster).await?;
    run.check("the leader epoch does not go backwards", after >= before, format_args!("from {before} to {after}"));
    cluster.check_works().await?;
    cluster.check_health().await;
    let verify = cluster.operator.run(&["verify"]).await?;
    run.check("ZooKeeper and the log agree", verify.succeeded(), &verify);
    Ok(())
}

/// The leader, as the broker in ZooKeeper mode shows it.
async fn leader(cluster: &Cluster<'_>) -> Option<i32> {
    cluster.client.partition(1, "orders", 0).await.ok()?.leader
}

async fn leader_epoch(cluster: &Cluster<'_>) -> Result<i64, Failure> {
    let state = cluster.zookeeper.get(STATE).await?.unwrap_or_default();
    state["leader_epoch"].as_i64().ok_or_else(|| Failure::failed(format!("{STATE} has no leader epoch")))
}
