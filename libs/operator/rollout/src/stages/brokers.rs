//! The stage `brokers`: the roll into KRaft mode, and back.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use async_trait::async_trait;
use control_protocol::roll::{
    MessageState, RollBroker, RollDirection, RollObstacle, RollPlace, RollQuestion, RollReport,
};
use control_protocol::{BrokerModes, RegisteredMode};
use diagnostics::{AdvisedAct, Code, Failure, counted};
use metadata_core::id::NodeId;
use metadata_core::message_code::MessageCode;
use tokio::time::{Instant, sleep};

use super::{MigrationStage, StageName, StageResult};
use crate::broker_file::{ReturnedFile, derive_returned_file};
use crate::context::for_each_broker;
use crate::port::BrokerState;
use crate::port::timed::{QUERY, WORK};
use crate::roll::{BrokerPhase, BrokerRoll, RollAuthority, RollGoal, RollSituation, SESSION_ENDS_WITHIN};
use crate::waits::POLL_INTERVAL;
use crate::wording::{ADMIN_CLIENTS, find_objection, format_accept_flag, refuse_all};
use crate::{ClusterSurvey, Rollout};

const BAR_WIDTH: usize = 20;

pub(super) struct BrokersStage;

#[async_trait(?Send)]
impl MigrationStage for BrokersStage {
    fn name(&self) -> StageName {
        StageName::Brokers
    }

    /// It is not enough that the last broker is back: its replicas must be in sync, and the clients must have been
    /// judged.
    fn is_done(&self, survey: &ClusterSurvey) -> bool {
        let is_settled = survey.roll().is_some_and(|roll| {
            let are_clients_served = roll.clients.awaited.is_empty() && roll.clients.faults.is_empty();
            roll.list_obstacles().is_empty() && roll.brokers.values().all(is_broker_settled) && are_clients_served
        });
        survey.controllers.is_finalized() || is_settled && survey.modes.iter().flatten().any(BrokerModes::are_all_back)
    }

    fn describe(&self, survey: &ClusterSurvey, _: bool) -> String {
        survey.modes.iter().flatten().map(draw_bar).collect()
    }

    async fn check(&self, rollout: &Rollout<'_>, survey: &ClusterSurvey) -> Result<Vec<String>, Failure> {
        refuse_start_blockers(survey)?;

        rollout.judge_surveyed_restart(survey).await?;
        let is_in_kraft_mode = |id| survey.roll().is_some_and(|roll| roll.place_of(id) == RollPlace::InKraftMode);
        let migrated = survey.seen_brokers().filter(|(id, _)| is_in_kraft_mode(*id));
        refuse_all(
            Failure::blocked("a broker in KRaft mode needs your attention"),
            &Vec::from_iter(migrated.filter_map(|(id, state)| find_objection(id, state))),
        )?;

        BrokerRoll::new(rollout, RollGoal::Kraft, RollAuthority::OurControllers).check_kraft_mode().await
    }

    /// Unless the operator has named brokers, or has confirmed everything in advance, the first broker is a canary:
    /// this run ends after its restart, and the next run asks before it goes on.
    async fn run(&self, rollout: &Rollout<'_>, survey: &ClusterSurvey) -> StageResult {
        return_unused_permit(rollout, survey).await?;
        // A program sees nothing while a run waits. A broker that is away may still have to be started.
        let is_any_away = survey.roll().is_some_and(|roll| !roll.list(RollPlace::is_away).is_empty());
        if rollout.route.has_embedded_controllers && !is_any_away {
            refuse_start_blockers(survey)?;
        }
        let mut roll = BrokerRoll::new(rollout, RollGoal::Kraft, RollAuthority::OurControllers);
        let is_limited = !rollout.options.restarts.among.is_empty();
        let relayed = rollout.list_relayed(&survey.controllers);
        let modes = survey.modes.clone().transpose()?.unwrap_or_default();

        let preparing = async {
            if !is_limited && !rollout.options.is_confirmed {
                let migrated = modes.list(RegisteredMode::is_migrated).len();
                let remaining = modes.list(RegisteredMode::is_remaining).len();
                if migrated == 0 {
                    roll.stop_after_first_broker();
                } else if migrated == 1 && remaining > 0 {
                    rollout.judge_surveyed_restart(survey).await?;
                    let question = format!("Type yes to restart {}:", counted(remaining, "more broker"));
                    rollout.confirm(&question, "no other broker was restarted").await?;
                }
            }
            roll.check_kraft_mode().await
        };
        rollout.print_lines(&rollout.run_unless_interrupted(preparing).await?);
        roll.run().await?;

        let report = rollout.assess_roll(&RollQuestion::default()).await?;
        let has_migrated = !report.list(RollPlace::is_migrated).is_empty();
        let remaining = report.list(RollPlace::is_remaining);
        let has_remaining = !remaining.is_empty();
        let is_any_relayed = if rollout.route.uses_agent() {
            relayed.iter().any(|id| remaining.contains(id))
        } else {
            has_remaining && !rollout.route.uses_migration_mode
        };
        if has_migrated && is_any_relayed {
            rollout.console.print(ADMIN_CLIENTS);
            rollout.console.announce(MessageCode::AdminClientsMayFail.name());
        }
        let awaits_confirmation = has_remaining && !rollout.options.is_confirmed;
        if is_limited || awaits_confirmation {
            return Ok(ControlFlow::Break(()));
        }
        Ok(ControlFlow::Continue(()))
    }

    fn is_interruptible(&self) -> bool {
        false
    }

    fn plan_undoing(&self, rollout: &Rollout<'_>, survey: &ClusterSurvey) -> Result<Vec<String>, Failure> {
        if !self.needs_undoing(survey) {
            return Ok(Vec::new());
        }
        let situation = RollSituation::of_survey(RollGoal::ZooKeeper, survey, rollout.accepted());
        situation.require_machines()?;
        let due = situation.list_remaining();

        let replaced =
            Vec::from_iter(due.iter().filter(|(_, phase)| **phase == BrokerPhase::Stranded).map(|(id, _)| *id));
        let is_accepted = replaced.iter().all(|id| rollout.may_leave_behind(*id));
        if !is_accepted && !survey.has_migration()? && !situation.is_any_on_zookeeper() {
            return Err(Failure::blocked(
                "brokers run in KRaft mode, but ZooKeeper shows neither a migration nor a broker",
            )
            .why("if it was restored from a backup, they may have other controllers, and would lose every newer topic")
            .next_asking_for(
                AdvisedAct::ReturnStrandedBrokers,
                format!(
                    "if you are sure that they have no controllers, go on with {}",
                    format_accept_flag(Code::BrokerLeftBehind, replaced)
                ),
            ));
        }

        let mut lines = Vec::new();
        let mut failures = Vec::new();
        if !due.is_empty() {
            let brokers = counted(due.len(), "broker");
            lines.push(format!("{brokers} will be restarted in ZooKeeper mode, with the old release, one at a time."));
        }
        for (id, state) in survey.seen_brokers().filter(|(id, _)| due.contains_key(id)) {
            match derive_returned_file(state) {
                Ok(ReturnedFile { carried, .. }) if carried.is_empty() => {}
                Ok(ReturnedFile { carried, .. }) => {
                    lines.push(format!("  broker {id} keeps your edits of {}", carried.join(", ")))
                }
                Err(failure) => failures.push(failure),
            }
        }
        refuse_all(
            Failure::blocked("no broker was restarted, because some files need your attention first"),
            &failures,
        )?;
        Ok(lines)
    }

    fn needs_undoing(&self, survey: &ClusterSurvey) -> bool {
        let do_controllers_serve =
            survey.controllers.has_taken_over() && survey.controllers.leader().is_some_and(|status| !status.sealed);

        // A broker with migration settings can't start without controllers, so it is left to the stage
        // `migration-mode`, which removes those settings.
        let is_on_zookeeper =
            |id: NodeId| survey.zookeeper().is_some_and(|zookeeper| zookeeper.registered.contains(&id));
        let is_unfinished = |(id, state): (NodeId, &BrokerState)| {
            let has_not_returned = state.zookeeper_file.is_some() && !is_on_zookeeper(id);
            state.is_switched() || has_not_returned && !state.file.has_migration_block()
        };
        do_controllers_serve || survey.has_migration() == Ok(false) && survey.seen_brokers().any(is_unfinished)
    }

    async fn undo(&self, rollout: &Rollout<'_>, survey: &ClusterSurvey) -> Result<(), Failure> {
        let authority = if survey.has_migration()? { RollAuthority::OurControllers } else { RollAuthority::ZooKeeper };
        if authority == RollAuthority::OurControllers && rollout.accepted().mentions(Code::MessagesLost) {
            // This request makes the controller remember the accepted loss. The roll's own requests leave it out.
            rollout
                .assess_roll(&RollQuestion { direction: RollDirection::Back, ..rollout.options.restarts.clone() })
                .await?;
        }
        BrokerRoll::new(rollout, RollGoal::ZooKeeper, authority).run().await
    }
}

impl Rollout<'_> {
    /// Converts and checks every broker's settings, as before its restart. This is for brokers that the check of the cluster can't
    /// reach, so that a cluster which can't cross is refused before the takeover. Returns what the operator should know.
    ///
    /// # Errors
    /// Lists each broker that could not be restarted.
    pub async fn check_broker_files(&self) -> Result<Vec<String>, Failure> {
        let check = async |id| {
            let baseline = self.leader.call("the controllers' file", QUERY, |port| port.record_baseline(id)).await?;
            let what = format!("the check of broker {id}");
            self.brokers.call(what, WORK, |port| port.derive_kraft_config(id, &baseline)).await
        };

        let mut remarks = BTreeSet::new();
        let mut failures = Vec::new();
        for (_, checked) in for_each_broker(self.brokers.call_locally(|port| port.list_brokers()), check).await {
            match checked {
                Ok(config) => remarks.extend(config.remarks),
                Err(failure) => failures.push(failure),
            }
        }
        refuse_all(Failure::blocked("not every broker could be restarted into KRaft mode"), &failures)?;
        Ok(remarks.into_iter().collect())
    }
}

fn refuse_start_blockers(survey: &ClusterSurvey) -> Result<(), Failure> {
    let mut blockers = survey.roll().map(RollReport::list_obstacles).unwrap_or_default();
    blockers.retain(|obstacle| matches!(obstacle, RollObstacle::StartBlocked(_)));
    if blockers.is_empty() {
        return Ok(());
    }
    Err(Failure::blocked("no broker can be restarted into KRaft mode yet")
        .whys(blockers.iter().map(ToString::to_string))
        .with_codes(blockers.iter().flat_map(RollObstacle::list_codes))
        .next("fix that, then run the same command again"))
}

/// Whether a program has given a broker its new files, but has not restarted it. That looks like a restart until the session of a
/// killed process would have ended, so this waits as long.
async fn is_restart_half_done(rollout: &Rollout<'_>, id: NodeId) -> Result<bool, Failure> {
    let deadline = Instant::now() + SESSION_ENDS_WITHIN;
    while Instant::now() < deadline {
        let is_on_zookeeper =
            rollout.assess_roll(&RollQuestion::default()).await?.place_of(id) == RollPlace::OnZooKeeper;
        if !is_on_zookeeper || !rollout.read_broker(id).await?.is_running {
            return Ok(false);
        }
        sleep(POLL_INTERVAL).await;
    }
    Ok(true)
}

/// Gives back the permit of an earlier run, if the operator has not taken the steps that it printed. The controllers
/// don't judge the clients while a permit is open, so this run could not check the cluster again.
async fn return_unused_permit(rollout: &Rollout<'_>, survey: &ClusterSurvey) -> Result<(), Failure> {
    let Some(report) = survey.roll() else { return Ok(()) };
    let holder = rollout.name_permit_holder(RollDirection::Forward);
    let permitted = report.select(|broker| broker.permit_holder.as_ref() == Some(&holder));
    let is_untouched = |id: &NodeId| {
        let runs_as_before = matches!(survey.brokers.get(id), Some(Ok(state)) if state.runs_with_old_file());
        runs_as_before && report.place_of(*id) == RollPlace::OnZooKeeper
    };
    let mut is_unused = permitted.iter().any(is_untouched);
    if !is_unused
        && rollout.route.has_embedded_controllers
        && let Some(id) = permitted.first()
    {
        is_unused = is_restart_half_done(rollout, *id).await?;
    }
    if !is_unused {
        return Ok(());
    }
    rollout.leader.call("the return of the permit", QUERY, |port| port.return_permits(&holder)).await
}

/// Whether the stage has nothing to wait for at this broker, beyond the obstacles of the roll.
fn is_broker_settled(broker: &RollBroker) -> bool {
    broker.messages != MessageState::Unmeasured
        && broker.permit_holder.is_none()
        && broker.place != RollPlace::NotRegistered
}

/// Draws the progress bar, in which a broker counts once it is back in KRaft mode.
fn draw_bar(modes: &BrokerModes) -> String {
    let done = modes.list(|mode| mode == RegisteredMode::InKraftMode).len();
    let all = modes.list(|_| true).len();
    let filled = (done * BAR_WIDTH).checked_div(all).unwrap_or_default();
    format!("{}{}  {done} of {all}", "#".repeat(filled), ".".repeat(BAR_WIDTH - filled))
}
