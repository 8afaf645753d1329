//! Three controllers in this process, each with its own connections to the others and to ZooKeeper.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use controller_engine::change::MetadataChange;
use controller_engine::control::ProgressReporter;
use controller_engine::{ComparisonDetail, Controller, ControllerOptions, StatusReport, VerifyReport, inspect_cluster};
use data_directory::data_dir::DataDir;
use diagnostics::Failure;
use kafka_config::Properties;
use local_process::free_port;
use metadata_core::id::NodeId;
use metadata_core::metadata_version::MetadataVersion;
use stand_ins::seed;
use stand_ins::seed::{ClusterBlueprint, PASSWORD_ENCODER_SECRET, SeedOptions};
use store_kraft::{PeerOptions, QuorumTimeouts};
use tempfile::TempDir;
use terminal::{InterruptSignal, ProgressDisplay};
use testbed::local_quorum::{FleetMember, compare_logs};
use testbench::zk_history::{HistoryVerdict, ZkHistory};
use tokio::time::{sleep, timeout};
use zk_servers::proxy::FaultProxy;
use zk_servers::server::{ServerOptions, ZkServer};
use zk_session::ZkSession;
use zk_session::config::{ZkClientConfig, ZkSettings};

use super::proxy::Route;

pub(crate) const PATIENCE: Duration = Duration::from_secs(60);

pub(crate) const IDS: [NodeId; 3] = [NodeId(3000), NodeId(3001), NodeId(3002)];

/// Short election timeouts, because the tests wait for many elections, but long enough that a leader on a busy machine
/// is not deposed.
const TIMEOUTS: QuorumTimeouts = QuorumTimeouts {
    heartbeat: Duration::from_millis(200),
    election_min: Duration::from_millis(1000),
    election_max: Duration::from_millis(2000),
};

/// A ZooKeeper with a cluster in it.
pub(crate) async fn seeded(number: u64) -> (ZkServer, ZkSettings) {
    let server = ZkServer::start(ServerOptions::default()).await.unwrap();
    let text = format!(
        "zookeeper.connect={}\npassword.encoder.secret={PASSWORD_ENCODER_SECRET}\nzookeeper.session.timeout.ms=4000\n\
         zookeeper.connection.timeout.ms=2000\n",
        server.address()
    );
    let properties = Properties::parse(&text).unwrap();
    let settings = ZkSettings::from_properties(&properties, &|_| unreachable!("no file is named")).unwrap();
    let options = SeedOptions { topics: 20, partitions_per_topic: 3, seed: number, ..SeedOptions::default() };
    let blueprint = ClusterBlueprint::new(options).unwrap();
    // The short timeouts are meant for the controllers, and a server that has just started may need longer.
    let patient = ZkClientConfig::from_connect_string(&server.address()).unwrap();
    let session = patient.connector().unwrap().connect().await.unwrap();
    seed::write(session.as_ref(), &blueprint, false, &ProgressDisplay::hidden(), &InterruptSignal::never())
        .await
        .unwrap();
    (server, settings)
}

pub(crate) struct Trio {
    folder: TempDir,
    settings: ZkSettings,
    cluster_id: String,
    to_zookeeper: BTreeMap<NodeId, FaultProxy>,
    ports: BTreeMap<NodeId, SocketAddr>,
    ways: BTreeMap<(NodeId, NodeId), Route>,
    controllers: BTreeMap<NodeId, Arc<Controller>>,
    server: ZkServer,
}

/// What a controller is cut off from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum From {
    Peers,
    ZooKeeper,
    Both,
}

impl Trio {
    /// Starts all controllers, and waits until one is in dual-write.
    pub(crate) async fn dual_writing(number: u64) -> Self {
        Self::formed(number).await.started().await
    }

    /// The same, for a trio that has not been started.
    pub(crate) async fn started(self) -> Self {
        let mut trio = self;
        for id in IDS {
            trio.start(id).await;
        }
        trio.leader().await;
        trio
    }

    /// Three controllers that have not been started yet.
    pub(crate) async fn formed(number: u64) -> Self {
        let (server, settings) = seeded(number).await;
        let mut to_zookeeper = BTreeMap::new();
        let mut ports = BTreeMap::new();
        for id in IDS {
            to_zookeeper.insert(id, FaultProxy::start(server.socket_address()).await.unwrap());
            ports.insert(id, SocketAddr::from(([127, 0, 0, 1], free_port().unwrap())));
        }
        let mut ways = BTreeMap::new();
        for from in IDS {
            for to in IDS.into_iter().filter(|to| *to != from) {
                ways.insert((from, to), Route::to(ports[&to]).await);
            }
        }
        let cluster_id = inspect_cluster(settings.client.connector().unwrap().as_ref()).await.unwrap().cluster_id;
        Self {
            folder: tempfile::tempdir().unwrap(),
            settings,
            cluster_id,
            to_zookeeper,
            ports,
            ways,
            controllers: BTreeMap::new(),
            server,
        }
    }

    pub(crate) fn data_dir(&self, id: NodeId) -> PathBuf {
        self.folder.path().join(id.to_string())
    }

    pub(crate) fn options(&self, id: NodeId) -> ControllerOptions {
        let proxied = ZkClientConfig::from_connect_string(&self.to_zookeeper[&id].address()).unwrap();
        let client = ZkClientConfig { connect: proxied.connect, ..self.settings.client.clone() };
        let address = |to: NodeId| match self.ways.get(&(id, to)) {
            Some(way) => way.address.to_string(),
            None => self.ports[&to].to_string(),
        };
        let voters = IDS.into_iter().map(|to| (to, address(to))).collect();
        let mut peers = PeerOptions::new(self.ports[&id].to_string(), voters);
        peers.timeouts = TIMEOUTS;
        // All use the same settings, but each has its own connection.
        let mut options = ControllerOptions::new(client.connector().unwrap(), self.settings.clone());
        options.unserved_brokers = true;
        options.peers = Some(peers);
        options
    }

    pub(crate) async fn start(&mut self, id: NodeId) {
        self.start_with(id, self.options(id)).await;
    }

    pub(crate) async fn start_with(&mut self, id: NodeId, options: ControllerOptions) {
        let path = self.data_dir(id);
        let dir = DataDir::prepare(&path, id, &self.cluster_id, MetadataVersion::V3_9_IV0).unwrap();
        self.controllers.insert(id, Arc::new(Controller::start(options, dir).await.unwrap()));
    }

    pub(crate) async fn stop(&mut self, id: NodeId) {
        self.controllers.remove(&id).unwrap().stop().await.unwrap();
    }

    /// Stops all controllers, in whatever state they are. The leader stops last, so that no successor claims ZooKeeper.
    pub(crate) async fn stopped(mut self) -> Self {
        let mut leaders = Vec::new();
        for (_, controller) in std::mem::take(&mut self.controllers) {
            if leads(&controller.read_status().await) {
                leaders.push(controller);
            } else {
                controller.stop().await.unwrap();
            }
        }
        for leader in leaders {
            leader.stop().await.unwrap();
        }
        self
    }

    /// The reason why a controller refuses to start.
    pub(crate) async fn refused(&self, id: NodeId) -> Failure {
        let path = self.data_dir(id);
        let dir = DataDir::prepare(&path, id, &self.cluster_id, MetadataVersion::V3_9_IV0).unwrap();
        match Controller::start(self.options(id), dir).await {
            Ok(_) => panic!("it starts"),
            Err(failure) => failure,
        }
    }

    pub(crate) async fn session(&self) -> Arc<dyn ZkSession> {
        self.settings.client.connector().unwrap().connect().await.unwrap()
    }

    pub(crate) fn of(&self, id: NodeId) -> &Controller {
        &self.controllers[&id]
    }

    pub(crate) fn cut(&self, id: NodeId, from: From) {
        if from != From::ZooKeeper {
            for route in self.ways_of(id) {
                route.cut();
            }
        }
        if from != From::Peers {
            self.to_zookeeper[&id].set_frozen(true);
        }
    }

    /// Repairs the connections. Requests that were on their way are lost, as behind a router that restarted.
    pub(crate) fn repair(&self, id: NodeId, from: From) {
        if from != From::ZooKeeper {
            for route in self.ways_of(id) {
                route.repair();
            }
        }
        if from != From::Peers {
            self.to_zookeeper[&id].set_frozen(false);
            self.to_zookeeper[&id].cut_all();
        }
    }

    fn ways_of(&self, id: NodeId) -> impl Iterator<Item = &Route> {
        self.ways.iter().filter(move |((from, to), _)| *from == id || *to == id).map(|(_, way)| way)
    }

    /// The connection from one controller to another.
    pub(crate) fn way(&self, from: NodeId, to: NodeId) -> &Route {
        &self.ways[&(from, to)]
    }

    /// Waits until a running controller is in dual-write and ZooKeeper is up to date.
    pub(crate) async fn leader(&self) -> NodeId {
        self.leader_among(&IDS).await
    }

    pub(crate) async fn leader_among(&self, ids: &[NodeId]) -> NodeId {
        let looking = async {
            loop {
                for id in ids {
                    let Some(controller) = self.controllers.get(id) else { continue };
                    if dual_writes(&controller.read_status().await) {
                        return *id;
                    }
                }
                sleep(Duration::from_millis(50)).await;
            }
        };
        match timeout(PATIENCE, looking).await {
            Ok(id) => id,
            Err(_) => panic!("no controller dual-writes: {:#?}", self.words().await),
        }
    }

    pub(crate) async fn words(&self) -> Vec<String> {
        let mut words = Vec::new();
        for (id, controller) in &self.controllers {
            let status = controller.read_status().await;
            words.push(format!("{id}: {:?} {:?} {:?}", status.driver_state, status.reason, status.quorum));
        }
        words
    }

    /// Waits until a controller's status meets the condition.
    pub(crate) async fn until(&self, id: NodeId, what: &str, is_so: impl Fn(&StatusReport) -> bool) -> StatusReport {
        let waiting = async {
            loop {
                let status = self.of(id).read_status().await;
                if is_so(&status) {
                    return status;
                }
                sleep(Duration::from_millis(50)).await;
            }
        };
        match timeout(PATIENCE, waiting).await {
            Ok(status) => status,
            Err(_) => panic!("{what}: {:#?}", self.words().await),
        }
    }

    /// Creates a topic through a controller.
    pub(crate) async fn make(&self, id: NodeId, topic: &str) -> Result<(), Failure> {
        self.of(id).change(&topic_named(topic)).await.map(drop)
    }

    /// Creates a topic at whichever of these controllers leads. A busy machine may cause another election at any
    /// moment, and only that excuses a failure.
    pub(crate) async fn make_at_leader(&self, among: &[NodeId], prefix: &str) {
        let find_leader = async || {
            let leader = self.leader_among(among).await;
            (leader, self.of(leader).read_status().await.quorum.unwrap().epoch)
        };
        for _ in 0..3 {
            let (leader, epoch) = find_leader().await;
            let Err(failure) = self.make(leader, &format!("{prefix}-{epoch}")).await else { return };
            assert_ne!(find_leader().await.1, epoch, "{failure:#?}");
        }
        panic!("the leader keeps changing: {:#?}", self.words().await);
    }

    /// Waits until all running controllers have the whole log, and compares every znode at the leader.
    pub(crate) async fn settles(&self) -> VerifyReport {
        let leader = self.leader().await;
        let end = self.of(leader).read_status().await.log_end_offset;
        for id in self.controllers.keys() {
            self.until(*id, "it has the whole log", |status| status.log_end_offset >= end).await;
        }
        let (reporter, _reports) = ProgressReporter::new();
        let verified =
            self.of(leader).verify(ComparisonDetail { differences_max: 10, secrets: false }, &reporter).await.unwrap();
        assert_eq!(verified.total.divergent, 0, "{verified:#?}");
        assert!(verified.total.compared > 100);
        verified
    }

    /// Gives each controller a session timeout of a minute, so that its requests still arrive after others have taken
    /// over.
    pub(crate) fn with_long_sessions(mut self) -> Self {
        self.settings.client.session_timeout = Duration::from_secs(60);
        self
    }

    /// Holds back the requests of a controller to ZooKeeper from now on. Replies still pass, because a controller that
    /// waits for the answer to a barrier sends no write.
    pub(crate) fn hold_requests(&self, id: NodeId) {
        self.to_zookeeper[&id].set_holding_requests(true);
    }

    pub(crate) async fn until_a_write_is_held(&self, id: NodeId) {
        let held = async {
            while self.to_zookeeper[&id].multis_held() == 0 {
                sleep(Duration::from_millis(10)).await;
            }
        };
        timeout(PATIENCE, held).await.unwrap();
    }

    /// Delivers the requests that were held back.
    pub(crate) fn release(&self, id: NodeId) {
        self.to_zookeeper[&id].set_holding_requests(false);
    }

    pub(crate) async fn until_refused(&self, id: NodeId) {
        let refused = async {
            while !self.judged().bounced.contains_key(&id) {
                sleep(Duration::from_millis(50)).await;
            }
        };
        timeout(PATIENCE, refused).await.unwrap();
    }

    /// Checks in ZooKeeper's own transaction log that only one controller wrote at a time.
    pub(crate) fn judged(&self) -> HistoryVerdict {
        judged(&self.server)
    }

    /// Stops all controllers, and compares their logs byte by byte.
    pub(crate) async fn end(mut self) {
        for (_, controller) in std::mem::take(&mut self.controllers) {
            controller.stop().await.unwrap();
        }
        let members: Vec<_> = IDS.into_iter().map(|id| FleetMember { id, data_dir: self.data_dir(id) }).collect();
        assert!(compare_logs(&members).unwrap().batches > 0);
        self.judged();
    }
}

pub(crate) fn judged(server: &ZkServer) -> HistoryVerdict {
    let judgement = HistoryVerdict::of(&ZkHistory::read(server.folder()).unwrap(), "");
    assert_eq!(judgement.broken, [""; 0]);
    assert!(!judgement.claims.is_empty());
    judgement
}

pub(crate) fn topic_named(name: &str) -> MetadataChange {
    MetadataChange::CreateTopic {
        name: name.to_owned(),
        partitions: 1,
        replication_factor: 1,
        configs: BTreeMap::new(),
    }
}

/// Whether it leads, as far as it knows, and ZooKeeper is up to date.
pub(crate) fn dual_writes(status: &StatusReport) -> bool {
    leads(status) && status.driver_state == Some(migration::DriverState::DualWrite) && status.lag_records == Some(0)
}

fn leads(status: &StatusReport) -> bool {
    status.quorum.as_ref().is_some_and(|quorum| quorum.leader == Some(status.node_id))
}
