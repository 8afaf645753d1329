//! The rules of histories with messages.
//!
//! Kafka itself loses acknowledged messages, so a loss is *excused* in two cases. Both begin when a replica in the ISR
//! loses messages, by a power cut or a failed disk, and end when a controller has had the time to remove it:
//!
//! | in that time | why Kafka loses them too |
//! | --- | --- |
//! | no other replica in the ISR works, or all have left together, each for a fault of its own | any one may be elected, and the others truncate to its log (`interop faults departed-isr`) |
//! | a broker is elected controller | it does not know that the replica's broker was restarted |
//!
//! So is a loss in a partition that the controllers have named, if the operator has accepted it with `--despite-loss`.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use kafka_protocol::messages::AlterPartitionRequest;
use metadata_core::id::NodeId;
use metadata_core::image::MetadataImage;
use metadata_core::log::{LeaderAndEpoch, MetadataLog as _};
use metadata_core::record::ZkMigrationState;
use tokio::time::Instant;
use uuid::Uuid;

use super::broker::{SimBroker, SimBrokerMode};
use super::cluster::{SimCluster, min_in_sync};
use super::controllers::SimControllers;
use super::replica::{NO_LEADER, PartitionDecision, PartitionDecisions, PartitionKey, SimMessage, partitions_of};
use super::znodes::RoleHolder;
use crate::InvariantViolation;
use crate::quorum::SimQuorum;

/// A controller that works has dealt with a fault after this time: twice the longest session.
const HANDLED_WITHIN: Duration = Duration::from_secs(20);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum MessageRule {
    Loss,
    UnorderedClaim,
    ProducerIdTwice,
    FallingEpoch,
    BelowMinimum,
    FalseHealth,
    Stuck,
    OldConfig,
}

impl MessageRule {
    pub(crate) const ALL: [Self; 8] = [
        Self::Loss,
        Self::UnorderedClaim,
        Self::ProducerIdTwice,
        Self::FallingEpoch,
        Self::BelowMinimum,
        Self::FalseHealth,
        Self::Stuck,
        Self::OldConfig,
    ];

    /// Its id, and what it forbids.
    pub(crate) fn describe(self) -> (&'static str, &'static str) {
        match self {
            Self::Loss => ("MSG-1", "an acknowledged message is lost, although Kafka's own protocol would keep it"),
            Self::UnorderedClaim => {
                ("MSG-2", "the controllers take the role from the brokers without a standing order")
            }
            Self::ProducerIdTwice => ("MSG-3", "a producer id is given out twice"),
            Self::FallingEpoch => ("MSG-4", "the leader epoch of a partition falls"),
            Self::BelowMinimum => (
                "MSG-5",
                "the controllers take a partition below its min.insync.replicas, by themselves or by a permit",
            ),
            Self::FalseHealth => ("MSG-6", "/health is 200 while a partition that could have a leader has none"),
            Self::Stuck => ("MSG-7", "every fault is cured, but the operator can't finish, or a replica stays behind"),
            Self::OldConfig => ("MSG-8", "a restored ZooKeeper brings an old config back into the log"),
        }
    }

    pub(super) fn broken(self, how: impl Into<String>) -> InvariantViolation {
        let (id, never) = self.describe();
        InvariantViolation { id, never, how: how.into() }
    }
}

/// Whether a controller that has been working since then has had the time to deal with what happened `at`.
fn is_handled(working_since: Option<Instant>, at: Instant) -> bool {
    working_since.is_some_and(|since| since.max(at).elapsed() >= HANDLED_WITHIN)
}

/// What producers were told about one partition.
#[derive(Default)]
struct PartitionLedger {
    /// Each acknowledged message with its offset; `None` if its loss is excused.
    acknowledged: Vec<Option<(usize, SimMessage)>>,
    /// Until the partition has recovered, nothing that is acknowledged counts.
    is_excused: bool,
    /// Whether it has no leader because its whole ISR has left, each member for a fault of its own.
    has_isr_departed: bool,
    /// The replicas that have lost messages while they were in the ISR, and when.
    exposed: BTreeMap<i32, Instant>,
    /// Since when it has had no leader, although it could have one and the controller reports good health.
    neglected_since: Option<Instant>,
}

impl PartitionLedger {
    fn excuse(&mut self) {
        self.acknowledged.fill(None);
        self.exposed.clear();
        self.is_excused = true;
    }
}

pub(super) struct MessageChecker {
    /// The first violation.
    pub(super) broken: Option<InvariantViolation>,
    /// Whether any loss was excused.
    pub(super) has_excused: bool,
    /// The partitions that producers write to.
    ledgers: BTreeMap<PartitionKey, PartitionLedger>,
    /// The partitions, as the controller in charge has them.
    decided: PartitionDecisions,
    holder: RoleHolder,
    /// Since when a controller has been working without a break.
    working_since: Option<Instant>,
    /// The quorum's leader, and when it was first seen as such.
    leadership: Option<(LeaderAndEpoch, Instant)>,
    /// The brokers that a controller may still react to, each with the last moment of its trouble.
    suspects: BTreeMap<i32, Instant>,
    /// Since when each broker has not replicated, because it is down or paused.
    halted: BTreeMap<i32, Instant>,
    /// The last broker with a permit, until it serves again.
    permitted: Option<(i32, u64)>,
    /// The partition epochs at which leaders have asked for another ISR.
    proposed: BTreeSet<(Uuid, i32, i32)>,
    producer_ids: Vec<(i32, Range<i64>)>,
    blocks_from_zookeeper: Vec<Range<i64>>,
    /// Whether ZooKeeper was restored from a backup.
    pub(super) was_restored: bool,
    /// The highest `retention.ms` in the log. Clients only raise it.
    retention: u64,
}

impl MessageChecker {
    pub(super) fn new(decided: PartitionDecisions) -> Self {
        Self {
            broken: None,
            has_excused: false,
            ledgers: decided.keys().map(|place| (place.clone(), PartitionLedger::default())).collect(),
            // None has started yet.
            suspects: decided.values().flat_map(|state| &state.replicas).map(|id| (*id, Instant::now())).collect(),
            decided,
            holder: RoleHolder::Vacant,
            working_since: None,
            leadership: None,
            halted: BTreeMap::new(),
            permitted: None,
            proposed: BTreeSet::new(),
            producer_ids: Vec::new(),
            blocks_from_zookeeper: Vec::new(),
            was_restored: false,
            retention: 0,
        }
    }

    /// The controllers begin again with an empty log.
    pub(super) fn forget_log(&mut self) {
        self.retention = 0;
    }

    fn report(&mut self, rule: MessageRule, how: String) {
        self.broken.get_or_insert_with(|| rule.broken(how));
    }

    /// Whether producers write to this partition.
    pub(super) fn knows(&self, place: &PartitionKey) -> bool {
        self.ledgers.contains_key(place)
    }

    pub(super) fn acknowledge(&mut self, place: &PartitionKey, offset: usize, message: SimMessage) {
        if let Some(ledger) = self.ledgers.get_mut(place).filter(|ledger| !ledger.is_excused) {
            ledger.acknowledged.push(Some((offset, message)));
        }
    }

    /// A replica has lost messages.
    pub(super) fn expose(&mut self, place: &PartitionKey, broker: i32) {
        self.ledgers.get_mut(place).map(|ledger| ledger.exposed.insert(broker, Instant::now()));
    }

    pub(super) fn suspect(&mut self, broker: i32) {
        self.suspects.insert(broker, Instant::now());
    }

    /// Excuses losses in the partitions that are chosen, by their name and by whether a replica is exposed.
    pub(super) fn excuse_where(&mut self, is_chosen: impl Fn(&PartitionKey, bool) -> bool) {
        for (_, ledger) in
            self.ledgers.iter_mut().filter(|(place, ledger)| is_chosen(place, !ledger.exposed.is_empty()))
        {
            ledger.excuse();
            self.has_excused = true;
        }
    }

    pub(super) fn note_proposals(&mut self, request: &AlterPartitionRequest) {
        for topic in &request.topics {
            self.proposed.extend(
                topic
                    .partitions
                    .iter()
                    .map(|partition| (topic.topic_id, partition.partition_index, partition.partition_epoch)),
            );
        }
    }

    /// A restored ZooKeeper hands out the same blocks again that it has handed out since its backup. No controller can
    /// prevent that, so such a repetition is no violation.
    pub(super) fn note_producer_ids_from_zookeeper(&mut self, broker: i32, block: Range<i64>) {
        if !(self.was_restored && self.blocks_from_zookeeper.contains(&block)) {
            self.blocks_from_zookeeper.push(block.clone());
            self.note_producer_ids(broker, block);
        }
    }

    pub(super) fn note_producer_ids(&mut self, broker: i32, block: Range<i64>) {
        let mut earlier =
            self.producer_ids.iter().filter(|(_, other)| other.start < block.end && block.start < other.end);
        if let Some((other, _)) = earlier.next() {
            self.report(MessageRule::ProducerIdTwice, format!("broker {broker} gets {block:?}, as broker {other} did"));
        }
        self.producer_ids.push((broker, block));
    }

    /// Checks one change of a partition.
    fn check_change(&mut self, place: &PartitionKey, was: &PartitionDecision, is: &PartitionDecision, may_fall: bool) {
        let (topic, number) = place;
        if is.leader_epoch < was.leader_epoch && !may_fall {
            self.report(
                MessageRule::FallingEpoch,
                format!("{topic}-{number}: from {} to {}", was.leader_epoch, is.leader_epoch),
            );
        }
        let has_departed = is.leader == NO_LEADER && was.isr.iter().all(|id| self.suspects.contains_key(id));
        if let Some(ledger) = self.ledgers.get_mut(place) {
            ledger.has_isr_departed = has_departed;
        }
        if has_departed {
            self.excuse_where(|other, is_exposed| is_exposed && other == place);
        }
        let is_asked_for = self.proposed.contains(&(was.topic_id, *number, was.partition_epoch));
        let sound = was.isr.iter().find(|id| !is.isr.contains(id) && !self.suspects.contains_key(id));
        if let Some(id) = sound
            && is.isr.len() < min_in_sync(topic)
            && !is_asked_for
            && !may_fall
        {
            self.report(
                MessageRule::BelowMinimum,
                format!("broker {id} works, and is removed from the ISR of {topic}-{number}"),
            );
        }
    }
}

impl SimCluster {
    /// Whether a broker runs, is registered, and reaches everything.
    pub(super) fn is_sound(&self, id: i32) -> bool {
        let run = self.brokers.get(&id).and_then(SimBroker::awake);
        let is_registered = |mode| mode == SimBrokerMode::KRaft || Self::works(&self.brokers, id);
        run.is_some_and(|run| run.is_serving && !run.is_stopping && is_registered(run.mode))
            && !self.wires.is_blocked(id)
    }

    /// Whether a replica's directory can be used.
    fn is_online(&self, id: i32, place: &PartitionKey, state: &PartitionDecision) -> bool {
        self.brokers.get(&id).is_some_and(|broker| {
            broker.offline_since(place).is_none()
                && broker.logs.get(place).is_none_or(|log| log.topic_id == state.topic_id)
        })
    }

    /// Whether the leader that the controller has chosen acts as such.
    fn is_led(&self, place: &PartitionKey, state: &PartitionDecision) -> bool {
        let run = self.brokers.get(&state.leader).and_then(SimBroker::awake).filter(|run| run.is_serving);
        let replica = run.and_then(|run| run.replicas.get(place));
        replica.is_some_and(|replica| replica.leadership.is_some() && replica.state.leader_epoch == state.leader_epoch)
    }

    fn is_settled(&self, place: &PartitionKey, state: &PartitionDecision) -> bool {
        let is_in_sync = |id: &i32| state.isr.contains(id) && self.is_sound(*id) && self.is_online(*id, place, state);
        let is_exposed = self.judge.ledgers.get(place).is_some_and(|ledger| !ledger.exposed.is_empty());
        self.is_led(place, state) && !is_exposed && state.replicas.iter().all(is_in_sync)
    }

    /// Whether every follower's log is the beginning of the leader's. It need not be so in sync: a leader that has lost
    /// messages and keeps its epoch writes others at their offsets, which Kafka's followers don't notice.
    fn logs_agree(&self, place: &PartitionKey, state: &PartitionDecision) -> bool {
        let messages = |id: &i32| Some(&self.brokers.get(id)?.logs.get(place)?.messages);
        let leaders = messages(&state.leader);
        state.replicas.iter().all(|id| leaders.zip(messages(id)).is_some_and(|(leaders, own)| leaders.starts_with(own)))
    }

    /// The partitions of producers that lack a leader, or a replica that works and is in sync.
    pub(super) fn unsettled(&self) -> impl Iterator<Item = &PartitionKey> {
        let known = self.judge.decided.iter().filter(|(place, _)| self.judge.knows(place));
        known.filter(|(place, state)| !self.is_settled(place, state)).map(|(place, _)| place)
    }

    /// Judges a change of ZooKeeper or of the metadata log.
    pub(super) fn check_step(&mut self, quorum: &SimQuorum) {
        let znodes = self.read_znodes();
        let image = quorum.log().image();
        let state = image.zk_migration_state();
        let is_copied = matches!(state, ZkMigrationState::Migration | ZkMigrationState::PostMigration);
        let before = std::mem::replace(&mut self.judge.holder, znodes.holder);
        if znodes.holder == RoleHolder::Quorum && before != RoleHolder::Quorum {
            self.net.state().trace.count("claims", format_args!("in {state}"));
            // After the copy the role only changes hands if the operator overrules a broker.
            let is_ordered = if is_copied { self.has_two_controllers } else { quorum.agreed().order.is_some() };
            if !is_ordered {
                self.judge.report(MessageRule::UnorderedClaim, format!("/controller was {before:?}"));
            }
        }
        let retentions = image.configs().values().filter_map(|configs| configs.0.get("retention.ms")?.parse().ok());
        let retention = retentions.max().unwrap_or(0);
        let before = std::mem::replace(&mut self.judge.retention, retention);
        if retention < before {
            self.judge.report(MessageRule::OldConfig, format!("retention.ms falls from {before} to {retention}"));
        }
        let is_ours = state == ZkMigrationState::PostMigration || is_copied && znodes.holder == RoleHolder::Quorum;
        let decided = if is_ours { partitions_of(&image) } else { znodes.partitions.clone() };
        for (place, was) in std::mem::replace(&mut self.judge.decided, decided.clone()) {
            if let Some(is) = decided.get(&place).filter(|is| **is != was && self.judge.knows(&place)) {
                let PartitionDecision { leader, leader_epoch, isr, .. } = is;
                self.note(format_args!(
                    "{}-{}: leader {leader} in epoch {leader_epoch}, ISR {isr:?}",
                    place.0, place.1
                ));
                // Two controllers have different states, until ours have overruled the other.
                self.judge.check_change(&place, &was, is, self.has_two_controllers);
            }
        }
    }

    /// Whether the log has unfenced the broker's present process in KRaft mode. The broker learns that a moment later.
    fn is_unfenced(&self, id: i32, image: &MetadataImage) -> bool {
        let Some(run) = self.brokers.get(&id).and_then(|broker| broker.run.as_ref()) else { return false };
        let Some(registration) = image.cluster().broker(NodeId(id)) else { return false };
        run.mode == SimBrokerMode::KRaft && registration.epoch.0 == run.epoch && !registration.fenced
    }

    /// Judges a permit to restart a broker, by what the controller can know.
    pub(super) fn check_permit(&mut self, id: i32, image: &MetadataImage) {
        let runs = self.brokers.get(&id).map_or(0, |broker| broker.runs);
        if let Some((other, _)) = self.judge.permitted.replace((id, runs)).filter(|(other, _)| *other != id) {
            let is_running = self.brokers.get(&id).is_some_and(|broker| broker.run.is_some());
            if is_running && !self.is_unfenced(other, image) {
                self.judge
                    .report(MessageRule::BelowMinimum, format!("broker {id} may restart, and {other} is not back yet"));
            }
        }
        // A leader can't have had a heartbeat from a broker that was down before its election.
        let is_unheard = |other: &i32| {
            let is_kraft = self.brokers.get(other).is_some_and(|broker| broker.configured == SimBrokerMode::KRaft);
            let times = self.judge.halted.get(other).zip(self.judge.leadership);
            is_kraft && times.is_some_and(|(halted, (_, elected))| *halted < elected)
        };
        let is_out = |other: &i32, place: &PartitionKey| {
            let offline = self.brokers.get(other).and_then(|broker| broker.offline_since(place));
            offline
                .or(self.judge.halted.get(other).copied())
                .is_some_and(|since| is_handled(self.judge.working_since, since))
        };
        let needy = self.judge.decided.iter().find(|(place, state)| {
            let others =
                state.replicas.iter().filter(|other| **other != id && !is_out(other, place) && !is_unheard(other));
            let least = min_in_sync(&place.0);
            state.replicas.len() > least
                && state.replicas.contains(&id)
                && !is_out(&id, place)
                && others.count() < least
        });
        if let Some(((topic, number), _)) = needy
            && !self.judge.halted.contains_key(&id)
        {
            let how =
                format!("broker {id} may restart, although {topic}-{number} has too few other replicas that work");
            self.judge.report(MessageRule::BelowMinimum, how);
        }
    }

    /// Judges what takes time.
    pub(super) fn check_round(&mut self, controllers: &SimControllers) {
        let znodes = self.read_znodes();
        let has_changed = || znodes.holder != self.judge.holder || znodes.partitions != self.judge.decided;
        if znodes.holder != RoleHolder::Quorum && has_changed() {
            self.check_step(&controllers.quorum);
        }
        let leader = controllers.leader().filter(|(id, _)| controllers.quorum.believes(*id));
        let is_working = match self.judge.holder {
            _ if self.has_two_controllers => false,
            RoleHolder::Broker(id) => Self::works(&self.brokers, id),
            RoleHolder::Quorum => leader.is_some_and(|(id, _)| controllers.reaches_zookeeper(id)),
            RoleHolder::Vacant => false,
        };
        self.judge.working_since = is_working.then(|| self.judge.working_since.unwrap_or_else(Instant::now));
        let elected = controllers.quorum.leader();
        self.judge.leadership.take_if(|(known, _)| *known != elected);
        self.judge.leadership.get_or_insert((elected, Instant::now()));
        self.follow_brokers();
        let mut is_healthy = None;
        let mut is_healthy = || {
            *is_healthy.get_or_insert_with(|| {
                let active = leader.and_then(|(_, node)| node.controller());
                self.judge.holder == RoleHolder::Quorum
                    && active.is_some_and(|controller| controller.health().unfit.is_none())
            })
        };
        let observations: Vec<_> = (self.judge.decided.iter())
            .map(|(place, state)| {
                let can_lead = |id: &i32| self.is_sound(*id) && self.is_online(*id, place, state);
                let working: Vec<_> = state.isr.iter().copied().filter(can_lead).collect();
                let is_neglected = !self.is_led(place, state) && !working.is_empty() && is_healthy();
                let is_excused = self.judge.ledgers.get(place).is_some_and(|ledger| ledger.is_excused);
                let has_recovered = is_excused && self.is_settled(place, state) && self.logs_agree(place, state);
                (place.clone(), PartitionObservation { state: state.clone(), working, is_neglected, has_recovered })
            })
            .collect();
        for (place, seen) in &observations {
            self.judge.follow_partition(place, seen);
        }
        // Two controllers may choose two leaders. The overruling must then name the partition, or keep its messages.
        if !self.has_two_controllers {
            self.look_up_acknowledged();
        }
    }

    fn follow_brokers(&mut self) {
        for (id, broker) in &self.brokers {
            if !self.is_sound(*id) || broker.disks.iter().any(|disk| disk.failed_at.is_some()) {
                self.judge.suspect(*id);
            }
            if !broker.awake().is_some_and(|run| run.is_serving) {
                self.judge.halted.entry(*id).or_insert_with(Instant::now);
                continue;
            }
            self.judge.halted.remove(id);
            self.judge.permitted.take_if(|(permitted, runs)| permitted == id && *runs < broker.runs);
        }
        self.judge.suspects.retain(|_, at| !is_handled(self.judge.working_since, *at));
    }

    /// A leader must have every message that was acknowledged in its epoch or an earlier one.
    fn look_up_acknowledged(&mut self) {
        for SimBroker { id, run, logs, .. } in self.brokers.values_mut() {
            for (place, replica) in run.iter_mut().filter(|run| run.is_serving).flat_map(|run| &mut run.replicas) {
                let Some(leadership) = &mut replica.leadership else { continue };
                let Some(log) = logs.get(place) else { continue };
                let Some(ledger) = self.judge.ledgers.get(place) else { continue };
                let from = std::mem::replace(&mut leadership.judged, ledger.acknowledged.len());
                let owed = ledger.acknowledged[from..]
                    .iter()
                    .flatten()
                    .filter(|message| message.1.epoch <= replica.state.leader_epoch);
                let lost = owed.filter(|(offset, message)| log.messages.get(*offset) != Some(message)).count();
                if lost > 0 {
                    let (topic, number) = place;
                    let epoch = replica.state.leader_epoch;
                    let how = format!("broker {id} leads {topic}-{number} in epoch {epoch}, and lacks {lost} messages");
                    self.judge.report(MessageRule::Loss, how);
                }
            }
        }
    }
}

/// A partition in one round.
struct PartitionObservation {
    state: PartitionDecision,
    /// The members of the ISR that could lead.
    working: Vec<i32>,
    /// Whether none does, while the controller reports good health.
    is_neglected: bool,
    /// Whether its losses were excused, and all replicas have the same messages again.
    has_recovered: bool,
}

impl MessageChecker {
    fn follow_partition(
        &mut self,
        place: &PartitionKey,
        PartitionObservation { state, working, is_neglected, has_recovered }: &PartitionObservation,
    ) {
        let working_since = self.working_since;
        let Some(ledger) = self.ledgers.get_mut(place) else { return };
        ledger.is_excused &= !has_recovered;
        ledger.exposed.retain(|id, at| state.isr.contains(id) && !is_handled(working_since, *at));
        ledger.neglected_since = is_neglected.then(|| ledger.neglected_since.unwrap_or_else(Instant::now));
        let is_overdue = ledger.neglected_since.is_some_and(|since| since.elapsed() >= HANDLED_WITHIN);
        let has_no_other = ledger.has_isr_departed || working.iter().all(|id| ledger.exposed.contains_key(id));
        if has_no_other && !ledger.exposed.is_empty() {
            self.excuse_where(|other, _| other == place);
        }
        if is_overdue {
            self.report(
                MessageRule::FalseHealth,
                format!("{}-{} could be led by one of {working:?}", place.0, place.1),
            );
        }
    }
}
