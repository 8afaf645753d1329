//! Checks of the brokers, with Kafka's own tools and its protocol.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use cluster::{TestCluster, failed};
use diagnostics::Failure;
use parking_lot::{Mutex, MutexGuard};
use testbed::kafka::{KafkaInstallation, KafkaProgram, PartitionMetadata, read_partitions};
use tokio::time::{Instant, sleep};
use workload::populate::consume;

/// How long it may take until all partitions are online, with all replicas in sync.
const ONLINE_WITHIN: Duration = Duration::from_secs(90);
const PAUSE: Duration = Duration::from_millis(200);

/// The state of the partitions, as the brokers report it.
#[derive(Debug, Default, PartialEq)]
pub(super) struct PartitionHealth {
    pub(super) partitions: usize,
    pub(super) with_leader: usize,
    /// Partitions without a leader, or under-replicated ones.
    pub(super) without_leader: Vec<String>,
}

impl PartitionHealth {
    /// The state according to one broker. A replica on `without` need not be in sync, and must not be the leader.
    fn of(partitions: &[PartitionMetadata], without: Option<i32>) -> Self {
        let is_there = |id: &i32| Some(*id) != without;
        let there = |ids: &[i32]| ids.iter().filter(|id| is_there(id)).count();
        let is_online = |partition: &&PartitionMetadata| {
            partition.leader.as_ref().is_some_and(is_there) && there(&partition.isr) == there(&partition.replicas)
        };
        let left: Vec<_> =
            partitions.iter().filter(|partition| !is_online(partition)).map(PartitionMetadata::to_string).collect();
        Self { partitions: partitions.len(), with_leader: partitions.len() - left.len(), without_leader: left }
    }
}

/// Kafka's tools, with the addresses of a cluster.
pub(super) struct KafkaTools {
    kafka: KafkaInstallation,
    bootstrap: String,
    /// Number of messages sent, by topic.
    sent: Mutex<BTreeMap<String, usize>>,
}

impl KafkaTools {
    pub(super) fn new(cluster: &TestCluster<'_>, kafka: &KafkaInstallation) -> Self {
        Self { kafka: kafka.clone(), bootstrap: cluster.bootstrap(), sent: Mutex::default() }
    }

    fn sent(&self) -> MutexGuard<'_, BTreeMap<String, usize>> {
        self.sent.lock()
    }

    /// Runs a tool against the cluster, and returns its output.
    pub(super) async fn run_tool(
        &self,
        program: KafkaProgram,
        arguments: &[&str],
        input: &str,
    ) -> Result<String, Failure> {
        let all: Vec<&str> = ["--bootstrap-server", &self.bootstrap].iter().chain(arguments).copied().collect();
        self.kafka.run(program, &all, input).await
    }

    /// Waits until every partition is online, or the time is over, and returns the last state.
    pub(super) async fn wait_until_online(&self) -> Result<PartitionHealth, Failure> {
        self.wait_until_online_except(None).await
    }

    /// The same while one broker is down.
    pub(super) async fn wait_until_online_without(&self, id: i32) -> Result<PartitionHealth, Failure> {
        self.wait_until_online_except(Some(id)).await
    }

    async fn wait_until_online_except(&self, without: Option<i32>) -> Result<PartitionHealth, Failure> {
        let deadline = Instant::now() + ONLINE_WITHIN;
        loop {
            let known = self.read_partitions(without).await;
            let over = Instant::now() > deadline;
            match known {
                Ok(online) if over || (online.partitions > 0 && online.without_leader.is_empty()) => return Ok(online),
                Err(reason) if over => return Err(failed("no broker reports the leaders")(reason)),
                Ok(_) | Err(_) => {}
            }
            sleep(PAUSE).await;
        }
    }

    /// The state according to the brokers that answer. If they differ, the worst one counts, because clients may use
    /// that broker.
    async fn read_partitions(&self, without: Option<i32>) -> Result<PartitionHealth, Failure> {
        let asking = self.bootstrap.split(',').map(read_partitions);
        let mut known = Vec::new();
        let mut reason = Failure::failed("there is no broker");
        for answer in futures::future::join_all(asking).await {
            match answer {
                Ok(partitions) => known.push(PartitionHealth::of(&partitions, without)),
                Err(why) => reason = why,
            }
        }
        let least = |online: &PartitionHealth| (online.without_leader.len(), Reverse(online.partitions));
        known.into_iter().max_by_key(least).ok_or(reason)
    }

    /// Sends messages, with acknowledgements from all in-sync replicas.
    pub(super) async fn produce(&self, topic: &str, values: &[&str]) -> Result<(), Failure> {
        let lines: String = values.iter().map(|value| format!("{value}\n")).collect();
        let arguments = ["--topic", topic, "--request-required-acks", "-1"];
        let sent = self.run_tool(KafkaProgram::ConsoleProducer, &arguments, &lines).await;
        sent.map_err(failed("can't produce a message"))?;
        *self.sent().entry(topic.to_owned()).or_default() += values.len();
        Ok(())
    }

    /// Sends a message with this mark, and consumes it.
    pub(super) async fn check_round_trip(&self, topic: &str, mark: &str) -> Result<(), Failure> {
        let value = format!("{topic} {mark}");
        let group = value.replace(' ', "-");
        // The topic also has earlier messages; a new group gets all of them.
        self.produce(topic, &[&value]).await?;
        let count = self.sent().get(topic).copied().unwrap_or_default();
        let found = consume(&self.kafka, &self.bootstrap, topic, &group, count).await?;
        if found.contains(&value) {
            return Ok(());
        }
        Err(Failure::failed(format!("of {count} messages none is {value:?}")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partitions_without_a_leader_or_out_of_sync_are_told() {
        let partition = |partition, leader, isr: &[i32]| PartitionMetadata {
            topic: "a".to_owned(),
            partition,
            leader,
            replicas: vec![1, 2],
            isr: isr.to_vec(),
        };
        let all = [partition(0, Some(1), &[2, 1]), partition(1, None, &[]), partition(2, Some(1), &[1])];
        let online = PartitionHealth::of(&all, None);
        assert_eq!((online.partitions, online.with_leader), (3, 1));
        let left =
            ["a-1: led by no broker, replicas [1, 2], in sync []", "a-2: led by 1, replicas [1, 2], in sync [1]"];
        assert_eq!(online.without_leader, left);
        assert_eq!(PartitionHealth::of(&all, Some(2)).with_leader, 2, "what is on broker 2 is not missed");
        assert_eq!(PartitionHealth::of(&all, Some(1)).with_leader, 0, "it leads, and must not");
    }
}
