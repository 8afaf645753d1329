//! The stage `hand-over`: Kafka's controllers take the place of ours.

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::pin::pin;
use std::time::Duration;

use async_trait::async_trait;
use control_protocol::{HandOverOptions, HandOverOutcome};
use diagnostics::{ExitStatus, Failure};
use futures::future::{join_all, try_join_all};
use kafka_config::kraft_mode::KafkaRelease;
use metadata_core::message_code::MessageCode;
use tokio::time::{Instant, sleep, timeout};

use super::{MigrationStage, StageName, StageResult};
use crate::pending::{change_together, combine_changes};
use crate::port::DataDirState::{Absent, KafkaInCharge, KafkaStarted, Ours, RolledBack};
use crate::port::timed::{QUERY, WORK};
use crate::survey::SurveyedMachine;
use crate::waits::POLL_INTERVAL;
use crate::wording::advise_on_lost_logs;
use crate::{ClusterSurvey, ControllerSurvey, Rollout};

/// The controllers may wait 70 s for Prometheus before they hand over.
const HAND_OVER_TIMEOUT: Duration = Duration::from_secs(150);
/// How long a controller that was left behind has to learn of the hand-over from the others.
const STRAGGLER_TIMEOUT: Duration = Duration::from_secs(20);

pub(super) struct HandOverStage;

#[async_trait(?Send)]
impl MigrationStage for HandOverStage {
    fn name(&self) -> StageName {
        StageName::HandOver
    }

    fn is_done(&self, ClusterSurvey { controllers, .. }: &ClusterSurvey) -> bool {
        controllers.count_data_dirs(|dir| matches!(dir, KafkaStarted | KafkaInCharge)) == controllers.machines.len()
            && controllers.count_data_dirs(|dir| dir == KafkaInCharge) > 0
    }

    fn describe(&self, ClusterSurvey { controllers, .. }: &ClusterSurvey, _: bool) -> String {
        if controllers.is_any_handed_over() {
            controllers.describe_machines()
        } else {
            "Kafka's own controllers take the place of ours".to_owned()
        }
    }

    async fn check(&self, rollout: &Rollout<'_>, survey: &ClusterSurvey) -> Result<Vec<String>, Failure> {
        if has_begun(&survey.controllers) {
            return Ok(vec!["the hand-over has begun, and would be completed".to_owned()]);
        }
        survey.require_brokers_in_kraft_mode()?;
        let (_release, notes) = rollout.check_hand_over(&survey.controllers).await?;
        Ok(notes)
    }

    async fn run(&self, rollout: &Rollout<'_>, survey: &ClusterSurvey) -> StageResult {
        if !has_begun(&survey.controllers) {
            rollout.run_unless_interrupted(rollout.wait_for_brokers(survey)).await?;
        }
        if rollout.route.has_embedded_controllers {
            let release = rollout.find_release(&survey.controllers).await?;
            return rollout.ask_for_hand_over(release).await.map(ControlFlow::Break);
        }
        if !has_begun(&survey.controllers) {
            rollout.leave_record_on_machines().await;
        }
        if !survey.controllers.is_any_handed_over()
            && let Err(failure) = rollout.hand_log_over(&survey.controllers).await
        {
            // The leader may have died before its answer, and only the machines show whether it has handed over.
            if rollout.is_interrupted() || !rollout.survey_controllers().await.is_any_handed_over() {
                return Err(failure);
            }
            rollout
                .console
                .print_event(&format!("{}, but the hand-over has begun, and will now be completed", failure.what()));
        }

        rollout.start_kafka_everywhere(&rollout.survey_controllers().await).await?;
        let controllers = rollout.survey_controllers().await;
        controllers.require_all_machines()?;
        let outcome = rollout.confirm_hand_over(&controllers).await?;
        if let Some(HandOverOutcome { leader, partitions, partitions_online, .. }) = &outcome {
            rollout
                .console
                .print_event(&format!("Kafka's controller {leader} leads, and {partitions_online} of {partitions} partitions have a leader, as before"));
            rollout.console.announce(MessageCode::HandedOver.name());
        }
        let partitions = outcome.map_or(0, |outcome| outcome.partitions as u64);
        rollout.replace_lost_logs(partitions).await?;
        Ok(ControlFlow::Continue(()))
    }

    /// Ctrl-C must not end this stage halfway, because the cluster has no controller until it is complete.
    fn is_interruptible(&self) -> bool {
        false
    }
}

/// Whether the hand-over has begun. From then on we don't wait for brokers, because none can come back without a
/// controller.
fn has_begun(survey: &ControllerSurvey) -> bool {
    survey.is_any_handed_over() || survey.newest_status().is_some_and(|status| status.sealed)
}

impl Rollout<'_> {
    /// The release that all controllers' machines have.
    pub(super) async fn find_release(&self, survey: &ControllerSurvey) -> Result<KafkaRelease, Failure> {
        let read = survey.machines.iter().map(|SurveyedMachine { id, host, .. }| {
            self.controllers.call(format!("the version of Kafka on {host}"), QUERY, |port| port.read_release(*id))
        });
        let mut releases = BTreeSet::from_iter(try_join_all(read).await?);
        if releases.len() == 1
            && let Some(release) = releases.pop_first()
        {
            return Ok(release);
        }
        Err(Failure::blocked("the controllers' machines have different releases of Kafka")
            .next("unpack the same release in brokers.release on each machine"))
    }

    /// Checks that Kafka's controllers would work, and returns their release.
    pub(super) async fn check_kafka(&self, survey: &ControllerSurvey) -> Result<KafkaRelease, Failure> {
        survey.require_all_machines()?;
        let release = self.find_release(survey).await?;
        let checks =
            survey.select(|state| state.data_dir == Ours).into_iter().map(|SurveyedMachine { id, host, .. }| {
                self.controllers.call(format!("the check of Kafka on {host}"), WORK, |port| port.check_kafka(*id))
            });
        try_join_all(checks).await?;
        Ok(release)
    }

    async fn check_hand_over(&self, survey: &ControllerSurvey) -> Result<(KafkaRelease, Vec<String>), Failure> {
        let release = self.check_kafka(survey).await?;
        let options = HandOverOptions { dry_run: true, accepted: self.list_accepted_for_ending() };
        let report =
            self.leader.call("the check of the hand-over", WORK, |port| port.hand_over(release, options)).await?;
        Ok((release, report.notes.iter().map(|note| format!("note: {note}")).collect()))
    }

    async fn prepare_kafka(
        &self,
        SurveyedMachine { id, host, .. }: &SurveyedMachine,
        partitions: u64,
    ) -> Result<(), Failure> {
        self.controllers
            .call(format!("the preparation of Kafka on {host}"), 2 * QUERY, |port| port.prepare_kafka(*id, partitions))
            .await
    }

    async fn start_kafka(
        &self,
        SurveyedMachine { id, host, .. }: &SurveyedMachine,
        within: Duration,
    ) -> Result<bool, Failure> {
        self.controllers
            .call(format!("the start of Kafka on {host}"), within + 2 * QUERY, |port| port.start_kafka(*id, within))
            .await
    }

    async fn ask_for_hand_over(&self, release: KafkaRelease) -> Result<(), Failure> {
        let options = HandOverOptions { dry_run: false, accepted: self.list_accepted_for_ending() };
        self.leader.call("the hand-over", HAND_OVER_TIMEOUT, |port| port.hand_over(release, options)).await.map(drop)
    }

    /// Asks our controllers to hand over, while each machine waits by itself for our controller to stop, and then
    /// starts Kafka's. So the cluster gets Kafka's controllers even if this process is killed.
    async fn hand_log_over(&self, survey: &ControllerSurvey) -> Result<(), Failure> {
        let (release, notes) = self.run_unless_interrupted(self.check_hand_over(survey)).await?;
        let machines = survey.select(|state| state.data_dir == Ours);
        self.print_lines(&notes);
        let partitions = survey.newest_status().map_or(0, |status| status.partitions);
        change_together(machines.iter().map(|machine| self.prepare_kafka(machine, partitions))).await?;

        self.console.print_event(&format!(
            "handing over to Kafka {release}; new topics and elections wait until its controllers run"
        ));
        self.console.announce(MessageCode::HandingOver.name());
        let mut starts = pin!(join_all(machines.iter().map(|machine| self.start_kafka(machine, HAND_OVER_TIMEOUT))));
        let mut asking = pin!(self.ask_for_hand_over(release));
        tokio::select! {
            biased;
            _ = &mut starts => asking.await,
            answer = &mut asking => {
                // Wait only briefly for controllers that have missed the hand-over. The next step starts them, and
                // reports any failure.
                if timeout(STRAGGLER_TIMEOUT, starts).await.is_err() {
                    self.console.print_event("not every machine has started Kafka's controller: checking them again");
                }
                answer
            }
        }
    }

    /// Starts Kafka's controller on every machine that has a log. The directories that were handed over come first,
    /// because a directory that missed the hand-over may lack the end of the log.
    async fn start_kafka_everywhere(&self, survey: &ControllerSurvey) -> Result<(), Failure> {
        let handed_over = survey.select(|state| state.data_dir.is_handed_over());
        let started = join_all(handed_over.into_iter().map(|machine| self.start_kafka(machine, Duration::ZERO))).await;

        let majority_is_handed_over = survey.has_majority(|dir| dir.is_handed_over());
        let catch_up = async |machine: &SurveyedMachine| {
            if majority_is_handed_over {
                self.hand_over_straggler(machine).await
            } else {
                self.resume_hand_over(machine, survey).await
            }
        };
        let caught_up = join_all(survey.select(|state| state.data_dir == Ours).into_iter().map(catch_up)).await;
        combine_changes(started.into_iter().map(|result| result.map(drop)).chain(caught_up))
    }

    /// Starts our controller, so that it finishes the hand-over together with the others that have not handed over yet.
    async fn resume_hand_over(&self, machine: &SurveyedMachine, survey: &ControllerSurvey) -> Result<(), Failure> {
        self.start_controller(machine).await?;
        if self.start_kafka(machine, HAND_OVER_TIMEOUT).await? {
            return Ok(());
        }
        Err(Failure::failed(format!("controller {} has not left its directory to Kafka", machine.id))
            .why(self.read_journal(machine).await)
            .whys(survey.require_all_machines().err().map(|failure| failure.to_string()))
            .next("fix that, then run the same command again"))
    }

    /// Stops a controller that has missed the majority's hand-over, and gives its directory to Kafka's controller.
    async fn hand_over_straggler(&self, machine: &SurveyedMachine) -> Result<(), Failure> {
        self.stop_controller(machine).await?;
        let deadline = Instant::now() + HAND_OVER_TIMEOUT;
        let what = format!("the hand-over on {}", machine.host);
        // It is refused until Kafka's controllers, which may just have been launched, have a leader.
        while let Err(failure) =
            self.controllers.call(&what, 2 * QUERY, |port| port.hand_over_left_behind(machine.id)).await
        {
            if failure.exit() != ExitStatus::Blocked || Instant::now() > deadline {
                return Err(failure);
            }
            sleep(POLL_INTERVAL).await;
        }
        self.start_kafka(machine, Duration::ZERO).await.map(drop)
    }

    /// Waits until Kafka's controllers have a leader, and every partition that had a leader before has one again.
    /// Returns `None` if no machine still has our program and the state from before the hand-over.
    pub(super) async fn confirm_hand_over(
        &self,
        survey: &ControllerSurvey,
    ) -> Result<Option<HandOverOutcome>, Failure> {
        let machines = survey.select(|state| state.has_files_set_aside && state.has_program);
        let checks = machines.into_iter().map(|SurveyedMachine { id, host, .. }| {
            self.controllers
                .call(format!("the check of Kafka's controller on {host}"), WORK, |port| port.confirm_hand_over(*id))
        });
        Ok(try_join_all(checks).await?.pop())
    }

    /// Starts Kafka's controller on each machine that has lost its log. That is Kafka's own way to replace a disk, and
    /// needs a majority that has the log. The operator must have named the controller, because a disk that is not
    /// mounted looks the same.
    async fn replace_lost_logs(&self, partitions: u64) -> Result<(), Failure> {
        let survey = self.survey_controllers().await;
        for machine in survey.select(|state| matches!(state.data_dir, Absent | RolledBack)) {
            let SurveyedMachine { id, host, .. } = machine;
            let refusal = Failure::blocked(format!("controller {id} on {host} has no log"))
                .next("if a disk is not mounted, mount it, then run the same command again");
            if !survey.has_majority(|dir| dir == KafkaInCharge) {
                return Err(refusal.why("no majority of Kafka's controllers has a leader from which it could get one"));
            }
            if !self.options.lost_logs.contains(id) {
                return Err(refusal
                    .why("Kafka's other controllers run without it")
                    .next(advise_on_lost_logs(&[*id], false)));
            }

            self.install_controller(machine, &self.find_outdated(machine).await?).await?;
            self.prepare_kafka(machine, partitions).await?;
            self.controllers
                .call(format!("the start of Kafka on {host}"), WORK, |port| port.start_kafka_without_log(*id))
                .await?;
            self.console.print_event(&format!("Kafka's controller {id} fetches the log from the others"));
        }
        Ok(())
    }
}
