//! The stage `clean-up`: takes the roll call, writes the report and the runbook, and removes zk2kraft.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use async_trait::async_trait;
use diagnostics::Failure;
use metadata_core::id::NodeId;
use metadata_core::message_code::MessageCode;

use super::{MigrationStage, StageName, StageResult, describe_unless_done};
use crate::context::for_each_broker;
use crate::pending::change_in_turn;
use crate::port::timed::WORK;
use crate::port::{DataDirState, FeatureState};
use crate::survey::SurveyedMachine;
use crate::verdict::KeptRollCall;
use crate::wording::{advise_way_back, name_brokers};
use crate::{ClusterSurvey, Rollout};

const ENDS_HERE: &str = "this run does not raise Kafka's features, because the roll call before finalize had clients that were not seen to work with Kafka 4";

pub(super) struct CleanUpStage;

#[async_trait(?Send)]
impl MigrationStage for CleanUpStage {
    fn name(&self) -> StageName {
        StageName::CleanUp
    }

    fn is_done(&self, ClusterSurvey { controllers, .. }: &ClusterSurvey) -> bool {
        let cleaned = controllers.select(|state| {
            state.data_dir == DataDirState::KafkaInCharge && !state.has_program && !state.has_files_set_aside
        });
        cleaned.len() == controllers.machines.len()
    }

    fn describe(&self, _: &ClusterSurvey, is_done: bool) -> String {
        describe_unless_done(is_done, "writes the report and the runbook, and removes zk2kraft")
    }

    async fn check(&self, _: &Rollout<'_>, survey: &ClusterSurvey) -> Result<Vec<String>, Failure> {
        survey.require_brokers_in_kraft_mode()?;
        Ok(vec!["the report and the runbook can be written, and zk2kraft can be removed".to_owned()])
    }

    async fn run(&self, rollout: &Rollout<'_>, survey: &ClusterSurvey) -> StageResult {
        let controllers = &survey.controllers;
        rollout.wait_for_brokers(survey).await?;
        // An earlier run may have ended before it had confirmed the hand-over, and the machines don't record whether it
        // did. All are asked, because we remove nothing from a machine whose controller does not work.
        rollout.confirm_hand_over(controllers).await?;

        let roll_call = rollout.take_roll_call_after_finalization(survey).await;
        rollout.save_roll_call(KeptRollCall::AfterFinish, roll_call.clone()).await?;

        // Write the report only if no earlier run has begun to remove our files, because it would then be incomplete.
        let do_all_have_program = controllers.select(|state| !state.has_program).is_empty();
        let has_files_set_aside = !controllers.select(|state| state.has_files_set_aside).is_empty();
        if do_all_have_program && has_files_set_aside {
            let name = rollout.console.save_report(&rollout.make_report(controllers).await?)?;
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

        // Harm to clients is reported before the result of the removal, because the operator may do the removal, and
        // the next run then finds this stage done.
        let progress = match &removed {
            Ok(()) => "zk2kraft is removed from the machines all the same",
            Err(_) => "zk2kraft is still on the controllers' machines",
        };
        rollout
            .refuse_harm_after_finalization(&roll_call)
            .map_err(|failure| advise_way_back(failure, survey.features()).why(progress))?;
        removed?;

        // Without `--yes` the next stage asks. The wait is only of use while there may be a way back.
        let may_have_way_back = survey.features().is_none_or(FeatureState::has_way_back);
        if rollout.options.is_confirmed && may_have_way_back && rollout.has_unproven_clients() {
            rollout.console.print(ENDS_HERE);
            return Ok(ControlFlow::Break(()));
        }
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
}
