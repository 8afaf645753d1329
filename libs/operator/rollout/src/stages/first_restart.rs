//! What the two stages share that restart brokers before the takeover.

use diagnostics::Failure;

use crate::roll::on_zookeeper::{BrokerNeed, ClusterMembers, decide_next_step, list_needs};
use crate::roll::{RollGoal, RollStep};
use crate::wording::too_few_replicas;
use crate::{ClusterSurvey, Rollout};

/// Whether a roll with this goal would neither restart a broker nor wait for one.
pub(super) fn is_rolled(goal: RollGoal, survey: &ClusterSurvey) -> bool {
    let Some(Ok(health)) = &survey.health else { return survey.controllers.has_taken_over() };
    let members = ClusterMembers::of_health(health, &Default::default());
    list_needs(goal, &survey.brokers, &members, |_| false)
        .is_ok_and(|needs| decide_next_step(goal, &needs, &members, &[].into(), false) == RollStep::Done)
}

/// Checks such a roll, and returns how many brokers it will restart.
pub(super) async fn check_roll(
    goal: RollGoal,
    rollout: &Rollout<'_>,
    survey: &ClusterSurvey,
) -> Result<usize, Failure> {
    let health = survey.health.clone().transpose()?.unwrap_or_default();
    let members = ClusterMembers::of_health(&health, &Default::default());
    let needs = list_needs(goal, &survey.brokers, &members, |_| false)?;
    // The rules would refuse a cluster whose last restart is not over, and only the roll can end that.
    let is_begun =
        survey.seen_brokers().any(|(_, it)| it.is_switching || it.file.is_upgraded() || it.has_original_file);
    if !is_begun
        || members.obstacles.is_empty()
            && !needs.iter().any(|(_, it)| matches!(it, BrokerNeed::Start | BrokerNeed::Time))
    {
        rollout.check_cluster().await?;
    }
    if !health.too_few_replicas.is_empty() {
        return Err(too_few_replicas("no broker was restarted, because some can't be spared", health.too_few_replicas));
    }
    Ok(needs.iter().filter(|(_, need)| need.takes_a_switch()).count())
}
