//! The processes of our three controllers, their elections, and their way to ZooKeeper.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use broker_service::serve::{AdvertisedListener, RelayEndpoints, RelayListener};
use checks::ControllerFacts;
use controller_engine::{BrokerServiceOptions, Controller, ControllerOptions};
use data_directory::data_dir::DataDir;
use diagnostics::Failure;
use kafka_config::{Properties, SecurityProtocol};
use kafka_wire::client::ChannelSecurity;
use kafka_wire::server::ListenerSecurity;
use metadata_core::contract::MemLog;
use metadata_core::id::NodeId;
use metadata_core::image::ListenerEndpoint;
use metadata_core::log::MetadataLog as _;
use stand_ins::seed::SeededRandom;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};
use zk_session::SessionId;
use zk_session::config::ZkSettings;

use super::broker::PORT;
use super::member::{MemberGossip, SimMember};
use super::network::{HostNetwork, SimWires, host_of};
use super::{draw_one, draw_seconds};
use crate::content::{self, CLUSTER_ID};
use crate::net::{NodeLink, SimNetwork};
use crate::process::SimProcess;
use crate::quorum::{CallFate, SimLog, SimQuorum};
use crate::session::SimConnector;
use crate::world::VOTERS;

/// The name of the brokers' listener.
const LISTENER: &str = "PLAINTEXT";

/// The port for brokers in KRaft mode. Those in ZooKeeper mode use the same as among themselves.
const QUORUM_PORT: u16 = 9093;

/// How long a quorum is without a leader that works before it elects another.
const ELECTED_AFTER: Duration = Duration::from_secs(2);

/// The brokers' `controller.quorum.voters`.
pub(super) fn quorum_addresses() -> BTreeMap<i32, String> {
    VOTERS.map(|id| (id.0, format!("{}:{QUORUM_PORT}", host_of(id.0)))).into()
}

/// One run of a controller.
pub(super) struct ControllerRun {
    pub(super) process: Arc<SimProcess>,
    /// Set once it has started.
    controller: Arc<OnceLock<Arc<Controller>>>,
    /// Returns why the controller exits.
    task: JoinSet<String>,
}

impl ControllerRun {
    pub(super) fn controller(&self) -> Option<&Arc<Controller>> {
        self.controller.get()
    }
}

pub(super) struct SimControllers {
    net: Arc<SimNetwork>,
    wires: Arc<SimWires>,
    pub(super) quorum: SimQuorum,
    gossip: MemberGossip,
    random: SeededRandom,
    folder: tempfile::TempDir,
    settings: ZkSettings,
    pub(super) nodes: BTreeMap<NodeId, ControllerRun>,
    /// When each controller that does not run is started.
    starts: BTreeMap<NodeId, Instant>,
    /// Whether they are started with `--overrule-zk-governed`.
    pub(super) overrules: bool,
    /// And with `--despite-loss`.
    pub(super) accepts_loss: bool,
    leaderless_since: Instant,
    log_id: String,
}

impl SimControllers {
    /// # Errors
    /// There is no folder for their data directories.
    pub(super) fn new(seed: u64, net: Arc<SimNetwork>, wires: Arc<SimWires>) -> Result<Self, Failure> {
        let mut properties = Properties::default();
        properties.set("zookeeper.connect", "zookeeper:2181");
        let settings = ZkSettings::from_properties(&properties, &|_| Ok(String::new()));
        let mut random = SeededRandom::of(seed, "sim controllers", 0);
        Ok(Self {
            net,
            wires,
            quorum: SimQuorum::new(&VOTERS, MemLog::new(), SeededRandom::of(seed, "sim quorum", 0)),
            gossip: MemberGossip::new(),
            folder: tempfile::tempdir()
                .map_err(|error| Failure::failed(format!("no folder for the controllers: {error}")))?,
            settings: settings.map_err(Failure::from_error)?,
            nodes: BTreeMap::new(),
            starts: VOTERS.map(|id| (id, Instant::now() + draw_seconds(&mut random, 1, 3))).into(),
            random,
            overrules: false,
            accepts_loss: false,
            leaderless_since: Instant::now(),
            log_id: content::quorum().log_id,
        })
    }

    /// Replaces them with new ones, whose log is empty.
    ///
    /// # Errors
    /// As [`Self::new`].
    pub(super) fn replace(&mut self, seed: u64) -> Result<(), Failure> {
        self.kill_all(Duration::ZERO);
        let log_id = self.log_id.chars().rev().collect();
        *self = Self { log_id, ..Self::new(seed, Arc::clone(&self.net), Arc::clone(&self.wires))? };
        Ok(())
    }

    /// The leader, if it runs, is not paused, and knows that it leads.
    pub(super) fn leader(&self) -> Option<(NodeId, &ControllerRun)> {
        let id = self.quorum.leader().leader.filter(|id| self.quorum.knows(*id))?;
        Some((id, self.nodes.get(&id).filter(|node| !node.process.is_paused())?))
    }

    pub(super) fn reaches_zookeeper(&self, id: NodeId) -> bool {
        self.net.link(id) == NodeLink::Up
    }

    fn options(&self, id: NodeId, process: &Arc<SimProcess>) -> ControllerOptions {
        let connector = SimConnector { net: Arc::clone(&self.net), process: Arc::clone(process), node: id };
        let channel = ChannelSecurity::default().over(Arc::new(HostNetwork::new(id.0, process, &self.wires)));
        let advertised =
            |id: NodeId| AdvertisedListener { listener: "CONTROLLER".into(), host: host_of(id.0), port: QUORUM_PORT };
        let among = RelayListener {
            bound_address: None,
            has_custom_principal_builder: false,
            endpoint: ListenerEndpoint { host: host_of(id.0), port: PORT, security_protocol: 0 },
            security: ListenerSecurity::default(),
            uses_mtls: false,
        };
        let brokers = BrokerServiceOptions {
            listen: format!("{}:{QUORUM_PORT}", host_of(id.0)),
            advertised: VOTERS.map(|id| (id, advertised(id))).into(),
            security: ListenerSecurity::default(),
            inter_broker_listener: LISTENER.into(),
            relay_endpoints: Some(RelayEndpoints {
                inter_broker_listener: LISTENER.into(),
                listeners: [(LISTENER.into(), among)].into(),
                channel: channel.clone(),
            }),
            channel,
            facts: ControllerFacts {
                inter_broker_listener: Some(LISTENER.into()),
                relays: SecurityProtocol::of_number(0)
                    .map(|protocol| (LISTENER.into(), protocol))
                    .into_iter()
                    .collect(),
                names_authorizer: true,
                ..ControllerFacts::default()
            },
        };
        let mut options = ControllerOptions::new(Arc::new(connector), self.settings.clone());
        options.brokers = Some(brokers);
        options.overrule_zk_governed = self.overrules;
        options.accepts_loss = self.accepts_loss;
        options
    }

    fn start(&mut self, id: NodeId) {
        let process = Arc::new(SimProcess::new());
        let folder = self.folder.path().join(id.to_string());
        let options = self.options(id, &process);
        self.gossip.announcements.send_modify(|all| drop(all.insert(id, Some(options.announcement()))));
        let log = SimLog { quorum: self.quorum.clone(), id, process: Arc::clone(&process), mutant: None };
        let log = Arc::new(SimMember { log, gossip: self.gossip.clone(), folder: folder.clone() });
        let cluster_id = CLUSTER_ID.to_owned();
        let log_id = self.log_id.clone();
        let data_dir = DataDir { path: folder, node_id: id, cluster_id, log_id, is_new: false };
        let mut node = ControllerRun { process, controller: Arc::default(), task: JoinSet::new() };
        let started = Arc::clone(&node.controller);
        let root = self.folder.path().display().to_string();
        node.task.spawn(async move {
            // If this fails, so does the start.
            _ = std::fs::create_dir_all(&data_dir.path);
            match Controller::start_on(log, options, data_dir).await {
                Ok(controller) => {
                    let controller = started.get_or_init(|| Arc::new(controller));
                    tokio::select! {
                        biased;
                        over = controller.wait_until_over() => match over {
                            Ok(ending) => format!("{ending:?}"),
                            Err(failure) => failure.what().to_owned(),
                        },
                        failure = controller.wait_until_ended() => failure.what().to_owned(),
                    }
                }
                Err(failure) => failure.what().replace(&*root, ""),
            }
        });
        self.nodes.insert(id, node);
    }

    /// Kills a controller, which its service manager starts again after `downtime`.
    pub(super) fn kill(&mut self, id: NodeId, downtime: Duration) {
        self.starts.insert(id, Instant::now() + downtime);
        let Some(node) = self.nodes.remove(&id) else { return };
        node.process.kill();
        if let Some(controller) = node.controller().cloned() {
            // Its ports no longer answer, but this ends the tasks that would wake up for ever.
            tokio::spawn(async move { timeout(Duration::from_secs(1), controller.stop()).await });
        }
        if self.quorum.leader().leader == Some(id) {
            self.quorum.vacate();
        }
        self.quorum.crash(id);
        self.gossip.announcements.send_modify(|all| drop(all.insert(id, None)));
        self.end_sessions(id);
    }

    pub(super) fn kill_all(&mut self, downtime: Duration) {
        for id in VOTERS {
            self.kill(id, downtime);
        }
    }

    fn end_sessions(&self, id: NodeId) {
        let ended: Vec<_> = self.net.state().sessions.extract_if(.., |_, owner| owner.node == id).collect();
        for (session, _) in ended {
            self.net.zookeeper.disconnect(SessionId(session));
            self.net.zookeeper.expire(SessionId(session));
        }
    }

    /// Cuts all controllers off from ZooKeeper, or connects them again.
    pub(super) fn set_zookeeper_link(&self, link: NodeLink) {
        for id in VOTERS {
            self.net.state().links.insert(id, link);
            if link != NodeLink::Up {
                self.end_sessions(id);
            }
        }
    }

    /// Starts the controllers that are due, and elects a leader if there is none.
    pub(super) fn supervise(&mut self) {
        let is_rolled_back = self.quorum.agreed().seal == Some(store_kraft::QuorumSeal::RolledBack);
        for id in VOTERS {
            if let Some(end) = self.nodes.get_mut(&id).and_then(|node| node.task.try_join_next()) {
                let end = end.unwrap_or_else(|panic| panic.to_string());
                self.net.state().trace.add_event(format_args!("controller {id} exits: {end}"));
                self.kill(id, Duration::from_secs(if is_rolled_back { 3600 } else { 5 }));
            } else if !self.nodes.contains_key(&id) && self.starts.get(&id).is_some_and(|at| *at <= Instant::now()) {
                self.start(id);
            }
        }
        let awake: Vec<_> =
            self.nodes.iter().filter(|(_, node)| !node.process.is_paused()).map(|(id, _)| *id).collect();
        let leader = self.quorum.leader().leader;
        let has_majority = awake.len() > VOTERS.len() / 2;
        if has_majority && leader.is_some_and(|id| awake.contains(&id)) {
            self.leaderless_since = Instant::now();
        } else if self.leaderless_since.elapsed() >= ELECTED_AFTER {
            self.quorum.vacate();
            if let Some(id) = draw_one(&mut self.random, &awake)
                && has_majority
            {
                let epoch = self.quorum.elect(id).epoch;
                self.net.state().trace.add_event(format_args!("controller {id} leads in epoch {epoch}"));
            }
        }
    }

    /// Lets ZooKeeper and the quorum answer the controllers, and calls `judge` after each change. Returns whether there
    /// was any request.
    pub(super) fn carry_out_requests(&mut self, mut judge: impl FnMut(&SimQuorum)) -> bool {
        let zookeeper = &self.net.zookeeper;
        let mut is_busy = false;
        for session in zookeeper.sessions() {
            for _ in 0..zookeeper.held(session) {
                let before = zookeeper.multi_count();
                zookeeper.release_some(session, 1);
                if zookeeper.multi_count() > before {
                    judge(&self.quorum);
                }
                is_busy = true;
            }
        }
        for (id, node) in &self.nodes {
            for _ in 0..self.quorum.asked(*id) {
                let before = self.quorum.log().image().position();
                self.quorum.serve(*id, CallFate::Answered);
                if self.quorum.log().image().position() != before {
                    judge(&self.quorum);
                }
                is_busy = true;
            }
            if !node.process.is_paused() {
                self.quorum.apply(*id, true);
                if !self.quorum.knows(*id) {
                    self.quorum.inform_member(*id);
                }
            }
        }
        is_busy
    }
}
