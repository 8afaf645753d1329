//! Draws a history from a seed. It guesses which topics exist, so that most requests succeed; the clusters decide.

use std::collections::BTreeMap;

use stand_ins::seed::SeededRandom;
use testbed::kafka::TestedRelease;

use super::history::{BROKERS, BrokerFault, HistoryStep, TwinHistory, TwinIncident, TwinStage};
use super::request::{ClientLibrary, PASSWORD, RequestUser, RequestedReplicas, TwinRequest};
use super::settings::TwinSettings;
use crate::interop::SampleConfiguration;

/// Configs of topics, of which the last three are invalid.
const TOPIC_CONFIGS: [(&str, &str); 13] = [
    ("retention.ms", "-1"),
    ("retention.ms", "86400000"),
    ("min.insync.replicas", "1"),
    ("min.insync.replicas", "2"),
    ("unclean.leader.election.enable", "true"),
    ("unclean.leader.election.enable", "false"),
    ("cleanup.policy", "compact"),
    ("compression.type", "gzip"),
    ("message.timestamp.type", "LogAppendTime"),
    ("leader.replication.throttled.replicas", "0:1"),
    ("retention.ms", "soon"),
    ("min.insync.replicas", "0"),
    ("no.such.config", "1"),
];

/// Configs of brokers, of which the last two can't be set.
const BROKER_CONFIGS: [(&str, &str); 8] = [
    // ZooKeeper has it encrypted.
    ("listener.name.plaintext.ssl.key.password", PASSWORD),
    ("log.retention.ms", "172800000"),
    ("min.insync.replicas", "2"),
    ("unclean.leader.election.enable", "true"),
    ("message.max.bytes", "2000000"),
    ("log.cleaner.backoff.ms", "20000"),
    ("num.partitions", "5"),
    ("log.retention.ms", "soon"),
];

/// The brokers' configs that a request may change. A replacement deletes those that it does not name.
pub(super) fn broker_configs_changed_by(request: &TwinRequest) -> Vec<&'static str> {
    match request {
        TwinRequest::AlterConfig { resource: "BROKER", operation: "REPLACE", .. } => {
            BROKER_CONFIGS.map(|(key, _)| key).into()
        }
        TwinRequest::AlterConfig { resource: "BROKER", key, .. } => vec![key],
        _ => Vec::new(),
    }
}

/// Bounds for [`HistoryGenerator::request`]. The requests that change partitions come first, because a fault affects
/// them most.
const OF_PARTITIONS: u32 = 35;
const ALL_KINDS: u32 = 100;

/// Old releases refuse writes to a topic with fewer replicas than this, and new ones don't
/// (`docs/reference/what-changes.md`). Every later answer about such a topic would differ, so their histories leave it
/// at 1.
const MIN_IN_SYNC: &str = "min.insync.replicas";

const GROUPS: [&str; 2] = ["billing", "audit"];
const TRANSACTIONAL_IDS: [&str; 2] = ["payments", "refunds"];

pub(super) fn generate_history(
    seed: u64,
    shapes: &[SampleConfiguration],
    quick: bool,
    from: TestedRelease,
) -> TwinHistory {
    let mut settings = TwinSettings::draw(seed, shapes);
    settings.uses_migration_settings &= !from.needs_agent();
    if from.needs_agent() {
        settings.lines.remove(MIN_IN_SYNC);
    }
    if from == TestedRelease::V2_8 {
        // It does not know the formats in the files of later releases.
        settings.lines.remove("log.message.format.version");
    }
    let mut generator = HistoryGenerator {
        random: SeededRandom::of(seed, "steps", 0),
        settings: &settings,
        from,
        steps: Vec::new(),
        assigned: BTreeMap::new(),
        placed: Vec::new(),
        deleted: Vec::new(),
        numbers: 0,
    };
    generator.fill(quick);
    TwinHistory { seed, steps: (1..).zip(generator.steps).collect(), settings, is_whole: true }
}

struct HistoryGenerator<'a> {
    random: SeededRandom,
    settings: &'a TwinSettings,
    from: TestedRelease,
    steps: Vec<HistoryStep>,
    /// The topics that were created with their replicas, each with its numbers of partitions and of replicas.
    assigned: BTreeMap<String, (u32, usize)>,
    /// The topics whose replicas a controller has placed.
    placed: Vec<String>,
    deleted: Vec<String>,
    /// How many numbers were used for names and messages.
    numbers: u64,
}

impl HistoryGenerator<'_> {
    fn pick_config<const N: usize>(
        &mut self,
        configs: [(&'static str, &'static str); N],
    ) -> (&'static str, &'static str) {
        match self.random.pick(configs) {
            (MIN_IN_SYNC, "2") if self.from.needs_agent() => (MIN_IN_SYNC, "1"),
            config => config,
        }
    }

    fn fill(&mut self, quick: bool) {
        for _ in 0..2 {
            let topic = self.new_name("assigned");
            let assignment = self.draw_assignment(3, 2);
            self.push_request(RequestUser::Anonymous, TwinRequest::creation(&topic, assignment));
            let produce = self.produce(topic);
            self.push_request(RequestUser::Anonymous, produce);
        }
        let last = if quick { TwinStage::Finalized } else { TwinStage::Upgraded };
        let rolls_back = !quick && self.random.draw_chance(20);
        let mut rollback_at = rolls_back.then(|| TwinStage::DualWrite(self.random.pick([0, 0, 1, BROKERS])));
        let mut stage = TwinStage::ZooKeeper;
        loop {
            // Most of it happens while our controllers govern.
            let is_ours = (TwinStage::TAKEN_OVER..=TwinStage::Finalized).contains(&stage);
            let count = self.random.draw_below(if is_ours && !quick { 7 } else { 3 }) + 1;
            for _ in 0..count {
                self.push_activity(ALL_KINDS);
            }
            let fault_percent = if quick {
                15
            } else if is_ours {
                50
            } else {
                20
            };
            if self.random.draw_chance(fault_percent) {
                self.push_fault();
            }
            if stage == last {
                return self.steps.push(HistoryStep::Heal);
            } else if rollback_at.take_if(|at| *at == stage).is_some() {
                self.steps.push(HistoryStep::RollBack { without_controller: self.random.draw_chance(40) });
                stage = TwinStage::ZooKeeper;
                continue;
            } else if stage == TwinStage::Prepared && !quick && self.random.draw_chance(15) {
                self.steps.push(HistoryStep::Trial);
            }
            self.steps.push(HistoryStep::Advance);
            stage = stage.next();
        }
    }

    fn push_fault(&mut self) {
        let broker = self.draw_broker();
        if self.random.draw_chance(40) {
            return self.steps.push(HistoryStep::Incident(self.random.pick([
                TwinIncident::PowerCut(broker),
                TwinIncident::UnseenPowerCut(broker),
                TwinIncident::NewController,
                TwinIncident::ForcedElection,
                TwinIncident::ExpiredSessions,
                TwinIncident::ControllersCutOff(broker),
            ])));
        }
        let fault = self.random.pick([
            BrokerFault::Stopped,
            BrokerFault::Killed,
            BrokerFault::Emptied,
            BrokerFault::Paused,
            BrokerFault::CutOffFromZooKeeper,
            BrokerFault::CutOffOneWay,
            BrokerFault::FailedDisk,
        ]);
        self.steps.push(HistoryStep::Begin(broker, fault));
        for _ in 0..self.random.draw_below(4) + 2 {
            let kinds = self.random.pick([OF_PARTITIONS, ALL_KINDS]);
            self.push_activity(kinds);
        }
        if self.random.draw_chance(75) {
            self.steps.push(HistoryStep::Heal);
        }
    }

    fn push_activity(&mut self, kinds: u32) {
        if self.random.draw_chance(6) {
            let request = self.request_of_old_tool();
            self.expect_success(&request);
            return self.steps.push(HistoryStep::OldTool(request));
        }
        let user = if self.settings.is_secured {
            self.random.pick([
                RequestUser::Anonymous,
                RequestUser::Admin,
                RequestUser::Admin,
                RequestUser::Alice,
                RequestUser::Alice,
                RequestUser::Bob,
            ])
        } else {
            RequestUser::Anonymous
        };
        let request = self.request(kinds);
        self.push_request(user, request);
    }

    fn push_request(&mut self, user: RequestUser, request: TwinRequest) {
        if user != RequestUser::Bob {
            self.expect_success(&request);
        }
        let client = if request.is_only_in_java() || self.random.draw_chance(50) {
            ClientLibrary::Java
        } else {
            ClientLibrary::Librdkafka
        };
        self.steps.push(HistoryStep::Request(client, user, request));
    }

    fn expect_success(&mut self, request: &TwinRequest) {
        match request {
            TwinRequest::CreateTopic { topic, assignment, validate_only: false, configs, .. } => {
                let is_valid = configs.iter().all(|(key, value)| !TOPIC_CONFIGS[10..].contains(&(key, value)));
                match u32::try_from(assignment.len()) {
                    _ if !is_valid => {}
                    Ok(partitions @ 1..) => {
                        self.assigned.entry(topic.clone()).or_insert((partitions, assignment[0].len()));
                    }
                    _ => self.placed.push(topic.clone()),
                }
            }
            TwinRequest::DeleteTopic { topic } if self.settings.deletes_topics() => {
                self.assigned.remove(topic);
                self.placed.retain(|placed| placed != topic);
                self.deleted.push(topic.clone());
            }
            TwinRequest::AddPartitions { topic, total, .. } => {
                self.assigned.entry(topic.clone()).and_modify(|(partitions, _)| *partitions = *total.max(partitions));
            }
            _ => {}
        }
    }

    /// Draws one of the first `kinds` of a hundred.
    fn request(&mut self, kinds: u32) -> TwinRequest {
        let (topic, partitions) = self.draw_assigned_topic();
        let partition = self.random.draw_below(partitions).cast_signed();
        match self.random.draw_below(kinds) {
            _ if self.assigned.len() < 2 => self.create_topic(),
            0..14 => self.create_topic(),
            14..19 => TwinRequest::DeleteTopic { topic: self.draw_topic() },
            19..24 => self.add_partitions(topic, partitions),
            24..31 => {
                let count = if self.random.draw_chance(10) { 0 } else { self.random.draw_below(3) + 1 };
                TwinRequest::Reassign { topic, partition, replicas: self.draw_replicas(count) }
            }
            31..35 => TwinRequest::ElectLeader { topic, partition, unclean: self.random.draw_chance(40) },
            35..37 => TwinRequest::DeleteRecords { topic, partition, before: self.random.pick([-1, 1, 1000]) },
            37..47 => self.alter_topic_config(),
            47..52 => self.alter_broker_config(),
            52..57 => self.alter_acl(topic),
            57..61 => self.alter_quota(),
            61..65 => TwinRequest::AlterPassword {
                user: self.random.pick(["alice", "bob", "carol", "carol"]),
                mechanism: self.random.pick(["SCRAM_SHA_256", "SCRAM_SHA_512"]),
                iterations: self.random.pick([4096, 4096, 8192, 100]),
                password: self.random.pick([Some(PASSWORD), Some(PASSWORD), Some("another"), None]),
            },
            65..67 => TwinRequest::CreateToken {},
            67..69 => TwinRequest::AlterTokens { expire: self.random.draw_chance(50) },
            69..73 if self.settings.creates_topics() => {
                let topic = self.new_name("automatic");
                self.placed.push(topic.clone());
                self.produce(topic)
            }
            69..90 => {
                let topic = self.draw_topic();
                self.produce(topic)
            }
            90 => TwinRequest::FenceProducer { transactional_id: self.random.pick(TRANSACTIONAL_IDS) },
            91..96 => TwinRequest::Consume { group: self.random.pick(GROUPS), topic },
            96..99 => {
                let group = self.random.pick(GROUPS);
                let offset = self.random.pick([Some(0), Some(0), None]);
                TwinRequest::AlterOffset { group, topic, partition, offset }
            }
            _ => TwinRequest::DeleteGroup { group: self.random.pick(GROUPS) },
        }
    }

    fn request_of_old_tool(&mut self) -> TwinRequest {
        let (topic, _) = self.draw_assigned_topic();
        match self.random.draw_below(4) {
            0 => TwinRequest::creation(&self.new_name("assigned"), self.draw_assignment(2, 2)),
            1 => TwinRequest::DeleteTopic { topic },
            2 => TwinRequest::Reassign { topic, partition: 0, replicas: self.draw_replicas(2) },
            _ => {
                let (key, value) =
                    self.random.pick([("retention.ms", Some("7200000")), ("segment.ms", Some("3600000"))]);
                TwinRequest::AlterConfig { resource: "TOPIC", name: topic, operation: "REPLACE", key, value }
            }
        }
    }

    fn create_topic(&mut self) -> TwinRequest {
        let configs = (0..self.random.pick([0, 0, 1, 2])).map(|_| self.pick_config(TOPIC_CONFIGS)).collect();
        let validate_only = self.random.draw_chance(10);
        if self.random.draw_chance(35) {
            let partitions = self.random.pick([None, None, Some(1), Some(3)]);
            let replication_factor = self.random.pick([None, None, None, Some(2), Some(3), Some(4)]);
            let topic = self.new_name("placed");
            let assignment = Vec::new();
            return TwinRequest::CreateTopic {
                topic,
                assignment,
                partitions,
                replication_factor,
                configs,
                validate_only,
            };
        }
        let topic = match self.random.draw_below(10) {
            0 => self.draw_assigned_topic().0,
            1..4 => self.deleted.pop().unwrap_or_else(|| self.new_name("assigned")),
            _ => self.new_name("assigned"),
        };
        let partitions = self.random.draw_below(3) + 1;
        let factor = self.random.pick([1, 2, 2, 3, 3]);
        let assignment = self.draw_assignment(partitions, factor);
        TwinRequest::CreateTopic {
            topic,
            assignment,
            partitions: None,
            replication_factor: None,
            configs,
            validate_only,
        }
    }

    fn add_partitions(&mut self, topic: String, partitions: u32) -> TwinRequest {
        match self.random.draw_below(10) {
            0 => TwinRequest::AddPartitions { topic, total: partitions, assignment: Vec::new() },
            1..4 => match self.placed.last() {
                Some(topic) => TwinRequest::AddPartitions { topic: topic.clone(), total: 4, assignment: Vec::new() },
                None => TwinRequest::AddPartitions { topic: "missing".to_owned(), total: 2, assignment: Vec::new() },
            },
            _ => {
                let factor = self.assigned.get(&topic).map_or(1, |(_, factor)| *factor);
                let replicas = self.draw_replicas(3).into_iter().take(factor).collect();
                TwinRequest::AddPartitions { topic, total: partitions + 1, assignment: vec![replicas] }
            }
        }
    }

    fn alter_topic_config(&mut self) -> TwinRequest {
        let (key, value) = self.pick_config(TOPIC_CONFIGS);
        let operation = self.random.pick(["SET", "SET", "SET", "DELETE", "REPLACE", "APPEND", "SUBTRACT"]);
        let name = if self.random.draw_chance(5) { "missing".to_owned() } else { self.draw_topic() };
        TwinRequest::AlterConfig {
            resource: "TOPIC",
            name,
            operation,
            key,
            value: (operation != "DELETE").then_some(value),
        }
    }

    fn alter_broker_config(&mut self) -> TwinRequest {
        let (key, value) = self.pick_config(BROKER_CONFIGS);
        let operation = self.random.pick(["SET", "SET", "SET", "DELETE", "REPLACE"]);
        // A controller acts on the value of the broker that it runs in, and each cluster elects another one.
        let is_default =
            key.starts_with("unclean") || self.random.draw_chance(if key.ends_with("password") { 10 } else { 60 });
        let name = if is_default { String::new() } else { self.draw_broker().to_string() };
        TwinRequest::AlterConfig {
            resource: "BROKER",
            name,
            operation,
            key,
            value: (operation != "DELETE").then_some(value),
        }
    }

    fn alter_acl(&mut self, topic: String) -> TwinRequest {
        let (resource, name, pattern) = match self.random.draw_below(5) {
            0 | 1 => ("TOPIC", topic, "LITERAL"),
            2 => ("TOPIC", "assigned".to_owned(), "PREFIXED"),
            3 => ("TOPIC", "*".to_owned(), "LITERAL"),
            _ => ("CLUSTER", "kafka-cluster".to_owned(), "LITERAL"),
        };
        TwinRequest::AlterAcl {
            remove: self.random.draw_chance(25),
            resource,
            name,
            pattern,
            principal: self.random.pick(["User:alice", "User:bob", "User:bob", "User:*"]),
            operation: self.random.pick([
                "ALL",
                "ALL",
                "WRITE",
                "CREATE",
                "DELETE",
                "ALTER",
                "ALTER_CONFIGS",
                "DESCRIBE",
            ]),
            permission: self.random.pick(["ALLOW", "ALLOW", "ALLOW", "DENY"]),
        }
    }

    fn alter_quota(&mut self) -> TwinRequest {
        let (entity, name) = self.random.pick([
            ("user", Some("alice")),
            ("user", Some("CN=ann, OU=ops")),
            ("user", None),
            ("client-id", None),
            ("client-id", Some("a/b")),
            ("ip", Some("10.0.0.1")),
        ]);
        let key =
            self.random.pick(["producer_byte_rate", "controller_mutation_rate", "connection_creation_rate", "speed"]);
        // A negative quota may be set in only one of the clusters, so it must not apply to the history's own clients.
        let unusual = if matches!(name, None | Some("alice")) { "4000000" } else { "-1" };
        let value = self.random.pick([Some("5000000"), Some("5000000"), Some(unusual), None]);
        TwinRequest::AlterQuota { entity, name, key, value }
    }

    fn produce(&mut self, topic: String) -> TwinRequest {
        let partition =
            self.random.draw_below(self.assigned.get(&topic).map_or(1, |(partitions, _)| *partitions)).cast_signed();
        let messages = (0..=self.random.draw_below(3)).map(|_| self.new_number()).collect();
        let transactional_id = self.random.draw_chance(30).then(|| self.random.pick(TRANSACTIONAL_IDS));
        TwinRequest::Produce { topic, partition, messages, transactional_id, abort: self.random.draw_chance(25) }
    }

    fn new_number(&mut self) -> u64 {
        self.numbers += 1;
        self.numbers
    }

    fn new_name(&mut self, kind: &str) -> String {
        format!("{kind}-{}", self.new_number())
    }

    fn draw_broker(&mut self) -> i32 {
        self.random.draw_below(BROKERS.cast_unsigned()).cast_signed()
    }

    fn draw_replicas(&mut self, count: u32) -> Vec<i32> {
        let mut brokers: Vec<_> = (0..BROKERS).collect();
        self.random.shuffle(&mut brokers);
        brokers.into_iter().take(count as usize).collect()
    }

    fn draw_assignment(&mut self, partitions: u32, factor: u32) -> RequestedReplicas {
        (0..partitions).map(|_| self.draw_replicas(factor)).collect()
    }

    fn draw_assigned_topic(&mut self) -> (String, u32) {
        let mut topics: Vec<_> =
            self.assigned.iter().map(|(topic, (partitions, _))| (topic.clone(), *partitions)).collect();
        self.random.shuffle(&mut topics);
        topics.pop().unwrap_or_else(|| ("missing".to_owned(), 1))
    }

    fn draw_topic(&mut self) -> String {
        self.random.shuffle(&mut self.placed);
        match self.placed.last() {
            Some(topic) if self.random.draw_chance(20) => topic.clone(),
            _ => self.draw_assigned_topic().0,
        }
    }
}

#[cfg(test)]
mod on_files {
    use std::collections::BTreeSet;

    use super::*;
    use crate::interop::load_configurations;

    #[test]
    fn a_seed_determines_its_history() {
        let shapes = load_configurations().unwrap();
        assert_eq!(
            generate_history(1, &shapes, false, TestedRelease::V3_9),
            generate_history(1, &shapes, false, TestedRelease::V3_9)
        );
        assert_ne!(
            generate_history(1, &shapes, false, TestedRelease::V3_9).steps,
            generate_history(2, &shapes, false, TestedRelease::V3_9).steps
        );
    }

    #[test]
    fn fifty_histories_have_every_kind_of_step_and_each_reaches_kafka_4() {
        let shapes = load_configurations().unwrap();
        let mut kinds = BTreeSet::new();
        for seed in 1..=50 {
            let mut stage = TwinStage::ZooKeeper;
            for (_, step) in generate_history(seed, &shapes, false, TestedRelease::V3_9).steps {
                kinds.insert(step.kind());
                stage = match step {
                    HistoryStep::Advance => stage.next(),
                    HistoryStep::RollBack { .. } => TwinStage::ZooKeeper,
                    _ => stage,
                };
            }
            assert_eq!(stage, TwinStage::Upgraded, "seed {seed}");
        }
        let count = |group| kinds.iter().filter(|(of, _)| *of == group).count();
        assert_eq!(["requests", "old tools", "faults", "operator"].map(count), [17, 4, 13, 4], "{kinds:?}");
    }
}
