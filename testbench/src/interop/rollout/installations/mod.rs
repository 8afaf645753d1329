//! Machines as people install them. Each case is a cluster whose brokers have different shapes, from
//! `testbench/lab/shapes`.

pub(super) mod advice;
mod journey;

use cluster::lab::{ClusterLayout, MixedCluster};

use super::cases::RolloutStory;
use crate::interop::scenario::{NamedScenario, ScenarioCatalog, ScenarioOptions};

const fn case(name: &'static str, cluster: MixedCluster) -> NamedScenario<RolloutStory> {
    NamedScenario { name, run: (ClusterLayout::Mixed(cluster), |site| Box::pin(journey::go_all_the_way(site))) }
}

const fn plain(shapes: &'static [&'static str]) -> MixedCluster {
    MixedCluster { shapes, has_ensemble: false, is_secured: false, is_old: false }
}

/// The first broker of each cluster must have a service.
pub(in crate::interop) const INSTALLATIONS: ScenarioCatalog<RolloutStory> = ScenarioCatalog {
    name: "installations",
    scenarios: &[
        case("tutorials", MixedCluster { has_ensemble: true, ..plain(&["01", "02", "03+secret"]) }),
        case("packages-and-roles", MixedCluster { is_secured: true, ..plain(&["04+secret", "05", "06", "07", "08"]) }),
        case("old-java", MixedCluster { is_old: true, ..plain(&["09", "10", "11+secret", "12"]) }),
        case("without-units", plain(&["13+16", "14+16+secret", "15+16"])),
    ],
    sample: &["tutorials"],
};

/// The number and the name of each shape that has both.
fn list_shapes() -> Vec<(String, String)> {
    let files =
        std::fs::read_dir(testbed::repository_root().join("testbench/lab/shapes")).into_iter().flatten().flatten();
    let split =
        |file: &str| file.strip_suffix(".sh")?.split_once('-').map(|parts| (parts.0.to_owned(), parts.1.to_owned()));
    files.filter_map(|file| split(&file.file_name().to_string_lossy())).collect()
}

/// The shape that the lab adds to each broker with ZooKeeper beside it.
const ZOOKEEPER_BESIDE: &str = "17";

fn find_case_with(shape: &str) -> Option<&'static str> {
    let (number, _) = list_shapes().into_iter().find(|known| known.0 == shape || known.1 == shape)?;
    let has_it = |cluster: MixedCluster| {
        cluster.shapes.iter().any(|shape| shape.contains(&number)) || cluster.has_ensemble && number == ZOOKEEPER_BESIDE
    };
    let mut cases = INSTALLATIONS.scenarios.iter();
    cases.find(|case| matches!(case.run.0, ClusterLayout::Mixed(cluster) if has_it(cluster))).map(|case| case.name)
}

/// The same choice with a case in place of each shape, for example `packages-and-roles` for `puppet` or `08`.
pub(in crate::interop) fn resolve_shapes(options: &ScenarioOptions) -> ScenarioOptions {
    let names = options.names.iter().map(|name| find_case_with(name).unwrap_or(name).to_owned());
    ScenarioOptions { names: names.collect(), ..options.clone() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_name_of_every_shape_chooses_a_case() {
        assert_eq!(["puppet", "08"].map(find_case_with), [Some("packages-and-roles"); 2]);
        for (_, name) in list_shapes() {
            assert!(find_case_with(&name).is_some(), "no case has the shape {name}");
        }
    }
}
