//! The stage `migration-mode`, the first of the two restarts in KIP-866. The controllers take over as soon as the last
//! broker is back.

use std::ops::ControlFlow;

use async_trait::async_trait;
use diagnostics::{AcceptedFindings, Failure, counted};
use tokio::time::Instant;

use super::{MigrationStage, StageName, StageResult, describe_unless_done};
use crate::broker_file::derive_returned_file;
use crate::roll::{BrokerPhase, BrokerRoll, RollAuthority, RollGoal, RollSituation, RollStep, plan_next_step};
use crate::wording::too_few_replicas;
use crate::{ClusterSurvey, MigrationRoute, Rollout};

pub(super) struct MigrationModeStage;

#[async_trait(?Send)]
impl MigrationStage for MigrationModeStage {
    fn name(&self) -> StageName {
        StageName::MigrationMode
    }

    fn is_on(&self, route: &MigrationRoute) -> bool {
        route.uses_migration_mode
    }

    fn is_done(&self, survey: &ClusterSurvey) -> bool {
        is_roll_done(survey)
    }

    fn describe(&self, _: &ClusterSurvey, is_done: bool) -> String {
        describe_unless_done(is_done, "asks first; restarts each broker with migration settings")
    }

    async fn check(&self, rollout: &Rollout<'_>, survey: &ClusterSurvey) -> Result<Vec<String>, Failure> {
        let brokers = counted(check_roll(rollout, survey).await?, "broker");
        Ok(vec![format!(
            "{brokers} will be restarted with migration settings, one at a time. After the last one the controllers take over."
        )])
    }

    async fn run(&self, rollout: &Rollout<'_>, survey: &ClusterSurvey) -> StageResult {
        let preparing = async {
            rollout.print_lines(&self.check(rollout, survey).await?);
            rollout.confirm("Type yes to begin:", "no broker was restarted").await?;
            let is_begun = survey.seen_brokers().any(|(_, state)| state.has_original_file);
            if is_begun { Ok(()) } else { rollout.save_backup().await }
        };
        rollout.run_unless_interrupted(preparing).await?;
        BrokerRoll::new(rollout, RollGoal::Migration, RollAuthority::ZooKeeper).run().await?;
        Ok(ControlFlow::Continue(()))
    }

    fn is_interruptible(&self) -> bool {
        false
    }

    fn plan_undoing(&self, _: &Rollout<'_>, survey: &ClusterSurvey) -> Result<Vec<String>, Failure> {
        let mut count = 0_usize;
        for (_, state) in survey.seen_brokers() {
            let file = match derive_returned_file(state) {
                Ok(returned) => returned.file,
                Err(_) => state.file.clone(),
            };
            if file.without_migration_block(&state.location)? != file {
                count += 1;
            }
        }
        if count == 0 {
            return Ok(Vec::new());
        }
        Ok(vec![format!("{} will be restarted without migration settings, one at a time.", counted(count, "broker"))])
    }

    fn needs_undoing(&self, survey: &ClusterSurvey) -> bool {
        survey.seen_brokers().any(|(_, state)| state.has_original_file || state.file.has_migration_block())
    }

    async fn undo(&self, rollout: &Rollout<'_>, survey: &ClusterSurvey) -> Result<(), Failure> {
        // Controllers that have taken over can't serve a broker without these settings.
        if survey.has_migration()? {
            return Err(Failure::blocked(
                "ZooKeeper still shows a migration, so the brokers keep their migration settings",
            )
            .next("run the same command again"));
        }
        BrokerRoll::new(rollout, RollGoal::Plain, RollAuthority::ZooKeeper).run().await
    }
}

/// Whether the roll would neither restart a broker nor wait for one.
fn is_roll_done(survey: &ClusterSurvey) -> bool {
    let Some(Ok(_)) = &survey.health else { return survey.controllers.has_taken_over() };
    let situation = RollSituation::of_survey(RollGoal::Migration, survey, &AcceptedFindings::default());
    plan_next_step(&situation, &situation.list_phases(Instant::now())) == Ok(RollStep::Done)
}

/// Checks the roll, and returns how many brokers it will restart.
async fn check_roll(rollout: &Rollout<'_>, survey: &ClusterSurvey) -> Result<usize, Failure> {
    let health = survey.health.clone().transpose()?.unwrap_or_default();
    let situation = RollSituation::of_survey(RollGoal::Migration, survey, rollout.accepted());
    situation.require_machines()?;

    // Skip the check while an earlier run's restart is unfinished. The rules would refuse such a cluster, and only the
    // roll can finish that restart.
    let is_begun = survey.seen_brokers().any(|(_, state)| state.is_switching || state.has_original_file);
    let is_unsettled = |phase: BrokerPhase| phase == BrokerPhase::Down || phase.is_on_its_way_back();
    let is_settled =
        !situation.has_obstacles() && !situation.list_phases(Instant::now()).into_values().any(is_unsettled);
    if !is_begun || is_settled {
        rollout.check_cluster().await?;
    }

    if !health.too_few_replicas.is_empty() {
        return Err(too_few_replicas(
            "no broker was restarted, because restarting some of them would make partitions unavailable",
            health.too_few_replicas,
        ));
    }
    Ok(situation.list_remaining().len())
}
