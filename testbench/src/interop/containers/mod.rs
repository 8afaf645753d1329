//! Brokers in real Docker and real Kubernetes, from `testbench/containers.sh`. The operator reaches them only with `docker` and `kubectl`.

mod agent_in_pods;
mod compose;
mod month_after;
mod stateful_set;

use cluster::InteropLab;
use cluster::containers::ChartKind::{Secured, Variables};
use cluster::lab::find_obstacle;
use diagnostics::Failure;

use super::scenario::{ScenarioCatalog, scenario};
use super::{PartFindings, ScenarioOptions};

pub(super) const CONTAINERS: ScenarioCatalog = ScenarioCatalog {
    name: "containers",
    scenarios: &[
        scenario!("compose-of-one", compose::run, "one", &["kafka1"]),
        scenario!("compose-of-two", compose::run, "two", &["kafka1", "kafka2"]),
        scenario!("compose-anonymous", compose::run, "anonymous", &["kafka1"]),
        scenario!("compose-unmounted", compose::run, "unmounted", &["kafka1"]),
        scenario!("compose-named-file", compose::run_with_named_file),
        scenario!("own-image", compose::run_own_image),
        scenario!("agent-in-pods", agent_in_pods::run),
        scenario!("helm-release", stateful_set::run, Variables),
        scenario!("secured-from-2.8", stateful_set::run, Secured),
        scenario!("month-after", month_after::run),
    ],
    sample: &["compose-of-one"],
};

pub(super) async fn run(lab: &InteropLab, options: &ScenarioOptions, quick: bool) -> Result<PartFindings, Failure> {
    lab.note("preparing Docker and Kubernetes, which takes a few minutes the first time");
    match find_obstacle("containers.sh").await? {
        Some(obstacle) => Ok(super::rollout::excuse(obstacle)),
        None => CONTAINERS.run(lab, options, quick).await,
    }
}
