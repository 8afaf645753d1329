//! The whole migration as a demonstration: a small real cluster with messages goes from ZooKeeper to Apache Kafka 4
//! while clients produce and consume, and everything is still there afterwards.

use std::collections::BTreeMap;

use cluster::{ClusterFixture as _, SASL_LISTENER, ScenarioRun, TestCluster, read_metadata_version};
use diagnostics::Failure;
use serde::Serialize;
use terminal::{Shell, columns};
use testbed::kafka::TestedRelease;

use super::workload::{ClientWorkload, WorkloadOutcome, WorkloadPlan, two_brokers_for_clients};
use super::{PASSWORD, USER};
use crate::interop::boot::{first_user, owners};
use crate::interop::view::{ClusterAddress, ClusterListing, write_login};
use crate::interop::{PopulateOptions, populate};

/// Number of partitions of the largest topic.
const PARTITIONS: i32 = 6;

/// Configs that Kafka 4 changes itself. It sets the first when it begins to keep eligible leader replicas (KIP-966),
/// and omits the second because there is only one message format left.
const KAFKAS_OWN: [&str; 2] = [" min.insync.replicas=", " message.format.version="];

/// What the clients observed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct MessageCounts {
    /// Number of messages that all in-sync replicas acknowledged.
    pub acknowledged: u64,
    /// Number of these messages that exist at the end.
    pub there: u64,
    /// Number of committed transactions.
    pub transactions: u64,
    /// The longest time in which a partition got no acknowledged message, in milliseconds.
    pub longest_pause_ms: u64,
}

/// The results of the demonstration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct TourReport {
    /// Number of items that Kafka's tools showed before and after the migration, by kind.
    pub shown: BTreeMap<&'static str, [usize; 2]>,
    /// The differences between the two. There should be none.
    pub differences: Vec<String>,
    /// What the clients observed.
    pub messages: MessageCounts,
    /// Guarantees to the clients that were broken. There should be none.
    pub broken: Vec<String>,
    /// The final metadata.version.
    pub metadata_version: String,
}

impl TourReport {
    /// Whether nothing was lost.
    pub fn holds(&self) -> bool {
        self.differences.is_empty() && self.broken.is_empty()
    }

    /// The table at the end.
    pub fn lines(&self) -> Vec<String> {
        let MessageCounts { acknowledged, there, .. } = self.messages;
        let row = |what: &str, before: String, after: String| [what.to_owned(), before, after];
        let mut rows = vec![row("", "ZooKeeper, Kafka 3.9".into(), format!("Kafka {}", TestedRelease::V4))];
        rows.extend(self.shown.iter().map(|(kind, [before, after])| row(kind, before.to_string(), after.to_string())));
        rows.push(row("messages sent meanwhile", acknowledged.to_string(), there.to_string()));
        columns(&rows, 1)
    }
}

/// Migrates a cluster completely with the commands of README, and shows each with its output.
///
/// # Errors
/// A server or a tool fails.
pub async fn run_tour(shell: &Shell) -> Result<TourReport, Failure> {
    let run = ScenarioRun::of_own_program(shell, "tour")?.quiet();
    let lab = &run.lab;
    let (old, new) = (lab.install_kafka(TestedRelease::V3_9).await?, lab.install_kafka(TestedRelease::V4).await?);

    shell.print_line("A cluster of Kafka 3.9 on ZooKeeper: two brokers, every kind of metadata, messages");
    let mut cluster = TestCluster::start(&run, two_brokers_for_clients(TestedRelease::V3_9)).await?;
    let content = PopulateOptions { partitions: PARTITIONS, absent_broker: false, single_brokers: false };
    let made = populate(&cluster, &content).await?;
    let plan = WorkloadPlan::light(&cluster, old.clone(), USER, PASSWORD)?;
    plan.prepare(4, 2).await?;
    let workload = ClientWorkload::start(plan).await?;
    workload.begin_phase("all the way");
    let (user, password) = first_user(&made)?;
    let asked = ClusterAddress {
        kafka: &old,
        bootstrap: cluster.bootstrap(),
        sasl_bootstrap: cluster.bootstrap_at(SASL_LISTENER),
        login: write_login(&cluster.run.folder, "tour", &user, &password, false)?,
        owners: owners(&made),
        is_old: false,
    };
    let mut before = ClusterListing::capture(&asked).await?;
    shell.print_line("From now on, clients produce, consume and use transactions, until the end");

    cluster.is_shown = true;
    cluster.init().await?;
    shell.print_line(
        "(All servers share this machine, so the demo now puts its own paths and commands into zk2kraft.toml.)",
    );
    // One topic needs both of its replicas, so it pauses during a restart.
    let migrate = "migrate --yes";
    for words in ["check", &format!("{migrate} --brokers 0"), "status", migrate] {
        cluster.require(words).await?;
    }
    shell.print_line("");
    shell.print_line("ZooKeeper is switched off");
    cluster.zookeeper.server.kill();
    let metadata_version = read_metadata_version(&new, &cluster.bootstrap()).await?;
    cluster.wait_until_in_sync().await?;

    let mut after = ClusterListing::capture(&asked).await?;
    for view in [&mut before, &mut after] {
        view.forget(|_, line| KAFKAS_OWN.iter().any(|config| line.contains(config)));
    }
    shell.print_line("The clients stop, and every message is checked");
    let clients = workload.stop().await?;
    let (before_counts, after_counts) = (before.counts(), after.counts());
    let count = |counts: &BTreeMap<&'static str, usize>, kind| counts.get(kind).copied().unwrap_or_default();
    let shown = before_counts.keys().map(|kind| (*kind, [count(&before_counts, kind), count(&after_counts, kind)]));
    Ok(TourReport {
        shown: shown.collect(),
        differences: before.differences(&after),
        messages: seen(&clients),
        broken: clients.broken,
        metadata_version,
    })
}

fn seen(clients: &WorkloadOutcome) -> MessageCounts {
    let pauses = clients.pauses.acknowledgements.iter().map(|pause| pause.longest_of_a_partition_ms);
    MessageCounts {
        acknowledged: clients.judgement.plain.acknowledged,
        there: clients.judgement.plain.stored,
        transactions: clients.counts.transactions,
        longest_pause_ms: pauses.max().unwrap_or_default(),
    }
}
