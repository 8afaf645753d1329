//! The whole migration as a demonstration: a small real cluster with messages goes from ZooKeeper to Apache Kafka 4
//! while a client writes, and everything is still there afterwards.

use std::collections::BTreeMap;

use cluster::{ClusterFixture as _, SASL_LISTENER, ScenarioRun, TestCluster, read_metadata_version};
use diagnostics::Failure;
use serde::Serialize;
use terminal::{Shell, columns};
use testbed::kafka::TestedRelease;
use workload::clients::brokers_for_clients;
use workload::populate::{PopulateOptions, first_user, owners, populate};
use workload::view::{ClusterAddress, ClusterListing, write_login};

/// The topic of [`populate`] that the client writes to.
const TOPIC: &str = "orders";

/// Number of partitions of the largest topic.
const PARTITIONS: i32 = 6;

/// Kafka 4 sets this config itself when it begins to keep eligible leader replicas (KIP-966).
const KAFKAS_OWN: &str = " min.insync.replicas=";

/// The rows of the last table, each with the kinds of a [`ClusterListing`] that it counts.
const TABLE_ROWS: [(&str, &[&str]); 5] = [
    ("topics, partitions and their settings", &["topics"]),
    ("dynamic broker settings", &["brokers"]),
    ("access rights (ACLs)", &["acls"]),
    ("quotas and SCRAM credentials", &["users", "clients", "users with clients", "addresses"]),
    ("delegation tokens", &["tokens"]),
];

/// The results of the demonstration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct TourReport {
    /// Number of items that Kafka's tools showed before and after the migration, by kind.
    pub(crate) shown: BTreeMap<&'static str, [usize; 2]>,
    /// The differences between the two. There should be none.
    pub(crate) differences: Vec<String>,
    /// Number of messages that all in-sync replicas acknowledged.
    pub(crate) acknowledged: usize,
    /// The checks of the messages and partitions that have failed at the end. There should be none.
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
        let row = |what: &str, before: String, after: String| [what.to_owned(), before, after];
        let mut rows = vec![row("", "before: Kafka 3.9".into(), format!("after: Kafka {}", TestedRelease::V4))];
        for (label, kinds) in TABLE_ROWS {
            let sum =
                |at: usize| kinds.iter().filter_map(|kind| self.shown.get(kind)).map(|shown| shown[at]).sum::<usize>();
            rows.push(row(label, sum(0).to_string(), sum(1).to_string()));
        }
        columns(&rows, 1)
    }
}

/// Migrates a cluster completely with the commands of README, and shows each with its output.
///
/// # Errors
/// A server or a tool fails.
pub(crate) async fn run_tour(shell: &Shell) -> Result<TourReport, Failure> {
    let run = ScenarioRun::new(&cluster::InteropLab::new(shell, None)?, "tour", false)?.quiet();
    let lab = &run.lab;
    let old = lab.install_kafka(TestedRelease::V3_9).await?;
    let new = lab.install_kafka(TestedRelease::V4).await?;

    shell.print_line(
        "A cluster of Kafka 3.9 on ZooKeeper: three brokers, with a topic, a user, rights, quotas and a token",
    );
    let setup = brokers_for_clients(3, TestedRelease::V3_9).demanding_spare_replicas();
    let mut cluster = TestCluster::start(&run, setup).await?;
    let content =
        PopulateOptions { partitions: PARTITIONS, absent_broker: false, single_brokers: false, is_sample: true };
    let made = populate(&cluster, &content).await?;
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
    shell.print_line("From now on, a client writes to every partition of the topic orders, with acks=all");
    cluster.is_shown = true;
    tokio::select! {
        ended = type_commands(&cluster, shell) => ended?,
        never = cluster.client.write_steadily(TOPIC, PARTITIONS as usize) => match never {},
    }
    shell.print_line("");
    shell.print_line("ZooKeeper is switched off");
    cluster.zookeeper.server.kill();
    let metadata_version = read_metadata_version(&new, &cluster.bootstrap()).await?;
    let acknowledged = cluster.client.acknowledged();
    shell.print_line("Every message is read, and the metadata is listed again with Kafka's own tools");
    cluster.check_works().await?;

    let mut after = ClusterListing::capture(&asked).await?;
    for view in [&mut before, &mut after] {
        view.forget(|_, line| line.contains(KAFKAS_OWN));
    }
    let before_counts = before.counts();
    let after_counts = after.counts();
    let count = |counts: &BTreeMap<&'static str, usize>, kind| counts.get(kind).copied().unwrap_or_default();
    let shown = before_counts.keys().map(|kind| (*kind, [count(&before_counts, kind), count(&after_counts, kind)]));
    Ok(TourReport {
        shown: shown.collect(),
        differences: before.differences(&after),
        acknowledged,
        broken: run.checks().into_iter().filter(|check| !check.holds).map(|check| check.seen).collect(),
        metadata_version,
    })
}

async fn type_commands(cluster: &TestCluster<'_>, shell: &Shell) -> Result<(), Failure> {
    cluster.init().await?;
    shell.print_line(
        "(All servers share this machine, so the demo now puts its own paths and commands into zk2kraft.toml.)",
    );
    for words in ["check", "migrate --yes --brokers 0", "status", "migrate --yes"] {
        cluster.require(words).await?;
    }
    Ok(())
}
