//! A transaction has hung since long before the migration. The operator aborts it as `check` says.

use std::time::Duration;

use cluster::{ClusterFixture as _, ClusterSetup, ScenarioRun, TestCluster, list_commands, list_texts, wait_until};
use diagnostics::Failure;
use testbed::kafka::{KafkaProgram, TestedRelease};

const CHECK: &str = "check --rehearse=false";
const HOUR: Duration = Duration::from_secs(3_600);

/// Kafka 2.8 lets a producer write to a partition that its coordinator knows nothing about, which is how transactions come to hang.
pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    let cluster = TestCluster::start(run, ClusterSetup::brokers(2).release(TestedRelease::V2_8)).await?;
    let client = &cluster.client;
    for topic in ["hanging", "busy", "plain"] {
        client.create_topic(0, topic, &[&[0, 1]]).await?;
    }
    for topic in ["hanging", "plain"] {
        wait_until("its leader takes messages", async || client.try_write_aged(0, topic, 0, 5, 2 * HOUR).await.is_ok())
            .await?;
    }
    client.open_transaction(0, "hanging", 0, HOUR).await?;
    client.write(0, "hanging", 0, 5).await?;
    cluster.init().await?;
    client.open_transaction(0, "busy", 0, Duration::ZERO).await?;

    let check = cluster.attempt(CHECK).await?;
    let warnings = check.select_findings("TRANSACTION_OPEN");
    let partitions = Vec::from_iter(warnings.iter().flat_map(|warning| list_texts(&warning["affected"])));
    let is_true = matches!(&partitions[..], [only] if only.contains("hanging-0"));
    run.check("`check` passes, and warns of the old transaction only", check.succeeded() && is_true, &check);

    let remedy = warnings.first().and_then(|warning| warning["remedy"].as_str()).unwrap_or_default();
    let command = list_commands(remedy).into_iter().find_map(|command| command.strip_prefix("kafka-transactions.sh "));
    let Some(command) = command else {
        run.check("it has a command", false, &check);
        return Ok(());
    };
    run.step(format!("kafka-transactions.sh {command}"));
    let tools = run.lab.install_kafka(TestedRelease::V3_9).await?;
    let search = ["--bootstrap-server", &cluster.bootstrap(), "find-hanging", "--broker-id", "0"];
    let found = tools.run(KafkaProgram::Transactions, &search, "").await;
    run.check(
        "Kafka's own search fails with this release, as the manual says",
        found.is_err(),
        format_args!("{found:?}"),
    );
    let aborted = tools.run(KafkaProgram::Transactions, &Vec::from_iter(command.split_whitespace()), "").await;
    run.check("its command works", aborted.is_ok(), format_args!("{aborted:?}"));
    let check = cluster.attempt(CHECK).await?;
    run.check("the second `check` no longer names it", check.succeeded() && !check.mentions("hanging-0"), &check);
    Ok(())
}
