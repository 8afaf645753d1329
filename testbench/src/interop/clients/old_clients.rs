//! Clients of several ages write and read in each stage. `check` must name exactly those that Kafka 4 turns away.

use checks::OLDEST_VERSIONS;
use cluster::{ClusterFixture as _, ClusterSetup, ScenarioRun, TestCluster};
use diagnostics::Failure;
use futures::future::try_join_all;
use testbed::kafka::TestedRelease;

use super::programs::ClientPrograms;

/// The old ones come last, because a broker's counts only grow. Telegraf sets sarama to 0.10.2 by default. With its own
/// default, 1.0.0, sarama writes and reads, but can't list topics.
const CLIENTS: [&str; 8] = [
    "librdkafka",
    "franz-go",
    "kafka-python",
    "sarama@2.1.0",
    "sarama@1.0.0",
    "sarama@0.10.2.0",
    "kafka-python@0.10.1",
    "librdkafka@0.9.0",
];

async fn start(run: &ScenarioRun, release: TestedRelease) -> Result<(TestCluster<'_>, ClientPrograms<'_>), Failure> {
    let cluster = TestCluster::start(run, ClusterSetup::brokers(2).with_jmx().target(release)).await?;
    cluster.fill_topic("orders", &[&[0, 1], &[1, 0]], 10).await?;
    cluster.client.create_topic(0, "clients", &[&[0, 1]]).await?;
    cluster.init().await?;
    let programs = ClientPrograms::new(&cluster);
    Ok((cluster, programs))
}

/// The lines of `check` with the requests that Kafka 4 would refuse, and their counts.
async fn find_refused_requests(cluster: &TestCluster<'_>) -> Result<Vec<String>, Failure> {
    let check = cluster.attempt("check --rehearse=false --json").await?;
    if check.has_finding("CLIENTS_COUNTED") {
        return Ok(Vec::new());
    }
    let findings = check.select_findings("OLD_CLIENTS");
    let cause = Vec::from_iter(findings.iter().filter_map(|finding| finding["cause"].as_str())).join("\n");
    if cause.is_empty() {
        return Err(Failure::failed("`check` has counted no requests").why(check.to_string()));
    }
    let names_request = |line: &&str| OLDEST_VERSIONS.iter().any(|(request, _)| line.contains(request));
    Ok(cause.lines().filter(names_request).map(|line| line.trim().to_owned()).collect())
}

pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    let (cluster, programs) = start(run, TestedRelease::V4).await?;
    let mut known = find_refused_requests(&cluster).await?;
    let mut predictions = Vec::new();
    run.check("our own requests are not taken for an old client's", known.is_empty(), known.join("; "));
    for client in CLIENTS {
        let error = programs.act_once(client, "use").await?;
        run.check(&format!("{client} works on ZooKeeper"), error.is_none(), error.as_deref().unwrap_or("it does"));
        let refused = find_refused_requests(&cluster).await?;
        predictions.push(refused.iter().filter(|line| !known.contains(line)).cloned().collect::<Vec<_>>().join("; "));
        known = refused;
    }
    let migrate = cluster.attempt("migrate --yes").await?;
    let is_refused = migrate.was_refused_with("OLD_CLIENTS") && !cluster.controllers.has_ours();
    run.check("`migrate` refuses before it starts a controller", is_refused, migrate);

    cluster.migrate("--until takeover --accept OLD_CLIENTS:*").await?;
    check_clients(run, &programs, "after the takeover", &vec![String::new(); CLIENTS.len()]).await?;
    let restart = cluster.attempt("migrate --yes").await?;
    let is_refused = restart.has_failed_with("OLD_CLIENTS") && cluster.broker_starts().is_empty();
    run.check("each restart looks for them again", is_refused, restart);
    cluster.accept("OLD_CLIENTS:*")?;

    cluster.migrate("--until brokers").await?;
    check_clients(run, &programs, "with brokers of Kafka 4", &predictions).await?;
    cluster.check_refusal("migrate --yes", "CLIENTS_REFUSED:Produce.v2").await?;
    cluster.migrate("--accept CLIENTS_REFUSED:*,KAFKA_WILL_REFUSE:*").await?;
    check_clients(run, &programs, "at the end", &predictions).await?;
    cluster.check_works().await
}

/// A client with an empty prediction must work, and any other must fail.
async fn check_clients(
    run: &ScenarioRun,
    programs: &ClientPrograms<'_>,
    when: &str,
    predictions: &[String],
) -> Result<(), Failure> {
    let errors = try_join_all(CLIENTS.map(|client| programs.act_once(client, "use"))).await?;
    for ((client, prediction), error) in CLIENTS.iter().zip(predictions).zip(errors) {
        let expected =
            if prediction.is_empty() { "works".to_owned() } else { format!("fails, as predicted by {prediction}") };
        let promise = format!("{when} {client} {expected}");
        run.check(&promise, prediction.is_empty() == error.is_none(), error.as_deref().unwrap_or("it works"));
    }
    Ok(())
}

/// The other way out for a cluster with old clients.
pub(super) async fn run_to_3_9(run: &ScenarioRun) -> Result<(), Failure> {
    let (cluster, programs) = start(run, TestedRelease::V3_9).await?;
    let all_work = vec![String::new(); CLIENTS.len()];
    check_clients(run, &programs, "on ZooKeeper", &all_work).await?;
    let migrate = cluster.require("migrate --yes --json").await?;
    run.check("`migrate` ends, and nothing had to be accepted", migrate.object()["stage"].is_null(), "it does");
    check_clients(run, &programs, "under Kafka 3.9's own controllers", &all_work).await?;
    cluster.check_works().await
}
