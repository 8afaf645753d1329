//! For a while the controllers don't let a broker in KRaft mode read the log, because of a mistake in `super.users`.

use std::time::Duration;

use cluster::{ClusterFixture as _, ClusterSetup, ScenarioRun, TestCluster};
use diagnostics::Failure;
use kafka_config::kraft_mode::STANDARD_AUTHORIZER;

/// A broker that treats a refusal as fatal has ended within this time.
const REFUSED_FOR: Duration = Duration::from_secs(20);

pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    let mut cluster = TestCluster::start(run, ClusterSetup::brokers(1)).await?;
    cluster.fill_topic("orders", &[&[0]], 100).await?;
    cluster.migrate("--until finalize").await?;

    run.step("the controller starts with an authorizer, and the broker is no super user");
    cluster.controllers.set("authorizer.class.name", STANDARD_AUTHORIZER)?;
    cluster.controllers.set("super.users", "User:somebody-else")?;
    cluster.start_controllers().await?;
    cluster.brokers[0].wait_for_log("CLUSTER_AUTHORIZATION_FAILED").await?;
    tokio::time::sleep(REFUSED_FOR).await;

    run.step("the mistake is corrected");
    cluster.controllers.set("super.users", "User:ANONYMOUS")?;
    cluster.controllers.set("zk2kraft.accept.super.users", "true")?;
    cluster.start_controllers().await?;
    cluster.check_works().await
}
