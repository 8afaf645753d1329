//! Brokers without migration settings, and clients of the log, that change the same settings:
//! `docs/design/two-writers.md`.
//!
//! A broker does what Kafka's do: it reads a znode, writes all of it back a moment later, writes a notification, and
//! answers. A client keeps asking the leading controller until its change is acknowledged. At the end each setting must
//! have a value that the acknowledged changes allow, the same on both sides.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use broker_service::write::{MetadataWriter, WriteLocks};
use bytes::Bytes;
use decisions::ControllerResult;
use diagnostics::Failure;
use futures::FutureExt as _;
use kafka_common::KafkaError;
use metadata_core::id::{NodeId, TopicId, ZkVersion};
use metadata_core::image::MetadataImage;
use metadata_core::log::{AppendRequest, MetadataLog};
use metadata_core::record::{RemoveTopicRecord, VersionedRecord, ZkMigrationState};
use metadata_core::store::TransactionPart;
use metadata_core::uuid::Uuid;
use migration::MigrationHandle;
use migration::gate::{DivergenceBudget, Gate, WriteClass};
use stand_ins::contested_setting::ContestedSetting;
use stand_ins::seed::SeededRandom;
use stand_ins::write_order::{SettingWrite, ValueOrigin, WriteEnd, origin};
use tokio::task::JoinHandle;
use tokio::time::Instant;
use zk_session::{CreateMode, ZkAcl, ZkOp};
use znodes::znode::path;
use znodes::znode::topic::TopicZnode;

use super::world::SimWorld;

/// The kinds that a run of any length must have covered, in addition to those of every history.
pub(crate) const KINDS: [&str; 7] = [
    "settings changed by brokers",
    "settings changed by clients",
    "brokers refused by /controller",
    "brokers that announced nothing",
    "settings undone by brokers",
    "topics made by brokers",
    "topics of brokers deleted",
];

/// The number of topics that brokers create, and the prefix of their names.
const TOPICS: u32 = 3;
const TOPIC: &str = "asked-for-";

/// Whether this znode belongs to a topic that a broker creates. It has no partitions until the log has taken it over.
pub(super) fn is_brokers_topic(znode: &str) -> bool {
    znode.contains(TOPIC)
}

/// Virtual time in which all changes must be answered once the faults are over.
const ANSWERED_WITHIN: Duration = Duration::from_secs(120);

/// The stage of a broker's change.
enum ChangeStage {
    /// It has read the znode, and the version of `/controller` if the broker is recent enough to check it.
    Read { data: Bytes, version: ZkVersion, controller: Option<ZkVersion> },
    /// It has written it.
    Written,
}

struct BrokersChange {
    setting: ContestedSetting,
    number: usize,
    stage: ChangeStage,
    due: Instant,
}

struct ClientsChange {
    setting: ContestedSetting,
    number: usize,
    asked: Option<PendingCall>,
}

/// The controller run that got the request, and its answer.
struct PendingCall {
    id: NodeId,
    run: u32,
    answer: JoinHandle<Result<(), KafkaError>>,
}

/// The writers, and all their writes.
pub(super) struct SettingWriters {
    random: SeededRandom,
    moment: u64,
    writes: BTreeMap<ContestedSetting, Vec<SettingWrite>>,
    brokers: Vec<BrokersChange>,
    clients: Vec<ClientsChange>,
    /// Ids of topics that clients have deleted.
    deleted: BTreeSet<TopicId>,
    /// The probability of a new request in each step, in percent.
    busy_percent: u32,
    /// How long a broker takes between its read and its write, in milliseconds.
    slow_ms: u32,
    /// The number of consecutive requests that are answered in a step, at most.
    rounds: u32,
}

impl SettingWriters {
    pub(super) fn draw(seed: u64) -> Self {
        let mut random = SeededRandom::of(seed, "sim writers", 0);
        Self {
            moment: 0,
            writes: ContestedSetting::ALL.map(|setting| (setting, vec![SettingWrite::FIRST])).into(),
            brokers: Vec::new(),
            clients: Vec::new(),
            deleted: BTreeSet::new(),
            busy_percent: random.pick([5, 15, 40]),
            slow_ms: random.pick([1, 1, 5, 200]),
            rounds: random.pick([1, 8, 40]),
            random,
        }
    }

    /// The number of consecutive requests that are answered in this step.
    pub(super) fn draw_rounds(&mut self) -> u32 {
        self.random.draw_below(self.rounds + 1)
    }

    fn tick(&mut self) -> u64 {
        self.moment += 1;
        self.moment
    }

    fn begin(&mut self, setting: ContestedSetting) -> usize {
        let value = match setting {
            ContestedSetting::Right(_) => self.random.draw_chance(50).then_some(1),
            _ => self.random.draw_chance(85).then(|| 10 + u32::try_from(self.moment).unwrap_or_default()),
        };
        let write = SettingWrite::begun(value, self.tick());
        let writes = self.writes.entry(setting).or_default();
        writes.push(write);
        writes.len() - 1
    }

    /// Records that a write ended now.
    fn note_ended(&mut self, setting: ContestedSetting, number: usize, how: impl FnOnce(u64) -> WriteEnd) {
        let now = self.tick();
        if let Some(write) = self.writes.get_mut(&setting).and_then(|writes| writes.get_mut(number)) {
            write.end = how(now);
        }
    }

    fn value(&self, setting: ContestedSetting, number: usize) -> Option<u32> {
        self.writes.get(&setting).and_then(|writes| writes.get(number)).and_then(|write| write.value)
    }
}

/// A controller's port for clients, and the input of its gate.
pub(super) struct ClientPort {
    writer: MetadataWriter,
    feeding: JoinHandle<()>,
}

impl ClientPort {
    pub(super) fn open(log: Arc<dyn MetadataLog>, migration: MigrationHandle) -> Self {
        let gate = Gate::over(&log.image(), DivergenceBudget::default());
        let writer = MetadataWriter::new(Arc::clone(&log), gate.clone(), WriteLocks::default());
        let status = migration.watch();
        let feeding = tokio::spawn(async move { drop(gate.follow(status, log).await) });
        Self { writer: writer.sharing_settings(migration, true), feeding }
    }
}

impl Drop for ClientPort {
    fn drop(&mut self) {
        self.feeding.abort();
    }
}

impl SimWorld {
    /// Lets brokers and clients take a step.
    pub(super) async fn step_writers(&mut self) -> Result<(), Failure> {
        let Some(mut writers) = self.writers.take() else { return Ok(()) };
        if !self.chances.over && writers.random.draw_chance(writers.busy_percent) {
            let at = writers.random.draw_below(u32::try_from(ContestedSetting::ALL.len()).unwrap_or_default());
            let setting = ContestedSetting::ALL
                .get(usize::try_from(at).unwrap_or_default())
                .copied()
                .unwrap_or(ContestedSetting::Config(0));
            let by_broker = setting.is_shared() && writers.random.draw_chance(60);
            if by_broker {
                let number = writers.begin(setting);
                self.read_as_broker(&mut writers, setting, number);
            } else if self.log.state() == ZkMigrationState::Migration {
                let number = writers.begin(setting);
                writers.clients.push(ClientsChange { setting, number, asked: None });
            }
        }
        if !self.chances.over && writers.random.draw_chance(4) {
            self.toggle_topic(&mut writers);
        }
        let now = Instant::now();
        for change in std::mem::take(&mut writers.brokers) {
            if change.due <= now { self.step_broker(&mut writers, change) } else { writers.brokers.push(change) }
        }
        self.step_clients(&mut writers).await;
        self.writers = Some(writers);
        self.observe().await?;
        self.observe_log().await
    }

    fn read_as_broker(&mut self, writers: &mut SettingWriters, setting: ContestedSetting, number: usize) {
        let Some(node) = self.net.zookeeper.node(&setting.znode()) else {
            return writers.note_ended(setting, number, |_| WriteEnd::Refused);
        };
        // Brokers check the controller from 3.7 on, but not for access control entries.
        let looks = !matches!(setting, ContestedSetting::Right(_)) && writers.random.draw_chance(50);
        let controller = looks.then(|| self.net.zookeeper.node(path::CONTROLLER)).flatten();
        let controller = controller.map(|node| node.stat.version);
        let stage = ChangeStage::Read { data: node.data, version: node.stat.version, controller };
        let due = Instant::now() + Duration::from_millis(u64::from(writers.random.draw_below(writers.slow_ms + 1)));
        writers.brokers.push(BrokersChange { setting, number, stage, due });
    }

    fn step_broker(&mut self, writers: &mut SettingWriters, change: BrokersChange) {
        let BrokersChange { setting, number, stage, .. } = change;
        let ChangeStage::Read { data, version, controller } = stage else {
            let announced = setting.announcement();
            let path = announced.prefix.to_owned();
            let data = announced.data;
            let acl = ZkAcl::world_all();
            // A broker that dies in between notifies no other broker, and its client gets no answer.
            if writers.random.draw_chance(5) {
                self.net.state().trace.tick("brokers that announced nothing");
                writers.note_ended(setting, number, WriteEnd::Unanswered);
                return;
            }
            let create = ZkOp::Create { path, data, acl, mode: CreateMode::PersistentSequential };
            if self.net.zookeeper.foreign(vec![create]).is_ok() {
                writers.note_ended(setting, number, WriteEnd::Answered);
            }
            return;
        };
        let value = writers.value(setting, number);
        let written = setting.set_in(&data, value);
        let before = self.net.zookeeper.node(&setting.znode()).map(|node| node.data).unwrap_or_default();
        let at = matches!(setting, ContestedSetting::Right(_)).then_some(version);
        let mut ops: Vec<ZkOp> = controller.map(|version| ZkOp::check(path::CONTROLLER, version)).into_iter().collect();
        ops.push(ZkOp::set_data(setting.znode(), written.clone(), at));
        match self.net.zookeeper.foreign(ops) {
            Ok(_) => {
                self.net.state().trace.count("settings changed by brokers", format_args!("{setting:?} to {value:?}"));
                for other in setting.beside().filter(|other| other.in_znode(&before) != other.in_znode(&written)) {
                    let value = other.in_znode(&written);
                    let now = writers.tick();
                    writers.writes.entry(other).or_default().push(SettingWrite::undone(value, now));
                    self.net.state().trace.add_event(format_args!("and {other:?} is {value:?} again"));
                }
                let due = Instant::now();
                writers.brokers.push(BrokersChange { setting, number, stage: ChangeStage::Written, due });
            }
            // The znode has changed, so the broker reads it again.
            Err(_) if at.is_some() => self.read_as_broker(writers, setting, number),
            // The client is told that there is another active controller.
            Err(_) => {
                self.net.state().trace.tick("brokers refused by /controller");
                writers.note_ended(setting, number, |_| WriteEnd::Refused);
            }
        }
    }

    async fn step_clients(&mut self, writers: &mut SettingWriters) {
        for mut change in std::mem::take(&mut writers.clients) {
            let runs = |id: &NodeId, run: u32| self.nodes.get(id).is_some_and(|node| node.run == run);
            if let Some(PendingCall { id, run, answer }) = change.asked.take() {
                if !runs(&id, run) {
                    answer.abort();
                } else if !answer.is_finished() {
                    change.asked = Some(PendingCall { id, run, answer });
                } else if let Ok(Ok(())) = answer.await {
                    self.net.state().trace.count(
                        "settings changed by clients",
                        format_args!("{:?} to {:?}", change.setting, writers.value(change.setting, change.number)),
                    );
                    writers.note_ended(change.setting, change.number, WriteEnd::Answered);
                    continue;
                }
            }
            writers.clients.push(change);
        }
        // One at a time, as a controller does it, because tokio wakes a random one of several waiting tasks.
        if writers.clients.iter().all(|change| change.asked.is_none())
            && let Some(next) = writers.clients.first().map(|change| (change.setting, change.number))
        {
            let asked = self.ask_leader(writers, next.0, next.1);
            if let Some(first) = writers.clients.first_mut() {
                first.asked = asked;
            }
        }
    }

    /// Sends a change to the leading controller, if there is one.
    fn ask_leader(
        &self,
        writers: &mut SettingWriters,
        setting: ContestedSetting,
        number: usize,
    ) -> Option<PendingCall> {
        let leader = self.quorum.leader().leader?;
        let node = self.nodes.get(&leader)?;
        let writer = node.desk.as_ref()?.writer.clone();
        let value = writers.value(setting, number);
        let fresh = writers.random.next_u64();
        let decide = move |image: &MetadataImage| {
            let records = setting.record(image, value, fresh).into_iter().collect();
            Ok(ControllerResult { records, answer: () })
        };
        let answer = tokio::spawn(async move { writer.write(WriteClass::Settings, decide).await });
        Some(PendingCall { id: leader, run: node.run, answer })
    }

    /// A broker creates a topic on a client's request, or a client deletes one.
    fn toggle_topic(&mut self, writers: &mut SettingWriters) {
        let name = format!("{TOPIC}{}", writers.random.draw_below(TOPICS));
        if self.net.zookeeper.node(&path::topic(&name)).is_none() {
            let id = TopicId(Uuid::from_u64_pair(0x7091c, writers.random.next_u64()));
            let data = format!(r#"{{"version":3,"topic_id":"{id}","partitions":{{"0":[1]}}}}"#);
            let config = ZkOp::create(path::topic_config(&name), r#"{"version":1,"config":{}}"#, ZkAcl::world_all());
            // The config may exist already.
            drop(self.net.zookeeper.foreign(vec![config]));
            let made = self.net.zookeeper.foreign(vec![ZkOp::create(path::topic(&name), data, ZkAcl::world_all())]);
            if made.is_ok() {
                self.net.state().trace.count("topics made by brokers", format_args!("{name}, {id}"));
            }
            return;
        }
        let leader = self.quorum.leader();
        let log = self.quorum.log();
        let image = log.image();
        let leads = |id: &NodeId| self.is_awake(*id) && self.quorum.believes(*id);
        let Some(id) = leader.leader.filter(leads) else { return };
        let Some(topic_id) = image.topics().id(&name) else { return };
        let records = vec![VersionedRecord::new(RemoveTopicRecord { topic_id, ..Default::default() }, 0)];
        let expected = Some(image.position().end_offset);
        let done = log.append(AppendRequest { epoch: leader.epoch, expected, txn: TransactionPart::None, records });
        if matches!(done.now_or_never(), Some(Ok(_))) {
            self.quorum.apply(id, true);
            writers.deleted.insert(topic_id);
            self.net.state().trace.count("topics of brokers deleted", format_args!("{name}, {topic_id}"));
        }
    }

    /// Checks the final value of each setting once no change is on its way.
    pub(super) async fn check_settings_explained(&mut self) -> Result<(), Failure> {
        if self.writers.is_none() {
            return Ok(());
        }
        let deadline = Instant::now() + ANSWERED_WITHIN;
        while self.writers.as_ref().is_some_and(|writers| !writers.brokers.is_empty() || !writers.clients.is_empty()) {
            if Instant::now() > deadline {
                self.report_violation("MIG-15", "a client was not answered although the faults are over");
                return Ok(());
            }
            self.step_writers().await?;
            tokio::time::sleep(Duration::from_millis(5)).await;
            self.process_traffic().await?;
        }
        // The leader must read everything before the state is final.
        if !self.try_pause(deadline).await? {
            self.report_violation("MIG-15", "dual-write does not settle although the faults are over");
            return Ok(());
        }
        let Some(writers) = self.writers.take() else { return Ok(()) };
        for (setting, writes) in &writers.writes {
            let data = self.net.zookeeper.node(&setting.znode()).map(|node| node.data).unwrap_or_default();
            let there = setting.in_znode(&data);
            let in_log = setting.in_image(&self.log.image);
            if there != in_log {
                self.report_violation(
                    "MIG-15",
                    &format!("{setting:?} is {there:?} in ZooKeeper, and {in_log:?} in the log"),
                );
            }
            match origin(writes, there) {
                ValueOrigin::LastWrite => {}
                ValueOrigin::Undone => self.net.state().trace.tick("settings undone by brokers"),
                ValueOrigin::Nowhere => self.report_violation(
                    "MIG-15",
                    &format!("{setting:?} is {there:?}, and acknowledged writes came after that: {writes:?}"),
                ),
            }
        }
        for name in (0..TOPICS).map(|number| format!("{TOPIC}{number}")) {
            let there = self.net.zookeeper.node(&path::topic(&name));
            let there = there.and_then(|node| TopicZnode::decode(&node.data).ok()?.topic_id);
            let ids = [there, self.log.image.topics().id(&name)];
            if let Some(id) = ids.into_iter().flatten().find(|id| writers.deleted.contains(id)) {
                self.report_violation("MIG-15", &format!("topic {name} was deleted, and is back under its id {id}"));
            }
        }
        Ok(())
    }

    /// Makes the leader read everything. Returns whether it did.
    async fn try_pause(&mut self, deadline: Instant) -> Result<bool, Failure> {
        while Instant::now() < deadline {
            let leader = self.quorum.leader().leader.and_then(|leader| self.nodes.get(&leader));
            let Some(handle) = leader.map(|node| node.handle.clone()) else { return Ok(false) };
            let held = tokio::spawn(async move { handle.hold().await.is_ok() });
            while !held.is_finished() && Instant::now() < deadline {
                tokio::time::sleep(Duration::from_millis(5)).await;
                self.process_traffic().await?;
            }
            if held.is_finished() && held.await.unwrap_or(false) {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
