//! Builds ready-to-run commands of Kafka's tools for the remedies of findings, and the files that those commands read.

use std::collections::{BTreeMap, BTreeSet};

use metadata_core::foreign_text::ShellCommand;
use metadata_core::id::{NodeId, PartitionId};
use metadata_core::image::{MetadataImage, PartitionRegistration};
use metadata_core::shell_command;

use crate::{ClusterFacts, RemedyFile};

/// The folder for the files, beside `zk2kraft.toml`.
const FOLDER: &str = "remedies";

/// How Kafka's tools reach a cluster.
pub(crate) struct KafkaTools {
    bootstrap: String,
    needs_login: bool,
}

impl KafkaTools {
    /// Chooses a bootstrap address among the brokers' listeners, preferring one with PLAINTEXT, which needs no client
    /// settings.
    pub(crate) fn of(facts: &ClusterFacts) -> Self {
        let listeners = facts.zookeeper.registrations.values().flat_map(|broker| broker.endpoints.values());
        let chosen = listeners
            .map(|listener| (listener.security_protocol != "PLAINTEXT", listener))
            .min_by_key(|(is_secured, _)| *is_secured);
        match chosen {
            Some((is_secured, listener)) => Self { bootstrap: listener.to_string(), needs_login: is_secured },
            None => Self { bootstrap: "HOST:PORT".to_owned(), needs_login: false },
        }
    }

    fn begin(&self, tool: &str, login_flag: &str) -> ShellCommand {
        let mut command = shell_command!("{} --bootstrap-server {}", tool, self.bootstrap);
        if self.needs_login {
            command += shell_command!(" {} admin.properties", login_flag);
        }
        command
    }

    /// The command that executes the reassignment in `file`. With `--additional` it replaces a reassignment that is
    /// stuck, and is not refused while others are running.
    pub(crate) fn reassign(&self, file: &RemedyFile) -> ShellCommand {
        let tool = self.begin("kafka-reassign-partitions.sh", "--command-config");
        shell_command!("{} --execute --additional --reassignment-json-file {}", tool, file.path)
    }

    pub(crate) fn elect_out_of_sync(&self, file: &RemedyFile) -> ShellCommand {
        let tool = self.begin("kafka-leader-election.sh", "--admin.config");
        shell_command!("{} --election-type unclean --path-to-json-file {}", tool, file.path)
    }

    pub(crate) fn abort_transaction(&self, topic: &str, partition: PartitionId, start_offset: i64) -> ShellCommand {
        let tool = self.begin("kafka-transactions.sh", "--command-config");
        shell_command!(
            "{} abort --topic {} --partition {} --start-offset {}",
            tool,
            topic,
            partition.0,
            start_offset.to_string()
        )
    }

    /// A `kafka-configs.sh --alter` command. For example, `entity` is `--entity-type topics --entity-name orders`, and
    /// `change` is `--delete-config retention.ms`.
    pub(crate) fn alter_configs(&self, entity: &ShellCommand, change: &ShellCommand) -> ShellCommand {
        shell_command!("{} --alter {} {}", self.begin("kafka-configs.sh", "--command-config"), entity, change)
    }
}

fn build_file(name: &str, text: String) -> RemedyFile {
    RemedyFile { path: format!("{FOLDER}/{name}"), text: text.into() }
}

/// A script that stops at the first of these commands that fails.
pub(crate) fn write_script(name: &str, commands: impl IntoIterator<Item = ShellCommand>) -> RemedyFile {
    let mut text = "set -e\n".to_owned();
    for command in commands {
        text += &format!("{command}\n");
    }
    build_file(name, text)
}

/// A partition, and the replicas that it is to have.
pub(crate) type PlannedPartition<'a> = (&'a str, PartitionId, Vec<NodeId>);

/// The file for a reassignment. The tool for elections reads it too.
pub(crate) fn write_partitions(name: &str, partitions: &[PlannedPartition<'_>]) -> RemedyFile {
    let row = |(topic, partition, replicas): &PlannedPartition<'_>| {
        let replicas = Vec::from_iter(replicas.iter().map(|id| id.0));
        serde_json::json!({"topic": topic, "partition": partition.0, "replicas": replicas}).to_string()
    };
    let rows = Vec::from_iter(partitions.iter().map(row)).join(",\n  ");
    build_file(name, format!("{{\"version\": 1, \"partitions\": [\n  {rows}\n]}}\n"))
}

/// Chooses running brokers for new replicas. It prefers a rack that the partition does not use yet, then a broker that
/// is already in the ISR, and then the broker with the fewest replicas.
pub(crate) struct ReplicaPlanner<'a> {
    brokers: BTreeMap<NodeId, CandidateBroker<'a>>,
}

/// A running broker, which can take new replicas.
struct CandidateBroker<'a> {
    rack: Option<&'a str>,
    /// Its number of replicas, including the planned ones.
    replica_count: usize,
}

impl<'a> ReplicaPlanner<'a> {
    pub(crate) fn of(facts: &'a ClusterFacts, image: &MetadataImage) -> Self {
        let rack = |id| facts.zookeeper.registrations.get(id).and_then(|broker| broker.rack.as_deref());
        let mut brokers = BTreeMap::new();
        for id in &facts.brokers.running {
            brokers.insert(*id, CandidateBroker { rack: rack(id), replica_count: 0 });
        }
        for id in image.topics().all_partitions().flat_map(|(_, partition)| &partition.replicas) {
            brokers.entry(*id).and_modify(|broker| broker.replica_count += 1);
        }
        Self { brokers }
    }

    /// Plans a partition's replicas. It keeps those on running brokers, unless they are being removed. Then it adds new
    /// ones up to the partition's replication factor, or up to `at_least` if that is more. The result is shorter if
    /// there are too few brokers.
    pub(crate) fn plan(&mut self, partition: &PartitionRegistration, at_least: usize) -> Vec<NodeId> {
        let mut replicas =
            Vec::from_iter(partition.replicas.iter().copied().filter(|id| !partition.removing_replicas.contains(id)));
        let wanted = replicas.len().max(at_least);
        replicas.retain(|id| self.brokers.contains_key(id));

        while replicas.len() < wanted {
            let racks: BTreeSet<_> = replicas.iter().filter_map(|id| self.brokers.get(id)?.rack).collect();
            // The lowest weight wins. A broker in the ISR is preferred although a reassignment is removing it, because
            // it already has the messages.
            let weigh = |id: &NodeId, broker: &CandidateBroker<'_>| {
                let is_rack_used = broker.rack.is_some_and(|rack| racks.contains(rack));
                let lacks_messages = !partition.isr.contains(id);
                (is_rack_used, lacks_messages, broker.replica_count)
            };
            let others = self.brokers.iter_mut().filter(|(id, _)| !replicas.contains(id));
            let Some((id, chosen)) = others.min_by_key(|(id, broker)| weigh(id, broker)) else { break };
            chosen.replica_count += 1;
            replicas.push(*id);
        }
        replicas
    }
}
