//! What a cluster on this machine is made of.

use std::path::PathBuf;

use testbed::kafka::{KafkaInstallation, Properties, TestedRelease};
use zk_servers::ZooKeeperRelease;
use zk_session::config::ZkCredentials;

/// What a [`TestCluster`](super::TestCluster) is made of.
#[derive(Debug, Clone, Default)]
pub struct ClusterSetup {
    pub(super) brokers: i32,
    pub(super) host: &'static str,
    pub(super) controllers: usize,
    pub(super) log_dirs: usize,
    pub(super) has_jmx: bool,
    pub(super) demands_spare_replicas: bool,
    pub(super) uses_migration_mode: bool,
    pub(super) forbids_agent: bool,
    pub(super) release: Option<TestedRelease>,
    pub(super) target: Option<TestedRelease>,
    pub(super) java: Vec<String>,
    pub(super) plugins: Vec<PathBuf>,
    pub(super) zookeeper: ZooKeeperRelease,
    pub(super) chroot: String,
    pub(super) zookeeper_users: Vec<ZkCredentials>,
    pub(super) listeners: Vec<String>,
    pub(super) broker_settings: Properties,
    pub(super) controller_settings: Properties,
}

impl ClusterSetup {
    /// Gives a release the Java options and the plug-ins of this cluster.
    pub(super) fn equip(&self, kafka: KafkaInstallation) -> KafkaInstallation {
        kafka.with_options(&self.java).with_plugins(&self.plugins)
    }

    /// This many brokers, with ids from 0 and one log directory each, and one controller.
    pub fn brokers(brokers: i32) -> Self {
        Self { brokers, host: "127.0.0.1", controllers: 1, log_dirs: 1, ..Self::default() }
            .setting("log.index.size.max.bytes", "65536")
            // `init` would copy the brokers' long session, and scenarios wait until a controller gives ZooKeeper up.
            .controller_setting("zookeeper.session.timeout.ms", "18000")
    }

    /// One controller, or three for scenarios in which their quorum matters.
    pub fn controllers(self, controllers: usize) -> Self {
        Self { controllers, ..self }
    }

    /// This many log directories for each broker.
    pub fn log_dirs(self, log_dirs: usize) -> Self {
        Self { log_dirs, ..self }
    }

    /// Brokers whose counts of requests `check` can read.
    pub fn with_jmx(self) -> Self {
        Self { has_jmx: true, ..self }
    }

    /// An operator who does not accept `TOO_FEW_REPLICAS` for every topic.
    pub fn demanding_spare_replicas(self) -> Self {
        Self { demands_spare_replicas: true, ..self }
    }

    /// Brokers of this release, whichever the run has.
    pub fn release(self, release: TestedRelease) -> Self {
        Self { release: Some(release), ..self }
    }

    /// They are migrated to this release, in place of Kafka 4.
    pub fn target(self, target: TestedRelease) -> Self {
        Self { target: Some(target), ..self }
    }

    /// They get Kafka's migration settings first.
    pub fn migration_mode(self) -> Self {
        Self { uses_migration_mode: true, ..self }
    }

    /// An operator who forbids the forwarding agent, and accepts that the controllers relay for the clients.
    pub fn relaying_clients(self) -> Self {
        Self { forbids_agent: true, ..self }
    }

    /// Java options for the programs of both releases.
    pub fn java(self, options: &[String]) -> Self {
        Self { java: options.to_vec(), ..self }
    }

    /// More jars in both releases.
    pub fn plugins(self, jars: &[PathBuf]) -> Self {
        Self { plugins: jars.to_vec(), ..self }
    }

    /// This release of ZooKeeper.
    pub fn zookeeper(self, zookeeper: ZooKeeperRelease) -> Self {
        Self { zookeeper, ..self }
    }

    /// The cluster's znodes are below this path.
    pub fn chroot(self, chroot: &str) -> Self {
        Self { chroot: chroot.to_owned(), ..self }
    }

    /// Users who can log in at ZooKeeper. The fixture is the first of them.
    pub fn zookeeper_users(self, zookeeper_users: Vec<ZkCredentials>) -> Self {
        Self { zookeeper_users, ..self }
    }

    /// One more listener on each broker, beside `PLAINTEXT`, which the fixture uses.
    pub fn listener(mut self, name: &str) -> Self {
        self.listeners.push(name.to_owned());
        self
    }

    /// A line in the file of every broker.
    pub fn broker_setting(self, key: &str, value: &str) -> Self {
        Self { broker_settings: self.broker_settings.with(key, value), ..self }
    }

    /// Several such lines.
    pub fn broker_settings(self, settings: &Properties) -> Self {
        settings.iter().fold(self, |setup, (key, value)| setup.broker_setting(key, value))
    }

    /// A line in the controllers' file.
    pub fn controller_setting(self, key: &str, value: &str) -> Self {
        Self { controller_settings: self.controller_settings.with(key, value), ..self }
    }

    /// A line of the brokers that the controllers must share. If `init` is typed, it has to find that by itself.
    pub fn setting(self, key: &str, value: &str) -> Self {
        self.broker_setting(key, value).controller_setting(key, value)
    }
}
