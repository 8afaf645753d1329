//! A second `takeover` makes a running trial permanent.
//!
//! An operator who reads from the first command that the brokers have their own controller again stops ours, and leaves
//! the cluster without any.

use cluster::{ClusterFixture as _, ClusterSetup, FIRST_CONTROLLER, ScenarioRun, TestCluster};
use diagnostics::Failure;

pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    let cluster = TestCluster::start(run, ClusterSetup::brokers(1)).await?;
    cluster.fill_topic("orders", &[&[0]], 100).await?;
    cluster.migrate("--until controllers").await?;

    run.step("takeover --trial, and takeover");
    let trial = cluster.spawn_step("takeover --trial 300")?;
    cluster.wait_for_dual_write().await?;
    let go = cluster.attempt_step("takeover").await?;
    let trial = trial.finish().await?;
    let is_ours = cluster.zookeeper.read_controller().await == Some(FIRST_CONTROLLER);
    run.check("the second command succeeds, and our controller keeps the role", go.succeeded() && is_ours, &go);
    run.check(
        "the first does not end with 0, which would mean that the role was given back",
        trial.was_refused(),
        &trial,
    );
    cluster.check_health().await;
    cluster.check_works().await
}
