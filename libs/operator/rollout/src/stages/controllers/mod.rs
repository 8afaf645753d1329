//! The stage `controllers`: copies the program and the files to the controllers' machines, and starts them as one
//! quorum.

mod deployment;
mod lockout;
mod replacement;
mod startup;
mod update;

use std::ops::ControlFlow;

use async_trait::async_trait;
use diagnostics::{AdvisedAct, Failure};
use futures::future::try_join_all;

use super::{MigrationStage, StageName, StageResult};
use crate::pending::{change_in_turn, change_together};
use crate::port::timed::{QUERY, WORK};
use crate::port::{BrokerState, DataDirState};
use crate::survey::SurveyedMachine;
use crate::{ClusterSurvey, ControllerSurvey, Rollout};

pub(super) struct ControllersStage;

#[async_trait(?Send)]
impl MigrationStage for ControllersStage {
    fn name(&self) -> StageName {
        StageName::Controllers
    }

    fn is_done(&self, ClusterSurvey { controllers, route, .. }: &ClusterSurvey) -> bool {
        // Of embedded controllers only the leader can be asked.
        let is_complete =
            if route.has_embedded_controllers { controllers.is_in_step() } else { controllers.is_quorum_complete() };
        controllers.is_finalized() || controllers.is_in_charge() || is_complete
    }

    fn describe(&self, ClusterSurvey { controllers, .. }: &ClusterSurvey, _: bool) -> String {
        if controllers.is_any_handed_over() { String::new() } else { controllers.describe_machines() }
    }

    async fn check(&self, rollout: &Rollout<'_>, survey: &ClusterSurvey) -> Result<Vec<String>, Failure> {
        survey.controllers.require_all_machines()?;
        // Only its refusals matter here.
        deployment::find_lost_logs(survey, &rollout.options)?;

        let has_log = survey.controllers.has_log_of_ours();
        let is_from_earlier_attempt =
            |state: &BrokerState| state.is_switched() || (state.file.has_migration_block() && !has_log);
        if !survey.has_migration()?
            && let Some((id, _)) = survey.seen_brokers().find(|(_, state)| is_from_earlier_attempt(state))
        {
            return Err(Failure::blocked(format!(
                "broker {id} is still set up for the controllers of an earlier attempt"
            ))
            .next_asking_for(AdvisedAct::BeginAnew, "`zk2kraft rollback` returns it; then begin again"));
        }

        // A rollback may still be restarting brokers to remove their migration settings. Its controllers have stopped,
        // so no permit protects those restarts from this run.
        if rollout.route.uses_migration_mode
            && survey.controllers.count_data_dirs(|dir| dir == DataDirState::RolledBack) > 0
        {
            return Err(Failure::blocked("a rollback has given the controller role back, and has not ended")
                .next_asking_for(
                    AdvisedAct::BeginAnew,
                    "`zk2kraft rollback` removes the migration settings and the controllers; then begin again",
                ));
        }

        // Nothing is copied to a machine before the cluster has passed the checks.
        if !has_log {
            rollout.check_cluster().await?;
        }
        let hosts: Vec<_> = survey.controllers.machines.iter().map(|machine| machine.host.as_str()).collect();
        Ok(vec![format!("the controllers would be installed and started on {}", hosts.join(", "))])
    }

    async fn run(&self, rollout: &Rollout<'_>, survey: &ClusterSurvey) -> StageResult {
        if rollout.route.has_embedded_controllers {
            if self.is_done(survey) {
                return Ok(ControlFlow::Continue(()));
            }
            let quorum = survey.controllers.newest_status().and_then(|status| status.quorum.as_ref());
            return Err(Failure::blocked("not every controller has joined the quorum")
                .whys(quorum.iter().flat_map(|quorum| quorum.describe_silent_members()))
                .next("start those that are missing"));
        }

        let is_any_unreachable = survey.controllers.require_all_machines().is_err();
        let may_be_migrating = survey.has_migration().unwrap_or(true);
        // The check below will then fail, but a migration that is under way needs its quorum meanwhile.
        if is_any_unreachable && may_be_migrating {
            rollout.start_reachable_controllers(&survey.controllers).await?;
        }
        self.check(rollout, survey).await?;
        rollout.deploy_controllers(survey).await?;
        Ok(ControlFlow::Continue(()))
    }

    /// An installation that was interrupted may have left files that no survey shows.
    fn needs_undoing(&self, survey: &ClusterSurvey) -> bool {
        !survey.route.has_embedded_controllers
    }

    /// ZooKeeper is asked again once the controllers have stopped, because until then one could still take over.
    async fn undo(&self, rollout: &Rollout<'_>, survey: &ClusterSurvey) -> Result<(), Failure> {
        let reachable = survey.controllers.reachable();
        if rollout.read_zookeeper().await?.has_migration {
            return Err(Failure::blocked("ZooKeeper still shows a migration, so no controller was removed")
                .next("run the same command again"));
        }

        change_together(reachable.iter().map(|machine| rollout.stop_controller(machine))).await?;
        if rollout.read_zookeeper().await?.has_migration {
            return Err(Failure::blocked("the controllers have just taken over again, and are stopped now")
                .next("run the same command again at once"));
        }

        let audit_log = rollout.read_audit_logs(&survey.controllers).await?;
        if !audit_log.is_empty() {
            rollout.console.save_audit_log(&audit_log)?;
        }

        let removals = reachable.into_iter().map(|SurveyedMachine { id, host, .. }| {
            rollout
                .controllers
                .call(format!("the removal of zk2kraft from {host}"), WORK, |port| port.remove_everything(*id))
        });
        change_in_turn(removals).await
    }
}

impl Rollout<'_> {
    /// Reads and joins the controllers' audit logs: who has asked them for what, as lines of JSON.
    pub(super) async fn read_audit_logs(&self, survey: &ControllerSurvey) -> Result<Vec<u8>, Failure> {
        let read = survey.reachable().into_iter().map(|SurveyedMachine { id, host, .. }| {
            self.controllers.call(format!("the audit log on {host}"), QUERY, |port| port.read_audit_log(*id))
        });
        Ok(try_join_all(read).await?.concat())
    }
}
