//! Two ways in which the last steps get stuck under Kafka's controllers, and the advice for each, followed to its end.

use cluster::{
    ClusterFixture as _, ClusterSetup, FIRST_CONTROLLER, ScenarioRun, TestCluster, has_name, list_commands,
    raise_metadata_version,
};
use diagnostics::Failure;
use metadata_core::id::NodeId;
use testbed::kafka::{KafkaProgram, Properties, TestedRelease};

const VOTERS: &str = "controller.quorum.voters";

pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    let mut cluster = TestCluster::start(run, ClusterSetup::brokers(2)).await?;
    cluster.fill_topic("orders", &[&[0]], 10).await?;
    cluster.take_over().await?;
    cluster.brokers[1].kraft_mode_release = run.lab.install_kafka(TestedRelease::V3_9).await?;
    for id in 0..2 {
        cluster.migrate_broker_by_hand(id).await?;
    }
    run.step("broker 1 leaves for good, as Kafka 3.9");
    cluster.brokers.remove(1).stop().await?;
    cluster.order_finalization().await.require_success()?;
    let notes = cluster.hand_over_by_hand("4.4".parse().map_err(Failure::from_error)?).await?.notes.join("\n");
    let is_advised = list_commands(&notes).iter().any(|command| command.contains("kafka-cluster.sh unregister"));
    run.check("the hand-over names it, with the way to remove it", has_name(&notes, "1") && is_advised, &notes);
    start_without_voters_first(&cluster).await?;

    let kafka = run.lab.install_kafka(TestedRelease::V4).await?;
    let address = &cluster.brokers[0].address;
    let refusal = kafka
        .run(KafkaProgram::Features, &["--bootstrap-server", address, "upgrade", "--release-version", "4.4"], "")
        .await
        .err();
    let is_blocked = refusal.as_ref().is_some_and(|failure| failure.to_string().contains("Broker 1"));
    run.check("it holds metadata.version back", is_blocked, refusal.as_ref().map_or("it does not", Failure::what));
    kafka.run(KafkaProgram::Cluster, &["unregister", "--bootstrap-server", address, "--id", "1"], "").await?;
    let raised = raise_metadata_version(&kafka, address).await;
    run.check("until it is unregistered", raised.is_ok(), raised.unwrap_or_else(|failure| failure.to_string()));
    cluster.check_works().await
}

/// Charts for Kafka 4 name the controllers only in `controller.quorum.bootstrap.servers`.
async fn start_without_voters_first(cluster: &TestCluster<'_>) -> Result<(), Failure> {
    let TestCluster { run, controllers, .. } = cluster;
    let id = NodeId(FIRST_CONTROLLER);
    let given = controllers.data_dir(id).join("kafka.properties");
    let own = run.folder.join("own.properties");
    let mut settings = Properties::read(&given)?;
    settings.remove(VOTERS);
    settings.set("controller.quorum.bootstrap.servers", controllers.voters.0.values().cloned().collect::<String>());
    settings.write(&own).map_err(Failure::unwritten(&own))?;
    controllers.launch_kafkas(id, own)?;
    let output = cluster.attempt_at(id, "controller hand-over --wait 15").await?;
    run.check("a file without the voters is named as a cause", !output.succeeded() && output.mentions(VOTERS), output);
    controllers.kill();
    controllers.launch_kafkas(id, given)?;
    let output = cluster.attempt_at(id, "controller hand-over --wait 60").await?;
    run.check("with them Kafka's controller leads", output.succeeded(), output);
    Ok(())
}
