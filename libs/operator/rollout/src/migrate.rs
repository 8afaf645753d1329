//! Walks the stages forwards.

use control_protocol::roll::RollDirection;
use diagnostics::Failure;
use tokio::time::sleep;

use crate::port::timed::BULK_WORK;
use crate::record::MigrationStep;
use crate::stages::{MigrationStage, StageResult, list_stages};
use crate::waits::POLL_INTERVAL;
use crate::{ClusterSurvey, Rollout, StageName};

/// How many times one run may begin the same stage. A stage may have to be repeated, because a server can go down
/// between its end and the next survey.
const ATTEMPTS_MAX: usize = 4;

impl Rollout<'_> {
    /// Continues from wherever the cluster is, until the stage `until` is done. Prints and returns the final survey.
    ///
    /// # Errors
    /// A stage fails or is refused, the operator does not confirm one or asks for a stop, or the cluster is unhealthy
    /// at the end.
    pub async fn migrate(&self, until: StageName) -> Result<ClusterSurvey, Failure> {
        let walked = self.walk_forwards(until).await;
        self.conclude(walked, until).await
    }

    /// Runs the stages that are due, up to `until`, and returns the last survey.
    async fn walk_forwards(&self, until: StageName) -> Result<ClusterSurvey, Failure> {
        let mut survey = self.show_first_survey().await?;
        // A rollback needs running controllers too, so they can be started in either direction.
        let only_starts_controllers = until == StageName::Controllers;
        if !only_starts_controllers && !self.options.cancels_rollback {
            self.find_due_stage(&survey)?;
        }

        self.mend_forwarding(&survey).await?;

        // Every run brings the controllers' files up to date, and starts those that are down.
        if !survey.controllers.is_any_handed_over()
            && let Some(first) = list_stages(&self.route).next()
        {
            _ = self.run_stage(first, &survey).await?;
            survey = self.survey().await;
            // Controllers that were down, or had an older build, have only now said which brokers lack the agent.
            if !survey.lacking_agent.is_empty() {
                self.mend_forwarding(&survey).await?;
                survey.lacking_agent = self.list_lacking_agent(&survey.controllers);
            }
        } else if survey.stage() == Some(StageName::CleanUp) {
            self.run_unless_interrupted(self.update_after_hand_over(&survey)).await?;
        }
        if self.options.cancels_rollback && survey.direction() == RollDirection::Back {
            self.set_direction(RollDirection::Forward).await?;
            self.console.print_event("the rollback is cancelled");
            self.note_step(MigrationStep::Cancellation, None);
            self.share_record_or_warn().await;
            survey = self.survey().await;
        }
        if only_starts_controllers && survey.direction() == RollDirection::Back {
            return Ok(survey);
        }

        // A run that is limited to some brokers ends with their restarts.
        let last_stage = if self.options.restarts.among.is_empty() { until } else { until.min(StageName::Brokers) };
        let mut begun_stages = Vec::new();
        while let Some(stage) = self.find_due_stage(&survey)?.filter(|stage| stage.name() <= last_stage) {
            let is_before_takeover_again =
                stage.name() < StageName::Takeover && begun_stages.iter().any(|name| *name >= StageName::Takeover);
            if is_before_takeover_again && survey.has_migration() == Ok(false) {
                return Err(Failure::blocked("the migration was rolled back meanwhile")
                    .next("find out who did that; to start over, run the same command again"));
            }

            let earlier_attempts = begun_stages.iter().filter(|name| **name == stage.name()).count();
            match earlier_attempts {
                0 => {}
                ATTEMPTS_MAX => {
                    self.show(&survey);
                    return Err(Failure::failed(format!(
                        "stage `{}` is still not done after {ATTEMPTS_MAX} attempts",
                        stage.name()
                    ))
                    .next("fix what the screen shows, then run the same command again"));
                }
                _ => sleep(5 * POLL_INTERVAL).await,
            }

            begun_stages.push(stage.name());
            let flow = self.run_stage(stage, &survey).await?;
            survey = self.survey().await;
            if flow.is_break() {
                break;
            }
        }

        // This is not a part of `finish`, because that is also done if the features were raised in another way, or never had to be.
        if survey.stage().is_none() {
            self.run_unless_interrupted(self.remove_record_copies()).await?;
        }
        Ok(survey)
    }

    /// Applies the checks of the next stage, and changes nothing.
    ///
    /// # Errors
    /// That stage would be refused.
    pub async fn check_next_stage(&self) -> Result<(), Failure> {
        let survey = self.show_first_survey().await?;
        let due = self.find_due_stage(&survey)?;
        survey.controllers.require_all_machines()?;
        if let Some(stage) = due {
            self.print_lines(&self.run_unless_interrupted(stage.check(self, &survey)).await?);
        }
        Ok(())
    }

    async fn show_first_survey(&self) -> Result<ClusterSurvey, Failure> {
        let survey = self.run_unless_interrupted(async { Ok(self.survey().await) }).await?;
        survey.controllers.refuse_unknown_builds()?;
        self.show(&survey);
        Ok(survey)
    }

    /// The first stage that is not done, if there is one.
    ///
    /// # Errors
    /// Blocked: a rollback has begun, or a trial was asked for and is not possible.
    fn find_due_stage(&self, survey: &ClusterSurvey) -> Result<Option<&'static dyn MigrationStage>, Failure> {
        survey.direction().require(RollDirection::Forward)?;
        let is_trial = self.options.trial_seconds.is_some();
        if is_trial && (survey.controllers.has_taken_over() || self.route.uses_migration_mode) {
            let why = if self.route.uses_migration_mode {
                "migration mode does not support --trial"
            } else {
                "the brokers have already been taken over"
            };
            return Err(Failure::blocked(format!("this can't be a trial: {why}")).next("leave out --trial"));
        }
        Ok(list_stages(&self.route).find(|stage| !stage.is_done(survey)))
    }

    async fn run_stage(&self, stage: &dyn MigrationStage, survey: &ClusterSurvey) -> StageResult {
        let work = stage.run(self, survey);
        if stage.is_interruptible() { self.run_unless_interrupted(work).await } else { work.await }
    }

    /// Has the active controller record the migration's direction. If a finalization is under way, this waits for it.
    pub(crate) async fn set_direction(&self, direction: RollDirection) -> Result<(), Failure> {
        self.leader
            .call("the active controller to record the migration's direction", BULK_WORK, |port| {
                port.set_direction(direction)
            })
            .await
    }

    /// If the cluster has no controller, adds that to `failure`, because it is more urgent than whatever else has
    /// failed.
    pub(crate) async fn add_outage(&self, failure: Failure) -> Failure {
        let Ok(survey) = self.run_unless_interrupted(async { Ok(self.survey().await) }).await else { return failure };
        if survey.has_migration() != Ok(true) || survey.controllers.refuse_unknown_builds().is_err() {
            return failure;
        }
        let Err(outage) = survey.require_controller() else { return failure };

        let mut failure = failure.why(outage.to_string());
        for step in outage.remedies() {
            failure = failure.next(step.clone());
        }
        failure
    }

    /// Ends a run. It has only succeeded if its last survey shows a controller, and no harm to the clients or brokers.
    async fn conclude(
        &self,
        result: Result<ClusterSurvey, Failure>,
        until: StageName,
    ) -> Result<ClusterSurvey, Failure> {
        let survey = match result {
            Ok(survey) => survey,
            Err(failure) => return Err(self.add_outage(failure).await),
        };
        self.show(&survey);
        survey.require_controller()?;
        // An update must not seem to have failed because of what an earlier restart has done to a client.
        if until == StageName::Controllers {
            return Ok(survey);
        }
        if let Some(roll) = survey.roll()
            && roll.direction == RollDirection::Forward
        {
            roll.clients.check()?;
        }
        self.judge_surveyed_restart(&survey).await?;
        if survey.stage().is_none() {
            survey.require_brokers_in_kraft_mode()?;
        }
        Ok(survey)
    }
}
