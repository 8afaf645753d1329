//! One broker can't reach the controllers, and the takeover is ordered without it.
//!
//! That broker can't undo a change of an ISR, so it must not be asked for a proof; and it has proved nothing, so the takeover
//! must not count it among those that work.

use cluster::{ClusterFixture as _, ClusterSetup, NameFirewall, REACTION_MAX, ScenarioRun, TestCluster};
use diagnostics::Failure;

pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    let mut cluster = TestCluster::prepare(run, ClusterSetup::brokers(3).setting("min.insync.replicas", "2")).await?;
    let firewall = NameFirewall::block(run, &mut cluster.brokers[2])?;
    cluster.start_brokers().await?;
    cluster.fill_topic("orders", &[&[0, 1, 2], &[1, 2, 0], &[2, 0, 1]], 100).await?;
    cluster.migrate("--until controllers").await?;

    run.step("a takeover without broker 2");
    let go = cluster.order_takeover_without(2).await.require_success()?;
    let is_honest = go.brokers == [0, 1] && go.left_out == [2];
    run.check(
        "its report names the broker that was left out, and does not count it",
        is_honest,
        format_args!("{go:?}"),
    );
    let in_sync = cluster.wait_for_sync_within(REACTION_MAX).await;
    run.check("no ISR stays shrunk", in_sync.is_ok(), in_sync.err().as_ref().map_or("all are complete", Failure::what));

    run.step("the firewall is opened, and broker 2 is restarted as it was");
    firewall.open()?;
    cluster.brokers[2].restart().await?;
    cluster.check_works().await?;
    cluster.check_health().await;
    let migrate = cluster.attempt("migrate --yes --brokers 2").await?;
    run.check("the broker can then be restarted in KRaft mode", migrate.succeeded(), &migrate);
    Ok(())
}
