//! What goes wrong in a history, and when it is cured.

use std::time::Duration;

use controller_engine::reasons_of;
use metadata_core::log::MetadataLog as _;
use metadata_core::record::ZkMigrationState;
use migration::DriverState;
use stand_ins::seed::SeededRandom;
use store_kraft::QuorumSeal;
use tokio::time::Instant;
use zk_session::{ZkOp, fake};
use znodes::znode::path;

use super::broker::SimBrokerMode;
use super::cluster::SimCluster;
use super::controllers::SimControllers;
use super::requests::unknown_assignments;
use super::znodes::{CONTROLLER, RoleHolder};
use super::{draw_one, draw_seconds};
use crate::net::NodeLink;
use crate::world::VOTERS;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum FaultKind {
    PowerCut,
    /// The broker is back before a controller of ours has seen it gone.
    UnseenPowerCut,
    KilledBroker,
    PausedBroker,
    FailedDisk,
    /// No broker reaches ZooKeeper.
    LostSessions,
    /// The broker does not reach our controllers, or they don't reach it.
    OneWayCut,
    /// The operator starts a broker in KRaft mode without a permit, when it could do harm.
    StartedByHand,
    KilledLeader,
    /// A machine dies that has the leader and a broker in KRaft mode, at a moment when a permit is due.
    KilledMachine,
    PausedLeader,
    KilledQuorum,
    /// None of our controllers reaches ZooKeeper.
    LostZooKeeper,
    /// `delete /controller`, the usual cure on a ZooKeeper cluster.
    DeletedController,
    /// `deleteall /controller`; then the operator follows docs/design/claim.md.
    RemovedController,
    /// ZooKeeper is backed up, and a client changes a config. The "cure" restores the backup.
    RestoredZooKeeper,
}

/// Each fault with its name and its weight.
const FAULTS: [(FaultKind, &str, usize); 15] = [
    (FaultKind::PowerCut, "power cuts", 4),
    (FaultKind::UnseenPowerCut, "power cuts without a controller", 3),
    (FaultKind::KilledBroker, "killed brokers", 2),
    (FaultKind::PausedBroker, "paused brokers", 2),
    (FaultKind::FailedDisk, "failed disks", 3),
    (FaultKind::LostSessions, "all brokers without ZooKeeper", 2),
    (FaultKind::OneWayCut, "one-way cuts", 2),
    (FaultKind::StartedByHand, "brokers started by hand", 1),
    (FaultKind::KilledLeader, "killed leaders", 3),
    (FaultKind::PausedLeader, PAUSED_LEADERS, 2),
    (FaultKind::KilledQuorum, "killed quorums", 1),
    (FaultKind::LostZooKeeper, "controllers without ZooKeeper", 2),
    (FaultKind::DeletedController, "delete /controller", 1),
    (FaultKind::RemovedController, "deleteall /controller", 2),
    (FaultKind::RestoredZooKeeper, "backups of ZooKeeper", 1),
];

const PAUSED_LEADERS: &str = "paused leaders";
const KILLED_MACHINES: &str = "leaders killed with a broker";
const REWRITTEN_ID: &str = "rewritten topic ids";
pub(super) const SECOND_MIGRATION: &str = "second migrations";
const RESTORE: &str = "restores of ZooKeeper";
/// The driver gives this reason only in words. If they change, a fixed run fails because it never happens.
const DISPUTED_PARTITIONS: &str = "disputed partitions";
const UNANSWERED_ROLLBACK: &str = "unanswered rollbacks";

/// The events that a long run must have covered.
pub(crate) fn kinds() -> impl Iterator<Item = &'static str> {
    FAULTS.into_iter().map(|(_, name, _)| name).chain([
        KILLED_MACHINES,
        REWRITTEN_ID,
        RESTORE,
        SECOND_MIGRATION,
        UNANSWERED_ROLLBACK,
        DISPUTED_PARTITIONS,
        "claims",
        "finalized",
        "given back",
    ])
}

/// Whether the history is made to ask a new leader for a permit within the session of a broker that has died. A draw
/// hardly ever does that.
pub(super) fn kills_machines(seed: u64) -> bool {
    seed % 20 == 9
}

/// A fault that is not cured yet.
struct ActiveIncident {
    fault: FaultKind,
    /// The broker or the controller that it concerns.
    node: i32,
    until: Instant,
}

/// How far the fault of a rollback is.
#[derive(Clone, Copy, PartialEq, Eq)]
enum RollbackFault {
    Absent,
    Planned,
    /// One of the next answers of ZooKeeper is lost.
    Armed,
}

pub(super) struct FaultInjector {
    random: SeededRandom,
    /// The faults of this history, each as often as its weight. A rare one gets its turn where others are missing.
    repertoire: Vec<(FaultKind, &'static str)>,
    next: Instant,
    /// No fault begins after this.
    end: Instant,
    incidents: Vec<ActiveIncident>,
    rollback: RollbackFault,
    backup: Option<fake::FakeSnapshot>,
    calm_since: Option<Instant>,
}

impl FaultInjector {
    pub(super) fn draw(seed: u64, cluster: &mut SimCluster) -> Self {
        let mut random = SeededRandom::of(seed, "sim faults", 0);
        let now = Instant::now();
        if let Some(id) = random.draw_chance(12).then(|| cluster.rewrite_topic_id()).flatten() {
            cluster.net.state().trace.count(REWRITTEN_ID, format_args!("on broker {id}"));
            // If it ran, every check before the takeover would see that.
            cluster.end_run(id, false, draw_seconds(&mut random, 0, 150));
        }
        let share = random.pick([20, 40, 100]);
        let mut repertoire = Vec::new();
        for (fault, name, weight) in FAULTS {
            if random.draw_chance(share) {
                repertoire.extend(std::iter::repeat_n((fault, name), weight));
            }
        }
        // With protocol 2.8 each new leader creates a topic for its proof, about which brokers ask the paused one. A
        // draw hardly ever pauses leaders often enough for that.
        if seed % 20 == 11 {
            cluster.has_old_protocol = true;
            repertoire.fill((FaultKind::PausedLeader, PAUSED_LEADERS));
        }
        if kills_machines(seed) {
            repertoire = vec![(FaultKind::KilledMachine, KILLED_MACHINES)];
        }
        Self {
            repertoire,
            next: now + draw_seconds(&mut random, 3, 30),
            end: now + draw_seconds(&mut random, 90, 300),
            incidents: Vec::new(),
            rollback: if random.draw_chance(50) { RollbackFault::Planned } else { RollbackFault::Absent },
            backup: None,
            calm_since: None,
            random,
        }
    }

    /// The operator begins another migration.
    pub(super) fn resume(&mut self) {
        self.end = Instant::now() + draw_seconds(&mut self.random, 90, 300);
    }

    /// The operator has finished, so only a few more faults follow.
    pub(super) fn wind_down(&mut self) {
        self.end = self.end.min(Instant::now() + Duration::from_secs(15));
    }

    /// For how long every fault is cured, once no more begin.
    pub(super) fn calm_for(&self) -> Option<Duration> {
        self.calm_since.map(|since| since.elapsed())
    }

    pub(super) fn take_step(&mut self, cluster: &mut SimCluster, controllers: &mut SimControllers) {
        let now = Instant::now();
        for incident in self.incidents.extract_if(.., |incident| incident.until <= now).collect::<Vec<_>>() {
            self.cure(&incident, cluster, controllers);
        }
        if controllers.overrules {
            follow_overruling(cluster, controllers);
        }
        let is_calm = now >= self.end && self.incidents.is_empty();
        self.calm_since = is_calm.then(|| self.calm_since.unwrap_or(now));
        if now < self.next || now >= self.end || cluster.has_two_controllers {
            return;
        }
        let ids: Vec<i32> = cluster.brokers.keys().copied().collect();
        let drawn = draw_one(&mut self.random, &self.repertoire).zip(draw_one(&mut self.random, &ids));
        let Some(((fault, name), broker)) = drawn else { return };
        let lasts = match fault {
            FaultKind::FailedDisk => draw_seconds(&mut self.random, 30, 90),
            FaultKind::PowerCut | FaultKind::PausedLeader if self.random.draw_chance(50) => {
                draw_seconds(&mut self.random, 0, 4)
            }
            FaultKind::OneWayCut => draw_seconds(&mut self.random, 5, 80),
            _ => draw_seconds(&mut self.random, 5, 30),
        };
        if let Some(node) = self.begin(fault, broker, lasts, cluster, controllers) {
            cluster.net.state().trace.count(name, format_args!("node {node}, for {} ms", lasts.as_millis()));
            cluster.judge.suspect(node);
            self.incidents.push(ActiveIncident { fault, node, until: now + lasts });
            self.next = now + draw_seconds(&mut self.random, 1, 30);
        }
    }

    /// Returns the node that the fault concerns; `None` if it can't happen now.
    fn begin(
        &mut self,
        fault: FaultKind,
        id: i32,
        lasts: Duration,
        cluster: &mut SimCluster,
        controllers: &mut SimControllers,
    ) -> Option<i32> {
        let state = controllers.quorum.log().image().zk_migration_state();
        let is_in_step = is_in_step(cluster, controllers);
        let leader = controllers.leader().map(|(id, _)| id);
        // With one broker in trouble at a time, Kafka loses nothing that has a second replica.
        let is_free =
            cluster.is_sound(id) && self.incidents.iter().all(|incident| !cluster.brokers.contains_key(&incident.node));
        let is_settled = cluster.unsettled().next().is_none();
        let broker = cluster.brokers.get_mut(&id)?;
        match fault {
            FaultKind::KilledLeader => {
                controllers.kill(leader?, lasts);
                return leader.map(|id| id.0);
            }
            FaultKind::PausedLeader => {
                controllers.leader()?.1.process.pause();
                return leader.map(|id| id.0);
            }
            FaultKind::KilledQuorum => {
                controllers.kill_all(lasts);
                return Some(VOTERS[0].0);
            }
            FaultKind::LostZooKeeper => {
                controllers.set_zookeeper_link(NodeLink::Down);
                return Some(VOTERS[0].0);
            }
            FaultKind::DeletedController => {
                // While our controllers govern, ZooKeeper must refuse it.
                _ = cluster.net.zookeeper.foreign(vec![ZkOp::delete(CONTROLLER, None)]);
                return Some(VOTERS[0].0);
            }
            FaultKind::RestoredZooKeeper if self.backup.is_none() && is_in_step => {
                self.backup = Some(cluster.net.zookeeper.snapshot());
                cluster.raise_retention();
                return Some(VOTERS[0].0);
            }
            _ if !is_free => return None,
            FaultKind::PowerCut => cluster.cut_power(id, lasts),
            FaultKind::UnseenPowerCut => {
                controllers.kill_all(Duration::from_secs(4) + lasts);
                cluster.cut_power(id, Duration::from_secs(1));
            }
            FaultKind::KilledBroker => cluster.end_run(id, false, lasts),
            FaultKind::KilledMachine if is_settled && broker.configured == SimBrokerMode::KRaft => {
                controllers.kill(leader?, lasts);
                cluster.end_run(id, false, lasts);
            }
            FaultKind::PausedBroker => broker.awake()?.process.pause(),
            // Until the log knows the directory of each replica, Kafka's broker would shut down instead.
            FaultKind::FailedDisk if !unknown_assignments(broker).directories.is_empty() => return None,
            FaultKind::FailedDisk => cluster.fail_disk(id, self.random.pick([0, 1])),
            FaultKind::LostSessions => {
                for broker in cluster.brokers.values_mut() {
                    broker.reaches_zookeeper = false;
                }
            }
            FaultKind::OneWayCut => {
                let is_outgoing = self.random.draw_chance(50);
                for other in VOTERS.map(|id| id.0) {
                    if is_outgoing { cluster.wires.block(id, other) } else { cluster.wires.block(other, id) }
                }
            }
            FaultKind::StartedByHand if state == ZkMigrationState::PreMigration || cluster.must_be_refused => {
                broker.configured = SimBrokerMode::KRaft;
                cluster.end_run(id, true, Duration::from_secs(1));
            }
            FaultKind::RemovedController if self.incidents.is_empty() && is_in_step && is_settled => {
                let nodes = cluster.net.zookeeper.dump().into_keys().rev();
                let doomed = nodes.filter(|path| path == CONTROLLER || path.starts_with("/controller/"));
                cluster.net.zookeeper.foreign(doomed.map(|path| ZkOp::delete(path, None)).collect()).ok()?;
                cluster.has_two_controllers = true;
            }
            FaultKind::KilledMachine
            | FaultKind::StartedByHand
            | FaultKind::RemovedController
            | FaultKind::RestoredZooKeeper => return None,
        }
        Some(id)
    }

    fn cure(&mut self, incident: &ActiveIncident, cluster: &mut SimCluster, controllers: &mut SimControllers) {
        let ActiveIncident { fault, node, .. } = *incident;
        let broker = cluster.brokers.get_mut(&node);
        match (fault, broker) {
            (FaultKind::PausedBroker, Some(broker)) => {
                if let Some(run) = &broker.run {
                    run.process.wake();
                }
            }
            (FaultKind::FailedDisk, Some(broker)) if broker.disks.iter().any(|disk| disk.failed_at.is_some()) => {
                cluster.restart(node, None, draw_seconds(&mut self.random, 1, 10));
            }
            (FaultKind::StartedByHand, Some(broker)) if broker.run.as_ref().is_none_or(|run| !run.is_serving) => {
                broker.configured = SimBrokerMode::ZooKeeper;
                cluster.end_run(node, true, Duration::ZERO);
            }
            (FaultKind::LostSessions, _) => {
                for broker in cluster.brokers.values_mut() {
                    broker.reaches_zookeeper = true;
                }
            }
            (FaultKind::OneWayCut, _) => cluster.wires.unblock(node),
            (FaultKind::PausedLeader, _) => {
                for (_, paused) in controllers.nodes.iter().filter(|(id, _)| id.0 == node) {
                    paused.process.wake();
                }
            }
            (FaultKind::LostZooKeeper, _) => controllers.set_zookeeper_link(NodeLink::Up),
            (FaultKind::RestoredZooKeeper, _) => {
                let Some(backup) = self.backup.take() else { return };
                if !is_in_step(cluster, controllers) {
                    return;
                }
                for id in cluster.brokers.keys().copied().collect::<Vec<_>>() {
                    cluster.end_session(id);
                }
                cluster.net.zookeeper.restore(&backup);
                cluster.judge.was_restored = true;
                return cluster.net.state().trace.count(RESTORE, "every session has ended");
            }
            (FaultKind::RemovedController, _) => {
                controllers.overrules = true;
                controllers.kill_all(Duration::from_secs(1));
            }
            _ => return,
        }
        cluster.note(format_args!("cured: {fault:?}, node {node}"));
    }

    /// Loses an answer of ZooKeeper during a rollback, and cuts the controllers off once the role is given back.
    pub(super) fn spoil_rollback(&mut self, cluster: &SimCluster, controllers: &SimControllers) {
        let zookeeper = &cluster.net.zookeeper;
        let has_begun = controllers.quorum.agreed().seal == Some(QuorumSeal::RollbackBegun);
        match self.rollback {
            RollbackFault::Planned if has_begun => {
                zookeeper.fail_multi(u64::from(self.random.draw_below(2)), fake::InjectedFault::LoseReply);
                self.rollback = RollbackFault::Armed;
            }
            RollbackFault::Armed if has_begun && zookeeper.node(path::MIGRATION).is_none() => {
                controllers.set_zookeeper_link(NodeLink::Down);
                let until = Instant::now() + draw_seconds(&mut self.random, 10, 60);
                self.incidents.push(ActiveIncident { fault: FaultKind::LostZooKeeper, node: VOTERS[0].0, until });
                cluster.net.state().trace.count(UNANSWERED_ROLLBACK, "the controllers are cut off");
                self.rollback = RollbackFault::Absent;
            }
            _ => {}
        }
    }
}

/// What docs/design/claim.md tells the operator to do once the controllers run with `--overrule-zk-governed`.
fn follow_overruling(cluster: &mut SimCluster, controllers: &mut SimControllers) {
    let Some(leader) = controllers.leader().and_then(|(_, node)| node.controller()) else { return };
    let status = leader.watch().borrow().clone();
    if status.state == DriverState::DualWrite {
        controllers.overrules = false;
        controllers.accepts_loss = false;
        cluster.has_two_controllers = false;
    } else if let Some(reason) = reasons_of(&status).iter().find(|reason| reason.contains("may have had two leaders"))
        && !controllers.accepts_loss
    {
        cluster.net.state().trace.count(DISPUTED_PARTITIONS, reason);
        controllers.accepts_loss = true;
        controllers.kill_all(Duration::from_secs(1));
        cluster.judge.excuse_where(|(topic, number), _| reason.contains(&format!("{topic}-{number} ")));
    }
}

/// Whether the brokers are taken over for good, and ZooKeeper has the whole log.
fn is_in_step(cluster: &mut SimCluster, controllers: &SimControllers) -> bool {
    let leader = controllers.leader().and_then(|(_, node)| node.controller());
    let health = leader
        .filter(|controller| !controller.is_taking_over() && !controller.is_rolling_back())
        .map(|controller| controller.health());
    let is_written = health.is_some_and(|health| health.unfit.is_none() && health.lag_records == Some(0));
    let state = controllers.quorum.log().image().zk_migration_state();
    is_written && state == ZkMigrationState::Migration && cluster.read_znodes().holder == RoleHolder::Quorum
}
