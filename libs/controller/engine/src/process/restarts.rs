//! The restarts of brokers into KRaft mode and back: how far they are, and the permits for them.

use std::collections::BTreeMap;
use std::time::Duration;

use checks::{Finding, group_findings, refuse};
use control_protocol::explain_store_error;
use control_protocol::roll::{
    DualWriteState, FindingSummary, RestartBaseline, RollBroker, RollDirection, RollObstacle, RollPlace, RollQuestion,
    RollReport,
};
use data_directory::hand_over::KAFKA_PROPERTIES;
use diagnostics::{AcceptedFindings, Failure, OperatorAction, run_blocking};
use kafka_common::KafkaError;
use metadata_core::brokers::{BrokerIds as _, BrokerPresence};
use metadata_core::id::NodeId;

use metadata_core::record::ZkMigrationState;
use migration::DriverState;
use migration::gate::LogPhase;
use restart_control::roll::{PermitRequest, add_uncompared, check_request, check_retirement, report_roll_leaving_out};
use store_kraft::QuorumSeal;

use super::{Controller, RollObservers};
use crate::quorum::{wait_until_active, wait_until_leading};
use crate::report::refusal::reasons_of;
use crate::stage_gates::GatedStage;
use crate::takeover_order::StoredOrder;

impl Controller {
    /// How far the roll of the brokers into KRaft mode is.
    ///
    /// # Errors
    /// This controller does not lead, does not dual-write yet, or brokers have not shown yet that they work with it.
    pub async fn assess_roll(&self, question: &RollQuestion) -> Result<RollReport, Failure> {
        let question = RollQuestion { accepted: self.add_accepted(&question.accepted), ..question.clone() };
        let mut report = self.assess_roll_among(&question, None).await?;
        // While a broker is away the next step is to start it, and no gate must be in the way of that.
        let is_restart_next = question.direction == RollDirection::Forward
            && !report.next_group.is_empty()
            && report.list(RollPlace::is_away).is_empty();
        if is_restart_next {
            let closed = self.gates.find_closed(GatedStage::Restart, report.next_group.clone()).await;
            report.cluster_obstacles.extend(list_obstacles(&closed));
        }
        Ok(report)
    }

    /// `present` has the brokers in `/brokers/ids` if the caller has just read them. Otherwise they are taken from the
    /// migration's watch on that znode.
    async fn assess_roll_among(
        &self,
        question: &RollQuestion,
        present: Option<&BTreeMap<NodeId, BrokerPresence>>,
    ) -> Result<RollReport, Failure> {
        wait_until_active(&*self.log).await?;
        let status = self.watch().borrow().clone();
        let image = self.log.image();
        let left_out = self.left_out();

        let not_yet = |what: &str| {
            Failure::blocked(format!("no broker may be restarted into KRaft mode yet: {what}"))
                .classify(diagnostics::FailureCode::TooEarly)
        };
        let is_forward = question.direction == RollDirection::Forward;
        let is_running =
            status.state == DriverState::DualWrite || image.zk_migration_state() == ZkMigrationState::PostMigration;
        if is_forward && !self.is_proved() {
            StoredOrder::check_readable(&*self.log)?;
            return Err(not_yet("the brokers have not shown that they work with the new controllers")
                .whys(self.list_unserved_brokers(&left_out).iter().map(ToString::to_string))
                .next_by(
                    OperatorAction::TakeOver,
                    "wait until they have shown it, or until the takeover is rolled back",
                ));
        }
        if is_forward && !is_running {
            return Err(not_yet("dual-write is not running")
                .whys(reasons_of(&status))
                .next_by(OperatorAction::ShowStatus, "see what the migration waits for"));
        }

        let alive = present.unwrap_or(&status.brokers).keys().copied();
        let mut report = report_roll_leaving_out(&image, alive, question, &left_out);
        add_uncompared(&mut report, &image, &StoredOrder::uncompared_brokers(&*self.log));
        report.cluster_obstacles.extend(self.list_unserved_brokers(&left_out));
        let unseen_restarts = self.handle.unheard_brokers(&image, present);
        report.cluster_obstacles.extend(unseen_restarts.into_iter().map(RollObstacle::RestartUnseen));
        self.add_refused_registrations(&mut report);
        report.cluster_obstacles.extend(self.list_restart_blockers(&question.accepted));

        if !is_running {
            report.dual_write = DualWriteState::Stopped { reasons: reasons_of(&status) };
        }
        let ledger = self.ledger.read()?;
        report.direction = ledger.direction();
        for (id, holder) in ledger.holders() {
            report.broker_mut(id).permit_holder = Some(holder);
        }

        let Some(RollObservers { restarts, leadership, clients }) = &self.observers else { return Ok(report) };
        for (id, broker) in &mut report.brokers {
            if broker.place == RollPlace::Away && restarts.is_down(*id) {
                broker.place = RollPlace::Down;
            }
        }
        restarts.accept(&image, &question.accepted).await;
        restarts.check_listeners(&image, &mut report).await;
        restarts.compare_end_offsets(&image, &mut report).await;
        for id in leadership.list_due_brokers() {
            if !report.brokers.get(&id).is_some_and(RollBroker::has_worse_listener) {
                report.cluster_obstacles.push(RollObstacle::LeadershipReturning(id));
            }
        }
        report.clients = clients.judge(&question.accepted);
        Ok(report)
    }

    /// Adds an obstacle for each known broker that is not serving, and whose registration this controller has refused.
    fn add_refused_registrations(&self, report: &mut RollReport) {
        let Some(service) = self.service() else { return };
        for (broker, refusal) in service.refused_registrations() {
            let place = report.place_of(broker);
            if place.is_known() && !place.is_serving() {
                report.cluster_obstacles.push(RollObstacle::RegistrationRefused {
                    broker,
                    code: refusal.code(),
                    reason: refusal.to_string(),
                });
            }
        }
    }

    /// What keeps brokers from starting in KRaft mode, an obstacle for each cause.
    pub(super) fn list_restart_blockers(&self, accepted: &AcceptedFindings) -> Vec<RollObstacle> {
        list_obstacles(&self.find_restart_blockers(accepted))
    }

    fn find_restart_blockers(&self, accepted: &AcceptedFindings) -> Vec<Finding> {
        let Some(settings) = &self.settings_check else { return Vec::new() };
        settings.find_restart_blockers(&self.log.image(), self.store.held_back(), accepted)
    }

    /// Inspects a broker that is about to be restarted, and remembers how its listeners answer, and its end offsets.
    ///
    /// # Errors
    /// This controller does not lead, or serves no brokers.
    pub async fn prepare_restart(&self, id: NodeId) -> Result<RestartBaseline, Failure> {
        wait_until_active(&*self.log).await?;
        let RollObservers { restarts, .. } =
            self.observers.as_ref().ok_or_else(|| Failure::blocked("this controller serves no brokers"))?;
        let path = self.data_dir.path.join(KAFKA_PROPERTIES);

        // The brokers' new files are derived from `kafka.properties`, and from some lines that only our own file has.
        let extra_lines = self.successor.as_ref().map(|successor| successor.for_brokers.text()).unwrap_or_default();
        let controller = run_blocking("the controller's configuration was not read", move || {
            Ok(kafka_config::load(&path).map(|file| file.text() + &extra_lines).map_err(diagnostics::MissingFact::new))
        });
        Ok(restarts.record_baseline(&self.log.image(), id, controller.await?, self.old_release()).await)
    }

    /// Allows brokers to be restarted now, or to be started if they are down. `by` says who restarts them; an operator
    /// who asks again for the same brokers keeps the permit. It is valid for ten minutes, or for `valid_for` if that is less.
    ///
    /// # Errors
    /// This controller does not lead, a rule in `roll/gate.rs` of the crate `restart-control` forbids the restart, a gate
    /// is closed, or another operator is restarting brokers.
    pub async fn allow_restart(
        &self,
        question: RollQuestion,
        by: &str,
        valid_for: Option<Duration>,
    ) -> Result<(), Failure> {
        let brokers = Vec::from_iter(question.among.iter().copied());
        let request = PermitRequest { holder: by, brokers: &brokers, direction: question.direction, valid_for };
        wait_until_active(&*self.log).await?;
        let question = RollQuestion { accepted: self.add_accepted(&question.accepted), ..question };

        // These two may take seconds, so they come before the lock, which a rollback needs, and before the assessment,
        // which must be fresh.
        let mut gates = Ok(());
        if question.direction == RollDirection::Forward {
            gates = self.gates.check(GatedStage::Restart, question.among.clone()).await;
            if gates.is_ok() {
                self.record_missing_baselines(&brokers).await?;
            }
        }

        let guard = self.ledger.lock().await;
        let ledger = self.ledger.read()?;
        ledger.direction().require(question.direction)?;
        if ledger.has_granted(&request) {
            // This is a repeated request, and the first may have failed before the permit was replicated. So wait until
            // a majority has it.
            self.log.end().await.map_err(explain_store_error)?;
            return self.ledger.renew(by);
        }

        let mut present = Ok(None);
        if question.direction == RollDirection::Forward {
            present = self.read_live_brokers().await;
            // This also applies to a broker that is already down, although it is exempt from the other obstacles.
            refuse(&self.find_restart_blockers(&question.accepted), "no broker may be started in KRaft mode yet")?;
        }

        let all_at_once = RollQuestion { at_once: brokers.len(), ..question.clone() };
        let live_brokers = present.as_ref().ok().and_then(Option::as_ref);
        let roll = self.assess_roll_among(&all_at_once, live_brokers).await?;
        // A failure to read the brokers is reported only now, because the assessment above gives a better reason if
        // dual-write is not running.
        present?;

        let are_down = check_request(&roll, &request, &question)?;
        if !are_down {
            gates?;
        }
        // First try the grant on the ledger as it was before the assessment. A permit that has ended since then must
        // still count, because the report may not show its restart yet.
        ledger.clone().grant(&request, are_down, &self.log.image())?;
        guard.update(|current| current.grant(&request, are_down, &self.log.image())).await
    }

    /// Inspects the running brokers for which the caller has skipped [`Self::prepare_restart`], or has asked an earlier
    /// leader. Otherwise their listeners could not be compared after the restart.
    async fn record_missing_baselines(&self, brokers: &[NodeId]) -> Result<(), Failure> {
        let Some(RollObservers { restarts, .. }) = &self.observers else { return Ok(()) };
        for id in brokers {
            if restarts.lacks_baseline(&self.log.image(), *id) {
                self.prepare_restart(*id).await?;
            }
        }
        Ok(())
    }

    /// Imports into the log what brokers have written to ZooKeeper, and then reads `/brokers/ids`; `None` once the
    /// migration is finalized.
    ///
    /// The migration's watch on `/brokers/ids` is not reliable enough for a permit. It has its own ZooKeeper session,
    /// so it can be out of date even while dual-write runs.
    async fn read_live_brokers(&self) -> Result<Option<BTreeMap<NodeId, BrokerPresence>>, Failure> {
        if self.log.image().zk_migration_state() == ZkMigrationState::PostMigration {
            return Ok(None);
        }
        let ask_again =
            |what: &str, error| Failure::blocked(what).temporary().because_of(error).next("ask again in a moment");
        let caught_up = self.handle.catch_up_with_brokers().await;
        caught_up.map_err(|error| ask_again("the settings that brokers have written are not known yet", error))?;
        let present = self.store.broker_ids().next_brokers().await;
        present.map(Some).map_err(|error| ask_again("it is not known which brokers run", error))
    }

    /// Grants a permit for a restart before the takeover. It only keeps other operators out, because the log does not know yet
    /// whether the cluster can spare the broker.
    ///
    /// # Errors
    /// This controller does not lead, the broker has been taken over, a gate is closed, or another operator is restarting
    /// brokers.
    pub async fn reserve_restart(&self, broker: NodeId, by: &str, valid_for: Duration) -> Result<(), Failure> {
        wait_until_active(&*self.log).await?;
        // Otherwise `allow_restart` would take this permit for one of its own, and check nothing.
        let image = self.log.image();
        let is_copied = matches!(LogPhase::of(&image), LogPhase::Migration | LogPhase::PostMigration);
        if is_copied && image.cluster().broker(broker).is_some() {
            return Err(Failure::blocked(format!("broker {broker} can't be restarted without a check of the cluster"))
                .why("the controllers have taken it over")
                .next_by(OperatorAction::Migrate, "go on from there"));
        }
        // A broker that is down may always be started. While the brokers are unknown, it counts as running.
        if self.gates.has_gate(GatedStage::Restart) {
            let present = self.store.broker_ids().next_brokers().await;
            if !present.is_ok_and(|present| !present.contains_key(&broker)) {
                self.gates.check(GatedStage::Restart, [broker].into()).await?;
            }
        }

        let request = PermitRequest {
            holder: by,
            brokers: &[broker],
            direction: RollDirection::Forward,
            valid_for: Some(valid_for),
        };
        let are_down = false;
        self.ledger.lock().await.update(|ledger| ledger.grant(&request, are_down, &self.log.image())).await?;
        self.ledger.renew(by)
    }

    /// Keeps the permits of `by` from expiring.
    ///
    /// # Errors
    /// This controller does not lead, or the permits can't be read.
    pub async fn renew_permits(&self, by: &str) -> Result<(), Failure> {
        wait_until_active(&*self.log).await?;
        self.ledger.renew(by)
    }

    /// Ends the permits of `by`.
    ///
    /// # Errors
    /// This controller does not lead. If the quorum has not answered, they may have ended all the same.
    pub async fn return_permits(&self, by: &str) -> Result<(), Failure> {
        wait_until_active(&*self.log).await?;
        self.ledger
            .lock()
            .await
            .update(|ledger| {
                ledger.revoke(by);
                Ok(())
            })
            .await
    }

    /// Records the direction of the roll in the quorum, so that later leaders know it too. While the direction is back
    /// to ZooKeeper, no broker is restarted into KRaft mode, and the migration can't be finalized.
    ///
    /// # Errors
    /// This controller does not lead, or the migration is finalized. If the quorum has not answered, it may be recorded all the same.
    pub async fn set_direction(&self, direction: RollDirection) -> Result<(), Failure> {
        wait_until_leading(&*self.log).await?;
        // The ledger can no longer be written then, and a repeated rollback has nothing to record.
        if direction == RollDirection::Back && self.log.seal() == Some(QuorumSeal::RolledBack) {
            return Ok(());
        }
        self.ledger.lock().await.update(|ledger| ledger.turn(direction, &self.log.image())).await
    }

    /// Unregisters a broker that is gone for good, so that no step waits for it. Does nothing if it is not registered.
    ///
    /// # Errors
    /// This controller does not lead, or the broker runs or has replicas.
    pub async fn retire_broker(&self, id: NodeId) -> Result<(), Failure> {
        wait_until_active(&*self.log).await?;
        let image = self.log.image();
        let is_in_zookeeper = image.zk_migration_state() != ZkMigrationState::PostMigration
            && self.watch().borrow().brokers.contains_key(&id);
        check_retirement(&image, id, is_in_zookeeper)?;
        if image.cluster().broker(id).is_none() {
            return Ok(());
        }

        let service = self.service().ok_or_else(|| Failure::blocked("this controller serves no brokers"))?;
        service.unregister_broker(id).await.map_err(|error| {
            if error.error == KafkaError::PolicyViolation {
                return Failure::blocked(format!("a policy of this controller does not let broker {id} be retired"))
                    .why(error.message)
                    .next("meet that policy, or change it in the program that runs the controllers");
            }
            Failure::failed(format!("it is not known whether broker {id} is retired"))
                .classify(diagnostics::FailureCode::OutcomeUnknown)
                .why(error.to_string())
                .next("run the same command again")
        })
    }
}

/// An obstacle for each cause among these blockers.
fn list_obstacles(blockers: &[Finding]) -> Vec<RollObstacle> {
    let mut obstacles = Vec::new();
    for group in group_findings(blockers) {
        obstacles.push(RollObstacle::StartBlocked(FindingSummary {
            code: group.code,
            subjects: group.describe_subjects(),
            cause: group.cause.to_owned(),
            remedy: group.remedy.to_owned(),
        }));
    }
    obstacles
}
