//! The nodes, and the steps of the simulation.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use async_trait::async_trait;
use diagnostics::Failure;
use metadata_core::contract::{ChangeWorkload, LogMutant, MemLog};
use metadata_core::controllers::{ControllerAnnouncement, ControllerWatch, PeerAnnouncer};
use metadata_core::id::{NodeId, Offset, Position, TimestampMs};
use metadata_core::log::MetadataLog;
use metadata_core::metadata_version::MetadataVersionRange;
use migration::{DriverState, MigrationBuilder, MigrationHandle, MigrationOptions, RetryPolicy};
use stand_ins::contested_setting::ContestedSetting;
use stand_ins::seed::SeededRandom;
use store_zk::{ZkBrokerIds, ZkStore, ZkStoreOptions};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::Instant;
use zk_session::fake::FakeZooKeeper;

use super::brokers::BrokerActivity;
use super::chance::FaultProbabilities;
use super::invariants::{self, SimInvariant};
use super::mistake::OperatorMistake;
use super::mutant::SimMutant;
use super::net::SimNetwork;
use super::process::SimProcess;
use super::quorum::{SimLog, SimQuorum};
use super::session::SimConnector;
use super::store::{SimStore, StoreProbe};
use super::truth::{ClaimTruth, LogTruth};
use super::writers::{ClientPort, SettingWriters};
use super::{HistoryKind, HistoryResult, InvariantViolation, content};

pub(super) const VOTERS: [NodeId; 3] = [NodeId(3000), NodeId(3001), NodeId(3002)];

/// Largest request, in bytes, in histories whose batches take several multis.
const SMALL_REQUESTS: usize = 8 << 10;

/// Maximum number of steps before the faults begin; far fewer are needed.
const SETTLING_STEPS: u32 = 500;

/// One controller, and its current run, if any.
pub(super) struct SimNode {
    pub(super) run: u32,
    pub(super) process: Arc<SimProcess>,
    pub(super) handle: MigrationHandle,
    pub(super) task: JoinHandle<metadata_core::error::Result<()>>,
    /// Where clients request changes of settings.
    pub(super) desk: Option<ClientPort>,
}

/// A controller that is down, and until when.
pub(super) struct NodeOutage {
    pub(super) run: u32,
    pub(super) until: Instant,
}

pub(super) type VoterFlags = BTreeMap<NodeId, Option<ControllerAnnouncement>>;

pub(super) struct SimWorld {
    pub(super) seed: u64,
    /// The announcements of all controllers.
    pub(super) flags: watch::Sender<VoterFlags>,
    pub(super) random: SeededRandom,
    pub(super) net: Arc<SimNetwork>,
    pub(super) quorum: SimQuorum,
    pub(super) voters: BTreeSet<NodeId>,
    pub(super) nodes: BTreeMap<NodeId, SimNode>,
    pub(super) down: BTreeMap<NodeId, NodeOutage>,
    pub(super) rules: Vec<Box<dyn SimInvariant>>,
    pub(super) broken: Option<InvariantViolation>,
    /// Reads ZooKeeper without delays or faults.
    pub(super) oracle: ZkStore,
    pub(super) decisive: ClaimTruth,
    pub(super) log: LogTruth,
    pub(super) seen_multis: usize,
    /// The highest position that the marker ever had.
    pub(super) furthest: Position,
    pub(super) chances: FaultProbabilities,
    pub(super) workload: ChangeWorkload,
    pub(super) brokers: BrokerActivity,
    pub(super) mistake: Option<(u32, OperatorMistake)>,
    /// Another client wrote metadata, and it is not yet certain that this was repaired.
    pub(super) disturbed: bool,
    /// Znodes that other clients created.
    pub(super) foreign: BTreeSet<String>,
    pub(super) play: HistoryKind,
    /// The writers of settings, in histories with two.
    pub(super) writers: Option<SettingWriters>,
    request_size_max: Option<usize>,
}

/// The virtual time, for znodes.
fn virtual_time() -> TimestampMs {
    thread_local! {
        static BEGAN: std::cell::Cell<Option<Instant>> = const { std::cell::Cell::new(None) };
    }
    let now = Instant::now();
    let began = BEGAN.with(|began| {
        // A thread runs several histories, and the time of each starts again.
        let first = began.get().filter(|began| *began <= now && now - *began < Duration::from_secs(86_400));
        began.set(Some(first.unwrap_or(now)));
        first.unwrap_or(now)
    });
    TimestampMs(i64::try_from((now - began).as_millis()).unwrap_or(i64::MAX))
}

/// The same announcement for every controller, with or without the flag.
pub(super) fn announced(migration_enabled: bool) -> VoterFlags {
    let announcement = ControllerAnnouncement {
        migration_enabled,
        metadata_versions: MetadataVersionRange::production(),
        zookeeper_fingerprint: None,
        zookeeper_reachable: None,
        settings: Default::default(),
    };
    VOTERS.map(|id| (id, Some(announcement.clone()))).into()
}

/// Passes the announcements on to a controller.
pub(super) struct AnnouncedControllers(watch::Receiver<VoterFlags>, Option<Arc<dyn PeerAnnouncer>>);

impl AnnouncedControllers {
    pub(super) fn of(flags: &watch::Sender<VoterFlags>, own: Option<Arc<dyn PeerAnnouncer>>) -> Self {
        let mut receiver = flags.subscribe();
        receiver.mark_changed();
        Self(receiver, own)
    }
}

#[async_trait]
impl ControllerWatch for AnnouncedControllers {
    async fn next_announcements(&mut self) -> metadata_core::error::Result<VoterFlags> {
        if self.0.changed().await.is_err() {
            std::future::pending::<()>().await;
        }
        Ok(self.0.borrow_and_update().clone())
    }

    fn announcer(&self) -> Option<Arc<dyn PeerAnnouncer>> {
        self.1.clone()
    }
}

fn options(play: HistoryKind, request_size_max: Option<usize>) -> ZkStoreOptions {
    let mut options = ZkStoreOptions::new(content::quorum(), VOTERS.into());
    options.brokers_write = play == HistoryKind::TwoWriters;
    options.deletions_share_max = 1.0;
    options.now = virtual_time;
    if let Some(limit) = request_size_max {
        options.request_size_max = limit;
    }
    options
}

impl SimWorld {
    pub(super) async fn new(seed: u64, play: HistoryKind, mutant: Option<SimMutant>) -> Result<Self, Failure> {
        let mut random = SeededRandom::of(seed, "sim world", 0);
        let zookeeper = FakeZooKeeper::new();
        content::make(&zookeeper, seed, 3 + usize::try_from(random.draw_below(12)).unwrap_or_default())
            .map_err(|error| Failure::failed(format!("the cluster before the migration can't be made: {error}")))?;
        let writers = (play == HistoryKind::TwoWriters).then(|| SettingWriters::draw(seed));
        if writers.is_some() {
            let made = zookeeper.foreign(ContestedSetting::first_znodes());
            made.map_err(|error| Failure::failed(format!("the settings before the migration can't be made: {error}")))?;
        }
        let log = match mutant {
            Some(SimMutant::CopyShownEarly) => MemLog::broken(LogMutant::TransactionShownEarly),
            _ => MemLog::new(),
        };
        let net = Arc::new(SimNetwork::new(zookeeper.clone(), mutant, SeededRandom::of(seed, "sim net", 0)));
        net.remember();
        net.state().slow = random.draw_chance(60);
        let quorum = SimQuorum::new(&VOTERS, log.clone(), SeededRandom::of(seed, "sim quorum", 0));
        quorum.set_images_gone(random.pick([0, 0, 20, 60]));
        let oracle = ZkStore::new(Arc::new(zookeeper.connector()), options(play, None));
        let request_size_max = random.draw_chance(50).then_some(SMALL_REQUESTS);
        let mut chances = FaultProbabilities::draw(&mut random, &mut SeededRandom::of(seed, "sim chances", 0));
        let mut mistake = OperatorMistake::draw(&mut random, chances.steps);
        if writers.is_some() {
            // Manual changes by other clients would make the final values inexplicable.
            chances.exclude_strangers();
            mistake = None;
        }
        let mut world = Self {
            seed,
            flags: watch::Sender::new(announced(true)),
            decisive: ClaimTruth::from(&net.now()),
            log: LogTruth { extent: log.extent(), image: log.image() },
            seen_multis: zookeeper.multi_count(),
            furthest: Position::START,
            workload: ChangeWorkload::new(seed),
            voters: VOTERS.into(),
            nodes: BTreeMap::new(),
            down: BTreeMap::new(),
            rules: invariants::all(options(play, None).settings()),
            broken: None,
            disturbed: false,
            foreign: BTreeSet::new(),
            play,
            writers,
            random,
            net,
            quorum,
            oracle,
            chances,
            brokers: BrokerActivity::draw(seed),
            mistake,
            request_size_max,
        };
        for id in VOTERS {
            world.start(id, 1);
        }
        Ok(world)
    }

    /// Starts a node, with the state that its log has.
    pub(super) fn start(&mut self, id: NodeId, run: u32) {
        let process = Arc::new(SimProcess::new());
        let connector = || SimConnector { net: Arc::clone(&self.net), process: Arc::clone(&process), node: id };
        let store = Arc::new(ZkStore::new(Arc::new(connector()), options(self.play, self.request_size_max)));
        let watched = Arc::new(StoreProbe { node: id, net: Arc::clone(&self.net), status: OnceLock::new() });
        let log: Arc<dyn MetadataLog> = Arc::new(SimLog {
            quorum: self.quorum.clone(),
            id,
            process: Arc::clone(&process),
            mutant: self.net.mutant,
        });
        let mut options = MigrationOptions::new(content::quorum().cluster_id);
        options.service = self.brokers.service(self.log.state());
        options.retry = RetryPolicy { first: Duration::from_millis(20), longest: Duration::from_millis(800) };
        let checked = Arc::new(SimStore { inner: Arc::clone(&store), watched: Arc::clone(&watched) });
        let built = MigrationBuilder::new(options, Arc::clone(&log), checked, Arc::<ZkStore>::clone(&store))
            .voters(Box::new(AnnouncedControllers::of(&self.flags, None)))
            .brokers(Box::new(ZkBrokerIds::new(Arc::new(connector()))), store)
            .build();
        #[expect(clippy::expect_used, reason = "the parts are the same in every history")]
        let (migration, handle) = built.expect("it has every part");
        // It is only set here.
        _ = watched.status.set(handle.watch());
        let task = tokio::spawn(migration.run());
        let desk = self.writers.is_some().then(|| ClientPort::open(log, handle.clone()));
        self.net.state().trace.add_event(format_args!("node {id} starts, run {run}"));
        self.nodes.insert(id, SimNode { run, process, handle, task, desk });
    }

    pub(super) async fn run_history(mut self) -> Result<HistoryResult, Failure> {
        if self.chances.late {
            self.settle_in().await?;
        }
        for step in 0..self.chances.steps {
            if self.broken.is_some() {
                break;
            }
            tokio::time::sleep(Duration::from_millis(u64::from(1 + self.random.draw_below(self.chances.step_ms))))
                .await;
            self.make_mistake(step).await?;
            self.take_chances().await?;
            self.step_brokers().await?;
            self.step_writers().await?;
            self.process_traffic().await?;
            self.draw_rounds().await?;
            self.look_at_beliefs();
        }
        let end = if self.broken.is_some() { "broken".to_owned() } else { self.finish().await? };
        Ok(self.net.state().trace.history(self.seed, self.play, end, self.broken.clone()))
    }

    /// A change of settings takes several consecutive requests, which all fit into a step.
    async fn draw_rounds(&mut self) -> Result<(), Failure> {
        let rounds = self.writers.as_mut().map_or(0, SettingWriters::draw_rounds);
        for _ in 0..rounds {
            if self.broken.is_some() {
                break;
            }
            tokio::time::sleep(Duration::from_millis(1)).await;
            self.process_traffic().await?;
        }
        Ok(())
    }

    /// Runs without faults until a leader is in dual-write. Otherwise, most histories would only cover the copy.
    async fn settle_in(&mut self) -> Result<(), Failure> {
        self.chances.over = true;
        self.elect_one();
        for _ in 0..SETTLING_STEPS {
            tokio::time::sleep(Duration::from_millis(5)).await;
            self.observe_log().await?;
            self.process_traffic().await?;
            self.look_at_beliefs();
            let writes = |node: &SimNode| node.handle.watch().borrow().state == DriverState::DualWrite;
            if self.broken.is_some() || self.nodes.values().any(writes) {
                break;
            }
        }
        self.chances.over = false;
        self.net.state().trace.add_event("the faults begin");
        Ok(())
    }

    pub(super) fn log_end(&self) -> Offset {
        self.log.image.position().end_offset
    }

    /// Whether a node runs and is not suspended.
    pub(super) fn is_awake(&self, id: NodeId) -> bool {
        self.nodes.get(&id).is_some_and(|node| !node.process.is_paused())
    }
}
