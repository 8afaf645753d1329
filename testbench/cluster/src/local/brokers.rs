//! The cluster's brokers, and what can happen to their machines.

use std::cell::{Cell, RefCell};
use std::fs::OpenOptions;
use std::path::{Path, PathBuf};

use diagnostics::Failure;
use testbed::kafka::log_dir::set_aside;
use testbed::kafka::{KafkaInstallation, KafkaProgram, KafkaServer, LOCAL_JMX, Properties, ServerSpec};
use zk_session::ZkOp;

use crate::{STEP_MAX, TestCluster, TestZooKeeper, ZooKeeperLink, failed, reserve_port};

/// A value of `zookeeper.session.timeout.ms` for scenarios that wait for the end of a running broker's session.
pub const SHORT_SESSION_MS: &str = "12000";

/// A real broker, running or not.
pub struct TestBroker {
    /// Its `broker.id`.
    pub id: i32,
    /// The `HOST:PORT` of its listener `PLAINTEXT`.
    pub address: String,
    /// Its disks.
    pub log_dirs: Vec<PathBuf>,
    /// Its way to ZooKeeper.
    pub link: ZooKeeperLink,
    /// Its settings for the next start in ZooKeeper mode.
    pub settings: Properties,
    /// Additional Java options for its next start.
    pub java: Vec<String>,
    /// What it runs on ZooKeeper.
    pub zookeeper_mode_release: KafkaInstallation,
    /// What it runs afterwards, without the agent.
    pub kraft_mode_release: KafkaInstallation,
    /// How often zk2kraft has started it.
    pub(super) starts: Cell<usize>,
    folder: PathBuf,
    /// The settings that were last written into its file.
    written: Properties,
    /// The release and the file of each of its starts.
    launches: RefCell<Vec<(KafkaInstallation, Option<PathBuf>)>>,
    server: RefCell<Option<KafkaServer>>,
}

impl TestBroker {
    /// Prepares a broker with few threads and small buffers.
    pub(super) async fn new(cluster: &TestCluster<'_>, id: i32) -> Result<Self, Failure> {
        let TestCluster { run, zookeeper, setup, old_kafka, new_kafka, .. } = cluster;
        let address = format!("{}:{}", setup.host, reserve_port()?);
        let link = zookeeper.open_link().await?;
        let mut listeners = format!("PLAINTEXT://{address}");
        for name in &setup.listeners {
            listeners += &format!(",{name}://{}:{}", setup.host, reserve_port()?);
        }
        let mut settings = Properties::new()
            .with("broker.id", id)
            .with("listeners", listeners)
            .with("zookeeper.connect", &link.connect_string)
            .with("zookeeper.session.timeout.ms", 60_000)
            .with("zookeeper.connection.timeout.ms", 90_000)
            .with("num.network.threads", 1)
            .with("num.io.threads", 2)
            .with("background.threads", 2)
            .with("log.cleaner.dedupe.buffer.size", 4 << 20);
        for (key, value) in setup.broker_settings.iter() {
            settings.set(key, value);
        }
        let mut broker = Self {
            id,
            address,
            log_dirs: Vec::new(),
            link,
            settings,
            java: if setup.has_jmx { LOCAL_JMX.map(str::to_owned).into() } else { Vec::new() },
            zookeeper_mode_release: old_kafka.clone(),
            kraft_mode_release: new_kafka.clone(),
            starts: Cell::new(0),
            folder: run.folder.clone(),
            written: Properties::new(),
            launches: RefCell::default(),
            server: RefCell::default(),
        };
        for _ in 0..setup.log_dirs {
            broker.add_log_dir();
        }
        Ok(broker)
    }

    /// Gives it one more disk from its next start on.
    pub fn add_log_dir(&mut self) {
        self.log_dirs.push(self.folder.join(format!("broker-{}-disk-{}", self.id, self.log_dirs.len())));
        let listed: Vec<_> = self.log_dirs.iter().map(|dir| dir.display().to_string()).collect();
        self.settings.set("log.dirs", listed.join(","));
    }

    /// The `HOST:PORT` of one of its listeners.
    pub fn address_at(&self, listener: &str) -> Option<String> {
        let mut listeners = self.settings.get("listeners")?.split(',');
        listeners.find_map(|entry| entry.strip_prefix(listener)?.strip_prefix("://")).map(str::to_owned)
    }

    /// The file with its settings in ZooKeeper mode.
    pub fn zookeeper_mode_file(&self) -> PathBuf {
        self.folder.join(format!("broker-{}.properties", self.id))
    }

    /// Its file for KRaft mode: the one that `migrate` has written, or else the place for one that is written by hand.
    pub fn kraft_mode_file(&self) -> PathBuf {
        self.find_migrated_file().unwrap_or_else(|| self.folder.join(format!("broker-{}.kraft.properties", self.id)))
    }

    fn find_migrated_file(&self) -> Option<PathBuf> {
        let file = self.folder.join(format!("new-files-{}/server.properties", self.id));
        if file.exists() { Some(file) } else { None }
    }

    /// The place of its Java agent.
    pub fn agent_folder(&self) -> PathBuf {
        self.folder.join(format!("agent/{}", self.id))
    }

    /// Puts the agent there.
    pub fn install_agent(&self) -> Result<(), Failure> {
        let folder = self.agent_folder();
        std::fs::create_dir_all(&folder).map_err(Failure::unwritten(&folder))?;
        std::fs::write(folder.join("agent.jar"), deployment::agent::AGENT_JAR).map_err(Failure::unwritten(&folder))
    }

    /// Its znode in ZooKeeper mode.
    pub fn znode(&self) -> String {
        format!("/brokers/ids/{}", self.id)
    }

    /// Starts it in ZooKeeper mode, without waiting for it.
    pub fn launch(&mut self) -> Result<(), Failure> {
        let file = self.zookeeper_mode_file();
        // An ordinary restart must keep the lines that `migrate` has added.
        if self.settings != self.written {
            self.settings.write(&file).map_err(Failure::unwritten(&file))?;
            self.written = self.settings.clone();
        }
        self.launch_release(&self.zookeeper_mode_release, Some(file))
    }

    /// Starts it in ZooKeeper mode, and waits until it runs.
    pub async fn start(&mut self) -> Result<(), Failure> {
        self.launch()?;
        self.wait_until_started().await
    }

    /// Starts it with [`Self::kraft_mode_file`], and waits until it runs.
    pub async fn start_in_kraft_mode(&mut self) -> Result<(), Failure> {
        self.launch_in_kraft_mode()?;
        self.wait_until_started().await
    }

    /// The same without waiting for it.
    pub fn launch_in_kraft_mode(&mut self) -> Result<(), Failure> {
        let kafka = self.kraft_mode_release.clone();
        let agent = self.agent_folder().join("agent.jar");
        if self.zookeeper_mode_release.release().needs_agent() && self.find_migrated_file().is_none() && !agent.exists()
        {
            self.install_agent()?;
        }
        self.launch_release(
            &if agent.exists() { kafka.with_agent(&agent) } else { kafka },
            Some(self.kraft_mode_file()),
        )
    }

    /// Deletes the metadata log that it has kept in KRaft mode, and the ids of several directories. It fails without a
    /// log, because the scenario needs it.
    pub fn forget_metadata(&self) -> Result<(), Failure> {
        if self.log_dirs.len() > 1 {
            for dir in &self.log_dirs {
                let file = dir.join("meta.properties");
                let mut properties = Properties::read(&file)?;
                properties.remove("directory.id");
                properties.write(&file).map_err(Failure::unwritten(&file))?;
            }
        }
        let log = self.log_dirs[0].join(data_directory::on_disk::PARTITION_DIR);
        std::fs::remove_dir_all(&log).map_err(Failure::unwritten(&log))
    }

    /// The replicas that it has set aside.
    pub fn list_strays(&self) -> Result<Vec<String>, Failure> {
        Ok(self.log_dirs.iter().map(|dir| set_aside(dir)).collect::<Result<Vec<_>, _>>()?.concat())
    }

    /// Starts it with this release, and with a file as it is, or else with its settings.
    pub fn launch_release(&self, kafka: &KafkaInstallation, file: Option<PathBuf>) -> Result<(), Failure> {
        let spec = ServerSpec::new(kafka, format!("broker-{}", self.id), &self.folder, self.settings.clone());
        self.launches.borrow_mut().push((kafka.clone(), file.clone()));
        let server = KafkaServer::launch(ServerSpec { file, java: self.java.clone(), ..spec });
        self.server.replace(Some(server.map_err(failed("a broker does not start"))?));
        Ok(())
    }

    /// Starts it with the file of its last start, in whichever mode that was, and waits until it runs. It keeps its
    /// release unless `upgrade` is another one.
    pub async fn start_as_before(&mut self, upgrade: Option<&KafkaInstallation>) -> Result<(), Failure> {
        let (kafka, file) = self.launches.get_mut().last().cloned().ok_or_else(|| not_running(self.id))?;
        self.launch_release(upgrade.unwrap_or(&kafka), file)?;
        self.wait_until_started().await
    }

    /// The release of its last start.
    pub fn last_release(&self) -> KafkaInstallation {
        self.launches.borrow().last().map_or(&self.zookeeper_mode_release, |(kafka, _)| kafka).clone()
    }

    /// How often it was started again, by anyone.
    pub fn count_restarts(&self) -> usize {
        self.launches.borrow().len().saturating_sub(1)
    }

    /// Waits until its log says that it has started.
    pub async fn wait_until_started(&mut self) -> Result<(), Failure> {
        self.running_server()?.wait_until_started().await.map_err(failed("a broker does not start"))
    }

    /// Waits until its log since the last start has this text.
    pub async fn wait_for_log(&mut self, text: &str) -> Result<(), Failure> {
        let what = format!("log \"{text}\"");
        self.running_server()?.wait_for(|log| log.contains(text), STEP_MAX, &what).await
    }

    /// What it has logged since its last start; empty if it does not run.
    pub fn log(&self) -> String {
        self.server.borrow().as_ref().map(KafkaServer::log).unwrap_or_default()
    }

    /// Whether it was started, and not stopped since.
    pub fn is_started(&self) -> bool {
        self.server.borrow().is_some()
    }

    /// Stops it as an operator does (SIGTERM), and waits for its end.
    pub async fn stop(&self) -> Result<(), Failure> {
        self.server.take().ok_or_else(|| not_running(self.id))?.stop().await.map_err(failed("a broker does not stop"))
    }

    /// Stops it, and starts it in ZooKeeper mode.
    pub async fn restart(&mut self) -> Result<(), Failure> {
        self.stop().await?;
        self.start().await
    }

    /// Kills it. Its znodes are deleted at once, as ZooKeeper would when the session expires: that saves the wait, and
    /// sessions can be long enough for a busy machine.
    pub async fn kill(&self, zookeeper: &TestZooKeeper) -> Result<(), Failure> {
        kill_together([self], zookeeper).await
    }

    /// Kills it, and leaves its znodes until its session expires.
    pub fn kill_process(&self) {
        self.server.take();
    }

    /// Takes the present end of one of its replicas, for example of `orders-0`, for the last that was synced.
    pub fn read_synced_end(&self, partition: &str) -> Result<SyncedEnd, Failure> {
        let segment = self.find_replica_dir(partition)?.join("00000000000000000000.log");
        Ok(SyncedEnd { length: segment.metadata().map_err(Failure::unwritten(&segment))?.len(), segment })
    }

    /// What Kafka's JmxTool prints for the beans that match `object_name`. It needs [`crate::ClusterSetup::with_jmx`].
    pub async fn read_beans(&self, object_name: &str) -> Result<String, Failure> {
        let pid = self.server.borrow().as_ref().and_then(KafkaServer::pid).ok_or_else(|| not_running(self.id))?;
        // Java publishes the address of its local connector among its performance counters.
        let folders = std::fs::read_dir("/tmp").map_err(Failure::from_error)?.flatten();
        let address = folders
            .filter(|folder| folder.file_name().to_string_lossy().starts_with("hsperfdata_"))
            .filter_map(|folder| std::fs::read(folder.path().join(pid.to_string())).ok())
            .find_map(|counters| {
                let address = counters.split(|byte| *byte == 0).find(|counter| counter.starts_with(b"service:jmx:"));
                address.map(|bytes| String::from_utf8_lossy(bytes).into_owned())
            })
            .ok_or_else(|| Failure::failed(format!("broker {} offers no JMX", self.id)))?;
        let arguments = ["--jmx-url", &address, "--one-time", "true", "--object-name", object_name];
        self.last_release().run(KafkaProgram::Jmx, &arguments, "").await
    }

    /// Sends it a signal by name, for example `STOP`.
    pub fn signal(&self, signal: &str) -> Result<(), Failure> {
        self.server.borrow().as_ref().ok_or_else(|| not_running(self.id))?.signal(signal)
    }

    /// The directory of one of its replicas, for example of `orders-0`.
    pub fn find_replica_dir(&self, partition: &str) -> Result<PathBuf, Failure> {
        let found = self.log_dirs.iter().map(|dir| dir.join(partition)).find(|dir| Path::is_dir(dir));
        found.ok_or_else(|| Failure::failed(format!("broker {} has no directory for {partition}", self.id)))
    }

    fn running_server(&mut self) -> Result<&mut KafkaServer, Failure> {
        self.server.get_mut().as_mut().ok_or_else(|| not_running(self.id))
    }
}

fn not_running(id: i32) -> Failure {
    Failure::failed(format!("broker {id} does not run"))
}

/// As [`TestBroker::kill`], but their znodes vanish in one transaction.
pub(crate) async fn kill_together(
    brokers: impl IntoIterator<Item = &TestBroker>,
    zookeeper: &TestZooKeeper,
) -> Result<(), Failure> {
    let mut paths = Vec::new();
    for broker in brokers {
        broker.kill_process();
        paths.extend(zookeeper.get(&broker.znode()).await?.map(|_| broker.znode()));
        paths.extend((zookeeper.read_controller().await == Some(broker.id)).then(|| "/controller".to_owned()));
    }
    let deletions: Vec<_> = paths.into_iter().map(|path| ZkOp::delete(path, None)).collect();
    if deletions.is_empty() { Ok(()) } else { zookeeper.write(deletions).await }
}

/// How much of a replica survives a power cut. A scenario never fills the first segment.
pub struct SyncedEnd {
    segment: PathBuf,
    length: u64,
}

impl SyncedEnd {
    /// Removes what was written later. The broker must be down.
    pub fn truncate(&self) -> Result<(), Failure> {
        let file = OpenOptions::new().write(true).open(&self.segment);
        file.and_then(|file| file.set_len(self.length)).map_err(Failure::unwritten(&self.segment))
    }
}
