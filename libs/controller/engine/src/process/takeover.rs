//! `takeover`: the operator decides when brokers without migration settings are taken over.

use std::collections::BTreeSet;
use std::time::Duration;

use broker_registry::{ClaimReadiness, UnreadyReason};
use checks::{CheckOccasion, ClusterFacts, ControllerRoleHolder, FactSource, check_part, refuse};
use control_protocol::{TakeoverReport, TakeoverRequest, describe_kept_topics, explain_store_error};
use diagnostics::{Failure, OperatorAction, describe_error_chain};
use kafka_config::BrokerRelease;
use metadata_core::id::NodeId;
use metadata_core::image::MetadataImage;
use metadata_core::record::ZkMigrationState;
use migration::gate::LogPhase;
use migration::{DriverState, MigrationStatus};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use super::Controller;
use super::end::stopped_failure;
use crate::cluster_check::read_migration_traces;
use crate::quorum::wait_until_active;
use crate::report::refusal::reasons_of;
use crate::stage_gates::GatedStage;
use crate::takeover::deletions::find_stuck_deletions;
use crate::takeover::one_restart::refuse_needless_takeover;
use crate::takeover::{TakeoverOutcome, proof};
use crate::takeover_order::StoredOrder;

/// How often the state is checked.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// How long a dry run waits for a controller that has only just started to check the brokers.
const CHECKED_WITHIN: Duration = Duration::from_secs(10);

/// How long a dry run waits for the brokers to be probed, which takes longer the more partitions they have.
const PROBED_WITHIN: Duration = Duration::from_secs(300);

/// Advice on how to proceed without an unreachable broker.
const ABSENT_BROKER_ADVICE: &str = "start a broker that is down, and make one reachable that is not; if it is gone for good, \
    stop it, and see how to move its replicas to the others";

impl Controller {
    /// Whether no takeover is under way: the brokers have passed the proof, or no takeover was ordered. An order that
    /// can't be read counts as not proved.
    pub(super) fn is_proved(&self) -> bool {
        match StoredOrder::of(&*self.log) {
            Some(standing) => standing.proved,
            None => self.log.standing_order().is_none(),
        }
    }

    /// Whether a takeover is under way. It ends when the brokers have shown that they work with this controller, or
    /// when the controller role is given back to them.
    pub fn is_taking_over(&self) -> bool {
        self.takeover.is_some() && !self.is_proved()
    }

    /// Takes over brokers that run without migration settings. Returns once everything is copied, dual-write runs, and
    /// every live broker has shown that it works with this controller. In a trial it returns only after the controller
    /// role has been given back.
    ///
    /// Before its first write it applies [`Self::check`], and saves a backup with [`Self::save_backup`]. Two blockers
    /// don't count: the absence of a broker that the order leaves out, and `TOO_FEW_REPLICAS` in a cluster of one broker.
    ///
    /// If it is cancelled before the order is in the log, nothing happens. Afterwards the takeover goes on.
    ///
    /// # Errors
    /// - This controller does not lead.
    /// - A gate is closed, the cluster has a blocker, or the backup can't be saved. Nothing was written.
    /// - The takeover has been kept waiting for a minute. The failure lists every reason, and nothing happens until the
    ///   next `takeover`.
    /// - A broker has not shown in time that it works with this controller. Then the controller role is given back to
    ///   the brokers, and this controller exits.
    pub async fn take_over(&self, order: TakeoverRequest) -> Result<TakeoverReport, Failure> {
        self.admit_takeover().await?;
        if !self.has_takeover_begun().await? {
            // The gates are asked again later. Here they only spare ZooKeeper a reading that would be in vain.
            self.wait_for_assessment().await;
            self.check_takeover_gates(&order.without).await?;
            self.reader.prepare_takeover(&order.without, &self.data_dir.path).await?;
        }
        self.take_over_checked(order).await
    }

    /// [`Self::take_over`] without the check of the cluster and the backup, for the stage that has just seen to both.
    ///
    /// # Errors
    /// The others of [`Self::take_over`].
    pub async fn take_over_checked(&self, order: TakeoverRequest) -> Result<TakeoverReport, Failure> {
        let outcome_sender = self.admit_takeover().await?;
        let mut outcome = outcome_sender.subscribe();

        if self.log.image().zk_migration_state() == ZkMigrationState::Migration && self.is_proved() {
            return self.answer_repeated_takeover(&order).await;
        }

        // The order records the brokers' oldest release.
        self.wait_for_assessment().await;

        let mut standing = self.build_stored_order(order.clone());
        // These checks are skipped if a takeover is already under way, because it must run to its end.
        if self.is_proved() {
            standing.old_release = self.check_settings_for_takeover().await?;
            self.check_deletions().await?;
            self.check_takeover_gates(&order.without).await?;
        }

        let is_trial = order.trial_seconds.is_some();
        // Clear the outcome of an earlier order, so that it is not taken for the outcome of this one.
        outcome_sender.send_replace(None);
        let ordered = standing.write(&*self.log).await;
        ordered.map_err(|failure| failure.while_doing("the brokers are not taken over"))?;

        let mut status = self.watch();
        let mut last_dual_write_report = None;
        let report = loop {
            tokio::select! {
                biased;
                ended = outcome.wait_for(Option::is_some) => {
                    let ended = ended.ok().and_then(|ended| ended.clone()).ok_or_else(stopped_failure)?;
                    let report = match last_dual_write_report {
                        Some(earlier) if ended != TakeoverOutcome::Proved => earlier,
                        _ => self.report_takeover(&self.left_out()),
                    };
                    break report_outcome(ended, is_trial, report, &status.borrow())?;
                }
                () = self.wait_until_stopping() => return Err(stopped_failure()),
                // Once the migration has ended, only the outcome is left to wait for.
                Ok(()) = status.changed() => {}
            }

            let (state, leads) = {
                let current = status.borrow_and_update();
                (current.state, current.leadership.is_some())
            };
            if !leads {
                return Err(Failure::failed("this controller no longer leads: the next one goes on with the takeover")
                    .classify(diagnostics::FailureCode::NotLeader)
                    .next_by(
                        OperatorAction::ShowStatus,
                        "find the controller that leads now, and run the same command there",
                    ));
            }
            // At the end of a trial the brokers are no longer served, so the report is made now.
            if state == DriverState::DualWrite {
                last_dual_write_report = Some(self.report_takeover(&self.left_out()));
            }
        };

        if is_trial {
            return Ok(report);
        }
        Ok(self.add_marked_topics(report).await)
    }

    /// Checks that this controller may be ordered to take over. Returns where the outcome will be published.
    async fn admit_takeover(&self) -> Result<&watch::Sender<Option<TakeoverOutcome>>, Failure> {
        wait_until_active(&*self.log).await?;
        self.check_has_migration()?;
        let Some(outcome_sender) = &self.takeover else { return Err(refuse_needless_takeover(self.rules.serves)) };
        self.ledger.read()?.direction().require(control_protocol::roll::RollDirection::Forward)?;
        Ok(outcome_sender)
    }

    /// Comes before the check for relays, because adding them to the file would not help then.
    fn check_has_migration(&self) -> Result<(), Failure> {
        let reason = match LogPhase::of(&self.log.image()) {
            LogPhase::Empty | LogPhase::PreMigration | LogPhase::Migration => return Ok(()),
            LogPhase::None => "this log was not created for a migration",
            LogPhase::PostMigration => "the migration is finalized",
        };
        Err(Failure::blocked(format!("there are no brokers to take over: {reason}"))
            .classify(diagnostics::FailureCode::NoMigration)
            .next_by(OperatorAction::ShowStatus, "see how the brokers are"))
    }

    /// Waits until the brokers are known, which a controller that has just started has not seen yet.
    async fn wait_for_assessment(&self) {
        drop(timeout(CHECKED_WITHIN, self.watch().wait_for(|status| status.assessment.is_some())).await);
    }

    /// Whether a takeover is under way or done. Then nothing must delay it, because the brokers may have no controller.
    async fn has_takeover_begun(&self) -> Result<bool, Failure> {
        let state = self.log.image().zk_migration_state();
        if !self.is_proved() || matches!(state, ZkMigrationState::Migration | ZkMigrationState::PostMigration) {
            return Ok(true);
        }
        // A claim can succeed although its answer is lost, and its order withdrawn.
        let traces = read_migration_traces(self.connector.as_ref()).await?;
        if !matches!(traces.role, Some(ControllerRoleHolder::KRaft(_))) {
            return Ok(false);
        }
        Ok(self.rollback_context.has_claimed_zookeeper().await == Ok(true))
    }

    async fn check_takeover_gates(&self, without: &BTreeSet<NodeId>) -> Result<(), Failure> {
        if !self.gates.has_gate(GatedStage::Takeover) || self.has_takeover_begun().await? {
            return Ok(());
        }
        let brokers = self.watch().borrow().brokers.keys().copied().filter(|id| !without.contains(id)).collect();
        self.gates.check(GatedStage::Takeover, brokers).await
    }

    /// Checks everything that [`Self::take_over_checked`] checks before its first write if it leaves out the brokers in `without`, and
    /// takes nothing over.
    ///
    /// # Errors
    /// This controller does not lead, the brokers were already taken over, or something is in the way.
    pub async fn check_takeover(&self, without: &BTreeSet<NodeId>) -> Result<TakeoverReport, Failure> {
        wait_until_active(&*self.log).await?;
        self.check_has_migration()?;
        if self.takeover.is_none() {
            return Err(refuse_needless_takeover(self.rules.serves));
        }
        if !self.is_proved() || self.log.image().zk_migration_state() == ZkMigrationState::Migration {
            return Err(Failure::blocked("there is nothing to check: the takeover has already been ordered")
                .next_by(OperatorAction::ShowStatus, "see how far the migration is"));
        }

        let refused = |reasons: Vec<String>| {
            Failure::blocked("the brokers can't be taken over now")
                .whys(reasons)
                .next("fix these problems, then run the same command again")
        };

        let mut status = self.watch();
        self.handle.probe_again().await.map_err(|_| stopped_failure())?;
        // If this takes too long, the brokers that were not asked are named below.
        drop(timeout(PROBED_WITHIN, status.wait_for(|current| !is_probing(current))).await);
        let has_no_obstacles = |current: &MigrationStatus| list_claim_obstacles(current, without).is_empty();
        let is_ready =
            timeout(CHECKED_WITHIN, status.wait_for(has_no_obstacles)).await.is_ok_and(|ready| ready.is_ok());

        // The settings are checked only after this wait, because a controller that has just started does not know the
        // brokers yet.
        let old_release = self.check_settings_for_takeover().await?;

        if !is_ready {
            let current = status.borrow();
            return Err(add_absence_advice(refused(list_claim_obstacles(&current, without)), &current));
        }
        self.check_deletions().await?;
        self.check_takeover_gates(without).await?;

        migration::copy::rehearse(self.store.as_ref()).await.map_err(|error| refused(describe_error_chain(&error)))?;
        let listeners = status
            .borrow()
            .brokers
            .values()
            .flat_map(|broker| broker.endpoints.keys().cloned())
            .collect::<BTreeSet<_>>();
        Ok(TakeoverReport {
            without_controller: &listeners - &self.relay_listeners,
            old_release,
            ..self.report_takeover(without)
        })
    }

    async fn check_deletions(&self) -> Result<(), Failure> {
        let mut facts = ClusterFacts::default();
        if self.rules.admin.delete_topics {
            facts.zookeeper.stuck_deletions = find_stuck_deletions(&self.store).await.map_err(explain_store_error)?;
        }
        refuse(
            &check_part(CheckOccasion::Takeover, &[FactSource::Deletions], &facts),
            "the brokers can't be taken over while topics are being deleted",
        )
    }

    /// Adds the topics that were marked for deletion, but were copied. If they can't be read now, the status names them
    /// later.
    async fn add_marked_topics(&self, report: TakeoverReport) -> TakeoverReport {
        let marked_for_deletion = self.store.list_undeleted_topics(&self.log.image()).await.unwrap_or_default();
        TakeoverReport { marked_for_deletion, ..report }
    }

    /// An order that replaces the one in the log.
    fn build_stored_order(&self, order: TakeoverRequest) -> StoredOrder {
        StoredOrder { old_release: self.old_release(), ..StoredOrder::new(order, &self.watch().borrow().brokers) }
    }

    /// The oldest release among the brokers that were taken over, if brokers in KRaft mode still need the agent to work
    /// beside it.
    pub(super) fn old_release(&self) -> Option<BrokerRelease> {
        let has_order = self.log.standing_order().is_some();
        if !has_order {
            return None;
        }
        let release = StoredOrder::oldest_release(&*self.log);
        if release.needs_agent() { Some(release) } else { None }
    }

    /// The brokers that the order in the log leaves out.
    pub(super) fn left_out(&self) -> BTreeSet<NodeId> {
        StoredOrder::of(&*self.log).map(|standing| standing.order.without).unwrap_or_default()
    }

    fn report_takeover(&self, without: &BTreeSet<NodeId>) -> TakeoverReport {
        let brokers = self.watch().borrow().brokers.keys().filter(|id| !without.contains(id)).map(|id| id.0).collect();
        let left_out = without.iter().map(|id| id.0).collect();
        let without_controller = listeners_without_controller(&self.log.image(), &self.relay_listeners);
        let silent_controllers = self.quorum().describe_silent_members();
        TakeoverReport {
            brokers,
            left_out,
            without_controller,
            silent_controllers,
            marked_for_deletion: BTreeSet::new(),
            rolled_back_to: None,
            old_release: self.old_release(),
        }
    }

    /// Answers a `takeover` that is repeated after the takeover is done, from the present state of the brokers. From
    /// now on only the brokers that the new order names are left out.
    async fn answer_repeated_takeover(&self, order: &TakeoverRequest) -> Result<TakeoverReport, Failure> {
        if order.trial_seconds.is_some() {
            return Err(Failure::blocked("this can't be a trial: the brokers have already been taken over")
                .next_by(OperatorAction::RollBack, "you can give them their own controller back"));
        }

        let deadline = Instant::now() + order.within();
        loop {
            if self.left_out() != order.without {
                let uncompared = StoredOrder::uncompared_brokers(&*self.log);
                StoredOrder { proved: true, uncompared, ..self.build_stored_order(order.clone()) }
                    .write(&*self.log)
                    .await?;
            }

            let lacks = self.describe_missing_proof(order);
            if lacks.is_empty() && self.watch().borrow().state == DriverState::DualWrite {
                return Ok(self.add_marked_topics(self.report_takeover(&order.without)).await);
            }
            if Instant::now() >= deadline {
                return Err(Failure::blocked("the brokers have already been taken over, but not everything works now")
                    .whys(reasons_of(&self.watch().borrow()))
                    .whys(lacks)
                    .next_by(
                        OperatorAction::RollBack,
                        "fix these problems, or give the brokers their own controller back",
                    ));
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    fn describe_missing_proof(&self, order: &TakeoverRequest) -> Vec<String> {
        let evidence = self.service().and_then(|service| service.evidence());
        let own_id = self.data_dir.node_id;
        proof::describe_missing_proof(
            &self.log.image(),
            evidence.as_ref(),
            &BTreeSet::new(),
            &order.without,
            own_id,
            Instant::now(),
        )
    }

    /// Refuses the takeover if the brokers and the controllers have different settings. Returns the oldest release
    /// among the brokers, if that needs the agent.
    async fn check_settings_for_takeover(&self) -> Result<Option<BrokerRelease>, Failure> {
        let Some(settings) = &self.settings_check else { return Ok(None) };
        let brokers = self.watch().borrow().brokers.clone();
        settings.check_for_takeover(&brokers, &*self.log).await
    }
}

fn is_probing(status: &MigrationStatus) -> bool {
    let mut brokers = status.assessment.iter().flat_map(|assessment| &assessment.brokers);
    status.state == DriverState::WaitForBrokers
        && status.blocked_by.is_none()
        && brokers.any(|broker| broker.unready.contains(&UnreadyReason::NotProbed))
}

/// What would keep a `takeover` that leaves out `without` from claiming, as sentences.
fn list_claim_obstacles(status: &MigrationStatus, without: &BTreeSet<NodeId>) -> Vec<String> {
    // In this state, a reason that is not a failure shows that this leader has judged the brokers.
    let is_judged =
        status.state == DriverState::WaitForBrokers && status.reason.is_some() && status.blocked_by.is_none();

    if is_judged && let Some(assessment) = status.assessment.clone() {
        return match assessment.leaving_out(without).readiness {
            ClaimReadiness::Ready { .. } => Vec::new(),
            ClaimReadiness::Waiting(brokers) => brokers.iter().map(ToString::to_string).collect(),
        };
    }
    if status.reason.is_some() {
        return reasons_of(status);
    }
    vec![format!("the controller is still in state {}", status.state)]
}

/// If a broker is down or unreachable, adds what to do about it.
fn add_absence_advice(refusal: Failure, status: &MigrationStatus) -> Failure {
    let Some(assessment) = &status.assessment else { return refusal };
    let is_any_absent = assessment.brokers.iter().flat_map(|broker| &broker.unready).any(UnreadyReason::is_absence);
    if is_any_absent { refusal.next_by(OperatorAction::CheckCluster, ABSENT_BROKER_ADVICE) } else { refusal }
}

/// Turns the outcome of a takeover into the result of `takeover`.
fn report_outcome(
    outcome: TakeoverOutcome,
    is_trial: bool,
    report: TakeoverReport,
    status: &MigrationStatus,
) -> Result<TakeoverReport, Failure> {
    match outcome {
        TakeoverOutcome::Proved if is_trial => {
            Err(Failure::blocked("the brokers did not get their own controller back")
                .why("another takeover, which was not a trial, has taken them over permanently")
                .next_by(
                    OperatorAction::RollBack,
                    "keep the controllers running, or give the brokers their own controller back",
                ))
        }
        TakeoverOutcome::Proved => Ok(report),
        TakeoverOutcome::NotTakenOver { why } => Err(add_absence_advice(
            Failure::blocked("the brokers are not taken over")
                .whys(why)
                .next("fix these problems, then run the same command again; until then nothing happens"),
            status,
        )),
        TakeoverOutcome::RolledBack { lacks, rolled_back }
            if is_trial && lacks.is_empty() && rolled_back.troubles.is_empty() =>
        {
            let marked_for_deletion = rolled_back.marked_for_deletion.into_iter().collect();
            Ok(TakeoverReport { rolled_back_to: rolled_back.controller, marked_for_deletion, ..report })
        }
        TakeoverOutcome::RolledBack { lacks, rolled_back } => {
            let what = match &lacks[..] {
                [] => "the trial is over",
                _ => "the brokers did not work with the new controllers",
            };
            let now = match rolled_back.controller {
                Some(id) => format!("broker {id} is the controller again"),
                None => "the brokers can elect a controller, but have not done so yet".to_owned(),
            };
            let next = if is_trial {
                "fix these problems, then run the same command again"
            } else {
                "fix these problems, then start the controllers again with the same command for another try"
            };
            Err(Failure::blocked(format!("{what}, and {now}"))
                .field("rolled_back_to", rolled_back.controller)
                .whys(lacks)
                .whys(rolled_back.troubles)
                .whys(describe_kept_topics(rolled_back.marked_for_deletion.iter()))
                .next(next))
        }
        TakeoverOutcome::RollbackFailed { lacks, why, codes } => Err(failed_rollback(lacks, why).with_codes(codes)),
    }
}

fn failed_rollback(lacks: Vec<String>, why: Vec<String>) -> Failure {
    let what = match &lacks[..] {
        [] => "the trial is over, but the brokers can't get their own controller back now",
        _ => "the brokers don't work with the new controllers, and can't get their own one back now",
    };
    Failure::blocked(what).whys(lacks).whys(why).next("fix these problems: the controllers retry every 10 seconds")
}

/// The brokers' listeners at which clients can't reach a controller: the controllers have no relay for them
/// (`relay_listeners`), and no broker in KRaft mode, which could forward requests, has them.
fn listeners_without_controller(image: &MetadataImage, relay_listeners: &BTreeSet<String>) -> BTreeSet<String> {
    let brokers = || image.cluster().brokers().map(|(_, broker)| broker);

    let listeners = |in_zookeeper_mode: bool| {
        let brokers = brokers().filter(move |broker| broker.is_migrating_zk_broker == in_zookeeper_mode);
        brokers.flat_map(|broker| broker.endpoints.keys().cloned()).collect::<BTreeSet<_>>()
    };
    let of_zookeeper_brokers = listeners(true);
    let of_kraft_brokers = listeners(false);
    of_zookeeper_brokers
        .into_iter()
        .filter(|listener| !relay_listeners.contains(listener) && !of_kraft_brokers.contains(listener))
        .collect()
}

#[cfg(test)]
mod tests {
    use metadata_core::id::{NodeId, Position, TimestampMs};
    use metadata_core::image::MetadataDelta;
    use metadata_core::record::{BrokerEndpoint, RegisterBrokerRecord};

    use super::*;

    #[test]
    fn brokers_are_not_blamed_for_a_trial_that_cannot_end() {
        let blames = |lacks| failed_rollback(lacks, Vec::new()).what().contains("brokers don't work");
        assert_eq!([blames(Vec::new()), blames(vec!["broker 1 has left".to_owned()])], [false, true]);
    }

    #[test]
    fn clients_find_a_controller_where_it_listens_or_a_broker_passes_on_what_they_ask() {
        let broker = |id, is_migrating_zk_broker, listeners: &[&str]| {
            let end_point = |name: &&str| BrokerEndpoint { name: (*name).to_owned(), ..BrokerEndpoint::default() };
            RegisterBrokerRecord {
                broker_id: NodeId(id),
                is_migrating_zk_broker,
                end_points: listeners.iter().map(end_point).collect(),
                ..RegisterBrokerRecord::default()
            }
        };
        let brokers = [broker(1, true, &["IN", "OUT", "MORE"]), broker(2, false, &["IN", "MORE"])];
        for (brokers, found_at, without) in [
            (&brokers[..1], &["IN"][..], &["MORE", "OUT"][..]),
            (&brokers[..1], &["IN", "MORE", "OUT"], &[]),
            (&brokers, &["IN"], &["OUT"]),
        ] {
            let mut delta = MetadataDelta::new(&MetadataImage::empty());
            for broker in brokers {
                delta.replay(&broker.clone().into()).expect("a broker");
            }
            let image = delta.apply(Position::START, TimestampMs(0));
            let found_at = found_at.iter().map(ToString::to_string).collect();
            assert!(listeners_without_controller(&image, &found_at).iter().eq(without), "{found_at:?}");
        }
    }
}
