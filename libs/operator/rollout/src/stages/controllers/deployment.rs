//! Installs and updates the controllers' files, in an order that never costs the quorum its majority, or a vote that it
//! has counted.

use std::time::Duration;

use control_protocol::ProgramBuild;
use control_protocol::roll::RollDirection;
use diagnostics::{AdvisedAct, Failure, OperatorAction};
use futures::future::try_join_all;
use metadata_core::id::NodeId;
use metadata_core::message_code::MessageCode;
use tokio::time::{Instant, sleep};

use super::lockout::refuse_lockout;
use super::replacement::{ChangedMachine, Replacement};
use super::startup::advise_beginning_anew;
use crate::pending::change_together;
use crate::port::timed::{QUERY, WORK};
use crate::port::{DataDirState, OutdatedFiles};
use crate::survey::SurveyedMachine;
use crate::waits::POLL_INTERVAL;
use crate::wording::{GO_BACK_BY_HAND, advise_on_lost_logs};
use crate::{ClusterSurvey, Rollout, RolloutOptions};

/// How long controllers that can elect a leader need for that.
const ELECTED_WITHIN: Duration = Duration::from_secs(20);

/// The machines that have lost their log, and must join the quorum again. After the finalization none is returned,
/// because the other controllers hand over without it, and Kafka's controller on it then fetches the log from Kafka's
/// leader.
///
/// # Errors
/// Blocked: a log is outdated, most logs are lost, or the operator has not declared a missing log lost. That
/// declaration is needed because a disk that is not mounted looks the same.
pub(super) fn find_lost_logs<'a>(
    survey: &'a ClusterSurvey,
    options: &RolloutOptions,
) -> Result<Vec<&'a SurveyedMachine>, Failure> {
    if let Some(machine) = survey.controllers.select(|state| state.data_dir == DataDirState::Outdated).first() {
        return Err(Failure::blocked(format!("{} has missed the last rollback, and still has that log", machine.host))
            .next_asking_for(AdvisedAct::BeginAnew, "`zk2kraft rollback` removes it; then begin again"));
    }
    let empty = survey.controllers.select(|state| state.data_dir == DataDirState::Absent);
    if empty.is_empty() || survey.controllers.is_finalized() {
        return Ok(Vec::new());
    }

    let has_quorum = survey.controllers.has_majority(|dir| dir == DataDirState::Ours);
    if !survey.has_migration()? {
        // The logs have no metadata yet, but a quorum that has formed refuses a member whose directory has changed, so
        // that member must still join again.
        if has_quorum && survey.controllers.newest_status().is_some() {
            return Ok(empty);
        }
        return Ok(Vec::new());
    }

    let refusal = Failure::blocked("a migration of this cluster has begun, and not every controller has its log")
        .whys(empty.iter().map(|machine| format!("controller {} on {} has none", machine.id, machine.host)))
        .next("if a disk is not mounted, mount it, then run the same command again");
    if !has_quorum {
        return Err(refusal.next(format!("if most logs are lost, {GO_BACK_BY_HAND}")));
    }
    if empty.iter().all(|machine| options.lost_logs.contains(&machine.id)) {
        return Ok(empty);
    }

    let is_going_back = survey.direction() == RollDirection::Back;
    if is_going_back && !options.cancels_rollback {
        return Err(refusal.next_by(OperatorAction::RollBack, "or finish the rollback, which needs only a majority"));
    }
    // Each of the two flags alone would be refused, with the advice to use the other.
    Err(refusal.next(advise_on_lost_logs(&Vec::from_iter(empty.iter().map(|machine| machine.id)), is_going_back)))
}

impl Rollout<'_> {
    /// Writes the files that are missing or differ, and starts the controllers. If brokers already depend on the
    /// controllers, these are restarted one by one.
    pub(super) async fn deploy_controllers(&self, survey: &ClusterSurvey) -> Result<(), Failure> {
        let controllers = &survey.controllers;
        let lost = find_lost_logs(survey, &self.options)?;
        if controllers.is_finalized() && controllers.count_data_dirs(|dir| dir == DataDirState::Absent) > 0 {
            return self.start_controllers().await;
        }

        let outdated = self.compare_files(survey).await?;
        if !lost.is_empty() {
            // A controller that has forgotten its votes could elect a leader that lacks acknowledged changes, so it
            // leaves the quorum first.
            let with_leader = self
                .start_until(
                    |machine| machine.data_dir() == Some(DataDirState::Ours),
                    |controllers| controllers.leader().is_some(),
                    advise_beginning_anew(),
                )
                .await?;
            let lost_members = lost.into_iter().filter(|machine| with_leader.find_member(machine.id).is_some());
            for SurveyedMachine { id, .. } in lost_members {
                self.leader
                    .call(format!("the removal of voter {id}"), 2 * QUERY, |port| port.remove_voter(*id))
                    .await?;
            }
        }

        self.deploy_outdated(survey, &outdated).await
    }

    /// The files that differ on each machine.
    ///
    /// # Errors
    /// A machine does not answer, or the new files can't be given to these controllers.
    async fn compare_files(&self, survey: &ClusterSurvey) -> Result<Vec<OutdatedFiles>, Failure> {
        let outdated =
            try_join_all(survey.controllers.machines.iter().map(|machine| self.find_outdated(machine))).await?;
        refuse_quorum_changes(survey, &outdated)?;
        refuse_lockout(survey, &outdated)?;
        Ok(outdated)
    }

    /// [`Self::compare_files`] for a run that repairs no quorum.
    pub(super) async fn plan_update(&self, survey: &ClusterSurvey) -> Result<Vec<OutdatedFiles>, Failure> {
        survey.controllers.require_all_machines()?;
        if let Some(machine) = survey.controllers.select(|state| state.data_dir != DataDirState::Ours).first() {
            return Err(Failure::blocked(format!("controller {} on {} has no log", machine.id, machine.host)));
        }
        self.compare_files(survey).await
    }

    pub(super) async fn deploy_outdated(
        &self,
        survey: &ClusterSurvey,
        outdated: &[OutdatedFiles],
    ) -> Result<(), Failure> {
        let is_changed = |(machine, files): &ChangedMachine<'_>| {
            !files.paths.is_empty() || machine.data_dir() == Some(DataDirState::Absent) || machine.has_older_build()
        };
        let changed = Vec::from_iter(survey.controllers.machines.iter().zip(outdated).filter(is_changed));
        let has_migration = survey.has_migration().unwrap_or(true);
        let with_log =
            Vec::from_iter(changed.iter().filter(|(machine, _)| machine.data_dir() == Some(DataDirState::Ours)));
        for (machine, files) in &with_log {
            self.console.print(&describe_change(machine, files));
        }

        let mut replacement =
            Replacement { before: &survey.controllers, at_once: changed.clone(), in_turn: Vec::new(), has_migration };
        let has_process = |machine: &SurveyedMachine| machine.status().is_some() || machine.is_silent();
        if has_migration && with_log.iter().any(|(machine, _)| has_process(machine)) {
            self.confirm(
                "Type yes to replace these files, and to restart the controllers one by one:",
                "no file was replaced",
            )
            .await?;
            let majority = self.find_majority().await?;
            // A controller that is not in step with the leader can get its new files at once. Its old files may even be the reason.
            (replacement.in_turn, replacement.at_once) =
                changed.into_iter().partition(|(machine, _)| majority.contains(&machine.id));
            replacement.in_turn.sort_by_key(|(machine, _)| majority.first() == Some(&machine.id));
        }

        self.replace_controllers(&replacement).await?;
        self.console.require_own_build()?;
        self.save_setup(&survey.controllers.reachable()).await?;

        // The last survey may be from before the end of the update.
        if !replacement.at_once.is_empty() || !replacement.in_turn.is_empty() || survey.controllers.leader().is_none() {
            self.survey_controllers().await;
        }
        let recorded = self.record_build().await;
        // Before the takeover, this is what gives the controllers the record of earlier attempts.
        if !has_migration {
            return recorded;
        }
        self.warn_if_unshared(recorded);
        Ok(())
    }

    /// The leader, and then the controllers that are in step with it. It is empty if no leader is elected within a while.
    ///
    /// # Errors
    /// No leader was seen, but a controller that does not answer may be one.
    pub(super) async fn find_majority(&self) -> Result<Vec<NodeId>, Failure> {
        let deadline = Instant::now() + ELECTED_WITHIN;
        loop {
            let controllers = self.survey_controllers().await;
            if let Some(quorum) = controllers.leader().and_then(|leader| leader.quorum.as_ref()) {
                let in_step = quorum.members.iter().filter(|member| member.is_in_step()).map(|member| member.id);
                return Ok(quorum.leader.into_iter().chain(in_step).map(NodeId).collect());
            }
            if Instant::now() > deadline {
                controllers.require_all_machines()?;
                let Some(silent) = controllers.machines.iter().find(|machine| machine.is_silent()) else {
                    return Ok(Vec::new());
                };
                return Err(Failure::blocked("it is not known which controller leads, so no file was replaced")
                    .why(format!("controller {} on {} runs, but does not answer", silent.id, silent.host))
                    .next("run the same command again; if that controller hangs, stop it first"));
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    pub(crate) async fn save_setup(&self, machines: &[&SurveyedMachine]) -> Result<(), Failure> {
        let save = machines.iter().map(|SurveyedMachine { id, host, .. }| {
            self.controllers.call(format!("the copy of zk2kraft.toml to {host}"), QUERY, |port| port.save_setup(*id))
        });
        change_together(save).await
    }

    pub(crate) async fn find_outdated(
        &self,
        SurveyedMachine { id, host, .. }: &SurveyedMachine,
    ) -> Result<OutdatedFiles, Failure> {
        self.controllers
            .call(format!("the comparison of the files on {host}"), 2 * QUERY, |port| port.find_outdated(*id))
            .await
    }

    /// Stops a controller and installs its files. They only change while it is stopped, so that a running controller
    /// always uses the files that are on its machine.
    pub(crate) async fn install_controller(
        &self,
        machine: &SurveyedMachine,
        files: &OutdatedFiles,
    ) -> Result<(), Failure> {
        if !self.route.has_restarts_by_operator {
            self.console.print_event(&format!("installing controller {} on {}", machine.id, machine.host));
            self.console.announce(&MessageCode::InstallingController.about(machine.id));
        }
        self.stop_controller(machine).await?;
        self.controllers
            .call(format!("the installation on {}", machine.host), WORK, |port| port.install(machine.id, files))
            .await
    }
}

fn describe_change(machine: &SurveyedMachine, files: &OutdatedFiles) -> String {
    let host = &machine.host;
    match machine.build() {
        Some(build) if machine.has_older_build() => {
            format!(
                "{host} goes from zk2kraft {build} to {}, and gets: {}",
                ProgramBuild::own(),
                files.paths.join(", ")
            )
        }
        _ => format!("{host} has outdated files: {}", files.paths.join(", ")),
    }
}

/// Refuses new files that change a setting which the whole quorum must share, because the first controller to get them
/// would be cut off from the others. If only a minority's files differ, that minority is cut off already, and the new
/// files repair it.
fn refuse_quorum_changes(survey: &ClusterSurvey, outdated: &[OutdatedFiles]) -> Result<(), Failure> {
    let differing: Vec<_> = outdated.iter().filter(|files| !files.quorum_changes.is_empty()).collect();
    let do_most_differ = 2 * differing.len() > outdated.len();
    match differing.first() {
        Some(files) if do_most_differ && survey.has_migration()? => {
            Err(Failure::blocked("this folder's settings don't match those of the running controllers, so no file was replaced")
                .whys(files.quorum_changes.iter().cloned())
                .why("that can't change during a migration")
                .next("undo that change, or run `zk2kraft init` as at first, in an empty folder: it rebuilds the folder from the controllers' machines"))
        }
        _ => Ok(()),
    }
}
