//! Stand-in brokers, which behave towards a controller like a cluster of Kafka 3.9, but without Java and without
//! messages.
//!
//! [`StandIns`] are brokers without migration settings, in this process. Each has a ZooKeeper session with its znode,
//! and a listener where it answers requests of controllers and clients. It leads and follows partitions as its
//! controller demands, requests ISR changes and producer ids, and takes part in elections of a controller. So their
//! behaviour shows whether a takeover works, and a broker with a [`FaultTrigger`] misbehaves. They can shut down, die,
//! and be restarted in KRaft mode.
//!
//! Their state is pure: `memory`, which consists of `metadata` (what clients see), `replicas` and `producer_ids`. The
//! I/O is in `serve` (requests to a broker), `ask` (requests to its controller), `zookeeper`, and `member` (a broker
//! that knows the controllers). There may be hundreds of brokers with a million partitions each, so `told` and
//! `log_view` store shared state only once.
//!
//! Limitation: a broker that is elected changes no metadata. It announces itself to the others as the controller, and
//! answers their requests with an error that makes them try again.

mod awareness;
mod controller_requests;
mod controllers;
mod fault;
mod frame;
mod log_view;
mod member;
mod memory;
mod metadata;
mod observer;
mod producer_ids;
mod replicas;
mod serve;
mod settings;
#[cfg(test)]
mod tests;
mod update_cache;
mod world;
mod zookeeper;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use diagnostics::Failure;
use kafka_config::Properties;
use kafka_protocol::messages::{ApiKey, BrokerId, TopicName};
use kafka_protocol::protocol::StrBytes;
use kafka_wire::network::TcpTransport;
use local_process::free_port;
use metadata_core::image::MetadataImage;
use parking_lot::{Mutex, MutexGuard};
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use zk_session::ZkConnector;

use self::awareness::LastComparison;
pub use self::awareness::MetadataLag;
pub use self::controllers::ControllerAddresses;
pub use self::fault::{FaultBehaviour, FaultTrigger};
pub use self::frame::RequestFrame;
pub use self::log_view::LogView;
use self::member::QuorumClient;
pub use self::member::registration;
use self::memory::BrokerMemory;
use self::metadata::{BrokerAddress, CachedPartition, CachedTopic, CachedTopics, MetadataCache};
pub use self::producer_ids::ProducerIds;
pub use self::replicas::push_to_topic;
pub use self::settings::{api_versions, describe};
use self::world::{NO_EPOCH, StandInWorld};
use self::zookeeper::{ZkMembership, read_cluster_id, read_topics};
use crate::seed::SeedBroker;

/// The name of the inter-broker listener, which is the only one.
const LISTENER: &str = "PLAINTEXT";

/// When all brokers were started, according to their znodes: a day in 2024.
const STARTED_MS: i64 = 1_704_067_200_000;

/// Number of partitions in each topic that brokers know and ZooKeeper does not.
const FORGOTTEN_PER_TOPIC: u32 = 1_000;

/// Pause between two checks whether a broker was elected.
const LOOK_EVERY: Duration = Duration::from_millis(10);

struct StandInBroker {
    id: BrokerId,
    address: BrokerAddress,
    memory: Mutex<BrokerMemory>,
    /// The last offset of the metadata log that it has read.
    read: AtomicI64,
    world: Arc<StandInWorld>,
}

impl StandInBroker {
    fn memory(&self) -> MutexGuard<'_, BrokerMemory> {
        self.memory.lock()
    }

    async fn listen(&self) -> Result<TcpListener, Failure> {
        let at = format!("{}:{}", self.address.host, self.address.port);
        let listening = TcpListener::bind(&at).await;
        listening.map_err(|error| Failure::failed(format!("a stand-in can't listen at {at}")).because(&error))
    }
}

/// The state that all brokers with the quorum's controllers share.
struct SharedQuorumState {
    controllers: Arc<ControllerAddresses>,
    log: Arc<LogView>,
    _following: JoinSet<()>,
}

/// Running brokers. They end when this is dropped.
pub struct StandIns {
    cluster_id: String,
    all: Arc<[Arc<StandInBroker>]>,
    /// The tasks of each running broker. A broker that is down has no entry.
    running: Mutex<BTreeMap<i32, JoinSet<()>>>,
    quorum: OnceLock<SharedQuorumState>,
    compared: Mutex<LastComparison>,
    /// The last comparison of leaders only.
    leaders_compared: Mutex<LastComparison>,
    runs: AtomicU64,
}

impl StandIns {
    /// Starts brokers 1 to `count`, inclusive, in the cluster of this ZooKeeper, and lets them elect a controller. They
    /// know its topics, and in addition `forgotten` partitions, rounded up to a thousand, of topics that were deleted
    /// long ago.
    ///
    /// # Errors
    /// There is no cluster, a broker with one of these ids is registered, ZooKeeper can't be reached, or no port is
    /// free.
    pub async fn start(connector: Arc<dyn ZkConnector>, count: i32, forgotten: u32) -> Result<Self, Failure> {
        let session = connector.connect().await?;
        let cluster_id = read_cluster_id(session.as_ref()).await?;
        let topics = read_topics(session.as_ref()).await?;
        let mut known = topics.clone();
        known.extend((0..forgotten.div_ceil(FORGOTTEN_PER_TOPIC)).map(forgotten_topic));
        let world = Arc::<StandInWorld>::default();
        let broker = |id| {
            // Reserved, so that a restarted broker finds its port free.
            let port = free_port().map_err(|error| Failure::failed("there is no free port").because(&error))?;
            let address = BrokerAddress { host: StrBytes::from_static_str("127.0.0.1"), port: port.into() };
            let metadata = MetadataCache::new(&cluster_id, LISTENER, known.clone());
            let memory = Mutex::new(BrokerMemory::new(id, metadata, &topics));
            Ok(Arc::new(StandInBroker { id, address, memory, read: AtomicI64::default(), world: Arc::clone(&world) }))
        };
        let all = (1..=count).map(BrokerId).map(broker).collect::<Result<Arc<[_]>, Failure>>()?;
        let started = Self {
            cluster_id,
            all,
            running: Mutex::default(),
            quorum: OnceLock::new(),
            compared: Mutex::default(),
            leaders_compared: Mutex::default(),
            runs: AtomicU64::default(),
        };
        for broker in started.all.iter() {
            let running = started.run_in_zookeeper_mode(broker, &connector).await?;
            started.running().insert(broker.id.0, running);
        }
        started.wait_for_election().await;
        Ok(started)
    }

    async fn run_in_zookeeper_mode(
        &self,
        broker: &Arc<StandInBroker>,
        connector: &Arc<dyn ZkConnector>,
    ) -> Result<JoinSet<()>, Failure> {
        let mut running = JoinSet::new();
        running.spawn(serve::serve(Arc::clone(broker), broker.listen().await?));
        let port = u16::try_from(broker.address.port).unwrap_or_default();
        let session = connector.connect().await?;
        let connector = Arc::clone(connector);
        let all = Arc::clone(&self.all);
        let registration = SeedBroker::listening(broker.id.0, &broker.address.host, port, STARTED_MS);
        let own = ZkMembership { broker: Arc::clone(broker), all, registration, connector, session };
        own.register().await?;
        broker.world.note_following(broker.id, NO_EPOCH);
        running.spawn(async move {
            let id = own.broker.id.0;
            let failure = own.keep().await;
            tracing::error!(broker = id, %failure, "a stand-in is no longer registered");
        });
        running.spawn(controller_requests::request_isr_changes(Arc::clone(broker)));
        running.spawn(controller_requests::request_producer_ids(Arc::clone(broker)));
        Ok(running)
    }

    fn running(&self) -> MutexGuard<'_, BTreeMap<i32, JoinSet<()>>> {
        self.running.lock()
    }

    /// Waits until all know a controller, and makes them remember it as one that they have sent requests to.
    async fn wait_for_election(&self) {
        while !self.all.iter().all(|broker| broker.memory().remember_the_controller()) {
            sleep(LOOK_EVERY).await;
        }
    }

    fn of(&self, id: i32) -> Option<&Arc<StandInBroker>> {
        self.all.iter().find(|broker| broker.id.0 == id)
    }

    fn find_broker(&self, id: i32) -> Result<&Arc<StandInBroker>, Failure> {
        self.of(id).ok_or_else(|| Failure::usage(format!("there is no stand-in {id}")))
    }

    /// Sets or removes the fault of a broker.
    pub fn set_fault(&self, id: i32, fault: Option<FaultTrigger>) {
        if let Some(broker) = self.of(id) {
            broker.memory().fault = fault;
        }
    }

    /// Has a broker report that it was started with this file. It does not act on those settings.
    pub fn set_file(&self, id: i32, file: Properties) {
        if let Some(broker) = self.of(id) {
            broker.memory().description.file = file;
        }
    }

    /// Has all brokers announce no later version of any request, so that they pass for an older release.
    pub fn limit_versions(&self, max_inclusive: i16) {
        for broker in self.all.iter() {
            broker.memory().description.version_max_inclusive = Some(max_inclusive);
        }
    }

    /// Followers that were behind when the brokers were started keep up from now on.
    pub fn keep_up(&self) {
        for broker in self.all.iter() {
            broker.memory().replicas.keep_up();
        }
    }

    /// The ids of the running brokers that report this controller to their clients.
    pub fn governed_by(&self, controller: i32) -> Vec<i32> {
        let alive = self.alive();
        let governed = self.all.iter().filter(|broker| broker.memory().metadata.controller().0 == controller);
        governed.map(|broker| broker.id.0).filter(|id| alive.binary_search(id).is_ok()).collect()
    }

    /// Whether one of them is the controller, according to ZooKeeper.
    pub fn govern_themselves(&self) -> bool {
        self.all.iter().any(|broker| broker.memory().is_controller)
    }

    /// The address to which a broker sends this kind of request to its controller, `host:port`; `None` if it would have
    /// to look up the controller first, or there is no such broker.
    pub fn asks_at(&self, id: i32, request: ApiKey) -> Option<String> {
        self.of(id)?.memory().remembered(request as i16)
    }

    /// The id of their cluster.
    pub fn cluster_id(&self) -> &str {
        &self.cluster_id
    }

    /// The ids of the running brokers in ZooKeeper mode.
    pub fn in_zookeeper_mode(&self) -> Vec<i32> {
        let in_zookeeper_mode = |id: &i32| self.of(*id).is_some_and(|broker| !broker.memory().in_kraft_mode);
        self.alive().into_iter().filter(in_zookeeper_mode).collect()
    }

    /// The ids of the running brokers, in either mode.
    pub fn alive(&self) -> Vec<i32> {
        self.running().keys().copied().collect()
    }

    /// Starts to read the log of these controllers, given with their `host:port` for KRaft-mode brokers. A second call
    /// changes nothing.
    pub fn connect_to_controllers(&self, addresses: BTreeMap<i32, String>) {
        self.quorum.get_or_init(|| {
            let controllers = Arc::new(ControllerAddresses::new(&self.cluster_id, addresses, Arc::new(TcpTransport)));
            let log = Arc::<LogView>::default();
            let mut following = JoinSet::new();
            let view = Arc::clone(&log);
            let of = Arc::clone(&controllers);
            // It is not a broker, and controllers don't count it as one.
            following.spawn(async move { view.follow(BrokerId(-1), of, Duration::MAX).await });
            SharedQuorumState { controllers, log, _following: following }
        });
    }

    /// The image of the controllers' log, as far as it has been read; empty before the controllers are known.
    pub fn image(&self) -> MetadataImage {
        match self.quorum.get() {
            Some(quorum) => quorum.log.now().image.clone(),
            None => MetadataImage::empty(),
        }
    }

    /// Waits until [`Self::image`] has everything that was committed when this was called.
    pub async fn wait_until_log_read(&self) {
        let called = Instant::now();
        let Some(quorum) = self.quorum.get() else { return };
        while quorum.log.now().complete_at.is_none_or(|at| at < called) {
            sleep(LOOK_EVERY).await;
        }
    }

    /// Shuts a ZooKeeper-mode broker down properly: it stops once its controller has found other leaders.
    ///
    /// # Errors
    /// The controller does not permit it, and the broker keeps running; or there is no such broker.
    pub async fn shut_down(&self, id: i32) -> Result<(), Failure> {
        let broker = self.find_broker(id)?;
        let controllers = broker.memory().controllers.clone();
        let asked = match controllers {
            Some(controllers) => member::shut_down(broker, &controllers).await,
            None => controller_requests::to_shut_down(broker).await,
        };
        asked.map_err(|reason| Failure::failed(format!("broker {id} may not shut down")).because(&reason))?;
        self.die(id).await;
        Ok(())
    }

    /// Kills a broker. ZooKeeper learns of it immediately; with a real broker it would only notice once the session has
    /// expired.
    pub async fn die(&self, id: i32) {
        let running = self.running().remove(&id);
        if let Some(mut running) = running
            && let Some(broker) = self.of(id)
        {
            broker.world.note_leaving(broker.id);
            running.shutdown().await;
        }
    }

    /// Starts a stopped broker in KRaft mode. Returns once the controllers have unfenced it.
    ///
    /// # Errors
    /// There is no such broker, it runs, its port is taken, or the controllers are not known.
    pub async fn start_in_kraft_mode(&self, id: i32) -> Result<(), Failure> {
        let broker = self.find_broker(id)?;
        if self.running().contains_key(&id) {
            return Err(Failure::usage(format!("broker {id} runs already")));
        }
        let metadata = MetadataCache::new(&self.cluster_id, LISTENER, CachedTopics::new());
        let mut memory = BrokerMemory::new(broker.id, metadata, &CachedTopics::new());
        memory.in_kraft_mode = true;
        *broker.memory() = memory;
        let mut running = JoinSet::new();
        running.spawn(serve::serve(Arc::clone(broker), broker.listen().await?));
        self.join_quorum(broker, false)?.start(&mut running).await;
        self.running().insert(id, running);
        Ok(())
    }

    fn join_quorum(&self, broker: &Arc<StandInBroker>, migrates: bool) -> Result<QuorumClient, Failure> {
        let quorum = self.quorum.get().ok_or_else(|| Failure::usage("the brokers know no controllers"))?;
        Ok(QuorumClient {
            broker: Arc::clone(broker),
            controllers: Arc::clone(&quorum.controllers),
            log: Arc::clone(&quorum.log),
            run: self.runs.fetch_add(1, Ordering::Relaxed) + 1,
            migrates,
        })
    }

    /// Gives all brokers migration settings: from now on they register with the controllers, and only send requests to
    /// them. Returns once all have registered.
    ///
    /// # Errors
    /// The controllers are not known.
    pub async fn enable_migration_settings(&self) -> Result<(), Failure> {
        for broker in self.all.iter() {
            let member = self.join_quorum(broker, true)?;
            broker.memory().controllers = Some(Arc::clone(&member.controllers));
            let mut tasks = JoinSet::new();
            member.start(&mut tasks).await;
            // They end with the broker.
            if let Some(running) = self.running().get_mut(&broker.id.0) {
                running.spawn(async move { while tasks.join_next().await.is_some() {} });
            }
        }
        Ok(())
    }

    /// When any of them last took in metadata, from a controller's request or from the log.
    pub fn last_told(&self) -> Option<std::time::Instant> {
        self.all.first()?.world.last_told()
    }

    /// The number of under-replicated partitions, as far as the controllers' log has been read.
    pub fn out_of_sync(&self) -> usize {
        self.quorum.get().map_or(0, |quorum| quorum.log.now().short_count())
    }
}

/// A topic whose deletion the brokers never learned of. No running broker has a replica of it.
fn forgotten_topic(number: u32) -> (TopicName, Arc<CachedTopic>) {
    let none = CachedPartition {
        leader: BrokerId(-1),
        leader_epoch: 0,
        partition_epoch: 0,
        isr: Vec::new(),
        replicas: vec![BrokerId(i32::MAX)],
    };
    let partitions: BTreeMap<_, _> = (0..).zip((0..FORGOTTEN_PER_TOPIC).map(|_| none.clone())).collect();
    let id = uuid::Uuid::from_u64_pair(0x666f_7267_6f74_7465, u64::from(number));
    (TopicName(StrBytes::from_string(format!("forgotten-{number}"))), Arc::new(CachedTopic { id, partitions }))
}
