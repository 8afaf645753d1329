//! An in-memory cluster whose active controller is ours: a change goes through every step, without brokers, disks or
//! networks.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use broker_registry::BrokerServiceKind;
use broker_service::write::{MetadataWriter, WriteLocks};
use decisions::ControllerResult;
use diagnostics::Failure;
use fencing::QuorumIdentity;
use metadata_core::contract::MemLog;
use metadata_core::id::NodeId;
use metadata_core::image::MetadataImage;
use metadata_core::log::MetadataLog;
use metadata_core::record::MetadataRecord;
use migration::gate::{DivergenceBudget, Gate, WriteClass};
use migration::{DriverState, Migration, MigrationHandle, MigrationOptions};
use store_zk::{ZkStore, ZkStoreOptions};
use tokio::task::JoinHandle;
use zk_session::fake::FakeZooKeeper;
use zk_session::{CreateMode, ZkAcl, ZkOp};
use znodes::znode::path;

const CLUSTER: &str = "MkU3OEVBNTcwNTJENDM2Qg";

/// Longer than a session, and than any delay between two retries.
pub const A_WHILE: Duration = Duration::from_secs(60);

/// Creates a znode without access control, as Kafka's brokers do.
pub fn create(path: &str, data: &str) -> ZkOp {
    ZkOp::create(path, data.to_owned(), ZkAcl::world_all())
}

/// Announces a change to brokers, with a znode whose name begins with `prefix`.
pub fn announce(prefix: &str, data: &str) -> ZkOp {
    let path = prefix.to_owned();
    let data = data.to_owned().into();
    ZkOp::Create { path, data, acl: ZkAcl::world_all(), mode: CreateMode::PersistentSequential }
}

/// A controller that is the leader.
pub struct LeadingController {
    /// Its connection to ZooKeeper.
    pub store: Arc<ZkStore>,
    /// The handle of its migration.
    pub handle: MigrationHandle,
    /// How its clients change metadata.
    pub writer: MetadataWriter,
    running: [JoinHandle<()>; 2],
}

/// The cluster. Run it in a runtime with paused time.
pub struct InMemoryCluster {
    /// The ZooKeeper that the brokers write to.
    pub zookeeper: FakeZooKeeper,
    /// The quorum's metadata log.
    pub log: MemLog,
    /// Whether the next controller is to take over brokers without migration settings.
    pub brokers_write: bool,
    led: Option<LeadingController>,
    leaders: i32,
}

fn not_written(error: zk_session::ZkError) -> Failure {
    Failure::failed("the in-memory ZooKeeper refuses something").because(&error)
}

impl InMemoryCluster {
    /// A cluster with the topic `t`, an empty access list of the cluster, and the znodes in `more`. If `brokers_write`,
    /// its brokers have no migration settings and write to ZooKeeper themselves.
    ///
    /// # Errors
    /// A znode can't be created, or the cluster can't be migrated.
    pub async fn with(more: Vec<ZkOp>, brokers_write: bool) -> Result<Self, Failure> {
        let zookeeper = FakeZooKeeper::new();
        let first = ["/cluster", "/brokers", "/brokers/ids", "/brokers/topics"];
        let containers: Vec<String> = path::containers().filter(|path| !first.contains(&path.as_str())).collect();
        let mut znodes: Vec<ZkOp> = first.into_iter().map(|path| create(path, "")).collect();
        znodes.extend(containers.iter().map(|path| create(path, "")));
        znodes.extend([
            create("/controller_epoch", "1"),
            create("/cluster/id", &format!(r#"{{"version":"1","id":"{CLUSTER}"}}"#)),
            create("/config/topics/t", r#"{"version":1,"config":{"retention.ms":"1"}}"#),
            create("/brokers/topics/t", r#"{"version":3,"topic_id":"AQIDBAUGBwieN3m5f0p8FQ","partitions":{"0":[1]}}"#),
            create("/kafka-acl/Cluster/kafka-cluster", r#"{"version":1,"acls":[]}"#),
        ]);
        zookeeper.foreign(znodes).map_err(not_written)?;
        zookeeper.foreign(more).map_err(not_written)?;
        let mut this = Self { zookeeper, log: MemLog::new(), led: None, leaders: 0, brokers_write };
        this.lead().await?;
        Ok(this)
    }

    /// Makes another controller the leader. Returns once it is in dual-write.
    ///
    /// # Errors
    /// It does not reach dual-write.
    pub async fn lead(&mut self) -> Result<(), Failure> {
        self.leaders += 1;
        let id = NodeId(3000 + self.leaders % 2);
        let voters: BTreeSet<NodeId> = [3000, 3001].map(NodeId).into();
        let quorum = QuorumIdentity { cluster_id: CLUSTER.into(), log_id: "log".into() };
        let mut options = ZkStoreOptions::new(quorum, voters);
        options.brokers_write = self.brokers_write;
        let store = Arc::new(ZkStore::new(Arc::new(self.zookeeper.connector()), options));
        let log: Arc<dyn MetadataLog> = Arc::new(self.log.clone());
        let mut options = MigrationOptions::new(CLUSTER);
        options.service = BrokerServiceKind::UnservedAccepted;
        let builder = Migration::builder(options, Arc::clone(&log), Arc::clone(&store)).sole_voter(id);
        let built = builder.brokers(Box::new(store.broker_ids()), Arc::<ZkStore>::clone(&store)).build();
        let (migration, handle) =
            built.map_err(|error| Failure::failed("no migration can be built").because(&error))?;
        let gate = Gate::over(&log.image(), DivergenceBudget::default());
        let writer = MetadataWriter::new(Arc::clone(&log), gate.clone(), WriteLocks::default());
        let writer = writer.sharing_settings(handle.clone(), self.brokers_write);
        let status = handle.watch();
        let running = [
            tokio::spawn(async move { drop(migration.run().await) }),
            tokio::spawn(async move { drop(gate.follow(status, log).await) }),
        ];
        self.log.elect(id);
        self.led = Some(LeadingController { store, writer, handle, running });
        self.wait_until_in_step().await
    }

    /// The controller that leads.
    ///
    /// # Errors
    /// No controller leads.
    pub fn find_leader(&self) -> Result<&LeadingController, Failure> {
        self.led.as_ref().ok_or_else(|| Failure::failed("no controller leads"))
    }

    /// Waits until the leader is in dual-write and ZooKeeper has the whole log.
    ///
    /// # Errors
    /// It takes longer than any simulated failure lasts.
    pub async fn wait_until_in_step(&self) -> Result<(), Failure> {
        let mut status = self.find_leader()?.handle.watch();
        let reached = status.wait_for(|status| {
            let at = Some(self.log.image().position());
            status.state == DriverState::DualWrite && status.dual_write.confirmed && status.store_position == at
        });
        if tokio::time::timeout(10 * A_WHILE, reached).await.is_err() {
            let why = format!("{:?}", self.find_leader()?.handle.watch().borrow().clone());
            return Err(Failure::failed("ZooKeeper and the log are never in step").why(why));
        }
        Ok(())
    }

    /// Ends the leader's process. Requests on their way are lost.
    ///
    /// # Errors
    /// No controller leads.
    pub async fn die(&mut self) -> Result<(), Failure> {
        self.find_leader()?;
        for session in self.zookeeper.sessions() {
            self.zookeeper.expire(session);
        }
        for task in self.led.take().iter().flat_map(|led| &led.running) {
            task.abort();
        }
        self.log.resign();
        tokio::time::sleep(A_WHILE).await;
        Ok(())
    }

    /// Changes settings as a client of the controller.
    ///
    /// # Errors
    /// The controller refuses, or does not answer in time.
    pub async fn ask_for(
        &self,
        records: impl Fn(&MetadataImage) -> Vec<MetadataRecord> + Send + Sync,
    ) -> Result<(), Failure> {
        let decide = |image: &MetadataImage| Ok(ControllerResult { records: records(image), answer: () });
        let answer = self.find_leader()?.writer.write(WriteClass::Settings, decide).await;
        answer.map_err(|error| Failure::failed("a change is refused").why(format!("{error:?}")))
    }

    /// The metadata that both sides agree on once no change is on its way.
    ///
    /// # Errors
    /// The two sides keep differing.
    pub async fn read_image(&self) -> Result<MetadataImage, Failure> {
        self.wait_until_in_step().await?;
        let held = self.find_leader()?.handle.hold().await;
        let held = held.map_err(|error| Failure::failed("dual writing does not stand still").because(&error))?;
        Ok(held.image.clone())
    }
}
