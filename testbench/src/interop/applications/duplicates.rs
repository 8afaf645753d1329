//! An idempotent producer of librdkafka while two of three brokers are away: under Kafka's own controller, and under ours.

use std::collections::BTreeSet;
use std::fs;
use std::time::Duration;

use cluster::{ClusterFixture as _, ClusterSetup, ScenarioRun, TestCluster};
use diagnostics::Failure;
use tokio::time::{Instant, sleep};

use super::programs::{RunningApplication, read_committed};

/// Longer than the producer keeps a message.
const AWAY_FOR: Duration = Duration::from_secs(20);
const ROUNDS: usize = 3;

async fn count_duplicates(cluster: &mut TestCluster<'_>, topic: &str) -> Result<(), Failure> {
    let run = cluster.run;
    let stop = cluster.run.folder.join("stop");
    cluster.client.create_topic(0, topic, &[&[0, 1, 2], &[1, 2, 0], &[2, 0, 1]]).await?;
    let producer = RunningApplication::start_python(cluster, "produce", &[topic]).await?;
    for round in 0..ROUNDS {
        producer.wait_for_more("acknowledged", 100).await?;
        let away = [round % 3, (round + 1) % 3];
        run.step(format_args!("brokers {away:?} hang, and then die"));
        for id in away.iter() {
            cluster.brokers[*id].signal("STOP")?;
        }
        let stopped = Instant::now();
        sleep(AWAY_FOR).await;
        cluster.kill_together(&away).await?;
        cluster.start_together(&away).await?;
        producer.wait_for_more("acknowledged", 1).await?;
        run.step(format_args!("writes are acknowledged again after {} s", stopped.elapsed().as_secs()));
    }
    producer.wait_for_more("acknowledged", 100).await?;
    fs::write(&stop, "").map_err(Failure::unwritten(&stop))?;
    let output = producer.finish().await?;
    let stored = read_committed(cluster, topic).await?;
    fs::remove_file(&stop).map_err(Failure::unwritten(&stop))?;
    let acknowledged = Vec::from_iter(output.lines().filter_map(|line| line.strip_prefix("acknowledged ")));
    let lost = acknowledged
        .iter()
        .filter(|message| stored.binary_search_by(|other| other.as_str().cmp(message)).is_err())
        .count();
    let seen = format!("{} acknowledged, {lost} lost", acknowledged.len());
    run.check(&format!("{topic}: no acknowledged message is lost"), lost == 0, seen);
    check_copies(cluster, topic).await
}

/// A broker recognizes a repeated message only within one epoch of its producer. This producer begins a new epoch whenever it gives up on a
/// message, and then sends again all that it has queued.
async fn check_copies(cluster: &TestCluster<'_>, topic: &str) -> Result<(), Failure> {
    for partition in 0..3 {
        let records = cluster.client.read_records(0, topic, partition).await?;
        let messages = BTreeSet::from_iter(records.iter().map(|record| &record.value)).len();
        let epochs =
            BTreeSet::from_iter(records.iter().map(|record| (record.producer_id, record.producer_epoch))).len();
        let sendings = BTreeSet::from_iter(
            records.iter().map(|record| (&record.value, record.producer_id, record.producer_epoch)),
        );
        cluster.run.check(
            &format!("{topic}-{partition}: no message is there twice from one epoch of the producer"),
            sendings.len() == records.len() && messages > 0,
            format_args!("{} copies of {messages} messages, from {epochs} epochs", records.len()),
        );
    }
    Ok(())
}

pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    let mut cluster = TestCluster::start(run, ClusterSetup::brokers(3).setting("min.insync.replicas", "2")).await?;
    count_duplicates(&mut cluster, "kafka-alone").await?;
    cluster.take_over().await?;
    count_duplicates(&mut cluster, "taken-over").await
}
