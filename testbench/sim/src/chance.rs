//! The faults, drawn from the seed. Each history has only some kinds of them, because a cluster in which everything
//! fails at once doesn't get far.

use std::collections::BTreeMap;
use std::time::Duration;

use diagnostics::Failure;
use futures::FutureExt as _;
use metadata_core::id::{BrokerEpoch, NodeId};
use metadata_core::log::{AppendRequest, MetadataLog as _};
use metadata_core::record::{MetadataRecord, RegisterBrokerRecord, VersionedRecord, ZkMigrationState};
use metadata_core::store::TransactionPart;
use stand_ins::contested_setting;
use stand_ins::seed::SeededRandom;
use tokio::time::Instant;
use zk_session::{SessionId, ZkAcl, ZkOp};
use znodes::znode::path;

use super::mutant::SimMutant;
use super::net::{NodeLink, SESSION_TIMEOUT};
use super::quorum::CallFate;
use super::world::{NodeOutage, SimWorld};

/// A kind of event.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum EventChance {
    Crash,
    Elect,
    Renew,
    Pause,
    Disconnect,
    DisconnectLosing,
    Linger,
    Expire,
    LinkDown,
    Refuse,
    Change,
    Burst,
    Register,
    Broker,
    Foreign,
    Panic,
    Snapshot,
}

/// The kinds that a run of any length must have covered, by the names in its counts. Stale reads are not among them:
/// the real code reads whatever decides a claim behind a barrier, so only mutants see them.
pub(crate) const KINDS: [&str; 26] = [
    "crashes",
    "failovers",
    "renewed epochs",
    "two leaders",
    "pauses",
    "connections lost",
    "requests lost with them",
    "lingering sessions",
    "expired sessions",
    "links down",
    "refused credentials",
    "lost answers of the log",
    "dropped appends",
    "late multis applied",
    "late multis refused",
    "changes",
    "bursts of changes",
    "registrations before the copy",
    "brokers come and go",
    "foreign writes",
    "resumes within a batch",
    "panics",
    "received snapshots",
    "blocks of producer ids",
    "registrations asked for",
    "brokers restarted",
];

/// The probabilities of faults in a history.
pub(super) struct FaultProbabilities {
    pub(super) steps: u32,
    /// The longest step, in milliseconds.
    pub(super) step_ms: u32,
    pub(super) served_percent: u32,
    pub(super) late_percent: u32,
    pub(super) news_percent: u32,
    pub(super) log_lost_percent: u32,
    /// The faults are over.
    pub(super) over: bool,
    /// The leader makes changes.
    pub(super) changes: bool,
    /// The faults only begin after dual-write has begun.
    pub(super) late: bool,
    /// The probability of each fault in a step, out of 1000.
    rates: BTreeMap<EventChance, u32>,
    paused: BTreeMap<NodeId, Instant>,
    links: BTreeMap<NodeId, Instant>,
}

impl FaultProbabilities {
    pub(super) fn draw(random: &mut SeededRandom, apart: &mut SeededRandom) -> Self {
        use EventChance::{
            Broker, Burst, Change, Crash, Disconnect, DisconnectLosing, Elect, Expire, Foreign, Linger, LinkDown,
            Pause, Refuse, Register, Renew,
        };
        let kinds = [
            (Crash, 12),
            (Elect, 12),
            (Renew, 8),
            (Pause, 15),
            (Disconnect, 30),
            (DisconnectLosing, 30),
            (Linger, 20),
            (Expire, 15),
            (LinkDown, 8),
            (Refuse, 5),
            (Register, 60),
            (Broker, 15),
            (Foreign, 10),
        ];
        let mut rates = BTreeMap::new();
        for (kind, rate) in kinds {
            if random.draw_chance(45) {
                rates.insert(kind, rate * (1 + random.draw_below(3)));
            }
        }
        // Drawn separately, so that older seeds still give the same histories.
        for (kind, rate) in [(EventChance::Panic, 5), (EventChance::Snapshot, 80)] {
            if apart.draw_chance(40) {
                rates.insert(kind, rate);
            }
        }
        rates.insert(Change, 100 + random.draw_below(400));
        rates.insert(Burst, random.draw_below(60));
        Self {
            steps: 100 + random.draw_below(600),
            step_ms: random.pick([2, 5, 20, 20, 60]),
            served_percent: random.pick([40, 70, 90, 100]),
            late_percent: random.pick([3, 10, 30]),
            news_percent: random.pick([5, 20, 60]),
            log_lost_percent: random.pick([0, 0, 1, 4]),
            over: false,
            changes: true,
            late: random.draw_chance(65),
            rates,
            paused: BTreeMap::new(),
            links: BTreeMap::new(),
        }
    }
}

impl FaultProbabilities {
    /// Excludes metadata that other clients write.
    pub(super) fn exclude_strangers(&mut self) {
        self.rates.remove(&EventChance::Foreign);
    }
}

impl SimWorld {
    pub(super) async fn take_chances(&mut self) -> Result<(), Failure> {
        self.end_due_faults();
        if self.quorum.leader().leader.is_none() && self.random.draw_chance(20) {
            self.elect_one();
        }
        let rates: Vec<_> = self.chances.rates.iter().map(|(kind, rate)| (*kind, *rate)).collect();
        for (kind, rate) in rates {
            if self.random.draw_below(1000) < rate {
                self.cause_event(kind).await?;
                self.observe_log().await?;
            }
        }
        let leaders = self.voters.iter().filter(|id| self.quorum.believes(**id)).count();
        if leaders > 1 {
            self.net.state().trace.tick("two leaders");
        }
        Ok(())
    }

    /// Ends the faults whose time is over.
    fn end_due_faults(&mut self) {
        let now = Instant::now();
        let over: Vec<NodeId> =
            self.chances.paused.iter().filter(|(_, until)| **until <= now).map(|(id, _)| *id).collect();
        for id in over {
            self.chances.paused.remove(&id);
            self.wake(id);
        }
        let over: Vec<NodeId> =
            self.chances.links.iter().filter(|(_, until)| **until <= now).map(|(id, _)| *id).collect();
        for id in over {
            self.chances.links.remove(&id);
            self.net.state().links.insert(id, NodeLink::Up);
        }
        let back: Vec<(NodeId, u32)> =
            self.down.iter().filter(|(_, down)| down.until <= now).map(|(id, down)| (*id, down.run)).collect();
        for (id, run) in back {
            self.down.remove(&id);
            self.start(id, run + 1);
        }
        self.expire_what_is_due(now);
    }

    /// Expires the sessions that were disconnected for too long, together with their pending requests.
    fn expire_what_is_due(&mut self, now: Instant) {
        let known = self.net.zookeeper.sessions();
        let due: Vec<i64> = {
            let mut state = self.net.state();
            state.sessions.retain(|id, _| known.contains(&SessionId(*id)));
            let due = state
                .sessions
                .iter()
                .filter(|(_, session)| session.lost_at.is_some_and(|lost| lost + SESSION_TIMEOUT < now));
            due.map(|(id, _)| *id).collect()
        };
        for session in due {
            if self.random.draw_chance(20) {
                self.net.zookeeper.expire(SessionId(session));
                self.net.state().sessions.remove(&session);
                self.net.state().trace.add_event(format_args!("session {} is over", SessionId(session)));
            }
        }
    }

    pub(super) fn wake(&mut self, id: NodeId) {
        if let Some(node) = self.nodes.get(&id) {
            node.process.wake();
            self.net.state().trace.add_event(format_args!("node {id} wakes up"));
        }
    }

    fn pick_one<T: Copy>(&mut self, items: &[T]) -> Option<T> {
        let at = self.random.draw_below(u32::try_from(items.len()).unwrap_or(u32::MAX));
        items.get(usize::try_from(at).unwrap_or_default()).copied()
    }

    fn pick_node(&mut self) -> Option<NodeId> {
        let ids: Vec<NodeId> = self.nodes.keys().copied().collect();
        self.pick_one(&ids)
    }

    /// A random session whose client is connected.
    fn pick_session(&mut self) -> Option<SessionId> {
        let ids: Vec<i64> = {
            let state = self.net.state();
            state.sessions.iter().filter(|(_, session)| session.lost_at.is_none()).map(|(id, _)| *id).collect()
        };
        self.pick_one(&ids).map(SessionId)
    }

    fn lose_request(&self, session: SessionId, lingers: bool) {
        if let Some(owner) = self.net.state().sessions.get_mut(&session.0) {
            owner.lost_at = Some(Instant::now());
            owner.lingers |= lingers;
        }
    }

    fn pause_ms(&mut self, longest: u32) -> Duration {
        Duration::from_millis(u64::from(10 + self.random.draw_below(longest)))
    }

    /// Starts a new epoch, with any controller that can lead.
    pub(super) fn elect_one(&mut self) {
        let awake: Vec<NodeId> = self.nodes.keys().copied().filter(|id| self.is_awake(*id)).collect();
        if let Some(id) = self.pick_one(&awake) {
            self.elect(id);
        }
    }

    fn elect(&mut self, id: NodeId) {
        let before = self.quorum.leader();
        let leader = self.quorum.elect(id);
        let kind = if before.leader == Some(id) { "renewed epochs" } else { "failovers" };
        self.net.state().trace.count(kind, format_args!("node {id} leads in epoch {}", leader.epoch));
    }

    async fn cause_event(&mut self, kind: EventChance) -> Result<(), Failure> {
        match kind {
            EventChance::Crash => {
                if let Some(id) = self.pick_node() {
                    self.crash(id).await?;
                }
            }
            EventChance::Elect => self.elect_one(),
            EventChance::Renew => {
                if let Some(id) = self.quorum.leader().leader.filter(|id| self.is_awake(*id)) {
                    self.elect(id);
                }
            }
            EventChance::Pause => {
                if let Some(id) = self.pick_node().filter(|id| self.is_awake(*id)) {
                    let until = Instant::now() + self.pause_ms(2_500);
                    self.chances.paused.insert(id, until);
                    if let Some(node) = self.nodes.get(&id) {
                        node.process.pause();
                    }
                    self.net.state().trace.count("pauses", format_args!("node {id}"));
                }
            }
            EventChance::LinkDown | EventChance::Refuse => self.fail_link(kind),
            EventChance::Disconnect | EventChance::DisconnectLosing | EventChance::Linger | EventChance::Expire => {
                self.fail_session(kind)
            }
            EventChance::Change => self.change(1),
            EventChance::Burst => {
                let count = 10 + self.random.draw_below(50);
                self.net.state().trace.count("bursts of changes", count);
                self.change(count);
            }
            EventChance::Register => self.register(),
            EventChance::Broker => self.toggle_broker().await?,
            EventChance::Foreign => self.write_as_stranger().await?,
            EventChance::Panic => self.cause_panic().await?,
            EventChance::Snapshot => {
                if let Some(id) = self.pick_node().filter(|id| self.is_awake(*id) && self.quorum.receives_snapshot(*id))
                {
                    self.net.state().trace.count("received snapshots", format_args!("node {id}"));
                }
            }
        }
        Ok(())
    }

    fn fail_link(&mut self, kind: EventChance) {
        let Some(id) = self.pick_node() else { return };
        let (link, name) = if kind == EventChance::LinkDown {
            (NodeLink::Down, "links down")
        } else {
            (NodeLink::Refused, "refused credentials")
        };
        let until = Instant::now() + self.pause_ms(2_000);
        self.chances.links.insert(id, until);
        let sessions: Vec<i64> = {
            let mut state = self.net.state();
            state.links.insert(id, link);
            state.trace.count(name, format_args!("node {id}"));
            state
                .sessions
                .iter()
                .filter(|(_, session)| session.node == id && session.lost_at.is_none())
                .map(|(id, _)| *id)
                .collect()
        };
        for session in sessions.into_iter().map(SessionId) {
            if link == NodeLink::Down {
                self.net.zookeeper.disconnect(session);
            } else {
                self.net.zookeeper.refuse_credentials(session);
            }
            self.lose_request(session, false);
        }
    }

    fn fail_session(&mut self, kind: EventChance) {
        let Some(session) = self.pick_session() else { return };
        let held = self.net.zookeeper.held(session);
        let (name, lingers) = match kind {
            EventChance::Disconnect => {
                self.net.zookeeper.disconnect(session);
                ("connections lost", false)
            }
            EventChance::DisconnectLosing => {
                let received = self.random.draw_below(u32::try_from(held).unwrap_or(u32::MAX));
                self.net.zookeeper.disconnect_after(session, usize::try_from(received).unwrap_or_default());
                ("requests lost with them", false)
            }
            EventChance::Linger => {
                self.net.zookeeper.linger(session);
                ("lingering sessions", true)
            }
            _ => {
                self.net.zookeeper.expire(session);
                ("expired sessions", false)
            }
        };
        self.lose_request(session, lingers);
        self.net.state().trace.count(name, format_args!("session {session}, {held} requests under way"));
    }

    /// A task of a controller panics, so the process must be restarted. A mutant does not notice.
    async fn cause_panic(&mut self) -> Result<(), Failure> {
        let Some(id) = self.pick_node() else { return Ok(()) };
        self.net.state().trace.count("panics", format_args!("node {id}"));
        if !self.net.is(SimMutant::DeadTaskUnnoticed) {
            return self.crash(id).await;
        }
        if let Some(node) = self.nodes.get(&id) {
            node.task.abort();
        }
        Ok(())
    }

    /// SIGKILL. Requests that were sent may still be carried out, even late.
    pub(super) async fn crash(&mut self, id: NodeId) -> Result<(), Failure> {
        let Some(node) = self.nodes.remove(&id) else { return Ok(()) };
        node.process.kill();
        self.net.state().trace.count("crashes", format_args!("node {id}, run {}", node.run));
        let sessions: Vec<i64> = {
            let state = self.net.state();
            state
                .sessions
                .iter()
                .filter(|(_, session)| session.node == id && !session.lingers)
                .map(|(id, _)| *id)
                .collect()
        };
        for session in sessions.into_iter().map(SessionId) {
            if self.random.draw_chance(50) {
                let held = u32::try_from(self.net.zookeeper.held(session)).unwrap_or(u32::MAX);
                let received = self.random.draw_below(held.saturating_add(1));
                self.net.zookeeper.disconnect_after(session, usize::try_from(received).unwrap_or_default());
            }
            self.net.zookeeper.linger(session);
            self.lose_request(session, true);
        }
        node.task.abort();
        for _ in 0..self.random.draw_below(3) {
            self.quorum.serve(id, CallFate::AnswerLost);
        }
        self.quorum.crash(id);
        if self.quorum.leader().leader == Some(id) {
            self.quorum.vacate();
        }
        self.chances.paused.remove(&id);
        let until = Instant::now() + self.pause_ms(1_500);
        self.down.insert(id, NodeOutage { run: node.run, until });
        Ok(())
    }

    /// The leader makes changes of the metadata, once everything is copied.
    fn change(&mut self, count: u32) {
        let leader = self.quorum.leader();
        let Some(id) = leader.leader.filter(|id| self.is_awake(*id) && self.quorum.believes(*id)) else { return };
        if self.log.state() != ZkMigrationState::Migration || !self.chances.changes {
            return;
        }
        let log = self.quorum.log();
        for _ in 0..count {
            let image = log.image();
            let records = self.workload.draw_change(&image);
            let is_setting = |record: &VersionedRecord| {
                let makes_a_topic = records.iter().any(|record| matches!(record.record, MetadataRecord::Topic(_)));
                !makes_a_topic && contested_setting::is_shared(&record.record)
            };
            if self.writers.is_some() && records.iter().any(is_setting) {
                // If brokers write this metadata too, the change must go through the migration.
                continue;
            }
            let expected = Some(image.position().end_offset);
            // A change that doesn't apply is dropped.
            _ = log
                .append(AppendRequest { epoch: leader.epoch, expected, txn: TransactionPart::None, records })
                .now_or_never();
            self.net.state().trace.tick("changes");
        }
        self.quorum.apply(id, true);
    }

    /// A broker registers, which is allowed even while the metadata is frozen.
    fn register(&mut self) {
        let leader = self.quorum.leader();
        let Some(id) = leader.leader.filter(|id| self.is_awake(*id) && self.quorum.believes(*id)) else { return };
        let log = self.quorum.log();
        let image = log.image();
        if image.zk_migration_state() != ZkMigrationState::PreMigration {
            return;
        }
        let expected = image.position().end_offset;
        let record = RegisterBrokerRecord {
            broker_id: NodeId(1 + i32::try_from(self.random.draw_below(6)).unwrap_or_default()),
            broker_epoch: BrokerEpoch(expected.0),
            is_migrating_zk_broker: true,
            ..RegisterBrokerRecord::default()
        };
        let records = vec![VersionedRecord::new(record, 2)];
        let done = log.append(AppendRequest {
            epoch: leader.epoch,
            expected: Some(expected),
            txn: TransactionPart::None,
            records,
        });
        if matches!(done.now_or_never(), Some(Ok(_))) {
            self.quorum.apply(id, true);
            self.net.state().trace.count("registrations before the copy", format_args!("at {expected}"));
        }
    }

    async fn toggle_broker(&mut self) -> Result<(), Failure> {
        let id = 1 + self.random.draw_below(3);
        let znode = format!("{}/{id}", path::BROKER_IDS);
        let op = if self.net.zookeeper.node(&znode).is_some() {
            ZkOp::delete(znode, None)
        } else {
            let data = format!(
                r#"{{"version":4,"host":"host{id}","port":9092,"endpoints":["PLAINTEXT://host{id}:9092"],"listener_security_protocol_map":{{"PLAINTEXT":"PLAINTEXT"}},"jmx_port":-1,"timestamp":"0"}}"#
            );
            ZkOp::create(znode, data, ZkAcl::world_all())
        };
        self.net.state().trace.count("brokers come and go", id);
        // It is not metadata, so it doesn't disturb anything.
        self.apply_by_hand(vec![op]).await
    }

    /// Another client creates a znode that the chain is about to create.
    async fn write_as_stranger(&mut self) -> Result<(), Failure> {
        if self.log.state() != ZkMigrationState::Migration {
            return Ok(());
        }
        let missing: Vec<String> = self
            .log
            .image
            .topics()
            .iter_by_name()
            .map(|(name, _)| path::topic_config(name))
            .filter(|znode| self.net.zookeeper.node(znode).is_none())
            .collect();
        let at = self.random.draw_below(u32::try_from(missing.len()).unwrap_or(u32::MAX));
        let Some(znode) = missing.get(usize::try_from(at).unwrap_or_default()) else { return Ok(()) };
        self.net.state().trace.count("foreign writes", znode);
        self.disturbed = true;
        self.foreign.insert(znode.clone());
        let data = r#"{"version":1,"config":{"retention.ms":"7"}}"#;
        self.apply_by_hand(vec![ZkOp::create(znode.clone(), data, ZkAcl::world_all())]).await
    }

    /// Applies ops that none of our sessions sends, one by one.
    pub(super) async fn apply_by_hand(&mut self, ops: Vec<ZkOp>) -> Result<(), Failure> {
        for op in ops {
            // An op that is no longer possible is skipped.
            _ = self.net.zookeeper.foreign(vec![op]);
            self.observe().await?;
        }
        Ok(())
    }
}
