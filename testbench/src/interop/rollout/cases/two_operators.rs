//! One operator goes back while another goes on.

use std::time::Duration;

use cluster::lab::{BROKERS, DESK, ORDERS, RolloutSite};
use cluster::{ClusterFixture as _, MessageCode, wait_until};
use diagnostics::Failure;
use tokio::time::sleep;

use crate::interop::rollout::held_restart::HeldRestart;

/// The question of `rollback` is answered after a colleague has finalized.
pub(super) async fn answer_after_finalization(site: &RolloutSite<'_>) -> Result<(), Failure> {
    site.migrate("--until brokers").await?;
    let mut rollback = site.spawn_until_question("rollback --within 60").await?;
    site.migrate("--until finalize").await?;
    rollback.confirm().await?;
    let output = rollback.finish().await?;
    site.run.check("`rollback` is refused", output.was_refused(), output);
    site.check_releases(&BROKERS).await
}

/// The question of `rollback` is answered just as `migrate` restarts another broker.
pub(super) async fn go_both_ways(site: &RolloutSite<'_>) -> Result<(), Failure> {
    site.go_half_way().await?;
    let mut rollback = site.spawn_until_question("rollback").await?;
    let (restart, migrate) = HeldRestart::provoke(site, "migrate --yes --brokers 3").await?;
    let race = async {
        rollback.confirm().await?;
        restart.deliver().await?;
        // It may finish its restart, or give way.
        migrate.finish().await?;
        rollback.finish().await
    };
    let mut isr_sizes = Vec::new();
    let watch = async {
        loop {
            // Neither command restarts broker 2.
            isr_sizes
                .extend(site.cluster.client.read_partition(2, ORDERS, 0).await.map(|partition| partition.isr.len()));
            sleep(Duration::from_millis(250)).await;
        }
    };
    let output = tokio::select! { output = race => output?, never = watch => never };
    isr_sizes.dedup();
    let seen = format!("replicas in sync: {isr_sizes:?}");
    site.run.check("one broker is out at a time", isr_sizes.iter().min() == Some(&2), seen);
    site.run.check("`rollback` succeeds", output.succeeded(), output);
    site.check_is_on_zookeeper().await
}

/// `rollback` is typed when a restart is permitted, but nothing on the broker's machine shows it yet.
pub(super) async fn roll_back_before_restart(site: &RolloutSite<'_>) -> Result<(), Failure> {
    site.migrate("--until takeover").await?;
    let (restart, migrate) = HeldRestart::provoke(site, "migrate --yes --brokers 3 --within 180").await?;
    let mut rollback = site.spawn("rollback --yes")?;
    wait_until("`rollback` waits or ends", async || {
        rollback.has_announced(MessageCode::Waiting) || rollback.has_ended()
    })
    .await?;
    let has_waited = !rollback.has_ended();
    restart.deliver().await?;
    // It may finish its restart, or give way.
    migrate.finish().await?;
    let output = rollback.finish().await?;
    site.run.check("`rollback` waits for the restart, and then succeeds", has_waited && output.succeeded(), output);
    site.check_is_on_zookeeper().await
}

/// `migrate` is killed with an open permit, and its script arrives when the controllers are gone.
pub(super) async fn restart_after_rollback(site: &RolloutSite<'_>) -> Result<(), Failure> {
    site.migrate("--until takeover").await?;
    let (restart, migrate) = HeldRestart::provoke(site, "migrate --yes --brokers 3").await?;
    site.run_on(DESK, "kill -KILL $(pidof zk2kraft)").await?;
    migrate.finish().await?;
    site.roll_back().await?;
    restart.deliver().await?;
    site.roll_back().await.map(drop)
}
