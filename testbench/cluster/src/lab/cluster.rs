//! A cluster that serves several cases, and its producer.

use std::cell::Cell;
use std::convert::Infallible;

use diagnostics::{Failure, run_blocking};
use testbed::kafka::TestedRelease;
use zk_servers::{ZooKeeperRelease, find_zookeeper};

use super::machines::{DESK, LabMachines};
use crate::{ScenarioRun, TrackingClient, wait_until};

/// The brokers that every cluster has.
pub const BROKERS: [i32; 3] = [1, 2, 3];
const BROKER_HOSTS: [&str; 5] = ["broker1", "broker2", "broker3", "broker4", "broker5"];

/// The producer's topic. It has a partition for each broker.
pub const ORDERS: &str = "orders";

/// How a cluster is set up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClusterLayout {
    /// The controllers have machines of their own.
    Usual,
    /// Each of three machines has ZooKeeper, a controller, and a broker with the usual tutorial's unit.
    Compact,
    /// The brokers run a release that needs the Java agent: 2.8, unless `--from` names another such release.
    WithAgent,
    /// The brokers run 3.9, and get migration settings first.
    MigrationMode,
    /// The brokers use SCRAM without TLS, and the controllers run beside them.
    WithScram,
    /// The same, installed by a role of Ansible, and scraped by Prometheus.
    WithRole,
    /// Each broker is installed in another way, and the controllers run beside the first three.
    Mixed(MixedCluster),
}

/// A cluster of three to five brokers with different shapes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MixedCluster {
    /// The shapes of each broker, as `lab.sh` takes them.
    pub shapes: &'static [&'static str],
    /// Whether ZooKeeper runs beside the first three brokers. Otherwise it is a single server, which takes less CPU
    /// time.
    pub has_ensemble: bool,
    /// Whether the brokers use TLS and SCRAM.
    pub is_secured: bool,
    /// Whether they run a release that needs the Java agent.
    pub is_old: bool,
}

/// The machines, and a client that knows every message that was acknowledged on them.
pub struct SharedCluster {
    /// How it is set up.
    pub layout: ClusterLayout,
    /// What the brokers run on ZooKeeper.
    pub old_release: TestedRelease,
    /// Its containers.
    pub machines: LabMachines,
    /// The producer's client.
    pub client: TrackingClient,
    /// Whether `init` was typed, and no rollback has ended since.
    pub is_migrating: Cell<bool>,
}

impl ClusterLayout {
    fn shapes(self) -> &'static [&'static str] {
        match self {
            Self::Usual | Self::WithAgent | Self::MigrationMode | Self::WithScram => &["tidy"; 3],
            Self::WithRole => &["role"; 3],
            Self::Compact => &["tutorial"; 3],
            Self::Mixed(cluster) => cluster.shapes,
        }
    }

    fn is_apart(self) -> bool {
        !matches!(self, Self::Compact | Self::WithScram | Self::WithRole | Self::Mixed(_))
    }

    fn has_ensemble(self) -> bool {
        matches!(self, Self::Compact | Self::Mixed(MixedCluster { has_ensemble: true, .. }))
    }

    /// Whether the brokers use TLS and SCRAM.
    pub fn is_secured(self) -> bool {
        matches!(self, Self::Mixed(MixedCluster { is_secured: true, .. }))
    }

    /// Whether the operator logs in as `admin`, whom shape 16 creates.
    pub fn has_strict_login(self) -> bool {
        self.shapes().iter().all(|shape| shape.contains("+16"))
    }

    /// The brokers' ids.
    pub fn brokers(self) -> Vec<i32> {
        (1..).take(self.shapes().len()).collect()
    }

    /// The controllers' machines.
    pub fn controller_hosts(self) -> [&'static str; 3] {
        if self.is_apart() { ["c1", "c2", "c3"] } else { ["broker1", "broker2", "broker3"] }
    }

    /// ZooKeeper's machines.
    pub fn zookeeper_hosts(self) -> &'static [&'static str] {
        if self.has_ensemble() { &BROKER_HOSTS[..3] } else { &[DESK] }
    }

    /// The machines of the brokers and of the controllers.
    pub fn hosts(self) -> Vec<&'static str> {
        let mut hosts: Vec<_> = BROKER_HOSTS.into_iter().take(self.shapes().len()).collect();
        if self.is_apart() {
            hosts.extend(self.controller_hosts());
        }
        hosts
    }

    fn name_protection(self) -> &'static str {
        match self {
            Self::WithScram | Self::WithRole => "open-scram",
            _ if self.is_secured() => "tls-scram",
            _ => "plain",
        }
    }

    /// The words with which `lab.sh` starts such a cluster.
    fn words(self, release: TestedRelease) -> Vec<&'static str> {
        let mut words = vec![release.version(), self.name_protection()];
        if !self.has_ensemble() {
            words.push(if self.is_apart() { "apart" } else { "one-zookeeper" });
        }
        words.extend(self.shapes());
        words
    }

    fn choose_release(self, wanted: TestedRelease) -> TestedRelease {
        match self {
            Self::WithAgent | Self::Mixed(MixedCluster { is_old: true, .. }) if !wanted.needs_agent() => {
                TestedRelease::V2_8
            }
            Self::MigrationMode => TestedRelease::V3_9,
            _ => wanted,
        }
    }
}

impl SharedCluster {
    /// Boots the machines, and creates the producer's topic.
    pub async fn start(run: &ScenarioRun, layout: ClusterLayout) -> Result<Self, Failure> {
        let old_release = layout.choose_release(run.from);
        let shell = run.lab.shell().clone();
        for release in [old_release, TestedRelease::V3_9, TestedRelease::V4] {
            run.lab.install_kafka(release).await?;
        }
        let fetch =
            move || find_zookeeper(ZooKeeperRelease::default(), &|line| shell.note(line)).map_err(Failure::from_error);
        run_blocking("can't look for ZooKeeper", fetch).await?;

        run.step(format_args!("a new cluster starts, with Kafka {old_release}"));
        let machines = LabMachines::start(&layout.words(old_release), run.lab.program()).await?;
        // A secured cluster has an open listener for this client.
        let brokers = layout.brokers();
        let port = if layout.name_protection() == "plain" { 9092 } else { 9094 };
        let addresses = brokers.iter().map(|&id| (id, format!("broker{id}:{port}")));
        let client = TrackingClient::in_network(Box::new(machines.network()), addresses.collect());
        let are_up =
            async || client.read_metadata(1).await.is_ok_and(|metadata| metadata.brokers.len() == brokers.len());
        wait_until("the brokers have started", are_up).await?;
        let ring = brokers.repeat(2);
        client.create_topic(1, ORDERS, &ring.windows(3).take(brokers.len()).collect::<Vec<_>>()).await?;
        Ok(Self { layout, old_release, machines, client, is_migrating: Cell::new(false) })
    }

    /// Writes to each partition in turn, with `acks=all`.
    pub async fn produce(&self) -> Infallible {
        self.client.write_steadily(ORDERS, self.layout.brokers().len()).await
    }

    /// Whether each broker answers, and shows every replica in sync.
    pub async fn is_in_sync(&self) -> bool {
        for id in self.layout.brokers() {
            let partitions =
                self.client.read_metadata(id).await.map(|metadata| metadata.partitions).unwrap_or_default();
            if partitions.is_empty()
                || partitions
                    .iter()
                    .any(|partition| partition.leader.is_none() || partition.isr.len() < partition.replicas.len())
            {
                return false;
            }
        }
        true
    }

    /// Waits until that is so.
    pub async fn wait_until_in_sync(&self) -> Result<(), Failure> {
        wait_until("every replica is in sync", async || self.is_in_sync().await).await
    }
}
