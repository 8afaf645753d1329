//! Whole controllers through [`Controller::run`], on a ZooKeeper in memory or without one.

mod lifetime;
mod record;
mod staying;

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use data_directory::data_dir::describe_holder;
use diagnostics::{Failure, FailureCode};
use kafka_config::Properties;
use kafka_config::controller_config::ControllerConfig;
use migration::DriverState;
use tempfile::TempDir;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use zk_session::fake::FakeZooKeeper;
use zk_session::{ConnectError, ZkConnector, ZkSession};
use znodes::backup::ZkBackup;

use super::{Controller, ControllerEnd, RunOptions, RunningController};
use crate::change::MetadataChange;

const PATIENCE: Duration = Duration::from_secs(120);
const CLUSTER_ID: &str = "MkU3OEVBNTcwNTJENDM2Qg";

async fn patiently<T>(work: impl Future<Output = T>) -> T {
    timeout(PATIENCE, work).await.expect("it does not hang")
}

async fn wait_until(condition: impl Fn() -> bool) {
    patiently(async {
        while !condition() {
            sleep(Duration::from_millis(10)).await;
        }
    })
    .await;
}

#[track_caller]
fn assert_fails_with<T>(result: Result<T, Failure>, code: FailureCode) -> Failure {
    let failure = result.err().unwrap_or_else(|| panic!("it has succeeded, but should fail with {code}"));
    assert_eq!((failure.code().as_str(), failure.recovery()), (code.name(), code.recovery()), "{failure:#}");
    failure
}

/// The directory and the ports of one controller.
struct Machine {
    folder: TempDir,
    brokers: SocketAddr,
    peers: SocketAddr,
    metrics: SocketAddr,
}

impl Machine {
    /// Each has a loopback address of its own, so that no other test takes a port while it is free.
    fn new() -> Self {
        static NEXT: AtomicU8 = AtomicU8::new(2);
        let [.., high, low] = std::process::id().to_be_bytes();
        let host = Ipv4Addr::new(127, high, low, NEXT.fetch_add(1, Ordering::Relaxed));
        let listeners = [(); 3].map(|()| TcpListener::bind((host, 0)).unwrap());
        let [brokers, peers, metrics] = listeners.each_ref().map(|listener| listener.local_addr().unwrap());
        Self { folder: tempfile::tempdir().unwrap(), brokers, peers, metrics }
    }

    fn data_dir(&self) -> PathBuf {
        self.folder.path().join("data")
    }

    fn options(&self, lines: &str) -> RunOptions {
        let file = format!(
            "process.roles=controller\nnode.id=3000\nlog.dirs={}\nzk2kraft.quorum.voters=3000@{}\nzk2kraft.metrics.listener={}\n{lines}",
            self.data_dir().display(),
            self.peers,
            self.metrics
        );
        ControllerConfig::of(Properties::parse(&file).unwrap()).unwrap().into()
    }

    /// A controller that serves brokers, and has no ZooKeeper.
    fn serving(&self, lines: &str) -> RunOptions {
        self.options(&format!("listeners=CONTROLLER://{}\n{lines}", self.brokers))
    }

    fn new_cluster(&self, lines: &str) -> RunOptions {
        let mut options = self.serving(lines);
        options.cluster_id = Some(CLUSTER_ID.to_owned());
        options
    }

    /// A controller that migrates `zookeeper` at once.
    fn migrating(&self, zookeeper: &Arc<CountedZooKeeper>) -> RunOptions {
        let mut options = self.options("zookeeper.connect=in-memory.invalid\npassword.encoder.secret=encoders-secret");
        options.connector = Some(Arc::<CountedZooKeeper>::clone(zookeeper));
        options.unserved_brokers = true;
        options.checks_automatic_takeover = false;
        options
    }

    async fn run_until_dual_write(&self, zookeeper: &Arc<CountedZooKeeper>) -> RunningController {
        let running = Controller::run(self.migrating(zookeeper)).await.unwrap();
        patiently(running.watch().wait_for(|status| status.state == DriverState::DualWrite)).await.unwrap();
        running
    }

    #[track_caller]
    fn assert_is_free(&self) {
        assert_eq!(describe_holder(&self.data_dir()), None);
        assert!(!self.data_dir().join(control_protocol::SOCKET_FILE).exists());
        for address in [self.brokers, self.peers, self.metrics] {
            TcpListener::bind(address).unwrap();
        }
    }
}

/// A ZooKeeper with a cluster in it, which counts the attempts to connect.
struct CountedZooKeeper {
    server: FakeZooKeeper,
    attempts: watch::Sender<usize>,
    /// The number of the attempt that never gets an answer, from 1.
    hanging_attempt: Option<usize>,
}

impl CountedZooKeeper {
    fn new(hanging_attempt: Option<usize>) -> Arc<Self> {
        let captured = include_str!("../../../../../kafka/znodes/testdata/captured/kafka-3.9.2.jsonl");
        let mut backup = ZkBackup::parse(captured).unwrap();
        // A controller would connect to the addresses of these brokers, which belong to no test.
        backup.znodes.retain(|path, _| !path.starts_with("/brokers/ids/"));
        let server = FakeZooKeeper::holding(&backup);
        Arc::new(Self { server, attempts: watch::Sender::new(0), hanging_attempt })
    }

    async fn wait_for_attempt(&self, number: usize) {
        patiently(self.attempts.subscribe().wait_for(|attempts| *attempts >= number)).await.unwrap();
    }
}

#[async_trait]
impl ZkConnector for CountedZooKeeper {
    async fn connect(&self) -> Result<Arc<dyn ZkSession>, ConnectError> {
        let mut number = 0;
        self.attempts.send_modify(|attempts| {
            *attempts += 1;
            number = *attempts;
        });
        if self.hanging_attempt == Some(number) {
            return std::future::pending().await;
        }
        self.server.connector().as_superuser().connect().await
    }

    fn describe(&self) -> String {
        "memory".to_owned()
    }
}

fn create_topic(name: &str) -> MetadataChange {
    MetadataChange::CreateTopic {
        name: name.to_owned(),
        partitions: 1,
        replication_factor: 1,
        configs: BTreeMap::new(),
    }
}
