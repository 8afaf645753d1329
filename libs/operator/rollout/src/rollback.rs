//! Walks the stages backwards.

use std::collections::{BTreeMap, BTreeSet};

use control_protocol::roll::{RollDirection, RollPlace, RollQuestion, RollReport, refuse_concurrent_restart};
use diagnostics::{Acceptance, AdvisedAct, Code, Failure, NextStep};
use metadata_core::id::NodeId;
use tokio::time::{Instant, sleep};

use crate::context::for_each_broker;
use crate::forwarding::describe_unstopped_agent;
use crate::port::timed::{QUERY, WORK};
use crate::port::{AgentStop, BrokerState, DataDirState};
use crate::record::MigrationStep;
use crate::stages::list_stages;
use crate::survey::SurveyedMachine;
use crate::waits::{POLL_INTERVAL, WaitTracker};
use crate::wording::{GO_BACK_BY_HAND, advise_on_leaving_behind, describe_unreadable_broker, refuse_all};
use crate::{ClusterSurvey, ControllerSurvey, RollbackCompletion, Rollout};

/// Whether the controllers must be started to learn what their logs contain. ZooKeeper alone can't show how far the
/// migration is, because it may have been restored from a backup.
fn are_logs_unknown(survey: &ControllerSurvey) -> bool {
    survey.can_be_undone().is_none()
        && survey.count_data_dirs(|dir| dir == DataDirState::RolledBack) == 0
        && !survey.has_majority(|dir| dir == DataDirState::Absent)
}

/// The advice for when most logs are lost, or belong to an earlier attempt.
fn advise_without_majority(survey: &ClusterSurvey) -> NextStep {
    let is_on_zookeeper =
        survey.has_migration() == Ok(false) && !survey.seen_brokers().any(|(_, state)| state.is_switched());
    let (act, step) = if is_on_zookeeper {
        (
            Some(AdvisedAct::SetLogsAside),
            "stop the controllers, move their data directories aside, and run the same command again",
        )
    } else {
        (None, GO_BACK_BY_HAND)
    };
    NextStep::asking_for(act, format!("if most logs are lost or left from an earlier attempt, {step}"))
}

impl Rollout<'_> {
    /// Shows what a rollback would do, tries the way back, and changes nothing.
    ///
    /// # Errors
    /// It would be refused, or that can't be known because no controller leads.
    pub async fn check_rollback(&self) -> Result<(), Failure> {
        let survey = self.run_unless_interrupted(self.begin_rollback()).await?;
        if are_logs_unknown(&survey.controllers) {
            return Err(Failure::blocked("no controller leads, so it is not known how far the migration is")
                .next("without --dry-run the controllers are started first"));
        }
        self.show_rollback_plan(&survey)?;

        let trial = async { Ok(self.try_way_back(&survey).await) };
        let Some(outlook) = self.run_unless_interrupted(trial).await? else { return Ok(()) };
        outlook.check()?;
        self.console.print(&outlook.to_string());
        Ok(())
    }

    /// Rolls back from wherever the cluster is, and removes zk2kraft's files and controllers. A final survey has
    /// confirmed the outcome.
    ///
    /// # Errors
    /// The migration is finalized, no controller leads, an edit can't be carried back, a broker does not come back, the
    /// controllers refuse to give the role back, or something is left to do on a machine that can't be reached.
    pub async fn roll_back(&self) -> Result<RollbackCompletion, Failure> {
        match self.walk_backwards().await {
            // The program's controllers end by themselves, and their directories are its own.
            Ok(_) if self.route.has_embedded_controllers => Ok(RollbackCompletion::Complete),
            Ok((survey, unstopped_agents)) => self.conclude_rollback(&survey, &unstopped_agents),
            Err(failure) => Err(self.add_outage(failure).await),
        }
    }

    /// Returns the last survey, and why the forwarding agent may still be on in some brokers.
    async fn walk_backwards(&self) -> Result<(ClusterSurvey, BTreeMap<NodeId, Failure>), Failure> {
        let mut survey = self.run_unless_interrupted(self.turn_back()).await?;
        self.mend_forwarding(&survey).await?;
        self.run_unless_interrupted(self.record_rollback(&survey)).await?;
        for stage in list_stages(&self.route).rev() {
            if stage.needs_undoing(&survey) {
                let work = stage.undo(self, &survey);
                if stage.is_interruptible() {
                    self.run_unless_interrupted(work).await?
                } else {
                    work.await?
                }
                survey = self.survey().await;
            }
        }

        let has_removed_copies = self.run_unless_interrupted(self.remove_copies(&survey)).await?;
        let unstopped_agents = self.run_unless_interrupted(self.end_forwarding(&survey)).await?;
        if has_removed_copies || !survey.list_watched().is_empty() {
            survey = self.survey().await;
        }
        Ok((survey, unstopped_agents))
    }

    /// Adds the rollback to the record, and puts that where the next attempt finds it. It is done first, because the controllers
    /// stop as soon as they have given the role back, and this run may not live to see that. It never prevents a rollback.
    async fn record_rollback(&self, survey: &ClusterSurvey) -> Result<(), Failure> {
        if survey.controllers.leader().is_none_or(|leader| leader.sealed) {
            return Ok(());
        }
        self.record_clients_before_rollback(survey).await;
        let last_step = self.find_last_event(|step| step != MigrationStep::Build).map(|event| event.step);
        if survey.controllers.is_in_charge() && last_step != Some(MigrationStep::Rollback) {
            self.note_step(MigrationStep::Rollback, None);
        } else if last_step.is_none() {
            // Nothing has happened that the next attempt would have to know.
            return Ok(());
        }
        self.leave_record_on_machines().await;
        Ok(())
    }

    /// Removes the watchers, and switches the agents off. That is due even without a takeover, because `check` may have
    /// begun a list of clients.
    async fn end_forwarding(&self, survey: &ClusterSurvey) -> Result<BTreeMap<NodeId, Failure>, Failure> {
        // Another operator may have taken over again. The rollback then fails at its end.
        if survey.has_migration() != Ok(false) {
            return Ok(BTreeMap::new());
        }
        let (dispensable, required): (Vec<_>, Vec<_>) =
            survey.list_watched().into_iter().partition(|id| self.may_leave_behind(*id));
        // The last survey shows a watcher that has stayed.
        _ = self.remove_watchers(dispensable).await;
        self.remove_watchers(required).await?;
        Ok(self.stop_agents(survey, AgentStop::Everything).await)
    }

    async fn begin_rollback(&self) -> Result<ClusterSurvey, Failure> {
        let survey = self.survey().await;
        survey.controllers.refuse_unknown_builds()?;
        self.show_towards(RollDirection::Back, &survey);
        let have_most_answered = survey.controllers.has_majority(|_| true);
        if !have_most_answered {
            survey.controllers.require_all_machines()?;
        }
        Ok(survey)
    }

    pub(crate) fn plan_rollback(&self, survey: &ClusterSurvey) -> Result<Vec<String>, Failure> {
        let mut lines = Vec::new();
        for stage in list_stages(&self.route).rev() {
            lines.extend(stage.plan_undoing(self, survey)?);
        }
        Ok(lines)
    }

    /// Prints what the rollback will do, and returns whether clients would notice anything.
    fn show_rollback_plan(&self, survey: &ClusterSurvey) -> Result<bool, Failure> {
        let lines = self.plan_rollback(survey)?;
        self.print_lines(&lines);
        if lines.is_empty() {
            self.console.print("no broker depends on our controllers, so at most our files are left to remove");
        } else {
            self.console.print("Then our controllers are removed, with their logs.");
            if self.route.uses_agent() {
                self.console.print("The forwarding agent is switched off, without a restart.");
            }
        }
        Ok(!lines.is_empty())
    }

    /// Asks the operator to confirm, records the new direction at the controllers, and waits for restarts that other
    /// runs have begun. After that no run can go forward, so the survey that this returns stays valid.
    async fn turn_back(&self) -> Result<ClusterSurvey, Failure> {
        let mut survey = self.begin_rollback().await?;
        if self.update_for_rollback(&survey).await? {
            survey = self.survey().await;
        }
        if are_logs_unknown(&survey.controllers) {
            self.console.print_event("starting the controllers");
            let has_log = |machine: &SurveyedMachine| machine.data_dir() == Some(DataDirState::Ours);
            self.start_until(has_log, |controllers| !are_logs_unknown(controllers), advise_without_majority(&survey))
                .await?;
            survey = self.survey().await;
        }

        let affects_clients = self.show_rollback_plan(&survey)?;
        if affects_clients {
            self.confirm("Type yes to go back:", "nothing was rolled back").await?;
        }

        // Read the controllers again, because the question may have been on the screen for an hour.
        let controllers = self.survey_controllers().await;
        let may_go_forward = match controllers.leader() {
            Some(leader) => !leader.sealed,
            None => are_logs_unknown(&controllers),
        };
        let are_most_logs_absent = controllers.has_majority(|dir| dir == DataDirState::Absent);
        if !controllers.is_finalized() && may_go_forward && !are_most_logs_absent {
            self.set_direction(RollDirection::Back).await?;
            self.wait_for_permits().await?;
        }

        // Plan again, only to fail if the rollback has become impossible meanwhile.
        let survey = self.survey().await;
        self.plan_rollback(&survey)?;
        Ok(survey)
    }

    /// Waits until no other run holds a permit to restart a broker.
    async fn wait_for_permits(&self) -> Result<(), Failure> {
        let mut waits = WaitTracker::begin(Instant::now());
        let question = RollQuestion { direction: RollDirection::Back, ..RollQuestion::default() };
        loop {
            let report = self.assess_roll(&question).await?;
            report.direction.require(RollDirection::Back)?;

            let mut permitted = report.list_permits();
            // Ignore a permit from this operator's earlier `rollback`: this run prints the steps for that restart
            // again.
            permitted.retain(|_, holder| *holder != self.name_permit_holder(RollDirection::Back));
            if permitted.is_empty() {
                return Ok(());
            }

            // Give back a permit from this operator's earlier `migrate`. It would only end once its broker registers,
            // and a broker that does not register may be the very reason for the rollback.
            let forward_holder = self.name_permit_holder(RollDirection::Forward);
            let forward = report.select(|broker| broker.permit_holder.as_ref() == Some(&forward_holder));
            if self.route.has_restarts_by_operator
                && !forward.is_empty()
                && !self.may_hide_stop(&forward, &report).await
            {
                self.leader
                    .call("the return of the permit", QUERY, |port| port.return_permits(&forward_holder))
                    .await?;
            }

            let reasons = permitted.iter().map(|(id, holder)| format!("{holder} restarts broker {id}"));
            self.keep_waiting(&mut waits, refuse_concurrent_restart(reasons.collect()), self.options.within)?;
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Whether one of these brokers may have been stopped, although it still seems to serve in ZooKeeper mode. That
    /// lasts until its session ends, if it was stopped without a controlled shutdown.
    async fn may_hide_stop(&self, ids: &BTreeSet<NodeId>, report: &RollReport) -> bool {
        for id in ids {
            if report.place_of(*id) != RollPlace::OnZooKeeper {
                continue;
            }
            let is_untouched = self.read_broker(*id).await.is_ok_and(|state| state.runs_with_old_file());
            if !is_untouched {
                return true;
            }
        }
        false
    }

    /// Removes our copies of each broker's file, once that broker is back on ZooKeeper. Returns whether there were any.
    async fn remove_copies(&self, survey: &ClusterSurvey) -> Result<bool, Failure> {
        let is_back = |id: &NodeId| {
            survey.zookeeper().is_some_and(|zookeeper| !zookeeper.has_migration && zookeeper.registered.contains(id))
        };
        let due = survey.seen_brokers().filter(|(id, state)| {
            let has_own_settings = !state.is_switched() && !state.file.has_migration_block();
            let are_copies_unneeded = is_back(id) || state.zookeeper_file.is_none();
            state.has_traces() && has_own_settings && are_copies_unneeded
        });
        let tidy_up = async |id| {
            self.brokers
                .call(format!("the removal of our files beside broker {id}"), WORK, |port| {
                    port.tidy_up_after_rollback(id)
                })
                .await
        };

        let mut has_removed = false;
        for (_, result) in for_each_broker(due.map(|(id, _)| id), tidy_up).await {
            result?;
            has_removed = true;
        }
        Ok(has_removed)
    }

    /// Checks that the rollback has left nothing behind, and prints the warnings.
    fn conclude_rollback(
        &self,
        survey: &ClusterSurvey,
        unstopped_agents: &BTreeMap<NodeId, Failure>,
    ) -> Result<RollbackCompletion, Failure> {
        let retryable_failure = |what: String| Failure::failed(what).next("run the same command again");
        if survey.has_migration()? {
            return Err(retryable_failure("ZooKeeper shows a migration again".to_owned()));
        }
        survey.require_controller()?;

        let is_registered = |id| survey.zookeeper().is_some_and(|zookeeper| zookeeper.registered.contains(id));
        let is_unclean = |state: &BrokerState| state.has_traces() || state.has_watcher;
        let mut unfinished = Vec::new();
        let mut warnings = Vec::new();
        let announce_left_behind = |id| self.console.announce(&Acceptance::new(Code::BrokerLeftBehind, id).to_string());

        for (id, state) in &survey.brokers {
            // In migration mode a broker that is registered in ZooKeeper may still have migration settings.
            let is_known_to_be_back = is_registered(id) && !self.route.uses_migration_mode;
            match state {
                Err(_) if self.may_leave_behind(*id) || is_known_to_be_back => {
                    warnings.push(format!("broker {id} could not be inspected: run `zk2kraft rollback` again when its machine is back"));
                    announce_left_behind(id);
                }
                Err(failure) => unfinished.push(
                    describe_unreadable_broker(*id, failure, is_registered(id))
                        .next(advise_on_leaving_behind(&[*id].into())),
                ),
                Ok(state) if is_unclean(state) && self.may_leave_behind(*id) && !is_registered(id) => {
                    warnings.push(format!("broker {id} was left behind: run `zk2kraft rollback` again when it is repaired"));
                    announce_left_behind(id);
                }
                Ok(state) if is_unclean(state) => unfinished.push(retryable_failure(format!("broker {id} still has files or settings from the migration"))),
                Ok(state) if !is_registered(id) || !state.is_running => {
                    warnings.push(format!("broker {id} is not in the cluster"))
                }
                Ok(state) if state.file.has_migration_settings() => {
                    warnings.push(format!("broker {id} has migration settings that we did not add: remove them as in docs/guides/going-back.md"))
                }
                Ok(_) => warnings.extend(unstopped_agents.get(id).map(|failure| describe_unstopped_agent(*id, failure))),
            }
        }

        for machine in &survey.controllers.machines {
            match &machine.state {
                Err(failure) => unfinished
                    .push(failure.clone().next(format!("run the same command again when {} is back", machine.host))),
                Ok(state) if state.has_program || state.data_dir != DataDirState::Absent => {
                    unfinished.push(retryable_failure(format!("{} still has a controller", machine.host)))
                }
                Ok(_) => {}
            }
        }

        for warning in &warnings {
            self.console.print(&format!("WARNING: {warning}"));
        }
        refuse_all(
            Failure::failed("the cluster is back on ZooKeeper, but zk2kraft was not removed everywhere"),
            &unfinished,
        )?;
        Ok(if warnings.is_empty() { RollbackCompletion::Complete } else { RollbackCompletion::WithWarnings })
    }
}
