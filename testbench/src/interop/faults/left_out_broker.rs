//! One broker can't reach the controllers, and the operator takes over with `takeover --without-broker`.
//!
//! That broker can't undo a change of an ISR, so it must not be asked for a proof; and it has proved nothing, so `takeover`
//! must not count it among those that work.

use cluster::{ClusterFixture as _, ClusterSetup, NameFirewall, REACTION_MAX, ScenarioRun, TestCluster};
use diagnostics::Failure;
use serde_json::json;

pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    let mut cluster = TestCluster::prepare(run, ClusterSetup::brokers(3).setting("min.insync.replicas", "2")).await?;
    let firewall = NameFirewall::block(run, &mut cluster.brokers[2])?;
    cluster.start_brokers().await?;
    cluster.fill_topic("orders", &[&[0, 1, 2], &[1, 2, 0], &[2, 0, 1]], 100).await?;
    cluster.migrate("--until controllers").await?;

    run.step("takeover --without-broker 2");
    let go = cluster.require_step("takeover --without-broker 2").await?;
    let is_honest = go.object()["brokers"] == json!([0, 1]) && go.object()["left_out"] == json!([2]);
    run.check("`takeover` names the broker that was left out, and does not count it", is_honest, &go);
    let in_sync = cluster.wait_for_sync_within(REACTION_MAX).await;
    run.check("no ISR stays shrunk", in_sync.is_ok(), in_sync.err().as_ref().map_or("all are complete", Failure::what));

    run.step("the firewall is opened, and broker 2 is restarted as it was");
    firewall.open()?;
    cluster.brokers[2].restart().await?;
    cluster.check_works().await?;
    cluster.check_health().await;
    let next = cluster.run_next_with_patience(2, "").await?;
    run.check("the broker may then be restarted in KRaft mode", next.succeeded(), &next);
    Ok(())
}
