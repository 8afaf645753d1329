//! The stage `finalize`, the point of no return.

use std::ops::ControlFlow;

use async_trait::async_trait;
use control_protocol::roll::refuse_way_back;
use diagnostics::Failure;
use metadata_core::message_code::MessageCode;
use tokio::time::{Instant, sleep};

use super::{MigrationStage, StageName, StageResult, describe_unless_done};
use crate::context::for_each_broker;
use crate::port::timed::{BULK_WORK, WORK};
use crate::record::MigrationStep;
use crate::waits::{POLL_INTERVAL, WaitTracker};
use crate::wording::describe_finalization;
use crate::{ClusterSurvey, Rollout};

const HAND_OVER_FOLLOWS: &str = "Kafka's controllers then take over, and zk2kraft is removed, without another question. To stop before that, use `--until finalize`.";
const UNASKED_BROKER_NOT_COMPARED: &str =
    "WARNING: with BROKER_NOT_ASKED accepted, the settings and end offsets of such a broker are not compared";

pub(super) struct FinalizeStage;

#[async_trait(?Send)]
impl MigrationStage for FinalizeStage {
    fn name(&self) -> StageName {
        StageName::Finalize
    }

    fn is_done(&self, survey: &ClusterSurvey) -> bool {
        survey.controllers.is_finalized()
    }

    fn describe(&self, _: &ClusterSurvey, is_done: bool) -> String {
        describe_unless_done(is_done, "asks first; can't be undone")
    }

    /// Among other checks, Kafka validates its controller's file on each machine now, because a rollback must stay
    /// possible until the hand-over is known to work.
    async fn check(&self, rollout: &Rollout<'_>, survey: &ClusterSurvey) -> Result<Vec<String>, Failure> {
        survey.require_brokers_in_kraft_mode()?;
        rollout.check_source().await?;
        rollout.check_kafka(&survey.controllers).await?;
        let accepted = &rollout.list_accepted_for_ending();
        let report = rollout
            .leader
            .call("the comparison with ZooKeeper", BULK_WORK, |port| port.check_finalization(accepted))
            .await?;
        // The roll call comes last, so that the clients have had as much time as possible to appear.
        rollout.show_last_roll_call().await?;

        let mut lines = Vec::new();
        if accepted.mentions(diagnostics::Code::BrokerNotAsked) {
            lines.push(UNASKED_BROKER_NOT_COMPARED.to_owned());
        }
        if let Some(checked) = &report.checked {
            lines.extend(describe_finalization(checked));
        }
        Ok(lines)
    }

    async fn run(&self, rollout: &Rollout<'_>, survey: &ClusterSurvey) -> StageResult {
        rollout.print_lines(&self.check(rollout, survey).await?);
        rollout.console.announce(MessageCode::FinalizationChecked.name());
        if !rollout.options.is_confirmed {
            rollout.console.print(HAND_OVER_FOLLOWS);
        }
        rollout
            .confirm("Type yes to finalize it; any other answer leaves the cluster as it is:", "nothing was finalized")
            .await?;

        // Repeat our checks, because the question may have been on the screen for an hour. The controllers repeat
        // theirs.
        rollout.prepare_finalization().await?;
        let accepted = rollout.list_accepted_for_ending();
        rollout.leader.call("the finalization", BULK_WORK, |port| port.finalize(&accepted)).await?;
        rollout.console.print_event("finalized: ZooKeeper is no longer written to");
        rollout.note_step(MigrationStep::Finalization, None);
        rollout.share_record_or_warn().await;
        rollout.remove_watchers_or_warn(survey).await;
        Ok(ControlFlow::Continue(()))
    }

    fn plan_undoing(&self, _: &Rollout<'_>, survey: &ClusterSurvey) -> Result<Vec<String>, Failure> {
        if self.is_done(survey) { Err(refuse_way_back()) } else { Ok(Vec::new()) }
    }

    /// Another operator may have finalized since the plan was made.
    fn needs_undoing(&self, survey: &ClusterSurvey) -> bool {
        self.is_done(survey)
    }

    async fn undo(&self, _: &Rollout<'_>, _: &ClusterSurvey) -> Result<(), Failure> {
        Err(refuse_way_back())
    }
}

impl Rollout<'_> {
    async fn check_source(&self) -> Result<(), Failure> {
        self.brokers.call("the check of your manifests", WORK, |port| port.check_source()).await
    }

    /// The accepted findings without `BROKER_LEFT_BEHIND`. That is meant for a rollback, and must not let the migration
    /// end without a broker.
    pub(super) fn list_accepted_for_ending(&self) -> diagnostics::AcceptedFindings {
        self.accepted().without(diagnostics::Code::BrokerLeftBehind)
    }

    /// Checks the brokers' machines one last time. Then it locks the old release out of their data, because ZooKeeper's
    /// metadata is outdated once the migration is finalized.
    ///
    /// # Errors
    /// A rollback has begun, a broker is not fit to run without ZooKeeper, its machine can't be reached, or the roll
    /// call of the clients has something that is not accepted.
    async fn prepare_finalization(&self) -> Result<(), Failure> {
        let survey = self.survey().await;
        survey.direction().require(control_protocol::roll::RollDirection::Forward)?;
        survey.require_brokers_in_kraft_mode()?;
        self.check_source().await?;
        self.keep_last_roll_call().await?;

        let lock_out = async |id| {
            self.brokers
                .call(format!("the log directories of broker {id} to be marked as KRaft-only"), WORK, |port| {
                    port.lock_out_zookeeper_mode(id)
                })
                .await
        };
        for (_, result) in for_each_broker(survey.brokers.keys().copied(), lock_out).await {
            result?;
        }
        Ok(())
    }

    /// Waits until every broker runs in KRaft mode. The stages after this one need that, because they have no roll that
    /// would wait for a broker.
    pub(super) async fn wait_for_brokers(&self, survey: &ClusterSurvey) -> Result<(), Failure> {
        let mut waits = WaitTracker::begin(Instant::now());
        let mut readiness = survey.require_brokers_in_kraft_mode();
        while let Err(obstacle) = readiness {
            self.keep_waiting(&mut waits, obstacle, self.options.within)?;
            sleep(5 * POLL_INTERVAL).await;
            readiness = self.survey().await.require_brokers_in_kraft_mode();
        }
        Ok(())
    }
}
