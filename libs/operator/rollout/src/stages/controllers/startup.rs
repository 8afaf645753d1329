//! Starts our controllers, and waits for them.

use std::time::Duration;

use diagnostics::{AdvisedAct, Failure, NextStep};
use futures::future::join_all;
use tokio::time::{Instant, sleep};

use crate::pending::change_together;
use crate::port::DataDirState;
use crate::port::timed::{BULK_WORK, QUERY};
use crate::survey::SurveyedMachine;
use crate::waits::WaitTracker;
use crate::{ControllerSurvey, Rollout};

/// A controller reads its whole log before it answers.
const STARTED_WITHIN: Duration = Duration::from_secs(180);

pub(super) fn advise_beginning_anew() -> NextStep {
    let text =
        "if one still has the log of an earlier attempt, `zk2kraft rollback` removes all, and you can begin anew";
    NextStep::asking_for([AdvisedAct::BeginAnew], text)
}

impl Rollout<'_> {
    pub(crate) async fn start_controller(
        &self,
        SurveyedMachine { id, host, .. }: &SurveyedMachine,
    ) -> Result<(), Failure> {
        self.controllers.call(format!("the start of the controller on {host}"), 2 * QUERY, |port| port.start(*id)).await
    }

    pub(crate) async fn stop_controller(
        &self,
        SurveyedMachine { id, host, .. }: &SurveyedMachine,
    ) -> Result<(), Failure> {
        self.controllers.call(format!("the stop of the controller on {host}"), 2 * QUERY, |port| port.stop(*id)).await
    }

    pub(crate) async fn read_journal(&self, SurveyedMachine { id, host, .. }: &SurveyedMachine) -> String {
        self.controllers
            .call(format!("the controller's output on {host}"), QUERY, |port| port.read_journal(*id))
            .await
            .unwrap_or_else(|failure| failure.to_string())
    }

    /// Starts the controllers that are not running, and waits until all are voters under one leader, or a directory has
    /// been handed over. After the finalization, a controller that has lost its log is left out.
    pub(crate) async fn start_controllers(&self) -> Result<(), Failure> {
        let initial = self.survey_controllers().await;
        if initial.is_quorum_complete() || self.route.has_embedded_controllers {
            return Ok(());
        }

        let has_log = |machine: &SurveyedMachine| machine.data_dir() == Some(DataDirState::Ours);
        let is_wanted = |machine: &SurveyedMachine| {
            if initial.is_finalized() { has_log(machine) } else { machine.data_dir().is_some() }
        };
        let do_all_run = |survey: &ControllerSurvey| {
            survey.leader().is_some()
                && survey.machines.iter().all(|machine| !is_wanted(machine) || machine.status().is_some())
        };
        let started = self
            .start_until(
                is_wanted,
                |controllers| do_all_run(controllers) || controllers.is_any_handed_over(),
                advise_beginning_anew(),
            )
            .await?;
        if started.is_any_handed_over() {
            return Ok(());
        }

        let non_voters = started.machines.iter().filter(|machine| has_log(machine) && !started.is_voter(machine.id));
        for SurveyedMachine { id, .. } in non_voters {
            self.leader
                .call(format!("the copy of the log to controller {id}"), BULK_WORK, |port| port.add_voter(*id))
                .await?;
            self.console.print_event(&format!("controller {id} has the leader's log, and votes again"));
        }

        self.start_until(
            is_wanted,
            |controllers| controllers.is_quorum_complete() || controllers.is_finalized(),
            advise_beginning_anew(),
        )
        .await
        .map(drop)
    }

    /// Starts the stopped controllers whose machines answer, with the files that they have. The cluster may need them
    /// for a majority.
    pub(super) async fn start_reachable_controllers(&self, survey: &ControllerSurvey) -> Result<(), Failure> {
        let has_log = |machine: &SurveyedMachine| machine.data_dir() == Some(DataDirState::Ours);
        let stopped = survey.select(|state| state.data_dir == DataDirState::Ours && state.status.is_none());
        if stopped.is_empty() {
            return Ok(());
        }
        let is_enough = |controllers: &ControllerSurvey| {
            let do_all_run = controllers.machines.iter().all(|machine| !has_log(machine) || machine.status().is_some());
            do_all_run && (controllers.leader().is_some() || !controllers.has_majority(|dir| dir == DataDirState::Ours))
        };
        self.start_until(
            has_log,
            |controllers| is_enough(controllers) || controllers.is_any_handed_over(),
            advise_beginning_anew(),
        )
        .await?;
        for SurveyedMachine { id, host, .. } in stopped {
            self.console.print_event(&format!("started controller {id} on {host}"));
        }
        Ok(())
    }

    /// Starts the selected controllers that are not running, until `is_enough` holds. It may start one several times,
    /// because a controller stops when it learns of a rollback. If that fails, and no broker is known to depend on the
    /// controllers, the error advises `last_resort`.
    pub(crate) async fn start_until(
        &self,
        should_start: impl Fn(&SurveyedMachine) -> bool,
        is_enough: impl Fn(&ControllerSurvey) -> bool,
        last_resort: NextStep,
    ) -> Result<ControllerSurvey, Failure> {
        let deadline = Instant::now() + STARTED_WITHIN;
        let mut has_tried = false;
        let mut waits = WaitTracker::begin(Instant::now());
        loop {
            let survey = self.survey_controllers().await;
            if is_enough(&survey) {
                return Ok(survey);
            }

            // Each controller gets one attempt. After that, only those that have not failed are started again.
            let stopped: Vec<_> =
                survey.machines.iter().filter(|machine| should_start(machine) && machine.status().is_none()).collect();
            let due: Vec<_> = stopped
                .iter()
                .filter(|machine| !has_tried || machine.state.as_ref().is_ok_and(|state| !state.has_failed))
                .collect();
            let have_all_failed = !stopped.is_empty() && due.is_empty();
            if have_all_failed || Instant::now() > deadline {
                let failure = self.explain_standstill(&survey, &stopped).await;
                if survey.is_in_charge() {
                    return Err(failure);
                }
                return Err(failure.next(last_resort));
            }

            if let Err(failure) = change_together(due.into_iter().map(|machine| self.start_controller(machine))).await {
                // The operator may already have started them without success, so show why they have failed.
                let failed: Vec<_> = stopped
                    .iter()
                    .copied()
                    .filter(|machine| machine.state.as_ref().is_ok_and(|state| state.has_failed))
                    .collect();
                return Err(failure.whys(self.explain_stopped(&failed).await));
            }
            has_tried = true;

            self.keep_waiting(&mut waits, describe_unready_quorum(&survey), Duration::MAX)?;
            sleep(waits.choose_pause(Instant::now())).await;
        }
    }

    async fn explain_stopped(&self, stopped: &[&SurveyedMachine]) -> Vec<String> {
        let explain = async |machine: &&SurveyedMachine| {
            format!("controller {} on {} does not run\n{}", machine.id, machine.host, self.read_journal(machine).await)
        };
        join_all(stopped.iter().map(explain)).await
    }

    async fn explain_standstill(&self, survey: &ControllerSurvey, stopped: &[&SurveyedMachine]) -> Failure {
        describe_unready_quorum(survey)
            .whys(self.explain_stopped(stopped).await)
            .next("fix that, in zk2kraft.toml if it is about a controller's file, then run the same command again")
    }
}

fn describe_unready_quorum(survey: &ControllerSurvey) -> Failure {
    let reasons = match survey.newest_status().and_then(|status| status.quorum.as_ref()) {
        Some(quorum) => quorum.describe_silent_members(),
        None => vec!["no controller responds".to_owned()],
    };
    Failure::failed("the controllers are not ready")
        .whys(reasons)
        .whys(survey.machines.iter().filter_map(|machine| Some(machine.state.as_ref().err()?.to_string())))
}
