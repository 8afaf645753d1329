//! Brokers with two disks go back from KRaft mode to migration mode, in which they register the ids of their directories.

use cluster::{ClusterFixture as _, ClusterSetup, ScenarioRun, TestCluster};
use diagnostics::Failure;

pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    let cluster = TestCluster::start(run, ClusterSetup::brokers(2).log_dirs(2).migration_mode()).await?;
    cluster.fill_topic("orders", &[&[0, 1], &[1, 0]], 100).await?;
    cluster.migrate("--until brokers").await?;
    // It waits for each broker's replicas, which the controller takes for lost if their directory has a new id.
    cluster.roll_back().await?;
    cluster.check_works().await
}
