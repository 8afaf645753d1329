//! The operator stops after the hand-over, and goes on when the cluster has changed and Kafka has cleaned up its log.

use cluster::{ClusterFixture as _, ClusterSetup, FIRST_CONTROLLER, MessageCode, ScenarioRun, TestCluster, wait_until};
use diagnostics::Failure;
use kafka_log::layout::PARTITION_DIR;
use kafka_log::writer::list_segments;
use kafka_protocol::messages::DeleteTopicsRequest;
use metadata_core::id::{NodeId, Offset};
use testbed::kafka::{Properties, check_codes, topic_name};

const CONTROLLER: NodeId = NodeId(FIRST_CONTROLLER);

/// With its defaults Kafka keeps a week of its metadata log.
const SHORT_RETENTION: [&str; 3] =
    ["metadata.log.segment.ms", "metadata.log.max.snapshot.interval.ms", "metadata.max.retention.ms"];

pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    let mut cluster = TestCluster::start(run, ClusterSetup::brokers(1)).await?;
    cluster.fill_topic("orders", &[&[0]], 10).await?;
    cluster.client.create_topic(0, "doomed", &[&[0]]).await?;
    cluster.migrate("--until hand-over").await?;

    run.step("a topic is deleted");
    let delete = DeleteTopicsRequest::default().with_topic_names(vec![topic_name("doomed")]).with_timeout_ms(30_000);
    let deleted = cluster.client.ask_controller(0, &delete, 5).await?;
    check_codes(deleted.responses.iter().map(|topic| topic.error_code))?;
    let output = cluster.attempt_at(CONTROLLER, "controller hand-over --wait 30").await?;
    run.check("its partition is not missed", output.succeeded(), output);

    run.step("Kafka deletes the log that was handed over");
    restart_with_short_retention(&mut cluster).await?;
    let log = cluster.controllers.data_dir(CONTROLLER).join(PARTITION_DIR);
    let is_cleaned = async || list_segments(&log).is_ok_and(|bases| !bases.contains(&Offset::ZERO));
    wait_until("the first segment is gone", is_cleaned).await?;
    let output = cluster.attempt("migrate --yes").await?;
    run.check("`migrate` finishes", output.succeeded(), output);

    run.step("the operator asks about the directory, whose snapshot says nothing of a migration");
    let report = cluster.attempt_at(CONTROLLER, "controller report --to later.html").await?;
    run.check(
        "`controller report` says why it can't",
        report.has_failed_with(MessageCode::MigrationUnrecorded),
        report,
    );
    cluster.check_works().await
}

async fn restart_with_short_retention(cluster: &mut TestCluster<'_>) -> Result<(), Failure> {
    let file = cluster.controllers.kafkas_file_of(CONTROLLER);
    let settings = SHORT_RETENTION.iter().fold(Properties::read(&file)?, |all, key| all.with(key, 5000));
    settings.write(&file).map_err(Failure::unwritten(&file))?;
    cluster.controllers.stop_kafkas(|_| true).await?;
    cluster.controllers.launch_kafkas(CONTROLLER, file)?;
    cluster.controllers.wait_for_kafkas().await
}
