//! Kinds of clusters that need more than the usual: each goes half-way, back, and then to Kafka 4's own controllers with the
//! commands of README, while clients produce, consume and use transactions.

mod cluster_in_use;
mod control_plane;
mod old_release;
mod plugins;
mod rights;
mod translated;
mod tutorial;

use store_zk::testkit::ZooKeeperRelease;

use self::cluster_in_use::{ClusterInUse, usual_spec};
use self::plugins::PluginClasses;
use super::scenario::{FaultScenario, ScenarioCatalog};
use crate::harness::ScenarioRun;

pub(super) const KINDS: ScenarioCatalog = ScenarioCatalog {
    name: "kinds",
    scenarios: &[
        FaultScenario { name: "old-zookeeper", labels: &[], run: |run| Box::pin(cross_on_zookeeper_3_4(run)) },
        FaultScenario { name: "from-2.8", labels: &[], run: |run| Box::pin(old_release::with_agent(run)) },
        FaultScenario {
            name: "from-2.8-without-agent",
            labels: &[],
            run: |run| Box::pin(old_release::run_without_agent(run)),
        },
        FaultScenario { name: "control-plane-mtls", labels: &[], run: |run| Box::pin(control_plane::with_mtls(run)) },
        FaultScenario {
            name: "control-plane-kerberos",
            labels: &[],
            run: |run| Box::pin(control_plane::with_kerberos(run)),
        },
        FaultScenario {
            name: "own-authorizer",
            labels: &[],
            run: |run| Box::pin(plugins::run(run, PluginClasses::OwnAuthorizer)),
        },
        FaultScenario {
            name: "own-builder",
            labels: &[],
            run: |run| Box::pin(plugins::run(run, PluginClasses::OwnBuilder)),
        },
        FaultScenario {
            name: "opa-authorizer",
            labels: &[],
            run: |run| Box::pin(plugins::run(run, PluginClasses::OpaAndBuilder)),
        },
        FaultScenario { name: "translated-addresses", labels: &[], run: |run| Box::pin(translated::run(run)) },
        FaultScenario { name: "tutorial", labels: &[], run: |run| Box::pin(tutorial::run(run)) },
    ],
    sample: &["own-authorizer"],
};

async fn cross_on_zookeeper_3_4(run: &ScenarioRun) -> Result<(), controller::failure::Failure> {
    ClusterInUse::begin(run, usual_spec(run, ZooKeeperRelease::V3_4).await?, &[], &[]).await?.finish().await
}
