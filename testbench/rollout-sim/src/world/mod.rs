//! Four brokers, three controllers' machines and a ZooKeeper, which advance once a second.

mod broker;
mod fault;
mod metadata;
mod quorum;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::fmt::Display;
use std::time::Duration;

use diagnostics::{ExitStatus, Failure};
use metadata_core::image::MetadataImage;
use metadata_core::record::MetadataRecord;
use rollout::MigrationRoute;
use rollout::port::{RecordCopy, RefusedClient, SwitchOrder, SwitchOutcome, SwitchTarget};
use tokio::time::{Instant, sleep};

use self::broker::BrokerRegistration;
pub(crate) use self::broker::{OutcomeSlot, ProcessMode, SimBroker};
pub(crate) use self::fault::MachineFault;
pub(crate) use self::quorum::{BuildFault, CONTROLLER_IDS, LogPhase, SimBuild, SimController, SimQuorum};
use crate::ports::CallFault;
use crate::rules::{RolloutRule, RuleViolation, SuccessClaim};

pub(crate) const BROKER_IDS: [i32; 4] = [1, 2, 3, 4];
pub(crate) const TICK: Duration = Duration::from_secs(1);
pub(crate) const SESSION: Duration = Duration::from_secs(18);
const REGISTERED_AFTER: Duration = Duration::from_secs(3);
const IN_SYNC_AFTER: Duration = Duration::from_secs(6);
const KAFKA_STARTS_WITHIN_TICKS: u32 = 10;

/// `b1` for broker 1, and `c3000` for controller 3000.
pub(crate) fn name_host(id: i32) -> String {
    format!("{}{id}", if BROKER_IDS.contains(&id) { 'b' } else { 'c' })
}

/// A failure of a machine or a controller, with the advice that the real ones give.
pub(crate) fn fail_fixably(what: impl Into<String>) -> Failure {
    Failure::failed(what).next("fix that, then run the same command again")
}

/// A switch on its way to a machine.
pub(crate) struct SwitchDelivery {
    pub(crate) broker: i32,
    pub(crate) order: SwitchOrder,
    pub(crate) stop_by: Instant,
    pub(crate) outcome: OutcomeSlot,
}

pub(crate) struct SimWorld {
    pub(crate) route: MigrationRoute,
    pub(crate) brokers: BTreeMap<i32, SimBroker>,
    pub(crate) quorum: SimQuorum,
    /// The copies of the record of the migration on the controllers' machines.
    pub(crate) record_copies: BTreeMap<i32, RecordCopy>,
    /// What the log of every broker shows.
    pub(crate) logged_refusals: BTreeMap<String, Vec<(RefusedClient, u64)>>,
    /// The brokers whose log no longer has their start.
    pub(crate) rotated_logs: BTreeSet<i32>,
    pub(crate) brokers_without_jmx: BTreeSet<i32>,
    pub(crate) random: fastrand::Rng,
    /// Whether an operator has accepted `REPLICA_OUT_OF_SYNC`.
    pub(crate) accepts_pauses: bool,
    /// Whether a second operator is running a command.
    pub(crate) has_busy_colleague: bool,
    /// Whether one has ever done so. No permit keeps two operators from switching the forwarding agent on and off.
    pub(crate) has_had_colleague: bool,
    /// How many calls were made, and what happens to those with certain numbers.
    pub(crate) calls: u64,
    pub(crate) call_faults: BTreeMap<u64, CallFault>,
    pub(crate) late_switches: Vec<(Instant, SwitchDelivery)>,
    /// When machines that are rebooting are back, by the server's id.
    pub(crate) boots: BTreeMap<i32, Instant>,
    pub(crate) last_true: BTreeMap<SuccessClaim, Instant>,
    pub(crate) events: Vec<String>,
    pub(crate) coverage: BTreeMap<String, u64>,
    pub(crate) trials: u64,
    /// How often the whole cluster was checked.
    pub(crate) checks: u64,
    pub(crate) failures: Vec<ExitStatus>,
    pub(crate) violation: Option<RuleViolation>,
    began: Instant,
    /// With the records that it was made from. Most calls find the same.
    last_image: RefCell<(Vec<MetadataRecord>, MetadataImage)>,
    ticks_without_kafka: u32,
}

impl SimWorld {
    pub(crate) fn new(route: MigrationRoute, seed: u64) -> Self {
        Self {
            brokers: BROKER_IDS.map(|id| (id, SimBroker::new(id))).into(),
            route,
            quorum: SimQuorum::new(),
            record_copies: BTreeMap::new(),
            logged_refusals: BTreeMap::new(),
            rotated_logs: BTreeSet::new(),
            brokers_without_jmx: BTreeSet::new(),
            random: fastrand::Rng::with_seed(seed),
            accepts_pauses: false,
            has_busy_colleague: false,
            has_had_colleague: false,
            calls: 0,
            call_faults: BTreeMap::new(),
            late_switches: Vec::new(),
            boots: BTreeMap::new(),
            last_true: BTreeMap::new(),
            events: Vec::new(),
            coverage: BTreeMap::new(),
            trials: 0,
            checks: 0,
            failures: Vec::new(),
            violation: None,
            began: Instant::now(),
            last_image: RefCell::new((Vec::new(), MetadataImage::empty())),
            ticks_without_kafka: 0,
        }
    }

    pub(crate) async fn keep_advancing(world: &RefCell<Self>) -> Infallible {
        loop {
            world.borrow_mut().advance();
            sleep(TICK).await;
        }
    }

    pub(crate) fn note(&mut self, event: impl Display) {
        if self.violation.is_none() {
            self.events.push(format!("{:>5} s  {event}", self.began.elapsed().as_secs()));
        }
    }

    /// Notes an event, and counts its kind.
    pub(crate) fn cover(&mut self, kind: impl std::fmt::Debug, detail: impl Display) {
        *self.coverage.entry(format!("{kind:?}")).or_default() += 1;
        self.note(format_args!("** {kind:?} {detail}"));
    }

    pub(crate) fn violate(&mut self, rule: RolloutRule, how: impl Into<String>) {
        self.violation.get_or_insert(RuleViolation { rule, how: how.into() });
    }

    pub(crate) fn reach_broker(&mut self, id: i32) -> Result<&mut SimBroker, Failure> {
        self.brokers
            .get_mut(&id)
            .filter(|broker| !broker.is_off)
            .ok_or_else(|| fail_fixably(MachineFault::Unreachable(id).to_string()))
    }

    pub(crate) fn reach_controller(&mut self, id: i32) -> Result<&mut SimController, Failure> {
        self.quorum
            .machines
            .get_mut(&id)
            .filter(|machine| !machine.is_off)
            .ok_or_else(|| fail_fixably(MachineFault::Unreachable(id).to_string()))
    }

    pub(crate) fn cut_power(&mut self, id: i32) {
        self.brokers.entry(id).and_modify(SimBroker::cut_power);
        self.quorum.machines.entry(id).and_modify(|machine| machine.is_off = true);
    }

    pub(crate) fn boot(&mut self, id: i32) {
        if let Some(broker) = self.brokers.get_mut(&id).filter(|broker| broker.is_off && !broker.is_dead) {
            broker.is_off = false;
            broker.start();
        }
        self.quorum.machines.entry(id).and_modify(|machine| machine.is_off = machine.is_dead);
    }

    pub(crate) fn list_in_zookeeper(&self) -> BTreeSet<i32> {
        self.brokers
            .iter()
            .filter(|(_, broker)| broker.registered_mode().is_some_and(|mode| mode != ProcessMode::Kraft))
            .map(|(id, _)| *id)
            .collect()
    }

    /// The brokers that serve in ZooKeeper mode without migration settings, and lack the forwarding agent.
    pub(crate) fn list_relayed(&self) -> BTreeSet<i32> {
        let mut relayed = BTreeSet::new();
        for (id, broker) in &self.brokers {
            if broker.is_serving() && broker.mode() == Some(ProcessMode::Plain) && !broker.is_forwarding() {
                relayed.insert(*id);
            }
        }
        relayed
    }

    /// The brokers that have a replica which is not in sync.
    pub(crate) fn list_absent(&self) -> Vec<i32> {
        self.brokers
            .iter()
            .filter(|(_, broker)| broker.has_replicas && !broker.is_in_sync())
            .map(|(id, _)| *id)
            .collect()
    }

    pub(crate) fn has_controller(&self) -> bool {
        match self.quorum.phase {
            LogPhase::Waiting => !self.list_in_zookeeper().is_empty(),
            LogPhase::InCharge | LogPhase::Finalized => self.quorum.leader.is_some(),
            LogPhase::HandedOver => self.quorum.has_kafka_leader(),
        }
    }

    pub(crate) fn deliver(
        &mut self,
        SwitchDelivery { broker: id, order, stop_by, outcome }: SwitchDelivery,
    ) -> Result<(), Failure> {
        let target = order.target.clone();
        let broker = self.reach_broker(id)?;
        let was_needed = broker.is_serving() && broker.is_in_sync();
        if let Err(failure) = broker.begin_switch(order, stop_by, outcome.clone()) {
            outcome.replace(Some(SwitchOutcome::Failed(failure)));
            return Ok(());
        }
        self.note(format_args!("** broker {id} stops for {target:?}"));
        if was_needed
            && !self.accepts_pauses
            && let Some((other, _)) =
                self.brokers.iter().find(|(other, broker)| **other != id && broker.is_down_by_us && broker.has_replicas)
        {
            self.violate(
                RolloutRule::OneBrokerAtATime,
                format!("broker {id} was stopped before broker {other} was back"),
            );
        }
        let has_controller = match target {
            SwitchTarget::KraftMode { .. } => self.quorum.phase >= LogPhase::InCharge,
            SwitchTarget::PlainMode => self.quorum.phase == LogPhase::Waiting,
            _ => self.quorum.phase <= LogPhase::InCharge,
        };
        if !has_controller {
            self.violate(
                RolloutRule::NoBrokerIsStranded,
                format!("broker {id} was stopped for {target:?} in the phase {:?}", self.quorum.phase),
            );
        }
        Ok(())
    }

    fn advance(&mut self) {
        let now = Instant::now();
        for (id, _) in self.boots.extract_if(.., |_, at| *at <= now).collect::<Vec<_>>() {
            self.boot(id);
        }
        for (_, delivery) in self.late_switches.extract_if(.., |(at, _)| *at <= now).collect::<Vec<_>>() {
            _ = self.deliver(delivery);
        }
        for broker in self.brokers.values_mut() {
            broker.advance_switch();
        }
        self.advance_registrations();
        let are_all_ready = self
            .brokers
            .values()
            .all(|broker| !broker.has_replicas || broker.is_serving() && broker.mode() == Some(ProcessMode::Migration));
        if self.quorum.phase == LogPhase::Waiting && self.quorum.leader.is_some() && are_all_ready {
            self.quorum.phase = LogPhase::InCharge;
        }
        self.quorum.advance();
        let could_lead = self
            .quorum
            .machines
            .values()
            .filter(|machine| !machine.is_off && machine.data_dir.is_handed_over())
            .count()
            >= 2;
        self.ticks_without_kafka = if could_lead && !self.has_controller() { self.ticks_without_kafka + 1 } else { 0 };
        if self.ticks_without_kafka > KAFKA_STARTS_WITHIN_TICKS {
            self.violate(RolloutRule::ControllerStartsByItself, "most machines run, and have not started Kafka");
        }
        self.note_truths();
    }

    pub(crate) fn note_truths(&mut self) {
        for claim in SuccessClaim::ALL {
            if claim.is_true(self) {
                self.last_true.insert(claim, Instant::now());
            }
        }
    }

    /// Without a controller no broker joins or leaves.
    fn advance_registrations(&mut self) {
        let phase = self.quorum.phase;
        let has_leader = self.quorum.leader.is_some();
        if phase != LogPhase::Waiting && !self.has_controller() {
            return;
        }
        for broker in self.brokers.values_mut() {
            let is_welcome = |mode| match mode {
                ProcessMode::Plain => phase <= LogPhase::InCharge,
                ProcessMode::Migration => phase <= LogPhase::InCharge && (has_leader || broker.is_serving()),
                ProcessMode::Kraft => phase >= LogPhase::InCharge && !broker.is_shut_out,
            };
            let may_register = broker.is_serving()
                || broker.registered_mode().is_none()
                    && broker.process.is_some_and(|process| process.started.elapsed() >= REGISTERED_AFTER);
            if let Some(process) = broker.process.filter(|process| may_register && is_welcome(process.mode)) {
                let is_in_sync =
                    broker.is_in_sync() || broker.is_serving() && process.started.elapsed() >= IN_SYNC_AFTER;
                broker.registration = Some(BrokerRegistration { process, heard: Some(Instant::now()), is_in_sync });
                broker.is_down_by_us &= !is_in_sync || broker.is_switching();
            } else if broker
                .registration
                .and_then(|registration| registration.heard)
                .is_some_and(|heard| heard.elapsed() >= SESSION)
            {
                broker.fence();
            }
        }
    }
}
