//! Mirrors of whole controllers, with real logs and a ZooKeeper in memory.

#![cfg(test)]

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use controller_engine::change::MetadataChange;
use controller_engine::{Acceptance, Code, Controller, ControllerOptions, Properties, RollbackOrder, inspect_cluster};
use data_directory::data_dir::DataDir;
use metadata_core::contract::MemStore;
use metadata_core::error::Result;
use metadata_core::id::NodeId;
use metadata_core::metadata_version::MetadataVersion;
use metadata_core::record::ZkMigrationState;
use migration::DriverState;
use migration::mirror::{MirrorState, MirrorStatus};
use migration::rows::{KeyValueStore, RowBatch, RowStore};
use parking_lot::Mutex;
use store_kraft::{KraftLog, KraftLogOptions, KraftStore, PeerOptions};
use tokio::sync::watch;
use zk_session::config::ZkSettings;
use zk_session::fake::FakeZooKeeper;
use znodes::backup::ZkBackup;

const PATIENCE: Duration = Duration::from_secs(120);
const VERSION: MetadataVersion = MetadataVersion::LATEST_PRODUCTION;

struct TestCluster {
    zookeeper: FakeZooKeeper,
    folder: tempfile::TempDir,
}

impl TestCluster {
    fn new() -> Self {
        let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../kafka/znodes/testdata/captured/kafka-3.9.2.jsonl");
        let backup = ZkBackup::parse(&std::fs::read_to_string(file).unwrap()).unwrap();
        Self { zookeeper: FakeZooKeeper::holding(&backup), folder: tempfile::tempdir().unwrap() }
    }

    async fn start(&self, directory: &str, id: i32, peers: Option<PeerOptions>) -> Controller {
        let connector = self.zookeeper.connector().as_superuser();
        let properties = Properties::new()
            .with("zookeeper.connect", "localhost:2181")
            .with("password.encoder.secret", "encoders-secret");
        let settings = ZkSettings::from_properties(&properties, &|_| Ok(String::new())).unwrap();
        let cluster_id = inspect_cluster(&connector).await.unwrap().cluster_id;
        let data_dir = DataDir::prepare(&self.folder.path().join(directory), NodeId(id), &cluster_id, VERSION).unwrap();
        let mut options = ControllerOptions::new(Arc::new(connector), settings);
        options.unserved_brokers = true;
        options.peers = peers;
        Controller::start(options, data_dir).await.unwrap()
    }
}

async fn wait_until<T>(mut find: impl FnMut() -> Option<T>) -> Option<T> {
    let polling = async {
        loop {
            if let Some(found) = find() {
                return found;
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(PATIENCE, polling).await.ok()
}

async fn reach(controller: &Controller, name: &str, condition: impl Fn(&MirrorStatus) -> bool) -> MirrorStatus {
    let find = || controller.list_mirrors().into_iter().find(|status| status.name == name && condition(status));
    wait_until(find).await.unwrap_or_else(|| panic!("stuck: {:?}", controller.list_mirrors()))
}

async fn check_equal(controller: &Controller, name: &str) {
    reach(controller, name, MirrorStatus::is_in_step).await;
    let comparison = controller.verify_mirror(name).await.unwrap();
    assert!(comparison.total().compared > 0 && comparison.total().divergent == 0, "{comparison:?}");
}

fn is_dual_writing(controller: &Controller) -> bool {
    controller.watch().borrow().state == DriverState::DualWrite
}

async fn create_topic(controller: &Controller, name: &str) {
    let name = name.to_owned();
    let change = MetadataChange::CreateTopic { name, partitions: 1, replication_factor: 1, configs: BTreeMap::new() };
    controller.change(&change).await.unwrap();
}

/// Blocks its thread at the first call, until the sender of `release` is dropped.
struct BlockingRows {
    is_blocked: watch::Sender<bool>,
    release: Mutex<std::sync::mpsc::Receiver<()>>,
}

impl BlockingRows {
    fn block<T>(&self) -> T {
        self.is_blocked.send_replace(true);
        _ = self.release.lock().recv();
        panic!("the test is over")
    }
}

#[async_trait]
impl KeyValueStore for BlockingRows {
    async fn get(&self, _: &str) -> Result<Option<Vec<u8>>> {
        self.block()
    }

    async fn scan(&self, _: &str, _: usize) -> Result<Vec<(String, Vec<u8>)>> {
        self.block()
    }

    async fn commit(&self, _: RowBatch) -> Result<bool> {
        self.block()
    }
}

/// With one worker, a store that blocked a thread of the controller would stop everything.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_store_that_blocks_its_thread_holds_up_nothing_and_a_second_migration_overwrites_no_mirror() {
    let cluster = TestCluster::new();
    let (_release, released) = std::sync::mpsc::channel();
    let (is_blocked, mut has_blocked) = watch::channel(false);
    let blocking = Arc::new(RowStore::new("blocking", BlockingRows { is_blocked, release: Mutex::new(released) }));
    let of_first_attempt = Arc::new(MemStore::new());

    let first = cluster.start("first", 3000, None).await;
    first.add_mirror("blocking", Arc::clone(&blocking)).unwrap();
    first.add_mirror("memory", Arc::clone(&of_first_attempt)).unwrap();
    for refused in ["memory", "", "two\nlines"] {
        first.add_mirror(refused, Arc::new(MemStore::new())).unwrap_err();
    }
    first.verify_mirror("unknown").await.unwrap_err();
    has_blocked.wait_for(|has_blocked| *has_blocked).await.unwrap();
    wait_until(|| is_dual_writing(&first).then_some(())).await.unwrap();
    create_topic(&first, "first").await;
    check_equal(&first, "memory").await;
    let reported = first.read_status().await.mirrors;
    let states: Vec<_> = reported.iter().map(|mirror| (mirror.name.as_str(), mirror.state.as_str())).collect();
    assert_eq!(states, [("blocking", "SYNCING"), ("memory", "FOLLOWING")]);

    first.roll_back(RollbackOrder { election_max: Duration::ZERO, ..RollbackOrder::default() }).await.unwrap();
    first.stop().await.unwrap();
    assert!(first.list_mirrors().iter().all(|status| status.state == MirrorState::Stopped));
    first.add_mirror("late", Arc::new(MemStore::new())).unwrap_err();

    let kept = of_first_attempt.image();
    let path = cluster.folder.path().join("mirror");
    KraftLog::format(&path, NodeId(1), "mirror", VERSION).unwrap();
    let log = Arc::new(KraftLog::open(KraftLogOptions::new(&path, NodeId(1), "mirror")).await.unwrap());
    let second = cluster.start("second", 3000, None).await;
    second.add_mirror("blocking", blocking).unwrap();
    second.add_mirror("memory", Arc::clone(&of_first_attempt)).unwrap();
    second.add_mirror("kraft", Arc::new(KraftStore::new(Arc::<KraftLog>::clone(&log)))).unwrap();
    reach(&second, "memory", |status| status.state == MirrorState::Refused).await;

    wait_until(|| is_dual_writing(&second).then_some(())).await.unwrap();
    second.finalize(&[Acceptance::new(Code::BrokerLeftBehind, '*')].into_iter().collect()).await.unwrap();
    create_topic(&second, "second").await;
    check_equal(&second, "kraft").await;
    assert_eq!(second.image().zk_migration_state(), ZkMigrationState::PostMigration);
    assert!(of_first_attempt.image().same_metadata(&kept));
    second.stop().await.unwrap();
    log.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_next_leader_of_three_goes_on_with_the_shared_store_and_with_its_own() {
    let cluster = TestCluster::new();
    let listeners = [3000, 3001, 3002].map(|id| (NodeId(id), std::net::TcpListener::bind("127.0.0.1:0").unwrap()));
    let voters: BTreeMap<_, _> =
        listeners.iter().map(|(id, listener)| (*id, listener.local_addr().unwrap().to_string())).collect();
    let shared = Arc::new(MemStore::new());
    let mut controllers = Vec::new();
    for (id, listener) in listeners {
        drop(listener);
        let peers = PeerOptions::new(&voters[&id], voters.clone());
        let controller = cluster.start(&id.to_string(), id.0, Some(peers)).await;
        controller.add_mirror("shared", Arc::clone(&shared)).unwrap();
        controller.add_mirror("own", Arc::new(MemStore::new())).unwrap();
        controllers.push(controller);
    }

    for topic in ["first", "second"] {
        let leader = controllers.remove(wait_until(|| controllers.iter().position(is_dual_writing)).await.unwrap());
        create_topic(&leader, topic).await;
        check_equal(&leader, "shared").await;
        check_equal(&leader, "own").await;
        assert!(shared.image().topics().id(topic).is_some());
        reach(&controllers[0], "shared", |status| status.state == MirrorState::Standby).await;
        controllers[0].verify_mirror("shared").await.unwrap_err();
        leader.stop().await.unwrap();
    }
    controllers[0].stop().await.unwrap();
}
