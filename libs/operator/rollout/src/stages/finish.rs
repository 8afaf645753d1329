//! The stage `finish`: raises `metadata.version`, writes the report, and removes zk2kraft.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use async_trait::async_trait;
use diagnostics::Failure;
use futures::future::try_join_all;
use metadata_core::id::NodeId;
use metadata_core::message_code::MessageCode;

use super::{MigrationStage, StageName, StageResult, describe_unless_done};
use crate::context::for_each_broker;
use crate::pending::change_in_turn;
use crate::port::DataDirState;
use crate::port::timed::{BULK_WORK, WORK};
use crate::survey::SurveyedMachine;
use crate::verdict::KeptRollCall;
use crate::wording::name_brokers;
use crate::{ClusterSurvey, ControllerSurvey, Rollout};

pub(super) struct FinishStage;

#[async_trait(?Send)]
impl MigrationStage for FinishStage {
    fn name(&self) -> StageName {
        StageName::Finish
    }

    fn is_done(&self, ClusterSurvey { controllers, .. }: &ClusterSurvey) -> bool {
        let finished = controllers.select(|state| {
            state.data_dir == DataDirState::KafkaInCharge && !state.has_program && !state.has_files_set_aside
        });
        finished.len() == controllers.machines.len()
    }

    fn describe(&self, _: &ClusterSurvey, is_done: bool) -> String {
        describe_unless_done(is_done, "raises metadata.version, and removes zk2kraft")
    }

    async fn check(&self, rollout: &Rollout<'_>, survey: &ClusterSurvey) -> Result<Vec<String>, Failure> {
        survey.require_brokers_in_kraft_mode()?;
        Ok(vec![format!(
            "metadata.version can be raised to that of Kafka {}",
            rollout.find_release(&survey.controllers).await?
        )])
    }

    async fn run(&self, rollout: &Rollout<'_>, survey: &ClusterSurvey) -> StageResult {
        let controllers = &survey.controllers;
        let release = rollout.find_release(controllers).await?;
        rollout.wait_for_brokers(survey).await?;
        // An earlier run may have ended before it had confirmed the hand-over, and the machines don't record whether it
        // did.
        rollout.confirm_hand_over(controllers).await?;

        // The first controller raises the features, and the others only have to show the new levels. All are asked,
        // because we remove nothing from a machine whose controller does not work.
        let mut upgrades = controllers.machines.iter().map(|SurveyedMachine { id, host, .. }| {
            let what = format!("the upgrade of the features through {host}");
            rollout.controllers.call(what, WORK, move |port| port.raise_features(*id, release))
        });
        if let Some(first) = upgrades.next() {
            first.await?;
        }
        try_join_all(upgrades).await?;
        rollout.console.print_event(&format!("metadata.version and the other features are those of Kafka {release}"));

        // A broker may not have survived the new feature levels. Check now, because we can only read Kafka's log while
        // our program is still installed.
        rollout.wait_for_brokers(&rollout.survey().await).await?;

        // Raising the features changes what clients get.
        let roll_call = rollout.take_roll_call_after_finalization(survey).await;
        if let Some(roll_call) = &roll_call {
            rollout.save_roll_call(KeptRollCall::AfterFinish, roll_call.clone())?;
            rollout
                .console
                .print("  clients meet the new features when they reconnect, so ask `zk2kraft status` again tomorrow");
        }

        // Write the report only if no earlier run has begun to remove our files, because it would then be incomplete.
        let do_all_have_program = controllers.select(|state| !state.has_program).is_empty();
        let has_files_set_aside = !controllers.select(|state| state.has_files_set_aside).is_empty();
        if do_all_have_program && has_files_set_aside {
            let name = rollout.console.save_report(&rollout.make_report(controllers, &rollout.route.cluster).await?)?;
            rollout.console.print_event(&format!("wrote {name}"));
            rollout.console.announce(MessageCode::ReportWritten.name());
        }

        let may_have_watcher = |id: &NodeId| {
            !rollout.route.has_embedded_controllers
                && survey.brokers[id].as_ref().ok().is_none_or(|state| state.has_watcher)
        };
        rollout.remove_watchers(survey.brokers.keys().copied().filter(may_have_watcher)).await?;
        rollout.tidy_up_brokers(survey).await?;
        let page =
            rollout.cluster.call("the copy of the installed files", WORK, |port| port.save_installation()).await?;
        rollout.console.print_event(&format!("wrote {page}, the runbook: read it before you run your own tools again"));

        let removals = controllers.machines.iter().map(|SurveyedMachine { id, host, .. }| {
            rollout
                .controllers
                .call(format!("the removal of zk2kraft from {host}"), WORK, |port| port.remove_beside_kafka(*id))
        });
        let removed = change_in_turn(removals).await;
        if removed.is_ok() {
            rollout.console.print_event("removed zk2kraft from the controllers' machines");
        }

        // Harm to clients is reported before the result of the removal. If the operator does the removal, the next run
        // finds this stage done, and would never report it.
        if let Some(roll_call) = &roll_call {
            let progress = match &removed {
                Ok(()) => "the migration itself is complete",
                Err(_) => "the migration is complete, except that zk2kraft is still on the controllers' machines",
            };
            rollout.refuse_harm_after_finalization(roll_call).map_err(|failure| failure.why(progress))?;
        }
        removed?;
        Ok(ControlFlow::Continue(()))
    }
}

impl Rollout<'_> {
    async fn tidy_up_brokers(&self, survey: &ClusterSurvey) -> Result<(), Failure> {
        let tidy_up = async |id| {
            self.brokers
                .call(format!("the removal of our files beside broker {id}"), WORK, |port| {
                    port.tidy_up_after_migration(id)
                })
                .await
        };
        let mut remarks = BTreeMap::<_, Vec<_>>::new();
        for (id, result) in for_each_broker(survey.brokers.keys().copied(), tidy_up).await {
            for remark in result? {
                remarks.entry(remark).or_default().push(id);
            }
        }
        for (remark, ids) in &remarks {
            self.console.print_event(&format!("{remark} ({})", name_brokers(ids)));
        }
        Ok(())
    }

    /// Renders the report on a machine that has the log. `name` is what the report calls the cluster.
    ///
    /// # Errors
    /// No such machine can be reached, or none has the program any longer.
    async fn make_report(&self, survey: &ControllerSurvey, name: &str) -> Result<String, Failure> {
        // Prefer the leader's machine, and then one that still has our controller's files.
        let best = survey.select(|state| state.has_program).into_iter().max_by_key(|machine| {
            (machine.leads(), machine.state.as_ref().is_ok_and(|state| state.has_files_set_aside))
        });
        let SurveyedMachine { id, host, .. } = best.ok_or_else(|| {
            Failure::failed("no controller's machine has zk2kraft")
                .next("`migrate` has written report.html into its folder before it removed it")
        })?;

        let mut audit_log = self.read_audit_logs(survey).await?;
        if survey.is_finalized() {
            audit_log.extend(self.read_roll_call_entries());
        }
        self.controllers
            .call(format!("the report on {host}"), BULK_WORK, |port| port.make_report(*id, &audit_log, name))
            .await
    }
}
