//! Two known ways in which transactions hang between old and new brokers. The verdict knows neither, and must find both.

use std::fs;

use cluster::{ClusterFixture as _, CommandOutput, STEP_MAX, ScenarioRun, TestCluster, holds_within};
use diagnostics::Failure;
use testbed::kafka::TestedRelease;
use testbed::kafka::packages::run_go;
use tokio::process::Command;

use super::programs::{RunningApplication, with_coordinators};

const TOPIC: &str = "payments";

/// As soon as any broker offers Produce 12, this release no longer tells its coordinator which partitions it writes to.
const FRANZ_GO: &str = "github.com/twmb/franz-go@v1.19.1";

/// A cluster on its way to Kafka 4.2.0, whose markers older brokers refuse. Its jar gets another name, by which the blocker goes.
async fn start_towards_4_2_0(run: &ScenarioRun) -> Result<TestCluster<'_>, Failure> {
    let cluster = TestCluster::start(run, with_coordinators(2).target(TestedRelease::V4_2_0)).await?;
    cluster.client.create_topic(0, TOPIC, &[&[0, 1], &[1, 0]]).await?;
    cluster.init().await?;
    cluster.check_refusal("migrate --yes", "RELEASE_UNFIT").await?;
    let [jar, disguise] =
        ["4.2.0", "4.2.1"].map(|version| cluster.release_folder().join(format!("libs/kafka-clients-{version}.jar")));
    fs::rename(&jar, disguise).map_err(Failure::unwritten(&jar))?;
    Ok(cluster)
}

/// Each broker coordinates one of the two ids.
async fn start_payments(cluster: &TestCluster<'_>) -> Result<RunningApplication, Failure> {
    RunningApplication::start_python(cluster, "transact", &[TOPIC, "a", "b"]).await
}

fn names_the_hang(output: &CommandOutput) -> bool {
    let hang = format!("TRANSACTION_HANGS:{TOPIC}");
    output.was_refused_with(&hang) && output.suggests(&format!("--accept {hang}"))
}

async fn check_roll_stops(cluster: &TestCluster<'_>) -> Result<(), Failure> {
    let run = cluster.run;
    let migrate = cluster.attempt("migrate --yes").await?;
    run.check("`migrate` stops, and names the topic", names_the_hang(&migrate), &migrate);
    for words in ["status", "migrate --yes", "migrate --yes --until takeover"] {
        let output = cluster.attempt(words).await?;
        run.check(&format!("`{words}` does so too"), names_the_hang(&output), &output);
    }
    let permit = cluster.ask_for_permit(1).await?;
    let is_refused = permit.was_refused_with(format_args!("TRANSACTION_HANGS:{TOPIC}"));
    run.check("the controllers permit no other restart", is_refused, &permit);
    let starts = cluster.broker_starts();
    run.check("only the first broker was restarted", starts.iter().sum::<usize>() == 1, format_args!("{starts:?}"));
    Ok(())
}

pub(super) async fn run_with_refused_markers(run: &ScenarioRun) -> Result<(), Failure> {
    let cluster = start_towards_4_2_0(run).await?;
    let payments = start_payments(&cluster).await?;
    // If a coordinator moves just after it has written its markers, that producer is stuck with no transaction open in
    // any partition. The verdict can't see that, so a second program makes sure that one hangs.
    let others = RunningApplication::start_python(&cluster, "transact", &[TOPIC, "c", "d"]).await?;
    others.wait_for_more("committed", 4).await?;
    payments.wait_for_more("committed", 4).await?;
    check_roll_stops(&cluster).await?;
    cluster.roll_back().await?;
    for id in ["a", "b"] {
        let commits = payments.wait_for_more(&format!("committed {id}"), 2).await;
        run.check(
            &format!("after the rollback that it advises, {id} commits again"),
            commits.is_ok(),
            format_args!("{commits:?}"),
        );
    }
    Ok(())
}

/// What a probe of our own would add: it would have met the fault before the first application does.
pub(super) async fn run_with_late_transaction(run: &ScenarioRun) -> Result<(), Failure> {
    let cluster = start_towards_4_2_0(run).await?;
    let payments = start_payments(&cluster).await?;
    payments.wait_for_more("committed", 4).await?;
    cluster.client.write(0, TOPIC, 0, 1).await?;
    drop(payments);
    let migrate = cluster.require("migrate --yes --brokers 0 --json").await?;
    run.check("without a transaction there is nothing to see", migrate.list_idle_topics() == [TOPIC], &migrate);

    run.step("the nightly job begins");
    let _payments = start_payments(&cluster).await?;
    let is_named =
        holds_within(STEP_MAX, async || cluster.attempt("status").await.is_ok_and(|output| names_the_hang(&output)))
            .await;
    run.check("`status` names its topic", is_named, cluster.attempt("status").await?);
    Ok(())
}

pub(super) async fn run_with_unannounced_partitions(run: &ScenarioRun) -> Result<(), Failure> {
    let folder = run.lab.create_folder("franz-go")?;
    let source = folder.join("main.go");
    fs::write(&source, include_str!("../../../go/transactions/main.go")).map_err(Failure::unwritten(&source))?;
    for arguments in [&["mod", "init", "payments"][..], &["get", FRANZ_GO], &["build", "-mod=mod"]] {
        run_go(&folder, arguments).await?;
    }
    let cluster = TestCluster::start(run, with_coordinators(2).release(TestedRelease::V2_8)).await?;
    cluster.client.create_topic(0, TOPIC, &[&[0, 1], &[1, 0]]).await?;
    let payments = RunningApplication::start(
        run,
        "payments",
        Command::new(folder.join("payments")).args([&cluster.bootstrap(), TOPIC]),
    )?;
    payments.wait_for_more("committed", 8).await?;
    cluster.init().await?;
    check_roll_stops(&cluster).await
}
