//! The controller dies between the claim and the copy, and then a leader loses power.
//!
//! The brokers have no controller meanwhile, so the restarted one can't pass the checks that come before a claim. If the next
//! leader waited for that and then gave the role back, the brokers' new controller would know nothing of the restart.

use std::collections::BTreeSet;
use std::time::Duration;

use controller::failure::Failure;

use crate::harness::{Cluster, FIRST_CONTROLLER, REACTION_MAX, Run, Setup, eventually, until};

/// The broker that loses power.
const LEADER: usize = 1;

/// The delay of ZooKeeper's answers, so that the copy lasts long enough to be seen.
const SLOW_ANSWER: Duration = Duration::from_millis(200);

pub(super) async fn run(run: &Run) -> Result<(), Failure> {
    let mut cluster = Cluster::start(run, Setup::brokers(2)).await?;
    cluster.fill_topic("orders", &[&[1, 0]], 500).await?;
    let synced_end = cluster.brokers[LEADER].synced_end("orders-0")?;
    cluster.client.write(0, "orders", 0, 500).await?;
    cluster.start_controllers().await?;

    run.step("go, and the controller loses ZooKeeper at the moment of its claim");
    cluster.controllers.link.proxy.isolate_after_deletion("/controller");
    let go = cluster.operator.spawn(&["go"])?;
    until("the role is claimed", async || cluster.zookeeper.controller().await == Some(FIRST_CONTROLLER)).await?;
    cluster.controllers.link.cut();
    let is_unfit = eventually(REACTION_MAX, async || matches!(cluster.health().await, Some((503, _)))).await;
    let health = cluster.health().await.unwrap_or_default().1;
    run.check("/health is 503 while the brokers have no controller", is_unfit, health);

    run.step(format_args!("the controller dies; broker {LEADER} loses power and 500 messages, and starts again"));
    cluster.controllers.kill();
    go.finish().await?;
    cluster.brokers[LEADER].kill(&cluster.zookeeper).await?;
    synced_end.truncate()?;
    cluster.brokers[LEADER].start().await?;
    cluster.controllers.link.heal();
    cluster.controllers.link.proxy.set_delay(SLOW_ANSWER);
    cluster.start_controllers().await?;
    let is_given_back = async || cluster.zookeeper.controller().await.is_some_and(|id| id < FIRST_CONTROLLER);
    let mut during_copy = BTreeSet::new();
    until("the brokers have a controller", async || {
        let health = cluster.health().await.filter(|(_, body)| body.contains("ZK_MIGRATION"));
        during_copy.extend(health.map(|(status, _)| status));
        cluster.dual_writes().await || is_given_back().await
    })
    .await?;
    cluster.controllers.link.proxy.set_delay(Duration::ZERO);
    run.check("/health is 503 during the copy", during_copy.contains(&503), format_args!("{during_copy:?}"));
    let is_ours = cluster.dual_writes().await;
    run.check("the next leader finishes the copy", is_ours, if is_ours { "it does" } else { "it gave the role back" });
    cluster.check_works().await?;
    cluster.check_health().await;
    Ok(())
}
