//! All brokers, and their producers, one round at a time.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use diagnostics::Failure;
use futures::FutureExt as _;
use serde_json::json;
use stand_ins::in_memory_cluster::announce;
use stand_ins::seed::{SeedBroker, SeededRandom, register};
use tokio::time::Instant;
use uuid::Uuid;
use zk_session::{ZkConnector as _, ZkOp};

use super::broker::{BrokerRun, BrokerZkSession, PORT, SimBroker, SimBrokerMode};
use super::checker::MessageChecker;
use super::kafka_controller::KafkaController;
use super::network::{HostNetwork, SimWires, host_of};
use super::replica::{FetchResult, PartitionDecision, PartitionDecisions, PartitionKey, ReplicaLog, SimMessage};
use super::znodes::{DISK_FAILURES, ZnodeSnapshot, config_json, create_cluster};
use super::{SharedState, listener, requests};
use crate::net::SimNetwork;

/// In each round, every follower fetches once.
pub(super) const ROUND: Duration = Duration::from_millis(200);

/// `zookeeper.session.timeout.ms`.
const SESSION_TIMEOUT: Duration = Duration::from_secs(6);

/// After how many rounds the operating system writes its cache to the disks.
const SYNCED_EVERY: u64 = 75;

/// The topics: name, partitions, replicas, and `min.insync.replicas`. Every cluster has at least one.
const TOPICS: [(&str, i32, i32, usize); 4] =
    [("orders", 3, 3, 2), ("clicks", 3, 2, 1), ("tight", 2, 2, 2), (SINGLE, 1, 1, 1)];

/// The topic with one replica.
const SINGLE: &str = "single";

/// How many replicas of a topic must be in sync.
pub(super) fn min_in_sync(topic: &str) -> usize {
    TOPICS.iter().find(|(name, ..)| *name == topic).map_or(1, |(.., min_in_sync)| *min_in_sync)
}

pub(super) struct SimCluster {
    pub(super) net: Arc<SimNetwork>,
    pub(super) wires: Arc<SimWires>,
    pub(super) brokers: BTreeMap<i32, SimBroker>,
    /// The controller among the brokers, while there is one.
    pub(super) kafka_controller: Option<KafkaController>,
    /// ZooKeeper's content, and how many multis and sessions it had then.
    znodes: (Arc<ZnodeSnapshot>, (usize, usize)),
    pub(super) judge: MessageChecker,
    /// Whether this cluster can't cross without a repair that the operator does not make.
    pub(super) must_be_refused: bool,
    /// Whether the operator knows that two controllers may be active, and so restarts no broker.
    pub(super) has_two_controllers: bool,
    /// Whether brokers in ZooKeeper mode speak protocol 2.8, and so take their producer ids from ZooKeeper themselves.
    pub(super) has_old_protocol: bool,
    /// How many producers each broker gets in a round.
    new_producers: u32,
    rounds: u64,
    messages: u64,
}

impl SimCluster {
    /// Three or four brokers that are about to start.
    ///
    /// # Errors
    /// The znodes can't be created.
    pub(super) fn draw(seed: u64, net: Arc<SimNetwork>, wires: Arc<SimWires>) -> Result<Self, Failure> {
        let mut random = SeededRandom::of(seed, "sim cluster", 0);
        let count = random.pick([3, 3, 4]);
        let mut partitions = PartitionDecisions::new();
        let certain = random.pick([0, 0, 1, 2]);
        for (index, (name, numbers, replicas, _)) in (0..).zip(TOPICS) {
            let topic_id = Uuid::from_u64_pair(0x7091c, index + 1);
            let first = random.pick([0, 1, 2]);
            for number in 0..if index == certain || random.draw_chance(50) { numbers } else { 0 } {
                let replicas: Vec<_> = (0..replicas).map(|place| 1 + (first + number + place) % count).collect();
                let leader = replicas[0];
                let isr = replicas.clone();
                let state = PartitionDecision { topic_id, leader, leader_epoch: 0, partition_epoch: 0, isr, replicas };
                partitions.insert((name.into(), number), state);
            }
        }
        let created = net.zookeeper.foreign(create_cluster(&partitions));
        created.map_err(|error| Failure::failed(format!("the cluster before the migration can't be made: {error}")))?;
        Ok(Self {
            net,
            wires,
            brokers: (1..=count).map(|id| (id, SimBroker::new(id))).collect(),
            kafka_controller: None,
            znodes: Default::default(),
            judge: MessageChecker::new(partitions),
            must_be_refused: false,
            has_two_controllers: false,
            has_old_protocol: SeededRandom::of(seed, "sim protocol", 0).draw_chance(30),
            new_producers: random.pick([0, 2, 30]),
            rounds: 0,
            messages: 0,
        })
    }

    pub(super) fn note(&self, what: impl Display) {
        self.net.state().trace.add_event(what);
    }

    /// ZooKeeper's present content.
    pub(super) fn read_znodes(&mut self) -> Arc<ZnodeSnapshot> {
        let zookeeper = &self.net.zookeeper;
        let stamp = (zookeeper.multi_count(), self.brokers.values().filter(|broker| broker.session.is_some()).count());
        if stamp != self.znodes.1 {
            self.znodes = (Arc::new(ZnodeSnapshot::read(zookeeper)), stamp);
        }
        Arc::clone(&self.znodes.0)
    }

    /// Gives the topic with one replica another id on its disk than in ZooKeeper, as after an old tool has rewritten
    /// its znode (KAFKA-14190). Returns its broker; `None` without such a topic.
    pub(super) fn rewrite_topic_id(&mut self) -> Option<i32> {
        let place: PartitionKey = (SINGLE.into(), 0);
        let id = self.read_znodes().partitions.get(&place)?.leader;
        let message = SimMessage { epoch: 0, id: 0 };
        let log = ReplicaLog { topic_id: Uuid::from_u64_pair(0x01d, 1), disk: 0, messages: vec![message], synced: 1 };
        self.brokers.get_mut(&id)?.logs.insert(place.clone(), log);
        self.judge.acknowledge(&place, 0, message);
        self.must_be_refused = true;
        Some(id)
    }

    /// `shared` is this cluster, for the tasks of brokers that start.
    pub(super) fn run_round(&mut self, shared: &SharedState<Self>) {
        self.rounds += 1;
        let ids: Vec<i32> = self.brokers.keys().copied().collect();
        for id in &ids {
            self.start_if_due(*id, shared);
            self.keep_session(*id);
        }
        self.run_kafka_controller();
        for id in &ids {
            self.produce(*id);
        }
        for id in &ids {
            self.fetch(*id);
        }
    }

    fn start_if_due(&mut self, id: i32, shared: &SharedState<Self>) {
        let Some(broker) =
            self.brokers.get_mut(&id).filter(|broker| broker.run.is_none() && broker.starts_at <= Instant::now())
        else {
            return;
        };
        broker.runs += 1;
        broker.replace_disks();
        let run = broker.run.insert(BrokerRun::new(broker.configured));
        let mode = run.mode;
        let host = HostNetwork::new(id, &run.process, &self.wires);
        run.tasks.spawn(listener::serve(shared.clone(), id, host.clone()));
        run.tasks.spawn(requests::run(shared.clone(), id, mode, host));
        self.note(format_args!("broker {id} starts in {mode:?} mode"));
    }

    /// Ends a broker's process. After a clean end its session is closed, and its logs are synced.
    pub(super) fn end_run(&mut self, id: i32, is_clean: bool, downtime: Duration) {
        let Some(broker) = self.brokers.get_mut(&id) else { return };
        broker.run = None;
        broker.starts_at = Instant::now() + downtime;
        if is_clean {
            for log in broker.logs.values_mut() {
                log.synced = log.end();
            }
            self.end_session(id);
        }
    }

    pub(super) fn end_session(&mut self, id: i32) {
        if let Some(session) = self.brokers.get_mut(&id).and_then(|broker| broker.session.take()) {
            self.net.zookeeper.expire(session.inner.session_id());
            self.judge.suspect(id);
            self.note(format_args!("broker {id} leaves /brokers/ids"));
        }
    }

    /// Registers a broker in ZooKeeper mode once the session of its last run has ended, and keeps it registered.
    fn keep_session(&mut self, id: i32) {
        let Some(broker) = self.brokers.get_mut(&id) else { return };
        let is_heard =
            broker.reaches_zookeeper && broker.awake().is_some_and(|run| run.mode == SimBrokerMode::ZooKeeper);
        match &mut broker.session {
            Some(session) if is_heard && session.run == broker.runs => session.heard = Instant::now(),
            Some(session) if session.heard.elapsed() > SESSION_TIMEOUT => self.end_session(id),
            None if is_heard => {
                let registering = async {
                    let inner = self.net.zookeeper.connector().connect().await.ok()?;
                    let znode = SeedBroker::listening(id, &host_of(id), PORT, 0);
                    let registered = register(inner.as_ref(), &znode, false, Duration::ZERO).await;
                    registered.inspect_err(|_| self.net.zookeeper.expire(inner.session_id())).ok()?;
                    Some((self.net.zookeeper.node(&znode.path)?.stat.czxid, inner))
                };
                let Some((epoch, inner)) = registering.now_or_never().flatten() else { return };
                let Some(run) = &mut broker.run else { return };
                run.epoch = epoch;
                run.is_serving = true;
                broker.session = Some(BrokerZkSession { inner, run: broker.runs, heard: Instant::now() });
            }
            _ => {}
        }
    }

    /// Takes a disk offline. A broker in ZooKeeper mode reports that in a znode, the others with their heartbeats.
    pub(super) fn fail_disk(&mut self, id: i32, disk: usize) {
        let Some(broker) = self.brokers.get_mut(&id) else { return };
        broker.disks[disk].failed_at = Some(Instant::now());
        for (place, _) in broker.logs.iter().filter(|(_, log)| log.disk == disk) {
            if let Some(run) = &mut broker.run {
                run.replicas.remove(place);
            }
            self.judge.expose(place, id);
        }
        if broker.session.is_some() {
            let event = json!({ "version": 1, "broker": id, "event": 1 }).to_string();
            // Its parent exists, and nothing else can fail.
            _ = self.net.zookeeper.foreign(vec![announce(&format!("{DISK_FAILURES}/log_dir_event_"), &event)]);
        }
    }

    /// Raises the `retention.ms` of a topic, as a broker does for its client.
    pub(super) fn raise_retention(&mut self) {
        let Some((topic, _)) = self.read_znodes().partitions.keys().find(|place| self.judge.knows(place)).cloned()
        else {
            return;
        };
        let change = json!({ "version": 2, "entity_path": format!("topics/{topic}") }).to_string();
        let set = ZkOp::set_data(format!("/config/topics/{topic}"), config_json(&topic, self.rounds), None);
        // Both parents exist, and nothing else can fail.
        _ = self.net.zookeeper.foreign(vec![set, announce("/config/changes/config_change_", &change)]);
    }

    /// Kills a broker, and takes what its machine has not synced.
    pub(super) fn cut_power(&mut self, id: i32, downtime: Duration) {
        self.end_run(id, false, downtime);
        for (place, log) in self.brokers.get_mut(&id).into_iter().flat_map(|broker| &mut broker.logs) {
            log.truncate(log.synced);
            self.judge.expose(place, id);
        }
    }

    /// Writes a message with `acks=all` to each partition that the broker believes it leads, and answers earlier ones.
    fn produce(&mut self, id: i32) {
        let Some(broker) = self.brokers.get_mut(&id).filter(|broker| broker.awake().is_some()) else { return };
        broker.publish_metadata();
        if self.rounds.is_multiple_of(SYNCED_EVERY) {
            for log in broker.logs.values_mut() {
                log.synced = log.end();
            }
        }
        let Some(run) = broker.run.as_mut().filter(|run| run.is_serving) else { return };
        for _ in 0..self.new_producers {
            _ = run.producer_ids.hand_out();
        }
        for (place, replica) in &mut run.replicas {
            let Some(leadership) = &mut replica.leadership else { continue };
            let Some(log) = broker.logs.get_mut(place) else { continue };
            let state = &replica.state;
            let min_in_sync = min_in_sync(&place.0);
            leadership.shrink(state, log, Instant::now());
            for offset in leadership.advance(state, log, min_in_sync) {
                self.judge.acknowledge(place, offset, log.messages[offset]);
                self.net.state().trace.tick("messages acknowledged");
            }
            // Every second round, so that a follower that keeps up is at the end in between.
            if state.isr.len() >= min_in_sync && self.judge.knows(place) && self.rounds.is_multiple_of(2) {
                self.messages += 1;
                log.messages.push(SimMessage { epoch: state.leader_epoch, id: self.messages });
            }
        }
    }

    /// A broker fetches from the leaders of its replicas.
    fn fetch(&mut self, id: i32) {
        let Some(mut broker) = self.brokers.remove(&id) else { return };
        if let Some(run) = broker.run.as_ref().filter(|run| !run.process.is_paused()) {
            let follower = (id, if run.mode == SimBrokerMode::KRaft { run.epoch } else { -1 });
            for (place, replica) in &run.replicas {
                if let Some(log) = broker.logs.get_mut(place)
                    && let Some(fetched) = self.answer_fetch(place, &replica.state, follower, log)
                {
                    log.follow(fetched);
                }
            }
        }
        self.brokers.insert(id, broker);
    }

    /// The leader's answer to a follower with this state and this log; `None` for any error.
    fn answer_fetch(
        &mut self,
        place: &PartitionKey,
        known: &PartitionDecision,
        (id, broker_epoch): (i32, i64),
        log: &ReplicaLog,
    ) -> Option<FetchResult> {
        let leader = self.brokers.get_mut(&known.leader)?;
        let run = leader.run.as_mut().filter(|run| run.is_serving && !run.process.is_paused())?;
        let replica = run.replicas.get_mut(place).filter(|replica| replica.state.leader_epoch == known.leader_epoch)?;
        let own = leader.logs.get(place).filter(|own| own.topic_id == log.topic_id)?;
        let leadership = replica.leadership.as_mut()?;
        let fetched = own.read(log.end(), log.last_epoch());
        if matches!(fetched, FetchResult::Messages(_)) {
            let is_same_run = |epoch: &i64| *epoch == -1 || broker_epoch == -1 || *epoch == broker_epoch;
            let is_eligible = run.metadata.eligible.get(&id).is_some_and(is_same_run);
            let ends = (log.end(), own.end());
            leadership.note_fetch(&replica.state, (id, broker_epoch), ends, is_eligible, Instant::now());
        }
        Some(fetched)
    }
}
