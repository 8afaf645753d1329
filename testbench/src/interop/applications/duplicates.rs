//! An idempotent producer of librdkafka while two of three brokers are away: under Kafka's own controller, and under ours.

use std::fs;
use std::time::Duration;

use cluster::{ClusterFixture as _, ClusterSetup, ScenarioRun, TestCluster};
use controller::failure::Failure;
use tokio::time::sleep;

use super::programs::{RunningApplication, read_committed};

/// Longer than the producer keeps a message.
const AWAY_FOR: Duration = Duration::from_secs(20);
const ROUNDS: usize = 3;

async fn count_duplicates(cluster: &mut TestCluster<'_>, topic: &str) -> Result<(), Failure> {
    let (run, stop) = (cluster.run, cluster.run.folder.join("stop"));
    cluster.client.create_topic(0, topic, &[&[0, 1, 2], &[1, 2, 0], &[2, 0, 1]]).await?;
    let producer = RunningApplication::start_python(cluster, "produce", &[topic]).await?;
    for round in 0..ROUNDS {
        producer.wait_for_more("acknowledged", 100).await?;
        let away = [round % 3, (round + 1) % 3];
        run.step(format_args!("brokers {away:?} hang, and then die"));
        away.iter().try_for_each(|id| cluster.brokers[*id].signal("STOP"))?;
        sleep(AWAY_FOR).await;
        cluster.kill_together(&away).await?;
        cluster.start_together(&away).await?;
    }
    producer.wait_for_more("acknowledged", 100).await?;
    fs::write(&stop, "").map_err(Failure::unwritten(&stop))?;
    let (output, stored) = (producer.finish().await?, read_committed(cluster, topic).await?);
    fs::remove_file(&stop).map_err(Failure::unwritten(&stop))?;
    let acknowledged = Vec::from_iter(output.lines().filter_map(|line| line.strip_prefix("acknowledged ")));
    let lost =
        acknowledged.iter().filter(|it| stored.binary_search_by(|other| other.as_str().cmp(it)).is_err()).count();
    let twice = stored.windows(2).filter(|it| it[0] == it[1]).count();
    let seen = format!("{} acknowledged, {lost} lost, {twice} there twice", acknowledged.len());
    run.check(&format!("{topic}: no acknowledged message is lost"), lost == 0, seen);
    Ok(())
}

/// Duplicates are counted and not judged, because the producer begins a new epoch when it gives up on a message.
pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    let mut cluster = TestCluster::start(run, ClusterSetup::brokers(3).setting("min.insync.replicas", "2")).await?;
    count_duplicates(&mut cluster, "kafka-alone").await?;
    cluster.take_over().await?;
    count_duplicates(&mut cluster, "taken-over").await
}
