//! A ZooKeeper-mode cluster of real brokers, with every feature enabled that stores metadata in ZooKeeper.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use controller::failure::Failure;
use kafka_config::cluster_settings::{ACCEPT_PREFIX, SettingOwner, is_compared, role_of};
use store_zk::client::config::{Secret, ZkClientConfig, ZkCredentials};
use store_zk::testkit::ZooKeeperRelease;
use store_zk::testkit::server::ZkServer;

use super::controllers_login::{ControllersLogin, SUPER_USERS};
use super::lab::{InteropLab, failed, reserve_port};
use crate::kafka::{KafkaInstallation, KafkaServer, LOCAL_JMX, Properties, ServerSpec, TestedRelease};

/// The secret that encrypts passwords in ZooKeeper. It protects nothing.
pub const PASSWORD_ENCODER_SECRET: &str = "encoders-secret";

/// The secret that signs delegation tokens.
pub const TOKEN_SECRET: &str = "tokens-secret";

/// The specification of a ZooKeeper-mode cluster.
#[derive(Debug, Clone)]
pub struct ClusterSpec {
    /// The release of the tools, and of the brokers unless `brokers_of` is set.
    pub kafka: KafkaInstallation,
    /// The release of the brokers, if its tools are not used here.
    pub brokers_of: Option<KafkaInstallation>,
    /// The brokers' ids.
    pub brokers: Vec<i32>,
    /// The chroot in ZooKeeper: empty, or `/kafka`.
    pub chroot: String,
    /// Additional settings for every broker.
    pub extra: Properties,
    /// Further settings of single brokers, by id. `listeners` and `advertised.listeners` come after the usual ones.
    pub own: BTreeMap<i32, Properties>,
    /// The release of ZooKeeper.
    pub zookeeper: ZooKeeperRelease,
    /// Whether brokers authenticate to ZooKeeper (SASL DIGEST-MD5) and protect their znodes.
    pub secure: bool,
    /// Whether the brokers offer JMX on this machine.
    pub has_jmx: bool,
    /// The security settings between brokers, if any.
    pub(super) login: ControllersLogin,
}

/// The user name of brokers in a ZooKeeper with authentication. It protects nothing.
const ZOOKEEPER_USER: &str = "kafka";
const ZOOKEEPER_PASSWORD: &str = "kafkas-secret";

/// A running ZooKeeper-mode cluster. Dropping it kills its processes; its files are deleted with the [`InteropLab`].
///
/// Each broker has a listener without authentication, whose clients are super users, and one with SCRAM
/// (SASL_PLAINTEXT, both mechanisms), which delegation tokens need. ACLs are enabled.
pub struct ZkModeCluster {
    /// The brokers, in the order of the requested ids. They are dropped before their ZooKeeper.
    pub brokers: Vec<KafkaServer>,
    /// The cluster's ZooKeeper.
    pub zookeeper: ZkServer,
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

impl ClusterSpec {
    /// A cluster of this many brokers, with ids from 0.
    pub fn new(kafka: &KafkaInstallation, brokers: i32) -> Self {
        let brokers = (0..brokers).collect();
        let (chroot, extra, login) = (String::new(), Properties::new(), ControllersLogin::default());
        Self {
            kafka: kafka.clone(),
            brokers_of: None,
            brokers,
            chroot,
            extra,
            own: BTreeMap::new(),
            zookeeper: ZooKeeperRelease::default(),
            secure: false,
            has_jmx: false,
            login,
        }
    }

    fn brokers_of(&self) -> &KafkaInstallation {
        self.brokers_of.as_ref().unwrap_or(&self.kafka)
    }
}

/// The file with the brokers' credentials for ZooKeeper.
const JAAS_FILE: &str = "zookeeper.jaas";

fn zookeeper_user() -> ZkCredentials {
    ZkCredentials { user: ZOOKEEPER_USER.to_owned(), password: Secret::new(ZOOKEEPER_PASSWORD.to_owned()) }
}

fn jaas() -> String {
    let module = "org.apache.zookeeper.server.auth.DigestLoginModule required";
    format!("Client {{\n  {module}\n    username=\"{ZOOKEEPER_USER}\"\n    password=\"{ZOOKEEPER_PASSWORD}\";\n}};\n")
}

impl ZkModeCluster {
    /// Starts a ZooKeeper, then the brokers one by one, in a folder of this name.
    ///
    /// # Errors
    /// One of them does not start.
    pub async fn start(lab: &InteropLab, name: &str, spec: ClusterSpec) -> Result<Self, Failure> {
        let folder = lab.create_folder(name)?;
        let zookeeper = lab
            .start_zookeeper_with(spec.zookeeper, if spec.secure { vec![zookeeper_user()] } else { Vec::new() })
            .await?;
        if spec.secure {
            std::fs::write(folder.join(JAAS_FILE), jaas())
                .map_err(|error| Failure::failed(format!("can't write {JAAS_FILE}")).because(&error))?;
        }
        lab.note(format_args!(
            "starting {} ZooKeeper-mode brokers of Kafka {}",
            spec.brokers.len(),
            spec.brokers_of().release()
        ));
        let mut cluster = Self { brokers: Vec::new(), zookeeper, spec, folder, ports: Vec::new() };
        for id in cluster.spec.brokers.clone() {
            cluster.start_broker(id).await?;
        }
        Ok(cluster)
    }

    /// Starts another broker.
    ///
    /// # Errors
    /// It does not start.
    pub async fn start_broker(&mut self, id: i32) -> Result<(), Failure> {
        let ports = BrokerPorts { plain: reserve_port()?, sasl: reserve_port()?, between: reserve_port()? };
        let properties = self.properties(id, ports);
        let mut spec = ServerSpec::new(self.spec.brokers_of(), format!("broker-{id}"), &self.folder, properties);
        spec.java.extend(LOCAL_JMX.map(str::to_owned).into_iter().filter(|_| self.spec.has_jmx));
        if self.spec.secure {
            let jaas = self.folder.join(JAAS_FILE);
            spec.java.push(format!("-Djava.security.auth.login.config={}", jaas.display()));
        }
        self.brokers.push(KafkaServer::start(spec).await.map_err(failed("a broker does not start"))?);
        self.ports.push(ports);
        Ok(())
    }

    /// The index of a broker in `brokers`.
    ///
    /// # Errors
    /// There is no broker with this id.
    pub fn position(&self, id: i32) -> Result<usize, Failure> {
        let at = self.brokers.iter().position(|it| it.spec().name == format!("broker-{id}"));
        at.ok_or_else(|| Failure::failed(format!("there is no broker {id}")))
    }

    fn properties(&self, id: i32, ports: BrokerPorts) -> Properties {
        let BrokerPorts { plain, sasl, between } = ports;
        let old = self.spec.kafka.release() == TestedRelease::V2_4;
        let token_key = if old { "delegation.token.master.key" } else { "delegation.token.secret.key" };
        let scram = "org.apache.kafka.common.security.scram.ScramLoginModule required;";
        let mut properties = Properties::new()
            .with("broker.id", id)
            .with("zookeeper.connect", self.zookeeper_connect())
            .with("zookeeper.session.timeout.ms", 30_000)
            .with("listeners", format!("PLAINTEXT://localhost:{plain},SASL_PLAINTEXT://localhost:{sasl}"))
            .with("log.dirs", self.log_dir(id).display())
            .with("sasl.enabled.mechanisms", "SCRAM-SHA-256,SCRAM-SHA-512")
            .with("listener.name.sasl_plaintext.scram-sha-256.sasl.jaas.config", scram)
            .with("listener.name.sasl_plaintext.scram-sha-512.sasl.jaas.config", scram)
            .with("authorizer.class.name", "kafka.security.authorizer.AclAuthorizer")
            .with("super.users", SUPER_USERS)
            .with("password.encoder.secret", PASSWORD_ENCODER_SECRET)
            .with(token_key, TOKEN_SECRET)
            .with("auto.create.topics.enable", false)
            .with("num.partitions", 1)
            .with("offsets.topic.replication.factor", 1)
            .with("offsets.topic.num.partitions", 3)
            .with("transaction.state.log.replication.factor", 1)
            .with("transaction.state.log.min.isr", 1)
            .with("transaction.state.log.num.partitions", 3)
            .with("group.initial.rebalance.delay.ms", 0);
        if self.spec.secure {
            properties.set("zookeeper.set.acl", true);
        }
        for (key, value) in self.spec.extra.iter() {
            properties.set(key, value);
        }
        self.spec.login.set_between_brokers(&mut properties, between);
        let usual = properties.get("listeners").unwrap_or_default().to_owned();
        for (key, value) in self.spec.own.get(&id).iter().flat_map(|it| it.iter()) {
            properties.set(key, if key.ends_with("listeners") { format!("{usual},{value}") } else { value.to_owned() });
        }
        properties
    }

    /// The settings of its first broker that controllers must share with it.
    pub fn shared_settings(&self) -> Properties {
        let first = self.brokers.iter().take(1).flat_map(|broker| broker.spec().properties.iter());
        let shared = first.filter(|(key, _)| is_compared(key));
        shared.fold(Properties::new(), |settings, (key, value)| settings.with(key, value))
    }

    /// [`Self::shared_settings`] for our controllers. They are the brokers' own, so those that brokers hide are accepted.
    pub fn controller_settings(&self) -> Properties {
        let shared = self.shared_settings();
        let hidden = shared.iter().map(|(key, _)| key).filter(|key| role_of(key) == Some(SettingOwner::Hidden));
        hidden.fold(shared.clone(), |settings, key| settings.with(&format!("{ACCEPT_PREFIX}{key}"), true))
    }

    /// The value of `zookeeper.connect` of its brokers.
    pub fn zookeeper_connect(&self) -> String {
        format!("{}{}", self.zookeeper.address(), self.spec.chroot)
    }

    /// The settings of a client for its ZooKeeper, including the chroot and the credentials.
    ///
    /// # Errors
    /// The chroot is invalid.
    pub fn zookeeper_client(&self) -> Result<ZkClientConfig, Failure> {
        let mut client = ZkClientConfig::from_connect_string(&self.zookeeper_connect())?;
        client.sasl = self.spec.secure.then(zookeeper_user);
        Ok(client)
    }

    /// The addresses of the listeners without authentication.
    pub fn bootstrap(&self) -> String {
        self.ports.iter().map(|ports| format!("localhost:{}", ports.plain)).collect::<Vec<_>>().join(",")
    }

    /// The addresses of the listeners with SCRAM.
    pub fn sasl_bootstrap(&self) -> String {
        self.ports.iter().map(|ports| format!("localhost:{}", ports.sasl)).collect::<Vec<_>>().join(",")
    }

    /// The log directory of a broker.
    pub fn log_dir(&self, id: i32) -> PathBuf {
        self.folder.join(format!("data-{id}"))
    }

    /// The cluster's folder, which tests may use too.
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// The release of the tools, and of the brokers unless another was set.
    pub fn kafka(&self) -> &KafkaInstallation {
        &self.spec.kafka
    }

    /// The release of its brokers.
    pub fn brokers_of(&self) -> &KafkaInstallation {
        self.spec.brokers_of()
    }

    /// Stops the brokers one by one, as an operator would. ZooKeeper keeps running.
    ///
    /// # Errors
    /// One of them does not stop.
    pub async fn stop_brokers(&mut self) -> Result<(), Failure> {
        for broker in &mut self.brokers {
            broker.stop().await.map_err(failed("a broker does not stop"))?;
        }
        Ok(())
    }
}
