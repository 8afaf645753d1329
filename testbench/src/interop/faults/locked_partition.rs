//! The controllers may not write one partition's znode, and a broker stops.
//!
//! In a large cluster not every partition's access list is read before the takeover, and anyone with the right can
//! change one afterwards.

use std::time::Duration;

use cluster::{ClusterFixture as _, ClusterSetup, ScenarioRun, TestCluster, wait_until};
use diagnostics::Failure;
use futures::future::try_join_all;
use zk_session::{ZkAcl, ZkAclEntry, ZkOp, ZkPermissions};

const STATE: &str = "/brokers/topics/orders/partitions/1/state";

pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    let mut cluster = TestCluster::start(run, ClusterSetup::brokers(2)).await?;
    cluster.fill_topic("orders", &[&[1, 0], &[1, 0], &[1, 0]], 100).await?;
    cluster.take_over().await?;

    run.step("a partition is locked, and its leader is killed");
    let read_only = ZkAclEntry { permissions: ZkPermissions::READ, scheme: "world".into(), id: "anyone".into() };
    replace_access_list(&cluster, ZkAcl::new(vec![read_only])).await?;
    cluster.kill_together(&[1]).await?;
    let shows_it = async || cluster.attempt("status --details").await.is_ok_and(|output| output.mentions(STATE));
    let is_named = wait_until("`status` names the znode", shows_it).await.is_ok();
    run.check("`status` names the znode", is_named, cluster.attempt("status --details").await?);
    check_writes(&cluster, 0).await;

    let is_at_longest_pause = async || cluster.read_status().await["attempt"].as_u64() > Some(8);
    wait_until("the controller tries only every ten seconds", is_at_longest_pause).await?;

    run.step("it returns, and the other broker is killed");
    cluster.start_together(&[1]).await?;
    let in_sync = cluster.wait_for_sync_within(Duration::from_secs(60)).await;
    run.check("it catches up meanwhile", in_sync.is_ok(), in_sync.err().unwrap_or_else(|| Failure::failed("it does")));
    cluster.kill_together(&[0]).await?;
    check_writes(&cluster, 1).await;

    run.step("the access list is corrected");
    replace_access_list(&cluster, ZkAcl::world_all()).await?;
    cluster.wait_for_dual_write().await?;
    cluster.start_together(&[0]).await?;
    cluster.wait_until_in_sync().await?;
    let verify = cluster.attempt("tool verify").await?;
    run.check("ZooKeeper has what the log has", verify.succeeded(), verify);
    cluster.check_works().await
}

async fn check_writes(cluster: &TestCluster<'_>, broker: i32) {
    let written = try_join_all((0..3).map(|partition| cluster.client.write(broker, "orders", partition, 10))).await;
    let seen = match &written {
        Ok(_) => "it does".to_owned(),
        Err(failure) => failure.to_string(),
    };
    cluster.run.check(&format!("broker {broker} leads every partition meanwhile"), written.is_ok(), seen);
}

/// The client has no request that sets a list, so the znode is created anew.
async fn replace_access_list(cluster: &TestCluster<'_>, list: ZkAcl) -> Result<(), Failure> {
    let state = cluster.zookeeper.get(STATE).await?.unwrap_or_default().to_string();
    cluster.zookeeper.write(vec![ZkOp::delete(STATE, None), ZkOp::create(STATE, state, list)]).await
}
