//! The stage `upgrade`, the way without the agent: brokers of Kafka 2.8 to 3.4 are restarted into Kafka 3.9. They stay
//! on ZooKeeper under their own controller, and keep their protocol. A rollback leaves them so.

use std::ops::ControlFlow;

use async_trait::async_trait;
use diagnostics::{Failure, counted};

use super::first_restart::{check_roll, is_rolled};
use super::{MigrationStage, StageName, StageResult, describe_unless_done};
use crate::roll::{BrokerRoll, RollAuthority, RollGoal};
use crate::{ClusterSurvey, MigrationRoute, Rollout};

pub(super) struct UpgradeStage;

#[async_trait(?Send)]
impl MigrationStage for UpgradeStage {
    fn name(&self) -> StageName {
        StageName::Upgrade
    }

    fn is_on(&self, route: &MigrationRoute) -> bool {
        route.has_interim_release
    }

    fn is_done(&self, survey: &ClusterSurvey) -> bool {
        is_rolled(RollGoal::InterimRelease, survey)
    }

    fn describe(&self, _: &ClusterSurvey, is_done: bool) -> String {
        describe_unless_done(is_done, "asks first; restarts older brokers with Kafka 3.9, which is not undone")
    }

    async fn check(&self, rollout: &Rollout<'_>, survey: &ClusterSurvey) -> Result<Vec<String>, Failure> {
        let brokers = counted(check_roll(RollGoal::InterimRelease, rollout, survey).await?, "broker");
        Ok(vec![format!(
            "{brokers} will be restarted with Kafka 3.9, one at a time, still on ZooKeeper. `rollback` does not undo this."
        )])
    }

    async fn run(&self, rollout: &Rollout<'_>, survey: &ClusterSurvey) -> StageResult {
        let asking = async {
            rollout.print_lines(&self.check(rollout, survey).await?);
            rollout.confirm("Type yes to begin:", "no broker was restarted").await
        };
        rollout.run_unless_interrupted(asking).await?;
        BrokerRoll::new(rollout, RollGoal::InterimRelease, RollAuthority::ZooKeeper).run().await?;
        rollout.console.print_event("no broker runs a release before 3.5 any longer");
        Ok(ControlFlow::Continue(()))
    }

    fn is_interruptible(&self) -> bool {
        false
    }
}
