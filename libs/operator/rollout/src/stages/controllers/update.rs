//! Brings a newer build to the controllers' machines where the stage `controllers` does not run: after the hand-over, and in a
//! rollback.

use control_protocol::ProgramBuild;
use diagnostics::Failure;

use crate::pending::{awaits_operator, change_in_turn};
use crate::port::DataDirState;
use crate::port::timed::WORK;
use crate::survey::SurveyedMachine;
use crate::{ClusterSurvey, Rollout};

impl Rollout<'_> {
    /// Replaces older programs beside Kafka's controllers. They still read Kafka's log, and write the report.
    pub(crate) async fn update_after_hand_over(&self, survey: &ClusterSurvey) -> Result<(), Failure> {
        let machines = survey.controllers.select(|state| state.data_dir.is_handed_over() && state.has_files_set_aside);
        self.replace_programs(machines).await
    }

    /// Updates older controllers, because a part of a rollback is their work. Returns whether it has tried to.
    ///
    /// # Errors
    /// The new build does not work. What only prevents the update, such as a machine that is down, does not prevent the rollback.
    pub(crate) async fn update_for_rollback(&self, survey: &ClusterSurvey) -> Result<bool, Failure> {
        let controllers = &survey.controllers;
        let is_due = controllers.machines.iter().any(|machine| machine.has_older_build() || machine.has_kept_files());
        if !is_due || controllers.is_finalized() {
            return Ok(false);
        }

        let is_ending = controllers.newest_status().is_some_and(|status| status.sealed)
            || controllers.count_data_dirs(|dir| dir == DataDirState::RolledBack) > 0;
        let obstacle = if is_ending {
            match self.replace_programs(controllers.select(|state| state.data_dir != DataDirState::Absent)).await {
                Err(failure) if !awaits_operator(&failure) => failure,
                replaced => return replaced.map(|()| true),
            }
        } else if survey.has_migration() == Ok(false) {
            // The controllers are only removed.
            return Ok(false);
        } else {
            match self.plan_update(survey).await {
                Ok(outdated) => return self.deploy_outdated(survey, &outdated).await.map(|()| true),
                Err(failure) => failure,
            }
        };
        self.console.print(&format!("WARNING: the controllers keep their build for this rollback: {obstacle}"));
        Ok(false)
    }

    /// Replaces only the file of each older program. No controller is restarted.
    async fn replace_programs(&self, mut machines: Vec<&SurveyedMachine>) -> Result<(), Failure> {
        machines.retain(|machine| machine.has_older_build());
        if machines.is_empty() {
            return Ok(());
        }
        let replace = async |SurveyedMachine { id, host, .. }: &SurveyedMachine| {
            self.controllers
                .call(format!("the update of zk2kraft on {host}"), WORK, |port| port.replace_program(*id))
                .await?;
            self.console.print_event(&format!("{host} has zk2kraft {} now", ProgramBuild::own()));
            Ok(())
        };
        change_in_turn(machines.into_iter().map(replace)).await?;
        self.console.require_own_build()
    }
}
