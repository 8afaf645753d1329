//! The stage `takeover`, and its undoing, which gives the controller role back.

use std::ops::ControlFlow;
use std::time::Duration;

use async_trait::async_trait;
use control_protocol::{RollbackOrder, TakeoverRequest, describe_kept_topics};
use diagnostics::{AcceptedFindings, AdvisedAct, Code, Failure, NextStep, OperatorAction, counted};
use metadata_core::message_code::MessageCode;
use tokio::time::{Instant, sleep};

use super::{MigrationStage, StageName, StageResult, describe_unless_done};
use crate::port::DataDirState;
use crate::port::timed::BULK_WORK;
use crate::record::MigrationStep;
use crate::waits::WaitTracker;
use crate::wording::{GO_BACK_BY_HAND, describe_warnings};
use crate::{ClusterSurvey, ControllerSurvey, Rollout};

const IN_CHARGE: &str = "the controllers are in charge, and every change goes to ZooKeeper as well";
const RESTARTS_FOLLOW: &str =
    "The first broker is then restarted without another question. To stop before that, use `--until takeover`.";
const AGENT_FOLLOWS: &str = "First the forwarding agent is attached to each running broker, so that clients talk only to brokers: see docs/guides/forwarding-agent.md.";
const NO_BACKUP: &str = "WARNING: ZooKeeper's metadata is not saved first, because that takes minutes in a cluster of this size: `zk2kraft tool backup` does it";

pub(super) struct TakeoverStage;

#[async_trait(?Send)]
impl MigrationStage for TakeoverStage {
    fn name(&self) -> StageName {
        StageName::Takeover
    }

    fn is_done(&self, survey: &ClusterSurvey) -> bool {
        survey.controllers.has_taken_over()
    }

    fn describe(&self, survey: &ClusterSurvey, is_done: bool) -> String {
        let text = if is_under_way(&survey.controllers) {
            "under way"
        } else if survey.route.uses_migration_mode {
            "follows automatically"
        } else {
            "asks first"
        };
        describe_unless_done(is_done, text)
    }

    async fn check(&self, rollout: &Rollout<'_>, _: &ClusterSurvey) -> Result<Vec<String>, Failure> {
        if rollout.route.uses_migration_mode {
            return Ok(vec!["the controllers take over by themselves".to_owned()]);
        }
        let checked = rollout.check_cluster().await?;
        let mut report =
            rollout.leader.call("the check of the takeover", BULK_WORK, |port| port.check_takeover()).await?;
        let ready = format!(
            "{} can be taken over. That restarts no broker, and messages keep flowing; new topics and elections wait while the metadata is copied.",
            counted(report.brokers.len(), "broker")
        );
        let mut lines = vec![ready];
        if rollout.route.uses_agent() {
            lines.push(AGENT_FOLLOWS.to_owned());
            // A broker that forwards serves the clients of every listener, with or without a relay.
            if !checked.has_relayed_brokers {
                report.without_controller.clear();
            }
        }
        lines.extend(describe_warnings(&report));
        if checked.is_large {
            lines.push(NO_BACKUP.to_owned());
        }
        Ok(lines)
    }

    async fn run(&self, rollout: &Rollout<'_>, survey: &ClusterSurvey) -> StageResult {
        if rollout.route.uses_migration_mode || is_under_way(&survey.controllers) {
            return rollout.wait_for_takeover().await.map(ControlFlow::Continue);
        }

        rollout.print_lines(&self.check(rollout, survey).await?);
        let trial_seconds = rollout.options.trial_seconds;
        if trial_seconds.is_none() && !rollout.options.is_confirmed {
            rollout.console.print(RESTARTS_FOLLOW);
        }
        let duration = trial_seconds.map(|seconds| format!(" for {seconds} s")).unwrap_or_default();
        rollout.confirm(&format!("Type yes to take over{duration}:"), "the brokers were not taken over").await?;
        rollout.save_backup().await?;
        if trial_seconds.is_some() {
            // A trial ends with new logs, and this run carries the record over to them.
            rollout.fetch_record().await?;
            rollout.save_record_in_folder().await;
        }
        if let Err(failure) = rollout.attach_for_takeover().await {
            rollout.stop_forwarding().await;
            return Err(failure);
        }

        rollout.console.print_event("taking over");
        rollout.console.announce(MessageCode::TakingOver.name());
        let limit = BULK_WORK + Duration::from_secs(trial_seconds.unwrap_or_default());
        let taken = rollout
            .leader
            .call("the takeover", limit, |port| {
                port.take_over(TakeoverRequest { trial_seconds, ..TakeoverRequest::default() })
            })
            .await;
        let step = trial_seconds.map_or(MigrationStep::Takeover, |seconds| MigrationStep::Trial { seconds });
        rollout.note_step(step, taken.as_ref().err());
        if taken.is_err() || trial_seconds.is_some() {
            rollout.save_record_in_folder().await;
            rollout.stop_forwarding().await;
        }
        match &taken {
            Ok(_) if trial_seconds.is_none() => {
                rollout.console.print_event(IN_CHARGE);
                rollout.share_record_or_warn().await;
                return Ok(ControlFlow::Continue(()));
            }
            Ok(report) => {
                rollout.console.print_event(&format!(
                    "{} worked with the new controllers, and a broker is the controller again",
                    counted(report.brokers.len(), "broker")
                ));
                if let Some(warning) = describe_kept_topics(report.marked_for_deletion.iter()) {
                    rollout.console.print(&format!("WARNING: {warning}"));
                }
                // The operator would be told to start the controllers and to run the same command again, which would
                // repeat the trial. The next `migrate` has them started.
                if rollout.route.has_restarts_by_operator {
                    return Ok(ControlFlow::Break(()));
                }
            }
            Err(_) => {}
        }

        // Start the controllers again: after a trial they begin with new logs, and after a failed takeover they have
        // stopped.
        let started = rollout.start_controllers().await;
        if started.is_ok() {
            rollout.share_record_or_warn().await;
        }
        taken.and(started).map(ControlFlow::Break)
    }

    fn plan_undoing(&self, _: &Rollout<'_>, survey: &ClusterSurvey) -> Result<Vec<String>, Failure> {
        if !survey.has_migration()? {
            return Ok(Vec::new());
        }
        if survey.controllers.leader().is_none()
            && survey.controllers.count_data_dirs(|dir| dir == DataDirState::RolledBack) == 0
        {
            return Err(Failure::blocked("the migration has begun, and no controller leads")
                .whys(survey.controllers.require_all_machines().err().map(|failure| failure.to_string()))
                .next_asking_for(
                    AdvisedAct::StartMachines,
                    "start the machines that are down, and mount their disks; then run the same command again",
                )
                .next(format!("if most logs are lost, {GO_BACK_BY_HAND}")));
        }
        Ok(vec!["A broker will be the controller again.".to_owned()])
    }

    /// In two cases the controllers must be rolled back even if they have not taken over:
    /// - in migration mode, because they would take over without being asked;
    /// - with restarts by the operator, because the run after the operator has stopped them would otherwise have them
    ///   started again, to learn what their logs contain.
    fn needs_undoing(&self, survey: &ClusterSurvey) -> bool {
        let must_end = survey.route.uses_migration_mode || survey.route.has_restarts_by_operator;
        let may_take_over = must_end && survey.controllers.leader().is_some();
        survey.has_migration() != Ok(false)
            || may_take_over
            || survey.controllers.count_data_dirs(|dir| dir == DataDirState::RolledBack) > 0
    }

    async fn undo(&self, rollout: &Rollout<'_>, survey: &ClusterSurvey) -> Result<(), Failure> {
        let rolled_back = survey.controllers.select(|state| state.data_dir == DataDirState::RolledBack);
        if survey.controllers.leader().is_none()
            && let Some(machine) = rolled_back.first()
        {
            // The role has already been given back. An interrupted run may have skipped the rollback's last steps,
            // which need no running controller. Repeat them now, because the logs are about to be removed.
            rollout.stop_controller(machine).await?;
            let remarks = rollout
                .controllers
                .call(format!("the check of the rollback on {}", machine.host), BULK_WORK, |port| {
                    port.complete_rollback(machine.id)
                })
                .await?;
            rollout.print_lines(&remarks);
            return Ok(());
        }

        let give_back = async |despite_brokers| {
            let order =
                RollbackOrder { dry_run: false, election_max: rollout.options.election_timeout, despite_brokers };
            rollout.leader.call("the return of the controller role", BULK_WORK, |port| port.give_role_back(order)).await
        };
        let returned = give_role_back_as_accepted(rollout.accepted(), give_back).await?;
        rollout.print_lines(&returned.remarks);
        if returned.troubles.is_empty() {
            rollout.console.print_event("the brokers have their own controller again");
            return Ok(());
        }
        Err(Failure::failed("the controller role was given back, but the cluster is not healthy")
            .whys(returned.troubles)
            .next_asking_for(
                AdvisedAct::StartBrokers,
                "start each broker that is down, then run the same command again",
            ))
    }
}

/// Gives the controller role back with `give_back`, whose argument is [`RollbackOrder::despite_brokers`]. That flag
/// overrides the objections about all brokers at once, so it is only set if the operator has allowed leaving behind
/// every broker that is in the way.
///
/// # Errors
/// `give_back` has failed.
pub async fn give_role_back_as_accepted<T>(
    accepted: &AcceptedFindings,
    give_back: impl AsyncFn(bool) -> Result<T, Failure>,
) -> Result<T, Failure> {
    let is_accepted = |step: &NextStep| match &step.action {
        Some(OperatorAction::Accept(needed)) => needed.iter().all(|acceptance| accepted.includes(acceptance)),
        _ => false,
    };
    match give_back(accepted.covers_all(Code::BrokerLeftBehind)).await {
        Err(refusal) if refusal.remedies().iter().any(is_accepted) => give_back(true).await,
        outcome => outcome,
    }
}

fn is_under_way(survey: &ControllerSurvey) -> bool {
    survey.newest_status().is_some_and(|status| status.taking_over)
}

impl Rollout<'_> {
    pub(super) async fn save_backup(&self) -> Result<(), Failure> {
        if self.check_cluster().await?.is_large {
            self.console.print_event(NO_BACKUP);
            return Ok(());
        }
        let path = self.cluster.call("the backup", BULK_WORK, |port| port.save_backup()).await?;
        self.console.print_event(&format!("saved ZooKeeper's metadata in {path}"));
        Ok(())
    }

    /// Waits for the end of a takeover that this run has not asked for.
    async fn wait_for_takeover(&self) -> Result<(), Failure> {
        let mut waits = WaitTracker::begin(Instant::now());
        loop {
            let survey = self.survey_controllers().await;
            if survey.has_taken_over() {
                self.console.print_event(IN_CHARGE);
                // The run that has asked for it records it too, if it is still alive.
                if self.fetch_record().await.is_ok() && !self.record.copy.borrow().is_attempt_open() {
                    self.note_step(MigrationStep::Takeover, None);
                }
                self.share_record_or_warn().await;
                return Ok(());
            }
            // The takeover has failed, or was only a trial.
            if !self.route.uses_migration_mode && !is_under_way(&survey) {
                self.stop_forwarding().await;
                return self.start_controllers().await;
            }
            let reason = survey.newest_status().and_then(|status| status.reason.clone());
            self.keep_waiting(
                &mut waits,
                Failure::blocked("the takeover has not ended")
                    .whys(reason)
                    .next("fix that, then run the same command again"),
                self.options.within,
            )?;
            sleep(waits.choose_pause(Instant::now())).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[test]
    fn the_role_goes_back_over_an_objection_only_if_each_broker_in_it_is_accepted() {
        let objection = OperatorAction::accept_for(Code::BrokerLeftBehind, [1, 2]);
        let give_back = async |despite| {
            if despite { Ok(()) } else { Err(Failure::blocked("no").next_by(objection.clone(), "go on")) }
        };
        for (accepted, expected) in [
            ("", false),
            ("BROKER_LEFT_BEHIND:1", false),
            ("BROKER_LEFT_BEHIND:1,BROKER_LEFT_BEHIND:2", true),
            ("BROKER_LEFT_BEHIND:*", true),
        ] {
            let outcome = give_role_back_as_accepted(&accepted.parse().unwrap(), &give_back).now_or_never().unwrap();
            assert_eq!(outcome.is_ok(), expected, "{accepted}");
        }
    }
}
