//! `migrate` and `rollback` as an operator uses them: over ssh and with systemd, on the machines of `testbench/lab.sh`.
//!
//! [`cases`] and [`installations`] have the stories, which are told in the terms of [`cluster::lab`].

mod cases;
mod cost;
mod held_restart;
mod installations;

use cluster::lab::{RolloutSite, SharedCluster, find_obstacle};
use cluster::{InteropLab, ScenarioRun};
use diagnostics::Failure;

use self::cases::RolloutStory;
pub(super) use self::cases::{ROLLOUT, UPDATE};
pub(super) use self::installations::{INSTALLATIONS, resolve_shapes};
use super::scenario::ScenarioCatalog;
use super::{PartFindings, ScenarioOptions};
pub(super) async fn run(
    catalog: &ScenarioCatalog<RolloutStory>,
    lab: &InteropLab,
    options: &ScenarioOptions,
    quick: bool,
) -> Result<PartFindings, Failure> {
    lab.note("preparing the machines, which takes a few minutes the first time");
    if let Some(obstacle) = find_obstacle("lab.sh").await? {
        return Ok(excuse(obstacle));
    }
    let mut kept = None;
    catalog.run_with(lab, options, quick, async |story, run| play(story, run, &mut kept).await).await
}

pub(super) fn excuse(obstacle: String) -> PartFindings {
    let mut findings = PartFindings::new();
    findings.add_not_run(obstacle);
    findings
}

/// Runs a case under a producer. Its cluster is kept for the next one only if it holds, so that one fault breaks one
/// case.
async fn play(
    &(layout, story): &RolloutStory,
    run: &ScenarioRun,
    kept: &mut Option<SharedCluster>,
) -> Result<(), Failure> {
    let cluster = match kept.take().filter(|cluster| cluster.layout == layout) {
        Some(cluster) => cluster,
        None => SharedCluster::start(run, layout).await?,
    };
    let site = RolloutSite { run, cluster: &cluster };
    let before = cluster.client.acknowledged();
    let ended = tokio::select! {
        ended = story(&site) => ended,
        never = cluster.produce() => match never {},
    };
    if ended.is_ok() {
        site.check_messages(before).await;
    }
    if ended.is_ok() && run.checks().iter().all(|check| check.holds) {
        *kept = Some(cluster);
    } else if let Err(failure) = cluster.machines.save_journals(&run.folder).await {
        run.step(failure);
    }
    ended
}

/// `interop cost`.
pub(super) async fn measure_cost(lab: &InteropLab) -> Result<PartFindings, Failure> {
    if let Some(obstacle) = find_obstacle("lab.sh").await? {
        return Ok(excuse(obstacle));
    }
    cost::run(&ScenarioRun::new(lab, "cost", false)?).await
}
