//! The whole migration as a demonstration: a small real cluster with messages goes from ZooKeeper to Apache Kafka 4
//! while clients produce and consume, and everything is still there afterwards.

use std::collections::BTreeMap;

use cluster::{ClusterFixture as _, SASL_LISTENER, ScenarioRun, TestCluster, read_metadata_version};
use diagnostics::Failure;
use serde::Serialize;
use terminal::{Shell, columns};
use testbed::kafka::TestedRelease;
use workload::clients::{ClientWorkload, WorkloadOutcome, WorkloadPlan, brokers_for_clients};
use workload::populate::{PopulateOptions, first_user, owners, populate};
use workload::view::{ClusterAddress, ClusterListing, write_login};

/// The clients' login. It protects nothing.
const USER: &str = "worker";
const PASSWORD: &str = "workers-secret";

/// Number of partitions of the largest topic.
const PARTITIONS: i32 = 6;

/// Configs that Kafka 4 changes itself. It sets the first when it begins to keep eligible leader replicas (KIP-966),
/// and omits the second because there is only one message format left.
const KAFKAS_OWN: [&str; 2] = [" min.insync.replicas=", " message.format.version="];

/// The rows of the last table, each with the kinds of a [`ClusterListing`] that it counts.
const TABLE_ROWS: [(&str, &[&str]); 5] = [
    ("topics, partitions and their settings", &["topics"]),
    ("dynamic broker settings", &["brokers"]),
    ("access rights (ACLs)", &["acls"]),
    ("quotas and SCRAM credentials", &["users", "clients", "users with clients", "addresses"]),
    ("delegation tokens", &["tokens"]),
];

/// What the clients observed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct MessageCounts {
    /// Number of messages that all in-sync replicas acknowledged.
    pub(crate) acknowledged: u64,
    /// Number of these messages that exist at the end.
    pub(crate) there: u64,
    /// Number of committed transactions.
    pub(crate) transactions: u64,
    /// The longest time in which a partition got no acknowledged message, in milliseconds.
    pub(crate) longest_pause_ms: u64,
}

/// The results of the demonstration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct TourReport {
    /// Number of items that Kafka's tools showed before and after the migration, by kind.
    pub(crate) shown: BTreeMap<&'static str, [usize; 2]>,
    /// The differences between the two. There should be none.
    pub(crate) differences: Vec<String>,
    /// What the clients observed.
    pub(crate) messages: MessageCounts,
    /// Guarantees to the clients that were broken. There should be none.
    pub(crate) broken: Vec<String>,
    /// The final metadata.version.
    pub(crate) metadata_version: String,
}

impl TourReport {
    /// Whether nothing was lost.
    pub(crate) fn holds(&self) -> bool {
        self.differences.is_empty() && self.broken.is_empty()
    }

    /// The table at the end.
    pub(crate) fn lines(&self) -> Vec<String> {
        let MessageCounts { acknowledged, there, .. } = self.messages;
        let row = |what: &str, before: String, after: String| [what.to_owned(), before, after];
        let mut rows = vec![row("", "before: Kafka 3.9".into(), format!("after: Kafka {}", TestedRelease::V4))];
        for (label, kinds) in TABLE_ROWS {
            let sum = |at: usize| kinds.iter().filter_map(|kind| self.shown.get(kind)).map(|it| it[at]).sum::<usize>();
            rows.push(row(label, sum(0).to_string(), sum(1).to_string()));
        }
        let messages =
            format!("  During the migration {acknowledged} messages were acknowledged, and {there} are stored now.");
        [columns(&rows, 1), vec![String::new(), messages]].concat()
    }
}

/// Migrates a cluster completely with the commands of README, and shows each with its output.
///
/// # Errors
/// A server or a tool fails.
pub(crate) async fn run_tour(shell: &Shell) -> Result<TourReport, Failure> {
    let run = ScenarioRun::of_own_program(shell, "tour")?.quiet();
    let lab = &run.lab;
    let (old, new) = (lab.install_kafka(TestedRelease::V3_9).await?, lab.install_kafka(TestedRelease::V4).await?);

    shell.print_line("A cluster of Kafka 3.9 on ZooKeeper: three brokers, every kind of metadata, messages");
    let setup = brokers_for_clients(3, TestedRelease::V3_9).demanding_spare_replicas();
    let mut cluster = TestCluster::start(&run, setup).await?;
    let content = PopulateOptions { partitions: PARTITIONS, absent_broker: false, single_brokers: false };
    let made = populate(&cluster, &content).await?;
    let plan = WorkloadPlan::light(&cluster, old.clone(), USER, PASSWORD)?;
    plan.prepare(4, 3).await?;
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
