//! What an operator can ask a running controller to do: a change, another set of voters, the finalization, a comparison, a repair.

use std::time::Duration;

use broker_service::serve::live_zk_mode_brokers;
use control_protocol::{
    BrokerModes, ChangeReport, FinalizeChecks, FinalizeReport, QuorumReport, SyncedReport, VerifyReport,
};
use diagnostics::{AcceptedFindings, Code, Failure, NextStep, OperatorAction, list_repair_steps};
use metadata_core::error::{Error, ErrorKind, WriteOutcome};
use metadata_core::id::NodeId;
use metadata_core::image::MetadataImage;
use metadata_core::record::ZkMigrationState;
use migration::DualWritePause;
use migration::finalization::{FinalizationBlocker, FinalizationOutcome, FinalizeOptions};
use migration::gate::GateStatus;
use tokio::time::timeout;

use super::Controller;
use crate::change::MetadataChange;
use crate::changes::{self};
use crate::compare::{ComparisonDetail, ComparisonTarget, compare_during_dual_write};
use crate::control::ProgressReporter;
use crate::marks::{check_marks, with_all_marked};
use crate::quorum::{explain_membership_failure, report_quorum, wait_until_active};
use crate::report::refusal::reasons_of;

/// How long a comparison waits for dual-write to finish the writes that are in flight.
const SETTLE_MAX: Duration = Duration::from_secs(60);

/// How long it may take to bring ZooKeeper in line with the log.
const REPAIR_MAX: Duration = Duration::from_secs(1800);

impl Controller {
    /// Makes one change. Returns when it is committed; ZooKeeper follows. An administrative change waits while
    /// ZooKeeper is too far behind, for 30 s at most.
    ///
    /// # Errors
    /// The change breaks a rule, or can't be made now.
    pub async fn change(&self, change: &MetadataChange) -> Result<ChangeReport, Failure> {
        wait_until_active(&*self.log).await?;
        changes::check_ready(self.log.as_ref()).await?;
        let live_brokers = |image: &MetadataImage| {
            if self.rules.serves {
                live_zk_mode_brokers(&self.handle, image)
            } else {
                self.watch().borrow().brokers.keys().copied().collect()
            }
        };
        changes::apply_change(&self.writer, &self.rules, live_brokers, change).await
    }

    /// The way into the log for random changes.
    ///
    /// # Errors
    /// This controller does not lead, or it takes over brokers without migration settings.
    #[cfg(feature = "test-requests")]
    pub async fn open_log_entrance(&self) -> Result<crate::LogEntrance, Failure> {
        wait_until_active(&*self.log).await?;
        if self.takeover.is_some() {
            return Err(Failure::failed(
                "no random changes can be made: these controllers take over brokers without migration settings",
            )
            .why("brokers in ZooKeeper mode decide settings, and random ones in the log would be reverted")
            .next("make changes with Kafka's tools, through any broker"));
        }
        Ok(crate::LogEntrance { log: self.log.clone(), gate: self.gate.clone(), turns: self.write_locks.clone() })
    }

    /// Adds a controller that waits to be added to the voters of the quorum. Returns the new state of the quorum.
    ///
    /// # Errors
    /// This controller does not lead, the other can't be reached or refuses, or it is not known whether it was added.
    pub async fn add_voter(&self, id: NodeId, address: &str) -> Result<QuorumReport, Failure> {
        wait_until_active(&*self.log).await?;
        self.log.add_voter(id, address).await.map_err(explain_membership_failure)?;
        Ok(self.quorum())
    }

    /// Removes a member of the quorum. Returns the new state of the quorum.
    ///
    /// # Errors
    /// This controller does not lead; `id` is not a member, or is the only voter; or it is not known whether it was
    /// removed.
    pub async fn remove_voter(&self, id: NodeId) -> Result<QuorumReport, Failure> {
        wait_until_active(&*self.log).await?;
        self.log.remove_voter(id).await.map_err(explain_membership_failure)?;
        Ok(self.quorum())
    }

    pub(super) fn quorum(&self) -> QuorumReport {
        report_quorum(&self.log.quorum(), self.log.image().position().end_offset.0)
    }

    /// The status of the gate that holds back administrative changes.
    pub fn gate(&self) -> GateStatus {
        self.gate.status()
    }

    /// Finalizes the migration, unless clients are held up by a hanging transaction or a loading coordinator.
    ///
    /// Accepting `BROKER_NOT_ASKED` skips a broker that does not answer. Accepting `BROKER_LEFT_BEHIND:*` finalizes
    /// although brokers in ZooKeeper mode will no longer get any metadata.
    ///
    /// The log directories of every broker must have been marked, so that its old file can no longer start it. The
    /// controller can't see that, so accept `DIRECTORIES_UNMARKED` for each broker once it is done. The refusal says how.
    ///
    /// # Errors
    /// Blocked, with every reason; or it is unknown whether it happened. A finalization can't be undone.
    pub async fn finalize(&self, accepted: &AcceptedFindings) -> Result<FinalizeReport, Failure> {
        let accepted = &self.add_accepted(accepted);
        if let Err(unmarked) = check_marks(&self.log.image(), accepted) {
            // Any other obstacle is reported first, because the marks are the last step: a rollback has to undo them.
            let checked = self.check_finalize(accepted).await?;
            return if checked.already { Ok(checked) } else { Err(unmarked) };
        }
        self.check_clients(accepted).await?;
        // No rollback may begin between the check of the end conditions and the write.
        let _ledger = self.ledger.lock().await;
        self.finalize_with(accepted, false).await
    }

    /// [`Self::finalize`] for the stage that has just marked the log directories of every broker.
    ///
    /// # Errors
    /// The others of [`Self::finalize`].
    pub async fn finalize_locked_out(&self, accepted: &AcceptedFindings) -> Result<FinalizeReport, Failure> {
        self.finalize(&with_all_marked(accepted)).await
    }

    /// Checks everything that [`Self::finalize`] checks except for the marks, and does not finalize.
    ///
    /// # Errors
    /// Blocked, with every reason.
    pub async fn check_finalize(&self, accepted: &AcceptedFindings) -> Result<FinalizeReport, Failure> {
        let accepted = &self.add_accepted(accepted);
        self.check_clients(accepted).await?;
        self.finalize_with(accepted, true).await
    }

    async fn check_clients(&self, accepted: &AcceptedFindings) -> Result<(), Failure> {
        self.check_running()?;
        let Some(observers) = &self.observers else { return Ok(()) };
        observers.restarts.accept(&self.log.image(), accepted).await;
        observers.clients.await_verdict(accepted).await.check()
    }

    async fn finalize_with(&self, accepted: &AcceptedFindings, dry_run: bool) -> Result<FinalizeReport, Failure> {
        let options = FinalizeOptions { despite_brokers: accepted.covers_all(Code::BrokerLeftBehind), dry_run };
        wait_until_active(&*self.log).await?;
        if !self.is_proved() {
            return Err(Failure::blocked(
                "the migration can't be finalized yet: the brokers have not shown that they work with the new \
                 controllers",
            )
            .classify(diagnostics::FailureCode::TooEarly)
            .next_by(OperatorAction::TakeOver, "wait until they have shown it, or until the takeover is rolled back"));
        }

        let already = self.log.image().zk_migration_state() == ZkMigrationState::PostMigration;
        let outcome =
            self.end_conditions.accept_during(accepted, self.handle.finalize(options)).await.map_err(|error| {
                let status = self.watch().borrow().clone();
                let what = match error.outcome() {
                    WriteOutcome::NotApplied => "the migration is not finalized",
                    WriteOutcome::Unknown => "it is not known whether the migration is finalized",
                };
                self.explain_migration_error(error)
                    .while_doing(what)
                    .whys(reasons_of(&status))
                    .next_by(OperatorAction::ShowStatus, "wait for DUAL_WRITE")
            })?;

        match outcome {
            FinalizationOutcome::Done(end) => {
                Ok(FinalizeReport { end_offset: end.end_offset.0, already: already || options.dry_run, checked: None })
            }
            FinalizationOutcome::Possible { compared } => {
                let image = self.log.image();
                let checked = FinalizeChecks {
                    cluster_id: self.data_dir.cluster_id.clone(),
                    zookeeper: self.connector.describe(),
                    compared,
                    modes: BrokerModes::of(&image),
                    silent_controllers: self.quorum().describe_silent_members(),
                };
                Ok(FinalizeReport { end_offset: image.position().end_offset.0, already, checked: Some(checked) })
            }
            FinalizationOutcome::Refused(blockers) => Err(self.explain_refused_finalization(&blockers)),
        }
    }

    fn explain_refused_finalization(&self, blockers: &[FinalizationBlocker]) -> Failure {
        let restore_warning = self.restore_warning(&self.watch().borrow());
        let is_divergent = blockers.iter().any(|blocker| matches!(blocker, FinalizationBlocker::Divergent { .. }));

        let mut steps = Vec::new();
        if restore_warning.is_some() || is_divergent {
            steps.extend(list_repair_steps());
        }
        if blockers.iter().any(|blocker| matches!(blocker, FinalizationBlocker::IgnoredRequests(_))) {
            steps.push(NextStep::by(OperatorAction::ShowStatus, "see what to do with each of the tool's requests"));
        }

        let failure = Failure::blocked("the migration can't be finalized yet, and dual-write goes on")
            .whys(restore_warning)
            .whys(blockers.iter().map(ToString::to_string))
            .with_codes(self.end_conditions.codes())
            .next("fix these problems, then run the same command again");
        let mut others = blockers.to_vec();
        others.retain(|blocker| !self.end_conditions.is_temporary(blocker));
        let failure = crate::report::refusal::classify_refused_finalization(failure, &others);
        steps.into_iter().chain(self.end_conditions.remedies()).fold(failure, Failure::next)
    }

    /// Pauses dual-write, and compares every znode with the image that ZooKeeper then holds.
    ///
    /// # Errors
    /// Dual-write is not running, or ZooKeeper can't be accessed. A difference is not an error.
    pub async fn verify(&self, detail: ComparisonDetail, reporter: &ProgressReporter) -> Result<VerifyReport, Failure> {
        wait_until_active(&*self.log).await?;
        let zookeeper =
            ComparisonTarget { store: &self.store, connector: self.connector.as_ref(), settings: &self.settings };
        let pause = || self.pause_for_comparison();
        compare_during_dual_write(zookeeper, &*self.log, &self.handle, pause, detail, reporter).await
    }

    async fn pause_for_comparison(&self) -> Result<DualWritePause, Failure> {
        let held = timeout(SETTLE_MAX, self.handle.hold()).await.map_err(|_| {
            Failure::failed("can't compare now")
                .temporary()
                .why(format!("dual-write did not settle within {} s", SETTLE_MAX.as_secs()))
                .next_by(OperatorAction::ShowStatus, "try again once you know the reason")
        })?;
        held.map_err(|error| {
            self.explain_migration_error(error)
                .while_doing("can't compare now")
                .next_by(OperatorAction::ShowStatus, "wait for DUAL_WRITE")
        })
    }

    /// Brings ZooKeeper in line with the log, whatever other clients have written there. If ZooKeeper was restored from
    /// a backup, this also overwrites the settings, for which ZooKeeper is otherwise authoritative. Returns what was
    /// compared and written.
    ///
    /// # Errors
    /// Dual-write is not running, or ZooKeeper can't be accessed.
    pub async fn repair(&self) -> Result<SyncedReport, Failure> {
        wait_until_active(&*self.log).await?;
        self.store.request_repair_after_restore();
        let repaired = timeout(REPAIR_MAX, self.handle.repair()).await.unwrap_or_else(|_| {
            let message = format!("it took longer than {} minutes", REPAIR_MAX.as_secs() / 60);
            Err(Error::not_applied(ErrorKind::Unavailable, message))
        });
        repaired.map_err(|error| {
            self.explain_migration_error(error).while_doing("ZooKeeper is not in line with the log yet").next_by(
                OperatorAction::ShowStatus,
                "the controller corrects ZooKeeper as soon as it can; see what delays it",
            )
        })?;
        Ok(self.read_status().await.sync.unwrap_or_default())
    }
}
