//! Measures the brokers' throughput with the forwarding agent and without it, in turns on the same processes.

use std::time::Instant;

use cluster::{ClusterFixture as _, ClusterSetup, ScenarioRun, TestCluster};
use diagnostics::Failure;
use testbed::kafka::KafkaProgram;

const TURNS: usize = 3;
const MESSAGES: u32 = 30_000;

pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    let cluster = TestCluster::start(run, ClusterSetup::brokers(2)).await?;
    cluster.fill_topic("orders", &[&[0, 1], &[1, 0]], 10).await?;
    cluster.client.create_topic(0, "load", &[&[0, 1], &[1, 0]]).await?;
    // Java compiles the brokers' code during this one.
    measure_seconds(&cluster).await?;

    let mut without = vec![measure_seconds(&cluster).await?];
    let mut with = Vec::new();
    for _ in 0..TURNS {
        cluster.take_over().await?;
        with.push(measure_seconds(&cluster).await?);
        cluster.roll_back().await?;
        without.push(measure_seconds(&cluster).await?);
    }
    let mean = |seconds: &[f64]| seconds.iter().sum::<f64>() / seconds.len() as f64;
    let ratio = mean(&without) / mean(&with);
    run.step(format_args!(
        "throughput with the agent: {ratio:.2} times that without; {with:.1?} s and {without:.1?} s"
    ));
    cluster.check_works().await
}

/// Each message has a Produce of its own and is fetched by a follower, so any cost for each request would show.
async fn measure_seconds(cluster: &TestCluster<'_>) -> Result<f64, Failure> {
    let arguments = format!(
        "--topic load --num-records {MESSAGES} --record-size 100 --throughput -1 --producer-props bootstrap.servers={} \
         acks=all batch.size=0",
        cluster.bootstrap()
    );
    let start = Instant::now();
    cluster.old_kafka.run(KafkaProgram::ProducerPerformance, &Vec::from_iter(arguments.split(' ')), "").await?;
    Ok(start.elapsed().as_secs_f64())
}
