//! `controller rollback` runs while a restarted broker proves itself with a topic of the controllers.

use cluster::{ClusterFixture as _, ClusterSetup, ScenarioRun, TestCluster, wait_until};
use diagnostics::Failure;
use metadata_core::proof_topics::PROOF_TOPIC_PREFIX;

pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    let mut cluster = TestCluster::start(run, ClusterSetup::brokers(2)).await?;
    cluster.fill_topic("orders", &[&[0]], 100).await?;
    cluster.take_over().await?;

    run.step("broker 1 is restarted, and `controller rollback` runs as soon as it has to prove itself");
    cluster.brokers[1].stop().await?;
    cluster.brokers[1].launch()?;
    let find_topic = async || {
        let topics = cluster.zookeeper.list_children("/brokers/topics").await?;
        Ok::<_, Failure>(topics.into_iter().find(|name| name.starts_with(PROOF_TOPIC_PREFIX)))
    };
    wait_until("the proof has a topic", async || matches!(find_topic().await, Ok(Some(_)))).await?;
    cluster.require_at_leader("controller rollback").await?;
    let left = find_topic().await?;
    run.check("no topic of ours is left", left.is_none(), left.as_deref().unwrap_or("none is"));
    cluster.check_works().await
}
