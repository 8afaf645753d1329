//! Kinds of clusters that need more than the usual: each goes half-way, back, and then to Kafka 4's own controllers
//! with the commands of README, while clients produce, consume and use transactions.

mod cluster_in_use;
mod control_plane;
mod old_release;
mod plugins;
mod rights;
mod translated;
mod tutorial;

use cluster::{ScenarioRun, TestCluster};
use zk_servers::ZooKeeperRelease;

use self::cluster_in_use::{ClusterInUse, usual_setup};
use self::plugins::PluginClasses;
use super::scenario::{ScenarioCatalog, scenario};

pub(super) const KINDS: ScenarioCatalog = ScenarioCatalog {
    name: "kinds",
    scenarios: &[
        scenario!("old-zookeeper", cross_on_zookeeper_3_4),
        scenario!("from-2.8", old_release::with_agent),
        scenario!("from-2.8-without-agent", old_release::run_without_agent),
        scenario!("control-plane-mtls", control_plane::with_mtls),
        scenario!("control-plane-kerberos", control_plane::with_kerberos),
        scenario!("own-authorizer", plugins::run, PluginClasses::OwnAuthorizer),
        scenario!("own-builder", plugins::run, PluginClasses::OwnBuilder),
        scenario!("opa-authorizer", plugins::run, PluginClasses::OpaAndBuilder),
        scenario!("translated-addresses", translated::run),
        scenario!("tutorial", tutorial::run),
    ],
    sample: &["own-authorizer"],
};

async fn cross_on_zookeeper_3_4(run: &ScenarioRun) -> Result<(), diagnostics::Failure> {
    ClusterInUse::begin(TestCluster::start(run, usual_setup(run.from, ZooKeeperRelease::V3_4)).await?)
        .await?
        .finish()
        .await
}
