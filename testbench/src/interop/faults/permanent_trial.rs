//! A second order makes a running trial permanent.
//!
//! An operator who reads from the answer to the first that the brokers have their own controller again stops ours, and leaves
//! the cluster without any.

use cluster::{ClusterFixture as _, ClusterSetup, FIRST_CONTROLLER, ScenarioRun, TestCluster};
use control_protocol::TakeoverRequest;
use diagnostics::Failure;

pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    let cluster = TestCluster::start(run, ClusterSetup::brokers(1)).await?;
    cluster.fill_topic("orders", &[&[0]], 100).await?;
    cluster.migrate("--until controllers").await?;

    run.step("a trial is ordered, and then a takeover");
    let trial = cluster.spawn_takeover(TakeoverRequest { trial_seconds: Some(300), ..TakeoverRequest::default() });
    cluster.wait_for_dual_write().await?;
    let go = cluster.order_takeover().await;
    let trial = trial.finish().await;
    let is_ours = cluster.zookeeper.read_controller().await == Some(FIRST_CONTROLLER);
    run.check("the second order succeeds, and our controller keeps the role", go.succeeded() && is_ours, &go);
    run.check("the first does not succeed, which would mean that the role was given back", trial.was_refused(), &trial);
    cluster.check_health().await;
    cluster.check_works().await
}
