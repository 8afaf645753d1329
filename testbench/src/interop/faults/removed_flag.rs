//! The migration flag is removed from the controllers' file, which is how Kafka's own migration is finalized. The same
//! edit loses a setting of the brokers.
//!
//! An order to finalize would be refused, so the controllers must not finalize by themselves either.

use std::time::Duration;

use cluster::{ClusterFixture as _, ClusterSetup, ScenarioRun, TestCluster, holds_within};
use diagnostics::Failure;

/// The controllers announce a finalization a minute before.
const DECIDED_WITHIN: Duration = Duration::from_secs(100);

pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    let mut cluster = TestCluster::start(run, ClusterSetup::brokers(1).setting("num.partitions", "4")).await?;
    cluster.fill_topic("orders", &[&[0]], 100).await?;
    cluster.migrate_broker(0, "").await?;

    run.step("the controller starts without the flag, and with another num.partitions");
    cluster.controllers.set("zookeeper.metadata.migration.enable", "false")?;
    cluster.controllers.set("num.partitions", "1")?;
    cluster.start_controllers().await?;
    let mut status = cluster.read_status().await;
    holds_within(DECIDED_WITHIN, async || {
        status = cluster.read_status().await;
        status["finalized"] == true || status["reason"].to_string().contains("num.partitions")
    })
    .await;
    let is_refused = status["finalized"] == false && status["reason"].to_string().contains("num.partitions=4");
    run.check("it does not finalize, and `status` has the line to add", is_refused, &status["reason"]);

    run.step("the line is added");
    cluster.controllers.set("num.partitions", "4")?;
    // Without the operator's word for the marks, it would wait for that next.
    cluster.controllers.set("zk2kraft.accept", "DIRECTORIES_UNMARKED:0")?;
    cluster.start_controllers().await?;
    let is_finalized = holds_within(DECIDED_WITHIN, async || cluster.read_status().await["finalized"] == true);
    run.check("it finalizes by itself", is_finalized.await, &cluster.read_status().await["migration_state"]);
    cluster.check_works().await
}
