//! Kafka's own controllers, which are started, finalized and rolled back as Kafka's documentation describes.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use cluster::{InteropLab, PASSWORD_ENCODER_SECRET, SUPER_USERS, TOKEN_SECRET, failed};
use controller::control::ProgressReporter;
use controller::failure::{ExitStatus, Failure};
use controller::hand_over::KAFKA_PROPERTIES;
use controller::{ComparisonDetail, RollbackOrder, inspect_cluster};
use kafka_config::Properties as ZkProperties;
use store_zk::client::config::ZkSettings;
use testbed::kafka::{KafkaInstallation, KafkaProgram, KafkaServer, Properties, ServerSpec, TestedRelease, tail};
use zk2kraft::cli::ZooKeeperTarget;
use zk2kraft::companion::{self, CompanionReport, CompanionStatus, KafkaDir};

use super::brokers::ZkModeCluster;
use super::controllers::{ControllerListeners, new_folder};

/// What the migration driver logs at each state change (`KRaftMigrationDriver.transitionTo`), and for the awaited
/// state.
const TRANSITION: &str = "transitioning from";
const DUAL_WRITE: &str = "to DUAL_WRITE state";

pub(super) struct KafkaControllers {
    servers: BTreeMap<i32, KafkaServer>,
    /// The ZooKeeper that they migrate from, if any.
    zookeeper: Option<Box<ZooKeeperTarget>>,
}

impl KafkaControllers {
    pub(super) async fn start(
        lab: &InteropLab,
        cluster: &ZkModeCluster,
        listeners: &ControllerListeners,
    ) -> Result<Self, Failure> {
        let folder = new_folder(cluster);
        std::fs::create_dir_all(&folder)
            .map_err(|error| Failure::failed(format!("can't make {}", folder.display())).because(&error))?;
        let session = cluster.zookeeper_client()?.connector()?;
        let cluster_id = inspect_cluster(session.as_ref()).await?.cluster_id;
        let kafka = cluster.brokers.first().map_or(cluster.brokers_of(), |broker| &broker.spec().kafka);
        lab.note(format_args!("starting three of Kafka's own controllers, of {}", kafka.release()));
        let mut servers = BTreeMap::new();
        for (id, port) in &listeners.ports {
            let properties = properties(*id, *port, listeners, cluster)
                .with("log.dirs", folder.join(format!("data-{id}")).display());
            let config = folder.join(format!("format-{id}.properties"));
            properties
                .write(&config)
                .map_err(|error| Failure::failed(format!("can't write {}", config.display())).because(&error))?;
            let cluster_id = format!("--cluster-id={cluster_id}");
            let arguments = ["format", &cluster_id, "--config", &config.display().to_string()];
            let formatted = kafka.run(KafkaProgram::Storage, &arguments, "").await;
            formatted.map_err(failed("Kafka does not format a controller's directory"))?;
            let spec = ServerSpec::new(kafka, format!("controller-{id}"), &folder, properties);
            servers.insert(*id, KafkaServer::launch(spec).map_err(failed("Kafka's controller does not start"))?);
        }
        // Start all before waiting, because a single controller waits for a majority.
        for server in servers.values_mut() {
            server.wait_until_started().await.map_err(failed("Kafka's controller does not start"))?;
        }
        let text = format!(
            "zookeeper.connect={}\npassword.encoder.secret={PASSWORD_ENCODER_SECRET}\n",
            cluster.zookeeper_connect()
        );
        let settings = ZkSettings::from_properties(&ZkProperties::parse(&text)?, &|_| Ok(String::new()))?;
        Ok(Self { servers, zookeeper: Some(Box::new(ZooKeeperTarget::new(settings)?)) })
    }

    /// No controllers have been started yet.
    pub(super) fn none() -> Self {
        Self { servers: BTreeMap::new(), zookeeper: None }
    }

    /// Starts a Kafka controller in place of each of ours that has handed over, with the configuration file in its
    /// directory.
    pub(super) async fn take_over(
        &mut self,
        kafka: &KafkaInstallation,
        folder: &Path,
        directories: &[(i32, PathBuf)],
    ) -> Result<(), Failure> {
        for (id, directory) in directories {
            let properties = Properties::read(&directory.join(KAFKA_PROPERTIES))
                .map_err(|error| failed("what was written for Kafka's controller can't be read")(error.to_string()))?;
            let spec = ServerSpec::new(kafka, format!("kafkas-{id}"), folder, properties);
            self.servers.insert(*id, KafkaServer::launch(spec).map_err(failed("Kafka's controller does not start"))?);
        }
        for (id, _) in directories {
            if let Some(server) = self.servers.get_mut(id) {
                server.wait_until_started().await.map_err(failed("Kafka's controller does not take over"))?;
            }
        }
        Ok(())
    }

    pub(super) async fn restart_all(&mut self) -> Result<(), Failure> {
        // Stop all at the same time, because the last one would wait in vain for a majority.
        let stopping = self.servers.values_mut().map(KafkaServer::stop);
        for stopped in futures::future::join_all(stopping).await {
            stopped.map_err(failed("Kafka's controller does not stop"))?;
        }
        let starting = self.servers.values_mut().map(KafkaServer::restart);
        for started in futures::future::join_all(starting).await {
            started.map_err(failed("Kafka's controller does not start again"))?;
        }
        Ok(())
    }

    pub(super) async fn upgrade(&mut self, kafka: &KafkaInstallation) -> Result<(), Failure> {
        for server in self.servers.values_mut().filter(|server| server.spec().kafka.release() != kafka.release()) {
            server.stop().await.map_err(failed("Kafka's controller does not stop"))?;
            server.upgrade(kafka);
            server.restart().await.map_err(failed("Kafka's controller does not start as a newer release"))?;
        }
        Ok(())
    }

    /// Whether controllers of this release register in the log.
    pub(super) fn register(&self) -> bool {
        !self.servers.values().any(|server| server.spec().kafka.release() == TestedRelease::V3_6)
    }

    /// Whether the leader is in dual-write, according to the last state in its log.
    pub(super) fn dual_write(&self, leader: Option<i32>) -> bool {
        let log = leader.and_then(|id| self.servers.get(&id)).map(KafkaServer::log).unwrap_or_default();
        let last = log.lines().rfind(|line| line.contains(TRANSITION));
        last.is_some_and(|line| line.contains(DUAL_WRITE))
    }

    pub(super) fn words(&self) -> Vec<String> {
        self.servers.iter().map(|(id, server)| format!("controller {id}: {}", tail(&server.log(), 3))).collect()
    }

    pub(super) fn kill(&mut self, id: i32) {
        if let Some(server) = self.servers.get_mut(&id) {
            server.kill();
        }
    }

    pub(super) fn signal(&self, id: i32, signal: &str) -> Result<(), Failure> {
        let server = self.servers.get(&id).ok_or_else(|| Failure::failed(format!("there is no controller {id}")))?;
        server.signal(signal).map_err(failed("a controller takes no signal"))
    }

    pub(super) async fn start_again(&mut self, id: i32) -> Result<(), Failure> {
        match self.servers.get_mut(&id) {
            Some(server) => server.restart().await.map_err(failed("Kafka's controller does not start again")),
            None => Err(Failure::failed(format!("there is no controller {id}"))),
        }
    }

    /// Restarts the controllers one by one without the migration flag and without ZooKeeper.
    pub(super) async fn finalize(&mut self) -> Result<(), Failure> {
        for server in self.servers.values_mut() {
            server.stop().await.map_err(failed("Kafka's controller does not stop"))?;
            for key in ["zookeeper.metadata.migration.enable", "zookeeper.connect", "zookeeper.session.timeout.ms"] {
                server.properties_mut().remove(key);
            }
            server.restart().await.map_err(failed("Kafka's controller does not start without ZooKeeper"))?;
        }
        Ok(())
    }

    /// The directory of a controller, for reading only.
    fn directory(&self, id: i32) -> Result<KafkaDir, Failure> {
        let server = self.servers.get(&id).ok_or_else(|| Failure::failed(format!("there is no controller {id}")))?;
        let path = server.spec().properties.get("log.dirs").unwrap_or_default().to_owned();
        KafkaDir::open(Path::new(&path))?.ok_or_else(|| Failure::failed(format!("no controller has run in {path}")))
    }

    /// Compares every znode with the leader's log, like `zk2kraft step verify`, while the controllers run. Returns how
    /// many were compared, and what differs or is still awaited; `None` if there is no ZooKeeper to compare with.
    pub(super) async fn verify(&self, leader: i32) -> Result<Option<(u64, Option<String>)>, Failure> {
        let Some(zookeeper) = &self.zookeeper else { return Ok(None) };
        let dir = self.directory(leader)?;
        let (reporter, _reports) = ProgressReporter::new();
        let showing = ComparisonDetail { differences_max: 20, secrets: false };
        let report = companion::compare(&dir, zookeeper, showing, &reporter).await?;
        let CompanionStatus { stage, waits_for, .. } = CompanionReport::read(&dir, Some(zookeeper)).await?.standing;
        let odd = report.total.divergent > 0 || !waits_for.is_empty();
        let told = || {
            format!(
                "{} {}: {}",
                stage.name(),
                waits_for.join("; "),
                zk2kraft::wording::describe_comparison(&report).join("; ")
            )
        };
        Ok(Some((report.total.compared, odd.then(told))))
    }

    /// Stops the controllers, and gives the role back like `zk2kraft rollback`.
    pub(super) async fn roll_back(mut self) -> Result<(), Failure> {
        let zookeeper = self.zookeeper.take().ok_or_else(|| Failure::failed("there is no ZooKeeper for a rollback"))?;
        let first = self.servers.keys().next().copied().unwrap_or_default();
        let dir = self.directory(first)?;
        let order = RollbackOrder { dry_run: false, election_max: Duration::from_secs(60), despite_brokers: false };
        let (reporter, _reports) = ProgressReporter::new();
        let early = companion::roll_back(&dir, &zookeeper, order, &reporter).await;
        if !early.is_err_and(|failure| failure.exit() == ExitStatus::Blocked) {
            return Err(Failure::damaged("the role was taken from running controllers"));
        }
        for server in self.servers.values_mut() {
            server.stop().await.map_err(failed("Kafka's controller does not stop"))?;
        }
        // The controller that was stopped last has the whole log.
        let mut newest = dir;
        let mut end = newest.read(None).await?.end;
        for id in self.servers.keys() {
            let other = self.directory(*id)?;
            let its_end = other.read(None).await?.end;
            if (its_end.epoch, its_end.end_offset) > (end.epoch, end.end_offset) {
                (newest, end) = (other, its_end);
            }
        }
        // Without a controller, neither the restarts nor the deletions of this run can be checked, and the refusal must
        // name both.
        let plan =
            companion::roll_back(&newest, &zookeeper, RollbackOrder { dry_run: true, ..order }, &reporter).await?;
        let unforced = companion::roll_back(&newest, &zookeeper, order, &reporter).await;
        let is_refused = unforced.is_err_and(|failure| failure.exit() == ExitStatus::Blocked);
        let names_all = plan.unseen_restarts == plan.alive && plan.leftover_replicas.keys().eq(&plan.alive);
        if !is_refused || !names_all || !plan.in_kraft_mode.is_empty() {
            return Err(Failure::damaged(
                "the rollback was not refused for the brokers' restarts and the deleted topics",
            )
            .why(format!("{plan:?}")));
        }
        // No machine was down, and no disk has failed.
        let order = RollbackOrder { despite_brokers: true, ..order };
        let report = companion::roll_back(&newest, &zookeeper, order, &reporter).await?;
        match report.elected {
            Some(_) if report.troubles.is_empty() => Ok(()),
            _ => Err(Failure::failed("no broker is the controller after the rollback").whys(report.troubles)),
        }
    }

    pub(super) fn pids(&self) -> Vec<u32> {
        self.servers.values().filter_map(KafkaServer::pid).collect()
    }
}

fn properties(id: i32, port: u16, listeners: &ControllerListeners, cluster: &ZkModeCluster) -> Properties {
    let mut properties = Properties::new()
        .with("process.roles", "controller")
        .with("node.id", id)
        .with("controller.quorum.voters", listeners.voters())
        .with("controller.listener.names", "CONTROLLER")
        .with("listeners", format!("CONTROLLER://localhost:{port}"))
        .with("inter.broker.listener.name", "PLAINTEXT")
        .with("zookeeper.connect", cluster.zookeeper_connect())
        .with("zookeeper.session.timeout.ms", 18_000)
        .with("zookeeper.metadata.migration.enable", true)
        .with("password.encoder.secret", PASSWORD_ENCODER_SECRET)
        .with("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
        .with("super.users", SUPER_USERS)
        .with("delegation.token.secret.key", TOKEN_SECRET);
    listeners.login.set_in_controller(&mut properties);
    properties
}
