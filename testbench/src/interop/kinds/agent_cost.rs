//! Measures the brokers' throughput with the forwarding agent and without it. The brokers, the controller and the producer
//! are the same warm processes throughout, and only the agent is switched on and off.

use std::process::Stdio;
use std::time::{Duration, Instant};

use cluster::{
    AgentOrder, ClusterFixture as _, ClusterSetup, FIRST_CONTROLLER, ScenarioRun, TestCluster, failed, wait_until,
};
use diagnostics::Failure;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::{BrokerId, ListOffsetsRequest};
use local_process::ChildProcess;
use testbed::kafka::{KafkaProgram, TestedRelease, check_code, topic_name};
use tokio::time::sleep;

const TOPIC: &str = "load";
const PAIRS: usize = 10;
/// The quantile of Student's t for an interval of 95% around the mean of [`PAIRS`] values.
const STUDENTS_T: f64 = 2.262;

const ROUND: Duration = Duration::from_secs(3);
/// Java compiles the code of the brokers and of the producer meanwhile.
const WARM_UP: Duration = Duration::from_secs(10);
/// It compiles the replaced classes again after each switch.
const WARM_UP_AFTER_SWITCH: Duration = Duration::from_millis(1500);

pub(super) async fn run(run: &ScenarioRun) -> Result<(), Failure> {
    let cluster = TestCluster::start(run, ClusterSetup::brokers(2)).await?;
    cluster.client.create_topic(0, TOPIC, &[&[0, 1]]).await?;
    cluster.take_over().await?;
    let _producer = start_producer(&cluster).await?;
    wait_until("the producer writes", async || read_end_offset(&cluster).await.is_ok_and(|end| end > 0)).await?;
    sleep(WARM_UP).await;

    // Each pair begins as the last one has ended, so a drift of the machine's speed favours neither side.
    let mut has_agent = true;
    let mut ratios = Vec::new();
    for _ in 0..PAIRS {
        let before = measure_round(&cluster, has_agent).await?;
        has_agent = !has_agent;
        switch_agents(&cluster, has_agent).await?;
        let after = measure_round(&cluster, has_agent).await?;
        let [with, without] = if has_agent { [after, before] } else { [before, after] };
        run.step(format_args!("{with:.0} messages a second with the agent, {without:.0} without"));
        ratios.push(with / without);
    }

    ratios.sort_by(f64::total_cmp);
    let [low, mean, high] = estimate_ratio(&ratios);
    let seen = format!(
        "with the agent it is {mean:.3} times that without, and between {low:.3} and {high:.3} with 95% confidence; \
         the pairs: {ratios:.2?}"
    );
    let is_measured = ratios.iter().all(|ratio| ratio.is_normal());
    run.check("the throughput was measured in every round", is_measured, seen);
    Ok(())
}

/// The geometric mean, between the ends of its confidence interval.
fn estimate_ratio(ratios: &[f64]) -> [f64; 3] {
    let count = ratios.len() as f64;
    let mean = ratios.iter().map(|ratio| ratio.ln()).sum::<f64>() / count;
    let variance = ratios.iter().map(|ratio| (ratio.ln() - mean).powi(2)).sum::<f64>() / (count - 1.0);
    let margin = STUDENTS_T * (variance / count).sqrt();
    [mean - margin, mean, mean + margin].map(f64::exp)
}

/// Each message has a Produce of its own and is fetched by a follower, so any cost for each request would show.
async fn start_producer(cluster: &TestCluster<'_>) -> Result<ChildProcess, Failure> {
    let tools = cluster.run.lab.install_kafka(TestedRelease::V3_9).await?;
    let words = format!(
        "--topic {TOPIC} --num-records 20000000 --record-size 100 --throughput -1 --producer-props bootstrap.servers={} \
         acks=all batch.size=0 buffer.memory=262144 enable.idempotence=false",
        cluster.bootstrap()
    );
    let mut arguments = tools.arguments(KafkaProgram::ProducerPerformance, &["-Xmx256m"])?;
    arguments.extend(words.split(' ').map(str::to_owned));
    let log = cluster.run.folder.join("producer.log");
    let errors = std::fs::File::create(&log).map_err(Failure::unwritten(&log))?;
    let process = ChildProcess::spawn(tools.java(), &arguments, |command| {
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(errors);
    });
    process.map_err(failed("the producer does not start"))
}

async fn switch_agents(cluster: &TestCluster<'_>, is_on: bool) -> Result<(), Failure> {
    let order = if is_on { AgentOrder::Forward(cluster.controllers.ids().collect()) } else { AgentOrder::Stop };
    drop(cluster.start_watchers(&order).await?);
    sleep(WARM_UP_AFTER_SWITCH).await;
    Ok(())
}

/// Returns the messages a second, after the brokers have shown that the agent is as the round needs it.
async fn measure_round(cluster: &TestCluster<'_>, has_agent: bool) -> Result<f64, Failure> {
    for id in cluster.broker_ids() {
        let named = cluster.client.read_metadata(id).await?.controller;
        let expected = if has_agent { id } else { FIRST_CONTROLLER };
        if named != Some(expected) {
            return Err(Failure::failed(format!("broker {id} names {named:?} as the controller, and not {expected}")));
        }
    }
    let first = read_end_offset(cluster).await?;
    let start = Instant::now();
    sleep(ROUND).await;
    let last = read_end_offset(cluster).await?;
    Ok((last - first) as f64 / start.elapsed().as_secs_f64())
}

/// The number of messages that both brokers have.
async fn read_end_offset(cluster: &TestCluster<'_>) -> Result<i64, Failure> {
    const LATEST: i64 = -1;
    const CONSUMER: BrokerId = BrokerId(-1);
    let leader = cluster.client.read_partition(0, TOPIC, 0).await?.leader;
    let leader = leader.ok_or_else(|| Failure::failed("the partition has no leader"))?;
    let partition = ListOffsetsPartition::default().with_timestamp(LATEST);
    let topic = ListOffsetsTopic::default().with_name(topic_name(TOPIC)).with_partitions(vec![partition]);
    let request = ListOffsetsRequest::default().with_replica_id(CONSUMER).with_topics(vec![topic]);
    let response = cluster.client.ask(leader, &request, 2).await?;
    let answer = response.topics.first().and_then(|topic| topic.partitions.first());
    let answer = answer.ok_or_else(|| Failure::failed("the response has no partition"))?;
    check_code(answer.error_code)?;
    Ok(answer.offset)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn opposite_ratios_cancel_each_other_and_widen_the_interval() {
        assert_eq!(format!("{:.2?}", estimate_ratio(&[0.9; PAIRS])), "[0.90, 0.90, 0.90]");
        assert_eq!(format!("{:.2?}", estimate_ratio(&[0.5, 2.0].repeat(PAIRS / 2))), "[0.59, 1.00, 1.69]");
    }
}
