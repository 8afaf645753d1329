//! The controllers may not write one partition's znode, and a broker stops.
//!
//! In a large cluster not every partition's access list is read before the takeover, and anyone with the right can change one afterwards.

use controller::failure::Failure;
use store_zk::client::{AclEntry, Permissions, ZkAcl, ZkOp};

use crate::harness::{Cluster, Run, Setup, until};

const STATE: &str = "/brokers/topics/orders/partitions/1/state";

pub(super) async fn run(run: &Run) -> Result<(), Failure> {
    let mut cluster = Cluster::start(run, Setup::brokers(2)).await?;
    cluster.fill_topic("orders", &[&[1, 0], &[1, 0], &[1, 0]], 100).await?;
    cluster.take_over().await?;

    run.step("a partition is locked, and its leader is killed");
    let read_only = AclEntry { permissions: Permissions::READ, scheme: "world".into(), id: "anyone".into() };
    replace_access_list(&cluster, ZkAcl::new(vec![read_only])).await?;
    cluster.kill_together(&[1]).await?;
    let shows_it = async || cluster.operator.run(&["status"]).await.is_ok_and(|it| it.text.contains(STATE));
    let is_named = until("`status` names the znode", shows_it).await.is_ok();
    run.check("`status` names the znode", is_named, cluster.operator.run(&["status"]).await?);
    let health = cluster.health().await;
    run.check("`/health` fails", health.as_ref().is_some_and(|(code, _)| *code != 200), format_args!("{health:?}"));
    for partition in 0..3 {
        let written = cluster.client.write(0, "orders", partition, 10).await;
        let seen = written.as_ref().err().map_or_else(|| "it does".to_owned(), Failure::to_string);
        run.check(&format!("partition {partition} gets a new leader meanwhile"), written.is_ok(), seen);
    }

    run.step("the access list is corrected");
    replace_access_list(&cluster, ZkAcl::world_all()).await?;
    until("dual-write goes on by itself", async || cluster.dual_writes().await).await?;
    cluster.start_together(&[1]).await?;
    cluster.wait_until_in_sync().await?;
    let verify = cluster.operator.run(&["verify"]).await?;
    run.check("ZooKeeper has what the log has", verify.succeeded(), verify);
    cluster.check_works().await
}

/// The client has no request that sets a list, so the znode is created anew.
async fn replace_access_list(cluster: &Cluster<'_>, list: ZkAcl) -> Result<(), Failure> {
    let state = cluster.zookeeper.get(STATE).await?.unwrap_or_default().to_string();
    cluster.zookeeper.write(vec![ZkOp::delete(STATE, None), ZkOp::create(STATE, state, list)]).await
}
