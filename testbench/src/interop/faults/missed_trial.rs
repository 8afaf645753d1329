//! A controller is down when a trial ends, and comes back with the trial's log after the others have begun anew.

use cluster::{ClusterFixture as _, ClusterSetup, FIRST_CONTROLLER, ScenarioRun, TestCluster, wait_until};
use control_protocol::TakeoverRequest;
use diagnostics::Failure;
use metadata_core::id::NodeId;

pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    let cluster = TestCluster::start(run, ClusterSetup::brokers(1).controllers(3)).await?;
    cluster.fill_topic("orders", &[&[0]], 100).await?;
    cluster.migrate("--until controllers").await?;

    run.step("a follower is killed during a trial");
    let trial = cluster.spawn_takeover(TakeoverRequest { trial_seconds: Some(5), ..TakeoverRequest::default() });
    cluster.wait_for_dual_write().await?;
    let follower =
        FIRST_CONTROLLER + i32::from(cluster.find_leading_controller().await == Some(NodeId(FIRST_CONTROLLER)));
    wait_until("it has the copy", async || cluster.read_status_of(follower).await["migration_state"] == "MIGRATION")
        .await?;
    cluster.controllers.signal(NodeId(follower), "KILL")?;
    let trial = trial.finish().await;
    run.check("the trial passes", trial.succeeded() && cluster.is_governed_by_broker().await, trial);

    run.step("it is started again");
    cluster.controllers.restart(|id| id.0 == follower)?;
    let waiting = cluster.wait_until_controllers_wait_again().await;
    run.check("it begins anew too", waiting.is_ok(), cluster.attempt("status --details").await?);
    let takeover = cluster.attempt("migrate --yes --until takeover").await?;
    run.check("the three take over", takeover.succeeded(), takeover);
    cluster.check_works().await
}
