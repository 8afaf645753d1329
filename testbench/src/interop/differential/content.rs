//! ZooKeeper content that two controllers migrate, each with its own copy.

use std::path::{Path, PathBuf};
use std::time::Duration;

use cluster::{ClusterFixture as _, ClusterSetup, InteropLab, PASSWORD_ENCODER_SECRET, ScenarioRun, TestCluster};
use diagnostics::Failure;
use serde_json::Value;
use testbed::kafka::{KafkaInstallation, Properties};
use testbed::subprocess;
use testbed::zookeeper::start_zookeeper;
use tokio::time::{Instant, sleep};
use workload::populate::{PopulateOptions, leave_half_done, populate};
use zk_servers::server::{ServerOptions, ZkServer};
use zk_session::config::ZkClientConfig;
use zk_session::{ZkAcl, ZkCode, ZkOp};

use super::odd_znodes::ODD;

/// The data folder of a ZooKeeper server, below its own folder.
const DATA: &str = "data";

/// The parent of all topics.
const TOPICS: &str = "/brokers/topics";

/// How long it may take until all topics have ids.
const TOPIC_IDS_MAX: Duration = Duration::from_secs(60);

/// Number of znodes to read at the same time.
const READS_AT_ONCE: usize = 200;

/// Content with at least this many partitions counts as large.
const LARGE: u64 = 5_000;

/// How to generate the content.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct SeedRecipe {
    /// The name in reports.
    pub(super) name: &'static str,
    pub(super) topics: u32,
    pub(super) partitions_per_topic: u32,
    /// Whether to add [`ODD`] znodes.
    pub(super) odd: bool,
    /// Additional znodes. Existing ones are overwritten.
    pub(super) extra: &'static [OddZnode],
    /// Whether the controllers have the secret that encrypts the brokers' passwords.
    pub(super) secret: bool,
}

/// Path, data, and purpose.
pub(super) type OddZnode = (&'static str, &'static str, &'static str);

/// The data of a ZooKeeper server that is no longer running.
#[derive(Debug)]
pub(super) struct ZooKeeperContent {
    /// The name in reports.
    pub(super) name: String,
    /// The folder of that server.
    folder: PathBuf,
    /// The ids of the cluster's brokers.
    pub(super) brokers: Vec<i32>,
    /// Settings that both controllers need: the brokers' secrets.
    pub(super) settings: Properties,
    /// The size, which determines the servers' resources.
    size: ContentSize,
}

/// What servers need for this content.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ContentSize {
    Small,
    Large,
}

impl ContentSize {
    fn of(partitions: u64) -> Self {
        if partitions < LARGE { Self::Small } else { Self::Large }
    }

    pub(super) fn heap(self) -> &'static str {
        match self {
            Self::Small => "512m",
            Self::Large => "1g",
        }
    }
}

impl ZooKeeperContent {
    /// Generates a cluster.
    pub(super) async fn seed(lab: &InteropLab, seeded: SeedRecipe) -> Result<Self, Failure> {
        let SeedRecipe { name, topics, partitions_per_topic, odd, extra, secret } = seeded;
        let folder = lab.create_folder(&format!("{name}-content"))?;
        let partitions = u64::from(topics) * u64::from(partitions_per_topic);
        let size = ContentSize::of(partitions);
        let mut server = serve(lab, &folder, size).await?;
        let mut command = subprocess::this_program("seed")?;
        command.args(["--zookeeper", &server.address(), "--topics", &topics.to_string()]);
        command.args(["--partitions-per-topic", &partitions_per_topic.to_string()]);
        command.arg("--manifest").arg(folder.join("manifest.json"));
        let object = subprocess::run_to_success("the seed", command).await?;
        let not_told = |what| Failure::failed(format!("the seed's output lacks {what}"));
        let brokers = object.pointer("/manifest/brokers").and_then(|brokers| brokers.as_array());
        let brokers = brokers.into_iter().flatten().filter_map(|id| i32::try_from(id.as_i64()?).ok());
        let brokers: Vec<i32> = brokers.collect();
        if brokers.is_empty() {
            return Err(not_told("which brokers there are"));
        }
        let mut settings = Properties::new();
        if secret {
            let secret = object.get("password_encoder_secret").and_then(|secret| secret.as_str());
            settings.set("password.encoder.secret", secret.ok_or_else(|| not_told("its secret"))?);
        }
        let odd = if odd { ODD } else { &[] };
        write(&server, odd.iter().chain(extra)).await?;
        server.kill();
        Ok(Self { name: name.to_owned(), folder, brokers, settings, size })
    }

    /// Creates the content with real brokers of a release, with every kind of metadata, and an unfinished reassignment
    /// and deletion. If `upgraded` is another release, the brokers are then restarted with it, except for the one that
    /// the reassignment and the deletion wait for.
    pub(super) async fn create_with_brokers(
        lab: &InteropLab,
        name: &str,
        first: &KafkaInstallation,
        upgraded: &KafkaInstallation,
    ) -> Result<Self, Failure> {
        let run = ScenarioRun::new(lab, name, false)?;
        let mut cluster =
            TestCluster::start(&run, ClusterSetup::brokers(3).with_every_feature(first.release())).await?;
        populate(&cluster, &PopulateOptions { absent_broker: false, ..PopulateOptions::default() }).await?;
        let half_done = leave_half_done(&cluster).await?;
        cluster.stop_brokers().await?;
        if upgraded.release() != first.release() {
            lab.note(format_args!("upgrading the brokers to Kafka {}", upgraded.release()));
            for broker in cluster.brokers.iter_mut().filter(|broker| broker.id != half_done.stopped) {
                broker.zookeeper_mode_release = upgraded.clone();
                broker.start().await?;
            }
            wait_for_topic_ids(&cluster.zookeeper.server, &half_done.doomed).await?;
            cluster.stop_brokers().await?;
        }
        cluster.zookeeper.server.kill();
        let folder = lab.create_folder(&format!("{name}-content"))?;
        let brokers = cluster.broker_ids();
        copy_data(cluster.zookeeper.server.folder(), &folder).await?;
        let settings = Properties::new().with("password.encoder.secret", PASSWORD_ENCODER_SECRET);
        Ok(Self { name: name.to_owned(), folder, brokers, settings, size: ContentSize::Small })
    }

    /// The size of the content.
    pub(super) fn size(&self) -> ContentSize {
        self.size
    }

    /// Starts a server with a copy: the same znodes with the same versions.
    pub(super) async fn thaw(&self, lab: &InteropLab, copy: &str) -> Result<ZkServer, Failure> {
        let folder = lab.create_folder(&format!("{}-{copy}-zookeeper", self.name))?;
        copy_data(&self.folder, &folder).await?;
        let server = serve(lab, &folder, self.size).await?;
        warm_up(&server).await?;
        Ok(server)
    }
}

/// Copies the data of a stopped server to the folder of another one.
async fn copy_data(from: &Path, to: &Path) -> Result<(), Failure> {
    let from = from.join(DATA);
    let to = to.join(DATA);
    let copied = tokio::task::spawn_blocking(move || testbed::files::copy_folder(&from, &to)).await;
    let failed = || Failure::failed("can't copy the data of a ZooKeeper");
    copied.map_err(|error| failed().because(&error))?.map_err(|error| failed().because(&error))
}

/// Waits until the first controller of 2.8 or later has given an id to each topic that has none, except for those that
/// are being deleted.
async fn wait_for_topic_ids(server: &ZkServer, doomed: &str) -> Result<(), Failure> {
    let session = client(server)?.connector()?.connect().await?;
    let deadline = Instant::now() + TOPIC_IDS_MAX;
    loop {
        let mut without = Vec::new();
        for topic in session.get_children(TOPICS).await?.names {
            let znode = session.get_data(&format!("{TOPICS}/{topic}")).await?;
            let json: Value = serde_json::from_slice(&znode.data).unwrap_or_default();
            if topic != doomed && json.get("topic_id").is_none() {
                without.push(topic);
            }
        }
        if without.is_empty() {
            break;
        }
        if Instant::now() > deadline {
            return Err(Failure::failed("topics got no ids after the upgrade").why(without.join(", ")));
        }
        sleep(Duration::from_millis(500)).await;
    }
    if let Err(error) = session.close().await {
        tracing::debug!("the session was not closed: {error}");
    }
    Ok(())
}

/// Reads every znode once, because Java is slow at first, and both migrations should be measured on a warm server.
async fn warm_up(server: &ZkServer) -> Result<(), Failure> {
    let session = client(server)?.connector()?.connect().await?;
    let mut found = vec![String::new()];
    while !found.is_empty() {
        let mut next = Vec::new();
        for some in found.chunks(READS_AT_ONCE) {
            let read = some.iter().map(|path| {
                let path = if path.is_empty() { "/" } else { path };
                async { tokio::try_join!(session.get_children(path), session.get_data(path)) }
            });
            for (path, (children, _)) in some.iter().zip(futures::future::try_join_all(read).await?) {
                next.extend(children.names.iter().map(|name| format!("{path}/{name}")));
            }
        }
        found = next;
    }
    if let Err(error) = session.close().await {
        tracing::debug!("the session was not closed: {error}");
    }
    Ok(())
}

async fn serve(lab: &InteropLab, folder: &Path, size: ContentSize) -> Result<ZkServer, Failure> {
    let options = ServerOptions {
        folder: Some(folder.to_owned()),
        heap: size.heap().to_owned(),
        // Sessions of up to 60 s are needed to survive on a busy machine.
        tick: Duration::from_secs(3),
        // Both controllers are measured with it, in the same way.
        quick_start: size == ContentSize::Small,
        ..ServerOptions::default()
    };
    start_zookeeper(options, lab.shell()).await
}

async fn write(server: &ZkServer, znodes: impl Iterator<Item = &OddZnode>) -> Result<(), Failure> {
    let session = client(server)?.connector()?.connect().await?;
    for &(path, data, _) in znodes {
        let create = session.multi(vec![ZkOp::create(path, data, ZkAcl::world_all())]).await;
        let written = match create {
            Err(error) if error.code() == Some(ZkCode::NodeExists) => {
                session.multi(vec![ZkOp::set_data(path, data, None)]).await
            }
            written => written,
        };
        written.map_err(|error| Failure::from(error).while_doing(format!("can't write {path}")))?;
    }
    if let Err(error) = session.close().await {
        tracing::debug!("the session was not closed: {error}");
    }
    Ok(())
}

/// The client configuration for this server.
pub(super) fn client(server: &ZkServer) -> Result<ZkClientConfig, Failure> {
    let mut config = ZkClientConfig::from_connect_string(&server.address())?;
    config.session_timeout = Duration::from_secs(60);
    Ok(config)
}
