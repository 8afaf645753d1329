//! The brokers of `online`, which it restarts by hand, as Kafka's documentation describes it.

use std::path::{Path, PathBuf};

use cluster::{InteropLab, enable_every_feature, failed};
use controller::failure::Failure;
use kafka_config::cluster_settings::{ACCEPT_PREFIX, SettingOwner, is_compared, role_of};
use store_zk::client::config::ZkClientConfig;
use store_zk::testkit::ZooKeeperRelease;
use store_zk::testkit::server::ZkServer;
use testbed::kafka::{KafkaInstallation, KafkaServer, Properties, ServerSpec};
use testbed::reserve_port;

use super::BROKERS;
use crate::interop::controllers_login::ControllersLogin;

/// The specification of a ZooKeeper-mode cluster.
pub(super) struct ClusterSpec {
    /// The release of the tools.
    pub(super) kafka: KafkaInstallation,
    /// The release of the brokers.
    pub(super) brokers_of: KafkaInstallation,
    /// Additional settings for every broker.
    pub(super) extra: Properties,
    pub(super) zookeeper: ZooKeeperRelease,
    /// The security settings between brokers, if any.
    pub(super) login: ControllersLogin,
}

/// A running ZooKeeper-mode cluster. Dropping it kills its processes; its files are deleted with the [`InteropLab`].
///
/// Each broker has a listener without authentication, whose clients are super users, and one with SCRAM
/// (SASL_PLAINTEXT, both mechanisms), which delegation tokens need. ACLs are enabled.
pub(super) struct ZkModeCluster {
    /// The brokers, in the order of the requested ids. They are dropped before their ZooKeeper.
    pub(super) brokers: Vec<KafkaServer>,
    /// The cluster's ZooKeeper.
    pub(super) zookeeper: ZkServer,
    spec: ClusterSpec,
    folder: PathBuf,
    ports: Vec<BrokerPorts>,
}

#[derive(Debug, Clone, Copy)]
struct BrokerPorts {
    plain: u16,
    sasl: u16,
    between: u16,
}

impl ZkModeCluster {
    /// Starts a ZooKeeper, then the brokers one by one, in a folder of this name.
    ///
    /// # Errors
    /// One of them does not start.
    pub(super) async fn start(lab: &InteropLab, name: &str, spec: ClusterSpec) -> Result<Self, Failure> {
        let folder = lab.create_folder(name)?;
        let zookeeper = lab.start_zookeeper_with(spec.zookeeper, Vec::new()).await?;
        lab.note(format_args!(
            "starting {} ZooKeeper-mode brokers of Kafka {}",
            BROKERS.len(),
            spec.brokers_of.release()
        ));
        let mut cluster = Self { brokers: Vec::new(), zookeeper, spec, folder, ports: Vec::new() };
        for id in BROKERS {
            cluster.start_broker(id).await?;
        }
        Ok(cluster)
    }

    async fn start_broker(&mut self, id: i32) -> Result<(), Failure> {
        let ports = BrokerPorts { plain: reserve_port()?, sasl: reserve_port()?, between: reserve_port()? };
        let properties = self.properties(id, ports);
        let spec = ServerSpec::new(&self.spec.brokers_of, format!("broker-{id}"), &self.folder, properties);
        self.brokers.push(KafkaServer::start(spec).await.map_err(failed("a broker does not start"))?);
        self.ports.push(ports);
        Ok(())
    }

    /// The index of a broker in `brokers`.
    ///
    /// # Errors
    /// There is no broker with this id.
    pub(super) fn position(&self, id: i32) -> Result<usize, Failure> {
        let at = self.brokers.iter().position(|it| it.spec().name == format!("broker-{id}"));
        at.ok_or_else(|| Failure::failed(format!("there is no broker {id}")))
    }

    fn properties(&self, id: i32, ports: BrokerPorts) -> Properties {
        let BrokerPorts { plain, sasl, between } = ports;
        let mut properties = enable_every_feature(self.spec.brokers_of.release())
            .with("broker.id", id)
            .with("zookeeper.connect", self.zookeeper_connect())
            .with("listeners", format!("PLAINTEXT://localhost:{plain},SASL_PLAINTEXT://localhost:{sasl}"))
            .with("log.dirs", self.log_dir(id).display());
        for (key, value) in self.spec.extra.iter() {
            properties.set(key, value);
        }
        self.spec.login.set_between_brokers(&mut properties, between);
        properties
    }

    /// The settings of its first broker that controllers must share with it.
    pub(super) fn shared_settings(&self) -> Properties {
        let first = self.brokers.iter().take(1).flat_map(|broker| broker.spec().properties.iter());
        let shared = first.filter(|(key, _)| is_compared(key));
        shared.fold(Properties::new(), |settings, (key, value)| settings.with(key, value))
    }

    /// [`Self::shared_settings`] for our controllers. They are the brokers' own, so those that brokers hide are
    /// accepted.
    pub(super) fn controller_settings(&self) -> Properties {
        let shared = self.shared_settings();
        let hidden = shared.iter().map(|(key, _)| key).filter(|key| role_of(key) == Some(SettingOwner::Hidden));
        hidden.fold(shared.clone(), |settings, key| settings.with(&format!("{ACCEPT_PREFIX}{key}"), true))
    }

    /// The value of `zookeeper.connect` of its brokers.
    pub(super) fn zookeeper_connect(&self) -> String {
        format!("{}/kafka", self.zookeeper.address())
    }

    pub(super) fn zookeeper_client(&self) -> Result<ZkClientConfig, Failure> {
        Ok(ZkClientConfig::from_connect_string(&self.zookeeper_connect())?)
    }

    /// The addresses of the listeners without authentication.
    pub(super) fn bootstrap(&self) -> String {
        self.ports.iter().map(|ports| format!("localhost:{}", ports.plain)).collect::<Vec<_>>().join(",")
    }

    /// The addresses of the listeners with SCRAM.
    pub(super) fn sasl_bootstrap(&self) -> String {
        self.ports.iter().map(|ports| format!("localhost:{}", ports.sasl)).collect::<Vec<_>>().join(",")
    }

    /// The log directory of a broker.
    pub(super) fn log_dir(&self, id: i32) -> PathBuf {
        self.folder.join(format!("data-{id}"))
    }

    /// The cluster's folder, which tests may use too.
    pub(super) fn folder(&self) -> &Path {
        &self.folder
    }

    /// The release of the tools.
    pub(super) fn kafka(&self) -> &KafkaInstallation {
        &self.spec.kafka
    }

    /// The release of its brokers.
    pub(super) fn brokers_of(&self) -> &KafkaInstallation {
        &self.spec.brokers_of
    }
}
