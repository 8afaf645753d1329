//! A takeover stops between the claim and the copy, and then a leader loses power.
//!
//! The brokers have no controller meanwhile, so one that starts can't pass the checks that come before a claim. If the
//! controllers waited for that and then gave the role back, the brokers' new controller would know nothing of the
//! restart.

use std::collections::BTreeSet;
use std::time::Duration;

use cluster::{ClusterFixture as _, ClusterSetup, REACTION_MAX, ScenarioRun, TestCluster, holds_within, wait_until};
use diagnostics::Failure;

/// The broker that loses power.
const LEADER: usize = 1;

/// The broker that no controller of ours has seen before the claim.
const NEWCOMER: usize = 2;

/// The delay of ZooKeeper's answers, so that the copy lasts long enough to be seen.
const SLOW_ANSWER: Duration = Duration::from_millis(200);

/// What happens to the controller that has claimed.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ClaimInterruption {
    /// It dies, and its successor can't reach ZooKeeper for longer than a takeover may wait.
    Death,
    /// It never gets the answer to its claim.
    LostAnswer,
}

pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    interrupt(run, ClaimInterruption::Death).await
}

pub(super) async fn run_with_lost_answer(run: &ScenarioRun) -> Result<(), Failure> {
    interrupt(run, ClaimInterruption::LostAnswer).await
}

async fn interrupt(run: &ScenarioRun, interruption: ClaimInterruption) -> Result<(), Failure> {
    let mut cluster = TestCluster::start(run, ClusterSetup::brokers(3).controllers(3)).await?;
    cluster.brokers[NEWCOMER].stop().await?;
    cluster.fill_topic("orders", &[&[1, 0]], 500).await?;
    let synced_end = cluster.brokers[LEADER].read_synced_end("orders-0")?;
    cluster.client.write(0, "orders", 0, 500).await?;
    cluster.migrate("--until controllers").await?;

    let go = cluster.go_until_claimed().await?;
    let is_unfit = holds_within(REACTION_MAX, async || matches!(cluster.read_health().await, Some((503, _)))).await;
    let health = cluster.read_health().await.unwrap_or_default().1;
    run.check("/health is 503 while the brokers have no controller", is_unfit, health);

    if interruption == ClaimInterruption::Death {
        run.step("the controller dies");
        let first = cluster.require_leader().await?;
        cluster.controllers.signal(first, "KILL")?;
        wait_until("another one leads", async || cluster.find_leading_controller().await.is_some_and(|id| id != first))
            .await?;
    }
    run.step(format_args!("broker {LEADER} loses power and 500 messages, and starts again; broker {NEWCOMER} joins"));
    cluster.brokers[LEADER].kill(&cluster.zookeeper).await?;
    synced_end.truncate()?;
    cluster.brokers[LEADER].start().await?;
    cluster.brokers[NEWCOMER].start().await?;
    if interruption == ClaimInterruption::Death {
        run.step("a second order waits until the controller gives up");
        cluster.order_takeover().await;
    }
    cluster.controllers.link.heal();
    cluster.controllers.link.proxy.set_delay(SLOW_ANSWER);
    let mut during_copy = BTreeSet::new();
    wait_until("the brokers have a controller", async || {
        let health = cluster.read_health().await.filter(|(_, body)| body.contains("ZK_MIGRATION"));
        // The log is in state MIGRATION a moment before the driver leaves its state, and has a lag from then on.
        during_copy.extend(health.filter(|(_, body)| body.contains(r#""lag_records":null"#)).map(|(status, _)| status));
        cluster.is_dual_writing().await || cluster.is_governed_by_broker().await
    })
    .await?;
    cluster.controllers.link.proxy.set_delay(Duration::ZERO);
    go.finish().await;
    run.check("/health is 503 throughout the copy", during_copy == [503].into(), format_args!("{during_copy:?}"));
    let is_ours = cluster.is_dual_writing().await;
    run.check("the copy is finished", is_ours, if is_ours { "it is" } else { "the role was given back" });
    cluster.check_works().await?;
    let after = cluster.client.read_partition(0, "orders", 0).await?;
    run.check("the follower has become the leader", after.leader == Some(0), after);
    cluster.check_health().await;
    Ok(())
}
