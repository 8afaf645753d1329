//! The runner: carries out what the driver orders, and answers with events. One order is under way at a time; `Stop`
//! drops it. An answer carries the epoch of its order, and the driver ignores answers from another epoch.

#![expect(clippy::disallowed_methods, reason = "the runner retries after a pause")]

mod bootstrap;
mod handle;
mod options;
mod order;
mod propagation;
mod registry;
mod watches;

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use broker_registry::{PresenceTracker, ReadinessAssessment};
use futures::future::BoxFuture;
use metadata_core::brokers::BrokerIds;
use metadata_core::controllers::{ControllerWatch, PeerAnnouncer};
use metadata_core::error::Result;
use metadata_core::id::{KRaftLeaderEpoch, Position};
use metadata_core::image::MetadataImage;
use metadata_core::leadership::KraftLeadership;
use metadata_core::log::LeaderAndEpoch;
use metadata_core::record::ZkMigrationState;
use tokio::sync::{Mutex, mpsc, oneshot, watch};
use tokio::time::Instant;

pub use self::handle::{DualWritePause, MigrationHandle};
pub use self::options::{MigrationOptions, RetryPolicy};

use self::handle::{RunnerRequest, TakeoverOrder};
use self::order::{ClaimState, OrderContext, OrderFuture};
use self::propagation::{PropagationHandle, PropagationSources, drive_propagation};
use self::registry::{BrokerRegistry, RunningRegistrar, drive_registrar};
use self::watches::{VoterAnnouncements, WatchState, next_brokers, next_voters};
use crate::authority::LeaderAuthority;
use crate::driver::{
    DriverAnswer, DriverDecision, DriverEffect, DriverEvent, DriverOrder, DriverState, MigrationDriver, PeerFlags,
    TakeoverPermit,
};
use crate::dual_write::{
    AcknowledgedImage, DualWriteProgress, DualWriteRequest, FinalizeRequest, TurnRequest, take_turn,
};
use crate::finalization::{
    FinalizationCheck, FinalizationOutcome, FinalizeOptions, blockers, not_dual_writing, run_finalization_check,
};
use crate::first_configs::TopicDisclosure;
use crate::ports::MigrationPorts;
use crate::propagate::DeletedTopics;
use crate::resignation::should_resign;
use crate::status::MigrationStatus;
use crate::store_answers::CopyCheck;
use crate::wait_cause::{WaitCause, WaitReasons};

/// How many requests may wait for the runner, and how many for the dual writer.
const QUEUED_REQUESTS_MAX: usize = 8;

/// The order under way.
struct RunningOrder {
    epoch: Option<KRaftLeaderEpoch>,
    work: OrderFuture,
}

/// A timer, and the epoch in which it was set. It is a deadline rather than a pause, so that other events don't
/// postpone it.
#[derive(Clone, Copy)]
struct EpochDeadline {
    at: Instant,
    epoch: Option<KRaftLeaderEpoch>,
}

/// A request to finalize that comes from the driver itself, until it is answered.
struct PendingFinalization {
    epoch: Option<KRaftLeaderEpoch>,
    /// `None` if the dual writer has dropped the request.
    answer: BoxFuture<'static, Option<Result<FinalizationOutcome>>>,
}

/// Why the migration is to be finalized.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum FinalizationOrigin {
    /// An operator requested it.
    Operator,
    /// No controller has the flag any more, which must still be so when the migration is finalized.
    Flags,
}

/// A migration that can be run.
pub struct Migration {
    shared: OrderContext,
    options: MigrationOptions,
    driver: MigrationDriver,
    authority: LeaderAuthority,
    claim: ClaimState,
    presence: PresenceTracker,
    registrar: Option<RunningRegistrar>,
    /// Sends requests to brokers in ZooKeeper mode, if there is a channel.
    propagation: Option<PropagationHandle>,
    assessment: Option<ReadinessAssessment>,
    store_position: Option<Position>,
    sync: Option<metadata_core::store::SyncReport>,
    dual_writer_requests: Option<mpsc::Sender<DualWriteRequest>>,
    turns: mpsc::Sender<TurnRequest>,
    finalization_check: Option<Arc<dyn FinalizationCheck>>,
    finalizing: Option<PendingFinalization>,
    /// Since when ZooKeeper has not been reached.
    zk_unreachable_since: Option<Instant>,
    /// When it was last checked whether to resign for that reason.
    last_resign_check: Option<Instant>,
    /// When the next attempt is due.
    retry: Option<EpochDeadline>,
    /// When the announced finalization is due.
    finalization_deadline: Option<EpochDeadline>,
    /// Since when the driver has been in its state.
    since: Instant,
    /// Since when the driver has had a reason to wait.
    waiting_since: Option<Instant>,
    /// The warnings and the reason that were logged last. They are logged again only if they have changed.
    last_logged_warnings: Vec<String>,
    last_logged_reason: Option<WaitReasons>,
    status: watch::Sender<MigrationStatus>,
    inputs: Option<RunnerInputs>,
}

/// The inputs of the loop, beside the log.
struct RunnerInputs {
    broker_ids: Box<dyn BrokerIds>,
    controllers: Box<dyn ControllerWatch>,
    requests: mpsc::Receiver<RunnerRequest>,
    stop: watch::Receiver<bool>,
    /// The work of `propagation`.
    propagation_task: Option<BoxFuture<'static, ()>>,
}

impl Migration {
    pub(crate) fn new(ports: MigrationPorts, options: MigrationOptions) -> (Self, MigrationHandle) {
        let (stop_sender, stop) = watch::channel(false);
        let (request_sender, requests) = mpsc::channel(QUEUED_REQUESTS_MAX);
        let (turn_sender, turns) = mpsc::channel(1);
        let since = Instant::now();
        let status = watch::Sender::new(MigrationStatus::first(&ports.log.image(), since));
        let registry =
            BrokerRegistry::new(&options, ports.channel.as_ref().map(|channel| channel.watch_broker_errors()));
        let listener = options.inter_broker_listener.clone().unwrap_or_else(|| "PLAINTEXT".to_owned());
        let channel = ports.channel.map(|channel| (channel, listener));

        let handle = MigrationHandle {
            status: status.subscribe(),
            requests: request_sender,
            settings_turn_requests: turn_sender.clone(),
            stop: Arc::new(stop_sender),
            registry: registry.clone(),
            log: Arc::clone(&ports.log),
            finalization_check: ports.finalization_check.clone(),
            deleted_topics: if channel.is_some() {
                DeletedTopics::expecting_images()
            } else {
                DeletedTopics::default()
            },
            channel: channel.clone(),
            full_sync_requested: Arc::default(),
            elected: Arc::default(),
        };

        let disclosure = TopicDisclosure::default();
        let propagation = channel.clone().map(|(channel, listener)| {
            let sources = PropagationSources {
                elected: handle.elected.subscribe(),
                present: registry.present(),
                announcer: ports.controllers.announcer(),
                disclosure: disclosure.clone(),
                deleted_topics: handle.deleted_topics.clone(),
            };
            PropagationHandle::new(Arc::clone(&ports.log), channel, listener, options.relay_endpoints.clone(), sources)
        });
        let (propagation, propagation_task) = propagation.unzip();

        let permit =
            if options.relay_endpoints.is_empty() { TakeoverPermit::NotNeeded } else { TakeoverPermit::Missing };
        let copy_check = Arc::new(CopyCheck::new(Arc::clone(&ports.projection), Arc::clone(&ports.assigned_replicas)));
        let migration = Self {
            shared: OrderContext {
                log: ports.log,
                store: ports.store,
                projection: ports.projection,
                assigned_replicas: ports.assigned_replicas,
                registry,
                channel,
                voters: Arc::new(watch::Sender::new(WatchState::NotYet)),
                copy: Arc::default(),
                copy_check,
                dual_write: Arc::new(watch::Sender::new(DualWriteProgress::default())),
                acknowledged: AcknowledgedImage::default(),
                disclosure,
                deleted_topics: handle.deleted_topics.clone(),
                turns: Arc::new(Mutex::new(turns)),
                overrule_permitted: Arc::new(AtomicBool::new(options.overrule_zk_governed)),
                started: tokio::time::Instant::now(),
                full_sync_requested: Arc::clone(&handle.full_sync_requested),
            },
            options,
            driver: MigrationDriver { permit, ..MigrationDriver::default() },
            authority: LeaderAuthority::default(),
            claim: ClaimState::default(),
            presence: PresenceTracker::new(),
            registrar: None,
            propagation,
            assessment: None,
            store_position: None,
            sync: None,
            dual_writer_requests: None,
            turns: turn_sender,
            finalization_check: ports.finalization_check,
            finalizing: None,
            retry: None,
            finalization_deadline: None,
            zk_unreachable_since: None,
            last_resign_check: None,
            since,
            waiting_since: None,
            last_logged_warnings: Vec::new(),
            last_logged_reason: None,
            status,
            inputs: Some(RunnerInputs {
                broker_ids: ports.broker_ids,
                controllers: ports.controllers,
                requests,
                stop,
                propagation_task,
            }),
        };
        (migration, handle)
    }

    /// Runs until it is stopped.
    ///
    /// # Errors
    /// The error of a log that was stopped or is damaged, so that the leader can no longer be determined. Every other
    /// failure is part of the migration and shows in its status.
    pub async fn run(mut self) -> Result<()> {
        let Some(inputs) = self.inputs.take() else { return Ok(()) };
        let RunnerInputs { broker_ids, controllers, mut requests, mut stop, mut propagation_task } = inputs;
        let log = Arc::clone(&self.shared.log);
        let mut copy = self.shared.copy.subscribe();
        let mut dual_write = self.shared.dual_write.subscribe();

        let retry_first = self.options.retry.first;
        let pause_before_next_read = |failed: bool| if failed { retry_first } else { Duration::ZERO };
        let announcer = controllers.announcer();
        let mut brokers = next_brokers(broker_ids, Duration::ZERO);
        let mut voters = next_voters(controllers, Duration::ZERO);
        let mut sessions = self.shared.registry.sessions();
        let mut delivery_failures = self.shared.registry.delivery_failures();

        let mut known_leader: Option<LeaderAndEpoch> = None;
        let mut under_way: Option<RunningOrder> = None;
        loop {
            if self.is_zookeeper_unneeded() {
                self.shared.registry.forget_present();
            }
            self.publish();
            let log_end = log.image().position().end_offset;

            let answer = tokio::select! {
                biased;
                () = wait_for_stop(&mut stop) => return Ok(()),
                leader = log.wait_for_leadership(known_leader) => {
                    let leader = leader?;
                    let change = detect_leadership_change(known_leader, leader);
                    known_leader = Some(leader);
                    change
                }
                (epoch, event, claim) = wait_for_order(&mut under_way) => {
                    under_way = None;
                    self.claim = claim;
                    Some(DriverAnswer { epoch, event })
                }
                () = wait_until(self.next_resign_check()) => {
                    self.resign_if_another_could_go_on();
                    None
                }
                epoch = wait_for_deadline(self.retry) => {
                    self.retry = None;
                    Some(DriverAnswer { epoch, event: DriverEvent::RetryDue })
                }
                epoch = wait_for_deadline(self.finalization_deadline) => {
                    self.finalization_deadline = None;
                    Some(DriverAnswer { epoch, event: DriverEvent::FinalizationDue })
                }
                (epoch, event) = wait_for_finalization(&mut self.finalizing) => {
                    self.finalizing = None;
                    event.map(|event| DriverAnswer { epoch, event })
                }
                (broker_ids, report) = &mut brokers, if !self.is_zookeeper_unneeded() => {
                    brokers = next_brokers(broker_ids, pause_before_next_read(report.is_err()));
                    self.note_zookeeper_reachable(report.is_ok(), announcer.as_deref());
                    let has_changed = self.shared.registry.update_brokers(&mut self.presence, report);
                    if has_changed { self.handle_broker_change() } else { None }
                }
                () = drive_registrar(&mut self.registrar) => self.handle_broker_change(),
                () = drive_propagation(&mut propagation_task) => None,
                Ok(()) = sessions.changed() => self.handle_broker_change(),
                Ok(()) = delivery_failures.changed() => {
                    self.assess_brokers();
                    None
                }
                (controllers, report) = &mut voters => {
                    voters = next_voters(controllers, pause_before_next_read(report.is_err()));
                    self.handle_voter_change(report)
                }
                Some(request) = requests.recv() => self.handle_request(request),
                _ = copy.changed() => None,
                _ = dual_write.changed() => self.handle_dual_write_progress(),
                _ = log.wait_for_commit(log_end) => None,
            };

            let Some(answer) = answer else { continue };
            let before = self.driver.state;
            self.handle_answer(answer, &mut under_way);
            if self.driver.state == DriverState::DualWrite && before != DriverState::DualWrite {
                // Changes of the voters' flags were ignored between the decision and the start of dual-write, so look
                // at the flags now.
                if let Some(change) = self.handle_flag_change() {
                    self.handle_answer(change, &mut under_way);
                }
            }

            if self.shared.registry.set_leadership(self.driver.leadership) {
                sessions = self.shared.registry.sessions();
            }
            if self.driver.leadership.is_none()
                && let Some(propagation) = &self.propagation
            {
                propagation.stop();
            }
            let running = self.registrar.take();
            if self.options.registers_brokers && self.authority() != LeaderAuthority::InDoubt {
                self.registrar = RunningRegistrar::start_or_stop(running, &log, &self.driver, &self.shared.registry);
            }
        }
    }

    /// Whether brokers may be served. They may not while this leader overrules another controller, because elections
    /// would be based on leaders and ISRs that the other controller has changed since.
    fn authority(&self) -> LeaderAuthority {
        if self.shared.log.image().zk_migration_state() != ZkMigrationState::Migration {
            return LeaderAuthority::Assumed;
        }
        if self.driver.leadership.is_some() && self.shared.is_overruling() {
            LeaderAuthority::InDoubt
        } else {
            self.authority
        }
    }

    /// Notes whether ZooKeeper was reached, and announces it to the other controllers.
    fn note_zookeeper_reachable(&mut self, reached: bool, announcer: Option<&dyn PeerAnnouncer>) {
        if let Some(announcer) = announcer {
            announcer.announce_zookeeper_reachable(reached);
        }
        if reached {
            self.zk_unreachable_since = None;
        } else if self.zk_unreachable_since.is_none() {
            self.zk_unreachable_since = Some(Instant::now());
        }
    }

    /// When to check whether this leader should resign; `None` while it reaches ZooKeeper or does not lead.
    fn next_resign_check(&self) -> Option<Instant> {
        self.driver.leadership?;
        let due = self.zk_unreachable_since? + self.options.resign_after;
        let Some(last_check) = self.last_resign_check else { return Some(due) };
        // Checked repeatedly, because another voter may reach ZooKeeper later.
        Some(due.max(last_check + self.options.resign_after))
    }

    fn resign_if_another_could_go_on(&mut self) {
        self.last_resign_check = Some(Instant::now());
        let Some(KraftLeadership { id, epoch }) = self.driver.leadership else { return };
        let voters = self.shared.voters.borrow();
        let Some(voters) = voters.known() else { return };
        let unreachable_for = self.zk_unreachable_since.map(|since| since.elapsed());
        let state = self.shared.log.image().zk_migration_state();
        if should_resign(state, id, unreachable_for, self.options.resign_after, voters) {
            tracing::warn!(%epoch, "another voter reaches ZooKeeper, but this controller does not: it resigns");
            self.shared.log.resign(epoch);
        }
    }

    /// Whether ZooKeeper is no longer needed, or never was. It is then not watched, so it may be switched off.
    fn is_zookeeper_unneeded(&self) -> bool {
        // A follower does not decide; it learns this from the log.
        self.shared.log.image().zk_migration_state() == ZkMigrationState::PostMigration
            || matches!(self.driver.decision, Some(DriverDecision::Finalized | DriverDecision::PlainKRaft))
    }

    fn handle_answer(&mut self, answer: DriverAnswer, under_way: &mut Option<RunningOrder>) {
        if self.driver.is_current(&answer) {
            self.authority = self.authority.after(&answer.event);
            self.record_event(&answer.event);
        }
        for order in self.step(answer) {
            self.carry_out(order, under_way);
        }
    }

    /// One step of the driver, with its effects on the status.
    fn step(&mut self, answer: DriverAnswer) -> Vec<DriverOrder> {
        let before = self.driver.state;
        let orders = self.driver.step(answer);
        self.shared.registry.set_holds_role(self.driver.may_hold_role());
        if before != self.driver.state {
            self.since = Instant::now();
            let reason = self.driver.reason.as_ref().map(ToString::to_string);
            tracing::info!(state = %self.driver.state, from = %before, reason, "driver state");
        }
        if self.driver.reason.is_none() {
            self.waiting_since = None;
            self.last_logged_reason = None;
        } else if self.waiting_since.is_none() {
            self.waiting_since = Some(Instant::now());
        }
        orders
    }

    fn carry_out(&mut self, DriverOrder { epoch, effect }: DriverOrder, under_way: &mut Option<RunningOrder>) {
        match effect {
            DriverEffect::Stop => {
                *under_way = None;
                self.retry = None;
                self.finalization_deadline = None;
                self.claim = ClaimState::default();
                self.dual_writer_requests = None;
                self.finalizing = None;
            }
            DriverEffect::RetryLater => {
                let pause = self.options.retry.pause(self.driver.attempt);
                self.retry = Some(EpochDeadline { at: Instant::now() + pause, epoch });
            }
            DriverEffect::AnnounceFinalization => {
                self.finalization_deadline =
                    Some(EpochDeadline { at: Instant::now() + self.options.finalize_after, epoch });
            }
            // If the dual writer has been asked to finalize already, it checks the flags itself at the last moment.
            DriverEffect::CallOffFinalization => {
                self.finalization_deadline = None;
                self.retry = None;
            }
            DriverEffect::Report => self.log_warnings_and_reason(),
            DriverEffect::Finalize => {
                self.retry = None;
                self.finalizing = self.start_automatic_finalization(epoch);
            }
            order => {
                self.retry = None;
                *under_way = self.start_order(order).map(|work| RunningOrder { epoch, work });
            }
        }
    }

    /// Logs the driver's warnings and its reason for waiting, as far as they are new.
    fn log_warnings_and_reason(&mut self) {
        for warning in &self.driver.warnings {
            if !self.last_logged_warnings.contains(warning) {
                tracing::warn!(state = %self.driver.state, warning, "the migration goes on");
            }
        }
        if let Some(reason) = &self.driver.reason
            && self.last_logged_reason.as_ref() != Some(reason)
        {
            // The first line says what is wrong. The status also has the details and the advice.
            tracing::warn!(state = %self.driver.state, reason = reason.to_string().lines().next(), "waiting");
        }
        self.last_logged_warnings.clone_from(&self.driver.warnings);
        self.last_logged_reason.clone_from(&self.driver.reason);
    }

    /// Keeps what the driver does not need but the status shows.
    fn record_event(&mut self, event: &DriverEvent) {
        match event {
            DriverEvent::Synced(report) => {
                self.sync = Some(report.clone());
                self.store_position = self.shared.acknowledged.position();
            }
            // If the copy follows the claim, ZooKeeper was never written to, so it has no position.
            DriverEvent::Claimed(claimed) if claimed.position.last().is_some() => {
                self.store_position = Some(claimed.position)
            }
            DriverEvent::BrokersJudged(_) | DriverEvent::Rehearsed => self.assess_brokers(),
            DriverEvent::LeadershipGained(leadership) => {
                if let Some(voters) = self.shared.voters.borrow().known() {
                    self.shared.registry.update_voters(voters, Some(leadership.id));
                }
            }
            DriverEvent::Failed(error) => {
                let error = crate::failure::chain(error);
                // A repeated failure is logged once.
                if self.driver.reason != Some(error.clone().into()) {
                    tracing::warn!(error, "a step of the migration failed");
                }
            }
            DriverEvent::RepairRequested => tracing::info!("claiming ZooKeeper again to make it equal to the log"),
            _ => {}
        }
    }

    /// Takes news from the dual writer: ZooKeeper's position and, if there was a failure, that it makes progress again.
    fn handle_dual_write_progress(&mut self) -> Option<DriverAnswer> {
        let progress = *self.shared.dual_write.borrow();
        if self.driver.state != DriverState::DualWrite {
            return None;
        }
        self.store_position = Some(progress.acknowledged);
        if !progress.confirmed || self.driver.failure_kind.is_none() {
            return None;
        }
        Some(DriverAnswer { epoch: self.driver.epoch(), event: DriverEvent::InStep })
    }

    /// Assesses the brokers again, and makes a driver that waits for them retry at once.
    fn handle_broker_change(&mut self) -> Option<DriverAnswer> {
        self.assess_brokers();
        self.retry_now_if(self.driver.state == DriverState::WaitForBrokers)
    }

    fn assess_brokers(&mut self) {
        self.assessment = self.shared.registry.assess_now(&self.shared.log.image());
    }

    /// Handles the voters' announcements, or the failure to get them.
    fn handle_voter_change(&mut self, voters: Result<VoterAnnouncements>) -> Option<DriverAnswer> {
        match voters {
            Ok(announcements) => {
                self.shared
                    .registry
                    .update_voters(&announcements, self.driver.leadership.map(|leadership| leadership.id));
                self.shared.voters.send_replace(WatchState::Known(announcements));
            }
            Err(error) => {
                WatchState::mark_lost(
                    &self.shared.voters,
                    &error,
                    "the announcements of the controllers are not available",
                );
            }
        }
        self.handle_flag_change()
    }

    /// Handles a possible change of the voters' flags. A driver that waits for the voters retries at once. A driver
    /// that dual-writes is told which voters disagree or, if this controller lacks the flag too, that no controller has
    /// it any more.
    fn handle_flag_change(&mut self) -> Option<DriverAnswer> {
        let leadership = self.driver.leadership?;
        let has_own_flag = self.options.migration_enable;
        let are_voters_known = self.shared.voters.borrow().known().is_some();
        match self.driver.state {
            DriverState::WaitForControllerQuorum => return self.retry_now_if(are_voters_known),
            DriverState::DualWrite => {}
            _ => return None,
        }

        let expected = order::expected_of_controllers(&self.shared.log.image(), leadership.id, &self.options);
        let peers = self.shared.voters.borrow().peers(&expected, has_own_flag);
        if !has_own_flag && peers.flags == PeerFlags::Nowhere {
            if self.driver.decision == Some(DriverDecision::DualWriteToFinalize) {
                return self.retry_now_if(true);
            }
            return Some(DriverAnswer { epoch: self.driver.epoch(), event: DriverEvent::FlagsGone });
        }

        let agreed = has_own_flag && peers.flags == PeerFlags::Everywhere;
        let warnings = if agreed { Vec::new() } else { peers.disagreement(has_own_flag, true) };
        if warnings == self.driver.warnings {
            return None;
        }
        Some(DriverAnswer { epoch: self.driver.epoch(), event: DriverEvent::FlagsDiffer(warnings) })
    }

    /// If `condition` holds and a retry is scheduled, makes it due at once.
    fn retry_now_if(&mut self, condition: bool) -> Option<DriverAnswer> {
        let retry = if condition { self.retry.take() } else { None };
        retry.map(|retry| DriverAnswer { epoch: retry.epoch, event: DriverEvent::RetryDue })
    }

    fn handle_request(&mut self, request: RunnerRequest) -> Option<DriverAnswer> {
        match request {
            RunnerRequest::TakeOver(order) => {
                self.set_order(Some(order));
                let resumes = self.driver.decision == Some(DriverDecision::ResumeCopy);
                return self.probe_again().or_else(|| self.retry_now_if(resumes));
            }
            RunnerRequest::ProbeAgain(answer) => {
                let retry = self.probe_again();
                self.publish();
                // The caller may be gone.
                let _ = answer.send(());
                return retry;
            }
            RunnerRequest::CancelTakeover(answer) => {
                self.set_order(None);
                // The caller may be gone.
                let _ = answer.send(self.driver.state);
                return self.handle_broker_change();
            }
            RunnerRequest::Hold(hold) => self.forward_to_dual_writer(DualWriteRequest::Hold(hold)),
            RunnerRequest::FullSync => self.forward_to_dual_writer(DualWriteRequest::Resync),
            RunnerRequest::Finalize(options, answer) => {
                if self.driver.state != DriverState::DualWrite {
                    // The caller may be gone.
                    let _ = answer.send(Err(not_dual_writing(self.driver.state)));
                } else if let Some(request) = self.build_finalize_request(options, FinalizationOrigin::Operator, answer)
                {
                    self.forward_to_dual_writer(request);
                }
            }
        }
        None
    }

    /// Discards the probes that brokers have passed, and checks the brokers again. An operator is about to decide, so
    /// results from up to a minute ago must not count.
    fn probe_again(&mut self) -> Option<DriverAnswer> {
        if let Some((channel, _)) = &self.shared.channel {
            channel.expire_probes();
        }
        self.shared.registry.expire_probes();
        self.handle_broker_change()
    }

    /// Records the operator's order to take over; `None` withdraws it.
    fn set_order(&mut self, order: Option<TakeoverOrder>) {
        if self.driver.permit != TakeoverPermit::NotNeeded {
            self.driver.permit = match &order {
                Some(order) => TakeoverPermit::Given(order.epoch),
                None => TakeoverPermit::Missing,
            };
            self.shared.registry.set_order(order);
        }
    }

    /// Starts the automatic finalization: runs the application's check, and then sends the request to the dual writer.
    fn start_automatic_finalization(&self, epoch: Option<KRaftLeaderEpoch>) -> Option<PendingFinalization> {
        let options = FinalizeOptions::default();
        let (sender, answered) = oneshot::channel();
        let request = self.build_finalize_request(options, FinalizationOrigin::Flags, sender)?;
        let check = self.finalization_check.clone();
        let writer = self.dual_writer_requests.clone();
        let turns = self.turns.clone();
        let answer = async move {
            // First import what brokers have written, as `MigrationHandle::catch_up_with_brokers` does, because the
            // check may judge it.
            drop(take_turn(&turns).await?);
            if let Some(refusal) = run_finalization_check(check.as_deref(), options).await {
                return Some(Ok(refusal));
            }
            writer?.try_send(request).ok()?;
            answered.await.ok()
        };
        Some(PendingFinalization { epoch, answer: Box::pin(answer) })
    }

    /// Builds the request to finalize. Its guard reads the brokers and the voters each time that it is called, not now.
    fn build_finalize_request(
        &self,
        options: FinalizeOptions,
        origin: FinalizationOrigin,
        answer: oneshot::Sender<Result<FinalizationOutcome>>,
    ) -> Option<DualWriteRequest> {
        let KraftLeadership { id, epoch } = self.driver.leadership?;
        let brokers = self.shared.registry.brokers.subscribe();
        let voters = self.shared.voters.subscribe();
        let migration_options = self.options.clone();
        let guard = move |image: &MetadataImage| {
            let expected = order::expected_of_controllers(image, id, &migration_options);
            let peers = voters.borrow().peers(&expected, false);
            let peers = match origin {
                FinalizationOrigin::Flags => Some(&peers),
                FinalizationOrigin::Operator => None,
            };
            blockers(image, brokers.borrow().known(), peers, options)
        };
        let projection = Arc::clone(&self.shared.projection);
        Some(DualWriteRequest::Finalize(FinalizeRequest {
            guard: Box::new(guard),
            projection,
            epoch,
            dry_run: options.dry_run,
            answer,
        }))
    }

    /// Passes a request on to the dual writer. If its channel is full or closed, the request is dropped, which informs
    /// the caller.
    fn forward_to_dual_writer(&self, request: DualWriteRequest) {
        if let Some(writer) = &self.dual_writer_requests {
            let _ = writer.try_send(request);
        }
    }

    fn publish(&self) {
        let image = self.shared.log.image();
        // The role is not given back, and in state MIGRATION it stays ours across restarts, unless another controller
        // has taken it.
        let copied = image.zk_migration_state() == ZkMigrationState::Migration;
        let finalized = image.zk_migration_state() == ZkMigrationState::PostMigration;
        let has_taken_role = self.driver.holds_role || copied;
        let holds_role = has_taken_role && self.driver.state != DriverState::ZkGoverned && !finalized;
        let next_attempt = self.retry.map(|retry| retry.at);
        let waiting = self.driver.reason.clone().map(|reason| WaitCause {
            reason,
            since: self.waiting_since.unwrap_or(self.since),
            next_attempt,
        });
        let authority = self.authority();

        self.status.send_modify(|status| {
            status.authority = authority;
            status.state = self.driver.state;
            status.since = self.since;
            status.decision = self.driver.decision;
            status.log_state = image.zk_migration_state();
            status.log_end = image.position();
            status.store_position = self.store_position;
            status.leadership = self.driver.leadership;
            status.holds_role = holds_role;
            status.claimed = self.driver.claimed;

            status.reason.clone_from(&self.driver.reason);
            status.waiting = waiting;
            status.warnings.clone_from(&self.driver.warnings);
            status.blocked_by = self.driver.failure_kind;
            status.attempt = self.driver.attempt;
            status.finalizes_at = self.finalization_deadline.map(|deadline| deadline.at);

            status.copy = self.shared.copy.borrow().clone();
            status.sync.clone_from(&self.sync);
            status.dual_write = *self.shared.dual_write.borrow();
            status.brokers.clone_from(self.presence.brokers());
            status.assessment.clone_from(&self.assessment);
            status.registrar = self.registrar.as_ref().map(RunningRegistrar::report);
            status.voters = self.shared.voters.borrow().known().cloned().unwrap_or_default();
            status.serves_brokers = self.propagation.is_some();
            let are_brokers_unserved = holds_role && self.propagation.is_none();
            status.unserved =
                if are_brokers_unserved { self.presence.brokers().keys().copied().collect() } else { Vec::new() };
        });
    }

    /// The future that carries out `order`. `None` if this controller does not lead, or if the effect needs no future.
    fn start_order(&mut self, order: DriverEffect) -> Option<OrderFuture> {
        let claim = std::mem::take(&mut self.claim);
        let shared = self.shared.clone();
        let options = &self.options;
        let leadership = self.driver.leadership?;
        let work: OrderFuture = match order {
            DriverEffect::Survey => shared.survey(claim, leadership, options, self.driver.attempt == 0),
            DriverEffect::BootstrapKRaft => shared.bootstrap(claim, leadership, options, ZkMigrationState::None),
            DriverEffect::BootstrapMigration => {
                shared.bootstrap(claim, leadership, options, ZkMigrationState::PreMigration)
            }
            DriverEffect::JudgeBrokers => shared.check_brokers(claim, leadership),
            DriverEffect::Rehearse => shared.rehearse(claim, leadership, options),
            DriverEffect::Claim => shared.claim(leadership),
            DriverEffect::Copy => shared.copy(claim, self.driver.claimed),
            DriverEffect::Sync if shared.is_overruling() => shared.overrule(claim, leadership),
            DriverEffect::Sync => {
                let propagation = self.propagation.clone();
                let claimed = self.driver.claimed;
                Box::pin(async move {
                    let Some(propagation) = propagation else { return shared.sync(claim, leadership).await };
                    let Some(claimed) = claimed else { return shared.sync(claim, leadership).await };
                    // The log has everything, so brokers need not be without a controller until the comparison is
                    // finished.
                    if let Err(error) = shared.leave_out_producer_ids(leadership).await {
                        return (DriverEvent::Failed(error), claim);
                    }
                    run_alongside(shared.sync(claim, leadership), propagation.send_full_update(claimed)).await
                })
            }
            // Without a channel no broker is served, which the status shows.
            DriverEffect::TellBrokers => {
                let propagation = self.propagation.clone();
                let claimed = self.driver.claimed;
                Box::pin(async move {
                    if let Some(propagation) = propagation
                        && let Some(claimed) = claimed
                    {
                        propagation.send_full_update(claimed).await;
                    }
                    (DriverEvent::BrokersTold, claim)
                })
            }
            DriverEffect::DualWrite => {
                let (sender, requests) = mpsc::channel(QUEUED_REQUESTS_MAX);
                self.dual_writer_requests = Some(sender);
                shared.dual_write(claim, leadership, self.driver.claimed, requests)
            }
            DriverEffect::Stop
            | DriverEffect::RetryLater
            | DriverEffect::Report
            | DriverEffect::AnnounceFinalization
            | DriverEffect::CallOffFinalization
            | DriverEffect::Finalize => return None,
        };
        Some(work)
    }
}

/// Runs `work` to its end. `other` runs concurrently, and is dropped if it has not finished by then.
async fn run_alongside<T>(work: impl Future<Output = T>, other: impl Future<Output = ()>) -> T {
    tokio::pin!(work, other);
    tokio::select! {
        done = &mut work => return done,
        () = &mut other => {}
    }
    work.await
}

/// The answer to the order under way. Never resolves while there is none.
async fn wait_for_order(under_way: &mut Option<RunningOrder>) -> (Option<KRaftLeaderEpoch>, DriverEvent, ClaimState) {
    match under_way {
        Some(RunningOrder { epoch, work }) => {
            let (event, claim) = work.await;
            (*epoch, event, claim)
        }
        None => std::future::pending().await,
    }
}

/// The answer to the driver's own request to finalize. Success is not reported here, because the dual writer's final
/// result does it.
async fn wait_for_finalization(
    finalizing: &mut Option<PendingFinalization>,
) -> (Option<KRaftLeaderEpoch>, Option<DriverEvent>) {
    let Some(PendingFinalization { epoch, answer }) = finalizing else { return std::future::pending().await };
    let event = match answer.await {
        Some(Ok(FinalizationOutcome::Refused(blockers))) => {
            Some(DriverEvent::FinalizationRefused(blockers.iter().map(ToString::to_string).collect()))
        }
        Some(Err(error)) => Some(DriverEvent::FinalizationRefused(vec![crate::failure::chain(&error)])),
        // The request was dropped. If the dual writer had ended, its final result would have come first, so its channel
        // was full.
        None => Some(DriverEvent::FinalizationRefused(vec!["dual-write has too many other requests now".to_owned()])),
        Some(Ok(FinalizationOutcome::Done(_) | FinalizationOutcome::Possible { .. })) => None,
    };
    (*epoch, event)
}

/// Returns at this time. Never resolves without one.
async fn wait_until(at: Option<Instant>) {
    match at {
        Some(at) => tokio::time::sleep_until(at).await,
        None => std::future::pending().await,
    }
}

/// The epoch of a deadline, once it has passed. Never resolves while there is none.
async fn wait_for_deadline(deadline: Option<EpochDeadline>) -> Option<KRaftLeaderEpoch> {
    match deadline {
        Some(EpochDeadline { at, epoch }) => {
            tokio::time::sleep_until(at).await;
            epoch
        }
        None => std::future::pending().await,
    }
}

async fn wait_for_stop(stop: &mut watch::Receiver<bool>) {
    if stop.wait_for(|stop| *stop).await.is_err() {
        // Every handle is gone, so no more requests can come.
        std::future::pending::<()>().await;
    }
}

/// The event for the driver when the log reports `current` after `known`; `None` if this node still leads in the same
/// epoch.
fn detect_leadership_change(known: Option<LeaderAndEpoch>, current: LeaderAndEpoch) -> Option<DriverAnswer> {
    let gained = current.active && known.is_none_or(|known| !known.active || known.epoch != current.epoch);
    match current.leader {
        Some(id) if gained => Some(DriverAnswer::leadership(Some(KraftLeadership { id, epoch: current.epoch }))),
        _ if current.active => None,
        _ => Some(DriverAnswer::leadership(None)),
    }
}
